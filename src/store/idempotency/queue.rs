//! One queue of the idempotency cache: keys in the order of their arrival, and the sizes that bound
//! them.
//!
//! Invariant: a reply may be evicted before its key, but a key is only removed from the front.

use std::collections::VecDeque;

use super::record::{Blob, Kept};
use crate::error::{Error, Result};

/// Above this many keys in a queue, its oldest are evicted early. Documented in docs/guarantees.md.
pub(crate) const MAX_KEYS: usize = 500_000;
/// Above this total size in a queue, its oldest replies are evicted; their keys stay. Documented in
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

/// Keys and their replies, oldest first. Records are numbered consecutively from `first`.
#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) first: u64,
    pub(super) kept: VecDeque<Kept>,
    /// Total size of the keys.
    pub(super) key_bytes: u64,
    /// Total size of the cached replies.
    pub(super) bytes: u64,
    /// Total size of the replies that are larger than [`SMALL_BYTES`].
    large_bytes: u64,
    /// Eviction cursor: the replies of records below this number are evicted or small.
    dropped: u64,
}

impl Queue {
    pub(super) fn starting_at(first: u64) -> Self {
        Self { first, ..Self::default() }
    }

    /// Adds a reply of this size to the totals.
    fn hold(&mut self, size: u64) {
        self.bytes += size;
        self.large_bytes += large(size);
    }

    fn release(&mut self, size: u64) {
        self.bytes -= size;
        self.large_bytes -= large(size);
    }

    pub(super) fn next_number(&self) -> u64 {
        self.first + self.kept.len() as u64
    }

    pub(super) fn push(&mut self, kept: Kept) {
        self.hold(kept.reply_size());
        self.key_bytes += kept.key.len() as u64;
        self.kept.push_back(kept);
    }

    pub(super) fn pop(&mut self) -> Option<Kept> {
        let kept = self.kept.pop_front()?;
        self.release(kept.reply_size());
        self.key_bytes -= kept.key.len() as u64;
        self.first += 1;
        Some(kept)
    }

    pub(super) fn is_over_limit(&self, protocol: u32) -> bool {
        self.kept.len() > MAX_KEYS || (protocol < V3 && self.key_bytes > MAX_KEY_BYTES)
    }

    pub(super) fn at(&mut self, number: u64) -> Option<&mut Kept> {
        self.kept.get_mut(usize::try_from(number.checked_sub(self.first)?).ok()?)
    }

    pub(super) fn record_reply(&mut self, number: u64, reply: &Result<Vec<u8>>, protocol: u32) {
        let answer = match reply {
            Ok(reply) => Blob::new(reply),
            Err(Error::Rejected(reason)) => Blob::new(reason.as_bytes()),
            // A fatal error: the node is stopping.
            Err(_) => return,
        };
        let Some(kept) = self.at(number) else { return };
        kept.answer = Some(answer);
        kept.is_rejected = reply.is_err();
        let size = kept.reply_size();
        self.hold(size);
        self.evict_replies(number, protocol >= V3);
    }

    /// Evicts the oldest replies, but never that of `newest`, until the size limit is met.
    ///
    /// With `keeps_small`, replies of up to `SMALL_BYTES` neither count nor are evicted.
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
}

/// How much a reply of this size adds to [`Queue::large_bytes`].
fn large(size: u64) -> u64 {
    if size > SMALL_BYTES as u64 { size } else { 0 }
}
