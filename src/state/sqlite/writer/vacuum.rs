//! Gives the free pages of a database back to the file system.
//!
//! It never runs `VACUUM`, which may change rowids and the order of the schema.
//!
//! A delete only puts pages on the free list of the file. The writer calls `Writer::vacuum` after
//! each commit, which shrinks the file in two cases: the file is *sparse*, with more than half of
//! its pages free, or the disk is *tight*, which means close to `Config::disk_reserve`.

use rusqlite::Connection;
use rusqlite::backup::{Backup, StepResult};

use super::{Writer, scratch};
use crate::state::sqlite::dump::{self, Loader};
use crate::state::sqlite::rules::Rules;
use crate::state::sqlite::schema;
use crate::state::sqlite::script::exhaust;
use crate::state::sqlite::space::PAGE;
use crate::store::stream::BoxError;

/// A file shrinks if at least this many pages, and more than half of all, are free.
const MIN_FREE: u32 = 256;
/// With up to this many pages in use (32 MiB), a file shrinks at once.
const SMALL: u32 = 8192;
/// A larger one shrinks by this many pages after each commit.
const STEP: u32 = 256;
/// The number of commits between a failed vacuum and the next attempt.
const RETRY_AFTER: u32 = 1000;
/// On a tight disk, a file shrinks if at least this many pages are free.
pub(super) const MIN_FREE_IF_TIGHT: u32 = 8;
/// On a tight disk, one call shrinks the file in at most this many steps.
const MAX_STEPS: u32 = 32;

pub(in crate::state::sqlite) fn pages(db: &Connection) -> rusqlite::Result<u32> {
    number(db, "PRAGMA page_count -- library")
}

pub(in crate::state::sqlite) fn free_pages(db: &Connection) -> rusqlite::Result<u32> {
    number(db, "PRAGMA freelist_count -- library")
}

/// The value of a pragma.
pub(in crate::state::sqlite) fn number(db: &Connection, pragma: &str) -> rusqlite::Result<u32> {
    db.prepare_cached(pragma)?.query_row([], |row| row.get(0))
}

impl Writer {
    /// Call it after a commit that has left `free` pages. A failure changes nothing, and is likely
    /// on a full disk, so it does not stop the node.
    pub(super) fn vacuum(&mut self, free: u32) -> Result<(), BoxError> {
        self.vacuum_if_sparse(free)?;
        self.vacuum_if_tight(free)?;
        // `vacuum_if_tight` has judged the disk by a measurement that may be old. So the flag stays
        // set while there are free pages, and `release_space` measures again once the writes pause.
        self.may_shrink = free >= MIN_FREE_IF_TIGHT;
        Ok(())
    }

    /// Gives free pages back in small steps while the disk is tight. The pages that move pass
    /// through the WAL, so the WAL is emptied around each step.
    pub(super) fn vacuum_if_tight(&mut self, free: u32) -> Result<(), BoxError> {
        self.may_shrink = free >= MIN_FREE_IF_TIGHT
            && self.shared.space.tight_room().is_some()
            && number(&self.db, "PRAGMA auto_vacuum -- library")? > 0;
        if !self.may_shrink {
            return Ok(());
        }

        self.empty_wal()?;
        for _ in 0..MAX_STEPS {
            let free = self.measure()?;
            let space = &self.shared.space;
            // A view that keeps the WAL also keeps the file from shrinking.
            let room = space.tight_room().filter(|_| free > 0 && !space.has_large_wal());
            let Some(room) = room else { break };

            // The pages of one step take at most an eighth of the room, but at least one page
            // moves.
            let step = (room / PAGE / 8).clamp(1, STEP.into());
            space.begin_housekeeping();
            let moved = exhaust(&self.db, &format!("PRAGMA incremental_vacuum({step})"));
            self.checkpoints.judge(&self.db, &moved)?;
            self.measure()?;
            self.empty_wal()?;
            if moved.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Shrinks a file in which more than half of the pages are free.
    fn vacuum_if_sparse(&mut self, free: u32) -> Result<(), BoxError> {
        self.vacuum_delay = self.vacuum_delay.saturating_sub(1);
        if free < MIN_FREE || self.vacuum_delay > 0 {
            return Ok(());
        }
        let used = pages(&self.db)?.saturating_sub(free);
        if free <= used {
            return Ok(());
        }

        if used <= SMALL {
            self.checkpoints.wait(&self.db)?;
        }
        self.shared.space.begin_housekeeping();
        let shrunk = self.shrink(used);
        self.measure()?;
        let Err(error) = shrunk else {
            return if used <= SMALL { self.empty_wal() } else { Ok(()) };
        };

        self.vacuum_delay = RETRY_AFTER;
        self.shared.progress.log_failed_vacuum(&error.to_string());
        // Only a failed sync stops the node.
        if let Ok(error) = error.downcast() {
            self.checkpoints.judge(&self.db, &Err(*error))?;
        }
        self.empty_wal()
    }

    /// Shrinks a file that has `used` pages in use. A large file of release 0.3.0 stays as it is.
    fn shrink(&mut self, used: u32) -> Result<(), BoxError> {
        let can_move_pages = number(&self.db, "PRAGMA auto_vacuum -- library")? > 0;
        let is_small = used <= SMALL;
        match (can_move_pages, is_small) {
            (true, false) => {
                exhaust(&self.db, &format!("PRAGMA incremental_vacuum({STEP})"))?;
            }
            // Switching to `FULL` releases all free pages at once. Unlike `incremental_vacuum`,
            // that does not search the free list for each page.
            (true, true) => {
                let shrunk = self.db.execute_batch("PRAGMA auto_vacuum = FULL");
                self.db.execute_batch("PRAGMA auto_vacuum = INCREMENTAL").and(shrunk)?;
            }
            (false, true) => self.rewrite()?,
            (false, false) => {}
        }
        Ok(())
    }

    /// Shrinks a file that release 0.3.0 has created without `auto_vacuum`, so that SQLite cannot
    /// move its pages. The state is loaded into a temporary database that has the setting, whose
    /// pages then replace those of the file in one transaction.
    fn rewrite(&mut self) -> Result<(), BoxError> {
        self.reconnect_if_stale()?;
        let mut bytes = Vec::new();
        dump::write(&self.db, &self.schema.migrations, Rules::Current, &mut bytes)?;
        dump::write_records(&self.db, &mut bytes)?;

        let copy = scratch(Some(&self.shared.space), self.shared.machine.extend)?;
        Loader::open(&mut bytes.as_slice())?.load(&copy, true)?;
        let mark: Option<Vec<u8>> =
            self.db.query_row("SELECT mark FROM raftline_mark", [], |row| row.get(0))?;
        copy.execute("UPDATE raftline_mark SET mark = ?", [mark])?;
        schema::set_format(&copy, self.format)?;
        copy.execute_batch("COMMIT")?;

        self.is_stale = true;
        // A step of -1 copies all pages.
        match Backup::new(&copy, &mut self.db)?.step(-1)? {
            StepResult::Done => Ok(()),
            _ => Err("another program has locked the database".into()),
        }
    }
}
