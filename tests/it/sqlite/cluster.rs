//! Migrations, imports and lost commits in running clusters.

use std::fs::{self, File};
use std::path::Path;

use raftline::sqlite::{self, Sqlite};
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Handle;
use raftline::{Config, Error, Raft, offline};

use super::{BROKEN, FIRST, FIXED, Program, assert_refused, run};
use crate::support::{
    ANY_PORT, Calls, Running, Spawn, across_a_real_restart, addrs, assert_contains, config,
    in_memory, logger, stop_all,
};

pub(super) type Node<const V: u8> = (Running, Handle<Sqlite<Program<V>>>);

fn alone<const V: u8>(dir: &Path) -> Node<V> {
    let config = Config { data_dir: Some(dir.to_owned()), ..config() };
    let (raft, handle) = Raft::sqlite(ANY_PORT, Program, logger(), config).unwrap();
    (raft.spawn_start(1, &[]), handle)
}

pub(super) fn member<const V: u8>(network: &MemoryNetwork, root: &Path, id: u64) -> Node<V> {
    member_with(network, root, id, V.into())
}

pub(super) fn member_with<const V: u8>(
    network: &MemoryNetwork,
    root: &Path,
    id: u64,
    program_version: u32,
) -> Node<V> {
    let dir = root.join(id.to_string());
    let store = sqlite::open(dir.join("sqlite"), Program).unwrap();
    let reader = store.reader();
    let config = Config { data_dir: Some(dir), program_version, ..config() };
    let raft = in_memory(network, id, store, config);
    let handle = reader.handle(raft.mailbox());
    (raft.spawn_start(id, &addrs(3)), handle)
}

/// Proposes under a key, because the leader may change at any time.
pub(super) async fn write<const V: u8>(node: &Node<V>, script: &str) -> String {
    node.1.propose_once(script, script.to_owned()).await.unwrap()
}

/// The version of the schema, and the rows.
pub(super) async fn read<const V: u8>(node: &Node<V>, script: &'static str) -> String {
    node.1.read(|tx| Ok(format!("{}: {}", tx.schema_version(), run(tx, script)?))).await.unwrap()
}

#[simulated(multi_thread)]
async fn a_migration_waits_for_the_last_member_and_runs_again_after_an_older_backup() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let [one, two, three] = [1, 2, 3].map(|id| member::<1>(&network, dir.path(), id));
    assert_eq!(read(&two, "SELECT count(*) FROM items").await, "1: 0");
    write(&one, "INSERT INTO items(name) VALUES('a'); INSERT INTO parts VALUES(1)").await;
    let backup = dir.path().join("backup");
    one.0.backup(File::create(&backup).unwrap()).await.unwrap();

    one.0.stop().await;
    let one = member::<2>(&network, dir.path(), 1);
    two.0.stop().await;
    let two = member::<2>(&network, dir.path(), 2);
    write(&two, "INSERT INTO items(name) VALUES('b')").await;
    assert_eq!(read(&one, "SELECT * FROM items").await, "1: 1 a 2 b");

    // The last member loses its disk, and replays the log with the new program.
    three.0.stop().await;
    fs::remove_dir_all(dir.path().join("3")).unwrap();
    let three = member::<2>(&network, dir.path(), 3);
    assert_eq!(write(&one, "v2 SELECT sum(price) FROM items").await, "14");
    for node in [&one, &two, &three] {
        node.0.voters(3).await;
        assert_eq!(
            read(node, "SELECT * FROM items; SELECT * FROM parts").await,
            "2: 1 a 7 2 b 7 1"
        );
    }
    assert_eq!(one.0.compare().await.unwrap().groups.len(), 1);

    one.0.restore(&backup).await.unwrap();
    assert_eq!(read(&three, "SELECT * FROM items").await, "2: 1 a 7");
    stop_all([one.0, two.0, three.0]).await;
}

#[simulated(multi_thread)]
async fn a_failed_migration_loses_nothing_and_can_be_fixed_even_if_commits_are_lost() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone::<1>(dir.path());
    write(&node, "INSERT INTO days VALUES(1), (1)").await;
    node.0.stop().await;
    let (database, earlier) = (dir.path().join("sqlite/state.db"), dir.path().join("earlier"));

    let node = alone::<BROKEN>(dir.path());
    node.0.reports("migration-failed").await;
    for _ in 0..2 {
        let error = node.1.propose("v2 DELETE FROM days".to_owned()).await.unwrap_err();
        assert!(matches!(error, Error::Invalid(_)), "{error}");
        assert_contains(error, &["migration 2 failed, and changed nothing: line 1: UNIQUE"]);
    }
    let health = node.0.until(|status| status.health.starts_with("degraded")).await.health;
    assert_contains(health, &["migration-failed", "UNIQUE"]);
    node.0.stop().await;
    fs::copy(&database, &earlier).unwrap();

    // Each round ends as a power loss would that keeps no commit since the copy.
    for _ in 0..2 {
        let node = alone::<FIXED>(dir.path());
        node.0.until(|status| status.program_version == 3).await;
        assert_eq!(write(&node, "INSERT INTO days VALUES(2) RETURNING rowid").await, "3");
        assert_eq!(read(&node, "SELECT * FROM days INDEXED BY one").await, "3: 1 1 2");
        node.0.crash().await;
        fs::copy(&earlier, &database).unwrap();
    }
}

#[simulated(multi_thread)]
async fn an_existing_database_becomes_the_first_state() {
    let dir = tempfile::tempdir().unwrap();
    let [existing, backup, data] = ["app.db", "backup", "data"].map(|name| dir.path().join(name));
    let db = rusqlite::Connection::open(&existing).unwrap();
    db.execute_batch(&format!("PRAGMA page_size = 512; PRAGMA foreign_keys = OFF; {}", FIRST.1))
        .unwrap();
    db.execute_batch("INSERT INTO parts VALUES(1); ANALYZE").unwrap();
    let import = |version| sqlite::import::<Program<2>>(&existing, version, &backup);
    assert_contains(import(1).unwrap_err(), &["FOREIGN KEY"]);
    db.execute_batch("INSERT INTO items(name) VALUES('old')").unwrap();
    assert_contains(import(7).unwrap_err(), &["no version 7"]);
    import(1).unwrap();
    assert_contains(import(1).unwrap_err(), &["exists"]);

    offline::restore_backup(&backup, &data, 1, "127.0.0.1:1").unwrap();
    let node = alone::<2>(&data);
    assert_eq!(read(&node, "SELECT * FROM items").await, "2: 1 old 7");
    node.0.stop().await;
}

#[real(threads, multi_thread)]
async fn a_read_runs_beside_writes_and_cannot_write() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone::<1>(dir.path());
    let (began, has_begun) = tokio::sync::oneshot::channel();
    let (written, is_written) = std::sync::mpsc::channel();
    let slow = node.1.read(move |tx| {
        began.send(()).unwrap();
        is_written.recv().unwrap();
        run(tx, "SELECT count(*) FROM audit")
    });
    let (count, ()) = tokio::join!(slow, async {
        has_begun.await.unwrap();
        write(&node, "INSERT INTO audit VALUES(1)").await;
        written.send(()).unwrap();
    });
    assert_eq!(count.unwrap(), "0");
    assert_refused(&node.1.query("ROLLBACK".to_owned()).await, "not allowed");
    let error = node.1.query("DELETE FROM audit".to_owned()).await.unwrap_err();
    assert_contains(error, &["readonly"]);
    assert_eq!(node.1.peek(|tx| run(tx, "SELECT count(*) FROM audit")).await.unwrap(), "1");
    node.0.stop().await;
}

#[real(tls, multi_thread, always)]
async fn real_nodes_keep_their_rows_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let node = |addr: &str, config| Raft::sqlite(addr, Program::<1>, logger(), config);
    let script = || "INSERT INTO items(name) VALUES(random()); SELECT count(*) FROM items".into();
    assert_eq!(across_a_real_restart(dir.path(), node, script).await, ["1", "2"]);
}
