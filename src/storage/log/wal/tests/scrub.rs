//! The background checks of the files, and their repair (R36).

use super::*;
use crate::storage::log::wal::frame::FRAME_HEADER;
use crate::storage::log::{FileCheck, Repair};
use crate::testing::vfs::CrashStyle;
use crate::testing::vfs::state::Failing;

fn run(check: &mut dyn FileCheck, max: usize) -> Result<(), StorageError> {
    while check.step(max)? > 0 {}
    Ok(())
}

/// The ids of the files that are damaged.
fn damaged(wal: &mut Wal, max: usize) -> Vec<u64> {
    let checks = wal.file_checks().into_iter();
    checks.filter_map(|(id, mut check)| run(&mut *check, max).err().map(|_| id)).collect()
}

/// A log with a vote, a membership and three entries, whose only segment is damaged.
fn rotten(vfs: &FaultyVfs) -> Wal {
    let batches = [vote(1, 1), membership("one")].into_iter().chain(singles(1..=3, 50));
    let wal = written(vfs, options(SEGMENT), batches);
    edit(vfs, &segments(vfs)[0], |bytes| bytes[100] ^= 1);
    wal
}

#[test]
fn r36_a_check_finds_every_flip_that_a_start_refuses_and_none_in_unused_bytes() {
    let vfs = FaultyVfs::new();
    drop(written(&vfs, options(1024), singles(1..=6, 101)));
    // After a restart, the end of a segment comes from recovery, not from the writer.
    let mut wal = resume(open_with(&vfs, options(1024)).unwrap()).unwrap().0;
    wal.append(&[entries(7, 7, 1, 203)]).unwrap();
    // The seal after a vote proves the write before it, so a start accepts damage only in the seal.
    wal.append(&[vote(2, 1)]).unwrap();
    assert_eq!(wal.file_checks().len(), 4, "the identity, two closed segments and the open one");
    let mut only_found = 0;
    for path in segments(&vfs).into_iter().chain([dir().join("identity")]) {
        for at in 0..vfs.contents(&path).unwrap().len() {
            edit(&vfs, &path, |bytes| bytes[at] ^= 4);
            let refused = open(&vfs.fork()).and_then(|mut wal| wal.load()).is_err();
            let found = !damaged(&mut wal, 1 + at % 300).is_empty();
            assert!(found || !refused, "{} at {at}", path.display());
            only_found += usize::from(found && !refused);
            edit(&vfs, &path, |bytes| bytes[at] ^= 4);
        }
    }
    assert_eq!(only_found, FRAME_HEADER + 1, "the seal");
}

#[test]
fn r36_a_segment_that_is_reused_during_its_check_is_not_damaged() {
    for new in FaultyVfs::SYSTEMS {
        let vfs = new();
        let mut wal = written(&vfs, options(SEGMENT), singles(1..=40, 300));
        let mut checks = wal.file_checks();
        checks.iter_mut().for_each(|(_, check)| _ = check.step(100).unwrap());
        fill_and_compact(&mut wal, [], 40);
        singles(41..=80, 300).for_each(|batch| wal.append(&[batch]).unwrap());
        checks.iter_mut().for_each(|(_, check)| run(&mut **check, 100).unwrap());
    }
}

#[test]
fn r36_a_missing_or_short_segment_is_damaged() {
    let (vfs, mut wal) = new_log(SEGMENT, singles(1..=12, 300));
    let paths = segments(&vfs);
    vfs.remove(&paths[0]).unwrap();
    edit(&vfs, &paths[1], |bytes| bytes.truncate(1000));
    assert_eq!(damaged(&mut wal, 4096), [1, 2]);
    assert_eq!(wal.repair(1).unwrap(), Repair::CompactThrough(4));
    assert_eq!(wal.repair(2).unwrap(), Repair::CompactThrough(8));
    fill_and_compact(&mut wal, [], 8);
    assert_eq!([1, 2].map(|id| wal.repair(id).unwrap()), [Repair::Done, Repair::Done]);
    assert_eq!(recovered(&vfs).entries.len(), 4);
    assert!(!segments(&vfs).contains(&paths[1]), "a damaged file is not reused");
}

#[test]
fn r36_the_records_of_a_damaged_segment_survive_its_removal() {
    let vfs = FaultyVfs::new();
    let mut wal = rotten(&vfs);
    assert_eq!(wal.repair(1).unwrap(), Repair::CompactThrough(3));
    wal.append(&[entries(3, 3, 1, 9)]).unwrap();
    assert_eq!(wal.repair(1).unwrap(), Repair::CompactThrough(2), "entry 3 was replaced");
    fill_and_compact(&mut wal, [], 2);
    let unremoved = vfs.crash(CrashStyle::LoseAll);
    assert_eq!(wal.repair(1).unwrap(), Repair::Done);
    for found in [recovered(&unremoved), recovered(&vfs)] {
        assert_eq!(Some(found.hard_state), vote(1, 1).hard_state);
        assert_eq!(found.membership, membership("one").membership);
        assert_eq!(found.entries, entries(3, 3, 1, 9).entries);
    }
}

#[test]
fn r36_a_repair_that_is_impossible_leaves_the_log_usable() {
    let obstacles: [fn(&FaultyVfs); 3] = [
        |vfs| vfs.leave_room(Some(0)),
        |vfs| vfs.set_out_of_files(true),
        |vfs| vfs.state().failing = Some(Failing::Open),
    ];
    for obstacle in obstacles {
        let vfs = FaultyVfs::new();
        let mut wal = rotten(&vfs);
        obstacle(&vfs);
        assert!(matches!(wal.repair(1).unwrap(), Repair::Blocked(_)));
        wal.append(&[entries(4, 4, 1, 9)]).unwrap();
        vfs.leave_room(None);
        vfs.set_out_of_files(false);
        assert_eq!(wal.repair(1).unwrap(), Repair::CompactThrough(4));
    }
}

#[test]
fn r36_the_identity_is_rewritten_unless_it_is_that_of_another_directory() {
    for new in FaultyVfs::SYSTEMS {
        let (vfs, path) = (new(), dir().join("identity"));
        let mut wal = written(&vfs, options(SEGMENT), singles(1..=1, 9));
        let other = Identity { incarnation: Incarnation::from_u128(0xbad), ..identity(1) };
        vfs.set_contents(
            &path,
            crate::storage::log::wal::identity::encode_with_log(other).to_vec(),
        );
        assert_eq!(damaged(&mut wal, 4096), [0]);
        assert!(matches!(wal.repair(0).unwrap(), Repair::Blocked(_)));
        edit(&vfs, &path, |bytes| bytes[20] ^= 1);
        assert_eq!(wal.repair(0).unwrap(), Repair::Done);
        assert_eq!(recovered(&vfs.crash(CrashStyle::LoseAll)).identity, Some(identity(1)));
    }
}

#[test]
fn r36_a_segment_that_is_freed_between_its_check_and_its_repair_is_not_reused() {
    for is_missing in [false, true] {
        let (vfs, mut wal) = new_log(SEGMENT, singles(1..=6, 300));
        let path = segments(&vfs).remove(0);
        match is_missing {
            true => vfs.remove(&path).unwrap(),
            false => edit(&vfs, &path, |bytes| bytes[100] ^= 1),
        }
        assert_eq!(damaged(&mut wal, 4096), [1]);
        fill_and_compact(&mut wal, [], 6);
        singles(7..=20, 300).for_each(|batch| wal.append(&[batch]).unwrap());
        assert!(!segments(&vfs).contains(&path));
        assert_eq!(wal.repair(1).unwrap(), Repair::Done);
    }
}

#[test]
fn r36_a_power_loss_does_not_bring_a_retired_segment_back() {
    let vfs = FaultyVfs::new();
    let mut wal = rotten(&vfs);
    let path = segments(&vfs).remove(0);
    assert_eq!(wal.repair(1).unwrap(), Repair::CompactThrough(3));
    fill_and_compact(&mut wal, [], 3);
    assert_eq!(wal.repair(1).unwrap(), Repair::Done);
    assert!(!segments(&vfs.crash(CrashStyle::LoseAll)).contains(&path));
}

#[test]
fn r36_a_compaction_removes_no_suspect_segment_from_the_directory_of_another_node() {
    let (vfs, mut wal) = new_log(SEGMENT, singles(1..=6, 300));
    let path = segments(&vfs).remove(0);
    let other = Identity { incarnation: Incarnation::from_u128(0xbad), ..identity(1) };
    let other = crate::storage::log::wal::identity::encode_with_log(other).to_vec();
    vfs.set_contents(&dir().join("identity"), other);
    edit(&vfs, &path, |bytes| bytes[100] ^= 1);
    assert_eq!(damaged(&mut wal, 4096), [0, 1]);
    fill_and_compact(&mut wal, [], 6);
    assert!(matches!(wal.repair(1).unwrap(), Repair::Blocked(_)));
    assert!(segments(&vfs).contains(&path));
}
