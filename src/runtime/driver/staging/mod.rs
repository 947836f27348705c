//! Receives the backup that another member sends in chunks, and keeps it for the entry that will
//! name it.
//!
//! To restore a backup into a running cluster, `admin::restore` first uploads it to the members,
//! and then proposes a log entry that names it. An upload is a `Begin`, any number of `Piece`s, and
//! a `Finish`. After the `Finish`, a `Trial` checks that this node's Store can read the file.
//!
//! Invariants:
//! - One backup arrives at a time. If its sender is silent for [`SILENCE`], the partial file is
//!   removed. Another backup may take its place sooner.
//! - Every step is idempotent.

mod trial;

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use crate::base::lock::lock;
use crate::base::pb::restore::Step;
use crate::base::tasks;
use crate::call::reply::clock::Time;
use crate::error::{Error, Result};
use crate::offline::numbering;
use crate::runtime::host::Scope;
use crate::storage::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::store::stream::{BoxError, Snapshot};
use crate::types::{BackupId, SnapshotMeta, Term};
use trial::Trial;

const SILENCE: Duration = Duration::from_secs(60);

/// Why a backup is refused that was sent to an earlier membership.
pub(crate) const LATE: &str = "the members have changed, or their protocol version, while the backup was sent: restore it again";

/// The backup that this member is receiving, or has received.
#[derive(Debug, Default)]
pub(crate) struct Staging {
    /// Whether the Store can restore a backup into a running cluster: the value of
    /// [`Store::restores_at_any_index`](crate::Store::restores_at_any_index) at startup.
    pub(crate) store_takes_it: bool,
    state: Mutex<State>,
}

/// The files of [`Staging`]. Its methods block on the disk.
#[derive(Debug, Default)]
pub(crate) struct State {
    /// The backup being received, its file, and the time of its last chunk.
    partial: Option<(BackupId, SnapshotWriter, Time)>,
    /// The last backup that is durable here.
    pub(crate) finished: Option<Finished>,
}

/// A completely received backup, and the check that the Store can read it.
#[derive(Clone, Debug)]
pub(crate) struct Finished {
    pub(crate) backup: BackupId,
    pub(crate) trial: Trial,
    /// The minimum term of the entry that restores the backup. For a backup of another cluster, it
    /// lies above that cluster's terms.
    pub(crate) term: Term,
}

impl State {
    /// Removes the partial file of another backup, if its sender has been silent for `silence`.
    /// Returns whether `backup` needs a new file.
    pub(crate) fn make_way(&mut self, backup: BackupId, silence: Duration) -> Result<bool> {
        match &self.partial {
            Some((other, ..)) if *other == backup => {}
            Some((.., last)) if last.elapsed() < silence => {
                let what =
                    "another backup is being restored, and the number of concurrent restores";
                return Err(Error::Overloaded { what, bound: 1 });
            }
            _ => self.partial = None,
        }
        Ok(self.partial.is_none())
    }

    /// Executes one step of the upload. The partial file is taken out of `self` for the step, so a
    /// step that fails or cancels drops the file.
    pub(crate) fn take(
        &mut self,
        scope: &Scope,
        check: impl FnOnce(Snapshot) -> Result<()> + Send + 'static,
        dir: &SnapshotDir,
        backup: BackupId,
        step: Step,
    ) -> Result<(), BoxError> {
        // A backup is valid only for the membership that it was sent to. After a membership change,
        // no log entry can restore it.
        let is_late =
            || scope.view().membership.as_ref().is_some_and(|m| m.index > backup.membership);
        let is_finished = self.finished.as_ref().is_some_and(|f| f.backup == backup);

        let own = self.partial.take_if(|(id, ..)| *id == backup).map(|(_, writer, _)| writer);
        let writer = match (step, own) {
            (Step::Begin(_), Some(writer)) => writer,
            (Step::Begin(header), None) => dir.receive(SnapshotMeta::from_pb(header)?)?,
            (Step::Piece(_), Some(_)) if is_late() => return Err(LATE.into()),
            (Step::Piece(piece), Some(mut writer)) => {
                writer.write_chunk(piece.offset, &piece.data)?;
                writer
            }
            (Step::Finish(_), Some(writer)) => {
                let meta = dir.keep_backup(backup, writer)?;
                // Check after the rename: a membership change may have deleted the backup files
                // just before it.
                if is_late() {
                    dir.drop_backup(backup)?;
                    return Err(LATE.into());
                }
                let trial = Trial::begin(check, dir.clone(), backup)?;
                self.finished = Some(Finished { backup, trial, term: least_term(scope, &meta) });
                return Ok(());
            }
            (Step::Finish(_), None) if is_finished => return Ok(()),
            (Step::Piece(_) | Step::Finish(_), None) => {
                return Err("the node lost the beginning of the backup: retry the restore".into());
            }
            (Step::Cancel(_) | Step::Commit(_), _) => return Ok(()),
        };

        self.partial = Some((backup, writer, Time::now()));
        Ok(())
    }
}

/// Computes `Finished::term`. The state may hold fencing tokens that are made from the terms of the
/// backup's cluster, and later tokens must be higher (R61).
fn least_term(scope: &Scope, backup: &SnapshotMeta) -> Term {
    match scope.view().cluster() {
        Some((own, _)) if own == backup.membership.cluster_id => backup.position.term,
        _ => numbering::term_above(backup.position.term, crate::base::system::wall_clock()),
    }
}

impl Staging {
    /// Whether an operation on the snapshot directory is running.
    #[cfg(feature = "groups")]
    pub(crate) fn is_busy(&self) -> bool {
        self.state.try_lock().is_err()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Removes a partial file whose sender is silent. It does not wait for the disk.
    pub(crate) fn expire(&self) {
        // If the lock is held, a piece is being written.
        let Ok(mut state) = self.state.try_lock() else { return };
        if let Some(partial) = state.partial.take_if(|(.., last)| last.elapsed() > SILENCE) {
            drop(tasks::blocking(move || drop(partial)));
        }
    }

    /// Calls [`Staging::expire`] until no backup is arriving.
    pub(crate) async fn watch(&self) {
        while self.state.try_lock().map_or(true, |state| state.partial.is_some()) {
            tokio::time::sleep(SILENCE / 4).await;
            self.expire();
        }
    }

    /// Removes the partial file, because the node ends. Blocks on the disk.
    pub(crate) fn close(&self) {
        self.lock().partial = None;
    }
}
