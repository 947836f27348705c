//! Decides when a typed layer calls `wake`, and applies an entry to a [`StateMachine`] (R38).
//!
//! A *wake* is a call of `wake`, which is due once the agreed time of an entry has reached the
//! deadline that `next_wake` has returned. The [`Journal`] records wakes for the change feed.
//!
//! Invariants:
//! - `wake` runs at most once for an entry, before the first command that the Store gets of it. So
//!   whether and when it runs depends only on the log and its skips.
//! - It never runs for an entry that release 0.2 can read, because that release does not call it.
//! - `next_wake` runs at the end of the entry that has changed the state, so its panic names that
//!   entry.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::RwLockWriteGuard;
use std::time::SystemTime;

use super::{Applied, Codec, Machine, StateMachine, codec, decode_command, lost_reply};
use crate::base::protocol::{REFUSALS, WAKES};
use crate::error::{Error, Result};
use crate::store::skipping::Handling;
use crate::store::wake::{Journal, WakePanicked, fingerprint};
use crate::store::{Command, Context, Panicked, SKIP_REMEDY, panic_text, progress};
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
        // Without a deadline, the `?` returns None. Commands count from 1, so the offset 0 is the
        // wake.
        (is_first && context.protocol >= WAKES && deadline? <= context.time)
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

impl<M: StateMachine, C: Codec> Machine<M, C> {
    fn decode_unless_no_op(command: &Command<'_>) -> Result<Option<M::Command>> {
        (!command.is_no_op).then(|| decode_command::<M::Command, C>(command)).transpose()
    }

    /// Applies the commands of one entry, and appends their replies. The caller appends an error in
    /// place of the reply to the command that has caused it.
    pub(super) fn apply_entry(
        &mut self,
        state: RwLockWriteGuard<'_, Applied<M>>,
        entry: &[Command<'_>],
        replies: &mut Vec<Result<Vec<u8>>>,
    ) -> Result<()> {
        let Some(first) = entry.first() else { return Ok(()) };
        let index = first.context.index;
        let earlier_replies = replies.len();
        let mut step = Step::Apply;

        // Hold the lock for a whole entry, so that an index identifies exactly what a reader saw. A
        // panic poisons it, so no reader sees a half-applied command.
        let applied = catch_unwind(AssertUnwindSafe(|| {
            // The first command is decoded before anything changes, so that its failure leaves the
            // state readable.
            let mut ahead = Self::decode_unless_no_op(first)?;
            // The closure owns the guard, so that a panic drops it while it unwinds.
            let mut state = state;

            step = Step::Wake;
            let deadline = state.deadline();
            let state = &mut *state;
            let machine = &mut state.machine;
            if let Some(context) = self.journal.wake_before(first, deadline)
                && withheld(first, deadline).is_none()
            {
                if let Some(reply) = machine.wake(&context) {
                    let (encoded, digest) = codec::encode_reply::<_, C>(&reply, context.protocol);
                    self.replies.add(index, Some(digest));
                    self.journal.woke(context, encoded);
                }
                // If `wake` has left a state on which this panics, no command must be blamed.
                state.deadline = machine.next_wake().into();
            }

            for (command, count) in entry.iter().zip(1..) {
                progress::begin_command();
                step = Step::Apply;
                // One at a time, so that each reuses the memory that the last one has freed.
                let decoded =
                    if count == 1 { Ok(ahead.take()) } else { Self::decode_unless_no_op(command) };
                if decoded.is_err() {
                    state.is_torn = true;
                }
                let decoded = decoded?;

                // A no-op has no command. It gets an empty reply with the digest 0.
                let (encoded, digest) = decoded.map_or((Ok(Vec::new()), 0), |decoded| {
                    let reply = machine.apply(decoded, &command.context);
                    codec::encode_reply::<_, C>(&reply, command.context.protocol)
                });

                // After a failure, the node applies the commands of the entry one at a time, to
                // find the cause. `next_wake` then runs after each command, and otherwise after the
                // last.
                let is_alone = command.handling == Handling::Alone;
                if is_alone || count == entry.len() {
                    step = Step::NextWake { is_exact: is_alone || count == 1 };
                    state.deadline = machine.next_wake().into();
                }

                // A lost reply affects only the caller: the command counts as applied, and the
                // node keeps running.
                self.replies.add(index, Some(digest));
                replies.push(encoded.map_err(|reason| lost_reply("encoded", &reason)));
            }
            state.index = index;
            Ok(())
        }));

        // The error of a panic blames a command only if exactly that one can be its cause.
        applied.unwrap_or_else(|panic| {
            let text = panic_text(&*panic);
            Err(match step {
                Step::Apply => Panicked::error(&*panic),
                Step::NextWake { is_exact: true } if !first.is_no_op => {
                    Panicked::error(&format!("in next_wake: {text}"))
                }
                Step::NextWake { is_exact: false } => {
                    replies.truncate(earlier_replies);
                    let reason = format!("next_wake panicked: {text}");
                    Error::StoreFailed { index, reason, remedy: SKIP_REMEDY }
                }
                Step::NextWake { .. } => failed(index, format!("next_wake panicked: {text}")),
                Step::Wake => panicked(&first.context, &text),
            })
        })
    }
}

/// The method of the state machine that is running.
#[derive(Clone, Copy)]
enum Step {
    Wake,
    Apply,
    /// `is_exact`: only one command was applied since the last call.
    NextWake {
        is_exact: bool,
    },
}
