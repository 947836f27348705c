//! Finds *orphans*, the rows that violate a foreign key.
//!
//! SQLite's own check looks the parents up in the order of the children. Once the parents outgrow
//! the page cache, that reads a page for each row. `find_sorted` looks them up in their own order.
//!
//! Invariant: only SQLite's own check reports an orphan.

use std::collections::BTreeMap;

use rusqlite::Connection;

use super::errors::Cause;
use super::schema::{Object, quote};

/// Describes an orphan of `table`, if there is one.
pub(super) fn find(db: &Connection, table: &str) -> rusqlite::Result<Option<String>> {
    let mut check = db.prepare_cached("SELECT parent FROM pragma_foreign_key_check(?)")?;
    let parent = check.query_map([table], |row| row.get::<_, String>(0))?.next().transpose()?;
    Ok(parent.map(|parent| {
        format!("FOREIGN KEY constraint failed: a row of {table} has no parent in {parent}")
    }))
}

/// As [`find`]. If there is no orphan, its cost grows only with the size of the tables.
pub(super) fn find_sorted(db: &Connection, table: &Object) -> rusqlite::Result<Option<String>> {
    if table.parents().next().is_none() {
        return Ok(None);
    }
    match has_all_parents(db, &table.name) {
        Ok(true) => Ok(None),
        Err(error) if !Cause::of(&error).is_refusal() => Err(error),
        // The query has failed if the table of a parent is missing.
        Ok(false) | Err(_) => find(db, &table.name),
    }
}

/// Whether SQLite can check the keys of `table`. It reads no row.
pub(super) fn can_check(db: &Connection, table: &str) -> rusqlite::Result<bool> {
    match db.prepare(&format!("PRAGMA main.foreign_key_check({})", quote(table))) {
        Err(error) if Cause::of(&error) == Cause::Statement => Ok(false),
        prepared => prepared.map(|_| true),
    }
}

/// The parts of a query for the orphans of one foreign key, with an item for each column.
#[derive(Default)]
struct Lookup {
    parent: String,
    present: Vec<String>,
    order: Vec<String>,
    matches: Vec<String>,
}

fn has_all_parents(db: &Connection, table: &str) -> rusqlite::Result<bool> {
    if !can_check(db, table)? {
        return Ok(false);
    }

    let table_name = quote(table);
    for Lookup { parent, present, order, matches } in lookups(db, table)? {
        // `GROUP BY` sorts in temporary files, and `HAVING` then sees each key once, in order.
        let sql = format!(
            "SELECT 1 FROM {table_name} AS child NOT INDEXED WHERE {} GROUP BY {}
             HAVING NOT EXISTS (SELECT 1 FROM {parent} AS parent WHERE {})",
            present.join(" AND "),
            order.join(", "),
            matches.join(" AND "),
        );
        if db.prepare(&sql)?.exists([])? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn lookups(db: &Connection, table: &str) -> rusqlite::Result<Vec<Lookup>> {
    // A key that names no columns refers to the primary key, with the collations of its index. A
    // primary key without an index is the rowid.
    let mut select = db.prepare(
        r#"SELECT k.id, k."table", k."from",
            coalesce(k."to", (SELECT name FROM pragma_table_info(k."table") WHERE pk = k.seq + 1)),
            (SELECT x.coll FROM pragma_index_list(k."table") AS i, pragma_index_xinfo(i.name) AS x
                WHERE k."to" IS NULL AND i.origin = 'pk' AND x.seqno = k.seq)
        FROM pragma_foreign_key_list(?) AS k"#,
    )?;
    let mut rows = select.query([table])?;

    let mut lookups = BTreeMap::<i64, Lookup>::new();
    while let Some(row) = rows.next()? {
        let name = |n: usize| row.get(n).map(|name: String| quote(&name));
        let from = format!("child.{}", name(2)?);
        let collation = row.get::<_, Option<String>>(4)?;
        let collate = collation.map_or(String::new(), |name| format!("COLLATE {}", quote(&name)));

        let lookup = lookups.entry(row.get(0)?).or_default();
        lookup.parent = name(1)?;
        lookup.present.push(format!("{from} IS NOT NULL"));
        // The numbers 1 and 1.0 are equal, but have different parents in a column of text.
        lookup.order.push(format!("+{from} COLLATE BINARY, typeof({from}) = 'real'"));
        // The unary plus makes the affinity of the parent apply, as it does for a foreign key.
        lookup.matches.push(format!("parent.{} {collate} = +{from}", name(3)?));
    }
    Ok(lookups.into_values().collect())
}
