//! Tables whose rows are handled as bytes, and the list of the tables of a state machine.
//!
//! Snapshots, digests and the undo of a command must handle every table without knowing its types,
//! which `Untyped` allows. The library has two tables of its own: the *records* hold replicated
//! data such as idempotency keys, and the *mark* is the position in the log.
//!
//! Invariant: after [`prepare`], the database has exactly the listed tables and those of the
//! library. So no row can be missing from a snapshot.

use std::panic::catch_unwind;

use redb::{
    Key, MultimapTableDefinition, MultimapTableHandle, ReadTransaction, ReadableMultimapTable,
    ReadableTable, ReadableTableMetadata, TableDefinition, TableHandle, Value, WriteTransaction,
};

use super::StateMachine;
use super::smooth::Smooth;
use crate::store::stream::BoxError;

/// The names of the library's tables begin with this.
const RESERVED: &str = "raftline.";
/// The suffix of the name of a table that a restore is filling.
const STAGED: &str = ".staged";

pub(super) const RECORDS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("raftline.records");
const MARK: TableDefinition<(), &[u8]> = TableDefinition::new("raftline.mark");

pub(super) type Tables = &'static [&'static dyn AnyTable];
type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), BoxError>;
type Pairs<'a, 'b> = &'a mut dyn Iterator<Item = (&'b [u8], &'b [u8])>;

/// A [`TableDefinition`] or a [`MultimapTableDefinition`] of any types, for
/// [`StateMachine::TABLES`].
#[expect(private_bounds, reason = "only this crate implements it")]
pub trait AnyTable: Untyped {}

impl<K: Key, V: Value> AnyTable for TableDefinition<'static, K, V> {}
impl<K: Key, V: Key> AnyTable for MultimapTableDefinition<'static, K, V> {}

/// The operations on a table whose rows are passed as bytes.
pub(super) trait Untyped {
    fn table_name(&self) -> &str;

    /// Describes the types of its keys and values. Snapshots hold it.
    fn types(&self) -> String;

    /// Passes every row to `visit`, in the order of the keys.
    fn scan(&self, tx: &ReadTransaction, visit: Visit<'_>) -> Result<(), BoxError>;

    /// Inserts rows into the table with this name and these types, which it creates if necessary.
    fn fill(&self, tx: &WriteTransaction, name: &str, rows: Pairs<'_, '_>) -> Result<(), BoxError>;

    /// Whether these bytes are a row of its types.
    fn check(&self, key: &[u8], value: &[u8]) -> bool;

    /// Removes the rows with this key.
    fn erase(&self, tx: &WriteTransaction, key: &[u8]) -> Result<(), BoxError>;

    /// Replaces the table by its staged rows. redb reads all old rows to free their pages, so this
    /// takes long if they are many.
    fn swap_in(&self, tx: &WriteTransaction) -> Result<(), BoxError>;
}

impl<K: Key, V: Value> Untyped for TableDefinition<'static, K, V> {
    fn table_name(&self) -> &str {
        self.name()
    }

    fn types(&self) -> String {
        format!("{} to {}", K::type_name().name(), V::type_name().name())
    }

    fn scan(&self, tx: &ReadTransaction, visit: Visit<'_>) -> Result<(), BoxError> {
        for row in tx.open_table(*self)?.iter()? {
            let (key, value) = row?;
            visit(K::as_bytes(&key.value()).as_ref(), V::as_bytes(&value.value()).as_ref())?;
        }
        Ok(())
    }

    fn fill(&self, tx: &WriteTransaction, name: &str, rows: Pairs<'_, '_>) -> Result<(), BoxError> {
        let mut table = tx.open_table(TableDefinition::<K, V>::new(name))?;
        for (key, value) in rows {
            table.insert(K::from_bytes(key), V::from_bytes(value))?;
        }
        Ok(())
    }

    fn check(&self, key: &[u8], value: &[u8]) -> bool {
        decodes::<K>(key) && decodes::<V>(value)
    }

    fn erase(&self, tx: &WriteTransaction, key: &[u8]) -> Result<(), BoxError> {
        tx.open_table(*self)?.remove(K::from_bytes(key))?;
        Ok(())
    }

    fn swap_in(&self, tx: &WriteTransaction) -> Result<(), BoxError> {
        tx.delete_table(*self)?;
        Ok(tx.rename_table(TableDefinition::<K, V>::new(&staged(self.name())), *self)?)
    }
}

impl<K: Key, V: Key> Untyped for MultimapTableDefinition<'static, K, V> {
    fn table_name(&self) -> &str {
        self.name()
    }

    fn types(&self) -> String {
        format!("{} to many {}", K::type_name().name(), V::type_name().name())
    }

    fn scan(&self, tx: &ReadTransaction, visit: Visit<'_>) -> Result<(), BoxError> {
        for row in tx.open_multimap_table(*self)?.iter()? {
            let (key, values) = row?;
            for value in values {
                visit(K::as_bytes(&key.value()).as_ref(), V::as_bytes(&value?.value()).as_ref())?;
            }
        }
        Ok(())
    }

    fn fill(&self, tx: &WriteTransaction, name: &str, rows: Pairs<'_, '_>) -> Result<(), BoxError> {
        let mut table = tx.open_multimap_table(MultimapTableDefinition::<K, V>::new(name))?;
        for (key, value) in rows {
            table.insert(K::from_bytes(key), V::from_bytes(value))?;
        }
        Ok(())
    }

    fn check(&self, key: &[u8], value: &[u8]) -> bool {
        decodes::<K>(key) && decodes::<V>(value)
    }

    fn erase(&self, tx: &WriteTransaction, key: &[u8]) -> Result<(), BoxError> {
        tx.open_multimap_table(*self)?.remove_all(K::from_bytes(key))?;
        Ok(())
    }

    fn swap_in(&self, tx: &WriteTransaction) -> Result<(), BoxError> {
        tx.delete_multimap_table(*self)?;
        let name = staged(self.name());
        Ok(tx.rename_multimap_table(MultimapTableDefinition::<K, V>::new(&name), *self)?)
    }
}

/// Whether `bytes` are a value of this type. redb's decoders return no errors, but panic.
fn decodes<V: Value>(bytes: &[u8]) -> bool {
    V::fixed_width().is_none_or(|width| width == bytes.len())
        && catch_unwind(|| drop(V::from_bytes(bytes))).is_ok()
}

/// The name of the table that a restore fills, before it replaces `table`.
pub(super) fn staged(table: &str) -> String {
    format!("{table}{STAGED}")
}

pub(super) fn mark_table<M: StateMachine>() -> TableDefinition<'static, (), &'static [u8]> {
    M::PREDECESSOR.map_or(MARK, |old| old.mark_table())
}

/// The tables of the replicated state: the listed ones and the records.
pub(super) fn replicated(tables: Tables) -> impl Iterator<Item = &'static dyn AnyTable> {
    tables.iter().copied().chain([&RECORDS as &dyn AnyTable])
}

/// Finds a table by its name.
pub(super) fn find(
    mut tables: impl Iterator<Item = &'static dyn AnyTable>,
    name: &str,
) -> Result<&'static dyn AnyTable, String> {
    tables.find(|table| table.table_name() == name).ok_or_else(|| unlisted(name))
}

fn unlisted(name: &str) -> String {
    format!(
        "the table {name:?} is not in StateMachine::TABLES, so snapshots would lack its rows: list \
         it, or run the version of the program that does"
    )
}

/// Creates the tables that are missing. Deletes those of an interrupted restore, and empty ones
/// that are not listed, which another version of the program has created.
pub(super) fn prepare<M: StateMachine>(db: &mut Smooth) -> Result<(), BoxError> {
    let mark = mark_table::<M>();
    for (count, table) in M::TABLES.iter().enumerate() {
        let name = table.table_name();
        if name.starts_with(RESERVED) || name.ends_with(STAGED) || name == mark.name() {
            return Err(format!("the table name {name:?} is reserved for the library").into());
        }
        if find(M::TABLES.iter().copied().take(count), name).is_ok() {
            return Err(format!("StateMachine::TABLES lists the table {name:?} twice").into());
        }
    }

    // Delete the tables that are not listed.
    let is_known = |name: &str| name == mark.name() || find(replicated(M::TABLES), name).is_ok();
    let view = db.begin_read()?;
    let tx = db.begin_write()?;
    for table in view.list_tables()?.filter(|table| !is_known(table.name())) {
        may_delete(table.name(), view.open_untyped_table(table.clone())?.is_empty()?)?;
        tx.delete_table(table)?;
    }
    for table in view.list_multimap_tables()?.filter(|table| !is_known(table.name())) {
        may_delete(table.name(), view.open_untyped_multimap_table(table.clone())?.is_empty()?)?;
        tx.delete_multimap_table(table)?;
    }

    let before = view.list_tables()?.count() + view.list_multimap_tables()?.count();
    let count_tables =
        || Ok::<_, BoxError>(tx.list_tables()?.count() + tx.list_multimap_tables()?.count());
    let after_deleting = count_tables()?;
    drop(view);

    // Create the tables that are missing.
    for table in replicated(M::TABLES) {
        table.fill(&tx, table.table_name(), &mut std::iter::empty())?;
    }
    tx.open_table(mark)?;
    let after_creating = count_tables()?;

    // Commit only a change. A close has trimmed the file, so even an empty commit may double it,
    // which a full disk refuses.
    if after_deleting == before && after_creating == before {
        return Ok(tx.abort()?);
    }
    db.sync(tx)
}

/// Fails unless a table that is not listed is empty, or is left from an interrupted restore.
fn may_delete(name: &str, is_empty: bool) -> Result<(), String> {
    if is_empty || name.ends_with(STAGED) { Ok(()) } else { Err(unlisted(name)) }
}
