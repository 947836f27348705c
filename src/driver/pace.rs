//! Limits how fast snapshots leave this node, to all peers together (`Config::snapshot_rate`), and how fast a view
//! is written (`Config::capture_rate`).
//!
//! A low rate makes the chunks small, never the pauses long. So no timer on either end takes a slow
//! transfer for a stalled one.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt;
use tokio::time::{Instant, sleep_until};

use crate::lock::lock;
use crate::transport::SnapshotStream;

/// The bytes of one second leave in at least so many chunks.
const CHUNKS_PER_SECOND: u64 = 32;
/// Transfers make up for this much lost time, because reads take time and timers are late. Time
/// beyond that is not saved up, so no burst follows a pause.
const SLACK: Duration = Duration::from_millis(20);

/// Clones share the rate.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace {
    /// In bytes a second. 0: no limit.
    rate: u64,
    /// When the last chunk may leave.
    booked: Arc<Mutex<Option<Instant>>>,
}

impl Pace {
    pub(super) fn new(rate: u64) -> Self {
        Self { rate, booked: Arc::default() }
    }

    /// The size of a chunk in bytes, up to `largest`.
    pub(super) fn chunk(&self, largest: usize) -> usize {
        match self.rate {
            0 => largest,
            rate => (rate / CHUNKS_PER_SECOND).clamp(1, largest as u64) as usize,
        }
    }

    /// The same body, each chunk of which waits for its turn.
    pub(super) fn limit(&self, body: SnapshotStream) -> SnapshotStream {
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

    /// How long a thread must rest before so many more bytes, by the clock of the system.
    pub(super) fn rest(&self, bytes: usize) -> Duration {
        if self.rate == 0 {
            return Duration::ZERO;
        }
        let now = Instant::from_std(std::time::Instant::now());
        self.book(now, bytes).saturating_duration_since(now)
    }

    /// When so many more bytes may leave.
    fn book(&self, now: Instant, bytes: usize) -> Instant {
        let earliest = now.checked_sub(SLACK).unwrap_or(now);
        let mut booked = lock(&self.booked);
        let begin = booked.map_or(now, |last| last.max(earliest));
        *booked.insert(begin + Duration::from_secs_f64(bytes as f64 / self.rate as f64))
    }
}
