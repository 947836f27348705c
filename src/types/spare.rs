//! Keeps an emptied `Vec` for its next use. A command that is proposed alone passes through several
//! short lists, and each of them would otherwise be allocated anew for it.

/// A `Vec` with capacity for more items is freed, so that a burst holds no memory afterwards.
const MAX_KEPT: usize = 64;

/// An empty `Vec` that may have capacity.
#[derive(Debug)]
pub(crate) struct Spare<T>(Vec<T>);

impl<T> Default for Spare<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> Spare<T> {
    /// An empty `Vec`, with the capacity of the one that was kept.
    #[inline]
    pub(crate) fn take(&mut self) -> Vec<T> {
        std::mem::take(&mut self.0)
    }

    /// Drops the items, and keeps the `Vec` if it is larger than the kept one.
    #[inline]
    pub(crate) fn put(&mut self, mut used: Vec<T>) {
        if used.capacity() > self.0.capacity() && used.capacity() <= MAX_KEPT {
            used.clear();
            self.0 = used;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_vec_is_kept_without_its_items_and_a_large_one_is_freed() {
        let mut spare = Spare::default();
        spare.put(vec![7; MAX_KEPT]);
        spare.put(vec![7; MAX_KEPT + 1]);
        let kept = spare.take();
        assert_eq!((kept.len(), kept.capacity()), (0, MAX_KEPT));
        assert_eq!(spare.take().capacity(), 0);
    }
}
