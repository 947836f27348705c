//! The file of a redb database, which gives its room back in steps.
//!
//! During a long view the file grows by gigabytes. Afterwards redb would cut them off in one commit, which then takes
//! up to half a second.
//!
//! Invariants:
//! - The file only has lengths that redb has asked for. After a crash it may have an earlier and greater one, and redb
//!   repairs that. It opens no file that is too short, so growth is durable before the next write.
//! - In its older file format, redb repairs no file that it has marked as clean. It marks a file while it opens and closes
//!   the database. So at those times, a cut is complete and durable before the next write.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raftline::BoxError;
use redb::StorageBackend;
use redb::backends::FileBackend;

/// Each sync frees so many bytes. So an idle database keeps the rest until its next commits.
const STEP: u64 = 4 << 20;

#[derive(Debug)]
pub(crate) struct Shrinking {
    backend: FileBackend,
    file: File,
    cut: Mutex<Option<Cut>>,
    in_use: Arc<AtomicBool>,
}

/// A cut that is not complete yet.
#[derive(Clone, Copy, Debug)]
struct Cut {
    /// The length that redb has asked for.
    len: u64,
    /// The file takes no room from this offset on.
    empty_from: u64,
}

impl Shrinking {
    /// Opens the file, or creates it. Set `in_use` after the database is open, and clear it before you drop the database.
    pub(crate) fn open(path: &Path, in_use: Arc<AtomicBool>) -> Result<Self, BoxError> {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        Ok(Self {
            backend: FileBackend::new(file.try_clone()?)?,
            file,
            cut: Mutex::default(),
            in_use,
        })
    }

    fn cut(&self) -> MutexGuard<'_, Option<Cut>> {
        self.cut.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn complete(&self, cut: &mut Option<Cut>) -> io::Result<()> {
        if let Some(Cut { len, .. }) = *cut {
            self.resize(len)?;
            *cut = None;
        }
        Ok(())
    }

    fn resize(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)?;
        self.file.sync_data()
    }
}

impl StorageBackend for Shrinking {
    fn len(&self) -> io::Result<u64> {
        self.cut().map_or_else(|| self.backend.len(), |cut| Ok(cut.len))
    }

    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.backend.read(offset, len)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if !self.in_use.load(Ordering::SeqCst) {
            self.complete(&mut self.cut())?;
        }
        self.backend.write(offset, data)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let (mut cut, whole) = (self.cut(), self.backend.len()?);
        let before = cut.unwrap_or(Cut { len: whole, empty_from: whole });
        if len < before.len && self.in_use.load(Ordering::SeqCst) {
            *cut = Some(Cut { len, ..before });
            return Ok(());
        }
        // redb expects zeros where the file grows. So growth during a cut still makes a pause.
        self.complete(&mut cut)?;
        self.resize(len)
    }

    fn sync_data(&self, eventual: bool) -> io::Result<()> {
        self.backend.sync_data(eventual)?;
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
