//! Snapshots, restores and digests.

use raftline::{Store, sqlite};

use super::{BARE, EDITED, Program, RELEASED, Replica, outside, snapshot};
use crate::support::assert_contains;

/// Each script changes another part of the state.
const CHANGES: &[&str] = &[
    "INSERT INTO items(name) VALUES('a'), ('b'), ('c')",
    "DELETE FROM items WHERE name = 'c'",
    "UPDATE sqlite_sequence SET seq = 40",
    "INSERT INTO parts VALUES(2)",
    "INSERT INTO pairs VALUES('a', 1.5), ('B', x'00ff'), ('c', CAST(x'ff00' AS TEXT)), ('d', '')",
    "INSERT INTO \"odd \"\" name\"(rowid) VALUES(8)",
    "UPDATE \"odd \"\" name\" SET _rowid_ = 70",
    "INSERT INTO texts VALUES('hello world'), ('goodbye')",
    "INSERT INTO boxes VALUES(1, 2, 3)",
];
const EVERYTHING: &str = "SELECT * FROM names; SELECT * FROM audit; SELECT * FROM parts; \
    SELECT * FROM pairs; SELECT _rowid_, * FROM \"odd \"\" name\"; \
    SELECT body FROM texts('hello'); SELECT id FROM boxes WHERE low < 5; PRAGMA integrity_check";
const EXPECTED: &str = "a b a b c 2 d  c \\xff\\x00 B [0, 255] a 1.5 70 8 16 4 hello world 1 ok";

async fn filled(dir: &std::path::Path) -> Replica {
    let mut replica = Replica::open(dir).await;
    for change in CHANGES {
        let before = replica.digest().await;
        replica.apply(change).await.unwrap();
        assert_ne!(replica.digest().await, before, "{change}");
    }
    replica
}

#[simulated]
async fn a_restore_carries_every_kind_of_object_and_keeps_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut from = filled(&dir.path().join("from")).await;
    let mut to = Replica::<2>::open(&dir.path().join("to")).await;
    to.apply("INSERT INTO texts VALUES('hello again'); INSERT INTO days VALUES(1)").await.unwrap();
    assert_eq!(to.read("SELECT body FROM texts('hello')").await, "hello again");

    let bytes = from.snapshot().await;
    sqlite::Store::<Program<2>>::check_snapshot(&mut snapshot(9, &bytes)).unwrap();
    to.restore(from.index, &bytes).await.unwrap();
    assert_eq!([from.read(EVERYTHING).await, to.read(EVERYTHING).await], [EXPECTED; 2]);
    assert_eq!(to.digest().await, from.digest().await);

    let next = "INSERT INTO texts VALUES('more'); INSERT INTO items(name) VALUES('d') RETURNING id";
    assert_eq!([from.apply(next).await.unwrap(), to.apply(next).await.unwrap()], ["41"; 2]);
    assert_eq!(to.snapshot().await, from.snapshot().await);
}

#[simulated]
async fn a_view_is_pinned_through_later_commands_and_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let empty = Replica::<1>::open(&dir.path().join("empty")).await;
    let mut replica = filled(dir.path()).await;
    let (bytes, digest) = (replica.snapshot().await, replica.digest().await);
    let views = (replica.store.capture().await.unwrap(), replica.store.digest().await.unwrap());
    replica.apply("DELETE FROM pairs").await.unwrap();
    replica.restore(50, &empty.snapshot().await).await.unwrap();
    assert_eq!(replica.digest().await, empty.digest().await);
    let mut written = Vec::new();
    views.0.write_to(&mut written).unwrap();
    assert_eq!((written, views.1.unwrap().compute().unwrap()), (bytes, digest));
}

#[simulated]
async fn a_restore_that_fails_at_its_end_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let bytes = Replica::<1>::open(&dir.path().join("empty")).await.snapshot().await;
    let mut replica = filled(dir.path()).await;
    let index = replica.index;
    replica.restore(50, &bytes[..bytes.len() - 1]).await.unwrap_err();
    drop(replica);
    let replica = Replica::<1>::open(dir.path()).await;
    assert_eq!((replica.index, replica.read(EVERYTHING).await.as_str()), (index, EXPECTED));
}

#[simulated]
async fn a_snapshot_that_cannot_be_restored_fails_its_check() {
    let dir = tempfile::tempdir().unwrap();
    let bytes = filled(&dir.path().join("1")).await.snapshot().await;
    let newer = Replica::<2>::open(&dir.path().join("2")).await.snapshot().await;
    let check = |bytes: &[u8]| {
        let checked = sqlite::Store::<Program<1>>::check_snapshot(&mut snapshot(9, bytes));
        checked.unwrap_err().to_string()
    };
    assert_contains(check(&newer), &["migration 2, which this program does not know"]);
    assert_contains(check(&[b"SQLite\x03", &bytes[7..]].concat()), &["format 3"]);
    assert_contains(check(&[&bytes[..], b"x"].concat()), &["malformed"]);
    (0..bytes.len()).step_by(397).for_each(|length| drop(check(&bytes[..length])));
}

#[simulated]
async fn an_edited_migration_and_a_foreign_database_are_refused_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path()).await);
    let error = sqlite::open(dir.path(), Program::<EDITED>).unwrap_err().to_string();
    assert_contains(error, &["migration 1 of this program differs"]);
    assert_eq!(Replica::<1>::open(dir.path()).await.read(EVERYTHING).await, EXPECTED);

    let dir = tempfile::tempdir().unwrap();
    let foreign = rusqlite::Connection::open(dir.path().join("state.db")).unwrap();
    foreign.execute_batch("CREATE TABLE mine(a)").unwrap();
    let error = sqlite::open(dir.path(), Program::<1>).unwrap_err().to_string();
    assert_contains(error, &["sqlite::import"]);
}

#[simulated]
async fn a_wal_that_has_grown_is_emptied() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<1>::open(dir.path()).await;
    replica.apply("INSERT INTO audit VALUES(zeroblob(68000000))").await.unwrap();
    assert_eq!(dir.path().join("state.db-wal").metadata().unwrap().len(), 0);
}

/// rusqlite frees a rollback hook before SQLite calls it for the transaction that is still open.
#[simulated]
async fn a_view_can_outlive_its_store() {
    let dir = tempfile::tempdir().unwrap();
    let replica = filled(dir.path()).await;
    let (expected, capture) = (replica.snapshot().await, replica.store.capture().await.unwrap());
    drop(replica);
    let mut bytes = Vec::new();
    capture.write_to(&mut bytes).unwrap();
    assert_eq!(bytes, expected);
}

/// The connection of the view is closed inside its transaction.
#[simulated]
async fn a_view_of_a_damaged_database_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    drop(filled(dir.path()).await);
    let db = rusqlite::Connection::open(dir.path().join("state.db")).unwrap();
    db.execute_batch("UPDATE raftline_mark SET mark = x'00'").unwrap();
    assert_contains(sqlite::open(dir.path(), Program::<1>).unwrap_err(), &["invalid mark"]);
}

/// A node of 0.3.0 must read the snapshot, and get the same digest.
#[simulated]
async fn r53_stored_columns_are_copied_and_compared_from_the_first_new_entry_on() {
    let schema =
        "CREATE TABLE t(a, v AS (a), b TEXT GENERATED ALWAYS AS (json_array(a)) STORED UNIQUE, c)";
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    drop(Replica::with(dirs[0].path(), schema).await);
    outside(dirs[0].path()).execute_batch("PRAGMA user_version = 1").unwrap();
    let mut from = Replica::<BARE>::of(sqlite::open(dirs[0].path(), Program).unwrap()).await;
    let mut to = Replica::<BARE>::open(dirs[1].path()).await;
    from.protocol = RELEASED;
    from.apply("INSERT INTO t(a, c) VALUES(json('[1]'), 2)").await.unwrap();
    assert!(from.snapshot().await.starts_with(b"SQLite\x01"));
    to.restore(1, &from.snapshot().await).await.unwrap();
    assert_eq!(to.digest().await, from.digest().await);

    from.protocol = RELEASED + 1;
    assert_ne!(from.apply("SELECT b FROM t").await.ok(), to.apply("SELECT b FROM t").await.ok());
    assert_ne!(to.digest().await, from.digest().await);
    to.restore(2, &from.snapshot().await).await.unwrap();
    assert_eq!(to.digest().await, from.digest().await);
    let next = "INSERT INTO t(a) VALUES(3); SELECT * FROM t";
    assert_eq!(to.apply(next).await.unwrap(), "[1] [1] [[1]] 2 3 3 [3] null");
}
