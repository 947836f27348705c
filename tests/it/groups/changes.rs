//! The changes of a group on nodes that have not called `keep_changes`.

use futures::StreamExt;
use raftline::groups::{Kind, Raw, Replica, StoreFactory};
use raftline::testing::cluster::Cluster;
use raftline::{Groups, NodeId, Result, Store, async_trait};
use tokio::sync::watch;

use crate::support::{config, within_limit};

/// Its `apply` hangs while `hung` names its node.
#[derive(Clone)]
struct Hanging {
    node: NodeId,
    hung: watch::Receiver<NodeId>,
}

#[async_trait]
impl Store for Hanging {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        let node = self.node;
        self.hung.wait_for(|hung| *hung != node).await.unwrap();
        Ok(Vec::new())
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
impl StoreFactory for Hanging {
    type Store = Self;

    async fn open(&self, _: &Replica) -> Result<Self> {
        Ok(self.clone())
    }
}

async fn start() -> (Cluster<Groups, Kind<Raw>>, watch::Sender<NodeId>) {
    let (hang, hung) = watch::channel(0);
    let mut cluster = Cluster::groups(1, config(), move |node, mut groups| {
        let kind = groups.stores("kind", Hanging { node, hung: hung.clone() });
        (groups, kind)
    });
    cluster.start(3).await.unwrap();
    (cluster, hang)
}

#[simulated(multi_thread)]
async fn a_subscriber_gets_the_changes_of_another_replica_if_its_own_hangs() {
    let (mut cluster, hang) = start().await;
    let first = cluster.handle(1).unwrap().open("a").await.unwrap();
    let begin = first.propose_indexed("before").await.unwrap().index;
    let leader = cluster.group_leader("kind/a").await.unwrap();
    let follower = leader % 3 + 1;
    let watched = cluster.handle(follower).unwrap().open("a").await.unwrap();
    watched.query("").await.unwrap();
    let mut changes = watched.changes(begin);
    // The other replicas have heard of the subscriber once a later call of its node has an answer.
    watched.propose("first").await.unwrap();
    assert_eq!(within_limit(changes.next()).await.unwrap().unwrap().command, b"first");

    hang.send_replace(follower);
    let written = cluster.handle(leader).unwrap().open("a").await.unwrap();
    written.propose("second").await.unwrap();
    assert_eq!(within_limit(changes.next()).await.unwrap().unwrap().command, b"second");
    hang.send_replace(0);
    for id in cluster.running() {
        cluster.stop(id).await.unwrap();
    }
}
