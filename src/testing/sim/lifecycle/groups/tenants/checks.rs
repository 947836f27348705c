//! The checks that look into the nodes: T6 and T7 at every tick, and the state at rest.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::super::machine::Process;
use super::super::rest::{LIMIT, Listed, require};
use super::Tenants;
use super::account::{Account, NAMES, NEW_KIND, kind_of};
use crate::base::lock::lock;
use crate::consensus::multi_raft::catalogue::Catalogue;
use crate::storage::log::shared::GroupId;
use crate::types::{NodeId, RaftId};

impl Tenants {
    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.world.machines.values().filter_map(|machine| machine.process.as_ref())
    }

    /// Reads the newest catalogue of the nodes that run.
    fn catalogue<T: Default>(&self, read: impl FnOnce(&Catalogue) -> T) -> T {
        let newest = self.processes().max_by_key(|process| process.cluster.catalogue().version());
        newest.map(|process| read(&process.cluster.catalogue())).unwrap_or_default()
    }

    pub(super) fn listed(&self) -> Listed {
        self.catalogue(|catalogue| {
            let find = |name| Some((catalogue.find(kind_of(name), name)?.id, name));
            NAMES.into_iter().filter_map(find).collect()
        })
    }

    /// The replicas of the new kind that the catalogue lists for this node.
    pub(super) fn new_kind_on(&self, node: NodeId) -> BTreeSet<(GroupId, RaftId)> {
        self.catalogue(|catalogue| {
            let entries = catalogue.of_kind(NEW_KIND);
            let all = entries.flat_map(|entry| entry.replicas.iter().map(|id| (entry.id, *id)));
            all.filter(|(_, id)| catalogue.node_id_of(*id) == node).collect()
        })
    }

    /// Lets up to this many milliseconds pass, and makes the checks that always hold.
    pub(super) async fn tick(&mut self, longest: u64) {
        let running = self.processes().map(|process| process.root.clone()).collect();
        let earlier = std::mem::replace(&mut self.roots, running);
        self.world.tick(longest).await;
        let (program, protocol) = &mut self.agreed;
        for status in earlier.iter().chain(&self.roots).map(|root| root.replica.status.borrow()) {
            *program = status.program_version.max(*program);
            *protocol = status.protocol.max(*protocol);
        }
        let ((program, protocol), all) = (self.agreed, self.release);
        assert!(program <= all.version && protocol <= all.protocol, "T6: the catalogue is ahead");
        for (group, name) in self.listed() {
            lock(&self.world.ledger).of(group, name);
            assert!(all.has_new_kind || kind_of(name) != NEW_KIND, "T7: {name} exists too early");
            for hosted in self.processes().filter_map(|process| process.hub.hosted(group)) {
                let status = hosted.replica.status.borrow();
                assert!(status.program_version <= program, "T6: the program of {name} is ahead");
                assert!(status.protocol <= protocol, "T6: the protocol of {name} is ahead");
            }
        }
        if let Some((node, had)) = &self.lacking {
            let has = self.new_kind_on(*node);
            assert!(
                has.is_subset(had),
                "T7: node {node} lacks the kind of {has:?}; it had {had:?}"
            );
        }
    }

    pub(super) async fn pass(&mut self, seconds: u64) {
        let until = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < until {
            self.tick(500).await;
        }
    }

    /// Ends all faults except full disks.
    pub(super) fn heal(&mut self) {
        self.world.setup.network.links.heal();
        self.world.revive();
    }

    /// Ends all faults, and waits without a call until nothing is left to do.
    pub(super) async fn rest(&mut self) {
        let deadline = Instant::now() + LIMIT;
        loop {
            self.heal();
            self.tick(600).await;
            let Err(unrest) = self.check_rest().await else { break };
            assert!(Instant::now() < deadline, "{unrest}{}", self.world.describe());
        }
        self.world.note("rests", 0);
        let mut history = lock(&self.history);
        history.close();
        history.versions.insert(self.catalogue(Catalogue::last_group) + 1, self.release.version);
    }

    async fn check_rest(&self) -> Result<(), String> {
        self.world.check_idle()?;
        let (listed, newest) = (self.listed(), self.catalogue(Catalogue::version));
        let is_current = self.processes().all(|p| p.cluster.catalogue().version() == newest);
        require(is_current, || "G5: a catalogue is behind".to_owned())?;
        let versions = (self.release.version, self.release.protocol);
        require(self.agreed == versions, || format!("T6: the cluster is at {:?}", self.agreed))?;
        for (group, name) in &listed {
            let is_visible = self.world.entry(*group).is_some_and(|entry| entry.is_visible());
            require(is_visible, || format!("T1: {name} is still being created or deleted"))?;
            let mut states = Vec::new();
            for (id, status) in self.world.check_replicas(*group, name)? {
                let own = (status.program_version, status.protocol);
                require(own == versions, || format!("T6: {name} stays at {own:?}"))?;
                states.push(self.peek(id, name).await.ok_or("G6: a replica is not found")?);
            }
            let are_equal = states.windows(2).all(|two| two[0] == two[1]);
            require(are_equal, || format!("T2: the replicas of {name} differ"))?;
            require(states[0].timers.is_empty(), || format!("T5: {name} has a timer"))?;
        }
        for id in self.world.ids() {
            self.check_tasks(id, &listed)?;
            self.world.check_node(id, &listed).await?;
        }
        Ok(())
    }

    fn check_tasks(&self, id: NodeId, listed: &Listed) -> Result<(), String> {
        let machine = &self.world.machines[&id];
        let term = |group: &GroupId| {
            machine.replica(*group).filter(|status| status.is_leader()).map(|s| (*group, s.term))
        };
        let led: Vec<_> = listed.keys().filter_map(term).collect();
        let tasks = machine.process.as_ref().ok_or("G3: a node does not run")?.program.tasks();
        require(tasks == led, || format!("T10: node {id} leads {led:?}, and runs {tasks:?}"))
    }

    async fn peek(&self, id: NodeId, name: &'static str) -> Option<Account> {
        let group = self.client(id, name)?.kind.get(name).await.ok()??;
        group.local().ok()?.peek(Account::clone).ok()
    }
}
