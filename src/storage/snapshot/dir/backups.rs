//! Backup files in the snapshot directory. They have the format of a snapshot, and differ by name:
//! - `backup-*` is *staged*: every member gets it before the entry that restores it is appended,
//!   and keeps it while that entry may be applied (R27).
//! - `before-resync-*` keeps the state that a *resync* has replaced with that of another member
//!   (R34).
//! - `before-join-*` keeps the contents that a Store had before its node joined the cluster (R48).
//! - `before-replay-*` was written by release 0.5: see `UndoCopy`.

use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::{SUFFIX, SnapshotDir, SnapshotWriter, recovery_point};
use crate::error::StorageError;
use crate::storage::snapshot::SnapshotReader;
use crate::types::{BackupId, Index, SnapshotMeta};

const PREFIX: &str = "backup-";
/// The prefix of a backup of the state that a resync has replaced. No cleanup removes such a file.
const REPLACED_PREFIX: &str = "before-resync-";
/// The prefix of a backup of the contents that a join has replaced. No cleanup removes such a file.
const CONTENTS_PREFIX: &str = "before-join-";
/// Follows [`CONTENTS_PREFIX`] if the contents were larger than the cluster's initial contents.
const LARGER: &str = "larger-";
/// The prefix of an [`UndoCopy`].
const UNDO_PREFIX: &str = "before-replay-";

const REMEDY: &str = "Copy the backup that was restored to this path, and start the node again. \
                      If other members run, the node can also join again with an empty data \
                      directory and an empty Store";

/// A backup of a database, which release 0.5 wrote before another program replayed entries. It may
/// be the only state with the earlier results, so only the operator deletes it.
#[derive(Debug)]
pub(crate) struct UndoCopy {
    pub(crate) path: PathBuf,
    pub(crate) index: Index,
}

impl fmt::Display for UndoCopy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "The file {} is a backup of the database from before a replay, left by raftline 0.5. \
             If no member has the right state, `raftctl restore FILE` goes back to it, and undoes \
             every write after entry {}. Otherwise delete the file",
            self.path.display(),
            self.index
        )
    }
}

impl SnapshotDir {
    /// The undo copy in this directory, if there is one.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn undo_copy(&self) -> Result<Option<UndoCopy>, StorageError> {
        let copy = |name: &String| {
            Some(UndoCopy { index: undo_index_of(name)?, path: self.shared.dir.join(name) })
        };
        Ok(self.names()?.iter().find_map(copy))
    }

    /// Writes the contents of an undo copy as an ordinary snapshot. The copy itself stays.
    ///
    /// # Errors
    /// `Io`; `Corrupt` if the copy is damaged.
    pub(crate) fn adopt(&self, copy: &UndoCopy) -> Result<(), StorageError> {
        let remedy = "Put back an intact copy of the file";
        let reader = SnapshotReader::of_file(&*self.shared.vfs, &copy.path, remedy)?;
        let mut writer = self.receive(reader.meta().clone())?;
        for chunk in reader.chunks() {
            writer.write(&chunk?)?;
        }
        writer.finish().map(drop)
    }

    pub(super) fn backup_path(&self, BackupId { membership, number }: BackupId) -> PathBuf {
        self.shared.dir.join(format!("{PREFIX}{membership}-{number}{SUFFIX}"))
    }

    /// Makes a received file durable under the name of this backup.
    ///
    /// # Errors
    /// As [`SnapshotWriter::finish`].
    pub(crate) fn keep_backup(
        &self,
        backup: BackupId,
        writer: SnapshotWriter,
    ) -> Result<SnapshotMeta, StorageError> {
        writer.finish_as(Some(self.backup_path(backup)))
    }

    /// Makes a copy of a snapshot durable as the backup of a state that a resync replaces. Returns
    /// its path. `number` distinguishes concurrent resyncs.
    ///
    /// # Errors
    /// As [`SnapshotWriter::finish`].
    pub(crate) fn keep_replaced_state(
        &self,
        writer: SnapshotWriter,
        number: u32,
    ) -> Result<PathBuf, StorageError> {
        let index = writer.meta.position.index;
        let path = self.shared.dir.join(format!("{REPLACED_PREFIX}{index}-{number:08x}{SUFFIX}"));
        match writer.finish_as(Some(path.clone())) {
            Ok(_) => Ok(path),
            // The file may have its name already, if only the sync of the directory has failed.
            Err(error) => self.drop_replaced_state(&path).and(Err(error)),
        }
    }

    /// Makes the backup of the contents with which a Store has begun durable. Their size and digest
    /// name the file, so repeated starts leave at most one for each value of `is_larger`.
    ///
    /// `is_larger` is whether these contents were larger than the cluster's initial contents.
    ///
    /// # Errors
    /// As [`SnapshotWriter::finish`].
    pub(crate) fn keep_contents(
        &self,
        writer: SnapshotWriter,
        size: u64,
        digest: u64,
        is_larger: bool,
    ) -> Result<(), StorageError> {
        let larger = if is_larger { LARGER } else { "" };
        let name = format!("{CONTENTS_PREFIX}{larger}{size}-bytes-{digest:016x}{SUFFIX}");
        writer.finish_as(Some(self.shared.dir.join(name))).map(drop)
    }

    /// The files of [`SnapshotDir::keep_contents`], each with its `is_larger`.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn kept_contents(&self) -> Result<Vec<(PathBuf, bool)>, StorageError> {
        let kept = |name: &String| {
            let rest = name.strip_prefix(CONTENTS_PREFIX)?.strip_suffix(SUFFIX)?;
            Some((self.shared.dir.join(name), rest.starts_with(LARGER)))
        };
        Ok(self.names()?.iter().filter_map(kept).collect())
    }

    /// Whether this is the path of a file of [`SnapshotDir::keep_replaced_state`].
    #[cfg(feature = "groups")]
    pub(crate) fn is_replaced_state(path: &Path) -> bool {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(REPLACED_PREFIX))
    }

    /// Whether this is the path of a replaced state, of a staged backup, or of an undo copy.
    #[cfg(feature = "groups")]
    pub(crate) fn is_backup(path: &Path) -> bool {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        membership_of(name).is_some()
            || undo_index_of(name).is_some()
            || Self::is_replaced_state(path)
    }

    /// Removes a file of [`SnapshotDir::keep_replaced_state`].
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn drop_replaced_state(&self, path: &Path) -> Result<(), StorageError> {
        self.shared.remove(path)
    }

    /// Opens a backup, and checks all of it.
    ///
    /// # Errors
    /// `Corrupt`, also if it is missing; `Io`; `Foreign`.
    pub(crate) fn open_backup(&self, backup: BackupId) -> Result<SnapshotReader, StorageError> {
        let opened = SnapshotReader::of_file(&*self.shared.vfs, &self.backup_path(backup), REMEDY);
        opened.and_then(SnapshotReader::verified).map_err(|error| match &error {
            StorageError::Io { source, .. } if source.kind() != ErrorKind::NotFound => error,
            _ => recovery_point::with_remedy(error, REMEDY),
        })
    }

    /// The free bytes on the disk, if they are known.
    pub(crate) fn free_space(&self) -> Option<u64> {
        self.shared.vfs.free_space(&self.shared.dir)
    }

    /// Removes one backup.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn drop_backup(&self, backup: BackupId) -> Result<(), StorageError> {
        self.shared.remove(&self.backup_path(backup))
    }

    /// Removes the backup files that were staged for a restore while the index of the membership
    /// was less than `below`. If a crash brings one back, the next start removes it again.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn drop_backups(&self, below: Index) -> Result<(), StorageError> {
        let is_old = |name: &&String| membership_of(name).is_some_and(|index| index < below);
        self.shared.remove_each(self.names()?.iter().filter(is_old))
    }
}

fn undo_index_of(name: &str) -> Option<Index> {
    name.strip_prefix(UNDO_PREFIX)?.strip_suffix(SUFFIX)?.parse().ok()
}

/// The index of the membership in the name of a staged backup. None for any other name.
fn membership_of(name: &str) -> Option<Index> {
    let (membership, number) = name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.split_once('-')?;
    number.parse::<u64>().ok()?;
    membership.parse().ok()
}
