//! The conformance suite and the simulator.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use raftline::Capture;
use raftline::testing::rng::Rng;
use raftline::testing::{sim, store_suite};

use super::*;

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

    fn remembers_answers(&self) -> bool {
        true
    }
}

fn simulate<S: Store>(seed: u64, open: impl Fn(PathBuf) -> S + Send + 'static) {
    let dir = tempfile::tempdir().unwrap();
    let (root, disks) = (dir.path().to_owned(), Mutex::new(HashMap::<u64, u64>::new()));
    let open = move |id, wiped: bool| {
        let mut disks = disks.lock().unwrap();
        let disk = disks.entry(id).or_default();
        *disk += u64::from(wiped);
        open(root.join(format!("{id}-{disk}")))
    };
    let plan = format!(
        "seed={seed} seconds=8 keyed=60 syncs=1 snapshot_entries=20 trailing=5 kill=1500 wipe=3000 \
         readmit=100"
    );
    let subject = sim::Subject::durable(open, command, query);
    sim::run_with(&plan.parse().unwrap(), subject).unwrap_or_else(|failed| panic!("{failed}"));
}

#[test]
fn it_survives_kills_and_wipes_in_the_simulator() {
    simulate(1, |dir| open(&dir));
}

#[test]
fn it_survives_the_loss_of_unsynced_commits_in_the_simulator() {
    let undone = Arc::<AtomicU64>::default();
    let count = undone.clone();
    simulate(2, move |dir| Killed::open(dir, &count));
    assert_eq!(undone.load(Ordering::Relaxed) > 0, cfg!(unix));
}
