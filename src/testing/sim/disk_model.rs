//! The expected contents of one machine's log: the acknowledged batches, and the pending ones.
//!
//! The model gets every batch before the log does. After a recovery, it compares the result:
//! everything that was acknowledged must be there, followed by the first pending batches, possibly
//! none or all, each of them completely.

use std::collections::VecDeque;

use bytes::Bytes;

use super::subject::{DIGEST, mix};
use crate::storage::log::{LogBatch, Recovered, SnapshotRecord};
use crate::types::{Entry, HardState, Index, Position, Term};

/// The contents of a log, as far as its contract defines them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) hard_state: HardState,
    pub(super) compacted: Position,
    /// The term and a digest of each entry above `compacted`.
    entries: VecDeque<(Term, u64)>,
    pub(super) membership: Option<Bytes>,
    pub(super) snapshot: Option<SnapshotRecord>,
}

/// A digest of everything in an entry except its position.
pub(super) fn digest(entry: &Entry) -> u64 {
    mix(mix(DIGEST ^ entry.kind as u64, &entry.data), &entry.context)
}

impl Contents {
    pub(super) fn of(recovered: &Recovered) -> Self {
        Self {
            hard_state: recovered.hard_state,
            compacted: recovered.compacted,
            entries: recovered.entries.iter().map(|e| (e.term, digest(e))).collect(),
            membership: recovered.membership.clone(),
            snapshot: recovered.snapshot,
        }
    }

    pub(super) fn last_index(&self) -> Index {
        self.compacted.index + self.entries.len() as u64
    }

    fn entry(&self, index: Index) -> Option<(Term, u64)> {
        self.entries.get(index.checked_sub(self.compacted.index + 1)? as usize).copied()
    }

    /// Whether the log holds this entry, or has compacted it.
    pub(super) fn holds(&self, index: Index, term: Term) -> bool {
        let Some(above) = index.checked_sub(self.compacted.index + 1) else { return true };
        self.entries.get(above as usize).is_some_and(|(t, _)| *t == term)
    }

    /// Applies a batch. Returns whether it replaced entries.
    pub(super) fn append(&mut self, batch: &LogBatch) -> bool {
        let mut truncated = false;
        if let Some(to) = batch.reset {
            self.entries.clear();
            self.compacted = to;
        }
        if let Some(first) = batch.entries.first() {
            assert!(first.index > self.compacted.index, "R10: entry below the compaction point");
            assert!(first.index <= self.last_index() + 1, "entries leave a gap");
            truncated = first.index <= self.last_index();
            self.entries.truncate((first.index - self.compacted.index - 1) as usize);
            self.entries.extend(batch.entries.iter().map(|e| (e.term, digest(e))));
        }
        if let Some(hs) = batch.hard_state {
            let old = self.hard_state;
            assert!(hs.term >= old.term && hs.commit >= old.commit, "I7: {old:?} then {hs:?}");
            let voted = hs.term == old.term && old.vote != 0;
            assert!(!voted || hs.vote == old.vote, "I2: {old:?} then {hs:?}");
            self.hard_state = hs;
        }
        self.membership = batch.membership.clone().or(self.membership.take());
        self.snapshot = batch.snapshot.or(self.snapshot);
        truncated
    }

    pub(super) fn compact(&mut self, through: Position) {
        let record = self.snapshot.expect("R10: compaction without a snapshot record");
        assert!(through.index <= record.position.index, "R10: compaction above the snapshot");
        if let Some(count) = through.index.checked_sub(self.compacted.index) {
            self.entries.drain(..count as usize);
            self.compacted = through;
        }
    }
}

/// A pending write of the log.
#[derive(Clone, Debug)]
pub(super) enum Write {
    Batch(LogBatch),
    Compact(Position),
}

/// The durable contents of one log, and its pending writes.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskModel {
    pub(super) durable: Contents,
    in_progress: Vec<Write>,
    /// The last write, with all of its parts.
    last: Vec<Write>,
}

impl DiskModel {
    pub(super) fn holding(contents: Contents) -> Self {
        Self { durable: contents, ..Self::default() }
    }

    /// A write that the log is about to get.
    pub(super) fn begin(&mut self, write: Write) {
        self.in_progress.push(write);
    }

    /// Whether an entry is durable and no pending write replaces it.
    pub(super) fn keeps(&self, index: Index, term: Term) -> bool {
        let replaces = |write: &Write| match write {
            Write::Batch(batch) => batch.entries.first().is_some_and(|e| e.index <= index),
            Write::Compact(_) => false,
        };
        self.durable.holds(index, term) && !self.in_progress.iter().any(replaces)
    }

    /// The batches among the first `count` pending writes.
    pub(super) fn batches(&self, count: usize) -> impl Iterator<Item = &LogBatch> {
        self.in_progress.iter().take(count).filter_map(|write| match write {
            Write::Batch(batch) => Some(batch),
            Write::Compact(_) => None,
        })
    }

    /// The log has reported the first `count` writes as durable. Returns whether they replaced
    /// entries.
    pub(super) fn done(&mut self, count: usize) -> bool {
        let writes: Vec<Write> = self.in_progress.drain(..count).collect();
        let (mut truncated, mut changes) = (false, false);
        for write in &writes {
            // The log writes nothing for an empty batch, nor for a compaction that drops no entry.
            changes |= match write {
                Write::Batch(batch) => !batch.is_empty(),
                Write::Compact(through) => through.index > self.durable.compacted.index,
            };
            truncated |= take(&mut self.durable, write);
        }
        if changes {
            self.last = writes;
        }
        truncated
    }

    /// Checks the result of a recovery, and continues from it. Returns how many pending writes have
    /// survived.
    pub(super) fn recovered(&mut self, found: &Contents) -> Result<usize, String> {
        let mut writes = std::mem::take(&mut self.in_progress);
        let mut candidate = self.durable.clone();
        for count in 0..=writes.len() {
            if let Some(write) = count.checked_sub(1).and_then(|i| writes.get(i)) {
                take(&mut candidate, write);
            }
            if candidate == *found {
                self.durable = found.clone();
                if count > 0 {
                    writes.truncate(count);
                    self.last = writes;
                }
                return Ok(count);
            }
        }
        Err(format!(
            "the log came back as {} after {} writes under way; acknowledged: {}",
            brief(found),
            writes.len(),
            brief(&self.durable)
        ))
    }
}

impl DiskModel {
    /// Whether a damaged log lacks at most the last write. Such damage looks the same as a write
    /// that a power loss has torn.
    pub(super) fn lacks_only_last_write(&self, found: &Contents) -> bool {
        let mut whole = self.durable.clone();
        let mut from = Index::MAX;
        for write in &self.last {
            let Write::Batch(batch) = write else {
                whole.compacted = found.compacted;
                continue;
            };
            if batch.reset.is_some() {
                // The log was reset, so its earlier contents are no longer known.
                return true;
            }
            from = batch.entries.first().map_or(from, |e| from.min(e.index));
            whole.hard_state = batch.hard_state.map_or(whole.hard_state, |_| found.hard_state);
            if batch.membership.is_some() {
                whole.membership.clone_from(&found.membership);
            }
            whole.snapshot = batch.snapshot.map_or(whole.snapshot, |_| found.snapshot);
        }
        let known = self.durable.compacted.index.max(found.compacted.index) + 1;
        let end = from.min(self.durable.last_index() + 1);
        (known..end).all(|index| self.durable.entry(index) == found.entry(index))
            && (whole.hard_state, whole.compacted, &whole.membership, whole.snapshot)
                == (found.hard_state, found.compacted, &found.membership, found.snapshot)
    }
}

fn take(contents: &mut Contents, write: &Write) -> bool {
    match write {
        Write::Batch(batch) => contents.append(batch),
        Write::Compact(through) => {
            contents.compact(*through);
            false
        }
    }
}

fn brief(c: &Contents) -> String {
    format!(
        "{:?}, entries {}..={} (last term {:?}), snapshot {:?}, membership record of {} bytes",
        c.hard_state,
        c.compacted.index + 1,
        c.last_index(),
        c.entries.back().map(|e| e.0),
        c.snapshot,
        c.membership.as_ref().map_or(0, Bytes::len)
    )
}
