//! Typed state machines in a database: one layer over [`DurableStore`] for every [`Backend`].
//!
//! [`Database`] is what the node calls. `batch` applies commands, `keys` stores their idempotency
//! keys, and `reads` runs reads beside the writes. With many groups, `budget` closes idle databases,
//! so each use holds a *lease*, which keeps the database open. The *mark* is the position in the
//! log that a database has reached. A *refusal* is an error of a command that every replica gets.
//!
//! Invariants:
//! - The commands of a batch, the replies for their keys and the mark are committed together.
//! - Only a refusal becomes a reply. Any other error, and a command that does not decode, stops the
//!   node, and nothing of its transaction is committed. A lack of space only rolls it back (R58).
//! - What an entry does depends only on the state before it, not on how entries are batched.

mod backend;
mod batch;
mod budget;
mod convert;
mod files;
mod keys;
mod permits;
mod postponed;
mod queue;
mod quiet;
mod reads;
#[cfg(feature = "sqlite")]
mod reserved;

use std::fmt;
use std::marker::PhantomData;
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use slog::Logger;

use super::codec::strict;
use super::codec::{Subject, decode_as};
use super::decode_command;
use super::{Codec, MessagePack, retries, schema};
use crate::base::lock::lock;
use crate::base::protocol::STRICT_FIELDS;
use crate::config::{Config, Durability};
use crate::error::{Error, Result};
use crate::raft::Raft;
use crate::state::typed::Handle;
use crate::storage::vfs::{RealVfs, Vfs, is_full};
use crate::store::Command;
use crate::store::consent::Dropping;
use crate::store::demands::Demands;
use crate::store::digest::{CommandHasher, DigestView, Internals, ReplyDigests};
use crate::store::durable::{Durable, DurableStore, Mark};
use crate::store::journal::Journal;
use crate::store::space::{OutOfSpace, Room};
use crate::store::stream::{BoxError, Capture, Snapshot};
use crate::types::Index;
pub(crate) use backend::{Backend, Readers, Records, Transaction, View, ViewOf, Writer};
use batch::{Progress, Reached};
pub(crate) use budget::Budget;
use budget::{Account, Lease};
pub use convert::OldState;
pub(crate) use convert::convert;
use files::Files;
pub(crate) use keys::hash_record;
pub(crate) use permits::Interrupt;
pub use reads::Reader;
pub(crate) use reads::{Answering, Link};
#[cfg(feature = "sqlite")]
pub(crate) use reserved::propose_reserved;

/// The commands of a backend begin with these bytes. No MessagePack or JSON value does.
pub(crate) const RESERVED: &[u8] = b"\xc1\x00raftline.database:";

/// The reply to a command, or the text of its refusal.
pub(crate) type Outcome = Result<Vec<u8>, String>;

/// Decodes a query, answers it in a view, and encodes the answer.
type AnswerBytes<T> = fn(&<T as Backend>::Readers, &ViewOf<T>, &[u8]) -> Result<Vec<u8>>;

/// Adapts a typed state machine in a database to [`DurableStore`]. The modules `redb` and `sqlite`
/// open one, wrapped in [`Durable`].
#[expect(private_bounds, reason = "only this crate adds databases")]
pub struct Database<T: Backend, C = MessagePack> {
    files: Arc<Files<T>>,
    directory: PathBuf,
    progress: Progress,
    /// None if the commands of one key are not compared by value.
    hasher: Option<CommandHasher>,
    /// `Config::disk_reserve`.
    reserve: OnceLock<u64>,
    /// None until [`Durable::answering_queries`].
    answer: Option<AnswerBytes<T>>,
    /// The commands up to this entry may drop fields (R77).
    consented: AtomicU64,
    codec: PhantomData<C>,
}

/// The path that a database keeps, because the program may change its working directory later.
pub(crate) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Creates the directory of a database and its parents, for their owner only.
pub(crate) fn create_directory(directory: &Path) -> Result<()> {
    RealVfs.create_dir_all(directory).map_err(|error| {
        if is_full(&error) {
            return OutOfSpace::default().into();
        }
        Error::fatal(format!("cannot create the directory {}: {error}", directory.display()))
    })
}

/// Wraps a database that was opened in `directory`.
pub(crate) fn store<T: Backend, C: Codec>(
    directory: &Path,
    readers: T::Readers,
    mut writer: T::Writer,
) -> Result<Durable<Database<T, C>>> {
    let mark = writer.mark(&readers)?;
    let progress = Progress::at::<T>(mark, &mut writer)?;
    let files = Files::new(readers, writer, mark);
    files.pool.report_wake(progress.refused_wake.as_deref());

    Durable::new(Database {
        files,
        directory: absolute(directory),
        progress,
        hasher: T::REFUSES_REUSED_KEYS.then(retries::hasher::<T, C>),
        reserve: OnceLock::new(),
        answer: None,
        consented: AtomicU64::new(0),
        codec: PhantomData,
    })
}

/// Opens a database once the budget has room for it. From then on it may be closed between uses.
#[cfg_attr(not(feature = "groups"), expect(dead_code, reason = "only groups share a budget"))]
pub(crate) fn open_within<T: Backend>(
    budget: Arc<Budget>,
    open: impl FnMut() -> Result<Durable<Database<T>>>,
) -> Result<Durable<Database<T>>> {
    let account = Account::new(budget, T::descriptors);
    let _lease = account.lease(None)?;
    let store = account.budget.retry(None, open)?;
    store.store().files.pool.join(account);
    Ok(store)
}

/// A node and its handle.
pub(crate) type Node<T> = (Raft<Durable<Database<T>>>, Handle<T>);

/// Creates a node whose database is in the subdirectory `name` of its data directory.
pub(crate) fn node<T: Backend>(
    listen: impl ToSocketAddrs,
    name: &str,
    open: impl FnOnce(&Path) -> Result<Durable<Database<T>>>,
    logger: Logger,
    mut config: Config,
) -> Result<Node<T>> {
    let invalid = |field, reason: &str| Error::Config { field, reason: reason.to_owned() };
    if config.durability == Durability::Volatile {
        let reason = "a database outlives a restart, so its log must too: use Durability::Fsync";
        return Err(invalid("durability", reason));
    }
    let Some(directory) = &mut config.data_dir else {
        return Err(invalid("data_dir", "set it, because the database is opened inside it"));
    };

    // The working directory may change even before the start opens the log.
    let written = directory.clone();
    let path = absolute(&directory.join(name));
    *directory = path.parent().unwrap_or(&path).to_owned();
    let store = open(&path)?;
    let reader = store.reader();
    let raft = Raft::new(listen, store, logger, config)?;
    let handle = reader.handle(raft.mailbox());
    handle.mailbox().replica.host.note_path("data_dir", &written);
    Ok((raft, handle))
}

impl<T: Backend, C> fmt::Debug for Database<T, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Database").field("directory", &self.directory).finish_non_exhaustive()
    }
}

impl<T: Backend, C> Drop for Database<T, C> {
    fn drop(&mut self) {
        self.files.shut();
    }
}

/// A view for a snapshot or a comparison, which keeps its database open.
struct Frozen<T: Backend> {
    view: ViewOf<T>,
    _lease: Option<Lease>,
}

impl<T: Backend> Frozen<T> {
    fn of(files: &Files<T>) -> Result<Self> {
        let _lease = files.pool.lease(None)?;
        let view = files.pool.retry(None, || files.with_writer(|writer| writer.freeze()))?;
        Ok(Self { view, _lease })
    }

    /// Use this method in a closure. A closure that names the field `view` would capture only that
    /// field, and the lease would be dropped while the view is still in use.
    fn view(&self) -> &ViewOf<T> {
        &self.view
    }
}

/// Makes a change that leaves the part of the reserve free that `room` asks for. Without `room`, it
/// may use the whole reserve. After an `OutOfSpace`, it gives back the space of the attempt (R58).
/// The caller must hold a lease.
fn write<T: Backend>(
    files: &Files<T>,
    reserve: &OnceLock<u64>,
    room: Option<Room>,
    change: impl FnOnce(&mut T::Writer) -> Result<(), BoxError>,
) -> Result<(), BoxError> {
    let reserve = reserve.get().copied().unwrap_or(0);
    let free = room.map_or(0, |room| kept_free(reserve, room));
    files.with_writer(|writer| {
        writer.keep_free(free, reserve);
        let changed = change(writer);
        if changed.as_ref().is_err_and(|error| OutOfSpace::find(&**error).is_some()) {
            writer.recover()?;
        }
        changed
    })
}

/// The bytes that a write must leave free on the disk: three quarters of `Config::disk_reserve`, or
/// one quarter if the write may use the reserve, as a delete may.
///
/// A leader already refuses commands at the whole reserve. So only a command that writes far more
/// than its own size reaches this limit.
fn kept_free(reserve: u64, room: Room) -> u64 {
    let quarter = reserve / 4;
    if room == Room::Reserve { quarter } else { 3 * quarter }
}

/// Decodes the commands whose fields are checked, before their transaction begins. A command
/// that does not decode is left out, and fails when it is applied.
///
/// # Errors
/// The last command that would drop a field, if it is after the entry `consented`. The consent for
/// that command covers all earlier ones (R77).
fn decode<T: Backend, C: Codec>(
    batch: &[Command<'_>],
    consented: Index,
) -> Result<Vec<Option<T::Command>>, Dropping> {
    let mut last = None;
    let decode = |command: &Command<'_>| {
        let is_checked = command.context.protocol >= STRICT_FIELDS
            && !command.is_no_op
            && !command.handling.is_withheld()
            && !command.data.starts_with(RESERVED);
        let (decoded, dropping) = is_checked.then(|| decode_command::<_, C>(command))?.ok()?;
        last = dropping.or(last.take());
        Some(decoded)
    };
    let decoded = batch.iter().map(decode).collect();
    match last {
        Some(dropping) if dropping.index > consented => Err(dropping),
        _ => Ok(decoded),
    }
}

impl<T: Backend, C: Codec> DurableStore for Database<T, C> {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(*lock(&self.files.mark))
    }

    fn apply(&mut self, batch: &[Command<'_>], mark: Mark) -> Result<Vec<Outcome>, BoxError> {
        // An empty batch only moves the mark. It needs no commit if the database has that mark
        // already, or if the mark is at index 0, before any entry.
        let is_unchanged = *lock(&self.files.mark) == Some(mark) || mark.index() == 0;
        let entry = match batch.first() {
            Some(first) => first.context.index,
            None if !is_unchanged => mark.index(),
            None => {
                // An entry whose commands are all refused must need no space.
                self.progress.begin(None);
                return Ok(Vec::new());
            }
        };
        let mut decoded = decode::<T, C>(batch, self.consented.load(Relaxed))?;
        self.progress.begin(Some(entry));

        let _lease = self.files.pool.lease(None)?;
        let _applying = self.files.pool.begin_apply();
        let had_refused_wake = self.progress.refused_wake.is_some();
        let room = batch.first().map_or(Room::Reserve, |first| first.room);
        let mut reached = Reached::default();
        let applied = write(&self.files, &self.reserve, Some(room), |writer| {
            Ok(self.progress.apply::<T, C>(
                writer,
                batch,
                &mut decoded,
                mark,
                self.hasher,
                &mut reached,
            )?)
        });

        // Even a batch that has failed may have committed its first commands.
        if reached.mark.is_some() {
            *lock(&self.files.mark) = reached.mark;
        }
        if had_refused_wake || self.progress.refused_wake.is_some() {
            self.files.pool.report_wake(self.progress.refused_wake.as_deref());
        }

        // After a lack of space, the node needs the command at fault and the committed outcomes.
        let Err(error) = applied else { return Ok(reached.outcomes) };
        let Some(&OutOfSpace { needed, .. }) = OutOfSpace::find(&*error) else { return Err(error) };
        Err(OutOfSpace { needed, position: reached.position, committed: reached.outcomes }.into())
    }

    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        let refusal = "this state machine is read with typed::Handle::read, not with queries";
        let answer = self.answer.ok_or_else(|| Error::rejected(refusal))?;
        let pool = &self.files.pool;
        let _lease = pool.lease(None)?;
        let view = pool.retry(None, || pool.readers.view())?;
        Ok(answer(&pool.readers, &view, query)?)
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        let frozen = Frozen::of(&self.files)?;
        Ok(Capture::new(move |out| frozen.view().write_snapshot(out)))
    }

    fn digest(&self) -> Result<Option<DigestView>, BoxError> {
        let frozen = Frozen::of(&self.files)?;
        Ok(Some(DigestView::new(move |hasher| frozen.view().digest(hasher))))
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let _lease = self.files.pool.lease(None)?;
        // A restore may open further files, and cannot be repeated.
        if let Some(budget) = self.files.pool.budget() {
            budget.await_descriptors(None)?;
        }

        write(&self.files, &self.reserve, Some(Room::Reserve), |writer| {
            writer.restore(snapshot, mark)
        })?;
        *lock(&self.files.mark) = Some(mark);

        self.progress = self.files.with_writer(|writer| Progress::at::<T>(Some(mark), writer))?;
        self.files.pool.report_wake(self.progress.refused_wake.as_deref());
        Ok(())
    }

    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        let _lease = self.files.pool.lease(None)?;
        write(&self.files, &self.reserve, None, |writer| {
            Ok(writer.begin()?.commit(mark, true)?)
        })?;
        *lock(&self.files.mark) = Some(mark);
        Ok(true)
    }

    fn remembers_answers(&self) -> bool {
        true
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn holds_no_data(&self) -> Result<bool, BoxError> {
        // After an error, the caller takes a snapshot, which reports it.
        Ok(Frozen::of(&self.files).is_ok_and(|frozen| frozen.view().is_new().unwrap_or(false)))
    }

    fn allows_split_entries(&self) -> bool {
        true
    }

    fn disk_path(&self) -> Option<PathBuf> {
        Some(self.directory.clone())
    }

    fn internals(&self) -> Option<&dyn Internals> {
        Some(self)
    }

    fn frees_space(command: &[u8]) -> bool {
        decode_as::<T::Command, C>(Subject::Message, command).is_ok_and(|c| T::frees_space(&c))
    }

    fn check(command: &[u8]) -> Result<(), BoxError> {
        if let Some(payload) = command.strip_prefix(RESERVED) {
            return Ok(T::check_reserved(payload)?);
        }
        let decoded = strict::decode_whole::<T::Command, C>(command);
        decoded.map(drop).map_err(|reason| format!("not a command: {reason}").into())
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError> {
        T::check_snapshot(snapshot)
    }
}

impl<T: Backend, C: Codec> Internals for Database<T, C> {
    fn schema(&self) -> u64 {
        schema::of::<T::Reply>()
    }

    fn reply_digests(&self) -> &ReplyDigests {
        &self.progress.replies
    }

    fn always_took_keys(&self) -> bool {
        // Only the successor of a hand-written Store has fixed bytes.
        !T::HAS_FIXED_BYTES
    }

    fn oldest_key_if_full(&self) -> Option<u64> {
        self.progress.oldest_key_if_full
    }

    fn on_consent(&self, index: Index) {
        self.consented.store(index, Relaxed);
    }

    fn dropped_fields(&self) -> Option<String> {
        None
    }

    fn next_wake(&self) -> Result<Option<SystemTime>> {
        Ok(self.progress.deadline)
    }

    fn journal(&self) -> &Journal {
        &self.progress.journal
    }

    #[cfg(feature = "archive")]
    fn typed_handle(&self, mailbox: &dyn std::any::Any) -> Option<Box<dyn std::any::Any>> {
        Some(Box::new(Reader::of(self).handle(mailbox.downcast_ref().cloned()?)))
    }

    fn set_reserve(&self, bytes: u64) {
        self.files.pool.readers.set_reserve(*self.reserve.get_or_init(|| bytes));
    }

    fn demands(&self) -> Demands {
        let pool = &self.files.pool;
        Demands {
            growth: pool.readers.growth(),
            views: pool.budget().map(|b| b.views.clone()),
            needs_entropy: T::NEEDS_ENTROPY,
        }
    }
}
