//! The snapshot policy: decides when to take a snapshot or a checkpoint.
//!
//! One is taken when the log has grown enough, the disk is nearly full, the last attempt failed,
//! the newest snapshot is lost, or a peer or a caller needs one. At most one is taken at a time.
//!
//! `Node::poll` calls `maybe_capture`. A *checkpoint* lets a durable Store sync its own state, and
//! writes no file. So it serves only to compact the log: whenever there is a `Need` for a file, a
//! snapshot is taken. A snapshot that is due may still wait for a better time, which `slow`
//! decides.

use super::slow::{Decision, Need};
use super::{RETRY_TIMEOUTS, Snapshots, compaction, pins};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::{Effect, Job};
use crate::types::{Index, Position};

/// The minimum time between two snapshots that are taken because the disk is nearly full or the
/// last one failed, in election timeouts.
const PRESSURE_TIMEOUTS: u64 = 60;

/// Each member lowers its snapshot thresholds by a different fraction, below `1 / STAGGER`, so that
/// members rarely take snapshots at the same time.
const STAGGER: u64 = 5;

/// The earliest tick for each reason to take a snapshot.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The earliest tick for a snapshot after a failure, unless a caller requests one.
    pub(super) retry_after: u64,
    /// The earliest tick to replace a lost snapshot. A disk that loses every snapshot would keep
    /// the Store busy.
    replace_after: u64,
    /// The earliest tick for a snapshot to free disk space. Such a snapshot may not help, and it
    /// keeps the Store busy.
    pub(super) pressure_after: u64,
    /// The earliest tick for a periodic snapshot. After a snapshot was taken for a peer, the next
    /// one waits, so that the transfer can begin and pin its file (R24).
    pub(super) periodic_after: u64,
    /// Among many groups: a snapshot had to wait because too many others were being written, and
    /// may now begin in the next poll. Its first attempt has advanced the ticks above, so they do
    /// not apply.
    has_permit: bool,
}

impl Snapshots {
    /// The driver has put the capture off, and has now reserved a permit for it.
    pub(in crate::consensus::node) fn on_capture_permit(&mut self) {
        self.capturing = false;
        self.schedule.has_permit = true;
    }

    /// Asks the Store for a snapshot or a checkpoint if one is due.
    pub(in crate::consensus::node) fn maybe_capture(&mut self, core: &mut Core) {
        self.answer_requests(core);
        self.delete_unrecorded(core);

        let tick = core.tick;
        let emitted = core.store.emitted;
        let has_permit = std::mem::take(&mut self.schedule.has_permit);
        let requested = !self.requests.is_empty();
        let paused = tick < self.schedule.retry_after && !requested;
        // If every snapshot fails, a checkpoint between two attempts still compacts the log.
        let checkpoints_between = core.store.syncs && !self.checkpoint.was_last;
        if self.capturing || self.unrecorded.is_some() || (paused && !checkpoints_between) {
            return;
        }

        // Ask nothing of a Store whose disk is full: a database may write even to begin a snapshot.
        if core.disk.is_store_full() {
            return self.refuse_requests("the disk of the Store is full: free some space");
        }
        // The old snapshot and the log are the only way back to the results that callers got (R57).
        if core.soundness.is_checking_replay() {
            return;
        }
        if core.keeps_history() {
            self.refuse_lasting();
            if self.requests.is_empty() {
                return self.on_not_due(core);
            }
        }

        let newest = self.newest.max(core.compacted());
        let pressed = self.is_under_pressure(core);
        let due = self.is_periodic_due(core, newest) || (pressed && emitted > newest);

        // Besides the periodic ones, a snapshot is needed to replace a lost file, or for a peer.
        let lost = core.cache().snapshot_is_lost();
        let replaces = lost && !paused && tick >= self.schedule.replace_after && emitted >= newest;
        // If the newest snapshot is up to date, take no other for a peer: at the same index, it
        // would be just as unusable for that peer (H13).
        let current = || core.cache().snapshot_meta().is_some_and(|m| m.position.index >= emitted);
        // `take_wanted` clears the engine's request. A pause skips the call, so the request stays.
        let wanted =
            !paused && core.cache().take_wanted() && core.is_leader() && !lost && !current();
        let resumes = has_permit && emitted >= newest && (lost || !current());
        let need = if replaces || resumes {
            Some(Need::FileNow)
        } else {
            // If the Store has declined a snapshot, the need for it is remembered. So it is still
            // taken after this node has given up leadership, or the caller has gone.
            let need = self.need_of_callers().or(wanted.then_some(Need::Peer));
            need.or(self.postponed.need)
        };

        // Index 1 is the bootstrap entry. It holds no commands, so it never needs a snapshot.
        if core.store.installing.is_some() || emitted < 2 || !(due || need.is_some()) {
            return self.on_not_due(core);
        }
        self.capture(core, newest, pressed, need);
    }

    /// Begins the snapshot or the checkpoint that is due, unless `slow` postpones it. `newest` is
    /// the index of the last one, and `pressed` is the result of `is_under_pressure`.
    #[cold]
    fn capture(&mut self, core: &mut Core, newest: Index, pressed: bool, need: Option<Need>) {
        let Some(position) = position(core) else { return };
        let decision = match need {
            _ if pressed || core.store.syncs => Decision::Take,
            None if !is_urgent(core, newest) => self.decide(core, newest),
            _ => self.decide_urgent(core, newest, need),
        };
        let Some(membership) = core.membership.as_ref().filter(|_| decision != Decision::Wait)
        else {
            return;
        };

        let may_decline = decision == Decision::Offer;
        self.checkpoint.was_last = core.store.syncs && need.is_none();
        let job = if self.checkpoint.was_last {
            Job::Sync { position }
        } else {
            Job::Capture { position, membership: Box::new(membership.clone()), may_decline }
        };

        self.capturing = true;
        self.on_begun(core, may_decline, need);
        if pressed {
            self.schedule.pressure_after = core.after_timeouts(PRESSURE_TIMEOUTS);
        }
        if core.cache().snapshot_is_lost() {
            self.schedule.replace_after = core.after_timeouts(RETRY_TIMEOUTS);
        }

        self.delete_old_snapshots(core);
        core.soundness.on_capture(position.index);
        core.sessions.save_for_snapshot(position.index);
        core.queue_for_store(Effect::Store(job));
    }

    /// Whether an early snapshot would help. On a nearly full disk it allows a log compaction, if
    /// it fits. After a failure it clears the health problem before the next periodic snapshot.
    fn is_under_pressure(&self, core: &Core) -> bool {
        let helps = if core.disk.is_low() {
            core.disk.space.free > self.newest_size || core.store.syncs
        } else {
            !self.failure.is_empty() && !core.store.syncs
        };
        // A checkpoint is cheap. So it ignores `pressure_after` once the log has grown by an eighth
        // of the disk reserve.
        let has_grown = || {
            let bytes = core.bytes_emitted_after(self.newest.max(core.compacted()));
            core.store.syncs
                && bytes > core.config.disk_reserve / 8
                && !self.checkpoint.is_file_in_use(core)
        };
        helps && (core.tick >= self.schedule.pressure_after || has_grown())
    }

    /// Whether a periodic snapshot or checkpoint is due above the one at `newest`.
    fn is_periodic_due(&self, core: &Core, newest: Index) -> bool {
        let grown = core.store.emitted > newest
            && (is_urgent(core, newest) || self.has_grown_enough(core, newest));
        if !core.store.syncs {
            // While a snapshot is pinned, another one would take space and free none of the log.
            let is_time = core.tick >= self.schedule.periodic_after;
            return grown && is_time && pins::files(core).next().is_none();
        }
        // A checkpoint deletes snapshot files, including one that a crash has left behind.
        let has_file = core.cache().snapshot_meta().is_some() || self.newest.max(1) < newest;
        (grown || has_file || !self.failure.is_empty()) && !self.checkpoint.is_file_in_use(core)
    }

    /// Whether the log above the snapshot at `newest` has reached a threshold.
    fn has_grown_enough(&self, core: &Core, newest: Index) -> bool {
        // No member's threshold is below half of the limit, and that test is much cheaper.
        let reaches = |grown, limit| grown >= limit / 2 && grown >= staggered(core, limit);
        let limit = self.log_limit(core);
        let at_most = core.bytes_emitted_after(newest) + core.overhead.held();
        reaches(core.store.emitted.saturating_sub(newest), core.config.snapshot_entries)
            || (at_most >= limit / 2
                && reaches(core.log_bytes_between(newest, core.store.emitted), limit))
    }

    /// The bytes of log after which a periodic snapshot or checkpoint is due.
    pub(super) fn log_limit(&self, core: &Core) -> u64 {
        if core.store.syncs {
            // A checkpoint costs less than a snapshot, so it is taken after a quarter of the bytes.
            core.config.snapshot_bytes / 4
        } else {
            // A large state is captured again only after the log has grown by as much.
            core.config.snapshot_bytes.max(self.newest_size)
        }
    }
}

/// Whether the log above the snapshot at `newest` holds an entry that must be compacted soon.
fn is_urgent(core: &Core, newest: Index) -> bool {
    compaction::last_to_drop(core, core.store.emitted) > newest
}

/// The position of a snapshot that is queued for the Store now.
fn position(core: &Core) -> Option<Position> {
    let mut index = core.store.emitted;
    if zoo::has(Bug::SnapshotIndexLow) {
        index = index.saturating_sub(1);
    }
    if zoo::has(Bug::SnapshotIndexHigh) {
        index += 1;
    }
    Some(Position { index, term: core.cache().term_at(index)? })
}

/// Lowers a threshold according to this node's rank among the members, so that a quorum is rarely
/// busy with snapshots at the same time. The periods differ, not only their phases, so members that
/// have a snapshot at the same index, as after a transfer, drift apart again.
///
/// With three members, the thresholds are 15/15, 14/15 and 13/15 of the configured one.
fn staggered(core: &Core, threshold: u64) -> u64 {
    let members = core.members();
    let Some(rank) = members.iter().position(|m| m.raft_id == core.raft_id()) else {
        return threshold;
    };
    threshold - threshold / (STAGGER * members.len() as u64) * rank as u64
}
