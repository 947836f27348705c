//! The cache of idempotency keys and their replies.
//!
//! The keys are in three queues (see `generated`), in the order of their arrival. Each record has a
//! number, and `by_key` maps a key to that number. `layout` has the form of the cache in a
//! snapshot.
//!
//! `IdempotentStore` calls `classify` for each command with a key, and `record_reply` once the
//! Store has applied a new one. Terms:
//! - The *check* of a key is a hash of the bytes of its first command. It detects a key that is
//!   used again for another command. A *digest* does the same for typed commands, by value (see
//!   `values`).
//! - The *horizon* is the log index up to which keys of clients may have been evicted. A command
//!   that may have been applied there is refused, because its key would no longer be found (see
//!   `horizon`).
//! - A *chain* is commands of a client that must be applied in order, and whose keys show that
//!   order.
//!
//! Invariant: what it evicts depends only on the log, so every replica caches the same keys.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::Hasher;
use std::time::SystemTime;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::generated::{FIRST, PROGRAM, QUEUES, has_expired, queue_for, queue_of, required_key};
use super::horizon::{Horizon, KEY_FORGOTTEN, key_index};
use super::queue::{Queue, SMALL_BYTES, V3};
use super::record::{Blob, Kept};
use super::section;
use super::values::{self, Comparison};
use crate::base::pb::kept::Answer;
use crate::error::legacy::{ANSWER_DROPPED, KEY_DISPUTED, KEY_REUSED};
use crate::error::{Error, Result};
use crate::store::Command;

/// From this protocol version on, a Store that ignores the bytes of a retry does not hash them. Its
/// keys have [`ANY_COMMAND`] as their check, also for a later Store that would compare the bytes.
const V4: u32 = 4;
/// The check of a key whose retries may have any bytes.
const ANY_COMMAND: u64 = 0;

/// For each queue, the numbers of the keys that are new in a batch, in order, with their positions
/// in it.
pub(super) type NewKeys = [Vec<(u64, usize)>; QUEUES];

/// The cached keys and their replies.
#[derive(Debug)]
pub(super) struct IdempotencyCache {
    pub(super) queues: [Queue; QUEUES],
    pub(super) horizon: Horizon,
    pub(super) by_key: HashMap<Blob, u64>,
    /// Whether a retry may have other bytes than the first command with its key.
    pub(super) ignores_payload: bool,
    pub(super) comparison: Comparison,
}

impl Default for IdempotencyCache {
    fn default() -> Self {
        Self {
            queues: FIRST.map(Queue::starting_at),
            horizon: Horizon::default(),
            by_key: HashMap::new(),
            ignores_payload: false,
            comparison: Comparison::default(),
        }
    }
}

impl IdempotencyCache {
    pub(super) fn new(ignores_payload: bool) -> Self {
        Self { ignores_payload, ..Self::default() }
    }

    /// The total size of the keys and the replies.
    pub(super) fn bytes(&self) -> u64 {
        self.queues.iter().map(|queue| queue.key_bytes + queue.bytes).sum()
    }

    /// A copy with only the keys at these positions in [`Self::records`].
    #[cfg(feature = "groups")]
    pub(super) fn select(&self, positions: &[usize]) -> Self {
        let mut part = Self {
            horizon: self.horizon,
            comparison: self.comparison,
            ..Self::new(self.ignores_payload)
        };
        for &position in positions {
            let mut at = position;
            for (queue, Queue { kept, .. }) in self.queues.iter().enumerate() {
                if let Some(kept) = kept.get(at) {
                    part.push(queue, kept.clone());
                    break;
                }
                at -= kept.len();
            }
        }
        part
    }

    /// Evicts the keys that have expired at the time of `command`. Call it for every entry, not
    /// once per batch: the agreed time can be set back, and replicas batch differently.
    pub(super) fn expire(&mut self, command: &Command<'_>) {
        let now = millis(command);
        for queue in 0..QUEUES {
            if command.context.protocol >= V3 {
                // After the agreed time was set back, a key counts from the new time.
                let from_newest = self.queues[queue].kept.iter_mut().rev();
                from_newest.take_while(|kept| kept.time > now).for_each(|kept| kept.time = now);
            }

            let is_old = |kept: &Kept| has_expired(queue, kept.time, now);
            while self.queues[queue].kept.front().is_some_and(is_old) {
                self.evict_oldest(queue, command);
            }

            let kept = &mut self.queues[queue].kept;
            if kept.len() < kept.capacity() / 8 {
                kept.shrink_to_fit();
            }
        }
        if self.by_key.len() < self.by_key.capacity() / 8 {
            self.by_key.shrink_to_fit();
        }
    }

    fn evict_oldest(&mut self, queue: usize, command: &Command<'_>) {
        if let Some(kept) = self.queues[queue].pop() {
            self.horizon = self.horizon.past(queue, kept.index, command);
            self.by_key.remove(&kept.key);
        }
    }

    pub(super) fn push(&mut self, queue: usize, kept: Kept) {
        self.by_key.insert(kept.key.clone(), self.queues[queue].next_number());
        self.queues[queue].push(kept);
    }

    fn at(&mut self, number: u64) -> Option<&mut Kept> {
        self.queues[queue_of(number)].at(number)
    }

    /// Stores the reply in the record that [`Self::classify`] created for its key.
    pub(super) fn record_reply(&mut self, number: u64, reply: &Result<Vec<u8>>, protocol: u32) {
        self.queues[queue_of(number)].record_reply(number, reply, protocol);
    }

    /// The form in which a key is cached, or will be. A long key is cached as it is or as a hash,
    /// depending on the protocol version of the entry that first had it.
    fn stored_key(&self, key: &[u8], protocol: u32) -> Blob {
        let plain = Blob::new(key);
        if key.len() <= SMALL_BYTES || self.by_key.contains_key(&plain) {
            return plain;
        }
        let hash = Blob::new(&hashed(key));
        if protocol >= V3 || self.by_key.contains_key(&hash) { hash } else { plain }
    }

    /// Decides whether a command is new or a duplicate, and records its key if it is new.
    pub(super) fn classify(
        &mut self,
        command: &Command<'_>,
        key: &[u8],
        new_in_batch: &NewKeys,
    ) -> Source {
        self.comparison.prepare(command, &mut self.queues[PROGRAM].kept);

        let protocol = command.context.protocol;
        let ignores_payload = self.ignores_payload;
        let check =
            if ignores_payload && protocol >= V4 { ANY_COMMAND } else { fingerprint(command.data) };
        // A command of a chain is early if the key of its predecessor is unknown. It is refused
        // like a command whose key may be forgotten, and its own key stays unused (R65).
        let is_early =
            required_key(command).is_some_and(|key| !self.by_key.contains_key(&Blob::new(&key)));

        let stored = self.stored_key(key, protocol);
        let number = match self.by_key.entry(stored) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(_) if is_early || self.horizon.refuses(command) => {
                return Source::Cached(Err(Error::rejected(KEY_FORGOTTEN)));
            }
            Entry::Vacant(new) => {
                let queue = queue_for(key, command);
                let number = self.queues[queue].next_number();
                self.queues[queue].push(Kept {
                    key: new.key().clone(),
                    time: millis(command),
                    check,
                    digest: self.comparison.digest(command),
                    is_digest_foreign: false,
                    name: command.name,
                    index: key_index(command),
                    answer: None,
                    is_rejected: false,
                });
                new.insert(number);
                while self.queues[queue].is_over_limit(protocol) {
                    self.evict_oldest(queue, command);
                }
                return Source::Store(Some(number));
            }
        };

        // The key is known, so the command is a retry, or another command that reuses the key.
        let comparison = self.comparison;
        let refusal = self.at(number).map_or(Some(KEY_REUSED), |kept| {
            if values::are_different(kept.name, command.name) {
                Some(KEY_DISPUTED)
            } else if ignores_payload {
                comparison.refusal(kept, command)
            } else {
                (![check, ANY_COMMAND].contains(&kept.check)).then_some(KEY_REUSED)
            }
        });
        if let Some(refusal) = refusal {
            return Source::Cached(Err(Error::rejected(refusal)));
        }

        // If the first command with the key is in this batch, its reply does not exist yet.
        let new_in_batch = &new_in_batch[queue_of(number)];
        match new_in_batch.binary_search_by_key(&number, |(number, _)| *number) {
            Ok(at) => Source::SameBatch(new_in_batch[at].1),
            // Copy the reply now: a later command of the batch may evict the record.
            Err(_) => Source::Cached(self.answer(number)),
        }
    }

    pub(super) fn answer(&mut self, number: u64) -> Result<Vec<u8>> {
        match self.at(number).and_then(|kept| kept.answer()) {
            Some(Answer::Reply(reply)) => Ok(reply.into()),
            Some(Answer::Rejected(reason)) => Err(Error::Rejected(reason)),
            None => Err(Error::rejected(ANSWER_DROPPED)),
        }
    }
}

/// The stored form of a long key. The prefix distinguishes it from a short key that is the caller's
/// own hash.
pub(crate) fn hashed(key: &[u8]) -> Bytes {
    [&section::MAGIC[..], &Sha256::digest(key)[..]].concat().into()
}

/// Hashes a command, to detect a reused key. CRC-32 would give the same value for all commands that
/// end with their own CRC-32.
pub(crate) fn fingerprint(command: &[u8]) -> u64 {
    let mut hasher = fnv::FnvHasher::default();
    hasher.write(command);
    hasher.finish()
}

fn millis(command: &Command<'_>) -> u64 {
    let time = command.context.time.duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default().as_millis() as u64
}

/// Where the reply to a command comes from.
pub(super) enum Source {
    /// A new command, which the Store applies. Holds the record number of its key, if it has one.
    Store(Option<u64>),
    /// The cached reply, or a rejection if the key was reused or may be forgotten.
    Cached(Result<Vec<u8>>),
    /// A duplicate of the command at this position in the same batch.
    SameBatch(usize),
}
