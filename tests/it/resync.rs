//! The state of one replica is replaced by that of another, while the cluster runs.

use std::io::Read as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use ::support::certificates::certificates;
use raftline::log::wal::{Wal, WalOptions};
use raftline::testing::cluster::addr;
use raftline::testing::vfs::FaultyVfs;
use raftline::transport::Transport;
use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::transport::memory::MemoryNetwork;
use raftline::vfs::Vfs;
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Mailbox, Mark, Result,
    Snapshot, Store, Tls, async_trait, offline, pb,
};
use tokio::sync::{Notify, RwLock};

use crate::support::{
    Calls, Journal, Running, Spawn, addrs, assert_contains, assert_err, assert_fails, cluster_of,
    config, crash_all, in_memory, listen, on_disk, one_cluster, pause, steady, volatile,
    within_limit,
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
struct Shared(Arc<Mutex<Contents>>, Arc<Gate>);

/// Holds up the snapshots of a Store in memory.
#[derive(Debug, Default)]
struct Gate {
    open: RwLock<()>,
    reached: Notify,
}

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
        if self.1.open.try_read().is_err() {
            self.1.reached.notify_one();
            drop(self.1.open.read().await);
        }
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

#[simulated(multi_thread)]
async fn r34_a_store_in_memory_is_repaired_under_load() {
    repairs(Shared::emptied).await;
}

#[simulated(multi_thread)]
async fn r34_a_database_is_repaired_under_load() {
    repairs(|store| Durable::new(store.clone()).unwrap()).await;
}

#[simulated(multi_thread)]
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
        let config = Config { disk_reserve: 0, ..steady(on_disk("/data")) };
        let node = in_memory(&network, id as u64, store, config).with_log(Box::new(log), vfs);
        node.spawn_start(id as u64, &addrs(2))
    });
    nodes[0].put([7; 10_000]).await;
    // A follower may apply its own write after the reply, and the tests change both states.
    for node in &nodes {
        node.read_index().await.unwrap();
    }
    stores[1].spoil(b"wrong");
    (nodes, stores, disks[1].clone())
}

#[simulated(multi_thread)]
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

#[simulated(multi_thread)]
async fn a_snapshot_that_the_store_cannot_read_stops_no_node_and_leaves_no_backup() {
    let (nodes, stores, disk) = pair(|store| Durable::new(store.clone()).unwrap()).await;
    stores[0].spoil(b"newer");
    let error = assert_err!(nodes[0].resync_from(2, 1).await, Error::Invalid(_));
    assert_contains(error, &["cannot read the snapshot of node 1", "unknown format"]);
    assert!(is_spoilt(&state_of(&nodes[1]).await));
    assert!(!has_backup(&disk));
    crash_all(nodes).await;
}

fn has_backup(disk: &FaultyVfs) -> bool {
    let files = disk.list(Path::new("/data/snapshots")).unwrap();
    files.iter().any(|name| name.starts_with("before-resync"))
}

#[simulated(multi_thread)]
async fn a_cancelled_resync_ends_its_pause_and_removes_its_backup() {
    for caller in [0, 1] {
        let (nodes, stores, disk) = pair(Shared::clone).await;
        let closed = stores[0].1.open.write().await;
        // `select!` drops its futures before it runs a branch, which would cancel the resync early.
        let mut resync = Box::pin(nodes[caller].resync_from(2, 1));
        tokio::select! {
            ended = &mut resync => panic!("{ended:?}"),
            () = within_limit(stores[0].1.reached.notified()) => {}
        }
        assert!(has_backup(&disk), "through node {}", caller + 1);
        drop(resync);
        // The target would notice the missing polls only after more than two request timeouts.
        let removed = async {
            while has_backup(&disk) {
                pause().await;
            }
        };
        tokio::time::timeout(config().request_timeout, removed).await.unwrap();
        drop(closed);
        assert!(is_spoilt(&state_of(&nodes[1]).await));
        crash_all(nodes).await;
    }
}

/// The only voter cannot hand leadership over, so the error shows which step came first.
#[simulated(multi_thread)]
async fn the_source_must_answer_before_leadership_moves() {
    let mut cluster = cluster_of(2, volatile(), |_| Shared::default()).await;
    let first = cluster.mailbox(1).unwrap();
    first.demote(2).await.unwrap();
    first.put("a").await;
    cluster.crash(2).await.unwrap();
    let error = assert_err!(first.resync_from(1, 2).await, Error::NotReady { .. });
    assert_contains(error, &["was not replaced", "the source does not answer (node 2: "]);
}

#[simulated(multi_thread)]
async fn a_follower_with_a_stale_hint_reaches_another_follower() {
    reaches_another_follower(|follower, _| vec![(follower, addr(9))]).await;
}

#[simulated(multi_thread)]
async fn a_follower_reaches_another_follower_although_the_leader_answers_at_its_hint() {
    reaches_another_follower(|follower, leader| {
        vec![(follower, addr(leader)), (leader, addr(follower))]
    })
    .await;
}

/// `hints` returns the addresses for node 3, given the ids of the other follower and the leader.
async fn reaches_another_follower(hints: fn(u64, u64) -> Vec<(u64, String)>) {
    let (root, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let dir = |id: u64| root.path().join(id.to_string());
    // With this election timeout, node 3 does not search for the members after its restart.
    let start = |id, heartbeat| {
        let config = Config { heartbeat, ..on_disk(dir(id)) };
        in_memory(&network, id, Journal::default(), config).spawn_start(id, &addrs(3))
    };
    let [one, two, three] = [1, 2, 3].map(|id| start(id, config().heartbeat));
    one_cluster([&one, &two, &three], 3).await;
    one.put("a").await;
    let backup = root.path().join("backup");
    one.backup(std::fs::File::create(&backup).unwrap()).await.unwrap();
    three.count().await;
    three.stop().await;
    one.put("b").await;
    let follower = 3 - one.voters(3).await.leader_id;
    offline::set_addresses(dir(3), &hints(follower, 3 - follower)).unwrap();
    let three = start(3, Config::default().heartbeat);
    assert_eq!(three.count().await, 2);
    assert_eq!(three.resync_from(3, follower).await.unwrap().source, follower);
    three.restore(&backup).await.unwrap();
    assert_eq!(one.count().await, 1);
    crash_all([one, two, three]).await;
}

#[real(tls, multi_thread)]
async fn with_tls_a_step_needs_a_certificate_of_the_ca_and_names_its_receiver() {
    let root = tempfile::tempdir().unwrap();
    let tls = certificates(&root.path().join("own"), "127.0.0.1");
    let node = listen(Config { tls: Some(tls.clone()), ..volatile() }).spawn_lead(1);
    node.put("a").await;
    let call = async |tls: Option<Tls>, request| {
        let client = GrpcTransport::mounted(GrpcOptions::from(&Config { tls, ..config() }));
        client.call(&node.addr, request, config().request_timeout).await.map(|answer| answer.kind)
    };
    let kind = Some(pb::request::Kind::Info(Default::default()));
    let info = call(Some(tls.clone()), pb::Request { kind, ..pb::Request::default() }).await;
    let Ok(Some(pb::response::Kind::Info(info))) = info else { panic!("{info:?}") };
    // Encoded steps: one probes a source, and one opens a download for node 1.
    let (own, probe, open) = (info.raft_id as u8, &[0x50, 1][..], &[0x3a, 2, 0x08, 1][..]);
    let mut foreign = certificates(&root.path().join("other"), "127.0.0.1");
    foreign.ca.clone_from(&tls.ca);
    for (tls, to, step, is_accepted) in [
        (Some(tls.clone()), own, probe, true),
        (Some(foreign), own, probe, false),
        (None, own, probe, false),
        (Some(tls.clone()), own + 1, probe, false),
        // Node 1 does not confirm a download that it has not asked for.
        (Some(tls), own, open, false),
    ] {
        let cluster_id = info.cluster_id.clone();
        let order = [&b"resync-step\n\x0a\x10"[..], &cluster_id, &[0x10, to], step].concat().into();
        let answer = call(tls, pb::Request { order, cluster_id, ..pb::Request::default() }).await;
        let is_done = matches!(answer, Ok(Some(pb::response::Kind::Proposed(_))));
        assert_eq!(is_done, is_accepted, "{answer:?}");
    }
    node.stop().await;
}
