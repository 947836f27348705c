//! The entries that a group in a database keeps for members that have fallen behind (R42).
//!
//! Equal disks fill at about the same time, and the member that is first drops a few appends. On such
//! disks a snapshot fits at neither end, so it can only catch up from the log. The leader tells its
//! followers which entries to keep, because leadership moves while the disks fill.

use crate::consensus::node::core::Core;
use crate::types::{Index, RaftId};

/// A member with a full disk may be silent for this many election timeouts, as in a restart.
const ABSENCE_TIMEOUTS: u64 = 60;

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
    let timeout = core.limits.election_tick;
    let Some(applied) = peer.applied else {
        let is_new_leader = core.tick - core.election.led_since <= timeout;
        return core.hosting.keep_above.filter(|_| is_new_leader);
    };
    let patience = if peer.disk_low { ABSENCE_TIMEOUTS * timeout } else { timeout };
    // A member that drops appends has acknowledged nothing to a new leader.
    (core.silent_ticks(id)? <= patience).then(|| core.matched(id).max(applied))
}
