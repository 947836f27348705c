//! Versions and kinds belong to the cluster (R51).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use raftline::groups::cluster::Selection;
use raftline::groups::{Raw, Replica, StoreFactory};
use raftline::testing::cluster::Cluster;
use raftline::{Config, Groups, Kind, NodeId, Result, async_trait};
use tokio::sync::watch;

use super::append;
use super::identity::{Stamps, kind, placement, stamp, start};
use super::nodes::copies;
use super::operators::have;
use crate::support::{Calls, Journal, assert_times_out, config, within_limit};

const SHORT: Duration = Duration::from_millis(500);

async fn restart<H>(nodes: &mut Cluster<Groups, H>, id: NodeId) {
    nodes.stop(id).await.unwrap();
    nodes.restart(id).unwrap().read_index().await.unwrap();
}

#[simulated(multi_thread)]
async fn r51_a_new_group_has_the_version_of_the_cluster_with_a_node_down() {
    let mut nodes = start(3, 3, Config { program_version: 2, ..config() }).await;
    kind(&nodes, 1).open("old").await.unwrap().propose_once("1", 2).await.unwrap();
    nodes.stop(3).await.unwrap();
    let new = kind(&nodes, 1).open("new").await.unwrap();
    assert_eq!(stamp(&new, "1").await.version, 2);
    new.propose_once("2", 2).await.unwrap();
}

#[simulated(multi_thread)]
async fn r51_a_group_rises_only_with_the_last_node_although_that_has_no_replica() {
    let mut nodes = start(2, 1, Config { program_version: 1, ..config() }).await;
    stamp(&kind(&nodes, 1).open("a").await.unwrap(), "1").await;
    let (holders, outside) = placement(&nodes, "k/a").await;
    nodes.config_mut().program_version = 2;
    restart(&mut nodes, holders[0]).await;
    let group = kind(&nodes, holders[0]).open("a").await.unwrap();
    assert_times_out(SHORT, async |t| group.with_timeout(t).propose(2).await, "needs version 2")
        .await;
    restart(&mut nodes, outside).await;
    group.mailbox().unwrap().until(|status| status.program_version == 2).await;
}

/// Reports the node on which it has deleted a Store.
struct Deleting(NodeId, watch::Sender<Vec<NodeId>>);

#[async_trait]
impl StoreFactory for Deleting {
    type Store = Journal;

    async fn open(&self, _: &Replica) -> Result<Journal> {
        Ok(Journal::default())
    }

    async fn delete(&self, _: &Replica) -> Result<()> {
        self.1.send_modify(|nodes| nodes.push(self.0));
        Ok(())
    }
}

#[simulated(multi_thread)]
async fn r51_a_kind_waits_for_every_node_and_then_avoids_one_that_was_rolled_back() {
    let (is_upgraded, (deleting, mut deleted)) =
        (Arc::new(AtomicBool::new(false)), watch::channel(vec![]));
    let has_kind = is_upgraded.clone();
    let mut nodes = Cluster::groups(1, config(), move |id, mut node| {
        let name = if id != 3 || has_kind.load(SeqCst) { "new" } else { "other" };
        let handles: (Kind<Raw>, _, _) = (
            node.stores(name, Deleting(id, deleting.clone())),
            node.cluster(),
            node.stores("old", copies(Journal::default())),
        );
        (node, handles)
    });
    nodes.start(3).await.unwrap();
    let (new, cluster, _) = nodes.handle(1).unwrap();
    assert_times_out(SHORT, async |t| new.with_timeout(t).open("a").await, "the nodes [3]").await;
    is_upgraded.store(true, SeqCst);
    restart(&mut nodes, 3).await;
    append(&nodes.handle(3).unwrap().0.open("a").await.unwrap(), "1", "x").await;

    is_upgraded.store(false, SeqCst);
    restart(&mut nodes, 3).await;
    // An attempt to create a group first records the program of that node.
    let other = nodes.handle(3).unwrap().0;
    assert_times_out(SHORT, async |t| other.with_timeout(t).open("a").await, "the nodes [1, 2]")
        .await;
    append(&new.open("b").await.unwrap(), "1", "x").await;
    assert!(cluster.group("new/b").await.unwrap().replicas.iter().all(|replica| replica.node != 3));

    new.delete("a").await.unwrap();
    let (replicas, third) = (nodes.dir(3).unwrap().join("groups"), nodes.mailbox(3).unwrap());
    within_limit(async {
        while replicas.read_dir().unwrap().count() > 0 {
            third.read_index().await.unwrap();
        }
    })
    .await;
    // With a later record in its log, that node does not replay the delete.
    append(&nodes.handle(3).unwrap().2.open("c").await.unwrap(), "1", "x").await;
    is_upgraded.store(true, SeqCst);
    restart(&mut nodes, 3).await;
    within_limit(deleted.wait_for(|nodes| nodes.contains(&3))).await.unwrap();
}

#[simulated(multi_thread)]
async fn r51_the_replica_of_a_wiped_node_that_lacks_the_kind_goes_to_another_node() {
    let rolled_back = Arc::new(AtomicU64::new(0));
    let lacking = rolled_back.clone();
    let mut nodes = Cluster::groups(1, config(), move |id, mut node| {
        let name = if id == lacking.load(SeqCst) { "other" } else { "k" };
        let handles = (node.typed(name, |_| Stamps::default()), node.cluster());
        (node, handles)
    });
    nodes.start(4).await.unwrap();
    stamp(&kind(&nodes, 1).open("a").await.unwrap(), "1").await;
    let (holders, outside) = placement(&nodes, "k/a").await;
    rolled_back.store(holders[2], SeqCst);
    nodes.stop(holders[2]).await.unwrap();
    nodes.wipe(holders[2]).unwrap();
    nodes.restart(holders[2]).unwrap();

    let (kind, cluster) = nodes.handle(outside).unwrap();
    let has_moved = async || {
        let all = cluster.groups(Selection::All, "", 1).await;
        have(3)(&all) && all.iter().flat_map(|g| &g.replicas).any(|r| r.node == outside)
    };
    let mut status = nodes.mailbox(outside).unwrap().watch();
    within_limit(async {
        while !has_moved().await {
            drop(tokio::time::timeout(SHORT, status.changed()).await);
        }
    })
    .await;
    assert_eq!(stamp(&kind.open("a").await.unwrap(), "2").await.count, 2);
}
