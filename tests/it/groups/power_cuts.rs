//! Groups are served after a power cut, although the catalogue has no quorum (R42).

use raftline::groups::Raw;
use raftline::testing::cluster::Cluster;
use raftline::{Groups, Kind, NodeId};

use super::append;
use super::nodes::copies;
use crate::support::{Journal, config, number};

type Nodes = Cluster<Groups, (Kind<Raw>, raftline::groups::Cluster)>;

async fn five_nodes(replicas: usize) -> Nodes {
    let mut nodes = Cluster::groups(1, config(), move |_, node| {
        let mut node = node.replicas(replicas);
        let handles = (node.stores("journal", copies(Journal::default())), node.cluster());
        (node, handles)
    });
    nodes.start(5).await.unwrap();
    nodes
}

/// Creates a group with one command, and returns the nodes of its replicas.
async fn create(nodes: &Nodes, name: &str) -> Vec<NodeId> {
    let (journals, cluster) = nodes.handle(1).unwrap();
    append(&journals.open(name).await.unwrap(), "first", "x").await;
    let group = cluster.group(&format!("journal/{name}")).await.unwrap();
    group.replicas.iter().map(|replica| replica.node).collect()
}

async fn cut_power(nodes: &mut Nodes, back: &[NodeId]) {
    for id in nodes.running() {
        nodes.crash(id).await.unwrap();
    }
    for id in back {
        nodes.restart(*id).unwrap();
    }
}

async fn assert_served(nodes: &Nodes, id: NodeId, name: &str) {
    let group = nodes.handle(id).unwrap().0.open(name).await.unwrap();
    assert_eq!(append(&group, "second", "x").await, 2);
    assert_eq!(number(&group.query("").await.unwrap()), 2);
}

#[simulated(multi_thread)]
async fn r42_the_replicas_of_the_newest_group_serve_it_however_soon_the_power_fails() {
    let mut nodes = five_nodes(2).await;
    create(&nodes, "older").await;
    let holders = create(&nodes, "newest").await;

    cut_power(&mut nodes, &holders).await;
    for id in holders {
        assert_served(&nodes, id, "newest").await;
    }
}

#[simulated(multi_thread)]
async fn r42_a_node_without_a_replica_finds_the_newest_group_after_a_power_cut() {
    let mut nodes = five_nodes(1).await;
    let holder = create(&nodes, "newest").await[0];
    let other = holder % 5 + 1;
    let mailbox = nodes.mailbox(other).unwrap();
    mailbox.read_index().await.unwrap();
    tokio::time::sleep(config().heartbeat * 10).await;

    cut_power(&mut nodes, &[holder, other]).await;
    assert_served(&nodes, other, "newest").await;
}
