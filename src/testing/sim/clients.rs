//! The clients. Each makes one call at a time, to any node. Also records the results.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use bytes::Bytes;

use super::marks::Mark;
use super::plan::Knob;
use super::schedule::{MS, SECOND, Time};
use super::world::{What, World};
use crate::base::protocol::FLOOR;
use crate::call::reply::{Waiter, reply};
use crate::consensus::node::envelope;
use crate::consensus::node::event::{Again, Applied, Event, Freshness, Proposal, Read};
use crate::error::{Error, Outcome, Result};
use crate::store::{Command, Context};
use crate::testing::text::{shown, shown_command};
use crate::types::deadline::Deadline;
use crate::types::generated_key::key_at;
use crate::types::{Index, NodeId};

/// A long deadline. It is longer than the time that a healed cluster may need to converge.
const LONG: Time = 180 * SECOND;

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ClientRequest {
    Write(Bytes),
    Read { query: Vec<u8>, freshness: Freshness },
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Ok(Applied),
    Rejected(String),
    /// Applied, but the reply is lost.
    ReplyLost,
    NotApplied(String),
    Unknown(String),
}

impl fmt::Display for Ending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ok(applied) => write!(f, "{} at index {}", shown(&applied.data), applied.index),
            Self::Rejected(reason) => write!(f, "rejected: {reason}"),
            Self::ReplyLost => write!(f, "applied, reply lost"),
            Self::NotApplied(reason) => write!(f, "not applied: {reason}"),
            Self::Unknown(reason) => write!(f, "unknown: {reason}"),
        }
    }
}

/// A call that has ended.
#[derive(Clone, Debug)]
pub(super) struct Record {
    pub(super) client: usize,
    pub(super) ask: ClientRequest,
    pub(super) invoked: Time,
    /// The numbers of the events at which the call began and ended. They order calls with the same
    /// virtual time.
    pub(super) began: u64,
    pub(super) ended: u64,
    pub(super) ending: Ending,
}

impl Record {
    pub(super) fn is_answered_write(&self) -> bool {
        matches!(self.ask, ClientRequest::Write(_)) && self.is_answered()
    }

    /// Whether the client got the Store's answer, which may be a rejection.
    pub(super) fn is_answered(&self) -> bool {
        matches!(self.ending, Ending::Ok(_) | Ending::Rejected(_))
    }
}

struct Invocation {
    client: usize,
    /// The call belongs to a burst, and its client does not wait for it.
    burst: bool,
    node: NodeId,
    /// Whether the cluster had risen to `FLOOR` when the call began.
    had_risen: bool,
    ask: ClientRequest,
    invoked: Time,
    began: u64,
}

#[derive(Default)]
pub(super) struct Clients {
    open: BTreeMap<u64, (Invocation, Waiter<Applied>)>,
    count: u64,
    /// The highest index that each client has seen.
    seen: Vec<Index>,
    pub(super) done: Vec<Record>,
    /// The percentage of writes that get a key.
    pub(super) keyed_percent: u64,
    /// The commands with a key so far.
    pub(super) keyed: BTreeSet<Bytes>,
    /// Each group of commands that was proposed together.
    pub(super) ordered: Vec<Vec<Bytes>>,
    /// The number of the event at which a Store first restored a backup.
    pub(super) first_restore: Option<u64>,
    /// How many calls had ended when the faults ended.
    pub(super) before_healing: usize,
}

impl Clients {
    pub(super) fn new(count: usize) -> Self {
        Self { seen: vec![0; count], ..Self::default() }
    }

    /// Whether a client waits for an answer of this node.
    pub(super) fn asks(&self, id: NodeId) -> bool {
        self.open.values().any(|(op, _)| op.node == id)
    }

    pub(super) fn numbers(&self) -> Vec<u64> {
        self.open.keys().copied().collect()
    }

    /// The requests without an answer.
    pub(super) fn waits(&self) -> Vec<(NodeId, &ClientRequest)> {
        self.open.values().map(|(op, _)| (op.node, &op.ask)).collect()
    }

    /// The finished calls. Calls with the same idempotency key are merged into one, without the
    /// key. The command took effect after the first of them began, and before the first answer.
    ///
    /// A restore rolls the state back, so this history ends at the first one.
    pub(super) fn without_repeats(&self) -> Vec<Record> {
        let (mut calls, mut by_key) = (Vec::new(), BTreeMap::new());
        let end = self.first_restore.unwrap_or(u64::MAX);
        for record in self.done.iter().filter(|record| record.began <= end) {
            let is_cut = record.ended >= end && !matches!(record.ending, Ending::NotApplied(_));
            let cut = || Record { ending: Ending::Unknown(String::new()), ..record.clone() };
            let recorded = if is_cut { cut() } else { record.clone() };
            let keyed = match &record.ask {
                ClientRequest::Write(data) if self.keyed.contains(data) => {
                    envelope::split_key(data)
                }
                ClientRequest::Write(_) | ClientRequest::Read { .. } => None,
            };
            match keyed {
                None => calls.push(recorded),
                Some(_) if matches!(record.ending, Ending::NotApplied(_)) => {}
                Some((key, _, command)) => {
                    let ask = ClientRequest::Write(Bytes::copy_from_slice(command));
                    let call = by_key.entry(key).or_insert(Record { ask, ..recorded.clone() });
                    call.began = call.began.min(record.began);
                    if !call.is_answered() {
                        (call.ending, call.ended) = (recorded.ending, record.ended);
                    }
                }
            }
        }
        calls.extend(by_key.into_values());
        calls
    }

    /// The command in the bytes of a write, with its key if it has one.
    pub(super) fn command<'a>(&self, write: &'a [u8], context: Context) -> Command<'a> {
        match envelope::split_key(write).filter(|_| self.keyed.contains(write)) {
            Some((key, _, data)) => Command::new(data, context).with_key(key),
            None => Command::new(write, context),
        }
    }

    pub(super) fn shown(&self, write: &[u8]) -> String {
        shown_command(&self.command(write, Context::at(0, 0, 0)))
    }

    fn describe(&self, request: &ClientRequest) -> String {
        match request {
            ClientRequest::Write(write) => format!("writes {}", self.shown(write)),
            ClientRequest::Read { query, freshness } => {
                format!("reads {} ({freshness:?})", shown(query))
            }
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }
}

impl World {
    pub(super) fn start_clients(&mut self) {
        for client in 0..self.clients.seen.len() {
            self.think(client);
        }
    }

    /// Schedules the next call of a client.
    fn think(&mut self, client: usize) {
        let delay = Self::around(&mut self.chance.client, self.plan.get(Knob::ThinkMs) * MS);
        self.schedule.after(delay, What::Client(client));
    }

    pub(super) fn client_tick(&mut self, client: usize) {
        if self.faults_stopped {
            return;
        }
        let up = self.ids(|m| m.is_up());
        let Some(node) = up.get(self.chance.client.below(up.len() as u64) as usize).copied() else {
            return self.think(client);
        };
        let rng = &mut self.chance.client;
        let ask = if rng.below(100) < self.plan.get(Knob::Reads) {
            let freshness = match rng.below(8) {
                0 => Freshness::Stale,
                1 => Freshness::AtLeast(self.clients.seen[client]),
                _ => Freshness::Linearizable,
            };
            ClientRequest::Read { query: (self.subject.query)(rng, self.clients.count), freshness }
        } else {
            let command = (self.subject.command)(rng, self.clients.count).into();
            ClientRequest::Write(self.with_key(command))
        };
        self.ask(client, node, ask, false);
    }

    /// Sometimes puts a key in front of a command, or repeats an earlier command with its key.
    fn with_key(&mut self, command: Bytes) -> Bytes {
        let share = self.clients.keyed_percent;
        if share == 0 || self.chance.client.below(100) >= share {
            return command;
        }
        let (rng, keyed) = (&mut self.chance.client, &mut self.clients.keyed);
        let again = rng.below(2 * keyed.len() as u64 + 1) as usize;
        if let Some(again) = keyed.iter().nth(again) {
            return again.clone();
        }
        let key = match self.subject.mixed {
            true if self.clients.count.is_multiple_of(2) => {
                key_at(self.clients.count as u32, [0; 12]).to_vec()
            }
            true => self.clients.count.to_le_bytes().to_vec(),
            false => format!("key-{}", self.clients.count).into_bytes(),
        };
        let command =
            envelope::with_key(&key, Default::default(), &command).expect("invariant: a short key");
        keyed.insert(command.clone());
        command
    }

    fn has_risen(&self, node: NodeId) -> bool {
        let members = self.machines[&node].node().and_then(|node| node.members());
        members.is_none_or(|m| m.protocol >= FLOOR)
    }

    /// Sends many proposals to one node, either separately or as one ordered group.
    pub(super) fn burst(&mut self, node: NodeId, count: u64) {
        if self.has_pipelines() && self.chance.client.one_in(2) {
            let timeout = if self.chance.client.one_in(2) { LONG } else { self.deadline() };
            return self.pipeline(node, count, timeout);
        }
        let is_ordered = self.chance.client.one_in(2);
        let mut together = Vec::<Proposal>::new();
        let mut of_list = None;
        for _ in 0..count {
            let command = (self.subject.command)(&mut self.chance.client, self.clients.count);
            let own = self.deadline();
            // A list has one timer, which also ends the commands that its node leaves in doubt.
            let timeout = if is_ordered { *of_list.get_or_insert(own) } else { own };
            match self.begin_call(0, node, ClientRequest::Write(command.into()), true, timeout) {
                Event::Propose(p) if is_ordered => {
                    together.push(Proposal { again: Again::Allowed, is_resumable: true, ..p })
                }
                event => self.request(node, event),
            }
        }
        if is_ordered {
            self.clients.ordered.push(together.iter().map(|p| p.data.clone()).collect());
            self.request(node, Event::ProposeAll(together));
        }
    }

    /// Begins a write for which no client waits. With `is_dropped`, its future is dropped at once.
    pub(super) fn begin_write(
        &mut self,
        node: NodeId,
        timeout: Time,
        is_dropped: bool,
    ) -> Proposal {
        let command = (self.subject.command)(&mut self.chance.client, self.clients.count);
        let event = self.begin_call(0, node, ClientRequest::Write(command.into()), true, timeout);
        let Event::Propose(proposal) = event else { unreachable!("a write is a proposal") };
        if is_dropped && let Some((_, waiter)) = self.clients.open.get(&self.clients.count) {
            waiter.close();
        }
        proposal
    }

    /// A write during the second phase.
    pub(super) fn fresh_write(&mut self, node: NodeId) {
        let command = (self.subject.command)(&mut self.chance.client, self.clients.count);
        // A leader with a slow disk serves, although it may miss the deadline of the plan.
        let timeout = self.deadline().max(5 * SECOND);
        let event = self.begin_call(0, node, ClientRequest::Write(command.into()), true, timeout);
        self.request(node, event);
    }

    /// Makes a write and a linearizable read in a converged cluster. Returns the number of calls.
    pub(super) fn fresh_operations(&mut self, node: NodeId) -> usize {
        let query = (self.subject.query)(&mut self.chance.client, self.clients.count);
        let freshness = Freshness::Linearizable;
        let command = (self.subject.command)(&mut self.chance.client, self.clients.count);
        let asks = [ClientRequest::Write(command.into()), ClientRequest::Read { query, freshness }];
        let count = asks.len();
        for ask in asks {
            let event = self.begin_call(0, node, ask, true, LONG);
            self.request(node, event);
        }
        count
    }

    fn ask(&mut self, client: usize, node: NodeId, ask: ClientRequest, burst: bool) {
        let timeout = self.deadline();
        let event = self.begin_call(client, node, ask, burst, timeout);
        self.request(node, event);
    }

    /// Records a call, and returns the event for its node.
    fn begin_call(
        &mut self,
        client: usize,
        node: NodeId,
        ask: ClientRequest,
        burst: bool,
        timeout: Time,
    ) -> Event {
        let (reply, waiter) = reply(None);
        // Half of the writes are never retried, like the lists of protocol version 8.
        let again =
            if self.clients.count.is_multiple_of(2) { Again::Allowed } else { Again::Never };
        let event = match &ask {
            ClientRequest::Write(data) => {
                let keyed = self.clients.keyed.contains(data);
                let again = if keyed { Again::Allowed } else { again };
                let deadline = Deadline::after(self.uptime(node), Duration::from_micros(timeout));
                Event::Propose(Proposal {
                    keyed,
                    ..Proposal::new(data.clone(), reply, again, deadline)
                })
            }
            ClientRequest::Read { query, freshness } => {
                Event::Read(Read::new(Some(query.clone()), *freshness, reply))
            }
        };
        self.clients.count += 1;
        let number = self.clients.count;
        let (invoked, began) = (self.now(), self.stats.events);
        let had_risen = self.has_risen(node);
        let asked = Invocation { client, burst, node, had_risen, ask, invoked, began };
        self.clients.open.insert(number, (asked, waiter));
        self.stats.operations += 1;
        self.schedule.after(timeout, What::ClientDeadline(number));
        event
    }

    /// How long a client waits. Some wait so long that only the node itself can end the call.
    fn deadline(&mut self) -> Time {
        let long = self.plan.get(Knob::LongDeadlines);
        if long > 0 && self.chance.client.below(100) < long {
            return LONG + self.chance.client.below(LONG);
        }
        self.plan.get(Knob::TimeoutMs) * MS
    }

    /// Takes the answers that a node has given to clients.
    pub(super) fn collect_ops(&mut self, id: NodeId) {
        let asked = self.clients.open.iter_mut().filter(|(_, (op, _))| op.node == id);
        let answers: Vec<_> = asked.filter_map(|(n, (_, w))| Some((*n, w.answer()?))).collect();
        for (number, answer) in answers {
            if let Some((op, _)) = self.clients.open.remove(&number) {
                if let (ClientRequest::Write(command), Err(error)) = (&op.ask, &answer) {
                    self.on_write_failed(id, command, error);
                }
                self.finish(op, answer);
            }
        }
    }

    pub(super) fn client_times_out(&mut self, number: u64) {
        let Some((op, waiter)) = self.clients.open.remove(&number) else { return };
        let timeout = Duration::from_millis(self.plan.get(Knob::TimeoutMs));
        self.finish(op, waiter.give_up(timeout));
    }

    fn finish(&mut self, op: Invocation, answer: Result<Applied>) {
        let leads = self.machines.get(&op.node).is_some_and(|m| m.leads());
        self.mark_answer(&op.ask, &answer, leads);
        let long = self.now() - op.invoked > 10 * SECOND;
        self.marks.hit_if(Mark::LongWait, long && answer.is_ok());
        let installs = self.at(op.node).running().is_some_and(|r| r.is_recording_install());
        let is_covered = match answer {
            Err(Error::ReplyLost { .. }) => true,
            Err(Error::Unknown { .. }) => installs,
            _ => false,
        };
        self.marks.hit_if(Mark::CoveredWait, is_covered);

        let ending = match answer {
            Ok(applied) => Ending::Ok(applied),
            Err(Error::Rejected(reason)) => Ending::Rejected(reason),
            Err(Error::ReplyLost { .. }) => Ending::ReplyLost,
            Err(e) if e.outcome() == Outcome::NotApplied => Ending::NotApplied(e.to_string()),
            Err(e) => Ending::Unknown(e.to_string()),
        };
        if let Ending::Ok(applied) = &ending {
            self.clients.seen[op.client] = applied.index.max(self.clients.seen[op.client]);
            self.stats.digest_answer(&applied.data);
            if let ClientRequest::Write(data) = &op.ask
                && self.clients.keyed.contains(data)
            {
                let before = |r: &Record| r.ask == op.ask && matches!(r.ending, Ending::Ok(_));
                let again = self.clients.done.iter().any(before);
                let durable = self.plan.get(Knob::DurableStore) > 0;
                self.marks
                    .hit_if(if durable { Mark::DurableKeyAgain } else { Mark::KeyAgain }, again);
                self.marks.hit_if(Mark::KeyEarly, !op.had_risen);
            }
        }
        self.trace.line(self.now(), || {
            let ask = self.clients.describe(&op.ask);
            format!("client {} at node {} {ask}: {ending}", op.client, op.node)
        });
        let ended = self.stats.events;
        let Invocation { client, ask, invoked, began, burst, .. } = op;
        self.clients.done.push(Record { client, ask, invoked, began, ended, ending });
        if !burst {
            self.think(client);
        }
    }

    fn mark_answer(&mut self, ask: &ClientRequest, answer: &Result<Applied>, leads: bool) {
        let marks = &mut self.marks;
        match (ask, answer) {
            (ClientRequest::Read { freshness: Freshness::Linearizable, .. }, Ok(_)) => {
                marks.hit(if leads { Mark::ReadOnLeader } else { Mark::ReadOnFollower });
            }
            (ClientRequest::Write(_), Ok(_)) => {
                let sole = self.oracle.memberships.last_key_value();
                let sole = sole.is_some_and(|(_, m)| m.conf_state.voters.len() == 1);
                marks.hit_if(Mark::SoleVoter, sole);
            }
            (_, Err(Error::ReplyLost { .. })) => marks.hit(Mark::ReplyLost),
            (_, Err(Error::Dropped)) => marks.hit(Mark::OutcomeDropped),
            (_, Err(Error::Timeout)) => marks.hit(Mark::OutcomeTimeout),
            (_, Err(e)) if e.is_shed() => marks.hit(Mark::Shed),
            (_, Err(Error::Overloaded { .. })) => marks.hit(Mark::Overloaded),
            (_, Err(Error::DiskFull { .. })) => marks.hit(Mark::NoRoom),
            (_, Err(e)) => marks.hit_if(Mark::OutcomeUnknown, e.outcome_unknown()),
            (_, Ok(_)) => {}
        }
    }
}
