//! Gives a program the counts of replicas and of log bytes on a node with many groups.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use crate::runtime::driver::multi_raft_io::Hub;

/// The counts of a node's replicas and of its log. Cheap to clone. The counts of replicas are at
/// most a tick old, and those of the log an election timeout. Reading them wakes no group.
#[derive(Clone, Debug)]
pub struct Stats(pub(super) Arc<Hub>);

impl Stats {
    /// How many replicas run on this node.
    pub fn replicas(&self) -> u64 {
        self.0.counts.replicas.load(Relaxed)
    }

    /// How many replicas on this node are awake. The others cost no processor time and send
    /// nothing.
    pub fn awake(&self) -> u64 {
        self.0.counts.awake.load(Relaxed)
    }

    /// The size of the log that all groups on this node share, in bytes.
    pub fn log_bytes(&self) -> u64 {
        self.0.counts.log_bytes.load(Relaxed)
    }

    /// The part of the log that a restart of this node needs, in bytes.
    pub fn live_log_bytes(&self) -> u64 {
        self.0.counts.live_bytes.load(Relaxed)
    }

    /// How many bytes the log has copied from its oldest segment to its end since this node
    /// started.
    pub fn carried_bytes(&self) -> u64 {
        self.0.counts.carried_bytes.load(Relaxed)
    }
}
