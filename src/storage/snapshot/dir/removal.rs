//! Removes old snapshots, and replaces a directory that another program has removed.
//!
//! The driver calls `schedule_removal` when the node orders a removal, and runs the `Removal`
//! later, where it may block.
//!
//! Invariant: a new snapshot begins only after the removals that were scheduled before it, because
//! it may need their disk space.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Condvar, Mutex, PoisonError};

use super::{Folder, SnapshotDir, file_name};
use crate::base::lock::lock;
use crate::error::StorageError;
use crate::storage::vfs::{OpenMode, VfsFile};
use crate::types::Index;

/// Counts the removals that are scheduled or running.
#[derive(Debug, Default)]
pub(super) struct Removals {
    pending: Mutex<usize>,
    ended: Condvar,
}

impl Removals {
    /// Blocks until no removal of old snapshots is scheduled or running.
    pub(super) fn wait(&self) {
        let waited = self.ended.wait_while(lock(&self.pending), |pending| *pending > 0);
        drop(waited.unwrap_or_else(PoisonError::into_inner));
    }
}

/// A scheduled removal. New snapshots wait until it is dropped.
#[derive(Debug)]
pub(crate) struct Removal(SnapshotDir);

impl Removal {
    /// Removes the snapshots below index `keep_from`, except those that are in use. If `spare` is
    /// set, the newest snapshot below that index is kept too.
    ///
    /// # Errors
    /// As [`SnapshotDir::retain`].
    pub(crate) fn run(
        self,
        keep_from: Index,
        spare: bool,
        in_use: impl Fn(Index) -> bool,
    ) -> Result<usize, StorageError> {
        let mut older = self.0.positions()?.into_iter().map(|position| position.index);
        let spared = older.find(|index| spare && *index < keep_from);
        self.0.retain(spared.unwrap_or(keep_from), in_use)
    }
}

impl Drop for Removal {
    fn drop(&mut self) {
        let removals = &self.0.shared.removals;
        *lock(&removals.pending) -= 1;
        removals.ended.notify_all();
    }
}

impl SnapshotDir {
    /// Schedules a removal. It does not block, unlike [`Removal::run`].
    pub(crate) fn schedule_removal(&self) -> Removal {
        *lock(&self.shared.removals.pending) += 1;
        Removal(self.clone())
    }

    /// Removes the snapshots below `keep_from`, except those that are in use. Returns how many.
    ///
    /// # Errors
    /// `Io` if a snapshot cannot be removed. The others are removed anyway.
    pub(crate) fn retain(
        &self,
        keep_from: Index,
        in_use: impl Fn(Index) -> bool,
    ) -> Result<usize, StorageError> {
        let mut removed = 0;
        let old = self.positions()?.into_iter().filter(|p| p.index < keep_from && !in_use(p.index));
        self.shared.remove_each(old.map(|position| {
            self.forget_number(position);
            removed += 1;
            file_name(position)
        }))?;
        if removed > 0 {
            self.shared.sync_dir()?;
        }
        Ok(removed)
    }
}

impl Folder {
    /// Creates the file of a new snapshot.
    pub(super) fn create(&self, path: &Path) -> Result<Box<dyn VfsFile>, StorageError> {
        self.open(path, OpenMode::Create, "create").inspect_err(|_| self.replace_if_deleted())
    }

    /// Creates the directory again if it was deleted under a running node, so that a retry works.
    /// Neither the directory of a deleted group nor a whole data directory is created again.
    fn replace_if_deleted(&self) {
        let Self { vfs, dir, .. } = self;
        let has_files = |dir: &Path| vfs.list(dir).is_ok_and(|names| !names.is_empty());
        if dir.ends_with(SnapshotDir::NAME)
            && vfs.list(dir).is_err_and(|error| error.kind() == ErrorKind::NotFound)
            && dir.parent().is_some_and(has_files)
            && vfs.create_dir_all(dir).is_ok()
        {
            self.is_marked.store(false, Ordering::Release);
        }
    }
}
