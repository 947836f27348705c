//! Connects redb to the layer for databases.

use std::io::Write;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use redb::{ReadTransaction, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableHandle};

use super::shrinking::Usage;
use super::smooth::{SYNC_BYTES, Smooth};
use super::tables::{self, RECORDS, mark_table};
use super::{Queries, Redb, StateMachine, Transaction, snapshot};
use crate::base::lock::lock;
use crate::base::protocol::DATABASE_RULES;
use crate::error::{Error, Result};
use crate::state::typed::database::{self, Answering, Backend, Link, Outcome, Readers, Records};
use crate::storage::vfs::{RealVfs, Vfs};
use crate::store::demands::Growth;
use crate::store::digest::StateHasher;
use crate::store::durable::Mark;
use crate::store::stream::{BoxError, Snapshot};
use crate::store::{Command, Context};

pub(crate) struct OpenDatabase<M> {
    /// None while it is closed.
    db: Mutex<Option<Arc<redb::Database>>>,
    path: PathBuf,
    usage: Arc<Usage>,
    machine: Arc<M>,
}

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
    path: PathBuf,
    growth: Option<Arc<Growth>>,
    machine: Arc<M>,
}

pub(crate) struct Batch<'a, M> {
    tx: Transaction,
    writer: &'a mut Writer<M>,
    is_aborted: bool,
}

pub(super) fn open<M: StateMachine>(
    path: &Path,
    machine: M,
) -> Result<(OpenDatabase<M>, Writer<M>), BoxError> {
    let (usage, machine) = (Usage::probe(path), Arc::new(machine));
    let shared = OpenDatabase { db: Mutex::default(), path: path.to_owned(), usage, machine };
    let writer = Redb::<M>::reopen(&shared)?;
    tables::prepare::<M>(&writer.db)?;
    Ok((shared, writer))
}

fn read_mark<M: StateMachine>(tx: &ReadTransaction) -> Result<Option<Mark>, BoxError> {
    let mark = tx.open_table(mark_table::<M>())?.get_owned(())?;
    mark.map(|bytes| Mark::from_bytes(bytes.value())).transpose()
}

impl<M: StateMachine> Backend for Redb<M> {
    type Readers = OpenDatabase<M>;
    type Writer = Writer<M>;

    fn new(link: Link<OpenDatabase<M>>) -> Self {
        Self(link)
    }

    fn frees_space(command: &M::Command) -> bool {
        M::frees_space(command)
    }

    fn link(&self) -> &Link<OpenDatabase<M>> {
        &self.0
    }

    fn descriptors(_views: usize) -> usize {
        2
    }

    fn reopen(shared: &OpenDatabase<M>) -> Result<Writer<M>, BoxError> {
        let db = Smooth::open(&shared.path, M::CACHE_BYTES, shared.usage.clone())?;
        *lock(&shared.db) = Some(db.shared());
        let (path, growth) = (shared.path.clone(), shared.growth());
        Ok(Writer { db, path, growth, machine: shared.machine.clone() })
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
        let db = lock(&self.db).clone().ok_or(Error::ShuttingDown)?;
        let tx = db.begin_read().map_err(Error::fatal)?;
        Ok(View { tx, _guard: None, _db: Some(db), machine: PhantomData })
    }

    fn close(&self) {
        *lock(&self.db) = None;
    }

    fn growth(&self) -> Option<Arc<Growth>> {
        self.usage.growth.clone()
    }
}

impl<M: StateMachine> database::View for View<M> {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        read_mark::<M>(&self.tx)
    }

    /// Another program may have filled the tables.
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
            table.scan(&self.tx, &mut |key, value| match name == RECORDS.name() {
                true => Ok(database::hash_record(hasher, key, value)?),
                false => Ok(hasher.unordered(&[name.as_bytes(), key, value])?),
            })?;
        }
        Ok(())
    }
}

impl<M: StateMachine> Writer<M> {
    /// Commits rows that come from no command.
    pub(super) fn fill(&mut self, fill: impl FnOnce(&Transaction) -> Result<()>) -> Result<()> {
        let mut tx = Transaction::new(self.db.begin_write()?, M::TABLES);
        tx.keeps_keys = true;
        tx.run(fill)?;
        Ok(self.db.commit(tx.tx)?)
    }
}

impl<M: StateMachine> database::Writer<Redb<M>> for Writer<M> {
    type Transaction<'a> = Batch<'a, M>;

    fn begin(&mut self) -> Result<Batch<'_, M>> {
        let tx = Transaction::new(self.db.begin_write()?, M::TABLES);
        Ok(Batch { tx, writer: self, is_aborted: false })
    }

    fn freeze(&mut self) -> Result<View<M>> {
        let (tx, guard) = self.db.freeze()?;
        Ok(View { tx, _guard: Some(guard), _db: None, machine: PhantomData })
    }

    /// A close writes the unsynced commits, and would lose them on a full disk.
    fn can_close(&self) -> bool {
        let usable = |free| self.growth.as_ref().map_or(free, |growth| growth.usable(free));
        let is_enough = |free| usable(free) > 2 * SYNC_BYTES as u64;
        !self.db.has_unsynced_commits() || RealVfs.free_space(&self.path).is_none_or(is_enough)
    }

    /// No staged table exists before: the start has deleted them, and a failure stops the node.
    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        snapshot::read::<M>(snapshot, Some(&mut self.db))?;
        let old = self.db.begin_read()?;
        let batch = self.begin()?;
        for table in tables::replicated(M::TABLES) {
            table.swap_in(&batch.tx.tx)?;
        }
        // The hook needs the state from before the backup, not a later one.
        let is_behind = read_mark::<M>(&old)?.is_some_and(|own| own.index() < mark.index());
        if let Some(hooks) = M::PREDECESSOR.filter(|_| is_behind && !snapshot.is_of_replica()) {
            batch.tx.run(|new| Ok(hooks.restored_backup(&old, new)?))?;
        }
        drop(old);
        Ok(database::Transaction::commit(batch, mark, true)?)
    }
}

impl<M: StateMachine> Batch<'_, M> {
    /// Undoes the last call of the state machine, if its result is a refusal.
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
        self.tx.tx.open_table(RECORDS)?.insert(key, value)?;
        Ok(())
    }

    fn remove_record(&mut self, key: &[u8]) -> Result<()> {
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
        let reply = self.tx.run(|tx| self.writer.machine.apply(tx, command, context));
        self.undo_refusal(reply)
    }

    fn is_aborted(&self) -> bool {
        self.is_aborted
    }

    /// So no command runs more than twice, however many are refused.
    fn should_commit(&self, is_repeated: bool) -> bool {
        is_repeated
    }

    fn commit_part(self, mark: Mark) -> Result<()> {
        let mut tx = self.tx.tx;
        tx.open_table(mark_table::<M>())?.insert((), mark.to_bytes().as_slice())?;
        tx.set_durability(redb::Durability::None).map_err(Error::fatal)?;
        tx.commit().map_err(Error::fatal)
    }

    fn next_wake(&mut self) -> Result<Option<SystemTime>> {
        let deadline = self.tx.run(|tx| self.writer.machine.next_wake(tx));
        match self.tx.has_written() {
            true => Err(Error::fatal("next_wake has changed a table: do that in wake")),
            false => self.undo_refusal(deadline),
        }
    }

    fn wake(&mut self, context: &Context) -> Result<Option<M::Reply>> {
        self.tx.keeps_keys = context.protocol >= DATABASE_RULES;
        let reply = self.tx.run(|tx| self.writer.machine.wake(tx, context));
        self.undo_refusal(reply)
    }

    fn commit(self, mark: Mark, sync: bool) -> Result<()> {
        let (tx, db) = (self.tx.tx, &mut self.writer.db);
        tx.open_table(mark_table::<M>())?.insert((), mark.to_bytes().as_slice())?;
        Ok(if sync { db.sync(tx) } else { db.commit(tx) }?)
    }
}
