//! Creates, starts, calls and stops the nodes of a test.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use raftline::testing::cluster::{Cluster, addr};
use raftline::transport::Transport;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Mailbox, Raft, Result, Status, Store};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::{DEADLINE, Journal, logger, number, steady};

/// A free port of the loopback interface.
pub(crate) const ANY_PORT: &str = "127.0.0.1:0";

/// A node with a [`Journal`] that listens on a free port.
pub(crate) fn listen(config: Config) -> Raft<Journal> {
    listen_at(ANY_PORT, config)
}

pub(crate) fn listen_at(addr: &str, config: Config) -> Raft<Journal> {
    Raft::new(addr, Journal::default(), logger(), config).unwrap()
}

/// Node `id` on a network in memory.
pub(crate) fn in_memory<S: Store>(
    on: &MemoryNetwork,
    id: u64,
    store: S,
    config: Config,
) -> Raft<S> {
    let transport = Arc::new(on.endpoint(addr(id)));
    Raft::with_transport(transport, addr(id), store, logger(), config).unwrap()
}

/// Node 1 on a network of its own.
pub(crate) fn isolated<S: Store>(store: S, config: Config) -> Raft<S> {
    in_memory(&MemoryNetwork::new(1), 1, store, config)
}

/// Node `id` with a [`Journal`], over this transport.
pub(crate) fn over(transport: Arc<dyn Transport>, id: u64, config: Config) -> Raft<Journal> {
    Raft::with_transport(transport, addr(id), Journal::default(), logger(), config).unwrap()
}

/// Starts node 1 as a cluster of its own, on this directory and a free port.
pub(crate) fn alone(dir: &Path, store: impl Store, config: Config) -> Running {
    let config = Config { data_dir: Some(dir.to_owned()), ..config };
    Raft::new(ANY_PORT, store, logger(), config).unwrap().spawn_lead(1)
}

/// The addresses of nodes 1 to `count` on a network in memory.
pub(crate) fn addrs(count: u64) -> Vec<String> {
    (1..=count).map(addr).collect()
}

/// A cluster in memory of `count` voters.
pub(crate) async fn cluster_of<S: Store>(
    count: u64,
    config: Config,
    store: impl Fn(u64) -> S + Send + Sync + 'static,
) -> Cluster<S> {
    let mut cluster = Cluster::new(7, config, store).with_logger(logger());
    start_voters(&mut cluster, count).await;
    cluster
}

/// As [`Cluster::start`], but a short `Config::request_timeout` does not limit it.
pub(crate) async fn start_voters<S: Store>(cluster: &mut Cluster<S>, count: u64) {
    cluster.add(1).unwrap().with_timeout(DEADLINE).voters(1).await;
    for id in 2..=count {
        cluster.add(id).unwrap();
    }
    for id in 1..=count {
        cluster.mailbox(id).unwrap().with_timeout(DEADLINE).voters(count as usize).await;
    }
}

pub(crate) async fn journals(count: u64, config: Config) -> Cluster<Journal> {
    cluster_of(count, config, |_| Journal::default()).await
}

/// A [`steady`] cluster in memory of three voters, and their ids: the leader first, then in
/// ascending order.
pub(crate) async fn trio(config: Config) -> (Cluster<Journal>, [u64; 3]) {
    let cluster = journals(3, steady(config)).await;
    let (leader, mut ids) = (cluster.leader().await.unwrap(), [1, 2, 3]);
    ids.sort_by_key(|id| *id != leader);
    (cluster, ids)
}

/// Crashes all running nodes, and then restarts them.
pub(crate) async fn power_cycle<S: Store>(cluster: &mut Cluster<S>) -> Vec<Mailbox> {
    let ids = cluster.running();
    for id in &ids {
        cluster.crash(*id).await.unwrap();
    }
    ids.into_iter().map(|id| cluster.restart(id).unwrap()).collect()
}

/// Runs a node in a task.
pub(crate) trait Spawn<S: Store>: Into<Raft<S>> {
    /// Runs the future that `run` returns.
    fn spawn<F>(self, id: u64, run: impl FnOnce(Raft<S>) -> F) -> Running
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        let raft = self.into();
        let addr = own_addr(&raft, id);
        Running { id, addr, mailbox: raft.mailbox(), task: tokio::spawn(run(raft)) }
    }

    fn spawn_start(self, id: u64, peers: &[String]) -> Running {
        self.spawn(id, |raft| raft.start(id, peers.to_vec()))
    }

    fn spawn_lead(self, id: u64) -> Running {
        self.spawn(id, |raft| raft.lead(id))
    }

    fn spawn_join(self, id: u64, via: &str) -> Running {
        let raft = self.into();
        let own = own_addr(&raft, id);
        raft.spawn(id, |raft| raft.join(id, own, None, via.to_owned()))
    }

    /// Joins through `via`. Without it, bootstraps a cluster or restarts.
    fn spawn_via(self, id: u64, via: Option<&Running>) -> Running {
        match via {
            Some(via) => self.spawn_join(id, &via.addr),
            None => self.spawn_lead(id),
        }
    }
}

impl<S: Store> Spawn<S> for Raft<S> {}

fn own_addr<S: Store>(raft: &Raft<S>, id: u64) -> String {
    raft.listen_addr().map_or_else(|| addr(id), str::to_owned)
}

/// A node that runs in a task. It dereferences to its Mailbox.
pub(crate) struct Running {
    pub(crate) id: u64,
    /// Where it listens. Without a socket, the usual address of its id.
    pub(crate) addr: String,
    pub(crate) mailbox: Mailbox,
    pub(crate) task: JoinHandle<Result<()>>,
}

impl Deref for Running {
    type Target = Mailbox;

    fn deref(&self) -> &Mailbox {
        &self.mailbox
    }
}

impl Running {
    /// Shuts the node down, and returns its address.
    pub(crate) async fn stop(self) -> String {
        self.mailbox.shutdown().await.unwrap();
        self.task.await.unwrap().unwrap();
        self.addr
    }

    /// Drops the node's future, and waits until its directory and port are free. Returns its
    /// address.
    pub(crate) async fn crash(self) -> String {
        self.task.abort();
        let _ = self.task.await;
        self.mailbox.shutdown().await.unwrap();
        self.addr
    }

    /// Waits for the node to fail. The panic at the deadline shows the node's status.
    pub(crate) async fn error(self) -> Error {
        let ended = tokio::time::timeout(2 * DEADLINE, self.task).await;
        let status = self.mailbox.watch().borrow().clone();
        ended.unwrap_or_else(|_| panic!("the node still runs: {status:?}")).unwrap().unwrap_err()
    }
}

pub(crate) async fn stop_all(nodes: impl IntoIterator<Item = Running>) {
    for node in nodes {
        node.stop().await;
    }
}

pub(crate) async fn crash_all(nodes: impl IntoIterator<Item = Running>) {
    for node in nodes {
        node.crash().await;
    }
}

/// Waits until each node knows `voters` voters and a leader. Asserts that all are in one cluster,
/// and returns its id.
pub(crate) async fn one_cluster(
    nodes: impl IntoIterator<Item = &Running>,
    voters: usize,
) -> String {
    let mut ids = Vec::new();
    for node in nodes {
        ids.push(node.voters(voters).await.cluster_id);
    }
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    ids.remove(0)
}

/// Calls that a test expects to succeed.
pub(crate) trait Calls {
    /// Proposes a command and returns the Store's answer. Retries errors that guarantee that it was
    /// not applied, because on a busy machine the leader may change at any time. The retries end
    /// at [`DEADLINE`].
    async fn put(&self, command: impl Into<Vec<u8>>) -> Vec<u8>;

    /// Proposes a command in a task.
    fn spawn_propose(&self, command: impl Into<Vec<u8>>) -> JoinHandle<Result<Vec<u8>>>;

    /// The Store's answer to an empty query. For a [`Journal`], the number of commands.
    async fn count(&self) -> u64;

    /// Waits for a status. The panic at the deadline shows the node's health.
    async fn until(&self, wanted: impl FnMut(&Status) -> bool) -> Status;

    /// Waits until there are `count` voters and a leader.
    async fn voters(&self, count: usize) -> Status {
        self.until(|s| s.members.iter().filter(|m| m.voter).count() == count && s.has_leader())
            .await
    }

    /// Waits until the node's health message contains `text`.
    async fn reports(&self, text: &str) -> Status {
        self.until(|s| s.health.contains(text)).await
    }
}

impl Calls for Mailbox {
    async fn put(&self, command: impl Into<Vec<u8>>) -> Vec<u8> {
        let command: Vec<u8> = command.into();
        let began = Instant::now();
        loop {
            match self.propose(command.clone()).await {
                Err(e) if e.is_retryable() && began.elapsed() < DEADLINE => {}
                answer => return answer.unwrap(),
            }
        }
    }

    fn spawn_propose(&self, command: impl Into<Vec<u8>>) -> JoinHandle<Result<Vec<u8>>> {
        let (mailbox, command): (_, Vec<u8>) = (self.clone(), command.into());
        tokio::spawn(async move { mailbox.propose(command).await })
    }

    async fn count(&self) -> u64 {
        number(&self.query(Vec::new()).await.unwrap())
    }

    async fn until(&self, wanted: impl FnMut(&Status) -> bool) -> Status {
        let status = self.wait_for(wanted).await;
        status.unwrap_or_else(|e| panic!("{e}: {:?}", self.watch().borrow().health))
    }
}
