//! The entries that a group in a database keeps for members that have fallen behind (R42).
//!
//! Equal disks fill at about the same time, and the member that is first drops a few appends. On such
//! disks a snapshot fits at neither end, so it can only catch up from the log. The leader tells its
//! followers which entries to keep, because leadership moves while the disks fill.

use crate::consensus::node::core::Core;
use crate::storage::log::FreeSpace;
use crate::types::{Index, RaftId};

/// On a tight disk, a member may be silent for this many election timeouts, as in a restart.
const ABSENCE_TIMEOUTS: u64 = 60;
/// A disk is tight below this multiple of the reserve. A full one hovers around the reserve itself.
const TIGHT_RESERVES: u64 = 4;

/// The index above which the log is kept for other members. None if this is not a group in a
/// database, or if its leader is of a release that does not tell.
pub(in crate::consensus::node) fn keep_above(core: &Core) -> Option<Index> {
    if !core.hosting.is_hosted() || !core.uses_checkpoints() {
        return None;
    }
    let limit = core.hosting.straggler_bytes.min(core.config.snapshot_trailing_bytes);
    let is_within_reach =
        |index: &Index| *index >= core.compacted() && core.bytes_emitted_after(*index) <= limit;
    let emitted = core.store.emitted;
    if !core.is_leader() {
        let told = core.hosting.keep_above?.min(emitted);
        return Some(if is_within_reach(&told) { told } else { emitted });
    }
    let others = core.members().iter().filter(|member| member.raft_id != core.raft_id());
    let ends = others.filter_map(|member| end_of_log(core, member.raft_id));
    Some(ends.map(|end| end.min(emitted)).filter(is_within_reach).min().unwrap_or(emitted))
}

/// On a leader, an index that the log of this member reaches. None if the member is not waited for.
fn end_of_log(core: &Core, id: RaftId) -> Option<Index> {
    let peer = &core.peers[id];
    let FreeSpace { free, reserve } = core.disk.space;
    let is_tight = peer.disk_low || free < reserve.saturating_mul(TIGHT_RESERVES);
    let timeouts = if is_tight { ABSENCE_TIMEOUTS } else { 1 };
    if core.silent_ticks_as_leader(id) > timeouts * core.limits.election_tick {
        return None;
    }
    // A member that restarts or drops appends has acknowledged nothing to a new leader, and its
    // Store may be far behind its log.
    let matched = core.matched(id);
    let is_unknown = matched == 0 && (is_tight || peer.applied.is_none());
    let assumed = core.hosting.keep_above.filter(|_| is_unknown);
    assumed.max(peer.applied).max(Some(matched))
}
