//! Nodes whose only seed is a shared DNS name that resolves to an incomplete set of nodes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::transport::memory::{MemoryNetwork, MemoryTransport};
use raftline::transport::{Handler, Peers, SnapshotStream, Transport, TransportError};
use raftline::{Config, Durability, Message, Raft, async_trait, pb};

use crate::support::{Journal, Put, Running, config, logger};

const NAME: &str = "all:1";

/// The nodes to which [`NAME`] resolves.
type Dns = Arc<Mutex<Vec<u64>>>;

#[derive(Debug)]
struct Named(MemoryTransport, Dns);

#[async_trait]
impl Transport for Named {
    fn start(&self, handler: Arc<dyn Handler>) -> std::io::Result<()> {
        self.0.start(handler)
    }

    fn set_peers(&self, peers: Peers) {
        self.0.set_peers(peers);
    }

    fn send(&self, messages: Vec<Message>) {
        self.0.send(messages);
    }

    async fn send_snapshot(&self, m: Message, body: SnapshotStream) -> Result<(), TransportError> {
        self.0.send_snapshot(m, body).await
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        timeout: Duration,
    ) -> Result<pb::Response, TransportError> {
        self.0.call(addr, request, timeout).await
    }

    async fn close(&self) {
        self.0.close().await;
    }

    async fn places(&self, name: &str) -> Vec<String> {
        let behind = self.1.lock().unwrap().clone().into_iter().map(addr);
        let others: Vec<String> = behind.filter(|addr| addr != self.0.addr()).collect();
        if name == NAME && !others.is_empty() { others } else { vec![name.to_owned()] }
    }

    fn has_common_names(&self) -> bool {
        true
    }
}

fn addr(id: u64) -> String {
    format!("n{id}:1")
}

struct Room {
    network: MemoryNetwork,
    dns: Dns,
    config: Config,
}

impl Room {
    fn new(bootstrap_expect: Option<usize>) -> Self {
        let config = Config { bootstrap_expect, durability: Durability::Volatile, ..config() };
        Self { network: MemoryNetwork::new(5), dns: Dns::default(), config }
    }

    fn name_leads_to(&self, ids: &[u64]) {
        *self.dns.lock().unwrap() = ids.to_vec();
    }

    fn start(&self, id: u64) -> Running {
        let transport = Arc::new(Named(self.network.endpoint(addr(id)), self.dns.clone()));
        let (store, config) = (Journal::default(), self.config.clone());
        let raft = Raft::with_transport(transport, addr(id), store, logger(), config).unwrap();
        Running { mailbox: raft.mailbox(), task: tokio::spawn(raft.start(id, [NAME])) }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn founding_members_that_lost_their_disks_found_nothing_while_others_call_them() {
    let room = Room::new(Some(2));
    room.name_leads_to(&[1, 2, 3, 4, 5]);
    let mut nodes: Vec<_> = (1..=5).map(|id| room.start(id)).collect();
    for node in &nodes {
        node.voters(5).await;
    }
    nodes[0].mailbox.put("x").await;
    for node in nodes.drain(..2) {
        node.crash().await;
    }
    room.name_leads_to(&[]);
    let wiped = [room.start(1), room.start(2)];
    wiped[0].says("takes this node for a member").await;
    room.name_leads_to(&[1, 2]);
    wiped[1].says("waiting for node 1 at n1:1, which bootstraps").await;
    wiped[0].says("all initial members are running").await;
    room.name_leads_to(&[1, 2, 3]);
    for node in wiped {
        assert_eq!(node.count().await, 1);
    }
}

/// Until the name resolves to one of these nodes, it might belong to a single machine that is down
/// and already has a cluster.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_found_only_when_the_name_leads_to_them() {
    let mut room = Room::new(Some(4));
    room.config.peers = (1..=4).map(addr).collect();
    let nodes = [1, 2, 3, 4].map(|id| room.start(id));
    nodes[0].says("all initial members are running; all:1 has not resolved to any").await;
    room.name_leads_to(&[1, 2]);
    assert_eq!(nodes[0].cluster(4).await, nodes[3].cluster(4).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_advertise_the_common_name_are_told_even_if_dns_is_late() {
    let mut room = Room::new(None);
    room.config.advertise_addr = Some(NAME.to_owned());
    let nodes = [room.start(1), room.start(2)];
    let clusters = [nodes[0].cluster(1).await, nodes[1].cluster(1).await];
    room.name_leads_to(&[1, 2]);
    nodes[0].says(&clusters[1]).await;
    nodes[1].says(&clusters[0]).await;
    assert!(room.start(3).error().await.contains("also leads to other machines"));
}
