//! A Store in redb, built like that of `examples/jobs`.
//!
//! The first eight bytes of a command are its key. A command with only a key makes the Store
//! generate a megabyte of rows. A large state thus needs no large log, which would distort the
//! memory measurements.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use raftline::{BoxError, Capture, Command, Durable, DurableStore, Mark, Snapshot};
use redb::{ReadableTable, TableDefinition};

use crate::jobs::smooth::{Smooth, swap_in};
use crate::load::KEYS;

const VALUES: TableDefinition<u64, &[u8]> = TableDefinition::new("values");
const MARK: TableDefinition<(), &[u8]> = TableDefinition::new("mark");

/// Size of the database's page cache, in bytes.
const CACHE: usize = 16 << 20;
/// The size of a generated row in bytes: it fills a page.
const ROW: usize = 4000;
const ROWS_PER_MB: u64 = 250;

/// The longest `apply` since the last reset, in microseconds. It is a lower bound for the latency
/// of the slowest write.
pub(crate) static SLOWEST_APPLY_US: AtomicU64 = AtomicU64::new(0);

pub(crate) struct Database(Smooth);

impl Database {
    pub(crate) fn open(dir: &Path) -> Result<Durable<Self>, BoxError> {
        std::fs::create_dir_all(dir)?;
        let db = Smooth::open(&dir.join("state.redb"), CACHE)?;
        let tx = db.begin_write()?;
        drop((tx.open_table(VALUES)?, tx.open_table(MARK)?));
        tx.commit()?;
        Ok(Durable::new(Self(db))?)
    }
}

fn key(command: &[u8]) -> Result<u64, BoxError> {
    Ok(u64::from_le_bytes(*command.first_chunk().ok_or("a command begins with its key")?))
}

impl DurableStore for Database {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        let mark = self.0.begin_read()?.open_table(MARK)?.get_owned(())?;
        mark.map(|bytes| Mark::from_bytes(bytes.value())).transpose()
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let began = Instant::now();
        let tx = self.0.begin_write()?;
        let mut values = tx.open_table(VALUES)?;
        for command in batch {
            let key = key(command.data)?;
            if command.data.len() > 8 {
                values.insert(key, command.data)?;
                continue;
            }
            for row in (0..ROWS_PER_MB).map(|n| KEYS + key * ROWS_PER_MB + n) {
                values.insert(row, row.to_le_bytes().repeat(ROW / 8).as_slice())?;
            }
        }
        drop(values);
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.0.commit(tx)?;
        SLOWEST_APPLY_US.fetch_max(began.elapsed().as_micros() as u64, Ordering::Relaxed);
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        let value = self.0.begin_read()?.open_table(VALUES)?.get_owned(key(query)?)?;
        Ok(value.map(|value| value.value().to_vec()).unwrap_or_default())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        self.0.capture(|view, out| {
            for row in view.open_table(VALUES)?.iter()? {
                let (_, value) = row?;
                out.write_all(&(value.value().len() as u32).to_le_bytes())?;
                out.write_all(value.value())?;
            }
            Ok(())
        })
    }

    /// With this method, the library need not snapshot the database periodically.
    fn sync_through(&mut self, mark: Mark) -> Result<bool, BoxError> {
        let tx = self.0.begin_write()?;
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.0.sync(tx).map(|()| true)
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let (mut rows, mut len, mut value) = (BufReader::new(snapshot), [0; 4], Vec::new());
        self.0.stage(VALUES, |values| {
            if rows.fill_buf()?.is_empty() {
                return Ok(None);
            }
            rows.read_exact(&mut len)?;
            value.resize(u32::from_le_bytes(len) as usize, 0);
            rows.read_exact(&mut value)?;
            values.insert(key(&value)?, value.as_slice())?;
            Ok(Some(value.len()))
        })?;
        let tx = self.0.begin_write()?;
        swap_in(&tx, VALUES)?;
        tx.open_table(MARK)?.insert((), mark.to_bytes().as_slice())?;
        self.0.sync(tx)
    }
}
