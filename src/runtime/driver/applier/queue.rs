//! Shares a [`JobQueue`] between the event loop, which pushes, and the apply task, which takes.
//!
//! Pushing never blocks, and wakes the task only if the queue was empty. Jobs that are pushed after
//! [`ApplyQueue::close`] are dropped; the task still takes the earlier ones.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::mem;
use std::sync::{Mutex, MutexGuard};
use std::task::{Poll, Waker};

use tokio::time::Instant;

use crate::base::lock::lock;
use crate::config::Config;
use crate::consensus::node::effect::{Committed, Job};
use crate::consensus::replica::job_queue::{JobQueue, Superseded};
use crate::types::Index;

/// The largest capacity of a spare list of entries. A longer list is freed, because thousands of
/// idle groups may each keep one.
const MAX_SPARE: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct ApplyQueue {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    jobs: JobQueue,
    /// When the queue last made progress. None if it is empty.
    since: Option<Instant>,
    /// Whether the task is working on a job.
    is_working: bool,
    closed: bool,
    /// Wakes the task, while it waits.
    waker: Option<Waker>,
    /// The emptied list of the last small apply, on its way back to the node.
    spare: Vec<Committed>,
    /// While the Store waits for disk space: the queries, which overtake the other jobs.
    overtaking: Option<VecDeque<Job>>,
}

/// Unlocks the queue, and wakes the task.
fn wake(mut state: MutexGuard<'_, State>) {
    let waker = state.waker.take();
    drop(state);
    if let Some(waker) = waker {
        waker.wake();
    }
}

impl ApplyQueue {
    /// Queues jobs, unless the queue is closed. Returns the jobs that a snapshot has made obsolete
    /// (see [`JobQueue::push`]).
    pub(crate) fn push(&self, jobs: impl IntoIterator<Item = Job>) -> Superseded {
        let (superseded, waker) = self.push_quietly(jobs);
        if let Some(waker) = waker {
            waker.wake();
        }
        superseded
    }

    /// As [`ApplyQueue::push`], but returns the waker of the task, which the caller must wake.
    #[inline]
    pub(crate) fn push_quietly(
        &self,
        jobs: impl IntoIterator<Item = Job>,
    ) -> (Superseded, Option<Waker>) {
        let mut state = lock(&self.state);
        if state.closed {
            return Default::default();
        }
        if let Some(overtaking) = &mut state.overtaking {
            let (queries, others): (Vec<_>, Vec<_>) =
                jobs.into_iter().partition(|job| matches!(job, Job::Query(_)));
            overtaking.extend(queries);
            return (state.jobs.push(others), state.waker.take());
        }

        let was_empty = state.jobs.is_empty();
        let superseded = state.jobs.push(jobs);
        if !was_empty || state.jobs.is_empty() {
            return (superseded, None);
        }
        state.since = Some(Instant::now());
        (superseded, state.waker.take())
    }

    /// Keeps the list of an apply that is done.
    pub(crate) fn put_spare(&self, mut used: Vec<Committed>) {
        if used.capacity() <= MAX_SPARE {
            used.clear();
            lock(&self.state).spare = used;
        }
    }

    /// An empty list that may have capacity.
    pub(crate) fn take_spare(&self) -> Vec<Committed> {
        mem::take(&mut lock(&self.state).spare)
    }

    /// Whether a snapshot above this index was queued, so that the entry need not be applied.
    pub(crate) fn covers(&self, index: Index) -> bool {
        lock(&self.state).jobs.covers(index)
    }

    /// Waits for the next job. Returns None when the queue is closed and empty. Cancel safe.
    pub(crate) fn next(&self, config: &Config) -> impl Future<Output = Option<Job>> {
        poll_fn(|context| {
            let mut state = lock(&self.state);
            state.is_working = !state.jobs.is_empty();
            if state.jobs.is_empty() && !state.closed {
                state.waker = Some(context.waker().clone());
                return Poll::Pending;
            }
            let job = state.jobs.pop(config);
            state.since = (!state.jobs.is_empty()).then(Instant::now);
            Poll::Ready(job)
        })
    }

    /// Lets queries overtake the other jobs, while the Store waits for disk space. Until
    /// [`ApplyQueue::end_overtaking`], only [`ApplyQueue::next_query`] returns queries.
    pub(super) fn begin_overtaking(&self) {
        let mut state = lock(&self.state);
        state.overtaking = Some(state.jobs.take_queries());
        // A wait for free space has an alarm of its own.
        state.since = None;
    }

    /// Waits for the next overtaking query. Returns None when the queue is closed. Cancel safe.
    pub(super) fn next_query(&self) -> impl Future<Output = Option<Job>> {
        poll_fn(|context| {
            let mut state = lock(&self.state);
            let query = state.overtaking.as_mut().and_then(VecDeque::pop_front);
            if query.is_none() && !state.closed {
                state.waker = Some(context.waker().clone());
                return Poll::Pending;
            }
            Poll::Ready(query)
        })
    }

    /// Queues this query and the remaining ones behind all jobs, and so behind those that they need.
    pub(super) fn end_overtaking(&self, query: Job) {
        let mut state = lock(&self.state);
        let rest = state.overtaking.take().into_iter().flatten();
        // A query supersedes nothing.
        drop(state.jobs.push(rest.chain([query])));
    }

    /// When the queue last made progress. None if it is empty.
    pub(crate) fn waits_since(&self) -> Option<Instant> {
        lock(&self.state).since
    }

    /// As [`ApplyQueue::waits_since`], but None during a job, which may wait for the disk or for
    /// other members.
    pub(super) fn unattended_since(&self) -> Option<Instant> {
        let state = lock(&self.state);
        state.since.filter(|_| !state.is_working)
    }

    /// Accepts no more jobs. Those in the queue are still taken.
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        wake(state);
    }

    /// Closes the queue, and returns the jobs that will never be done.
    pub(crate) fn close_and_clear(&self) -> JobQueue {
        let mut state = lock(&self.state);
        state.closed = true;
        state.since = None;
        mem::take(&mut state.jobs)
    }

    /// Whether the node is stopping.
    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.state).closed
    }
}
