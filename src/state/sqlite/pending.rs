//! Finds out whether SQL has failed only because a migration of the program has not run yet.
//!
//! Such a failure must stop the node, because an older program may have applied the command. Any
//! other failure is a refusal, as it is without a pending migration. The pending migrations are
//! tried on an empty database in memory.

use rusqlite::Connection;

use super::StateMachine;
use super::errors::{Misfit, Source};
use super::guard::{Call, Guard, Mode};

/// The first of `misfits` that one of the migrations after the first `done` may cure.
pub(super) fn curable<M: StateMachine>(done: usize, misfits: &[Misfit]) -> Option<&Misfit> {
    // If the trial fails, stopping is the safe choice.
    try_migrations::<M>(done, misfits).unwrap_or(misfits.first())
}

fn try_migrations<M: StateMachine>(
    done: usize,
    misfits: &[Misfit],
) -> rusqlite::Result<Option<&Misfit>> {
    let mut trial = Connection::open_in_memory()?;
    M::extend(&trial)?;
    trial.execute_batch("PRAGMA foreign_keys = OFF; BEGIN")?;
    let guard = Guard::install(&mut trial)?;
    let migrate = || {
        for (n, (_, migration)) in M::MIGRATIONS.iter().enumerate() {
            trial.execute_batch(migration)?;
            for misfit in misfits.iter().filter(|_| n >= done) {
                if cures(&trial, migration, misfit)? {
                    return Ok(Some(misfit));
                }
            }
        }
        Ok(None)
    };
    guard.restrict(Call { mode: Mode::Migration, ..Call::default() }, migrate).0
}

/// `trial` has just had `migration`.
fn cures(trial: &Connection, migration: &str, misfit: &Misfit) -> rusqlite::Result<bool> {
    match &misfit.source {
        Source::Statement(sql) => Ok(trial.prepare(sql).is_ok()),
        Source::Column => Ok(true),
        // The statement is unknown, but the error names the table or the column that does not fit.
        Source::Connection => {
            let mut is_name = trial.prepare(
                "SELECT 1 FROM sqlite_master AS t WHERE t.name = ?1 COLLATE NOCASE OR (type = 'table'
                 AND EXISTS (SELECT 1 FROM pragma_table_xinfo(t.name) WHERE name = ?1 COLLATE NOCASE))",
            )?;
            // rusqlite may append " in " and the whole SQL. A value, such as a JSON path that a
            // caller has sent, is in single quotes.
            let message = misfit.message.split(" in ").next().unwrap_or_default();
            for word in words(message.split('\'').next().unwrap_or_default()) {
                if words(migration).any(|own| own.eq_ignore_ascii_case(word))
                    && is_name.exists([word])?
                {
                    return Ok(true);
                }
            }
            Ok(false)
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}
