//! Finds the tables in which a migration can have left a row without a parent.
//!
//! A row loses its parent only if it is written, or if the rows of its parent's table are changed,
//! deleted, or moved to another name. A new index or an ordinary new column does neither.
//!
//! The result decides whether a migration is refused, so it must never change for a stored entry.
//! All names are in lower case.

use crate::state::sqlite::guard::Writes;
use crate::state::sqlite::modules::belongs_to;
use crate::state::sqlite::schema::Object;
use crate::state::sqlite::tokens::{self, Token};

pub(super) struct Touched(Writes);

impl Touched {
    /// Adds to `writes` what the authorizer does not report. `new` has those of the objects `after`
    /// the migration that were not there `before` it.
    pub(super) fn find(
        sql: &str,
        mut writes: Writes,
        before: &[Object],
        after: &[Object],
        new: &[&Object],
    ) -> Self {
        // Each change of the schema writes to `sqlite_master`, which cannot be a parent.
        writes.extended.retain(|table| !table.starts_with("sqlite_"));
        writes.rewritten.retain(|table| !table.starts_with("sqlite_"));
        let mut touched = Self(writes);

        tokens::statements(sql).for_each(|(_, statement)| touched.add_alteration(statement));
        // A new column changes a generated one that has used its name as a string in double quotes.
        for table in new.iter().filter(|o| o.has_rows() && !o.stored_expressions().is_empty()) {
            touched.0.rewritten.insert(name(table));
        }
        touched.add_shadows(before.iter().chain(after));
        touched.add_replacements(sql, before);
        touched
    }

    /// The authorizer reports all forms of `ALTER TABLE` alike.
    fn add_alteration(&mut self, statement: &str) {
        let Some((table, change)) = tokens::alteration(statement) else { return };
        match change.as_slice() {
            [rename, to, new, ..] if rename.is("rename") && to.is("to") => {
                self.0.rewritten.extend([&table, new].map(Token::lower_name));
            }
            // Another column may take the name of a dropped key.
            [drop, ..] if drop.is("drop") => {
                self.0.rewritten.insert(table.lower_name());
            }
            // The default of a new column may refer to no row.
            _ if change.iter().any(|token| token.is("references")) => {
                self.0.extended.insert(table.lower_name());
            }
            _ => {}
        }
    }

    /// A virtual table keeps its rows in shadow tables, which any write to it may change.
    fn add_shadows<'a>(&mut self, objects: impl Iterator<Item = &'a Object> + Clone) {
        for owner in objects.clone().filter(|object| object.is_virtual) {
            if self.is_written(&name(owner)) {
                let shadows = objects.clone().filter(|object| belongs_to(object, &owner.name));
                self.0.rewritten.extend(shadows.map(name));
            }
        }
    }

    /// An insert deletes rows if the statement, a trigger or its table resolves conflicts with
    /// `REPLACE`.
    fn add_replacements(&mut self, sql: &str, before: &[Object]) {
        let Writes { extended, rewritten } = &mut self.0;
        if extended.is_empty() {
            return;
        }
        let involved = before.iter().filter(|o| o.kind == "trigger" || extended.contains(&name(o)));
        let mut texts = involved.map(|object| object.sql.as_str()).chain([sql]);
        if texts.any(|text| tokens::of(text).any(|token| token.is("replace"))) {
            rewritten.extend(extended.iter().cloned());
        }
    }

    pub(super) fn is_written(&self, table: &str) -> bool {
        self.0.extended.contains(table) || self.0.rewritten.contains(table)
    }

    /// Whether `child` refers to a table that may have lost a key.
    pub(super) fn may_lose_parents(&self, child: &Object) -> bool {
        let rewritten = &self.0.rewritten;
        !rewritten.is_empty() && child.parents().any(|parent| rewritten.contains(&parent))
    }

    pub(super) fn into_written(self) -> impl Iterator<Item = String> {
        let Writes { extended, rewritten } = self.0;
        extended.into_iter().chain(rewritten)
    }
}

fn name(object: &Object) -> String {
    object.name.to_ascii_lowercase()
}
