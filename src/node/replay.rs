//! After a start, holds commands back until the Store has applied what the cluster had committed
//! ([R31](../../docs/rules.md#r31)).
//!
//! A program that was started on the wrong directory fails on the commands there. It must not append or forward one
//! of its own before, because the right program would then fail on that one.

use super::Node;
use super::event::Proposal;
use crate::types::Index;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Replay {
    /// What the Store must apply. None until an entry of the present term is committed: before that, the commit
    /// index may be older than the log.
    target: Option<Index>,
    done: bool,
    /// Bounded by the permits that they carry.
    pub(super) held: Vec<Proposal>,
}

impl Node {
    /// Whether the Store has applied the log that this node found at its start.
    pub(crate) fn has_replayed(&self) -> bool {
        self.replay.done
    }

    /// Releases the held commands once the replay is done.
    pub(super) fn follow_replay(&mut self) {
        if self.replay.done {
            return;
        }
        let raft = &self.raw.raft;
        // With a full disk, this node may never get an entry of the present term.
        if raft.leader_id != 0 && (raft.commit_to_current_term() || self.room.is_short()) {
            self.replay.target.get_or_insert(raft.raft_log.committed);
        }
        if self.replay.target.is_some_and(|target| self.store_applied >= target) {
            self.replay.done = true;
            std::mem::take(&mut self.replay.held).into_iter().for_each(|p| self.on_propose(p));
        }
    }
}
