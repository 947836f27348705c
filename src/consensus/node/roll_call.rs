//! Finds out which members are alive now, before a change takes a vote away (R17).
//!
//! A voter that has crashed counts as active for another election timeout. If a running voter lost
//! its vote in that time, it would help to commit a configuration that has no quorum. So the leader
//! first holds a *roll call*: it sends heartbeats with a new context, which the responses repeat.
//! Contexts are numbered, so a response also answers every roll call that began earlier.
//! A leader that doubts its clock holds one too, because the answers bring new reports (R29).

use bytes::Bytes;

use crate::consensus::node::context::ReadContext;
use crate::consensus::node::core::Core;
use crate::consensus::node::reads::Reads;
use crate::types::RaftId;

/// The roll call for one change. It ends unless it is repeated on every tick, so that no later
/// attempt relies on its answers.
#[derive(Debug, Default)]
pub(super) struct RollCall(Option<Running>);

#[derive(Clone, Copy, Debug)]
struct Running {
    /// The counter in the context of the first heartbeats.
    counter: u64,
    /// The ticks at which the first and the last heartbeats were sent.
    began: u64,
    sent: u64,
}

impl RollCall {
    /// Begins the roll call, or repeats it once in a tick, because heartbeats may be lost.
    pub(super) fn send(&mut self, core: &mut Core, reads: &mut Reads) {
        let running = self.running(core);
        if running.is_some_and(|call| call.sent == core.tick) {
            return;
        }

        // A ReadIndex round would not do, because a sole voter sends no heartbeats for it.
        let context = reads.fresh_context();
        let encoded = Bytes::from(context.encode());
        let raft = &mut core.raw.raft;
        let earlier = raft.msgs.len();
        raft.bcast_heartbeat();
        for heartbeat in &mut raft.msgs[earlier..] {
            heartbeat.context = encoded.clone();
        }

        let first = Running { counter: context.counter, began: core.tick, sent: core.tick };
        self.0 = Some(Running { sent: core.tick, ..running.unwrap_or(first) });
    }

    /// Whether a member has answered. True for this node.
    pub(super) fn is_answered_by(&self, core: &Core, id: RaftId) -> bool {
        id == core.raft_id()
            || self.running(core).is_some_and(|call| core.peers[id].echoed >= call.counter)
    }

    /// Whether a member has left the roll call unanswered for an election timeout.
    pub(super) fn is_missed_by(&self, core: &Core, id: RaftId) -> bool {
        let is_overdue = |call: Running| core.tick - call.began > core.limits.election_tick;
        self.running(core).is_some_and(is_overdue) && !self.is_answered_by(core, id)
    }

    /// The clock that a member has reported in its answer.
    pub(super) fn clock_of(&self, core: &Core, id: RaftId) -> Option<u64> {
        let (counter, clock) = core.peers[id].echoed_clock;
        self.running(core).filter(|call| counter >= call.counter).map(|_| clock)
    }

    pub(super) fn is_running(&self, core: &Core) -> bool {
        self.running(core).is_some()
    }

    fn running(&self, core: &Core) -> Option<Running> {
        self.0.filter(|call| core.tick <= call.sent + 1)
    }
}

/// Records the context of a heartbeat response, and returns its counter, if this run of the node has
/// sent it.
#[inline]
pub(super) fn on_response(
    core: &mut Core,
    reads: &Reads,
    from: RaftId,
    context: &[u8],
) -> Option<u64> {
    let is_own = |c: &ReadContext| (c.raft_id, c.nonce) == (core.raft_id(), reads.nonce());
    let ReadContext { counter, .. } = ReadContext::decode(context).filter(is_own)?;
    let echoed = &mut core.peers.entry(from).echoed;
    *echoed = counter.max(*echoed);
    Some(counter)
}
