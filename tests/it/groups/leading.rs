//! Tasks on the leaders of groups.

mod metrics;
mod outbox;
mod splitting;

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use raftline::groups::{Kind, Leadership};
use raftline::testing::cluster::Cluster;
use raftline::{Consistency, Context, Groups, Mailbox, NodeId, Queries, StateMachine};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::nodes::{Node, Site, stop};
use super::operators::{has_applied_all, have, until};
use crate::support::{config, within_limit};

/// The tasks that run: the name of each group, and its node.
#[derive(Clone, Default)]
struct Tasks(watch::Sender<Vec<(String, NodeId)>>);

struct Listed(Tasks, (String, NodeId));

impl Drop for Listed {
    fn drop(&mut self) {
        self.0
            .0
            .send_modify(|all| drop(all.remove(all.iter().position(|t| *t == self.1).unwrap())));
    }
}

impl Tasks {
    fn spawn<T: 'static>(&self, node: NodeId, kind: Kind<T>) -> JoinHandle<()> {
        let tasks = self.clone();
        let task = move |leadership: Leadership<T>| {
            let listed = Listed(tasks.clone(), (leadership.group().name().to_owned(), node));
            tasks.0.send_modify(|all| all.push(listed.1.clone()));
            async move {
                let _listed = listed;
                pending().await
            }
        };
        tokio::spawn(async move { kind.while_leading(task).await })
    }

    /// Waits until the only task is that of the group "a" on such a node, and returns the node.
    async fn only(&self, is_wanted: impl Fn(NodeId) -> bool) -> NodeId {
        let holds =
            |all: &Vec<(String, NodeId)>| all.len() == 1 && all[0].0 == "a" && is_wanted(all[0].1);
        within_limit(self.0.subscribe().wait_for(holds)).await.unwrap()[0].1
    }

    async fn none(&self) {
        within_limit(self.0.subscribe().wait_for(Vec::is_empty)).await.unwrap();
    }
}

/// Checks with each status of the node, which comes at least once in an election timeout.
async fn eventually(node: &Mailbox, holds: impl AsyncFn() -> bool) {
    let mut status = node.watch();
    let reached = async {
        while !holds().await {
            // A slow check would always find a newer status, and never let other tasks run.
            status.mark_unchanged();
            status.changed().await.unwrap();
        }
    };
    within_limit(reached).await;
}

/// Nodes with the group `counter/a`, whose three replicas have applied a command.
async fn counting(count: u64) -> (Site, Vec<Node>, Tasks) {
    let ((site, nodes), tasks) = (Site::start(count, 3).await, Tasks::default());
    for kind in [&nodes[0].counters, &nodes[0].journals] {
        kind.open("a").await.unwrap().propose_once("first", "x").await.unwrap();
    }
    until(&nodes[0], |all| have(3)(all) && has_applied_all(&all[0])).await;
    nodes.iter().for_each(|node| drop(tasks.spawn(node.running.id, node.counters.clone())));
    (site, nodes, tasks)
}

#[simulated(multi_thread)]
async fn a_task_follows_a_move_and_ends_with_a_delete() {
    let (_site, nodes, tasks) = counting(4).await;
    let (first, cluster) = (tasks.only(|_| true).await, &nodes[0].cluster);
    let replicas = cluster.group("counter/a").await.unwrap().replicas;
    let free = (1..=4).find(|id| replicas.iter().all(|replica| replica.node != *id)).unwrap();
    cluster.move_replica("counter/a", first, free).await.unwrap();
    tasks.only(|node| node != first).await;
    until(&nodes[0], have(3)).await;
    cluster.prefer_leader("counter/a", free).await.unwrap();
    tasks.only(|node| node == free).await;

    nodes[0].counters.delete("a").await.unwrap();
    tasks.none().await;
    nodes[0].counters.open("a").await.unwrap();
    tasks.only(|_| true).await;
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn a_task_leaves_a_replica_that_fails() {
    let (_site, nodes, tasks) = counting(3).await;
    let first = tasks.only(|_| true).await;
    nodes[first as usize - 1].counts.of("a").fail_once();
    let group = nodes[first as usize % 3].counters.open("a").await.unwrap();
    group.propose_once("second", "x").await.unwrap();
    tasks.only(|node| node != first).await;
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn r49_a_task_leaves_a_replica_that_differs() {
    let (_site, nodes, tasks) = counting(3).await;
    let first = tasks.only(|_| true).await;
    let node = &nodes[first as usize - 1];
    node.counts.of("a").spoil();
    crate::soundness::until_outvoted(&node.counters.open("a").await.unwrap().mailbox().unwrap())
        .await;
    tasks.only(|node| node != first).await;
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn a_draft_gets_its_task_only_once_it_is_published() {
    let (site, nodes, _) = counting(3).await;
    let (kind, path) = (&nodes[0].journals, site.root().join("backup"));
    let replica = kind.open("a").await.unwrap().mailbox().unwrap();
    replica.backup(std::fs::File::create(&path).unwrap()).await.unwrap();
    let (found, mut findings) = tokio::sync::mpsc::unbounded_channel();
    for node in &nodes {
        let (kind, found) = (node.journals.clone(), found.clone());
        tokio::spawn(async move {
            let (kind, found) = (&kind, &found);
            let task = |leadership: Leadership<_>| async move {
                if leadership.group().name() == "copy" {
                    _ = found.send(kind.get("copy").await.is_ok_and(|group| group.is_some()));
                }
            };
            kind.while_leading(task).await;
        });
    }
    kind.create_from("copy", &path).await.unwrap();
    assert_eq!(within_limit(findings.recv()).await, Some(true));
    stop(nodes).await;
}

/// A command sets a timer, which counts without a reply.
#[derive(Default, Serialize, Deserialize)]
struct Bell {
    due: Option<SystemTime>,
    rung: u64,
}

impl StateMachine for Bell {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), context: &Context) {
        self.due = Some(context.time + Duration::from_millis(200));
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.due
    }

    fn wake(&mut self, _: &Context) -> Option<()> {
        (self.due, self.rung) = (None, self.rung + 1);
        None
    }
}

impl Queries for Bell {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.rung
    }
}

type Bells = Cluster<Groups, (Kind<Bell>, raftline::groups::Stats)>;

/// Each node lists its tasks from before its start on.
async fn bells(count: u64) -> (Bells, Tasks) {
    let tasks = Tasks::default();
    let listed = tasks.clone();
    let mut cluster = Cluster::groups(1, config(), move |id, mut node| {
        let handle = (node.typed("bell", |_| Bell::default()), node.stats());
        listed.spawn(id, handle.0.clone());
        (node, handle)
    });
    cluster.start(count).await.unwrap();
    cluster.handle(1).unwrap().0.open("a").await.unwrap().query(()).await.unwrap();
    (cluster, tasks)
}

async fn asleep(cluster: &Bells, id: NodeId) {
    let (_, stats) = cluster.handle(id).unwrap();
    eventually(&cluster.mailbox(id).unwrap(), async || stats.replicas() > 0 && stats.awake() == 0)
        .await;
}

#[simulated]
async fn the_task_of_a_sleeping_group_survives_a_partition_and_a_restart_without_a_call() {
    let (mut cluster, tasks) = bells(3).await;
    let first = tasks.only(|_| true).await;
    asleep(&cluster, first).await;
    cluster.partition(&[&[first], &[first % 3 + 1, (first + 1) % 3 + 1]]);
    tasks.only(|node| node != first).await;
    cluster.heal();

    let call = Tasks::default().spawn(1, cluster.handle(1).unwrap().0);
    for id in 1..=3 {
        cluster.crash(id).await.unwrap();
    }
    within_limit(call).await.unwrap();
    tasks.none().await;
    (1..=3).for_each(|id| drop(cluster.restart(id).unwrap()));
    tasks.only(|_| true).await;
}

#[simulated]
async fn a_waiting_task_lets_its_group_sleep_and_sees_a_silent_timer_and_a_restore() {
    let (cluster, _) = bells(1).await;
    let ((kind, _), (seen, mut rung)) = (cluster.handle(1).unwrap(), watch::channel(None));
    let seen = &seen;
    let task = |leadership: Leadership<Bell>| async move {
        loop {
            let read = leadership.group().query_with((), Consistency::Linearizable).await.unwrap();
            seen.send_replace(Some(read.0));
            leadership.changed(read.1).await;
        }
    };
    let test = async {
        let (group, backup) =
            (kind.open("a").await.unwrap(), tempfile::NamedTempFile::new().unwrap());
        group.mailbox().unwrap().backup(backup.reopen().unwrap()).await.unwrap();
        for count in 0..3 {
            rung.wait_for(|rung| *rung == Some(count)).await.unwrap();
            asleep(&cluster, 1).await;
            group.propose(()).await.unwrap();
        }
        rung.wait_for(|rung| *rung == Some(3)).await.unwrap();
        kind.restore("a", backup.path()).await.unwrap();
        rung.wait_for(|rung| *rung == Some(0)).await.unwrap();
    };
    tokio::select! {
        () = kind.while_leading(task) => panic!("the node has stopped"),
        () = within_limit(test) => {}
    }
}

#[simulated]
async fn a_task_that_panics_starts_again_and_one_that_finishes_does_not() {
    let (cluster, _) = bells(1).await;
    let ((kind, _), (ran, mut runs)) = (cluster.handle(1).unwrap(), watch::channel(Vec::new()));
    kind.open("b").await.unwrap().query(()).await.unwrap();
    let has_panicked = AtomicBool::new(false);
    let task = |leadership: Leadership<Bell>| {
        let name = leadership.group().name().to_owned();
        assert!(name == "a" || has_panicked.swap(true, Ordering::Relaxed), "a bad tenant");
        ran.send_modify(|runs| runs.push((name, leadership.term())));
        tokio::task::yield_now()
    };
    let both = runs.wait_for(|runs| ["a", "b"].iter().all(|n| runs.iter().any(|run| run.0 == *n)));
    tokio::select! {
        () = kind.while_leading(task) => panic!("the node has stopped"),
        runs = within_limit(both) => {
            let runs = runs.unwrap();
            assert_eq!(BTreeSet::from_iter(&*runs).len(), runs.len());
        }
    }
}
