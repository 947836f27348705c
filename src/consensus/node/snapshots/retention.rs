//! Retention: log compaction, and deleting old snapshots.
//!
//! Invariants:
//! - The log is compacted only below a snapshot whose file and record are durable (R10), or below a
//!   checkpoint (R26). A trailing window of entries is kept for followers that lag a little.
//! - A snapshot file is deleted only if a newer one is readable and its record is durable (R10).
//! - Apart from the files that peers need (R24), at most two are kept: the newest, and the previous
//!   one as a fallback in case the newest is corrupt at startup.
//! - The previous file is deleted before the next one is written, unless that is a periodic one and
//!   the disk has plenty of free space. So a node needs space for two files, and a caller finds no
//!   third one when its call returns.

use super::{Snapshots, pins, readable, stragglers, transfer};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Obsolete};
use crate::consensus::node::flow::backpressure;
use crate::storage::log::LogBatch;
use crate::types::Index;

impl Snapshots {
    /// Compacts the log below the newest snapshot, if a compaction is due.
    pub(in crate::consensus::node) fn compact_log(&mut self, core: &mut Core) {
        if !std::mem::take(&mut self.compaction_due) {
            return;
        }

        self.review_pins(core);
        let is_checkpoint = core.cache().snapshot_meta().is_none();
        let keep_snapshot =
            pins::files(core).min().unwrap_or(self.newest + u64::from(is_checkpoint));

        // The log may start only at an index whose sessions are known and recorded (R23).
        let start = core.compacted();
        let through = core.sessions.last_saved(compaction_point(core, self.newest));
        if through > start && core.sessions.is_saved(through) && core.membership.is_some() {
            // Record the sessions at both the old and the new start of the log, because a crash may
            // leave either one.
            let membership = core.record(&[start, through]);
            core.persist(LogBatch { membership, ..LogBatch::default() }, None);
        }

        if through > start || is_checkpoint {
            backpressure::count_compaction(core, through);
            let through = core.raw.mut_store().compact(through);
            core.sessions.forget_below(through.index);
            core.out.push(Effect::Compact { through, keep_snapshot });
        }
    }

    /// Deletes old snapshot files, unless the previous request was the same.
    pub(super) fn delete_old_snapshots(&mut self, core: &mut Core) {
        let Some(newest) = readable(core).filter(|_| core.store.installing.is_none()) else {
            return;
        };
        let below = newest.position.index;
        let size = newest.size;

        let in_use = transfer::indices(core).chain(pins::files(core));
        let kept: Vec<Index> = in_use.filter(|index| *index < below).collect();
        let expects_file =
            self.receiving.is_some() || (self.capturing && !self.requests.is_empty());
        let spare = kept.is_empty()
            && !expects_file
            && !self.spare_is_damaged
            && !core.uses_checkpoints()
            && core.disk.can_spare(size);

        let obsolete = Obsolete { below, kept, spare };
        if self.deleted.as_ref() != Some(&obsolete) {
            self.deleted = Some(obsolete.clone());
            core.out.push(Effect::DropSnapshots(obsolete));
        }
    }

    /// Repeats the last deletion, which may have failed for lack of file descriptors.
    pub(in crate::consensus::node) fn retry_deletion(&mut self) {
        self.deleted = None;
    }

    /// While this is set, no older snapshot is kept as a fallback.
    pub(in crate::consensus::node) fn drop_spare(&mut self, is_damaged: bool) {
        self.spare_is_damaged = is_damaged;
    }

    /// Deletes the old snapshot files now, even if that was requested before.
    pub(in crate::consensus::node) fn delete_again(&mut self, core: &mut Core) {
        self.retry_deletion();
        self.delete_old_snapshots(core);
        // After a checkpoint, it is the compaction that deletes the files.
        self.compaction_due |= core.cache().snapshot_meta().is_none();
    }
}

/// Whether the log below this snapshot still holds entries that must go soon. A crash, a transfer or
/// a member that was behind may have delayed that.
pub(super) fn must_repeat(core: &Core, snapshot: Index) -> bool {
    let is_urgent = last_to_drop(core, snapshot) > 0;
    if (is_urgent || core.disk.is_low()) && stragglers::keep_above(core).is_some() {
        return core.sessions.last_saved(compaction_point(core, snapshot)) > core.compacted();
    }
    is_urgent
}

/// The last entry that may be dropped, given a durable snapshot at this index.
fn compaction_point(core: &Core, snapshot: Index) -> Index {
    if zoo::has(Bug::CompactToApplied) {
        return core.store.emitted;
    }

    let cache = core.cache();
    let config = &core.config;
    let keep_above = stragglers::keep_above(core);
    let must_shrink = core.disk.is_low() && keep_above.is_none();
    let trailing_bytes = if !must_shrink {
        config.snapshot_trailing_bytes
    } else if core.uses_checkpoints() {
        // A follower that is a little behind would need a snapshot, for which there is no space.
        stragglers::fallback_bytes(core)
    } else {
        return snapshot;
    };

    // The trailing window is limited in entries and in bytes.
    let by_count = snapshot.saturating_sub(config.snapshot_trailing_entries);
    let range = by_count.max(core.compacted())..snapshot;
    // Entries that were applied during a checkpoint count towards the window.
    let end = if core.uses_checkpoints() { core.store.emitted } else { snapshot };
    let start = stragglers::window_start(core, range, end, trailing_bytes);
    let mut through = start.max(core.replacements.last(snapshot));

    // An entry in `Config::skip_apply` or in a damaged segment must leave the log. The log can only
    // start where the sessions were saved, and the snapshot is such an index (R23).
    if last_skipped(core, snapshot) > 0 || last_damaged(core, snapshot) > 0 {
        through = snapshot;
    }

    // Entries that no member lacks would take the space that this one needs to catch up.
    if last_trimmed(core, snapshot) > 0 || (core.disk.is_low() && keep_above.is_some()) {
        let peers = core.members().iter().map(|m| m.raft_id).filter(|id| *id != core.raft_id());
        // Only a member that takes entries may keep any amount of them.
        let heard = peers.filter(|id| core.is_leader() && core.keeps_up(*id));
        let needed = heard.map(|id| core.matched(id)).chain(keep_above);
        through = through.max(needed.fold(snapshot, Index::min));
    }

    // Entries above a snapshot that is being sent are kept, up to a limit.
    let sending = transfer::indices(core).min().unwrap_or(through);
    if cache.bytes_between(sending, snapshot) <= config.snapshot_bytes {
        through = through.min(sending);
    }
    pins::log_start(core).map_or(through, |pinned| through.min(pinned))
}

/// The last entry up to `limit` that must be compacted soon; 0 if there is none. A backup file is
/// kept as long as its entry is in the log (R27). An entry in `Config::skip_apply` must never reach
/// a Store that is started without that setting (R32). A damaged segment is needed as long as one
/// of its entries is (R36). A log that many groups share must stay small (R42).
pub(super) fn last_to_drop(core: &Core, limit: Index) -> Index {
    let unwanted = last_damaged(core, limit).max(last_trimmed(core, limit));
    core.replacements.last(limit).max(last_skipped(core, limit)).max(unwanted)
}

fn last_damaged(core: &Core, limit: Index) -> Index {
    if_in_log(core, core.disk.damaged_through, limit)
}

fn last_trimmed(core: &Core, limit: Index) -> Index {
    if_in_log(core, core.hosting.trim_through, limit)
}

fn if_in_log(core: &Core, index: Index, limit: Index) -> Index {
    if index > core.compacted() && index <= limit { index } else { 0 }
}

fn last_skipped(core: &Core, limit: Index) -> Index {
    let in_log = |index: &Index| *index > core.compacted() && *index <= limit;
    core.config.skip_apply.iter().copied().filter(in_log).max().unwrap_or(0)
}
