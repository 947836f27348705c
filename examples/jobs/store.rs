//! The state: jobs in a database (redb). It is the template for a Store that is larger than the memory.
//!
//! Copy this file, `smooth.rs`, `shrinking.rs`, `once.rs` and `queue.rs` as sibling modules. Put your own commands into
//! `queue.rs`. If you need no commands with a key, leave out `once.rs`, every use of `once` and `kept`, and
//! `remembers_answers`. The files need edition 2024, Rust 1.90, `redb = "5"`, `serde_json = "1"`, `serde = "1"` with the
//! feature `derive`, and `rustix = "1"` with the feature `fs`.
//!
//! Name each of your tables in `open` and in `capture`, and in `restore` with both `stage` and `swap_in`.
//! `raftline::testing::store_suite::check_durable` tests the result.

use std::io::BufReader;
use std::path::Path;

use raftline::{BoxError, Capture, Durable, DurableStore, Error, Mark, Snapshot};
use redb::{ReadableTable, TableDefinition};
use serde::Deserialize;

use super::once::{self, once};
use super::queue::{Job, put, run};
use super::smooth::{Smooth, swap_in};

/// Jobs as JSON, by their ids.
const JOBS: TableDefinition<u64, &[u8]> = TableDefinition::new("jobs");
/// The id of the next job.
const NEXT: TableDefinition<(), u64> = TableDefinition::new("next");
/// The mark of the library.
const MARK: TableDefinition<(), &[u8]> = TableDefinition::new("mark");

/// Memory for pages of the database. The system's cache holds more of them.
const CACHE: usize = 16 << 20;
/// A query returns so many jobs at most.
const PAGE: usize = 100;

pub(crate) struct Jobs(Smooth);

impl Jobs {
    /// Opens the database in a directory, or creates it.
    pub(crate) fn open(dir: &Path) -> Result<Durable<Self>, BoxError> {
        std::fs::create_dir_all(dir)?;
        let db = Smooth::open(&dir.join("jobs.redb"), CACHE)?;
        let tx = db.begin_write()?;
        drop((
            tx.open_table(JOBS)?,
            tx.open_table(NEXT)?,
            tx.open_table(MARK)?,
            tx.open_table(once::ANSWERS)?,
        ));
        tx.commit()?;
        Ok(Durable::new(Self(db))?)
    }
}

impl DurableStore for Jobs {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        let mark = self.0.begin_read()?.open_table(MARK)?.get_owned(())?;
        mark.map(|bytes| Mark::from_bytes(bytes.value())).transpose()
    }

    /// Refuse a bad command with `Ok(Err(reason))` before it changes anything. `?` stops the node.
    fn apply(
        &mut self,
        batch: &[raftline::Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let tx = self.0.begin_write()?;
        let (mut jobs, mut next) = (tx.open_table(JOBS)?, tx.open_table(NEXT)?);
        let mut kept = tx.open_table(once::ANSWERS)?;
        let answers = batch.iter().map(|c| once(&mut kept, c, || run(&mut jobs, &mut next, c)));
        let answers = answers.collect::<Result<_, _>>()?;
        drop((jobs, next, kept));
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.0.commit(tx)?;
        Ok(answers)
    }

    /// The first jobs above an id, as JSON.
    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        let above: u64 =
            serde_json::from_slice(query).map_err(|_| Error::rejected("give an id"))?;
        let jobs = self.0.begin_read()?.open_table(JOBS)?;
        let page = jobs.range(above.saturating_add(1)..)?.take(PAGE);
        let page = page.map(|job| Ok(serde_json::from_slice::<Job>(job?.1.value())?));
        Ok(serde_json::to_vec(&page.collect::<Result<Vec<_>, BoxError>>()?)?)
    }

    fn remembers_answers(&self) -> bool {
        true
    }

    /// The id of the next job, the answers to commands with a key, null, and every job. A job is JSON and contains its
    /// id. For other rows, write key and value, each behind its length.
    fn capture(&self) -> Result<Capture, BoxError> {
        self.0.capture(|view, out| {
            writeln!(out, "{}", view.open_table(NEXT)?.get(())?.map_or(1, |next| next.value()))?;
            once::save(view, out)?;
            for job in view.open_table(JOBS)?.iter()? {
                out.write_all(job?.1.value())?;
            }
            Ok(())
        })
    }

    /// It must sync, because the library cuts the log behind it, and takes no periodic copy of the database.
    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        let tx = self.0.begin_write()?;
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.0.sync(tx).map(|()| true)
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut json = serde_json::Deserializer::from_reader(BufReader::new(snapshot));
        let next = u64::deserialize(&mut json)?;
        self.0.stage(once::ANSWERS, |answers| once::load_one(answers, &mut json))?;
        let mut rows = json.into_iter::<Job>();
        self.0.stage(JOBS, |jobs| rows.next().map(|job| put(jobs, &job?)).transpose())?;
        // The state and its mark change together.
        let tx = self.0.begin_write()?;
        swap_in(&tx, once::ANSWERS)?;
        swap_in(&tx, JOBS)?;
        tx.open_table(NEXT)?.insert((), next)?;
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.0.sync(tx)
    }
}
