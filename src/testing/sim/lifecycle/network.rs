//! The network in memory, with a name that resolves to all machines, and a digest of the traffic.

use std::hash::{Hash, Hasher};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use prost::Message as _;

use crate::base::lock::lock;
use crate::base::pb;
use crate::base::system;
use crate::transport::memory::{MemoryNetwork, MemoryTransport};
use crate::transport::{Handler, Held, Peers, Refusal, SnapshotStream, Transport, TransportError};
use crate::types::{Message, RaftId};

/// The name that resolves to all machines.
pub(super) const NAME: &str = "all:1";

/// What happens to the requests of one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hindrance {
    /// Its peers refuse them, as with a wrong certificate.
    Refused,
    /// Each look-up takes five seconds.
    SlowResolver,
    /// None is answered.
    Silence,
}

#[derive(Clone, Debug)]
pub(super) struct Network {
    pub(super) links: MemoryNetwork,
    /// The addresses behind [`NAME`].
    pub(super) records: Arc<Mutex<Vec<String>>>,
    /// The address of a machine, and its hindrance.
    pub(super) hindered: Arc<Mutex<Option<(String, Hindrance)>>>,
    /// While set, every transfer of a snapshot fails, so that a replica stays behind.
    pub(super) drops_snapshots: Arc<Mutex<bool>>,
    digest: Arc<Mutex<u64>>,
    /// The bytes that groups other than group 0 have sent.
    #[cfg_attr(not(feature = "groups"), expect(dead_code))]
    bundled: Arc<Mutex<usize>>,
}

impl Network {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            links: MemoryNetwork::new(seed),
            records: Arc::default(),
            hindered: Arc::default(),
            drops_snapshots: Arc::default(),
            digest: Arc::default(),
            bundled: Arc::default(),
        }
    }

    pub(super) fn endpoint(&self, addr: &str) -> Arc<dyn Transport> {
        Arc::new(Endpoint {
            inner: self.links.endpoint(addr),
            addr: addr.to_owned(),
            network: self.clone(),
        })
    }

    pub(super) fn digest(&self) -> u64 {
        *lock(&self.digest)
    }

    #[cfg(feature = "groups")]
    pub(super) fn bundled_bytes(&self) -> usize {
        *lock(&self.bundled)
    }

    fn record(&self, traffic: impl Hash) {
        let mut digest = lock(&self.digest);
        let mut hasher = fnv::FnvHasher::with_key(*digest);
        (system::wall_clock(), traffic).hash(&mut hasher);
        *digest = hasher.finish();
    }
}

#[derive(Debug)]
struct Endpoint {
    inner: MemoryTransport,
    addr: String,
    network: Network,
}

impl Endpoint {
    fn hindrance(&self) -> Option<Hindrance> {
        let hindered = lock(&self.network.hindered);
        hindered.as_ref().filter(|(addr, _)| *addr == self.addr).map(|(_, hindrance)| *hindrance)
    }
}

#[async_trait]
impl Transport for Endpoint {
    fn start(&self, handler: Arc<dyn Handler>) -> io::Result<()> {
        self.inner.start(handler)
    }

    fn set_peers(&self, peers: Peers) {
        self.inner.set_peers(peers);
    }

    fn send(&self, messages: Vec<Message>) {
        for Message { inner: m, .. } in &messages {
            self.network.record((m.from, m.to, m.term, m.index, m.commit, m.entries.len()));
        }
        #[cfg(feature = "groups")]
        for bundle in messages.iter().filter(|m| crate::consensus::multi_raft::bundle::is_bundle(m))
        {
            self.network.record(bundle.inner.context.len());
            *lock(&self.network.bundled) += bundle.inner.context.len();
        }
        self.inner.send(messages);
    }

    async fn send_snapshot(&self, m: Message, body: SnapshotStream) -> Result<(), TransportError> {
        if *lock(&self.network.drops_snapshots) {
            return Err(TransportError::Unreachable {
                addr: String::new(),
                reason: "closed".into(),
            });
        }
        self.inner.send_snapshot(m, body).await
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        self.inner.snapshot_held(to, file).await
    }

    async fn places(&self, addr: &str) -> Vec<String> {
        if self.hindrance() == Some(Hindrance::SlowResolver) {
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        let records = lock(&self.network.records).clone();
        if addr == NAME && !records.is_empty() { records } else { vec![addr.to_owned()] }
    }

    fn has_common_names(&self) -> bool {
        true
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<pb::Response, TransportError> {
        self.network.record((addr, request.encode_to_vec()));
        match self.hindrance() {
            Some(Hindrance::Refused) => Err(Refusal::Sender("unknown CA".to_owned()).into()),
            Some(Hindrance::Silence) => Err(TransportError::Unreachable {
                addr: addr.to_owned(),
                reason: "closed".to_owned(),
            }),
            Some(Hindrance::SlowResolver) | None => self.inner.call(addr, request, timeout).await,
        }
    }

    async fn close(&self) {
        self.inner.close().await;
    }
}
