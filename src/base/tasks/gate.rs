//! Skips the polls of a future that nothing has woken.
//!
//! A task polls all that it waits for, whichever of them woke it. For a timer, a socket or a
//! channel, that costs a hundred instructions or more, and a busy task pays it for every message.
//!
//! A `Gate` stands in front of one such future, and polls it with a waker of its own. The gate
//! *closes* when the future is pending, and *opens* when that waker is woken. While it is closed, a
//! poll returns `Pending` without touching the future.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};

use crate::base::lock::lock;

/// Awaits a future that is rarely ready, beside one that often is.
pub(crate) async fn seldom<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let mut gate = Gate::new();
    poll_fn(|context| gate.poll(context, |context| future.as_mut().poll(context))).await
}

/// Opens when its waker is woken, and passes the wake-up on to the task. A new gate is open.
#[derive(Debug)]
pub(crate) struct Gate {
    shared: Arc<Latch>,
    waker: Waker,
    /// A copy of `Latch::task`, which can be compared without the lock.
    task: Waker,
}

/// The state behind the gate's waker: whether the gate is open, and the task to wake.
#[derive(Debug)]
struct Latch {
    is_open: AtomicBool,
    task: Mutex<Waker>,
}

impl Wake for Latch {
    fn wake(self: Arc<Self>) {
        self.is_open.store(true, Ordering::Release);
        let task = lock(&self.task).clone();
        task.wake();
    }
}

impl Gate {
    pub(crate) fn new() -> Self {
        let task = Waker::noop().clone();
        let shared = Arc::new(Latch { is_open: true.into(), task: Mutex::new(task.clone()) });
        Self { waker: shared.clone().into(), shared, task }
    }

    /// Calls `poll` if the gate is open. It stays open unless the result is pending.
    #[inline]
    pub(crate) fn poll<T>(
        &mut self,
        context: &Context<'_>,
        poll: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        if !self.pass(context) {
            return Poll::Pending;
        }
        let polled = poll(&mut Context::from_waker(&self.waker));
        if polled.is_ready() {
            self.open();
        }
        polled
    }

    /// Closes the gate, and returns whether it was open. The task is woken when it opens again.
    #[inline]
    pub(crate) fn pass(&mut self, context: &Context<'_>) -> bool {
        if !self.task.will_wake(context.waker()) {
            self.set_task(context.waker());
        }
        let is_open = &self.shared.is_open;
        // The load spares a closed gate the more expensive swap.
        is_open.load(Ordering::Acquire) && is_open.swap(false, Ordering::AcqRel)
    }

    #[cold]
    fn set_task(&mut self, task: &Waker) {
        self.task = task.clone();
        *lock(&self.shared.task) = task.clone();
    }

    /// Opens the gate without a wake-up, because what is behind it has changed.
    pub(crate) fn open(&mut self) {
        self.shared.is_open.store(true, Ordering::Release);
    }

    pub(crate) fn waker(&self) -> &Waker {
        &self.waker
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_future_is_polled_again_only_after_it_was_woken() {
        let ((send, mut receive), polls) = (oneshot::channel(), Cell::new(0));
        let mut counted = pin!(seldom(poll_fn(|context| {
            polls.set(polls.get() + 1);
            receive.poll_unpin(context)
        })));
        for _ in 0..3 {
            assert!(futures::poll!(&mut counted).is_pending());
        }
        assert_eq!((polls.get(), send.send(7)), (1, Ok(())));
        assert_eq!(counted.await, Ok(7));
    }

    #[test]
    fn a_closed_gate_wakes_the_task_that_polled_it_last() {
        let [mut gate, mut first, mut last] = [(); 3].map(|()| Gate::new());
        let nobody = Context::from_waker(Waker::noop());
        for task in [&mut first, &mut last] {
            task.pass(&nobody);
            gate.pass(&Context::from_waker(task.waker()));
        }
        gate.waker().wake_by_ref();
        assert_eq!([first.pass(&nobody), last.pass(&nobody)], [false, true]);
    }
}
