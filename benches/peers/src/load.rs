//! The callers: a closed loop of clients with one operation in flight each, or an open loop.
//!
//! The open loop omits no wait. Its calls are due at times that do not depend on the answers, each
//! latency counts from that time, and every call that was due in the window is awaited.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use peers::Result;
use peers::results::{Measured, Op};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::{sleep, sleep_until, timeout_at};

use crate::histogram::Histogram;
use crate::kv::{self, KEYS};
use crate::node::Peer;
use crate::procfs;

/// An operation that is still unanswered this long after the measured window counts as failed.
const GRACE: Duration = Duration::from_secs(10);
/// Delay after a failed operation, so that the client does not spin.
const BACKOFF: Duration = Duration::from_millis(1);

/// The parameters of one measurement.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Load {
    /// The operation that the clients perform.
    pub op: Op,
    /// Number of clients.
    pub clients: usize,
    /// The time between an answer and the next call of a client.
    pub pause: Duration,
    /// Each client makes one call, which also counts if it ends after the window.
    pub is_burst: bool,
    /// Unless 0, this many calls arrive each second at random times, in place of the clients.
    pub rate: u32,
    /// Number of distinct keys.
    pub keys: u64,
    /// Bytes of a value.
    pub payload: usize,
    /// Unmeasured time before the window.
    pub warmup: Duration,
    /// Measured time.
    pub window: Duration,
    /// The processes whose CPU time, writes and memory are reported.
    pub pids: Vec<u32>,
}

/// A lone writer, for a second.
impl Default for Load {
    fn default() -> Self {
        Self {
            op: Op::Put,
            clients: 1,
            pause: Duration::ZERO,
            is_burst: false,
            rate: 0,
            keys: KEYS,
            payload: 128,
            warmup: Duration::from_millis(300),
            window: Duration::from_secs(1),
            pids: Vec::new(),
        }
    }
}

#[derive(Default)]
struct Tally {
    latencies: Histogram,
    errors: u64,
    first_error: String,
}

impl Tally {
    fn add_errors(&mut self, count: u64, first: &str) {
        self.errors += count;
        if self.first_error.is_empty() {
            self.first_error.push_str(first);
        }
    }
}

/// A xorshift generator, which is good enough to spread keys and arrivals.
struct Random(u64);

impl Random {
    fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }

    /// Whether the next call is a read.
    fn is_read(&mut self, op: Op) -> bool {
        match op {
            Op::Put => false,
            Op::Get => true,
            Op::Mixed { read_percent } => self.below(100) < u64::from(read_percent),
        }
    }

    /// The time between two arrivals of a Poisson process.
    fn gap(&mut self, rate: u32) -> Duration {
        const STEPS: u64 = 1 << 32;
        let inverse = STEPS as f64 / (self.below(STEPS) + 1) as f64;
        Duration::from_secs_f64(inverse.ln() / f64::from(rate))
    }
}

struct Client<P> {
    peer: P,
    load: Load,
    window: Range<Instant>,
    tally: Mutex<Tally>,
}

impl<P: Peer> Client<P> {
    async fn call(&self, is_read: bool, key: u64) -> Result<()> {
        match is_read {
            true => self.peer.get(key).await.map(drop),
            false => self.peer.put(kv::put(key, self.load.payload)).await,
        }
    }

    fn count(&self, outcome: &Result<()>, latency: Duration) {
        let mut tally = self.tally.lock().unwrap_or_else(PoisonError::into_inner);
        match outcome {
            Ok(()) => tally.latencies.add(latency.as_micros() as u64),
            Err(error) => tally.add_errors(1, &error.to_string()),
        }
    }

    /// A success counts if it ends in the window. A failure always does: a timeout may outlast it.
    async fn closed_loop(self: Arc<Self>, mut random: Random) {
        loop {
            let before = Instant::now();
            if before >= self.window.end {
                return;
            }
            let is_read = random.is_read(self.load.op);
            let outcome = self.call(is_read, random.below(self.load.keys)).await;
            let after = Instant::now();
            if self.load.is_burst {
                self.count(&outcome, after - before);
                return;
            }
            if self.window.contains(&after) || outcome.is_err() {
                self.count(&outcome, after - before);
            }
            let pause = if outcome.is_ok() { self.load.pause } else { BACKOFF };
            if !pause.is_zero() {
                sleep(pause).await;
            }
        }
    }

    /// Starts each call when it is due, and returns their tasks. It blocks its thread, because
    /// tokio's timer would add a millisecond to each latency.
    fn open_loop(self: Arc<Self>) -> Vec<JoinHandle<()>> {
        let mut random = Random::new(RandomState::new().hash_one(0u8));
        let mut calls = Vec::new();
        let mut due = self.window.start - self.load.warmup;
        while due < self.window.end {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let client = self.clone();
            let is_read = random.is_read(self.load.op);
            let key = random.below(self.load.keys);
            // Ended tasks would count as memory of the node.
            if calls.len() == calls.capacity() {
                calls.retain(|call: &JoinHandle<()>| !call.is_finished());
                calls.reserve(calls.len());
            }
            calls.push(tokio::spawn(async move {
                let outcome = client.call(is_read, key).await;
                if client.window.contains(&due) || outcome.is_err() {
                    client.count(&outcome, due.elapsed());
                }
            }));
            due += random.gap(self.load.rate);
        }
        calls
    }
}

/// Runs the load, and waits for its last answers.
pub async fn run<P: Peer>(peer: &P, load: &Load) -> Result<Measured> {
    load.pids.iter().for_each(|pid| procfs::forget_peak(*pid));
    let begin = Instant::now() + load.warmup;
    let end = begin + load.window;
    let mut clients = Vec::new();
    let mut add_client = || {
        let tally = Mutex::default();
        let client =
            Arc::new(Client { peer: peer.clone(), load: load.clone(), window: begin..end, tally });
        clients.push(client.clone());
        client
    };
    let tasks: JoinHandle<Vec<JoinHandle<()>>> = if load.rate > 0 {
        let client = add_client();
        tokio::task::spawn_blocking(move || client.open_loop())
    } else {
        let seeds = 1..=load.clients as u64;
        let tasks = seeds.map(|seed| tokio::spawn(add_client().closed_loop(Random::new(seed))));
        tokio::spawn(std::future::ready(tasks.collect::<Vec<_>>()))
    };
    sleep_until(begin.into()).await;
    let before = Usage::of(&load.pids);
    sleep_until(end.into()).await;
    let late = end.elapsed();
    let after = Usage::of(&load.pids);
    let mut all = Tally::default();
    for mut task in tasks.await? {
        if timeout_at((end + late + GRACE).into(), &mut task).await.is_err() {
            task.abort();
            all.add_errors(1, &format!("no answer {} s after the window", GRACE.as_secs()));
        }
    }
    for client in clients {
        let one = client.tally.lock().unwrap_or_else(PoisonError::into_inner);
        all.latencies.merge(&one.latencies);
        all.add_errors(one.errors, &one.first_error);
    }
    Ok(Measured { late_ms: late.as_millis() as u64, ..summary(all, load, &before, &after) })
}

/// The counters of each process.
struct Usage {
    cpu_us: Vec<f64>,
    written_bytes: Vec<f64>,
}

impl Usage {
    fn of(pids: &[u32]) -> Self {
        Self {
            cpu_us: pids.iter().map(|pid| procfs::cpu_seconds(*pid) * 1e6).collect(),
            written_bytes: pids.iter().map(|pid| procfs::written_bytes(*pid)).collect(),
        }
    }
}

fn summary(all: Tally, load: &Load, before: &Usage, after: &Usage) -> Measured {
    let ops = all.latencies.total() as f64;
    let per_op = |before: &[f64], after: &[f64]| -> Vec<f64> {
        before.iter().zip(after).map(|(before, after)| (after - before) / ops.max(1.0)).collect()
    };
    Measured {
        ops_s: ops / load.window.as_secs_f64(),
        p50_us: all.latencies.quantile(0.5),
        p99_us: all.latencies.quantile(0.99),
        p999_us: all.latencies.quantile(0.999),
        max_us: all.latencies.quantile(1.0),
        errors: all.errors,
        first_error: all.first_error,
        cpu_us_per_op: per_op(&before.cpu_us, &after.cpu_us),
        written_bytes_per_op: per_op(&before.written_bytes, &after.written_bytes),
        peak_mib: load.pids.iter().map(|pid| procfs::peak_mib(*pid)).collect(),
        ..Measured::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_arrive_at_the_given_rate() {
        let mut random = Random::new(1);
        let time: Duration = (0..50_000).map(|_| random.gap(5000)).sum();
        assert!((9.7..10.3).contains(&time.as_secs_f64()), "{time:?}");
    }

    #[test]
    fn a_mixed_load_has_the_given_share_of_reads() {
        let mut random = Random::new(1);
        for (read_percent, expected) in [(0, 0..1), (95, 9400..9600), (100, 10_000..10_001)] {
            let reads = (0..10_000).filter(|_| random.is_read(Op::Mixed { read_percent })).count();
            assert!(expected.contains(&reads), "{reads} reads at {read_percent} %");
        }
    }
}
