//! Bootstrap with `start`: empty nodes form one cluster in any start order, and later nodes join
//! it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raftline::log::memory::MemoryLog;
use raftline::log::{LogBatch, LogStorage};
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::vfs::MemVfs;
use raftline::{Config, Error, Raft, Status};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use crate::support::{
    Calls, Journal, Lines, Running, Spawn, addrs, assert_contains, assert_err, assert_fails,
    config, crash_all, listen, listen_at, logger, number, one_cluster, stop_all, volatile,
    within_limit,
};

/// Machines with disks, and the network between them.
struct Rack {
    network: MemoryNetwork,
    disks: BTreeMap<u64, (MemoryLog, MemVfs)>,
    config: Config,
}

impl Rack {
    fn new() -> Self {
        Self { network: MemoryNetwork::new(7), disks: BTreeMap::new(), config: config() }
    }

    /// Creates a node on this machine, without starting it.
    fn node(&mut self, machine: u64, logger: slog::Logger) -> Raft<Journal> {
        let (log, files) = self.disks.entry(machine).or_default().clone();
        let transport = Arc::new(self.network.endpoint(addr(machine)));
        let (store, config) = (Journal::default(), self.config.clone());
        Raft::with_transport(transport, addr(machine), store, logger, config)
            .unwrap()
            .with_log(Box::new(log), Arc::new(files))
    }

    /// Starts a node whose id is the machine's number.
    fn start(&mut self, machine: u64, list: &[String]) -> Running {
        self.start_as(machine, machine, list)
    }

    fn start_as(&mut self, id: u64, machine: u64, list: &[String]) -> Running {
        self.node(machine, logger()).spawn_start(id, list)
    }

    /// Starts nodes 1 to `count`, each with the addresses of all.
    fn start_all(&mut self, count: u64) -> Vec<Running> {
        (1..=count).map(|id| self.start(id, &addrs(count))).collect()
    }
}

#[simulated(multi_thread)]
async fn three_nodes_bootstrap_one_cluster_and_resume_it_whatever_their_lists_are() {
    let mut rack = Rack::new();
    let nodes = rack.start_all(3);
    let cluster = one_cluster(&nodes, 3).await;
    assert_eq!(number(&nodes[1].put("x").await), 1);
    stop_all(nodes).await;
    let again = [rack.start(1, &[]), rack.start(2, &[addr(9)]), rack.start(3, &addrs(5))];
    for node in again {
        assert_eq!(node.voters(3).await.cluster_id, cluster);
        assert_eq!(node.count().await, 1);
    }
}

#[simulated(multi_thread)]
async fn while_an_initial_member_is_missing_the_others_wait_and_name_it() {
    let mut rack = Rack::new();
    // A node's own address may be left out of its list.
    let first = rack.start(1, &[addr(2), addr(3)]);
    let second = rack.start(2, &addrs(3));
    for node in [&first, &second] {
        node.reports("2 of 3 initial members are running").await;
        node.reports("waiting for n3:1 (no answer)").await;
        assert_eq!(node.watch().borrow().cluster_id, "");
        let hurried = node.with_timeout(Duration::from_millis(1));
        let error = hurried.propose("x").await.unwrap_err();
        assert!(matches!(error, Error::NotReady { .. }) && error.is_retryable(), "{error}");
        assert_contains(&error, &["waiting for n3:1 (no answer)"]);
    }
    let third = rack.start(3, &[addr(1), addr(2), addr(3)]);
    let cluster = one_cluster([&third, &first], 3).await;
    // A new node joins the existing cluster, although its list differs.
    let fourth = rack.start(4, &addrs(4));
    assert_eq!(fourth.voters(4).await.cluster_id, cluster);
    assert_eq!(number(&fourth.put("x").await), 1);
}

#[simulated(multi_thread)]
async fn a_partition_delays_the_bootstrap_and_never_doubles_it() {
    let mut rack = Rack::new();
    rack.network.cut(&addr(1), &addr(3));
    let nodes = rack.start_all(3);
    nodes[0].reports("n3:1 (no answer)").await;
    nodes[2].reports("n1:1 (no answer)").await;
    nodes[1].reports("waiting for node 1 at n1:1").await;
    rack.network.heal();
    one_cluster(&nodes, 3).await;
}

/// Moves members between machines while the cluster is down; `exchange` lists (from, to). They need
/// each other's votes, but each stored address now leads to the node itself or to another member.
async fn members_find_each_other_after(exchange: &[(u64, u64)], of: u64, lagging: bool) {
    let mut rack = Rack::new();
    let mut nodes = rack.start_all(of);
    let cluster = one_cluster(&nodes, of as usize).await;
    if lagging {
        nodes.pop().unwrap().crash().await;
    }
    // With `lagging`, this write needs all remaining nodes, so each of them has it.
    nodes[0].put("x").await;
    crash_all(nodes).await;
    let moved: Vec<_> =
        exchange.iter().map(|(id, to)| (*to, rack.disks.remove(id).unwrap())).collect();
    rack.disks.extend(moved);
    let started: Vec<_> = exchange.iter().map(|(id, to)| rack.start_as(*id, *to, &[])).collect();
    for node in started {
        assert_eq!(node.voters(of as usize).await.cluster_id, cluster);
        assert_eq!(node.count().await, 1);
    }
}

#[simulated(multi_thread)]
async fn two_that_exchanged_their_addresses_find_each_other() {
    members_find_each_other_after(&[(1, 2), (2, 1)], 2, false).await;
}

#[simulated(multi_thread)]
async fn three_that_exchanged_their_addresses_in_a_circle_find_each_other() {
    members_find_each_other_after(&[(1, 2), (2, 3), (3, 1)], 3, false).await;
}

/// Of the three restarted nodes, the one that did not move lags and cannot win. Node 1 stays down.
#[simulated(multi_thread)]
async fn two_of_four_that_exchanged_their_addresses_elect_one_of_them() {
    members_find_each_other_after(&[(2, 3), (3, 2), (4, 4)], 4, true).await;
}

/// Only node 4 can win an election, and it needs the vote of node 3. Node 3 was down when node 4
/// joined, so it does not know node 4, and it has moved since. Node 1 knows both.
#[simulated(multi_thread)]
async fn one_that_moved_is_found_by_one_that_joined_meanwhile() {
    let mut rack = Rack::new();
    let nodes = rack.start_all(3);
    let [first, second, third] = <[_; 3]>::try_from(nodes).ok().unwrap();
    one_cluster([&first, &second, &third], 3).await;
    third.crash().await;
    let fourth = rack.start(4, &addrs(3));
    fourth.voters(4).await;
    let fifth = rack.start(5, &addrs(3));
    one_cluster([&first, &second, &fourth], 5).await;
    first.crash().await;
    fourth.put("x").await;
    crash_all([second, fourth, fifth]).await;
    let disk = rack.disks.remove(&3).unwrap();
    rack.disks.insert(9, disk);
    let back = [rack.start(1, &[]), rack.start(4, &[]), rack.start_as(3, 9, &[])];
    for node in back {
        node.voters(5).await;
        assert_eq!(node.count().await, 1);
    }
}

/// If a node of another cluster runs at a member's address, the health of the leader reports it.
#[simulated(multi_thread)]
async fn a_stranger_at_the_address_of_a_member_is_named_in_the_health() {
    let mut rack = Rack::new();
    let mut nodes = rack.start_all(3);
    one_cluster(&nodes, 3).await;
    nodes.pop().unwrap().crash().await;
    rack.disks.remove(&3);
    let stranger = rack.start(3, &[addr(3)]);
    let theirs = stranger.voters(1).await.cluster_id;
    let message = format!("rejected at the address of node 3: n3:1 says: this is cluster {theirs}");
    // Only the leader sends messages to that address.
    let leads = |s: &Status| [1, 2].contains(&s.leader_id);
    let leader = nodes[0].until(leads).await.leader_id;
    nodes[leader as usize - 1].reports(&message).await;
}

#[simulated(multi_thread)]
async fn nodes_that_crash_during_the_bootstrap_continue_it() {
    let mut rack = Rack::new();
    let mut clusters = Vec::new();
    for round in 0..10u32 {
        rack.disks.clear();
        let nodes = rack.start_all(3);
        // Crash at a different point of the bootstrap in each round.
        for _ in 0..round * 40 {
            tokio::task::yield_now().await;
        }
        crash_all(nodes).await;
        let nodes: Vec<_> = (1..=3).rev().map(|id| rack.start(id, &addrs(3))).collect();
        // Check all nodes before crashing any, because a node left alone cannot catch up.
        let cluster = one_cluster(&nodes, 3).await;
        crash_all(nodes).await;
        assert!(!clusters.contains(&cluster));
        clusters.push(cluster);
    }
}

#[simulated(multi_thread)]
async fn the_expected_number_of_nodes_bootstraps_although_a_seed_is_down() {
    let mut rack = Rack::new();
    rack.config.bootstrap_expect = Some(3);
    let seeds = addrs(4);
    let nodes: Vec<_> = [2, 4].map(|id| rack.start(id, &seeds)).into();
    nodes[0].reports("2 of 3 initial members are running").await;
    let third = rack.start(1, &seeds);
    let cluster = one_cluster([&third, &nodes[0], &nodes[1]], 3).await;
    // This seed starts too late to be an initial member, so it joins.
    let late = rack.start(3, &seeds);
    assert_eq!(late.voters(4).await.cluster_id, cluster);
}

#[simulated(multi_thread)]
async fn those_that_were_given_different_lists_refuse_each_other() {
    let mut rack = Rack::new();
    let first = rack.start(1, &addrs(3));
    let second = rack.start(2, &addrs(2));
    for error in [first.error().await, second.error().await] {
        assert_contains(&error, &["has the initial members [n1:1, n2:1, n3:1]"]);
        assert_contains(&error, &["has the initial members [n1:1, n2:1]"]);
        assert_contains(&error, &["Start every node with the same list"]);
    }
    let first = rack.start(1, &addrs(3));
    rack.config.bootstrap_expect = Some(3);
    let second = rack.start(2, &addrs(3));
    for error in [first.error().await, second.error().await] {
        assert_contains(&error, &["config: bootstrap_expect: ", "has bootstrap_expect = 3"]);
    }
    rack.config.bootstrap_expect = Some(4);
    let error = rack.start(3, &[addr(1)]).error().await;
    assert_contains(&error, &["name 3 to 5 seed addresses, not 1"]);
}

#[simulated(multi_thread)]
async fn two_nodes_with_one_id_are_refused_with_both_addresses() {
    let mut rack = Rack::new();
    let first = rack.start(1, &addrs(3));
    let twin = rack.start_as(1, 2, &addrs(3));
    for error in [first.error().await, twin.error().await] {
        assert_contains(&error, &["node id 1 is used by", "n1:1", "n2:1"]);
        assert_contains(&error, &["give every node an id of its own"]);
    }
}

#[simulated(multi_thread)]
async fn a_node_that_lists_only_itself_bootstraps_alone() {
    let mut rack = Rack::new();
    for list in [vec![], vec![addr(1)]] {
        rack.disks.clear();
        let node = rack.start(1, &list);
        node.voters(1).await;
        assert_eq!(number(&node.put("x").await), 1);
        node.stop().await;
    }
}

/// If one node calls `lead` while others wait to bootstrap, they join it. There is still only one
/// cluster.
#[simulated(multi_thread)]
async fn lead_waits_for_a_peer_that_does_not_answer_unless_it_is_to_serve_alone() {
    let mut rack = Rack::new();
    rack.config.peers = vec![addr(2), addr(3)];
    let second = rack.start(2, &addrs(3));
    second.reports("n1:1 (no answer)").await;
    let waiting = rack.node(1, logger()).spawn_lead(1);
    waiting.reports("n3:1 does not answer").await;
    waiting.stop().await;

    rack.config.bootstrap_expect = Some(1);
    let lines = Lines::default();
    let first = rack.node(1, lines.logger()).spawn_lead(1);
    one_cluster([&first, &second], 2).await;
    assert!(lines.has(slog::Level::Warning, "although other nodes are starting"));
    assert!(lines.has(slog::Level::Warning, "Raft::start"));
    // In the opposite order, when the cluster already exists, `lead` is refused.
    assert_err!(rack.node(3, logger()).lead(3).await, Error::ClusterExists { .. });
}

/// A stopped cluster of four. Node 2 has agreed to its bootstrap, and does not know the result.
async fn rack_with_an_agreement() -> Rack {
    let mut rack = Rack::new();
    let nodes = rack.start_all(3);
    nodes[0].voters(3).await;
    let before = rack.disks[&2].0.clone().load().unwrap();
    // Change the membership, so that the others no longer hand out the bootstrap record.
    let fourth = rack.start(4, &addrs(3));
    fourth.voters(4).await;
    crash_all(nodes.into_iter().chain([fourth])).await;
    // Rebuild the log of node 2 as it was after it agreed, but before it learned the result.
    let identity = raftline::engine::Identity { cluster: None, ..before.identity.unwrap() };
    let membership = raftline::engine::Membership::decode(before.membership.unwrap()).unwrap();
    let agreed = raftline::engine::Membership { index: 0, ..membership }.encode();
    let mut log = MemoryLog::new();
    log.identify(&identity).unwrap();
    let batch = LogBatch { membership: Some(agreed), ..Default::default() };
    log.append(&[batch]).unwrap();
    rack.disks.insert(2, (log, MemVfs::default()));
    rack
}

#[simulated(multi_thread)]
async fn lead_continues_an_agreed_bootstrap_whose_members_it_knows() {
    let mut rack = rack_with_an_agreement().await;
    let mut nodes = Vec::from([1, 3, 4].map(|id| rack.start(id, &addrs(3))));
    rack.config.peers = addrs(4);
    nodes.push(rack.node(2, logger()).spawn_lead(2));
    one_cluster(&nodes, 4).await;
}

/// A node that agreed to a bootstrap may already count as a member, so it refuses `lead` and
/// `join` if they do not know the other initial members.
#[simulated(multi_thread)]
async fn a_directory_that_agreed_to_a_bootstrap_is_bound_to_it() {
    let mut rack = rack_with_an_agreement().await;
    let joined = rack.node(2, logger()).join(2, addr(2), None, addr(1)).await;
    let led = rack.node(2, logger()).lead(2).await;
    for error in [joined, led].map(|ended| ended.unwrap_err().to_string()) {
        assert_contains(&error, &["agreed to bootstrap a cluster with n1:1, n3:1"]);
        assert_contains(&error, &["continue with Raft::start"]);
    }
    let nodes: Vec<_> = (1..=4).map(|id| rack.start(id, &addrs(3))).collect();
    one_cluster(&nodes, 4).await;
    assert_eq!(number(&nodes[1].put("x").await), 1);
}

#[real(sockets, multi_thread)]
async fn an_address_that_is_none_is_refused_at_once() {
    let form = "not a host:port address";
    for (bad, text) in [
        ("127.0.0.1", form),
        ("http://127.0.0.1:9301", form),
        (":5000", form),
        ("127.0.0.1:99999", "port from 1 to 65535"),
    ] {
        let raft = listen(volatile());
        let message = raft.start(1, ["127.0.0.1:9300", bad]).await.unwrap_err().to_string();
        assert!(message.contains("config: peers:") && message.contains(text), "{message}");
    }
}

#[simulated(multi_thread)]
async fn a_node_that_cannot_join_reports_why_until_it_can() {
    let mut rack = Rack::new();
    let joining = rack.node(2, logger()).spawn_join(2, &addr(1));
    joining.reports("cannot join through n1:1 yet").await;
    let hurried = joining.with_timeout(Duration::from_millis(1));
    assert_fails(hurried.propose("x").await, "cannot join through n1:1 yet");
    let first = rack.start(1, &[]);
    first.voters(2).await;
    joining.voters(2).await;
    assert_eq!(joining.watch().borrow().waiting, "");
}

#[simulated(multi_thread)]
async fn r17_a_new_id_at_the_address_of_a_dead_voter_is_ready_once_that_is_removed() {
    let mut rack = Rack::new();
    let mut nodes = rack.start_all(3);
    one_cluster(&nodes, 3).await;
    nodes.pop().unwrap().crash().await;
    rack.disks.remove(&3);
    let new = rack.start_as(13, 3, &addrs(3));
    let is_blocked = |error: Error| error.to_string().contains("remove node 3 if its data is lost");
    eventually(&new, || new.ready().is_err_and(is_blocked)).await;
    // On a starved machine, the leader may briefly count the other voter as behind.
    within_limit(async { while nodes[0].remove(3).await.is_err() {} }).await;
    new.until(|s| s.members.iter().any(|m| m.id == 13 && m.voter)).await;
    eventually(&new, || new.ready().is_ok()).await;
}

/// Checks a condition after each change of the node's status, until it holds.
async fn eventually(node: &Running, holds: impl Fn() -> bool) {
    let mut status = node.watch();
    within_limit(async {
        while !holds() {
            status.changed().await.unwrap();
        }
    })
    .await;
}

#[simulated(multi_thread)]
async fn r47_lead_without_a_list_begins_alone_despite_bootstrap_expect() {
    let mut rack = Rack::new();
    rack.config.bootstrap_expect = Some(3);
    let first = rack.node(1, logger()).spawn_lead(1);
    let second = rack.node(2, logger()).spawn_join(2, &addr(1));
    one_cluster(&[first, second], 2).await;
}

#[real(sockets, multi_thread)]
async fn r47_another_service_among_the_peers_delays_lead_but_not_complete_initial_members() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = Config { peers: vec![listener.local_addr().unwrap().to_string()], ..volatile() };
    tokio::spawn(async move {
        while let Ok((mut io, _)) = listener.accept().await {
            tokio::spawn(async move {
                io.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await?;
                tokio::io::copy(&mut io, &mut tokio::io::sink()).await
            });
        }
    });
    let node = || listen_at("127.0.0.1:0", config.clone());
    let lone = node().spawn_lead(9);
    assert_eq!(lone.reports("another program answers there").await.cluster_id, "");
    let rafts = [node(), node()];
    let list = rafts.each_ref().map(|raft| raft.listen_addr().unwrap().to_owned());
    let nodes: Vec<_> =
        rafts.into_iter().zip(1..).map(|(raft, id)| raft.spawn_start(id, &list)).collect();
    one_cluster(&nodes, 2).await;
}
