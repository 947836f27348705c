//! What the index keeps of one replica, and how each item changes that.
//!
//! A replay begins at the oldest segment that is still needed, so it can meet items of a replica
//! before its state, and carried entries in any order. [`Replica::settle`] checks at the end that
//! nothing is missing. An item that cannot follow the earlier ones is refused with a reason.
//!
//! This concerns the log of many groups, whose `SharedIndex` calls these methods. An *item* is one
//! change of one replica. A *slot* is the place of some bytes in the files, and `Areas` counts the
//! *live* bytes of each segment: those that a start would need. So each method that adds or drops a
//! slot reports that to `areas`. A *carried* item is a copy of older bytes, which lets the log free
//! their segment.
//!
//! Example: the segment with the entries 5 and 6 of a replica was carried and freed. The replay
//! first meets an append of entry 7, which sets `floor` to 6. The carried copies of 5 and 6 follow.
//! They are not above `floor`, so they wait in `strays`. The carried state shows the compaction
//! point 4, and `settle` puts 6 and then 5 in front of 7.

use std::collections::VecDeque;
use std::mem;
use std::ops::Range;

use bytes::Bytes;

use super::area::{Areas, Slot};
use super::item::{Change, Run};
use crate::base::zoo::{self, Bug};
use crate::storage::log::SnapshotRecord;
use crate::types::{HardState, Index, Position};

/// The typical size of a carried state without its blobs, in bytes.
const STATE_SIZE: u32 = 24;

/// The payload of a shared frame, and its address.
#[derive(Clone, Copy, Debug)]
pub(super) struct Payload<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) address: u64,
}

impl Payload<'_> {
    fn slot(self, range: Range<usize>) -> Slot {
        let address = self.address + range.start as u64;
        let length = range.len() as u32;
        Slot { address, length, checksum: crc32fast::hash(&self.bytes[range]) }
    }

    pub(super) fn copy(self, range: Range<usize>) -> Bytes {
        Bytes::copy_from_slice(&self.bytes[range])
    }
}

/// The small state of one replica, and the places of its live bytes in the files.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Replica {
    /// The description with which the replica was created. The log does not interpret it.
    pub(super) about: Bytes,
    pub(super) is_dropping: bool,
    pub(super) hard_state: HardState,
    pub(super) compacted: Position,
    pub(super) snapshot: Option<SnapshotRecord>,
    /// The item that created the replica or last carried its state. While this slot is live, its
    /// segment and all later ones are kept, and with them every later change of the state. None for
    /// group 0, whose state begins every segment.
    pub(super) state: Option<Slot>,
    pub(super) membership: Option<Slot>,
    /// The snapshot file, if it is small enough to be stored in the log.
    pub(super) file: Option<Slot>,
    /// `entries` begins just above this index. After a replay, this is the compaction point.
    pub(super) floor: Index,
    pub(super) entries: VecDeque<Slot>,
    /// During a replay: carried entries at or below `floor`, in the order of the log.
    strays: Vec<(Index, Slot)>,
    /// The generation of the newest area that lists this replica.
    pub(super) listed: u64,
}

impl Replica {
    /// A replica whose first items were in segments that have been freed. The end of its log is
    /// unknown until a later item shows it, and `floor` is `Index::MAX` until then.
    pub(super) fn unknown() -> Self {
        Self { floor: Index::MAX, ..Self::default() }
    }

    pub(super) fn last(&self) -> Index {
        self.floor + self.entries.len() as u64
    }

    pub(super) fn slots(&mut self) -> impl Iterator<Item = &mut Slot> {
        let records = [&mut self.state, &mut self.membership, &mut self.file];
        records.into_iter().flatten().chain(&mut self.entries)
    }

    /// Points `state` to the item that contains `about`, so that its segment is kept.
    ///
    /// This slot is never read, because the state is carried from memory. So it has no checksum,
    /// and its length is only an estimate for the count of live bytes.
    pub(super) fn anchor(&mut self, about: Range<usize>, payload: Payload<'_>, areas: &mut Areas) {
        let length = (about.len() as u32).saturating_add(STATE_SIZE);
        let slot = Slot { address: payload.address + about.start as u64, length, checksum: 0 };
        areas.replace(&mut self.state, Some(slot));
        self.about = payload.copy(about);
    }

    /// Applies a batch, as `LogStorage::append` does.
    pub(super) fn change(
        &mut self,
        change: Change,
        payload: Payload<'_>,
        areas: &mut Areas,
    ) -> Result<(), &'static str> {
        if let Some(position) = change.reset {
            self.truncate(0, areas);
            self.floor = position.index;
            self.compacted = position;
        }

        if let Some(run) = change.entries {
            let above = run.first - 1;
            if above > self.last() || above < self.compacted.index {
                return Err("a record's entries leave a gap in the log, or replace compacted ones");
            }
            // For a replica whose end is unknown, this also sets `floor`.
            self.truncate(above, areas);
            if self.entries.capacity() - self.entries.len() < run.count {
                // Doubling would waste a third of the whole index.
                self.entries.reserve_exact(run.count.max(4 + self.entries.len() / 8));
            }
            for slot in run.pieces(payload.bytes).map(|piece| payload.slot(piece)) {
                areas.add(slot);
                self.entries.push_back(slot);
            }
        }

        self.hard_state = change.hard_state.unwrap_or(self.hard_state);
        if let Some(membership) = change.membership {
            areas.replace(&mut self.membership, Some(payload.slot(membership)));
        }
        if let Some(new) = change.snapshot {
            // A record for the same position keeps the stored file, unless it brings a new one.
            let is_same = self.snapshot.replace(new).is_some_and(|s| s.position == new.position);
            if change.file.is_some() || !is_same {
                areas.replace(&mut self.file, change.file.map(|file| payload.slot(file)));
            }
        }
        Ok(())
    }

    /// Drops the entries above `last`.
    fn truncate(&mut self, last: Index, areas: &mut Areas) {
        if last < self.floor {
            self.floor = last;
            self.strays.retain(|(index, _)| *index <= last);
            self.entries.drain(..).for_each(|slot| areas.remove(slot));
        } else if last < self.last() {
            self.entries.drain((last - self.floor) as usize..).for_each(|slot| areas.remove(slot));
        }
    }

    pub(super) fn compact(
        &mut self,
        through: Position,
        areas: &mut Areas,
    ) -> Result<(), &'static str> {
        if !(self.compacted.index..=self.last()).contains(&through.index) {
            return Err("its compaction point is not in the log");
        }

        self.compacted = through;
        if through.index >= self.floor {
            let count = (through.index - self.floor) as usize;
            self.floor = through.index;
            self.entries.drain(..count).for_each(|slot| areas.remove(slot));
            self.strays = Vec::new();
        }

        if self.entries.capacity() > 2 * self.entries.len() + 8 {
            self.entries.shrink_to_fit();
        }
        Ok(())
    }

    /// Forgets everything but `about`.
    pub(super) fn begin_dropping(&mut self, areas: &mut Areas) {
        let state = self.state.take();
        let about = mem::take(&mut self.about);
        let listed = self.listed;
        self.slots().for_each(|slot| areas.remove(*slot));
        *self = Self { state, about, listed, is_dropping: true, ..Self::default() };
    }

    /// Adopts the bounds of the log from a carried state or the state frame of a segment.
    pub(super) fn bound(
        &mut self,
        compacted: Position,
        last: Index,
        areas: &mut Areas,
    ) -> Result<(), &'static str> {
        // The end of the log was unknown so far: see `unknown`.
        if self.floor == Index::MAX {
            self.floor = last;
        }
        if self.last() != last {
            return Err("a replica's state does not end at the index where its entries end");
        }
        self.compact(compacted, areas)
    }

    /// Adopts a carried state.
    pub(super) fn restate(
        &mut self,
        last: Index,
        change: Change,
        payload: Payload<'_>,
        areas: &mut Areas,
    ) -> Result<(), &'static str> {
        self.bound(change.reset.unwrap_or_default(), last, areas)?;
        self.hard_state = change.hard_state.unwrap_or_default();
        self.snapshot = change.snapshot;
        areas.replace(&mut self.membership, change.membership.map(|range| payload.slot(range)));
        areas.replace(&mut self.file, change.file.map(|range| payload.slot(range)));
        Ok(())
    }

    /// Points the entries of this run to their new copies. All other entries stay.
    pub(super) fn adopt_carried(
        &mut self,
        run: &Run,
        payload: Payload<'_>,
        areas: &mut Areas,
    ) -> Result<(), &'static str> {
        let last = run.first - 1 + run.count as u64;
        if run.first <= self.compacted.index || last > self.last() {
            return Err("a carried entry is not in the log");
        }

        for (index, piece) in (run.first..=last).zip(run.pieces(payload.bytes)) {
            let slot = payload.slot(piece);
            if index <= self.floor {
                self.strays.push((index, slot));
            } else if let Some(place) = self.entries.get_mut((index - self.floor - 1) as usize) {
                areas.add(slot);
                areas.remove(mem::replace(place, slot));
            }
        }
        if zoo::has(Bug::CarriedTruncates) {
            self.truncate(last, areas);
        }
        Ok(())
    }

    /// Ends a replay: the newest carried copies fill the log down to the compaction point. Returns
    /// the highest index that is missing, if any. The slots must be counted again afterwards.
    pub(super) fn settle(&mut self) -> Result<(), Index> {
        let mut strays = mem::take(&mut self.strays);
        strays.retain(|(index, _)| *index > self.compacted.index);
        // The sort is stable, so in reverse order the newest copy of an index comes first. Older
        // copies are then above `floor`, and are ignored.
        strays.sort_by_key(|(index, _)| *index);

        self.entries.reserve_exact(strays.len());
        for (index, slot) in strays.into_iter().rev() {
            if index == self.floor {
                self.entries.push_front(slot);
                self.floor -= 1;
            }
        }
        self.entries.shrink_to_fit();

        if self.floor == self.compacted.index { Ok(()) } else { Err(self.floor) }
    }
}
