//! The write transaction of a batch. Each command, wake and migration has a savepoint in it.
//!
//! `backend` forwards the calls of the layer `typed::database` to `Batch`. `call` runs the
//! program's code, and `migration` runs migrations. These words are used:
//! - A *refusal* is an error that every replica gets. It is `Error::Rejected`, and becomes the
//!   reply.
//! - A *doubt* is an error that may be a refusal, but may also come from damage on this replica.
//! - A *stale* connection may hold state that another replica's connection lacks. It is replaced
//!   before the next transaction.
//! - The *guard* restricts the SQL of the program, and the *mark* is the position in the log.
//!
//! Invariants:
//! - A refused command leaves no change.
//! - A command cannot observe where its batch began. So deferred foreign keys are checked after
//!   each command, and the counters of the connection are reset before it.
//! - An error that may be damage becomes a refusal only after the file has passed a check.

mod call;
mod migration;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::SystemTime;

use rusqlite::{Connection, OptionalExtension, Params};

use super::errors::Cause;
use super::guard::Agreed;
use super::machine::Machine;
use super::rules::Rules;
use super::schema::{self, Schema};
use super::writer::{Writer, vacuum, write_mark};
use super::{Transaction, checks, checksums, modules, native};
use crate::base::protocol::OLDEST;
use crate::error::{Error, Result};
use crate::state::typed::database::Records;
use crate::store::Context;
use crate::store::durable::Mark;
use crate::store::stream::BoxError;
use crate::types::entropy::Entropy;

/// The lowest default of `max_page_count` in any version of SQLite.
const UNLIMITED_PAGES: u32 = (1 << 30) - 1;

pub(crate) struct Batch<'a> {
    pub(super) writer: &'a mut Writer,
    /// The schema after a migration in this batch.
    migrated: Option<Schema>,
    /// The format that the database has once this batch is committed: see [`schema::format`].
    format: Rules,
    /// The random bytes of the current entry, if it has any.
    entropy: Option<Entropy>,
    /// The protocol version of the current entry.
    protocol: u32,
    /// The errors of the last call that may be faults of this replica.
    doubts: Vec<(Cause, String)>,
    /// Whether a conflict with `ROLLBACK` has ended the transaction.
    pub(super) is_aborted: bool,
    /// Whether the cause of the last refusal is repaired.
    pub(super) is_repaired: bool,
    /// Whether `BEGIN` has run. It is delayed, because a commit with a sync needs a setting that
    /// cannot change inside a transaction.
    has_begun: bool,
    /// Whether the transaction begins with [`checksums::anchor`].
    is_anchored: bool,
}

/// What a call into the program does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Migration,
    Command {
        needs: u32,
    },
    /// `wake` or `next_wake`, whose values are stored ones.
    Wake,
}

/// Runs a statement of the library. Its errors are never refusals.
///
/// The guard sees a statement only when it is prepared, and not when it comes from the cache. So a
/// statement that a program might also write ends with `-- library`, which keeps the program from
/// finding it in the cache.
fn run(db: &Connection, sql: &str, params: impl Params) -> Result<()> {
    let changed = db.prepare_cached(sql).and_then(|mut statement| statement.execute(params));
    changed.map(drop).map_err(Error::fatal)
}

impl<'a> Batch<'a> {
    pub(super) fn new(writer: &'a mut Writer) -> Self {
        let format = writer.format;
        Self {
            is_anchored: std::mem::take(&mut writer.needs_anchor),
            writer,
            migrated: None,
            format,
            entropy: None,
            protocol: OLDEST,
            doubts: Vec::new(),
            is_aborted: false,
            is_repaired: false,
            has_begun: false,
        }
    }

    /// Like [`Batch::new`], and first replaces the writer's connection if it is stale.
    pub(super) fn begin(writer: &'a mut Writer) -> Result<Self> {
        writer.shared.space.begin();
        let connected = writer.reconnect_if_stale();
        writer.shared.space.check()?;
        connected?;
        Ok(Self::new(writer))
    }

    /// Anchors the transaction from the start, so that its commit is never refused for blank
    /// checksums. This is for a caller that cannot repeat the transaction.
    pub(super) fn anchored(mut self) -> Self {
        self.is_anchored = true;
        self
    }

    /// Runs `work`. If a write has lacked space meanwhile, the result is `OutOfSpace`, whatever
    /// `work` has returned. That also holds if it has panicked, as a program does that unwraps the
    /// error.
    pub(super) fn metered<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let result = catch_unwind(AssertUnwindSafe(|| work(self)));
        self.writer.shared.space.check()?;
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Writes the changed pages to the WAL, and fails unless the rest of a commit fits too.
    pub(super) fn flush(&mut self) -> Result<()> {
        let Writer { db, shared, .. } = &*self.writer;
        if db.is_autocommit() {
            return Ok(());
        }
        db.cache_flush().map_err(Error::fatal)?;
        shared.space.check_commit(vacuum::pages(db).map_err(Error::fatal)?)
    }

    /// Adopts the rules of this entry's protocol version (R53), and its random bytes (R80). Call it
    /// before each entry.
    pub(super) fn enter(&mut self, context: &Context, entropy: Option<Entropy>) -> Result<()> {
        self.entropy = entropy;
        self.protocol = context.protocol;
        let rules = Rules::of(context);
        // `Rules::Current` is greater than `Rules::Original`, so the format only rises.
        if rules > self.format {
            schema::set_format(self.db()?, rules).map_err(Error::fatal)?;
            self.format = rules;
        }
        if rules == self.writer.rules {
            Ok(())
        } else {
            self.writer.adopt(rules).map_err(Error::Fatal)
        }
    }

    /// Returns the connection, and begins the transaction at the first call.
    fn db(&mut self) -> Result<&Connection> {
        if !self.has_begun {
            self.has_begun = true;
            run(&self.writer.db, "BEGIN IMMEDIATE -- library", [])?;
            if self.is_anchored {
                checksums::anchor(&self.writer.db).map_err(Error::fatal)?;
            }
        }
        Ok(&self.writer.db)
    }

    fn schema(&self) -> &Schema {
        self.migrated.as_ref().unwrap_or(&self.writer.schema)
    }

    /// Runs `apply` or `wake`.
    pub(super) fn change<T>(
        &mut self,
        kind: Work,
        context: &Context,
        work: impl FnOnce(&Machine, &Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        // `run_change` takes an `FnMut` without a result, so the closure and its value go through
        // these two options.
        let mut work = Some(work);
        let mut value = None;
        self.run_change(kind, context, &mut |machine, tx| {
            value = work.take().map(|work| work(machine, tx)).transpose()?;
            Ok(())
        })?;
        Ok(value.expect("invariant: a change that succeeds has run its work"))
    }

    /// Calls `work` at most once. It is not generic, so that it is compiled once for all programs.
    fn run_change(
        &mut self,
        kind: Work,
        context: &Context,
        work: &mut dyn FnMut(&Machine, &Transaction<'_>) -> Result<()>,
    ) -> Result<()> {
        if self.lacks_schema() {
            return Err(Error::rejected(
                "the database has no schema yet: propose through its Handle, which runs the \
                 migrations first",
            ));
        }

        let _call =
            self.writer.shared.progress.calls.begin((kind != Work::Wake).then_some(context));
        self.undoable(|batch| {
            let before = batch.writer.db.total_changes();
            let (value, call) =
                batch.call(kind, Some(Agreed::new(context, batch.entropy)), work)?;

            let Writer { db, guard, rules, .. } = &*batch.writer;
            let schema = batch.schema();
            // A call that has changed no row needs neither of these checks.
            match rules {
                _ if db.total_changes() == before => {}
                Rules::Original => checks::scan_deferred_keys(db, schema)?,
                Rules::Current => checks::stored_dates(db, guard, schema, &call)?,
            }
            if *rules == Rules::Current && !schema.deferring.is_empty() {
                checks::deferred_keys(db)?;
            }
            Ok(value)
        })
    }

    fn lacks_schema(&self) -> bool {
        self.schema().migrations.is_empty()
    }

    /// Calls `next_wake` of the program. It has no savepoint, so a change is fatal.
    pub(super) fn deadline(&mut self) -> Result<Option<SystemTime>> {
        if self.lacks_schema() {
            return Ok(None);
        }

        let _call = self.writer.shared.progress.calls.begin(None);
        let before = self.db()?.total_changes();
        let next_wake = self.writer.shared.machine.next_wake;
        let result = self.call(Work::Wake, None, next_wake).map(|(deadline, _)| deadline);

        if matches!(result, Ok(_) | Err(Error::Rejected(_))) {
            if self.is_aborted || self.writer.db.total_changes() != before {
                return Err(Error::fatal("next_wake has changed the database: it must only read"));
            }
            self.verify_doubts()?;
        }
        result
    }

    /// Runs `work` in a savepoint, which a refusal rolls back.
    fn undoable<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.db()?;
        self.stop_merges()?;
        run(self.db()?, "SAVEPOINT raftline_command -- library", [])?;
        self.reset_counters()?;

        let result = self.metered(work);

        let db = &self.writer.db;
        match &result {
            Ok(_) => run(db, "RELEASE raftline_command -- library", [])?,
            // The savepoint has ended with the transaction.
            Err(Error::Rejected(_)) if self.is_aborted => {}
            Err(Error::Rejected(_)) => {
                run(db, "ROLLBACK TO raftline_command -- library", [])?;
                run(db, "RELEASE raftline_command -- library", [])?;
            }
            Err(_) => return result,
        }
        // Damage that the check finds takes precedence over the result of `work`.
        self.verify_doubts().and(result)
    }

    /// Resets `last_insert_rowid()` and `changes()`, which would show the previous command of the
    /// batch. A statement that changes no row resets the latter.
    fn reset_counters(&mut self) -> Result<()> {
        let db = self.db()?;
        native::reset_last_rowid(db);
        if db.changes() != 0 {
            run(db, "DELETE FROM raftline_scratch WHERE 0", [])?;
        }
        Ok(())
    }

    /// Checks the file for each doubt of the last call. If it finds damage, only this replica may
    /// have got that error, and the result is fatal. Undo the call first.
    fn verify_doubts(&mut self) -> Result<()> {
        self.writer.is_stale |= !self.doubts.is_empty();
        let db = &self.writer.db;
        let mut verify = |cause| -> Result<(), BoxError> {
            if cause == Cause::VirtualTable {
                modules::verify(db, &schema::objects(db)?)
            } else if cause == Cause::Index {
                self.is_repaired = modules::verify_indexes(db)?;
                Ok(())
            } else if vacuum::number(db, "PRAGMA max_page_count -- library")? < UNLIMITED_PAGES {
                Err("max_page_count is set".into())
            } else {
                // No write has failed, so the disk is not full.
                Ok(())
            }
        };

        self.doubts.drain(..).try_for_each(|(cause, error)| {
            verify(cause).map_err(|found| Error::fatal(format!("{error} ({found})")))
        })
    }

    /// Commits the batch with its `mark`, and then checkpoints and vacuums as needed. With `sync`,
    /// the commit is durable on return.
    pub(super) fn finish(mut self, mark: Option<Mark>, sync: bool) -> Result<()> {
        self.writer.shared.progress.calls.check()?;

        // `PRAGMA synchronous` cannot change inside a transaction.
        let syncs_itself = sync && !self.has_begun;
        let synchronous = |db: &Connection, level: &str| {
            db.execute_batch(&format!("PRAGMA synchronous = {level}")).map_err(Error::fatal)
        };
        if syncs_itself {
            synchronous(&self.writer.db, "FULL")?;
        }

        let free = self.metered(|batch| vacuum::free_pages(batch.db()?).map_err(Error::fatal))?;
        let wal_pages = self.metered(|batch| batch.commit_with(mark))?;
        self.writer.format = self.format;

        if syncs_itself {
            synchronous(&self.writer.db, "NORMAL")?;
        } else if sync {
            // A second commit, with a sync, could lack space after this one has taken effect.
            self.writer.shared.space.open_wal()?.sync_all()?;
        }

        if let Some(schema) = self.migrated.take() {
            let progress = &self.writer.shared.progress;
            progress.log_migration(self.writer.schema.version(), schema.version());
            self.writer.publish(schema);
        }
        self.writer.tidy(wal_pages, free).map_err(Error::Fatal)
    }

    /// Keeps FTS3 and FTS4 from merging their index by the size of the transaction, which differs
    /// between replicas.
    fn stop_merges(&mut self) -> Result<()> {
        if self.writer.rules == Rules::Current && self.has_begun {
            modules::stop_merges(&self.writer.db, self.schema()).map_err(Error::fatal)?;
        }
        Ok(())
    }

    /// Writes the mark and commits. Returns the number of pages in the WAL, or 0 if the commit has
    /// written none.
    fn commit_with(&mut self, mark: Option<Mark>) -> Result<u32> {
        self.stop_merges()?;
        let db = self.db()?;
        if let Some(mark) = mark {
            write_mark(db, mark).map_err(Error::fatal)?;
        }
        if self.writer.is_stale {
            // A migration may have used temporary tables. SQLite would write their pages after the
            // commit frame, when a lack of space can no longer be rolled back.
            self.writer.db.cache_flush().map_err(Error::fatal)?;
        }

        // The count of an earlier commit on this thread is discarded.
        native::take_wal_pages();
        let committed = self.writer.shared.space.commit(&self.writer.db);
        // If the commit was refused for blank checksums, the layer repeats the transaction, which
        // is then anchored. An anchored transaction is not repeated.
        self.writer.needs_anchor = native::take_lacks_checksums() && !self.is_anchored;
        committed?;
        self.has_begun = false;
        Ok(native::take_wal_pages())
    }
}

impl Records for Batch<'_> {
    fn record(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        self.metered(|batch| {
            let select =
                batch.db()?.prepare_cached("SELECT value FROM raftline_records WHERE key = ?");
            let value = select.and_then(|mut select| select.query_row([key], |row| row.get(0)));
            value.optional().map_err(Error::fatal)
        })
    }

    fn set_record(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.metered(|batch| {
            run(batch.db()?, "REPLACE INTO raftline_records VALUES(?, ?)", [key, value])
        })
    }

    fn remove_record(&mut self, key: &[u8]) -> Result<()> {
        self.metered(|batch| run(batch.db()?, "DELETE FROM raftline_records WHERE key = ?", [key]))
    }
}

impl Drop for Batch<'_> {
    fn drop(&mut self) {
        if !self.writer.db.is_autocommit() {
            // If this fails, so does the next `BEGIN`.
            drop(run(&self.writer.db, "ROLLBACK -- library", []));
        }
    }
}
