//! Full disks. A reserve that is larger than the free space makes a real disk count as full.

use std::path::PathBuf;

use raftline::groups::{Replica, StoreFactory};
use raftline::testing::cluster::Cluster;
use raftline::testing::set_free_space;
use raftline::vfs::{RealVfs, Vfs};
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Mark, Result, Snapshot,
    async_trait,
};

use super::super::append;
use super::super::nodes::copies;
use super::super::operators::have;
use super::{open, start, until};
use crate::support::{Calls, Journal, assert_contains, assert_err, config, number};

fn free() -> u64 {
    RealVfs.free_space(&std::env::temp_dir()).unwrap()
}

/// Restarts a node with a third of its reserve free.
async fn fill<S, H>(nodes: &mut Cluster<S, H>, id: u64) {
    nodes.stop(id).await.unwrap();
    nodes.config_mut().disk_reserve = 3 * free();
    nodes.restart(id).unwrap().until(|status| status.disk_short && status.has_leader()).await;
}

#[simulated(multi_thread)]
async fn a_full_node_reads_elsewhere_and_a_full_cluster_deletes() {
    let mut nodes = start(config(), 3, |_| copies(Journal::default())).await;
    append(&open(&nodes, 1, "a").await, "1", "x").await;
    until(&nodes, 1, async |node| have(3)(&node.groups().await)).await;
    fill(&mut nodes, 3).await;
    until(&nodes, 1, async |node| node.cluster.nodes().await[2].is_full).await;
    let group = open(&nodes, 3, "a").await;
    until(&nodes, 3, async |_| group.propose_once("2", "x").await.is_ok()).await;
    assert_eq!(number(&group.query("").await.unwrap()), 2);
    assert!(nodes.handle(1).unwrap().cluster.may_stop(1).await.is_err());

    fill(&mut nodes, 2).await;
    fill(&mut nodes, 1).await;
    // The list is empty until node 1 has replayed the catalogue.
    until(&nodes, 1, async |node| {
        node.cluster.nodes().await.iter().filter(|listed| listed.is_full).count() == 3
    })
    .await;
    let kind = nodes.handle(1).unwrap().kind;
    assert_err!(kind.open("b").await.map(drop), Error::DiskFull { .. });
    kind.delete("a").await.unwrap();
    for id in 1..=3 {
        let mailbox = nodes.mailbox(id).unwrap();
        until(&nodes, id, async |node| node.stats.replicas() == 0 && mailbox.ready().is_ok()).await;
    }
}

#[simulated(multi_thread)]
async fn a_single_raft_is_not_ready_while_it_has_no_space_for_commands() {
    let mut nodes = Cluster::new(1, config(), |_| Journal::default()).on_disk();
    nodes.start(3).await.unwrap();
    fill(&mut nodes, 3).await;
    assert_contains(nodes.mailbox(3).unwrap().ready().unwrap_err(), &["disk of this node is full"]);
}

/// A Store without state that names a disk.
#[derive(Clone)]
struct OnDisk(Option<PathBuf>, Option<Mark>);

impl DurableStore for OnDisk {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.1)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        self.1 = Some(mark);
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(Vec::new())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(Capture::new(|_| Ok(())))
    }

    fn restore(&mut self, _: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        self.apply(&[], mark).map(drop)
    }

    fn disk_path(&self) -> Option<PathBuf> {
        self.0.clone()
    }
}

#[async_trait]
impl StoreFactory for OnDisk {
    type Store = Durable<Self>;

    async fn open(&self, _: &Replica) -> Result<Durable<Self>> {
        Ok(Durable::new(self.clone()).unwrap())
    }
}

#[simulated(multi_thread)]
async fn the_disk_of_a_store_counts_in_health_placement_and_leadership() {
    let (small, disk_reserve) = (tempfile::tempdir().unwrap(), 3 << 20);
    set_free_space(small.path(), 2 << 20);
    let (config, path) = (Config { disk_reserve, ..config() }, small.path().to_owned());
    let nodes = start(config, 3, move |id| OnDisk((id == 1).then(|| path.clone()), None)).await;
    let group = open(&nodes, 1, "a").await;
    nodes.handle(1).unwrap().cluster.prefer_leader("k/a", 1).await.unwrap();
    let alarm = format!("[store-disk-low 1] the disk of {}", small.path().display());
    nodes.mailbox(1).unwrap().reports(&alarm).await;
    until(&nodes, 2, async |node| node.cluster.nodes().await[0].is_full).await;
    until(&nodes, 1, async |node| {
        group.propose("x").await.is_ok() && node.groups().await[0].leader > Some(1)
    })
    .await;
    group.mailbox().unwrap().until(|status| status.disk_short).await;

    nodes.handle(1).unwrap().kind.delete("a").await.unwrap();
    nodes.mailbox(1).unwrap().until(|status| !status.health.contains("store-disk-low")).await;
}

#[simulated(multi_thread)]
async fn a_store_on_a_full_disk_refuses_its_first_command() {
    let (small, disk_reserve) = (tempfile::tempdir().unwrap(), 3 << 20);
    set_free_space(small.path(), 2 << 20);
    // The node polls the disks once in each election timeout, which is longer than the test.
    let config = Config { disk_reserve, election_tick: 10_000, ..config() };
    let store = OnDisk(Some(small.path().to_owned()), None);
    let mut nodes = Cluster::groups(1, config, move |_, mut node| {
        let kind = node.stores("k", store.clone());
        (node.replicas(1), kind)
    });
    nodes.start(1).await.unwrap();
    let group = nodes.handle(1).unwrap().open("a").await.unwrap();
    assert_err!(group.propose("x").await, Error::DiskFull { .. });
}
