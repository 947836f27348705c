//! The callers of the cluster. A call is queued for the next step of its node.

use super::cluster::Cluster;
use crate::call::reply::{Reply, reply};
use crate::consensus::node::event::{
    Again, Applied, Change, Changed, Event, Freshness, Proposal, Read,
};
use crate::error::Result;
use crate::testing::stepped::disk::{addr, incarnation};
use crate::types::deadline::Deadline;
use crate::types::{Incarnation, Membership, NodeId, Progress};

/// The result of a call.
#[derive(Debug)]
pub(super) enum Answer {
    Applied(Applied),
    Members(Membership, Progress),
    Done,
}

/// A call that has not been answered yet.
pub(super) struct Call {
    pub(super) name: String,
    pub(super) joins: Option<(NodeId, Incarnation)>,
    /// How many writes had been acknowledged when the call began. A linearizable read sees them.
    pub(super) sees: usize,
    answer: Box<dyn FnMut() -> Option<Result<Answer>>>,
}

/// The request of a node's first data directory to join.
pub(super) fn join(node_id: NodeId, voter: bool) -> Change {
    Change::Join { node_id, incarnation: incarnation(node_id, 0), addr: addr(node_id), voter }
}

impl Cluster {
    /// Proposes a command that is sent once.
    pub(super) fn propose(&mut self, id: NodeId, command: &str) {
        self.propose_as(id, command, Again::Never);
    }

    /// Proposes a command that the node retries until its outcome is known.
    pub(super) fn persist(&mut self, id: NodeId, command: &str) {
        self.propose_as(id, command, Again::Allowed);
    }

    fn propose_as(&mut self, id: NodeId, command: &str, again: Again) {
        let reply = self.call(&format!("propose {command}"), Answer::Applied);
        let data = command.to_owned().into();
        self.push(id, Event::Propose(Proposal::new(data, reply, again, Deadline::UNKNOWN)));
    }

    /// Proposes a command through node 1, and drives that node. Its messages stay in the network.
    pub(super) fn append(&mut self, command: &str) {
        self.propose(1, command);
        self.drive(1);
    }

    /// Replicates `count` commands through node 1, one after the other.
    pub(super) fn write(&mut self, count: usize) {
        for _ in 0..count {
            self.append("a");
            self.stabilize();
        }
    }

    /// Asks node 1 to give a member this leader weight.
    pub(super) fn set_weight(&mut self, node_id: NodeId, weight: u64) {
        let merged = format!("leader-weight={weight}").into();
        self.change(1, Change::SetWeight { node_id, weight: weight as u32, merged }, "set weight");
    }

    /// Starts the machine of a node whose request to join was answered, unless it has one already.
    pub(super) fn start_joiner(&mut self, call: &Call, membership: &Membership, durable: bool) {
        let Some((id, dir)) = call.joins.filter(|(id, _)| !self.machines.contains_key(id)) else {
            return;
        };
        self.add(id, membership.by_incarnation(id, dir).expect("it joined").raft_id, dir, durable);
    }

    pub(super) fn read(&mut self, id: NodeId, freshness: Freshness, name: &str) {
        let reply = self.call(name, Answer::Applied);
        self.push(id, Event::Read(Read::new(Some(Vec::new()), freshness, reply)));
    }

    pub(super) fn change(&mut self, id: NodeId, change: Change, name: &str) {
        let reply = self.call(name, |c: Changed| Answer::Members(c.membership, c.progress));
        if let Change::Join { node_id, incarnation, .. } = change {
            self.calls.last_mut().expect("this call").joins = Some((node_id, incarnation));
        }
        self.push(id, Event::Change { change, reply });
    }

    pub(super) fn transfer(&mut self, id: NodeId, to: Option<NodeId>, name: &str) {
        let reply = self.call(name, |()| Answer::Done);
        self.push(id, Event::Transfer { to, reply });
    }

    pub(super) fn resign(&mut self, id: NodeId, name: &str) {
        let reply = self.call(name, |()| Answer::Done);
        self.push(id, Event::Resign { reply });
    }

    fn call<T: 'static>(&mut self, name: &str, convert: fn(T) -> Answer) -> Reply<T> {
        let (reply, mut waiter) = reply(None);
        let answer = Box::new(move || Some(waiter.answer()?.map(convert)));
        let (name, sees) = (name.to_owned(), self.acknowledged.len());
        self.calls.push(Call { name, joins: None, sees, answer });
        reply
    }

    /// Takes the calls that have been answered.
    pub(super) fn answers(&mut self) -> Vec<(Call, Result<Answer>)> {
        self.return_responses();
        let mut answered = Vec::new();
        for mut call in std::mem::take(&mut self.calls) {
            match (call.answer)() {
                Some(answer) => answered.push((call, answer)),
                None => self.calls.push(call),
            }
        }
        answered
    }
}
