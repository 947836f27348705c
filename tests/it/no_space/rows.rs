//! The same table as a state machine in SQLite and in redb.

use std::path::Path;
use std::time::{Duration, SystemTime};

use raftline::redb::{AnyTable, ReadTransaction, ReadableTable, Redb, TableDefinition};
use raftline::sqlite::Sqlite;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Handle, Queryable};
use raftline::{Checks, Config, Context, Raft, Result, redb, sqlite};
use tokio::task::JoinHandle;

use super::{HUGE, LARGE};
use crate::support::{addrs, logger};

const ROWS: TableDefinition<&str, &[u8]> = TableDefinition::new("rows");
const FIRST: (u32, &str) = (1, "CREATE TABLE rows(name TEXT PRIMARY KEY, data BLOB)");
/// While a row has this name, a wake is due, which replaces it by a huge row `woken`.
pub(super) const TIMER: &str = "timer";
/// Like [`TIMER`], with a large row.
pub(super) const LARGE_TIMER: &str = "large-timer";
/// Like [`TIMER`], with a small row.
pub(super) const SMALL_TIMER: &str = "small-timer";
/// A timer whose wake panics.
pub(super) const POISON: &str = "poison";
/// The timers in the order of their deadlines, and the size that each one writes.
const TIMERS: [(&str, u32); 4] =
    [(TIMER, HUGE), (LARGE_TIMER, LARGE), (POISON, 0), (SMALL_TIMER, 1)];
/// In SQLite, the delete of this row writes a large row `tombstone`.
pub(super) const COSTLY: &str = "costly";
/// In SQLite, this command is rejected in a way that ends the transaction of its entry.
pub(super) const SPLIT: &str = "split";

/// A name and the size of its row. 0 deletes the row.
pub(super) type Put = (String, u32);

/// Replies with the name. A query returns all names. Release 2 has a migration with a huge row.
pub(super) struct Rows<const RELEASE: u32 = 1>;

pub(super) type Task = JoinHandle<Result<()>>;

pub(super) trait Table:
    Queryable<Command = Put, Reply = String, Query = (), Answer = Vec<String>>
{
    fn start(
        place: (&MemoryNetwork, u64, u64),
        database: &Path,
        settings: (Config, Checks),
    ) -> (Handle<Self>, Task);
}

macro_rules! start {
    ($open:path) => {
        fn start(
            (network, id, count): (&MemoryNetwork, u64, u64),
            database: &Path,
            (config, checks): (Config, Checks),
        ) -> (Handle<Self>, Task) {
            let store = $open(database, Rows).unwrap();
            let reader = store.reader();
            let addr = raftline::testing::cluster::addr(id);
            let transport = std::sync::Arc::new(network.endpoint(addr.clone()));
            let raft = Raft::with_transport(transport, addr, store, logger(), config).unwrap();
            let raft = raft.with_checks(checks);
            (reader.handle(raft.mailbox()), tokio::spawn(raft.start(id, addrs(count))))
        }
    };
}

impl<const RELEASE: u32> Table for Sqlite<Rows<RELEASE>> {
    start!(sqlite::open);
}

impl Table for Redb<Rows> {
    start!(redb::open);
}

impl<const RELEASE: u32> Rows<RELEASE> {
    /// The position in [`TIMERS`] of the first one that is set.
    fn next_timer(&self, tx: &sqlite::Transaction) -> Result<Option<usize>> {
        let names = sqlite::Queries::query(self, tx, ())?;
        Ok(TIMERS.iter().position(|(timer, _)| names.iter().any(|name| name == timer)))
    }
}

impl<const RELEASE: u32> sqlite::StateMachine for Rows<RELEASE> {
    type Command = Put;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = match RELEASE {
        1 => &[FIRST],
        _ => &[FIRST, (2, "INSERT INTO rows VALUES('migrated', zeroblob(12000000))")],
    };

    fn apply(&self, tx: &sqlite::Transaction, (name, size): Put, _: &Context) -> Result<String> {
        if name == SPLIT {
            let exhausted = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_FULL);
            return Err(rusqlite::Error::SqliteFailure(exhausted, None).into());
        }
        if name == COSTLY && size == 0 {
            tx.execute("REPLACE INTO rows VALUES('tombstone', zeroblob(?))", [LARGE])?;
        }
        match size {
            0 => tx.execute("DELETE FROM rows WHERE name = ?", [&name])?,
            _ => tx.execute("REPLACE INTO rows VALUES(?, zeroblob(?))", (&name, size))?,
        };
        Ok(name)
    }

    fn frees_space((_, size): &Put) -> bool {
        *size == 0
    }

    fn next_wake(&self, tx: &sqlite::Transaction) -> Result<Option<SystemTime>> {
        Ok(self.next_timer(tx)?.map(|at| SystemTime::UNIX_EPOCH + Duration::from_secs(at as u64)))
    }

    fn wake(&self, tx: &sqlite::Transaction, context: &Context) -> Result<Option<String>> {
        let (timer, size) = TIMERS[self.next_timer(tx)?.unwrap()];
        assert_ne!(timer, POISON);
        sqlite::StateMachine::apply(self, tx, (timer.to_owned(), 0), context)?;
        sqlite::StateMachine::apply(self, tx, ("woken".to_owned(), size), context).map(Some)
    }
}

impl<const RELEASE: u32> sqlite::Queries for Rows<RELEASE> {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, tx: &sqlite::Transaction, (): ()) -> Result<Vec<String>> {
        let sql =
            "SELECT ifnull(group_concat(name, ' '), '') FROM (SELECT name FROM rows ORDER BY 1)";
        let names: String = tx.query_row(sql, [], |row| row.get(0))?;
        Ok(names.split_whitespace().map(str::to_owned).collect())
    }
}

impl redb::StateMachine for Rows {
    type Command = Put;
    type Reply = String;
    const TABLES: &[&dyn AnyTable] = &[&ROWS];

    fn apply(&self, tx: &redb::Transaction, (name, size): Put, _: &Context) -> Result<String> {
        let mut table = tx.open_table(ROWS)?;
        match size {
            0 => drop(table.remove(&*name)?),
            _ => drop(table.insert(&*name, &*vec![0; size as usize])?),
        }
        Ok(name)
    }

    fn frees_space((_, size): &Put) -> bool {
        *size == 0
    }
}

impl redb::Queries for Rows {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, tx: &ReadTransaction, (): ()) -> Result<Vec<String>> {
        tx.open_table(ROWS)?.iter()?.map(|row| Ok(row?.0.value().to_owned())).collect()
    }
}
