//! Tests of the shared log that random workloads do not cover: bounds, costs and refusals.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::path::Path;

use super::*;
use crate::base::rng::Rng;
use crate::storage::log::wal::{examine, rejoin};
use crate::storage::log::{LogStorage, shared::MAX_SMALL_SNAPSHOT};
use crate::storage::vfs::Vfs;
use crate::testing::crash_states::script::{at, entries, identity, vote};
use crate::testing::crash_states::shared::model::Call;
use crate::testing::crash_states::shared::run::{DIR, Run};
use crate::testing::log_suite;
use crate::testing::vfs::{CrashStyle, FaultyVfs};
use crate::types::{Identity, Incarnation};

const SEGMENT: u64 = 8 << 10;

fn id(group: u64) -> ReplicaId {
    ReplicaId { group, raft_id: 1 }
}

fn create(group: u64, first: LogBatch) -> Record {
    Record::Create { replica: id(group), catalogue: group, about: "about".into(), first }
}

fn append(group: u64, batch: LogBatch) -> Record {
    Record::Append { replica: id(group), batch, file: None }
}

fn write(run: &mut Run, records: impl IntoIterator<Item = Record>) {
    run.call(&Call::Append(Vec::new(), records.into_iter().collect())).unwrap();
}

/// A log in which group 0 and the groups 2 to `last` have entries, and are quiet from then on.
fn quiet(last: u64, count: u64, size: usize) -> Run {
    let mut run = Run::start(&FaultyVfs::new(), SEGMENT).unwrap();
    let own = LogBatch { snapshot: log_suite::record(at(2, 1), false).snapshot, ..vote(1, 1) };
    run.call(&Call::Append(vec![entries(1, 3, 1, 50), own], Vec::new())).unwrap();
    write(&mut run, [create(1, vote(1, 1))]);
    (2..=last).for_each(|group| write(&mut run, [create(group, entries(1, count, 1, size))]));
    run
}

/// Group 1 replaces its only entry by one of 300 bytes.
fn busy(run: &mut Run) {
    write(run, [append(1, entries(1, 1, 1, 300))]);
}

fn require_restart(run: &Run) {
    assert_eq!(Run::load(&run.vfs.fork(), SEGMENT).unwrap().model, run.model);
}

fn files(vfs: &FaultyVfs) -> Vec<(std::path::PathBuf, Vec<u8>)> {
    let paths = vfs.list(Path::new(DIR)).unwrap().into_iter().map(|name| Path::new(DIR).join(name));
    paths.map(|path| (path.clone(), vfs.contents(&path).unwrap())).collect()
}

#[test]
fn r73_a_shared_log_without_its_newest_segment_is_refused() {
    let run = quiet(9, 8, 300);
    let vfs = run.vfs.fork();
    let all = examine::files(&vfs, Path::new(DIR)).unwrap().files;
    vfs.remove(&all.last().unwrap().path).unwrap();
    let error = Run::load(&vfs, SEGMENT).err().unwrap().to_string();
    assert!(all.len() > 1 && error.contains("has lost acknowledged writes"), "{error}");
    assert!(error.contains("--survivors") && !error.contains("raftctl recover"), "{error}");
}

#[test]
fn quiet_replicas_pin_no_segment_and_cost_at_most_one_byte_for_each_new_one() {
    for last in [3, 60] {
        let mut run = quiet(last, 20, 100);
        let live = run.wal.usage().live;
        let (mut largest, mut is_carrying) = (0, false);
        for writes in 1..=3000 {
            busy(&mut run);
            let Usage { total, carried, .. } = run.wal.usage();
            largest = largest.max(total);
            assert!(carried <= writes * 312, "{carried} bytes beside {writes} writes");
            if !is_carrying && carried > 0 {
                assert!(total > (16 * SEGMENT).max(2 * live), "carries at {total} bytes");
                is_carrying = true;
            }
        }
        assert!(largest < (19 * SEGMENT).max(7 * live / 2), "{largest} bytes, {live} live");
        let on_disk: usize = files(&run.vfs).iter().map(|(_, bytes)| bytes.len()).sum();
        assert!(on_disk as u64 <= largest + 6 * SEGMENT, "{on_disk} bytes on the disk");
        require_restart(&run);
    }
}

#[test]
fn a_large_entry_is_carried_only_when_as_many_new_bytes_were_written() {
    let mut run = quiet(2, 1, 7000);
    while run.wal.usage().total <= 16 * SEGMENT {
        busy(&mut run);
    }
    let before = run.wal.usage().carried;
    for writes in 1..=40 {
        busy(&mut run);
        assert!(run.wal.usage().carried - before <= writes * 312);
    }
    assert!(run.wal.usage().carried > 7000);
}

#[test]
fn an_idle_log_carries_until_it_is_small_and_then_rests() {
    // Empty entries take the most space beside their own.
    for (count, size) in [(20, 100), (1, 0)] {
        let mut run = quiet(40, count, size);
        (1..=60).for_each(|index| write(&mut run, [append(1, entries(index, index, 1, 6000))]));
        write(&mut run, [Record::Dropping { replica: id(1), catalogue: 99 }]);
        let steps = (0..1000).take_while(|_| run.wal.carry().unwrap()).count();
        let usage = run.wal.usage();
        assert!(steps < 1000 && usage.total <= (16 * SEGMENT).max(2 * usage.live + 1), "{usage:?}");
        assert!(!run.wal.carry().unwrap());
        assert_eq!(run.wal.usage(), usage);
        require_restart(&run);
    }
}

#[test]
fn a_dropped_replica_leaves_nothing_but_the_index_of_the_catalogue() {
    let mut run = quiet(2, 20, 100);
    write(&mut run, [Record::Dropping { replica: id(2), catalogue: 99 }]);
    for is_dropped in [false, true] {
        (0..600).for_each(|_| busy(&mut run));
        require_restart(&run);
        if !is_dropped {
            write(&mut run, [Record::Dropped { replica: id(2) }]);
        }
    }
    assert_eq!((run.wal.listing().catalogue, run.wal.listing().replicas.len()), (99, 1));
}

const SECRET: &[u8] = b"the data of a tenant";

fn holds_secret(run: &Run) -> bool {
    files(&run.vfs).iter().any(|(_, bytes)| bytes.windows(SECRET.len()).any(|w| w == SECRET))
}

/// Spreads the data of a replica over live segments, reused ones and spare files, and drops it.
fn with_dropped_secret() -> Run {
    let (mut run, mut batch) = (quiet(10, 20, 100), entries(1, 1, 1, 0));
    batch.entries[0].data = SECRET.repeat(20).into();
    (0..600).for_each(|_| write(&mut run, [append(2, batch.clone())]));
    write(&mut run, [Record::Dropping { replica: id(2), catalogue: 99 }]);
    run
}

/// Returns how many bytes were carried.
fn erase(run: &mut Run) -> u64 {
    let before = run.wal.usage().carried;
    run.wal.erase();
    while run.wal.carry().unwrap() {}
    run.wal.usage().carried - before
}

#[test]
fn an_erasure_leaves_no_byte_of_a_dropped_replica_and_copies_the_others_once() {
    let mut run = with_dropped_secret();
    assert!(holds_secret(&run));
    assert!(erase(&mut run) <= run.wal.usage().live * 11 / 10);
    assert!(!holds_secret(&run));
    let before = files(&run.vfs);
    erase(&mut run);
    assert!(files(&run.vfs) == before, "nothing was dropped since");

    let carried = run.wal.usage().carried;
    for group in 3..8 {
        write(&mut run, [Record::Dropped { replica: id(group) }]);
        run.wal.carry().unwrap();
    }
    assert_eq!(run.wal.usage().carried, carried, "the drops wait for one erasure");
    require_restart(&run);
}

#[test]
fn a_start_repeats_an_erasure_that_a_power_loss_has_interrupted_or_undone() {
    for steps in [0, 1, 5, 100] {
        let mut run = with_dropped_secret();
        run.wal.erase();
        (0..steps).for_each(|_| run.call(&Call::Carry).unwrap());
        let mut again = Run::start(&run.vfs.crash(CrashStyle::LoseAll), SEGMENT).unwrap();
        assert_eq!(again.model, run.model);
        erase(&mut again);
        assert!(!holds_secret(&again), "after {steps} steps");
        require_restart(&again);
    }
}

#[test]
fn an_erasure_waits_for_disk_space_and_reports_that_it_is_late() {
    let mut run = quiet(3, 5, 10);
    write(&mut run, [Record::Dropped { replica: id(2) }]);
    run.vfs.leave_room(Some(0));
    assert_eq!((erase(&mut run), run.wal.erase()), (0, false));
    run.vfs.leave_room(None);
    assert!(erase(&mut run) > 0 && run.wal.erase());
}

#[test]
fn a_disk_that_is_smaller_than_sixteen_segments_does_not_fill() {
    let mut run = quiet(6, 20, 100);
    run.vfs.leave_room(Some(5 * SEGMENT));
    (0..1000).for_each(|_| busy(&mut run));
    require_restart(&run);
}

#[test]
fn a_turn_is_one_write_and_one_sync_and_votes_add_one_seal() {
    let mut run = quiet(40, 1, 10);
    while run.wal.usage().total % SEGMENT > SEGMENT / 4 {
        busy(&mut run);
    }
    let vfs = run.vfs.clone();
    let mut changes = |batch: LogBatch| {
        vfs.state().ops = Some(Vec::new());
        write(&mut run, (2..=40).map(|group| append(group, batch.clone())));
        vfs.take_ops().len()
    };
    assert_eq!([entries(2, 2, 1, 10), vote(2, 1), vote(2, 1)].map(&mut changes), [2, 4, 2]);
    // An item of one entry takes nine bytes besides the data.
    let before = run.wal.usage().total;
    write(&mut run, (2..=33).map(|group| append(group, entries(3, 3, 2, 10))));
    assert_eq!(run.wal.usage().total - before, 48 + 32 * (9 + 10));
}

#[test]
fn a_call_against_the_contract_changes_nothing() {
    let mut run = quiet(3, 5, 10);
    write(&mut run, [Record::Dropping { replica: id(3), catalogue: 9 }]);
    let filed =
        |batch, size| Record::Append { replica: id(2), batch, file: Some(vec![0; size].into()) };
    let before = files(&run.vfs);
    for wrong in [
        create(2, vote(1, 1)),
        create(0, vote(1, 1)),
        create(4, entries(2, 2, 1, 1)),
        append(2, entries(8, 8, 1, 1)),
        append(3, vote(1, 1)),
        append(4, vote(1, 1)),
        Record::Append { replica: OWN, batch: vote(1, 1), file: None },
        Record::Dropped { replica: ReplicaId { group: 2, raft_id: 2 } },
        Record::Dropping { replica: id(4), catalogue: 1 },
        Record::Compact { replica: id(2), through: at(1, 1) },
        filed(vote(1, 1), 1),
        filed(log_suite::record(at(1, 1), false), MAX_SMALL_SNAPSHOT + 1),
    ] {
        let records = [append(2, entries(6, 6, 1, 1)), wrong];
        let result = run.wal.append_all(&[vote(5, 5)], &records);
        assert!(matches!(result, Err(StorageError::Contract(_))), "{records:?}: {result:?}");
    }
    for replica in [OWN, id(3), id(4)] {
        assert!(matches!(run.wal.load_replica(replica), Err(StorageError::Contract(_))));
    }
    assert_eq!(files(&run.vfs), before);
    write(&mut run, [filed(log_suite::record(at(1, 1), false), MAX_SMALL_SNAPSHOT)]);
    run.verify(&mut Rng::new(1)).unwrap();
}

/// Damages the first place where these bytes are, and returns the id that the checks report.
fn damage(run: &mut Run, data: &[u8]) -> u64 {
    let find = |(path, bytes): (_, Vec<u8>)| {
        bytes.windows(data.len()).position(|window| window == data).map(|at| (path, bytes, at))
    };
    let (path, mut bytes, at) = files(&run.vfs).into_iter().find_map(find).unwrap();
    bytes[at] ^= 1;
    run.vfs.set_contents(&path, bytes);
    let mut checks = run.wal.file_checks().into_iter();
    checks.find_map(|(file, mut check)| check.step(1 << 20).is_err().then_some(file)).unwrap()
}

#[test]
fn r36_a_damaged_segment_is_repaired_by_carrying_once_the_damaged_bytes_are_dead() {
    let mut run = quiet(3, 5, 10);
    write(&mut run, [append(2, entries(6, 6, 1, 70))]);
    damage(&mut run, &[7; 70]);
    let file = damage(&mut run, &[3; 50]);
    assert_eq!(run.wal.repair(file).unwrap(), Repair::CompactThrough(2));
    run.call(&Call::Compact(at(2, 1))).unwrap();
    let repair = run.wal.repair(file).unwrap();
    assert!(matches!(&repair, Repair::Blocked(why) if why.contains("group 2")), "{repair:?}");
    write(&mut run, [append(2, log_suite::record(at(6, 1), true))]);
    assert_eq!(run.wal.repair(file).unwrap(), Repair::Done);
    require_restart(&run);
}

#[test]
fn a_read_whose_segment_was_reused_finds_nothing_and_reports_no_damage() {
    let mut run = quiet(2, 5, 10);
    let read = run.wal.read_back_of(id(2), 1).unwrap();
    (0..1000).for_each(|_| busy(&mut run));
    assert_eq!(read().unwrap(), []);
}

#[test]
fn a_rejoin_forgets_all_replicas_and_keeps_the_kind_of_the_directory() {
    let (vfs, dir) = (quiet(3, 5, 10).vfs, Path::new(DIR));
    assert_eq!(examine::examine(&vfs, dir).unwrap().unwrap().replicas, Some(3));
    let new = Identity { incarnation: Incarnation::from_u128(5), ..identity(1) };
    rejoin::begin(&vfs, dir, &identity(1), new).unwrap();
    rejoin::finish(&vfs, dir, &dir.join("snapshots"), 1).unwrap();
    assert_eq!(Run::load(&vfs, SEGMENT).unwrap().model, Default::default());
}

/// Releases 0.1 and 0.2 refuse any version but 1, and 0.2 names the release at offset 72.
#[test]
fn the_identity_has_a_version_that_earlier_releases_refuse() {
    let bytes = quiet(1, 0, 0).vfs.contents(&Path::new(DIR).join("identity")).unwrap();
    assert_eq!((&bytes[8..12], &bytes[72..76]), (&[2, 0, 0, 0][..], &[0, 0, 3, 0][..]));
}

#[test]
fn the_index_takes_under_twenty_bytes_for_each_entry() {
    let mut run = quiet(2, 1, 1);
    (2..=100).for_each(|index| write(&mut run, [append(2, entries(index, index, 1, 1))]));
    let replica = &run.wal.groups.as_ref().unwrap().index.replicas[&id(2)];
    assert!(replica.entries.capacity() * size_of::<Slot>() < 100 * 20);
    assert!(size_of_val(&**replica) <= 256, "{} bytes", size_of_val(&**replica));
}

#[test]
fn beside_databases_near_their_reserve_little_of_the_log_is_dead() {
    const RESERVE: u64 = 32 << 10;
    let mut run = Run::start(&FaultyVfs::new(), 2 * RESERVE).unwrap();
    write(&mut run, [create(1, vote(1, 1)), create(2, entries(1, 1, 1, 100))]);
    run.wal.leave_free(RESERVE);
    for _ in 0..150 {
        run.vfs.leave_room(Some(RESERVE));
        run.wal.room().unwrap();
        busy(&mut run);
    }
    let usage = run.wal.usage();
    assert!(usage.total < RESERVE / 2, "{usage:?}");
}
