//! Computes the figures of a cell from its attempts, and from what the Stores have done.

use std::collections::HashSet;
use std::ops::Range;
use std::time::{Duration, Instant};

use raftline::{Error, Outcome};

use super::calls::{Attempt, Operation};
use super::cell::{Arrivals, Cell};
use super::costs::Ledger;
use super::report::{Figures, Nodes, Recovery, Report, Throughput};
use crate::histogram::Histogram;

/// A cluster has recovered once the calls of so long a time have all succeeded.
pub(super) const CALM: Duration = Duration::from_secs(2);

/// What has happened in a cell.
pub(super) struct Record<'a> {
    pub(super) cell: &'a Cell,
    pub(super) attempts: Vec<Attempt>,
    pub(super) ledger: &'a Ledger,
    pub(super) query_capacity: Option<f64>,
    /// The time of the full load.
    pub(super) load: Range<Instant>,
    /// When the last call was due.
    pub(super) stopped: Instant,
}

impl Record<'_> {
    pub(super) fn report(&self, nodes: Nodes, transfer: Option<String>) -> Report {
        let applied = self.ledger.commands.lock().unwrap();
        let writes = || self.attempts_of(Operation::Write);
        let succeeded: HashSet<u64> =
            writes().filter(|a| a.error.is_none()).map(|a| a.id).collect();
        // Under a key, a refusal says nothing about the other attempts.
        let is_refusal = |a: &&Attempt| a.error.as_ref().is_some_and(is_refusal);
        let allowed: HashSet<u64> = writes().filter(|a| !is_refusal(a)).map(|a| a.id).collect();
        let refused: HashSet<u64> =
            writes().map(|a| a.id).filter(|id| !allowed.contains(id)).collect();

        // Replies come in batches, so the times of the Store give a steadier figure than theirs.
        let steady = self.steady();
        let (mut busy_us, mut good_us) = (0, 0);
        for (put, _) in applied.values().filter(|(_, at)| steady.contains(at)) {
            busy_us += put.cost_us;
            good_us += if succeeded.contains(&put.id) { put.cost_us } else { 0 };
        }
        let share = |us| us as f64 / (steady.end - steady.start).as_micros() as f64;
        let capacity = self.cell.capacity();
        let throughput = Throughput { capacity, busy: share(busy_us), goodput: share(good_us) };
        let is_steady = self.cell.arrivals != Arrivals::Burst;

        Report {
            writes: self.figures(Operation::Write, is_steady.then_some(throughput)),
            reads: self.figures(Operation::Read, self.query_throughput()),
            recovery: (self.cell.arrivals == Arrivals::Poisson).then(|| self.recovery()),
            refused: refused.len(),
            refused_but_applied: refused.iter().filter(|id| applied.contains_key(id)).count(),
            succeeded_but_lost: succeeded.iter().filter(|id| !applied.contains_key(id)).count(),
            nodes,
            transfer,
        }
    }

    fn attempts_of(&self, operation: Operation) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(move |attempt| attempt.operation == operation)
    }

    /// The second half of the load. In the first, queues still fill and early calls succeed.
    fn steady(&self) -> Range<Instant> {
        self.load.start + (self.load.end - self.load.start) / 2..self.load.end
    }

    fn query_throughput(&self) -> Option<Throughput> {
        let (capacity, steady) = (self.query_capacity?, self.steady());
        let share = |count| count as f64 / (steady.end - steady.start).as_secs_f64() / capacity;
        let queries = self.ledger.queries.lock().unwrap();
        let busy = share(queries.iter().filter(|&at| steady.contains(at)).count());
        let answered = self.attempts_of(Operation::Read).filter(|a| a.error.is_none());
        let goodput = share(answered.filter(|a| steady.contains(&a.ended)).count());
        Some(Throughput { capacity, busy, goodput })
    }

    fn figures(&self, operation: Operation, throughput: Option<Throughput>) -> Figures {
        let mut figures = Figures { throughput, ..Figures::default() };
        let (latencies, delays) = (Histogram::default(), Histogram::default());
        // A call that began late, or whose thread was blocked, can succeed long after its deadline.
        let limit = self.cell.timeout().mul_f64(1.1);
        for attempt in self.attempts_of(operation) {
            *match &attempt.error {
                None => &mut figures.ok,
                Some(Error::Overloaded { .. }) => &mut figures.overloaded,
                Some(Error::Timeout) => &mut figures.timeout,
                Some(Error::Unknown { .. }) => &mut figures.unknown,
                Some(error) => {
                    figures.first_other.get_or_insert_with(|| error.to_string());
                    &mut figures.other
                }
            } += 1;
            if attempt.due >= self.load.end {
                continue;
            }
            figures.offered_in_load += 1;
            delays.add((attempt.began - attempt.due).as_micros() as u64);
            let latency = attempt.ended - attempt.due;
            if attempt.error.is_none() && latency <= limit {
                figures.served_in_load += 1;
                latencies.add(latency.as_micros() as u64);
            }
        }
        let latency_us = [0.5, 0.99, 1.0].map(|q| latencies.quantile(q));
        Figures { latency_us, late_us: delays.quantile(0.99), ..figures }
    }

    fn recovery(&self) -> Recovery {
        let failures = self.attempts.iter().filter(|attempt| attempt.error.is_some());
        let last = failures.map(|attempt| attempt.due).fold(self.load.end, Instant::max);
        Recovery {
            seconds: (last - self.load.end).as_secs_f64(),
            is_complete: last + CALM <= self.stopped,
        }
    }
}

fn is_refusal(error: &Error) -> bool {
    error.outcome() == Outcome::NotApplied
}
