//! Writes a backup with a [`BackupLabel`], outside of a data directory.
//!
//! A label is further fields in the head of the file, such as the group and the agreed time of the
//! state. `import` uses this module to turn existing contents into a backup.

use std::path::Path;

use prost::Message as _;

use super::{SnapshotDir, SnapshotWriter};
use crate::base::internal::BackupLabel;
use crate::error::StorageError;
use crate::storage::snapshot::frame_head;
use crate::types::{Membership, Position};

impl SnapshotDir {
    /// As [`SnapshotDir::create`], with room for `label` in the head.
    pub(crate) fn create_labelled(
        &self,
        position: Position,
        membership: Membership,
        label: &BackupLabel,
    ) -> Result<SnapshotWriter, StorageError> {
        let mut writer = self.create(position, membership)?;
        writer.head_len += label.encoded_len();
        Ok(writer)
    }
}

impl SnapshotWriter {
    /// Completes and syncs a file that was created with this label. Returns its temporary name,
    /// which is removed when the writer is dropped.
    pub(crate) fn seal(&mut self, label: &BackupLabel) -> Result<&Path, StorageError> {
        (self.meta.size, self.meta.crc32) = self.written();
        let header = [self.meta.to_pb().encode_to_vec(), label.encode_to_vec()].concat();
        self.write_at(&frame_head(&self.meta, &header, self.head_len), 0)?;
        self.sync()?;
        self.file = None;
        Ok(&self.temp)
    }
}
