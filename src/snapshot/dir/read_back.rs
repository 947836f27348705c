//! Reads the body of an unfinished snapshot, so that the Store can check it before the file gets
//! its final name.

use super::SnapshotWriter;
use crate::error::StorageError;
use crate::snapshot::SnapshotReader;
use crate::types::SnapshotMeta;
use crate::vfs::OpenMode;

impl SnapshotWriter {
    /// A reader of everything that was written so far.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn read_back(&self) -> Result<SnapshotReader, StorageError> {
        let (size, crc32) = (self.size, self.hasher.clone().finalize());
        Ok(SnapshotReader {
            file: self.shared.open(&self.temp, OpenMode::Read, "open")?,
            path: self.temp.clone(),
            meta: SnapshotMeta { size, crc32, ..self.meta.clone() },
            body: self.head_len as u64,
            at: 0,
            hasher: crc32fast::Hasher::new(),
        })
    }
}
