//! The commands of this node's own callers that may be sent again.
//!
//! Invariants:
//! - A command keeps its number as long as a copy of it may be on its way. If it certainly did nothing, it
//!   gets a new one.
//! - `settled` is above no number that this node may send again.
//! - While a command is open, the own Store answers its caller as soon as it applies the command, whatever
//!   became of the request to the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::event::{Again, Applied, Proposal};
use crate::error::Error;
use crate::pb;
use crate::reply::Reply;
use crate::types::RaftId;
use crate::types::sessions::{Sender, SessionId, Sessions};

/// See the module documentation.
#[derive(Debug)]
pub(in crate::node) struct Own {
    session: SessionId,
    next: u64,
    /// Commands that were sent to another leader, or whose outcome is in doubt.
    open: BTreeMap<u64, Reply<Applied>>,
    /// The first numbers of the entries that this node has appended, as long as they are undecided.
    appended: BTreeSet<u64>,
    /// Another start of this node has taken the session's place: the directory was put back from a copy.
    /// Until the next start, no command is sent again.
    ended: bool,
}

impl Own {
    pub(in crate::node) fn new(session: SessionId) -> Self {
        let (open, appended) = (BTreeMap::new(), BTreeSet::new());
        Self { session, next: 1, open, appended, ended: false }
    }

    /// The raft id of this node.
    pub(in crate::node) fn origin(&self) -> RaftId {
        self.session.origin
    }

    /// Gives a command that may be sent again a number.
    pub(super) fn number(&mut self, proposal: &mut Proposal) {
        if proposal.again == Again::Allowed && !self.ended {
            proposal.again = Again::Own(self.next);
            self.next += 1;
        }
    }

    /// What this node says with its own commands.
    pub(super) fn sender(&self) -> Sender {
        Sender { session: self.session, settled: self.settled() }
    }

    /// This node sends no command below this number again.
    fn settled(&self) -> u64 {
        let open = self.open.first_key_value().map(|(number, _)| *number);
        let appended = self.appended.first().copied();
        open.into_iter().chain(appended).fold(self.next, u64::min)
    }

    /// The number of a command, if this node has given it.
    pub(super) fn number_of(&self, proposal: &Proposal) -> Option<u64> {
        match &proposal.again {
            Again::Own(number) => Some(*number),
            Again::Of(sender, number) if sender.session == self.session => Some(*number),
            Again::Of(..) | Again::Allowed | Again::Never => None,
        }
    }

    /// Commands that go to another leader: numbers them, and keeps a way back to each caller.
    pub(super) fn forward(&mut self, proposals: &mut [Proposal]) {
        let sender = Arc::new(self.sender());
        for proposal in proposals {
            self.number(proposal);
            self.keep(proposal);
            if let Some(number) = self.number_of(proposal) {
                proposal.again = Again::Of(sender.clone(), number);
            }
        }
    }

    fn keep(&mut self, proposal: &mut Proposal) {
        if let Some(number) = self.number_of(proposal) {
            self.open.entry(number).or_insert_with(|| proposal.reply.twin());
        }
    }

    /// The leader's answer to a command did not come, or it was refused. Returns it if it is to be sent again.
    pub(super) fn requeue(&mut self, mut proposal: Proposal) -> Option<Proposal> {
        let Some(number) = self.number_of(&proposal) else { return Some(proposal) };
        if !proposal.reply.is_in_doubt() {
            self.open.remove(&number);
            proposal.again = Again::Allowed;
            return Some(proposal);
        }
        if self.ended {
            proposal.reply.send(Err(Error::unknown("another start of this node was recognised")));
            return None;
        }
        if self.is_applied(&proposal) {
            proposal.reply.leave_to_twin();
            return None;
        }
        Some(proposal)
    }

    /// Whether the own Store has applied a queued command, or is about to.
    pub(super) fn is_applied(&self, proposal: &Proposal) -> bool {
        self.number_of(proposal).is_some_and(|number| !self.open.contains_key(&number))
    }

    /// A snapshot covers the entry that this command was appended to. Returns the command if it is to be sent
    /// again, or as an error if it cannot be.
    pub(super) fn cover(
        &mut self,
        mut proposal: Proposal,
        sessions: &Sessions,
    ) -> Result<Option<Proposal>, Proposal> {
        let Some(number) = self.number_of(&proposal).filter(|_| !self.ended) else {
            return Err(proposal);
        };
        if sessions.has(self.session, number) {
            proposal.reply.leave_to_twin();
            return Ok(None);
        }
        proposal.reply.doubt();
        self.keep(&mut proposal);
        Ok(Some(proposal))
    }

    /// A snapshot has brought these sessions. The own Store will not apply what they hold.
    pub(super) fn on_snapshot(&mut self, sessions: &Sessions) {
        self.detect_newer_start(sessions);
        let held = |number: &u64| sessions.has(self.session, *number);
        let numbers: Vec<u64> = self.open.keys().copied().filter(held).collect();
        for number in numbers {
            self.open.remove(&number).into_iter().for_each(Reply::leave_to_twin);
        }
    }

    /// This node has appended an entry with these commands. Returns the number by which to forget it.
    pub(super) fn append(&mut self, proposals: &[Proposal]) -> Option<u64> {
        let mut numbers = proposals.iter().filter_map(|p| self.number_of(p));
        let first = numbers.find(|number| !self.open.contains_key(number))?;
        self.appended.insert(first);
        Some(first)
    }

    /// An entry is decided.
    pub(super) fn forget(&mut self, first: Option<u64>) {
        if let Some(first) = first {
            self.appended.remove(&first);
        }
    }

    /// The caller of a command in an entry that another node has appended. Most have their answer.
    pub(in crate::node) fn take_reply(&mut self, run: &pb::Run, offset: usize) -> Reply<Applied> {
        let SessionId { origin, start, token } = self.session;
        let own = (run.origin, run.start, run.token) == (origin, start, token);
        let number = run.first.saturating_add(offset as u64);
        let reply = if own { self.open.remove(&number) } else { None };
        reply.filter(|reply| !reply.is_closed()).unwrap_or_else(Reply::to_nobody)
    }

    /// The command is being applied.
    pub(super) fn close(&mut self, proposal: &Proposal) {
        self.number_of(proposal).into_iter().for_each(|number| drop(self.open.remove(&number)));
    }

    /// The commands of an entry that this node has appended are being applied.
    pub(super) fn close_all(&mut self, proposals: &[Proposal]) {
        if !self.open.is_empty() {
            proposals.iter().for_each(|p| self.close(p));
        }
    }

    /// Forgets callers that have their answer or have gone away.
    pub(super) fn sweep(&mut self) {
        self.open.retain(|_, reply| !reply.is_closed());
    }

    /// Looks whether another start of this node was noted.
    pub(in crate::node) fn detect_newer_start(&mut self, sessions: &Sessions) {
        self.ended |= sessions.has_ended(self.session);
    }
}
