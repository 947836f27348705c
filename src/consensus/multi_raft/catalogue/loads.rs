//! How many replicas and preferred leaders each node has, and the one rule that chooses a node for
//! a replica. New groups and the planner share that rule, or each would undo the other.

use std::collections::BTreeMap;

use super::Catalogue;
use super::records::Entry;
use crate::base::zoo::{self, Bug};
use crate::consensus::multi_raft::node_of;
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;
use crate::types::digest::mix;

/// What a node holds once the current moves have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) replicas: u64,
    /// The groups that prefer it as their leader.
    pub(crate) leaders: u64,
}

/// The loads of the nodes, by their raft ids in group 0. It holds no empty one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Loads {
    totals: BTreeMap<RaftId, Load>,
    kinds: BTreeMap<String, BTreeMap<RaftId, Load>>,
}

impl Loads {
    /// The load of one kind, or of all kinds together.
    pub(crate) fn of(&self, kind: Option<&str>, node: RaftId) -> Load {
        let nodes = kind.map_or(Some(&self.totals), |kind| self.kinds.get(kind));
        nodes.and_then(|nodes| nodes.get(&node)).copied().unwrap_or_default()
    }

    pub(crate) fn change(&mut self, kind: &str, node: RaftId, change: impl Fn(&mut Load)) {
        let of_kind = self.kinds.entry(kind.to_owned()).or_default();
        for nodes in [&mut self.totals, &mut *of_kind] {
            let load = nodes.entry(node).or_default();
            change(load);
            if *load == Load::default() {
                nodes.remove(&node);
            }
        }
        if of_kind.is_empty() {
            self.kinds.remove(kind);
        }
    }

    /// Applies `change` to each number that counts this group.
    pub(super) fn count(&mut self, entry: &Entry, change: impl Fn(&mut u64)) {
        for replica in entry.staying() {
            self.change(&entry.kind, node_of(replica), |load| change(&mut load.replicas));
        }
        if entry.leader != 0 {
            self.change(&entry.kind, node_of(entry.leader), |load| change(&mut load.leaders));
        }
    }
}

impl Catalogue {
    /// How many of these replicas or nodes are in the zone of `node`.
    pub(crate) fn zone_mates(&self, node: RaftId, others: &[RaftId]) -> usize {
        let zone = self.zone_of(node);
        let counts =
            |other: &&RaftId| self.zone_of(**other) == zone && !zoo::has(Bug::ZonesIgnored);
        others.iter().filter(counts).count()
    }

    /// The best of these nodes that has the kind, for a replica beside the `staying` ones: in the
    /// zone with the fewest of them, and then with the fewest replicas of the kind, and of all
    /// kinds. Each group breaks ties differently, so that no nodes share all their groups.
    pub(crate) fn best_node(
        &self,
        loads: &Loads,
        (group, kind): (GroupId, &str),
        staying: &[RaftId],
        candidates: impl Iterator<Item = RaftId>,
    ) -> Option<RaftId> {
        let is_free = |node: &RaftId| staying.iter().all(|replica| node_of(*replica) != *node);
        candidates.filter(|node| is_free(node) && !self.lacks(*node, kind)).min_by_key(|node| {
            // The tuple is compared from left to right. Its last part is a hash that breaks ties.
            let replicas = [Some(kind), None].map(|kind| loads.of(kind, *node).replicas);
            (self.zone_mates(*node, staying), replicas, mix(mix(0, group), *node))
        })
    }
}
