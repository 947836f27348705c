//! Queues the work for the log, and decides which thread writes it.
//!
//! A sync of the disk is slow, so the event loop normally does not wait for one. It adds jobs to
//! the `LogQueue`, and calls `LogQueue::wake` at the end of its turn. The log thread then takes
//! everything that is queued, and writes it with one sync (group commit), or with several if the
//! queue is large. `Writer` does the writing, and posts `Event::Persisted` to the inbox. If the
//! batches 7, 8 and 9 are queued during one sync, they share the next, and one `Persisted` with the
//! number 9 reports all three.
//!
//! If the disk is fast and nothing else is waiting, the event loop does the write *inline*, on its
//! own thread (`LogQueue::write_inline`). On a follower this saves two thread switches, which
//! dominate the latency of a single client. But the node handles no messages meanwhile, so a slow
//! write suspends inline writes for a while.
//!
//! There are two locks. `state` guards the queue, and is never held during IO. `writer` guards the
//! log, and is held by whichever thread writes.
//!
//! The log thread also *polls* (measures) the free disk space, and reports it to the node. `gauge`
//! estimates the free space between two polls.
//!
//! Invariants:
//! - batches reach the log in the order in which they were queued, and the inbox gets `Persisted`
//!   with the last number of each synced group, whichever thread wrote it;
//! - a compaction runs after every batch queued before it (R10: the snapshot's record first), and
//!   on the log thread;
//! - after an error nothing more is written, and the node stops (R5). Only a write that found no
//!   descriptor or no space for a new file is retried, because it has changed nothing;
//! - the queue is bounded, although not here: admission limits the proposals, and
//!   `Config::max_apply_lag` limits the appends that a follower accepts (R19).

mod gauge;
mod retry;
#[cfg(feature = "groups")]
pub(crate) mod shared;
mod writer;

use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

use self::gauge::{Gauge, room};
use self::writer::Writer;
use super::replica_handle::ReplicaHandle;
use super::resources::Monitor;
use crate::base::lock::lock;
use crate::base::system;
use crate::base::tasks;
use crate::config::Durability;
use crate::consensus::node::effect::Batch;
use crate::consensus::node::event::{DiskEvent, Event};
use crate::error::{Error, StorageError};
use crate::storage::log::{FileCheck, FreeSpace, LogStorage};
use crate::storage::vfs;
use crate::store::panic_text;
use crate::types::spare::Spare;
use crate::types::{Entry, Index, Position};

/// Work for the log.
#[derive(Debug)]
enum Job {
    /// Writes a batch. `number` is what `Persisted` reports, and `cost` is the result of `cost`.
    Append { number: u64, batch: Batch, cost: usize },
    /// Drops the entries up to this position.
    Compact(Position),
    /// Tells the log that later batches may need this protocol version.
    UseProtocol(u32),
    /// Reads the entries from this index on, which the node no longer has in memory.
    Read(Index),
    /// Returns a check for each file of the log, for the background verification (`scrub`).
    FileChecks(oneshot::Sender<FileChecks>),
    /// Repairs the damaged file with this id.
    Repair(u64),
    /// Work of the hosted groups.
    #[cfg(feature = "groups")]
    Shared(shared::Job),
}

/// The result of `LogStorage::file_checks`: the id of each file, and the check that reads it.
pub(super) type FileChecks = Vec<(u64, Box<dyn FileCheck>)>;

/// How the log is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// Writes what is queued, and then *seals* the log: marks it as cleanly closed.
    Seal,
    /// Drops what is queued and does not seal, as after a crash.
    Abandon,
}

/// After a log write that took longer than this, the event loop stops writing inline for a while,
/// and leaves the writes to the log thread.
const SLOW: Duration = Duration::from_millis(10);
/// How long inline writes are suspended. The time doubles with each further slow write, up to
/// [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// A write that is faster than this did not wait for a disk.
const INSTANT: Duration = Duration::from_micros(20);
/// From this many queued bytes on, the log thread writes: under load, the event loop has other
/// work. A job that must never run inline is queued as if it had this size.
const MAX_INLINE_BYTES: usize = 64 << 10;
/// The pause before a write that could not get a file is retried.
const RETRY: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
struct State {
    jobs: Vec<Job>,
    /// The request to close the log. From then on, new jobs are dropped.
    close: Option<Close>,
    /// Jobs are queued, but the log thread has not been woken yet.
    asleep: bool,
    /// A write or a poll of the free space is in progress, so the event loop must not write inline.
    writing: bool,
    /// The last write could not get a file, and the log thread has to retry it.
    retries: bool,
    /// When the event loop began the inline write that is in progress.
    inline_since: Option<Instant>,
    /// The total [`cost`] of the queued jobs.
    bytes: usize,
    /// How long the last write took.
    took: Duration,
    /// See [`LogStorage::is_in_memory`].
    in_memory: bool,
    /// Until when inline writes are suspended, after a slow write.
    slow_until: Option<Instant>,
    /// The length of the last such suspension.
    backoff: Duration,
    /// An empty buffer that is reused for the next jobs.
    spare: Vec<Job>,
    /// The emptied list of entries of a written batch, which `append` returns to the node for
    /// reuse.
    spare_entries: Spare<Entry>,
    gauge: Gauge,
}

impl State {
    #[inline]
    fn push(&mut self, job: Job, bytes: usize) {
        if self.close.is_none() {
            // Only the first job of an empty queue needs a wake-up. Later jobs are taken with it.
            self.asleep |= self.jobs.is_empty();
            self.bytes += bytes;
            self.jobs.push(job);
        }
    }

    /// Takes the queued jobs. If there are any, a write is in progress until [`State::written`].
    fn take(&mut self) -> Vec<Job> {
        self.asleep = false;
        self.bytes = 0;
        self.writing = !self.jobs.is_empty();
        self.gauge.taken();
        mem::replace(&mut self.jobs, mem::take(&mut self.spare))
    }

    /// Whether the event loop may write the queued jobs. `idle` means that it has no other work.
    fn can_write_inline(&self, idle: bool) -> bool {
        let is_busy = self.writing || self.retries;
        if self.jobs.is_empty() || is_busy || self.close.is_some() || self.bytes >= MAX_INLINE_BYTES
        {
            return false;
        }
        let slow = || self.slow_until.is_some_and(|until| until > Instant::now());
        // A write that does not wait for a disk costs the loop nothing, and is always allowed. Any
        // other write needs an idle loop, and no recent slow write.
        self.in_memory || self.took < INSTANT || (idle && !slow())
    }

    /// Ends a write, and suspends inline writes if it was slow. `took` is None if the disk had no
    /// work, or the write has failed. `emptied` is the buffer of the jobs.
    fn written(&mut self, took: Option<Duration>, emptied: Vec<Job>) {
        self.writing = false;
        self.inline_since = None;
        self.spare = emptied;

        let Some(took) = took else { return };
        self.took = took;
        if took > SLOW {
            let now = Instant::now();
            // A slow write counts as a repetition until ten times the last suspension has passed
            // since that ended. Repetitions suspend inline writes for 2 s, 4 s, 8 s and so on.
            // After a longer calm, the suspension is 1 s again.
            let again = self.slow_until.is_some_and(|until| now < until + 10 * self.backoff);
            self.backoff = if again { MAX_BACKOFF.min(2 * self.backoff) } else { MIN_BACKOFF };
            self.slow_until = Some(now + self.backoff);
        }
    }
}

/// The queue of the log thread. Pushing never blocks.
#[derive(Debug)]
pub(crate) struct LogQueue {
    state: Mutex<State>,
    wake: Condvar,
    /// Whether the event loop may ever write. See [`LogStorage::is_local`].
    local: bool,
    /// Whether a write takes no time worth measuring. See [`LogStorage::is_in_memory`].
    pub(super) in_memory: bool,
    /// Whether the log keeps nothing, so that no job is queued at all (`LogStorage::is_void`).
    pub(super) is_void: bool,
    /// In the simulator the event loop does every write, and the log thread only closes the log.
    inline_only: bool,
    replica: Arc<ReplicaHandle>,
    /// Measures the other disks and the file descriptors at each poll.
    monitor: Option<Monitor>,
    /// None once the log thread has ended.
    writer: Mutex<Option<Writer>>,
}

impl LogQueue {
    /// Creates the queue. Whenever the log's free space is polled, `monitor` also checks the other
    /// disks and the file descriptors.
    pub(crate) fn new(
        mut log: Box<dyn LogStorage>,
        replica: Arc<ReplicaHandle>,
        monitor: Option<Monitor>,
    ) -> Self {
        let config = &replica.config;
        let has_store = monitor.as_ref().is_some_and(Monitor::watches_store);
        // A durable Store writes to a disk, too, so the log's files must leave the reserve free.
        if has_store {
            log.leave_free(config.disk_reserve);
            // The first poll may come after the first commands, such as a migration.
            if let Some(monitor) = &monitor {
                // `None`: no lack of file descriptors is known.
                monitor.report(None);
            }
        }

        let gauge = Gauge::new(config.disk_reserve, has_store);
        let in_memory = log.is_in_memory();
        let is_void = log.is_void();
        let state = Mutex::new(State {
            // The speed of the disk is unknown, so the first write must not count as instant.
            took: SLOW,
            in_memory,
            backoff: MIN_BACKOFF,
            gauge,
            ..State::default()
        });

        // Even a quick disk can stall, and a thread of the caller's runtime must not wait for it.
        let local = log.is_local() && (config.own_thread || config.durability != Durability::Fsync);
        let writer = Mutex::new(Some(Writer::new(log, replica.inbox.clone())));
        let inline_only = system::is_simulated();
        let wake = Condvar::new();
        Self { state, wake, local, in_memory, is_void, inline_only, replica, monitor, writer }
    }

    /// Queues a batch. After [`LogQueue::wake`] and the sync, `Persisted` follows with its number
    /// or a later one. Returns an empty list, for the entries of a later batch.
    pub(crate) fn append(&self, number: u64, batch: impl Into<Batch>) -> Vec<Entry> {
        let batch = batch.into();
        let cost = cost(&batch);
        let mut state = self.lock();
        // `room` is Some if this batch takes the estimated free space to another level, such as
        // low.
        let room = state.gauge.queued(volume(&batch.entries, cost));
        let spare = state.spare_entries.take();
        state.push(Job::Append { number, batch, cost }, cost);
        drop(state);
        self.report(room);
        spare
    }

    /// Declares that batches queued from now on may need this protocol version.
    pub(crate) fn use_protocol(&self, version: u32) {
        // A new protocol version begins a new file, which the event loop must not wait for.
        self.push(Job::UseProtocol(version), MAX_INLINE_BYTES);
    }

    /// Queues a compaction. Like an append, it starts only after [`LogQueue::wake`].
    pub(crate) fn compact(&self, through: Position) {
        self.push(Job::Compact(through), MAX_INLINE_BYTES);
    }

    /// Queues a read of the entries from this index on. The result is posted as a `LogRead` event.
    pub(crate) fn read(&self, from: Index) {
        self.push(Job::Read(from), MAX_INLINE_BYTES);
    }

    /// Queues a request for the checks of the log's files.
    pub(super) fn file_checks(&self) -> oneshot::Receiver<FileChecks> {
        let (reply, checks) = oneshot::channel();
        if self.is_void {
            let _ = reply.send(Vec::new());
        } else {
            self.push(Job::FileChecks(reply), MAX_INLINE_BYTES);
        }
        checks
    }

    /// Queues the repair of a damaged file. The result is posted as a `Scrub` event.
    pub(super) fn repair(&self, file: u64) {
        self.push(Job::Repair(file), MAX_INLINE_BYTES);
    }

    /// Whether something was queued that the log thread has not been woken for.
    pub(crate) fn is_asleep(&self) -> bool {
        self.lock().asleep
    }

    /// Wakes the log thread for what was queued.
    pub(crate) fn wake(&self) {
        if mem::take(&mut self.lock().asleep) {
            self.wake.notify_one();
        }
    }

    /// Writes the queued jobs on the caller's thread if the disk is fast and the caller is `idle`,
    /// or if writes do not block at all. Returns whether it wrote.
    ///
    /// # Errors
    /// Those of the log, after which nothing more is written; `Internal` if the log panicked.
    pub(crate) fn write_inline(&self, idle: bool) -> Result<bool, Error> {
        let jobs = {
            let mut state = self.lock();
            // The simulator writes everything inline. Otherwise the log must allow inline writes,
            // and the present state must, too.
            let must = self.inline_only && !state.jobs.is_empty() && state.close.is_none();
            if !(must || self.local && state.can_write_inline(idle)) {
                return Ok(false);
            }
            state.inline_since = (!self.in_memory).then(Instant::now);
            state.take()
        };
        self.write(jobs)?;
        Ok(true)
    }

    /// Whether the event loop has been blocked in an inline write for longer than this. Another
    /// thread must check that, because the blocked loop cannot.
    pub(crate) fn is_stuck_inline(&self, limit: Duration) -> bool {
        self.lock().inline_since.is_some_and(|since| since.elapsed() > limit)
    }

    /// Writes these jobs on the caller's thread, and polls the free space if that is due. It also
    /// returns `Ok` if the log could not get a file: the log thread then retries the write. Any
    /// other error closes the queue.
    fn write(&self, mut jobs: Vec<Job>) -> Result<(), Error> {
        let (retried, is_due) = {
            let state = self.lock();
            (state.retries, state.gauge.is_due())
        };

        let written = {
            let mut writer = self.writer();
            let Some(writer) = writer.as_mut() else { return Ok(()) };
            contained(|| {
                let timing = &self.replica.metrics().log_write;
                let took = writer.write(&mut jobs)?;
                if let Some(took) = took {
                    timing.record(took);
                }
                // None: no poll was due. `Some(None)`: the log does not know its free space.
                let found =
                    is_due.then(|| room(&mut *writer.log, &self.replica.host)).transpose()?;
                Ok((took, found, writer.spare.take()))
            })
        };

        match written {
            Ok((took, found, entries)) => {
                let mut state = self.lock();
                state.spare_entries.put(entries);
                state.written(took, jobs);
                state.retries = false;
                let room = found.and_then(|found| state.gauge.record_poll(found));
                drop(state);
                // After a retry has succeeded, the report clears the alarm about file descriptors.
                if is_due || retried {
                    self.measure();
                }
                self.report(room);
            }
            Err(Error::Storage(error)) if error.lacks_file() => self.retry_later(&error, jobs),
            Err(e) => {
                self.close(Close::Abandon);
                return Err(e);
            }
        }
        Ok(())
    }

    /// Polls the free space of an idle log.
    fn poll_space(&self) -> Result<(), Error> {
        {
            let mut state = self.lock();
            if state.writing || !state.jobs.is_empty() {
                state.gauge.postpone();
                return Ok(());
            }
            // The event loop must not wait for this poll, so it counts as a write in progress.
            state.writing = true;
            state.gauge.taken();
        }

        let host = &self.replica.host;
        let found =
            contained(|| self.writer().as_mut().map_or(Ok(None), |w| room(&mut *w.log, host)));
        let mut state = self.lock();
        state.writing = false;
        let room = state.gauge.record_poll(found?);
        drop(state);
        self.measure();
        self.report(room);
        Ok(())
    }

    /// Has the `Monitor` report the other disks and the file descriptors. This must come before the
    /// report of the log's own space: when the node learns that its log lacks space, it asks the
    /// Store for a sync, unless it knows that the disk of the Store is full.
    fn measure(&self) {
        let Some(monitor) = &self.monitor else { return };
        // A log in memory needs no descriptors.
        let has_files = self.lock().gauge.has_disk();
        let lack = has_files.then(vfs::check_descriptors).and_then(Result::err);
        // The descriptors have just run out. Wake the log thread, so that it polls more often.
        if self.lock().gauge.set_out_of_files(lack.is_some()) {
            self.wake.notify_one();
        }
        monitor.report(lack.map(|error| error.to_string()));
    }

    /// Posts a new estimate of the log's free space to the node. None: there is nothing to report.
    fn report(&self, room: Option<FreeSpace>) {
        let Some(room) = room else { return };
        self.replica.inbox.complete(Event::Disk(DiskEvent::FreeSpace(room)));
        if room.is_low() {
            // Space is low: wake the log thread, so that it polls more often from now on.
            self.wake.notify_one();
        }
    }

    /// Stops the log thread. Only the first call has an effect.
    pub(crate) fn close(&self, how: Close) {
        self.lock().close.get_or_insert(how);
        self.wake.notify_one();
    }

    /// Queues a job. With `bytes` of [`MAX_INLINE_BYTES`], only the log thread may run it.
    fn push(&self, job: Job, bytes: usize) {
        if !self.is_void {
            self.lock().push(job, bytes);
        }
    }

    /// Waits for jobs, and polls the free space meanwhile. A request to close is returned together
    /// with the last jobs.
    fn wait(&self) -> Result<(Vec<Job>, Option<Close>), Error> {
        let mut state = self.lock();
        // Sleep until there are jobs, a request to close, or a write to retry. In the simulator,
        // jobs are left to the event loop.
        while (state.jobs.is_empty() || self.inline_only) && state.close.is_none() && !state.retries
        {
            let Some(pause) = state.gauge.pause() else {
                state = self.wake.wait(state).unwrap_or_else(PoisonError::into_inner);
                continue;
            };
            let waited = self.wake.wait_timeout(state, pause);
            let (woken, waited) = waited.unwrap_or_else(PoisonError::into_inner);
            state = woken;
            if waited.timed_out() {
                drop(state);
                self.poll_space()?;
                state = self.lock();
            }
        }

        // Pause before the retry, unless the log is closed meanwhile.
        if state.retries {
            let waited = self.wake.wait_timeout_while(state, RETRY, |state| state.close.is_none());
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        Ok((state.take(), state.close))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn writer(&self) -> MutexGuard<'_, Option<Writer>> {
        lock(&self.writer)
    }
}

/// The bytes of a batch's commands, as they count towards `MAX_INLINE_BYTES` and the size of one
/// write. A batch that resets the log removes files, so it counts as too large for the event loop.
fn cost(batch: &Batch) -> usize {
    let entries: usize = batch.entries.iter().map(|e| e.data.len()).sum();
    entries + if batch.resets() { MAX_INLINE_BYTES } else { 0 }
}

/// The approximate size on disk of a batch with these entries and this `cost`, for the estimate of
/// the free space. It allows 32 bytes of overhead for each entry, and 128 for the batch.
fn volume(entries: &[Entry], cost: usize) -> u64 {
    let contexts: usize = entries.iter().map(|e| e.context.len()).sum();
    (cost + contexts + 32 * entries.len() + 128) as u64
}

/// Starts the log thread.
///
/// # Errors
/// If the thread cannot be spawned.
pub(crate) fn spawn(queue: Arc<LogQueue>) -> std::io::Result<JoinHandle<()>> {
    #[cfg(any(test, feature = "testing"))]
    if queue.inline_only && queue.replica.config.disk_reserve > 0 {
        tokio::spawn(poll_simulated(Arc::downgrade(&queue)));
    }
    tasks::service_thread("raftline-log", move || {
        let ran = run(&queue);
        // Dropping the log releases the directory lock.
        let gone = contained(|| {
            drop(queue.writer().take());
            Ok(())
        });
        if let Err(error) = ran.and(gone) {
            queue.replica.fatal.report(error);
        }
    })
}

/// Polls the free space in place of the log thread, which cannot follow a simulated clock.
#[cfg(any(test, feature = "testing"))]
async fn poll_simulated(queue: std::sync::Weak<LogQueue>) {
    loop {
        tokio::time::sleep(gauge::BUSY_INTERVAL).await;
        let Some(queue) = queue.upgrade().filter(|q| q.lock().close.is_none()) else { return };
        queue.poll_space().unwrap_or_else(|error| queue.replica.fatal.report(error));
    }
}

/// The loop of the log thread. Returns when the queue is closed, or the log has failed.
fn run(queue: &LogQueue) -> Result<(), Error> {
    loop {
        let (jobs, close) = queue.wait()?;
        if close == Some(Close::Abandon) {
            return Ok(());
        }
        queue.write(jobs)?;
        if close == Some(Close::Seal) {
            // Sealing (marking the log as cleanly closed) needs no new file descriptor. Batches
            // that are still unwritten were never acknowledged, so they may be lost.
            let mut writer = queue.writer();
            return contained(|| writer.as_mut().map_or(Ok(()), |writer| writer.log.close()));
        }
    }
}

/// Calls the log, and turns its panic into an error.
fn contained<T>(call: impl FnOnce() -> Result<T, StorageError>) -> Result<T, Error> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(done) => Ok(done?),
        Err(panic) => Err(Error::Internal { part: "log writer", reason: panic_text(&*panic) }),
    }
}

#[cfg(test)]
mod tests;
