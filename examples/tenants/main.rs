//! Usage meters over HTTP, with one Raft group for each tenant. A tenant's first write creates its
//! group, which sleeps whenever the tenant is quiet.
//!
//! ```text
//! tenants cluster                  three processes and 1,000 tenants, with nodes killed in turn
//! tenants node --id 1 --raft-addr '127.0.0.1:500{id}' --http-addr '127.0.0.1:800{id}' \
//!    --peer 127.0.0.1:5001 --peer 127.0.0.1:5002 --peer 127.0.0.1:5003
//! curl -X POST '127.0.0.1:8001/tenants/shop-17/mails?add=5'
//! curl 127.0.0.1:8002/tenants/shop-17
//! ```
//!
//! `usage.rs` is the state of one tenant, and `http.rs` serves the requests. The node and its
//! flags are in `examples/common`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod http;
mod usage;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use raftline::Groups;

use common::{Failure, exit_code, node};
use usage::Usage;

#[derive(Debug, Parser)]
#[command(about = "Usage meters, with one Raft group for each tenant")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one node.
    Node {
        #[command(flatten)]
        flags: Box<node::Flags>,
        /// Its rack or availability zone. The replicas of each tenant are spread over the zones.
        #[arg(long, default_value = "default")]
        zone: String,
    },
    /// Start three nodes, write to many tenants, kill each node and then all, and read all back.
    Cluster(cluster::Flags),
}

#[tokio::main]
async fn main() -> ExitCode {
    exit_code(match Cli::parse().command {
        Command::Node { flags, zone } => run_node(*flags, &zone).await,
        Command::Cluster(flags) => cluster::run(flags).await,
    })
}

async fn run_node(flags: node::Flags, zone: &str) -> Result<(), Failure> {
    let setup = node::Setup::new(flags)?;
    let mut groups = setup.bind(Groups::new)?.with_checks(setup.checks).zone(zone);
    #[cfg(feature = "archive")]
    if let Some(archive) = setup.archive.clone() {
        groups = groups.with_archive(archive);
    }
    let tenants = groups.typed("tenant", |_name| Usage::default());
    let (mailbox, stats) = (groups.mailbox(), groups.stats());
    let node = groups.start(setup.id, setup.peers.clone());
    let serve = |listener, mailbox, stop| http::serve(listener, tenants, stats, mailbox, stop);
    setup.run(node, mailbox, serve).await
}
