//! Runs the jobs of the log in order, with as few syncs as possible.
//!
//! `LogQueue` calls `Writer::write`, on the log thread or on that of the event loop.
//!
//! Invariant: a job that fails stays first in the queue, so that a retry skips and repeats nothing.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Job, contained};
use crate::base::tasks;
use crate::consensus::node::event::Event;
use crate::consensus::node::scrub_io::{FileId, Report};
use crate::error::StorageError;
use crate::runtime::driver::inbox::Inbox;
use crate::storage::log::{LogBatch, LogStorage, MAX_WRITE_BYTES};
use crate::types::spare::Spare;
use crate::types::{Entry, Index};

#[derive(Debug)]
pub(super) struct Writer {
    pub(super) log: Box<dyn LogStorage>,
    inbox: Arc<Inbox>,
    jobs: VecDeque<Job>,
    /// The batches of the next write.
    batches: Vec<LogBatch>,
    /// The size of the next write.
    bytes: usize,
    /// The number of the last batch in the next write.
    last: Option<u64>,
    /// The emptied list of entries of a written batch, which the node reuses.
    pub(super) spare: Spare<Entry>,
    /// The part of the next write that belongs to hosted groups.
    #[cfg(feature = "groups")]
    shared: super::shared::Part,
}

impl Writer {
    pub(super) fn new(log: Box<dyn LogStorage>, inbox: Arc<Inbox>) -> Self {
        Self {
            log,
            inbox,
            jobs: VecDeque::new(),
            batches: Vec::new(),
            bytes: 0,
            last: None,
            spare: Spare::default(),
            #[cfg(feature = "groups")]
            shared: Default::default(),
        }
    }

    /// Runs the jobs left over from a failed write, then these. Returns how long the disk took, if
    /// it had to do anything.
    pub(super) fn write(&mut self, jobs: &mut Vec<Job>) -> Result<Option<Duration>, StorageError> {
        let start = Instant::now();
        let mut wrote = false;

        if self.jobs.is_empty() {
            // Exchanging the two buffers avoids a copy, and keeps the capacity of both.
            let emptied = mem::replace(&mut self.jobs, mem::take(jobs).into());
            *jobs = emptied.into();
        } else {
            self.jobs.extend(jobs.drain(..));
        }

        while let Some(next) = self.jobs.front() {
            // A compaction or a new protocol version must not overtake the earlier batches.
            let follows_write = matches!(next, Job::Compact(_) | Job::UseProtocol(_));
            if follows_write || self.bytes as u64 >= MAX_WRITE_BYTES {
                wrote |= self.flush()?;
            }

            match self.jobs.pop_front() {
                // Batches are only collected here, so that all waiting batches share one sync.
                Some(Job::Append { number, batch, cost }) => {
                    let batch = LogBatch::from(batch);
                    // An empty batch needs no write, but the node still waits for its number.
                    self.last = Some(number);
                    self.bytes += cost;
                    if !batch.is_empty() {
                        self.batches.push(batch);
                    }
                }
                Some(Job::Compact(through)) => {
                    let compacted = self.log.compact(through);
                    if compacted.is_err() {
                        self.jobs.push_front(Job::Compact(through));
                    }
                    compacted?;
                }
                Some(Job::Read(from)) => self.read(from),
                // The send fails only if the scrub was cancelled.
                Some(Job::FileChecks(reply)) => drop(reply.send(self.log.file_checks())),
                Some(Job::Repair(id)) => {
                    let repaired = self.log.repair(id);
                    if repaired.is_err() {
                        self.jobs.push_front(Job::Repair(id));
                    }
                    let state = repaired?;
                    let file = FileId::Log(id);
                    self.inbox.complete(Event::Scrub(Report::Repair { file, state }));
                }
                Some(Job::UseProtocol(version)) => self.log.use_protocol(version),
                #[cfg(feature = "groups")]
                Some(Job::Shared(job)) => self.bytes += self.shared.take(job, &mut *self.log)?,
                None => {}
            }
        }

        wrote |= self.flush()?;
        Ok(wrote.then(|| start.elapsed()))
    }

    /// Reads entries back on another thread, so that no write waits for the read.
    fn read(&mut self, from: Index) {
        let read = self.log.read_back(from);
        let inbox = self.inbox.clone();
        let work = move || {
            // A log that cannot read entries back returns no function, and the result is then
            // empty.
            let entries = read.map_or(Ok(Vec::new()), contained);
            inbox.complete(Event::LogRead(from, entries.map_err(|error| error.to_string())));
        };
        if let Err(error) = tasks::thread("raftline-read", work) {
            self.inbox.complete(Event::LogRead(from, Err(error.to_string())));
        }
    }

    /// Writes the collected batches. Returns whether there were any.
    fn flush(&mut self) -> Result<bool, StorageError> {
        // If hosted groups have something to write, their write includes these batches.
        #[cfg(feature = "groups")]
        let is_written = self.shared.flush(&mut *self.log, &self.batches)?;
        #[cfg(not(feature = "groups"))]
        let is_written = false;
        let wrote = is_written || !self.batches.is_empty();
        if wrote && !is_written {
            // The call returns once the batches are durable (R1). After an error they stay
            // collected, for the retry.
            self.log.append(&self.batches)?;
            if let Some(batch) = self.batches.last_mut() {
                self.spare.put(mem::take(&mut batch.entries));
            }
        }

        self.batches.clear();
        self.bytes = 0;
        // Batches are written in order, so the last number also reports all earlier batches.
        if let Some(number) = self.last.take() {
            self.inbox.complete(Event::Persisted { number });
        }
        Ok(wrote)
    }
}
