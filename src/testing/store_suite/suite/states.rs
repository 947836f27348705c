//! Finds differences between states that no query shows, by their snapshots.
//!
//! Equal states may write different bytes: a snapshot may iterate a `HashMap`, or hold one that
//! `apply` has encoded. So the order of the bytes never counts by itself, and a difference counts
//! only if the Store reproduces the bytes that it has restored.

use std::time::{Duration, Instant};

use super::super::json::unordered_digest;
use super::super::replica::Fault;
use super::{Law, Suite};
use crate::store::Store;
use crate::testing::text::shown_pair;

/// Long enough for a clock with millisecond resolution to advance.
const TWO_MOMENTS: Duration = Duration::from_millis(2);
/// How many further Stores are compared with the first one.
const LIVES: usize = 2;
/// How often an order must be reproduced before it counts as a part of the state. A `HashMap` with
/// two items keeps its order in about two of three restores, so both snapshots of a difference pass
/// by chance less than once in a billion times.
const REPRODUCTIONS: usize = 32;

/// Waits until the system clock shows another millisecond.
pub(super) fn let_the_clock_advance() {
    let clock = Instant::now();
    while clock.elapsed() < TWO_MOMENTS {
        std::thread::yield_now();
    }
}

/// A histogram of the bytes. It compares snapshots regardless of `HashMap` iteration order.
fn counts(bytes: &[u8]) -> [usize; 256] {
    let mut counts = [0; 256];
    for byte in bytes {
        if let Some(count) = counts.get_mut(usize::from(*byte)) {
            *count += 1;
        }
    }
    counts
}

impl<S: Store, F: FnMut(usize) -> S> Suite<'_, F> {
    /// Compares the snapshots of two Stores after the same commands. A Store that saves the local
    /// time in its state may reveal it to clients only much later.
    pub(super) async fn twin_state(&mut self) -> Result<(), Fault> {
        let first = self.whole_life().await?;
        let restored = self.restore_new(&first, self.script.entries.len()).await?;
        // Some Stores serialize the same state differently each time. They cannot be compared.
        if counts(&restored.snapshot().await?) != counts(&first) {
            return Ok(());
        }
        let_the_clock_advance();
        let second = self.whole_life().await?;
        if counts(&second) != counts(&first) {
            return Err(different(&first, &second, ""));
        }
        Ok(())
    }

    /// The snapshot of a Store that has applied everything.
    async fn whole_life(&mut self) -> Result<Vec<u8>, Fault> {
        let mut store = self.fresh().await?;
        for (n, entry) in self.script.entries.iter().enumerate() {
            self.at(n + 1);
            store.one_by_one(entry).await?;
        }
        store.snapshot().await
    }

    /// For a Store without a digest whose snapshots are JSON: finds values that are in different
    /// rows after the same entry. In another format, that looks like an encoded `HashMap`.
    pub(super) async fn same_snapshots(&mut self, first: &[Vec<u8>]) -> Result<(), Fault> {
        if !first.iter().all(|snapshot| unordered_digest(snapshot).is_some()) {
            return Ok(());
        }
        for _ in 0..LIVES {
            let second = self.snapshots().await?;
            let mut pairs = first.iter().zip(&second).enumerate();
            let Some((cut, (one, other))) = pairs.find(|(_, (a, b))| a != b) else { continue };
            // If even empty Stores differ, their snapshots hold something local.
            let Some(before) = cut.checked_sub(1).and_then(|n| first.get(n)) else { break };
            let has_moved = counts(one) == counts(other)
                && unordered_digest(other).is_some_and(|d| Some(d) != unordered_digest(one));
            if !has_moved || !self.is_lasting(before, [one, other], cut).await? {
                break;
            }
            self.at(cut);
            let doubt = ". If these bytes mean the same state, implement digest, which the suite \
                         then compares instead";
            return Err(different(one, other, doubt));
        }
        Ok(())
    }

    /// Whether the difference between two snapshots is in the state: every restore reproduces it,
    /// and their last entry, applied to the snapshot `before`, only ever moves bytes. A `HashMap`
    /// that is compressed or in Base64 would change them.
    async fn is_lasting(
        &mut self,
        before: &[u8],
        snapshots: [&[u8]; 2],
        cut: usize,
    ) -> Result<bool, Fault> {
        for _ in 0..REPRODUCTIONS {
            for snapshot in snapshots {
                if self.restore_new(snapshot, cut).await?.snapshot().await? != snapshot {
                    return Ok(false);
                }
                let mut store = self.restore_new(before, cut - 1).await?;
                store.batch(self.slice(cut - 1, cut)).await?;
                if counts(&store.snapshot().await?) != counts(snapshot) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }
}

fn different(one: &[u8], other: &[u8], doubt: &str) -> Fault {
    let (one, other) = shown_pair(one, other);
    let text = format!(
        "two stores hold different states after the same commands: one snapshot has {one}, the \
         other {other}{doubt}"
    );
    (Law::Deterministic, text)
}
