//! The first migration of a cluster, slow ones, and programs that have different ones.

use std::path::Path;
use std::sync::Barrier;
use std::sync::atomic::{AtomicU32, Ordering};

use raftline::sqlite::{self, StateMachine, Transaction};
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Codec, MessagePack};
use raftline::{Command, Context, Error, Raft, Result, Store};
use rusqlite::functions::FunctionFlags;
use tokio::sync::Notify;

use super::cluster::{Node, member, member_with, read, write};
use super::{FIRST, FIXED, Program, Replica, assert_refused};
use crate::support::{
    ANY_PORT, Calls, Lines, Spawn, assert_contains, assert_err, logger, on_disk, stop_all,
};

/// Bootstraps three nodes, and loses one before they have agreed on a program version.
async fn two_of_three<const V: u8>(network: &MemoryNetwork, root: &Path) -> [Node<V>; 2] {
    let nodes = [1, 2].map(|id| member::<V>(network, root, id));
    // Its version keeps the cluster from agreeing in the moment before it is lost.
    let lost = member_with::<V>(network, root, 3, 0);
    for node in nodes.iter().chain([&lost]) {
        node.0.voters(3).await;
    }
    lost.0.stop().await;
    nodes
}

#[simulated(multi_thread)]
async fn a_new_cluster_that_has_lost_a_member_runs_all_migrations_and_takes_keys() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let [one, two] = two_of_three::<2>(&network, dir.path()).await;
    write(&one, "v1 INSERT INTO items(name) VALUES('a')").await;
    write(&two, "INSERT INTO items(name) VALUES('b')").await;
    let three = member::<2>(&network, dir.path(), 3);
    assert_eq!(read(&three, "SELECT * FROM items").await, "2: 1 a 7 2 b 7");
    stop_all([one.0, two.0, three.0]).await;
}

#[simulated(multi_thread)]
async fn only_the_migrations_of_an_empty_database_run_without_a_lost_member() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let [one, two] = two_of_three::<1>(&network, dir.path()).await;
    write(&one, "INSERT INTO items(name) VALUES('a')").await;
    one.0.stop().await;
    let one = member::<2>(&network, dir.path(), 1);
    write(&one, "INSERT INTO items(name) VALUES('b')").await;
    assert_eq!(read(&one, "SELECT * FROM items").await, "1: 1 a 2 b");
    stop_all([one.0, two.0]).await;
}

#[simulated(multi_thread)]
async fn a_migration_is_logged() {
    let (dir, lines) = (tempfile::tempdir().unwrap(), Lines::default());
    let (raft, handle) =
        Raft::sqlite(ANY_PORT, Program::<1>, lines.logger(), on_disk(dir.path())).unwrap();
    let node = (raft.spawn_start(1, &[]), handle);
    write(&node, "SELECT 1").await;
    assert!(lines.has(slog::Level::Info, "the schema was migrated"));
    node.0.stop().await;
}

#[real(threads, multi_thread)]
async fn a_migration_that_fails_after_its_callers_have_gone_runs_once_and_is_reported() {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    static BEGUN: Notify = Notify::const_new();
    static END: Barrier = Barrier::new(2);
    struct Slow;
    impl StateMachine for Slow {
        type Command = ();
        type Reply = ();
        const MIGRATIONS: &[(u32, &str)] =
            &[(1, "CREATE TABLE t(a CHECK (a)); INSERT INTO t VALUES(slow())")];

        fn apply(&self, _: &Transaction, (): (), _: &Context) -> Result<()> {
            Ok(())
        }

        fn extend(connection: &rusqlite::Connection) -> rusqlite::Result<()> {
            connection.create_scalar_function("slow", 0, FunctionFlags::SQLITE_UTF8, |_| {
                if RUNS.fetch_add(1, Ordering::Relaxed) == 0 {
                    BEGUN.notify_one();
                    END.wait();
                }
                Ok(false)
            })
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let (raft, handle) = Raft::sqlite(ANY_PORT, Slow, logger(), on_disk(dir.path())).unwrap();
    let node = raft.spawn_start(1, &[]);
    tokio::select! {
        ended = futures::future::join_all([(); 3].map(|()| handle.propose(()))) => panic!("{ended:?}"),
        () = BEGUN.notified() => {}
    }
    END.wait();
    node.reports("no-schema").await;
    let error = assert_err!(handle.propose(()).await, Error::Invalid(_));
    assert_contains(error, &["migration 1 failed", "CHECK"]);
    assert_eq!(RUNS.load(Ordering::Relaxed), 1);
    node.stop().await;
}

/// A newer program on the schema of version 1.
async fn behind<const V: u8>(dir: &Path) -> Replica<V> {
    drop(Replica::<1>::open(dir).await);
    Replica::of(sqlite::open(dir, Program).unwrap()).await
}

#[simulated]
async fn sql_that_no_pending_migration_would_help_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = behind::<2>(dir.path()).await;
    for (sql, part) in [
        ("SELECT nothing FROM", "syntax error"),
        ("SELECT * FROM nowhere", "no such table"),
        ("SELECT missing FROM items", "no such column"),
        ("SELECT ?", "parameters"),
        ("SELECT json('{')", "malformed JSON"),
        ("INSERT INTO parts VALUES(1)", "FOREIGN KEY"),
        ("bare SELECT json('{')", "malformed JSON"),
        ("bare SELECT * FROM nowhere", "no such table"),
        ("bare SELECT missing FROM items", "no such column"),
        ("v2 SELECT price FROM items", "needs migration 2"),
    ] {
        assert_refused(&replica.apply(sql).await, part);
    }
    assert_eq!(replica.apply("try SELECT nothing FROM; try SELECT 1").await.unwrap(), "");
}

/// A caller chooses the JSON path, or the text to search for.
#[simulated]
async fn a_value_that_names_a_column_of_a_pending_migration_does_not_stop_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = behind::<2>(dir.path()).await;
    for sql in [
        "bare DELETE FROM days; execute DELETE FROM texts WHERE texts MATCH 'price:1'",
        "bare DELETE FROM texts WHERE texts MATCH 'half-price'",
        "bare DELETE FROM texts WHERE texts MATCH '*price'",
        "bare INSERT INTO days VALUES(json_extract('{}', 'price'))",
    ] {
        assert_refused(&replica.apply(sql).await, "price");
    }
}

#[simulated]
async fn sql_for_a_newer_schema_stops_the_node_instead_of_being_refused() {
    for sql in [
        "try SELECT nothing FROM; SELECT price FROM items",
        "try INSERT INTO audit VALUES(1, 2)",
        "bare SELECT price FROM items",
        "bare INSERT INTO texts VALUES('half-price'); bare UPDATE items SET price = 1",
        "bare INSERT INTO audit VALUES(1, 2)",
    ] {
        let dir = tempfile::tempdir().unwrap();
        let error = assert_err!(behind::<2>(dir.path()).await.apply(sql).await, Error::Fatal(_));
        assert_contains(error, &["Transaction::schema_version"]);
    }
}

#[simulated]
async fn the_number_of_a_pending_migration_does_not_change_what_a_command_does() {
    let dir = tempfile::tempdir().unwrap();
    let mut a = behind::<2>(&dir.path().join("a")).await;
    let mut b = behind::<FIXED>(&dir.path().join("b")).await;
    for sql in ["v2 INSERT INTO days VALUES(1)", "v2 try SELECT price FROM items; DELETE FROM days"]
    {
        assert_eq!(a.apply(sql).await.ok(), b.apply(sql).await.ok(), "{sql}");
        assert_eq!(a.digest().await, b.digest().await, "{sql}");
    }
}

/// Applies the migrations that another program has proposed.
async fn migrate(replica: &mut Replica<2>, migrations: &[(u32, &str)]) -> Result<String> {
    let list = MessagePack::encode(&migrations).unwrap();
    let data = [b"\xc1\x00raftline.database:".as_slice(), &list].concat();
    replica.index += 1;
    let command = Command::new(&data, Context::new(replica.index, std::time::UNIX_EPOCH));
    replica.store.apply_commands(&[command]).await.remove(0).map(|_| String::new())
}

#[simulated]
async fn migrations_that_do_not_continue_those_of_the_state_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<2>::open(dir.path()).await;
    let reordered = [FIRST, (2, "CREATE TABLE a(x)"), (3, "CREATE TABLE b(x)")];
    assert_refused(&migrate(&mut replica, &reordered).await, "migration 2");
    migrate(&mut replica, &[FIRST]).await.unwrap();
}

/// It may fail only here, for a function that the newer program registers.
#[simulated]
async fn a_failed_first_migration_of_a_newer_program_stops_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<2>::of(sqlite::open(dir.path(), Program).unwrap()).await;
    assert_refused(&migrate(&mut replica, &[(1, "SELECT newer()")]).await, "no such function");
    let newer = migrate(&mut replica, &[FIRST, (3, "SELECT newer()")]).await;
    assert_contains(assert_err!(newer, Error::Fatal(_)), &["version 3"]);
}
