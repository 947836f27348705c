//! The entries that a replica in a database keeps for members that have fallen behind (R19).
//!
//! Equal disks fill at about the same time, and the member whose disk fills first drops a few
//! appends. On such disks a snapshot fits at neither end, so that member can only catch up from the
//! log. The leader's heartbeats name the entries to keep, because leadership moves while the disks
//! fill.
//!
//! `compaction` normally keeps a trailing window of entries below the snapshot. If a nearly full
//! disk or a shared log makes it drop entries of that window, it spares those above `keep_above`.
//! The leader computes that index from the progress of the members, and a follower takes it from
//! the last heartbeat.
//!
//! The *reserve* is the free space below which a leader refuses commands. The *fallback window* is
//! the small amount of log that is kept for a member that is absent, or whose position is unknown.

use std::ops::Range;

use crate::consensus::node::core::Core;
use crate::storage::log::FreeSpace;
use crate::types::{Index, RaftId};

/// On a tight disk, a member may be silent for this many election timeouts, as in a restart.
const ABSENCE_TIMEOUTS: u64 = 60;
/// A disk is tight below this multiple of the reserve. A full one hovers around the reserve itself.
const TIGHT_RESERVES: u64 = 4;
/// If space stays scarce for this many election timeouts, deletes need it more than a member that is
/// far behind. A shorter dip is normal during a delete or a restart.
const SCARCE_TIMEOUTS: u64 = 10;
/// A longer error of a Store is cut, because each heartbeat repeats it.
const MAX_REASON_CHARS: usize = 400;

/// The index above which the log is kept for other members. None if the Store is not in a
/// database, or if the leader has not sent this index.
pub(in crate::consensus::node) fn keep_above(core: &Core) -> Option<Index> {
    if !core.store.syncs {
        return None;
    }

    // At most `limit` bytes are kept. A member that is further behind needs a snapshot. If no
    // member is within reach, the result is `emitted`, which keeps nothing.
    let share = if core.hosting.is_hosted() { core.hosting.straggler_bytes } else { u64::MAX };
    let patience = SCARCE_TIMEOUTS * core.limits.election_tick;
    let is_scarce = core.disk.scarce_since.is_some_and(|since| core.tick - since > patience);
    let window = if is_scarce { fallback_bytes(core) } else { core.config.snapshot_trailing_bytes };
    let limit = share.min(window);
    let is_within_reach =
        |index: &Index| *index >= core.compacted() && core.bytes_emitted_after(*index) <= limit;

    let emitted = core.store.emitted;
    if !core.is_leader() {
        let told = core.hosting.keep_above?.min(emitted);
        return Some(if is_within_reach(&told) { told } else { emitted });
    }

    let others = core.members().iter().filter(|member| member.raft_id != core.raft_id());
    let ends = others.filter_map(|member| kept_for(core, member.raft_id));
    Some(ends.map(|end| end.min(emitted)).filter(is_within_reach).min().unwrap_or(emitted))
}

/// The bytes of log that a nearly full disk keeps for members whose needs are unknown. More would
/// let a member that never returns stop the writes of the others.
pub(super) fn fallback_bytes(core: &Core) -> u64 {
    core.config.snapshot_trailing_bytes.min(core.config.disk_reserve / 2)
}

/// The first index in `range` from which the log has at most `bytes` up to `end`. If there is no such
/// index, the end of `range`.
pub(super) fn window_start(core: &Core, range: Range<Index>, end: Index, bytes: u64) -> Index {
    let Range { start: mut low, end: mut high } = range;
    while low < high {
        let middle = low + (high - low) / 2;
        if core.log_bytes_between(middle, end) > bytes {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

/// On a leader, the index above which the log is kept for this member, if any is.
fn kept_for(core: &Core, id: RaftId) -> Option<Index> {
    let peer = &core.peers[id];
    let FreeSpace { free, reserve } = core.disk.space;
    let is_tight = peer.disk_low || free < reserve.saturating_mul(TIGHT_RESERVES);
    let timeouts = if is_tight { ABSENCE_TIMEOUTS } else { 1 };
    let is_absent = core.silent_ticks_as_leader(id) > timeouts * core.limits.election_tick;

    // `end` estimates where the member's log ends; 0: unknown. A member that restarts or drops
    // appends has acknowledged nothing to a new leader, and its applied index may be far behind its
    // log. So the index that was kept so far, perhaps by the previous leader, is assumed.
    let matched = core.matched(id);
    let is_unknown = matched == 0 && (is_tight || peer.applied.is_none());
    let assumed = core.hosting.keep_above.filter(|_| is_unknown);
    let end = assumed.unwrap_or(0).max(peer.applied.unwrap_or(0)).max(matched);

    // The fallback windows of many groups together would take the whole reserve.
    if core.hosting.is_hosted() {
        return (!is_absent).then_some(end);
    }
    if !is_absent && end > 0 {
        return Some(end);
    }

    // The member is absent, or its position is unknown: keep at most the fallback window.
    let emitted = core.store.emitted;
    Some(window_start(core, end.max(core.compacted())..emitted, emitted, fallback_bytes(core)))
}

/// On a leader, why this member gets no snapshot although the log no longer has its next entry.
/// `failure` is that of the last snapshot, or empty.
pub(in crate::consensus::node) fn snapshot_failure(
    core: &Core,
    id: RaftId,
    failure: &str,
) -> Option<String> {
    let reason = if core.disk.is_store_full() { "the disk of the Store is full" } else { failure };
    let is_stuck = !reason.is_empty()
        && core.needs_snapshot(id)
        && core.cache().snapshots_for(id).next().is_none();
    is_stuck.then(|| reason.chars().take(MAX_REASON_CHARS).collect())
}
