//! A state machine in redb or SQLite whose commands are plain bytes.
//!
//! The first eight bytes of a command are its key. A command with only a key makes the Store
//! generate a megabyte of rows. A large state thus needs no large log, which would distort the
//! memory measurements.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use raftline::redb::{self, AnyTable, TableDefinition};
use raftline::typed::Codec;
use raftline::{
    Capture, Command, Context, Incarnation, Index, Mailbox, Result, Snapshot, Store, sqlite,
};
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

/// The `Config::program_version` of the migration.
pub(crate) const VERSION: u32 = 1;

struct Values;

/// Passes each row that a command writes to `insert`.
fn rows(command: &[u8], mut insert: impl FnMut(u64, &[u8]) -> Result<()>) -> Result<()> {
    let key = u64::from_le_bytes(*command.first_chunk().ok_or("a command begins with its key")?);
    if command.len() > 8 {
        return insert(key, command);
    }
    let mut rows = (0..ROWS_PER_MB).map(|n| KEYS + key * ROWS_PER_MB + n);
    rows.try_for_each(|row| insert(row, &row.to_le_bytes().repeat(ROW / 8)))
}

impl redb::StateMachine for Values {
    type Command = Vec<u8>;
    type Reply = ();
    const TABLES: &[&dyn AnyTable] = &[&VALUES];

    fn apply(&self, tx: &redb::Transaction, command: Vec<u8>, _: &Context) -> Result<()> {
        let mut values = tx.open_table(VALUES)?;
        rows(&command, |key, value| Ok(values.insert(key, value).map(drop)?))
    }
}

impl sqlite::StateMachine for Values {
    type Command = Vec<u8>;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] =
        &[(VERSION, "CREATE TABLE pairs(key INTEGER PRIMARY KEY, value BLOB NOT NULL)")];

    fn apply(&self, tx: &sqlite::Transaction, command: Vec<u8>, _: &Context) -> Result<()> {
        let sql = "INSERT OR REPLACE INTO pairs VALUES(?, ?)";
        rows(&command, |key, value| Ok(tx.execute(sql, (key as i64, value)).map(drop)?))
    }
}

/// Decodes a command as the bytes that it is.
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

pub(crate) fn open_redb(dir: &Path) -> impl Store + use<> {
    Timed(redb::open_with_codec::<_, Plain>(dir, Values).unwrap())
}

/// Also returns a function that runs the migration, which proposals through a `Mailbox` do not.
pub(crate) fn open_sqlite(dir: &Path) -> (impl Store + use<>, impl AsyncFn(&Mailbox) + use<>) {
    let store = sqlite::open_with_codec::<_, Plain>(dir, Values).unwrap();
    let reader = store.reader();
    let migrate = async move |mailbox: &Mailbox| {
        reader.handle(mailbox.clone()).read(|_| Ok(())).await.unwrap();
    };
    (Timed(store), migrate)
}

/// Measures [`SLOWEST_APPLY_US`], which includes the commit.
struct Timed<S>(S);

#[raftline::async_trait]
impl<S: Store> Store for Timed<S> {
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

    async fn holds_no_data(&self) -> Result<bool> {
        self.0.holds_no_data().await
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

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<()> {
        S::check_snapshot(snapshot)
    }
}
