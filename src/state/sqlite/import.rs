//! Turns a database that exists already into a backup.
//!
//! `import` checks that the database has the schema of the given version, that the later migrations
//! would run on it, and that it is intact. It then writes the stream of `dump` as the body of the
//! backup.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::Path;

use rusqlite::{Connection, OpenFlags};

use super::rules::Rules;
use super::schema::Object;
use super::trial::{self, Trial};
use super::{StateMachine, dump, intact, migrate, native, schema, tokens, verify, writer};
use crate::error::Result;
use crate::import::{NewBackup, failed};
use crate::store::stream::BoxError;

/// Writes the contents of a SQLite `database` to the new file `backup`. It may be an ordinary one,
/// or the `state.db` of a node.
/// [`offline::restore_backup`](crate::offline::restore_backup) or `raftctl` then makes that the
/// first state of a cluster. The database is only read, in one transaction.
///
/// `schema_version` is the version of the last of the [`StateMachine::MIGRATIONS`] whose effect the
/// database has already. The cluster runs only the later ones.
///
/// # Errors
/// `Invalid` if a file cannot be read or written, if `backup` exists, or if the database is
/// damaged, violates a key, uses a reserved name or lacks the schema of that version.
/// There is then no new backup.
pub fn import<M: StateMachine>(
    database: impl AsRef<Path>,
    schema_version: u32,
    backup: impl AsRef<Path>,
) -> Result<()> {
    let database = database.as_ref();
    let backup = backup.as_ref();
    write_backup::<M>(database, schema_version, backup)
        .map_err(|reason| failed(database.display(), backup, &reason))
}

fn write_backup<M: StateMachine>(path: &Path, version: u32, backup: &Path) -> Result<(), BoxError> {
    schema::check_order(M::MIGRATIONS)?;
    let migrations = migrate::up_to(M::MIGRATIONS, version);
    if migrations.last().is_none_or(|(last, _)| *last != version) {
        return Err(format!("MIGRATIONS has no version {version}").into());
    }

    let backup = NewBackup::begin(backup)?;
    let db = native::open(path, OpenFlags::SQLITE_OPEN_READ_ONLY, &backup.scratch)?;
    M::extend(&db)?;
    // The cache is also the memory of a sort.
    db.execute_batch("PRAGMA cache_size = -16384; BEGIN")?;

    // The database of a node has the library's tables, and so its own list of migrations.
    let is_own = schema::count_reserved(&db)? > 0;
    if is_own {
        check_own::<M>(&db, version)?;
    } else {
        check_schema::<M>(&db, migrations.len())?;
    }
    let migrations = if is_own { schema::migrations(&db)? } else { migrations };

    trial::check(&db, M::MIGRATIONS.get(migrations.len()..).unwrap_or_default(), M::extend)?;
    verify::import(&db)?;
    intact::check(&db)
        .map_err(|found| format!("it fails PRAGMA integrity_check ({found}): repair it first"))?;

    let write = |out: &mut dyn Write| {
        dump::write(&db, &migrations, Rules::Current, out)?;
        if is_own { dump::write_records(&db, out) } else { dump::write_end(out) }
    };
    backup.write(write, writer::check_snapshot::<M>)
}

/// Checks the migrations that the database of a node has had.
fn check_own<M: StateMachine>(db: &Connection, version: u32) -> Result<(), BoxError> {
    let applied = schema::migrations(db).map_err(|error| {
        format!("it has tables whose names begin with raftline_, which are reserved ({error})")
    })?;
    schema::format(db)?;
    schema::check_known(&applied, M::MIGRATIONS)?;
    match applied.last().map_or(0, |(last, _)| *last) {
        last if last == version => Ok(()),
        last => Err(format!("it has the schema of version {last}: pass that version").into()),
    }
}

/// Checks that `db` has what the first `count` migrations create, and nothing that they drop. It
/// may have more, such as the table of a migration tool.
fn check_schema<M: StateMachine>(db: &Connection, count: usize) -> Result<(), BoxError> {
    let mut trial = Trial::empty(M::extend)?;
    let mut names = BTreeSet::new();
    for migration in M::MIGRATIONS.iter().take(count) {
        trial.migrate(*migration)?;
        names.extend(by_name(&trial.db)?.into_keys());
    }

    let expected = by_name(&trial.db)?;
    let found = by_name(db)?;
    for name in names {
        let fault = match (expected.get(&name), found.get(&name)) {
            (None, None) => continue,
            (Some(_), None) => format!("it lacks the {name}"),
            (None, Some(_)) => format!("it has the {name}, which a migration drops"),
            (Some(own), Some(other)) => match [describe(&trial.db, own)?, describe(db, other)?] {
                [own, other] if own.eq_ignore_ascii_case(&other) => continue,
                [own, other] => format!("its {name} has [{other}] in place of [{own}]"),
            },
        };
        return Err(format!("{fault}: pass the version whose schema it has").into());
    }
    Ok(())
}

/// The objects by their kind and name. Shadow tables are left out, because they change with the
/// version of SQLite.
fn by_name(db: &Connection) -> rusqlite::Result<BTreeMap<String, Object>> {
    let named =
        |object: Object| (format!("{} {}", object.kind, object.name.to_lowercase()), object);
    Ok(schema::declared_objects(db)?.into_iter().map(named).collect())
}

/// A text that is equal for two objects with the same definition. For a table it lists the columns,
/// keys and clauses, because the SQL of a table differs by whether its columns were added later.
fn describe(db: &Connection, object: &Object) -> rusqlite::Result<String> {
    if !object.has_rows() {
        return Ok(words(&object.sql));
    }

    let mut select = db.prepare(
        "SELECT trim(name || ' ' || replace(type, ' ', '')) || iif(`notnull`, ' NOT NULL', '')
            || iif(pk, ' KEY', '') || iif(hidden, ' GENERATED', '')
            || ifnull(' DEFAULT ' || replace(dflt_value, ' ', ''), '') FROM pragma_table_xinfo(?1)
         UNION ALL SELECT * FROM (
            SELECT `from` || ' REFERENCES ' || `table` || ' ON DELETE ' || on_delete
            FROM pragma_foreign_key_list(?1)
            UNION SELECT 'UNIQUE ' || (SELECT group_concat(name) FROM pragma_index_info(i.name))
            FROM pragma_index_list(?1) AS i WHERE origin = 'u')",
    )?;
    let parts = select.query_map([&object.name], |row| row.get(0))?;
    let parts: Vec<String> = parts.collect::<Result<_, _>>()?;
    Ok([parts, clauses(&object.sql)].concat().join(", ").replace('\r', ""))
}

/// What no pragma reports of a table: its checks, generated columns, collations and options.
fn clauses(sql: &str) -> Vec<String> {
    let mut ranges = tokens::calls(sql, |word| word.is("check") || word.is("as"));
    let pairs = tokens::of(sql).zip(tokens::of(sql).skip(1));
    ranges.extend(pairs.filter(|(word, _)| word.is("collate")).map(|(a, b)| a.start..b.end()));
    // The options, such as `STRICT` and `WITHOUT ROWID`, follow the last parenthesis.
    ranges.extend(tokens::of(sql).filter(|t| t.is(")")).last().map(|last| last.end()..sql.len()));

    let clauses =
        ranges.into_iter().filter_map(|range| Some(words(sql.get(range)?).to_lowercase()));
    clauses.filter(|clause| !clause.is_empty()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// The tokens without their quotes, joined by single spaces.
fn words(sql: &str) -> String {
    tokens::of(sql).map(|token| token.unquoted()).collect::<Vec<_>>().join(" ").replace('\r', "")
}
