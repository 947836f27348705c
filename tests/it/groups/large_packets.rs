//! The heartbeats of a node arrive and its entries do not, as with a wrong MTU.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use raftline::groups::cluster::GroupStatus;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Groups, Level, Message};

use super::nodes::copies;
use super::operators::have;
use crate::support::{
    Hooks, Journal, assert_contains, assert_fails, hooked, logger, on_disk, pause, steady,
    within_limit,
};

/// Loses what the node `id` sends on its connections for entries, while it is the faulty one.
#[derive(Debug)]
struct WrongMtu {
    id: u64,
    faulty: Arc<AtomicU64>,
}

impl Hooks for WrongMtu {
    fn passes(&self, message: &Message) -> bool {
        !message.is_bulk() || self.faulty.load(Relaxed) != self.id
    }
}

/// Asks for the status of the group until it is as wanted.
async fn until(
    cluster: &raftline::groups::Cluster,
    wanted: impl Fn(&[GroupStatus]) -> bool,
) -> GroupStatus {
    let asking = async {
        loop {
            match cluster.group("k/a").await {
                Ok(status) if wanted(std::slice::from_ref(&status)) => return status,
                Ok(_) | Err(_) => pause().await,
            }
        }
    };
    within_limit(asking).await
}

#[simulated(multi_thread)]
async fn a_blocked_group_is_unavailable_and_its_leader_may_restart() {
    let dir = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::new(1);
    let faulty = Arc::<AtomicU64>::default();
    let nodes = [1, 2, 3].map(|id| {
        let transport = hooked(&network, id, WrongMtu { id, faulty: faulty.clone() });
        let config = steady(on_disk(dir.path().join(id.to_string())));
        let mut node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
        let kind = node.stores("k", copies(Journal::default()));
        (kind, node.cluster(), node.mailbox(), tokio::spawn(node.start(id, [1, 2, 3].map(addr))))
    });
    let node = |id: u64| &nodes[id as usize - 1];
    within_limit(async { while node(1).0.open("a").await.is_err() {} }).await;

    let is_settled = |all: &[GroupStatus]| have(3)(all) && all[0].leader == Some(all[0].preferred);
    let leader = until(&node(1).1, is_settled).await.preferred;
    let sound = leader % 3 + 1;
    let (kind, cluster, mailbox, _) = node(sound);
    within_limit(async { while mailbox.transfer_leadership(sound).await.is_err() {} }).await;
    let blocked = node(leader).0.open("a").await.unwrap();
    let group = kind.open("a").await.unwrap();

    faulty.store(leader, Relaxed);
    blocked.with_timeout(Duration::from_secs(1)).propose("large").await.unwrap_err();
    let status = until(cluster, |all| all[0].level == Level::Unavailable).await;
    assert_contains(&status.cause, &[&format!("node {leader}"), "MTU"]);
    assert_contains(&status.remedy, &["may-stop"]);
    assert_fails(cluster.may_stop(leader).await, "is already down");
    assert_fails(cluster.may_restart(sound).await, "would have no quorum");
    cluster.may_restart(leader).await.unwrap();

    node(leader).2.shutdown().await.unwrap();
    within_limit(async { while group.propose("small").await.is_err() {} }).await;
    for (_, _, mailbox, running) in nodes {
        drop(mailbox.shutdown().await);
        running.await.unwrap().unwrap();
    }
}
