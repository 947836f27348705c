//! Keeps slow snapshots away from the leader (R41).
//!
//! `policy` asks `decide` or `decide_urgent` before each snapshot, and `leadership` asks
//! `choose_successor` on each tick. `Slow` goes from `No` to `Due`, `Taking` and `Resting`.
//!
//! A Store that applies nothing while it captures a large state declines a snapshot. The
//! node then reports to its leader that a slow snapshot is due, and takes it as a follower. Writes
//! do not wait for it there, because the leader replies to forwarded commands. A leader first
//! transfers leadership to a voter that reports no slow snapshot. Invariants:
//! - A leader begins at most one transfer for a snapshot.
//! - A follower begins only once its leader has had time to receive the report.
//! - A snapshot is postponed for at most [`WAIT_TIMEOUTS`], and only while the log is below twice
//!   its limit in bytes.
//! - If a peer needs the snapshot, the successor returns the leadership once it is taken.

use std::cmp::Reverse;

use super::{Snapshots, pins};
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::event::Purpose;
use crate::consensus::node::successor::is_good_choice;
use crate::types::{Index, Member, MemberRole, RaftId};

/// After this many election timeouts, a declined snapshot is taken even on a leader.
pub(crate) const WAIT_TIMEOUTS: u64 = 30;
/// As [`WAIT_TIMEOUTS`], for a resync. It is shorter because the target applies nothing meanwhile.
const RESYNC_TIMEOUTS: u64 = 3;
/// The time between two slow snapshots of a node, in election timeouts. Followers that took one
/// after the other would never be free to take over.
const REST_TIMEOUTS: u64 = 2;

/// How far this node is with a slow snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Slow {
    /// The Store has not declined the last snapshot.
    #[default]
    No,
    /// The Store has declined a snapshot at this tick.
    Due { since: u64, has_transferred: bool },
    /// The snapshot is being taken, or the Store has yet to apply the entries up to `backlog`.
    Taking { backlog: Index },
    /// No periodic snapshot begins before this tick.
    Resting { until: u64 },
}

/// Why a snapshot file is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// The snapshot cannot wait for a leadership transfer.
    FileNow,
    /// A caller has asked for the snapshot.
    Caller,
    /// A resync, whose target has paused its Store below this index.
    Resync(Index),
    /// This leader must send a snapshot to a peer.
    Peer,
}

/// What a node remembers about the snapshots that its Store may decline.
#[derive(Debug, Default)]
pub(super) struct Postponed {
    /// The need for the snapshot that the Store was last offered.
    offered: Option<Need>,
    /// The need for the snapshot that the Store has declined.
    pub(super) need: Option<Need>,
    /// The value of `least_for_peer` when this node last gave up leadership to take a snapshot for
    /// a peer. It does so only once for each value, or leadership could circle for ever.
    for_peer: Index,
}

/// What to do with a snapshot that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Ask the Store for the snapshot. The Store may decline.
    Offer,
    Wait,
    /// Take the snapshot, even if that blocks applies.
    Take,
}

impl Snapshots {
    pub(in crate::consensus::node) fn on_capture_declined(&mut self, core: &mut Core) {
        self.capturing = false;
        self.postponed.need = self.postponed.offered;
        self.set_slow(core, Slow::Due { since: core.tick, has_transferred: false });
    }

    /// The need of the callers that wait for a snapshot, if there are any.
    pub(super) fn need_of_callers(&self) -> Option<Need> {
        let resync = self.requests.iter().rfind(|(_, purpose, _)| *purpose == Purpose::Resync);
        let any = self.requests.first().map(|_| Need::Caller);
        resync.map(|(index, ..)| Need::Resync(*index)).or(any)
    }

    /// Decides about a periodic snapshot that is due above the one at `newest`.
    pub(super) fn decide(&self, core: &Core, newest: Index) -> Decision {
        let can_avoid_leading = core.member_role() == Some(MemberRole::Voter)
            && !core.is_sole_voter()
            && !times_a_silent_voter(core);
        let is_log_full = core.bytes_emitted_after(newest) / 2 >= self.log_limit(core);
        // If snapshots keep failing, each attempt would move the leadership.
        if !can_avoid_leading || is_log_full || !self.failure.is_empty() {
            return Decision::Take;
        }

        let is_for_resync = matches!(self.postponed.need, Some(Need::Resync(_)));
        let timeouts = if is_for_resync { RESYNC_TIMEOUTS } else { WAIT_TIMEOUTS };
        let longest = timeouts * core.limits.election_tick;
        match self.slow {
            Slow::Due { since, .. } if core.tick >= since + longest => Decision::Take,
            Slow::Due { since, has_transferred } if may_take(core, since, has_transferred) => {
                Decision::Take
            }
            Slow::Due { .. } | Slow::Taking { .. } => Decision::Wait,
            Slow::Resting { until } if core.tick < until => Decision::Wait,
            Slow::Resting { .. } | Slow::No => Decision::Offer,
        }
    }

    /// Decides about a snapshot that is not merely periodic: it has a `need`, or the log holds an
    /// entry that must be compacted soon. It is postponed only on a leader that can expect a
    /// successor, and on a follower whose Store has already declined it.
    pub(super) fn decide_urgent(
        &mut self,
        core: &Core,
        newest: Index,
        need: Option<Need>,
    ) -> Decision {
        let is_declined = matches!(self.slow, Slow::Due { .. });
        let is_repeated =
            need == Some(Need::Peer) && self.postponed.for_peer == least_for_peer(core);
        let may_wait = if core.is_leader() {
            may_rotate(core) && (is_declined || !is_repeated)
        } else {
            is_declined
        };

        // While the quorum waits for this snapshot, nothing is committed, so no successor may ever be
        // fit. If evicted entries are unreadable, that is assumed whenever a peer needs one (R28).
        let is_log_unreadable = core.cache().gone_through() > core.compacted();
        let is_pressing = core.starves_quorum() || (need == Some(Need::Peer) && is_log_unreadable);
        if !may_wait || is_pressing || need == Some(Need::FileNow) {
            return Decision::Take;
        }

        if is_declined {
            self.postponed.need = need;
        }
        self.decide(core, newest)
    }

    /// A snapshot or a checkpoint begins. Unless the Store may decline it, it is as slow as the last.
    pub(super) fn on_begun(&mut self, core: &mut Core, may_decline: bool, need: Option<Need>) {
        self.postponed.offered = need;
        self.postponed.need = None;
        let is_slow = !may_decline && !matches!(self.slow, Slow::No);
        let backlog = core.store.emitted;
        self.set_slow(core, if is_slow { Slow::Taking { backlog } } else { Slow::No });
    }

    /// No snapshot is due, for example because one has arrived from the leader.
    pub(super) fn on_not_due(&mut self, core: &mut Core) {
        if let Slow::Due { .. } = self.slow {
            self.postponed.need = None;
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
        let Slow::Due { has_transferred, .. } = &mut self.slow else { return None };
        if *has_transferred {
            return None;
        }

        // The lowest index that the successor's own snapshot may have; 0: any. If another voter
        // has, or will soon have, a snapshot for the peer, only a voter with such a snapshot may
        // take over.
        let mut least = 0;
        let is_for_peer = self.postponed.need == Some(Need::Peer);
        if is_for_peer && core.incoming_voters().iter().any(|id| will_serve_peer(core, *id)) {
            least = least_for_peer(core);
        }
        let accepts = |id| match self.postponed.need {
            // Neither the target may take over, nor a side that the operator has decided against.
            Some(Need::Resync(at)) => core.applied_by(id) >= Some(at) && !core.differs_from(id),
            Some(Need::FileNow | Need::Caller | Need::Peer) | None => {
                snapshot_of(core, id) >= least
            }
        };
        let best = successor(core, accepts)?;

        *has_transferred = true;
        if is_for_peer {
            self.postponed.for_peer = least_for_peer(core);
            // The successor sends its own snapshot, so this node need not take one for the peer.
            if least > 0 {
                self.postponed.need = None;
            }
        }
        Some(best)
    }

    fn set_slow(&mut self, core: &mut Core, slow: Slow) {
        self.slow = slow;
        core.store.slow_snapshot = matches!(slow, Slow::Due { .. } | Slow::Taking { .. })
            && !zoo::has(Bug::SlowSnapshotUnreported);
    }
}

/// Whether the members of this group do work that blocks their Stores one after another.
pub(in crate::consensus::node) fn has_rotation(core: &Core) -> bool {
    core.incoming_voters().len() >= 3
}

/// Whether it is worth waiting for this member to take over.
fn may_succeed(core: &Core, id: RaftId) -> bool {
    let is_other_voter = id != core.raft_id() && core.incoming_voters().contains(&id);
    is_other_voter && !core.peers[id].disk_low && !core.is_avoided(id)
}

/// Whether this leader can leave work that blocks its Store to its time as a follower.
fn may_rotate(core: &Core) -> bool {
    has_rotation(core) && core.incoming_voters().iter().any(|id| may_succeed(core, *id))
}

/// The best of the accepted voters that can take over now, so that this leader can take its
/// snapshot.
fn successor(core: &Core, accepts: impl Fn(RaftId) -> bool) -> Option<RaftId> {
    let may_transfer = core.is_established_leader() && !core.stopping && !core.is_joint();
    if !may_transfer || pins::must_keep_leading(core) {
        return None;
    }
    // The highest weight wins, then the newest snapshot, then the lowest raft id. The voter with
    // the newest snapshot can lead for the longest time before its own next one is due.
    let rank = |member: &Member| {
        let id = member.raft_id;
        let received = core.peers[id].report.as_ref()?;
        let is_fresh = core.tick - received.tick <= core.limits.heartbeat_tick;
        let rank = (member.leader_weight(), received.report.snapshot, Reverse(id));
        (is_fresh && accepts(id) && is_good_choice(core, id)).then_some(rank)
    };
    let (.., Reverse(best)) = core.members().iter().filter_map(rank).max()?;
    Some(best)
}

/// The index of the last membership change. A snapshot at or above it lists every member, so any
/// peer accepts it (H13).
fn least_for_peer(core: &Core) -> Index {
    core.membership.as_ref().map_or(0, |membership| membership.index)
}

fn snapshot_of(core: &Core, id: RaftId) -> Index {
    core.peers[id].report.as_ref().map_or(0, |received| received.report.snapshot)
}

/// Whether the previous leader takes a snapshot that suits any peer, or a voter has one.
fn will_serve_peer(core: &Core, id: RaftId) -> bool {
    let is_taking = id == core.election.followed.0 && core.peers[id].has_slow_snapshot();
    core.is_active(id) && (is_taking || snapshot_of(core, id) >= least_for_peer(core))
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
    if core.is_leader() {
        let has_failed = has_transferred && core.raw.raft.lead_transferee.is_none();
        return has_failed || zoo::has(Bug::SlowSnapshotOnLeader);
    }
    // The leader must first learn of this slow snapshot, or it might transfer leadership to this
    // node. It relies on an earlier report for one heartbeat interval, and a transfer takes time,
    // too.
    let notice = 2 * core.limits.heartbeat_tick + 2;
    // Only the local Store replies to the commands that this node appended while it led, so they
    // must be queued before the snapshot. They are, once an entry of the current term is.
    core.raw.raft.leader_id != 0
        && core.tick >= since.max(core.election.known_since) + notice
        && core.cache().term_at(core.store.emitted) == Some(core.term())
}
