//! The part of a restore that runs on every member: serves the coordinator's steps (R27).
//!
//! The *coordinator* is the node on which the restore was called. It sends every member the steps
//! `Begin`, `Piece` for each chunk, and `Finish`, or else `Cancel`. The member collects the file in
//! `replica.staging`. After `Finish`, its Store checks the file, which is the *trial*. At last the
//! coordinator sends `Commit` to the leader, which appends the entry that restores the file.
//!
//! Invariant: the leader appends no entry for a backup that has not passed its check.

use std::sync::Arc;
use std::time::Duration;

use crate::base::pb::{self, response::Kind as Answer, restore::Step};
use crate::base::tasks;
use crate::config::Config;
use crate::consensus::node::event::{Event, RestoreEvent};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Result};
use crate::runtime::driver::data_dir::blocking;
use crate::runtime::driver::replica_handle::{ReplicaHandle, wrong_receiver};
use crate::runtime::driver::staging::{Finished, LATE};
use crate::runtime::host::Phase;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::types::{BackupId, Index};

/// How long the sender of a partly received backup must be silent before a member discards that
/// part and accepts another backup.
pub(crate) fn takeover(config: &Config) -> Duration {
    config.election_timeout() * 2
}

/// Executes one step, and returns the response for the node that coordinates the restore.
pub(crate) async fn respond(replica: &Arc<ReplicaHandle>, request: pb::Restore) -> Answer {
    let begins = matches!(request.step, Some(Step::Begin(_)));
    match serve(replica, request).await {
        Ok(index) => Answer::Done(pb::Done { index, waits: None }),
        Err(Error::DiskFull { node, free, reserve }) if begins => {
            let disk = Some(pb::DiskFull { node, free, reserve });
            Answer::Refused(pb::Refused { disk, ..outcomes::refuse(&no_space(reserve), None) })
        }
        Err(error) => Answer::Refused(outcomes::refuse(&error, replica.leader())),
    }
}

/// The refusal of a backup that needs this many free bytes.
pub(crate) fn no_space(needed: u64) -> Error {
    Error::Membership(format!(
        "its disk lacks room for twice the backup, {needed} bytes: free some space"
    ))
}

/// Executes one step. Returns the index of the entry for `Step::Commit`, otherwise 0.
///
/// # Errors
/// `Membership` or `DiskFull` if this node refuses the backup; `Invalid` if its Store cannot read
/// it. `WrongCluster` if the step is meant for another member. `Overloaded`: repeat the step later.
/// Any other is the leader's answer.
pub(crate) async fn serve(replica: &Arc<ReplicaHandle>, request: pb::Restore) -> Result<Index> {
    let pb::Restore { membership, number, to, step } = request;
    let refuse = |reason: &str| Err(Error::Membership(reason.to_owned()));
    if replica.view().cluster().is_none_or(|(_, me)| me != to) {
        return Err(wrong_receiver());
    }
    let Some(step) = step else {
        return refuse("that node does not support this step of a restore: upgrade it");
    };

    if let Step::Commit(number) = step {
        return commit(replica, BackupId { membership, number }).await;
    }

    if !replica.takes_backups() {
        return refuse(
            "its Store does not support restoring a backup into a running cluster: see \
             Store::restores_at_any_index",
        );
    }
    let Some(dir) = replica.snapshots.get().cloned() else {
        return refuse("that node has not started yet");
    };

    let backup = BackupId { membership, number };
    let held = replica.clone();
    let begins = matches!(step, Step::Begin(_));
    let finishes = matches!(step, Step::Finish(_));
    let finished = blocking(move || {
        let mut state = held.staging.lock();
        if held.phase() >= Phase::Stopping {
            return Err(Error::Membership("that node is shutting down".to_owned()));
        }
        // `make_way` removes the partial file of an abandoned restore. It returns whether this
        // backup needs a new file, so a repeated `Begin` does not check the space again.
        if let Step::Begin(header) = &step
            && state.make_way(backup, takeover(&held.config))?
        {
            check_space(&held, &dir, header.size)?;
        }
        let taken = state.take(&held, held.backup_check(held.check_snapshot), &dir, backup, step);
        taken.map_err(|e| Error::Membership(e.to_string()))?;
        Ok(state.finished.clone())
    });
    let finished = finished.await?;

    // A hosted group has no monitor that would remove the file of a sender which has crashed.
    if begins && replica.is_hosted() {
        let replica = replica.clone();
        tasks::spawn(async move {
            tokio::select! {
                biased;
                () = replica.reached(Phase::Stopping) => {}
                () = replica.staging.watch() => {}
            }
        });
    }

    // Only `Finish` waits for the trial. Every other step is done.
    let Some(Finished { trial, .. }) = finished.filter(|_| finishes) else { return Ok(0) };

    // The trial is the Store's check of the backup. Wait for it for only half the request timeout,
    // so that the response arrives before the coordinator gives up.
    let passed = trial.passed(replica.config.request_timeout / 2).await;

    // A change of the members removes the file, maybe before the Store has read it.
    let members_changed = replica.view().membership.as_ref().is_some_and(|m| m.index > membership);
    if passed.is_err() && members_changed {
        return refuse(LATE);
    }
    passed.map(|()| 0)
}

/// Checks that twice the backup's size is free. The backup file is kept until the restored state is
/// on disk too: as a snapshot, or in the Store's database beside the old state.
fn check_space(replica: &ReplicaHandle, dir: &SnapshotDir, size: u64) -> Result<()> {
    let node = replica.status.borrow().id;
    let reserve = size.saturating_mul(2);
    match dir.free_space() {
        Some(free) if free < reserve => Err(Error::DiskFull { node, free, reserve }),
        _ => Ok(()),
    }
}

/// Appends the log entry that restores this backup, if this node is the leader.
async fn commit(replica: &Arc<ReplicaHandle>, backup: BackupId) -> Result<Index> {
    let timeout = replica.config.request_timeout;
    // An entry without a file only ends the membership, and needs no check.
    if backup.names_a_file() {
        let held = replica.clone();
        let finished = blocking(move || Ok(held.staging.lock().finished.clone())).await?;
        let Some(Finished { trial, term, .. }) = finished.filter(|f| f.backup == backup) else {
            let reason =
                "the leader has not received this backup since it started: restore it again";
            return Err(Error::Membership(reason.to_owned()));
        };
        trial.passed(timeout / 2).await?;

        // `term` is the lowest term in which this backup may be restored (R61). A leader below it
        // steps down into that term, and the coordinator asks the next leader.
        if replica.status.borrow().term < term {
            replica.inbox.complete(Event::Restore(RestoreEvent::RaiseTerm { term }));
            return Err(Error::NotLeader { leader: None });
        }
    }

    let replace = |reply| Event::Restore(RestoreEvent::ReplaceState { backup, reply });
    let applied = replica.ask(timeout, replace).await?;
    Ok(applied.index)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
