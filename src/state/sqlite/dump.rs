//! The contents of a database as a stream: its migrations, its schema, and the rows of each table.
//!
//! Equal states give equal bytes, whatever the layout of their pages, so the stream also serves as
//! the digest. Rowids and the order of the schema are kept, because they decide the order of rows
//! and triggers. Only one row is in memory at a time.
//!
//! Snapshots and backups hold this stream. It begins with `SIGNATURE` and one byte for the format.
//! Then come items, each with a tag, in this order:
//! 1. A `MIGRATION` for each migration that has run: its version and its SQL.
//! 2. An `OBJECT` for each table, index, view and trigger: whether it is a virtual table, its name
//!    and its SQL.
//! 3. A `TABLE` for each table that has rows, with its name and columns, and a `ROW` for each row.
//! 4. A `RECORD` for each record, and `END`.
//!
//! Numbers are little-endian. A text or a blob has its length in front, as a `u32`. A *shadow
//! table* is an ordinary table in which a virtual table keeps its data.

use std::io::{Read, Write};

use rusqlite::config::DbConfig;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, params_from_iter};

use super::guard::{Guard, is_reserved};
use super::rules::Rules;
use super::schema::{self, Applied, Object, quote};
use super::{functions, script, tokens, unindexed};
use crate::store::stream::BoxError;

const SIGNATURE: &[u8; 6] = b"SQLite";

/// The tags of the items in the stream. A record is a row of `raftline_records`, which belongs to
/// the layer `typed::database`.
const END: u8 = 0;
const MIGRATION: u8 = 1;
const OBJECT: u8 = 2;
const TABLE: u8 = 3;
const ROW: u8 = 4;
const RECORD: u8 = 5;

/// The tags of the values in a row.
const NULL: u8 = 0;
const INTEGER: u8 = 1;
const REAL: u8 = 2;
const TEXT: u8 = 3;
const BLOB: u8 = 4;

/// SQLite creates this table with the first `AUTOINCREMENT` column, and never drops it.
const SEQUENCE: &str = "sqlite_sequence";

/// Writes the program's part of `db`, which must be in a transaction. The layer's records and the
/// end follow it.
pub(super) fn write(
    db: &Connection,
    migrations: &[Applied],
    format: Rules,
    out: &mut dyn Write,
) -> Result<(), BoxError> {
    out.write_all(SIGNATURE)?;
    out.write_all(&[format as u8])?;

    for (version, sql) in migrations {
        out.write_all(&[MIGRATION])?;
        out.write_all(&version.to_le_bytes())?;
        put(out, sql.as_bytes())?;
    }

    let objects = schema::objects(db)?;
    for Object { name, sql, is_virtual, .. } in &objects {
        out.write_all(&[OBJECT, u8::from(*is_virtual)])?;
        put(out, name.as_bytes())?;
        put(out, sql.as_bytes())?;
    }

    // The rows of a virtual table are in its shadow tables, which are among these.
    for table in objects.iter().filter(|object| object.has_rows()) {
        let (columns, order) = schema::layout(db, &table.name, format)?;
        write_rows(db, &table.name, &columns, &order, out)?;
    }
    if has_sequence(db)? {
        write_rows(db, SEQUENCE, &["name".to_owned(), "seq".to_owned()], "name", out)?;
    }
    Ok(())
}

/// Writes the layer's records, and the end.
pub(super) fn write_records(db: &Connection, out: &mut dyn Write) -> Result<(), BoxError> {
    for_each_record(db, |key, value| {
        out.write_all(&[RECORD])?;
        put(out, key)?;
        put(out, value)
    })?;
    write_end(out)
}

pub(super) fn for_each_record(
    db: &Connection,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), BoxError>,
) -> Result<(), BoxError> {
    let mut select = db.prepare("SELECT key, value FROM raftline_records ORDER BY key")?;
    let mut rows = select.query([])?;
    while let Some(row) = rows.next()? {
        visit(row.get_ref(0)?.as_blob()?, row.get_ref(1)?.as_blob()?)?;
    }
    Ok(())
}

pub(super) fn write_end(out: &mut dyn Write) -> Result<(), BoxError> {
    Ok(out.write_all(&[END])?)
}

fn has_sequence(db: &Connection) -> rusqlite::Result<bool> {
    db.prepare("SELECT 1 FROM sqlite_master WHERE name = ?")?.exists([SEQUENCE])
}

fn list(columns: &[String]) -> String {
    columns.iter().map(|column| quote(column)).collect::<Vec<_>>().join(",")
}

/// Writes nothing for an empty table.
fn write_rows(
    db: &Connection,
    table: &str,
    columns: &[String],
    order: &str,
    out: &mut dyn Write,
) -> Result<(), BoxError> {
    let sql = format!("SELECT {} FROM {} ORDER BY {order}", list(columns), quote(table));
    let mut select = db.prepare(&sql)?;
    let mut rows = select.query([])?;

    let mut is_first = true;
    while let Some(row) = rows.next()? {
        if is_first {
            is_first = false;
            out.write_all(&[TABLE])?;
            put(out, table.as_bytes())?;
            out.write_all(&u32::try_from(columns.len())?.to_le_bytes())?;
            columns.iter().try_for_each(|column| put(out, column.as_bytes()))?;
        }
        out.write_all(&[ROW])?;
        (0..columns.len()).try_for_each(|n| put_value(out, row.get_ref(n)?))?;
    }
    Ok(())
}

/// Writes the bytes with their length in front.
fn put(out: &mut dyn Write, bytes: &[u8]) -> Result<(), BoxError> {
    out.write_all(&u32::try_from(bytes.len())?.to_le_bytes())?;
    Ok(out.write_all(bytes)?)
}

pub(super) fn put_value(out: &mut dyn Write, value: ValueRef<'_>) -> Result<(), BoxError> {
    let mut number = |tag: u8, [a, b, c, d, e, f, g, h]: [u8; 8]| {
        Ok(out.write_all(&[tag, a, b, c, d, e, f, g, h])?)
    };
    let (tag, bytes) = match value {
        ValueRef::Integer(integer) => return number(INTEGER, integer.to_le_bytes()),
        ValueRef::Real(real) => return number(REAL, real.to_le_bytes()),
        ValueRef::Null => return Ok(out.write_all(&[NULL])?),
        ValueRef::Text(bytes) => (TEXT, bytes),
        ValueRef::Blob(bytes) => (BLOB, bytes),
    };
    out.write_all(&[tag])?;
    put(out, bytes)
}

/// Reads a whole stream.
pub(super) struct Loader<'a> {
    input: &'a mut dyn Read,
    /// The tag of the item that comes next.
    next: u8,
    format: Rules,
    pub(super) migrations: Vec<Applied>,
}

impl<'a> Loader<'a> {
    /// Reads the head of the stream.
    pub(super) fn open(input: &'a mut dyn Read) -> Result<Self, BoxError> {
        let mut loader = Self { input, next: END, format: Rules::Current, migrations: Vec::new() };
        if loader.array()? != *SIGNATURE {
            return Err("the snapshot is not that of a state machine in SQLite".into());
        }
        let [format] = loader.array()?;
        loader.format = Rules::of_format(format.into())?;

        while loader.advance()? == MIGRATION {
            let version = u32::from_le_bytes(loader.array()?);
            let sql = loader.text()?;
            loader.migrations.push((version, sql));
        }
        Ok(loader)
    }

    /// Fills `db`, which must come from [`configure`], and hold only the library's empty tables.
    /// Without `inserts`, the rows are only parsed.
    pub(super) fn load(mut self, db: &Connection, inserts: bool) -> Result<(), BoxError> {
        schema::set_format(db, self.format)?;
        self.migrations.iter().try_for_each(|migration| schema::record(db, migration))?;
        let generating = self.load_objects(db)?;
        let indexes = unindexed::hide(db)?;

        // Inserts move the counters of `AUTOINCREMENT`. Only those in the stream may remain.
        let mut has_counters = false;
        while self.next == TABLE {
            let table = self.text()?;
            if is_reserved(&table) {
                return Err(malformed());
            }
            if table == SEQUENCE {
                has_counters = true;
                db.execute("DELETE FROM sqlite_sequence", [])?;
            }
            self.load_rows(db, &table, inserts).map_err(|e| format!("cannot fill {table}: {e}"))?;
        }
        if !has_counters && has_sequence(db)? {
            db.execute("DELETE FROM sqlite_sequence", [])?;
        }
        indexes.build(db)?;

        // The stored values are in place, so their columns can become generated ones again.
        for (name, sql) in generating {
            let update = "UPDATE sqlite_master SET sql = ?2 WHERE type = 'table' AND name = ?1";
            edit_schema(db, update, &[&name, &sql])?;
        }

        while self.next == RECORD {
            let key = self.bytes()?;
            let value = self.bytes()?;
            if inserts {
                db.prepare_cached("INSERT INTO raftline_records VALUES(?, ?)")?
                    .execute((key, value))?;
            }
            self.advance()?;
        }

        // Nothing may follow the end.
        if self.next == END && self.input.read(&mut [0])? == 0 { Ok(()) } else { Err(malformed()) }
    }

    /// Creates the objects of the schema.
    ///
    /// A stored generated column is created as an ordinary column, so that it takes the values of
    /// the snapshot: computing them again could give other values. Returns the name and the real
    /// SQL of each table with such a column.
    fn load_objects(&mut self, db: &Connection) -> Result<Vec<(String, String)>, BoxError> {
        let mut generating = Vec::new();
        while self.next == OBJECT {
            let [is_virtual] = self.array()?;
            let name = self.text()?;
            let sql = self.text()?;

            let plain = without_stored(&sql).filter(|_| self.format == Rules::Current);
            let created = match is_virtual {
                0 => db.execute(plain.as_ref().unwrap_or(&sql), []).map(drop),
                // The statement would also create the shadow tables, which follow in the stream.
                _ => edit_schema(db, script::DECLARE, &[&name, &sql]),
            };
            created.map_err(|e| format!("cannot create {name}: {e}"))?;
            if plain.is_some() {
                generating.push((name, sql));
            }
            self.advance()?;
        }
        Ok(generating)
    }

    fn load_rows(&mut self, db: &Connection, table: &str, inserts: bool) -> Result<(), BoxError> {
        let count = u32::from_le_bytes(self.array()?);
        let columns = (0..count).map(|_| self.text()).collect::<Result<Vec<_>, _>>()?;
        let prepare = |parameters: &[&str]| {
            let table = quote(table);
            let columns = list(&columns);
            let parameters = parameters.join(",");
            db.prepare(&format!("INSERT INTO {table}({columns}) VALUES({parameters})"))
        };

        // The statement changes only for a row whose text is not UTF-8, which needs a cast.
        let mut prepared = vec!["?"; columns.len()];
        let mut insert = prepare(&prepared)?;
        while self.advance()? == ROW {
            let (parameters, values): (Vec<_>, Vec<_>) =
                (0..count).map(|_| self.value()).collect::<Result<_, _>>()?;
            if parameters != prepared {
                insert = prepare(&parameters)?;
                prepared = parameters;
            }
            if inserts {
                insert.execute(params_from_iter(values))?;
            }
        }
        Ok(())
    }

    /// Returns the SQL of a parameter, and the value to bind to it.
    fn value(&mut self) -> Result<(&'static str, Value), BoxError> {
        let value = match self.array()? {
            [NULL] => Value::Null,
            [INTEGER] => Value::Integer(i64::from_le_bytes(self.array()?)),
            [REAL] => Value::Real(f64::from_le_bytes(self.array()?)),
            [TEXT] => match String::from_utf8(self.bytes()?) {
                Ok(text) => Value::Text(text),
                // SQLite stores any bytes as text.
                Err(other) => return Ok(("CAST(? AS TEXT)", Value::Blob(other.into_bytes()))),
            },
            [BLOB] => Value::Blob(self.bytes()?),
            _ => return Err(malformed()),
        };
        Ok(("?", value))
    }

    /// Reads the tag of the next item.
    fn advance(&mut self) -> Result<u8, BoxError> {
        [self.next] = self.array()?;
        Ok(self.next)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], BoxError> {
        let mut bytes = [0; N];
        self.input.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    /// The buffer grows with the bytes that arrive, not with the length that is announced.
    fn bytes(&mut self) -> Result<Vec<u8>, BoxError> {
        let length = u32::from_le_bytes(self.array()?);
        let mut bytes = Vec::with_capacity(length.min(1 << 16) as usize);
        (&mut *self.input).take(length.into()).read_to_end(&mut bytes)?;
        if bytes.len() == length as usize { Ok(bytes) } else { Err(malformed()) }
    }

    fn text(&mut self) -> Result<String, BoxError> {
        Ok(String::from_utf8(self.bytes()?)?)
    }
}

/// A `CREATE TABLE` with ordinary columns in place of its stored generated ones, if it has any.
fn without_stored(sql: &str) -> Option<String> {
    let mut plain = sql.starts_with("CREATE TABLE").then(|| sql.to_owned())?;
    // The last clause is replaced first, so that the offsets of the others stay valid.
    for clause in tokens::generated(sql).into_iter().rev() {
        let kind = tokens::of(sql.get(clause.end..)?).next();
        let Some(kind) = kind.filter(|kind| kind.is("stored")) else { continue };
        let start = match tokens::of(sql.get(..clause.start)?).collect::<Vec<_>>().as_slice() {
            [.., first, second] if first.is("generated") && second.is("always") => first.start,
            _ => clause.start,
        };
        plain = [plain.get(..start)?, " NULL ", plain.get(clause.end + kind.end()..)?].concat();
    }
    (plain != sql).then_some(plain)
}

fn malformed() -> BoxError {
    "the snapshot of the database is malformed".into()
}

/// Sets a connection up to store rows exactly as they come.
pub(super) fn configure(db: &Connection) -> rusqlite::Result<()> {
    // Indexes and generated columns must get the values that they got in a wake.
    functions::install(db, &Guard::default())?;
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, false)?;
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER, false)?;
    db.execute_batch("PRAGMA foreign_keys = OFF; PRAGMA ignore_check_constraints = ON")
}

/// Drops every object of the program.
pub(super) fn clear(db: &Connection) -> rusqlite::Result<()> {
    // `DROP TABLE` fails for a virtual table whose shadow tables are damaged. So the virtual
    // tables, which have no root page, are deleted from the schema directly.
    edit_schema(db, "DELETE FROM sqlite_master WHERE type = 'table' AND rootpage = 0", &[])?;
    for Object { kind, name, .. } in schema::objects(db)? {
        if kind == "table" || kind == "view" {
            db.execute(&format!("DROP {kind} {}", quote(&name)), [])?;
        }
    }
    Ok(())
}

/// Runs a statement that writes to `sqlite_master`, and makes SQLite read the schema again.
pub(super) fn edit_schema(db: &Connection, sql: &str, values: &[&str]) -> rusqlite::Result<()> {
    db.execute_batch("PRAGMA writable_schema = ON")?;
    db.execute(sql, params_from_iter(values))?;
    db.execute_batch(script::RELOAD)
}
