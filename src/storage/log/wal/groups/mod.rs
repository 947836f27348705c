//! The log of many groups: a [`Wal`] whose frames hold items of many replicas.
//!
//! Segments, frames, recovery and the restart are the same as in the log of a single group. An
//! *item* is one change of one replica. This module writes items, and keeps their index current. It
//! also *carries*: it copies the records that are still needed out of the oldest segment, so that
//! the segment can be freed.
//!
//! The batches of group 0 are items, too, so that its entries are carried like all others. Only the
//! small state of group 0 is repeated at the start of every segment.
//!
//! The index (`SharedIndex`) is in memory, and records where the *live* items are: those that a
//! start would need. "Own" in a name, and the id `OWN`, refer to group 0.
//!
//! Invariant: segments are freed oldest first, and only when the index points to nothing in them.
//! So a replay sees every item that is newer than any live one, and needs no tombstones.

mod carry;
mod encode;
mod erasure;
#[cfg(any(test, feature = "internal"))]
pub(crate) mod fuzz;
#[cfg(test)]
mod tests;
mod write;

use self::encode::Draft;
pub(super) use self::write::Groups;
use super::area::{Reader, Slot};
use super::index::{SharedIndex, no_replica};
use super::item::{self, OWN};
use super::record::Frame;
use super::recovery::Found;
use super::segment::SEGMENT_HEADER;
use super::writer::Writer;
use super::{Phase, Wal};
use crate::error::StorageError;
use crate::storage::log::shared::{Listing, Loaded, Record, ReplicaId, SharedLog, Usage};
use crate::storage::log::{LogBatch, MAX_WRITE_BYTES, ReadBack, Repair, contract};
use crate::types::{Index, Position};

impl Wal {
    /// Makes this the log of many groups. It then refuses the directory of a single group.
    pub(crate) fn for_groups(mut self) -> Self {
        self.groups = Some(Groups::new(SharedIndex::empty(), self.options.segment_size).into());
        self
    }

    /// Takes the index out of what recovery has found. The first change after a start copies the
    /// last write into a new segment, so this also computes where each of its frames will be.
    /// `Groups::attach` then points the index to the copies.
    pub(super) fn adopt_index(&mut self, found: &mut Found) {
        let (Some(groups), Some(index)) = (&mut self.groups, found.index.take()) else { return };
        groups.index = *index;
        // No record marks an erasure, so every start assumes bytes of dropped replicas.
        groups.erasure.is_needed = true;
        let last_write: usize = found.shared.iter().map(|(.., payload)| payload.len()).sum();
        groups.loaded_size = found.closed.iter().map(|s| s.end).sum::<u64>() + last_write as u64;

        // The next segment begins with the state, and then repeats these frames.
        let mut new_offset = SEGMENT_HEADER + Frame::State(&found.state).size();
        for (_, offset, payload) in &found.shared {
            groups.repeated.push((*offset, new_offset as u64));
            new_offset += Frame::Shared(payload).size();
        }
    }

    /// Connects the writer that was just created.
    pub(super) fn attach_groups(&mut self) {
        if let (Some(groups), Phase::Loaded(Some(writer))) = (&mut self.groups, &mut self.phase) {
            groups.attach(writer);
        }
    }

    /// Borrows the state of the shared log and the writer together, if a change is allowed now.
    fn groups_and_writer(&mut self) -> Result<(&mut Groups, &mut Writer), StorageError> {
        let protocol = self.protocol;
        self.writer()?.raise(protocol);
        match (&mut self.groups, &mut self.phase) {
            (Some(groups), Phase::Loaded(Some(writer))) => Ok((groups, writer)),
            _ => Err(contract("it holds only one group")),
        }
    }

    /// `LogStorage::compact` for group 0.
    pub(super) fn compact_own(&mut self, through: Position) -> Result<(), StorageError> {
        self.retryable_change(|wal| {
            let (groups, writer) = wal.groups_and_writer()?;
            groups.append(writer, 1, |draft| draft.compact(OWN, through))?;
            write::release(writer)
        })
    }

    /// Takes the next step to remove a damaged segment from a shared log.
    pub(super) fn retire_shared(&mut self, generation: u64) -> Result<Repair, StorageError> {
        let (groups, writer) = self.groups_and_writer()?;
        match writer.retire(generation)? {
            Repair::CompactThrough(_) => match groups.evacuate(writer, generation)? {
                Some(obstacle) => Ok(obstacle),
                None => writer.retire(generation),
            },
            repair @ (Repair::Done | Repair::Blocked(_)) => Ok(repair),
        }
    }

    /// `LogStorage::read_back` for group 0.
    pub(super) fn read_back_own(&self, from: Index) -> Option<ReadBack> {
        self.prepare_read(OWN, from)
    }

    /// Prepares a read of about [`MAX_WRITE_BYTES`] of entries, beginning at index `from`. None if
    /// the replica has no such entry.
    fn prepare_read(&self, id: ReplicaId, from: Index) -> Option<ReadBack> {
        self.require_loaded().ok()?;
        let index = &self.groups.as_ref()?.index;
        let replica = index.replicas.get(&id)?;
        let above = from.checked_sub(1).filter(|a| (replica.floor..replica.last()).contains(a))?;

        let mut size = 0;
        // The entry that crosses the limit is included, so even a larger entry is read.
        let has_space = |slot: &Slot| {
            let before = size;
            size += u64::from(slot.length);
            before < MAX_WRITE_BYTES
        };
        let rest = replica.entries.range((above - replica.floor) as usize..);
        let slots: Vec<Slot> = rest.copied().take_while(has_space).collect();

        let vfs = self.vfs.clone();
        let areas = index.areas.paths();
        let scrubbing = match &self.phase {
            Phase::Loaded(Some(writer)) => Some(writer.scrubbing.shared.clone()),
            Phase::Opened | Phase::Read(_) | Phase::Loaded(None) => None,
            Phase::Poisoned | Phase::Closed => None,
        };

        Some(Box::new(move || {
            let mut reader = Reader::new(&*vfs, &areas);
            let mut encoded = Vec::new();
            let read = reader.read(&slots, &mut encoded);

            // The error of the read is returned only if not even the first entry was read, and the
            // log still needs its segment. A segment that was freed meanwhile is not damaged. In
            // all other cases the result is the intact entries, which may be none.
            let freed = scrubbing.map_or(0, |shared| crate::base::lock::lock(&shared).freed);
            let first = slots.first().and_then(|slot| areas.of(*slot));
            if reader.verified == 0 && first.is_some_and(|area| area.generation > freed) {
                read?;
            }
            Ok(item::entries(&encoded.into(), above, reader.verified).unwrap_or_default())
        }))
    }
}

impl SharedLog for Wal {
    fn listing(&self) -> Listing {
        self.groups.as_ref().map(|groups| groups.index.listing()).unwrap_or_default()
    }

    fn load_replica(&mut self, replica: ReplicaId) -> Result<Loaded, StorageError> {
        self.require_loaded()?;
        match &self.groups {
            Some(groups) if replica != OWN => groups.index.load(&*self.vfs, replica),
            Some(_) | None => Err(no_replica(replica)),
        }
    }

    fn append_all(&mut self, own: &[LogBatch], records: &[Record]) -> Result<(), StorageError> {
        let fill = |draft: &mut Draft<'_>| {
            own.iter().try_for_each(|batch| draft.own(batch))?;
            records.iter().try_for_each(|record| draft.record(record))
        };
        self.retryable_change(|wal| {
            wal.record_has_log()?;
            let (groups, writer) = wal.groups_and_writer()?;
            groups.append(writer, records.len() + 1, fill)?;
            let drops = |r: &Record| matches!(r, Record::Dropping { .. } | Record::Dropped { .. });
            groups.erasure.is_needed |= records.iter().any(drops);
            Ok(())
        })
    }

    fn read_back_of(&mut self, replica: ReplicaId, from: Index) -> Option<ReadBack> {
        self.prepare_read(replica, from).filter(|_| replica != OWN)
    }

    fn carry(&mut self) -> Result<bool, StorageError> {
        let mut is_due = false;
        // A start that is refused changes nothing, so carrying is never the first change.
        if !self.is_unchanged() {
            self.retryable_change(|wal| {
                let (groups, writer) = wal.groups_and_writer()?;
                is_due = groups.carry(writer)?;
                Ok(())
            })?;
        }
        Ok(is_due)
    }

    fn erase(&mut self) -> bool {
        // A log without a writer has not begun any erasure.
        let Ok((groups, writer)) = self.groups_and_writer() else { return true };
        groups.erase(writer)
    }

    fn usage(&self) -> Usage {
        let writer = match &self.phase {
            Phase::Loaded(writer) => writer.as_deref(),
            Phase::Opened | Phase::Read(_) | Phase::Poisoned | Phase::Closed => None,
        };
        self.groups.as_ref().map(|groups| groups.usage(writer)).unwrap_or_default()
    }
}
