//! Compares raftline with other replicated logs: the same workload, three processes each, in one
//! run.
//!
//! ```sh
//! cargo run --release -- run                  # writes, on every available variant
//! cargo run --release -- run --reads          # linearizable reads, too
//! cargo run --release -- run --only raftline-memory,openraft --clients 64,256 --seconds 2
//! cargo run --release -- zones                # three distances, beside etcd
//! cargo run --release -- mixed                # reads and writes at all nodes, beside etcd
//! cargo run --release -- ratios               # each path against its goal
//! cargo run --release -- failover             # kills leaders, and times the first write
//! cargo run --release -- fleet                # 100 and 1,000 watchers with heartbeats, beside etcd
//! cargo run --release -- breadth              # each feature beside its floor, at two sizes
//! cargo run --release -- ceilings             # only the upper bounds of the machine
//! ```
//!
//! The README describes where the setups are comparable and where they differ.

mod breadth;
mod ceilings;
mod cluster;
mod crowd;
#[path = "../../distance/mod.rs"]
mod distance;
mod failover;
mod fleet;
mod histogram;
mod kv;
mod load;
mod median;
mod mixed;
mod node;
#[path = "../../../examples/common/ports.rs"]
mod ports;
mod procfs;
mod profile;
mod ratios;
mod report;
mod run;
mod table;
mod variants;
#[cfg(feature = "omnipaxos")]
mod wire;
mod zones;

use clap::{Parser, Subcommand};
use peers::Result;

/// The error type that `ports` expects of its parent module.
type Failure = peers::Fault;

#[derive(Parser)]
#[command(about = "Measures raftline beside other replicated logs, on loopback")]
struct Args {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Benchmarks every variant, and prints a comparison.
    Run(run::RunArgs),
    /// Measures latencies in one zone, three zones and three regions, beside etcd.
    Zones(zones::ZonesArgs),
    /// Measures reads mixed with writes, from callers at all three nodes, beside etcd.
    Mixed(mixed::MixedArgs),
    /// Measures what a follower, a `Client` and distance cost, in pairs of runs.
    Ratios(ratios::RatiosArgs),
    /// Kills the leader repeatedly, and prints the times to the first write.
    Failover(failover::FailoverArgs),
    /// Measures how much stalled watchers and a flooding client delay another `Client`.
    Crowd(crowd::CrowdArgs),
    /// Measures the packets and CPU time for a fleet that beats and watches, beside etcd.
    Fleet(fleet::FleetArgs),
    /// Measures each feature beside its floor or etcd, at a small and a ten times larger size.
    Breadth(breadth::BreadthArgs),
    /// Measures only the upper bounds of the machine.
    Ceilings(run::Amount),
    /// A node, started by `run`.
    #[command(hide = true)]
    Node(node::Setup),
    /// A node, started by `fleet`.
    #[command(hide = true)]
    FleetNode(fleet::raftline::NodeArgs),
    /// One measurement, started by `breadth`.
    #[command(hide = true)]
    BreadthCell(breadth::cell::CellArgs),
    /// The echo server, started by `ceilings`.
    #[command(hide = true)]
    Echo { addr: String },
}

fn main() -> Result<()> {
    match Args::parse().what {
        What::Run(args) => run::run(&args),
        What::Zones(args) => zones::run(&args),
        What::Mixed(args) => mixed::run(&args),
        What::Ratios(args) => ratios::run(&args),
        What::Failover(args) => failover::run(&args),
        What::Crowd(args) => crowd::run(&args),
        What::Fleet(args) => fleet::run(&args),
        What::FleetNode(args) => fleet::raftline::serve(args),
        What::Breadth(args) => breadth::run(&args),
        What::BreadthCell(args) => breadth::cell::run(&args),
        What::Ceilings(amount) => run::ceilings(&amount),
        What::Node(setup) => node::run(setup),
        What::Echo { addr } => ceilings::echo::serve(&addr),
    }
}
