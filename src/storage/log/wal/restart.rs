//! The first change after a start: the log continues in a new segment.
//!
//! The new segment repeats the last write under the same number, because nothing proves that this
//! write was synced, and an earlier sync of its file may have failed. So it does not matter what a
//! power loss leaves of the old copy. The header of the new segment records where the previous one
//! ends, so anything that recovery dropped can never come back.
//!
//! If the disk is full, the segment goes into a file that the log does not need, or into
//! space that other files do not use. Invariant: a start frees as much space as it uses, so that
//! the next start succeeds, too.
//!
//! `Wal::begin` calls `Writer::restart` with the result of `recovery`. A *seal* is a small frame in
//! a write of its own, whose presence proves that the write before it was synced. *Slack* is the
//! unused space at the end of a segment file.
//!
//! Example: segment 8 ends with the writes 42 and 43. Segment 9 links to the end of 42, and its
//! first write is a copy of 43. Once that copy is synced, segment 8 is truncated after 42. If
//! segment 8 holds no entries before 43, it is freed instead, and segment 9 links to segment 7.

use std::mem;
use std::path::Path;
use std::sync::Arc;

use super::examine::Read;
use super::record::{Compaction, Frame};
use super::recovery::{Found, Slack};
use super::segment::SEGMENT_HEADER;
use super::writer::{SEALS, Writer};
use super::{StorageError, WalOptions, io_error, is_full};
use crate::base::zoo::{self, Bug};
use crate::storage::log::LogBatch;
use crate::storage::vfs::{OpenMode, Vfs};
use crate::types::Incarnation;

impl Writer {
    /// Creates the writer of a log that recovery has read, and begins its next segment.
    pub(super) fn restart(
        vfs: Arc<dyn Vfs>,
        dir: &Path,
        options: WalOptions,
        incarnation: Incarnation,
        read: Read,
    ) -> Result<Self, StorageError> {
        let Read { mut found, next_slot, has_files, .. } = read;
        let mut writer = Self::new(vfs, dir, options, incarnation);
        writer.pool.next_slot = next_slot;
        writer.state = mem::take(&mut found.state);
        writer.closed = mem::take(&mut found.closed).into();
        writer.link = found.link;
        writer.raise(found.protocol);
        writer.next_write = found.next_write;
        writer.next_generation = found.next_generation.max(1);
        if !has_files {
            return Ok(writer);
        }

        if let Some((path, end)) = &found.cut
            && zoo::has(Bug::CutFirst)
        {
            writer.cut(path, *end)?;
        }
        writer.pool.set_spares(mem::take(&mut found.free));
        let pending = mem::take(&mut found.pending);
        let pending = if found.low_space { merged(pending) } else { pending };
        writer.allocate_first(&pending, &mut found)?;

        // Repeat the last write. If it has no batches, the new segment gets only its state record.
        if !found.shared.is_empty() {
            let frames: Vec<_> =
                found.shared.iter().map(|(.., items)| Frame::Shared(items)).collect();
            writer.write(&frames, SEALS)?;
            // The items may hold a vote.
            writer.write(&[Frame::Seal { clean: false }], 0)?;
        } else if pending.iter().all(LogBatch::is_empty) {
            writer.write(&[], SEALS)?;
        } else {
            writer.append(&pending)?;
        }

        // If the segment has only one write so far, add a seal as proof that this write was synced.
        // Only with that proof may a later start reuse the files that this segment replaces.
        if found.low_space && writer.next_write == found.next_write + 1 {
            writer.write(&[Frame::Seal { clean: false }], 0)?;
        }

        // The old copy of the last write may be cut off only now that the new copy is synced.
        if let Some((path, end)) = found.cut {
            writer.cut(&path, end)?;
        }
        writer.pool.trim()?;
        for (path, length) in found.surplus {
            writer.pool.recycle(path, length)?;
        }
        Ok(writer)
    }

    /// Takes a file for the next segment. If the disk is full, the files of the log are truncated,
    /// but only if that frees enough space. A start that fails leaves them unchanged.
    fn allocate_first(
        &mut self,
        pending: &[LogBatch],
        found: &mut Found,
    ) -> Result<(), StorageError> {
        let frames = pending.iter().filter(|b| !b.is_empty()).map(|b| Frame::Batch(b).size());
        let frames =
            frames.chain(found.shared.iter().map(|(.., items)| Frame::Shared(items).size()));
        // A batch that resets the log is followed by a compaction record, which frees the older
        // segments, and perhaps by a seal. Reserve space for them too.
        let release = Frame::Compact(Compaction::LARGEST).size() + SEALS;
        let resets = pending.iter().any(|batch| batch.reset.is_some());
        let extra = if resets { release } else { 0 };
        let need = self.need(frames.sum::<usize>() + extra);

        let mut taken = self.pool.take(need);
        let unused: u64 = found.slack.iter().map(|s| s.length - s.end).sum();
        if taken.as_ref().is_err_and(is_full) && unused >= need {
            self.truncate_slack(found, need)?;
            taken = self.pool.take_all(need);
        }
        let mut taken = taken?;

        if !taken.is_new {
            // Erase the old header of the reused file. Otherwise, if the first write is torn,
            // recovery could mistake it for the header of the new segment.
            let file = &mut taken.file;
            let path = &taken.path;
            file.write_all_at(&[0; SEGMENT_HEADER], 0).map_err(io_error("write segment", path))?;
            file.sync_data().map_err(io_error("sync segment", path))?;
        }
        self.next_file = Some(taken);
        Ok(())
    }

    /// Truncates segment files to their used length, to free `need` bytes. If enough is freed
    /// anyway, a file that the log will no longer need keeps half of its unused space, so that the
    /// next start can reuse it.
    fn truncate_slack(&mut self, found: &mut Found, need: u64) -> Result<(), StorageError> {
        let is_surplus = |slack: &Slack| found.surplus.iter().any(|(path, _)| *path == slack.path);
        let kept =
            |slack: &Slack| if is_surplus(slack) { (slack.length - slack.end) / 2 } else { 0 };
        let freed: u64 = found.slack.iter().map(|s| s.length - s.end - kept(s)).sum();
        let end = |s: &Slack| if freed >= need { s.end + kept(s) } else { s.end };
        let cuts: Vec<_> = found.slack.iter().map(|s| (s.path.clone(), end(s))).collect();

        for (path, end) in cuts {
            shorten(&*self.vfs, &path, end)?;
            let closed = self.closed.iter_mut().map(|s| (&s.path, &mut s.length));
            let surplus = found.surplus.iter_mut().map(|(path, length)| (&*path, length));
            for (_, length) in closed.chain(surplus).filter(|(p, _)| **p == path) {
                *length = end;
            }
        }
        Ok(())
    }

    /// Frees the unused space of a segment that ended early.
    fn cut(&mut self, path: &Path, end: u64) -> Result<(), StorageError> {
        let Some(segment) = self.closed.iter_mut().find(|s| s.path == path) else { return Ok(()) };
        if segment.length > end {
            shorten(&*self.vfs, path, end)?;
            let unused = segment.length - end;
            segment.length = end;
            self.pool.reserve_spare(unused)?;
        }
        Ok(())
    }
}

fn shorten(vfs: &dyn Vfs, path: &Path, end: u64) -> Result<(), StorageError> {
    let mut file = vfs.open(path, OpenMode::Write).map_err(io_error("open segment", path))?;
    file.set_len(end).map_err(io_error("truncate segment", path))
}

/// Merges batches into one, dropping whatever a later batch replaces. Each start copies these
/// batches into a new segment, so on a full disk they must not grow from start to start.
fn merged(batches: Vec<LogBatch>) -> Vec<LogBatch> {
    if batches.len() < 2 || batches.iter().any(|b| b.reset.is_some()) {
        return batches;
    }

    let mut whole = LogBatch::default();
    for batch in batches {
        if let Some(first) = batch.entries.first().map(|e| e.index) {
            whole.entries.retain(|e| e.index < first);
            whole.entries.extend(batch.entries);
        }
        whole.hard_state = batch.hard_state.or(whole.hard_state);
        whole.membership = batch.membership.or(whole.membership);
        whole.snapshot = batch.snapshot.or(whole.snapshot);
    }
    vec![whole]
}
