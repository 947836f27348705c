//! The reads of one database that wait for a thread. A thread that has finished a read takes the
//! next one, if possible in the same view, because starting a thread and opening a view each cost
//! more than a short read.
//!
//! A *view* is a read transaction. A thread for reads needs a permit: see `permits`.
//! `reads` calls `Queue::run` for each read, which takes these steps:
//! 1. It queues the read.
//! 2. If enough threads are at work and making progress, it waits `PATIENCE` for the answer.
//! 3. If no thread has taken the read, it waits for a permit, and starts a thread that begins with
//!    this read.
//!
//! Invariants:
//! - A read gets a view that was opened after the read was queued.
//! - Each caller starts a thread if none takes its read. So a thread may leave at any time, and a
//!   slow read delays another for at most [`PATIENCE`], as long as there is a permit for that.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::permits::{Interrupt, ReadPermits};
use crate::base::lock::lock;
use crate::base::{system, tasks};
use crate::call::reply::clock;
use crate::error::{Error, Result};
use crate::store::panic_text;
use crate::types::Index;

/// How long a read waits for the threads that are at work, before it starts one.
const PATIENCE: Duration = Duration::from_millis(2);
/// After this time a thread takes no further read, and leaves its permit to other databases.
const MAX_STAY: Duration = Duration::from_millis(50);
/// With fewer threads at work than this, which is half of the cores, a read starts a thread at
/// once.
static EAGER_THREADS: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, |n| n.get().div_ceil(2)));

/// The database of a queue.
pub(super) trait Source: Send + Sync + 'static {
    type View;

    /// Returns a view and its index. It blocks.
    fn open(&self, read: &Interrupt) -> Result<(Self::View, Index)>;

    /// Prepares a view for a further read. False if that needs a new one.
    fn reuse(view: &mut Self::View, read: &Interrupt) -> bool;
}

/// A read without the type of its result, so that one queue can hold all reads.
trait Read<S: Source>: Send {
    /// Returns whether it has succeeded.
    fn run(&mut self, source: &S, view: &(S::View, Index)) -> bool;

    /// Sends `error` to the caller, or without one the result of [`Read::run`].
    fn finish(self: Box<Self>, error: Option<Error>);
}

/// A read with the type of its result.
struct Typed<F, R> {
    read: Option<F>,
    result: Result<(R, Index)>,
    caller: oneshot::Sender<Result<(R, Index)>>,
}

impl<S: Source, F: FnOnce(&S, &S::View) -> Result<R> + Send, R: Send> Read<S> for Typed<F, R> {
    fn run(&mut self, source: &S, (view, index): &(S::View, Index)) -> bool {
        let Some(read) = self.read.take() else { return false };
        self.result = read(source, view).map(|value| (value, *index));
        self.result.is_ok()
    }

    fn finish(self: Box<Self>, error: Option<Error>) {
        let result = error.map_or(self.result, Err);
        // The caller may have gone.
        drop(self.caller.send(result));
    }
}

/// A read in the queue, shared by its caller and the thread that takes it.
struct Job<S> {
    /// The reads of a queue are numbered in the order of their arrival.
    number: u64,
    /// None once a thread has taken it, or its caller has gone.
    read: Mutex<Option<Box<dyn Read<S>>>>,
    interrupt: Interrupt,
    /// Set once the read has its view. From then on, the time limit of `Queue::run` no longer
    /// applies.
    has_begun: AtomicBool,
    /// The runtime of its caller. The thread may belong to another runtime, or to none.
    runtime: Option<Handle>,
}

type Taken<S> = (Box<dyn Read<S>>, Arc<Job<S>>);

impl<S> Job<S> {
    fn take(self: Arc<Self>) -> Option<Taken<S>> {
        let read = lock(&self.read).take()?;
        Some((read, self))
    }

    fn waits(&self) -> bool {
        lock(&self.read).is_some()
    }
}

/// The caller's side of a read. Dropping it interrupts the read.
struct Caller<S>(Arc<Job<S>>);

impl<S> Drop for Caller<S> {
    fn drop(&mut self) {
        self.0.interrupt.raise();
        // If no thread has taken the read yet, none will run it.
        drop(self.0.clone().take());
    }
}

pub(super) struct Queue<S> {
    source: Weak<S>,
    permits: Arc<ReadPermits>,
    state: Mutex<State<S>>,
}

struct State<S> {
    jobs: VecDeque<Arc<Job<S>>>,
    last_number: u64,
    /// The number of threads that are at work on this queue.
    threads: usize,
    /// When a thread has last taken a read.
    progressed: Instant,
}

impl<S: Source> Queue<S> {
    pub(super) fn new(source: Weak<S>, permits: Arc<ReadPermits>) -> Arc<Self> {
        let state =
            State { jobs: VecDeque::new(), last_number: 0, threads: 0, progressed: Instant::now() };
        Arc::new(Self { source, permits, state: Mutex::new(state) })
    }

    /// Fails unless `read` begins within `limit`. It then runs for as long as its caller waits.
    pub(super) async fn run<R: Send + 'static>(
        self: &Arc<Self>,
        mut limit: Duration,
        read: impl FnOnce(&S, &S::View) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)> {
        let (caller, mut result) = oneshot::channel();
        // `result` keeps this error if the database is gone before the read runs.
        let read = Typed { read: Some(read), result: Err(Error::ShuttingDown), caller };
        let (caller, is_likely_served) = self.push(Box::new(read));

        // Give the threads that are at work a moment to take the read.
        if is_likely_served && limit > PATIENCE * 2 {
            if let Some(result) = clock::timeout(PATIENCE, &mut result).await {
                return result.unwrap_or(Err(Error::ShuttingDown));
            }
            limit -= PATIENCE;
        }

        // Start a thread once there is a permit, unless another thread answers first. If
        // `start_thread` succeeds, the pattern `Err(..)` does not match, and `select!` goes on
        // waiting for `result`.
        let waited = async {
            tokio::select! {
                biased;
                result = &mut result => result,
                Err(error) = Box::pin(self.start_thread(&caller.0)) => Ok(Err(error)),
            }
        };
        let received = match clock::timeout(limit, waited).await {
            Some(result) => result,
            None if caller.0.has_begun.load(Ordering::Relaxed) => result.await,
            None => return Err(Error::Timeout),
        };
        received.unwrap_or(Err(Error::ShuttingDown))
    }

    /// Queues a read. Also returns whether a thread is likely to take it in a moment.
    fn push(&self, read: Box<dyn Read<S>>) -> (Caller<S>, bool) {
        let now = Instant::now();
        let read = Mutex::new(Some(read));
        let interrupt = Interrupt::default();
        let runtime = Handle::try_current().ok();
        let has_begun = AtomicBool::new(false);

        let mut state = lock(&self.state);
        if state.jobs.len() == state.jobs.capacity() {
            // While all threads hang, nothing else removes the reads that were abandoned.
            state.jobs.retain(|job| job.waits());
            // Room for as many reads again keeps the next pushes from each repeating this scan.
            let room = state.jobs.len();
            state.jobs.reserve(room);
        }

        state.last_number += 1;
        let job = Job { number: state.last_number, read, interrupt, has_begun, runtime };
        let job = Arc::new(job);
        state.jobs.push_back(job.clone());

        let is_likely_served = state.threads >= *EAGER_THREADS && now < state.progressed + PATIENCE;
        (Caller(job), is_likely_served)
    }

    /// Runs a read on a thread that may block, also for a caller outside of tokio.
    async fn start_thread(self: &Arc<Self>, job: &Arc<Job<S>>) -> Result<()> {
        if !job.waits() {
            return Ok(());
        }
        let permit = self.permits.take().await;
        let Some(first) = job.clone().take() else { return Ok(()) };

        let thread = Thread::new(self.clone());
        let work = move || {
            let (last, error) = thread.serve(first);
            // The permit ends before the result is sent, because the caller may then open the
            // database again.
            drop(permit);
            last.finish(error);
        };
        match Handle::try_current() {
            _ if system::is_simulated() => work(),
            Ok(_) => drop(tasks::blocking(work)),
            Err(_) => drop(tasks::service_thread("raftline-read", work)?),
        }
        Ok(())
    }
}

/// A thread that serves a queue. It is counted in `State::threads` until it *leaves*, which means
/// that it takes no further read.
struct Thread<S> {
    queue: Arc<Queue<S>>,
    /// When it must leave. None once it has left.
    end: Option<Instant>,
}

impl<S: Source> Thread<S> {
    fn new(queue: Arc<Queue<S>>) -> Self {
        let now = Instant::now();
        let mut state = lock(&queue.state);
        state.threads += 1;
        state.progressed = now;
        drop(state);

        Self { queue, end: Some(now + MAX_STAY) }
    }

    /// Runs reads until none waits, and releases the database. Returns the last read, whose result
    /// is not sent yet: the caller must call [`Read::finish`].
    fn serve(mut self, (mut read, mut job): Taken<S>) -> (Box<dyn Read<S>>, Option<Error>) {
        let Some(source) = self.queue.source.upgrade() else { return (read, None) };
        // The view of the last read, if that has succeeded.
        let mut kept: Option<(S::View, Index)> = None;
        // The number of the last read that was queued before that view was opened.
        let mut newest = 0;

        loop {
            let ran = catch_unwind(AssertUnwindSafe(|| {
                // A view that is older than the read may lack a write that the read must see.
                kept.take_if(|(view, _)| job.number > newest || !S::reuse(view, &job.interrupt));
                let view = match kept.take() {
                    Some(view) => view,
                    None => {
                        newest = lock(&self.queue.state).last_number;
                        source.open(&job.interrupt)?
                    }
                };

                job.has_begun.store(true, Ordering::Relaxed);
                let _inside = job.runtime.as_ref().map(Handle::enter);
                // The view is kept for the next read only if this read has succeeded.
                kept = read.run(&source, &view).then_some(view);
                Ok(())
            }));
            let panicked = |text| Some(Error::Invalid(format!("the read panicked: {text}")));
            let error = ran.map_or_else(|panic| panicked(panic_text(&*panic)), Result::err);

            let Some(next) = self.next() else { return (read, error) };
            read.finish(error);
            (read, job) = next;
        }
    }

    /// Takes the oldest read, or leaves.
    fn next(&mut self) -> Option<Taken<S>> {
        let now = Instant::now();
        let mut state = lock(&self.queue.state);
        while self.end.is_some_and(|end| now < end)
            && let Some(job) = state.jobs.pop_front()
        {
            if let Some(taken) = job.take() {
                state.progressed = now;
                return Some(taken);
            }
        }

        state.threads -= 1;
        self.end = None;
        None
    }
}

impl<S> Drop for Thread<S> {
    fn drop(&mut self) {
        if self.end.is_some() {
            lock(&self.queue.state).threads -= 1;
        }
    }
}

#[cfg(test)]
#[test]
fn a_view_serves_the_reads_that_were_queued_before_it_until_one_fails() {
    /// The index of a view is its number.
    struct Counter(Mutex<Index>);
    impl Source for Counter {
        type View = ();
        fn open(&self, _: &Interrupt) -> Result<((), Index)> {
            *lock(&self.0) += 1;
            Ok(((), *lock(&self.0)))
        }
        fn reuse((): &mut (), _: &Interrupt) -> bool {
            true
        }
    }
    type Answer<R> = oneshot::Receiver<Result<(R, Index)>>;
    fn push<R: Send + 'static>(
        queue: &Queue<Counter>,
        read: impl FnOnce() -> Result<R> + Send + 'static,
    ) -> (Caller<Counter>, Answer<R>) {
        let ((caller, answer), read) = (oneshot::channel(), Some(|_: &Counter, (): &()| read()));
        (queue.push(Box::new(Typed { read, result: Err(Error::Dropped), caller })).0, answer)
    }
    let source = Arc::new(Counter(Mutex::new(0)));
    let queue = Queue::new(Arc::downgrade(&source), ReadPermits::new(1, None));
    let mut early = [Ok(()), Ok(()), Err(Error::Dropped), Ok(())].map(|r| push(&queue, || r));
    drop(push::<()>(&queue, || panic!("its caller has gone")));
    let (inner, mut thread) = (queue.clone(), Thread::new(queue.clone()));
    let mut last = push(&queue, move || Ok(push(&inner, || Ok(()))));
    thread.end = Some(Instant::now() + Duration::from_secs(3600));
    let first = thread.next().expect("a read");
    let (read, error) = thread.serve(first);
    read.finish(error);
    let index = |(_, answer): &mut (_, Answer<()>)| Some(answer.try_recv().ok()?.ok()?.1);
    assert_eq!(early.each_mut().map(index), [Some(1), Some(1), None, Some(2)]);
    let Ok(Ok((mut late, 2))) = last.1.try_recv() else { panic!("not in the second view") };
    assert_eq!((index(&mut late), lock(&queue.state).threads), (Some(3), 0));
}
