//! What a node does with its default settings, where a mistake would lose or expose data.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Index, Raft, Result, Store, async_trait};
use serde::{Deserialize, Serialize};

use crate::support::{
    Calls, Journal, Spawn, addrs, assert_contains, assert_err, config, crash_all, in_memory,
    isolated, logger, on_disk, one_cluster, over, volatile,
};

#[simulated]
async fn r47_lead_waits_for_a_silent_peer_and_names_it() {
    let network = MemoryNetwork::new(1);
    let lead = |id| {
        let config = Config { peers: addrs(2), ..volatile() };
        over(Arc::new(network.endpoint(addr(id))), id, config).spawn_lead(id)
    };
    let first = lead(1);
    let status = first.reports("does not answer").await;
    assert_contains(&status.health, &[&addr(2), "bootstrap_expect = 1"]);
    let founded = first.with_timeout(Duration::from_secs(3)).wait_for(|s| s.has_leader()).await;
    assert_err!(founded, Error::Timeout);

    let nodes = [first, lead(2)];
    one_cluster(&nodes, 2).await;
    crash_all(nodes).await;
}

#[real(sockets)]
async fn r75_a_node_on_a_network_names_each_setting_that_it_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let open = Config { advertise_addr: Some("127.0.0.1:1".into()), ..config() };
    let insecure = Config { insecure: true, ..open.clone() };
    let placed = Config { data_dir: Some(dir.path().join("data")), ..insecure.clone() };
    let raft = |config| Raft::new("0.0.0.0:0", Journal::default(), logger(), config).unwrap();

    for (config, lacking, line) in [
        (open.clone(), "tls", "tls.secret_file = "),
        (insecure, "data_dir", "data_dir = "),
        (placed.clone(), "peers", "peers = ["),
    ] {
        let error = raft(config).lead(75).await.unwrap_err();
        assert!(matches!(error, Error::Config { field, .. } if field == lacking), "{error}");
        assert_contains(error, &[line]);
    }
    assert!(!std::path::Path::new("raftline-75").exists());
    let searched = raft(open).find_leader_info(Vec::<String>::new()).await;
    assert_err!(searched, Error::Config { field: "tls", .. });

    let node = raft(Config { bootstrap_expect: Some(1), ..placed }).spawn_lead(75);
    node.put("a").await;
    node.stop().await;
}

#[real(sockets)]
async fn a_peer_in_the_notation_of_another_product_is_refused_with_the_right_form() {
    for peer in ["1@kv-1:5000", "1@127.0.0.1:1", "first=kv-1:5000", "kv-1:1:2", "[127.0.0.1]:1"] {
        let config = Config { peers: vec![peer.to_owned()], ..volatile() };
        let raft = Raft::new("127.0.0.1:0", Journal::default(), logger(), config).unwrap();
        let error = assert_err!(raft.lead(1).await, Error::Config { field: "peers", .. });
        assert_contains(error, &[peer, "write only host:port"]);
    }
}

#[derive(Serialize, Deserialize)]
enum Order {
    Add(u8),
}

/// Collects bytes, and decodes its commands with `?`.
#[derive(Clone, Default)]
struct Sum {
    items: Arc<Mutex<Vec<u8>>>,
    rejects: Arc<AtomicBool>,
    /// Whether it claims to keep its state, from its first command on.
    is_durable: bool,
}

#[async_trait]
impl Store for Sum {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        let Order::Add(item) = bincode::deserialize(command)?;
        if self.rejects.load(Ordering::Relaxed) {
            return Err(Error::rejected("no scratch space"));
        }
        self.items.lock().unwrap().push(item);
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        self.snapshot().await
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(self.items.lock().unwrap().clone())
    }

    async fn restore(&mut self, items: &[u8]) -> Result<()> {
        *self.items.lock().unwrap() = items.to_vec();
        Ok(())
    }

    fn applied(&self) -> Option<Index> {
        (self.is_durable && !self.items.lock().unwrap().is_empty()).then_some(1)
    }
}

fn add(item: u8) -> Vec<u8> {
    bincode::serialize(&Order::Add(item)).unwrap()
}

#[simulated]
async fn r76_an_unknown_variant_stops_the_node_and_only_in_an_entry_from_version_8_on() {
    // Its log has the bytes of `newer` in an entry of version 7.
    let dir = crate::released::held_state("later-variant-7");
    let start = || isolated(Sum::default(), on_disk(dir.path().join("1"))).spawn_lead(1);
    let newer = [1, 0, 0, 0, 7];
    let node = start();
    assert_err!(node.propose("junk").await, Error::Rejected(_));
    node.put(add(1)).await;
    assert!(node.propose(newer.to_vec()).await.is_err());
    let first = node.error().await;
    assert_contains(&first, &["unknown variant", "upgrade this node"]);

    // The replay meets both entries.
    assert_contains(start().error().await, &["unknown variant"]);
}

#[simulated]
async fn r33_a_rejection_on_one_replica_of_a_plain_store_is_reported() {
    let network = MemoryNetwork::new(1);
    let stores = [(); 3].map(|()| Sum::default());
    let start = |(id, store): (u64, &Sum)| {
        in_memory(&network, id, store.clone(), volatile()).spawn_start(id, &addrs(3))
    };
    let nodes = Vec::from_iter((1..).zip(&stores).map(start));
    one_cluster(&nodes, 3).await;
    nodes[0].transfer_leadership(1).await.unwrap();

    stores[2].rejects.store(true, Ordering::Relaxed);
    nodes[0].put(add(1)).await;
    nodes[0].reports("[replica-differs 3]").await;
    crash_all(nodes).await;
}

#[simulated]
async fn r21_a_durable_store_without_belongs_to_is_refused_as_soon_as_it_has_an_index() {
    let dir = tempfile::tempdir().unwrap();
    let store = Sum { is_durable: true, ..Sum::default() };
    let node = isolated(store.clone(), on_disk(&dir)).spawn_lead(1);
    assert!(node.propose(add(1)).await.is_err());
    assert_contains(node.error().await, &["must implement `belongs_to`"]);

    let error = isolated(store, on_disk(&dir)).spawn_lead(1).error().await;
    assert!(matches!(error, Error::Config { field: "belongs_to", .. }), "{error}");
}

#[real(sockets)]
async fn r75_a_node_on_a_network_creates_no_cluster_in_a_relative_directory_but_resumes_there() {
    let absolute = tempfile::tempdir_in(".").unwrap();
    let relative = std::path::PathBuf::from(absolute.path().file_name().unwrap());
    let raft = |data_dir| {
        let advertise_addr = Some("127.0.0.1:1".into());
        let config =
            Config { advertise_addr, insecure: true, data_dir: Some(data_dir), ..config() };
        let config = Config { bootstrap_expect: Some(1), ..config };
        Raft::new("0.0.0.0:0", Journal::default(), logger(), config).unwrap()
    };
    let error =
        assert_err!(raft(relative.clone()).lead(1).await, Error::Config { field: "data_dir", .. });
    let printed = std::path::absolute(&relative).unwrap();
    assert_contains(error, &[printed.to_str().unwrap()]);

    for (data_dir, count) in [(printed, 1), (relative, 2)] {
        let node = raft(data_dir).spawn_lead(1);
        node.put("a").await;
        assert_eq!(node.count().await, count);
        node.stop().await;
    }
}

#[simulated(multi_thread)]
async fn a_volatile_node_refuses_the_directory_of_a_durable_one() {
    let dir = tempfile::tempdir().unwrap();
    let in_memory = || Config { data_dir: Some(dir.path().into()), ..volatile() };
    for config in [in_memory(), on_disk(&dir)] {
        let node = isolated(Journal::default(), config).spawn_lead(1);
        node.put("a").await;
        node.stop().await;
    }
    let ended = isolated(Journal::default(), in_memory()).lead(1).await;
    assert_contains(assert_err!(ended, Error::DataDir { .. }), &["durable node", "volatile"]);
}
