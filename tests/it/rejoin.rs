//! `Config::rejoin`: a removed node comes back with its data directory.

use std::sync::Arc;

use raftline::offline::RecoverOptions;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Raft, Store, offline};

use crate::durable::Disk;
use crate::support::{
    Calls, Journal, Running, Spawn, assert_contains, config, insist, logger, one_cluster,
};

struct Rack {
    network: MemoryNetwork,
    root: tempfile::TempDir,
}

impl Rack {
    fn new() -> Self {
        Self { network: MemoryNetwork::new(3), root: tempfile::tempdir().unwrap() }
    }

    /// Starts a node. `machine` names both its address and its data directory.
    fn start(&self, id: u64, machine: &str, store: impl Store, list: &[&str]) -> Running {
        let (addr, data_dir) = (format!("{machine}:1"), Some(self.root.path().join(machine)));
        let config = Config { data_dir, rejoin: true, log_segment_size: 1 << 20, ..config() };
        // A long election timeout, so that a live member does not seem dead on a busy machine.
        let config = Config { election_tick: 100, ..config };
        let transport = Arc::new(self.network.endpoint(addr.clone()));
        let raft = Raft::with_transport(transport, addr, store, logger(), config).unwrap();
        let list: Vec<String> = list.iter().map(|machine| format!("{machine}:1")).collect();
        raft.spawn_start(id, &list)
    }

    /// Node 1 on machine a runs. Node 2 on machine b has applied one command, and has left.
    async fn after_a_leave<S: Store>(&self, stores: [S; 2]) -> Running {
        let [a, b] = stores;
        let (first, second) = (self.start(1, "a", a, &["b"]), self.start(2, "b", b, &["a"]));
        first.put("x").await;
        assert_eq!(second.count().await, 1);
        leave(second).await;
        first
    }

    fn last_index(&self, machine: &str) -> u64 {
        offline::inspect(self.root.path().join(machine)).unwrap().log.last.index
    }
}

async fn leave(node: Running) {
    insist(|| node.leave()).await;
    node.task.await.unwrap().unwrap();
}

/// With an empty directory, the empty peer list would bootstrap a second cluster.
#[simulated(multi_thread)]
async fn r25_a_node_that_left_comes_back_with_its_database_and_founds_nothing() {
    let (rack, disk) = (Rack::new(), Disk::default());
    let first = rack.after_a_leave([Disk::default().open(), disk.open()]).await;
    for commands in 2..=3 {
        first.put("x").await;
        let second = rack.start(2, "b", disk.open(), &[]);
        one_cluster([&second, &first], 2).await;
        assert_eq!(second.count().await, commands);
        second.stop().await;
        let restores = disk.restores();
        let second = rack.start(2, "b", disk.open(), &[]);
        assert_eq!((second.count().await, disk.restores()), (commands, restores));
        leave(second).await;
    }
}

#[simulated(multi_thread)]
async fn a_node_that_was_removed_while_it_was_down_comes_back() {
    let rack = Rack::new();
    let start = |id, machine| rack.start(id, machine, Journal::default(), &["a", "b", "c"]);
    let (first, second, third) = (start(1, "a"), start(2, "b"), start(3, "c"));
    third.put("x").await;
    third.stop().await;
    first.put("y").await;
    insist(|| first.remove(3)).await;
    first.voters(2).await;
    second.voters(2).await;
    let third = start(3, "c");
    first.voters(3).await;
    assert_eq!(third.count().await, 2);
}

#[simulated(multi_thread)]
async fn r25_the_log_stays_if_the_cluster_refuses_the_node() {
    let rack = Rack::new();
    let first = rack.after_a_leave([Journal::default(), Journal::default()]).await;
    let before = rack.last_index("b");
    let other = rack.start(2, "c", Journal::default(), &["a"]);
    one_cluster([&other, &first], 2).await;
    let error = rack.start(2, "b", Journal::default(), &["a"]).error().await;
    assert_contains(&error, &["is a member already"]);
    assert_eq!(rack.last_index("b"), before);
}

/// The node crashed just after it had written its new identity. Then all others were lost.
#[simulated(multi_thread)]
async fn a_recovery_keeps_the_log_that_was_about_to_be_deleted() {
    let rack = Rack::new();
    let start = |id, machine| rack.start(id, machine, Journal::default(), &["a", "b"]);
    let (first, second) = (start(1, "a"), start(2, "b"));
    first.put("x").await;
    first.crash().await;
    second.crash().await;
    let dir = rack.root.path().join("b");
    std::fs::copy(dir.join("identity"), dir.join("identity.next")).unwrap();
    offline::recover(&dir, &RecoverOptions::default()).unwrap();
    assert_eq!(start(2, "b").count().await, 1);
}
