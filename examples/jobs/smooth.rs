//! A redb database in which neither its syncs nor a large snapshot delay a commit for long.
//!
//! Most commits are not synced: after a crash, the library applies them again from its log.
//! [`Shrinking`] avoids one long pause, and this file three more:
//! - A sync writes all pages that have changed since the last one. Here a commit is synced when
//!   they are about [`SYNC_BYTES`].
//! - While a view (the read transaction of a snapshot) is open, redb keeps the pages that syncs
//!   replace, and the first sync after the view would free them all. Here the next syncs free them
//!   in steps.
//! - A restore in one transaction would end with one long sync, for which every other sync on that
//!   disk waits. Here short transactions fill a second table, and the last one swaps it in.

use std::collections::VecDeque;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use raftline::vfs::{OpenMode, RealVfs, Vfs};
use raftline::{BoxError, Capture};
use redb::{
    Database, Durability, Key, ReadTransaction, ReadableDatabase, Table, TableDefinition,
    TableHandle, Value, WriteTransaction,
};

use super::shrinking::Shrinking;

/// The target size of a sync, and of each transaction of a restore, in bytes.
const SYNC_BYTES: usize = 2 << 20;
/// The maximum number of commits between syncs, because redb tracks each in memory.
const MAX_UNSYNCED: u64 = 16_384;
/// After a view, each sync frees the pages of this many earlier syncs.
const STEP: u64 = 8;
/// The suffix of the name of a table that a restore is filling.
const STAGED: &str = ".staged";

pub(crate) struct Smooth {
    /// Reads that began during a view, each with that view. A read keeps the pages of the syncs
    /// after it.
    steps: VecDeque<(Weak<()>, ReadTransaction)>,
    syncs: u64,
    /// The commits since the last sync.
    commits: u64,
    /// The number of commits that write about [`SYNC_BYTES`].
    commits_per_sync: u64,
    /// The bytes written since the last sync.
    written: Arc<AtomicU64>,
    /// Lives as long as any view is open. Those of a snapshot and a comparison may overlap.
    view: Mutex<Weak<()>>,
    db: Database,
}

impl Smooth {
    /// Opens a database, or creates it. `cache`: bytes of memory for its pages.
    pub(crate) fn open(path: &Path, cache: usize) -> Result<Self, BoxError> {
        if !path.try_exists()? {
            create(path)?;
        }
        let written = Arc::<AtomicU64>::default();
        let file = Shrinking::open(path, written.clone())?;
        let db = Database::builder().set_cache_size(cache).create_with_backend(file)?;
        // Delete the rows of an interrupted restore.
        let tx = db.begin_write()?;
        let left: Vec<_> = tx.list_tables()?.filter(|t| t.name().ends_with(STAGED)).collect();
        for table in left {
            tx.delete_table(table)?;
        }
        tx.commit()?;
        let (steps, view) = Default::default();
        Ok(Self { steps, syncs: 0, commits: 0, commits_per_sync: 1, written, view, db })
    }

    pub(crate) fn begin_read(&self) -> Result<ReadTransaction, BoxError> {
        Ok(self.db.begin_read()?)
    }

    /// Begins a transaction for [`Smooth::commit`] or [`Smooth::sync`].
    pub(crate) fn begin_write(&self) -> Result<WriteTransaction, BoxError> {
        Ok(self.db.begin_write()?)
    }

    /// A view of the current state, which `write` gets later.
    pub(crate) fn capture(
        &self,
        write: impl FnOnce(&ReadTransaction, &mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Result<Capture, BoxError> {
        let view = self.db.begin_read()?;
        // This empty commit syncs. While a read of an unsynced commit is open, redb reuses no page
        // at all.
        self.db.begin_write()?.commit()?;
        let mut views = self.view.lock().unwrap_or_else(PoisonError::into_inner);
        let open = views.upgrade().unwrap_or_else(|| Arc::new(()));
        *views = Arc::downgrade(&open);
        Ok(Capture::new(move |out| {
            let written = write(&view, out);
            drop((view, open));
            written
        }))
    }

    /// Commits a transaction. A crash may undo it, together with all later ones.
    pub(crate) fn commit(&mut self, mut tx: WriteTransaction) -> Result<(), BoxError> {
        // redb writes changed pages when they fill half of its cache. Then the commits have grown,
        // and the sync is due.
        let is_much = self.written.load(Ordering::Relaxed) >= SYNC_BYTES as u64;
        if is_much || self.commits + 1 >= self.commits_per_sync.min(MAX_UNSYNCED) {
            return self.sync(tx);
        }
        tx.set_durability(Durability::None)?;
        tx.commit()?;
        self.commits += 1;
        Ok(())
    }

    /// Commits a transaction, and makes it durable together with all earlier ones.
    pub(crate) fn sync(&mut self, tx: WriteTransaction) -> Result<(), BoxError> {
        self.syncs += 1;
        if self.steps.front().is_some_and(|(view, _)| view.strong_count() == 0) {
            self.steps.pop_front();
        }
        let view = self.view.get_mut().unwrap_or_else(PoisonError::into_inner);
        if view.strong_count() > 0 && self.syncs.is_multiple_of(STEP) {
            self.steps.push_back((view.clone(), self.db.begin_read()?));
        }
        tx.commit()?;
        let commits = std::mem::take(&mut self.commits) + 1;
        let written = self.written.swap(0, Ordering::Relaxed).max(1);
        // It grows slowly, because a few commits predict little about the next ones.
        self.commits_per_sync = (commits * SYNC_BYTES as u64 / written).clamp(1, 2 * commits);
        Ok(())
    }

    /// Fills a table that [`swap_in`] puts in the place of `table`. `add` inserts one row and
    /// returns the bytes of its key and value, or None at the end. A second call for a table
    /// discards the rows of the first.
    pub(crate) fn stage<K: Key + 'static, V: Value + 'static>(
        &mut self,
        table: TableDefinition<'_, K, V>,
        mut add: impl FnMut(&mut Table<'_, K, V>) -> Result<Option<usize>, BoxError>,
    ) -> Result<(), BoxError> {
        let name = staged(table.name());
        let staged = TableDefinition::<K, V>::new(&name);
        let mut tx = self.db.begin_write()?;
        tx.delete_table(staged)?;
        loop {
            let (mut rows, mut bytes) = (tx.open_table(staged)?, 0);
            while bytes < SYNC_BYTES
                && let Some(size) = add(&mut rows)?
            {
                bytes += size;
            }
            drop(rows);
            self.sync(tx)?;
            if bytes < SYNC_BYTES {
                return Ok(());
            }
            tx = self.db.begin_write()?;
        }
    }
}

/// Replaces a table by the rows of [`Smooth::stage`]. Until `tx` is committed, the old rows remain
/// visible. redb reads all of them to free their pages, so this takes long if they are many.
pub(crate) fn swap_in<K: Key + 'static, V: Value + 'static>(
    tx: &WriteTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<(), BoxError> {
    tx.delete_table(table)?;
    Ok(tx.rename_table(TableDefinition::<K, V>::new(&staged(table.name())), table)?)
}

/// redb cannot open a partly created file, so the file gets its name only when it is complete.
fn create(path: &Path) -> Result<(), BoxError> {
    let new = std::path::absolute(path.with_extension("new"))?;
    if new.try_exists()? {
        fs::remove_file(&new)?;
    }
    // Like the log, the state is for its owner only.
    RealVfs.open(&new, OpenMode::Create)?;
    Database::create(&new)?.close()?;
    // Unlike a rename, a link replaces no file that another process has created meanwhile.
    fs::hard_link(&new, path)?;
    fs::remove_file(&new)?;
    Ok(RealVfs.sync_dir(&new.with_file_name(""))?)
}

fn staged(table: &str) -> String {
    format!("{table}{STAGED}")
}
