//! Decides how far the log is compacted.
//!
//! `Node::poll` calls `compact_log`, which acts once something has set `compaction_due`, usually a
//! new snapshot.
//!
//! The log could be dropped up to the snapshot, but a follower that lacks a dropped entry needs a
//! whole snapshot. So `compaction_point` weighs these needs, and a later one overrides an earlier
//! one:
//! 1. A *trailing window* of entries below the snapshot is kept.
//! 2. *Urgent* entries must leave the log soon, even from that window. `last_to_drop` lists them.
//! 3. The entries above a snapshot that a peer is receiving are kept, because the peer needs them
//!    next. `pins` keeps them across interrupted transfers.
//!
//! Suppose the snapshot is at 10,000, and the window has 1,000 entries. The log is compacted
//! through 9,000. If entry 9,500 restores a backup, it is compacted through 9,500. If a peer is
//! still receiving the snapshot at 8,000, it is compacted only through 8,000. The result is then
//! rounded down to an index at which the sessions were saved.
//!
//! A *checkpoint* is a snapshot without a file: a durable Store has synced its own state. A
//! *straggler* is a member that has fallen behind, and for which such a Store keeps entries
//! (`stragglers`).
//!
//! Invariant: the log is compacted only below a snapshot whose file and record are durable (R10),
//! or below a checkpoint (R26). A trailing window of entries is kept for followers that lag a
//! little.

use super::{Snapshots, pins, stragglers, transfer};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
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
        // The files below `keep_snapshot` are deleted. A checkpoint needs no file, so it also
        // deletes one at its own index. A file that is pinned for a peer always stays.
        let keep_snapshot =
            pins::files(core).min().unwrap_or(self.newest + u64::from(is_checkpoint));

        // A restart rebuilds the sessions from the start of the log. So the log may start only at
        // an index whose sessions were saved (R23).
        let start = core.compacted();
        let through = core.sessions.last_saved(compaction_point(core, self.newest));
        if through > start && core.sessions.is_saved(through) && core.membership.is_some() {
            // Record the sessions at both the old and the new start of the log, because a crash may
            // leave either one.
            let membership = core.record(&[start, through]);
            core.persist(LogBatch { membership, ..LogBatch::default() }, None);
        }

        // After a checkpoint, the effect is needed even if no entry is dropped: it deletes the
        // files.
        if through > start || is_checkpoint {
            backpressure::count_compaction(core, through);
            let through = core.raw.mut_store().compact(through);
            core.sessions.forget_below(through.index);
            core.overhead.compact(through.index);
            core.out.push(Effect::Compact { through, keep_snapshot });
        }
    }
}

/// Whether the log must be compacted again below the existing snapshot at this index. Asked on each
/// tick. A crash, a transfer or a straggler may have kept urgent entries in the log, or entries
/// that a nearly full disk must drop.
pub(super) fn must_repeat(core: &Core, snapshot: Index) -> bool {
    let is_urgent = last_to_drop(core, snapshot) > 0;
    if (is_urgent || core.disk.is_low()) && stragglers::keep_above(core).is_some() {
        // Stragglers may still need the entries, so repeat only if the log would really shrink.
        return core.sessions.last_saved(compaction_point(core, snapshot)) > core.compacted();
    }
    is_urgent
}

/// The last entry that may be dropped, given a durable snapshot at this index. The module doc has
/// the steps and an example.
fn compaction_point(core: &Core, snapshot: Index) -> Index {
    if zoo::has(Bug::CompactToApplied) {
        return core.store.emitted;
    }

    let stragglers = stragglers::keep_above(core);
    let Some(window_bytes) = window_bytes(core, stragglers) else {
        // Free as much as possible: no entry below the snapshot stays, not even for a peer.
        return snapshot;
    };
    let through = below_window(core, snapshot, window_bytes);
    let through = with_urgent_entries(core, snapshot, through, stragglers);
    sparing_transfers(core, snapshot, through)
}

/// The most bytes in the trailing window. None if the disk is too full for any.
fn window_bytes(core: &Core, stragglers: Option<Index>) -> Option<u64> {
    // While there are stragglers, their module has already allowed for a nearly full disk.
    if !core.disk.is_low() || stragglers.is_some() {
        return Some(core.config.snapshot_trailing_bytes);
    }
    // With checkpoints, a small window stays. Without it, a follower that is a little behind would
    // need a snapshot file, for which there is no space.
    core.store.syncs.then(|| stragglers::fallback_bytes(core))
}

/// The last entry below the trailing window, which is limited both in entries and in bytes.
fn below_window(core: &Core, snapshot: Index, window_bytes: u64) -> Index {
    let by_count = snapshot.saturating_sub(core.config.snapshot_trailing_entries);
    let range = by_count.max(core.compacted())..snapshot;
    // Entries that were applied during a checkpoint count towards the window.
    let end = if core.store.syncs { core.store.emitted } else { snapshot };
    stragglers::window_start(core, range, end, window_bytes)
}

/// Raises `through` to the urgent entries. The stragglers need the entries above their index.
fn with_urgent_entries(
    core: &Core,
    snapshot: Index,
    through: Index,
    stragglers: Option<Index>,
) -> Index {
    // An entry that restores a backup (R27).
    let mut through = through.max(core.replacements.last(snapshot));

    // An entry in `Config::skip_apply` or in a damaged segment must leave the log. Compacting just
    // through that entry could be rounded down to below it, so the whole window is dropped: the
    // sessions are always saved at the snapshot (R23).
    if last_skipped(core, snapshot) > 0 || last_damaged(core, snapshot) > 0 {
        through = snapshot;
    }

    // If a shared log must shrink, or the disk is nearly full, the window keeps only the entries
    // that some member still lacks. The other entries only take up space.
    if last_trimmed(core, snapshot) > 0 || (core.disk.is_low() && stragglers.is_some()) {
        let peers = core.members().iter().map(|m| m.raft_id).filter(|id| *id != core.raft_id());
        // A peer that keeps up holds back all entries that it lacks. Any other peer counts only
        // as a straggler, whose entries are bounded.
        let heard = peers.filter(|id| core.is_leader() && core.keeps_up(*id));
        let needed = heard.map(|id| core.matched(id)).chain(stragglers);
        through = through.max(needed.fold(snapshot, Index::min));
    }
    through
}

/// Lowers `through` to keep the entries above a snapshot that is being sent, unless they exceed
/// `snapshot_bytes`. Those above a pinned snapshot are always kept, because a pin has its own
/// limits.
fn sparing_transfers(core: &Core, snapshot: Index, mut through: Index) -> Index {
    let sending = transfer::indices(core).min().unwrap_or(through);
    if core.cache().bytes_between(sending, snapshot) <= core.config.snapshot_bytes {
        through = through.min(sending);
    }
    pins::log_start(core).map_or(through, |pinned| through.min(pinned))
}

/// The last *urgent* entry in the log up to `limit`; 0 if there is none. These entries are urgent:
/// - An entry that restores a backup, because the backup file is kept as long as the entry (R27).
/// - An entry in `Config::skip_apply`, because it must never reach a Store that is started without
///   that setting (R32).
/// - The entries of a damaged segment, because the segment is needed until they are gone (R36).
/// - The entries that a hosted group was asked to *trim*, because a log that many groups share must
///   stay small (R42).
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

/// Returns `index` if it is not compacted yet and at most `limit`, and otherwise 0 for none.
fn if_in_log(core: &Core, index: Index, limit: Index) -> Index {
    if index > core.compacted() && index <= limit { index } else { 0 }
}

fn last_skipped(core: &Core, limit: Index) -> Index {
    let in_log = |index: &Index| *index > core.compacted() && *index <= limit;
    core.config.skip_apply.iter().copied().filter(in_log).max().unwrap_or(0)
}
