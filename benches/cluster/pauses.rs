//! The slowest write on the leader while the library works on a large `StateMachine` without a
//! view, as a share of the time that one hash of that state takes.
//!
//! Three durable nodes share this process. Each has its own runtime, and they talk over TCP. They
//! also share the allocator and the disk, so a follower that frees a state or writes a snapshot
//! delays the leader. Set `MALLOC_ARENA_MAX=256` and `TMPDIR=/dev/shm` to leave that out.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raftline::typed::{Handle, Machine};
use raftline::{Config, Level, Mailbox, NodeId, Raft, Store};
use tokio::sync::Mutex;
use tokio::task::JoinHandle;

use crate::snapshots::{FILL, Plain, set};

const WRITE_EVERY: Duration = Duration::from_millis(2);
const SNAPSHOT_ENTRIES: u64 = 15_000;
/// Long enough for the comparison that follows a restart.
const AFTER_RESTART: Duration = Duration::from_secs(10);

struct Node {
    machine: Machine<Plain>,
    handle: Handle<Plain>,
    running: JoinHandle<()>,
}

struct Cluster {
    dir: tempfile::TempDir,
    addrs: Vec<String>,
    /// The nodes that take writes. A write holds the lock.
    serving: Mutex<BTreeMap<NodeId, Node>>,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(values: u64) {
    let addrs = (1..=3).map(|_| support::ports::free_addr().unwrap()).collect();
    let cluster = Cluster { dir: tempfile::tempdir().unwrap(), addrs, serving: Mutex::default() };
    futures::future::join_all((1..=3).map(|id| cluster.start(id))).await;
    for key in (0..values).step_by(FILL as usize) {
        cluster.write(key, FILL).await;
    }
    for id in 1..=3 {
        cluster.mailbox(id).await.read_index().await.unwrap();
        cluster.mailbox(id).await.snapshot_now().await.unwrap();
    }
    let hash = cluster.fastest_hash().await;
    println!("{values} values; one hash takes {hash:.0?}; the goal is a share of at most 0.20");
    println!("during              writes  slowest ms  share  elections");
    cluster.measure("nothing", hash, tokio::time::sleep(Duration::from_secs(5))).await;
    let compare = async { assert!(cluster.mailbox(1).await.compare().await.unwrap().all_agree()) };
    cluster.measure("a comparison", hash, compare).await;
    let snapshots = futures::future::join_all((1..=3).map(|id| cluster.await_snapshot(id)));
    cluster.measure("periodic snapshots", hash, snapshots).await;
    cluster.measure("a rolling restart", hash, cluster.restart_each()).await;
    for id in 1..=3 {
        cluster.stop(id).await;
    }
}

impl Cluster {
    async fn start(&self, id: NodeId) {
        let config = Config {
            data_dir: Some(self.dir.path().join(id.to_string())),
            snapshot_entries: SNAPSHOT_ENTRIES,
            request_timeout: Duration::from_secs(600),
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let machine = Machine::new(Plain::default());
        let raft =
            Raft::new(&self.addrs[id as usize - 1], machine.clone(), logger, config).unwrap();
        let handle = machine.handle(raft.mailbox());
        let addrs = self.addrs.clone();
        let running = tokio::task::spawn_blocking(move || {
            tokio::runtime::Runtime::new().unwrap().block_on(raft.start(id, addrs)).unwrap();
        });
        handle.mailbox().wait_for(|status| status.health().level == Level::Healthy).await.unwrap();
        self.serving.lock().await.insert(id, Node { machine, handle, running });
    }

    async fn stop(&self, id: NodeId) {
        let mut node = self.serving.lock().await.remove(&id).unwrap();
        node.handle.mailbox().shutdown().await.unwrap();
        (&mut node.running).await.unwrap();
        // Freeing the state would delay the writer.
        tokio::task::spawn_blocking(move || drop(node)).await.unwrap();
    }

    async fn restart_each(&self) {
        for id in 1..=3 {
            self.stop(id).await;
            self.start(id).await;
            tokio::time::sleep(AFTER_RESTART).await;
        }
    }

    async fn mailbox(&self, id: NodeId) -> Mailbox {
        self.serving.lock().await[&id].handle.mailbox().clone()
    }

    async fn await_snapshot(&self, id: NodeId) {
        let mailbox = self.mailbox(id).await;
        let before = mailbox.status().await.unwrap().snapshot;
        mailbox.wait_for(|status| status.snapshot > before).await.unwrap();
    }

    async fn fastest_hash(&self) -> Duration {
        let mut fastest = Duration::MAX;
        for node in self.serving.lock().await.values() {
            let began = Instant::now();
            node.machine.digest().await.unwrap();
            fastest = fastest.min(began.elapsed());
        }
        fastest
    }

    /// Writes on the leader, or on any node while the leadership moves.
    async fn write(&self, key: u64, count: u64) {
        let serving = self.serving.lock().await;
        let any = serving.values().next().unwrap();
        let leader = any.handle.mailbox().wait_for(|_| true).await.unwrap().leader_id;
        serving.get(&leader).unwrap_or(any).handle.propose(set(key, count)).await.unwrap();
    }

    async fn measure(&self, name: &str, hash: Duration, work: impl Future) {
        let term = async || self.mailbox(1).await.status().await.unwrap().term;
        let first_term = term().await;
        let mut slowest = Duration::ZERO;
        let mut writes = 0;
        let is_done = std::cell::Cell::new(false);
        let write = async {
            while !is_done.get() {
                let due = Instant::now() + WRITE_EVERY;
                tokio::time::sleep_until(due.into()).await;
                self.write(writes, 1).await;
                slowest = slowest.max(due.elapsed());
                writes += 1;
            }
        };
        tokio::join!(write, futures::FutureExt::map(work, |_| is_done.set(true)));
        println!(
            "{name:<18} {writes:>7} {:>11} {:>6.2} {:>10}",
            slowest.as_millis(),
            slowest.div_duration_f64(hash),
            term().await - first_term
        );
    }
}
