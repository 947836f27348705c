//! Leader election without a Store, over every kind of transport: `min_members` and resigning.

use std::path::Path;

use ::support::ports::free_addrs;
use futures::StreamExt;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Outcome, Raft, Role};

use crate::support::{
    Calls, Running, Spawn, addrs, assert_contains, assert_fails, cluster_of, config, in_memory,
    insist, logger, on_disk, pause, steady, stop_all, volatile, within_limit,
};

#[expect(dead_code, reason = "its main is not called")]
#[path = "../../examples/election.rs"]
mod example;

/// A node without a Store, on a network in memory.
fn node(network: &MemoryNetwork, id: u64, min_members: usize) -> Raft<()> {
    in_memory(network, id, (), Config { min_members, ..volatile() })
}

fn over_grpc(root: &Path) -> Vec<Running> {
    let addrs = free_addrs(3).unwrap();
    let node = |id: u64| {
        // Use the default timeouts, so that a slow sync on a busy machine causes no election.
        let heartbeat = Config::default().heartbeat;
        let config = Config { heartbeat, min_members: 3, ..on_disk(root.join(id.to_string())) };
        Raft::election(&*addrs[id as usize - 1], logger(), config).unwrap().spawn_start(id, &addrs)
    };
    (1..=3).map(node).collect()
}

/// Over gRPC, a leader is elected and resigns, and another one takes over in a higher term. All
/// nodes refuse commands.
#[real(sockets, multi_thread)]
async fn nodes_without_a_store_elect_a_leader_that_resigns() {
    let root = tempfile::tempdir().unwrap();
    let nodes = over_grpc(root.path());
    let led = nodes[0].until(|s| s.leader_id != 0).await;
    let mut changes = nodes[1].leader_changes();
    let first = changes.next().await.unwrap();
    assert!(first.leader_id != 0 && first.term >= led.term);

    let leader = &nodes[first.leader_id as usize - 1].mailbox;
    let before = leader
        .until(|s| s.role == Role::Leader && s.members.iter().all(|m| m.lag == Some(0)))
        .await;
    leader.resign().await.unwrap();
    let after = leader.status().await.unwrap();
    assert_ne!(after.role, Role::Leader);
    let second = changes.next().await.unwrap();
    let second = if second.leader_id == 0 { changes.next().await.unwrap() } else { second };
    assert_ne!(second.leader_id, first.leader_id);
    assert!(second.term > before.term, "the token of the next leader is higher");
    leader.resign().await.unwrap();

    for node in &nodes {
        let refused = node.propose("command").await.unwrap_err();
        assert_contains(&refused, &["no Store"]);
        assert_eq!(refused.outcome(), Outcome::NotApplied);
        assert_fails(node.query(b"query".to_vec()).await, "no Store");
        node.read_index().await.unwrap();
    }
    let last = nodes[0].status().await.unwrap().last_index;
    nodes[0].propose("command").await.unwrap_err();
    assert_eq!(nodes[0].status().await.unwrap().last_index, last);
    stop_all(nodes).await;
}

/// Membership changes and snapshots work without a Store, too.
#[simulated(multi_thread)]
async fn members_come_and_go_without_a_store() {
    let config = Config { snapshot_entries: 2, snapshot_trailing_entries: 1, ..config() };
    let mut cluster = cluster_of(2, steady(config), |_| ()).await;
    let leader = cluster.leader().await.unwrap();
    let mailbox = cluster.mailbox(leader).unwrap();
    mailbox.until(|s| s.snapshot > 0).await;
    cluster.add(3).unwrap();
    mailbox.voters(3).await;
    insist(|| mailbox.remove(3 - leader)).await;
    mailbox.until(|s| s.members.len() == 2).await;
    // A transfer is given up after an election timeout, which a starved node can miss.
    while let Err(error) = mailbox.resign().await {
        assert!(crate::support::harness::wants_real_time(), "{error}");
        pause().await;
    }
    cluster.mailbox(3).unwrap().until(|s| s.role == Role::Leader).await;
}

#[simulated(multi_thread)]
async fn no_leader_is_elected_before_enough_members_are_there() {
    let network = MemoryNetwork::new(7);
    let start = |id| node(&network, id, 3).spawn_start(id, &addrs(3));
    let mut nodes = vec![start(1), start(2)];
    for node in &nodes {
        assert_eq!(node.reports("n3:1 (no answer)").await.leader_id, 0);
    }
    nodes.push(start(3));
    for node in &nodes {
        assert_eq!(node.until(|s| s.leader_id != 0).await.members.len(), 3);
    }
    // A fourth node joins the existing cluster, although its list is too short to bootstrap.
    let fourth = node(&network, 4, 3).spawn_start(4, &addrs(1));
    fourth.until(|s| s.leader_id != 0).await;
}

#[simulated(multi_thread)]
async fn a_bootstrap_with_too_few_members_fails_with_the_remedy() {
    let network = MemoryNetwork::new(7);
    let refused = node(&network, 1, 3).spawn_lead(1).error().await;
    assert_contains(&refused, &["min_members", "give start the addresses of at least 3 nodes"]);

    let two = addrs(2);
    let first = node(&network, 1, 3).spawn_start(1, &two);
    let second = node(&network, 2, 3).spawn_start(2, &two);
    assert_contains(first.error().await, &["bootstrapped with 2 members could never elect"]);
    // The other node is not the one that bootstraps, so it waits and reports the reason.
    let waits = second.reports("min_members").await;
    assert_eq!(waits.cluster_id, "");
    second.stop().await;
    let both = Config { bootstrap_expect: Some(2), min_members: 3, ..volatile() };
    assert!(matches!(both.validate(), Err(Error::Config { field: "min_members", .. })));
}

/// A node with a higher `min_members` than the bootstrapping node does not agree to the bootstrap.
#[simulated(multi_thread)]
async fn a_node_that_wants_more_members_does_not_agree() {
    let network = MemoryNetwork::new(7);
    let two = addrs(2);
    let first = node(&network, 1, 0).spawn_start(1, &two);
    let second = node(&network, 2, 3).spawn_start(2, &two);
    second.reports("min_members").await;
    assert_eq!(first.watch().borrow().cluster_id, "");
    second.stop().await;
    let second = node(&network, 2, 2).spawn_start(2, &two);
    second.until(|s| s.leader_id != 0).await;
}

/// The example uses a custom transport, and shows that stale fencing tokens are refused.
#[simulated(multi_thread)]
async fn the_example_runs() {
    let dir = tempfile::tempdir().unwrap();
    let mut lines = Vec::new();
    within_limit(example::run(dir.path(), |line| lines.push(line))).await.unwrap();
    assert_eq!(lines.len(), 4, "{lines:?}");
    assert!(lines[2].contains("is refused: token") && lines[2].contains("is stale"), "{lines:?}");
    let tokens: Vec<u64> =
        [0, 1, 3].iter().map(|i| lines[*i].rsplit(' ').next().unwrap().parse().unwrap()).collect();
    assert!(tokens.is_sorted_by(|a, b| a < b), "{lines:?}");
}
