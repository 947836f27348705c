//! Interprets what the Store returns from a sync or a restore.
//!
//! The apply task makes those calls, and passes their results here. A failure becomes the
//! `Error::StoreFailed` that stops the node, with a *remedy*: the advice for the operator, which
//! depends on the cause. A `Result<_, Panic>` around a result holds the panic of the call.

use super::batch::{Panic, cause_of, panicked, reason_of};
use super::suspects::Cause;
use crate::error::{Error, Result};
use crate::store::stream::Snapshot;
use crate::types::Index;

/// The remedy if a restore has failed for a read error, or for lack of disk space or memory.
pub(crate) const RESTORE_RESOURCE_REMEDY: &str = "Check the disk, its free space and the free memory, then \
    restart: the snapshot is kept and will be restored again";
const SYNC_REMEDY: &str = "Fix the Store and restart: the log still holds what the Store lacks";
const INSTALL_REMEDY: &str =
    "Fix the Store and restart: the snapshot is kept and will be restored again";
const REPLACE_REMEDY: &str = "This entry restores a backup. Fix the Store and restart. Only if the \
    backup itself is the cause, and no replica has restored it: list this index in \
    Config::skip_apply on every node, and the old state stays";
const INDEX_REMEDY: &str = "Fix Store::restore_from so that it saves Snapshot::index as the applied \
    index, and ignores any index inside the backup. Then delete the data of the Store on this node, \
    and restart the node";

/// Whether the Store is durable up to `index`, given the results of `Store::sync_through` and
/// then `Store::applied`. False: it declines to sync.
///
/// # Errors
/// `StoreFailed`. It stops the node: a later sync may succeed although the data is lost (R5).
pub(crate) fn check_sync(
    index: Index,
    result: Result<Result<(bool, Option<Index>)>, Panic>,
) -> Result<bool> {
    let reason = match result {
        Ok(Ok((synced, applied))) if !synced || applied == Some(index) => return Ok(synced),
        Ok(Ok(_)) => {
            format!("sync_through returned true, but has not written its mark or index {index}")
        }
        Ok(Err(error)) => format!("sync_through failed: {}", reason_of(error)),
        Err(panic) => panicked("sync_through", &*panic),
    };
    Err(Error::StoreFailed { index, reason, remedy: SYNC_REMEDY })
}

/// A call of `Store::restore_from` that has failed.
#[derive(Debug)]
pub(crate) struct RestoreFailed {
    pub(crate) index: Index,
    reason: String,
    pub(crate) cause: Cause,
}

impl RestoreFailed {
    /// The error that stops the node, if the Store failed to restore a snapshot.
    pub(crate) fn of_snapshot(self) -> Error {
        let is_resource = self.cause == Cause::Resource;
        self.with_remedy(if is_resource { RESTORE_RESOURCE_REMEDY } else { INSTALL_REMEDY })
    }

    /// The error that stops the node, if the Store failed to restore a backup. Without a `remedy`,
    /// the error advises the operator to skip the entry.
    pub(crate) fn of_backup(self, remedy: Option<&'static str>) -> Error {
        self.with_remedy(remedy.unwrap_or(REPLACE_REMEDY))
    }

    pub(crate) fn with_remedy(self, remedy: &'static str) -> Error {
        Error::StoreFailed { index: self.index, reason: self.reason, remedy }
    }
}

/// Checks the result of `Store::restore_from`. A Store that ignored a read error has failed, too.
pub(crate) fn check_restore(
    snapshot: &Snapshot,
    result: Result<Result<()>, Panic>,
) -> Result<(), RestoreFailed> {
    let (cause, reason) = match (result, snapshot.failure()) {
        (Ok(Ok(())), None) => return Ok(()),
        (Ok(Ok(())), Some(why)) => {
            (Cause::Resource, format!("restore ignored a read error: {why}"))
        }
        (Ok(Err(e)), _) => (cause_of(&e), format!("restore failed: {}", reason_of(e))),
        (Err(panic), _) => (Cause::Bug, panicked("restore", &*panic)),
    };
    let cause = if snapshot.failure().is_some() { Cause::Resource } else { cause };
    Err(RestoreFailed { index: snapshot.index(), reason, cause })
}

/// Checks `Store::applied` after the restore of a backup at `index` (R27).
///
/// # Errors
/// `StoreFailed` if the Store has kept the index that the backup holds.
pub(crate) fn check_backup_index(index: Index, applied: Option<Index>) -> Result<()> {
    let Some(applied) = applied.filter(|applied| *applied != index) else { return Ok(()) };
    let reason = format!(
        "the Store has restored a backup at this log index, so Store::applied must return \
         {index}, but it returned {applied}"
    );
    Err(Error::StoreFailed { index, reason, remedy: INDEX_REMEDY })
}
