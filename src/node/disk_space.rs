//! Tracks free disk space and file descriptors, for backpressure before either runs out (R19).
//!
//! The log can write into files that it has preallocated. A Store in a database cannot, so for such
//! a Store the free space on its own disk counts too.

use super::core::Core;
use crate::log::FreeSpace;
use crate::types::Index;

/// For how many election timeouts a node remembers a command that did not fit on its disk.
const REFUSAL_TIMEOUTS: u64 = 60;

/// A database is assumed to grow by up to this multiple of the size of a command, because it copies
/// pages, rounds sizes up, and may store the response.
pub(crate) const GROWTH: u64 = 3;

/// The driver's measurements of everything but the log's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Resources {
    /// The free bytes on the disk of the snapshots. None if unknown.
    pub(crate) disk_free: Option<u64>,
    /// The free space on the disk of the Store. None if unknown, or if the Store is in memory.
    pub(crate) store: Option<FreeSpace>,
    /// Whether the process has no free file descriptors.
    pub(crate) out_of_files: bool,
}

/// The latest measurements.
#[derive(Debug, Default)]
pub(super) struct DiskSpace {
    /// The free space of the log or of the Store, whichever is less.
    pub(super) space: FreeSpace,
    log: Option<FreeSpace>,
    resources: Resources,
    /// The index that the Store had applied when its disk was measured.
    applied: Index,
    /// The size of the entries above that index that have been compacted since, in bytes.
    compacted: u64,
    /// The size of the largest command that was recently refused for lack of space; 0 if none was.
    pub(super) refused_size: u64,
    /// The tick at which `refused_size` is reset.
    refused_until: u64,
}

impl DiskSpace {
    /// The free bytes. None before the first measurement.
    pub(super) fn free(&self) -> Option<u64> {
        (self.space != FreeSpace::default()).then_some(self.space.free)
    }

    /// Whether free space is below the reserve, or a command recently did not fit.
    pub(super) fn is_low(&self) -> bool {
        self.space.is_low() || self.refused_size > 0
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

    /// Whether a spare snapshot of this size may be kept: one of twice the size would still fit.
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

pub(super) fn on_log_measured(core: &mut Core, space: FreeSpace) {
    core.disk.log = Some(space);
    update(core);
}

pub(super) fn on_resources_measured(core: &mut Core, resources: Resources) {
    let disk = &mut core.disk;
    (disk.resources, disk.applied, disk.compacted) = (resources, core.store.applied, 0);
    update(core);
}

/// Call before a log compaction: the last measurement of the Store may not include these entries.
pub(super) fn count_compaction(core: &mut Core, through: Index) {
    core.disk.compacted += core.cache().bytes_between(core.disk.applied, through);
}

/// Records that commands of `size` bytes did not fit. Smaller ones may still fit.
pub(super) fn record_refusal(core: &mut Core, size: u64) {
    core.disk.refused_until = core.after_timeouts(REFUSAL_TIMEOUTS);
    core.disk.refused_size = core.disk.refused_size.max(size);
    core.status_changed = true;
}

/// The free space that remains once all entries accepted since the last measurement, and `more`
/// bytes on top, have been written.
pub(super) fn remaining_after(core: &Core, more: u64) -> FreeSpace {
    let unstable = core.unstable_bytes() + more;
    remaining(core, unstable + core.pipeline.taken(), unstable)
}

/// The free space that remains once the log has written `logged` bytes, and the Store has applied
/// `more` bytes on top of the entries that its last measurement does not include.
fn remaining(core: &Core, logged: u64, more: u64) -> FreeSpace {
    let (disk, cache) = (&core.disk, core.cache());
    let applied = cache.bytes_between(disk.applied, cache.last()) + disk.compacted + more;
    let less =
        |space: FreeSpace, bytes| FreeSpace { free: space.free.saturating_sub(bytes), ..space };
    let log = disk.log.map(|space| less(space, logged));
    let store = disk.resources.store.map(|space| less(space, applied.saturating_mul(GROWTH)));
    log.into_iter().chain(store).min_by_key(|space| space.free).unwrap_or_default()
}

fn update(core: &mut Core) {
    let known = core.disk.log.into_iter().chain(core.disk.resources.store);
    let Some(space) = known.min_by_key(|space| space.free) else { return };
    let was_low = core.disk.is_low();
    let before = std::mem::replace(&mut core.disk.space, space);
    if !remaining(core, core.disk.refused_size, core.disk.refused_size).is_low() {
        core.disk.refused_size = 0;
    }
    core.status_changed |= was_low || core.disk.is_low();
    let FreeSpace { free, reserve } = space;
    if space.is_low() && !before.is_low() {
        slog::warn!(core.logger, "the disk is nearly full: free some space. As the leader, this \
            node refuses proposals until then"; "free" => free, "reserve" => reserve);
    } else if was_low && !core.disk.is_low() {
        slog::info!(core.logger, "the disk has enough free space again"; "free" => free);
    }
}
