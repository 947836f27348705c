//! Takes the backup that another member sends, piece by piece, and keeps it for the entry that will name it.
//!
//! Invariants:
//! - One backup arrives at a time. If its sender is silent for [`SILENCE`], the partial file is removed.
//! - A step that comes twice counts once.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::driver::lifecycle::open::blocking;
use crate::driver::shared::{Keeper, Phase, Shared};
use crate::error::{Error, Result};
use crate::lock::lock;
use crate::node::event::Event;
use crate::pb::{self, restore::Step};
use crate::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::store::stream::BoxError;
use crate::tasks;
use crate::types::{BackupId, Index, SnapshotMeta};

const SILENCE: Duration = Duration::from_secs(60);

pub(super) const LACKS_ROOM: &str = "its disk lacks room for twice the backup";
const LATE: &str = "the members have changed meanwhile: restore it again";

/// See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct Staging {
    /// [`Store::restores_at_any_index`](crate::Store::restores_at_any_index) at the start.
    pub(crate) store_takes_it: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The backup that arrives, its file, and when the last piece came.
    partial: Option<(BackupId, SnapshotWriter, Instant)>,
    /// The last backup that is durable here.
    finished: Option<BackupId>,
}

/// Takes one step. Returns the index of the entry if that was asked for, otherwise 0.
///
/// # Errors
/// `Membership` says why this node does not take the backup. Any other is the leader's answer.
pub(crate) async fn serve(shared: &Arc<Shared>, request: pb::Restore) -> Result<Index> {
    let pb::Restore { membership, number, to, step } = request;
    let refuse = |reason: &str| Err(Error::Membership(reason.to_owned()));
    if shared.view().cluster().is_none_or(|(_, me)| me != to) {
        return refuse("another member answers at its address");
    }
    let Some(step) = step else { return refuse("a step of an unknown kind") };
    if let Step::Commit(number) = step {
        let (backup, held) = (BackupId { membership, number }, shared.clone());
        let finished = blocking(move || Ok(lock(&held.staging.state).finished)).await?;
        if backup.names_a_file() && finished != Some(backup) {
            return refuse("the leader has not got this backup since its start: restore it again");
        }
        let event = |reply| Event::ReplaceState { backup, reply };
        return Ok(shared.ask(shared.config.request_timeout, event).await?.index);
    }
    // Some durable Stores say that they are in memory while they are empty.
    let has_turned = matches!(shared.keeper, Keeper::Library(_)) && shared.keeper.check().is_err();
    if !shared.staging.store_takes_it || has_turned {
        return refuse(
            "its Store would take its applied index from the backup: see Store::restores_at_any_index",
        );
    }
    let Some(dir) = shared.snapshots.get().cloned() else {
        return refuse("it has not started yet");
    };
    let shared = shared.clone();
    blocking(move || {
        let mut state = lock(&shared.staging.state);
        if shared.phase() >= Phase::Stopping {
            return refuse("it shuts down");
        }
        let is_late = || shared.view().membership.as_ref().is_some_and(|m| m.index > membership);
        let taken = state.take(&dir, BackupId { membership, number }, step, is_late);
        taken.map(|()| 0).or_else(|error| refuse(&error.to_string()))
    })
    .await
}

impl State {
    /// `is_late` says whether the members have changed, so that no entry can name the backup any more.
    fn take(
        &mut self,
        dir: &SnapshotDir,
        backup: BackupId,
        step: Step,
        is_late: impl Fn() -> bool,
    ) -> Result<(), BoxError> {
        let own = self.partial.take_if(|(id, ..)| *id == backup).map(|(_, writer, _)| writer);
        let writer = match (step, own) {
            (Step::Begin(_), Some(writer)) => writer,
            (Step::Begin(_), None) if self.partial.is_some() => {
                return Err("another backup is being restored: try again in a minute".into());
            }
            (Step::Begin(header), None) => {
                // The file stays until the new state has a snapshot, or is in the database beside the old one.
                let twice = header.size.saturating_mul(2);
                if dir.free_space().is_some_and(|free| free < twice) {
                    return Err(format!("{LACKS_ROOM}, {twice} bytes: free some space").into());
                }
                dir.receive(SnapshotMeta::from_pb(header)?)?
            }
            (Step::Piece(_), Some(_)) if is_late() => return Err(LATE.into()),
            (Step::Piece(piece), Some(mut writer)) => {
                // If a piece is missing, the file ends early, and is not kept.
                if piece.offset == writer.written().0 {
                    writer.write(&piece.data)?;
                }
                writer
            }
            (Step::Finish(_), Some(writer)) => {
                dir.keep_backup(backup, writer)?;
                // After the rename: the removal that a change orders may have come before it.
                if is_late() {
                    dir.drop_backup(backup)?;
                    return Err(LATE.into());
                }
                self.finished = Some(backup);
                return Ok(());
            }
            (Step::Finish(_), None) if self.finished == Some(backup) => return Ok(()),
            (Step::Piece(_) | Step::Finish(_), None) => {
                return Err("it has lost the beginning of the backup: restore it again".into());
            }
            (Step::Cancel(_) | Step::Commit(_), _) => return Ok(()),
        };
        self.partial = Some((backup, writer, Instant::now()));
        Ok(())
    }
}

impl Staging {
    /// Removes a partial file whose sender is silent. It does not wait for the disk.
    pub(crate) fn expire(&self) {
        // If the lock is held, a piece is being written.
        let Ok(mut state) = self.state.try_lock() else { return };
        if let Some(partial) = state.partial.take_if(|(.., last)| last.elapsed() > SILENCE) {
            drop(tasks::blocking(move || drop(partial)));
        }
    }

    /// Removes the partial file, because the node ends. Blocks on the disk.
    pub(crate) fn close(&self) {
        lock(&self.state).partial = None;
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
