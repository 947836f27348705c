//! The replicas that are not sound, as their nodes report them (R49).

use std::collections::BTreeSet;

use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

/// A replica is sound if it is in none of these sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flaws {
    /// It is starting, or its Store restores a snapshot or hangs. That may pass by itself.
    pub(crate) unready: BTreeSet<(GroupId, RaftId)>,
    /// It has stopped with an error.
    pub(crate) failed: BTreeSet<(GroupId, RaftId)>,
    /// Its state differs from that of the majority.
    pub(crate) differing: BTreeSet<(GroupId, RaftId)>,
    /// The groups whose replicas differ, and have no majority. Each of them may be the right one.
    pub(crate) disputed: BTreeSet<GroupId>,
}

impl Flaws {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn is_sound(&self, group: GroupId, replica: RaftId) -> bool {
        !self.unready.contains(&(group, replica)) && !self.is_broken(group, replica)
    }

    /// Whether only an operator can make this replica sound.
    pub(crate) fn is_broken(&self, group: GroupId, replica: RaftId) -> bool {
        self.failed.contains(&(group, replica)) || self.differing.contains(&(group, replica))
    }

    /// Whether the state of this replica may be the only right one, because the majority can be wrong.
    pub(crate) fn is_irreplaceable(&self, group: GroupId, replica: RaftId) -> bool {
        self.disputed.contains(&group) || self.differing.contains(&(group, replica))
    }

    pub(crate) fn has_difference(&self, group: GroupId) -> bool {
        let mut differing = self.differing.range((group, 0)..=(group, RaftId::MAX));
        self.disputed.contains(&group) || differing.next().is_some()
    }
}
