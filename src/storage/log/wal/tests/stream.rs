//! Reading the entries of a log one segment at a time.

use std::ops::RangeInclusive;

use super::*;
use crate::base::rng::{Rng, sized};
use crate::storage::log::wal::stream::Stream;

fn stream(vfs: &FaultyVfs, wanted: RangeInclusive<u64>) -> Stream {
    Stream::open(Arc::new(vfs.clone()), dir(), wanted).unwrap().unwrap()
}

#[test]
fn a_stream_has_the_entries_of_a_start_after_any_writes() {
    for seed in 0..sized(6, 20) {
        let (mut rng, (vfs, mut wal)) = (Rng::new(seed), new_log(SEGMENT, []));
        let (mut compacted, mut last) = (0, 0);
        for step in 1..30 {
            let within = compacted + rng.below(last - compacted + 1);
            match rng.below(10) {
                0 => {
                    drop(wal);
                    wal = load(&vfs).unwrap().0;
                }
                1 if within > compacted => {
                    fill_and_compact(&mut wal, [], within);
                    compacted = within;
                }
                2 => {
                    (compacted, last) = (within + 1, within + 1);
                    wal.append(&[reset(at(last, 1))]).unwrap();
                }
                kind => {
                    let first = if kind == 3 { within + 1 } else { last + 1 };
                    last = first + rng.below(3);
                    wal.append(&[entries(first, last, 1, 200 + step)]).unwrap();
                }
            }
            let all = recovered(&vfs.fork()).entries;
            for wanted in [0..=u64::MAX, within..=within + rng.below(9)] {
                let found = stream(&vfs, wanted.clone());
                assert_eq!(found.held, compacted + 1..=last, "seed {seed}");
                let expected = all.iter().filter(|entry| wanted.contains(&entry.index));
                assert!(found.map(Result::unwrap).eq(expected.cloned()), "seed {seed}");
            }
        }
    }
}

#[test]
fn a_stream_reads_a_segment_only_when_it_reaches_it() {
    let (vfs, _wal) = new_log(SEGMENT, singles(1..=12, 300));
    let found = stream(&vfs, 0..=u64::MAX);
    edit(&vfs, &segments(&vfs)[1], |bytes| bytes.truncate(1000));
    let indices: Vec<_> = found.map(|entry| entry.ok().map(|entry| entry.index)).collect();
    assert_eq!(indices, [Some(1), Some(2), Some(3), Some(4), None]);
}
