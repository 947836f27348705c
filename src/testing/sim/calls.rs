//! Carries forwarded requests to the leader and their responses back. Both ends run the code of a
//! real node, with the messages of the wire (R14).

use std::collections::BTreeMap;

use bytes::Bytes;

use super::marks::Mark;
use super::plan::Knob;
use super::refusals::Refusals;
use super::schedule::Time;
use super::world::{What, World};
use crate::base::pb::{self, refused::Code, request::Kind, response::Kind as Answer};
use crate::base::protocol::FLOOR;
use crate::call::reply::batch::BatchWaiter;
use crate::call::reply::{Waiter, reply};
use crate::consensus::node::effect::Forward;
use crate::consensus::node::event::{Applied, Change, Changed, Event};
use crate::consensus::replica::forward::{self, Forwarding, Next, commands, deadlines};
use crate::consensus::replica::{changes, outcomes};
use crate::error::{Error, Leader, Result};
use crate::types::{Membership, NodeId};

/// How far a call has come.
#[expect(clippy::large_enum_variant, reason = "few calls are open at a time")]
enum Stage {
    /// With the deadlines of its commands.
    Sent(Kind, Bytes),
    Proposing(BatchWaiter<Applied>),
    /// The flag is set for a join.
    Changing(Waiter<Changed>, bool),
    Transferring(Waiter<()>),
    /// With the leader's membership after a change, so that the administrator can check it.
    Answered(Answer, Option<Membership>),
}

struct Call {
    home: NodeId,
    at: NodeId,
    sent: Time,
    has_commands: bool,
    forwarding: Forwarding,
    stage: Stage,
}

/// Every call that has not ended.
#[derive(Default)]
pub(super) struct Calls {
    open: BTreeMap<u64, Call>,
    count: u64,
    pub(super) refusals: Refusals,
}

impl Calls {
    /// Whether forwarded commands are in flight. On a link that was clogged, they may outlast the
    /// deadlines of their callers.
    pub(super) fn carry_commands(&self) -> bool {
        self.open.values().any(|call| call.has_commands)
    }

    fn numbers(&self, filter: impl Fn(&Call) -> bool) -> Vec<u64> {
        self.open.iter().filter(|(_, call)| filter(call)).map(|(number, _)| *number).collect()
    }
}

impl Call {
    fn is_served_by(&self, id: NodeId) -> bool {
        self.at == id && !matches!(self.stage, Stage::Sent(..) | Stage::Answered(..))
    }
}

impl World {
    /// A node forwards requests to the leader. Small messages split them.
    pub(super) fn forward(&mut self, id: NodeId, leader: Leader, work: Forward) {
        let message_size = 1500 + self.plan.get(Knob::MessageBytes);
        let Some(r) = self.at(id).running() else { return };
        let used = r.replica.node().members().map_or(0, |members| members.protocol);
        let has_commands = matches!(work, Forward::Propose(_));
        assert!(used >= FLOOR || !has_commands, "R22: node {id} forwards at version {used}");

        let leader = r.hints.reach(r.view.as_ref(), leader);
        for forwarding in Forwarding::plan(&leader, work, message_size) {
            self.send_request(id, forwarding);
        }
    }

    fn send_request(&mut self, home: NodeId, mut forwarding: Forwarding) {
        let listener = self.listener(&forwarding.leader.addr);
        let Some(at) = listener.filter(|at| self.connects(home, *at)) else {
            return self.finish_call(home, forwarding, Err(Error::NoLeader), None);
        };
        let Some(request) = forwarding.request() else { return };
        self.calls.count += 1;
        let (number, sent) = (self.calls.count, self.now());
        let has_commands = matches!(request, Kind::Propose(_));
        let stage = Stage::Sent(request, forwarding.deadlines(self.uptime(home)));
        let call = Call { home, at, sent, has_commands, forwarding, stage };
        self.calls.open.insert(number, call);
        self.send_call(home, at, number);
        let timeout = self.config.request_timeout.as_micros() as Time;
        self.schedule.after(timeout, What::CallDeadline(number));
    }

    fn finish_call(
        &mut self,
        home: NodeId,
        forwarding: Forwarding,
        response: Result<Answer>,
        membership: Option<&Membership>,
    ) {
        match forwarding.finish(response, membership, self.config.max_entry_size) {
            Next::Done => {}
            Next::Send(next) => {
                self.hit(Mark::OrderedInParts);
                self.send_request(home, next);
            }
            Next::Retry(retry) => {
                let Some(r) = self.at(home).running() else { return };
                r.input.retries.push(retry);
                self.wake(home);
            }
        }
    }

    pub(super) fn call_arrives(&mut self, at: NodeId, number: u64) {
        let Some(mut call) = self.calls.open.remove(&number) else { return };
        let home = call.home;
        match call.stage {
            Stage::Sent(request, order) => {
                call.stage = self.serve(at, request, &order).unwrap_or_else(|error| {
                    self.calls.refusals.note(home, call.sent);
                    self.note(|| format!("node {at} refuses a request of node {home}: {error}"));
                    Stage::Answered(refused(&error), None)
                });
                let is_refused = matches!(call.stage, Stage::Answered(..));
                self.calls.open.insert(number, call);
                if is_refused {
                    self.send_back(at, home, number);
                }
            }
            Stage::Answered(answer, membership) => {
                self.mark_outcomes(&answer);
                self.finish_call(home, call.forwarding, Ok(answer), membership.as_ref());
                self.collect(home);
            }
            Stage::Proposing(..) | Stage::Changing(..) | Stage::Transferring(_) => {
                unreachable!("nothing is sent while the leader works on a request")
            }
        }
    }

    /// Gives a request to the node that it has reached.
    fn serve(&mut self, at: NodeId, request: Kind, order: &[u8]) -> Result<Stage> {
        self.serves(at).map_err(|leader| Error::NotLeader { leader })?;
        let change = |change: Change| {
            let (reply, waiter) = reply(None);
            let stage = Stage::Changing(waiter, matches!(change, Change::Join { .. }));
            (Event::Change { change, reply }, stage)
        };
        let (event, stage) = match request {
            Kind::Propose(request) => {
                let count = request.commands.len();
                let deadlines = deadlines::decode(order, self.uptime(at));
                let (proposals, waiter) = commands::unpack(request, deadlines, |_, _| Ok(()));
                assert_eq!(proposals.len(), count, "a correct member forwards valid commands");
                (Event::ProposeAll(proposals), Stage::Proposing(waiter))
            }
            Kind::Join(join) => change(changes::from_join(join)?),
            Kind::Change(request) => change(changes::from_pb(request)?),
            Kind::Transfer(pb::Transfer { to }) => {
                let (reply, waiter) = reply(None);
                let event = Event::Transfer { to: (to != 0).then_some(to), reply };
                (event, Stage::Transferring(waiter))
            }
            Kind::Info(_) | Kind::Found(_) => unreachable!("these are never forwarded"),
        };
        self.request(at, event);
        Ok(stage)
    }

    fn mark_outcomes(&mut self, answer: &Answer) {
        let Answer::Proposed(proposed) = answer else { return };
        for outcome in &proposed.outcomes {
            match &outcome.kind {
                Some(pb::outcome::Kind::Reply(_)) => self.hit(Mark::ForwardedWrite),
                Some(pb::outcome::Kind::Refused(refused)) => {
                    self.marks.hit_if(Mark::CameAgain, refused.code() == Code::AppliedBefore);
                }
                Some(pb::outcome::Kind::Rejected(_)) | None => {}
            }
        }
    }

    /// Sends the responses that a node has completed.
    pub(super) fn collect_calls(&mut self, id: NodeId) {
        let mut done = Vec::new();
        for (number, call) in self.calls.open.iter_mut().filter(|(_, call)| call.at == id) {
            if let Some(answered) = call.stage.answered() {
                call.stage = answered;
                done.push((*number, call.home));
            }
        }
        for (number, home) in done {
            self.send_back(id, home, number);
        }
    }

    fn send_back(&mut self, from: NodeId, home: NodeId, number: u64) {
        match self.connects(from, home) {
            true => self.send_call(from, home, number),
            false => self.call_is_lost(number, "the answer found no connection"),
        }
    }

    /// The outcome of the request stays unknown.
    pub(super) fn call_is_lost(&mut self, number: u64, why: &str) {
        let Some(call) = self.calls.open.remove(&number) else { return };
        self.hit(Mark::ForwardLost);
        self.finish_call(call.home, call.forwarding, Err(Error::unknown(why)), None);
        self.collect(call.home);
    }

    /// A node stops waiting for the leaders before this one.
    pub(super) fn abandon_calls(&mut self, home: NodeId, leader_id: NodeId) {
        let is_obsolete = |Call { forwarding, .. }: &Call| {
            forwarding.is_repeatable() && forward::is_replaced(&forwarding.leader, leader_id)
        };
        for number in self.calls.numbers(|call| call.home == home && is_obsolete(call)) {
            let Some(call) = self.calls.open.remove(&number) else { continue };
            self.hit(Mark::ForwardAbandoned);
            self.finish_call(home, call.forwarding, Err(forward::abandoned()), None);
        }
    }

    /// Whether a node is working on a forwarded request.
    pub(super) fn serves_calls(&self, id: NodeId) -> bool {
        self.calls.open.values().any(|call| call.is_served_by(id))
    }

    /// A process has ended: its own calls are gone, and the connections of its callers break.
    pub(super) fn calls_break(&mut self, id: NodeId) {
        self.calls.open.retain(|_, call| call.home != id);
        let notices = |call: &Call| call.is_served_by(id) && !self.is_silent(call.home, id);
        for number in self.calls.numbers(notices) {
            self.call_is_lost(number, "the connection broke");
        }
    }
}

impl Stage {
    /// The next stage, once the leader's node has answered.
    fn answered(&mut self) -> Option<Self> {
        let (answer, membership) = match self {
            Self::Sent(..) | Self::Answered(..) => return None,
            Self::Proposing(waiter) => (outcomes::proposed(waiter.answers()?, u64::MAX), None),
            Self::Changing(waiter, is_join) => match waiter.answer()? {
                Ok(Changed { membership, .. }) if *is_join => {
                    let membership = Some(membership.to_pb());
                    (Answer::Joined(pb::Joined { membership, ..pb::Joined::default() }), None)
                }
                Ok(changed) => (Answer::Done(changes::done(&changed)), Some(changed.membership)),
                Err(error) => (refused(&error), None),
            },
            Self::Transferring(waiter) => match waiter.answer()? {
                Ok(()) => (Answer::Done(pb::Done::default()), None),
                Err(error) => (refused(&error), None),
            },
        };
        Some(Self::Answered(answer, membership))
    }
}

fn refused(error: &Error) -> Answer {
    Answer::Refused(outcomes::refuse(error, None))
}
