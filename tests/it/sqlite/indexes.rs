//! A restore and an import build and check indexes by sorting.

use std::path::Path;

use raftline::sqlite;

use super::{BARE, Program, Replica, TIMERS, outside};
use crate::support::assert_fails;

/// Each table has the columns `a`, `b` and `c`, and keeps its rows or its keys in another way.
const TABLES: &[&str] = &[
    "(a TEXT PRIMARY KEY, b UNIQUE, c REAL)",
    "(id INTEGER PRIMARY KEY AUTOINCREMENT, a UNIQUE ON CONFLICT IGNORE, b NOT NULL, c DOUBLE)",
    "(c INTEGER PRIMARY KEY DESC, a, b TEXT)",
    "(a, b, c INTEGER, PRIMARY KEY(c DESC))",
    "(a ANY UNIQUE, b ANY, c REAL) STRICT",
    "(v AS (a || 'v') UNIQUE, a, s AS (b || 's') STORED UNIQUE, rowid, b, c)",
    "(b UNIQUE, c REAL, a, PRIMARY KEY(a COLLATE NOCASE DESC, c)) WITHOUT ROWID",
    "(a UNIQUE, b, c, PRIMARY KEY(a)) WITHOUT ROWID",
    "(a, b, c, PRIMARY KEY(a, a COLLATE NOCASE), UNIQUE(b, a)) WITHOUT ROWID",
    "(c, b, a INTEGER COLLATE NOCASE PRIMARY KEY) WITHOUT ROWID",
    "(v AS (b || 'v'), s AS (a || 's') STORED UNIQUE, b, a PRIMARY KEY, c) WITHOUT ROWID",
];

/// The tables, each with three further indexes, and with keys in random order.
fn schema() -> String {
    let table = |(n, columns)| {
        format!(
            "CREATE TABLE t{n}{columns}; CREATE INDEX plain{n} ON t{n}(b DESC, c);
             CREATE INDEX computed{n} ON t{n}(lower(a)); CREATE INDEX part{n} ON t{n}(a) WHERE c > 9;
             WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300)
             INSERT INTO t{n}(a, b, c) SELECT
                 printf('%s%0200d', iif(i % 2, 'k', 'K'), i * 7919 % 307), '0' || i, i FROM n;"
        )
    };
    TABLES.iter().enumerate().map(table).collect()
}

fn number(dir: &Path, sql: &str) -> u32 {
    outside(dir).query_row(sql, [], |row| row.get(0)).unwrap()
}

fn used_pages(dir: &Path) -> u32 {
    number(dir, "PRAGMA page_count") - number(dir, "PRAGMA freelist_count")
}

/// SQLite stores this text as a float, but would store that float as an integer.
#[simulated]
async fn a_restore_converts_no_value_by_the_affinity_of_its_column() {
    const VALUES: &str = "SELECT typeof(a), quote(a), typeof(b), quote(b) FROM t";
    for columns in ["(a INTEGER, b NUMERIC)", "(a INTEGER UNIQUE, b DECIMAL)", "(a INT, b REAL)"] {
        let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut source = Replica::with(from.path(), &format!("CREATE TABLE t{columns}")).await;
        let insert = "INSERT INTO t VALUES('-9223372036854775809', '-9223372036854775809')";
        source.apply(insert).await.unwrap();

        let mut target = Replica::<BARE>::open(to.path()).await;
        target.restore(5, &source.snapshot().await).await.unwrap();
        assert_eq!(target.read(VALUES).await, source.read(VALUES).await, "{columns}");
    }
}

#[simulated]
async fn a_restore_keeps_the_schema_and_the_rows_and_sorts_each_index() {
    const SCHEMA: &str = "SELECT type, name, tbl_name, sql FROM sqlite_master ORDER BY rowid";
    let [from, to] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut source = Replica::with(from.path(), &schema()).await;
    source.apply("DELETE FROM t1 WHERE id = 300").await.unwrap();
    let snapshot = source.snapshot().await;

    // The second restore replaces tables, and reuses their pages.
    let mut target = Replica::<BARE>::open(to.path()).await;
    for index in [5, 6] {
        target.restore(index, &snapshot).await.unwrap();
        assert_eq!(target.read("PRAGMA integrity_check").await, "ok");
        assert_eq!(target.read(SCHEMA).await, source.read(SCHEMA).await);
        assert!(target.snapshot().await == snapshot);
        assert_eq!(target.digest().await, source.digest().await);
    }
    let insert = "INSERT INTO t1(a, b) VALUES(1, 1) RETURNING id";
    assert_eq!(target.apply(insert).await.unwrap(), "301");
    assert_fails(target.apply("INSERT INTO t0(a, b) VALUES('new', '07')").await, "UNIQUE");

    // An index that is built from sorted keys has full pages, so building it again frees none.
    target.restore(9, &snapshot).await.unwrap();
    let restored = used_pages(to.path());
    let db = outside(to.path());
    let mut select = db.prepare("SELECT name FROM sqlite_master WHERE type = 'index'").unwrap();
    let names = select.query_map([], |row| row.get(0)).unwrap();
    for name in names.collect::<Result<Vec<String>, _>>().unwrap() {
        db.execute_batch(&format!("REINDEX {name}")).unwrap();
    }
    assert_eq!(used_pages(to.path()), restored);
}

fn import(scripts: &[&str]) -> raftline::Result<()> {
    let dir = tempfile::tempdir().unwrap();
    for script in [TIMERS.1].iter().chain(scripts) {
        outside(dir.path()).execute_batch(script).unwrap();
    }
    sqlite::import::<Program<BARE>>(dir.path().join("state.db"), 1, dir.path().join("backup"))
}

#[test]
fn an_import_takes_each_kind_of_index() {
    import(&[&schema()]).unwrap();
}

#[test]
fn an_import_refuses_a_table_that_differs_from_its_index() {
    // The index misses the change, because it is partial meanwhile.
    let define = |end| {
        format!(
            "PRAGMA writable_schema = ON;
             UPDATE sqlite_master SET sql = 'CREATE INDEX i ON t(a, b){end}' WHERE name = 'i'"
        )
    };
    for options in ["", "WITHOUT ROWID"] {
        let table = format!(
            "CREATE TABLE t(a INTEGER PRIMARY KEY, b, c) {options}; CREATE INDEX i ON t(a, b);
             INSERT INTO t VALUES(1, 1, 1), (2, 2, 2)"
        );
        for change in ["DELETE FROM t WHERE a = 1", "UPDATE t SET b = 3 WHERE a = 1"] {
            let result = import(&[&table, &define(" WHERE b < 0"), change, &define("")]);
            assert_fails(result, "integrity_check");
        }
    }
}
