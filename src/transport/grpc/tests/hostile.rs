//! The node keeps serving despite unknown clients, invalid bytes and forged senders.

use bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status, Streaming};

use super::super::codec::Codec;
use super::*;
use crate::base::pb::raft_client::RaftClient;
use crate::base::shape::Shape;
use crate::transport::shape::Shaped;

/// The start of a connection: preface, empty settings.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const PING: &[u8] = b"\0\0\x08\x06\0\0\0\0\0\x01\x02\x03\x04\x05\x06\x07\x08";

/// A message whose encoding is these bytes.
#[derive(Default)]
struct Raw(Vec<u8>);

impl prost::Message for Raw {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        buf.put_slice(&self.0);
    }

    fn merge_field(
        &mut self,
        _: u32,
        _: WireType,
        _: &mut impl Buf,
        _: DecodeContext,
    ) -> Result<(), prost::DecodeError> {
        unreachable!("it is only sent")
    }

    fn encoded_len(&self) -> usize {
        self.0.len()
    }

    fn clear(&mut self) {
        self.0.clear();
    }
}

impl Shaped for Raw {
    const SHAPE: &'static Shape = pb::Welcome::SHAPE;
}

/// Waits until node 1 can talk to `two`.
async fn serves(two: &mut Node) {
    let mut one = node(1);
    one.knows(1, &[two]);
    loop {
        one.transport.send(vec![append(1, 2, 77, 10)]);
        // On a slow machine a short timeout of a test can hit this connection too.
        tokio::select! {
            seen = arrived(&mut two.events, 1) => break assert_eq!(seen, [77]),
            () = one.expect(Event::Unreachable(2)) => {}
        }
    }
    one.transport.close().await;
}

/// A new connection to a node.
async fn connect(to: &Node) -> Channel {
    Endpoint::from_shared(format!("http://{}", to.addr)).unwrap().connect().await.unwrap()
}

/// Opens a stream that sends these batches and stays open.
async fn open(channel: Channel, batches: Vec<pb::Batch>) -> Result<Streaming<pb::Welcome>, Status> {
    let request = stream::iter(batches).chain(stream::pending());
    Ok(RaftClient::new(channel).exchange(request).await?.into_inner())
}

/// The status that ends a stream.
async fn end(answers: Result<Streaming<pb::Welcome>, Status>) -> Status {
    let Ok(mut answers) = answers else { return answers.unwrap_err() };
    loop {
        if let Err(status) = answers.message().await {
            return status;
        }
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn garbage_on_the_port_disturbs_nobody() {
    let mut two = node(2);
    let inputs = [
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        b"PRI * HTTP/1.0\r\n\r\n".to_vec(),
        vec![0xff; 100_000],
        (0..50_000u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 13) as u8).collect(),
        // Invalid headers, and a frame above the size limit.
        [PREFACE, &[0, 0, 5, 1, 4, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0xff]].concat(),
        [PREFACE, &[0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1]].concat(),
    ];
    for (i, input) in inputs.into_iter().enumerate() {
        let mut io = TcpStream::connect(&two.addr).await.unwrap();
        // The node may hang up in the middle.
        let _ = io.write_all(&input).await;
        let mut answer = Vec::new();
        let _ = io.read_to_end(&mut answer).await;
        assert!(answer.len() < 1000, "input {i}: {} bytes of answer", answer.len());
    }
    serves(&mut two).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn garbage_in_place_of_a_message_is_malformed() {
    let mut two = node(2);
    let mut client = tonic::client::Grpc::new(connect(&two).await);
    let garbage = |path| [(path, vec![0xff; 50]), (path, b"\x0a\x7f".to_vec())];
    let cases = ["Exchange", "Snapshot", "Call"].into_iter().flat_map(garbage);
    for (path, bytes) in [("Exchange", [0x12, 0].repeat(1 << 20))].into_iter().chain(cases) {
        client.ready().await.unwrap();
        let path = format!("/raftline.v1.Raft/{path}").parse().unwrap();
        let request = tonic::Request::new(stream::iter([Raw(bytes)]).chain(stream::pending()));
        let answers = client.streaming(request, path, Codec::default()).await;
        // The codec refuses it before decoding.
        assert_malformed(&end(answers.map(tonic::Response::into_inner)).await, "bytes in memory");
    }
    serves(&mut two).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_message_over_the_receivers_limit_ends_the_stream() {
    let mut two =
        node_with(2, GrpcOptions { message_size: 10_000, ..GrpcOptions::default() }, |_| {});
    let batch = batch(Some(hello()), &[&convert::to_wire(append(1, 2, 1, 20_000))]);
    let status = end(open(connect(&two).await, vec![batch]).await).await;
    assert_eq!(status.code(), Code::OutOfRange, "{status:?}");
    serves(&mut two).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn liars_are_cut_off_and_nothing_of_theirs_is_delivered() {
    let mut two = node(2);
    let good = convert::to_wire(append(1, 2, 5, 1));
    let [forged, misrouted] =
        [(3, 2), (1, 3)].map(|(from, to)| pb::Message { from, to, ..good.clone() });
    let unknown = pb::Message { msg_type: 99, ..good.clone() };
    let first = |messages: &[_]| batch(Some(hello()), messages);
    let later = |messages: &[&_]| vec![first(&[]), batch(None, messages)];
    for (batches, words) in [
        (vec![batch(None, &[&good])], "without a hello"),
        (vec![first(&[&forged])], "a message 3 -> 2"),
        (later(&[&misrouted]), "a message 1 -> 3"),
        (later(&[&good, &forged]), "a message 3 -> 2"),
        (later(&[&unknown]), "message type 99"),
        (later(&[&convert::to_wire(snapshot(1, 2, 10))]), "without its body"),
        (vec![first(&[]), first(&[&good])], "a second hello"),
    ] {
        assert_malformed(&end(open(connect(&two).await, batches).await).await, words);
    }
    two.drain().into_iter().for_each(|event| assert_eq!(event, Event::Admitted(1)));
    serves(&mut two).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_stream_without_a_hello_is_closed_on_a_good_connection_too() {
    let handshake_timeout = Duration::from_millis(250);
    let mut two = node_with(2, GrpcOptions { handshake_timeout, ..GrpcOptions::default() }, |_| {});
    let channel = connect(&two).await;
    let mut good = open(channel.clone(), vec![batch(Some(hello()), &[])]).await.unwrap();
    assert!(good.message().await.unwrap().is_some());
    assert_malformed(&open(channel, Vec::new()).await.unwrap_err(), "no hello within");
    serves(&mut two).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_newer_stream_of_a_lane_ends_the_older_one() {
    let mut two = node(2);
    let mut streams = Vec::new();
    for lane in [1, 2, 1] {
        // Two connections: one was abandoned with messages still in transit.
        let mut client = RaftClient::new(connect(&two).await);
        let (batches, mut queue) = tokio::sync::mpsc::unbounded_channel();
        batches.send(pb::Batch { lane, ..batch(Some(hello()), &[]) }).unwrap();
        let request = stream::poll_fn(move |cx| queue.poll_recv(cx));
        let mut answers = client.exchange(request).await.unwrap().into_inner();
        assert!(answers.message().await.unwrap().is_some());
        streams.push((batches, answers, client));
    }
    let late = |index| batch(None, &[&convert::to_wire(append(1, 2, index, 1))]);
    // Even if it arrives, it does not reach the handler.
    let _ = streams[0].0.send(late(1));
    assert_eq!(streams[0].1.message().await.unwrap_err().code(), Code::Aborted);
    streams[1].0.send(late(2)).unwrap();
    assert_eq!(arrived(&mut two.events, 1).await, [2]);
    streams[2].0.send(late(3)).unwrap();
    assert_eq!(arrived(&mut two.events, 1).await, [3]);
}

/// A peer holds one connection per lane. The client of the older one answers every ping, so only
/// the newer stream can end it.
#[tokio::test]
#[ignore = "real sockets"]
async fn a_newer_stream_closes_the_connection_of_the_older_one() {
    let (handshake_timeout, idle_timeout) = (LONG * 100, LONG * 100);
    let options = GrpcOptions { max_connections: 2, handshake_timeout, idle_timeout, ..patient() };
    let two = node_with(2, options, |_| {});
    let mut held = Vec::new();
    for n in 0..6_usize {
        let channel = connect(&two).await;
        let opened = open(channel.clone(), vec![batch(Some(hello()), &[])]);
        let mut answers = tokio::time::timeout(LONG, opened).await.expect("a free slot").unwrap();
        assert!(answers.message().await.unwrap().is_some(), "{n} is welcome");
        if let Some((_, older)) = held.last_mut() {
            let status = Streaming::<pb::Welcome>::message(older).await.unwrap_err();
            assert_eq!(status.code(), Code::Aborted, "the status comes first: {status:?}");
        }
        held.push((channel, answers));
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_flood_of_half_open_connections_is_bounded_and_ends() {
    let handshake_timeout = Duration::from_millis(250);
    let options = GrpcOptions { max_connections: 4, handshake_timeout, ..GrpcOptions::default() };
    let mut two = node_with(2, options, |_| {});
    let mut strangers = Vec::new();
    for i in 0..20 {
        let mut io = TcpStream::connect(&two.addr).await.unwrap();
        if i % 2 == 0 {
            io.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        }
        strangers.push(io);
    }
    serves(&mut two).await;
    for mut io in strangers {
        // The server closes or resets the connection.
        let _ = io.read_to_end(&mut Vec::new()).await;
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_used_connection_outlives_the_handshake_timeout() {
    let [handshake_timeout, idle_timeout] = [Duration::from_millis(250); 2];
    let options = GrpcOptions { handshake_timeout, idle_timeout, ..GrpcOptions::default() };
    let (one, mut two) = pair_with(patient(), options);
    // On a busy machine a handshake can miss that timeout, and the messages of its lane are lost.
    loop {
        two.drain();
        if tokio::time::timeout(LONG / 10, one.open_lanes(&mut two)).await.is_ok() {
            break;
        }
    }
    // Unknown clients connect and are disconnected one after the other, so several timeouts pass.
    for _ in 0..4 {
        let mut io = TcpStream::connect(&two.addr).await.unwrap();
        let _ = io.read_to_end(&mut Vec::new()).await;
    }
    one.transport.send(vec![append(1, 2, 2, 1)]);
    let events = (two.events.recv().await, two.drain());
    assert!(!events.0.iter().chain(&events.1).any(|e| *e == Event::Admitted(1)), "{events:?}");
}

/// Waits for the next answered ping, skipping other frames.
async fn pong(io: &mut TcpStream) {
    while read_frame(io).await != (6, 1, 0) {}
}

#[tokio::test]
#[ignore = "real sockets"]
async fn connections_above_the_bound_wait_for_their_turn() {
    let two = node_with(2, GrpcOptions { max_connections: 3, ..GrpcOptions::default() }, |_| {});
    let mut served = Vec::new();
    for _ in 0..4 {
        let mut io = TcpStream::connect(&two.addr).await.unwrap();
        io.write_all(&[PREFACE, PING].concat()).await.unwrap();
        if served.len() < 3 {
            pong(&mut io).await;
        }
        served.push(io);
    }
    let mut waiting = served.pop().unwrap();
    // Plenty of turns in which the node could have answered it.
    for _ in 0..50 {
        served[0].write_all(PING).await.unwrap();
        pong(&mut served[0]).await;
    }
    let early = waiting.try_read(&mut [0; 1]).unwrap_err();
    assert_eq!(early.kind(), std::io::ErrorKind::WouldBlock);
    drop(served);
    pong(&mut waiting).await;
}
