//! Hides the indexes of a database while a snapshot fills its tables, and then builds them.
//!
//! An index that is filled row by row gets its keys in random order, and once it outgrows the page
//! cache, each row reads and writes a page. `REINDEX` sorts the keys first, in temporary files.
//!
//! `UNIQUE` and most primary keys are indexes that `DROP INDEX` cannot remove. So the rows of
//! `sqlite_master` are edited: the indexes are taken out, and each table gets a *bare* definition,
//! which stores its rows in the same way, but has no constraints. The old rows are then put back.
//!
//! A table without an index becomes bare too, because the affinity of a column would convert its
//! values a second time, and can turn a float into an integer.
//!
//! Invariants:
//! - The schema ends as it was, in the same order, so snapshots and digests do not change.
//! - No table or index is created or dropped in between, because that could move a root page.

use rusqlite::Connection;

use super::rules::Rules;
use super::schema::{self, quote};
use super::script::RELOAD;
use crate::store::stream::BoxError;

/// A row of `sqlite_master`.
struct Definition {
    rowid: i64,
    kind: String,
    name: String,
    table: String,
    root_page: i64,
    /// None for the index of a constraint.
    sql: Option<String>,
}

/// The real definitions of the bare tables and their indexes.
#[must_use = "the indexes are lost unless they are built"]
pub(super) struct Hidden(Vec<Definition>);

/// Call it in a transaction, on a connection from `dump::configure`, while the tables are empty.
pub(super) fn hide(db: &Connection) -> Result<Hidden, BoxError> {
    let mut hidden = Vec::new();
    let mut bare_tables = Vec::new();
    for table in schema::objects(db)?.iter().filter(|object| object.has_rows()) {
        if let Some(sql) = bare(db, &table.name)? {
            hidden.extend(definitions(db, &table.name)?);
            bare_tables.push((table.name.clone(), sql));
        }
    }

    db.execute_batch("PRAGMA writable_schema = ON")?;
    for (table, sql) in bare_tables {
        db.execute("DELETE FROM sqlite_master WHERE type = 'index' AND tbl_name = ?", [&table])?;
        let update = "UPDATE sqlite_master SET sql = ? WHERE type = 'table' AND name = ?";
        db.execute(update, [&sql, &table])?;
    }
    db.execute_batch(RELOAD)?;
    Ok(Hidden(hidden))
}

impl Hidden {
    /// Puts the definitions back, and fills the indexes. That also checks the unique ones.
    pub(super) fn build(self, db: &Connection) -> Result<(), BoxError> {
        db.execute_batch("PRAGMA writable_schema = ON")?;
        for Definition { rowid, kind, name, table, root_page, sql } in &self.0 {
            db.execute(
                "REPLACE INTO sqlite_master(rowid, type, name, tbl_name, rootpage, sql)
                 VALUES(?, ?, ?, ?, ?, ?)",
                (rowid, kind, name, table, root_page, sql),
            )?;
        }
        db.execute_batch(RELOAD)?;

        // `REINDEX` of a table would also sort the rows of a table WITHOUT ROWID again.
        for Definition { name, table, .. } in self.0.iter().filter(|own| own.kind == "index") {
            db.execute_batch(&format!("REINDEX main.{}", quote(name)))
                .map_err(|error| format!("cannot fill the index {name} of {table}: {error}"))?;
        }
        Ok(())
    }
}

/// The definitions of a table and of its indexes.
fn definitions(db: &Connection, table: &str) -> rusqlite::Result<Vec<Definition>> {
    let mut select = db.prepare_cached(
        "SELECT rowid, type, name, tbl_name, rootpage, sql FROM sqlite_master
         WHERE tbl_name = ? AND type IN ('table', 'index')",
    )?;
    let definitions = select.query_map([table], |row| {
        let (rowid, kind, name, table, root_page, sql) = row.try_into()?;
        Ok(Definition { rowid, kind, name, table, root_page, sql })
    })?;
    definitions.collect()
}

/// The bare definition of a table. None if an insert must compute a stored generated column, which
/// only a snapshot of format 1 lacks.
fn bare(db: &Connection, table: &str) -> Result<Option<String>, BoxError> {
    // A virtual column, whose `hidden` is 2, is not stored. The values have had their affinity
    // already, and that of `REAL` is kept only because it stores whole numbers in fewer bytes. A
    // primary key without an index is the rowid.
    let mut select = db.prepare_cached(
        "SELECT name, hidden = 3, CASE
            WHEN pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')
                THEN 'INTEGER PRIMARY KEY'
            WHEN upper(type) IN ('REAL', 'FLOAT', 'DOUBLE', 'DOUBLE PRECISION') THEN 'REAL'
            ELSE '' END
         FROM pragma_table_xinfo(?1) WHERE hidden != 2 ORDER BY cid",
    )?;
    let mut rows = select.query([table])?;
    let mut columns = Vec::new();
    while let Some(row) = rows.next()? {
        let (name, is_computed, kind): (String, bool, String) = row.try_into()?;
        if is_computed {
            return Ok(None);
        }
        columns.push(format!("{} {kind}", quote(&name)));
    }

    let start = format!("CREATE TABLE {}({}", quote(table), columns.join(","));
    let (streamed, key) = schema::layout(db, table, Rules::Current)?;
    Ok(Some(if streamed.first() == Some(&key) {
        format!("{start})")
    } else {
        format!("{start}, PRIMARY KEY({key})) WITHOUT ROWID")
    }))
}
