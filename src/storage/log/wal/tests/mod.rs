//! Tests of the durable log over the faulty file layer.

#![expect(clippy::unwrap_used, reason = "tests")]

mod basics;
mod crash;
mod directory;
mod faults;
mod flips;
mod full_disk;
mod resources;
mod scrub;
mod stream;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::{Wal, WalOptions};
use crate::error::StorageError;
use crate::storage::log::{LogBatch, LogStorage, Recovered, SnapshotRecord};
use crate::storage::vfs::Vfs;
use crate::testing::crash_states::script::{at, entries, identity, vote};
use crate::testing::log_suite::{apply, apply_compaction};
use crate::testing::vfs::FaultyVfs;
use crate::types::{HardState, Identity, Incarnation, Position};

const DIR: &str = "/data/log";
/// So small that every script needs several segments.
const SEGMENT: u64 = 2048;

fn dir() -> &'static Path {
    Path::new(DIR)
}

/// Without the thread that prepares segments, the order of the calls is the same in every run.
fn options(segment_size: u64) -> WalOptions {
    WalOptions { segment_size, prepare_ahead: false }
}

fn open_with(vfs: &(impl Vfs + Clone), options: WalOptions) -> Result<Wal, StorageError> {
    Wal::open(Arc::new(vfs.clone()), dir(), options)
}

fn open(vfs: &FaultyVfs) -> Result<Wal, StorageError> {
    open_with(vfs, options(SEGMENT))
}

/// The log, its recovered state without the note about a dropped tail, and that note.
type Started = (Wal, Recovered, Option<String>);
type Loaded = Result<Started, StorageError>;

/// Loads the log and writes its identity again, as a start does.
fn resume(mut wal: Wal) -> Loaded {
    let mut recovered = wal.load()?;
    let tail = recovered.dropped_tail.take();
    recovered.identity.iter().try_for_each(|identity| wal.identify(identity))?;
    Ok((wal, recovered, tail))
}

fn load(vfs: &FaultyVfs) -> Loaded {
    resume(open(vfs)?)
}

/// Checks that a start has succeeded, and has found one of the allowed states.
fn require_allowed(loaded: Loaded, allowed: &[Recovered], what: &str) -> Started {
    let started = loaded.unwrap_or_else(|e| panic!("{what}: {e}"));
    assert!(allowed.contains(&started.1), "{what}: found {:?}, allowed {allowed:?}", started.1);
    started
}

/// The state that a start would recover now.
fn recovered(vfs: &FaultyVfs) -> Recovered {
    load(&vfs.fork()).unwrap().1
}

/// A loaded log with an identity, after one more write for each of these batches.
fn written(
    vfs: &FaultyVfs,
    options: WalOptions,
    batches: impl IntoIterator<Item = LogBatch>,
) -> Wal {
    let mut wal = open_with(vfs, options).unwrap();
    wal.load().unwrap();
    wal.identify(&identity(1)).unwrap();
    batches.into_iter().for_each(|batch| wal.append(&[batch]).unwrap());
    wal
}

/// A new disk, and a log on it that has these writes.
fn new_log(segment_size: u64, batches: impl IntoIterator<Item = LogBatch>) -> (FaultyVfs, Wal) {
    let vfs = FaultyVfs::new();
    (vfs.clone(), written(&vfs, options(segment_size), batches))
}

/// A batch for each index, with one entry of this size.
fn singles(indices: std::ops::RangeInclusive<u64>, size: usize) -> impl Iterator<Item = LogBatch> {
    indices.map(move |index| entries(index, index, 1, size))
}

/// Appends the entries one by one, records a snapshot at `through`, and compacts up to there.
fn fill_and_compact(wal: &mut Wal, batches: impl IntoIterator<Item = LogBatch>, through: u64) {
    let record = snapshot(at(through, 1), false);
    batches.into_iter().chain([record]).for_each(|batch| wal.append(&[batch]).unwrap());
    wal.compact(at(through, 1)).unwrap();
}

/// The paths of the segment files, in the order of their names.
fn segments(vfs: &FaultyVfs) -> Vec<PathBuf> {
    let mut names = vfs.list(dir()).unwrap();
    names.sort();
    names.iter().filter(|name| name.starts_with("wal-")).map(|name| dir().join(name)).collect()
}

fn segment_lengths(vfs: &FaultyVfs) -> Vec<u64> {
    segments(vfs).iter().map(|path| vfs.contents(path).unwrap().len() as u64).collect()
}

/// Every file with its bytes. None if the directory is missing.
fn image(vfs: &FaultyVfs) -> Option<std::collections::BTreeMap<String, Vec<u8>>> {
    let names = vfs.list(dir()).ok()?;
    Some(names.into_iter().map(|n| (n.clone(), vfs.contents(&dir().join(n)).unwrap())).collect())
}

fn edit(vfs: &FaultyVfs, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = vfs.contents(path).unwrap();
    change(&mut bytes);
    vfs.set_contents(path, bytes);
}

#[track_caller]
fn has(text: impl ToString, words: &[&str]) {
    let text = text.to_string();
    assert!(words.iter().all(|words| text.contains(words)), "{words:?}: {text}");
}

/// Makes the calls that `next` derives from the acknowledged state, until one fails. Returns its
/// error, and the states that recovery may find: the last acknowledged one, and those that the
/// failed call passes through.
fn run_steps(
    wal: &mut Wal,
    mut model: Recovered,
    mut next: impl FnMut(&Recovered) -> Option<Step>,
) -> (Vec<Recovered>, Option<StorageError>) {
    while let Some(step) = next(&model) {
        let mut states = step.states(&model);
        if let Err(error) = step.run(wal) {
            return ([vec![model], states].concat(), Some(error));
        }
        model = states.pop().unwrap();
    }
    (vec![model], None)
}

/// [`run_steps`] with a script, on an empty log.
fn run_script(wal: &mut Wal, steps: &[Step]) -> (Vec<Recovered>, Option<StorageError>) {
    let mut steps = steps.iter().cloned();
    run_steps(wal, Recovered::default(), |_| steps.next())
}

fn snapshot(position: Position, installing: bool) -> LogBatch {
    let snapshot = Some(SnapshotRecord { position, installing });
    LogBatch { snapshot, ..LogBatch::default() }
}

fn membership(bytes: &'static str) -> LogBatch {
    let membership = Some(Bytes::from_static(bytes.as_bytes()));
    LogBatch { membership, ..LogBatch::default() }
}

fn reset(position: Position) -> LogBatch {
    LogBatch { reset: Some(position), ..snapshot(position, true) }
}

/// One call of the log.
#[derive(Clone, Debug)]
enum Step {
    Identify(u64),
    Append(Vec<LogBatch>),
    Compact(Position),
    Close,
}

impl Step {
    fn run(&self, wal: &mut Wal) -> Result<(), StorageError> {
        match self {
            Self::Identify(boot) => wal.identify(&identity(*boot)),
            Self::Append(batches) => wal.append(batches),
            Self::Compact(position) => wal.compact(*position),
            Self::Close => wal.close(),
        }
    }

    /// The states that the log passes through during the call. The last one is the result.
    fn states(&self, before: &Recovered) -> Vec<Recovered> {
        let mut model = before.clone();
        match self {
            Self::Identify(boot) => model.identity = Some(identity(*boot)),
            Self::Append(batches) => {
                let step = |batch| {
                    apply(&mut model, batch);
                    model.clone()
                };
                let states: Vec<Recovered> = batches.iter().map(step).collect();
                return if states.is_empty() { vec![before.clone()] } else { states };
            }
            Self::Compact(position) => apply_compaction(&mut model, *position),
            Self::Close => {}
        }
        vec![model]
    }
}

fn scripts_on_both_systems() -> impl Iterator<Item = (&'static str, Vec<Step>, fn() -> FaultyVfs)> {
    let on = |empty| scripts().into_iter().map(move |(name, steps)| (name, steps, empty));
    FaultyVfs::SYSTEMS.into_iter().flat_map(on)
}

/// The workloads. Together they contain each kind of change, and several segments.
fn scripts() -> Vec<(&'static str, Vec<Step>)> {
    let one = |batch| Step::Append(vec![batch]);
    let append = vec![
        one(entries(1, 3, 1, 100)),
        Step::Append(vec![entries(4, 6, 1, 200), entries(7, 7, 1, 30), vote(2, 0)]),
        one(entries(8, 8, 2, 900)),
        one(entries(9, 9, 2, 10)),
    ];
    let overwrite = vec![
        one(entries(1, 9, 1, 60)),
        one(LogBatch { entries: entries(4, 5, 2, 500).entries, ..vote(2, 3) }),
        one(entries(5, 9, 2, 300)),
        one(entries(2, 2, 2, 40)),
        Step::Close,
    ];
    let compact = vec![
        one(entries(1, 4, 1, 300)),
        one(entries(5, 8, 1, 300)),
        one(snapshot(at(7, 1), false)),
        Step::Compact(at(6, 1)),
        one(entries(9, 12, 1, 300)),
        one(snapshot(at(12, 1), false)),
        Step::Compact(at(12, 1)),
        one(entries(13, 16, 1, 300)),
        one(entries(17, 20, 1, 300)),
    ];
    let records = vec![
        one(membership("one")),
        one(entries(1, 5, 1, 300)),
        one(membership("two")),
        Step::Identify(2),
        Step::Append(vec![reset(at(40, 2)), entries(41, 44, 2, 300)]),
        one(snapshot(at(40, 2), false)),
        Step::Append(vec![vote(3, 2), entries(43, 46, 3, 300)]),
        Step::Close,
    ];
    let large = [(1, 2, 10), (3, 5, 1500), (6, 6, 10), (5, 5, 5000)];
    let large = large.map(|(from, to, size)| one(entries(from, to, 1, size))).into();
    let names = ["append", "overwrite", "compact", "records and reset", "larger than a segment"];
    let begun = |steps| [vec![Step::Identify(1), one(vote(1, 1))], steps].concat();
    names.into_iter().zip([append, overwrite, compact, records, large].map(begun)).collect()
}
