//! Requests about one group, and their responses. They travel in the bundles of the turn, because a
//! request of the transport for each group and turn would cost more than the write.
//!
//! A *bundle* is the one message in which a node sends everything that its groups have for another
//! node. `Hub::call` gives a request an id, and has the event loop send it. On the other node, the
//! event loop calls `receive`, which answers in a new task. The response comes back through
//! `receive`, too, which finds the caller by the id. A node is *silent* if it has not been heard
//! for an election timeout. A `Gate` makes commands wait until all members run a version of the
//! program.
//!
//! Invariant: a request fails with `Unreachable` only if it was not sent. If its node goes silent,
//! restarts or loses its connection, it fails with `Lost`. Its response may still arrive, because
//! one slow sync silences a node (R12). [`Attempts`] keeps such a response.

mod call;
mod detours;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use tokio::sync::oneshot;

use super::hosted::Hosted;
use super::{Hub, HubOrder};
use crate::base::lock::lock;
use crate::base::pb::{self, request::Kind};
use crate::base::tasks;
use crate::call::reply::clock::Time;
use crate::consensus::multi_raft::bundle::Rpc;
use crate::consensus::multi_raft::node_of;
use crate::consensus::node::event::{Applied, Freshness};
use crate::consensus::replica::outcomes;
use crate::error::Error;
use crate::runtime::driver::replica_handle::hosted_groups::HostedGroups;
use crate::status::gate;
use crate::storage::log::shared::GroupId;
use crate::store::cursor::Cursor;
use crate::store::feed::{ChangesError, Missed};
use crate::transport::wire::Frame;
use crate::transport::{Handler, Refusal, TransportError};
use crate::types::RaftId;
pub(crate) use call::{Call, Gate, Polled, decode_changes};
use call::{encode_changes, unknown_kind};

/// A typed query ends when its caller has gone, and otherwise after this time, or after
/// `Config::request_timeout` if that is more.
pub(crate) const LONGEST_QUERY: Duration = Duration::from_secs(60);

/// The requests that wait for their responses, with the node that each was sent to.
#[derive(Debug)]
pub(super) struct Pending {
    /// The id of the last request. The ids begin at a random number, so that a response to an
    /// earlier run matches no request.
    last_id: u64,
    waiting: BTreeMap<u64, (RaftId, oneshot::Sender<Bytes>)>,
    /// The requests that have failed with `Lost`, and their responses, until their callers have gone.
    lost: BTreeMap<u64, (RaftId, Option<Bytes>)>,
    /// By receiver: the relay of the last request that has failed (0: none), and when.
    failed_ways: BTreeMap<RaftId, (RaftId, Time)>,
    /// The queries that this node is answering, by sender and id. Removing one cancels it.
    queries: BTreeMap<(RaftId, u64), oneshot::Sender<()>>,
    is_closed: bool,
}

impl Pending {
    pub(super) fn new(token: u64) -> Self {
        Self {
            last_id: token,
            waiting: BTreeMap::new(),
            lost: BTreeMap::new(),
            failed_ways: BTreeMap::new(),
            queries: BTreeMap::new(),
            is_closed: false,
        }
    }

    /// Fails the requests to this node.
    pub(super) fn fail(&mut self, node: RaftId) {
        let failed = self.waiting.iter().filter(|(_, (to, _))| *to == node);
        self.lost.extend(failed.map(|(id, _)| (*id, (node, None))));
        self.waiting.retain(|_, (to, _)| *to != node);
    }

    /// Fails all requests, also later ones.
    pub(super) fn close(&mut self) {
        self.waiting.clear();
        self.is_closed = true;
    }
}

/// A request that was sent. Dropping it removes the request from [`Pending`], and cancels a query
/// that still waits for its response.
struct RequestGuard<'a> {
    hub: &'a Hub,
    id: u64,
    /// The group of a query that can be cancelled. None for any other request.
    queried: Option<GroupId>,
}

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        let mut calls = lock(&self.hub.calls);
        calls.lost.remove(&self.id);
        if let Some(((node, _), group)) = calls.waiting.remove(&self.id).zip(self.queried) {
            calls.last_id = calls.last_id.wrapping_add(1);
            let cancel = Rpc::Call { id: calls.last_id, body: Call::Cancel(self.id).encode() };
            self.hub.order(HubOrder::Send(node, group, cancel));
        }
    }
}

impl Hub {
    /// Whether a response is small enough for a bundle.
    fn fits(&self, response: &[u8]) -> bool {
        response.len() as u64 <= self.host.config.message_size() - super::BUNDLE_OVERHEAD / 2
    }

    /// Sends a request to another node, and waits for the response without a time limit. It works
    /// on any executor.
    ///
    /// # Errors
    /// `Unreachable`, `Lost`; `Refused` if the receiver has not processed it.
    pub(crate) async fn call(
        &self,
        node: RaftId,
        group: GroupId,
        call: Call,
    ) -> Result<Frame, TransportError> {
        Attempts::new(self).call(node, group, call).await
    }
}

/// The requests of one caller. It holds those that were lost, one for each failed attempt.
pub(crate) struct Attempts<'a> {
    hub: &'a Hub,
    lost: Vec<RequestGuard<'a>>,
}

impl<'a> Attempts<'a> {
    pub(crate) fn new(hub: &'a Hub) -> Self {
        Self { hub, lost: Vec::new() }
    }

    /// Takes the responses that have arrived after their requests failed with `Lost`.
    pub(crate) fn late_responses(&self) -> impl Iterator<Item = Frame> {
        self.lost.iter().filter_map(|RequestGuard { hub, id, .. }| {
            // The second field is the response, if one has arrived.
            let body = lock(&hub.calls).lost.get_mut(id)?.1.take()?;
            Frame::decode(body).ok()
        })
    }

    /// As [`Hub::call`].
    async fn call(
        &mut self,
        node: RaftId,
        group: GroupId,
        call: Call,
    ) -> Result<Frame, TransportError> {
        let hub = self.hub;
        let addr = || format!("the node with raft id {node}");
        let queried = call.can_be_cancelled(group).then_some(group);
        let (give, response) = oneshot::channel();
        let body = call.encode();

        let id = {
            let mut calls = lock(&hub.calls);
            // Under the lock, so that the news of a silent node finds this request.
            if calls.is_closed || !hub.hears(node) {
                let reason = "it is silent".to_owned();
                return Err(TransportError::Unreachable { addr: addr(), reason });
            }
            calls.last_id = calls.last_id.wrapping_add(1);
            let id = calls.last_id;
            calls.waiting.insert(id, (node, give));
            // Under the lock too, because the receiver drops a request whose id is not the highest.
            hub.order(HubOrder::Send(node, group, Rpc::Call { id, body }));
            id
        };
        let guard = RequestGuard { hub, id, queried };

        let lost = |reason: String| TransportError::Lost { addr: addr(), reason };
        let Ok(body) = response.await else {
            self.lost.push(guard);
            return Err(lost("it went silent, or has restarted".to_owned()));
        };
        match Frame::decode(body).map_err(|error| lost(error.to_string()))? {
            Frame::Refused(refusal) => Err(refusal.into()),
            frame => Ok(frame),
        }
    }
}

/// Handles a request or a response of this node. Must be called in the node's runtime.
pub(super) fn receive(hub: &Arc<Hub>, node: RaftId, group: GroupId, rpc: Rpc) {
    match rpc {
        Rpc::Return { id, body } => {
            let mut calls = lock(&hub.calls);
            if calls.waiting.get(&id).is_some_and(|(to, _)| *to == node) {
                if let Some((_, give)) = calls.waiting.remove(&id) {
                    let _ = give.send(body.clone());
                }
            } else if let Some((_, late)) = calls.lost.get_mut(&id).filter(|(to, _)| *to == node) {
                *late = Some(body);
            }
        }
        Rpc::Call { id, body } => {
            let call = Call::decode(body);
            if let Ok(Call::Cancel(query)) = call {
                lock(&hub.calls).queries.remove(&(node, query));
                return;
            }

            let is_query = call.as_ref().is_ok_and(|call| call.can_be_cancelled(group));
            let query = is_query.then(|| hub.clone());
            let hub = hub.clone();
            let respond = async move {
                let may_write = matches!(call, Ok(Call::Request(..) | Call::Relay(..)));
                let response = match call {
                    Err(malformed) => Err(malformed),
                    Ok(Call::Relay(to, call)) => detours::pass_on(&hub, to, group, call).await,
                    Ok(call) if group == 0 => answer_for_node(&hub, call).await,
                    Ok(call) => answer(&hub, group, node, call).await,
                };

                let mut body = response.unwrap_or_else(Frame::Refused).encode();
                // The lane would drop it, and the caller would wait in vain.
                if !hub.fits(&body) {
                    let reason = "the answer is too large for a message".to_owned();
                    let error =
                        if may_write { Error::unknown(reason) } else { Error::Invalid(reason) };
                    body = Frame::Response(outcomes::refused(&error, None)).encode();
                }
                hub.order(HubOrder::Send(node, group, Rpc::Return { id, body }));
            };

            // Only a query can be cancelled. Its task ends when its entry in `queries` is removed.
            let Some(hub) = query else { return drop(tasks::spawn(respond)) };
            let (cancel, cancelled) = oneshot::channel();
            lock(&hub.calls).queries.insert((node, id), cancel);
            tasks::spawn(async move {
                tokio::select! {
                    biased;
                    _ = cancelled => {}
                    () = respond => drop(lock(&hub.calls).queries.remove(&(node, id))),
                }
            });
        }
    }
}

/// Answers a request to group 0, which is a question about the replicas on this node.
async fn answer_for_node(hub: &Hub, call: Call) -> Result<Frame, Refusal> {
    let Call::Query(question, ..) = call else { return Err(unknown_kind()) };
    let answer = hub.operations().ok_or_else(no_replica)?.answer(question).await;
    answer.map(Frame::Chunk).map_err(|error| Refusal::Busy(error.to_string()))
}

/// Passes a request of `node` to the local replica of a group.
async fn answer(hub: &Hub, group: GroupId, node: RaftId, call: Call) -> Result<Frame, Refusal> {
    // A replica without a membership is empty. If it is empty or removed, only the transfer of a
    // snapshot is passed on. Other requests are refused at once, so that their callers do not wait.
    let is_transfer = matches!(call, Call::Snapshot(..) | Call::AskHeld { .. });
    let serves = |hosted: &Arc<Hosted>| {
        let members = &hosted.replica.view().membership;
        is_transfer || members.as_ref().is_some_and(|m| !m.was_removed(hosted.raft_id))
    };
    let hosted = hub.hosted(group).filter(serves).ok_or_else(no_replica)?;

    match call {
        Call::Request(request, gate) => {
            if let (Some(Gate { program, patience }), Some(Kind::Propose(propose))) =
                (gate, &request.kind)
            {
                let limit = patience.unwrap_or(hosted.replica.config.request_timeout);
                match hosted.service.await_program(program, !propose.keyed.is_empty(), limit).await
                {
                    Err(failed @ Error::Invalid(_)) => {
                        return Ok(each(Err(failed), propose.commands.len()));
                    }
                    Err(Error::NotReady { reason, .. }) if patience.is_some() => {
                        return Ok(Frame::Chunk(reason.into()));
                    }
                    gate => gate.map_err(|error| Refusal::Busy(error.to_string()))?,
                }
            }
            Ok(Frame::Response(hosted.handler.call(request).await))
        }
        Call::Query(..) | Call::ReadIndex if hosted.is_stuck() => {
            Err(Refusal::Busy("the Store of its replica hangs, or has no disk space".to_owned()))
        }
        Call::Query(_, freshness, _) if hosted.lags_for(freshness) => Err(lagging()),
        Call::ReadIndex if hosted.lags_for(Freshness::Linearizable) => Err(lagging()),
        Call::Query(query, freshness, timeout) => {
            Ok(each(hosted.read(Some(query), freshness, timeout).await, 1))
        }
        Call::ReadIndex => Ok(each(hosted.read(None, Freshness::Linearizable, None).await, 1)),
        Call::Changes(after) => changes(hub, &hosted, after).await.map(Frame::Chunk),
        Call::Snapshot(message, bytes) => {
            let body = stream::iter([Ok(bytes)]).boxed();
            hosted.receive_snapshot(node, message, body).await.map(|()| Frame::End)
        }
        Call::AskHeld { from, file } if node_of(from) == node => {
            hosted.handler.snapshot_held(from, file).map(Frame::Held)
        }
        Call::AskHeld { .. } | Call::Relay(..) | Call::Cancel(_) => Err(unknown_kind()),
    }
}

/// Answers a [`Call::Changes`].
async fn changes(hub: &Hub, hosted: &Hosted, after: Cursor) -> Result<Bytes, Refusal> {
    // Whether the changes that the subscriber already has may be wrong (R49). This is checked again
    // after the wait for new changes.
    let retracts = || hosted.replica.retracts(after.index());
    if retracts() {
        return Ok(encode_changes(Polled::Retracted));
    }
    let batch = match hosted.service.changes(after).await {
        _ if retracts() => return Ok(encode_changes(Polled::Retracted)),
        Ok(batch) => batch,
        Err(ChangesError::Missed(missed)) => return Ok(encode_changes(Polled::Missed(missed))),
        Err(ChangesError::Failed(error)) => return Err(Refusal::Busy(error.to_string())),
    };

    let through = batch.position.parse().map_or(0, Cursor::index);
    // A change that fits into no message would end every stream at this position.
    let body = Some(encode_changes(Polled::Changes(batch))).filter(|body| hub.fits(body));
    Ok(body.unwrap_or_else(|| encode_changes(Polled::Missed(Missed { through }))))
}

/// The response with this result for a query, or for each of `count` commands.
fn each(result: Result<Applied, Error>, count: usize) -> Frame {
    let outcomes = vec![outcomes::outcome(result, None); count];
    Frame::Response(outcomes::respond(pb::response::Kind::Proposed(pb::Proposed { outcomes })))
}

impl Hosted {
    /// Answers a query. Without one, it returns only the index of such a read. `timeout` is that of
    /// the caller, if it is known.
    pub(crate) async fn read(
        &self,
        query: Option<Bytes>,
        freshness: Freshness,
        timeout: Option<Duration>,
    ) -> Result<Applied, Error> {
        self.replica.admit(gate::Call::Source)?;
        match query {
            Some(query) => self.service.query(query.into(), freshness, timeout).await,
            None => {
                let limit = self.replica.config.request_timeout;
                self.replica.read(None, freshness, limit)?.wait(limit).await
            }
        }
    }
}

fn lagging() -> Refusal {
    Refusal::Busy("the Store of its replica does not keep up".to_owned())
}

pub(super) fn no_replica() -> Refusal {
    Refusal::Busy("no replica of the group runs on this node".to_owned())
}

#[cfg(test)]
mod released;
