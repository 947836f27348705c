//! The effect of a protocol upgrade on open links.

use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;

use super::*;
use crate::pb;
use crate::transport::recorder::{append, arrived, heartbeat, until};
use crate::transport::{Handler, Peer, Peers, Refusal, SnapshotStream};
use crate::types::Message;

/// A node of a release that speaks versions up to `newest`, in a cluster that uses `used`.
struct Release {
    recorder: Recorder,
    used: Arc<AtomicU32>,
    newest: u32,
}

#[async_trait]
impl Handler for Release {
    fn admit(&self, hello: &pb::Hello) -> Result<pb::Hello, Refusal> {
        if hello.protocol > self.newest {
            return Err(Refusal::Protocol { theirs: hello.protocol });
        }
        Ok(pb::Hello { newest: self.newest, ..self.recorder.admit(hello)? })
    }

    fn hello(&self, peers: &Peers, to: &Peer) -> pb::Hello {
        pb::Hello { protocol: self.used.load(Ordering::Relaxed), ..peers.hello(to) }
    }

    fn messages(&self, from: RaftId, messages: Vec<Message>) {
        self.recorder.messages(from, messages);
    }

    fn unreachable(&self, peer: RaftId) {
        self.recorder.unreachable(peer);
    }

    fn refused(&self, peer: RaftId, refusal: Refusal) {
        self.recorder.refused(peer, refusal);
    }

    async fn snapshot(
        &self,
        from: RaftId,
        m: Message,
        body: SnapshotStream,
    ) -> Result<(), Refusal> {
        self.recorder.snapshot(from, m, body).await
    }

    async fn call(&self, request: pb::Request) -> pb::Response {
        self.recorder.call(request).await
    }
}

fn release(raft_id: RaftId, used: &Arc<AtomicU32>, newest: u32) -> Node {
    let transport = GrpcTransport::bind("127.0.0.1:0".parse().unwrap(), patient()).unwrap();
    let (recorder, events) = recorder(raft_id);
    transport.start(Arc::new(Release { recorder, used: used.clone(), newest })).unwrap();
    Node { addr: transport.local_addr().unwrap().to_string(), transport, events }
}

/// Two connected nodes, after the version has risen from 1 to 2 on the first.
async fn risen(newest_of_the_second: u32) -> (Node, Node) {
    let used = Arc::new(AtomicU32::new(1));
    let (one, mut two) = (release(1, &used, 2), release(2, &used, newest_of_the_second));
    one.knows(1, &[&two]);
    one.transport.send(vec![append(1, 2, 1, 1), heartbeat(1, 2, 1)]);
    arrived(&mut two.events, 2).await;
    used.store(2, Ordering::Relaxed);
    one.knows(1, &[&two]);
    one.transport.send(vec![append(1, 2, 2, 1)]);
    (one, two)
}

#[tokio::test]
async fn a_link_stays_if_the_peer_speaks_the_new_version() {
    let (mut one, mut two) = risen(2).await;
    let next = two.events.recv().await.unwrap();
    assert!(matches!(next, Event::Messages(..)), "no new hello: {next:?}");
    assert!(one.events.try_recv().is_err(), "nothing was lost");
    assert_eq!(one.transport.member(2).unwrap().1.protocol, 2, "the next hello names it");
}

#[tokio::test]
async fn a_peer_that_does_not_speak_the_new_version_gets_nothing_more() {
    let (mut one, mut two) = risen(1).await;
    let refusal = Event::Refused(2, Refusal::Protocol { theirs: 2 });
    until(&mut one.events, |told| (told == refusal).then_some(())).await;
    assert!(two.events.try_recv().is_err());
}
