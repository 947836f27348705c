//! A random walk over a cluster: crashes, partitions, lost, duplicated and reordered messages, slow
//! disks and Stores, and membership changes. At the end everything is repaired, and the cluster
//! must elect a leader, commit a write, and agree on one state.
//!
//! A failure names its seed; `RAFTLINE_SEED=n` repeats it alone, `RAFTLINE_SEEDS=n` runs more.

use std::collections::BTreeSet;

use super::calls::{Answer, join};
use super::cluster::{Cluster, Load};
use super::text;
use crate::base::rng::{Rng, sized};
use crate::consensus::node::Node;
use crate::consensus::node::event::{Change, Freshness};
use crate::error::Outcome;
use crate::store::panic_text;
use crate::testing::stepped::Machine;
use crate::testing::stepped::disk::{addr, incarnation};
use crate::types::{Member, NodeId};

const SEEDS: u64 = 10;
const STEPS: usize = 250;
const MAX_MACHINES: u64 = 6;

struct Walk {
    c: Cluster,
    rng: Rng,
    proposed: u64,
    definite: BTreeSet<String>,
    durable: bool,
}

impl Walk {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut c = Cluster::new(seed);
        // Small limits, so that snapshots, probes and full windows occur.
        c.config.snapshot_entries = 3 + rng.below(20);
        c.config.snapshot_trailing_entries = rng.below(6);
        c.config.max_inflight_msgs = 1 + rng.below(8) as usize;
        c.config.max_size_per_msg = 1 + rng.below(200);
        c.config.max_apply_lag = 300 + rng.below(3000);
        let durable = rng.one_in(2);
        let c = c.bootstrap(1 + rng.below(5), durable);
        Self { c, rng, proposed: 0, definite: BTreeSet::new(), durable }
    }

    fn any(&mut self) -> NodeId {
        self.rng.pick(&self.c.ids())
    }

    fn any_up(&mut self) -> Option<NodeId> {
        let up = self.c.up();
        (!up.is_empty()).then(|| self.rng.pick(&up))
    }

    fn step(&mut self) {
        match self.rng.below(100) {
            0..40 => self.network(),
            40..62 => self.clock(),
            62..78 => self.request(),
            78..84 => self.membership(),
            84..92 => self.storage(),
            _ => self.fault(),
        }
        self.check_calls();
    }

    fn network(&mut self) {
        for _ in 0..1 + self.rng.below(8) {
            let len = self.c.net.len() as u64;
            if len == 0 {
                return;
            }
            let i = if self.rng.below(3) == 0 { self.rng.below(len) as usize } else { 0 };
            let [lost, twice, late] = [20, 20, 4].map(|n| self.rng.one_in(n));
            // Snapshots and forwarded requests are not duplicated: each of them ends only once.
            if twice && matches!(self.c.net[i].load, Load::Raft(_)) {
                self.c.net.push_back(self.c.net[i].clone());
            }
            let Some(packet) = self.c.net.remove(i) else { return };
            let fate = if lost { Cluster::lose } else { Cluster::deliver };
            // Sometimes several events arrive in one step.
            if late { fate(&mut self.c, packet) } else { self.c.transmit(packet, fate) }
        }
    }

    fn clock(&mut self) {
        let Some(id) = self.any_up() else { return };
        for _ in 0..1 + self.rng.below(4) {
            self.c.step(id, Machine::tick);
            if self.rng.below(4) > 0 {
                self.c.drive(id);
            }
        }
    }

    fn request(&mut self) {
        let Some(id) = self.any_up() else { return };
        if self.rng.below(3) > 0 {
            for _ in 0..1 + self.rng.below(4) {
                self.proposed += 1;
                let command = format!("c{}", self.proposed);
                match self.proposed % 2 {
                    0 => self.c.propose(id, &command),
                    _ => self.c.persist(id, &command),
                }
            }
        } else {
            let freshness = match self.rng.below(4) {
                0 => Freshness::AtLeast(self.rng.below(40)),
                1 => Freshness::Stale,
                _ => Freshness::Linearizable,
            };
            self.c.read(id, freshness, &format!("{freshness:?}"));
        }
        if self.rng.below(3) > 0 {
            self.c.drive(id);
        }
    }

    fn membership(&mut self) {
        let Some(at) = self.any_up() else { return };
        let change = match self.rng.below(9) {
            0 | 1 => {
                let id = 1 + self.rng.below(MAX_MACHINES);
                (!self.c.machines.contains_key(&id)).then(|| join(id, self.rng.below(4) > 0))
            }
            2 => Some(Change::Remove { node_id: self.any() }),
            3 => {
                let (node_id, addr) = (self.any(), format!("moved-{}:1", self.rng.below(5)));
                Some(Change::Announce { node_id, incarnation: incarnation(node_id, 0), addr })
            }
            4 | 5 => {
                let to = Some(self.any()).filter(|_| self.rng.below(3) > 0);
                self.c.transfer(at, to, "transfer");
                None
            }
            _ => Some(self.any_change()),
        };
        if let Some(change) = change {
            self.c.change(at, change.clone(), &format!("{change:?}"));
        }
        self.c.drive(at);
    }

    /// A change that an administrator may request, sensible or not.
    fn any_change(&mut self) -> Change {
        let (node_id, old, new) = (1 + self.rng.below(MAX_MACHINES), self.any(), self.any());
        match self.rng.below(7) {
            0 => Change::AddLearner { node_id, addr: addr(node_id) },
            1 => Change::AddVoter { node_id, addr: addr(node_id), added: false },
            2 => Change::Promote { node_id },
            3 => Change::Demote { node_id },
            4 => Change::Replace { old, new },
            _ => {
                let all =
                    Vec::from_iter(self.c.ids().into_iter().map(|id| (id, self.rng.below(3))));
                let these = |role| all.iter().filter(|m| m.1 == role).map(|m| m.0).collect();
                Change::SetMembers { voters: these(0), learners: these(1) }
            }
        }
    }

    fn storage(&mut self) {
        let id = self.any();
        let count = 1 + self.rng.below(3) as usize;
        match self.rng.below(6) {
            0 => self.c.at(id).disk_held = true,
            1 => self.c.at(id).store_held = true,
            2 => self.c.at(id).disk_held = false,
            3 => self.c.at(id).store_held = false,
            4 if self.c.is_up(id) => self.c.at(id).sync(count),
            5 if self.c.is_up(id) => self.c.run_store(id, count),
            _ => {}
        }
        self.c.drive(id);
    }

    fn fault(&mut self) {
        let (a, b) = (self.any(), self.any());
        match self.rng.below(8) {
            0 | 1 => {
                if self.c.is_up(a) && self.c.up().len() > 1 {
                    // Writes that were not synced may or may not have reached the disk.
                    let count = self.rng.below(4) as usize;
                    self.c.at(a).disk.sync(count);
                    self.c.crash(a);
                }
            }
            2..5 => self.restart(a),
            5 | 6 => drop(self.c.cut.insert((a, b))),
            _ => self.c.cut.clear(),
        }
    }

    fn restart(&mut self, id: NodeId) {
        if !self.c.is_up(id) {
            self.c.start(id).unwrap_or_else(|e| panic!("node {id} refuses to start: {e}"));
        }
    }

    /// Checks the results of calls, and starts machines that were admitted.
    fn check_calls(&mut self) {
        for (id, m) in &self.c.machines {
            assert!(m.fatal.is_none(), "node {id} stopped: {:?}", m.fatal);
        }
        for (call, answer) in self.c.answers() {
            match (answer, call.name.strip_prefix("propose ")) {
                (Ok(Answer::Applied(a)), Some(command)) => {
                    let there = &self.c.history[&a.index];
                    assert!(there.iter().any(|c| c == command), "acknowledged, not applied");
                    self.c.acknowledged.push(command.to_owned());
                }
                (Ok(_), Some(_)) => panic!("not a proposal's answer"),
                (Err(e), Some(command)) if e.outcome() == Outcome::NotApplied => {
                    self.definite.insert(command.to_owned());
                }
                (Ok(Answer::Members(m, _)), None) => self.c.start_joiner(&call, &m, self.durable),
                (Ok(Answer::Applied(a)), None) if call.name == "Linearizable" => {
                    let text = String::from_utf8(a.data).expect("text");
                    let seen: BTreeSet<&str> = text.split(' ').collect();
                    for write in &self.c.acknowledged[..call.sees] {
                        assert!(seen.contains(write.as_str()), "I12: a read misses {write}");
                    }
                }
                _ => {}
            }
        }
    }

    /// Repairs everything, then checks that there is a leader, that a new write succeeds, and that
    /// all states are equal.
    fn heal(&mut self) {
        self.c.cut.clear();
        for id in self.c.ids() {
            self.restart(id);
            let m = self.c.at(id);
            (m.disk_held, m.store_held) = (false, false);
            self.c.drive(id);
        }
        self.c.stabilize();
        self.check_calls();
        // I15: ten election timeouts for a leader, and as many again for the write.
        let mut ticks = 0;
        while self.ready_leader().is_none() {
            ticks += 1;
            assert!(ticks <= 200, "I15: no leader after healing: {}", self.describe());
            self.c.tick_all(1);
            self.check_calls();
        }
        for tick in 0..200 {
            // A running transfer of leadership may refuse the write. Then it is tried again.
            if let Some(leader) = self.ready_leader().filter(|_| tick % 20 == 0) {
                self.c.propose(leader, &format!("fresh{tick}"));
                self.c.drive(leader);
            }
            self.c.tick_all(1);
            self.check_calls();
            if self.has_converged() {
                break;
            }
        }
        assert!(self.has_fresh_write(), "I15: no write after healing: {}", self.describe());
        self.agree();
    }

    fn has_fresh_write(&self) -> bool {
        self.c.acknowledged.iter().any(|c| c.starts_with("fresh"))
    }

    fn ready_leader(&self) -> Option<NodeId> {
        self.c.leader().filter(|id| self.c.machines[id].node().is_some_and(Node::is_settled_leader))
    }

    /// Whether every member has applied the leader's whole log, including the new write.
    fn has_converged(&self) -> bool {
        let leader = self.c.leader().and_then(|id| self.c.machines[&id].node());
        let Some(leader) = leader else { return false };
        let mut stores = leader.core.members().iter().filter_map(|m| Some(&self.member(m)?.store));
        self.has_fresh_write()
            && !leader.core.is_joint()
            && self.c.calls.is_empty()
            && stores.all(|s| s.applied == leader.core.last_index())
    }

    /// The machine of a member. Another machine under the same node id may belong to a member that
    /// was removed.
    fn member(&self, m: &Member) -> Option<&Machine> {
        let machine = self.c.machines.get(&m.node_id)?;
        let raft_id = machine.disk.identity.cluster.map(|(_, raft_id)| raft_id);
        Some(machine).filter(|_| raft_id == Some(m.raft_id))
    }

    fn agree(&mut self) {
        let leader = self.c.leader().expect("a leader");
        let members = self.c.core(leader).membership.clone().expect("members");
        let state = self.c.at(leader).store.state.clone();
        for m in &members.members {
            let Some(machine) = self.member(m) else { continue };
            assert_eq!(machine.store.state, state, "I5: node {}: {}", m.node_id, self.describe());
        }
        let counted: BTreeSet<&String> = state.iter().collect();
        assert_eq!(counted.len(), state.len(), "I10: a command was applied twice");
        for command in &self.c.acknowledged {
            assert!(counted.contains(command), "I10: {command} was acknowledged and is lost");
        }
        for command in &self.definite {
            assert!(!counted.contains(command), "I10: {command} never happened, but is there");
        }
    }

    fn describe(&self) -> String {
        let parts = [text::status, text::members, text::log, text::disk];
        let lines = self.c.machines.iter().flat_map(|(id, m)| parts.map(|part| part(*id, m)));
        lines.map(|line| format!("\n{line}")).collect()
    }
}

/// Checks safety at every step, and recovery at the end.
#[test]
fn random_walk() {
    let number = |name| std::env::var(name).ok().and_then(|v: String| v.parse::<u64>().ok());
    let seeds = match number("RAFTLINE_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("RAFTLINE_SEEDS").unwrap_or(sized(4, SEEDS)),
    };
    let mut writes = 0;
    for seed in seeds {
        let run = std::panic::catch_unwind(|| {
            let mut walk = Walk::new(seed);
            (0..STEPS).for_each(|_| walk.step());
            walk.heal();
            walk.c.acknowledged.len()
        });
        writes += run.unwrap_or_else(|e| panic!("RAFTLINE_SEED={seed}: {}", panic_text(&*e)));
    }
    assert!(writes > 0, "a walk that writes nothing shows nothing");
}
