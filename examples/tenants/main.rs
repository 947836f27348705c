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
//! flags are `raftline::service`.
#![expect(clippy::print_stdout, reason = "a command-line program")]

mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod http;
mod usage;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use raftline::service::{Flags, Service, exit_code, parse_args};

use common::access::Access;
use common::{Failure, members};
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
        flags: Box<Flags>,
        #[command(flatten)]
        access: Access,
        /// Its rack or availability zone. The replicas of each tenant are spread over the zones.
        #[arg(long, default_value = "default")]
        zone: String,
    },
    /// Start three nodes, write to many tenants, kill each node and then all, and read all back.
    Cluster(cluster::Flags),
}

#[tokio::main]
async fn main() -> ExitCode {
    exit_code(match parse_args::<Cli>().command {
        Command::Node { flags, access, zone } => run_node(*flags, access, &zone).await,
        Command::Cluster(flags) => cluster::run(flags).await,
    })
}

async fn run_node(flags: Flags, access: Access, zone: &str) -> Result<(), Failure> {
    let service = Service::new(flags.settings()?)?;
    let mut node = service.groups()?.zone(zone);
    let tenants = node.typed("tenant", |_name| Usage::default());
    let public = http::routes(tenants, node.stats(), node.mailbox());
    let routes = access.routes(public, members::admin_routes(node.mailbox()));
    service.run(node, routes).await
}
