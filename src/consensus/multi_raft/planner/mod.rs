//! The planner: a pure function from the catalogue and the conditions of the nodes to the next moves
//! (R45). The leader of the catalogue proposes its result.
//!
//! Its order: repair, drain, the number of replicas, zones, equal replicas, equal leaders.
//! Invariants:
//! - It orders one step for each group, and none for a group without a quorum that is heard.
//! - It repairs nothing while more than a third of the nodes are silent, and balances nothing while
//!   any node is silent or has just come.
//! - It gives up no replica that differs, and no sound one in place of another that is not (R49).
//! - A step for zones or balance makes the placement strictly more even, and never worsens an
//!   earlier aim. So no step undoes another, and a cluster comes to rest.
//!
//! `groups::steering` calls `plan`. A *move* adds a replica, removes one, or does both, and the
//! raft id 0 stands for no replica or node. A *repair* replaces a replica on a lost node, and a
//! *drain* empties a node at the operator's request. A replica is *sound* if it is heard, votes,
//! and has none of the `Flaws`.

mod balance;
mod flaws;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::catalogue::Catalogue;
use super::catalogue::loads::Loads;
use super::catalogue::records::{Choice, Entry, Order, Plan};
use super::node_of;
use crate::base::zoo::{self, Bug};
use crate::storage::log::shared::GroupId;
use crate::types::RaftId;
pub(crate) use flaws::Flaws;

/// The most moves at a time. Those for zones and balance may take half, so a repair need not wait.
pub(crate) const MAX_MOVES: usize = 256;
/// A node with this many overdue moves to it gets no further one.
const MAX_OVERDUE: usize = 64;

/// What the planner's node knows about a node. The variants are ordered from best to worst, and the
/// code compares them: a node is heard if its condition is less than `Silent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    /// It has been heard for a while.
    Steady,
    /// It has just started, or come back.
    Fresh,
    /// It is heard. Its disk is nearly full, or was a short time ago.
    Full,
    Silent,
    /// It has been silent for so long that its replicas are replaced.
    Lost,
}

/// The input of the planner beside the catalogue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Situation {
    /// By raft id in group 0. A node that is missing is silent.
    pub(crate) nodes: BTreeMap<RaftId, Condition>,
    /// The most replicas that a node may get.
    pub(crate) max_replicas: u64,
    /// The groups whose move takes long: their state is large, or a Store hangs.
    pub(crate) overdue: BTreeSet<GroupId>,
    pub(crate) flaws: Flaws,
    /// The nodes on which a new replica of a group has recently failed.
    pub(crate) shunned: BTreeSet<(GroupId, RaftId)>,
}

impl Situation {
    /// The condition of the node of this replica.
    pub(crate) fn of(&self, replica: RaftId) -> Condition {
        self.nodes.get(&node_of(replica)).copied().unwrap_or(Condition::Silent)
    }

    pub(crate) fn hears(&self, replica: RaftId) -> bool {
        self.of(replica) < Condition::Silent
    }

    /// Whether this replica is heard, has restored its state, and is not known to differ.
    pub(crate) fn is_sound(&self, entry: &Entry, replica: RaftId) -> bool {
        self.hears(replica) && !entry.awaits(replica) && self.flaws.is_sound(entry.id, replica)
    }

    /// Whether this replica is sound, and another voter is not. The group then does not remove it
    /// without a successor.
    fn outlasts_another(&self, entry: &Entry, replica: RaftId) -> bool {
        let is_unsound = |id| !entry.awaits(id) && !self.is_sound(entry, id);
        self.is_sound(entry, replica) && entry.staying().any(is_unsound)
    }

    fn count_sound(&self, entry: &Entry) -> usize {
        entry.staying().filter(|id| self.is_sound(entry, *id)).count()
    }

    /// Whether the group refuses the removal that has begun, which holds up its repair.
    fn blocks_removal(&self, entry: &Entry) -> bool {
        entry.moving.as_ref().is_some_and(|moving| moving.to == 0 && !moving.is_cancelled)
            && (self.flaws.has_difference(entry.id)
                || self.outlasts_another(entry, entry.leaving()))
    }

    /// Whether a majority of the voters of this group runs, not counting the replica `without`.
    /// With 0, all replicas count.
    fn has_quorum(&self, entry: &Entry, without: RaftId) -> bool {
        let voters = || entry.replicas.iter().filter(|id| **id != without && !entry.awaits(**id));
        let runs =
            |id: &&RaftId| self.hears(**id) && !self.flaws.failed.contains(&(entry.id, **id));
        2 * voters().filter(runs).count() > voters().count() + entry.lost.len()
    }
}

/// Why a step is taken, from the most urgent on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// The new replica of a move has failed, or is on a node that is lost, full or draining. Or the
    /// old one has turned out to differ, or to be needed.
    Cancel,
    /// A replica is on a lost node, or a new one is on a node that lacks its kind.
    Repair,
    Drain,
    /// The group has too few replicas, or too many.
    Count,
    Zones,
    Replicas,
    /// Only the preferred leader changes.
    Leaders,
}

/// One step for one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) group: GroupId,
    /// The replica that leaves, or is no longer preferred; 0: none.
    pub(crate) from: RaftId,
    /// The node that gets a replica, or the replica that is now preferred; 0: none.
    pub(crate) to: RaftId,
    pub(crate) reason: Reason,
}

/// Why steps are not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Obstacle {
    NoQuorum,
    /// The replica that would leave may have the only right state.
    Differs,
    /// A sound replica would leave, and one that is not would stay.
    Unsound,
    /// No node can take the replica.
    NoNode,
    /// More than a third of the nodes are silent.
    ManySilent,
    /// A move is overdue, so it no longer counts against the limit.
    Overdue,
    /// A node gets nothing because of its disk. It names no groups.
    Full,
    /// Zones and balance wait until all nodes are steady.
    Unsteady,
}

/// The result of the planner.
#[derive(Debug, Default)]
pub(crate) struct Steps {
    pub(crate) steps: Vec<Step>,
    /// The groups that wait for each obstacle. [`Obstacle::Unsteady`] names none.
    pub(crate) waiting: BTreeMap<Obstacle, Vec<GroupId>>,
}

impl Steps {
    /// The command for the catalogue that they were planned for. None if there is nothing to do.
    pub(crate) fn command(&self, catalogue: &Catalogue) -> Option<Plan> {
        let mut plan = Plan { epoch: catalogue.epoch(), ..Plan::default() };
        for &Step { group, from, to, reason } in &self.steps {
            if reason == Reason::Cancel {
                plan.cancels.push(Choice { group, replica: from });
            } else if reason == Reason::Leaders {
                plan.leaders.push(Choice { group, replica: to });
            } else if reason == Reason::Repair {
                plan.repairs.push(Order { group, from, to });
            } else {
                plan.moves.push(Order { group, from, to });
            }
        }
        (!self.steps.is_empty()).then_some(plan)
    }
}

/// The next steps, such that at most `max_moves` moves run.
pub(crate) fn plan(catalogue: &Catalogue, situation: &Situation, max_moves: usize) -> Steps {
    let of_kind = |(group, node): &(_, RaftId)| Some((&*catalogue.group(*group)?.kind, *node));
    let mut planner = Planner {
        catalogue,
        situation,
        loads: catalogue.loads().clone(),
        touched: BTreeSet::new(),
        running: 0,
        clogged: Vec::new(),
        doubted: situation.shunned.iter().filter_map(of_kind).collect(),
        out: Steps::default(),
    };

    // A drained node may be switched off.
    let matters = |node: &RaftId| {
        catalogue.active().any(|active| active == *node)
            || catalogue.loads().of(None, *node).replicas > 0
    };
    let nodes = catalogue.nodes().map(|node| node.raft_id).filter(matters);
    let nodes: Vec<Condition> = nodes.map(|node| planner.condition(node)).collect();
    let silent = nodes.iter().filter(|node| **node >= Condition::Silent).count();
    let is_outage = 3 * silent > nodes.len() && !zoo::has(Bug::RashRepair);

    planner.review_moves(is_outage);
    if nodes.contains(&Condition::Full) {
        planner.out.waiting.insert(Obstacle::Full, Vec::new());
    }
    planner.mend(is_outage, max_moves);

    let is_unsteady = |node: &Condition| matches!(node, Condition::Fresh | Condition::Silent);
    if is_outage || (nodes.iter().any(is_unsteady) && !zoo::has(Bug::RashBalance)) {
        planner.out.waiting.insert(Obstacle::Unsteady, Vec::new());
    } else {
        planner.balance(max_moves / 2);
    }
    planner.out
}

struct Planner<'a> {
    catalogue: &'a Catalogue,
    situation: &'a Situation,
    /// With the steps so far.
    loads: Loads,
    /// The groups that have a step.
    touched: BTreeSet<GroupId>,
    /// The moves that can make progress, with the new ones.
    running: usize,
    /// The nodes with so many overdue moves that they get no further one.
    clogged: Vec<RaftId>,
    /// The nodes on which a new replica of a kind has recently failed. Only a group that needs a
    /// replica, and has no other node, goes there.
    doubted: BTreeSet<(&'a str, RaftId)>,
    out: Steps,
}

impl<'a> Planner<'a> {
    /// A node whose zone is unknown has just come, whatever its pulses show.
    fn condition(&self, node: RaftId) -> Condition {
        let is_known = self.catalogue.nodes().any(|n| n.raft_id == node && n.zone.is_some());
        self.situation.of(node).max(if is_known { Condition::Steady } else { Condition::Silent })
    }

    /// The nodes that can take a replica now.
    fn targets(&self) -> Vec<RaftId> {
        let is_fit =
            |n: &RaftId| self.condition(*n) <= Condition::Fresh && !self.clogged.contains(n);
        self.catalogue.active().filter(is_fit).collect()
    }

    fn has_room(&self, node: RaftId) -> bool {
        self.loads.of(None, node).replicas < self.situation.max_replicas
    }

    /// Counts the moves that run, and cancels those that would not end, or would be moved again. A
    /// move that is stuck must not keep other groups from being repaired, nor its own.
    fn review_moves(&mut self, is_outage: bool) {
        let situation = self.situation;
        let active: BTreeSet<_> = self.catalogue.active().collect();
        let mut overdue: BTreeMap<RaftId, usize> = BTreeMap::new();
        for entry in self.catalogue.moving() {
            let is_open = |to: &RaftId| entry.awaits(*to) && entry.leaving() != *to;
            let new = entry.moving.as_ref().map(|moving| moving.to).filter(is_open);
            let is_overdue =
                situation.overdue.contains(&entry.id) && !zoo::has(Bug::StuckMovesCount);
            if !situation.has_quorum(entry, 0) {
                self.wait(Obstacle::NoQuorum, entry);
            } else if is_overdue {
                self.wait(Obstacle::Overdue, entry);
                *overdue.entry(new.map_or(0, node_of)).or_default() += 1;
            } else if new.is_none_or(|to| situation.hears(to)) {
                self.running += 1;
            }

            let is_lost = |id: RaftId| situation.of(id) == Condition::Lost;
            let is_overdue = is_overdue && !is_outage;
            // A group has one move at a time. So an overdue move off a node that works keeps the
            // group from replacing a replica on a lost node.
            let delays_repair =
                is_overdue && situation.hears(entry.leaving()) && entry.staying().any(is_lost);
            // The operator may have ordered the move of a pinned group.
            let from = Some(entry.leaving()).filter(|from| *from != 0 && !entry.is_pinned);
            let is_blocked = from.is_some_and(|id| situation.flaws.is_irreplaceable(entry.id, id));
            let is_unfit = |to: &RaftId| {
                let is_unwell = is_lost(*to) || situation.of(*to) == Condition::Full;
                let is_broken =
                    situation.flaws.is_broken(entry.id, *to) && !zoo::has(Bug::FailedMoveStays);
                let is_inactive = !active.contains(&node_of(*to));
                (is_unwell || is_broken || is_blocked || delays_repair || is_inactive)
                    && !zoo::has(Bug::MoveForEver)
            };

            // A cancellation names the new replica in `from`, or 0 for a removal.
            let cancel = |from| Step { group: entry.id, from, to: 0, reason: Reason::Cancel };
            self.out.steps.extend(new.filter(is_unfit).map(cancel));
            if situation.blocks_removal(entry) {
                self.out.steps.push(cancel(0));
            }
        }

        overdue.retain(|_, count| *count >= MAX_OVERDUE);
        self.clogged = overdue.into_keys().collect();
    }

    /// Repairs groups, drains nodes, and gives each group its number of replicas.
    fn mend(&mut self, is_outage: bool, max_moves: usize) {
        let active = self.catalogue.active().collect();
        let targets = self.targets();
        let mut needs = Vec::new();
        for entry in self.catalogue.entries().filter(|e| e.is_visible() && e.moving.is_none()) {
            match self.need(entry, &active, is_outage) {
                Ok(need) => needs.extend(need.map(|(reason, from)| (reason, entry, from))),
                Err(obstacle) => self.wait(obstacle, entry),
            }
        }

        // The groups with the fewest replicas that are heard come first.
        let heard = |entry: &Entry| entry.staying().filter(|id| self.situation.hears(*id)).count();
        needs.sort_by_cached_key(|(reason, entry, _)| (heard(entry), *reason));
        for (reason, entry, from) in needs {
            if self.running >= max_moves && !zoo::has(Bug::MovesUnbounded) {
                return;
            }

            // A group with too many replicas only removes one, so `to` is 0 below.
            let is_surplus = entry.replicas.len() > entry.wanted as usize;
            // If a drained replica and one that is not sound can both go, the latter goes first.
            let yields = self.situation.outlasts_another(entry, from)
                && self.situation.count_sound(entry) > entry.wanted as usize;
            let from = if is_surplus && (from == 0 || yields) { self.surplus(entry) } else { from };
            let to = if is_surplus { Some(0) } else { self.replacement(entry, from, &targets) };

            match (self.objection(entry, from, is_surplus), to) {
                (Some(obstacle), _) => self.wait(obstacle, entry),
                (None, Some(to)) => self.order(entry, from, to, reason),
                (None, None) => self.wait(Obstacle::NoNode, entry),
            }
        }
    }

    /// Why the replica `from` must not leave now. `is_surplus`: it gets no successor.
    fn objection(&self, entry: &Entry, from: RaftId, is_surplus: bool) -> Option<Obstacle> {
        let situation = self.situation;
        let flaws = &situation.flaws;
        let sound = situation.count_sound(entry);
        let is_needed = situation.is_sound(entry, from) && sound <= entry.wanted as usize;

        if !is_surplus {
            let is_irreplaceable = from != 0 && flaws.is_irreplaceable(entry.id, from);
            return is_irreplaceable.then_some(Obstacle::Differs);
        }
        if flaws.has_difference(entry.id) {
            return Some(Obstacle::Differs);
        }
        if !situation.has_quorum(entry, from) {
            return Some(Obstacle::NoQuorum);
        }
        is_needed.then_some(Obstacle::Unsound)
    }

    /// Why a group needs a move, and which replica must leave, or 0.
    fn need(
        &self,
        entry: &Entry,
        active: &BTreeSet<RaftId>,
        is_outage: bool,
    ) -> Result<Option<(Reason, RaftId)>, Obstacle> {
        let find = |wanted: &dyn Fn(RaftId) -> bool| entry.staying().find(|id| wanted(*id));
        // A voter stays on such a node, because it has a state and runs again after an upgrade.
        let cannot_start = |id| entry.awaits(id) && self.catalogue.lacks(node_of(id), &entry.kind);
        let lost = find(&|id| self.situation.of(id) == Condition::Lost);
        let lost = lost.or_else(|| find(&cannot_start));
        let drained = find(&|id| !active.contains(&node_of(id)));

        let count = entry.replicas.len();
        let wanted = entry.wanted as usize;
        // Which replica is spare shows only once all vote.
        let is_filling = find(&|id| entry.awaits(id) && self.situation.hears(id)).is_some();
        let is_miscounted = (count > wanted && !is_filling) || count < wanted.min(active.len());

        let need = match (lost, drained) {
            (Some(lost), _) if !is_outage => (Reason::Repair, lost),
            (_, Some(drained)) => (Reason::Drain, drained),
            (Some(_), None) => return Err(Obstacle::ManySilent),
            (None, None) if is_miscounted => (Reason::Count, 0),
            (None, None) => return Ok(None),
        };
        if !self.situation.has_quorum(entry, 0) {
            return Err(Obstacle::NoQuorum);
        }
        Ok(Some(need))
    }

    /// The replica that a group with too many can spare best.
    fn surplus(&self, entry: &Entry) -> RaftId {
        // The greatest tuple leaves. In order: a replica that is not sound, one that is broken, one
        // in the fullest zone, one on the fullest node, and one that is not the preferred leader.
        let cost = |id: &RaftId| {
            let is_unsound = !self.situation.is_sound(entry, *id);
            let is_broken = self.situation.flaws.is_broken(entry.id, *id);
            let loads = [Some(&*entry.kind), None].map(|k| self.loads.of(k, node_of(*id)));
            let replicas = loads.map(|load| load.replicas);
            let mates = self.catalogue.zone_mates(*id, &entry.replicas);
            (is_unsound, is_broken, mates, replicas, Reverse(*id == entry.leader))
        };
        entry.staying().max_by_key(cost).unwrap_or(0)
    }

    /// The best node for a replica in place of `from`.
    fn replacement(&self, entry: &Entry, from: RaftId, targets: &[RaftId]) -> Option<RaftId> {
        let staying: Vec<RaftId> = entry.staying().filter(|id| *id != from).collect();
        let nodes = targets.iter().copied().filter(|n| *n != node_of(from) && self.has_room(*n));
        let nodes = nodes.filter(|node| !self.situation.shunned.contains(&(entry.id, *node)));
        let best = |is_doubted| {
            let nodes = nodes.clone().filter(|node| self.is_doubted(entry, *node) == is_doubted);
            self.catalogue.best_node(&self.loads, (entry.id, &entry.kind), &staying, nodes)
        };
        best(false).or_else(|| best(true))
    }

    /// Whether this node lacks the group's kind, or a new replica of that kind has recently failed
    /// there.
    fn is_doubted(&self, entry: &Entry, node: RaftId) -> bool {
        self.doubted.contains(&(&*entry.kind, node)) || self.catalogue.lacks(node, &entry.kind)
    }

    /// Adds a step to the plan, and counts it in the loads that later steps see.
    fn order(&mut self, entry: &'a Entry, from: RaftId, to: RaftId, reason: Reason) {
        for (node, change) in [(node_of(from), -1), (node_of(to), 1)] {
            if node != 0 {
                self.loads.change(&entry.kind, node, |load| {
                    let moves_leader = reason == Reason::Leaders;
                    let count = if moves_leader { &mut load.leaders } else { &mut load.replicas };
                    *count = count.saturating_add_signed(change);
                });
            }
        }
        self.running += usize::from(reason != Reason::Leaders);
        self.touched.insert(entry.id);
        self.out.steps.push(Step { group: entry.id, from, to, reason });
    }

    fn wait(&mut self, obstacle: Obstacle, entry: &Entry) {
        self.out.waiting.entry(obstacle).or_default().push(entry.id);
    }
}
