//! Decides when the next fault of each kind comes, what it does, and when it ends.

mod rot;

use std::collections::{BTreeMap, BTreeSet};

use super::life::Crash;
use super::machine::{Life, Machine, StoreFault};
use super::marks::Mark;
use super::plan::{FAULTS, Knob};
use super::schedule::{MS, SECOND, Time};
use super::world::{What, World};
use crate::base::rng::Rng;
use crate::testing::vfs::Fault;
use crate::types::{ConfState, NodeId, RaftId};

/// The faults whose value is a rate, and not the time between two of them.
const RATES: [Knob; 5] = [Knob::Loss, Knob::Duplicate, Knob::Reorder, Knob::SlowLink, Knob::Skew];

/// The faults that have not ended.
#[derive(Default)]
pub(super) struct Nemesis {
    count: u64,
    /// Disks that will fail at a later call, or have failed.
    pub(super) armed: BTreeMap<NodeId, Knob>,
    /// Disks on which a bit has flipped.
    pub(super) rotten: BTreeSet<NodeId>,
    /// The power fails after the next write, or after the next turn of an event loop, of any node.
    after_write: bool,
    after_send: bool,
    /// The next node that has committed a membership change but not recorded it crashes at that
    /// moment.
    pub(super) in_change: bool,
    /// A disk will be lost as soon as no membership change is pending, until this time.
    pub(super) wipe_deadline: Option<Time>,
    /// No fault happens before this time, because a restored old disk must first contact its peers.
    quiet_until: Time,
    /// Leaders with a stalled disk: the node, its process, and the number of the fault.
    stalled: Vec<(NodeId, u64, u64)>,
}

impl Nemesis {
    pub(super) fn crashes_after_write(&mut self, rng: &mut Rng) -> bool {
        self.after_write && rng.one_in(3) && std::mem::take(&mut self.after_write)
    }

    pub(super) fn crashes_after_send(&mut self, rng: &mut Rng) -> bool {
        self.after_send && rng.one_in(5) && std::mem::take(&mut self.after_send)
    }

    /// Calls off the crashes that wait for their moment.
    pub(super) fn call_off(&mut self) {
        (self.after_write, self.after_send, self.in_change) = (false, false, false);
    }
}

impl World {
    pub(super) fn start_nemesis(&mut self) {
        for &knob in FAULTS {
            if self.plan.get(knob) > 0 && !RATES.contains(&knob) {
                self.plan_fault(knob);
            }
        }
        self.schedule.after(300 * MS, What::Churn);
    }

    fn plan_fault(&mut self, knob: Knob) {
        let mean = self.plan.get(knob) * MS;
        let gap = mean / 4 + self.chance.fault.below(mean * 3 / 2);
        self.schedule.after(gap, What::Fault(knob));
    }

    pub(super) fn fault(&mut self, knob: Knob) {
        if self.faults_stopped {
            return;
        }
        self.plan_fault(knob);
        self.nemesis.count += 1;
        let number = self.nemesis.count;
        if self.plan.left_out.contains(&number) || self.now() < self.nemesis.quiet_until {
            return;
        }
        self.stats.fault(knob);
        self.note(|| format!("fault {number}: {}", knob.name()));
        match knob {
            Knob::Cut | Knob::OneWay | Knob::Bridge | Knob::Clog => self.partition(knob, number),
            Knob::Kill | Knob::Power | Knob::KillLeader | Knob::Blackout => self.kill(knob),
            Knob::Pause | Knob::Stall | Knob::StoreHang => self.slow_down(knob, number),
            Knob::DiskError | Knob::DiskFull => self.arm_disk(knob),
            Knob::LittleRoom => self.fill_disk(),
            Knob::Rot => self.rot(),
            Knob::Wipe => self.wipe(),
            Knob::Rollback => self.roll_back(),
            Knob::StoreError | Knob::StorePanic => self.arm_store(knob),
            Knob::Transfer
            | Knob::Join
            | Knob::Add
            | Knob::Promote
            | Knob::Demote
            | Knob::Remove
            | Knob::RemoveLeader
            | Knob::Replace
            | Knob::Set
            | Knob::Move
            | Knob::Swap => self.change_members(knob),
            Knob::InChange => self.nemesis.in_change = true,
            Knob::Shutdown => self.shut_down(),
            Knob::Upgrade => self.change_release(),
            Knob::Restore => self.send_backup(number),
            Knob::Resync => self.begin_resync(number),
            Knob::Burst => {
                let count = 20 + self.chance.fault.below(200);
                if let Some(id) = self.any_up() {
                    self.burst(id, count);
                }
            }
            other => unreachable!("{} is a rate", other.name()),
        }
    }

    pub(super) fn any_up(&mut self) -> Option<NodeId> {
        self.one_of(&self.ids(Machine::is_up))
    }

    /// The leader in half of the cases, otherwise any running node.
    pub(super) fn leader_or_any(&mut self) -> Option<NodeId> {
        self.leader().filter(|_| self.chance.fault.one_in(2)).or_else(|| self.any_up())
    }

    fn any(&mut self) -> NodeId {
        self.one_of(&self.ids(|_| true)).expect("invariant: a plan has a machine")
    }

    pub(super) fn draw_crash(&mut self) -> Crash {
        self.chance.fault.pick(&[Crash::Kill, Crash::Power])
    }

    fn draw_duration(&mut self, longest: Time) -> Time {
        let shortest = 100 * MS;
        let spread = self.chance.fault.pick(&[SECOND, longest]);
        shortest + self.chance.fault.below(spread)
    }

    fn partition(&mut self, knob: Knob, number: u64) {
        let ids = self.ids(|_| true);
        let lasts = self.draw_duration(10 * SECOND);
        match knob {
            Knob::Cut => {
                let inside: BTreeSet<NodeId> =
                    ids.iter().copied().filter(|_| self.chance.fault.one_in(2)).collect();
                for &a in &ids {
                    for &b in ids.iter().filter(|b| inside.contains(b) != inside.contains(&a)) {
                        self.net.cut(a, b, number);
                    }
                }
            }
            Knob::OneWay => {
                let a = self.any();
                let all = self.chance.fault.one_in(2);
                let outgoing = self.chance.fault.one_in(2);
                let b = self.any();
                for &other in ids.iter().filter(|o| all || **o == b) {
                    let (from, to) = if outgoing { (a, other) } else { (other, a) };
                    self.net.cut(from, to, number);
                    self.hit(Mark::OneWayCut);
                }
            }
            Knob::Bridge => {
                let hub = self.any();
                for &a in ids.iter().filter(|a| **a != hub) {
                    for &b in ids.iter().filter(|b| **b != hub) {
                        self.net.cut(a, b, number);
                    }
                }
                self.hit(Mark::Bridged);
            }
            _ => {
                let (a, b) = (self.any(), self.any());
                let until = self.now() + lasts.min(3 * SECOND);
                self.net.clog(a, b, until);
            }
        }
        self.schedule.after(lasts, What::EndFault(number));
    }

    pub(super) fn end_fault(&mut self, fault: u64) {
        self.net.end_fault(fault);
        let over: Vec<_> = self.nemesis.stalled.extract_if(.., |s| s.2 == fault).collect();
        for (id, epoch, _) in over {
            let deposed = self.alive(id, epoch).is_some_and(|r| !r.replica.node().inspect().leads);
            self.marks.hit_if(Mark::StallDeposes, deposed);
        }
    }

    fn kill(&mut self, knob: Knob) {
        match knob {
            Knob::Blackout => {
                self.hit(Mark::Blackout);
                self.ids(Machine::is_up).into_iter().for_each(|id| self.crash(id, Crash::Power));
            }
            Knob::KillLeader => {
                let how = self.draw_crash();
                if let Some(id) = self.leader() {
                    self.crash(id, how);
                }
            }
            Knob::Power => match self.chance.fault.below(4) {
                0 => self.nemesis.after_write = true,
                1 => self.nemesis.after_send = true,
                _ => self.any_up().into_iter().for_each(|id| self.crash(id, Crash::Power)),
            },
            _ => self.any_up().into_iter().for_each(|id| self.crash(id, Crash::Kill)),
        }
    }

    fn slow_down(&mut self, knob: Knob, number: u64) {
        let Some(id) = self.leader_or_any() else { return };
        let lasts = self.draw_duration(6 * SECOND);
        let until = self.now() + lasts;
        let leads = self.at(id).leads();
        let election = self.election_timeout();
        match knob {
            Knob::Pause if self.plan.get(Knob::Freezes) > 0 && self.chance.fault.one_in(2) => {
                self.hit(Mark::Frozen);
                for id in self.ids(Machine::is_up) {
                    let until = until + self.chance.fault.below(300 * MS);
                    self.at(id).paused_until = until;
                    self.schedule.at(until, What::Resume(id));
                }
            }
            Knob::Pause => {
                self.at(id).paused_until = until;
                self.marks.hit_if(Mark::PausedLeader, leads && lasts > 2 * election);
                self.schedule.at(until, What::Resume(id));
            }
            Knob::Stall => {
                self.at(id).stalled_until = until;
                if leads {
                    let epoch = self.at(id).epoch;
                    self.nemesis.stalled.push((id, epoch, number));
                }
                self.schedule.at(until, What::EndFault(number));
            }
            _ => {
                self.at(id).store_hangs_until = until;
                self.hit(Mark::StoreHangs);
            }
        }
    }

    fn arm_disk(&mut self, knob: Knob) {
        let Some(id) = self.any_up() else { return };
        let fault = match knob {
            Knob::DiskFull => Fault::Full,
            _ => self.chance.fault.pick(&[Fault::Io, Fault::Short]),
        };
        let nth = 1 + self.chance.fault.below(12);
        self.at(id).vfs.fail_at(nth, fault);
        self.nemesis.armed.insert(id, knob);
    }

    fn arm_store(&mut self, knob: Knob) {
        let Some(id) = self.any_up() else { return };
        let what = if knob == Knob::StorePanic { StoreFault::Panic } else { StoreFault::Fail };
        if let Some(r) = self.at(id).running() {
            r.store_fault = Some(what);
        }
    }

    /// Whether the cluster can lose this disk for good: whatever happens to pending changes, the
    /// other intact disks are a majority.
    pub(super) fn can_lose(&self, id: NodeId) -> bool {
        // With `remove_dead`, a leader may still remove another silent voter before it notices that
        // this one is gone.
        let removes = self.plan.get(Knob::RemoveDead) > 0;
        self.no_change_is_pending()
            && (!removes || self.all_reach_each_other(id))
            && self.possible_voters().iter().all(|v| self.intact(v, id) > v.len() / 2)
    }

    /// Whether no requested change is pending.
    pub(super) fn no_change_is_pending(&self) -> bool {
        // A node that still has the request drops it after its own deadline.
        let doubt = self.churn.last_unknown_outcome;
        (doubt == 0 || doubt + 6 * SECOND < self.now()) && !self.churn.is_busy()
    }

    fn all_reach_each_other(&self, but: NodeId) -> bool {
        let now = self.now();
        let fine = |m: &Machine| {
            let held = m.paused_until.max(m.stalled_until) > now;
            m.id == but || !is_in_cluster(m) || (m.is_up() && !held)
        };
        self.net.is_calm(now) && self.machines.values().all(fine)
    }

    /// Whether the remaining voters keep a quorum without this one.
    pub(super) fn can_remove(&self, id: NodeId) -> bool {
        self.possible_voters().iter().all(|voters| {
            let is_other = |v: &&u64| self.net.homes.get(*v) != Some(&id);
            let others = voters.iter().filter(is_other).count();
            self.intact(voters, id) > others / 2
        })
    }

    /// Every set of voters that some node uses, that a log may bring into force, or that results
    /// when a leader promotes a learner.
    pub(super) fn possible_voters(&self) -> Vec<Vec<RaftId>> {
        let held = self.machines.values().filter_map(|m| m.node()?.members());
        let newest = self.oracle.memberships.values().rev().take(2);
        let confs = held.chain(newest).map(|m| &m.conf_state).chain(self.oracle.possible());
        let mut all = Vec::new();
        for conf in confs {
            // A member that has not joined is on no machine.
            for learner in conf.learners.iter().filter(|l| self.net.homes.contains_key(*l)) {
                all.push([conf.voters.as_slice(), &[*learner]].concat());
            }
            all.extend([conf.voters.clone(), conf.voters_outgoing.clone()]);
        }
        all.retain(|voters| !voters.is_empty());
        all
    }

    /// How many of these voters have an intact disk, without counting one machine.
    pub(super) fn intact(&self, voters: &[RaftId], but: NodeId) -> usize {
        let intact = |raft_id: &&u64| {
            let home = self.net.homes.get(*raft_id).and_then(|home| self.machines.get(home));
            home.is_some_and(|m| {
                let lost = matches!(m.life, Life::Out | Life::Joining) || m.rotten;
                m.id != but && m.raft_id == Some(**raft_id) && !lost
            })
        };
        voters.iter().filter(intact).count()
    }

    /// A disk is lost for good.
    fn wipe(&mut self) {
        let id = self.any();
        if !self.no_change_is_pending() {
            let until = self.now() + 15 * SECOND;
            self.nemesis.wipe_deadline.get_or_insert(until);
            return;
        }
        if !is_in_cluster(&self.machines[&id]) || !self.can_lose(id) {
            return;
        }
        self.nemesis.wipe_deadline = None;
        let anew = self.chance.fault.below(100) < self.plan.get(Knob::Readmit);
        if anew && self.at(id).is_up() && self.chance.fault.one_in(2) {
            return self.ask_to_join(id, true);
        }
        self.note(|| format!("node {id} loses its disk"));
        self.lose_disk(id);
        if anew {
            self.empty_disk(id);
        }
    }

    /// Loses a disk that had to wait for pending changes. If that takes too long, the disk is not
    /// lost at all.
    pub(super) fn retry_wipe(&mut self) {
        let Some(until) = self.nemesis.wipe_deadline else { return };
        if self.now() > until {
            self.nemesis.wipe_deadline = None;
        } else if self.now() >= self.nemesis.quiet_until && self.no_change_is_pending() {
            self.wipe();
        }
    }

    /// The disk of a machine is lost. The machine comes back with an empty one.
    pub(super) fn lose_disk(&mut self, id: NodeId) {
        self.end_process(id);
        let m = self.at(id);
        m.life = Life::Out;
        m.lost = true;
    }

    /// Takes a copy of a disk, or restores an older copy. A copy is restored only while a reachable
    /// majority runs and holds every committed entry, because only such a majority can notice it.
    fn roll_back(&mut self) {
        let id = self.any();
        if !is_in_cluster(&self.machines[&id]) || self.at(id).rotten {
            return;
        }
        let generation = self.at(id).generation;
        let backup = self.at(id).backup.take().filter(|(g, _)| *g == generation);
        let Some((_, copy)) = backup.filter(|_| self.can_lose(id) && self.can_detect_rollback(id))
        else {
            let copy = (!self.is_sole_voter(id)).then(|| self.at(id).vfs.fork());
            self.at(id).backup = copy.map(|copy| (generation, copy));
            return;
        };
        self.note(|| format!("node {id} gets an older copy of its disk"));
        self.end_process(id);
        let m = self.at(id);
        m.vfs = copy;
        m.rolled_back = true;
        m.sealed = false;
        m.wiped = true;
        self.nemesis.quiet_until = self.now() + 10 * SECOND;
        self.boot(id);
    }

    /// Whether this disk, if it were restored later, could commit alone, without a peer that would
    /// detect the rollback.
    fn is_sole_voter(&self, id: NodeId) -> bool {
        let Some(record) = self.oracle.durable_membership(id) else { return true };
        // At its start, the node applies what it had committed but not applied.
        let later = self.oracle.memberships.range(record.index..).map(|(_, m)| m);
        later.chain([&record]).any(|m| {
            let ConfState { voters, voters_outgoing, .. } = &m.conf_state;
            let mut all = voters.iter().chain(voters_outgoing);
            all.all(|voter| self.machines[&id].raft_id == Some(*voter))
        })
    }

    /// Whether all other members run without faults and hold everything that was committed, and the
    /// leader remembers how often this disk was started.
    fn can_detect_rollback(&self, id: NodeId) -> bool {
        let last = self.oracle.last_committed();
        let now = self.now();
        let fine = |m: &Machine| {
            let held = m.paused_until.max(m.stalled_until) > now;
            // An acknowledged entry that is not committed yet could be committed later by counting
            // the acknowledgement of this disk.
            let knows =
                m.node().map(|n| n.inspect()).is_some_and(|p| p.commit >= last && p.last == last);
            let holds = self.oracle.durable(m.id).last_index() >= last;
            m.id == id || !is_in_cluster(m) || (!held && knows && holds)
        };
        let disk = &self.machines[&id];
        let remembers = |leader: NodeId| {
            let Some((r, raft_id)) = self.machines[&leader].process().zip(disk.raft_id) else {
                return false;
            };
            let accepts = |boot| r.boot_counters.check(raft_id, boot, "").is_ok();
            accepts(disk.boots) && !accepts(disk.boots.saturating_sub(1))
        };
        let leader = self.leader().filter(|leader| *leader != id);
        leader.is_some_and(remembers)
            && self.net.is_calm(now)
            && self.nemesis.armed.is_empty()
            && self.machines.values().all(fine)
    }
}

/// Whether a machine is part of the cluster, running or not.
pub(super) fn is_in_cluster(m: &Machine) -> bool {
    m.raft_id.is_some() && matches!(m.life, Life::Running(_) | Life::Down)
}
