//! Runs a Store in a database in the simulator.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use raftline::Store;
use raftline::testing::rng::Rng;
use raftline::testing::sim::{self, Knob, Mark, Subject, Summary};

const PLAN: &str = "seconds=8 think_ms=100 keyed=60 syncs=1 snapshot_entries=20 trailing=2 \
    wipe=4000 readmit=100 restore=1500";
const MARKS: [Mark; 3] = [Mark::KeyAgain, Mark::SnapshotInstalled, Mark::StateReplaced];
/// The test fails if this many seeds leave a situation out.
const MAX_SEEDS: u64 = 20;

type Draw = fn(&mut Rng) -> Vec<u8>;

/// Runs seeds with these further knobs until they have met a wipe and all of [`MARKS`]. `open` gets
/// the directory of a disk, and a counter for the entries that crashes have undone. If `loses` is
/// true, that must rise, too.
pub(crate) fn simulate_database<S: Store>(
    knobs: &str,
    open: fn(PathBuf, &AtomicU64) -> S,
    (command, query): (Draw, Draw),
    loses: bool,
) {
    let (undone, mut met) = (Arc::<AtomicU64>::default(), Summary::default());
    for seed in 0..MAX_SEEDS {
        let dir = tempfile::tempdir().unwrap();
        let (root, counter) = (dir.path().to_owned(), undone.clone());
        let disks = Mutex::new(HashMap::<u64, u64>::new());
        let open = move |id, wiped: bool| {
            let mut disks = disks.lock().unwrap();
            let disk = disks.entry(id).or_default();
            *disk += u64::from(wiped);
            open(root.join(format!("{id}-{disk}")), &counter)
        };
        let plan = format!("seed={seed} {PLAN} {knobs}").parse().unwrap();
        let run = sim::run_with(&plan, Subject::durable(open, command, query));
        met.add(&run.unwrap_or_else(|failure| panic!("{failure}")));
        if met.stats.faults(Knob::Wipe) > 0
            && MARKS.iter().all(|mark| met.marks.count(*mark) > 0)
            && (!loses || undone.load(Ordering::Relaxed) > 0)
        {
            return;
        }
    }
    let counts = MARKS.map(|mark| (mark, met.marks.count(mark)));
    panic!("a situation was never met: {counts:?}, {undone:?} entries undone; {met}");
}
