//! Keeps what virtual tables hold in a connection from changing the results of commands, and tells
//! damage from a misused index.
//!
//! A *module* implements a virtual table, as FTS and R-tree do. It keeps the rows in ordinary
//! tables, the *shadow tables*, whose names begin with that of the virtual table.
//!
//! Under `Rules::Current`, the writer calls `connect` for each new connection, and `batch` calls
//! `stop_merges` before each command and commit. `batch` also calls `verify` or `verify_indexes`
//! after an error that may come from damage.

use rusqlite::Connection;

use super::errors::Cause;
use super::schema::{self, Object, Schema, quote};
use super::script::exhaust;
use super::tokens;
use crate::store::stream::BoxError;

/// Connects each virtual table, so that the guard never sees the SQL that a module runs for that.
pub(super) fn connect(db: &Connection, schema: &Schema) -> Result<(), BoxError> {
    for table in &schema.modules {
        match db.prepare(&format!("SELECT * FROM {}", quote(table))) {
            Err(error) if Cause::of(&error) == Cause::Local => return Err(error.into()),
            // The table cannot connect, so each command that uses it will be refused. That is right
            // only if every replica gets the error, so its shadow tables must be intact.
            Err(_) => {
                for shadow in schema::objects(db)?.iter().filter(|o| belongs_to(o, table)) {
                    check_integrity(db, Some(&shadow.name))?;
                }
            }
            Ok(_) => {}
        }
    }
    Ok(())
}

/// Whether `object` has the name of a shadow table of `owner`.
pub(super) fn belongs_to(object: &Object, owner: &str) -> bool {
    object.has_rows() && object.name.rsplit_once('_').is_some_and(|(start, _)| start == owner)
}

/// FTS3 and FTS4 merge by the size of the transaction: at a commit, and in older versions at a
/// savepoint. This turns that off in the connection only, so the stored setting stays. They still
/// merge a level when it is full.
pub(super) fn stop_merges(db: &Connection, schema: &Schema) -> rusqlite::Result<()> {
    for table in schema.merging.iter().map(|table| quote(table)) {
        let stop = format!("INSERT INTO {table}({table}) VALUES('automerge=0')");
        db.prepare_cached("SAVEPOINT raftline_merges")?.execute([])?;
        let stopped = db.prepare_cached(&stop).and_then(|mut stop| stop.execute([]));
        // A table that cannot connect does not merge.
        if stopped.as_ref().is_err_and(|error| Cause::of(error) != Cause::Statement) {
            return stopped.map(drop);
        }
        // The rollback restores the stored setting, but the connection keeps the new one.
        db.prepare_cached("ROLLBACK TO raftline_merges")?.execute([])?;
        db.prepare_cached("RELEASE raftline_merges")?.execute([])?;
    }
    Ok(())
}

/// Runs `PRAGMA integrity_check` on one table and its indexes, or on the whole file.
pub(super) fn check_integrity(db: &Connection, table: Option<&str>) -> Result<(), BoxError> {
    // The argument 1 checks the whole file, and stops at the first error.
    run_check(db, &format!("PRAGMA integrity_check({})", table.map_or("1".to_owned(), quote)))
}

/// Runs `integrity_check` or `quick_check`, and fails with its first finding.
pub(super) fn run_check(db: &Connection, pragma: &str) -> Result<(), BoxError> {
    // `CHECK` constraints are left out. A row was checked when it was written, and a constraint
    // that uses the time may no longer hold.
    db.execute_batch("PRAGMA ignore_check_constraints = ON")?;
    let verdict = db.query_row(pragma, [], |row| row.get(0));
    db.execute_batch("PRAGMA ignore_check_constraints = OFF")?;
    expect_ok(verdict?)
}

/// Checks the file after an index has lacked a row, and returns whether it was repaired.
///
/// SQLite itself leaves an index stale if the result of a JSON function depends on whether its
/// argument was bound or stored. A replica that was restored has a fresh index, and gets no error.
pub(super) fn verify_indexes(db: &Connection) -> Result<bool, BoxError> {
    if check_integrity(db, None).is_ok() {
        return Ok(false);
    }

    let computes = |object: &&Object| {
        object.stored_expressions().iter().any(|sql| sql.to_ascii_lowercase().contains("json"))
    };
    for object in schema::objects(db)?.iter().filter(computes) {
        db.execute_batch(&format!("REINDEX main.{}", quote(&object.name)))?;
    }
    check_integrity(db, None).map(|()| true)
}

fn expect_ok(verdict: String) -> Result<(), BoxError> {
    if verdict == "ok" { Ok(()) } else { Err(verdict.into()) }
}

/// Checks each virtual table by itself, and the tables that it reads. It does not compare an index
/// with external content, because keeping those equal is the job of the program.
pub(super) fn verify(db: &Connection, objects: &[Object]) -> Result<(), BoxError> {
    // The list grows, because a virtual table may read a view, which reads further tables.
    let mut readers: Vec<&Object> = objects.iter().filter(|object| object.is_virtual).collect();
    let mut next = 0;
    while let Some(&reader) = readers.get(next) {
        next += 1;
        let is_read = |object: &&Object| {
            belongs_to(object, &reader.name)
                || tokens::of(&reader.sql).any(|token| token.names(&object.name))
        };
        for object in objects.iter().filter(is_read) {
            if object.has_rows() {
                check_integrity(db, Some(&object.name))?;
            } else if object.kind == "view" && !readers.contains(&object) {
                readers.push(object);
            }
        }
        verify_module(db, reader).map_err(|error| format!("{}: {error}", reader.name))?;
    }
    Ok(())
}

fn verify_module(db: &Connection, object: &Object) -> Result<(), BoxError> {
    let table = quote(&object.name);
    let is_external = tokens::of(&object.sql)
        .zip(tokens::of(&object.sql).skip(1))
        .any(|(option, sign)| option.is("content") && sign.is("="));

    match object.module().as_deref() {
        // Its own check would compare the content. This reads the whole index.
        Some("fts4") if is_external => {
            let create = "CREATE VIRTUAL TABLE temp.raftline_terms USING fts4aux";
            db.execute_batch(&format!("{create}(main, {table})"))?;
            exhaust(db, "SELECT sum(occurrences) FROM raftline_terms")?;
            Ok(db.execute_batch("DROP TABLE raftline_terms")?)
        }
        Some("fts3" | "fts4" | "fts5") => {
            Ok(exhaust(db, &format!("INSERT INTO {table}({table}) VALUES('integrity-check')"))?)
        }
        Some("rtree" | "rtree_i32") => {
            expect_ok(db.query_row("SELECT rtreecheck(?)", [&object.name], |row| row.get(0))?)
        }
        _ => Ok(()),
    }
}
