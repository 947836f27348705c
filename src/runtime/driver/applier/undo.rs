//! Lets a database go back behind a replay that it has committed (R57).
//!
//! A state in memory starts from its snapshot each time. A database has none, so it gets an *undo
//! copy*. Invariants:
//! - The copy is durable before a program replays an entry that another program has answered. A
//!   start of the same program, or one without lost commits, writes none.
//! - While it exists, each start restores it, as if the later commits had been lost.
//! - It is deleted once the replay has matched or its report has ended, and the log has recorded that.

use std::io::{self, ErrorKind::StorageFull};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use slog::{info, warn};

use super::Task;
use super::capture::write_view;
use super::whole_state::Restored;
use crate::base::internal::ReplySpan;
use crate::base::lock::lock;
use crate::base::{system, tasks};
use crate::call::reply::clock;
use crate::consensus::node::Boot;
use crate::consensus::node::event::Event;
use crate::consensus::replica::batch::{panicked, reason_of};
use crate::error::{Error, Result, StorageError};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::Store;
use crate::store::digest::executable;
use crate::store::skipping::resumes;
use crate::store::space::lacks_space;
use crate::store::stream::Snapshot;
use crate::types::{Index, Membership, Position};

/// The pause after a failed copy, in election timeouts.
const RETRY_TIMEOUTS: u32 = 5;

/// The undo copy of a replica.
#[derive(Debug, Default)]
pub(crate) enum Undo {
    #[default]
    None,
    /// Another program has answered entries up to `through`, which the database lacks.
    Due { through: Index, membership: Box<Membership> },
    /// This run has written the state at this index.
    Written(Index),
    /// An earlier run has, so this one restores it.
    Kept(Index),
    /// It is restored and released, but the Store could not sync.
    Unsynced(Index),
}

/// Identifies the running executable, because a program may change without a new version. A
/// simulation must not depend on its build.
pub(crate) fn build() -> u32 {
    if system::is_simulated() { 0 } else { executable::identity() as u32 }
}

impl Undo {
    /// If there is a copy, lets the node begin at its index. It blocks.
    ///
    /// # Errors
    /// `Storage`.
    pub(crate) fn find(boot: &mut Boot, snapshots: &SnapshotDir, version: u32) -> Result<Self> {
        let Some(applied) = boot.store_applied else { return Ok(Self::None) };
        if let Some(index) = snapshots.undo_index()? {
            if boot.rewind(index) {
                return Ok(Self::Kept(index));
            }
            snapshots.drop_undo(index)?;
        }
        let floor = boot.install().map_or(applied, |meta| meta.position.index);
        let is_foreign = |span: &&ReplySpan| (span.version, span.build) != (version, build());
        let foreign = boot.soundness.replies.iter().rfind(is_foreign).filter(|s| s.last > floor);
        Ok(foreign.zip(boot.membership.as_ref()).map_or(Self::None, |(span, membership)| {
            Self::Due { through: span.last, membership: Box::new(membership.clone()) }
        }))
    }
}

impl<S: Store> Task<S> {
    /// Restores the copy of an earlier run.
    pub(super) async fn rewind(&mut self, index: Index) -> Result<()> {
        info!(self.shared.replica.logger, "undoing the replay of the last run"; "index" => index);
        let open = move |dir: &SnapshotDir| dir.open_undo(index);
        match self.restore(index, open, Snapshot::of_replica).await? {
            Restored::Whole(_) | Restored::Superseded => Ok(()),
            Restored::Failed(failed) => Err(failed.with_remedy(SnapshotDir::UNDO_REMEDY)),
        }
    }

    /// Writes the copy that is due before the entry at `next`. It waits for space (R58).
    pub(super) async fn keep_undo(&mut self, next: Index) -> Result<()> {
        // A part of an entry cannot be captured, and its replies are not checked.
        if resumes(&*self.store) {
            return Ok(());
        }
        let Undo::Due { through, membership } = std::mem::take(&mut self.undo) else {
            return Ok(());
        };
        let replica = &self.shared.replica;
        let accepted = lock(&replica.checks).accept_changed_replay;
        let has_consent = accepted >= Some(replica.config.program_version);
        if next > through || has_consent || !self.store.replies_are_comparable() {
            return Ok(());
        }
        let index = next.saturating_sub(1);
        info!(replica.logger, "copying the database before it replays the entries of another program";
            "index" => index);
        while !self.shared.queue.covers(next) {
            let begin = Instant::now();
            let Err(error) = self.write_undo(index, Membership::clone(&membership)).await else {
                self.undo = Undo::Written(index);
                self.end_wait();
                break;
            };
            if self.shared.queue.is_closed() {
                return Err(Error::ShuttingDown);
            }
            let is_short = lacks_space(&error) || self.shared.disk.lack().is_some();
            let reason = format!(
                "The database has lost commits of another program, and needs a snapshot in the data \
                 directory before this one replays them: {}. Fix that, or start the old program and \
                 shut it down cleanly, or do without by Checks::accept_changed_replay",
                reason_of(error)
            );
            if is_short {
                let shortage = self.shared.shortage_after(begin.elapsed(), 0);
                self.await_room(next, shortage, &reason).await?;
            } else {
                self.pause_after_failure(reason).await?;
            }
        }
        Ok(())
    }

    /// A copy that fails is reported and retried, like any snapshot.
    async fn pause_after_failure(&mut self, reason: String) -> Result<()> {
        self.end_wait();
        let replica = &self.shared.replica;
        warn!(replica.logger, "the replay waits for a copy of the database"; "error" => &reason);
        replica.inbox.complete(Event::SnapshotFailed { reason });
        let pause = replica.config.election_timeout() * RETRY_TIMEOUTS;
        self.shared.queue.begin_overtaking();
        self.reading_during(Box::pin(clock::sleep(pause))).await?;
        self.end_overtaking().await;
        Ok(())
    }

    async fn write_undo(&self, index: Index, membership: Membership) -> Result<()> {
        let shared = self.shared.clone();
        let turns = self.view_turns();
        let turns = turns.unwrap_or_else(|| shared.replica.host.rates.capture_turns.clone());
        let _turn = turns.acquire().await;
        // A database may need disk space even to create a view.
        if shared.disk.lack().is_some() {
            return Err(StorageError::io("write in", &self.notes.dir)(StorageFull.into()).into());
        }
        let call = self.read_state(false, |store| store.capture());
        let captured = self.shared.slow_calls.watch("capture", index, 0, call).await;
        let capture = captured.map_err(|panic| Error::fatal(panicked("capture", &*panic)))??;
        let write = move || -> Result<()> {
            // Only the body of the file is used, so the head just has to be valid.
            let position = Position { index, term: 1 };
            let membership = Membership { index, ..membership };
            let proceed = |_| match shared.queue.is_closed() {
                true => Err(io::Error::other("the node is stopping")),
                false => Ok(()),
            };
            let writer = write_view(&shared.snapshots, position, membership, capture, proceed)?;
            Ok(shared.snapshots.keep_undo(writer)?)
        };
        let written = tasks::blocking(move || catch_unwind(AssertUnwindSafe(write))).await;
        let written = written.map_err(Error::fatal)?;
        written.map_err(|panic| Error::fatal(panicked("the Store's view", &*panic)))?
    }

    /// No start needs the copy for its check any more.
    pub(super) async fn release_undo(&mut self) -> Result<()> {
        // Until the restore is durable, a power failure may bring the undone replay back.
        if let Undo::Kept(index) = self.undo
            && !self.shared.queue.covers(self.applied)
            && self.sync_store(self.applied).await? != Ok(true)
        {
            self.undo = Undo::Unsynced(index);
            return Ok(());
        }
        self.drop_undo().await
    }

    /// Call it at a checkpoint or a snapshot, after which the log may no longer reach the copy.
    pub(super) async fn expire_undo(&mut self) -> Result<()> {
        if matches!(self.undo, Undo::Unsynced(_)) {
            Box::pin(self.drop_undo()).await
        } else {
            Ok(())
        }
    }

    async fn drop_undo(&mut self) -> Result<()> {
        let index = match std::mem::take(&mut self.undo) {
            Undo::Written(index) | Undo::Kept(index) | Undo::Unsynced(index) => index,
            Undo::None | Undo::Due { .. } => return Ok(()),
        };
        let dir = self.shared.snapshots.clone();
        self.shared.on_disk_with_retry(move || dir.drop_undo(index)).await
    }
}
