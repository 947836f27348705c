//! The callers of a load, and what becomes of their calls.

use std::time::Duration;

use super::seconds;
use super::store::Command;
use crate::call::reply::{Waiter, reply};
use crate::consensus::node::event::{Again, Applied, Event, Proposal};
use crate::error::{Error, Result};
use crate::types::NodeId;
use crate::types::deadline::Deadline;

/// When calls are sent.
#[derive(Clone, Copy, Debug)]
pub(super) enum Arrival {
    /// This many at once.
    Burst(usize),
    /// `rate` a second, whatever becomes of them.
    Open { rate: f64, lasts: f64 },
    /// Each worker sends its next call when the last one has ended.
    Closed { workers: usize, lasts: f64 },
}

/// Calls of one kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    pub(super) arrival: Arrival,
    pub(super) node: NodeId,
    pub(super) timeout: f64,
    /// The commands in a call. More than one are a list.
    pub(super) length: usize,
    /// The time that a Store takes for each command.
    pub(super) cost: f64,
    /// The size of each command.
    pub(super) bytes: usize,
    /// Whether the callers drop their futures at once.
    pub(super) is_dropped: bool,
}

/// Single small commands of 10 ms on node 1, with the default timeout.
impl From<Arrival> for Load {
    fn from(arrival: Arrival) -> Self {
        Self { arrival, node: 1, timeout: 5., length: 1, cost: 0.01, bytes: 0, is_dropped: false }
    }
}

/// What has become of the calls of a load. A call whose future was dropped never ends.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Report {
    pub(super) sent: usize,
    pub(super) succeeded: usize,
    /// The calls that got an error before their deadline.
    pub(super) refused: usize,
    /// The calls that had no answer at their deadline.
    pub(super) late: usize,
    /// The refused lists whose first command was applied.
    pub(super) cut: usize,
    /// The sum and the maximum of the times that the successful calls took.
    total_wait: f64,
    pub(super) longest_wait: f64,
    /// The time from the start of the load until the last call that failed was sent.
    pub(super) last_failure: f64,
}

impl Report {
    pub(super) fn mean_wait(&self) -> f64 {
        self.total_wait / self.succeeded as f64
    }
}

/// A load that has started.
pub(super) struct Callers {
    pub(super) load: Load,
    pub(super) report: Report,
    id: usize,
    started: Duration,
    /// The calls that have not ended, oldest first.
    open: Vec<Call>,
}

struct Call {
    sent: Duration,
    deadline: Duration,
    /// One for each command that has no answer yet, the next one last.
    waiters: Vec<Waiter<Applied>>,
}

impl Callers {
    pub(super) fn new(id: usize, load: Load, now: Duration) -> Self {
        Self { load, report: Report::default(), id, started: now, open: Vec::new() }
    }

    /// Sends the next call, if one is due.
    pub(super) fn send(&mut self, now: Duration) -> Option<Event> {
        let elapsed = (now - self.started).as_secs_f64();
        let call = self.report.sent;
        let is_due = match self.load.arrival {
            Arrival::Burst(count) => call < count,
            Arrival::Open { rate, lasts } => call as f64 / rate <= elapsed && elapsed < lasts,
            Arrival::Closed { workers, lasts } => self.open.len() < workers && elapsed < lasts,
        };
        if !is_due {
            return None;
        }

        let Load { timeout, length, cost, bytes, is_dropped, .. } = self.load;
        let command = Command { load: self.id, call, cost: seconds(cost) };
        let deadline = Deadline::after(now, seconds(timeout));
        let propose = |_| {
            let (reply, waiter) = reply(None);
            let again = if length > 1 { Again::Never } else { Again::Allowed };
            (Proposal::new(command.encode(bytes), reply, again, deadline), waiter)
        };
        let (proposals, mut waiters): (_, Vec<_>) = (0..length).map(propose).unzip();

        self.report.sent += 1;
        if !is_dropped {
            waiters.reverse();
            self.open.push(Call { sent: now, deadline: now + seconds(timeout), waiters });
        }
        Some(Event::ProposeAll(proposals))
    }

    pub(super) fn has_expired_call(&self, now: Duration) -> bool {
        self.open.first().is_some_and(|oldest| oldest.deadline <= now)
    }

    /// Ends the calls that have their answers, or have no time left.
    pub(super) fn collect(&mut self, now: Duration) {
        let Self { load, report, started, open, .. } = self;
        open.retain_mut(|call| {
            let Some(outcome) = call.outcome(now) else { return true };
            let Err(error) = outcome else {
                let wait = (now - call.sent).as_secs_f64();
                report.succeeded += 1;
                report.total_wait += wait;
                report.longest_wait = report.longest_wait.max(wait);
                return false;
            };

            report.last_failure = report.last_failure.max((call.sent - *started).as_secs_f64());
            if matches!(error, Error::Timeout) {
                report.late += 1;
                call.waiters.drain(..).for_each(|waiter| drop(waiter.give_up(now - call.sent)));
            } else {
                report.refused += 1;
                report.cut += usize::from(call.waiters.len() < load.length);
            }
            false
        });
    }
}

impl Call {
    /// The first error of its commands, or their success. None while it waits.
    fn outcome(&mut self, now: Duration) -> Option<Result<()>> {
        while let Some(next) = self.waiters.last_mut() {
            match next.answer() {
                Some(Ok(_)) => self.waiters.pop(),
                Some(Err(error)) => return Some(Err(error)),
                None => return (self.deadline <= now).then_some(Err(Error::Timeout)),
            };
        }
        Some(Ok(()))
    }
}
