//! Brings the members of a hosted group in line with those that the catalogue lists (R42, R44).
//!
//! The *catalogue* is the state of group 0, and the *placement* is what it wants of this group. A
//! *move* removes the replica `from` and adds the replica `to`. Either may be 0 for none, and a
//! move without `to` is a *removal*. `Changes::tick` calls `follow` on a leader.
//!
//! The catalogue gives each new replica of a group a higher raft id than all before. So a leader
//! whose node has applied only an older catalogue undoes nothing. Invariants:
//! - A raft id is admitted only if it is above every id that the group has ever had.
//! - A member is removed only if the catalogue has unlisted it, or as the end of a move.
//! - A move gives the vote of the old replica to the new one in one joint change, after the new one
//!   has caught up. The group never has fewer voters in between, nor two in a zone that had one.
//! - A move ends only after a comparison of the states, and removes no replica whose state may be
//!   the only right one, unless the operator has given that up (R49).
//! - A removal is undone only by an entry after which no leader follows the catalogue that ordered it.

use super::plan::{Plan, Planner, Verdict, may_promote};
use super::propose;
use super::target::Target;
use crate::base::pb;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::consensus::node::hosting::Placement;
use crate::consensus::node::leadership::Leadership;
use crate::consensus::node::reads::Reads;
use crate::consensus::node::roll_call::RollCall;
use crate::types::{Member, Membership, RaftId};

/// Proposes the next change towards the placement, and returns whether it has.
pub(super) fn follow(
    core: &mut Core,
    leadership: &mut Leadership,
    roll_call: &mut RollCall,
    reads: &mut Reads,
) -> bool {
    if is_reached(core) {
        return false;
    }

    // The members are those that the catalogue lists, so only the end of a move can remain.
    let is_listed = missing(core).is_none() && unlisted(core).count() == 0;
    let placement = &core.hosting.placement;
    // A cancelled removal is undone by an entry that raises `next_raft_id`. After that entry,
    // `is_reached` ignores the older placement that ordered the removal.
    if let Some(fence) = placement.fence()
        && is_listed
        && !core.is_released(placement.from)
    {
        // A later removal of the same replica needs a comparison of its own.
        core.soundness.forget_move_check();
        let change = pb::MembershipChange { upsert: Vec::new(), next_raft_id: fence };
        return propose(core, Plan::Record(change)).is_ok();
    }
    if is_listed && !may_end_move(core) {
        return false;
    }

    let change = |target: &mut Target| {
        if is_listed {
            return end_move(core, target);
        }
        for id in unlisted(core) {
            target.remove(id);
        }
        if let Some(new) = missing(core) {
            // The new replica of a move is promoted only together with the removal of the old one.
            let learner_only = new.raft_id == core.hosting.placement.to;
            target.admit(Member { learner_only, ..new.clone() });
        }
    };
    let verdict = Planner::new(core, roll_call).and_then(|planner| planner.plan_with(change));
    let proposed = match verdict {
        Ok(Verdict::RollCall) => {
            roll_call.send(core, reads);
            Ok(false)
        }
        Ok(Verdict::Append(plan)) => propose(core, plan).map(|()| true),
        Ok(Verdict::TransferFirst(mut to)) => {
            to.retain(|id| !core.is_avoided(*id));
            // Of equal voters the last one is chosen, so the preferred leader is sorted to the end.
            to.sort_by_key(|id| *id == core.hosting.placement.leader);
            leadership.force_transfer(core, &to).map(|()| false)
        }
        Ok(Verdict::Unchanged(_) | Verdict::Wait(_) | Verdict::Blocked(_)) | Err(_) => Ok(false),
    };
    proposed.unwrap_or_else(|error| {
        slog::debug!(core.logger, "cannot replace a replica yet"; "reason" => %error);
        false
    })
}

/// The new replica of the move, while it does not vote.
fn learner(core: &Core) -> Option<&Member> {
    let to = core.hosting.placement.to;
    core.members().iter().find(|m| m.raft_id == to && core.is_learner(to))
}

/// Whether the move may end now. Asks for the comparison of states that must come first.
fn may_end_move(core: &mut Core) -> bool {
    let Placement { from, to, is_cancelled, .. } = core.hosting.placement;
    match learner(core) {
        Some(_) if is_cancelled => return true,
        Some(new) if !may_promote(core, new) => return zoo::has(Bug::RemoveBeforeAdd),
        Some(_) | None => {}
    }

    // A leader that is to leave hands over first, and its successor then asks for the comparison.
    let hands_over = from == core.raft_id() && core.incoming_voters().len() > 1;
    let is_ordered = core.is_released(from);
    let is_spare = core.may_give_up(from) && (to != 0 || may_shrink(core, from));
    let may_leave = from == 0 || is_spare || is_ordered || zoo::has(Bug::LastCopyRemoved);
    may_leave && (hands_over || core.is_checked((from, to)))
}

/// Whether a replica may leave without a successor. It may not while the replicas differ, because
/// that would weaken one side. Nor may a working replica leave while another voter does not work,
/// which may have begun after the planner chose it. The planner then cancels the removal (R49).
fn may_shrink(core: &Core, from: RaftId) -> bool {
    let works = |id: &RaftId| core.is_active(*id) && !core.store_lags(*id);
    let is_needed = works(&from) && !core.incoming_voters().iter().all(works);
    !core.is_divided() && !is_needed
}

fn end_move(core: &Core, target: &mut Target) {
    let &Placement { from, to, is_cancelled, .. } = &core.hosting.placement;
    match learner(core) {
        Some(_) if is_cancelled => target.remove(to),
        Some(new) if may_promote(core, new) => {
            target.set_voter(new);
            target.remove(from);
        }
        Some(_) | None => target.remove(from),
    }
}

/// Whether there is no member to admit, to promote or to remove.
pub(in crate::consensus::node) fn is_reached(core: &Core) -> bool {
    let placement = &core.hosting.placement;
    // If the group has had a replica that this catalogue does not know yet, the catalogue is ignored.
    let is_current = |m: &&Membership| m.next_raft_id <= placement.next_raft_id;
    core.membership.as_ref().filter(is_current).is_none_or(|m| {
        placement.outcome(m).is_some() && missing(core).is_none() && unlisted(core).count() == 0
    })
}

/// The listed replica with the lowest raft id that the group has not admitted yet.
fn missing(core: &Core) -> Option<&Member> {
    let next = core.membership.as_ref()?.next_raft_id;
    core.hosting.placement.members.iter().filter(|m| m.raft_id >= next).min_by_key(|m| m.raft_id)
}

/// The members that the catalogue does not list.
fn unlisted(core: &Core) -> impl Iterator<Item = RaftId> {
    let is_unlisted = |id: &RaftId| core.hosting.placement.members.iter().all(|m| m.raft_id != *id);
    core.members().iter().map(|m| m.raft_id).filter(is_unlisted)
}
