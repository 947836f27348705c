//! A replicated lock service on SQLite: `locks SETTINGS.json`. See README.md in this directory.

mod machine;

use std::time::Duration;

use axum::routing::get;
use raftline::{BoxError, Config, NodeId, Raft, ServeOptions, StatusPage};
use slog::Drain;

#[derive(serde::Deserialize)]
struct Settings {
    id: NodeId,
    /// Where this node listens for members, for clients, and for `/metrics` and `/raft`.
    listen: [String; 3],
    nodes: Vec<String>,
    /// The data directory, TLS, and every other setting of the library.
    raft: Config,
    /// The URL of an archive, which keeps a week of history.
    archive: Option<String>,
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let file = std::fs::read(std::env::args().nth(1).ok_or("usage: locks SETTINGS.json")?)?;
    let Settings { id, listen: [members, clients, http], nodes, raft, archive } =
        serde_json::from_slice(&file)?;
    let lines = std::sync::Mutex::new(slog_term::term_full()).filter_level(slog::Level::Info);
    let logger = slog::Logger::root(lines.ignore_res(), slog::o!());
    let metrics = metrics_exporter_prometheus::PrometheusBuilder::new().install_recorder()?;

    let (raft, locks) = Raft::sqlite(members, machine::Locks, logger, raft)?;
    #[cfg(feature = "archive")]
    let raft = match archive {
        Some(url) => raft
            .with_archive(raftline::Archive::new(url, Duration::from_secs(7 * 86_400))?, |dir| {
                raftline::sqlite::open(dir, machine::Locks)
            }),
        None => raft,
    };
    #[cfg(not(feature = "archive"))]
    archive.map_or(Ok(()), |_| Err("build with --features archive, or s3"))?;
    locks.serve_clients(clients, ServeOptions::default())?;

    let (mailbox, exporter) = (raft.mailbox(), metrics.clone());
    let pages = axum::Router::new()
        .route("/metrics", get(move || std::future::ready(exporter.render())))
        .route_service("/raft", StatusPage::new(raft.mailbox()));
    tokio::spawn(axum::serve(tokio::net::TcpListener::bind(http).await?, pages).into_future());
    #[cfg(unix)]
    let mut stop = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
    #[cfg(windows)]
    let mut stop = tokio::signal::windows::ctrl_c()?;
    tokio::spawn(async move {
        while tokio::time::timeout(Duration::from_secs(5), stop.recv()).await.is_err() {
            metrics.run_upkeep(); // otherwise samples pile up while nothing scrapes them
        }
        mailbox.shutdown().await
    });
    Ok(raft.start(id, nodes).await?)
}
