//! Stores the digests of many replies in little space, for the check of a replay (R57).
//!
//! The parent module writes these digests into one record of the log, so it cannot keep one for
//! each entry. A *stretch* is the sum of the digests of the entries `first..=last`. Each entry
//! begins as a stretch of its own, and `merge` joins old neighbours. So the newest stretches are
//! single entries, and older ones are ever longer.
//!
//! After a restart, the parent module sums the new replies over the same ranges. `matches` detects
//! that a stretch has changed, and `locate` tries to name the entry.
//!
//! For that, a stretch has a second sum, `weighted`, in which each digest is multiplied by the
//! index of its entry. Suppose only entry 12 of the stretch 10..=13 has changed, by 5 in its
//! digest. The plain sum then changes by 5, and the weighted sum by 60 = 12 * 5, which reveals the
//! index. All this arithmetic wraps at 32 bits.

use crate::base::internal::ReplyStretch;
use crate::types::Index;
use crate::types::digest::ReplyDigest;

/// `merge` never reduces the list below this many stretches. Beyond that, their number grows with
/// the logarithm of the number of entries.
const UNMERGED: usize = 16;

impl ReplyStretch {
    /// The stretch of one entry. `self` supplies only the version, the format and the build.
    #[inline]
    pub(super) fn for_entry(self, index: Index, digest: ReplyDigest) -> Self {
        let weighted = digest.content.wrapping_mul(index as u32);
        Self { first: index, last: index, sum: digest.to_bits(), weighted, ..self }
    }

    /// Whether the same executable and program version have given both.
    pub(super) fn is_by(self, other: Self) -> bool {
        (self.version, self.build) == (other.version, other.build)
    }

    pub(super) fn digest(self) -> ReplyDigest {
        ReplyDigest::from_bits(self.sum)
    }

    /// Extends this stretch by later entries.
    #[inline]
    pub(super) fn absorb(&mut self, later: Self) {
        self.last = later.last;
        self.sum = self.digest().plus(later.digest()).to_bits();
        self.weighted = self.weighted.wrapping_add(later.weighted);
    }

    /// Whether a replay of its entries has given the same results. If `Checks::reply_format` has
    /// changed, only the outcomes count, and not the contents of the replies.
    pub(super) fn matches(self, replayed: Self) -> bool {
        if self.format == replayed.format {
            self.sum == replayed.sum
        } else {
            self.digest().outcomes == replayed.digest().outcomes
        }
    }

    /// The entry whose replies differ in `replayed`. None unless exactly one index of the stretch
    /// explains both sums, which usually means that several entries have changed.
    ///
    /// The module doc has an example. A wrapped product cannot simply be divided, so each index is
    /// tried.
    pub(super) fn locate(self, replayed: Self) -> Option<Index> {
        let plain = self.digest().minus(replayed.digest()).content;
        let weighted = self.weighted.wrapping_sub(replayed.weighted);
        let mut fits =
            (self.first..=self.last).filter(|i| plain.wrapping_mul(*i as u32) == weighted);
        let index = fits.next()?;
        let is_unique = fits.next().is_none();
        is_unique.then_some(index)
    }
}

/// Merges neighbouring stretches, the oldest first, until `UNMERGED` are left or no pair may merge.
///
/// A replay begins at a snapshot or where a database has stopped. If that is inside a stretch, the
/// stretch cannot be checked, because only a part of its sum is replayed. Two rules limit that
/// loss:
/// - A merged stretch is no longer than the range of entries after it. So at least half of any
///   replay is checked. If the last entry is 100, the stretch 61..=80 is allowed, and 61..=81 is
///   not.
/// - No stretch has entries on both sides of a *cut*, an index at which a replay is likely to
///   begin. So a replay that begins there is checked completely.
///
/// Stretches of different programs are never merged.
pub(super) fn merge(stretches: &mut Vec<ReplyStretch>, cuts: &[Index]) {
    let end = stretches.last().map_or(0, |stretch| stretch.last);
    let mut excess = stretches.len().saturating_sub(UNMERGED);
    // `dedup_by` passes the later element first, and removes it if the closure returns true.
    stretches.dedup_by(|later, earlier| {
        let merges = excess > 0
            && later.last - earlier.first < end - later.last
            && (later.version, later.format) == (earlier.version, earlier.format)
            && later.build == earlier.build
            && !cuts.iter().any(|cut| (earlier.last..later.first).contains(cut));
        if merges {
            earlier.absorb(*later);
            excess -= 1;
        }
        merges
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stretches of a million entries, merged as they come.
    fn stretches(changed: &[Index]) -> Vec<ReplyStretch> {
        let mut stretches = Vec::new();
        for index in 1..=1_000_000 {
            let digest = ReplyDigest::start(index).then(Some(changed.contains(&index).into()));
            stretches.push(ReplyStretch::default().for_entry(index, digest));
            if index % 100 == 0 {
                merge(&mut stretches, &[777]);
            }
        }
        stretches
    }

    #[test]
    fn r57_a_long_log_has_few_stretches_and_they_locate_a_single_change() {
        let given = stretches(&[]);
        assert!(given.len() <= 40, "{}", given.len());
        assert!(given.iter().any(|stretch| stretch.first == 778));
        let both = given.into_iter().zip(stretches(&[5, 6, 123_456]));
        let found = both.filter(|(a, b)| !a.matches(*b)).map(|(a, b)| a.locate(b));
        assert_eq!(Vec::from_iter(found), [None, Some(123_456)]);
    }
}
