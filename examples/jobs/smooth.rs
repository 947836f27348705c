//! A redb database in which a large snapshot delays no commit for long.
//!
//! [`Shrinking`] avoids one long pause, and this file two more:
//! - While a view is open, redb keeps the pages that commits replace, and the first commit after the view would free
//!   them all. Here the next commits free them in steps.
//! - A restore in one transaction would end with one long sync, for which every other sync on that disk waits. Here
//!   short transactions fill a second table, and the last one swaps it in.

use std::collections::VecDeque;
use std::fs;
use std::io::Write;
use std::ops::Deref;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use raftline::{BoxError, Capture};
use redb::{
    Database, Key, ReadTransaction, Table, TableDefinition, TableHandle, Value, WriteTransaction,
};

use super::shrinking::Shrinking;

/// After a view, each commit frees the pages of so many earlier ones.
const STEP: u64 = 32;
/// A transaction of a restore takes rows until it has so many bytes.
const STAGE_BYTES: usize = 2 << 20;
/// The name of a table that a restore fills ends like this.
const STAGED: &str = ".staged";

pub(crate) struct Smooth {
    /// Reads that began during a view, each with that view. A read keeps the pages of the commits after it.
    steps: VecDeque<(Weak<()>, ReadTransaction)>,
    commits: u64,
    /// The newest view, which lives as long as it is open. The library writes one at a time.
    view: Mutex<Weak<()>>,
    /// See [`Shrinking::open`].
    in_use: Arc<AtomicBool>,
    db: Database,
}

impl Smooth {
    /// Opens a database, or creates it. `cache`: bytes of memory for its pages.
    pub(crate) fn open(path: &Path, cache: usize) -> Result<Self, BoxError> {
        let in_use = Arc::<AtomicBool>::default();
        if !path.try_exists()? {
            create(path)?;
        }
        let file = Shrinking::open(path, in_use.clone())?;
        let db = Database::builder().set_cache_size(cache).create_with_backend(file)?;
        // A restore that broke off has left its rows.
        let tx = db.begin_write()?;
        let left: Vec<_> = tx.list_tables()?.filter(|t| t.name().ends_with(STAGED)).collect();
        for table in left {
            tx.delete_table(table)?;
        }
        tx.commit()?;
        in_use.store(true, Ordering::SeqCst);
        Ok(Self { steps: VecDeque::new(), commits: 0, view: Mutex::default(), in_use, db })
    }

    /// A view of the present state, which `write` gets later.
    pub(crate) fn capture(
        &self,
        write: impl FnOnce(&ReadTransaction, &mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Result<Capture, BoxError> {
        let (view, open) = (self.db.begin_read()?, Arc::new(()));
        *self.view.lock().unwrap_or_else(PoisonError::into_inner) = Arc::downgrade(&open);
        Ok(Capture::new(move |out| {
            let written = write(&view, out);
            drop((view, open));
            written
        }))
    }

    /// Commits a transaction.
    pub(crate) fn commit(&mut self, tx: WriteTransaction) -> Result<(), BoxError> {
        tx.commit()?;
        self.commits += 1;
        if self.steps.front().is_some_and(|(view, _)| view.strong_count() == 0) {
            self.steps.pop_front();
        }
        let view = self.view.get_mut().unwrap_or_else(PoisonError::into_inner);
        if view.strong_count() > 0 && self.commits.is_multiple_of(STEP) {
            self.steps.push_back((view.clone(), self.db.begin_read()?));
        }
        Ok(())
    }

    /// Fills a table that [`swap_in`] puts in the place of `table`. `add` inserts one row and returns its size in
    /// bytes, or None at the end.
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
            while bytes < STAGE_BYTES
                && let Some(size) = add(&mut rows)?
            {
                bytes += size;
            }
            drop(rows);
            self.commit(tx)?;
            if bytes < STAGE_BYTES {
                return Ok(());
            }
            tx = self.db.begin_write()?;
        }
    }
}

/// Replaces a table by the rows of [`Smooth::stage`]. Until `tx` is committed, the old rows count. redb
/// reads all of them to free their pages, so this takes long if they are many.
pub(crate) fn swap_in<K: Key + 'static, V: Value + 'static>(
    tx: &WriteTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<(), BoxError> {
    tx.delete_table(table)?;
    Ok(tx.rename_table(TableDefinition::<K, V>::new(&staged(table.name())), table)?)
}

/// redb opens no file whose creation broke off. So the file gets its name when it is complete.
fn create(path: &Path) -> Result<(), BoxError> {
    let new = std::path::absolute(path.with_extension("new"))?;
    if new.try_exists()? {
        fs::remove_file(&new)?;
    }
    // In the older format, a crash during a repair can damage the file.
    drop(Database::builder().create_with_file_format_v3(true).create(&new)?);
    // Unlike a rename, a link replaces no file that another process has created meanwhile.
    fs::hard_link(&new, path)?;
    fs::remove_file(&new)?;
    Ok(fs::File::open(new.with_file_name(""))?.sync_all()?)
}

fn staged(table: &str) -> String {
    format!("{table}{STAGED}")
}

impl Drop for Smooth {
    fn drop(&mut self) {
        self.in_use.store(false, Ordering::SeqCst);
    }
}

impl Deref for Smooth {
    type Target = Database;

    fn deref(&self) -> &Database {
        &self.db
    }
}
