//! Stores that keep their state in a database.
//!
//! [`DurableStore`] has synchronous methods, because databases block. [`Durable`] adapts it to
//! [`Store`], and tracks the applied index and the data directory in one [`Mark`]. Invariants:
//! - A state is only used with the data directory that it was written with.
//! - A database error never becomes the reply to a command.
//! - After `apply`, `restore` or `sync_through` has failed or panicked, the database is not called
//!   again (R3), unless it has only lacked space (R58).
//! - A state that holds only a part of an entry has a mark that says so. It is never captured or
//!   compared, and its commands are not applied again (R35).

mod mark;

use std::panic::{AssertUnwindSafe, catch_unwind};

use async_trait::async_trait;

use super::consent::{self, Dropping};
use super::digest::{DigestView, Internals};
use super::skipping::{is_fatal, only_reply};
use super::space::OutOfSpace;
use super::stream::{BoxError, Capture, Snapshot};
use super::{Command, Context, Store, progress};
use crate::base::protocol::SKIPS_BY_COMMAND;
use crate::base::zoo::{self, Bug};
use crate::error::{Error, Result};
use crate::types::{Incarnation, Index};
pub use mark::Mark;
pub(crate) use mark::Marks;

/// The remedy for a failure in the middle of an entry that `Config::skip_apply` can only skip
/// whole.
const NO_SKIP: &str = "Fix the Store and restart. Do not skip this entry: with its protocol version \
    it is skipped whole, and its first commands are committed";

/// A replicated state machine whose state is in a database on the node's own disk.
///
/// Every method but `check` may block: the library calls them one at a time on a dedicated thread.
/// Any error can be returned with `?`, and means that the database has failed. After an error or a
/// panic, the node stops without calling the Store again, and its next start resumes from the last
/// [`Mark`]. The exception is [`OutOfSpace`], after which the node waits.
///
/// Wrap it in [`Durable`] and pass that to [`Raft::new`](crate::Raft::new). For SQLite and redb, the
/// modules `sqlite` and `redb` implement all of this.
///
#[doc = include_str!("example.md")]
pub trait DurableStore: Send + Sync + 'static {
    /// Returns the last mark written, or `None` if the database is empty. Called by
    /// [`Durable::new`], and after [`DurableStore::sync_through`].
    ///
    /// After a crash it may be an older mark, as long as it matches the data. So a database may
    /// commit without a sync: the library replays the missing entries.
    ///
    /// # Errors
    /// If the database cannot be read.
    fn mark(&self) -> Result<Option<Mark>, BoxError>;

    /// Applies the commands in order and writes `mark`, in one transaction. Returns a reply or a
    /// rejection for each command. As with [`Store::apply`], it must be deterministic, have no side
    /// effects outside the database, and not call the `Mailbox` of its node.
    ///
    /// `mark` stands for the whole batch, which may be empty. If your code commits each command by
    /// itself, implement [`DurableStore::commits_each_command`].
    ///
    /// # Errors
    /// If the database has failed. The transaction must not have been committed.
    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError>;

    /// Answers a query. No command is applied meanwhile, so it must be quick.
    ///
    /// # Errors
    /// An error is returned to the caller, and does not stop the node. Use [`Error::reject`] for an
    /// invalid query.
    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError>;

    /// Returns a frozen view of the current state, without its mark: usually a read transaction.
    /// See [`Capture`].
    ///
    /// # Errors
    /// An error is logged, and the snapshot is retried later.
    fn capture(&self) -> Result<Capture, BoxError>;

    /// Replaces the whole state with a snapshot and writes `mark`, atomically. For a large state,
    /// fill new tables in short transactions, then swap them in together with the mark.
    ///
    /// # Errors
    /// An error stops this node. The next start restores the snapshot again.
    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError>;

    /// Writes `mark`, syncs it and all earlier commits to disk, and returns true. The library then
    /// compacts the log without a snapshot. The default writes nothing and returns false, and the
    /// library takes periodic snapshots.
    ///
    /// If every commit of your database is synced, this is `self.apply(&[], mark).map(|_| true)`.
    /// Otherwise it must sync.
    ///
    /// # Errors
    /// An error stops this node.
    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        let _ = mark;
        Ok(false)
    }

    /// Whether this Store keeps the reply to each command with an idempotency key
    /// ([`Command::key`]). See [`Store::remembers_answers`].
    #[doc(alias = "idempotency")]
    fn remembers_answers(&self) -> bool {
        false
    }

    /// Returns a frozen view of the current state, without its mark, for a comparison with the
    /// other replicas. See [`Store::digest`]. If the snapshot lists the rows in the order of their
    /// keys, this is `Ok(Some(self.capture()?.into()))`.
    ///
    /// # Errors
    /// An error leaves this node out of the comparison, and shows in its health.
    fn digest(&self) -> Result<Option<DigestView>, BoxError> {
        Ok(None)
    }

    /// Whether the database is known to be empty, so that the state of the cluster may replace it
    /// **without a backup**. Check every table that a snapshot would hold: a database without a
    /// mark may have the rows of another program. See [`Store::holds_no_data`].
    ///
    /// # Errors
    /// An error or a panic counts as false.
    #[doc(alias = "is_empty")]
    fn holds_no_data(&self) -> Result<bool, BoxError> {
        Ok(false)
    }

    /// Whether every replica gives the same reply to a command, byte for byte. See
    /// [`Store::replies_are_comparable`].
    fn replies_are_comparable(&self) -> bool {
        false
    }

    /// Whether the commands of one entry may come in separate calls of [`DurableStore::apply`]. It
    /// lets the library name and skip a single failing command: see
    /// [`Store::allows_split_entries`].
    fn allows_split_entries(&self) -> bool {
        false
    }

    /// Whether [`DurableStore::apply`] gets at most one command in each call, with a mark of its
    /// own. Return true if your code has a transaction for each command, and write the mark in that
    /// transaction, also for a rejection or a repeated key. After a crash, the node resumes with
    /// the next command, even inside a log entry. It implies
    /// [`DurableStore::allows_split_entries`].
    ///
    /// Store all of [`Mark::to_bytes`] each time: successive marks can have the same
    /// [`Mark::index`]. Pass the [`Durable`] to the node without a further wrapper.
    fn commits_each_command(&self) -> bool {
        false
    }

    /// A file or directory on the disk of the database. See [`Store::disk_path`].
    fn disk_path(&self) -> Option<std::path::PathBuf> {
        None
    }

    /// Only the library's own adapters implement this.
    #[doc(hidden)]
    fn internals(&self) -> Option<&dyn Internals> {
        None
    }

    /// Whether this command frees space, as a delete does. It may then use `Config::disk_reserve`
    /// when other commands get [`Error::DiskFull`]. It must not block.
    fn frees_space(command: &[u8]) -> bool
    where
        Self: Sized,
    {
        let _ = command;
        false
    }

    /// Validates a command before it enters the log. It must not block. See [`Store::check`].
    ///
    /// # Errors
    /// The error is returned to the caller.
    fn check(command: &[u8]) -> Result<(), BoxError>
    where
        Self: Sized,
    {
        let _ = command;
        Ok(())
    }

    /// Checks that [`DurableStore::restore`] could read this snapshot. See
    /// [`Store::check_snapshot`].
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

/// Adapts a [`DurableStore`] to [`Store`].
#[derive(Debug)]
pub struct Durable<D> {
    store: D,
    marks: Marks,
    has_failed: bool,
}

impl<D: DurableStore> Durable<D> {
    /// Wraps a newly opened database.
    ///
    /// # Errors
    /// If its mark cannot be read.
    pub fn new(store: D) -> Result<Self> {
        let marks = Marks::new(store.mark().map_err(error)?);
        Ok(Self { store, marks, has_failed: false })
    }

    #[cfg(any(feature = "redb", feature = "sqlite"))]
    pub(crate) fn store(&self) -> &D {
        &self.store
    }

    #[cfg(any(feature = "redb", feature = "sqlite"))]
    pub(crate) fn store_mut(&mut self) -> &mut D {
        &mut self.store
    }

    /// Runs a call that changes the database. After an error or a panic, the Store's in-memory
    /// state may not match its database any more, so all later calls fail without reaching it.
    fn change<T>(&mut self, call: impl FnOnce(&mut D) -> Result<T, BoxError>) -> Result<T> {
        self.working()?;
        // The flag is set before the call, so that it stays set after a panic.
        self.has_failed = true;
        let result = call(&mut self.store).map_err(failure);
        let is_clean =
            |error: &Error| OutOfSpace::find(error).is_some() || Dropping::find(error).is_some();
        self.has_failed = result.as_ref().is_err_and(|error| !is_clean(error));
        result
    }

    /// Applies the batch in one call of the database. A failure is returned as the last reply.
    fn commit(&mut self, batch: &[Command<'_>], mark: Mark) -> Vec<Result<Vec<u8>>> {
        match self.change(|store| store.apply(batch, mark)) {
            Ok(answers) => {
                self.marks.on_written(mark);
                answers.into_iter().map(|answer| answer.map_err(Error::Rejected)).collect()
            }
            Err(error) => match OutOfSpace::find(&error).cloned() {
                Some(lack) => self.replies_before(lack, batch),
                None => vec![Err(error)],
            },
        }
    }

    /// The replies to the commands that were committed before the space ran out, and then the error.
    fn replies_before(
        &mut self,
        mut lack: OutOfSpace,
        batch: &[Command<'_>],
    ) -> Vec<Result<Vec<u8>>> {
        let committed = std::mem::take(&mut lack.committed);
        // The database has committed a part of the batch with a mark of its own, so read that mark.
        if !committed.is_empty() {
            match self.change(|store| store.mark()) {
                Ok(Some(mark)) => self.marks.on_written(mark),
                Ok(None) => {}
                Err(error) => return vec![Err(error)],
            }
        }

        // If the batch has only one command, that must be the command which did not fit.
        if let [lone] = batch {
            lack.position.get_or_insert(lone.context.offset);
        }
        let replies = committed.into_iter().map(|outcome| outcome.map_err(Error::Rejected));
        replies.chain([Err(lack.into())]).collect()
    }

    /// Commits the commands one at a time, until one fails. `end` is the mark of the whole batch.
    fn commit_each(&mut self, batch: &[Command<'_>], end: Mark) -> Vec<Result<Vec<u8>>> {
        let mut replies = Vec::with_capacity(batch.len());
        for (at, command) in batch.iter().enumerate() {
            progress::begin_command();
            let next = batch.get(at + 1);
            let mark = next.map_or(end, |next| end.between(&command.context, &next.context));

            // The earlier commands are committed, so a panic must not discard their replies.
            let given = catch_unwind(AssertUnwindSafe(|| self.commit(&[*command], mark)));

            // An old entry can only be skipped whole, which is wrong once a part is committed
            // (R35).
            let Context { index, protocol, .. } = command.context;
            let forbids_skip = protocol < SKIPS_BY_COMMAND && self.marks.commands > 0;
            replies.push(only_reply(given).map_err(|error| match error {
                Error::Fatal(reason) if forbids_skip && !reason.is::<OutOfSpace>() => {
                    Error::StoreFailed { index, reason: reason.to_string(), remedy: NO_SKIP }
                }
                other => other,
            }));
            if replies.last().is_some_and(is_fatal) {
                break;
            }
        }
        replies
    }

    /// Returns the database, unless an earlier change has failed.
    fn working(&self) -> Result<&D> {
        if self.has_failed {
            return Err(Error::fatal("the database failed earlier: reopen it"));
        }
        Ok(&self.store)
    }
}

/// The error of a read while the database holds a part of an entry.
pub(crate) fn partly_applied() -> Error {
    let reason = "the database holds only a part of an entry: retry when this node has applied the \
        rest, or read through another node";
    Error::not_ready(reason)
}

/// Converts a database error to a fatal one, but keeps an [`Error`] of this crate unchanged.
pub(crate) fn error(e: BoxError) -> Error {
    match e.downcast::<Error>() {
        Ok(own) => *own,
        Err(other) => Error::Fatal(other),
    }
}

/// Like [`error`], but also makes a rejection fatal, so that it cannot be mistaken for a reply.
pub(crate) fn failure(e: BoxError) -> Error {
    match error(e) {
        Error::Rejected(reason) => Error::fatal(reason),
        other => other,
    }
}

/// Converts an error of `check`, which is a rejection unless it is an [`Error`] of another kind.
pub(crate) fn refusal(e: BoxError) -> Error {
    match error(e) {
        Error::Fatal(reason) => Error::Rejected(reason.to_string()),
        other => other,
    }
}

#[async_trait]
impl<D: DurableStore> Store for Durable<D> {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let mark = match self.marks.after(batch) {
            Ok(mark) => mark,
            Err(error) => return vec![Err(error)],
        };
        if !batch.is_empty() && self.store.commits_each_command() {
            return self.commit_each(batch, mark);
        }

        // A transaction cannot wait for consent, so a typed database refuses to begin one.
        let replies = self.commit(batch, mark);
        let refusal = replies.first().and_then(|reply| reply.as_ref().err());
        let Some(dropping) = refusal.and_then(Dropping::find).cloned() else { return replies };
        let index = dropping.index;
        if let Err(error) = consent::ask(dropping).await {
            return vec![Err(error)];
        }
        if let Some(typed) = self.store.internals() {
            typed.on_consent(index);
        }
        self.commit(batch, mark)
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.marks.check_readable()?;
        self.working()?.query(query).map_err(error)
    }

    async fn capture(&self) -> Result<Capture> {
        self.marks.check_whole()?;
        self.working()?.capture().map_err(failure)
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        if self.marks.commands > 0 {
            return Ok(None);
        }
        self.working()?.digest().map_err(failure)
    }

    fn replies_are_comparable(&self) -> bool {
        self.store.replies_are_comparable()
    }

    async fn holds_no_data(&self) -> Result<bool> {
        self.working()?.holds_no_data().map_err(failure)
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let mark = self.marks.of_snapshot(snapshot);
        self.change(|store| store.restore(snapshot, mark))?;
        self.marks.on_written(mark);
        Ok(())
    }

    fn applied(&self) -> Option<Index> {
        Some(self.marks.applied)
    }

    fn allows_split_entries(&self) -> bool {
        self.store.allows_split_entries() || self.store.commits_each_command()
    }

    fn internals(&self) -> Option<&dyn Internals> {
        self.store.internals()
    }

    fn applied_commands(&self) -> Option<u32> {
        Some(self.marks.commands)
    }

    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        if zoo::has(Bug::StoreUnsynced) {
            return Ok(true);
        }

        self.marks.check_reaches(index)?;
        let mark = self.marks.through(index);
        let synced = self.change(|store| store.sync_through(mark))?;
        if synced {
            self.marks.applied = self.change(|store| store.mark())?.map_or(0, Mark::index);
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
        self.marks.belongs_to(directory)
    }

    fn disk_path(&self) -> Option<std::path::PathBuf> {
        self.store.disk_path()
    }

    fn blocks(&self) -> bool {
        true
    }

    fn frees_space(&self) -> fn(&[u8]) -> bool {
        D::frees_space
    }

    fn check(message: &[u8]) -> Result<()> {
        D::check(message).map_err(refusal)
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        D::check_snapshot(snapshot).map_err(failure)
    }
}
