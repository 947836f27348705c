//! Rate limits for sending snapshots to all peers together (`Config::snapshot_rate`), and for
//! writing them (`Config::capture_rate`). All replicas of a node share both.
//!
//! A low rate shrinks the chunks instead of lengthening the pauses, so that neither end mistakes a
//! slow transfer for a stalled one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

use crate::base::lock::lock;
use crate::config::Config;
use crate::transport::SnapshotStream;

/// Minimum number of chunks per second.
const CHUNKS_PER_SECOND: u64 = 32;
/// A transfer may catch up on this much lost time, because reads take time and timers fire late.
/// Longer idle time earns no credit, so no burst follows a pause.
const SLACK: Duration = Duration::from_millis(20);
/// The most snapshots that a node writes at a time while their rate is limited. Each holds a
/// blocking thread of the user's runtime while it rests. Further ones wait without a thread.
const MAX_PACED_CAPTURES: usize = 16;

/// The limits of a node's snapshots.
#[derive(Debug)]
pub(crate) struct Rates {
    pub(crate) sending: Pace,
    pub(crate) capturing: Pace,
    pub(crate) capture_turns: Arc<Semaphore>,
}

impl Rates {
    pub(super) fn new(config: &Config) -> Self {
        let is_paced = config.capture_rate > 0;
        let turns = if is_paced { MAX_PACED_CAPTURES } else { Semaphore::MAX_PERMITS };
        Self {
            sending: Pace::new(config.snapshot_rate),
            capturing: Pace::new(config.capture_rate),
            capture_turns: Arc::new(Semaphore::new(turns)),
        }
    }
}

/// A rate limiter. Clones share the limit.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace {
    /// In bytes per second. 0: unlimited.
    rate: u64,
    /// When the most recently scheduled chunk may be sent.
    booked: Arc<Mutex<Option<Instant>>>,
}

impl Pace {
    pub(crate) fn new(rate: u64) -> Self {
        Self { rate, booked: Arc::default() }
    }

    /// The size of a chunk in bytes, up to `largest`.
    pub(crate) fn chunk(&self, largest: usize) -> usize {
        match self.rate {
            0 => largest,
            rate => (rate / CHUNKS_PER_SECOND).clamp(1, largest as u64) as usize,
        }
    }

    /// Delays the chunks of `body` to keep to the rate.
    pub(crate) fn limit(&self, body: SnapshotStream) -> SnapshotStream {
        if self.rate == 0 {
            return body;
        }
        let pace = self.clone();
        body.then(move |chunk| {
            let turn = pace.book(Instant::now(), chunk.as_ref().map_or(0, |bytes| bytes.len()));
            async move {
                sleep_until(turn).await;
                chunk
            }
        })
        .boxed()
    }

    /// How long a thread must sleep before it writes `bytes` more. Ignores a paused tokio clock.
    pub(crate) fn rest(&self, bytes: usize) -> Duration {
        if self.rate == 0 {
            return Duration::ZERO;
        }
        let now = Instant::from_std(std::time::Instant::now());
        self.book(now, bytes).saturating_duration_since(now)
    }

    /// Reserves `bytes`, and returns when they may be sent.
    fn book(&self, now: Instant, bytes: usize) -> Instant {
        let earliest = now.checked_sub(SLACK).unwrap_or(now);
        let mut booked = lock(&self.booked);
        let begin = booked.map_or(now, |last| last.max(earliest));
        *booked.insert(begin + Duration::from_secs_f64(bytes as f64 / self.rate as f64))
    }
}
