//! Tries migrations on an empty copy of a schema, in memory.
//!
//! A trial finds a mistake in a migration at the start of the program, before it reaches the log.
//! `import` and `pending` also use one, to learn what the schema is after a migration.
//!
//! Invariant: a trial fails only for a mistake that no rows could cure.

use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::guard::{Call, Guard, Mode, Writes};
use super::rules::Rules;
use super::schema::{self, Extend, Migrations};
use super::script::{self, Rows};
use super::verify::Verifier;
use super::writer::{SEQUENCE, Writer};
use super::{dump, errors, text};
use crate::error::{Error, Result};
use crate::store::stream::BoxError;

pub(super) struct Trial {
    pub(super) db: Connection,
    guard: Guard,
    verifier: Verifier,
}

impl Trial {
    pub(super) fn empty(extend: Extend) -> rusqlite::Result<Self> {
        let mut db = Connection::open_in_memory()?;
        extend(&db)?;
        db.execute_batch("PRAGMA temp_store = MEMORY; PRAGMA foreign_keys = OFF; BEGIN")?;
        db.execute_batch(SEQUENCE)?;
        let verifier = Verifier::of_touched_tables(&db)?;
        Ok(Self { guard: Guard::install(&mut db)?, db, verifier })
    }

    /// Copies the schema of `original`.
    pub(super) fn of(original: &Connection, extend: Extend) -> rusqlite::Result<Self> {
        let mut trial = Self::empty(extend)?;
        let mut objects = schema::declared_objects(original)?;
        trial.db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, false)?;

        // Virtual tables are created last, because one may read the table that has its content.
        objects.sort_by_key(|object| object.is_virtual);
        for object in objects {
            match trial.db.execute_batch(&object.sql) {
                // Its module may be missing, as it then is for the original.
                Err(_) if object.is_virtual => {
                    dump::edit_schema(&trial.db, script::DECLARE, &[&object.name, &object.sql])?;
                }
                created => created?,
            }
        }
        trial.verifier = Verifier::of_touched_tables(&trial.db)?;
        Ok(trial)
    }

    /// Tries migrations that have not run.
    pub(super) fn run_pending(mut self, pending: Migrations) -> Result<(), BoxError> {
        pending.iter().try_for_each(|&(version, sql)| {
            text::check_line_ends(version, &text::proposed(sql))?;
            self.migrate((version, sql))
        })
    }

    pub(super) fn migrate(&mut self, (version, sql): (u32, &str)) -> Result<(), BoxError> {
        let Self { db, guard, verifier } = self;
        let sql = &text::proposed(sql);
        db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;

        let mut call = Call { mode: Mode::Migration, rules: Rules::Current, ..Call::default() };
        call.writes = Some(Writes::default());
        let run = || guard.restrict(call, || script::run(db, guard, sql, Rows::Skip));
        let ((result, call), _) = errors::watching(Rules::Current, run);
        let checked = match result {
            Ok(()) => verifier.check(db, sql, call.writes.unwrap_or_default()).map(drop),
            Err(Error::Rejected(reason)) => Err(reason.into()),
            Err(failure) => Err(failure.into()),
        };
        checked
            .map_err(|reason| format!("{} would fail: {reason}", text::title(version, sql)).into())
    }
}

/// Tries `pending` on the schema of `db`.
pub(super) fn check(db: &Connection, pending: Migrations, extend: Extend) -> Result<(), BoxError> {
    if pending.is_empty() {
        return Ok(());
    }
    Trial::of(db, extend)?.run_pending(pending)
}

impl Writer {
    /// Refuses the start of a program with a mistake in a migration that has not run.
    pub(super) fn try_pending(&self) -> Result<()> {
        let done = self.schema.migrations.len();
        let machine = &self.shared.machine;
        match check(&self.db, machine.migrations.get(done..).unwrap_or_default(), machine.extend) {
            Ok(()) => {}
            // An empty database may be about to get an imported state, for which that migration
            // never runs. So the start goes on. The failure is recorded with protocol 0, which
            // blocks no proposal.
            Err(reason) if done == 0 => self.shared.progress.set_refused(0, reason.to_string(), 0),
            Err(reason) => {
                let reason = format!("{reason}. Fix it; the database is unchanged");
                return Err(Error::Config { field: "MIGRATIONS", reason });
            }
        }
        Ok(())
    }
}
