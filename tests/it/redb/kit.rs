//! The conformance suite and the simulator.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use raftline::Capture;
use raftline::testing::rng::Rng;
use raftline::testing::store_suite;

use super::*;
use crate::support::simulate_database;

fn command(rng: &mut Rng) -> Vec<u8> {
    let command = match rng.below(10) {
        0 => Command::Raid,
        1 => Command::Bonus { account: rng.below(4), after_ms: rng.below(500) },
        2..6 => Command::Transfer(rng.below(4), rng.below(4), rng.below(20)),
        _ => Command::Deposit(rng.below(4), rng.below(10)),
    };
    MessagePack::encode(&command).unwrap()
}

fn query(_: &mut Rng) -> Vec<u8> {
    MessagePack::encode(&()).unwrap()
}

#[test]
fn it_keeps_the_laws_of_a_durable_store() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_owned();
    store_suite::check_durable(move |n| open(&root.join(n.to_string())), command, query, 0..1);
}

/// A Store whose drop is a kill. redb syncs when it is closed, so the next start gets a copy of the
/// file from before that. Windows forbids copying an open database.
///
/// It has no digest: the simulator would take one after each batch, and each view syncs.
struct Killed {
    store: Stored,
    dir: PathBuf,
}

impl Killed {
    /// Adds the number of entries that the last kill has undone to `undone`.
    fn open(dir: PathBuf, undone: &AtomicU64) -> Self {
        let closed = open(&dir).applied().unwrap();
        if dir.join("killed").exists() {
            fs::rename(dir.join("killed"), dir.join("state.redb")).unwrap();
        }
        let store = open(&dir);
        undone.fetch_add(closed - store.applied().unwrap(), Ordering::Relaxed);
        Self { store, dir }
    }
}

impl Drop for Killed {
    fn drop(&mut self) {
        if cfg!(unix) {
            fs::copy(self.dir.join("state.redb"), self.dir.join("killed")).unwrap();
        }
    }
}

#[raftline::async_trait]
impl Store for Killed {
    async fn apply_commands(&mut self, batch: &[raftline::Command<'_>]) -> Vec<Result<Vec<u8>>> {
        self.store.apply_commands(batch).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.store.query(query).await
    }

    async fn capture(&self) -> Result<Capture> {
        self.store.capture().await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.store.restore_from(snapshot).await
    }

    async fn sync_through(&mut self, index: Index) -> Result<bool> {
        self.store.sync_through(index).await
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
fn it_survives_kills_wipes_and_restores_in_the_simulator() {
    simulate_database("kill=2500", |dir, _| open(&dir), (command, query), false);
}

#[test]
fn it_survives_the_loss_of_unsynced_commits_in_the_simulator() {
    simulate_database("kill=2500", Killed::open, (command, query), cfg!(unix));
}
