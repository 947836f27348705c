//! A stable sort that is compiled once, for lists that are short or seldom sorted.
//!
//! The standard library compiles its whole sort again for each type of item and each closure. This
//! one sorts positions, and reaches the items through `dyn`. It allocates unless the items are in
//! order already, so hot paths and long lists use the sort of the standard library.
//!
//! It saves 2 % of the library's machine code in a build without optimisation. To measure that, let
//! `order_by` call `sort_by`, and compare `size -t target/debug/libraftline.rlib` after
//! `cargo build -p raftline`.

use std::cmp::Ordering;
use std::mem;

/// Sorts a slice, and keeps equal items in their order.
pub(crate) trait Sort<T> {
    /// As [`slice::sort_by`].
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// As [`slice::sort_by_key`].
    fn order_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.order_by(|a, b| key(a).cmp(&key(b)));
    }

    /// As [`slice::sort`].
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }
}

impl<T> Sort<T> for [T] {
    fn order_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        for (a, b) in swaps(self.len(), &|a, b| compare(&self[a], &self[b])) {
            self.swap(a, b);
        }
    }
}

/// The swaps that sort `len` items. `compare` gets their positions before the first swap.
fn swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut swaps = Vec::new();
    if (1..len).all(|at| compare(at - 1, at).is_le()) {
        return swaps;
    }

    let mut sources: Vec<usize> = (0..len).collect();
    sources.sort_by(|a, b| compare(*a, *b));
    // `sources[at]` is the position of the item that belongs at `at`. This follows each cycle of
    // that permutation once, and marks a finished position as its own source. The items c, a, b
    // have the sources 1, 2, 0, and need the swaps (0, 1) and (1, 2).
    for start in 0..len {
        let mut at = start;
        loop {
            let source = mem::replace(&mut sources[at], at);
            if source == start {
                break;
            }
            swaps.push((at, source));
            at = source;
        }
    }
    swaps
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn the_order_is_that_of_the_stable_sort_of_the_standard_library(mut items: Vec<(u8, u16)>) {
            let mut wanted = items.clone();
            wanted.sort_by_key(|(key, _)| key % 8);
            items.order_by_key(|(key, _)| key % 8);
            assert_eq!(items, wanted);
        }
    }
}
