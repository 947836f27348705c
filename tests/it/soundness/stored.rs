//! Backups and data directories while a replica differs.

use std::fs;
use std::path::Path;

use raftline::transport::memory::MemoryNetwork;
use raftline::{Checks, Config, Error, Raft, offline};

use super::until_outvoted;
use crate::raftctl::replicas::{Counter, is_spoilt};
use crate::raftctl::{config_of, raftctl};
use crate::support::{
    ANY_PORT, Calls, Running, Spawn, addrs, assert_contains, assert_err, crash_all, in_memory,
    logger, on_disk, one_cluster, steady, stop_all, within_limit,
};

#[real(processes, multi_thread)]
async fn r49_no_backup_is_taken_of_a_replica_that_differs() {
    let root = tempfile::tempdir().unwrap();
    let (dir, stores) = (root.path(), <[Counter; 3]>::default());
    let mut nodes = Vec::<Running>::new();
    for (id, store) in (1..).zip(&stores) {
        let raft = Raft::new(ANY_PORT, store.clone(), logger(), config_of(id, dir, true));
        nodes.push(raft.unwrap().spawn_via(id, nodes.first()));
    }
    one_cluster(&nodes, 3).await;
    nodes[0].put("a").await;
    assert_eq!(nodes[2].count().await, 1);
    stores[2].spoil();
    nodes[0].put("b").await;
    until_outvoted(&nodes[2]).await;

    let error = assert_err!(nodes[2].backup(std::io::sink()).await, Error::NotReady { .. });
    assert_contains(error, &["node 3 differs from nodes 1, 2"]);
    raftctl(dir, &format!("{},{}", nodes[2].addr, nodes[1].addr), "backup b", 0).await;
    assert!(!is_spoilt(dir.join("b")));
    crash_all(nodes).await;
}

/// Without periodic comparisons, and with a log that ends at the last snapshot.
fn start(root: &Path, network: &MemoryNetwork, id: u64, store: Counter) -> Running {
    let config = steady(on_disk(root.join(id.to_string())));
    let node = in_memory(network, id, store, Config { snapshot_trailing_entries: 0, ..config });
    node.with_checks(Checks::default().compare_every(None)).spawn_start(id, &addrs(3))
}

/// Three nodes after two commands. Node 3 differs, and has no snapshot of that state.
async fn with_a_difference(root: &Path, network: &MemoryNetwork) -> [Running; 3] {
    let stores = <[Counter; 3]>::default();
    let nodes = [1, 2, 3].map(|id| start(root, network, id, stores[id as usize - 1].clone()));
    one_cluster(&nodes, 3).await;
    nodes[0].transfer_leadership(1).await.unwrap();
    nodes[0].put("a").await;
    assert_eq!(nodes[2].count().await, 1);
    nodes[0].until(|status| status.health().spare == Some(1)).await;
    stores[2].spoil();
    until_outvoted(&nodes[2]).await;
    nodes[1].reports("replica-differs").await;
    nodes[0].put("b").await;
    let applied = nodes[0].status().await.unwrap().applied;
    nodes[2].until(|status| status.applied >= applied).await;
    nodes
}

#[simulated(multi_thread)]
async fn r49_a_voter_that_differs_is_no_spare() {
    let root = tempfile::tempdir().unwrap();
    let nodes = with_a_difference(root.path(), &MemoryNetwork::new(1)).await;
    let status = nodes[0].until(|s| s.members.iter().all(|m| m.lag == Some(0))).await;
    assert_eq!(status.health().spare, Some(0), "{}", status.health);
    crash_all(nodes).await;
}

#[simulated(multi_thread)]
async fn r49_a_difference_survives_a_restart_and_its_state_the_snapshot_of_the_leader() {
    let (root, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let dir = |id: u64| root.path().join(id.to_string());
    let nodes = with_a_difference(root.path(), &network).await;
    nodes[2].snapshot_now().await.unwrap();
    stop_all(nodes.into_iter().rev()).await;
    assert_eq!(
        [1, 2, 3].map(|id| offline::inspect(dir(id)).unwrap().differs),
        [false, false, true]
    );

    // Node 3 is down, so no comparison can find the difference again.
    let nodes = [1, 2].map(|id| start(root.path(), &network, id, Counter::default()));
    nodes[0].put("c").await;
    for node in &nodes {
        assert_eq!(node.count().await, 3);
        assert!(node.difference().is_some_and(|difference| difference.is_in_minority(3)));
        node.snapshot_now().await.unwrap();
    }
    // The logs are compacted before this entry is durable.
    nodes[0].put("d").await;
    let lagging = start(root.path(), &network, 3, Counter::default());
    assert_eq!(lagging.count().await, 4);
    let files = fs::read_dir(dir(3).join("snapshots")).unwrap().map(Result::unwrap);
    let kept: Vec<_> =
        files.filter(|f| f.file_name().to_string_lossy().starts_with("before-resync")).collect();
    assert_eq!(kept.len(), 1, "{kept:?}");
    offline::inspect_backup(kept[0].path()).unwrap();
    assert!(is_spoilt(kept[0].path()));
    crash_all(nodes.into_iter().chain([lagging])).await;
}

#[simulated(multi_thread)]
async fn r49_a_restart_heals_a_state_in_memory_whose_snapshot_is_sound() {
    let (root, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let [first, second, third] = with_a_difference(root.path(), &network).await;
    third.stop().await;
    let third = start(root.path(), &network, 3, Counter::default());
    assert_eq!(third.count().await, 2);
    within_limit(async {
        while first.difference().is_some() {
            drop(first.compare().await);
        }
    })
    .await;
    crash_all([first, second, third]).await;
}
