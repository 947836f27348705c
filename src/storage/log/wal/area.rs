//! Where the live bytes of a shared log are, and how they are read again.
//!
//! A *shared* log holds the replicas of many groups. Bytes are *live* while a start would need
//! them. An [`Area`] is a segment as the index sees it, and a [`Slot`] is the place of some live
//! bytes within an area. The index counts the live bytes of each area, and the oldest segment is
//! freed once it has none. *Carrying* achieves that by copying its live bytes to the end of the
//! log.
//!
//! The *address* of a slot is the `base` of its area plus the offset in the file. Consecutive areas
//! have bases that are `1 << OFFSET_BITS` apart. So with the oldest area at `3 << 40`, the address
//! `(5 << 40) + 200` is offset 200 in the third area.
//!
//! A slot holds the checksum of its bytes, taken from memory when they were written or from a
//! verified frame at a start. So a read needs no whole frame, and detects both damage and a file
//! that was reused.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

use super::{corrupt, io_error};
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::shared::ReplicaId;
use crate::storage::vfs::{OpenMode, Vfs, VfsFile, read_full};

/// The number of low bits of an address that hold the offset in a file. The high bits number the
/// area, and wrap around.
const OFFSET_BITS: u32 = 40;
/// What a slot weighs besides its bytes: its share of the header of an item. Without it, a log of
/// empty entries would seem to be mostly garbage right after it was carried.
const OVERHEAD: u64 = 8;
/// Slots with at most this many bytes between them are read with one call.
const MAX_GAP: u64 = 1 << 10;
/// The most bytes that one call reads for several slots.
const MAX_READ: u64 = 1 << 20;

/// The place of an entry, a membership record or a snapshot file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    pub(super) address: u64,
    pub(super) length: u32,
    pub(super) checksum: u32,
}

impl Slot {
    pub(super) fn offset(self) -> u64 {
        self.address & ((1 << OFFSET_BITS) - 1)
    }

    fn end(self) -> u64 {
        self.offset() + u64::from(self.length)
    }

    /// The address at which its area begins.
    pub(super) fn base(self) -> u64 {
        self.address - self.offset()
    }

    /// How many live bytes this slot counts as.
    fn weight(self) -> u64 {
        u64::from(self.length) + OVERHEAD
    }
}

/// A segment that holds items.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Area {
    /// The address of its first byte.
    pub(super) base: u64,
    pub(super) generation: u64,
    pub(super) path: Arc<Path>,
    /// The weight of the slots that point into it.
    pub(super) live: u64,
    /// The replicas that may have slots in it, so that carrying visits no others.
    pub(super) replicas: VecDeque<ReplicaId>,
}

/// The areas of a log, oldest first.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Areas {
    pub(super) all: VecDeque<Area>,
    /// The weight of all slots.
    pub(super) live: u64,
}

impl Areas {
    /// Makes this segment the newest area, unless it is already. Returns its base.
    pub(super) fn enter(&mut self, generation: u64, path: &Path) -> u64 {
        let base = match self.all.back_mut() {
            Some(last) if last.generation == generation => return last.base,
            Some(last) => {
                last.replicas.shrink_to_fit();
                last.base.wrapping_add(1 << OFFSET_BITS)
            }
            None => 0,
        };
        let path = path.into();
        let replicas = VecDeque::new();
        self.all.push_back(Area { base, generation, path, live: 0, replicas });
        base
    }

    /// The position in `all` of the area that a slot points into.
    fn position(&self, slot: Slot) -> usize {
        let first = self.all.front().map_or(0, |area| area.base);
        (slot.base().wrapping_sub(first) >> OFFSET_BITS) as usize
    }

    /// Counts a slot as live, and returns its area.
    pub(super) fn add(&mut self, slot: Slot) -> Option<&mut Area> {
        let position = self.position(slot);
        let area = self.all.get_mut(position)?;
        area.live += slot.weight();
        self.live += slot.weight();
        Some(area)
    }

    /// Stops counting a slot as live.
    pub(super) fn remove(&mut self, slot: Slot) {
        let position = self.position(slot);
        if let Some(area) = self.all.get_mut(position) {
            area.live -= slot.weight();
            self.live -= slot.weight();
        }
    }

    /// Replaces the slot in `place` by `new`, and updates the counts of live bytes.
    pub(super) fn replace(&mut self, place: &mut Option<Slot>, new: Option<Slot>) {
        if let Some(slot) = new {
            self.add(slot);
        }
        if let Some(old) = std::mem::replace(place, new) {
            self.remove(old);
        }
    }

    /// Forgets the oldest areas as long as nothing in them is live.
    pub(super) fn trim(&mut self) {
        while self.all.len() > 1 && self.all.front().is_some_and(|area| area.live == 0) {
            self.all.pop_front();
        }
    }

    /// The oldest area with live bytes. Valid after [`Areas::trim`].
    pub(super) fn oldest(&self) -> Option<&Area> {
        self.all.front().filter(|area| area.live > 0)
    }

    pub(super) fn of(&self, slot: Slot) -> Option<&Area> {
        self.all.get(self.position(slot))
    }

    /// A copy of the areas without their lists of replicas, for a read on another thread.
    pub(super) fn paths(&self) -> Self {
        let copy = |s: &Area| Area { path: s.path.clone(), replicas: VecDeque::new(), ..*s };
        Self { all: self.all.iter().map(copy).collect(), live: self.live }
    }
}

/// Reads slots. It has at most one file open.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    vfs: &'a dyn Vfs,
    areas: &'a Areas,
    /// The open file, and the base of its area.
    open: Option<(u64, Box<dyn VfsFile>)>,
    scratch: Vec<u8>,
    /// How many slots the last call of [`Reader::read`] has verified.
    pub(super) verified: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(vfs: &'a dyn Vfs, areas: &'a Areas) -> Self {
        Self { vfs, areas, open: None, scratch: Vec::new(), verified: 0 }
    }

    /// Appends the bytes of these slots to `out`. After an error, it has appended those of the
    /// slots before the one that has failed.
    pub(super) fn read(&mut self, slots: &[Slot], out: &mut Vec<u8>) -> Result<(), StorageError> {
        self.verified = 0;
        out.reserve_exact(slots.iter().map(|slot| slot.length as usize).sum());

        let mut rest = slots;
        while let Some(&first) = rest.first() {
            let is_near = |pair: &&[Slot]| {
                let previous = pair[0];
                let next = pair[1];
                next.base() == first.base()
                    && (previous.end()..=previous.end() + MAX_GAP).contains(&next.offset())
                    && next.end() - first.offset() <= MAX_READ
            };
            let count = 1 + rest.windows(2).take_while(is_near).count();
            let (near, later) = rest.split_at(count);
            rest = later;
            self.read_near(first, near, out)?;
        }
        Ok(())
    }

    /// The bytes of one slot, in a buffer of their own.
    pub(super) fn blob(&mut self, slot: Option<Slot>) -> Result<Option<Vec<u8>>, StorageError> {
        let Some(slot) = slot else { return Ok(None) };
        let mut bytes = Vec::new();
        self.read(&[slot], &mut bytes)?;
        Ok(Some(bytes))
    }

    /// Asks the system to bring a whole area into its cache. Otherwise each slot in it might wait
    /// for the disk.
    pub(super) fn prefetch(&mut self, area: &Area) {
        if let Ok(file) = Self::file(&mut self.open, self.vfs, area) {
            file.prefetch(0..file.len().unwrap_or(0));
        }
    }

    /// Returns the file of an area. Reuses the file in `open` if it is the same, or else replaces
    /// it.
    fn file<'f>(
        open: &'f mut Option<(u64, Box<dyn VfsFile>)>,
        vfs: &dyn Vfs,
        area: &Area,
    ) -> Result<&'f dyn VfsFile, StorageError> {
        let kept = open.take().filter(|(base, _)| *base == area.base);
        let file = match kept {
            Some((_, file)) => file,
            None => vfs
                .open(&area.path, OpenMode::Read)
                .map_err(|e| io_error("open segment", &area.path)(e))?,
        };
        Ok(&*open.insert((area.base, file)).1)
    }

    /// Reads neighbouring slots of one area with one call, and appends those that are intact, up to
    /// the first damaged one.
    fn read_near(
        &mut self,
        first: Slot,
        slots: &[Slot],
        out: &mut Vec<u8>,
    ) -> Result<(), StorageError> {
        let area = self.areas.of(first);
        let area =
            area.ok_or_else(|| crate::storage::log::contract("a live record has no segment"))?;
        let file = Self::file(&mut self.open, self.vfs, area)?;

        let start = first.offset();
        let end = slots.last().map_or(start, |last| last.end());
        self.scratch.resize((end - start) as usize, 0);
        let count = read_full(file, &mut self.scratch, start)
            .map_err(|e| io_error("read segment", &area.path)(e))?;

        for slot in slots {
            let range = (slot.offset() - start) as usize..(slot.end() - start) as usize;
            let is_intact = |bytes: &&[u8]| {
                crc32fast::hash(bytes) == slot.checksum || zoo::has(Bug::SlotUnchecked)
            };
            let Some(bytes) = self.scratch[..count].get(range).filter(is_intact) else {
                return Err(corrupt(
                    &area.path,
                    slot.offset(),
                    "the checksum of a record is wrong",
                ));
            };
            out.extend_from_slice(bytes);
            self.verified += 1;
        }
        Ok(())
    }
}
