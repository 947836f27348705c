//! The storage of the log: the trait that a durable log implements, and the state that it recovers.
//!
//! The log writer owns the [`LogStorage`] and calls it on a thread of its own, so every call may
//! block. It holds the entries above a compaction point, the newest hard state, membership record
//! and snapshot record, and the identity of the data directory. It makes no decisions: the node
//! decides what to append, truncate and compact.

pub(crate) mod cache;
pub mod memory;
mod overhead;
mod scrub;
#[cfg(feature = "groups")]
pub(crate) mod shared;
pub mod wal;

use std::{fmt, io};

use bytes::Bytes;

#[doc(hidden)]
pub use self::overhead::Overhead;
pub use self::scrub::{FileCheck, Repair};
#[cfg(feature = "groups")]
#[doc(hidden)]
pub use self::shared::Shared;
use crate::base::zoo::{self, Bug};
use crate::error::StorageError;
use crate::storage::vfs;
use crate::types::{Entry, HardState, Identity, Index, Position};

/// The size in bytes at which a batch, or a group of batches that is synced together, is full.
/// Without a limit, later batches would wait for one long write, and the disk would seem stalled.
pub(crate) const MAX_WRITE_BYTES: u64 = 4 << 20;

/// How much the log can still write, and how much should stay free, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FreeSpace {
    pub(crate) free: u64,
    /// `Config::disk_reserve`.
    pub(crate) reserve: u64,
}

impl FreeSpace {
    /// Whether the reserve is partly used. Then a leader refuses proposals.
    pub(crate) fn is_low(self) -> bool {
        self.free < self.reserve
    }

    /// Whether half of the reserve is used. Then a follower accepts no more commands, so that
    /// votes, snapshot records and a restart still have space.
    pub(crate) fn is_critical(self) -> bool {
        self.free < self.reserve / 2
    }

    /// Whether three quarters of the disk reserve are used. Then the node does not ask a Store that
    /// is backed by a database to write, because a disk error in the Store would stop the node.
    pub(crate) fn is_exhausted(self) -> bool {
        self.free < self.reserve / 4
    }
}

/// The disk had no space for a new file of the log. No record was written, and no sync failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Unallocated(io::Error);

impl StorageError {
    /// Whether a file could not be opened for lack of a file descriptor. The file itself may be
    /// intact.
    pub(crate) fn is_out_of_files(&self) -> bool {
        matches!(self, Self::Io { source, .. } if vfs::is_out_of_files(source))
    }

    /// For an error in creating a file that is not part of the log yet: wraps a lack of space in
    /// `Unallocated`, so that `lacks_file` recognises it. Any other error stays as it is.
    fn in_allocation(self) -> Self {
        match self {
            Self::Io { op, path, source } if vfs::is_full(&source) => {
                Self::Io { op, path, source: io::Error::new(source.kind(), Unallocated(source)) }
            }
            other => other,
        }
    }

    /// Whether the log could not get a file, for lack of a descriptor or of space. The failed
    /// change had no effect, so the caller may retry it (R5).
    pub(crate) fn lacks_file(&self) -> bool {
        let Self::Io { source, .. } = self else { return false };
        self.is_out_of_files() || source.get_ref().is_some_and(|cause| cause.is::<Unallocated>())
    }
}

/// The newest snapshot that the log has recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotRecord {
    /// The last entry that the snapshot covers.
    pub position: Position,
    /// True until the Store has finished restoring the snapshot. If the node restarts while this is
    /// true, it must restore the snapshot again.
    pub installing: bool,
}

impl SnapshotRecord {
    /// Whether a start must restore the snapshot into a Store that has applied everything up to
    /// `held`: the last restore did not finish, or the log begins above what the Store holds.
    /// Otherwise the Store continues from its applied index, even below the snapshot (R8).
    pub(crate) fn is_needed(&self, held: Index, compacted: Position) -> bool {
        self.installing || (held < compacted.index && !zoo::has(Bug::StoreBelowLog))
    }
}

/// One atomic change of the log. Parts that are None or empty change nothing.
///
/// The parts take effect in this order: `reset`, `entries`, then the records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogBatch {
    /// Drops every entry. The log continues above this position. Used when a snapshot from a leader
    /// is installed.
    pub reset: Option<Position>,
    /// Contiguous entries. The index of the first is at most one above the last entry of the log.
    /// Entries at and above it are replaced (Raft paper, section 5.3).
    pub entries: Vec<Entry>,
    /// Replaces the hard state.
    pub hard_state: Option<HardState>,
    /// Replaces the membership record, whose bytes the log does not interpret.
    pub membership: Option<Bytes>,
    /// Replaces the snapshot record.
    pub snapshot: Option<SnapshotRecord>,
}

impl LogBatch {
    /// Whether the batch changes nothing.
    pub fn is_empty(&self) -> bool {
        self.reset.is_none()
            && self.entries.is_empty()
            && self.hard_state.is_none()
            && self.membership.is_none()
            && self.snapshot.is_none()
    }

    /// Checks this batch against a log with entries above `compacted` up to `last`, and returns
    /// that pair after the batch.
    fn check(
        &self,
        (compacted, last): (Position, Index),
    ) -> Result<(Position, Index), StorageError> {
        if self.reset.is_some_and(|reset| reset.index < compacted.index) {
            return Err(contract("the reset position is below the compaction point"));
        }

        let (compacted, mut last) = match self.reset {
            Some(reset) => (reset, reset.index),
            None => (compacted, last),
        };
        if let Some(first) = self.entries.first() {
            if first.index <= compacted.index || first.index - 1 > last {
                return Err(contract("entries leave a gap, or replace compacted ones"));
            }
            last = first.index - 1;
        }

        for entry in &self.entries {
            if Some(entry.index) != last.checked_add(1) {
                return Err(contract("the entries of a batch are not contiguous"));
            }
            last = entry.index;
        }
        Ok((compacted, last))
    }
}

/// Checks that a log with this snapshot and last index may drop its entries up to `through`.
fn check_compaction(
    through: Index,
    snapshot: Option<SnapshotRecord>,
    last: Index,
) -> Result<(), StorageError> {
    if snapshot.is_none_or(|s| through > s.position.index) {
        return Err(contract("the compaction point is above the newest snapshot"));
    }
    if through > last {
        return Err(contract("the compaction point is above the last entry"));
    }
    Ok(())
}

fn contract(what: &str) -> StorageError {
    StorageError::Contract(what.to_owned())
}

/// The state that a log holds when it is opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The identity of the directory. None if the directory is empty.
    pub identity: Option<Identity>,
    /// The newest hard state.
    pub hard_state: HardState,
    /// The compaction point: index and term of the last dropped entry. Zeros if none was dropped.
    pub compacted: Position,
    /// The entries above the compaction point. They are contiguous.
    pub entries: Vec<Entry>,
    /// The newest membership record.
    pub membership: Option<Bytes>,
    /// The newest snapshot record.
    pub snapshot: Option<SnapshotRecord>,
    /// Describes what recovery dropped after an unclean shutdown: the rest of a write that was
    /// never acknowledged. None if nothing was dropped.
    pub dropped_tail: Option<String>,
}

impl Recovered {
    /// The last entry, or the compaction point if there are no entries.
    pub(crate) fn last_position(&self) -> Position {
        self.entries.last().map_or(self.compacted, |e| Position { index: e.index, term: e.term })
    }
}

/// A read that [`LogStorage::read_back`] has prepared. It runs on another thread, concurrently with
/// writes.
pub type ReadBack = Box<dyn FnOnce() -> Result<Vec<Entry>, StorageError> + Send>;

/// Durable storage of one node's log. Calls never overlap. Once the node runs, they all come from
/// one thread, unless [`LogStorage::is_local`] allows another.
///
/// `raftline::testing::log_suite` checks this contract:
/// 1. When `append` returns, all of its batches are durable. After a crash during the call, the log
///    holds the first batches of the call, possibly none or all, and each of them completely.
/// 2. After any error of `append`, `identify` or `compact` the log is poisoned: every later call
///    fails with [`StorageError::Poisoned`]. A later `load` of the same directory returns
///    everything that was acknowledged before. One exception is allowed: if `append` or `compact`
///    fails with the system's `EMFILE` or `ENFILE` and has changed nothing, the log may stay
///    usable. The node retries such a call.
/// 3. `load` after `close` returns exactly what was appended, truncated and compacted.
/// 4. Entries that were truncated or compacted never come back.
pub trait LogStorage: fmt::Debug + Send + 'static {
    /// Reads the whole log. Called once, before any other call. The log may delay making this state
    /// durable until the first change: a node calls `identify` before it sends anything.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] if acknowledged data is damaged. Nothing is changed then.
    fn load(&mut self) -> Result<Recovered, StorageError>;

    /// Makes the identity durable. It replaces the previous one.
    ///
    /// # Errors
    /// [`StorageError::Io`]. The log is then poisoned.
    fn identify(&mut self, identity: &Identity) -> Result<(), StorageError>;

    /// Makes these batches durable, in order, with one write and one sync.
    ///
    /// # Errors
    /// [`StorageError::Io`]; the log is then poisoned. [`StorageError::Contract`] if there is a gap
    /// between entries; nothing is written then.
    fn append(&mut self, batches: &[LogBatch]) -> Result<(), StorageError>;

    /// Announces that, from the next `append` on, the log may hold data that releases older than
    /// this protocol version would misread. If such a release might open the log, the
    /// implementation must make it refuse the log. The default does nothing.
    fn use_protocol(&mut self, _version: u32) {}

    /// Whether `append` may be called on the node's own thread, inside an async runtime, as long as
    /// it is quick. Return true only if the log waits for nothing but memory or a local disk.
    fn is_local(&self) -> bool {
        false
    }

    /// Whether `append` cannot wait for a disk, so that a slow one was only preempted.
    #[doc(hidden)]
    fn is_in_memory(&self) -> bool {
        false
    }

    /// Whether nothing can ever read what a running node writes. The node's own cache is then the
    /// whole log.
    #[doc(hidden)]
    fn is_void(&self) -> bool {
        false
    }

    /// What [`LogStorage::load`] has found besides the entries.
    #[doc(hidden)]
    fn take_overhead(&mut self) -> Overhead {
        Overhead::default()
    }

    /// The part of this log that serves hosted groups. None if it holds only one group.
    #[cfg(feature = "groups")]
    #[doc(hidden)]
    fn shared(&mut self) -> Option<Shared<'_>> {
        None
    }

    /// Drops the entries up to and including this position, which must not be above the newest
    /// snapshot record. A position at or below an earlier one changes nothing. The disk space is
    /// freed once no other record needs it.
    ///
    /// # Errors
    /// [`StorageError::Io`]. The log is then poisoned.
    fn compact(&mut self, through: Position) -> Result<(), StorageError>;

    /// Returns the free space of the log, in bytes: the unused part of its files, and the free
    /// space on the disk. None, the default, means unknown. The node calls this about once a
    /// second, so it must not wait for the disk.
    ///
    /// # Errors
    /// If something that was written is no longer durable, for example because the files were
    /// deleted; or if a file that the log has freed cannot be removed. The node then stops.
    #[doc(alias = "free_space")]
    fn room(&mut self) -> Result<Option<u64>, StorageError> {
        Ok(None)
    }

    /// The Store writes to the disk, too, and needs this many bytes to stay free. A log that
    /// allocates space in advance should not take them, and should release unused space when the
    /// disk gets full. The default does nothing.
    fn leave_free(&mut self, _bytes: u64) {}

    /// Whether this log implements [`LogStorage::read_back`]. If not, which is the default, the
    /// node keeps all entries of the log in memory.
    fn reads_back(&self) -> bool {
        false
    }

    /// Prepares to read some megabytes of contiguous entries, beginning at this index. The node
    /// asks only for an entry that is durable and committed. If the read fails or finds nothing, a
    /// peer gets a snapshot instead.
    fn read_back(&mut self, _from: Index) -> Option<ReadBack> {
        None
    }

    /// Prepares a check of each file that `load` would need now, so that the node can verify them
    /// in the background. Each has an id for [`LogStorage::repair`], which must not be reused for
    /// other contents. This call must not wait for the disk. The default returns no checks.
    fn file_checks(&mut self) -> Vec<(u64, Box<dyn FileCheck>)> {
        Vec::new()
    }

    /// Replaces a file whose check has failed, or takes a step towards that. The node repeats the
    /// call until it returns [`Repair::Done`].
    ///
    /// # Errors
    /// [`StorageError::Io`] if the log is poisoned now. The node then stops.
    fn repair(&mut self, _file: u64) -> Result<Repair, StorageError> {
        Ok(Repair::Blocked("this log cannot repair its files".to_owned()))
    }

    /// Closes the log and marks the shutdown as clean. If data is missing when the log is opened
    /// again, that is reported as an error instead of being treated as a torn write.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    fn close(&mut self) -> Result<(), StorageError>;
}
