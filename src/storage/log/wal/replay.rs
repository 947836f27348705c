//! Replays the records of the segments, one after the other, to rebuild the state.
//!
//! This code does no IO; `recovery` reads and validates the files. A record that does not continue
//! the previous ones is refused with a reason. The replay must not be used after that.
//!
//! The oldest segment may begin in the middle of the log, because older ones were freed. For
//! example, its state record has the last index 100 and the compaction point 80. Then `floor` is
//! 100, and the entries 81 to 100 are not available. A later record must compact or replace them,
//! which `recovery::complete` checks.

use std::path::PathBuf;

#[cfg(feature = "groups")]
use super::index::SharedIndex;
use super::record::{Compaction, Record, State};
use super::scan::Scan;
use crate::base::zoo::{self, Bug};
use crate::storage::log::{LogBatch, Overhead};
use crate::types::{Entry, Index, Position};

/// A segment that the log needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) generation: u64,
    pub(super) path: PathBuf,
    pub(super) length: u64,
    /// The offset after its last frame. Set when the segment is closed.
    pub(super) end: u64,
    /// The highest index among the entries of this segment that no later write replaced; 0: all
    /// were replaced.
    pub(super) max: Index,
}

/// The log during the replay.
#[derive(Debug, Default)]
pub(super) struct Replay {
    pub(super) state: State,
    /// Contiguous entries from `floor + 1`.
    pub(super) entries: Vec<Entry>,
    /// Entries up to this index are compacted, or were in segments that no longer exist.
    pub(super) floor: Index,
    pub(super) overhead: Overhead,
    /// The segments that were replayed so far, oldest first.
    pub(super) closed: Vec<Segment>,
    /// Whether the first record of the oldest segment, which holds the initial state, was replayed.
    pub(super) begun: bool,
    /// Whether `entries` stays empty, so that the memory does not grow with the log.
    pub(super) discards_entries: bool,
    /// In the log of many groups, the index receives all records, and `entries` stays empty.
    #[cfg(feature = "groups")]
    pub(super) index: Option<Box<SharedIndex>>,
}

impl Replay {
    /// The records that follow are those of this segment, whose file has `length` bytes.
    pub(super) fn begin_segment(&mut self, scan: &Scan, length: u64) {
        let generation = scan.header.generation;
        let path = scan.path.clone();
        self.closed.push(Segment { generation, path, length, end: scan.end as u64, max: 0 });
    }

    /// Replays the record at this offset of the segment that `begin_segment` has named last.
    #[cfg_attr(
        not(feature = "groups"),
        expect(unused_variables, reason = "only an index needs it")
    )]
    pub(super) fn frame(&mut self, offset: u64, record: Record) -> Result<(), &'static str> {
        #[cfg(feature = "groups")]
        if let Some(segment) = self.closed.last() {
            // Only the state record of a log of many groups has a `catalogue`.
            if !self.begun && matches!(record, Record::State(State { catalogue: Some(_), .. })) {
                self.index.get_or_insert_default();
            }
            if let Some(index) = &mut self.index {
                return index.replay(segment.generation, &segment.path, offset, record);
            }
        }
        self.record(record)
    }

    fn record(&mut self, record: Record) -> Result<(), &'static str> {
        match record {
            Record::State(State { catalogue: Some(_), .. }) | Record::Shared(_) => {
                Err("a record of `Groups` is in the log of a `Raft`")
            }
            Record::State(state) => self.start(state),
            Record::Batch(batch) => self.batch(batch),
            Record::Compact(Compaction { through, .. }) => self.compact(through),
            Record::Seal { .. } => Ok(()),
        }
    }

    /// Replays the state record at the start of a segment. In the oldest segment it is the initial
    /// state. In later ones its last index must match what was replayed so far.
    pub(super) fn start(&mut self, state: State) -> Result<(), &'static str> {
        if !self.begun {
            self.begun = true;
            self.floor = state.last;
        } else if state.last != self.state.last {
            return Err("the segment does not begin at the index where the previous one ends");
        }
        self.state.last = state.last;
        self.compact(state.compacted)?;
        self.state = state;
        Ok(())
    }

    pub(super) fn compact(&mut self, through: Position) -> Result<(), &'static str> {
        if !(self.state.compacted.index..=self.state.last).contains(&through.index) {
            return Err("its compaction point is not in the log");
        }
        if zoo::has(Bug::ReplayUncompacted) {
            return Ok(());
        }

        let dropped =
            usize::try_from(through.index.saturating_sub(self.floor)).unwrap_or(usize::MAX);
        self.entries.drain(..dropped.min(self.entries.len()));
        self.overhead.compact(through.index);
        self.floor = self.floor.max(through.index);
        self.state.compacted = through;
        Ok(())
    }

    pub(super) fn batch(&mut self, batch: LogBatch) -> Result<(), &'static str> {
        self.overhead.add(&batch, batch.entries.last().map_or(self.state.last, |last| last.index));
        if let Some(position) = batch.reset {
            self.entries.clear();
            self.floor = position.index;
            self.state.compacted = position;
            self.truncate(position.index);
        }

        if let Some(first) = batch.entries.first() {
            let above = first.index.checked_sub(1).ok_or("an entry has the invalid index 0")?;
            if above > self.state.last || above < self.state.compacted.index {
                return Err("a record's entries leave a gap in the log, or replace compacted ones");
            }

            let kept = above.saturating_sub(self.floor);
            if !zoo::has(Bug::ReplayUntruncated) {
                self.entries.truncate(usize::try_from(kept).unwrap_or(usize::MAX));
            }
            // A batch can replace entries of a freed segment. The log is then held from `above` on.
            self.floor = self.floor.min(above);
            self.truncate(above);

            self.state.last = above + batch.entries.len() as u64;
            if let Some(current) = self.closed.last_mut() {
                current.max = self.state.last;
            }
            if !self.discards_entries {
                self.entries.extend(batch.entries);
            }
        }

        self.state.adopt(batch.hard_state, batch.membership, batch.snapshot);
        Ok(())
    }

    /// Makes `last` the last index, in the state and in each segment. Leaves `entries` unchanged.
    pub(super) fn truncate(&mut self, last: Index) {
        self.state.last = last;
        for segment in &mut self.closed {
            segment.max = segment.max.min(last);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Such a log could be loaded, but would then refuse every append.
    #[test]
    fn a_compaction_that_is_not_in_the_log_is_damage() {
        let at = |index| Position { index, term: 1 };
        let state = |to, last| Record::State(State { compacted: at(to), last, ..State::default() });
        let compact = |index| Record::Compact(Compaction { through: at(index), oldest: 0 });
        let mut replay = Replay::default();
        for (record, right) in [
            (state(2, 9), true),
            (compact(10), false),
            (compact(9), true),
            (compact(8), false),
            (state(10, 9), false),
            (state(9, 9), true),
        ] {
            assert_eq!(replay.record(record.clone()).is_ok(), right, "{record:?}");
        }
    }
}
