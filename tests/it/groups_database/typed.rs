//! Groups whose state is a typed state machine in SQLite or redb.

use std::path::Path;
use std::sync::Arc;

use futures::future::join_all;
use raftline::groups::{Group, Kind};
use raftline::redb::Redb;
use raftline::sqlite::{self, Sqlite};
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Queryable;
use raftline::{Error, Groups, Mailbox, Result};
use tempfile::TempDir;
use tokio::task::JoinHandle;

use super::counters::Counter;
use super::repaired;
use crate::support::{Calls, addrs, assert_err, assert_fails, logger, on_disk, within_limit};

trait Counts: Queryable<Command = String, Reply = u32, Query = (), Answer = u32> {
    type Machine: Default;

    fn register(node: &mut Groups, machine: Self::Machine) -> Kind<Self>;
}

impl<const RELEASE: u32> Counts for Sqlite<Counter<RELEASE>> {
    type Machine = Counter<RELEASE>;

    fn register(node: &mut Groups, machine: Self::Machine) -> Kind<Self> {
        node.sqlite("counter", move |_| machine.clone())
    }
}

impl Counts for Redb<Counter> {
    type Machine = Counter;

    fn register(node: &mut Groups, machine: Counter) -> Kind<Self> {
        node.redb("counter", move |_| machine.clone())
    }
}

/// The nodes of one cluster, whether they run or not.
struct Site {
    network: MemoryNetwork,
    dir: TempDir,
    nodes: u64,
    replicas: usize,
}

struct Node<T> {
    kind: Kind<T>,
    mailbox: Mailbox,
    task: JoinHandle<Result<()>>,
}

impl Site {
    fn new(nodes: u64, replicas: usize) -> Self {
        Self { network: MemoryNetwork::new(1), dir: tempfile::tempdir().unwrap(), nodes, replicas }
    }

    fn start_with<T: Counts>(&self, id: u64, machine: T::Machine) -> Node<T> {
        let config = on_disk(self.dir.path().join(id.to_string()));
        let transport = Arc::new(self.network.endpoint(addr(id)));
        let node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
        let mut node = node.replicas(self.replicas);
        let (kind, mailbox) = (T::register(&mut node, machine), node.mailbox());
        Node { kind, mailbox, task: tokio::spawn(node.start(id, addrs(self.nodes))) }
    }

    fn start<T: Counts>(&self, id: u64) -> Node<T> {
        self.start_with(id, T::Machine::default())
    }

    async fn start_all<T: Counts>(&self) -> Vec<Node<T>> {
        let nodes: Vec<Node<T>> = (1..=self.nodes).map(|id| self.start(id)).collect();
        join_all(nodes.iter().map(|node| node.mailbox.voters(nodes.len()))).await;
        nodes
    }
}

impl<T> Node<T> {
    async fn open(&self, name: &str) -> Group<T> {
        self.kind.open(name).await.unwrap()
    }

    async fn stop(self) {
        self.mailbox.shutdown().await.unwrap();
        within_limit(self.task).await.unwrap().unwrap();
    }
}

async fn stop_all<T>(nodes: Vec<Node<T>>) {
    join_all(nodes.into_iter().map(Node::stop)).await;
}

async fn add<T: Counts>(group: &Group<T>) -> u32 {
    loop {
        match group.propose("add".to_owned()).await {
            Err(error) if error.is_retryable() => {}
            reply => return reply.unwrap(),
        }
    }
}

/// The handles of a group with one replica among two nodes: on that replica's node, and on the other.
async fn here_and_elsewhere<T>(nodes: &[Node<T>], name: &str) -> [Group<T>; 2] {
    let mut both = [nodes[0].open(name).await, nodes[1].open(name).await];
    both.sort_by_key(|group| group.mailbox().is_err());
    assert_err!(both[1].mailbox(), Error::NotHere { .. });
    both
}

/// Runs each of these tests on both databases.
macro_rules! on_both {
    ($($test:ident),* $(,)?) => {$(
        mod $test {
            use super::*;

            #[simulated]
            async fn sqlite() {
                $test::<Sqlite<Counter>>().await;
            }

            #[simulated]
            async fn redb() {
                $test::<Redb<Counter>>().await;
            }
        }
    )*};
}

on_both!(
    any_call_can_be_the_first_with_or_without_a_replica,
    states_and_keys_survive_a_restart,
    a_deleted_group_leaves_no_file_and_its_name_starts_empty,
    a_group_that_fails_or_panics_stops_alone,
    a_wiped_node_gets_its_databases_back,
);

async fn any_call_can_be_the_first_with_or_without_a_replica<T: Counts>() {
    let site = Site::new(2, 1);
    let nodes = site.start_all::<T>().await;
    for side in 0..2 {
        let group = async |first| here_and_elsewhere(&nodes, &format!("{first}-{side}")).await;
        assert_eq!(group("query").await[side].query(()).await.unwrap(), 0);
        assert_eq!(add(&group("propose").await[side]).await, 1);
        let keyed = group("keyed").await;
        for side in [side, 1 - side] {
            assert_eq!(keyed[side].propose_once("key", "add".to_owned()).await.unwrap(), 1);
        }
        assert_err!(keyed[side].propose("reject".to_owned()).await, Error::Rejected(_));
        assert_eq!(keyed[side].query(()).await.unwrap(), 1);
    }
    stop_all(nodes).await;
}

async fn states_and_keys_survive_a_restart<T: Counts>() {
    let site = Site::new(1, 1);
    for run in 1..=2 {
        let node = site.start::<T>(1);
        let (keyed, plain) = (node.open("keyed").await, node.open("plain").await);
        assert_eq!(keyed.propose_once("key", "add".to_owned()).await.unwrap(), 1);
        assert_eq!(add(&plain).await, run);
        node.stop().await;
    }
}

async fn a_deleted_group_leaves_no_file_and_its_name_starts_empty<T: Counts>() {
    let site = Site::new(1, 1);
    let node = site.start::<T>(1);
    let old = node.open("shop").await;
    add(&old).await;
    let replicas = || count_files(&site.dir.path().join("1/groups"));
    assert_eq!(replicas(), 1);
    node.kind.delete("shop").await.unwrap();
    assert_err!(old.query(()).await, Error::NoSuchGroup { .. });
    let new = node.open("shop").await;
    assert_eq!(new.query(()).await.unwrap(), 0);
    within_limit(async {
        while replicas() > 1 {
            add(&new).await;
        }
    })
    .await;
    node.stop().await;
}

fn count_files(dir: &Path) -> usize {
    dir.read_dir().unwrap().count()
}

async fn a_group_that_fails_or_panics_stops_alone<T: Counts>() {
    for (poison, cause) in [("fail", "failed as asked"), ("panic", "panicked as asked")] {
        let site = Site::new(1, 1);
        let node = site.start::<T>(1);
        let (poisoned, other) = (node.open("poisoned").await, node.open("other").await);
        poisoned.propose(poison.to_owned()).await.unwrap_err();
        node.mailbox.reports(cause).await;
        assert_eq!(add(&other).await, 1);
        node.kind.delete("poisoned").await.unwrap();
        assert_eq!(add(&node.open("poisoned").await).await, 1);
        node.stop().await;
    }
}

async fn a_wiped_node_gets_its_databases_back<T: Counts>() {
    let site = Site::new(3, 3);
    let mut nodes = site.start_all::<T>().await;
    let names = ["a", "b", "c"];
    for name in names {
        add(&nodes[0].open(name).await).await;
    }
    nodes.pop().unwrap().stop().await;
    std::fs::remove_dir_all(site.dir.path().join("3")).unwrap();
    nodes.push(site.start(3));
    for name in names {
        let group = repaired(&nodes[2].mailbox, &nodes[2].kind, name).await;
        assert_eq!(group.local().unwrap().query(()).await.unwrap(), 1);
        assert_eq!(add(&group).await, 2);
        let comparison = group.mailbox().unwrap().compare().await.unwrap();
        assert!(comparison.all_agree(), "{comparison:?}");
    }
    stop_all(nodes).await;
}

#[simulated]
async fn each_group_migrates_after_a_rolling_upgrade() {
    let site = Site::new(3, 3);
    let old = site.start_all::<Sqlite<Counter>>().await;
    let names = ["a", "b", "c"];
    for name in names {
        add(&old[0].open(name).await).await;
    }
    let mut new = Vec::new();
    for (id, node) in (1..).zip(old) {
        node.stop().await;
        let node = site.start::<Sqlite<Counter<2>>>(id);
        for name in names.into_iter().filter(|_| id < 3) {
            assert_eq!(node.open(name).await.query(()).await.unwrap(), 1);
        }
        new.push(node);
    }
    for (node, name) in new.iter().zip(names) {
        let group = node.open(name).await;
        assert_eq!(add(&group).await, 102);
        let version = |tx: &sqlite::Transaction| Ok(tx.schema_version());
        assert_eq!(group.local().unwrap().read(version).await.unwrap(), 2);
    }
    stop_all(new).await;
}

#[simulated]
async fn a_failed_migration_is_named_to_callers_on_every_node() {
    let site = Site::new(2, 1);
    let nodes = site.start_all::<Sqlite<Counter>>().await;
    add(&nodes[0].open("shop").await).await;
    stop_all(nodes).await;
    let nodes = site.start_all::<Sqlite<Counter<3>>>().await;
    for group in here_and_elsewhere(&nodes, "shop").await.iter().rev() {
        assert_fails(group.propose("add".to_owned()).await, "malformed JSON");
        assert_eq!(group.query(()).await.unwrap(), 1);
    }
    stop_all(nodes).await;
}

#[simulated]
async fn a_mistake_in_a_pending_migration_ends_the_start_of_the_node() {
    let site = Site::new(1, 1);
    let node = site.start::<Sqlite<Counter>>(1);
    add(&node.open("shop").await).await;
    node.stop().await;
    let ended = within_limit(site.start::<Sqlite<Counter<4>>>(1).task).await.unwrap();
    assert_fails(ended, "migration 4 would fail: line 1: no such table: missing");
    let node = site.start::<Sqlite<Counter>>(1);
    assert_eq!(add(&node.open("shop").await).await, 2);
    node.stop().await;
}

#[real(threads)]
async fn stores_that_block_share_threads_and_those_that_hang_stop_no_other() {
    let (site, counter) = (Site::new(1, 1), Counter::default());
    let node = site.start_with::<Redb<Counter>>(1, counter.clone());
    let mut groups = Vec::new();
    for n in 0..24 {
        groups.push(node.open(&n.to_string()).await);
        add(&groups[n]).await;
    }
    let threads = counter.threads.lock().unwrap().len();
    assert!(threads <= 12, "{threads} threads for 24 groups");

    counter.probe.hold("hang");
    let hang = |group: Group<Redb<Counter>>| {
        tokio::spawn(async move { group.propose("hang".into()).await })
    };
    let hanging: Vec<JoinHandle<Result<u32>>> = groups.drain(..10).map(hang).collect();
    counter.probe.until(|seen| seen.count("hang") == 10).await;
    assert_eq!(add(&groups[0]).await, 2);
    counter.probe.release("hang");
    for call in hanging {
        assert_eq!(call.await.unwrap().unwrap(), 2);
    }
    node.stop().await;
}
