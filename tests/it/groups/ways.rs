//! Calls find a way around broken links, replicas that hang or have failed, and full disks.

mod deadlines;
mod disks;
mod links;

use std::sync::Arc;
use std::time::Duration;

use raftline::admin_wire::{Action, Command, OnGroups, OnState};
use raftline::groups::cluster::{GroupStatus, ReplicaState, Selection};
use raftline::groups::{self, Kind, Raw, Stats, StoreFactory};
use raftline::testing::cluster::Cluster;
use raftline::transport::Transport;
use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::{Config, Error, Groups, Level, StoreState, pb};
use tokio::sync::Semaphore;

use super::nodes::{Site, copies, stop};
use super::operators::have;
use crate::support::{
    Calls, Faulty, assert_contains, assert_times_out, config, logger, steady, within_limit,
};

#[derive(Clone)]
struct Node {
    kind: Kind<Raw>,
    cluster: groups::Cluster,
    stats: Stats,
}

type Nodes = Cluster<Groups, Node>;

/// Three nodes on a network in memory, with the kind `k`.
async fn start<F: StoreFactory>(
    config: Config,
    replicas: usize,
    factory: impl Fn(u64) -> F + Send + Sync + 'static,
) -> Nodes {
    let nodes = Cluster::groups(1, config, move |id, node| {
        let mut node = node.replicas(replicas);
        let kind = node.stores("k", factory(id));
        let handle = Node { kind, cluster: node.cluster(), stats: node.stats() };
        (node, handle)
    });
    let mut nodes = nodes.with_logger(logger());
    nodes.start(3).await.unwrap();
    nodes
}

async fn open(nodes: &Nodes, id: u64, name: &str) -> groups::Group<Raw> {
    nodes.handle(id).unwrap().kind.open(name).await.unwrap()
}

/// Asks a node until the answer is true.
async fn until(nodes: &Nodes, id: u64, wanted: impl AsyncFn(Node) -> bool) {
    let mut status = nodes.mailbox(id).unwrap().watch();
    let asking = async {
        while !wanted(nodes.handle(id).unwrap()).await {
            drop(tokio::time::timeout(Duration::from_secs(1), status.changed()).await);
        }
    };
    within_limit(asking).await;
}

impl Node {
    async fn groups(&self) -> Vec<GroupStatus> {
        self.cluster.groups(Selection::All, "", 100).await
    }
}

#[simulated(multi_thread)]
async fn calls_leave_a_replica_that_hangs_on_their_own_node() {
    let release = Arc::new(Semaphore::new(0));
    let permits = [release.clone(), Arc::new(Semaphore::new(2))];
    let factory = move |id| copies(Faulty(permits[usize::from(id != 1)].clone()));
    let nodes = start(config(), 3, factory).await;
    let group = open(&nodes, 1, "a").await;
    until(&nodes, 1, async |node| have(3)(&node.groups().await)).await;
    let replica = group.mailbox().unwrap();
    let _hangs = replica.spawn_propose("hang");
    replica.until(|s| s.store == StoreState::Hanging && s.leader_id > 1).await;
    // An election may leave a call with this replica.
    let group = group.with_timeout(Duration::from_secs(2));
    within_limit(async { while group.query("").await.is_err() {} }).await;

    until(&nodes, 1, async |node| {
        let status = node.groups().await.remove(0);
        status.level == Level::AtRisk && status.cause.contains("hangs")
    })
    .await;
    release.close();
}

#[simulated(multi_thread)]
async fn a_routed_call_ends_with_the_cause_of_its_refusals() {
    let nodes = start(config(), 1, |_| copies(Faulty(Arc::new(Semaphore::new(0))))).await;
    let group = open(&nodes, 1, "a").await;
    until(&nodes, 1, async |node| {
        drop(group.with_timeout(Duration::from_secs(1)).propose("fail").await);
        node.groups().await[0].replicas[0].state == ReplicaState::Failed
    })
    .await;
    // No multiple of the pause between attempts: one that is on its way has an unknown outcome.
    let (short, cause) = (Duration::from_millis(52), "no replica of the group runs");
    let write = assert_times_out(short, async |t| group.with_timeout(t).propose("").await, cause);
    let read = assert_times_out(short, async |t| group.with_timeout(t).query("").await, cause);
    assert!(matches!((write.await, read.await), (Error::NotReady { .. }, Error::NotReady { .. })));
}

#[simulated(multi_thread)]
async fn r23_a_routed_command_whose_outcome_no_leader_knows_does_not_fill_the_log() {
    let nodes = start(steady(config()), 1, |_| copies(Faulty(Arc::new(Semaphore::new(0))))).await;
    let mut handles = Vec::new();
    for id in 1..=3 {
        handles.push(open(&nodes, id, "a").await);
    }
    handles[0].propose_once("first", "").await.unwrap();
    handles.sort_by_key(|group| group.mailbox().is_ok());
    let [router, _, holder] = &handles[..] else { unreachable!() };
    let index = holder.mailbox().unwrap().read_index().await.unwrap() + 1;
    let skip = until(&nodes, 1, async |node| {
        node.groups().await[0].replicas[0].state == ReplicaState::Failed
            && !node.cluster.retry("k/a", &[index]).await.unwrap().is_empty()
    });
    let (reply, ()) = tokio::join!(router.propose("panic"), skip);
    assert!(matches!(reply, Err(Error::Unknown { .. })), "{reply:?}");
    router.propose_once("next", "").await.unwrap();
    let last = holder.mailbox().unwrap().read_index().await.unwrap();
    assert!(last < index + 20, "the log has grown from {index} to {last}");
}

#[simulated(multi_thread)]
async fn no_more_nodes_may_fail_than_the_smallest_group_tolerates() {
    let nodes = start(config(), 1, |_| copies(Faulty(Arc::new(Semaphore::new(0))))).await;
    open(&nodes, 1, "a").await;
    until(&nodes, 1, async |_| {
        let health = nodes.mailbox(nodes.leader().await.unwrap()).unwrap().health();
        let is_told = health.spare == Some(0) && health.summary.ends_with("may fail: 0");
        health.level == Level::Healthy && is_told
    })
    .await;
}

#[simulated(multi_thread)]
async fn no_node_may_fail_while_a_replica_has_failed_and_its_leader_reports_that() {
    let nodes = start(config(), 3, |id| copies(FailsOn(id == 3))).await;
    open(&nodes, 3, "a").await.query("").await.unwrap();
    nodes.handle(1).unwrap().cluster.prefer_leader("k/a", 1).await.unwrap();
    until(&nodes, 1, async |node| node.groups().await[0].leader == Some(1)).await;
    open(&nodes, 1, "a").await.propose_once("1", "x").await.unwrap();
    until(&nodes, 1, async |_| {
        let health = |id| nodes.mailbox(id).unwrap().health();
        let is_reported = [1, 2].iter().any(|id| health(*id).level == Level::AtRisk);
        is_reported && health(nodes.leader().await.unwrap()).spare.unwrap_or(0) == 0
    })
    .await;
}

/// If true, it fails at every command.
#[derive(Clone)]
struct FailsOn(bool);

#[raftline::async_trait]
impl raftline::Store for FailsOn {
    async fn apply(&mut self, _: &[u8]) -> raftline::Result<Vec<u8>> {
        if self.0 { Err(Error::fatal("broken")) } else { Ok(Vec::new()) }
    }

    async fn query(&self, _: &[u8]) -> raftline::Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> raftline::Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> raftline::Result<()> {
        Ok(())
    }
}

async fn relayed(through: &str, to: u64, command: Command) -> String {
    let order = Command::Relay(to, 60, command.encode()).encode();
    let transport = GrpcTransport::mounted(GrpcOptions::default());
    let request = pb::Request { order, ..pb::Request::default() };
    format!("{:?}", transport.call(through, request, Duration::from_secs(60)).await)
}

#[real(sockets, multi_thread)]
async fn a_node_relays_a_command_of_raftctl_to_a_member_once() {
    let (_site, nodes) = Site::start(2, 1).await;
    super::append(&nodes[0].journals.open("a").await.unwrap(), "k", "x").await;
    nodes[1].journals.open("a").await.unwrap();
    let holder = super::operators::until(&nodes[0], have(1)).await[0].replicas[0].node;
    let other = &nodes[2 - holder as usize].running.addr;
    let snapshot = Command::Groups(60, OnGroups::State(OnState::Snapshot, "journal/a".into()));
    assert_contains(relayed(other, holder, snapshot.clone()).await, &["Reply"]);
    assert_contains(relayed(other, 9, snapshot.clone()).await, &["not a member"]);
    let twice = Command::Relay(holder, 60, snapshot.encode());
    assert_contains(relayed(other, holder, twice).await, &["does not understand"]);
    stop(nodes).await;
}

#[real(sockets, multi_thread)]
async fn a_node_that_refuses_changes_from_raftctl_relays_none() {
    let dir = tempfile::tempdir().unwrap();
    let first = crate::raftctl::start(1, dir.path(), true, None);
    let second = crate::raftctl::start(2, dir.path(), false, Some(&first));
    second.voters(2).await;
    assert_contains(relayed(&second.addr, 1, Command::Overview).await, &["Reply"]);
    let snapshot = Command::Within(60, Action::State(OnState::Snapshot));
    assert_contains(relayed(&second.addr, 1, snapshot).await, &["admin_without_tls"]);
    second.stop().await;
    first.stop().await;
}
