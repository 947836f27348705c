//! Keeps a connection with many calls from filling the queues in which the calls of others wait.
//!
//! Invariants:
//! - A connection is paced only while the node also has a caller with few calls.
//! - A call holds its slot for at most [`MAX_HOLD`], so slow calls do not block their connection.

use std::pin::pin;
use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use super::Call;
use crate::base::lock::lock;

/// A connection with more calls in progress is heavy.
const MAX_LIGHT: usize = 32;
/// So each slot still begins over 300 calls a second, however slow the cluster is.
const MAX_HOLD: Duration = Duration::from_millis(2);
/// For this long, a connection stays heavy, and a light call has the heavy ones paced.
const MEMORY: Duration = Duration::from_millis(250);

/// The state of a connection.
#[derive(Debug)]
pub(super) struct Pace {
    slots: Semaphore,
    heavy_until: Mutex<Option<Instant>>,
}

/// The last light call of a node: until when it counts, and the address of its [`Pace`].
#[derive(Debug, Default)]
pub(super) struct LastLight(Mutex<Option<(Instant, usize)>>);

impl Pace {
    pub(super) fn new(slots: usize) -> Self {
        Self { slots: Semaphore::new(slots), heavy_until: Mutex::default() }
    }

    /// Notes a call of a connection that has this many. Returns whether it needs a slot.
    fn is_due(&self, calls: usize, now: Instant, last: &LastLight) -> bool {
        let (mut heavy_until, own) = (lock(&self.heavy_until), std::ptr::from_ref(self).addr());
        if calls > MAX_LIGHT {
            *heavy_until = Some(now + MEMORY);
        }
        let mut last = lock(&last.0);
        if heavy_until.is_none_or(|until| until <= now) {
            *last = Some((now + MEMORY, own));
        }
        last.is_some_and(|(until, light)| now < until && light != own)
    }
}

impl Call {
    /// Runs the work of this call, after a wait if its connection is paced.
    pub(in crate::client::serve) async fn paced<F: Future>(
        &self,
        work: impl FnOnce() -> F,
    ) -> F::Output {
        let slot = self.slot().await;
        let mut work = pin!(work());
        if let Some(_slot) = slot
            && let Ok(output) = timeout(MAX_HOLD, &mut work).await
        {
            return output;
        }
        work.await
    }

    async fn slot(&self) -> Option<SemaphorePermit<'_>> {
        let (Self { limits, peer, .. }, now) = (self, self.terms.began);
        if limits.mailbox.group.host.has_lone_forward.swap(false, Relaxed) {
            *lock(&limits.last_light.0) = Some((now + MEMORY, 0));
        }
        match peer.pace.is_due(peer.calls.load(Relaxed), now, &limits.last_light) {
            true => peer.pace.slots.acquire().await.ok(),
            false => None,
        }
    }
}

#[test]
fn r39_a_heavy_connection_is_paced_only_beside_a_light_one() {
    let ([heavy, other], last, now) = ([1, 1].map(Pace::new), LastLight::default(), Instant::now());
    assert!(!heavy.is_due(1, now, &last) && !heavy.is_due(MAX_LIGHT + 1, now, &last));
    assert!(!other.is_due(MAX_LIGHT, now, &last));
    assert!(heavy.is_due(MAX_LIGHT + 1, now, &last) && heavy.is_due(1, now, &last));
    let later = now + MEMORY;
    assert!(
        !other.is_due(MAX_LIGHT + 1, later, &last) && !heavy.is_due(MAX_LIGHT + 1, later, &last)
    );
}
