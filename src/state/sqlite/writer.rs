//! The connection that applies commands: opens the database, and restores it.
//!
//! Invariants:
//! - Commits are not synced. The database is in WAL mode, so a crash undoes only the last ones.
//! - A restore is one transaction, so a crash and every reader see the old state or the new one.

use std::io::BufReader;
use std::time::Duration;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};

use super::dump::{self, Loader};
use super::guard::Guard;
use super::readers::Readers;
use super::schema::{self, Schema};
use super::{StateMachine, functions};
use crate::store::durable::Mark;
use crate::store::stream::{BoxError, Snapshot};

/// The version of the library's tables, stored as `user_version`.
const FORMAT: i64 = 1;
/// `writable_schema = RESET` needs SQLite 3.35.
const OLDEST_SQLITE: i32 = 3_035_000;

const TABLES: &str = "
    CREATE TABLE raftline_mark(mark BLOB, commits INTEGER NOT NULL);
    INSERT INTO raftline_mark VALUES(NULL, 0);
    CREATE TABLE raftline_migrations(version INTEGER PRIMARY KEY, sql TEXT NOT NULL);
    CREATE TABLE raftline_records(key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
    CREATE TABLE raftline_scratch(id INTEGER PRIMARY KEY)";

/// SQLite keeps `sqlite_sequence` once it exists, so every replica has it from the start.
const SEQUENCE: &str = "
    CREATE TABLE raftline_sequence(id INTEGER PRIMARY KEY AUTOINCREMENT);
    DROP TABLE raftline_sequence";

/// How long a write waits for a lock that another program holds, before the node stops.
pub(super) const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// A page cache of 16 MiB, and a checkpoint after as much WAL. A WAL that a long view or a restore
/// has grown is cut back to 64 MiB.
const SETTINGS: &str = "
    PRAGMA synchronous = NORMAL; PRAGMA cache_size = -16384;
    PRAGMA wal_autocheckpoint = 4096; PRAGMA journal_size_limit = 67108864";

pub(crate) struct Writer<M> {
    /// It comes before `db`, because only a writable connection removes the WAL when it closes.
    pub(super) shared: Readers<M>,
    pub(super) db: Connection,
    pub(super) guard: Guard,
    /// The schema of the last commit.
    pub(super) schema: Schema,
}

impl<M: StateMachine> Writer<M> {
    pub(super) fn open(shared: Readers<M>) -> Result<Self, BoxError> {
        if rusqlite::version_number() < OLDEST_SQLITE {
            let found = rusqlite::version();
            return Err(format!(
                "SQLite {found} is older than 3.35: enable the feature `bundled` of rusqlite"
            )
            .into());
        }
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        let mut db = shared.connect(flags)?;
        db.busy_timeout(BUSY_TIMEOUT)?;
        initialize(&db)?;
        db.execute_batch(SETTINGS)?;
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
        // Otherwise a query plan, and so the order of rows, depends on the bound values.
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
        shared.progress.watch(&mut db);
        let guard = Guard::install_for_writes(&mut db)?;
        functions::install(&db, &guard)?;
        let schema = Schema::read(&db, M::extend)?;
        schema::check_known(&schema.migrations, M::MIGRATIONS)?;
        let mut writer = Self { shared, db, guard, schema: Schema::default() };
        writer.publish(schema);
        Ok(writer)
    }

    /// Takes over the schema of a commit.
    pub(super) fn publish(&mut self, schema: Schema) {
        self.shared.progress.set_count(schema.migrations.len());
        self.schema = schema;
    }

    /// Uses a connection of its own, which has no guard.
    pub(super) fn replace(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut input = BufReader::new(snapshot);
        let (loader, migrations) = Loader::open(&mut input)?;
        schema::check_known(&migrations, M::MIGRATIONS)?;
        let db = self.shared.connect(OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        db.execute_batch(SETTINGS)?;
        dump::configure(&db)?;
        db.execute_batch(
            "PRAGMA synchronous = FULL; PRAGMA secure_delete = OFF; BEGIN IMMEDIATE;
             DELETE FROM raftline_migrations; DELETE FROM raftline_records",
        )?;
        dump::clear(&db)?;
        migrations.iter().try_for_each(|migration| schema::record(&db, migration))?;
        loader.load(&db, true)?;
        write_mark(&db, mark)?;
        db.execute_batch("COMMIT")?;
        // A cached statement would fail only when it runs, and not when it is prepared.
        self.db.flush_prepared_statement_cache();
        self.publish(Schema::read(&self.db, M::extend)?);
        self.shared.progress.set_failure(None);
        Ok(())
    }
}

/// Reads a snapshot as a restore would, and creates its schema in memory.
pub(super) fn check_snapshot<M: StateMachine>(snapshot: &mut Snapshot) -> Result<(), BoxError> {
    let mut input = BufReader::new(snapshot);
    let (loader, migrations) = Loader::open(&mut input)?;
    schema::check_known(&migrations, M::MIGRATIONS)?;
    let db = Connection::open_in_memory()?;
    M::extend(&db)?;
    dump::configure(&db)?;
    db.execute_batch(SEQUENCE)?;
    loader.load(&db, false)
}

/// The counter changes the page even if the mark is the same. SQLite would not sync otherwise.
pub(super) fn write_mark(db: &Connection, mark: Mark) -> rusqlite::Result<()> {
    let sql = "UPDATE raftline_mark SET mark = ?, commits = commits + 1";
    db.prepare_cached(sql)?.execute([mark.to_bytes().as_slice()]).map(drop)
}

/// Creates the library's tables in an empty database, and refuses the database of another program.
fn initialize(db: &Connection) -> Result<(), BoxError> {
    let is_empty = !db.prepare("SELECT 1 FROM sqlite_master")?.exists([])?;
    if !is_empty && schema::count_reserved(db)? == 0 {
        return Err("it was not created by raftline: move it away, and use \
            raftline::sqlite::import to make it the first state of a cluster"
            .into());
    }
    let mode: String = db.query_row("PRAGMA journal_mode = WAL", [], |row| row.get(0))?;
    if mode != "wal" {
        return Err("its file system does not support SQLite's WAL mode: use a local disk".into());
    }
    if is_empty {
        db.execute_batch(&format!(
            "BEGIN; {TABLES}; {SEQUENCE}; PRAGMA user_version = {FORMAT}; COMMIT"
        ))?;
    }
    match db.query_row("PRAGMA user_version", [], |row| row.get(0))? {
        FORMAT => Ok(()),
        other => Err(format!(
            "it has format {other}, and this release of raftline reads format {FORMAT}: upgrade it"
        )
        .into()),
    }
}
