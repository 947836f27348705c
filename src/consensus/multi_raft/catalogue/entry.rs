//! What follows from the record of one group in the catalogue.
//!
//! The *founders* are the replicas with which the group was created. A *move* adds a replica,
//! removes one, or does both. A *draft* is a group that is being filled from a backup.
//!
//! The lower 32 bits of a replica's raft id are the raft id of its node in group 0. The upper bits
//! are its *generation*, which is 0 for a founder. Each added replica begins a new generation, and
//! so does each cancelled removal. If a group's first move goes to node 4, the new replica has the
//! raft id `1 << 32 | 4`. The raft id 0 stands for no replica.

use super::records::{Draft, Entry, Move};
use crate::consensus::multi_raft::node_of;
use crate::types::RaftId;

impl Entry {
    /// Whether callers can find this group by its name.
    pub(crate) fn is_visible(&self) -> bool {
        !self.is_deleting && self.draft.is_none()
    }

    /// Whether this replica is listed, and is not known to vote yet.
    pub(crate) fn awaits(&self, replica: RaftId) -> bool {
        let votes = self.founders.contains(&replica) || self.promoted.contains(&replica);
        self.replicas.contains(&replica) && !votes
    }

    /// The listed replica on this node.
    pub(crate) fn replica_on(&self, node: RaftId) -> Option<RaftId> {
        self.replicas.iter().copied().find(|replica| node_of(*replica) == node)
    }

    /// The replica that the current move is expected to remove; 0: none.
    pub(crate) fn leaving(&self) -> RaftId {
        self.moving.as_deref().map_or(0, |m| if m.is_cancelled { m.to } else { m.from })
    }

    /// The replicas that are expected after the current move.
    pub(crate) fn staying(&self) -> impl Iterator<Item = RaftId> {
        let leaving = self.leaving();
        self.replicas.iter().copied().filter(move |replica| *replica != leaving)
    }

    /// Whether the current move adds or removes this replica.
    pub(crate) fn moves(&self, replica: RaftId) -> bool {
        self.moving.as_deref().is_some_and(|m| [m.from, m.to].contains(&replica))
    }

    /// The replicas before and after the current move. A quorum of either may be needed, or enough.
    pub(crate) fn configurations(&self) -> [Vec<RaftId>; 2] {
        let Move { from, to, .. } = self.moving.as_deref().cloned().unwrap_or_default();
        [to, from].map(|left_out| {
            self.replicas.iter().copied().filter(|replica| *replica != left_out).collect()
        })
    }

    /// The first raft id of the next generation. Every replica so far has a lower raft id, and
    /// every later one at least this.
    pub(crate) fn next_raft_id(&self) -> RaftId {
        (u64::from(self.generation) + 1) << 32
    }

    /// Whether its replicas and its preferred leader are still those of its creation.
    pub(crate) fn is_as_founded(&self) -> bool {
        let is_unmoved = self.generation == 0 && self.moving.is_none() && self.recovery.is_none();
        is_unmoved && self.replicas == self.founders && self.founders.first() == Some(&self.leader)
    }

    /// Lists a new replica on this node, and returns its raft id.
    pub(super) fn add_replica(&mut self, node: RaftId) -> RaftId {
        let replica = self.next_raft_id() | node;
        self.generation += 1;
        self.replicas.push(replica);
        replica
    }

    /// Stops listing a replica. `successor` becomes the preferred leader if that was this one.
    pub(super) fn unlist(&mut self, replica: RaftId, successor: RaftId) {
        self.replicas.retain(|other| *other != replica);
        self.promoted.retain(|other| *other != replica);
        if !self.replicas.contains(&self.leader) {
            let successor = Some(successor).filter(|id| self.replicas.contains(id));
            self.leader = successor.or(self.replicas.first().copied()).unwrap_or(0);
        }
    }

    /// Makes a new group a draft. Every replica but the founder's starts empty, and gets a snapshot.
    pub(super) fn begin_as(&mut self, Draft { founder, call, source, .. }: Draft) {
        self.source = source;
        self.draft = Some(call);
        self.founders = vec![founder];

        let nodes = std::mem::replace(&mut self.replicas, vec![founder]);
        for node in nodes.into_iter().filter(|node| *node != founder) {
            self.add_replica(node);
        }
        self.leader = founder;
    }
}
