//! Between nodes: what a transport does, and what a node offers to its peers.
//!
//! A [`Transport`] moves messages; it never looks into them and never decides. A [`Handler`] is
//! the node's side. Contracts:
//! - messages of one sender, receiver and lane arrive in the order they were sent, or not at all;
//! - a send never blocks: at its bound a queue drops, and tells the handler once;
//! - the receiver has verified the sender's hello before it hands over its first message.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::types::{ClusterId, Identity, Incarnation, Message, NodeId, RaftId};
use crate::{pb, protocol};

pub(crate) mod convert;
pub mod grpc;
pub mod memory;
pub(crate) mod shape;
pub mod wire;

#[cfg(test)]
pub(crate) use crate::testing::transport_suite::recorder;

/// The newest protocol version that this release speaks. Two nodes understand each other if both speak the
/// version that their cluster uses.
pub const PROTOCOL: u32 = protocol::NEWEST;

/// Another member, as the transport needs to know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Raft id of its data directory.
    pub raft_id: RaftId,
    /// Its node id.
    pub node_id: NodeId,
    /// The random name of its data directory.
    pub incarnation: Incarnation,
    /// `host:port`.
    pub addr: String,
}

/// Who this node is, and whom it talks to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peers {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// This node's raft id.
    pub raft_id: RaftId,
    /// This node's identity.
    pub identity: Identity,
    /// Where this node is reached, `host:port`.
    pub addr: String,
    /// Every other member.
    pub others: Vec<Peer>,
}

impl Peers {
    /// The hello that this node says to a peer.
    pub fn hello(&self, to: &Peer) -> pb::Hello {
        pb::Hello {
            protocol: protocol::OLDEST,
            newest: PROTOCOL,
            group: 0,
            cluster_id: Bytes::copy_from_slice(&self.cluster_id.to_bytes()),
            from: self.raft_id,
            to: to.raft_id,
            from_node: self.identity.node_id,
            from_incarnation: Bytes::copy_from_slice(&self.identity.incarnation.to_bytes()),
            to_incarnation: Bytes::copy_from_slice(&to.incarnation.to_bytes()),
            from_boot: self.identity.boot,
            from_addr: self.addr.clone(),
        }
    }
}

/// Checks that `theirs`, the answer of [`Handler::admit`] to the hello `ours`, comes from the
/// intended peer. A transport calls this before it sends messages or snapshots.
///
/// # Errors
/// The protocol version, the cluster or the data directory of the peer is not the expected one.
pub fn check_welcome(ours: &pb::Hello, theirs: &pb::Hello) -> Result<(), Refusal> {
    if theirs.protocol > PROTOCOL || newest(theirs) < ours.protocol {
        return Err(Refusal::Protocol { theirs: theirs.protocol.max(ours.protocol) });
    }
    if theirs.cluster_id != ours.cluster_id {
        let hex = |id: &[u8]| id.iter().map(|b| format!("{b:02x}")).collect::<String>();
        return Err(Refusal::Cluster {
            ours: hex(&theirs.cluster_id),
            theirs: hex(&ours.cluster_id),
        });
    }
    if theirs.from != ours.to || theirs.from_incarnation != ours.to_incarnation {
        return Err(Refusal::Receiver(format!(
            "node {} with another data directory than the expected one",
            theirs.from_node
        )));
    }
    Ok(())
}

/// The newest protocol version that the sender of a hello speaks.
pub(crate) fn newest(hello: &pb::Hello) -> u32 {
    protocol::or_oldest(hello.newest.max(hello.protocol))
}

/// The bytes of a snapshot on their way.
pub type SnapshotStream = BoxStream<'static, std::io::Result<Bytes>>;

/// The beginning of a snapshot that a receiver has kept after a transfer broke off. The default: nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// How many bytes of the body it holds.
    pub bytes: u64,
    /// The CRC-32 of these bytes.
    pub crc32: u32,
}

/// Why a node turned a peer away.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// One of the two nodes needs this version, and the other one does not speak it.
    #[error(
        "one of the two nodes does not speak protocol version {theirs}: run the newer release on both"
    )]
    Protocol {
        /// The version.
        theirs: u32,
    },
    /// It belongs to another cluster.
    #[error("this is cluster {ours}, not {theirs}; correct the address or the data directory")]
    Cluster {
        /// The cluster of the node that refuses.
        ours: String,
        /// The cluster that the peer named.
        theirs: String,
    },
    /// It wanted to speak to another node or incarnation.
    #[error(
        "another node is at this address: {0}; correct the address, or, if it has lost its disk, \
         let it join again"
    )]
    Receiver(String),
    /// The sender was a member once and is none now.
    #[error("node {0} was removed from the cluster")]
    Removed(NodeId),
    /// The sender is not who the membership says, or its data directory is an older copy.
    #[error("sender refused: {0}")]
    Sender(String),
    /// The node is not ready, or already does as much as it may.
    #[error("not now: {0}")]
    Busy(String),
    /// The bytes make no sense.
    #[error("malformed: {0}")]
    Malformed(String),
}

/// Why a transport could not do something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransportError {
    /// Nothing was sent, or the peer surely did nothing with it.
    #[error("cannot reach {addr}: {reason}")]
    Unreachable {
        /// The address.
        addr: String,
        /// Why.
        reason: String,
    },
    /// Something was sent; whether it arrived is not known.
    #[error("connection to {addr} lost: {reason}")]
    Lost {
        /// The address.
        addr: String,
        /// Why.
        reason: String,
    },
    /// The peer turned it down.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Moves messages between nodes. All calls come from the node's runtime. If `Config::own_thread` is false, that
/// runtime outlives the node, so `close` must end the tasks that the transport has spawned.
#[async_trait]
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Starts to serve peers; called once, inside the node's runtime, before anything else.
    ///
    /// # Errors
    /// When the listener cannot serve.
    fn start(&self, handler: Arc<dyn Handler>) -> std::io::Result<()>;

    /// Replaces the peers. Connections to those that are gone, or have another address or raft id
    /// now, are closed. Whoever was admitted before is judged again by [`Handler::admit`], at the
    /// latest when it sends the next message: a member that was removed learns it from the refusal,
    /// and from nothing else if the last it heard was older than its removal.
    fn set_peers(&self, peers: Peers);

    /// Queues messages, each for the peer of its `to`. Never blocks; what does not fit or has no
    /// peer is dropped, and the handler is told `unreachable` once.
    fn send(&self, messages: Vec<Message>);

    /// Sends one snapshot: the message first, then the body. Returns when the peer has it on disk.
    ///
    /// # Errors
    /// When the peer does not have it.
    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError>;

    /// Asks [`Handler::snapshot_held`] of a peer, once the peer has admitted this node. The body of the
    /// next [`Transport::send_snapshot`] then leaves out what the peer holds. The default answers that the
    /// peer holds nothing, so every transfer begins at the first byte.
    ///
    /// # Errors
    /// When the peer does not answer, or refuses. The node asks again later.
    async fn snapshot_held(&self, _to: RaftId, _file: u64) -> Result<Held, TransportError> {
        Ok(Held::default())
    }

    /// Connects to the node at this address before a request is sent there. If the caller's deadline
    /// passes meanwhile, the caller learns that its command was not applied. The default does nothing: a
    /// transport without connections needs no more.
    ///
    /// # Errors
    /// `Unreachable`.
    async fn reach(&self, _addr: &str, _timeout: Duration) -> Result<(), TransportError> {
        Ok(())
    }

    /// The address in the spelling that all nodes use, so that equal addresses are equal texts. Called before
    /// an address is compared or replicated, on any thread. Every address has the form `host:port` already,
    /// and no character that could forge a line of a log. The default takes them as they are.
    ///
    /// # Errors
    /// This transport could never reach it: why, and what would be right.
    fn check_addr(&self, addr: &str) -> Result<String, String> {
        Ok(addr.to_owned())
    }

    /// The machines behind an address, where one name leads to several: an address for each. The default
    /// knows no such names.
    async fn places(&self, addr: &str) -> Vec<String> {
        vec![addr.to_owned()]
    }

    /// Whether [`Transport::places`] knows names that lead to several machines. If not, the default, a single seed is
    /// refused where `Config::bootstrap_expect` needs more.
    fn has_common_names(&self) -> bool {
        false
    }

    /// Asks any node by address.
    ///
    /// # Errors
    /// `Unreachable` only when the node surely did nothing: the same request may be sent again.
    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<pb::Response, TransportError>;

    /// What is wrong with the certificate of this node, or will be soon. None, the default: nothing.
    fn notice(&self) -> Option<String> {
        None
    }

    /// Whether this node still accepts connections without TLS, although every other member speaks it. The
    /// default: no.
    fn plain_is_unneeded(&self) -> bool {
        false
    }

    /// Stops serving and closes every connection.
    async fn close(&self);
}

/// What a node offers to its peers. Calls come from transport tasks, concurrently.
#[async_trait]
pub trait Handler: Send + Sync + 'static {
    /// Judges a peer's hello before anything else of it is read; gives our own hello back.
    ///
    /// # Errors
    /// Why the peer is turned away.
    fn admit(&self, hello: &pb::Hello) -> Result<pb::Hello, Refusal>;

    /// The hello that this node says to a peer. The default is that of [`Peers::hello`], which names the
    /// oldest protocol version.
    fn hello(&self, peers: &Peers, to: &Peer) -> pb::Hello {
        peers.hello(to)
    }

    /// Takes messages of an admitted peer, in order. Drops them when the node is behind.
    fn messages(&self, from: RaftId, messages: Vec<Message>);

    /// A peer cannot be reached, or messages to it were dropped.
    fn unreachable(&self, peer: RaftId);

    /// The transport is connected to a peer, or failed to connect for this reason: told each time, for
    /// whoever asks why a peer is not heard. The default ignores it.
    fn connected(&self, _peer: RaftId, _failure: Option<String>) {}

    /// A peer turned our stream away: told each time, but once for [`Refusal::Removed`].
    fn refused(&self, peer: RaftId, refusal: Refusal);

    /// Takes a snapshot of an admitted peer; returns once it is durable here.
    ///
    /// # Errors
    /// Why it was not taken.
    async fn snapshot(
        &self,
        from: RaftId,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), Refusal>;

    /// What this node has kept of the snapshot file to which an admitted peer has given this number.
    /// The default: nothing.
    ///
    /// # Errors
    /// `Busy` while a transfer from this peer is still open.
    fn snapshot_held(&self, _from: RaftId, _file: u64) -> Result<Held, Refusal> {
        Ok(Held::default())
    }

    /// Answers a request.
    async fn call(&self, request: pb::Request) -> pb::Response;
}
