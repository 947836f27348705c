//! Erasure: removes the bytes of dropped replicas from the files of the log.
//!
//! A reused file keeps old bytes behind its end, so any file may hold them. An erasure removes the
//! spare files and continues the log in a new one. The older segments are then carried, and removed
//! instead of reused.
//!
//! A segment is *carried* by copying the records that are still needed (the live ones) to the end
//! of the log. `groups::erasure` requests an erasure periodically, and each call of `Groups::carry`
//! tries to begin it. Setting `Writer::erased_through` does the rest: the segments up to that
//! generation are carried even if carrying is not due, and their files are never reused.
//!
//! Invariants:
//! - One erasure serves all drops before it, and carries each live byte once.
//! - No record marks an erasure. Every start assumes that the files hold bytes of dropped replicas.
//!   This also covers an interrupted erasure, and a removal that a power loss has undone.

use crate::error::StorageError;
use crate::storage::log::wal::is_full;
use crate::storage::log::wal::writer::Writer;

#[derive(Debug, Default)]
pub(super) struct Erasure {
    /// Whether there may be bytes of dropped replicas that no erasure has begun to remove.
    pub(super) is_needed: bool,
    /// Whether an erasure was requested and has not begun yet.
    is_requested: bool,
}

/// Whether the log still has a segment that the last erasure must remove.
fn is_running(writer: &Writer) -> bool {
    writer.closed.front().is_some_and(|oldest| oldest.generation <= writer.erased_through)
}

impl Erasure {
    /// As `SharedLog::erase`.
    pub(super) fn request(&mut self, writer: &Writer) -> bool {
        // A request counts only if there is something to erase. The previous erasure has ended
        // unless it has yet to begin, or is running.
        let was_waiting = std::mem::replace(&mut self.is_requested, self.is_needed);
        !was_waiting && !is_running(writer)
    }

    /// Begins the erasure that was requested, if it can. Otherwise the next call tries again.
    pub(super) fn begin(&mut self, writer: &mut Writer) -> Result<(), StorageError> {
        let Some(newest) = writer.end().map(|(segment, _)| segment.generation) else {
            return Ok(());
        };
        // On a full disk, a spare file may be impossible to replace.
        if !self.is_requested || is_running(writer) || !writer.pool.can_replace_spares() {
            return Ok(());
        }

        writer.pool.remove_spares()?;
        match writer.reserve_next() {
            Err(error) if is_full(&error) => return Ok(()),
            reserved => reserved?,
        }
        writer.roll()?;

        writer.erased_through = newest;
        *self = Self::default();
        Ok(())
    }
}
