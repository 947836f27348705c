//! What a directory holds, and whether a node may start on it.

use super::*;
use crate::runtime::driver::tests::{bootstrap_record, membership, opened};
use crate::storage::log::SnapshotRecord;
use crate::storage::log::memory::MemoryLog;
use crate::storage::snapshot::fake_disk::FakeDisk;
use crate::types::Entry;

/// What was agreed to is remembered, is no membership, and gives way to what is founded.
#[test]
fn an_agreement_is_durable_and_is_no_membership() {
    let (log, (_, snapshots)) = (MemoryLog::new(), FakeDisk::with_snapshots());
    let opened = || opened(&log, &snapshots);
    let mut first = opened();
    let founding = bootstrap_record(&first, 2);
    first.agree(Some(&founding)).unwrap();
    let mut again = opened();
    assert_eq!(again.agreed().unwrap().as_ref(), Some(&founding));
    assert_eq!(again.membership().unwrap(), None);
    assert_eq!(again.interrupted_bootstrap().unwrap(), None);
    again.agree(None).unwrap();
    let mut again = opened();
    assert_eq!(again.agreed().unwrap(), None);
    again.agree(Some(&founding)).unwrap();
    again.bootstrap(&founding).unwrap();
    let again = opened();
    assert_eq!(again.identity.cluster, Some((founding.cluster_id, 1)));
    assert_eq!(again.membership().unwrap().as_ref(), Some(&founding));
    assert_eq!(again.agreed().unwrap(), None);

    let error = opened().bootstrap(&membership(1, &[1])).unwrap_err().to_string();
    assert!(error.contains("does not name it"), "{error}");
}

/// A log on a disk in memory, snapshots at 4 and 8, and what a start makes of it.
struct World {
    log: MemoryLog,
    disk: FakeDisk,
    snapshots: SnapshotDir,
}

impl World {
    /// So many voters, this node among them; entries 2 to 10.
    fn new(voters: u64) -> Self {
        let (disk, snapshots) = FakeDisk::with_snapshots();
        let world = Self { log: MemoryLog::new(), disk, snapshots };
        let mut first = world.opened();
        let founding = bootstrap_record(&first, voters);
        first.bootstrap(&founding).unwrap();
        world.append(2..=10);
        for index in [4, 8] {
            world.snapshots.put(at(index), founding.clone(), b"state");
        }
        world.record(8, false);
        world
    }

    fn opened(&self) -> Opened {
        opened(&self.log, &self.snapshots)
    }

    fn append(&self, indices: std::ops::RangeInclusive<Index>) {
        let entries = indices.map(|index| Entry { term: 1, index, ..Entry::default() }).collect();
        self.log.clone().append(&[LogBatch { entries, ..LogBatch::default() }]).unwrap();
    }

    fn record(&self, index: Index, installing: bool) {
        let snapshot = Some(SnapshotRecord { position: at(index), installing });
        // What is being installed has taken the place of the log.
        let reset = installing.then_some(at(index));
        let batch = LogBatch { reset, snapshot, ..LogBatch::default() };
        self.log.clone().append(&[batch]).unwrap();
    }

    /// Flips a bit of the last byte: of the Store's own.
    fn damage(&self, index: Index) {
        self.disk.damage(&self.snapshots.path(at(index)), None);
    }

    /// The index of the snapshot that is used, and whether another is to be taken.
    fn start(&self, held: Option<Index>) -> Result<(Option<Index>, bool)> {
        let (boot, _) = self.opened().into_boot(held)?;
        Ok((boot.snapshot.map(|(_, meta)| meta.position.index), boot.snapshot_lost))
    }
}

fn at(index: Index) -> Position {
    Position { index, term: 1 }
}

/// The newest snapshot is the first choice only: an older one does, the Store itself, or the
/// founding.
#[test]
fn a_start_uses_whatever_reaches_the_log() {
    let world = World::new(1);
    assert_eq!(world.start(None).unwrap(), (Some(8), false));
    world.damage(8);
    assert_eq!(world.start(None).unwrap(), (Some(4), true));
    // Its body is not needed where the log reaches the Store: whoever sends it finds out.
    assert_eq!(world.start(Some(5)).unwrap(), (Some(8), false));
    assert_eq!(world.start(Some(9)).unwrap(), (Some(8), false));
    world.snapshots.retain(5, |_| false).unwrap();
    assert_eq!(world.start(None).unwrap(), (None, true), "the log begins at the founding");
    world.snapshots.retain(9, |_| false).unwrap();
    assert_eq!(world.start(None).unwrap(), (None, true), "no file is left");
    assert_eq!(world.start(Some(9)).unwrap(), (None, true));
}

#[test]
fn an_older_snapshot_serves_only_if_the_log_goes_on_from_it() {
    let world = World::new(1);
    world.log.clone().compact(at(4)).unwrap();
    world.damage(8);
    assert_eq!(world.start(None).unwrap(), (Some(4), true));
    world.log.clone().compact(at(5)).unwrap();
    assert!(world.start(None).is_err());
    assert!(world.start(Some(4)).is_err());
    assert_eq!(world.start(Some(5)).unwrap(), (Some(8), false), "the store goes on from 5");
    world.snapshots.retain(9, |_| false).unwrap();
    assert_eq!(world.start(Some(5)).unwrap(), (None, true));
}

/// To start again with an empty directory is right where others have the data, and the end of it
/// where nobody has.
#[test]
fn who_lacks_what_the_log_goes_on_from_is_told_what_is_right_for_it() {
    for (voters, right) in [
        (1, "Do NOT empty the data directory: this node is the only member"),
        (2, "Do NOT empty the data directory yet: the others cannot elect a leader"),
        (3, "start with an empty data directory, and an empty Store"),
    ] {
        let world = World::new(voters);
        world.log.clone().compact(at(5)).unwrap();
        world.damage(8);
        let error = world.start(None).unwrap_err();
        assert!(matches!(error, Error::Storage(StorageError::Corrupt { .. })), "{error}");
        assert!(error.to_string().contains(right), "{voters} voters: {error}");
        world.snapshots.retain(9, |_| false).unwrap();
        let error = world.start(None).unwrap_err().to_string();
        assert!(error.contains("is missing") && error.contains(right), "{voters}: {error}");
    }
}

/// Half of it may be in the Store: its word counts again with the first entry above it.
#[test]
fn a_snapshot_that_was_being_installed_has_no_substitute_but_a_store_beyond_it() {
    let world = World::new(3);
    world.record(8, true);
    assert_eq!(world.start(Some(8)).unwrap(), (Some(8), false));
    world.damage(8);
    assert!(world.start(None).is_err() && world.start(Some(8)).is_err());
    world.append(9..=9);
    assert_eq!(world.start(Some(9)).unwrap(), (None, true));
}

#[test]
fn a_store_that_has_applied_more_than_the_log_holds_does_not_belong_to_it() {
    let error = World::new(1).start(Some(11)).unwrap_err().to_string();
    assert!(error.contains("ends at index 10") && error.contains("up to index 11"), "{error}");
}

#[test]
fn r23_two_starts_with_the_same_count_have_different_tokens() {
    let world = World::new(1);
    let identity = world.opened().identity;
    let [one, other] = [(); 2].map(|()| {
        world.log.clone().identify(&identity).unwrap();
        world.opened().into_boot(None).unwrap().0
    });
    assert_eq!(one.identity, other.identity);
    assert_ne!(one.token, other.token);
}
