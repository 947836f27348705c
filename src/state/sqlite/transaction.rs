//! The transaction that a program gets, and the types of this crate as SQL values.
//!
//! Its methods pass each error to `errors::note`, so that the library knows of an error even if the
//! program catches it. An error in preparing a statement is noted with its SQL, because the
//! statement may have been written for another schema.

use std::ops::Deref;

use rusqlite::types::{FromSql, FromSqlError, FromSqlResult, ValueRef};
use rusqlite::{CachedStatement, Connection, Params, Result, Row, Statement};

use super::errors::{Source, note, note_connection};
use crate::store::token::Token;

/// An open transaction. It has all methods of a [`Connection`]; [`execute`](Self::execute) and
/// [`query_row`](Self::query_row) also cache their statements.
///
/// The library begins and ends it. Do not use it to change the settings or hooks of the connection.
#[derive(Debug)]
pub struct Transaction<'a> {
    pub(super) db: &'a Connection,
    pub(super) schema_version: u32,
}

impl Transaction<'_> {
    /// The version of the last of the [`MIGRATIONS`](super::StateMachine::MIGRATIONS) that has run.
    ///
    /// It is lower than that of the program during a rolling upgrade, while an older log is
    /// replayed, and after an older backup was restored. The program must then do exactly what its
    /// older version did.
    pub fn schema_version(&self) -> u32 {
        self.schema_version
    }

    /// As [`Connection::execute`], with a cached statement.
    ///
    /// # Errors
    /// If the statement is invalid, or fails.
    pub fn execute(&self, sql: &str, params: impl Params) -> Result<usize> {
        self.prepare_cached(sql)?.execute(params).inspect_err(|error| note(error, None))
    }

    /// As [`Connection::query_row`], with a cached statement.
    ///
    /// # Errors
    /// If the statement is invalid, fails, or returns no row.
    pub fn query_row<T>(
        &self,
        sql: &str,
        params: impl Params,
        read: impl FnOnce(&Row<'_>) -> Result<T>,
    ) -> Result<T> {
        self.prepare_cached(sql)?.query_row(params, read).inspect_err(|error| note(error, None))
    }

    /// As [`Connection::prepare`].
    ///
    /// # Errors
    /// If the statement is invalid.
    pub fn prepare(&self, sql: &str) -> Result<Statement<'_>> {
        self.db.prepare(sql).inspect_err(|error| note(error, Some(Source::Statement(sql.into()))))
    }

    /// As [`Connection::prepare_cached`].
    ///
    /// # Errors
    /// If the statement is invalid.
    pub fn prepare_cached(&self, sql: &str) -> Result<CachedStatement<'_>> {
        self.db
            .prepare_cached(sql)
            .inspect_err(|error| note(error, Some(Source::Statement(sql.into()))))
    }

    /// The rowid of the last row that this command has inserted, or 0.
    pub fn last_insert_rowid(&self) -> i64 {
        self.db.last_insert_rowid()
    }
}

impl Deref for Transaction<'_> {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        note_connection();
        self.db
    }
}

/// Reads a token that was stored as `token.to_string()`, which sorts as the tokens do. There is no
/// `ToSql`, because that trait differs between the supported versions of rusqlite.
impl FromSql for Token {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<Self> {
        value.as_str()?.parse().map_err(|error| FromSqlError::Other(Box::new(error)))
    }
}
