//! Idempotency keys and their replies, in the records of a database. The limits are those of a
//! state in memory.
//!
//! There are three queues (R65): for the program's own keys, for those that clients generate, and
//! for short-lived ones. The *horizon* is the highest log index of a client's key that is forgotten.
//! A call that began below the horizon is refused if its key is unknown, because an earlier attempt
//! may have been applied (R39).
//!
//! The keys of each queue are numbered in the order of their first use. The records are:
//! - [`HEAD`]: a [`Head`];
//! - [`BY_KEY`] and a key: its number, the fingerprint of its command, perhaps a [`Digest`], and
//!   perhaps the name of its client;
//! - [`BY_NUMBER`] and a number: the agreed time, the [`key_index`] and the key;
//! - [`OUTCOME`] and a number: the reply or the refusal, unless it was evicted.
//!
//! `batch` calls `Keys::recall` before each command, `Keys::remember` after it, and `Keys::save`
//! before the commit. The *fingerprint* is a hash of the bytes of a command. Each queue has its own
//! range of numbers, which begins at its value in `FIRST`, so a number also names its queue.
//!
//! Invariants:
//! - Which keys are known depends only on the log. It never depends on a reply, whose bytes may
//!   differ between equal replicas, so replies are left out of the digest of the state. So is the
//!   digest of a command, which depends on the program, and only chooses the answer to a duplicate.
//! - A command removes only a few expired keys, so a lookup checks the time by itself.

use std::borrow::Cow;
use std::io;
use std::num::NonZeroU32;
use std::time::SystemTime;

use super::{Outcome, Records};
use crate::base::protocol::DATABASE_DIGESTS;
use crate::error::legacy::{ANSWER_DROPPED, KEY_DISPUTED, KEY_REUSED};
use crate::error::{Error, Result};
use crate::store::Command;
use crate::store::digest::{CommandHasher, StateHasher};
use crate::store::idempotency::cache::{fingerprint, hashed};
use crate::store::idempotency::exported::Exported;
use crate::store::idempotency::generated::{
    FIRST, GENERATED, PROGRAM, QUEUES, SHORT, has_expired, queue_for, queue_of, required_key,
};
use crate::store::idempotency::horizon::{Horizon, KEY_FORGOTTEN, key_index};
use crate::store::idempotency::queue::{MAX_KEYS, MAX_REPLY_BYTES, SMALL_BYTES};
use crate::store::idempotency::values;
use crate::types::Index;

const HEAD: u8 = b'h';
const BY_KEY: u8 = b'k';
const BY_NUMBER: u8 = b'n';
const OUTCOME: u8 = b'o';

/// The last byte of an outcome.
const APPLIED: u8 = 0;
const REFUSED: u8 = 1;

/// The size of the number and the fingerprint, with which a record [`BY_KEY`] begins.
const AGREED_BYTES: usize = 2 * size_of::<u64>();

/// How many expired keys a new key removes. Removing a whole day at once would cause a long pause.
const EXPIRE_STEP: usize = 4;

/// Adds a record to the digest of a state. An outcome is left out, and so is the head, which has
/// the total size of the replies. Their bytes count only against the rate limit of the hashing.
pub(crate) fn hash_record(
    hasher: &mut StateHasher<'_>,
    key: &[u8],
    value: &[u8],
) -> io::Result<()> {
    match key.first() {
        Some(&(HEAD | OUTCOME)) => hasher.account(value.len()),
        Some(&BY_KEY) => hasher.unordered(&[key, value.get(..AGREED_BYTES).unwrap_or(value)]),
        _ => hasher.unordered(&[key, value]),
    }
}

/// The digest of a command by its value: see [`values`].
#[derive(Clone, Copy, Debug)]
struct Digest {
    /// Identifies the type of the command, and the agreed version of the program.
    program: u64,
    value: u32,
}

/// What a record [`BY_KEY`] holds about the first command with that key.
#[derive(Clone, Copy, Debug)]
struct First {
    number: u64,
    fingerprint: u64,
    digest: Option<Digest>,
    /// `Command::name`.
    name: Option<NonZeroU32>,
}

impl First {
    fn decode(bytes: &[u8]) -> Result<Self> {
        let (number, rest) = split_number(bytes)?;
        let (fingerprint, rest) = split_number(rest)?;
        let (digest, rest) = match rest.split_first_chunk() {
            Some((program, rest)) => {
                let (value, rest) = rest.split_first_chunk().ok_or_else(damaged)?;
                let program = u64::from_be_bytes(*program);
                (Some(Digest { program, value: u32::from_be_bytes(*value) }), rest)
            }
            None => (None, rest),
        };
        let name = if rest.is_empty() { [0; 4] } else { rest.try_into().map_err(|_| damaged())? };
        Ok(Self { number, fingerprint, digest, name: NonZeroU32::new(u32::from_be_bytes(name)) })
    }

    fn encode(self) -> Vec<u8> {
        let mut bytes = [self.number, self.fingerprint].map(u64::to_be_bytes).concat();
        if let Some(Digest { program, value }) = self.digest {
            bytes.extend(program.to_be_bytes());
            bytes.extend(value.to_be_bytes());
        }
        bytes.extend(self.name.iter().flat_map(|name| name.get().to_be_bytes()));
        bytes
    }
}

/// The record that describes all queues.
///
/// Stored in this order: the queue of the program's keys, the long horizon, the queue of generated
/// keys, that of short-lived keys, and their horizon. Unused queues at the end are left out, so that
/// an entry of an older protocol version leaves the record in the form of that version.
#[derive(Clone, Copy, Debug)]
struct Head {
    queues: [Queue; QUEUES],
    /// Covers the keys that were removed from any queue.
    horizon: Horizon,
}

impl Head {
    fn new(horizon: Horizon) -> Self {
        let queue = |first| Queue { first, next: first, ..Queue::default() };
        Self { queues: FIRST.map(queue), horizon }
    }

    fn load(records: &mut impl Records) -> Result<Self> {
        let stored = records.record(&[HEAD])?;
        stored.map_or(Ok(Self::new(Horizon::default())), |bytes| Self::decode(&bytes))
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        let (program, rest) = Queue::split(bytes)?;
        let (long, mut rest) = split_number(rest)?;
        let mut head = Self::new(Horizon { long, short: 0 });
        head.queues[PROGRAM] = program;

        if !rest.is_empty() {
            (head.queues[GENERATED], rest) = Queue::split(rest)?;
        }
        if !rest.is_empty() {
            (head.queues[SHORT], rest) = Queue::split(rest)?;
            head.horizon.short = split_number(rest)?.0;
        }
        Ok(head)
    }

    fn encode(mut self) -> Vec<u8> {
        let mut numbers = self.queues[PROGRAM].fields().map(|field| *field).to_vec();
        numbers.push(self.horizon.long);

        // A queue has been used if its next number has moved from its first one.
        let has_short = self.queues[SHORT].next > FIRST[SHORT];
        if has_short || self.queues[GENERATED].next > FIRST[GENERATED] {
            numbers.extend(self.queues[GENERATED].fields().map(|field| *field));
        }
        if has_short {
            numbers.extend(self.queues[SHORT].fields().map(|field| *field));
            numbers.push(self.horizon.short);
        }
        numbers.into_iter().flat_map(u64::to_be_bytes).collect()
    }
}

/// The bounds and totals of a queue of keys. Times are in milliseconds since 1970.
#[derive(Clone, Copy, Debug, Default)]
struct Queue {
    /// The number of the oldest key.
    first: u64,
    /// The number that the next new key gets.
    next: u64,
    /// The time of the newest key in any queue.
    newest: u64,
    /// The agreed time was set back to `reset_time` before the key with this number. Older keys
    /// count from that time.
    reset_before: u64,
    reset_time: u64,
    /// The total size of the replies that are larger than [`SMALL_BYTES`].
    large_bytes: u64,
    /// The replies below this number are evicted or small.
    evicted: u64,
    /// A time at which the oldest key had not expired. It saves a lookup, and is not stored.
    valid_at: Option<u64>,
}

impl Queue {
    /// The stored fields, in their order in the record.
    fn fields(&mut self) -> [&mut u64; 7] {
        let Self { first, next, newest, reset_before, reset_time, large_bytes, evicted, .. } = self;
        [first, next, newest, reset_before, reset_time, large_bytes, evicted]
    }

    /// Decodes a queue from the front of `bytes`, and returns the rest.
    fn split(mut bytes: &[u8]) -> Result<(Self, &[u8])> {
        let mut queue = Self::default();
        for field in queue.fields() {
            (*field, bytes) = split_number(bytes)?;
        }
        Ok((queue, bytes))
    }

    /// Records the agreed time of the current command, and notices if that time was set back.
    fn set_time(&mut self, time: u64) {
        if time < self.newest {
            self.reset_before = self.next;
            self.reset_time = time;
        }
        self.newest = time;
    }

    /// The key with this number, its index, and the time from which its lifetime counts.
    fn key(&self, records: &mut impl Records, number: u64) -> Result<(Vec<u8>, Index, u64)> {
        let record = records.record(&numbered(BY_NUMBER, number))?.ok_or_else(damaged)?;
        let (time, rest) = split_number(&record)?;
        let (index, key) = split_number(rest)?;
        let time = if number < self.reset_before { time.min(self.reset_time) } else { time };
        Ok((key.to_vec(), index, time))
    }

    /// Adds a key. `first` must have the next number.
    fn push(
        &mut self,
        records: &mut impl Records,
        key: &[u8],
        time: u64,
        first: First,
        index: Index,
    ) -> Result<()> {
        self.set_time(time);
        records.set_record(&by_key(key), &first.encode())?;

        let time_and_index = [time, index].map(u64::to_be_bytes);
        let record = [time_and_index.as_flattened(), key].concat();
        records.set_record(&numbered(BY_NUMBER, first.number), &record)?;

        self.next += 1;
        Ok(())
    }

    fn set_outcome(
        &mut self,
        records: &mut impl Records,
        number: u64,
        outcome: &Outcome,
    ) -> Result<()> {
        let outcome = match outcome {
            Ok(reply) => [reply.as_slice(), &[APPLIED]].concat(),
            Err(reason) => [reason.as_bytes(), &[REFUSED]].concat(),
        };
        self.large_bytes += large(&outcome);
        records.set_record(&numbered(OUTCOME, number), &outcome)
    }

    /// Removes the oldest keys if they have expired, or are too many.
    fn expire(
        &mut self,
        records: &mut impl Records,
        command: &Command<'_>,
        horizon: &mut Horizon,
    ) -> Result<()> {
        let now = millis(command);
        // The oldest key was already found valid at this time, and the queue is not too long.
        if self.valid_at == Some(now) && self.next - self.first <= MAX_KEYS as u64 {
            return Ok(());
        }

        self.valid_at = None;
        self.set_time(now);
        for number in (self.first..self.next).take(EXPIRE_STEP) {
            let (key, index, time) = self.key(records, number)?;
            if !has_expired(queue_of(number), time, now) && self.next - number <= MAX_KEYS as u64 {
                self.valid_at = Some(now);
                break;
            }

            // A key that came again after it had expired has a newer number.
            if find(records, &key)?.is_some_and(|newest| newest.number == number) {
                records.remove_record(&by_key(&key))?;
            }
            records.remove_record(&numbered(BY_NUMBER, number))?;
            // The 0 removes the outcome whatever its size.
            self.remove_outcome(records, number, 0)?;
            self.first += 1;
            *horizon = horizon.past(queue_of(number), index, command);
        }
        Ok(())
    }

    /// Removes an outcome, if it counts at least `least` bytes as a [`large`] one. So 0 removes any
    /// outcome, and 1 only a large one.
    fn remove_outcome(
        &mut self,
        records: &mut impl Records,
        number: u64,
        least: u64,
    ) -> Result<()> {
        let key = numbered(OUTCOME, number);
        if let Some(size) = records.record(&key)?.map(|outcome| large(&outcome))
            && size >= least
        {
            self.large_bytes = self.large_bytes.saturating_sub(size);
            records.remove_record(&key)?;
        }
        Ok(())
    }

    /// Evicts the oldest large replies, but never the newest, until the size limit is met.
    fn evict_replies(&mut self, records: &mut impl Records) -> Result<()> {
        self.evicted = self.evicted.max(self.first);
        while self.large_bytes > MAX_REPLY_BYTES && self.evicted + 1 < self.next {
            // The 1 removes the outcome only if it is large.
            self.remove_outcome(records, self.evicted, 1)?;
            self.evicted += 1;
        }
        Ok(())
    }
}

/// The keys, during one transaction.
#[derive(Debug, Default)]
pub(super) struct Keys {
    /// None until a command has a key.
    head: Option<Head>,
    /// None if commands are not compared by value.
    hasher: Option<CommandHasher>,
}

impl Keys {
    pub(super) fn new(hasher: Option<CommandHasher>) -> Self {
        Self { head: None, hasher }
    }

    fn digest(&self, command: &Command<'_>) -> Option<Digest> {
        let hasher = self.hasher.filter(|_| command.context.protocol >= DATABASE_DIGESTS)?;
        let value = values::digest(hasher, command)?.get();
        Some(Digest { program: hasher.id(command.context.program), value })
    }

    /// The rejection for `command`, if it differs from the one with which its key came first.
    fn difference(
        &self,
        records: &impl Records,
        first: First,
        command: &Command<'_>,
    ) -> Option<&'static str> {
        if values::are_different(first.name, command.name) {
            return Some(KEY_DISPUTED);
        }
        if first.fingerprint == fingerprint(command.data) {
            return None;
        }
        if records.repeats_are_equal() {
            return Some(KEY_REUSED);
        }

        let first = first.digest?;
        let now = self.digest(command).filter(|now| now.value != first.value)?;
        Some(if now.program == first.program { KEY_REUSED } else { KEY_DISPUTED })
    }

    fn head(&mut self, records: &mut impl Records) -> Result<&mut Head> {
        let head = self.head.map_or_else(|| Head::load(records), Ok)?;
        Ok(self.head.insert(head))
    }

    /// The outcome of the first command with this command's key, if there was one, or a refusal if
    /// there may have been one.
    pub(super) fn recall(
        &mut self,
        records: &mut impl Records,
        command: &Command<'_>,
    ) -> Result<Option<Outcome>> {
        let Some(key) = stored_key(command) else { return Ok(None) };
        if let Some(outcome) = records.recall_elsewhere(command)? {
            return Ok(Some(outcome));
        }

        let Some(first @ First { number, .. }) = find(records, &key)? else {
            return self.refusal(records, command, None);
        };
        let queue = &self.head(records)?.queues[queue_of(number)];
        let (_, index, time) = queue.key(records, number)?;
        if has_expired(queue_of(number), time, millis(command)) {
            return self.refusal(records, command, Some((queue_of(number), index)));
        }
        if let Some(rejection) = self.difference(records, first, command) {
            return Ok(Some(Err(rejection.to_owned())));
        }

        // The key is known, so the command must not run again, even if its reply was evicted.
        let Some(mut outcome) = records.record(&numbered(OUTCOME, number))? else {
            return Ok(Some(Err(ANSWER_DROPPED.to_owned())));
        };
        match outcome.pop() {
            Some(APPLIED) => Ok(Some(Ok(outcome))),
            Some(REFUSED) => Ok(Some(Err(String::from_utf8(outcome).map_err(|_| damaged())?))),
            _ => Err(damaged()),
        }
    }

    /// Refuses a command whose key may be forgotten (R39), or that is early (R65). `expired` is the
    /// queue and the index of its key, if that has expired and is not removed yet.
    fn refusal(
        &self,
        records: &mut impl Records,
        command: &Command<'_>,
        expired: Option<(usize, Index)>,
    ) -> Result<Option<Outcome>> {
        let mut horizon = self.head.map_or_else(|| Head::load(records), Ok)?.horizon;
        if let Some((queue, index)) = expired {
            horizon = horizon.past(queue, index, command);
        }
        let is_refused = horizon.refuses(command) || is_early(records, command)?;
        Ok(is_refused.then(|| Err(KEY_FORGOTTEN.to_owned())))
    }

    /// Stores the outcome of a command that [`Keys::recall`] did not know, if it has a key.
    pub(super) fn remember(
        &mut self,
        records: &mut impl Records,
        command: &Command<'_>,
        outcome: &Outcome,
    ) -> Result<()> {
        let Some(key) = stored_key(command) else { return Ok(()) };
        if records.remember_elsewhere(command, outcome)? {
            return Ok(());
        }

        let digest = self.digest(command);
        let head = self.head(records)?;
        let own = queue_for(&key, command);
        let queue = &mut head.queues[own];
        let number = queue.next;
        let first =
            First { number, fingerprint: fingerprint(command.data), digest, name: command.name };
        queue.push(records, &key, millis(command), first, key_index(command))?;
        queue.set_outcome(records, number, outcome)?;

        // Every queue expires keys now, because the others may never get a new key again.
        for queue in head.queues.iter_mut().filter(|queue| queue.first < queue.next) {
            queue.expire(records, command, &mut head.horizon)?;
        }
        head.queues[own].evict_replies(records)
    }

    /// Stores the keys of a state in memory in a database that has none.
    pub(super) fn adopt(
        records: &mut impl Records,
        keys: Vec<Exported>,
        horizon: Horizon,
    ) -> Result<()> {
        let mut head = Head::new(horizon);
        let queue = &mut head.queues[PROGRAM];
        for Exported { key, time, fingerprint, index, name, outcome } in keys {
            let number = queue.next;
            queue.push(
                records,
                &key,
                time,
                First { number, fingerprint, digest: None, name },
                index,
            )?;
            if let Some(outcome) = outcome {
                queue.set_outcome(records, number, &outcome)?;
            }
        }
        Self { head: Some(head), hasher: None }.save(records)
    }

    /// Whether this transaction has found or stored a key.
    pub(super) fn are_used(&self) -> bool {
        self.head.is_some()
    }

    /// The time of the program's oldest key, if the next new key evicts it. It needs
    /// [`Self::are_used`].
    pub(super) fn oldest_if_full(&self, records: &mut impl Records) -> Result<Option<u64>> {
        let queue = self.head.map(|head| head.queues[PROGRAM]);
        let full = queue.filter(|queue| queue.next - queue.first >= MAX_KEYS as u64);
        full.map(|queue| queue.key(records, queue.first).map(|(.., time)| time)).transpose()
    }

    /// Writes the head, if this transaction has loaded it. Call it before the commit.
    pub(super) fn save(self, records: &mut impl Records) -> Result<()> {
        let Some(head) = self.head else { return Ok(()) };
        records.set_record(&[HEAD], &head.encode())
    }
}

/// Whether a command has come without the one before it in its chain. A client chains the keys of
/// commands that must be applied in order (R65).
fn is_early(records: &mut impl Records, command: &Command<'_>) -> Result<bool> {
    let Some(key) = required_key(command) else { return Ok(false) };
    let previous = Command { key: Some(&key[..]), ..*command };
    Ok(find(records, &key)?.is_none() && records.recall_elsewhere(&previous)?.is_none())
}

/// The key of a command as the records hold it. A long key is replaced by its hash.
fn stored_key<'a>(command: &Command<'a>) -> Option<Cow<'a, [u8]>> {
    command
        .key
        .map(|key| if key.len() > SMALL_BYTES { hashed(key).to_vec().into() } else { key.into() })
}

fn find(records: &mut impl Records, key: &[u8]) -> Result<Option<First>> {
    records.record(&by_key(key))?.map(|record| First::decode(&record)).transpose()
}

fn by_key(key: &[u8]) -> Vec<u8> {
    [&[BY_KEY], key].concat()
}

fn numbered(kind: u8, number: u64) -> Vec<u8> {
    [&[kind], &number.to_be_bytes()[..]].concat()
}

fn split_number(bytes: &[u8]) -> Result<(u64, &[u8])> {
    let (number, rest) = bytes.split_first_chunk().ok_or_else(damaged)?;
    Ok((u64::from_be_bytes(*number), rest))
}

/// How much a stored outcome adds to [`Queue::large_bytes`].
fn large(outcome: &[u8]) -> u64 {
    // The last byte, `APPLIED` or `REFUSED`, is no part of the reply.
    let size = outcome.len().saturating_sub(1);
    if size > SMALL_BYTES { size as u64 } else { 0 }
}

fn millis(command: &Command<'_>) -> u64 {
    let time = command.context.time.duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default().as_millis() as u64
}

fn damaged() -> Error {
    Error::fatal(
        "the idempotency keys in the database are damaged: while the other members run, empty the \
         database and the data directory of this node",
    )
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
