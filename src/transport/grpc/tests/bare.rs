//! Lanes change to bare frames where they can, and stay with gRPC where they cannot.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::super::frames::{Frames, OPENING};
use super::super::status::refusal;
use super::*;
use crate::pb;
use crate::transport::recorder::{append, arrived, until};
use crate::transport::{Refusal, convert};

/// What a proxy does with bare frames.
#[derive(Clone, Copy, Debug)]
enum Way {
    Passes,
    HangsUp,
    Swallows,
    /// The hello arrives, and ends the gRPC stream. No answer comes back.
    DropsAnswers,
}

/// Its address, and how many bytes of bare frames it has passed on.
async fn proxy(to: String, way: Way) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (addr, bare) = (listener.local_addr().unwrap().to_string(), Arc::<AtomicUsize>::default());
    let counter = bare.clone();
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(relay(near, to.clone(), way, counter.clone()));
        }
    });
    (addr, bare)
}

async fn relay(
    near: TcpStream,
    to: String,
    way: Way,
    bare: Arc<AtomicUsize>,
) -> std::io::Result<()> {
    let mut bytes = [0; 4096];
    near.peek(&mut bytes).await?;
    let is_bare = bytes[0] == OPENING;
    match (is_bare, way) {
        (true, Way::HangsUp) => return Ok(()),
        (true, Way::Swallows) => return std::future::pending().await,
        (true, Way::Passes | Way::DropsAnswers) | (false, _) => {}
    }
    let (mut from, mut back) = near.into_split();
    let (mut answers, mut far) = TcpStream::connect(to).await?.into_split();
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
        let (addr, bare) = proxy(two.addr.clone(), way).await;
        one.transport.set_peers(peers(1, &[(2, &addr)]));
        one.transport.send((0..3).map(|index| append(1, 2, index, 100_000)).collect());
        assert_eq!(arrived(&mut two.events, 3).await, [0, 1, 2]);
        assert_eq!(
            bare.load(Ordering::SeqCst) > 300_000,
            expected,
            "{sender}, {receiver}, {way:?}"
        );
    }
}

#[tokio::test]
async fn a_bare_lane_refuses_what_a_stream_refuses() {
    let two = node(2);
    let peers = peers(1, &[(2, &two.addr)]);
    let hello = pb::Batch { hello: Some(peers.hello(&peers.others[0])), ..Default::default() };
    let from = |id| pb::Batch {
        messages: vec![convert::to_wire(append(id, 2, 1, 1))],
        ..Default::default()
    };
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
        assert!(
            matches!(refusal(&status), Some(Refusal::Malformed(text)) if text.contains(reason)),
            "{status}"
        );
    }
}

#[tokio::test]
async fn if_a_try_ends_the_stream_the_next_connection_makes_none() {
    let (mut one, mut two) = (node_with(1, GrpcOptions::default(), |_| {}), node(2));
    let (addr, _) = proxy(two.addr.clone(), Way::DropsAnswers).await;
    one.transport.set_peers(peers(1, &[(2, &addr)]));
    for _ in 0..10 {
        one.transport.send(vec![append(1, 2, 7, 1)]);
        tokio::select! {
            _ = arrived(&mut two.events, 1) => return,
            () = until(&mut one.events, |t| matches!(t, Event::Unreachable(_)).then_some(())) => {}
        }
    }
    panic!("every connection breaks");
}
