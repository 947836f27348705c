//! Applies one log entry to a [`StateMachine`] in memory: a due `wake`, the commands, and then
//! `next_wake`.
//!
//! Invariants:
//! - `next_wake` runs at the end of the entry that has changed the state, so its panic names that
//!   entry.
//! - The error of a panic blames a command only if exactly that one can be its cause.
//! - A command that would lose a field is not applied. The entry pauses before it, and no reader
//!   sees the state meanwhile (R77).

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, RwLockWriteGuard};

use super::wake::{failed, panicked, withheld};
use super::{Applied, Codec, Machine, StateMachine, codec, decode_command};
use crate::error::legacy::unencodable_reply;
use crate::error::{Error, Result};
use crate::store::consent::Dropping;
use crate::store::skipping::Handling;
use crate::store::{Command, Panicked, SKIP_REMEDY, panic_text, progress};

impl<M: StateMachine, C: Codec> Machine<M, C> {
    #[inline(always)]
    fn decode_unless_no_op(
        command: &Command<'_>,
    ) -> Result<(Option<M::Command>, Option<Dropping>)> {
        if command.is_no_op {
            return Ok((None, None));
        }
        decode_command::<M::Command, C>(command).map(|(decoded, lost)| (Some(decoded), lost))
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
    /// place of the reply to the command that has caused it. After a [`Pause`], it needs consent, and
    /// passes the number of the commands that are done as `resume`.
    pub(super) fn apply_entry(
        &mut self,
        state: RwLockWriteGuard<'_, Applied<M>>,
        entry: &[Command<'_>],
        resume: Option<usize>,
        replies: &mut Vec<Result<Vec<u8>>>,
    ) -> Result<Option<Box<Pause>>> {
        let done = resume.unwrap_or(0);
        let Some(first) = entry.get(done) else { return Ok(None) };
        let index = first.context.index;
        let earlier_replies = replies.len() - done;
        let pause = |done, lost: Option<Dropping>| {
            lost.filter(|_| resume.is_none()).map(|dropping| Box::new(Pause { done, dropping }))
        };
        let mut step = Step::Apply;

        // Hold the lock for a whole entry, so that an index identifies exactly what a reader saw. A
        // panic poisons it, so no reader sees a half-applied command.
        let applied = catch_unwind(AssertUnwindSafe(|| {
            // The first command is decoded before anything changes, so that its failure leaves the
            // state readable.
            let (mut ahead, lost) = Self::decode_unless_no_op(first)?;
            if let paused @ Some(_) = pause(0, lost) {
                return Ok(paused);
            }
            // The closure owns the guard, so that a panic drops it while it unwinds.
            let mut state = state;
            state.backup = Mutex::default();

            if done == 0 {
                step = Step::Wake;
                self.wake_if_due(&mut state, first);
            } else {
                state.is_torn = false;
            }

            for (command, count) in entry[done..].iter().zip(done + 1..) {
                progress::begin_command();
                step = Step::Apply;
                // One at a time, so that each reuses the memory that the last one has freed.
                let decoded = if count == done + 1 {
                    ahead.take()
                } else {
                    let decoded = Self::decode_unless_no_op(command);
                    match decoded.map(|(decoded, lost)| (decoded, pause(count - 1, lost))) {
                        Ok((decoded, None)) => decoded,
                        stopped => {
                            state.is_torn = true;
                            return stopped.map(|(_, paused)| paused);
                        }
                    }
                };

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
                replies.push(encoded.map_err(|reason| Error::Rejected(unencodable_reply(&reason))));
            }
            state.index = index;
            Ok(None)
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

/// An entry has stopped before a command that would lose a field.
pub(super) struct Pause {
    /// How many of its commands are applied.
    pub(super) done: usize,
    pub(super) dropping: Dropping,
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
