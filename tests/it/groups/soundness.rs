//! Groups with a replica that differs or has failed (R49). `prove flawed` covers the planner.

use std::fs;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures::StreamExt;
use futures::future::select_all;
use raftline::admin_wire::Command;
use raftline::groups::cluster::{ReplicaState, Selection};
use raftline::groups::{Group, Raw};
use raftline::testing::cluster::{Cluster, addr};
use raftline::transport::Transport;
use raftline::{ChangesError, Mailbox, Resynced, Status, pb};

use super::nodes::{Counts, Node, SEGMENT, Site, stop};
use super::operators::{ctl, has_applied_all, have, until};
use crate::raftctl::replicas::{is_spoilt, printed};
use crate::soundness::until_outvoted;
use crate::support::{
    Calls, DEADLINE, assert_contains, assert_err, assert_fails, config, number, steady,
    within_limit,
};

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

#[simulated(multi_thread)]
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

#[real(processes, multi_thread)]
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

#[real(processes, multi_thread)]
async fn r49_a_replica_that_has_failed_is_rebuilt_in_place() {
    let (site, nodes, group) = start().await;
    fail_replica(&nodes, 3).await;
    let done = ctl(&site, &nodes[0], "resync 3 --group counter/a --yes", 0).await;
    assert!(done["backup"].is_null(), "{done}");
    until(&nodes[0], have(3)).await;
    assert_eq!(number(&group.mailbox().unwrap().query(Vec::new()).await.unwrap()), 2);
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn r49_an_empty_directory_is_refused_while_another_replica_has_failed() {
    let (site, mut nodes, _) = start().await;
    fail_replica(&nodes, 2).await;
    nodes.pop().unwrap().running.stop().await;
    fs::remove_dir_all(site.dir(3)).unwrap();
    let refusal = site.restart(3).running.error().await;
    assert_contains(refusal, &["counter/a", "no quorum of sound replicas"]);
    stop(nodes).await;
}

/// As [`start`], and all nodes know that the replica of node 3 differs.
async fn start_spoilt() -> (Site, Vec<Node>, Group<Raw>) {
    let (site, nodes, group) = start().await;
    nodes[2].counts.of("a").spoil();
    until_outvoted(&group.mailbox().unwrap()).await;
    for node in &nodes {
        node.counters.open("a").await.unwrap().mailbox().unwrap().reports("replica-differs").await;
    }
    (site, nodes, group)
}

#[simulated(multi_thread)]
async fn r49_the_last_copy_of_a_side_is_wiped_only_by_force() {
    let (site, mut nodes, _) = start_spoilt().await;
    assert_fails(nodes[0].cluster.may_stop(3).await, "node 3 may have the only right state");
    nodes.pop().unwrap().running.stop().await;
    fs::remove_dir_all(site.dir(3)).unwrap();
    assert_contains(site.restart(3).running.error().await, &["counter/a", "remove 3 --force"]);

    within_limit(async { while nodes[0].cluster.force_remove(3).await.is_err() {} }).await;
    nodes.push(site.restart(3));
    until(&nodes[0], have(3)).await;
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn r49_a_wipe_is_not_judged_by_a_survey_from_before_the_difference() {
    let mut nodes = Cluster::groups(1, steady(config()), |_, mut node| {
        let counts = Counts::default();
        let handle = (node.stores("counter", counts.clone()), node.cluster(), counts);
        (node, handle)
    });
    nodes.start(3).await.unwrap();
    let (counters, cluster, counts) = nodes.handle(3).unwrap();
    let group = counters.open("a").await.unwrap();
    group.propose_once("first", "x").await.unwrap();
    let is_at_rest = |all: &[_]| have(3)(all) && has_applied_all(&all[0]);
    within_limit(async { while !is_at_rest(&cluster.groups(Selection::All, "", 1).await) {} })
        .await;

    // The leader takes a survey for its view. The rest happens within an election timeout.
    let request = pb::Request { order: Command::View.encode(), ..pb::Request::default() };
    let leader = addr(nodes.leader().await.unwrap());
    nodes.network().endpoint(addr(3)).call(&leader, request, DEADLINE).await.unwrap();
    counts.of("a").spoil();
    until_outvoted(&group.mailbox().unwrap()).await;
    for id in 1..=2 {
        let group = nodes.handle(id).unwrap().0.open("a").await.unwrap();
        group.mailbox().unwrap().reports("replica-differs").await;
    }

    // The others do not learn of the crash, so they still count node 3 as heard.
    nodes.partition(&[&[1, 2], &[3]]);
    nodes.crash(3).await.unwrap();
    nodes.wipe(3).unwrap();
    nodes.heal();
    let wiped = nodes.restart(3).unwrap();
    tokio::select! {
        ended = within_limit(nodes.ended(3)) => assert_fails(ended, "may have the only right state"),
        Ok(_) = wiped.wait_for(Status::has_leader) => panic!("the empty directory was admitted"),
    }
}

/// Resyncs node 3. A starved node may miss the survey, and the resync then changes nothing.
async fn resync_third(replica: &Mailbox) -> Resynced {
    within_limit(async {
        loop {
            match replica.resync(3).await {
                Err(error) if error.is_retryable() => {}
                resynced => return resynced.unwrap(),
            }
        }
    })
    .await
}

#[real(processes, multi_thread)]
async fn r49_a_resync_keeps_no_backup_only_if_a_new_snapshot_fails_too() {
    for is_damaged in [false, true] {
        let (_site, nodes, group) = start_spoilt().await;
        let asked = printed(&nodes[0].running.addr, "resync 3 --group counter/a", 3).await;
        assert_contains(asked, &["WITHOUT A BACKUP"]);
        let (replica, failures) = (group.mailbox().unwrap(), nodes[2].counts.of("a").1);
        failures.store(1, Relaxed);
        let before = replica.status().await.unwrap().applied;
        group.propose_once("second", "x").await.unwrap();
        replica.until(|status| status.applied > before).await;
        assert_fails(replica.snapshot_now().await, "unreadable");
        replica.reports("unreadable").await;
        failures.store(is_damaged.into(), Relaxed);
        let sound = nodes[0].counters.open("a").await.unwrap().mailbox().unwrap();
        let backup = resync_third(&sound).await.backup;
        assert_eq!(backup.map(is_spoilt), (!is_damaged).then_some(true));
        until(&nodes[0], have(3)).await;
        stop(nodes).await;
    }
}

// On one thread, a node starts only when the test waits.
#[simulated]
async fn r49_a_replica_that_needs_a_snapshot_and_cannot_keep_its_state_is_rebuilt() {
    let (site, mut nodes, _) = start_spoilt().await;
    nodes.pop().unwrap().running.stop().await;
    let group = nodes[0].counters.open("a").await.unwrap();
    // The log is kept for a member that is active.
    let is_silent = |s: &Status| s.members.iter().any(|m| m.reachable == Some(false));
    select_all(nodes.iter().map(|node| Box::pin(node.running.until(is_silent)))).await;
    assert_fails(group.mailbox().unwrap().resync(3).await, "node 3 does not report on its replica");
    let behind = group.mailbox().unwrap().read_index().await.unwrap() + 2;
    for node in &nodes {
        let replica = node.counters.open("a").await.unwrap().mailbox().unwrap();
        let flood = async {
            while replica.status().await.unwrap().snapshot <= behind {
                group.propose(vec![0; SEGMENT as usize]).await.unwrap();
            }
        };
        within_limit(flood).await;
    }
    // For a moment after its start, the replica may not count as damaged. An ordinary resync then
    // waits in vain, for several timeouts of that node.
    nodes.push(site.restart_with_timeout(3, Duration::from_secs(2)));
    let counter = nodes[2].counts.of("a");
    // The replay alone would give the right state, and a comparison could clear the difference.
    counter.spoil();
    let failures = counter.1;
    failures.store(1, Relaxed);
    until(&nodes[0], |_| failures.load(Relaxed) > 2).await;
    let replica = group.mailbox().unwrap();
    assert_eq!(resync_third(&replica).await.backup, None);
    until(&nodes[0], have(3)).await;
    stop(nodes).await;
}
