//! Refuses a new `CHECK` constraint whose test of the stored rows could differ between replicas.
//!
//! From version 3.53 on, `ALTER TABLE .. ADD CHECK` tests the rows with SQLite's own functions, and
//! not with those that `functions` puts in their place. So each replica would read its own clock.
//! Later writes use the agreed values, so the constraint can be added to an empty table.
//!
//! The result decides whether a migration is refused, so it must never change for a stored entry.

use rusqlite::Connection;

use super::functions;
use super::schema::quote;
use super::tokens;

/// The reason to refuse `statement`, if it adds such a constraint to a table with rows.
pub(super) fn refusal(db: &Connection, statement: &str) -> rusqlite::Result<Option<String>> {
    let Some((table, change)) = tokens::alteration(statement) else { return Ok(None) };
    let check = match change.as_slice() {
        [add, kind, _name, check, ..] if add.is("add") && kind.is("constraint") => check,
        [add, check, ..] if add.is("add") => check,
        _ => return Ok(None),
    };
    let expression = statement.get(check.end()..).filter(|_| check.is("check"));
    let Some(function) = expression.and_then(functions::first_varying) else { return Ok(None) };

    let table = table.unquoted();
    let has_rows = db.prepare(&format!("SELECT 1 FROM {}", quote(&table)))?.exists([])?;
    Ok(has_rows.then(|| {
        format!(
            "SQLite would test the rows of {table} with each node's own {function}: use a trigger, \
             or copy the rows into a new table that has the constraint"
        )
    }))
}
