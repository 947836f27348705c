//! The effect of a protocol upgrade on open links.

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;

/// Two connected nodes, after the version has risen from 1 to 2 on the first.
async fn risen(newest_of_the_second: u32) -> (Node, Node) {
    let used = Arc::new(AtomicU32::new(1));
    let [one, mut two] = [(1, 2), (2, newest_of_the_second)].map(|(id, newest)| {
        let used = used.clone();
        altered(id, move |sent| pb::Hello {
            protocol: used.load(Ordering::Relaxed),
            newest,
            ..sent
        })
    });
    one.knows(1, &[&two]);
    one.open_lanes(&mut two).await;
    used.store(2, Ordering::Relaxed);
    one.knows(1, &[&two]);
    one.transport.send(vec![append(1, 2, 2, 1)]);
    (one, two)
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_link_stays_if_the_peer_speaks_the_new_version() {
    let (mut one, mut two) = risen(2).await;
    let next = two.events.recv().await.unwrap();
    assert!(matches!(next, Event::Messages(..)), "no new hello: {next:?}");
    assert!(one.events.try_recv().is_err(), "nothing was lost");
    assert_eq!(one.transport.member(2).unwrap().1.protocol, 2, "the next hello names it");
}

#[tokio::test]
#[ignore = "real sockets"]
async fn a_peer_that_does_not_speak_the_new_version_gets_nothing_more() {
    let (mut one, mut two) = risen(1).await;
    one.expect(Event::Refused(2, Refusal::Protocol { theirs: 2 })).await;
    assert!(two.events.try_recv().is_err());
}
