//! Checks that a migrated or imported database can be replicated.
//!
//! A migration runs without SQLite's checks of foreign keys, so they are checked at its end. From
//! the protocol version `LOCAL_CHECKS` on, that check reads only the tables for which the migration
//! can have changed the result: see `touched`. An older entry checks all tables, because it was
//! also refused for a row that had no parent before the migration.
//!
//! A table is *unchecked* if SQLite cannot check its keys, usually because one refers to no unique
//! columns. SQLite then refuses only the writes that this key concerns, so the table passes.
//!
//! Invariant: if a database has passed the check of all tables before a migration, both checks give
//! the same result after it.

#[cfg(test)]
mod tests;
mod touched;

use std::collections::BTreeSet;

use rusqlite::Connection;

use super::errors::Cause;
use super::guard::{TEMPORARY, Writes, largest_rowid};
use super::orphans;
use super::rules::Rules;
use super::schema::{self, Object, quote};
use crate::store::stream::BoxError;
use touched::Touched;

/// Several tools run their files with foreign keys on, although the files do not say so.
const NO_CASCADE: &str = "A migration that relies on a cascade needs `PRAGMA foreign_keys = ON`: \
    see docs/sqlite.md#foreign-keys-in-a-folder";

/// Checks one migration after another. Do not use it again after a check has failed.
pub(super) struct Verifier {
    rules: Rules,
    /// The objects before the next migration.
    before: Vec<Object>,
    /// The unchecked tables, in lower case. None if each migration checks all tables.
    unchecked: Option<BTreeSet<String>>,
}

/// The tables whose rows, definition or indexes a migration may have changed.
pub(super) enum Changed {
    All,
    /// The names are in lower case.
    Only(BTreeSet<String>),
}

impl Changed {
    pub(super) fn includes(&self, table: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(tables) => tables.contains(&table.to_ascii_lowercase()),
        }
    }
}

impl Verifier {
    pub(super) fn of_all_tables(db: &Connection, rules: Rules) -> rusqlite::Result<Self> {
        Ok(Self { rules, before: schema::objects(db)?, unchecked: None })
    }

    pub(super) fn of_touched_tables(db: &Connection) -> rusqlite::Result<Self> {
        let before = schema::objects(db)?;
        let mut unchecked = BTreeSet::new();
        for table in before.iter().filter(|object| object.parents().next().is_some()) {
            if !orphans::can_check(db, &table.name)? {
                unchecked.insert(table.name.to_ascii_lowercase());
            }
        }
        Ok(Self { rules: Rules::Current, before, unchecked: Some(unchecked) })
    }

    /// Checks the result of the migration `sql`, whose statements have made `writes`.
    pub(super) fn check(
        &mut self,
        db: &Connection,
        sql: &str,
        writes: Writes,
    ) -> Result<Changed, BoxError> {
        let temporary = "SELECT 1 FROM sqlite_temp_master WHERE name != 'raftline_probe'";
        if self.rules == Rules::Original && db.prepare(temporary)?.exists([])? {
            return Err(TEMPORARY.into());
        }

        let after = schema::objects(db)?;
        let new = new_objects(&self.before, &after);
        let changed = match self.unchecked.take() {
            None => self.check_all(db, &after, &new).map(|()| Changed::All)?,
            Some(unchecked) => {
                let touched = Touched::find(sql, writes, &self.before, &after, &new);
                self.unchecked = Some(self.check_touched(db, &after, &new, &touched, &unchecked)?);
                let redefined = new.iter().map(|object| object.table.to_ascii_lowercase());
                Changed::Only(touched.into_written().chain(redefined).collect())
            }
        };

        if self.rules == Rules::Current {
            for table in new.iter().filter(|object| object.has_rows()) {
                check_names(db, table, &self.before, sql)?;
            }
        }
        self.before = after;
        Ok(changed)
    }

    fn check_all(
        &self,
        db: &Connection,
        after: &[Object],
        new: &[&Object],
    ) -> Result<(), BoxError> {
        for table in after.iter().filter(|object| object.has_rows()) {
            check_table(db, &table.name, new.contains(&table), self.rules)?;
            self.judge(orphans::find(db, &table.name))?;
        }
        Ok(())
    }

    /// Returns the tables that are unchecked now.
    fn check_touched(
        &self,
        db: &Connection,
        after: &[Object],
        new: &[&Object],
        touched: &Touched,
        unchecked: &BTreeSet<String>,
    ) -> Result<BTreeSet<String>, BoxError> {
        let mut still_unchecked = BTreeSet::new();
        for table in after.iter().filter(|object| object.has_rows()) {
            let name = table.name.to_ascii_lowercase();
            let is_new = new.contains(&table);
            let is_written = touched.is_written(&name);
            if is_new || is_written {
                check_table(db, &table.name, is_new, self.rules)?;
            }

            // Any change of the schema may have made the keys of an unchecked table checkable.
            let is_due = is_written || unchecked.contains(&name) || touched.may_lose_parents(table);
            if is_due && !self.judge(orphans::find_sorted(db, table))? {
                still_unchecked.insert(name);
            }
        }
        Ok(still_unchecked)
    }

    /// Fails if a row without a parent was found. Returns false if the table is unchecked.
    fn judge(&self, orphan: rusqlite::Result<Option<String>>) -> Result<bool, BoxError> {
        let is_current = self.rules == Rules::Current;
        match orphan {
            Ok(None) => Ok(true),
            // No cascade is missing in an import, or in the migration that creates the first table.
            Ok(Some(reason)) if is_current && !self.before.is_empty() => {
                Err(format!("{reason}. {NO_CASCADE}").into())
            }
            Ok(Some(reason)) => Err(reason.into()),
            Err(error) if is_current && Cause::of(&error) == Cause::Statement => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

/// Checks all tables of a database that is imported.
pub(super) fn import(db: &Connection) -> Result<(), BoxError> {
    let verifier = Verifier { rules: Rules::Current, before: Vec::new(), unchecked: None };
    for table in schema::objects(db)?.iter().filter(|object| object.has_rows()) {
        check_table(db, &table.name, true, verifier.rules)?;
        verifier.judge(orphans::find_sorted(db, table))?;
    }
    Ok(())
}

/// The objects that are new, or have another definition.
fn new_objects<'a>(before: &[Object], after: &'a [Object]) -> Vec<&'a Object> {
    // Most objects keep their position, and so need no search.
    let is_kept = |n, object: &Object| before.get(n) == Some(object) || before.contains(object);
    after.iter().enumerate().filter(|(n, object)| !is_kept(*n, object)).map(|(_, o)| o).collect()
}

/// Checks all about a table but its foreign keys. `is_new`: its definition is.
fn check_table(db: &Connection, table: &str, is_new: bool, rules: Rules) -> Result<(), BoxError> {
    let (columns, order) = schema::layout(db, table, rules)?;
    let sql = format!("SELECT 1 FROM {} WHERE {order} = ?", quote(table));
    if columns.first() == Some(&order) && db.prepare(&sql)?.exists([i64::MAX])? {
        return Err(largest_rowid(table).into());
    }
    if is_new { check_virtual_columns(db, table) } else { Ok(()) }
}

/// Computes the virtual columns of every row, which `ADD COLUMN` does not.
fn check_virtual_columns(db: &Connection, table: &str) -> Result<(), BoxError> {
    let mut select = db.prepare("SELECT name FROM pragma_table_xinfo(?) WHERE hidden = 2")?;
    for column in select.query_map([table], |row| row.get::<_, String>(0))? {
        let column = column?;
        let sql = format!("SELECT count({}) FROM {}", quote(&column), quote(table));
        match db.query_row(&sql, [], |_| Ok(())) {
            Err(error) if Cause::of(&error).is_refusal() => {
                let what = format!("the generated column {column} of {table}");
                return Err(format!("{what} cannot be computed for every row: {error}").into());
            }
            computed => computed?,
        }
    }
    Ok(())
}

/// Refuses a new table whose column names would differ between replicas. SQLite numbers columns of
/// one name from `id:1` to `id:4`, and any further one at random.
fn check_names(
    db: &Connection,
    table: &Object,
    before: &[Object],
    sql: &str,
) -> Result<(), BoxError> {
    if !table.sql.contains(':') {
        return Ok(());
    }
    let mut select = db.prepare(
        "SELECT name FROM pragma_table_info(?) WHERE name GLOB '*:[0-9][0-9]*' OR name GLOB '*:[05-9]'",
    )?;
    for name in select.query_map([&table.name], |row| row.get::<_, String>(0))? {
        let name = name?;
        if !sql.contains(&name) && !before.iter().any(|object| object.sql.contains(&name)) {
            return Err(format!(
                "several columns of {} have one name, so SQLite would rename them at random: name \
                 each with AS",
                table.name
            )
            .into());
        }
    }
    Ok(())
}
