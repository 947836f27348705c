//! Calls of a group on a node that runs no replica of it.
//!
//! A command goes to the last known leader, and follows its hints. It has a sequence number in a
//! session of this node, so a retry is applied once at most (R23). A query goes to any replica.

use std::convert::Infallible;
use std::future::pending;
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::Target;
use crate::base::lock::lock;
use crate::base::pb::{self, refused::Code, response::Kind as Answer};
use crate::call::reply::{clock, reply};
use crate::consensus::multi_raft::node_of;
use crate::consensus::node::envelope;
use crate::consensus::node::event::{Again, Applied, Proposal};
use crate::consensus::replica::forward::{self, commands};
use crate::consensus::replica::outcomes;
use crate::error::{Error, Leader, Result, legacy};
use crate::groups::route::Route;
use crate::runtime::driver::multi_raft_io::calls::Call;
use crate::runtime::host::Phase;
use crate::transport::TransportError;
use crate::transport::wire::Frame;
use crate::types::sessions::{Sender, SessionId};
use crate::types::{Index, NodeId, RaftId};

/// Added to the raft id of a node in group 0, it is the origin of that node's session. No replica
/// has such an id.
const OF_NODE: RaftId = 1 << 61;

/// A sequence number, which is settled when this is dropped.
struct Number<'a>(&'a Route, u64);

impl Drop for Number<'_> {
    fn drop(&mut self) {
        lock(&self.0.state).open.remove(&self.1);
    }
}

impl Route {
    fn of(target: &Target) -> Result<Arc<Self>> {
        let shared = &target.shared;
        let mut routes = lock(&shared.routes);
        // Under the lock, so that the route of a deleted group does not come back.
        if !shared.exists(target.id) {
            return Err(target.no_such_group());
        }
        let new = || Self {
            admission: shared.hub.admission.for_group(),
            tally: shared.tally(&target.kind),
            state: Mutex::default(),
        };
        Ok(routes.entry(target.id).or_insert_with(|| Arc::new(new())).clone())
    }

    fn number(&self) -> Number<'_> {
        let mut state = lock(&self.state);
        state.last_number += 1;
        let number = state.last_number;
        state.open.insert(number);
        Number(self, number)
    }

    /// The node to ask now. None if no node with a replica is heard.
    fn choose(&self, target: &Target) -> Result<Option<RaftId>> {
        let shared = &target.shared;
        if shared.hub.host.phase() >= Phase::Stopping {
            return Err(Error::ShuttingDown);
        }
        let catalogue = shared.catalogue.read();
        let entry = catalogue.group(target.id).filter(|entry| !entry.is_deleting);
        let (entry, next) = (entry.ok_or_else(|| target.no_such_group())?, lock(&self.state).next);
        // A replica that is being removed may never answer, so only a leader's hint leads to it.
        let is_last = !entry.staying().any(|id| !entry.awaits(id));
        let stays = |id: &&RaftId| **id != entry.leaving() || node_of(**id) == next || is_last;
        let nodes = || entry.replicas.iter().filter(stays).map(|id| node_of(*id));
        let heard = || nodes().filter(|node| shared.hub.hears(*node));
        // The nodes take turns in the order of their ids.
        let later = heard().filter(|node| *node >= next).min().or_else(|| heard().min());
        Ok(if next == 0 { heard().next() } else { later })
    }

    /// The node `asked` has not served the call. Returns whether it has named another as the leader.
    fn move_on(&self, target: &Target, asked: RaftId, hint: NodeId) -> bool {
        let view = target.shared.hub.host.view();
        let leader = view.membership.as_ref().and_then(|m| m.by_node(hint)).map(|m| m.raft_id);
        let leader = leader.filter(|node| *node != asked && target.shared.hub.hears(*node));
        lock(&self.state).next = leader.unwrap_or(asked + 1);
        leader.is_some()
    }
}

/// Proposes a command that needs this version of the program, and returns its reply.
pub(super) async fn propose(
    target: &Target,
    key: Option<(&[u8], Index)>,
    command: Bytes,
    program: u32,
) -> Result<Applied> {
    (target.check)(&command).map_err(Error::into_invalid)?;
    let Some((key, since)) = key else {
        return propose_numbered(target, command, false, program).await;
    };
    let data = envelope::with_key(key, since, &command).map_err(Error::Invalid)?;
    let began = clock::Time::now();
    let first = propose_numbered(target, data.clone(), true, program).await;
    let Err(Error::ReplyLost) = first else { return first.map_err(legacy::keyed_error) };
    // The group remembers the reply under the key.
    let rest = Target { timeout: target.timeout.saturating_sub(began.elapsed()), ..target.clone() };
    propose_numbered(&rest, data, true, program).await.map_err(|error| {
        match legacy::keyed_error(error) {
            rejected @ Error::Rejected(_) => rejected,
            _ => Error::unknown("the entry was applied, and its reply has not reached this node"),
        }
    })
}

async fn propose_numbered(
    target: &Target,
    data: Bytes,
    keyed: bool,
    program: u32,
) -> Result<Applied> {
    let (size, limit) = (data.len() as u64, target.shared.config.max_entry_size);
    if size > limit {
        return Err(Error::TooLarge { size, limit });
    }
    let route = Route::of(target)?;
    let (reply, waiter) = reply(Some(route.admission.admit(size)?));
    let number = route.number();
    let proposal = Proposal { data, keyed, reply, again: Again::Never };
    let sending = async {
        send(target, &number, proposal, program).await;
        pending::<Infallible>().await
    };
    let result = tokio::select! {
        biased;
        never = sending => match never {},
        result = waiter.wait(target.timeout) => result,
    };
    // That is how another node's refusal arrives: a failed migration, or a Store without keys.
    let result =
        result.map_err(|e| if let Error::Membership(why) = e { Error::Invalid(why) } else { e });
    route.tally.metrics.proposal_ended(result.as_ref().err());
    result
}

/// Sends a proposal until its caller has an answer.
async fn send(target: &Target, number: &Number<'_>, mut proposal: Proposal, program: u32) {
    let (shared, &Number(route, number)) = (&target.shared, number);
    let view = shared.hub.host.view();
    let Some((identity, (cluster, own))) = view.identity.zip(view.cluster()) else { return };
    let session = SessionId { origin: OF_NODE | own, start: identity.boot, token: shared.token };
    let mut followed_hint = false;
    loop {
        let node = match route.choose(target) {
            Ok(node) => node,
            // Dropping it tells the caller that an earlier attempt may have been applied.
            Err(_) if proposal.reply.is_in_doubt() => return,
            Err(error) => return proposal.reply.send(Err(error)),
        };
        if let Some(node) = node.filter(|_| proposal.reply.begin()) {
            let settled = lock(&route.state).open.first().copied().unwrap_or(number);
            proposal.again = Again::Of(Arc::new(Sender { session, settled }), number);
            let request = pb::Request {
                cluster_id: Bytes::copy_from_slice(&cluster.to_bytes()),
                kind: Some(pb::request::Kind::Propose(commands::pack(std::slice::from_ref(
                    &proposal,
                )))),
                ..pb::Request::default()
            };
            let call = Call { number: u64::from(program) + 1, ..Call::of(Frame::Request(request)) };
            let response = ask(target, node, call).await;
            let hint = if let Ok(Answer::Refused(r)) = &response { r.leader_id } else { 0 };
            let answer =
                commands::answers(vec![proposal], response, shared.config.max_entry_size).pop();
            let Some(again) = answer.and_then(|(p, answer)| outcomes::resolve(p, answer)) else {
                return;
            };
            proposal = again;
            // Two nodes may name each other, so only every second hint is followed without a pause.
            followed_hint = route.move_on(target, node, hint) && !followed_hint;
            if followed_hint {
                continue;
            }
        }
        pause(target).await;
    }
}

/// Answers a query linearizably. Without one, it returns only the index of such a read.
pub(super) async fn query(target: &Target, query: Option<Bytes>) -> Result<Applied> {
    let size = query.as_ref().map_or(0, Bytes::len) as u64;
    let limit = target.shared.config.max_entry_size;
    if size > limit {
        return Err(Error::TooLarge { size, limit });
    }
    let route = Route::of(target)?;
    let _permit = route.admission.admit(size)?;
    let attempts = async {
        loop {
            if let Some(node) = route.choose(target)? {
                match ask(target, node, read(query.clone())).await.and_then(answer_of) {
                    Err(error) if is_passing(&error) => route.move_on(target, node, 0),
                    result => return result,
                };
            }
            pause(target).await;
        }
    };
    let result = clock::timeout(target.timeout, attempts).await.unwrap_or(Err(Error::Timeout));
    route.tally.metrics.read_ended(result.as_ref().err());
    result
}

/// Whether the replica on this node answers a read before the deadline.
pub(super) async fn probe(target: &Target, node: RaftId) -> bool {
    let response = clock::timeout(target.timeout, ask(target, node, read(None))).await;
    response.is_some_and(|response| response.and_then(answer_of).is_ok())
}

fn read(query: Option<Bytes>) -> Call {
    Call { number: query.is_none().into(), ..Call::of(Frame::Chunk(query.unwrap_or_default())) }
}

/// Whether another replica may answer a query that has failed with this error.
fn is_passing(error: &Error) -> bool {
    error.outcome_unknown() || (error.is_retryable() && !matches!(error, Error::Overloaded { .. }))
}

fn answer_of(response: Answer) -> Result<Applied> {
    let outcome = match response {
        Answer::Proposed(mut proposed) => proposed.outcomes.pop().unwrap_or_default(),
        Answer::Refused(r) => pb::Outcome { index: 0, kind: Some(pb::outcome::Kind::Refused(r)) },
        Answer::Info(_) | Answer::Joined(_) | Answer::Done(_) => pb::Outcome::default(),
    };
    match outcome.kind {
        Some(pb::outcome::Kind::Refused(r)) if r.code() == Code::Invalid => {
            Err(Error::Invalid(format!("another node has refused the query: {}", r.message)))
        }
        _ => outcomes::applied(outcome, 0, 0),
    }
}

async fn ask(target: &Target, node: RaftId, call: Call) -> Result<Answer> {
    let leader = Leader { id: 0, addr: String::new() };
    let response =
        target.shared.hub.call(node, target.id, call).await.and_then(|frame| match frame {
            Frame::Response(response) => Ok(response),
            _ => Err(TransportError::Lost {
                addr: String::new(),
                reason: "an unknown response".to_owned(),
            }),
        });
    forward::response(&leader, response)
}

async fn pause(target: &Target) {
    clock::sleep(target.shared.config.heartbeat / 4).await;
}
