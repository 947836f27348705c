//! A bad release of a program in SQLite: what finds it before the deploy, and during it.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use raftline::sqlite::{self, Sqlite, StateMachine, Transaction};
use raftline::testing::Recording;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Codec, Handle, MessagePack};
use raftline::{Config, Context, Result};

use super::Program;
use crate::support::{
    Running, Spawn, addrs, assert_contains, crash_all, in_memory, on_disk, one_cluster,
    within_limit,
};

/// Has so many migrations, and limits the draws at the program versions that its function accepts.
struct Water<const MIGRATIONS: usize>(fn(u32) -> bool);

const SCHEMA: &[(u32, &str)] = &[
    (1, "CREATE TABLE draws(litres INTEGER)"),
    (2, "ALTER TABLE draws ADD COLUMN note TEXT; CREATE INDEX by_size ON draws(litres)"),
];

impl<const N: usize> StateMachine for Water<N> {
    type Command = u32;
    type Reply = bool;
    const MIGRATIONS: &[(u32, &str)] = SCHEMA.split_at(N).0;

    fn apply(&self, tx: &Transaction, litres: u32, context: &Context) -> Result<bool> {
        let is_refused = litres > 30 && self.0(context.program_version());
        Ok(!is_refused && tx.execute("INSERT INTO draws(litres) VALUES(?)", [litres])? == 1)
    }
}

fn recording<M: StateMachine>(version: u32, new: fn() -> M) -> Recording<Vec<u8>> {
    let folder = tempfile::tempdir().unwrap();
    let count = AtomicU32::new(0);
    let open = move || {
        let unused = folder.path().join(count.fetch_add(1, Ordering::Relaxed).to_string());
        sqlite::open_migrated(unused, new()).unwrap()
    };
    Recording::store(version, open, [], |bytes| M::needs(&MessagePack::decode(bytes).unwrap()))
}

fn draws() -> [Vec<u8>; 2] {
    [5, 40].map(|litres: u32| MessagePack::encode(&litres).unwrap())
}

#[test]
fn the_manual_shows_the_function_that_these_tests_use() {
    let function = |text: &'static str| {
        let rest = text.lines().skip_while(|line| !line.starts_with("fn recording<"));
        Vec::from_iter(rest.take_while(|line| *line != "}"))
    };
    let shown = function(include_str!("../../../docs/changing.md"));
    assert_eq!(shown, function(include_str!("releases.rs")));
}

#[test]
fn a_recording_accepts_a_migration_and_finds_a_forgotten_version_check_or_a_revert() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second] = ["1.rec", "2.rec"].map(|name| dir.path().join(name));
    recording(1, || Water::<1>(|_| false)).record(&first, draws()).unwrap();
    let limit = recording(2, || Water::<2>(|version| version >= 2));
    limit.check(&first).unwrap();
    limit.record(&second, draws()).unwrap();

    let forgotten = recording(2, || Water::<2>(|_| true)).check(&first);
    assert_contains(forgotten.unwrap_err(), &["entry 2: the reply differs"]);
    let revert = recording(3, || Water::<2>(|_| false)).check(&second);
    assert_contains(revert.unwrap_err(), &["entry 2: the reply differs"]);
    let undo = recording(3, || Water::<2>(|version| version == 2));
    undo.check(&first).unwrap();
    undo.check(&second).unwrap();

    let other_schema = recording(2, || Program::<1>).check(&first);
    assert_contains(other_schema.unwrap_err(), &["must never be edited"]);
    let old = recording(1, || Water::<1>(|_| false)).check(&second);
    assert_contains(old.unwrap_err(), &["migration 2, which this program does not know"]);
}

type Node = (Running, Handle<Sqlite<Water<1>>>);

fn start(root: &Path, network: &MemoryNetwork, id: u64, version: u32, water: Water<1>) -> Node {
    let dir = root.join(id.to_string());
    let store = sqlite::open(dir.join("sqlite"), water).unwrap();
    let reader = store.reader();
    let raft = in_memory(network, id, store, Config { program_version: version, ..on_disk(dir) });
    let handle = reader.handle(raft.mailbox());
    (raft.spawn_start(id, &addrs(3)), handle)
}

#[simulated(multi_thread)]
async fn r33_an_upgraded_database_that_differs_keeps_only_the_old_nodes_from_a_restart() {
    let root = tempfile::tempdir().unwrap();
    let network = MemoryNetwork::new(1);
    let [(one, _), (two, water), (three, _)] =
        [1, 2, 3].map(|id| start(root.path(), &network, id, 1, Water(|_| false)));
    one_cluster([&one, &two, &three], 3).await;
    assert!(water.propose_once("before", 40).await.unwrap());
    three.stop().await;
    let (three, _) = start(root.path(), &network, 3, 2, Water(|_| true));
    water.propose_once("during", 40).await.unwrap();

    let is_stopped = async |id| {
        two.may_restart(id).await.is_err_and(|e| e.to_string().contains("Stop the rollout"))
    };
    within_limit(async {
        while !(is_stopped(1).await && is_stopped(2).await) {}
        while two.may_restart(3).await.is_err() || three.ready().is_ok() {}
    })
    .await;
    crash_all([one, two, three]).await;
}
