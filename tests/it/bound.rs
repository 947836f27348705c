//! Commands that are bound to a leader's term (R78). `prove leaders` checks them under faults.

use std::time::Duration;

use raftline::testing::cluster::Cluster;
use raftline::{Config, Error};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::Instant;

use crate::simulated_time::Leases;
use crate::support::{Calls, assert_err, config, steady, trio};

const LEASE: (u64, Duration) = (7, Duration::from_secs(3600));

#[simulated]
async fn r78_a_bound_handle_works_only_on_the_leader_of_its_term() {
    let (cluster, [leader, follower, _]) = trio(config()).await;
    let node = cluster.mailbox(leader).unwrap();
    let term = node.status().await.unwrap().term;
    node.in_term(term).propose("now").await.unwrap();

    let elsewhere = cluster.mailbox(follower).unwrap().in_term(term);
    for bound in [node.in_term(term - 1), node.in_term(term + 1), elsewhere.clone()] {
        assert_err!(bound.propose("x").await, Error::NotLeader { .. });
        assert_err!(bound.propose_once("key", "x").await, Error::NotLeader { .. });
        assert_err!(bound.propose_many(["x"]).await.remove(0), Error::NotLeader { .. });
    }
    elsewhere.in_term(None).propose("anywhere").await.unwrap();
}

#[simulated(only)]
async fn r78_a_bound_command_does_not_wait_for_another_leader() {
    let (cluster, [leader, one, other]) = trio(config()).await;
    let node = cluster.mailbox(leader).unwrap();
    let bound = node.in_term(node.status().await.unwrap().term);
    cluster.partition(&[&[leader], &[one, other]]);
    node.until(|status| !status.is_leader()).await;

    let began = Instant::now();
    assert_err!(bound.propose("x").await, Error::NotLeader { .. });
    assert!(began.elapsed() < config().election_timeout());
}

#[simulated(only)]
async fn r78_the_handles_of_a_bound_group_are_bound() {
    let mut cluster = Cluster::groups(1, Config::default(), |_, mut node| {
        let leases = node.typed("leases", |_| Leases::default());
        (node, leases)
    });
    cluster.start(4).await.unwrap();
    cluster.handle(1).unwrap().open("a").await.unwrap().propose(LEASE).await.unwrap();
    let leader = cluster.group_leader("leases/a").await.unwrap();
    let group = cluster.handle(leader).unwrap().open("a").await.unwrap();
    let term = group.mailbox().unwrap().status().await.unwrap().term;
    group.in_term(term).propose(LEASE).await.unwrap();
    let stale = group.in_term(term - 1).local().unwrap();
    assert_err!(stale.propose(LEASE).await, Error::NotLeader { .. });

    // One of these nodes has no replica.
    for id in (1..=4).filter(|id| *id != leader) {
        let bound = cluster.handle(id).unwrap().open("a").await.unwrap().in_term(term);
        assert_err!(bound.propose(LEASE).await, Error::NotLeader { .. });
        assert_err!(bound.propose_many([LEASE]).await.remove(0), Error::NotLeader { .. });
    }
}

#[simulated(only)]
async fn a_task_that_panics_starts_again_in_its_term_after_a_pause() {
    let (cluster, [leader, ..]) = trio(config()).await;
    let node = cluster.mailbox(leader).unwrap();
    let (started, mut starts) = unbounded_channel();
    let task = move |term| {
        started.send((term, Instant::now())).unwrap();
        async { std::panic::resume_unwind(Box::new("a bug in the task")) }
    };
    tokio::spawn(async move { node.while_leading(task).await });

    let (first, second) = (starts.recv().await.unwrap(), starts.recv().await.unwrap());
    assert_eq!(first.0, second.0);
    assert!(second.1 - first.1 >= 10 * steady(config()).election_timeout());
}
