//! A small executor that runs the event loop and its helper tasks as one future. Also starts
//! threads.
//!
//! A `TaskSet` has one *main future*, such as the event loop, and any number of *tasks*. To tokio,
//! the whole set is one task. In each *pass*, the set takes over the newly spawned tasks, polls
//! the woken ones, and then polls the main future if that was woken.
//!
//! In any runtime, the tasks run on one thread at a time, wake each other without a system call,
//! and end together. Invariants:
//! - The main future is polled after the woken tasks, as far as tokio's cooperative budget and
//!   [`TASKS_PER_PASS`] allow.
//! - Tasks run in the order in which they were woken. They share the budget of one tokio task. If
//!   one exhausts it, the remaining ones run first in the next turn. The main future is exempt.
//! - If a task panics, only that task ends.
//! - After [`PASSES`] passes, the set yields to the runtime.
//!
//! All work is boxed before it is spawned, because tokio's task code is instantiated for each type.

mod gate;
#[cfg(feature = "client")]
pub(crate) mod relay;
mod scarce;

use std::any::Any;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::net::{SocketAddr, ToSocketAddrs};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::JoinHandle;
use std::time::Duration;
use std::{fmt, io, mem};

use futures::FutureExt;
use futures::future::{AbortHandle, BoxFuture, abortable, maybe_done};
use futures::task::AtomicWaker;
use slab::Slab;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::task::coop::{has_budget_remaining, unconstrained};

use crate::base::lock::lock;
use crate::base::system;
pub(crate) use gate::{Gate, seldom};
pub(crate) use scarce::patient_thread;
#[cfg(feature = "groups")]
pub(crate) use scarce::patiently;

/// Maximum number of polling passes before a [`TaskSet`] yields to the runtime.
const PASSES: usize = 16;
/// Maximum number of tasks that are polled in one pass.
const TASKS_PER_PASS: usize = 64;

/// How long blocking work takes in the simulator.
const SIMULATED_DISK: Duration = Duration::from_millis(2);

// Flags in `State::due`: whether the task set is being polled, and which work is waiting.
// `OTHERS` stands for woken tasks, and `MAIN` for the woken main future.
const POLLING: u8 = 1;
const SPAWNED: u8 = 2;
const OTHERS: u8 = 4;
const MAIN: u8 = 8;

pub(crate) type Task = BoxFuture<'static, ()>;

thread_local! {
    static CURRENT: RefCell<Option<Spawner>> = const { RefCell::new(None) };
}

/// Spawns a task in the caller's [`TaskSet`], or outside one on the current runtime.
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
    spawn_boxed(Box::pin(task))
}

fn spawn_boxed(task: Task) -> AbortHandle {
    let (task, handle) = abortable(task);
    let task = task.map(drop).boxed();
    match CURRENT.with_borrow(Clone::clone) {
        Some(set) => set.spawn(task),
        None => drop(tokio::spawn(task)),
    }
    handle
}

/// Returns a task and the receiver of its result, which closes if the task is dropped or panics.
pub(crate) fn with_result<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> (Task, oneshot::Receiver<T>) {
    let (done, result) = oneshot::channel();
    (Box::pin(async move { drop(done.send(work.await)) }), result)
}

/// Erases the type of a closure, so that the code that spawns it is instantiated less often.
pub(crate) fn boxed<T>(work: impl FnOnce() -> T + Send + 'static) -> Box<dyn FnOnce() -> T + Send> {
    Box::new(work)
}

/// Starts a thread for work that ends by itself. The simulator waits for that end.
///
/// # Errors
/// If the operating system cannot create the thread. The work is dropped then.
pub(crate) fn thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let (running, ended) = system::is_simulated().then(mpsc::channel::<()>).unzip();
    let thread = service_thread(name, move || {
        let _running = running;
        work()
    })?;

    if let Some(ended) = ended {
        // Nothing is ever sent. Once the sender is gone, the thread only has to store its result.
        let _ = ended.recv();
        while !thread.is_finished() {
            std::thread::yield_now();
        }
    }
    Ok(thread)
}

/// As [`thread`], for work that runs until it is stopped.
pub(crate) fn service_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    std::thread::Builder::new().name(name.to_owned()).spawn(boxed(work))
}

/// Starts work on a blocking thread, as a task of this set. It waits if no thread can be started.
pub(crate) fn spawn_blocking(set: &mut JoinSet<()>, work: impl FnOnce() + Send + 'static) {
    if system::is_simulated() {
        work();
    } else if let Err(later) = scarce::in_pool(boxed(work), |work| set.spawn_blocking(work)) {
        set.spawn(later);
    }
}

/// Starts work on a blocking thread, or waits until one can be started. The work continues if the
/// returned future is dropped.
///
/// # Errors
/// A message, if the work panicked or the runtime is shutting down.
pub(crate) fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, String>> {
    let result = erased_blocking(Box::new(move || Box::new(work())));
    async move {
        let result = result.await?.downcast();
        Ok(*result.expect("invariant: the result has the type that the work returns"))
    }
}

type Erased = Box<dyn Any + Send>;

/// [`blocking`], compiled once for all of its callers.
fn erased_blocking(
    work: Box<dyn FnOnce() -> Erased + Send>,
) -> impl Future<Output = Result<Erased, String>> {
    let result = Arc::new(Mutex::new(None));
    let place = result.clone();
    let work = boxed(move || *lock(&place) = Some(work()));

    let ended = if system::is_simulated() {
        tokio::spawn(tokio::time::sleep(SIMULATED_DISK).map(|()| work()).boxed())
    } else {
        scarce::in_pool(work, tokio::task::spawn_blocking).unwrap_or_else(tokio::spawn)
    };

    async move {
        ended.await.map_err(|error| error.to_string())?;
        lock(&result).take().ok_or_else(|| "the blocking task returned no result".to_owned())
    }
}

/// Resolves `host:port`. Unlike tokio's `lookup_host`, it waits if no thread can be started.
pub(crate) async fn resolve(addr: String) -> io::Result<Vec<SocketAddr>> {
    if let Ok(literal) = addr.parse() {
        return Ok(vec![literal]);
    }
    blocking(move || addr.to_socket_addrs().map(Vec::from_iter)).await.map_err(io::Error::other)?
}

/// Runs a few futures concurrently, and returns their results in the same order.
///
/// Each wake-up polls all that are pending. The function of this name in `futures` does the same
/// for up to 30, but also compiles a scheduler for each type of future.
pub(crate) fn join_all<F: Future>(
    futures: impl IntoIterator<Item = F>,
) -> impl Future<Output = Vec<F::Output>> {
    let mut all: Vec<_> = futures.into_iter().map(|future| Box::pin(maybe_done(future))).collect();
    poll_fn(move |context| {
        let mut is_done = true;
        for future in &mut all {
            is_done &= future.as_mut().poll(context).is_ready();
        }
        if !is_done {
            return Poll::Pending;
        }
        Poll::Ready(all.iter_mut().filter_map(|future| future.as_mut().take_output()).collect())
    })
}

/// Yields from the main future to the tasks that it has woken. Unlike tokio's `yield_now`, it makes
/// no system call.
pub(crate) async fn give_way() {
    let mut given = false;
    let once = |context: &mut Context<'_>| {
        if mem::replace(&mut given, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    };
    poll_fn(once).await;
}

/// Adds tasks to a set from any thread. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Spawner(Arc<State>);

struct State {
    /// The flags `POLLING`, `SPAWNED`, `OTHERS` and `MAIN`. 0 means that the set is idle.
    due: AtomicU8,
    /// Wakes the tokio task that runs the set.
    runtime: AtomicWaker,
    /// Tasks that the set has not taken yet. None: the set has ended.
    spawned: Mutex<Option<Vec<Task>>>,
    /// The keys of the tasks that were woken.
    woken: Mutex<VecDeque<usize>>,
}

impl fmt::Debug for Spawner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spawner").finish_non_exhaustive()
    }
}

impl Spawner {
    /// Adds a task to the set. If the set has ended, the task is dropped.
    pub(crate) fn spawn(&self, task: Task) {
        match lock(&self.0.spawned).as_mut() {
            Some(spawned) => spawned.push(task),
            None => return,
        }
        self.mark(SPAWNED);
    }

    /// Runs `call` with this set as the current one, so that [`spawn`] adds tasks to it.
    pub(crate) fn enter<T>(&self, call: impl FnOnce() -> T) -> T {
        let _outer = Outer(CURRENT.replace(Some(self.clone())));
        call()
    }

    /// Sets a flag of `State::due`.
    fn mark(&self, bit: u8) {
        // Wake only an idle set: if a task is woken while it is being polled, tokio wakes another
        // worker for it.
        if self.0.due.fetch_or(bit, Ordering::AcqRel) == 0 {
            self.0.runtime.wake();
        }
    }

    /// Clears a flag of `State::due`, and returns whether it was set.
    fn take(&self, bit: u8) -> bool {
        self.0.due.fetch_and(!bit, Ordering::AcqRel) & bit != 0
    }
}

/// Restores the previous current set when dropped, also after a panic.
struct Outer(Option<Spawner>);

impl Drop for Outer {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Wakes the main future.
impl Wake for Spawner {
    fn wake(self: Arc<Self>) {
        self.mark(MAIN);
    }
}

/// Wakes a task.
struct TaskWaker {
    set: Spawner,
    key: usize,
    is_queued: AtomicBool,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        if !self.is_queued.swap(true, Ordering::AcqRel) {
            lock(&self.set.0.woken).push_back(self.key);
            self.set.mark(OTHERS);
        }
    }
}

/// A task that the set has adopted.
struct Running {
    task: Task,
    task_waker: Arc<TaskWaker>,
    /// `task_waker` in the form that a poll takes.
    waker: Waker,
}

/// Tasks that are polled together with one main future. Dropping the set drops its tasks.
pub(crate) struct TaskSet {
    spawner: Spawner,
    tasks: Slab<Running>,
}

impl TaskSet {
    pub(crate) fn new() -> Self {
        let spawned = Mutex::new(Some(Vec::new()));
        let woken = Mutex::default();
        let state = State { due: MAIN.into(), runtime: AtomicWaker::new(), spawned, woken };
        Self { spawner: Spawner(Arc::new(state)), tasks: Slab::new() }
    }

    pub(crate) fn spawner(&self) -> &Spawner {
        &self.spawner
    }

    /// Runs `main` to completion, and the tasks concurrently with it.
    pub(crate) async fn run(mut self, main: BoxFuture<'_, ()>) {
        let set = self.spawner.clone();
        let state = &set.0;
        let for_main = Waker::from(Arc::new(set.clone()));
        let mut main = unconstrained(main);

        let mut passes = |context: &mut Context<'_>| {
            state.runtime.register(context.waker());
            state.due.fetch_or(POLLING, Ordering::AcqRel);

            for _ in 0..PASSES {
                if set.take(SPAWNED) {
                    self.adopt();
                }
                if set.take(OTHERS) {
                    self.poll_tasks();
                }
                if set.take(MAIN) && main.poll_unpin(&mut Context::from_waker(&for_main)).is_ready()
                {
                    return Poll::Ready(());
                }

                // The set becomes idle only if no work is waiting.
                let to_idle =
                    state.due.compare_exchange(POLLING, 0, Ordering::AcqRel, Ordering::Acquire);
                if to_idle.is_ok() {
                    return Poll::Pending;
                }
                if !has_budget_remaining() {
                    break;
                }
            }

            // Work is left, so yield to the runtime, and ask to be polled again.
            context.waker().wake_by_ref();
            Poll::Pending
        };
        poll_fn(|context| set.enter(|| passes(context))).await;
    }

    /// Takes the tasks that were spawned since the last pass, and queues their first poll.
    fn adopt(&mut self) {
        let spawned = lock(&self.spawner.0.spawned).as_mut().map(mem::take);
        for task in spawned.into_iter().flatten() {
            let set = self.spawner.clone();
            let key = self.tasks.vacant_key();
            let task_waker = Arc::new(TaskWaker { set, key, is_queued: false.into() });
            let waker = task_waker.clone().into();
            self.tasks.insert(Running { task, task_waker: task_waker.clone(), waker });
            task_waker.wake();
        }
    }

    /// Polls the woken tasks. If it stops before the queue is empty, it marks the rest as due.
    fn poll_tasks(&mut self) {
        for _ in (0..TASKS_PER_PASS).take_while(|_| has_budget_remaining()) {
            // Sort the woken tasks to keep simulations deterministic: tokio's `watch` wakes its
            // receivers in a random order, which no seed controls.
            if system::is_simulated() {
                lock(&self.spawner.0.woken).make_contiguous().sort_unstable();
            }
            let Some(key) = lock(&self.spawner.0.woken).pop_front() else { return };
            let Some(Running { task, task_waker, waker }) = self.tasks.get_mut(key) else {
                continue;
            };

            task_waker.is_queued.swap(false, Ordering::AcqRel);
            let polled =
                catch_unwind(AssertUnwindSafe(|| task.poll_unpin(&mut Context::from_waker(waker))));
            if !matches!(polled, Ok(Poll::Pending)) {
                end(self.tasks.remove(key).task);
            }
        }
        self.spawner.mark(OTHERS);
    }
}

/// Drops a task. A panic in its drop is ignored, because the panic hook has reported it.
fn end(task: Task) {
    let _ = catch_unwind(AssertUnwindSafe(|| drop(task)));
}

impl Drop for TaskSet {
    fn drop(&mut self) {
        // The tasks are dropped outside the lock, because their drop may spawn.
        let waiting = lock(&self.spawner.0.spawned).take();
        waiting.into_iter().flatten().for_each(end);
        self.tasks.drain().for_each(|running| end(running.task));
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn a_panic_ends_one_task_and_the_others_end_with_the_set() {
        let set = TaskSet::new();
        let spawner = set.spawner().clone();
        let (endless, mut ended) = with_result(pending::<()>());
        let main = async {
            spawn(endless);
            spawn(async { panic!("as asked") });
            let (task, mut result) = with_result(async { 7 });
            spawn(task);
            give_way().await;
            assert_eq!(result.try_recv(), Ok(7));
        };
        set.run(main.boxed()).await;
        assert_eq!(ended.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        let (late, mut result) = with_result(async {});
        spawner.spawn(late);
        assert_eq!(result.try_recv(), Err(oneshot::error::TryRecvError::Closed));
    }

    #[tokio::test]
    async fn a_busy_set_lets_the_runtime_run() {
        let outside = tokio::spawn(async {});
        let main = async {
            for _ in 0..10 * PASSES {
                give_way().await;
            }
            assert!(outside.is_finished());
        };
        TaskSet::new().run(main.boxed()).await;
    }

    #[tokio::test]
    async fn tasks_that_use_up_the_budget_starve_nobody() {
        let work = |amount| async move {
            for _ in 0..amount {
                tokio::task::coop::consume_budget().await;
            }
        };
        let main = async {
            let [mut greedy, modest, _] = [100_000, 1000, 100_000].map(|amount| {
                let (task, done) = with_result(work(amount));
                spawn(task);
                done
            });
            assert_eq!(modest.await, Ok(()));
            assert_eq!(greedy.try_recv(), Err(oneshot::error::TryRecvError::Empty));
        };
        TaskSet::new().run(main.boxed()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "real threads"]
    async fn no_wake_up_from_another_thread_is_lost() {
        let set = TaskSet::new();
        let spawner = set.spawner().clone();
        tokio::spawn(set.run(pending().boxed()));
        for n in 0..20_000 {
            let (task, result) = with_result(async move { n });
            spawner.spawn(task);
            assert_eq!(result.await, Ok(n));
        }
    }
}
