//! What a node remembers between its calls of a group that has no replica on it.
//!
//! `group::router` reads and changes it. Nodes are named by their raft ids in group 0.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use crate::call::reply::admission::Admission;
use crate::runtime::driver::metrics::groups::Tally;
use crate::types::RaftId;

/// What this node knows about a group that it calls from outside.
#[derive(Debug)]
pub(super) struct Route {
    /// Limits the routed calls in flight.
    pub(super) admission: Admission,
    /// The metrics of the group's kind.
    pub(super) tally: Arc<Tally>,
    pub(super) state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// The sequence number of the last command (R23).
    pub(super) last_number: u64,
    /// The sequence numbers of the commands that may still be sent.
    pub(super) open: BTreeSet<u64>,
    /// The next node to ask is the first one with a replica from this id on. 0: the first listed
    /// replica.
    pub(super) next: RaftId,
    /// The node that the last refusal has named as the leader. 0: none.
    pub(super) leader: RaftId,
}
