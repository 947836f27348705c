//! Checks that a database that is imported has no damage, at a cost that grows only with its size.
//!
//! `PRAGMA integrity_check` looks each row up in each index, which reads a page for each row once
//! the index outgrows the page cache. So `quick_check` checks the pages here, and each index is
//! compared with its table by a sum over one scan of each. That shows whether the table has lost a
//! row. Computed values and partial indexes are left out, because a restore builds all indexes
//! again. The trial of that restore also checks the unique ones.
//!
//! Invariant: only a check of SQLite reports damage.

use std::hash::{DefaultHasher, Hasher};

use rusqlite::Connection;

use super::rules::Rules;
use super::schema::{self, quote};
use super::{dump, modules};
use crate::store::stream::BoxError;

pub(super) fn check(db: &Connection) -> Result<(), BoxError> {
    modules::run_check(db, "PRAGMA quick_check(1)")?;
    for table in schema::objects(db)?.iter().filter(|object| object.has_rows()) {
        if !matches_indexes(db, &table.name)? {
            modules::check_integrity(db, Some(&table.name))?;
        }
    }
    Ok(())
}

fn matches_indexes(db: &Connection, table: &str) -> Result<bool, BoxError> {
    let (stored, key) = schema::layout(db, table, Rules::Current)?;
    let has_rowid = stored.first() == Some(&key);
    // The primary key of a table WITHOUT ROWID is the table itself.
    let sql = "SELECT name FROM pragma_index_list(?) WHERE NOT partial AND (? OR origin != 'pk')";
    let indexes = names(db, sql, (table, has_rowid))?;

    // Without a rowid, `NOT INDEXED` would still let SQLite read an index that has all the columns.
    let sql = "SELECT name FROM pragma_index_list(?) WHERE NOT ? AND origin = 'pk'";
    let own = match names(db, sql, (table, has_rowid))?.pop() {
        Some(primary) => format!("INDEXED BY {}", quote(&primary)),
        None => "NOT INDEXED".to_owned(),
    };

    for index in indexes {
        let sql = "SELECT name FROM pragma_index_info(?) WHERE name IS NOT NULL";
        let indexed = names(db, sql, [&index])?.into_iter().filter(|name| stored.contains(name));
        let mut columns = vec![if has_rowid { key.clone() } else { "NULL".to_owned() }];
        columns.extend(indexed.map(|name| quote(&name)));

        let select = format!("SELECT {} FROM {}", columns.join(","), quote(table));
        let of_table = sum(db, &format!("{select} {own} ORDER BY {key}"))?;
        if of_table != sum(db, &format!("{select} INDEXED BY {}", quote(&index)))? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn names(db: &Connection, sql: &str, of: impl rusqlite::Params) -> rusqlite::Result<Vec<String>> {
    db.prepare(sql)?.query_map(of, |row| row.get(0))?.collect()
}

/// The sum of the hashes of a query's rows, which does not depend on their order.
fn sum(db: &Connection, sql: &str) -> Result<u64, BoxError> {
    let mut select = db.prepare(sql)?;
    let columns = select.column_count();
    let mut rows = select.query([])?;

    let mut sum = 0_u64;
    let mut bytes = Vec::new();
    while let Some(row) = rows.next()? {
        bytes.clear();
        (0..columns).try_for_each(|n| dump::put_value(&mut bytes, row.get_ref(n)?))?;
        let mut hasher = DefaultHasher::new();
        hasher.write(&bytes);
        sum = sum.wrapping_add(hasher.finish());
    }
    Ok(sum)
}
