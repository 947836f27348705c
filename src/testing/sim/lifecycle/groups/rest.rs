//! Waits for a cluster without calls or faults to come to rest, and checks G5 to G7 and G10.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;

use super::journal::Journal;
use super::machine::Process;
use super::world::{NAMES, World};
use crate::base::lock::lock;
use crate::groups::cluster::{GroupStatus, Selection};
use crate::status::{Level, Status};
use crate::storage::log::shared::GroupId;
use crate::storage::vfs::Vfs;
use crate::types::NodeId;

/// How long a cluster may take to come to rest. A call or a transfer may have to time out first.
pub(super) const LIMIT: Duration = Duration::from_secs(60);
/// The log begins to carry at 16 segments. A few more are being freed, or written.
const MAX_SEGMENTS: u64 = 20;

/// The groups that exist, by their ids.
pub(super) type Listed = BTreeMap<GroupId, &'static str>;

pub(super) fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    holds.then_some(()).ok_or_else(otherwise)
}

impl World {
    /// Ends all faults, and waits until nothing is left to do.
    pub(super) async fn rest(&mut self) {
        // An alarm from the time of the faults may wake a leader once more, but not at each survey.
        for _ in 0..3 {
            self.settle().await;
            if self.survey().await {
                return self.note("rests", 0);
            }
        }
        panic!("G5: a survey wakes groups{}", self.describe());
    }

    /// Cancels the disk faults that are still to come, and starts all nodes.
    pub(super) fn revive(&mut self) {
        for id in self.ids() {
            let machine = self.at(id);
            if !machine.has_failed_disk() {
                machine.disk.disarm();
                machine.disk_fault = None;
            }
            self.start(id);
        }
    }

    async fn settle(&mut self) {
        self.setup.network.links.heal();
        let deadline = Instant::now() + LIMIT;
        let mut quiet_since = (Instant::now(), 0);
        loop {
            self.revive();
            self.tick(400).await;
            let traffic = self.setup.network.bundled_bytes();
            let is_long = quiet_since.0.elapsed() > self.setup.config.election_timeout();
            let unrest = match traffic == quiet_since.1 {
                true => match self.check_rest().await {
                    Ok(()) if is_long => self.check_plan().await.err(),
                    rest => rest.err(),
                },
                false => Some("G5: the groups keep sending".to_owned()),
            };
            if let Some(unrest) = unrest {
                assert!(Instant::now() < deadline, "{unrest}{}", self.describe());
                quiet_since = (Instant::now(), traffic);
            } else if is_long {
                break;
            }
        }
        let listed = self.listed().await.expect("a cluster at rest answers");
        lock(&self.ledger).check_ends(&listed.into_keys().collect());
    }

    /// G5: an operator sees healthy groups. Returns whether all have slept on.
    async fn survey(&mut self) -> bool {
        let cluster = self.cluster().expect("invariant: all nodes run at rest");
        let groups = cluster.groups(Selection::All, "", NAMES.len()).await;
        let is_well = |g: &GroupStatus| g.level == Level::Healthy && g.leader == Some(g.preferred);
        assert!(groups.iter().all(is_well), "G5: the operator sees {groups:?}");
        self.tick(300).await;
        cluster.nodes().await.iter().all(|node| node.is_heard && node.awake == 0)
    }

    /// Asks the catalogue, which wakes no group.
    pub(super) async fn listed(&self) -> Result<Listed, String> {
        let process = self.machines.values().find_map(|machine| machine.process.as_ref());
        let (journals, mut listed) = (&process.ok_or("no node runs")?.journals, Listed::new());
        for name in NAMES {
            let group = journals.get(name).await.map_err(|error| format!("G5: {name}: {error}"))?;
            listed.extend(group.map(|group| (group.id(), name)));
        }
        listed.iter().for_each(|(id, name)| _ = lock(&self.ledger).of(*id, name));
        Ok(listed)
    }

    /// All nodes run and vote, and nothing is awake.
    pub(super) fn check_idle(&self) -> Result<(), String> {
        require(self.calls.is_empty(), || "G5: a call never returns".to_owned())?;
        for (id, machine) in &self.machines {
            let process = machine.process.as_ref().filter(|process| !process.is_stopping);
            let awake = process.ok_or("G3: a node does not run")?.hub.counts.awake.load(Relaxed);
            require(awake == 0, || format!("G5: {awake} replicas on node {id} stay awake"))?;
            let status = machine.status();
            let voters = status.members.iter().filter(|member| member.voter).count();
            let is_whole = voters == self.machines.len() && voters == status.members.len();
            require(is_whole && status.has_leader(), || format!("G5: node {id} lacks members"))?;
        }
        Ok(())
    }

    async fn check_rest(&self) -> Result<(), String> {
        self.check_idle()?;
        let listed = self.listed().await?;
        for (group, name) in &listed {
            self.check_group(*group, name).await?;
        }
        for id in self.machines.keys() {
            self.check_node(*id, &listed).await?;
        }
        Ok(())
    }

    /// It surveys the nodes, which ends the silence.
    async fn check_plan(&self) -> Result<(), String> {
        let mut processes = self.machines.values().filter_map(|machine| machine.process.as_ref());
        let planner = processes.find(|process| process.root.replica.leads());
        let plan =
            planner.ok_or("G5: no planner")?.cluster.plan().await.map_err(|e| e.to_string())?;
        let waits = plan.waiting.iter().any(|reason| !reason.contains("no node can take"));
        require(plan.steps.is_empty() && !waits, || format!("G10: {plan:?}"))
    }

    /// The replicas of a group that run, by their nodes.
    pub(super) fn replicas(&self, group: GroupId) -> BTreeMap<NodeId, Status> {
        self.machines.iter().filter_map(|(id, m)| Some((*id, m.replica(group)?))).collect()
    }

    /// Returns the replicas of a group, if they are in place and have applied everything.
    pub(super) fn check_replicas(
        &self,
        group: GroupId,
        name: &str,
    ) -> Result<BTreeMap<NodeId, Status>, String> {
        let replicas = self.replicas(group);
        let leader = replicas.values().find(|status| status.is_leader());
        let leader = leader.ok_or_else(|| format!("G4: {name} has no leader"))?;
        self.check_placement(group, leader.id)?;
        for (id, status) in &replicas {
            let mut members: Vec<_> = status.members.iter().map(|m| (m.id, m.voter)).collect();
            members.sort_unstable();
            let is_placed = members.into_iter().eq(replicas.keys().map(|id| (*id, true)));
            require(is_placed, || format!("G6: {name} has other members on node {id}"))?;
            let follows = (status.leader_id, status.applied) == (leader.id, leader.last_index);
            require(follows, || format!("G5: {name} is behind on node {id}"))?;
        }
        Ok(replicas)
    }

    async fn check_group(&self, group: GroupId, name: &str) -> Result<(), String> {
        let mut states = Vec::new();
        for id in self.check_replicas(group, name)?.keys() {
            states.push(self.peek(*id, name).await.ok_or("G6: a replica is not found")?);
        }
        // A timer may have fired since the statuses were published.
        let are_equal = states.windows(2).all(|two| two[0] == two[1]);
        require(are_equal, || format!("G1: the replicas of {name} differ"))?;
        require(states.iter().all(|s| s.alarm.is_none()), || format!("G7: {name} has a timer"))
    }

    /// The state of the replica on this node.
    pub(super) async fn peek(&self, id: NodeId, name: &str) -> Option<Journal> {
        let group = self.machines[&id].process.as_ref()?.journals.get(name).await.ok()??;
        group.local().ok()?.peek(Journal::clone).ok()
    }

    pub(super) async fn check_node(&self, id: NodeId, listed: &Listed) -> Result<(), String> {
        let machine = &self.machines[&id];
        let Process { hub, .. } = machine.process.as_ref().ok_or("G3: a node does not run")?;
        let runs = |group: &GroupId| machine.replica(*group).is_some();
        let own: BTreeSet<GroupId> = listed.keys().copied().filter(runs).collect();
        let read = hub.read(|log| Ok((log.listing().replicas, log.usage()))).await;
        let (logged, usage) = read.map_err(|error| error.to_string())?;
        let logged: Vec<GroupId> = logged.iter().map(|listed| listed.replica.group).collect();
        require(own.iter().eq(&logged), || format!("G6: node {id} has {logged:?}, not {own:?}"))?;
        for dir in machine.disk.list(Path::new("/data/groups")).unwrap_or_default() {
            let is_own = own.iter().any(|group| dir.starts_with(&format!("{group}-")));
            require(is_own, || format!("G6: node {id} keeps the directory {dir}"))?;
        }
        let segment = self.setup.config.log_segment_size;
        let is_bound = usage.total <= MAX_SEGMENTS * segment + 2 * usage.live;
        require(is_bound, || format!("G6: the log of node {id} has {usage:?}"))?;
        let health = machine.status().health();
        // Two voters tolerate no failure.
        let is_well = health.level == Level::Healthy || self.machines.len() == 2;
        require(is_well, || format!("G5: node {id} is not healthy: {health:?}"))
    }

    pub(super) fn describe(&self) -> String {
        let line = |what: &str, id: &NodeId, s: &Status| {
            let members: Vec<_> = s.members.iter().map(|m| (m.id, m.role)).collect();
            let Status { role, term, leader_id, applied, last_index, health, .. } = s;
            format!(
                "\n  {what} on node {id}: {role:?} of {members:?} in term {term}, led by \
                 {leader_id}, at {applied} of {last_index}; {health}"
            )
        };
        let nodes = self.machines.iter().map(|(id, m)| line("the catalogue", id, &m.status()));
        let mut lines: Vec<String> = nodes.collect();
        for (group, history) in &lock(&self.ledger).groups {
            lines.extend(self.replicas(*group).iter().map(|(id, s)| line(history.name, id, s)));
        }
        lines.concat()
    }
}
