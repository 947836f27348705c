//! Linearizable reads by ReadIndex (Raft thesis, section 6.4). Many reads share one round. In each
//! round the leader broadcasts a heartbeat, and the engine counts the quorum of responses
//! (`read_only` in raft-rs). If the leader and the member that asks are a quorum, no heartbeat is
//! needed (`read_requests`). [`Reads::on_quorum_confirmed`] receives the result.
//!
//! The result is the *read index*: the leader's commit index when it got the request. Every write
//! that was acknowledged before the read began is at or below that index. A follower asks the leader
//! only for the index, and runs the query on its own Store. A read writes nothing to the log.
//!
//! Invariants:
//! - Every round, including retries, has a context that is never used again (H3).
//! - A round begins only when a leader can answer (H4). It is retried if the answer is late or the
//!   term or the leader changes.
//! - A read is served after everything up to its index has been *emitted* to the Store, whose queue
//!   is first-in, first-out (R15).

use std::collections::BTreeMap;

use super::context::ReadContext;
use super::core::Core;
use super::effect::{Effect, Job};
use super::event::{Applied, Freshness, Read};
use super::flow::lag::is_backlogged;
use crate::base::zoo::{self, Bug};
use crate::error::Error;
use crate::types::{Index, NodeId, RaftId};

/// This many ReadIndex rounds may always be in flight. Each one may broadcast a heartbeat.
const FREE_ROUNDS: usize = 4;
/// A further round waits until it has one read for this many in flight. At any steady load, about
/// so many rounds then spread over a round trip. A fixed limit would be reached in a burst, and
/// the next reads would wait for a whole round trip.
const SPREAD: usize = 12;

/// The adaptive timeout of a ReadIndex round, in ticks. It doubles after each timeout, and is never
/// shorter than the last round took. Otherwise reads would never succeed with long round trips.
#[derive(Debug)]
pub(super) struct RoundTimeout {
    least: u64,
    most: u64,
    ticks: u64,
}

impl RoundTimeout {
    /// Whether the answer to a round that began at the tick `started` is late.
    pub(super) fn is_over(&self, started: u64, now: u64) -> bool {
        started.saturating_add(self.ticks) < now
    }

    pub(super) fn grow(&mut self) {
        self.ticks = self.most.min(2 * self.ticks);
    }

    pub(super) fn took(&mut self, ticks: u64) {
        self.ticks = (ticks + self.least).min(self.most);
    }
}

/// The reads that wait for a round, for its quorum, or for the Store to reach their read index.
#[derive(Debug)]
pub(super) struct Reads {
    pub(super) timeout: RoundTimeout,
    /// The context that was used last.
    context: ReadContext,
    /// Reads that wait for the next round.
    queue: Vec<Read>,
    /// Rounds that wait for their quorum.
    rounds: Vec<Round>,
    /// Reads by their read index, until the entries up to that index are queued for the Store.
    ready: BTreeMap<Index, Vec<Read>>,
    /// Reads for which [`waits_for_hold`] was true.
    pub(super) parked: Vec<Read>,
}

#[derive(Debug)]
struct Round {
    context: ReadContext,
    started: u64,
    reads: Vec<Read>,
}

impl Reads {
    /// `nonce` is unique to this run of the node. `least` and `most` bound the timeout of a round,
    /// in ticks.
    pub(super) fn new(raft_id: RaftId, nonce: u64, least: u64, most: u64) -> Self {
        let timeout = RoundTimeout { least, most: most.max(least), ticks: least };
        let context = ReadContext { raft_id, nonce, counter: 0 };
        let (queue, rounds, parked) = Default::default();
        Self { timeout, context, queue, rounds, ready: BTreeMap::new(), parked }
    }

    /// The number that distinguishes the contexts of this run from those of earlier runs.
    pub(super) fn nonce(&self) -> u64 {
        self.context.nonce
    }

    /// Whether no read waits.
    #[cfg(feature = "groups")]
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty()
            && self.rounds.is_empty()
            && self.ready.is_empty()
            && self.parked.is_empty()
    }

    /// Whether a read waits for an entry above this index.
    #[inline]
    pub(super) fn waits_above(&self, index: Index) -> bool {
        !self.ready.is_empty() && self.ready.last_key_value().is_some_and(|(last, _)| *last > index)
    }

    /// Queues a read, or returns the read if it can be served at once. `emitted` is the last index
    /// that was queued for the Store.
    pub(super) fn push(&mut self, read: Read, emitted: Index) -> Option<Read> {
        match read.freshness {
            Freshness::Stale => return Some(read),
            Freshness::AtLeast(index) if index <= emitted || zoo::has(Bug::ReadTooEarly) => {
                return Some(read);
            }
            Freshness::AtLeast(index) => self.ready.entry(index).or_default().push(read),
            // A read never joins a round in flight, whose index may lack a write that was
            // acknowledged after the round began.
            Freshness::Linearizable => self.queue.push(read),
        }
        None
    }

    /// Begins a round with all queued reads and returns its context. None if no read is queued or
    /// the round is not worth its messages yet.
    fn start_round(&mut self, tick: u64) -> Option<ReadContext> {
        if self.queue.is_empty() {
            return None;
        }
        if self.rounds.len() >= FREE_ROUNDS {
            // A round whose callers have all gone still counts, so that the rounds stay bounded.
            let in_flight: usize = self.rounds.iter().map(|round| round.reads.len().max(1)).sum();
            if self.queue.len() * SPREAD < in_flight {
                return None;
            }
        }
        let context = self.fresh_context();
        let reads = std::mem::take(&mut self.queue);
        self.rounds.push(Round { context, started: tick, reads });
        Some(context)
    }

    /// A new context, also for rounds that do not serve reads.
    pub(super) fn fresh_context(&mut self) -> ReadContext {
        if !zoo::has(Bug::ReadContextReused) {
            self.context.counter += 1;
        }
        self.context
    }

    /// A quorum has confirmed the leader for this round. Its reads may be served once the Store has
    /// applied `index`, the read index.
    pub(super) fn on_quorum_confirmed(&mut self, context: &ReadContext, index: Index, tick: u64) {
        // An unknown context belongs to a membership change, or to a round that was given up.
        if let Some(i) = self.rounds.iter().position(|r| r.context == *context) {
            let round = self.rounds.remove(i);
            self.timeout.took(tick.saturating_sub(round.started));
            append(self.ready.entry(index).or_default(), round.reads);
        }
    }

    /// Takes the reads that may be served now that all entries up to the index `emitted` are queued
    /// for the Store.
    fn take_ready(&mut self, emitted: Index) -> Vec<Read> {
        let mut out = Vec::new();
        while let Some(slot) = self.ready.first_entry().filter(|s| *s.key() <= emitted) {
            append(&mut out, slot.remove());
        }
        out
    }

    /// Starts ReadIndex rounds for the queued reads. The engine drops a request that it cannot
    /// answer yet, so none is made before then (H4).
    pub(super) fn request_index(&mut self, core: &mut Core) {
        if self.queue.is_empty() {
            return;
        }
        let has_leader = core.raw.raft.leader_id != 0 && core.membership.is_some();
        // A new leader knows the true commit index only after it has committed an entry of its
        // term.
        let can_answer = if core.is_leader() { core.is_established_leader() } else { has_leader };
        while can_answer && let Some(context) = self.start_round(core.tick) {
            if zoo::has(Bug::ReadUnconfirmed) && core.is_leader() {
                self.on_quorum_confirmed(&context, core.commit(), core.tick);
                continue;
            }
            // On a follower, the engine forwards the request. A later Ready has the answer.
            core.raw.read_index(context.encode());
        }
    }

    /// Hands reads to the Store once all entries up to their read index are queued for it (R15).
    /// A barrier is answered here if the Store has applied them all.
    pub(super) fn serve(&mut self, core: &mut Core) {
        if self.ready.is_empty() {
            return;
        }
        // The commit index would not do: a committed entry reaches the Store's queue only once it
        // is durable here, and the read would overtake that entry.
        let emitted = if zoo::has(Bug::ReadAtCommit) { core.commit() } else { core.store.emitted };
        let mut reads = self.take_ready(emitted);
        let store = &core.store;
        let has_state =
            store.applied > store.floor && store.installing.is_none() && !store.is_paused;
        let is_current = store.applied >= emitted || zoo::has(Bug::BarrierBeforeApply);
        if store.is_read_by_callers && has_state && is_current {
            let is_barrier =
                |read: &mut Read| read.query.is_none() && read.freshness == Freshness::Linearizable;
            for read in reads.extract_if(.., is_barrier) {
                read.reply.send(Ok(Applied { index: store.applied, data: Vec::new() }));
            }
        }
        if !reads.is_empty() {
            core.queue_for_store(Effect::Store(Job::Query(reads)));
        }
    }

    /// Refuses the reads that wait for entries which this follower has no disk space for (R19).
    pub(super) fn refuse_beyond_log(&mut self, core: &Core) {
        self.refuse_above(core.last_index(), || full_disk(core.identity.node_id));
    }

    fn refuse_above(&mut self, index: Index, reason: impl Fn() -> String) {
        refuse(self.ready.split_off(&(index + 1)).into_values().flatten(), reason);
    }

    /// Refuses the reads of a member that waits for a snapshot. A new member asks for no read index
    /// before its first snapshot.
    fn refuse_until_snapshot(&mut self, core: &Core, reason: impl Fn() -> String) {
        // Any other member gets its read index, which shows whether it needs the snapshot at all.
        if core.membership.is_none() || lacks_first_entry(core) {
            refuse(self.queue.drain(..), &reason);
        }
        self.refuse_above(core.commit(), reason);
    }

    /// Refuses the reads that a full disk keeps waiting, so that they name the cause (R19). Call it
    /// on each tick, after [`Reads::retry_late`]. `lacks_snapshot`: the leader cannot
    /// write a snapshot.
    pub(super) fn refuse_for_full_disks(&mut self, core: &Core, lacks_snapshot: bool) {
        let disk = &core.disk;
        let own_disk = || full_disk(core.identity.node_id);
        let is_stuck = |after: Option<Index>| after == Some(core.last_index()) && !core.is_leader();
        // The leader repeats a dropped append only after a pause (H17). That append may also have to
        // replace the uncommitted end of this log.
        if disk.is_low() && is_stuck(disk.dropped_after) {
            self.refuse_above(core.commit(), own_disk);
        }
        if is_stuck(disk.snapshot_dropped_after) {
            self.refuse_until_snapshot(core, own_disk);
        }
        // The reason may quote the program, and this refusal reaches routes without a login.
        if lacks_snapshot {
            self.refuse_until_snapshot(core, || {
                "this node needs a snapshot, which the leader cannot write to its disk; ask another \
                 node. `raftctl status` shows the reason"
                    .to_owned()
            });
        }
        // A Store that waits for space refuses only the reads that reach its queue (R58).
        let emitted = core.store.emitted;
        if disk.store_wait.is_overdue
            && (is_backlogged(core) || core.cache().unloaded_through() > emitted)
        {
            self.refuse_above(emitted, own_disk);
        }
        if !self.queue.is_empty()
            && let Some(node) = blocks_first_commit(core)
        {
            refuse(self.queue.drain(..), || full_disk(node));
        }
    }

    /// Requeues the reads of ReadIndex rounds that have timed out. Returns whether there were any.
    pub(super) fn retry_late(&mut self, now: u64) -> bool {
        let late = self.rounds.extract_if(.., |r| self.timeout.is_over(r.started, now)).collect();
        self.requeue(late)
    }

    /// Queues the reads of all rounds again.
    pub(super) fn retry_all(&mut self) {
        let all = std::mem::take(&mut self.rounds);
        self.requeue(all);
    }

    fn requeue(&mut self, rounds: Vec<Round>) -> bool {
        let any = !rounds.is_empty();
        if zoo::has(Bug::ReadAskedOnce) {
            self.rounds.extend(rounds);
            return false;
        }
        self.queue.extend(rounds.into_iter().flat_map(|round| round.reads));
        any
    }

    /// Drops reads whose callers have timed out.
    pub(super) fn sweep(&mut self) {
        let alive = |r: &Read| !r.reply.is_closed();
        self.queue.retain(alive);
        self.parked.retain(alive);
        self.rounds.iter_mut().for_each(|round| round.reads.retain(alive));
        self.ready.retain(|_, reads| {
            reads.retain(alive);
            !reads.is_empty()
        });
    }

    /// Drops every read. Dropping a read answers its caller.
    pub(super) fn clear(&mut self) {
        self.queue.clear();
        self.rounds.clear();
        self.ready.clear();
        self.parked.clear();
    }
}

/// Whether a read waits, because the replica may be about to be held, or to be released (R77).
#[inline]
pub(super) fn waits_for_hold(core: &Core, read: &Read) -> bool {
    core.delays_reads() && read.freshness != Freshness::Stale
}

/// Whether a leader is known, and this log has no entry of that leader's term.
fn lacks_first_entry(core: &Core) -> bool {
    core.raw.raft.leader_id != 0 && core.raw.raft.raft_log.last_term() < core.term()
}

/// A node that lacks the first entry of its leader, and is short of disk space. The leader confirms
/// no read before that entry is committed, and it may follow commands that the followers drop (H4).
fn blocks_first_commit(core: &Core) -> Option<NodeId> {
    if !core.is_leader() {
        let has_dropped_entry = lacks_first_entry(core) && core.disk.dropped_in == core.term();
        return has_dropped_entry.then_some(core.identity.node_id);
    }
    if core.is_established_leader()
        || core.tick - core.election.led_since <= core.limits.election_tick
    {
        return None;
    }
    let is_full = |id: &&RaftId| core.peers[**id].disk_low && !core.keeps_up(**id);
    core.incoming_voters().iter().find(is_full).map(|id| core.node_of(*id))
}

fn full_disk(node: NodeId) -> String {
    format!(
        "the disk of node {node} is full, so it misses new commands and cannot answer this read; \
         free some space there, or ask another node"
    )
}

fn refuse(reads: impl Iterator<Item = Read>, reason: impl Fn() -> String) {
    for read in reads {
        read.reply.send(Err(Error::not_ready(reason())));
    }
}

/// Needs no allocation in the usual case that `to` is empty.
fn append(to: &mut Vec<Read>, reads: Vec<Read>) {
    if to.is_empty() { *to = reads } else { to.extend(reads) }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::call::reply::Reply;

    fn read(freshness: Freshness) -> Read {
        Read::new(None, freshness, Reply::to_nobody())
    }

    #[test]
    fn h3_every_attempt_has_a_fresh_context() {
        let mut reads = Reads::new(1, 7, 2, 10);
        assert!(reads.push(read(Freshness::Linearizable), 0).is_none());
        let first = reads.start_round(0).unwrap();
        reads.retry_all();
        let second = reads.start_round(1).unwrap();
        assert_ne!(first, second);
        reads.on_quorum_confirmed(&first, 3, 1);
        assert!(reads.take_ready(9).is_empty(), "the answer to a withdrawn round counts nothing");
        reads.on_quorum_confirmed(&second, 3, 1);
        assert!(reads.take_ready(2).is_empty());
        assert_eq!(reads.take_ready(3).len(), 1);
    }

    /// An answer that takes longer than the first timeout arrives in time after some retries. Later
    /// answers arrive in time at the first try.
    #[test]
    fn a_slow_answer_is_waited_for_longer() {
        let mut reads = Reads::new(1, 7, 2, 10);
        let (takes, mut asked, mut tick) = (7, Vec::new(), 0);
        for needed in [3, 1] {
            assert!(reads.push(read(Freshness::Linearizable), 0).is_none());
            let mut tries = 0;
            while reads.take_ready(9).is_empty() {
                if let Some(context) = reads.start_round(tick) {
                    asked.push((tick + takes, context));
                    tries += 1;
                }
                tick += 1;
                for (_, context) in asked.extract_if(.., |(at, _)| *at == tick) {
                    reads.on_quorum_confirmed(&context, 3, tick);
                }
                if reads.retry_late(tick) {
                    reads.timeout.grow();
                }
                assert!(tick < 100, "it never comes");
            }
            assert_eq!(tries, needed);
        }
        reads.timeout.took(0);
        assert_eq!(reads.timeout.ticks, 2, "and no longer than needed");
    }

    #[test]
    fn reads_share_a_round_and_rounds_are_bounded() {
        let mut reads = Reads::new(1, 7, 2, 10);
        for round in 0..=SPREAD + 1 {
            for _ in 0..10 {
                assert!(reads.push(read(Freshness::Linearizable), 0).is_none());
            }
            assert_eq!(reads.start_round(0).is_some(), round <= SPREAD);
        }
        assert!(reads.push(read(Freshness::AtLeast(5)), 5).is_some());
    }
}
