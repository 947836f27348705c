//! Shows other threads which call a database is running, and lets them end one that hangs.
//!
//! The SQLite state brackets each call of the program's code with `Calls::begin`, and asks
//! `Calls::interrupts` while SQL runs. The event loop reads `Calls::running` to report a hang, and
//! `Calls::stop` is called when the replica stops.
//!
//! Invariants:
//! - A call is interrupted only when its replica stops, so no clock decides a reply.
//! - Nothing is committed after an interrupt, even if the program has discarded the error.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::store::Context;
use crate::types::Index;

/// A command, a migration, `wake` or `next_wake`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    /// The entry of a command or a migration, and its position there, from 1.
    pub(crate) command: Option<(Index, u32)>,
    pub(crate) began: Instant,
}

/// The calls of one database.
#[derive(Debug, Default)]
pub(crate) struct Calls {
    running: Mutex<Option<Call>>,
    /// How long a call may take, once the replica stops.
    limit: OnceLock<Duration>,
    /// The first call that was interrupted.
    interrupted: OnceLock<Call>,
    /// Whether the stop has ended a wait, for which no command is to blame.
    has_given_up: AtomicBool,
}

/// Dropping it ends the call.
#[must_use]
pub(crate) struct Running(Arc<Calls>);

impl Drop for Running {
    fn drop(&mut self) {
        *lock(&self.0.running) = None;
    }
}

impl Calls {
    /// Shows a call as running until the guard is dropped. `command` is None for `wake` and
    /// `next_wake`.
    pub(crate) fn begin(self: &Arc<Self>, command: Option<&Context>) -> Running {
        let command = command.map(|context| (context.index, context.offset));
        *lock(&self.running) = Some(Call { command, began: Instant::now() });
        Running(self.clone())
    }

    /// The call that was interrupted, or else the one in progress.
    pub(crate) fn running(&self) -> Option<Call> {
        let running = *lock(&self.running);
        self.interrupted.get().copied().or(running)
    }

    /// From now on, interrupts a call that has taken longer than `limit`.
    pub(crate) fn stop(&self, limit: Duration) {
        self.limit.get_or_init(|| limit);
    }

    /// The database asks this while it computes, and fails its statement if the answer is true.
    pub(crate) fn interrupts(&self) -> bool {
        let Some(limit) = self.limit.get() else { return false };
        let overdue = lock(&self.running).filter(|call| call.began.elapsed() > *limit);
        let Some(call) = overdue else { return false };

        // Only the first interrupted call is recorded.
        let _ = self.interrupted.set(call);
        true
    }

    /// Sleeps while the process lacks a resource. The running call then counts as just begun, so that
    /// it is not taken for a hang. Returns false, which interrupts it, if the replica stops.
    pub(crate) fn pause(&self, time: Duration) -> bool {
        if self.limit.get().is_some() {
            self.has_given_up.store(true, Ordering::Relaxed);
            return false;
        }
        let call = lock(&self.running).take();
        std::thread::sleep(time);
        *lock(&self.running) = call.map(|call| Call { began: Instant::now(), ..call });
        true
    }

    /// Call it before each commit.
    ///
    /// # Errors
    /// `ShuttingDown` if a call was interrupted.
    pub(crate) fn check(&self) -> Result<()> {
        if self.has_given_up.load(Ordering::Relaxed) {
            return Err(Error::ShuttingDown);
        }
        self.interrupted.get().map_or(Ok(()), |_| Err(Error::ShuttingDown))
    }
}
