//! Applies the command that migrates a database. `migrate` proposes it.
//!
//! The command lists all migrations up to the new one, each as its version and its SQL. Those that
//! the database has had must match, and the others run. A *folder* is a set of migration files that
//! `migrations!` has embedded. A database is *new* if it has had no migration.
//!
//! Invariant: the next command gets another transaction and another connection, so it cannot tell
//! whether its replica has run the migration, or has restored its result.

use super::{Batch, Work};
use crate::base::protocol::{CASCADING_DROPS, LOCAL_CHECKS, TOOL_CASCADES};
use crate::error::{Error, Result};
use crate::state::sqlite::errors::Cause;
use crate::state::sqlite::guard::{Agreed, Call};
use crate::state::sqlite::machine::Machine;
use crate::state::sqlite::progress::Failure;
use crate::state::sqlite::rules::Rules;
use crate::state::sqlite::schema::{self, Applied, Schema};
use crate::state::sqlite::script::{self, Drops, Rows, enforce_foreign_keys};
use crate::state::sqlite::verify::{Changed, Verifier};
use crate::state::sqlite::writer::Writer;
use crate::state::sqlite::{Transaction, cascades, checks, functions, text, tokens};
use crate::store::Context;
use crate::store::stream::BoxError;

/// The errors for something that `StateMachine::extend` has not registered. SQLite has no codes for
/// them. In the program's own migrations, the trial at its start finds them.
const UNREGISTERED: &[&str] =
    &["no such function", "unknown function", "no such collation", "no such module"];

impl Batch<'_> {
    /// Runs those of `migrations` that the database has not had: all of them, or none.
    pub(in crate::state::sqlite) fn migrate(
        &mut self,
        migrations: &[Applied],
        context: &Context,
    ) -> Result<()> {
        let _call = self.writer.shared.progress.calls.begin(Some(context));
        let done = &self.schema().migrations;
        let rules = self.writer.rules;
        let differs = |((own, ran), (version, sql)): &(&Applied, &Applied)| match rules {
            Rules::Original => own != version || ran.lines().ne(sql.lines()),
            Rules::Current => own != version || tokens::difference(ran, sql).is_some(),
        };
        if let Some(((version, _), _)) = done.iter().zip(migrations).find(differs) {
            return Err(Error::Rejected(format!(
                "the proposed migrations differ from migration {version}, which the cluster has run"
            )));
        }

        let missing = migrations.get(done.len()..).unwrap_or_default();
        if missing.is_empty() {
            return Ok(());
        }

        self.writer.is_stale = true;
        if self.writer.rules == Rules::Current {
            // The virtual tables forget the earlier commands of this transaction.
            self.stop_merges()?;
            self.db()?.execute_batch(script::RELOAD).map_err(Error::fatal)?;
        }

        enforce_foreign_keys(self.db()?, false).map_err(Error::fatal)?;
        let migrated = self.run_or_undo(missing, context);
        enforce_foreign_keys(&self.writer.db, true).map_err(Error::fatal)?;
        // A cached statement would fail only when it runs, and not when it is prepared.
        self.writer.db.flush_prepared_statement_cache();

        let schema = migrated.map_err(|error| self.failed(migrations, context.protocol, error))?;
        // Checked only now, so that a program with a fix can replay the failed attempt.
        schema::check_known(&schema.migrations, self.writer.shared.machine.migrations)
            .map_err(Error::fatal)?;
        self.migrated = Some(schema);
        Ok(())
    }

    /// Returns the error for a migration command that has failed. A refusal is recorded in the
    /// `Progress`, and stays a refusal. It becomes fatal if this program does not know the
    /// migration, and other replicas may have run it successfully.
    fn failed(&self, migrations: &[Applied], protocol: u32, error: Error) -> Error {
        let Error::Rejected(reason) = &error else { return error };
        let newest = migrations.last().map_or(0, |(version, _)| *version);
        let known = self.writer.shared.machine.migrations;

        // The migration may have succeeded elsewhere, with a function that only a newer program
        // registers. That happens if the newer program has not waited for this member, as for the
        // first migrations, or if this member was rolled back to an older program.
        let may_have_run = if self.lacks_schema() {
            known.iter().all(|(own, _)| *own < newest)
        } else {
            self.writer.rules == Rules::Current
                && UNREGISTERED.iter().any(|error| reason.contains(error))
        };
        if may_have_run && schema::check_known(migrations, known).is_err() {
            return Error::fatal(format!(
                "{reason}. This program does not know that migration: run version {newest} of the \
                 program, or a later one"
            ));
        }

        let failure = Failure { reason: reason.clone(), protocol, has_room: None };
        self.writer.shared.progress.on_failed(migrations, failure);
        error
    }

    /// Runs all of `missing`, or none. If a folder fails on a new database, it runs again under the
    /// rules of protocol version 5, which is `CASCADING_DROPS` (R53).
    ///
    /// A folder that has run under version 5 may rely on the cascades of that version, and can no
    /// longer be edited. It must still be able to build a new database. That is safe, because a new
    /// database has no rows of commands that a cascade could delete.
    fn run_or_undo(&mut self, missing: &[Applied], context: &Context) -> Result<Schema> {
        let may_fall_back = self.lacks_schema()
            && context.protocol >= TOOL_CASCADES
            && missing.iter().any(|(_, sql)| text::tool(sql).is_some());
        match self.undoable(|batch| batch.run_migrations(missing, context, context.protocol)) {
            Err(Error::Rejected(_)) if may_fall_back && !self.is_aborted => {
                script::clean_up(&self.writer.db).map_err(Error::fatal)?;
                self.undoable(|batch| batch.run_migrations(missing, context, CASCADING_DROPS))
            }
            result => result,
        }
    }

    fn run_migrations(
        &mut self,
        missing: &[Applied],
        context: &Context,
        protocol: u32,
    ) -> Result<Schema> {
        let db = &self.writer.db;
        let reserved = schema::count_reserved(db).map_err(Error::fatal)?;
        let verifier = if context.protocol >= LOCAL_CHECKS {
            Verifier::of_touched_tables(db)
        } else {
            Verifier::of_all_tables(db, self.writer.rules)
        };
        let mut verifier = verifier.map_err(Error::fatal)?;

        // The migrations of one command draw from one sequence of random numbers.
        let mut agreed = Some(Agreed::new(context, self.entropy));
        for migration in missing {
            let migrated =
                self.run_migration(&migration.1, protocol, agreed).and_then(|mut call| {
                    self.verify(migration, reserved, &mut verifier, &mut call)?;
                    Ok(call.agreed)
                });
            agreed = migrated.map_err(|error| match error {
                Error::Rejected(reason) => Error::Rejected(format!(
                    "migration {} failed, and changed nothing: {reason}",
                    migration.0
                )),
                failure => failure,
            })?;
        }
        Schema::read(&self.writer.db).map_err(Error::Fatal)
    }

    /// Runs one migration, and returns what the guard has recorded.
    fn run_migration(&mut self, sql: &str, protocol: u32, agreed: Option<Agreed>) -> Result<Call> {
        let rules = self.writer.rules;
        let guard = self.writer.guard.clone();

        let is_new = self.lacks_schema();
        let may_cascade = protocol >= CASCADING_DROPS && text::tool(sql).is_some();
        let drops = if may_cascade { Drops::Cascade } else { Drops::Keep };
        let work = |_: &Machine, tx: &Transaction<'_>| match rules {
            Rules::Original => Ok(tx.execute_batch(sql)?),
            Rules::Current if protocol >= TOOL_CASCADES => {
                cascades::run(tx.db, &guard, sql, is_new, protocol)
            }
            Rules::Current => script::run(tx.db, &guard, sql, Rows::Change(drops)),
        };
        self.call(Work::Migration, agreed, work).map(|((), call)| call)
    }

    /// Checks that the result of a migration can be replicated, and records the migration. The
    /// database had `reserved` objects with a reserved name before it.
    fn verify(
        &self,
        migration: &Applied,
        reserved: i64,
        verifier: &mut Verifier,
        call: &mut Call,
    ) -> Result<()> {
        let Writer { db, guard, .. } = &*self.writer;
        if schema::count_reserved(db).map_err(Error::fatal)? != reserved {
            return Err(Error::rejected("names that begin with raftline_ are reserved"));
        }

        let writes = call.writes.take().unwrap_or_default();
        let checks = Call { can_refuse: true, ..Call::default() };
        let (changed, _) = guard.restrict(checks, || verifier.check(db, &migration.1, writes));
        let changed = changed.map_err(refusal)?;

        schema::record(db, migration)?;
        if call.used_now.is_empty() { Ok(()) } else { self.verify_dates(&changed, call) }
    }

    /// Refuses a migration that has put the current time into an index or a generated column.
    fn verify_dates(&self, changed: &Changed, call: &Call) -> Result<()> {
        let Writer { db, guard, rules, .. } = &*self.writer;
        let mut schema = Schema::read(db).map_err(Error::Fatal)?;
        if *rules == Rules::Current {
            schema.stored_dates.retain(|date| changed.includes(&date.table));
            return checks::stored_dates(db, guard, &schema, call);
        }

        // Under the original rules, a date function that an index or a generated column uses must
        // not have been called with the current time anywhere in the migration.
        let is_stored = |used: &&str| schema.stored_dates.iter().any(|date| date.function == *used);
        match call.used_now.iter().copied().find(is_stored) {
            None => Ok(()),
            Some(function) => Err(Error::Rejected(functions::stored_now(function))),
        }
    }
}

/// A failed check is a refusal, unless this replica could not carry it out.
fn refusal(error: BoxError) -> Error {
    match error.downcast_ref().map(Cause::of) {
        Some(cause) if !cause.is_refusal() => Error::Fatal(error),
        _ => Error::Rejected(error.to_string()),
    }
}
