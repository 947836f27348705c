//! The jobs that wait for the Store.
//!
//! They are done first in, first out, with one exception: a snapshot to install replaces every
//! earlier job that the Store has not begun. The callers of those commands get `ReplyLost` (R14),
//! and reads are answered after the installation, from the newer state. So at most one snapshot
//! waits, and only entries above it. `Config::max_apply_lag` bounds the entries (R19).

use std::collections::VecDeque;
use std::mem;

use super::batch::{MAX_BATCH, MAX_BATCH_BYTES};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::effect::{Committed, Job};
use crate::consensus::node::event::{ComparisonEvent, Digested, Event, SnapshotEvent};
use crate::types::Index;

/// The queue of one Store.
#[derive(Debug, Default)]
pub(crate) struct JobQueue {
    jobs: VecDeque<Job>,
    /// The index of the newest snapshot to install.
    covered: Index,
}

/// Queued jobs that a newer snapshot has made unnecessary. [`Superseded::finish`] wakes their
/// callers, so it must not be called under a lock.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct Superseded {
    jobs: Vec<Job>,
    by: Index,
}

impl JobQueue {
    /// Adds all jobs in one call, so that the Store does not start a job that a snapshot later in
    /// `jobs` makes unnecessary. Returns the superseded jobs.
    pub(crate) fn push(&mut self, jobs: impl IntoIterator<Item = Job>) -> Superseded {
        let mut superseded = Vec::new();
        for job in jobs {
            let Job::Install { meta } = &job else {
                self.jobs.push_back(job);
                continue;
            };
            self.covered = meta.position.index;
            let stays = |job: &Job| matches!(job, Job::Query(_) | Job::DropBackups { .. });
            let (kept, dropped): (VecDeque<_>, VecDeque<_>) =
                mem::take(&mut self.jobs).into_iter().partition(stays);
            superseded.extend(dropped);
            self.jobs = kept;
            self.jobs.push_front(job);
            if zoo::has(Bug::ReadBeforeInstall) {
                self.jobs.rotate_left(1);
            }
        }
        Superseded { jobs: superseded, by: self.covered }
    }

    /// Takes the next job. Joins neighbouring `Job::Apply`s up to the size of one batch, and leaves
    /// the rest in the queue, where a snapshot can replace it.
    pub(crate) fn pop(&mut self) -> Option<Job> {
        let size = |entries: &[Committed]| entries.iter().map(|e| e.data.len()).sum::<usize>();
        let mut first = self.jobs.pop_front();
        if let Some(Job::Apply(entries)) = &mut first {
            let mut bytes = size(entries);
            while entries.len() < MAX_BATCH && bytes < MAX_BATCH_BYTES {
                let Some(Job::Apply(more)) = self.jobs.front_mut() else { break };
                bytes += size(more);
                entries.append(more);
                self.jobs.pop_front();
            }
        }
        first
    }

    /// Takes the queries out of the queue.
    pub(crate) fn take_queries(&mut self) -> VecDeque<Job> {
        let queries;
        (queries, self.jobs) =
            mem::take(&mut self.jobs).into_iter().partition(|job| matches!(job, Job::Query(_)));
        queries
    }

    /// Whether a snapshot above this index was queued.
    pub(crate) fn covers(&self, index: Index) -> bool {
        self.covered > index
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter()
    }
}

impl Superseded {
    /// Answers the proposers of the superseded entries, and reports each snapshot that will not be
    /// taken. If a snapshot restore was superseded, returns the index below which snapshot files
    /// can be deleted. That is safe because the newer snapshot is already durably recorded.
    pub(crate) fn finish(self, mut report: impl FnMut(Event)) -> Option<Index> {
        let mut keep_from = None;
        for job in self.jobs {
            match job {
                Job::Apply(entries) => skip_covered(entries),
                Job::Capture { .. } | Job::Sync { .. } => {
                    report(Event::Snapshot(SnapshotEvent::CaptureReplaced))
                }
                Job::Digest { round, .. } => {
                    report(Event::Comparison(ComparisonEvent::Digested {
                        round,
                        digested: Digested::Superseded,
                    }));
                }
                Job::Keep { .. } => report(Event::Comparison(ComparisonEvent::Kept(false))),
                Job::Install { .. } => keep_from = Some(self.by),
                Job::Query(_) | Job::Replace { .. } | Job::DropBackups { .. } => {}
            }
        }
        keep_from
    }
}

/// Answers the proposers of committed entries that this Store gets as part of a snapshot.
pub(crate) fn skip_covered(entries: impl IntoIterator<Item = Committed>) {
    entries.into_iter().flat_map(|entry| entry.replies).for_each(|reply| reply.leave_to_twin());
}
