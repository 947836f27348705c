//! Reads a log without changing anything: for a start, and for tools that inspect a directory.
//!
//! [`read`] returns the log as recovery sees it, or the reason why it is refused. [`files`] reads
//! each file on its own without validating the log, so that a tool can describe a damaged log.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::frame::Salt;
use super::identity::{self, Stored};
use super::record::Record;
use super::recovery::{self, Found, Recovery};
use super::scan::Scan;
use super::segment::{SegmentHeader, Start, slot_of};
use super::{StorageError, corrupt, explain, frame, io_error};
use crate::log::{Recovered, SnapshotRecord};
use crate::protocol::NEWEST;
use crate::types::{HardState, Identity, Index};
use crate::vfs::{OpenMode, Vfs, VfsLock};

/// The result of reading a log.
#[derive(Debug)]
pub(super) struct Read {
    pub(super) recovered: Recovered,
    /// The recovery result from which the writer begins the next segment. Its `entries` and
    /// `dropped_tail` have been moved to `recovered`.
    pub(super) found: Found,
    pub(super) next_slot: u64,
    pub(super) has_files: bool,
}

/// The result of inspecting a log, which stays unchanged.
#[derive(Debug)]
pub(crate) struct Examined {
    /// The state that a start would recover.
    pub(crate) recovered: Recovered,
    /// Whether the log ends with the seal of a clean shutdown.
    pub(crate) sealed: bool,
}

/// One file of a log, as far as it can be read on its own.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SegmentFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The length of the file in bytes.
    pub length: u64,
    /// The position of the segment in the log. None if the file is a spare or its header is
    /// damaged.
    pub generation: Option<u64>,
    /// The offset at which its valid records end.
    pub end: u64,
    /// The number of its valid records.
    pub records: usize,
    /// The first and the last index of the entries in its records, including entries that later
    /// records replace.
    pub entries: Option<(Index, Index)>,
}

/// The newest records in the files, even if other parts of the log are damaged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Salvaged {
    pub(crate) files: Vec<SegmentFile>,
    pub(crate) hard_state: Option<HardState>,
    pub(crate) membership: Option<Bytes>,
    pub(crate) snapshot: Option<SnapshotRecord>,
}

/// Reads the segments of a directory.
///
/// `low_space` means that the disk has no space for another segment, `speaks` is the newest
/// protocol version that the program reads.
pub(super) fn read(
    vfs: &dyn Vfs,
    dir: &Path,
    stored: &Stored,
    low_space: bool,
    speaks: u32,
) -> Result<Read, StorageError> {
    let incarnation = stored.identity.incarnation;
    let salt = Salt::of(incarnation);
    let recovery = Recovery { vfs, incarnation, salt, low_space, speaks, discards_entries: false };
    read_with(recovery, dir, stored)
}

pub(super) fn read_with(
    recovery: Recovery<'_>,
    dir: &Path,
    stored: &Stored,
) -> Result<Read, StorageError> {
    let segments = identity::survey(recovery.vfs, dir, true)?;
    if stored.has_log && segments.is_empty() {
        return Err(corrupt(dir, 0, "the files of the log are missing"));
    }
    let next_slot = segments.last().map_or(1, |(slot, _)| slot.saturating_add(1));
    let paths: Vec<PathBuf> = segments.into_iter().map(|(_, path)| path).collect();
    let mut found = recovery.run(&paths)?;
    let (state, entries) = recovery::complete(&mut found, dir)?;
    // Refuse segment and write numbers near the limit: later writes use higher ones, and a reader
    // rejects numbers above `MAX_NUMBER`.
    if found.next_generation.max(found.next_write) > frame::MAX_NUMBER / 2 {
        let reason = "its segment or write numbers are implausibly high";
        return Err(corrupt(dir, 0, reason));
    }
    let recovered = Recovered {
        identity: Some(stored.identity),
        hard_state: state.hard_state,
        compacted: state.compacted,
        entries,
        membership: state.membership,
        snapshot: state.snapshot,
        dropped_tail: found.dropped_tail.take(),
    };
    Ok(Read { recovered, found, next_slot, has_files: !paths.is_empty() })
}

/// Locks a directory like a node does, but creates no file. None if no node has ever run there, or
/// if none can run there because the medium is read-only.
///
/// # Errors
/// `Locked` while a node runs there; `Io`.
pub(crate) fn lock(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Box<dyn VfsLock>>, StorageError> {
    let path = dir.join(identity::LOCK);
    match vfs.open(&path, OpenMode::Read) {
        Ok(_) => {}
        Err(e) if e.kind() == ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(io_error("open", &path)(e)),
    }
    match vfs.lock(&path) {
        Ok(Some(lock)) => Ok(Some(lock)),
        Ok(None) => Err(StorageError::Locked(dir.to_path_buf())),
        Err(e) if e.kind() == ErrorKind::ReadOnlyFilesystem => Ok(None),
        Err(e) if e.kind() == ErrorKind::PermissionDenied => {
            let advice = format!("{e}; run this as the user that runs the node, or on a copy");
            Err(io_error("lock", &path)(io::Error::new(e.kind(), advice)))
        }
        Err(e) => Err(io_error("lock", &path)(e)),
    }
}

/// Reads a log without changing or locking it. None if there is neither a log nor an identity.
///
/// # Errors
/// The same errors as for a start.
pub(crate) fn examine(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Examined>, StorageError> {
    let Some(stored) = identity::read(vfs, dir)? else {
        return identity::survey(vfs, dir, false).map(|_| None);
    };
    examine_stored(vfs, dir, &stored).map(Some)
}

/// Like [`examine`], for a log whose identity file is lost. Uses the given identity instead.
///
/// # Errors
/// The same errors as for a start.
pub(crate) fn examine_as(
    vfs: &dyn Vfs,
    dir: &Path,
    identity: Identity,
) -> Result<Examined, StorageError> {
    examine_stored(vfs, dir, &Stored { identity, has_log: true })
}

fn examine_stored(vfs: &dyn Vfs, dir: &Path, stored: &Stored) -> Result<Examined, StorageError> {
    let Read { recovered, found, .. } = read(vfs, dir, stored, false, NEWEST)?;
    Ok(Examined { recovered, sealed: found.sealed })
}

/// The identity of a directory. None if there is no identity file.
///
/// # Errors
/// The same errors as for a start.
pub(crate) fn identity(vfs: &dyn Vfs, dir: &Path) -> Result<Option<Identity>, StorageError> {
    Ok(identity::read(vfs, dir)?.map(|stored| stored.identity))
}

/// Whether a directory has an identity file or a segment, intact or not.
///
/// # Errors
/// The errors of the file system.
pub(crate) fn exists(vfs: &dyn Vfs, dir: &Path) -> Result<bool, StorageError> {
    let names = vfs.list(dir).map_err(|e| io_error("list", dir)(explain(e)))?;
    Ok(names.iter().any(|name| name == identity::FILE || slot_of(name).is_some()))
}

/// Reads every file of a log on its own, and returns them in the order in which they were written.
///
/// # Errors
/// The errors of the file system.
pub(crate) fn files(vfs: &dyn Vfs, dir: &Path) -> Result<Salvaged, StorageError> {
    let names = vfs.list(dir).map_err(|e| io_error("list", dir)(explain(e)))?;
    let mut scanned = Vec::new();
    for name in names.iter().filter(|name| slot_of(name).is_some()) {
        scanned.push(scan_file(vfs, dir.join(name))?);
    }
    scanned.sort_by(|(a, _), (b, _)| (a.generation, &a.path).cmp(&(b.generation, &b.path)));
    let mut salvaged = Salvaged::default();
    for (file, scan) in scanned {
        for frame in scan.into_iter().flat_map(|scan| scan.frames) {
            let (hard_state, membership, snapshot) = match frame.record {
                Record::State(s) => (Some(s.hard_state), s.membership, s.snapshot),
                Record::Batch(b) => (b.hard_state, b.membership, b.snapshot),
                Record::Compact(_) | Record::Seal { .. } => continue,
            };
            salvaged.hard_state = hard_state.or(salvaged.hard_state);
            salvaged.membership = membership.or(salvaged.membership);
            salvaged.snapshot = snapshot.or(salvaged.snapshot);
        }
        salvaged.files.push(file);
    }
    Ok(salvaged)
}

/// One file, with the valid records at its beginning.
fn scan_file(vfs: &dyn Vfs, path: PathBuf) -> Result<(SegmentFile, Option<Scan>), StorageError> {
    let bytes = recovery::read_segment(vfs, &path)?;
    let length = bytes.len() as u64;
    let mut seen =
        SegmentFile { path, length, generation: None, end: 0, records: 0, entries: None };
    let Start::Header(header) = SegmentHeader::parse(&bytes) else { return Ok((seen, None)) };
    seen.generation = Some(header.generation);
    let salt = Salt::of(header.incarnation);
    // A record that cannot be decoded is not an error here, because the function `read` reports it.
    let Ok(scan) = Scan::read(seen.path.clone(), &bytes, header, salt) else {
        return Ok((seen, None));
    };
    seen.end = scan.end as u64;
    seen.records = scan.frames.len();
    for frame in &scan.frames {
        let Record::Batch(batch) = &frame.record else { continue };
        for entry in &batch.entries {
            let (low, high) = seen.entries.unwrap_or((entry.index, entry.index));
            seen.entries = Some((low.min(entry.index), high.max(entry.index)));
        }
    }
    Ok((seen, Some(scan)))
}
