//! Applies one log entry to a [`StateMachine`] in memory: a due `wake`, the commands, and then
//! `next_wake`.
//!
//! Invariants:
//! - `next_wake` runs at the end of the entry that has changed the state, so its panic names that
//!   entry.
//! - The error of a panic blames a command only if exactly that one can be its cause.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::RwLockWriteGuard;

use super::wake::{failed, panicked, withheld};
use super::{Applied, Codec, Machine, StateMachine, codec, decode_command, lost_reply};
use crate::error::{Error, Result};
use crate::store::skipping::Handling;
use crate::store::{Command, Panicked, SKIP_REMEDY, panic_text, progress};

impl<M: StateMachine, C: Codec> Machine<M, C> {
    fn decode_unless_no_op(command: &Command<'_>) -> Result<Option<M::Command>> {
        (!command.is_no_op).then(|| decode_command::<M::Command, C>(command)).transpose()
    }

    /// Calls `wake` if it is due before the entry that begins with this command.
    fn wake_if_due(&mut self, state: &mut Applied<M>, first: &Command<'_>) {
        let deadline = state.deadline();
        let Some(context) = self.journal.wake_before(first, deadline) else { return };
        if withheld(first, deadline).is_some() {
            return;
        }

        if let Some(reply) = state.machine.wake(&context) {
            let (encoded, digest) = codec::encode_reply::<_, C>(&reply, context.protocol);
            self.replies.add(context.index, Some(digest));
            self.journal.woke(context, encoded);
        }
        // If `wake` has left a state on which this panics, no command must be blamed.
        state.deadline = state.machine.next_wake().into();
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
            self.wake_if_due(&mut state, first);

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
                    let reply = state.machine.apply(decoded, &command.context);
                    codec::encode_reply::<_, C>(&reply, command.context.protocol)
                });

                // After a failure, the node applies the commands of the entry one at a time, to
                // find the cause. `next_wake` then runs after each command, and otherwise after the
                // last.
                let is_alone = command.handling == Handling::Alone;
                if is_alone || count == entry.len() {
                    step = Step::NextWake { is_exact: is_alone || count == 1 };
                    state.deadline = state.machine.next_wake().into();
                }

                // A lost reply affects only the caller: the command counts as applied, and the
                // node keeps running.
                self.replies.add(index, Some(digest));
                replies.push(encoded.map_err(|reason| lost_reply("encoded", &reason)));
            }
            state.index = index;
            Ok(())
        }));

        applied.unwrap_or_else(|panic| {
            // Any command of the entry may be the cause, so none of their replies is valid.
            if matches!(step, Step::NextWake { is_exact: false }) {
                replies.truncate(earlier_replies);
            }
            Err(step.error(first, &*panic))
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

impl Step {
    /// The error for a panic in this step of the entry that begins with `first`.
    fn error(self, first: &Command<'_>, panic: &(dyn Any + Send)) -> Error {
        let index = first.context.index;
        let text = panic_text(panic);
        match self {
            Self::Wake => panicked(&first.context, &text),
            Self::Apply => Panicked::error(panic),
            Self::NextWake { is_exact: true } if first.is_no_op => {
                failed(index, format!("next_wake panicked: {text}"))
            }
            Self::NextWake { is_exact: true } => Panicked::error(&format!("in next_wake: {text}")),
            Self::NextWake { is_exact: false } => {
                let reason = format!("next_wake panicked: {text}");
                Error::StoreFailed { index, reason, remedy: SKIP_REMEDY }
            }
        }
    }
}
