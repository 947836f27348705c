//! The catalogue: the state of group 0, which lists the groups and the nodes of their replicas.
//!
//! It is the only thing that creates or drops a replica (R42). It lists only the preferred
//! leaders, so an election writes nothing here. Invariants:
//! - The id of a group is never used again, and neither is a raft id within a group.
//! - The founders of a group never change. Any later replica starts empty, and gets a snapshot. So a
//!   node with an empty disk can never found a group a second time.
//! - The name of a deleted group is free only once no quorum of its replicas can ever run again.
//!   That of a draft is free at once, because no caller has reached it.
//!
//! It is a plain state machine: the Store of group 0 (`groups::catalogue`) calls `apply` for each
//! committed command. `proto/internal_groups.proto` describes the commands, and the `Entry` of a
//! group. The *founders* are the replicas with which a group is created. A *draft* is a group that
//! is being filled from a backup. A *move* adds a replica, removes one, or does both (`moves`).

mod entry;
pub(crate) mod loads;
mod moves;
mod programs;
pub(crate) mod records;
mod restoring;
pub(crate) mod terms;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::node_of;
use crate::base::internal::groups::Restoring;
use crate::base::zoo::{self, Bug};
use crate::storage::log::shared::GroupId;
use crate::types::{Incarnation, Member, NodeId, RaftId, Term, placeholder_addr};
use loads::Loads;
use records::{
    Choice, Command, Count, Create, Entry, NodeRecord, Refusal, State, Stopped, Voting, Zone,
};

/// The replicated state, and the indices that are derived from it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Catalogue {
    /// Counts the commands that were applied.
    version: u64,
    /// The index of the membership of group 0 that `nodes` reflects.
    membership: u64,
    /// Counts the plans, and the other changes after which a plan is outdated. A plan names the
    /// epoch for which it was made, and is refused in any other (R45).
    epoch: u64,
    /// Within one era, the planner moves no group back to a node that it has moved the group off. A
    /// new era begins with a repair, and with every command that is neither a plan nor a report of
    /// progress.
    era: u64,
    /// Every node that has ever been a member, by its raft id in group 0.
    nodes: BTreeMap<RaftId, NodeRecord>,
    groups: BTreeMap<GroupId, Entry>,
    last_group: GroupId,
    /// The number of shards of each kind that has any.
    shards: BTreeMap<String, u32>,
    /// The number of replicas of each kind for which the operator has set one.
    replicas: BTreeMap<String, u32>,
    /// The floor: the least term of a new group (`terms`).
    term: Term,
    /// The last term of a deleted group is unknown, so the next group takes one from the clock.
    is_term_unsure: bool,
    /// The kinds that all nodes have had at one time, each with its last migration (`programs`).
    agreed: BTreeMap<String, u32>,
    /// The last restore of many groups (`restoring`).
    restoring: Option<Restoring>,
    /// The ids by kind, then by name. This field and the following ones are derived from `groups`.
    names: BTreeMap<String, BTreeMap<String, GroupId>>,
    loads: Loads,
    drafts: BTreeSet<GroupId>,
    moving: BTreeSet<GroupId>,
}

impl Catalogue {
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// The index of the last membership of group 0 that was recorded.
    pub(crate) fn membership(&self) -> u64 {
        self.membership
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// The highest id that a group has had.
    pub(crate) fn last_group(&self) -> GroupId {
        self.last_group
    }

    pub(crate) fn loads(&self) -> &Loads {
        &self.loads
    }

    /// The members of group 0.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes.values().filter(|node| !node.is_removed)
    }

    /// The member with this node id.
    pub(crate) fn node(&self, id: NodeId) -> Option<&NodeRecord> {
        self.nodes().find(|node| node.node_id == id)
    }

    /// The members that may get further replicas.
    pub(crate) fn active(&self) -> impl Iterator<Item = RaftId> {
        self.nodes().filter(|node| node.is_active()).map(|node| node.raft_id)
    }

    /// The node id of the node of this replica; 0 if it is unknown.
    pub(crate) fn node_id_of(&self, replica: RaftId) -> NodeId {
        self.nodes.get(&node_of(replica)).map_or(0, |node| node.node_id)
    }

    /// The zone of the node of this replica. Empty if it has none.
    pub(crate) fn zone_of(&self, replica: RaftId) -> &str {
        self.nodes.get(&node_of(replica)).map_or("", NodeRecord::zone)
    }

    /// All groups, in the order of their ids.
    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.groups.values()
    }

    /// The kinds that have groups, and how many.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = (&str, usize)> {
        self.names.iter().map(|(kind, names)| (kind.as_str(), names.len()))
    }

    /// The number of shards of a kind; 0 if it has none.
    pub(crate) fn shard_count(&self, kind: &str) -> u32 {
        self.shards.get(kind).copied().unwrap_or(0)
    }

    /// The groups with a move.
    pub(crate) fn moving(&self) -> impl Iterator<Item = &Entry> {
        self.moving.iter().filter_map(|id| self.group(*id)).filter(|entry| !entry.is_deleting)
    }

    /// How many groups still need this node. A deleted one does not.
    pub(crate) fn held_by(&self, node: RaftId) -> usize {
        self.entries().filter(|e| !e.is_deleting && e.replica_on(node).is_some()).count()
    }

    pub(crate) fn group(&self, id: GroupId) -> Option<&Entry> {
        self.groups.get(&id)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = GroupId> {
        self.groups.keys().copied()
    }

    /// The group with this name, which may be being deleted.
    pub(crate) fn find(&self, kind: &str, name: &str) -> Option<&Entry> {
        self.groups.get(self.names.get(kind)?.get(name)?)
    }

    /// The groups that are being filled from a backup.
    pub(crate) fn drafts(&self) -> impl Iterator<Item = &Entry> {
        self.drafts.iter().filter_map(|id| self.group(*id))
    }

    /// The groups of a kind, in the order of their names.
    pub(crate) fn of_kind(&self, kind: &str) -> impl Iterator<Item = &Entry> {
        self.names.get(kind).into_iter().flat_map(BTreeMap::values).filter_map(|id| self.group(*id))
    }

    /// The groups that might lose their majority for good if this member of group 0 lost its
    /// replicas. Only the voters that are sound count, because the others may be lost, too.
    pub(crate) fn stranded_by(
        &self,
        node: RaftId,
        is_sound: impl Fn(GroupId, RaftId) -> bool,
    ) -> Vec<&Entry> {
        let needs_it = |entry: &&Entry| {
            // A configuration with the new replica of a move is in force only once that votes.
            let is_new = |id| entry.moving.as_ref().is_some_and(|moving| moving.to == id);
            let stays = |id: &&RaftId| node_of(**id) != node && is_sound(entry.id, **id);
            let votes = |id: &&RaftId| !entry.awaits(**id) || is_new(**id);
            let fails = |all: &Vec<RaftId>| {
                let left = all.iter().filter(stays).filter(votes).count();
                all.iter().any(|id| node_of(*id) == node) && 2 * left <= all.len()
            };
            let has_replica = entry.replica_on(node).is_some();
            has_replica && entry.is_visible() && entry.configurations().iter().any(fails)
        };
        self.groups.values().filter(needs_it).collect()
    }

    /// These replicas as members of their group, in the order of a membership.
    pub(crate) fn members(&self, replicas: &[RaftId]) -> Vec<Member> {
        let member = |raft_id: &RaftId| {
            let node = self.nodes.get(&node_of(*raft_id))?;
            Some(Member {
                node_id: node.node_id,
                raft_id: *raft_id,
                incarnation: Incarnation::from_slice(&node.incarnation)?,
                addr: placeholder_addr(node.node_id),
                metadata: Bytes::new(),
                learner_only: false,
            })
        };
        let mut members: Vec<Member> = replicas.iter().filter_map(member).collect();
        members.sort_by_key(|member| (member.node_id, member.raft_id));
        members
    }

    /// Applies a command, and adds the groups that it has changed to `changed`. Applying a command
    /// again changes nothing more.
    pub(crate) fn apply(
        &mut self,
        command: Command,
        changed: &mut Vec<GroupId>,
    ) -> Result<(), Refusal> {
        self.version += 1;
        let is_report = matches!(
            command,
            Command::Voting(_) | Command::Moved(_) | Command::Purged(_) | Command::Restore(_)
        );
        self.era += u64::from(!is_report && !matches!(command, Command::Plan(_)));

        match command {
            Command::Nodes(nodes) => self.set_nodes(nodes, changed),
            Command::Create(create) => changed.extend(self.create(create)?),
            Command::Voting(Voting { group, replica }) => {
                self.change(group, changed, |_, entry| {
                    if entry.awaits(replica) {
                        entry.promoted.push(replica);
                    }
                })
            }
            Command::Delete(group) => {
                self.change(group, changed, |_, entry| entry.is_deleting = true);
            }
            Command::Publish(group) => self.change(group, changed, |_, entry| entry.draft = None),
            Command::Discard(group) => {
                if self.drafts.contains(&group) {
                    changed.extend(self.remove(group).map(|entry| entry.id));
                }
            }
            Command::Stopped(report) => {
                self.note_stop(&report);
                self.change(report.group, changed, |_, entry| {
                    let Stopped { replica, is_placed, .. } = report;
                    let is_listed = entry.is_deleting && entry.replicas.contains(&replica);
                    if is_listed && !entry.stopped.contains(&replica) {
                        entry.stopped.push(replica);
                        entry.is_placed |= is_placed;
                    }
                });
            }
            Command::Zone(Zone { node, zone }) => self.edit_node(node, |n| n.zone = Some(zone))?,
            Command::Duty(order) => self.set_duty(order)?,
            Command::Replicas(count) => self.set_replicas(count),
            Command::Plan(plan) => self.follow(plan, changed)?,
            Command::Pin(pin) => self.pin(pin, changed)?,
            Command::Moved(report) => {
                self.change(report.group, changed, |all, entry| all.count_report(entry, report));
            }
            Command::Purged(Choice { group, replica }) => {
                self.change(group, changed, |_, entry| entry.lost.retain(|id| *id != replica));
            }
            Command::Programs(programs) => self.set_programs(programs),
            Command::Leap(leap) => {
                changed.extend(self.group(leap.group).map(|_| leap.group));
                self.note_leap(leap);
            }
            Command::Restore(step) => self.step_restore(step),
            Command::Refill(order) => self.refill(order, changed)?,
            Command::Recover(order) => self.recover(order, changed)?,
        }
        Ok(())
    }

    /// Returns the id of the new group. None if a group has this name already.
    fn create(&mut self, create: Create) -> Result<Option<GroupId>, Refusal> {
        if let Some(entry) = self.find(&create.kind, &create.name) {
            return if entry.is_deleting { Err(Refusal::BeingDeleted) } else { Ok(None) };
        }

        let silent = Vec::from_iter(self.nodes.keys().copied().filter(|id| create.is_silent(*id)));
        let Create { kind, name, replicas, max_replicas, shards, protocol, draft, .. } = create;
        // The first shard of a kind fixes their number. Until then the count is 0.
        if shards > 0 && ![0, shards].contains(&self.shard_count(&kind)) {
            return Err(Refusal::OtherShardCount);
        }

        let id = self.last_group + 1;
        let wanted = *self.replicas.get(&kind).unwrap_or(&replicas);

        // Nodes that the proposer did not hear are chosen last.
        let mut founders = Vec::from_iter(draft.as_ref().map(|draft| draft.founder));
        for _ in founders.len()..wanted as usize {
            let among = |is_silent: bool| {
                // A silent learner that has never reported may have crashed before its join was durable.
                let has_run = |n: &NodeRecord| !is_silent || n.is_voter || n.zone.is_some();
                let is_fit = |n: &&NodeRecord| n.is_active() && has_run(n);
                let nodes = self.nodes().filter(is_fit).map(|node| node.raft_id);
                let nodes = nodes.filter(|node| silent.contains(node) == is_silent);
                self.best_node(&self.loads, (id, &kind), &founders, nodes)
            };
            founders.extend(among(false).or_else(|| among(true)));
        }
        if !founders.first().is_some_and(|node| self.is_member(*node)) {
            return Err(Refusal::NoNodes);
        }
        if founders.iter().any(|node| self.loads.of(None, *node).replicas >= max_replicas) {
            return Err(Refusal::Full);
        }

        // The first founder becomes the preferred leader. So the founders are sorted: those that
        // are heard first, then by how many groups of this kind prefer them, then by how many of
        // all kinds.
        let leaders = |node| [Some(&*kind), None].map(|kind| self.loads.of(kind, node).leaders);
        founders.sort_by_key(|node| (silent.contains(node), leaders(*node)));

        if shards > 0 {
            self.shards.insert(kind.clone(), shards);
        }
        self.last_group = id;
        let replicas = founders.clone();
        let leader = founders[0];
        let named = Entry { id, kind, name, protocol, ..Entry::default() };
        let mut entry = Entry { founders, replicas, leader, wanted, ..named };

        // Choose the first term of the group, so that its fencing tokens repeat none (`terms`).
        let mut least = draft.as_ref().map_or(0, |draft| draft.term);
        if create.begins_at_clock && !zoo::has(Bug::GroupIgnoresClock) {
            least = least.max(create.clock_term);
        }
        let floor = self.floor_at(create.clock_term, create.begins_at_clock);
        self.found(&mut entry, least, floor);

        if let Some(draft) = draft {
            entry.begin_as(draft);
        }
        self.insert(entry);
        Ok(Some(id))
    }

    /// Changes a group, and removes it if that completes its deletion.
    fn change(
        &mut self,
        id: GroupId,
        changed: &mut Vec<GroupId>,
        edit: impl FnOnce(&Self, &mut Entry),
    ) {
        let Some(mut entry) = self.remove(id) else { return };
        edit(self, &mut entry);
        changed.push(id);
        if entry.is_deleting && self.has_ended(&entry) {
            self.note_end(&entry);
        } else {
            self.insert(entry);
        }
    }

    /// Whether no quorum of the replicas of a deleted group can ever run again.
    fn has_ended(&self, entry: &Entry) -> bool {
        // The peers of a removed node refuse its messages, so its replicas are as good as stopped.
        let has_stopped = |id: &RaftId| {
            entry.stopped.contains(id) || !self.is_member(*id) || zoo::has(Bug::DeleteEarly)
        };
        // If a majority has stopped, the rest can form no quorum.
        let lacks_quorum =
            |all: &Vec<RaftId>| 2 * all.iter().filter(|id| has_stopped(id)).count() > all.len();
        // Until all listed replicas vote, a minority of them may be a quorum, so all must stop.
        // They are known to vote if none was added to the founders, or a stopped replica has seen
        // it.
        let all_vote = entry.generation == 0 || entry.is_placed;
        entry.replicas.iter().all(has_stopped)
            || (all_vote && entry.configurations().iter().all(lacks_quorum))
    }

    /// Whether the node of this replica is a member of group 0.
    pub(crate) fn is_member(&self, replica: RaftId) -> bool {
        self.nodes.get(&node_of(replica)).is_some_and(|node| !node.is_removed)
    }

    fn insert(&mut self, entry: Entry) {
        self.loads.count(&entry, |count| *count += 1);
        self.moving.extend(entry.moving.as_ref().map(|_| entry.id));
        self.names.entry(entry.kind.clone()).or_default().insert(entry.name.clone(), entry.id);
        self.drafts.extend(entry.draft.map(|_| entry.id));
        self.groups.insert(entry.id, entry);
    }

    fn remove(&mut self, id: GroupId) -> Option<Entry> {
        let entry = self.groups.remove(&id)?;
        self.drafts.remove(&id);
        self.moving.remove(&id);
        self.loads.count(&entry, |count| *count -= 1);
        let names = self.names.get_mut(&entry.kind)?;
        names.remove(&entry.name);
        if names.is_empty() {
            self.names.remove(&entry.kind);
        }
        Some(entry)
    }

    /// The content of a snapshot.
    pub(crate) fn to_state(&self) -> State {
        let count = |(kind, count): (&String, &u32)| Count { kind: kind.clone(), count: *count };
        State {
            version: self.version,
            membership: self.membership,
            epoch: self.epoch,
            era: self.era,
            term: self.term,
            is_term_unsure: self.is_term_unsure,
            agreed: self.agreed.clone(),
            restoring: self.restoring.clone(),
            nodes: self.nodes.values().cloned().collect(),
            groups: self.groups.values().cloned().collect(),
            last_group: self.last_group,
            shards: self.shards.iter().map(count).collect(),
            replicas: self.replicas.iter().map(count).collect(),
        }
    }

    pub(crate) fn from_state(state: State) -> Self {
        let State {
            version,
            membership,
            epoch,
            era,
            nodes,
            groups,
            last_group,
            shards,
            replicas,
            ..
        } = state;
        let by_kind = |all: Vec<Count>| all.into_iter().map(|c| (c.kind, c.count)).collect();
        let mut catalogue = Self {
            version,
            membership,
            epoch,
            era,
            term: state.term,
            is_term_unsure: state.is_term_unsure,
            agreed: state.agreed,
            restoring: state.restoring,
            nodes: nodes.into_iter().map(|node| (node.raft_id, node)).collect(),
            last_group,
            shards: by_kind(shards),
            replicas: by_kind(replicas),
            ..Self::default()
        };
        groups.into_iter().for_each(|entry| catalogue.insert(entry));
        catalogue
    }
}

#[cfg(test)]
mod released;
