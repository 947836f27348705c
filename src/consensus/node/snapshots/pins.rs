//! Pins a snapshot and the log above it for a peer that has received a part of it (R24).
//!
//! `transfer` creates a *pin* when a transfer makes progress, and `compaction` and `old_files`
//! spare what is pinned. The pins are reviewed on each tick. "With a database" means that the Store
//! takes checkpoints, and that the log can evict entries from memory.
//!
//! The peer can resume only the same file, and needs the log above it afterwards. So the leader
//! keeps offering the pinned snapshot even if there is a newer one. A pin is released when:
//! - The peer has the snapshot and the entries that were committed during the transfer. With a
//!   database, the peer must also have restored it and be close to the end of the log.
//! - The log above the snapshot is larger than the snapshot, so that a new one is cheaper.
//! - That log is larger than `Config::max_apply_lag`, or [`DATABASE_FACTOR`] times that with a
//!   database (R28).
//! - No transfer is running, none has made progress for [`RESUME_WITHIN`], and the peer is silent
//!   or lacks the snapshot.
//! - The file is unreadable, the disk would lack space for the next snapshot, the peer was removed,
//!   or this node no longer leads.

use std::time::Duration;

use super::Snapshots;
use crate::consensus::node::core::Core;
use crate::consensus::node::peers::Pin;
use crate::types::{Index, RaftId};

/// How long both ends wait for an interrupted transfer to resume. After that it starts over.
pub(crate) const RESUME_WITHIN: Duration = Duration::from_secs(300);

/// With a database, the log that is kept for a peer may reach this multiple of
/// `Config::max_apply_lag`. It needs a limit because startup reads all of it into memory.
const DATABASE_FACTOR: u64 = 4;

/// How long a peer that catches up from a snapshot may delay the transfer of leadership to a voter
/// with a higher weight.
const MAX_TRANSFER_DELAY: Duration = Duration::from_secs(3600);

/// The eviction window, if the state is in a database and the log can read entries back. Only then
/// does a pin outlast the restore: for any other Store, it postpones the periodic snapshots.
fn database_window(core: &Core) -> Option<u64> {
    core.limits.eviction_window.filter(|_| core.store.syncs)
}

impl Pin {
    /// How many bytes of log this pin may keep.
    fn max_log_bytes(&self, core: &Core) -> u64 {
        let factor = if database_window(core).is_some() { DATABASE_FACTOR } else { 1 };
        self.size.min(core.config.max_apply_lag.saturating_mul(factor))
    }

    /// Whether none of the reasons for a release in the module doc applies. `Snapshots::on_sent`
    /// handles the unreadable file.
    fn is_needed(&self, core: &Core, to: RaftId) -> bool {
        let Some(progress) = core.progress(to) else { return false };
        let recent = core.time_since(self.progressed) < RESUME_WITHIN;
        // A Store can take much longer to restore a snapshot than the transfer took.
        let restores = progress.matched >= self.index && core.is_active(to);
        let behind =
            progress.matched < self.goal || is_restoring(core, to) || withholds_entries(core, to);
        let in_use = core.peers[to].transfer.is_some() || ((recent || restores) && behind);

        let kept = core.bytes_emitted_after(self.index);
        let is_cheaper =
            kept <= self.max_log_bytes(core) && self.index >= core.cache().gone_through();

        // Leave room for the next snapshot: without one, the log could never be compacted.
        let next = if core.store.syncs { 0 } else { self.size };
        let needed = next.saturating_add(kept).saturating_add(core.disk.space.reserve);
        let fits = core.disk.free().is_none_or(|free| free > needed);
        in_use && is_cheaper && fits && core.is_leader()
    }
}

fn all(core: &Core) -> impl Iterator<Item = (RaftId, Pin)> {
    core.peers.iter().filter_map(|(id, peer)| Some((id, peer.pin?)))
}

/// The indices of the pinned snapshot files.
pub(in crate::consensus::node) fn files(core: &Core) -> impl Iterator<Item = Index> {
    all(core).filter(|(_, pin)| !pin.restored).map(|(_, pin)| pin.index)
}

/// The index above which the log is kept for peers that catch up from a pinned snapshot.
pub(in crate::consensus::node) fn log_start(core: &Core) -> Option<Index> {
    all(core).map(|(_, pin)| pin.index).min()
}

/// Whether a leadership transfer would make a peer receive its snapshot all over again. A peer that
/// rejects every transfer at the first chunk has nothing to lose.
pub(in crate::consensus::node) fn must_keep_leading(core: &Core) -> bool {
    all(core).any(|(to, pin)| {
        pin.percent > 0 && core.is_active(to) && core.time_since(pin.created) < MAX_TRANSFER_DELAY
    })
}

/// Whether this leader withholds entries from a learner, where they would only pile up in memory
/// until its Store is ready (R28). A voter always gets them, because a quorum may need it. So does
/// a learner whose pin is close to its limit.
pub(in crate::consensus::node) fn withholds_entries(core: &Core, to: RaftId) -> bool {
    let (Some(pin), Some(window)) = (core.peers[to].pin, database_window(core)) else {
        return false;
    };
    let matched = core.matched(to).min(core.store.emitted);
    let unapplied = |applied: Index| core.cache().bytes_between(applied.max(pin.index), matched);
    core.is_learner(to)
        && core.applied_by(to).map_or(0, unapplied) > window
        && core.bytes_emitted_after(pin.index) <= pin.max_log_bytes(core) / 2
}

/// Whether a peer is still restoring its pinned snapshot while this leader keeps the log for it on
/// disk.
fn is_restoring(core: &Core, to: RaftId) -> bool {
    let Some(pin) = core.peers[to].pin else { return false };
    !pin.restored
        && database_window(core).is_some()
        && core.applied_by(to).is_some_and(|applied| applied < pin.index)
}

/// Creates or refreshes the pin, because a transfer of the snapshot at `index` has made progress.
pub(in crate::consensus::node) fn pin(core: &mut Core, to: RaftId, index: Index, percent: u8) {
    let now = core.tick;
    // Only the newest snapshot can be pinned, because an older one may already be being deleted.
    let newest = core.cache().snapshot_meta().filter(|m| m.position.index == index).map(|m| m.size);

    let slot = &mut core.peers.entry(to).pin;
    if let Some(pin) = slot.as_mut().filter(|pin| pin.index == index && !pin.restored) {
        if percent != pin.percent {
            pin.percent = percent;
            pin.progressed = now;
        }
    } else if let Some(size) = newest {
        *slot = Some(Pin {
            index,
            size,
            goal: index,
            percent,
            progressed: now,
            created: now,
            restored: false,
        });
        core.raw.mut_store().pin_snapshot(to);
    }
}

/// The peer has the snapshot, and now needs the entries that were committed meanwhile.
pub(super) fn on_arrived(core: &mut Core, to: RaftId) {
    if let Some(pin) = &mut core.peers.entry(to).pin {
        pin.goal = core.store.emitted;
        pin.progressed = core.tick;
    }
}

/// With a database, moves a pin up to the index that its peer has applied. The pin stays needed
/// until the peer lags by no more than the trailing entries that compaction keeps anyway.
fn follow_peer(core: &mut Core, to: RaftId) {
    let Some(progress) = database_window(core).and(core.progress(to)) else { return };
    let matched = progress.matched;
    let emitted = core.store.emitted;
    let is_far = emitted.saturating_sub(matched) > core.config.snapshot_trailing_entries
        || core.bytes_emitted_after(matched) > core.config.snapshot_trailing_bytes
        || withholds_entries(core, to);
    // While a transfer runs or the applied index is unknown, 0 leaves the pin where it is.
    let applied = core.applied_by(to).filter(|_| core.peers[to].transfer.is_none());
    let applied = applied.unwrap_or(0).min(matched);

    let Some(pin) = &mut core.peers.entry(to).pin else { return };
    if is_far {
        pin.goal = emitted;
    }
    if applied >= pin.index {
        pin.index = applied;
        pin.restored = true;
        core.raw.mut_store().unpin_snapshot(to);
    }
}

impl Snapshots {
    /// Releases the pins that are no longer needed.
    pub(super) fn review_pins(&mut self, core: &mut Core) {
        for to in all(core).map(|(to, _)| to).collect::<Vec<_>>() {
            follow_peer(core, to);
            if core.peers[to].pin.is_some_and(|pin| !pin.is_needed(core, to)) {
                self.unpin(core, to);
            }
        }
    }

    pub(super) fn unpin(&mut self, core: &mut Core, to: RaftId) {
        let Some(pin) = core.peers.entry(to).pin.take() else { return };
        let limit = pin.max_log_bytes(core);
        if core.is_leader() && core.bytes_emitted_after(pin.index) > limit && limit < pin.size {
            slog::warn!(core.logger, "the log grew so much during a snapshot transfer that the \
                peer may need another snapshot: if it does, raise Config::max_apply_lag";
                "peer" => core.node_of(to));
        }
        // The pin may have delayed a log compaction.
        let has_newer = pin.index < self.newest && !core.cache().snapshot_is_lost();
        self.compaction_due |= has_newer && core.is_leader();
        core.raw.mut_store().unpin_snapshot(to);
    }
}
