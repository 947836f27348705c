//! The file as redb sees it, which is never full.
//!
//! A change that does not fit waits in memory, in the *backlog*, and so do all later ones, syncs
//! included. The file is then *behind*. redb sees each call succeed, so the code around redb must
//! call [`Deferring::check`] before a commit, and after one that must be durable (R58).
//!
//! The file also records the pages that are written during a transaction, the *attempt*. If that
//! transaction is dropped, they become *garbage*, which can be returned to the disk.
//!
//! A *sparse* file takes disk space when a page is written, and can give it back as a *hole*. Any
//! other file takes its space when it grows. The *reserve* is `Config::disk_reserve`.
//!
//! Invariant: changes reach the disk in their order, so it always holds what a kill could have left.

use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::{Arc, Mutex};

use redb::{BackendError, StorageBackend};

use super::backlog::{Backlog, Change};
use super::pages::{PAGE, Pages};
use crate::base::lock::lock;
use crate::runtime::driver::resources::free_space;
use crate::state::redb::shrinking::{Result, Shrinking};
use crate::storage::vfs::is_full;
use crate::store::demands::Growth;
use crate::store::space::OutOfSpace;

/// The disk is measured again after this many bytes, because others write to it too.
const MEASURE_BYTES: u64 = 1 << 20;

/// The file of a database, which defers the changes that do not fit. Clones share the file.
#[derive(Clone, Debug)]
pub(in crate::state::redb) struct Deferring(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    disk: Shrinking,
    directory: PathBuf,
    /// Whether there is a backlog. Reads take no lock without one.
    is_behind: AtomicBool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    backlog: Backlog,
    room: Room,
    /// The pages written during the current transaction. Some may be those of earlier commits.
    attempt: Option<Pages>,
    /// The pages of failed transactions, unless they were written again since.
    garbage: Pages,
    /// An error in writing the backlog, which redb has not seen. It is final, because a sync that
    /// has failed must not be repeated.
    failure: Option<String>,
}

/// The disk space that the file may take since the last [`Deferring::catch_up`], in bytes.
#[derive(Debug, Default)]
struct Room {
    /// What must stay free on the disk. With 0, only an error of the disk defers a change.
    keep_free: u64,
    /// The free space when the batch or the restore began.
    free: Option<u64>,
    /// What the file occupied then.
    occupied: u64,
    /// What may be written before the next measurement.
    allowance: u64,
}

impl Shared {
    /// The disk space that the file has taken since `room` was measured.
    fn taken(&self, room: &Room) -> u64 {
        self.disk.occupied().saturating_sub(room.occupied)
    }

    /// What the file may still take, in bytes. It goes by the lower of two values: the free space
    /// that the disk reports now, and the earlier measurement less what the file has taken since.
    /// If neither is known, there is no limit.
    fn spare(&self, room: &Room) -> u64 {
        let expected = room.free.map(|free| free.saturating_sub(self.taken(room)));
        let free = expected.into_iter().chain(free_space(&self.directory)).min();
        free.unwrap_or(u64::MAX).saturating_sub(room.keep_free)
    }

    /// Makes a change that takes at most this many bytes. Returns false if it does not fit.
    fn try_change(
        &self,
        room: &mut Room,
        bytes: u64,
        change: impl Fn() -> Result<()>,
    ) -> Result<bool> {
        // Once the allowance is used up, the disk is measured, and the new allowance covers this
        // change and at most `MEASURE_BYTES` more.
        if room.keep_free > 0 && room.allowance < bytes {
            room.allowance = self.spare(room).min(bytes + MEASURE_BYTES);
            if room.allowance < bytes {
                return Ok(false);
            }
        }

        room.allowance = room.allowance.saturating_sub(bytes);
        match change() {
            Err(BackendError::Io(error)) if is_full(&error) => Ok(false),
            result => result.map(|()| true),
        }
    }

    fn try_write(&self, room: &mut Room, offset: u64, data: &[u8]) -> Result<bool> {
        // A file that is not sparse took its space when it grew.
        let bytes = if self.disk.growth().is_some() { 0 } else { data.len() as u64 };
        self.try_change(room, bytes, || self.disk.write(offset, data))
    }

    fn try_resize(&self, room: &mut Room, len: u64) -> Result<bool> {
        self.try_change(room, self.cost_of_length(len), || self.disk.set_len(len))
    }

    /// The disk space that it takes to grow to `len`. A sparse file grows without any.
    fn cost_of_length(&self, len: u64) -> u64 {
        self.disk.growth().map_or(0, |_| len.saturating_sub(self.disk.occupied()))
    }

    /// Writes the backlog in its order, up to the first change that does not fit.
    fn catch_up(&self, State { backlog, room, .. }: &mut State) -> Result<()> {
        while let Some(change) = backlog.0.front_mut() {
            match change {
                Change::Write(pages) => {
                    // In descending order, so that the header, page 0, goes last.
                    while let Some(page) = pages.last_entry() {
                        if !self.try_write(room, page.key() * PAGE, page.get())? {
                            return Ok(());
                        }
                        page.remove();
                    }
                }
                Change::Resize(len) => {
                    if !self.try_resize(room, *len)? {
                        return Ok(());
                    }
                }
                Change::Sync => self.disk.sync_data()?,
            }
            backlog.0.pop_front();
        }

        self.is_behind.store(false, SeqCst);
        Ok(())
    }
}

impl Deferring {
    pub(in crate::state::redb) fn new(disk: Shrinking, path: &Path) -> Self {
        let directory = path.parent().unwrap_or(path).to_owned();
        Self(Arc::new(Shared { disk, directory, is_behind: false.into(), state: Mutex::default() }))
    }

    /// Whether changes wait in memory. Free space alone does not end that: only
    /// [`Deferring::catch_up`] writes the backlog, between two transactions.
    pub(in crate::state::redb) fn is_behind(&self) -> bool {
        self.0.is_behind.load(SeqCst)
    }

    /// Fails if the file is behind. Call it before a change of a table and before a commit. After a
    /// commit with a sync, only its success shows that the commit is durable.
    pub(in crate::state::redb) fn check(&self) -> Result<(), OutOfSpace> {
        if self.is_behind() { Err(self.lack(0)) } else { Ok(()) }
    }

    /// The error for a transaction that has `more` bytes to write. It names the free space that
    /// the transaction needs: what must stay free, what it has written, the backlog, and `more`.
    pub(super) fn lack(&self, more: u64) -> OutOfSpace {
        let State { backlog, room, .. } = &*lock(&self.0.state);
        // Of the queued sets of pages only the largest counts, so the result is a lower bound.
        let pages = backlog.writes().map(|pages| pages.len() as u64).max().unwrap_or(0);
        let waiting = match self.growth() {
            Some(_) => self.0.cost_of_length(backlog.lengths().max().unwrap_or(0)),
            None => pages * PAGE,
        };
        OutOfSpace::needing(room.keep_free.saturating_add(self.0.taken(room) + waiting + more))
    }

    /// Sets the bytes to keep free, and writes as much of the backlog as fits. Returns the space
    /// that is free beside the next growth of the file. No transaction may be open.
    pub(super) fn catch_up(&self, keep_free: u64) -> Result<u64> {
        let state = &mut *lock(&self.0.state);
        let free = free_space(&self.0.directory);
        state.room = Room { keep_free, free, occupied: self.occupied(), allowance: 0 };

        if state.failure.is_none() {
            state.failure = self.0.catch_up(state).err().map(|error| error.to_string());
        }
        if let Some(failure) = &state.failure {
            return Err(io::Error::other(failure.clone()).into());
        }

        let next_growth = self.growth().map_or(0, |growth| growth.next.load(Relaxed));
        Ok(free.unwrap_or(u64::MAX).saturating_sub(next_growth))
    }

    /// The bytes that the file may still take.
    pub(super) fn spare(&self) -> u64 {
        self.0.spare(&lock(&self.0.state).room)
    }

    /// The free bytes above the reserve.
    pub(super) fn headroom(&self) -> u64 {
        free_space(&self.0.directory).map_or(u64::MAX, |free| self.0.disk.headroom(free))
    }

    /// The disk space of the file, in bytes.
    pub(super) fn occupied(&self) -> u64 {
        self.0.disk.occupied()
    }

    /// None if the file is sparse. Otherwise it takes its space when it grows, and gets no holes.
    pub(super) fn growth(&self) -> Option<&Growth> {
        self.0.disk.growth()
    }

    /// Starts to record the pages that are written. Call it before each write transaction.
    ///
    /// While the file is behind, nothing is recorded, because redb may then reuse pages that the
    /// state on the disk still needs.
    pub(in crate::state::redb) fn begin_attempt(&self) {
        lock(&self.0.state).attempt = (!self.is_behind()).then(Pages::default);
    }

    /// Ends the recording. Call it before each commit, so that committed pages never become garbage.
    pub(in crate::state::redb) fn keep_attempt(&self) {
        lock(&self.0.state).attempt = None;
    }

    /// Turns the pages of the attempt into garbage, except for the header. Returns false if the
    /// attempt has written nothing.
    pub(super) fn fail_attempt(&self) -> bool {
        let mut state = lock(&self.0.state);
        let attempt = state.attempt.take().unwrap_or_default();
        state.garbage.insert(attempt.iter().filter(|page| *page > 0));
        attempt.count() > 0
    }

    pub(super) fn has_garbage(&self) -> bool {
        lock(&self.0.state).garbage.count() > 0
    }

    pub(super) fn exclude_from_garbage(&self, used: &Pages) {
        lock(&self.0.state).garbage.remove(used.iter());
    }

    /// Drops the garbage from the backlog, and returns its space to the disk. The caller must have
    /// excluded the pages that are in use, with [`Deferring::exclude_from_garbage`].
    pub(super) fn release_garbage(&self) {
        let mut state = lock(&self.0.state);
        let garbage = std::mem::take(&mut state.garbage);
        state.backlog.discard(&garbage);
        self.release(garbage.iter());
    }

    /// Releases the disk space of all pages but the header and `used`. The file must not be
    /// behind, and no read may need another page.
    pub(super) fn keep_only(&self, used: &Pages) -> Result<()> {
        let len = self.len()?;
        self.release((1..len / PAGE).filter(|page| !used.contains(*page)));

        // The 1 is the header, which `used` lacks.
        let kept_bytes = (used.count() + 1) * PAGE;
        self.0.disk.on_swept(len.saturating_sub(kept_bytes))
    }

    /// Makes one hole for each run of consecutive pages.
    fn release(&self, ascending: impl Iterator<Item = u64>) {
        let mut pages = ascending.peekable();
        while let Some(first) = pages.next() {
            let mut end = first + 1;
            while pages.next_if_eq(&end).is_some() {
                end += 1;
            }
            self.0.disk.release(first * PAGE, (end - first) * PAGE);
        }
    }
}

impl StorageBackend for Deferring {
    fn len(&self) -> Result<u64> {
        lock(&self.0.state).backlog.len(&self.0.disk)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<()> {
        if !self.is_behind() {
            return self.0.disk.read(offset, out);
        }
        lock(&self.0.state).backlog.read(&self.0.disk, offset, out)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<()> {
        let mut state = lock(&self.0.state);
        state.garbage.remove(Pages::covering(offset, data.len()));
        if let Some(attempt) = &mut state.attempt {
            attempt.insert(Pages::covering(offset, data.len()));
        }

        if self.is_behind() || !self.0.try_write(&mut state.room, offset, data)? {
            self.0.is_behind.store(true, SeqCst);
            state.backlog.write(&self.0.disk, offset, data)?;
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<()> {
        let mut state = lock(&self.0.state);
        if self.is_behind() || !self.0.try_resize(&mut state.room, len)? {
            self.0.is_behind.store(true, SeqCst);
            state.backlog.resize(&self.0.disk, len)?;
        }
        Ok(())
    }

    /// While the file is behind, this only queues the sync, and **returns `Ok` although nothing is
    /// durable**. An error would make redb fail all reads and lose its unsynced commits (R58).
    ///
    /// So call [`Deferring::check`] after a commit before you treat that commit as durable, as
    /// `Batch::sync_mark` and `Writer::swap_in` do. `Smooth::sync` counts it as unsynced.
    fn sync_data(&self) -> Result<()> {
        if !self.is_behind() {
            return self.0.disk.sync_data();
        }
        lock(&self.0.state).backlog.0.push_back(Change::Sync);
        Ok(())
    }

    /// The backlog is lost, as in a kill.
    fn close(&self) -> Result<()> {
        self.0.disk.keep_length_unless_regrown(free_space(&self.0.directory));
        self.0.disk.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool> {
        self.0.disk.try_lock_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<()> {
        self.0.disk.unlock_range(start, end)
    }
}
