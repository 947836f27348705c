//! Limits the memory of the change feeds of a node with many groups.
//!
//! Each group has a `Feed`, which buffers its recent changes up to `MAX_BYTES`. With thousands of
//! groups that would be too much, so the hosted groups also share one `Budget` of the same size.
//! `Feed::push` charges each batch to the budget, which evicts the oldest batches of any group. The
//! feed of group 0 creates the budget, and is not charged.
//!
//! Invariant: the lock of the budget and that of a buffer are never held together.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use super::{Feed, MAX_BYTES};
use crate::base::lock::lock;
use crate::types::Index;

#[derive(Debug, Default)]
struct Budget {
    /// Whether every group keeps its changes, also without a subscriber.
    keeps_all: AtomicBool,
    spent: Mutex<Spent>,
}

#[derive(Debug, Default)]
struct Spent {
    bytes: usize,
    /// Oldest first: a feed, the last index of a batch, and its size.
    batches: VecDeque<(Weak<Feed>, Index, usize)>,
}

/// What links a feed to the budget of its node.
#[derive(Debug, Default)]
pub(super) struct Share {
    budget: OnceLock<Arc<Budget>>,
    /// The feed itself, unless it is that of group 0.
    own: Option<Weak<Feed>>,
}

impl Feed {
    /// Creates the feed of a hosted group. `self` is the feed of group 0 on the same node.
    pub(crate) fn for_group(&self) -> Arc<Self> {
        let budget = self.share.budget().clone().into();
        Arc::new_cyclic(|own| Self {
            share: Share { budget, own: Some(own.clone()) },
            ..Self::default()
        })
    }

    /// Has every group of this node buffer its changes from now on.
    pub(crate) fn enable_groups(&self) {
        self.share.budget().keeps_all.store(true, Ordering::Relaxed);
    }

    fn evict_through(&self, index: Index) {
        let mut buffer = lock(&self.buffer);
        while buffer.blocks.front().is_some_and(|oldest| oldest.end.index() <= index) {
            buffer.evict();
        }
        let needed = buffer.blocks.len() * 2;
        if buffer.blocks.capacity() > needed * 2 {
            buffer.blocks.shrink_to(needed);
        }
    }
}

impl Share {
    fn budget(&self) -> &Arc<Budget> {
        self.budget.get_or_init(Arc::default)
    }

    pub(super) fn keeps_all(&self) -> bool {
        self.own.is_some() && self.budget().keeps_all.load(Ordering::Relaxed)
    }

    /// Counts a batch, and evicts the oldest ones of any group. The newest always stays.
    pub(super) fn charge(&self, index: Index, bytes: usize) {
        let Some(own) = self.own.as_ref().filter(|_| bytes > 0) else { return };

        let mut spent = lock(&self.budget().spent);
        let mut evicted = Vec::new();
        while spent.bytes + bytes > MAX_BYTES
            && let Some((feed, index, size)) = spent.batches.pop_front()
        {
            spent.bytes -= size;
            evicted.extend(feed.upgrade().map(|feed| (feed, index)));
        }
        spent.bytes += bytes;
        spent.batches.push_back((own.clone(), index, bytes));

        // An eviction locks a buffer, so the lock of the budget is released first.
        drop(spent);
        for (feed, index) in evicted {
            feed.evict_through(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::feed::Missed;
    use crate::store::feed::tests::push;

    #[test]
    fn the_groups_of_a_node_keep_their_newest_changes_within_one_limit() {
        let node = Feed::default();
        let feeds: Vec<_> = (0..24).map(|_| node.for_group()).collect();
        node.enable_groups();
        feeds.iter().for_each(|feed| push(feed, 1..=1, 1 << 20));
        let kept: usize = feeds.iter().map(|feed| lock(&feed.buffer).bytes).sum();
        assert!((MAX_BYTES / 2..=MAX_BYTES).contains(&kept), "{kept} bytes");
        assert_eq!(feeds[0].has_changes(0.into()), Err(Missed { through: 1 }));
        assert_eq!(feeds[0].has_changes(1.into()), Ok(false), "its subscriber has missed nothing");
        assert_eq!(feeds[23].has_changes(0.into()), Ok(true));
    }
}
