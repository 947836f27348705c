//! Sets of the pages of a file.

use std::collections::BTreeMap;
use std::ops::Range;

/// The size of a page of redb, in bytes.
pub(super) const PAGE: u64 = 4096;

/// A sparse bitmap of page numbers. Page `n` is bit `n % 64` of the word with the key `n / 64`.
#[derive(Debug, Default)]
pub(super) struct Pages(BTreeMap<u64, u64>);

impl Pages {
    /// The numbers of the pages that hold these bytes.
    pub(super) fn covering(offset: u64, len: usize) -> Range<u64> {
        offset / PAGE..(offset + len as u64).div_ceil(PAGE)
    }

    pub(super) fn contains(&self, page: u64) -> bool {
        self.0.get(&(page / 64)).is_some_and(|word| (word >> (page % 64)) & 1 == 1)
    }

    pub(super) fn count(&self) -> u64 {
        self.0.values().map(|word| u64::from(word.count_ones())).sum()
    }

    pub(super) fn insert(&mut self, pages: impl Iterator<Item = u64>) {
        for page in pages {
            *self.0.entry(page / 64).or_default() |= 1 << (page % 64);
        }
    }

    pub(super) fn remove(&mut self, pages: impl Iterator<Item = u64>) {
        for page in pages {
            self.0.entry(page / 64).and_modify(|word| *word &= !(1 << (page % 64)));
        }
    }

    /// The pages in ascending order.
    pub(super) fn iter(&self) -> impl Iterator<Item = u64> {
        let pages = self.0.keys().flat_map(|word| word * 64..(word + 1) * 64);
        pages.filter(|page| self.contains(*page))
    }
}
