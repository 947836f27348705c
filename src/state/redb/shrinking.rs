//! The file of a redb database, which releases disk space gradually.
//!
//! While a snapshot is read, the file can grow by gigabytes. Afterwards redb would truncate it in
//! one commit, which then takes up to half a second. Here redb sees the new length at once, and each
//! later sync frees [`STEP`] bytes from the end, until the rest can be cut off.
//!
//! `Deferring` wraps this file. Reads, writes and syncs go through `storage::vfs`. redb's own
//! backend supplies the file locks.
//!
//! A *hole* is a range of a file that takes no disk space. In a *sparse* file, new length is a hole
//! until it is written. Any other file takes its space when it grows. For such a file, `Growth`
//! tells the node the size of the next growth, and how much of the file is still unused.
//!
//! Invariant: the file only has lengths that redb has asked for. After a crash it may have an
//! earlier and greater one, and redb repairs that.

use std::fs::File;
use std::io;
use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use crate::base::lock::lock;
use crate::storage::vfs::{OpenMode, RealVfs, SharedFile, Vfs, is_full};
use crate::store::demands::Growth;
use crate::store::stream::BoxError;

pub(super) type Result<T, E = BackendError> = std::result::Result<T, E>;

/// The bytes that each sync frees. An idle database keeps the rest until its next syncs.
const STEP: u64 = 4 << 20;
/// redb doubles a full file, but adds at most this.
const MAX_GROWTH: u64 = 4 << 30;
/// The length of the file that tests for sparse files.
const PROBE: u64 = 256 << 10;

/// What is known about the file of a database, also while it is closed.
#[derive(Debug, Default)]
pub(super) struct Usage {
    /// The bytes written since the last sync.
    pub(super) written: AtomicU64,
    /// `Config::disk_reserve`.
    pub(super) reserve: AtomicU64,
    /// None where files are sparse, so that growth takes no space.
    pub(super) growth: Option<Arc<Growth>>,
}

impl Usage {
    /// Finds out how files grow beside this database.
    pub(super) fn probe(path: &Path) -> Arc<Self> {
        let path = path.with_extension("probe");
        let file = RealVfs.open(&path, OpenMode::Create);
        let file = file.or_else(|_| RealVfs.open(&path, OpenMode::Write));
        // A full disk may refuse even an empty file.
        let is_sparse = file.map_or(cfg!(unix), |mut file| {
            file.set_len(PROBE).is_ok() && file.held().is_some_and(|held| held < PROBE)
        });
        // If the removal fails, the next probe uses the file again.
        drop(RealVfs.remove(&path));

        let growth = (!is_sparse).then(Arc::default);
        Arc::new(Self { growth, ..Self::default() })
    }
}

#[derive(Debug)]
pub(super) struct Shrinking {
    backend: FileBackend,
    file: SharedFile,
    /// None unless a truncation is in progress.
    cut: Mutex<Option<Cut>>,
    usage: Arc<Usage>,
    /// For a file that is not sparse: writes from this offset on are subtracted from
    /// `Growth::unused`. It is the length before the last growth, or 0 after a sweep for free
    /// pages.
    grown_from: AtomicU64,
}

/// A truncation in progress.
#[derive(Clone, Copy, Debug)]
struct Cut {
    /// The length that redb has asked for.
    len: u64,
    /// The file occupies no disk space from this offset on.
    empty_from: u64,
}

impl Shrinking {
    pub(super) fn open(path: &Path, usage: Arc<Usage>) -> Result<Self, BoxError> {
        let file = SharedFile::open(path)?;
        let backend = FileBackend::new(file.0.try_clone()?);
        let len = file.0.metadata()?.len();

        let file = Self { backend, file, cut: Mutex::default(), usage, grown_from: len.into() };
        file.on_resized(len, len);
        Ok(file)
    }

    /// None if the file is sparse.
    pub(super) fn growth(&self) -> Option<&Growth> {
        self.usage.growth.as_deref()
    }

    /// How much of this free space commands can take before the node refuses them.
    pub(super) fn headroom(&self, free: u64) -> u64 {
        let usable = self.growth().map_or(free, |growth| growth.usable(free));
        usable.saturating_sub(self.usage.reserve.load(Relaxed))
    }

    /// The disk space of the file, in bytes.
    pub(super) fn occupied(&self) -> u64 {
        let Ok(file) = self.file.0.metadata() else { return 0 };
        #[cfg(unix)]
        if self.growth().is_none() {
            // The system counts blocks of 512 bytes, whatever the block size of the file system.
            return std::os::unix::fs::MetadataExt::blocks(&file) * 512;
        }
        file.len()
    }

    /// Returns unused bytes to the disk, if the file system can do that.
    pub(super) fn release(&self, offset: u64, len: u64) {
        if self.growth().is_none() {
            punch_hole(&self.file.0, offset, len);
        }
    }

    /// Records that a sweep has found `unused` free bytes, which may lie anywhere in the file. Also
    /// completes a truncation.
    pub(super) fn on_swept(&self, unused: u64) -> Result<()> {
        if let Some(growth) = self.growth() {
            self.grown_from.store(0, Relaxed);
            growth.unused.store(unused, Relaxed);
        }
        self.complete_unless_full(&mut self.cut())
    }

    /// Cancels the truncation of a file that is not sparse, unless the disk has room for its next
    /// growth. Call it before a close.
    ///
    /// A close trims the file, and the next write then doubles it. If that did not fit, not even a
    /// delete could be committed.
    pub(super) fn keep_length_unless_regrown(&self, free: Option<u64>) {
        if self.growth().is_some() {
            // Taking the `Cut` cancels the truncation. It is cancelled if less is free than twice
            // the growth that would follow. If the free space is unknown, the truncation stays.
            self.cut().take_if(|cut| free.is_some_and(|free| free < 2 * cut.len.min(MAX_GROWTH)));
        }
    }

    /// Updates the [`Growth`] of a file that is not sparse, whose length has changed from `before`
    /// to `len`. What it has gained is unused, and what it has lost was unused.
    fn on_resized(&self, before: u64, len: u64) {
        let Some(growth) = &self.usage.growth else { return };
        growth.next.store(len.min(MAX_GROWTH), Relaxed);
        match len.checked_sub(before) {
            Some(added) => {
                self.grown_from.store(before, Relaxed);
                growth.unused.store(added, Relaxed);
            }
            None => self.on_used(before - len),
        }
    }

    /// Subtracts from the unused space of a file that is not sparse.
    fn on_used(&self, bytes: u64) {
        if let Some(Growth { unused, .. }) = self.usage.growth.as_deref() {
            unused.store(unused.load(Relaxed).saturating_sub(bytes), Relaxed);
        }
    }

    fn cut(&self) -> MutexGuard<'_, Option<Cut>> {
        lock(&self.cut)
    }

    /// Completes the truncation in progress, if any, in one step.
    fn complete(&self, cut: &mut Option<Cut>) -> Result<()> {
        if let Some(Cut { len, .. }) = *cut {
            self.file.set_len(len).map_err(BackendError::Io)?;
            self.sync()?;
            *cut = None;
        }
        Ok(())
    }

    /// Likewise, but a full disk is no error. Some file systems need space to truncate a file.
    fn complete_unless_full(&self, cut: &mut Option<Cut>) -> Result<()> {
        match self.complete(cut) {
            Err(BackendError::Io(error)) if is_full(&error) => Ok(()),
            result => result,
        }
    }

    /// A failed sync may have lost writes, so its error never counts as a full disk.
    fn sync(&self) -> Result<()> {
        self.file.sync_data().map_err(|error| io::Error::other(error.to_string()).into())
    }
}

impl StorageBackend for Shrinking {
    fn len(&self) -> Result<u64> {
        self.cut().map_or_else(|| self.backend.len(), |cut| Ok(cut.len))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<()> {
        self.file.read_exact_at(out, offset).map_err(BackendError::Io)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<()> {
        self.usage.written.fetch_add(data.len() as u64, Relaxed);
        if offset + data.len() as u64 > self.grown_from.load(Relaxed) {
            self.on_used(data.len() as u64);
        }
        self.file.write_all_at(data, offset).map_err(BackendError::Io)
    }

    fn set_len(&self, len: u64) -> Result<()> {
        let mut cut = self.cut();
        let real_len = self.backend.len()?;
        let before = cut.unwrap_or(Cut { len: real_len, empty_from: real_len });

        if len < before.len {
            *cut = Some(Cut { len, ..before });
        } else {
            // redb expects zeros where the file grows. So growth during a truncation still causes
            // a pause.
            self.complete(&mut cut)?;
            if let Err(error) = self.file.set_len(len) {
                // The file may have grown in part.
                self.file.set_len(before.len)?;
                return Err(error.into());
            }
        }
        self.on_resized(before.len, len);
        Ok(())
    }

    fn sync_data(&self) -> Result<()> {
        self.sync()?;

        // Take the next step of a truncation. The last step, or a file system that cannot make
        // holes, completes it.
        let mut cut = self.cut();
        if let Some(Cut { len, empty_from }) = cut.as_mut()
            && *empty_from > *len + STEP
            && punch_hole(&self.file.0, *empty_from - STEP, STEP)
        {
            *empty_from -= STEP;
            return Ok(());
        }
        self.complete_unless_full(&mut cut)
    }

    fn close(&self) -> Result<()> {
        self.complete_unless_full(&mut self.cut().take()).and(self.backend.close())
    }

    // redb locks the file against other processes with these two.

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool> {
        self.backend.try_lock_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<()> {
        self.backend.unlock_range(start, end)
    }
}

/// Frees these bytes, and keeps the length. False if the file system cannot do that.
#[cfg(target_os = "linux")]
fn punch_hole(file: &File, offset: u64, len: u64) -> bool {
    use rustix::fs::{FallocateFlags as Flags, fallocate};
    fallocate(file, Flags::PUNCH_HOLE | Flags::KEEP_SIZE, offset, len).is_ok()
}

#[cfg(not(target_os = "linux"))]
fn punch_hole(_: &File, _: u64, _: u64) -> bool {
    false
}
