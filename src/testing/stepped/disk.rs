//! The log and the snapshot files of one machine. They store what they are given, and panic on a
//! write that breaks a rule.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::consensus::node::Boot;
use crate::consensus::node::effect::Obsolete;
use crate::storage::log::{LogBatch, SnapshotRecord};
use crate::types::{
    ClusterId, ConfState, Entry, HardState, Identity, Incarnation, Index, Member, Membership,
    NodeId, Position, RaftId, SnapshotMeta, Term, sessions,
};

const CLUSTER: ClusterId = ClusterId::from_u128(7);

/// The id of a node's data directory. A wiped directory has a later generation.
pub(crate) fn incarnation(id: NodeId, generation: u64) -> Incarnation {
    Incarnation::from_u128(u128::from(generation) << 64 | u128::from(id))
}

pub(crate) fn addr(id: NodeId) -> String {
    format!("node-{id}:1")
}

pub(crate) fn voters(ids: &[RaftId]) -> ConfState {
    ConfState { voters: ids.to_vec(), ..ConfState::default() }
}

/// A membership in which the node id of each member is its raft id.
pub(crate) fn membership(index: Index, conf_state: ConfState, next_raft_id: RaftId) -> Membership {
    let member = |id| Member {
        node_id: id,
        raft_id: id,
        incarnation: incarnation(id, 0),
        addr: addr(id),
        metadata: Bytes::new(),
        learner_only: false,
    };
    let members = (1..next_raft_id).filter(|id| conf_state.contains(*id)).map(member).collect();
    let protocol = crate::base::protocol::NEWEST;
    Membership { cluster_id: CLUSTER, index, conf_state, members, next_raft_id, protocol }
}

#[derive(Clone, Debug)]
pub(crate) struct Disk {
    pub(crate) identity: Identity,
    /// The log that survives a crash.
    pub(crate) durable: Log,
    /// The log including the writes in `queue`.
    pub(crate) written: Log,
    /// Writes that are not synced.
    pub(crate) queue: VecDeque<Write>,
    /// Snapshot files by index and term, like their names.
    pub(crate) files: BTreeMap<(Index, Term), File>,
    /// How many batches have replaced entries.
    pub(crate) overwrites: u64,
    /// The index of the last sync of the Store.
    pub(super) synced: Index,
    /// The number of the last batch since the start.
    last_number: u64,
}

/// A snapshot file.
#[derive(Clone, Debug)]
pub(crate) struct File {
    pub(crate) meta: SnapshotMeta,
    pub(crate) body: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) enum Write {
    Batch { number: u64, batch: LogBatch },
    Compact { through: Position, keep_snapshot: Index },
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    pub(crate) hard_state: HardState,
    pub(crate) compacted: Position,
    pub(crate) entries: Vec<Entry>,
    pub(crate) snapshot: Option<SnapshotRecord>,
    membership: Option<Bytes>,
    votes: BTreeMap<Term, RaftId>,
    /// The highest last index that the log had in the current term since the last crash.
    reached: Index,
}

impl Disk {
    /// The empty disk of a node that has joined.
    pub(crate) fn new(node_id: NodeId, raft_id: RaftId, incarnation: Incarnation) -> Self {
        Self {
            identity: Identity { node_id, incarnation, cluster: Some((CLUSTER, raft_id)), boot: 0 },
            durable: Log::default(),
            written: Log::default(),
            queue: VecDeque::new(),
            files: BTreeMap::new(),
            overwrites: 0,
            synced: 0,
            last_number: 0,
        }
    }

    /// The disk of an initial member, as a bootstrap leaves it.
    pub(crate) fn bootstrapped(id: NodeId, membership: &Membership) -> Self {
        let durable = Log {
            hard_state: HardState { term: 1, vote: 0, commit: 1 },
            compacted: Position { index: 1, term: 1 },
            membership: Some(membership.encode()),
            ..Log::default()
        };
        Self { durable, ..Self::new(id, id, incarnation(id, 0)) }
    }

    /// Counts a start, and loads the durable state.
    pub(crate) fn boot(&mut self, seed: u64, store_applied: Option<Index>) -> Boot {
        self.identity.boot += 1;
        self.durable.reached = 0;
        (self.written, self.last_number) = (self.durable.clone(), 0);
        let log = &self.durable;
        let meta = |position| match self.file(position) {
            Some(file) => file.meta.clone(),
            None => panic!("R10: the file of the recorded snapshot {position:?} is gone"),
        };
        let record = log.membership.clone().unwrap_or_default();
        let sessions = sessions::recorded(record, log.compacted.index);
        Boot {
            overhead: Default::default(),
            identity: self.identity,
            hard_state: log.hard_state,
            compacted: log.compacted,
            entries: log.entries.clone(),
            membership: log.members(),
            snapshot: log.snapshot.map(|record| (record, meta(record.position))),
            snapshot_lost: false,
            store_applied,
            dropped_tail: None,
            sessions: sessions.unwrap_or_else(|e| panic!("R23: its own record: {e}")),
            soundness: crate::consensus::node::integrity::soundness::extension(
                log.membership.as_deref().unwrap_or_default(),
            ),
            speaks: crate::base::protocol::NEWEST,
            token: seed + self.identity.boot,
        }
    }

    pub(crate) fn file(&self, position: Position) -> Option<&File> {
        self.files.get(&(position.index, position.term))
    }

    pub(crate) fn add_file(&mut self, file: File) {
        self.files.insert((file.meta.position.index, file.meta.position.term), file);
    }

    pub(super) fn drop_files(&mut self, Obsolete { below, kept, spare }: &Obsolete) {
        let spare = self.files.range(..(*below, 0)).next_back().filter(|_| *spare);
        let from = spare.map_or(*below, |((index, _), _)| *index);
        self.files.retain(|(index, _), _| *index >= from || kept.contains(index));
        assert!(self.durable.snapshot.is_some(), "R10: files are deleted without a snapshot");
        self.check_state(&self.durable);
    }

    /// R1, R10: checks that a file or the Store holds the state that the snapshot record names.
    fn check_state(&self, log: &Log) {
        if let Some(SnapshotRecord { position, .. }) = log.snapshot {
            let exists = self.file(position).is_some() || self.synced >= position.index;
            assert!(exists, "R1, R10: the recorded snapshot {position:?} does not exist");
        }
    }

    pub(super) fn submit(&mut self, write: Write) {
        if let Write::Batch { number, batch } = &write {
            assert!(*number > self.last_number, "batch {number} after {}", self.last_number);
            self.last_number = *number;
            let replaces = batch.reset.is_none() && write.replaces(self.written.last_index());
            self.overwrites += u64::from(replaces);
        }
        self.written.write(&write);
        self.check_state(&self.written);
        self.queue.push_back(write);
    }

    /// Whether an unsynced write may remove the entry at this index (H16).
    pub(super) fn will_replace(&self, index: Index) -> bool {
        self.queue.iter().any(|write| write.replaces(index))
    }

    /// Makes up to `count` writes durable. Returns the number of the last batch among them.
    pub(crate) fn sync(&mut self, count: usize) -> Option<u64> {
        let mut last = None;
        for _ in 0..count {
            let Some(write) = self.queue.pop_front() else { break };
            self.durable.write(&write);
            match write {
                Write::Batch { number, .. } => last = Some(number),
                Write::Compact { keep_snapshot, .. } => {
                    self.files.retain(|(index, _), _| *index >= keep_snapshot);
                }
            }
            self.check_state(&self.durable);
        }
        last
    }
}

impl Write {
    fn replaces(&self, index: Index) -> bool {
        let Self::Batch { batch, .. } = self else { return false };
        batch.entries.first().is_some_and(|entry| entry.index <= index)
    }
}

impl Log {
    pub(crate) fn last_index(&self) -> Index {
        self.compacted.index + self.entries.len() as u64
    }

    /// The highest index that the node may acknowledge: its entry is durable, or was durable
    /// earlier in this term. A correct leader never replaces an entry that it has sent in its term,
    /// but a fuzzed one may. While the log ends in the leader's term, such a message is refused.
    /// Later that cannot be detected, and the acknowledgement of the old entries may be sent
    /// together with the write that removes them.
    pub(super) fn reached(&self) -> Index {
        self.reached.max(self.last_index())
    }

    pub(crate) fn last(&self) -> Position {
        self.entries.last().map_or(self.compacted, |e| Position { index: e.index, term: e.term })
    }

    pub(crate) fn entry(&self, index: Index) -> Option<&Entry> {
        let offset = index.checked_sub(self.compacted.index.checked_add(1)?)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.compacted.index {
            return Some(self.compacted.term);
        }
        self.entry(index).map(|e| e.term)
    }

    pub(crate) fn members(&self) -> Option<Membership> {
        let record = self.membership.clone()?;
        Some(Membership::decode(record).unwrap_or_else(|e| panic!("R7: its own record: {e}")))
    }

    fn write(&mut self, write: &Write) {
        match write {
            Write::Batch { batch, .. } => self.append(batch),
            Write::Compact { through, .. } => self.compact(*through),
        }
    }

    fn append(&mut self, batch: &LogBatch) {
        assert!(!batch.is_empty(), "an empty batch is no write");
        if let Some(to) = batch.reset {
            assert!(to.index > self.compacted.index, "I8: reset to {to:?}, compacted before it");
            self.entries.clear();
            self.compacted = to;
        }
        if let Some(first) = batch.entries.first() {
            assert!(first.index > self.compacted.index, "R10: entry below the compaction point");
            assert!(first.index <= self.last_index() + 1, "entries leave a gap");
            self.entries.truncate((first.index - self.compacted.index - 1) as usize);
            for entry in &batch.entries {
                assert_eq!(entry.index, self.last_index() + 1, "entries leave a gap");
                assert!(entry.term >= self.last().term, "the term decreases at {}", entry.index);
                self.entries.push(entry.clone());
            }
        }
        if let Some(now) = batch.hard_state {
            if now.term > self.hard_state.term {
                self.reached = 0;
            }
            self.hard_state(now);
        }
        self.reached = self.reached();
        assert!(self.last().term <= self.hard_state.term, "H6: an entry of a term not yet durable");
        if let Some(record) = &batch.membership {
            let before = self.members().map_or(0, |m| m.index);
            self.membership = Some(record.clone());
            let now = self.members().map_or(0, |m| m.index);
            assert!(now >= before, "R7: membership of {now} recorded after that of {before}");
        }
        self.snapshot = batch.snapshot.or(self.snapshot);
    }

    fn hard_state(&mut self, now: HardState) {
        let old = self.hard_state;
        assert!(now.term >= old.term && now.commit >= old.commit, "I7: {old:?} then {now:?}");
        assert!(now.commit <= self.last_index(), "H8: {now:?}, the log ends at {:?}", self.last());
        if now.vote != 0 {
            let vote = *self.votes.entry(now.term).or_insert(now.vote);
            assert_eq!(vote, now.vote, "I2: a second vote in term {}", now.term);
        }
        assert!(now.term > old.term || old.vote == 0 || now.vote == old.vote, "I2: vote withdrawn");
        self.hard_state = now;
    }

    fn compact(&mut self, through: Position) {
        let record = self.snapshot.unwrap_or_else(|| panic!("R10: no snapshot to compact to"));
        assert!(through.index <= record.position.index, "R10: compaction above the snapshot");
        if let Some(count) = through.index.checked_sub(self.compacted.index) {
            assert!(through.index <= self.last_index(), "R10: compaction above the log");
            assert_eq!(self.term_at(through.index), Some(through.term), "R10: another term");
            self.entries.drain(..count as usize);
            self.compacted = through;
        }
    }
}
