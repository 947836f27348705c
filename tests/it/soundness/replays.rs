//! A changed replay stops a rollout, and nothing else (R57).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use raftline::testing::cluster::Cluster;
use raftline::{Config, Mailbox};

use super::Tally;
use crate::support::{DEADLINE, assert_contains, within_limit};

fn config() -> Config {
    Config { request_timeout: DEADLINE, own_thread: false, ..Config::default() }
}

async fn until_ready(node: &Mailbox) {
    let mut status = node.watch();
    let is_ready = async {
        while node.ready().is_err() {
            status.changed().await.unwrap();
        }
    };
    within_limit(is_ready).await;
}

#[simulated]
async fn r57_only_a_minority_of_the_nodes_turns_unready_for_its_groups() {
    // In version 1, each node replays the group with its own id differently.
    let start = Arc::new(AtomicU64::new(0));
    let of_version = start.clone();
    // With this protocol version, the groups do not store their initial states.
    let config = Config { max_protocol: Some(7), ..config() };
    let mut cluster = Cluster::groups(1, config, move |id, mut node| {
        let start = of_version.load(Relaxed);
        let kind = node.typed("tally", move |name| {
            let count = if name == id.to_string() { start } else { 0 };
            Tally { count: count.into(), ..Tally::default() }
        });
        (node, kind)
    });
    cluster.start(3).await.unwrap();
    for id in [2, 3] {
        let group = cluster.handle(id).unwrap().open(&id.to_string()).await.unwrap();
        group.propose_once("key", ()).await.unwrap();
        // Only a replica that has applied the entry before its upgrade is a witness.
        for node in 1..=3 {
            let group = cluster.handle(node).unwrap().open(&id.to_string()).await.unwrap();
            group.mailbox().unwrap().read_index().await.unwrap();
        }
    }
    start.store(100, Relaxed);
    cluster.config_mut().program_version = 1;

    cluster.stop(3).await.unwrap();
    let third = cluster.restart(3).unwrap();
    let mut status = third.watch();
    while !third.ready().unwrap_err().to_string().contains("#a-node-is-held") {
        within_limit(status.changed()).await.unwrap();
    }
    until_ready(&cluster.mailbox(2).unwrap()).await;

    for id in [2, 1] {
        cluster.stop(id).await.unwrap();
        until_ready(&cluster.restart(id).unwrap()).await;
        until_ready(&third).await;
    }
    assert_eq!(third.status().await.unwrap().program_version, 0, "the old program still starts");
    let replica = cluster.handle(3).unwrap().open("3").await.unwrap().mailbox().unwrap();
    assert!(replica.snapshot_now().await.is_err());
    assert_contains(replica.status().await.unwrap().health, &["[replay-differs 3]"]);
}
