//! Postpones a write for which the log could not get a file (R5), and reports the cause.

use std::mem;

use super::{Job, LogQueue};
use crate::error::StorageError;

impl LogQueue {
    /// The writer keeps the jobs, and `emptied` is their buffer.
    pub(super) fn retry_later(&self, error: &StorageError, emptied: Vec<Job>) {
        let mut state = self.lock();
        state.written(None, emptied);
        let is_first = !mem::replace(&mut state.retries, true);
        if error.is_out_of_files() {
            drop(state);
            self.monitor.iter().for_each(|monitor| monitor.report(Some(error.to_string())));
        } else {
            // Whatever is free, no other write can pass this one.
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
