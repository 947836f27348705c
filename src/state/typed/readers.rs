//! Lets an apply wait for the queries of a state in memory without blocking its thread (R39).
//!
//! Invariants:
//! - The state is never copied or replaced for a query.
//! - While an apply waits, new queries wait behind it, but for one batch only. So neither starves.
//! - A waiting query holds nothing, so a future that is no longer polled delays no apply.
//! - `Handle::peek` cannot wait, and is not counted. An apply blocks for it.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{PoisonError, RwLock, RwLockWriteGuard, TryLockError};

use tokio::sync::Notify;

/// The queries that hold the read lock of one state.
#[derive(Debug, Default)]
pub(super) struct Readers {
    count: AtomicUsize,
    /// Whether the current batch has had to wait.
    is_closed: AtomicBool,
    left: Notify,
    reopened: Notify,
}

/// Counts one query. Take it before the read lock, and drop it after.
pub(super) struct Reader<'a>(&'a Readers);

/// Takes the write lock for each entry of one batch.
pub(super) struct Writer<'a> {
    readers: &'a Readers,
    has_closed: bool,
}

impl Readers {
    #[inline]
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// Waits for the end of a batch that has had to wait. Cancel safe.
    pub(super) async fn reopened(&self) {
        let reopened = self.reopened.notified();
        if self.is_closed() {
            reopened.await;
        }
    }

    #[inline]
    pub(super) fn reader(&self) -> Reader<'_> {
        self.count.fetch_add(1, SeqCst);
        Reader(self)
    }

    #[inline]
    pub(super) fn writer(&self) -> Writer<'_> {
        Writer { readers: self, has_closed: false }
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
}
