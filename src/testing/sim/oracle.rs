//! The invariants, checked after every event. A violation is a panic that names the invariant. The
//! run catches it and reports which plan repeats it.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;

use super::disk_model::{self, Contents, DiskModel};
use super::ledger::Ledger;
use super::machine::LogJob;
use super::marks::{Mark, Marks};
use super::programs::Raises;
use super::read_answers::ReadAnswers;
use super::schedule::Time;
use super::states::SeenState;
use super::subject::{DIGEST, mix};
use crate::consensus::node::inspect::NodeState;
use crate::consensus::node::{Node, envelope};
use crate::consensus::replica::batch::{Answers, Batch};
use crate::error::Error;
use crate::store::Context;
use crate::testing::text::{Answer, shown_command};
use crate::types::{
    ConfState, Incarnation, Index, Membership, Message, MessageType, NodeId, Position, RaftId,
    SnapshotMeta, Term,
};

/// A committed entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) term: Term,
    digest: u64,
}

/// Everything that has ever been seen in the cluster.
#[derive(Default)]
pub(super) struct Oracle {
    leaders: BTreeMap<Term, RaftId>,
    candidates: BTreeMap<Term, RaftId>,
    /// Everything that any node has committed.
    pub(super) committed: BTreeMap<Index, Entry>,
    /// For each committed entry, the term of the first node that knew it to be committed. Leaders
    /// of earlier terms need not hold it, even if their votes arrive late.
    known_in: BTreeMap<Index, Term>,
    /// The commands of each committed entry that a Store was given. A no-op has none.
    pub(super) log: BTreeMap<Index, Vec<Bytes>>,
    /// The state in each backup, by its number.
    pub(super) backups: BTreeMap<u64, Vec<u8>>,
    /// The number of the backup that was restored at an index.
    pub(super) restores: BTreeMap<Index, u64>,
    /// No command may have a later time, in milliseconds since 1970.
    pub(super) latest_time: u64,
    /// The context of each entry with commands.
    pub(super) contexts: BTreeMap<Index, Context>,
    /// For each entry that a Store was given, whether it held no command to apply.
    empty: BTreeMap<Index, bool>,
    /// The answers of the first Store that applied each entry, and its node.
    answers: BTreeMap<Index, (NodeId, Vec<Answer>)>,
    /// For each index, a digest of a Store's state at that index.
    states: BTreeMap<Index, u64>,
    /// The first digest of a user's Store after each entry with commands, and at index 0.
    pub(super) seen_states: BTreeMap<Index, SeenState>,
    /// Type and data of every entry that was given to a log. A node may evict an entry from memory
    /// in the step that commits it.
    appended: BTreeMap<(Index, Term), (u8, Bytes)>,
    /// Every entry that any disk has ever held.
    written: BTreeMap<(Index, Term), u64>,
    pub(super) memberships: BTreeMap<Index, Membership>,
    pub(super) ledger: Ledger,
    pub(super) read_answers: ReadAnswers,
    pub(super) raises: Raises,
    pub(super) names: BTreeMap<RaftId, (NodeId, Incarnation)>,
    /// The current disk of each machine.
    pub(super) incarnations: BTreeMap<NodeId, Incarnation>,
    pub(super) disks: BTreeMap<NodeId, DiskModel>,
    /// What the disks of removed members held when they were discarded.
    pub(super) discarded: BTreeMap<RaftId, Contents>,
    /// The configuration by which each node counted votes at the last check.
    confs: BTreeMap<NodeId, ConfState>,
    /// Each node at the last check, with the number of its process.
    pub(super) last: BTreeMap<NodeId, (u64, NodeState)>,
    /// Whether an older copy of a disk was restored.
    pub(super) has_rollback: bool,
    /// Since when a leader has waited for the transfer of a snapshot (I16).
    snapshot_waits: BTreeMap<(NodeId, RaftId), Time>,
}

/// Whether the voters that `counts` accepts are a majority, in a joint configuration of both
/// halves, even if `spare` voters are added or removed.
pub(super) fn is_quorum(conf: &ConfState, spare: usize, counts: impl Fn(RaftId) -> bool) -> bool {
    [&conf.voters, &conf.voters_outgoing].into_iter().all(|voters| {
        let count = voters.iter().filter(|voter| counts(**voter)).count();
        voters.is_empty() || count > (voters.len() + spare) / 2
    })
}

impl Oracle {
    /// Checks a node after an event.
    pub(super) fn check_node(
        &mut self,
        now: Time,
        id: NodeId,
        epoch: u64,
        node: &Node,
        marks: &mut Marks,
    ) {
        let new = node.inspect();
        let old = self.last.insert(id, (epoch, new)).filter(|(e, _)| *e == epoch).map(|(_, p)| p);
        if let Some(old) = old {
            self.forward_only(id, &old, &new);
            let deposed = old.leads && !new.leads && old.term == new.term;
            marks.hit_if(Mark::StepsDown, deposed);
        }
        self.bounds(id, &new);
        // All members are correct, so no message may be refused, except a stale one.
        assert_eq!(new.refused, 0, "gate: node {id} calls a message of a correct member hostile");
        if new.leads {
            self.leads(id, &new, node, marks);
        }
        // A node that no longer leads does not wait for transfers.
        self.waits_for_snapshots(now, id, node);
        if new.candidate {
            let first = *self.candidates.entry(new.term).or_insert(new.raft_id);
            marks.hit_if(Mark::Contested, first != new.raft_id);
        }
        let before = old.map_or(new.compacted, |o| o.commit.max(new.compacted));
        if new.commit > before {
            self.commits(id, before, &new, node);
        }
        if old.is_none() || new.emitted != old.map_or(0, |o| o.emitted) {
            self.confs.insert(id, node.conf());
        }
    }

    /// I7: checks that nothing decreases.
    pub(super) fn forward_only(&self, id: NodeId, old: &NodeState, new: &NodeState) {
        assert!(new.term >= old.term, "I7: node {id}: term {} after {}", new.term, old.term);
        let (commit, before) = (new.commit, old.commit);
        assert!(commit >= before, "I7: node {id}: commit {commit} after {before}");
        assert!(new.emitted >= old.emitted, "I7: node {id} emits again: {old:?} then {new:?}");
        assert!(new.compacted >= old.compacted, "I7: node {id}: compacted entries come back");
    }

    /// I8: checks the order of the indices of a node.
    pub(super) fn bounds(&self, id: NodeId, p: &NodeState) {
        assert!(p.compacted <= p.emitted, "I8: node {id}: compacted above emitted: {p:?}");
        assert!(p.emitted <= p.commit, "I8: node {id}: emitted above commit: {p:?}");
        assert!(p.commit <= p.last, "I8: node {id}: commit above the log: {p:?}");
    }

    /// Checks a leader: I1, I4, H1.
    fn leads(&mut self, id: NodeId, p: &NodeState, node: &Node, marks: &mut Marks) {
        let NodeState { term, raft_id, .. } = *p;
        let known = self.leaders.insert(term, raft_id);
        let is_only = known.is_none_or(|known| known == raft_id);
        assert!(is_only, "I1: {known:?} and {raft_id} lead term {term}");
        if known.is_some() {
            return;
        }
        let conf = node.conf();
        let votes = conf.voters.contains(&p.raft_id) || conf.voters_outgoing.contains(&p.raft_id);
        assert!(votes, "H1: node {id} leads term {} and is no voter", p.term);
        self.require_votes(id, p, &conf);
        let others = self.last.iter().any(|(other, (_, q))| *other != id && q.leads);
        marks.hit_if(Mark::TwoLeaders, others);
        for (index, entry) in self.committed.range(p.compacted + 1..) {
            let is_later = self.known_in.get(index).is_some_and(|known| *known > term);
            let holds = is_later || node.term_at(*index) == Some(entry.term);
            assert!(holds, "I4: node {id} leads term {term} without committed entry {index}");
        }
    }

    /// I1: a leader has durable votes of a quorum, in a joint configuration of both halves. Its own
    /// vote may not be on disk yet. A rolled-back disk has forgotten its votes.
    pub(super) fn require_votes(&self, id: NodeId, p: &NodeState, conf: &ConfState) {
        let voted = |voter| {
            let mut held = self.contents_of(voter).map(|c| c.hard_state);
            voter == p.raft_id
                || held.any(|hs| hs.term > p.term || (hs.term, hs.vote) == (p.term, p.raft_id))
        };
        let before = self.confs.get(&id).filter(|conf| !conf.voters.is_empty());
        let elected = before.into_iter().chain([conf]).any(|c| is_quorum(c, 0, voted));
        assert!(
            elected || self.has_rollback,
            "I1: node {id} leads term {} without the votes of a majority of {conf:?}",
            p.term
        );
    }

    /// I16: a peer that a leader considers to be receiving a snapshot is sent one, or the watchdog
    /// soon ends the wait. A node that no longer leads does not wait.
    fn waits_for_snapshots(&mut self, now: Time, id: NodeId, node: &Node) {
        let peers = node.peers_in_snapshot();
        self.snapshot_waits.retain(|(node, peer), _| *node != id || peers.contains(peer));
        for peer in peers {
            self.snapshot_waits.entry((id, peer)).or_insert(now);
        }
    }

    /// I3, I6: a committed entry is on the disks of a majority and never changes.
    fn commits(&mut self, id: NodeId, before: Index, p: &NodeState, node: &Node) {
        // An entry that changes the configuration is committed by the configuration before it.
        let confs = [self.confs.get(&id).cloned().unwrap_or_default(), node.conf()];
        for index in before + 1..=p.commit {
            let Some(term) = node.term_at(index) else { continue };
            let evicted =
                || self.appended.get(&(index, term)).filter(|_| index > p.compacted).cloned();
            let Some((kind, data)) = node.entry_at(index).or_else(evicted) else { continue };
            let entry = Entry { term, digest: mix(DIGEST ^ u64::from(kind), &data) };
            match self.committed.get(&index) {
                Some(known) => {
                    assert_eq!(*known, entry, "I6: node {id} commits another entry {index}");
                }
                None => {
                    self.require_quorum(&confs, index, term);
                    self.committed.insert(index, entry);
                    self.known_in.insert(index, p.term);
                    self.ledger.commits(index, kind, &data);
                    self.raises.commits(index, kind, &data);
                }
            }
        }
    }

    fn require_quorum(&self, confs: &[ConfState], index: Index, term: Term) {
        // A leader counts a member until it knows that its removal is durable. That is safe: the
        // rest of such a quorum overlaps with every quorum of the remaining voters.
        let holds = |voter| self.contents_of(voter).any(|contents| contents.holds(index, term));
        let held = confs.iter().any(|c| !c.voters.is_empty() && is_quorum(c, 0, holds));
        assert!(
            held,
            "I6: entry {index} of term {term} is committed and on no quorum of {confs:?}"
        );
    }

    /// A node sends a message. R2, H6: the state that it reports is durable. R12: a leader with a
    /// stalled disk sends no appends or heartbeats, so that it loses its leadership. `term` is the
    /// term of the node's entry at the index of the message.
    pub(super) fn leaves(&self, id: NodeId, message: &Message, stalled: bool, term: Option<Term>) {
        use MessageType as T;
        let Some(disk) = self.disks.get(&id).map(|d| &d.durable) else { return };
        let m = &message.inner;
        let (hs, kind) = (disk.hard_state, m.get_msg_type());
        let leads = matches!(kind, T::MsgAppend | T::MsgHeartbeat | T::MsgSnapshot);
        assert!(!(stalled && leads), "R12: node {id}: {kind:?} leaves behind a stalled disk");
        if !matches!(kind, T::MsgRequestPreVote | T::MsgRequestPreVoteResponse) {
            let term = m.term;
            assert!(
                term <= hs.term,
                "I9: node {id}: {kind:?} of term {term} leaves, durable {hs:?}"
            );
        }
        let vote = match kind {
            T::MsgRequestVoteResponse if !m.reject => Some(m.to),
            T::MsgRequestVote => Some(m.from),
            _ => None,
        };
        if let Some(vote) = vote.filter(|_| m.term == hs.term) {
            assert_eq!(hs.vote, vote, "I9: node {id}: its vote of term {} is not durable", m.term);
        }
        // An acknowledgement of an older term may wait for the write that replaces its entries.
        if kind == T::MsgAppendResponse && !m.reject && m.term == hs.term {
            let last = disk.last_index();
            assert!(m.index <= last, "I9: node {id} acknowledges {}, durable {last}", m.index);
            let durable = term.is_none_or(|term| disk.holds(m.index, term));
            assert!(durable, "I9: node {id} acknowledges {} of {term:?}, durable another", m.index);
        }
    }

    pub(super) fn write_begins(&mut self, id: NodeId, job: &LogJob, marks: &mut Marks) {
        let disk = self.disks.get(&id).map(|disk| &disk.durable);
        if let LogJob::Append { batch, .. } = job {
            if let (Some(to), Some(disk)) = (batch.reset, disk) {
                let (last, fits) = (disk.last_index(), disk.holds(to.index, to.term));
                marks
                    .hit_if(Mark::SnapshotOverTail, last > to.index || (last == to.index && !fits));
            }
            for e in &batch.entries {
                self.appended.insert((e.index, e.term), (e.kind as u8, e.data.clone()));
            }
        }
        self.disks.entry(id).or_default().begin(job.into());
    }

    /// I3: an index and a term name the same entry on every disk. An entry that never reached a
    /// disk was never sent (H6), and is forgotten when its process ends.
    fn match_entries(&mut self, id: NodeId, count: usize) {
        let Some(disk) = self.disks.get(&id) else { return };
        for e in disk.batches(count).flat_map(|batch| &batch.entries) {
            let place = (e.index, e.term);
            let digest = disk_model::digest(e);
            let known = *self.written.entry(place).or_insert(digest);
            assert_eq!(known, digest, "I3: node {id} holds another entry at {place:?}");
        }
    }

    /// The log has reported the oldest writes as durable. Returns whether they replaced entries.
    pub(super) fn write_is_done(&mut self, id: NodeId, count: usize) -> bool {
        self.match_entries(id, count);
        self.disks.entry(id).or_default().done(count)
    }

    /// An older copy of a disk was restored. From now on its contents count as they are.
    pub(super) fn rolled_back(&mut self, id: NodeId, found: Contents) {
        self.has_rollback = true;
        self.disks.insert(id, DiskModel::holding(found));
    }

    /// The highest index that any node has committed.
    pub(super) fn last_committed(&self) -> Index {
        self.committed.last_key_value().map_or(0, |(i, _)| *i)
    }

    /// The leader of the newest term, and that term.
    pub(super) fn newest_leader(&self) -> Option<(NodeId, Term)> {
        let (term, raft_id) = self.leaders.last_key_value()?;
        self.names.get(raft_id).map(|(id, _)| (*id, *term))
    }

    pub(super) fn durable(&self, id: NodeId) -> Contents {
        self.disks.get(&id).map(|d| d.durable.clone()).unwrap_or_default()
    }

    pub(super) fn process_ends(&mut self, id: NodeId) {
        self.last.remove(&id);
        self.snapshot_waits.retain(|(node, _), _| *node != id);
    }

    /// Checks entries that a Store is about to get: R3, R7, R8.
    pub(super) fn emitted(
        &mut self,
        id: NodeId,
        indices: impl Iterator<Item = Index>,
        batch: &Batch<'_>,
        marks: &mut Marks,
    ) {
        let recorded = self.membership_record(id);
        let mut entries: BTreeMap<Index, Vec<Bytes>> = BTreeMap::new();
        for p in &batch.proposals {
            self.raises.check(id, &p.context, marks);
            let (index, time) = (p.context.index, p.context.time);
            let known = *self.contexts.entry(index).or_insert(p.context);
            assert_eq!(known, p.context, "I5: node {id} applies {index} with another context");
            let before = self.contexts.range(..index).next_back().map(|(_, before)| before.time);
            assert!(before.is_none_or(|t| t <= time), "R23: the agreed time goes back at {index}");
            let latest = UNIX_EPOCH + Duration::from_millis(self.latest_time);
            assert!(time <= latest, "R29: a wrong clock has moved the agreed time at {index}");
        }
        for index in indices {
            let is_backup = self.restores.contains_key(&index);
            assert!(!is_backup, "I5: node {id} misses the backup at {index}");
            let empty = batch.proposals.iter().all(|p| p.context.index != index);
            let known = *self.empty.entry(index).or_insert(empty);
            assert_eq!(known, empty, "I5: not all nodes apply commands at {index}, as node {id}");
        }
        for p in &batch.proposals {
            let data = Bytes::copy_from_slice(p.data);
            let data = p
                .key
                .and_then(|key| {
                    envelope::with_key(
                        key,
                        envelope::KeyUse { since: p.since, name: p.name },
                        p.data,
                    )
                    .ok()
                })
                .unwrap_or(data);
            entries.entry(p.context.index).or_default().extend((!p.is_no_op).then_some(data));
        }
        for (index, commands) in entries {
            let Some(disk) = self.disks.get(&id) else { continue };
            let Some(&Entry { term, .. }) = self.committed.get(&index) else {
                panic!("I6: node {id} applies {index}, which no node committed")
            };
            assert!(disk.keeps(index, term), "R3: node {id} applies {index} before it is durable");
            let changed = self.memberships.range(..=index).next_back().map_or(0, |(i, _)| *i);
            assert!(
                recorded >= changed,
                "R7: node {id}: record of {recorded}, the Store hears of {changed}"
            );
            marks.hit_if(Mark::Packed, commands.len() > 1);
            let known = self.log.entry(index).or_insert_with(|| commands.clone());
            assert_eq!(*known, commands, "I5: node {id} applies something else at {index}");
        }
    }

    /// R27: every Store restores the same backup at an index, and no backup is restored twice.
    pub(super) fn restores_backup(&mut self, id: NodeId, index: Index, number: u64, body: &[u8]) {
        let is_committed = self.committed.contains_key(&index);
        assert!(is_committed, "I6: node {id} restores at uncommitted {index}");
        assert!(!self.empty.contains_key(&index), "I5: not all nodes restore a backup at {index}");
        let taken = self.backups.get(&number);
        assert!(taken.is_some_and(|taken| taken == body), "R27: node {id} restores another backup");
        let known = *self.restores.entry(index).or_insert(number);
        assert_eq!(known, number, "I5: node {id} restores another backup at {index}");
        let times = self.restores.values().filter(|restored| **restored == number).count();
        assert_eq!(times, 1, "R27: a backup has replaced the state twice");
    }

    /// The highest index at which any Store has applied commands or restored a backup.
    pub(super) fn last_applied(&self) -> Index {
        self.log.keys().last().max(self.restores.keys().last()).copied().unwrap_or(0)
    }

    /// I5: checks the answers of a Store.
    pub(super) fn answered(
        &mut self,
        id: NodeId,
        batch: &Batch<'_>,
        answers: &Answers,
        marks: &mut Marks,
    ) {
        let answered = || batch.proposals.iter().zip(answers);
        let mut entries: BTreeMap<Index, Vec<Answer>> = BTreeMap::new();
        for (p, answer) in answered() {
            marks.hit_if(Mark::Rejected, matches!(answer, Err(Error::Rejected(_))));
            entries.entry(p.context.index).or_default().push(answer.into());
        }
        for (index, found) in entries {
            let (other, known) = self.answers.entry(index).or_insert_with(|| (id, found.clone()));
            let of_entry = answered().filter(|(p, _)| p.context.index == index);
            for ((p, _), (known, found)) in of_entry.zip(known.iter().zip(&found)) {
                let (known_text, found_text) =
                    if known == found { continue } else { known.pair(found) };
                let whose = match *other == id {
                    true => "before it was started again it answered".to_owned(),
                    false => format!("that of node {other} answered"),
                };
                panic!(
                    "I5: the Store of node {id} answers the command {} at index {index} with \
                     {found_text}; {whose} {known_text}",
                    shown_command(p)
                );
            }
            assert_eq!(known.len(), found.len(), "I5: node {id} answers a part of entry {index}");
        }
    }

    /// Checks that index, membership and data of a snapshot belong to the same moment.
    pub(super) fn captured(&self, position: Position, membership: &Membership) {
        let last = self.memberships.range(..=position.index).next_back().map(|(i, _)| *i);
        let index = Some(membership.index);
        assert_eq!(index, last, "a snapshot at {position:?} has another membership");
    }

    /// I5: Stores that were captured at the same index have the same state.
    pub(super) fn captured_state(&mut self, id: NodeId, index: Index, state: u64) {
        let known = *self.states.entry(index).or_insert(state);
        assert_eq!(known, state, "I5: the Store of node {id} differs in its snapshot at {index}");
    }

    /// I5: a received snapshot, and the Store after restoring it, have the captured state.
    pub(super) fn restored(&self, id: NodeId, index: Index, states: [u64; 2]) {
        let captured = self.states.get(&index).copied();
        for state in states {
            assert_eq!(captured, Some(state), "I5: node {id} restores another state at {index}");
        }
    }

    /// R11: a snapshot is restored only after its record is durable.
    pub(super) fn installs(&self, id: NodeId, meta: &SnapshotMeta) {
        let record = self.disks.get(&id).and_then(|d| d.durable.snapshot);
        let durable = record.is_some_and(|r| r.position.index >= meta.position.index);
        assert!(durable, "R11: node {id} restores {:?}, its record is {record:?}", meta.position);
    }

    /// The peers for whose snapshot transfers a node waits, and since when.
    pub(super) fn snapshot_waits(&self, id: NodeId) -> impl Iterator<Item = (RaftId, Time)> + '_ {
        let waits = self.snapshot_waits.range((id, 0)..=(id, RaftId::MAX));
        waits.map(|((_, peer), since)| (*peer, *since))
    }
}
