//! R24: a node joins over a network that never carries a whole snapshot at once.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::StreamExt;
use raftline::Config;
use raftline::log::memory::MemoryLog;
use raftline::transport::SnapshotStream;
use raftline::transport::memory::MemoryNetwork;
use raftline::vfs::MemVfs;

use crate::support::{Calls, Hooks, Spawn, addrs, config, hooked, over};

/// Aborts every snapshot transfer after one chunk, and counts the transfers.
#[derive(Debug)]
struct Brittle(Arc<AtomicUsize>);

impl Hooks for Brittle {
    fn snapshot_body(&self, body: SnapshotStream) -> SnapshotStream {
        self.0.fetch_add(1, Ordering::SeqCst);
        body.take(1).boxed()
    }
}

#[simulated]
async fn r24_a_node_joins_although_every_transfer_breaks_off() {
    let (network, transfers) = (MemoryNetwork::new(1), Arc::<AtomicUsize>::default());
    let node = |id| {
        // At this rate a chunk has 64 KiB. Node 2 stays a learner, so node 1 stays leader even on a
        // busy machine.
        let config = Config { snapshot_rate: 2 << 20, auto_promote: false, ..config() };
        let raft = over(hooked(&network, id, Brittle(transfers.clone())), id, config);
        raft.with_log(Box::new(MemoryLog::default()), Arc::new(MemVfs::default()))
    };
    let (one, two) = (node(1), node(2));
    let one = one.spawn_lead(1);
    let command: Vec<u8> = (0..150_000u32).map(|i| (i % 251) as u8).collect();
    one.put(command.clone()).await;
    let two = two.spawn_start(2, &addrs(2));
    two.until(|s| s.snapshot > 0 && s.applied >= s.snapshot).await;
    assert!(two.query(b"0".to_vec()).await.unwrap() == command);
    assert!(transfers.load(Ordering::SeqCst) >= 3);
    two.crash().await;
    one.crash().await;
}
