//! Calls through a follower: their order, and the reported health when they cannot reach the
//! leader.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::BoxFuture;
use raftline::testing::cluster::addr;
use raftline::transport::TransportError;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Durability, Error, Level, Mailbox, NodeId, Status, pb};

use crate::support::{Calls, Hooks, Spawn, addrs, config, hooked, number, over};

/// Pairs of nodes between which requests fail, while Raft messages pass.
type Blocked = Arc<Mutex<Vec<(NodeId, NodeId)>>>;

/// A transport behind a firewall, on which large requests take longer than small ones.
#[derive(Debug)]
struct Filtered {
    id: NodeId,
    blocked: Blocked,
}

impl Hooks for Filtered {
    fn before_call<'a>(
        &'a self,
        to: &'a str,
        request: &'a pb::Request,
    ) -> BoxFuture<'a, Result<(), TransportError>> {
        Box::pin(async move {
            if self.blocked.lock().unwrap().iter().any(|(a, b)| *a == self.id && addr(*b) == to) {
                let (addr, reason) = (to.to_owned(), "blocked by the firewall".to_owned());
                return Err(TransportError::Unreachable { addr, reason });
            }
            if let Some(pb::request::Kind::Propose(propose)) = &request.kind {
                let bytes: usize = propose.commands.iter().map(|command| command.len()).sum();
                for _ in 0..bytes >> 12 {
                    tokio::task::yield_now().await;
                }
            }
            Ok(())
        })
    }
}

/// Starts three nodes on the paused tokio clock, with node 1 as leader.
async fn cluster(config: Config) -> ([Mailbox; 3], Blocked) {
    let (network, blocked) = (MemoryNetwork::new(1), Blocked::default());
    let config = Config { own_thread: false, durability: Durability::Volatile, ..config };
    let nodes = [1, 2, 3].map(|id| {
        let transport = hooked(&network, id, Filtered { id, blocked: blocked.clone() });
        over(transport, id, config.clone()).spawn_start(id, &addrs(3)).mailbox
    });
    for node in &nodes {
        until(node, is_healthy).await;
    }
    nodes[0].transfer_leadership(1).await.unwrap();
    for node in &nodes {
        until(node, |s| s.leader_id == 1 && is_healthy(s)).await;
    }
    (nodes, blocked)
}

fn is_healthy(status: &Status) -> bool {
    status.health().level == Level::Healthy
}

async fn until(node: &Mailbox, wanted: impl FnMut(&Status) -> bool) -> Status {
    node.with_timeout(Duration::from_secs(120)).until(wanted).await
}

#[simulated(only)]
async fn a_follower_whose_calls_fail_is_unavailable_and_gives_the_reason() {
    let ([leader, follower, _third], blocked) = cluster(config()).await;
    blocked.lock().unwrap().push((2, 1));
    let status = until(&follower, |s| s.health().level == Level::Unavailable).await;
    assert!(status.health.contains("blocked by the firewall"), "{}", status.health);
    let error = follower.with_timeout(Duration::from_secs(1)).propose("a").await.unwrap_err();
    assert!(
        matches!(&error, Error::NotReady { reason, .. } if reason.contains("firewall")),
        "{error}"
    );
    let status = until(&leader, |s| s.health.contains("cannot forward calls")).await;
    assert_eq!((status.health().level, status.leader_id), (Level::Degraded, 1));
    blocked.lock().unwrap().clear();
    until(&follower, is_healthy).await;
    assert_eq!(number(&follower.propose("a").await.unwrap()), 1);
}

#[simulated(only)]
async fn a_leader_that_no_follower_can_call_steps_down() {
    let (nodes, blocked) = cluster(config()).await;
    blocked.lock().unwrap().extend([(2, 1), (3, 1)]);
    for (count, node) in (1..).zip(&nodes) {
        until(node, |s| s.leader_id > 1 && is_healthy(s)).await;
        assert_eq!(number(&node.propose("a").await.unwrap()), count);
    }
}

#[simulated(only)]
async fn propose_many_keeps_its_order_through_any_node_and_beyond_the_bounds() {
    let small = Config { max_entry_size: 256 << 10, max_size_per_msg: 256 << 10, ..config() };
    let (nodes, _) = cluster(Config { max_pending_requests: 32, ..small }).await;
    for (round, node) in (0..).zip(&nodes) {
        let commands = (0..100).map(|n| vec![0; if n % 3 == 0 { 256 << 10 } else { n << 10 }]);
        let answers = node.propose_many(commands).await;
        let places: Vec<u64> = answers.into_iter().map(|answer| number(&answer.unwrap())).collect();
        assert_eq!(places, (round * 100 + 1..).take(100).collect::<Vec<u64>>());
    }
}

#[simulated(only)]
async fn reset_time_works_through_any_node_and_leaves_a_right_time_alone() {
    let (nodes, _) = cluster(config()).await;
    nodes[0].propose("a").await.unwrap();
    let last = nodes[0].status().await.unwrap().last_index;
    for node in &nodes {
        node.reset_time().await.unwrap();
    }
    assert_eq!(nodes[0].status().await.unwrap().last_index, last);
}

#[simulated(only)]
async fn wait_for_checks_the_current_status_even_with_a_timeout_of_zero() {
    let (nodes, _) = cluster(config()).await;
    let hasty = nodes[0].with_timeout(Duration::ZERO);
    assert_eq!(hasty.wait_for(|s| s.leader_id == 1).await.unwrap().leader_id, 1);
    assert!(matches!(hasty.wait_for(|_| false).await, Err(Error::Timeout)));
}
