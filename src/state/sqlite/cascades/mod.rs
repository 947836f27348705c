//! Decides where the actions of foreign keys apply in a migration from a folder.
//!
//! With foreign keys on, `DROP TABLE` first deletes the rows, and so runs `ON DELETE` in the tables
//! that refer to them. Some files rely on that. Others rely on their tool to prevent it.
//!
//! A *folder* holds the files of a migration *tool* such as sqlx, and is embedded by `migrations!`.
//!
//! An *action* is the `ON DELETE` or `ON UPDATE` clause of a foreign key. Whether it applies
//! depends on how the tool runs a file, because SQLite ignores `PRAGMA foreign_keys` inside a
//! transaction. `text::tool` tells that way from the header that `migrations!` has put before the
//! file.
//!
//! Invariants (R53):
//! - An action takes effect only if the whole file succeeds in the way that its tool runs it.
//! - If that way is unknown or fails, a `DROP` that would cascade into rows is refused, unless the
//!   database is new.
//! - From `SAFE_REBUILDS` on, so is the rebuild of a table that loses rows of other tables, even if
//!   the tool would lose them too.

#[cfg(test)]
mod tests;

use rusqlite::Connection;

use super::guard::Guard;
use super::rebuilds::Rebuilds;
use super::script::{self, Drops, Rows};
use super::text::{self, Tool};
use super::tokens;
use crate::base::protocol::SAFE_REBUILDS;
use crate::error::{Error, Result};

/// Like [`script::run`]. `is_new`: the database has only the rows that its migrations insert.
pub(super) fn run(
    db: &Connection,
    guard: &Guard,
    sql: &str,
    is_new: bool,
    protocol: u32,
) -> Result<()> {
    let run = |sql: &str, rows| script::run(db, guard, sql, rows);
    let drops = if is_new { Drops::Keep } else { Drops::Refuse };
    let sql = match text::tool(sql).filter(|_| mentions_pragma(sql)) {
        None => return run(sql, Rows::Change(Drops::Keep)),
        Some(Tool::Unknown) if is_new => return run(sql, Rows::Change(Drops::Cascade)),
        Some(Tool::Unknown) => return run(sql, Rows::Change(Drops::Refuse)),
        Some(Tool::MayHaveKeysOff) => return run(sql, Rows::WithoutActions(drops)),
        Some(Tool::AddsTransaction) => &format!("BEGIN; {sql}"),
        Some(Tool::RunsAsWritten) => sql,
    };

    // The file first runs strictly, as its tool runs it. If that fails, it runs without actions.
    let library = |sql: &str| guard.lifted(|| db.execute_batch(sql));
    library("SAVEPOINT raftline_file")?;
    let mut rebuilds = (protocol >= SAFE_REBUILDS && !is_new).then(Rebuilds::default);
    match script::run_noting(db, guard, sql, Rows::Strict, rebuilds.as_mut()) {
        // Protocol version 5 has run many files that their tool refuses, and most of them harm no
        // row.
        Err(Error::Rejected(first)) if !db.is_autocommit() => {
            library("ROLLBACK TO raftline_file")?;
            guard.lifted(|| script::clean_up(db))?;
            run(sql, Rows::WithoutActions(drops)).map_err(|error| match error {
                Error::Rejected(second) if second != first => {
                    Error::Rejected(format!("{second}. Its own tool would fail at {first}"))
                }
                error => error,
            })?;
        }
        result => {
            result?;
            if let Some(rebuilds) = rebuilds
                && let Some(reason) = guard.lifted(|| rebuilds.refusal(db))?
            {
                return Err(Error::Rejected(reason));
            }
        }
    }
    Ok(library("RELEASE raftline_file")?)
}

/// Whether the file names `foreign_keys`. If it does not, foreign keys stay off.
fn mentions_pragma(sql: &str) -> bool {
    tokens::of(sql).any(|token| token.names("foreign_keys"))
}
