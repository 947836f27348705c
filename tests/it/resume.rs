//! R24: a node joins over a network that never carries a whole snapshot at once.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::StreamExt;
use raftline::log::memory::MemoryLog;
use raftline::transport::memory::{MemoryNetwork, MemoryTransport};
use raftline::transport::{Handler, Held, Peers, SnapshotStream, Transport, TransportError};
use raftline::vfs::MemVfs;
use raftline::{Config, Message, Raft, RaftId, async_trait, pb};

use crate::support::{Journal, Put, Running, config, logger};

/// A transport that aborts every snapshot transfer after one chunk, and counts the transfers.
#[derive(Debug)]
struct Brittle(MemoryTransport, Arc<AtomicUsize>);

#[async_trait]
impl Transport for Brittle {
    fn start(&self, handler: Arc<dyn Handler>) -> io::Result<()> {
        self.0.start(handler)
    }

    fn set_peers(&self, peers: Peers) {
        self.0.set_peers(peers);
    }

    fn send(&self, messages: Vec<Message>) {
        self.0.send(messages);
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        self.0.snapshot_held(to, file).await
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        self.1.fetch_add(1, Ordering::SeqCst);
        self.0.send_snapshot(message, body.take(1).boxed()).await
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<pb::Response, TransportError> {
        self.0.call(addr, request, timeout).await
    }

    async fn close(&self) {
        self.0.close().await;
    }
}

#[tokio::test]
async fn r24_a_node_joins_although_every_transfer_breaks_off() {
    let (network, transfers) = (MemoryNetwork::new(1), Arc::<AtomicUsize>::default());
    let node = |addr: &str| {
        // At this rate a chunk has 64 KiB. Node 2 stays a learner, so node 1 stays leader even on a
        // busy machine.
        let config = Config { snapshot_rate: 2 << 20, auto_promote: false, ..config() };
        let transport = Arc::new(Brittle(network.endpoint(addr), transfers.clone()));
        let raft = Raft::with_transport(transport, addr, Journal::default(), logger(), config);
        raft.unwrap().with_log(Box::new(MemoryLog::default()), Arc::new(MemVfs::default()))
    };
    let (one, two) = (node("one:1"), node("two:1"));
    let one = Running { mailbox: one.mailbox(), task: tokio::spawn(one.lead(1)) };
    let command: Vec<u8> = (0..150_000u32).map(|i| (i % 251) as u8).collect();
    one.mailbox.put(command.clone()).await;
    let two =
        Running { mailbox: two.mailbox(), task: tokio::spawn(two.start(2, ["one:1", "two:1"])) };
    two.mailbox.wait_for(|s| s.snapshot > 0 && s.applied >= s.snapshot).await.unwrap();
    assert!(two.mailbox.query(b"0".to_vec()).await.unwrap() == command);
    assert!(transfers.load(Ordering::SeqCst) >= 3);
    two.crash().await;
    one.crash().await;
}
