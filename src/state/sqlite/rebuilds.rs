//! Finds the rows that a migration loses by rebuilding a table with foreign keys on (R53).
//!
//! To *rebuild* a table, a file copies its rows, drops it, and gives the copy its name. `DROP TABLE`
//! then runs `ON DELETE` in the *children*, the tables that refer to it, although the rows that they
//! refer to come back. A file that only removes a table is no rebuild, and a file that saves the
//! rows of the children and puts them back loses nothing.
//!
//! The result decides whether a migration is refused, so it must never change for a stored entry.

use std::collections::BTreeSet;

use rusqlite::Connection;

use super::schema::{self, quote};

/// A foreign key whose `ON DELETE` deletes or changes rows.
pub(super) struct Key {
    pub(super) child: String,
    action: String,
    columns: Vec<String>,
}

impl Key {
    /// The keys of other tables that refer to `parent`.
    pub(super) fn all_to(db: &Connection, parent: &str) -> rusqlite::Result<Vec<Self>> {
        let mut select = db.prepare(
            r#"SELECT t.name, k.on_delete, k."from", k.seq
            FROM sqlite_master AS t, pragma_foreign_key_list(t.name) AS k
            WHERE t.type = 'table' AND t.name != ?1 COLLATE NOCASE AND k."table" = ?1 COLLATE NOCASE
                AND k.on_delete IN ('CASCADE', 'SET NULL', 'SET DEFAULT')
            ORDER BY t.name, k.id, k.seq"#,
        )?;
        let mut rows = select.query([parent])?;
        let mut keys: Vec<Self> = Vec::new();
        while let Some(row) = rows.next()? {
            let column = row.get(2)?;
            let is_first_column = row.get::<_, i64>(3)? == 0;
            match keys.last_mut().filter(|_| !is_first_column) {
                Some(key) => key.columns.push(column),
                None => keys.push(Self {
                    child: row.get(0)?,
                    action: row.get(1)?,
                    columns: vec![column],
                }),
            }
        }
        Ok(keys)
    }

    /// The number of rows that refer to a parent.
    pub(super) fn count(&self, db: &Connection) -> rusqlite::Result<i64> {
        let tests = self.columns.iter().map(|column| format!("{} IS NOT NULL", quote(column)));
        let refers = Vec::from_iter(tests).join(" AND ");
        let sql = format!("SELECT count(*) FROM {} WHERE {refers}", quote(&self.child));
        db.query_row(&sql, [], |row| row.get(0))
    }

    /// Whether the child has at least this many referring rows again. `SET DEFAULT` leaves no trace
    /// in that number, and neither can a column be counted that is gone.
    fn has_again(&self, db: &Connection, rows: i64) -> rusqlite::Result<bool> {
        let sql = "SELECT 1 FROM pragma_table_xinfo(?) WHERE name = ? COLLATE NOCASE";
        for column in &self.columns {
            if !db.prepare(sql)?.exists([&self.child, column])? {
                return Ok(false);
            }
        }
        Ok(self.action != "SET DEFAULT" && self.count(db)? >= rows)
    }
}

/// A key that a `DROP TABLE` has reached, directly or through other children.
struct Cascade {
    /// The names that the dropped table has had in this file.
    dropped: Vec<String>,
    key: Key,
    /// The number of referring rows before the `DROP TABLE`.
    rows: i64,
}

/// What the statements of one file have done so far. Names are in lower case.
#[derive(Default)]
pub(super) struct Rebuilds {
    /// The old and the new name of each renamed table, in order.
    renames: Vec<(String, String)>,
    cascades: Vec<Cascade>,
}

impl Rebuilds {
    pub(super) fn on_rename(&mut self, old: &str, new: &str) {
        for Cascade { key, .. } in &mut self.cascades {
            if key.child.eq_ignore_ascii_case(old) {
                new.clone_into(&mut key.child);
            }
        }
        self.renames.push((old.to_owned(), new.to_owned()));
    }

    /// Counts the rows that a `DROP TABLE` with foreign keys on can reach.
    pub(super) fn before_drop(&mut self, db: &Connection, table: &str) -> rusqlite::Result<()> {
        // Some files rename the old table first, and its children then refer to that name.
        let mut dropped = vec![table.to_owned()];
        for (old, new) in self.renames.iter().rev() {
            if dropped.last() == Some(new) {
                dropped.push(old.clone());
            }
        }

        let mut reached = BTreeSet::from([table.to_owned()]);
        let mut parents = vec![table.to_owned()];
        while let Some(parent) = parents.pop() {
            for key in Key::all_to(db, &parent)? {
                let rows = key.count(db)?;
                if rows == 0 {
                    continue;
                }
                if key.action == "CASCADE" && reached.insert(key.child.to_ascii_lowercase()) {
                    parents.push(key.child.clone());
                }
                self.cascades.push(Cascade { dropped: dropped.clone(), key, rows });
            }
        }
        Ok(())
    }

    /// At the end of the file, the reason to refuse it, if a rebuild has cost rows of a child.
    pub(super) fn refusal(&self, db: &Connection) -> rusqlite::Result<Option<String>> {
        let exists = |table: &String| schema::has_object(db, table);
        for Cascade { dropped, key, rows } in &self.cascades {
            for table in dropped {
                if exists(table)? && exists(&key.child)? && !key.has_again(db, *rows)? {
                    return Ok(Some(format!(
                        "the file rebuilds {table} with foreign keys on, so its DROP TABLE would \
                         delete or change rows of {}. To keep those rows, begin the file with \
                         `COMMIT; PRAGMA foreign_keys = OFF; BEGIN;`, and end it with the same line \
                         with ON. To lose them, delete them before the DROP. If another database or \
                         group has run this file, do not edit it: move those rows away with \
                         commands, and retry",
                        key.child
                    )));
                }
            }
        }
        Ok(None)
    }
}
