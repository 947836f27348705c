//! Clients that write without an end, and tell their latencies lap by lap.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raftline::Mailbox;

use crate::load::{Outcome, quantile};
use crate::node::Writing;

const PAYLOAD: usize = 128;

#[derive(Default)]
struct Lap {
    /// In microseconds, of failed writes as well.
    latencies: Vec<u32>,
    errors: u64,
}

#[derive(Default)]
pub(crate) struct Writers(Arc<Mutex<Lap>>);

impl Writers {
    /// Each client writes its own key again and again.
    pub(crate) fn start(&self, mailbox: &Mailbox, clients: u64, writing: Writing) {
        for key in 0..clients {
            let (mailbox, lap) = (mailbox.clone(), self.0.clone());
            tokio::spawn(async move {
                loop {
                    let begin = Instant::now();
                    let failed = mailbox.propose(writing(key, PAYLOAD)).await.is_err();
                    lap.lock().unwrap().latencies.push(begin.elapsed().as_micros() as u32);
                    if failed {
                        lap.lock().unwrap().errors += 1;
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                }
            });
        }
    }

    /// The writes that have ended since the last call.
    pub(crate) fn lap(&self) -> Outcome {
        let Lap { mut latencies, errors } = std::mem::take(&mut *self.0.lock().unwrap());
        latencies.sort_unstable();
        Outcome {
            ops: latencies.len() as u64 - errors.min(latencies.len() as u64),
            p99_us: quantile(&latencies, 0.99),
            max_us: quantile(&latencies, 1.0),
            errors,
            ..Outcome::default()
        }
    }
}
