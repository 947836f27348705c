//! Keeps a connection with many calls from filling the queues in which the calls of others wait.
//!
//! Invariants:
//! - A connection is paced only while the node also has callers with few calls, which follow
//!   each other closely. A rare call would gain nothing, because pacing begins after it.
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
/// A request takes this many slots, because it costs more than a command in a batch, which takes one.
pub(in crate::client::serve) const REQUEST_SLOTS: usize = 3;
/// For this long, a connection stays heavy. Light calls that are further apart start no pacing.
const MEMORY: Duration = Duration::from_millis(250);
/// After a light call, pacing lasts twice the time since the one before, but at least this long.
const MIN_PACING: Duration = Duration::from_millis(25);

/// The state of a connection.
#[derive(Debug)]
pub(super) struct Pace {
    slots: Semaphore,
    heavy_until: Mutex<Option<Instant>>,
}

/// The last light call of a node.
#[derive(Debug, Default)]
pub(super) struct LastLight(Mutex<Option<Light>>);

#[derive(Clone, Copy, Debug)]
struct Light {
    began: Instant,
    paces_until: Instant,
    /// The address of its [`Pace`], or 0 if a member has forwarded it.
    connection: usize,
}

impl LastLight {
    fn note(&self, began: Instant, connection: usize) {
        let mut last = lock(&self.0);
        let began = last.map_or(began, |last| began.max(last.began));
        let paces_until = match *last {
            Some(last) if began < last.began + MEMORY => {
                last.paces_until.max(began + ((began - last.began) * 2).clamp(MIN_PACING, MEMORY))
            }
            Some(_) | None => began,
        };
        *last = Some(Light { began, paces_until, connection });
    }
}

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
        if heavy_until.is_none_or(|until| until <= now) {
            last.note(now, own);
        }
        lock(&last.0).is_some_and(|light| now < light.paces_until && light.connection != own)
    }
}

impl Call {
    /// Runs the work of this call, after a wait if its connection is paced.
    pub(in crate::client::serve) async fn paced<F: Future>(
        &self,
        slots: usize,
        work: impl FnOnce() -> F,
    ) -> F::Output {
        let slot = self.slots(slots).await;
        let mut work = pin!(work());
        if let Some(_slot) = slot
            && let Ok(output) = timeout(MAX_HOLD, &mut work).await
        {
            return output;
        }
        work.await
    }

    async fn slots(&self, count: usize) -> Option<SemaphorePermit<'_>> {
        let (Self { limits, peer, .. }, now) = (self, self.terms.began);
        if limits.mailbox.replica.host.has_lone_forward.swap(false, Relaxed) {
            limits.last_light.note(now, 0);
        }
        let count = count.min(limits.options.max_paced_calls) as u32;
        match peer.pace.is_due(peer.calls.load(Relaxed), now, &limits.last_light) {
            true => peer.pace.slots.acquire_many(count).await.ok(),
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

#[test]
fn r39_rare_light_calls_pace_no_connection() {
    let ([heavy, light], last, now) = ([1, 1].map(Pace::new), LastLight::default(), Instant::now());
    for (millis, is_paced) in [(0, false), (300, false), (600, false), (700, true), (1000, false)] {
        let now = now + Duration::from_millis(millis);
        light.is_due(1, now, &last);
        assert_eq!(heavy.is_due(MAX_LIGHT + 1, now, &last), is_paced, "{millis}");
    }
}
