//! The fixtures that the tests of the driver share: a member of a cluster, and its transport.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt, stream};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::data_dir::{Opened, Storage};
use super::replica_handle::ReplicaHandle;
use super::snapshot_transfer::Snapshotter;
use crate::base::lock::lock;
use crate::base::pb;
use crate::config::Config;
use crate::consensus::replica::input::Input;
use crate::runtime::cluster::bootstrap::decide::record;
use crate::storage::log::memory::MemoryLog;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::transport::{Handler, Held, Peers, Refusal, SnapshotStream, Transport, TransportError};
use crate::types::{
    ClusterId, ConfState, Identity, Incarnation, Index, Member, Membership, Message, RaftId,
};

pub(crate) const CLUSTER: ClusterId = ClusterId::from_u128(9);

/// A membership of these voters.
pub(crate) fn membership(index: Index, voters: &[RaftId]) -> Membership {
    let conf_state = ConfState { voters: voters.to_vec(), ..ConfState::default() };
    let members = voters.iter().copied().map(Member::numbered).collect();
    let next_raft_id = voters.iter().max().unwrap() + 1;
    Membership { cluster_id: CLUSTER, index, conf_state, members, next_raft_id, protocol: 1 }
}

impl ReplicaHandle {
    /// Makes this the group of node 1, at its fourth start.
    pub(crate) fn joined(self, membership: Membership) -> Arc<Self> {
        let (incarnation, cluster) = (Incarnation::from_u128(1), Some((CLUSTER, 1)));
        let identity = Identity { node_id: 1, incarnation, cluster, boot: 4 };
        self.host.set_identity(identity, Some(membership));
        Arc::new(self)
    }

    /// Takes everything that was posted to the inbox.
    pub(crate) fn posted(&self) -> Input {
        let mut input = Input::default();
        self.inbox.take(&mut input);
        input
    }
}

pub(crate) fn replica(config: Config) -> Arc<ReplicaHandle> {
    Arc::new(ReplicaHandle::for_tests(config))
}

/// Opens the data directory of node 1.
pub(crate) fn opened(log: &MemoryLog, snapshots: &SnapshotDir) -> Opened {
    let (log, snapshots) = (Box::new(log.clone()), snapshots.clone());
    Opened::open(Storage { log, snapshots, dir: "/data".into() }, 1).unwrap()
}

/// The bootstrap record of this many voters, with this directory as node 1.
pub(crate) fn bootstrap_record(opened: &Opened, voters: u64) -> Membership {
    let others = (2..=voters).map(|id| (id, Incarnation::from_u128(id.into()), "n:1"));
    record(CLUSTER, 2, others.chain([(1, opened.identity.incarnation, "n1:1")]))
}

/// What a [`FakeTransport`] does with a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Wire {
    #[default]
    Takes,
    /// Takes it after [`FakeTransport::proceed`] is notified.
    Waits,
    Refuses,
    Panics,
    /// Does not even accept a connection.
    Hangs,
    /// Breaks after this many chunks.
    Cuts(usize),
    /// Flips a bit in each chunk, and breaks after this many, if given.
    Flips(Option<usize>),
    /// Loses the request for the resume offset.
    LosesOffset,
}

/// Records what is sent. It responds to no request.
#[derive(Debug, Default)]
pub(crate) struct FakeTransport {
    pub(crate) wire: Mutex<Wire>,
    /// Gets the snapshots, as from raft id 2.
    pub(crate) receiver: Option<Arc<Snapshotter>>,
    pub(crate) proceed: Notify,
    pub(crate) sent: Mutex<Vec<(Instant, Message)>>,
    /// The message of each transfer that has begun.
    pub(crate) offers: Mutex<Vec<Message>>,
    /// The chunks of all transfers, if there is no receiver.
    pub(crate) chunks: Mutex<Vec<io::Result<Vec<u8>>>>,
}

impl FakeTransport {
    pub(crate) fn new(wire: Wire) -> Self {
        Self { wire: wire.into(), ..Self::default() }
    }

    fn wire(&self) -> Wire {
        *lock(&self.wire)
    }
}

fn lost() -> TransportError {
    TransportError::Lost { addr: "a:1".to_owned(), reason: "cut".to_owned() }
}

#[async_trait]
impl Transport for FakeTransport {
    fn start(&self, _handler: Arc<dyn Handler>) -> io::Result<()> {
        Ok(())
    }

    fn set_peers(&self, _peers: Peers) {}

    fn send(&self, messages: Vec<Message>) {
        lock(&self.sent).extend(messages.into_iter().map(|message| (Instant::now(), message)));
    }

    async fn snapshot_held(&self, _to: RaftId, file: u64) -> Result<Held, TransportError> {
        if self.wire() == Wire::LosesOffset {
            return Err(lost());
        }
        Ok(self.receiver.as_ref().map_or(Ok(Held::default()), |to| to.held(2, file))?)
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        lock(&self.offers).push(message.clone());
        let (mut cut, mut flip) = (None, 0);
        match self.wire() {
            Wire::Takes | Wire::LosesOffset => {}
            Wire::Waits => self.proceed.notified().await,
            Wire::Refuses => return Err(Refusal::Busy("full".to_owned()).into()),
            Wire::Panics => panic!("transport"),
            Wire::Hangs => std::future::pending().await,
            Wire::Cuts(chunks) => cut = Some(chunks),
            Wire::Flips(chunks) => (cut, flip) = (chunks, 1),
        }
        let body = body.take(cut.unwrap_or(usize::MAX)).map(move |chunk| {
            let mut bytes = chunk?.to_vec();
            bytes[0] ^= flip;
            Ok(bytes)
        });
        let body =
            body.chain(stream::iter(cut.map(|_| Err(io::ErrorKind::ConnectionReset.into()))));
        if let Some(to) = &self.receiver {
            return Ok(to
                .receive(2, message, body.map(|chunk| chunk.map(Into::into)).boxed())
                .await?);
        }
        let chunks: Vec<io::Result<_>> = body.collect().await;
        let is_whole = chunks.iter().all(Result::is_ok);
        lock(&self.chunks).extend(chunks);
        is_whole.then_some(()).ok_or_else(lost)
    }

    async fn reach(&self, _addr: &str, _timeout: Duration) -> Result<(), TransportError> {
        if self.wire() == Wire::Hangs { std::future::pending().await } else { Ok(()) }
    }

    async fn call(
        &self,
        _: &str,
        _: pb::Request,
        _: Duration,
    ) -> Result<pb::Response, TransportError> {
        std::future::pending().await
    }

    async fn close(&self) {}
}
