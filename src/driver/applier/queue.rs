//! The jobs that wait for the Store. The event loop pushes them, and the apply task takes them.
//!
//! Invariants:
//! - first in, first out, with one exception: a snapshot to install replaces every job below it that the
//!   Store has not begun. The callers of those commands are told that a snapshot covers the entry (R14);
//!   reads are answered after the installation, from the newer state;
//! - so at most one snapshot waits, and only entries above it. `Config::max_apply_lag` bounds how many
//!   entries the node hands out (R19);
//! - pushing never blocks, and wakes the task only if the queue was empty;
//! - [`StoreQueue::push`] drops jobs after [`StoreQueue::close`]. The task still takes the earlier ones.

use std::collections::VecDeque;
use std::mem;
use std::sync::{Mutex, MutexGuard};

use tokio::sync::Notify;
use tokio::time::Instant;

use crate::lock::lock;
use crate::node::effect::{Committed, Job};
use crate::replica::batch::{MAX_BATCH, MAX_BATCH_BYTES};
use crate::types::Index;

#[derive(Debug, Default)]
pub(crate) struct StoreQueue {
    state: Mutex<State>,
    wake: Notify,
}

#[derive(Debug, Default)]
struct State {
    jobs: VecDeque<Job>,
    /// The index of the last snapshot to install.
    covered: Index,
    /// Entries and bytes of them that were pushed and are neither applied nor replaced.
    lag: (u64, u64),
    /// Since when something waits and nothing was taken.
    since: Option<Instant>,
    closed: bool,
}

/// What a job took the place of.
#[derive(Debug, Default)]
pub(crate) struct Replaced {
    /// Snapshots of the Store that will not be taken.
    pub(crate) captures: usize,
    /// Snapshots that will not be restored.
    pub(crate) installs: usize,
}

impl StoreQueue {
    /// Adds these, all at once: the Store begins none that another one of them replaces.
    pub(crate) fn push(&self, jobs: impl IntoIterator<Item = Job>) -> Replaced {
        let mut replaced = Vec::new();
        let mut state = self.lock();
        let was_empty = state.jobs.is_empty();
        for job in jobs {
            if state.closed {
                replaced.push(job);
            } else {
                state.put(job, &mut replaced);
            }
        }
        if state.closed {
            drop(state);
            return Replaced::default();
        }
        if was_empty && !state.jobs.is_empty() {
            state.since = Some(Instant::now());
        }
        drop(state);
        if was_empty {
            self.wake.notify_one();
        }
        self.replace(replaced)
    }

    fn replace(&self, jobs: Vec<Job>) -> Replaced {
        let mut out = Replaced::default();
        for job in jobs {
            match job {
                Job::Apply(entries) => self.cover(entries),
                Job::Capture { .. } | Job::Sync { .. } => out.captures += 1,
                Job::Install { .. } => out.installs += 1,
                Job::Query(_) | Job::Replace { .. } | Job::DropBackups { .. } => {}
            }
        }
        out
    }

    /// Answers the proposers of entries that will not be applied here, because a snapshot holds them.
    pub(crate) fn cover(&self, entries: impl IntoIterator<Item = Committed>) {
        for entry in entries {
            self.done(1, entry.data.len());
            for reply in entry.replies {
                // The entry is committed, so the snapshot holds its effect.
                reply.leave_to_twin();
            }
        }
    }

    /// Whether a snapshot above this index waits to be installed.
    pub(crate) fn covers(&self, index: Index) -> bool {
        self.lock().covered > index
    }

    /// So much was applied, or will not be.
    pub(crate) fn done(&self, entries: usize, bytes: usize) {
        let lag = &mut self.lock().lag;
        lag.0 = lag.0.saturating_sub(entries as u64);
        lag.1 = lag.1.saturating_sub(bytes as u64);
    }

    /// Waits for the next job; None when the queue is closed and empty. Joins neighbouring `Job::Apply`s
    /// up to the size of one batch, and leaves the rest in the queue, where a snapshot can replace it.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub(crate) async fn next(&self) -> Option<Job> {
        loop {
            let woken = self.wake.notified();
            {
                let mut state = self.lock();
                if let Some(job) = state.take() {
                    return Some(job);
                }
                if state.closed {
                    return None;
                }
            }
            woken.await;
        }
    }

    /// Since when something waits although nothing was taken.
    pub(crate) fn waits_since(&self) -> Option<Instant> {
        self.lock().since
    }

    #[cfg(test)]
    pub(crate) fn lag(&self) -> (u64, u64) {
        self.lock().lag
    }

    /// Takes nothing more; what is there will still be taken.
    pub(crate) fn close(&self) {
        self.lock().closed = true;
        self.wake.notify_one();
    }

    /// Closes it and gives back what nobody will take.
    pub(crate) fn close_and_clear(&self) -> VecDeque<Job> {
        let mut state = self.lock();
        (state.closed, state.since) = (true, None);
        mem::take(&mut state.jobs)
    }

    /// Whether the node stops.
    pub(crate) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl State {
    fn put(&mut self, job: Job, replaced: &mut Vec<Job>) {
        match &job {
            Job::Apply(entries) => self.count(entries),
            Job::Install { meta } => {
                self.covered = meta.position.index;
                // Only the jobs stay that change no Store.
                let before = mem::take(&mut self.jobs).into_iter();
                let (reads, rest): (Vec<Job>, Vec<Job>) =
                    before.partition(|j| matches!(j, Job::Query(_) | Job::DropBackups { .. }));
                replaced.extend(rest);
                self.jobs.push_back(job);
                self.jobs.extend(reads);
                return;
            }
            Job::Query(_)
            | Job::Capture { .. }
            | Job::Sync { .. }
            | Job::Replace { .. }
            | Job::DropBackups { .. } => {}
        }
        self.jobs.push_back(job);
    }

    fn count(&mut self, entries: &[Committed]) {
        self.lag.0 += entries.len() as u64;
        self.lag.1 += entries.iter().map(|e| e.data.len() as u64).sum::<u64>();
    }

    fn take(&mut self) -> Option<Job> {
        let mut first = self.jobs.pop_front();
        if let Some(Job::Apply(entries)) = &mut first {
            let mut bytes: usize = entries.iter().map(|e| e.data.len()).sum();
            while entries.len() < MAX_BATCH && bytes < MAX_BATCH_BYTES {
                let Some(Job::Apply(more)) = self.jobs.front_mut() else { break };
                bytes += more.iter().map(|e| e.data.len()).sum::<usize>();
                entries.append(more);
                self.jobs.pop_front();
            }
        }
        self.since = (!self.jobs.is_empty()).then(Instant::now);
        first
    }
}
