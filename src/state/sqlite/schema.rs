//! Reads the schema of a database, and compares its migrations with those of the program.
//!
//! The writer keeps a `Schema` for the checks after each command. `check_known` keeps a program
//! from opening a state with migrations that it lacks. In a pair for a migration, `.0` is the
//! version and `.1` the SQL.
//!
//! Invariant: the migrations of a state are the first ones of the program, with the same tokens,
//! apart from what `text` adds or cuts.

use rusqlite::Connection;

use super::errors::brief;
use super::functions::DATES;
use super::guard::is_reserved;
use super::rules::Rules;
use super::{text, tokens};
use crate::store::stream::BoxError;

/// The migrations of a program: the version that introduced each, and its SQL.
pub(super) type Migrations = &'static [(u32, &'static str)];
/// A migration in the database or in the log.
pub(super) type Applied = (u32, String);
/// Registers the program's own functions and collations.
pub(super) type Extend = fn(&Connection) -> rusqlite::Result<()>;

/// A table, index, view or trigger of the program.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Object {
    pub(super) kind: String,
    pub(super) name: String,
    /// The table of an index or a trigger. Otherwise the name.
    pub(super) table: String,
    pub(super) sql: String,
    pub(super) is_virtual: bool,
}

impl Object {
    pub(super) fn has_rows(&self) -> bool {
        self.kind == "table" && !self.is_virtual
    }

    /// The module of a virtual table, in lower case.
    pub(super) fn module(&self) -> Option<String> {
        let mut tokens = tokens::of(&self.sql).take_while(|_| self.is_virtual);
        tokens.find(|token| token.is("using"))?;
        Some(tokens.next()?.unquoted().to_ascii_lowercase())
    }

    /// The parts of its SQL whose results are stored, or must be repeatable: of an index everything
    /// from the list of its columns on, and of a table the expressions of its generated columns.
    pub(super) fn stored_expressions(&self) -> Vec<&str> {
        let ranges = match tokens::of(&self.sql).find(|token| token.is("(")) {
            Some(open) if self.kind == "index" => Vec::from_iter(Some(open.start..self.sql.len())),
            Some(_) if self.has_rows() => tokens::generated(&self.sql),
            Some(_) | None => Vec::new(),
        };
        ranges.into_iter().filter_map(|range| self.sql.get(range)).collect()
    }

    /// The tables that its foreign keys refer to, in lower case.
    pub(super) fn parents(&self) -> impl Iterator<Item = String> {
        let mut tokens = tokens::of(if self.has_rows() { &self.sql } else { "" });
        std::iter::from_fn(move || {
            tokens.find(|token| token.is("references"))?;
            Some(tokens.next()?.lower_name())
        })
    }

    fn mentions(&self, word: &str) -> bool {
        self.sql.to_ascii_lowercase().contains(word)
    }
}

/// What the checks after each command need to know about the schema.
#[derive(Debug, Default)]
pub(super) struct Schema {
    pub(super) migrations: Vec<Applied>,
    /// The tables that may have a deferred foreign key.
    pub(super) deferring: Vec<String>,
    pub(super) stored_dates: Vec<StoredDate>,
    /// The virtual tables.
    pub(super) modules: Vec<String>,
    /// The virtual tables that may merge their index at a commit: see `modules::stop_merges`.
    pub(super) merging: Vec<String>,
}

/// A call of a date function in an index or a generated column.
#[derive(Debug)]
pub(super) struct StoredDate {
    pub(super) function: &'static str,
    pub(super) expression: String,
    pub(super) table: String,
    /// The name of the table's rowid, if it has one.
    pub(super) rowid: Option<String>,
}

impl Schema {
    pub(super) fn read(db: &Connection) -> Result<Self, BoxError> {
        let objects = objects(db)?;
        let mut schema = Self { migrations: migrations(db)?, ..Self::default() };

        for object @ Object { name, .. } in &objects {
            if object.has_rows() && object.mentions("deferrable") && object.mentions("deferred") {
                schema.deferring.push(name.clone());
            }
            for sql in object.stored_expressions() {
                schema.add_dates(db, &object.table, sql)?;
            }

            let Some(module) = object.module() else { continue };
            // FTS3 and FTS4 keep the setting `automerge` in the table `<name>_stat`.
            let has_settings = objects.iter().any(|o| o.name.strip_suffix("_stat") == Some(name));
            if has_settings && (module == "fts3" || module == "fts4") {
                schema.merging.push(name.clone());
            }
            schema.modules.push(name.clone());
        }
        Ok(schema)
    }

    /// Adds a [`StoredDate`] for each call of a date function in `sql`, an expression on `table`.
    fn add_dates(&mut self, db: &Connection, table: &str, sql: &str) -> Result<(), BoxError> {
        for &(function, ..) in DATES {
            for call in tokens::calls(sql, |word| word.names(function)) {
                let (columns, order) = layout(db, table, Rules::Current)?;
                let call = sql.get(call).unwrap_or_default();
                // A unary plus goes before the first argument, which is the third token, as in
                // `date(+created)`. SQLite then computes the call, and does not take the result
                // from the index. A call without an argument gets the plus in front.
                let first =
                    tokens::of(call).nth(2).filter(|first| !first.is(")") && !first.is("*"));
                let (start, end) = call.split_at(first.map_or(0, |first| first.start));
                self.stored_dates.push(StoredDate {
                    function,
                    expression: format!("{start}+{end}"),
                    table: table.to_owned(),
                    rowid: (columns.first() == Some(&order)).then_some(order),
                });
            }
        }
        Ok(())
    }

    /// The version of the last migration, or 0.
    pub(super) fn version(&self) -> u32 {
        self.migrations.last().map_or(0, |(version, _)| *version)
    }
}

pub(super) fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// The program's objects, in the order of their creation.
pub(super) fn objects(db: &Connection) -> rusqlite::Result<Vec<Object>> {
    let mut select = db.prepare(
        "SELECT type, name, sql, type = 'table' AND rootpage = 0, tbl_name FROM sqlite_master
         WHERE name NOT LIKE 'sqlite!_%' ESCAPE '!' ORDER BY rowid",
    )?;
    let objects = select.query_map([], |row| {
        let kind = row.get(0)?;
        let name = row.get(1)?;
        let sql = row.get(2)?;
        let is_virtual = row.get(3)?;
        let table: String = row.get(4)?;
        Ok((!is_reserved(&table)).then_some(Object { kind, name, table, sql, is_virtual }))
    })?;
    objects.filter_map(Result::transpose).collect()
}

/// The objects without the shadow tables, which a virtual table creates for itself.
pub(super) fn declared_objects(db: &Connection) -> rusqlite::Result<Vec<Object>> {
    let mut select = db.prepare("SELECT name FROM pragma_table_list WHERE type = 'shadow'")?;
    let shadows: Vec<String> = select.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    Ok(objects(db)?.into_iter().filter(|object| !shadows.contains(&object.table)).collect())
}

/// The number of objects with a reserved name.
pub(super) fn count_reserved(db: &Connection) -> rusqlite::Result<i64> {
    let sql = "SELECT count(*) FROM sqlite_master WHERE tbl_name LIKE 'raftline!_%' ESCAPE '!'";
    db.query_row(sql, [], |row| row.get(0))
}

/// The columns of a table in a snapshot, and the `ORDER BY` terms of its key.
///
/// If the table has a rowid, its name is both the first column and the whole order. Callers
/// recognise such a table by that equality.
pub(super) fn layout(
    db: &Connection,
    table: &str,
    format: Rules,
) -> Result<(Vec<String>, String), BoxError> {
    let mut select = db.prepare("SELECT name, hidden FROM pragma_table_xinfo(?) ORDER BY cid")?;
    let all = select.query_map([table], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let all: Vec<(String, i64)> = all.collect::<Result<_, _>>()?;
    // `hidden` is 0 for an ordinary column, 2 for a virtual generated column, and 3 for a stored
    // one.
    let is_kept = |hidden| hidden == 0 || (hidden == 3 && format == Rules::Current);
    let stored = all.iter().filter(|(_, hidden)| is_kept(*hidden)).map(|(name, _)| name.clone());

    // For the name of a table, this pragma returns rows only if the table is WITHOUT ROWID.
    let mut select =
        db.prepare("SELECT name, coll, desc FROM pragma_index_xinfo(?) WHERE key ORDER BY seqno")?;
    let key = select.query_map([table], |row| {
        let name: String = row.get(0)?;
        let collation: String = row.get(1)?;
        let direction = if row.get(2)? { "DESC" } else { "ASC" };
        Ok(format!("{} COLLATE {} {direction}", quote(&name), quote(&collation)))
    })?;
    let key: Vec<_> = key.collect::<Result<_, _>>()?;
    if !key.is_empty() {
        return Ok((stored.collect(), key.join(",")));
    }

    let is_free = |alias: &&str| !all.iter().any(|(name, _)| name.eq_ignore_ascii_case(alias));
    let Some(rowid) = ["rowid", "_rowid_", "oid"].into_iter().find(is_free) else {
        return Err(format!("the columns of {table} hide its rowid: rename one of them").into());
    };
    Ok(([rowid.to_owned()].into_iter().chain(stored).collect(), rowid.to_owned()))
}

/// The newest rules under which an entry was applied. It decides the format of snapshots and
/// digests, so it is a part of the replicated state.
pub(super) fn format(db: &Connection) -> Result<Rules, BoxError> {
    Ok(Rules::of_format(db.query_row("PRAGMA user_version", [], |row| row.get(0))?)?)
}

pub(super) fn set_format(db: &Connection, format: Rules) -> rusqlite::Result<()> {
    db.execute_batch(&format!("PRAGMA user_version = {}", format as u8))
}

pub(super) fn migrations(db: &Connection) -> rusqlite::Result<Vec<Applied>> {
    let mut select = db.prepare("SELECT version, sql FROM raftline_migrations ORDER BY version")?;
    select.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
}

pub(super) fn record(db: &Connection, (version, sql): &Applied) -> rusqlite::Result<()> {
    db.execute("INSERT INTO raftline_migrations VALUES(?, ?)", (version, sql)).map(drop)
}

pub(super) fn check_order(known: Migrations) -> Result<(), String> {
    if known.is_sorted_by(|a, b| a.0 < b.0) && known.first().is_some_and(|first| first.0 > 0) {
        return Ok(());
    }
    Err("MIGRATIONS must not be empty, and its versions must be above 0 and \
        increase: give each migration the Config::program_version that introduces it"
        .to_owned())
}

/// Checks that the program knows every migration that a state has had.
pub(super) fn check_known(applied: &[Applied], known: Migrations) -> Result<(), String> {
    for (n, (version, sql)) in applied.iter().enumerate() {
        let Some((own, written)) = known.get(n) else {
            return Err(format!(
                "the state has migration {version}, which this program does not know: run version \
                 {version} of the program, or a later one"
            ));
        };
        let place = match text::difference(written, sql) {
            None if own == version => continue,
            None => "in its number".to_owned(),
            Some((here, there)) => {
                let ran = brief(sql.lines().nth(there - 1).unwrap_or_default().trim());
                format!("in line {here}, where the cluster ran {ran:?}")
            }
        };

        // The program differs. If it has this migration further down, only the order is wrong.
        let own = text::title(*own, written);
        let moved = known.iter().skip(n + 1).find(|(_, own)| text::difference(own, sql).is_none());
        return Err(match moved {
            Some((later, written)) => format!(
                "the cluster has run {} of this program as migration {version}, but {own} now \
                 comes before it. Rename the files or reorder the list, so that the migrations \
                 that have run come first, in the order of the table raftline_migrations",
                text::title(*later, written)
            ),
            None => format!(
                "{own} of this program differs from {} of the cluster {place}. A migration that \
                 has run must never be edited or removed: put it back, and append a new one",
                text::title(*version, sql)
            ),
        });
    }
    Ok(())
}

/// Those of `applied` that this program would propose with another text.
pub(super) fn deviating(applied: &[Applied], known: Migrations) -> Vec<Applied> {
    let pairs = applied.iter().zip(known).filter(|(ran, own)| ran.1 != text::proposed(own.1));
    pairs.map(|(ran, _)| ran.clone()).collect()
}

/// Whether the schema has a table, an index, a view or a trigger of this name.
pub(super) fn has_object(db: &Connection, name: &str) -> rusqlite::Result<bool> {
    db.prepare("SELECT 1 FROM sqlite_master WHERE name = ? COLLATE NOCASE")?.exists([name])
}
