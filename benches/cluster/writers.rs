//! Clients that write continuously, and report their latencies per interval (lap).

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raftline::Mailbox;

use crate::histogram::Histogram;
use crate::load::Outcome;
use crate::node::Writing;

const PAYLOAD: usize = 128;

#[derive(Default)]
struct Lap {
    /// Includes failed writes. A list of all latencies would distort the memory measurements.
    latencies: Histogram,
    ops: u64,
    errors: u64,
}

impl Lap {
    fn add(&mut self, latency: Duration, failed: bool) {
        self.latencies.add(latency.as_micros() as u64);
        *if failed { &mut self.errors } else { &mut self.ops } += 1;
    }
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
                    lap.lock().unwrap().add(begin.elapsed(), failed);
                    if failed {
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                }
            });
        }
    }

    /// Returns the statistics of the writes that completed since the last call.
    pub(crate) fn lap(&self) -> Outcome {
        let Lap { latencies, ops, errors } = std::mem::take(&mut *self.0.lock().unwrap());
        Outcome {
            ops,
            p99_us: latencies.quantile(0.99),
            max_us: latencies.quantile(1.0),
            errors,
            ..Outcome::default()
        }
    }
}
