//! The gRPC transport over real sockets on the loopback.

mod bare;
mod hostile;
mod probes;
mod requests;
mod resume;
mod rise;
pub(super) mod slow_names;
mod streams;
mod undone;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedReceiver;

use super::status::refusal;
use super::{GrpcOptions, GrpcTransport};
use crate::base::pb;
use crate::transport::recorder::{
    Event, Recorder, append, arrived, heartbeat, peers, recorder, snapshot, until,
};
use crate::transport::{
    Handler, Peer, Peers, Refusal, SnapshotStream, Transport, TransportError, convert,
};
use crate::types::{Message, RaftId};

/// Longer than any successful operation takes.
const LONG: Duration = Duration::from_secs(60);

/// A node of a test.
struct Node {
    transport: GrpcTransport,
    handler: Recorder,
    addr: String,
    events: UnboundedReceiver<Event>,
}

fn node(raft_id: RaftId) -> Node {
    node_with(raft_id, patient(), |_| {})
}

/// Options with which the first connection succeeds, and a lane switches to bare frames, even on a
/// busy machine.
fn patient() -> GrpcOptions {
    GrpcOptions {
        connect_timeout: LONG,
        handshake_timeout: LONG,
        frames_within: LONG,
        ..GrpcOptions::default()
    }
}

fn node_with(raft_id: RaftId, options: GrpcOptions, adjust: impl FnOnce(&mut Recorder)) -> Node {
    node_at("127.0.0.1:0", raft_id, options, |mut handler| {
        adjust(&mut handler);
        handler.arc()
    })
}

fn node_at(
    addr: &str,
    id: RaftId,
    options: GrpcOptions,
    wrap: impl FnOnce(Recorder) -> Arc<dyn Handler>,
) -> Node {
    crate::testing::allow_open_files();
    let transport = GrpcTransport::bind(addr.parse().unwrap(), options).unwrap();
    let (handler, events) = recorder(id);
    transport.start(wrap(handler.clone())).unwrap();
    Node { addr: transport.local_addr().unwrap().to_string(), transport, handler, events }
}

async fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap().to_string();
    (listener, addr)
}

/// Starts a proxy in front of a node, and returns its address. For each connection, `relay` gets
/// the socket of the client and one to the node.
async fn proxy<F>(to: &Node, relay: impl Fn(TcpStream, TcpStream) -> F + Send + 'static) -> String
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    let ((listener, addr), to) = (listen().await, to.addr.clone());
    tokio::spawn(async move {
        while let (Ok((near, _)), Ok(far)) =
            (listener.accept().await, TcpStream::connect(&to).await)
        {
            far.set_nodelay(true).unwrap();
            tokio::spawn(relay(near, far));
        }
    });
    addr
}

fn info() -> pb::Request {
    pb::Request { kind: Some(pb::request::Kind::Info(pb::Info {})), ..pb::Request::default() }
}

/// The hello of node 1 to node 2.
fn hello() -> pb::Hello {
    let peers = peers(1, &[(2, "n2:1")]);
    peers.hello(&peers.others[0])
}

fn batch(hello: Option<pb::Hello>, messages: &[&pb::Message]) -> pb::Batch {
    pb::Batch {
        hello,
        messages: messages.iter().copied().cloned().collect(),
        lane: 1,
        vitals: Vec::new(),
    }
}

#[track_caller]
fn assert_malformed(status: &tonic::Status, words: &str) {
    let Some(Refusal::Malformed(reason)) = refusal(status) else { panic!("{words}: {status:?}") };
    assert!(reason.contains(words), "{words}: {reason}");
}

/// The kind, the flags and the stream of the next HTTP/2 frame.
async fn read_frame(io: &mut TcpStream) -> (u8, u8, u32) {
    let (head, flags) = (io.read_u32().await.unwrap(), io.read_u8().await.unwrap());
    let stream = io.read_u32().await.unwrap();
    io.read_exact(&mut vec![0; head as usize >> 8]).await.unwrap();
    (head as u8, flags, stream)
}

/// A recorder that passes each hello and welcome that it sends through a function.
struct Altered<F>(Recorder, F);

#[async_trait]
impl<F: Fn(pb::Hello) -> pb::Hello + Send + Sync + 'static> Handler for Altered<F> {
    fn admit(&self, hello: &pb::Hello) -> Result<pb::Hello, Refusal> {
        if hello.protocol > self.1(hello.clone()).newest {
            return Err(Refusal::Protocol { theirs: hello.protocol });
        }
        self.0.admit(hello).map(&self.1)
    }
    fn hello(&self, peers: &Peers, to: &Peer) -> pb::Hello {
        self.1(peers.hello(to))
    }
    fn messages(&self, from: RaftId, messages: Vec<Message>) {
        self.0.messages(from, messages);
    }
    fn unreachable(&self, peer: RaftId) {
        self.0.unreachable(peer);
    }
    fn refused(&self, peer: RaftId, refusal: Refusal) {
        self.0.refused(peer, refusal);
    }
    async fn snapshot(&self, id: RaftId, m: Message, body: SnapshotStream) -> Result<(), Refusal> {
        self.0.snapshot(id, m, body).await
    }
    async fn call(&self, request: pb::Request) -> pb::Response {
        self.0.call(request).await
    }
}

fn altered(id: RaftId, alter: impl Fn(pb::Hello) -> pb::Hello + Send + Sync + 'static) -> Node {
    node_at("127.0.0.1:0", id, patient(), |handler| Arc::new(Altered(handler, alter)))
}

impl Node {
    /// Skips events until this one.
    async fn expect(&mut self, expected: Event) {
        until(&mut self.events, |event| (event == expected).then_some(())).await;
    }

    fn drain(&mut self) -> Vec<Event> {
        std::iter::from_fn(|| self.events.try_recv().ok()).collect()
    }

    /// Sends an append from node 1 to `to`, and waits until it has arrived there.
    async fn deliver(&self, to: &mut Self, index: u64) {
        self.transport.send(vec![append(1, 2, index, 1)]);
        assert_eq!(arrived(&mut to.events, 1).await, [index]);
    }

    /// Waits until both lanes from node 1 to `to` have delivered a message.
    async fn open_lanes(&self, to: &mut Self) {
        self.transport.send(vec![append(1, 2, 0, 1), heartbeat(1, 2, 0)]);
        arrived(&mut to.events, 2).await;
    }

    /// Makes `others` the peers of this node `me`.
    fn knows(&self, me: RaftId, others: &[&Node]) {
        let others: Vec<(RaftId, &str)> =
            (me + 1..).zip(others.iter().map(|o| o.addr.as_str())).collect();
        self.transport.set_peers(peers(me, &others));
    }
}

/// Node 1, which sends, and node 2, which receives.
fn pair() -> (Node, Node) {
    pair_with(patient(), patient())
}

fn pair_with(sender: GrpcOptions, receiver: GrpcOptions) -> (Node, Node) {
    let (one, two) = (node_with(1, sender, |_| {}), node_with(2, receiver, |_| {}));
    one.knows(1, &[&two]);
    (one, two)
}
