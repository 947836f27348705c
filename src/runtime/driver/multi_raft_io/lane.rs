//! The transport of one replica: its requests and snapshots, over the connections of the node.
//!
//! A small snapshot is a request in the lanes. A large one gets a stream of the node's transport.
//! Its message then names the two nodes, and its context names the group and the two replicas.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::BufMut;
use futures::TryStreamExt;
use tokio::time::timeout;

use super::calls::Call;
use super::{Attached, Hub};
use crate::base::pb;
use crate::consensus::multi_raft::catalogue::node_at;
use crate::consensus::multi_raft::node_of;
use crate::storage::log::shared::{MAX_SMALL_SNAPSHOT, ReplicaId};
use crate::transport::wire::Frame;
use crate::transport::{Handler, Held, Peers, SnapshotStream, Transport, TransportError};
use crate::types::{Message, RaftId};

#[derive(Debug)]
struct Lane {
    hub: Arc<Hub>,
    replica: ReplicaId,
    transport: Arc<dyn Transport>,
}

impl Lane {
    /// The raft id in group 0 of the node that the address of a member names.
    fn node(&self, addr: &str) -> Result<RaftId, TransportError> {
        let view = self.hub.host.view();
        let member = node_at(addr).and_then(|id| view.membership.as_ref()?.by_node(id));
        let node = member.map(|member| member.raft_id).filter(|node| self.hub.hears(*node));
        let reason = "that node is silent".to_owned();
        node.ok_or_else(|| TransportError::Unreachable { addr: addr.to_owned(), reason })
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

#[async_trait]
impl Transport for Lane {
    // Group 0 opens and closes the connections, and the event loop bundles the Raft messages.
    fn start(&self, _: Arc<dyn Handler>) -> io::Result<()> {
        Ok(())
    }

    fn set_peers(&self, _: Peers) {}

    fn send(&self, _: Vec<Message>) {}

    async fn close(&self) {}

    async fn send_snapshot(
        &self,
        mut message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        let (from, to) = (message.from(), message.to());
        let node = node_of(to);
        if message.snapshot.as_ref().is_some_and(|meta| meta.size <= MAX_SMALL_SNAPSHOT as u64) {
            let chunks: Vec<_> = body.try_collect().await.map_err(|error| lost(node, error))?;
            let call = Call { bytes: chunks.concat().into(), ..Call::of(Frame::Snapshot(message)) };
            let response = self.ask(node, call, self.request_timeout()).await?;
            return if response == Frame::End { Ok(()) } else { Err(unexpected(node)) };
        }
        let mut context = Vec::new();
        [self.replica.group, from, to].into_iter().for_each(|number| context.put_u64_le(number));
        let inner = &mut message.inner;
        (inner.from, inner.to, inner.context) = (node_of(from), node, context.into());
        self.transport.send_snapshot(message, body).await
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        let call = Call { number: self.replica.raft_id, ..Call::of(Frame::AskHeld(file)) };
        match self.ask(node_of(to), call, self.request_timeout()).await? {
            Frame::Held(held) => Ok(held),
            _ => Err(unexpected(node_of(to))),
        }
    }

    async fn reach(&self, addr: &str, _: Duration) -> Result<(), TransportError> {
        self.node(addr).map(drop)
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        limit: Duration,
    ) -> Result<pb::Response, TransportError> {
        let node = self.node(addr)?;
        match self.ask(node, Call::of(Frame::Request(request)), limit).await? {
            Frame::Response(response) => Ok(response),
            _ => Err(unexpected(node)),
        }
    }
}

impl Hub {
    /// The transport for a replica.
    pub(crate) fn lane(
        self: &Arc<Self>,
        attached: &Attached,
        replica: ReplicaId,
    ) -> Arc<dyn Transport> {
        Arc::new(Lane { hub: self.clone(), replica, transport: attached.transport.clone() })
    }
}
