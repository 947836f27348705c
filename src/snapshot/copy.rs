//! Copies of snapshot files outside of a data directory: backups.

use std::io::{self, Write};
use std::path::Path;

use super::{BACKUP_REMEDY, CHUNK, SnapshotReader, io_error};
use crate::error::StorageError;
use crate::types::SnapshotMeta;
use crate::vfs::{OpenMode, Vfs, read_full};

impl SnapshotReader {
    /// Opens a copy that may have any name, and checks its head and its length.
    ///
    /// # Errors
    /// `Corrupt` for damage, `Foreign` if a newer release wrote the file, `Io`.
    pub(crate) fn of_copy(vfs: &dyn Vfs, path: &Path) -> Result<Self, StorageError> {
        let file = vfs.open(path, OpenMode::Read).map_err(|e| io_error("open", path, e))?;
        Self::new(file, path.to_owned())
    }

    /// Opens a backup of the user, and checks all of it.
    ///
    /// # Errors
    /// As [`SnapshotReader::of_copy`].
    pub(crate) fn of_backup(vfs: &dyn Vfs, path: &Path) -> Result<Self, StorageError> {
        let mut verified =
            Self::of_copy(vfs, path).and_then(|mut reader| reader.verify().map(|()| reader));
        if let Err(StorageError::Corrupt { remedy, .. }) = &mut verified {
            *remedy = BACKUP_REMEDY;
        }
        verified
    }

    /// The length of the whole file, in bytes.
    pub(crate) fn file_len(&self) -> u64 {
        self.body + self.meta.size
    }

    /// Writes a copy of the whole file.
    ///
    /// # Errors
    /// `Corrupt`, `Io`. The output is then incomplete, which its reader detects.
    pub(crate) fn copy_to(mut self, out: &mut dyn Write) -> Result<SnapshotMeta, StorageError> {
        let path = self.path.clone();
        let lost = |e: io::Error| io_error("write a copy of", &path, e);
        let mut head = vec![0; usize::try_from(self.body).unwrap_or(0)];
        read_full(&*self.file, &mut head, 0).map_err(|e| io_error("read", &path, e))?;
        out.write_all(&head).map_err(lost)?;
        self.rewind();
        while let Some(chunk) = self.next_chunk(CHUNK)? {
            out.write_all(&chunk).map_err(lost)?;
        }
        out.flush().map_err(lost)?;
        Ok(self.meta)
    }
}
