//! Decides when a leader hashes a state that is slow to hash, which pauses all writes (R41).
//!
//! A *round* is one comparison of whole states. The Store of a leader may *decline* a round, and
//! `Leader::finish_round` then asks here whether the round must be repeated with the leader. So a
//! routine round of a slow state compares only the followers. No round transfers leadership.
//!
//! Invariants:
//! - The leader hashes only for a caller, to decide or clear a difference or a changed replay, for
//!   an upgraded database with other replies, or if it is overdue.
//! - A new difference is judged by a round of all members.

use super::verdict::Groups;
use crate::base::internal::Verdict;
use crate::consensus::node::core::Core;
use crate::consensus::node::snapshots::slow;
use crate::status::comparison::{Comparison, LeftOut};

/// A leader that has been left out for this many periods of `Checks::compare_every` takes part,
/// because every state must be compared (R33).
const LEFT_OUT_PERIODS: u64 = 2;

/// Whether the Store of this leader may leave a round to the followers. `left_out_since` is the
/// tick of the first round that it has declined since its last digest.
pub(super) fn may_decline(core: &Core, left_out_since: Option<u64>) -> bool {
    let is_overdue =
        left_out_since.zip(core.checks.compare_every).is_some_and(|(since, period)| {
            (core.tick - since) / LEFT_OUT_PERIODS >= core.config.ticks(period)
        });
    slow::has_rotation(core) && !is_overdue
}

/// Whether a round of the followers leaves a difference open that the leader's digest can settle.
pub(super) fn needs_leader(
    core: &Core,
    verdict: &Verdict,
    groups: &Groups,
    found: &Comparison,
) -> bool {
    if !verdict.explains(groups) {
        return true;
    }
    if !verdict.has_difference() || is_other_side_away(core, verdict, found) {
        return false;
    }

    // A follower in the leader's class stands in for the leader. Without such a follower, the
    // leader's side was not compared at all.
    let is_on_side = |own| groups.iter().flatten().any(|id| verdict.class_of(*id) == Some(own));
    let is_represented = verdict.class_of(core.raft_id()).is_some_and(is_on_side);
    // Only replies have differed so far, and the round has seen only one of the sides.
    let is_undecided = verdict.is_unconfirmed && groups.len() == 1 && !verdict.is_joined_by(groups);
    !is_represented || is_undecided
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
