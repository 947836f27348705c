//! Keeps the order of a list that is sent again after a change of the leader (R14).
//!
//! Such a list is *resumable*. Its commands have sequence numbers, so the replicas drop repeats, and
//! its node makes *attempts*: it appends the list as the leader, or forwards it. Invariants:
//! - An attempt begins at the first command whose outcome is open, and only once the attempt before
//!   it has ended. A request may still be on its way then.
//! - A leader appends a prefix of an attempt, within one term. A refusal ends a forwarded attempt,
//!   because it is final only once the sender has it (`forward::commands`).
//!
//! So in any log, the first copy of a command follows those of all earlier ones that are applied.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use super::Proposals;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::event::{Again, Proposal};
use crate::error::Error;

impl Proposals {
    /// Whether the command belongs to a resumable list of this node.
    pub(super) fn is_own_list(&self, proposal: &Proposal) -> bool {
        proposal.is_resumable
            && (proposal.again == Again::Allowed || self.own.number_of(proposal).is_some())
    }

    /// Whether the queued lists of this node wait, because an earlier attempt has not ended.
    #[inline]
    pub(super) fn lists_wait(&self, core: &Core) -> bool {
        !self.returned.is_empty() || self.has_open_attempt(core)
    }

    /// Whether an entry with a list of this node is undecided, although this node no longer leads in
    /// its term.
    #[inline]
    fn has_open_attempt(&self, core: &Core) -> bool {
        let leads_in = core.is_leader().then(|| core.term());
        if leads_in == Some(self.decided) || zoo::has(Bug::RestOfListOvertakes) {
            return false;
        }
        let earlier = self.waiting.iter().filter(|((_, term), _)| leads_in != Some(*term));
        earlier.flat_map(|(_, entry)| &entry.proposals).any(|p| self.is_own_list(p))
    }

    /// Puts the commands of ended attempts in front of the rest of their lists.
    #[inline]
    pub(in crate::consensus::node) fn resume_lists(&mut self, core: &Core) {
        if !self.returned.is_empty() && !self.has_open_attempt(core) {
            self.returned.append(&mut self.queue);
            self.returned.extend(self.parked.drain(..));
            mem::swap(&mut self.returned, &mut self.queue);
        }
    }

    /// This node has stopped leading. It must not continue a request in a later term, because the
    /// part that it has appended may be lost by then.
    pub(in crate::consensus::node) fn refuse_forwarded_lists(&mut self) {
        for proposal in self.take_queued(|all, p| p.is_resumable && !all.is_own_list(p)) {
            proposal.reply.send(Err(Error::NotLeader { leader: None }));
        }
    }

    /// A command of a list is parked, so the later ones must be.
    pub(super) fn park_lists(&mut self) {
        if self.parked.iter().any(|parked| parked.is_resumable) {
            let rest = self.take_queued(Self::is_own_list);
            self.parked.extend(rest);
        }
    }

    /// Ends the lists whose time is over, each as a whole. Otherwise a command could be sent again
    /// after its caller has given up an earlier one, of which a copy is still on its way.
    pub(super) fn expire_lists(&mut self, uptime: Duration) {
        let mut expired = self.take_queued(|all, p| all.has_expired(p, uptime));
        let returned = mem::take(&mut self.returned).into_iter();
        let (late, others): (VecDeque<_>, _) = returned.partition(|p| self.has_expired(p, uptime));
        self.returned = others;
        expired.extend(late);
        expired.into_iter().for_each(|proposal| self.expire(proposal));
    }

    pub(super) fn has_expired(&self, proposal: &Proposal, uptime: Duration) -> bool {
        self.is_own_list(proposal) && proposal.deadline.has_passed(uptime)
    }

    pub(super) fn expire(&mut self, proposal: Proposal) {
        if proposal.reply.is_in_doubt() {
            return proposal.reply.leave_undecided();
        }
        self.own.close(&proposal);
        proposal.reply.send(Err(Error::Timeout));
    }

    fn take_queued(&mut self, is_taken: impl Fn(&Self, &Proposal) -> bool) -> VecDeque<Proposal> {
        if !self.queue.iter().any(|proposal| is_taken(self, proposal)) {
            return VecDeque::new();
        }
        let queue = mem::take(&mut self.queue).into_iter();
        let (taken, others) = queue.partition(|proposal| is_taken(self, proposal));
        self.queue = others;
        taken
    }
}
