//! The write transaction of a batch. Each command, wake and migration has a savepoint in it.
//!
//! Invariants:
//! - A refused command leaves no change.
//! - A command cannot observe where its batch began. So deferred foreign keys are checked after
//!   each command, and the counters of the connection are reset before it.
//! - A program that cannot run its SQL on an older schema stops. A refusal would differ from what
//!   the older program has done.

use std::time::SystemTime;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OptionalExtension, Params};

use super::errors::{self, Cause, Seen};
use super::guard::{Agreed, Call, Mode};
use super::schema::{self, Applied, Schema};
use super::writer::{Writer, write_mark};
use super::{StateMachine, Transaction};
use crate::error::{Error, Result};
use crate::store::Context;
use crate::store::durable::Mark;
use crate::store::stream::BoxError;
use crate::typed::database::Records;

pub(crate) struct Batch<'a, M> {
    writer: &'a mut Writer<M>,
    /// The schema after a migration in this batch.
    migrated: Option<Schema>,
    /// Whether a conflict with `ROLLBACK` has ended the transaction.
    pub(super) is_aborted: bool,
    /// Whether `BEGIN` has run. It is delayed, because a commit with a sync needs a setting that
    /// cannot change inside a transaction.
    has_begun: bool,
}

/// Runs a statement of the library. Its errors are never refusals. The guard does not see a cached
/// statement, so a comment distinguishes those that a program might also write.
fn run(db: &Connection, sql: &str, params: impl Params) -> Result<()> {
    let changed = db.prepare_cached(sql).and_then(|mut statement| statement.execute(params));
    changed.map(drop).map_err(Error::fatal)
}

impl<'a, M: StateMachine> Batch<'a, M> {
    pub(super) fn new(writer: &'a mut Writer<M>) -> Self {
        Self { writer, migrated: None, is_aborted: false, has_begun: false }
    }

    fn db(&mut self) -> Result<&Connection> {
        if !std::mem::replace(&mut self.has_begun, true) {
            run(&self.writer.db, "BEGIN IMMEDIATE -- library", [])?;
        }
        Ok(&self.writer.db)
    }

    fn schema(&self) -> &Schema {
        self.migrated.as_ref().unwrap_or(&self.writer.schema)
    }

    /// Runs `apply` or `wake`.
    pub(super) fn change<T>(
        &mut self,
        context: &Context,
        work: impl FnOnce(&M, &Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
        if self.lacks_schema() {
            return Err(Error::rejected(
                "the database has no schema yet: propose through its Handle, which runs the \
                 migrations first",
            ));
        }
        self.undoable(|batch| {
            let before = batch.writer.db.total_changes();
            let (value, call) = batch.call(Mode::Command, Some(Agreed::new(context)), work)?;
            let (db, schema) = (&batch.writer.db, batch.schema());
            check_dates(&call, schema)?;
            for table in schema.deferring.iter().filter(|_| db.total_changes() != before) {
                schema::dangling(db, table).map_err(Error::fatal)?.map_or(Ok(()), Err)?;
            }
            Ok(value)
        })
    }

    /// Refuses a command that was proposed after its migration, if a restore has come between them.
    pub(super) fn check_migrated(&self, needs: u32) -> Result<()> {
        match M::MIGRATIONS.get(self.schema().migrations.len()) {
            Some((missing, _)) if *missing <= needs => Err(Error::Rejected(format!(
                "the command needs migration {missing}, which the state has not had: propose it \
                 again, with a new key if it had one"
            ))),
            _ => Ok(()),
        }
    }

    fn lacks_schema(&self) -> bool {
        self.schema().migrations.is_empty()
    }

    pub(super) fn deadline(&mut self) -> Result<Option<SystemTime>> {
        if self.lacks_schema() {
            return Ok(None);
        }
        let before = self.db()?.total_changes();
        match self.call(Mode::Command, None, M::next_wake) {
            Ok((deadline, _)) if self.writer.db.total_changes() == before => Ok(deadline),
            Ok(_) => Err(Error::fatal("next_wake has changed the database: it must only read")),
            Err(Error::Rejected(why)) => Err(Error::fatal(format!("next_wake failed: {why}"))),
            Err(failure) => Err(failure),
        }
    }

    /// Runs those of `migrations` that the database has not had: all of them, or none.
    pub(super) fn migrate(&mut self, migrations: &[Applied], context: &Context) -> Result<()> {
        let (done, version) = (self.schema().migrations.len(), self.schema().version());
        let missing = migrations.get(done..).unwrap_or_default();
        if missing.first().is_none_or(|(next, _)| *next <= version) {
            return Ok(());
        }
        // With foreign keys on, the usual way to rebuild a table would delete the rows that refer
        // to it. Unlike the pragma, this switch works inside a transaction.
        let enforce = |db: &Connection, on| {
            db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, on).map_err(Error::fatal)
        };
        enforce(self.db()?, false)?;
        let migrated = self.undoable(|batch| batch.run_migrations(missing, context));
        enforce(&self.writer.db, true)?;
        // A cached statement would fail only when it runs, and not when it is prepared.
        self.writer.db.flush_prepared_statement_cache();
        let schema = migrated?;
        // Checked only now, so that a program with a fix can replay the failed attempt.
        schema::check_known(&schema.migrations, M::MIGRATIONS).map_err(Error::fatal)?;
        self.migrated = Some(schema);
        Ok(())
    }

    fn run_migrations(&mut self, missing: &[Applied], context: &Context) -> Result<Schema> {
        let (mut schema, mut agreed) = (Schema::default(), Some(Agreed::new(context)));
        for migration in missing {
            schema = self.run_migration(migration, &mut agreed).map_err(|error| match error {
                Error::Rejected(reason) => Error::Rejected(format!(
                    "migration {} failed, and changed nothing: {reason}",
                    migration.0
                )),
                failure => failure,
            })?;
        }
        Ok(schema)
    }

    fn run_migration(
        &mut self,
        migration: &Applied,
        agreed: &mut Option<Agreed>,
    ) -> Result<Schema> {
        let reserved = schema::count_reserved(&self.writer.db).map_err(Error::fatal)?;
        let work = |_: &M, tx: &Transaction<'_>| Ok(tx.execute_batch(&migration.1)?);
        let ((), mut call) = self.call(Mode::Migration, agreed.take(), work)?;
        *agreed = call.agreed.take();
        let db = &self.writer.db;
        if schema::count_reserved(db).map_err(Error::fatal)? != reserved {
            return Err(Error::rejected("names that begin with raftline_ are reserved"));
        }
        schema::verify(db).map_err(refusal)?;
        schema::record(db, migration)?;
        let schema = Schema::read(db, M::extend).map_err(Error::fatal)?;
        check_dates(&call, &schema)?;
        Ok(schema)
    }

    /// Runs `work` in a savepoint, which a refusal rolls back.
    fn undoable<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let db = self.db()?;
        run(db, "SAVEPOINT raftline_command -- library", [])?;
        if db.last_insert_rowid() != 0 {
            run(db, "REPLACE INTO raftline_scratch VALUES(0)", [])?;
        }
        if db.changes() != 0 {
            run(db, "DELETE FROM raftline_scratch WHERE 0", [])?;
        }
        let result = work(self);
        let db = &self.writer.db;
        match &result {
            Ok(_) => {}
            Err(Error::Rejected(_)) if !self.is_aborted => {
                run(db, "ROLLBACK TO raftline_command -- library", [])?;
            }
            Err(_) => return result,
        }
        run(db, "RELEASE raftline_command -- library", [])?;
        result
    }

    /// Calls the program under the guard.
    fn call<T>(
        &mut self,
        mode: Mode,
        agreed: Option<Agreed>,
        work: impl FnOnce(&M, &Transaction<'_>) -> Result<T>,
    ) -> Result<(T, Call)> {
        let Writer { shared, db, guard, .. } = &*self.writer;
        let tx = Transaction { db, schema_version: self.schema().version() };
        let ((result, mut call), seen) =
            errors::watching(|| guard.restrict(mode, agreed, || work(&shared.machine, &tx)));
        let is_behind = self.schema().migrations.len() < M::MIGRATIONS.len();
        let behind = (is_behind && mode == Mode::Command).then_some(tx.schema_version);
        self.is_aborted |= call.is_aborted;
        Ok((judge(result, &mut call, seen, behind)?, call))
    }

    pub(super) fn finish(mut self, mark: Option<Mark>, sync: bool) -> Result<()> {
        if sync && self.has_begun {
            // The sync of the next commit covers this one, which holds the same mark.
            self.commit_with(mark)?;
        }
        let synchronous = |db: &Connection, level: &str| {
            db.execute_batch(&format!("PRAGMA synchronous = {level}")).map_err(Error::fatal)
        };
        if sync {
            synchronous(&self.writer.db, "FULL")?;
        }
        self.commit_with(mark)?;
        if sync {
            synchronous(&self.writer.db, "NORMAL")?;
        }
        if let Some(schema) = self.migrated.take() {
            self.writer.publish(schema);
        }
        self.writer.limit_wal().map_err(Error::Fatal)
    }

    fn commit_with(&mut self, mark: Option<Mark>) -> Result<()> {
        let db = self.db()?;
        mark.map_or(Ok(()), |mark| write_mark(db, mark)).map_err(Error::fatal)?;
        run(db, "COMMIT -- library", [])?;
        self.has_begun = false;
        Ok(())
    }
}

/// Combines the result of a call with what has happened during it. `behind` is the version of the
/// schema, if the program has a newer one.
fn judge<T>(result: Result<T>, call: &mut Call, seen: Seen, behind: Option<u32>) -> Result<T> {
    let result = match result {
        Err(Error::Invalid(reason) | Error::Rejected(reason)) => Err(reason),
        Err(failure) => return Err(failure),
        Ok(value) => Ok(value),
    };
    if let Some(failure) = seen.local {
        return Err(Error::fatal(failure));
    }
    if let Some(violation) = call.violation.take() {
        return Err(Error::Rejected(violation));
    }
    if let (Some(version), Some(error)) = (behind, seen.statement) {
        return Err(Error::fatal(format!(
            "the SQL of this program fails on the schema of version {version}, which the state \
             has at this point of the log ({error}). Check Transaction::schema_version, do what \
             version {version} did, and restart; nothing is lost. See docs/sqlite.md"
        )));
    }
    match (call.is_aborted, seen.constraint) {
        (false, _) => result.map_err(Error::Rejected),
        (true, Some(conflict)) => Err(Error::Rejected(result.err().unwrap_or(conflict))),
        (true, None) => Err(Error::fatal(
            "SQLite has rolled the transaction back, and the program has discarded the cause, \
             which may be a full disk: propagate the errors of statements with `?`",
        )),
    }
}

/// SQLite refuses the current time in an index or a generated column, because the stored value
/// could not be computed again. An override cannot tell where it is called from.
fn check_dates(call: &Call, schema: &Schema) -> Result<()> {
    match call.used_now.iter().find(|function| schema.stored_dates.contains(function)) {
        None => Ok(()),
        Some(function) => Err(Error::Rejected(format!(
            "{function}() cannot take 'now', because an index or a generated column uses that \
             function: pass CURRENT_TIMESTAMP instead"
        ))),
    }
}

/// A failed check is a refusal, unless this replica could not carry it out.
fn refusal(error: BoxError) -> Error {
    match error.downcast_ref().map(Cause::of) {
        Some(Cause::Local) => Error::Fatal(error),
        _ => Error::Rejected(error.to_string()),
    }
}

impl<M: StateMachine> Records for Batch<'_, M> {
    fn record(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let select = self.db()?.prepare_cached("SELECT value FROM raftline_records WHERE key = ?");
        let value = select.and_then(|mut select| select.query_row([key], |row| row.get(0)));
        value.optional().map_err(Error::fatal)
    }

    fn set_record(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        run(self.db()?, "REPLACE INTO raftline_records VALUES(?, ?)", [key, value])
    }

    fn remove_record(&mut self, key: &[u8]) -> Result<()> {
        run(self.db()?, "DELETE FROM raftline_records WHERE key = ?", [key])
    }
}

impl<M> Drop for Batch<'_, M> {
    fn drop(&mut self) {
        if !self.writer.db.is_autocommit() {
            // If this fails, so does the next `BEGIN`.
            drop(run(&self.writer.db, "ROLLBACK -- library", []));
        }
    }
}
