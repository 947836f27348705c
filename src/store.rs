//! The trait that users implement: their state machine.
//!
//! Who calls what, where and in which order:
//! - one task owns the Store. It runs on the runtime that `start`, `lead` or `join` was called in, or on a
//!   thread of its own if [`Store::blocks`] says so;
//! - `apply_batch` (and through it `apply`) and `restore_from` (and `restore`) run alone, in the order of
//!   the log;
//! - `query` runs between applies, concurrently with other queries;
//! - `capture` (and through it `snapshot`) runs between two entries of the log. What it returns is written
//!   to a file while applies go on;
//! - before anything else, `belongs_to` runs. While the log still begins at the founding, a Store without
//!   [`Store::applied`] is then asked for a `capture`: it must be what it was at the founding;
//! - nothing is ever called twice for the same entry within one run. After a restart, entries
//!   above the newest snapshot are applied again, unless [`Store::applied`] says that the Store
//!   holds them already;
//! - after a failure or a panic while it applies, restores or syncs, the Store is not called again in that run. Only
//!   if it cannot restore what it was at the founding is it asked whether it is unchanged.

pub(crate) mod durable;
pub(crate) mod feed;
pub(crate) mod idempotency;
pub(crate) mod stream;

use std::panic::AssertUnwindSafe;
use std::time::{Duration, SystemTime};

use async_trait::async_trait;
use futures::FutureExt;

use crate::error::{Error, Result};
use crate::protocol::NEWEST;
use crate::types::{Incarnation, Index, Term};
use stream::{Capture, Missing, Snapshot};

/// A proposal that a majority has made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed<'a> {
    /// Index of the log entry that it is part of. Several proposals can share one; a batch always
    /// ends with the last proposal of an entry.
    pub index: Index,
    /// The bytes given to `Mailbox::propose`.
    pub data: &'a [u8],
}

/// A command that a majority has made durable, with what the log says about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Command<'a> {
    /// The bytes given to `Mailbox::propose`.
    pub data: &'a [u8],
    /// Its place in the log, and the agreed time.
    pub context: Context,
    /// The key given to [`Mailbox::propose_once`](crate::Mailbox::propose_once). Only a Store that is durable by
    /// itself sees it: see [`Store::remembers_answers`].
    pub key: Option<&'a [u8]>,
}

impl<'a> Command<'a> {
    /// A command for the tests of a Store.
    pub fn new(data: &'a [u8], context: Context) -> Self {
        Self { data, context, key: None }
    }

    /// The same command with a key.
    #[must_use]
    pub fn with_key(self, key: &'a [u8]) -> Self {
        Self { key: Some(key), ..self }
    }
}

/// What every replica knows alike about a command: use it where `apply` must not read a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Context {
    /// Index of the log entry. Several commands can share one; a batch always ends with the last command of
    /// an entry.
    pub index: Index,
    /// The term of the leader that has appended the entry.
    pub term: Term,
    /// The agreed time when the leader appended the entry, in milliseconds: its clock, kept within a quarter of a
    /// second of the time that a quorum of the voters has reached. Only
    /// [`Mailbox::reset_time`](crate::Mailbox::reset_time) sets it back. In a cluster that was founded from a backup,
    /// it begins anew.
    /// `UNIX_EPOCH` as long as a member runs release 0.1.
    pub time: SystemTime,
    /// The protocol version that the entry was written with.
    pub(crate) protocol: u32,
}

impl Context {
    /// A context for the tests of a Store.
    pub fn new(index: Index, time: SystemTime) -> Self {
        Self { index, term: 1, time, protocol: NEWEST }
    }

    pub(crate) fn at(index: Index, term: Term, millis: u64) -> Self {
        let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(millis));
        Self { index, term, time: time.unwrap_or(SystemTime::UNIX_EPOCH), protocol: NEWEST }
    }
}

/// A replicated state machine.
///
/// `apply` must be deterministic: every replica applies the same proposals in the same order and
/// must come to the same state and the same replies.
///
/// Errors are of two kinds. A *rejection* ([`Error::rejected`], or `?` on a `String`, `&str` or
/// `bincode::Error`) is a normal answer to the proposer; the proposal counts as applied. A *fatal*
/// error ([`Error::fatal`], or `?` on a `std::io::Error` or boxed error) says that this replica is
/// broken: the node stops. A panic is the same, contained. A `bincode::Error` that wraps an error of the disk is
/// fatal, too.
///
/// `query` is always needed, and one method of each of these pairs:
///
/// | simple | when you need more |
/// | --- | --- |
/// | [`apply`](Self::apply): one command | [`apply_commands`](Self::apply_commands): many, with index and agreed time |
/// | [`snapshot`](Self::snapshot): all bytes in memory | [`capture`](Self::capture): piece by piece |
/// | [`restore`](Self::restore): all bytes in memory | [`restore_from`](Self::restore_from): piece by piece |
///
/// If your state is in a database, implement [`DurableStore`](crate::DurableStore) instead.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// Applies one command, and returns the reply for its proposer. The call is never cancelled and
    /// has no timeout.
    ///
    /// **Change only the state.** Every replica applies the command, and applies it again when it
    /// replays the log after a restart, but not when it restores a snapshot instead. So a side
    /// effect, such as sending a message, may happen on a node once, many times or never.
    ///
    /// **Do not propose or read through this node's [`Mailbox`](crate::Mailbox).** Such a call
    /// would wait for `apply` to return, so it fails at once with [`Error::Reentrant`]. If `apply`
    /// awaits a task or thread that makes the call, it blocks until the call times out.
    ///
    /// # Errors
    /// A rejection ([`Error::reject`]) goes to the proposer. Any other error stops this node.
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        let _ = message;
        Err(Error::fatal(Missing::APPLY))
    }

    /// Answers a query from the present state. Runs concurrently with other queries; it is
    /// cancelled when `Config::request_timeout` has passed.
    ///
    /// # Errors
    /// Go to the caller of the query.
    async fn query(&self, query: &[u8]) -> Result<Vec<u8>>;

    /// The whole state, as of the last applied proposal. Not called if the Store has
    /// [`Store::capture`].
    ///
    /// # Errors
    /// Are logged; it is asked again later.
    async fn snapshot(&self) -> Result<Vec<u8>> {
        Err(Error::fatal(Missing::CAPTURE))
    }

    /// Replaces the whole state by that of a snapshot. Not called if the Store has
    /// [`Store::restore_from`].
    ///
    /// # Errors
    /// Stop this node; the snapshot is restored again on its next start.
    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        let _ = snapshot;
        Err(Error::fatal(Missing::RESTORE))
    }

    /// A view of the whole state, as of the last applied proposal. It must be quick, because nothing is
    /// applied meanwhile; the library writes the view to a file later, while applies go on. The default
    /// takes the bytes of [`Store::snapshot`].
    ///
    /// # Errors
    /// Are logged; it is asked again later.
    async fn capture(&self) -> Result<Capture> {
        Ok(self.snapshot().await?.into())
    }

    /// Replaces the whole state by that of a snapshot, which is read piece by piece. The default gives all
    /// bytes to [`Store::restore`]. Reading blocks on the disk: see [`Store::blocks`].
    ///
    /// # Errors
    /// Stop this node; the snapshot is restored again on its next start.
    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let bytes = snapshot.read_all().await?;
        self.restore(&bytes).await
    }

    /// Applies many commands, in order, with one reply each. Each [`Context`] tells the index of the entry and
    /// the agreed time. The default calls [`Store::apply_batch`]. The answers may end early only behind a fatal
    /// error.
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let batch: Vec<Committed<'_>> =
            batch.iter().map(|c| Committed { index: c.context.index, data: c.data }).collect();
        self.apply_batch(&batch).await
    }

    /// Applies many proposals, in order, with one reply each. The default calls [`Store::apply`]
    /// for each. The answers may end early only behind a fatal error.
    async fn apply_batch(&mut self, batch: &[Committed<'_>]) -> Vec<Result<Vec<u8>>> {
        let mut replies = Vec::with_capacity(batch.len());
        for proposal in batch {
            let reply = AssertUnwindSafe(self.apply(proposal.data)).catch_unwind().await;
            let reply = reply.unwrap_or_else(|panic| Err(Panicked::error(&*panic)));
            let stop = !matches!(reply, Ok(_) | Err(Error::Rejected(_)));
            replies.push(reply);
            if stop {
                break;
            }
        }
        replies
    }

    /// For a Store that is durable by itself: the index up to which its own disk already holds
    /// the effects; nothing at or below it is applied again. Such a Store must implement
    /// [`Store::apply_batch`] and commit a batch and its last index in one atomic write. While it is
    /// empty, it returns `Some(0)`. Default: None, the state lives in memory and is rebuilt from snapshot and log.
    ///
    /// **A Store that keeps its state on disk must implement this.** Without it every start applies
    /// the log again, on top of what the disk holds. The node puts such a Store back to its beginning
    /// where it can, and warns; `raftline::testing::store_suite` finds the mistake in a test.
    ///
    /// It must be true, and belongs to the data directory beside it: a Store that says more than the
    /// log holds is refused at the start. After a `restore` it is the index that the Store had when
    /// the snapshot was taken, so keep it in the snapshot, too; [`Store::restore_from`] is told the index.
    /// For a backup, see [`Store::restores_at_any_index`].
    fn applied(&self) -> Option<Index> {
        None
    }

    /// For a Store that is durable by itself: makes the present state survive a loss of power, together with
    /// `index` as its [`Store::applied`], and returns true. Then the library compacts the log without a snapshot,
    /// and the Store holds the only copy of this node's state. The default returns false: the library takes
    /// periodic snapshots. No command is applied meanwhile.
    ///
    /// # Errors
    /// Stop this node.
    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        let _ = index;
        Ok(false)
    }

    /// Whether [`Mailbox::restore`](crate::Mailbox::restore) may give this Store a state that was captured at
    /// another index. Default: true if the state lives in memory. A Store that is durable by itself may return true
    /// if it restores in one atomic write, and takes its [`Store::applied`] from [`Snapshot::index`].
    fn restores_at_any_index(&self) -> bool {
        self.applied().is_none()
    }

    /// Whether commands with a key ([`Mailbox::propose_once`](crate::Mailbox::propose_once)) may be proposed.
    ///
    /// If the state lives in memory, the library remembers the answers, and the Store never sees a key. A Store
    /// that is durable by itself remembers them in the transaction that applies the command. It looks the
    /// [`Command::key`] up first. If the key is there, it changes nothing and gives the same answer again. The
    /// answers belong to the state, so snapshots hold them, too. Default: false for such a Store. If your program
    /// learns this while a cluster runs, raise [`Config::program_version`](crate::Config::program_version) with it:
    /// keys are then held back until every member has the new program.
    fn remembers_answers(&self) -> bool {
        self.applied().is_none()
    }

    /// Whether a command has the same bytes each time that a caller repeats it under its key. Default: true, so the
    /// library refuses a used key that comes with other bytes. Return false if one command has several encodings, as
    /// it has with a `HashMap` in it.
    fn repeats_are_equal(&self) -> bool {
        true
    }

    /// Called once at each start, before anything else that changes the Store: this is the data directory
    /// beside it. A durable Store remembers the directory together with [`Store::applied`], because an
    /// index means nothing without its log, and refuses any other.
    ///
    /// # Errors
    /// If the state was written beside another directory. The start is refused then.
    async fn belongs_to(&mut self, directory: Incarnation) -> Result<()> {
        let _ = directory;
        Ok(())
    }

    /// Whether calls of this Store block their thread: on files, on a database, on locks that are held for
    /// long. If true, the library makes all of them on a thread that nothing else needs. If false, the
    /// default, they run on the runtime that the node was started in, and a call that blocks holds up your
    /// own tasks there. [`Store::applied`], [`Store::check`] and this method must never block.
    fn blocks(&self) -> bool {
        false
    }

    /// For a Store that is durable by itself: a file or directory on the disk that it writes to. The node refuses
    /// writes before that disk is full (`Config::disk_reserve`). Called once, at the start. None, the default: the
    /// node watches the disk of its data directory.
    fn disk_path(&self) -> Option<std::path::PathBuf> {
        None
    }

    /// Refuses malformed bytes before they are appended, on the node that proposes them. It runs
    /// in the caller's task and sees the bytes alone: what depends on the state is for
    /// [`Store::apply`] to reject, alike on every replica.
    ///
    /// # Errors
    /// A rejection goes to the caller; nothing is appended.
    fn check(message: &[u8]) -> Result<()>
    where
        Self: Sized,
    {
        let _ = message;
        Ok(())
    }

    /// Checks that [`Store::restore_from`] could read this snapshot, without changing any state. The default accepts
    /// everything.
    ///
    /// The library calls it for each snapshot that this node takes, before the log is compacted behind it, and for a
    /// backup before [`Mailbox::restore`](crate::Mailbox::restore) replaces the state. It runs on a thread that may
    /// block, concurrently with the other methods.
    ///
    /// # Errors
    /// A snapshot is discarded: the log stays, and the node's health shows the error. A backup is refused. A panic
    /// has the same effect.
    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()>
    where
        Self: Sized,
    {
        let _ = snapshot;
        Ok(())
    }
}

/// [`Store::check_snapshot`] for the body of a snapshot file. It may block, and does not panic.
pub(crate) type SnapshotCheck = fn(&mut Snapshot) -> Result<()>;

/// What to do about a command that makes the Store panic or fail.
pub(crate) const SKIP_REMEDY: &str = "Fix the Store and restart. Only if the command itself is the cause, not a disk \
    or another resource, and no replica has applied it: list this index in Config::skip_apply on every node";

/// `apply` has panicked at the command that has this error as its answer.
#[derive(Debug, thiserror::Error)]
#[error("apply panicked: {0}")]
pub(crate) struct Panicked(String);

impl Panicked {
    pub(crate) fn error(panic: &(dyn std::any::Any + Send)) -> Error {
        Error::fatal(Self(panic_text(panic)))
    }
}

/// The message of a panic.
pub(crate) fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    panic
        .downcast_ref::<&str>()
        .map(|s| (*s).to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".to_owned())
}

/// No state machine: [`Raft::election`](crate::Raft::election). It takes no commands and answers no
/// queries; both are refused before anything is appended. A snapshot of it is empty.
#[async_trait]
impl Store for () {
    async fn apply(&mut self, _message: &[u8]) -> Result<Vec<u8>> {
        Err(Error::rejected(NO_STORE))
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Err(Error::rejected(NO_STORE))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _snapshot: &[u8]) -> Result<()> {
        Ok(())
    }

    fn check(_message: &[u8]) -> Result<()> {
        Err(Error::rejected(NO_STORE))
    }
}

const NO_STORE: &str = "this node elects a leader and has no Store for commands and queries; give \
    Raft::new a Store of your own";
