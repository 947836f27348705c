//! The directory of snapshot files. Each file is written completely or not at all.
//!
//! A snapshot is written to a temporary file: first its body, then its head (metadata and
//! checksums). Then come fdatasync, the rename to `snapshot-<index>-<term>.snap`, and the sync of
//! the directory (R1). An unfinished file is removed when its writer is dropped, or at the next
//! start.
//!
//! Every call blocks on the disk, so it must not run on the event loop or in an async task. This
//! code never decides which snapshot is the right one: the record in the log does.
//!
//! Invariants:
//! - A file with a final name was complete and synced before it got that name.
//! - A damaged file is reported. It is never silently skipped or repaired.

mod backups;
mod file_numbers;
mod in_store;
mod labelled;
pub(crate) mod recovery_point;
mod removal;
mod scrub;

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::cursor::Cursor;
use super::file::OpenFile;
use super::reader::Input;
use super::{REMEDY, SnapshotReader, encode_head, head_len, page_cache};
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::vfs::{OpenMode, Vfs, VfsFile};
use crate::types::{Membership, Position, SnapshotMeta};
use file_numbers::Numbers;
use removal::Removals;

const SUFFIX: &str = ".snap";
const TEMP_SUFFIX: &str = ".snap.tmp";
const PREFIX: &str = "snapshot-";

/// At most this many bytes are written without a sync. The log is on the same disk, and each of its
/// writes may wait for one such sync.
const SYNC_EVERY: usize = 1 << 20;
/// Replaces [`SYNC_EVERY`] for the first [`GENTLE_BYTES`] of a snapshot that this node takes.
const GENTLE_SYNC_EVERY: usize = 256 << 10;
/// Small steps delay the log less, but make a snapshot slower. A large one needs the throughput,
/// and so does a node that waits for one from a peer.
const GENTLE_BYTES: u64 = 32 << 20;

const RECEIVED_REMEDY: &str = "nothing was kept; the sender will send it again";

/// The directory. Clones share it and are cheap.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotDir {
    shared: Arc<Folder>,
}

/// The state that the clones of a [`SnapshotDir`] and its writers share.
#[derive(Debug)]
struct Folder {
    vfs: Arc<dyn Vfs>,
    dir: PathBuf,
    /// A counter that makes the names of temporary files unique.
    temps: AtomicU64,
    /// How much a snapshot leaves free for the log, in bytes (`Config::disk_reserve`).
    reserve: u64,
    numbers: Numbers,
    removals: Removals,
    /// Whether this run has made the marker [`SnapshotDir::IN_STORE`] durable.
    is_marked: AtomicBool,
}

fn file_name(position: Position) -> String {
    format!("{PREFIX}{:020}-{}{SUFFIX}", position.index, position.term)
}

/// Whether this is the name of a snapshot, finished or not.
#[cfg(feature = "groups")]
pub(crate) fn is_snapshot_name(name: &str) -> bool {
    name.starts_with(PREFIX)
}

fn parse_name(name: &str) -> Option<Position> {
    let (index, term) = name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.split_once('-')?;
    let position = Position { index: index.parse().ok()?, term: term.parse().ok()? };
    // Accept only the canonical file name, so that no two files stand for the same position.
    (file_name(position) == name).then_some(position)
}

impl SnapshotDir {
    /// The name of the directory inside a data directory.
    pub(crate) const NAME: &str = "snapshots";

    /// Refers to the directory without creating or removing anything.
    pub(crate) fn peek(vfs: Arc<dyn Vfs>, dir: impl Into<PathBuf>) -> Self {
        Self::new(vfs, dir.into(), 0)
    }

    fn new(vfs: Arc<dyn Vfs>, dir: PathBuf, reserve: u64) -> Self {
        let folder = Folder {
            vfs,
            dir,
            temps: AtomicU64::new(0),
            reserve,
            numbers: Numbers::default(),
            removals: Removals::default(),
            is_marked: AtomicBool::new(false),
        };
        Self { shared: Arc::new(folder) }
    }

    /// The same directory, with this many bytes reserved for the log on the same disk.
    #[must_use]
    pub(crate) fn with_reserve(self, reserve: u64) -> Self {
        Self::new(self.shared.vfs.clone(), self.shared.dir.clone(), reserve)
    }

    /// The path of the snapshot at this position.
    pub(crate) fn path(&self, position: Position) -> PathBuf {
        self.shared.dir.join(file_name(position))
    }

    /// Opens the directory, creates it if necessary, and removes unfinished files of earlier runs.
    ///
    /// # Errors
    /// `Io`.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn open(vfs: Arc<dyn Vfs>, dir: impl Into<PathBuf>) -> Result<Self, StorageError> {
        let opened = Self::peek(vfs, dir);
        opened.prepare()?;
        Ok(opened)
    }

    /// Creates the directory if necessary and removes unfinished files, so that snapshots can be
    /// written.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn prepare(&self) -> Result<(), StorageError> {
        let Folder { vfs, dir, .. } = &*self.shared;
        vfs.create_dir_all(dir).map_err(StorageError::io("create directory", dir))?;
        // This is not synced. If a crash brings a file back, the next start removes it again.
        for name in self.names()?.iter().filter(|n| n.ends_with(TEMP_SUFFIX)) {
            self.shared.remove(&dir.join(name))?;
        }
        Ok(())
    }

    /// Begins a snapshot of this node's Store. Its length and checksum are known only at the end.
    ///
    /// # Errors
    /// `Io`; `Contract` if the membership is newer than the position.
    pub(crate) fn create(
        &self,
        position: Position,
        membership: Membership,
    ) -> Result<SnapshotWriter, StorageError> {
        self.writer(SnapshotMeta { position, membership, size: 0, crc32: 0 }, false)
    }

    /// Begins a snapshot that a peer sends. Its body must match the length and checksum in `meta`.
    ///
    /// # Errors
    /// `Io`; `Contract` if the membership is newer than the position.
    pub(crate) fn receive(&self, meta: SnapshotMeta) -> Result<SnapshotWriter, StorageError> {
        let size = meta.size;
        let mut writer = self.writer(meta, true)?;
        writer.require_space(size)?;
        Ok(writer)
    }

    fn writer(&self, meta: SnapshotMeta, received: bool) -> Result<SnapshotWriter, StorageError> {
        let head_len = head_len(meta.position, &meta.membership)?;
        self.shared.removals.wait();

        let number = self.shared.temps.fetch_add(1, Ordering::Relaxed);
        let name = format!("{}.{number}{TEMP_SUFFIX}", file_name(meta.position));
        let temp = self.shared.dir.join(name);
        let file = self.shared.create(&temp)?;

        let mut writer = SnapshotWriter {
            shared: self.shared.clone(),
            file: Some(file),
            temp,
            meta,
            received,
            head_len,
            cursor: Cursor::default(),
            unsynced: 0,
            keep_free: 0,
        };
        writer.require_space(0)?;
        Ok(writer)
    }

    /// Opens the snapshot at this position and checks its head. The body is checked when it is
    /// read.
    ///
    /// # Errors
    /// `Io`, also if there is no such snapshot; `Corrupt`; `Foreign`.
    pub(crate) fn open_snapshot(&self, position: Position) -> Result<SnapshotReader, StorageError> {
        let path = self.path(position);
        let reader = SnapshotReader::of_file(&*self.shared.vfs, &path, REMEDY)?;
        if reader.meta().position != position {
            let Position { index, term } = reader.meta().position;
            let reason = format!(
                "it holds the snapshot at index {index} of term {term}; rename it accordingly"
            );
            return Err(StorageError::Foreign { path, reason });
        }
        Ok(reader)
    }

    /// As [`Vfs::is_in_memory`].
    pub(crate) fn is_in_memory(&self) -> bool {
        self.shared.vfs.is_in_memory()
    }

    /// The metadata of the snapshot at this position.
    ///
    /// # Errors
    /// `Io`, also if there is no such snapshot; `Corrupt`; `Foreign`.
    #[cfg(any(test, feature = "internal"))]
    pub(crate) fn meta(&self, position: Position) -> Result<SnapshotMeta, StorageError> {
        Ok(self.open_snapshot(position)?.meta().clone())
    }

    #[cfg(test)]
    /// Every snapshot, newest first. Only heads and lengths are checked. A damaged snapshot appears
    /// as an error.
    ///
    /// # Errors
    /// `Io` if the directory cannot be read.
    pub(crate) fn metas(&self) -> Result<Vec<Result<SnapshotMeta, StorageError>>, StorageError> {
        let mut metas = Vec::new();
        for position in self.positions()? {
            metas.push(self.meta(position));
        }
        for name in self.names()? {
            let ours = name.starts_with(PREFIX) && name.ends_with(SUFFIX);
            if ours && parse_name(&name).is_none() {
                metas.push(Err(StorageError::Foreign {
                    path: self.shared.dir.join(name),
                    reason: "its name is not that of a snapshot; move it away".to_owned(),
                }));
            }
        }
        Ok(metas)
    }

    /// The positions of all snapshots, newest first.
    ///
    /// # Errors
    /// `Io` if the directory cannot be read.
    pub(crate) fn positions(&self) -> Result<Vec<Position>, StorageError> {
        let mut positions: Vec<_> = self.names()?.iter().filter_map(|n| parse_name(n)).collect();
        positions.sort_by_key(|p| std::cmp::Reverse((p.index, p.term)));
        Ok(positions)
    }

    fn names(&self) -> Result<Vec<String>, StorageError> {
        let dir = &self.shared.dir;
        self.shared.vfs.list(dir).map_err(StorageError::io("list", dir))
    }
}

impl Folder {
    fn open(
        &self,
        path: &Path,
        mode: OpenMode,
        op: &'static str,
    ) -> Result<Box<dyn VfsFile>, StorageError> {
        self.vfs.open(path, mode).map_err(StorageError::io(op, path))
    }

    /// Removes a file. It may already be gone, because two callers can clean up at the same time.
    fn remove(&self, path: &Path) -> Result<(), StorageError> {
        match self.vfs.remove(path) {
            Err(e) if e.kind() != ErrorKind::NotFound => Err(StorageError::io("remove", path)(e)),
            _ => Ok(()),
        }
    }

    /// Removes these files, and returns the first error after trying all. On Windows, a file that
    /// was removed before and is still open causes an error, which must not keep the others.
    fn remove_each(
        &self,
        names: impl Iterator<Item = impl AsRef<Path>>,
    ) -> Result<(), StorageError> {
        let results: Vec<_> = names.map(|name| self.remove(&self.dir.join(name))).collect();
        results.into_iter().collect()
    }

    fn sync_dir(&self) -> Result<(), StorageError> {
        self.vfs.sync_dir(&self.dir).map_err(StorageError::io("sync directory", &self.dir))
    }
}

fn full(path: &Path, reason: String) -> StorageError {
    StorageError::io("write", path)(io::Error::new(ErrorKind::StorageFull, reason))
}

/// A snapshot that is being written. If it is dropped before [`SnapshotWriter::finish`], its file
/// is removed.
#[derive(Debug)]
pub(crate) struct SnapshotWriter {
    shared: Arc<Folder>,
    /// None after an error: the file is not used again.
    file: Option<Box<dyn VfsFile>>,
    /// The temporary name of the file. Empty after the rename, so that `drop` removes nothing.
    temp: PathBuf,
    meta: SnapshotMeta,
    /// Whether the snapshot comes from a peer. Then its length and checksum must match `meta`.
    received: bool,
    /// The bytes that are reserved for the head, which is written last. The body follows them.
    head_len: usize,
    /// The length and the checksum of the body so far.
    cursor: Cursor,
    /// How many bytes of the body were written since the last sync.
    unsynced: usize,
    /// The disk space that this snapshot must leave free for the log, in bytes.
    keep_free: u64,
}

impl SnapshotWriter {
    /// Checks that a body of this size fits on the disk, and sets how much the writes must leave
    /// free for the log: its reserve, or half of the remaining space if that is less. The whole
    /// reserve is not required, because on a nearly full disk a snapshot can still help: the log is
    /// compacted after it. With a `size` of 0, this only sets the space to leave free.
    ///
    /// # Errors
    /// `Io` of the kind `StorageFull`.
    pub(crate) fn require_space(&mut self, size: u64) -> Result<(), StorageError> {
        let Some(free) = self.shared.vfs.free_space(&self.shared.dir) else { return Ok(()) };
        let Some(rest) = free.checked_sub(size) else {
            let reason =
                format!("the snapshot has {size} bytes, but only {free} are free: free some space");
            return Err(full(&self.temp, reason));
        };
        self.keep_free = (rest / 2).min(self.shared.reserve);
        Ok(())
    }

    /// Aborts the snapshot when the disk has become too full, so that the log never runs out of
    /// space.
    fn check_space(&mut self, part: usize) -> Result<(), StorageError> {
        let Some(free) = self.shared.vfs.free_space(&self.shared.dir) else { return Ok(()) };
        if free >= self.keep_free + part as u64 {
            return Ok(());
        }

        self.file = None;
        let reason = format!(
            "after {} bytes of the snapshot, the disk has {free} bytes free, of which the log \
             keeps {} (Config::disk_reserve): free some space",
            self.cursor.offset(),
            self.keep_free
        );
        Err(full(&self.temp, reason))
    }

    /// Appends to the body.
    ///
    /// # Errors
    /// `Io`; `Corrupt` if a received body is longer than its metadata says. After an error, nothing
    /// more can be written.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        if self.received {
            self.cursor.check_fits(&self.meta, bytes.len()).map_err(|why| self.mismatch(why))?;
        }

        let mut rest = bytes;
        while !rest.is_empty() {
            let is_gentle = !self.received && self.cursor.offset() < GENTLE_BYTES;
            let step = if is_gentle { GENTLE_SYNC_EVERY } else { SYNC_EVERY };
            let (part, later) = rest.split_at(step.min(rest.len()));
            rest = later;

            if self.unsynced + part.len() > step {
                self.sync()?;
            }
            self.check_space(part.len())?;
            self.write_at(part, self.end())?;
            self.cursor.advance(part);
            self.unsynced += part.len();
        }
        Ok(())
    }

    /// The writing side of every transfer: appends the chunk that begins at `offset` of the body.
    /// A chunk at any other offset is ignored. It is a duplicate, or it follows a gap, and then
    /// [`SnapshotWriter::finish`] fails.
    ///
    /// # Errors
    /// As [`SnapshotWriter::write`].
    pub(crate) fn write_chunk(&mut self, offset: u64, chunk: &[u8]) -> Result<(), StorageError> {
        if offset == self.cursor.offset() { self.write(chunk) } else { Ok(()) }
    }

    /// The length and the checksum of the body so far.
    pub(crate) fn written(&self) -> (u64, u32) {
        (self.cursor.offset(), self.cursor.crc32())
    }

    /// A reader of the body so far, with which the Store checks it before it is finished.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn read_back(&self) -> Result<SnapshotReader, StorageError> {
        let file = self.shared.open(&self.temp, OpenMode::Read, "open")?;
        let (size, crc32) = self.written();
        let source = OpenFile { file, len: self.end() };
        let input = Input { source, path: self.temp.clone(), remedy: REMEDY };
        Ok(input.into_reader(SnapshotMeta { size, crc32, ..self.meta.clone() }, self.head_len))
    }

    /// The offset in the file at which the body ends so far.
    fn end(&self) -> u64 {
        self.head_len as u64 + self.cursor.offset()
    }

    fn sync(&mut self) -> Result<(), StorageError> {
        let synced = self.usable_file()?.sync_data();
        self.unsynced = 0;
        self.check("sync", synced)
    }

    /// Makes the snapshot durable under its final name, and returns its metadata. If an intact
    /// snapshot of the same state has that name and cannot be replaced, that one is kept.
    ///
    /// # Errors
    /// `Io`; `Corrupt` if a received body does not match its metadata. There is then no file with
    /// the final name, unless only the last sync of the directory failed. In that case the file is
    /// complete.
    pub(crate) fn finish(self) -> Result<SnapshotMeta, StorageError> {
        self.finish_as(None)
    }

    /// As [`SnapshotWriter::finish`], under another name in the same directory if `path` is set.
    pub(crate) fn finish_as(mut self, path: Option<PathBuf>) -> Result<SnapshotMeta, StorageError> {
        if self.received {
            self.cursor.check_end(&self.meta).map_err(|why| self.mismatch(why))?;
        }

        (self.meta.size, self.meta.crc32) = self.written();
        let head = encode_head(&self.meta, self.head_len);
        self.write_at(&head, 0)?;
        if !zoo::has(Bug::SnapshotUnsynced) {
            self.sync()?;
        }

        // The file is closed before the rename, so that no handle refers to the temporary name.
        self.file = None;
        let path = path.unwrap_or_else(|| self.shared.dir.join(file_name(self.meta.position)));
        let failed = StorageError::io("rename to", &path);
        let rename = || self.shared.vfs.rename(&self.temp, &path);
        // `replace` runs the rename, and keeps a transfer of the old file from resuming in this
        // one.
        match self.shared.numbers.replace(self.meta.position, rename) {
            Ok(()) => self.temp = PathBuf::new(),
            // Windows may refuse to replace a file that is being read.
            Err(e) if e.kind() == ErrorKind::PermissionDenied => {
                self.meta = self.equivalent(&path).ok_or_else(|| failed(e))?;
            }
            Err(e) => return Err(failed(e)),
        }

        self.shared.sync_dir()?;
        Ok(self.meta.clone())
    }

    /// The metadata of the file at `path`, if that is an intact snapshot of the same state.
    fn equivalent(&self, path: &Path) -> Option<SnapshotMeta> {
        let found = SnapshotReader::of_file(&*self.shared.vfs, path, REMEDY).ok()?.verify().ok()?;
        let SnapshotMeta { position, membership, .. } = &self.meta;
        (found.position == *position && found.membership == *membership).then_some(found)
    }

    fn write_at(&mut self, bytes: &[u8], offset: u64) -> Result<(), StorageError> {
        let file = self.usable_file()?;
        let written = file.write_all_at(bytes, offset);
        if let Some(done) = page_cache::evictable(offset..offset + bytes.len() as u64) {
            file.evict(done);
        }
        self.check("write", written)
    }

    /// The file, unless an earlier error has closed it.
    fn usable_file(&mut self) -> Result<&mut Box<dyn VfsFile>, StorageError> {
        self.file.as_mut().ok_or_else(|| {
            StorageError::Contract("a snapshot was written to after an error".to_owned())
        })
    }

    /// Converts the result of a call on the file. An error closes the file for good.
    fn check(&mut self, op: &'static str, result: io::Result<()>) -> Result<(), StorageError> {
        if result.is_err() {
            self.file = None;
        }
        result.map_err(StorageError::io(op, &self.temp))
    }

    /// Closes the file, and returns the error for a received body that differs from its metadata.
    fn mismatch(&mut self, reason: String) -> StorageError {
        self.file = None;
        StorageError::Corrupt {
            path: self.temp.clone(),
            offset: self.end(),
            reason: format!("a received snapshot is not what was announced: {reason}"),
            remedy: RECEIVED_REMEDY,
        }
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        if self.temp.as_os_str().is_empty() {
            return;
        }
        self.file = None;
        // Errors are ignored: the next start removes the file if it is still there.
        let _ = self.shared.vfs.remove(&self.temp);
    }
}
