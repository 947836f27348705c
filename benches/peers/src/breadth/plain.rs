//! The floors that keep the records in rmp-serde, SQLite or redb alone.

use std::fs::{self, File};
use std::io::BufWriter;
use std::path::{Path, PathBuf};

use peers::Result;
use redb5::{Database, Durability, ReadableDatabase, ReadableTableMetadata};
use rusqlite::Connection;

use super::cell::Cell;
use super::expect_count;
use super::meter::{Cost, Meter};
use super::records::{
    CREATE_INDEX, CREATE_TABLE, INSERT, InMemory, InSqlite, Keys, NOTE_BYTES, REDB_TABLE, Record,
    Sort,
};

/// A database with the durability and the cache that raftline gives it.
pub trait Plain: Sized {
    fn with_table(path: &Path) -> Result<Self>;
    /// Inserts in one transaction.
    fn insert_all(&mut self, records: impl Iterator<Item = Record>) -> Result<()>;
    fn rows(&self) -> Result<u64>;
}

pub fn open_sqlite(path: &Path) -> Result<Connection> {
    let db = Connection::open(path)?;
    crate::ceilings::sqlite::configure(&db)?;
    db.pragma_update(None, "foreign_keys", true)?;
    Ok(db)
}

impl Plain for Connection {
    fn with_table(path: &Path) -> Result<Self> {
        let db = open_sqlite(path)?;
        db.execute_batch(&format!("{CREATE_TABLE}; {CREATE_INDEX}"))?;
        Ok(db)
    }

    fn insert_all(&mut self, records: impl Iterator<Item = Record>) -> Result<()> {
        let tx = self.transaction()?;
        let mut insert = tx.prepare_cached(INSERT)?;
        for record in records {
            insert.execute(record.columns())?;
        }
        drop(insert);
        Ok(tx.commit()?)
    }

    fn rows(&self) -> Result<u64> {
        let count: i64 = self.query_row("SELECT count(*) FROM records", [], |row| row.get(0))?;
        Ok(count as u64)
    }
}

impl Plain for Database {
    fn with_table(path: &Path) -> Result<Self> {
        Ok(Self::builder().set_cache_size(16 << 20).create(path)?)
    }

    fn insert_all(&mut self, records: impl Iterator<Item = Record>) -> Result<()> {
        let mut tx = self.begin_write()?;
        tx.set_durability(Durability::None)?;
        let mut table = tx.open_table(REDB_TABLE)?;
        for Record { id, key, note } in records {
            table.insert(id, (key.as_str(), note.as_slice()))?;
        }
        drop(table);
        Ok(tx.commit()?)
    }

    fn rows(&self) -> Result<u64> {
        Ok(self.begin_read()?.open_table(REDB_TABLE)?.len()?)
    }
}

fn records(count: u64, keys: Keys) -> impl Iterator<Item = Record> {
    (0..count).map(move |id| Record::new(id, keys, NOTE_BYTES))
}

/// Creates a database of the cell's size in the cheapest way: the rows first, and then the index.
pub fn load_sqlite(cell: &Cell, keys: Keys) -> Result<PathBuf> {
    let path = cell.dir.join("plain.db");
    let count = InSqlite::count(cell);
    let mut db = open_sqlite(&path)?;
    db.execute_batch(CREATE_TABLE)?;
    db.insert_all(records(count, keys))?;
    db.execute_batch(CREATE_INDEX)?;
    expect_count("rows", db.rows()?, count)?;
    Ok(path)
}

pub async fn fill_sqlite(cell: &Cell) -> Result<Cost> {
    let meter = Meter::start();
    load_sqlite(cell, Keys::Random)?;
    Ok(meter.stop())
}

pub async fn fill_redb(cell: &Cell) -> Result<Cost> {
    let meter = Meter::start();
    let mut db = Database::with_table(&cell.dir.join("plain.redb"))?;
    db.insert_all(records(cell.size, Keys::Random))?;
    expect_count("rows", db.rows()?, cell.size)?;
    drop(db);
    Ok(meter.stop())
}

/// Writes the state in memory to a synced file. Returns the cost, the file and the state. Keep the
/// state while you measure: the allocator defers the work of freeing it to a later allocation.
fn save(cell: &Cell) -> Result<(Cost, PathBuf, InMemory)> {
    let path = cell.dir.join("state");
    let state = InMemory(records(cell.size, Keys::Random).map(|r| (r.id, r)).collect());

    let meter = Meter::start();
    let mut file = BufWriter::with_capacity(1 << 20, File::create(&path)?);
    rmp_serde::encode::write_named(&mut file, &state)?;
    file.into_inner()?.sync_all()?;
    Ok((meter.stop(), path, state))
}

pub async fn encode(cell: &Cell) -> Result<Cost> {
    Ok(save(cell)?.0)
}

pub async fn decode(cell: &Cell) -> Result<Cost> {
    let (_, path, _state) = save(cell)?;
    let meter = Meter::start();
    let state: InMemory = rmp_serde::from_slice(&fs::read(path)?)?;
    expect_count("records", state.0.len() as u64, cell.size)?;
    Ok(meter.stop())
}

pub async fn read(cell: &Cell) -> Result<Cost> {
    let (_, path, _state) = save(cell)?;
    let meter = Meter::start();
    let bytes = std::io::copy(&mut File::open(&path)?, &mut std::io::sink())?;
    expect_count("bytes", bytes, path.metadata()?.len())?;
    Ok(meter.stop())
}
