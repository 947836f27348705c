//! The log thread: owns the log, takes everything that is queued, writes and syncs it as one, or
//! in groups when it is much.
//!
//! A write that nothing else has to wait for is done by the event loop itself, where that is
//! quick: on a follower, two of the hand-overs between threads that make up the latency of a
//! lone client. Invariants:
//! - batches reach the log in the order in which they were queued, and `Persisted` names the last
//!   one of a synced group, through the inbox, whoever wrote it;
//! - a compaction runs after every batch queued before it (R10: the snapshot's record first), and
//!   on the log thread;
//! - after an error nothing is written any more, ever: the node stops (R5). Only a write that found no free
//!   file descriptor is retried, because it has changed nothing;
//! - the queue is bounded: proposals by their permits, appends of a leader by `max_apply_lag` (R19).
//!
//! It also tells the node how much room the disk has left ([`gauge`]).

mod gauge;
mod writer;

use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use metrics::Histogram;

use self::gauge::Gauge;
use self::writer::Writer;
use super::inbox::Inbox;
use super::resources::Monitor;
use super::shared::Shared;
use crate::error::{Error, StorageError};
use crate::lock::lock;
use crate::log::{LogBatch, LogStorage, Room};
use crate::node::event::Event;
use crate::store::panic_text;
use crate::tasks;
use crate::types::{Index, Position};
use crate::vfs;

/// Work for the log.
#[derive(Debug)]
enum Job {
    Append { number: u64, batch: LogBatch },
    Compact(Position),
    UseProtocol(u32),
    Read(Index),
}

/// How the log ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// Writes what is queued, then seals.
    Seal,
    /// Drops what is queued and does not seal, as after a crash.
    Abandon,
}

/// A write that took longer than this is not for the event loop.
const SLOW: Duration = Duration::from_millis(10);
/// So long after a slow write the log thread does them all; longer each time, up to the second.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// A write that is quicker than this waits for no disk.
const INSTANT: Duration = Duration::from_micros(20);
/// Bytes of entries that are not for the event loop: there is load, and it has more to do.
const MAX_INLINE_BYTES: usize = 64 << 10;
/// The pause before a write that found no free file descriptor is retried.
const RETRY: Duration = Duration::from_millis(200);

#[derive(Debug)]
struct State {
    jobs: Vec<Job>,
    close: Option<Close>,
    /// Jobs are there, and the thread may be waiting.
    asleep: bool,
    /// Somebody writes what was taken; nothing else may be written before that is done.
    writing: bool,
    /// The last write found no free file descriptor, and the log thread has to retry it.
    retries: bool,
    /// Since when the event loop does.
    inline_since: Option<Instant>,
    /// What the jobs cost.
    bytes: usize,
    /// How long the last write took.
    took: Duration,
    slow_until: Option<Instant>,
    backoff: Duration,
    /// Emptied, for the next jobs.
    spare: Vec<Job>,
    gauge: Gauge,
}

impl State {
    fn take(&mut self) -> Vec<Job> {
        (self.asleep, self.bytes) = (false, 0);
        self.writing = !self.jobs.is_empty();
        self.gauge.taken();
        mem::replace(&mut self.jobs, mem::take(&mut self.spare))
    }

    /// Whether the event loop may write what is queued: `idle` when nothing waits for it.
    fn can_write_inline(&self, idle: bool) -> bool {
        let is_busy = self.writing || self.retries;
        if self.jobs.is_empty() || is_busy || self.close.is_some() || self.bytes >= MAX_INLINE_BYTES
        {
            return false;
        }
        let slow = || self.slow_until.is_some_and(|until| until > Instant::now());
        self.took < INSTANT || (idle && !slow())
    }

    fn written(&mut self, took: Option<Duration>, emptied: Vec<Job>) {
        (self.writing, self.inline_since, self.spare) = (false, None, emptied);
        let Some(took) = took else { return };
        self.took = took;
        if took > SLOW {
            let now = Instant::now();
            let again = self.slow_until.is_some_and(|until| now < until + 10 * self.backoff);
            self.backoff = if again { MAX_BACKOFF.min(2 * self.backoff) } else { MIN_BACKOFF };
            self.slow_until = Some(now + self.backoff);
        }
    }
}

/// The way to the log; pushing never blocks.
#[derive(Debug)]
pub(crate) struct LogQueue {
    state: Mutex<State>,
    wake: Condvar,
    /// Whether the event loop may ever write. See [`LogStorage::is_local`].
    local: bool,
    timing: Histogram,
    inbox: Arc<Inbox>,
    monitor: Option<Monitor>,
    /// None once the log thread has ended.
    writer: Mutex<Option<Writer>>,
}

impl LogQueue {
    pub(crate) fn new(log: Box<dyn LogStorage>, inbox: Arc<Inbox>) -> Self {
        let state = State {
            jobs: Vec::new(),
            close: None,
            asleep: false,
            writing: false,
            retries: false,
            inline_since: None,
            bytes: 0,
            took: SLOW,
            slow_until: None,
            backoff: MIN_BACKOFF,
            spare: Vec::new(),
            gauge: Gauge::default(),
        };
        let local = log.is_local();
        let writer = Writer::new(log, inbox.clone());
        Self {
            state: Mutex::new(state),
            wake: Condvar::new(),
            local,
            timing: Histogram::noop(),
            inbox,
            monitor: None,
            writer: Mutex::new(Some(writer)),
        }
    }

    /// Tells the node how much room the log has beside this reserve; 0: nothing is reported.
    pub(crate) fn with_reserve(self, reserve: u64) -> Self {
        self.lock().gauge = Gauge::new(reserve);
        self
    }

    /// Measures the other resources together with the log. Call it after [`LogQueue::with_reserve`].
    pub(crate) fn monitored(self, monitor: Monitor) -> Self {
        if let Some(reserve) = monitor.store_reserve() {
            self.lock().gauge.share_with_store();
            self.writer().iter_mut().for_each(|writer| writer.log.leave_free(reserve));
        }
        Self { monitor: Some(monitor), ..self }
    }

    /// If `only` is true, leaves every write to the log thread, however quick the last one was.
    pub(crate) fn on_its_thread(self, only: bool) -> Self {
        Self { local: self.local && !only, ..self }
    }

    /// Records how long each write takes.
    pub(crate) fn timed(self, timing: Histogram) -> Self {
        Self { timing, ..self }
    }

    /// Queues a batch; `Persisted` with its number, or a later one, follows, once
    /// [`LogQueue::wake`] was called.
    pub(crate) fn append(&self, number: u64, batch: LogBatch) {
        let bytes = cost(&batch);
        let room = self.lock().gauge.queued(volume(&batch, bytes));
        self.push(Job::Append { number, batch }, bytes);
        self.report(room);
    }

    /// What is queued from now on may need this protocol version.
    pub(crate) fn use_protocol(&self, version: u32) {
        // It begins a new file, which the event loop must not wait for.
        self.push(Job::UseProtocol(version), MAX_INLINE_BYTES);
    }

    /// Queues a compaction, which waits for [`LogQueue::wake`], too.
    pub(crate) fn compact(&self, through: Position) {
        self.push(Job::Compact(through), MAX_INLINE_BYTES);
    }

    /// Queues a read of entries; `LogRead` follows.
    pub(crate) fn read(&self, from: Index) {
        self.push(Job::Read(from), MAX_INLINE_BYTES);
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

    /// Writes what is queued on the caller's thread, if that is quick, and if the caller has
    /// nothing else to do (`idle`) or need not wait at all; whether it did.
    ///
    /// # Errors
    /// Those of the log, which is not written any more; `Internal` when it panicked.
    pub(crate) fn write_here(&self, idle: bool) -> Result<bool, Error> {
        let jobs = {
            let mut state = self.lock();
            if !self.local || !state.can_write_inline(idle) {
                return Ok(false);
            }
            state.inline_since = Some(Instant::now());
            state.take()
        };
        self.write(jobs)?;
        Ok(true)
    }

    /// Whether the event loop has been waiting for a write of its own for longer than this. It
    /// cannot say so itself.
    pub(crate) fn holds_up(&self, limit: Duration) -> bool {
        self.lock().inline_since.is_some_and(|since| since.elapsed() > limit)
    }

    fn write(&self, mut jobs: Vec<Job>) -> Result<(), Error> {
        let (retried, is_due) = {
            let state = self.lock();
            (state.retries, state.gauge.is_due())
        };
        let written = {
            let mut writer = self.writer();
            let Some(writer) = writer.as_mut() else { return Ok(()) };
            contained(|| {
                let took = writer.write(&mut jobs)?.inspect(|took| self.timing.record(*took));
                let found = if is_due { Some(writer.log.room()?) } else { None };
                Ok((took, found))
            })
        };
        match written {
            Ok((took, found)) => {
                let mut state = self.lock();
                state.written(took, jobs);
                state.retries = false;
                let room = found.and_then(|found| state.gauge.record_poll(found));
                drop(state);
                if is_due || retried {
                    self.measure();
                }
                self.report(room);
            }
            Err(Error::Storage(error)) if error.is_out_of_files() => {
                let mut state = self.lock();
                state.written(None, jobs);
                state.retries = true;
                drop(state);
                self.monitor.iter().for_each(|monitor| monitor.report(Some(error.to_string())));
                self.wake.notify_one();
            }
            Err(e) => {
                self.close(Close::Abandon);
                return Err(e);
            }
        }
        Ok(())
    }

    /// Asks an idle log how much room it has.
    fn poll_space(&self) -> Result<(), Error> {
        {
            let mut state = self.lock();
            if state.writing || !state.jobs.is_empty() {
                state.gauge.postpone();
                return Ok(());
            }
            // The event loop must not wait for this.
            state.writing = true;
            state.gauge.taken();
        }
        let found =
            contained(|| self.writer().as_mut().map_or(Ok(None), |writer| writer.log.room()));
        let mut state = self.lock();
        state.writing = false;
        let room = state.gauge.record_poll(found?);
        drop(state);
        self.measure();
        self.report(room);
        Ok(())
    }

    /// Reports the resources besides the log. This goes first: when the node learns that its log lacks space, it
    /// asks the Store for a sync, unless it knows that the disk of the Store is full.
    fn measure(&self) {
        let Some(monitor) = &self.monitor else { return };
        // A log in memory needs no descriptors.
        let has_files = self.lock().gauge.has_disk();
        let lack = has_files.then(vfs::check_descriptors).and_then(Result::err);
        if self.lock().gauge.set_out_of_files(lack.is_some()) {
            self.wake.notify_one();
        }
        monitor.report(lack.map(|error| error.to_string()));
    }

    fn report(&self, room: Option<Room>) {
        let Some(room) = room else { return };
        self.inbox.complete(Event::Room(room));
        if room.is_short() {
            // The log thread looks more often from now on.
            self.wake.notify_one();
        }
    }

    /// Ends the log thread; the first order counts.
    pub(crate) fn close(&self, how: Close) {
        self.lock().close.get_or_insert(how);
        self.wake.notify_one();
    }

    fn push(&self, job: Job, bytes: usize) {
        let mut state = self.lock();
        if state.close.is_some() {
            return;
        }
        state.asleep |= state.jobs.is_empty();
        state.bytes += bytes;
        state.jobs.push(job);
    }

    /// Waits for work; the order to close comes with the last of it. Meanwhile it looks after the room
    /// on the disk.
    fn wait(&self) -> Result<(Vec<Job>, Option<Close>), Error> {
        let mut state = self.lock();
        while state.jobs.is_empty() && state.close.is_none() && !state.retries {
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

/// What a batch counts for; a reset removes files.
fn cost(batch: &LogBatch) -> usize {
    let entries: usize = batch.entries.iter().map(|e| e.data.len()).sum();
    entries + if batch.reset.is_some() { MAX_INLINE_BYTES } else { 0 }
}

/// Bytes of a batch on the disk, about: entries and records beside their data.
fn volume(batch: &LogBatch, cost: usize) -> u64 {
    let contexts: usize = batch.entries.iter().map(|e| e.context.len()).sum();
    (cost + contexts + 32 * batch.entries.len() + 128) as u64
}

/// Starts the log thread.
///
/// # Errors
/// When the operating system gives no thread.
pub(crate) fn spawn(queue: Arc<LogQueue>, shared: Arc<Shared>) -> std::io::Result<JoinHandle<()>> {
    tasks::thread("raftline-log", move || {
        let ran = run(&queue);
        // The directory's lock goes with the log.
        let gone = contained(|| {
            drop(queue.writer().take());
            Ok(())
        });
        if let Err(error) = ran.and(gone) {
            shared.fatal.report(error);
        }
    })
}

fn run(queue: &LogQueue) -> Result<(), Error> {
    loop {
        let (jobs, close) = queue.wait()?;
        if close == Some(Close::Abandon) {
            return Ok(());
        }
        queue.write(jobs)?;
        if close == Some(Close::Seal) {
            // A seal needs no new file. What could not be written was never acknowledged.
            let mut writer = queue.writer();
            return contained(|| writer.as_mut().map_or(Ok(()), |writer| writer.log.close()));
        }
    }
}

fn contained<T>(call: impl FnOnce() -> Result<T, StorageError>) -> Result<T, Error> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(done) => Ok(done?),
        Err(panic) => Err(Error::Internal { part: "log writer", reason: panic_text(&*panic) }),
    }
}

#[cfg(test)]
mod tests;
