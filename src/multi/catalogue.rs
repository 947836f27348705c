//! The catalogue: the state of group 0, which lists the groups and the nodes of their replicas.
//!
//! It is the only thing that creates or drops a replica (R42). It does not list leaders, so an
//! election writes nothing here. Invariants:
//! - The id of a group is never used again, and neither is a raft id within a group.
//! - The founders of a group never change. Any later replica starts empty, and gets a snapshot. So a
//!   node with an empty disk can never found a group a second time.
//! - The name of a deleted group is free only once no quorum of its replicas can ever run again.
//!   That of a draft is free at once, because no caller has reached it.

pub(crate) mod records;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::node_of;
use crate::log::shared::GroupId;
use crate::types::{Incarnation, Member, NodeId, RaftId};
use crate::zoo::{self, Bug};
use records::{Command, Create, Entry, NodeRecord, Nodes, Refusal, Shards, State, Stopped, Voting};

/// The address of a member of a group. Its messages travel between the nodes, wherever those are.
pub(crate) fn addr_of(node: NodeId) -> String {
    format!("node-{node}")
}

/// The node that [`addr_of`] has named.
pub(crate) fn node_at(addr: &str) -> Option<NodeId> {
    addr.strip_prefix("node-")?.parse().ok()
}

/// What a node holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Load {
    replicas: u64,
    /// The groups in which it campaigns first.
    leaders: u64,
}

/// The replicated state, and the indices that are derived from it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Catalogue {
    /// Counts the commands that were applied.
    version: u64,
    /// The index of the membership of group 0 that `nodes` reflects.
    membership: u64,
    /// Every node that has ever been a member, by its raft id in group 0.
    nodes: BTreeMap<RaftId, NodeRecord>,
    groups: BTreeMap<GroupId, Entry>,
    last_group: GroupId,
    /// The number of shards of each kind that has any.
    shards: BTreeMap<String, u32>,
    /// By kind, then by name.
    names: BTreeMap<String, BTreeMap<String, GroupId>>,
    loads: BTreeMap<RaftId, Load>,
    drafts: BTreeSet<GroupId>,
}

impl Catalogue {
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// The index of the last membership of group 0 that was recorded.
    pub(crate) fn membership(&self) -> u64 {
        self.membership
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
    /// replicas. Only the voters on nodes that are heard count, because the others may be lost, too.
    pub(crate) fn stranded_by(&self, node: RaftId, hears: impl Fn(RaftId) -> bool) -> Vec<&Entry> {
        let needs_it = |entry: &&Entry| {
            let stays = |id: &&RaftId| node_of(**id) != node && hears(node_of(**id));
            let left = entry.replicas.iter().filter(stays).filter(|id| !entry.awaits(**id)).count();
            let has_replica = entry.replicas.iter().any(|id| node_of(*id) == node);
            has_replica && 2 * left <= entry.replicas.len() && entry.is_visible()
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
                addr: addr_of(node.node_id),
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
        match command {
            Command::Nodes(nodes) => self.set_nodes(nodes, changed),
            Command::Create(create) => changed.extend(self.create(create)?),
            Command::Voting(Voting { group, replica }) => self.change(group, changed, |entry| {
                if entry.awaits(replica) {
                    entry.promoted.retain(|id| entry.replicas.contains(id));
                    entry.promoted.push(replica);
                }
            }),
            Command::Delete(group) => {
                self.change(group, changed, |entry| entry.is_deleting = true);
            }
            Command::Publish(group) => self.change(group, changed, |entry| entry.draft = None),
            Command::Discard(group) => {
                if self.drafts.contains(&group) {
                    changed.extend(self.remove(group).map(|entry| entry.id));
                }
            }
            Command::Stopped(report) => self.change(report.group, changed, |entry| {
                let Stopped { replica, is_placed, .. } = report;
                let is_listed = entry.is_deleting && entry.replicas.contains(&replica);
                if is_listed && !entry.stopped.contains(&replica) {
                    entry.stopped.push(replica);
                    entry.is_placed |= is_placed;
                }
            }),
        }
        Ok(())
    }

    fn create(&mut self, create: Create) -> Result<Option<GroupId>, Refusal> {
        if let Some(entry) = self.find(&create.kind, &create.name) {
            return if entry.is_deleting { Err(Refusal::BeingDeleted) } else { Ok(None) };
        }
        let Create { kind, name, replicas: wanted, max_replicas, shards, silent, protocol, draft } =
            create;
        if shards > 0 && self.shards.get(&kind).is_some_and(|count| *count != shards) {
            return Err(Refusal::OtherShardCount);
        }
        let id = self.last_group + 1;
        let mut founders = self.least_loaded(id, &silent, &[]);
        let has_backup = |node: &RaftId| draft.as_ref().is_none_or(|draft| draft.founder == *node);
        founders.sort_by_key(|node| !has_backup(node));
        founders.truncate(wanted as usize);
        if !founders.first().is_some_and(has_backup) {
            return Err(Refusal::NoNodes);
        }
        if founders.iter().any(|node| self.load(*node).replicas >= max_replicas) {
            return Err(Refusal::Full);
        }
        founders.sort_by_key(|node| (silent.contains(node), self.load(*node).leaders));
        if shards > 0 {
            self.shards.insert(kind.clone(), shards);
        }
        self.last_group = id;
        let replicas = founders.clone();
        let mut entry =
            Entry { id, kind, name, founders, replicas, wanted, protocol, ..Entry::default() };
        draft.into_iter().for_each(|draft| entry.begin_as(draft));
        self.insert(entry);
        Ok(Some(id))
    }

    /// Records the members of group 0, and gives each group the replicas that it lacks.
    fn set_nodes(&mut self, Nodes { membership, nodes }: Nodes, changed: &mut Vec<GroupId>) {
        if membership <= self.membership {
            return;
        }
        self.membership = membership;
        self.nodes.values_mut().for_each(|node| node.is_removed = true);
        self.nodes.extend(nodes.into_iter().map(|node| (node.raft_id, node)));
        for id in self.ids().collect::<Vec<_>>() {
            let Some(entry) = self.group(id) else { continue };
            let (kept, lost): (Vec<RaftId>, Vec<RaftId>) =
                entry.replicas.iter().partition(|replica| self.is_member(**replica));
            let lacks = (entry.wanted as usize).saturating_sub(kept.len());
            let added = if lacks > 0 { self.least_loaded(id, &[], &kept) } else { Vec::new() };
            if lost.is_empty() && added.is_empty() {
                continue;
            }
            self.change(id, changed, |entry| {
                if entry.is_deleting {
                    return;
                }
                entry.replicas = kept;
                for node in added.into_iter().take(lacks) {
                    entry.generation += 1;
                    entry.replicas.push(u64::from(entry.generation) << 32 | node);
                }
            });
        }
    }

    /// Changes a group, and removes it if that completes its deletion.
    fn change(&mut self, id: GroupId, changed: &mut Vec<GroupId>, edit: impl FnOnce(&mut Entry)) {
        let Some(mut entry) = self.remove(id) else { return };
        edit(&mut entry);
        changed.push(id);
        // The peers of a removed node refuse its messages, so its replicas are as good as stopped.
        let has_stopped = |id: &&RaftId| {
            entry.stopped.contains(id) || !self.is_member(**id) || zoo::has(Bug::DeleteEarly)
        };
        let stopped = entry.replicas.iter().filter(has_stopped).count();
        // Until all listed replicas vote, a minority of them may be a quorum.
        let (listed, all_vote) = (entry.replicas.len(), entry.generation == 0 || entry.is_placed);
        let has_ended = stopped == listed || (all_vote && 2 * stopped > listed);
        if !(entry.is_deleting && has_ended) {
            self.insert(entry);
        }
    }

    /// The members that hold none of the replicas `without`, those with the fewest replicas first
    /// and the silent ones last. Ties are broken differently for each group.
    fn least_loaded(&self, group: GroupId, silent: &[RaftId], without: &[RaftId]) -> Vec<RaftId> {
        let is_free = |node: &RaftId| without.iter().all(|replica| node_of(*replica) != *node);
        let members = self.nodes.keys().copied().filter(|node| self.is_member(*node));
        let mut nodes: Vec<RaftId> = members.filter(is_free).collect();
        let turn = group % nodes.len().max(1) as u64;
        nodes.rotate_left(turn as usize);
        nodes.sort_by_key(|node| (silent.contains(node), self.load(*node).replicas));
        nodes
    }

    /// Whether the node of this replica is a member of group 0.
    pub(crate) fn is_member(&self, replica: RaftId) -> bool {
        self.nodes.get(&node_of(replica)).is_some_and(|node| !node.is_removed)
    }

    fn load(&self, node: RaftId) -> Load {
        self.loads.get(&node).copied().unwrap_or_default()
    }

    fn insert(&mut self, entry: Entry) {
        self.count(&entry, |count| *count += 1);
        self.names.entry(entry.kind.clone()).or_default().insert(entry.name.clone(), entry.id);
        self.drafts.extend(entry.draft.map(|_| entry.id));
        self.groups.insert(entry.id, entry);
    }

    fn remove(&mut self, id: GroupId) -> Option<Entry> {
        let entry = self.groups.remove(&id)?;
        self.drafts.remove(&id);
        self.count(&entry, |count| *count -= 1);
        self.loads.retain(|_, load| *load != Load::default());
        let names = self.names.get_mut(&entry.kind)?;
        names.remove(&entry.name);
        if names.is_empty() {
            self.names.remove(&entry.kind);
        }
        Some(entry)
    }

    fn count(&mut self, entry: &Entry, change: impl Fn(&mut u64)) {
        for replica in &entry.replicas {
            let load = self.loads.entry(node_of(*replica)).or_default();
            change(&mut load.replicas);
            if entry.founders.first() == Some(replica) {
                change(&mut load.leaders);
            }
        }
    }

    /// The content of a snapshot.
    pub(crate) fn to_state(&self) -> State {
        let shards = self.shards.iter();
        State {
            version: self.version,
            membership: self.membership,
            nodes: self.nodes.values().cloned().collect(),
            groups: self.groups.values().cloned().collect(),
            last_group: self.last_group,
            shards: shards
                .map(|(kind, count)| Shards { kind: kind.clone(), count: *count })
                .collect(),
        }
    }

    pub(crate) fn from_state(state: State) -> Self {
        let State { version, membership, nodes, groups, last_group, shards } = state;
        let mut catalogue = Self {
            version,
            membership,
            nodes: nodes.into_iter().map(|node| (node.raft_id, node)).collect(),
            last_group,
            shards: shards.into_iter().map(|shards| (shards.kind, shards.count)).collect(),
            ..Self::default()
        };
        groups.into_iter().for_each(|entry| catalogue.insert(entry));
        catalogue
    }
}
