//! Runs the text of one migration, in the forms that migration tools and the shell write.
//!
//! The library has the transaction and the settings of the file, so statements about those are left
//! out. Invariant: a script that succeeds leaves no setting and no temporary object behind.
//!
//! A *script* is that text. The *actions* of foreign keys are their `ON DELETE` and `ON UPDATE`
//! clauses. A *shadow table* is an ordinary table in which a virtual table keeps its data.
//! `.schema` and `.dump` are commands of SQLite's shell. The *guard* restricts the SQL of the
//! program, and is *lifted* for the library's own statements.

use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::errors::{Cause, brief};
use super::guard::{Guard, is_reserved};
use super::rebuilds::{Key, Rebuilds};
use super::schema::{has_object, quote};
use super::tokens::{self, Token};
use super::{constraints, native};
use crate::error::{Error, Result};

/// The pragmas that change what the rest of a script does. They are off at its start.
const SWITCHES: &[&str] = &["ignore_check_constraints", "legacy_alter_table", "recursive_triggers"];
/// The words before the table of a statement.
const PREAMBLE: &[&str] = &["table", "if", "not", "exists", "into", "from", "virtual", "main", "."];
/// How the names of the shadow tables of FTS and R*Tree end.
const SHADOWS: &str = "config content data docsize idx node parent rowid segdir segments stat";
const VIOLATED: &str = "FOREIGN KEY constraint failed";

/// What happens to the statements that read or change rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rows {
    /// With foreign keys on, their actions apply. The keys themselves are not checked.
    Change(Drops),
    /// The same, but no action applies.
    WithoutActions(Drops),
    /// Foreign keys act and fail as on plain SQLite, and so does a misplaced `BEGIN` or `COMMIT`.
    Strict,
    /// They are only compiled, because on empty tables their results would mean nothing.
    Skip,
}

/// What `DROP TABLE` does, with foreign keys on, if `ON DELETE` would delete or change other rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Drops {
    /// The other rows stay as they are.
    Keep,
    /// The other rows are deleted or changed.
    Cascade,
    /// The migration is refused.
    Refuse,
}

struct Script<'a> {
    db: &'a Connection,
    guard: &'a Guard,
    rows: Rows,
    /// Whether the script has turned foreign keys on with `PRAGMA foreign_keys`, and so their
    /// actions.
    cascades: bool,
    /// Whether the script is between its own `BEGIN` and `COMMIT`, where SQLite ignores
    /// `PRAGMA foreign_keys`.
    has_begun: bool,
    /// The virtual tables of a dump, in lower case. They cannot connect without their rows.
    declared: Vec<String>,
    /// The tables that the current run of `CREATE` statements has created, so that they are surely
    /// empty. `Script::create` may drop them if they turn out to be shadow tables.
    listed: Vec<String>,
    /// Set if the caller wants to know what the rebuilds of tables cost.
    rebuilds: Option<&'a mut Rebuilds>,
}

/// Runs the statements of `sql`. A refusal names the line that has failed.
///
/// Call it in a transaction, under `Mode::Migration`. It leaves foreign keys off, and unchecked.
pub(super) fn run(db: &Connection, guard: &Guard, sql: &str, rows: Rows) -> Result<()> {
    run_noting(db, guard, sql, rows, None)
}

/// As [`run`], and notes the renamed tables and the cascading drops in `rebuilds`.
pub(super) fn run_noting(
    db: &Connection,
    guard: &Guard,
    sql: &str,
    rows: Rows,
    rebuilds: Option<&mut Rebuilds>,
) -> Result<()> {
    let mut script = Script {
        db,
        guard,
        rows,
        cascades: false,
        has_begun: false,
        declared: Vec::new(),
        listed: Vec::new(),
        rebuilds,
    };
    script.defer(rows != Rows::Strict)?;

    for (start, statement) in tokens::statements(sql) {
        let result = script.run(statement).map_err(Error::from);
        let result = result.and_then(|()| script.autocommit(statement));
        let violation = guard.call().violation.take();
        match (result, violation) {
            (Ok(()), None) => {}
            (Ok(()) | Err(Error::Rejected(_)), Some(reason))
            | (Err(Error::Rejected(reason)), None) => {
                // rusqlite appends the statement to a syntax error.
                let place = format!(" in {statement} at offset ");
                let (reason, offset) = reason.split_once(&place).unwrap_or((&reason, ""));
                let line = tokens::line(sql, start + offset.parse().unwrap_or(0));
                return Err(Error::Rejected(format!("line {line}: {}", brief(reason))));
            }
            (Err(failure), _) => return Err(failure),
        }
    }

    if rows == Rows::Strict && native::has_violations(db)? {
        return Err(Error::Rejected(format!("the commit: {VIOLATED}")));
    }
    Ok(guard.lifted(|| clean_up(db))?)
}

/// Unlike the pragma, this switch works inside a transaction.
pub(super) fn enforce_foreign_keys(db: &Connection, on: bool) -> rusqlite::Result<()> {
    db.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_FKEY, on).map(drop)
}

impl Script<'_> {
    /// Runs, checks or ignores one statement, depending on its verb and its table.
    fn run(&mut self, sql: &str) -> rusqlite::Result<()> {
        let head: Vec<_> = tokens::of(sql).take(32).collect();
        let Some((verb, rest)) = head.split_first() else { return Ok(()) };
        let table = rest.iter().find(|token| !PREAMBLE.iter().any(|word| token.is(word)));
        let table = table.map(Token::lower_name).unwrap_or_default();
        // A shadow table is named after its virtual table, as `docs_data` is after `docs`.
        let owner = table.rsplit_once('_').map(|(owner, _)| owner.to_owned());
        let is_declared = owner.is_some_and(|owner| self.declared.contains(&owner));
        if !verb.is("create") {
            self.listed.clear();
        }

        match verb.text.to_ascii_lowercase().as_str() {
            // These statements do not run. They are still compiled, because after a missing
            // semicolon the next statement would be a part of them, and be dropped silently.
            "begin" | "commit" | "end" | "vacuum" | "analyze" => {
                self.check_transaction(verb)?;
                self.has_begun = verb.is("begin") || (self.has_begun && verb.is("analyze"));
                self.guard.lifted(|| self.db.prepare(sql).map(drop))
            }
            "pragma" => self.pragma(sql, rest),
            // A dump also lists the statistics of `ANALYZE`, which are not replicated.
            _ if table.starts_with("sqlite_stat") => Ok(()),
            "create" if table == "sqlite_sequence" || self.is_shadow(rest, &table)? => Ok(()),
            "create" => self.create(sql, rest, table),
            "drop" if self.cascades => self.drop_with_keys(sql, rest),
            // It would begin a transaction, in which SQLite ignores `PRAGMA foreign_keys`.
            "savepoint" if self.rows == Rows::Strict && !self.has_begun => {
                Err(self.guard.violate("a savepoint outside of a transaction".to_owned()))
            }
            "alter" | "drop" | "savepoint" | "release" | "rollback" => {
                self.check_constraint(sql)?;
                if let (Some(rebuilds), [.., old, rename, to, new]) = (&mut self.rebuilds, rest)
                    && rename.is("rename")
                    && to.is("to")
                {
                    rebuilds.on_rename(&old.lower_name(), &new.lower_name());
                }
                self.unguarded(FLUSH)?;
                self.execute(sql, false)
            }
            "insert" if table == "sqlite_master" || table == "sqlite_schema" => {
                self.declare(sql, rest)
            }
            _ if self.rows == Rows::Skip && !is_declared => self.db.prepare(sql).map(drop),
            _ => self.execute(sql, self.cascades && !matches!(self.rows, Rows::WithoutActions(_))),
        }
    }

    /// Under [`Rows::Strict`], refuses a statement that plain SQLite would refuse inside or outside
    /// of the script's own transaction.
    fn check_transaction(&self, verb: &Token<'_>) -> rusqlite::Result<()> {
        let needs_one = verb.is("commit") || verb.is("end");
        if self.rows != Rows::Strict || verb.is("analyze") || needs_one == self.has_begun {
            return Ok(());
        }
        let place = if self.has_begun { "within" } else { "outside of" };
        Err(self.guard.violate(format!("cannot {} {place} a transaction", verb.text)))
    }

    /// Refuses a new constraint that each replica would test with its own clock.
    fn check_constraint(&self, sql: &str) -> rusqlite::Result<()> {
        if !self.guard.call().checks_constraints {
            return Ok(());
        }
        constraints::refusal(self.db, sql)?.map_or(Ok(()), |reason| Err(self.guard.violate(reason)))
    }

    /// Checks the deferred keys, if plain SQLite would commit after this statement.
    fn autocommit(&self, sql: &str) -> Result<()> {
        let is_pragma = tokens::of(sql).next().is_some_and(|verb| verb.is("pragma"));
        if self.rows != Rows::Strict || self.has_begun || is_pragma {
            return Ok(());
        }
        if native::has_violations(self.db)? {
            return Err(Error::rejected(VIOLATED));
        }
        Ok(self.defer(false)?)
    }

    fn defer(&self, on: bool) -> rusqlite::Result<()> {
        self.unguarded(&format!("PRAGMA defer_foreign_keys = {on}"))
    }

    /// Runs a `DROP` while the script has foreign keys on. The usual way to rebuild a table would
    /// then delete the rows that refer to it, so [`Drops`] decides.
    fn drop_with_keys(&mut self, sql: &str, tokens: &[Token<'_>]) -> rusqlite::Result<()> {
        let drops = match self.rows {
            Rows::Change(drops) | Rows::WithoutActions(drops) => drops,
            Rows::Strict => Drops::Cascade,
            Rows::Skip => Drops::Keep,
        };
        if let (Drops::Refuse, [kind, .., name]) = (drops, tokens)
            && kind.is("table")
            && let Some(child) = self.guard.lifted(|| dependent(self.db, &name.unquoted()))?
        {
            return Err(self.guard.violate(format!(
                "DROP TABLE {} would delete or change rows of {child}, which the tool of this file \
                 may keep. If another database or group has run this file, do not edit it: move \
                 those rows away with commands, and retry. Otherwise put `COMMIT; PRAGMA \
                 foreign_keys = OFF; BEGIN;` before the DROP to keep the rows, and for sqlx end \
                 the file with the same line with ON",
                name.text
            )));
        }
        if let (Some(rebuilds), [kind, .., name]) = (&mut self.rebuilds, tokens)
            && kind.is("table")
        {
            self.guard.lifted(|| rebuilds.before_drop(self.db, &name.lower_name()))?;
        }

        self.unguarded(FLUSH)?;
        self.execute(sql, drops == Drops::Cascade)
    }

    /// Runs a `CREATE`. After a `VACUUM`, `.schema` lists the shadow tables before their virtual
    /// table. Creating that table then fails, so the empty shadow tables are dropped first.
    fn create(&mut self, sql: &str, tokens: &[Token<'_>], table: String) -> rusqlite::Result<()> {
        let is = |kind| tokens.first().is_some_and(|token| token.is(kind));
        if is("table") && !has_object(self.db, &table)? && !tokens.iter().any(|t| t.is("as")) {
            self.listed.push(table.clone());
        }

        self.unguarded(FLUSH)?;
        match self.execute(sql, false) {
            Err(error) if is("virtual") && Cause::of(&error) == Cause::Statement => {
                // The attempt has marked them as read-only.
                self.unguarded(RELOAD)?;
                let shadows = SHADOWS.split(' ').map(|end| format!("{table}_{end}"));
                for shadow in shadows.filter(|shadow| self.listed.contains(shadow)) {
                    self.execute(&format!("DROP TABLE {}", quote(&shadow)), false)?;
                }
                self.execute(sql, false)
            }
            created => created,
        }
    }

    fn execute(&self, sql: &str, cascades: bool) -> rusqlite::Result<()> {
        enforce_foreign_keys(self.db, cascades)?;
        exhaust(self.db, sql)
    }

    fn unguarded(&self, sql: &str) -> rusqlite::Result<()> {
        self.guard.lifted(|| self.db.execute_batch(sql))
    }

    /// Applies the pragmas that change what the script does, and ignores those that tune the file.
    fn pragma(&mut self, sql: &str, tokens: &[Token<'_>]) -> rusqlite::Result<()> {
        let after_schema = tokens.iter().position(|t| t.is(".")).map_or(0, |n| n + 1);
        let mut parts = tokens.iter().skip(after_schema);
        let name = parts.next().map(|name| name.unquoted().to_ascii_lowercase());
        // Only the values remain of `= ON`, `(ON)` and `= -1`.
        let values: Vec<_> = parts.filter(|token| !"=()+-".contains(token.text)).collect();
        let is_on = |value: &Token<'_>| ["1", "on", "true", "yes"].iter().any(|on| value.names(on));

        match (name.as_deref().unwrap_or_default(), values.as_slice()) {
            ("foreign_keys", [value]) if !self.has_begun => self.cascades = is_on(value),
            // What `OFF` does to the count of violated keys depends on the version of SQLite.
            ("defer_foreign_keys", [value]) if self.rows == Rows::Strict && is_on(value) => {
                self.defer(true)?
            }
            (name, [value]) if SWITCHES.contains(&name) => {
                self.unguarded(&format!("PRAGMA {name} = {}", is_on(value)))?;
            }
            ("writable_schema", [value]) if !is_on(value) => {
                self.unguarded(&[FLUSH, RELOAD].join(";"))?
            }
            // The guard or the parser refuses these.
            ("case_sensitive_like", [value]) if is_on(value) => exhaust(self.db, sql)?,
            (_, [_, _, ..]) => exhaust(self.db, sql)?,
            _ => {}
        }
        Ok(())
    }

    /// `.schema` also lists the tables that a virtual table creates for itself.
    fn is_shadow(&self, tokens: &[Token<'_>], table: &str) -> rusqlite::Result<bool> {
        if !tokens.first().is_some_and(|kind| kind.is("table")) {
            return Ok(false);
        }
        let sql = "SELECT 1 FROM sqlite_master AS t WHERE name = ? COLLATE NOCASE
            AND (SELECT type FROM pragma_table_list(t.name)) = 'shadow'";
        self.guard.lifted(|| self.db.prepare(sql)?.exists([table]))
    }

    /// `.dump` writes a virtual table into the schema, and then fills its shadow tables as ordinary
    /// ones. SQLite refuses any other such statement.
    fn declare(&mut self, insert: &str, tokens: &[Token<'_>]) -> rusqlite::Result<()> {
        // The SQL of the table is the last value of the `INSERT`, before the closing parenthesis.
        let sql = tokens.iter().nth_back(1).map(Token::unquoted).unwrap_or_default();
        let name = sql.strip_prefix("CREATE VIRTUAL TABLE ").and_then(|rest| {
            let mut tokens = tokens::of(rest);
            tokens.next().filter(|_| tokens.next().is_some_and(|word| word.is("using")))
        });
        let Some(name) = name.as_ref().map(Token::unquoted) else {
            return exhaust(self.db, insert);
        };

        self.db.prepare(&sql)?;
        self.declared.push(name.to_ascii_lowercase());

        let defend = |on| self.db.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, on);
        self.guard.lifted(|| {
            defend(false)?;
            self.db.execute_batch("PRAGMA writable_schema = ON")?;
            let declared = self.db.execute(DECLARE, [&*name, &*sql]);
            self.db.execute_batch("PRAGMA writable_schema = OFF")?;
            defend(true).and(declared)?;
            // Other connections reload the schema only after an ordinary change.
            self.db.execute_batch("CREATE VIEW raftline_view AS SELECT 1; DROP VIEW raftline_view")
        })
    }
}

/// Removes the settings and the temporary objects of a script.
pub(super) fn clean_up(db: &Connection) -> rusqlite::Result<()> {
    db.execute_batch(FLUSH)?;
    enforce_foreign_keys(db, false)?;

    let sql = "SELECT type, name FROM sqlite_temp_master WHERE name NOT GLOB 'sqlite_*'";
    let mut select = db.prepare(sql)?;
    let objects = select.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let objects: Vec<(String, String)> = objects.collect::<rusqlite::Result<_>>()?;
    for (kind, name) in objects.iter().filter(|(_, name)| !is_reserved(name)) {
        db.execute_batch(&format!("DROP {kind} IF EXISTS temp.{}", quote(name)))?;
    }

    // Turning the last one off also clears the count of violated keys.
    for name in SWITCHES.iter().chain(&["defer_foreign_keys"]) {
        db.execute_batch(&format!("PRAGMA {name} = OFF"))?;
    }
    db.execute_batch(RELOAD)
}

/// Another table with a row that the deletion of all rows of `parent` would delete or change.
fn dependent(db: &Connection, parent: &str) -> rusqlite::Result<Option<String>> {
    for key in Key::all_to(db, parent)? {
        if key.count(db)? > 0 {
            return Ok(Some(key.child));
        }
    }
    Ok(None)
}

/// Makes FTS write what it holds in memory, before a change of the schema disconnects it.
const FLUSH: &str = "SAVEPOINT raftline_flush; RELEASE raftline_flush";
/// Adds a virtual table to the schema without creating its shadow tables.
pub(super) const DECLARE: &str = "INSERT INTO sqlite_master VALUES('table', ?1, ?1, 0, ?2)";
/// Reads the schema again, and disconnects the virtual tables.
pub(super) const RELOAD: &str = "PRAGMA writable_schema = RESET";

/// Runs a statement to its end. `execute_batch` stops at the first row, or refuses it.
pub(super) fn exhaust(db: &Connection, sql: &str) -> rusqlite::Result<()> {
    let mut statement = db.prepare(sql)?;
    let mut rows = statement.raw_query();
    while rows.next()?.is_some() {}
    Ok(())
}
