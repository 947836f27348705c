//! What a command may do, and what a refused one leaves behind.

use raftline::{Error, sqlite};

use super::{BARE, RELEASED, Replica, assert_refused};

#[simulated]
async fn a_refused_command_rolls_back_alone_however_entries_are_batched() {
    let add = |name: &str| format!("INSERT INTO items(name) VALUES('{name}') RETURNING id");
    let after = |sql: &str| format!("INSERT INTO texts VALUES('undone'); {sql}");
    let duplicate = "INSERT OR ROLLBACK INTO items(name) VALUES('a')";
    let steps = [
        (add("a"), Ok("1")),
        (after(&add("a")), Err("UNIQUE")),
        ("INSERT INTO texts VALUES('kept')".to_owned(), Ok("")),
        ("SELECT last_insert_rowid(), changes()".to_owned(), Ok("0 0")),
        (after(duplicate), Err("UNIQUE")),
        (add("b"), Ok("2")),
        (after(&add("forbidden")), Err("forbidden name")),
        // The second statement runs outside of any transaction.
        (format!("try {duplicate}; try INSERT INTO days VALUES(1)"), Err("UNIQUE")),
        (format!("try {duplicate}; SAVEPOINT mine; INSERT INTO days VALUES(1)"), Err("UNIQUE")),
        (after("INSERT INTO parts VALUES(3)"), Err("FOREIGN KEY")),
        (format!("INSERT INTO parts VALUES(3); {}", add("c")), Ok("3")),
        (after("SELECT json('{')"), Err("malformed JSON")),
        (after("SELECT nothing FROM"), Err("syntax error")),
        ("SELECT last_insert_rowid(), changes()".to_owned(), Ok("0 0")),
    ];
    let scripts: Vec<_> = steps.iter().map(|(script, _)| script.as_str()).collect();
    let mut digests = Vec::new();
    for size in [1, 3, steps.len()] {
        let dir = tempfile::tempdir().unwrap();
        let mut replica = Replica::<1>::open(dir.path()).await;
        for (scripts, steps) in scripts.chunks(size).zip(steps.chunks(size)) {
            for (reply, (script, expected)) in replica.batch(scripts).await.into_iter().zip(steps) {
                match expected {
                    Ok(rows) => assert_eq!(reply.unwrap(), *rows, "{script}"),
                    Err(part) => assert_refused(&reply, part),
                }
            }
        }
        let all =
            "SELECT * FROM audit; SELECT * FROM texts; SELECT * FROM parts; SELECT * FROM days";
        assert_eq!(replica.read(all).await, "a b c kept 3");
        digests.push(replica.digest().await);
    }
    assert_eq!(digests, [digests[0]; 3]);
}

#[simulated]
async fn time_and_random_numbers_are_agreed() {
    let dir = tempfile::tempdir().unwrap();
    let mut a = Replica::<1>::open(&dir.path().join("a")).await;
    let mut b = Replica::<1>::open(&dir.path().join("b")).await;
    let random = "INSERT INTO stamps DEFAULT VALUES RETURNING n; SELECT random(), randomblob(2)";
    let first = a.apply(random).await.unwrap();
    assert_eq!(first, b.apply(random).await.unwrap());
    assert_ne!(first, a.apply(random).await.unwrap());
    // Stored states depend on these numbers.
    assert_eq!(first, "6083480812485006945 -2007560553944164493 [71, 183]");
    for (sql, expected) in [
        ("at, secs FROM stamps LIMIT 1", "2001-09-09 01:46:40 1000000000"),
        (
            "CURRENT_DATE, CURRENT_TIME, date(), time('NOW')",
            "2001-09-09 01:46:40 2001-09-09 01:46:40",
        ),
        ("unixepoch('subsec'), strftime('%f')", "1000000000.25 40.250"),
        ("datetime(CAST('now' AS BLOB), '+1 day')", "2001-09-10 01:46:40"),
        ("timediff('2001-09-10', 'now')", "+0000-00-00 22:13:19.750"),
        ("date(86400, 'unixepoch'), date('never'), date(NULL)", "1970-01-02 null null"),
        ("time('now', 'LocalTime', '+1 hour'), time('12:00', 'utc')", "02:46:40 12:00:00"),
        ("julianday('now', 'start of day')", "2452161.5"),
        ("julianday(CURRENT_DATE)", "2452161.5"),
    ] {
        // SQLite has these two from 3.43 on.
        if rusqlite::version_number() < 3_043_000
            && (sql.contains("subsec") || sql.contains("diff"))
        {
            continue;
        }
        assert_eq!(a.apply(&format!("SELECT {sql}")).await.unwrap(), expected, "{sql}");
    }
}

#[simulated]
async fn sql_that_cannot_be_replicated_is_refused_even_if_its_error_is_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<1>::open(dir.path()).await;
    let before = replica.digest().await;
    for (sql, part) in [
        ("COMMIT", "SAVEPOINT"),
        ("RELEASE raftline_command", "reserved"),
        ("ATTACH ':memory:' AS other", "attached"),
        ("CREATE TEMP TABLE t(a)", "temporary"),
        ("CREATE TABLE t(a)", "migration"),
        ("PRAGMA reverse_unordered_selects = ON", "PRAGMA"),
        ("INSERT INTO days SELECT * FROM pragma_page_count", "PRAGMA"),
        ("ANALYZE", "sqlite_stat1"),
        ("DELETE FROM RAFTLINE_RECORDS", "reserved"),
        ("SELECT count(*) FROM raftline_mark", "reserved"),
        ("SELECT rootpage FROM sqlite_master", "differs"),
        ("INSERT INTO days SELECT count(*) FROM dbstat", "differs"),
        ("INSERT INTO days SELECT sqlite_version()", "differs"),
        ("INSERT INTO days SELECT total_changes()", "differs"),
        ("INSERT INTO days VALUES('now')", "index"),
        ("INSERT INTO days(rowid) VALUES(9223372036854775807)", "largest"),
    ] {
        let script = format!("INSERT INTO audit VALUES(1); try {sql}");
        assert_refused(&replica.apply(&script).await, part);
    }
    assert_refused(&replica.apply("DELETE FROM texts_data").await, "may not be modified");
    assert_eq!(replica.digest().await, before);
    let own = "SAVEPOINT mine; INSERT INTO audit VALUES(1); ROLLBACK TO mine; SELECT * FROM audit";
    assert_eq!(replica.apply(own).await.unwrap(), "");
}

#[simulated]
async fn a_due_wake_runs_before_the_next_command() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<1>::open(dir.path()).await;
    let scripts = ["INSERT INTO timers VALUES(5), (2000000000)", "SELECT * FROM timers"];
    assert_eq!(replica.batch(&scripts).await.remove(1).unwrap(), "2000000000");
}

#[simulated]
async fn a_full_disk_stops_the_node_even_if_its_error_is_ignored() {
    struct Small;
    impl sqlite::StateMachine for Small {
        type Command = ();
        type Reply = bool;
        const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE t(a)")];

        fn apply(
            &self,
            tx: &sqlite::Transaction,
            (): (),
            _: &raftline::Context,
        ) -> raftline::Result<bool> {
            Ok(tx.execute("INSERT INTO t VALUES(zeroblob(1000000))", []).is_ok())
        }

        fn extend(connection: &rusqlite::Connection) -> rusqlite::Result<()> {
            connection.query_row("PRAGMA max_page_count = 20", [], |_| Ok(()))
        }
    }
    use raftline::Store as _;
    let dir = tempfile::tempdir().unwrap();
    let mut store = sqlite::open_migrated(dir.path(), Small).unwrap();
    let context = raftline::Context::new(1, std::time::UNIX_EPOCH);
    let reply = store.apply_commands(&[raftline::Command::new(&[0xc0], context)]).await.remove(0);
    assert!(matches!(&reply, Err(Error::Fatal(e)) if e.to_string().contains("full")), "{reply:?}");
}

#[simulated]
async fn r53_an_entry_of_an_older_version_is_refused_as_it_was_then() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<1>::open(dir.path()).await;
    for (sql, part) in [
        ("SELECT datetime(0, 'localtime')", "time zone"),
        ("SELECT julianday('now')", "index"),
        ("PRAGMA encoding", "PRAGMA"),
    ] {
        replica.protocol = RELEASED;
        assert_refused(&replica.apply(sql).await, part);
        replica.protocol = RELEASED + 1;
        replica.apply(sql).await.unwrap();
    }
    assert_eq!(replica.apply("PRAGMA data_version").await.unwrap(), "");
}

#[simulated]
async fn the_current_time_is_refused_only_where_it_would_be_indexed() {
    for options in ["", "WITHOUT ROWID"] {
        let dir = tempfile::tempdir().unwrap();
        let schema = format!(
            "CREATE TABLE t(id PRIMARY KEY, at DEFAULT (datetime('now')), by DEFAULT '+0 days',
                 due, day AS (date(trim(due))) STORED) {options};
             CREATE INDEX i ON t(datetime(at, by));
             CREATE INDEX j ON t(time(due ->> 0)) WHERE json_valid(due)"
        );
        let mut replica = Replica::with(dir.path(), &schema).await;
        let insert = "INSERT INTO t(id, due) VALUES(1, date('now')) RETURNING at, day";
        assert_eq!(replica.apply(insert).await.unwrap(), "2001-09-09 01:46:40 2001-09-09");
        for change in ["at = 'now'", "by = 'localtime'", "due = ' now'"] {
            let refused = replica.apply(&format!("UPDATE t SET {change}")).await;
            assert_refused(&refused, "non-deterministic");
        }
        // The expression of the partial index fails on the first row.
        let second = "INSERT INTO t(id, due) VALUES(2, json_array('now'))";
        assert_refused(&replica.apply(second).await, "non-deterministic use of time()");
    }
}

#[simulated]
async fn r53_the_merges_of_fts4_do_not_depend_on_the_batch() {
    let schema = "CREATE VIRTUAL TABLE t USING fts4; INSERT INTO t(t) VALUES('automerge=2')";
    let mut digests = Vec::new();
    for size in [1, 150] {
        let dir = tempfile::tempdir().unwrap();
        let mut replica = Replica::with(dir.path(), schema).await;
        for batch in ["INSERT INTO t VALUES('a page')"; 150].chunks(size) {
            assert!(replica.batch(batch).await.iter().all(Result::is_ok));
        }
        digests.push(replica.digest().await);
    }
    assert_eq!(digests[0], digests[1]);
}

/// Only older versions of SQLite can fail this, as in `.ci/sqlite-versions`.
#[simulated]
async fn a_command_that_succeeds_after_a_large_rollback_survives_a_crash() {
    let [dir, crashed] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let schema = "CREATE TABLE first(a); CREATE TABLE t(a); CREATE TABLE big(a)";
    let mut replica = Replica::with(dir.path(), schema).await;
    // The view prevents a checkpoint.
    let _view = raftline::Store::capture(&replica.store).await.unwrap();
    // Each blob exceeds the cache, so the page of `t` is written to the WAL twice.
    let spill = "INSERT INTO t VALUES(1); INSERT INTO big VALUES(zeroblob(17000000))";
    let script = format!(
        "SAVEPOINT s; INSERT INTO first VALUES(1); {spill}; {spill}; ROLLBACK TO s; \
         INSERT INTO t VALUES(2)"
    );
    replica.apply(&script).await.unwrap();
    for file in ["state.db", "state.db-wal"] {
        std::fs::copy(dir.path().join(file), crashed.path().join(file)).unwrap();
    }
    let recovered = Replica::<BARE>::open(crashed.path()).await;
    assert_eq!(recovered.read("SELECT * FROM t").await, "2");
}
