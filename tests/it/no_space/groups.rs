//! A group whose databases lack space.

use std::path::Path;
use std::sync::Arc;

use futures::future::join_all;
use raftline::groups::{Cluster, Group};
use raftline::sqlite::Sqlite;
use raftline::testing::cluster::addr;
use raftline::testing::set_free_space;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Client, Config, Error, Groups, Index, ServeOptions};

use super::rows::Rows;
use super::{ABOVE_RESERVE, LARGE, RESERVE, put, retrying};
use crate::support::{
    ANY_PORT, Calls, DEADLINE, Running, addrs, assert_contains, assert_err, logger, on_disk,
    steady, stop_all,
};

struct Host {
    running: Running,
    cluster: Cluster,
    group: Group<Sqlite<Rows>>,
    client_addr: String,
}

impl Host {
    async fn write(&self, name: &str) {
        retrying(async || self.group.propose_once(name, put(name, 1)).await).await.unwrap();
    }

    async fn rows(&self) -> Vec<String> {
        retrying(async || self.group.query(()).await).await.unwrap()
    }

    /// The entry for which the replica has no space, once its health names it.
    async fn waiting_entry(&self) -> Index {
        let health = self.group.mailbox().unwrap().reports("is not refused").await.health;
        let (_, rest) = health.split_once("Entry ").unwrap();
        rest.split(' ').next().unwrap().parse().unwrap()
    }
}

/// Starts nodes, and opens the group `k/g`.
async fn open(dir: &Path, count: u64, replicas: usize) -> Vec<Host> {
    let network = MemoryNetwork::new(1);
    let start_host = async |id: u64| {
        let config = steady(on_disk(dir.join(id.to_string())));
        let config = Config { disk_reserve: RESERVE, ..config };
        let transport = Arc::new(network.endpoint(addr(id)));
        let node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
        let mut node = node.replicas(replicas);
        let kind = node.sqlite("k", |_| Rows);
        let served = node.serve_clients(ANY_PORT, ["k"], ServeOptions::default()).unwrap();
        let cluster = node.cluster();
        let mailbox = node.mailbox();
        let task = tokio::spawn(node.start(id, addrs(count)));
        let running = Running { id, addr: addr(id), mailbox, task };
        running.voters(count as usize).await;
        let group = kind.open("g").await.unwrap();
        Host { running, cluster, group, client_addr: served.to_string() }
    };
    join_all((1..=count).map(start_host)).await
}

/// Starts nodes with the group `k/g`, which holds the row `a` and has no room for a large one.
async fn start(dir: &Path, count: u64, replicas: usize) -> Vec<Host> {
    let hosts = open(dir, count, replicas).await;
    hosts[0].write("a").await;
    for host in &hosts {
        assert_eq!(host.rows().await, ["a"]);
        if host.group.mailbox().is_ok() {
            // The directory of the database exists once the replica itself answers.
            retrying(async || host.group.local()?.query(()).await).await.unwrap();
        }
    }
    assert_eq!(tighten_databases(dir), replicas);
    hosts
}

/// Returns how many databases are below this path.
fn tighten_databases(path: &Path) -> usize {
    if path.ends_with("store") {
        set_free_space(path, ABOVE_RESERVE);
        return 1;
    }
    path.read_dir().into_iter().flatten().flatten().map(|e| tighten_databases(&e.path())).sum()
}

#[real(sockets, multi_thread)]
async fn r58_a_routed_call_and_a_client_get_the_refusal_and_the_group_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = start(dir.path(), 2, 1).await;
    let router = hosts.iter().find(|host| host.group.mailbox().is_err()).unwrap();
    let routed = retrying(async || router.group.propose(put("large", LARGE)).await).await;
    assert_err!(routed, Error::DiskFull { node: 0, reserve: RESERVE, .. });
    router.write("b").await;

    let client = Client::<Groups>::new([router.client_addr.as_str()], None).unwrap();
    let group = client.with_timeout(DEADLINE).kind::<Sqlite<Rows>>("k").open("g").await.unwrap();
    let error =
        assert_err!(group.propose(put("large", LARGE)).await, Error::DiskFull { node: 0, .. });
    assert_contains(error, &["was not applied. Split"]);
    group.propose(put("c", 1)).await.unwrap();
    assert_eq!(router.rows().await, ["a", "b", "c"]);
    stop_all(hosts.into_iter().map(|host| host.running)).await;
}

#[real(sockets, multi_thread)]
async fn r35_a_group_skips_an_entry_that_waits_for_space_while_its_nodes_run() {
    // Its entry has protocol version 4, so it cannot be refused. The databases have lost it.
    let dir = crate::released::held_state("large-row-4");
    for id in 1..=3 {
        set_free_space(&dir.path().join(format!("{id}/groups/1-{id}/store")), ABOVE_RESERVE);
    }
    let hosts = open(dir.path(), 3, 3).await;
    let index = join_all(hosts.iter().map(Host::waiting_entry)).await[0];
    assert!(hosts[0].cluster.retry("k/g", &[index + 1]).await.unwrap().is_empty());
    assert_eq!(hosts[0].cluster.retry("k/g", &[index]).await.unwrap().len(), 3);
    hosts[0].write("b").await;
    for host in &hosts {
        assert_eq!(host.rows().await, ["a", "b"]);
    }
    stop_all(hosts.into_iter().map(|host| host.running)).await;
}
