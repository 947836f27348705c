//! Decides whether an error of SQLite refuses a command, or stops the node.
//!
//! A *refusal* is an error that every replica gets, and that becomes the reply. To *note* an error
//! is to record it in the thread's `Seen`, which `batch::call` examines after the program has
//! returned. The *bare connection* is the `Connection` behind a `Transaction`. The library does not
//! see the statements that the program runs on it, only the errors that reach `?`.
//!
//! Invariant: an error that only this replica may get never becomes a refusal or a reply. A program
//! may catch such an error, so each one that the library sees is also noted for the running call.

use std::cell::RefCell;

use rusqlite::{Error as Sql, ffi};

use super::native;
use super::rules::Rules;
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
    /// The order of the program's calls, such as a savepoint inside a running statement. The writer
    /// holds all locks during a call, so no other connection is the cause.
    Usage,
    /// A full disk, or a counter that is exhausted.
    Full,
    /// A virtual table is damaged, or the program has not kept it equal to its content.
    VirtualTable,
    /// An index is damaged, or its expression has changed its result.
    Index,
}

impl Cause {
    pub(super) fn of(error: &Sql) -> Self {
        match error {
            Sql::SqliteFailure(failure, _) => Self::of_code(failure.extended_code.into()),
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

    fn of_code(extended: i32) -> Self {
        // The low byte of an extended result code is the primary code.
        match (extended, extended & 0xff) {
            (_, ffi::SQLITE_CONSTRAINT) => Self::Constraint,
            (_, ffi::SQLITE_MISMATCH | ffi::SQLITE_TOOBIG | ffi::SQLITE_AUTH) => Self::Data,
            (_, ffi::SQLITE_ERROR | ffi::SQLITE_RANGE) => Self::Statement,
            // The extended codes of BUSY and READONLY are about files and other connections.
            (ffi::SQLITE_BUSY | ffi::SQLITE_READONLY | ffi::SQLITE_MISUSE, _)
            | (ffi::SQLITE_LOCKED | LOCKED_VTAB, _)
            | (_, ffi::SQLITE_ABORT) => Self::Usage,
            (ffi::SQLITE_FULL, _) => Self::Full,
            (ffi::SQLITE_CORRUPT_VTAB, _) => Self::VirtualTable,
            (CORRUPT_INDEX, _) => Self::Index,
            // INTERNAL, PERM, NOMEM, INTERRUPT, IOERR, CORRUPT, NOTFOUND, CANTOPEN, PROTOCOL,
            // SCHEMA, NOLFS, NOTADB, and any code of a later version.
            _ => Self::Local,
        }
    }

    /// Whether it is a refusal under all rules, and on any connection.
    pub(super) fn is_refusal(self) -> bool {
        matches!(self, Self::Constraint | Self::Data | Self::Statement)
    }
}

/// Older versions of rusqlite lack these two.
const LOCKED_VTAB: i32 = ffi::SQLITE_LOCKED | 2 << 8;
const CORRUPT_INDEX: i32 = ffi::SQLITE_CORRUPT | 3 << 8;
/// [`brief`] truncates a longer text, in characters.
const MAX_BRIEF: usize = 300;
/// How many [`Misfit`]s of one call are noted. Later ones count as errors of the data.
const MAX_MISFITS: usize = 64;

/// An error that suggests that the SQL does not fit the schema. `pending` decides whether a
/// migration that has not run would cure it.
#[derive(Debug)]
pub(super) struct Misfit {
    pub(super) message: String,
    pub(super) source: Source,
}

/// Where a [`Misfit`] has occurred.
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
    rules: Rules,
    /// The first error that only this replica may have got. It stops the node.
    pub(super) local: Option<String>,
    /// The first error of each cause that needs a check before it counts as a refusal.
    pub(super) doubts: Vec<(Cause, String)>,
    pub(super) misfits: Vec<Misfit>,
    /// The first conflict since the transaction was rolled back, if it was.
    pub(super) constraint: Option<String>,
    /// Whether the program has used the bare connection.
    used_connection: bool,
    /// The last error of a statement that fits the schema.
    fitting: Option<String>,
}

impl Seen {
    /// The cause of an error under the rules of the running call. Under the original rules,
    /// whatever is not surely a refusal stops the node.
    fn cause(&self, error: &Sql) -> Cause {
        match (Cause::of(error), self.rules) {
            // FTS5 has no code of its own for this damage.
            (Cause::Statement, Rules::Current)
                if error.to_string().starts_with("invalid fts5 file format") =>
            {
                Cause::VirtualTable
            }
            (cause, Rules::Original) if !cause.is_refusal() => Cause::Local,
            (cause, _) => cause,
        }
    }
}

thread_local! {
    /// The errors of the running call. It is a thread-local, because the conversion of an error by
    /// `?` has no access to the transaction.
    static SEEN: RefCell<Seen> = RefCell::default();
}

/// Runs `work`, and returns the errors that were noted meanwhile.
pub(super) fn watching<T>(rules: Rules, work: impl FnOnce() -> T) -> (T, Seen) {
    SEEN.set(Seen { rules, ..Seen::default() });
    // Discard a failure from before this call.
    native::take_io_failure();
    let result = work();
    let mut seen = SEEN.take();
    seen.local = seen.local.or(native::take_io_failure().map(|failure| failure.to_string()));
    (result, seen)
}

/// The start of a text that may hold a whole file.
pub(super) fn brief(text: &str) -> String {
    let cut = text.char_indices().nth(MAX_BRIEF).and_then(|(end, _)| text.get(..end));
    cut.map_or_else(|| text.to_owned(), |start| format!("{start}..."))
}

/// Records that the program has taken the bare connection.
pub(super) fn note_connection() {
    SEEN.with_borrow_mut(|seen| seen.used_connection = true);
}

/// Call it when SQLite rolls the transaction back. Earlier conflicts were not the cause of that.
pub(super) fn note_rollback() {
    SEEN.with_borrow_mut(|seen| seen.constraint = None);
}

/// Notes an error. `source` is None if its statement is known to fit the schema.
pub(super) fn note(error: &Sql, source: Option<Source>) {
    let source = match error {
        Sql::InvalidColumnIndex(_) | Sql::InvalidColumnName(_) => Some(Source::Column),
        _ => source,
    };

    SEEN.with_borrow_mut(|seen| match (seen.cause(error), source) {
        (Cause::Local, _) => _ = seen.local.get_or_insert_with(|| error.to_string()),
        (Cause::Constraint, _) => _ = seen.constraint.get_or_insert_with(|| error.to_string()),
        (Cause::Statement, Some(source)) => {
            let message = error.to_string();
            // An error that a method of `Transaction` has noted comes here a second time if the
            // program passes it on with `?`, and then without its statement.
            let is_known = matches!(source, Source::Connection)
                && (seen.fitting.as_ref() == Some(&message)
                    || seen.misfits.iter().any(|misfit| misfit.message == message));
            if !is_known && seen.misfits.len() < MAX_MISFITS {
                seen.misfits.push(Misfit { message, source });
            }
        }
        (Cause::Statement, None) => seen.fitting = Some(error.to_string()),
        (cause @ (Cause::Full | Cause::VirtualTable | Cause::Index), _) => {
            if seen.doubts.iter().all(|(known, _)| *known != cause) {
                seen.doubts.push((cause, error.to_string()));
            }
        }
        (Cause::Data | Cause::Usage, _) => {}
    });
}

/// An error that every replica gets, such as a violated constraint, becomes a
/// [rejection](Error::Rejected). A failure of the disk or of the file is [fatal](Error::Fatal).
impl From<Sql> for Error {
    fn from(error: Sql) -> Self {
        let used_connection = SEEN.with_borrow(|seen| seen.used_connection);
        note(&error, used_connection.then_some(Source::Connection));

        let cause = SEEN.with_borrow(|seen| seen.cause(&error));
        if cause == Cause::Local { Self::fatal(error) } else { Self::Rejected(error.to_string()) }
    }
}
