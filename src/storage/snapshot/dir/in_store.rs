//! The marker file which records that the Store keeps the state, so that a snapshot record needs no
//! snapshot file (R26).
//!
//! The marker is empty. It is durable before the first snapshot record without a file is written,
//! and it is never removed.
//!
//! A durable Store can sync its own state, and the log is then compacted without a snapshot file.
//! The log still writes a snapshot record for that position. The marker lets a start distinguish
//! this case from a snapshot file that was lost.

use std::sync::atomic::Ordering;

use super::SnapshotDir;
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::SnapshotRecord;
use crate::storage::vfs::OpenMode;

impl SnapshotDir {
    /// The name of the empty marker file which records that the Store itself persists the state.
    pub(crate) const IN_STORE: &str = "state-is-in-the-store";

    /// Durably creates the marker file which records that the Store itself persists the state.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn mark_in_store(&self) -> Result<(), StorageError> {
        if self.shared.is_marked.load(Ordering::Acquire) {
            return Ok(());
        }

        let path = self.shared.dir.join(Self::IN_STORE);
        if !self.names()?.iter().any(|name| name == Self::IN_STORE) {
            let mut file = self.shared.open(&path, OpenMode::Create, "create")?;
            file.sync_data().map_err(StorageError::io("sync", &path))?;
        }
        if zoo::has(Bug::NoteUnlisted) {
            return Ok(());
        }

        // Sync even if the file existed: the process that created it may have died before its sync.
        self.shared.sync_dir()?;
        self.shared.is_marked.store(true, Ordering::Release);
        Ok(())
    }

    /// Whether this record has no file, because the Store holds its state.
    pub(crate) fn is_in_store(&self, record: SnapshotRecord) -> bool {
        let file = super::file_name(record.position);
        // If the directory cannot be listed, the caller opens the file and gets the error.
        let names = self.names().unwrap_or_default();
        let is_marked = names.iter().any(|name| name == Self::IN_STORE);
        !record.installing && is_marked && !names.contains(&file)
    }
}
