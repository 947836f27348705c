//! Which errors of SQLite refuse a command, and which stop a node.

use raftline::Error;

use super::{BARE, RELEASED, Replica, assert_refused, outside};
use crate::support::assert_err;

const SCHEMA: &str = "
    CREATE TABLE notes(id INTEGER PRIMARY KEY AUTOINCREMENT, body UNIQUE);
    INSERT INTO notes VALUES(1, 'red'), (2, 'blue');
    CREATE VIRTUAL TABLE words USING fts5(body, content = notes, content_rowid = id);
    CREATE VIRTUAL TABLE older USING fts4(body, content=notes);
    INSERT INTO words(words) VALUES('rebuild');
    CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);
    INSERT INTO boxes VALUES(1, 1, 2), (2, 2, 3);
    CREATE TABLE tags(name TEXT, PRIMARY KEY(name COLLATE NOCASE));
    CREATE TABLE posts(tag TEXT REFERENCES tags DEFERRABLE INITIALLY DEFERRED)";

const SHARED: &[(&str, &str)] = &[
    ("DELETE FROM notes; SELECT body FROM words('red')", "'rebuild'"),
    ("DELETE FROM notes RETURNING id => SAVEPOINT item", "in progress"),
    ("SELECT id FROM boxes => INSERT INTO boxes VALUES(NULL, 1, 1)", "locked"),
    ("UPDATE sqlite_sequence SET seq = ~(1 << 63); INSERT INTO notes DEFAULT VALUES", "exhausted"),
    ("INSERT INTO posts VALUES('Rust'); INSERT INTO tags VALUES('rust')", "FOREIGN KEY"),
    ("discard INSERT OR ROLLBACK INTO notes VALUES(3, 'red')", "conflict"),
];

#[simulated]
async fn r53_an_error_that_every_replica_gets_refuses_only_its_command() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::with(dir.path(), SCHEMA).await;
    let before = replica.digest().await;
    for (sql, part) in SHARED {
        let batch = ["INSERT INTO tags VALUES('a')", sql, "DELETE FROM tags RETURNING name"];
        let replies = replica.batch(&batch).await;
        assert_eq!(replies.len(), 3, "{sql}: {replies:?}");
        assert_refused(&replies[1], part);
        assert_eq!(replies[2].as_ref().unwrap(), "a");
    }
    assert_eq!(replica.digest().await, before);
}

#[simulated]
async fn r53_an_entry_that_stops_an_older_node_is_not_applied() {
    for (sql, _) in SHARED {
        let dir = tempfile::tempdir().unwrap();
        let mut replica = Replica::with(dir.path(), SCHEMA).await;
        replica.protocol = RELEASED;
        assert_err!(replica.apply(sql).await, Error::Fatal(_));
    }
}

#[simulated]
async fn r53_damage_of_one_file_is_never_a_refusal() {
    let other_index = "CREATE INDEX i ON notes(id + 1); PRAGMA writable_schema = ON;
        UPDATE sqlite_master SET sql = 'CREATE INDEX i ON notes(id) WHERE id' WHERE name = 'i'";
    for (damage, sql) in [
        ("DELETE FROM words_data WHERE id > 10", "SELECT body FROM words('red')"),
        ("DELETE FROM words_data WHERE id > 10", "try INSERT INTO tags SELECT * FROM words('red')"),
        ("DELETE FROM words_config", "SELECT body FROM words('red')"),
        ("UPDATE boxes_rowid SET nodeno = 7", "DELETE FROM boxes WHERE id = 1"),
        (other_index, "DELETE FROM notes WHERE id = 1"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        drop(Replica::with(dir.path(), SCHEMA).await);
        outside(dir.path()).execute_batch(damage).unwrap();
        let result = Replica::<BARE>::open(dir.path()).await.apply(sql).await;
        assert!(matches!(result, Err(Error::Fatal(_))), "{damage}: {result:?}");
    }
}

/// One new parent settles more children than this transaction has counted.
#[simulated]
async fn a_count_of_deferred_keys_below_zero_does_not_reach_the_commit() {
    let dir = tempfile::tempdir().unwrap();
    let schema = format!("{SCHEMA}; PRAGMA foreign_keys = OFF; INSERT INTO posts VALUES('a')");
    let mut replica = Replica::with(dir.path(), &schema).await;
    let settle = "INSERT INTO posts VALUES('a'); INSERT INTO tags VALUES('a')";
    assert_refused(&replica.apply(settle).await, "FOREIGN KEY");
}

#[simulated]
async fn r53_a_value_that_next_wake_cannot_read_holds_only_the_timers() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<BARE>::open(dir.path()).await;
    replica.apply("INSERT INTO timers VALUES(-1), (5)").await.unwrap();
    let bytes = replica.snapshot().await;
    drop(replica);
    let mut replica = Replica::<BARE>::open(dir.path()).await;
    replica.restore(1, &bytes).await.unwrap();
    let repair = "DELETE FROM timers WHERE due < 0; SELECT * FROM timers";
    assert_eq!(replica.apply(repair).await.unwrap(), "5");
    assert_eq!(replica.apply("SELECT * FROM timers").await.unwrap(), "");
}

/// Windows cannot move a directory with open files.
#[cfg(unix)]
#[simulated]
async fn temporary_files_are_in_the_directory_and_their_failure_cannot_be_discarded() {
    let dir = tempfile::tempdir().unwrap();
    // The journal of an update of all rows outgrows the memory.
    let rows = "CREATE TABLE t(a); WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n \
        LIMIT 180) INSERT INTO t SELECT printf('%100000d', i) FROM n";
    let mut replica = Replica::with(&dir.path().join("a"), rows).await;
    replica.apply("UPDATE t SET a = a || 1").await.unwrap();
    std::fs::rename(dir.path().join("a"), dir.path().join("b")).unwrap();
    let error =
        assert_err!(replica.apply("discard UPDATE t SET a = a || 1").await, Error::Fatal(_));
    crate::support::assert_contains(error, &["nable to open"]);
}

/// The update computes the column again, now from a string, and SQLite does not change the index.
#[simulated]
async fn r53_an_index_that_sqlite_has_left_stale_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let schema = "CREATE TABLE t(a, b, c AS (json_array(a)) STORED); CREATE INDEX i ON t(c)";
    let mut replica = Replica::with(dir.path(), schema).await;
    let stale = "INSERT INTO t VALUES(json('[1]'), 0); UPDATE t SET b = 1";
    let replies = replica.batch(&[stale, "DELETE FROM t WHERE b RETURNING a"]).await;
    assert_eq!(replies.last().unwrap().as_ref().unwrap(), "[1]");
}
