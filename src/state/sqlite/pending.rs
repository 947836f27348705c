//! Finds out whether SQL has failed only because a migration of the program has not run yet.
//!
//! Such a failure must stop the node, because an older program may have applied the command. Any
//! other failure is a refusal, as it is without a pending migration.
//!
//! `batch::call` asks this for each *misfit*, an error which suggests that the SQL does not fit the
//! schema. The pending migrations run on a `Trial`, an empty copy of the schema. A migration
//! *cures* a misfit if the error may no longer occur after it.

use rusqlite::Connection;

use super::errors::{Misfit, Source};
use super::schema::{Extend, Migrations};
use super::trial::Trial;
use super::{text, tokens};
use crate::store::stream::BoxError;

/// The beginnings of SQLite's errors that name a table or a column. Any other error may quote a
/// value from a caller, so its words must not be taken for names.
const OF_SCHEMAS: &[&str] = &[
    "ambiguous column",
    "cannot INSERT into",
    "cannot UPDATE",
    "cannot join using",
    "cannot modify",
    "foreign key mismatch",
    "no such column",
    "no such index",
    "no such table",
    "table ",
];

/// The first of `misfits` that one of the `pending` migrations may cure.
pub(super) fn curable<'a>(
    db: &Connection,
    (pending, extend): (Migrations, Extend),
    misfits: &'a [Misfit],
) -> Result<Option<&'a Misfit>, BoxError> {
    let mut trial = Trial::of(db, extend)?;
    for &(version, sql) in pending {
        trial.migrate((version, sql))?;
        for misfit in misfits {
            if cures(&trial.db, &text::up(sql), misfit)? {
                return Ok(Some(misfit));
            }
        }
    }
    Ok(None)
}

/// Whether `misfit` may no longer occur on `trial`, which has just had `migration`.
fn cures(trial: &Connection, migration: &str, misfit: &Misfit) -> rusqlite::Result<bool> {
    match &misfit.source {
        Source::Statement(sql) => Ok(trial.prepare(sql).is_ok()),
        Source::Column => Ok(true),
        Source::Connection if !OF_SCHEMAS.iter().any(|start| misfit.message.starts_with(start)) => {
            Ok(false)
        }
        // The statement is unknown, but the error names the table or the column that does not fit.
        Source::Connection => {
            let mut is_name = trial.prepare(
                "SELECT 1 FROM sqlite_master AS t WHERE t.name = ?1 COLLATE NOCASE OR (type = 'table'
                 AND EXISTS (SELECT 1 FROM pragma_table_xinfo(t.name) WHERE name = ?1 COLLATE NOCASE))",
            )?;

            // Look for a word of the error that the migration mentions, and that names an object or
            // a column after it. Two parts of the text are cut off first: the whole SQL, which
            // rusqlite may append after " in ", and any value, which is in single quotes.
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

/// Whether this statement, which has compiled, fails with `message` when it runs. FTS5 reports a
/// search for `e-mail` exactly as SQLite reports a statement with an unknown column `mail`.
pub(super) fn repeats(db: &Connection, sql: &str, message: &str) -> bool {
    let verbs = ["select", "with", "insert", "replace", "update", "delete"];
    tokens::of(sql).next().is_some_and(|verb| verbs.iter().any(|listed| verb.is(listed)))
        && super::script::exhaust(db, sql).is_err_and(|error| error.to_string() == message)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| !word.is_empty())
}
