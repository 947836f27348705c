//! Messages between peers: order, lanes, bounds, outages, refusals.

use tokio::io::{copy, copy_bidirectional};
use tokio::sync::watch;
use tokio::time::timeout;

use super::*;
use crate::transport::recorder::CLUSTER;
use crate::types::{ClusterId, Incarnation};

/// Waits until both lanes of node 1 have connected. Each sends at most two hellos.
async fn both_lanes(node: &mut Node) {
    for _ in 0..3 {
        node.expect(Event::Admitted(1)).await;
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn messages_arrive_in_order_and_large_queues_in_pieces() {
    let (one, mut two) = pair();
    let sizes = [1, 100, 70_000, 900_000];
    let messages = (1..=200).map(|i| append(1, 2, i, sizes[i as usize % 4])).collect();
    one.transport.send(messages);
    one.transport.send((201..=300).map(|i| append(1, 2, i, 5)).collect());
    assert_eq!(arrived(&mut two.events, 300).await, (1..=300).collect::<Vec<_>>());
}

#[tokio::test]
#[ignore = "real sockets"]
async fn both_directions_work_at_once() {
    let (mut one, mut two) = pair();
    two.transport.set_peers(peers(2, &[(1, &one.addr)]));
    one.transport.send((1..=50).map(|i| append(1, 2, i, 1)).collect());
    two.transport.send((1..=50).map(|i| heartbeat(2, 1, i)).collect());
    assert_eq!(arrived(&mut two.events, 50).await, (1..=50).collect::<Vec<_>>());
    assert_eq!(arrived(&mut one.events, 50).await, (1..=50).collect::<Vec<_>>());
}

#[tokio::test]
#[ignore = "real sockets"]
async fn an_outage_is_told_once_and_order_holds_behind_it() {
    let (mut one, mut two) = pair();
    one.transport.send((1..=10).map(|i| append(1, 2, i, 1)).collect());
    assert_eq!(arrived(&mut two.events, 10).await.len(), 10);
    two.transport.close().await;
    one.expect(Event::Unreachable(2)).await;
    one.transport.send((11..=20).map(|i| append(1, 2, i, 1)).collect());

    let mut back = node_at(&two.addr, 2, GrpcOptions::default(), Recorder::arc);
    // Both lanes are there again; what was sent before may have been dropped.
    both_lanes(&mut back).await;
    one.transport.send((21..=1020).map(|i| append(1, 2, i, 1)).collect());
    let mut seen = Vec::new();
    while seen.last() != Some(&1020) {
        seen.extend(arrived(&mut back.events, 1).await);
    }
    assert!(seen.is_sorted(), "{seen:?}");
    assert!(seen.ends_with(&(21..=1020).collect::<Vec<_>>()));
    assert!(one.events.is_empty(), "the first outage was told once");
    back.transport.close().await;
    one.expect(Event::Unreachable(2)).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_peer_that_connects_to_us_is_tried_at_once() {
    let day = Duration::from_secs(86_400);
    let options = GrpcOptions { backoff_min: day, backoff_max: day, ..GrpcOptions::default() };
    let mut one = node_with(1, options, |_| {});
    let (_, addr) = listen().await;
    one.transport.set_peers(peers(1, &[(2, &addr)]));
    one.expect(Event::Unreachable(2)).await;

    let mut two = node_at(&addr, 2, GrpcOptions::default(), Recorder::arc);
    two.transport.set_peers(peers(2, &[(1, &one.addr)]));
    // With a backoff of a day, only a connection from node 2 makes node 1 retry.
    two.expect(Event::Admitted(1)).await;
}

/// If a process restarts at another IP address, nothing at the old one closes the connection.
#[tokio::test]
#[ignore = "real sockets"]
async fn a_lane_begins_anew_when_a_newer_start_of_the_peer_connects() {
    let [connect_timeout, handshake_timeout, keepalive_interval] = [LONG * 1000; 3];
    let options =
        GrpcOptions { connect_timeout, handshake_timeout, keepalive_interval, ..patient() };
    let one = node_with(1, options, |_| {});
    // It takes connections and never answers.
    let (silent, addr) = listen().await;
    one.transport.set_peers(peers(1, &[(2, &addr)]));
    let two = node(2);
    let mut held = Vec::new();
    for boot in 1..=3 {
        for _lane in 0..2 {
            let dialled = timeout(Duration::from_secs(30), silent.accept()).await;
            held.push(dialled.unwrap_or_else(|_| panic!("start {boot} changes nothing")).unwrap());
        }
        let mut known = peers(2, &[(1, &one.addr)]);
        known.identity.boot = boot;
        two.transport.set_peers(known);
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_lane_to_the_newest_start_of_a_peer_stays() {
    let (mut one, mut two) = pair();
    one.open_lanes(&mut two).await;
    // A second transport connects as the same boot of node 2. Calling `set_peers` on `two` instead
    // would check its open streams again, which looks like a new hello.
    let speaks = node(2);
    speaks.transport.set_peers(peers(2, &[(1, &one.addr)]));
    speaks.transport.send(vec![append(2, 1, 1, 1), heartbeat(2, 1, 2)]);
    arrived(&mut one.events, 2).await;
    one.transport.send(vec![append(1, 2, 3, 1), heartbeat(1, 2, 4)]);
    for _lane in 0..2 {
        assert!(matches!(two.events.recv().await, Some(Event::Messages(..))), "no new hello");
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn an_overflow_is_told_once_and_the_rest_arrives() {
    let options = GrpcOptions { outbox_bytes: 10_000, ..GrpcOptions::default() };
    let (mut one, mut two) = pair_with(options, patient());
    one.transport.send((1..=100).map(|i| append(1, 2, i, 1000)).collect());
    one.expect(Event::Unreachable(2)).await;
    assert_eq!(arrived(&mut two.events, 9).await, (1..=9).collect::<Vec<_>>());
    one.deliver(&mut two, 101).await;
    assert!(one.events.is_empty(), "told once");
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_message_over_the_limit_is_told_and_others_go_on() {
    let options = GrpcOptions { message_size: 100_000, ..GrpcOptions::default() };
    let (mut one, mut two) = pair_with(options, patient());
    one.transport.send([(1, 10), (2, 200_000), (3, 10)].map(|(i, n)| append(1, 2, i, n)).into());
    assert_eq!(arrived(&mut two.events, 2).await, [1, 3]);
    one.expect(Event::Unreachable(2)).await;
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_message_to_nobody_is_told() {
    let mut one = node(1);
    one.transport.send(vec![append(1, 7, 1, 1), append(1, 7, 2, 1)]);
    one.expect(Event::Unreachable(7)).await;
    assert!(one.events.is_empty());
}

#[tokio::test]
#[ignore = "real sockets"]
async fn refusals_arrive_typed() {
    const OTHER: ClusterId = ClusterId::from_u128(9);
    let other_cluster = Refusal::Cluster { ours: OTHER.to_string(), theirs: CLUSTER.to_string() };
    let other_directory = Refusal::Receiver("another data directory".to_owned());
    type Change = fn(&mut Recorder);
    let cases: [(Change, Refusal); 3] = [
        (|r| r.cluster = OTHER, other_cluster),
        (|r| r.incarnation = Incarnation::from_u128(5), other_directory),
        (|r| r.remove(1), Refusal::Removed(10)),
    ];
    for (adjust, expected) in cases {
        let mut two = node_with(2, GrpcOptions::default(), adjust);
        let mut one = node(1);
        one.knows(1, &[&two]);
        one.transport.send(vec![append(1, 2, 1, 1)]);
        assert_eq!(one.events.recv().await, Some(Event::Refused(2, expected)));
        one.expect(Event::Unreachable(2)).await;
        one.transport.close().await;
        assert!(two.events.try_recv().is_err(), "nothing reached the node that refused");
    }
}

/// Its streams were opened before its removal, and its log may not contain the removal.
#[tokio::test]
#[ignore = "real sockets"]
async fn one_that_is_removed_while_it_is_connected_is_told_so_and_need_not_speak() {
    let (mut one, mut two) = pair();
    one.deliver(&mut two, 1).await;
    // A member keeps its streams.
    two.transport.set_peers(peers(2, &[(1, &one.addr)]));
    one.deliver(&mut two, 2).await;
    two.handler.remove(1);
    two.transport.set_peers(peers(2, &[]));
    let first = until(&mut one.events, |e| matches!(e, Event::Refused(..)).then_some(e)).await;
    assert_eq!(first, Event::Refused(2, Refusal::Removed(10)));
}

/// The peer admits this node, but responds with the identity of another data directory.
#[tokio::test]
#[ignore = "real sockets"]
async fn nothing_is_sent_to_an_impostor() {
    let mut two = altered(2, |sent| pb::Hello { from_incarnation: vec![1; 16].into(), ..sent });
    let mut one = node(1);
    one.knows(1, &[&two]);
    one.transport.send(vec![append(1, 2, 1, 1)]);
    let event = one.events.recv().await.unwrap();
    assert!(matches!(event, Event::Refused(2, Refusal::Receiver(_))), "{event:?}");
    one.transport.close().await;
    two.transport.close().await;
    two.drain().into_iter().for_each(|event| assert_eq!(event, Event::Admitted(1)));
}

#[tokio::test]
#[ignore = "real sockets"]
async fn unchanged_peers_keep_their_connections() {
    let (one, mut two) = pair();
    let mut three = node(3);
    one.open_lanes(&mut two).await;
    one.knows(1, &[&two, &three]);
    one.transport.send(vec![append(1, 2, 1, 1), append(1, 3, 2, 1)]);
    assert_eq!(arrived(&mut three.events, 1).await, [2]);
    assert!(matches!(two.events.recv().await, Some(Event::Messages(..))), "no new hello");
    // Gone from the peers: the streams end, and nothing goes there any more.
    one.transport.set_peers(peers(1, &[(3, &three.addr)]));
    one.transport.send(vec![append(1, 2, 3, 1), append(1, 3, 4, 1)]);
    assert_eq!(arrived(&mut three.events, 1).await, [4]);
    assert!(two.events.is_empty());
}

/// Stops reading from the client after half a megabyte, which only the bulk lane sends.
async fn clog(near: TcpStream, far: TcpStream, stuck: watch::Sender<bool>) -> std::io::Result<()> {
    let ((from, mut back), (mut answers, mut to)) = (near.into_split(), far.into_split());
    tokio::spawn(async move { copy(&mut answers, &mut back).await });
    let mut from = from.take(500_000);
    if copy(&mut from, &mut to).await? == 500_000 {
        stuck.send_replace(true);
        stuck.closed().await;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_stuck_bulk_lane_does_not_delay_heartbeats() {
    for bare_lanes in [false, true] {
        let one =
            node_with(1, GrpcOptions { bare_lanes, keepalive_timeout: LONG, ..patient() }, |_| {});
        let (mut two, (stuck, mut is_stuck)) = (node(2), watch::channel(false));
        let addr = proxy(&two, move |near, far| clog(near, far, stuck.clone())).await;
        one.transport.set_peers(peers(1, &[(2, &addr)]));
        // Far more than every window and socket buffer on the way.
        one.transport.send((1..=200).map(|i| append(1, 2, i, 900_000)).collect());
        is_stuck.changed().await.unwrap();
        for i in 1001..=1100 {
            one.transport.send(vec![heartbeat(1, 2, i)]);
            assert_eq!(arrived(&mut two.events, 1).await, [i]);
        }
    }
}

#[tokio::test]
#[ignore = "real sockets"]
async fn close_ends_everything_and_frees_the_port() {
    let (mut one, mut two) = pair();
    one.deliver(&mut two, 1).await;
    two.transport.close().await;
    one.expect(Event::Unreachable(2)).await;
    let options = GrpcOptions { reuseaddr: true, ..GrpcOptions::default() };
    node_at(&two.addr, 2, options, Recorder::arc).transport.close().await;
    one.transport.close().await;
    one.transport.close().await;
    assert!(one.transport.start(recorder(1).0.arc()).is_err(), "it has no listener any more");
}

/// Relays a connection until it is frozen: then it stays open and carries nothing.
async fn freeze(
    mut near: TcpStream,
    mut far: TcpStream,
    mut frozen: watch::Receiver<bool>,
) -> std::io::Result<()> {
    tokio::select! {
        copied = copy_bidirectional(&mut near, &mut far) => return copied.map(drop),
        _ = frozen.wait_for(|frozen| *frozen) => {}
    }
    std::future::pending().await
}

/// A keep-alive interval that would overflow the clock.
#[tokio::test]
#[ignore = "real sockets"]
async fn a_keepalive_without_end_stops_nobody() {
    let (keepalive_interval, keepalive_timeout) = (Duration::MAX, Duration::MAX);
    let options = GrpcOptions { keepalive_interval, keepalive_timeout, ..GrpcOptions::default() };
    let (one, mut two) = pair_with(options.clone(), options);
    timeout(LONG, one.deliver(&mut two, 1)).await.unwrap();
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_peer_that_falls_silent_is_noticed_and_found_again() {
    let [keepalive_interval, keepalive_timeout] = [300, 700].map(Duration::from_millis);
    let options = GrpcOptions { keepalive_interval, keepalive_timeout, ..patient() };
    let mut one = node_with(1, options, |_| {});
    let mut two = node(2);
    let (switch, frozen) = watch::channel(false);
    let addr = proxy(&two, move |near, far| freeze(near, far, frozen.clone())).await;
    one.transport.set_peers(peers(1, &[(2, &addr)]));
    one.open_lanes(&mut two).await;
    switch.send_replace(true);
    one.expect(Event::Unreachable(2)).await;
    switch.send_replace(false);
    both_lanes(&mut two).await;
    one.transport.send(vec![append(1, 2, 2, 1)]);
    assert_eq!(arrived(&mut two.events, 1).await.last(), Some(&2));
}
