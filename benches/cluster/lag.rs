//! Measures how much later a follower applies a write than its leader does (R64).
//!
//! The three nodes run in this process, so that they share a clock. Each has its own thread, and
//! they talk over TCP.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raftline::{Config, Mailbox, Raft, Result, Status, Store, async_trait};

use crate::histogram::Histogram;

/// The pause of the one caller between two writes, and the name of that row.
const ROWS: [(Duration, &str); 3] = [
    (Duration::from_millis(37), "lone writes"),
    (Duration::from_millis(1), "a write every few ms"),
    (Duration::ZERO, "writes in a row"),
];
const WRITES: usize = 300;

/// Notes when it has applied each command.
#[derive(Clone, Default)]
struct Stopwatch(Arc<Mutex<Vec<Instant>>>);

impl Stopwatch {
    /// Waits for the commands of one row, and takes their times.
    async fn take_row(&self) -> Vec<Instant> {
        while self.0.lock().unwrap().len() < WRITES {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

#[async_trait]
impl Store for Stopwatch {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        self.0.lock().unwrap().push(Instant::now());
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run() {
    let dir = tempfile::tempdir_in(crate::control::data_root()).unwrap();
    let [(mailbox, leader), followers @ ..] = start(dir.path()).await;
    println!("| the lag of a follower | p50 µs | p99 µs | most µs |\n| --- | --- | --- | --- |");
    for (pause, row) in ROWS {
        for _ in 0..WRITES {
            mailbox.propose(vec![7; 128]).await.unwrap();
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
        }

        let on_leader = leader.take_row().await;
        let lags = Histogram::default();
        for (_, follower) in &followers {
            for (later, first) in follower.take_row().await.iter().zip(&on_leader) {
                lags.add(later.saturating_duration_since(*first).as_micros() as u64);
            }
        }
        let [median, p99, most] = [0.5, 0.99, 1.].map(|q| lags.quantile(q));
        println!("| {row} | {median} | {p99} | {most} |");
    }
}

/// Starts three durable nodes, and returns them with the leader first.
async fn start(dir: &std::path::Path) -> [(Mailbox, Stopwatch); 3] {
    let addrs = support::ports::free_addrs(3).unwrap();
    let mut nodes = [1, 2, 3].map(|id| {
        let config = Config { data_dir: Some(dir.join(id.to_string())), ..Config::default() };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let store = Stopwatch::default();
        let raft = Raft::new(&addrs[id - 1], store.clone(), logger, config).unwrap();
        let mailbox = raft.mailbox();
        tokio::spawn(raft.start(id as u64, addrs.to_vec()));
        (mailbox, store)
    });
    for (mailbox, _) in &nodes {
        mailbox.wait_for(Status::has_leader).await.unwrap();
    }
    let leader = nodes[0].0.status().await.unwrap().leader_id;
    nodes.rotate_left(leader as usize - 1);
    nodes
}
