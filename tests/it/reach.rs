//! Starts with damaged or missing files: some recover, and others are refused without changing
//! anything.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use futures::future::BoxFuture;
use raftline::testing::cluster::addr;
use raftline::transport::TransportError;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, MemberStatus, Raft, Result, Store, pb};
use slog::{Level, Logger};

use crate::durable::ByHand;
use crate::support::{
    Calls, Hooks, Journal, Lines, Running, Spawn, addrs, assert_contains, crash_all, hooked,
    isolated, logger, number, on_disk, pause, sized, volatile, within_limit,
};

/// An address that accepts every call, and never answers.
const SILENT: &str = "silent:1";

/// With this configuration, the log is not compacted during a test. Segments are small, because the
/// tests read them often.
fn at(dir: &Path) -> Config {
    Config { snapshot_entries: 10, log_segment_size: 64 << 10, ..on_disk(dir) }
}

/// Makes calls to [`SILENT`] hang for ever, ignoring their timeout.
#[derive(Debug)]
struct BlackHole;

impl Hooks for BlackHole {
    fn before_call<'a>(
        &'a self,
        to: &'a str,
        _: &'a pb::Request,
    ) -> BoxFuture<'a, Result<(), TransportError>> {
        Box::pin(async move { if to == SILENT { std::future::pending().await } else { Ok(()) } })
    }
}

/// Machines on one network, each with its directory.
struct Rack {
    network: MemoryNetwork,
    root: tempfile::TempDir,
}

impl Rack {
    fn new() -> Self {
        Self { network: MemoryNetwork::new(5), root: tempfile::tempdir().unwrap() }
    }

    fn dir(&self, id: u64) -> PathBuf {
        self.root.path().join(id.to_string())
    }

    fn raft<S: Store>(&self, id: u64, store: S, logger: Logger, config: Config) -> Raft<S> {
        let transport = hooked(&self.network, id, BlackHole);
        Raft::with_transport(transport, addr(id), store, logger, config).unwrap()
    }

    /// Starts a node on its data directory with `Raft::start`.
    fn start<S: Store>(&self, id: u64, store: S, logger: Logger, peers: &[String]) -> Running {
        self.raft(id, store, logger, at(&self.dir(id))).spawn_start(id, peers)
    }

    /// Starts node 1 as a cluster of its own.
    fn single(&self) -> Running {
        self.start(1, Journal::default(), logger(), &[])
    }
}

/// The contents of every file below `dir`; empty if `dir` does not exist. Tolerates a running node
/// that renames and removes files during the scan.
fn image(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    let Some(entries) = there(std::fs::read_dir(dir)) else { return files };
    for path in entries.map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            files.extend(image(&path));
            files.insert(path, Vec::new());
        } else if cfg!(windows) && path.ends_with("LOCK") {
            // On Windows, a locked file cannot be read.
            files.insert(path, Vec::new());
        } else if let Some(bytes) = there(std::fs::read(&path)) {
            files.insert(path, bytes);
        }
    }
    files
}

/// Maps a missing file to None, and panics on other errors.
fn there<T>(found: std::io::Result<T>) -> Option<T> {
    match found {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => None,
        // On Windows a removed file keeps its name until it is closed.
        Err(e) if cfg!(windows) && e.kind() == std::io::ErrorKind::PermissionDenied => None,
        found => Some(found.unwrap()),
    }
}

/// The snapshot files, oldest first, without the bootstrap snapshot at index 1.
fn snapshots(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = image(&dir.join("snapshots")).into_keys().collect();
    files.retain(|path| path.extension().is_some_and(|e| e == "snap") && !is_bootstrap(path));
    files.sort();
    files
}

fn is_bootstrap(path: &Path) -> bool {
    path.to_string_lossy().ends_with("snapshot-00000000000000000001-1.snap")
}

/// Writes to node 1 alone until it has `count` snapshots, then crashes it. Returns the number of
/// commands.
async fn written(rack: &Rack, count: usize) -> u64 {
    let node = rack.single();
    let mut last = number(&node.put("first").await);
    while snapshots(&rack.dir(1)).len() < count {
        last = number(&node.put("more").await);
    }
    node.crash().await;
    last
}

/// Writes to node 1 alone until its log is compacted beyond index 1, then stops it.
async fn compacted(rack: &Rack) {
    let config = Config { snapshot_trailing_entries: 1, ..at(&rack.dir(1)) };
    let node = rack.raft(1, Journal::default(), logger(), config).spawn_lead(1);
    // Few enough commands to fit into one log segment.
    for _ in 0..25 {
        node.put("command").await;
    }
    while image(&rack.dir(1)).keys().any(|path| is_bootstrap(path)) {
        pause().await;
    }
    node.stop().await;
    let report = raftline::offline::inspect(rack.dir(1)).unwrap();
    assert!(report.log.compacted.index > 1, "{report}");
}

/// First the snapshot that the log refers to is truncated, then all snapshots are removed. The node
/// recovers because the log is complete, even after an earlier start that restored a snapshot.
#[simulated(multi_thread)]
async fn a_node_that_is_alone_starts_from_what_is_intact_and_takes_a_new_snapshot() {
    let rack = Rack::new();
    let count = written(&rack, 2).await;
    let node = rack.single();
    assert_eq!(node.count().await, count);
    node.stop().await;
    let report = raftline::offline::inspect(rack.dir(1)).unwrap();
    let named = report.snapshots.iter().find(|s| s.relied).unwrap();
    std::fs::write(&named.path, "cut short").unwrap();
    for _ in 0..2 {
        let lines = Lines::default();
        // Make sure that no periodic snapshot is due.
        let config = Config { snapshot_entries: 10_000, ..at(&rack.dir(1)) };
        let node = rack.raft(1, Journal::default(), lines.logger(), config).spawn_lead(1);
        assert_eq!(node.count().await, count);
        assert!(lines.has(Level::Warning, "a snapshot is damaged or missing"));
        lines.until(Level::Info, "snapshot taken").await;
        assert!(lines.has(Level::Info, "writing a snapshot"));
        node.crash().await;
        for file in snapshots(&rack.dir(1)) {
            std::fs::remove_file(file).unwrap();
        }
    }
}

/// A supervisor would restart a failing node again and again.
#[simulated(multi_thread)]
async fn a_start_that_is_refused_a_hundred_times_leaves_the_directory_as_it_was() {
    let rack = Rack::new();
    compacted(&rack).await;
    let dir = rack.dir(1);
    let whole = image(&dir);
    let ends = |end: &str| -> Vec<PathBuf> {
        whole.keys().filter(|path| path.to_string_lossy().ends_with(end)).cloned().collect()
    };
    let cases: [(u64, Vec<PathBuf>, &str); 4] = [
        (2, Vec::new(), "belongs to node 1, not 2"),
        (1, vec![dir.join("identity")], "raftctl recover --node, and node id 1"),
        (1, vec![ends(".seg").remove(0)], "Do NOT empty the data directory"),
        // Damage all snapshots, because one intact snapshot would be enough to start.
        (1, ends(".snap"), "Do NOT empty the data directory"),
    ];
    for (id, damaged, message) in cases {
        for path in &damaged {
            let mut bytes = whole[path].clone();
            bytes[40] ^= 1;
            std::fs::write(path, bytes).unwrap();
        }
        let before = image(&dir);
        for _ in 0..sized(10, 100) {
            let raft = rack.raft(1, Journal::default(), logger(), at(&dir));
            assert_contains(raft.spawn_start(id, &[]).error().await, &[message]);
        }
        assert_eq!(image(&dir), before, "{message}");
        for path in &damaged {
            std::fs::write(path, &whole[path]).unwrap();
        }
    }
    let node = rack.single();
    node.voters(1).await;
    node.stop().await;
}

/// A refused start leaves no trace in an empty directory, so the node can still join any cluster.
#[simulated(multi_thread)]
async fn an_empty_directory_stays_empty_until_its_node_belongs_somewhere() {
    let rack = Rack::new();
    let node = rack.single();
    node.voters(1).await;
    for _ in 0..sized(10, 100) {
        let config = Config { peers: vec![addr(1)], ..at(&rack.dir(2)) };
        let error = rack.raft(2, Journal::default(), logger(), config).lead(2).await.unwrap_err();
        assert!(matches!(error, raftline::Error::ClusterExists { .. }), "{error}");
        assert_eq!(image(&rack.dir(2)), BTreeMap::new());
    }
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_store_that_outlives_a_volatile_log_is_refused_with_the_name_of_the_setting() {
    let store = ByHand::default();
    let node = isolated(store.clone(), volatile()).spawn_lead(1);
    node.put("kept").await;
    node.stop().await;

    let error = isolated(store, volatile()).spawn_lead(1).error().await;
    assert!(matches!(error, raftline::Error::DataDir { .. }), "{error}");
    assert_contains(&error, &["Durability::Volatile", "Store::applied"]);
    assert!(!error.to_string().contains("volume"), "{error}");
}

/// At one start, the volume of the data directory is not mounted, but that of the Store is.
#[simulated(multi_thread)]
async fn a_store_without_its_directory_is_refused_before_the_cluster_hears_of_it() {
    let rack = Rack::new();
    let stores: [ByHand; 3] = Default::default();
    let peers = addrs(3);
    let store = |id: u64| stores[id as usize - 1].clone();
    let mut nodes: Vec<_> = (1..=3).map(|id| rack.start(id, store(id), logger(), &peers)).collect();
    let members = nodes[0].voters(3).await.members;
    nodes[0].put("kept").await;
    assert_eq!(nodes[2].count().await, 1);
    nodes.pop().unwrap().stop().await;

    let (here, away) = (rack.dir(3), rack.root.path().join("away"));
    std::fs::rename(&here, &away).unwrap();
    let unmounted = rack.start(3, store(3), logger(), &peers);
    let error = unmounted.error().await;
    assert_contains(&error, &["Mount the volume", "Store::applied"]);
    assert_contains(&error, &["empty both the directory and the Store"]);
    assert_eq!(image(&here), BTreeMap::new());

    std::fs::remove_dir(&here).unwrap();
    std::fs::rename(&away, &here).unwrap();
    let mounted = rack.start(3, store(3), logger(), &peers);
    let again = mounted.voters(3).await.members;
    let who = |all: &[MemberStatus]| all.iter().map(|m| m.incarnation.clone()).collect::<Vec<_>>();
    assert_eq!(who(&again), who(&members), "it is the member that it was");
    assert_eq!(mounted.count().await, 1);
}

/// The whole log is replayed, so without a reset its commands would be applied to the Store twice.
#[simulated(multi_thread)]
async fn a_store_that_keeps_its_state_without_applied_is_reset_with_a_warning() {
    let rack = Rack::new();
    let store = ByHand::hiding_index_below(u64::MAX);
    for start in 0..3 {
        let lines = Lines::default();
        let node = rack.start(1, store.clone(), lines.logger(), &[]);
        if start == 0 {
            node.put("once").await;
        }
        assert_eq!(node.count().await, 1, "start {start}");
        let warned = lines.has(Level::Warning, "Store::applied returned None");
        assert_eq!(warned, start > 0, "start {start}");
        node.stop().await;
    }
}

#[simulated(multi_thread)]
async fn a_start_warns_if_the_snapshot_of_the_initial_state_is_damaged() {
    let rack = Rack::new();
    let file = rack.dir(1).join("snapshots/snapshot-00000000000000000001-1.snap");
    for start in 0..3 {
        if start == 2 {
            std::fs::write(&file, "damaged").unwrap();
        }
        let lines = Lines::default();
        let node = rack.start(1, Journal::default(), lines.logger(), &[]);
        node.put("more").await;
        assert_eq!(node.count().await, start + 1);
        assert_eq!(lines.has(Level::Warning, "initial state cannot be read"), start == 2);
        node.stop().await;
    }
}

/// A new node must not wait for the unresponsive member, whose calls never return.
#[simulated(multi_thread)]
async fn a_member_that_is_silent_keeps_no_newcomer_waiting() {
    let rack = Rack::new();
    let node = rack.single();
    node.put("kept").await;
    node.add_learner(9, SILENT).await.unwrap();

    let config = Config { peers: vec![addr(1)], ..at(&rack.dir(2)) };
    let joined = rack.raft(2, Journal::default(), logger(), config).spawn_join(2, SILENT);
    assert_eq!(within_limit(joined.count()).await, 1);

    let started = rack.start(3, Journal::default(), logger(), &[SILENT.to_owned(), addr(1)]);
    assert_eq!(within_limit(started.count()).await, 1);
    crash_all([started, joined, node]).await;
}
