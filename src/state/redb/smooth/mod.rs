//! A redb database in which neither its syncs nor a large snapshot delay a commit for long.
//!
//! Most commits are not synced: after a crash, the library applies them again from its log.
//! [`Shrinking`] avoids one long pause, and this file two more:
//! - A sync writes all pages that have changed since the last one. Here a commit is synced when
//!   they are about [`SYNC_BYTES`].
//! - While a view (the read transaction of a snapshot) is open, redb keeps the pages that syncs
//!   replace, and the first sync after the view would free them all. Here the next syncs free them
//!   in steps.
//!
//! The writer in `backend` makes all its commits through `Smooth`. The disk is *tight* if it is
//! close to `Config::disk_reserve`, and a *sweep* returns the free pages of the file to the disk.
//! `space` decides both.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use redb::{
    Database, DatabaseError, Durability, ReadTransaction, ReadableDatabase, StorageError,
    WriteTransaction,
};

use super::shrinking::{Shrinking, Usage};
use super::space::{Deferring, Space};
use crate::storage::vfs::{OpenMode, RealVfs, Vfs, is_full};
use crate::store::space::OutOfSpace;
use crate::store::stream::BoxError;

/// The target size of a sync, and of each transaction of a restore, in bytes.
pub(super) const SYNC_BYTES: usize = 2 << 20;
/// The maximum number of commits between syncs, because redb tracks each in memory.
const MAX_UNSYNCED: u64 = 16_384;
/// After a view, each sync frees the pages of this many earlier syncs.
const STEP: u64 = 8;

/// The writer's side of an open database. It decides which commits are synced.
pub(super) struct Smooth {
    /// Read transactions that only serve to keep pages, each with the view during which it began.
    ///
    /// redb frees a replaced page only once no older read is open. So during a view, one in `STEP`
    /// syncs begins such a read. After the view, each sync drops the oldest read, which frees only
    /// the pages that were replaced before the next read began.
    steps: VecDeque<(Weak<()>, ReadTransaction)>,
    /// The number of syncs since the database was opened.
    syncs: u64,
    /// The commits since the last sync.
    commits: u64,
    /// The number of commits that write about [`SYNC_BYTES`].
    commits_per_sync: u64,
    usage: Arc<Usage>,
    /// Has a strong reference for each open view. The views of a snapshot and a comparison may
    /// overlap.
    view: Weak<()>,
    pub(super) space: Space,
    db: Arc<Database>,
}

impl Smooth {
    /// Opens a database, or creates it. `cache`: bytes of memory for its pages.
    pub(super) fn open(path: &Path, cache: usize, usage: Arc<Usage>) -> Result<Self, BoxError> {
        if !path.try_exists()? {
            create(path).map_err(full_disk_as_out_of_space)?;
        }

        let file = Deferring::new(Shrinking::open(path, usage.clone())?, path);
        let db = Database::builder().set_cache_size(cache).create_with_backend(file.clone())?;
        let db = Arc::new(db);
        let space = Space::new(db.clone(), file, cache);

        Ok(Self {
            steps: VecDeque::new(),
            syncs: 0,
            commits: 0,
            commits_per_sync: 1,
            usage,
            view: Weak::new(),
            space,
            db,
        })
    }

    /// Measures the disk, and runs the sweep or the sync that is due if it is tight. Call it before
    /// a batch or a restore, with no transaction open.
    pub(super) fn make_room(&mut self) -> Result<(), BoxError> {
        self.space.measure()?;

        if self.space.is_sweep_due() && !self.has_view() {
            self.sweep()?;
        }
        if self.space.is_tight && !self.space.is_pausing() {
            self.release_deletes()?;
        }

        // The free space accounts only for commits that are synced.
        if self.space.is_tight && self.has_unsynced_commits() && self.space.flush()? {
            self.commits = 0;
            self.space.measure()?;
        }
        Ok(())
    }

    /// Returns the free pages of the file to the disk.
    pub(super) fn sweep(&mut self) -> Result<(), BoxError> {
        // Like any read of an older commit, the steps would keep a sweep from finishing.
        self.steps.clear();
        self.space.sweep()
    }

    /// Call it after the commit of commands with `frees_space` that have deleted this many bytes.
    pub(super) fn on_deleted(&mut self, bytes: u64) -> Result<(), BoxError> {
        self.space.measure()?;
        if !self.space.is_tight {
            return Ok(());
        }

        self.space.deleted += bytes;
        if self.space.is_pausing() || !self.space.is_worth_a_sweep() {
            return Ok(());
        }
        self.steps.clear();
        self.space.sweep_deletes()
    }

    /// Returns the pages of earlier deletes to the disk, if it needs them by now.
    pub(super) fn release_deletes(&mut self) -> Result<(), BoxError> {
        if self.has_view() || self.space.is_blocked() || !self.space.is_worth_a_sweep() {
            return Ok(());
        }
        self.steps.clear();
        self.space.sweep_deletes()
    }

    /// Returns the pages of a dropped transaction to the disk.
    pub(super) fn release_attempt(&mut self) -> Result<(), BoxError> {
        self.steps.clear();
        self.space.release_attempt(!self.has_unsynced_commits())
    }

    fn has_view(&self) -> bool {
        self.view.strong_count() > 0
    }

    pub(super) fn has_unsynced_commits(&self) -> bool {
        self.commits > 0
    }

    pub(super) fn begin_read(&self) -> Result<ReadTransaction, BoxError> {
        Ok(self.db.begin_read()?)
    }

    /// Begins a transaction for [`Smooth::commit`] or [`Smooth::sync`].
    pub(super) fn begin_write(&self) -> Result<WriteTransaction, BoxError> {
        self.space.file.begin_attempt();
        Ok(self.db.begin_write()?)
    }

    /// The database, for short reads on other threads.
    pub(super) fn shared(&self) -> Arc<Database> {
        self.db.clone()
    }

    /// Begins a view. The second value counts the view as open, so drop both together.
    pub(super) fn freeze(&mut self) -> Result<(ReadTransaction, Arc<()>), BoxError> {
        let view = self.db.begin_read()?;
        // This empty commit syncs. While a read of an unsynced commit is open, redb reuses no page
        // at all.
        self.space.flush()?;
        let guard = self.view.upgrade().unwrap_or_else(|| Arc::new(()));
        self.view = Arc::downgrade(&guard);
        Ok((view, guard))
    }

    /// Commits a transaction. A crash may undo it, together with all later ones.
    pub(super) fn commit(&mut self, tx: WriteTransaction) -> Result<(), BoxError> {
        // redb writes changed pages when they fill half of its cache. Then the commits have grown,
        // and the sync is due.
        let has_written_much = self.usage.written.load(Ordering::Relaxed) >= SYNC_BYTES as u64;
        if has_written_much || self.commits + 1 >= self.commits_per_sync.min(MAX_UNSYNCED) {
            return self.sync(tx);
        }
        self.commit_part(tx)
    }

    /// Commits a transaction without a sync, unless the disk is tight.
    pub(super) fn commit_part(&mut self, mut tx: WriteTransaction) -> Result<(), BoxError> {
        if self.space.is_tight {
            return self.sync(tx);
        }
        self.space.file.keep_attempt();
        tx.set_durability(Durability::None)?;
        tx.commit()?;
        self.commits += 1;
        Ok(())
    }

    /// Commits a transaction, and makes it durable together with all earlier ones.
    ///
    /// If the disk fills meanwhile, they all remain unsynced, **and the result is still `Ok`**. A
    /// caller that needs durability must call [`Deferring::check`] afterwards (R58).
    pub(super) fn sync(&mut self, tx: WriteTransaction) -> Result<(), BoxError> {
        self.syncs += 1;
        if self.steps.front().is_some_and(|(view, _)| view.strong_count() == 0) {
            self.steps.pop_front();
        }
        if self.has_view() && self.syncs.is_multiple_of(STEP) {
            self.steps.push_back((self.view.clone(), self.db.begin_read()?));
        }

        self.space.file.keep_attempt();
        tx.commit()?;
        // The disk is full, so the sync waits in memory, and this commit counts as unsynced.
        if self.space.file.is_behind() {
            self.commits += 1;
            return Ok(());
        }

        let commits = std::mem::take(&mut self.commits) + 1;
        let written = self.usage.written.swap(0, Ordering::Relaxed).max(1);
        // If 10 commits have written twice `SYNC_BYTES`, the next sync comes after 5. The number at
        // most doubles, because a few commits predict little about the next ones.
        self.commits_per_sync = (commits * SYNC_BYTES as u64 / written).clamp(1, 2 * commits);
        Ok(())
    }
}

fn full_disk_as_out_of_space(error: BoxError) -> BoxError {
    let source = match error.downcast_ref() {
        Some(DatabaseError::Storage(StorageError::Io(source))) => Some(source),
        _ => error.downcast_ref(),
    };
    if source.is_some_and(is_full) { OutOfSpace::default().into() } else { error }
}

/// redb cannot open a partly created file, so the file gets its name only when it is complete.
fn create(path: &Path) -> Result<(), BoxError> {
    // The rename must not replace a file that another process has created meanwhile.
    let guard = path.with_extension("lock");
    let lock = RealVfs.lock(&guard)?.ok_or("another process is creating it")?;

    let new = std::path::absolute(path.with_extension("new"))?;
    if !path.try_exists()? {
        if new.try_exists()? {
            RealVfs.remove(&new)?;
        }
        // Like the log, the state is for its owner only.
        RealVfs.open(&new, OpenMode::Create)?;
        Database::builder().create_with_backend(Shrinking::open(&new, Arc::default())?)?.close()?;
        RealVfs.rename(&new, path)?;
    }

    drop(lock);
    RealVfs.remove(&guard)?;
    // A failed sync must never count as a full disk, so its error is turned into a text.
    Ok(RealVfs.sync_dir(&new.with_file_name("")).map_err(|error| error.to_string())?)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
