//! A handler for tests. It validates handshakes as a node would, and records every call.

use std::collections::BTreeSet;
use std::fmt;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::base::lock::lock;
use crate::base::pb;
use crate::transport::{Handler, Held, PROTOCOL, Peer, Peers, Refusal, SnapshotStream, convert};
use crate::types::{
    ClusterId, ConfState, Identity, Incarnation, Member, Membership, Message, Position, RaftId,
    Resume, SnapshotMeta,
};

/// Only a hang reaches this limit. It is above that of the suite, which names the broken rule.
const MAX_WAIT: Duration = super::DEADLINE.saturating_mul(2);

pub(crate) const CLUSTER: ClusterId = ClusterId::from_u128(0xc1);

/// A call of the handler.
#[derive(Debug, PartialEq)]
pub(crate) enum Event {
    Admitted(RaftId),
    Messages(RaftId, Vec<Message>),
    Unreachable(RaftId),
    Refused(RaftId, Refusal),
    Snapshot { from: RaftId, index: u64, body: Result<Vec<u8>, std::io::ErrorKind> },
    Resumed(Resume),
    Called(pb::Request),
}

#[derive(Clone)]
pub(crate) struct Recorder {
    pub(crate) raft_id: RaftId,
    pub(crate) cluster: ClusterId,
    pub(crate) incarnation: Incarnation,
    removed: Arc<Mutex<BTreeSet<RaftId>>>,
    /// Requests are never answered.
    pub(crate) hung: bool,
    /// Snapshots are refused.
    pub(crate) busy: bool,
    event: UnboundedSender<Event>,
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Recorder({})", self.raft_id)
    }
}

pub(crate) fn incarnation(raft_id: RaftId) -> Incarnation {
    Incarnation::from_u128(0x100 + u128::from(raft_id))
}

/// Creates a handler for the node with this raft id, and the receiver of its events.
pub(crate) fn recorder(raft_id: RaftId) -> (Recorder, UnboundedReceiver<Event>) {
    let (event, events) = unbounded_channel();
    let recorder = Recorder {
        raft_id,
        cluster: CLUSTER,
        incarnation: incarnation(raft_id),
        removed: Arc::default(),
        hung: false,
        busy: false,
        event,
    };
    (recorder, events)
}

/// The peers as the node `me` knows them.
pub(crate) fn peers(me: RaftId, others: &[(RaftId, &str)]) -> Peers {
    let peer = |&(raft_id, addr): &(RaftId, &str)| Peer {
        raft_id,
        node_id: raft_id * 10,
        incarnation: incarnation(raft_id),
        addr: addr.to_owned(),
    };
    Peers {
        cluster_id: CLUSTER,
        raft_id: me,
        identity: Identity {
            node_id: me * 10,
            incarnation: incarnation(me),
            cluster: Some((CLUSTER, me)),
            boot: 1,
        },
        addr: format!("n{me}:1"),
        others: others.iter().map(peer).collect(),
    }
}

/// An append with one entry of this many bytes.
pub(crate) fn append(from: RaftId, to: RaftId, index: u64, bytes: usize) -> Message {
    let entries = vec![pb::Entry { data: vec![7; bytes].into(), ..pb::Entry::default() }];
    message(pb::Message { msg_type: 3, from, to, index, entries, ..pb::Message::default() })
}

pub(crate) fn heartbeat(from: RaftId, to: RaftId, commit: u64) -> Message {
    message(pb::Message { msg_type: 8, from, to, commit, ..pb::Message::default() })
}

fn message(wire: pb::Message) -> Message {
    convert::from_wire(pb::Message { term: 1, ..wire }).expect("invariant: the message is valid")
}

pub(crate) fn snapshot(from: RaftId, to: RaftId, size: u64) -> Message {
    let conf_state = ConfState { voters: vec![from, to], ..ConfState::default() };
    let meta = SnapshotMeta {
        position: Position { index: 9, term: 1 },
        membership: Membership {
            cluster_id: CLUSTER,
            index: 5,
            conf_state,
            members: vec![Member {
                node_id: 10,
                raft_id: 1,
                incarnation: incarnation(1),
                addr: "h:1".to_owned(),
                metadata: Bytes::new(),
                learner_only: false,
            }],
            next_raft_id: 3,
            protocol: 1,
        },
        size,
        crc32: 1,
    };
    let snapshot = Some(meta.to_pb());
    message(pb::Message { msg_type: 7, from, to, snapshot, ..pb::Message::default() })
}

/// Waits for the next event that `pick` accepts, and drops the others. Panics after [`MAX_WAIT`].
pub(crate) async fn until<T>(
    events: &mut UnboundedReceiver<Event>,
    mut pick: impl FnMut(Event) -> Option<T>,
) -> T {
    let picked = async {
        loop {
            let event = events.recv().await.expect("the handler is alive");
            if let Some(found) = pick(event) {
                return found;
            }
        }
    };
    tokio::time::timeout(MAX_WAIT, picked).await.expect("the awaited event has not come")
}

/// Waits until `count` messages have arrived, and gives their `index` or `commit`.
#[cfg(test)]
pub(crate) async fn arrived(events: &mut UnboundedReceiver<Event>, count: usize) -> Vec<u64> {
    let mut seen = Vec::new();
    while seen.len() < count {
        let more = until(events, |event| match event {
            Event::Messages(_, messages) => Some(messages),
            _ => None,
        });
        seen.extend(more.await.iter().map(|m| m.inner.index.max(m.inner.commit)));
    }
    seen
}

impl Recorder {
    fn record(&self, event: Event) {
        let _ = self.event.send(event);
    }

    /// Refuses this member as removed from now on.
    pub(crate) fn remove(&self, raft_id: RaftId) {
        lock(&self.removed).insert(raft_id);
    }

    pub(crate) fn readmit(&self, raft_id: RaftId) {
        lock(&self.removed).remove(&raft_id);
    }

    /// The response to every request.
    pub(crate) fn response(&self) -> pb::Response {
        let done = pb::Done { index: self.raft_id, waits: None };
        pb::Response { kind: Some(pb::response::Kind::Done(done)) }
    }

    pub(crate) fn arc(self) -> Arc<dyn Handler> {
        Arc::new(self)
    }
}

#[async_trait]
impl Handler for Recorder {
    fn admit(&self, hello: &pb::Hello) -> Result<pb::Hello, Refusal> {
        if hello.protocol > PROTOCOL {
            return Err(Refusal::Protocol { theirs: hello.protocol });
        }
        if hello.cluster_id[..] != self.cluster.to_bytes() {
            let theirs = ClusterId::from_slice(&hello.cluster_id)
                .map_or_else(String::new, |c| c.to_string());
            return Err(Refusal::Cluster { ours: self.cluster.to_string(), theirs });
        }
        if hello.to != self.raft_id || hello.to_incarnation[..] != self.incarnation.to_bytes() {
            return Err(Refusal::Receiver("another data directory".to_owned()));
        }
        if lock(&self.removed).contains(&hello.from) {
            return Err(Refusal::Removed(hello.from_node));
        }
        if hello.from_incarnation[..] != incarnation(hello.from).to_bytes() {
            return Err(Refusal::Sender("an unknown data directory".to_owned()));
        }
        self.record(Event::Admitted(hello.from));
        Ok(pb::Hello {
            protocol: hello.protocol,
            newest: PROTOCOL,
            group: 0,
            cluster_id: Bytes::copy_from_slice(&self.cluster.to_bytes()),
            from: self.raft_id,
            to: hello.from,
            from_node: self.raft_id * 10,
            from_incarnation: Bytes::copy_from_slice(&self.incarnation.to_bytes()),
            to_incarnation: hello.from_incarnation.clone(),
            from_boot: 1,
            from_addr: String::new(),
        })
    }

    fn messages(&self, from: RaftId, messages: Vec<Message>) {
        self.record(Event::Messages(from, messages));
    }

    fn unreachable(&self, peer: RaftId) {
        self.record(Event::Unreachable(peer));
    }

    fn refused(&self, peer: RaftId, refusal: Refusal) {
        self.record(Event::Refused(peer, refusal));
    }

    async fn snapshot(
        &self,
        from: RaftId,
        message: Message,
        mut body: SnapshotStream,
    ) -> Result<(), Refusal> {
        if self.busy {
            return Err(Refusal::Busy("no room".to_owned()));
        }
        if message.resume != Resume::default() {
            self.record(Event::Resumed(message.resume));
        }
        let index = message.snapshot.map_or(0, |meta| meta.position.index);
        let mut bytes = Vec::new();
        while let Some(chunk) = body.next().await {
            match chunk {
                Ok(chunk) => bytes.extend_from_slice(&chunk),
                Err(error) => {
                    self.record(Event::Snapshot { from, index, body: Err(error.kind()) });
                    return Err(Refusal::Malformed(error.to_string()));
                }
            }
        }
        self.record(Event::Snapshot { from, index, body: Ok(bytes) });
        Ok(())
    }

    /// Reports `file` as the number of bytes already received, so that a test can choose the
    /// offset.
    fn snapshot_held(&self, from: RaftId, file: u64) -> Result<Held, Refusal> {
        if self.busy {
            return Err(Refusal::Busy("no room".to_owned()));
        }
        Ok(Held { bytes: file, crc32: from as u32 })
    }

    async fn call(&self, request: pb::Request) -> pb::Response {
        self.record(Event::Called(request));
        if self.hung {
            pending::<()>().await;
        }
        self.response()
    }
}
