//! Full disks: a log on a full disk can be started again and again, and a start that is refused
//! leaves the directory unchanged.

use std::collections::BTreeMap;

use super::*;
use crate::testing::vfs::{CrashStyle, Fault};
use crate::vfs::OpenMode;

const STARTS: u64 = 100;
/// Large enough that a start uses only a small part of it, as with the default size.
const SEGMENT: u64 = 64 << 10;

fn open(vfs: &FaultyVfs) -> Result<Wal, StorageError> {
    Wal::open(Arc::new(vfs.clone()), dir(), options(SEGMENT))
}

fn load(vfs: &FaultyVfs) -> Result<(Wal, Recovered), StorageError> {
    let mut wal = open(vfs)?;
    let recovered = wal.load()?;
    if let Some(identity) = &recovered.identity {
        wal.identify(identity)?;
    }
    Ok((wal, recovered))
}

/// Every file with its bytes. None if the directory is missing.
fn image(vfs: &FaultyVfs) -> Option<BTreeMap<String, Vec<u8>>> {
    let names = vfs.list(dir()).ok()?;
    Some(names.into_iter().map(|n| (n.clone(), vfs.contents(&dir().join(n)).unwrap())).collect())
}

/// Logs with one mostly empty segment, and with several segments whose last write is small or
/// large.
fn logs() -> Vec<(&'static str, Vec<LogBatch>, bool)> {
    let many: Vec<LogBatch> = (1..=13).map(|i| entries(i, i, 1, 20_000)).collect();
    vec![
        ("few records", vec![entries(1, 2, 1, 10)], false),
        ("a large last write", vec![entries(1, 1, 1, 10), entries(2, 2, 1, 28_000)], false),
        ("many segments", many.clone(), false),
        ("spare files", many, true),
    ]
}

fn filled(batches: &[LogBatch], compacted: bool) -> FaultyVfs {
    filled_on(FaultyVfs::new(), batches, compacted)
}

fn filled_on(vfs: FaultyVfs, batches: &[LogBatch], compacted: bool) -> FaultyVfs {
    let (mut wal, _) = load(&vfs).unwrap();
    wal.identify(&identity(1)).unwrap();
    for batch in batches {
        wal.append(std::slice::from_ref(batch)).unwrap();
    }
    if compacted {
        wal.append(&[snapshot(at(11, 1), false)]).unwrap();
        wal.compact(at(11, 1)).unwrap();
    }
    vfs
}

/// Starts the log once more and counts the start in its identity. One start in three ends at once.
/// The others append an entry, as a leader does, and half of them are closed cleanly.
fn start(vfs: &FaultyVfs, model: &mut Recovered, number: u64, what: &str) -> u64 {
    let started = (|| {
        let mut wal = open(vfs)?;
        let mut found = wal.load()?;
        found.dropped_tail = None;
        assert_eq!(&found, model, "{what}, start {number}");
        let mut steps = vec![Step::Identify(number)];
        if !number.is_multiple_of(3) {
            let last = found.compacted.index + found.entries.len() as u64;
            let batch = LogBatch {
                hard_state: vote(number, 1).hard_state,
                ..entries(last + 1, last + 1, 1, 0)
            };
            steps.push(Step::Append(vec![batch]));
        }
        if number.is_multiple_of(2) {
            steps.push(Step::Close);
        }
        let mut room = None;
        for step in steps {
            *model = step.states(model).pop().unwrap();
            step.run(&mut wal)?;
            room = wal.room().unwrap().or(room);
        }
        Ok::<_, StorageError>(room.unwrap())
    })();
    started.unwrap_or_else(|e| panic!("{what}, start {number}: {e}"))
}

/// This also holds if other programs take freed space at once.
#[test]
fn a_log_on_a_full_disk_starts_again_and_again_and_keeps_its_room() {
    for (name, batches, compacted) in logs() {
        for (greedy, windows) in [(false, false), (true, false), (true, true)] {
            let what = format!("{name}, greedy others: {greedy}, Windows: {windows}");
            let vfs = filled_on(FaultyVfs::SYSTEMS[usize::from(windows)](), &batches, compacted);
            let mut model = load(&vfs.fork()).unwrap().1;
            vfs.leave_room(Some(0));
            let mut first = None;
            for number in 2..2 + STARTS {
                let room = start(&vfs, &mut model, number, &what);
                if greedy {
                    vfs.leave_room(Some(0));
                }
                // The first starts may have to divide the unused space of one file. After that,
                // only the new entries take space, and as much again for the start that repeats
                // them.
                if number > 6 {
                    let first = *first.get_or_insert(room);
                    let taken = 300 + 50 * (number - 6);
                    assert!(room + taken >= first, "{what}: start {number} has {room} of {first}");
                }
            }
            // A power loss changes nothing.
            assert_eq!(load(&vfs.crash(CrashStyle::LoseAll)).unwrap().1, model, "{what}");
        }
    }
}

/// A start that ends right after its first write leaves the next start as much space as it had.
#[test]
fn starts_that_end_at_once_take_no_room() {
    let vfs = filled(&[entries(1, 2, 1, 10)], false);
    let mut rooms = Vec::new();
    for _ in 0..STARTS {
        vfs.leave_room(Some(0));
        rooms.push(load(&vfs).unwrap().0.room().unwrap().unwrap());
    }
    let (settled, last) = (rooms[3], rooms[rooms.len() - 1]);
    assert!(last + 100 >= settled, "{last} of {settled}: {rooms:?}");
}

/// Older releases do not create the second file for the identity.
#[test]
fn a_log_of_an_older_release_starts_on_a_full_disk() {
    let vfs = filled(&[entries(1, 2, 1, 10)], false);
    vfs.remove(&dir().join("identity.tmp")).unwrap();
    vfs.leave_room(Some(0));
    let mut model = load(&vfs.fork()).unwrap().1;
    for number in 2..10 {
        start(&vfs, &mut model, number, "of an older release");
    }
}

/// Replacing the identity needs no free block, and at each moment a complete identity exists.
#[test]
fn an_identity_is_replaced_atomically_on_a_full_disk() {
    FaultyVfs::SYSTEMS.into_iter().for_each(replace_identity);
}

fn replace_identity(empty: fn() -> FaultyVfs) {
    let vfs = filled_on(empty(), &[entries(1, 2, 1, 10)], false);
    vfs.leave_room(Some(0));
    let mut interrupted = 0;
    for call in 1.. {
        let vfs = vfs.duplicate();
        let mut wal = open(&vfs).unwrap();
        wal.load().unwrap();
        vfs.fail_at(call, Fault::PowerOff);
        let done = wal.identify(&identity(2)).is_ok();
        for seed in 0..20 {
            let crashed = vfs.crash(CrashStyle::Seeded(seed));
            let found = Wal::peek(&crashed, dir()).unwrap();
            assert!(
                found == Some(identity(2)) || (!done && found == Some(identity(1))),
                "call {call}, seed {seed}: {found:?}"
            );
        }
        if done {
            break;
        }
        interrupted += 1;
    }
    assert!(interrupted > 5, "{interrupted}");
}

/// Starts a node that is refused again and again, as a supervisor does.
fn refused(vfs: &FaultyVfs, what: &str) -> String {
    let before = image(vfs);
    let mut said = String::new();
    for _ in 0..STARTS {
        said = match load(vfs) {
            Err(e) => e.to_string(),
            Ok((mut wal, ..)) => wal.identify(&identity(1)).unwrap_err().to_string(),
        };
        assert_eq!(image(vfs), before, "{what}: {said}");
    }
    said
}

#[test]
fn a_start_that_is_refused_leaves_the_directory_as_it_was() {
    let damaged = filled(&[entries(1, 1, 1, 900), entries(2, 2, 1, 500)], false);
    damaged.remove(&dir().join("LOCK")).unwrap();
    let mut segment = damaged.open(&dir().join("wal-00000001.seg"), OpenMode::Write).unwrap();
    segment.write_all_at(&[7; 8], 400).unwrap();
    assert!(refused(&damaged, "damaged").contains("is damaged"));

    let foreign = FaultyVfs::new();
    foreign.create_dir_all(dir()).unwrap();
    foreign.open(&dir().join("thesis.txt"), OpenMode::Create).unwrap();
    assert!(refused(&foreign, "foreign").contains("not written by raftline"));

    for (exists, full) in
        [false, true].into_iter().flat_map(|e| FaultyVfs::SYSTEMS.map(|new| (e, new())))
    {
        if exists {
            full.create_dir_all(dir()).unwrap();
        }
        for room in [0, 79, 80, SEGMENT - 1] {
            full.leave_room(Some(room));
            let said = refused(&full, "full");
            assert!(said.contains("the disk is full: free some space"), "{said}");
            assert!(said.contains("/data/log"), "{said}");
        }
    }
}

/// There is no space left, neither on the disk nor in the files of the log.
#[test]
fn a_log_that_finds_no_room_says_so_and_leaves_its_files_as_they_were() {
    let vfs = filled(&[entries(1, 3, 1, 18_000)], false);
    // The last write must be repeated, and the file ends right after it.
    let path = dir().join("wal-00000001.seg");
    let bytes = vfs.contents(&path).unwrap();
    let end = bytes.iter().rposition(|b| *b != 0).unwrap() + 8;
    vfs.open(&path, OpenMode::Write).unwrap().set_len(end as u64).unwrap();
    vfs.leave_room(Some(300));
    let before = image(&vfs);
    for _ in 0..STARTS {
        let said = load(&vfs).unwrap_err().to_string();
        assert!(said.contains("the disk is full") && said.contains("wal-0000"), "{said}");
        assert_eq!(image(&vfs), before);
    }
    vfs.leave_room(None);
    assert_eq!(load(&vfs).unwrap().1.entries.len(), 3);
}

/// Until the new segment is synced, nothing has changed. From then on it is part of the log.
#[test]
fn a_segment_that_could_not_be_begun_leaves_nothing_behind() {
    for call in 1..=8 {
        let vfs = filled(&[entries(1, 2, 1, 10)], false);
        let before = image(&vfs);
        let mut wal = open(&vfs).unwrap();
        wal.load().unwrap();
        vfs.fail_at(call, Fault::Io);
        wal.identify(&identity(2)).unwrap_err();
        drop(wal);
        assert_eq!(image(&vfs) == before, call < 8, "call {call}");
    }
}

/// A compaction was written but not synced. After a power loss, the files that it freed are needed
/// again.
#[test]
fn a_file_that_the_last_write_alone_gives_up_is_not_written_over() {
    let batches: Vec<LogBatch> = (1..=13).map(|i| entries(i, i, 1, 20_000)).collect();
    let vfs = filled(&batches, false);
    let (mut wal, _) = load(&vfs).unwrap();
    // These entries go into the spare file that this start has left.
    (14..=16).for_each(|i| wal.append(&[entries(i, i, 1, 20_000)]).unwrap());
    wal.append(&[snapshot(at(11, 1), false)]).unwrap();
    // The write, then its sync.
    vfs.fail_at(2, Fault::Short);
    wal.compact(at(11, 1)).unwrap_err();
    drop(wal);
    for call in 1.. {
        let vfs = vfs.duplicate();
        let mut wal = open(&vfs).unwrap();
        assert_eq!(wal.load().unwrap().compacted, at(11, 1));
        vfs.fail_at(call, Fault::PowerOff);
        let done = wal.identify(&identity(2)).is_ok();
        drop(wal);
        for seed in 0..20 {
            let (_, found) = load(&vfs.crash(CrashStyle::Seeded(seed))).unwrap();
            assert!(found.compacted == at(11, 1) || !done && found.entries.len() == 16, "{call}");
        }
        if done {
            break;
        }
    }
}

/// So a process that reads the log, and then finds that the directory belongs to another node,
/// changes nothing.
#[test]
fn a_log_that_was_only_read_is_as_it_was() {
    let vfs = filled(&[entries(1, 2, 1, 10)], false);
    let before = image(&vfs);
    for _ in 0..STARTS {
        let mut wal = open(&vfs).unwrap();
        assert_eq!(wal.load().unwrap().entries.len(), 2);
        drop(wal);
        assert_eq!(image(&vfs), before);
    }
}

/// The second process leaves the directory to the first one.
#[test]
fn a_start_that_finds_the_directory_locked_removes_nothing() {
    let vfs = FaultyVfs::new();
    let first = open(&vfs).unwrap();
    let before = image(&vfs);
    assert!(matches!(open(&vfs).unwrap_err(), StorageError::Locked(_)));
    assert_eq!(image(&vfs), before);
    drop(first);
    assert_eq!(image(&vfs), None);
}

/// The free space of the log is the unused space in the files and on the disk. Each write uses some
/// of it, and the log can use it to the end.
#[test]
fn the_room_is_told_and_used() {
    let vfs = filled(&[entries(1, 2, 1, 10)], false);
    vfs.leave_room(Some(3 * SEGMENT));
    let (mut wal, _) = load(&vfs).unwrap();
    let all = wal.room().unwrap().unwrap();
    assert!(all > 3 * SEGMENT && all < 5 * SEGMENT, "{all}");
    let mut written = 0;
    for index in 3.. {
        if wal.append(&[entries(index, index, 1, 1000)]).is_err() {
            break;
        }
        written += 1000;
        let room = wal.room().unwrap().unwrap();
        assert!(room + written <= all + SEGMENT, "{room} after {written} of {all}");
    }
    assert!(written > all / 2, "only {written} of {all} bytes were of use");
    drop(wal);
    // The remaining space is enough for a start.
    load(&vfs).unwrap();
}

/// Files that were kept because the disk was full must not be a problem once it has space.
#[test]
fn a_log_that_was_short_of_room_uses_its_files_again_afterwards() {
    let made = |was_full: bool| {
        let vfs = FaultyVfs::new();
        let (mut wal, _) = load(&vfs).unwrap();
        wal.identify(&identity(1)).unwrap();
        let mut last = 0;
        let fill = |wal: &mut Wal, last: &mut u64| {
            for _ in 0..12 {
                *last += 1;
                wal.append(&[entries(*last, *last, 1, 20_000)]).unwrap();
            }
            wal.append(&[snapshot(at(*last, 1), false)]).unwrap();
            wal.compact(at(*last, 1)).unwrap();
        };
        fill(&mut wal, &mut last);
        if was_full {
            vfs.leave_room(Some(SEGMENT / 2));
            for _ in 0..6 {
                drop(wal);
                wal = load(&vfs).unwrap().0;
                last += 1;
                wal.append(&[entries(last, last, 1, 2_000)]).unwrap();
                // Other programs take the space that becomes free.
                vfs.leave_room(Some(0));
            }
            wal.append(&[snapshot(at(last, 1), false)]).unwrap();
            vfs.leave_room(Some(0));
            wal.compact(at(last, 1)).unwrap();
            vfs.leave_room(None);
        }
        let slots = || {
            let names = vfs.list(dir()).unwrap();
            names.iter().filter_map(|n| super::super::segment::slot_of(n)).max().unwrap()
        };
        let before = slots();
        (0..50).for_each(|_| fill(&mut wal, &mut last));
        slots() - before
    };
    let (never, once) = (made(false), made(true));
    assert!(once <= never + 8, "{once} files are made, {never} where the disk was never full");
}
