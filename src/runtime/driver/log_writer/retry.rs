//! Postpones a write for which the log could not get a file (R5), and reports the cause.
//!
//! A new file of the log needs a file descriptor and disk space. If either is lacking, the write
//! has changed nothing, so the node need not stop. `LogQueue::write` calls `retry_later`, and the
//! log thread repeats the write after a pause, until it succeeds.

use std::mem;

use super::{Job, LogQueue};
use crate::error::StorageError;

impl LogQueue {
    /// Has the log thread repeat the failed write. The `Writer` still holds its jobs, and `emptied`
    /// is the buffer in which they were queued.
    pub(super) fn retry_later(&self, error: &StorageError, emptied: Vec<Job>) {
        let mut state = self.lock();
        state.written(None, emptied);
        let is_first = !mem::replace(&mut state.retries, true);

        if error.is_out_of_files() {
            drop(state);
            if let Some(monitor) = &self.monitor {
                monitor.report(Some(error.to_string()));
            }
        } else {
            // Report 0 free bytes, whatever the disk has: no later write can overtake the failed
            // one, so the node must treat the disk as full.
            let room = state.gauge.record_poll(Some(0));
            drop(state);
            if is_first {
                slog::warn!(
                    self.replica.logger,
                    "the log waits, because its disk is full: free some space"
                );
            }
            self.measure();
            self.report(room);
        }

        self.wake.notify_one();
    }
}
