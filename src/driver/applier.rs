//! The apply task: owns the Store and runs the node's jobs on it, strictly in order.
//!
//! It runs in the user's runtime, or on its own thread if the Store blocks, so that user code can
//! neither stall heartbeats nor crash the node. It replies to callers directly, and reports only
//! its progress to the event loop.
//!
//! Invariants:
//! - jobs run in the order they were pushed, except those that a newer snapshot from a peer
//!   supersedes before they start ([`StoreQueue`]). An `apply` is never cancelled, timed out or
//!   repeated;
//! - the Store is not called again after it has failed to apply, restore or sync;
//! - an entry is skipped only after the skip is recorded durably, and then in every later run;
//! - a batch never splits a log entry. An entry counts as applied, and its proposers get their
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
pub(crate) mod notes;
pub(crate) mod queue;
mod recording;
pub(crate) mod reentry;
mod slow_calls;
pub(crate) mod thread;
mod whole_state;

use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, mpsc};
use std::task::Poll;
use std::time::{Duration, Instant};

use futures::FutureExt;
use slog::{Logger, warn};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, JoinSet};

use super::inbox::Inbox;
use super::metrics::Metrics;
use super::resources::StoreDisk;
use crate::config::Config;
use crate::error::{Error, Result};
use crate::host::fatal::FatalSink;
use crate::logger::Throttle;
use crate::node::effect::{Committed, Job};
use crate::node::event::{Applied, Read};
use crate::replica::batch::{Batch, Panic, answer, examine, panicked};
use crate::replica::job_queue::skip_covered;
use crate::replica::suspects::Suspects;
use crate::reply::Reply;
use crate::snapshot::dir::SnapshotDir;
use crate::store::{SnapshotCheck, Store};
use crate::types::Index;
use capture::SnapshotSlot;
use notes::{Note, Notes};
use queue::StoreQueue;
use slow_calls::SlowCallMonitor;

/// The task yields to its runtime after this many proposals and queries.
const WORK_PER_TURN: usize = 4096;

/// The dependencies of the apply task.
#[derive(Clone, Debug)]
pub(crate) struct Parts {
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) disk: StoreDisk,
    pub(crate) fatal: FatalSink,
    pub(crate) logger: Logger,
    /// Dropped after a blocking Store, which signals that the Store is gone.
    pub(crate) holds: mpsc::Sender<()>,
    pub(crate) metrics: Metrics,
}

/// The initial state of the apply task.
#[derive(Debug)]
pub(crate) struct Origin {
    /// The Store holds everything up to this index.
    pub(crate) applied: Index,
    /// The last index of the log.
    pub(crate) last: Index,
    pub(crate) notes: Notes,
    /// The notes (skipped entries and Store failures) that earlier runs left in the data directory.
    pub(crate) found: Vec<Note>,
    pub(crate) check_snapshot: SnapshotCheck,
}

/// A handle to the apply task. Cheap to clone, and independent of the Store's type.
#[derive(Clone, Debug)]
pub(crate) struct Applier {
    queue: Arc<StoreQueue>,
    slow_calls: SlowCallMonitor,
    slot: Arc<SnapshotSlot>,
    inbox: Arc<Inbox>,
}

impl Applier {
    /// [`Applier::start`] in a new directory, with a Store that holds everything up to `applied`.
    #[cfg(test)]
    pub(crate) fn spawn<S: Store>(
        runtime: &Handle,
        store: S,
        applied: Index,
        config: &Config,
        parts: Parts,
    ) -> (Self, JoinHandle<Option<S>>) {
        Self::start(runtime, store, tests::origin(applied, &tests::new_notes()), config, parts)
    }

    /// Starts the task in this runtime.
    ///
    /// The task returns the Store after [`Applier::finish`], or None after a failure, which it
    /// reports to the fatal sink. A blocking Store is dropped on its own thread and never returned.
    pub(crate) fn start<S: Store>(
        runtime: &Handle,
        store: S,
        origin: Origin,
        config: &Config,
        parts: Parts,
    ) -> (Self, JoinHandle<Option<S>>) {
        let Origin { applied, last, notes, found, check_snapshot } = origin;
        let recorded = notes::skipped(&found);
        let skip: BTreeSet<Index> = config.skip_apply.iter().chain(&recorded).copied().collect();
        let applier = Self {
            queue: Arc::default(),
            slow_calls: SlowCallMonitor::new(config.slow_apply, parts.logger.clone()),
            slot: Arc::new(SnapshotSlot::new(config.capture_rate)),
            inbox: parts.inbox.clone(),
        };
        // Created outside the task, so that it also reports a runtime that never polls the task.
        let exit = ExitGuard {
            queue: applier.queue.clone(),
            slot: applier.slot.clone(),
            fatal: parts.fatal.clone(),
            finished: false,
        };
        let blocks = store.blocks();
        let (fatal, holds) = (parts.fatal.clone(), parts.holds.clone());
        let task = Task {
            is_durable: store.applied().is_some(),
            store: Arc::new(store),
            blocks,
            applied,
            unrecorded: &skip - &recorded,
            skip,
            suspects: Suspects::new(&found, last),
            notes,
            note_warnings: Throttle::default(),
            low_space: config.disk_reserve.max(recording::LOW_SPACE),
            check_snapshot,
            request_timeout: config.request_timeout,
            queries: JoinSet::new(),
            writes: JoinSet::new(),
            slot: applier.slot.clone(),
            slow_calls: applier.slow_calls.clone(),
            cancelled: Throttle::default(),
            work: 0,
            queue: applier.queue.clone(),
            parts,
        };
        let task = supervise(task, exit);
        let task = reentry::scope(applier.inbox.clone(), task).boxed();
        let handle = match blocks {
            true => thread::spawn(runtime, task, &fatal, holds),
            false => runtime.spawn(task),
        };
        (applier, handle)
    }

    /// Queues jobs. After the task has ended they are dropped, which fails their callers. If a job
    /// supersedes a restore, returns the index below which snapshot files can be deleted.
    pub(crate) fn push(&self, jobs: impl IntoIterator<Item = Job>) -> Option<Index> {
        self.queue.push(jobs).finish(|event| self.inbox.complete(event))
    }

    /// Warns if the Store or its runtime has been busy for too long, and cancels a stalled
    /// snapshot. Call it periodically, from a thread that the Store cannot block.
    pub(crate) fn check_progress(&self) {
        self.slow_calls.check_progress(self.queue.waits_since());
        self.slot.check_progress();
    }

    /// Ends the task after the jobs that are already queued. Later jobs are dropped.
    pub(crate) fn finish(&self) {
        self.queue.close();
    }
}

/// Cleans up however the task ends. If it is dropped unfinished, the task has panicked or the
/// user's runtime was shut down, and it reports a fatal error.
#[derive(Debug)]
struct ExitGuard {
    queue: Arc<StoreQueue>,
    slot: Arc<SnapshotSlot>,
    fatal: FatalSink,
    finished: bool,
}

impl Drop for ExitGuard {
    fn drop(&mut self) {
        if !self.finished {
            let reason = if std::thread::panicking() {
                "it panicked"
            } else {
                "the runtime that the node was started in was shut down while the node was \
                 running; shut the node down first"
            };
            self.fatal.report(Error::Internal { part: "applier", reason: reason.to_owned() });
        }
        drop(self.queue.close_and_clear());
        self.slot.cancel("the node has ended");
    }
}

async fn supervise<S: Store>(mut task: Task<S>, mut exit: ExitGuard) -> Option<S> {
    let result = task.run().await;
    if let Err(error) = result {
        exit.fatal.report(error);
        exit.finished = true;
        task.end_writes().await;
        return None;
    }
    match task.finish().await {
        Ok(store) => {
            exit.finished = true;
            Some(store)
        }
        Err(error) => {
            exit.fatal.report(error);
            None
        }
    }
}

struct Task<S> {
    /// Shared with running queries. The only reference once they are drained.
    store: Arc<S>,
    blocks: bool,
    is_durable: bool,
    applied: Index,
    /// `Config::skip_apply`, and the entries that earlier runs have skipped.
    skip: BTreeSet<Index>,
    /// The part of `skip` that is not yet recorded in the data directory.
    unrecorded: BTreeSet<Index>,
    suspects: Suspects,
    notes: Notes,
    /// Limits the warnings about notes that cannot be written.
    note_warnings: Throttle,
    /// With less free space than this, a failure of the Store is attributed to the disk.
    low_space: u64,
    check_snapshot: SnapshotCheck,
    request_timeout: Duration,
    /// Queries that did not complete on their first poll. Each returns whether it timed out.
    queries: JoinSet<bool>,
    /// Background file operations, such as writing a snapshot.
    writes: JoinSet<()>,
    slot: Arc<SnapshotSlot>,
    slow_calls: SlowCallMonitor,
    cancelled: Throttle,
    /// Proposals and queries since the task last yielded.
    work: usize,
    queue: Arc<StoreQueue>,
    parts: Parts,
}

impl<S: Store> Task<S> {
    async fn run(&mut self) -> Result<()> {
        self.report_interrupted();
        while let Some(job) = self.queue.next().await {
            match job {
                Job::Apply(entries) => self.apply(entries).await?,
                Job::Query(reads) => self.query(reads).await,
                Job::Capture { position, membership } => self.capture(position, membership).await,
                Job::Install { meta } => self.install(meta).await?,
                Job::Sync { position } => self.sync(position).await?,
                Job::Replace { index, backup } => self.replace(index, backup).await?,
                Job::DropBackups { below } => self.drop_backups(below),
            }
        }
        Ok(())
    }

    /// Waits for running queries and writes, and returns the Store.
    async fn finish(mut self) -> Result<S> {
        self.drain_queries().await;
        self.end_writes().await;
        Arc::try_unwrap(self.store).map_err(|_| still_shared())
    }

    /// Cancels the snapshot in progress and waits for all writes, which must not outlive the
    /// directory lock.
    async fn end_writes(&mut self) {
        self.slot.cancel("the node ends");
        while self.writes.join_next().await.is_some() {}
    }

    async fn apply(&mut self, mut entries: Vec<Committed>) -> Result<()> {
        self.drain_queries().await;
        let mut done = 0;
        while let Some(first) = entries.get(done) {
            // A snapshot that arrived meanwhile covers the remaining entries.
            if self.queue.covers(first.index) {
                skip_covered(entries.drain(done..));
                break;
            }
            let rest = entries.get_mut(done..).unwrap_or_default();
            let count = self.suspects.batch_len(rest);
            done += self.apply_batch(rest.get_mut(..count).unwrap_or_default()).await?;
        }
        self.note_success().await;
        Ok(())
    }

    /// Applies one batch from the front of `entries`, and returns how many entries it held.
    async fn apply_batch(&mut self, entries: &mut [Committed]) -> Result<usize> {
        let batch = Batch::new(entries, &self.skip, self.applied)?;
        let Batch { proposals, counts, last, bytes } = batch;
        self.note_call(entries.first().map_or(last, |first| first.index), last).await?;
        let answers = match proposals.first() {
            None => Ok(Vec::new()),
            Some(first) => {
                self.parts.disk.wait_to_apply(bytes, || self.queue.is_closed()).await?;
                let store = Arc::get_mut(&mut self.store).ok_or_else(still_shared)?;
                let call = async { store.apply_commands(&proposals).await };
                let call = AssertUnwindSafe(call).catch_unwind();
                let begin = Instant::now();
                let answers = self
                    .slow_calls
                    .watch("apply", first.context.index, proposals.len(), call)
                    .await;
                self.parts.metrics.apply.record(begin.elapsed());
                self.parts.metrics.history.applied(proposals.len());
                answers
            }
        };
        let (answers, failure) = examine(&proposals, answers);
        self.work += proposals.len();
        drop(proposals);
        let failed = failure.as_ref().map(|failed| failed.failure.first);
        answer(entries, &counts, answers, &self.skip, failed);
        if let Some(failed) = failure {
            let remedy = self.note_failure(failed.failure).await;
            return Err(failed.into_error(remedy));
        }
        self.applied = last;
        self.parts.inbox.applied(last);
        self.yield_if_busy().await;
        Ok(counts.len())
    }

    async fn query(&mut self, reads: Vec<Read>) {
        while let Some(ended) = self.queries.try_join_next() {
            self.note_query(ended.unwrap_or(false));
        }
        for read in reads {
            if !read.reply.is_closed() {
                self.start_query(read);
            }
            self.work += 1;
            self.yield_if_busy().await;
        }
    }

    /// Polls a query once, and spawns a task for it only if it is not ready.
    fn start_query(&mut self, Read { query, reply, .. }: Read) {
        let index = self.applied;
        let Some(query) = query else {
            reply.send(Ok(Applied { index, data: Vec::new() }));
            return;
        };
        let store = self.store.clone();
        let call = AssertUnwindSafe(async move { store.query(&query).await }).catch_unwind();
        let mut call = Box::pin(reentry::scope(self.parts.inbox.clone(), call));
        // A no-op waker is enough: the next poll registers the real one.
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        if let Poll::Ready(answer) = call.as_mut().poll(&mut context) {
            send_query_answer(reply, index, answer);
            return;
        }
        let limit = self.request_timeout;
        let query = async move {
            match tokio::time::timeout(limit, call).await {
                Ok(answer) => {
                    send_query_answer(reply, index, answer);
                    false
                }
                Err(_) => {
                    reply.send(Err(Error::Timeout));
                    true
                }
            }
        };
        if self.blocks {
            let runtime = Handle::current();
            self.queries.spawn_blocking(move || runtime.block_on(query));
        } else {
            self.queries.spawn(query);
        }
    }

    async fn drain_queries(&mut self) {
        if self.queries.is_empty() {
            return;
        }
        let (slow_calls, index, count) =
            (self.slow_calls.clone(), self.applied, self.queries.len());
        let drained = async {
            while let Some(ended) = self.queries.join_next().await {
                self.note_query(ended.unwrap_or(false));
            }
        };
        slow_calls.watch("query", index, count, drained).await;
    }

    fn note_query(&mut self, cancelled: bool) {
        if cancelled && let Some(suppressed) = self.cancelled.admit() {
            warn!(self.parts.logger, "query cancelled: it took longer than request_timeout";
                "limit" => ?self.request_timeout, "applied" => self.applied,
                "left_out_before" => suppressed);
        }
    }

    /// Yields to the user's runtime after [`WORK_PER_TURN`] proposals and queries.
    async fn yield_if_busy(&mut self) {
        if self.work >= WORK_PER_TURN {
            self.work = 0;
            tokio::task::yield_now().await;
        }
    }
}

fn send_query_answer(reply: Reply<Applied>, index: Index, answer: Result<Result<Vec<u8>>, Panic>) {
    // A query changes nothing, so a panic in it fails only its caller.
    let answer = answer.unwrap_or_else(|panic| Err(Error::Invalid(panicked("query", &*panic))));
    reply.send(answer.map(|data| Applied { index, data }));
}

fn still_shared() -> Error {
    let reason = "a query was still running when the Store was needed exclusively".to_owned();
    Error::Internal { part: "applier", reason }
}

#[cfg(test)]
mod tests;
