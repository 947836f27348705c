//! Restricts the SQL of a program to what is the same on every replica.
//!
//! The [`Guard`] is the authorizer and the hooks of one connection. Each call into the program runs
//! inside [`Guard::restrict`], and its [`Call`] holds what is allowed and what has happened.
//!
//! The *authorizer* is SQLite's callback that allows or denies each action while a statement is
//! prepared. A *violation* is a use of SQL that cannot be replicated. The *agreed* time and random
//! numbers come from the log entry, so they are equal on all replicas.
//!
//! Invariants:
//! - The program never ends the library's transaction, and never changes a connection's settings.
//! - A violation is recorded, so it refuses the command even if the program ignores the error.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use rusqlite::Connection;
use rusqlite::hooks::{Action, AuthAction, AuthContext, Authorization};
use sha2::{Digest as _, Sha256};

use super::errors::note_rollback;
use super::rules::Rules;
use crate::state::typed::database::Interrupt;
use crate::store::Context;
use crate::types::entropy::Entropy;

/// The names of the library's tables and savepoints begin with this.
const RESERVED: &str = "raftline_";

/// Pragmas that describe the schema. Their argument is a name, not a new value.
const DESCRIBING: &[&str] = &[
    "foreign_key_check",
    "foreign_key_list",
    "index_info",
    "index_list",
    "index_xinfo",
    "table_info",
    "table_xinfo",
];
/// Pragmas that the FTS and R-tree modules read.
const OF_MODULES: &[&str] = &["data_version", "page_size"];
/// Tables that expose the layout of the file, or the state of the connection.
const LOCAL_TABLES: &[&str] = &["dbstat", "sqlite_dbpage", "sqlite_memstat", "sqlite_stmt"];

/// How many changed rows of a table one call remembers. After more, the whole table is checked.
pub(super) const MAX_WATCHED_ROWS: usize = 1 << 16;

/// The origin of the SQL that a connection is running.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mode {
    #[default]
    Library,
    Migration,
    /// `apply`, `wake` or `next_wake`.
    Command,
    /// A read on another connection. Its result is not replicated.
    Read,
}

/// The time and the random numbers of one command.
#[derive(Clone, Debug)]
pub(super) struct Agreed {
    pub(super) millis: i64,
    seed: u64,
    /// The random bytes of the entry. Without them, the numbers follow from the seed alone.
    entropy: Option<Entropy>,
    /// The number of random blocks that were drawn.
    drawn: u64,
}

impl Agreed {
    pub(super) fn new(context: &Context, entropy: Option<Entropy>) -> Self {
        let millis = context.time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        Self {
            millis: i64::try_from(millis).unwrap_or(i64::MAX),
            seed: context.seed(),
            entropy,
            drawn: 0,
        }
    }

    /// Fills `bytes` with the next random bytes: the SHA-256 of the entropy, the seed and a counter,
    /// for each 32 bytes. They become part of the state, so this algorithm must never change.
    pub(super) fn fill(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(32) {
            let input = [self.seed.to_le_bytes(), self.drawn.to_le_bytes()];
            let entropy = self.entropy.as_ref().map_or(&[][..], |entropy| &entropy.0);
            let block =
                Sha256::new_with_prefix(entropy).chain_update(input.as_flattened()).finalize();
            chunk.iter_mut().zip(block).for_each(|(byte, random)| *byte = random);
            self.drawn += 1;
        }
    }
}

/// The tables that statements can write, also through triggers and the actions of foreign keys.
/// The names are in lower case.
#[derive(Debug, Default)]
pub(super) struct Writes {
    /// The tables that may have new rows.
    pub(super) extended: BTreeSet<String>,
    /// The tables whose rows may have changed or gone.
    pub(super) rewritten: BTreeSet<String>,
}

impl Writes {
    fn note(&mut self, action: &AuthAction<'_>) {
        use AuthAction as A;
        match *action {
            A::Insert { table_name } => self.extended.insert(table_name.to_ascii_lowercase()),
            A::Update { table_name, .. }
            | A::Delete { table_name }
            | A::DropTable { table_name }
            | A::DropVtable { table_name, .. } => {
                self.rewritten.insert(table_name.to_ascii_lowercase())
            }
            _ => false,
        };
    }
}

/// The state of one call into the program.
#[derive(Debug, Default)]
pub(super) struct Call {
    pub(super) mode: Mode,
    pub(super) rules: Rules,
    /// None if the call has no log entry.
    pub(super) agreed: Option<Agreed>,
    /// Whether a date function refuses a value that cannot be replicated. Otherwise it gives NULL.
    pub(super) can_refuse: bool,
    /// The date functions that must not take the current time.
    pub(super) stored_dates: Vec<&'static str>,
    /// The date functions that were evaluated with the current time or a time zone.
    pub(super) used_now: BTreeSet<&'static str>,
    /// The tables to watch, each with the rows that were inserted or updated.
    pub(super) changed: Vec<(String, Vec<i64>)>,
    /// The FTS5 tables whose settings may have changed.
    pub(super) configured: Vec<String>,
    /// If it is set, the authorizer adds the writes of each statement that is prepared.
    pub(super) writes: Option<Writes>,
    /// Whether a migration refuses the statements that `constraints` describes.
    pub(super) checks_constraints: bool,
    /// The first violation.
    pub(super) violation: Option<String>,
    /// Whether SQLite has rolled the whole transaction back.
    pub(super) is_aborted: bool,
    /// Ends a read. SQLite's progress handler checks it during a statement. A short statement never
    /// reaches that handler, so the authorizer also denies new statements once it is raised.
    pub(super) interrupt: Option<Interrupt>,
}

/// Shared between a connection's callbacks and its owner.
#[derive(Clone, Debug, Default)]
pub(super) struct Guard(Arc<Mutex<Call>>);

impl Guard {
    /// Installs the authorizer.
    pub(super) fn install(db: &mut Connection) -> rusqlite::Result<Self> {
        let guard = Self::default();
        let own = guard.clone();
        db.authorizer(Some(move |context: AuthContext<'_>| {
            let mut call = own.call();
            // FTS5 keeps the settings of a table `t` in the table `t_config`.
            if let AuthAction::Insert { table_name } = context.action {
                call.configured.extend(table_name.strip_suffix("_config").map(str::to_owned));
            }
            if let Some(writes) = &mut call.writes {
                writes.note(&context.action);
            }

            if let Some(verdict) = exception(&call, &context.action) {
                return verdict;
            }
            match forbidden(call.mode, &context.action) {
                Some(reason) => {
                    call.violation.get_or_insert(reason);
                    Authorization::Deny
                }
                None if call.is_interrupted() => Authorization::Deny,
                None => Authorization::Allow,
            }
        }))
        .into_result()?;
        Ok(guard)
    }

    /// Also installs the hooks that watch writes. Never close this connection inside a transaction:
    /// SQLite would call the rollback hook after rusqlite has freed it.
    pub(super) fn install_for_writes(db: &mut Connection) -> rusqlite::Result<Self> {
        let guard = Self::install(db)?;

        // After `OR ROLLBACK`, a further statement of the command would commit by itself. The
        // hook then returns true, which turns that commit into a rollback.
        let own = guard.clone();
        db.commit_hook(Some(move || matches!(own.call().mode, Mode::Migration | Mode::Command)))
            .into_result()?;

        let own = guard.clone();
        db.rollback_hook(Some(move || {
            let was_aborted = std::mem::replace(&mut own.call().is_aborted, true);
            if !was_aborted {
                note_rollback();
            }
        }))
        .into_result()?;

        let own = guard.clone();
        db.update_hook(Some(move |action, _: &str, table: &str, rowid| {
            if action == Action::SQLITE_DELETE {
                return;
            }
            if rowid == i64::MAX {
                own.violate(largest_rowid(table));
            }
            if let Some((_, rowids)) = own.call().changed.iter_mut().find(|(t, _)| t == table)
                && rowids.len() < MAX_WATCHED_ROWS
            {
                rowids.push(rowid);
            }
        }))
        .into_result()?;
        Ok(guard)
    }

    pub(super) fn call(&self) -> MutexGuard<'_, Call> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a violation, and returns it as the error of an SQL function.
    pub(super) fn violate(&self, reason: String) -> rusqlite::Error {
        self.call().violation.get_or_insert_with(|| reason.clone());
        rusqlite::Error::UserFunctionError(reason.into())
    }

    /// Runs SQL of the library in the middle of a call.
    pub(super) fn lifted<T>(&self, work: impl FnOnce() -> T) -> T {
        let mode = std::mem::take(&mut self.call().mode);
        let result = work();
        self.call().mode = mode;
        result
    }

    /// Runs `work` with the restrictions of `call`, and returns what was recorded meanwhile.
    pub(super) fn restrict<T>(&self, call: Call, work: impl FnOnce() -> T) -> (T, Call) {
        /// Lifts the restrictions after a panic too, so that the library can roll back.
        struct Lift<'a>(&'a Guard);
        impl Drop for Lift<'_> {
            fn drop(&mut self) {
                self.0.call().mode = Mode::Library;
            }
        }

        *self.call() = call;
        let _lift = Lift(self);
        let result = work();
        let call = std::mem::take(&mut *self.call());
        (result, call)
    }
}

/// The methods that install hooks return `()` in older versions of rusqlite.
pub(super) trait IntoResult {
    fn into_result(self) -> rusqlite::Result<()>;
}

impl IntoResult for () {
    fn into_result(self) -> rusqlite::Result<()> {
        Ok(())
    }
}

impl IntoResult for rusqlite::Result<()> {
    fn into_result(self) -> Self {
        self
    }
}

pub(super) fn largest_rowid(table: &str) -> String {
    format!(
        "a row of {table} has the largest possible rowid, after which SQLite picks rowids at \
         random: use a smaller one, or a table WITHOUT ROWID"
    )
}

pub(super) fn is_reserved(name: &str) -> bool {
    name.get(..RESERVED.len()).is_some_and(|start| start.eq_ignore_ascii_case(RESERVED))
}

fn is_one_of(name: &str, names: &[&str]) -> bool {
    names.iter().any(|listed| listed.eq_ignore_ascii_case(name))
}

/// The verdict for the actions in which `Rules::Current` and reads differ from [`forbidden`]. None
/// leaves the decision to that function.
fn exception(call: &Call, action: &AuthAction<'_>) -> Option<Authorization> {
    use AuthAction as A;
    if call.rules == Rules::Original && call.mode != Mode::Read {
        return None;
    }
    match *action {
        A::Pragma { pragma_name, pragma_value: None } if is_one_of(pragma_name, &["encoding"]) => {
            Some(Authorization::Allow)
        }
        // This pragma counts the commits of other connections, so outside of reads it is ignored
        // and returns no row. FTS5 works without it, because only this connection writes.
        A::Pragma { pragma_name, .. } if is_one_of(pragma_name, &["data_version"]) => {
            (call.mode != Mode::Read).then_some(Authorization::Ignore)
        }
        A::CreateTempTable { table_name: name }
        | A::CreateTempIndex { table_name: name, .. }
        | A::CreateTempTrigger { table_name: name, .. }
        | A::CreateTempView { view_name: name }
        | A::DropTempTable { table_name: name }
        | A::DropTempIndex { table_name: name, .. }
        | A::DropTempTrigger { table_name: name, .. }
        | A::DropTempView { view_name: name } => {
            (call.mode == Mode::Migration && !is_reserved(name)).then_some(Authorization::Allow)
        }
        _ => None,
    }
}

/// Why this action is not allowed, or None if it is.
fn forbidden(mode: Mode, action: &AuthAction<'_>) -> Option<String> {
    use AuthAction as A;
    let reserved = |name: &str| {
        is_reserved(name).then(|| format!("{name} is reserved, as is every name with {RESERVED}"))
    };
    let schema_change = |name: &str| match mode {
        Mode::Migration => reserved(name),
        _ => Some(format!("the schema of {name} can only be changed by a migration")),
    };

    if mode == Mode::Library {
        return None;
    }
    match *action {
        A::Select | A::Recursive | A::Function { .. } | A::Reindex { .. } => None,
        A::Read { table_name, column_name } => {
            // The root page of a table depends on the layout of the file. A migration may still
            // read it, because `DROP` does.
            let is_root = column_name == "rootpage" && table_name.starts_with("sqlite_");
            let is_local =
                is_one_of(table_name, LOCAL_TABLES) || (is_root && mode == Mode::Command);
            if is_local && mode != Mode::Read {
                Some(format!("{table_name} differs between replicas: use it in reads only"))
            } else {
                reserved(table_name)
            }
        }
        A::Insert { table_name } | A::Update { table_name, .. } | A::Delete { table_name } => {
            reserved(table_name)
        }
        A::Savepoint { savepoint_name, .. } => reserved(savepoint_name),
        A::CreateTable { table_name: name }
        | A::CreateVtable { table_name: name, .. }
        | A::CreateIndex { table_name: name, .. }
        | A::CreateTrigger { table_name: name, .. }
        | A::CreateView { view_name: name }
        | A::AlterTable { table_name: name, .. }
        | A::DropTable { table_name: name }
        | A::DropVtable { table_name: name, .. }
        | A::DropIndex { table_name: name, .. }
        | A::DropTrigger { table_name: name, .. }
        | A::DropView { view_name: name } => schema_change(name),
        A::Pragma { pragma_name, pragma_value } => {
            let reads = is_one_of(pragma_name, DESCRIBING)
                || (pragma_value.is_none() && is_one_of(pragma_name, OF_MODULES))
                // `ALTER TABLE` runs it.
                || (mode != Mode::Command && is_one_of(pragma_name, &["quick_check"]))
                || (mode == Mode::Read && is_one_of(pragma_name, &["integrity_check"]));
            (!reads).then(|| format!("PRAGMA {pragma_name} is not allowed: it is not replicated"))
        }
        A::Transaction { .. } => {
            Some("BEGIN, COMMIT and ROLLBACK are not allowed: use a SAVEPOINT".to_owned())
        }
        A::Analyze { .. } => Some(
            "ANALYZE is not allowed: its statistics depend on the build of SQLite, and change the \
             order of rows"
                .to_owned(),
        ),
        _ => Some(TEMPORARY.to_owned()),
    }
}

pub(super) const TEMPORARY: &str =
    "temporary objects and attached databases are not allowed: they are not replicated";
