//! What a database of the library needs from its node, besides space for its commands.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Semaphore;

/// Part of [`Internals`](super::digest::Internals).
#[derive(Clone, Debug, Default)]
#[expect(unnameable_types, reason = "only the library's own adapters use it")]
pub struct Demands {
    /// Set if its file takes disk space in large steps.
    pub(crate) growth: Option<Arc<Growth>>,
    /// Each view for a snapshot or a comparison needs one of these turns.
    pub(crate) views: Option<Arc<Semaphore>>,
}

/// How a file will grow, in bytes.
#[derive(Debug, Default)]
pub(crate) struct Growth {
    /// What it takes at once when it is full.
    pub(crate) next: AtomicU64,
    /// What can be written before that, at least.
    pub(crate) unused: AtomicU64,
}

impl Growth {
    /// How much of the free space of its disk is left for commands. It falls gradually, so that a
    /// leader refuses commands before the Store has to wait.
    pub(crate) fn usable(&self, free: u64) -> u64 {
        let [next, unused] = [&self.next, &self.unused].map(|bytes| bytes.load(Ordering::Relaxed));
        free.saturating_sub(next).saturating_add(unused).min(free)
    }
}

#[test]
fn the_next_growth_is_needed_as_the_file_fills() {
    let usable = |unused: u64, free| Growth { next: 64.into(), unused: unused.into() }.usable(free);
    assert_eq!([usable(32, 52), usable(0, 52), usable(0, 100), usable(32, 8)], [32, 0, 36, 8]);
}
