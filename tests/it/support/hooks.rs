//! A transport in memory whose behaviour a test changes at a few points.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use raftline::testing::cluster::addr;
use raftline::transport::memory::{MemoryNetwork, MemoryTransport};
use raftline::transport::{Handler, Held, Peers, SnapshotStream, Transport, TransportError};
use raftline::{Message, RaftId, async_trait, pb};

/// The points at which a test can interfere. The defaults change nothing.
pub(crate) trait Hooks: Debug + Send + Sync + 'static {
    fn before_set_peers(&self) {}

    /// Whether a message is sent. Any other is lost without a report.
    fn passes(&self, _message: &Message) -> bool {
        true
    }

    /// An error fails the call before it is sent.
    fn before_call<'a>(
        &'a self,
        _to: &'a str,
        _request: &'a pb::Request,
    ) -> BoxFuture<'a, Result<(), TransportError>> {
        Box::pin(async move { Ok(()) })
    }

    fn snapshot_body(&self, body: SnapshotStream) -> SnapshotStream {
        body
    }

    /// The addresses behind a name. None for every name if the transport has no common names.
    fn resolve(&self, _name: &str) -> Option<Vec<String>> {
        None
    }
}

/// The transport of node `id`, with these hooks.
pub(crate) fn hooked(network: &MemoryNetwork, id: u64, hooks: impl Hooks) -> Arc<dyn Transport> {
    Arc::new(Hooked { memory: network.endpoint(addr(id)), hooks: Box::new(hooks) })
}

#[derive(Debug)]
struct Hooked {
    memory: MemoryTransport,
    hooks: Box<dyn Hooks>,
}

#[async_trait]
impl Transport for Hooked {
    fn start(&self, handler: Arc<dyn Handler>) -> std::io::Result<()> {
        self.memory.start(handler)
    }

    fn set_peers(&self, peers: Peers) {
        self.hooks.before_set_peers();
        self.memory.set_peers(peers);
    }

    fn send(&self, mut messages: Vec<Message>) {
        messages.retain(|message| self.hooks.passes(message));
        self.memory.send(messages);
    }

    async fn send_snapshot(&self, m: Message, body: SnapshotStream) -> Result<(), TransportError> {
        self.memory.send_snapshot(m, self.hooks.snapshot_body(body)).await
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        self.memory.snapshot_held(to, file).await
    }

    async fn places(&self, name: &str) -> Vec<String> {
        self.hooks.resolve(name).unwrap_or_else(|| vec![name.to_owned()])
    }

    fn has_common_names(&self) -> bool {
        self.hooks.resolve(self.memory.addr()).is_some()
    }

    async fn call(
        &self,
        to: &str,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<pb::Response, TransportError> {
        self.hooks.before_call(to, &request).await?;
        self.memory.call(to, request, timeout).await
    }

    async fn close(&self) {
        self.memory.close().await;
    }
}
