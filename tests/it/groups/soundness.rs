//! Groups with a replica that differs or has failed (R49). `prove flawed` covers the planner.

use std::fs;

use futures::StreamExt;
use raftline::ChangesError;
use raftline::groups::cluster::ReplicaState;
use raftline::groups::{Group, Raw};

use super::nodes::{Node, Site, stop};
use super::operators::{ctl, has_applied_all, have, until};
use crate::raftctl::replicas::is_spoilt;
use crate::soundness::until_outvoted;
use crate::support::{assert_contains, assert_err, number, within_limit};

/// Three nodes, and the handle of node 3 for `counter/a`. Every replica has applied one command.
async fn start() -> (Site, Vec<Node>, Group<Raw>) {
    let (site, nodes) = Site::start(3, 3).await;
    let group = nodes[2].counters.open("a").await.unwrap();
    group.propose_once("first", "x").await.unwrap();
    until(&nodes[0], |all| have(3)(all) && has_applied_all(&all[0])).await;
    (site, nodes, group)
}

/// Lets the replica on this node fail at a second command.
async fn fail_replica(nodes: &[Node], node: usize) {
    nodes[node - 1].counts.of("a").fail_once();
    nodes[0].counters.open("a").await.unwrap().propose_once("second", "x").await.unwrap();
    until(&nodes[0], |all| all[0].replicas[node - 1].state == ReplicaState::Failed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn r49_queries_and_subscribers_leave_a_replica_that_differs() {
    let (_site, nodes, group) = start().await;
    let replica = group.mailbox().unwrap();
    let mut changes = group.changes(replica.read_index().await.unwrap());
    group.propose_once("second", "y").await.unwrap();
    // The stream asks its own node first, which has the change after this read.
    replica.query(Vec::new()).await.unwrap();
    assert_eq!(within_limit(changes.next()).await.unwrap().unwrap().command, b"y");

    nodes[2].counts.of("a").spoil();
    until_outvoted(&replica).await;
    assert_eq!(number(&group.query("").await.unwrap()), 2);
    group.propose_once("third", "z").await.unwrap();
    assert_err!(within_limit(changes.next()).await.unwrap(), ChangesError::Missed(_));
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn r49_a_backup_through_a_node_that_differs_takes_a_sound_replica() {
    let (site, nodes, group) = start().await;
    nodes[2].counts.of("a").spoil();
    group.propose_once("second", "x").await.unwrap();
    until_outvoted(&group.mailbox().unwrap()).await;
    ctl(&site, &nodes[2], "backup one --group counter/a", 0).await;
    assert!(!is_spoilt(site.root().join("one")));
    assert_eq!(ctl(&site, &nodes[2], "backup all", 0).await["groups"], 1);
    for file in fs::read_dir(site.root().join("all")).unwrap() {
        assert!(!is_spoilt(file.unwrap().path()));
    }
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn r49_a_replica_that_has_failed_is_rebuilt_in_place() {
    let (site, nodes, group) = start().await;
    fail_replica(&nodes, 3).await;
    let done = ctl(&site, &nodes[0], "resync 3 --group counter/a --yes", 0).await;
    assert!(done["backup"].is_null(), "{done}");
    until(&nodes[0], have(3)).await;
    assert_eq!(number(&group.mailbox().unwrap().query(Vec::new()).await.unwrap()), 2);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn r49_an_empty_directory_is_refused_while_another_replica_has_failed() {
    let (site, mut nodes, _) = start().await;
    fail_replica(&nodes, 2).await;
    nodes.pop().unwrap().running.stop().await;
    fs::remove_dir_all(site.dir(3)).unwrap();
    let refusal = site.restart(3).running.error().await;
    assert_contains(refusal, &["counter/a", "no quorum of sound replicas"]);
    stop(nodes).await;
}
