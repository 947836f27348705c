//! The oldest remembered key of the program, which shows for how long a retry is safe.
//!
//! The apply task publishes it. The gauges and the health of the node read it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use super::queue::MAX_KEYS;

/// Health reports a full queue whose keys last for less than this. Documented in docs/guarantees.md.
const SHORT_LIFE: Duration = Duration::from_secs(10 * 60);

#[derive(Debug, Default)]
pub(crate) struct OldestKey {
    /// The agreed time of the key, in milliseconds since 1970. 0 if no key is known.
    millis: AtomicU64,
    /// Whether the next new key evicts it.
    is_full: AtomicBool,
}

impl OldestKey {
    pub(super) fn set(&self, millis: Option<u64>, is_full: bool) {
        self.is_full.store(is_full, Ordering::Relaxed);
        self.millis.store(millis.unwrap_or(0), Ordering::Relaxed);
    }

    fn millis(&self) -> Option<u64> {
        Some(self.millis.load(Ordering::Relaxed)).filter(|millis| *millis > 0)
    }

    /// The time of the oldest key, if the queue is so full that the next new key evicts it.
    pub(crate) fn millis_if_full(&self) -> Option<u64> {
        self.millis().filter(|_| self.is_full.load(Ordering::Relaxed))
    }

    /// The age of the oldest key at `now`, the time since 1970, or zero if there is no key.
    pub(crate) fn age(&self, now: Duration) -> Duration {
        self.millis().map_or(Duration::ZERO, |millis| age(millis, now))
    }
}

fn age(millis: u64, now: Duration) -> Duration {
    now.saturating_sub(Duration::from_millis(millis))
}

/// The detail of the alarm `keys-evicted`, if a full queue whose oldest key has this time raises it.
/// It names no age, so that the status does not change while the alarm lasts.
pub(crate) fn early_eviction(millis_if_full: Option<u64>, now: Duration) -> Option<String> {
    (age(millis_if_full?, now) < SHORT_LIFE).then(|| {
        format!(
            "{MAX_KEYS} idempotency keys were used within {} minutes, so each new key evicts one \
             that is younger than that, and a later retry of its command is applied again",
            SHORT_LIFE.as_secs() / 60
        )
    })
}

#[test]
fn only_a_full_queue_with_a_young_key_is_reported() {
    let is_reported = |is_full, age: Duration| {
        let oldest = OldestKey::default();
        oldest.set(Some(1000), is_full);
        early_eviction(oldest.millis_if_full(), Duration::from_secs(1) + age).is_some()
    };
    assert!(is_reported(true, Duration::from_secs(599)));
    assert!(!is_reported(true, Duration::from_secs(600)));
    assert!(!is_reported(false, Duration::ZERO));
}
