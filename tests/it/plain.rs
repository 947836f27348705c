//! The plain program: `find_leader_info`, and then `join` or `lead`. `prove plain` simulates its
//! orders and gaps.

use ::support::ports::free_addrs;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Level, Raft, Result, Store, async_trait};

use crate::support::{
    Calls, Journal, Running, Spawn, addrs, assert_contains, assert_err, crash_all, in_memory,
    listen, listen_at, on_disk, one_cluster, steady, stop_all, volatile, within_limit,
};

fn plain<S: Store>(raft: Raft<S>, id: u64, peers: &[String]) -> Running {
    let (own, peers) = (raft.listen_addr().unwrap().to_owned(), peers.to_vec());
    raft.spawn(id, |raft| async move {
        match raft.find_leader_info(peers).await? {
            Some((leader, at)) => raft.join(id, own, Some(leader), at).await,
            None => raft.lead(id).await,
        }
    })
}

/// A Store that holds the last command.
struct Value {
    value: Vec<u8>,
    restores: bool,
}

impl Value {
    fn new(value: &str) -> Self {
        Self { value: value.into(), restores: true }
    }
}

#[async_trait]
impl Store for Value {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        Ok(std::mem::replace(&mut self.value, command.to_vec()))
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.value.clone())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.value.clone())
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        if !self.restores {
            std::future::pending::<()>().await;
        }
        self.value = snapshot.to_vec();
        Ok(())
    }
}

#[simulated(multi_thread)]
async fn r47_nodes_that_all_find_no_leader_form_one_cluster() {
    let (network, mut rafts) = (MemoryNetwork::new(1), Vec::new());
    for id in 1..=5 {
        let raft = in_memory(&network, id, Journal::default(), volatile());
        assert_eq!(raft.find_leader_info(addrs(5)).await.unwrap(), None);
        rafts.push(raft);
    }
    let nodes: Vec<_> = rafts.into_iter().zip(1..).map(|(raft, id)| raft.spawn_lead(id)).collect();
    one_cluster(&nodes, 5).await;
}

#[real(sockets, multi_thread)]
async fn r47_an_empty_node_waits_for_a_peer_that_has_not_opened_its_directory() {
    let (root, at) = (tempfile::tempdir().unwrap(), free_addrs(2).unwrap());
    let node = |id: usize| listen_at(&at[id - 1], on_disk(root.path().join(id.to_string())));
    let first = plain(node(1), 1, &[]);
    first.put("kept").await;
    first.stop().await;
    let paused = node(1);
    assert_eq!(paused.find_leader_info(Vec::new()).await.unwrap(), None);
    let second = plain(node(2), 2, &at);
    second.reports("it has not opened its data directory").await;
    // A program that repeats the call until there is a leader must not wait for ever.
    let found = paused.find_leader_info(at.clone()).await.unwrap();
    assert_eq!(found, Some((2, at[1].clone())));
    // A member calls `join` at once, which may be the only call that has its address.
    let member = listen(on_disk(root.path().join("1")));
    assert_eq!(member.find_leader_info(at.clone()).await.unwrap(), found);
    drop(member);
    let nodes = [paused.spawn_join(1, &at[1]), second];
    one_cluster(&nodes, 2).await;
    assert_eq!(nodes[1].count().await, 1);
    stop_all(nodes).await;
}

#[real(sockets, multi_thread)]
async fn r47_join_waits_for_a_silent_node_that_was_about_to_bootstrap() {
    let (root, at) = (tempfile::tempdir().unwrap(), free_addrs(2).unwrap());
    let node = |id: usize| listen_at(&at[id - 1], on_disk(root.path().join(id.to_string())));
    // A process that was killed before it joined has left this file, so node 1 waits for node 2.
    std::fs::create_dir(root.path().join("2")).unwrap();
    std::fs::write(root.path().join("2/LOCK"), "").unwrap();
    let paused = node(2);
    assert_eq!(paused.find_leader_info(Vec::new()).await.unwrap(), None);
    let founder = plain(node(1), 1, &at);
    founder.reports("it has not opened its data directory").await;
    // Only a repeated call returns that node, so the plain program calls `lead`, and can take over.
    let other = listen(on_disk(root.path().join("2")));
    assert_eq!(other.find_leader_info(at.clone()).await.unwrap(), None);
    assert_eq!(paused.find_leader_info(at.clone()).await.unwrap(), Some((1, at[0].clone())));
    founder.crash().await;
    let joiner = paused.spawn_join(2, &at[0]);
    let status = joiner.until(|s| s.has_leader() || s.health.contains("cannot join through")).await;
    assert!(!status.has_leader(), "node 1 may have created a cluster");
    let nodes = [plain(node(1), 1, &at), joiner];
    one_cluster(&nodes, 2).await;
    stop_all(nodes).await;
}

#[real(sockets, multi_thread)]
async fn r47_a_node_that_may_hold_data_finds_the_node_that_is_meant_to_lead() {
    let (root, at) = (tempfile::tempdir().unwrap(), free_addrs(1).unwrap());
    // So does the default directory of another node, in the same working directory.
    std::fs::write(root.path().join("LOCK"), "").unwrap();
    let joiner = listen(on_disk(root.path()));
    let _founder = listen_at(&at[0], volatile()).spawn_lead(1);
    // A repeated call returns that node as soon as it is about to create the cluster.
    let other = listen(volatile());
    within_limit(async { while other.find_leader_info(at.clone()).await.unwrap().is_none() {} })
        .await;
    assert_eq!(joiner.find_leader_info(at.clone()).await.unwrap(), Some((1, at[0].clone())));
}

#[simulated(multi_thread)]
async fn r56_a_voter_with_read_replicas_stops_once_its_real_cluster_has_a_leader() {
    let (network, dir) = (MemoryNetwork::new(1), tempfile::tempdir().unwrap());
    let node = |id, config| in_memory(&network, id, Journal::default(), config);
    let mut real = Vec::from([1, 2, 3].map(|id| node(id, volatile()).spawn_start(id, &addrs(3))));
    one_cluster(&real, 3).await;
    real.remove(0).crash().await;
    for (a, b) in [(2, 3), (1, 2), (1, 3), (4, 2), (4, 3)] {
        network.cut(&addr(a), &addr(b));
    }
    for member in &real {
        member.until(|status| !status.has_leader()).await;
    }
    let hasty = || Config { bootstrap_expect: Some(1), ..on_disk(dir.path()) };
    let voter = || plain(node(1, hasty()), 1, &addrs(3));
    let replica = || plain(node(4, Config { auto_promote: false, ..volatile() }), 4, &addrs(3));
    let forked = [voter(), replica()];
    forked[1].put("a").await;
    // The replica comes back as a new member, and the voter no longer starts alone.
    crash_all(forked).await;
    let forked = [voter(), replica()];
    forked[1].put("b").await;

    // Node 2 alone may as well be a forgotten machine.
    for id in [1, 4] {
        network.mend(&addr(id), &addr(2));
    }
    for member in &forked {
        member.reports("n2:1, from the list of peers").await;
        member.put("c").await;
    }
    network.heal();
    for member in &forked {
        member.reports("member-elsewhere").await;
        assert_err!(member.propose("d").await, Error::NotReady { .. });
        assert_err!(member.query(Vec::new()).await, Error::NotReady { .. });
    }
    real[0].put("e").await;
}

#[simulated(multi_thread)]
async fn two_clusters_both_report_the_other_although_only_one_lists_it() {
    let network = MemoryNetwork::new(1);
    network.cut(&addr(1), &addr(2));
    let node = |id, peers| plain(in_memory(&network, id, Journal::default(), alone()), id, peers);
    let listed = addrs(1);
    let nodes = [node(1, &[]), node(2, &listed)];
    for node in &nodes {
        assert_eq!(node.voters(1).await.elsewhere, "");
    }
    let hint = "this node is the only member; no answer from n1:1";
    nodes[1].until(|s| s.health.contains(hint) && s.health().level == Level::Healthy).await;
    network.heal();
    nodes[1].until(|s| !s.health.contains("peers-silent")).await;
    nodes[0].reports("node 2 at n2:1, which lists this node as a peer").await;
    nodes[1].reports("n1:1, from the list of peers").await;
}

#[real(sockets, multi_thread)]
async fn every_way_to_start_refuses_a_malformed_peer() {
    for bad in ["http://127.0.0.1:1", " 127.0.0.1:1", "127.0.0.1:1,127.0.0.1:2", "127.0.0.1"] {
        let listed = || listen(Config { peers: vec![bad.to_owned()], ..volatile() });
        let nodes = [
            plain(listen(volatile()), 1, &[bad.to_owned()]),
            listed().spawn_lead(1),
            listed().spawn_join(1, "127.0.0.1:1"),
            listed().spawn_start(1, &[]),
        ];
        for node in nodes {
            assert_err!(Err::<(), _>(node.error().await), Error::Config { field: "peers", .. });
        }
    }
    // This is what `split` makes of an empty list.
    let node = plain(listen(volatile()), 1, &[String::new()]);
    node.voters(1).await;
    node.stop().await;
}

#[simulated(multi_thread)]
async fn no_node_joins_at_the_address_of_a_running_member() {
    let (network, config) = (MemoryNetwork::new(1), steady(volatile()));
    let node = |id, config| in_memory(&network, id, Journal::default(), config);
    let first = node(1, config.clone()).spawn_lead(1);
    let second = node(2, config.clone()).spawn_join(2, &addr(1));
    second.voters(2).await;
    let twin = node(3, Config { advertise_addr: Some(addr(2)), ..config }).spawn_join(3, &addr(1));
    let health = twin.reports("node 2 is a member at n2:1").await.health;
    assert_contains(&health, &["Give node 3 an address of its own"]);
    assert_eq!(first.voters(2).await.members.len(), 2);
}

#[simulated(multi_thread)]
async fn r17_a_joiner_gets_no_vote_before_its_store_has_restored() {
    let network = MemoryNetwork::new(1);
    let first = in_memory(&network, 1, Value::new(""), volatile()).spawn_lead(1);
    first.put("a").await;
    let hangs = Value { restores: false, ..Value::new("") };
    let second = in_memory(&network, 2, hangs, volatile()).spawn_join(2, &addr(1));
    second.until(|s| s.snapshot > 0).await;
    let refused = async { while !is_for_its_store(first.promote(2).await.unwrap_err()) {} };
    within_limit(refused).await;
    second.task.abort();
    assert_eq!(first.put("b").await, b"a");
    first.voters(1).await;
}

fn is_for_its_store(error: Error) -> bool {
    error.to_string().contains("its Store has applied the log up to index")
}

#[simulated(multi_thread)]
async fn r48_the_contents_with_which_one_initial_member_begins_reach_all() {
    let network = MemoryNetwork::new(1);
    let config = Config { min_members: 3, ..volatile() };
    let node = |(id, value)| in_memory(&network, id, Value::new(value), config.clone());
    let nodes = [(1, ""), (2, "contents"), (3, "")].map(|n| node(n).spawn_start(n.0, &addrs(3)));
    one_cluster(&nodes, 3).await;
    for node in &nodes {
        assert_eq!(node.query(Vec::new()).await.unwrap(), b"contents");
    }
}

#[simulated(multi_thread)]
async fn r48_no_write_is_acknowledged_while_only_the_source_of_the_state_votes() {
    let network = MemoryNetwork::new(1);
    let stores = ["contents", "", ""].map(|value| Value { restores: false, ..Value::new(value) });
    let node = |(store, id)| in_memory(&network, id, store, volatile()).spawn_start(id, &addrs(3));
    let nodes: Vec<_> = stores.into_iter().zip(1..).map(node).collect();
    let leader = &nodes[0];
    leader.until(|s| s.is_leader() && s.applied > 1).await;
    let mut write = Box::pin(leader.propose("x"));
    assert!(futures::poll!(&mut write).is_pending());
    // A membership change is appended after any command that came before it.
    leader.update_member(3, None, Some("later".into())).await.unwrap();
    assert_eq!(leader.query(Vec::new()).await.unwrap(), b"contents");
}

#[simulated(multi_thread)]
async fn volatile_nodes_that_are_all_empty_bootstrap_again() {
    let network = MemoryNetwork::new(1);
    let start =
        |id| in_memory(&network, id, Journal::default(), volatile()).spawn_start(id, &addrs(3));
    let mut nodes = Vec::from([1, 2, 3].map(start));
    let old = one_cluster(&nodes, 3).await;
    let last = nodes.pop().unwrap();
    crash_all(nodes).await;
    let mut nodes = Vec::from([1, 2].map(start));
    for node in &nodes {
        node.reports("cannot join through").await;
    }
    last.crash().await;
    nodes.push(start(3));
    assert_ne!(one_cluster(&nodes, 3).await, old);
}

#[simulated(multi_thread)]
async fn r47_lead_waits_for_the_initial_members_that_its_settings_require() {
    let expects = Config { bootstrap_expect: Some(3), ..volatile() };
    for config in [expects, Config { min_members: 3, ..volatile() }] {
        let network = MemoryNetwork::new(1);
        let node = |id| plain(in_memory(&network, id, (), config.clone()), id, &addrs(3));
        let first = node(1);
        first.reports("1 of 3 initial members are running").await;
        one_cluster(&[first, node(2), node(3)], 3).await;
    }
}

#[simulated(multi_thread)]
async fn r47_a_read_replica_on_the_list_of_start_gets_the_state_and_no_vote() {
    let network = MemoryNetwork::new(1);
    let config = |id| Config { auto_promote: id != 1, min_members: 3, ..volatile() };
    let node = |id| in_memory(&network, id, Value::new(""), config(id)).spawn_start(id, &addrs(3));
    let nodes = [1, 2, 3].map(node);
    nodes[0].put("a").await;
    assert_eq!(nodes[0].query(Vec::new()).await.unwrap(), b"a");
    let members = nodes[0].status().await.unwrap().members;
    assert_eq!(Vec::from_iter(members.iter().map(|member| member.voter)), [false, true, true]);
}

#[real(sockets, multi_thread)]
async fn lead_announces_its_name_from_the_list() {
    let at = free_addrs(2).unwrap();
    let names: Vec<_> = at.iter().map(|addr| addr.replace("127.0.0.1", "localhost")).collect();
    let node = plain(listen_at(&at[0], alone()), 1, &names);
    assert_eq!(node.voters(1).await.members[0].addr, names[0]);
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r47_nodes_that_join_take_part_in_the_bootstrap_that_expects_them() {
    let network = MemoryNetwork::new(1);
    let config = Config { bootstrap_expect: Some(3), peers: addrs(3), ..volatile() };
    let node = |id| in_memory(&network, id, (), config.clone());
    let join = |id| node(id).spawn_join(id, &addr(1));
    one_cluster(&[node(1).spawn_lead(1), join(2), join(3)], 3).await;
}

/// With this, `lead` does not wait for its peers.
fn alone() -> Config {
    Config { bootstrap_expect: Some(1), ..volatile() }
}
