//! The write transaction of a batch. Each command, wake and migration has a savepoint in it.
//!
//! Invariants:
//! - A refused command leaves no change.
//! - A command cannot observe where its batch began. So deferred foreign keys are checked after
//!   each command, and the counters of the connection are reset before it.
//! - A program that cannot run its SQL on an older schema stops. A refusal would differ from what
//!   the older program has done.
//! - Neither `needs` nor a migration that has not run decides whether a command is applied. Both
//!   may differ between the programs that apply one log.

use std::time::SystemTime;

use rusqlite::config::DbConfig;
use rusqlite::{Connection, OptionalExtension, Params};

use super::errors::{self, Cause, Misfit};
use super::guard::{Agreed, Call, Mode};
use super::schema::{self, Applied, Schema};
use super::writer::{Writer, write_mark};
use super::{StateMachine, Transaction, functions, pending};
use crate::error::{Error, Result};
use crate::state::typed::database::Records;
use crate::store::Context;
use crate::store::durable::Mark;
use crate::store::stream::BoxError;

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
        kind: Work,
        context: &Context,
        work: impl FnOnce(&M, &Transaction<'_>) -> Result<T>,
    ) -> Result<T> {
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
            let (value, _) = batch.call(kind, Some(Agreed::new(context)), work)?;
            let (db, schema) = (&batch.writer.db, batch.schema());
            for table in schema.deferring.iter().filter(|_| db.total_changes() != before) {
                schema::dangling(db, table).map_err(Error::fatal)?.map_or(Ok(()), Err)?;
            }
            Ok(value)
        })
    }

    fn lacks_schema(&self) -> bool {
        self.schema().migrations.is_empty()
    }

    pub(super) fn deadline(&mut self) -> Result<Option<SystemTime>> {
        if self.lacks_schema() {
            return Ok(None);
        }
        let _call = self.writer.shared.progress.calls.begin(None);
        let before = self.db()?.total_changes();
        match self.call(Work::Wake, None, M::next_wake) {
            Ok((deadline, _)) if self.writer.db.total_changes() == before => Ok(deadline),
            Ok(_) => Err(Error::fatal("next_wake has changed the database: it must only read")),
            Err(Error::Rejected(why)) => Err(Error::fatal(format!("next_wake failed: {why}"))),
            Err(failure) => Err(failure),
        }
    }

    /// Runs those of `migrations` that the database has not had: all of them, or none.
    pub(super) fn migrate(&mut self, migrations: &[Applied], context: &Context) -> Result<()> {
        let _call = self.writer.shared.progress.begin_attempt(context);
        let done = &self.schema().migrations;
        let differs =
            |(own, (version, sql)): &(&Applied, &Applied)| !schema::is_same(own, *version, sql);
        if let Some(((version, _), _)) = done.iter().zip(migrations).find(differs) {
            return Err(Error::Rejected(format!(
                "the proposed migrations differ from migration {version}, which the cluster has run"
            )));
        }
        let missing = migrations.get(done.len()..).unwrap_or_default();
        if missing.is_empty() {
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
        let schema = migrated.map_err(|error| self.failed(migrations, error))?;
        // Checked only now, so that a program with a fix can replay the failed attempt.
        schema::check_known(&schema.migrations, M::MIGRATIONS).map_err(Error::fatal)?;
        self.migrated = Some(schema);
        Ok(())
    }

    /// Records the failure of a migration of this program, and returns the error of its command.
    fn failed(&self, migrations: &[Applied], error: Error) -> Error {
        let Error::Rejected(reason) = &error else { return error };
        let newest = migrations.last().map_or(0, |(version, _)| *version);
        if schema::check_known(migrations, M::MIGRATIONS).is_ok() {
            self.writer.shared.progress.set_failure(Some(reason.clone()));
        } else if self.lacks_schema() && M::MIGRATIONS.iter().all(|(own, _)| *own < newest) {
            // The first migrations may not have waited for this member. They may have succeeded
            // elsewhere, with a function that only the newer program registers.
            return Error::fatal(format!(
                "{reason}. This program does not know that migration: run version {newest} of the \
                 program, or a later one"
            ));
        }
        error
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
        let before = schema::objects(&self.writer.db).map_err(Error::fatal)?;
        let work = |_: &M, tx: &Transaction<'_>| Ok(tx.execute_batch(&migration.1)?);
        let ((), mut call) = self.call(Work::Migration, agreed.take(), work)?;
        *agreed = call.agreed.take();
        let db = &self.writer.db;
        if schema::count_reserved(db).map_err(Error::fatal)? != reserved {
            return Err(Error::rejected("names that begin with raftline_ are reserved"));
        }
        let checks = Call { can_refuse: true, ..Call::default() };
        self.writer.guard.restrict(checks, || schema::verify(db, &before)).0.map_err(refusal)?;
        schema::record(db, migration)?;
        let schema = Schema::read(db, M::extend).map_err(Error::fatal)?;
        match call.used_now.iter().find(|function| schema.stored_dates.contains(function)) {
            None => Ok(schema),
            Some(function) => Err(Error::Rejected(functions::stored_now(function))),
        }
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
        kind: Work,
        agreed: Option<Agreed>,
        work: impl FnOnce(&M, &Transaction<'_>) -> Result<T>,
    ) -> Result<(T, Call)> {
        let Writer { shared, db, guard, .. } = &*self.writer;
        let tx = Transaction { db, schema_version: self.schema().version() };
        let call = Call {
            mode: if kind == Work::Migration { Mode::Migration } else { Mode::Command },
            agreed,
            can_refuse: kind != Work::Wake,
            stored_dates: self.schema().stored_dates.clone(),
            ..Call::default()
        };
        let ((result, mut call), seen) =
            errors::watching(|| guard.restrict(call, || work(&shared.machine, &tx)));
        self.is_aborted |= call.is_aborted;
        let mut result = match result {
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
        if let Some(missing) = self.missing_migration(kind, &seen.misfits)? {
            result = result.map_err(|reason| {
                format!(
                    "the command needs migration {missing}, which the state has not had \
                     ({reason}): propose it again, with a new key if it had one"
                )
            });
        }
        match (call.is_aborted, seen.constraint) {
            (false, _) => Ok((result.map_err(Error::Rejected)?, call)),
            (true, Some(conflict)) => Err(Error::Rejected(result.err().unwrap_or(conflict))),
            (true, None) => Err(Error::fatal(
                "SQLite has rolled the transaction back, and the program has discarded the cause, \
                 which may be a full disk: propagate the errors of statements with `?`",
            )),
        }
    }

    /// The migration that a failed command has waited for, if a restore has undone it since.
    ///
    /// # Errors
    /// If SQL for a pending migration has failed in a call that an older program also makes.
    fn missing_migration(&self, kind: Work, misfits: &[Misfit]) -> Result<Option<u32>> {
        let (done, version) = (self.schema().migrations.len(), self.schema().version());
        let Some(&(next, _)) = M::MIGRATIONS.get(done).filter(|_| !misfits.is_empty()) else {
            return Ok(None);
        };
        match kind {
            Work::Migration => Ok(None),
            Work::Command { needs } if next <= needs => Ok(Some(next)),
            Work::Command { .. } | Work::Wake => match pending::curable::<M>(done, misfits) {
                None => Ok(None),
                Some(Misfit { message, .. }) => Err(Error::fatal(format!(
                    "the SQL of this program fails on the schema of version {version}, which the \
                     state has at this point of the log ({message}). Check \
                     Transaction::schema_version, do what version {version} did, and restart; \
                     nothing is lost. See docs/sqlite.md"
                ))),
            },
        }
    }

    pub(super) fn finish(mut self, mark: Option<Mark>, sync: bool) -> Result<()> {
        self.writer.shared.progress.calls.check()?;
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
            let progress = &self.writer.shared.progress;
            progress.log_migration(self.writer.schema.version(), schema.version());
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
