//! State machines in SQLite. The commands of these tests are SQL.

mod cluster;
mod commands;
mod costs;
#[cfg(unix)]
mod descriptors;
mod differential;
#[cfg(unix)]
mod directory;
mod errors;
mod folders;
mod hangs;
mod imports;
mod indexes;
mod kit;
mod migrations;
mod random;
mod releases;
mod rollouts;
mod scripts;
mod snapshots;
mod values;
mod wakes;

use std::io::Cursor;
use std::path::Path;
use std::time::{Duration, SystemTime};

use raftline::sqlite::{self, Queries, StateMachine, Transaction};
use raftline::typed::{Codec, MessagePack};
use raftline::{Command, Context, Error, Incarnation, Index, Result, Snapshot, Store};
use rusqlite::types::ValueRef;

const FIRST: (u32, &str) = (
    1,
    "CREATE TABLE items(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE);
     CREATE TABLE parts(item REFERENCES items ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED);
     CREATE TABLE stamps(at DEFAULT CURRENT_TIMESTAMP, secs DEFAULT (unixepoch()), n DEFAULT (random()));
     CREATE TABLE days(day);
     CREATE INDEX by_day ON days(julianday(day));
     CREATE TABLE pairs(k TEXT COLLATE NOCASE, v, PRIMARY KEY(k DESC)) WITHOUT ROWID;
     CREATE TABLE \"odd \"\" name\"(rowid, twice AS (rowid * 2) STORED, half AS (rowid / 2));
     CREATE TABLE timers(due INTEGER PRIMARY KEY);
     CREATE TABLE audit(name);
     CREATE VIRTUAL TABLE texts USING fts5(body);
     CREATE VIRTUAL TABLE boxes USING rtree(id, low, high);
     CREATE VIEW names AS SELECT name FROM items ORDER BY id;
     CREATE TRIGGER added AFTER INSERT ON items BEGIN
         INSERT INTO audit VALUES(new.name);
         SELECT RAISE(ROLLBACK, 'forbidden name') WHERE new.name = 'forbidden';
     END",
);
/// Rebuilds a table that others refer to.
const SECOND: (u32, &str) = (
    2,
    "DROP VIEW names;
     CREATE TABLE rebuilt(id INTEGER PRIMARY KEY, name TEXT, price DEFAULT 7);
     INSERT INTO rebuilt(id, name) SELECT id, name FROM items;
     DROP TABLE items;
     ALTER TABLE rebuilt RENAME TO items;
     ALTER TABLE audit ADD COLUMN at CHECK (at IS NOT 0);
     UPDATE audit SET at = random()",
);

const TIMERS: (u32, &str) = (1, "CREATE TABLE timers(due INTEGER PRIMARY KEY)");
/// A program for [`Replica::with`].
const BARE: u8 = 20;
const TOOLS: u8 = 21;
const BROKEN: u8 = 3;
const FIXED: u8 = 4;
const EDITED: u8 = 5;

/// A version of a program. It runs the statements of a command, and replies with their rows. A
/// statement that begins with `try ` may fail, one with `execute ` uses that method, and one with
/// `bare ` the bare connection, on which one with `ignore ` may fail. `discard ` hides an error from
/// the library, and `A => B` runs B for each row of A. A command that begins with `v1 ` or `v2 `
/// needs that version.
struct Program<const V: u8>;

impl<const V: u8> StateMachine for Program<V> {
    type Command = String;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = match V {
        BARE => &[TIMERS],
        TOOLS => scripts::OF_TOOLS,
        1 => &[FIRST],
        BROKEN => &[FIRST, (2, "DELETE FROM audit; CREATE UNIQUE INDEX one ON days(day)")],
        FIXED => &[FIRST, (3, "CREATE INDEX one ON days(day)")],
        EDITED => &[(1, "CREATE TABLE items(id)")],
        _ => &[FIRST, SECOND],
    };

    fn apply(&self, tx: &Transaction, script: String, _: &Context) -> Result<String> {
        run(tx, &script)
    }

    fn needs(script: &String) -> u32 {
        [1, 2].into_iter().find(|n| script.starts_with(&format!("v{n} "))).unwrap_or(0)
    }

    fn next_wake(&self, tx: &Transaction) -> Result<Option<SystemTime>> {
        let due: Option<u32> = tx.query_row("SELECT min(due) FROM timers", [], |row| row.get(0))?;
        Ok(due.map(|due| SystemTime::UNIX_EPOCH + Duration::from_secs(due.into())))
    }

    fn wake(&self, tx: &Transaction, _: &Context) -> Result<Option<String>> {
        run(tx, "DELETE FROM timers WHERE due <= unixepoch() RETURNING due").map(Some)
    }
}

impl<const V: u8> Queries for Program<V> {
    type Query = String;
    type Answer = String;

    fn query(&self, tx: &Transaction, script: String) -> Result<String> {
        run(tx, &script)
    }
}

fn run(tx: &Transaction, script: &str) -> Result<String> {
    let mut values = Vec::new();
    for sql in script.trim_start_matches("v1 ").trim_start_matches("v2 ").split("; ") {
        #[cfg(unix)]
        if sql == "no descriptors" {
            descriptors::set_limit(0);
            continue;
        }
        if let Some(sql) = sql.strip_prefix("try ") {
            drop(tx.execute(sql, []));
            continue;
        }
        if let Some(sql) = sql.strip_prefix("execute ") {
            tx.execute(sql, [])?;
            continue;
        }
        if let Some(sql) = sql.strip_prefix("ignore ") {
            drop(rusqlite::Connection::execute_batch(tx, sql));
            continue;
        }
        if let Some(sql) = sql.strip_prefix("bare ") {
            tx.execute_batch(sql)?;
            continue;
        }
        select(&|sql| tx.prepare_cached(sql), sql, &mut values)?;
    }
    Ok(values.join(" "))
}

type Prepare<'a, 'b> = &'b dyn Fn(&str) -> rusqlite::Result<rusqlite::CachedStatement<'a>>;

/// Runs a statement, and appends the values of its rows.
fn select(prepare: Prepare, sql: &str, values: &mut Vec<String>) -> rusqlite::Result<()> {
    if let Some(sql) = sql.strip_prefix("discard ") {
        return select(prepare, sql, values).or(Ok(()));
    }
    let (sql, each) = sql.split_once(" => ").map_or((sql, None), |(a, b)| (a, Some(b)));
    let mut statement = prepare(sql)?;
    let columns = statement.column_count();
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        values.extend((0..columns).map(|n| match row.get_ref_unwrap(n) {
            ValueRef::Null => "null".to_owned(),
            ValueRef::Integer(integer) => integer.to_string(),
            ValueRef::Real(real) => format!("{real:?}"),
            ValueRef::Text(text) => text.escape_ascii().to_string(),
            ValueRef::Blob(blob) => format!("{blob:?}"),
        }));
        each.map_or(Ok(()), |each| select(prepare, each, values))?;
    }
    Ok(())
}

fn encode(script: &str) -> Vec<u8> {
    MessagePack::encode(&script).unwrap()
}

/// 2001-09-09 01:46:40.250 UTC.
const NOW: Duration = Duration::from_millis(1_000_000_000_250);

/// A Store without a node.
struct Replica<const V: u8 = 1> {
    store: sqlite::Store<Program<V>>,
    index: Index,
    protocol: u32,
}

/// The protocol version of 0.3.0.
const RELEASED: u32 = 3;

/// A connection past the library.
fn outside(dir: &Path) -> rusqlite::Connection {
    rusqlite::Connection::open(dir.join("state.db")).unwrap()
}

impl Replica<BARE> {
    /// A replica that also has this schema.
    async fn with(dir: &Path, schema: &str) -> Self {
        drop(Self::open(dir).await);
        outside(dir).execute_batch(schema).unwrap();
        Self::open(dir).await
    }
}

impl<const V: u8> Replica<V> {
    async fn open(dir: &Path) -> Self {
        Self::of(sqlite::open_migrated(dir, Program).unwrap()).await
    }

    async fn of(store: sqlite::Store<Program<V>>) -> Self {
        let mut store = store.answering_queries();
        store.belongs_to(Incarnation::from_u128(1)).await.unwrap();
        Self { index: store.applied().unwrap(), store, protocol: RELEASED + 1 }
    }

    /// Applies one batch, with an entry for each script.
    async fn batch(&mut self, scripts: &[&str]) -> Vec<Result<String>> {
        let data: Vec<_> = scripts.iter().map(|script| encode(script)).collect();
        let commands = data.iter().map(|data| {
            self.index += 1;
            Command::new(
                data,
                Context::new(self.index, SystemTime::UNIX_EPOCH + NOW).with_protocol(self.protocol),
            )
        });
        let commands: Vec<_> = commands.collect();
        let replies = self.store.apply_commands(&commands).await.into_iter();
        replies.map(|reply| Ok(MessagePack::decode(&reply?).unwrap())).collect()
    }

    async fn apply(&mut self, script: &str) -> Result<String> {
        self.batch(&[script]).await.remove(0)
    }

    async fn read(&self, script: &str) -> String {
        MessagePack::decode(&self.store.query(&encode(script)).await.unwrap()).unwrap()
    }

    async fn digest(&self) -> u64 {
        self.store.digest().await.unwrap().unwrap().compute().unwrap()
    }

    async fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.store.capture().await.unwrap().write_to(&mut bytes).unwrap();
        bytes
    }

    async fn restore(&mut self, index: Index, bytes: &[u8]) -> Result<()> {
        self.index = index;
        self.store.restore_from(&mut snapshot(index, bytes)).await
    }
}

fn snapshot(index: Index, bytes: &[u8]) -> Snapshot {
    Snapshot::new(index, bytes.len() as u64, Cursor::new(bytes.to_vec())).of_replica()
}

#[track_caller]
fn assert_refused(result: &Result<String>, part: &str) {
    assert!(
        matches!(result, Err(Error::Rejected(why)) if why.contains(part)),
        "{result:?}: {part}"
    );
}

#[cfg(unix)]
#[test]
fn the_files_of_a_database_are_private_in_a_folder_that_is_not() {
    use std::os::unix::fs::PermissionsExt as _;

    struct Empty;
    impl StateMachine for Empty {
        type Command = ();
        type Reply = ();
        const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE t(a)")];

        fn apply(&self, _: &Transaction, (): (), _: &Context) -> Result<()> {
            Ok(())
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let _store = sqlite::open_migrated(dir.path(), Empty).unwrap();
    for name in ["state.db", "state.db-wal", "state.db-shm"] {
        let mode = dir.path().join(name).metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
}
