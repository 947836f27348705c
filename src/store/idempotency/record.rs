//! The record of the idempotency cache: a remembered key with its reply. Each command of a `Client`
//! adds such a record, so a record allocates nothing if key and reply are short.

use std::hash::{Hash, Hasher};
use std::num::NonZeroU32;
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::pb::{self, kept::Answer};
use crate::types::Index;

/// The most bytes that a [`Blob`] stores without an allocation. With its length and the tag, that
/// variant takes 24 bytes, as the shared one does.
const INLINE: usize = 22;

/// Bytes that are cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Blob {
    /// The length, and the bytes followed by zeros.
    Inline(u8, [u8; INLINE]),
    Shared(Arc<[u8]>),
}

impl Blob {
    pub(super) fn new(bytes: &[u8]) -> Self {
        let mut inline = [0; INLINE];
        let Some(part) = inline.get_mut(..bytes.len()) else { return Self::Shared(bytes.into()) };
        part.copy_from_slice(bytes);
        Self::Inline(bytes.len() as u8, inline)
    }
}

impl Deref for Blob {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Inline(length, bytes) => &bytes[..usize::from(*length)],
            Self::Shared(bytes) => bytes,
        }
    }
}

impl Hash for Blob {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        // A blob is hashed alone, so it needs no length in front.
        hasher.write(self);
    }
}

/// As `pb::Kept`, which is its form in a snapshot.
#[derive(Clone, Debug)]
pub(super) struct Kept {
    pub(super) key: Blob,
    /// The agreed time of the first command with this key, in milliseconds since 1970.
    pub(super) time: u64,
    /// The `fingerprint` of that command, or 0 if a retry may have any bytes.
    pub(super) check: u64,
    /// The digest of a typed command: see [`super::values`].
    pub(super) digest: Option<NonZeroU32>,
    /// Whether another program has computed that digest, or this one under another agreed version.
    pub(super) is_digest_foreign: bool,
    /// `Command::name` of the first command.
    pub(super) name: Option<NonZeroU32>,
    /// The log index of the command if it came from a client, otherwise 0 (`horizon::key_index`).
    pub(super) index: Index,
    /// The reply, or the reason of a rejection. None if it is evicted.
    pub(super) answer: Option<Blob>,
    pub(super) is_rejected: bool,
}

impl Kept {
    pub(super) fn decode(pb::Kept { key, time, check, answer }: pb::Kept, index: Index) -> Self {
        let is_rejected = matches!(answer, Some(Answer::Rejected(_)));
        let answer = answer.map(|answer| match answer {
            Answer::Reply(reply) => Blob::new(&reply),
            Answer::Rejected(reason) => Blob::new(reason.as_bytes()),
        });
        Self {
            key: Blob::new(&key),
            time,
            check,
            digest: None,
            is_digest_foreign: false,
            name: None,
            index,
            answer,
            is_rejected,
        }
    }

    pub(super) fn encode(&self) -> pb::Kept {
        let key = Bytes::copy_from_slice(&self.key);
        pb::Kept { key, time: self.time, check: self.check, answer: self.answer() }
    }

    pub(super) fn answer(&self) -> Option<Answer> {
        let bytes = self.answer.as_deref()?;
        Some(if self.is_rejected {
            Answer::Rejected(String::from_utf8_lossy(bytes).into_owned())
        } else {
            Answer::Reply(Bytes::copy_from_slice(bytes))
        })
    }

    pub(super) fn reply_size(&self) -> u64 {
        self.answer.as_deref().map_or(0, <[u8]>::len) as u64
    }
}
