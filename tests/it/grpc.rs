//! Three nodes over gRPC with durable logs, in one process.

use std::path::Path;

use raftline::{Config, Consistency, Raft};
use tempfile::TempDir;

use crate::support::{
    ANY_PORT, Calls, Journal, Lines, Running, Spawn, assert_err, assert_fails, crash_all,
    listen_at, number, on_disk, one_cluster, stop_all, volatile,
};

/// The configuration of node `id`, whose directory is in `root`.
pub(crate) fn config_of(root: &Path, id: u64) -> Config {
    on_disk(root.join(id.to_string()))
}

/// Starts a node at an address. It bootstraps a cluster if it finds no leader.
pub(crate) async fn start(id: u64, addr: &str, root: &Path, peers: Vec<String>) -> Running {
    let raft = listen_at(addr, config_of(root, id));
    match raft.find_leader_info(peers).await.unwrap() {
        Some((_, leader)) => raft.spawn_join(id, &leader),
        None => raft.spawn_lead(id),
    }
}

/// Three voters, and the directory that holds theirs.
pub(crate) async fn three() -> (TempDir, Vec<Running>) {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = vec![start(1, ANY_PORT, root.path(), Vec::new()).await];
    nodes[0].until(|s| s.leader_id == 1).await;
    for id in 2..=3 {
        nodes.push(start(id, ANY_PORT, root.path(), vec![nodes[0].addr.clone()]).await);
    }
    one_cluster(&nodes, 3).await;
    (root, nodes)
}

#[real(sockets, multi_thread)]
async fn every_node_of_three_proposes_and_reads_its_own_writes() {
    let (_root, nodes) = three().await;
    for (i, node) in nodes.iter().enumerate() {
        let answer = node.propose_indexed(format!("from {i}")).await.unwrap();
        assert_eq!(number(&answer.data), i as u64 + 1);
        for reader in &nodes {
            let read = reader.query(i.to_string().into_bytes()).await.unwrap();
            assert_eq!(read, format!("from {i}").into_bytes());
        }
        let own = node.query_with(Vec::new(), Consistency::AtLeast(answer.index));
        assert_eq!(number(&own.await.unwrap().data), i as u64 + 1);
    }
    stop_all(nodes).await;
}

#[real(sockets, multi_thread)]
async fn health_reports_why_a_member_cannot_be_reached() {
    let (_root, mut nodes) = three().await;
    nodes.pop().unwrap().crash().await;
    let status = nodes[0].reports("refused").await;
    let lost = &status.members[2];
    assert!(
        !lost.unreachable.is_empty() && status.health.contains(&lost.unreachable),
        "{status:?}"
    );
    assert_fails(nodes[0].add_learner(4, "127.0.0.1:99999").await, "port from 1 to 65535");
    crash_all(nodes).await;
}

/// The node is asked to bootstrap alone, while the others still count it as a member.
#[real(sockets, multi_thread)]
async fn a_member_that_lost_its_directory_bootstraps_no_second_cluster() {
    let (root, mut nodes) = three().await;
    let addr = nodes.pop().unwrap().crash().await;
    std::fs::remove_dir_all(root.path().join("3")).unwrap();
    let raft = || listen_at(&addr, config_of(root.path(), 3));
    assert_err!(raft().lead(3).await, raftline::Error::ClusterExists { .. });
    let node = raft().spawn_start(3, std::slice::from_ref(&addr));
    let theirs = nodes[0].status().await.unwrap().cluster_id;
    node.until(|s| s.cluster_id == theirs).await;
    node.stop().await;
}

#[real(sockets, multi_thread)]
async fn a_healthy_first_start_logs_no_warning() {
    let lines = Lines::default();
    // No disk and a long election timeout, so that a busy machine gives no reason to warn.
    let config = Config { election_tick: 300, ..volatile() };
    let config = Config { heartbeat: std::time::Duration::from_millis(10), ..config };
    let config = Config { slow_apply: config.request_timeout, ..config };
    let new = |()| Raft::new(ANY_PORT, Journal::default(), lines.logger(), config.clone()).unwrap();
    let rafts = [(); 3].map(new);
    let addrs = rafts.each_ref().map(|raft| raft.listen_addr().unwrap().to_owned());
    let mailboxes = rafts.each_ref().map(Raft::mailbox);
    for (id, raft) in (1..).zip(rafts) {
        tokio::spawn(raft.start(id, addrs.clone()));
    }
    for mailbox in mailboxes {
        mailbox.propose("x").await.unwrap();
    }
    assert!(!lines.has(slog::Level::Warning, ""), "{lines:?}");
}
