//! The nodes and groups around the catalogue and the planner, and the checks P1 and P4 to P6.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::consensus::multi_raft::catalogue::records::{
    Choice, Command, Create, Entry, Moved, NodeRecord, Nodes, Plan, Voting, Zone,
};
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::planner::{self, Condition, Reason, Situation, Step};
use crate::storage::log::shared::GroupId;
use crate::testing::crash_states::Counts;
use crate::types::{NodeId, RaftId};

/// A cluster that has not come to rest after this many plans never will.
const MAX_ROUNDS: usize = 5_000;

pub(super) struct Model {
    pub(super) catalogue: Catalogue,
    pub(super) situation: Situation,
    /// The node id of each member of group 0.
    pub(super) members: BTreeMap<RaftId, NodeId>,
    pub(super) zones: u64,
    pub(super) max_moves: usize,
    pub(super) counts: Counts,
    /// The nodes that the planner has moved each group off, since the last event.
    pub(super) left: BTreeSet<(GroupId, RaftId)>,
    pub(super) slowest_plan: Duration,
    /// The groups whose Stores have failed, so that no move of them ends.
    pub(super) poisoned: BTreeSet<GroupId>,
    /// A plan that the catalogue has followed, as a deposed planner would propose it again.
    stale: Option<Plan>,
    /// The new replicas of wiped nodes, which do not vote yet.
    empty: Vec<Voting>,
    /// The voters that their groups have yet to remove.
    lost: Vec<Choice>,
}

impl Model {
    pub(super) fn new(zones: u64, max_moves: usize) -> Self {
        let situation = Situation { max_replicas: 20_000, ..Situation::default() };
        let (catalogue, members, counts, left, slowest_plan, poisoned, stale, empty, lost) =
            Default::default();
        Self {
            catalogue,
            situation,
            members,
            zones,
            max_moves,
            counts,
            left,
            slowest_plan,
            poisoned,
            stale,
            empty,
            lost,
        }
    }

    /// Returns the groups that have changed.
    pub(super) fn apply(&mut self, command: Command) -> Vec<GroupId> {
        let mut changed = Vec::new();
        _ = self.catalogue.apply(command, &mut changed);
        changed
    }

    pub(super) fn zone_of(&self, node: RaftId) -> u64 {
        self.catalogue.node_id_of(node) % self.zones
    }

    pub(super) fn add_node(&mut self) {
        self.join(self.members.values().max().map_or(1, |last| last + 1), 0);
    }

    /// Replaces the directory of a node by an empty one, if the catalogue allows that.
    pub(super) fn wipe(&mut self, node: RaftId) {
        if self.catalogue.stranded_by(node, |_, other| self.situation.hears(other)).is_empty() {
            self.join(self.members[&node], node);
        }
    }

    fn join(&mut self, id: NodeId, instead_of: RaftId) {
        let raft_id = self.members.keys().max().map_or(1, |last| last + 1);
        self.members.remove(&instead_of);
        self.members.insert(raft_id, id);
        self.situation.nodes.remove(&instead_of);
        self.situation.nodes.insert(raft_id, Condition::Steady);
        let record = |(raft_id, id): (&RaftId, &NodeId)| NodeRecord {
            raft_id: *raft_id,
            node_id: *id,
            ..NodeRecord::default()
        };
        let nodes = self.members.iter().map(record).collect();
        let changed = self.apply(Command::Nodes(Nodes { membership: raft_id, nodes }));
        changed.into_iter().for_each(|group| self.note_empty(group));
        self.apply(Command::Zone(Zone { node: raft_id, zone: format!("z{}", id % self.zones) }));
    }

    fn note_empty(&mut self, group: GroupId) {
        let Some(entry) = self.catalogue.group(group) else { return };
        let empty = entry.replicas.iter().filter(|id| entry.awaits(**id) && !entry.moves(**id));
        self.empty.extend(empty.map(|replica| Voting { group, replica: *replica }));
        self.lost.extend(entry.lost.iter().map(|replica| Choice { group, replica: *replica }));
    }

    pub(super) fn create(&mut self, kind: &str) {
        let name = format!("tenant-{:08}", self.catalogue.last_group());
        let silent = self.members.keys().copied().filter(|n| !self.situation.hears(*n)).collect();
        let create = Create { kind: kind.into(), name, replicas: 3, silent, ..Create::default() };
        self.apply(Command::Create(Create { max_replicas: 20_000, ..create }));
    }

    /// Whether more than a third of the nodes are silent. A drained one does not count.
    pub(super) fn is_outage(&self) -> bool {
        let nodes = self.nodes_that_count();
        3 * nodes.iter().filter(|node| !self.situation.hears(**node)).count() > nodes.len()
    }

    fn nodes_that_count(&self) -> Vec<RaftId> {
        let holds = |node: &NodeRecord| self.catalogue.loads().of(None, node.raft_id).replicas > 0;
        self.catalogue.nodes().filter(|n| n.is_active() || holds(n)).map(|n| n.raft_id).collect()
    }

    /// Whether this group can change its members.
    pub(super) fn has_quorum(&self, entry: &Entry) -> bool {
        let voters = || entry.replicas.iter().filter(|id| !entry.awaits(**id));
        let heard = voters().filter(|id| self.situation.hears(**id)).count();
        2 * heard > voters().count() + entry.lost.len() && !self.poisoned.contains(&entry.id)
    }

    /// Plans once, and ends the moves that can end and for which `ends` returns true. Returns whether
    /// anything has happened.
    pub(super) fn round(&mut self, mut ends: impl FnMut() -> bool) -> bool {
        let stuck = self.catalogue.moving().map(|entry| entry.id);
        self.situation.overdue = stuck.filter(|id| self.poisoned.contains(id)).collect();
        let (began, version) = (Instant::now(), self.catalogue.version());
        let steps = planner::plan(&self.catalogue, &self.situation, self.max_moves);
        self.slowest_plan = self.slowest_plan.max(began.elapsed());
        let is_silent = |node: &RaftId| self.situation.of(*node) == Condition::Silent;
        let (is_outage, is_unsteady) =
            (self.is_outage(), self.nodes_that_count().iter().any(is_silent));
        // The repair of a group that was moving when its node was lost comes later than that event.
        if steps.steps.iter().any(|step| step.reason == Reason::Repair) {
            self.left.clear();
        }
        steps.steps.iter().for_each(|step| self.check(step, is_outage, is_unsteady));
        if let Some(plan) = steps.command(&self.catalogue) {
            let (moves, before) = (plan.moves.len() + plan.repairs.len(), self.movable().len());
            assert!(moves == 0 || before + moves <= self.max_moves, "P6: {before} + {moves} moves");
            self.counts.add("plans", 1);
            self.apply(Command::Plan(plan.clone()));
            if let Some(stale) = self.stale.replace(plan) {
                assert!(
                    self.apply(Command::Plan(stale)).is_empty(),
                    "P6: a stale plan is followed"
                );
                self.counts.add("refused plans", 1);
            }
        }
        for report in self.movable().into_iter().filter(|_| ends()) {
            let replicas = self.catalogue.group(report.group).map(|e| e.replicas.clone());
            for reporter in replicas.unwrap_or_default() {
                self.apply(Command::Moved(Moved { reporter, ..report }));
            }
            self.note_empty(report.group);
        }
        for lost in std::mem::take(&mut self.lost) {
            match self.catalogue.group(lost.group).is_some_and(|entry| self.has_quorum(entry)) {
                true => drop(self.apply(Command::Purged(lost))),
                false => self.lost.push(lost),
            }
        }
        for voting in std::mem::take(&mut self.empty) {
            let has_quorum = self.catalogue.group(voting.group).is_some_and(|e| self.has_quorum(e));
            match has_quorum && self.situation.hears(voting.replica) {
                true => drop(self.apply(Command::Voting(voting))),
                false => self.empty.push(voting),
            }
        }
        self.catalogue.version() != version
    }

    /// The reports of the moves that can end.
    fn movable(&self) -> Vec<Moved> {
        let report = |entry: &Entry| {
            let m = entry.moving.as_deref().filter(|_| self.has_quorum(entry))?;
            let (from, to, is_done) = (m.from, m.to, !m.is_cancelled);
            let can_end = to == 0 || m.is_cancelled || self.situation.hears(to);
            let next_raft_id = entry.next_raft_id();
            can_end.then_some(Moved {
                group: entry.id,
                reporter: 0,
                from,
                to,
                is_done,
                next_raft_id,
            })
        };
        self.catalogue.moving().filter_map(report).collect()
    }

    fn check(&mut self, step: &Step, is_outage: bool, is_unsteady: bool) {
        let is_pinned = self.catalogue.group(step.group).is_some_and(|entry| entry.is_pinned);
        assert!(step.reason != Reason::Repair || !is_outage, "P5: {step:?} in an outage");
        let is_optional = step.reason >= Reason::Zones;
        assert!(!is_optional || !(is_outage || is_unsteady), "P5: {step:?} beside a silent node");
        assert!(!is_optional || !is_pinned, "P5: {step:?} of a pinned group");
        match step.reason {
            Reason::Cancel => self.counts.add("cancelled moves", 1),
            Reason::Leaders => self.counts.add("changed leaders", 1),
            Reason::Repair | Reason::Drain | Reason::Count | Reason::Zones | Reason::Replicas => {
                self.counts.add("moves", 1);
                let is_undone = self.left.contains(&(step.group, step.to));
                assert!(!is_undone, "P4: {step:?} undoes an earlier step");
                let is_move = step.from != 0 && step.to != 0;
                self.left.extend(is_move.then_some((step.group, node_of(step.from))));
            }
        }
    }

    pub(super) fn settle(&mut self) {
        let is_at_rest = (0..MAX_ROUNDS).any(|_| !self.round(|| true));
        assert!(is_at_rest, "P1: the planner never stops");
        let stuck = self.catalogue.moving().find(|entry| self.has_quorum(entry));
        assert!(stuck.is_none(), "P1: {stuck:?} moves for ever");
    }
}
