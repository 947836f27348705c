//! Counts what the log holds besides its entries: the headers of batches, and membership records.
//!
//! At one write a second, the membership record is written again after each write, and can be fifty
//! times as large as the entry. So the limits of the log count these bytes too.

use std::collections::VecDeque;

use super::LogBatch;
use crate::types::Index;

/// The bytes of a batch in a segment without its entries and its membership record.
const BATCH_BYTES: u64 = 96;
/// Consecutive batches are counted together until they have this many bytes. So the count takes a
/// thousandth of the space that it counts, and is that imprecise.
const RUN_BYTES: u64 = 16 << 10;

/// The bytes besides the entries, by their place in the log.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Overhead {
    /// For each run of batches: the last index of the log at its first batch, and `total` before it.
    runs: VecDeque<(Index, u64)>,
    total: u64,
}

impl Overhead {
    /// Counts a batch, after which the log ends at `last`.
    #[inline]
    pub(crate) fn add(&mut self, batch: &LogBatch, last: Index) {
        if batch.reset.is_some() {
            self.runs.clear();
        }
        match self.runs.back() {
            Some((_, before)) if self.total - before < RUN_BYTES => {}
            // The indices stay sorted if a new leader has shortened the log.
            earlier => {
                self.runs.push_back((earlier.map_or(last, |run| last.max(run.0)), self.total))
            }
        }
        self.total +=
            BATCH_BYTES + batch.membership.as_ref().map_or(0, |record| record.len() as u64);
    }

    /// The bytes that were written since the log has passed this index.
    pub(crate) fn above(&self, index: Index) -> u64 {
        let first = self.runs.partition_point(|(last, _)| *last <= index);
        self.runs.get(first).map_or(0, |(_, before)| self.total - before)
    }

    /// The bytes in the whole log.
    #[inline]
    pub(crate) fn held(&self) -> u64 {
        self.runs.front().map_or(0, |(_, before)| self.total - before)
    }

    /// The log is compacted through this index.
    pub(crate) fn compact(&mut self, through: Index) {
        let compacted = self.runs.partition_point(|(last, _)| *last <= through);
        self.runs.drain(..compacted);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_count_until_their_entries_are_compacted() {
        let size = RUN_BYTES / 4;
        let record = vec![0; (size - BATCH_BYTES) as usize];
        let batch = LogBatch { membership: Some(record.into()), ..LogBatch::default() };
        let mut overhead = Overhead::default();
        (1..=100).for_each(|last| overhead.add(&batch, last));
        assert_eq!((overhead.held(), overhead.above(0)), (100 * size, 100 * size));
        assert_eq!((overhead.above(40), overhead.above(100)), (60 * size, 0));
        assert_eq!(overhead.runs.len(), 25);

        overhead.compact(80);
        assert_eq!(overhead.held(), 20 * size);
        overhead.add(&LogBatch { reset: Some(Default::default()), ..batch }, 500);
        assert_eq!(overhead.held(), size);
    }
}
