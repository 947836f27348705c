//! The file of a redb database, which releases disk space gradually.
//!
//! While a snapshot is read, the file can grow by gigabytes. Afterwards redb would truncate it in
//! one commit, which then takes up to half a second.
//!
//! Only its locks are those of redb. All other calls go through the platform layer.
//!
//! Invariant: the file only has lengths that redb has asked for. After a crash it may have an
//! earlier and greater one, and redb repairs that.

use std::fs::File;
use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use crate::base::lock::lock;
use crate::storage::vfs::{OpenMode, RealVfs, SharedFile, Vfs};
use crate::store::demands::Growth;
use crate::store::stream::BoxError;

type Result<T, E = BackendError> = std::result::Result<T, E>;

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
    /// None where files are sparse, so that growth takes no space.
    pub(super) growth: Option<Arc<Growth>>,
}

impl Usage {
    /// Finds out how files grow beside this database.
    pub(super) fn probe(path: &Path) -> Arc<Self> {
        let path = path.with_extension("probe");
        let file = RealVfs.open(&path, OpenMode::Create);
        let file = file.or_else(|_| RealVfs.open(&path, OpenMode::Write));
        let held = file.ok().and_then(|mut file| file.set_len(PROBE).ok().and(file.held()));
        // A file that stays is used again.
        drop(RealVfs.remove(&path));
        let growth = held.is_none_or(|held| held >= PROBE).then(Arc::default);
        Arc::new(Self { growth, ..Self::default() })
    }
}

#[derive(Debug)]
pub(super) struct Shrinking {
    backend: FileBackend,
    file: SharedFile,
    cut: Mutex<Option<Cut>>,
    usage: Arc<Usage>,
    /// The length before the last growth.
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
        let (backend, len) = (FileBackend::new(file.0.try_clone()?), file.0.metadata()?.len());
        let file = Self { backend, file, cut: Mutex::default(), usage, grown_from: len.into() };
        file.on_resized(len, len);
        Ok(file)
    }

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

    fn on_used(&self, bytes: u64) {
        if let Some(Growth { unused, .. }) = self.usage.growth.as_deref() {
            unused.store(unused.load(Relaxed).saturating_sub(bytes), Relaxed);
        }
    }

    fn cut(&self) -> MutexGuard<'_, Option<Cut>> {
        lock(&self.cut)
    }

    fn complete(&self, cut: &mut Option<Cut>) -> Result<()> {
        if let Some(Cut { len, .. }) = *cut {
            self.file.set_len(len).map_err(BackendError::Io)?;
            self.file.sync_data().map_err(BackendError::Io)?;
            *cut = None;
        }
        Ok(())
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
        let (mut cut, whole) = (self.cut(), self.backend.len()?);
        let before = cut.unwrap_or(Cut { len: whole, empty_from: whole });
        self.on_resized(before.len, len);
        if len < before.len {
            *cut = Some(Cut { len, ..before });
            return Ok(());
        }
        // redb expects zeros where the file grows. So growth during a truncation still causes a
        // pause.
        self.complete(&mut cut)?;
        self.file.set_len(len).map_err(BackendError::Io)
    }

    fn sync_data(&self) -> Result<()> {
        self.file.sync_data().map_err(BackendError::Io)?;
        let mut cut = self.cut();
        if let Some(Cut { len, empty_from }) = cut.as_mut()
            && *empty_from > *len + STEP
            && free(&self.file.0, *empty_from - STEP)
        {
            *empty_from -= STEP;
            return Ok(());
        }
        self.complete(&mut cut)
    }

    fn close(&self) -> Result<()> {
        self.complete(&mut self.cut()).and(self.backend.close())
    }

    // redb locks the file against other processes with these two.

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool> {
        self.backend.try_lock_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<()> {
        self.backend.unlock_range(start, end)
    }
}

/// Frees one step at this offset, and keeps the length. False if the file system cannot do that.
#[cfg(target_os = "linux")]
fn free(file: &File, offset: u64) -> bool {
    use rustix::fs::{FallocateFlags as Flags, fallocate};
    fallocate(file, Flags::PUNCH_HOLE | Flags::KEEP_SIZE, offset, STEP).is_ok()
}

#[cfg(not(target_os = "linux"))]
fn free(_: &File, _: u64) -> bool {
    false
}
