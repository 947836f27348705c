//! The writing half of a shared log: one write for the changes of all replicas, and the decision
//! how much is carried with it.
//!
//! Carrying copies the records that are still needed (the live ones) out of the oldest segment. See
//! "Carrying" in `docs/internals/wal-format.md` for when it is due.
//!
//! Terms:
//! - A *generation* is the sequence number of a segment, and an *area* is a segment as the index
//!   sees it.
//! - Bytes that are not live are *dead*, and so is a segment without live bytes.
//! - A *step* is what one write carries. `carry::plan` builds it within a `Budget`.
//! - Carrying is *stalled* if it has met a record that cannot be read.
//!
//! Example: with segments of 16 MiB and ample disk space, carrying is due once the log has more
//! than 256 MiB, and less than half of that is live. A write of 10 KiB of new items may then carry
//! 10 KiB, plus what earlier writes have left unused (`credit`), up to 2 MiB in all. An idle log
//! carries up to 2 MiB in each write.
//!
//! Invariants:
//! - The index changes only after the write is synced, so a call that gets no file has no
//!   effect.
//! - A segment is freed by a write after the one that left nothing live in it (R10).
//! - Bytes that cannot be read for carrying never fail a write. They keep their segment until
//!   their replica no longer needs them, and the background check reports the damage (R36).

use std::{io, mem};

use super::carry::{self, Budget, Progress, Step, Unreadable};
use super::encode::Draft;
use super::erasure::Erasure;
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::log::shared::Usage;
use crate::storage::log::wal::index::SharedIndex;
use crate::storage::log::wal::io_error;
use crate::storage::log::wal::item::OWN;
use crate::storage::log::wal::record::Frame;
use crate::storage::log::wal::writer::{MAX_KEPT_BUFFER, SEALS, Writer};
use crate::storage::log::{Repair, contract};

/// A log of at most this many segments is not carried, unless disk space is low.
const MIN_SEGMENTS: u64 = 16;
/// Disk space is low if the log can write fewer segments than this.
const LOW_SPACE_SEGMENTS: u64 = 8;
/// Carrying needs space, so the live bytes, up to this many segments, do not count as free space.
const RESERVED_SEGMENTS: u64 = 2;
/// A step carries at most a segment divided by this number, or as much as the write has new bytes.
const STEPS_PER_SEGMENT: u64 = 8;

/// The state of a log that many groups share.
#[derive(Debug)]
pub(in crate::storage::log::wal) struct Groups {
    pub(super) index: SharedIndex,
    segment_size: u64,
    /// The offsets of the shared frames that a start writes again: the old one, and the new one.
    pub(super) repeated: Vec<(u64, u64)>,
    /// The size of the segments when they were read, until there is a writer.
    pub(super) loaded_size: u64,
    /// The buffer for the next payload.
    buffer: Vec<u8>,
    progress: Progress,
    /// The new bytes that were written while carrying was due, less the bytes that were carried.
    credit: u64,
    /// How many bytes were carried since the log was opened.
    carried: u64,
    /// The generation of the newest segment that received new items. An idle log carries no later
    /// segment, so that it does not copy its own copies forever.
    horizon: u64,
    /// The generation of the newest damaged segment. The segments up to it are carried even if
    /// carrying is not due.
    damaged_through: u64,
    pub(super) erasure: Erasure,
    /// The newest generation when carrying stopped, and the unreadable record that stopped it.
    /// Carrying is retried once the next segment has begun.
    stall: Option<(u64, Unreadable)>,
    /// How many bytes the log can still write. None unless disk space is low.
    low_space: Option<u64>,
    /// The newest generation when `low_space` was measured.
    measured: u64,
}

/// The generation of the segment that is being written.
fn newest(writer: &Writer) -> u64 {
    writer.end().map_or(0, |(segment, _)| segment.generation)
}

/// The size of the segments without the oldest `skipped` ones.
fn size(writer: &Writer, skipped: usize) -> u64 {
    let closed: u64 = writer.closed.iter().skip(skipped).map(|s| s.length).sum();
    closed + writer.end().map_or(0, |(_, end)| end)
}

impl Groups {
    pub(super) fn new(index: SharedIndex, segment_size: u64) -> Self {
        Self {
            index,
            segment_size,
            repeated: Vec::new(),
            loaded_size: 0,
            buffer: Vec::new(),
            progress: Progress::default(),
            credit: 0,
            carried: 0,
            horizon: 0,
            damaged_through: 0,
            erasure: Erasure::default(),
            stall: None,
            low_space: None,
            measured: 0,
        }
    }

    /// Connects a new writer. If it has repeated the last write, the index points to the copy from
    /// now on.
    pub(super) fn attach(&mut self, writer: &mut Writer) {
        let repeated = mem::take(&mut self.repeated);
        let old = self.index.areas.all.back().map(|area| area.base);
        if let Some((segment, _)) = writer.end()
            && !repeated.is_empty()
        {
            let new = self.index.areas.enter(segment.generation, &segment.path);
            self.index.relocate(|slot| {
                // The slot lies in the last repeated frame that begins at or before it.
                let count = repeated.partition_point(|(at, _)| *at <= slot.offset());
                if let Some((from, to)) = repeated[..count].last()
                    && Some(slot.base()) == old
                {
                    slot.address = new + to + (slot.offset() - from);
                }
            });
        }

        self.horizon = newest(writer);
        self.publish(writer);
    }

    /// Gives the writer the state for its next segment, and the oldest segment that it must keep.
    fn publish(&mut self, writer: &mut Writer) {
        self.index.areas.trim();
        writer.state = self.index.state();
        // With nothing live, `u64::MAX` lets the writer free every closed segment.
        let oldest = self.index.areas.oldest().map_or(u64::MAX, |area| area.generation);
        writer.pinned = oldest.saturating_add(zoo::has(Bug::FreeUncarried).into());
    }

    pub(super) fn usage(&self, writer: Option<&Writer>) -> Usage {
        let total = writer.map_or(self.loaded_size, |writer| size(writer, 0));
        let unreadable = self.stall.as_ref().map(|(_, unreadable)| unreadable.replica);
        Usage { total, live: self.index.areas.live, carried: self.carried, unreadable }
    }

    /// Takes the reserve for carrying from the free space of the log.
    pub(in crate::storage::log::wal) fn room(&mut self, free: u64) -> u64 {
        // The next write measures again.
        self.measured = 0;
        let reserve = self.segment_size.saturating_mul(RESERVED_SEGMENTS);
        free.saturating_sub(self.index.areas.live.min(reserve))
    }

    /// Makes the changes that `fill` adds to a draft durable.
    pub(super) fn append(
        &mut self,
        writer: &mut Writer,
        count: usize,
        fill: impl FnOnce(&mut Draft<'_>) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let mut draft = Draft::new(&self.index, count, mem::take(&mut self.buffer));
        fill(&mut draft)?;
        let Draft { payload, changes_vote, .. } = draft;

        if !payload.is_empty() {
            self.write(writer, &payload)?;
            self.horizon = newest(writer);
            if changes_vote {
                writer.write(&[Frame::Seal { clean: false }], 0)?;
            }
            if self.low_space.is_some() {
                // The next write may need the space.
                release(writer)?;
            }
        }

        if payload.capacity() <= MAX_KEPT_BUFFER {
            self.buffer = payload;
        }
        Ok(())
    }

    /// Carries one step if that is due, and frees what it can. Returns whether more is due.
    pub(super) fn carry(&mut self, writer: &mut Writer) -> Result<bool, StorageError> {
        self.erasure.begin(writer)?;
        let before = (self.progress, self.carried);
        // A write without new items holds only what is carried.
        self.write(writer, &[])?;
        release(writer)?;

        let has_advanced = before != (self.progress, self.carried);
        Ok(has_advanced && self.budget(writer, 0).is_some())
    }

    /// As `SharedLog::erase`.
    pub(super) fn erase(&mut self, writer: &Writer) -> bool {
        // An idle log begins no segment, and the record may have been replaced since.
        self.stall = None;
        self.erasure.request(writer)
    }

    /// Carries up to one segment's worth, towards freeing the damaged segment of this generation.
    /// Returns what prevents the repair, or None once the segment holds nothing live.
    pub(super) fn evacuate(
        &mut self,
        writer: &mut Writer,
        generation: u64,
    ) -> Result<Option<Repair>, StorageError> {
        self.damaged_through = self.damaged_through.max(generation);
        self.stall = None;
        // `pinned` is the oldest generation with live bytes, so above `generation` the work is
        // done.
        for _ in 0..STEPS_PER_SEGMENT {
            if writer.pinned > generation || !self.carry(writer)? {
                break;
            }
        }
        if writer.pinned > generation {
            return Ok(None);
        }

        Ok(match self.stall.as_ref().map(|(_, unreadable)| unreadable) {
            Some(&Unreadable { replica: OWN, index: Some(index), .. }) => {
                Some(Repair::CompactThrough(index))
            }
            Some(Unreadable { replica, error, .. }) => Some(Repair::Blocked(format!(
                "group {} needs a record that cannot be read, until it takes its next snapshot: \
                 {error}",
                replica.group
            ))),
            None if self.budget(writer, 0).is_none() => {
                Some(Repair::Blocked("the disk is full: free some space".to_owned()))
            }
            None => Some(Repair::Blocked("its records are still being copied".to_owned())),
        })
    }

    /// Measures the free space. That is a system call, so while space is ample it is made only once
    /// for each segment and each call of `room`.
    fn measure(&mut self, writer: &mut Writer) {
        if self.low_space.is_some() || self.measured != newest(writer) {
            self.measured = newest(writer);
            let ample = self.segment_size.saturating_mul(LOW_SPACE_SEGMENTS);
            let ample = ample.saturating_add(writer.pool.store_reserve.saturating_mul(2));
            self.low_space = writer.writable_bytes().filter(|bytes| *bytes < ample);
        }
    }

    /// How many dead bytes the log tolerates while disk space is low, beyond a quarter of its live
    /// bytes. Normally that is one segment. It is less once the free space is below three times the
    /// reserve of the Stores. A whole segment of dead bytes could then use up that reserve, which
    /// commands that delete data need. It would also make the free space differ from node to node.
    fn slack(&self, writer: &Writer, free: u64) -> u64 {
        if free < writer.pool.store_reserve.saturating_mul(3) {
            writer.pool.least_unused().min(self.segment_size)
        } else {
            self.segment_size
        }
    }

    /// How much may be carried beside `new` bytes. None if carrying is not due, or impossible.
    fn budget(&self, writer: &Writer, new: u64) -> Option<Budget> {
        // Nothing is carried if only the segment that is being written has live bytes.
        let oldest = self.index.areas.oldest().filter(|area| area.generation < newest(writer))?;
        let total = size(writer, writer.dead());
        let live = self.index.areas.live;
        let is_due = match self.low_space {
            Some(free) => total > (live + live / 4).saturating_add(self.slack(writer, free)),
            None => total > self.segment_size.saturating_mul(MIN_SEGMENTS) && total / 2 > live,
        };
        // An idle log (`new` is 0) stops at the horizon, so that it does not carry its own copies.
        let is_due = is_due && (new > 0 || oldest.generation <= self.horizon);
        let is_stalled = self.stall.as_ref().is_some_and(|(at, _)| *at == newest(writer));
        // A repair or an erasure must free the oldest segment, whatever the size of the log.
        let is_forced = oldest.generation <= self.damaged_through.max(writer.erased_through);
        if is_stalled || !(is_due || is_forced) {
            return None;
        }

        let limit = match self.low_space {
            // Carrying must not fill the disk, and a start needs space to repeat the write.
            Some(free) => {
                let free = free.saturating_sub(writer.need(0) + 2 * new);
                if free < oldest.live {
                    return None;
                }
                free / 2
            }
            None if new == 0 => u64::MAX,
            None => self.credit + new,
        };
        Some(Budget { limit, step: new.max(self.segment_size / STEPS_PER_SEGMENT) })
    }

    /// One write of what is carried, of the `new` items, and of the record that frees the segments
    /// that were dead before. Writes nothing if there are no items.
    fn write(&mut self, writer: &mut Writer, new: &[u8]) -> Result<(), StorageError> {
        self.measure(writer);
        let budget = self.budget(writer, new.len() as u64);
        let step =
            budget.map(|budget| carry::plan(&*writer.vfs, &self.index, self.progress, budget));

        let carried = step.as_ref().map_or(&[][..], |step| &step.payload);
        let payloads = [carried, new].into_iter().filter(|payload| !payload.is_empty());
        let mut frames: Vec<Frame<'_>> = payloads.map(Frame::Shared).collect();
        let dead = if frames.is_empty() { 0 } else { writer.dead() };
        if dead > 0 {
            frames.push(writer.freeing(dead));
        }

        if !frames.is_empty() {
            writer.write(&frames, SEALS)?;
            self.track(writer, &frames)?;
        }

        match step {
            Some(Step { payload, progress, unreadable }) => {
                let carried = payload.len() as u64;
                self.credit = (self.credit + new.len() as u64).saturating_sub(carried);
                self.carried += carried;
                self.progress = progress;
                // A lack of file descriptors is no damage, so the next write tries again.
                let unreadable = unreadable.filter(|u| !u.error.is_out_of_files());
                self.stall = unreadable.map(|unreadable| (newest(writer), unreadable));
            }
            None => self.credit = 0,
        }

        // The record that frees these segments is synced now (R10).
        if dead > 0 {
            writer.free(dead)?;
        }
        writer.prepare();
        Ok(())
    }

    /// Applies the frames of the last write to the index.
    fn track(&mut self, writer: &mut Writer, frames: &[Frame<'_>]) -> Result<(), StorageError> {
        let (segment, end) = writer.end().ok_or_else(|| contract("no segment is open"))?;
        let mut offset = end - frames.iter().map(|frame| frame.size() as u64).sum::<u64>();
        for frame in frames {
            if let Frame::Shared(payload) = frame {
                // The items were checked, so this cannot fail. If it does, the log is poisoned.
                let applied = self.index.apply(segment.generation, &segment.path, offset, payload);
                applied
                    .map_err(|e| io_error("index segment", &segment.path)(io::Error::other(e)))?;
            }
            offset += frame.size() as u64;
        }
        self.publish(writer);
        Ok(())
    }
}

/// Frees the dead segments with a write of its own. What came before is durable and must not be
/// retried, so without a new file this is left to the next write.
///
/// `Writer::release` writes the compaction frame that allows this, and nothing if no segment is
/// dead.
pub(super) fn release(writer: &mut Writer) -> Result<(), StorageError> {
    match writer.release(false) {
        Err(error) if error.lacks_file() => Ok(()),
        released => released,
    }
}
