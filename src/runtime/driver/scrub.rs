//! Reads the files of a node in the background, and reports the damaged ones (R36).
//!
//! A *pass* reads every file once. [`crate::consensus::node::integrity::scrub`] decides when a pass
//! begins, and what to do about damage.
//!
//! Invariants:
//! - A task exists only during a pass. It holds one chunk at a time, and no open file between two
//!   reads. Dropping the [`Scrubber`] ends it.
//! - The pass of group 0 covers the hosted groups, one at a time, so the rate holds for the node.
//! - Every pass ends with `Report::Finished`.
//! - A file is reported only if two reads in a row have found damage. An error that says nothing
//!   about the contents, such as a lack of file descriptors, is no damage.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use futures::future::AbortHandle;
use slog::{info, warn};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::log_writer::{FileChecks, LogQueue};
use super::replica_handle::ReplicaHandle;
use crate::base::lock::lock;
use crate::base::tasks;
use crate::consensus::node::event::Event;
use crate::consensus::node::scrub_io::{FileId, Pass, Report, ScrubOrder};
use crate::error::StorageError;
use crate::runtime::host::Phase;
use crate::runtime::host::rates::RateLimit;
use crate::storage::log::{FileCheck, Repair};
use crate::storage::snapshot::CHUNK;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::storage::vfs;
use crate::types::Position;

/// Carries out the orders of the node.
#[derive(Debug, Default)]
pub(super) struct Scrubber {
    pass: Option<AbortHandle>,
}

impl Scrubber {
    /// Never blocks; must be called in the node's runtime.
    pub(super) fn carry_out(
        &mut self,
        order: ScrubOrder,
        replica: &Arc<ReplicaHandle>,
        log: &LogQueue,
    ) {
        let Some(dir) = replica.snapshots.get().cloned() else { return };
        let replica = replica.clone();
        match order {
            ScrubOrder::Verify(pass) => {
                let rate = lock(&replica.checks).scrub_bytes_per_second();
                let reading = Reading { replica, dir, rate, bytes: 0, complete: true };
                self.pass = Some(tasks::spawn(reading.run(pass, log.file_checks())));
            }
            ScrubOrder::RepairLog(file) => log.repair(file),
            ScrubOrder::ConfirmDeleted(position) => {
                _ = tasks::spawn(confirm(replica, dir, position))
            }
        }
    }
}

impl Drop for Scrubber {
    fn drop(&mut self) {
        self.pass.iter().for_each(AbortHandle::abort);
    }
}

/// Reports whether the file of a snapshot is gone.
async fn confirm(replica: Arc<ReplicaHandle>, dir: SnapshotDir, position: Position) {
    let remains = tasks::blocking(move || dir.remains(position).map_err(|e| e.to_string()));
    let state = match remains.await.and_then(|remains| remains) {
        Ok(false) => Repair::Done,
        Ok(true) => Repair::Blocked("it is in use, or cannot be deleted".to_owned()),
        Err(reason) => Repair::Blocked(reason),
    };
    let file = FileId::Snapshot(position);
    replica.inbox.complete(Event::Scrub(Report::Repair { file, state }));
}

/// One pass over the files.
struct Reading {
    replica: Arc<ReplicaHandle>,
    dir: SnapshotDir,
    /// In bytes per second; 0: no limit.
    rate: u64,
    /// The bytes that this pass has read.
    bytes: u64,
    /// False once a file could not be verified.
    complete: bool,
}

impl Reading {
    async fn run(mut self, pass: Pass, log: oneshot::Receiver<FileChecks>) {
        // The channel closes only if the log has ended, and then the node stops.
        let Ok(log) = log.await else { return };
        self.verify(pass, log).await;
        #[cfg(feature = "groups")]
        self.verify_hosted_groups().await;
        info!(self.replica.logger, "files verified"; "bytes" => self.bytes,
            "complete" => self.complete);
        self.finish();
    }

    fn finish(&self) {
        self.replica.inbox.complete(Event::Scrub(Report::Finished { complete: self.complete }));
    }

    #[cfg(feature = "groups")]
    async fn verify_hosted_groups(&mut self) {
        let mut replicas =
            self.replica.hosted_groups.get().map_or_else(Vec::new, |all| all.replicas());
        // Each start begins elsewhere, because the node may never run as long as a pass takes.
        let boot = self.replica.view().identity.map_or(0, |identity| identity.boot);
        let first = crate::types::digest::mix(boot, 1) % replicas.len().max(1) as u64;
        replicas.rotate_left(first as usize);

        for weak in replicas {
            let Some(replica) = weak.upgrade() else { continue };
            // A replica without a directory has its snapshot in the log.
            let dir = replica.snapshots.get().filter(|dir| !dir.is_in_memory());
            let Some(dir) = dir.cloned() else { continue };

            let (reply, pass) = crate::call::reply::reply(None);
            replica.inbox.complete(Event::Scrub(Report::Reached(reply)));
            let mut reading = Self { replica, dir, ..*self };
            let pass = tokio::select! {
                biased;
                () = reading.replica.reached(Phase::Stopping) => continue,
                pass = pass.wait(self.replica.config.request_timeout) => pass,
            };

            match pass {
                Ok(pass) => reading.verify(pass, Vec::new()).await,
                Err(error) => reading.skip(&error.to_string()),
            }
            reading.finish();
            self.bytes = reading.bytes;
            self.complete = reading.complete;
        }
    }

    /// Reads the files of one replica, and reports the damaged ones to it.
    async fn verify(&mut self, pass: Pass, log: FileChecks) {
        // The log comes first: a snapshot can take hours, and the node may not run that long.
        let mut files: Vec<_> = log.into_iter().map(|(id, c)| (FileId::Log(id), c)).collect();
        for position in self.snapshots(pass.newest).await {
            files.push((FileId::Snapshot(position), self.dir.snapshot_check(position)));
        }
        files.extend(pass.backups.iter().map(|b| (FileId::Backup(*b), self.dir.backup_check(*b))));

        for (file, check) in files.into_iter().filter(|(file, _)| !pass.damaged.contains(file)) {
            match self.read(check).await {
                Ok(None) => {}
                Ok(Some(error)) => self.report(file, &error),
                Err(reason) => self.skip(&reason),
            }
        }
    }

    /// The newest snapshot, whether or not it has a file, and all other files. A start falls back on
    /// any that fits the log, even on a later one whose record a crash has lost.
    async fn snapshots(&mut self, newest: Option<Position>) -> Vec<Position> {
        let dir = self.dir.clone();
        let listed = tasks::blocking(move || dir.positions().map_err(|e| e.to_string())).await;
        let listed = match listed {
            Ok(Ok(positions)) => positions,
            Ok(Err(reason)) | Err(reason) => {
                self.skip(&reason);
                Vec::new()
            }
        };
        newest.into_iter().chain(listed.into_iter().filter(|p| Some(*p) != newest)).collect()
    }

    /// Reads a file, and once more if that fails. Returns the error of the second read.
    ///
    /// # Errors
    /// A message, if the check has panicked.
    async fn read(
        &mut self,
        mut check: Box<dyn FileCheck>,
    ) -> Result<Option<StorageError>, String> {
        let max = RateLimit::new(self.rate).chunk(CHUNK);
        let mut was_damaged = false;
        loop {
            let began = Instant::now();
            let (step, same) = tasks::blocking(move || (check.step(max), check)).await?;
            check = same;
            match step {
                // The file is intact, or is no longer needed.
                Ok(0) => return Ok(None),
                Ok(bytes) => {
                    self.bytes += bytes as u64;
                    if self.rate > 0 {
                        let pause = Duration::from_secs_f64(bytes as f64 / self.rate as f64);
                        sleep_until(began + pause).await;
                    }
                }
                Err(error) if was_damaged || damage(&error).is_none() => return Ok(Some(error)),
                // After an error, the check starts at the beginning of the file again.
                Err(_) => was_damaged = true,
            }
        }
    }

    fn report(&mut self, file: FileId, error: &StorageError) {
        let Some((missing, what)) = damage(error) else { return self.skip(&error.to_string()) };
        self.replica.inbox.complete(Event::Scrub(Report::Damaged { file, missing, what }));
    }

    /// Marks the pass as incomplete, because a file could not be verified.
    fn skip(&mut self, reason: &str) {
        // The files of a replica that is moved or deleted go away.
        if self.replica.phase() >= Phase::Stopping {
            return;
        }
        // One line for each pass: without file descriptors, every file fails.
        if std::mem::replace(&mut self.complete, false) {
            warn!(self.replica.logger, "a file could not be verified; it will be tried again";
                "error" => reason);
        }
    }
}

/// If this error means that a file is damaged: whether it is missing, and a description. The remedy
/// of the error is left out, because it is meant for a node that cannot start.
fn damage(error: &StorageError) -> Option<(bool, String)> {
    match error {
        StorageError::Corrupt { path, offset, reason, .. } => {
            Some((false, format!("{} is damaged at offset {offset}: {reason}", path.display())))
        }
        StorageError::Io { path, source, .. } if source.kind() == ErrorKind::NotFound => {
            Some((true, format!("{} is missing", path.display())))
        }
        StorageError::Io { path, source, .. } if vfs::is_media_error(source) => {
            Some((false, format!("{} cannot be read: {source}", path.display())))
        }
        // No other error says anything about the contents.
        _ => None,
    }
}
