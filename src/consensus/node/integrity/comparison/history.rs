//! The digests of this Store's recent replies, which `replies` compares with the leader's (R33).
//!
//! The history keeps running sums, so the digest of any range is the difference of two of them.
//! If the entries 11, 12 and 13 have the digests a, b and c, it stores a, a + b and a + b + c. A
//! range `(after, through)` excludes `after`, so the digest of (11, 13) is (a + b + c) - a.
//!
//! Invariant: the history answers only for entries that the Store has applied in this run, and
//! since its last restore.

use std::collections::VecDeque;

use crate::base::internal::Range;
use crate::types::Index;
use crate::types::digest::ReplyDigest;

/// The most entries with commands that are kept, in 1 MiB. Documented in R33.
const CAPACITY: usize = 1 << 16;
/// A range is split into at most this many parts. The leader asks again about the first part that
/// differs, so three questions narrow 65,536 entries down to one: 1,024, 16, 1.
const PARTS: u64 = 64;

/// Covers the entries after `after`, up to `through`.
#[derive(Debug, Default)]
pub(super) struct History {
    pub(super) after: Index,
    pub(super) through: Index,
    /// The running sum at `after`.
    base: ReplyDigest,
    /// The running sum at each entry that has commands.
    sums: VecDeque<(Index, ReplyDigest)>,
}

/// Splits a range into at most `PARTS` parts, each as `(after, through)`. Only the last part may be
/// shorter than the others.
pub(super) fn parts(after: Index, through: Index) -> impl Iterator<Item = (Index, Index)> {
    let length = through.saturating_sub(after).div_ceil(PARTS);
    let part = move |after: Index| {
        (after < through).then(|| (after, through.min(after.saturating_add(length))))
    };
    std::iter::successors(part(after), move |(_, end)| part(*end))
}

impl History {
    /// The history of a Store that holds the state at this index.
    pub(super) fn at(index: Index) -> Self {
        Self { after: index, through: index, ..Self::default() }
    }

    /// Adds the digest of the replies to the next entry. A full history forgets its oldest entry.
    /// The caller advances `through` separately.
    pub(super) fn push(&mut self, index: Index, digest: ReplyDigest) {
        let sum = self.sums.back().map_or(self.base, |(_, sum)| *sum).plus(digest);
        if self.sums.len() == CAPACITY
            && let Some(oldest) = self.sums.pop_front()
        {
            (self.after, self.base) = oldest;
        }
        self.sums.push_back((index, sum));
    }

    /// Keeps only the last few entries, because the replica falls asleep.
    #[cfg(feature = "groups")]
    pub(super) fn shrink(&mut self) {
        let excess = self.sums.len().saturating_sub(PARTS as usize);
        if let Some(oldest) = self.sums.drain(..excess).next_back() {
            (self.after, self.base) = oldest;
        }
        self.sums.shrink_to_fit();
    }

    /// The digest of a range. None if the history does not cover it.
    pub(super) fn sum(&self, after: Index, through: Index) -> Option<ReplyDigest> {
        let is_covered = self.after <= after && through <= self.through;
        is_covered.then(|| self.running_sum(through).minus(self.running_sum(after)))
    }

    /// The part of a range that the history covers, with its digests.
    pub(super) fn answer(&self, after: Index, through: Index) -> Range {
        let after = after.max(self.after);
        let through = through.min(self.through);
        let sums = parts(after, through).filter_map(|(a, b)| Some(self.sum(a, b)?.to_bits()));
        Range { after, through, sums: sums.collect() }
    }

    /// The running sum at the last entry with commands at or below `index`.
    fn running_sum(&self, index: Index) -> ReplyDigest {
        let count = self.sums.partition_point(|(entry, _)| *entry <= index);
        count.checked_sub(1).and_then(|last| self.sums.get(last)).map_or(self.base, |(_, sum)| *sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(after: Index, through: Index) -> History {
        let mut history = History::at(after);
        for index in after + 1..=through {
            history.push(index, ReplyDigest::start(index).then(Some(index)));
        }
        History { through, ..history }
    }

    #[test]
    fn a_range_has_the_same_digest_wherever_the_history_began() {
        let last = CAPACITY as u64 + 100;
        let (full, short) = (history(0, last), history(last - 10, last));
        assert_eq!((full.after, full.sums.len()), (100, CAPACITY));
        assert_eq!(full.answer(last - 10, Index::MAX), short.answer(0, last));
        assert_eq!(full.sum(100, 101), history(50, 101).sum(100, 101));
        assert_ne!(full.sum(100, 101), full.sum(101, 102));
        assert_eq!((full.sum(99, 101), full.sum(last, last + 1)), (None, None));
    }

    #[test]
    fn parts_cover_any_range_exactly() {
        for (after, through) in [(0, 1), (7, 71), (7, 72), (0, Index::MAX), (5, 5), (9, 2)] {
            let parts: Vec<_> = parts(after, through).collect();
            assert!(parts.len() as u64 <= PARTS);
            let end = parts.iter().try_fold(after, |end, (a, b)| (end == *a).then_some(*b));
            assert_eq!(end, Some(through.max(after)));
        }
    }
}
