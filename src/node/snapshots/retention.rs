//! Decides which entries and which snapshot files are removed.
//!
//! Invariants:
//! - The log is compacted only below a snapshot whose file and record are durable (R10), or below a sync
//!   (R26). A trailing window of entries stays for followers that lag a little.
//! - A file is removed only if a newer one is readable and its record is durable (R10).
//! - Besides the files that peers are being sent (R24), at most two remain: the newest and the previous one, on which
//!   a start falls back if the newest is damaged.
//! - The previous one is removed before the next one is written, unless that is a periodic one and the disk has
//!   plenty of free space. So a node needs space for two, and a caller finds no third when its call returns.

use crate::node::Node;
use crate::node::effect::Effect;
use crate::types::Index;
use crate::zoo::{self, Bug};

/// The snapshot files that are no longer needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Obsolete {
    /// Those below this index.
    pub(crate) below: Index,
    /// Except these, which peers need.
    pub(crate) kept: Vec<Index>,
    /// Whether the newest one below the index stays, too.
    pub(crate) spare: bool,
}

impl Node {
    /// Drops the log below a snapshot whose record is durable now.
    pub(in crate::node) fn compact(&mut self) {
        if !std::mem::take(&mut self.snapshots.recorded) {
            return;
        }
        self.review_pins();
        let newest = self.snapshots.newest();
        let synced = self.cache().snapshot_meta().is_none();
        let keep_snapshot = self.pinned().unwrap_or(newest + u64::from(synced));
        let through = self.prepare_compaction(self.compaction_point(newest));
        if through > self.cache().compacted().index || synced {
            self.count_compaction(through);
            let through = self.raw.mut_store().compact(through);
            self.forget_sessions_below(through.index);
            self.out.push(Effect::Compact { through, keep_snapshot });
        }
    }

    /// The last entry that may be dropped now that this snapshot is durable.
    fn compaction_point(&self, snapshot: Index) -> Index {
        if zoo::has(Bug::CompactToApplied) {
            return self.emitted;
        }
        let cache = self.cache();
        if self.lacks_space() {
            return snapshot;
        }
        let mut through = snapshot.saturating_sub(self.limits.snapshot_trailing_entries);
        let floor = cache.compacted().index.max(through);
        // The trailing window is also limited in bytes. Bisection finds where it begins.
        let (mut low, mut high) = (floor, snapshot);
        // What came while the snapshot was written belongs to the window.
        let end = if self.may_sync() { self.emitted } else { snapshot };
        while low < high {
            let middle = low + (high - low) / 2;
            if cache.bytes_between(middle, end) > self.limits.snapshot_trailing_bytes {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        through = through.max(low).max(self.last_replacement(snapshot));
        // The sessions are not known at a skipped entry, but they are at the snapshot (R23).
        if self.last_skipped(snapshot) > 0 {
            through = snapshot;
        }
        // Entries above a snapshot that is being sent are kept, up to a limit.
        let sending = self.snapshots.sent().min().unwrap_or(through);
        if cache.bytes_between(sending, snapshot) <= self.limits.snapshot_bytes {
            through = through.min(sending);
        }
        self.pinned_log().map_or(through, |pinned| through.min(pinned))
    }

    /// The index of the last entry in the log, up to `limit`, that must leave the log soon. 0: none. The file of a
    /// backup stays as long as its entry. An entry of `Config::skip_apply` must never reach a Store that is started
    /// without that setting.
    pub(in crate::node) fn last_to_drop(&self, limit: Index) -> Index {
        self.last_replacement(limit).max(self.last_skipped(limit))
    }

    fn last_skipped(&self, limit: Index) -> Index {
        let in_log = |index: &Index| *index > self.cache().compacted().index && *index <= limit;
        self.limits.skip_apply.iter().copied().filter(in_log).max().unwrap_or(0)
    }

    /// Orders the removal of old files, unless the last order was the same.
    pub(in crate::node) fn drop_snapshots(&mut self) {
        let usable = self.installing.is_none() && !self.cache().snapshot_is_lost();
        let Some(newest) = self.cache().snapshot_meta().filter(|_| usable) else { return };
        let (below, size) = (newest.position.index, newest.size);
        let kept: Vec<Index> = self.files_for_peers().filter(|index| *index < below).collect();
        let spare =
            kept.is_empty() && !self.awaits_file() && !self.may_sync() && self.can_spare(size);
        let obsolete = Obsolete { below, kept, spare };
        if self.snapshots.dropped.as_ref() != Some(&obsolete) {
            self.snapshots.dropped = Some(obsolete.clone());
            self.out.push(Effect::DropSnapshots(obsolete));
        }
    }
}
