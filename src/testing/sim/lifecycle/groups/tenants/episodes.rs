//! What happens to a cluster beside the calls and faults, and what must work meanwhile.

use super::super::machine::{Machine, addr_of};
use super::account::{OLD_NAMES, Release, kind_of};
use super::{RESERVE, Tenants};
use crate::base::lock::lock;
use crate::base::protocol;
use crate::types::NodeId;

impl Tenants {
    pub(super) async fn episode(&mut self) {
        let can_lose_a_group = 2 * self.world.setup.replicas < self.world.machines.len();
        match self.world.rng.below(8) {
            0 => self.work(8_000).await,
            1..=3 if can_lose_a_group => self.lose_a_group().await,
            1 => self.work(8_000).await,
            2 if self.world.machines.len() == 3 => self.break_a_link().await,
            3 | 4 => self.fill_disks().await,
            5 | 6 if self.release.has_new_kind => self.drop_a_kind().await,
            _ => self.roll_out().await,
        }
    }

    fn other_than(&mut self, id: NodeId) -> NodeId {
        let others = Vec::from_iter(self.world.ids().into_iter().filter(|other| *other != id));
        self.world.rng.pick(&others)
    }

    /// Restarts a node with this release.
    async fn deploy(&mut self, id: NodeId, release: Release) {
        if self.world.rng.one_in(2) {
            self.world.shut_down(id);
            self.tick(1_000).await;
        }
        self.world.kill(id).await;
        self.world.trace.line(self.world.trace.now(), || format!("node {id} gets {release:?}"));
        self.world.at(id).release = Some(release);
        self.world.start(id);
    }

    /// T6 and T7: all nodes but one get a new release. Then they go back, or the last one follows.
    async fn roll_out(&mut self) {
        let (old, last) = (self.release, self.world.any());
        let rises = !self.world.rng.one_in(4);
        let version = old.version + u32::from(rises);
        let new = Release { version, protocol: protocol::NEWEST, has_new_kind: true };
        let first = Vec::from_iter(self.world.ids().into_iter().filter(|id| *id != last));
        for id in &first {
            self.deploy(*id, new).await;
            self.work(1_000).await;
        }
        self.work(4_000).await;
        if self.world.rng.one_in(3) {
            self.world.note("rollbacks", 0);
            for id in first {
                self.deploy(id, old).await;
                self.work(600).await;
            }
            return;
        }
        self.world.note(if old.protocol < new.protocol { "upgrades" } else { "rollouts" }, last);
        self.release = new;
        self.deploy(last, new).await;
        self.work(4_000).await;
        if self.world.setup.replicas == 3 && self.world.rng.one_in(2) {
            self.rest().await;
            self.world.note("creations with a node down", last);
            self.world.kill(last).await;
            let (names, id) = (self.names(), self.other_than(last));
            let name = self.world.rng.pick(&names);
            self.insist("T1", (id, name), |client, _| client.delete()).await;
            self.insist_on_write("T6", id, name).await;
        }
    }

    /// T7: one node runs a release without a kind that has groups.
    async fn drop_a_kind(&mut self) {
        let id = self.world.any();
        self.world.note("dropped kinds", id);
        self.deploy(id, Release { has_new_kind: false, ..self.release }).await;
        // The catalogue needs a leader, and that a report of the node.
        self.pass(5).await;
        for name in OLD_NAMES {
            self.insist_on_write("T7", id, name).await;
        }
        self.lacking = Some((id, self.new_kind_on(id)));
        self.work(6_000).await;
        self.lacking = None;
        self.deploy(id, self.release).await;
    }

    /// T9.
    async fn break_a_link(&mut self) {
        self.rest().await;
        let one = self.world.any();
        let other = self.other_than(one);
        self.world.note("broken links", one);
        self.world.setup.network.links.cut(&addr_of(one), &addr_of(other));
        for name in self.names() {
            for id in [one, other] {
                self.insist_on_write("T9", id, name).await;
            }
        }
        self.work(3_000).await;
    }

    /// T8: another program fills one disk, or all.
    async fn fill_disks(&mut self) {
        self.rest().await;
        let (full, names, are_all_full) =
            (self.world.any(), self.names(), self.world.rng.one_in(3));
        let (id, name) = (self.other_than(full), self.world.rng.pick(&names));
        self.world.note("full disks", if are_all_full { 0 } else { full });
        // Below a half and a quarter of the reserve, a node stores less and less.
        let tenths = if are_all_full { 7 } else { self.world.rng.pick(&[7, 3, 1]) };
        for id in if are_all_full { self.world.ids() } else { vec![full] } {
            self.world.at(id).disk.leave_room(Some(RESERVE * tenths / 10));
        }
        if self.world.setup.replicas == 3 && self.world.rng.one_in(2) {
            self.pass(2).await;
            self.insist("T8", (id, name), |client, _| client.delete()).await;
            for other in if are_all_full { Vec::new() } else { names } {
                let group = self.insist_on_write("T8", id, other).await;
                let has_choice = other == name && self.world.machines.len() > 3;
                let is_there = self.world.replicas(group).contains_key(&full);
                assert!(!has_choice || !is_there, "T8: the full node {full} gets the new {name}");
            }
        }
        self.work(7_000).await;
        // A disk without a limit reports no free space, so the node would keep its last measurement.
        self.world.machines.values().for_each(|machine| machine.disk.leave_room(Some(1 << 40)));
    }

    /// Empties these machines, and removes their nodes through another one.
    pub(super) async fn lose_nodes(&mut self, lost: &[NodeId], through: NodeId) {
        for id in lost {
            self.world.kill(*id).await;
            *self.world.at(*id) = Machine { release: Some(self.release), ..Machine::default() };
        }
        // Otherwise the empty nodes are refused, because groups would lose their quorum.
        self.pass(2).await;
        for &id in lost {
            self.world
                .order(through, |cluster| async move { cluster.force_remove(id).await })
                .await;
        }
    }

    /// T3: all nodes of one group lose their disks. Other groups may keep a replica.
    async fn lose_a_group(&mut self) {
        self.work(2_000).await;
        self.rest().await;
        let mut groups = Vec::new();
        for (group, name) in self.listed() {
            let nodes = Vec::from_iter(self.world.replicas(group).into_keys());
            let back_up = |_, run: &mut Self| {
                let holder = run.world.replicas(group).into_keys().next().unwrap_or(nodes[0]);
                run.client(holder, name).expect("invariant: all nodes run").back_up()
            };
            self.insist("T3", (nodes[0], name), back_up).await;
            self.insist_on_write("G4", nodes[0], name).await;
            groups.push((group, name, lock(&self.backups).last().cloned()));
        }
        self.rest().await;
        let holders = |group| Vec::from_iter(self.world.replicas(group).into_keys());
        let placed = Vec::from_iter(groups.iter().map(|(group, ..)| holders(*group)));
        let Some(lost) = placed.first() else { return };
        let left = Vec::from_iter(self.world.ids().into_iter().filter(|id| !lost.contains(id)));
        self.lose_nodes(lost, left[0]).await;
        if self.world.rng.one_in(2) {
            self.heal();
            self.pass(3).await;
        }
        for ((group, name, backup), nodes) in groups.into_iter().zip(&placed) {
            let (id, backup) =
                (self.world.rng.pick(&left), backup.expect("invariant: it has been taken"));
            if nodes.iter().all(|node| lost.contains(node)) {
                self.world.note("lost groups", id);
                let restored =
                    self.insist("T3", (id, name), |c, _| c.restore(backup.clone())).await;
                assert!(restored == group, "T3: the restored {name} has another id");
            } else if nodes.iter().any(|node| lost.contains(node)) {
                let recover = |_, run: &mut Self| {
                    let cluster = run
                        .world
                        .at(id)
                        .process
                        .as_ref()
                        .expect("invariant: it runs")
                        .cluster
                        .clone();
                    async move { cluster.recover(&format!("{}/{name}", kind_of(name))).await }
                };
                self.insist("G12", (id, name), recover).await;
            }
        }
        self.work(2_000).await;
    }
}
