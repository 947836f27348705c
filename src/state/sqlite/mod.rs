//! A typed state machine in SQLite. Implement [`StateMachine`], and call [`Raft::sqlite`].
//!
//! ```
//! use raftline::sqlite::{StateMachine, Transaction};
//! use raftline::{Config, Context, Raft, Result};
//!
//! struct Names;
//!
//! impl StateMachine for Names {
//!     type Command = String;
//!     type Reply = i64;
//!     const MIGRATIONS: &[(u32, &str)] =
//!         &[(1, "CREATE TABLE names(id INTEGER PRIMARY KEY, name TEXT UNIQUE)")];
//!
//!     fn apply(&self, tx: &Transaction, name: String, _: &Context) -> Result<i64> {
//!         tx.execute("INSERT INTO names(name) VALUES(?)", [name])?; // a duplicate is refused
//!         Ok(tx.last_insert_rowid())
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<()> {
//! #   let dir = tempfile::tempdir()?;
//!     let config = Config { data_dir: Some(dir.path().into()), ..Config::default() };
//!     let (raft, names) = Raft::sqlite("127.0.0.1:0", Names, raftline::tracing_logger(), config)?;
//!     let work = async {
//!         let id = names.propose("alice".to_owned()).await?;
//!         let sql = "SELECT name FROM names WHERE id = ?";
//!         names.read(move |tx| Ok(tx.query_row(sql, [id], |row| row.get::<_, String>(0))?)).await
//!     };
//!     assert_eq!(raft.start_with(1, Vec::<String>::new(), work).await?, "alice");
//!     Ok(())
//! }
//! ```
//!
//! Add `rusqlite` to your own dependencies, usually with its feature `bundled`. [`manual::sqlite`](crate::manual::sqlite) is
//! the manual.

// Where to begin: `backend` receives the calls of the layer `typed::database`. A write goes through
// `writer` and `batch`, under the restrictions of `guard`, and `errors` classifies its failure. A
// read goes through `readers`. `migrate` proposes a migration, and `dump` writes a snapshot.
mod agreement;
mod backend;
mod batch;
mod cascades;
mod checks;
mod checksums;
mod constraints;
mod convert;
mod descriptors;
mod dump;
mod errors;
mod functions;
mod guard;
mod import;
mod intact;
mod journal;
mod machine;
mod migrate;
mod modules;
mod native;
mod orphans;
mod pending;
mod progress;
mod readers;
mod rebuilds;
mod rules;
mod schema;
mod script;
mod space;
mod text;
mod tokens;
mod transaction;
mod trial;
mod unindexed;
mod verify;
mod wal;
mod writer;

use std::fmt;
use std::marker::PhantomData;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rusqlite::Connection;
use serde::Serialize;
use serde::de::DeserializeOwned;
use slog::Logger;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::raft::Raft;
use crate::state::typed::database::{self, Database, Link};
use crate::state::typed::{Codec, Handle, MessagePack};
use crate::store::Context;
use crate::store::durable::Durable;
use crate::store::space::OutOfSpace;
use crate::types::Index;
pub use convert::convert;
pub use import::import;
use machine::Machine;
/// Embeds a folder as [`StateMachine::MIGRATIONS`], numbered from 1 in the order of its tool.
///
/// ```text
/// const MIGRATIONS: &[(u32, &str)] = raftline::sqlite::migrations!("migrations", sqlx);
/// ```
///
/// The path begins at your `Cargo.toml`. So that Cargo notices a new file, your `build.rs` must
/// print `cargo::rerun-if-changed=migrations`. A folder that does not fit the tool, or whose order
/// is ambiguous, does not compile.
///
pub use raftline_macros::migrations;
use readers::Readers;
pub use transaction::Transaction;
use writer::Writer;

/// The name of the database in its directory.
const FILE: &str = "state.db";

/// The schema of your replicated database, and how a command changes it.
///
/// All state must be in the database. `self` is for settings that are the same on every node.
pub trait StateMachine: Send + Sync + 'static {
    /// The type of the commands that callers propose.
    type Command: Serialize + DeserializeOwned;
    /// The reply to a command that was not refused.
    type Reply: Serialize + DeserializeOwned;

    /// The SQL that creates and changes the schema, each with the [`Config::program_version`] that
    /// introduces it. Versions begin at 1, and increase.
    ///
    /// Every replica runs a migration at the same log index, once all members know it.
    /// Never edit or remove one that has run: append another. See [`Transaction::schema_version`].
    ///
    /// [`migrations!`] embeds a folder.
    ///
    /// - Once a migration has run, only its comments, its layout and a "down" part that has not run
    ///   may change.
    /// - A "down" part does not run. It begins with the line `-- +goose Down`, `-- +migrate Down`,
    ///   `-- migrate:down`, `-- !Downs` or `-- //@UNDO`, or `-- Down` after `-- Up`.
    /// - CRLF becomes LF, also inside a SQL string: write `char(13, 10)` to store one.
    /// - Each migration is atomic. Foreign keys are checked at its end, and cascade only after
    ///   `PRAGMA foreign_keys = ON`. In a list written by hand, `DROP TABLE` never does.
    /// - The output of `.schema`, `.dump` and Django's `sqlmigrate` runs unedited. `VACUUM`,
    ///   `ANALYZE` and the pragmas that tune the file have no effect.
    /// - All migrations together must fit into `Config::max_entry_size`.
    const MIGRATIONS: &'static [(u32, &'static str)];

    /// As [`crate::StateMachine::REFUSES_REUSED_KEYS`]. A database compares a command only with one
    /// that it has applied with the same command type, and with protocol version 8 or later.
    const REFUSES_REUSED_KEYS: bool = true;

    /// Changes the database. Every node applies the same commands in the same order. The rules of
    /// [`StateMachine::apply`](crate::StateMachine::apply) hold here too.
    ///
    /// `random()`, `'now'` and `CURRENT_TIMESTAMP` have agreed values, and unlike
    /// [`Context::seed`], those of `random()` and `randomblob()` cannot be predicted. SQL that cannot be
    /// replicated, such as a `PRAGMA` or a temporary table, refuses the command.
    ///
    /// # Errors
    /// `Rejected` or `Invalid` refuses the command, and undoes its changes. `?` gives that for a
    /// string, and for an error of SQLite that every replica gets, such as a violated constraint.
    /// Any other error stops this node. Pass errors of SQLite on with `?`, except for those that
    /// you expect: a failure of the disk must not become a reply.
    fn apply(
        &self,
        tx: &Transaction<'_>,
        command: Self::Command,
        context: &Context,
    ) -> Result<Self::Reply>;

    /// The [`Config::program_version`] that every member must run before this command may be
    /// proposed. The migrations up to that version run first. Default: 0, any.
    fn needs(command: &Self::Command) -> u32 {
        let _ = command;
        0
    }

    /// Whether this command frees space, as a delete does. It may then use `Config::disk_reserve`
    /// when other commands get `Error::DiskFull`. It must not block. Default: false.
    fn frees_space(command: &Self::Command) -> bool {
        let _ = command;
        false
    }

    /// The agreed time at which [`wake`](Self::wake) is next due. It is called after each entry, so
    /// give its query an index. It must only read, and has no current time: a date function gives
    /// NULL for `'now'`. It is not called before the first migration. Default: never.
    ///
    /// # Errors
    /// After a refusal, such as for a stored value of the wrong type, no timer runs until a command
    /// removes the cause, and the health shows `wake-refused`. Any other error stops this node.
    fn next_wake(&self, tx: &Transaction<'_>) -> Result<Option<SystemTime>> {
        let _ = tx;
        Ok(None)
    }

    /// Handles everything that is due at [`Context::time`], as
    /// [`StateMachine::wake`](crate::StateMachine::wake) does. A reply goes to the consumers of
    /// [`Handle::changes`].
    ///
    /// # Errors
    /// As for `apply`. A refusal, such as a violated constraint, undoes the wake and leaves the
    /// deadline due: commands go on, each entry calls `wake` again, and the health shows
    /// `wake-refused`.
    fn wake(&self, tx: &Transaction<'_>, context: &Context) -> Result<Option<Self::Reply>> {
        let _ = (tx, context);
        Ok(None)
    }

    /// Registers your own SQL functions and collations on a connection that the library has opened.
    /// They must be deterministic. Change nothing else.
    ///
    /// # Errors
    /// The connection is not used.
    fn extend(connection: &Connection) -> rusqlite::Result<()> {
        let _ = connection;
        Ok(())
    }
}

/// The reads of a [`StateMachine`] that can be sent over the network.
pub trait Queries: StateMachine {
    /// The type of the queries.
    type Query: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Answers a query from a read-only transaction, on a thread that may block, while commands are
    /// applied.
    ///
    /// # Errors
    /// An error is returned to the caller. `?` on a missing row gives `Rejected`.
    fn query(&self, tx: &Transaction<'_>, query: Self::Query) -> Result<Self::Answer>;
}

/// Names a [`StateMachine`] in SQLite, as in `Handle<Sqlite<Locks>>`.
pub struct Sqlite<M>(
    Link<Readers>,
    // The link shares an `M` whose type is erased, so the auto traits are those of an `Arc<M>`.
    PhantomData<Arc<M>>,
);

impl<M> fmt::Debug for Sqlite<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sqlite").finish_non_exhaustive()
    }
}

/// The [`Store`](crate::Store) of a [`StateMachine`] in SQLite.
pub type Store<M, C = MessagePack> = Durable<Database<Sqlite<M>, C>>;

/// Opens or creates the database in `directory`, for another constructor than [`Raft::sqlite`]. Set
/// [`Config::program_version`] to at least the version of the last migration.
///
/// # Errors
/// If the database cannot be opened, or has had a migration that this program does not have.
/// `Config` if a later migration fails on an empty copy of its schema.
pub fn open<M: StateMachine>(directory: impl AsRef<Path>, machine: M) -> Result<Store<M>> {
    open_with_codec(directory, machine)
}

/// Like [`open`], with another codec for commands and replies.
///
/// # Errors
/// As [`open`].
pub fn open_with_codec<M: StateMachine, C: Codec>(
    directory: impl AsRef<Path>,
    machine: M,
) -> Result<Store<M, C>> {
    let writer = open_writer(directory.as_ref(), Machine::new(machine))?;
    writer.try_pending()?;
    database::store(directory.as_ref(), writer.shared.clone(), writer)
}

/// Opens the databases of a kind of groups. The migrations are tried once, from an empty database.
/// Only if that fails does each database try those that it lacks.
#[cfg(feature = "groups")]
pub(crate) fn opener<M: StateMachine>() -> impl Fn(&Path, M) -> Result<Store<M>> {
    let passes = std::sync::LazyLock::new(|| {
        let trial = trial::Trial::empty(M::extend);
        trial.is_ok_and(|trial| trial.run_pending(M::MIGRATIONS).is_ok())
    });
    move |directory, machine| {
        let writer = open_writer(directory, Machine::new(machine))?;
        if !*passes {
            writer.try_pending()?;
        }
        database::store(directory, writer.shared.clone(), writer)
    }
}

/// Like [`open`], and runs all migrations at once, outside of the log. This is for `store_suite`
/// and the simulator, which apply commands without a [`Handle`]. Never use it for a real node.
///
/// # Errors
/// As [`open`], or if a migration fails.
#[cfg(feature = "testing")]
pub fn open_migrated<M: StateMachine>(directory: impl AsRef<Path>, machine: M) -> Result<Store<M>> {
    let mut writer = open_writer(directory.as_ref(), Machine::new(machine))?;
    let mut batch = batch::Batch::new(&mut writer).anchored();
    let context = Context::new(0, SystemTime::UNIX_EPOCH);
    batch.enter(&context, None)?;
    batch.migrate(&migrate::up_to(M::MIGRATIONS, u32::MAX), &context)?;
    batch.finish(None, false)?;
    database::store(directory.as_ref(), writer.shared.clone(), writer)
}

/// The version of the SQLite library, such as 3037002.
pub(crate) fn version() -> u32 {
    rusqlite::version_number().unsigned_abs()
}

fn open_writer(directory: &Path, machine: Machine) -> Result<Writer> {
    schema::check_order(machine.migrations).map_err(Error::Invalid)?;
    database::create_directory(directory)?;
    let shared = readers::new(machine, database::absolute(directory).join(FILE));
    shared.progress.known.get_or_init(|| shared.machine.migrations);

    Writer::open(shared).map_err(|reason| match OutOfSpace::find(&*reason) {
        Some(lack) => OutOfSpace::needing(lack.needed).into(),
        None => Error::DataDir {
            dir: directory.to_owned(),
            reason: format!("cannot open {FILE}: {reason}"),
        },
    })
}

impl<M: StateMachine> Raft<Store<M>> {
    /// Like [`Raft::new`], for a [`StateMachine`] in SQLite. Returns the node, and the handle for
    /// proposals and reads.
    ///
    /// The database is `sqlite/state.db` in [`Config::data_dir`]. [`Config::program_version`] is
    /// raised to the version of the last migration, if it is lower.
    ///
    /// # Errors
    /// As [`Raft::new`] and [`open`]. `Config` if there is no data directory.
    pub fn sqlite<A: ToSocketAddrs>(
        listen: A,
        machine: M,
        logger: Logger,
        mut config: Config,
    ) -> Result<(Self, Handle<Sqlite<M>>)> {
        let newest = M::MIGRATIONS.last().map_or(0, |(version, _)| *version);
        config.program_version = config.program_version.max(newest);
        database::node(listen, "sqlite", |directory| open(directory, machine), logger, config)
    }
}

impl<M: StateMachine, C: Codec> Handle<Sqlite<M>, C> {
    /// Reads this node's database linearizably: `read` sees every write that was acknowledged
    /// before the call. It runs on a thread that may block, while commands are applied.
    ///
    /// # Errors
    /// As [`Mailbox::read_index`](crate::Mailbox::read_index), or the error of `read`. `Invalid` if
    /// the first migrations have failed.
    pub async fn read<R: Send + 'static>(
        &self,
        read: impl FnOnce(&Transaction<'_>) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        Ok(self.read_indexed(read).await?.0)
    }

    /// Like `read`, and also returns the log index of the state that was read. Pass it to
    /// [`Handle::changes`] to receive all later changes.
    ///
    /// # Errors
    /// As `read`.
    pub async fn read_indexed<R: Send + 'static>(
        &self,
        read: impl FnOnce(&Transaction<'_>) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)> {
        self.read_view(|_, view| view.read(read)).await
    }

    /// Reads this node's database without contacting the leader. The result may be stale, and the
    /// first migration may not have run yet.
    ///
    /// # Errors
    /// The error of `read`. `ShuttingDown` if the node has stopped.
    pub async fn peek<R: Send + 'static>(
        &self,
        read: impl FnOnce(&Transaction<'_>) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        Ok(self.peek_view(|_, view| view.read(read)).await?.0)
    }

    /// Runs a migration again that has failed, as `raftctl retry` does. Call it after a command has
    /// repaired the rows. It succeeds once the schema is current.
    ///
    /// # Errors
    /// `Invalid` if the migration fails again. `NotReady` if it has not run by the deadline.
    pub async fn retry_migration(&self) -> Result<()> {
        self.mailbox().check_caller()?;
        self.pool()?;
        self.mailbox().replica.retry_migration(self.mailbox().timeout()).await
    }
}
