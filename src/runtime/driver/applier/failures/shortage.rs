//! Waits while the disk of the Store has no space for a write, and answers reads meanwhile (R58).
//!
//! A [`Shortage`] describes the write that has not fitted, and [`Applier::has_room`] decides when
//! another attempt is worthwhile. For an entry, `refusing` drives the wait, because the members may
//! refuse its command. A restore is never refused, and waits in [`Failures::await_room`].
//!
//! Invariant: during the wait, a read is answered only if it accepts the state as it is. Any other
//! read is *deferred*. It waits for up to an election timeout, which leaves time for a refusal, and
//! then fails with the cause.

use std::mem;
use std::pin::pin;
use std::time::Duration;

use futures::future::{BoxFuture, Either, select};
use tokio::time::Instant;

use super::Failures;
use crate::base::lock::lock;
use crate::call::reply::clock;
use crate::consensus::node::disk_space::StoreWait;
use crate::consensus::node::effect::Job;
use crate::consensus::node::event::{Event, Freshness, Read, StoreEvent};
use crate::error::{Error, Result};
use crate::runtime::driver::applier::Applier;
use crate::runtime::driver::applier::queries::Reader;
use crate::runtime::driver::resources::RETRY;
use crate::status::alarm::Kind;
use crate::store::Store;
use crate::store::space::{OutOfSpace, Room};
use crate::types::Index;

/// A write is repeated at once if the disk has gained this many bytes, and has what it asked for.
const LEAST_GAIN: u64 = 1 << 20;
/// Without such a gain, a write is repeated after `PAUSE_FACTOR` times its duration plus
/// `PAUSE_TIMEOUTS` election timeouts. It may fit by then, because the free space does not show a
/// quota, or a reader that has kept the WAL from being reused.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_TIMEOUTS: u32 = 3;

/// A write that has not fitted. The default value stands for a write of an earlier run, which is
/// repeated at once.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Shortage {
    /// The bytes that the write was expected to take. Only a predicted shortage has them.
    expected: u64,
    /// The write needs at least this many free bytes.
    pub(super) needed: u64,
    /// The bytes that were free when the shortage was found.
    pub(super) free: u64,
    /// When the write is repeated even without more free space. None if the shortage was predicted,
    /// so that the write was never attempted.
    retry_at: Option<Instant>,
}

/// What the apply task knows about its last shortage.
#[derive(Debug, Default)]
pub(super) struct Space {
    pub(super) shortage: Shortage,
    /// The entries up to this index are applied one at a time, to find the one that does not fit.
    pub(super) tight_through: Index,
    /// The index of an entry that cannot be refused, and may therefore use the disk reserve.
    pub(super) obligatory: Index,
    /// Since when the Store has made no progress.
    since: Option<Instant>,
    /// What the node was last told about the wait.
    reported: StoreWait,
    /// The reads that need a later state.
    deferred: Vec<Read>,
}

/// The lack of space in an error of this Store, if the call can be repeated. That needs a Store
/// which records how many commands of an entry it has applied (`Store::applied_commands`).
pub(crate) fn lack_in<'a>(store: &impl Store, error: &'a Error) -> Option<&'a OutOfSpace> {
    OutOfSpace::find(error).filter(|_| store.applied_commands().is_some())
}

impl Applier {
    pub(super) fn free_space(&self) -> u64 {
        self.disk.measure().map_or(0, |space| space.free)
    }

    /// The shortage, if the Store must not be asked to write this many bytes now.
    pub(crate) fn predict_shortage(&self, expected: u64) -> Option<Shortage> {
        let needed = self.disk.needed_for(expected)?;
        Some(Shortage { expected, needed, free: self.free_space(), retry_at: None })
    }

    /// The shortage of an attempt that has run for `took`, and then failed for lack of space.
    pub(crate) fn shortage_after(&self, took: Duration, needed: u64) -> Shortage {
        let pause = took * PAUSE_FACTOR + self.replica.config.election_timeout() * PAUSE_TIMEOUTS;
        let retry_at = Some(Instant::now() + pause);
        Shortage { expected: 0, needed, free: self.free_space(), retry_at }
    }

    /// Whether another attempt at the write may succeed (R58, steps 2 and 5).
    pub(super) fn has_room(&self, shortage: Shortage) -> bool {
        let Shortage { expected, needed, free, retry_at } = shortage;
        match retry_at {
            // `needed` is 0 for a write of an earlier run. A predicted shortage is predicted again.
            None => needed == 0 || self.disk.needed_for(expected).is_none(),
            Some(at) => {
                let wanted = needed.max(free.saturating_add(LEAST_GAIN));
                at <= Instant::now() || self.free_space() >= wanted
            }
        }
    }
}

impl Failures {
    /// How a database treats its disk space for the entry at this index. Normally it need not check
    /// (`Ample`). An entry that is repeated after a lack of space is checked after each command
    /// (`Tight`). It may also use the disk reserve if it frees space or cannot be refused
    /// (`Reserve`).
    pub(crate) fn room(&self, index: Index, frees_space: impl FnOnce() -> bool) -> Room {
        if index > self.space.tight_through {
            Room::Ample
        } else if index == self.space.obligatory || frees_space() {
            Room::Reserve
        } else {
            Room::Tight
        }
    }

    /// Waits until the write at this index is worth another attempt, or is superseded.
    ///
    /// # Errors
    /// `ShuttingDown`.
    pub(crate) async fn await_room(
        &mut self,
        index: Index,
        shortage: Shortage,
        cause: &str,
        reader: &mut Reader<'_, impl Store>,
    ) -> Result<()> {
        self.space.shortage = shortage;
        self.shared.queue.begin_overtaking();
        while !self.shared.has_room(shortage) && !self.shared.queue.covers(index) {
            self.report_wait(index, false, cause);
            self.pause(reader).await?;
        }
        self.end_overtaking(reader).await;
        Ok(())
    }

    /// Ends a wait for space. The deferred reads go back into the queue, behind the jobs that they
    /// need. The running queries finish, because the next write needs the Store for itself.
    pub(super) async fn end_overtaking(&mut self, reader: &mut Reader<'_, impl Store>) {
        self.shared.queue.end_overtaking(Job::Query(mem::take(&mut self.space.deferred)));
        self.set_wait(StoreWait { has_reported: false, ..self.space.reported });
        reader.drain_queries().await;
    }

    /// The pause between two checks. It is short while a refusal may be on its way.
    pub(super) async fn pause(&mut self, reader: &mut Reader<'_, impl Store>) -> Result<()> {
        let heartbeat = self.shared.replica.config.heartbeat;
        let time =
            if self.space.reported.is_overdue { RETRY.max(heartbeat) } else { heartbeat / 4 };
        self.reading_during(Box::pin(clock::sleep(time)), reader).await
    }

    /// Answers reads until `work` is done.
    ///
    /// # Errors
    /// `ShuttingDown`.
    pub(super) async fn reading_during<T>(
        &mut self,
        mut work: BoxFuture<'_, T>,
        reader: &mut Reader<'_, impl Store>,
    ) -> Result<T> {
        let shared = self.shared.clone();
        loop {
            let reads = match select(&mut work, pin!(shared.queue.next_query())).await {
                Either::Left((result, _)) => return Ok(result),
                Either::Right((Some(Job::Query(reads)), _)) => reads,
                Either::Right(_) => return Err(Error::ShuttingDown),
            };

            let (possible, later): (Vec<_>, Vec<_>) =
                reads.into_iter().partition(|read| match read.freshness {
                    Freshness::Stale => true,
                    Freshness::AtLeast(index) => index <= reader.applied,
                    Freshness::Linearizable => false,
                });
            self.space.deferred.extend(later);

            // If space is back, the cause is out of date, and the next check decides.
            if !shared.has_room(self.space.shortage) {
                self.fail_deferred();
            }

            reader.query(possible).await;
        }
    }

    /// Fails the deferred reads with the cause of the wait. Does nothing until the wait is overdue.
    fn fail_deferred(&mut self) {
        let Some((_, reason)) = lock(&self.shared.replica.failures.wait).clone() else { return };
        for read in self.space.deferred.drain(..) {
            read.reply.send(Err(Error::not_ready(reason.clone())));
        }
    }

    /// Reports the wait to the node. After an election timeout the wait is *overdue*: it raises an
    /// alarm, and fails the deferred reads. With `has_reported`, the node takes entries beyond
    /// `Config::max_apply_lag`, because the decision is among them (R58, step 6).
    pub(super) fn report_wait(&mut self, index: Index, has_reported: bool, cause: &str) {
        let Applier { replica, disk, .. } = &*self.shared;
        let since = *self.space.since.get_or_insert_with(Instant::now);
        let is_overdue = since.elapsed() >= replica.config.election_timeout();
        if is_overdue {
            let reason = format!("{}. {cause}", disk.describe(self.space.shortage.needed));
            *lock(&replica.failures.wait) = Some((index, reason.clone()));
            replica.set_alarm(Kind::StoreDiskFull, Some(reason));
            self.fail_deferred();
        }

        self.set_wait(StoreWait { has_reported, is_overdue });
    }

    /// Clears the wait and its alarm. Call it whenever the Store has made progress.
    #[inline]
    pub(crate) fn end_wait(&mut self) {
        if self.space.since.take().is_none() {
            return;
        }

        self.set_wait(StoreWait::default());
        if lock(&self.shared.replica.failures.wait).take().is_some() {
            self.shared.replica.set_alarm(Kind::StoreDiskFull, None);
        }
    }

    fn set_wait(&mut self, wait: StoreWait) {
        if mem::replace(&mut self.space.reported, wait) != wait {
            self.shared.replica.inbox.complete(Event::Store(StoreEvent::Waits(wait)));
        }
    }
}
