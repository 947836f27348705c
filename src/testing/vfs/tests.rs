//! Tests the effect of each fault of the file system.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

use super::*;
use crate::storage::vfs::{OpenMode, Vfs};

const DIR: &str = "/d";

fn with_file(bytes: &[u8]) -> (FaultyVfs, PathBuf) {
    let vfs = FaultyVfs::new();
    let path = Path::new(DIR).join("f");
    vfs.create_dir_all(Path::new(DIR)).unwrap();
    let mut file = vfs.open(&path, OpenMode::Create).unwrap();
    file.write_all_at(bytes, 0).unwrap();
    (vfs, path)
}

#[test]
fn behaves_as_every_vfs() {
    let run = |empty: fn() -> FaultyVfs| {
        crate::storage::vfs::conformance::run(&empty(), Path::new("/a/b"))
    };
    assert_eq!(FaultyVfs::SYSTEMS.map(run), [[false; 3], [true; 3]]);
}

#[test]
fn on_windows_the_removal_of_an_open_file_cannot_be_made_durable() {
    let (vfs, dir, path) = (FaultyVfs::windows(), Path::new(DIR), Path::new("/d/f"));
    vfs.create_dir_all(dir).unwrap();
    let file = vfs.open(path, OpenMode::Create).unwrap();
    vfs.remove(path).unwrap();
    vfs.sync_dir(dir).unwrap();
    let survives = |style| vfs.crash(style).contents(path).is_some();
    assert!(survives(CrashStyle::KeepAll));
    assert_eq!(vfs.duplicate().contents(path), None, "the end of the process closes it");
    drop(file);
    assert_eq!([CrashStyle::KeepAll, CrashStyle::LoseAll].map(survives), [false, true]);
}

#[test]
fn only_what_was_synced_is_sure_to_survive() {
    let (vfs, path) = with_file(&[7; 2000]);
    assert_eq!(vfs.crash(CrashStyle::LoseAll).contents(&path), None);
    vfs.sync_dir(Path::new(DIR)).unwrap();
    assert_eq!(vfs.crash(CrashStyle::LoseAll).contents(&path), Some(vec![]));
    let mut file = vfs.open(&path, OpenMode::Write).unwrap();
    file.sync_data().unwrap();
    file.write_all_at(&[8; 2000], 0).unwrap();
    assert_eq!(vfs.crash(CrashStyle::LoseAll).contents(&path), Some(vec![7; 2000]));
    assert_eq!(vfs.crash(CrashStyle::KeepAll).contents(&path), Some(vec![8; 2000]));
    let states: BTreeSet<Vec<u8>> =
        (0..50).map(|seed| vfs.crash(CrashStyle::Seeded(seed)).contents(&path).unwrap()).collect();
    assert!(states.len() > 40, "{} states", states.len());
}

#[test]
fn renames_and_removals_wait_for_their_directory() {
    let (vfs, path) = with_file(b"x");
    let (dir, other) = (Path::new(DIR), Path::new(DIR).join("g"));
    vfs.sync_dir(dir).unwrap();
    vfs.rename(&path, &other).unwrap();
    let lost = vfs.crash(CrashStyle::LoseAll);
    assert!(lost.contents(&path).is_some() && lost.contents(&other).is_none());
    vfs.sync_dir(dir).unwrap();
    vfs.remove(&other).unwrap();
    assert!(vfs.crash(CrashStyle::LoseAll).contents(&other).is_some());
    assert!(vfs.crash(CrashStyle::KeepAll).contents(&other).is_none());
}

#[test]
fn the_call_with_a_planned_fault_fails() {
    let (vfs, path) = with_file(b"0123");
    let mut file = vfs.open(&path, OpenMode::Write).unwrap();
    vfs.fail_at(2, Fault::Full);
    file.write_all_at(b"a", 0).unwrap();
    assert_eq!(file.write_all_at(b"b", 1).unwrap_err().kind(), io::ErrorKind::StorageFull);
    vfs.fail_at(1, Fault::Short);
    file.write_all_at(b"cdef", 0).unwrap_err();
    assert_eq!(vfs.contents(&path).unwrap(), b"cd23");
    vfs.fail_at(1, Fault::PowerOff);
    file.write_all_at(b"z", 3).unwrap_err();
    assert!(file.sync_data().is_err() && vfs.list(Path::new(DIR)).is_err());
    assert_eq!(vfs.crash(CrashStyle::KeepAll).contents(&path).unwrap(), b"cd2z");
}

/// After a failed sync, a later sync succeeds, but still does not make the old data durable.
#[test]
fn a_failed_sync_is_never_made_good() {
    let (vfs, path) = with_file(b"old");
    vfs.sync_dir(Path::new(DIR)).unwrap();
    let mut file = vfs.open(&path, OpenMode::Write).unwrap();
    file.sync_data().unwrap();
    file.write_all_at(b"new", 0).unwrap();
    vfs.fail_at(1, Fault::Short);
    file.sync_data().unwrap_err();
    file.sync_data().unwrap();
    assert_eq!(vfs.contents(&path).unwrap(), b"new");
    assert_eq!(vfs.crash(CrashStyle::LoseAll).contents(&path).unwrap(), b"old");
}

#[test]
fn a_write_to_an_adjacent_sector_does_not_repair_a_failed_sync() {
    let (vfs, path) = with_file(&[1; 1536]);
    vfs.sync_dir(Path::new(DIR)).unwrap();
    let mut file = vfs.open(&path, OpenMode::Write).unwrap();
    file.sync_data().unwrap();
    file.write_all_at(&[2; 512], 512).unwrap();
    vfs.fail_at(1, Fault::Short);
    file.sync_data().unwrap_err();
    [0, 1024].into_iter().for_each(|at| file.write_all_at(&[3; 512], at).unwrap());
    file.sync_data().unwrap();
    let durable = vfs.crash(CrashStyle::LoseAll).contents(&path).unwrap();
    assert_eq!(durable, [[3; 512], [1; 512], [3; 512]].concat());
}

#[test]
fn an_unsynced_change_of_length_may_leave_garbage_in_its_range() {
    for len in [100, 300] {
        let (vfs, path) = with_file(&[0; 200]);
        let vfs = vfs.fork();
        vfs.open(&path, OpenMode::Write).unwrap().set_len(len).unwrap();
        let crashed = |seed| vfs.crash(CrashStyle::Seeded(seed)).contents(&path).unwrap();
        let garbage = (0..100).filter_map(|seed| crashed(seed).iter().position(|byte| *byte != 0));
        assert_eq!(garbage.min(), Some(200.min(len as usize)));
    }
}

#[test]
fn a_limited_disk_takes_what_fits_and_a_removal_frees_space() {
    let (vfs, path) = with_file(&[7; 100]);
    let dir = Path::new(DIR);
    vfs.leave_room(Some(50));
    let mut file = vfs.open(&dir.join("g"), OpenMode::Create).unwrap();
    let error = file.write_all_at(&[8; 60], 0).unwrap_err();
    assert_eq!((error.kind(), file.len().unwrap()), (io::ErrorKind::StorageFull, 50));
    assert_eq!(vfs.free_space(dir), Some(0));
    // Existing data can be overwritten.
    vfs.open(&path, OpenMode::Write).unwrap().write_all_at(&[9; 100], 0).unwrap();
    vfs.remove(&path).unwrap();
    assert_eq!(vfs.fork().free_space(dir), Some(100));
}
