//! Decides whether an error of SQLite refuses a command, or stops the node.
//!
//! Invariant: an error that only this replica may get never becomes a refusal or a reply. A program
//! may catch such an error, so each one that the library sees is also noted for the running call.

use std::cell::RefCell;

use rusqlite::{Error as Sql, ErrorCode as Code};

use crate::error::Error;

/// The cause of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The disk, the memory or the file of this replica.
    Local,
    Constraint,
    /// The values in the command or in the rows.
    Data,
    /// The statement, which may have been written for another schema.
    Statement,
}

impl Cause {
    pub(super) fn of(error: &Sql) -> Self {
        match error {
            Sql::SqliteFailure(failure, _) => match failure.code {
                Code::ConstraintViolation => Self::Constraint,
                Code::TypeMismatch | Code::TooBig | Code::AuthorizationForStatementDenied => {
                    Self::Data
                }
                // `Unknown` is SQLITE_ERROR.
                Code::Unknown | Code::ParameterOutOfRange => Self::Statement,
                _ => Self::Local,
            },
            Sql::QueryReturnedNoRows
            | Sql::FromSqlConversionFailure(..)
            | Sql::IntegralValueOutOfRange(..)
            | Sql::InvalidColumnType(..)
            | Sql::StatementChangedRows(..)
            | Sql::ToSqlConversionFailure(..)
            | Sql::Utf8Error(..) => Self::Data,
            _ => Self::Statement,
        }
    }
}

/// How many [`Misfit`]s of one call are noted. Later ones count as errors of the data.
const MAX_MISFITS: usize = 64;

/// An error that another schema might not have caused.
#[derive(Debug)]
pub(super) struct Misfit {
    pub(super) message: String,
    pub(super) source: Source,
}

#[derive(Debug)]
pub(super) enum Source {
    /// This SQL could not be prepared.
    Statement(String),
    /// A row lacks a column.
    Column,
    /// The bare connection, on which an invalid statement looks like a valid one that has failed on
    /// its data, as with malformed JSON.
    Connection,
}

/// The errors during one call into the program.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) local: Option<String>,
    pub(super) misfits: Vec<Misfit>,
    /// The first conflict since the transaction was rolled back, if it was.
    pub(super) constraint: Option<String>,
    /// Whether the program has used the bare connection.
    used_connection: bool,
    /// The last error of a statement that fits the schema.
    fitting: Option<String>,
}

thread_local! {
    /// A conversion by `?` has no access to the transaction.
    static SEEN: RefCell<Seen> = RefCell::default();
}

/// Runs `work`, and returns the errors that were noted meanwhile.
pub(super) fn watching<T>(work: impl FnOnce() -> T) -> (T, Seen) {
    SEEN.take();
    (work(), SEEN.take())
}

pub(super) fn note_connection() {
    SEEN.with_borrow_mut(|seen| seen.used_connection = true);
}

/// Earlier conflicts were not the cause of this rollback.
pub(super) fn note_rollback() {
    SEEN.with_borrow_mut(|seen| seen.constraint = None);
}

/// Notes an error. `source` is None if its statement is known to fit the schema.
pub(super) fn note(error: &Sql, source: Option<Source>) {
    let source = match error {
        Sql::InvalidColumnIndex(_) | Sql::InvalidColumnName(_) => Some(Source::Column),
        _ => source,
    };
    SEEN.with_borrow_mut(|seen| match (Cause::of(error), source) {
        (Cause::Local, _) => _ = seen.local.get_or_insert_with(|| error.to_string()),
        (Cause::Constraint, _) => _ = seen.constraint.get_or_insert_with(|| error.to_string()),
        (Cause::Statement, Some(source)) => {
            let message = error.to_string();
            // `?` notes an error again, without its statement.
            let is_known = matches!(source, Source::Connection)
                && (seen.fitting.as_ref() == Some(&message)
                    || seen.misfits.iter().any(|misfit| misfit.message == message));
            if !is_known && seen.misfits.len() < MAX_MISFITS {
                seen.misfits.push(Misfit { message, source });
            }
        }
        (Cause::Statement, None) => seen.fitting = Some(error.to_string()),
        (Cause::Data, _) => {}
    });
}

/// An error that every replica gets, such as a violated constraint, becomes a
/// [rejection](Error::Rejected). A failure of the disk or of the file is [fatal](Error::Fatal).
impl From<Sql> for Error {
    fn from(error: Sql) -> Self {
        note(&error, SEEN.with_borrow(|seen| seen.used_connection).then_some(Source::Connection));
        match Cause::of(&error) {
            Cause::Local => Self::fatal(error),
            Cause::Constraint | Cause::Data | Cause::Statement => Self::Rejected(error.to_string()),
        }
    }
}
