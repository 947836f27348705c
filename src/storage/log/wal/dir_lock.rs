//! Locks a data directory, and removes what a failed start has created.
//!
//! Invariant: until the log writes something, a process that opened the directory leaves it as it
//! was. So a supervisor can restart a failing node any number of times.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::identity::LOCK;
use super::{StorageError, explain, io_error};
use crate::storage::vfs::{OpenMode, Vfs, VfsLock};

/// How often to retry creating a directory if another process removes its parent at the same time.
const TRIES: usize = 16;

/// The directories that were created for a data directory, innermost first. They are removed when
/// this is dropped.
#[derive(Debug)]
struct NewDirs {
    vfs: Arc<dyn Vfs>,
    directories: Vec<PathBuf>,
}

/// A locked data directory. The lock is released when this is dropped.
#[derive(Debug)]
pub(super) struct DirLock {
    /// The lock file, if this process created it. Drop removes it before releasing the lock.
    new_file: Option<PathBuf>,
    // Dropped before the directories: on Windows, the name of the file stays until it is closed.
    _lock: Box<dyn VfsLock>,
    new_dirs: NewDirs,
}

// These two `Drop`s ignore errors: no caller is left to get them, and leftovers do no harm.
impl Drop for DirLock {
    fn drop(&mut self) {
        if let Some(path) = &self.new_file {
            let _ = self.new_dirs.vfs.remove(path);
        }
    }
}

impl Drop for NewDirs {
    fn drop(&mut self) {
        for dir in &self.directories {
            let _ = self.vfs.remove_dir(dir);
        }
    }
}

impl NewDirs {
    /// Creates a directory, and remembers which part of its path did not exist.
    fn new(vfs: Arc<dyn Vfs>, dir: &Path) -> Result<Self, StorageError> {
        let is_missing = |dir: &&Path| {
            let named = !dir.as_os_str().is_empty();
            named && vfs.list(dir).is_err_and(|e| e.kind() == ErrorKind::NotFound)
        };
        let missing = dir.ancestors().take_while(is_missing).map(Path::to_path_buf).collect();
        let new_dirs = Self { vfs: vfs.clone(), directories: missing };

        let mut created = vfs.create_dir_all(dir);
        for _ in 0..TRIES {
            // Another node whose start failed may just have removed a directory that both need.
            if created.as_ref().is_err_and(|e| e.kind() == ErrorKind::NotFound) {
                created = vfs.create_dir_all(dir);
            }
        }
        created.map_err(|e| io_error("create data directory", dir)(explain(e)))?;
        Ok(new_dirs)
    }
}

impl DirLock {
    /// Creates the directory if necessary, runs `check` on it, and locks it.
    ///
    /// # Errors
    /// The errors of `check`; `Locked`; `Io`.
    pub(super) fn open(
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        check: impl FnOnce() -> Result<(), StorageError>,
    ) -> Result<Self, StorageError> {
        let mut new_dirs = NewDirs::new(vfs.clone(), dir)?;
        // Before the lock, so that no lock file is created in a directory of another program.
        check()?;

        let path = dir.join(LOCK);
        let opened = vfs.open(&path, OpenMode::Read);
        let is_new = opened.is_err_and(|e| e.kind() == ErrorKind::NotFound);
        let lock = vfs.lock(&path).map_err(|e| io_error("lock", &path)(explain(e)))?;
        let Some(lock) = lock else {
            // Another process got the lock first, and uses the directories that were created here.
            new_dirs.directories.clear();
            return Err(StorageError::Locked(dir.to_path_buf()));
        };
        Ok(Self { new_file: is_new.then_some(path), _lock: lock, new_dirs })
    }

    /// Keeps the lock file and the new directories, because the log has written to them.
    pub(super) fn keep_files(&mut self) {
        self.new_file = None;
        self.new_dirs.directories.clear();
    }
}
