//! The same table of records as a state in memory, in SQLite and in redb.

use std::collections::HashMap;
use std::fs::File;
use std::ops::Range;
use std::path::Path;

use peers::Result;
use raftline::redb::{self, ReadTransaction, ReadableTable, Redb, TableDefinition};
use raftline::sqlite::{self, Sqlite};
use raftline::typed::{Machine, Queryable};
use raftline::{Context, Handle, Queries, Raft, StateMachine, Store};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use super::cell::Cell;
use super::nodes::{Seat, logger};
use super::plain;

pub const NOTE_BYTES: u64 = 40;
/// About the size of such a record in MessagePack.
pub const RECORD_BYTES: u64 = 95;
/// About its size in SQLite, with the entry in the index.
const ROW_BYTES: u64 = 123;

pub const CREATE_TABLE: &str =
    "CREATE TABLE records(id INTEGER PRIMARY KEY, key TEXT NOT NULL, note BLOB NOT NULL)";
pub const CREATE_INDEX: &str = "CREATE INDEX records_by_key ON records(key)";
pub const INSERT: &str = "INSERT INTO records VALUES(?1, ?2, ?3)";
pub const REDB_TABLE: TableDefinition<u64, (&str, &[u8])> = TableDefinition::new("records");

/// The order of the indexed keys, when the records are taken by their ids.
#[derive(Clone, Copy, Debug)]
pub enum Keys {
    Random,
    Ascending,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Record {
    pub id: u64,
    pub key: String,
    pub note: ByteBuf,
}

impl Record {
    pub fn new(id: u64, keys: Keys, note_bytes: u64) -> Self {
        let key = match keys {
            Keys::Random => u128::from(id).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835),
            Keys::Ascending => u128::from(id),
        };
        let note = ByteBuf::from(vec![id as u8; note_bytes as usize]);
        Self { id, key: format!("{key:032x}"), note }
    }

    /// The parameters of [`INSERT`].
    pub fn columns(&self) -> (i64, &str, &[u8]) {
        (self.id as i64, &self.key, &self.note)
    }
}

/// A sort of state. A command inserts records, and a query sums the lengths of the notes in a range
/// of ids.
pub trait Sort:
    Queryable<Command = Vec<Record>, Reply = (), Query = Range<u64>, Answer = u64>
{
    type Store: Store;
    const NAME: &str;

    fn open(seat: &Seat) -> Result<(Raft<Self::Store>, Handle<Self>)>;

    /// The number of records for the cell's size.
    fn count(cell: &Cell) -> u64 {
        cell.size
    }

    /// Writes a backup with that many records.
    async fn write_backup(cell: &Cell, keys: Keys, path: &Path) -> Result<()> {
        const PER_COMMAND: u64 = 5000;
        let seat = Seat { dir: cell.dir.join("source"), ..Seat::new(cell, 1)? };
        let node = seat.start(Self::open(&seat)?, None);
        let count = Self::count(cell);
        for first in (0..count).step_by(PER_COMMAND as usize) {
            let ids = first..count.min(first + PER_COMMAND);
            node.handle.propose(ids.map(|id| Record::new(id, keys, NOTE_BYTES)).collect()).await?;
        }
        node.mailbox.backup(File::create(path)?).await?;
        node.stop().await.map(drop)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct InMemory(pub HashMap<u64, Record>);

impl StateMachine for InMemory {
    type Command = Vec<Record>;
    type Reply = ();

    fn apply(&mut self, records: Vec<Record>, _: &Context) {
        self.0.extend(records.into_iter().map(|record| (record.id, record)));
    }
}

impl Queries for InMemory {
    type Query = Range<u64>;
    type Answer = u64;

    fn query(&self, ids: Range<u64>) -> u64 {
        ids.filter_map(|id| self.0.get(&id)).map(|record| record.note.len() as u64).sum()
    }
}

impl Sort for InMemory {
    type Store = Machine<Self>;
    const NAME: &str = "memory";

    fn open(seat: &Seat) -> Result<(Raft<Self::Store>, Handle<Self>)> {
        Ok(Raft::typed(&seat.addr, Self::default(), logger(), seat.config())?)
    }
}

/// The rules for both databases.
pub struct Records;

pub type InSqlite = Sqlite<Records>;
pub type InRedb = Redb<Records>;

impl sqlite::StateMachine for Records {
    type Command = Vec<Record>;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[(1, CREATE_TABLE), (2, CREATE_INDEX)];

    fn apply(
        &self,
        tx: &sqlite::Transaction<'_>,
        records: Vec<Record>,
        _: &Context,
    ) -> raftline::Result<()> {
        let mut insert = tx.prepare_cached(INSERT)?;
        Ok(records.iter().try_for_each(|record| insert.execute(record.columns()).map(drop))?)
    }
}

impl sqlite::Queries for Records {
    type Query = Range<u64>;
    type Answer = u64;

    fn query(&self, tx: &sqlite::Transaction<'_>, ids: Range<u64>) -> raftline::Result<u64> {
        let sql = "SELECT total(length(note)) FROM records WHERE id >= ?1 AND id < ?2";
        let bytes: f64 = tx.query_row(sql, [ids.start as i64, ids.end as i64], |row| row.get(0))?;
        Ok(bytes as u64)
    }
}

impl Sort for InSqlite {
    type Store = sqlite::Store<Records>;
    const NAME: &str = "sqlite";

    fn open(seat: &Seat) -> Result<(Raft<Self::Store>, Handle<Self>)> {
        Ok(Raft::sqlite(&seat.addr, Records, logger(), seat.config())?)
    }

    /// The size is that of the database, in bytes.
    fn count(cell: &Cell) -> u64 {
        cell.size / ROW_BYTES
    }

    /// Commands would fill a large index of random keys very slowly.
    async fn write_backup(cell: &Cell, keys: Keys, path: &Path) -> Result<()> {
        import(&plain::load_sqlite(cell, keys)?, path)
    }
}

pub fn import(database: &Path, backup: &Path) -> Result<()> {
    Ok(sqlite::import::<Records>(database, 2, backup)?)
}

impl redb::StateMachine for Records {
    type Command = Vec<Record>;
    type Reply = ();
    const TABLES: &[&dyn redb::AnyTable] = &[&REDB_TABLE];

    fn apply(
        &self,
        tx: &redb::Transaction,
        records: Vec<Record>,
        _: &Context,
    ) -> raftline::Result<()> {
        let mut table = tx.open_table(REDB_TABLE)?;
        for Record { id, key, note } in &records {
            table.insert(id, (key.as_str(), note.as_slice()))?;
        }
        Ok(())
    }
}

impl redb::Queries for Records {
    type Query = Range<u64>;
    type Answer = u64;

    fn query(&self, tx: &ReadTransaction, ids: Range<u64>) -> raftline::Result<u64> {
        let table = tx.open_table(REDB_TABLE)?;
        table.range(ids)?.map(|row| Ok(row?.1.value().1.len() as u64)).sum()
    }
}

impl Sort for InRedb {
    type Store = redb::Store<Records>;
    const NAME: &str = "redb";

    fn open(seat: &Seat) -> Result<(Raft<Self::Store>, Handle<Self>)> {
        Ok(Raft::redb(&seat.addr, Records, logger(), seat.config())?)
    }
}
