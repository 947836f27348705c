//! Three nodes in this process, each on a runtime of its own.

use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use raftline::sqlite::Sqlite;
use raftline::vfs::RealVfs;
use raftline::{
    Client, Config, Consistency, Durable, Groups, Kind, Mailbox, NodeId, Raft, Result,
    ServeOptions, Store, TypedHandle,
};
use slog::Logger;
use tokio::runtime::{Builder, Handle};

use super::cell::{Cell, Limit, Path, Slow, StoreKind, micros};
use super::costs::{Costs, Ledger, Put};
use super::limits::{SlowLog, Throttle, proxy};
use super::stores::{Caller, Costly, Padded, State, Typed};
use crate::control::free_addr;

/// The threads of each runtime, whatever the machine has.
const WORKERS: usize = 4;
/// How long the benchmark waits for a state that should come within seconds.
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Node {
    pub(super) id: NodeId,
    /// That of the node, for its readiness.
    pub(super) mailbox: Mailbox,
    /// That of the Store's Raft group. It differs only on a node with groups.
    pub(super) replica: Mailbox,
    caller: Arc<dyn Caller>,
    client_addr: Option<SocketAddr>,
    costs: Arc<Costs>,
    /// The link that all nodes share, or the disk of this one.
    pub(super) throttle: Option<Arc<Throttle>>,
}

pub(super) struct Cluster {
    /// The first one is the leader when the load begins.
    pub(super) nodes: Vec<Node>,
    pub(super) ledger: Arc<Ledger>,
}

impl Cluster {
    pub(super) async fn start(cell: Cell, dir: &std::path::Path) -> Self {
        let ledger = Arc::<Ledger>::default();
        let link = Throttle::new(cell.mb_s);
        let listen_addrs = [(); 3].map(|()| free_addr());
        let addrs = listen_addrs.clone().map(|addr| match cell.limit {
            Limit::Link => proxy(addr, link.clone()),
            Limit::Store | Limit::Disk => addr,
        });
        let starts = (1..=3).map(|id| {
            let costs = Arc::new(Costs::new(ledger.clone(), micros(cell.batch_ms)));
            let dir = dir.join(id.to_string());
            let throttle = match cell.limit {
                Limit::Store => None,
                Limit::Link => Some(link.clone()),
                Limit::Disk => Some(Throttle::new(cell.mb_s)),
            };
            if throttle.is_some() {
                costs.set_factor(0);
            }

            let launch = Launch { cell, id, addrs: addrs.clone(), dir, costs, throttle };
            runtime().spawn(launch.start(listen_addrs[id as usize - 1].clone()))
        });
        let nodes = try_join_all(starts).await.unwrap().into_iter().map(Result::unwrap).collect();
        let mut cluster = Self { nodes, ledger };
        cluster.catch_up().await;
        // What is committed before a node's first tick counts as its replay, and makes it unready.
        tokio::time::sleep(3 * Config::default().heartbeat).await;

        let leader = cluster.nodes[0].replica.status().await.unwrap().leader_id;
        let place = cluster.nodes.iter().position(|node| node.id == leader).unwrap();
        cluster.nodes.rotate_left(place);
        match cell.slow {
            Slow::None => {}
            Slow::Leader => cluster.nodes[0].costs.set_factor(cell.slow_factor),
            Slow::Follower => cluster.nodes[1].costs.set_factor(cell.slow_factor),
        }
        cluster
    }

    /// The handles that the calls of the cell use in turn.
    pub(super) async fn callers(&self, cell: &Cell) -> Vec<Arc<dyn Caller>> {
        match cell.path {
            Path::Leader => vec![self.nodes[0].caller.clone()],
            Path::Follower => vec![self.nodes[1].caller.clone()],
            Path::Group => self.nodes.iter().map(|node| node.caller.clone()).collect(),
            Path::Client => {
                let addrs = self.nodes.iter().map(|node| node.client_addr.unwrap().to_string());
                let caller = match cell.store {
                    StoreKind::Sqlite => {
                        typed(cell, &Client::<Sqlite<Costly>>::new(addrs, None).unwrap())
                    }
                    StoreKind::Typed | StoreKind::Bytes | StoreKind::Durable => {
                        typed(cell, &Client::<Costly>::new(addrs, None).unwrap())
                    }
                };
                let first = caller.clone();
                // The connections run on the runtime of the first call.
                let connect = async move { first.read(0, Consistency::Linearizable).await };
                runtime().spawn(connect).await.unwrap().unwrap();
                vec![caller]
            }
        }
    }

    /// Applies the backlog at no cost, so that the ledger has every command that would ever run.
    pub(super) async fn drain(&self) {
        self.nodes.iter().for_each(|node| node.costs.set_factor(0));
        self.nodes.iter().filter_map(|node| node.throttle.as_deref()).for_each(Throttle::lift);
        self.catch_up().await;
    }

    /// Waits until each node has served a write and a read, and is ready.
    async fn catch_up(&self) {
        for node in &self.nodes {
            let caller = &node.caller;
            // The calls of the load have ids from 1.
            retry(|| caller.write(Put { id: 0, cost_us: 0 }, None)).await;
            retry(|| caller.read(0, Consistency::Linearizable)).await;
            retry(|| async { node.mailbox.ready() }).await;
        }
    }
}

/// What a node needs for its start.
struct Launch {
    cell: Cell,
    id: NodeId,
    /// Where the nodes reach each other.
    addrs: [String; 3],
    dir: PathBuf,
    costs: Arc<Costs>,
    throttle: Option<Arc<Throttle>>,
}

impl Launch {
    /// Starts the node, which listens on `addr`.
    async fn start(self, addr: String) -> Result<Node> {
        let logger = Logger::root(slog::Discard, slog::o!());
        let config = Config {
            data_dir: Some(self.dir.clone()),
            advertise_addr: Some(self.addrs[self.id as usize - 1].clone()),
            request_timeout: self.cell.timeout(),
            snapshot_entries: u64::MAX,
            snapshot_bytes: u64::MAX,
            ..Config::default()
        };
        let costs = self.costs.clone();
        let state = move |_: &str| Costly::new(costs.clone());
        match (self.cell.store, self.cell.path) {
            (StoreKind::Bytes, _) => Ok(self.plain(Raft::new(addr, state(""), logger, config)?)),
            (StoreKind::Durable, _) => {
                Ok(self.plain(Raft::new(addr, Durable::new(state(""))?, logger, config)?))
            }
            (StoreKind::Typed, Path::Group) => {
                let mut groups = Groups::new(addr, logger, config)?;
                let kind = groups.typed("costly", state);
                Ok(self.group(groups, kind).await)
            }
            (StoreKind::Sqlite, Path::Group) => {
                let mut groups = Groups::new(addr, logger, config)?;
                let kind = groups.sqlite("costly", state);
                Ok(self.group(groups, kind).await)
            }
            (StoreKind::Typed, _) => self.single(Raft::typed(addr, state(""), logger, config)?),
            (StoreKind::Sqlite, _) => self.single(Raft::sqlite(addr, state(""), logger, config)?),
        }
    }

    fn plain(self, mut raft: Raft<impl Store>) -> Node {
        if let (Limit::Disk, Some(disk)) = (self.cell.limit, &self.throttle) {
            let log = SlowLog::open(&self.dir, disk.clone());
            raft = raft.with_log(Box::new(log), Arc::new(RealVfs));
        }

        let mailbox = raft.mailbox();
        spawn_node(raft.start(self.id, self.addrs.clone()));
        let caller = Padded { mailbox: mailbox.clone(), bytes: self.cell.command_bytes() };
        self.node(mailbox, Arc::new(caller))
    }

    fn single<M: State>(
        self,
        (raft, handle): (Raft<impl Store>, raftline::Handle<M>),
    ) -> Result<Node> {
        let client_addr = Some(handle.serve_clients(free_addr(), ServeOptions::default())?);
        spawn_node(raft.start(self.id, self.addrs.clone()));
        let caller = typed(&self.cell, &handle);
        Ok(Node { client_addr, ..self.node(handle.mailbox().clone(), caller) })
    }

    async fn group<M: State>(self, groups: Groups, kind: Kind<M>) -> Node {
        let mailbox = groups.mailbox();
        spawn_node(groups.start(self.id, self.addrs.clone()));
        let group = retry(|| kind.open("only")).await;
        let replica = retry(|| async { group.mailbox() }).await;
        let caller = typed(&self.cell, &group);
        Node { replica, ..self.node(mailbox, caller) }
    }

    fn node(self, mailbox: Mailbox, caller: Arc<dyn Caller>) -> Node {
        let replica = mailbox.clone();
        let Self { id, costs, throttle, .. } = self;
        Node { id, mailbox, replica, caller, client_addr: None, costs, throttle }
    }
}

fn typed(cell: &Cell, handle: &impl TypedHandle<State: State>) -> Arc<dyn Caller> {
    Arc::new(Typed(handle.with_timeout(cell.timeout())))
}

/// Runs a node. Its end would make the figures meaningless, so it ends the cell.
fn spawn_node(node: impl Future<Output = Result<()>> + Send + 'static) {
    tokio::spawn(async move {
        let how = node.await;
        let _ = writeln!(std::io::stderr(), "a node ended: {how:?}");
        std::process::exit(1);
    });
}

/// A runtime that lives as long as the process.
pub(super) fn runtime() -> Handle {
    let runtime = Builder::new_multi_thread().worker_threads(WORKERS).enable_all().build().unwrap();
    Box::leak(Box::new(runtime)).handle().clone()
}

async fn retry<T, F: Future<Output = Result<T>>>(call: impl Fn() -> F) -> T {
    let began = Instant::now();
    loop {
        match call().await {
            Ok(value) => return value,
            Err(error) => assert!(began.elapsed() < PATIENCE, "a node does not serve: {error}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}
