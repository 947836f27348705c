//! Compares a state that is slow to hash in two rounds, so that no leader hashes it (R41).
//!
//! The first round compares the followers. The leader then transfers leadership to one of them, and
//! is compared with the others in the second round. The new leader counts as equal to a member that
//! it has equalled in the first one.
//!
//! Invariants:
//! - The leader hashes only for a caller, to decide or clear a difference, or if it is overdue.
//! - A new difference is judged at one index: by a quorum of equal followers, or else by a round of
//!   all members. Two of three voters can only be found equal while the third leads, and the replica
//!   that differs must not take over.

use super::verdict::Groups;
use super::wire;
use crate::base::internal::{Turn, TurnEnd, Verdict};
use crate::call::reply::Reply;
use crate::consensus::node::core::Core;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::snapshots::slow::{self, WAIT_TIMEOUTS};
use crate::consensus::node::soundness::Check;
use crate::error::Error;
use crate::status::comparison::{Comparison, LeftOut};
use crate::types::{RaftId, Term};

/// What follows a round without the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// The result counts as it is.
    Conclude,
    HandOver,
    /// A quorum has shown a new difference, and the side of the leader is still unknown.
    ConcludeAndHandOver,
    /// A round in which the leader takes part.
    Repeat,
}

/// A round without the leader that has finished.
pub(super) struct Partial<'a> {
    pub(super) groups: &'a Groups,
    pub(super) has_callers: bool,
    pub(super) is_urgent: bool,
    /// It was the second round of the previous leader.
    pub(super) is_second: bool,
    /// See [`is_other_side_away`].
    pub(super) is_one_sided: bool,
    /// The leader has been left out for too long.
    pub(super) is_overdue: bool,
}

impl Partial<'_> {
    pub(super) fn next(&self, core: &Core, verdict: &Verdict) -> Next {
        let Self { groups, has_callers, is_urgent, is_second, is_one_sided, is_overdue } = *self;
        // While a difference is known, each new leader compares, so the leadership would circle.
        let concerns_leader = !is_one_sided
            && verdict.is_unconfirmed
            && groups.len() == 1
            && !verdict.is_joined_by(groups);
        let is_for_move = matches!(core.soundness.check, Check::Running(_));
        let is_unplaced =
            verdict.has_difference() && verdict.class_of(core.raft_id()).is_none() && !is_urgent;
        let is_routine = (!verdict.has_findings() || is_unplaced) && !is_for_move && !is_second;
        let equal = groups.first().filter(|group| group.len() > 1);
        let may_lead = |id: &RaftId| slow::may_succeed(core, *id);
        let has_successor = equal.is_some_and(|group| group.iter().any(may_lead))
            && !slow::times_a_silent_voter(core);
        let is_unsettled =
            !is_one_sided && is_urgent && verdict.has_difference() && groups.concat().len() < 2;
        let is_owed = is_overdue && is_routine && equal.is_some();
        let is_new = !verdict.explains(groups);
        if is_new
            && has_successor
            && !is_second
            && equal.is_some_and(|g| is_follower_quorum(core, g))
        {
            Next::ConcludeAndHandOver
        } else if is_new {
            Next::Repeat
        } else if has_successor && (has_callers || concerns_leader || is_routine) {
            Next::HandOver
        } else if has_callers || concerns_leader || is_unsettled || is_owed {
            Next::Repeat
        } else {
            Next::Conclude
        }
    }
}

/// Whether the Store of this leader may leave a round to the followers. Without a possible
/// successor, only its own digest can clear a difference.
pub(super) fn may_decline(core: &Core) -> bool {
    slow::may_take_turns(core) || (slow::has_turns(core) && !core.soundness.has_difference())
}

/// Whether a round has reached only the leader's side of a difference. The digest of the leader could
/// then neither confirm nor clear it. `Leader::conclude` arranges a round for when a member is back.
pub(super) fn is_other_side_away(core: &Core, verdict: &Verdict, found: &Comparison) -> bool {
    let Some(own) = verdict.class_of(core.raft_id()) else { return false };
    core.members().iter().filter(|member| member.has_joined()).all(|member| {
        let id = member.raft_id;
        (verdict.class_of(id) == Some(own) && verdict.replay_of(id).is_none())
            || found.left_out.contains(&(member.node_id, LeftOut::Unreachable))
    })
}

/// Whether these equal members are a quorum without the leader, which has computed no digest.
pub(super) fn is_follower_quorum(core: &Core, group: &[RaftId]) -> bool {
    core.is_quorum(|id| id != core.raft_id() && group.contains(&id))
}

/// The turn of this node, from the end of its first round until the result of the second.
#[derive(Debug)]
pub(super) struct OwnTurn {
    pub(super) turn: Turn,
    pub(super) callers: Vec<Reply<Comparison>>,
    /// The members of `Turn::equal`.
    equal: Vec<RaftId>,
    term: Term,
    deadline: u64,
    has_transferred: bool,
}

impl OwnTurn {
    pub(super) fn new(
        core: &Core,
        turn: Turn,
        equal: Vec<RaftId>,
        callers: Vec<Reply<Comparison>>,
    ) -> Self {
        let deadline = core.after_timeouts(WAIT_TIMEOUTS);
        Self { turn, callers, equal, term: core.term(), deadline, has_transferred: false }
    }

    /// The voter to transfer leadership to now. It chooses one only once.
    pub(super) fn choose_successor(&mut self, core: &Core) -> Option<RaftId> {
        let accepts = |id| !self.has_transferred && self.equal.contains(&id);
        slow::successor(core, accepts).inspect(|_| self.has_transferred = true)
    }

    /// Whether this node still leads, and no longer expects a successor.
    pub(super) fn has_failed(&self, core: &Core) -> bool {
        let is_over = self.has_transferred || core.tick >= self.deadline;
        core.is_leader() && is_over && core.raw.raft.lead_transferee.is_none()
    }

    /// Whether no direct successor will finish the comparison.
    pub(super) fn is_lost(&self, core: &Core) -> bool {
        let has_no_leader =
            core.raw.raft.leader_id == 0 && core.leader_ticks() > core.limits.election_tick;
        let last_term = self.term + u64::from(!core.is_leader());
        core.term() > last_term || has_no_leader || core.stopping
    }

    /// Answers the callers. Without a result they ask the current leader again.
    pub(super) fn end(self, core: &Core, end: TurnEnd, answers: &mut Vec<Effect>) {
        let result = end.result.map(wire::from_message);
        for caller in self.callers {
            match result.clone() {
                Some(result) => answers.push(Effect::Compared(caller, Box::new(result))),
                None => caller.send(Err(Error::NotLeader { leader: core.leader() })),
            }
        }
    }
}
