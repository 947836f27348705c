//! Bounds the attempts that a client has in flight. Further ones wait.
//!
//! Invariant: the calls of one group take at most half, and so do the queries of a single `Raft`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::Semaphore;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use crate::base::lock::lock;
use crate::error::{Error, Result};

/// Below a connection's share of the default of `max_calls`, so that a node refuses none of them,
/// and still answers `Describe`.
const MAX_ATTEMPTS: usize = 720;

#[derive(Debug)]
pub(super) struct Permits {
    all: Semaphore,
    halves: Mutex<BTreeMap<u64, Weak<Semaphore>>>,
}

impl Permits {
    pub(super) fn new() -> Self {
        Self { all: Semaphore::new(MAX_ATTEMPTS), halves: Mutex::default() }
    }

    /// Waits for a permit. All attempts with the same `half` share one.
    ///
    /// # Errors
    /// `Overloaded` at the deadline.
    pub(super) async fn take(&self, half: Option<u64>, deadline: Instant) -> Result<impl Sized> {
        let both = async {
            let own = match half {
                Some(half) => self.half(half).acquire_owned().await.ok(),
                None => None,
            };
            (own, self.all.acquire().await)
        };
        let (what, bound) = ("calls in flight of this client", MAX_ATTEMPTS as u64);
        timeout_at(deadline, unconstrained(both))
            .await
            .map_err(|_| Error::Overloaded { what, bound })
    }

    fn half(&self, key: u64) -> Arc<Semaphore> {
        let mut halves = lock(&self.halves);
        halves.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
            if halves.len().is_power_of_two() {
                halves.retain(|_, half| half.strong_count() > 0);
            }
            let half = Arc::new(Semaphore::new(MAX_ATTEMPTS / 2));
            halves.insert(key, Arc::downgrade(&half));
            half
        })
    }
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn one_group_leaves_half_of_the_permits_to_the_others() {
    let (permits, mut held) = (Permits::new(), Vec::new());
    for (half, total) in [(Some(7), MAX_ATTEMPTS / 2), (None, MAX_ATTEMPTS)] {
        while let Ok(permit) = permits.take(half, Instant::now()).await {
            held.push(permit);
        }
        assert_eq!(held.len(), total);
    }
}
