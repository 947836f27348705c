//! The quorums of the catalogue and of the groups, according to a survey (R62).
//!
//! A *survey* asks all nodes about their replicas. This file rates each voter from the answers, and
//! builds a `Quorum`, which can say whether a node may stop (`cluster::may_stop`), and how many
//! voters are *spare*, so that they may fail.

use std::collections::BTreeSet;

use super::{Reports, blocking_node};
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::Entry;
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::pulses::Readiness;
use crate::groups::recent::{Lapses, Surveyed};
use crate::groups::shared::GroupsState;
use crate::status::quorum::{Fitness, Quorum, Voter};
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;

const CATALOGUE: GroupId = 0;

/// Collects the *lapses* from the reports: the replicas that are behind or stuck, the nodes that
/// run, and the links that are broken.
pub(super) fn lapses_in(catalogue: &Catalogue, reports: &Reports) -> Lapses {
    let mut lapses = Lapses::default();
    for (node, report) in reports {
        let unheard = report.silent.iter().filter(|other| reports.contains_key(*other));
        lapses.broken.extend(unheard.map(|other| (*node, *other)));

        let rows = report.rows.iter().filter(|(group, row)| {
            let own = catalogue.group(**group).and_then(|entry| entry.replica_on(*node));
            own.is_some_and(|own| row.is_of(own))
        });
        for (group, row) in rows.chain(report.catalogue.iter().map(|row| (&CATALOGUE, row))) {
            let lagging = row.lagging.iter().filter_map(|id| Some(catalogue.node(*id)?.raft_id));
            let behind = lagging.chain(row.is_behind.then_some(*node));
            lapses.behind.extend(behind.map(|node| (*group, node)));

            let waiting = (row.waits_for != 0).then(|| catalogue.group(*group)).flatten();
            let blocker = waiting.and_then(|entry| blocking_node(entry, reports));
            lapses.blocked.extend(blocker.map(|node| (*group, node)));

            // `is_stuck` is also set for a Store that does not open. Only a replica that runs
            // reports that it is behind, so the two flags together mean that a running Store hangs.
            let hangs = row.is_stuck && row.is_behind && !row.has_failed;
            if hangs {
                lapses.hanging.insert((*group, *node));
            }
            if row.is_stuck || row.has_failed {
                lapses.stuck.insert((*group, *node));
            }
        }
    }

    let is_heard = |node: &RaftId| {
        reports.is_empty() || reports.values().any(|report| !report.silent.contains(node))
    };
    lapses.running = catalogue.nodes().map(|node| node.raft_id).filter(is_heard).collect();
    lapses
}

/// Limits the spare voters in the health of this node to what the weakest group tolerates.
pub(in crate::groups) fn limit_spare(shared: &GroupsState, surveyed: &Surveyed) {
    let quorums = Quorums::new(shared, surveyed);
    let spare = |entry: &Entry| entry.is_visible().then(|| quorums.of_group(entry).spare());
    let least = shared.catalogue.read().entries().filter_map(spare).min();
    shared.root.replica.set_groups_spare(least);
}

/// A survey, and what the pulses have shown since.
pub(in crate::groups) struct Quorums<'a> {
    surveyed: &'a Surveyed,
    /// The nodes that have answered, and are neither silent, stopping nor full by now.
    ready: BTreeSet<RaftId>,
    /// The nodes that have answered, and are full.
    full: BTreeSet<RaftId>,
}

impl<'a> Quorums<'a> {
    pub(in crate::groups) fn new(shared: &GroupsState, surveyed: &'a Surveyed) -> Self {
        let nodes_with = |readiness: Readiness| -> BTreeSet<RaftId> {
            let nodes = surveyed.nodes.iter().copied();
            nodes.filter(|node| shared.hub.readiness(*node) == Some(readiness)).collect()
        };
        Self { surveyed, ready: nodes_with(Readiness::Ready), full: nodes_with(Readiness::Full) }
    }

    pub(in crate::groups) fn of_group(&self, entry: &Entry) -> Quorum<'a> {
        self.of_entry(entry, &self.surveyed.lapses.behind)
    }

    /// The quorum of a group as it will be when no replica is behind.
    pub(in crate::groups) fn once_caught_up(&self, entry: &Entry) -> Quorum<'a> {
        self.of_entry(entry, &BTreeSet::new())
    }

    fn of_entry(&self, entry: &Entry, behind: &BTreeSet<(GroupId, RaftId)>) -> Quorum<'a> {
        // A configuration with the new replica of a move is in force only once that votes.
        let votes = |id| !entry.awaits(id) || entry.moving.as_ref().is_some_and(|m| m.to == id);
        let is_sound = |id| votes(id) && self.surveyed.is_sound(entry.id, id);
        self.quorum(entry.id, &entry.configurations(), behind, is_sound)
    }

    pub(in crate::groups) fn of_catalogue(
        &self,
        halves: &[Vec<RaftId>],
        differing: &[RaftId],
    ) -> Quorum<'a> {
        self.quorum(CATALOGUE, halves, &self.surveyed.lapses.behind, |id| !differing.contains(&id))
    }

    /// Rates each voter of a group. `halves` has two lists of voters during a joint change.
    fn quorum(
        &self,
        group: GroupId,
        halves: &[Vec<RaftId>],
        behind: &BTreeSet<(GroupId, RaftId)>,
        is_sound: impl Fn(RaftId) -> bool,
    ) -> Quorum<'a> {
        let Lapses { hanging, stuck, running, broken, .. } = &self.surveyed.lapses;
        let voter = |id: &RaftId| {
            let node = node_of(*id);
            let fitness = if hanging.contains(&(group, node)) {
                Fitness::Hanging
            } else if !running.contains(&node) || stuck.contains(&(group, node)) {
                Fitness::Down
            } else if behind.contains(&(group, node)) {
                Fitness::Doubtful
            } else if self.ready.contains(&node) && is_sound(*id) {
                Fitness::Fit
            } else if self.full.contains(&node) && is_sound(*id) {
                Fitness::Full
            } else {
                Fitness::Doubtful
            };
            Voter { node, fitness }
        };

        let halves = halves.iter().filter(|half| !half.is_empty());
        Quorum { halves: halves.map(|half| half.iter().map(voter).collect()).collect(), broken }
    }
}
