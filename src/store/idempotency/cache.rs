//! The cache of idempotency keys and their replies, and its limits.
//!
//! Invariant: what it evicts depends only on the log, so every replica caches the same keys.

use std::collections::{HashMap, VecDeque};
use std::hash::Hasher;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::horizon::{Horizon, KEY_FORGOTTEN, key_index};
use super::record::{Blob, Kept};
use super::section;
use super::values::{self, Comparison};
use crate::base::pb::{self, kept::Answer};
use crate::error::legacy::ANSWER_DROPPED;
use crate::error::{Error, Result};
use crate::store::Command;
use crate::types::Index;

/// Lifetime of a key, in agreed time. Documented in docs/guarantees.md.
pub(crate) const KEY_TTL: Duration = Duration::from_secs(24 * 3600);
/// Above this many keys, the oldest are evicted early. Documented in docs/guarantees.md.
pub(crate) const MAX_KEYS: usize = 500_000;
/// Above this total size, the oldest replies are evicted; their keys stay. Documented in
/// docs/guarantees.md.
pub(crate) const MAX_REPLY_BYTES: u64 = 64 << 20;
/// From this protocol version on, large keys and replies no longer evict small ones. All replicas
/// must evict alike, so entries of version 2 keep the old rules.
pub(super) const V3: u32 = 3;
/// From this protocol version on, a Store that ignores the bytes of a retry does not hash them. Its
/// keys have [`ANY_COMMAND`] as their check, also for a later Store that would compare the bytes.
const V4: u32 = 4;
const ANY_COMMAND: u64 = 0;
/// Longer keys are stored as hashes, and only longer replies are evicted. [`MAX_KEYS`] of this size
/// take 61 MiB. Documented in docs/guarantees.md.
pub(crate) const SMALL_BYTES: usize = 128;
/// Below [`V3`], the oldest keys are evicted when all keys together exceed this size.
pub(super) const MAX_KEY_BYTES: u64 = 64 << 20;
pub(crate) const KEY_REUSED: &str = "this idempotency key came before with another command, which was applied. \
    If that command was yours, read the state; otherwise use a new key";

/// The cached keys and their replies, oldest first. Records are numbered consecutively from
/// `first`.
#[derive(Debug, Default)]
pub(super) struct IdempotencyCache {
    pub(super) first: u64,
    pub(super) kept: VecDeque<Kept>,
    pub(super) horizon: Horizon,
    pub(super) by_key: HashMap<Blob, u64>,
    pub(super) key_bytes: u64,
    /// Total size of the cached replies.
    pub(super) bytes: u64,
    /// Total size of the replies that are larger than [`SMALL_BYTES`].
    large_bytes: u64,
    /// Eviction cursor: the replies of records below this number are evicted or small.
    dropped: u64,
    /// Whether a retry may have other bytes than the first command with its key.
    pub(super) ignores_payload: bool,
    pub(super) comparison: Comparison,
}

impl IdempotencyCache {
    pub(super) fn new(ignores_payload: bool) -> Self {
        Self { ignores_payload, ..Self::default() }
    }

    /// The inverse of [`Self::records`].
    pub(super) fn restored(records: Vec<pb::Kept>, ignores_payload: bool) -> Self {
        let mut cache = Self::new(ignores_payload);
        let last = records.iter().rfind(|kept| is_horizon(kept)).cloned().unwrap_or_default();
        cache.horizon = Horizon(last.check);
        let indices =
            if let Some(Answer::Reply(bytes)) = last.answer { bytes } else { Bytes::new() };
        let mut indices = indices.as_chunks().0.iter().copied().map(Index::from_le_bytes);
        let digests = records.iter().rev().filter(|kept| is_horizon(kept)).nth(1).cloned();
        for kept in records.into_iter().filter(|kept| !is_horizon(kept)) {
            cache.push(Kept::decode(kept, indices.next().unwrap_or(0)));
        }
        if let Some(digests) = digests {
            cache.comparison = values::restore(digests, &mut cache.kept);
        }
        cache
    }

    /// Sets how typed commands are compared, and forgets the digests of any other program.
    pub(super) fn set_comparison(&mut self, comparison: Comparison) {
        if comparison.id != self.comparison.id {
            self.kept.iter_mut().for_each(|kept| kept.digest = None);
        }
        self.comparison = comparison;
    }

    /// A copy with only the keys at these positions, counted from the oldest.
    #[cfg(feature = "groups")]
    pub(super) fn select(&self, positions: &[usize]) -> Self {
        let mut part = Self {
            horizon: self.horizon,
            comparison: self.comparison,
            ..Self::new(self.ignores_payload)
        };
        for kept in positions.iter().filter_map(|position| self.kept.get(*position)) {
            part.push(kept.clone());
        }
        part
    }

    /// The records for a snapshot. `pb::Kept` is public and can get no field, so the horizon and the
    /// indices follow in a record without a key, unless all are 0 and no digests precede it.
    pub(super) fn records(&self) -> impl Iterator<Item = pb::Kept> + use<> {
        let digests = self.comparison.record(&self.kept);
        let is_needed =
            digests.is_some() || self.horizon.0 > 0 || self.kept.iter().any(|kept| kept.index > 0);
        let horizon = is_needed.then(|| {
            let indices: Vec<_> = self.kept.iter().map(|kept| kept.index.to_le_bytes()).collect();
            let answer = Some(Answer::Reply(indices.into_flattened().into()));
            pb::Kept { check: self.horizon.0, answer, ..pb::Kept::default() }
        });
        self.kept.clone().into_iter().map(|kept| kept.encode()).chain(digests).chain(horizon)
    }

    /// Evicts the keys that have expired at the time of `command`. Call it for every entry, not
    /// once per batch: the agreed time can be set back, and replicas batch differently.
    pub(super) fn expire(&mut self, command: &Command<'_>) {
        let Some(newest) = self.kept.back() else { return };
        let now = millis(command);
        if newest.time > now && command.context.protocol >= V3 {
            for kept in self.kept.iter_mut().rev().take_while(|kept| kept.time > now) {
                kept.time = now;
            }
        }
        let oldest = now.saturating_sub(KEY_TTL.as_millis() as u64);
        while self.kept.front().is_some_and(|kept| kept.time < oldest) {
            self.evict_oldest(command);
        }
        if self.kept.len() < self.kept.capacity() / 8 {
            self.kept.shrink_to_fit();
            self.by_key.shrink_to_fit();
        }
    }

    fn evict_oldest(&mut self, command: &Command<'_>) {
        if let Some(kept) = self.kept.pop_front() {
            self.horizon = self.horizon.past(kept.index, command);
            self.release(kept.reply_size());
            self.key_bytes -= kept.key.len() as u64;
            self.by_key.remove(&kept.key);
            self.first += 1;
        }
    }

    fn hold(&mut self, size: u64) {
        self.bytes += size;
        self.large_bytes += large(size);
    }

    fn release(&mut self, size: u64) {
        self.bytes -= size;
        self.large_bytes -= large(size);
    }

    fn push(&mut self, kept: Kept) -> u64 {
        let number = self.first + self.kept.len() as u64;
        self.hold(kept.reply_size());
        self.key_bytes += kept.key.len() as u64;
        self.by_key.insert(kept.key.clone(), number);
        self.kept.push_back(kept);
        number
    }

    fn at(&mut self, number: u64) -> Option<&mut Kept> {
        self.kept.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    /// Stores the reply in the record that [`Self::classify`] created for its key.
    pub(super) fn record_reply(&mut self, number: u64, reply: &Result<Vec<u8>>, protocol: u32) {
        let answer = match reply {
            Ok(reply) => Blob::new(reply),
            Err(Error::Rejected(reason)) => Blob::new(reason.as_bytes()),
            // A fatal error: the node is stopping.
            Err(_) => return,
        };
        let Some(kept) = self.at(number) else { return };
        (kept.answer, kept.is_rejected) = (Some(answer), reply.is_err());
        let size = kept.reply_size();
        self.hold(size);
        self.evict_replies(number, protocol >= V3);
    }

    /// Evicts the oldest replies, but never that of `newest`, until the size limit is met.
    fn evict_replies(&mut self, newest: u64, keeps_small: bool) {
        self.dropped = self.dropped.max(self.first);
        let counted = |all: &Self| if keeps_small { all.large_bytes } else { all.bytes };
        while counted(self) > MAX_REPLY_BYTES && self.dropped < newest {
            let number = self.dropped;
            self.dropped += 1;
            let Some(kept) = self.at(number) else { return };
            let size = kept.reply_size();
            if large(size) > 0 || !keeps_small {
                kept.answer = None;
                self.release(size);
            }
        }
    }

    /// Decides whether a command is new or a duplicate, and records its key if it is new.
    /// `new_in_batch` has the record number of each key first seen in this batch, in order, with its
    /// position in it.
    pub(super) fn classify(
        &mut self,
        command: &Command<'_>,
        key: &[u8],
        new_in_batch: &[(u64, usize)],
    ) -> Source {
        let (time, protocol) = (millis(command), command.context.protocol);
        let check = (!self.ignores_payload || protocol < V4).then(|| fingerprint(command.data));
        let (check, ignores_payload) = (check.unwrap_or(ANY_COMMAND), self.ignores_payload);
        // A long key may be cached as it is or as a hash, depending on the protocol version of the
        // entry that first had it, so look up both.
        let hashed = (key.len() > SMALL_BYTES).then(|| hashed(key));
        let known = self.by_key.get(key).or_else(|| self.by_key.get(hashed.as_deref()?));
        let Some(&number) = known else {
            if self.horizon.refuses(command) {
                return Source::Cached(Err(Error::rejected(KEY_FORGOTTEN)));
            }
            let key = Blob::new(hashed.as_deref().filter(|_| protocol >= V3).unwrap_or(key));
            let (index, answer) = (key_index(command), None);
            let digest = self.comparison.digest(command);
            let number =
                self.push(Kept { key, time, check, digest, index, answer, is_rejected: false });
            while self.kept.len() > MAX_KEYS || (protocol < V3 && self.key_bytes > MAX_KEY_BYTES) {
                self.evict_oldest(command);
            }
            return Source::Store(Some(number));
        };
        let comparison = self.comparison;
        let is_retry = self.at(number).is_some_and(|kept| match ignores_payload {
            true => !comparison.differs(kept, command),
            false => [check, ANY_COMMAND].contains(&kept.check),
        });
        if !is_retry {
            return Source::Cached(Err(Error::rejected(KEY_REUSED)));
        }
        // Copy the reply now: a later command of the batch may evict the record.
        let same = new_in_batch.binary_search_by_key(&number, |(number, _)| *number);
        same.map_or_else(
            |_| Source::Cached(self.answer(number)),
            |at| Source::SameBatch(new_in_batch[at].1),
        )
    }

    pub(super) fn answer(&mut self, number: u64) -> Result<Vec<u8>> {
        match self.at(number).and_then(|kept| kept.answer()) {
            Some(Answer::Reply(reply)) => Ok(reply.into()),
            Some(Answer::Rejected(reason)) => Err(Error::Rejected(reason)),
            None => Err(Error::rejected(ANSWER_DROPPED)),
        }
    }
}

/// Whether this record of a snapshot holds the horizon, or the digests before it. No key is empty.
pub(super) fn is_horizon(kept: &pb::Kept) -> bool {
    kept.key.is_empty()
}

/// How much a reply of this size adds to [`IdempotencyCache::large_bytes`].
fn large(size: u64) -> u64 {
    if size > SMALL_BYTES as u64 { size } else { 0 }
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
