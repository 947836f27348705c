//! The records of the archive, their frames, and the names of its objects.
//! `docs/internals/archive-format.md` describes them.

#[allow(unreachable_pub, unnameable_types, unused_qualifications, clippy::all)]
mod records {
    include!("../../proto/raftline.archive.rs");
}

use std::fmt;

use bytes::{Buf, Bytes};
use prost::Message;

use crate::error::{Error, Result};
use crate::types::digest::ReplyDigest;
pub(super) use records::{
    Answer, Base, Chapter, Contents, Damage, Entries, Entry, Fetch, Group, Id, Ledger, Mark,
    MixedTimes, Notice, Offer, Piece, Poll, Request, Segment, Span, answer::Fetched, answer::Taken,
    contents::Place, fetch::Want, request::Kind,
};

const MAGIC: &[u8] = b"RAFTARCH";
const VERSION: u32 = 1;
/// The bytes before a record: magic, checksum, version and length.
const PREFIX: usize = 24;

pub(super) const LEDGERS: &str = "ledgers";
pub(super) const CONTENTS: &str = "contents";
pub(super) const SEGMENTS: &str = "segments";
pub(super) const BASES: &str = "bases";
pub(super) const RESERVE: &str = "reserve";

/// Encodes a record as a *frame*: the magic, a checksum, the version, the length and the record.
///
/// The checksum covers all that follows it.
pub(super) fn frame(record: &impl Message) -> Bytes {
    let body = record.encode_to_vec();
    let checked = [&VERSION.to_le_bytes()[..], &(body.len() as u64).to_le_bytes(), &body].concat();
    [MAGIC, &crc32fast::hash(&checked).to_le_bytes(), &checked].concat().into()
}

/// The length of the whole frame that begins with these bytes. None if they do not begin with a
/// complete prefix.
pub(super) fn frame_len(bytes: &[u8]) -> Option<u64> {
    let mut length = bytes.get(PREFIX - 8..PREFIX).filter(|_| bytes.starts_with(MAGIC))?;
    length.get_u64_le().checked_add(PREFIX as u64)
}

/// Decodes the frame at the start of the object with this name.
pub(super) fn unframe<T: Message + Default>(name: &str, bytes: &[u8]) -> Result<T> {
    let whole = || bytes.get(MAGIC.len()..usize::try_from(frame_len(bytes)?).ok()?);
    let mut rest = whole().ok_or_else(|| damaged(name, "it is cut off, or of another format"))?;
    let crc32 = rest.get_u32_le();
    check(name, rest, crc32)?;

    let version = rest.get_u32_le();
    let _length = rest.get_u64_le();
    if version != VERSION {
        let reason = format!("{name} has version {version} of the format: upgrade raftline");
        return Err(Error::Config { field: "archive", reason });
    }
    T::decode(rest).map_err(|error| damaged(name, error))
}

pub(super) fn check(name: &str, bytes: &[u8], crc32: u32) -> Result<()> {
    let is_intact = crc32fast::hash(bytes) == crc32;
    if is_intact { Ok(()) } else { Err(damaged(name, "its checksum does not match")) }
}

/// The error for an object that is missing or damaged. Code that reads objects returns `Invalid`
/// for nothing else, so its callers recognise damage by that variant.
pub(super) fn damaged(name: &str, reason: impl fmt::Display) -> Error {
    Error::Invalid(format!("the object {name} of the archive cannot be used: {reason}"))
}

/// The text of an error. For `Invalid` and `NotReady` that is only the reason, without the words
/// that `Display` adds for the caller of a node.
pub(super) fn reason(error: Error) -> String {
    match error {
        Error::Invalid(reason) | Error::NotReady { reason, .. } => reason,
        other => other.to_string(),
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "t{}-n{}-{}", self.term, self.number, self.time)
    }
}

impl Id {
    /// None unless this is exactly the text of an id.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (term, rest) = text.strip_prefix('t')?.split_once("-n")?;
        let (number, time) = rest.split_once('-')?;
        let [term, number, time] = [term, number, time].map(|field| field.parse().ok());
        Some(Self { term: term?, number: number?, time: time? }).filter(|id| id.to_string() == text)
    }

    /// The id in the name of a segment or of a part of a base.
    pub(super) fn of_numbered(name: &str) -> Option<Self> {
        let (id, numbers) = name.split_once('_')?;
        Self::parse(id).filter(|_| numbers.splitn(2, '_').all(|n| n.parse::<u64>().is_ok()))
    }

    pub(super) fn ledger(self) -> String {
        format!("{LEDGERS}/{self}")
    }

    pub(super) fn contents(self) -> String {
        format!("{CONTENTS}/{self}")
    }

    pub(super) fn segments(self) -> String {
        format!("{SEGMENTS}/{self}")
    }

    pub(super) fn segment(self, number: u64) -> String {
        format!("{SEGMENTS}/{self}/{self}_{number}")
    }

    /// The name of a part of the base with this id. A member that restarts takes the same base
    /// again, perhaps with other bytes. With the checksum in the name, a late write of one attempt
    /// replaces no part of another.
    pub(super) fn part(self, number: usize, crc32: u32) -> String {
        format!("{BASES}/{self}_{number}_{crc32}")
    }
}

impl Entry {
    /// The digest of the replies to one entry of a batch, as the archive holds it.
    pub(super) fn replies_at(index: u64, digests: &[(u64, ReplyDigest)]) -> Option<u64> {
        let position = digests.binary_search_by_key(&index, |(index, _)| *index).ok()?;
        let (_, digest) = digests[position];
        Some(digest.to_bits())
    }
}

impl Contents {
    /// Records where the pieces of the segment with this number are. `offset` is the length of the
    /// segment's frame, after which the data of the pieces follows. A piece without commands
    /// (`changed` is 0) has no data, and is left out.
    pub(super) fn add(&mut self, segment: u64, pieces: &[Piece], mut offset: u64) {
        for &piece in pieces.iter().filter(|piece| piece.changed > 0) {
            self.places.push(Place { piece, segment, offset });
            offset = offset.saturating_add(piece.size);
        }
    }
}

#[test]
fn a_frame_has_stable_bytes_and_detects_every_flip_and_cut() {
    let mark = Mark { term: 2, index: 7 };
    let bytes = frame(&mark);
    assert_eq!(bytes[12..], [1, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0, 8, 2, 16, 7]);
    assert_eq!(unframe("", &bytes).ok(), Some(mark));
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        for bad in [&flipped[..], &bytes[..bit / 8]] {
            assert!(matches!(unframe::<Mark>("", bad), Err(Error::Invalid(_))), "{bit}");
        }
    }
}
