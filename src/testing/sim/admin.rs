//! The administrator of the simulated cluster: admits machines that ask to join, replaces lost
//! disks, and changes the members as planned. It never asks for anything that would lose the
//! cluster: a majority of intact disks always remains.

use super::churn::{Goal, Request};
use super::life::Crash;
use super::machine::{Life, Machine, incarnation};
use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, SECOND};
use super::world::{What, World};
use crate::consensus::node::event::Change;
use crate::consensus::replica::member_call::ChangeCall;
use crate::types::{Member, MemberRole, Membership, NodeId, RaftId};

/// How long the administrator pursues a goal.
const GOAL_TIMEOUT: u64 = 8 * SECOND;
/// How long one call for a goal retries or polls.
const CALL_TIMEOUT: u64 = 2 * SECOND;

impl World {
    /// The periodic work of the administrator.
    pub(super) fn admin_tick(&mut self) {
        self.check_swaps();
        self.run_discovery();
        self.send_hellos();
        if self.no_change_is_pending() && self.oracle.possible().next().is_none() {
            self.oracle.ledger.removed.clear();
            self.oracle.ledger.unseated.clear();
        }
        self.schedule.after(300 * MS, What::Churn);
        if self.faults_stopped && !self.whole {
            return;
        }
        for id in self.ids(|_| true) {
            match &self.machines[&id].life {
                Life::Joining if !self.churn.joins(id) => self.ask_to_join(id, false),
                Life::Out => self.replace_disk(id),
                Life::Running(_) | Life::Down if self.was_removed(id) => self.end_removed(id),
                Life::Joining | Life::Running(_) | Life::Down => {}
            }
        }
        if !self.faults_stopped {
            self.retry_wipe();
            self.pursue_goals();
            self.start_due();
        }
    }

    pub(super) fn was_removed(&self, id: NodeId) -> bool {
        let raft_id = self.machines.get(&id).and_then(|m| m.raft_id);
        raft_id.is_some_and(|r| self.oracle.knows_removal(r))
    }

    /// A removed node that was away learns of its removal from its peers or from the administrator.
    fn end_removed(&mut self, id: NodeId) {
        self.marks.hit_if(Mark::RemovedRuns, self.machines[&id].is_up());
        // At the end of the run, only its peers may notify it.
        let down = !self.machines[&id].is_up();
        if (!self.faults_stopped || down) && self.chance.fault.one_in(20) {
            self.end_process(id);
            self.at(id).life = Life::Out;
        }
    }

    /// Replaces a lost disk: either the old member is removed first, or the new directory asks at
    /// once to join.
    fn replace_disk(&mut self, id: NodeId) {
        let raft_id = self.at(id).raft_id;
        match self.churn.member(id) {
            Some(member) if Some(member) == raft_id => {
                if self.churn.open() < 2 {
                    self.ask_to_remove(id);
                }
            }
            Some(_) => {}
            // The machine was never a member. It is a spare, which joins when the plan starts it.
            None if raft_id.is_none() => {}
            // The machine was removed and is not wanted back.
            None if self.faults_stopped && !self.at(id).lost => {}
            None if self.is_to_be_spare(id) => self.at(id).raft_id = None,
            None => self.empty_disk(id),
        }
    }

    fn is_to_be_spare(&mut self, id: NodeId) -> bool {
        let wanted = [Knob::Join, Knob::Add, Knob::Replace].iter().any(|k| self.plan.get(*k) > 0);
        let churns = self.plan.get(Knob::Set) > 0;
        wanted && churns && !self.at(id).lost && self.chance.fault.one_in(2)
    }

    /// Advances the call of each goal that has no request in flight.
    fn pursue_goals(&mut self) {
        let (now, newest) = (self.now(), self.churn.newest());
        for mut goal in std::mem::take(&mut self.churn.goals) {
            let new = || (ChangeCall::new(goal.change.clone()), now + CALL_TIMEOUT);
            let (call, deadline) = goal.call.take().unwrap_or_else(new);
            match call.request() {
                _ if goal.until <= now => continue,
                Some(change) if self.churn.asks_for(change) => {}
                None if newest.as_ref().is_some_and(|m| call.is_in_effect(m)) => {
                    self.change_is_made(&goal.change, false);
                    continue;
                }
                _ if deadline <= now => {
                    let error = call.give_up();
                    self.note(|| format!("a call of the administrator ends: {error}"));
                    self.churn.goals.push(goal);
                    continue;
                }
                Some(change) => self.ask_any_node(change.clone(), false),
                None => {}
            }
            self.churn.goals.push(Goal { call: Some((call, deadline)), ..goal });
        }
    }

    fn start_due(&mut self) {
        let now = self.now();
        let (due, later) =
            self.churn.starts.iter().partition::<Vec<(u64, NodeId)>, _>(|s| s.0 <= now);
        self.churn.starts = later;
        for (_, id) in due {
            if self.is_spare(id) {
                self.empty_disk(id);
            }
        }
    }

    fn is_spare(&self, id: NodeId) -> bool {
        let m = &self.machines[&id];
        matches!(m.life, Life::Out) && m.raft_id.is_none()
    }

    pub(super) fn change_members(&mut self, knob: Knob) {
        // A disk will be lost soon. Until then, the administrator asks for nothing else.
        if self.nemesis.wipe_deadline.is_some() && knob != Knob::Transfer {
            return;
        }
        match knob {
            Knob::Join => self.spare().into_iter().for_each(|id| self.empty_disk(id)),
            Knob::Add => self.add(),
            Knob::Promote => {
                let learners = self.members_of(MemberRole::Learner);
                if let Some(learner) = self.one_of(&learners) {
                    self.add_goal(Change::Promote { node_id: learner.node_id });
                }
            }
            Knob::Demote => self.demote(),
            Knob::Remove => self.remove(),
            Knob::RemoveLeader => {
                if let Some(id) = self.leader().filter(|id| self.may_remove(*id)) {
                    self.ask_to_remove(id);
                }
            }
            Knob::Replace => self.replace(),
            Knob::Set => self.set_members(),
            Knob::Move => self.ask_to_move(),
            Knob::Swap => self.swap(),
            _ => self.ask_to_transfer(),
        }
    }

    pub(super) fn one_of<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        all.get(self.chance.fault.below(all.len() as u64) as usize).cloned()
    }

    fn spare(&self) -> Option<NodeId> {
        let expected = |id: &NodeId| self.churn.starts.iter().any(|(_, e)| e == id);
        self.machines.keys().copied().find(|id| self.is_spare(*id) && !expected(id))
    }

    /// The members with this role that have joined, by the newest membership.
    fn members_of(&self, role: MemberRole) -> Vec<Member> {
        let Some(m) = self.churn.newest() else { return Vec::new() };
        let has = |x: &&Member| x.has_joined() && m.role(x.raft_id) == Some(role);
        m.members.iter().filter(has).cloned().collect()
    }

    /// Starts the first call for a goal.
    fn add_goal(&mut self, change: Change) {
        let call = Some((ChangeCall::new(change.clone()), self.now() + CALL_TIMEOUT));
        let until = self.now() + GOAL_TIMEOUT;
        self.churn.goals.retain(|goal| goal.change != change);
        self.churn.goals.push(Goal { change: change.clone(), until, call });
        self.ask_any_node(change, false);
    }

    /// The administrator does not remove a machine while the disk of another one is lost.
    fn may_remove(&self, id: NodeId) -> bool {
        !self.churn.is_busy() && self.can_remove(id)
    }

    /// An empty disk asks any node to join, and follows the hints in the answers. If `too_early`,
    /// the old process with this node id is still running.
    pub(super) fn ask_to_join(&mut self, id: NodeId, too_early: bool) {
        let Some(node) = self.any_up().and_then(|first| self.follow_hints(first)) else { return };
        let generation = self.at(id).generation;
        let request = if too_early { Request::TooEarly(id, generation) } else { Request::Join(id) };
        let incarnation = incarnation(id, generation + u64::from(too_early));
        let (addr, voter) = (self.churn.addr(id), self.config.auto_promote);
        self.ask_change(node, request, Change::Join { node_id: id, incarnation, addr, voter });
    }

    /// The old process is stopped, so that only the empty disk is left.
    pub(super) fn stop_old_process(&mut self, id: NodeId, generation: u64) {
        let m = &self.machines[&id];
        // An evicted node may already have ended by itself.
        if m.generation == generation && !matches!(m.life, Life::Joining) {
            self.note(|| format!("the old process of node {id} is stopped; an empty disk is left"));
            self.lose_disk(id);
            self.empty_disk(id);
        }
    }

    fn ask_to_remove(&mut self, id: NodeId) {
        let leader = self.at(id).leads();
        self.ask_any_node(Change::Remove { node_id: id }, leader);
    }

    fn remove(&mut self) {
        let Some(newest) = self.churn.newest() else { return };
        let voters = newest.conf_state.voters.len();
        let Some(member) = self.one_of(&newest.members) else { return };
        // The administrator may also ask to remove the last voter, which must be refused.
        if voters == 1 || self.may_remove(member.node_id) {
            self.ask_to_remove(member.node_id);
        }
    }

    fn demote(&mut self) {
        let leader = self.leader().filter(|_| self.chance.fault.one_in(2));
        let voters = self.members_of(MemberRole::Voter);
        let Some(id) = leader.or_else(|| self.one_of(&voters).map(|m| m.node_id)) else { return };
        if self.may_remove(id) {
            let leader = self.at(id).leads();
            self.ask_any_node(Change::Demote { node_id: id }, leader);
        }
    }

    /// Adds a machine by name. Its process starts later.
    fn add(&mut self) {
        let Some(id) = self.spare() else { return };
        let addr = self.churn.addr(id);
        if self.chance.fault.below(4) == 0 {
            self.ask_any_node(Change::AddLearner { node_id: id, addr }, false);
        } else {
            self.add_goal(Change::AddVoter { node_id: id, addr, added: false });
        }
        self.start_added(id);
    }

    /// Starts an added machine after a while.
    pub(super) fn start_added(&mut self, id: NodeId) {
        if self.is_spare(id) && !self.churn.starts.iter().any(|(_, e)| *e == id) {
            let at = self.now() + self.chance.fault.below(3 * SECOND);
            self.churn.starts.push((at, id));
        }
    }

    /// One machine takes the place of another: either a learner, or a spare that is added for this.
    fn replace(&mut self) {
        let voters = self.members_of(MemberRole::Voter);
        let Some(old) = self.one_of(&voters).map(|m| m.node_id) else { return };
        if !self.may_remove(old) {
            return;
        }
        let learners = self.members_of(MemberRole::Learner);
        let there = self.one_of(&learners).map(|m| m.node_id);
        let new = match (there, self.spare()) {
            (Some(learner), _) => learner,
            (None, Some(spare)) => {
                let addr = self.churn.addr(spare);
                self.ask_any_node(Change::AddLearner { node_id: spare, addr }, false);
                self.start_added(spare);
                spare
            }
            (None, None) => return,
        };
        self.add_goal(Change::Replace { old, new });
    }

    /// Sets a new membership, however different: most of the members vote, some are learners, some
    /// leave.
    fn set_members(&mut self) {
        if self.churn.is_busy() {
            return;
        }
        let Some(m) = self.churn.newest() else { return };
        let joined: Vec<Member> = m.members.iter().filter(|x| x.has_joined()).cloned().collect();
        let wide = self.chance.fault.one_in(2);
        let (mut voters, mut learners) = (Vec::new(), Vec::new());
        for member in &joined {
            match self.chance.fault.below(if wide { 6 } else { 20 }) {
                0 => learners.push(member.clone()),
                1 => {}
                _ => voters.push(member.clone()),
            }
        }
        let ids = |all: &[Member]| all.iter().map(|x| x.node_id).collect::<Vec<NodeId>>();
        let raft_ids: Vec<RaftId> = voters.iter().map(|x| x.raft_id).collect();
        let same = raft_ids.len() == m.conf_state.voters.len() && learners.is_empty();
        let intact = self.intact(&raft_ids, 0) > raft_ids.len() / 2;
        // In every set of voters that may be in force, the intact disks are a majority.
        let all_there = self.possible_voters().iter().all(|v| self.intact(v, 0) > v.len() / 2);
        if voters.is_empty() || same || !intact || !all_there {
            return;
        }
        let change = Change::SetMembers { voters: ids(&voters), learners: ids(&learners) };
        self.ask_any_node(change, false);
    }

    /// Gives a machine another address. With `address_book`, the machine restarts, and other nodes
    /// find it only after they have learned the new address.
    fn ask_to_move(&mut self) {
        let (Some(node), Some(id)) = (self.any_up(), self.any_up()) else { return };
        // If a majority moved at once, its members could not find each other, as documented. So
        // only one machine moves at a time, and the next one only when all members have the last
        // address on disk.
        let book = self.plan.get(Knob::AddressBook) > 0;
        if book && !self.may_move(id) {
            return;
        }
        self.churn.moves(id);
        if book {
            self.crash(id, Crash::Kill);
        } else {
            self.announce(node, id);
        }
    }

    /// Two machines exchange their addresses, whatever else is happening. The exception is when a
    /// member is at an address that no member used before: it must find the others at their old
    /// addresses.
    fn swap(&mut self) {
        let voters = self.members_of(MemberRole::Voter);
        let (Some(a), Some(b)) = (self.one_of(&voters), self.one_of(&voters)) else { return };
        let [a, b] = [a.node_id, b.node_id];
        let both = |m: &Machine| m.is_up() || matches!(m.life, Life::Down);
        let fit = a != b && both(&self.machines[&a]) && both(&self.machines[&b]);
        if !fit || !self.all_addresses_are_known() {
            return;
        }
        let [of_a, of_b] = [self.churn.addr(a), self.churn.addr(b)];
        self.churn.addrs.insert(a, of_b);
        self.churn.addrs.insert(b, of_a);
        self.churn.swaps.push((a, b));
        self.note(|| format!("nodes {a} and {b} exchange their addresses"));
        if self.plan.get(Knob::AddressBook) > 0 {
            self.crash(a, Crash::Kill);
            self.crash(b, Crash::Kill);
        }
    }

    /// Whether every member is at an address that the newest membership records for some member.
    fn all_addresses_are_known(&self) -> bool {
        let Some(newest) = self.churn.newest() else { return false };
        let known = |m: &Member| {
            let addr = self.churn.addr(m.node_id);
            newest.members.iter().any(|other| other.addr == addr)
        };
        newest.members.iter().filter(|m| m.has_joined()).all(known)
    }

    fn may_move(&self, id: NodeId) -> bool {
        let newest = self.churn.newest().filter(|m| m.by_node(id).is_some());
        let Some(newest) = newest else { return false };
        let right = |m: &Member| m.addr == self.churn.addr(m.node_id);
        let knows = |m: &Member| {
            let record = self.oracle.durable_membership(m.node_id);
            // A member with an old membership cannot find members that were added later.
            let all = |known: &Membership| {
                newest.members.iter().all(|m| known.by_raft(m.raft_id).is_some())
            };
            record.is_some_and(|known| known.members.iter().all(right) && all(&known))
        };
        newest.members.iter().filter(|m| m.has_joined()).all(|m| right(m) && knows(m))
    }

    /// The members that are not at the address in the newest membership.
    pub(super) fn moved(&self) -> Vec<(NodeId, RaftId)> {
        let Some(newest) = self.churn.newest() else { return Vec::new() };
        let wrong = |m: &&Member| m.has_joined() && m.addr != self.churn.addr(m.node_id);
        newest.members.iter().filter(wrong).map(|m| (m.node_id, m.raft_id)).collect()
    }

    /// An exchange is complete when every member has it on disk.
    fn check_swaps(&mut self) {
        for (a, b) in std::mem::take(&mut self.churn.swaps) {
            let gone = [a, b].iter().any(|id| self.churn.member(*id).is_none());
            if self.may_move(a) && self.may_move(b) {
                self.hit(Mark::AddressesSwapped);
            } else if !gone {
                self.churn.swaps.push((a, b));
            }
        }
    }

    pub(super) fn announce(&mut self, node: NodeId, id: NodeId) {
        let addr = self.churn.addr(id);
        let incarnation = self.at(id).incarnation();
        let change = Change::Announce { node_id: id, incarnation, addr };
        self.ask_change(node, Request::Move, change);
    }
}
