//! Rate limits for sending snapshots to all peers together (`Config::snapshot_rate`), and for
//! writing them (`Config::capture_rate`). All replicas of a node share both.
//!
//! A low rate shrinks the chunks instead of lengthening the pauses, so that neither end mistakes a
//! slow transfer for a stalled one.
//!
//! `RateLimit` is the rate limiter. The file also limits how many snapshots the replicas of a node
//! write at once. A replica needs a permit. If none is free, it queues with a `Ticket`, goes on
//! applying entries, and is notified when a permit is reserved for it.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, sleep_until};

use crate::base::lock::lock;
use crate::base::system;
use crate::call::reply::clock;
use crate::config::Config;
use crate::transport::SnapshotStream;

/// Minimum number of chunks per second.
const CHUNKS_PER_SECOND: u64 = 32;
/// A transfer may catch up on this much lost time, because reads take time and timers fire late.
/// Longer idle time earns no credit, so no burst follows a pause.
const SLACK: Duration = Duration::from_millis(20);
/// The most snapshots that a node takes at a time while their rate is limited. Each holds a view of
/// its Store, and a blocking thread of the user's runtime. Further ones wait without either.
const MAX_PACED_CAPTURES: usize = 16;
/// A permit that is not used within this time passes on: its snapshot may no longer be needed, or
/// its Store may hang.
const PERMIT_RESERVED_FOR: Duration = Duration::from_secs(30);

/// The most bytes in the copies of its states that a node keeps at a stop (R57).
pub(crate) const COPY_BYTES: u64 = 4 << 20;

/// The limits of a node's snapshots.
#[derive(Debug)]
pub(crate) struct Rates {
    pub(crate) sending: RateLimit,
    pub(crate) capturing: RateLimit,
    /// A replica holds one of these permits while it takes a snapshot.
    pub(crate) capture_permits: Arc<Semaphore>,
    /// What is left of [`COPY_BYTES`].
    pub(crate) copy_bytes: AtomicU64,
}

impl Rates {
    pub(super) fn new(config: &Config) -> Self {
        let is_paced = config.capture_rate > 0;
        let permits = if is_paced { MAX_PACED_CAPTURES } else { Semaphore::MAX_PERMITS };
        Self {
            sending: RateLimit::new(config.snapshot_rate),
            capturing: RateLimit::new(config.capture_rate),
            capture_permits: Arc::new(Semaphore::new(permits)),
            copy_bytes: COPY_BYTES.into(),
        }
    }
}

/// A place in the queue of snapshots. Dropping it ends the wait, and frees a reserved permit.
#[derive(Debug)]
pub(crate) struct Ticket {
    /// The permit that is reserved for this ticket. None while the ticket waits, and after
    /// `PERMIT_RESERVED_FOR`.
    permit: Arc<Mutex<Option<OwnedSemaphorePermit>>>,
    /// Dropping this sender ends the future that `Ticket::queue` has returned.
    _held: oneshot::Sender<()>,
}

impl Ticket {
    /// Takes a permit for a snapshot: the one that is reserved for the ticket, or else a free one.
    /// None if there is neither.
    pub(crate) fn redeem(
        ticket: Option<Self>,
        permits: &Arc<Semaphore>,
    ) -> Option<OwnedSemaphorePermit> {
        let reserved = ticket.as_ref().and_then(|ticket| lock(&ticket.permit).take());
        reserved.or_else(|| permits.clone().try_acquire_owned().ok())
    }

    /// Queues for a permit. The future calls `notify` once one is reserved for the ticket.
    pub(crate) fn queue<F: FnOnce()>(
        permits: Arc<Semaphore>,
        notify: F,
    ) -> (Ticket, impl Future<Output = ()> + use<F>) {
        let (_held, dropped) = oneshot::channel();
        let ticket = Ticket { permit: Arc::default(), _held };
        let reserved = ticket.permit.clone();

        let reserve = async move {
            let permit = permits.acquire_owned().await.ok();
            *lock(&reserved) = permit;
            notify();
            clock::sleep(PERMIT_RESERVED_FOR).await;
            *lock(&reserved) = None;
        };
        let wait = async move {
            tokio::select! {
                biased;
                _ = dropped => {}
                () = reserve => {}
            }
        };
        (ticket, wait)
    }
}

/// A rate limiter. Clones share the limit.
#[derive(Clone, Debug, Default)]
pub(crate) struct RateLimit {
    /// In bytes per second. 0: unlimited.
    rate: u64,
    /// When the most recently scheduled chunk may be sent.
    booked: Arc<Mutex<Option<Instant>>>,
    /// The bytes that were scheduled so far.
    #[cfg(any(test, feature = "internal"))]
    pub(crate) total: Arc<Mutex<usize>>,
}

impl RateLimit {
    pub(crate) fn new(rate: u64) -> Self {
        Self { rate, ..Self::default() }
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
        let limit = self.clone();
        body.then(move |chunk| {
            let due = limit.book(Instant::now(), chunk.as_ref().map_or(0, |bytes| bytes.len()));
            async move {
                sleep_until(due).await;
                chunk
            }
        })
        .boxed()
    }

    /// Reserves `bytes` of the rate, and returns how long the thread must sleep before it writes
    /// them. Ignores a paused tokio clock. A simulation counts the bytes, and never sleeps.
    pub(crate) fn rest(&self, bytes: usize) -> Duration {
        if self.rate == 0 {
            return Duration::ZERO;
        }
        let now = Instant::from_std(std::time::Instant::now());
        let rest = self.book(now, bytes).saturating_duration_since(now);
        if system::is_simulated() { Duration::ZERO } else { rest }
    }

    /// Reserves `bytes`, and returns when they may be sent.
    ///
    /// Each reservation begins where the last one has ended. At 1 MB/s, two chunks of 100 kB that
    /// are booked together may be sent after 100 ms and after 200 ms.
    fn book(&self, now: Instant, bytes: usize) -> Instant {
        #[cfg(any(test, feature = "internal"))]
        {
            *lock(&self.total) += bytes;
        }

        let earliest = now.checked_sub(SLACK).unwrap_or(now);
        let mut booked = lock(&self.booked);
        let begin = booked.map_or(now, |last| last.max(earliest));
        let end = begin + Duration::from_secs_f64(bytes as f64 / self.rate as f64);
        *booked = Some(end);
        end
    }
}
