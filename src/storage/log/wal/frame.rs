//! Frames: the format of one record within a segment.
//!
//! Every frame starts on an 8-byte boundary. Its header has its own checksum, salted with the
//! incarnation of the directory. So a valid header can be recognised without its payload and
//! without the frames before it, and cannot be confused with old data, data of another directory,
//! or a user's command.
//!
//! A *write* is the frames that one system call writes and one sync makes durable. The *generation*
//! is the sequence number of a segment, and the *incarnation* is the random id of the data
//! directory. The writer uses `Encoder`; `scan` and `scrub` parse the headers. The offsets of the
//! fields are listed under "A frame" in `docs/internals/wal-format.md`.
//!
//! Invariants:
//! - The checksum of a header covers the checksum of the payload and that of the previous frame, so
//!   each frame is tied to all before it.
//! - The number of the write never decreases, and is the same for all frames of one write.

use super::record::{Frame, Kind};
use crate::base::zoo::{self, Bug};
use crate::types::Incarnation;

/// The size of a frame's header in bytes.
pub(super) const FRAME_HEADER: usize = 48;
/// The size in bytes of a seal: the frame that follows a change of term or vote, or ends the log at
/// a clean shutdown, and proves that the write before it was synced.
pub(super) const SEAL_FRAME: usize = FRAME_HEADER + 8;
/// The largest number of a write or a generation that is accepted. A log is not opened if it has
/// reached half of this, so that what it writes next stays readable. No real log gets that far.
pub(super) const MAX_NUMBER: u64 = 1 << 62;
const MAGIC: u16 = 0x4652;
/// The flag of frames in the first write of a segment. No other flag exists.
const BEGINS: u8 = 1;

/// The seed of all checksums in one data directory. It ensures that neither bytes in a user's
/// command nor a frame from another directory are mistaken for a frame of this log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Salt(pub(super) u32);

impl Salt {
    pub(super) fn of(incarnation: Incarnation) -> Self {
        Self(crc32fast::hash(&incarnation.to_bytes()))
    }

    pub(super) fn hasher(self) -> crc32fast::Hasher {
        crc32fast::Hasher::new_with_initial(self.0)
    }

    pub(super) fn checksum(self, bytes: &[u8]) -> u32 {
        let mut hasher = self.hasher();
        hasher.update(bytes);
        hasher.finalize()
    }
}

/// The header of a frame. Its checksum was correct.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameHeader {
    pub(super) checksum: u32,
    /// The kind of record. None if a newer release wrote a frame that this release does not know.
    pub(super) kind: Option<Kind>,
    /// Whether the frame belongs to the first write of its segment.
    pub(super) begins: bool,
    pub(super) generation: u64,
    /// The number of the write that the frame belongs to.
    pub(super) write: u64,
    /// How many more frames of the same write follow.
    pub(super) left: u32,
    /// The checksum of the previous frame, or of the segment header.
    pub(super) previous: u32,
    pub(super) length: u64,
    pub(super) payload_checksum: u32,
}

pub(super) fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..at + 4)?.try_into().ok().map(u32::from_le_bytes)
}

pub(super) fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    bytes.get(at..at + 8)?.try_into().ok().map(u64::from_le_bytes)
}

impl FrameHeader {
    /// Reads the header at the start of `bytes`. None if there is no complete, valid one.
    pub(super) fn parse(salt: Salt, bytes: &[u8]) -> Option<Self> {
        let bytes = bytes.get(..FRAME_HEADER)?;
        if bytes.get(6..8)? != MAGIC.to_le_bytes() {
            return None;
        }
        let checksum = u32_at(bytes, 0)?;
        if salt.checksum(bytes.get(4..)?) != checksum {
            return None;
        }
        let generation = u64_at(bytes, 8)?;
        let write = u64_at(bytes, 16)?;
        if generation.max(write) > MAX_NUMBER {
            return None;
        }

        let flags = *bytes.get(5)?;
        Some(Self {
            checksum,
            // An unknown flag, like an unknown kind, comes from a newer release.
            kind: Kind::from_u8(*bytes.get(4)?).filter(|_| flags <= BEGINS),
            begins: flags & BEGINS != 0,
            generation,
            write,
            left: u32_at(bytes, 24)?,
            previous: u32_at(bytes, 28)?,
            length: u64_at(bytes, 32)?,
            payload_checksum: u32_at(bytes, 40)?,
        })
    }

    /// Whether an invalid frame header is probably the expected one, but damaged, and not old data
    /// in a reused file. True if at least two of four fields have their expected values.
    pub(super) fn resembles(bytes: &[u8], generation: u64, write: u64, previous: u32) -> bool {
        let matches = [
            bytes.get(6..8) == Some(&MAGIC.to_le_bytes()),
            u64_at(bytes, 8) == Some(generation),
            u64_at(bytes, 16) == Some(write),
            u32_at(bytes, 28) == Some(previous),
        ];
        matches.iter().filter(|is_match| **is_match).count() >= 2
    }

    pub(super) fn payload_matches(&self, salt: Salt, payload: &[u8]) -> bool {
        salt.checksum(payload) == self.payload_checksum || zoo::has(Bug::PayloadUnchecked)
    }
}

/// Appends the frames of one write to a buffer. Each frame contains the checksum of the previous
/// one.
#[derive(Debug)]
pub(super) struct Encoder<'a> {
    pub(super) buf: &'a mut Vec<u8>,
    pub(super) salt: Salt,
    pub(super) generation: u64,
    /// Whether this is the first write of the segment.
    pub(super) begins: bool,
    pub(super) write: u64,
    /// The checksum of the previous frame or segment header, which the next frame must contain.
    pub(super) checksum: u32,
}

impl Encoder<'_> {
    /// Appends the last frames of a write, and returns the checksum of the final one.
    pub(super) fn put_all(&mut self, frames: &[Frame<'_>]) -> u32 {
        for (i, frame) in frames.iter().enumerate() {
            self.put(*frame, frames.len() - 1 - i);
        }
        self.checksum
    }

    /// Adds one frame. `left` more frames of this write will follow.
    pub(super) fn put(&mut self, frame: Frame<'_>, left: usize) {
        let start = self.buf.len();
        self.buf.resize(start + FRAME_HEADER, 0);
        frame.put(self.buf);
        let payload = &self.buf[start + FRAME_HEADER..];
        let length = payload.len();
        debug_assert_eq!(length, frame.payload_size());
        let payload_checksum = self.salt.checksum(payload);

        let mut header = [0u8; FRAME_HEADER];
        header[4] = frame.kind() as u8;
        header[5] = u8::from(self.begins);
        header[6..8].copy_from_slice(&MAGIC.to_le_bytes());
        header[8..16].copy_from_slice(&self.generation.to_le_bytes());
        header[16..24].copy_from_slice(&self.write.to_le_bytes());
        header[24..28].copy_from_slice(&(left as u32).to_le_bytes());
        header[28..32].copy_from_slice(&self.checksum.to_le_bytes());
        header[32..40].copy_from_slice(&(length as u64).to_le_bytes());
        header[40..44].copy_from_slice(&payload_checksum.to_le_bytes());

        self.checksum = self.salt.checksum(&header[4..]);
        header[..4].copy_from_slice(&self.checksum.to_le_bytes());

        self.buf[start..start + FRAME_HEADER].copy_from_slice(&header);
        self.buf.resize(start + FRAME_HEADER + length.next_multiple_of(8), 0);
    }
}

impl Frame<'_> {
    /// The size of the frame in the file, in bytes.
    pub(super) fn size(&self) -> usize {
        FRAME_HEADER + self.payload_size().next_multiple_of(8)
    }
}
