//! R69 under load: callers, Stores and links that take time, around real replicas.
//!
//! The time is simulated, and nothing is random, so each run of a test gives the same figures.
//! Times are in seconds. Unless a test sets something else, a command takes 10 ms, so a Store
//! applies 100 a second.
//!
//! `cluster`, `callers`, `store` and `network` are the harness. The other modules have the tests.

mod callers;
mod cluster;
mod links;
mod network;
mod order;
mod portions;
mod refusals;
mod store;

use std::time::Duration;

use callers::Arrival::Burst;
use callers::Load;
use cluster::TimedCluster;

/// Voters that know the speed of their Stores.
fn measured(nodes: u64) -> TimedCluster {
    let mut c = TimedCluster::new(nodes);
    measure(&mut c);
    c
}

/// Batches of two sizes show what a command costs.
fn measure(c: &mut TimedCluster) {
    for (count, time) in [(1, 0.1), (8, 0.4)] {
        c.start(Burst(count).into());
        c.run(time);
    }
}

/// One list with a long timeout.
fn import(length: usize) -> Load {
    Load { length, timeout: 60., ..Burst(1).into() }
}

fn seconds(seconds: f64) -> Duration {
    Duration::from_secs_f64(seconds)
}
