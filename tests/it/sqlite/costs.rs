//! Costs that plain SQLite does not have, counted in rows and bytes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use raftline::sqlite::{self, StateMachine, Transaction};
use raftline::{Command, Context, Result, Store};

use super::{BARE, Replica, encode, outside};

static STEPS: AtomicU64 = AtomicU64::new(0);

/// Counts how often any statement reads the user of an order, also one of the library.
struct Counted;

impl StateMachine for Counted {
    type Command = String;
    type Reply = usize;
    const MIGRATIONS: &[(u32, &str)] = &[(
        1,
        "CREATE TABLE users(id INTEGER PRIMARY KEY); INSERT INTO users VALUES(1), (2);
         CREATE TABLE orders(key TEXT PRIMARY KEY, id,
             user AS (counted(id)) REFERENCES users DEFERRABLE INITIALLY DEFERRED)",
    )];

    fn apply(&self, tx: &Transaction, pattern: String, _: &Context) -> Result<usize> {
        Ok(tx.execute("UPDATE orders SET id = 2 WHERE user AND key GLOB ?", [pattern])?)
    }

    fn extend(connection: &rusqlite::Connection) -> rusqlite::Result<()> {
        let flags = rusqlite::functions::FunctionFlags::SQLITE_DETERMINISTIC;
        connection.create_scalar_function("counted", 1, flags, |call| {
            STEPS.fetch_add(1, Ordering::Relaxed);
            call.get::<i64>(0)
        })
    }
}

fn numbers(count: u32) -> String {
    format!("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {count})")
}

#[simulated]
async fn neither_deferred_keys_nor_a_bound_prefix_scan_a_table() {
    let mut steps = Vec::new();
    for rows in [300, 3000] {
        let dir = tempfile::tempdir().unwrap();
        drop(sqlite::open_migrated(dir.path(), Counted).unwrap());
        let fill =
            format!("{} INSERT INTO orders SELECT 'o/' || i || '/a', 1 FROM n", numbers(rows));
        let db = outside(dir.path());
        Counted::extend(&db).and_then(|()| db.execute_batch(&fill)).unwrap();
        let mut store = sqlite::open(dir.path(), Counted).unwrap();
        let (data, before) = (encode("o/77/*"), STEPS.load(Ordering::Relaxed));
        let replies =
            store.apply_commands(&[Command::new(&data, Context::new(1, UNIX_EPOCH))]).await;
        assert_eq!(replies[0].as_ref().unwrap(), &[1]);
        steps.push(STEPS.load(Ordering::Relaxed) - before);
    }
    assert!(steps[0] > 0 && steps[0] == steps[1], "{steps:?}");
}

#[simulated]
async fn an_emptied_database_gives_its_space_back_and_keeps_its_rowids() {
    // The files of 0.3.0 have no auto_vacuum.
    for mode in ["NONE", "INCREMENTAL"] {
        let dir = tempfile::tempdir().unwrap();
        let of = |name| dir.path().join(name).metadata().unwrap().len();
        let size = || of("state.db") + of("state.db-wal");
        let schema = format!(
            "PRAGMA auto_vacuum = {mode}; VACUUM; CREATE TABLE t(a);
             {} INSERT INTO t SELECT zeroblob(40000) FROM n",
            numbers(100)
        );
        let mut replica = Replica::with(dir.path(), &schema).await;
        assert!(size() > 4_000_000);
        replica.apply("DELETE FROM t WHERE rowid != 70").await.unwrap();
        assert!(size() < 200_000, "{mode}: {}", size());
        assert_eq!(replica.read("SELECT rowid FROM t; PRAGMA integrity_check").await, "70 ok");
        drop(replica);
        let mut replica = Replica::<BARE>::open(dir.path()).await;
        assert_eq!(replica.index, 1);
        assert_eq!(replica.apply("INSERT INTO t VALUES(1) RETURNING rowid").await.unwrap(), "71");
    }
}

#[simulated]
async fn a_large_database_shrinks_in_steps() {
    let dir = tempfile::tempdir().unwrap();
    let schema =
        format!("CREATE TABLE t(a); {} INSERT INTO t SELECT zeroblob(1e6) FROM n", numbers(75));
    let mut replica = Replica::with(dir.path(), &schema).await;
    let db = outside(dir.path());
    let pages = || db.query_row("PRAGMA page_count", [], |row| row.get::<_, u32>(0)).unwrap();
    let before = pages();
    replica.apply("DELETE FROM t WHERE rowid <= 40").await.unwrap();
    assert!((256..300).contains(&(before - pages())), "{before} {}", pages());
}

#[simulated]
async fn the_wal_is_reused_under_steady_writes_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let schema = format!(
        "CREATE TABLE t(n, a); {} INSERT INTO t SELECT 0, zeroblob(3000) FROM n",
        numbers(200)
    );
    let mut replica = Replica::with(dir.path(), &schema).await;
    for _ in 0..200 {
        replica.apply("UPDATE t SET n = n + 1").await.unwrap();
        assert!(dir.path().join("state.db-wal").metadata().unwrap().len() < 60 << 20);
    }
    drop(replica);
    assert_eq!(dir.path().join("state.db-wal").metadata().unwrap().len(), 0);
    let replica = Replica::<BARE>::open(dir.path()).await;
    assert_eq!(replica.read("SELECT sum(n) FROM t; PRAGMA integrity_check").await, "40000 ok");
}
