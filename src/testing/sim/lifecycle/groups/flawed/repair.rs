//! What an operator does about the flaws of a round, and the check F9.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;

use super::Flawed;
use super::lab::{Fault, KIND};
use crate::error::Result;
use crate::mailbox::Mailbox;
use crate::status::Level;
use crate::status::comparison::Comparison;
use crate::storage::log::shared::GroupId;
use crate::types::NodeId;

/// How long the repair may take. Calls may have to time out first.
const LIMIT: Duration = Duration::from_secs(150);

impl Flawed {
    pub(super) async fn repair(&mut self) {
        self.is_repairing = true;
        let restores = std::mem::take(&mut self.lab.state().restores);
        for (id, _) in restores.into_iter().filter(|(_, how)| how.fails) {
            self.world.kill(id).await;
            self.pass(Duration::from_secs(3)).await;
            self.world.start(id);
        }
        for truth in self.lab.state().replicas.values_mut() {
            truth.fault.take_if(|fault| *fault == Fault::Hangs);
        }
        let groups = Vec::from_iter(self.groups.keys().copied());
        for group in &groups {
            self.rebuild(*group).await;
        }
        self.lab.state().replicas.values_mut().for_each(|truth| truth.fault = None);
        let cluster = self.world.cluster().expect("invariant: all nodes run");
        let deadline = Instant::now() + LIMIT;
        while let Err(unrest) = self.check_rest() {
            assert!(Instant::now() < deadline, "F9: {unrest}{}", self.describe());
            let active = self.world.active();
            for id in self.world.ids().into_iter().filter(|id| !active.contains(id)) {
                let cluster = cluster.clone();
                drop(self.wait(async move { cluster.undrain(id).await }).await);
            }
            for group in &groups {
                let (cluster, name) = (cluster.clone(), self.groups[group].name);
                drop(
                    self.wait(async move { cluster.retry(&format!("{KIND}/{name}"), &[]).await })
                        .await,
                );
                self.resync(*group).await;
            }
            self.pass(Duration::from_secs(1)).await;
        }
    }

    /// Compares every group after a repair, so that its copies count as opinions again. A move for
    /// balance may still begin, whose new replica is left out at first.
    pub(super) async fn confirm(&mut self) {
        for group in Vec::from_iter(self.groups.keys().copied()) {
            let mut results: Vec<Result<Comparison>> = Vec::new();
            while !results.last().is_some_and(|last| last.as_ref().is_ok_and(Comparison::all_agree))
            {
                assert!(results.len() < 10, "F9: group {group} is not confirmed: {results:?}");
                self.repair().await;
                let node = self.groups[&group].voters.values().map(|(node, _)| *node).next();
                let mailbox = node.and_then(|node| self.mailbox(group, node));
                let mailbox = mailbox.expect("invariant: all replicas run after a repair");
                results.push(self.wait(async move { mailbox.compare().await }).await);
            }
        }
        self.repair().await;
    }

    fn mailbox(&self, group: GroupId, node: NodeId) -> Option<Mailbox> {
        let hosted = self.world.machines[&node].process.as_ref()?.hub.hosted(group)?;
        Some(Mailbox::new(hosted.replica.clone()))
    }

    /// Rebuilds a voter that has failed, if the group has a quorum without it.
    async fn rebuild(&mut self, group: GroupId) {
        let voters = self.groups[&group].voters.clone();
        let failed = voters.iter().find(|(_, (_, truth))| truth.fault == Some(Fault::Fails));
        let Some((old, (node, _))) = failed.filter(|_| voters.len() > 2) else { return };
        let (node, mut errors) = (*node, Vec::new());
        while self.world.entry(group).is_some_and(|entry| entry.replicas.contains(old)) {
            assert!(
                errors.len() < 10,
                "F9: node {node} is not rebuilt: {errors:?}{}",
                self.describe()
            );
            self.pass(Duration::from_secs(2)).await;
            let through =
                self.world.replicas(group).into_values().find(|status| status.is_leader());
            let Some(mailbox) = through.and_then(|leader| self.mailbox(group, leader.id)) else {
                errors.push("no leader".to_owned());
                continue;
            };
            match self.wait(async move { mailbox.resync(node).await }).await {
                Ok(_) => self.world.note("rebuilds", node),
                Err(error) => errors.push(error.to_string()),
            }
        }
    }

    /// Resyncs one voter that is wrong. If there is none, a comparison ends the report.
    async fn resync(&mut self, group: GroupId) {
        let voters = Vec::from_iter(self.groups[&group].voters.values().cloned());
        let wrong = voters.iter().find(|(_, truth)| truth.taint != 0).map(|(node, _)| *node);
        let Some((right, _)) = voters.iter().find(|(_, truth)| truth.taint == 0) else {
            // Its difference was never known. The operator restores a backup.
            self.world.note("states lost unknown", 0);
            let mut state = self.lab.state();
            let own = state.replicas.iter_mut().filter(|((id, _), _)| *id == group);
            return own.for_each(|(_, truth)| truth.taint = 0);
        };
        let Some(mailbox) = self.mailbox(group, *right) else { return };
        let (right, difference) = (*right, mailbox.difference());
        let Some(wrong) = wrong else {
            if difference.is_some() {
                drop(self.wait(async move { mailbox.compare().await }).await);
            }
            return;
        };
        let is_outvoted =
            difference.is_some_and(|d| d.is_in_minority(wrong) && d.majority.contains(&right));
        let resync = async move {
            match is_outvoted {
                true => mailbox.resync(wrong).await,
                false => mailbox.resync_from(wrong, right).await,
            }
        };
        match self.wait(resync).await {
            Ok(_) => self.world.note("resyncs", wrong),
            Err(error) => self.world.trace.line(self.world.trace.now(), || error.to_string()),
        }
    }

    pub(super) fn check_rest(&self) -> Result<(), String> {
        let require = |holds: bool, what: String| holds.then_some(()).ok_or(what);
        let nodes = self.world.machines.len();
        require(self.world.active().len() == nodes, "a node is drained".to_owned())?;
        for (group, watch) in &self.groups {
            let (name, replicas) = (watch.name, self.world.replicas(*group));
            let entry = self.world.entry(*group).ok_or("a group is not listed")?;
            let counts = [entry.replicas.len(), replicas.len(), watch.voters.len()];
            let is_placed = counts == [nodes.min(entry.wanted as usize); 3];
            require(is_placed && entry.moving.is_none(), format!("{name} is not placed"))?;
            let is_right = watch.voters.values().all(|(_, truth)| truth.is_sound());
            require(is_right, format!("{name} has a wrong replica"))?;
        }
        require(self.knowing().is_empty(), "a difference is reported".to_owned())?;
        for (id, machine) in &self.world.machines {
            let process = machine.process.as_ref().ok_or("a node does not run")?;
            require(process.hub.counts.awake.load(Relaxed) == 0, format!("node {id} is awake"))?;
            let health = machine.status().health();
            require(health.level == Level::Healthy, format!("node {id}: {health}"))?;
        }
        require(self.world.calls.is_empty(), "a call has not returned".to_owned())
    }
}
