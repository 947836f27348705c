//! Timeouts for calls from any thread: outside tokio, or in a tokio runtime without timers, where
//! tokio's own timers would panic.
//!
//! Calls use `timeout` and `sleep`. Each call that has to wait registers an *alarm*, which is its
//! deadline and its waker, with the timer thread.
//!
//! One thread per process handles all timeouts. The first call that has to wait starts it.
//! Invariants:
//! - A call does not wake the thread. The thread sleeps until the earliest deadline that was set,
//!   even if that call has long been answered. So it wakes up once per timeout, not once per call.
//! - Timeouts do not depend on a runtime of the caller or of a node.
//! - If the system cannot start the thread, a wait ends at once, because every call must end.

use crate::base::lock::lock;
use crate::base::{system, tasks};
use std::future::{Future, pending, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use slab::Slab;
use tokio::runtime::{Builder, Handle};
use tokio::sync::Notify;

#[cfg(not(any(test, feature = "testing")))]
pub(crate) use std::time::Instant as Time;

/// An `Instant` of the clock that [`timeout`] uses. A test that pauses tokio's clock outside of a
/// simulation has real nodes, so the deadlines of its calls must stay real.
#[cfg(any(test, feature = "testing"))]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Time(Instant);

#[cfg(any(test, feature = "testing"))]
impl Time {
    pub(crate) fn now() -> Self {
        Self(if is_paused() { tokio::time::Instant::now().into_std() } else { Instant::now() })
    }

    pub(crate) fn elapsed(&self) -> Duration {
        Self::now().0.saturating_duration_since(self.0)
    }

    pub(crate) fn checked_add(&self, time: Duration) -> Option<Self> {
        self.0.checked_add(time).map(Self)
    }

    pub(crate) fn saturating_duration_since(&self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

#[cfg(any(test, feature = "testing"))]
impl std::ops::Add<Duration> for Time {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self(self.0 + time)
    }
}

/// The longest wait. Longer ones are shortened to this.
const LONGEST: Duration = Duration::from_secs(30 * 365 * 86_400);

#[cfg(any(test, feature = "internal"))]
thread_local! {
    /// Set by `testing::time_out_by_tokio_clock`.
    pub(crate) static FOLLOWS_TOKIO: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// Whether a test or the simulator controls the time, through tokio's clock.
fn is_paused() -> bool {
    #[cfg(any(test, feature = "internal"))]
    if FOLLOWS_TOKIO.get() {
        return true;
    }
    // A unit test inside a tokio runtime uses tokio's clock, and so does every simulation.
    cfg!(test) && Handle::try_current().is_ok() || system::is_simulated()
}

/// The output of the future, or None if this time passes first.
///
/// # Cancel safety
/// The same as for the future.
pub(crate) async fn timeout<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    #[cfg(any(test, feature = "testing"))]
    if is_paused() {
        return tokio::time::timeout(limit, future).await.ok();
    }
    within(limit, future).await
}

/// Waits for this time.
pub(crate) async fn sleep(time: Duration) {
    let _: Option<()> = timeout(time, pending()).await;
}

/// Awaits a future that uses tokio's timers, even if the caller's runtime has none.
///
/// # Cancel safety
/// The same as for the future.
pub(crate) async fn with_timers<F: Future>(future: F) -> F::Output {
    if is_paused() {
        return future.await;
    }
    // Without the timer thread, the future has to rely on the caller's runtime.
    let Some(clock) = clock() else { return future.await };
    let mut future = pin!(future);
    poll_fn(|cx| {
        // The timers that the future creates in this poll belong to the timer thread's runtime.
        let _inside = clock.runtime.enter();
        future.as_mut().poll(cx)
    })
    .await
}

/// As [`timeout`], always on the clock of the process.
async fn within<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    let mut alarm = Alarm { at: Instant::now() + limit.min(LONGEST), set: None };
    poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending if limit.is_zero() => Poll::Ready(None),
        Poll::Pending => alarm.poll(cx).map(|()| None),
    })
    .await
}

/// The timer thread: its tokio runtime, and the deadlines that it watches.
struct Clock {
    runtime: Handle,
    alarms: Arc<Alarms>,
}

/// The clock of the process. None if its thread cannot be started.
fn clock() -> Option<&'static Clock> {
    static CLOCK: OnceLock<Clock> = OnceLock::new();
    static STARTING: Mutex<()> = Mutex::new(());
    if let Some(clock) = CLOCK.get() {
        return Some(clock);
    }

    let _one_at_a_time = lock(&STARTING);
    if CLOCK.get().is_none() {
        // Cannot fail: it is not set yet, and the lock keeps other threads from setting it.
        let _ = CLOCK.set(start().ok()?);
    }
    CLOCK.get()
}

fn start() -> std::io::Result<Clock> {
    let runtime = Builder::new_current_thread().enable_time().build()?;
    let clock = Clock { runtime: runtime.handle().clone(), alarms: Arc::default() };
    let alarms = clock.alarms.clone();
    tasks::thread("raftline-clock", move || runtime.block_on(alarms.ring()))?;
    Ok(clock)
}

/// The pending deadlines. Nearly all calls finish in time, so they are kept unsorted: that makes a
/// call cheap, and the thread scans them all when a deadline passes.
#[derive(Default)]
struct Alarms {
    state: Mutex<State>,
    /// Wakes the thread when a new deadline is earlier than the one it sleeps for.
    earlier: Notify,
}

#[derive(Default)]
struct State {
    /// Each deadline, and its waker until it has fired.
    waiting: Slab<(Instant, Option<Waker>)>,
    /// The time until which the thread sleeps. None: until an alarm is set.
    until: Option<Instant>,
}

impl Alarms {
    /// The loop of the timer thread: wakes each waiter when its deadline passes. Never returns.
    async fn ring(&self) {
        loop {
            let until = self.lock().until;
            let earlier = self.earlier.notified();
            let Some(until) = until else {
                earlier.await;
                continue;
            };
            if tokio::time::timeout_at(until.into(), earlier).await.is_err() {
                self.wake(Instant::now());
            }
        }
    }

    /// Wakes the waiters whose deadlines have passed, and sets the time of the next scan.
    fn wake(&self, now: Instant) {
        let mut state = self.lock();
        let mut due = Vec::new();
        let mut next_deadline = None::<Instant>;
        for (_, (at, waker)) in &mut state.waiting {
            if *at <= now {
                due.extend(waker.take());
            } else {
                next_deadline = Some(next_deadline.map_or(*at, |next| next.min(*at)));
            }
        }

        state.until = next_deadline;
        drop(state);

        for waker in due {
            // The wakers belong to the callers' executors. If one panics, the other waits must
            // still end.
            let _ = catch_unwind(AssertUnwindSafe(|| waker.wake()));
        }
    }

    /// Adds an alarm, or replaces the waker of the alarm with this key. Returns the key, with which
    /// the caller must remove the alarm.
    fn set(&self, at: Instant, key: Option<usize>, waker: Waker) -> usize {
        let mut state = self.lock();
        let key = key.unwrap_or_else(|| state.waiting.insert((at, None)));
        let old_waker = state.waiting.get_mut(key).and_then(|(_, old)| old.replace(waker));
        let is_earliest = state.until.is_none_or(|until| at < until);
        if is_earliest {
            state.until = Some(at);
        }
        drop(state);

        // Drop the old waker outside the lock. It may be the last reference to a task, and dropping
        // the task drops its other alarms, which take the same lock.
        drop(old_waker);
        if is_earliest {
            self.earlier.notify_one();
        }
        key
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

/// One wait. Dropping it removes its alarm.
struct Alarm {
    at: Instant,
    /// The clock and the alarm's key in [`State::waiting`]. None before the first poll.
    set: Option<(&'static Clock, usize)>,
}

impl Alarm {
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // The first poll comes right after the deadline was computed, so it need not read the
        // clock.
        if self.set.is_some() && Instant::now() >= self.at {
            return Poll::Ready(());
        }

        // If the timer thread cannot be started, the wait ends at once.
        let Some(clock) = self.set.map(|(clock, _)| clock).or_else(clock) else {
            return Poll::Ready(());
        };
        let key = self.set.map(|(_, key)| key);
        let key = clock.alarms.set(self.at, key, cx.waker().clone());
        self.set = Some((clock, key));
        Poll::Pending
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        if let Some((clock, key)) = self.set {
            let waker = clock.alarms.lock().waiting.try_remove(key);
            // Drop the waker outside the lock. It may be the last reference to a task, and dropping
            // the task drops its other alarms, which take the same lock.
            drop(waker);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;

    #[test]
    fn a_deadline_needs_no_runtime() {
        assert_eq!(block_on(timeout(Duration::from_millis(1), pending::<()>())), None);
        assert_eq!(block_on(timeout(Duration::MAX, async { 7 })), Some(7));
        let nested = timeout(Duration::from_millis(1), sleep(Duration::from_secs(3600)));
        assert_eq!(block_on(nested), None);
    }

    #[test]
    fn a_deadline_needs_no_timers_of_the_runtime() {
        let bare = Builder::new_current_thread().build().expect("a runtime");
        assert_eq!(bare.block_on(within(Duration::from_millis(1), pending::<()>())), None);
    }

    #[test]
    fn timers_of_tokio_work_without_a_runtime() {
        let slept = async {
            tokio::time::sleep(Duration::from_millis(1)).await;
            7
        };
        assert_eq!(block_on(with_timers(slept)), 7);
    }

    /// A new deadline wakes the thread only if the thread would otherwise wake up too late for it.
    /// After a call is answered, the thread keeps sleeping, and the next call does not wake it
    /// either.
    #[test]
    fn calls_that_are_answered_do_not_wake_the_thread() {
        let alarms = Alarms::default();
        let is_woken = || futures::FutureExt::now_or_never(alarms.earlier.notified()).is_some();
        let first = Instant::now() + Duration::from_secs(10);
        let set = |at| {
            let number = alarms.set(at, None, Waker::noop().clone());
            alarms.lock().waiting.try_remove(number).expect("it waits");
        };
        set(first);
        assert!(is_woken(), "the first wakes it");
        for later in 0..1000 {
            set(first + Duration::from_millis(later));
        }
        assert!(!is_woken());
        set(first - Duration::from_secs(1));
        assert!(is_woken(), "an earlier deadline does");
        alarms.wake(first);
        set(first + Duration::from_secs(1));
        assert!(is_woken(), "it had nothing to wait for");
    }
}
