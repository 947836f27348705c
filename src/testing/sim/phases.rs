//! The phases of a run: first with faults, which may then last for a while (`lasting`), and last
//! with a healed majority, which must show that nothing was lost and that it still works.

use std::collections::BTreeSet;
use std::fmt;

use super::clients::Record;
use super::machine::{Life, Machine};
use super::marks::Mark;
use super::nemesis::is_in_cluster;
use super::oracle::is_quorum;
use super::plan::Knob;
use super::schedule::{MS, SECOND, Time};
use super::world::World;
use crate::types::{ConfState, Index, Member, MemberRole, Membership, NodeId};

/// How long a healed cluster may take to come to rest.
const REST: Time = 120 * SECOND;

impl World {
    /// Runs the plan. Panics if a rule is broken.
    pub(super) fn run(&mut self) {
        self.prepare_keys();
        self.bootstrap();
        self.demand_failover();
        self.start_clients();
        self.start_nemesis();
        self.run_until(self.plan.get(Knob::Seconds) * SECOND);
        self.stop_faults();
        self.let_faults_last();
        self.heal();
        self.demand_progress();
        self.demand_wakes();
        self.demand_rest();
        self.demand_answers();
        self.mark_releases(&self.members_up());
        self.demand_rest();
        let mut replica = self.verdict();
        self.run_late_timers(&mut *replica);
        self.demand_detection();
    }

    /// No fault begins from now on, and the clients and the administrator make no new calls.
    fn stop_faults(&mut self) {
        self.faults_stopped = true;
        self.stats.terms = self.oracle.newest_leader().map_or(0, |(_, term)| term);
        self.clients.before_healing = self.clients.done.len();
        self.nemesis.call_off();
        self.churn.goals.clear();
    }

    /// Ends every fault for a random majority. All other machines are gone for good.
    fn heal(&mut self) {
        self.note(|| "everything is healed".to_owned());
        self.net.heal();
        let chosen = self.choose_majority();
        if self.whole {
            // A disk that may be damaged is replaced, too.
            let rotten = self.ids(|m| is_in_cluster(m) && m.rotten);
            rotten.into_iter().for_each(|id| self.lose_disk(id));
        }
        for id in self.ids(|_| true) {
            if !chosen.contains(&id) && self.at(id).is_up() {
                self.end_process(id);
            }
            let release = self.last_release(id);
            let m = self.at(id);
            (m.paused_until, m.stalled_until, m.store_hangs_until) = (0, 0, 0);
            m.vfs.disarm();
            let (epoch, old, runs) = (m.epoch, m.speaks < release, m.is_up());
            if old {
                self.install_release(id, release);
            }
            if old && runs {
                self.end_process(id);
                continue;
            }
            self.free_disk(id, epoch);
            if let Some(r) = self.at(id).running() {
                r.store_fault = None;
                let stops = r.stopping;
                self.wake(id);
                if stops {
                    self.seal(id);
                }
            }
        }
        for id in chosen {
            if matches!(self.at(id).life, Life::Down) {
                self.boot(id);
            }
        }
    }

    /// Chooses machines that are a majority of every configuration that any node may have.
    fn choose_majority(&mut self) -> BTreeSet<NodeId> {
        let mut rest = self.ids(|m| is_in_cluster(m) && !m.rotten);
        // An older copy of a disk cannot be detected before it contacts a node with a newer boot
        // counter.
        let unnoticed = self.machines.values().any(|m| m.rolled_back);
        let churn = self.plan.has_churn();
        // It is also unknown how many requested changes will still happen. Even a change that the
        // administrator gave up a moment ago may be queued on a node that will find a leader.
        let asked = !self.no_change_is_pending();
        if churn && (unnoticed || asked || self.plan.get(Knob::HealSome) == 0) {
            self.whole = true;
            return rest.into_iter().collect();
        }
        let durable = rest.iter().filter_map(|id| self.oracle.durable_membership(*id));
        let held = rest.iter().filter_map(|id| self.machines[id].node()?.members());
        let known = held.chain(self.oracle.memberships.values().next_back()).cloned();
        let mut confs: Vec<ConfState> = durable.chain(known).map(|m| m.conf_state).collect();
        confs.extend(self.oracle.possible().cloned());
        let mut chosen = BTreeSet::new();
        let is_enough = |chosen: &BTreeSet<NodeId>| {
            let counts = |voter| {
                let home = self.net.homes.get(&voter).filter(|home| chosen.contains(*home));
                home.is_some_and(|home| self.machines[home].raft_id == Some(voter))
            };
            // A log may contain one more change that no record shows yet. And until the leader
            // notices that learners are gone, it may promote all of them, one after the other.
            let spare = |conf: &ConfState| {
                let gone = conf.learners.iter().filter(|learner| !counts(**learner)).count();
                if churn { gone.max(1) } else { 0 }
            };
            confs.iter().all(|conf| is_quorum(conf, spare(conf), counts))
        };
        while !rest.is_empty() && !is_enough(&chosen) {
            let at = self.chance.fault.below(rest.len() as u64) as usize;
            chosen.insert(rest.swap_remove(at));
        }
        self.marks.hit_if(Mark::HealedSome, churn && !rest.is_empty());
        chosen
    }

    /// The commit index of each running node.
    fn commits(&self) -> impl Iterator<Item = Index> {
        self.machines.values().filter_map(|m| Some(m.node()?.inspect().commit))
    }

    /// I15: requires a leader within ten election timeouts and a new write within twenty.
    fn demand_progress(&mut self) {
        let timeout = self.election_timeout();
        let healed = self.now();
        // A leader settles only once its quorum has the old entries, however many they are.
        let old = self.commits().max().unwrap_or(0);
        let mut since = healed.max(self.slow_until);
        let mut copied = 0;
        while self.ready_leader().is_none() {
            let total = self.commits().map(|commit| commit.min(old)).sum();
            if total > copied {
                since = since.max(self.now());
                copied = total;
            }
            assert!(self.now() < since + 10 * timeout, "I15: no leader after healing: {self}");
            self.run_until(self.now() + 100 * MS);
        }
        let written = self.clients.done.len();
        let is_new_write = |r: &Record| r.invoked >= healed && r.is_answered_write();
        while !self.clients.done[written..].iter().any(is_new_write) {
            assert!(self.now() < since + 20 * timeout, "I15: no write after healing: {self}");
            if let Some(id) = self.any_up() {
                self.fresh_write(id);
            }
            self.run_until(self.now() + SECOND);
        }
    }

    fn ready_leader(&self) -> Option<NodeId> {
        let id = self.leader()?;
        self.machines[&id].node()?.is_settled_leader().then_some(id)
    }

    /// I15: requires that a converged cluster answers a write and a linearizable read through each
    /// member.
    fn demand_answers(&mut self) {
        let ids = self.members_up();
        assert!(!ids.is_empty(), "I15: a converged cluster has lost its leader: {self}");
        let generation = |id: NodeId| (id, self.machines[&id].generation);
        for (id, generation) in ids.into_iter().map(generation).collect::<Vec<_>>() {
            // An earlier request to remove this node may end it now. An earlier request of a new
            // directory to join may replace this one.
            let ended = |w: &Self| {
                let m = &w.machines[&id];
                m.generation != generation || (!m.is_up() && w.was_removed(id))
            };
            if ended(self) {
                continue;
            }
            self.demand_leader_hints(id);
            let from = self.clients.done.len();
            self.calls.refusals.count_from(self.now());
            let led_by = self.oracle.newest_leader();
            let asked = self.fresh_operations(id);
            let end = self.now() + 20 * self.election_timeout();
            while !self.clients.is_idle() {
                let waits = self.clients.waits();
                assert!(self.now() < end, "I15: no answer to {waits:?}: {self}");
                self.run_until(self.now() + 100 * MS);
            }
            if ended(self) {
                continue;
            }
            let new = self.clients.done.get(from..).unwrap_or_default();

            let bad: Vec<&Record> = new.iter().filter(|r| !r.is_answered()).collect();
            assert!(bad.is_empty() && new.len() == asked, "I15: a healthy cluster answers {bad:?}");
            // An earlier request for a transfer may still depose the leader. So may a message on a
            // link that was clogged, because later messages wait behind it.
            let same = self.oracle.newest_leader() == led_by;
            let refused = self.calls.refusals.of(id);
            assert!(
                refused == 0 || !same,
                "I15: of the requests of node {id}, {refused} are refused"
            );
        }
    }

    /// The running nodes that the leader knows as members.
    pub(super) fn members_up(&self) -> Vec<NodeId> {
        let leader = self.ready_leader().and_then(|id| self.machines[&id].node()?.members());
        let is_member = |raft_id| leader.is_some_and(|m| m.by_raft(raft_id).is_some());
        self.ids(|m| m.is_up() && m.raft_id.is_some_and(is_member))
    }

    /// Whether the members have answered all calls, even those with long deadlines.
    fn is_answered(&self) -> bool {
        !self.members_up().into_iter().any(|id| self.clients.asks(id))
    }

    /// Requires that every running member holds and has applied the whole log of the leader.
    pub(super) fn demand_rest(&mut self) {
        let end = self.now() + REST;
        while self.calls.carry_commands() || !(self.is_answered() && self.has_converged()) {
            assert!(self.now() < end, "the healed cluster never converges: {self}");
            self.run_until(self.now() + 100 * MS);
        }
        // A node that was removed without learning of it answers only when its clients give up.
        self.clients.numbers().into_iter().for_each(|number| self.client_times_out(number));
        for m in self.machines.values() {
            let waiting = m.node().map_or(0, |n| n.overdue_proposals());
            assert_eq!(waiting, 0, "I14: node {} keeps proposals that are decided", m.id);
        }
    }

    fn has_converged(&self) -> bool {
        let leader = self.ready_leader().and_then(|id| self.machines[&id].node());
        let Some(leader) = leader else { return false };
        let last = leader.inspect().last;
        let Some(members) = leader.members() else { return false };
        let is_stable = !members.is_joint() && self.uses_newest_common_protocol(members);
        if !is_stable || (self.whole && !self.is_fully_repaired(members)) {
            return false;
        }
        let commands = self.oracle.last_applied();
        let member = |m: &&Machine| m.raft_id.is_some_and(|r| members.by_raft(r).is_some());
        self.machines.values().filter(member).all(|m| match &m.life {
            Life::Running(r) => {
                let p = r.replica.node().inspect();
                let emitted = p.commit == last && p.emitted == last && !p.installing;
                emitted && r.pending_jobs().next().is_none() && r.applied >= commands
            }
            Life::Down | Life::Joining | Life::Out => true,
        })
    }

    /// Whether every machine with a lost disk is a member again, every removed node knows of its
    /// removal, and every learner that should become a voter is one.
    fn is_fully_repaired(&self, members: &Membership) -> bool {
        let is_repaired = |m: &Machine| match &m.life {
            Life::Running(r) => !members.was_removed(r.raft_id) || !self.reaches_a_member(m.id),
            Life::Joining => false,
            Life::Down | Life::Out => !m.lost,
        };
        let votes = |m: &Member| {
            let learns = members.role(m.raft_id) == Some(MemberRole::Learner);
            let there = self.machines.get(&m.node_id).is_some_and(Machine::is_up);
            !(learns && there && m.has_joined() && !m.learner_only)
        };
        self.machines.values().all(is_repaired) && members.members.iter().all(votes)
    }

    /// Whether any member is at the address that this node knows. If a node was away while all
    /// others moved, no other node can contact it.
    fn reaches_a_member(&self, id: NodeId) -> bool {
        let Life::Running(r) = &self.machines[&id].life else { return false };
        let others = r.view.iter().flat_map(|view| &view.members);
        // By address, because the driver also searches by address, even if messages do not need one
        // here.
        let there = |other: &Member| {
            let to = self.listener(r.hints.addr(other)).map(|to| &self.machines[&to]);
            to.is_some_and(|to| to.is_up() && to.raft_id == Some(other.raft_id))
        };
        others.filter(|other| other.raft_id != r.raft_id).any(there)
    }
}

/// The state of all machines, for a failure message.
impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.machines.values().try_for_each(|m| {
            write!(f, "\n  machine {} ({:?}) at {}: ", m.id, m.raft_id, self.churn.addr(m.id))?;
            let r = match &m.life {
                Life::Running(r) => r,
                Life::Down => return f.write_str("down"),
                Life::Joining => return f.write_str("joining"),
                Life::Out => return f.write_str("out"),
            };
            let (node, jobs) = (r.replica.node(), r.pending_jobs().count());
            let conf = node.members().map(|m| &m.conf_state);
            let peers = r.view.iter().flat_map(|view| r.hints.peers(Some(view)));
            let peers: Vec<_> = peers.map(|p| format!("{} at {}", p.raft_id, p.addr)).collect();
            write!(f, "{:?} jobs {jobs}; {conf:?}, looks for {}", node.inspect(), peers.join(", "))
        })
    }
}
