//! What the layer needs from a database.
//!
//! Besides the user's tables, a backend stores two things for the layer:
//! - the [`Mark`], its position in the log, which is local: it is in no snapshot and in no digest;
//! - *records*, a table from bytes to bytes. They are replicated state like the user's rows.
//!
//! The *layer* is `typed::database`, and a *backend* is `state::sqlite` or `state::redb`, which
//! implement the traits here. A *view* is a read transaction. A *refusal* is an error of a command
//! that every replica gets, and that becomes its reply. An *earlier Store* is a hand-written Store
//! that the state machine replaces: see `redb::Predecessor`.

use std::io::Write;
use std::sync::Arc;
use std::time::SystemTime;

use super::{Interrupt, Link, Outcome};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::state::typed::Replicated;
use crate::store::demands::Growth;
use crate::store::digest::StateHasher;
use crate::store::durable::Mark;
use crate::store::stream::{BoxError, Snapshot};
use crate::store::{Command, Context};

/// The marker type of a database, as in `Handle<Redb<M>>`. A value of it holds a handle's [`Link`].
pub(crate) trait Backend: Replicated + Sized {
    type Readers: Readers;
    type Writer: Writer<Self>;

    /// Whether a known key is refused if it comes with a command of another value.
    const REFUSES_REUSED_KEYS: bool;

    /// Whether commands can draw random numbers that must be unpredictable (R80).
    const NEEDS_ENTROPY: bool = false;

    fn new(link: Link<Self::Readers>) -> Self;

    fn link(&self) -> &Link<Self::Readers>;

    /// Whether the command may use `Config::disk_reserve`, as a delete does.
    fn frees_space(command: &Self::Command) -> bool;

    /// The file descriptors of an open database that has had this many views at once.
    fn descriptors(views: usize) -> usize;

    /// Opens the database again, after [`Readers::close`] and the drop of its writer.
    fn reopen(readers: &Self::Readers) -> Result<Self::Writer, BoxError>;

    /// Reads everything that [`Writer::restore`] would read.
    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError>;

    /// Validates a command from `propose_reserved` before it enters the log.
    fn check_reserved(_payload: &[u8]) -> Result<()> {
        Err(Error::rejected("this database has no reserved commands"))
    }
}

/// The part of an open database that handles share.
pub(crate) trait Readers: Send + Sync + 'static {
    type View: View;

    /// Begins a read transaction on the last commit. It may block.
    fn view(&self) -> Result<Self::View>;

    /// Likewise, for a read of the program, which should end early if it is interrupted. None if
    /// reads must wait for a commit, or for [`Writer::admit_reads`].
    fn view_for(&self, _read: &Interrupt) -> Result<Option<Self::View>> {
        self.view().map(Some)
    }

    /// Releases all files and caches that neither the writer nor a view holds.
    fn close(&self);

    /// Takes `Config::disk_reserve`, before the first write.
    fn set_reserve(&self, _bytes: u64) {}

    /// Set if the file takes disk space in large steps, or after its commits.
    fn growth(&self) -> Option<Arc<Growth>> {
        None
    }

    /// Called with the node of this database whenever a handle is created.
    fn attach(&self, _mailbox: &Mailbox) {}
}

/// A read transaction. Later commits must not change it.
pub(crate) trait View: Send + 'static {
    fn mark(&self) -> Result<Option<Mark>, BoxError>;

    /// Whether the database holds nothing yet. The default suits one that only the library fills.
    fn is_new(&self) -> Result<bool, BoxError> {
        Ok(self.mark()?.is_none())
    }

    /// Passes the view from one read of the program to this one. Returns false if the view must end
    /// instead.
    fn reuse(&mut self, _read: &Interrupt) -> bool {
        true
    }

    /// Writes the user's tables and the records, in bounded memory.
    fn write_snapshot(&self, out: &mut dyn Write) -> Result<(), BoxError>;

    /// Hashes the user's tables, and passes each record to [`hash_record`](super::hash_record).
    fn digest(&self, hasher: &mut StateHasher<'_>) -> Result<(), BoxError>;
}

pub(crate) type ViewOf<T> = <<T as Backend>::Readers as Readers>::View;

/// The part of an open database that one thread uses at a time.
pub(crate) trait Writer<T: Backend>: Send + 'static {
    type Transaction<'a>: Transaction<T>
    where
        Self: 'a;

    /// Begins a write transaction. Dropping it rolls it back.
    fn begin(&mut self) -> Result<Self::Transaction<'_>>;

    /// From now on, a transaction or a restore fails with `OutOfSpace` if it would leave fewer free
    /// bytes on the disk, now or once its pages are in their final place. They are a part of
    /// `reserve`, which is `Config::disk_reserve`. Initially both are 0.
    fn keep_free(&mut self, _bytes: u64, _reserve: u64) {}

    /// Called after an `OutOfSpace`, once its transaction is dropped. Gives back the space that the
    /// attempt has taken. The state must then be that of the last commit.
    fn recover(&mut self) -> Result<()> {
        Ok(())
    }

    /// Asked after a commit has failed. True if it had no effect, and succeeds when the transaction
    /// runs again after [`Writer::recover`].
    fn wants_repeat(&self) -> bool {
        false
    }

    /// The mark of the last commit. A backend overrides this if its first view is costly.
    fn mark(&self, readers: &T::Readers) -> Result<Option<Mark>> {
        Ok(readers.view()?.mark()?)
    }

    /// Begins a read transaction for a snapshot or a comparison, which may stay open for minutes.
    fn freeze(&mut self) -> Result<ViewOf<T>>;

    /// Replaces the user's tables, the records and the mark, atomically, durably and in bounded
    /// memory. Reads may run meanwhile.
    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError>;

    /// Whether [`Writer::trim`] may have something to give back.
    fn can_trim(&self) -> bool {
        false
    }

    /// Gives back disk space, after a second without a write. The error is discarded, so a failed
    /// sync must also fail the next commit.
    fn trim(&mut self) -> Result<()> {
        Ok(())
    }

    /// Called before an idle database is closed. False if dropping it now would lose commits.
    fn prepare_close(&mut self) -> bool {
        true
    }

    /// Does the work for which [`Readers::view_for`] holds reads back, if that is possible by now.
    fn admit_reads(&mut self) -> Result<()> {
        Ok(())
    }
}

/// Access to the records in a write transaction.
pub(crate) trait Records {
    fn record(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>>;

    /// Inserts or replaces a record.
    fn set_record(&mut self, key: &[u8], value: &[u8]) -> Result<()>;

    fn remove_record(&mut self, key: &[u8]) -> Result<()>;

    /// The outcome for this command's key that an earlier Store has left outside of the records.
    fn recall_elsewhere(&mut self, _command: &Command<'_>) -> Result<Option<Outcome>> {
        Ok(None)
    }

    /// Returns true if it has stored the outcome where an earlier Store did.
    fn remember_elsewhere(&mut self, _command: &Command<'_>, _outcome: &Outcome) -> Result<bool> {
        Ok(false)
    }

    /// Whether a known key is refused if it comes with other bytes.
    fn repeats_are_equal(&self) -> bool {
        false
    }
}

/// A write transaction, which holds a batch of commands. Any error but `OutOfSpace` stops the
/// node, unless a method documents otherwise.
pub(crate) trait Transaction<T: Backend>: Records {
    /// Runs the user's `apply`. `Error::Rejected` is a refusal: the backend has undone the changes
    /// of this command or is aborted, and has made sure that the cause was not the disk or another
    /// local fault.
    fn apply(&mut self, command: T::Command, context: &Context) -> Result<T::Reply>;

    /// Asked after a refusal. True if the command could not be undone alone: the layer then drops
    /// this transaction, and applies the batch again with that command refused in advance.
    fn is_aborted(&self) -> bool;

    /// Asked after each call. True if it was refused for a cause that only some replicas have, and
    /// that the backend has repaired since. The layer then repeats the call.
    fn take_repaired(&mut self) -> bool {
        false
    }

    /// Called before the wake and the commands of each entry, with the first of those commands.
    fn begin_entry(&mut self, _first: &Command<'_>) -> Result<()> {
        Ok(())
    }

    /// Asked after each command: whether to commit now, so that the next command gets another
    /// transaction. `is_repeated` is true once this transaction has run the commands of an aborted
    /// transaction again, up to the refusal that aborted it.
    fn should_commit(&self, is_repeated: bool) -> bool;

    /// Fails with `OutOfSpace` if the changes so far could not be committed. After a lack of space,
    /// it is called behind each command and wake, to name the one that does not fit.
    fn check_space(&mut self) -> Result<()> {
        Ok(())
    }

    /// Commits the first commands of a batch, without a sync.
    fn commit_part(self, mark: Mark) -> Result<()>;

    /// Applies a command from `propose_reserved`. A refusal is as for `apply`.
    fn apply_reserved(&mut self, _payload: &[u8], _context: &Context) -> Result<Vec<u8>> {
        Err(Error::fatal("the log holds a command for another kind of database"))
    }

    /// Runs the user's `next_wake`. Called after each entry and each restore, and at the start.
    /// `Error::Rejected` is an error that every replica gets.
    fn next_wake(&mut self) -> Result<Option<SystemTime>>;

    /// Runs the user's `wake`. A refusal is as for `apply`.
    fn wake(&mut self, context: &Context) -> Result<Option<T::Reply>>;

    /// Writes the mark and commits. With `sync`, this commit and all earlier ones are durable on
    /// return. Without it, a crash may undo this commit together with all later ones.
    fn commit(self, mark: Mark, sync: bool) -> Result<()>;
}
