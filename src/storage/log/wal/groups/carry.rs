//! Carrying: copies the records that are still needed (the live ones) from the oldest segment to
//! the end of the log, so that the segment can be freed.
//!
//! The work is divided into steps. This module only reads, and builds the payload of one step,
//! which the caller writes.
//!
//! An *area* is a segment as the index of the log sees it, with a list of the replicas that have
//! written to it. A *slot* is the place of some live bytes in an area. An *item* is one change of
//! one replica in a payload. `write` calls `plan` before each write for which carrying is due.
//!
//! Example: the oldest area lists the replicas A and B, and holds the entries 5 to 9 of A, of which
//! 5 and 6 are compacted. If the budget allows two entries, the first step copies 7 and 8, and ends
//! with `finished` = 0 and `above` = 8. The second step copies 9, sets `finished` to 1, and
//! continues with B.
//!
//! Invariants:
//! - Bytes are live only if the index points to this very copy of them.
//! - Each item stands alone, so a crash may keep any prefix of the steps.
//! - A step visits only replicas that have written to the segment, and a bounded number of them.

use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::shared::ReplicaId;
use crate::storage::log::wal::area::{Area, Reader, Slot};
use crate::storage::log::wal::index::SharedIndex;
use crate::storage::log::wal::item::{self, MAX_RUN_HEADER, MAX_STATE_HEADER, Parts};
use crate::storage::log::wal::replica::Replica;
use crate::storage::vfs::Vfs;
use crate::types::Index;

/// A step visits this many replicas, and one more for each [`BYTES_PER_VISIT`] that it may carry.
/// The next step continues where it has stopped.
const MIN_VISITS: u64 = 16;
const BYTES_PER_VISIT: u64 = 16;

/// How many bytes a step may carry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// The hard limit, which the step never exceeds.
    pub(super) limit: u64,
    /// The soft limit. The step exceeds it only for a single entry or state that is larger.
    pub(super) step: u64,
}

/// How far carrying has come in an area.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The generation of the area. The progress starts over when another area is the oldest.
    pub(super) generation: u64,
    /// How many replicas at the front of the area's list have no live bytes left in the area.
    pub(super) finished: usize,
    /// The next replica has no live entry up to this index left in the area.
    pub(super) above: Index,
}

/// Live bytes that could not be read.
#[derive(Debug)]
pub(super) struct Unreadable {
    pub(super) replica: ReplicaId,
    /// The index of the entry. None for a membership record or a snapshot file.
    pub(super) index: Option<Index>,
    pub(super) error: StorageError,
}

/// One step of carrying. Its progress counts only once its payload is written.
#[derive(Debug, Default)]
pub(super) struct Step {
    pub(super) payload: Vec<u8>,
    pub(super) progress: Progress,
    pub(super) unreadable: Option<Unreadable>,
}

/// Plans the next step in the oldest area.
pub(super) fn plan(vfs: &dyn Vfs, index: &SharedIndex, from: Progress, budget: Budget) -> Step {
    let Some(area) = index.areas.oldest() else { return Step::default() };
    let mut reader = Reader::new(vfs, &index.areas);
    let mut progress = from;
    if from.generation != area.generation {
        progress = Progress { generation: area.generation, ..Progress::default() };
        reader.prefetch(area);
    }

    let step = Step { progress, ..Step::default() };
    let mut planner = Planner { area, reader, budget, step };
    let visits = MIN_VISITS + budget.limit.min(budget.step) / BYTES_PER_VISIT;
    for id in area.replicas.iter().skip(progress.finished).take(visits as usize) {
        let Some(replica) = index.replicas.get(id) else {
            planner.finish_replica();
            continue;
        };
        if !planner.carry_state(*id, replica) || !planner.carry_entries(*id, replica) {
            break;
        }
        planner.finish_replica();
    }
    planner.step
}

/// Builds one step of carrying.
struct Planner<'a> {
    area: &'a Area,
    reader: Reader<'a>,
    budget: Budget,
    step: Step,
}

impl Planner<'_> {
    fn finish_replica(&mut self) {
        self.step.progress.finished += 1;
        self.step.progress.above = 0;
    }

    /// Whether `more` bytes fit beside the payload and `gathered` further bytes.
    fn fits(&self, gathered: u64, more: u64) -> bool {
        let used = self.step.payload.len() as u64 + gathered;
        used + more <= self.budget.limit && (used == 0 || used + more <= self.budget.step)
    }

    /// Whether the slot points into the area that is being carried.
    fn holds(&self, slot: Slot) -> bool {
        slot.base() == self.area.base
    }

    /// Adds the state of a replica to the payload, if the area holds that state. Returns false if
    /// the step must end, because the state exceeds the budget or cannot be read.
    fn carry_state(&mut self, id: ReplicaId, replica: &Replica) -> bool {
        // The membership record and the snapshot file were written with the state or after it. So
        // if the oldest area does not hold the state, it holds neither of them.
        if !replica.state.is_some_and(|slot| self.holds(slot)) {
            return true;
        }

        let blobs = [replica.membership, replica.file];
        let size: u64 = blobs.iter().flatten().map(|slot| u64::from(slot.length)).sum();
        if !self.fits(0, MAX_STATE_HEADER + replica.about.len() as u64 + size) {
            return false;
        }

        let membership = self.reader.blob(replica.membership);
        let file = self.reader.blob(replica.file);
        let (membership, file) = match (membership, file) {
            (Ok(membership), Ok(file)) => (membership, file),
            (Err(error), _) | (_, Err(error)) => {
                self.step.unreadable = Some(Unreadable { replica: id, index: None, error });
                return false;
            }
        };

        let parts = Parts {
            reset: Some(replica.compacted),
            hard_state: Some(replica.hard_state),
            snapshot: replica.snapshot,
            membership: membership.as_deref(),
            file: file.as_deref().filter(|_| !zoo::has(Bug::FileNotCarried)),
            entries: &[],
        };
        let is_dropping = replica.is_dropping && !zoo::has(Bug::DroppingNotCarried);
        let about = &replica.about;
        let last = replica.last();
        item::put_carried_state(&mut self.step.payload, id, about, is_dropping, last, parts);
        true
    }

    /// Adds the entries of a replica that the area holds to the payload, as one item for each
    /// contiguous run. Returns false if the step must end, because an entry exceeds the budget or
    /// cannot be read.
    fn carry_entries(&mut self, id: ReplicaId, replica: &Replica) -> bool {
        // `replica.entries` begins just above the index `replica.floor`. `at` is a position in that
        // list, and starts after the entries that earlier steps have carried.
        let done = self.step.progress.above.clamp(replica.floor, replica.last()) - replica.floor;
        let mut at = done as usize;
        while let Some(skipped) = replica.entries.range(at..).position(|slot| self.holds(*slot)) {
            at += skipped;
            let above = replica.floor + at as u64;

            let mut slots = Vec::new();
            let mut gathered = 0;
            for slot in replica.entries.range(at..).take_while(|slot| self.holds(**slot)) {
                let header = if gathered == 0 { MAX_RUN_HEADER } else { 0 };
                let more = u64::from(slot.length) + header;
                if !self.fits(gathered, more) {
                    break;
                }
                gathered += more;
                slots.push(*slot);
            }

            // If the read fails, the entries before the unreadable one are still carried.
            let mut encoded = Vec::new();
            let read = self.reader.read(&slots, &mut encoded);
            let count = self.reader.verified;
            if count > 0 {
                item::put_carried_entries(&mut self.step.payload, id, (above + 1, count), &encoded);
            }
            at += count;
            self.step.progress.above = above + count as u64;

            if let Err(error) = read {
                let index = Some(above + count as u64 + 1);
                self.step.unreadable = Some(Unreadable { replica: id, index, error });
                return false;
            }
            // Not even one entry has fitted into the budget.
            if count == 0 {
                return false;
            }
        }
        true
    }
}
