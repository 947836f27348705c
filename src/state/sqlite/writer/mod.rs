//! The connection that applies commands: opens the database, and restores it.
//!
//! `batch` runs its transactions on this connection. The *mark* is the position in the log that
//! each commit stores. The *guard* restricts the SQL of the program. `Rules` are the rules by which
//! an entry is applied, and the *format* is the newest `Rules` that the database has used. The disk
//! is *tight* if it is close to `Config::disk_reserve`: see `space`.
//!
//! Invariants:
//! - Commits are not synced. The database is in WAL mode, so a crash undoes only the last ones.
//! - A restore is one transaction, so a crash and every reader see the old state or the new one.

mod checkpoints;
#[cfg(target_os = "linux")]
mod index;
#[cfg(test)]
mod tests;
pub(super) mod vacuum;

use std::io::BufReader;
use std::path::Path;
use std::sync::Arc;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};

use super::dump::{self, Loader};
use super::guard::Guard;
use super::native::WalIndex;
use super::readers::Readers;
use super::rules::Rules;
use super::schema::{self, Extend, Migrations, Schema};
use super::space::Space;
use super::wal::BUSY_TIMEOUT;
use super::{StateMachine, checks, functions, modules, native, script};
use crate::base::lock::lock;
use crate::store::durable::Mark;
use crate::store::space::OutOfSpace;
use crate::store::stream::{BoxError, Snapshot};

/// The size of a page decides the layout of FTS and R*Tree tables.
const LAYOUT: &str = "PRAGMA page_size = 4096; PRAGMA auto_vacuum = INCREMENTAL";

/// The library's own tables. `raftline_records` belongs to the layer `typed::database`.
/// `raftline_scratch` stays empty: a `DELETE` on it resets `changes()` before a command.
const TABLES: &str = "
    CREATE TABLE raftline_mark(mark BLOB, commits INTEGER NOT NULL);
    INSERT INTO raftline_mark VALUES(NULL, 0);
    CREATE TABLE raftline_migrations(version INTEGER PRIMARY KEY, sql TEXT NOT NULL);
    CREATE TABLE raftline_records(key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
    CREATE TABLE raftline_scratch(id INTEGER PRIMARY KEY)";

/// SQLite keeps `sqlite_sequence` once it exists, so every replica has it from the start.
pub(super) const SEQUENCE: &str = "
    CREATE TABLE raftline_sequence(id INTEGER PRIMARY KEY AUTOINCREMENT);
    DROP TABLE raftline_sequence";

/// A page cache of 16 MiB, and a checkpoint after a restore of as much. A WAL that a long view or a
/// restore has grown is cut back to 64 MiB.
const SETTINGS: &str = "
    PRAGMA synchronous = NORMAL; PRAGMA cache_size = -16384;
    PRAGMA wal_autocheckpoint = 4096; PRAGMA journal_size_limit = 67108864";

/// The trial of a backup leaves this many bytes free for the log.
const TRIAL_KEEPS: u64 = 2 << 20;

pub(crate) struct Writer {
    /// What the writer shares with the readers. It is declared before `db`, and so dropped first:
    /// the last connection to close must be the writable one, because only that can empty the WAL.
    pub(super) shared: Readers,
    pub(super) db: Connection,
    pub(super) guard: Guard,
    /// The schema of the last commit.
    pub(super) schema: Schema,
    /// The format of the last commit.
    pub(super) format: Rules,
    /// The rules that the connection is set up for.
    pub(super) rules: Rules,
    /// Whether a migration, a restore or a check may have left state in the connection. The next
    /// transaction then begins on a new connection.
    pub(super) is_stale: bool,
    /// Whether the last commit was refused for blank checksums, so that its transaction is repeated.
    pub(super) needs_anchor: bool,
    /// A vacuum that has failed is not tried again for this many commits.
    vacuum_delay: u32,
    /// Whether the database has free pages that a tight disk should get back.
    may_shrink: bool,
    index: WalIndex,
    checkpoints: checkpoints::Checkpoints,
}

impl Drop for Writer {
    fn drop(&mut self) {
        // After an error the WAL stays, and the next start copies it again.
        drop(self.checkpoints.wait(&self.db));
    }
}

impl Writer {
    pub(super) fn open(shared: Readers) -> Result<Self, BoxError> {
        // The number is 3_040_001 for 3.40.1, so the division drops the patch level.
        // `.ci/sqlite-versions` tests these versions. In 3.42 a search can fail on one replica
        // only, and 3.44 cannot check a full-text index for an import.
        if !matches!(rusqlite::version_number() / 1000, 3_040 | 3_043 | 3_045..) {
            let found = rusqlite::version();
            return Err(format!(
                "SQLite {found} is not supported: use 3.40, 3.43, or 3.45 or later, as with the \
                 feature `bundled` of rusqlite"
            )
            .into());
        }

        let open = |index| -> Result<Self, BoxError> {
            shared.space.begin();
            let opened = Self::open_with(shared.clone(), index);
            shared.space.check()?;
            opened
        };

        // During the open, a lack of file descriptors is an error, and is not waited for.
        shared.space.descriptors.set_waiter(None);
        // An index that a crash has left keeps its attribute, and the open reports a failing disk.
        #[cfg(target_os = "linux")]
        let _ = index::create_without_copy_on_write(&shared.space);
        // On a full disk, the index of the WAL is kept in memory, so that the database still opens.
        let writer = match open(WalIndex::File) {
            Err(error) if OutOfSpace::find(&*error).is_some() => open(WalIndex::Memory),
            opened => opened,
        }?;
        shared.space.descriptors.set_waiter(Some(shared.progress.calls.clone()));
        Ok(writer)
    }

    fn open_with(shared: Readers, index: WalIndex) -> Result<Self, BoxError> {
        let (db, guard) = Self::connect(&shared, index)?;
        let format = schema::format(&db)?;
        let schema = Schema::read(&db)?;
        schema::check_known(&schema.migrations, shared.machine.migrations)?;

        let mut writer = Self {
            shared,
            db,
            guard,
            schema: Schema::default(),
            format,
            rules: format,
            is_stale: false,
            needs_anchor: false,
            vacuum_delay: 0,
            may_shrink: false,
            index,
            checkpoints: Default::default(),
        };

        writer.publish(schema);
        writer.prepare()?;
        writer.may_shrink = writer.measure()? >= vacuum::MIN_FREE_IF_TIGHT;
        Ok(writer)
    }

    fn connect(shared: &Readers, index: WalIndex) -> Result<(Connection, Guard), BoxError> {
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE;
        let mut db = shared.connect(flags, index)?;
        db.busy_timeout(BUSY_TIMEOUT)?;
        initialize(&db)?;
        tune(&db)?;

        native::watch_wal(&db);
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
        shared.progress.watch(&mut db);
        let guard = Guard::install_for_writes(&mut db)?;
        functions::install(&db, &guard)?;
        Ok((db, guard))
    }

    /// Sets a new connection up for the schema.
    fn prepare(&mut self) -> Result<(), BoxError> {
        checks::prepare(&self.db, &self.schema)?;
        self.adopt(self.format)
    }

    /// Makes the connection equal to that of a replica that has just started.
    pub(super) fn reconnect_if_stale(&mut self) -> Result<(), BoxError> {
        if self.is_stale {
            (self.db, self.guard) = Self::connect(&self.shared, self.index)?;
            self.prepare()?;
            self.is_stale = false;
        }
        Ok(())
    }

    /// Sets the connection up to apply entries under these rules.
    pub(super) fn adopt(&mut self, rules: Rules) -> Result<(), BoxError> {
        self.rules = rules;
        self.db.flush_prepared_statement_cache();
        // The "query planner stability guarantee" keeps a query plan from depending on the bound
        // values. The current rules do without it, because those values are equal on all replicas.
        self.db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, rules == Rules::Original)?;
        match rules {
            Rules::Original => Ok(()),
            Rules::Current => modules::connect(&self.db, &self.schema),
        }
    }

    /// Adopts the schema of a commit, and reports its migrations to the shared `Progress`.
    pub(super) fn publish(&mut self, schema: Schema) {
        let deviating = schema::deviating(&schema.migrations, self.shared.machine.migrations);
        *lock(&self.shared.progress.deviating) = deviating;
        self.shared.progress.set_count(schema.migrations.len());
        self.schema = schema;
    }

    /// Keeps the files small. Call it after a commit, with the number of pages that it has left in
    /// the WAL and on the free list.
    pub(super) fn tidy(&mut self, wal_pages: u32, free_pages: u32) -> Result<(), BoxError> {
        if self.shared.space.is_wal_in_the_way() {
            self.empty_wal()?;
        } else {
            self.checkpoints.after_commit(&self.db, &self.shared.path, wal_pages)?;
        }
        self.vacuum(free_pages)?;
        self.limit_wal()
    }

    /// Gives back a large WAL. If the disk is tight, also a small one and the free pages.
    pub(super) fn release_space(&mut self) -> Result<(), BoxError> {
        let free = self.measure()?;
        if self.shared.space.has_large_wal() || self.shared.space.is_wal_in_the_way() {
            self.empty_wal()?;
        }
        self.vacuum_if_tight(free)
    }

    pub(super) fn has_spare_space(&self) -> bool {
        self.may_shrink || self.shared.space.has_large_wal()
    }

    /// Copies the WAL into the database, and truncates it. If open reads prevent that and the space
    /// is needed, new reads are held back, so that a later attempt can succeed.
    fn empty_wal(&mut self) -> Result<(), BoxError> {
        let space = &self.shared.space;
        space.begin_housekeeping();
        self.checkpoints.empty(&self.db)?;
        if space.has_large_wal() && space.is_wal_in_the_way() {
            self.shared.wal.hold_reads();
        }
        Ok(())
    }

    /// Updates the account of the disk, and returns the number of free pages.
    fn measure(&self) -> rusqlite::Result<u32> {
        self.shared.space.refresh(vacuum::pages(&self.db)?);
        vacuum::free_pages(&self.db)
    }

    /// Empties a WAL that overlapping reads have let grow, once those reads have ended: see `wal`.
    pub(super) fn limit_wal(&mut self) -> Result<(), BoxError> {
        self.shared.wal.limit(&self.db, &self.shared.path, || self.checkpoints.empty(&self.db))
    }

    /// Replaces the whole state with a snapshot, and writes `mark` in the same synced transaction.
    pub(super) fn replace(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        self.shared.space.begin();
        // A lack of space takes precedence over whatever error the load has made of it.
        let loaded = self.load(snapshot, mark);
        self.shared.space.check()?;
        let db = loaded?;

        self.format = schema::format(&db)?;
        self.is_stale = true;
        self.publish(Schema::read(&db)?);
        self.shared.progress.forget_failure();
        drop(db);

        self.reconnect_if_stale()?;
        self.checkpoints.copy_now(&self.db)?;
        if self.shared.space.is_wal_in_the_way() {
            self.empty_wal()?;
        }
        self.vacuum(vacuum::free_pages(&self.db)?)
    }

    /// Commits a snapshot through a connection of its own, which has no guard.
    fn load(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<Connection, BoxError> {
        let mut input = BufReader::new(snapshot);
        let loader = Loader::open(&mut input)?;
        schema::check_known(&loader.migrations, self.shared.machine.migrations)?;

        self.checkpoints.wait(&self.db)?;
        let db = self.shared.connect(OpenFlags::SQLITE_OPEN_READ_WRITE, self.index)?;
        tune(&db)?;
        dump::configure(&db)?;
        script::exhaust(&db, "PRAGMA secure_delete = OFF")?;
        // SQLite would discard the error of a sync in that checkpoint.
        script::exhaust(&db, "PRAGMA wal_autocheckpoint = 0")?;

        db.execute_batch(
            "PRAGMA synchronous = FULL; BEGIN IMMEDIATE;
             DELETE FROM raftline_migrations; DELETE FROM raftline_records",
        )?;
        dump::clear(&db)?;
        loader.load(&db, true)?;
        write_mark(&db, mark)?;
        self.shared.space.commit(&db)?;
        Ok(db)
    }
}

/// In some builds of rusqlite, `execute_batch` refuses a pragma that returns its value.
fn tune(db: &Connection) -> rusqlite::Result<()> {
    SETTINGS.split(';').try_for_each(|pragma| script::exhaust(db, pragma))
}

/// Checks that a snapshot can be restored. A backup, which comes with a scratch directory, is
/// restored into a temporary database. Of any other snapshot only the schema is created, because
/// the rows are from a working replica.
pub(super) fn check_snapshot<M: StateMachine>(snapshot: &mut Snapshot) -> Result<(), BoxError> {
    let Some(directory) = &snapshot.scratch else {
        return try_snapshot(snapshot, None, M::MIGRATIONS, M::extend);
    };

    let space = Space::new(directory.join("temporary"));
    space.keep_free(TRIAL_KEEPS, TRIAL_KEEPS);
    space.begin();
    let tried = try_snapshot(snapshot, Some(&space), M::MIGRATIONS, M::extend);
    space.check()?;
    tried
}

fn try_snapshot(
    snapshot: &mut Snapshot,
    space: Option<&Arc<Space>>,
    known: Migrations,
    extend: Extend,
) -> Result<(), BoxError> {
    let mut input = BufReader::new(snapshot);
    let loader = Loader::open(&mut input)?;
    schema::check_known(&loader.migrations, known)?;

    let db = scratch(space, extend)?;
    loader.load(&db, space.is_some())?;
    let schema = Schema::read(&db)?;
    if space.is_some() {
        modules::connect(&db, &schema)?;
        modules::stop_merges(&db, &schema)?;
    }
    Ok(())
}

/// An empty database for a [`Loader`], inside a transaction. It is a temporary file in `space`,
/// or else in memory.
fn scratch(space: Option<&Arc<Space>>, extend: Extend) -> rusqlite::Result<Connection> {
    let db = match space {
        Some(space) => native::open_with(
            Path::new(""),
            OpenFlags::default(),
            space.directory(),
            Some(space.clone()),
            WalIndex::File,
        )?,
        None => Connection::open_in_memory()?,
    };
    extend(&db)?;
    dump::configure(&db)?;
    db.execute_batch(&format!(
        "{LAYOUT}; PRAGMA cache_size = -16384; BEGIN; {TABLES}; {SEQUENCE}"
    ))?;
    Ok(db)
}

pub(super) fn read_mark(db: &Connection) -> Result<Option<Mark>, BoxError> {
    let mark: Option<Vec<u8>> =
        db.query_row("SELECT mark FROM raftline_mark", [], |row| row.get(0))?;
    mark.as_deref().map(Mark::from_bytes).transpose()
}

/// Stores the mark. The counter `commits` changes the page even if the mark is the same, because
/// SQLite would not sync a commit that has changed nothing.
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

    if is_empty {
        db.execute_batch(LAYOUT)?;
    }
    let mode: String = db.query_row("PRAGMA journal_mode = WAL", [], |row| row.get(0))?;
    if mode != "wal" {
        return Err("its file system does not support SQLite's WAL mode: use a local disk".into());
    }
    if is_empty {
        db.execute_batch(&format!("BEGIN; {TABLES}; {SEQUENCE}"))?;
        schema::set_format(db, Rules::Original)?;
        db.execute_batch("COMMIT")?;
    }
    Ok(())
}
