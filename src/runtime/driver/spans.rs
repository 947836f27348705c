//! Spans of `tracing` that follow a proposal. They exist only if the program enables their target
//! at the level TRACE.

use tracing::{Level, Span, enabled, trace, trace_span};

use crate::consensus::node::event::Applied;
use crate::error::Result;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::types::{NodeId, RaftId};

const TARGET: &str = "raftline::proposal";

/// Covers a proposal from the mailbox call to its reply. A child of the caller's span.
pub(crate) fn propose(replica: &ReplicaHandle) -> Span {
    // With the feature `log` of `tracing`, a disabled span would compute its fields, too.
    if !enabled!(target: TARGET, Level::TRACE) {
        return Span::none();
    }
    let leader = || replica.status.borrow().leader_id;
    trace_span!(target: TARGET, "propose", node = own_id(replica), leader = leader())
}

/// On the leader, covers the time from the arrival of a follower's commands to their answers.
pub(crate) fn lead(replica: &ReplicaHandle, origin: RaftId) -> Span {
    if !enabled!(target: TARGET, Level::TRACE) {
        return Span::none();
    }
    let from = || Some(replica.view().membership.as_ref()?.by_raft(origin)?.node_id);
    trace_span!(target: TARGET, "lead", node = own_id(replica), from = from())
}

fn own_id(replica: &ReplicaHandle) -> NodeId {
    replica.status.borrow().id
}

/// Records the result. The index links the spans of the follower and the leader.
pub(crate) fn ended(span: &Span, result: &Result<Applied>) {
    match result {
        _ if span.is_none() => {}
        Ok(applied) => trace!(target: TARGET, parent: span, index = applied.index, "applied"),
        Err(error) => trace!(target: TARGET, parent: span, error = error.to_string(), "failed"),
    }
}
