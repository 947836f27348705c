//! The input that a replica among many can take with a later step, because nothing waits for it (R42).
//!
//! A step costs more than most of its events, because it loads the replica into the processor's
//! cache. A replica that is awake ticks, so a later step always comes.

use raft_rs::{Progress, ProgressState};

use crate::consensus::node::Node;
use crate::consensus::node::flow::commit_notices::AWAITS_COMMITS;
use crate::types::{Message, RaftId, Term};

/// The input that needs no step of its own. It is valid until the next step. The default defers
/// nothing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Deferrable {
    /// Whether the end of the pending writes has no effect until a message of a peer arrives.
    pub(crate) persisted: bool,
    /// The term of this leader, if it has sent and committed its whole log.
    settled: Option<Term>,
}

impl Deferrable {
    /// Whether this message only acknowledges committed entries. A report of the sender's clock
    /// must not wait, nor a follower that asks for a commit which it lacks (R64).
    pub(crate) fn includes(&self, message: &Message) -> bool {
        let is_plain = message.acknowledges() && message.vitals.is_none();
        let m = &message.inner;
        let asks = message.aside.health == AWAITS_COMMITS && m.commit != m.index;
        is_plain && !asks && self.settled == Some(m.term)
    }
}

impl Node {
    /// Takes the acknowledgements that wait for this batch, if no other message waits for the disk.
    /// The caller must send them only once that batch and all earlier ones are durable (R2).
    pub(crate) fn take_acknowledgements(&mut self, number: u64) -> Vec<Message> {
        let mut messages = self.core.pipeline.take_acknowledgements(number);
        for message in &mut messages {
            self.vitals.attach(&self.core, &mut self.comparer, &self.snapshots, message);
        }
        messages
    }

    pub(crate) fn deferrable(&self) -> Deferrable {
        let settled = self.is_settled().then(|| self.core.term());
        Deferrable { persisted: self.awaits_only_a_peer(), settled }
    }

    /// Whether the end of the pending writes would commit and apply nothing (R42).
    fn awaits_only_a_peer(&self) -> bool {
        let core = &self.core;
        // None means that no entry is being written, or that something waits for a pending batch.
        let Some(first) = core.pipeline.first_unawaited() else { return false };
        let awaits_disk = core.commit() >= first
            || core.store.apply_barrier > core.pipeline.durable()
            || self.snapshots.is_capturing()
            || self.changes.answers.awaits_disk();
        let commits = || core.is_quorum(|id| id == core.raft_id() || core.matched(id) >= first);
        if awaits_disk {
            return false;
        }
        if core.is_leader() { !commits() } else { core.raw.raft.leader_id != 0 }
    }

    /// Whether this node leads, has sent and committed its whole log, and has no change under way.
    fn is_settled(&self) -> bool {
        let core = &self.core;
        let last = core.last_index();
        let has_all = |(id, p): (&RaftId, &Progress)| {
            *id == core.raft_id() || (p.state == ProgressState::Replicate && p.next_idx > last)
        };
        core.is_leader()
            && core.commit() == last
            && core.raw.raft.lead_transferee.is_none()
            && self.changes.is_idle()
            && !self.is_trimming()
            && core.raw.raft.prs().iter().all(has_all)
    }
}
