//! Applies a batch of commands in as few transactions as the backend allows.
//!
//! `Database::apply` calls `Progress::apply` with the commands of one or more entries. A *refusal*
//! is an error that every replica gets, and that becomes the reply. A *wake* is a call of the state
//! machine's timer, which runs before the commands of an entry once the *deadline* is due. The
//! *mark* is the position in the log that each commit stores.
//!
//! For example, a batch has the commands A, B and C, and the backend cannot undo B alone:
//! 1. The first attempt applies A. B is refused, so the transaction is dropped.
//! 2. The second attempt applies A again, and records the refusal of B without running B.
//! 3. If the backend asks for a commit now, as redb does, C gets a transaction of its own.
//!
//! Invariant: a refused command leaves nothing but the outcome for its key, and a refused wake
//! nothing at all. If the backend can only undo one together with the whole transaction, the
//! transaction is *aborted*, and a new attempt runs with that command or wake refused in advance.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::SystemTime;

use super::keys::Keys;
use super::{Backend, Outcome, RESERVED, Transaction, Writer, postponed};
use crate::base::protocol::DATABASE_RULES;
use crate::error::legacy::unencodable_reply;
use crate::error::{Error, Result};
use crate::state::typed::codec::encode_reply;
use crate::state::typed::{Codec, decode_command, wake};
use crate::store::digest::{CommandHasher, ReplyDigests};
use crate::store::durable::Mark;
use crate::store::journal::Journal;
use crate::store::progress::begin_command;
use crate::store::skipping::{FITS_NOWHERE, UNDER_KEY, WAKE};
use crate::store::space::{OutOfSpace, Room};
use crate::store::{Command, Context, panic_text};
use crate::types::Index;
use crate::types::digest::mix_bytes;
use crate::types::generated_key;

/// What the layer knows about the last commit.
#[derive(Clone, Default)]
pub(super) struct Progress {
    /// The last result of `next_wake`.
    pub(super) deadline: Option<SystemTime>,
    /// The digests of the replies in the last batch, which the replicas compare.
    pub(super) replies: ReplyDigests,
    /// The wakes and the repeated keys of the last batch, for the change feed.
    pub(super) journal: Journal,
    /// Why `next_wake` was refused, or why the last wake was refused or withheld while its deadline
    /// is still due. The health of the node shows it.
    pub(super) refused_wake: Option<String>,
    /// [`Keys::oldest_if_full`], after the last transaction that used the keys.
    pub(super) oldest_key_if_full: Option<u64>,
}

/// How far a batch has come, also if it has failed.
#[derive(Default)]
pub(super) struct Reached {
    /// The outcomes of the committed commands, and their mark.
    pub(super) outcomes: Vec<Outcome>,
    pub(super) mark: Option<Mark>,
    /// The position in its entry of the running command, from `position_to_refuse`, or `WAKE`.
    /// After a lack of space, it names the call that did not fit. None outside of these calls.
    pub(super) position: Option<u32>,
}

impl Progress {
    /// The progress of a database that was opened or restored with this mark.
    pub(super) fn at<T: Backend>(mark: Option<Mark>, writer: &mut T::Writer) -> Result<Self> {
        // A partial mark means that the database holds the first commands of the next entry. The
        // wake of that entry is then past, and the journal keeps it from running again.
        let resumed = mark.filter(|mark| mark.is_partial());
        let journal = resumed.map(|mark| Journal::resuming(mark.index() + 1)).unwrap_or_default();

        let mut tx = writer.begin()?;
        // When the database is opened, this runs on the caller's thread.
        let deadline = catch_unwind(AssertUnwindSafe(|| tx.next_wake())).map_err(|panic| {
            Error::fatal(format!("next_wake panicked: {}", panic_text(&*panic)))
        })?;

        let mut progress = Self { journal, ..Self::default() };
        progress.set_deadline(deadline, DATABASE_RULES)?;
        Ok(progress)
    }

    /// Takes the result of `next_wake`, and returns false for a refusal. That stops the timers until
    /// a command removes its cause (R53).
    fn set_deadline(&mut self, found: Result<Option<SystemTime>>, protocol: u32) -> Result<bool> {
        let Err(Error::Rejected(reason)) = found else {
            self.deadline = found?;
            return Ok(true);
        };
        let reason = format!("next_wake failed: {reason}");
        if protocol < DATABASE_RULES {
            return Err(Error::fatal(reason));
        }

        self.deadline = None;
        self.refused_wake = Some(reason);
        Ok(false)
    }

    /// Forgets the wakes and reply digests of the last batch, except those of the entry at `index`.
    /// An entry may be split over several calls, and their results are reported together.
    pub(super) fn begin(&mut self, index: Option<Index>) {
        self.journal.begin(index);
        // No entry has the index 0, so None keeps nothing.
        self.replies.keep_only(index.unwrap_or(0));
    }

    /// Applies and commits a batch. Each pass of the loop is one transaction, which works on a copy
    /// of the progress, so that a transaction that is dropped leaves no trace. `decoded` has a place
    /// for each command, which saves decoding it for its first attempt.
    pub(super) fn apply<T: Backend, C: Codec>(
        &mut self,
        writer: &mut T::Writer,
        batch: &[Command<'_>],
        decoded: &mut [Option<T::Command>],
        mark: Mark,
        hasher: Option<CommandHasher>,
        reached: &mut Reached,
    ) -> Result<()> {
        let mut refused = BTreeMap::new();
        let mut rest = batch;
        loop {
            let mut attempt = Attempt {
                tx: writer.begin()?,
                progress: self.clone(),
                keys: Keys::new(hasher),
                outcomes: Vec::new(),
                is_repeated: false,
                refused: &mut refused,
                position: &mut reached.position,
            };
            let can_commit =
                attempt.apply_batch::<T, C>(rest, &mut decoded[batch.len() - rest.len()..])?;
            if !can_commit {
                continue;
            }

            // The braces move the whole attempt, which ends its borrows.
            let Attempt { mut tx, mut progress, keys, outcomes, .. } = { attempt };
            let (done, left) = rest.split_at(outcomes.len());
            reached.position = None;
            if keys.are_used() {
                progress.oldest_key_if_full = keys.oldest_if_full(&mut tx)?;
            }
            keys.save(&mut tx)?;

            // If commands are left, the transaction gets the mark of its last command.
            let split = done.last().zip(left.first());
            let part_mark = split.map(|(last, next)| mark.between(&last.context, &next.context));
            let committed = match part_mark {
                Some(part) => tx.commit_part(part),
                None => tx.commit(mark, false),
            };
            // SQLite may refuse a commit that would lack checksums, and then wants the same
            // commands in a new transaction.
            if committed.is_err() && writer.wants_repeat() {
                writer.recover()?;
                continue;
            }
            committed?;

            reached.mark = part_mark.or(Some(mark));
            *self = progress;
            rest = left;
            reached.outcomes.extend(outcomes);
            refused.clear();
            if rest.is_empty() {
                return Ok(());
            }
        }
    }
}

/// A call that can be refused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Wake(Index),
    /// By its position in the transaction.
    Command(usize),
}

/// One transaction for a batch.
struct Attempt<'a, X> {
    tx: X,
    progress: Progress,
    keys: Keys,
    outcomes: Vec<Outcome>,
    /// Whether this attempt has reached one of `refused`, and so has repeated an aborted attempt.
    is_repeated: bool,
    /// The refusals that have aborted earlier attempts.
    refused: &'a mut BTreeMap<Step, String>,
    /// [`Reached::position`].
    position: &'a mut Option<u32>,
}

impl<X> Attempt<'_, X> {
    /// Applies commands until the transaction should end. Returns false if a refusal has aborted it.
    fn apply_batch<T: Backend, C: Codec>(
        &mut self,
        batch: &[Command<'_>],
        decoded: &mut [Option<T::Command>],
    ) -> Result<bool>
    where
        X: Transaction<T>,
    {
        if batch.is_empty() {
            // The rest of an entry is refused, and its committed part may have moved the deadline.
            self.progress.set_deadline(self.tx.next_wake(), DATABASE_RULES)?;
        }

        for entry in batch.chunk_by(|a, b| a.context.index == b.context.index) {
            let Some(first) = entry.first() else { continue };
            let Context { protocol, time, .. } = first.context;
            self.tx.begin_entry(first)?;

            // A wake that is due runs before the commands of the entry (R38).
            if let Some(context) = self.progress.journal.wake_before(first, self.progress.deadline)
            {
                *self.position = None;
                let postponement = postponed::reason(&mut self.tx, first, self.progress.deadline)?;
                *self.position = Some(WAKE);
                let why_not =
                    postponement.or_else(|| wake::withheld(first, self.progress.deadline));
                if let Some(reason) = why_not {
                    self.progress.refused_wake = Some(reason.to_owned());
                } else {
                    if !self.wake::<T, C>(context)? {
                        return Ok(false);
                    }
                    self.check_space::<T>(first)?;
                }
            }

            for (count, command) in (1..).zip(entry) {
                begin_command();
                *self.position = Some(position_to_refuse(command));
                let decoded = decoded[self.outcomes.len()].take();
                let Some(outcome) = self.apply_once::<T, C>(command, decoded)? else {
                    return Ok(false);
                };
                self.check_space::<T>(command)?;
                self.outcomes.push(outcome);

                // A commit in the middle of an entry needs the rules of R53. After the last command
                // of the entry, the check below decides, once the deadline is updated.
                let may_split = count < entry.len() && protocol >= DATABASE_RULES;
                if may_split && self.tx.should_commit(self.is_repeated) {
                    return Ok(true);
                }
            }

            // The refusal of a wake is reported until no deadline is due.
            let knows_deadline = self.progress.set_deadline(self.tx.next_wake(), protocol)?;
            if knows_deadline && self.progress.deadline.is_none_or(|deadline| deadline > time) {
                self.progress.refused_wake = None;
            }
            if self.tx.should_commit(self.is_repeated) {
                break;
            }
        }
        Ok(true)
    }

    /// After a lack of space, checks each command and wake, to name the one that does not fit (R58).
    fn check_space<T: Backend>(&mut self, command: &Command<'_>) -> Result<()>
    where
        X: Transaction<T>,
    {
        if command.room == Room::Ample { Ok(()) } else { self.tx.check_space() }
    }

    /// Runs `wake`. A refusal leaves the deadline due, so that a command can remove its cause (R38).
    /// Returns false if the transaction is aborted.
    fn wake<T: Backend, C: Codec>(&mut self, context: Context) -> Result<bool>
    where
        X: Transaction<T>,
    {
        let step = Step::Wake(context.index);
        let failed = |error: Error| match OutOfSpace::find(&error) {
            Some(_) => error,
            None => wake::failed(context.index, format!("wake failed: {error}")),
        };
        self.is_repeated |= self.refused.contains_key(&step);

        // The outer error is a failure, which stops the node. The inner error is a refusal.
        let wake = || match call::<T, _, _>(&mut self.tx, |tx| tx.wake(&context)) {
            // If `wake` leaves a state on which `next_wake` fails, no command must be blamed.
            Ok(reply) => {
                self.progress.set_deadline(self.tx.next_wake(), context.protocol).map(|_| Ok(reply))
            }
            Err(Error::Rejected(reason)) => Ok(Err(reason)),
            Err(failure) => Err(failure),
        };
        let outcome = match self.refused.get(&step) {
            Some(reason) => Err(reason.clone()),
            None => catch_unwind(AssertUnwindSafe(wake))
                .map_err(|panic| wake::panicked(&context, &panic_text(&*panic)))?
                .map_err(failed)?,
        };

        self.progress.refused_wake = outcome.as_ref().err().cloned();
        match outcome {
            Ok(None) => {}
            Ok(Some(reply)) => {
                let (encoded, digest) = encode_reply::<_, C>(&reply, context.protocol);
                self.progress.replies.add(context.index, Some(digest));
                self.progress.journal.woke(context, encoded);
            }
            Err(reason) if self.tx.is_aborted() => {
                self.refused.insert(step, reason);
                return Ok(false);
            }
            Err(_) => self.progress.replies.add(context.index, None),
        }
        Ok(true)
    }

    /// Applies a command, unless its key is known. None if the transaction is aborted.
    fn apply_once<T: Backend, C: Codec>(
        &mut self,
        command: &Command<'_>,
        mut decoded: Option<T::Command>,
    ) -> Result<Option<Outcome>>
    where
        X: Transaction<T>,
    {
        if command.is_no_op {
            // A no-op does not reach the state machine. It has an empty reply with the digest 0.
            return Ok(Some(self.progress.replied(command.context.index, (Ok(Vec::new()), 0))));
        }
        if let Some(first) = self.keys.recall(&mut self.tx, command)? {
            self.progress.journal.repeated(command);
            return Ok(Some(first));
        }

        let step = Step::Command(self.outcomes.len());
        let context = &command.context;
        let reserved = command.data.strip_prefix(RESERVED);
        if reserved.is_some() || command.is_refused {
            // Like a repeat, it is left out of the change feed.
            self.progress.journal.repeated(command);
        }
        self.is_repeated |= self.refused.contains_key(&step);

        let applied = match (self.refused.get(&step), reserved) {
            _ if command.is_refused => Err(Error::rejected(FITS_NOWHERE)),
            (Some(reason), _) => Err(Error::rejected(reason)),
            (None, Some(payload)) => {
                let reply = call::<T, _, _>(&mut self.tx, |tx| tx.apply_reserved(payload, context));
                reply.map(|reply| {
                    let digest = mix_bytes(0, &reply);
                    (Ok(reply), digest)
                })
            }
            (None, None) => {
                let reply = call::<T, _, _>(&mut self.tx, |tx| {
                    let decoded = match decoded.take() {
                        Some(decoded) => decoded,
                        None => decode_command::<_, C>(command)?.0,
                    };
                    tx.apply(decoded, context)
                });
                reply.map(|reply| encode_reply::<_, C>(&reply, context.protocol))
            }
        };

        let outcome = match applied {
            Ok(encoded) => self.progress.replied(context.index, encoded),
            Err(Error::Rejected(reason)) if self.tx.is_aborted() => {
                self.refused.insert(step, reason);
                return Ok(None);
            }
            Err(Error::Rejected(reason)) => {
                self.progress.replies.add(context.index, None);
                Err(reason)
            }
            Err(failure) => return Err(failure),
        };
        self.keys.remember(&mut self.tx, command, &outcome)?;
        Ok(Some(outcome))
    }
}

impl Progress {
    /// Records the digest of a reply, and returns the outcome for the caller. The argument is the
    /// result of `encode_reply`. If the reply could not be encoded, the command stays applied, and
    /// only its caller gets an error.
    fn replied(&mut self, index: Index, (encoded, digest): (Outcome, u64)) -> Outcome {
        self.replies.add(index, Some(digest));
        encoded.map_err(|reason| unencodable_reply(&reason))
    }
}

/// The position that the members refuse if this command fits nowhere (R58). With [`UNDER_KEY`], the
/// refusal becomes the outcome of a key that a `Client` has generated. Any other key stays unused.
fn position_to_refuse(command: &Command<'_>) -> u32 {
    let is_generated = command.key.is_some_and(generated_key::is_generated);
    let flag = if is_generated && !command.is_refused { UNDER_KEY } else { 0 };
    command.context.offset | flag
}

/// Makes a call that changes the database. If the call is refused for a cause that the backend has
/// repaired since, such as a stale index of SQLite, it runs again.
fn call<T: Backend, X: Transaction<T>, R>(
    tx: &mut X,
    mut work: impl FnMut(&mut X) -> Result<R>,
) -> Result<R> {
    loop {
        let result = work(tx);
        if !tx.take_repaired() || !matches!(result, Err(Error::Rejected(_))) {
            return result;
        }
        if tx.is_aborted() {
            return Err(Error::fatal("an index was stale, and is rebuilt: restart the node"));
        }
    }
}
