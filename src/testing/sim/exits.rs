//! Reports to the nodes that the process of a peer has started or exited, as the driver does (R40).

use super::machine::Machine;
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::Time;
use super::world::{What, World};
use crate::consensus::node::event::Event;
use crate::types::{NodeId, RaftId};

/// The longest mean latency and sync at which an election fits into half a heartbeat interval.
const FAST_US: u64 = 1000;

impl World {
    /// R40: before the first fault, requires that the new cluster has a leader at once, that a false
    /// report to one follower does not depose it, and that it has a successor at once if it is
    /// killed.
    pub(super) fn demand_failover(&mut self) {
        let get = |knob| self.plan.get(knob);
        // The late copy of a duplicated message delays the later messages of its link.
        let noise = [
            Knob::Loss,
            Knob::Duplicate,
            Knob::Reorder,
            Knob::SlowLink,
            Knob::Silent,
            Knob::SlowCapture,
            Knob::Old,
        ];
        let is_fast = get(Knob::LatencyUs).max(get(Knob::DiskUs)) <= FAST_US;
        let is_calm = is_fast && noise.into_iter().all(|knob| get(knob) == 0);
        if !is_calm || get(Knob::Failover) == 0 || get(Knob::Nodes) < 3 {
            return;
        }
        let at_once = self.config.heartbeat.as_micros() as Time / 2;
        self.run_until(at_once);
        assert!(self.leader().is_some(), "R40: a quorum has started, and has no leader: {self}");
        self.demand_rest();
        let before = self.oracle.newest_leader();
        let (leader, _) = before.expect("invariant: a cluster at rest has a leader");
        // The raft id of an initial member is its node id.
        let misled = leader % self.plan.get(Knob::Nodes) + 1;
        self.request(misled, Event::PeerExited { peer: leader });
        self.run_until(self.now() + self.election_timeout());
        let after = self.oracle.newest_leader();
        assert_eq!(after, before, "R40: one false report has deposed the leader");

        self.end_process(leader);
        self.run_until(self.now() + at_once);
        assert!(self.leader().is_some(), "R40: a killed leader has no successor: {self}");
        self.hit(Mark::FailedOverAtOnce);
        self.boot(leader);
    }

    /// A process has started. It connects to each peer that it can reach, and they connect to it.
    pub(super) fn report_start(&mut self, id: NodeId) {
        if self.plan.get(Knob::Failover) == 0 || !self.at(id).is_up() {
            return;
        }
        for other in self.ids(|m| m.is_up() && m.id != id) {
            for (from, to) in [(id, other), (other, id)] {
                if let Some(peer) =
                    self.machines[&from].raft_id.filter(|_| self.net.is_open(from, to))
                {
                    let epoch = self.at(to).epoch;
                    self.complete(to, epoch, Event::PeerStarted { peer });
                }
            }
        }
    }

    /// A process has ended. Each peer with a working link sees that after the last message.
    pub(super) fn report_exit(&mut self, id: NodeId) {
        let Some(peer) = self.at(id).raft_id.filter(|_| self.plan.get(Knob::Failover) > 0) else {
            return;
        };
        for to in self.ids(Machine::is_up) {
            if self.net.is_open(id, to) && !self.is_silent(to, id) {
                let closed = self.net.last_arrival(id, to).max(self.now() + self.latency(id, to));
                let refused = closed + self.latency(to, id) + self.latency(id, to);
                let epoch = self.at(to).epoch;
                self.schedule.at(refused, What::Exited(to, epoch, peer));
            }
        }
    }

    /// A connection broke. Sometimes the node mistakes that for the exit of the peer.
    pub(super) fn misreport_exit(&mut self, id: NodeId, peer: RaftId) {
        if self.plan.get(Knob::Failover) > 1 && !self.faults_stopped && self.chance.net.one_in(4) {
            self.hit(Mark::ExitMisreported);
            self.request(id, Event::PeerExited { peer });
        }
    }

    pub(super) fn exited(&mut self, id: NodeId, epoch: u64, peer: RaftId) {
        if self.alive(id, epoch).is_some() {
            self.hit(Mark::ExitReported);
            self.note(|| format!("node {id} sees that the process of raft id {peer} has exited"));
            self.request(id, Event::PeerExited { peer });
        }
    }
}
