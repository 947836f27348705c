//! A Store whose state is in a database: what it implements, and how the library uses it.
//!
//! [`DurableStore`] has ordinary functions that may block, because databases do. [`Durable`] makes a
//! [`Store`] of it, and keeps what every such Store needs: the index and the data directory that its state
//! belongs to, in one [`Mark`]. Invariants:
//! - a state is never used beside another data directory than the one that it was written in;
//! - an error of the database never becomes an answer to a command;
//! - after `apply`, `restore` or `sync_through` has failed or panicked, the database is not called again (R3).

use async_trait::async_trait;

use super::stream::{BoxError, Capture, Snapshot};
use super::{Command, Store};
use crate::error::{Error, Result};
use crate::types::{Incarnation, Index};
use crate::zoo::{self, Bug};

/// How far a state in a database is, and which data directory it belongs to.
///
/// The library gives a new one with each change. Write it in the same transaction as the change, and
/// return the last one from [`DurableStore::mark`]. Nothing else needs to be remembered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    directory: Incarnation,
    index: Index,
}

impl Mark {
    /// The length of a mark in bytes.
    pub const SIZE: usize = 24;

    /// The last log index whose effect is in the state.
    pub fn index(self) -> Index {
        self.index
    }

    /// The bytes to store.
    pub fn to_bytes(self) -> [u8; Self::SIZE] {
        let mut bytes = [0; Self::SIZE];
        let (directory, index) = bytes.split_at_mut(16);
        directory.copy_from_slice(&self.directory.to_bytes());
        index.copy_from_slice(&self.index.to_be_bytes());
        bytes
    }

    /// The mark in stored bytes.
    ///
    /// # Errors
    /// If [`Mark::to_bytes`] did not make them.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, BoxError> {
        let parts = bytes.split_at_checked(16).and_then(|(directory, index)| {
            Some((Incarnation::from_slice(directory)?, u64::from_be_bytes(index.try_into().ok()?)))
        });
        let Some((directory, index)) = parts else {
            let found = bytes.len();
            return Err(format!("a mark has {} bytes, not {found}", Self::SIZE).into());
        };
        Ok(Self { directory, index })
    }
}

/// A replicated state machine whose state is in a database on the node's own disk.
///
/// Every function may block: the library calls them on a thread of their own, one at a time. Any error
/// can be returned with `?`, and says that the database failed. The node then stops, and goes on from the
/// last [`Mark`] when it is started again; until then the Store gets no further call. A panic is the same.
///
/// Wrap it in [`Durable`] and give that to [`Raft::new`](crate::Raft::new).
pub trait DurableStore: Send + Sync + 'static {
    /// The mark that was written last. None: the database is empty. Called by [`Durable::new`], and after
    /// [`DurableStore::sync_through`].
    ///
    /// After a crash it may be an older one, if data and mark are of the same moment. So a database may
    /// commit without a sync: the library applies again what is missing.
    ///
    /// # Errors
    /// If the database cannot be read.
    fn mark(&self) -> Result<Option<Mark>, BoxError>;

    /// Applies commands in order, and writes `mark`, in one transaction. Returns an answer for each: bytes
    /// for its proposer, or why the state refuses it. It must be deterministic, as [`Store`] says.
    ///
    /// # Errors
    /// If the database failed. Nothing may have been committed then.
    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError>;

    /// Answers a query. No command is applied meanwhile, so it must be quick.
    ///
    /// # Errors
    /// Go to the caller, and do not stop the node. Return [`Error::rejected`] for a query that makes no
    /// sense.
    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError>;

    /// A view of the present state, without its mark: usually a read transaction. See [`Capture`].
    ///
    /// # Errors
    /// Are logged; it is asked again later.
    fn capture(&self) -> Result<Capture, BoxError>;

    /// Replaces the whole state by that of a snapshot, and writes `mark`, in one atomic step. For a large state,
    /// fill new tables in short transactions, and swap them in with the mark: `examples/jobs` shows how.
    ///
    /// # Errors
    /// Stop this node; the snapshot is restored again on its next start.
    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError>;

    /// Writes `mark`, makes it survive a loss of power together with everything before it, and returns true. Then
    /// the library compacts the log without a copy of the database. The default writes nothing and returns false:
    /// the library takes periodic snapshots.
    ///
    /// If every commit of your database is synced, this is `self.apply(&[], mark).map(|_| true)`. Otherwise
    /// it must sync.
    ///
    /// # Errors
    /// Stop this node.
    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        let _ = mark;
        Ok(false)
    }

    /// Whether this Store remembers the answer to each command with a [`Command::key`]. See
    /// [`Store::remembers_answers`]. `examples/jobs` shows how.
    fn remembers_answers(&self) -> bool {
        false
    }

    /// A file or directory on the disk of the database. See [`Store::disk_path`].
    fn disk_path(&self) -> Option<std::path::PathBuf> {
        None
    }

    /// Refuses malformed bytes before they enter the log. See [`Store::check`].
    ///
    /// # Errors
    /// Go to the caller.
    fn check(command: &[u8]) -> Result<(), BoxError>
    where
        Self: Sized,
    {
        let _ = command;
        Ok(())
    }

    /// Checks that [`DurableStore::restore`] could read this snapshot. See [`Store::check_snapshot`].
    ///
    /// # Errors
    /// A snapshot is discarded, and a backup is refused. The node keeps running.
    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError>
    where
        Self: Sized,
    {
        let _ = snapshot;
        Ok(())
    }
}

/// Makes a [`Store`] of a [`DurableStore`].
#[derive(Debug)]
pub struct Durable<D> {
    store: D,
    /// What [`DurableStore::mark`] said when it was opened.
    found: Option<Mark>,
    /// The data directory of this node.
    directory: Incarnation,
    applied: Index,
    has_failed: bool,
}

impl<D: DurableStore> Durable<D> {
    /// Takes a database that was just opened.
    ///
    /// # Errors
    /// If its mark cannot be read.
    pub fn new(store: D) -> Result<Self> {
        let found = store.mark().map_err(error)?;
        let applied = found.map_or(0, Mark::index);
        Ok(Self { store, found, directory: Incarnation::from_u128(0), applied, has_failed: false })
    }

    fn mark(&self, index: Index) -> Mark {
        Mark { directory: self.directory, index }
    }

    /// Makes a call that changes the database. After an error or a panic, the memory of the Store may not match its
    /// database any more, so it gets no further call.
    fn change<T>(&mut self, call: impl FnOnce(&mut D) -> Result<T, BoxError>) -> Result<T> {
        self.working()?;
        self.has_failed = true;
        let result = call(&mut self.store).map_err(failure)?;
        self.has_failed = false;
        Ok(result)
    }

    fn working(&self) -> Result<&D> {
        match self.has_failed {
            true => Err(Error::fatal("the database has failed before: open it again")),
            false => Ok(&self.store),
        }
    }
}

/// An error of a database. One of the crate's own stays as it is.
fn error(e: BoxError) -> Error {
    match e.downcast::<Error>() {
        Ok(own) => *own,
        Err(other) => Error::Fatal(other),
    }
}

/// The same, where nobody is to take it for an answer.
fn failure(e: BoxError) -> Error {
    match error(e) {
        Error::Rejected(reason) => Error::fatal(reason),
        other => other,
    }
}

#[async_trait]
impl<D: DurableStore> Store for Durable<D> {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let mark = self.mark(batch.last().map_or(self.applied, |last| last.context.index));
        match self.change(|store| store.apply(batch, mark)) {
            Ok(answers) => {
                self.applied = mark.index;
                answers.into_iter().map(|answer| answer.map_err(Error::Rejected)).collect()
            }
            Err(error) => vec![Err(error)],
        }
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.working()?.query(query).map_err(error)
    }

    async fn capture(&self) -> Result<Capture> {
        self.working()?.capture().map_err(failure)
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let mark = self.mark(snapshot.index());
        self.change(|store| store.restore(snapshot, mark))?;
        self.applied = mark.index;
        Ok(())
    }

    fn applied(&self) -> Option<Index> {
        Some(self.applied)
    }

    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        if zoo::has(Bug::StoreUnsynced) {
            return Ok(true);
        }
        let mark = self.mark(index);
        let synced = self.change(|store| store.sync_through(mark))?;
        if synced {
            self.applied = self.change(|store| store.mark())?.map_or(0, Mark::index);
        }
        Ok(synced)
    }

    fn restores_at_any_index(&self) -> bool {
        true
    }

    fn remembers_answers(&self) -> bool {
        self.store.remembers_answers()
    }

    async fn belongs_to(&mut self, directory: Incarnation) -> Result<()> {
        self.directory = directory;
        match self.found {
            Some(found) if found.directory != directory && !zoo::has(Bug::AnyDirectory) => {
                Err(Error::rejected(format!(
                    "the state that the Store holds, up to index {}, was written beside another data \
                     directory ({}, and this is {directory})",
                    found.index, found.directory
                )))
            }
            _ => Ok(()),
        }
    }

    fn disk_path(&self) -> Option<std::path::PathBuf> {
        self.store.disk_path()
    }

    fn blocks(&self) -> bool {
        true
    }

    fn check(message: &[u8]) -> Result<()> {
        D::check(message).map_err(|e| match error(e) {
            Error::Fatal(reason) => Error::Rejected(reason.to_string()),
            other => other,
        })
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        D::check_snapshot(snapshot).map_err(failure)
    }
}
