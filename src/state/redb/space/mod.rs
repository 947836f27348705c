//! Keeps a redb database within the free space of its disk (R58).
//!
//! After an error of its file, redb fails all reads and loses its unsynced commits. So it never
//! sees a lack of space: [`Deferring`] keeps in memory what does not fit, and the transaction is
//! rolled back in the ordinary way. The file is *behind* while any change waits in memory.
//!
//! The writer follows the steps of R58 for redb:
//! 1. Before a transaction, [`Space::measure`] finds out whether the disk is *tight*, which means
//!    close to `Config::disk_reserve`. On a tight disk every commit is synced.
//! 2. During the transaction, [`Deferring`] queues the changes that do not fit.
//! 3. Before each change of a row, the writer calls [`Deferring::check`], and before the commit
//!    [`Space::check`]. After an `OutOfSpace` it drops the transaction.
//! 4. After a commit that must be durable, it calls [`Deferring::check`] again, because the sync
//!    may only have been queued.
//! 5. After a dropped transaction, [`Space::release_attempt`] returns its pages to the disk.
//!
//! A delete frees pages only inside the file. A *sweep* finds all free pages, and returns them to
//! the disk as holes. It reads the whole database while writes wait, so deletes share one sweep.
//!
//! The *garbage* is the set of pages that dropped transactions have written. A *hole* is a range of
//! a file that takes no disk space. Only a *sparse* file can have holes, and for such a file
//! `Deferring::growth` is None.
//!
//! Invariants:
//! - While the file is behind, no transaction of a batch or a restore changes a table or commits.
//! - A page is released only if no read needs it, and no state that a crash could leave.
//! - No page is released from a file whose layout is unknown.

mod backlog;
mod file;
mod pages;
mod scan;

use std::sync::Arc;
use std::time::{Duration, Instant};

use redb::{Database, WriteTransaction};

use crate::store::stream::BoxError;
pub(super) use file::Deferring;
use pages::{PAGE, Pages};

/// What a commit writes beside the pages of the tables, in bytes.
const COMMIT_BYTES: u64 = 64 << 10;
/// The pages that the change of one row copies, in bytes.
const ROW_BYTES: u64 = 8 * PAGE;
/// A disk is tight this many bytes before the pages in the cache could reach the reserve.
const MARGIN: u64 = 8 << 20;
/// How often a sweep waits for reads of older commits to end, and for how long each time.
const READ_WAITS: u32 = 3;
const READ_WAIT: Duration = Duration::from_millis(50);
/// The pause after a sweep, and before the repeat of a sweep that could not finish, as a multiple
/// of the duration of that sweep.
const BACKOFF: u32 = 10;
/// Deletes are worth a sweep once they amount to the free space above the reserve, divided by this.
const GAIN_DIVISOR: u64 = 8;
/// Deletes of fewer bytes never end the pause after a sweep.
const LARGE_DELETES: u64 = 512 << 10;

/// A generous estimate of the pages that a transaction has changed, in bytes.
#[derive(Clone, Copy, Default)]
pub(super) struct Estimate {
    total: u64,
    /// The pages of the largest row, which may exceed the cache.
    largest: u64,
}

impl Estimate {
    /// For a transaction whose changes are not counted. Only the size of the cache bounds them. A
    /// `total` of `u64::MAX` stands for that.
    pub(super) const UNKNOWN: Self = Self { total: u64::MAX, largest: 0 };

    /// Adds a row of this size.
    pub(super) fn with_row(self, bytes: impl FnOnce() -> usize) -> Self {
        if self.total == u64::MAX {
            return self;
        }

        // redb rounds the size of a page up to a power of two, which at most doubles it.
        let row = ROW_BYTES + 2 * bytes() as u64;
        Self { total: self.total + row, largest: self.largest.max(row) }
    }
}

/// Decides whether a transaction fits on the disk, and when to sweep.
pub(super) struct Space {
    pub(super) file: Deferring,
    /// The bytes that writes must leave free on the disk.
    pub(super) keep_free: u64,
    /// The changed pages that redb may hold back until a sync, in bytes.
    write_buffer: u64,
    /// On a tight disk every commit is synced, so that the free space accounts for it.
    pub(super) is_tight: bool,
    /// When to repeat a sweep that could not finish.
    retry_sweep_at: Option<Instant>,
    /// The bytes that *marked* commands, those with `frees_space`, have deleted on a tight disk
    /// since the last finished sweep.
    pub(super) deleted: u64,
    /// Until then, small deletes cause no sweep between writes.
    pub(super) pause_end: Instant,
    db: Arc<Database>,
}

impl Space {
    pub(super) fn new(db: Arc<Database>, file: Deferring, cache: usize) -> Self {
        Self {
            file,
            keep_free: 0,
            write_buffer: cache as u64 / 2,
            is_tight: false,
            retry_sweep_at: None,
            deleted: 0,
            pause_end: Instant::now(),
            db,
        }
    }

    /// Measures the disk, and writes what has waited for space. No transaction may be open.
    pub(super) fn measure(&mut self) -> Result<(), BoxError> {
        // `keep_free` is a quarter of the reserve for a delete, and three quarters for other
        // commands. So four times that is at least the reserve.
        let near_reserve = self.keep_free.saturating_mul(4);
        let tight_below = near_reserve.saturating_add(self.write_buffer + MARGIN);

        let free = self.file.catch_up(self.keep_free)?;
        self.is_tight = free < tight_below;
        Ok(())
    }

    /// Makes all commits durable. Returns false if they do not fit, and they then remain unsynced.
    /// No transaction may be open.
    pub(super) fn flush(&self) -> Result<bool, BoxError> {
        self.file.catch_up(self.keep_free)?;
        if !self.file.is_behind() {
            self.commit_nothing()?;
        }
        Ok(!self.file.is_behind())
    }

    /// Fails with `OutOfSpace` unless the changed pages that are still in the cache will fit.
    /// Call it before the commit, and drop `tx` if it fails.
    pub(super) fn check(&self, tx: &WriteTransaction, changed: Estimate) -> Result<(), BoxError> {
        self.file.check()?;
        // A file that is not sparse has grown already.
        if self.file.growth().is_some() {
            return Ok(());
        }

        let Some(spare) = self.file.spare().checked_sub(COMMIT_BYTES) else {
            return Err(self.file.lack(COMMIT_BYTES).into());
        };
        // redb has already written whatever exceeds its write buffer, except that a single row may
        // be larger than the buffer.
        let upper_bound = changed.total.min(self.write_buffer + changed.largest);
        if upper_bound <= spare {
            return Ok(());
        }

        // The estimate does not fit, so count the pages. That is slow, because it reads all tables.
        let allocated = tx.stats()?.allocated_pages() * PAGE;
        self.file.check()?;
        // The allocated pages that take no disk space yet are still in the cache.
        let needed = allocated.saturating_sub(self.file.occupied()).min(upper_bound);
        if needed + COMMIT_BYTES > self.file.spare() {
            return Err(self.file.lack(needed + COMMIT_BYTES).into());
        }
        Ok(())
    }

    /// Returns the pages of a transaction to the disk. Call it once the transaction is dropped.
    ///
    /// `was_synced` says that all commits before the transaction were synced. The pages that were
    /// written during the transaction then include none that only a read of an older commit needs.
    pub(super) fn release_attempt(&mut self, was_synced: bool) -> Result<(), BoxError> {
        // A file that is not sparse gets no holes, but its unused space must be counted again.
        if self.file.growth().is_some() {
            self.measure()?;
            return self.sweep();
        }
        if !scan::has_known_layout(&self.file)? {
            return Ok(());
        }

        let has_written = self.file.fail_attempt();
        if !has_written {
            return if self.deleted > 0 { self.sweep() } else { Ok(()) };
        }

        // redb may also have written pages of earlier commits during the transaction.
        self.file.exclude_from_garbage(&self.used_pages()?);
        // After unsynced commits, the garbage may include pages that a read still needs, which only
        // a sweep checks. A sweep also runs if one is outstanding, or if deletes wait for one.
        if !was_synced || self.retry_sweep_at.is_some() || self.deleted > 0 {
            return self.sweep();
        }

        self.file.release_garbage();
        // Without holes only a truncation frees space, and that waits for the commit of the scan.
        self.open_reserve()?;
        self.measure()
    }

    /// Whether to repeat a sweep that could not finish.
    pub(super) fn is_sweep_due(&self) -> bool {
        let is_short = self.is_tight || self.file.is_behind();
        is_short && self.retry_sweep_at.is_some_and(|due| due <= Instant::now())
    }

    /// Whether a sweep would add noticeably to the space for commands. Below the reserve, it does
    /// after any delete.
    pub(super) fn is_worth_a_sweep(&self) -> bool {
        self.deleted > 0 && self.deleted >= self.file.headroom() / GAIN_DIVISOR
    }

    /// Whether deletes must wait for the end of the pause after the last sweep. They need not if
    /// they amount to both `LARGE_DELETES` and the free space above the reserve, because a sweep
    /// would then double the space for commands.
    pub(super) fn is_pausing(&self) -> bool {
        Instant::now() < self.pause_end
            && (self.deleted < LARGE_DELETES || self.deleted < self.file.headroom())
    }

    /// Whether a read has recently kept a sweep from finishing.
    pub(super) fn is_blocked(&self) -> bool {
        self.retry_sweep_at.is_some_and(|due| Instant::now() < due)
    }

    /// Sweeps, and begins a pause, so that a series of deletes shares the next sweep.
    pub(super) fn sweep_deletes(&mut self) -> Result<(), BoxError> {
        let began = Instant::now();
        self.sweep()?;
        if self.retry_sweep_at.is_none() {
            self.pause_end = Instant::now() + began.elapsed() * BACKOFF;
        }
        Ok(())
    }

    /// Releases all free pages. It reads the whole database, while other reads go on. If a read or
    /// the backlog keeps it from finishing, it sets `retry_sweep_at`. No transaction may be open.
    pub(super) fn sweep(&mut self) -> Result<(), BoxError> {
        if !scan::has_known_layout(&self.file)? {
            self.deleted = 0;
            return Ok(());
        }
        // Without garbage to release, the commits of a sweep would only lengthen the backlog.
        if self.file.is_behind() && !self.file.has_garbage() {
            self.retry_sweep_at = Some(Instant::now());
            return Ok(());
        }

        // Find the pages in use, once no read of an older commit needs any other page.
        let began = Instant::now();
        let mut used = self.allocated_pages()?;
        for _ in 0..READ_WAITS {
            if used.is_none() {
                std::thread::sleep(READ_WAIT);
                used = self.allocated_pages()?;
            }
        }

        // Assume that the sweep must be repeated. Only its completion below clears this.
        self.retry_sweep_at = Some(Instant::now() + began.elapsed() * BACKOFF);
        if let Some(used) = used {
            self.file.release_garbage();
            self.file.catch_up(0)?;
            if !self.file.is_behind() {
                self.file.keep_only(&used)?;
                self.retry_sweep_at = None;
                self.deleted = 0;
            }
        }
        self.measure()
    }

    /// Lets the next commits take the reserve, because they free space. The next
    /// [`Space::measure`] closes the reserve again.
    pub(super) fn open_reserve(&self) -> Result<(), BoxError> {
        self.file.catch_up(0)?;
        Ok(())
    }

    /// The pages of the last commit. None if redb has allocated more pages than that commit uses,
    /// which shows that it keeps pages for a read of an older commit.
    fn allocated_pages(&self) -> Result<Option<Pages>, BoxError> {
        // The empty commit frees the pages that the last commits have replaced.
        self.commit_nothing()?;
        let used = self.used_pages()?;
        let allocated = self.db.begin_write()?.stats()?.allocated_pages();
        Ok((used.count() == allocated).then_some(used))
    }

    /// Makes an empty commit, and scans the file for the pages that it uses.
    fn used_pages(&self) -> Result<Pages, BoxError> {
        self.file.keep_attempt();
        let mut tx = self.db.begin_write()?;
        // Otherwise the scan of a damaged commit would fall back to the one before it.
        tx.set_two_phase_commit(true);
        tx.commit()?;
        scan::used_pages(&self.file)
    }

    /// An empty commit, which syncs all earlier ones unless the file is behind afterwards.
    fn commit_nothing(&self) -> Result<(), BoxError> {
        self.file.keep_attempt();
        Ok(self.db.begin_write()?.commit()?)
    }
}
