//! Carrying: copies what is live in the oldest segment, so that the segment can be freed.
//!
//! It only reads, and builds the payload for a write. Invariants:
//! - Bytes are live only if the index points to this very copy of them.
//! - Each item stands alone, so a crash may keep any prefix of the steps.
//! - A step visits only replicas that have written to the segment, and a bounded number of them.

use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::shared::ReplicaId;
use crate::storage::log::wal::index::SharedIndex;
use crate::storage::log::wal::item::{self, MAX_RUN_HEADER, MAX_STATE_HEADER, Parts};
use crate::storage::log::wal::replica::Replica;
use crate::storage::log::wal::span::{Reader, Slot, Span};
use crate::storage::vfs::Vfs;
use crate::types::Index;

/// A step visits this many replicas, and one more for each [`BYTES_PER_VISIT`] that it may carry.
/// The next step continues where it has stopped.
const MIN_VISITS: u64 = 16;
const BYTES_PER_VISIT: u64 = 16;

/// How many bytes a step may carry.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    /// The step never exceeds this.
    pub(super) limit: u64,
    /// The step exceeds this only for a single entry or state that is larger.
    pub(super) step: u64,
}

/// How far carrying has come in a span.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) generation: u64,
    /// So many replicas at the front of the span's list have nothing left in it.
    pub(super) finished: usize,
    /// The next replica has no entry up to this index left in it.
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

/// Plans the next step in the oldest span.
pub(super) fn plan(vfs: &dyn Vfs, index: &SharedIndex, from: Progress, budget: Budget) -> Step {
    let Some(span) = index.spans.oldest() else { return Step::default() };
    let mut reader = Reader::new(vfs, &index.spans);
    let mut progress = from;
    if from.generation != span.generation {
        progress = Progress { generation: span.generation, ..Progress::default() };
        reader.prefetch(span);
    }
    let step = Step { progress, ..Step::default() };
    let mut planner = Planner { span, reader, budget, step };
    let visits = MIN_VISITS + budget.limit.min(budget.step) / BYTES_PER_VISIT;
    for id in span.replicas.iter().skip(progress.finished).take(visits as usize) {
        let Some(replica) = index.replicas.get(id) else {
            planner.finish_replica();
            continue;
        };
        if planner.state(*id, replica).and_then(|()| planner.entries(*id, replica)).is_none() {
            break;
        }
        planner.finish_replica();
    }
    planner.step
}

/// Builds a step. Its methods return None when the step ends.
struct Planner<'a> {
    span: &'a Span,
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

    fn holds(&self, slot: Slot) -> bool {
        slot.base() == self.span.base
    }

    fn state(&mut self, id: ReplicaId, replica: &Replica) -> Option<()> {
        // The membership record and the file are never older than the state.
        if !replica.state.is_some_and(|slot| self.holds(slot)) {
            return Some(());
        }
        let blobs = [replica.membership, replica.file];
        let size: u64 = blobs.iter().flatten().map(|slot| u64::from(slot.length)).sum();
        self.fits(0, MAX_STATE_HEADER + replica.about.len() as u64 + size).then_some(())?;
        let (membership, file) = match blobs.map(|slot| self.reader.blob(slot)) {
            [Ok(membership), Ok(file)] => (membership, file),
            [Err(error), _] | [_, Err(error)] => {
                self.step.unreadable = Some(Unreadable { replica: id, index: None, error });
                return None;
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
        let (about, last) = (&replica.about, replica.last());
        item::put_carried_state(&mut self.step.payload, id, about, is_dropping, last, parts);
        Some(())
    }

    fn entries(&mut self, id: ReplicaId, replica: &Replica) -> Option<()> {
        let done = self.step.progress.above.clamp(replica.floor, replica.last()) - replica.floor;
        let mut at = done as usize;
        while let Some(skipped) = replica.entries.range(at..).position(|slot| self.holds(*slot)) {
            at += skipped;
            let above = replica.floor + at as u64;
            let (mut slots, mut gathered) = (Vec::new(), 0);
            for slot in replica.entries.range(at..).take_while(|slot| self.holds(**slot)) {
                let more = u64::from(slot.length) + if gathered == 0 { MAX_RUN_HEADER } else { 0 };
                if !self.fits(gathered, more) {
                    break;
                }
                gathered += more;
                slots.push(*slot);
            }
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
                return None;
            }
            (count > 0).then_some(())?;
        }
        Some(())
    }
}
