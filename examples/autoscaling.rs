//! A replicated counter for machines without ordinals, as `docs/autoscaling.md` describes it.
//!
//! ```text
//! autoscaling --raft-addr 10.0.1.23:5000 --http-addr 10.0.1.23:8000 \
//!     --peers counter.internal:5000 --data-dir /var/lib/counter --secret-file secret
//! curl -X POST 10.0.1.23:8000/add/5
//! curl 10.0.1.23:8000/total
//! ```
//!
//! Every machine runs this line with its own address. Add `--first` once, to create the cluster.

#[path = "common/access.rs"]
#[expect(dead_code, reason = "this example has no administrative routes")]
mod access;

use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::path::PathBuf;

use axum::extract::{Path, State};
use axum::routing::{get, post};
use axum::{Json, Router};
use clap::Parser;
use raftline::{BoxError, Config, Context, Handle, Raft, Result, StateMachine, Tls, service};
use serde::{Deserialize, Serialize};
use slog::{Drain, Logger, o, warn};
use tokio::net::TcpListener;

#[derive(Parser)]
struct Flags {
    /// This machine's own address, at which the other nodes reach it.
    #[arg(long)]
    raft_addr: String,
    /// Where this node serves the counter, /ready, /health and /status.
    #[arg(long)]
    http_addr: String,
    /// The name that resolves to all machines, with the Raft port.
    #[arg(long)]
    peers: String,
    /// Where this node keeps its id and its data.
    #[arg(long)]
    data_dir: PathBuf,
    /// The file with the cluster's secret, from `raftctl secret`.
    #[arg(long)]
    secret_file: PathBuf,
    /// For how long a voter may be silent before the leader removes it, such as 5m.
    #[arg(long, default_value = "5m")]
    remove_dead_after: String,
    /// Creates the cluster. Never put this flag into the template of the machines.
    #[arg(long)]
    first: bool,
}

#[derive(Serialize, Deserialize)]
struct Counter(u64);

impl StateMachine for Counter {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, step: u64, _: &Context) -> u64 {
        self.0 = self.0.saturating_add(step);
        self.0
    }
}

async fn add(State(counter): State<Handle<Counter>>, Path(step): Path<u64>) -> Result<Json<u64>> {
    Ok(Json(counter.propose(step).await?))
}

async fn total(State(counter): State<Handle<Counter>>) -> Result<Json<u64>> {
    Ok(Json(counter.read(|state| state.0).await?))
}

/// Returns the id that is stored beside the data, and draws one at the first start.
fn node_id(dir: &std::path::Path) -> Result<u64, BoxError> {
    let path = dir.join("id");
    if !fs::exists(&path)? {
        // Tools that read JSON would round a number above 2^53, and 0 is not an id.
        let id = (RandomState::new().hash_one(()) >> 11).max(1);
        fs::create_dir_all(dir)?;
        // The rename keeps a crash from leaving a partial id.
        let draft = dir.join("id.new");
        let mut file = File::create(&draft)?;
        writeln!(file, "{id}")?;
        file.sync_all()?;
        fs::rename(draft, &path)?;
        #[cfg(unix)]
        File::open(dir)?.sync_all()?;
    }
    let id = fs::read_to_string(&path)?.trim().parse();
    Ok(id.map_err(|e| format!("{} holds no node id: {e}", path.display()))?)
}

#[cfg(unix)]
async fn terminated() -> io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    signal(SignalKind::terminate())?.recv().await;
    Ok(())
}

#[cfg(not(unix))]
async fn terminated() -> io::Result<()> {
    tokio::signal::ctrl_c().await
}

async fn run(flags: Flags) -> Result<(), BoxError> {
    let id = node_id(&flags.data_dir)?;
    // `Config` reads its durations as a settings file has them.
    let settings = serde_json::json!({ "remove_dead_after": flags.remove_dead_after });
    let config = Config {
        data_dir: Some(flags.data_dir.join("raft")),
        // Otherwise the node advertises the common name while that resolves only to this machine,
        // and `start` then creates a second cluster.
        advertise_addr: Some(flags.raft_addr.clone()),
        // With these, `lead` refuses to create a cluster beside one that it can reach.
        peers: vec![flags.peers.clone()],
        rejoin: true,
        tls: Some(Tls::from_secret_file(flags.secret_file)),
        ..Config::deserialize(settings)?
    };
    let lines = slog_term::FullFormat::new(slog_term::PlainSyncDecorator::new(io::stderr()));
    let logger = Logger::root(lines.build().filter_level(slog::Level::Info).ignore_res(), o!());
    let (raft, counter) = Raft::typed(flags.raft_addr, Counter(0), logger.clone(), config)?;
    let mailbox = raft.mailbox();

    let api = Router::new().route("/add/{step}", post(add)).route("/total", get(total));
    let api = access::refusing_other_sites(api.with_state(counter))
        .merge(service::routes(mailbox.clone()));
    tokio::spawn(axum::serve(TcpListener::bind(flags.http_addr).await?, api).into_future());

    let mut node = match flags.first {
        true => tokio::spawn(raft.lead(id)),
        false => tokio::spawn(raft.start(id, [flags.peers])),
    };
    tokio::select! {
        ended = &mut node => return Ok(ended??),
        signal = terminated() => signal?,
    }
    // This machine may never return, and a dead voter would still count towards the quorum.
    if let Err(error) = mailbox.leave().await {
        warn!(logger, "this node stops, but may still be a member"; "reason" => %error);
        mailbox.shutdown().await?;
    }
    Ok(node.await??)
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    service::exit_code(run(service::parse_args()).await)
}
