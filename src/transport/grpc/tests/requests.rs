//! Requests, snapshots, listening and mounting.

use std::io;

use bytes::Bytes;

use super::*;
use crate::error::Error;

const SHORT: Duration = Duration::from_millis(100);

#[tokio::test]
#[ignore = "real sockets"]
async fn a_kept_connection_that_broke_is_made_anew() {
    let (one, two) = (node(1), node(2));
    one.transport.call(&two.addr, info(), LONG).await.unwrap();
    two.transport.close().await;
    let error = one.transport.call(&two.addr, info(), LONG).await.unwrap_err();
    assert!(!matches!(error, TransportError::Refused(_)), "{error}");
    let error = one.transport.call(&two.addr, info(), LONG).await.unwrap_err();
    assert!(matches!(error, TransportError::Unreachable { .. }), "{error}");
    assert!(error.to_string().contains("refused"), "{error}");
    let _two = node_at(&two.addr, 2, GrpcOptions::default(), Recorder::arc);
    for _ in 0..3 {
        assert_eq!(one.transport.call(&two.addr, info(), LONG).await, Ok(recorder(2).0.response()));
    }
}

/// Requests to one node share a connection, even if none is open yet. The server allows only one
/// connection and never responds, so a second one would wait forever.
#[tokio::test]
#[ignore = "real sockets"]
async fn many_requests_at_once_open_one_connection() {
    const REQUESTS: usize = 40;
    let one = node(1);
    let options = GrpcOptions { max_connections: 1, ..GrpcOptions::default() };
    let mut two = node_with(2, options, |r| r.hung = true);
    let addr = two.addr.clone();
    let calls = (0..REQUESTS).map(|_| one.transport.call(&addr, info(), LONG));
    let all = futures::future::join_all(calls);
    let arrive = async {
        for _ in 0..REQUESTS {
            two.expect(Event::Called(info())).await;
        }
    };
    tokio::select! {
        answers = all => panic!("{answers:?}"),
        () = arrive => {}
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn an_address_that_cannot_resolve_says_so() {
    let one = node(1);
    for (addr, text) in [("no such host:80", "a host name"), ("nohost", "host:port")] {
        let error = one.transport.call(addr, info(), LONG).await.unwrap_err();
        assert!(matches!(&error, TransportError::Unreachable { .. }), "{error}");
        assert!(error.to_string().contains(text) && error.to_string().contains(addr), "{error}");
    }
}

/// Serves a mounted transport beside a route of the user's server, and returns its address.
async fn carry(mounted: &GrpcTransport) -> String {
    let routes = tonic::service::Routes::new(mounted.service()).into_axum_router();
    let routes = routes.route("/health", axum::routing::get(|| async { "fine" }));
    let (listener, addr) = listen().await;
    let server = tonic::transport::Server::builder().accept_http1(true).add_routes(routes.into());
    tokio::spawn(server.serve_with_incoming(tonic::transport::server::TcpIncoming::from(listener)));
    addr
}

#[tokio::test]
#[ignore = "real sockets"]
async fn closing_a_mounted_node_ends_its_streams_and_requests() {
    let mounted = GrpcTransport::mounted(GrpcOptions::default());
    let (mut handler, mut events) = recorder(2);
    handler.hung = true;
    mounted.start(handler.arc()).unwrap();
    let addr = carry(&mounted).await;
    let mut one = node(1);
    one.transport.set_peers(peers(1, &[(2, &addr)]));
    one.transport.send(vec![append(1, 2, 1, 1)]);
    arrived(&mut events, 1).await;
    let close = async {
        until(&mut events, |told| matches!(told, Event::Called(_)).then_some(())).await;
        mounted.close().await;
    };
    let (answer, ()) = tokio::join!(one.transport.call(&addr, info(), LONG), close);
    assert!(matches!(answer, Err(TransportError::Lost { .. })), "{answer:?}");
    one.expect(Event::Unreachable(2)).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn mounts_beside_other_routes_and_is_busy_while_the_node_does_not_run() {
    let (one, mounted) = (node(1), GrpcTransport::mounted(GrpcOptions::default()));
    assert_eq!(mounted.local_addr(), None);
    let addr = carry(&mounted).await;
    let call = || one.transport.call(&addr, info(), LONG);
    assert!(matches!(call().await, Err(TransportError::Refused(Refusal::Busy(_)))));
    let (handler, mut events) = recorder(2);
    mounted.start(handler.clone().arc()).unwrap();
    one.transport.set_peers(peers(1, &[(2, &addr)]));
    one.transport.send(vec![append(1, 2, 1, 1)]);
    assert_eq!(arrived(&mut events, 1).await, [1]);
    assert_eq!(call().await, Ok(handler.response()));
    let mut http = TcpStream::connect(&addr).await.unwrap();
    http.write_all(b"GET /health HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut page = String::new();
    http.read_to_string(&mut page).await.unwrap();
    assert!(page.starts_with("HTTP/1.1 200") && page.ends_with("fine"), "{page}");
    // And it sends, too.
    mounted.set_peers(peers(2, &[(1, &one.addr)]));
    mounted.close().await;
    assert!(matches!(call().await, Err(TransportError::Refused(Refusal::Busy(_)))));
}

#[test]
#[ignore = "real sockets"]
fn a_busy_port_says_what_to_do() {
    let addr = "127.0.0.1:0".parse().unwrap();
    let one = GrpcTransport::bind(addr, GrpcOptions::default()).unwrap();
    let taken = one.local_addr().unwrap();
    let error = GrpcTransport::bind(taken, GrpcOptions::default()).unwrap_err();
    assert!(matches!(error, Error::Listen { .. }));
    let text = error.to_string();
    assert!(text.contains(&taken.to_string()) && text.contains("another port"), "{text}");
    let elsewhere = "203.0.113.1:9999".parse().unwrap();
    let text = GrpcTransport::bind(elsewhere, GrpcOptions::default()).unwrap_err().to_string();
    assert!(text.contains("advertise_addr"), "{text}");
}

fn body_of(size: usize) -> (Vec<u8>, SnapshotStream) {
    let bytes: Vec<u8> = (0..size).map(|i| (i * 7 + i / 256) as u8).collect();
    let chunks: Vec<io::Result<Bytes>> =
        bytes.chunks(1 << 20).map(|c| Ok(Bytes::copy_from_slice(c))).collect();
    (bytes, stream::iter(chunks).boxed())
}

fn received(told: Event) -> Option<Result<Vec<u8>, io::ErrorKind>> {
    match told {
        Event::Snapshot { from: 1, index: 9, body } => Some(body),
        _ => None,
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_snapshot_of_20_mb_arrives_whole() {
    let (one, mut two) = pair();
    for size in [20 << 20, 0] {
        let (bytes, body) = body_of(size);
        one.transport.send_snapshot(snapshot(1, 2, size as u64), body).await.unwrap();
        assert!(until(&mut two.events, received).await.unwrap() == bytes);
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_snapshot_of_another_length_fails_on_both_sides() {
    let (one, mut two) = pair();
    for (size, kind) in [(1000, io::ErrorKind::InvalidData), (3000, io::ErrorKind::UnexpectedEof)] {
        let result = one.transport.send_snapshot(snapshot(1, 2, size), body_of(2000).1).await;
        assert!(matches!(result, Err(TransportError::Refused(_))), "{result:?}");
        assert_eq!(until(&mut two.events, received).await, Err(kind));
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_snapshot_that_cannot_be_read_is_never_whole() {
    let (one, mut two) = pair();
    let parts = [Ok(Bytes::from_static(&[1; 1000])), Err(io::Error::other("disk"))];
    let body = stream::iter(parts).boxed();
    let result = one.transport.send_snapshot(snapshot(1, 2, 1001), body).await;
    let Err(TransportError::Lost { reason, .. }) = result else { panic!("{result:?}") };
    assert!(reason.contains("disk"), "{reason}");
    // The receiver saw the stream break, or saw nothing at all; never a whole body.
    one.transport.close().await;
    two.transport.close().await;
    assert!(two.drain().into_iter().filter_map(received).all(|body| body.is_err()));
}

#[tokio::test]
#[ignore = "real sockets"]
async fn either_end_gives_a_stalled_snapshot_up() {
    let impatient = || GrpcOptions { stall_timeout: SHORT, ..GrpcOptions::default() };
    let stall = async |(one, mut two): (Node, Node)| {
        let body = stream::iter([Ok("x".into())]).chain(stream::pending()).boxed();
        let sent = one.transport.send_snapshot(snapshot(1, 2, 100), body).await;
        (sent.unwrap_err(), until(&mut two.events, received).await.unwrap_err())
    };
    let (error, _) = stall(pair_with(impatient(), patient())).await;
    assert!(matches!(error, TransportError::Lost { reason, .. } if reason.contains("stalled")));
    let errors = stall(pair_with(patient(), impatient())).await;
    assert!(matches!(errors, (TransportError::Refused(_), io::ErrorKind::TimedOut)), "{errors:?}");
}

#[tokio::test]
#[ignore = "real sockets"]
async fn r24_a_snapshot_and_the_question_before_it_are_refused_by_their_receiver() {
    let one = node(1);
    let two = node_with(2, GrpcOptions::default(), |r| r.busy = true);
    let three = node_with(3, GrpcOptions::default(), |r| r.remove(1));
    one.knows(1, &[&two, &three]);
    let send =
        |to, size| one.transport.send_snapshot(snapshot(1, to, size as u64), body_of(size).1);
    let busy = Refusal::Busy("no room".to_owned());
    for (to, size, refusal) in [(2, 12 << 20, busy), (3, 10, Refusal::Removed(10))] {
        assert_eq!(send(to, size).await, Err(refusal.clone().into()));
        assert_eq!(one.transport.snapshot_held(to, 7).await, Err(refusal.into()));
    }
    assert!(matches!(send(8, 10).await, Err(TransportError::Unreachable { .. })));
}
