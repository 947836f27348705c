//! [`OutOfSpace`], the one error of a database that does not stop its node (R58).

use std::error::Error as StdError;

use crate::error::Error;
use crate::error::causes::causes;
use crate::storage::vfs::is_full;

/// Return this from a [`DurableStore`](crate::DurableStore) if a write did not fit on its disk, and
/// **the state is still that of the last successful call**. The node keeps running, and repeats the
/// call when there is more room. A command that fits on no replica is refused with
/// [`Error::DiskFull`].
///
/// Do not return it after a failed sync, or if the database has lost earlier commits.
#[derive(Clone, Debug, Default, thiserror::Error)]
#[error("the disk of the database has no space for this write")]
#[doc(alias = "ENOSPC", alias = "DiskFull")]
pub struct OutOfSpace {
    /// The free bytes that the write needs, at least. 0: unknown.
    pub(crate) needed: u64,
    /// The position in its entry of the command that was running, or `skipping::WAKE`.
    pub(crate) position: Option<u32>,
    /// The outcomes of the first commands of the batch, if those are committed.
    pub(crate) committed: Vec<Result<Vec<u8>, String>>,
}

impl OutOfSpace {
    /// The write needs at least this many free bytes. The health of the node shows the number. If it
    /// is unknown, use `OutOfSpace::default()`.
    pub fn needing(bytes: u64) -> Self {
        Self { needed: bytes, ..Self::default() }
    }

    /// Finds an `OutOfSpace` in an error and its sources.
    pub(crate) fn find<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a Self> {
        causes(error).find_map(|error| error.downcast_ref())
    }
}

/// Whether a full disk has caused this error.
pub(crate) fn lacks_space(error: &(dyn StdError + 'static)) -> bool {
    causes(error).any(|cause| cause.is::<OutOfSpace>() || cause.downcast_ref().is_some_and(is_full))
}

/// How a database treats the space on its disk for a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Room {
    /// The normal case, in which the database need not check the space.
    Ample,
    /// An attempt has failed, so the database checks the space after each command.
    Tight,
    /// As `Tight`, but the command may use `Config::disk_reserve`, because it frees space or can no
    /// longer be refused.
    Reserve,
}

impl From<OutOfSpace> for Error {
    fn from(lack: OutOfSpace) -> Self {
        Self::fatal(lack)
    }
}
