//! Three processes on loopback, measured through the public API.
//!
//! ```sh
//! cargo bench --bench cluster -- load                     # writes, durable, 128 B
//! cargo bench --bench cluster -- load --reads --clients 1,64,256,1024
//! cargo bench --bench cluster -- load --memory --on follower --payload 1024
//! cargo bench --bench cluster -- load --batch 256         # 256 proposals a call
//! cargo bench --bench cluster -- load --tls               # TLS between the nodes
//! cargo bench --bench cluster -- load --on follower --rtt-ms 80 --sync-ms 2 --rate 5000
//! cargo bench --bench cluster -- failover --kills 20
//! cargo bench --bench cluster -- idle
//! cargo bench --bench cluster -- lag                      # of the followers' Stores
//! cargo bench --bench cluster -- join                     # 100 MB, and 1,000,000 entries
//! cargo bench --bench cluster -- big-proposal
//! cargo bench --bench cluster -- steady                   # 60 s, with snapshots
//! cargo bench --bench cluster -- flood                    # three times its capacity
//! cargo bench --bench cluster -- overload                 # slow Stores, up to ten times theirs
//! cargo bench --bench cluster -- overload path=client load=2,10 command-ms=20
//! cargo bench --bench cluster -- overload --row link,disk # a narrow link, and slow disks
//! cargo bench --bench cluster -- join-under-load
//! cargo bench --bench cluster -- restart                  # with 1,000,000 commands
//! cargo bench --bench cluster -- state --mb 1,100
//! cargo bench --bench cluster -- transfer --gb 5          # a wiped node, a state in redb
//! cargo bench --bench cluster -- transfer --sqlite        # the same in SQLite
//! cargo bench --bench cluster -- transfer --gb 0.8 --jobs # the same with examples/jobs
//! cargo bench --bench cluster -- snapshots                # a StateMachine of 2,000,000 values
//! cargo bench --bench cluster -- pauses                   # the same with restarts, comparisons
//! cargo bench --bench cluster -- digests                  # the cost of comparisons
//! cargo bench --bench cluster -- groups                   # 10,000 groups, against their goals
//! cargo bench --bench cluster -- groups --row quiet,restart --groups 1000
//! cargo bench --bench cluster -- guard                    # regression check
//! ```
//!
//! The clients run inside the process of the node that they call. `load` also measures the
//! limits of the machine in the same run: the p50 of fdatasync with three files at once, and the
//! round trip of a bidirectional tonic stream between two processes. Compare ratios, not absolute
//! figures: all processes share the machine.
#![expect(clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark talks and gives up")]

mod ceilings;
mod control;
mod database;
mod digests;
#[path = "../distance/mod.rs"]
mod distance;
mod echo;
mod groups;
mod guard;
mod histogram;
mod instructions;
mod lag;
mod load;
mod node;
mod open;
mod overload;
mod paths;
mod pauses;
mod relay;
mod scenarios;
mod snapshots;
mod stress;
mod transfer;
mod writers;

use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(about = "Measures a three-node cluster on loopback")]
struct Args {
    /// Passed by `cargo bench`, and ignored.
    #[arg(long, hide = true, global = true)]
    bench: bool,
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Measures operations per second and latencies.
    Load(scenarios::LoadArgs),
    /// Kills the leader repeatedly, and measures the time until the next successful write.
    Failover {
        /// Number of kills.
        #[arg(long, default_value_t = 20)]
        kills: usize,
    },
    /// Measures the CPU usage of three idle nodes.
    Idle {
        /// Uses TLS between the nodes.
        #[arg(long)]
        tls: bool,
        /// Runs each node on the application's runtime instead of its own thread.
        #[arg(long)]
        shared_runtime: bool,
        /// Measured seconds.
        #[arg(long, default_value_t = 20)]
        seconds: u64,
    },
    /// Measures how much later the followers apply a write than the leader.
    Lag,
    /// Measures how long an empty node takes to join a cluster with a large state.
    Join,
    /// Shows that a proposal of 64 MiB is refused and the cluster stays available.
    BigProposal,
    /// Measures the tail latency of 64 clients while snapshots are taken.
    Steady {
        /// Measured seconds.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Offers three times the load that a node with a fast Store can handle.
    Flood {
        /// Measured seconds.
        #[arg(long, default_value_t = 60)]
        seconds: u64,
        /// Bytes per command.
        #[arg(long, default_value_t = 1024)]
        payload: usize,
    },
    /// Overloads a slow Store, link or disk, and measures goodput, outcomes and recovery.
    Overload(overload::OverloadArgs),
    #[command(hide = true)]
    OverloadCell(overload::measure::CellArgs),
    /// Measures the effect on clients when an empty node joins under load.
    JoinUnderLoad,
    /// Measures the restart of all nodes with a million commands in the log.
    Restart,
    /// Measures writes with different sizes of state.
    State {
        /// MB of state, one row each.
        #[arg(long, value_delimiter = ',', default_value = "1,10,100,1000")]
        mb: Vec<u64>,
    },
    /// Wipes a node with a large database, and interrupts its snapshot transfer twice.
    Transfer(transfer::TransferArgs),
    /// Measures the slowest write beside the periodic snapshots of a large `StateMachine`.
    Snapshots(snapshots::SnapshotArgs),
    /// Measures the slowest write of such a state without a view, against the time of one hash.
    Pauses {
        /// Values of 100 bytes in the map.
        #[arg(long, default_value_t = 2_000_000)]
        values: u64,
    },
    #[command(hide = true)]
    PausesNode(pauses::node::NodeArgs),
    /// Measures the instructions and the memory that comparisons take. Needs valgrind.
    Digests,
    #[command(hide = true)]
    DigestLoad(digests::Load),
    /// Measures nodes with many groups, and prints each figure beside its goal.
    Groups(groups::GroupsArgs),
    #[command(hide = true)]
    GroupsNode(groups::node::NodeArgs),
    /// Regression check: fails if the per-operation costs under load exceed their bounds.
    Guard,
    /// Compares the instructions of a lone write and read with another build. Needs valgrind.
    Instructions {
        /// This benchmark's program, built from another commit with the same settings.
        #[arg(long)]
        against: std::path::PathBuf,
    },
    #[command(hide = true)]
    LoneCalls,
    #[command(hide = true)]
    TypedCalls,
    #[command(hide = true)]
    Node(node::NodeArgs),
    #[command(hide = true)]
    Echo {
        addr: String,
        #[arg(long)]
        single_thread: bool,
    },
}

fn main() {
    if !cfg!(target_os = "linux") {
        println!("this benchmark runs only on Linux: it reads CPU time and memory from /proc");
        std::process::exit(1);
    }
    let what = Args::parse().what;
    let is_node = matches!(
        what,
        What::Node(_)
            | What::GroupsNode(_)
            | What::PausesNode(_)
            | What::OverloadCell(_)
            | What::Echo { .. }
    );
    if !is_node && !matches!(what, What::DigestLoad(_) | What::LoneCalls | What::TypedCalls) {
        support::enter_root();
    }
    match what {
        What::Load(args) => scenarios::load(&args),
        What::Failover { kills } => scenarios::failover(kills),
        What::Idle { seconds, tls, shared_runtime } => {
            scenarios::idle(seconds, tls, shared_runtime)
        }
        What::Lag => lag::run(),
        What::Join => scenarios::join(),
        What::BigProposal => scenarios::big_proposal(),
        What::Steady { seconds } => stress::steady(seconds),
        What::Flood { seconds, payload } => stress::flood(seconds, payload),
        What::Overload(args) => overload::run(&args),
        What::OverloadCell(args) => overload::measure::run(&args),
        What::JoinUnderLoad => stress::join_under_load(),
        What::Restart => stress::restart(),
        What::State { mb } => stress::state(&mb),
        What::Transfer(args) => transfer::run(&args),
        What::Snapshots(args) => snapshots::run(&args),
        What::Pauses { values } => pauses::run(values),
        What::PausesNode(args) => pauses::node::run(args),
        What::Digests => digests::run(),
        What::DigestLoad(load) => digests::load(&load),
        What::Groups(args) => groups::run(&args),
        What::GroupsNode(args) => groups::node::run(args),
        What::Guard => {
            if !guard::guard() {
                std::process::exit(1);
            }
        }
        What::Instructions { against } => instructions::compare(&against),
        What::LoneCalls => instructions::lone_calls(),
        What::TypedCalls => paths::typed_calls(),
        What::Node(args) => node::run(args),
        What::Echo { addr, single_thread } => ceilings::serve_echo(&addr, single_thread),
    }
}
