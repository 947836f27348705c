//! The part of the log that raft-rs reads: every entry above the compaction point, in memory unless
//! it is [`unloaded`].
//!
//! raft-rs panics on nearly every error of its storage (H12). This storage never touches a disk, so
//! it cannot fail. Its size is limited by compaction and by `max_apply_lag`. It changes only
//! between calls of `RawNode` (R9).
//!
//! The node owns this cache through the engine, and appends to it what each Ready writes. An entry
//! is *unloaded*, or evicted, if only its term and its size are still in memory. For example, with
//! the compaction point at 10, the last entry at 15, and 11 and 12 unloaded, `unloaded.terms` has
//! two items, `entries` holds 13 to 15, and `ends` has an item for each of 11 to 15.
//!
//! Invariants:
//! - `entries[i].index == unloaded_through() + 1 + i`, and terms never decrease.
//! - `ends[i]` is the size of all entries up to and including index `compacted.index + 1 + i`,
//!   counted since the node started. So the size of any range is one subtraction.

mod unloaded;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use litemap::LiteMap;
use raft_rs::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::base::zoo::{self, Bug};
use crate::types::spare::Spare;
use crate::types::{
    ConfState, Entry, HardState, Index, Position, RaftId, SnapshotMeta, Term, eraftpb,
};

/// The `Storage` of raft-rs: the entries above the compaction point, and the snapshots on offer.
#[derive(Debug)]
pub(crate) struct LogCache {
    compacted: Position,
    unloaded: unloaded::Unloaded,
    /// The entries that are in memory. They follow the unloaded ones.
    entries: VecDeque<eraftpb::Entry>,
    /// The running total of sizes after each entry above the compaction point, unloaded or not.
    ends: VecDeque<u64>,
    /// The total size of all entries that compaction has dropped so far, in bytes.
    base: u64,
    /// The hard state and the members with which raft-rs starts. It is never updated.
    initial: RaftState,
    snapshot: Option<SnapshotMeta>,
    /// Whether the file of `snapshot` is unreadable. Then it is not given to any follower.
    snapshot_lost: bool,
    /// For each peer, the snapshot that it has partly received, so the transfer can resume (R24).
    pinned: LiteMap<RaftId, SnapshotMeta>,
    /// Whether raft-rs has asked for a snapshot that does not exist yet.
    wanted: Cell<bool>,
    /// An empty buffer that saves an allocation when raft-rs next reads entries.
    spare: RefCell<Spare<eraftpb::Entry>>,
}

impl LogCache {
    /// Builds the storage from recovered entries, which must be contiguous above `compacted`.
    pub(crate) fn new(
        compacted: Position,
        entries: Vec<Entry>,
        hard_state: HardState,
        conf_state: &ConfState,
        snapshot: Option<SnapshotMeta>,
    ) -> Self {
        let HardState { term, vote, commit } = hard_state;
        let hs = eraftpb::HardState { term, vote, commit, ..eraftpb::HardState::default() };
        let mut cache = Self {
            compacted,
            unloaded: Default::default(),
            entries: VecDeque::with_capacity(entries.len()),
            ends: VecDeque::with_capacity(entries.len()),
            base: 0,
            initial: RaftState::new(hs, conf_state.into()),
            snapshot,
            snapshot_lost: false,
            pinned: LiteMap::new(),
            wanted: Cell::new(false),
            spare: RefCell::default(),
        };
        cache.append(&mut entries.into_iter().map(Into::into).collect());
        cache
    }

    /// The compaction point.
    pub(crate) fn compacted(&self) -> Position {
        self.compacted
    }

    /// The index of the last entry.
    pub(crate) fn last(&self) -> Index {
        self.compacted.index + self.ends.len() as u64
    }

    /// The term of an entry. None below the compaction point and above the last entry.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.compacted.index {
            return Some(self.compacted.term);
        }
        let at = self.offset(index)?;
        let evicted_terms = &self.unloaded.terms;
        match evicted_terms.get(at) {
            Some(term) => Some(*term),
            None => self.entries.get(at - evicted_terms.len()).map(|entry| entry.term),
        }
    }

    /// Moves contiguous entries to the end. Entries at and above the first new index are replaced.
    pub(crate) fn append(&mut self, entries: &mut Vec<eraftpb::Entry>) {
        let Some(first) = entries.first() else { return };
        assert!(
            first.index > self.unloaded_through() && first.index <= self.last() + 1,
            "invariant: new entries leave no gap and lie above the compaction point"
        );

        let keep = (first.index - self.compacted.index - 1) as usize;
        self.entries.truncate(keep - self.unloaded.terms.len());
        self.ends.truncate(keep);

        let mut end = self.total_bytes();
        for entry in entries.drain(..) {
            end += size_of(&entry);
            self.ends.push_back(end);
            self.entries.push_back(entry);
        }
    }

    /// The buffer that is reused when raft-rs next reads entries.
    pub(crate) fn spare(&mut self) -> &mut Spare<eraftpb::Entry> {
        self.spare.get_mut()
    }

    /// Drops every entry. The log continues above `to`.
    pub(crate) fn reset(&mut self, to: Position) {
        self.base = self.total_bytes();
        self.unloaded = Default::default();
        self.entries.clear();
        self.ends.clear();
        self.compacted = to;
    }

    /// Drops entries up to and including `index`.
    pub(crate) fn compact(&mut self, index: Index) -> Position {
        let index = index.min(self.last());
        let Some(count) = index.checked_sub(self.compacted.index) else { return self.compacted };
        let Some(term) = self.term_at(index) else { return self.compacted };

        self.base = self.end_of(index);
        let unloaded = self.unloaded.terms.len().min(count as usize);
        self.unloaded.terms.drain(..unloaded);
        self.unloaded.terms.shrink_to_fit();
        self.entries.drain(..count as usize - unloaded);
        self.ends.drain(..count as usize);
        self.compacted = Position { index, term };

        let is_mostly_empty =
            self.ends.capacity() > 1024 && self.ends.len() * 4 < self.ends.capacity();
        if is_mostly_empty {
            self.entries.shrink_to(self.entries.len() * 2);
            self.ends.shrink_to(self.ends.len() * 2);
        }
        self.compacted
    }

    /// The size of the entries above `after` up to and including `through`, in bytes.
    pub(crate) fn bytes_between(&self, after: Index, through: Index) -> u64 {
        self.end_of(through).saturating_sub(self.end_of(after))
    }

    /// The size of the log, and of all entries that it has compacted since the start, in bytes.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.ends.back().copied().unwrap_or(self.base)
    }

    /// The newest durable snapshot of this node's Store.
    pub(crate) fn snapshot_meta(&self) -> Option<&SnapshotMeta> {
        self.snapshot.as_ref()
    }

    /// Pins the current snapshot for this peer, so that it is still offered when there is a newer
    /// one.
    pub(crate) fn pin_snapshot(&mut self, to: RaftId) {
        if let Some(meta) = &self.snapshot {
            self.pinned.insert(to, meta.clone());
        }
    }

    /// Offers the newest snapshot to this peer again.
    pub(crate) fn unpin_snapshot(&mut self, to: RaftId) {
        self.pinned.remove(&to);
    }

    /// The snapshots that can be sent to a peer, in order of preference: its pinned snapshot, if
    /// that is older than the newest, and then the newest, unless its file is unreadable.
    pub(crate) fn snapshots_for(&self, to: RaftId) -> impl Iterator<Item = &SnapshotMeta> {
        let newest = self.snapshot.as_ref();
        let older = |m: &&SnapshotMeta| newest.is_some_and(|n| m.position.index < n.position.index);
        let pinned = self.pinned.get(&to).filter(older);
        pinned.into_iter().chain(newest.filter(|_| !self.snapshot_lost))
    }

    /// The first of [`LogCache::snapshots_for`] that has at least this index, whose members include
    /// the receiver (H13), and above which the log continues.
    pub(crate) fn sendable_snapshot(&self, to: RaftId, least: Index) -> Option<&SnapshotMeta> {
        self.snapshots_for(to).find(|m| {
            (m.membership.conf_state.contains(to) || zoo::has(Bug::SnapshotWithoutReceiver))
                && m.position.index >= least.max(self.gone_through())
        })
    }

    /// Replaces the snapshot by one whose file can be read.
    pub(crate) fn set_snapshot(&mut self, meta: SnapshotMeta) {
        self.snapshot = Some(meta);
        self.snapshot_lost = false;
    }

    /// Forgets the snapshot file, because the Store keeps the state (R26).
    pub(crate) fn forget_snapshot(&mut self) {
        self.snapshot = None;
        self.snapshot_lost = false;
    }

    /// The file of the snapshot is unreadable, so no follower gets it until another snapshot
    /// replaces it.
    pub(crate) fn lose_snapshot(&mut self) {
        self.snapshot_lost = true;
    }

    /// Offers a snapshot that was unreadable again, because no new one could be taken. The read
    /// error may have been transient.
    pub(crate) fn try_snapshot_again(&mut self) {
        self.snapshot_lost = false;
    }

    /// Whether the file of the snapshot is unreadable.
    pub(crate) fn snapshot_is_lost(&self) -> bool {
        self.snapshot_lost
    }

    /// Whether raft-rs has asked for a snapshot that does not exist yet. Calling this clears the
    /// flag.
    pub(crate) fn take_wanted(&self) -> bool {
        self.wanted.take()
    }

    /// The position of an entry in `ends`. None at or below the compaction point.
    fn offset(&self, index: Index) -> Option<usize> {
        Some(index.checked_sub(self.compacted.index + 1)? as usize)
    }

    /// The size of all entries up to and including `index`, counted since the node started.
    fn end_of(&self, index: Index) -> u64 {
        let index = index.min(self.last());
        self.offset(index).and_then(|i| self.ends.get(i)).copied().unwrap_or(self.base)
    }
}

/// The memory overhead of an entry, in bytes.
pub(crate) const ENTRY_OVERHEAD: u64 = 32;

fn size_of(e: &eraftpb::Entry) -> u64 {
    (e.data.len() + e.context.len()) as u64 + ENTRY_OVERHEAD
}

impl Storage for LogCache {
    fn initial_state(&self) -> raft_rs::Result<RaftState> {
        Ok(self.initial.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft_rs::Result<Vec<eraftpb::Entry>> {
        // An entry that could not be read back counts as compacted, so its peer gets a snapshot.
        let Some(from) = self.offset(low).filter(|_| low > self.unloaded.lost) else {
            return Err(StorageError::Compacted.into());
        };
        if high > self.last() + 1 || low > high {
            return Err(StorageError::Unavailable.into());
        }

        let max = max_size.into().unwrap_or(u64::MAX);
        let start = self.end_of(low - 1);
        let to = (high - self.compacted.index - 1) as usize;
        // At least one entry, then as many as fit, like `limit_size` of raft-rs.
        let fit = self.ends.range(from..to).take_while(|&&end| end - start <= max).count();
        let count = fit.max(1).min(to - from);

        Ok(match from.checked_sub(self.unloaded.terms.len()) {
            Some(from) => {
                let mut entries = self.spare.borrow_mut().take();
                entries.extend(self.entries.range(from..from + count).cloned());
                entries
            }
            // The range begins with an unloaded entry. Only an append to a peer (`can_async`) can
            // wait until the entry is read from disk; any other caller would retry forever.
            None if !context.can_async() => return Err(StorageError::Compacted.into()),
            // If the entries are not yet read from disk, raft-rs sends an empty append.
            None => self.read_from(low).iter().take(count).cloned().collect(),
        })
    }

    fn term(&self, index: u64) -> raft_rs::Result<u64> {
        match self.term_at(index) {
            Some(term) => Ok(term),
            None if index < self.compacted.index => Err(StorageError::Compacted.into()),
            None => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> raft_rs::Result<u64> {
        Ok(self.compacted.index + 1)
    }

    fn last_index(&self) -> raft_rs::Result<u64> {
        Ok(self.last())
    }

    /// Requests a new snapshot if none can be sent.
    fn snapshot(&self, request_index: u64, to: RaftId) -> raft_rs::Result<eraftpb::Snapshot> {
        match self.sendable_snapshot(to, request_index) {
            Some(meta) => Ok(header(meta)),
            None => {
                self.wanted.set(true);
                Err(StorageError::SnapshotTemporarilyUnavailable.into())
            }
        }
    }
}

/// A snapshot as raft-rs handles it: position and members, without data.
pub(crate) fn header(meta: &SnapshotMeta) -> eraftpb::Snapshot {
    let mut snapshot = eraftpb::Snapshot::default();
    let m = snapshot.mut_metadata();
    m.index = meta.position.index;
    m.term = meta.position.term;
    m.set_conf_state((&meta.membership.conf_state).into());
    snapshot
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn entry(index: Index, term: Term, len: usize) -> Entry {
        Entry { term, index, data: vec![0; len].into(), ..Entry::default() }
    }

    fn cache(n: u64) -> LogCache {
        let entries = (6..6 + n).map(|i| entry(i, 2, 68)).collect();
        let at = Position { index: 5, term: 2 };
        LogCache::new(at, entries, HardState::default(), &ConfState::default(), None)
    }

    fn indices(c: &LogCache, low: u64, high: u64, max: u64) -> Vec<u64> {
        let got = c.entries(low, high, max, GetEntriesContext::empty(false)).unwrap();
        got.iter().map(|e| e.index).collect()
    }

    #[test]
    fn reads_at_least_one_entry_and_no_more_than_fit() {
        let c = cache(4);
        assert_eq!(indices(&c, 6, 10, 1), [6]);
        assert_eq!(indices(&c, 6, 10, 200), [6, 7]);
        assert_eq!(indices(&c, 7, 9, u64::MAX), [7, 8]);
        assert!(indices(&c, 7, 7, 100).is_empty());
        assert!(c.entries(5, 7, None, GetEntriesContext::empty(false)).is_err());
        assert!(c.entries(9, 11, None, GetEntriesContext::empty(false)).is_err());
    }

    #[test]
    fn append_replaces_the_conflicting_tail() {
        let mut c = cache(4);
        c.append(&mut vec![entry(8, 3, 10).into()]);
        assert_eq!((c.last(), c.term_at(8), c.term_at(9)), (8, Some(3), None));
        assert_eq!(c.bytes_between(5, 8), 100 + 100 + 42);
    }

    #[test]
    fn compaction_keeps_terms_and_sizes() {
        let mut c = cache(4);
        assert_eq!(c.compact(7), Position { index: 7, term: 2 });
        assert_eq!((c.term_at(6), c.term_at(7), c.last()), (None, Some(2), 9));
        assert_eq!(c.bytes_between(7, 9), 200);
        assert_eq!(c.compact(3).index, 7, "never goes back");
        c.append(&mut vec![entry(10, 2, 68).into()]);
        assert_eq!(c.bytes_between(8, 10), 200);
        c.reset(Position { index: 50, term: 9 });
        assert_eq!((c.last(), c.bytes_between(0, 50)), (50, 0));
    }

    #[test]
    fn h13_snapshot_without_the_receiver_is_not_sent() {
        let mut c = cache(4);
        let mut meta = *crate::transport::recorder::snapshot(1, 2, 0).snapshot.unwrap();
        meta.position = Position { index: 7, term: 2 };
        c.set_snapshot(meta.clone());
        assert!(c.snapshot(0, 2).is_ok() && !c.take_wanted());
        assert!(c.snapshot(0, 3).is_err() && c.take_wanted(), "3 is no member of it");
        assert!(c.snapshot(8, 2).is_err() && c.take_wanted(), "older than requested");
        meta.membership.conf_state.learners = vec![3];
        c.set_snapshot(meta.clone());
        assert!(c.snapshot(0, 3).is_ok());
        c.lose_snapshot();
        assert!(c.snapshot(0, 3).is_err() && c.take_wanted(), "its file cannot be read");
        c.set_snapshot(meta);
        assert!(c.snapshot(0, 3).is_ok(), "it was taken anew");
        c.lose_snapshot();
        c.try_snapshot_again();
        assert!(c.snapshot(0, 3).is_ok(), "no other could be taken");
    }
}
