//! Read-only connections, and the views that reads, snapshots and digests take through them.
//!
//! A *view* is a read transaction. It is *pinned* once it has read something: later commits then no
//! longer change what it sees.
//!
//! `typed::database` calls the traits that are implemented here. A view borrows an idle connection,
//! or opens a new one, and returns it when it is dropped. It also holds a `Place`, by which `wal`
//! knows that the view keeps the WAL from being emptied.
//!
//! Invariant: a view is pinned when it is created. SQLite would pin it at its first read.

use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};

use rusqlite::{Connection, OpenFlags, ffi};

use super::guard::{Call, Guard, IntoResult, Mode};
use super::machine::Machine;
use super::native::{self, WalIndex};
use super::progress::Progress;
use super::space::Space;
use super::wal::{self, Place, Wal};
use super::{Transaction, dump, schema};
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::state::typed::database::{self, Interrupt};
use crate::store::demands::Growth;
use crate::store::digest::StateHasher;
use crate::store::durable::Mark;
use crate::store::stream::BoxError;

/// How many prepared statements each connection keeps. It drops the least recently used.
const CACHED_STATEMENTS: usize = 256;
/// A read looks for an interrupt after this many instructions of SQLite's virtual machine.
const INSTRUCTIONS_PER_CHECK: i32 = 1000;

/// What the writer and the handles of one database share.
pub(crate) struct OpenDatabase {
    pub(super) machine: Machine,
    pub(super) path: PathBuf,
    pub(super) progress: Arc<Progress>,
    pub(super) wal: Wal,
    pub(super) space: Arc<Space>,
    /// The connections without a view. The layer limits the number of views.
    idle: Arc<Mutex<Vec<Reader>>>,
}

pub(super) type Readers = Arc<OpenDatabase>;

pub(super) fn new(machine: Machine, path: PathBuf) -> Readers {
    let progress = Arc::default();
    let wal = Wal::default();
    let idle = Arc::default();
    let space = Space::new(path.clone());
    Arc::new(OpenDatabase { machine, path, progress, wal, space, idle })
}

impl OpenDatabase {
    /// Opens a connection with the settings that must not depend on how SQLite was built.
    pub(super) fn connect(
        &self,
        flags: OpenFlags,
        index: WalIndex,
    ) -> rusqlite::Result<Connection> {
        // Only the writes of a writable connection are counted against the space of the disk.
        let space = flags.contains(OpenFlags::SQLITE_OPEN_READ_WRITE).then(|| self.space.clone());
        let flags = flags | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let db = native::open_with(&self.path, flags, self.space.directory(), space, index)?;

        db.set_prepared_statement_cache_capacity(CACHED_STATEMENTS);
        (self.machine.extend)(&db)?;
        db.execute_batch(
            "PRAGMA foreign_keys = ON; PRAGMA recursive_triggers = OFF; PRAGMA trusted_schema = ON;
             PRAGMA automatic_index = ON; PRAGMA fullfsync = ON",
        )?;
        db.pragma_update_and_check(None, "mmap_size", 0, |_| Ok(()))?;
        Ok(db)
    }

    fn open_view(&self, place: Place, interrupt: Option<Interrupt>) -> Result<View, BoxError> {
        let idle = lock(&self.idle).pop();
        let mut reader = match idle {
            Some(reader) => reader,
            None => {
                let mut db = self.connect(OpenFlags::SQLITE_OPEN_READ_ONLY, WalIndex::File)?;
                let guard = Guard::install(&mut db)?;
                let own = guard.clone();
                let is_interrupted = move || own.call().is_interrupted();
                db.progress_handler(INSTRUCTIONS_PER_CHECK, Some(is_interrupted)).into_result()?;
                Reader { guard, db, schema_version: 0 }
            }
        };

        // The guard does not see a cached statement. The comment in the SQL keeps the program from
        // finding this one in the cache. The query after it pins the view.
        reader.db.prepare_cached("BEGIN -- library")?.execute([])?;
        let sql = "SELECT mark, (SELECT ifnull(max(version), 0) FROM raftline_migrations)
            FROM raftline_mark";
        let (mark, schema_version): (Option<Vec<u8>>, u32) =
            reader.db.prepare_cached(sql)?.query_row([], |row| Ok((row.get(0)?, row.get(1)?)))?;
        if reader.schema_version != schema_version {
            reader.schema_version = schema_version;
            // A cached statement reports its old columns until it has run.
            reader.db.flush_prepared_statement_cache();
        }

        let mark = mark.as_deref().map(Mark::from_bytes).transpose()?;
        let idle = Arc::downgrade(&self.idle);
        Ok(View { reader: Some(reader), idle, mark, interrupt, place })
    }
}

impl database::Readers for Readers {
    type View = View;

    fn view(&self) -> Result<View> {
        Ok(self.open_view(self.wal.enter(), None)?)
    }

    fn view_for(&self, read: &Interrupt) -> Result<Option<View>> {
        let Some(place) = self.wal.admit(read) else { return Ok(None) };
        Ok(Some(self.open_view(place, Some(read.clone()))?))
    }

    fn close(&self) {
        lock(&self.idle).clear();
    }

    fn growth(&self) -> Option<Arc<Growth>> {
        Some(self.space.growth.clone())
    }

    fn attach(&self, mailbox: &Mailbox) {
        self.progress.attach(mailbox);
    }
}

impl Call {
    /// Never true for a statement of the library, so that it can end the transaction.
    pub(super) fn is_interrupted(&self) -> bool {
        self.mode == Mode::Read && self.interrupt.as_ref().is_some_and(Interrupt::is_raised)
    }
}

struct Reader {
    db: Connection,
    guard: Guard,
    /// The version of the schema in its last view.
    schema_version: u32,
}

/// A read transaction.
pub(crate) struct View {
    /// None only during the drop.
    reader: Option<Reader>,
    idle: Weak<Mutex<Vec<Reader>>>,
    mark: Option<Mark>,
    /// Set for a read of the program.
    interrupt: Option<Interrupt>,
    place: Place,
}

impl View {
    fn reader(&self) -> Result<&Reader> {
        self.reader.as_ref().ok_or(Error::ShuttingDown)
    }

    /// Runs a read of the program.
    pub(super) fn read<R>(&self, read: impl FnOnce(&Transaction<'_>) -> Result<R>) -> Result<R> {
        let Reader { db, guard, schema_version } = self.reader()?;
        let tx = Transaction { db, schema_version: *schema_version };
        let call = Call { mode: Mode::Read, interrupt: self.interrupt.clone(), ..Call::default() };

        // Discard a failure from before this read.
        native::take_io_failure();
        let (result, call) = guard.restrict(call, || read(&tx));

        // The program may have taken the error of the interrupt for the end of its rows, so even a
        // successful result is discarded.
        if call.is_interrupted() {
            return Err(wal::interrupted());
        }
        if let Some(reason) = native::take_io_failure().as_ref().and_then(shortage) {
            return Err(Error::not_ready(reason));
        }
        call.violation.map_or(result, |violation| Err(Error::Rejected(violation)))
    }

    fn write_tables(&self, out: &mut dyn Write) -> Result<(), BoxError> {
        let db = &self.reader()?.db;
        dump::write(db, &schema::migrations(db)?, schema::format(db)?, out)
    }
}

/// What a read has lacked, if that is why one of its files has failed.
fn shortage(error: &rusqlite::Error) -> Option<&'static str> {
    let rusqlite::Error::SqliteFailure(failure, _) = error else { return None };
    match i32::from(failure.extended_code) {
        ffi::SQLITE_FULL => Some("the disk has no space for a temporary file of this read"),
        ffi::SQLITE_CANTOPEN => Some(
            "cannot open a temporary file for this read: check that the process has free file \
             descriptors, and may write beside the database",
        ),
        _ => None,
    }
}

impl database::View for View {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.mark)
    }

    fn reuse(&mut self, read: &Interrupt) -> bool {
        self.interrupt = Some(read.clone());
        // An error that the program has discarded may have ended the transaction.
        self.reader().is_ok_and(|reader| !reader.db.is_autocommit()) && self.place.pass_to(read)
    }

    fn write_snapshot(&self, out: &mut dyn Write) -> Result<(), BoxError> {
        self.write_tables(out)?;
        dump::write_records(&self.reader()?.db, out)
    }

    fn digest(&self, hasher: &mut StateHasher<'_>) -> Result<(), BoxError> {
        let mut buffered = BufWriter::new(&mut *hasher);
        self.write_tables(&mut buffered)?;
        buffered.flush()?;
        drop(buffered);
        dump::for_each_record(&self.reader()?.db, |key, value| {
            Ok(database::hash_record(hasher, key, value)?)
        })
    }
}

impl Drop for View {
    fn drop(&mut self) {
        let Some(reader) = self.reader.take() else { return };
        // A connection that cannot end its transaction is not used again.
        let end = |mut end: rusqlite::CachedStatement<'_>| end.execute([]);
        let has_ended = reader.db.prepare_cached("ROLLBACK -- library").and_then(end).is_ok();
        if let Some(idle) = self.idle.upgrade().filter(|_| has_ended) {
            lock(&idle).push(reader);
        }
    }
}
