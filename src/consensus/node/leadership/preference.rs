//! Leader priority: moves leadership to the voter with the highest
//! [weight](crate::Member::leader_weight).
//!
//! Weights never delay the election timeout. A leader transfers leadership only to a heavier voter
//! that has been fit for a waiting period. The period doubles with each attempt, because a node may
//! fail only once it leads.

use crate::consensus::node::core::Core;
use crate::consensus::node::snapshots::pins;
use crate::consensus::node::successor::is_good_choice;
use crate::types::{Member, RaftId};

/// How long a voter with a higher weight must be able to take over before the leader first tries to
/// transfer leadership to it, in election timeouts.
const WAIT_TIMEOUTS: u64 = 5;
/// How many times the wait between attempts to transfer leadership by weight may double.
const MAX_DOUBLINGS: u32 = 6;
/// The wait between attempts to transfer leadership by weight is reset after this many election
/// timeouts without an attempt.
const RESET_TIMEOUTS: u64 = 1000;

/// The last attempt to transfer leadership by weight.
#[derive(Debug, Default)]
pub(super) struct Preference {
    target: RaftId,
    /// Consecutive attempts with this target.
    attempts: u32,
    tick: u64,
}

impl Preference {
    /// The voter to transfer leadership to now, if any. Decides once per election timeout.
    pub(super) fn choose(&mut self, core: &mut Core, transferring: bool) -> Option<RaftId> {
        let tick = core.tick;
        let timeout = core.limits.election_tick;

        // `followed.0` is the previous leader. If that was the target, and it has stepped down for
        // a slow snapshot, it has not failed as leader (R41).
        let took_over = core.is_new_leader() && core.election.followed.0 == self.target;
        if took_over && core.peers[self.target].has_slow_snapshot() {
            self.attempts = 0;
        }
        if !tick.is_multiple_of(timeout) {
            return None;
        }

        let heavier = heavier_voters(core).filter(|_| !transferring).unwrap_or_default();
        for (id, peer) in core.peers.iter_mut() {
            if heavier.iter().all(|(_, voter)| *voter != id) {
                peer.preferred_since = None;
            }
        }

        let is_recent = tick - self.tick < RESET_TIMEOUTS * timeout;
        let attempts = |id| if id == self.target && is_recent { self.attempts } else { 0 };
        let mut best: Option<(u32, RaftId)> = None;
        for (weight, id) in heavier {
            let since = *core.peers.entry(id).preferred_since.get_or_insert(tick);
            if tick - since >= (WAIT_TIMEOUTS << attempts(id)) * timeout {
                // The highest weight wins, and then the highest raft id.
                best = best.max(Some((weight, id)));
            }
        }
        let (_, target) = best?;

        for (_, peer) in core.peers.iter_mut() {
            peer.preferred_since = None;
        }
        *self = Self { target, attempts: MAX_DOUBLINGS.min(attempts(target) + 1), tick };
        Some(target)
    }
}

/// The weights and ids of the voters that can take over and have a higher leadership weight than
/// this leader. None if leadership must not be transferred now.
fn heavier_voters(core: &Core) -> Option<Vec<(u32, RaftId)>> {
    let may_transfer = core.is_leader() && !core.stopping && !pins::must_keep_leading(core);
    let m = core.membership.as_ref().filter(|m| may_transfer && !m.is_joint())?;
    let own = m.by_raft(core.raft_id())?.leader_weight();
    let better =
        |member: &&Member| member.leader_weight() > own && is_good_choice(core, member.raft_id);
    Some(m.members.iter().filter(better).map(|m| (m.leader_weight(), m.raft_id)).collect())
}
