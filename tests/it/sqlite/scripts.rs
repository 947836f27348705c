//! Migrations as tools write them.

use std::time::UNIX_EPOCH;

use raftline::typed::{Codec, MessagePack};
use raftline::{Command, Context, Result, Store, sqlite};

use super::{BARE, Program, RELEASED, Replica, TIMERS, TOOLS, assert_refused, encode, outside};
use crate::support::assert_fails;

pub(super) const OF_TOOLS: &[(u32, &str)] = &[
    (1, "\u{feff}-- Reformatted; it has run.\r\ncreate table timers (\r\n due integer primary key);\n"),
    // `.schema`
    (
        2,
        "CREATE TABLE users(id INTEGER PRIMARY KEY AUTOINCREMENT, name);
         CREATE TABLE sqlite_sequence(name,seq);
         CREATE TABLE sqlite_stat1(tbl,idx,stat);
         CREATE VIRTUAL TABLE notes USING fts5(body) /* notes(body) */;
         CREATE TABLE IF NOT EXISTS 'notes_data'(id INTEGER PRIMARY KEY, block BLOB);
         CREATE VIRTUAL TABLE terms USING fts5vocab(notes, row);
         CREATE TABLE posts(user REFERENCES users ON DELETE CASCADE, [a;b] DEFAULT 'x;\r\n''--');
         CREATE TRIGGER t AFTER INSERT ON posts BEGIN
             SELECT CASE WHEN 1 THEN 1 END; INSERT INTO notes VALUES('w' || new.user);
         END;
         CREATE TABLE IF NOT EXISTS 'boxes_node'(nodeno INTEGER PRIMARY KEY,data);
         CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);",
    ),
    // `.dump`
    (
        3,
        "PRAGMA foreign_keys=OFF; BEGIN TRANSACTION;
         INSERT INTO posts(user) VALUES(1), (2); INSERT INTO users VALUES(1, 'a'), (2, 'b');
         PRAGMA writable_schema=ON;
         INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)
             VALUES('table','old','old',0,'CREATE VIRTUAL TABLE old USING fts3(body)');
         CREATE TABLE IF NOT EXISTS 'old_content'(docid INTEGER PRIMARY KEY, 'c0body');
         INSERT INTO old_content VALUES(1,'hi');
         CREATE TABLE IF NOT EXISTS 'old_segments'(blockid INTEGER PRIMARY KEY, block BLOB);
         CREATE TABLE IF NOT EXISTS 'old_segdir'(level INTEGER,idx INTEGER,start_block INTEGER,
             leaves_end_block INTEGER,end_block INTEGER,root BLOB,PRIMARY KEY(level, idx));
         INSERT INTO old_segdir VALUES(0,0,0,0,'0 8',X'0002686903010200');
         ANALYZE sqlite_schema; INSERT INTO sqlite_stat1 VALUES('users',NULL,'2');
         DELETE FROM sqlite_sequence; PRAGMA writable_schema=OFF; COMMIT;",
    ),
    // A rebuild keeps the posts, and a delete with foreign keys on cascades.
    (
        4,
        "PRAGMA journal_mode = DELETE; PRAGMA main.user_version = 9; PRAGMA foreign_keys = ON;
         PRAGMA defer_foreign_keys=ON; PRAGMA legacy_alter_table(1);--> statement-breakpoint
         CREATE TABLE `new`(id INTEGER PRIMARY KEY AUTOINCREMENT, name NOT NULL);
         INSERT INTO new SELECT * FROM users; DROP TABLE users; ALTER TABLE new RENAME TO users;
         PRAGMA foreign_keys = OFF; BEGIN; PRAGMA foreign_keys = ON; REPLACE INTO users VALUES(1, 'a');
         COMMIT; PRAGMA foreign_keys = ON; DROP TABLE IF EXISTS large;
         CREATE TEMP TABLE timers(id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO timers VALUES(2);
         DELETE FROM users WHERE id IN timers; PRAGMA foreign_key_check; VACUUM; END",
    ),
];

/// Applies one entry: the migrations that any program may have proposed, and then `script`.
async fn migrate<const V: u8>(
    replica: &mut Replica<V>,
    migrations: &[(u32, &str)],
    script: &str,
) -> Result<String> {
    let list = MessagePack::encode(&migrations).unwrap();
    let data = [[b"\xc1\x00raftline.database:".as_slice(), &list].concat(), encode(script)];
    replica.index += 1;
    let context = Context::new(replica.index, UNIX_EPOCH).with_protocol(replica.protocol);
    let commands = data.each_ref().map(|data| Command::new(data, context));
    let replies = replica.store.apply_commands(&commands).await.into_iter();
    Ok(MessagePack::decode(&replies.collect::<Result<Vec<_>>>()?[1]).unwrap())
}

const CONTENTS: &str = "SELECT * FROM posts; SELECT term FROM terms; SELECT * FROM sqlite_sequence; \
    SELECT * FROM old WHERE old MATCH 'hi'; SAVEPOINT s; SELECT name FROM users => ROLLBACK TO s";
const EXPECTED: &str = r"1 x;\n\'-- w1 w2 users 2 hi a";

#[simulated]
async fn the_files_of_tools_run_unedited() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(Replica::<TOOLS>::open(dir.path()).await.apply(CONTENTS).await.unwrap(), EXPECTED);
}

#[simulated]
async fn r53_a_migration_leaves_nothing_in_the_connection_of_the_next_command() {
    let dir = tempfile::tempdir().unwrap();
    // The migration frees most of a file of 0.3.0, which is then rewritten.
    let old = "PRAGMA auto_vacuum = NONE; VACUUM; CREATE TABLE large AS SELECT zeroblob(2e6)";
    drop(Replica::with(dir.path(), old).await);
    let mut replica = Replica::<TOOLS>::of(sqlite::open(dir.path(), Program).unwrap()).await;
    // A text in the log keeps its CRLF, as release 0.4 has proposed it.
    let expected = EXPECTED.replace(r"\n", r"\r\n");
    assert_eq!(migrate(&mut replica, OF_TOOLS, CONTENTS).await.unwrap(), expected);
    assert_refused(&replica.apply("INSERT INTO posts(user) VALUES(7)").await, "FOREIGN KEY");
}

#[simulated]
async fn r53_a_migration_that_an_older_version_refused_stays_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<BARE>::open(dir.path()).await;
    replica.protocol = RELEASED;
    for sql in ["BEGIN; COMMIT", "PRAGMA foreign_keys = OFF", "CREATE TEMP TABLE t(a)"] {
        assert_refused(
            &migrate(&mut replica, &[TIMERS, (2, sql)], "SELECT 1").await,
            "not allowed",
        );
    }
    assert_refused(&migrate(&mut replica, &OF_TOOLS[..1], "SELECT 1").await, "differ");
}

#[simulated]
async fn a_failed_migration_names_its_line_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<BARE>::open(dir.path()).await;
    let before = replica.digest().await;
    let long = format!("INSERT INTO t VALUES\n{}\n(,)", "(1),".repeat(10_000));
    let unclosed = format!("SELECT '{}", "é".repeat(10_000));
    for (sql, part) in [
        (long.as_str(), "near \",\": syntax error"),
        (&unclosed, "line 2: unrecognized token"),
        ("\n\nSELEC 1", "line 4: near"),
        ("COMMIT;\nINSERT INTO t VALUES(1), (1)", "line 3: UNIQUE"),
        ("INSERT OR ROLLBACK INTO t VALUES(1), (1)", "line 2: UNIQUE"),
        ("BEGIN DROP TABLE t", "syntax error"),
        ("PRAGMA foreign_keys = ON DROP TABLE t", "line 2"),
        ("ROLLBACK", "line 2"),
        ("ATTACH '' AS other", "attached"),
        ("PRAGMA writable_schema = ON; DELETE FROM sqlite_master", "may not be modified"),
        ("CREATE TABLE c(a REFERENCES t(a)); INSERT INTO c VALUES(1)", "FOREIGN KEY"),
        ("CREATE TABLE copy AS SELECT a, a, a, a, a, a FROM t", "at random"),
        ("INSERT INTO t VALUES('now'); CREATE INDEX i ON t(date(a))", "non-deterministic"),
    ] {
        let sql = format!("CREATE TABLE t(a UNIQUE);\n{sql}");
        let refused = migrate(&mut replica, &[TIMERS, (2, &sql)], "SELECT 1").await;
        assert_refused(&refused, part);
        assert!(refused.unwrap_err().to_string().len() < 1000);
    }
    assert_eq!(replica.digest().await, before);
}

#[simulated]
async fn a_pending_migration_is_tried_on_the_real_schema_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    drop(Replica::with(dir.path(), "CREATE TABLE posts(a)").await);
    assert_fails(sqlite::open(dir.path(), Program::<TOOLS>), "migration 2 would fail: line 7");
    outside(dir.path()).execute_batch("DROP TABLE posts").unwrap();
    sqlite::open(dir.path(), Program::<TOOLS>).unwrap();
}

#[simulated]
async fn r54_a_program_that_lacks_a_function_of_a_newer_migration_does_not_refuse_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut replica = Replica::<BARE>::open(dir.path()).await;
    let newer = migrate(&mut replica, &[TIMERS, (2, "SELECT newer()")], "SELECT 1").await;
    assert_fails(newer, "run version 2");
}
