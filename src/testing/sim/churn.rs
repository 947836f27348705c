//! Membership changes: the administrator's requests, which go to any node, and the answers.

use std::collections::BTreeMap;

use super::life::empty_membership;
use super::machine::{Life, addr};
use super::marks::Mark;
use super::schedule::{SECOND, Time};
use super::world::{What, World};
use crate::call::reply::{Waiter, reply};
use crate::consensus::node::event::{Change, Changed, Event};
use crate::consensus::replica::member_call::ChangeCall;
use crate::error::{Error, Result};
use crate::types::{Membership, NodeId, Progress, RaftId};

const DEADLINE: u64 = 5 * SECOND;

/// A request of the administrator.
#[derive(Clone, Debug)]
pub(super) enum Request {
    /// A machine with an empty disk asks to join.
    Join(NodeId),
    /// The same, while its old process is still running on the disk of this generation.
    TooEarly(NodeId, u64),
    /// Any other change. `leader` is set if the change concerns the leader.
    Change {
        change: Change,
        leader: bool,
    },
    Move,
    Transfer,
}

enum Answer {
    Changed(Waiter<Changed>),
    Transferred(Waiter<()>),
}

struct Pending {
    node: NodeId,
    request: Request,
    answer: Answer,
}

/// A change that the administrator wants. If a call for it fails, the next one starts.
#[derive(Debug)]
pub(super) struct Goal {
    pub(super) change: Change,
    pub(super) until: Time,
    /// The current call, and its deadline.
    pub(super) call: Option<(ChangeCall, Time)>,
}

#[derive(Default)]
pub(super) struct Churn {
    /// The newest membership that any node has applied.
    newest: Option<Membership>,
    open: BTreeMap<u64, Pending>,
    count: u64,
    /// When the last change was requested whose outcome is still unknown.
    pub(super) last_unknown_outcome: Time,
    /// How often each machine has moved.
    pub(super) moves: BTreeMap<NodeId, u64>,
    /// The addresses of machines that have moved.
    pub(super) addrs: BTreeMap<NodeId, String>,
    pub(super) goals: Vec<Goal>,
    /// Added machines, and when they start.
    pub(super) starts: Vec<(Time, NodeId)>,
    /// Machines that have exchanged their addresses, before the membership records it.
    pub(super) swaps: Vec<(NodeId, NodeId)>,
}

impl Churn {
    pub(super) fn learn(&mut self, m: &Membership) {
        if self.newest.as_ref().is_none_or(|known| known.index < m.index) {
            self.newest = Some(m.clone());
        }
    }

    pub(super) fn newest(&self) -> Option<Membership> {
        self.newest.clone()
    }

    /// The address of a machine.
    pub(super) fn addr(&self, id: NodeId) -> String {
        self.addrs.get(&id).cloned().unwrap_or_else(|| addr(id, 0))
    }

    /// Gives a machine an address that was never used before.
    pub(super) fn moves(&mut self, id: NodeId) {
        let count = self.moves.entry(id).or_default();
        *count += 1;
        self.addrs.insert(id, addr(id, *count));
    }

    /// The seed addresses with which a machine is restarted after it has moved.
    pub(super) fn seeds(&self, id: NodeId) -> Vec<String> {
        let membership = self.addrs.get(&id).and(self.newest.as_ref());
        membership.iter().flat_map(|m| &m.members).map(|member| self.addr(member.node_id)).collect()
    }

    /// Whether a change may be pending.
    pub(super) fn is_busy(&self) -> bool {
        !self.open.is_empty() || !self.goals.is_empty()
    }

    /// Whether the administrator waits for an answer of this node.
    pub(super) fn asks(&self, id: NodeId) -> bool {
        self.open.values().any(|p| p.node == id)
    }

    pub(super) fn joins(&self, id: NodeId) -> bool {
        self.open.values().any(|p| matches!(p.request, Request::Join(node) if node == id))
    }

    pub(super) fn asks_for(&self, wanted: &Change) -> bool {
        let is =
            |p: &Pending| matches!(&p.request, Request::Change { change, .. } if change == wanted);
        self.open.values().any(is)
    }

    pub(super) fn moves_through(&self, node: NodeId) -> bool {
        self.open.values().any(|p| p.node == node && matches!(p.request, Request::Move))
    }

    /// Whether a request removes or demotes the only voter.
    fn drops_last_voter(&self, request: &Request) -> bool {
        let Request::Change { change, .. } = request else { return false };
        let (Change::Remove { node_id } | Change::Demote { node_id }) = change else {
            return false;
        };
        let member = self.newest.as_ref().zip(self.member(*node_id));
        member.is_some_and(|(m, raft_id)| m.conf_state.voters == [raft_id])
    }

    /// How many requests have no answer yet.
    pub(super) fn open(&self) -> usize {
        self.open.len()
    }

    /// The raft id of a machine, if it is a member.
    pub(super) fn member(&self, id: NodeId) -> Option<RaftId> {
        self.newest.as_ref()?.by_node(id).map(|m| m.raft_id)
    }
}

impl World {
    fn open(&mut self, node: NodeId, request: Request, answer: Answer, event: Event) {
        self.churn.count += 1;
        let number = self.churn.count;
        self.note(|| format!("an admin asks node {node}: {request:?}"));
        self.churn.open.insert(number, Pending { node, request, answer });
        self.request(node, event);
        self.schedule.after(DEADLINE, What::AdminDeadline(number));
    }

    /// Sends a request for a change to this node.
    pub(super) fn ask_change(&mut self, node: NodeId, request: Request, change: Change) {
        self.record_request(&change);
        self.record_unseated(&change);
        let (reply, waiter) = reply(None);
        self.open(node, request, Answer::Changed(waiter), Event::Change { change, reply });
    }

    /// Sends a request for a change to any node.
    pub(super) fn ask_any_node(&mut self, change: Change, leader: bool) {
        let Some(node) = self.any_up() else { return };
        let request = Request::Change { change: change.clone(), leader };
        self.ask_change(node, request, change);
    }

    pub(super) fn ask_to_transfer(&mut self) {
        let Some(node) = self.any_up() else { return };
        let to = self.any_up().filter(|_| self.chance.fault.below(3) > 0);
        let (reply, waiter) = reply(None);
        let event = Event::Transfer { to, reply };
        self.open(node, Request::Transfer, Answer::Transferred(waiter), event);
    }

    /// Remembers the requested promotions and removals. A leader makes any others by itself.
    fn record_request(&mut self, change: &Change) {
        let ledger = &mut self.oracle.ledger;
        match change {
            Change::Promote { node_id } | Change::AddVoter { node_id, .. } => {
                ledger.promoted.insert(*node_id);
            }
            Change::Remove { node_id } | Change::Leave { node_id, .. } => {
                ledger.removed.insert(*node_id);
            }
            Change::Replace { old, new } => {
                ledger.removed.insert(*old);
                ledger.promoted.insert(*new);
            }
            Change::SetMembers { voters, learners } => {
                ledger.promoted.extend(voters);
                let stays = |id: &&NodeId| voters.contains(id) || learners.contains(id);
                ledger.removed.extend(self.machines.keys().filter(|id| !stays(id)));
            }
            Change::Join { .. }
            | Change::Announce { .. }
            | Change::AddLearner { .. }
            | Change::Demote { .. }
            | Change::SetWeight { .. }
            | Change::UpdateMember { .. } => {}
        }
    }

    /// Takes the answers that a node has given to the administrator.
    pub(super) fn collect_admin(&mut self, id: NodeId) {
        let mut answered = Vec::new();
        for (number, p) in self.churn.open.iter_mut().filter(|(_, p)| p.node == id) {
            let answer = match &mut p.answer {
                Answer::Changed(w) => w.answer(),
                Answer::Transferred(w) => {
                    w.answer().map(|r| r.map(|()| Changed::done(&empty_membership())))
                }
            };
            answered.extend(answer.map(|a| (*number, a)));
        }
        for (number, answer) in answered {
            if let Some(p) = self.churn.open.remove(&number) {
                self.on_admin_answer(p.request, answer);
            }
        }
    }

    fn on_admin_answer(&mut self, request: Request, answer: Result<Changed>) {
        match &answer {
            Err(e) => {
                let is_refused = matches!(e, Error::Membership(_));
                self.marks
                    .hit_if(Mark::LastVoter, is_refused && self.churn.drops_last_voter(&request));
                if e.outcome_unknown() {
                    self.churn.last_unknown_outcome = self.now();
                }
                self.note(|| format!("an admin gets the answer: {e}"));
            }
            Ok(Changed { progress, .. }) => {
                self.note(|| format!("an admin gets the answer: {progress:?} of {request:?}"));
            }
        }
        let membership = answer.as_ref().ok().map(|changed| &changed.membership);
        let joint = membership.is_some_and(Membership::is_joint);
        assert!(!joint, "R17: {request:?} is answered, and its joint configuration is not left");
        match (request, answer) {
            (Request::Join(id), Ok(Changed { membership, .. })) => self.admit(id, &membership),
            (Request::TooEarly(id, generation), answer) => {
                let refused = matches!(answer, Err(Error::Membership(_)));
                self.marks.hit_if(Mark::RefusedAlive, refused);
                self.stop_old_process(id, generation);
            }
            (Request::Change { change, leader }, answer) => {
                self.answer_change(&change, leader, answer.map(|changed| changed.progress));
            }
            (Request::Transfer, Ok(_)) => self.hit(Mark::TransferDone),
            (_, _) => {}
        }
    }

    /// Passes an answer to the call that has sent this change, if it belongs to a goal.
    fn answer_change(&mut self, change: &Change, leader: bool, answer: Result<Progress>) {
        let sent = |(call, _): &(ChangeCall, Time)| call.request() == Some(change);
        let goal = self.churn.goals.iter_mut().find(|goal| goal.call.as_ref().is_some_and(sent));
        let Some(Goal { change, call: current, .. }) = goal else {
            if matches!(answer, Ok(Progress::Done)) {
                self.change_is_made(change, leader);
            }
            return;
        };
        match current.as_mut().and_then(|(call, _)| call.on_answer(answer, |_| {})) {
            Some(Ok(())) => {
                let change = change.clone();
                self.change_is_made(&change, leader);
            }
            Some(Err(_)) => *current = None,
            None => {}
        }
    }

    pub(super) fn change_is_made(&mut self, change: &Change, leader: bool) {
        self.churn.goals.retain(|goal| goal.change != *change);
        match change {
            Change::Remove { .. } => self.marks.hit_if(Mark::LeaderRemoved, leader),
            Change::Demote { .. } => self.marks.hit_if(Mark::LeaderDemoted, leader),
            Change::Replace { .. } => self.hit(Mark::ReplacedJointly),
            Change::SetMembers { .. } => self.hit(Mark::MembersSet),
            Change::AddLearner { node_id, .. } | Change::AddVoter { node_id, .. } => {
                self.start_added(*node_id);
            }
            Change::Join { .. }
            | Change::Announce { .. }
            | Change::Promote { .. }
            | Change::Leave { .. }
            | Change::SetWeight { .. }
            | Change::UpdateMember { .. } => {}
        }
    }

    pub(super) fn admin_times_out(&mut self, number: u64) {
        let Some(p) = self.churn.open.remove(&number) else { return };
        self.churn.last_unknown_outcome = self.now();
        match p.request {
            Request::TooEarly(id, generation) => self.stop_old_process(id, generation),
            Request::Change { change, leader } => {
                self.answer_change(&change, leader, Err(Error::unknown("no answer in time")));
            }
            Request::Join(_) | Request::Move | Request::Transfer => {}
        }
    }

    /// The cluster has admitted a machine and given it a raft id.
    fn admit(&mut self, id: NodeId, membership: &Membership) {
        let incarnation = self.at(id).incarnation();
        let member = membership.by_incarnation(id, incarnation);
        let (Some(member), Life::Joining) = (member, &self.at(id).life) else { return };
        let raft_id = member.raft_id;
        // The cluster refuses a machine that does not speak its protocol version.
        if self.at(id).speaks < membership.protocol {
            self.install_release(id, membership.protocol);
        }
        self.hit(Mark::Joined);
        let again = self.at(id).generation > 1 || id <= self.plan.get(super::plan::Knob::Nodes);
        self.marks.hit_if(Mark::Replaced, again);
        let m = self.at(id);
        m.raft_id = Some(raft_id);
        m.life = Life::Down;
        m.lost = false;
        self.net.homes.insert(raft_id, id);
        self.nemesis.rotten.remove(&id);
        self.boot(id);
    }
}
