//! Stores whose state is in a database: restarts, mismatched data directories, large states.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use raftline::offline::{self, RecoverOptions};
use raftline::testing::cluster::Cluster;
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Error, Index, Mark, Result,
    Snapshot, Store, async_trait,
};

use crate::support::{
    Calls, Running, Spawn, assert_contains, assert_err, assert_fails, cluster_of, config, isolated,
    number, on_disk, power_cycle,
};

/// What a database has committed.
#[derive(Debug, Default)]
struct Contents {
    journal: Vec<u8>,
    mark: Option<[u8; Mark::SIZE]>,
    restores: usize,
    captures: usize,
    syncs: bool,
}

/// The simulated disk of a database. It outlives the Store.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk(Arc<Mutex<Contents>>);

impl Disk {
    /// A database that implements `sync_through`, which replaces periodic snapshots.
    pub(crate) fn syncing() -> Self {
        Self(Arc::new(Mutex::new(Contents { syncs: true, ..Contents::default() })))
    }

    pub(crate) fn captures(&self) -> usize {
        self.contents().captures
    }

    pub(crate) fn open(&self) -> Durable<Self> {
        Durable::new(self.clone()).unwrap()
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap()
    }

    pub(crate) fn restores(&self) -> usize {
        self.contents().restores
    }
}

impl DurableStore for Disk {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        self.contents().mark.map(|bytes| Mark::from_bytes(&bytes)).transpose()
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut contents = self.contents();
        let mut journal = contents.journal.clone();
        let mut answers = Vec::new();
        for command in batch {
            answers.push(match command.data {
                b"reject" => Err("as asked".to_owned()),
                b"fail" => return Err("the database is gone".into()),
                data => {
                    journal.extend(data);
                    Ok((journal.len() as u64).to_le_bytes().to_vec())
                }
            });
        }
        (contents.journal, contents.mark) = (journal, Some(mark.to_bytes()));
        Ok(answers)
    }

    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        if !query.is_empty() {
            return Err(Error::rejected("a query is empty").into());
        }
        Ok((self.contents().journal.len() as u64).to_le_bytes().to_vec())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        self.contents().captures += 1;
        let view = self.contents().journal.clone();
        Ok(Capture::new(move |out| Ok(out.write_all(&view)?)))
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut journal = Vec::new();
        snapshot.read_to_end(&mut journal)?;
        let mut contents = self.contents();
        (contents.journal, contents.mark) = (journal, Some(mark.to_bytes()));
        contents.restores += 1;
        Ok(())
    }

    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        let syncs = self.contents().syncs;
        if syncs { self.apply(&[], mark).map(|_| true) } else { Ok(false) }
    }
}

/// A cluster whose nodes keep their disks.
async fn cluster(count: u64, config: Config) -> (Cluster<Durable<Disk>>, BTreeMap<u64, Disk>) {
    let disks: BTreeMap<u64, Disk> = (1..=4).map(|id| (id, Disk::default())).collect();
    let opened = disks.clone();
    (cluster_of(count, config, move |id| opened[&id].open()).await, disks)
}

/// Waits until every node has caught up, and its log records that no restore is in progress. A node
/// that crashes earlier may legitimately restore again.
async fn catch_up<S: Store>(cluster: &mut Cluster<S>) {
    for id in 1..=4 {
        cluster.mailbox(id).unwrap().read_index().await.unwrap();
        cluster.stop(id).await.unwrap();
        cluster.restart(id).unwrap().read_index().await.unwrap();
    }
}

/// Node 4 joins an idle cluster: the leader takes a snapshot of an index that holds no command.
#[simulated(multi_thread)]
async fn an_idle_cluster_restarts_without_a_restore() {
    let (mut cluster, disks) = cluster(3, config()).await;
    let first = cluster.mailbox(1).unwrap();
    assert_eq!(number(&first.put("abc").await), 3);
    let fourth = cluster.add(4).unwrap();
    fourth.voters(4).await;
    assert_eq!(fourth.count().await, 3);
    catch_up(&mut cluster).await;
    let before: Vec<usize> = disks.values().map(Disk::restores).collect();
    assert!(before[3] > 0, "a new member is sent a snapshot: {before:?}");
    for _ in 0..2 {
        for mailbox in power_cycle(&mut cluster).await {
            assert_eq!(mailbox.count().await, 3);
        }
    }
    assert_eq!(disks.values().map(Disk::restores).collect::<Vec<_>>(), before);
}

/// A durable Store that does not use `Mark`. It tracks the index of its last command itself, and
/// includes it in its snapshots. Its state is the number of commands. Clones share their disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct ByHand {
    disk: Arc<Mutex<Counted>>,
    /// `applied` returns None below this index.
    hides_below: Index,
}

#[derive(Debug, Default)]
struct Counted {
    index: Index,
    commands: u64,
    restores: usize,
}

impl ByHand {
    pub(crate) fn hiding_index_below(hides_below: Index) -> Self {
        Self { hides_below, ..Self::default() }
    }

    fn disk(&self) -> MutexGuard<'_, Counted> {
        self.disk.lock().unwrap()
    }
}

#[async_trait]
impl Store for ByHand {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        self.disk().index = batch.last().unwrap().context.index;
        self.disk().commands += batch.len() as u64;
        batch.iter().map(|_| Ok(Vec::new())).collect()
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Ok(self.disk().commands.to_le_bytes().to_vec())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        let disk = self.disk();
        Ok(bincode::serialize(&(disk.index, disk.commands))?)
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let (mut disk, (index, commands)) = (self.disk(), bincode::deserialize(snapshot)?);
        *disk = Counted { index, commands, restores: disk.restores + 1 };
        Ok(())
    }

    /// The tests want to see what the node itself makes of the index.
    async fn belongs_to(&mut self, _: raftline::Incarnation) -> Result<()> {
        Ok(())
    }

    fn applied(&self) -> Option<Index> {
        Some(self.disk().index).filter(|index| *index >= self.hides_below)
    }
}

/// The log of node 4 begins above its Store's index, but the entries in between hold no commands.
#[simulated(multi_thread)]
async fn a_store_that_lacks_no_command_is_not_restored() {
    let stores: BTreeMap<u64, ByHand> = (1..=4).map(|id| (id, ByHand::default())).collect();
    let opened = stores.clone();
    let mut cluster = cluster_of(3, config(), move |id| opened[&id].clone()).await;
    cluster.mailbox(1).unwrap().put("abc").await;
    let fourth = cluster.add(4).unwrap();
    fourth.voters(4).await;
    fourth.query(Vec::new()).await.unwrap();
    let restores = || stores.values().map(|s| s.disk().restores).collect::<Vec<_>>();
    catch_up(&mut cluster).await;
    let before = restores();
    assert!(before[3] > 0, "a new member is sent a snapshot: {before:?}");
    for mailbox in power_cycle(&mut cluster).await {
        mailbox.query(Vec::new()).await.unwrap();
    }
    assert_eq!(restores(), before);
}

/// The state is larger than any buffer in the transfer.
#[simulated(multi_thread)]
async fn a_node_that_lost_its_disks_gets_a_large_state_back_and_votes() {
    let few = Config { snapshot_entries: 4, snapshot_trailing_entries: 1, ..config() };
    let (mut cluster, disks) = cluster(3, few).await;
    let first = cluster.mailbox(1).unwrap();
    for _ in 0..10 {
        first.put(vec![7; 300_000]).await;
    }
    cluster.crash(3).await.unwrap();
    cluster.wipe(3).unwrap();
    *disks[&3].contents() = Contents::default();
    let third = cluster.restart(3).unwrap();
    let votes = |s: &raftline::Status| s.members.iter().any(|m| m.id == 3 && m.voter);
    third.until(|s| votes(s) && s.leader_id != 0).await;
    assert_eq!(third.count().await, 3_000_000);
    assert!(disks[&3].restores() > 0);
    // Node 1 may lag. A linearizable read makes it catch up.
    first.query(Vec::new()).await.unwrap();
    assert_eq!(disks[&3].contents().journal, disks[&1].contents().journal);
}

#[simulated(multi_thread)]
async fn a_database_refuses_commands_and_queries_and_stops_the_node_when_it_fails() {
    let (mut cluster, _) = cluster(1, config()).await;
    let mailbox = cluster.mailbox(1).unwrap();
    assert_err!(mailbox.propose("reject").await, Error::Rejected(reason) if reason == "as asked");
    let error = mailbox.query(b"x".to_vec()).await.unwrap_err();
    assert!(matches!(&error, Error::Rejected(reason) if reason == "a query is empty"), "{error}");
    assert!(mailbox.propose("fail").await.unwrap_err().outcome_unknown());
    assert_fails(cluster.ended(1).await, "the database is gone");
}

fn start(dir: &Path, store: impl Store) -> Running {
    isolated(store, on_disk(dir)).spawn_lead(1)
}

/// Both logs contain the Store's applied index, so the index alone cannot reveal the mismatch. With
/// the wrong Store, acknowledged writes would be lost.
#[simulated(multi_thread)]
async fn r21_a_state_of_another_cluster_is_refused_and_nothing_is_lost() {
    let root = tempfile::tempdir().unwrap();
    let (old, new) = (Disk::default(), Disk::default());
    for (name, disk, commands) in [("old", &old, 2), ("new", &new, 5)] {
        let node = start(&root.path().join(name), disk.open());
        for _ in 0..commands {
            node.put("x").await;
        }
        node.stop().await;
    }
    let dir = root.path().join("new");
    let error = start(&dir, old.open()).error().await;
    assert!(matches!(error, Error::DataDir { .. }), "{error}");
    assert_contains(&error, &["belongs to another data directory", "empty the Store"]);
    for disk in [new, Disk::default()] {
        let node = start(&dir, disk.open());
        assert_eq!(node.count().await, 5);
        node.stop().await;
    }
}

/// Recovery creates a new cluster, but the Store must still recognise the directory as its own.
#[simulated(multi_thread)]
async fn a_state_goes_with_its_directory_into_a_recovered_cluster() {
    let root = tempfile::tempdir().unwrap();
    let disk = Disk::default();
    let node = start(root.path(), disk.open());
    node.put("abc").await;
    node.stop().await;
    let options = RecoverOptions { force: true, ..RecoverOptions::default() };
    offline::recover(root.path(), &options).unwrap();
    let node = start(root.path(), disk.open());
    assert_eq!(number(&node.put("d").await), 4);
    node.stop().await;
}

/// A Store with neither `capture` nor `snapshot`. It compiles, because each of them is optional.
struct Speechless;

#[async_trait]
impl Store for Speechless {
    async fn apply(&mut self, _message: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }
}

#[simulated(multi_thread)]
async fn a_store_without_snapshots_is_refused_at_the_first_start() {
    let root = tempfile::tempdir().unwrap();
    let error = start(root.path(), Speechless).error().await;
    assert_contains(&error, &["neither Store::capture nor Store::snapshot"]);
}

/// If the idempotency key reached the log, it would stop every replica.
#[simulated(multi_thread)]
async fn a_key_is_refused_once_the_store_turns_out_to_be_durable() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), ByHand::hiding_index_below(1));
    node.put("x").await;
    assert_err!(node.propose_once("key", "x").await, Error::Invalid(_));
    node.stop().await;
}

/// The database's `Mark` stays below the skipped entry, so a restart replays that entry.
#[simulated(multi_thread)]
async fn a_skipped_entry_stays_skipped_without_the_setting() {
    let (dir, disk) = (tempfile::tempdir().unwrap(), Disk::default());
    let node = start(dir.path(), disk.open());
    node.put("a").await;
    assert!(node.propose("fail").await.unwrap_err().outcome_unknown());
    let Error::StoreFailed { index, .. } = node.error().await else { panic!() };
    for skip_apply in [vec![index], Vec::new()] {
        let node = isolated(disk.open(), Config { skip_apply, ..on_disk(&dir) }).spawn_lead(1);
        assert_eq!(node.count().await, 1);
        node.crash().await;
    }
}
