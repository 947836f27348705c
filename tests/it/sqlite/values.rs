//! Stored values that could stop a wake, or the restore of a snapshot.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use raftline::sqlite::{self, StateMachine, Transaction};
use raftline::{Command, Context, Error, Result, Store};

use super::{NOW, RELEASED, encode, run, snapshot};
use crate::support::{assert_contains, assert_err, assert_fails};

const TABLES: (u32, &str) = (
    1,
    "CREATE TABLE jobs(at, shift, due);
     CREATE TABLE done(year AS (strftime('%Y', at)), id INTEGER PRIMARY KEY, at, shift);
     CREATE INDEX by_day ON done(julianday(at), date(at, shift));
     CREATE TABLE hooks(sql)",
);

/// Passes stored values to date functions. Its `next_wake` also runs the SQL in `hooks`.
struct Jobs;

impl StateMachine for Jobs {
    type Command = String;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = &[TABLES];

    fn apply(&self, tx: &Transaction, script: String, _: &Context) -> Result<String> {
        run(tx, &script)
    }

    fn next_wake(&self, tx: &Transaction) -> Result<Option<SystemTime>> {
        run(tx, &run(tx, "SELECT ifnull(max(sql), 'SELECT 1') FROM hooks")?)?;
        let sql = "SELECT min(ifnull(unixepoch(at, shift), due)) FROM jobs";
        let due: Option<u32> = tx.query_row(sql, [], |row| row.get(0))?;
        Ok(due.map(|due| UNIX_EPOCH + Duration::from_secs(due.into())))
    }

    fn wake(&self, tx: &Transaction, _: &Context) -> Result<Option<String>> {
        let script = "INSERT INTO done(at, shift) SELECT at, shift FROM jobs; \
            DELETE FROM jobs WHERE ifnull(unixepoch(at, shift), due) <= unixepoch('now') + 1";
        run(tx, script).map(Some)
    }
}

/// Applies an entry that 0.3.0 has written.
async fn apply(store: &mut sqlite::Store<Jobs>, script: &str) -> Result<Vec<u8>> {
    let context =
        Context::new(store.applied().unwrap() + 1, UNIX_EPOCH + NOW).with_protocol(RELEASED);
    store.apply_commands(&[Command::new(&encode(script), context)]).await.remove(0)
}

#[simulated]
async fn stored_words_of_the_date_functions_stop_neither_a_wake_nor_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let [mut from, mut to] =
        ["from", "to"].map(|name| sqlite::open_migrated(dir.path().join(name), Jobs).unwrap());
    let jobs = "INSERT INTO jobs VALUES('now', '+0 days', 1), ('SubSec', '+0 days', 1), \
        ('2001-01-01', 'utc', 1), ('2001-01-01', 'localtime', 1)";
    apply(&mut from, jobs).await.unwrap();
    let counts = "SELECT count(*) FROM jobs; SELECT count(*) FROM done";
    assert_eq!(apply(&mut from, counts).await.unwrap(), encode("0 4"));

    let mut bytes = Vec::new();
    from.capture().await.unwrap().write_to(&mut bytes).unwrap();
    to.restore_from(&mut snapshot(2, &bytes)).await.unwrap();
    for store in [&mut from, &mut to] {
        assert_err!(apply(store, "DELETE FROM done WHERE id = 1").await, Error::Rejected(_));
        let indexed = "SELECT id FROM done INDEXED BY by_day WHERE julianday(at) IS NULL";
        assert_eq!(apply(store, indexed).await.unwrap(), encode("1 2"));
    }
}

#[simulated]
async fn next_wake_can_neither_write_nor_read_the_clock() {
    for (sql, part) in [("DELETE FROM jobs", "must only read"), ("SELECT date()", "next_wake")] {
        let dir = tempfile::tempdir().unwrap();
        let mut store = sqlite::open_migrated(dir.path(), Jobs).unwrap();
        let script = format!("INSERT INTO jobs(due) VALUES(1); INSERT INTO hooks VALUES('{sql}')");
        assert_contains(assert_err!(apply(&mut store, &script).await, Error::Fatal(_)), &[part]);
        drop(store);
        assert_eq!(sqlite::open(dir.path(), Jobs).unwrap().applied(), Some(0));
    }
}

/// Adds a column to a table with a row. SQLite does not compute it for that row, but a restore does.
struct Adding<const N: usize>;

impl<const N: usize> StateMachine for Adding<N> {
    type Command = ();
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[
        (1, "CREATE TABLE t(a); INSERT INTO t VALUES('now')"),
        (
            2,
            [
                "ALTER TABLE t ADD COLUMN b AS (json_extract(a, '$.b'))",
                "ALTER TABLE t ADD COLUMN b AS (date(a))",
                "ALTER TABLE t ADD COLUMN b AS (upper(a))",
            ][N],
        ),
    ];

    fn apply(&self, _: &Transaction, (): (), _: &Context) -> Result<()> {
        Ok(())
    }
}

#[test]
fn a_virtual_column_that_cannot_be_computed_fails_its_migration_or_import() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name| dir.path().join(name);
    assert_fails(sqlite::open_migrated(path("json"), Adding::<0>), "column b of t");
    assert_fails(sqlite::open_migrated(path("date"), Adding::<1>), "column b of t");
    sqlite::open_migrated(path("upper"), Adding::<2>).unwrap();

    let existing = rusqlite::Connection::open(path("app.db")).unwrap();
    Adding::<0>::MIGRATIONS.iter().for_each(|(_, sql)| existing.execute_batch(sql).unwrap());
    assert_fails(sqlite::import::<Adding<0>>(path("app.db"), 2, path("backup")), "column b of t");
}
