//! Requests about one group, and their responses. They travel in the bundles of the turn, because a
//! request of the transport for each group and turn would cost more than the write.
//!
//! Invariant: a request fails with `Unreachable` only if it was not sent. If its node goes silent,
//! restarts or loses its connection, it fails with `Lost`.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use futures::{StreamExt, stream};
use tokio::sync::oneshot;

use super::hosted::Hosted;
use super::{Hub, Order};
use crate::base::lock::lock;
use crate::base::pb::request::Kind;
use crate::base::tasks;
use crate::consensus::multi_raft::bundle::Rpc;
use crate::consensus::multi_raft::node_of;
use crate::consensus::node::event::{Applied, Freshness};
use crate::consensus::replica::outcomes;
use crate::error::Error;
use crate::runtime::driver::replica_handle::further::Further;
use crate::storage::log::shared::GroupId;
use crate::transport::wire::Frame;
use crate::transport::{Handler, Refusal, TransportError};
use crate::types::RaftId;

/// A request. On the wire: `number` and the length of the frame (u64 and u32, little endian), the
/// frame, and `bytes`.
///
/// | frame | number | bytes | response |
/// | --- | --- | --- | --- |
/// | `Request` | the version of the program that its commands need, plus 1; or 0 from a replica | | `Response` |
/// | `Chunk`, a query | 1 if only the index of a read is wanted | | `Response` with one outcome |
/// | `Snapshot` | | its whole body | `End` or `Refused` |
/// | `AskHeld` | the raft id of the sender | | `Held` or `Refused` |
/// | `Chunk` for group 0, a question about the node's replicas | | | `Chunk` or `Refused` |
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) frame: Frame,
    pub(crate) number: u64,
    pub(crate) bytes: Bytes,
}

impl Call {
    pub(crate) fn of(frame: Frame) -> Self {
        Self { frame, number: 0, bytes: Bytes::new() }
    }

    fn encode(self) -> Bytes {
        let frame = self.frame.encode();
        let mut body = Vec::with_capacity(12 + frame.len() + self.bytes.len());
        body.put_u64_le(self.number);
        body.put_u32_le(u32::try_from(frame.len()).unwrap_or(u32::MAX));
        body.extend_from_slice(&frame);
        body.extend_from_slice(&self.bytes);
        body.into()
    }

    fn decode(mut body: Bytes) -> Result<Self, Refusal> {
        let truncated = || Refusal::Malformed("a request about a group is truncated".to_owned());
        let number = body.try_get_u64_le().map_err(|_| truncated())?;
        let length = body.try_get_u32_le().map_err(|_| truncated())? as usize;
        let frame = (length <= body.len()).then(|| body.split_to(length)).ok_or_else(truncated)?;
        Ok(Self { frame: Frame::decode(frame)?, number, bytes: body })
    }
}

/// The requests that wait for their responses, with the node that each was sent to.
#[derive(Debug)]
pub(super) struct Pending {
    /// It begins at a random number, so that a response to an earlier run matches nothing.
    last_id: u64,
    waiting: BTreeMap<u64, (RaftId, oneshot::Sender<Bytes>)>,
    is_closed: bool,
}

impl Pending {
    pub(super) fn new(token: u64) -> Self {
        Self { last_id: token, waiting: BTreeMap::new(), is_closed: false }
    }

    /// Fails the requests to this node.
    pub(super) fn fail(&mut self, node: RaftId) {
        self.waiting.retain(|_, (to, _)| *to != node);
    }

    /// Fails all requests, also later ones.
    pub(super) fn close(&mut self) {
        self.waiting.clear();
        self.is_closed = true;
    }
}

/// Forgets a request whose caller has gone away.
struct Forget<'a>(&'a Hub, u64);

impl Drop for Forget<'_> {
    fn drop(&mut self) {
        lock(&self.0.calls).waiting.remove(&self.1);
    }
}

impl Hub {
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
        let addr = || format!("the node with raft id {node}");
        let ((give, response), body) = (oneshot::channel(), call.encode());
        let id = {
            let mut calls = lock(&self.calls);
            // Under the lock, so that the news of a silent node finds this request.
            if calls.is_closed || !self.hears(node) {
                let reason = "it is silent".to_owned();
                return Err(TransportError::Unreachable { addr: addr(), reason });
            }
            calls.last_id = calls.last_id.wrapping_add(1);
            let id = calls.last_id;
            calls.waiting.insert(id, (node, give));
            // Under the lock too, because the receiver drops a request whose id is not the highest.
            self.order(Order::Send(node, group, Rpc::Call { id, body }));
            id
        };
        let _forget = Forget(self, id);
        let lost = |reason: String| TransportError::Lost { addr: addr(), reason };
        let body =
            response.await.map_err(|_| lost("it went silent, or has restarted".to_owned()))?;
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
                calls
                    .waiting
                    .remove(&id)
                    .into_iter()
                    .for_each(|(_, give)| drop(give.send(body.clone())));
            }
        }
        Rpc::Call { id, body } => {
            let hub = hub.clone();
            tasks::spawn(async move {
                let response = match group {
                    0 => answer_for_node(&hub, body).await,
                    _ => answer(hub.hosted(group), node, body).await,
                };
                let mut body = response.unwrap_or_else(Frame::Refused).encode();
                // The lane would drop it, and the caller would wait in vain.
                if body.len() as u64 > hub.host.config.message_size() - super::BUNDLE_OVERHEAD / 2 {
                    let error = Error::Invalid("the answer is too large for a message".to_owned());
                    body = Frame::Response(outcomes::refused(&error, None)).encode();
                }
                hub.order(Order::Send(node, group, Rpc::Return { id, body }));
            });
        }
    }
}

async fn answer_for_node(hub: &Hub, body: Bytes) -> Result<Frame, Refusal> {
    let Frame::Chunk(question) = Call::decode(body)?.frame else { return Err(unknown_kind()) };
    let answer = hub.operations().ok_or_else(no_replica)?.answer(question).await;
    answer.map(Frame::Chunk).map_err(|error| Refusal::Busy(error.to_string()))
}

fn unknown_kind() -> Refusal {
    Refusal::Malformed("a request about a group is of an unknown kind".to_owned())
}

async fn answer(hosted: Option<Arc<Hosted>>, node: RaftId, body: Bytes) -> Result<Frame, Refusal> {
    let Call { frame, number, bytes } = Call::decode(body)?;
    // An empty replica takes only a snapshot, and a removed one nothing. Callers must not wait.
    let is_transfer = matches!(frame, Frame::Snapshot(_) | Frame::AskHeld(_));
    let serves = |hosted: &Arc<Hosted>| {
        let members = &hosted.group.host.view().membership;
        is_transfer || members.as_ref().is_some_and(|m| !m.was_removed(hosted.raft_id))
    };
    let hosted = hosted.filter(serves).ok_or_else(no_replica)?;
    match frame {
        Frame::Request(request) => {
            if let (Some(program), Some(Kind::Propose(propose))) =
                (number.checked_sub(1), &request.kind)
            {
                let program = u32::try_from(program).unwrap_or(u32::MAX);
                let gate = hosted.service.await_program(program, !propose.keyed.is_empty());
                match gate.await {
                    Err(failed @ Error::Invalid(_)) => return Ok(only(Err(failed))),
                    gate => gate.map_err(|error| Refusal::Busy(error.to_string()))?,
                }
            }
            Ok(Frame::Response(hosted.handler.call(request).await))
        }
        Frame::Chunk(query) => Ok(only(hosted.read((number == 0).then_some(query)).await)),
        Frame::Snapshot(message) => {
            let body = stream::iter([Ok(bytes)]).boxed();
            hosted.receive_snapshot(node, message, body).await.map(|()| Frame::End)
        }
        Frame::AskHeld(file) if node_of(number) == node => {
            hosted.handler.snapshot_held(number, file).map(Frame::Held)
        }
        _ => Err(unknown_kind()),
    }
}

/// The response to one command or query.
fn only(result: Result<Applied, Error>) -> Frame {
    let outcomes = vec![outcomes::outcome(result, None)];
    let answer = crate::base::pb::response::Kind::Proposed(crate::base::pb::Proposed { outcomes });
    Frame::Response(outcomes::respond(answer))
}

impl Hosted {
    /// Answers a query linearizably. Without one, it returns only the index of such a read.
    pub(crate) async fn read(&self, query: Option<Bytes>) -> Result<Applied, Error> {
        let Some(query) = query else {
            let timeout = self.group.host.config.request_timeout;
            return self.group.read(None, Freshness::Linearizable)?.wait(timeout).await;
        };
        self.service.query(query.into()).await
    }
}

pub(super) fn no_replica() -> Refusal {
    Refusal::Busy("no replica of the group runs on this node".to_owned())
}

#[cfg(test)]
mod released;
