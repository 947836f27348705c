//! A replicated lock service on SQLite: `locks SETTINGS.json`. See README.md in this directory.

mod machine;

use std::process::ExitCode;

use raftline::service::{self, Service, Settings};
use raftline::sqlite::Sqlite;
use raftline::typed::Change;
use raftline::{BoxError, Config, Error, NodeId, ServeOptions};

#[derive(serde::Deserialize)]
struct File {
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
async fn main() -> ExitCode {
    service::exit_code(run().await)
}

async fn run() -> Result<(), BoxError> {
    let path = std::env::args_os().nth(1).ok_or("usage: locks SETTINGS.json")?;
    let file: File = service::read_file(path)?;
    let [members, clients, http] = file.listen;
    let mut settings = Settings::new(file.id, members);
    settings.http_addr = Some(http);
    settings.peers = file.nodes;
    let options = permissions(&file.raft);
    settings.config = file.raft;
    // An operator who names a version wants to keep the way back to an earlier binary open.
    if settings.config.program_version != 0 {
        return Err("raft.program_version cannot be set: write max_program_version instead".into());
    }
    settings.config.program_version = machine::RENEWS_TOKENS;
    settings.archive = file.archive;

    let service = Service::new(settings)?;
    let (node, locks) = service.sqlite(|| machine::Locks)?;
    locks.serve_clients(&clients, options).map_err(|error| match error {
        // The library's advice is for a programmer, and an operator can only change the settings.
        Error::Config { field: "serve_clients", .. } => format!(
            "{clients} is not on loopback: set raft.tls, or raft.insecure if the network is safe"
        )
        .into(),
        other => BoxError::from(other),
    })?;
    let routes = service::routes(node.mailbox());
    service.run(node, routes).await
}

/// Every client may use and watch every lock.
fn permissions(config: &Config) -> ServeOptions {
    let options = ServeOptions::default();
    if config.tls.is_some() || config.insecure {
        // A client has shown a certificate, or the operator has declared the network safe.
        options.authorize(|_| async { Ok(()) })
    } else {
        // Without `authorize`, the library serves clients only on loopback.
        options.filter_changes(|_, _: &Change<Sqlite<machine::Locks>>| true)
    }
}
