//! The log in a process without free file descriptors, with little memory, beside a Store, and when
//! the protocol version rises.

use super::*;
use crate::base::protocol::NEWEST;

/// A log with segments of this size and one entry.
fn begun(segment: u64) -> (FaultyVfs, Wal) {
    new_log(segment, [LogBatch { entries: entries(1, 1, 1, 10).entries, ..vote(1, 1) }])
}

#[test]
fn a_restart_counts_outdated_records_and_keeps_none_in_memory() {
    for (record, is_shared) in [(4000, false), (10, true)] {
        let membership = Some(vec![1; record].into());
        let write = |i| LogBatch { membership: membership.clone(), ..entries(i, i, 1, 1000) };
        let (vfs, mut wal) = new_log(64 << 10, (1..=100).map(write));
        wal.close().unwrap();
        drop(wal);

        let mut wal = open(&vfs).unwrap();
        let recovered = wal.load().unwrap();
        assert!(recovered.entries.iter().all(|entry| entry.data.is_unique() != is_shared));
        let counted = wal.take_overhead().held() as usize;
        assert!((100 * record..100 * (record + 200)).contains(&counted), "{counted}");
        drop(wal);
        assert!(recovered.membership.unwrap().is_unique());
    }
}

#[test]
fn a_change_that_finds_no_file_descriptor_can_be_retried() {
    for (name, script, empty) in scripts_on_both_systems() {
        let vfs = empty();
        let (mut wal, mut expected, _) = load(&vfs).unwrap();
        let mut retries = 0;
        for step in script {
            vfs.set_out_of_files(!matches!(step, Step::Identify(_)));
            let result = step.run(&mut wal);
            vfs.set_out_of_files(false);
            if let Err(error) = result {
                assert!(error.is_out_of_files(), "{name}: {error}");
                assert_eq!(recovered(&vfs), expected, "{name}: it changed the log");
                step.run(&mut wal).unwrap();
                retries += 1;
            }
            expected = step.states(&expected).pop().unwrap();
            assert_eq!(recovered(&vfs), expected, "{name}");
        }
        assert!(retries > 1, "{name}");
    }
}

#[test]
fn a_write_that_finds_no_space_for_its_segment_can_be_retried() {
    for size in [40_000, 100_000] {
        let (vfs, mut wal) = begun(64 << 10);
        wal.append(&[entries(2, 2, 1, 40_000)]).unwrap();
        let before = image(&vfs);
        vfs.leave_room(Some(1000));
        assert!(wal.append(&[entries(3, 3, 1, size)]).unwrap_err().lacks_file());
        assert_eq!(image(&vfs), before);
        vfs.leave_room(None);
        wal.append(&[entries(3, 3, 1, size)]).unwrap();
        assert_eq!(recovered(&vfs).entries.len(), 3);
    }
}

/// For some of these sizes, the record of the compaction or of the reset needs a new segment.
#[test]
fn freeing_segments_needs_no_free_file_descriptor_or_can_be_retried() {
    for size in (1200..1900).step_by(10) {
        for step in [Step::Compact(at(2, 1)), Step::Append(vec![reset(at(9, 1))])] {
            let (vfs, mut wal) = begun(SEGMENT);
            wal.append(&[entries(2, 2, 1, 1000)]).unwrap();
            wal.append(&[snapshot(at(2, 1), false), entries(3, 3, 1, size)]).unwrap();
            let expected = step.states(&recovered(&vfs)).pop().unwrap();
            vfs.set_out_of_files(true);
            let result = step.run(&mut wal);
            vfs.set_out_of_files(false);
            result.or_else(|_| step.run(&mut wal)).unwrap();
            assert_eq!(recovered(&vfs), expected, "{size} bytes");
        }
    }
}

#[test]
fn a_new_protocol_version_does_not_wait_for_a_whole_segment() {
    let (vfs, mut wal) = begun(4 << 20);
    wal.use_protocol(NEWEST);
    wal.append(&[entries(2, 2, 1, 600_000)]).unwrap();
    assert_eq!(segment_lengths(&vfs), [4 << 20, 1 << 20]);
    wal.append(&[entries(3, 3, 1, 600_000)]).unwrap();
    assert_eq!(segment_lengths(&vfs), [4 << 20, 1 << 20, 4 << 20]);
    assert_eq!(recovered(&vfs).entries.len(), 3);
}

#[test]
fn a_new_segment_leaves_the_store_its_space() {
    let (vfs, mut wal) = begun(64 << 10);
    wal.leave_free(16 << 10);
    vfs.leave_room(Some(66 << 10));
    singles(2..=79, 1000).for_each(|batch| wal.append(&[batch]).unwrap());
    assert!(segment_lengths(&vfs).len() > 1);
    assert!(vfs.free_space(dir()).unwrap() >= 32 << 10);
}

#[test]
fn the_log_gives_its_unused_space_to_a_store_on_a_full_disk() {
    let (vfs, mut wal) = begun(64 << 10);
    fill_and_compact(&mut wal, singles(2..=4, 40_000), 4);
    wal.leave_free(64 << 10);
    vfs.leave_room(Some(0));
    wal.room().unwrap();
    assert_eq!(segment_lengths(&vfs).len(), 1);
    assert!(vfs.free_space(dir()).unwrap() > 140 << 10);
    vfs.leave_room(Some(0));
    wal.append(&[vote(2, 2)]).unwrap();
    assert_eq!(recovered(&vfs).hard_state.term, 2, "a vote still fits");
}
