//! What SQLite would check during a statement or at a commit, and the library must check at the end
//! of each command: deferred foreign keys, and the current time in an index.
//!
//! A batch commits many commands together, so a check at the commit could not refuse a single one.
//! And `functions` overrides the date functions, which disables SQLite's own check of them. `batch`
//! calls these checks inside the savepoint of the command.

use rusqlite::Connection;

use super::errors::Cause;
use super::guard::{Call, Guard, MAX_WATCHED_ROWS};
use super::schema::{Schema, StoredDate, quote};
use super::{native, orphans};
use crate::error::{Error, Result};

/// Creates the table for [`deferred_keys`]. Call it outside of a transaction.
pub(super) fn prepare(db: &Connection, schema: &Schema) -> rusqlite::Result<()> {
    let sql = "CREATE TEMP TABLE raftline_probe(
        id INTEGER PRIMARY KEY, parent REFERENCES raftline_probe DEFERRABLE INITIALLY DEFERRED)";
    if schema.deferring.is_empty() { Ok(()) } else { db.execute_batch(sql) }
}

/// Refuses a command after which a commit would fail. It reads no table.
pub(super) fn deferred_keys(db: &Connection) -> Result<()> {
    // SQLite counts the violated deferred keys, and a commit fails unless the count is zero. But it
    // reports only whether the count is above zero. So a probe row adds one violation: if the count
    // is above zero now, it was exactly zero before.
    if !native::has_violations(db)? {
        db.prepare_cached("INSERT INTO raftline_probe VALUES(0, 1)")?.execute([])?;
        if native::has_violations(db)? {
            db.prepare_cached("DELETE FROM raftline_probe WHERE id = 0")?.execute([])?;
            return Ok(());
        }
    }
    Err(Error::rejected("FOREIGN KEY constraint failed"))
}

/// Refuses a call that has put the current time or a time zone into an index or a generated column,
/// where it could not be computed again. A date function cannot tell where it is called from, so
/// those expressions are computed once more for the changed rows.
pub(super) fn stored_dates(
    db: &Connection,
    guard: &Guard,
    schema: &Schema,
    call: &Call,
) -> Result<()> {
    for date in schema.stored_dates.iter().filter(|date| call.used_now.contains(date.function)) {
        let changed = call.changed.iter().find(|(table, _)| *table == date.table);
        // None means that all rows are checked: the table was not watched, or more rows have
        // changed than the guard remembers.
        let rowids = changed.map(|(_, rowids)| &rowids[..]).filter(|r| r.len() < MAX_WATCHED_ROWS);
        let stored_dates = vec![date.function];
        let strict = Call { can_refuse: true, stored_dates, ..Call::default() };
        let (computed, strict) = guard.restrict(strict, || compute(db, guard, date, rowids));
        computed?;

        if strict.violation.is_some() {
            return Err(Error::Rejected(format!(
                "non-deterministic use of {}() in an index or a generated column of {}",
                date.function, date.table
            )));
        }
    }
    Ok(())
}

/// Computes the expression for these rows, or for all.
fn compute(
    db: &Connection,
    guard: &Guard,
    date: &StoredDate,
    rowids: Option<&[i64]>,
) -> Result<()> {
    let StoredDate { table, expression, rowid, .. } = date;
    let sql = format!("SELECT {expression} FROM {} NOT INDEXED", quote(table));

    // Returns how many rows have passed before one has failed, if one has.
    let select = |clause: &str, value: i64| {
        let mut select = db.prepare_cached(&format!("{sql} {clause}")).map_err(Error::fatal)?;
        let rows = select.query_map([value], |_| Ok(())).map_err(Error::fatal)?;
        match (0..).zip(rows).find_map(|(passed, row)| Some((passed, row.err()?))) {
            Some((_, error)) if !Cause::of(&error).is_refusal() => Err(Error::fatal(error)),
            // The guard has recorded a violation. After any other error, nothing is stored.
            failed => Ok(failed.map(|(passed, _)| passed)),
        }
    };

    // SQLite does not report the changed rows of a table WITHOUT ROWID.
    if let Some((name, rowids)) = rowid.as_ref().zip(rowids) {
        let clause = format!("WHERE {name} = ?");
        return rowids.iter().try_for_each(|rowid| select(&clause, *rowid).map(drop));
    }

    // An error ends a scan, so the next scan begins after the row that has failed. `LIMIT -1` means
    // no limit.
    let mut done = 0_i64;
    while guard.call().violation.is_none() {
        let Some(passed): Option<i64> = select("LIMIT -1 OFFSET ?", done)? else { break };
        done += passed + 1;
    }
    Ok(())
}

/// The check of deferred keys under `Rules::Original`.
pub(super) fn scan_deferred_keys(db: &Connection, schema: &Schema) -> Result<()> {
    for table in &schema.deferring {
        if let Some(reason) = orphans::find(db, table).map_err(Error::fatal)? {
            return Err(reason.into());
        }
    }
    Ok(())
}
