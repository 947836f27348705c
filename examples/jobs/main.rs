//! A replicated job queue over HTTP whose state is in a database, so it can be larger than
//! memory.
//!
//! ```text
//! jobs cluster                     three processes that process jobs while they are killed in turn
//! jobs node --id 1 --raft-addr '127.0.0.1:500{id}' --http-addr '127.0.0.1:800{id}' \
//!    --peer 127.0.0.1:5001 --peer 127.0.0.1:5002 --peer 127.0.0.1:5003
//! curl 127.0.0.1:8001/jobs -d 'send a mail'
//! curl -X POST '127.0.0.1:8002/jobs/take?seconds=30'
//! curl -X POST '127.0.0.1:8003/jobs/finish?id=1&lease=1'
//! ```
//!
//! `queue.rs` executes the commands, `store.rs` makes them a state machine in redb, and `http.rs`
//! serves the requests. `first.rs` and `upgrade.rs` keep the program compatible with its earlier
//! versions. The node and its flags are `raftline::service`.
#![expect(clippy::print_stdout, reason = "a command-line program")]
#![expect(unreachable_pub, reason = "the tests of the repository import the Store")]

mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod first;
mod http;
mod queue;
mod store;
mod upgrade;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use raftline::service::{Flags, Service, exit_code, parse_args};

use common::Failure;
use common::access::Access;
use store::Jobs;

#[derive(Debug, Parser)]
#[command(about = "A replicated job queue")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one node.
    Node {
        #[command(flatten)]
        flags: Box<Flags>,
        #[command(flatten)]
        access: Access,
    },
    /// Start three nodes, process jobs, and kill each node in turn, then all of them.
    Cluster(cluster::Flags),
}

#[tokio::main]
async fn main() -> ExitCode {
    exit_code(match parse_args::<Cli>().command {
        Command::Node { flags, access } => run_node(*flags, access).await,
        Command::Cluster(flags) => cluster::run(flags).await,
    })
}

async fn run_node(flags: Flags, access: Access) -> Result<(), Failure> {
    let service = Service::new(flags.settings()?)?;
    // The database is inside the data directory, so that both are lost or kept together.
    let node = service.store(|dir| Jobs::open(&dir.join("jobs")))?;
    tokio::spawn(upgrade::when_possible(node.mailbox()));
    let public = http::routes(node.mailbox());
    let routes = access.routes(public, http::admin_routes(node.mailbox()));
    service.run(node, routes).await
}
