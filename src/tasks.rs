//! Runs the event loop and the small tasks around it as one future.
//!
//! So they take turns on one thread in any runtime, wake each other without a system call, and end together.
//! Invariants:
//! - The main future is polled after the tasks that were woken: what it has queued leaves before its next turn.
//! - If a task panics, only that task ends.
//! - After [`ROUNDS`] rounds, the other tasks of the runtime get their turn.
//!
//! All work is boxed before it is spawned, because the compiler builds tokio's whole task code once for each type.

use std::cell::RefCell;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::{fmt, mem};

use futures::future::{AbortHandle, BoxFuture, abortable};
use futures::stream::FuturesUnordered;
use futures::task::AtomicWaker;
use futures::{FutureExt, StreamExt};
use tokio::sync::oneshot;

use crate::lock::lock;

/// How often the futures of a group are polled in one turn of the runtime, at most.
const ROUNDS: usize = 16;

// The bits of `State::due`.
const POLLING: u8 = 1;
const SPAWNED: u8 = 2;
const OTHERS: u8 = 4;
const MAIN: u8 = 8;

pub(crate) type Task = BoxFuture<'static, ()>;

thread_local! {
    static CURRENT: RefCell<Option<Spawner>> = const { RefCell::new(None) };
}

/// Starts a task in the group of the caller. If the caller is in no group, the task goes to the current runtime.
pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
    spawn_boxed(Box::pin(task))
}

fn spawn_boxed(task: Task) -> AbortHandle {
    let (task, handle) = abortable(task);
    let task = task.map(drop).boxed();
    match CURRENT.with_borrow(Clone::clone) {
        Some(group) => group.spawn(task),
        None => drop(tokio::spawn(task)),
    }
    handle
}

/// A task that does this work, and where its result arrives. If the task is dropped or panics, none does.
pub(crate) fn with_result<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> (Task, oneshot::Receiver<T>) {
    let (done, result) = oneshot::channel();
    (Box::pin(async move { drop(done.send(work.await)) }), result)
}

/// Starts work on a thread that may block. It goes on if the returned future is dropped.
///
/// # Errors
/// In words: the work has panicked, or the runtime ends.
pub(crate) fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, String>> {
    let result = Arc::new(Mutex::new(None));
    let place = result.clone();
    let work: Box<dyn FnOnce() + Send> = Box::new(move || *lock(&place) = Some(work()));
    let ended = tokio::task::spawn_blocking(work);
    async move {
        ended.await.map_err(|error| error.to_string())?;
        lock(&result).take().ok_or_else(|| "the work has left no result".to_owned())
    }
}

/// For the main future: lets the tasks run that it has woken. Unlike tokio's `yield_now`, it makes no system call.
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

/// Adds tasks to a group from any thread. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Spawner(Arc<State>);

struct State {
    due: AtomicU8,
    runtime: AtomicWaker,
    /// Tasks that the group has not taken yet. None: the group has ended.
    spawned: Mutex<Option<Vec<Task>>>,
}

impl fmt::Debug for Spawner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Spawner").finish_non_exhaustive()
    }
}

impl Spawner {
    /// If the group has ended, the task is dropped.
    pub(crate) fn spawn(&self, task: Task) {
        match lock(&self.0.spawned).as_mut() {
            Some(spawned) => spawned.push(task),
            None => return,
        }
        self.mark(SPAWNED);
    }

    /// During this call, [`spawn`] adds to this group.
    pub(crate) fn enter<T>(&self, call: impl FnOnce() -> T) -> T {
        let _outer = Outer(CURRENT.replace(Some(self.clone())));
        call()
    }

    fn mark(&self, bit: u8) {
        // If tokio hears of a task that it is polling, it wakes another worker for it.
        if self.0.due.fetch_or(bit, Ordering::AcqRel) == 0 {
            self.0.runtime.wake();
        }
    }

    fn take(&self, bit: u8) -> bool {
        self.0.due.fetch_and(!bit, Ordering::AcqRel) & bit != 0
    }
}

/// Makes the earlier group the current one again, also after a panic.
struct Outer(Option<Spawner>);

impl Drop for Outer {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Marks a part of a group as due.
struct Bell(Spawner, u8);

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.mark(self.1);
    }
}

/// See the module documentation. Dropping it drops its tasks.
pub(crate) struct Group(Spawner);

impl Group {
    pub(crate) fn new() -> Self {
        let spawned = Mutex::new(Some(Vec::new()));
        Self(Spawner(Arc::new(State { due: MAIN.into(), runtime: AtomicWaker::new(), spawned })))
    }

    pub(crate) fn spawner(&self) -> &Spawner {
        &self.0
    }

    /// Runs `main` to its end, and the tasks beside it.
    pub(crate) async fn run(self, mut main: BoxFuture<'_, ()>) {
        let (group, state) = (&self.0, &self.0.0);
        let [for_others, for_main] =
            [OTHERS, MAIN].map(|bit| Waker::from(Arc::new(Bell(group.clone(), bit))));
        let mut others = FuturesUnordered::new();
        let mut rounds = |context: &mut Context<'_>| {
            state.runtime.register(context.waker());
            state.due.fetch_or(POLLING, Ordering::AcqRel);
            for _ in 0..ROUNDS {
                let has_new = group.take(SPAWNED);
                if has_new {
                    let new = lock(&state.spawned).as_mut().map(mem::take).unwrap_or_default();
                    others
                        .extend(new.into_iter().map(|task| AssertUnwindSafe(task).catch_unwind()));
                }
                if group.take(OTHERS) || has_new {
                    let context = &mut Context::from_waker(&for_others);
                    while let Poll::Ready(Some(_)) = others.poll_next_unpin(context) {}
                }
                if group.take(MAIN)
                    && main.poll_unpin(&mut Context::from_waker(&for_main)).is_ready()
                {
                    return Poll::Ready(());
                }
                if state
                    .due
                    .compare_exchange(POLLING, 0, Ordering::AcqRel, Ordering::Acquire)
                    .is_ok()
                {
                    return Poll::Pending;
                }
            }
            context.waker().wake_by_ref();
            Poll::Pending
        };
        poll_fn(|context| group.enter(|| rounds(context))).await;
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // The tasks are dropped outside the lock, because their drop may spawn.
        let waiting = lock(&self.0.0.spawned).take();
        drop(waiting);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn a_panic_ends_one_task_and_the_others_end_with_the_group() {
        let group = Group::new();
        let spawner = group.spawner().clone();
        let (endless, mut ended) = with_result(pending::<()>());
        let main = async {
            spawn(endless);
            spawn(async { panic!("as asked") });
            let (task, mut result) = with_result(async { 7 });
            spawn(task);
            give_way().await;
            assert_eq!(result.try_recv(), Ok(7));
        };
        group.run(main.boxed()).await;
        assert_eq!(ended.try_recv(), Err(oneshot::error::TryRecvError::Closed));
        let (late, mut result) = with_result(async {});
        spawner.spawn(late);
        assert_eq!(result.try_recv(), Err(oneshot::error::TryRecvError::Closed));
    }

    #[tokio::test]
    async fn a_busy_group_lets_the_runtime_run() {
        let outside = tokio::spawn(async {});
        let main = async {
            for _ in 0..10 * ROUNDS {
                give_way().await;
            }
            assert!(outside.is_finished());
        };
        Group::new().run(main.boxed()).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn no_wake_up_from_another_thread_is_lost() {
        let group = Group::new();
        let spawner = group.spawner().clone();
        tokio::spawn(group.run(pending().boxed()));
        for n in 0..20_000 {
            let (task, result) = with_result(async move { n });
            spawner.spawn(task);
            assert_eq!(result.await, Ok(n));
        }
    }
}
