//! The cache of idempotency keys and their replies, and its limits.
//!
//! Invariant: what it evicts depends only on the log, so every replica caches the same keys.

use std::collections::{HashMap, VecDeque};
use std::hash::Hasher;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::horizon::{Horizon, KEY_FORGOTTEN, key_index};
use super::section;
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
    pub(super) kept: VecDeque<Arc<pb::Kept>>,
    /// The [`key_index`] of each record.
    indices: VecDeque<Index>,
    horizon: Horizon,
    pub(super) by_key: HashMap<Bytes, u64>,
    pub(super) key_bytes: u64,
    /// Total size of the cached replies.
    pub(super) bytes: u64,
    /// Total size of the replies that are larger than [`SMALL_BYTES`].
    large_bytes: u64,
    /// Eviction cursor: the replies of records below this number are evicted or small.
    dropped: u64,
    /// Whether a retry may have other bytes than the first command with its key.
    pub(super) ignores_payload: bool,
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
        for kept in records.into_iter().filter(|kept| !is_horizon(kept)) {
            cache.push(kept, indices.next().unwrap_or(0));
        }
        cache
    }

    /// A copy with only the keys at these positions, counted from the oldest.
    #[cfg(feature = "groups")]
    pub(super) fn select(&self, positions: &[usize]) -> Self {
        let mut part = Self { horizon: self.horizon, ..Self::new(self.ignores_payload) };
        let at = |position: &usize| self.kept.get(*position).zip(self.indices.get(*position));
        for (kept, index) in positions.iter().filter_map(at) {
            part.push(pb::Kept::clone(kept), *index);
        }
        part
    }

    /// The records for a snapshot. `pb::Kept` is public and can get no field, so the horizon and the
    /// indices follow in a record without a key, unless all are 0.
    pub(super) fn records(&self) -> impl Iterator<Item = Arc<pb::Kept>> {
        let is_needed = self.horizon.0 > 0 || self.indices.iter().any(|index| *index > 0);
        let horizon = is_needed.then(|| {
            let indices: Vec<_> = self.indices.iter().map(|index| index.to_le_bytes()).collect();
            let answer = Some(Answer::Reply(indices.into_flattened().into()));
            Arc::new(pb::Kept { check: self.horizon.0, answer, ..pb::Kept::default() })
        });
        self.kept.iter().cloned().chain(horizon)
    }

    /// Evicts the keys that have expired at the time of `command`. Call it for every entry, not
    /// once per batch: the agreed time can be set back, and replicas batch differently.
    pub(super) fn expire(&mut self, command: &Command<'_>) {
        let Some(newest) = self.kept.back() else { return };
        let now = millis(command);
        if newest.time > now && command.context.protocol >= V3 {
            for kept in self.kept.iter_mut().rev().take_while(|kept| kept.time > now) {
                Arc::make_mut(kept).time = now;
            }
        }
        let oldest = now.saturating_sub(KEY_TTL.as_millis() as u64);
        while self.kept.front().is_some_and(|kept| kept.time < oldest) {
            self.evict_oldest(command);
        }
    }

    fn evict_oldest(&mut self, command: &Command<'_>) {
        if let Some((kept, index)) = self.kept.pop_front().zip(self.indices.pop_front()) {
            self.horizon = self.horizon.past(index, command);
            self.release(reply_size(&kept));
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

    fn push(&mut self, kept: pb::Kept, index: Index) -> u64 {
        let number = self.first + self.kept.len() as u64;
        self.hold(reply_size(&kept));
        self.key_bytes += kept.key.len() as u64;
        self.by_key.insert(kept.key.clone(), number);
        self.kept.push_back(Arc::new(kept));
        self.indices.push_back(index);
        number
    }

    fn at(&mut self, number: u64) -> Option<&mut Arc<pb::Kept>> {
        self.kept.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    /// Stores the reply in the record that [`Self::classify`] created for its key.
    pub(super) fn record_reply(&mut self, number: u64, reply: &Result<Vec<u8>>, protocol: u32) {
        let answer = match reply {
            Ok(reply) => Answer::Reply(reply.clone().into()),
            Err(Error::Rejected(reason)) => Answer::Rejected(reason.clone()),
            // A fatal error: the node is stopping.
            Err(_) => return,
        };
        let Some(kept) = self.at(number) else { return };
        let filled = pb::Kept { answer: Some(answer), ..pb::Kept::clone(kept) };
        let size = reply_size(&filled);
        *kept = Arc::new(filled);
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
            let size = reply_size(kept);
            if large(size) > 0 || !keeps_small {
                *kept = Arc::new(pb::Kept { answer: None, ..pb::Kept::clone(kept) });
                self.release(size);
            }
        }
    }

    /// Decides whether a command is new or a duplicate, and records its key if it is new.
    /// `new_in_batch` maps the record numbers of keys first seen in this batch to their positions
    /// in it.
    pub(super) fn classify(
        &mut self,
        command: &Command<'_>,
        key: &[u8],
        new_in_batch: &HashMap<u64, usize>,
    ) -> Source {
        let (time, check) = (millis(command), fingerprint(command.data));
        let ignores_payload = self.ignores_payload;
        // A long key may be cached as it is or as a hash, depending on the protocol version of the
        // entry that first had it, so look up both.
        let hashed = (key.len() > SMALL_BYTES).then(|| hashed(key));
        let known = self.by_key.get(key).or_else(|| self.by_key.get(hashed.as_ref()?));
        let Some(&number) = known else {
            if self.horizon.refuses(command) {
                return Source::Cached(Err(Error::rejected(KEY_FORGOTTEN)));
            }
            let protocol = command.context.protocol;
            let key =
                hashed.filter(|_| protocol >= V3).unwrap_or_else(|| Bytes::copy_from_slice(key));
            let number = self.push(pb::Kept { key, time, check, answer: None }, key_index(command));
            while self.kept.len() > MAX_KEYS || (protocol < V3 && self.key_bytes > MAX_KEY_BYTES) {
                self.evict_oldest(command);
            }
            return Source::Store(Some(number));
        };
        if !self.at(number).is_some_and(|kept| ignores_payload || kept.check == check) {
            return Source::Cached(Err(Error::rejected(KEY_REUSED)));
        }
        // Copy the reply now: a later command of the batch may evict the record.
        let same = new_in_batch.get(&number).copied().map(Source::SameBatch);
        same.unwrap_or_else(|| Source::Cached(self.answer(number)))
    }

    pub(super) fn answer(&mut self, number: u64) -> Result<Vec<u8>> {
        match self.at(number).and_then(|kept| kept.answer.as_ref()) {
            Some(Answer::Reply(reply)) => Ok(reply.to_vec()),
            Some(Answer::Rejected(reason)) => Err(Error::Rejected(reason.clone())),
            None => Err(Error::rejected(ANSWER_DROPPED)),
        }
    }
}

/// Whether this record of a snapshot holds the horizon. No key is empty.
pub(super) fn is_horizon(kept: &pb::Kept) -> bool {
    kept.key.is_empty()
}

fn reply_size(kept: &pb::Kept) -> u64 {
    match &kept.answer {
        Some(Answer::Reply(reply)) => reply.len() as u64,
        Some(Answer::Rejected(reason)) => reason.len() as u64,
        None => 0,
    }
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
