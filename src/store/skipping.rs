//! Keeps skipped commands from the Store, splits an entry to find the command that fails, and
//! remembers the skipped keys of a Store that persists its own state (R35).
//!
//! The apply task decides, and marks each command with its [`Handling`]. Invariants:
//! - An entry is split only for a Store that allows it, and can stop in the middle of it: one in
//!   memory, which starts over, or [`Durable`](crate::Durable), whose mark counts the commands.
//! - Whether a key counts as skipped depends only on the log and its skips. A key is recorded
//!   durably before it has an effect, and snapshots carry it.
//!
//! `IdempotentStore` calls `SkippedKeys::screen` and then `apply` for each batch. Terms:
//! - A command is *skipped* if it has made the Store fail, and an operator has listed its entry in
//!   `Config::skip_apply`. It is *refused* if it fits on the disk of no replica (R58). In both
//!   cases it is *withheld*: the Store does not see it.
//! - An entry is *split* if its commands go to the Store in a call each. A database may then hold
//!   only the first commands of the entry, and the next attempt *resumes* after them.
//! - The *position* of a command is its place in its entry, from 1.
//! - A *wake* is the call of a typed state at its deadline, before the commands of an entry.
//!
//! Example: entry 40 has three commands. The entry is split, and the database commits command 1 and
//! fails at command 2. After a restart with the skip, `apply` passes only command 3 to the Store.
//! It returns rejections for the other two, so that there is still one reply for each command.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::time::{Duration, SystemTime};

use futures::FutureExt;
use sha2::{Digest as _, Sha256};

use super::space::OutOfSpace;
use super::{Command, Panicked, Store, wake};
use crate::base::pb;
use crate::base::protocol::KEY_TTL;
use crate::error::{Error, Result};
use crate::types::Index;

/// The rejection of a skipped command, and of each retry with its key.
const SKIPPED: &str = "the command is skipped by Config::skip_apply, and was not applied";
/// The reply to a command that the database has committed in an earlier attempt at its entry. After
/// a restart no caller waits for it. Within one run, `EarlyReplies` replaces it with the real
/// reply.
const APPLIED_EARLIER: &str = "the command was applied before a restart, and its reply is lost";
const PART_REMEDY: &str =
    "When the other members run, empty the Store and the data directory of this node";
/// In a snapshot, the key of a [`SkippedKey`] is this prefix followed by its hash.
const KEY_PREFIX: &[u8] = b"\x9d\x3a\xe1\x7cskipped:";
/// The `hash` of a [`SkippedKey`] that stands for a skipped wake. Its `time` then holds the
/// `wake::skip::fingerprint`.
const OF_A_WAKE: u64 = 0;
/// In place of a position: the wake before the commands of the entry.
pub(crate) const WAKE: u32 = u32::MAX - 1;
/// A flag in the position of a refused command whose key a `Client` has generated. It means that
/// the database records the refusal as the outcome for that key. Every attempt of the call then
/// gets this outcome, also an attempt that is still on its way. If not even that record fits on the
/// disk, the command is refused again without the flag (R58).
pub(crate) const UNDER_KEY: u32 = 1 << 30;
/// The outcome that `UNDER_KEY` records. It travels as a rejection, and the `Client` returns
/// `DiskFull`.
#[cfg(any(feature = "client", feature = "redb", feature = "sqlite"))]
pub(crate) const FITS_NOWHERE: &str =
    "the command fits on the disk of no replica, and no attempt of it was applied";

/// A position without the flag [`UNDER_KEY`]. `WAKE` and the value above it are no positions of
/// commands, and stay as they are.
pub(crate) fn command_at(position: u32) -> u32 {
    if position < WAKE { position & !UNDER_KEY } else { position }
}

/// How a command reaches the Store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Handling {
    /// With the rest of its batch.
    Batched,
    /// Not at all, because an operator has skipped it, or an earlier command with its key.
    Skipped,
    /// Not at all, because it fits on no replica. Its key stays unused (R58).
    Refused,
    /// In a call of its own, if the Store allows that.
    Alone,
    /// In a call of its own, and the Store gets more commands of its entry afterwards.
    Unfinished,
}

impl Handling {
    pub(crate) fn is_withheld(self) -> bool {
        matches!(self, Self::Skipped | Self::Refused)
    }
}

/// The failure of a call that held only one command of a split entry.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Isolated(#[source] pub(crate) Error);

/// Whether the Store holds a part of the next entry, which an earlier run has split.
pub(crate) fn resumes<S: Store + ?Sized>(store: &S) -> bool {
    store.applied_commands().is_some_and(|count| count > 0)
}

/// The error of a Store that holds a part of the entry at `index`, of which it must hold nothing.
pub(super) fn skipped_whole(index: Index) -> Error {
    let reason = "the Store has applied a part of this entry, which is now skipped whole";
    Error::StoreFailed { index, reason: reason.to_owned(), remedy: PART_REMEDY }
}

pub(super) fn is_fatal(reply: &Result<Vec<u8>>) -> bool {
    !matches!(reply, Ok(_) | Err(Error::Rejected(_)))
}

/// Applies a batch as its commands are marked. The replies are as for [`Store::apply_commands`].
pub(super) async fn apply<S: Store + ?Sized>(
    store: &mut S,
    batch: &[Command<'_>],
) -> Vec<Result<Vec<u8>>> {
    if batch.iter().all(|command| command.handling == Handling::Batched) && !resumes(store) {
        return store.apply_commands(batch).await;
    }

    // The Store may hold the first `done` commands of the next entry. That entry must be resumed:
    // the batch can neither begin after it, nor withhold all of it.
    let done = store.applied_commands();
    let next = store.applied().map(|applied| applied + 1);
    let passed = next.filter(|next| batch.first().is_some_and(|c| c.context.index > *next));
    if let Some(index) = passed.filter(|_| resumes(store)) {
        return vec![Err(skipped_whole(index))];
    }
    // Whether the database has already committed the command. Position 0 never counts.
    let is_done = |command: &Command<'_>| (1..=done.unwrap_or(0)).contains(&command.position);
    if let Some(command) = batch.iter().find(|c| c.handling.is_withheld() && is_done(c))
        && batch.iter().all(|c| c.handling.is_withheld())
    {
        return vec![Err(skipped_whole(command.context.index))];
    }

    let is_due = |command: &Command<'_>| !command.handling.is_withheld() && !is_done(command);
    let due: Vec<Command<'_>> = batch.iter().copied().filter(is_due).collect();

    // An entry is split only if the Store can stop in the middle of it: `Durable`, which counts the
    // commands (`done`), or a Store of bytes in memory. A typed state in memory is locked for a
    // whole entry, and reports the failing command by itself.
    let is_typed = store.internals().is_some();
    let can_stop = done.is_some() || (store.applied().is_none() && !is_typed);
    let can_split = can_stop && store.allows_split_entries();
    let given = match due.first() {
        Some(first) if can_split && first.handling == Handling::Alone => split(store, &due).await,
        // No command is due. A typed Store is called anyway, to reset its digests of replies. So is
        // a database with a partly applied entry, to complete its mark. Any other Store is not.
        None if !is_typed && done.unwrap_or(0) == 0 => Vec::new(),
        Some(_) | None => store.apply_commands(&due).await,
    };
    if due.is_empty() && given.iter().any(is_fatal) {
        return given;
    }

    // The commands that the Store has not seen get a rejection between its replies.
    let mut given = given.into_iter();
    let mut replies = Vec::with_capacity(batch.len());
    for command in batch {
        let reply = match command.handling {
            // The apply task gives the caller of a refused command another error.
            Handling::Skipped | Handling::Refused => Err(Error::rejected(SKIPPED)),
            _ if is_done(command) => Err(Error::rejected(APPLIED_EARLIER)),
            Handling::Batched | Handling::Alone | Handling::Unfinished => match given.next() {
                Some(reply) if !is_fatal(&reply) => reply,
                // The Store has failed, or has returned too few replies. The replies end here.
                last => return replies.into_iter().chain(last).collect(),
            },
        };
        replies.push(reply);
    }
    // Keep surplus replies: the caller detects that bug by counting them.
    replies.extend(given);
    replies
}

/// Applies the commands of one entry in a call each, until one fails.
async fn split<S: Store + ?Sized>(store: &mut S, entry: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
    let mut replies = Vec::with_capacity(entry.len());
    for (count, command) in (1..).zip(entry) {
        let handling = if count < entry.len() { Handling::Unfinished } else { Handling::Alone };
        let alone = [Command { handling, ..*command }];
        let call = AssertUnwindSafe(async { store.apply_commands(&alone).await });
        let reply = only_reply(call.catch_unwind().await);
        if is_fatal(&reply) {
            replies.push(reply.map_err(|error| Error::fatal(Isolated(error))));
            break;
        }
        replies.push(reply);
    }
    replies
}

/// The result of a call that held one command.
pub(super) fn only_reply(given: std::thread::Result<Vec<Result<Vec<u8>>>>) -> Result<Vec<u8>> {
    match given.map(<[_; 1]>::try_from) {
        Ok(Ok([reply])) => reply,
        Ok(Err(all)) => {
            Err(Error::fatal(format!("apply_commands gave {} answers to 1 proposal", all.len())))
        }
        Err(panic) => Err(Panicked::error(&*panic)),
    }
}

/// The replies to the commands that a database had committed of an entry when its space ran out.
///
/// The next attempt resumes after those commands, but their callers still wait for the replies.
#[derive(Debug, Default)]
pub(super) struct EarlyReplies {
    index: Index,
    replies: Vec<Result<Vec<u8>, String>>,
}

impl EarlyReplies {
    /// Puts the kept replies into those of the next attempt at their entry. If this attempt has run
    /// out of space too, keeps its replies in turn.
    #[inline]
    pub(super) fn exchange(&mut self, batch: &[Command<'_>], replies: &mut [Result<Vec<u8>>]) {
        if batch.first().is_some_and(|first| first.context.index == self.index) {
            let given = replies.iter_mut().take_while(|reply| !is_fatal(reply));
            for (reply, early) in given.zip(&self.replies) {
                *reply = early.clone().map_err(Error::Rejected);
            }
        }

        if let Some((Err(error), before)) = replies.split_last()
            && OutOfSpace::find(error).is_some()
            && let Some(failed) = batch.get(before.len())
            && !before.is_empty()
        {
            self.index = failed.context.index;
            let begin = batch.partition_point(|command| command.context.index < self.index);
            let copy = |reply: &Result<Vec<u8>>| match reply {
                Ok(reply) => Ok(reply.clone()),
                Err(Error::Rejected(reason)) => Err(reason.clone()),
                Err(other) => Err(other.to_string()),
            };
            self.replies = before.iter().skip(begin).map(copy).collect();
        }
    }
}

/// The idempotency key of a skipped command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SkippedKey {
    /// The first 8 bytes of the SHA-256 of the key.
    pub(crate) hash: u64,
    /// The entry of the command.
    pub(crate) index: Index,
    /// Its agreed time, in milliseconds since 1970.
    pub(crate) time: u64,
}

impl SkippedKey {
    fn of(command: &Command<'_>) -> Option<Self> {
        let hash = u64::from_be_bytes(*Sha256::digest(command.key?).first_chunk()?);
        let time = command.context.time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Some(Self { hash, index: command.context.index, time: time.as_millis() as u64 })
    }

    /// Decodes a record in the idempotency section of a snapshot. None if it is a cached reply.
    pub(super) fn decode(kept: &pb::Kept) -> Option<Self> {
        let hash = u64::from_be_bytes(kept.key.strip_prefix(KEY_PREFIX)?.try_into().ok()?);
        Some(Self { hash, index: kept.check, time: kept.time })
    }

    pub(super) fn is_of_a_wake(&self) -> bool {
        self.hash == OF_A_WAKE
    }

    fn encode(&self) -> pb::Kept {
        let key = [KEY_PREFIX, &self.hash.to_be_bytes()].concat().into();
        pb::Kept { key, time: self.time, check: self.index, answer: None }
    }
}

/// Makes keys durable in the data directory. It blocks on the disk.
pub(crate) type Recorder = Box<dyn Fn(&[SkippedKey]) -> Result<()> + Send + Sync>;

/// The skipped keys of a Store that persists its own state. Such a Store keeps its replies itself,
/// but never sees a skipped command. The set only grows, by the commands that an operator skips.
/// It also has the skipped wakes of any typed state.
#[derive(Default)]
pub(crate) struct SkippedKeys {
    /// Ordered by hash, then by index. So the records of one key are neighbours, and the wakes come
    /// first, because their hash is 0.
    keys: BTreeSet<SkippedKey>,
    /// None if there is no data directory.
    recorder: Option<Recorder>,
}

impl fmt::Debug for SkippedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.keys.fmt(f)
    }
}

impl SkippedKeys {
    pub(crate) fn new(keys: BTreeSet<SkippedKey>, recorder: Recorder) -> Self {
        Self { keys, recorder: Some(recorder) }
    }

    /// Records the keys that are new.
    pub(super) fn add(&mut self, keys: impl Iterator<Item = SkippedKey>) -> Result<()> {
        let new: Vec<SkippedKey> = keys.filter(|key| !self.keys.contains(key)).collect();
        if let Some(record) = self.recorder.as_ref().filter(|_| !new.is_empty()) {
            record(&new)?;
        }
        self.keys.extend(new);
        Ok(())
    }

    /// The last wake that was skipped at or before this entry.
    fn last_wake(&self, index: Index) -> Option<&SkippedKey> {
        self.keys.range(..=SkippedKey { hash: OF_A_WAKE, index, time: u64::MAX }).next_back()
    }

    /// Records that the wake for `deadline` is skipped at the entry of `first`.
    #[cold]
    fn add_wake(&mut self, first: &Command<'_>, deadline: Option<SystemTime>) -> Result<()> {
        let index = first.context.index;
        // The wake of an entry is recorded only once. If the entry is resumed, its first commands
        // may have moved the deadline, which would give another fingerprint.
        let is_new = self.last_wake(index).is_none_or(|last| last.index < index);
        let time = deadline
            .filter(|_| is_new)
            .map(|due| wake::skip::fingerprint(due, first.context.program).into());
        self.add(time.map(|time| SkippedKey { hash: OF_A_WAKE, index, time }).into_iter())
    }

    /// Records the skipped keys and the skipped wake of a batch, and marks their retries.
    pub(super) fn screen<'a, 'b, S: Store + ?Sized>(
        &mut self,
        batch: &'a [Command<'b>],
        store: &S,
    ) -> Result<Cow<'a, [Command<'b>]>> {
        if store.applied().is_some() {
            let skipped = batch.iter().filter(|command| command.handling == Handling::Skipped);
            self.add(skipped.filter_map(SkippedKey::of))?;
        }
        if let Some(first) = batch.first().filter(|first| first.waking == Handling::Skipped)
            && let Some(typed) = store.internals()
        {
            self.add_wake(first, typed.next_wake()?)?;
        }
        if self.keys.is_empty() {
            return Ok(Cow::Borrowed(batch));
        }

        // A command is a retry if its key was skipped at or before its entry, within `KEY_TTL`.
        let is_retry = |SkippedKey { hash, index, time }| {
            let lowest = SkippedKey { hash, index: 0, time: 0 };
            let mut earlier = self.keys.range(lowest..=SkippedKey { hash, index, time: u64::MAX });
            earlier.any(|key| Duration::from_millis(time.saturating_sub(key.time)) <= KEY_TTL)
        };
        let screened = |command: &Command<'b>| {
            let is_skipped = SkippedKey::of(command).is_some_and(is_retry);
            let handling = if is_skipped { Handling::Skipped } else { command.handling };
            let skipped_wake = self.last_wake(command.context.index).map_or(0, |w| w.time as u32);
            Command { handling, skipped_wake, ..*command }
        };
        Ok(batch.iter().map(screened).collect())
    }

    /// The records for the idempotency section of a snapshot.
    pub(super) fn records(&self) -> impl Iterator<Item = pb::Kept> {
        self.keys.iter().map(SkippedKey::encode)
    }
}
