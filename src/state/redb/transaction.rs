//! The write transaction that a state machine sees, and how a refused command is undone.
//!
//! A batch of commands shares one transaction of redb, which has no savepoints inside. So `insert`
//! and `remove` note the old row. After any other change the command is *untracked*: only aborting
//! the transaction undoes it.
//!
//! `backend` calls each method of the state machine through `Transaction::run`, and after a refusal
//! calls `Transaction::undo`. The disk is *tight* if it is close to `Config::disk_reserve`. Only
//! then are the sizes of rows measured, which is why they are passed as closures.
//!
//! Invariants:
//! - Every mutable access to a table is either noted or marks the command as untracked.
//! - A command ends soon after the disk is full, because its further pages stay in memory.
//! - Keys may be equal although their bytes differ. A row keeps the bytes of its key, whereas redb
//!   keeps or replaces them depending on the state of the page.

use std::any::TypeId;
use std::borrow::Borrow;
use std::cell::{Cell, OnceCell, RefCell};
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use redb::{
    AccessGuard, Key, KeyRange, MultimapTableDefinition, MultimapTableHandle, ReadableTable,
    StorageError, TableDefinition, TableError, TableHandle, Value, WriteTransaction,
};

use super::space::{Deferring, Estimate, Space};
use super::tables::{self, AnyTable, Tables};
use crate::error::{Error, Result};
use crate::store::space::OutOfSpace;

/// The memory for the old rows of one command, in bytes. A command that needs more is untracked.
const MAX_UNDO_BYTES: usize = 4 << 20;
/// What a change whose rows the library does not see is assumed to remove, in bytes.
const UNSEEN_BYTES: usize = 64 << 10;

/// The transaction in which a command is applied. The library commits it.
pub struct Transaction {
    pub(super) tx: WriteTransaction,
    /// Whether rows keep the bytes of their keys. They do not in entries of older protocols (R53).
    pub(super) keeps_keys: bool,
    tables: Tables,
    undo: RefCell<Undo>,
    pub(super) gate: Gate,
    /// Why a table could not be opened, even if the state machine has ignored that.
    fault: OnceCell<String>,
}

/// Refuses the changes of a transaction once the disk is full.
pub(super) struct Gate {
    file: Deferring,
    pub(super) has_changed: Cell<bool>,
    /// The pages that the transaction has changed, for `Space::check`.
    pub(super) estimate: Cell<Estimate>,
    /// The bytes of the rows that the current call has removed or replaced, if the disk is tight.
    pub(super) removed: Cell<u64>,
    is_tight: bool,
}

impl Gate {
    /// Counts the change of a row, and fails if the disk is full. Call it before each change.
    /// `bytes` gives the size of the row that is written, or 0 if the change writes no row of a
    /// known size.
    pub(super) fn pass(&self, bytes: impl FnOnce() -> usize) -> Result<(), OutOfSpace> {
        self.has_changed.set(true);
        self.estimate.set(self.estimate.get().with_row(bytes));
        self.file.check()
    }

    /// Likewise, with an error for the state machine.
    fn admit(&self, bytes: impl FnOnce() -> usize) -> Result<(), StorageError> {
        self.pass(bytes).map_err(|lack| StorageError::Backend(lack.into()))
    }

    /// Counts a row that is removed or replaced. The sum decides when free pages go back to the
    /// disk.
    fn on_removed(&self, bytes: impl FnOnce() -> usize) {
        if self.is_tight {
            self.removed.set(self.removed.get() + bytes() as u64);
        }
    }

    /// Call it before a change whose rows the library does not see. `DerefMut` cannot return an
    /// error, so on a full disk this unwinds to [`Transaction::run`].
    fn admit_any(&self) {
        self.estimate.set(Estimate::UNKNOWN);
        self.on_removed(|| UNSEEN_BYTES);
        // `resume_unwind` runs no panic hook. `run` catches it, and returns the lack of space. An
        // unwind is not started where it would abort the process.
        if self.pass(|| 0).is_err() && cfg!(panic = "unwind") && !std::thread::panicking() {
            resume_unwind(Box::new(()));
        }
    }
}

/// The changes of the current command.
#[derive(Default)]
struct Undo {
    rows: Vec<OldRow>,
    bytes: usize,
    /// Whether `rows` lacks a change, so that only an abort can undo the command.
    is_untracked: bool,
}

struct OldRow {
    table: &'static dyn AnyTable,
    key: Vec<u8>,
    /// None if the row did not exist.
    value: Option<Vec<u8>>,
}

impl Transaction {
    pub(super) fn new(tx: WriteTransaction, tables: Tables, space: &Space) -> Self {
        // Unless the disk is tight, the cache also holds the pages of unsynced commits. The rows of
        // this transaction then do not bound what a sync writes, and are not measured.
        let estimate = if space.is_tight { Estimate::default() } else { Estimate::UNKNOWN };
        let gate = Gate {
            file: space.file.clone(),
            has_changed: false.into(),
            estimate: estimate.into(),
            removed: 0.into(),
            is_tight: space.is_tight,
        };
        Self {
            tx,
            keeps_keys: false,
            tables,
            undo: RefCell::default(),
            gate,
            fault: OnceCell::new(),
        }
    }

    /// Opens a table.
    ///
    /// # Errors
    /// A fatal error if `TABLES` does not list it with these types, or if it is open already.
    #[track_caller]
    pub fn open_table<K: Key + 'static, V: Value + 'static>(
        &self,
        definition: TableDefinition<'_, K, V>,
    ) -> Result<Table<'_, K, V>> {
        let listed = self.listed(definition.name())?;
        let table = self.tx.open_table(definition).map_err(|error| self.failed(&error))?;
        let looks_up_keys = self.keeps_keys && !has_one_encoding::<K>();
        Ok(Table { table, listed, undo: &self.undo, gate: &self.gate, looks_up_keys })
    }

    /// Opens a multimap table.
    ///
    /// # Errors
    /// As [`Transaction::open_table`].
    #[track_caller]
    pub fn open_multimap_table<K: Key + 'static, V: Key + 'static>(
        &self,
        definition: MultimapTableDefinition<'_, K, V>,
    ) -> Result<MultimapTable<'_, K, V>> {
        self.listed(definition.name())?;
        let table: Result<_, TableError> = self.tx.open_multimap_table(definition);
        Ok(MultimapTable {
            table: table.map_err(|error| self.failed(&error))?,
            undo: &self.undo,
            gate: &self.gate,
        })
    }

    fn listed(&self, name: &str) -> Result<&'static dyn AnyTable> {
        tables::find(self.tables.iter().copied(), name).map_err(|reason| self.failed(&reason))
    }

    /// Records a fault, so that [`Transaction::run`] fails even if the state machine ignores it.
    fn failed(&self, reason: &dyn fmt::Display) -> Error {
        Error::fatal(self.fault.get_or_init(|| reason.to_string()).as_str())
    }

    /// Runs a method of the state machine, and tracks its changes. After an error of the disk, redb
    /// refuses the commit, so that error cannot become a reply either. A lack of space replaces
    /// whatever the method has made of it, also a panic.
    pub(super) fn run<R>(&self, method: impl FnOnce(&Self) -> Result<R>) -> Result<R> {
        self.undo.take();
        self.gate.removed.set(0);

        let result = catch_unwind(AssertUnwindSafe(|| method(self)));
        if self.gate.has_changed.get() {
            self.gate.file.check()?;
        }

        let result = result.unwrap_or_else(|panic| resume_unwind(panic));
        self.fault.get().map_or(result, |fault| Err(Error::fatal(fault.as_str())))
    }

    /// Whether the last [`Transaction::run`] may have changed a table.
    pub(super) fn has_written(&self) -> bool {
        let undo = self.undo.borrow();
        undo.is_untracked || !undo.rows.is_empty()
    }

    /// Undoes the last [`Transaction::run`]. Returns false if only an abort can do that.
    pub(super) fn undo(&self) -> Result<bool> {
        let undo = self.undo.take();
        if undo.is_untracked {
            return Ok(false);
        }

        for OldRow { table, key, value } in undo.rows.iter().rev() {
            match value {
                Some(value) => {
                    let mut row = std::iter::once((key.as_slice(), value.as_slice()));
                    table.fill(&self.tx, table.table_name(), &mut row)?;
                }
                None => table.erase(&self.tx, key)?,
            }
        }
        Ok(true)
    }
}

/// Whether equal keys of this type are known to have equal bytes, which saves a lookup.
fn has_one_encoding<K: 'static>() -> bool {
    let numbers = [TypeId::of::<u32>(), TypeId::of::<u64>(), TypeId::of::<u128>()];
    let bytes = [TypeId::of::<&str>(), TypeId::of::<String>(), TypeId::of::<&[u8]>()];
    let others = [TypeId::of::<()>(), TypeId::of::<i64>(), TypeId::of::<(u64, u64)>()];
    [numbers, bytes, others].as_flattened().contains(&TypeId::of::<K>())
}

fn row_bytes<K: Key + 'static, V: Value + 'static>(
    key: &K::SelfType<'_>,
    value: &V::SelfType<'_>,
) -> usize {
    K::as_bytes(key).as_ref().len() + V::as_bytes(value).as_ref().len()
}

impl Undo {
    /// Notes a row as it was before a change. `stored` is the result of [`Table::stored_key`].
    fn note<K: Key + 'static, V: Value + 'static>(
        &mut self,
        table: &'static dyn AnyTable,
        key: &K::SelfType<'_>,
        stored: Option<Vec<u8>>,
        old: Option<&AccessGuard<'_, V>>,
    ) {
        if self.is_untracked {
            return;
        }
        let key = stored.unwrap_or_else(|| K::as_bytes(key).as_ref().to_vec());
        let value = old.map(|old| V::as_bytes(&old.value()).as_ref().to_vec());
        self.bytes += size_of::<OldRow>() + key.len() + value.as_ref().map_or(0, Vec::len);
        self.rows.push(OldRow { table, key, value });
        self.is_untracked = self.bytes > MAX_UNDO_BYTES;
    }
}

/// An open table. It has all methods of [`redb::Table`].
///
/// A refusal undoes every change. That is cheap after [`Table::insert`] and [`Table::remove`].
/// After any other change the library aborts the transaction, and applies the commands before the
/// refused one again. Refusals make a command run at most twice.
pub struct Table<'a, K: Key + 'static, V: Value + 'static> {
    table: redb::Table<'a, K, V>,
    /// The entry of this table in `StateMachine::TABLES`, through which an undo writes.
    listed: &'static dyn AnyTable,
    /// Whether equal keys may have different bytes, so that a change must find the stored ones.
    looks_up_keys: bool,
    undo: &'a RefCell<Undo>,
    gate: &'a Gate,
}

impl<K: Key + 'static, V: Value + 'static> Table<'_, K, V> {
    /// The bytes of the stored key that equals `key`. None if there is no such row, or if no lookup
    /// is needed: see `looks_up_keys`.
    fn stored_key(&self, key: &K::SelfType<'_>) -> Result<Option<Vec<u8>>, StorageError> {
        if !self.looks_up_keys {
            return Ok(None);
        }
        let row = self.table.range(key..=key)?.next().transpose()?;
        Ok(row.map(|(key, _)| K::as_bytes(&key.value()).as_ref().to_vec()))
    }

    /// Inserts a row or replaces its value, and returns the old value. As in a `BTreeMap`, a row
    /// keeps its key.
    ///
    /// # Errors
    /// As [`redb::Table::insert`].
    pub fn insert<'k, 'v>(
        &mut self,
        key: impl Borrow<K::SelfType<'k>>,
        value: impl Borrow<V::SelfType<'v>>,
    ) -> Result<Option<AccessGuard<'_, V>>, StorageError> {
        let key: &K::SelfType<'k> = key.borrow();
        let stored = self.stored_key(key)?;
        self.gate.admit(|| row_bytes::<K, V>(key, value.borrow()))?;

        let old = match &stored {
            Some(stored) => self.table.insert(K::from_bytes(stored), value)?,
            None => self.table.insert(key, value)?,
        };
        if let Some(old) = &old {
            self.gate.on_removed(|| row_bytes::<K, V>(key, &old.value()));
        }
        self.undo.borrow_mut().note::<K, V>(self.listed, key, stored, old.as_ref());
        Ok(old)
    }

    /// Removes a row, and returns its value.
    ///
    /// # Errors
    /// As [`redb::Table::remove`].
    pub fn remove<'k>(
        &mut self,
        key: impl Borrow<K::SelfType<'k>>,
    ) -> Result<Option<AccessGuard<'_, V>>, StorageError> {
        let key: &K::SelfType<'k> = key.borrow();
        let stored = self.stored_key(key)?;
        self.gate.admit(|| 0)?;

        let old = self.table.remove(key)?;
        if let Some(old) = &old {
            self.gate.on_removed(|| row_bytes::<K, V>(key, &old.value()));
        }
        self.undo.borrow_mut().note::<K, V>(self.listed, key, stored, old.as_ref());
        Ok(old)
    }

    /// Removes the rows for which `keep` returns false.
    ///
    /// # Errors
    /// As [`redb::Table::retain`].
    pub fn retain<F: for<'f> FnMut(K::SelfType<'f>, V::SelfType<'f>) -> bool>(
        &mut self,
        keep: F,
    ) -> Result<(), StorageError> {
        self.retain_in(.., keep)
    }

    /// Removes the rows in a range for which `keep` returns false.
    ///
    /// # Errors
    /// As [`redb::Table::retain_in`].
    pub fn retain_in<F: for<'f> FnMut(K::SelfType<'f>, V::SelfType<'f>) -> bool>(
        &mut self,
        range: impl KeyRange<K>,
        mut keep: F,
    ) -> Result<(), StorageError> {
        let gate = self.gate;
        gate.admit(|| 0)?;
        self.undo.borrow_mut().is_untracked = true;

        self.table.retain_in(range, |key, value| {
            let bytes = if gate.is_tight { row_bytes::<K, V>(&key, &value) } else { 0 };
            // The closure cannot fail. So once the disk is full it keeps every further row, and the
            // last `admit` returns the error.
            let is_kept = gate.file.is_behind() || keep(key, value) || gate.pass(|| 0).is_err();
            if !is_kept {
                gate.on_removed(|| bytes);
            }
            is_kept
        })?;
        gate.admit(|| 0)
    }
}

impl<'a, K: Key + 'static, V: Value + 'static> Deref for Table<'a, K, V> {
    type Target = redb::Table<'a, K, V>;

    fn deref(&self) -> &Self::Target {
        &self.table
    }
}

impl<K: Key + 'static, V: Value + 'static> DerefMut for Table<'_, K, V> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.gate.admit_any();
        self.undo.borrow_mut().is_untracked = true;
        &mut self.table
    }
}

/// An open multimap table. It has all methods of [`redb::MultimapTable`].
///
/// A refusal after a change aborts the transaction, as described at [`Table`].
pub struct MultimapTable<'a, K: Key + 'static, V: Key + 'static> {
    table: redb::MultimapTable<'a, K, V>,
    undo: &'a RefCell<Undo>,
    gate: &'a Gate,
}

impl<'a, K: Key + 'static, V: Key + 'static> Deref for MultimapTable<'a, K, V> {
    type Target = redb::MultimapTable<'a, K, V>;

    fn deref(&self) -> &Self::Target {
        &self.table
    }
}

impl<K: Key + 'static, V: Key + 'static> DerefMut for MultimapTable<'_, K, V> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.gate.admit_any();
        self.undo.borrow_mut().is_untracked = true;
        &mut self.table
    }
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction").finish_non_exhaustive()
    }
}

impl<K: Key + 'static, V: Value + 'static> fmt::Debug for Table<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Table").field(&self.table.name()).finish()
    }
}

impl<K: Key + 'static, V: Key + 'static> fmt::Debug for MultimapTable<'_, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MultimapTable").field(&self.table.name()).finish()
    }
}
