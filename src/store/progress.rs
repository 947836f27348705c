//! Counts the commands of a batch as the library passes them to the program, so that a long batch
//! can be distinguished from a call that hangs.
//!
//! The counter is task-local, because the default methods of `Store` have no other way to the apply
//! task. Counting reads no clock and takes no lock: the event loop samples the counter on its ticks.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

tokio::task_local! {
    static BEGUN: Begun;
}

/// How many commands of the current batch have begun. It stays 0 if the program takes the batch in
/// one call. Only the apply task changes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Begun(Arc<AtomicUsize>);

impl Begun {
    /// Counts the commands that `task` begins.
    pub(crate) fn scope<F: Future>(self, task: F) -> impl Future<Output = F::Output> {
        BEGUN.scope(self, task)
    }

    pub(crate) fn count(&self) -> usize {
        self.0.load(Relaxed)
    }

    #[inline]
    pub(crate) fn reset(&self) {
        self.0.store(0, Relaxed);
    }
}

/// Call it before each command. Outside an apply task it does nothing.
#[inline]
pub(crate) fn begin_command() {
    _ = BEGUN.try_with(|begun| begun.0.store(begun.count().wrapping_add(1), Relaxed));
}
