//! The state: jobs in a database (redb). It is the template for a Store that is larger than the
//! memory.
//!
//! Copy this file, `smooth.rs`, `shrinking.rs`, `once.rs` and `queue.rs` as sibling modules. Put
//! your own commands into `queue.rs`. If you need no idempotency keys, leave out `once.rs`, every
//! use of `once` and `kept`, and `remembers_answers`. The files need edition 2024, Rust 1.90, `redb
//! = "5"`, `serde_json = "1"`, `serde = "1"` with the feature `derive`, and `rustix = "1"` with the
//! feature `fs`.
//!
//! A new program needs neither `Command::Upgrade` nor `Format::Json`: they keep this one compatible
//! with its first version.
//!
//! Name each of your tables in `open` and in `capture`, and in `restore` with both `stage` and
//! `swap_in`. `raftline::testing::store_suite::check_durable` tests the result.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use raftline::{BoxError, Capture, DigestView, Durable, DurableStore, Error, Mark, Snapshot};
use redb::{ReadableTable, TableDefinition, WriteTransaction};

use super::once::{self, Format, once, once_as};
use super::queue::{Counters, Job, decode, put, run};
use super::smooth::{Smooth, swap_in};

/// Jobs as JSON, by their ids.
const JOBS: TableDefinition<u64, &[u8]> = TableDefinition::new("jobs");
/// The id of the next job.
const NEXT: TableDefinition<(), u64> = TableDefinition::new("next");
/// `Counters::unique` as JSON.
const UNIQUE: TableDefinition<(), &[u8]> = TableDefinition::new("unique");
/// The library's [`Mark`]: the last applied entry.
const MARK: TableDefinition<(), &[u8]> = TableDefinition::new("mark");

/// Memory for pages of the database. The system's cache holds more of them.
const CACHE: usize = 16 << 20;
/// A query returns at most this many jobs.
const PAGE: usize = 100;

/// The first line of a snapshot is at most this long, in bytes.
const MAX_HEAD: u64 = 1 << 10;

pub(crate) struct Jobs {
    db: Smooth,
    dir: PathBuf,
}

impl Jobs {
    /// Opens the database in a directory, or creates it.
    pub(crate) fn open(dir: &Path) -> Result<Durable<Self>, BoxError> {
        std::fs::create_dir_all(dir)?;
        let db = Smooth::open(&dir.join("jobs.redb"), CACHE)?;
        let tx = db.begin_write()?;
        drop((
            tx.open_table(JOBS)?,
            tx.open_table(NEXT)?,
            tx.open_table(UNIQUE)?,
            tx.open_table(MARK)?,
            tx.open_table(once::ANSWERS)?,
        ));
        tx.commit()?;
        Ok(Durable::new(Self { db, dir: dir.to_owned() })?)
    }

    fn counters(&self) -> Result<Counters, BoxError> {
        let view = self.db.begin_read()?;
        let next = view.open_table(NEXT)?.get(())?.map_or(1, |next| next.value());
        let unique = view.open_table(UNIQUE)?.get_owned(())?;
        let unique = unique.map(|json| serde_json::from_slice(json.value())).transpose()?;
        Ok(Counters { next, unique: unique.flatten() })
    }
}

fn put_counters(tx: &WriteTransaction, counters: Counters) -> Result<(), BoxError> {
    tx.open_table(NEXT)?.insert((), counters.next)?;
    tx.open_table(UNIQUE)?.insert((), serde_json::to_vec(&counters.unique)?.as_slice())?;
    Ok(())
}

/// Until the upgrade, a snapshot may go to a member that reads only JSON.
fn format(counters: Counters) -> Format {
    if counters.unique.is_some() { Format::Binary } else { Format::Json }
}

/// Reads the first line of a snapshot: the counters, or only the next id if it is from before the
/// upgrade.
fn read_counters(input: &mut impl BufRead) -> Result<Counters, BoxError> {
    let mut line = Vec::new();
    input.take(MAX_HEAD).read_until(b'\n', &mut line)?;
    let next = serde_json::from_slice(&line).map(|next| Counters { next, unique: None });
    let counters = next.or_else(|_| serde_json::from_slice(&line));
    counters.map_err(|e| format!("this is not a snapshot of a job queue: {e}").into())
}

/// Reads the jobs at the end of a snapshot.
fn read_jobs(input: impl Read) -> impl Iterator<Item = serde_json::Result<Job>> {
    serde_json::Deserializer::from_reader(input).into_iter()
}

impl DurableStore for Jobs {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        let mark = self.db.begin_read()?.open_table(MARK)?.get_owned(())?;
        mark.map(|bytes| Mark::from_bytes(bytes.value())).transpose()
    }

    /// Refuse a bad command with `Ok(Err(reason))` before it changes anything. `?` stops the node.
    fn apply(
        &mut self,
        batch: &[raftline::Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let tx = self.db.begin_write()?;
        let (mut jobs, mut counters) = (tx.open_table(JOBS)?, self.counters()?);
        let mut kept = tx.open_table(once::ANSWERS)?;
        let answers = batch.iter().map(|c| match format(counters) {
            Format::Binary => once(&mut kept, c, || run(&mut jobs, &mut counters, c)),
            Format::Json => {
                once_as(Format::Json, &mut kept, c, || run(&mut jobs, &mut counters, c))
            }
        });
        let answers = answers.collect::<Result<_, _>>()?;
        drop((jobs, kept));
        put_counters(&tx, counters)?;
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.db.commit(tx)?;
        Ok(answers)
    }

    /// Keeps malformed bytes out of the log, where they would stop every node.
    fn check(command: &[u8]) -> Result<(), BoxError> {
        decode(command).map(drop)
    }

    fn disk_path(&self) -> Option<PathBuf> {
        Some(self.dir.clone())
    }

    /// The first jobs above an id, as JSON.
    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        let above: u64 =
            serde_json::from_slice(query).map_err(|_| Error::rejected("give an id"))?;
        let jobs = self.db.begin_read()?.open_table(JOBS)?;
        let page = jobs.range(above.saturating_add(1)..)?.take(PAGE);
        let page = page.map(|job| Ok(serde_json::from_slice::<Job>(job?.1.value())?));
        Ok(serde_json::to_vec(&page.collect::<Result<Vec<_>, BoxError>>()?)?)
    }

    fn remembers_answers(&self) -> bool {
        true
    }

    /// A line with the counters, the answers to commands with a key, and every job. A job is JSON
    /// and contains its id. For other rows, write key and value, each with a length prefix.
    fn capture(&self) -> Result<Capture, BoxError> {
        let counters = self.counters()?;
        self.db.capture(move |view, out| {
            match format(counters) {
                Format::Binary => writeln!(out, "{}", serde_json::to_string(&counters)?)?,
                Format::Json => writeln!(out, "{}", counters.next)?,
            }
            once::save(format(counters), view, out)?;
            for job in view.open_table(JOBS)?.iter()? {
                out.write_all(job?.1.value())?;
            }
            Ok(())
        })
    }

    /// The snapshot lists rows in the order of their keys and has no mark, so equal states write
    /// equal bytes.
    fn digest(&self) -> Result<Option<DigestView>, BoxError> {
        Ok(Some(self.capture()?.into()))
    }

    /// A reply is JSON with the fields in a fixed order. It would not be with a `HashMap` in it.
    fn replies_are_comparable(&self) -> bool {
        true
    }

    /// It must sync, because the library compacts the log up to the mark, and takes no periodic
    /// copy of the database.
    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        let tx = self.db.begin_write()?;
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.db.sync(tx).map(|()| true)
    }

    /// Reads everything that `restore` reads, so that a wrong backup is refused before it stops
    /// every node.
    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError> {
        let mut input = BufReader::new(snapshot);
        let format = format(read_counters(&mut input)?);
        while once::load(format, &mut input)?.is_some() {}
        Ok(read_jobs(input).try_for_each(|job| job.map(drop))?)
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        // Only a backup leaves the counters as high as they are. In a resync, they may be wrong.
        let is_backup = !snapshot.is_of_replica();
        let mut input = BufReader::new(snapshot);
        let theirs = read_counters(&mut input)?;
        // After a crash, a snapshot can be restored over a later state. The log then hands out the
        // same numbers again.
        let is_behind = self.mark()?.is_some_and(|own| own.index() < mark.index());
        let counters =
            if is_backup && is_behind { self.counters()?.replaced_by(theirs) } else { theirs };
        self.db.stage(once::ANSWERS, |answers| {
            let Some(((day, key), row)) = once::load(format(theirs), &mut input)? else {
                return Ok(None);
            };
            answers.insert((day, key.as_slice()), row.as_slice())?;
            Ok(Some(key.len() + row.len()))
        })?;
        let mut rows = read_jobs(input);
        self.db.stage(JOBS, |jobs| rows.next().map(|job| put(jobs, &job?)).transpose())?;
        // The state and its mark change together.
        let tx = self.db.begin_write()?;
        swap_in(&tx, once::ANSWERS)?;
        swap_in(&tx, JOBS)?;
        put_counters(&tx, counters)?;
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.db.sync(tx)
    }
}
