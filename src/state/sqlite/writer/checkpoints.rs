//! Copies the WAL into the database beside the writes, in place of SQLite's automatic checkpoints.
//!
//! SQLite reuses the WAL only if all of it is copied when a transaction begins. So a thread copies
//! and syncs most of it, in passes that get shorter, and the writer does the rest after a commit.
//!
//! A *checkpoint* copies pages from the WAL, SQLite's write-ahead log, into the database file. A
//! *pass* is a checkpoint on the thread. The writer calls `Checkpoints::after_commit`, which takes
//! these steps as the WAL grows:
//! 1. After each 2 MiB, a thread only syncs the WAL.
//! 2. From a size between 16 and 40 MiB on, the thread runs passes. Each pass copies what was
//!    committed during the pass before it.
//! 3. Once at most 1 MiB is new, the writer copies that rest. SQLite then *resets* the WAL, which
//!    means that the next transaction writes it from its start.
//!
//! Invariant: a pass begins only after a commit that no checkpoint has seen, and no other checkpoint
//! runs until it has ended. So the WAL is not reset while a pass starts, at which SQLite before
//! 3.51.3 can lose commits.

use std::fs::File;
use std::path::Path;
use std::thread::JoinHandle;

use rusqlite::config::DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE;
use rusqlite::{Connection, OpenFlags, ffi};

use crate::base::tasks;
use crate::state::sqlite::errors::Cause;
use crate::state::sqlite::{native, wal};
use crate::store::stream::BoxError;

// All sizes are in pages of 4 KiB.
/// Before the passes, a thread syncs the WAL whenever it has grown by this much. One large sync
/// would delay those of the log.
const SYNC_STEP: u32 = 512;
/// The passes begin when the WAL has three times the size of the database, within this range. Most
/// pages have then changed several times, and are copied once.
const START: [u32; 2] = [4096, 10_240];
/// The writer copies the rest if that is at most this much, or after this many passes.
const REST: u32 = 256;
const MAX_PASSES: u32 = 16;
/// From this size of the WAL on, the writer waits for the thread, and copies all itself.
const MAX_WAL: u32 = 14_336;

#[derive(Default)]
pub(super) struct Checkpoints {
    thread: Option<JoinHandle<rusqlite::Result<()>>>,
    /// The size of the WAL after the last commit.
    pages: u32,
    /// The size of the WAL when the last thread began.
    handled: u32,
    /// The passes since the WAL was reset.
    passes: u32,
    /// A sync that has failed. A read may see it first, so it also fails every later commit.
    failure: Option<String>,
}

impl Checkpoints {
    /// Call it after a commit that has left this many pages in the WAL.
    pub(super) fn after_commit(
        &mut self,
        db: &Connection,
        path: &Path,
        pages: u32,
    ) -> Result<(), BoxError> {
        // A WAL that has not grown has been reset.
        if pages <= self.pages {
            self.handled = 0;
            self.passes = 0;
        }
        self.pages = pages;

        let was_running = match &self.thread {
            Some(thread) if !thread.is_finished() && pages < MAX_WAL => return Ok(()),
            thread => thread.is_some(),
        };
        self.wait(db)?;

        // The pages that were committed since the last thread began.
        let new = pages - self.handled;
        if pages >= MAX_WAL || self.passes >= MAX_PASSES || (self.passes > 0 && new <= REST) {
            return self.copy_now(db);
        }
        // A pass that has just ended may have copied this commit too, so the next pass must wait
        // for another commit: see the invariant. Before the passes, a sync waits for enough new
        // pages.
        if was_running || (self.passes == 0 && new < SYNC_STEP) {
            return Ok(());
        }

        let size = path.metadata().map_or(0, |file| file.len() / 4096);
        let start = (3 * size).clamp(START[0].into(), START[1].into());
        let is_pass = self.passes > 0 || u64::from(pages) >= start;
        self.handled = pages;
        self.passes += u32::from(is_pass);

        let work = if is_pass { pass } else { sync_wal };
        let path = path.to_owned();
        // Without a thread, the writer does the work later.
        self.thread = tasks::thread("raftline-wal", move || work(&path)).ok();
        Ok(())
    }

    /// Waits for the running thread. Call it before any other checkpoint.
    pub(super) fn wait(&mut self, db: &Connection) -> Result<(), BoxError> {
        // The outer result is a panic of the thread, and the inner result is that of its work.
        let result = self.thread.take().map_or(Ok(Ok(())), JoinHandle::join);
        self.judge(db, &result.map_err(|_| "a checkpoint has panicked")?)
    }

    /// Copies the WAL on the caller's thread, after the running one.
    pub(super) fn copy_now(&mut self, db: &Connection) -> Result<(), BoxError> {
        self.wait(db)?;
        self.judge(db, &copy(db))
    }

    /// As [`wal::empty`], after the running thread. A lack of space leaves the WAL as it is.
    pub(super) fn empty(&mut self, db: &Connection) -> Result<(), BoxError> {
        self.wait(db)?;
        let emptied = wal::empty(db);
        self.judge(db, &emptied)?;

        self.handled = 0;
        self.passes = 0;
        match emptied {
            Err(error) if Cause::of(&error) != Cause::Full => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Fails if this checkpoint or an earlier one has failed to sync. Other errors are ignored.
    ///
    /// A checkpoint that fails, as on a full disk, loses nothing, and a later one repeats its work.
    /// But after a failed sync, pages that count as copied may be only in the WAL, which must stay.
    pub(super) fn judge(
        &mut self,
        db: &Connection,
        result: &rusqlite::Result<()>,
    ) -> Result<(), BoxError> {
        if let Err(error @ rusqlite::Error::SqliteFailure(failure, _)) = result
            && i32::from(failure.extended_code) == ffi::SQLITE_IOERR_FSYNC
        {
            self.failure = Some(error.to_string());
        }
        let Some(failure) = &self.failure else { return Ok(()) };
        db.set_db_config(SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
        Err(format!("cannot sync the database ({failure}): check its disk, and restart").into())
    }
}

/// Syncs the WAL through a descriptor of its own. Closing a descriptor releases the locks of the
/// process on its file, but SQLite holds no locks on the WAL.
fn sync_wal(path: &Path) -> rusqlite::Result<()> {
    // The next checkpoint syncs it anyway.
    let Ok(wal) = File::options().write(true).open(path.with_extension("db-wal")) else {
        return Ok(());
    };
    let code = ffi::Error::new(ffi::SQLITE_IOERR_FSYNC);
    wal.sync_data().map_err(|error| rusqlite::Error::SqliteFailure(code, Some(error.to_string())))
}

/// Runs one checkpoint on a connection of its own, and syncs the database file.
fn pass(path: &Path) -> rusqlite::Result<()> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let db = native::open(path, flags, path.parent().unwrap_or(path))?;
    db.set_db_config(SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    db.execute_batch("PRAGMA synchronous = NORMAL; PRAGMA fullfsync = ON")?;
    copy(&db)?;
    // SQLite leaves the sync to the checkpoint which reaches the end of the WAL.
    native::sync(&db)
}

fn copy(db: &Connection) -> rusqlite::Result<()> {
    db.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |_| Ok(()))
}

#[test]
fn a_failed_sync_fails_every_later_commit_and_a_full_disk_none() -> Result<(), BoxError> {
    for (code, is_fatal) in [(ffi::SQLITE_FULL, false), (ffi::SQLITE_IOERR_FSYNC, true)] {
        let (db, error) = (Connection::open_in_memory()?, ffi::Error::new(code));
        let thread = std::thread::spawn(move || Err(rusqlite::Error::SqliteFailure(error, None)));
        let mut checkpoints = Checkpoints { thread: Some(thread), ..Checkpoints::default() };
        assert_eq!(checkpoints.wait(&db).is_err(), is_fatal);
        assert_eq!(checkpoints.after_commit(&db, Path::new(""), 1).is_err(), is_fatal);
        assert_eq!(checkpoints.copy_now(&db).is_err(), is_fatal);
        assert_eq!(checkpoints.empty(&db).is_err(), is_fatal);
        assert_eq!(db.db_config(SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE)?, is_fatal);
    }
    Ok(())
}
