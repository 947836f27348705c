//! Open-loop clients: calls start at a fixed rate, whether or not earlier ones have returned.
//!
//! No wait is omitted: a latency counts from the time at which its call was due, and the last calls
//! are awaited. It therefore includes up to a [`STEP`] of the timer.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::{Duration, Instant};

use raftline::{Error, Mailbox};

use crate::histogram::Histogram;
use crate::load::{Cell, KEYS, Outcome, command};

const STEP: Duration = Duration::from_millis(1);

#[derive(Default)]
struct Seen {
    accepted: Histogram,
    refused: Histogram,
    refusals: AtomicU64,
    failures: AtomicU64,
    per_second: Vec<AtomicU64>,
    first_error: std::sync::Mutex<String>,
}

/// Calls at `cell.rate` a second for `cell.run_ms` after `cell.warm_ms`.
pub(crate) async fn run(mailbox: &Mailbox, cell: &Cell) -> Outcome {
    let begin = Instant::now() + Duration::from_millis(cell.warm_ms);
    let end = begin + Duration::from_millis(cell.run_ms);
    let per_second = (0..=cell.run_ms / 1000).map(|_| AtomicU64::new(0)).collect();
    let seen = Arc::new(Seen { per_second, ..Seen::default() });
    let (started, mut offered, mut key) = (Instant::now(), 0u64, 1u64);
    let mut steps = tokio::time::interval(STEP);
    while Instant::now() < end {
        steps.tick().await;
        let due = (started.elapsed().as_secs_f64() * cell.rate as f64) as u64;
        for n in offered..due {
            key =
                key.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let due_at = started + Duration::from_secs_f64((n + 1) as f64 / cell.rate as f64);
            let is_read = n % 100 < cell.reads;
            let mut call =
                Box::pin(call(mailbox.clone(), is_read, (key >> 33) % KEYS, cell.payload));
            // Poll once before spawning. A task for every refused call would overload the runtime
            // instead of the node.
            let at_once = futures::poll!(call.as_mut());
            let seen = seen.clone();
            let note = move |result| seen.note(result, due_at, begin);
            match at_once {
                Poll::Ready(result) => note(result),
                Poll::Pending => drop(tokio::spawn(async move { note(call.await) })),
            }
        }
        offered = due;
    }
    let spent = started.elapsed().as_secs_f64();
    // Each open call holds a reference, and ends at its timeout at the latest.
    while Arc::strong_count(&seen) > 1 {
        steps.tick().await;
    }
    let full_seconds = seen.per_second.iter().take((cell.run_ms / 1000) as usize);
    let per_second: Vec<u64> = full_seconds.map(|n| n.load(Ordering::Relaxed)).collect();
    let ops = per_second.iter().sum::<u64>();
    Outcome {
        ops,
        ops_s: ops as f64 / (cell.run_ms as f64 / 1e3),
        p50_us: seen.accepted.quantile(0.5),
        p99_us: seen.accepted.quantile(0.99),
        p999_us: seen.accepted.quantile(0.999),
        max_us: seen.accepted.quantile(1.0),
        errors: seen.failures.load(Ordering::Relaxed),
        first_error: seen.first_error.lock().unwrap().clone(),
        offered_s: offered as f64 / spent,
        refusals: seen.refusals.load(Ordering::Relaxed),
        refusal_p99_us: seen.refused.quantile(0.99),
        per_second,
    }
}

async fn call(mailbox: Mailbox, is_read: bool, key: u64, payload: usize) -> Result<(), Error> {
    match is_read {
        true => mailbox.query(key.to_le_bytes().to_vec()).await.map(drop),
        false => mailbox.propose(command(key, payload)).await.map(drop),
    }
}

impl Seen {
    fn note(&self, result: Result<(), Error>, due: Instant, begin: Instant) {
        let now = Instant::now();
        // Throughput counts calls that end after the warm-up; latency only those that start after
        // it.
        if result.is_ok()
            && let Some(since) = now.checked_duration_since(begin)
            && let Some(n) = self.per_second.get(since.as_secs() as usize)
        {
            n.fetch_add(1, Ordering::Relaxed);
        }
        if due < begin {
            return;
        }
        let us = (now - due).as_micros() as u64;
        match result {
            Ok(()) => self.accepted.add(us),
            Err(Error::Overloaded { .. }) => {
                self.refused.add(us);
                self.refusals.fetch_add(1, Ordering::Relaxed);
            }
            Err(e) => {
                self.failures.fetch_add(1, Ordering::Relaxed);
                let mut first = self.first_error.lock().unwrap();
                if first.is_empty() {
                    *first = e.to_string();
                }
            }
        }
    }
}
