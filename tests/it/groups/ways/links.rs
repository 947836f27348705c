//! One link among three nodes is broken, or the one between two is slow.

use raftline::Config;
use raftline::testing::cluster::{Cluster, addr};
use raftline::transport::memory::Faults;

use super::super::append;
use super::super::nodes::copies;
use super::super::operators::have;
use super::{Nodes, open, start, until};
use crate::support::{Calls, Journal, config, number, sized, volatile};

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Writes and reads each group through each node. It has had `before` writes.
async fn call_all(nodes: &Nodes, names: &[&str], before: u64) {
    for (name, id) in names.iter().flat_map(|name| [1, 2, 3].map(|id| (name, id))) {
        let (group, count) = (open(nodes, id, name).await, before + id);
        assert_eq!(append(&group, &count.to_string(), "x").await, count);
        assert_eq!(number(&group.query("").await.unwrap()), count);
    }
}

#[simulated(multi_thread)]
async fn a_single_raft_serves_on_all_nodes() {
    let mut nodes = Cluster::new(1, volatile(), |_| Journal::default());
    nodes.start(3).await.unwrap();
    let leader = nodes.leader().await.unwrap();
    nodes.partition(&[&[leader], &[leader % 3 + 1]]);
    for id in 1..=3 {
        let node = nodes.mailbox(id).unwrap();
        node.put("x").await;
        assert_eq!(node.count().await, id);
    }
}

#[simulated(multi_thread)]
async fn sleeping_groups_serve_on_all_nodes_and_their_leaders_return() {
    for is_one_way in [false, true] {
        // With short timeouts, a busy machine moves leaders for other reasons.
        let config = Config { heartbeat: Config::default().heartbeat, ..config() };
        let nodes = start(config, 3, |_| copies(Journal::default())).await;
        let names = &NAMES[..sized(3, NAMES.len())];
        call_all(&nodes, names, 0).await;
        let are_home = async |node: super::Node| {
            let all = node.groups().await;
            let is_calm = have(3)(&all) && node.stats.awake() == 0;
            is_calm && all.iter().all(|group| group.leader == Some(group.preferred))
        };
        until(&nodes, 1, are_home).await;
        let first = nodes.leader().await.unwrap();
        let (second, third) = (first % 3 + 1, (first + 1) % 3 + 1);
        match is_one_way {
            true => nodes.network().cut_one_way(&addr(first), &addr(second)),
            false => nodes.network().cut(&addr(first), &addr(second)),
        }
        call_all(&nodes, names, 3).await;
        for id in 1..=3 {
            open(&nodes, id, &format!("new {id}")).await;
            call_all(&nodes, &[&format!("new {id}")], 0).await;
        }
        for id in 1..=3 {
            let mailbox = nodes.mailbox(id).unwrap();
            until(&nodes, id, async |node| node.stats.awake() == 0 && mailbox.ready().is_ok())
                .await;
        }
        until(&nodes, third, async |node| node.cluster.may_stop(first).await.is_ok()).await;
        assert!(nodes.handle(third).unwrap().cluster.may_stop(third).await.is_err());

        nodes.heal();
        until(&nodes, third, are_home).await;
    }
}

#[simulated(multi_thread)]
async fn a_node_without_a_replica_calls_through_a_third_one() {
    let nodes = start(config(), 1, |_| copies(Journal::default())).await;
    call_all(&nodes, &NAMES, 0).await;
    nodes.partition(&[&[1], &[2]]);
    call_all(&nodes, &NAMES, 3).await;
}

#[simulated(multi_thread)]
async fn a_routed_write_gets_the_reply_that_arrives_after_a_silence() {
    let mut nodes = Cluster::groups(1, config(), |_, mut node| {
        let kind = node.stores("k", copies(Journal::default()));
        (node.replicas(1), kind)
    });
    nodes.start(2).await.unwrap();
    let open = async |id| nodes.handle(id).unwrap().open("a").await.unwrap();
    let mut both = [open(1).await, open(2).await];
    both.sort_by_key(|group| group.mailbox().is_ok());
    both[0].query("").await.unwrap();
    // The pulses pause for five election timeouts, and no message is lost.
    let delay = config().heartbeat * 50;
    nodes.network().set_faults(Faults { min_delay: delay, max_delay: delay, ..Faults::default() });
    let (one, many) = tokio::join!(both[0].propose("x"), both[0].propose_many(["y", "z"]));
    let replies = many.into_iter().chain([one]).map(|reply| number(&reply.unwrap()));
    assert_eq!(replies.sum::<u64>(), 1 + 2 + 3);
}
