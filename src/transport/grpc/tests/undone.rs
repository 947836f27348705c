//! Requests that the peer did not process are retried, or reported as not applied.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::*;

/// The frames of HTTP/2 that matter here (RFC 9113, section 6).
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const REFUSED_STREAM: u32 = 7;

fn frame(kind: u8, stream: u32, payload: &[u32]) -> Vec<u8> {
    let mut frame = vec![0, 0, payload.len() as u8 * 4, kind, 0];
    frame.extend(stream.to_be_bytes());
    payload.iter().for_each(|word| frame.extend(word.to_be_bytes()));
    frame
}

/// Accepts a connection as an HTTP/2 server does.
async fn accept(listener: &TcpListener) -> TcpStream {
    let (mut socket, _) = listener.accept().await.unwrap();
    socket.read_exact(&mut [0; 24]).await.unwrap();
    socket.write_all(&frame(SETTINGS, 0, &[])).await.unwrap();
    socket
}

/// The stream of the next request.
async fn request(io: &mut TcpStream) -> u32 {
    loop {
        if let (HEADERS, _, stream) = read_frame(io).await {
            return stream;
        }
    }
}

/// A client does not know the stream limit before the server's settings arrive. This server accepts
/// the connection, but starts serving only after the requests were sent.
#[tokio::test]
#[ignore = "real sockets"]
async fn more_requests_than_a_fresh_connection_takes_are_all_answered() {
    let one = node_with(1, GrpcOptions { keepalive_interval: LONG, ..patient() }, |_| {});
    let options = GrpcOptions { max_streams: 4, ..GrpcOptions::default() };
    let two = GrpcTransport::bind("127.0.0.1:0".parse().unwrap(), options).unwrap();
    let addr = two.local_addr().unwrap().to_string();
    let calls = (0..150).map(|_| one.transport.call(&addr, info(), LONG));
    let late = async {
        for _ in 0..5000 {
            tokio::task::yield_now().await;
        }
        two.start(recorder(2).0.arc()).unwrap();
    };
    for answer in futures::future::join(futures::future::join_all(calls), late).await.0 {
        answer.unwrap();
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_stream_that_is_refused_again_and_again_is_known_to_be_undone() {
    let (one, (listener, addr)) = (node(1), listen().await);
    let refuse = async {
        let mut far = accept(&listener).await;
        loop {
            let stream = request(&mut far).await;
            far.write_all(&frame(RST_STREAM, stream, &[REFUSED_STREAM])).await.unwrap();
        }
    };
    tokio::select! {
        answer = one.transport.call(&addr, info(), LONG) => {
            assert!(matches!(answer, Err(TransportError::Unreachable { .. })), "{answer:?}");
        }
        () = refuse => {}
    }
}

/// Sends a GOAWAY with the last stream that it has processed.
#[tokio::test]
#[ignore = "real sockets"]
async fn a_request_that_an_end_goes_away_from_is_sent_again_or_unknown() {
    let (one, (listener, addr)) = (node(1), listen().await);
    let asked = AtomicUsize::new(0);
    let far = async {
        // Nothing on the first connection was processed. On the second one, the request may have
        // been.
        for looked_at in [false, true] {
            let mut far = accept(&listener).await;
            let stream = request(&mut far).await;
            asked.fetch_add(1, Ordering::Relaxed);
            let last = if looked_at { stream } else { 0 };
            far.write_all(&frame(GOAWAY, 0, &[last, 0])).await.unwrap();
        }
        std::future::pending::<()>().await;
    };
    tokio::select! {
        answer = one.transport.call(&addr, info(), LONG) => {
            assert!(matches!(answer, Err(TransportError::Lost { .. })), "{answer:?}");
            assert_eq!(asked.load(Ordering::Relaxed), 2, "how often it was sent");
        }
        () = far => {}
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_request_on_a_kept_connection_that_has_ended_gets_a_new_one() {
    let (one, (listener, addr)) = (node(1), listen().await);
    let until = tokio::time::Instant::now() + LONG;
    let (kept, mut far) = tokio::join!(one.transport.channel(&addr, until), accept(&listener));
    drop(kept.unwrap());
    far.shutdown().await.unwrap();
    // The client closes its end after reading that. A reset means the same.
    let _ = far.read_to_end(&mut Vec::new()).await;
    tokio::select! {
        answer = one.transport.call(&addr, info(), LONG) => panic!("{answer:?}"),
        _ = async { request(&mut accept(&listener).await).await } => {}
    }
}
