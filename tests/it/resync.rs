//! The state of one replica is replaced by that of another, while the cluster runs.

use std::io::Read as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftline::log::wal::{Wal, WalOptions};
use raftline::testing::vfs::FaultyVfs;
use raftline::transport::memory::MemoryNetwork;
use raftline::vfs::Vfs;
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Mailbox, Mark, Result,
    Snapshot, Store, async_trait, offline,
};

use crate::support::{
    Calls, Running, Spawn, addrs, assert_contains, assert_err, assert_fails, cluster_of, config,
    crash_all, in_memory, on_disk, one_cluster, volatile,
};

#[derive(Debug, Default)]
struct Contents {
    state: Vec<u8>,
    mark: Option<Mark>,
    captures_fail: bool,
}

/// The concatenated commands, which a test can change behind the node's back. It is a Store in
/// memory, and also a database.
#[derive(Clone, Debug, Default)]
struct Shared(Arc<Mutex<Contents>>);

impl Shared {
    fn state(&self) -> Vec<u8> {
        self.0.lock().unwrap().state.clone()
    }

    fn spoil(&self, bytes: &[u8]) {
        self.0.lock().unwrap().state.extend(bytes);
    }

    fn emptied(&self) -> Self {
        self.0.lock().unwrap().state.clear();
        self.clone()
    }
}

#[async_trait]
impl Store for Shared {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        self.0.lock().unwrap().state.extend(command);
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.state())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let fails = self.0.lock().unwrap().captures_fail;
        if fails { Err(Error::fatal("a page is unreadable")) } else { Ok(self.state()) }
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.0.lock().unwrap().state = snapshot.to_vec();
        Ok(())
    }
}

impl DurableStore for Shared {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.0.lock().unwrap().mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut contents = self.0.lock().unwrap();
        batch.iter().for_each(|command| contents.state.extend(command.data));
        contents.mark = Some(mark);
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.state())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        let view = self.state();
        Ok(Capture::new(move |out| Ok(out.write_all(&view)?)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut state = Vec::new();
        snapshot.read_to_end(&mut state)?;
        *self.0.lock().unwrap() = Contents { state, mark: Some(mark), captures_fail: false };
        Ok(())
    }

    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        self.0.lock().unwrap().mark = Some(mark);
        Ok(true)
    }

    /// A state that ends in "newer" passes only its first check: that of the node which wrote it.
    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError> {
        static WRITTEN: AtomicBool = AtomicBool::new(false);
        let mut state = Vec::new();
        snapshot.read_to_end(&mut state)?;
        let is_foreign = state.ends_with(b"newer") && WRITTEN.swap(true, Ordering::Relaxed);
        if is_foreign { Err("unknown format".into()) } else { Ok(()) }
    }
}

fn is_spoilt(bytes: &[u8]) -> bool {
    bytes.windows(5).any(|window| window == b"wrong")
}

async fn state_of(node: &Mailbox) -> Vec<u8> {
    node.query(Vec::new()).await.unwrap()
}

/// Writes through a node until `done` is set. Returns the number of writes; none may fail.
async fn load(node: &Mailbox, done: &AtomicBool) -> usize {
    let mut writes = 0;
    while !done.load(Ordering::Relaxed) {
        node.propose("w").await.unwrap();
        writes += 1;
    }
    writes
}

/// Spoils a follower and then the leader, and repairs each under load. The state has several chunks.
async fn repairs<S: Store>(open: impl Fn(&Shared) -> S) {
    const FIRST: usize = 600_000;
    let (root, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let stores: [Shared; 3] = Default::default();
    let start = |id: u64| {
        let config = on_disk(root.path().join(id.to_string()));
        in_memory(&network, id, open(&stores[id as usize - 1]), config).spawn_start(id, &addrs(3))
    };
    let nodes = [1, 2, 3].map(start);
    one_cluster(&nodes, 3).await;
    nodes[0].put(vec![7; FIRST]).await;
    let (mut length, mut backups) = (FIRST, Vec::new());
    for leads in [false, true] {
        let leader = nodes[0].voters(3).await.leader_id;
        let wrong = nodes.iter().find(|node| (node.id == leader) == leads).unwrap();
        let others: Vec<&Running> = nodes.iter().filter(|node| node.id != wrong.id).collect();
        wrong.read_index().await.unwrap();
        stores[wrong.id as usize - 1].spoil(b"wrong");
        wrong.snapshot_now().await.unwrap();
        let (done, caller) = (AtomicBool::new(false), if leads { wrong } else { others[0] });
        let resync = async {
            let resynced = caller.resync(wrong.id).await;
            done.store(true, Ordering::Relaxed);
            resynced.unwrap()
        };
        let (resynced, a, b) = tokio::join!(resync, load(others[0], &done), load(others[1], &done));
        length += a + b;
        assert_eq!(state_of(wrong).await.len(), length);
        assert!(others.iter().any(|node| node.id == resynced.source));
        backups.push((resynced.backup.unwrap(), resynced.index));
    }
    crash_all(nodes).await;
    let nodes = [1, 2, 3].map(start);
    for node in &nodes {
        let state = state_of(node).await;
        assert_eq!((state.len(), is_spoilt(&state)), (length, false));
    }
    for (path, index) in backups {
        assert!(offline::inspect_backup(&path).unwrap().position.index < index);
        assert!(path.starts_with(root.path()) && is_spoilt(&std::fs::read(path).unwrap()));
    }
    crash_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn r34_a_store_in_memory_is_repaired_under_load() {
    repairs(Shared::emptied).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn r34_a_database_is_repaired_under_load() {
    repairs(|store| Durable::new(store.clone()).unwrap()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_pair_takes_the_named_source_with_the_answers_to_its_keys() {
    let stores: [Shared; 2] = Default::default();
    let shared = stores.clone();
    let cluster = cluster_of(2, volatile(), move |id| shared[id as usize - 1].clone()).await;
    let [first, second] = [1, 2].map(|id| cluster.mailbox(id).unwrap());
    first.propose_once("key", "a").await.unwrap();
    assert_eq!(state_of(&second).await, b"a");
    stores[1].spoil(b" chosen");
    assert_err!(first.resync_from(1, 1).await, Error::Membership(_));
    assert_err!(first.resync(9).await, Error::Membership(_));
    let resynced = second.resync_from(1, 2).await.unwrap();
    assert_eq!((resynced.source, resynced.backup), (2, None));
    first.propose_once("key", "a").await.unwrap();
    assert_eq!(state_of(&first).await, b"a chosen");
}

/// Two nodes with disks in memory, after one write. Node 2 has a wrong state.
async fn pair<S: Store>(open: fn(&Shared) -> S) -> ([Running; 2], [Shared; 2], FaultyVfs) {
    let (network, disks) = (MemoryNetwork::new(1), [FaultyVfs::new(), FaultyVfs::new()]);
    let stores: [Shared; 2] = Default::default();
    let nodes = [1, 2].map(|id| {
        let (vfs, store) = (Arc::new(disks[id - 1].clone()), open(&stores[id - 1]));
        let options = WalOptions { segment_size: 128 << 10, prepare_ahead: false };
        let log = Wal::open(vfs.clone(), Path::new("/data"), options).unwrap();
        let config = Config { disk_reserve: 0, ..on_disk("/data") };
        let node = in_memory(&network, id as u64, store, config).with_log(Box::new(log), vfs);
        node.spawn_start(id as u64, &addrs(2))
    });
    nodes[0].put([7; 10_000]).await;
    nodes[1].read_index().await.unwrap();
    stores[1].spoil(b"wrong");
    (nodes, stores, disks[1].clone())
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_replaced_without_a_backup() {
    let (nodes, stores, disk) = pair(Shared::clone).await;
    stores[1].0.lock().unwrap().captures_fail = true;
    let error = assert_err!(nodes[0].resync(2).await, Error::NotReady { .. });
    assert_contains(error, &["was not replaced", "a page is unreadable", "aside"]);
    stores[1].0.lock().unwrap().captures_fail = false;
    disk.leave_room(Some(25_000));
    assert_fails(nodes[0].resync(2).await, "free some space");
    assert!(is_spoilt(&state_of(&nodes[1]).await));
    disk.leave_room(None);
    nodes[0].resync(2).await.unwrap();
    assert!(!is_spoilt(&state_of(&nodes[1]).await));
    crash_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_the_store_cannot_read_stops_no_node_and_leaves_no_backup() {
    let (nodes, stores, disk) = pair(|store| Durable::new(store.clone()).unwrap()).await;
    stores[0].spoil(b"newer");
    let error = assert_err!(nodes[0].resync_from(2, 1).await, Error::Invalid(_));
    assert_contains(error, &["cannot read the snapshot of node 1", "unknown format"]);
    assert!(is_spoilt(&state_of(&nodes[1]).await));
    let files = disk.list(Path::new("/data/snapshots")).unwrap();
    assert!(!files.iter().any(|name| name.starts_with("before-resync")), "{files:?}");
    crash_all(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_release_refuses() {
    let config = Config { max_protocol: Some(2), ..config() };
    let cluster = cluster_of(2, config, |_| Shared::default()).await;
    let mailbox = cluster.mailbox(1).unwrap().with_timeout(Duration::from_millis(50));
    assert_fails(mailbox.resync(2).await, "needs release 0.3 on every node");
}
