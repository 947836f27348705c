//! The idempotency section of a snapshot, which precedes the state. `docs/internals/snapshot-format.md`
//! describes the bytes.
//!
//! The section holds the cached idempotency keys and replies, the keys of skipped commands, and the
//! *horizon*: the log index up to which keys may have been forgotten. `IdempotentStore` writes and
//! reads it, so the Store sees only its own bytes.
//!
//! Invariant: without cached keys and a horizon, a snapshot is exactly what the Store wrote, so every
//! release can read it. [`EscapeMagic`] handles the one exception.

use std::io::{self, Cursor, Read, Write};

use prost::Message as _;

use crate::base::pb;
use crate::base::zoo::{self, Bug};
use crate::store::stream::{Body, BoxError};

/// Marks the start of the snapshot section that holds the cached idempotency keys and replies. It
/// is random, so that no Store's state begins with it by chance.
pub(super) const MAGIC: [u8; 16] =
    *b"\x9d\x3a\xe1\x7c\x05\xb8\x4f\xd2\x61\xf6\x8e\x13\xca\x27\x90\x5b";

/// Writes the section: each record with its length as u32 LE, then a length of 0.
pub(super) fn write(
    kept: &mut dyn Iterator<Item = pb::Kept>,
    out: &mut dyn Write,
) -> Result<(), BoxError> {
    out.write_all(&MAGIC)?;
    let mut bytes = Vec::new();
    for kept in kept.filter(|_| !zoo::has(Bug::AnswersLeftOut)) {
        bytes.clear();
        bytes.extend(u32::try_from(kept.encoded_len())?.to_le_bytes());
        kept.encode(&mut bytes)?;
        out.write_all(&bytes)?;
    }
    Ok(out.write_all(&[0; 4])?)
}

/// Reads the section of cached replies at the start of a snapshot, if there is one. Returns its
/// records, its size in bytes, and the rest of the body.
pub(super) fn read(body: Body) -> io::Result<((Vec<pb::Kept>, u64), Body)> {
    let mut answers = Vec::new();
    let (total, body) = scan(body, |kept| answers.push(kept))?;
    Ok(((answers, total), body))
}

/// Like [`read`], but passes each record to `found` instead of collecting it.
pub(super) fn scan(mut body: Body, mut found: impl FnMut(pb::Kept)) -> io::Result<(u64, Body)> {
    let mut first = Vec::new();
    (&mut body).take(MAGIC.len() as u64).read_to_end(&mut first)?;
    if first != MAGIC {
        // There is no section, so these bytes are the start of the state.
        return Ok((0, Box::new(Cursor::new(first).chain(body))));
    }

    let mut total = MAGIC.len() as u64;
    loop {
        let mut length = [0; 4];
        body.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length).into();
        total += 4 + length;
        if length == 0 {
            return Ok((total, body));
        }

        let mut bytes = Vec::new();
        (&mut body).take(length).read_to_end(&mut bytes)?;
        let kept = pb::Kept::decode(&bytes[..]);
        found(kept.map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?);
    }
}

/// Writes a snapshot that has no section of cached replies. If the Store's state happens to begin
/// with [`MAGIC`], an empty section is written first, so that the state is not mistaken for one.
pub(super) struct EscapeMagic<'a> {
    out: &'a mut dyn Write,
    /// The first bytes, buffered until they can be compared with [`MAGIC`].
    first: Vec<u8>,
}

impl<'a> EscapeMagic<'a> {
    pub(super) fn new(out: &'a mut dyn Write) -> Self {
        Self { out, first: Vec::new() }
    }

    /// Call it after the last write. A state that is shorter than [`MAGIC`] is still in the buffer.
    pub(super) fn finish(self) -> io::Result<()> {
        if self.first.len() < MAGIC.len() { self.out.write_all(&self.first) } else { Ok(()) }
    }
}

impl Write for EscapeMagic<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let missing = MAGIC.len() - self.first.len();
        if missing == 0 {
            return self.out.write(bytes);
        }

        let (taken, _) = bytes.split_at(missing.min(bytes.len()));
        self.first.extend_from_slice(taken);
        if self.first.len() == MAGIC.len() {
            if self.first == MAGIC {
                self.out.write_all(&MAGIC)?;
                self.out.write_all(&[0; 4])?;
            }
            self.out.write_all(&self.first)?;
        }
        Ok(taken.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}
