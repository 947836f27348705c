//! What a node, a router and `raftctl` say and do while single groups or nodes are unwell.

use std::sync::Arc;
use std::time::Duration;

use raftline::groups::{Replica, StoreFactory};
use raftline::{Error, Groups, Level, Result, async_trait};
use tempfile::TempDir;
use tokio::sync::Semaphore;

use super::append;
use super::nodes::{Node, Site, stop};
use super::operators::{ctl, have, until};
use crate::support::{
    ANY_PORT, Journal, assert_contains, assert_err, logger, on_disk, pause, within_limit,
};

/// Waits until `Mailbox::ready` has this result.
async fn until_ready(node: &Node, is_ready: bool) {
    let mut status = node.running.watch();
    while node.running.mailbox.ready().is_ok() != is_ready {
        within_limit(status.changed()).await.unwrap();
    }
}

#[simulated(multi_thread)]
async fn a_node_is_ready_with_a_failed_group_but_not_alone_or_stopped() {
    let (_site, mut nodes) = Site::start(3, 3).await;
    let poisoned = nodes[0].faulty.open("poisoned").await.unwrap();
    assert!(poisoned.with_timeout(Duration::from_secs(2)).propose("panic").await.is_err());
    for node in &nodes {
        node.until_health(Level::Unavailable).await;
    }
    for node in &nodes {
        within_limit(until_ready(node, true)).await;
    }
    // R62: the fix can be rolled out, but no disk may be wiped.
    let refused = async {
        // On a busy machine, a node may miss the pulses of another for a moment.
        loop {
            let may_restart = nodes[0].cluster.may_restart(2).await.is_ok();
            let refusal = assert_err!(nodes[0].cluster.may_stop(2).await, Error::NotReady { .. });
            if may_restart && refusal.to_string().contains("poisoned is already down") {
                break refusal;
            }
            pause().await;
        }
    };
    assert_contains(within_limit(refused).await, &["--restart"]);

    let stopped = nodes[2].running.mailbox.clone();
    stop(nodes.split_off(1)).await;
    assert_err!(stopped.ready(), Error::ShuttingDown);
    within_limit(until_ready(&nodes[0], false)).await;
    stop(nodes).await;
}

#[real(processes, multi_thread)]
async fn a_node_may_stop_only_if_every_group_keeps_its_quorum() {
    let (site, mut nodes) = Site::start(5, 3).await;
    append(&nodes[0].journals.open("a").await.unwrap(), "k", "x").await;
    let group = until(&nodes[0], have(3)).await.remove(0);
    let holders: Vec<u64> = group.replicas.iter().map(|replica| replica.node).collect();
    let outside = (1..=5).find(|id| !holders.contains(id)).unwrap();
    let line = |id: u64| format!("may-stop {id}");
    // On a busy machine, a node may miss the pulses of another for a moment.
    let until_allowed = async |node: &Node, id| {
        let mut ask = crate::raftctl::program(site.root(), &node.running.addr, &line(id));
        within_limit(async { while !ask.output().await.unwrap().status.success() {} }).await;
    };
    until_allowed(&nodes[0], holders[0]).await;

    nodes.remove(holders[0] as usize - 1).running.stop().await;
    let mut refusal = ctl(&site, &nodes[0], &line(holders[1]), 3).await;
    while refusal["reason"].to_string().contains("the catalogue") {
        until_allowed(&nodes[0], outside).await;
        refusal = ctl(&site, &nodes[0], &line(holders[1]), 3).await;
    }
    assert_contains(&refusal["reason"], &["the group journal/a", "no quorum"]);
    until_allowed(&nodes[0], outside).await;
    ctl(&site, &nodes[0], &line(9), 1).await;

    let at = nodes.iter().position(|node| node.running.id == outside).unwrap();
    nodes.remove(at).running.stop().await;
    let refusal = ctl(&site, &nodes[0], &line(nodes[1].running.id), 3).await;
    assert_contains(&refusal["reason"], &["the catalogue"]);
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn a_group_whose_store_never_opens_is_not_healthy() {
    struct Hangs(Arc<Semaphore>);

    #[async_trait]
    impl StoreFactory for Hangs {
        type Store = Journal;

        async fn open(&self, _: &Replica) -> Result<Journal> {
            drop(self.0.acquire().await);
            Ok(Journal::default())
        }
    }

    let dir = TempDir::new().unwrap();
    let config = raftline::Config { heartbeat: Duration::from_millis(10), ..on_disk(&dir) };
    let mut node = Groups::new(ANY_PORT, logger(), config).unwrap();
    let release = Arc::new(Semaphore::new(0));
    let (kind, mailbox) = (node.stores("kind", Hangs(release.clone())), node.mailbox());
    let mut status = mailbox.watch();
    let program = async {
        within_limit(status.wait_for(|s| s.health().level == Level::Healthy)).await.unwrap();
        let is_named = status.wait_for(|s| s.health.contains("kind/a: its replica on this node"));
        tokio::select! {
            _ = async { drop(kind.open("a").await); std::future::pending::<()>().await } => {}
            named = within_limit(is_named) => drop(named.unwrap()),
        }
        assert_eq!(mailbox.health().level, Level::Unavailable);
        mailbox.ready()?;
        release.close();
        within_limit(status.wait_for(|s| s.health().level == Level::Healthy)).await.unwrap();
        Ok::<_, Error>(())
    };
    node.start_with(1, [""; 0], program).await.unwrap();
}

#[real(processes, multi_thread)]
async fn a_repeated_restore_says_that_it_has_changed_nothing() {
    let (site, nodes) = Site::start(1, 1).await;
    let node = &nodes[0];
    append(&node.journals.open("a").await.unwrap(), "k", "x").await;
    ctl(&site, node, "backup all", 0).await;
    ctl(&site, node, "backup one --group journal/a", 0).await;
    node.journals.delete("a").await.unwrap();
    for existed in [false, true] {
        assert_eq!(ctl(&site, node, "restore all", 0).await["existed"], u64::from(existed));
        assert_eq!(ctl(&site, node, "restore one --group journal/b", 0).await["existed"], existed);
    }
    stop(nodes).await;
}

#[simulated(multi_thread)]
async fn a_group_is_not_reported_as_gone_while_it_is_being_deleted() {
    let (site, mut nodes) = Site::start(3, 1).await;
    append(&nodes[0].journals.open("a").await.unwrap(), "k", "x").await;
    let holder = until(&nodes[0], have(1)).await[0].replicas[0].node;
    nodes.remove(holder as usize - 1).running.stop().await;
    let journals = nodes[0].journals.with_timeout(Duration::from_secs(1));
    let is_pending = |error: Error| error.to_string().contains("being deleted");
    within_limit(async { while !journals.delete("a").await.is_err_and(is_pending) {} }).await;
    while !journals.get("a").await.map(drop).map_err(is_pending).unwrap_err() {}

    nodes.push(site.restart(holder));
    assert!(nodes[0].journals.get("a").await.unwrap().is_none());
    stop(nodes).await;
}
