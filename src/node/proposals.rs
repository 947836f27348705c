//! Proposals: those that wait for a leader, and those whose entry is not decided yet.
//!
//! Invariants (R14):
//! - A proposal is identified by the term and the index that it got. Only an *applied* entry
//!   decides it. If the entry at its index has the same term, it is the proposal's own. If it has
//!   another term, the proposal was not applied.
//! - An applied entry of a later term at a lower index decides it, too: terms never decrease along
//!   a log, so no log can hold both entries (Raft paper, section 5.4).
//! - An entry that is overwritten in the local log decides nothing (Raft paper, figure 8).
//! - If a snapshot covers the index, the outcome is unknown.
//! - A command that may be sent again is, in the last two cases: with a new number where it was certainly not
//!   applied, otherwise under the old one ([`own`]).

pub(super) mod own;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::Node;
use super::envelope::{Packer, V2};
use super::event::{Again, Proposal};
use crate::error::Error;
use crate::log::Room;
use crate::pb;
use crate::types::sessions::{Sender, SessionId, Sessions};
use crate::types::{Index, Membership, Position, Term, eraftpb};
use crate::zoo::{self, Bug};
use own::Own;

/// Commands are packed into one entry until it holds this many bytes.
const PACK_BYTES: usize = 64 << 10;
/// The most bytes that an entry has besides its commands and the notes about them.
const OVERHEAD: usize = 64;
/// The most bytes that a run takes in the notes.
const RUN_BYTES: usize = 64;

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Proposals {
    queue: VecDeque<Proposal>,
    /// Proposals that are queued again on the next tick. This leader refuses them now, although an earlier copy may
    /// have been applied. Or they have a key, and a member may run release 0.1, which knows no keys.
    parked: Vec<Proposal>,
    waiting: BTreeMap<(Index, Term), Waiting>,
    /// The term of the last applied entry. No proposal of an earlier term waits any more.
    decided: Term,
    pub(super) own: Own,
}

/// The proposals in an entry that this node has appended.
#[derive(Debug)]
struct Waiting {
    proposals: Vec<Proposal>,
    /// See [`Own::append`].
    first: Option<u64>,
}

/// The payload of one entry, and its proposals.
#[derive(Debug)]
pub(super) struct Packed {
    pub(super) data: Bytes,
    pub(super) proposals: Vec<Proposal>,
}

impl Proposals {
    pub(super) fn new(session: SessionId) -> Self {
        let (queue, parked, waiting) = (VecDeque::new(), Vec::new(), BTreeMap::new());
        Self { queue, parked, waiting, decided: 0, own: Own::new(session) }
    }

    pub(super) fn push(&mut self, proposal: Proposal) {
        match proposal.again {
            Again::Never | Again::Allowed => self.queue.push_back(proposal),
            Again::Own(_) | Again::Of(..) => self.queue.extend(self.own.take_back(proposal)),
        }
    }

    pub(super) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    /// The size of the command that is packed next, in bytes.
    pub(super) fn next_size(&self) -> u64 {
        self.queue.front().map_or(0, |p| p.data.len() as u64)
    }

    fn take_first(&mut self) -> Option<Proposal> {
        self.queue.pop_front()
    }

    /// Takes all proposals that are queued.
    pub(super) fn take_queued(&mut self) -> Vec<Proposal> {
        self.queue.drain(..).collect()
    }

    /// The node ends and sends nothing again.
    pub(super) fn abandon(&mut self, proposal: Proposal) {
        self.own.close(&proposal);
    }

    pub(super) fn abandon_all(&mut self) {
        let queued = std::mem::take(&mut self.queue).into_iter();
        queued.chain(std::mem::take(&mut self.parked)).for_each(|p| self.abandon(p));
    }

    /// Takes all proposals that are queued, for another leader. `noted`: the cluster recognises commands that
    /// come again.
    pub(super) fn send_away(&mut self, noted: bool) -> Vec<Proposal> {
        let mut away = Vec::with_capacity(self.queue.len());
        for p in self.queue.drain(..) {
            // Its own node sends a command again, and nobody else.
            if matches!(p.again, Again::Of(..)) && self.own.number_of(&p).is_none() {
                p.reply.send(Err(Error::NotLeader { leader: None }));
            } else if self.own.is_applied(&p) {
                p.reply.leave_to_twin();
            } else if p.keyed && !noted {
                self.parked.push(p);
            } else {
                away.push(p);
            }
        }
        if noted {
            self.own.send_away(&mut away);
        }
        away
    }

    /// Drops queued proposals whose callers have given up.
    pub(super) fn sweep(&mut self) {
        self.queue.extend(self.parked.drain(..));
        self.queue.retain(|p| !p.reply.is_closed());
        self.own.sweep();
    }

    /// This leader cannot take a proposal now. A later copy may still tell what became of an earlier one.
    pub(super) fn refuse(&mut self, p: Proposal, error: Error) {
        if p.reply.is_in_doubt() && self.own.number_of(&p).is_some() {
            self.parked.push(p);
        } else {
            p.reply.send(Err(error));
        }
    }

    /// Packs queued proposals into as many entries as fit into a message of `max_bytes`, but at
    /// least one. Proposals whose callers have given up are dropped and never proposed.
    pub(super) fn pack(&mut self, max_bytes: usize, protocol: u32, time: u64) -> Vec<Packed> {
        let sender = self.own.sender();
        let mut out = Vec::new();
        let mut total = 0;
        while let Some(next) = self.queue.front() {
            let size = PACK_BYTES.max(next.data.len()) + OVERHEAD;
            if total > 0 && total + size > max_bytes {
                break;
            }
            let packed = self.pack_one(protocol, &sender, time);
            total += packed.data.len() + OVERHEAD;
            if !packed.proposals.is_empty() {
                out.push(packed);
            }
        }
        out
    }

    fn pack_one(&mut self, protocol: u32, own: &Sender, time: u64) -> Packed {
        let first = self.queue.front().map_or(0, |p| p.data.len());
        let capacity = PACK_BYTES.min(self.queue.len() * (first + 4)).max(first + 4);
        let mut packer = Packer::new(protocol, capacity + RUN_BYTES);
        let mut notes = pb::Notes { time, ..pb::Notes::default() };
        let mut proposals = Vec::with_capacity(capacity / (first + 4));
        while let Some(next) = self.queue.front() {
            let noted = notes.runs.len() * RUN_BYTES;
            let fits = packer.len() + noted + next.data.len() + 4 <= PACK_BYTES;
            if !fits && !proposals.is_empty() {
                break;
            }
            let Some(mut p) = self.queue.pop_front() else { break };
            if self.own.is_applied(&p) {
                p.reply.leave_to_twin();
                continue;
            }
            if p.keyed && protocol < V2 {
                self.parked.push(p);
                continue;
            }
            if p.reply.begin() || zoo::has(Bug::ProposeAbandoned) {
                packer.push(&p.data, p.keyed);
                notes.keyed |= p.keyed;
                if protocol >= V2 {
                    self.own.number(&mut p);
                    note(&mut notes.runs, &p.again, own);
                }
                proposals.push(p);
            }
        }
        if notes.runs.iter().all(|run| run.origin == 0) {
            notes.runs.clear();
        }
        Packed { data: packer.finish(&notes), proposals }
    }

    /// Remembers the proposals in the entry at (term, index).
    pub(super) fn register(&mut self, term: Term, index: Index, proposals: Vec<Proposal>) {
        let first = self.own.append(&proposals);
        self.waiting.insert((index, term), Waiting { proposals, first });
    }

    /// The entry at (term, index) is being applied. Returns its proposals if this node has appended it. All
    /// others that wait for this index or a lower one were not applied.
    pub(super) fn decide(&mut self, term: Term, index: Index) -> Vec<Proposal> {
        if zoo::has(Bug::LoserUntold) {
            return self.waiting.remove(&(index, term)).map_or_else(Vec::new, |w| w.proposals);
        }
        let mut proposals = Vec::new();
        while let Some(slot) = self.waiting.first_entry().filter(|s| s.key().0 <= index) {
            let (key, waiting) = slot.remove_entry();
            if key == (index, term) || zoo::has(Bug::AnswerByIndex) && key.0 == index {
                self.own.forget(waiting.first);
                proposals = waiting.proposals;
                self.own.close_all(&proposals);
            } else {
                self.lose(waiting);
            }
        }
        self.outdate(term);
        proposals
    }

    /// An entry was not applied, and never will be.
    fn lose(&mut self, waiting: Waiting) {
        self.own.forget(waiting.first);
        for p in waiting.proposals {
            self.try_again(p, Error::Dropped);
        }
    }

    /// A copy of this proposal certainly did nothing.
    pub(super) fn try_again(&mut self, p: Proposal, error: Error) {
        if self.own.number_of(&p).is_some() {
            p.reply.retract();
            self.push(p);
        } else {
            p.reply.send(Err(error));
        }
    }

    /// An entry of this term was applied. Proposals of earlier terms that still wait can no longer
    /// be committed.
    fn outdate(&mut self, term: Term) {
        if term <= self.decided || zoo::has(Bug::AnswerByIndex) {
            return;
        }
        self.decided = term;
        let lost: Vec<_> = self.waiting.keys().filter(|key| key.1 < term).copied().collect();
        for key in lost {
            self.waiting.remove(&key).into_iter().for_each(|waiting| self.lose(waiting));
        }
    }

    /// How many proposals still wait although everything up to `index` is decided.
    #[cfg(any(test, feature = "testing"))]
    pub(super) fn overdue(&self, index: Index) -> usize {
        self.waiting.range(..=(index, Term::MAX)).map(|(_, w)| w.proposals.len()).sum()
    }

    /// A snapshot covers everything up to this position, so the outcome of proposals there stays unknown.
    pub(super) fn covered(&mut self, at: Position, sessions: &Sessions) {
        let Position { index, term } = at;
        while let Some(slot) = self.waiting.first_entry().filter(|s| s.key().0 <= index) {
            let waiting = slot.remove();
            for p in waiting.proposals {
                if zoo::has(Bug::CoveredMeansDropped) {
                    p.reply.send(Err(Error::Dropped));
                    continue;
                }
                match self.own.cover(p, sessions) {
                    Ok(again) => self.queue.extend(again),
                    Err(p) => p.reply.send(Err(Error::unknown("a snapshot covers the entry"))),
                }
            }
            self.own.forget(waiting.first);
        }
        self.outdate(term);
    }
}

/// Notes whose command is the next one of an entry.
fn note(runs: &mut Vec<pb::Run>, again: &Again, own: &Sender) {
    let (sender, number) = match again {
        Again::Own(number) => (Some(own), *number),
        Again::Of(sender, number) => (Some(&**sender), *number),
        Again::Allowed | Again::Never => (None, 0),
    };
    let origin = sender.map_or(0, |s| s.session.origin);
    if let Some(run) = runs.last_mut().filter(|run| run.origin == origin) {
        let follows = run.first + u64::from(run.count) == number
            && sender.is_some_and(|s| (run.start, run.token) == (s.session.start, s.session.token));
        if origin == 0 || follows {
            run.count += 1;
            return;
        }
    }
    let mut run = pb::Run { origin, first: number, count: 1, ..pb::Run::default() };
    if let Some(Sender { session, settled }) = sender {
        (run.start, run.token, run.settled) = (session.start, session.token, *settled);
    }
    runs.push(run);
}

/// An entry to propose.
pub(super) fn entry(data: Bytes) -> eraftpb::Entry {
    eraftpb::Entry { data, ..eraftpb::Entry::default() }
}

impl Node {
    /// A caller, or another member for one of its own, proposes a command.
    pub(super) fn on_propose(&mut self, proposal: Proposal) {
        if self.stopping {
            return self.proposals.abandon(proposal);
        }
        // A command with a number comes from a node that has replayed its own log.
        let is_numbered = matches!(proposal.again, Again::Own(_) | Again::Of(..));
        if !self.has_replayed() && !is_numbered {
            return self.replay.held.push(proposal);
        }
        // From a peer that has applied more of the log. Own ones always may come again.
        if proposal.keyed && self.protocol() < V2 && proposal.again == Again::Never {
            return proposal.reply.send(Err(Error::NotLeader { leader: None }));
        }
        if let Again::Of(sender, _) = &proposal.again
            && sender.session.origin != self.raft_id
        {
            let removed = |m: &Membership| m.was_removed(sender.session.origin);
            if self.membership.as_ref().is_some_and(removed) {
                let reason = "the node that proposes was removed from the cluster".to_owned();
                return proposal.reply.send(Err(Error::Membership(reason)));
            }
            // This leader has not applied the entry yet that lets it recognise commands.
            if self.protocol() < V2 {
                return proposal.reply.send(Err(Error::NotLeader { leader: None }));
            }
        }
        self.proposals.push(proposal);
    }

    /// Appends the queued proposals in pieces. Each piece fits into one message, because the engine
    /// sends one message to each peer for each piece.
    pub(super) fn propose_queued(&mut self) {
        if !self.is_leader() || self.raw.raft.lead_transferee.is_some() {
            return;
        }
        self.refuse_for_files();
        if self.proposals.has_queued() && self.apply_lag() > self.limits.max_apply_lag {
            let bound = self.limits.max_apply_lag;
            for p in self.proposals.take_queued() {
                let what = "the store's apply lag";
                self.proposals.refuse(p, Error::Overloaded { what, bound });
            }
            return;
        }
        while self.proposals.has_queued() && !self.failed {
            let size = self.proposals.next_size();
            if self.room_after(size).is_short() {
                self.refuse_for_room(size);
                continue;
            }
            let protocol = match zoo::has(Bug::SpokenTooEarly) {
                true => self.limits.speaks,
                false => self.protocol(),
            };
            let Some(time) = self.stamp() else { return };
            let packed = self.proposals.pack(self.limits.max_size_per_msg as usize, protocol, time);
            if packed.is_empty() {
                continue;
            }
            let (entries, proposals): (Vec<_>, Vec<_>) =
                packed.into_iter().map(|p| (entry(p.data), p.proposals)).unzip();
            let first = self.last_index() + 1;
            if let Err(error) = self.propose_entries(entries) {
                slog::debug!(self.logger, "proposals dropped"; "reason" => %error);
                for p in proposals.into_iter().flatten() {
                    self.proposals.try_again(p, Error::NotLeader { leader: None });
                }
                return;
            }
            let term = self.raw.raft.term;
            for (index, proposals) in (first..).zip(proposals) {
                self.proposals.register(term, index, proposals);
            }
            self.drain_much();
        }
    }

    /// Gives these entries to the engine as one proposal.
    pub(super) fn propose_entries(&mut self, entries: Vec<eraftpb::Entry>) -> Result<(), Error> {
        let mut m = eraftpb::Message::default();
        m.set_msg_type(eraftpb::MessageType::MsgPropose);
        m.from = self.raft_id;
        m.set_entries(entries.into());
        self.raw.step(m).map_err(|_| Error::NotLeader { leader: None })
    }

    /// Refuses the first queued proposal, whose size is `size`, because the disk has no room for
    /// it. If the disk has no room for any proposal, refuses all of them.
    fn refuse_for_room(&mut self, size: u64) {
        let (node, Room { free, reserve }) = (self.identity.node_id, self.room);
        let refused = if self.room_after(0).is_short() {
            self.proposals.take_queued()
        } else {
            self.lack_room(size);
            self.proposals.take_first().into_iter().collect()
        };
        for p in refused {
            self.proposals.refuse(p, Error::DiskFull { node, free, reserve });
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
