//! Verifies the segments and the identity file while the log is written, and repairs them (R36).
//!
//! A check verifies the bytes that a start would verify, and only those that were synced before the
//! check was created. They do not change until their segment is freed. Invariants:
//! - The writer publishes that a segment is freed before it reuses or removes the file. So an error
//!   counts only if the segment is still needed after the read.
//! - The file of a segment whose check has failed is never reused. Once its repair has begun, the
//!   segment gets no more writes.
//!
//! The node gets the checks from `LogStorage::file_checks`, and runs them on another thread. If one
//! fails, the node calls `LogStorage::repair` until that is done. The identity file is repaired by
//! writing it again. A segment is never rewritten, but *retired*: the log continues in a new
//! segment, asks the node to compact the entries of the damaged one, and then removes its file.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use super::frame::{FRAME_HEADER, FrameHeader, Salt};
use super::identity::{self, Stored};
use super::replay::Segment;
use super::scrubbing::{ScrubState, obstacle};
use super::segment::{SEGMENT_HEADER, SegmentHeader, Start};
use super::writer::Writer;
use super::{Wal, corrupt, io_error, sync_dir};
use crate::base::lock::lock;
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::{FileCheck, Repair};
use crate::storage::vfs::Vfs;

/// The id of the identity file. The id of a segment is its generation, which is at least 1.
const IDENTITY: u64 = 0;

impl Wal {
    /// Implements `LogStorage::file_checks`.
    pub(super) fn checks(&mut self) -> Vec<(u64, Box<dyn FileCheck>)> {
        // Until the log exists, the first append may replace the identity during its check.
        let Some(stored) = self.stored.filter(|stored| stored.has_log) else { return Vec::new() };
        let vfs = self.vfs.clone();
        let path = self.dir.join(identity::FILE);
        let Ok(writer) = self.writer() else { return Vec::new() };

        let mut checks: Vec<(u64, Box<dyn FileCheck>)> =
            vec![(IDENTITY, Box::new(IdentityCheck { vfs: vfs.clone(), path, stored }))];
        for segment in writer.segments() {
            let check = SegmentCheck {
                vfs: vfs.clone(),
                shared: writer.scrubbing.shared.clone(),
                salt: Salt::of(stored.identity.incarnation),
                segment,
                cursor: Cursor::default(),
            };
            checks.push((check.segment.generation, Box::new(check)));
        }
        checks
    }

    /// Implements `LogStorage::repair`.
    pub(super) fn repair_file(&mut self, file: u64) -> Result<Repair, StorageError> {
        self.require_loaded()?;
        if let Some(own) = self.identity()
            && let Some(reason) = obstacle(&*self.vfs, &self.dir, own.incarnation)
        {
            return Ok(Repair::Blocked(reason));
        }

        if file == IDENTITY
            && let Some(stored) = self.stored
        {
            // A failure does not poison the log: the file is no worse than before, and a node that
            // stopped now could not start again. A retry begins with the sync, as a start does.
            let synced = sync_dir(&*self.vfs, &self.dir);
            return match synced.and_then(|()| self.write_identity(&stored)) {
                Ok(()) => Ok(Repair::Done),
                Err(error) => Ok(blocked(error)),
            };
        }

        let mut repair = Repair::Done;
        let changed = self.retryable_change(|wal| {
            #[cfg(feature = "groups")]
            if wal.groups.is_some() {
                repair = wal.retire_shared(file)?;
                return Ok(());
            }
            repair = wal.writer()?.retire(file)?;
            Ok(())
        });
        match changed {
            Err(error) if error.lacks_file() => Ok(blocked(error)),
            Err(error) => Err(error),
            Ok(()) => Ok(repair),
        }
    }
}

fn blocked(error: StorageError) -> Repair {
    Repair::Blocked(error.to_string())
}

impl Writer {
    /// Takes the next step to remove a damaged segment from the log.
    pub(super) fn retire(&mut self, generation: u64) -> Result<Repair, StorageError> {
        if let Some(segment) = self.segments().find(|s| s.generation == generation) {
            if !self.scrubbing.is_damaged(generation) {
                self.scrubbing.damaged.push((generation, segment.path));
            }
            // A damaged segment gets no more writes, so the log continues in a new one.
            let is_current = !self.closed.iter().any(|s| s.generation == generation);
            if is_current {
                if zoo::has(Bug::DamagedSegmentKept) {
                    return Ok(Repair::Done);
                }
                if let Err(error) = self.reserve_next() {
                    return Ok(blocked(error));
                }
                self.roll()?;
            }
            // Frees the segments that the log no longer needs, which may include this one.
            self.release(false)?;
        }

        if self.closed.iter().any(|s| s.generation == generation) {
            // Segments are freed oldest first, so the entries of the older ones must be compacted
            // too.
            let older = self.closed.iter().take_while(|s| s.generation <= generation);
            return Ok(Repair::CompactThrough(older.map(|s| s.max).max().unwrap_or(0)));
        }

        let damaged = &mut self.scrubbing.damaged;
        if let Some((_, path)) = damaged.iter().find(|(damaged, _)| *damaged == generation) {
            // A start reads every segment, so a power loss must not bring this one back.
            let removed = match self.vfs.remove(path) {
                Err(e) if e.kind() != ErrorKind::NotFound => {
                    Err(io_error("remove segment", path)(e))
                }
                _ => path.parent().map_or(Ok(()), |dir| sync_dir(&*self.vfs, dir)),
            };
            if let Err(error) = removed {
                return Ok(blocked(error));
            }
        }
        damaged.retain(|(damaged, _)| *damaged != generation);
        Ok(Repair::Done)
    }
}

/// Compares the identity file with what was written. It is so small that it takes one step.
#[derive(Debug)]
struct IdentityCheck {
    vfs: Arc<dyn Vfs>,
    path: PathBuf,
    stored: Stored,
}

impl FileCheck for IdentityCheck {
    fn step(&mut self, _max: usize) -> Result<usize, StorageError> {
        let written = self.stored.encode();
        // One byte more than expected, so that a longer file is noticed.
        let found = self.vfs.read_uncached(&self.path, 0, written.len() + 1);
        let found = found.map_err(io_error("read identity", &self.path))?;
        if found == written {
            return Ok(0);
        }
        let equal = found.iter().zip(written).take_while(|(found, written)| *found == written);
        Err(corrupt(&self.path, equal.count() as u64, "it differs from what this node wrote"))
    }
}

/// Verifies the checksums of one segment, up to where it ended when the check was created.
#[derive(Debug)]
struct SegmentCheck {
    vfs: Arc<dyn Vfs>,
    shared: Arc<Mutex<ScrubState>>,
    salt: Salt,
    segment: Segment,
    cursor: Cursor,
}

/// How far a segment is verified.
#[derive(Debug, Default)]
struct Cursor {
    offset: u64,
    /// The checksum that the next frame must contain.
    checksum: u32,
    /// The frame whose payload is being read. A payload can be larger than a step.
    payload: Option<Payload>,
}

/// A payload that is partly verified. `left` more bytes must give the checksum `expected`.
#[derive(Debug)]
struct Payload {
    frame_offset: u64,
    left: u64,
    expected: u32,
    hasher: crc32fast::Hasher,
}

impl FileCheck for SegmentCheck {
    fn step(&mut self, max: usize) -> Result<usize, StorageError> {
        let left = self.segment.end.saturating_sub(self.cursor.offset);
        let generation = self.segment.generation;
        // The check has passed, or the segment was freed. The guard in the condition is released
        // before the block takes the lock again.
        if left == 0 || generation <= lock(&self.shared).freed {
            lock(&self.shared).suspects.remove(&generation);
            return Ok(0);
        }

        let count = max.max(SEGMENT_HEADER).min(usize::try_from(left).unwrap_or(usize::MAX));
        let Err(error) = self.verify(count) else { return Ok(count) };

        self.cursor = Cursor::default();
        let mut shared = lock(&self.shared);
        if generation <= shared.freed {
            return Ok(0);
        }
        // The writer does not reuse the file of a suspect. A lack of descriptors is no damage.
        if !error.is_out_of_files() {
            shared.suspects.insert(generation);
        }
        Err(error)
    }
}

impl SegmentCheck {
    /// Verifies the next `count` bytes, except for a frame header that they hold only in part.
    fn verify(&mut self, count: usize) -> Result<(), StorageError> {
        let Self { vfs, salt, segment: Segment { path, generation, end, .. }, cursor, .. } = self;
        let start = cursor.offset;
        let bytes =
            vfs.read_uncached(path, start, count).map_err(io_error("read segment", path))?;
        if bytes.len() < count {
            return Err(corrupt(path, start + bytes.len() as u64, "the file is too short"));
        }

        if start == 0 {
            cursor.checksum = match SegmentHeader::parse(&bytes) {
                Start::Header(header) if header.generation == *generation => header.encode().1,
                Start::Header(_) | Start::Newer(..) | Start::Nothing => {
                    return Err(corrupt(path, 0, "the header of the segment is invalid"));
                }
            };
            cursor.offset = SEGMENT_HEADER as u64;
        }

        let is_last = start + count as u64 == *end;
        // Headers and payloads alternate. The loop ends when the cursor has passed these bytes, or
        // at a header or a payload that continues in the next step.
        while let Some(rest) = bytes.get((cursor.offset - start) as usize..) {
            match cursor.payload.take() {
                Some(payload) => cursor.read_payload(payload, rest, path)?,
                None if rest.is_empty() || (rest.len() < FRAME_HEADER && !is_last) => break,
                None => cursor.read_header(*salt, rest, *end, path)?,
            }
            if cursor.payload.is_some() && cursor.offset == start + count as u64 {
                break;
            }
        }
        Ok(())
    }
}

impl Cursor {
    /// Begins a frame, which must have the checksum of the previous one, and its payload before
    /// `end`.
    fn read_header(
        &mut self,
        salt: Salt,
        bytes: &[u8],
        end: u64,
        path: &Path,
    ) -> Result<(), StorageError> {
        let frame_offset = self.offset;
        let body = self.offset + FRAME_HEADER as u64;
        let fits = |f: &FrameHeader| f.previous == self.checksum && f.length <= end - body;
        let Some(frame) = FrameHeader::parse(salt, bytes).filter(fits) else {
            return Err(corrupt(path, frame_offset, "the header of a record is invalid"));
        };

        self.offset = body;
        self.checksum = frame.checksum;
        let left = frame.length;
        let expected = frame.payload_checksum;
        self.payload = Some(Payload { frame_offset, left, expected, hasher: salt.hasher() });
        Ok(())
    }

    fn read_payload(
        &mut self,
        mut payload: Payload,
        bytes: &[u8],
        path: &Path,
    ) -> Result<(), StorageError> {
        let part = &bytes[..bytes.len().min(usize::try_from(payload.left).unwrap_or(usize::MAX))];
        payload.hasher.update(part);
        payload.left -= part.len() as u64;
        self.offset += part.len() as u64;

        if payload.left > 0 {
            self.payload = Some(payload);
        } else if payload.hasher.finalize() == payload.expected {
            self.offset = self.offset.next_multiple_of(8);
        } else {
            return Err(corrupt(path, payload.frame_offset, "the checksum of a record is wrong"));
        }
        Ok(())
    }
}
