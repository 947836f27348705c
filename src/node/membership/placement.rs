//! Brings the members of a hosted group in line with those that the catalogue lists (R42).
//!
//! The catalogue gives each new replica of a group a higher raft id than all before. So a leader
//! whose node has applied only an older catalogue undoes nothing. Invariants:
//! - A raft id is admitted only if it is above every id that the group has ever had.
//! - A member is removed only if the catalogue lists a later one, and not this one.

use super::catch_up::plan_now;
use super::propose;
use super::target::Target;
use crate::node::core::Core;
use crate::types::{Member, RaftId};

/// Admits the next listed replica as a learner, and removes the members that it replaces. Returns
/// whether a change was proposed.
pub(super) fn follow(core: &mut Core) -> bool {
    if is_reached(core) {
        return false;
    }
    let change = |target: &mut Target| {
        replaced(core).for_each(|id| target.remove(id));
        missing(core).into_iter().for_each(|member| target.admit(member.clone()));
    };
    let Some(plan) = plan_now(core, change) else { return false };
    propose(core, plan)
        .inspect_err(|e| slog::warn!(core.logger, "cannot replace a replica yet"; "reason" => %e))
        .is_ok()
}

/// Whether there is no member to admit or to remove.
pub(in crate::node) fn is_reached(core: &Core) -> bool {
    core.hosting.placement.is_empty() || (missing(core).is_none() && replaced(core).count() == 0)
}

fn missing(core: &Core) -> Option<&Member> {
    let next = core.membership.as_ref()?.next_raft_id;
    core.hosting.placement.iter().filter(|m| m.raft_id >= next).min_by_key(|m| m.raft_id)
}

fn replaced(core: &Core) -> impl Iterator<Item = RaftId> {
    let listed = || core.hosting.placement.iter().map(|m| m.raft_id);
    let is_replaced = move |id: &RaftId| listed().all(|l| l != *id) && listed().any(|l| l > *id);
    core.members().iter().map(|m| m.raft_id).filter(is_replaced)
}
