//! Sums up the replay checks of all replicas for group 0, which decides for the node (R57).
//!
//! After a start, each replica replays its log, and checks that the Store gives the same replies as
//! before. The node is not ready while a check runs (`Checking`), or if a replay has changed a
//! reply and a quorum can show that (`Opposed`). The event loop calls `report_replays`.

use std::collections::BTreeSet;

use super::MultiRaft;
use crate::consensus::node::Node;
use crate::status::comparison::ReplayHold;
use crate::storage::log::shared::GroupId;

/// The replicas with each [`ReplayHold`].
#[derive(Debug, Default)]
pub(super) struct Replays {
    checking: BTreeSet<GroupId>,
    opposed: BTreeSet<GroupId>,
}

impl Replays {
    pub(super) fn set(&mut self, group: GroupId, hold: Option<ReplayHold>) {
        self.checking.remove(&group);
        self.opposed.remove(&group);
        match hold {
            Some(ReplayHold::Checking) => _ = self.checking.insert(group),
            Some(ReplayHold::Opposed) => _ = self.opposed.insert(group),
            None => {}
        }
    }
}

impl MultiRaft {
    /// Reports the replays to group 0, and takes its count of the nodes. `is_loading`: further
    /// replicas are about to start.
    pub(crate) fn report_replays(&mut self, root: &mut Node, is_loading: bool) {
        let Replays { checking, opposed } = &self.replays;
        let hold = if opposed.is_empty() {
            (is_loading || !checking.is_empty()).then_some(ReplayHold::Checking)
        } else {
            Some(ReplayHold::Opposed)
        };
        root.set_replay_hold(hold);

        let are_many = root.has_many_opposed_nodes();
        if std::mem::replace(&mut self.common.has_many_opposed_nodes, are_many) == are_many {
            return;
        }
        // The health of a replica whose group differs depends on that flag. A sleeping replica
        // would keep its old health, so it gets a step.
        for slot in self.slots.values_mut().filter(|slot| slot.replica.node().is_divided()) {
            self.queue.push(slot);
        }
    }
}
