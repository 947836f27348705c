//! Implements the traits of `typed::database` for redb.
//!
//! That layer decides what a transaction holds, and this file how redb runs it. [`OpenDatabase`]
//! serves reads, [`Writer`] begins transactions and restores snapshots, and a [`Batch`] is one write
//! transaction. The *mark* is the position in the log that the database has reached.
//!
//! On a full disk, a sync of redb succeeds without being durable. So each commit that must be
//! durable is followed by a check of the file (R58).
//!
//! The disk is *tight* if it is close to `Config::disk_reserve`. A *sweep* returns the free pages
//! of the file to the disk: see `space`. A restore fills *staged* tables, which then replace the
//! real ones. The `gate` of a transaction counts each change, and fails once the disk is full.

use std::io::Write;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use redb::{ReadTransaction, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableHandle};

use super::shrinking::Usage;
use super::smooth::Smooth;
use super::tables::{self, RECORDS, mark_table};
use super::{Queries, Redb, StateMachine, Transaction, snapshot};
use crate::base::lock::lock;
use crate::base::protocol::DATABASE_RULES;
use crate::error::{Error, Result};
use crate::state::typed::database::{self, Answering, Backend, Link, Outcome, Readers, Records};
use crate::store::demands::Growth;
use crate::store::digest::StateHasher;
use crate::store::durable::Mark;
use crate::store::stream::{BoxError, Snapshot};
use crate::store::{Command, Context};

/// The database for reads. None while it is closed.
type Slot = Arc<Mutex<Option<Arc<redb::Database>>>>;

/// The part of a database that handles share.
pub(crate) struct OpenDatabase<M> {
    db: Slot,
    path: PathBuf,
    usage: Arc<Usage>,
    machine: Arc<M>,
}

/// A read transaction.
pub(crate) struct View<M> {
    pub(super) tx: ReadTransaction,
    /// Shows [`Smooth`] that a long view is open.
    _guard: Option<Arc<()>>,
    /// A read keeps the database open after its node has stopped.
    _db: Option<Arc<redb::Database>>,
    machine: PhantomData<fn() -> M>,
}

pub(crate) struct Writer<M> {
    db: Smooth,
    readers: Slot,
    /// Whether a restore may have left staged tables.
    has_staged: bool,
    machine: Arc<M>,
}

pub(crate) struct Batch<'a, M> {
    tx: Transaction,
    writer: &'a mut Writer<M>,
    /// Whether a refused command could not be undone alone, so that `tx` must be dropped.
    is_aborted: bool,
    /// The bytes that its commands with `frees_space` have deleted.
    deleted: u64,
}

pub(super) fn open<M: StateMachine>(
    path: &Path,
    machine: M,
) -> Result<(OpenDatabase<M>, Writer<M>), BoxError> {
    let usage = Usage::probe(path);
    let machine = Arc::new(machine);
    let shared = OpenDatabase { db: Slot::default(), path: path.to_owned(), usage, machine };

    let mut writer = Redb::<M>::reopen(&shared)?;
    tables::prepare::<M>(&mut writer.db)?;
    // A kill may have left the pages of a large command or of a restore.
    if writer.db.space.is_tight {
        writer.db.sweep()?;
    }
    Ok((shared, writer))
}

fn open_file<M: StateMachine>(path: &Path, usage: &Arc<Usage>) -> Result<Smooth, BoxError> {
    let mut db = Smooth::open(path, M::CACHE_BYTES, usage.clone())?;
    db.space.measure()?;
    // If the file cannot grow, the node must know how much of it is unused.
    if db.space.is_tight && usage.growth.is_some() {
        db.sweep()?;
    }
    Ok(db)
}

/// Writes the mark, or with None removes it. Returns the bytes of the old mark.
fn replace_mark<M: StateMachine>(
    tx: &redb::WriteTransaction,
    mark: Option<&[u8]>,
) -> Result<Option<Vec<u8>>> {
    let mut table = tx.open_table(mark_table::<M>())?;
    let old = match mark {
        Some(mark) => table.insert((), mark)?,
        None => table.remove(())?,
    };
    Ok(old.map(|old| old.value().to_vec()))
}

fn read_mark<M: StateMachine>(tx: &ReadTransaction) -> Result<Option<Mark>, BoxError> {
    let mark = tx.open_table(mark_table::<M>())?.get_owned(())?;
    mark.map(|bytes| Mark::from_bytes(bytes.value())).transpose()
}

impl<M: StateMachine> Backend for Redb<M> {
    type Readers = OpenDatabase<M>;
    type Writer = Writer<M>;
    const REFUSES_REUSED_KEYS: bool = M::REFUSES_REUSED_KEYS;

    fn new(link: Link<OpenDatabase<M>>) -> Self {
        Self(link)
    }

    fn frees_space(command: &M::Command) -> bool {
        M::frees_space(command)
    }

    fn link(&self) -> &Link<OpenDatabase<M>> {
        &self.0
    }

    /// `Shrinking` has one descriptor for its IO, and one for redb's file locks. Views need none.
    fn descriptors(_views: usize) -> usize {
        2
    }

    fn reopen(shared: &OpenDatabase<M>) -> Result<Writer<M>, BoxError> {
        let db = open_file::<M>(&shared.path, &shared.usage)?;
        *lock(&shared.db) = Some(db.shared());
        Ok(Writer {
            db,
            readers: shared.db.clone(),
            has_staged: false,
            machine: shared.machine.clone(),
        })
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError> {
        snapshot::read::<M>(snapshot, None)
    }
}

impl<M: Queries> Answering for Redb<M> {
    fn answer(shared: &OpenDatabase<M>, view: &View<M>, query: M::Query) -> Result<M::Answer> {
        shared.machine.query(&view.tx, query)
    }
}

impl<M: StateMachine> Readers for OpenDatabase<M> {
    type View = View<M>;

    fn view(&self) -> Result<View<M>> {
        let slot = lock(&self.db);
        let db = slot.clone().ok_or(Error::ShuttingDown)?;
        let tx = db.begin_read().map_err(Error::fatal)?;
        Ok(View { tx, _guard: None, _db: Some(db), machine: PhantomData })
    }

    fn close(&self) {
        *lock(&self.db) = None;
    }

    fn set_reserve(&self, bytes: u64) {
        self.usage.reserve.store(bytes, Relaxed);
    }

    fn growth(&self) -> Option<Arc<Growth>> {
        self.usage.growth.clone()
    }
}

impl<M: StateMachine> database::View for View<M> {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        read_mark::<M>(&self.tx)
    }

    /// A missing mark is not enough, because another program may have filled the tables.
    fn is_new(&self) -> Result<bool, BoxError> {
        for table in self.tx.list_tables()? {
            if !self.tx.open_untyped_table(table)?.is_empty()? {
                return Ok(false);
            }
        }
        for table in self.tx.list_multimap_tables()? {
            if !self.tx.open_untyped_multimap_table(table)?.is_empty()? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn write_snapshot(&self, out: &mut dyn Write) -> Result<(), BoxError> {
        snapshot::write::<M>(&self.tx, out)
    }

    /// Neither the order of `TABLES` nor an empty table changes the digest.
    fn digest(&self, hasher: &mut StateHasher<'_>) -> Result<(), BoxError> {
        for table in tables::replicated(M::TABLES) {
            let name = table.table_name();
            table.scan(&self.tx, &mut |key, value| {
                if name == RECORDS.name() {
                    Ok(database::hash_record(hasher, key, value)?)
                } else {
                    Ok(hasher.unordered(&[name.as_bytes(), key, value])?)
                }
            })?;
        }
        Ok(())
    }
}

impl<M: StateMachine> Writer<M> {
    /// Commits rows that come from no command.
    pub(super) fn fill(&mut self, fill: impl FnOnce(&Transaction) -> Result<()>) -> Result<()> {
        let mut tx = self.transaction()?;
        tx.keeps_keys = true;
        tx.run(fill)?;
        Ok(self.db.commit(tx.tx)?)
    }

    fn transaction(&self) -> Result<Transaction> {
        Ok(Transaction::new(self.db.begin_write()?, M::TABLES, &self.db.space))
    }

    /// Replaces the tables by the staged ones, durably or not at all.
    fn swap_in(&mut self, is_backup: bool, mark: Mark) -> Result<(), BoxError> {
        let old = self.db.begin_read()?;
        let tx = self.transaction()?;
        tx.gate.pass(|| 0)?;
        let before = tx.tx.ephemeral_savepoint()?;
        for table in tables::replicated(M::TABLES) {
            table.swap_in(&tx.tx)?;
        }

        // Only a backup that replaces an earlier state is shown to the predecessor. Its hook needs
        // the state from before the backup, so it is not called if the database is already at or
        // beyond the mark of the backup.
        let is_older = read_mark::<M>(&old)?.is_some_and(|own| own.index() < mark.index());
        if let Some(hooks) = M::PREDECESSOR.filter(|_| is_older && is_backup) {
            tx.run(|new| Ok(hooks.restored_backup(&old, new)?))?;
        }
        drop(old);

        replace_mark::<M>(&tx.tx, Some(&mark.to_bytes()))?;
        self.db.space.check(&tx.tx, tx.gate.estimate.get())?;

        // No read may see a commit that is taken back. `OpenDatabase::view` needs this lock, which
        // is held until the function returns.
        let _readers = lock(&self.readers);
        self.db.sync(tx.tx)?;
        let Err(lack) = self.db.space.file.check() else { return Ok(()) };

        // The disk has filled during the commit, so the sync is only queued. Take the commit back.
        let mut tx = self.db.begin_write()?;
        tx.restore_savepoint(&before)?;
        self.db.sync(tx)?;
        Err(lack.into())
    }
}

impl<M: StateMachine> database::Writer<Redb<M>> for Writer<M> {
    type Transaction<'a> = Batch<'a, M>;

    fn begin(&mut self) -> Result<Batch<'_, M>> {
        self.db.make_room()?;
        let tx = self.transaction()?;
        Ok(Batch { tx, writer: self, is_aborted: false, deleted: 0 })
    }

    fn keep_free(&mut self, bytes: u64, _reserve: u64) {
        self.db.space.keep_free = bytes;
    }

    fn recover(&mut self) -> Result<()> {
        self.db.release_attempt()?;
        if std::mem::take(&mut self.has_staged) {
            self.db.space.open_reserve()?;
            tables::prepare::<M>(&mut self.db)?;
            self.db.sweep()?;
        }
        Ok(())
    }

    fn freeze(&mut self) -> Result<View<M>> {
        let (tx, guard) = self.db.freeze()?;
        Ok(View { tx, _guard: Some(guard), _db: None, machine: PhantomData })
    }

    fn can_trim(&self) -> bool {
        self.db.space.deleted > 0
    }

    fn trim(&mut self) -> Result<()> {
        Ok(self.db.release_deletes()?)
    }

    /// A close writes the unsynced commits, and would lose them on a full disk.
    fn prepare_close(&mut self) -> bool {
        self.db.release_deletes().is_ok()
            && (!self.db.has_unsynced_commits() || self.db.space.flush().unwrap_or(false))
    }

    /// It begins without staged tables, because the start and `recover` delete them.
    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        self.db.make_room()?;
        self.db.space.file.check()?;

        self.has_staged = true;
        snapshot::read::<M>(snapshot, Some(&mut self.db))?;
        self.swap_in(!snapshot.is_of_replica(), mark)?;
        self.has_staged = false;

        // A sweep and a flush both free the pages of the old tables.
        self.db.space.measure()?;
        if self.db.space.is_tight { self.db.sweep() } else { self.db.space.flush().map(drop) }
    }
}

impl<M: StateMachine> Batch<'_, M> {
    /// Writes the mark, and commits with `end` if the transaction fits.
    fn finish(
        self,
        mark: Mark,
        end: impl FnOnce(&mut Smooth, redb::WriteTransaction) -> Result<(), BoxError>,
    ) -> Result<()> {
        let db = &mut self.writer.db;
        db.space.file.check()?;
        replace_mark::<M>(&self.tx.tx, Some(&mark.to_bytes()))?;
        db.space.check(&self.tx.tx, self.tx.gate.estimate.get())?;

        end(db, self.tx.tx)?;
        if self.deleted > 0 {
            db.on_deleted(self.deleted)?;
        }
        Ok(())
    }

    /// Commits a mark durably or not at all.
    fn sync_mark(self, mark: Mark) -> Result<()> {
        let db = &mut self.writer.db;
        db.space.file.check()?;
        let old = replace_mark::<M>(&self.tx.tx, Some(&mark.to_bytes()))?;
        db.sync(self.tx.tx)?;
        let Err(lack) = db.space.file.check() else { return Ok(()) };

        // The disk has filled during the commit, so the sync is only queued. Take the mark back.
        let tx = db.begin_write()?;
        replace_mark::<M>(&tx, old.as_deref())?;
        db.sync(tx)?;
        Err(lack.into())
    }

    /// Undoes the last call of the state machine, if its result is a refusal. If that call cannot
    /// be undone alone, it sets `is_aborted`.
    fn undo_refusal<T>(&mut self, result: Result<T>) -> Result<T> {
        self.tx.keeps_keys = false;
        let Err(Error::Rejected(reason) | Error::Invalid(reason)) = result else { return result };
        self.is_aborted = !self.tx.undo()?;
        Err(Error::Rejected(reason))
    }
}

impl<M: StateMachine> Records for Batch<'_, M> {
    fn record(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.tx.tx.open_table(RECORDS)?.get(key)?.map(|value| value.value().to_vec()))
    }

    fn set_record(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.tx.gate.pass(|| key.len() + value.len())?;
        self.tx.tx.open_table(RECORDS)?.insert(key, value)?;
        Ok(())
    }

    fn remove_record(&mut self, key: &[u8]) -> Result<()> {
        self.tx.gate.pass(|| 0)?;
        self.tx.tx.open_table(RECORDS)?.remove(key)?;
        Ok(())
    }

    fn recall_elsewhere(&mut self, command: &Command<'_>) -> Result<Option<Outcome>> {
        M::PREDECESSOR.map_or(Ok(None), |old| self.tx.run(|tx| Ok(old.recall(tx, command)?)))
    }

    fn remember_elsewhere(&mut self, command: &Command<'_>, outcome: &Outcome) -> Result<bool> {
        let Some(old) = M::PREDECESSOR else { return Ok(false) };
        self.tx.run(|tx| Ok(old.remember(tx, command, outcome)?))
    }

    fn repeats_are_equal(&self) -> bool {
        M::PREDECESSOR.is_some_and(|old| old.repeats_are_equal())
    }
}

impl<M: StateMachine> database::Transaction<Redb<M>> for Batch<'_, M> {
    fn apply(&mut self, command: M::Command, context: &Context) -> Result<M::Reply> {
        self.tx.keeps_keys = context.protocol >= DATABASE_RULES;
        let frees_space = M::frees_space(&command);
        let reply = self.tx.run(|tx| self.writer.machine.apply(tx, command, context));
        if frees_space {
            // Even a delete that finds no row counts, so that it can cause a sweep. That returns the
            // pages of earlier commands to a full disk.
            self.deleted += self.tx.gate.removed.get().max(1);
        }
        self.undo_refusal(reply)
    }

    fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    /// A transaction that has repeated commands commits at once. So no command runs more than
    /// twice, however many are refused.
    fn should_commit(&self, is_repeated: bool) -> bool {
        is_repeated
    }

    fn check_space(&mut self) -> Result<()> {
        Ok(self.writer.db.space.check(&self.tx.tx, self.tx.gate.estimate.get())?)
    }

    fn commit_part(self, mark: Mark) -> Result<()> {
        self.finish(mark, Smooth::commit_part)
    }

    fn next_wake(&mut self) -> Result<Option<SystemTime>> {
        let deadline = self.tx.run(|tx| self.writer.machine.next_wake(tx));
        if self.tx.has_written() {
            return Err(Error::fatal("next_wake has changed a table: do that in wake"));
        }
        self.undo_refusal(deadline)
    }

    fn wake(&mut self, context: &Context) -> Result<Option<M::Reply>> {
        self.tx.keeps_keys = context.protocol >= DATABASE_RULES;
        let reply = self.tx.run(|tx| self.writer.machine.wake(tx, context));
        self.undo_refusal(reply)
    }

    fn commit(self, mark: Mark, sync: bool) -> Result<()> {
        if !sync {
            return self.finish(mark, Smooth::commit);
        }
        if !self.tx.gate.has_changed.get() {
            return self.sync_mark(mark);
        }

        // The layer syncs only a mark, so it does not get here. Other changes could not be taken
        // back, so a full disk must not become `OutOfSpace`, which promises a rollback. The error
        // is turned into a text, which makes it fatal.
        self.finish(mark, |db, tx| {
            db.sync(tx)?;
            Ok(db.space.file.check().map_err(|lack| lack.to_string())?)
        })
    }
}

#[cfg(all(test, target_os = "linux"))]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
