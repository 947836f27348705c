//! Predicts free disk space, so that commands are refused before the disk is full (R19).
//!
//! The driver measures the disks only from time to time. The prediction subtracts what the entries
//! accepted since then will take, in the log and in a Store with a database. A leader asks
//! `refuses` before it appends a command, and a follower asks `remaining_after` before it takes an
//! append.
//!
//! The *reserve* is the free space below which a leader refuses commands. `FreeSpace` has three
//! levels, from the mildest: `is_low` (below the reserve), `is_critical` and `is_exhausted`. A
//! *decision* is an entry that settles what happens to an earlier entry for which a Store has no
//! space (R58).

use std::panic::catch_unwind;

use crate::consensus::node::core::Core;
use crate::consensus::node::disk_space::{GROWTH, Resources, StoreWait};
use crate::consensus::node::envelope::{self, Decision};
use crate::consensus::node::event::Proposal;
use crate::storage::log::FreeSpace;
use crate::types::{Index, NodeId, Position};

/// For how many election timeouts a node remembers a command that did not fit on its disk.
const REFUSAL_TIMEOUTS: u64 = 60;

pub(in crate::consensus::node) fn on_log_measured(core: &mut Core, space: FreeSpace) {
    core.disk.log = Some(space);
    update(core);
}

pub(in crate::consensus::node) fn on_resources_measured(core: &mut Core, resources: Resources) {
    let disk = &mut core.disk;
    disk.resources = resources;
    disk.applied = core.store.applied;
    disk.compacted = 0;
    update(core);
}

pub(in crate::consensus::node) fn on_store_waits(core: &mut Core, wait: StoreWait) {
    core.disk.store_wait = wait;
    core.status_changed = true;
}

/// On a leader, appends a decision unless its last one is still uncommitted. It may use the reserve,
/// because the Stores wait for it (R58).
pub(in crate::consensus::node) fn append_decision(core: &mut Core, decision: Decision) {
    let is_pending = |last: Position| last.term == core.term() && last.index > core.store.emitted;
    let can_append = core.is_leader()
        && !core.disk.last_decision.is_some_and(is_pending)
        && !exhausts_log(core, 0);
    if can_append && core.propose_data(decision.encode()).is_ok() {
        core.disk.last_decision = Some(Position { index: core.last_index(), term: core.term() });
    }
}

/// Counts the bytes that a log compaction is about to drop, because the last measurement of the
/// Store's disk may not include these entries. Call it before the compaction.
pub(in crate::consensus::node) fn count_compaction(core: &mut Core, through: Index) {
    core.disk.compacted += core.cache().bytes_between(core.disk.applied, through);
}

/// Records that commands of `size` bytes did not fit. Smaller ones may still fit.
pub(in crate::consensus::node) fn record_refusal(core: &mut Core, size: u64) {
    core.disk.refused_until = core.after_timeouts(REFUSAL_TIMEOUTS);
    core.disk.refused_size = core.disk.refused_size.max(size);
    core.status_changed = true;
}

/// Whether a leader refuses commands of this size. The catalogue may use most of the reserve, because
/// its commands delete and move the groups that fill the disk.
pub(in crate::consensus::node) fn refuses(core: &Core, size: u64) -> bool {
    let space = remaining_after(core, size);
    let is_short = if core.hosting.is_catalogue { space.is_exhausted() } else { space.is_low() };
    is_short || core.disk.store_wait.is_overdue || short_voter(core).is_some()
}

/// A voter and its free bytes, if there is no quorum without the databases that are short of space.
/// A leader with more space would fill their reserves, and then could not commit a delete.
pub(in crate::consensus::node) fn short_voter(core: &Core) -> Option<(NodeId, u64)> {
    // Only a Store in a database has a disk of its own to measure. For any other, return None.
    core.disk.resources.store?;

    // A member reports its free bytes only while it is short of space.
    let shortage = |id| {
        let received = core.peers[id].report.as_ref()?;
        // A sleeping group does not tick, so the age is measured on the clock.
        let age = core.clock.abs_diff(received.clock);
        received.report.store_free.filter(|_| age < core.limits.millis(core.limits.election_tick))
    };
    let (free, node) =
        core.incoming_voters().iter().find_map(|id| Some((shortage(*id)?, core.node_of(*id))))?;

    let others_suffice = core.is_quorum(|id| core.is_active(id) && shortage(id).is_none());
    (!others_suffice).then_some((node, free))
}

/// Whether this command frees space, and fits into the part of the reserve that followers use too.
pub(in crate::consensus::node) fn may_use_reserve(core: &Core, proposal: &Proposal) -> bool {
    let Some(frees_space) = core.disk.frees_space else { return false };
    // `frees_space` is the program's function. It gets the command without its key, and a panic in
    // it counts as false.
    let keyed = envelope::split_key(&proposal.data).filter(|_| proposal.keyed);
    let command = keyed.map_or(&proposal.data[..], |(.., command)| command);
    !core.disk.store_wait.is_overdue
        && !remaining_after(core, proposal.data.len() as u64).is_critical()
        && catch_unwind(|| frees_space(command)).unwrap_or(false)
}

/// Whether the log alone has no room for `more` bytes, whatever the Store would write for them.
pub(in crate::consensus::node) fn exhausts_log(core: &Core, more: u64) -> bool {
    let logged = core.unstable_bytes() + core.pipeline.taken() + more;
    let left = |log: FreeSpace| FreeSpace { free: log.free.saturating_sub(logged), ..log };
    core.disk.log.map(left).is_some_and(FreeSpace::is_exhausted)
}

/// The free space that remains once all entries accepted since the last measurement, and `more`
/// bytes on top, have been written.
pub(in crate::consensus::node) fn remaining_after(core: &Core, more: u64) -> FreeSpace {
    let unstable = core.unstable_bytes() + more;
    remaining(core, unstable + core.pipeline.taken(), unstable)
}

/// The free space that remains once the log has written `logged` bytes, and the Store has applied
/// `more` bytes on top of the entries that its last measurement does not include.
fn remaining(core: &Core, logged: u64, more: u64) -> FreeSpace {
    let disk = &core.disk;
    let cache = core.cache();
    let applied = cache.bytes_between(disk.applied, cache.last()) + disk.compacted + more;

    let less =
        |space: FreeSpace, bytes| FreeSpace { free: space.free.saturating_sub(bytes), ..space };
    let log = disk.log.map(|space| less(space, logged));
    let store = disk.resources.store.map(|space| less(space, applied.saturating_mul(GROWTH)));
    log.into_iter().chain(store).min_by_key(|space| space.free).unwrap_or_default()
}

/// Derives `DiskSpace::space` from the latest measurements, and logs when a shortage begins or ends.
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
    let since = core.disk.scarce_since.unwrap_or(core.tick);
    core.disk.scarce_since = (free < reserve / 4 * 3).then_some(since);

    if space.is_low() && !before.is_low() {
        slog::warn!(core.logger, "the disk is nearly full: free some space. As the leader, this \
            node refuses proposals until then"; "free" => free, "reserve" => reserve);
    } else if was_low && !core.disk.is_low() {
        slog::info!(core.logger, "the disk has enough free space again"; "free" => free);
    }
}
