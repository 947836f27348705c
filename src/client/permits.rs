//! Bounds the attempts that a client has in flight. Further ones wait.
//!
//! Without these bounds, a busy client would exceed the limits of its node, and get refusals.
//! `retries::choose` takes up to three things before each attempt, in this order:
//! 1. *Room*, for a large command: a part of the bytes that the node admits for this client.
//! 2. A *place*, for a command, in the queue for permits.
//! 3. A *permit*: one of `MAX_ATTEMPTS`. An attempt for a group, or a read without a group, first
//!    needs one from its *half*: a semaphore of half that size. Each group has its own half.
//!
//! Invariants:
//! - The calls of one group take at most half, and so do the queries of a single `Raft`.
//! - No more commands wait for a permit than could hold one. So a query does not wait behind the
//!   backlog of an overloaded Store (R69).
//! - Large commands wait for each other here, not after an upload that the node refuses. No other
//!   call waits behind them.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

use super::deadline::ready_by;
use crate::base::lock::lock;
use crate::error::{Error, Result};

/// The most attempts in flight. A node allows a connection 768 concurrent calls. This is less, so
/// that the node still answers `Describe`.
const MAX_ATTEMPTS: usize = 720;
/// A command of more bytes needs room. Smaller ones are bounded by their number.
pub(super) const LARGE_COMMAND: usize = 16 << 10;
/// The room of a group is counted in this many parts.
const ROOM_PARTS: u64 = 1024;

/// A semaphore for each key that is in use.
type Semaphores = Mutex<BTreeMap<u64, Weak<Semaphore>>>;

#[derive(Debug)]
pub(super) struct Permits {
    all: Semaphore,
    /// Half of the permits for each group. The key 0 is for the queries of a single `Raft`.
    halves: Semaphores,
    /// The *room* of each group: the bytes of large commands that it may have in flight. The key 0
    /// is for a single `Raft`.
    rooms: Semaphores,
    /// The places in the queue for the commands of a single `Raft`, and of each group.
    commands: Arc<Semaphore>,
    group_commands: Semaphores,
}

impl Permits {
    pub(super) fn new() -> Self {
        Self {
            all: Semaphore::new(MAX_ATTEMPTS),
            halves: Mutex::default(),
            rooms: Mutex::default(),
            commands: Arc::new(Semaphore::new(MAX_ATTEMPTS)),
            group_commands: Mutex::default(),
        }
    }

    /// Waits for a permit, which lasts until the result is dropped. Attempts with the same key in
    /// `half` together get at most half of the permits. With None, an attempt may take any of them.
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
        ready_by(deadline, pin!(unconstrained(both))).await.map_err(|_| too_many_calls())
    }

    /// Waits until a command may ask for a permit. It keeps its place for as long as the permit.
    ///
    /// # Errors
    /// `Overloaded` at the deadline.
    pub(super) async fn enqueue_command(
        &self,
        group: Option<u64>,
        deadline: Instant,
    ) -> Result<Option<OwnedSemaphorePermit>> {
        let places = match group {
            Some(group) => semaphore(&self.group_commands, group, MAX_ATTEMPTS / 2),
            None => self.commands.clone(),
        };
        let place = ready_by(deadline, pin!(unconstrained(places.acquire_owned()))).await;
        place.map(Result::ok).map_err(|_| too_many_calls())
    }

    /// As [`Permits::take`], if a permit is free now.
    pub(super) fn try_take(&self, half: Option<u64>) -> Option<impl Sized> {
        let own = half.map(|half| self.half(half).try_acquire_owned()).transpose().ok()?;
        Some((own, self.all.try_acquire().ok()?))
    }

    /// Waits until this many more bytes fit into the share of the node's `limit` that this group,
    /// or else this connection, may hold. One command always fits. A `limit` of 0 is unknown.
    ///
    /// # Errors
    /// `Overloaded` at the deadline.
    pub(super) async fn room(
        &self,
        group: Option<u64>,
        bytes: usize,
        limit: u64,
        deadline: Instant,
    ) -> Result<Option<OwnedSemaphorePermit>> {
        // A node admits half for a group, and three quarters for a connection. A little of that is
        // left for keys and small calls.
        let percent = if group.is_some() { 48 } else { 73 };
        let bound = limit / 100 * percent;
        if bound == 0 {
            return Ok(None);
        }

        // A command of a quarter of `bound` takes 256 of the 1024 parts. One above `bound` takes
        // all parts, and so runs alone.
        let parts = (bytes as u64 * ROOM_PARTS).div_ceil(bound).min(ROOM_PARTS);
        let room = semaphore(&self.rooms, group.unwrap_or(0), ROOM_PARTS as usize);
        match timeout_at(deadline, unconstrained(room.acquire_many_owned(parts as u32))).await {
            Ok(permit) => Ok(permit.ok()),
            Err(_) => Err(Error::Overloaded { what: "bytes in flight of this client", bound }),
        }
    }

    fn half(&self, key: u64) -> Arc<Semaphore> {
        semaphore(&self.halves, key, MAX_ATTEMPTS / 2)
    }
}

fn too_many_calls() -> Error {
    Error::Overloaded { what: "calls in flight of this client", bound: MAX_ATTEMPTS as u64 }
}

/// The semaphore of a key. It is created with this many permits if no call holds it.
fn semaphore(all: &Semaphores, key: u64, permits: usize) -> Arc<Semaphore> {
    let mut all = lock(all);
    all.get(&key).and_then(Weak::upgrade).unwrap_or_else(|| {
        // Remove the unused entries only now and then, because that scans the whole map.
        if all.len().is_power_of_two() {
            all.retain(|_, semaphore| semaphore.strong_count() > 0);
        }
        let new = Arc::new(Semaphore::new(permits));
        all.insert(key, Arc::downgrade(&new));
        new
    })
}

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn large_commands_stay_within_their_share_of_the_bytes_of_the_node() {
    let permits = Permits::new();
    let mut held = Vec::new();
    for (group, bytes, total) in [(Some(1), 100, 4), (Some(2), 5000, 5), (None, 100, 12)] {
        while let Ok(permit) = permits.room(group, bytes, 1000, Instant::now()).await {
            held.push(permit);
        }
        assert_eq!(held.len(), total);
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

#[cfg(test)]
#[tokio::test(start_paused = true)]
async fn r69_commands_beyond_the_permits_wait_outside_the_queue() {
    let permits = Permits::new();
    for (group, places) in [(Some(7), MAX_ATTEMPTS / 2), (None, MAX_ATTEMPTS)] {
        let mut held = Vec::new();
        while let Ok(place) = permits.enqueue_command(group, Instant::now()).await {
            held.push(place);
        }
        assert_eq!(held.len(), places);
    }
}
