//! What the node asks the driver to verify and repair, and what the driver reports (R36).

#[cfg(feature = "groups")]
use crate::call::reply::Reply;
use crate::storage::log::Repair;
use crate::types::{BackupId, Position};

/// A file of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileId {
    /// A file of the log, by the id that the log has given it.
    Log(u64),
    Snapshot(Position),
    Backup(BackupId),
}

/// Work for the driver.
#[derive(Debug)]
pub(crate) enum ScrubOrder {
    /// Verify the files, report each that is `Damaged`, then report `Finished`.
    Verify(Pass),
    /// Let the log repair this file, then report `Repair`.
    RepairLog(u64),
    /// Report `Repair::Done` if this snapshot has no file any more, and otherwise `Blocked`.
    ConfirmDeleted(Position),
}

/// The files to verify, in addition to those of the log.
#[derive(Debug)]
pub(crate) struct Pass {
    /// This snapshot must have a file. All other snapshot files are verified, too.
    pub(crate) newest: Option<Position>,
    pub(crate) backups: Vec<BackupId>,
    /// These are left out, because they are being repaired.
    pub(crate) damaged: Vec<FileId>,
}

/// What the driver reports.
#[derive(Debug)]
pub(crate) enum Report {
    /// The pass of group 0 has reached this hosted group, and asks for its files.
    #[cfg(feature = "groups")]
    Reached(Reply<Pass>),
    /// `what` names the path and the damage. A `missing` file may have been deleted on purpose.
    Damaged {
        file: FileId,
        missing: bool,
        what: String,
    },
    /// The pass has ended. It is `complete` if every file could be opened and read.
    Finished {
        complete: bool,
    },
    Repair {
        file: FileId,
        state: Repair,
    },
}
