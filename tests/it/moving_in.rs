//! Existing contents become a backup, and then the first state of a cluster.

mod databases;

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::sync::{Arc, Mutex};

use futures::future::join_all;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{
    BoxError, Capture, Command, Durable, DurableStore, Index, Mark, Result, Snapshot, Store,
    async_trait, import, offline,
};

use crate::support::*;

/// Its commands are appended to its bytes, and a query returns their number.
#[derive(Clone, Default)]
struct Disk(Arc<Mutex<Contents>>);

#[derive(Default)]
struct Contents {
    bytes: Vec<u8>,
    mark: Option<Mark>,
    applied: Index,
}

impl Disk {
    fn holding(bytes: Vec<u8>) -> Self {
        Self(Arc::new(Mutex::new(Contents { bytes, mark: None, applied: 77 })))
    }

    fn len(&self) -> Vec<u8> {
        (self.0.lock().unwrap().bytes.len() as u64).to_le_bytes().into()
    }
}

impl DurableStore for Disk {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.0.lock().unwrap().mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut disk = self.0.lock().unwrap();
        disk.bytes.extend(batch.iter().flat_map(|command| command.data));
        disk.mark = Some(mark);
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.len())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(self.0.lock().unwrap().bytes.clone().into())
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut disk = self.0.lock().unwrap();
        (disk.bytes, disk.mark) = (Vec::new(), Some(mark));
        Ok(snapshot.read_to_end(&mut disk.bytes).map(drop)?)
    }
}

/// It keeps its index in its snapshots, so it begins with that of another log.
#[async_trait]
impl Store for Disk {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let mut disk = self.0.lock().unwrap();
        disk.bytes.extend(batch.iter().flat_map(|command| command.data));
        disk.applied = batch.last().unwrap().context.index;
        batch.iter().map(|_| Ok(Vec::new())).collect()
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(self.len())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let disk = self.0.lock().unwrap();
        Ok(bincode::serialize(&(disk.applied, &disk.bytes))?)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let mut disk = self.0.lock().unwrap();
        (disk.applied, disk.bytes) = bincode::deserialize(snapshot)?;
        Ok(())
    }

    async fn belongs_to(&mut self, _: raftline::Incarnation) -> Result<()> {
        Ok(())
    }

    fn applied(&self) -> Option<Index> {
        Some(self.0.lock().unwrap().applied)
    }
}

/// Makes `dir` the data directory of node 1.
async fn restore(backup: &Path, dir: &Path, addr: &str) {
    let (backup, dir, addr) = (backup.to_owned(), dir.to_owned(), addr.to_owned());
    let restore = move || offline::restore_backup(backup, dir, 1, &addr);
    tokio::task::spawn_blocking(restore).await.unwrap().unwrap();
}

/// Moves a Store whose count is 1000 to three nodes, which start in this order, and again.
async fn move_in<S: Store>(existing: S, open: impl Fn(Disk) -> S, order: [u64; 3]) {
    let (root, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let (backup, dir) = (root.path().join("backup"), |id: u64| root.path().join(id.to_string()));
    import(&existing, &backup).await.unwrap();
    restore(&backup, &dir(1), &addr(1)).await;
    let disks = order.map(|id| (id, Disk::default()));
    for count in [1001, 1002] {
        let mut nodes = Vec::new();
        for (id, disk) in disks.clone() {
            let raft = in_memory(&network, id, open(disk), steady(on_disk(dir(id))));
            let node = raft.spawn_start(id, &addrs(3));
            // It has either found its cluster, or asked in vain.
            node.until(|s| !s.members.is_empty() || s.health.contains(&addr(1))).await;
            nodes.push(node);
        }
        one_cluster(&nodes, 3).await;
        nodes[0].put("x").await;
        assert_eq!(join_all(nodes.iter().map(|node| node.count())).await, [count; 3]);
        crash_all(nodes).await;
    }
}

#[simulated(multi_thread)]
async fn a_database_reaches_three_nodes_in_every_order_of_starts() {
    // These bytes would be taken for idempotency keys if they were not escaped.
    let mut bytes = 0x9d3a_e17c_05b8_4fd2_61f6_8e13_ca27_905b_u128.to_be_bytes().to_vec();
    bytes.resize(1000, 0);
    let (existing, open) = (Disk::holding(bytes), |disk| Durable::new(disk).unwrap());
    let orders = [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]];
    join_all(orders.map(|order| move_in(open(existing.clone()), open, order))).await;
    assert_eq!((number(&existing.len()), existing.mark().unwrap()), (1000, None));
}

#[simulated(multi_thread)]
async fn a_store_in_memory_and_one_with_its_own_index_move_in() {
    tokio::join!(
        move_in(Journal { commands: vec![vec![7]; 1000] }, |_| Journal::default(), [3, 1, 2]),
        move_in(Disk::holding(vec![7; 1000]), |disk| disk, [2, 3, 1]),
    );
}

/// A Store that is nothing but its `capture`. It refuses an empty snapshot.
struct Viewed<F>(F);

#[async_trait]
impl<F: Fn() -> Result<Capture> + Send + Sync + 'static> Store for Viewed<F> {
    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn capture(&self) -> Result<Capture> {
        self.0()
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        if snapshot.size() == 0 { Err("unreadable".into()) } else { Ok(()) }
    }
}

#[simulated]
async fn a_store_that_fails_or_panics_leaves_no_file() {
    type View = fn() -> Result<Capture>;
    let cases: [(View, &str); 5] = [
        (|| Err("no view".into()), "no view"),
        (|| panic!("early"), "panicked: early"),
        (
            || {
                Ok(Capture::new(|out| {
                    Err(out.write_all(&vec![7; 1 << 20]).map(|()| "half")?.into())
                }))
            },
            "half",
        ),
        (|| Ok(Capture::new(|_| panic!("late"))), "panicked: late"),
        (|| Ok(Vec::new().into()), "unreadable"),
    ];
    let dir = tempfile::tempdir().unwrap();
    for (view, reason) in cases {
        assert_fails(import(&Viewed(view), dir.path().join("backup")).await, reason);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
    }
}

#[simulated]
async fn no_file_is_replaced_even_if_it_appears_during_the_import() {
    let dir = tempfile::tempdir().unwrap();
    let [backup, same] = [(); 2].map(|()| dir.path().join("backup"));
    let store = Viewed(move || {
        let same = same.clone();
        Ok(Capture::new(move |out| Ok(fs::write(same, "other").and(out.write_all(b"state"))?)))
    });
    assert_fails(import(&store, &backup).await, "that file exists");
    assert_fails(import(&Journal::default(), &backup).await, "that file exists");
    assert_eq!(fs::read(backup).unwrap(), b"other");
}
