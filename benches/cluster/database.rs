//! A state machine in redb whose commands are plain bytes.
//!
//! The first eight bytes of a command are its key. A command with only a key makes the Store
//! generate a megabyte of rows. A large state thus needs no large log, which would distort the
//! memory measurements.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use raftline::redb::{
    AnyTable, Queries, ReadTransaction, StateMachine, TableDefinition, Transaction,
};
use raftline::typed::Codec;
use raftline::{Capture, Command, Context, Incarnation, Index, Result, Snapshot, Store};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde::de::value::{Error as Undecodable, SeqDeserializer};

use crate::load::KEYS;

const VALUES: TableDefinition<u64, &[u8]> = TableDefinition::new("values");

/// The size of a generated row in bytes: it fills a page.
const ROW: usize = 4000;
const ROWS_PER_MB: u64 = 250;

/// The longest `apply` since the last reset, in microseconds. It is a lower bound for the latency
/// of the slowest write.
pub(crate) static SLOWEST_APPLY_US: AtomicU64 = AtomicU64::new(0);

struct Values;

fn key(command: &[u8]) -> Result<u64> {
    Ok(u64::from_le_bytes(*command.first_chunk().ok_or("a command begins with its key")?))
}

impl StateMachine for Values {
    type Command = Vec<u8>;
    type Reply = ();
    const TABLES: &[&dyn AnyTable] = &[&VALUES];

    fn apply(&self, tx: &Transaction, command: Vec<u8>, _: &Context) -> Result<()> {
        let (mut values, key) = (tx.open_table(VALUES)?, key(&command)?);
        if command.len() > 8 {
            values.insert(key, command.as_slice())?;
            return Ok(());
        }
        for row in (0..ROWS_PER_MB).map(|n| KEYS + key * ROWS_PER_MB + n) {
            values.insert(row, row.to_le_bytes().repeat(ROW / 8).as_slice())?;
        }
        Ok(())
    }
}

impl Queries for Values {
    type Query = Vec<u8>;
    type Answer = Vec<u8>;

    fn query(&self, tx: &ReadTransaction, query: Vec<u8>) -> Result<Vec<u8>> {
        let value = tx.open_table(VALUES)?.get_owned(key(&query)?)?;
        Ok(value.map(|value| value.value().to_vec()).unwrap_or_default())
    }
}

/// Decodes a command or a query as the bytes that it is.
struct Plain;

impl Codec for Plain {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        bincode::serialize(value).map_err(|e| e.to_string())
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        let bytes = SeqDeserializer::<_, Undecodable>::new(bytes.iter().copied());
        T::deserialize(bytes).map_err(|e| e.to_string())
    }
}

/// Measures [`SLOWEST_APPLY_US`], which includes the commit.
pub(crate) struct Database(raftline::redb::Store<Values, Plain>);

impl Database {
    pub(crate) fn open(dir: &Path) -> Result<Self> {
        Ok(Self(raftline::redb::open_with_codec(dir, Values)?.answering_queries()))
    }
}

#[raftline::async_trait]
impl Store for Database {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let began = Instant::now();
        let replies = self.0.apply_commands(batch).await;
        SLOWEST_APPLY_US.fetch_max(began.elapsed().as_micros() as u64, Ordering::Relaxed);
        replies
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.0.query(query).await
    }

    async fn capture(&self) -> Result<Capture> {
        self.0.capture().await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.0.restore_from(snapshot).await
    }

    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        self.0.sync_through(index).await
    }

    async fn belongs_to(&mut self, directory: Incarnation) -> Result<()> {
        self.0.belongs_to(directory).await
    }

    fn applied(&self) -> Option<Index> {
        self.0.applied()
    }

    fn disk_path(&self) -> Option<PathBuf> {
        self.0.disk_path()
    }

    fn blocks(&self) -> bool {
        true
    }
}
