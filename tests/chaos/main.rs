//! Fault injection against real processes. Runs local clusters of the kv example with clients on
//! every node, while it kills and pauses processes, cuts, delays and resets links, and fills a
//! disk. Every operation is recorded and checked. With `--state sqlite` or `--state redb`, the nodes
//! are this program itself, and keep their state in that database. So they are in `groups`.
//!
//! ```sh
//! cargo test --test chaos -- short                             # for every commit, under a minute
//! cargo test --release --test chaos -- gate                    # the main scenarios, two at a time
//! cargo test --release --test chaos -- run --nodes 3 --ops 50000 --faults 40 --seed 7
//! cargo test --release --test chaos -- found --times 10        # kills during bootstrap
//! cargo test --release --test chaos -- plain --times 200       # hash_store, started with gaps
//! cargo test --release --test chaos -- life                    # ordinary life raises no alarm
//! cargo test --release --test chaos -- namespaces              # as root: network namespaces
//! cargo test --release --test chaos -- disk-full               # as root: a small tmpfs
//! cargo test --release --test chaos -- full-disks              # as root: all disks, 40 clusters
//! cargo test --test chaos -- full-disks --mib 28 --layout alone --state redb    # one of them
//! cargo test --release --test chaos -- slow-link               # a snapshot over 2 Mbit/s
//! cargo test --release --test chaos -- flaps                   # resets must cause no election
//! cargo test --release --test chaos -- lasting                 # a wrong MTU, hung connections
//! cargo test --release --test chaos -- secrets                 # rotations must fail no write
//! cargo test --release --test chaos -- once --seconds 600      # exactly once despite leader kills
//! cargo test --release --test chaos -- storage --state sqlite  # wipes, restores, unsynced commits
//! cargo test --release --test chaos -- groups --nodes 5        # many groups that sleep and wake
//! cargo test --release --test chaos -- growth                  # 1,000 groups while the nodes change
//! cargo test --release --test chaos -- deploys                 # six releases of a program
//! cargo test --release --test chaos -- upgrade --old OLD_KV    # from an earlier release
//! cargo test --test chaos -- upgrade --example locks --old OLD_LOCKS    # or tenants, receipts
//! ```
//!
//! The seed determines the order, parameters and targets of the faults, but not the scheduling of
//! the processes. A failure may therefore not be reproducible, so its history, timeline, data and
//! logs are kept.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

#[cfg(target_os = "linux")]
#[path = "."]
mod linux {
    pub(crate) mod bootstrap;
    pub(crate) mod clients;
    pub(crate) mod cluster;
    pub(crate) mod deploys;
    pub(crate) mod disk;
    pub(crate) mod faults;
    pub(crate) mod flaps;
    pub(crate) mod full_disks;
    pub(crate) mod group_node;
    pub(crate) mod groups;
    pub(crate) mod growth;
    pub(crate) mod history;
    pub(crate) mod lasting;
    pub(crate) mod life;
    pub(crate) mod link;
    pub(crate) mod locks;
    pub(crate) mod machine;
    pub(crate) mod namespaces;
    pub(crate) mod network;
    pub(crate) mod node;
    pub(crate) mod once;
    pub(crate) mod places;
    pub(crate) mod plain;
    pub(crate) mod process;
    pub(crate) mod proxy;
    pub(crate) mod receipts;
    pub(crate) mod replicas;
    pub(crate) mod resources;
    pub(crate) mod rolling;
    pub(crate) mod run;
    pub(crate) mod scenarios;
    pub(crate) mod secrets;
    pub(crate) mod slow;
    pub(crate) mod storage;
    pub(crate) mod suite;
    pub(crate) mod tenants;
    pub(crate) mod unsynced;
    pub(crate) mod upgrade;
    pub(crate) mod verdict;
}

#[cfg(target_os = "linux")]
use {
    linux::{scenarios::main, *},
    support::Failure,
};

#[cfg(not(target_os = "linux"))]
fn main() -> std::process::ExitCode {
    eprintln!("chaos runs only on Linux: it needs signals, /proc and network namespaces");
    std::process::ExitCode::FAILURE
}
