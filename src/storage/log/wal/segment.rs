//! Segments: the files that hold the frames, and their header.
//!
//! The header contains the generation of the segment, a link to the previous segment, and the exact
//! offset at which that one ends. The header is written together with the first frames. So
//! switching to a prepared file costs no extra write. A file that is no longer needed can be reused
//! without clearing it, because its old frames have an older generation.
//!
//! The *generation* of a segment is its sequence number in the log. The number in the name of its
//! file (the *slot*) only makes that name unique. The offsets of the fields are listed under "A
//! segment" in `docs/internals/wal-format.md`.

use super::frame::{self, MAX_NUMBER};
use crate::base::protocol::{NEWEST, OLDEST, Release};
use crate::types::Incarnation;

/// The size of a segment's header in bytes. It is smaller than a sector, so it is never torn.
pub(super) const SEGMENT_HEADER: usize = 80;
const MAGIC: &[u8; 8] = b"RAFTLOG\0";

/// The end of a closed segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Link {
    /// The generation (sequence number) of the closed segment. 0 if there is no previous segment.
    pub(super) generation: u64,
    /// The offset after the last frame of the segment.
    pub(super) end: u64,
    /// The checksum of the last frame of the segment.
    pub(super) checksum: u32,
}

/// The header of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentHeader {
    /// The protocol version that a reader of the segment needs.
    pub(super) protocol: u32,
    pub(super) incarnation: Incarnation,
    pub(super) generation: u64,
    /// The sequence number of the first write to this segment.
    pub(super) write: u64,
    /// The generation (sequence number) of the oldest segment that the log still needed when this
    /// segment was begun.
    pub(super) oldest: u64,
    /// The end of the previous segment.
    pub(super) previous: Link,
}

/// The result of reading the first bytes of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    Header(SegmentHeader),
    /// A valid header of a newer protocol version, and the first release that reads it.
    Newer(u32, Release),
    /// No header, or a damaged one.
    Nothing,
}

impl SegmentHeader {
    /// The bytes of the header, and its checksum, which the first frame must contain.
    pub(super) fn encode(&self) -> ([u8; SEGMENT_HEADER], u32) {
        let mut out = [0u8; SEGMENT_HEADER];
        out[..8].copy_from_slice(MAGIC);
        out[8..12].copy_from_slice(&self.protocol.to_le_bytes());
        if self.protocol > OLDEST {
            out[12..16].copy_from_slice(&Release::of(self.protocol).0.to_le_bytes());
        }
        out[16..32].copy_from_slice(&self.incarnation.to_bytes());
        out[32..40].copy_from_slice(&self.generation.to_le_bytes());
        out[40..48].copy_from_slice(&self.write.to_le_bytes());
        out[48..56].copy_from_slice(&self.oldest.to_le_bytes());
        out[56..64].copy_from_slice(&self.previous.generation.to_le_bytes());
        out[64..72].copy_from_slice(&self.previous.end.to_le_bytes());
        out[72..76].copy_from_slice(&self.previous.checksum.to_le_bytes());
        let checksum = crc32fast::hash(&out[..76]);
        out[76..].copy_from_slice(&checksum.to_le_bytes());
        (out, checksum)
    }

    /// Reads the first bytes of a file.
    pub(super) fn parse(bytes: &[u8]) -> Start {
        Self::parse_whole(bytes).unwrap_or(Start::Nothing)
    }

    fn parse_whole(bytes: &[u8]) -> Option<Start> {
        let bytes = bytes.get(..SEGMENT_HEADER)?;
        let u32_at = |at| frame::u32_at(bytes, at);
        let u64_at = |at| frame::u64_at(bytes, at);
        if bytes.get(..8)? != MAGIC || crc32fast::hash(bytes.get(..76)?) != u32_at(76)? {
            return None;
        }

        let protocol = u32_at(8)?;
        if !(OLDEST..=NEWEST).contains(&protocol) {
            return Some(Start::Newer(protocol, Release(u32_at(12)?)));
        }

        let generation = u64_at(32)?;
        let write = u64_at(40)?;
        if generation.max(write) > MAX_NUMBER {
            return None;
        }
        Some(Start::Header(Self {
            protocol,
            incarnation: Incarnation::from_slice(bytes.get(16..32)?)?,
            generation,
            write,
            oldest: u64_at(48)?,
            previous: Link { generation: u64_at(56)?, end: u64_at(64)?, checksum: u32_at(72)? },
        }))
    }
}

/// The number in the name of a segment file.
pub(super) fn slot_of(name: &str) -> Option<u64> {
    let digits = name.strip_prefix("wal-")?.strip_suffix(".seg")?;
    if !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header() -> SegmentHeader {
        SegmentHeader {
            protocol: NEWEST,
            incarnation: Incarnation::from_u128(5),
            generation: 9,
            write: 40,
            oldest: 7,
            previous: Link { generation: 8, end: 4096, checksum: 77 },
        }
    }

    #[test]
    fn a_header_round_trips_and_any_flipped_bit_voids_it() {
        let (bytes, _) = header().encode();
        assert_eq!(SegmentHeader::parse(&bytes), Start::Header(header()));
        for bit in 0..SEGMENT_HEADER * 8 {
            let mut damaged = bytes;
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SegmentHeader::parse(&damaged), Start::Nothing, "bit {bit}");
        }
        assert_eq!(SegmentHeader::parse(&bytes[..79]), Start::Nothing);
    }

    #[test]
    fn a_header_of_a_newer_version_is_told_apart_and_names_the_release() {
        let (mut bytes, _) = header().encode();
        bytes[8] = 10;
        bytes[12..16].copy_from_slice(&[0, 0, 7, 0]);
        let checksum = crc32fast::hash(&bytes[..76]);
        bytes[76..].copy_from_slice(&checksum.to_le_bytes());
        assert_eq!(SegmentHeader::parse(&bytes), Start::Newer(10, Release(0x0007_0000)));
    }

    /// Release 0.1 wrote zeros there, and reads only version 1.
    #[test]
    fn the_oldest_version_is_written_as_release_0_1_wrote_it() {
        let (bytes, _) = SegmentHeader { protocol: OLDEST, ..header() }.encode();
        assert_eq!(bytes[8..16], [1, 0, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn only_our_names_are_segments() {
        assert_eq!(slot_of("wal-00000012.seg"), Some(12));
        for name in ["wal-.seg", "wal-1", "wal-+1.seg", "wal-1.seg.bak", "identity"] {
            assert_eq!(slot_of(name), None, "{name}");
        }
    }
}
