//! The checks of a migration, and that of the touched tables against that of all tables.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::UNIX_EPOCH;

use super::*;
use crate::base::protocol::{AGREED_CONSTRAINTS, LOCAL_CHECKS};
use crate::base::rng::{Rng, seed_count};
use crate::error::Result;
use crate::state::sqlite::batch::Batch;
use crate::state::sqlite::guard::{Call, Guard, Mode};
use crate::state::sqlite::machine::Machine;
use crate::state::sqlite::script::{self, Drops, Rows};
use crate::state::sqlite::writer::Writer;
use crate::state::sqlite::{StateMachine, Transaction, errors, migrate, open_writer};
use crate::store::Context;

/// Each word in capitals that is listed here is replaced by one of its choices. `T` and `U` keep
/// theirs throughout a statement of [`STATEMENTS`].
const CHOICES: &[(&str, &[&str])] = &[
    ("TABLE_NAME", &["a", "b", "c", "d", "A", "\"b\"", "[C]"]),
    ("PARENT", &["a", "b", "c", "D", "'a'", "f_content"]),
    ("COLUMN_NAME", &["id", "k", "r", "x"]),
    ("VALUE", &["1", "1", "2", "2", "3", "'1'", "1.0", "'p'", "'P'", "NULL", "NULL"]),
    ("TYPE", &["", "", "INTEGER", "TEXT", "REAL", "TEXT COLLATE NOCASE"]),
    ("KEY_KIND", &["", "UNIQUE", "UNIQUE", "UNIQUE ON CONFLICT REPLACE"]),
    ("TARGET", &["", "", "(id)", "(k)", "(k)", "(x)"]),
    ("ACTION", &["", "", "ON DELETE CASCADE", "ON DELETE SET DEFAULT", "ON UPDATE CASCADE"]),
    ("CONFLICT", &["OR IGNORE", "OR IGNORE", "OR IGNORE", "OR REPLACE"]),
    ("OPTIONS", &["", "", "WITHOUT ROWID"]),
    ("SWITCH", &["ON", "OFF"]),
    ("EVENT", &["INSERT", "DELETE"]),
    ("OBJECT", &["o1", "o2", "o3"]),
];

const CREATE: &str = "CREATE TABLE IF NOT EXISTS T ( id TYPE PRIMARY KEY , k TYPE KEY_KIND , \
    r TYPE DEFAULT VALUE REFERENCES PARENT TARGET ACTION ) OPTIONS";
const INSERT: &str = "INSERT CONFLICT INTO T ( id , k , r ) VALUES ( VALUE , VALUE , VALUE )";

const STATEMENTS: &[&str] = &[
    CREATE,
    CREATE,
    CREATE,
    INSERT,
    INSERT,
    INSERT,
    "CREATE TABLE T ( id TYPE , k TYPE , r TYPE , PRIMARY KEY ( k COLLATE NOCASE , id ) , \
        FOREIGN KEY ( r , id ) REFERENCES PARENT )",
    "CREATE TABLE T AS SELECT * FROM U",
    "CREATE VIEW T AS SELECT 1 AS id , 1 AS k",
    "DROP VIEW T",
    "CREATE VIRTUAL TABLE f USING fts5 ( body ) ; INSERT INTO f VALUES ( 'one' ) , ( 'two' )",
    "INSERT OR REPLACE INTO f ( rowid , body ) VALUES ( 3 , 'three' )",
    "DELETE FROM f",
    "DROP TABLE f",
    "ALTER TABLE f RENAME TO g ; DELETE FROM g ; ALTER TABLE g RENAME TO f",
    "INSERT INTO T ( id , k ) VALUES ( VALUE , VALUE ) ON CONFLICT DO UPDATE SET k = VALUE",
    "INSERT INTO T ( id , k ) VALUES ( VALUE , VALUE )",
    "INSERT INTO T ( id ) VALUES ( 9223372036854775807 )",
    "UPDATE CONFLICT T SET COLUMN_NAME = VALUE",
    "DELETE FROM T WHERE COLUMN_NAME = VALUE",
    "DELETE FROM T",
    "DROP TABLE T",
    "ALTER TABLE T RENAME TO U",
    "ALTER TABLE main . T RENAME TO t ; ALTER TABLE U RENAME TO T ; ALTER TABLE t RENAME TO U",
    "CREATE TABLE t ( id TYPE PRIMARY KEY , k TYPE KEY_KIND , r REFERENCES PARENT TARGET ) ; \
        INSERT INTO t SELECT id , k , r FROM T ; DROP TABLE T ; ALTER TABLE t RENAME TO T",
    "ALTER TABLE T RENAME COLUMN COLUMN_NAME TO COLUMN_NAME",
    "ALTER TABLE T DROP COLUMN COLUMN_NAME",
    "ALTER TABLE T ADD COLUMN x TYPE DEFAULT VALUE",
    "ALTER TABLE T ADD COLUMN COLUMN_NAME DEFAULT VALUE REFERENCES PARENT TARGET",
    "ALTER TABLE T ADD COLUMN x AS ( json ( k ) ) REFERENCES PARENT TARGET",
    "ALTER TABLE T ADD rowid ; ALTER TABLE T ADD oid ; ALTER TABLE T ADD _rowid_",
    "CREATE UNIQUE INDEX OBJECT ON T ( COLUMN_NAME )",
    "DROP INDEX IF EXISTS OBJECT",
    "CREATE TRIGGER OBJECT AFTER EVENT ON T BEGIN DELETE FROM U WHERE k = VALUE ; END",
    "CREATE TRIGGER OBJECT AFTER EVENT ON T BEGIN \
        INSERT CONFLICT INTO U ( id , k , r ) VALUES ( VALUE , VALUE , VALUE ) ; END",
    "DROP TRIGGER IF EXISTS OBJECT",
    "PRAGMA legacy_alter_table = ON ; ALTER TABLE T RENAME TO U",
    "PRAGMA foreign_keys = SWITCH ; DELETE FROM T",
    "PRAGMA foreign_keys = ON ; DROP TABLE T",
];

fn expand(template: &str, rng: &mut Rng) -> String {
    let mut choose = |word| match CHOICES.iter().find(|(name, _)| *name == word) {
        Some((_, choices)) => rng.pick(choices),
        None => word,
    };
    let [first, second] = ["TABLE_NAME"; 2].map(&mut choose);
    let words = template.split_whitespace().map(|word| match word {
        "T" => first,
        "U" => second,
        _ => choose(word),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// A database on which both checks run.
struct Subject {
    db: Connection,
    guard: Guard,
    touched: Verifier,
}

impl Subject {
    fn new() -> Self {
        let mut db = Connection::open_in_memory().unwrap();
        db.execute_batch("PRAGMA foreign_keys = OFF; BEGIN").unwrap();
        let guard = Guard::install(&mut db).unwrap();
        Self { touched: Verifier::of_touched_tables(&db).unwrap(), db, guard }
    }

    /// Returns the verdict of the check of all tables, and then that of the touched ones. None if
    /// the migration itself has failed. Only a migration that has passed stays.
    fn migrate(&mut self, sql: &str) -> Option<[Result<(), String>; 2]> {
        let Self { db, guard, touched } = self;
        let mut all = Verifier::of_all_tables(db, Rules::Current).unwrap();
        db.execute_batch("SAVEPOINT migration").unwrap();

        let mut call = Call { mode: Mode::Migration, rules: Rules::Current, ..Call::default() };
        call.writes = Some(Writes::default());
        let rows = Rows::Change(Drops::Cascade);
        let run = || guard.restrict(call, || script::run(db, guard, sql, rows));
        let ((result, call), _) = errors::watching(Rules::Current, run);
        let verdicts = result.ok().map(|()| {
            [all.check(db, sql, Writes::default()), touched.check(db, sql, call.writes.unwrap())]
                .map(|verdict| verdict.map(drop).map_err(|error| error.to_string()))
        });

        if verdicts != Some([Ok(()), Ok(())]) {
            db.execute_batch("ROLLBACK TO migration").unwrap();
            script::clean_up(db).unwrap();
            *touched = Verifier::of_touched_tables(db).unwrap();
        }
        db.execute_batch("RELEASE migration").unwrap();
        verdicts
    }
}

#[test]
fn random_migrations_get_the_verdict_of_the_check_of_all_tables() {
    let mut passed = 0;
    let mut refused = 0;
    for seed in 0..seed_count(20) {
        let rng = &mut Rng::new(seed);
        let mut subject = Subject::new();
        let mut history = String::new();
        for step in 0..250 {
            let templates = match step {
                0..10 => vec![CREATE],
                _ if step < 50 || rng.one_in(3) => vec![INSERT],
                _ => (0..=rng.below(2)).map(|_| rng.pick(STATEMENTS)).collect(),
            };
            let statements: Vec<_> = templates.iter().map(|sql| expand(sql, rng)).collect();
            let sql = statements.join("; ");

            let Some([all, touched]) = subject.migrate(&sql) else { continue };
            assert_eq!(touched, all, "seed {seed}: after\n{history}the migration {sql}");
            if all.is_ok() {
                passed += 1;
                history += &format!("{sql};\n");
            } else {
                refused += 1;
            }
        }
    }
    assert!(passed > refused && refused > passed / 20, "{passed} passed, {refused} refused");
}

#[test]
fn each_way_to_lose_a_parent_is_found() {
    const KEYS: &str =
        "CREATE TABLE p(id INTEGER PRIMARY KEY, k UNIQUE); INSERT INTO p VALUES(1, 1);
        CREATE TABLE c(r REFERENCES P); INSERT INTO c VALUES(1); CREATE TABLE t(a);";
    for (more, sql) in [
        ("", "INSERT INTO c VALUES(2)"),
        ("", "UPDATE p SET id = 2"),
        ("", "DELETE FROM p"),
        ("", "DROP TABLE p"),
        ("", "REPLACE INTO p VALUES(2, 1)"),
        ("", "PRAGMA legacy_alter_table = ON; ALTER TABLE main.p RENAME TO q"),
        (
            "CREATE TABLE q(k, next); CREATE UNIQUE INDEX i ON q(k); INSERT INTO q VALUES('A', 'a');
             CREATE TABLE d(r REFERENCES q(k)); INSERT INTO d VALUES('A')",
            "DROP INDEX i; ALTER TABLE q DROP COLUMN k; ALTER TABLE q RENAME next TO k;
             CREATE UNIQUE INDEX i ON q(k)",
        ),
        ("INSERT INTO t VALUES(1)", "ALTER TABLE t ADD r DEFAULT 2 REFERENCES p"),
        (
            "CREATE TRIGGER g AFTER INSERT ON t BEGIN REPLACE INTO p VALUES(2, 1); END",
            "INSERT INTO t VALUES(1)",
        ),
        (
            "CREATE TABLE q(id INTEGER PRIMARY KEY, k UNIQUE ON CONFLICT REPLACE);
             CREATE TABLE d(r REFERENCES q); INSERT INTO q VALUES(1, 1); INSERT INTO d VALUES(1)",
            "INSERT INTO q VALUES(2, 1)",
        ),
        (
            "CREATE TABLE d(r REFERENCES t(a)); INSERT INTO d VALUES(1)",
            "CREATE UNIQUE INDEX i ON t(a)",
        ),
        (
            "CREATE TABLE d(r REFERENCES p(key)); INSERT INTO d VALUES(2)",
            "ALTER TABLE p RENAME k TO key",
        ),
        (
            "CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES(1);
             CREATE TABLE d(r REFERENCES f_content); INSERT INTO d VALUES(1)",
            "PRAGMA legacy_alter_table = ON; ALTER TABLE f RENAME TO g",
        ),
        (
            "CREATE TABLE q(k TEXT PRIMARY KEY); INSERT INTO q VALUES('1');
             CREATE TABLE d(r REFERENCES q)",
            "INSERT INTO d VALUES(1), (1.0)",
        ),
        (
            "CREATE TABLE q(k COLLATE NOCASE, PRIMARY KEY(k COLLATE BINARY));
             INSERT INTO q VALUES('a'); CREATE TABLE d(r COLLATE NOCASE REFERENCES q)",
            "INSERT INTO d VALUES('a'), ('A')",
        ),
        (
            "CREATE TABLE q(k TEXT PRIMARY KEY); INSERT INTO q VALUES('01');
             CREATE TABLE d(r INTEGER REFERENCES q)",
            "INSERT INTO d VALUES(1)",
        ),
    ] {
        let mut subject = Subject::new();
        assert_eq!(subject.migrate(&[KEYS, more].concat()), Some([Ok(()), Ok(())]), "{more}");
        let [all, touched] = subject.migrate(sql).unwrap();
        assert_eq!(touched, all, "{sql}");
        let reason = all.expect_err(sql);
        assert!(reason.contains("has no parent") && reason.contains(NO_CASCADE), "{reason}");
    }
}

#[test]
fn an_orphan_of_an_import_does_not_name_the_pragma() {
    let Subject { db, .. } = Subject::new();
    db.execute_batch("CREATE TABLE orders(user REFERENCES users); INSERT INTO orders VALUES(1)")
        .unwrap();
    let reason = import(&db).unwrap_err().to_string();
    assert!(reason.ends_with("a row of orders has no parent in users"), "{reason}");
}

struct Shop;

impl StateMachine for Shop {
    type Command = ();
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[
        (
            1,
            "CREATE TABLE users(id INTEGER PRIMARY KEY, name); CREATE TABLE settings(value);
             CREATE TABLE orders(user REFERENCES users, day); CREATE INDEX d ON orders(date(day))",
        ),
        (2, "ALTER TABLE users ADD email; ALTER TABLE orders ADD note"),
        (3, "CREATE UNIQUE INDEX one ON users(email); CREATE INDEX by_user ON orders(user)"),
        (4, "ALTER TABLE users RENAME name TO title; ALTER TABLE orders RENAME note TO text"),
        (5, "INSERT INTO users(id) VALUES(1); CREATE TABLE carts(user REFERENCES users)"),
        (6, "DELETE FROM settings; DROP TABLE carts; DROP INDEX one"),
        (7, "DELETE FROM users"),
    ];

    fn apply(&self, _: &Transaction<'_>, (): (), _: &Context) -> Result<()> {
        Ok(())
    }
}

/// Applies the migrations up to `version`, in an entry of `protocol`.
fn run<M: StateMachine>(writer: &mut Writer, version: u32, protocol: u32) -> Result<()> {
    let context = Context::new(1, UNIX_EPOCH).with_protocol(protocol);
    let mut batch = Batch::begin(writer)?;
    batch.enter(&context, None)?;
    batch.migrate(&migrate::up_to(M::MIGRATIONS, version), &context)?;
    batch.finish(None, false)
}

/// An orphan shows whether its table is read. A command can leave one in older versions of SQLite,
/// if a column of text is the parent of one without a type.
#[test]
fn only_an_entry_of_an_older_protocol_reads_the_tables_that_it_does_not_touch() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open_writer(dir.path(), Machine::new(Shop)).unwrap();
    let mut migrate = |version, protocol| run::<Shop>(&mut writer, version, protocol);
    migrate(1, LOCAL_CHECKS).unwrap();
    let orphan = "PRAGMA foreign_keys = OFF; INSERT INTO orders(user) VALUES(9)";
    Connection::open(dir.path().join("state.db")).unwrap().execute_batch(orphan).unwrap();

    let finds_it = |result: Result<()>| result.unwrap_err().to_string().contains("has no parent");
    assert!(finds_it(migrate(2, LOCAL_CHECKS - 1)));
    migrate(6, LOCAL_CHECKS).unwrap();
    assert!(finds_it(migrate(7, LOCAL_CHECKS)));
}

struct Notes;

impl StateMachine for Notes {
    type Command = ();
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[
        (1, "CREATE TABLE notes(day); CREATE TABLE drafts(day); INSERT INTO notes VALUES('1960')"),
        (2, "ALTER TABLE drafts ADD CHECK (day <= CURRENT_DATE)"),
        (3, "ALTER TABLE notes ADD CHECK (date(day) IS NOT 0)"),
        (4, "ALTER TABLE main.notes ADD CONSTRAINT past CHECK (day <= CURRENT_DATE)"),
    ];

    fn apply(&self, _: &Transaction<'_>, (): (), _: &Context) -> Result<()> {
        Ok(())
    }
}

#[test]
fn a_new_constraint_tests_no_row_against_the_clock_of_a_node() {
    if rusqlite::version_number() < 3_053_000 {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open_writer(dir.path(), Machine::new(Notes)).unwrap();
    run::<Notes>(&mut writer, 3, AGREED_CONSTRAINTS).unwrap();
    let reason = run::<Notes>(&mut writer, 4, AGREED_CONSTRAINTS).unwrap_err().to_string();
    assert!(reason.contains("rows of notes with each node's own current_date"), "{reason}");
    run::<Notes>(&mut writer, 4, AGREED_CONSTRAINTS - 1).unwrap();

    // The migrations that this database has run still build a new one.
    let mut new = open_writer(&dir.path().join("new"), Machine::new(Notes)).unwrap();
    run::<Notes>(&mut new, 4, AGREED_CONSTRAINTS).unwrap();
}
