//! The Store under the conformance suite and the simulator.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use raftline::testing::rng::Rng;
use raftline::testing::store_suite;
use raftline::{Capture, Command, DigestView, Incarnation, Index, Result, Snapshot, Store, sqlite};

use super::{Program, encode};
use crate::support::simulate_database;

fn open(dir: &Path) -> sqlite::Store<Program<1>> {
    sqlite::open_migrated(dir, Program).unwrap().answering_queries()
}

fn command(rng: &mut Rng) -> Vec<u8> {
    let n = rng.below(9);
    encode(&match rng.below(8) {
        0 => format!("INSERT OR ROLLBACK INTO items(name) VALUES({n}) RETURNING id"),
        1 => format!("DELETE FROM items WHERE name = {n}; SELECT changes()"),
        2 => format!("INSERT INTO parts SELECT max(id) - {n} FROM items"),
        3 => format!("INSERT INTO texts VALUES('w{n}'); SELECT count(*) FROM texts('w{n}')"),
        4 => format!("REPLACE INTO timers VALUES(unixepoch() + {n})"),
        5 => format!("REPLACE INTO pairs VALUES({n}, randomblob(4))"),
        _ => "INSERT INTO stamps DEFAULT VALUES; SELECT last_insert_rowid()".to_owned(),
    })
}

fn query(rng: &mut Rng) -> Vec<u8> {
    encode(&format!("SELECT * FROM {}", ["names", "pairs", "parts"][rng.below(3) as usize]))
}

#[test]
fn the_store_keeps_the_laws_of_a_durable_store() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_owned();
    let seeds = 0..::support::seed_count(1);
    store_suite::check_durable(move |n| open(&root.join(n.to_string())), command, query, seeds);
}

/// A Store whose drop is a power loss, which keeps half of the WAL after its last sync. A run is
/// too short for a checkpoint.
struct Lossy {
    store: sqlite::Store<Program<1>>,
    dir: PathBuf,
    synced: u64,
}

const WAL: &str = "state.db-wal";

impl Lossy {
    /// Adds the number of entries that the power loss has undone to `undone`.
    fn open(dir: PathBuf, undone: &AtomicU64) -> Self {
        let closed = open(&dir).applied().unwrap();
        for name in ["state.db", WAL].into_iter().filter(|_| dir.join("kept").exists()) {
            fs::rename(dir.join("kept").join(name), dir.join(name)).unwrap();
        }
        let store = open(&dir);
        undone.fetch_add(closed - store.applied().unwrap(), Ordering::Relaxed);
        Self { store, synced: wal_length(&dir), dir }
    }
}

fn wal_length(dir: &Path) -> u64 {
    dir.join(WAL).metadata().unwrap().len()
}

impl Drop for Lossy {
    fn drop(&mut self) {
        let (kept, mut wal) = (self.dir.join("kept"), fs::read(self.dir.join(WAL)).unwrap());
        fs::create_dir_all(&kept).unwrap();
        fs::copy(self.dir.join("state.db"), kept.join("state.db")).unwrap();
        wal.truncate(wal.len().midpoint(self.synced as usize));
        fs::write(kept.join(WAL), wal).unwrap();
    }
}

#[raftline::async_trait]
impl Store for Lossy {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        self.store.apply_commands(batch).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.store.query(query).await
    }

    async fn capture(&self) -> Result<Capture> {
        self.store.capture().await
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        self.store.digest().await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.store.restore_from(snapshot).await.inspect(|()| self.synced = wal_length(&self.dir))
    }

    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        self.store.sync_through(index).await.inspect(|_| self.synced = wal_length(&self.dir))
    }

    async fn belongs_to(&mut self, directory: Incarnation) -> Result<()> {
        self.store.belongs_to(directory).await
    }

    fn applied(&self) -> Option<Index> {
        self.store.applied()
    }

    fn restores_at_any_index(&self) -> bool {
        true
    }

    fn remembers_answers(&self) -> bool {
        true
    }
}

#[test]
fn replicas_stay_equal_through_power_losses_wipes_and_restores() {
    simulate_database("power=2500 resync=4000", Lossy::open, (command, query), true);
}
