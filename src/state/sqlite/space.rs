//! Counts what the writer of a database takes from its disk, and refuses the write that takes too
//! much (R58). The VFS of its connections reports each write here.
//!
//! A commit only appends to the WAL. The database file grows later, at a checkpoint, and *owes*
//! that growth until then. The *room* is the free space less what all databases of the node owe.
//!
//! The *VFS* is the file layer in `native`. The *WAL* is SQLite's write-ahead log. It consists of
//! *frames*, each a header and a page, and a *commit frame* ends a transaction. The *reserve* is
//! `Config::disk_reserve`. An *attempt* is one transaction, or one step of *housekeeping*, which
//! empties the WAL or shrinks the file. The writer takes these steps:
//! 1. `Space::begin` starts an attempt.
//! 2. `Space::on_write` refuses a write that does not fit, and records the lack.
//! 3. `Space::check` turns that record into `OutOfSpace`, or `Space::commit` ends the attempt.
//! 4. After a rollback, `Space::discard` cuts the frames of the attempt off the WAL.
//!
//! For example, 100 MiB are free, 60 MiB must stay free, and 10 MiB are owed. A transaction that
//! adds 20 MiB of new pages takes 20 MiB in the WAL, and would owe 20 MiB more. That leaves 50 MiB,
//! so it is refused.
//!
//! Invariants:
//! - A commit leaves room for the checkpoints of all databases of its node.
//! - After a lack of space the attempt fails, whatever SQLite or the program do with the error.
//! - `OutOfSpace` is reported only for a transaction that no recovery of the WAL can find.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rusqlite::{Connection, ffi};

use super::descriptors::Descriptors;
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::runtime::driver::resources::free_space;
use crate::store::demands::Growth;
use crate::store::space::OutOfSpace;

pub(super) const PAGE: u64 = 4096;
/// SQLite writes this many bytes of the WAL by themselves, before each page.
const FRAME_HEADER: usize = 24;
/// Others write to the disk too, so it is measured again after this many bytes.
const MEASURE_EVERY: u64 = 128 << 10;
/// What a commit adds to the WAL besides the pages of its commands, with a margin.
const COMMIT: u64 = 8 * PAGE;
/// A WAL of up to this size is not worth the syncs of emptying it.
const SMALL_WAL: u64 = 256 << 10;
/// The disk is *tight*, so that free pages are given back, while the room is less than this plus
/// three times the reserve.
const TIGHT: u64 = 16 << 20;

/// What SQLite uses a file for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// Also the index of the WAL, and the journal of a new database.
    Database,
    Wal,
    Temporary {
        length: u64,
    },
}

/// The account of one database. It outlives the connections.
pub(super) struct Space {
    path: PathBuf,
    pub(super) growth: Arc<Growth>,
    pub(super) descriptors: Descriptors,
    state: Mutex<State>,
}

/// All sizes are in bytes.
#[derive(Default)]
struct State {
    /// What transactions must leave free. 0: no limit.
    keep: u64,
    /// What `keep` is a part of, usually `Config::disk_reserve`. 0: none.
    reserve: u64,
    /// The size of the database at its last commit.
    size: u64,
    /// The length of the database file, which reaches `size` at a checkpoint.
    file: u64,
    /// The length of the WAL.
    wal: u64,
    /// The last measurement, less what was written since.
    free: Option<u64>,
    attempt: Attempt,
}

/// A transaction, or a step of housekeeping.
#[derive(Default)]
struct Attempt {
    /// What the attempt must leave free. 0: no limit.
    keep: u64,
    /// What it has added to the WAL, to temporary files, and to the size of the database.
    wal: u64,
    temporary: u64,
    grown: u64,
    /// The free space before its first write.
    first_free: Option<u64>,
    /// What it may write until the next measurement.
    credit: u64,
    /// Whether a measurement has shown that the database file can grow by what it owes.
    checkpoint_fits: bool,
    /// The offset in the WAL of the frames that no commit frame follows.
    uncommitted: Option<u64>,
    /// Set once a commit frame is written.
    sealed: Option<Sealed>,
    /// The free bytes that it needs, once it has lacked space.
    needed: Option<u64>,
    /// The code of a failure that more space would not cure.
    failure: Option<i32>,
}

/// The frames of a transaction in the WAL, once a commit frame follows them.
#[derive(Clone, Copy)]
struct Sealed {
    /// The offset of the first frame.
    start: u64,
    /// The size of the database, according to the commit frame.
    size: u64,
}

impl Attempt {
    /// Whether an operation on this file is *late*: the file is temporary, and the commit frame is
    /// written. SQLite commits temporary tables after the database, whose commit can then no
    /// longer be undone.
    fn is_late(&self, role: Role) -> bool {
        self.sealed.is_some() && matches!(role, Role::Temporary { .. })
    }

    /// Records how many free bytes the attempt needs, unless an earlier lack has done so. What
    /// earlier commits owe is left out, because emptying the WAL frees the space for that.
    fn note_lack(&mut self) {
        // The temporary files are gone before the database file grows, so only the larger counts.
        let taken = self.wal + self.temporary.max(self.grown);
        self.needed.get_or_insert(self.keep.saturating_add(taken.max(PAGE)));
    }
}

impl Space {
    pub(super) fn new(path: PathBuf) -> Arc<Self> {
        Arc::new(Self {
            path,
            growth: Arc::default(),
            descriptors: Descriptors::default(),
            state: Mutex::default(),
        })
    }

    pub(super) fn directory(&self) -> &Path {
        self.path.parent().unwrap_or(&self.path)
    }

    pub(super) fn wal_path(&self) -> PathBuf {
        self.path_with("-wal")
    }

    /// A file beside the database. SQLite follows a link to the database.
    pub(super) fn path_with(&self, suffix: &str) -> PathBuf {
        let real = self.path.is_symlink().then(|| self.path.canonicalize().ok()).flatten();
        let mut path = real.unwrap_or_else(|| self.path.clone()).into_os_string();
        path.push(suffix);
        path.into()
    }

    /// SQLite holds no locks on this file, so a descriptor of our own does no harm.
    pub(super) fn open_wal(&self) -> io::Result<File> {
        self.descriptors.retry(|| File::options().write(true).open(self.wal_path()))
    }

    /// From now on, transactions must leave `bytes` free, which are a part of `reserve`.
    pub(super) fn keep_free(&self, bytes: u64, reserve: u64) {
        let mut state = lock(&self.state);
        state.reserve = reserve;
        // A delete may extend no file, and must still find out that the disk is tight.
        if state.keep != bytes {
            state.keep = bytes;
            self.measure(&mut state);
        }
    }

    /// Begins an attempt. Call [`Space::check`] after its work, even if that has succeeded.
    pub(super) fn begin(&self) {
        let mut state = lock(&self.state);
        state.attempt = Attempt { keep: state.keep, ..Attempt::default() };
    }

    /// Begins work that gives space back, and so may go further into the reserve than a delete.
    pub(super) fn begin_housekeeping(&self) {
        let mut state = lock(&self.state);
        // A delete must leave a quarter.
        state.attempt = Attempt { keep: state.reserve / 8, ..Attempt::default() };
    }

    /// Fails if the attempt has lacked space. The error is `OutOfSpace`, unless the attempt also
    /// had a failure that more space would not cure, which is fatal.
    pub(super) fn check(&self) -> Result<()> {
        let Attempt { needed, failure, .. } = lock(&self.state).attempt;
        match (needed, failure) {
            (None, _) => Ok(()),
            (Some(needed), None) => Err(OutOfSpace::needing(needed).into()),
            (Some(_), Some(code)) => Err(Error::fatal(ffi::Error::new(code))),
        }
    }

    /// Fails unless a transaction that has flushed its cache could commit with this many pages.
    pub(super) fn check_commit(&self, pages: u32) -> Result<()> {
        let mut state = lock(&self.state);
        state.attempt.grown = state.growth_to(u64::from(pages) * PAGE);

        // The commit is only tried, so its bytes are taken back afterwards. Without credit, `admit`
        // measures the disk. It records a lack in the attempt, which `check` then returns.
        state.attempt.wal += COMMIT;
        state.attempt.credit = 0;
        self.admit(&mut state, COMMIT);
        state.attempt.wal -= COMMIT;

        drop(state);
        self.check()
    }

    /// Commits the transaction of `db`, which ends the attempt.
    pub(super) fn commit(&self, db: &Connection) -> Result<()> {
        self.check()?;
        lock(&self.state).attempt.sealed = None;
        let result = db.prepare_cached("COMMIT -- library").and_then(|mut end| end.execute([]));

        let mut state = lock(&self.state);
        let Attempt { sealed, needed, failure, .. } = state.attempt;
        let Err(error) = result else {
            state.size = sealed.map_or(state.size, |sealed| sealed.size);
            state.attempt = Attempt::default();
            self.publish(&state);
            return Ok(());
        };

        // SQLite extends the index of the WAL after it has written the commit frame. If the commit
        // frame is written and the only error is a lack of space, a recovery would find this failed
        // transaction. So its frames are cut off.
        if let (Some(Sealed { start, .. }), Some(_), None) = (sealed, needed, failure)
            && self.cut_wal(&mut state, start).is_err()
        {
            state.attempt.failure = Some(ffi::SQLITE_IOERR_TRUNCATE);
        }
        drop(state);
        // A lack of space takes precedence over the error of SQLite.
        self.check().and(Err(Error::fatal(error)))
    }

    /// Removes the frames of a transaction that was rolled back. Unlike a checkpoint, that needs no
    /// space, and no view prevents it.
    pub(super) fn discard(&self) -> io::Result<()> {
        let mut state = lock(&self.state);
        state.attempt.uncommitted.take().map_or(Ok(()), |start| self.cut_wal(&mut state, start))
    }

    fn cut_wal(&self, state: &mut State, length: u64) -> io::Result<()> {
        let wal = self.open_wal()?;
        state.wal = wal.metadata()?.len().min(length);
        wal.set_len(state.wal)?;
        wal.sync_all()
    }

    /// Measures the disk and the files of a database that has this many pages.
    pub(super) fn refresh(&self, pages: u32) {
        let mut state = lock(&self.state);
        state.size = u64::from(pages) * PAGE;
        self.measure_all(&mut state);
    }

    fn measure_all(&self, state: &mut State) {
        state.wal = self.wal_path().metadata().map_or(0, |wal| wal.len());
        // The 0 makes `measure` read the length of the file again.
        state.file = 0;
        self.measure(state);
    }

    /// Updates what the database owes, and the free space of the disk.
    fn measure(&self, state: &mut State) {
        // The file is measured before the disk. What a running checkpoint writes in between then
        // counts both as owed and as used, rather than as neither.
        if state.file < state.size {
            state.file = self.path.metadata().map_or(0, |file| file.len());
        }
        self.publish(state);
        // Without a reserve, the disk is not measured.
        state.free = (state.reserve > 0).then(|| free_space(self.directory())).flatten();
    }

    /// Reports what this database owes to the account that the node's databases share.
    fn publish(&self, state: &State) {
        self.growth.owed.set(state.size.saturating_sub(state.file));
    }

    /// The free space less what all databases of the node owe. Unlimited if the free space is
    /// unknown.
    fn room(&self, state: &State) -> u64 {
        state.free.map_or(u64::MAX, |free| free.saturating_sub(self.growth.owed.total()))
    }

    /// The room that is left, if the disk is so tight that free pages should go back to it.
    pub(super) fn tight_room(&self) -> Option<u64> {
        let state = lock(&self.state);
        let tight_below = state.reserve.saturating_mul(3).saturating_add(TIGHT);
        Some(self.room(&state)).filter(|room| *room < tight_below)
    }

    pub(super) fn has_large_wal(&self) -> bool {
        lock(&self.state).wal > SMALL_WAL
    }

    /// Whether the WAL is larger than a quarter of the room above the reserve. The writer then
    /// empties it after each commit.
    pub(super) fn is_wal_in_the_way(&self) -> bool {
        let state = lock(&self.state);
        state.wal > self.room(&state).saturating_sub(state.reserve) / 4
    }

    /// Returns whether `bytes` more fit on the disk. The caller has already added them to the
    /// attempt.
    fn admit(&self, state: &mut State, bytes: u64) -> bool {
        if state.attempt.keep == 0 {
            return true;
        }

        if state.attempt.credit <= bytes {
            self.measure(state);
            state.attempt.credit = MEASURE_EVERY;
        }
        let attempt = &mut state.attempt;
        attempt.credit = attempt.credit.saturating_sub(bytes);
        let Some(free) = state.free else { return true };

        // Some file systems report a write only later. So the lower of two values counts: the last
        // measurement less this write, and the first measurement less all writes of the attempt.
        let first = *attempt.first_free.get_or_insert(free);
        let counted = first.saturating_sub(attempt.wal + attempt.temporary);
        let left = free.saturating_sub(bytes).min(counted);
        state.free = Some(left);

        // The temporary files are gone before the checkpoint, so their space covers a part of the
        // growth that this attempt will owe.
        let owed = self.growth.owed.total() + attempt.grown.saturating_sub(attempt.temporary);
        let fits = left.saturating_sub(owed) >= attempt.keep;
        if !fits {
            attempt.note_lack();
        }
        fits
    }

    /// Returns whether the VFS may carry out this write.
    pub(super) fn on_write(&self, role: &mut Role, offset: u64, bytes: &[u8]) -> bool {
        let state = &mut *lock(&self.state);
        let end = offset + bytes.len() as u64;
        match role {
            Role::Wal => self.on_wal_write(state, offset, bytes),
            Role::Temporary { length } if end > *length => {
                let added = end - std::mem::replace(length, end);
                state.attempt.temporary += added;
                // After the commit frame the transaction cannot be undone, so nothing is refused.
                state.attempt.sealed.is_some() || self.admit(state, added)
            }
            // A checkpoint extends the database file. If another program has taken the space for
            // that, the checkpoint could not finish, and would only use up the rest of the disk.
            Role::Database if end > state.file && !state.attempt.checkpoint_fits => {
                self.measure(state);
                let owed = state.size.saturating_sub(state.file);
                state.attempt.checkpoint_fits = state.free.is_none_or(|free| free >= owed);
                state.attempt.checkpoint_fits
            }
            Role::Temporary { .. } | Role::Database => true,
        }
    }

    fn on_wal_write(&self, state: &mut State, offset: u64, bytes: &[u8]) -> bool {
        if offset == 0 {
            // The WAL starts over, so a checkpoint has ended, perhaps on another connection.
            state.attempt.uncommitted = None;
            self.measure_all(state);
        }

        // Bytes 4 to 7 of a frame header hold the size of the database in pages if the frame is a
        // commit, and otherwise 0. So `size` is above 0 only for the header of a commit frame.
        let size = match *bytes {
            [_, _, _, _, a, b, c, d, ..] if bytes.len() == FRAME_HEADER => {
                let start = state.attempt.uncommitted.get_or_insert(offset);
                *start = offset.min(*start);
                u64::from(u32::from_be_bytes([a, b, c, d])) * PAGE
            }
            _ => 0,
        };
        let seals = size > 0 && state.attempt.sealed.is_none();
        if seals {
            state.attempt.grown = state.growth_to(size);
        }

        // Only bytes beyond the end of the WAL take space. A commit frame is checked even if it
        // adds none, because the growth of the database must fit too.
        let added = (offset + bytes.len() as u64).saturating_sub(state.wal);
        state.attempt.wal += added;
        if (added > 0 || (seals && state.attempt.grown > 0)) && !self.admit(state, added) {
            return false;
        }

        state.wal += added;
        if let Some(start) = state.attempt.uncommitted.take_if(|_| size > 0) {
            state.attempt.sealed.get_or_insert(Sealed { start, size });
        }
        true
    }

    /// A file was truncated to `rest` bytes, or closed.
    pub(super) fn on_release(&self, role: &mut Role, rest: u64) {
        let state = &mut *lock(&self.state);
        match role {
            Role::Temporary { length } => {
                let freed = length.saturating_sub(rest);
                *length -= freed;
                state.attempt.temporary = state.attempt.temporary.saturating_sub(freed);
                state.attempt.credit = 0;
            }
            Role::Wal | Role::Database => self.measure_all(state),
        }
    }

    /// Whether this file is temporary, and the commit frame is written.
    pub(super) fn is_late(&self, role: Role) -> bool {
        lock(&self.state).attempt.is_late(role)
    }

    /// Records that an operation on a file has failed with this code of SQLite. `SQLITE_FULL` is a
    /// lack of space, unless it comes too late for a rollback. Any other code is fatal together
    /// with a lack of space: see `Space::check`.
    pub(super) fn on_failure(&self, role: Role, code: i32) {
        let attempt = &mut lock(&self.state).attempt;
        // If the attempt has lacked space before, its commit has already failed. This operation
        // then belongs to the rollback, and does not count as late.
        let is_late = attempt.is_late(role) && attempt.needed.is_none();
        if code == ffi::SQLITE_FULL {
            attempt.note_lack();
        }
        if code != ffi::SQLITE_FULL || is_late {
            attempt.failure = Some(code);
        }
    }
}

impl State {
    /// By how many bytes a commit with this size would raise what the database owes.
    fn growth_to(&self, size: u64) -> u64 {
        size.saturating_sub(self.size.max(self.file))
    }
}
