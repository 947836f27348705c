//! Runs the blocking Stores of a node's many groups on shared threads.
//!
//! A single Store that blocks gets a thread of its own, but thousands of them cannot. So this is a
//! small executor. It runs `MAX_POLLS` polls at once. A poll that has become slow no longer counts,
//! so a few Stores that hang do not stop the others.
//!
//! A thread polls one apply task at a time, with the timers and tasks of the user's runtime. A task
//! that waits has no thread. Invariants:
//! - Tasks are polled in the order in which they were woken.
//! - One thread stays idle, up to [`MAX_THREADS`]. It notices the polls that have become slow, so
//!   the pool depends on no runtime, and waking a task never starts a thread.
//! - The threads end with the last task.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Condvar, Mutex, PoisonError, mpsc};
use std::task::{Context, Wake, Waker};
use std::time::{Duration, Instant};
use std::{io, mem};

use futures::FutureExt;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::thread::{internal, needs_thread};
use super::{Applier, Origin};
use crate::base::lock::lock;
use crate::base::tasks::{self, Task as Work};
use crate::store::Store;

/// How many polls run at once, not counting the slow ones. Further tasks wait.
const MAX_POLLS: usize = 8;
/// With this many Stores that hang, all others wait until one of them returns.
const MAX_THREADS: usize = 64;
/// A thread that is not needed for this long ends.
const LINGER: Duration = Duration::from_secs(10);

impl Applier {
    /// As [`Applier::start`], but a blocking Store runs in this pool. The returned handle resolves
    /// after the Store and `holds` have been dropped, in that order.
    pub(crate) fn start_in<S: Store>(
        self: &Arc<Self>,
        pool: &Arc<Pool>,
        store: S,
        origin: Origin,
        holds: mpsc::Sender<()>,
    ) -> JoinHandle<()> {
        let blocks = needs_thread(&store);
        self.is_pooled.store(blocks, Ordering::Relaxed);
        let work =
            self.task(store, origin, holds.clone()).then(|store| super::release(store, holds));
        if !blocks {
            return tokio::spawn(work.boxed());
        }
        let work = work.boxed();
        if let Ok(task) = pool.task() {
            return tokio::spawn(task.run(work).boxed());
        }

        let pool = pool.clone();
        let replica = self.replica.clone();
        let later = async move {
            match tasks::patiently(|| pool.task()).await {
                Ok(task) => task.run(work).await,
                Err(error) => replica.fatal.report(internal(error)),
            }
        };
        tokio::spawn(later.boxed())
    }
}

pub(crate) struct Pool {
    /// A poll that takes longer no longer counts towards [`MAX_POLLS`].
    slow: Duration,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The tasks that were woken and wait for a thread, each with its future.
    ready: VecDeque<(Arc<Task>, Work)>,
    /// When each running poll has begun, oldest first.
    polls: Vec<Instant>,
    threads: usize,
    /// The number of tasks that exist, whether they run or wait.
    tasks: usize,
}

impl Pool {
    pub(crate) fn new(slow: Duration) -> Arc<Self> {
        Arc::new(Self { slow, state: Mutex::default(), changed: Condvar::new() })
    }

    /// Adds a task of the current runtime. Fails if the pool has no thread, and can start none.
    fn task(self: &Arc<Self>) -> io::Result<Arc<Task>> {
        let runtime = Handle::current();
        let mut state = lock(&self.state);
        if state.threads == 0 {
            self.add_thread(&mut state)?;
        }
        state.tasks += 1;
        Ok(Arc::new(Task { pool: self.clone(), runtime, stage: Mutex::new(Stage::Woken) }))
    }

    fn add_thread(self: &Arc<Self>, state: &mut State) -> io::Result<()> {
        let pool = self.clone();
        tasks::service_thread("raftline-store", move || pool.serve())?;
        state.threads += 1;
        Ok(())
    }

    /// The loop of a pool thread.
    fn serve(self: &Arc<Self>) {
        while let Some((task, work, began)) = self.take() {
            task.poll(work);
            let mut state = lock(&self.state);
            if let Some(at) = state.polls.iter().position(|poll| *poll == began) {
                state.polls.remove(at);
            }
        }
    }

    /// Waits until a task may be polled. None if this thread should end.
    fn take(self: &Arc<Self>) -> Option<(Arc<Task>, Work, Instant)> {
        let idle_since = Instant::now();
        let mut state = lock(&self.state);
        loop {
            // This thread is not needed if another one is idle, too.
            let is_spare = state.threads > state.polls.len() + 1 && idle_since.elapsed() >= LINGER;
            if state.ready.is_empty() && (state.tasks == 0 || is_spare) {
                state.threads -= 1;
                return None;
            }

            // Another poll may begin once fewer than `MAX_POLLS` running polls are younger than
            // `slow`.
            let limiting = state.polls.iter().nth_back(MAX_POLLS - 1);
            let delay =
                limiting.map_or(Duration::ZERO, |at| self.slow.saturating_sub(at.elapsed()));
            if delay.is_zero()
                && let Some((task, work)) = state.ready.pop_front()
            {
                let began = Instant::now();
                state.polls.push(began);
                // Keep one thread idle.
                if state.polls.len() == state.threads && state.threads < MAX_THREADS {
                    // If that fails, the next poll tries again.
                    let _ = self.add_thread(&mut state);
                } else if !state.ready.is_empty() {
                    self.changed.notify_one();
                }
                return Some((task, work, began));
            }

            let wait = if state.ready.is_empty() { LINGER } else { delay };
            state =
                self.changed.wait_timeout(state, wait).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

struct Task {
    pool: Arc<Pool>,
    runtime: Handle,
    stage: Mutex<Stage>,
}

enum Stage {
    /// The work waits for a wake-up.
    Waiting(Work),
    /// The task is in the queue, or goes there after the running poll.
    Woken,
    /// A thread polls the work, and no wake-up has come since that poll began.
    Polled,
}

impl Task {
    /// Begins the work. The returned future resolves when that has ended or panicked.
    fn run(self: Arc<Self>, work: Work) -> impl Future<Output = ()> {
        let (alive, ended) = oneshot::channel::<()>();
        self.clone().queue(work.map(|()| drop(alive)).boxed());
        // Without this reference, work that hangs and keeps no waker would be dropped.
        ended.map(|_| drop(self))
    }

    fn queue(self: Arc<Self>, work: Work) {
        let pool = self.pool.clone();
        lock(&pool.state).ready.push_back((self, work));
        pool.changed.notify_one();
    }

    fn poll(self: Arc<Self>, mut work: Work) {
        *lock(&self.stage) = Stage::Polled;
        let poll = || {
            // The thread is in no runtime, so the work may block, and call `Handle::block_on`.
            let _runtime = self.runtime.enter();
            let waker = Waker::from(self.clone());
            work.poll_unpin(&mut Context::from_waker(&waker)).is_pending().then_some(work)
        };
        // The apply task reports its own panic.
        let Ok(Some(work)) = catch_unwind(AssertUnwindSafe(poll)) else { return };

        let mut stage = lock(&self.stage);
        if matches!(*stage, Stage::Woken) {
            drop(stage);
            self.queue(work);
        } else {
            *stage = Stage::Waiting(work);
        }
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let stage = mem::replace(&mut *lock(&self.stage), Stage::Woken);
        if let Stage::Waiting(work) = stage {
            self.queue(work);
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        let mut state = lock(&self.pool.state);
        state.tasks -= 1;
        if state.tasks == 0 {
            self.pool.changed.notify_all();
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use futures::future::join_all;
    use tokio::sync::Semaphore;

    use super::*;

    const NEVER_SLOW: Duration = Duration::from_secs(3600);

    fn spawn(pool: &Arc<Pool>, work: impl Future<Output = ()> + Send + 'static) -> Work {
        pool.task().unwrap().run(work.boxed()).boxed()
    }

    /// Starts tasks that block their threads, and returns the state of the pool when `expected` of
    /// them do: the threads, and the tasks that wait for one.
    async fn blocked(slow: Duration, count: usize, expected: usize) -> (usize, usize) {
        let pool = Pool::new(slow);
        let [entered, released] = [(); 2].map(|()| Arc::new(Semaphore::new(0)));
        let block = |_| {
            let entered = entered.clone();
            let released = released.clone();
            spawn(&pool, async move {
                entered.add_permits(1);
                drop(Handle::current().block_on(released.acquire()));
            })
        };
        let all: Vec<Work> = (0..count).map(block).collect();
        entered.acquire_many(expected.try_into().unwrap()).await.unwrap().forget();
        let seen = {
            let state = lock(&pool.state);
            (state.threads, state.ready.len())
        };
        released.add_permits(count);
        join_all(all).await;
        seen
    }

    #[tokio::test]
    async fn a_few_polls_run_at_once() {
        assert_eq!(blocked(NEVER_SLOW, 100, MAX_POLLS).await, (MAX_POLLS + 1, 100 - MAX_POLLS));
    }

    #[tokio::test]
    #[ignore = "real threads"]
    async fn slow_polls_add_threads_up_to_a_bound() {
        let slow = Duration::from_millis(1);
        assert_eq!(blocked(slow, 100, MAX_THREADS).await, (MAX_THREADS, 100 - MAX_THREADS));
    }

    #[tokio::test]
    async fn a_panic_ends_one_task_and_no_wake_up_is_lost() {
        let pool = Pool::new(NEVER_SLOW);
        join_all((0..2 * MAX_POLLS).map(|_| spawn(&pool, async { panic!("as asked") }))).await;
        let finished = Arc::new(Semaphore::new(0));
        let busy = |_| {
            let finished = finished.clone();
            spawn(&pool, async move {
                for _ in 0..200 {
                    tasks::give_way().await;
                    tokio::spawn(async {}).await.unwrap();
                }
                finished.add_permits(1);
            })
        };
        join_all((0..30).map(busy)).await;
        assert_eq!(finished.available_permits(), 30);
    }

    #[tokio::test]
    async fn the_threads_end_with_the_last_task() {
        let pool = Pool::new(NEVER_SLOW);
        for _ in 0..2 {
            spawn(&pool, async {}).await;
            while Arc::strong_count(&pool) > 1 {
                tokio::task::yield_now().await;
            }
        }
    }
}
