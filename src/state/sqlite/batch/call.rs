//! Calls the program under the guard, and decides whether the result is a reply, a refusal or a
//! failure of this replica.
//!
//! The *guard* restricts the SQL of the program, and records a *violation* of its rules. A
//! *refusal* is an error that every replica gets. A *doubt* is an error that may also come from
//! damage on this replica. A *misfit* is an error which suggests that the SQL does not fit the
//! schema. A migration is *pending* if the program has it and the state has not had it.
//!
//! The first of these that has occurred decides the result of a call:
//! 1. A fatal error of the program, or a local error of SQLite, stops the node.
//! 2. A violation refuses the command.
//! 3. A misfit that a pending migration would cure stops the node, unless the command has declared
//!    that it `needs` that migration.
//! 4. A doubt, or a rollback of the whole transaction, refuses the command.
//! 5. Otherwise the result is that of the program.
//!
//! Invariants:
//! - A program that cannot run its SQL on an older schema stops. A refusal would differ from what
//!   the older program has done.
//! - Neither `needs` nor a migration that has not run decides whether a command is applied. Both
//!   may differ between the programs that apply one log.

use std::collections::VecDeque;

use super::{Batch, Work};
use crate::base::protocol::AGREED_CONSTRAINTS;
use crate::error::{Error, Result};
use crate::state::sqlite::errors::{self, Cause, Misfit, Source};
use crate::state::sqlite::guard::{Agreed, Call, Mode, Writes};
use crate::state::sqlite::machine::Machine;
use crate::state::sqlite::rules::Rules;
use crate::state::sqlite::schema::Migrations;
use crate::state::sqlite::writer::Writer;
use crate::state::sqlite::{Transaction, native, pending};

impl Batch<'_> {
    /// Runs `work`, and returns its value with what the guard has recorded. `agreed` is None for
    /// `next_wake`, which has no log entry.
    ///
    /// After a refusal, the caller must undo the changes and call `verify_doubts`. An error that
    /// may be damage counts as a refusal only once the file has passed that check (R53).
    pub(super) fn call<T>(
        &mut self,
        kind: Work,
        agreed: Option<Agreed>,
        work: impl FnOnce(&Machine, &Transaction<'_>) -> Result<T>,
    ) -> Result<(T, Call)> {
        let Writer { shared, db, guard, rules, .. } = &*self.writer;
        let rules = *rules;
        let schema = self.schema();
        let tx = Transaction { db, schema_version: schema.version() };

        // `schema.modules` are the virtual tables, such as full-text indexes. Without them, neither
        // the flush nor the trace below is needed.
        let flushes = rules == Rules::Current && agreed.is_some() && !schema.modules.is_empty();
        let traces = !self.pending().is_empty() && !schema.modules.is_empty();
        let work = || {
            let value = work(&shared.machine, &tx)?;
            if flushes && !db.is_autocommit() {
                // FTS writes its index at a savepoint. An error there belongs to this call.
                guard.lifted(|| db.prepare_cached("SAVEPOINT raftline_flush")?.execute([]))?;
            }
            Ok(value)
        };

        // `drop_searches` needs the statements that the program has run.
        let work = || if traces { native::tracing(db, work) } else { (work(), VecDeque::new()) };
        let guarded = || guard.restrict(self.restrictions(kind, agreed), work);
        let (outcome, mut seen) = errors::watching(rules, guarded);
        let ((result, traced), mut call) = outcome;

        // Older versions of FTS5 keep a setting in the connection through a rollback.
        self.writer.is_stale |= call.configured.iter().any(|table| schema.modules.contains(table));
        self.is_aborted |= call.is_aborted;

        // The program may have caught an error, so what the library has noted overrides its result.
        let mut result = match result {
            Err(Error::Invalid(reason) | Error::Rejected(reason)) => Err(reason),
            Err(failure) => return Err(failure),
            Ok(value) => Ok(value),
        };
        if let Some(failure) = seen.local {
            return Err(Error::fatal(failure));
        }
        self.doubts = seen.doubts;
        if let Some(violation) = call.violation.take() {
            return Err(Error::Rejected(violation));
        }

        self.drop_searches(&mut seen.misfits, &traced, &call)?;
        if let Some(missing) = self.missing_migration(kind, &seen.misfits)? {
            result = result.map_err(|reason| {
                format!(
                    "the command needs migration {missing}, which the state has not had \
                     ({reason}): propose it again, with a new key if it had one"
                )
            });
        }

        if let Some((cause, error)) = self.doubts.first() {
            let error = result.err().unwrap_or_else(|| error.clone());
            return Err(Error::Rejected(format!("{error} ({})", explain(*cause))));
        }
        if !call.is_aborted {
            return Ok((result.map_err(Error::Rejected)?, call));
        }

        // SQLite has rolled the whole transaction back, so even a call that returned `Ok` is refused.
        let conflict = match seen.constraint {
            Some(conflict) => conflict,
            // No file has failed.
            None if rules == Rules::Current => "a conflict has rolled the command back".to_owned(),
            None => {
                return Err(Error::fatal(
                    "SQLite has rolled the transaction back, and the program has discarded the \
                     cause: propagate the errors of statements with `?`",
                ));
            }
        };
        Err(Error::Rejected(result.err().unwrap_or(conflict)))
    }

    /// The settings of the guard for one call. `agreed` has the time and the random numbers of its
    /// entry.
    fn restrictions(&self, kind: Work, agreed: Option<Agreed>) -> Call {
        let rules = self.writer.rules;
        let dates = self.schema().stored_dates.iter();
        let mode = if kind == Work::Migration { Mode::Migration } else { Mode::Command };
        let mut call =
            Call { mode, rules, agreed, can_refuse: kind != Work::Wake, ..Call::default() };

        match rules {
            Rules::Original => call.stored_dates.extend(dates.map(|date| date.function)),
            // A migration may rename tables, so all rows of the tables that it writes are checked.
            Rules::Current if kind == Work::Migration => {
                call.writes = Some(Writes::default());
                // A migration that has run can no longer be edited, and must build a new database.
                call.checks_constraints =
                    self.protocol >= AGREED_CONSTRAINTS && !self.lacks_schema();
            }
            Rules::Current => call.changed.extend(dates.map(|d| (d.table.clone(), Vec::new()))),
        }
        call
    }

    /// The migrations of the program that the state has not had.
    fn pending(&self) -> Migrations {
        let known = self.writer.shared.machine.migrations;
        known.get(self.schema().migrations.len()..).unwrap_or_default()
    }

    /// Removes the misfits that come from a full-text search, and not from the schema.
    ///
    /// Both can give "no such column": FTS5 does for a search for `e-mail`. The statements in
    /// `traced` have started to run, so they have compiled against the schema. They run again in a
    /// savepoint, and if one of them gives the same error, its data is the cause.
    fn drop_searches(
        &self,
        misfits: &mut Vec<Misfit>,
        traced: &VecDeque<String>,
        call: &Call,
    ) -> Result<()> {
        let is_ambiguous = |misfit: &Misfit| {
            matches!(misfit.source, Source::Connection)
                && misfit.message.starts_with("no such column")
        };
        let is_due = call.mode == Mode::Command && !call.is_aborted && !traced.is_empty();
        if !is_due || !misfits.iter().any(is_ambiguous) {
            return Ok(());
        }

        let Writer { db, guard, .. } = &*self.writer;
        db.execute_batch("SAVEPOINT raftline_again").map_err(Error::fatal)?;
        guard.restrict(self.restrictions(Work::Wake, call.agreed.clone()), || {
            let repeats =
                |m: &Misfit| traced.iter().any(|sql| pending::repeats(db, sql, &m.message));
            misfits.retain(|misfit| !is_ambiguous(misfit) || !repeats(misfit));
        });
        db.execute_batch("ROLLBACK TO raftline_again; RELEASE raftline_again").map_err(Error::fatal)
    }

    /// Judges the misfits of a call while a migration is pending.
    ///
    /// Returns the version of the next migration if the command `needs` it. Such a command was
    /// proposed after that migration had run, so a restore has undone the migration since. Returns
    /// None if no pending migration explains the misfits.
    ///
    /// # Errors
    /// If SQL for a pending migration has failed in a call that an older program also makes.
    fn missing_migration(&self, kind: Work, misfits: &[Misfit]) -> Result<Option<u32>> {
        let pending = self.pending();
        let version = self.schema().version();
        let Some(&(next, _)) = pending.first().filter(|_| !misfits.is_empty()) else {
            return Ok(None);
        };

        let curable = match kind {
            Work::Migration => return Ok(None),
            Work::Command { needs } if next <= needs => return Ok(Some(next)),
            Work::Command { .. } | Work::Wake => {
                let Writer { db, shared, .. } = &*self.writer;
                pending::curable(db, (pending, shared.machine.extend), misfits)
            }
        };

        // `curable` tries the migrations on a copy of the schema. If that trial itself fails, the
        // first misfit counts as curable, because stopping is the safe choice.
        let Some(Misfit { message, .. }) = curable.unwrap_or(misfits.first()) else {
            return Ok(None);
        };
        Err(Error::fatal(format!(
            "the SQL of this program fails on the schema of version {version}, which the state \
             has at this point of the log ({message}). Check Transaction::schema_version, do what \
             version {version} did, and restart, or start the older program; nothing is lost. See \
             docs/sqlite.md#migrations"
        )))
    }
}

/// SQLite's own text for these causes blames the disk.
fn explain(cause: Cause) -> &'static str {
    if cause == Cause::Full {
        "the disk is not full: a counter such as that of AUTOINCREMENT is exhausted"
    } else {
        "the file is intact, but an index does not match its content: 'rebuild' a full-text index, \
         or REINDEX"
    }
}
