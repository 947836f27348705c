//! The types with which a log takes part in the background verification of files (R36).

use std::fmt;

use crate::error::StorageError;
use crate::types::Index;

/// Verifies one file in small steps, on another thread and concurrently with writes. See
/// [`LogStorage::file_checks`](super::LogStorage::file_checks).
pub trait FileCheck: fmt::Debug + Send {
    /// Reads and verifies about `max` more bytes, and returns how many it has read. 0 means that
    /// the file is intact, or is no longer needed. The file must not stay open between two steps.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] or [`StorageError::Io`]. The next step then begins at the first
    /// byte, because the node reports damage only if a second read finds it too.
    fn step(&mut self, max: usize) -> Result<usize, StorageError>;
}

/// The result of [`LogStorage::repair`](super::LogStorage::repair).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Repair {
    /// The file was rewritten, or the log no longer needs it.
    Done,
    /// The log needs the file until it is compacted through this index.
    CompactThrough(Index),
    /// The repair is impossible for now, for this reason. The log stays usable.
    Blocked(String),
}
