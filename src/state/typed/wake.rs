//! Decides when a typed layer calls `wake` (R38). `entry` does so for a state in memory, and
//! `database::batch` for a database.
//!
//! A *wake* is a call of `wake`, which is due once the agreed time of an entry has reached the
//! deadline that `next_wake` has returned. The [`Journal`] records wakes for the change feed.
//!
//! Invariants:
//! - `wake` runs at most once for an entry, before the first command that the Store gets of it. So
//!   whether and when it runs depends only on the log and its skips.
//! - It never runs for an entry below protocol version 3, so such a log replays to the same state.

use std::time::SystemTime;

use crate::base::protocol::{REFUSALS, WAKES};
use crate::error::{Error, Result};
use crate::store::journal::Journal;
use crate::store::wake::skip::{WakePanicked, fingerprint};
use crate::store::{Command, Context};
use crate::types::Index;

const WAKE_REMEDY: &str = "Fix `wake` and restart; nothing is lost. Do not skip the entry, \
    because the deadline stays due and the next entry calls `wake` again. See \
    docs/timers.md#when-wake-is-called";

impl Journal {
    /// The journal of a Store that holds a part of the entry at `index`. The wake of that entry is
    /// past, so `wake_before` will not return it.
    #[cfg(any(feature = "sqlite", feature = "redb"))]
    pub(crate) fn resuming(index: Index) -> Self {
        Self { entry: index, ..Self::default() }
    }

    /// Starts a call of the Store at this entry, or with None an empty one. Forgets all other
    /// entries: the call may continue a split one.
    pub(crate) fn begin(&mut self, index: Option<Index>) {
        self.wakes.retain(|(context, _)| Some(context.index) == index);
        self.repeats.retain(|token| Some(token.index) == index);
    }

    /// Returns the context for `wake`, if that must run before this command. That is so for the
    /// first command of an entry whose time has reached `deadline`. It records the entry as seen,
    /// so a second call for the same entry returns None.
    pub(crate) fn wake_before(
        &mut self,
        command: &Command<'_>,
        deadline: Option<SystemTime>,
    ) -> Option<Context> {
        let context = command.context;
        let is_first = std::mem::replace(&mut self.entry, context.index) != context.index;
        let is_due = deadline.is_some_and(|deadline| deadline <= context.time);
        // Commands count from 1, so the offset 0 is the wake.
        (is_first && context.protocol >= WAKES && is_due)
            .then_some(Context { offset: 0, ..context })
    }

    /// Records the reply of a wake.
    pub(crate) fn woke(&mut self, context: Context, reply: Result<Vec<u8>, String>) {
        self.wakes.push((context, reply));
    }

    /// Records that a command was answered by its idempotency key.
    #[cfg(any(feature = "sqlite", feature = "redb"))]
    pub(crate) fn repeated(&mut self, command: &Command<'_>) {
        self.repeats.push(command.context.token());
    }
}

/// The fatal error for a `wake` that has panicked or failed before the entry at `index`.
pub(crate) fn failed(index: Index, reason: String) -> Error {
    Error::StoreFailed { index, reason, remedy: WAKE_REMEDY }
}

/// The fatal error for a panic in the wake with this context.
pub(crate) fn panicked(context: &Context, text: &str) -> Error {
    let reason = format!("wake panicked: {text}");
    if context.protocol >= REFUSALS {
        Error::fatal(WakePanicked { index: context.index, reason })
    } else {
        failed(context.index, reason)
    }
}

/// Why the wake before this command must not run, although this deadline is due: an operator has
/// skipped the wake with this deadline and program version. None if it may run.
pub(crate) fn withheld(first: &Command<'_>, deadline: Option<SystemTime>) -> Option<&'static str> {
    (fingerprint(deadline?, first.context.program) == first.skipped_wake).then_some(
        "it is skipped by Config::skip_apply, until next_wake changes or Config::program_version rises",
    )
}
