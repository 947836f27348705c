//! Imitates the work of a Store by waiting, and records what the Stores have done.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU32};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// Bounds the credit of a [`Timer`], so that a stall of the machine buys no long run of free work.
const MAX_CREDIT_US: i64 = 100_000;

/// A command. Only retries under a key share an id.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Put {
    pub(super) id: u64,
    pub(super) cost_us: u64,
}

/// The work of all three Stores.
#[derive(Default)]
pub(super) struct Ledger {
    /// Each applied command by its id, and when the first replica finished it.
    pub(super) commands: Mutex<HashMap<u64, (Put, Instant)>>,
    /// When each query ended.
    pub(super) queries: Mutex<Vec<Instant>>,
}

/// The costs of one node's Store.
pub(super) struct Costs {
    ledger: Arc<Ledger>,
    batch_us: u64,
    factor: AtomicU32,
    commands: Timer,
    queries: Timer,
}

impl Costs {
    pub(super) fn new(ledger: Arc<Ledger>, batch_us: u64) -> Self {
        let (commands, queries) = Default::default();
        Self { ledger, batch_us, factor: AtomicU32::new(1), commands, queries }
    }

    /// Multiplies all further costs.
    pub(super) fn set_factor(&self, factor: u32) {
        self.factor.store(factor, Relaxed);
    }

    pub(super) async fn batch(&self, wait: Wait) {
        self.commands.spend(self.scaled(self.batch_us), wait).await;
    }

    pub(super) async fn command(&self, put: Put, wait: Wait) {
        self.commands.spend(self.scaled(put.cost_us), wait).await;
        self.ledger.commands.lock().unwrap().entry(put.id).or_insert((put, Instant::now()));
    }

    pub(super) async fn query(&self, cost_us: u64, wait: Wait) {
        self.queries.spend(self.scaled(cost_us), wait).await;
        self.ledger.queries.lock().unwrap().push(Instant::now());
    }

    fn scaled(&self, cost_us: u64) -> i64 {
        cost_us as i64 * i64::from(self.factor.load(Relaxed))
    }
}

#[derive(Clone, Copy)]
pub(super) enum Wait {
    Await,
    /// Blocks the thread, so the future is ready at its first poll.
    Block,
}

/// A sleep always takes too long, by up to 2 ms in tokio. The excess shortens the next sleeps, so
/// that the mean is exact.
#[derive(Default)]
struct Timer {
    credit_us: AtomicI64,
}

impl Timer {
    async fn spend(&self, cost_us: i64, wait: Wait) {
        if cost_us == 0 {
            return;
        }
        let owed_us = cost_us - self.credit_us.swap(0, Relaxed).min(MAX_CREDIT_US);
        let began = Instant::now();
        if let Ok(time) = u64::try_from(owed_us).map(Duration::from_micros) {
            match wait {
                Wait::Await => tokio::time::sleep(time).await,
                Wait::Block => std::thread::sleep(time),
            }
        }
        self.credit_us.fetch_add(began.elapsed().as_micros() as i64 - owed_us, Relaxed);
    }
}
