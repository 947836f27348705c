//! A typed state machine in a [redb](https://docs.rs/redb) database, for a state that is larger
//! than memory or should not be rebuilt at each start. Needs the feature `redb`.
//!
//! Implement [`StateMachine`], and create the node with [`Raft::redb`]. The library takes care of
//! snapshots, restores, syncs, idempotency keys and the comparison of replicas.
//! [`manual::databases`](crate::manual::databases) is the manual, and `examples/jobs` a complete program.

mod backend;
mod convert;
mod predecessor;
mod shrinking;
mod smooth;
mod snapshot;
mod space;
mod tables;
mod transaction;

use std::fmt;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::SystemTime;

pub use ::redb::{
    MultimapTableDefinition, ReadTransaction, ReadableMultimapTable, ReadableTable,
    ReadableTableMetadata, TableDefinition,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use slog::Logger;

use crate::config::Config;
use crate::error::{Error, Result};
use crate::raft::Raft;
use crate::state::typed::database::{self, Link};
use crate::state::typed::{Codec, Database, Handle, MessagePack, Queryable, Replicated};
use crate::store::Context;
use crate::store::durable::Durable;
use crate::store::space::OutOfSpace;
use crate::types::Index;
pub use convert::convert;
pub use predecessor::Predecessor;
pub use snapshot::Rows;
pub use tables::AnyTable;
pub use transaction::{MultimapTable, Table, Transaction};

/// How a command changes your tables. The whole state is in the database; `self` holds at most
/// settings that are the same on every node.
///
/// ```
/// use raftline::redb::{AnyTable, ReadableTable, StateMachine, TableDefinition, Transaction};
/// use raftline::{Context, Result};
///
/// const STOCK: TableDefinition<&str, u64> = TableDefinition::new("stock");
///
/// struct Shop;
///
/// impl StateMachine for Shop {
///     type Command = (String, i64);
///     type Reply = u64;
///     const TABLES: &[&dyn AnyTable] = &[&STOCK];
///
///     fn apply(&self, tx: &Transaction, (item, change): (String, i64), _: &Context) -> Result<u64> {
///         let mut stock = tx.open_table(STOCK)?;
///         let held = stock.get(&*item)?.map_or(0, |held| held.value());
///         let left = held.checked_add_signed(change).ok_or("sold out")?;
///         stock.insert(&*item, left)?;
///         Ok(left)
///     }
/// }
/// ```
///
/// The rules of [`crate::StateMachine`] for `apply` and for new versions of commands hold here too.
/// Replicas compare the bytes of their rows, so do not store an encoded `HashMap`.
pub trait StateMachine: Send + Sync + 'static {
    /// The type of the commands that callers propose.
    type Command: Serialize + DeserializeOwned;
    /// The reply to a command that was not refused.
    type Reply: Serialize + DeserializeOwned;

    /// All tables and multimap tables. redb can copy a table only if it knows its types. A table
    /// that is missing here is an error: in `apply`, at the start, and in a snapshot.
    const TABLES: &[&dyn AnyTable];

    /// Memory for pages of the database, in bytes. The cache of the operating system holds more.
    const CACHE_BYTES: usize = 16 << 20;

    /// The formats of a hand-written Store that this state machine replaces. Default: none.
    const PREDECESSOR: Option<&dyn Predecessor> = None;

    /// As [`crate::StateMachine::REFUSES_REUSED_KEYS`]. A database compares a command only with one
    /// that it has applied with the same command type, and with protocol version 8 or later.
    const REFUSES_REUSED_KEYS: bool = true;

    /// Changes the tables. It must be deterministic, and have no effect outside of `tx`. It runs
    /// again for a command if a later refusal aborts their transaction, or if the disk was full.
    ///
    /// # Errors
    /// A refusal ([`Error::Rejected`], [`Error::Invalid`], or `?` on a `String` or `&str`) goes to
    /// the proposer, and undoes the changes of this command. Any other error, such as `?` on an
    /// error of redb, stops this node. If the disk is full, the result is ignored.
    fn apply(
        &self,
        tx: &Transaction,
        command: Self::Command,
        context: &Context,
    ) -> Result<Self::Reply>;

    /// As [`crate::StateMachine::needs`].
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

    /// As [`crate::StateMachine::next_wake`]. It runs after every entry, so read the first row of a
    /// table that is ordered by time. It must not write.
    ///
    /// # Errors
    /// Any error stops this node.
    fn next_wake(&self, tx: &Transaction) -> Result<Option<SystemTime>> {
        let _ = tx;
        Ok(None)
    }

    /// As [`crate::StateMachine::wake`].
    ///
    /// # Errors
    /// As for `apply`. A refusal undoes the wake and leaves the deadline due: commands go on, each
    /// entry calls `wake` again, and the health shows `wake-refused`.
    fn wake(&self, tx: &Transaction, context: &Context) -> Result<Option<Self::Reply>> {
        let _ = (tx, context);
        Ok(None)
    }
}

/// The reads of a [`StateMachine`] that can be sent over the network. See [`crate::Queries`].
pub trait Queries: StateMachine {
    /// The type of the queries.
    type Query: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Answers a query. It runs on a thread that may block, while commands are applied.
    ///
    /// # Errors
    /// An error goes to the caller, and does not stop the node.
    fn query(&self, tx: &ReadTransaction, query: Self::Query) -> Result<Self::Answer>;
}

/// Names a [`StateMachine`] in redb, as in `Handle<Redb<M>>`.
pub struct Redb<M>(Link<backend::OpenDatabase<M>>);

impl<M> fmt::Debug for Redb<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Redb").finish_non_exhaustive()
    }
}

impl<M: StateMachine> Replicated for Redb<M> {
    type Command = M::Command;
    type Reply = M::Reply;
    const HAS_FIXED_BYTES: bool = M::PREDECESSOR.is_some();

    fn required_version(command: &M::Command) -> u32 {
        M::needs(command)
    }
}

impl<M: Queries> Queryable for Redb<M> {
    type Query = M::Query;
    type Answer = M::Answer;

    async fn answer_locally<C: Codec>(
        handle: &Handle<Self, C>,
        query: M::Query,
    ) -> Result<(M::Answer, Index)> {
        handle.answer_in_view(query, Ok).await
    }

    #[cfg(feature = "client")]
    async fn answer_apart<C: Codec>(
        handle: &Handle<Self, C>,
        query: M::Query,
        encode: impl FnOnce(M::Answer) -> Result<Vec<u8>> + Send + 'static,
    ) -> Result<(Vec<u8>, Index)> {
        handle.answer_in_view(query, encode).await
    }
}

/// The [`Store`](crate::Store) of a [`StateMachine`].
pub type Store<M, C = MessagePack> = Durable<Database<Redb<M>, C>>;

/// Opens the database in a directory, or creates both. [`Raft::redb`] does this for you. Use it for
/// the test kit, and with [`Durable::reader`] for the other constructors of [`Raft`].
///
/// # Errors
/// If the database cannot be opened, is open already, or has rows in a table that
/// [`StateMachine::TABLES`] does not list with its types.
pub fn open<M: StateMachine>(directory: impl AsRef<Path>, machine: M) -> Result<Store<M>> {
    open_with_codec(directory, machine)
}

/// Like [`open`], with another codec for commands, replies and queries.
///
/// # Errors
/// As [`open`].
pub fn open_with_codec<M: StateMachine, C: Codec>(
    directory: impl AsRef<Path>,
    machine: M,
) -> Result<Store<M, C>> {
    let directory = directory.as_ref();
    database::create_directory(directory)?;
    let path = database::absolute(directory)
        .join(M::PREDECESSOR.map_or("state.redb", Predecessor::file_name));

    let (shared, writer) =
        backend::open(&path, machine).map_err(|error| match OutOfSpace::find(&*error) {
            Some(_) => Error::fatal(error),
            None => Error::fatal(format!("cannot open the database {}: {error}", path.display())),
        })?;
    database::store(directory, shared, writer)
}

impl<M: StateMachine> Raft<Store<M>> {
    /// Like [`Raft::new`], for a [`StateMachine`] in redb. Opens the database in the subdirectory
    /// `redb` of `Config::data_dir`, and returns the node and the handle for proposals and reads.
    ///
    /// It blocks while redb checks its whole file after a crash.
    ///
    /// # Errors
    /// As [`Raft::new`] and [`open`]. `Config` without a `data_dir`, or with
    /// `Durability::Volatile`.
    pub fn redb<A: ToSocketAddrs>(
        listen: A,
        machine: M,
        logger: Logger,
        config: Config,
    ) -> Result<(Self, Handle<Redb<M>>)> {
        database::node(listen, "redb", |directory| open(directory, machine), logger, config)
    }
}

impl<M: StateMachine, C: Codec> Handle<Redb<M>, C> {
    /// Reads this node's database linearizably: `read` sees every write that was acknowledged
    /// before the call. It runs on a thread that may block, while commands are applied. The file
    /// grows with those commands until it returns.
    ///
    /// # Errors
    /// As [`Mailbox::read_index`](crate::Mailbox::read_index), or the error of `read`. `Invalid` if
    /// `read` panics.
    pub async fn read<R: Send + 'static>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        Ok(self.read_indexed(read).await?.0)
    }

    /// Like `read`, and also returns the log index of the state that `read` saw. Pass it to
    /// [`Handle::changes`] to receive all later commands.
    ///
    /// # Errors
    /// As `read`.
    pub async fn read_indexed<R: Send + 'static>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<R> + Send + 'static,
    ) -> Result<(R, Index)> {
        self.read_view(|_, view| read(&view.tx)).await
    }

    /// Like `read`, without contacting the leader, so the result may be stale.
    ///
    /// # Errors
    /// `ShuttingDown` if the node has stopped, or the error of `read`.
    pub async fn peek<R: Send + 'static>(
        &self,
        read: impl FnOnce(&ReadTransaction) -> Result<R> + Send + 'static,
    ) -> Result<R> {
        Ok(self.peek_view(|_, view| read(&view.tx)).await?.0)
    }
}

/// A value that is too large is so on every replica, and refuses the command. Every other error of
/// redb is fatal.
impl From<::redb::Error> for Error {
    fn from(error: ::redb::Error) -> Self {
        match error {
            ::redb::Error::ValueTooLarge(_) => Self::reject(error),
            _ => Self::fatal(error),
        }
    }
}

impl From<::redb::StorageError> for Error {
    fn from(error: ::redb::StorageError) -> Self {
        ::redb::Error::from(error).into()
    }
}

impl From<::redb::TableError> for Error {
    fn from(error: ::redb::TableError) -> Self {
        ::redb::Error::from(error).into()
    }
}

impl From<::redb::CursorError> for Error {
    fn from(error: ::redb::CursorError) -> Self {
        ::redb::Error::from(error).into()
    }
}
