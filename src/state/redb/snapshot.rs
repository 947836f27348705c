//! The snapshot of a redb database, and its restore.
//!
//! A snapshot is [`MAGIC`] and a sequence of items, each a tag and two fields. A field is a
//! big-endian `u32` and that many bytes. [`TABLE`] has the name and the types of a table, and each
//! [`ROW`] after it a key and a value. The tag [`END`] has no fields. Empty tables are left out, so
//! a program that does not know a new table reads the snapshot until the table is used.
//!
//! A restore in one transaction would end with one long sync, for which every other sync on that
//! disk waits. So short transactions fill staged tables, and the last one swaps them in.
//!
//! A *staged* table has the name of a real table with a suffix. `backend` swaps them in after
//! `read` has returned. A *predecessor* is a hand-written Store whose snapshots the state machine
//! can still read and write: see `Predecessor`.

use std::borrow::Borrow;
use std::fmt;
use std::io::{self, BufRead, BufReader, Read, Write};

use redb::{Key, ReadTransaction, TableDefinition, Value};

use super::StateMachine;
use super::smooth::{SYNC_BYTES, Smooth};
use super::space::Estimate;
use super::tables::{self, AnyTable, Tables, Untyped, staged};
use crate::store::space::OutOfSpace;
use crate::store::stream::{BoxError, Snapshot};

/// The last byte is the version of the format.
const MAGIC: &[u8] = b"\xc1raftline.redb\x01";
const END: u8 = 0;
const TABLE: u8 = 1;
const ROW: u8 = 2;

pub(super) fn write<M: StateMachine>(
    tx: &ReadTransaction,
    out: &mut dyn Write,
) -> Result<(), BoxError> {
    if let Some(old) = M::PREDECESSOR
        && old.write_snapshot(tx, out)?
    {
        return Ok(());
    }

    out.write_all(MAGIC)?;
    for table in tables::replicated(M::TABLES) {
        // The first row writes the item of its table, so an empty table is left out.
        let mut types = Some(table.types());
        table.scan(tx, &mut |key, value| {
            if let Some(types) = types.take() {
                write_item(out, TABLE, [table.table_name().as_bytes(), types.as_bytes()])?;
            }
            write_item(out, ROW, [key, value])
        })?;
    }
    Ok(out.write_all(&[END])?)
}

fn write_item(out: &mut dyn Write, tag: u8, fields: [&[u8]; 2]) -> Result<(), BoxError> {
    out.write_all(&[tag])?;
    for field in fields {
        out.write_all(&u32::try_from(field.len())?.to_be_bytes())?;
        out.write_all(field)?;
    }
    Ok(())
}

/// Reads a whole snapshot. With a database, its rows are then in the staged tables.
pub(super) fn read<M: StateMachine>(
    snapshot: &mut Snapshot,
    db: Option<&mut Smooth>,
) -> Result<(), BoxError> {
    let mut rows = Rows { tables: M::TABLES, db, pending: Vec::new(), bytes: 0, needed: None };
    let mut head = Vec::new();
    snapshot.take(MAGIC.len() as u64).read_to_end(&mut head)?;
    let mut input = BufReader::new(snapshot);

    if head == MAGIC {
        read_items(&mut input, &mut rows)?;
    } else if let Some(old) = M::PREDECESSOR {
        // The predecessor gets the whole snapshot, including the bytes that were read as `head`.
        let read = old.read_snapshot(&mut head.as_slice().chain(input), &mut rows);
        // A lack of space comes first, because the predecessor may have replaced or ignored it.
        rows.check_space()?;
        read?;
    } else {
        let reason = "this is not a snapshot of a state machine in redb, or a later release of \
            raftline has written it";
        return Err(reason.into());
    }
    rows.flush()
}

fn read_items(input: &mut impl BufRead, rows: &mut Rows<'_>) -> Result<(), BoxError> {
    let mut table = None;
    loop {
        match (read_array(input)?, table) {
            ([END], _) if input.fill_buf()?.is_empty() => return Ok(()),
            ([TABLE], _) => {
                let name = String::from_utf8(read_field(input)?)?;
                let types = String::from_utf8(read_field(input)?)?;
                table = Some(rows.table(&name, &types)?);
            }
            ([ROW], Some(table)) => rows.push(table, read_field(input)?, read_field(input)?)?,
            _ => return Err("the snapshot is malformed".into()),
        }
    }
}

fn read_array<const N: usize>(input: &mut impl Read) -> Result<[u8; N], BoxError> {
    let mut bytes = [0; N];
    match input.read_exact(&mut bytes) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(ENDS_EARLY.into()),
        read => Ok(read.map(|()| bytes)?),
    }
}

const ENDS_EARLY: &str = "the snapshot ends early";

fn read_field(input: &mut impl Read) -> Result<Vec<u8>, BoxError> {
    let len = u32::from_be_bytes(read_array(input)?);
    // A wrong length must not allocate more than the input holds.
    let mut bytes = Vec::with_capacity(SYNC_BYTES.min(len as usize));
    if input.take(len.into()).read_to_end(&mut bytes)? != len as usize {
        return Err(ENDS_EARLY.into());
    }
    Ok(bytes)
}

/// Receives the rows of an old snapshot from [`Predecessor::read_snapshot`](super::Predecessor).
pub struct Rows<'a> {
    tables: Tables,
    /// None if the snapshot is only checked.
    db: Option<&'a mut Smooth>,
    /// The rows that are not staged yet. They are written once they take `SYNC_BYTES`.
    pending: Vec<Row>,
    /// The memory of the pending rows.
    bytes: usize,
    /// The free bytes that the restore needs, after a lack of space. It is kept here, because a
    /// predecessor may replace or ignore the error.
    needed: Option<u64>,
}

struct Row {
    table: &'static dyn AnyTable,
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Rows<'_> {
    /// Adds a row to the restored state.
    ///
    /// # Errors
    /// If `TABLES` does not list the table with these types, or the database fails.
    pub fn insert<'k, 'v, K: Key + 'static, V: Value + 'static>(
        &mut self,
        table: TableDefinition<'static, K, V>,
        key: impl Borrow<K::SelfType<'k>>,
        value: impl Borrow<V::SelfType<'v>>,
    ) -> Result<(), BoxError> {
        let table = self.table(table.table_name(), &table.types())?;
        let key = K::as_bytes(key.borrow()).as_ref().to_vec();
        let value = V::as_bytes(value.borrow()).as_ref().to_vec();
        self.push(table, key, value)
    }

    fn table(&self, name: &str, types: &str) -> Result<&'static dyn AnyTable, BoxError> {
        let table = tables::find(tables::replicated(self.tables), name)?;
        let listed = table.types();
        if listed != types {
            return Err(format!(
                "the table {name:?} maps {types} in the snapshot, and {listed} in this program: \
                 give a table with other types a new name"
            )
            .into());
        }
        Ok(table)
    }

    fn push(
        &mut self,
        table: &'static dyn AnyTable,
        key: Vec<u8>,
        value: Vec<u8>,
    ) -> Result<(), BoxError> {
        self.check_space()?;
        if !table.check(&key, &value) {
            let name = table.table_name();
            return Err(format!("a row of the table {name:?} does not decode as its types").into());
        }

        self.bytes += size_of::<Row>() + key.len() + value.len();
        self.pending.push(Row { table, key, value });
        if self.bytes < SYNC_BYTES { Ok(()) } else { self.flush() }
    }

    fn check_space(&self) -> Result<(), BoxError> {
        self.needed.map_or(Ok(()), |needed| Err(OutOfSpace::needing(needed).into()))
    }

    /// Stages the pending rows, and remembers a lack of space.
    fn flush(&mut self) -> Result<(), BoxError> {
        self.stage().inspect_err(|error| {
            self.needed = OutOfSpace::find(&**error).map(|lack| lack.needed);
        })
    }

    /// Writes the pending rows to the staged tables, and creates those that do not exist.
    fn stage(&mut self) -> Result<(), BoxError> {
        if let Some(db) = &mut self.db {
            db.space.file.check()?;
            let tx = db.begin_write()?;
            for table in tables::replicated(self.tables) {
                let name = table.table_name();
                let own = self.pending.iter().filter(|row| row.table.table_name() == name);
                table.fill(&tx, &staged(name), &mut own.map(|row| (&*row.key, &*row.value)))?;
            }

            db.space.check(&tx, Estimate::UNKNOWN)?;
            db.sync(tx)?;
        }

        self.pending.clear();
        self.bytes = 0;
        Ok(())
    }
}

impl fmt::Debug for Rows<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rows").finish_non_exhaustive()
    }
}
