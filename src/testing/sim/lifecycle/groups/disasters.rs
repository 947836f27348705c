//! Nodes that go for a long time or for good, and the checks G11 and G12.

use std::time::Duration;

use tokio::time::Instant;

use super::super::world::spawn;
use super::machine::addr_of;
use super::world::World;
use crate::error::Result;
use crate::groups::Cluster;
use crate::status::Role;
use crate::storage::log::shared::GroupId;
use crate::types::NodeId;

/// The timeout of an operator's call.
const PATIENCE: Duration = Duration::from_secs(30);

impl World {
    /// Makes a call of an operator through this node until it succeeds.
    pub(super) async fn order<F>(&mut self, id: NodeId, call: impl Fn(Cluster) -> F)
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let process = self.machines[&id].process.as_ref().expect("invariant: the node runs");
        let cluster = process.cluster.with_timeout(PATIENCE);
        self.insist(id, |_, _| call(cluster.clone())).await;
    }

    /// Whether every group can do without this node.
    fn can_spare(&self, id: NodeId, groups: &[GroupId]) -> bool {
        let others = self.active().into_iter().filter(|node| *node != id).count();
        let fits =
            |group: &GroupId| self.entry(*group).is_some_and(|e| e.wanted as usize <= others);
        others >= 3 && groups.iter().all(fits)
    }

    /// G11: a node is cut off for longer than `repair_after`, and no call is made.
    pub(super) async fn lose(&mut self, id: NodeId, groups: &[GroupId]) {
        let survives = |group: &GroupId| self.replicas(*group).len() >= 3;
        if self.setup.repair_after > PATIENCE
            || !self.can_spare(id, groups)
            || !groups.iter().all(survives)
        {
            return self.grow();
        }
        self.note("lost nodes", id);
        let others: Vec<NodeId> = self.ids().into_iter().filter(|other| *other != id).collect();
        others
            .iter()
            .for_each(|other| self.setup.network.links.cut(&addr_of(id), &addr_of(*other)));
        let is_repaired = |world: &Self, group: GroupId| {
            let members = others.iter().filter_map(|other| world.machines[other].members(group));
            members.map(|(_, members)| members).all(|m| m.by_node(id).is_none())
        };
        // A move waits 20 election timeouts for a silent replica, to compare it (R49).
        self.demand(40, |world| match groups.iter().find(|group| !is_repaired(world, **group)) {
            Some(group) => Err(format!("G11: the group {group} is not repaired")),
            None => Ok(()),
        })
        .await;
    }

    /// Removes a node that runs, which drains it first.
    pub(super) async fn remove(&mut self, id: NodeId, groups: &[GroupId]) {
        if !self.can_spare(id, groups) {
            return self.grow();
        }
        self.note("removals", id);
        let process = self.at(id).process.as_mut().expect("invariant: all nodes run at rest");
        process.is_stopping = true;
        let root = process.root.with_timeout(PATIENCE);
        // The node ends with its call.
        self.calls.push(spawn(async move { root.leave().await }));
        self.demand(30, |world| match world.machines[&id].process {
            Some(_) => Err(format!("G11: node {id} does not leave")),
            None => Ok(()),
        })
        .await;
        self.machines.remove(&id);
    }

    /// G11: the others lead the groups of a node before it has stopped.
    pub(super) async fn stop_gently(&mut self, id: NodeId, groups: &[GroupId]) {
        let leads =
            |group: &&GroupId| self.machines[&id].replica(**group).is_some_and(|s| s.is_leader());
        let shared = groups.iter().filter(leads).filter(|group| self.replicas(**group).len() > 1);
        let led: Vec<_> =
            shared.filter_map(|g| self.machines[&id].process.as_ref()?.hub.hosted(*g)).collect();
        let terms: Vec<_> = led.iter().map(|hosted| hosted.replica.status.borrow().term).collect();
        self.shut_down(id);
        while self.machines[&id].process.is_some() {
            self.tick(50).await;
        }
        for (hosted, term) in led.iter().zip(terms) {
            let has_successor = hosted.replica.status.borrow().term > term;
            assert!(has_successor, "G11: node {id} has stopped as a leader{}", self.describe());
        }
    }

    /// G12: one node starts alone after a power loss of all.
    pub(super) async fn start_alone(&mut self, id: NodeId, groups: &[GroupId]) {
        self.note("lone starts", id);
        let applied =
            |world: &Self, group: GroupId| world.machines[&id].replica(group).map(|s| s.applied);
        let before: Vec<_> = groups.iter().map(|group| (*group, applied(self, *group))).collect();
        for id in self.ids() {
            self.kill(id).await;
        }
        self.start(id);
        self.demand(5, |world| {
            match before.iter().find(|(group, old)| applied(world, *group) < *old) {
                Some((group, _)) => {
                    Err(format!("G12: the group {group} lacks writes on node {id}"))
                }
                None => Ok(()),
            }
        })
        .await;
    }

    /// G12: the majority of a group is lost for good, while that of the catalogue stays. The final
    /// reads find any acknowledged write that is gone.
    pub(super) async fn lose_a_majority(&mut self, listed: &[(GroupId, &'static str)]) {
        let Some(&(group, name)) = listed.first() else { return };
        let holders: Vec<NodeId> = self.replicas(group).into_keys().collect();
        let (lost, survivors) = holders.split_at(holders.len().div_ceil(2));
        let has_survivor =
            |(g, _): &(GroupId, _)| self.replicas(*g).keys().any(|n| !lost.contains(n));
        let rest: Vec<NodeId> = self.ids().into_iter().filter(|id| !lost.contains(id)).collect();
        let is_possible =
            rest.len() > lost.len().max(2) && self.active().iter().any(|n| rest.contains(n));
        if !is_possible || !listed.iter().all(has_survivor) {
            return self.grow();
        }
        self.note("lost majorities", lost[0]);
        // One of two survivors misses the last write.
        if let [behind, ahead] = *survivors {
            self.kill(behind).await;
            self.insist(ahead, |client, world| client.write(name, world.write(None), false)).await;
        }
        for id in lost {
            self.kill(*id).await;
            self.machines.remove(id);
        }
        rest.iter().for_each(|id| self.start(*id));
        let until = Instant::now() + self.setup.config.election_timeout() * 3;
        while Instant::now() < until || self.machines[&rest[0]].status().role == Role::Starting {
            self.tick(200).await;
        }
        for &id in lost {
            self.order(rest[0], |cluster| async move { cluster.force_remove(id).await }).await;
        }
        for &(_, name) in listed {
            let recover = |cluster: Cluster| async move {
                cluster.recover(&format!("journal/{name}")).await.map(drop)
            };
            self.order(rest[0], recover).await;
        }
    }

    /// G10: a cluster at rest changes nothing for ten minutes.
    pub(super) async fn idle(&mut self) {
        self.note("idle ten minutes", 0);
        let version = |world: &Self| world.cluster().map(|cluster| cluster.catalogue().version());
        let (before, until) = (version(self), Instant::now() + Duration::from_secs(600));
        while Instant::now() < until {
            self.tick(20_000).await;
        }
        assert_eq!(version(self), before, "G10: the catalogue has changed at rest");
    }
}
