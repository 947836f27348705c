//! Makes the calls of a cell, and records each attempt.
//!
//! No wait is omitted: a latency counts from the time at which its call was due, and every call is
//! awaited.
//!
//! Writes and reads each have a runtime of their own. A query of a `StateMachine` blocks its thread
//! while a batch is applied, and would otherwise hold back the writes.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raftline::testing::rng::Rng;
use raftline::{Consistency, Error};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use super::cell::{Cell, micros};
use super::cluster::runtime;
use super::costs::Put;
use super::stores::Caller;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Write,
    Read,
}

pub(super) struct Attempt {
    pub(super) operation: Operation,
    /// That of the [`Put`] of a write.
    pub(super) id: u64,
    pub(super) due: Instant,
    pub(super) began: Instant,
    pub(super) ended: Instant,
    pub(super) error: Option<Error>,
}

pub(super) struct Calls {
    cell: Cell,
    callers: Vec<Arc<dyn Caller>>,
    last_id: AtomicU64,
    is_stopped: AtomicBool,
    attempts: Mutex<Vec<Attempt>>,
    last_failure: Mutex<Option<Instant>>,
}

impl Calls {
    pub(super) fn new(cell: Cell, callers: Vec<Arc<dyn Caller>>) -> Arc<Self> {
        let (last_id, is_stopped, attempts, last_failure) = Default::default();
        Arc::new(Self { cell, callers, last_id, is_stopped, attempts, last_failure })
    }

    /// No further call or retry begins.
    pub(super) fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
    }

    /// When the last failed attempt ended.
    pub(super) fn last_failure(&self) -> Option<Instant> {
        *self.last_failure.lock().unwrap()
    }

    pub(super) fn take_attempts(&self) -> Vec<Attempt> {
        std::mem::take(&mut self.attempts.lock().unwrap())
    }

    /// Starts calls at random times until [`Calls::stop`], whether or not earlier ones have
    /// returned. `rate` gives the calls a second at a time.
    pub(super) async fn poisson(
        self: &Arc<Self>,
        operation: Operation,
        mut rng: Rng,
        rate: impl Fn(Instant) -> f64,
    ) {
        let (runtime, mut tasks) = (runtime(), JoinSet::new());
        let mut due = Instant::now();
        for caller in self.callers.iter().cycle() {
            if rate(due) == 0.0 {
                break;
            }
            let uniform = (rng.next_u64() as f64 + 1.0) / u64::MAX as f64;
            due += Duration::from_secs_f64(-uniform.ln() / rate(due));
            if due > Instant::now() {
                sleep_until(due.into()).await;
            }
            if self.is_stopped.load(Relaxed) {
                break;
            }
            let (calls, own) = (self.clone(), caller.clone());
            let cost_us = self.cost_us(operation, &mut rng);
            let call = async move { calls.call(&*own, operation, cost_us, due).await };
            tasks.spawn_on(call, &runtime);
            while let Some(ended) = tasks.try_join_next() {
                ended.unwrap();
            }
        }
        tasks.join_all().await;
    }

    /// Starts `count` callers at once. Each waits for its reply, and calls again until `end`.
    pub(super) async fn closed(
        self: &Arc<Self>,
        operation: Operation,
        mut rng: Rng,
        count: usize,
        end: Instant,
    ) {
        let (runtime, mut tasks) = (runtime(), JoinSet::new());
        for caller in self.callers.iter().cycle().take(count) {
            let (calls, own, mut rng) = (self.clone(), caller.clone(), Rng::new(rng.next_u64()));
            let task = async move {
                loop {
                    let cost_us = calls.cost_us(operation, &mut rng);
                    // A call that is refused at once would otherwise spin.
                    if !calls.call(&*own, operation, cost_us, Instant::now()).await {
                        sleep(RETRY_PAUSE).await;
                    }
                    if Instant::now() >= end {
                        break;
                    }
                }
            };
            tasks.spawn_on(task, &runtime);
        }
        tasks.join_all().await;
    }

    fn cost_us(&self, operation: Operation, rng: &mut Rng) -> u64 {
        micros(match operation {
            Operation::Read => self.cell.query_ms,
            Operation::Write if self.cell.rare_ms > 0.0 && rng.one_in(Cell::RARE) => {
                self.cell.rare_ms
            }
            Operation::Write => self.cell.cost_ms(),
        })
    }

    /// One call with its retries. Returns whether it has succeeded.
    async fn call(
        &self,
        caller: &dyn Caller,
        operation: Operation,
        cost_us: u64,
        due: Instant,
    ) -> bool {
        let next_id = || self.last_id.fetch_add(1, Relaxed) + 1;
        let key = self.cell.keyed.then(next_id);
        let mut due = due;
        for tried in 1..=self.cell.tries {
            let (id, began) = (key.unwrap_or_else(next_id), Instant::now());
            let call = match operation {
                Operation::Write => {
                    caller.write(Put { id, cost_us }, key.map(|key| key.to_string()))
                }
                Operation::Read if self.cell.stale => caller.read(cost_us, Consistency::Stale),
                Operation::Read => caller.read(cost_us, Consistency::Linearizable),
            };
            let error = call.await.err();
            let (is_ok, ended) = (error.is_none(), Instant::now());
            self.attempts.lock().unwrap().push(Attempt { operation, id, due, began, ended, error });
            if is_ok {
                return true;
            }
            *self.last_failure.lock().unwrap() = Some(ended);
            if tried == self.cell.tries || self.is_stopped.load(Relaxed) {
                break;
            }
            due = ended + RETRY_PAUSE;
            sleep_until(due.into()).await;
        }
        false
    }
}
