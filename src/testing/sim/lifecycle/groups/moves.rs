//! What an operator does to the placement, crashes at each step of a move, and the checks G9 and G10.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::super::world::spawn;
use super::machine::Machine;
use super::world::{NAMES, World};
use crate::consensus::multi_raft::catalogue::records::{Entry, Move};
use crate::groups::Cluster;
use crate::storage::log::shared::GroupId;
use crate::types::{Membership, NodeId, RaftId};

/// The most nodes of a run.
const MAX_NODES: usize = 6;

impl World {
    /// The handle of the first node that runs.
    pub(super) fn cluster(&self) -> Option<Cluster> {
        self.machines.values().find_map(|machine| Some(machine.process.as_ref()?.cluster.clone()))
    }

    pub(super) fn entry(&self, group: GroupId) -> Option<Entry> {
        self.cluster()?.catalogue().group(group).cloned()
    }

    /// The nodes that may have replicas.
    pub(super) fn active(&self) -> Vec<NodeId> {
        let Some(cluster) = self.cluster() else { return Vec::new() };
        let catalogue = cluster.catalogue();
        catalogue.active().map(|node| catalogue.node_id_of(node)).collect()
    }

    pub(super) fn grow(&mut self) {
        // A node that comes during the bootstrap is refused, because its list of nodes differs.
        let is_founded = self.machines.values().all(|m| !m.status().cluster_id.is_empty());
        if is_founded && self.machines.len() < MAX_NODES {
            self.last_id += 1;
            self.note("joins", self.last_id);
            self.machines.insert(self.last_id, Machine::default());
        }
    }

    /// Begins a call of an operator, through any node. It may be refused, or never finish.
    pub(super) fn operate(&mut self) {
        let (through, node, other) = (self.any(), self.any(), self.any());
        let (choice, count) = (self.rng.below(12), self.rng.pick(&[1, 2, 3, 3, 3, 4, 5]));
        let group = format!("journal/{}", self.rng.pick(&NAMES));
        let Some(process) = &self.machines[&through].process else { return };
        let cluster = process.cluster.with_timeout(Duration::from_secs(2));
        if choice == 0 {
            return self.grow();
        }
        self.counts.add("operations", 1);
        let line =
            || format!("operation {choice} of {group}, nodes {node} and {other}, count {count}");
        self.trace.line(self.trace.now(), line);
        self.calls.push(spawn(async move {
            match choice {
                1 | 2 => cluster.drain(node).await,
                3 | 4 => cluster.undrain(node).await,
                5 => cluster.set_replicas("journal", count).await,
                6 => cluster.prefer_leader(&group, node).await,
                7 => cluster.unpin(&group).await,
                _ => cluster.move_replica(&group, node, other).await,
            }
        }));
    }

    /// Moves a replica there and back, and crashes nodes at random moments until both moves and the
    /// drops have ended.
    pub(super) async fn crash_during_moves(&mut self, group: GroupId, name: &'static str) {
        let holders: Vec<NodeId> = self.replicas(group).into_keys().collect();
        let free: Vec<NodeId> =
            self.active().into_iter().filter(|n| !holders.contains(n)).collect();
        if free.is_empty() {
            return self.grow();
        }
        let (old, new) = (self.rng.pick(&holders), self.rng.pick(&free));
        for (from, to) in [(old, new), (new, old)] {
            let Some(cluster) = self.cluster() else { return };
            let call =
                async move { cluster.move_replica(&format!("journal/{name}"), from, to).await };
            self.calls.push(spawn(call));
            let (until, crashes) =
                (Instant::now() + Duration::from_secs(3), self.rng.pick(&[8, 25, 200]));
            while Instant::now() < until && self.machines[&from].replica(group).is_some() {
                self.tick(40).await;
                if self.rng.one_in(crashes) {
                    let (id, step) = (self.any(), self.step_of(group, from));
                    self.note(step, id);
                    self.kill(id).await;
                }
                for id in self.ids() {
                    if self.rng.one_in(10) {
                        self.start(id);
                    }
                }
            }
            self.ids().into_iter().for_each(|id| self.start(id));
        }
    }

    /// The name under which a crash at this moment of a move is counted.
    fn step_of(&self, group: GroupId, from: NodeId) -> &'static str {
        let newest =
            self.machines.values().filter_map(|m| m.members(group)).max_by_key(|(_, m)| m.index);
        let moving = self.entry(group).and_then(|entry| entry.moving);
        match (moving, newest) {
            (Some(m), Some((_, members))) if m.to >= members.next_raft_id => {
                "crashes before the learner"
            }
            (Some(_), Some((_, members))) if members.is_joint() => "crashes in the joint change",
            (Some(m), Some((_, members))) if members.was_removed(m.from) => {
                "crashes before the unlisting"
            }
            (Some(_), _) => "crashes while the learner catches up",
            (None, Some((_, members))) if members.by_node(from).is_none() => {
                "crashes during the drop"
            }
            (None, _) => "crashes before the move",
        }
    }

    /// G9. An older catalogue is good enough, because the memberships only advance.
    pub(super) fn check_moves(&self) {
        let Some(cluster) = self.cluster() else { return };
        let catalogue = cluster.catalogue();
        let has_changed = |e: &&Entry| !e.is_as_founded() && e.recovery.is_none();
        for entry in catalogue.entries().filter(has_changed) {
            let running = self.machines.values().filter_map(|machine| machine.members(entry.id));
            let running: Vec<(RaftId, Membership)> = running.collect();
            let is_unlisted = |id: &RaftId| {
                *id < entry.next_raft_id()
                    && !entry.replicas.contains(id)
                    && catalogue.is_member(*id)
            };
            let needs_one = |(own, m): &&(RaftId, Membership)| {
                let mut voters = m.conf_state.voters.iter().chain(&m.conf_state.voters_outgoing);
                entry.replicas.contains(own) && voters.any(is_unlisted)
            };
            let stale = running.iter().filter(needs_one).count();
            assert!(
                stale == 0 || 2 * stale < entry.replicas.len(),
                "G9: unlisted too early: {entry:?}"
            );
            let Some(&Move { from, to, .. }) = entry.moving.as_deref() else { continue };
            let lacks_a_voter = |(_, m): &(RaftId, Membership)| {
                to != 0 && from != 0 && m.was_removed(from) && m.conf_state.learners.contains(&to)
            };
            assert!(!running.iter().any(lacks_a_voter), "G9: removed too early: {entry:?}");
        }
    }

    /// G10, and the number of replicas of G6.
    pub(super) fn check_placement(&self, group: GroupId, leader: NodeId) -> Result<(), String> {
        let (entry, active) =
            (self.entry(group).ok_or("G6: a group is not listed")?, self.active());
        let cluster = self.cluster().ok_or("G3: no node runs")?;
        let holders: Vec<NodeId> = self.replicas(group).into_keys().collect();
        let mut zones: BTreeMap<u64, (usize, usize)> = BTreeMap::new();
        for node in &active {
            let (held, nodes) = zones.entry(node % self.setup.zones).or_default();
            (*held, *nodes) = (*held + usize::from(holders.contains(node)), *nodes + 1);
        }
        let placed: usize = zones.values().map(|(held, _)| held).sum();
        let most = zones.values().map(|(held, _)| *held).max().unwrap_or(0);
        let wanted = entry.wanted as usize;
        let violation = if entry.moving.is_some() || entry.replicas.len() != holders.len() {
            "G10: it is still moving"
        } else if placed != wanted.min(active.len()) || holders.len() > wanted {
            "G6: it has the wrong number of replicas"
        } else if !entry.is_pinned
            && zones.values().any(|(held, nodes)| held + 1 < most && held < nodes)
        {
            "G10: it is not spread over the zones"
        } else if cluster.catalogue().node_id_of(entry.leader) != leader {
            "G10: its preferred leader does not lead"
        } else {
            return Ok(());
        };
        Err(format!("{violation}: {entry:?} on {holders:?} of {active:?}"))
    }
}
