//! The same counter as a state machine in SQLite and in redb.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};

use raftline::redb::{AnyTable, ReadTransaction, ReadableTable, TableDefinition};
use raftline::{Context, Error, Result, redb, sqlite};

use super::lists::Probe;

const COUNT: TableDefinition<(), u32> = TableDefinition::new("count");
const FIRST: (u32, &str) = (1, "CREATE TABLE count(n INTEGER); INSERT INTO count VALUES(0)");

/// Each command adds 1, and its reply is the count. After that, `reject`, `fail` and `panic` do
/// that, and `hang` waits while the probe holds it.
///
/// In SQLite, release 2 has a migration that adds 100, and release 3 has a broken one instead.
#[derive(Clone, Default)]
pub(super) struct Counter<const RELEASE: u32 = 1> {
    pub(super) probe: Probe,
    /// The threads that have applied a command.
    pub(super) threads: Arc<Mutex<HashSet<ThreadId>>>,
}

impl<const RELEASE: u32> Counter<RELEASE> {
    fn finish(&self, command: &str, count: u32) -> Result<u32> {
        self.threads.lock().unwrap().insert(thread::current().id());
        match command {
            "reject" => return Err("rejected as asked".into()),
            "fail" => return Err(Error::fatal("failed as asked")),
            "panic" => panic!("panicked as asked"),
            "hang" => self.probe.enter("hang"),
            _ => {}
        }
        Ok(count)
    }
}

impl<const RELEASE: u32> sqlite::StateMachine for Counter<RELEASE> {
    type Command = String;
    type Reply = u32;
    const MIGRATIONS: &[(u32, &str)] = match RELEASE {
        1 => &[FIRST],
        2 => &[FIRST, (2, "UPDATE count SET n = n + 100")],
        3 => &[FIRST, (3, "UPDATE count SET n = json('{')")],
        _ => &[FIRST, (4, "UPDATE missing SET n = 0")],
    };

    fn apply(&self, tx: &sqlite::Transaction, command: String, _: &Context) -> Result<u32> {
        tx.execute("UPDATE count SET n = n + 1", [])?;
        self.finish(&command, sqlite::Queries::query(self, tx, ())?)
    }

    fn needs(_: &String) -> u32 {
        RELEASE
    }
}

impl<const RELEASE: u32> sqlite::Queries for Counter<RELEASE> {
    type Query = ();
    type Answer = u32;

    fn query(&self, tx: &sqlite::Transaction, (): ()) -> Result<u32> {
        Ok(tx.query_row("SELECT n FROM count", [], |row| row.get(0))?)
    }
}

impl redb::StateMachine for Counter {
    type Command = String;
    type Reply = u32;
    const TABLES: &[&dyn AnyTable] = &[&COUNT];

    fn apply(&self, tx: &redb::Transaction, command: String, _: &Context) -> Result<u32> {
        let mut table = tx.open_table(COUNT)?;
        let count = table.get(())?.map_or(0, |count| count.value()) + 1;
        table.insert((), count)?;
        self.finish(&command, count)
    }
}

impl redb::Queries for Counter {
    type Query = ();
    type Answer = u32;

    fn query(&self, tx: &ReadTransaction, (): ()) -> Result<u32> {
        Ok(tx.open_table(COUNT)?.get(())?.map_or(0, |count| count.value()))
    }
}
