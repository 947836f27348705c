//! A table of large rows in SQLite and in redb. The value of a row follows from its id.

use std::ops::Range;

use raftline::redb::{self, AnyTable, ReadableTable, TableDefinition};
use raftline::{Context, Result, sqlite};
use serde::{Deserialize, Serialize};

pub(super) const ROW_BYTES: u64 = 32_000;
const ROWS: TableDefinition<u32, &str> = TableDefinition::new("rows");

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Insert(u32, String),
    /// Inserts all these rows, so it writes far more than its own size.
    Generate(Range<u32>),
    Delete(Range<u32>),
}

/// The id of each row in a range, and whether its value is intact.
pub(crate) type Found = Vec<(u32, bool)>;

#[derive(Debug)]
pub(crate) struct Rows;

pub(super) fn value(id: u32) -> String {
    format!("{id:08x}").repeat(ROW_BYTES as usize / 8)
}

impl sqlite::StateMachine for Rows {
    type Command = Command;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] =
        &[(1, "CREATE TABLE items(id INTEGER PRIMARY KEY, value TEXT NOT NULL)")];

    fn apply(&self, tx: &sqlite::Transaction, command: Command, _: &Context) -> Result<()> {
        let insert =
            |id, value| tx.execute("INSERT INTO items VALUES(?, ?)", (id, value)).map(drop);
        match command {
            Command::Insert(id, value) => insert(id, value)?,
            Command::Generate(mut ids) => ids.try_for_each(|id| insert(id, value(id)))?,
            Command::Delete(ids) => {
                tx.execute("DELETE FROM items WHERE id >= ? AND id < ?", [ids.start, ids.end])?;
            }
        }
        Ok(())
    }

    fn frees_space(command: &Command) -> bool {
        matches!(command, Command::Delete(_))
    }
}

impl sqlite::Queries for Rows {
    type Query = Range<u32>;
    type Answer = Found;

    fn query(&self, tx: &sqlite::Transaction, ids: Range<u32>) -> Result<Found> {
        let sql = "SELECT id, value FROM items WHERE id >= ? AND id < ? ORDER BY id";
        let mut select = tx.prepare(sql)?;
        let found = select.query_map([ids.start, ids.end], |row| {
            let id = row.get(0)?;
            Ok((id, row.get::<_, String>(1)? == value(id)))
        })?;
        found.map(|row| Ok(row?)).collect()
    }
}

impl redb::StateMachine for Rows {
    type Command = Command;
    type Reply = ();
    const TABLES: &[&dyn AnyTable] = &[&ROWS];

    fn apply(&self, tx: &redb::Transaction, command: Command, _: &Context) -> Result<()> {
        let mut rows = tx.open_table(ROWS)?;
        let mut insert = |id, value: String| rows.insert(id, &*value).map(drop);
        match command {
            Command::Insert(id, value) => insert(id, value)?,
            Command::Generate(mut ids) => ids.try_for_each(|id| insert(id, value(id)))?,
            Command::Delete(mut ids) => ids.try_for_each(|id| rows.remove(id).map(drop))?,
        }
        Ok(())
    }

    fn frees_space(command: &Command) -> bool {
        matches!(command, Command::Delete(_))
    }
}

impl redb::Queries for Rows {
    type Query = Range<u32>;
    type Answer = Found;

    fn query(&self, tx: &redb::ReadTransaction, ids: Range<u32>) -> Result<Found> {
        let mut found = Vec::new();
        for row in tx.open_table(ROWS)?.range(ids)? {
            let (id, stored) = row?;
            found.push((id.value(), stored.value() == value(id.value())));
        }
        Ok(found)
    }
}
