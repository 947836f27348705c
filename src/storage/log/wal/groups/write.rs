//! The writing half of a shared log: one write for the changes of all replicas, and the decision
//! how much is carried with it.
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

/// A log of at most this many segments is not carried, unless the disk is short.
const MIN_SEGMENTS: u64 = 16;
/// The disk is short if the log can write fewer segments than this.
const SHORT_SEGMENTS: u64 = 8;
/// Carrying needs space, so at most this many segments do not count as room.
const RESERVED_SEGMENTS: u64 = 2;
/// A step carries at most this part of a segment, or as much as the write has new bytes.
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
    carried: u64,
    /// The newest segment with new bytes. An idle log carries no later one, so it comes to rest.
    horizon: u64,
    /// The segments up to this generation are carried in any case, because it is damaged.
    forced: u64,
    pub(super) erasure: Erasure,
    /// What has stopped carrying, and the newest generation then. The next segment tries again.
    stall: Option<(u64, Unreadable)>,
    /// How much the log can write, if the disk is short.
    short: Option<u64>,
    /// The newest generation when `short` was measured.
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
            forced: 0,
            erasure: Erasure::default(),
            stall: None,
            short: None,
            measured: 0,
        }
    }

    /// Connects a new writer. If it has repeated the last write, the index points to the copy from
    /// now on.
    pub(super) fn attach(&mut self, writer: &mut Writer) {
        let repeated = mem::take(&mut self.repeated);
        let old = self.index.spans.all.back().map(|span| span.base);
        if let Some((segment, _)) = writer.end().filter(|_| !repeated.is_empty()) {
            let new = self.index.spans.enter(segment.generation, &segment.path);
            self.index.relocate(|slot| {
                let frames = &repeated[..repeated.partition_point(|(at, _)| *at <= slot.offset())];
                if let Some((from, to)) = frames.last().filter(|_| Some(slot.base()) == old) {
                    slot.address = new + to + (slot.offset() - from);
                }
            });
        }
        self.horizon = newest(writer);
        self.publish(writer);
    }

    /// Gives the writer the state for its next segment, and the oldest segment that it must keep.
    fn publish(&mut self, writer: &mut Writer) {
        self.index.spans.trim();
        writer.state = self.index.state();
        let oldest = self.index.spans.oldest().map_or(u64::MAX, |span| span.generation);
        writer.pinned = oldest.saturating_add(zoo::has(Bug::FreeUncarried).into());
    }

    pub(super) fn usage(&self, writer: Option<&Writer>) -> Usage {
        let total = writer.map_or(self.loaded_size, |writer| size(writer, 0));
        let unreadable = self.stall.as_ref().map(|(_, unreadable)| unreadable.replica);
        Usage { total, live: self.index.spans.live, carried: self.carried, unreadable }
    }

    /// Takes the reserve for carrying from the free space of the log.
    pub(in crate::storage::log::wal) fn room(&mut self, free: u64) -> u64 {
        // The next write measures again.
        self.measured = 0;
        let reserve = self.segment_size.saturating_mul(RESERVED_SEGMENTS);
        free.saturating_sub(self.index.spans.live.min(reserve))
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
        let Draft { payload, votes, .. } = draft;
        if !payload.is_empty() {
            self.write(writer, &payload)?;
            self.horizon = newest(writer);
            if votes {
                writer.write(&[Frame::Seal { clean: false }], 0)?;
            }
            if self.short.is_some() {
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
        self.write(writer, &[])?;
        release(writer)?;
        Ok(before != (self.progress, self.carried) && self.budget(writer, 0).is_some())
    }

    /// As `SharedLog::erase`.
    pub(super) fn erase(&mut self, writer: &Writer) -> bool {
        // An idle log begins no segment, and the record may have been replaced since.
        self.stall = None;
        self.erasure.request(writer)
    }

    /// Carries up to one segment's worth, towards freeing the damaged segment of this generation.
    /// Returns what is in the way, unless nothing in it is live any more.
    pub(super) fn evacuate(
        &mut self,
        writer: &mut Writer,
        generation: u64,
    ) -> Result<Option<Repair>, StorageError> {
        (self.forced, self.stall) = (self.forced.max(generation), None);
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

    /// Measures the free space. That is a system call, so an ample disk is asked only once for
    /// each segment and each call of `room`.
    fn measure(&mut self, writer: &mut Writer) {
        if self.short.is_some() || self.measured != newest(writer) {
            self.measured = newest(writer);
            let ample = self.segment_size.saturating_mul(SHORT_SEGMENTS);
            let ample = ample.saturating_add(writer.pool.leave.saturating_mul(2));
            self.short = writer.writable_bytes().filter(|bytes| *bytes < ample);
        }
    }

    /// The dead bytes that a short disk tolerates. Beside databases that are near the reserve, a
    /// whole segment could be more than that reserve, and differ from node to node.
    fn slack(&self, writer: &Writer, free: u64) -> u64 {
        if free < writer.pool.leave.saturating_mul(3) {
            writer.pool.least_unused().min(self.segment_size)
        } else {
            self.segment_size
        }
    }

    /// How much may be carried beside `new` bytes. None if carrying is not due, or impossible.
    fn budget(&self, writer: &Writer, new: u64) -> Option<Budget> {
        let oldest = self.index.spans.oldest().filter(|span| span.generation < newest(writer))?;
        let (total, live) = (size(writer, writer.dead()), self.index.spans.live);
        let is_due = match self.short {
            Some(free) => total > (live + live / 4).saturating_add(self.slack(writer, free)),
            None => total > self.segment_size.saturating_mul(MIN_SEGMENTS) && total / 2 > live,
        };
        let is_due = is_due && (new > 0 || oldest.generation <= self.horizon);
        let is_stalled = self.stall.as_ref().is_some_and(|(at, _)| *at == newest(writer));
        if !(is_due || oldest.generation <= self.forced.max(writer.erased_through)) || is_stalled {
            return None;
        }
        let limit = match self.short {
            // Carrying must not fill the disk, and a start needs space to repeat the write.
            Some(free) => {
                let free = free.saturating_sub(writer.need(0) + 2 * new);
                (free >= oldest.live).then_some(free / 2)?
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
        let plan = |budget| carry::plan(&*writer.vfs, &self.index, self.progress, budget);
        let step = budget.map(plan);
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
                (self.carried, self.progress) = (self.carried + carried, progress);
                let unreadable = unreadable.filter(|u| !u.error.is_out_of_files());
                self.stall = unreadable.map(|unreadable| (newest(writer), unreadable));
            }
            None => self.credit = 0,
        }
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
pub(super) fn release(writer: &mut Writer) -> Result<(), StorageError> {
    match writer.release(false) {
        Err(error) if error.lacks_file() => Ok(()),
        released => released,
    }
}
