//! Reads the schema of a database, and compares its migrations with those of the program.
//!
//! Invariant: the migrations of a state are the first ones of the program, with the same text.

use rusqlite::Connection;
use rusqlite::functions::FunctionFlags;

use super::errors::Cause;
use super::functions::DATES;
use super::guard::{TEMPORARY, is_reserved, largest_rowid};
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
    pub(super) sql: String,
    pub(super) is_virtual: bool,
}

impl Object {
    pub(super) fn has_rows(&self) -> bool {
        self.kind == "table" && !self.is_virtual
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
    /// The date functions that an index or a generated column uses.
    pub(super) stored_dates: Vec<&'static str>,
}

impl Schema {
    pub(super) fn read(db: &Connection, extend: Extend) -> rusqlite::Result<Self> {
        let objects = objects(db)?;
        let defers =
            |o: &&Object| o.has_rows() && o.mentions("deferrable") && o.mentions("deferred");
        let deferring = objects.iter().filter(defers);
        let mut stored_dates = Vec::new();
        for &(name, ..) in DATES {
            if is_stored(name, &objects, extend)? {
                stored_dates.push(name);
            }
        }
        let deferring = deferring.map(|table| table.name.clone()).collect();
        Ok(Self { migrations: migrations(db)?, deferring, stored_dates })
    }

    /// The version of the last migration, or 0.
    pub(super) fn version(&self) -> u32 {
        self.migrations.last().map_or(0, |(version, _)| *version)
    }
}

/// Whether an index or a generated column calls `function`. SQLite refuses to create those if the
/// function is not deterministic, and has no other way to report it.
fn is_stored(function: &str, objects: &[Object], extend: Extend) -> rusqlite::Result<bool> {
    let storing = || objects.iter().filter(|o| o.has_rows() || o.kind == "index");
    if !storing().any(|object| object.mentions(function)) {
        return Ok(false);
    }
    let trial = Connection::open_in_memory()?;
    extend(&trial)?;
    trial.create_scalar_function(function, -1, FunctionFlags::SQLITE_UTF8, |_| Ok(false))?;
    match storing().try_for_each(|object| trial.execute_batch(&object.sql)) {
        Err(error) if Cause::of(&error) == Cause::Local => Err(error),
        created => Ok(created.is_err()),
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
        let (kind, name, sql, is_virtual) = (row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?);
        let is_own = is_reserved(&row.get::<_, String>(4)?);
        Ok((!is_own).then_some(Object { kind, name, sql, is_virtual }))
    })?;
    objects.filter_map(Result::transpose).collect()
}

/// The number of objects with a reserved name.
pub(super) fn count_reserved(db: &Connection) -> rusqlite::Result<i64> {
    let sql = "SELECT count(*) FROM sqlite_master WHERE tbl_name LIKE 'raftline!_%' ESCAPE '!'";
    db.query_row(sql, [], |row| row.get(0))
}

/// The stored columns of a table, including its rowid, and the `ORDER BY` terms of its key.
pub(super) fn layout(db: &Connection, table: &str) -> Result<(Vec<String>, String), BoxError> {
    let mut select = db.prepare("SELECT name, hidden FROM pragma_table_xinfo(?) ORDER BY cid")?;
    let all = select.query_map([table], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let all: Vec<(String, i64)> = all.collect::<Result<_, _>>()?;
    let stored = all.iter().filter(|(_, generated)| *generated == 0).map(|(name, _)| name.clone());

    // For the name of a table, this pragma returns rows only if the table is WITHOUT ROWID.
    let mut select =
        db.prepare("SELECT name, coll, desc FROM pragma_index_xinfo(?) WHERE key ORDER BY seqno")?;
    let key = select.query_map([table], |row| {
        let (name, collation): (String, String) = (row.get(0)?, row.get(1)?);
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

/// Describes a row of `table` that violates a foreign key, if there is one.
pub(super) fn dangling(db: &Connection, table: &str) -> rusqlite::Result<Option<String>> {
    let mut check = db.prepare_cached("SELECT parent FROM pragma_foreign_key_check(?)")?;
    let parent = check.query_map([table], |row| row.get::<_, String>(0))?.next().transpose()?;
    Ok(parent.map(|parent| {
        format!("FOREIGN KEY constraint failed: a row of {table} has no parent in {parent}")
    }))
}

/// Computes the virtual columns of every row, as a restore does. `ADD COLUMN` does not.
fn verify_virtual_columns(db: &Connection, table: &str) -> Result<(), BoxError> {
    let mut select = db.prepare("SELECT name FROM pragma_table_xinfo(?) WHERE hidden = 2")?;
    for column in select.query_map([table], |row| row.get::<_, String>(0))? {
        let column = column?;
        let sql = format!("SELECT count({}) FROM {}", quote(&column), quote(table));
        match db.query_row(&sql, [], |_| Ok(())) {
            Err(error) if Cause::of(&error) != Cause::Local => {
                let what = format!("the generated column {column} of {table}");
                return Err(format!("{what} cannot be computed for every row: {error}").into());
            }
            computed => computed?,
        }
    }
    Ok(())
}

/// Checks that a migrated or imported database can be replicated. It had the objects `before`.
pub(super) fn verify(db: &Connection, before: &[Object]) -> Result<(), BoxError> {
    if db.prepare("SELECT 1 FROM sqlite_temp_master")?.exists([])? {
        return Err(TEMPORARY.into());
    }
    for table in objects(db)?.iter().filter(|object| object.has_rows()) {
        let (columns, order) = layout(db, &table.name)?;
        let sql = format!("SELECT 1 FROM {} WHERE {order} = ?", quote(&table.name));
        if columns.first() == Some(&order) && db.prepare(&sql)?.exists([i64::MAX])? {
            return Err(largest_rowid(&table.name).into());
        }
        if !before.contains(table) {
            verify_virtual_columns(db, &table.name)?;
        }
        if let Some(violation) = dangling(db, &table.name)? {
            return Err(violation.into());
        }
    }
    Ok(())
}

pub(super) fn migrations(db: &Connection) -> rusqlite::Result<Vec<Applied>> {
    let mut select = db.prepare("SELECT version, sql FROM raftline_migrations ORDER BY version")?;
    select.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
}

pub(super) fn record(db: &Connection, (version, sql): &Applied) -> rusqlite::Result<()> {
    db.execute("INSERT INTO raftline_migrations VALUES(?, ?)", (version, sql)).map(drop)
}

pub(super) fn check_order(known: Migrations) -> Result<(), String> {
    match known.is_sorted_by(|a, b| a.0 < b.0) && known.first().is_some_and(|first| first.0 > 0) {
        true => Ok(()),
        false => Err("MIGRATIONS must not be empty, and its versions must be above 0 and \
            increase: give each migration the Config::program_version that introduces it"
            .to_owned()),
    }
}

/// A checkout on Windows may change the line ends of an included file.
pub(super) fn is_same((version, sql): &Applied, other: u32, text: &str) -> bool {
    *version == other && sql.lines().eq(text.lines())
}

/// Checks that the program knows every migration that a state has had.
pub(super) fn check_known(applied: &[Applied], known: Migrations) -> Result<(), String> {
    for (n, migration @ (version, sql)) in applied.iter().enumerate() {
        match known.get(n) {
            Some((own, text)) if is_same(migration, *own, text) => {}
            Some((own, _)) => {
                return Err(format!(
                    "migration {own} of this program differs from migration {version} of the \
                     cluster. A migration that has run must never be edited or removed: put it \
                     back, and append a new one. The cluster ran: {sql}"
                ));
            }
            None => {
                return Err(format!(
                    "the state has migration {version}, which this program does not know: run \
                     version {version} of the program, or a later one"
                ));
            }
        }
    }
    Ok(())
}
