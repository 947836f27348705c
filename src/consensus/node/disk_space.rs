//! The latest measurements of free disk space and file descriptors.
//!
//! The log can write into files that it has preallocated. A Store in a database cannot, so for such
//! a Store the free space on its own disk counts too.
//!
//! The *reserve* is the free space below which a leader refuses commands. `flow::backpressure`
//! updates these values, and predicts from them whether a command fits (R19).

use crate::storage::log::FreeSpace;
use crate::types::{Index, Position, Term};

/// A database is assumed to grow by up to this multiple of the size of a command, because it copies
/// pages, rounds sizes up, and may store the response.
pub(crate) const GROWTH: u64 = 3;

/// The driver's measurements of file descriptors, and of the snapshots' and the Store's disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resources {
    /// The free bytes on the disk of the snapshots. None if unknown.
    pub(crate) disk_free: Option<u64>,
    /// The free space on the disk of the Store. None if unknown, or if the Store is in memory.
    pub(crate) store: Option<FreeSpace>,
    /// Whether the process has no free file descriptors.
    pub(crate) out_of_files: bool,
}

/// How a Store waits for disk space (R58). The default means that the Store does not wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoreWait {
    /// The member has reported that an entry does not fit. Its Store now needs the decision about
    /// that entry, which comes further on in the log.
    pub(crate) has_reported: bool,
    /// The Store has waited for longer than a refusal takes.
    pub(crate) is_overdue: bool,
}

/// Whether the program has marked a command as one that frees space.
pub(crate) type FreesSpace = fn(&[u8]) -> bool;

/// The latest measurements of free disk space and file descriptors.
#[derive(Debug, Default)]
pub(super) struct DiskSpace {
    /// The free space of the log or of the Store, whichever is less.
    pub(super) space: FreeSpace,
    /// The free space on the disk of the log. None before the first measurement.
    pub(super) log: Option<FreeSpace>,
    pub(super) resources: Resources,
    /// The index that the Store had applied when its disk was measured.
    pub(super) applied: Index,
    /// The size of the entries above `applied` that have been compacted since, in bytes.
    pub(super) compacted: u64,
    /// The size of the largest command that was recently refused for lack of space; 0 if none was.
    pub(super) refused_size: u64,
    /// The tick at which `refused_size` is reset.
    pub(super) refused_until: u64,
    /// The log must be compacted through this index to free a damaged segment; 0: none (R36).
    pub(super) damaged_through: Index,
    /// The last term in which this follower has dropped an append for lack of space; 0: none.
    pub(super) dropped_in: Term,
    /// The end of its log at that time.
    pub(super) dropped_after: Option<Index>,
    /// The end of its log when the last snapshot from a peer did not fit, until another one begins.
    pub(super) snapshot_dropped_after: Option<Index>,
    /// The tick since which less than three quarters of the reserve are free.
    pub(super) scarce_since: Option<u64>,
    pub(super) store_wait: StoreWait,
    /// The entry of the last decision that this node has appended.
    pub(super) last_decision: Option<Position>,
    pub(super) frees_space: Option<FreesSpace>,
}

impl DiskSpace {
    /// The free bytes. None before the first measurement.
    pub(super) fn free(&self) -> Option<u64> {
        (self.space != FreeSpace::default()).then_some(self.space.free)
    }

    /// Whether free space is below the reserve, or a command recently did not fit.
    pub(super) fn is_low(&self) -> bool {
        self.space.is_low() || self.refused_size > 0 || self.store_wait.is_overdue
    }

    /// The free bytes of a member with a database, if its log or its Store has less than the reserve.
    pub(super) fn shortage_of_database(&self) -> Option<u64> {
        (self.resources.store.is_some() && self.space.is_low()).then_some(self.space.free)
    }

    pub(super) fn out_of_files(&self) -> bool {
        self.resources.out_of_files
    }

    /// Whether a leader in this state refuses commands, for lack of space or file descriptors.
    pub(super) fn refuses_commands(&self) -> bool {
        self.is_low() || self.out_of_files()
    }

    /// Whether the Store's disk is so full that the Store must not be asked to write.
    pub(super) fn is_store_full(&self) -> bool {
        self.resources.store.is_some_and(FreeSpace::is_exhausted)
    }

    /// Whether the disk has room to keep an older snapshot of this size as a fallback: twice that
    /// size must be free, on top of the reserve.
    pub(super) fn can_spare(&self, size: u64) -> bool {
        let needed = size.saturating_mul(2).saturating_add(self.space.reserve);
        !self.is_low() && self.resources.disk_free.is_none_or(|free| free > needed)
    }

    pub(super) fn expire_refusal(&mut self, tick: u64) {
        if tick >= self.refused_until {
            self.refused_size = 0;
        }
    }
}
