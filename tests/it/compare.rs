//! Replicas that differ are found, named and, on request, isolated. The simulator covers faults.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::transport::memory::MemoryNetwork;
use raftline::{
    Checks, Config, Difference, DigestView, Durability, Error, LeftOut, Level, Mailbox, Result,
    Status, Store, async_trait,
};

use crate::support::{Spawn, addrs, assert_contains, assert_fails, config, in_memory};

/// A number that the test can change behind the node's back.
#[derive(Clone, Debug, Default)]
struct Counter(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    count: u64,
    /// A part of the state that no reply shows.
    hidden: u64,
    digest: Digest,
}

#[derive(Clone, Copy, Debug, Default)]
enum Digest {
    #[default]
    Works,
    Missing,
    Panics,
}

impl Counter {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.0.lock().unwrap());
    }
}

#[async_trait]
impl Store for Counter {
    async fn apply(&mut self, _: &[u8]) -> Result<Vec<u8>> {
        self.change(|state| state.count += 1);
        self.query(&[]).await
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.0.lock().unwrap().count.to_string().into())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let State { count, hidden, .. } = *self.0.lock().unwrap();
        Ok(bincode::serialize(&(count, hidden))?)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let restored = bincode::deserialize(snapshot)?;
        self.change(|state| (state.count, state.hidden) = restored);
        Ok(())
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        let digest = self.0.lock().unwrap().digest;
        Ok(match digest {
            Digest::Works => Some(self.capture().await?.into()),
            Digest::Missing => None,
            Digest::Panics => Some(DigestView::new(|_| panic!("a broken view"))),
        })
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }
}

/// Starts three nodes with these versions of the program, with node 1 as leader.
async fn cluster(checks: Checks, versions: [u32; 3]) -> ([Mailbox; 3], [Counter; 3]) {
    cluster_on(&MemoryNetwork::new(1), checks, versions).await
}

async fn cluster_on(
    network: &MemoryNetwork,
    checks: Checks,
    versions: [u32; 3],
) -> ([Mailbox; 3], [Counter; 3]) {
    let stores = <[Counter; 3]>::default();
    let config = Config { own_thread: false, durability: Durability::Volatile, ..config() };
    let nodes = [0, 1, 2].map(|at| {
        let config = Config { program_version: versions[at], ..config.clone() };
        let (id, store) = (at as u64 + 1, stores[at].clone());
        in_memory(network, id, store, config).with_checks(checks).spawn_start(id, &addrs(3)).mailbox
    });
    all(&nodes, Level::Healthy).await;
    nodes[0].transfer_leadership(1).await.unwrap();
    nodes[0].propose("first").await.unwrap();
    for node in &nodes {
        node.read_index().await.unwrap();
    }
    (nodes, stores)
}

async fn all(nodes: &[Mailbox], level: Level) {
    for node in nodes {
        let node = node.with_timeout(Duration::from_secs(10));
        node.wait_for(|status| status.health().level == level).await.unwrap();
    }
}

/// The level alone is not enough: a new leader is also at risk until every voter has answered.
async fn all_report_a_difference(nodes: &[Mailbox]) {
    for node in nodes {
        let node = node.with_timeout(Duration::from_secs(10));
        let is_at_risk = |status: &Status| status.health().level == Level::AtRisk;
        node.wait_for(|status| node.difference().is_some() && is_at_risk(status)).await.unwrap();
    }
}

fn sides(node: &Mailbox) -> (Vec<u64>, Vec<Vec<u64>>) {
    let Difference { majority, others, .. } = node.difference().unwrap();
    (majority, others)
}

#[simulated(only)]
async fn a_reply_that_differs_names_its_node_and_entry_and_without_isolation_stops_nothing() {
    for (wrong, majority) in [(1, [2, 3]), (3, [1, 2])] {
        let checks = Checks::default().compare_every(None).isolate_minority(false);
        let (nodes, stores) = cluster(checks, [0; 3]).await;
        stores[wrong as usize - 1].change(|state| state.count += 1);
        let index = nodes[1].propose_indexed("x").await.unwrap().index;
        for _ in 0..200 {
            nodes[1].propose("y").await.unwrap();
        }
        all_report_a_difference(&nodes).await;
        for node in &nodes {
            assert_eq!(sides(node), (majority.to_vec(), vec![vec![wrong]]));
            let since = format!("since the replies to entry {index} ");
            let who = format!("node {wrong} differs from nodes {}, {}", majority[0], majority[1]);
            assert_contains(node.status().await.unwrap().health, &[&who, &since, "resync"]);
            node.query(Vec::new()).await.unwrap();
        }
        // The next leader knows it, too, and equal states clear it.
        nodes[0].transfer_leadership(2).await.unwrap();
        assert_eq!(nodes[2].compare().await.unwrap().groups, [majority.to_vec(), vec![wrong]]);
        assert_eq!(nodes[1].difference().map(|d| (d.since, d.in_replies)), Some((index, true)));
        stores[wrong as usize - 1].change(|state| state.count -= 1);
        assert!(nodes[0].compare().await.unwrap().all_agree());
        all(&nodes, Level::Healthy).await;
    }
}

#[simulated(only)]
async fn the_periodic_comparison_finds_what_no_reply_shows_and_appends_nothing() {
    let (nodes, stores) =
        cluster(Checks::default().compare_every(Duration::from_secs(2)), [0; 3]).await;
    let equal = nodes[0].compare().await.unwrap();
    assert_eq!(equal.groups, [[1, 2, 3]]);
    nodes[0].propose("x").await.unwrap();
    let last = nodes[0].status().await.unwrap().last_index;
    stores[1].change(|state| state.hidden = 2);
    stores[2].change(|state| state.hidden = 3);
    all_report_a_difference(&nodes).await;
    assert_eq!(sides(&nodes[2]), (vec![], vec![vec![1], vec![2], vec![3]]));
    let found = format!("in the state at index {last}, and did not at index {}", equal.index);
    let status = nodes[0].status().await.unwrap();
    assert_contains(status.health, &["no quorum agrees", &found, "resync_from"]);
    assert_eq!(status.last_index, last);
}

#[simulated(only)]
async fn a_member_that_was_away_decides_the_majority_when_it_is_back() {
    let network = MemoryNetwork::new(1);
    let (nodes, stores) = cluster_on(&network, Checks::default().compare_every(None), [0; 3]).await;
    for other in [0, 2] {
        network.cut(&addrs(3)[1], &addrs(3)[other]);
    }
    // The leader forgets a member after two election timeouts.
    tokio::time::sleep(Duration::from_secs(1)).await;
    stores[2].change(|state| state.hidden = 3);
    assert_eq!(nodes[0].compare().await.unwrap().groups, [[1], [3]]);
    network.heal();
    let leader = nodes[0].with_timeout(Duration::from_secs(10));
    leader.wait_for(|_| sides(&leader) == (vec![1, 2], vec![vec![3]])).await.unwrap();
}

#[simulated(only)]
async fn a_member_that_cannot_be_compared_is_left_out_with_the_reason() {
    let (nodes, stores) = cluster(Checks::default(), [1, 1, 2]).await;
    let left_out = async || nodes[1].compare().await.unwrap().left_out;
    assert_eq!(left_out().await, [], "equal digests agree whatever the program");
    nodes[0].propose("x").await.unwrap();
    nodes[2].read_index().await.unwrap();
    stores[2].change(|state| state.count += 1);
    assert_eq!(left_out().await, [(3, LeftOut::OtherProgram)]);
    stores[2].change(|state| state.digest = Digest::Panics);
    assert_eq!(left_out().await, [(3, LeftOut::Failed)]);
    assert_contains(nodes[2].status().await.unwrap().health, &["digest-fails", "a broken view"]);
    stores[2].change(|state| state.digest = Digest::Missing);
    assert_eq!(left_out().await, [(3, LeftOut::NoDigest)]);
    all(&nodes, Level::Healthy).await;
    nodes[2].shutdown().await.unwrap();
    assert_eq!(left_out().await, [(3, LeftOut::Unreachable)]);
    assert_eq!(nodes[0].difference(), None);
}

#[simulated(only)]
async fn an_isolated_replica_refuses_reads_and_gives_up_leadership() {
    let (nodes, stores) = cluster(Checks::default().isolate_minority(true), [0; 3]).await;
    stores[0].change(|state| state.count += 1);
    nodes[0].propose("x").await.unwrap();
    all(&nodes[..1], Level::Unavailable).await;
    nodes[1].wait_for(|status| status.leader_id > 1).await.unwrap();
    let refused = nodes[0].query(Vec::new()).await;
    assert!(matches!(refused, Err(Error::NotReady { .. })), "{refused:?}");
    assert_fails(refused, "node 1 differs from nodes 2, 3");
    assert_fails(nodes[1].transfer_leadership(1).await, "resync it");
    assert_eq!(nodes[1].query(Vec::new()).await.unwrap(), b"2");
    stores[0].change(|state| state.count -= 1);
    assert!(nodes[0].compare().await.unwrap().all_agree());
    all(&nodes, Level::Healthy).await;
    assert_eq!(nodes[0].query(Vec::new()).await.unwrap(), b"2");
}

/// These Stores have no digest, so no later comparison corrects the verdict.
#[simulated]
async fn a_resynced_replica_counts_with_its_source_and_not_with_the_leader() {
    let (nodes, stores) = cluster(Checks::default(), [0; 3]).await;
    for (more, store) in (0..).zip(&stores) {
        store.change(|state| (state.count, state.digest) = (state.count + more, Digest::Missing));
    }
    nodes[0].propose("x").await.unwrap();
    let until = async |wanted: &str| {
        nodes[0].wait_for(|status| status.health.contains(wanted)).await.unwrap();
    };
    until("node 1 / node 2 / node 3").await;
    assert_fails(nodes[0].resync(3).await, "resync_from");
    nodes[0].resync_from(3, 2).await.unwrap();
    until("node 1 differs from nodes 2, 3").await;
    nodes[1].resync(1).await.unwrap();
    all(&nodes, Level::Healthy).await;
    assert_eq!(nodes[0].query(Vec::new()).await.unwrap(), b"3");
}

mod typed {
    use std::collections::{HashMap, HashSet};
    use std::mem::take;

    use raftline::typed::{Handle, Machine};
    use raftline::{Context, StateMachine};
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Default, Serialize, Deserialize)]
    struct Waiters {
        names: HashMap<u64, HashSet<u64>>,
        queue: Vec<u64>,
    }

    impl StateMachine for Waiters {
        /// None queues all names in the order of the map, which differs between replicas.
        type Command = Option<u64>;
        type Reply = Vec<u64>;

        fn apply(&mut self, name: Option<u64>, _: &Context) -> Vec<u64> {
            match name {
                Some(name) => drop(self.names.insert(name, (0..name).collect())),
                None => self.queue.extend(self.names.keys()),
            }
            self.names.keys().copied().collect()
        }
    }

    /// The next version of the program, with another field.
    #[derive(Default, Serialize, Deserialize)]
    struct Upgraded {
        names: HashMap<u64, HashSet<u64>>,
        queue: Vec<u64>,
        #[serde(default)]
        limit: u64,
    }

    impl StateMachine for Upgraded {
        type Command = Option<u64>;
        type Reply = Vec<u64>;

        fn apply(&mut self, name: Option<u64>, context: &Context) -> Vec<u64> {
            let mut old = Waiters { names: take(&mut self.names), queue: take(&mut self.queue) };
            let reply = old.apply(name, context);
            (self.names, self.queue) = (old.names, old.queue);
            reply
        }
    }

    fn start<M: StateMachine + Default>(network: &MemoryNetwork, id: u64) -> Handle<M> {
        let machine = Machine::<M>::new(M::default());
        let config = Config { own_thread: false, durability: Durability::Volatile, ..config() };
        let node = in_memory(network, id, machine.clone(), config).spawn_start(id, &addrs(3));
        machine.handle(node.mailbox)
    }

    /// Adds 30 names, compares, and returns the result once it is clear that no reply has differed.
    async fn fill(handle: &Handle<Waiters>) -> raftline::Comparison {
        all(std::slice::from_ref(handle.mailbox()), Level::Healthy).await;
        for name in 0..30 {
            handle.propose(Some(name)).await.unwrap();
        }
        let comparison = handle.mailbox().compare().await.unwrap();
        let health = handle.mailbox().with_timeout(Duration::from_secs(2));
        assert!(health.wait_for(|status| status.health.contains("differ")).await.is_err());
        comparison
    }

    #[simulated(only)]
    async fn the_order_of_a_hash_map_is_a_difference_only_once_it_is_stored() {
        let network = MemoryNetwork::new(1);
        let nodes = [1, 2, 3].map(|id| start::<Waiters>(&network, id));
        assert!(fill(&nodes[0]).await.all_agree());
        nodes[0].propose(None).await.unwrap();
        assert_eq!(nodes[1].mailbox().compare().await.unwrap().groups, [[1], [2], [3]]);
    }

    #[simulated(only)]
    async fn a_new_field_is_no_difference_even_without_a_new_program_version() {
        let network = MemoryNetwork::new(1);
        let old = [1, 2].map(|id| start::<Waiters>(&network, id));
        let _new = start::<Upgraded>(&network, 3);
        assert_eq!(fill(&old[0]).await.groups, [[1, 2, 3]]);
    }
}
