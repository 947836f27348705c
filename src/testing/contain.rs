//! Catches panics that a test suite expects and reports itself. They are not printed, but their
//! source location is kept.
//!
//! Other panics are printed as usual: output is suppressed only on the thread that runs
//! [`contained`], and only during that call. The panic hook is installed once, wraps the existing
//! one, and is never removed, because that could remove the hook of another test.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::panic::{self, AssertUnwindSafe};
use std::pin::pin;
use std::sync::Once;
use std::task::Poll;

use crate::store::panic_text;

thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
    /// The location of the last suppressed panic on this thread.
    static PLACE: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// A panic that was caught.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Panicked {
    pub(super) text: String,
    /// File, line and column.
    pub(super) place: Option<String>,
}

impl fmt::Display for Panicked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(f, "{} (at {place})", self.text),
            None => f.write_str(&self.text),
        }
    }
}

/// Suppresses or enables panic output on this thread until the value is dropped.
struct Loudness(bool);

impl Loudness {
    fn quiet(quiet: bool) -> Self {
        Self(QUIET.replace(quiet))
    }
}

impl Drop for Loudness {
    fn drop(&mut self) {
        QUIET.set(self.0);
    }
}

fn install() {
    static INSTALLED: Once = Once::new();
    // A thread that is panicking must not change the hook.
    if std::thread::panicking() {
        return;
    }
    INSTALLED.call_once(|| {
        let others = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            // The thread-local is gone while a thread exits. Its panics are then printed.
            if QUIET.try_with(Cell::get).unwrap_or(false) {
                // With `/` on Windows, too, because the simulator compares the path.
                let place = info.location().map(|at| at.to_string().replace('\\', "/"));
                _ = PLACE.try_with(|last| last.replace(place));
            } else {
                others(info);
            }
        }));
    });
}

/// Runs `work`. A panic is returned instead of printed.
pub(super) fn contained<T>(work: impl FnOnce() -> T) -> Result<T, Panicked> {
    install();
    let _quiet = Loudness::quiet(true);
    PLACE.take();
    panic::catch_unwind(AssertUnwindSafe(work))
        .map_err(|panic| Panicked { text: panic_text(&*panic), place: PLACE.take() })
}

/// Like [`contained`], for a future. Between polls, panics on its thread are printed as usual.
pub(super) async fn contained_future<F: Future>(call: F) -> Result<F::Output, Panicked> {
    let mut call = pin!(call);
    std::future::poll_fn(move |context| match contained(|| call.as_mut().poll(context)) {
        Ok(Poll::Pending) => Poll::Pending,
        Ok(Poll::Ready(output)) => Poll::Ready(Ok(output)),
        Err(panicked) => Poll::Ready(Err(panicked)),
    })
    .await
}

/// Runs `work` so that its panics are printed, even inside of [`contained`].
pub(super) fn uncontained<T>(work: impl FnOnce() -> T) -> T {
    let _loud = Loudness::quiet(false);
    work()
}

/// The location of the last contained panic, even if other code has caught it in between.
pub(super) fn last_place() -> Option<String> {
    PLACE.take()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// Counts the panics that reach the hook that was installed before.
    fn heard(work: impl FnOnce()) -> u64 {
        static HEARD: AtomicU64 = AtomicU64::new(0);
        static LISTEN: Once = Once::new();
        install();
        // This hook wraps ours, so it runs first and counts every panic that ours would forward.
        LISTEN.call_once(|| {
            let ours = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                let mine =
                    info.payload().downcast_ref::<&str>().is_some_and(|t| t.contains("heard"));
                if mine && !QUIET.get() {
                    HEARD.fetch_add(1, Ordering::Relaxed);
                } else {
                    ours(info);
                }
            }));
        });
        let before = HEARD.load(Ordering::Relaxed);
        work();
        HEARD.load(Ordering::Relaxed) - before
    }

    #[test]
    fn a_contained_panic_is_returned_and_no_other_is_suppressed() {
        let caught = contained(|| panic!("as it must")).expect_err("a panic");
        assert_eq!(caught.text, "as it must");
        assert!(caught.place.is_some_and(|p| p.contains("contain.rs:")), "it says where");
        let others = heard(|| {
            let inside = contained(|| {
                _ = std::thread::spawn(|| panic!("heard: another thread")).join();
                uncontained(|| panic::catch_unwind(|| panic!("heard: not ours")).is_err())
            });
            assert_eq!(inside, Ok(true));
            _ = panic::catch_unwind(|| panic!("heard: behind it"));
        });
        assert_eq!(others, 3, "panics of others go to the hook that was there");
    }

    #[tokio::test]
    async fn a_future_is_contained_while_it_is_polled_only() {
        let call = async {
            tokio::task::yield_now().await;
            assert!(QUIET.get());
            panic!("as it must")
        };
        let (caught, loud) = tokio::join!(contained_future(call), async { !QUIET.get() });
        let caught: Result<(), _> = caught;
        assert_eq!(caught.expect_err("a panic").text, "as it must");
        assert!(loud, "a task beside it is not contained");
    }
}
