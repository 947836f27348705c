//! Requests that followers forward to the leader, and the answers. Each request is sent at most
//! once, and its outcome is converted as on the wire (R14).

use std::collections::BTreeMap;

use super::machine::Running;
use super::marks::Mark;
use super::refusals::{Refusals, Refused};
use super::schedule::{MS, Time};
use super::world::{What, World};
use crate::error::{Error, Leader, Result};
use crate::node::effect::Forward;
use crate::node::event::{Again, Applied, Change, Changed, Event, Proposal};
use crate::pb;
use crate::replica::outcomes;
use crate::reply::{Reply, Waiter, reply};
use crate::types::NodeId;

/// A request or an answer that is being sent.
#[derive(Clone, Copy, Debug)]
pub(super) enum Envelope {
    Request(u64),
    Answer(u64),
}

impl Envelope {
    pub(super) fn call(self) -> u64 {
        match self {
            Self::Request(call) | Self::Answer(call) => call,
        }
    }
}

/// What the node that forwarded the request keeps.
enum Work {
    Propose(Vec<Proposal>),
    Change(Change, Reply<Changed>),
    Transfer(Option<NodeId>, Reply<()>),
}

/// The state of the request at the leader.
enum Remote {
    NotYet,
    Propose(Vec<Waiter<Applied>>, Vec<Option<pb::Outcome>>),
    Change(Waiter<Changed>),
    Transfer(Waiter<()>),
}

enum Outcome {
    /// The node did not lead.
    Refused(pb::Refused),
    Propose(Vec<pb::Outcome>),
    Change(Result<Changed>),
    Transfer(Result<()>),
}

struct Call {
    home: NodeId,
    home_epoch: u64,
    at: NodeId,
    sent: Time,
    work: Work,
    remote: Remote,
    outcome: Option<Outcome>,
}

/// Every call that has not ended.
#[derive(Default)]
pub(super) struct Calls {
    open: BTreeMap<u64, Call>,
    count: u64,
    pub(super) refusals: Refusals,
}

impl Calls {
    /// Whether forwarded commands are under way. On a link that was clogged, that may last longer than their callers wait.
    pub(super) fn carry_commands(&self) -> bool {
        self.open.values().any(|call| matches!(call.work, Work::Propose(_)))
    }
}

impl World {
    /// A node forwards a request to the leader.
    pub(super) fn forward(&mut self, id: NodeId, leader: &Leader, work: Forward) {
        let work = match work {
            Forward::Propose(mut proposals) => {
                // A caller that gave up before has its answer.
                proposals.retain(|p| p.reply.begin());
                Work::Propose(proposals)
            }
            Forward::Change { change, reply } if reply.begin() => Work::Change(change, reply),
            Forward::Transfer { to, reply } if reply.begin() => Work::Transfer(to, reply),
            Forward::Change { .. } | Forward::Transfer { .. } => return,
        };
        self.calls.count += 1;
        let number = self.calls.count;
        // If no node listens at this address, there is no connection, and the request goes back.
        let reached = |r: &mut Running| r.hints.reach(r.view.as_ref(), leader.clone());
        let reached = self.at(id).running().map(reached);
        let there = reached.and_then(|leader| self.listener(&leader.addr));
        let leader = there.unwrap_or(id);
        let home_epoch = self.at(id).epoch;
        let (sent, remote) = (self.now(), Remote::NotYet);
        let call = Call { home: id, home_epoch, at: leader, sent, work, remote, outcome: None };
        self.calls.open.insert(number, call);
        let sent = match there {
            Some(leader) => self.send_call(id, leader, Envelope::Request(number)),
            None => Err(Envelope::Request(number)),
        };
        match sent {
            Ok(()) => {
                let timeout = self.config.request_timeout.as_micros() as Time;
                self.schedule.after(timeout, What::CallDeadline(number));
            }
            // The request was never sent, so the node may try again.
            Err(_) => self.schedule.after(50 * MS, What::GiveBack(number)),
        }
    }

    pub(super) fn call_arrives(&mut self, at: NodeId, envelope: Envelope) {
        match envelope {
            Envelope::Request(call) => self.request_arrives(at, call),
            Envelope::Answer(call) => self.answer_arrives(call),
        }
    }

    fn request_arrives(&mut self, at: NodeId, number: u64) {
        let served = self.serves(at);
        let Some(call) = self.calls.open.get_mut(&number) else { return };
        if let Err(Refused { leader }) = served {
            let error = Error::NotLeader { leader };
            call.outcome = Some(Outcome::Refused(outcomes::refuse(&error, None)));
            let (home, sent) = (call.home, call.sent);
            self.calls.refusals.note(home, sent);
            self.note(|| format!("node {at} refuses a request of node {home}: it does not lead"));
            return self.send_back(at, home, number);
        }
        let mut events = Vec::new();
        call.remote = match &call.work {
            Work::Propose(proposals) => {
                let mut waiters = Vec::new();
                for p in proposals {
                    let (reply, waiter) = reply(None);
                    let again = match &p.again {
                        again @ Again::Of(..) => again.clone(),
                        _ => Again::Never,
                    };
                    let (data, keyed) = (p.data.clone(), p.keyed);
                    events.push(Event::Propose(Proposal { data, keyed, reply, again }));
                    waiters.push(waiter);
                }
                let outcomes = waiters.iter().map(|_| None).collect();
                Remote::Propose(waiters, outcomes)
            }
            Work::Change(change, _) => {
                let (reply, waiter) = reply(None);
                events.push(Event::Change { change: change.clone(), reply });
                Remote::Change(waiter)
            }
            Work::Transfer(to, _) => {
                let (reply, waiter) = reply(None);
                events.push(Event::Transfer { to: *to, reply });
                Remote::Transfer(waiter)
            }
        };
        events.into_iter().for_each(|event| self.request(at, event));
    }

    /// Sends the answers that a node has given to forwarded requests.
    pub(super) fn collect_calls(&mut self, id: NodeId) {
        let mut done = Vec::new();
        for (number, call) in self.calls.open.iter_mut().filter(|(_, c)| c.at == id) {
            if call.outcome.is_none() {
                call.outcome = call.remote.outcome();
                if call.outcome.is_some() {
                    done.push((*number, call.home));
                }
            }
        }
        for (number, home) in done {
            self.send_back(id, home, number);
        }
    }

    fn send_back(&mut self, from: NodeId, home: NodeId, number: u64) {
        if self.send_call(from, home, Envelope::Answer(number)).is_err() {
            self.call_is_lost(number, "the answer found no connection");
        }
    }

    fn answer_arrives(&mut self, number: u64) {
        let Some(call) = self.calls.open.remove(&number) else { return };
        let (home, epoch) = (call.home, call.home_epoch);
        let again = match (call.work, call.outcome) {
            (work, Some(Outcome::Refused(refused))) => {
                let error = outcomes::error(&refused, 0, 0);
                assert!(outcomes::may_retry(&error), "R14: refused, and not for sure: {error}");
                Some(work)
            }
            (Work::Propose(proposals), Some(Outcome::Propose(outcomes))) => {
                let mut again = Vec::new();
                for (proposal, outcome) in proposals.into_iter().zip(outcomes) {
                    let answer = outcomes::applied(outcome, 0, 0);
                    self.marks.hit_if(Mark::ForwardedWrite, answer.is_ok());
                    let before = matches!(answer, Err(Error::ReplyLost));
                    self.marks.hit_if(Mark::CameAgain, before);
                    again.extend(outcomes::settle(proposal, answer));
                }
                (!again.is_empty()).then_some(Work::Propose(again))
            }
            (Work::Change(change, reply), Some(Outcome::Change(answer))) => match answer {
                Err(e) if outcomes::may_retry(&e) => Some(Work::Change(change, reply)),
                answer => {
                    reply.send(answer);
                    None
                }
            },
            (Work::Transfer(to, reply), Some(Outcome::Transfer(answer))) => match answer {
                Err(e) if outcomes::may_retry(&e) => Some(Work::Transfer(to, reply)),
                answer => {
                    reply.send(answer);
                    None
                }
            },
            (_, _) => unreachable!("an answer is of the kind of its request"),
        };
        if let Some(work) = again {
            let call = Call { work, remote: Remote::NotYet, outcome: None, ..call };
            self.calls.open.insert(number, call);
            self.schedule.after(50 * MS, What::GiveBack(number));
        }
        if self.alive(home, epoch).is_some() {
            self.collect(home);
        }
    }

    /// The request certainly had no effect. It goes back to its node, which asks the leader of that time.
    pub(super) fn give_back(&mut self, number: u64) {
        let Some(call) = self.calls.open.remove(&number) else { return };
        if self.alive(call.home, call.home_epoch).is_none() {
            return;
        }
        let id = call.home;
        match call.work {
            Work::Propose(proposals) => {
                for p in proposals {
                    p.reply.retract();
                    self.request(id, Event::Propose(p));
                }
            }
            Work::Change(change, reply) => {
                reply.retract();
                self.request(id, Event::Change { change, reply });
            }
            Work::Transfer(to, reply) => {
                reply.retract();
                self.request(id, Event::Transfer { to, reply });
            }
        }
    }

    /// The outcome of the request stays unknown. Commands that are recognised are sent again.
    pub(super) fn call_is_lost(&mut self, number: u64, why: &str) {
        let Some(call) = self.calls.open.remove(&number) else { return };
        self.hit(Mark::ForwardLost);
        match call.work {
            Work::Propose(all) => {
                let settle = |p| outcomes::settle(p, Err(Error::unknown(why)));
                let again: Vec<Proposal> = all.into_iter().filter_map(settle).collect();
                if !again.is_empty() {
                    let work = Work::Propose(again);
                    let call = Call { work, remote: Remote::NotYet, outcome: None, ..call };
                    // An answer to the old number may still come.
                    self.calls.count += 1;
                    self.calls.open.insert(self.calls.count, call);
                    self.schedule.after(50 * MS, What::GiveBack(self.calls.count));
                }
            }
            Work::Change(_, reply) => reply.send(Err(Error::unknown(why))),
            Work::Transfer(_, reply) => reply.send(Err(Error::unknown(why))),
        }
        self.collect(call.home);
    }

    /// Whether a node is working on a forwarded request.
    pub(super) fn serves_calls(&self, id: NodeId) -> bool {
        let open = |c: &Call| !matches!(c.remote, Remote::NotYet) && c.outcome.is_none();
        self.calls.open.values().any(|c| c.at == id && open(c))
    }

    /// A process has ended: its own calls are gone, and the connections of its callers break.
    pub(super) fn calls_break(&mut self, id: NodeId) {
        self.calls.open.retain(|_, c| c.home != id);
        let told = |c: &Call| !matches!(c.remote, Remote::NotYet) && c.outcome.is_none();
        let asked = self.calls.open.iter().filter(|(_, c)| c.at == id && told(c));
        let broken: Vec<(u64, NodeId)> = asked.map(|(number, c)| (*number, c.home)).collect();
        for (number, home) in broken {
            if !self.is_silent(home, id) {
                self.call_is_lost(number, "the connection broke");
            }
        }
    }
}

impl Remote {
    fn outcome(&mut self) -> Option<Outcome> {
        match self {
            Self::NotYet => None,
            Self::Propose(waiters, outcomes) => {
                for (waiter, slot) in waiters.iter_mut().zip(outcomes.iter_mut()) {
                    if slot.is_none() {
                        *slot = waiter.answer().map(|a| outcomes::outcome(a, None));
                    }
                }
                let all: Option<Vec<_>> = outcomes.iter().cloned().collect();
                all.map(Outcome::Propose)
            }
            Self::Change(waiter) => waiter.answer().map(Outcome::Change),
            Self::Transfer(waiter) => waiter.answer().map(Outcome::Transfer),
        }
    }
}
