//! The file of a redb database, which releases disk space gradually.
//!
//! While a snapshot is read, the file can grow by gigabytes. Afterwards redb would truncate it in
//! one commit, which then takes up to half a second.
//!
//! Invariant: the file only has lengths that redb has asked for. After a crash it may have an
//! earlier and greater one, and redb repairs that.

use std::fs::File;
use std::ops::Bound;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use crate::base::lock::lock;
use crate::store::stream::BoxError;

type Result<T, E = BackendError> = std::result::Result<T, E>;

/// The bytes that each sync frees. An idle database keeps the rest until its next syncs.
const STEP: u64 = 4 << 20;

#[derive(Debug)]
pub(super) struct Shrinking {
    backend: FileBackend,
    file: File,
    cut: Mutex<Option<Cut>>,
    written: Arc<AtomicU64>,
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
    /// Opens the file. Each write adds its bytes to `written`.
    pub(super) fn open(path: &Path, written: Arc<AtomicU64>) -> Result<Self, BoxError> {
        let file = File::options().read(true).write(true).open(path)?;
        let backend = FileBackend::new(file.try_clone()?);
        Ok(Self { backend, file, cut: Mutex::default(), written })
    }

    fn cut(&self) -> MutexGuard<'_, Option<Cut>> {
        lock(&self.cut)
    }

    fn complete(&self, cut: &mut Option<Cut>) -> Result<()> {
        if let Some(Cut { len, .. }) = *cut {
            self.backend.set_len(len)?;
            self.backend.sync_data()?;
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
        self.backend.read(offset, out)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<()> {
        self.written.fetch_add(data.len() as u64, Ordering::Relaxed);
        self.backend.write(offset, data)
    }

    fn set_len(&self, len: u64) -> Result<()> {
        let (mut cut, whole) = (self.cut(), self.backend.len()?);
        let before = cut.unwrap_or(Cut { len: whole, empty_from: whole });
        if len < before.len {
            *cut = Some(Cut { len, ..before });
            return Ok(());
        }
        // redb expects zeros where the file grows. So growth during a truncation still causes a
        // pause.
        self.complete(&mut cut)?;
        self.backend.set_len(len)
    }

    fn sync_data(&self) -> Result<()> {
        self.backend.sync_data()?;
        let mut cut = self.cut();
        if let Some(Cut { len, empty_from }) = cut.as_mut()
            && *empty_from > *len + STEP
            && free(&self.file, *empty_from - STEP)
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
