//! Reads one segment: its frames in order up to the first invalid one. Also searches for valid
//! frames beyond that.
//!
//! `recovery` decides whether an invalid frame had been acknowledged.
//!
//! A *write* is the frames that were synced together, and writes are numbered consecutively. A
//! *generation* is the sequence number of a segment. Files are reused without being cleared, so a
//! frame with valid checksums may be left from an earlier use. A frame therefore counts only if it
//! has the generation of the segment, the expected write number, and the checksum of the previous
//! frame. A *stray* is a frame with a valid header that the scan has not reached.

use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::frame::{FRAME_HEADER, FrameHeader, Salt, u64_at};
use super::record::{Record, decode};
use super::segment::{SEGMENT_HEADER, SegmentHeader};
use super::{StorageError, corrupt, io_error};
use crate::base::large_buffer::LargeBuffer;
use crate::base::zoo::{self, Bug};
use crate::storage::vfs::{OpenMode, Vfs, read_full};

const UNKNOWN: &str = "holds a record of a kind that this release does not know: start this node \
                       with the newer release that wrote it. Nothing was changed";
/// The search for frames skips a block of this many zeros in one comparison.
static ZEROS: [u8; 256] = [0; 256];

/// A file in the directory that may be a segment.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub(super) path: PathBuf,
    pub(super) length: u64,
    /// Its header. None if the header is invalid.
    pub(super) header: Option<SegmentHeader>,
    /// Whether the file must not be reused yet, because the log still needs it if its last write
    /// was never synced.
    pub(super) held: bool,
}

/// A frame and its offset.
#[derive(Debug)]
pub(super) struct Scanned {
    pub(super) offset: usize,
    pub(super) frame: FrameHeader,
    pub(super) record: Record,
}

/// The valid frames at the start of a segment.
#[derive(Debug)]
pub(super) struct Scan {
    pub(super) path: PathBuf,
    pub(super) header: SegmentHeader,
    pub(super) frames: Vec<Scanned>,
    /// The offset at which the valid frames end.
    pub(super) end: usize,
    /// The checksum of the last valid frame.
    pub(super) checksum: u32,
}

impl Scan {
    /// Reads frames from `bytes`, which end at the known end of the segment or at the end of the
    /// file.
    pub(super) fn read(
        path: PathBuf,
        bytes: &Bytes,
        header: SegmentHeader,
        salt: Salt,
    ) -> Result<Self, StorageError> {
        // The first frame must contain the checksum of the segment header.
        let checksum = header.encode().1;
        let mut scan = Self { path, header, frames: Vec::new(), end: SEGMENT_HEADER, checksum };
        while let Some((frame, payload)) = scan.next(bytes, salt) {
            let Some(kind) = frame.kind else {
                return Err(StorageError::Foreign { path: scan.path, reason: UNKNOWN.to_owned() });
            };
            let Some(record) = decode(kind, payload.clone()) else {
                let reason = "a record with a correct checksum cannot be decoded";
                return Err(corrupt(&scan.path, scan.end as u64, reason));
            };

            let offset = scan.end;
            scan.end += FRAME_HEADER + payload.len().next_multiple_of(8);
            scan.checksum = frame.checksum;
            scan.frames.push(Scanned { offset, frame, record });
        }
        Ok(scan)
    }

    /// The next frame, if it is valid and has the checksum of the previous one.
    fn next(&self, bytes: &Bytes, salt: Salt) -> Option<(FrameHeader, Bytes)> {
        let frame = FrameHeader::parse(salt, bytes.get(self.end..)?)?;
        if frame.kind.is_none() && zoo::has(Bug::UnknownFrameEndsLog) {
            return None;
        }

        // `left` counts the frames that follow in the same write. At 0, the next write begins.
        let in_order = match self.frames.last().map(|last| last.frame) {
            None => frame.write == self.header.write,
            Some(last) if last.left > 0 => frame.write == last.write && frame.left == last.left - 1,
            Some(last) => Some(frame.write) == last.write.checked_add(1),
        };
        let continues = frame.generation == self.header.generation
            && frame.begins == (frame.write == self.header.write)
            && frame.previous == self.checksum;
        let is_next = in_order && continues;
        if !is_next && !zoo::has(Bug::OldFrames) {
            return None;
        }

        let start = self.end.checked_add(FRAME_HEADER)?;
        let end = start.checked_add(usize::try_from(frame.length).ok()?)?;
        let payload = bytes.get(start..end)?;
        frame.payload_matches(salt, payload).then(|| (frame, bytes.slice(start..end)))
    }

    /// Drops the frames, and returns `bytes` without the part that follows the valid frames, whose
    /// memory is freed.
    pub(super) fn into_valid_bytes(self, bytes: Bytes) -> Bytes {
        // Without the slices of the frames, the conversion copies nothing.
        drop(self.frames);
        let mut valid = Vec::from(bytes);
        valid.truncate(self.end);
        valid.shrink_to_fit();
        LargeBuffer(valid).share()
    }

    /// Copies the entries of a plain log out of their segment, if they are less than half of it.
    /// A slice would keep the whole segment in memory, with all its outdated membership records.
    pub(super) fn detached_if_sparse(mut self) -> Self {
        let entry_bytes = |scanned: &Scanned| match &scanned.record {
            Record::Batch(batch) => batch.entries.iter().map(|entry| entry.data.len()).sum(),
            Record::State(_) | Record::Shared(_) | Record::Compact(_) | Record::Seal { .. } => 0,
        };
        if self.frames.iter().map(entry_bytes).sum::<usize>() >= self.end / 2 {
            return self;
        }

        for scanned in &mut self.frames {
            let Record::Batch(batch) = &mut scanned.record else { continue };
            for entry in &mut batch.entries {
                entry.data = Bytes::copy_from_slice(&entry.data);
            }
        }
        self
    }

    /// Whether the first write of the segment, which holds its state, is complete.
    pub(super) fn has_begun(&self) -> bool {
        self.frames.iter().any(|f| f.frame.write == self.header.write && f.frame.left == 0)
    }

    /// The number of the damaged write, or of the next one if none is damaged.
    pub(super) fn next_write(&self) -> u64 {
        match self.frames.last().map(|last| last.frame) {
            None => self.header.write,
            Some(last) if last.left > 0 => last.write,
            Some(last) => last.write.saturating_add(1),
        }
    }

    /// How many bytes the file lacks, at least, if it ends inside the frame that follows the valid
    /// ones. A crash causes that only in a file that did not have its length before it was used.
    pub(super) fn lost_bytes(&self, bytes: &[u8], salt: Salt) -> Option<u64> {
        let rest = bytes.get(self.end..)?;
        let (generation, write) = (self.header.generation, self.next_write());
        let needed = match FrameHeader::parse(salt, rest) {
            Some(frame) if (frame.generation, frame.previous) == (generation, self.checksum) => {
                frame.length.saturating_add(FRAME_HEADER as u64)
            }
            None if (u64_at(rest, 8), u64_at(rest, 16)) == (Some(generation), Some(write)) => {
                FRAME_HEADER as u64
            }
            _ => 0,
        };
        needed.checked_sub(rest.len() as u64).filter(|lost| *lost > 0)
    }

    /// Whether the bytes after the last valid frame look like the rest of an unfinished write.
    pub(super) fn is_torn(&self, bytes: &[u8]) -> bool {
        let unfinished = self.frames.last().is_none_or(|last| last.frame.left > 0);
        let rest = bytes.get(self.end..).unwrap_or_default();
        unfinished
            || FrameHeader::resembles(
                rest,
                self.header.generation,
                self.next_write(),
                self.checksum,
            )
    }
}

/// A summary of the valid frames that lie beyond the first invalid one, or in an unused file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Strays {
    /// The offset of the first frame that was written after the given write had been synced. Such a
    /// frame belongs to a later write, or to a newer segment but not to its first write.
    pub(super) later: Option<u64>,
    /// The newest generation among these frames. 0 if there are no such frames.
    pub(super) generation: u64,
}

/// Searches every 8-byte boundary from the offset `from` on for valid frame headers of the
/// generation `newest` (0: none) or a newer one. The caller wants to know whether the write with
/// the number `write` was synced: see `Strays::later`.
pub(super) fn strays(bytes: &[u8], from: usize, salt: Salt, newest: u64, write: u64) -> Strays {
    let mut found = Strays::default();
    // Most of a new segment is zeros, and the first eight bytes of a frame never are.
    let blocks = (from.next_multiple_of(8)..bytes.len()).step_by(ZEROS.len());
    let written = blocks.filter(|start| !bytes[*start..].starts_with(&ZEROS));
    for at in written.flat_map(|start| (start..start + ZEROS.len()).step_by(8)) {
        let Some(frame) = bytes.get(at..).and_then(|rest| FrameHeader::parse(salt, rest)) else {
            continue;
        };
        if frame.generation < newest {
            continue;
        }

        found.generation = found.generation.max(frame.generation);
        // A frame of a later write proves that `write` was synced. After a crash, a new segment may
        // begin with a copy of the last write under the same number, so a frame of a newer segment
        // is proof too, unless it belongs to that segment's first write.
        let proves = frame.write > write || (frame.generation > newest && !frame.begins);
        if proves && found.later.is_none() {
            found.later = Some(at as u64);
        }
    }
    found
}

/// All bytes of a file.
pub(super) fn read_segment(vfs: &dyn Vfs, path: &Path) -> Result<Vec<u8>, StorageError> {
    read_prefix(vfs, path, u64::MAX)
}

/// The bytes of a file up to the offset `end`.
pub(super) fn read_prefix(vfs: &dyn Vfs, path: &Path, end: u64) -> Result<Vec<u8>, StorageError> {
    let file = vfs.open(path, OpenMode::Read).map_err(io_error("open segment", path))?;
    let length = file.len().map_err(io_error("read segment", path))?;
    let length = usize::try_from(length.min(end))
        .map_err(|_| corrupt(path, 0, "it is larger than this machine can address"))?;
    let mut bytes = vec![0u8; length];
    let n = read_full(&*file, &mut bytes, 0).map_err(io_error("read segment", path))?;
    bytes.truncate(n);
    Ok(bytes)
}

#[test]
fn a_stray_frame_is_found_at_every_offset_among_zeros() {
    use super::{frame::Encoder, record::Frame};

    let (salt, block) = (Salt(7), ZEROS.len());
    for (from, tail) in [(0, 0), (3, block), (40, 2 * block + 1)] {
        for at in (40..3 * block).step_by(8) {
            let buf = &mut vec![0; at];
            Encoder { buf, salt, generation: 1, begins: false, write: 2, checksum: 0 }
                .put(Frame::Seal { clean: false }, 0);
            buf.resize(buf.len() + tail, 0);
            assert_eq!(strays(buf, from, salt, 1, 1).later, Some(at as u64));
            assert_eq!(strays(buf, at + 1, salt, 1, 1).later, None);
        }
    }
}
