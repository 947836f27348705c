//! The [`Link`] of one hosted replica. It sends the replica's requests and snapshots over the
//! connections that all groups of the node share.
//!
//! A small snapshot travels as a request. A large snapshot gets a stream of the node's transport.
//! Its message then names the two nodes, and its context names the group and the two replicas.

use std::sync::Arc;
use std::time::Duration;

use bytes::BufMut;
use futures::TryStreamExt;
use tokio::time::timeout;

use super::calls::Call;
use super::{Attached, Hub};
use crate::base::pb::{Request, Response};
use crate::consensus::multi_raft::node_of;
use crate::error::Leader;
use crate::runtime::driver::replica_handle::link::{Link, Sent};
use crate::storage::log::shared::{MAX_SMALL_SNAPSHOT, ReplicaId};
use crate::transport::wire::Frame;
use crate::transport::{Held, SnapshotStream, Transport, TransportError};
use crate::types::{Message, RaftId};

#[derive(Debug)]
struct Lane {
    hub: Arc<Hub>,
    replica: ReplicaId,
    transport: Arc<dyn Transport>,
}

impl Lane {
    /// The raft id in group 0 of the node of this member.
    fn node(&self, to: &Leader) -> Result<RaftId, TransportError> {
        let view = self.hub.host.view();
        let member = view.membership.as_ref().and_then(|m| m.by_node(to.id));
        let node = member.map(|member| member.raft_id).filter(|node| self.hub.hears(*node));
        let reason = || "that node is silent".to_owned();
        node.ok_or_else(|| TransportError::Unreachable { addr: to.addr.clone(), reason: reason() })
    }

    async fn ask(
        &self,
        node: RaftId,
        call: Call,
        limit: Duration,
    ) -> Result<Frame, TransportError> {
        let response = timeout(limit, self.hub.call(node, self.replica.group, call)).await;
        response.unwrap_or_else(|_| Err(lost(node, format!("no answer within {limit:?}"))))
    }

    fn request_timeout(&self) -> Duration {
        self.hub.host.config.request_timeout
    }
}

fn lost(node: RaftId, reason: impl ToString) -> TransportError {
    TransportError::Lost {
        addr: format!("the node with raft id {node}"),
        reason: reason.to_string(),
    }
}

fn unexpected(node: RaftId) -> TransportError {
    lost(node, "its response is of the wrong kind")
}

impl Link for Lane {
    fn reach<'a>(&'a self, to: &'a Leader, _: Duration) -> Sent<'a, ()> {
        Box::pin(async move { self.node(to).map(drop) })
    }

    fn call<'a>(&'a self, to: &'a Leader, request: Request, limit: Duration) -> Sent<'a, Response> {
        Box::pin(async move {
            let node = self.node(to)?;
            match self.ask(node, Call::Request(request, None), limit).await? {
                Frame::Response(response) => Ok(response),
                _ => Err(unexpected(node)),
            }
        })
    }

    fn snapshot_held(&self, to: RaftId, file: u64) -> Sent<'_, Held> {
        Box::pin(async move {
            let call = Call::AskHeld { from: self.replica.raft_id, file };
            match self.ask(node_of(to), call, self.request_timeout()).await? {
                Frame::Held(held) => Ok(held),
                _ => Err(unexpected(node_of(to))),
            }
        })
    }

    fn send_snapshot(&self, mut message: Message, body: SnapshotStream) -> Sent<'_, ()> {
        let from = message.from();
        let to = message.to();
        let node = node_of(message.to());

        if message.snapshot.as_ref().is_some_and(|meta| meta.size <= MAX_SMALL_SNAPSHOT as u64) {
            return Box::pin(async move {
                let chunks: Vec<_> = body.try_collect().await.map_err(|error| lost(node, error))?;
                let call = Call::Snapshot(message, chunks.concat().into());
                let response = self.ask(node, call, self.request_timeout()).await?;
                if response == Frame::End { Ok(()) } else { Err(unexpected(node)) }
            });
        }

        let mut context = Vec::new();
        for number in [self.replica.group, from, to] {
            context.put_u64_le(number);
        }
        let inner = &mut message.inner;
        inner.from = node_of(from);
        inner.to = node;
        inner.context = context.into();
        self.transport.send_snapshot(message, body)
    }
}

impl Hub {
    pub(crate) fn lane(self: &Arc<Self>, attached: &Attached, replica: ReplicaId) -> Arc<dyn Link> {
        Arc::new(Lane { hub: self.clone(), replica, transport: attached.transport.clone() })
    }
}
