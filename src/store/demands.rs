//! What a database of the library needs from its node, besides space for its commands.
//!
//! The SQLite and redb Stores report these values, and the driver reads them. Such a database does
//! not take disk space byte by byte: its file grows in large steps, or only some time after a
//! commit. The driver subtracts that future growth from the free space of the disk.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use tokio::sync::Semaphore;

use crate::base::lock::lock;

/// Part of [`Internals`](super::digest::Internals).
#[derive(Clone, Debug, Default)]
#[expect(unnameable_types, reason = "only the library's own adapters use it")]
pub struct Demands {
    /// Set if its file takes disk space in large steps, or after its commits.
    pub(crate) growth: Option<Arc<Growth>>,
    /// Limits the frozen views of the state that are open at once. Each view for a snapshot or a
    /// comparison needs one permit.
    pub(crate) views: Option<Arc<Semaphore>>,
    /// Whether the leader must add random bytes to each entry (R80).
    pub(crate) needs_entropy: bool,
}

/// How a file will grow, in bytes.
#[derive(Debug, Default)]
pub(crate) struct Growth {
    /// The size of the step by which the file grows when it is full.
    pub(crate) next: AtomicU64,
    /// How much can be written, at least, before the file is full.
    pub(crate) unused: AtomicU64,
    pub(crate) owed: Owed,
}

/// The bytes by which a file has yet to grow for its past commits, as at a checkpoint of SQLite.
#[derive(Debug, Default)]
pub(crate) struct Owed {
    /// The bytes of this file alone.
    own: Mutex<u64>,
    /// The sum over the databases of a node's groups, which share a disk.
    shared: OnceLock<Arc<AtomicU64>>,
}

impl Owed {
    pub(crate) fn set(&self, bytes: u64) {
        let mut own = lock(&self.own);
        let before = std::mem::replace(&mut *own, bytes);
        if let Some(sum) = self.shared.get() {
            // If the value has fallen, adding the wrapped difference subtracts from the sum.
            sum.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    /// Adds the bytes of this file to `sum`, now and at each change. Only the first call has an
    /// effect.
    #[cfg(any(test, feature = "sqlite", feature = "redb"))]
    pub(crate) fn join(&self, sum: &Arc<AtomicU64>) {
        let own = lock(&self.own);
        if self.shared.set(sum.clone()).is_ok() {
            sum.fetch_add(*own, Ordering::Relaxed);
        }
    }

    /// What this file and the others on its disk owe.
    pub(crate) fn total(&self) -> u64 {
        self.shared.get().map_or_else(|| *lock(&self.own), |sum| sum.load(Ordering::Relaxed))
    }
}

impl Drop for Owed {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Growth {
    /// How much of the free space of its disk is left for commands. It falls gradually, so that a
    /// leader refuses commands before the Store has to wait.
    ///
    /// For example, with 52 bytes free and a next step of 64, the file cannot grow. Only its
    /// `unused` bytes are usable, and they fall to 0. With 100 bytes free, 36 are still usable when
    /// the file is full. The result never exceeds the free space less what is owed.
    pub(crate) fn usable(&self, free: u64) -> u64 {
        let next = self.next.load(Ordering::Relaxed);
        let unused = self.unused.load(Ordering::Relaxed);
        let free = free.saturating_sub(self.owed.total());
        free.saturating_sub(next).saturating_add(unused).min(free)
    }
}

#[test]
fn the_next_growth_is_needed_as_the_file_fills() {
    let usable = |unused: u64, free| {
        Growth { next: 64.into(), unused: unused.into(), ..Growth::default() }.usable(free)
    };
    assert_eq!([usable(32, 52), usable(0, 52), usable(0, 100), usable(32, 8)], [32, 0, 36, 8]);
}

#[test]
fn the_debts_of_groups_add_up_until_they_are_paid_or_dropped() {
    let sum = Arc::default();
    let [first, second] = [10, 20].map(|bytes| {
        let growth = Growth::default();
        growth.owed.set(bytes);
        growth.owed.join(&sum);
        growth
    });
    assert_eq!(first.usable(100), 70);
    first.owed.set(5);
    drop(second);
    assert_eq!(first.usable(100), 95);
}
