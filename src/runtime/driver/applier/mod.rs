//! The apply task: owns the Store and runs the node's jobs on it, strictly in order.
//!
//! It runs in the user's runtime, or on its own thread if the Store blocks, so that user code can
//! neither stall heartbeats nor crash the node. It replies to callers directly, and reports only
//! its progress to the event loop.
//!
//! `Task::run` takes the jobs from the queue. A write continues in `commands`, a read in `queries`,
//! and a snapshot in `whole_state`. The folder `failures` has the exceptions.
//!
//! Invariants:
//! - jobs run in the order in which the queue returns them (`JobQueue`), and a query never runs
//!   before an entry that it must see. An `apply` is never cancelled, timed out or
//!   repeated, except that a replica which stops interrupts SQL that hangs, and that an apply which
//!   was rolled back for lack of space is repeated (R58);
//! - the Store is not called again after it has otherwise failed to apply, restore or sync;
//! - a command is skipped only after the skip is recorded durably, and then in every later run;
//! - a batch holds whole log entries. An entry counts as applied, and its proposers get their
//!   replies, only when the Store has returned a result for all of its commands;
//! - queries run concurrently with each other, but never with an apply: an apply waits for earlier
//!   queries, and later ones wait for it. No query delays an apply for longer than
//!   `Config::request_timeout`;
//! - a snapshot is captured between two entries, so that position, membership and data are
//!   consistent. It is written while applies continue;
//! - a snapshot is verified completely before the Store reads any of it;
//! - if the task ends other than by [`Applier::finish`], it reports a fatal error, which stops the
//!   node. That includes a shutdown of the user's runtime.

pub(crate) mod capture;
mod commands;
mod digest;
pub(crate) mod failures;
pub(crate) mod initial;
mod keep;
#[cfg(feature = "groups")]
pub(crate) mod pool;
mod queries;
pub(crate) mod queue;
pub(crate) mod reentry;
mod replay;
mod slow_calls;
pub(crate) mod stopped;
pub(crate) mod thread;
mod whole_state;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::task::{JoinHandle, JoinSet};

use super::replica_handle::ReplicaHandle;
use super::resources::StoreDisk;
use crate::base::protocol::SKIPS_BY_COMMAND;
use crate::base::{system, tasks};
use crate::config::Config;
use crate::consensus::node::Boot;
use crate::consensus::node::effect::{Committed, Job};
use crate::consensus::node::event::{Event, StoreEvent};
use crate::consensus::replica::skip::{Held, Skips};
use crate::error::{Error, Result};
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::{Store, consent, wake};
use crate::types::Index;
use capture::SnapshotSlot;
use failures::notes::{Note, Notes};
use failures::{Failures, Watchdog};
use queries::Reader;
use queue::ApplyQueue;
use slow_calls::SlowCallMonitor;
use stopped::Stopped;

/// The task yields to its runtime after this many proposals and queries.
const WORK_PER_YIELD: usize = 4096;

/// What the apply task starts from: the Store's position, and what earlier runs have recorded.
#[derive(Debug)]
pub(crate) struct Origin {
    /// The Store holds everything up to this index.
    pub(crate) applied: Index,
    /// The last index of the log.
    pub(crate) last: Index,
    pub(crate) notes: Notes,
    /// The notes (skipped entries and Store failures) that earlier runs left in the data directory.
    pub(crate) found: Vec<Note>,
    /// What the state and the log hold, against which `Config::skip_apply` is checked.
    pub(crate) held: Held,
    /// The advice about an undo copy that release 0.5 has left.
    pub(crate) undo_copy: Option<String>,
    /// The state that another program has kept at its stop, if the replay reaches it.
    pub(crate) stopped: Option<Box<Stopped>>,
}

impl Origin {
    /// Reads the notes, and checks `Config::skip_apply` against them and the state. It blocks.
    ///
    /// # Errors
    /// `Config` if this node has applied a listed entry; `Storage`.
    pub(crate) fn read(
        boot: &Boot,
        notes: Notes,
        undo_copy: Option<String>,
        config: &Config,
    ) -> Result<Self> {
        // A Store in memory starts empty. The node then sends it the snapshot and the log.
        let applied = boot.store_applied.unwrap_or(0);
        let found = notes.read()?;
        let last = boot.entries.last().map_or(boot.compacted.index, |entry| entry.index);
        let snapshot = boot.snapshot.as_ref().map_or(0, |(record, _)| record.position.index);

        let held = Held {
            floor: applied.max(snapshot).max(boot.compacted.index),
            seen: if boot.store_applied.is_some() { 0 } else { boot.hard_state.commit },
            last,
            protocol: boot.membership.as_ref().map_or(SKIPS_BY_COMMAND, |m| m.protocol),
        };

        let (add, remove) = Skips::new(&config.skip_apply, &found, held).admit()?;
        notes.change(&add, &remove)?;

        let stopped = Stopped::of_other_program(&notes, config.program_version)?;
        let is_replayed = |stopped: &Stopped| (held.floor + 1..=last).contains(&stopped.index);
        let stopped = stopped.filter(is_replayed).map(Box::new);
        Ok(Self { applied, last, notes, found, held, undo_copy, stopped })
    }
}

/// What the apply task shares with the event loop. It is independent of the Store's type.
#[derive(Debug)]
pub(crate) struct Applier {
    replica: Arc<ReplicaHandle>,
    snapshots: SnapshotDir,
    /// Measures the free space for a durable Store.
    disk: StoreDisk,
    queue: ApplyQueue,
    slow_calls: SlowCallMonitor,
    /// Holds the one snapshot that is being written.
    slot: Arc<SnapshotSlot>,
    /// Whether the task shares its threads with those of other groups.
    is_pooled: AtomicBool,
    watchdog: Watchdog,
}

impl Applier {
    pub(crate) fn new(
        replica: Arc<ReplicaHandle>,
        snapshots: SnapshotDir,
        disk: StoreDisk,
    ) -> Arc<Self> {
        let config = &replica.config;
        let slow_calls = SlowCallMonitor::new(config.slow_apply, replica.logger.clone());
        let slot = Arc::new(SnapshotSlot::new(replica.host.rates.capturing.clone()));
        Arc::new(Self {
            replica,
            snapshots,
            disk,
            queue: ApplyQueue::default(),
            slow_calls,
            slot,
            is_pooled: AtomicBool::new(false),
            watchdog: Watchdog::default(),
        })
    }

    /// Starts the task in the current runtime. `holds` is dropped after the Store, which tells its
    /// receiver that the Store is gone.
    ///
    /// The task returns the Store after [`Applier::finish`], or None after a failure, which it
    /// reports to the fatal sink. A blocking Store is dropped on its own thread and never returned.
    pub(crate) fn start<S: Store>(
        self: &Arc<Self>,
        store: S,
        origin: Origin,
        holds: mpsc::Sender<()>,
    ) -> JoinHandle<Option<Box<S>>> {
        let blocks = thread::needs_thread(&store);
        let task = self.task(store, origin, holds.clone());
        if blocks { thread::spawn(task, &self.replica.fatal, holds) } else { tokio::spawn(task) }
    }

    /// Builds the future of the apply task, which the caller spawns.
    fn task<S: Store>(
        self: &Arc<Self>,
        store: S,
        mut origin: Origin,
        holds: mpsc::Sender<()>,
    ) -> BoxFuture<'static, Option<Box<S>>> {
        #[cfg(feature = "archive")]
        if let Some(archive) = self.replica.archiving() {
            archive.started(&self.replica, origin.last);
        }

        // The guard is created here, so that it also reports a runtime that never polls the task.
        let exit = ExitGuard { applier: self.clone(), finished: false };
        let blocks = thread::needs_thread(&store);
        let task = Task {
            replay: replay::Replay::new(origin.held.floor, origin.last),
            applied: origin.applied,
            stopped: origin.stopped.take(),
            notes: origin.notes.clone(),
            failures: Failures::new(self.clone(), origin, store.applied().is_some()),
            store: Arc::new(store),
            blocks,
            deadline: None,
            queries: JoinSet::new(),
            writes: JoinSet::new(),
            digests: digest::Latest::default(),
            queried: Duration::ZERO,
            work: 0,
            batches: 0,
            shared: self.clone(),
            _holds: holds,
        };

        let counted = self.slow_calls.begun.clone().scope(supervise(task, exit));
        reentry::scope(self.replica.inbox.clone(), consent::scope(self.clone(), counted)).boxed()
    }

    /// Queues jobs. After the task has ended they are dropped, which fails their callers. If a job
    /// supersedes a restore, returns the index below which snapshot files can be deleted.
    pub(crate) fn push(&self, jobs: impl IntoIterator<Item = Job>) -> Option<Index> {
        self.queue.push(jobs).finish(|event| self.replica.inbox.complete(event))
    }

    /// As [`Applier::push`], but also returns the waker of the task, which the caller must wake.
    #[cfg(feature = "groups")]
    pub(crate) fn push_quietly(&self, job: Job) -> (Option<Index>, Option<std::task::Waker>) {
        let (superseded, waker) = self.queue.push_quietly([job]);
        (superseded.finish(|event| self.replica.inbox.complete(event)), waker)
    }

    /// An empty list for the entries of a later apply.
    pub(crate) fn spare(&self) -> Vec<Committed> {
        self.queue.take_spare()
    }

    /// Reports progress within a batch, warns if the Store or its runtime has been busy for too
    /// long, and cancels a stalled snapshot. Call it on each tick, from a thread that the Store
    /// cannot block.
    pub(crate) fn check_progress(self: &Arc<Self>) {
        if self.slow_calls.sample_batch() || self.watchdog.is_asking() {
            self.replica.inbox.complete(Event::Store(StoreEvent::Busy));
        }
        // A wait for a thread of the pool is caused by other Stores, and not by the runtime.
        let waits_since =
            self.queue.unattended_since().filter(|_| !self.is_pooled.load(Ordering::Relaxed));
        self.slow_calls.check_progress(waits_since);
        self.slot.check_progress();
        // An apply that waits for a query whose caller still waits is no hang (R39).
        if self.replica.loans.is_in_time(|| self.slow_calls.elapsed().unwrap_or(Duration::MAX)) {
            self.replica.inbox.complete(Event::Store(StoreEvent::Lent));
        }
        #[cfg(feature = "sqlite")]
        self.check_hang();
    }

    /// Ends the task after the jobs that are already queued. Later jobs are dropped.
    pub(crate) fn finish(&self) {
        self.queue.close();
        #[cfg(feature = "sqlite")]
        self.interrupt_hang();
    }
}

/// Cleans up however the task ends. If it is dropped unfinished, the task has panicked or the
/// user's runtime was shut down, and it reports a fatal error.
#[derive(Debug)]
struct ExitGuard {
    applier: Arc<Applier>,
    finished: bool,
}

impl Drop for ExitGuard {
    fn drop(&mut self) {
        let Applier { replica, queue, slot, .. } = &*self.applier;
        if !self.finished {
            let reason = if std::thread::panicking() {
                "it panicked"
            } else {
                "the runtime that the node was started in was shut down while the node was \
                 running; shut the node down first"
            };
            replica.fatal.report(Error::Internal { part: "applier", reason: reason.to_owned() });
        }
        // Dropping the jobs fails their callers, who would otherwise wait for their timeouts.
        drop(queue.close_and_clear());
        slot.abandon();
    }
}

/// Runs the task, reports its failure, and waits for its background work. The Store is boxed, because
/// each scope around this future copies the whole output at every poll, even a pending one.
async fn supervise<S: Store>(mut task: Task<S>, mut exit: ExitGuard) -> Option<Box<S>> {
    let fatal = exit.applier.replica.fatal.clone();
    let ran = match task.run().await {
        // The node was stopped while it waited for space or a verdict, or while SQL hung.
        Ok(()) | Err(Error::ShuttingDown) => Ok(()),
        Err(error) => Err(error),
    };
    let ran = ran.map_err(|error| fatal.report(error));
    if ran.is_ok() {
        task.reader().drain_queries().await;
        Box::pin(task.keep_stopped()).await;
    }

    // Background file writes must end before the data directory is unlocked.
    task.shared.slot.abandon();
    task.digests.cancel();
    while task.writes.join_next().await.is_some() {}

    exit.finished = true;
    // After a failure, the Store is dropped and not returned.
    ran.ok()?;
    Arc::try_unwrap(task.store).map(Box::new).map_err(|_| fatal.report(still_shared())).ok()
}

fn is_typed_in_memory(store: &impl Store) -> bool {
    store.applied().is_none() && store.internals().is_some_and(|store| store.has_types())
}

/// Drops the Store of a task that has ended, and then `holds`. A typed state in memory may take
/// seconds to free, so a blocking thread does that.
pub(crate) async fn release<S: Store>(store: Option<Box<S>>, holds: mpsc::Sender<()>) {
    if store.as_deref().is_some_and(is_typed_in_memory) && !system::is_simulated() {
        // If the runtime ends, it drops both itself. A panic of `Drop` has nobody to go to.
        drop(tasks::blocking(|| drop((store, holds))).await);
    } else {
        drop((store, holds));
    }
}

/// The state that only the apply task uses.
struct Task<S> {
    /// The Store, shared with running queries. Once they have finished, this is the only reference.
    store: Arc<S>,
    /// [`Store::blocks`].
    blocks: bool,
    /// The Store holds everything up to this index.
    applied: Index,
    /// When the Store wants to be woken, as last reported to the node.
    deadline: Option<u64>,
    failures: Failures,
    replay: replay::Replay,
    /// The state at the last stop, until the replay is compared with it.
    stopped: Option<Box<Stopped>>,
    notes: Notes,
    /// Queries that did not complete on their first poll.
    queries: JoinSet<()>,
    /// Background file operations, such as writing a snapshot.
    writes: JoinSet<()>,
    /// Cancels the digests of the state that run in the background.
    digests: digest::Latest,
    /// How long the last queries have kept a waiting apply from the Store. It counts as a part of
    /// that batch, because it also lowers the rate of commands (R69).
    queried: Duration,
    /// Proposals and queries since the task last yielded.
    work: usize,
    /// How many batches the Store has applied in this run.
    batches: u64,
    shared: Arc<Applier>,
    /// Dropping this sender tells the host that the Store is gone, so it must be the last field.
    _holds: mpsc::Sender<()>,
}

impl<S: Store> Task<S> {
    async fn run(&mut self) -> Result<()> {
        self.failures.on_start();
        self.report_deadline()?;
        // One queue orders all jobs, so a query sees every entry that was queued before it.
        while let Some(job) = self.shared.queue.next(&self.shared.replica.config).await {
            match job {
                Job::Apply(entries) => self.apply(entries).await?,
                Job::Query(reads) => self.query(reads).await,
                Job::Capture { position, membership, may_decline } => {
                    self.capture(position, *membership, may_decline).await;
                }
                Job::Install { meta } => self.install(*meta).await?,
                Job::Sync { position } => self.sync(position).await?,
                Job::Replace { index, backup } => self.replace(index, backup).await?,
                Job::Initialize { index, state } => Box::pin(self.initialize(index, state)).await?,
                Job::Digest { round, may_decline } => self.digest(round, may_decline).await,
                Job::Keep { position, membership } => self.keep(position, *membership).await,
                Job::DropBackups { below } => self.drop_backups(below),
            }

            // A busy group must not keep a shared thread.
            let Applier { is_pooled, queue, .. } = &*self.shared;
            if is_pooled.load(Ordering::Relaxed) && queue.waits_since().is_some() {
                tasks::give_way().await;
            }
        }
        Ok(())
    }

    /// Reports when the Store wants to be woken, if that has changed. Call it whenever the state
    /// has changed, before the node learns of the new index (R38).
    fn report_deadline(&mut self) -> Result<()> {
        let deadline = wake::deadline(&*self.store, self.applied)?;
        if std::mem::replace(&mut self.deadline, deadline) != deadline {
            self.shared.replica.inbox.deadline(deadline);
            #[cfg(any(test, feature = "testing"))]
            self.shared.replica.next_wake.store(deadline.unwrap_or(u64::MAX), Ordering::Relaxed);
        }
        Ok(())
    }

    fn reader(&mut self) -> Reader<'_, S> {
        self.failures_and_reader().1
    }

    fn failures_and_reader(&mut self) -> (&mut Failures, Reader<'_, S>) {
        let reader = Reader {
            shared: &self.shared,
            store: &self.store,
            blocks: self.blocks,
            applied: self.applied,
            queries: &mut self.queries,
            work: &mut self.work,
        };
        (&mut self.failures, reader)
    }
}

/// Yields to the user's runtime after [`WORK_PER_YIELD`] proposals and queries. A Store whose calls
/// are always ready would otherwise keep its thread for as long as jobs arrive.
async fn yield_if_busy(work: &mut usize) {
    if *work >= WORK_PER_YIELD {
        *work = 0;
        tokio::task::yield_now().await;
    }
}

fn still_shared() -> Error {
    let reason = "a query was still running when the Store was needed exclusively".to_owned();
    Error::Internal { part: "applier", reason }
}

#[cfg(test)]
pub(super) mod tests;
