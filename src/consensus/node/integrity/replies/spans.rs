//! The digests of many replies in little space: exact for the newest entries, and summed over
//! ranges that grow with their age.

use crate::base::internal::ReplySpan;
use crate::types::Index;
use crate::types::digest::ReplyDigest;

/// Up to this many spans stay apart. Beyond that, their number grows with the logarithm of the
/// entries.
const UNMERGED: usize = 16;

impl ReplySpan {
    /// The replies to one entry, given by the program of `self`.
    #[inline]
    pub(super) fn for_entry(self, index: Index, digest: ReplyDigest) -> Self {
        let weighted = digest.content.wrapping_mul(index as u32);
        Self { first: index, last: index, sum: digest.to_bits(), weighted, ..self }
    }

    pub(super) fn digest(self) -> ReplyDigest {
        ReplyDigest::from_bits(self.sum)
    }

    /// Extends this span by later entries.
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

    /// The entry whose replies differ in `replayed`, if it is the only one. Then the weighted sums
    /// differ by its index times the difference of the plain ones.
    pub(super) fn locate(self, replayed: Self) -> Option<Index> {
        let plain = self.digest().minus(replayed.digest()).content;
        let weighted = self.weighted.wrapping_sub(replayed.weighted);
        let mut fits =
            (self.first..=self.last).filter(|i| plain.wrapping_mul(*i as u32) == weighted);
        fits.next().filter(|_| fits.next().is_none())
    }
}

/// Merges neighbours of one program, the oldest first. No span gets longer than what follows it, so
/// a replay that begins inside one is still checked for half of its length. None reaches across a
/// cut, so a replay that begins there is checked completely.
pub(super) fn merge(spans: &mut Vec<ReplySpan>, cuts: &[Index]) {
    let end = spans.last().map_or(0, |span| span.last);
    let mut excess = spans.len().saturating_sub(UNMERGED);
    spans.dedup_by(|later, earlier| {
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

    /// The spans of a million entries, merged as they come.
    fn spans(changed: &[Index]) -> Vec<ReplySpan> {
        let mut spans = Vec::new();
        for index in 1..=1_000_000 {
            let digest = ReplyDigest::start(index).then(Some(changed.contains(&index).into()));
            spans.push(ReplySpan::default().for_entry(index, digest));
            if index % 100 == 0 {
                merge(&mut spans, &[777]);
            }
        }
        spans
    }

    #[test]
    fn r57_a_long_log_has_few_spans_and_they_locate_a_single_change() {
        let given = spans(&[]);
        assert!(given.len() <= 40, "{}", given.len());
        assert!(given.iter().any(|span| span.first == 778));
        let both = given.into_iter().zip(spans(&[5, 6, 123_456]));
        let found = both.filter(|(a, b)| !a.matches(*b)).map(|(a, b)| a.locate(b));
        assert_eq!(Vec::from_iter(found), [None, Some(123_456)]);
    }
}
