//! Collects the records of all replicas into one write for each turn, and judges the disk.
//!
//! Invariant: a replica learns that a batch is durable only after the write that holds it, and all
//! earlier writes, are durable (R2).

use std::collections::VecDeque;
use std::mem;

use crate::log::shared::{Record, ReplicaId};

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
    /// The replicas with a batch among `records`, and the number that each has given it.
    batches: Vec<(ReplicaId, u64)>,
    pending: VecDeque<(u64, Vec<(ReplicaId, u64)>)>,
    last_number: u64,
    /// The tick since which a write has been pending and none has completed.
    waits_since: u64,
}

impl Writes {
    /// Adds a record. `batch` is set if the replica waits for it.
    pub(super) fn push(&mut self, record: Record, batch: Option<(ReplicaId, u64)>) {
        self.records.push(record);
        self.batches.extend(batch);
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
        self.pending.push_back((self.last_number, mem::take(&mut self.batches)));
        Some(Write { number: self.last_number, records: mem::take(&mut self.records) })
    }

    /// Takes the batches of the oldest write, if its number is at most `durable`.
    pub(super) fn take_durable(
        &mut self,
        durable: u64,
        tick: u64,
    ) -> Option<Vec<(ReplicaId, u64)>> {
        self.pending.front().filter(|(number, _)| *number <= durable)?;
        self.waits_since = tick;
        self.pending.pop_front().map(|(_, batches)| batches)
    }

    /// For how many ticks the disk has had work, and has completed none (R12).
    pub(super) fn stalled_for(&self, tick: u64) -> u64 {
        if self.pending.is_empty() { 0 } else { tick - self.waits_since }
    }
}
