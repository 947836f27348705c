//! The queue as a state machine in redb. The library does the rest: snapshots, restores, syncs and
//! idempotency keys.
//!
//! A new program needs neither `PREDECESSOR` nor a codec of its own: they keep this one compatible
//! with its first version.

use std::path::Path;

use raftline::redb::{
    AnyTable, Predecessor, Queries, ReadTransaction, ReadableTable, StateMachine, Store,
    Transaction,
};
use raftline::{BoxError, Context, Result};

use super::first::{ANSWERS, First, Json};
use super::queue::{Command, JOBS, Job, NEXT, UNIQUE, parse, run};

/// A query returns at most this many jobs.
const PAGE: usize = 100;

pub struct Jobs;

impl Jobs {
    /// Opens the database in a directory, or creates it.
    pub fn open(dir: &Path) -> Result<Store<Self, Json>, BoxError> {
        Ok(raftline::redb::open_with_codec(dir, Self)?.answering_queries())
    }
}

impl StateMachine for Jobs {
    type Command = Command;
    type Reply = Option<Job>;
    const TABLES: &[&dyn AnyTable] = &[&JOBS, &NEXT, &UNIQUE, &ANSWERS];
    const PREDECESSOR: Option<&dyn Predecessor> = Some(&First);

    fn apply(&self, tx: &Transaction, command: Command, at: &Context) -> Result<Option<Job>> {
        run(tx, command, at)
    }
}

impl Queries for Jobs {
    type Query = u64;
    type Answer = Vec<Job>;

    /// The first jobs above an id.
    fn query(&self, tx: &ReadTransaction, above: u64) -> Result<Vec<Job>> {
        let jobs = tx.open_table(JOBS)?;
        let page = jobs.range(above.saturating_add(1)..)?.take(PAGE);
        page.map(|job| parse(job?.1.value())).collect()
    }
}
