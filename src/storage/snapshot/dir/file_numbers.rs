//! Gives snapshot files unique numbers, so that a transfer is resumed only from the file with which
//! it began (R24).
//!
//! Position, size and checksum do not identify a file. A Store may write its records in any order,
//! and if each record ends with its own CRC-32, every order has the same checksum. So a file gets a
//! random number when it is first sent or verified. The numbers are never written to disk.

use std::sync::Mutex;

use litemap::LiteMap;

use super::SnapshotDir;
use crate::base::lock::lock;
use crate::error::StorageError;
use crate::storage::snapshot::SnapshotReader;
use crate::types::{Index, Position, Term};

/// A random id for each snapshot file that was sent, so that a transfer resumes only from the same
/// file. The lock is held while a file is opened or replaced, so that a new file never gets the id
/// of the old one.
#[derive(Debug, Default)]
pub(super) struct Numbers(Mutex<LiteMap<(Index, Term), u64>>);

impl Numbers {
    /// Runs `rename`, which replaces the snapshot file at `position`, and forgets the old file's
    /// random id, so that no transfer of the old file resumes from the new one.
    pub(super) fn replace<T>(&self, position: Position, rename: impl FnOnce() -> T) -> T {
        let mut numbers = lock(&self.0);
        numbers.remove(&(position.index, position.term));
        rename()
    }
}

impl SnapshotDir {
    /// Opens a snapshot, and returns the random id by which a resumed transfer recognises its file.
    /// If the system provides no random numbers, the id is 0 and transfers are not resumed.
    ///
    /// # Errors
    /// Those of [`SnapshotDir::open_snapshot`].
    pub(crate) fn open_numbered(
        &self,
        position: Position,
    ) -> Result<(SnapshotReader, u64), StorageError> {
        let mut numbers = lock(&self.shared.numbers.0);
        let reader = self.open_snapshot(position)?;
        Ok((reader, number_in(&mut numbers, position)))
    }

    /// The random id of the file at this position. It changes if the file is replaced or removed.
    pub(super) fn number(&self, position: Position) -> u64 {
        number_in(&mut lock(&self.shared.numbers.0), position)
    }

    /// Makes the next transfer of this snapshot begin at the first byte.
    pub(crate) fn forget_number(&self, position: Position) {
        self.shared.numbers.replace(position, || ());
    }
}

fn number_in(numbers: &mut LiteMap<(Index, Term), u64>, position: Position) -> u64 {
    let number = numbers.entry((position.index, position.term));
    *number.or_insert_with(|| crate::base::system::random().unwrap_or(0))
}
