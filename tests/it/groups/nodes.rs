//! Nodes of `Groups` on loopback, and the Store of their groups.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::groups::{Cluster, Kind, Raw, Replica, Stats, StoreFactory};
use raftline::{Config, Groups, Level, Result, Store, async_trait};
use tempfile::TempDir;
use tokio::sync::{Semaphore, watch};

use crate::raftctl::replicas::Counter;
use crate::support::{ANY_PORT, Faulty, Journal, Running, logger, on_disk, within_limit};

/// Opens a [`Journal`] for each replica, and records the directories of those that it deletes.
struct Journals(watch::Sender<Vec<PathBuf>>);

#[async_trait]
impl StoreFactory for Journals {
    type Store = Journal;

    async fn open(&self, replica: &Replica) -> Result<Journal> {
        std::fs::write(replica.dir().join("own file"), replica.name()).unwrap();
        Ok(Journal::default())
    }

    async fn delete(&self, replica: &Replica) -> Result<()> {
        self.0.send_modify(|deleted| deleted.push(replica.dir().to_owned()));
        Ok(())
    }
}

/// The [`Counter`] of each replica on a node, by the name of its group.
#[derive(Clone, Default)]
pub(super) struct Counts(Arc<Mutex<BTreeMap<String, Counter>>>);

impl Counts {
    pub(super) fn of(&self, name: &str) -> Counter {
        self.0.lock().unwrap().entry(name.to_owned()).or_default().clone()
    }
}

#[async_trait]
impl StoreFactory for Counts {
    type Store = Counter;

    async fn open(&self, replica: &Replica) -> Result<Counter> {
        Ok(self.of(replica.name()))
    }
}

struct Copies<S>(Mutex<S>);

/// Opens a copy of this Store for each replica.
pub(super) fn copies(store: impl Store + Clone) -> impl StoreFactory {
    Copies(Mutex::new(store))
}

#[async_trait]
impl<S: Store + Clone> StoreFactory for Copies<S> {
    type Store = S;

    async fn open(&self, _: &Replica) -> Result<S> {
        Ok(self.0.lock().unwrap().clone())
    }
}

pub(super) struct Node {
    pub(super) running: Running,
    pub(super) journals: Kind<Raw>,
    pub(super) faulty: Kind<Raw>,
    pub(super) counters: Kind<Raw>,
    pub(super) counts: Counts,
    pub(super) stats: Stats,
    pub(super) cluster: Cluster,
    pub(super) deleted: watch::Receiver<Vec<PathBuf>>,
}

impl Node {
    /// Waits until the node has this level of health, and returns the text.
    pub(super) async fn until_health(&self, level: Level) -> String {
        let mut status = self.running.watch();
        let reached = status.wait_for(|status| status.health().level == level);
        within_limit(reached).await.unwrap().health.clone()
    }
}

/// The directories and the addresses of a cluster, which outlive its nodes.
pub(super) struct Site {
    dir: TempDir,
    addrs: Vec<String>,
    replicas: usize,
    /// A Store that was told to hang waits for a permit.
    pub(super) release: Arc<Semaphore>,
}

impl Site {
    pub(super) async fn start(count: u64, replicas: usize) -> (Self, Vec<Node>) {
        let (dir, release) = (TempDir::new().unwrap(), Arc::new(Semaphore::new(0)));
        let mut site = Self { dir, addrs: Vec::new(), replicas, release };
        let bound: Vec<Groups> = (1..=count).map(|id| site.bind(id, ANY_PORT)).collect();
        site.addrs = bound.iter().map(|node| node.listen_addr().unwrap().to_owned()).collect();
        let nodes: Vec<Node> = (1..).zip(bound).map(|(id, node)| site.run(id, node)).collect();
        for node in &nodes {
            let mut status = node.running.watch();
            let voters = |s: &raftline::Status| s.members.iter().filter(|m| m.voter).count();
            let is_whole = |s: &_| voters(s) == nodes.len();
            within_limit(status.wait_for(is_whole)).await.unwrap();
            node.until_health(Level::Healthy).await;
        }
        (site, nodes)
    }

    pub(super) fn dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub(super) fn restart(&self, id: u64) -> Node {
        self.run(id, self.bind(id, &self.addrs[id as usize - 1]))
    }

    pub(super) fn restart_with_timeout(&self, id: u64, request_timeout: Duration) -> Node {
        let config = Config { request_timeout, ..config(&self.dir(id)) };
        self.run(id, self.bind_with(&self.addrs[id as usize - 1], config))
    }

    /// Starts a node that is no initial member.
    pub(super) fn join(&self, id: u64) -> Node {
        self.run(id, self.bind(id, ANY_PORT))
    }

    pub(super) fn root(&self) -> &Path {
        self.dir.path()
    }

    fn bind(&self, id: u64, addr: &str) -> Groups {
        self.bind_with(addr, config(&self.dir(id)))
    }

    fn bind_with(&self, addr: &str, config: Config) -> Groups {
        Groups::new(addr, logger(), config).unwrap().replicas(self.replicas)
    }

    fn run(&self, id: u64, mut node: Groups) -> Node {
        let (record, deleted) = watch::channel(Vec::new());
        let journals = node.stores("journal", Journals(record));
        let faulty = node.stores("faulty", copies(Faulty(self.release.clone())));
        let counts = Counts::default();
        let counters = node.stores("counter", counts.clone());
        let (mailbox, stats, cluster) = (node.mailbox(), node.stats(), node.cluster());
        let addr = node.listen_addr().unwrap().to_owned();
        let task = tokio::spawn(node.start(id, self.addrs.clone()));
        Node {
            running: Running { id, addr, mailbox, task },
            journals,
            faulty,
            counters,
            counts,
            stats,
            cluster,
            deleted,
        }
    }
}

pub(super) const SEGMENT: u64 = 64 << 10;

fn config(dir: &Path) -> Config {
    Config { log_segment_size: SEGMENT, admin_without_tls: true, ..on_disk(dir) }
}

pub(super) async fn stop(nodes: impl IntoIterator<Item = Node>) {
    for node in nodes {
        node.running.stop().await;
    }
}
