//! The jobs of the log that belong to hosted groups. Their records share the write and the sync of
//! whatever else is queued.
//!
//! With many groups, all replicas of a node write to one *shared log*. The event loop queues their
//! records with `push_shared`, and the `Writer` collects them in a `Part` until its next write.

use std::fmt;

use super::{LogQueue, MAX_INLINE_BYTES, volume};
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::shared::{Record, SharedLog};
use crate::storage::log::{LogBatch, LogStorage};

/// Work on the log's thread. An error stops the node.
pub(crate) type Work = Box<dyn FnOnce(&mut dyn SharedLog) -> Result<(), StorageError> + Send>;

/// Work for the log, in the order in which it was queued.
pub(crate) enum Job {
    /// Makes the records durable, and then calls the function.
    Write(Vec<Record>, Box<dyn FnOnce() + Send>),
    /// Runs the function without waiting for earlier writes, so it may not see their records.
    Run(Work),
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Write(records, _) => write!(f, "Write({} records)", records.len()),
            Self::Run(_) => f.write_str("Run"),
        }
    }
}

impl LogQueue {
    /// Queues a job. Only the event loop may call this, as for every other job.
    pub(crate) fn push_shared(&self, job: Job) {
        let bytes = if let Job::Write(records, _) = &job { size_of_all(records) } else { 0 };
        let room = self.lock().gauge.queued(bytes);
        // All groups would wait for an inline write, so the log's thread does it.
        self.push(super::Job::Shared(job), MAX_INLINE_BYTES);
        self.report(room);
    }
}

/// The approximate size of these records on disk, in bytes.
fn size_of_all(records: &[Record]) -> u64 {
    let size = |record: &Record| match record {
        Record::Create { first: batch, .. } => volume(&batch.entries, 0),
        Record::Append { batch, file, .. } => {
            let data = batch.entries.iter().map(|entry| &entry.data).chain(file);
            volume(&batch.entries, data.map(|bytes| bytes.len()).sum())
        }
        Record::Compact { .. } | Record::Dropping { .. } | Record::Dropped { .. } => 32,
    };
    records.iter().map(size).sum()
}

/// The records of the next write, and the functions to call after it.
#[derive(Default)]
pub(super) struct Part {
    records: Vec<Record>,
    done: Vec<Box<dyn FnOnce() + Send>>,
}

impl fmt::Debug for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Part({} records)", self.records.len())
    }
}

impl Part {
    /// Runs a job, or adds it to the next write. Returns the bytes that it has added.
    pub(super) fn take(
        &mut self,
        job: Job,
        log: &mut dyn LogStorage,
    ) -> Result<usize, StorageError> {
        match job {
            Job::Write(mut records, done) => {
                let bytes = size_of_all(&records);
                self.records.append(&mut records);
                self.done.push(done);
                Ok(usize::try_from(bytes).unwrap_or(usize::MAX / 2))
            }
            Job::Run(work) => work(shared(log)?).map(|()| 0),
        }
    }

    /// Writes the records together with these batches of group 0. Does nothing, and returns false,
    /// if there are no records.
    #[inline]
    pub(super) fn flush(
        &mut self,
        log: &mut dyn LogStorage,
        own: &[LogBatch],
    ) -> Result<bool, StorageError> {
        if self.done.is_empty() {
            return Ok(false);
        }

        if zoo::has(Bug::SharedAckEarly) && self.records.len() < 3 && own.is_empty() {
            self.done.drain(..).for_each(|done| done());
            return Ok(true);
        }
        shared(log)?.append_all(own, &self.records)?;
        self.records.clear();
        self.done.drain(..).for_each(|done| done());
        Ok(true)
    }
}

fn shared(log: &mut dyn LogStorage) -> Result<&mut dyn SharedLog, StorageError> {
    let single = || StorageError::Contract("it holds only one group".to_owned());
    log.shared().map(|shared| shared.0).ok_or_else(single)
}
