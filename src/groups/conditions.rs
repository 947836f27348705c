//! Turns the pulses of the nodes into the conditions that the planner works with. A *pulse* is the
//! sign of life that each node sends to every other one on each tick (R43).
//!
//! Every node tracks the conditions, so that a new leader of the catalogue knows how long a node
//! has been silent. Time advances by a fixed amount with each update, and not by the clock, so that
//! a pause of this process does not make other nodes count as lost (H15).
//!
//! `steering` calls `update` and `age` periodically, and passes the results to the planner. Besides
//! the conditions, these are the moves that are *overdue* because they take long, and the nodes
//! that a group *shuns* because its last new replica was broken there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use crate::base::lock::lock;
use crate::consensus::multi_raft::planner::Condition;
use crate::consensus::multi_raft::pulses::Readiness;
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

/// How long a node must be heard to count as steady, and be silent to count as lost.
///
/// A node also counts as full for `repair_after` after its disk was last full. Otherwise each
/// replica that leaves the node would make room for another one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    pub(super) steady_after: Duration,
    pub(super) repair_after: Duration,
}

/// What the pulses of one node have shown so far.
#[derive(Clone, Copy, Debug, Default)]
struct Watched {
    is_heard: bool,
    /// For how long the node has been heard, or silent.
    lasted: Duration,
    /// For how much longer the node counts as full.
    full_for: Option<Duration>,
}

/// The members of group 0, and the moves in progress.
#[derive(Debug, Default)]
pub(super) struct Conditions {
    nodes: Mutex<BTreeMap<RaftId, (Watched, Condition)>>,
    /// For how much longer each move may run before it is overdue, by its group and newest replica.
    moves: Mutex<BTreeMap<(GroupId, RaftId), Duration>>,
    /// For how much longer a group gets no replica on a node, because its last one there has failed.
    shunned: Mutex<BTreeMap<(GroupId, RaftId), Duration>>,
}

impl Conditions {
    /// Records the readiness of each member, None if it is silent, after this time has passed.
    pub(super) fn update(
        &self,
        members: impl Iterator<Item = (RaftId, Option<Readiness>)>,
        passed: Duration,
        Patience { steady_after, repair_after }: Patience,
    ) {
        let mut all = lock(&self.nodes);
        let next = |(node, readiness): (RaftId, Option<Readiness>)| {
            let before = all.get(&node).map(|(watched, _)| *watched).unwrap_or_default();
            let is_heard = readiness.is_some_and(|readiness| readiness != Readiness::Stopping);
            let lasted =
                if is_heard == before.is_heard { before.lasted + passed } else { Duration::ZERO };
            let full_for = match readiness == Some(Readiness::Full) {
                true => Some(repair_after),
                false => before.full_for.and_then(|left| left.checked_sub(passed)),
            };

            let condition = if !is_heard && lasted >= repair_after {
                Condition::Lost
            } else if !is_heard {
                Condition::Silent
            } else if full_for.is_some() {
                Condition::Full
            } else if lasted < steady_after {
                Condition::Fresh
            } else {
                Condition::Steady
            };
            (node, (Watched { is_heard, lasted, full_for }, condition))
        };
        *all = members.map(next).collect();

        // A node that restarts may come back with a fix, so its silence ends the shunning.
        lock(&self.shunned).retain(|(_, node), left| {
            *left = left.saturating_sub(passed);
            !left.is_zero() && all.get(node).is_some_and(|(watched, _)| watched.is_heard)
        });
    }

    /// Keeps new replicas of this group off this node for a time, because one has failed there.
    pub(super) fn shun(&self, group: GroupId, node: RaftId, time: Duration) {
        lock(&self.shunned).insert((group, node), time);
    }

    pub(super) fn shunned(&self) -> BTreeSet<(GroupId, RaftId)> {
        lock(&self.shunned).keys().copied().collect()
    }

    /// Records the moves in progress after this time has passed. Each may take as long as `allowed`.
    pub(super) fn age(
        &self,
        moves: impl Iterator<Item = (GroupId, RaftId)>,
        passed: Duration,
        allowed: Duration,
    ) {
        let mut all = lock(&self.moves);
        *all = moves
            .map(|id| (id, all.get(&id).map_or(allowed, |left| left.saturating_sub(passed))))
            .collect();
    }

    pub(super) fn overdue(&self) -> BTreeSet<GroupId> {
        lock(&self.moves)
            .iter()
            .filter(|(_, left)| left.is_zero())
            .map(|((group, _), _)| *group)
            .collect()
    }

    pub(super) fn get(&self) -> BTreeMap<RaftId, Condition> {
        lock(&self.nodes).iter().map(|(node, (_, condition))| (*node, *condition)).collect()
    }
}

#[test]
fn a_node_is_lost_and_steady_only_after_a_time_and_stays_full_for_one() {
    use Condition::{Fresh, Full, Lost, Silent, Steady};
    let (conditions, second) = (Conditions::default(), Duration::from_secs(1));
    let patience = Patience { steady_after: second, repair_after: second * 2 };
    let (ready, full) = (Some(Readiness::Ready), Some(Readiness::Full));
    let seen =
        [ready, ready, full, ready, ready, ready, Some(Readiness::Stopping), None, None, ready];
    let found = seen.map(|readiness| {
        conditions.update([(1, readiness)].into_iter(), second, patience);
        conditions.get()[&1]
    });
    assert_eq!(found, [Fresh, Steady, Full, Full, Full, Steady, Silent, Silent, Lost, Fresh]);
}
