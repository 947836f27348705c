//! A database that holds rows before its node first starts. `prove plain` simulates the orders of
//! starts.

use std::io::Read;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{
    BoxError, Capture, Command, Config, Durable, DurableStore, Level, Mark, Raft, Snapshot, Store,
    async_trait,
};
use tempfile::TempDir;

use crate::support::{
    Calls, Running, Spawn, addrs, assert_contains, in_memory, on_disk, one_cluster, stop_all,
    volatile,
};

/// A database with these rows cannot take a snapshot.
const UNREADABLE: &str = "unreadable";

/// The rows and the mark of a database, which outlives its node.
#[derive(Clone)]
struct Rows(Arc<Mutex<(String, Option<Mark>)>>);

impl Rows {
    fn new(rows: &str) -> Self {
        Self(Arc::new(Mutex::new((rows.to_owned(), None))))
    }

    fn text(&self) -> String {
        self.0.lock().unwrap().0.clone()
    }
}

impl DurableStore for Rows {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.0.lock().unwrap().1)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut rows = self.text();
        rows.extend(batch.iter().map(|command| String::from_utf8_lossy(command.data)));
        *self.0.lock().unwrap() = (rows, Some(mark));
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.text().into())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        let rows = self.text();
        if rows == UNREADABLE { Err("a damaged page".into()) } else { Ok(rows.into_bytes().into()) }
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut rows = String::new();
        snapshot.read_to_string(&mut rows)?;
        *self.0.lock().unwrap() = (rows, Some(mark));
        Ok(())
    }
}

/// A database whose snapshots begin with a line, so that an empty one is not blank.
struct Headed {
    rows: Rows,
    header: &'static str,
    reports_empty: bool,
}

impl Headed {
    fn new(header: &'static str, rows: &str) -> Self {
        Self { rows: Rows::new(rows), header, reports_empty: true }
    }
}

impl DurableStore for Headed {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        self.rows.mark()
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        self.rows.apply(batch, mark)
    }

    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        self.rows.query(query)
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(format!("{}\n{}", self.header, self.rows.text()).into_bytes().into())
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut text = String::new();
        snapshot.read_to_string(&mut text)?;
        let (_, rows) = text.split_once('\n').ok_or("no header")?;
        *self.rows.0.lock().unwrap() = (rows.to_owned(), Some(mark));
        Ok(())
    }

    fn holds_no_data(&self) -> Result<bool, BoxError> {
        Ok(self.reports_empty && self.rows.text().is_empty())
    }
}

struct Site {
    root: TempDir,
    network: MemoryNetwork,
}

impl Site {
    fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap(), network: MemoryNetwork::new(1) }
    }

    fn config(&self, id: u64) -> Config {
        on_disk(self.root.path().join(id.to_string()))
    }

    fn node(&self, id: u64, rows: &Rows) -> Raft<Durable<Rows>> {
        in_memory(&self.network, id, Durable::new(rows.clone()).unwrap(), self.config(id))
    }

    fn headed(&self, id: u64, store: Headed) -> Raft<Durable<Headed>> {
        in_memory(&self.network, id, Durable::new(store).unwrap(), self.config(id))
    }

    /// Node 1, in a cluster that began with the rows `seed`, and has taken a write.
    async fn leader(&self) -> Running {
        let leader = self.node(1, &Rows::new("seed")).spawn_lead(1);
        leader.put("+").await;
        leader
    }

    fn backups(&self, id: u64) -> Vec<PathBuf> {
        let dir = self.root.path().join(id.to_string()).join("snapshots");
        let files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
        files.filter(|path| path.to_string_lossy().contains("before-join")).collect()
    }
}

#[simulated(multi_thread)]
async fn r48_the_largest_database_wins_and_only_another_one_is_kept() {
    let site = Site::new();
    let start = |(id, rows)| site.node(id, &Rows::new(rows)).spawn_start(id, &addrs(4));
    let nodes = [(1, ""), (2, "few"), (3, "many rows"), (4, "many rows")].map(start);
    one_cluster(&nodes, 4).await;
    for node in &nodes {
        assert_eq!(node.query(Vec::new()).await.unwrap(), b"many rows");
        assert_eq!(site.backups(node.id).len(), usize::from(node.id == 2), "node {}", node.id);
    }
    nodes[1]
        .until(|s| s.health.contains("contents-kept") && s.health().level == Level::Healthy)
        .await;
    stop_all(nodes).await;
}

#[simulated(multi_thread)]
async fn r48_the_rows_of_a_late_node_are_reported_until_their_backup_is_moved_and_can_be_restored()
{
    let site = Site::new();
    let leader = site.leader().await;
    let rows = Rows::new("the only copy");
    let late = site.node(2, &rows).spawn_join(2, &addr(1));
    late.voters(2).await;
    late.stop().await;
    let report = raftline::offline::inspect(site.root.path().join("2")).unwrap();
    assert_eq!(report.kept_contents, site.backups(2));
    assert_contains(report, &["before-join-larger-"]);
    let late = site.node(2, &rows).spawn_join(2, &addr(1));
    let backup = site.backups(2).remove(0);
    let status = late.reports("contents-replaced").await;
    assert_contains(&status.health, &[&backup.to_string_lossy()]);
    assert_eq!(late.query(Vec::new()).await.unwrap(), b"seed+");
    leader.restore(&backup).await.unwrap();
    assert_eq!(late.query(Vec::new()).await.unwrap(), b"the only copy");
    std::fs::remove_file(backup).unwrap();
    late.until(|s| !s.health.contains("contents-replaced")).await;
    stop_all([leader, late]).await;
}

#[simulated(multi_thread)]
async fn r48_a_node_that_joins_with_data_bootstraps_in_place_of_an_empty_lead() {
    let site = Site::new();
    let old = site.node(2, &Rows::new("rows")).spawn_join(2, &addr(1));
    old.reports("cannot join through").await;
    let new = site.node(1, &Rows::new(""));
    assert_eq!(new.find_leader_info(addrs(2)).await.unwrap(), None);
    let nodes = [new.spawn_lead(1), old];
    one_cluster(&nodes, 2).await;
    assert_eq!(nodes[0].query(Vec::new()).await.unwrap(), b"rows");
    stop_all(nodes).await;
}

#[simulated(multi_thread)]
async fn r48_rows_that_cannot_be_kept_are_not_replaced() {
    let site = Site::new();
    let leader = site.leader().await;
    for (id, text, config) in [(2, UNREADABLE, site.config(2)), (3, "the only copy", volatile())] {
        let rows = Rows::new(text);
        let raft = in_memory(&site.network, id, Durable::new(rows.clone()).unwrap(), config);
        let error = raft.spawn_join(id, &addr(1)).error().await;
        assert_eq!(error.to_string().contains("holds_no_data"), text == UNREADABLE, "{error}");
        assert_contains(error, &["cannot be kept as a backup"]);
        assert_eq!(rows.text(), text);
    }
    leader.stop().await;
}

#[simulated(multi_thread)]
async fn r48_a_log_is_replayed_only_on_top_of_the_initial_contents() {
    let site = Site::new();
    site.leader().await.stop().await;
    for other in ["", "other rows"] {
        let error = site.node(1, &Rows::new(other)).spawn_lead(1).error().await;
        assert_contains(error, &["does not hold the contents with which this cluster began"]);
    }
    let node = site.node(1, &Rows::new("seed")).spawn_lead(1);
    assert_eq!(node.query(Vec::new()).await.unwrap(), b"seed+");
    node.stop().await;
}

#[simulated(multi_thread)]
async fn r48_a_database_that_is_put_beside_a_used_directory_is_kept() {
    let site = Site::new();
    let leader = site.leader().await;
    let second = site.node(2, &Rows::new("seed")).spawn_join(2, &addr(1));
    second.voters(2).await;
    second.stop().await;
    assert_eq!(site.backups(2), [] as [PathBuf; 0]);
    let second = site.node(2, &Rows::new("the only copy")).spawn_join(2, &addr(1));
    second.reports("contents-replaced").await;
    assert_eq!(second.query(Vec::new()).await.unwrap(), b"seed+");
    stop_all([leader, second]).await;
}

#[simulated(multi_thread)]
async fn r48_only_a_database_with_data_is_kept_when_it_joins_an_imported_cluster() {
    let site = Site::new();
    let backup = site.root.path().join("first.backup");
    let old = Durable::new(Headed::new("v1", "rows")).unwrap();
    raftline::import(&old, &backup).await.unwrap();
    raftline::offline::restore_backup(&backup, site.root.path().join("1"), 1, &addr(1)).unwrap();
    let start = |(id, rows)| site.headed(id, Headed::new("v1", rows)).spawn_start(id, &addrs(3));
    let nodes = [(1, ""), (2, ""), (3, "few")].map(start);
    one_cluster(&nodes, 3).await;
    for node in &nodes {
        assert_eq!(node.query(Vec::new()).await.unwrap(), b"rows");
        assert_eq!(site.backups(node.id).len(), usize::from(node.id == 3), "node {}", node.id);
    }
    stop_all(nodes).await;
}

#[simulated(multi_thread)]
async fn r48_an_empty_database_whose_snapshot_has_grown_joins_without_a_report() {
    let site = Site::new();
    let earlier = Headed { reports_empty: false, ..Headed::new("v1", "") };
    let leader = site.headed(1, earlier).spawn_lead(1);
    leader.put("+").await;
    let late = site.headed(2, Headed::new("a longer header", "")).spawn_join(2, &addr(1));
    let status = late.voters(2).await;
    assert!(!status.health.contains("contents-"), "{}", status.health);
    assert_eq!(site.backups(2), [] as [PathBuf; 0]);
    stop_all([leader, late]).await;
}

#[simulated(multi_thread)]
async fn r48_a_log_is_replayed_after_the_program_has_added_holds_no_data() {
    let site = Site::new();
    let earlier = Headed { reports_empty: false, ..Headed::new("v1", "") };
    let node = site.headed(1, earlier).spawn_lead(1);
    node.put("+").await;
    node.stop().await;
    let node = site.headed(1, Headed::new("v1", "")).spawn_lead(1);
    assert_eq!(node.query(Vec::new()).await.unwrap(), b"+");
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_store_without_snapshot_joins() {
    struct Reader(Vec<u8>);
    #[async_trait]
    impl Store for Reader {
        async fn query(&self, _: &[u8]) -> raftline::Result<Vec<u8>> {
            Ok(self.0.clone())
        }

        async fn restore(&mut self, snapshot: &[u8]) -> raftline::Result<()> {
            self.0 = snapshot.to_vec();
            Ok(())
        }
    }
    let site = Site::new();
    let leader = site.leader().await;
    let reader = in_memory(&site.network, 2, Reader(Vec::new()), site.config(2));
    let reader = reader.spawn_join(2, &addr(1));
    assert_eq!(reader.query(Vec::new()).await.unwrap(), b"seed+");
    stop_all([leader, reader]).await;
}
