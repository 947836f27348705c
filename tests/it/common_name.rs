//! Nodes whose only seed is a shared DNS name that resolves to an incomplete set of nodes.

use std::sync::{Arc, Mutex};

use raftline::Config;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;

use crate::support::{
    Calls, Hooks, Running, Spawn, addrs, assert_contains, crash_all, hooked, one_cluster, over,
    volatile,
};

const NAME: &str = "all:1";

/// The nodes to which [`NAME`] resolves.
type Dns = Arc<Mutex<Vec<u64>>>;

/// The resolver of the node with this id. It leaves out that node's own address.
#[derive(Debug)]
struct Resolver(u64, Dns);

impl Hooks for Resolver {
    fn resolve(&self, name: &str) -> Option<Vec<String>> {
        let behind = self.1.lock().unwrap().clone().into_iter();
        let others: Vec<String> = behind.filter(|id| *id != self.0).map(addr).collect();
        Some(if name == NAME && !others.is_empty() { others } else { vec![name.to_owned()] })
    }
}

struct Rack {
    network: MemoryNetwork,
    dns: Dns,
    config: Config,
}

impl Rack {
    fn new(bootstrap_expect: Option<usize>) -> Self {
        let config = Config { bootstrap_expect, ..volatile() };
        Self { network: MemoryNetwork::new(5), dns: Dns::default(), config }
    }

    fn name_leads_to(&self, ids: &[u64]) {
        *self.dns.lock().unwrap() = ids.to_vec();
    }

    fn start(&self, id: u64) -> Running {
        let transport = hooked(&self.network, id, Resolver(id, self.dns.clone()));
        over(transport, id, self.config.clone()).spawn_start(id, &[NAME.to_owned()])
    }
}

#[simulated(multi_thread)]
async fn initial_members_that_lost_their_disks_do_not_bootstrap_while_others_call_them() {
    let rack = Rack::new(Some(2));
    rack.name_leads_to(&[1, 2, 3, 4, 5]);
    let mut nodes: Vec<_> = (1..=5).map(|id| rack.start(id)).collect();
    one_cluster(&nodes, 5).await;
    nodes[0].put("x").await;
    crash_all(nodes.drain(..2)).await;
    rack.name_leads_to(&[]);
    let wiped = [rack.start(1), rack.start(2)];
    wiped[0].reports("takes this node for a member").await;
    rack.name_leads_to(&[1, 2]);
    wiped[1].reports("waiting for node 1 at n1:1, which bootstraps").await;
    wiped[0].reports("all initial members are running").await;
    rack.name_leads_to(&[1, 2, 3]);
    for node in wiped {
        assert_eq!(node.count().await, 1);
    }
}

/// Until the name resolves to one of these nodes, it might belong to a single machine that is down
/// and already has a cluster.
#[simulated(multi_thread)]
async fn nodes_bootstrap_only_when_the_name_resolves_to_them() {
    let mut rack = Rack::new(Some(4));
    rack.config.peers = addrs(4);
    let nodes = [1, 2, 3, 4].map(|id| rack.start(id));
    nodes[0].reports("all initial members are running; all:1 has not resolved to any").await;
    rack.name_leads_to(&[1, 2]);
    one_cluster([&nodes[0], &nodes[3]], 4).await;
}

#[simulated(multi_thread)]
async fn nodes_that_advertise_the_common_name_report_it_even_if_dns_is_late() {
    let mut rack = Rack::new(None);
    rack.config.advertise_addr = Some(NAME.to_owned());
    let nodes = [rack.start(1), rack.start(2)];
    let clusters = [nodes[0].voters(1).await.cluster_id, nodes[1].voters(1).await.cluster_id];
    rack.name_leads_to(&[1, 2]);
    nodes[0].reports(&clusters[1]).await;
    nodes[1].reports(&clusters[0]).await;
    assert_contains(rack.start(3).error().await, &["also leads to other machines"]);
}
