//! Outlasts a passing lack of threads, as when other processes use up the user's limit of tasks.
//!
//! Work that needs a thread waits for one, so that a node neither ends nor loses a replica.
//!
//! tokio panics if its blocking pool is empty and cannot grow. It has queued the work by then, and
//! runs it as soon as other work starts a thread. So the work lies in a [`Slot`], from which either
//! that thread or one of ours takes it.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::base::lock::lock;

/// The pause between two attempts to start a thread.
const PAUSE: Duration = Duration::from_millis(100);
/// After this many pauses, [`patiently`] returns the error.
const MAX_PAUSES: u32 = 600;

pub(super) type Work = Box<dyn FnOnce() + Send>;

/// Work that runs at most once, and outlives the failure to start a thread for it.
#[derive(Clone)]
struct Slot(Arc<Mutex<Option<Work>>>);

impl Slot {
    fn new(work: Work) -> Self {
        Self(Arc::new(Mutex::new(Some(work))))
    }

    /// A closure that returns once the work is done, whichever thread has taken it.
    fn runner(&self) -> Work {
        let slot = self.clone();
        Box::new(move || {
            let mut held = lock(&slot.0);
            if let Some(work) = held.take() {
                work();
            }
        })
    }
}

/// Cancels work that has not begun when dropped, and waits for work that runs. An aborted task of
/// tokio's pool ends in the same way, and the stop of a node relies on that.
struct Cancelling(Slot);

impl Drop for Cancelling {
    fn drop(&mut self) {
        let Self(Slot(work)) = self;
        lock(work).take();
    }
}

/// Repeats `start` while it cannot start its thread, for about a minute.
///
/// # Errors
/// That of the last attempt.
pub(crate) async fn patiently<T>(mut start: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 0..MAX_PAUSES {
        if let Ok(started) = start() {
            return Ok(started);
        }
        // The callers' futures stay small, because they nearly never wait.
        Box::pin(sleep(PAUSE)).await;
    }
    start()
}

/// As [`super::thread`], but waits [`patiently`] for the thread.
pub(crate) async fn patient_thread(name: &str, work: Work) -> io::Result<()> {
    let slot = Slot::new(work);
    patiently(|| super::thread(name, slot.runner()).map(drop)).await
}

/// Gives work to tokio's blocking pool through `spawn`.
///
/// # Errors
/// If the pool has no thread: a task that runs the work once a thread can be started, however long
/// that takes, and ends with it.
pub(super) fn in_pool<T>(
    work: Work,
    spawn: impl FnOnce(Work) -> T,
) -> Result<T, BoxFuture<'static, ()>> {
    let slot = Slot::new(work);
    match catch_unwind(AssertUnwindSafe(|| spawn(slot.runner()))) {
        Ok(spawned) => Ok(spawned),
        Err(_) => Err(Box::pin(outside_pool(Cancelling(slot)))),
    }
}

/// The pool is not asked again, because the panic hook would report each attempt.
async fn outside_pool(work: Cancelling) {
    loop {
        let (running, ended) = oneshot::channel::<()>();
        let runtime = Handle::current();
        let run = work.0.runner();
        let started = super::thread("raftline-blocking", move || {
            let _running = running;
            let _inside = runtime.enter();
            run();
        });

        if started.is_ok() {
            // Nothing is ever sent: this resolves when the thread drops the sender.
            let _ = ended.await;
            return;
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use tokio::runtime::{Builder, Runtime};
    use tokio::task::JoinSet;

    use super::super::{blocking, spawn_blocking};
    use super::*;

    /// A runtime whose pool can start no thread, because no system has room for its stack.
    fn without_threads() -> io::Result<Runtime> {
        Builder::new_current_thread().enable_time().thread_stack_size(usize::MAX / 4).build()
    }

    /// Work that counts its runs.
    fn counting(runs: &Arc<AtomicU32>) -> impl FnOnce() + Send + use<> {
        let runs = runs.clone();
        move || {
            runs.fetch_add(1, Relaxed);
        }
    }

    #[test]
    fn blocking_work_is_done_although_the_pool_gets_no_thread() -> io::Result<()> {
        without_threads()?.block_on(async {
            assert_eq!(blocking(|| Handle::try_current().is_ok()).await, Ok(true));

            let runs = Arc::default();
            let mut set = JoinSet::new();
            spawn_blocking(&mut set, counting(&runs));
            assert_eq!(set.join_all().await.len(), 1);
            assert_eq!(runs.load(Relaxed), 1);
        });
        Ok(())
    }

    #[test]
    fn work_that_waits_for_a_thread_ends_with_its_set() -> io::Result<()> {
        without_threads()?.block_on(async {
            let runs = Arc::default();
            let mut set = JoinSet::new();
            spawn_blocking(&mut set, counting(&runs));
            set.shutdown().await;
            assert_eq!(Arc::strong_count(&runs), 1, "the queue of the pool still has the work");
            assert_eq!(runs.load(Relaxed), 0);
        });
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn a_start_is_repeated_until_the_lack_ends_or_lasts() {
        for (failures, succeeds) in [(60, true), (MAX_PAUSES + 1, false)] {
            let mut attempts = 0;
            let start = || {
                attempts += 1;
                if attempts > failures { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
            };
            assert_eq!(patiently(start).await.is_ok(), succeeds);
        }
    }
}
