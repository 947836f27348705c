//! Collects the records of all replicas into one write for each turn, and judges the disk.
//!
//! Invariant: a replica learns that a batch is durable, and its acknowledgements are sent, only after
//! the write that holds it, and all earlier writes, are durable (R2).
//!
//! A *turn* is one step of `MultiRaft`. Each slot pushes the log batches of its replica, and `take`
//! makes them one `Write`, so that all groups share a sync.

use std::collections::VecDeque;
use std::mem;

use crate::storage::log::shared::{Record, ReplicaId};
use crate::types::Message;

/// A batch whose replica waits for it.
#[derive(Debug)]
pub(super) struct Awaited {
    pub(super) replica: ReplicaId,
    /// The number that the replica has given it.
    pub(super) number: u64,
    /// They are sent once it is durable.
    pub(super) acknowledgements: Vec<Message>,
    /// The clock of this node when they were built.
    pub(super) clock: u64,
}

/// The records of one turn, which the log makes durable with one sync.
#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) number: u64,
    pub(crate) records: Vec<Record>,
}

/// The writes that are being filled, or are not durable yet.
#[derive(Debug, Default)]
pub(super) struct Writes {
    records: Vec<Record>,
    /// The batches among `records`.
    batches: Vec<Awaited>,
    pending: VecDeque<Pending>,
    last_number: u64,
    /// The tick since which a write has been pending and none has completed.
    waits_since: u64,
    /// In how many ticks a write has completed.
    completions: u64,
}

#[derive(Debug)]
struct Pending {
    number: u64,
    batches: Vec<Awaited>,
    /// The tick and the number of completions when it was queued.
    queued: (u64, u64),
}

impl Writes {
    /// Adds a record. `batch` is set if the replica waits for it.
    pub(super) fn push(&mut self, record: Record, batch: Option<(ReplicaId, u64)>) {
        self.records.push(record);
        let awaited =
            |(replica, number)| Awaited { replica, number, acknowledgements: Vec::new(), clock: 0 };
        self.batches.extend(batch.map(awaited));
    }

    /// The last batch of this turn, if it is this replica's and has no acknowledgements yet.
    pub(super) fn last_of(&mut self, replica: ReplicaId) -> Option<&mut Awaited> {
        self.batches.last_mut().filter(|b| b.replica == replica && b.acknowledgements.is_empty())
    }

    /// Ends the write of this turn. None if it is empty.
    pub(super) fn take(&mut self, tick: u64) -> Option<Write> {
        if self.records.is_empty() {
            return None;
        }
        if self.pending.is_empty() {
            self.waits_since = tick;
        }

        self.last_number += 1;
        let batches = mem::take(&mut self.batches);
        let queued = (tick, self.completions);
        self.pending.push_back(Pending { number: self.last_number, batches, queued });
        let next = Vec::with_capacity(self.records.len().min(super::STEPS_PER_TURN));
        Some(Write { number: self.last_number, records: mem::replace(&mut self.records, next) })
    }

    /// Takes the batches of the oldest write, if its number is at most `durable`.
    pub(super) fn take_durable(&mut self, durable: u64, tick: u64) -> Option<Vec<Awaited>> {
        self.pending.front().filter(|pending| pending.number <= durable)?;
        // Writes that complete in the same tick count once.
        self.completions += u64::from(mem::replace(&mut self.waits_since, tick) != tick);
        self.pending.pop_front().map(|pending| pending.batches)
    }

    /// Whether the disk is stalled (R12). That is so in two cases:
    /// - A write is pending, and none has completed for more than `each` ticks.
    /// - The disk crawls: the oldest write has waited for more than `limit` ticks, and the writes
    ///   that have completed meanwhile have taken more than `each` ticks on average.
    pub(super) fn is_stalled(&self, tick: u64, limit: u64, each: u64) -> bool {
        self.pending.front().is_some_and(|Pending { queued: (at, completions), .. }| {
            let age = tick - at;
            let done = self.completions - completions;
            tick - self.waits_since > each || (age > limit && (done + 1) * each < age)
        })
    }
}

#[test]
fn a_disk_that_crawls_is_stalled_and_one_that_is_only_busy_is_not() {
    for (ticks_for_each, is_stalled) in [(1, false), (9, true)] {
        let mut writes = Writes::default();
        for _ in 0..100 {
            writes.push(Record::Dropped { replica: ReplicaId { group: 1, raft_id: 1 } }, None);
            writes.take(0);
        }
        for number in 1..=45 / ticks_for_each {
            assert!(writes.take_durable(number, number * ticks_for_each).is_some());
        }
        assert_eq!(writes.is_stalled(45, 40, 2), is_stalled);
    }
}
