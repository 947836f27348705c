use super::*;
use crate::storage::vfs::RealVfs;
use crate::testing::vfs::FaultyVfs;
use crate::testing::vfs::disk::Op;

#[test]
fn a_thread_removes_many_files_unless_the_disk_needs_their_space() {
    for (count, length, in_thread) in [(30, 8, true), (5, 8, false), (30, u64::MAX / 30, false)] {
        let dir = tempfile::tempdir().unwrap();
        let options = WalOptions { segment_size: 8, prepare_ahead: true };
        let mut pool = Pool::new(Arc::new(RealVfs), dir.path(), options);
        let files: Vec<_> = (0..count).map(|_| (pool.next_path(), length)).collect();
        files.iter().for_each(|(path, _)| std::fs::write(path, []).unwrap());
        pool.recycle_all(files).unwrap();
        assert_eq!(pool.removing.is_some(), in_thread, "{count} files of {length} bytes");
        let spares = pool.spares.len();
        drop(pool);
        assert_eq!(RealVfs.list(dir.path()).unwrap().len(), spares);
    }
}

const KIB: u64 = 1 << 10;
const SEGMENT: u64 = 4096 * KIB;

/// A pool that has begun to prepare a file, and whose pauses never end by themselves.
fn preparing(room: u64) -> (FaultyVfs, Pool) {
    let (vfs, dir) = (FaultyVfs::recording(Default::default()), Path::new("/log"));
    vfs.create_dir_all(dir).unwrap();
    vfs.leave_room(Some(room));
    let options = WalOptions { segment_size: SEGMENT, prepare_ahead: true };
    let mut pool = Pool::new(Arc::new(vfs.clone()), dir, options);
    pool.pause = Duration::MAX;
    pool.prepare(SEGMENT / 2, SEGMENT);
    assert!(pool.preparing.is_none());
    pool.prepare(SEGMENT / 2 + 1, SEGMENT);
    (vfs, pool)
}

fn wait_for(pool: &Pool, is_reached: impl Fn(&Preparing) -> bool) {
    while !is_reached(pool.preparing.as_ref().unwrap()) {
        std::thread::yield_now();
    }
}

/// How many KiB were written before each sync.
fn steps(vfs: &FaultyVfs) -> Vec<u64> {
    let written = |op: &Op| if let Op::Write(_, _, data) = op { data.len() as u64 } else { 0 };
    let ops = vfs.take_ops();
    let steps = ops.split(|op| matches!(op, Op::Sync(_)));
    steps.map(|ops| ops.iter().map(written).sum::<u64>() / KIB).filter(|kib| *kib > 0).collect()
}

#[test]
fn a_file_is_prepared_in_small_steps_until_the_log_needs_it() {
    let (vfs, mut pool) = preparing(4 * SEGMENT);
    wait_for(&pool, |preparing| preparing.preallocation.filled() > 0);
    assert_eq!(pool.take(1).unwrap().capacity, SEGMENT);
    let steps = steps(&vfs);
    assert_eq!((steps[0], steps.iter().max()), (256, Some(&1024)), "{steps:?}");
}

#[test]
fn a_file_is_ready_before_the_segment_is_full() {
    let (_, mut pool) = preparing(4 * SEGMENT);
    wait_for(&pool, |preparing| preparing.preallocation.filled() > 0);
    pool.prepare(SEGMENT / 8 * 7, SEGMENT);
    wait_for(&pool, |preparing| preparing.thread.is_finished());
}

#[test]
fn a_file_is_prepared_without_pauses_on_a_nearly_full_disk() {
    let (_, pool) = preparing(SEGMENT / 2);
    wait_for(&pool, |preparing| preparing.thread.is_finished());
}

#[test]
fn the_free_space_is_known_during_a_pause() {
    let (_, mut pool) = preparing(4 * SEGMENT);
    wait_for(&pool, |preparing| preparing.preallocation.filled() > 0);
    let (free, spare) = pool.free_and_spare().unwrap();
    // A step may be in progress, because a pause can end early.
    assert!(spare > 0 && (4 * SEGMENT - MAX_STEP..=4 * SEGMENT).contains(&(free + spare)));
}
