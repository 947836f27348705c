//! The commands that change where the replicas of a group are (R44).
//!
//! The catalogue begins a move, and the group decides how it ends: its leader swaps the two replicas
//! in one joint change, or removes the new one again. Invariants:
//! - A group has one move at a time.
//! - A replica is unlisted only after a majority of the remaining ones has recorded its removal, or
//!   its node is no member any more. Until then the others may need its vote.
//!
//! `Catalogue::apply` calls these methods. In a `Move`, `from` is the replica that leaves and `to`
//! the one that comes. Either may be 0: a move without `to` is a *removal*. To move a group from
//! the nodes 1, 2, 3 to 1, 2, 4:
//! 1. `begin` lists a replica on node 4 beside the three others.
//! 2. The group's leader swaps the replicas on 3 and 4.
//! 3. Each voter reports that, and `count_report` counts the reports.
//! 4. With two reports from the nodes 1, 2 and 4, the replica on node 3 is unlisted.

use super::records::{
    Choice, Count, Duty, Entry, Move, Moved, Nodes, Order, Pin, Plan, Recover, Refill, Refusal,
    SetDuty,
};
use super::{Catalogue, GroupId, NodeRecord, RaftId, node_of};
use crate::base::protocol::GROUP_IDENTITY;
use crate::base::zoo::{self, Bug};

impl Catalogue {
    /// Records the members of group 0. A new directory inherits the zone and the duty of the one that
    /// it replaces, and gets its replicas at once, so that it is not healthy before it has them.
    /// Its program is not known yet, so the planner moves those of a kind that it turns out to lack.
    pub(super) fn set_nodes(&mut self, new: Nodes, changed: &mut Vec<GroupId>) {
        if new.membership <= self.membership {
            return;
        }
        self.membership = new.membership;
        self.epoch += 1;

        let inherit = |node: NodeRecord| match self.node(node.node_id) {
            Some(old) => {
                let program = old.program.clone().filter(|_| old.raft_id == node.raft_id);
                NodeRecord { zone: old.zone.clone(), duty: old.duty, program, ..node }
            }
            None => node,
        };
        let members: Vec<NodeRecord> = new.nodes.into_iter().map(inherit).collect();
        self.nodes.values_mut().for_each(|node| node.is_removed = true);
        self.nodes.extend(members.into_iter().map(|node| (node.raft_id, node)));

        let has_lost = |entry: &&Entry| entry.replicas.iter().any(|id| !self.is_member(*id));
        for id in self.groups.values().filter(has_lost).map(|e| e.id).collect::<Vec<_>>() {
            self.change(id, changed, Self::replace_lost);
        }
    }

    /// Unlists the replicas whose nodes are no members. Those of a move wait for its end. If a new
    /// data directory has joined under the same node id, that *heir* gets a new replica at once.
    fn replace_lost(&self, entry: &mut Entry) {
        if entry.is_deleting {
            return;
        }
        if let Some(moving) = &mut entry.moving {
            moving.is_cancelled |= moving.to != 0 && !self.is_member(moving.to);
        }

        let is_lost = |id: &RaftId| !self.is_member(*id) && !entry.moves(*id);
        for lost in entry.replicas.iter().copied().filter(is_lost).collect::<Vec<_>>() {
            let heir = self.nodes.get(&node_of(lost)).and_then(|old| self.node(old.node_id));
            let heir = heir.filter(|n| n.is_active() && entry.replica_on(n.raft_id).is_none());
            let heir = heir.filter(|node| !self.lacks(node.raft_id, &entry.kind));
            let successor = heir.map_or(0, |node| entry.add_replica(node.raft_id));
            // A lost voter without a successor counts against the quorum until the group removes
            // it.
            if successor == 0 && !entry.awaits(lost) {
                entry.lost.push(lost);
            }
            entry.unlist(lost, successor);
        }
    }

    /// Sets what the operator wants of a node. A drain is refused if too few nodes would be left.
    pub(super) fn set_duty(&mut self, order: SetDuty) -> Result<(), Refusal> {
        let others = self.active().filter(|node| *node != order.node).count();
        let needs_it = |entry: &Entry| {
            let has_replica = entry.staying().any(|replica| node_of(replica) == order.node);
            has_replica && !entry.is_deleting && entry.wanted as usize > others
        };
        if order.duty() == Duty::Draining && (others == 0 || self.groups.values().any(needs_it)) {
            return Err(Refusal::TooFewNodes);
        }
        self.edit_node(order.node, |node| node.duty = order.duty)
    }

    /// Changes the record of a member. Any change makes the pending plans outdated.
    pub(super) fn edit_node(
        &mut self,
        node: RaftId,
        edit: impl FnOnce(&mut NodeRecord),
    ) -> Result<(), Refusal> {
        let node = self.nodes.get_mut(&node).filter(|node| !node.is_removed);
        let node = node.ok_or(Refusal::NoNodes)?;
        let before = node.clone();
        edit(node);
        self.epoch += u64::from(*node != before);
        Ok(())
    }

    pub(super) fn set_replicas(&mut self, Count { kind, count }: Count) {
        for entry in self.groups.values_mut().filter(|entry| entry.kind == kind) {
            entry.wanted = count;
        }
        self.replicas.insert(kind, count);
        self.epoch += 1;
    }

    /// Carries out a plan, unless the catalogue has changed since it was made (R45).
    pub(super) fn follow(&mut self, plan: Plan, changed: &mut Vec<GroupId>) -> Result<(), Refusal> {
        if plan.epoch != self.epoch && !zoo::has(Bug::StalePlan) {
            return Err(Refusal::Outdated);
        }

        self.epoch += 1;
        self.era += u64::from(!plan.repairs.is_empty());

        // An order can still fail, because its group may have been deleted meanwhile.
        for order in plan.repairs {
            _ = self.begin(order, changed);
        }
        for order in plan.moves {
            // Remember the node that a group leaves, so that the planner does not move it back in
            // this era (`would_undo`). A removal is not remembered: a silent node may have forced
            // that choice, and the group may have no other node to go to.
            let is_move = order.from != 0 && order.to != 0;
            if self.begin(order, changed).is_ok()
                && let Some(entry) = self.groups.get_mut(&order.group).filter(|_| is_move)
            {
                // Forget the nodes of an earlier era.
                entry.left.retain(|_| entry.left_in == self.era);
                entry.left.push(node_of(order.from));
                entry.left_in = self.era;
            }
        }

        for choice in plan.leaders {
            _ = self.prefer(choice, changed);
        }

        for Choice { group, replica } in plan.cancels {
            self.change(group, changed, |_, entry| {
                if let Some(moving) = entry.moving.as_mut().filter(|moving| moving.to == replica) {
                    // The replica 0 cancels a removal. That begins a new generation of raft ids, by
                    // which the group's leaders recognise the order to remove as outdated (R44,
                    // `Placement::fence`).
                    entry.generation += u32::from(replica == 0 && !moving.is_cancelled);
                    moving.is_cancelled = true;
                }
            });
        }
        Ok(())
    }

    /// Whether a move of this group to this node would undo one of the planner.
    pub(crate) fn would_undo(&self, entry: &Entry, node: RaftId) -> bool {
        entry.left_in == self.era && entry.left.contains(&node) && !zoo::has(Bug::MovedBack)
    }

    /// Places a group by hand. A pin without a move or a leader returns the group to the planner.
    pub(super) fn pin(&mut self, pin: Pin, changed: &mut Vec<GroupId>) -> Result<(), Refusal> {
        let Pin { order: order @ Order { group, from, to }, leader } = pin;
        if from != 0 || to != 0 {
            self.begin(order, changed)?;
        } else if leader != 0 {
            self.prefer(Choice { group, replica: leader }, changed)?;
        }
        self.epoch += 1;
        self.change(group, changed, |_, entry| entry.is_pinned = [from, to, leader] != [0; 3]);
        Ok(())
    }

    /// Begins a move: `from` is the replica that leaves, and `to` the node that gets one; 0: none.
    fn begin(&mut self, order: Order, changed: &mut Vec<GroupId>) -> Result<(), Refusal> {
        let Order { group, from, to } = order;
        let is_valid = |entry: &&Entry| {
            let may_join = self.active().any(|node| node == to)
                && entry.replica_on(to).is_none()
                && !self.lacks(to, &entry.kind);
            // A removal must leave a replica, and a new replica needs a node that can take it.
            let is_whole = if to == 0 { from != 0 && entry.replicas.len() > 1 } else { may_join };
            let is_free = entry.is_visible() && entry.moving.is_none();
            is_free && is_whole && (from == 0 || entry.replicas.contains(&from))
        };
        self.group(group).filter(is_valid).ok_or(Refusal::Outdated)?;

        self.change(group, changed, |_, entry| {
            let to = if to == 0 { 0 } else { entry.add_replica(to) };
            entry.moving = Some(Box::new(Move { from, to, ..Move::default() }));
        });
        Ok(())
    }

    /// Makes a replica the preferred leader of its group.
    fn prefer(&mut self, choice: Choice, changed: &mut Vec<GroupId>) -> Result<(), Refusal> {
        let is_listed = |entry: &&Entry| entry.staying().any(|id| id == choice.replica);
        self.group(choice.group).filter(is_listed).ok_or(Refusal::Outdated)?;
        self.change(choice.group, changed, |_, entry| entry.leader = choice.replica);
        Ok(())
    }

    /// Counts a *reporter*, which is a voter that has durably recorded the end of the move. The
    /// move ends once the reporters are a majority. The replicas of a group that is being deleted
    /// no longer change, because the deletion counts them.
    pub(super) fn count_report(&self, entry: &mut Entry, report: Moved) {
        let Moved { reporter, from, to, is_done, next_raft_id, .. } = report;
        // A report that a removal was undone counts only if that removal is the cancelled one in
        // the catalogue now. A late report may be about an earlier removal of the same replica, and
        // then has an older `next_raft_id`.
        let is_cancelled = entry.leaving() == 0 && next_raft_id == entry.next_raft_id();
        if to == 0 && !is_done && !is_cancelled {
            return;
        }

        // If the move was undone, the new replica is the one that goes.
        let (gone, successor) = if is_done { (from, to) } else { (to, from) };
        let is_current = |m: &&mut Move| (m.from, m.to) == (from, to) && !entry.is_deleting;
        let Some(moving) = entry.moving.as_deref_mut().filter(is_current) else { return };
        if !moving.reporters.contains(&reporter) {
            moving.reporters.push(reporter);
        }

        let remaining = || entry.replicas.iter().filter(|replica| **replica != gone);
        let reporters = remaining().filter(|replica| moving.reporters.contains(replica)).count();
        if 2 * reporters <= remaining().count() && !zoo::has(Bug::UnlistEarly) {
            return;
        }

        entry.moving = None;
        if is_done && entry.awaits(to) {
            entry.promoted.push(to);
        }
        entry.unlist(gone, successor);
        self.replace_lost(entry);
    }

    /// Replaces all replicas by one that begins with a backup. The planner then adds new ones.
    pub(super) fn refill(
        &mut self,
        order: Refill,
        changed: &mut Vec<GroupId>,
    ) -> Result<(), Refusal> {
        if order.restore != 0 && !self.may_restore(order.restore) {
            return Err(Refusal::Outdated);
        }
        let is_current = |e: &&Entry| e.is_visible() && e.next_raft_id() == order.next_raft_id;
        self.group(order.group).filter(is_current).ok_or(Refusal::Outdated)?;

        self.epoch += 1;
        self.change(order.group, changed, |_, entry| {
            entry.replicas = Vec::new();
            entry.promoted = Vec::new();
            entry.lost = Vec::new();
            entry.moving = None;
            entry.recovery = None;
            entry.refill = Some(order.call);
            entry.term = order.term;
            entry.protocol = entry.protocol.max(GROUP_IDENTITY);
            entry.leader = entry.add_replica(order.founder);
        });
        Ok(())
    }

    /// Unlists all replicas but the survivor. The planner then adds new ones.
    pub(super) fn recover(
        &mut self,
        Recover { group, recovery }: Recover,
        changed: &mut Vec<GroupId>,
    ) -> Result<(), Refusal> {
        let survivor = recovery.survivor;
        let is_current = |e: &&Entry| {
            let is_listed = e.is_visible() && e.replicas.contains(&survivor);
            is_listed && e.next_raft_id() == recovery.next_raft_id
        };
        self.group(group).filter(is_current).ok_or(Refusal::Outdated)?;

        self.epoch += 1;
        self.change(group, changed, |_, entry| {
            entry.replicas = vec![survivor];
            entry.promoted = vec![survivor];
            entry.lost = Vec::new();
            entry.leader = survivor;
            entry.moving = None;
            entry.recovery = Some(recovery);
        });
        Ok(())
    }
}
