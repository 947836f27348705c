//! The functions that the fuzzers run. Each takes bytes and panics if a rule is broken.
//!
//! They are part of the crate, so that its own tests can run them on the stored corpus
//! (`tests/fuzz/`) and on every input that ever failed. The package in `fuzz/` adds the search of
//! libFuzzer. Each function is deterministic, without clocks, threads or randomness, so an input
//! always gives the same run.

#[cfg(feature = "typed")]
mod fields;
mod gate;
mod input;
mod log;
mod records;
mod snapshot;
#[cfg(test)]
mod tests;
mod wire;

#[cfg(feature = "typed")]
pub use fields::fields;
pub use gate::gate;
pub use log::{identity, log_open};
pub use records::records;
pub use snapshot::snapshot_stream;
pub use wire::wire;

use crate::types::{ClusterId, ConfState, Incarnation, Index, Member, Membership};

/// The membership of a snapshot file: two voters, without the records of its members.
fn bare_membership(index: Index) -> Membership {
    Membership {
        cluster_id: ClusterId::from_u128(9),
        index,
        conf_state: ConfState { voters: vec![1, 2], ..ConfState::default() },
        members: Vec::new(),
        next_raft_id: 3,
        protocol: 1,
    }
}

/// A membership with the records of nodes 1 to `count`, each with this metadata.
fn membership_of(count: u64, conf_state: ConfState, metadata: &'static str) -> Membership {
    let member = |n: u64| Member {
        node_id: n,
        raft_id: n,
        incarnation: Incarnation::from_u128(n.into()),
        addr: format!("n{n}:1"),
        metadata: metadata.into(),
        learner_only: false,
    };
    let members = (1..=count).map(member).collect();
    Membership { conf_state, members, next_raft_id: 6, ..bare_membership(5) }
}

/// The runtime on which timers are registered. No timer ever fires, because everything that a
/// future waits for is already there.
fn runtime() -> &'static tokio::runtime::Runtime {
    static RUNTIME: std::sync::OnceLock<tokio::runtime::Runtime> = std::sync::OnceLock::new();
    RUNTIME.get_or_init(|| {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_time().build().unwrap_or_else(|e| panic!("a runtime: {e}"))
    })
}

/// A fuzz function.
pub type Target = fn(&[u8]);

/// Every fuzz function by name. `fuzz/run` and the tests use this list.
pub const TARGETS: &[(&str, Target)] = &[
    ("wire", wire),
    ("gate", gate),
    ("log_open", log_open),
    ("snapshot_stream", snapshot_stream),
    ("identity", identity),
    ("records", records),
    #[cfg(feature = "typed")]
    ("fields", fields),
];
