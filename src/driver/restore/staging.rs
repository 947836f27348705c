//! Receives the backup that another member sends in chunks, and keeps it for the entry that will
//! name it.
//!
//! Invariants:
//! - One backup arrives at a time. If its sender is silent for [`SILENCE`], the partial file is
//!   removed. Another backup takes its place after [`takeover`] already.
//! - The leader appends no entry for a backup that has not passed its [`Trial`].
//! - Every step is idempotent.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::trial::Trial;
use crate::config::Config;
use crate::driver::lifecycle::open::blocking;
use crate::driver::shared::{KeyTracking, Phase, Shared};
use crate::error::legacy::NO_SPACE_FOR_BACKUP;
use crate::error::{Error, Result};
use crate::lock::lock;
use crate::node::event::Event;
use crate::offline::numbering;
use crate::pb::{self, response::Kind as Answer, restore::Step};
use crate::replica::outcomes;
use crate::snapshot::dir::{SnapshotDir, SnapshotWriter};
use crate::store::stream::BoxError;
use crate::tasks;
use crate::types::{BackupId, Index, SnapshotMeta, Term};

const SILENCE: Duration = Duration::from_secs(60);

const LATE: &str = "the members have changed meanwhile: restore it again";

/// The backup that this member is receiving, or has received.
#[derive(Debug, Default)]
pub(crate) struct Staging {
    /// [`Store::restores_at_any_index`](crate::Store::restores_at_any_index) at the start.
    pub(crate) store_takes_it: bool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The backup being received, its file, and the time of its last chunk.
    partial: Option<(BackupId, SnapshotWriter, Instant)>,
    /// The last backup that is durable here.
    finished: Option<Finished>,
}

#[derive(Clone, Debug)]
struct Finished {
    backup: BackupId,
    trial: Trial,
    /// The minimum term of its entry. For a backup of another cluster, it lies above the terms of
    /// that one.
    term: Term,
}

/// How long the sender of a partial backup must be silent before another backup takes its place.
pub(crate) fn takeover(config: &Config) -> Duration {
    config.election_timeout() * 2
}

/// Executes one step, and returns the response for the node that coordinates the restore.
pub(crate) async fn respond(shared: &Arc<Shared>, request: pb::Restore) -> pb::Response {
    let begins = matches!(request.step, Some(Step::Begin(_)));
    outcomes::respond(match serve(shared, request).await {
        Ok(index) => Answer::Done(pb::Done { index, waits: None }),
        // Release 0.2 expects this code and this text, and ignores `disk`.
        Err(Error::DiskFull { node, free, reserve }) if begins => {
            let refused = outcomes::refuse(&no_space(reserve), None);
            Answer::Refused(pb::Refused {
                disk: Some(pb::DiskFull { node, free, reserve }),
                ..refused
            })
        }
        Err(error) => Answer::Refused(outcomes::refuse(&error, shared.leader())),
    })
}

/// The refusal of a backup that needs this many free bytes.
pub(crate) fn no_space(needed: u64) -> Error {
    Error::Membership(format!("{NO_SPACE_FOR_BACKUP}, {needed} bytes: free some space"))
}

/// Executes one step. Returns the index of the entry for `Step::Commit`, otherwise 0.
///
/// # Errors
/// `Membership` or `DiskFull` if this node refuses the backup; `Invalid` if its Store cannot read
/// it. `Overloaded`: repeat the step later. Any other is the leader's answer.
pub(crate) async fn serve(shared: &Arc<Shared>, request: pb::Restore) -> Result<Index> {
    let pb::Restore { membership, number, to, step } = request;
    let refuse = |reason: &str| Err(Error::Membership(reason.to_owned()));
    if shared.view().cluster().is_none_or(|(_, me)| me != to) {
        return refuse("another member answers at its address");
    }
    let Some(step) = step else { return refuse("a step of an unknown kind") };
    if let Step::Commit(number) = step {
        return commit(shared, BackupId { membership, number }).await;
    }
    // Some durable Stores report that they are in memory while they are empty.
    let has_turned = matches!(shared.key_tracking, KeyTracking::Library(_))
        && shared.key_tracking.check().is_err();
    if !shared.staging.store_takes_it || has_turned {
        return refuse(
            "its Store would take its applied index from the backup: see \
             Store::restores_at_any_index",
        );
    }
    let Some(dir) = shared.snapshots.get().cloned() else {
        return refuse("it has not started yet");
    };
    let (backup, held) = (BackupId { membership, number }, shared.clone());
    let finishes = matches!(step, Step::Finish(_));
    let finished = blocking(move || {
        let mut state = lock(&held.staging.state);
        if held.phase() >= Phase::Stopping {
            return Err(Error::Membership("it shuts down".to_owned()));
        }
        if let Step::Begin(header) = &step {
            state.make_way(backup, takeover(&held.config))?;
            if state.partial.is_none() {
                check_space(&held, &dir, header.size)?;
            }
        }
        state.take(&held, &dir, backup, step).map_err(|e| Error::Membership(e.to_string()))?;
        Ok(state.finished.clone())
    });
    match finished.await?.filter(|_| finishes) {
        // The answer must leave before the sender's request times out.
        Some(Finished { trial, .. }) => {
            trial.passed(shared.config.request_timeout / 2).await.map(|()| 0)
        }
        None => Ok(0),
    }
}

/// A backup needs twice its size: its file stays until the new state has a snapshot, or is in the
/// database beside the old state.
fn check_space(shared: &Shared, dir: &SnapshotDir, size: u64) -> Result<()> {
    let (node, reserve) = (shared.status.borrow().id, size.saturating_mul(2));
    match dir.free_space() {
        Some(free) if free < reserve => Err(Error::DiskFull { node, free, reserve }),
        _ => Ok(()),
    }
}

/// Appends the entry, if this node leads.
async fn commit(shared: &Arc<Shared>, backup: BackupId) -> Result<Index> {
    let timeout = shared.config.request_timeout;
    if backup.names_a_file() {
        let held = shared.clone();
        let finished = blocking(move || Ok(lock(&held.staging.state).finished.clone())).await?;
        let Some(Finished { trial, term, .. }) = finished.filter(|f| f.backup == backup) else {
            let reason =
                "the leader has not received this backup since it started: restore it again";
            return Err(Error::Membership(reason.to_owned()));
        };
        trial.passed(timeout / 2).await?;
        if shared.status.borrow().term < term {
            shared.inbox.complete(Event::RaiseTerm { term });
            return Err(Error::NotLeader { leader: None });
        }
    }
    Ok(shared.ask(timeout, |reply| Event::ReplaceState { backup, reply }).await?.index)
}

impl State {
    /// Removes the partial file of another backup, if its sender has been silent for `silence`.
    fn make_way(&mut self, backup: BackupId, silence: Duration) -> Result<()> {
        match &self.partial {
            Some((other, ..)) if *other == backup => {}
            Some((.., last)) if last.elapsed() < silence => {
                let what = "another backup is being restored, so the number of restores";
                return Err(Error::Overloaded { what, bound: 1 });
            }
            _ => self.partial = None,
        }
        Ok(())
    }

    fn take(
        &mut self,
        shared: &Shared,
        dir: &SnapshotDir,
        backup: BackupId,
        step: Step,
    ) -> Result<(), BoxError> {
        // If the members have changed, no entry can name the backup any more.
        let is_late =
            || shared.view().membership.as_ref().is_some_and(|m| m.index > backup.membership);
        let own = self.partial.take_if(|(id, ..)| *id == backup).map(|(_, writer, _)| writer);
        let writer = match (step, own) {
            (Step::Begin(_), Some(writer)) => writer,
            (Step::Begin(header), None) => dir.receive(SnapshotMeta::from_pb(header)?)?,
            (Step::Piece(_), Some(_)) if is_late() => return Err(LATE.into()),
            (Step::Piece(piece), Some(mut writer)) => {
                // If a piece is missing, the file ends early, and is not kept.
                if piece.offset == writer.written().0 {
                    writer.write(&piece.data)?;
                }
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
                let trial = Trial::begin(shared.check_snapshot, dir.clone(), backup)?;
                self.finished = Some(Finished { backup, trial, term: least_term(shared, &meta) });
                return Ok(());
            }
            (Step::Finish(_), None)
                if self.finished.as_ref().is_some_and(|f| f.backup == backup) =>
            {
                return Ok(());
            }
            (Step::Piece(_) | Step::Finish(_), None) => {
                return Err("it has lost the beginning of the backup: restore it again".into());
            }
            (Step::Cancel(_) | Step::Commit(_), _) => return Ok(()),
        };
        self.partial = Some((backup, writer, Instant::now()));
        Ok(())
    }
}

fn least_term(shared: &Shared, backup: &SnapshotMeta) -> Term {
    match shared.view().cluster() {
        Some((own, _)) if own == backup.membership.cluster_id => 0,
        _ => numbering::term_above(backup.position.term, numbering::now()),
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
