//! Keeps slow snapshots away from the leader (R41).
//!
//! A Store that applies nothing while it captures a large state declines a periodic snapshot. The
//! node then reports to its leader that a slow snapshot is due, and takes it as a follower. Writes
//! do not wait for it there, because the leader replies to forwarded commands. A leader first
//! transfers leadership to a voter that reports no slow snapshot. Invariants:
//! - A leader begins at most one transfer for a snapshot.
//! - A follower begins only once its leader has had time to receive the report.
//! - A snapshot is postponed for at most [`WAIT_TIMEOUTS`], and only while the log is below twice
//!   its limit in bytes. Only a periodic one is postponed.

use std::cmp::Reverse;

use super::{Snapshots, pins};
use crate::base::protocol::VITALS;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::successor::is_good_choice;
use crate::types::{Index, Member, MemberRole, RaftId};

/// After this many election timeouts, a declined snapshot is taken even on a leader.
pub(crate) const WAIT_TIMEOUTS: u64 = 30;
/// The time between two slow snapshots of a node, in election timeouts. Followers that took one
/// after the other would never be free to take over.
const REST_TIMEOUTS: u64 = 2;

/// How far this node is with a slow snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Slow {
    /// The Store has not declined the last periodic snapshot.
    #[default]
    No,
    /// The Store has declined a snapshot at this tick.
    Due { since: u64, has_transferred: bool },
    /// The snapshot is being taken, or the Store has yet to apply the entries up to `backlog`.
    Taking { backlog: Index },
    /// No periodic snapshot begins before this tick.
    Resting { until: u64 },
}

/// What to do with a periodic snapshot that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// Ask the Store for it. The Store may decline.
    Offer,
    Wait,
    Take,
}

impl Snapshots {
    pub(in crate::consensus::node) fn on_capture_declined(&mut self, core: &mut Core) {
        self.capturing = false;
        self.set_slow(core, Slow::Due { since: core.tick, has_transferred: false });
    }

    /// Decides about a periodic snapshot that is due above the one at `newest`.
    pub(super) fn turn(&self, core: &Core, newest: Index) -> Turn {
        let can_avoid_leading = core.protocol() >= VITALS
            && core.member_role() == Some(MemberRole::Voter)
            && !core.is_sole_voter()
            && !times_a_silent_voter(core);
        let is_log_full = core.bytes_emitted_after(newest) / 2 >= self.log_limit(core);
        // If snapshots keep failing, each attempt would move the leadership.
        if !can_avoid_leading || is_log_full || !self.failure.is_empty() {
            return Turn::Take;
        }
        match self.slow {
            Slow::Due { since, has_transferred } if may_take(core, since, has_transferred) => {
                Turn::Take
            }
            Slow::Due { .. } | Slow::Taking { .. } => Turn::Wait,
            Slow::Resting { until } if core.tick < until => Turn::Wait,
            Slow::Resting { .. } | Slow::No => Turn::Offer,
        }
    }

    /// A snapshot or a checkpoint begins. Unless the Store may decline it, it is as slow as the last.
    pub(super) fn on_begun(&mut self, core: &mut Core, may_decline: bool) {
        let is_slow = !may_decline && !matches!(self.slow, Slow::No);
        let backlog = core.store.emitted;
        self.set_slow(core, if is_slow { Slow::Taking { backlog } } else { Slow::No });
    }

    /// No snapshot is due, for example because one has arrived from the leader.
    pub(super) fn on_not_due(&mut self, core: &mut Core) {
        if let Slow::Due { .. } = self.slow {
            self.set_slow(core, Slow::Resting { until: 0 });
        }
    }

    /// Ends a slow snapshot once the Store has caught up. Called on each tick.
    pub(super) fn track_slow(&mut self, core: &mut Core) {
        let Slow::Taking { backlog } = &mut self.slow else { return };
        if self.capturing {
            *backlog = core.store.emitted;
        } else if core.store.applied >= *backlog {
            self.set_slow(core, Slow::Resting { until: core.after_timeouts(REST_TIMEOUTS) });
        }
    }

    /// The voter to which this leader must now transfer leadership, if any.
    pub(in crate::consensus::node) fn choose_successor(&mut self, core: &Core) -> Option<RaftId> {
        let Slow::Due { has_transferred: tried @ false, .. } = &mut self.slow else { return None };
        let may_transfer = core.is_established_leader() && !core.stopping && !core.is_joint();
        if !may_transfer || pins::must_keep_leading(core) {
            return None;
        }
        // The voter with the newest snapshot can lead for the longest time.
        let rank = |member: &Member| {
            let (id, received) = (member.raft_id, core.peers[member.raft_id].report.as_ref()?);
            let is_fresh = core.tick - received.tick <= core.limits.heartbeat_tick;
            let rank = (member.leader_weight(), received.report.snapshot, Reverse(id));
            (is_fresh && is_good_choice(core, id)).then_some(rank)
        };
        let (.., Reverse(best)) = core.members().iter().filter_map(rank).max()?;
        *tried = true;
        Some(best)
    }

    fn set_slow(&mut self, core: &mut Core, slow: Slow) {
        self.slow = slow;
        core.store.slow_snapshot = matches!(slow, Slow::Due { .. } | Slow::Taking { .. })
            && !zoo::has(Bug::SlowSnapshotUnreported);
    }
}

/// Whether this leader may have to remove a voter. A new leader would count its silence from zero,
/// so with regular transfers `Config::remove_dead_after` would never pass.
fn times_a_silent_voter(core: &Core) -> bool {
    core.is_leader()
        && core.limits.remove_dead_after.is_some()
        && core.incoming_voters().iter().any(|voter| !core.is_active(*voter))
}

/// Whether to take a snapshot that the Store has declined at the tick `since`.
fn may_take(core: &Core, since: u64, has_transferred: bool) -> bool {
    if core.tick >= since + WAIT_TIMEOUTS * core.limits.election_tick {
        return true;
    }
    if core.is_leader() {
        let has_failed = has_transferred && core.raw.raft.lead_transferee.is_none();
        return has_failed || zoo::has(Bug::SlowSnapshotOnLeader);
    }
    // A leader trusts a report for one heartbeat interval, and its transfer takes time, too.
    let notice = 2 * core.limits.heartbeat_tick + 2;
    // Only the local Store replies to the commands that this node appended while it led. An entry
    // of the current term follows all of them.
    core.raw.raft.leader_id != 0
        && core.tick >= since.max(core.election.known_since) + notice
        && core.cache().term_at(core.store.emitted) == Some(core.term())
}
