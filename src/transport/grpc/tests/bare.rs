//! Lanes change to bare frames where they can, and stay with gRPC where they cannot.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::super::frames::{Frames, OPENING};
use super::*;

/// What a proxy does with bare frames.
#[derive(Clone, Copy, Debug)]
enum Way {
    Passes,
    HangsUp,
    Swallows,
    /// The hello arrives, and ends the gRPC stream. No answer comes back.
    DropsAnswers,
}

/// Relays a connection, and counts the bytes of bare frames that it has passed on.
async fn relay(
    near: TcpStream,
    far: TcpStream,
    way: Way,
    bare: Arc<AtomicUsize>,
) -> io::Result<()> {
    let mut bytes = [0; 4096];
    near.peek(&mut bytes).await?;
    let is_bare = bytes[0] == OPENING;
    match (is_bare, way) {
        (true, Way::HangsUp) => return Ok(()),
        (true, Way::Swallows) => return std::future::pending().await,
        (true, Way::Passes | Way::DropsAnswers) | (false, _) => {}
    }
    let (mut from, mut back) = near.into_split();
    let (mut answers, mut far) = far.into_split();
    if !(is_bare && matches!(way, Way::DropsAnswers)) {
        tokio::spawn(async move { tokio::io::copy(&mut answers, &mut back).await });
    }
    while let count @ 1.. = from.read(&mut bytes).await? {
        bare.fetch_add(if is_bare { count } else { 0 }, Ordering::SeqCst);
        far.write_all(&bytes[..count]).await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_lane_is_bare_only_if_both_ends_and_the_way_allow_it() {
    for (sender, receiver, way, expected) in [
        (true, true, Way::Passes, true),
        (false, true, Way::Passes, false),
        (true, false, Way::Passes, false),
        (true, true, Way::HangsUp, false),
        (true, true, Way::Swallows, false),
    ] {
        let base = if expected { patient() } else { GrpcOptions::default() };
        let options = |bare_lanes| GrpcOptions { bare_lanes, ..base.clone() };
        let one = node_with(1, options(sender), |_| {});
        let mut two = node_with(2, options(receiver), |_| {});
        let bare = Arc::<AtomicUsize>::default();
        let counter = bare.clone();
        let addr = proxy(&two, move |near, far| relay(near, far, way, counter.clone())).await;
        one.transport.set_peers(peers(1, &[(2, &addr)]));
        one.transport.send((0..3).map(|index| append(1, 2, index, 100_000)).collect());
        assert_eq!(arrived(&mut two.events, 3).await, [0, 1, 2]);
        let is_bare = bare.load(Ordering::SeqCst) > 300_000;
        assert_eq!(is_bare, expected, "{sender}, {receiver}, {way:?}");
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_bare_lane_refuses_what_a_stream_refuses() {
    let two = node(2);
    let hello = batch(Some(hello()), &[]);
    let from = |id| batch(None, &[&convert::to_wire(append(id, 2, 1, 1))]);
    for (batches, reason) in [
        (vec![], "no hello within"),
        (vec![from(1)], "without a hello"),
        (vec![hello.clone(), hello.clone()], "a second hello"),
        (vec![hello, from(3)], "a message 3 -> 2"),
    ] {
        let io = TcpStream::connect(&two.addr).await.unwrap();
        let mut frames = Frames::dialled(io, GrpcOptions::default().accepted_keepalive());
        batches.iter().for_each(|batch| frames.push(batch.clone()));
        let status = loop {
            if let Err(status) = frames.receive::<pb::Welcome>().await {
                break status;
            }
        };
        assert_malformed(&status, reason);
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn if_a_try_ends_the_stream_the_next_connection_makes_none() {
    let (mut one, mut two) = (node_with(1, GrpcOptions::default(), |_| {}), node(2));
    let addr = proxy(&two, |near, far| relay(near, far, Way::DropsAnswers, Arc::default())).await;
    one.transport.set_peers(peers(1, &[(2, &addr)]));
    for _ in 0..10 {
        one.transport.send(vec![append(1, 2, 7, 1)]);
        tokio::select! {
            _ = arrived(&mut two.events, 1) => return,
            () = one.expect(Event::Unreachable(2)) => {}
        }
    }
    panic!("every connection breaks");
}
