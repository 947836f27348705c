//! A redb database in which a large snapshot delays no commit for long.
//!
//! It avoids two long pauses:
//! - While a view is open, redb keeps the pages that commits replace, and the first commit after the view would free
//!   them all. Here the next commits free them in steps.
//! - A restore in one transaction would end with one long sync, for which every other sync on that disk waits. Here
//!   short transactions fill a second table, and the last one swaps it in.

use std::collections::VecDeque;
use std::io::Write;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raftline::{BoxError, Capture};
use redb::{
    Database, Key, ReadTransaction, Table, TableDefinition, TableHandle, Value, WriteTransaction,
};

/// After a view, each commit frees the pages of so many earlier ones.
const STEP: u64 = 32;
/// For how long one transaction of a restore takes rows.
const STAGE_FOR: Duration = Duration::from_millis(20);

pub(crate) struct Smooth {
    /// Reads that began during a view. Each keeps the pages of the commits after it.
    steps: VecDeque<ReadTransaction>,
    commits: u64,
    /// Each open view has a clone.
    views: Arc<()>,
    db: Database,
}

impl Smooth {
    /// Opens a database, or creates it. `cache`: bytes of memory for its pages.
    pub(crate) fn open(path: &Path, cache: usize) -> Result<Self, BoxError> {
        let db = Database::builder().set_cache_size(cache).create(path)?;
        Ok(Self { steps: VecDeque::new(), commits: 0, views: Arc::default(), db })
    }

    /// A view of the present state, which `write` gets later.
    pub(crate) fn capture(
        &self,
        write: impl FnOnce(&ReadTransaction, &mut dyn Write) -> Result<(), BoxError> + Send + 'static,
    ) -> Result<Capture, BoxError> {
        let (view, open) = (self.db.begin_read()?, self.views.clone());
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
        if Arc::strong_count(&self.views) == 1 {
            self.steps.pop_front();
        } else if self.commits.is_multiple_of(STEP) {
            self.steps.push_back(self.db.begin_read()?);
        }
        Ok(())
    }

    /// Fills a table that [`swap_in`] puts in the place of `table`. `add` inserts one row, or returns false at the end.
    pub(crate) fn stage<K: Key + 'static, V: Value + 'static>(
        &mut self,
        table: TableDefinition<'_, K, V>,
        mut add: impl FnMut(&mut Table<'_, K, V>) -> Result<bool, BoxError>,
    ) -> Result<(), BoxError> {
        let name = staged(table.name());
        let staged = TableDefinition::<K, V>::new(&name);
        let mut tx = self.db.begin_write()?;
        // A crash may have left rows there.
        tx.delete_table(staged)?;
        loop {
            let (mut rows, began, mut more) = (tx.open_table(staged)?, Instant::now(), true);
            while more && began.elapsed() < STAGE_FOR {
                more = add(&mut rows)?;
            }
            drop(rows);
            self.commit(tx)?;
            if !more {
                return Ok(());
            }
            tx = self.db.begin_write()?;
        }
    }
}

/// Replaces a table by the rows of [`Smooth::stage`]. Until `tx` is committed, the old rows count.
pub(crate) fn swap_in<K: Key + 'static, V: Value + 'static>(
    tx: &WriteTransaction,
    table: TableDefinition<'_, K, V>,
) -> Result<(), BoxError> {
    tx.delete_table(table)?;
    Ok(tx.rename_table(TableDefinition::<K, V>::new(&staged(table.name())), table)?)
}

fn staged(table: &str) -> String {
    format!("{table}.staged")
}

impl Deref for Smooth {
    type Target = Database;

    fn deref(&self) -> &Database {
        &self.db
    }
}
