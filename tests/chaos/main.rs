//! Fault injection against real processes. Runs local clusters of the kv example with clients on
//! every node, while it kills and pauses processes, cuts, delays and resets links, and fills a
//! disk. Every operation is recorded and checked.
//!
//! ```sh
//! cargo test --release --test chaos -- gate                    # the main scenarios, five minutes
//! cargo test --release --test chaos -- run --nodes 3 --ops 50000 --faults 40 --seed 7
//! cargo test --release --test chaos -- found --times 10        # kills during bootstrap
//! cargo test --release --test chaos -- namespaces              # as root: network namespaces
//! cargo test --release --test chaos -- disk-full               # as root: a small tmpfs
//! cargo test --release --test chaos -- slow-link               # a snapshot over 2 Mbit/s
//! cargo test --release --test chaos -- once --seconds 600      # exactly once despite leader kills
//! cargo test --release --test chaos -- upgrade --old "$(tests/released/kv COMMIT)"    # rolling upgrade
//! ```
//!
//! The seed determines the order, parameters and targets of the faults, but not the scheduling of
//! the processes. A failure may therefore not be reproducible, so its history, timeline, data and
//! logs are kept.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

#[cfg(target_os = "linux")]
#[path = "../../examples/kv/client.rs"]
#[expect(dead_code, reason = "the kv example uses the rest")]
mod client;
#[cfg(target_os = "linux")]
mod clients;
#[cfg(target_os = "linux")]
mod cluster;
#[cfg(target_os = "linux")]
mod disk;
#[cfg(target_os = "linux")]
mod faults;
#[cfg(target_os = "linux")]
mod found;
#[cfg(target_os = "linux")]
mod history;
#[cfg(target_os = "linux")]
mod link;
#[cfg(target_os = "linux")]
mod namespaces;
#[cfg(target_os = "linux")]
mod network;
#[cfg(target_os = "linux")]
mod once;
#[cfg(target_os = "linux")]
mod patience;
#[cfg(target_os = "linux")]
mod places;
#[cfg(target_os = "linux")]
mod process;
#[cfg(target_os = "linux")]
mod proxy;
#[cfg(target_os = "linux")]
mod resources;
#[cfg(target_os = "linux")]
mod run;
#[cfg(target_os = "linux")]
mod scenarios;
#[cfg(target_os = "linux")]
mod slow;
#[cfg(target_os = "linux")]
mod upgrade;
#[cfg(target_os = "linux")]
mod verdict;

#[cfg(target_os = "linux")]
use scenarios::{Failure, main};

#[cfg(not(target_os = "linux"))]
fn main() -> std::process::ExitCode {
    eprintln!("chaos runs only on Linux: it needs signals, /proc and network namespaces");
    std::process::ExitCode::FAILURE
}
