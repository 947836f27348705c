//! A changed replay stops a rollout, and nothing else (R57).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use raftline::groups::{Replica, StoreFactory};
use raftline::testing::cluster::Cluster;
use raftline::{Config, Error, Mailbox, NodeId, Result, Store, async_trait};

use crate::support::{DEADLINE, assert_contains, within_limit};

/// A Store without a state. The new program rejects the commands of the group that is named after
/// its node.
struct Gate {
    node: NodeId,
    is_new: bool,
    rejects: bool,
}

#[async_trait]
impl Store for Gate {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        if self.rejects { Err(Error::rejected("closed")) } else { Ok(Vec::new()) }
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

#[async_trait]
impl StoreFactory for Gate {
    type Store = Self;

    async fn open(&self, replica: &Replica) -> Result<Self> {
        Ok(Self { rejects: self.is_new && replica.name() == self.node.to_string(), ..*self })
    }
}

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
    let is_new = Arc::new(AtomicBool::new(false));
    let program = is_new.clone();
    let mut cluster = Cluster::groups(1, config(), move |id, mut node| {
        let gate = Gate { node: id, is_new: program.load(Relaxed), rejects: false };
        let kind = node.stores("gate", gate);
        (node, kind)
    });
    cluster.start(3).await.unwrap();
    for id in [2, 3] {
        let group = cluster.handle(id).unwrap().open(&id.to_string()).await.unwrap();
        group.propose_once("key", "pass").await.unwrap();
        // Only a replica that has applied the entry before its upgrade is a witness.
        for node in 1..=3 {
            let group = cluster.handle(node).unwrap().open(&id.to_string()).await.unwrap();
            group.mailbox().unwrap().read_index().await.unwrap();
        }
    }
    is_new.store(true, Relaxed);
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
