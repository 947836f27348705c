//! The writer of a database, whose files a [`Budget`](super::Budget) may close between two uses.
//!
//! `Files` owns the writer and the `Pool` of readers, and closes and reopens them together. The
//! *mark* is the position in the log that the last commit has stored. A *lease* from `budget` keeps
//! the database open. To *trim* is to give back disk space after the writes have paused: see
//! `quiet`.
//!
//! Invariants:
//! - A database that is opened again has the mark with which it was closed, or it is not used.
//! - Once its Store is dropped, a database is never opened again.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use super::budget::Closable;
use super::reads::Pool;
use super::{Backend, Readers, Records, Writer, quiet};
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::store::durable::Mark;
use crate::store::space::OutOfSpace;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    /// Closed by the budget. The next lease opens the database again.
    Closed,
    /// The Store was dropped, so the database stays closed.
    Dropped,
}

pub(super) struct Files<T: Backend> {
    pub(super) pool: Arc<Pool<T::Readers>>,
    /// The mark of the last commit.
    pub(super) mark: Mutex<Option<Mark>>,
    /// Locked before `writer`. Reads need only this lock, so they do not wait for an apply.
    state: Mutex<State>,
    /// None unless the state is `Open`.
    writer: Mutex<Option<T::Writer>>,
    /// Whether the thread of [`quiet`] watches this database.
    is_watched: AtomicBool,
    /// Whether the writer was used since the last pass of that thread.
    was_used: AtomicBool,
}

impl<T: Backend> Files<T> {
    pub(super) fn new(readers: T::Readers, writer: T::Writer, mark: Option<Mark>) -> Arc<Self> {
        let files = Arc::new_cyclic(|files: &std::sync::Weak<Self>| Self {
            pool: Arc::new(Pool::new(readers, files.clone())),
            mark: Mutex::new(mark),
            state: Mutex::new(State::Open),
            writer: Mutex::new(Some(writer)),
            is_watched: false.into(),
            was_used: true.into(),
        });
        // A crash leaves SQLite's WAL behind, so there may be something to trim already.
        if let Some(writer) = &*lock(&files.writer) {
            files.on_used(writer);
        }
        files
    }

    /// Notes a use of the writer, and has [`quiet`] watch the database if it may need a trim.
    fn on_used(&self, writer: &T::Writer) {
        self.was_used.store(true, Relaxed);
        if !self.is_watched.load(Relaxed) && writer.can_trim() {
            self.is_watched.store(quiet::watch(self.pool.files.clone()), Relaxed);
        }
    }

    /// Uses the writer. The caller holds a lease.
    pub(super) fn with_writer<R, E: From<Error>>(
        &self,
        work: impl FnOnce(&mut T::Writer) -> Result<R, E>,
    ) -> Result<R, E> {
        let mut writer = lock(&self.writer);
        let writer = writer.as_mut().ok_or(Error::ShuttingDown)?;
        let result = work(writer);
        self.on_used(writer);
        result
    }

    /// Closes the database for good. Running reads keep their part of it.
    pub(super) fn shut(&self) {
        let mut state = lock(&self.state);
        *state = State::Dropped;
        self.release(lock(&self.writer).take());
    }

    /// The writer goes last, because only it can empty SQLite's WAL.
    fn release(&self, writer: Option<T::Writer>) {
        self.pool.readers.close();
        drop(writer);
    }

    /// Checks that a reopened database can be written, and has the mark with which it was closed.
    fn verify(&self, writer: &mut T::Writer) -> Result<()> {
        // If SQLite cannot open a file for writing, it silently opens it for reading. The lookup of
        // a record begins a write transaction, which then fails. The record itself is not needed.
        writer.begin()?.record(&[])?;

        let found = writer.mark(&self.pool.readers)?;
        let closed = *lock(&self.mark);
        if found == closed {
            return Ok(());
        }

        let [found, closed] = [found, closed].map(|mark| mark.map_or(0, Mark::index));
        Err(Error::fatal(format!(
            "the database was closed at index {closed}, and now holds another state, at index \
             {found}: check its disk, and restart the node"
        )))
    }
}

impl<T: Backend> Closable for Files<T> {
    fn open(&self) -> Result<()> {
        let mut state = lock(&self.state);
        match *state {
            State::Open => return Ok(()),
            State::Dropped => return Err(Error::ShuttingDown),
            State::Closed => {}
        }

        let mut writer =
            T::reopen(&self.pool.readers).map_err(|why| match OutOfSpace::find(&*why) {
                Some(lack) => OutOfSpace::needing(lack.needed).into(),
                None => Error::fatal(format!("cannot open the database again: {why}")),
            })?;
        if let Err(error) = self.verify(&mut writer) {
            self.release(Some(writer));
            return Err(error);
        }

        *state = State::Open;
        // A close on a full disk leaves SQLite's WAL behind, so there may be something to trim.
        self.on_used(lock(&self.writer).insert(writer));
        Ok(())
    }

    fn close(&self) -> bool {
        let mut state = lock(&self.state);
        let mut writer = lock(&self.writer);
        // If `prepare_close` declines, the writer stays in place, and the result is false.
        if let Some(writer) = writer.take_if(|writer| writer.prepare_close()) {
            *state = State::Closed;
            self.release(Some(writer));
        }
        writer.is_none()
    }

    fn trim(&self) -> bool {
        // A database that was used during this pass, or is in use now, is tried in the next pass.
        if self.was_used.swap(false, Relaxed) {
            return true;
        }
        let Ok(mut writer) = self.writer.try_lock() else { return true };

        // The second `can_trim` asks whether this trim has left work for the next pass.
        let has_more = match writer.as_mut() {
            Some(writer) => writer.can_trim() && writer.trim().is_ok() && writer.can_trim(),
            None => false,
        };
        self.is_watched.store(has_more, Relaxed);
        has_more
    }

    fn admit_reads(&self) -> Result<()> {
        // The read that calls this tries again shortly, so it need not wait for a busy writer.
        let Ok(mut writer) = self.writer.try_lock() else { return Ok(()) };
        writer.as_mut().ok_or(Error::ShuttingDown)?.admit_reads()
    }
}
