//! Runs a runtime on one of two threads, so that a job which may block usually needs no other thread.
//!
//! The server for clients uses this: a *job* is a query that may block. The *active* thread runs
//! the tasks of the runtime. For a job it *parks* the runtime, and runs the job itself, which saves
//! the two context switches of a blocking pool. If the job lasts, the *standby* thread takes the
//! parked runtime, and the two threads have swapped roles.
//!
//! Compared with the blocking pool alone, a `Client` reads 2.4 times as fast with 256 callers, and
//! about 15 % faster with one. To measure that, let `submit` accept no job, and compare
//! `peers run --reads --clients 1,256 --only raftline-client` (see `benches/peers`).
//!
//! Invariants:
//! - Only one thread at a time runs tasks.
//! - A job stops the tasks for at most two [`CHECK`]s. After a long job, the next ones go to the
//!   blocking pool for a while, and do not stop the tasks at all.
//! - A long job delays the jobs behind it for no longer than that: they go to the blocking pool
//!   too.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use crate::base::lock::lock;

/// How often the standby thread looks at the active one, while there are jobs.
const CHECK: Duration = Duration::from_millis(2);
/// A job of this duration delays the tasks no more than a request does.
const SHORT: Duration = Duration::from_micros(100);
/// After a job that exceeds `SHORT` and the credit, jobs go to the blocking pool for this many
/// times the excess. Without credit, a job of 1.1 ms exceeds `SHORT` by 1 ms, and causes a pause of
/// 20 ms.
const PAUSE_FACTOR: u32 = 20;
/// The longest such pause.
const MAX_PAUSE: Duration = Duration::from_secs(1);

type Job = Box<dyn FnOnce() + Send>;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Relay>>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Relay {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The runtime and its main future, while no thread runs them.
    parked: Option<(Runtime, BoxFuture<'static, ()>)>,
    /// The jobs that wait for the active thread. The limit on concurrent queries bounds their
    /// number.
    queue: VecDeque<Job>,
    /// Makes the active thread look at `queue`.
    waker: Option<Waker>,
    /// From when on a job is accepted. None while one is running.
    accepts_from: Option<Instant>,
    /// The time by which recent jobs have stayed below [`SHORT`], summed up to at most one
    /// [`CHECK`]. A job may use it up, so a short job whose thread was preempted causes no pause.
    credit: Duration,
    /// Counts the jobs that have begun, so that the standby thread notices one that lasts.
    jobs: u64,
    is_standby_asleep: bool,
    has_ended: bool,
}

impl State {
    fn accepts_jobs(&self) -> bool {
        self.accepts_from.is_some_and(|from| from <= Instant::now())
    }

    /// Updates the credit, and pauses the acceptance of jobs if this one took too long.
    fn end_job(&mut self, began: Instant, ended: Instant) {
        let allowed = self.credit + SHORT;
        let taken = ended - began;
        self.credit = allowed.saturating_sub(taken).min(CHECK);
        let pause = taken.saturating_sub(allowed) * PAUSE_FACTOR;
        self.accepts_from = Some(ended + pause.min(MAX_PAUSE));
    }
}

/// Runs `main`, which must not panic, in a new runtime on threads with this name.
pub(crate) fn start(name: &'static str, main: BoxFuture<'static, ()>) -> io::Result<()> {
    let relay = Arc::new(Relay::default());
    let spawn = |relay: Arc<Relay>| super::service_thread(name, move || relay.alternate());
    let runtime = spawn(relay.clone())
        .and_then(|_| spawn(relay.clone()))
        .and_then(|_| tokio::runtime::Builder::new_current_thread().enable_all().build());

    let mut state = lock(&relay.state);
    state.has_ended = runtime.is_err();
    state.accepts_from = Some(Instant::now());
    // A thread in `stand_by` has seen 0. The change keeps it from going to sleep, so it finds the
    // parked runtime.
    state.jobs = 1;
    relay.changed.notify_all();
    // As a task, `main` is not polled again after each job.
    state.parked = Some((runtime?, Box::pin(async { drop(tokio::spawn(main).await) })));
    Ok(())
}

/// Starts work that may block, and returns its result or its panic. Needs a runtime.
pub(crate) fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> oneshot::Receiver<std::thread::Result<T>> {
    let (done, result) = oneshot::channel();
    submit(Box::new(move || drop(done.send(catch_unwind(AssertUnwindSafe(work))))));
    result
}

fn submit(job: Job) {
    if let Some(relay) = CURRENT.with_borrow(Clone::clone)
        && let state = &mut *lock(&relay.state)
        && state.accepts_jobs()
    {
        state.queue.push_back(job);
        if let Some(waker) = state.waker.take() {
            waker.wake();
        }
        return;
    }
    drop(super::blocking(job));
}

impl Relay {
    /// The loop of both threads. The thread that takes the parked runtime becomes the active one.
    fn alternate(self: Arc<Self>) {
        CURRENT.set(Some(self.clone()));
        let mut state = lock(&self.state);
        while !state.has_ended {
            let Some((runtime, mut main)) = state.parked.take() else {
                state = self.stand_by(state);
                continue;
            };
            drop(state);

            // Run the tasks until a job is accepted, or until the main future ends.
            let job = runtime.block_on(poll_fn(|cx| {
                let mut state = lock(&self.state);
                if !state.queue.is_empty() && state.accepts_jobs() {
                    state.accepts_from = None;
                    return Poll::Ready(state.queue.pop_front());
                }

                state.waker = Some(cx.waker().clone());
                let behind_a_long_job: Vec<Job> = state.queue.drain(..).collect();
                drop(state);
                for job in behind_a_long_job {
                    drop(super::blocking(job));
                }
                main.as_mut().poll(cx).map(|()| None)
            }));

            let Some(job) = job else {
                lock(&self.state).has_ended = true;
                self.changed.notify_all();
                return runtime.shutdown_background();
            };

            // Park the runtime, so that the standby thread can take it if the job lasts.
            let handle = runtime.handle().clone();
            state = lock(&self.state);
            state.parked = Some((runtime, main));
            state.jobs += 1;
            if std::mem::take(&mut state.is_standby_asleep) {
                self.changed.notify_all();
            }
            drop(state);

            let began = Instant::now();
            let _entered = handle.enter();
            job();
            let now = Instant::now();
            state = lock(&self.state);
            state.end_job(began, now);
        }
    }

    /// Returns once a job has lasted a whole check, or the runtime has ended. That job shows as a
    /// runtime that is still parked, with an unchanged count of jobs. If no job has begun during a
    /// check, the thread sleeps until the next one.
    fn stand_by<'a>(&self, mut state: MutexGuard<'a, State>) -> MutexGuard<'a, State> {
        loop {
            let seen = state.jobs;
            let checked = self.changed.wait_timeout(state, CHECK);
            state = checked.unwrap_or_else(PoisonError::into_inner).0;
            if state.has_ended || (state.jobs == seen && state.parked.is_some()) {
                return state;
            }
            if state.jobs == seen {
                state.is_standby_asleep = true;
                state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
            }
        }
    }
}

#[test]
#[ignore = "real threads"]
fn a_job_runs_on_the_active_thread_and_the_other_takes_over() -> io::Result<()> {
    use std::sync::mpsc::channel;
    use std::thread::current;

    let (report, reported) = channel();
    let main = async move {
        let (first, (release, released)) = (current().id(), channel());
        let (begin, begun) = oneshot::channel();
        let job = run(move || (begin.send(current().id()), released.recv()));
        let behind = run(|| ());
        let (of_job, second) = (begun.await, current().id());
        let has_ended = behind.await.is_ok() && release.send(()).is_ok() && job.await.is_ok();
        _ = report.send([of_job == Ok(first), second != first, has_ended]);
    };
    start("relay", Box::pin(main))?;
    assert_eq!(reported.recv_timeout(Duration::from_secs(60)), Ok([true; 3]));
    Ok(())
}
