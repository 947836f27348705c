//! The jobs that wait for the Store.
//!
//! They are done first in, first out, with three exceptions:
//! - A snapshot to install replaces every earlier job that the Store has not begun. The callers of
//!   those commands get `ReplyLost` (R14), and reads are answered after the installation, from the
//!   newer state. So at most one snapshot waits, and only entries above it.
//! - Applies join across the queries between them, because a read may see a newer state (R15).
//! - Queries with `Freshness::Stale` go to the front, and take turns with the other jobs (R15).
//!
//! `Config::max_apply_lag` bounds the entries (R19).
//!
//! The driver pushes the jobs that the replica emits, and the apply task pops them. *Work* is the
//! estimated time that the Store needs for some commands, in seconds. While an overloaded leader
//! holds commands back, a *portion* is the work that one batch should have (R69).

use std::collections::VecDeque;
use std::mem;

use super::batch::{MAX_BATCH, MAX_BATCH_BYTES};
use crate::base::zoo::{self, Bug};
use crate::config::Config;
use crate::consensus::node::effect::{Committed, Estimate, Job};
use crate::consensus::node::event::{
    ComparisonEvent, Digested, Event, Freshness, Read, SnapshotEvent,
};
use crate::types::Index;

/// The most work in a batch while the leader holds commands. It is above one portion, so that a few
/// further commands need no batch of their own.
const MAX_PORTIONS: f32 = 1.25;

/// The queue of one Store.
#[derive(Debug, Default)]
pub(crate) struct JobQueue {
    jobs: VecDeque<Job>,
    /// The index of the newest snapshot to install.
    covered: Index,
    /// Whether the last job was one of stale queries.
    has_served_stale: bool,
    /// The estimate of the newest entry. Its times also hold for older entries.
    estimate: Estimate,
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
    /// `jobs` makes unnecessary. The caller must call [`Superseded::finish`] on the result, after
    /// it has released its locks.
    pub(crate) fn push(&mut self, jobs: impl IntoIterator<Item = Job>) -> Superseded {
        let mut superseded = Vec::new();
        for job in jobs {
            if let Job::Apply(entries) = &job
                && let Some(last) = entries.last()
            {
                self.estimate = last.estimate;
            }

            let Job::Install { meta } = &job else {
                match job {
                    Job::Query(reads) if are_stale(&reads) => self.push_stale(reads),
                    job => self.jobs.push_back(job),
                }
                continue;
            };

            // The snapshot replaces the queued jobs. Queries stay, and run after it.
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

    /// The node sends no stale query while an installation is queued.
    fn push_stale(&mut self, mut reads: Vec<Read>) {
        match self.jobs.front_mut() {
            Some(Job::Query(first)) if are_stale(first) => first.append(&mut reads),
            _ => self.jobs.push_front(Job::Query(reads)),
        }
    }

    /// Takes the next job.
    pub(crate) fn pop(&mut self, config: &Config) -> Option<Job> {
        let is_stale = |job: &Job| matches!(job, Job::Query(reads) if are_stale(reads));
        // A steady stream of stale queries must not stop the applies.
        if self.has_served_stale && self.jobs.len() > 1 && is_stale(&self.jobs[0]) {
            self.jobs.swap(0, 1);
        }

        let mut job = self.jobs.pop_front()?;
        self.has_served_stale = is_stale(&job);
        if let Job::Apply(entries) = &mut job
            && !self.jobs.is_empty()
        {
            self.join_applies(entries, config);
        }
        Some(job)
    }

    /// Adds the next applies to `entries`, up to the size of one batch. The rest stays in the queue,
    /// where a snapshot can replace it.
    ///
    /// A query does not end the batch, or the two would alternate, and each command would pay for a
    /// whole batch. The queries that are passed become the next job, so none is passed twice.
    fn join_applies(&mut self, entries: &mut Vec<Committed>, config: &Config) {
        let size = |entries: &[Committed]| entries.iter().map(|e| e.data.len()).sum::<usize>();
        let work_of = |entries: &[Committed]| {
            entries.iter().map(|e| e.estimate.commands).sum::<f32>() * self.estimate.per_command
        };
        let mut bytes = size(entries);
        let mut work = work_of(entries);
        // Even a stale query waits for the running batch, so that must end well within a timeout.
        let mut max_work = config.request_timeout.as_secs_f32() / 3.;
        // Replies come at the end of a batch, so a long one would fail callers that have waited in
        // the leader's queue for nearly their whole timeout (R69).
        if let Some(portion) = self.estimate.portion {
            max_work = max_work.min(portion * MAX_PORTIONS);
        }
        let mut passed = Vec::new();

        while entries.len() < MAX_BATCH && bytes < MAX_BATCH_BYTES {
            match self.jobs.front_mut() {
                Some(Job::Apply(more)) => {
                    work += work_of(more);
                    if work > max_work {
                        break;
                    }
                    bytes += size(more);
                    entries.append(more);
                }
                Some(Job::Query(reads)) => {
                    // Once a query waits behind the batch, the batch grows by at most a heartbeat
                    // of work.
                    max_work = max_work.min(work + config.heartbeat.as_secs_f32());
                    passed.append(reads);
                }
                _ => break,
            }
            self.jobs.pop_front();
        }
        if !passed.is_empty() {
            self.jobs.push_front(Job::Query(passed));
        }
    }

    /// Takes the queries out of the queue.
    pub(crate) fn take_queries(&mut self) -> VecDeque<Job> {
        let is_query = |job: &Job| matches!(job, Job::Query(_));
        let (queries, others) = mem::take(&mut self.jobs).into_iter().partition(is_query);
        self.jobs = others;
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
                Job::Query(_)
                | Job::Replace { .. }
                | Job::Initialize { .. }
                | Job::DropBackups { .. } => {}
            }
        }
        keep_from
    }
}

fn are_stale(reads: &[Read]) -> bool {
    reads.iter().all(|read| read.freshness == Freshness::Stale)
}

/// Answers the proposers of committed entries that this Store gets as part of a snapshot.
pub(crate) fn skip_covered(entries: impl IntoIterator<Item = Committed>) {
    entries.into_iter().flat_map(|entry| entry.replies).for_each(|reply| reply.leave_to_twin());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::reply::Reply;

    /// A letter is a job: `a` an apply of 30 ms, `q` a query, `s` a stale one, `d` any other.
    fn push(queue: &mut JobQueue, jobs: &str) {
        let query = |freshness| Job::Query(vec![Read::new(None, freshness, Reply::to_nobody())]);
        let entry = || Committed {
            index: 1,
            term: 1,
            time: 0,
            protocol: 3,
            program: 0,
            entropy: None,
            is_suspect: false,
            estimate: Estimate { commands: 3., per_command: 0.01, portion: None },
            data: "a".into(),
            replies: Default::default(),
        };
        drop(queue.push(jobs.chars().map(|letter| match letter {
            'a' => Job::Apply(vec![entry()]),
            'q' => query(Freshness::Linearizable),
            's' => query(Freshness::Stale),
            _ => Job::DropBackups { below: 0 },
        })));
    }

    fn pop(queue: &mut JobQueue) -> Option<String> {
        let letter = |read: &Read| if read.freshness == Freshness::Stale { 's' } else { 'q' };
        Some(match queue.pop(&Config::default())? {
            Job::Apply(entries) => "a".repeat(entries.len()),
            Job::Query(reads) => reads.iter().map(letter).collect(),
            _ => "d".to_owned(),
        })
    }

    fn order(jobs: &str) -> Vec<String> {
        let mut queue = JobQueue::default();
        push(&mut queue, jobs);
        std::iter::from_fn(|| pop(&mut queue)).collect()
    }

    #[test]
    fn r15_a_query_is_passed_once_by_a_heartbeat_of_work_and_never_across_other_jobs() {
        assert_eq!(order("aqaqa"), ["aaa", "qq"]);
        assert_eq!(order("aaqaqaaaaqa"), ["aaaaa", "qq", "aaa", "q"]);
        assert_eq!(order("aqdaq"), ["a", "q", "d", "a", "q"]);
    }

    #[test]
    fn r69_batches_have_about_one_portion_while_the_leader_holds_commands() {
        let mut queue = JobQueue::default();
        push(&mut queue, &"a".repeat(20));
        queue.estimate.portion = Some(0.125);
        assert_eq!(pop(&mut queue).as_deref(), Some("aaaaa"));
    }

    #[test]
    fn r15_stale_queries_pass_the_applies_and_take_turns_with_their_batches() {
        let mut queue = JobQueue::default();
        push(&mut queue, &"a".repeat(100));
        push(&mut queue, "ss");
        assert_eq!(pop(&mut queue).as_deref(), Some("ss"));
        push(&mut queue, "s");
        assert_eq!(pop(&mut queue).as_deref(), Some("aaaa"));
        assert_eq!(pop(&mut queue).as_deref(), Some("s"));
        assert_eq!(pop(&mut queue), Some("a".repeat(55)), "a third of the timeout");
    }
}
