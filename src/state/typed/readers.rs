//! Lets an apply wait for the queries of a state in memory without blocking its thread (R39).
//!
//! The state is behind an `RwLock`, which would block. So the queries are counted here as well. An
//! apply that finds the lock taken *closes* the state to new queries, and sleeps until the running
//! ones have left. The end of its batch reopens the state.
//!
//! `Handle` holds a `Reader` during each query, and the Store holds a `Writer` during each batch.
//!
//! Invariants:
//! - The state is never copied or replaced for a query.
//! - While an apply waits, new queries wait behind it, but for one batch only. So neither starves.
//! - Long batches that follow each other leave a gap for the queries that have waited for them.
//! - A waiting query holds nothing, so a future that is no longer polled delays no apply.
//! - `Handle::peek` cannot wait, and is not counted. An apply blocks for it.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Mutex, PoisonError, RwLock, RwLockWriteGuard, TryLockError};
use std::time::Duration;

use tokio::sync::Notify;

use crate::base::lock::lock;
use crate::call::reply::clock::{self, Time};

/// A batch that takes this long is followed by a gap for queries.
const LONG_BATCH: Duration = Duration::from_millis(50);
/// The gap is at most the time of the batch divided by this, which is what it costs the writes.
const GAP_DIVISOR: u32 = 50;
/// The gap ends early if no query has come for this long.
const QUIET: Duration = Duration::from_millis(1);

/// The queries that hold the read lock of one state.
#[derive(Debug, Default)]
pub(super) struct Readers {
    count: AtomicUsize,
    /// How many queries there have been. It may wrap around.
    total: AtomicUsize,
    gap: Mutex<Gap>,
    /// Whether new queries must wait. Set when a batch finds the lock taken, until that batch ends.
    is_closed: AtomicBool,
    /// Wakes the apply when a query has released the lock.
    left: Notify,
    /// Wakes the waiting queries at the end of the batch.
    reopened: Notify,
}

/// The pause after a long batch, in which queries can take the lock.
#[derive(Debug, Default)]
struct Gap {
    /// When the gap after the last batch ends, if that was a long one.
    until: Option<Time>,
    /// `Readers::total` at the end of the last long batch. If it has not changed by the end of the
    /// next long batch, no query has come in between, and no gap follows.
    total: usize,
}

/// Counts one query. Take it before the read lock, and drop it after.
pub(super) struct Reader<'a>(&'a Readers);

/// Takes the write lock for each entry of one batch.
pub(super) struct Writer<'a> {
    readers: &'a Readers,
    /// Whether this batch has closed the state, and so must reopen it.
    has_closed: bool,
    /// When the batch began. None if the state has no queries, so that a gap would serve none.
    began: Option<Time>,
}

impl Readers {
    #[inline]
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// Waits until the state is open to new queries. Cancel safe.
    pub(super) async fn reopened(&self) {
        // The future is created before the check, so that it cannot miss the notification.
        let reopened = self.reopened.notified();
        if self.is_closed() {
            reopened.await;
        }
    }

    #[inline]
    pub(super) fn reader(&self) -> Reader<'_> {
        self.count.fetch_add(1, SeqCst);
        self.total.fetch_add(1, SeqCst);
        Reader(self)
    }

    #[inline]
    pub(super) fn writer(&self) -> Writer<'_> {
        let began = (self.total.load(SeqCst) > 0).then(Time::now);
        Writer { readers: self, has_closed: false, began }
    }

    /// Waits for the gap after a long batch, if any. Call it before a batch. Without a gap, a busy
    /// Store takes the lock again before any waiting query has woken, so under overload the queries
    /// would starve (R69). Cancel safe.
    pub(super) async fn leave_gap(&self) {
        let Some(until) = lock(&self.gap).until.take() else { return };
        while Time::now() < until {
            let before = self.total.load(SeqCst);
            Box::pin(clock::sleep(QUIET)).await;
            if self.total.load(SeqCst) == before && self.is_empty() {
                break;
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.count.load(SeqCst) == 0
    }
}

impl Drop for Reader<'_> {
    #[inline]
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, SeqCst);
        if self.0.is_closed() {
            self.0.left.notify_one();
        }
    }
}

impl Writer<'_> {
    /// Returns the write lock, also if it is poisoned. Cancel safe.
    pub(super) async fn lock<'s, T>(&mut self, state: &'s RwLock<T>) -> RwLockWriteGuard<'s, T> {
        // Whether no query was counted after the previous attempt.
        let mut was_empty = false;
        loop {
            match state.try_write() {
                Ok(guard) => return guard,
                Err(TryLockError::Poisoned(poisoned)) => return poisoned.into_inner(),
                Err(TryLockError::WouldBlock) => {}
            }

            self.has_closed = true;
            self.readers.is_closed.store(true, SeqCst);

            let is_empty = self.readers.is_empty();
            if is_empty && was_empty {
                // No query was counted before or after the attempt, so a `peek` holds the lock.
                return state.write().unwrap_or_else(PoisonError::into_inner);
            }
            if !is_empty {
                self.readers.left.notified().await;
            }
            was_empty = is_empty;
        }
    }
}

impl Drop for Writer<'_> {
    #[inline]
    fn drop(&mut self) {
        if let Some(took) = self.began.map(|began| began.elapsed())
            && took >= LONG_BATCH
        {
            let total = self.readers.total.load(SeqCst);
            let mut gap = lock(&self.readers.gap);
            gap.until = (total != gap.total).then(|| Time::now() + took / GAP_DIVISOR);
            gap.total = total;
        }

        if self.has_closed {
            self.readers.is_closed.store(false, SeqCst);
            self.readers.reopened.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn r39_an_apply_waits_for_a_query_without_blocking_and_later_queries_wait_for_it() {
        let readers = Readers::default();
        let state = RwLock::new(0);
        let reader = readers.reader();
        let read = state.read();
        let mut writer = readers.writer();
        let mut apply = Box::pin(writer.lock(&state));
        assert!(apply.as_mut().now_or_never().is_none());
        let mut later = Box::pin(readers.reopened());
        assert!(later.as_mut().now_or_never().is_none());
        assert!(state.try_read().is_ok(), "a peek does not wait");

        drop((read, reader));
        assert!(apply.now_or_never().is_some());
        assert!(later.as_mut().now_or_never().is_none());
        drop(writer);
        assert!(later.now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn r69_a_long_batch_leaves_a_gap_while_queries_come_but_a_bounded_one() {
        let readers = Readers::default();
        let gap_after = async |batch| {
            let writer = readers.writer();
            tokio::time::advance(batch).await;
            drop(writer);
            let began = Time::now();
            readers.leave_gap().await;
            began.elapsed()
        };
        assert_eq!(gap_after(LONG_BATCH).await, Duration::ZERO, "nothing reads the state");
        let query = readers.reader();
        assert_eq!(gap_after(LONG_BATCH / 2).await, Duration::ZERO);
        assert_eq!(gap_after(LONG_BATCH * GAP_DIVISOR).await, LONG_BATCH);
        drop(query);
        drop(readers.reader());
        assert_eq!(gap_after(LONG_BATCH * 10).await, QUIET);
        assert_eq!(gap_after(LONG_BATCH * 10).await, Duration::ZERO, "no query has come since");
    }
}
