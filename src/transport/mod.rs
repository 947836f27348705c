//! The interface between a node and the network.
//!
//! A [`Transport`] moves messages without interpreting them. It delivers incoming traffic to the
//! node's [`Handler`]. The contract:
//! - Messages of one sender, receiver and lane arrive in the order they were sent, or not at all.
//! - Sending never blocks. A full queue drops messages and reports that to the handler.
//! - The receiver verifies the sender's hello before it delivers the first message.
//!
//! A *lane* is one ordered stream of messages to a peer. The *hello* identifies the node that
//! connects, and the *welcome* is the hello with which the other node responds.
//!
//! [`grpc`] is the default, and [`memory`] is for tests.
//!
#![doc = include_str!("protocol.md")]

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::base::{pb, protocol};
use crate::types::{ClusterId, Identity, Incarnation, Message, NodeId, RaftId};

pub(crate) mod convert;
pub mod grpc;
pub mod memory;
pub(crate) mod shape;
pub mod wire;

#[cfg(test)]
pub(crate) use crate::testing::transport_suite::recorder;

/// The newest protocol version that this release supports. Two nodes are compatible if both support
/// the version that their cluster uses, and at least version 8.
pub const PROTOCOL: u32 = protocol::NEWEST;

/// The identity and address of another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Raft id of its data directory.
    pub raft_id: RaftId,
    /// Its node id.
    pub node_id: NodeId,
    /// The random id of its data directory.
    pub incarnation: Incarnation,
    /// `host:port`.
    pub addr: String,
}

/// The identity of this node, and its peers.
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
    /// The handshake message from this node to a peer.
    pub fn hello(&self, to: &Peer) -> pb::Hello {
        pb::Hello {
            protocol: protocol::FLOOR,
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
        // A refusal is worded from the view of the peer, so `ours` is the peer's cluster.
        return Err(Refusal::Cluster {
            ours: hex(&theirs.cluster_id),
            theirs: hex(&ours.cluster_id),
        });
    }
    if theirs.from != ours.to || theirs.from_incarnation != ours.to_incarnation {
        return Err(Refusal::Receiver(format!(
            "node {} with an unexpected data directory",
            theirs.from_node
        )));
    }
    Ok(())
}

/// The newest protocol version that the sender of a hello supports.
pub(crate) fn newest(hello: &pb::Hello) -> u32 {
    protocol::or_oldest(hello.newest.max(hello.protocol))
}

/// Whether a request asks what is at an address. See [`Transport::call`].
fn is_probe(request: &pb::Request) -> bool {
    matches!(request.kind, Some(pb::request::Kind::Info(_) | pb::request::Kind::Found(_)))
}

/// What came back before a connection or a request failed. The variants are ordered by how much
/// they suggest that a node is there, and of several observations the greatest counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Heard {
    /// Nothing, or only a proxy that cannot reach its backend.
    Silence,
    /// A service that is no node, such as a web server.
    OtherService,
    /// Any other answer. A node may be behind it.
    Rejection,
}

impl Heard {
    fn rejection_if(is_answer: bool) -> Self {
        if is_answer { Self::Rejection } else { Self::Silence }
    }
}

/// The body of a snapshot in transit.
pub type SnapshotStream = BoxStream<'static, std::io::Result<Bytes>>;

/// The prefix of a snapshot that a receiver has kept from an interrupted transfer. Empty by
/// default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[doc(alias = "resume")]
pub struct Held {
    /// How many bytes of the body it holds.
    pub bytes: u64,
    /// The CRC-32 of these bytes.
    pub crc32: u32,
}

/// The reason why a node refused a peer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// One of the two nodes requires a protocol version that the other does not support.
    #[error(
        "one of the two nodes does not support protocol version {theirs}: run the newer release on both"
    )]
    Protocol {
        /// The required version.
        theirs: u32,
    },
    /// The peer belongs to another cluster.
    #[error("this is cluster {ours}, not {theirs}; correct the address or the data directory")]
    Cluster {
        /// The cluster of the node that refuses.
        ours: String,
        /// The cluster that the peer named.
        theirs: String,
    },
    /// The peer addressed another node or incarnation.
    #[error(
        "another node is at this address: {0}; correct the address, or, if it has lost its disk, \
         let it join again"
    )]
    Receiver(String),
    /// The sender was removed from the cluster.
    #[error("node {0} was removed from the cluster")]
    Removed(NodeId),
    /// The sender does not match the membership, or its data directory is an older copy.
    #[error("sender refused: {0}")]
    Sender(String),
    /// The node is not ready or is overloaded. Retry later.
    #[error("temporarily unavailable: {0}")]
    Busy(String),
    /// The bytes are invalid.
    #[error("malformed: {0}")]
    Malformed(String),
    /// Something answered a probe at that address, but not with a node's response: TLS has failed,
    /// or a server has denied access. See [`Transport::call`].
    #[error("{0}")]
    Rejected(String),
    /// A probe was answered by a service that is no node, such as a web server. Unlike `Rejected`,
    /// it does not delay a bootstrap that has all its initial members.
    #[error("another program answers there ({0})")]
    OtherService(String),
}

impl Refusal {
    /// Remembers this refusal in `last`, and returns whether to report it: a removal is reported
    /// once, any other refusal each time.
    fn is_due(&self, last: &mut Option<Self>) -> bool {
        let previous = last.replace(self.clone());
        previous.as_ref() != Some(self) || !matches!(self, Self::Removed(_))
    }
}

/// The error of a transport operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransportError {
    /// Nothing was sent, or the peer is known not to have processed it. A retry is safe.
    #[error("cannot reach {addr}: {reason}")]
    Unreachable {
        /// The address of the peer.
        addr: String,
        /// The cause.
        reason: String,
    },
    /// Something was sent, and the peer may have processed it.
    #[error("connection to {addr} lost: {reason}")]
    Lost {
        /// The address of the peer.
        addr: String,
        /// The cause.
        reason: String,
    },
    /// The peer refused it.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl TransportError {
    fn unreachable(addr: &str, reason: impl Into<String>) -> Self {
        Self::Unreachable { addr: addr.to_owned(), reason: reason.into() }
    }

    fn lost(addr: &str, reason: impl Into<String>) -> Self {
        Self::Lost { addr: addr.to_owned(), reason: reason.into() }
    }

    /// Turns the error of a probe into a refusal, if anything has answered.
    fn of_probe(self, heard: Heard) -> Self {
        let (Self::Unreachable { reason, .. } | Self::Lost { reason, .. }) = &self else {
            return self;
        };
        match heard {
            Heard::Silence => self,
            Heard::OtherService => Refusal::OtherService(reason.clone()).into(),
            Heard::Rejection => Refusal::Rejected(reason.clone()).into(),
        }
    }

    fn unanswered(addr: &str, limit: Duration) -> Self {
        Self::lost(addr, format!("no answer within {limit:?}"))
    }
}

/// Moves messages between nodes. All calls come from the node's runtime. If `Config::own_thread` is
/// false, that runtime outlives the node, so `close` must end the tasks that the transport has
/// spawned.
#[async_trait]
pub trait Transport: fmt::Debug + Send + Sync + 'static {
    /// Starts serving peers. Called once, inside the node's runtime, before messages or requests
    /// are sent.
    ///
    /// # Errors
    /// The listener cannot be used.
    fn start(&self, handler: Arc<dyn Handler>) -> std::io::Result<()>;

    /// Replaces the set of peers. Closes the connections to peers that were removed, or whose
    /// address or raft id has changed.
    ///
    /// Each admitted incoming connection must pass [`Handler::admit`] again, at the latest when it
    /// delivers its next message. That refusal may be the only way for a removed member to learn of
    /// its removal.
    fn set_peers(&self, peers: Peers);

    /// Queues each message for the peer in its `to`. Never blocks. If a queue is full or the peer
    /// is unknown, drops the message and calls [`Handler::unreachable`], at least once per burst.
    fn send(&self, messages: Vec<Message>);

    /// Adds a header to all later requests: see `Mailbox::set_peer_header`. Called on any thread,
    /// also before [`Transport::start`].
    ///
    /// # Errors
    /// Why it cannot be sent, without its value. By default, every header is refused.
    fn set_peer_header(&self, _name: &str, _value: &str) -> Result<(), String> {
        Err("the transport of this node sends no headers".to_owned())
    }

    /// As [`Transport::send`]. It may leave the emptied `Vec` to the caller, to be used again.
    #[doc(hidden)]
    fn send_drained(&self, messages: &mut Vec<Message>) {
        self.send(std::mem::take(messages));
    }

    /// Sends one snapshot: the message first, then the body. Returns when the peer has it on disk.
    ///
    /// # Errors
    /// The peer has not confirmed that it stored the snapshot.
    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError>;

    /// Calls [`Handler::snapshot_held`] on a peer, after the peer has admitted this node. The body
    /// of the next [`Transport::send_snapshot`] then omits the bytes that the peer holds. The
    /// default returns an empty [`Held`], so every transfer starts at the first byte.
    ///
    /// # Errors
    /// The peer does not respond, or refuses. The node retries later.
    async fn snapshot_held(&self, _to: RaftId, _file: u64) -> Result<Held, TransportError> {
        Ok(Held::default())
    }

    /// Connects to the node at this address before a request is sent there. If the caller's
    /// deadline passes during this step, the command is known not to be applied. The default does
    /// nothing, which is enough for a transport without connections.
    ///
    /// # Errors
    /// `Unreachable`.
    #[doc(alias = "connect")]
    async fn reach(&self, _addr: &str, _timeout: Duration) -> Result<(), TransportError> {
        Ok(())
    }

    /// Validates an address and returns its canonical form, so that equal addresses are equal
    /// strings. Called on any thread, before an address is compared or replicated. The address
    /// already has the form `host:port` and no control characters. The default returns it
    /// unchanged.
    ///
    /// # Errors
    /// This transport could never reach the address. The text gives the reason and the expected
    /// form.
    #[doc(alias = "normalize")]
    fn check_addr(&self, addr: &str) -> Result<String, String> {
        Ok(addr.to_owned())
    }

    /// Resolves a name that stands for several machines to one address per machine. The default
    /// returns the address itself.
    ///
    /// It waits for its look-ups, however slow they are. A [`Transport::call`] to one of the places
    /// must then not time out on another look-up, which would count as silence.
    #[doc(alias = "resolve")]
    async fn places(&self, addr: &str) -> Vec<String> {
        vec![addr.to_owned()]
    }

    /// Whether [`Transport::places`] can resolve a name to several machines. The default is false:
    /// a single seed is then refused if `Config::bootstrap_expect` requires more nodes.
    fn has_common_names(&self) -> bool {
        false
    }

    /// Sends a request to the node at any address, and waits for the response.
    ///
    /// # Errors
    /// `Unreachable` only if the node is known not to have processed the request, because the
    /// caller may send it again. `Lost` if that is unknown.
    ///
    /// A request of the kind `Info` or `Found` is a *probe*, which is always safe to repeat. A node
    /// may bootstrap a new cluster if its probes meet only silence, so their errors must tell
    /// silence from an answer, on every call:
    /// - `Refused` if anything has answered. Use [`Refusal::Rejected`] for a TLS alert, an invalid
    ///   certificate, TLS on one side only, denied access, or in doubt. Use
    ///   [`Refusal::OtherService`] for another protocol.
    /// - `Unreachable` or `Lost` for silence: a name that does not resolve, a closed port, a
    ///   timeout, a connection that ends without an answer, or a proxy that cannot reach the node.
    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<pb::Response, TransportError>;

    /// Describes a current or upcoming problem with this node's certificate. The default is `None`.
    #[doc(alias = "certificate_warning")]
    fn notice(&self) -> Option<String> {
        None
    }

    /// Whether this node still accepts connections without TLS, although every other member uses
    /// TLS. The default is false.
    fn plain_is_unneeded(&self) -> bool {
        false
    }

    /// Frees the port at once, ahead of [`Transport::close`]. Called on any thread.
    #[doc(hidden)]
    fn stop_listening(&self) {}

    /// Stops serving and closes every connection.
    async fn close(&self);
}

/// The node's side of a transport. The tasks of the transport call it concurrently.
#[async_trait]
pub trait Handler: Send + Sync + 'static {
    /// Checks a peer's hello, and returns this node's hello. Call it before reading any message of
    /// that peer.
    ///
    /// # Errors
    /// The reason for refusing the peer.
    #[doc(alias = "handshake")]
    fn admit(&self, hello: &pb::Hello) -> Result<pb::Hello, Refusal>;

    /// The hello that this node sends to a peer. The default is that of [`Peers::hello`], which
    /// names the lowest protocol version that this release speaks.
    fn hello(&self, peers: &Peers, to: &Peer) -> pb::Hello {
        peers.hello(to)
    }

    /// Delivers messages of an admitted peer, in order. They are dropped if the node is overloaded.
    fn messages(&self, from: RaftId, messages: Vec<Message>);

    /// As [`Handler::messages`]. It may leave the `Vec` to the caller, to be used again.
    #[doc(hidden)]
    fn drain_messages(&self, from: RaftId, messages: &mut Vec<Message>) {
        self.messages(from, std::mem::take(messages));
    }

    /// Reports that a peer is unreachable, or that messages to it were dropped.
    fn unreachable(&self, peer: RaftId);

    /// Reports that the process of a peer has exited, after its last message was delivered. If it
    /// was the leader, an election begins at once. A broken connection alone is no such evidence: a
    /// false report to a quorum causes an election, but never a wrong result. A transport need not
    /// call this. The default ignores it.
    fn exited(&self, _peer: RaftId) {}

    /// Reports the result of each attempt to connect to a peer: `None`, or the reason for the
    /// failure. The status shows that reason. The default ignores it.
    fn connected(&self, _peer: RaftId, _failure: Option<String>) {}

    /// Reports each time that a peer refuses a connection. For [`Refusal::Removed`], once is
    /// enough.
    fn refused(&self, peer: RaftId, refusal: Refusal);

    /// Receives a snapshot from an admitted peer, and returns once it is durable.
    ///
    /// # Errors
    /// The reason why it was not stored.
    async fn snapshot(
        &self,
        from: RaftId,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), Refusal>;

    /// Returns how much this node has kept of the snapshot file with this number, which an admitted
    /// peer has chosen. The default returns an empty [`Held`].
    ///
    /// # Errors
    /// `Busy` while a transfer from this peer is still open.
    fn snapshot_held(&self, _from: RaftId, _file: u64) -> Result<Held, Refusal> {
        Ok(Held::default())
    }

    /// Handles a request.
    async fn call(&self, request: pb::Request) -> pb::Response;
}
