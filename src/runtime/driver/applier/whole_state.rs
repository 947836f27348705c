//! The jobs of the apply task that concern the whole state: capture it, sync it, restore it.
//!
//! - `capture` takes a *view*, an unchanging picture of the state, and writes it as a snapshot
//!   file.
//! - `sync` has a durable Store make its own state durable, which replaces a snapshot.
//! - `install` restores a snapshot file, and `replace` restores a backup that a log entry names.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::FutureExt;
use slog::{info, warn};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::failures::shortage::{Shortage, lack_in};
use super::{Applier, Task, is_typed_in_memory, still_shared};
use crate::base::lock::lock;
use crate::base::protocol::STRICT_FIELDS;
use crate::base::{system, tasks};
use crate::consensus::node::event::Purpose;
use crate::consensus::node::event::Work;
use crate::consensus::node::event::{Event, SnapshotEvent};
use crate::consensus::replica::batch::{panicked, reason_of};
use crate::consensus::replica::suspects::{Culprit, Failure};
use crate::consensus::replica::whole_state::{
    RestoreFailed, check_backup_index, check_restore, check_sync,
};
use crate::error::{Error, Result, StorageError};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::rates::Ticket;
use crate::status::alarm::Kind;
use crate::storage::snapshot::SnapshotReader;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::Store;
use crate::store::digest::Internals;
use crate::store::stream::Snapshot;
use crate::types::{BackupId, Index, Membership, Position, SnapshotMeta};

/// How a restore ended.
enum Restored {
    /// The Store has restored a snapshot of this many bytes.
    Whole(u64),
    /// The file is gone, because a newer snapshot is restored next.
    Superseded,
    Failed(RestoreFailed),
}

impl<S: Store> Task<S> {
    /// Takes a view of the state, and writes it as a snapshot in the background.
    pub(super) async fn capture(
        &mut self,
        position: Position,
        membership: Membership,
        may_decline: bool,
    ) {
        self.applied = self.applied.max(position.index);
        let is_slow = self.is_slow_to_read().await;
        let Applier { replica, disk, slot, slow_calls, .. } = &*self.shared;
        let ticket = lock(&slot.ticket).take();
        // A slow capture would block the writes of a leader, so it is declined if the node allows
        // that (R41).
        if is_slow && may_decline && replica.snapshot_handover.load(Ordering::Relaxed) {
            return replica.inbox.complete(Event::Snapshot(SnapshotEvent::CaptureDeclined));
        }

        let permits =
            self.view_permits().unwrap_or_else(|| replica.host.rates.capture_permits.clone());
        let Some(permit) = Ticket::redeem(ticket, &permits) else {
            return self.await_permit(permits);
        };
        // If an earlier snapshot is still being written, `acquire` has reported the failure.
        let Some(guard) = slot.acquire(position, replica, permit) else { return };
        // A database may need disk space even to create a view.
        if let Some(reason) = disk.lack() {
            return slot.cancel(&reason);
        }

        self.name_writer(&membership);
        let call = AssertUnwindSafe(async { self.store.capture().await }).catch_unwind();
        let reason = match slow_calls.watch("capture", position.index, 0, call).await {
            Ok(Ok(capture)) => {
                return self.in_background(move |dir, replica| {
                    guard.write(dir, membership, capture, replica);
                });
            }
            Ok(Err(error)) => reason_of(error),
            Err(panic) => panicked("capture", &*panic),
        };

        replica.capture_failed.store(true, Ordering::Relaxed);
        slot.cancel(&format!("the Store failed to capture its state: {reason}"));
    }

    /// The permits for the views of this Store, if they count against a budget of the
    /// node.
    pub(super) fn view_permits(&self) -> Option<Arc<Semaphore>> {
        self.store.internals().and_then(|store| store.demands().views)
    }

    /// Waits in the background for a permit among the snapshots of the node. Applies continue, so
    /// the node then orders the capture again, at its current position.
    fn await_permit(&mut self, permits: Arc<Semaphore>) {
        while self.writes.try_join_next().is_some() {}
        let Applier { replica, slot, .. } = &*self.shared;
        let inbox = replica.inbox.clone();
        let (ticket, wait) = Ticket::queue(permits, move || {
            inbox.complete(Event::Snapshot(SnapshotEvent::CapturePermit))
        });
        *lock(&slot.ticket) = Some(ticket);
        self.writes.spawn(wait.boxed());
    }

    /// Whether reading the whole state takes long. A panic of the Store counts as no, and the call
    /// that follows reports it.
    pub(super) async fn is_slow_to_read(&self) -> bool {
        let store = self.store.clone();
        let is_slow = move || store.internals().is_some_and(|store| store.is_slow_to_read());
        // The answer may take a walk through megabytes of a state in memory.
        match is_typed_in_memory(&*self.store) && !system::is_simulated() {
            true => tasks::blocking(is_slow).await.unwrap_or(false),
            false => catch_unwind(AssertUnwindSafe(is_slow)).unwrap_or(false),
        }
    }

    /// Lets a typed state name this program in its snapshot, if every member can read that (R77).
    pub(super) fn name_writer(&self, membership: &Membership) {
        if let Some(typed) = self.store.internals().filter(|_| membership.protocol >= STRICT_FIELDS)
        {
            typed.set_writer(self.shared.replica.config.program_version);
        }
    }

    /// Asks for a snapshot if it is certain to fail, so that the health report shows a mistake in
    /// the types of a state during development, long before a snapshot is due.
    #[cold]
    pub(super) fn try_types(&mut self) {
        let typed = self.store.internals();
        let is_flawed = AssertUnwindSafe(|| typed.is_some_and(Internals::has_unwritten_field));
        if catch_unwind(is_flawed).unwrap_or(false) {
            let replica = self.shared.replica.clone();
            let take =
                |reply| Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Rewrite, reply });
            // The node reports the failure itself.
            self.writes.spawn(async move {
                drop(replica.ask(replica.config.request_timeout, take).await)
            });
        }
    }

    /// Has a durable Store sync its state, so that the log can be compacted without a snapshot
    /// file.
    pub(super) async fn sync(&mut self, position: Position) -> Result<()> {
        let event = match self.sync_store(position.index).await? {
            Ok(true) => {
                self.report_sync(position);
                return Ok(());
            }
            Ok(false) => SnapshotEvent::SyncDeclined,
            Err(reason) => SnapshotEvent::Failed { reason },
        };
        self.shared.replica.inbox.complete(Event::Snapshot(event));
        Ok(())
    }

    /// Returns whether the Store has synced, or why it has no space for that.
    async fn sync_store(&mut self, index: Index) -> Result<Result<bool, String>> {
        self.reader().drain_queries().await;
        // Fail instead of waiting for disk space, which would block the queries behind this job.
        if let Some(reason) = self.shared.disk.lack() {
            return Ok(Err(reason));
        }

        self.applied = self.applied.max(index);
        let store = Arc::get_mut(&mut self.store).ok_or_else(still_shared)?;
        let call = async { Ok((store.sync_through(index).await?, store.applied())) };
        let call = AssertUnwindSafe(call).catch_unwind();
        let synced = self.shared.slow_calls.watch("sync_through", index, 0, call).await;
        #[cfg(feature = "sqlite")]
        self.shared.settle_hang()?;

        if let Ok(Err(error)) = &synced
            && let Some(lack) = lack_in(&*self.store, error)
        {
            return Ok(Err(self.shared.disk.describe(lack.needed)));
        }
        Ok(Ok(check_sync(index, synced)?))
    }

    /// Records in the snapshot directory that the Store itself holds the state, and then tells the
    /// node that it may compact the log.
    fn report_sync(&mut self, position: Position) {
        self.in_background(move |dir, replica| match dir.mark_in_store() {
            Ok(()) => replica.inbox.complete(Event::Snapshot(SnapshotEvent::Synced { position })),
            Err(error) => {
                warn!(replica.logger, "the log cannot be compacted; it will be tried again"; "error" => %error);
                replica.inbox.complete(Event::Snapshot(SnapshotEvent::Failed { reason: error.to_string() }));
            }
        });
    }

    pub(super) fn drop_backups(&mut self, below: Index) {
        let remove = move |dir: &SnapshotDir, replica: &ReplicaHandle| {
            if let Err(error) = dir.drop_backups(below) {
                warn!(replica.logger, "old backups could not be removed; the next start tries again"; "error" => %error);
            }
        };
        if self.shared.snapshots.is_in_memory() {
            remove(&self.shared.snapshots, &self.shared.replica);
        } else {
            self.in_background(remove);
        }
    }

    /// Runs a file operation on a blocking thread while the Store continues.
    pub(super) fn in_background(
        &mut self,
        work: impl FnOnce(&SnapshotDir, &ReplicaHandle) + Send + 'static,
    ) {
        while self.writes.try_join_next().is_some() {}
        let shared = self.shared.clone();
        tasks::spawn_blocking(&mut self.writes, move || work(&shared.snapshots, &shared.replica));
    }

    /// Restores the Store from a snapshot file.
    pub(super) async fn install(&mut self, meta: SnapshotMeta) -> Result<()> {
        let position @ Position { index, term } = meta.position;
        self.failures.before_install(index).await?;
        let open = move |dir: &SnapshotDir| dir.open_snapshot(position)?.verified();
        match self.restore(index, open, Snapshot::of_replica).await? {
            Restored::Whole(size) => {
                info!(self.shared.replica.logger, "snapshot restored"; "index" => index,
                    "term" => term, "bytes" => size);
                #[cfg(feature = "archive")]
                if let Some(archive) = self.shared.replica.archiving() {
                    archive.installed(self.shared.replica.group_id, position);
                }
                self.shared.replica.inbox.complete(Event::Installed { index });
            }
            Restored::Superseded => {}
            Restored::Failed(failed) => return Err(failed.of_snapshot()),
        }
        Ok(())
    }

    /// Applies the entry at `index`, which replaces the state by a backup, unless that entry is
    /// skipped.
    pub(super) async fn replace(&mut self, index: Index, backup: BackupId) -> Result<()> {
        // `true`: the entry can only be skipped whole. `settle` returns false if a newer snapshot
        // is queued, which makes the entry needless.
        if self.failures.skips().concerns(index) && !self.failures.settle(index, true).await? {
            return Ok(());
        }
        #[cfg(feature = "archive")]
        if let Some(archive) = self.shared.replica.archiving() {
            archive.replaced(self.shared.replica.group_id, index);
        }

        self.failures.note_call(index, index).await;
        if self.failures.skips().whole.contains(&index) {
            warn!(self.shared.replica.logger, "Config::skip_apply skips the restore of a backup, so the \
                old state stays. Any node that has already restored the backup now has a different \
                state: delete that node's data directory and Store"; "index" => index);
        } else {
            let open = move |dir: &SnapshotDir| dir.open_backup(backup);
            let size = match self.restore(index, open, |backup| backup).await? {
                Restored::Whole(size) => size,
                Restored::Superseded => return Ok(()),
                Restored::Failed(failed) => {
                    let failure = Failure {
                        first: index,
                        last: index,
                        cause: failed.cause,
                        culprit: Culprit::Entry,
                    };
                    return Err(failed.of_backup(self.failures.note_failure(failure).await));
                }
            };
            check_backup_index(index, self.store.applied())?;
            info!(self.shared.replica.logger, "the state was replaced by a backup"; "index" => index, "bytes" => size);
        }
        self.applied = index;
        self.shared.replica.inbox.applied(index, Work::default());
        self.failures.note_success(self.applied).await;
        Ok(())
    }

    /// Restores the Store from a verified file, as its state at `index`. If the disk is too full,
    /// it waits for room and tries again (R58). `label` adapts the snapshot before the Store gets
    /// it.
    async fn restore(
        &mut self,
        index: Index,
        open: impl Fn(&SnapshotDir) -> Result<SnapshotReader, StorageError> + Copy + Send + 'static,
        label: fn(Snapshot) -> Snapshot,
    ) -> Result<Restored> {
        self.reader().drain_queries().await;
        loop {
            match self.try_restore(index, open, label).await? {
                Ok(restored) => return Ok(restored),
                Err(shortage) => {
                    let cause = "It has to restore a snapshot or a backup";
                    let (failures, mut reader) = self.failures_and_reader();
                    Box::pin(failures.await_room(index, shortage, cause, &mut reader)).await?;
                }
            }
            if self.shared.queue.covers(index) {
                return Ok(Restored::Superseded);
            }
        }
    }

    /// Makes one attempt at a restore. The inner error means that it does not fit on the disk.
    async fn try_restore(
        &mut self,
        index: Index,
        open: impl Fn(&SnapshotDir) -> Result<SnapshotReader, StorageError> + Copy + Send + 'static,
        label: fn(Snapshot) -> Snapshot,
    ) -> Result<Result<Restored, Shortage>> {
        let begin = Instant::now();
        let dir = self.shared.snapshots.clone();
        let is_in_memory = dir.is_in_memory();
        let opened = if is_in_memory {
            open(&dir).map_err(Error::from)
        } else {
            self.shared.on_disk_with_retry(move || open(&dir)).await
        };
        let reader = match opened {
            Err(Error::Storage(_)) if self.shared.queue.covers(index) => {
                return Ok(Ok(Restored::Superseded));
            }
            opened => opened?,
        };

        let size = reader.meta().size;
        if let Some(shortage) = self.shared.predict_shortage(self.shared.disk.cost_of_restore(size))
        {
            return Ok(Err(shortage));
        }

        let mut snapshot = label(Snapshot::new(index, size, reader.into_body()));
        snapshot.is_in_memory = is_in_memory;
        let store = Arc::get_mut(&mut self.store).ok_or_else(still_shared)?;
        let call = AssertUnwindSafe(async { store.restore_from(&mut snapshot).await });
        let restored = self.shared.slow_calls.watch("restore", index, 0, call.catch_unwind()).await;
        #[cfg(feature = "sqlite")]
        self.shared.settle_hang()?;
        self.shared.settle_dropping()?;

        if let Ok(Err(error)) = &restored
            && let Some(lack) = lack_in(&*self.store, error)
        {
            return Ok(Err(self.shared.shortage_after(begin.elapsed(), lack.needed)));
        }
        if let Err(failed) = check_restore(&snapshot, restored) {
            return Ok(Ok(Restored::Failed(failed)));
        }

        self.failures.end_wait();
        self.applied = index;
        self.report_restored()?;
        Ok(Ok(Restored::Whole(size)))
    }

    /// Reports the deadline of a restored state, and the fields that the Store has dropped from it.
    pub(super) fn report_restored(&mut self) -> Result<()> {
        self.report_deadline()?;
        let dropped = self.store.internals().and_then(|internals| internals.dropped_fields());
        self.shared.replica.set_alarm(Kind::FieldsDropped, dropped);
        Ok(())
    }
}
