//! After startup, holds proposals back until the Store has replayed the committed log (R31).
//!
//! A program that was started on the wrong data directory fails on the commands there. It must not
//! append or forward a command before that, because the right program would then fail on that one.

use super::core::Core;
use super::event::Proposal;
use crate::types::Index;

/// The progress of the replay, and the proposals that wait for it.
#[derive(Debug, Default)]
pub(super) struct Replay {
    /// The index that the Store must apply. None until an entry of the current term is committed,
    /// because until then the commit index may lag behind the log.
    target: Option<Index>,
    done: bool,
    /// The proposals that wait until the Store has replayed the log. Each holds a permit of the
    /// limit on pending requests, which bounds this list.
    pub(super) held: Vec<Proposal>,
}

impl Replay {
    pub(super) fn is_done(&self) -> bool {
        self.done
    }

    /// Returns the held proposals when the replay finishes, and nothing before or after.
    pub(super) fn poll(&mut self, core: &mut Core) -> Vec<Proposal> {
        if self.done {
            return Vec::new();
        }
        let raft = &core.raw.raft;
        // With a full disk, this node may never receive an entry of the current term.
        if raft.leader_id != 0 && (raft.commit_to_current_term() || core.disk.space.is_low()) {
            self.target.get_or_insert(core.commit());
        }
        self.done = self.target.is_some_and(|target| core.store.applied >= target);
        if !self.done {
            return Vec::new();
        }
        // From now on, followers learn of a commit with the next append or heartbeat.
        core.raw.skip_bcast_commit(true);
        std::mem::take(&mut self.held)
    }
}
