//! Tests without faults: the conformance suite, segments, and disk space.

use super::*;
use crate::storage::log::wal::frame::{SEAL_FRAME, Salt};
use crate::storage::log::wal::recovery::Recovery;
use crate::storage::vfs::{MemVfs, RealVfs};
use crate::testing::log_suite;

#[test]
fn conforms_in_memory_with_segments_of_every_size() {
    for (seed, segment_size, prepare_ahead) in
        [(1, 1 << 10, false), (2, 2 << 10, true), (3, 16 << 10, false), (4, 256 << 10, true)]
    {
        let (vfs, options) = (MemVfs::default(), WalOptions { segment_size, prepare_ahead });
        let open = || Box::new(open_with(&vfs, options).unwrap()) as _;
        log_suite::run_with(log_suite::Options { seed, steps: 300 }, open);
    }
}

#[test]
fn conforms_on_disk() {
    let tmp = tempfile::tempdir().unwrap();
    let path = tmp.path().join("new/data");
    log_suite::run_with(log_suite::Options { seed: 5, steps: 60 }, || {
        let options = WalOptions { segment_size: 4 << 10, prepare_ahead: true };
        Box::new(Wal::open(Arc::new(RealVfs), &path, options).unwrap())
    });
}

/// Performance: a call makes one write and one sync, however many batches it has. If the term or
/// the vote changes, it makes two of each.
#[test]
fn an_append_is_one_write_and_one_sync() {
    let (vfs, mut wal) = new_log(1 << 16, [vote(1, 1)]);
    let before = vfs.calls();
    wal.append(&[entries(1, 4, 1, 10), entries(5, 9, 1, 10), membership("m")]).unwrap();
    assert_eq!(vfs.calls() - before, 2);
    wal.append(&[vote(2, 1)]).unwrap();
    assert_eq!(vfs.calls() - before, 6);
    let hard_state = Some(HardState { term: 2, vote: 1, commit: 5 });
    wal.append(&[LogBatch { hard_state, ..LogBatch::default() }]).unwrap();
    assert_eq!(vfs.calls() - before, 8);
}

/// Switching to a recycled file opens it, and does not fill it with zeros again.
#[test]
fn freed_segments_are_used_again_or_given_back() {
    let (vfs, mut wal) = new_log(SEGMENT, []);
    for last in (10..=400).step_by(10) {
        fill_and_compact(&mut wal, singles(last - 9..=last, 400), last);
        assert!(segment_lengths(&vfs).iter().sum::<u64>() <= 9 * SEGMENT, "at index {last}");
    }
    let highest = segments(&vfs).pop().unwrap();
    assert!(highest < dir().join("wal-00000012.seg"), "new files instead of old ones: {highest:?}");
    assert_eq!(recovered(&vfs).compacted, at(400, 1));
}

#[test]
fn a_reset_gives_the_space_of_the_old_log_back() {
    let (vfs, mut wal) = new_log(SEGMENT, singles(1..=99, 800));
    let size = || segment_lengths(&vfs).iter().sum::<u64>();
    assert!(size() > 30 * SEGMENT);
    wal.append(&[reset(at(50, 2))]).unwrap();
    assert!(size() <= 6 * SEGMENT, "{} bytes", size());
    assert_eq!(recovered(&vfs).compacted, at(50, 2));
}

/// A node that crashes and restarts again and again must not fill the disk.
#[test]
fn restarts_do_not_pile_up_segments() {
    let (vfs, mut wal) = new_log(SEGMENT, []);
    wal.append(&[entries(1, 3, 1, 100), vote(1, 1)]).unwrap();
    for round in 0..30 {
        drop(wal);
        wal = open(&vfs).unwrap();
        let found = wal.load().unwrap();
        assert_eq!((found.entries.len(), found.hard_state.vote, found.dropped_tail), (3, 1, None));
        if round % 3 == 0 {
            wal.close().unwrap();
        }
    }
    assert!(segments(&vfs).len() <= 6, "{:?}", segments(&vfs));
}

#[test]
fn one_batch_may_be_larger_than_a_segment() {
    let (large, small) = (entries(1, 3, 1, 1 << 20), entries(4, 4, 2, 10));
    let (vfs, mut wal) = new_log(SEGMENT, [large.clone()]);
    wal.append(&[vote(2, 2), small.clone()]).unwrap();
    assert_eq!(recovered(&vfs).entries, [large.entries, small.entries].concat());
}

/// Each start may use other segment files, but recovery always returns the same state.
#[test]
fn recovery_only_reads() {
    let (vfs, _) = new_log(SEGMENT, [vote(1, 1), entries(1, 9, 1, 150), entries(7, 9, 1, 150)]);
    let (paths, before) = (segments(&vfs), image(&vfs));
    let incarnation = identity(1).incarnation;
    let salt = Salt::of(incarnation);
    let recovery = Recovery {
        vfs: &vfs,
        incarnation,
        salt,
        low_space: false,
        speaks: 2,
        discards_entries: false,
    };
    let (first, second) = (recovery.run(&paths).unwrap(), recovery.run(&paths).unwrap());
    assert_eq!(first, second);
    assert_eq!(image(&vfs), before);
    assert_eq!(first.pending, [entries(7, 9, 1, 150)]);
}

/// The thread that prepares segments ends before the log is dropped.
#[test]
fn nothing_is_written_after_the_log_is_dropped() {
    let vfs = FaultyVfs::new();
    for round in 0..20 {
        let options = WalOptions { segment_size: SEGMENT, prepare_ahead: true };
        drop(written(&vfs, options, singles(round + 1..=round + 1, 1200)));
        let calls = vfs.calls();
        assert!(vfs.lock(&dir().join("LOCK")).unwrap().is_some(), "the lock is free");
        assert_eq!(vfs.calls(), calls + 1);
    }
}

#[test]
fn calls_out_of_order_are_refused() {
    let vfs = FaultyVfs::new();
    let refused = |result: Result<(), StorageError>| {
        assert!(matches!(result, Err(StorageError::Contract(_))), "{result:?}");
    };
    let mut wal = open(&vfs).unwrap();
    refused(wal.append(&[vote(1, 1)]));
    refused(wal.identify(&identity(1)));
    wal.load().unwrap();
    refused(wal.load().map(drop));
    refused(wal.append(&[vote(1, 1)]));
    wal.identify(&identity(1)).unwrap();
    wal.append(&[vote(1, 1)]).unwrap();
    let other = Identity { incarnation: Incarnation::from_u128(1), ..identity(1) };
    refused(wal.identify(&other));
    wal.close().unwrap();
    refused(wal.append(&[vote(2, 1)]));
    wal.close().unwrap();
}

/// Even in a segment that is full to the last byte, there is space for the seal.
#[test]
fn every_fill_of_a_segment_leaves_room_for_the_seal() {
    for size in (SEGMENT as usize - 3 * SEAL_FRAME - 300)..(SEGMENT as usize - 100) {
        let first = LogBatch { entries: entries(1, 1, 1, size).entries, ..vote(1, 1) };
        let found = recovered(&new_log(SEGMENT, [first, vote(2, 1)]).0);
        assert_eq!((found.hard_state.term, found.entries.len()), (2, 1), "size {size}");
    }
}

#[test]
fn each_entry_is_read_back_as_it_was_written_last() {
    let vfs = FaultyVfs::new();
    let mut held = Recovered::default();
    // Entries are replaced within a segment, across segments, and after a start.
    for writes in
        [[(1, 4), (3, 9), (10, 20)], [(21, 25), (8, 12), (12, 30)], [(31, 31), (29, 33), (34, 35)]]
    {
        let mut wal = written(&vfs, options(SEGMENT), []);
        for (from, to) in writes {
            let batch = entries(from, to, held.entries.last().map_or(1, |last| last.term + 1), 100);
            wal.append(std::slice::from_ref(&batch)).unwrap();
            apply(&mut held, &batch);
            for (at, entry) in held.entries.iter().enumerate() {
                let read = wal.read_back(entry.index).unwrap()().unwrap();
                assert!(!read.is_empty() && held.entries[at..].starts_with(&read), "entry {at}");
            }
        }
    }
}
