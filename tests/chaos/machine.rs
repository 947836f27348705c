//! The map of the kv example, as a typed state machine in SQLite and in redb.

use std::path::Path;

use raftline::redb::{self, AnyTable, ReadableTable, TableDefinition};
use raftline::{Context, Index, Result, Store, sqlite};
use rusqlite::OptionalExtension;
use serde::{Deserialize, Serialize};

const PAIRS: TableDefinition<&str, &str> = TableDefinition::new("pairs");

/// The database that holds the state of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Database {
    Sqlite,
    Redb,
}

impl Database {
    /// The value of `--state`, and the name of its folder in the data directory.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite",
            Self::Redb => "redb",
        }
    }

    /// Opens the database in this folder, and returns the index up to which it has applied the log.
    pub(crate) fn applied(self, folder: &Path) -> Result<Index> {
        let applied = match self {
            Self::Sqlite => sqlite::open(folder, Kv)?.applied(),
            Self::Redb => redb::open(folder, Kv)?.applied(),
        };
        Ok(applied.unwrap_or(0))
    }
}

/// What a command does to the value of its key.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Change {
    Put(String),
    Delete,
    Append(String),
    CompareAndSet { expected: Option<String>, value: String },
}

/// The reply to a command.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Written {
    /// The index at which it was applied. A retry with the same key thus returns the same one.
    pub(crate) index: Index,
    pub(crate) existed: bool,
    pub(crate) changed: bool,
}

impl Change {
    /// Returns the new value and the reply.
    pub(crate) fn apply(self, old: Option<String>, context: &Context) -> (Option<String>, Written) {
        let existed = old.is_some();
        let (new, changed) = match self {
            Self::Put(value) => (Some(value), true),
            Self::Delete => (None, existed),
            Self::Append(value) => (Some(old.unwrap_or_default() + &value), true),
            Self::CompareAndSet { expected, value } if expected == old => (Some(value), true),
            Self::CompareAndSet { .. } => (old, false),
        };
        (new, Written { index: context.index, existed, changed })
    }
}

#[derive(Debug)]
pub(crate) struct Kv;

pub(crate) fn get_sqlite(tx: &sqlite::Transaction, key: &str) -> Result<Option<String>> {
    let sql = "SELECT value FROM pairs WHERE key = ?";
    Ok(tx.query_row(sql, [key], |row| row.get(0)).optional()?)
}

impl sqlite::StateMachine for Kv {
    type Command = (String, Change);
    type Reply = Written;
    const MIGRATIONS: &[(u32, &str)] =
        &[(1, "CREATE TABLE pairs(key TEXT PRIMARY KEY, value TEXT NOT NULL)")];

    fn apply(
        &self,
        tx: &sqlite::Transaction,
        (key, change): Self::Command,
        context: &Context,
    ) -> Result<Written> {
        let (new, written) = change.apply(get_sqlite(tx, &key)?, context);
        match new {
            Some(value) => tx.execute("INSERT OR REPLACE INTO pairs VALUES(?, ?)", (key, value))?,
            None => tx.execute("DELETE FROM pairs WHERE key = ?", [key])?,
        };
        Ok(written)
    }
}

pub(crate) fn get_redb(tx: &redb::ReadTransaction, key: &str) -> Result<Option<String>> {
    Ok(tx.open_table(PAIRS)?.get(key)?.map(|value| value.value().to_owned()))
}

impl redb::StateMachine for Kv {
    type Command = (String, Change);
    type Reply = Written;
    const TABLES: &[&dyn AnyTable] = &[&PAIRS];

    fn apply(
        &self,
        tx: &redb::Transaction,
        (key, change): Self::Command,
        context: &Context,
    ) -> Result<Written> {
        let mut pairs = tx.open_table(PAIRS)?;
        let old = pairs.get(&*key)?.map(|value| value.value().to_owned());
        let (new, written) = change.apply(old, context);
        match new {
            Some(value) => pairs.insert(&*key, &*value)?,
            None => pairs.remove(&*key)?,
        };
        Ok(written)
    }
}
