//! Migrations that fail on the rows, or that only some members know.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raftline::groups::{Cluster, Group, Kind};
use raftline::sqlite::{self, Sqlite};
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Groups, Raft};
use tempfile::TempDir;

use super::cluster::{Node, read, write};
use super::{BROKEN, Program};
use crate::raftctl::raftctl;
use crate::support::{
    ANY_PORT, Calls, Running, Spawn, addrs, assert_contains, assert_err, assert_fails,
    assert_times_out, config, in_memory, logger, on_disk, stop_all,
};

const DUPLICATE: &str = "INSERT INTO days VALUES(1), (1)";
const REPAIR: &str = "DELETE FROM days WHERE rowid = 2";
const SHORT: Duration = Duration::from_millis(500);

/// The nodes of one cluster, whether they run or not.
pub(super) struct Site {
    network: MemoryNetwork,
    pub(super) dir: TempDir,
    nodes: u64,
    pub(super) config: Config,
}

pub(super) type Host<const V: u8> = (Running, Kind<Sqlite<Program<V>>>, Cluster);

impl Site {
    pub(super) fn new(nodes: u64) -> Self {
        Self {
            network: MemoryNetwork::new(1),
            dir: TempDir::new().unwrap(),
            nodes,
            config: config(),
        }
    }

    fn config(&self, id: u64, program_version: u32) -> Config {
        let data_dir = Some(self.dir.path().join(id.to_string()));
        Config { data_dir, program_version, ..self.config.clone() }
    }

    pub(super) fn raft<const V: u8>(&self, id: u64, version: u32) -> Node<V> {
        let store = sqlite::open(self.dir.path().join(format!("{id}/sqlite")), Program).unwrap();
        let reader = store.reader();
        let raft = in_memory(&self.network, id, store, self.config(id, version));
        let handle = reader.handle(raft.mailbox());
        (raft.spawn_start(id, &addrs(self.nodes)), handle)
    }

    pub(super) fn groups<const V: u8>(&self, id: u64, version: u32) -> Host<V> {
        let (transport, config) = (self.network.endpoint(addr(id)), self.config(id, version));
        let node = Groups::with_transport(Arc::new(transport), addr(id), logger(), config).unwrap();
        let mut node = node.replicas(if self.nodes < 3 { 1 } else { 3 });
        let (kind, mailbox, cluster) =
            (node.sqlite("k", |_| Program), node.mailbox(), node.cluster());
        let task = tokio::spawn(node.start(id, addrs(self.nodes)));
        (Running { id, addr: addr(id), mailbox, task }, kind, cluster)
    }
}

pub(super) async fn put<const V: u8>(
    host: &Host<V>,
    name: &str,
    sql: &str,
) -> Group<Sqlite<Program<V>>> {
    let group = host.1.open(name).await.unwrap();
    group.propose_once(sql, sql.to_owned()).await.unwrap();
    group
}

#[simulated(multi_thread)]
async fn after_a_failed_migration_the_old_schema_serves_and_the_old_program_starts() {
    let site = Site::new(3);
    let old = [1, 2, 3].map(|id| site.raft::<1>(id, 1));
    join_all(old.iter().map(|node| node.0.voters(3))).await;
    write(&old[0], DUPLICATE).await;
    stop_all(old.map(|node| node.0)).await;

    let [one, two, three] = [1, 2, 3].map(|id| site.raft::<BROKEN>(id, 2));
    for node in [&one, &two, &three] {
        node.0.reports("migration-failed").await;
        assert_eq!(read(node, "SELECT * FROM days").await, "1: 1 1");
        let refusal = assert_err!(node.1.propose("v2 SELECT 1".into()).await, Error::Invalid(_));
        assert_contains(refusal, &["UNIQUE", "raftctl retry"]);
    }
    three.0.stop().await;
    let three = site.raft::<1>(3, 1);
    write(&three, REPAIR).await;
    let retry = async |limit| one.1.with_timeout(limit).retry_migration().await;
    assert_times_out(SHORT, retry, "migration 2 has not finished").await;

    // The same number with another text is another migration.
    three.0.stop().await;
    let three = site.raft::<2>(3, 2);
    three.0.reports("has another text for a pending migration").await;
    assert_eq!(read(&three, "SELECT * FROM days").await, "1: 1");
    assert_times_out(SHORT, retry, "migration 2 has not finished").await;

    three.0.stop().await;
    let three = site.raft::<BROKEN>(3, 2);
    two.0.until(|s| s.program_version == 2 && !s.health.contains("migration")).await;
    assert_eq!(write(&two, "v2 SELECT * FROM days INDEXED BY one").await, "1");
    stop_all([one.0, two.0, three.0]).await;
}

#[real(processes, multi_thread)]
async fn a_failed_migration_runs_again_only_when_the_operator_asks() {
    fn start<const V: u8>(dir: &TempDir) -> Node<V> {
        let config = Config { admin_without_tls: true, ..on_disk(dir) };
        let (raft, handle) = Raft::sqlite(ANY_PORT, Program, logger(), config).unwrap();
        (raft.spawn_start(1, &[]), handle)
    }
    let dir = TempDir::new().unwrap();
    let node = start::<1>(&dir);
    // Without a key, so that the repair is the first command with one.
    node.1.propose(DUPLICATE.into()).await.unwrap();
    node.0.stop().await;
    let node = start::<BROKEN>(&dir);
    assert_fails(node.1.retry_migration().await, "UNIQUE");
    write(&node, REPAIR).await;
    assert_fails(node.1.propose("v2 SELECT 1".into()).await, "UNIQUE");
    assert_eq!(read(&node, "SELECT * FROM days").await, "1: 1");
    node.0.until(|status| status.members[0].addr == node.0.addr).await;
    raftctl(dir.path(), &node.0.addr, "retry", 0).await;
    assert_eq!(read(&node, "SELECT * FROM days").await, "2: 1");
    node.0.stop().await;
}

#[simulated(multi_thread)]
async fn a_migration_below_the_version_of_the_old_program_waits_for_all_members() {
    let site = Site::new(2);
    let [one, two] = [1, 2].map(|id| site.raft::<1>(id, 5));
    one.0.until(|status| status.program_version == 5).await;
    write(&one, DUPLICATE).await;
    one.0.stop().await;
    let one = site.raft::<2>(1, 6);
    let gated = async |limit| one.1.with_timeout(limit).propose("v2 SELECT 1".into()).await;
    assert_times_out(SHORT, gated, "migration 2 has not finished").await;
    assert_eq!(read(&two, "SELECT 1").await, "1: 1");
    two.0.stop().await;
    let two = site.raft::<2>(2, 6);
    assert_eq!(write(&one, "v2 SELECT count(price) FROM items").await, "0");
    stop_all([one.0, two.0]).await;
}

#[simulated(multi_thread)]
async fn r51_a_group_waits_for_a_node_without_a_replica_whatever_the_number_of_its_migration() {
    let site = Site::new(2);
    let mut old = [1, 2].map(|id| site.groups::<1>(id, 5));
    join_all(old.iter().map(|host| host.0.until(|status| status.program_version == 5))).await;
    if put(&old[0], "a", DUPLICATE).await.mailbox().is_err() {
        old.reverse();
    }
    let (ids, [holder, other]) = ([old[0].0.id, old[1].0.id], old);
    holder.0.stop().await;
    let holder = site.groups::<2>(ids[0], 6);
    let group = put(&holder, "a", REPAIR).await;
    assert_fails(group.query("SELECT price FROM items".into()).await, "no such column");
    other.0.stop().await;
    let other = site.groups::<2>(ids[1], 6);
    group.mailbox().unwrap().until(|status| status.program_version == 6).await;
    put(&other, "a", "v2 SELECT price FROM items").await;
    stop_all([holder.0, other.0]).await;
}

#[simulated(multi_thread)]
async fn a_group_whose_migration_has_failed_can_be_rolled_back_or_repaired() {
    let site = Site::new(1);
    let host = site.groups::<1>(1, 0);
    put(&host, "a", DUPLICATE).await;
    host.0.stop().await;
    let host = site.groups::<BROKEN>(1, 0);
    host.0.reports("groups-degraded").await;
    put(&host, "a", "SELECT 1").await.mailbox().unwrap().reports("migration-failed").await;
    host.0.stop().await;

    let host = site.groups::<1>(1, 0);
    put(&host, "a", "SELECT 2").await;
    put(&host, "b", "SELECT 2").await;
    host.0.stop().await;

    let host = site.groups::<BROKEN>(1, 0);
    let group = put(&host, "a", "SELECT 3").await;
    assert_fails(group.propose("v2 SELECT 1".into()).await, "UNIQUE");
    put(&host, "a", REPAIR).await;
    assert_eq!(host.2.retry("k/a", &[]).await.unwrap(), [1]);
    group.mailbox().unwrap().until(|status| status.program_version == 2).await;
    host.0.stop().await;
}

#[simulated(multi_thread)]
async fn reads_go_on_while_a_migration_waits_for_disk_space() {
    let site = Site::new(1);
    let node = site.raft::<1>(1, 1);
    write(&node, DUPLICATE).await;
    node.0.stop().await;
    let low = site.config.disk_reserve / 2;
    raftline::testing::set_free_space(&site.dir.path().join("1/sqlite"), low);
    let node = site.raft::<2>(1, 2);
    assert_eq!(read(&node, "SELECT * FROM days").await, "1: 1 1");
    node.0.stop().await;
}
