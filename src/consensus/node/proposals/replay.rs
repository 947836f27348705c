//! After startup, holds proposals back until the Store has replayed the committed log (R31).
//!
//! A program that was started on the wrong data directory fails on the commands there. It must not
//! append or forward a command before that, because the right program would then fail on that one.
//!
//! If a cluster begins with learners, proposals are also held until a majority of its members votes,
//! so that no write is acknowledged from a single disk (R48). They also wait while a new cluster may
//! await a restore (R86).

use crate::consensus::node::core::Core;
use crate::consensus::node::event::Proposal;
use crate::types::Index;

/// The progress of the replay, and the proposals that wait for it.
#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Replay {
    /// The index that the Store must apply. None until an entry of the current term is committed,
    /// because until then the commit index may lag behind the log.
    target: Option<Index>,
    done: bool,
    /// The cluster has begun with learners, and most of its members do not vote yet.
    awaits_voters: bool,
    /// A member has started, so a leader broadcasts the first commit of its term.
    broadcasts_commit: bool,
    /// The proposals that wait until the Store has replayed the log. Each holds a permit of the
    /// limit on pending requests, which bounds this list.
    pub(in crate::consensus::node) held: Vec<Proposal>,
}

impl Replay {
    pub(in crate::consensus::node) fn is_done(&self) -> bool {
        self.done
    }

    /// Whether a new proposal must wait. It passes none that is about to be released.
    #[inline]
    pub(in crate::consensus::node) fn holds(&self, core: &Core) -> bool {
        !self.done || !self.held.is_empty() || core.may_await_restore()
    }

    /// A member has started, and its replay waits for the commit index. Among many groups the next
    /// tick may be seconds away. So a leader sends its heartbeats now, and a node that becomes leader
    /// broadcasts its first commit.
    pub(in crate::consensus::node) fn on_started(&mut self, core: &mut Core) {
        if core.hosting.is_hosted() {
            self.broadcasts_commit = true;
            core.raw.skip_bcast_commit(false);
            core.raw.ping();
        }
    }

    /// Ends the broadcasts of [`Replay::on_started`] once an entry of the current term is committed.
    pub(in crate::consensus::node) fn end_broadcasts(&mut self, core: &mut Core) {
        let raft = &core.raw.raft;
        if self.broadcasts_commit && raft.leader_id != 0 && raft.commit_to_current_term() {
            self.broadcasts_commit = false;
            core.raw.skip_bcast_commit(true);
        }
    }

    /// Returns the held proposals once they need not wait any longer.
    pub(in crate::consensus::node) fn poll(&mut self, core: &Core) -> Vec<Proposal> {
        if !self.done {
            self.track(core);
        }
        let is_over = self.done && !core.may_await_restore();
        if is_over { std::mem::take(&mut self.held) } else { Vec::new() }
    }

    fn track(&mut self, core: &Core) {
        let raft = &core.raw.raft;
        // With a full disk, this node may never receive an entry of the current term.
        if raft.leader_id != 0 && (raft.commit_to_current_term() || core.disk.space.is_low()) {
            self.target.get_or_insert(core.commit());
        }

        // A membership at index 1 is that of the bootstrap. From there on, the wait lasts until
        // more than half of the members that are meant to vote do so (R48).
        if let Some(m) = core.membership.as_ref().filter(|m| self.awaits_voters || m.index == 1) {
            let members = m.members.iter().filter(|member| !member.learner_only).count();
            self.awaits_voters = 2 * m.conf_state.voters.len() <= members;
        }

        let has_replayed = self.target.is_some_and(|target| core.store.applied >= target);
        self.done = has_replayed && !self.awaits_voters;
    }
}
