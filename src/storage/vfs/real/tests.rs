//! The real file system, on every operating system.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::cell::Cell;

use super::*;
use crate::storage::vfs::conformance;

thread_local! {
    /// A file that is closed when a call on this thread has failed and pauses before its retry.
    pub(super) static SCANNER: Cell<Option<File>> = const { Cell::new(None) };
}

#[test]
fn behaves_as_every_vfs() {
    let dir = tempfile::tempdir().unwrap();
    let like_windows = conformance::run(&RealVfs, &dir.path().join("a/b"));
    assert!(cfg!(windows) || like_windows == [false; 3], "{like_windows:?}");
}

#[test]
fn a_path_may_be_long_and_contain_spaces_and_any_letters() {
    let root = tempfile::tempdir().unwrap();
    let dir =
        (0..12).fold(root.path().to_path_buf(), |dir, _| dir.join("données de l'état 状態 0123"));
    conformance::run(&RealVfs, &dir);
    assert!(RealVfs.free_space(&dir).is_some());
}

/// The null device rejects a sync in the same way as the directories of some network file systems.
#[cfg(target_os = "linux")]
#[test]
fn a_directory_sync_may_be_unsupported_but_a_file_sync_may_not() {
    let null = Path::new(os::NULL_DEVICE);
    assert!(is_unsupported(&RealVfs.open(null, OpenMode::Write).unwrap().sync_data().unwrap_err()));
    RealVfs.sync_dir(null).unwrap();
}

#[test]
fn a_lock_is_released_although_a_child_process_holds_its_descriptor() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("LOCK");
    let file = File::create(&path).unwrap();
    assert!(os::try_lock(&file).unwrap());
    let _inherited = file.try_clone().unwrap();
    drop(RealLock(file));
    assert!(os::try_lock(&File::open(&path).unwrap()).unwrap());
}

#[test]
fn a_file_system_without_locks_gets_a_remedy() {
    for code in os::UNSUPPORTED.into_iter().chain(os::NO_LOCKS) {
        let text = explain_lock(io::Error::from_raw_os_error(code)).to_string();
        assert!(text.contains("does not support locks") && text.contains("local disk"), "{text}");
    }
    assert!(is_out_of_files(&explain_lock(out_of_files())));
}

#[test]
fn an_open_file_is_distinguished_from_a_new_one_of_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let (path, moved) = (dir.path().join("LOCK"), dir.path().join("moved"));
    let file = File::create(&path).unwrap();
    RealVfs.rename(&path, &moved).unwrap();
    File::create(&path).unwrap();
    assert_eq!([&path, &moved].map(|path| os::is_at(&file, path).unwrap()), [false, true]);
    assert_eq!(os::links(&file).unwrap(), 1);
}

#[test]
fn free_space_is_measured_and_a_hole_does_not_count_as_allocated() {
    let dir = tempfile::tempdir().unwrap();
    assert!(RealVfs.free_space(dir.path()).unwrap() > 0);
    assert_eq!(RealVfs.free_space(&dir.path().join("none")), None);
    let mut file = RealVfs.open(&dir.path().join("sparse"), OpenMode::Create).unwrap();
    file.set_len(1 << 20).unwrap();
    let held = file.held().unwrap();
    // NTFS allocates the space when a file is extended.
    assert!(held < 1 << 20 || (cfg!(windows) && held == 1 << 20), "{held}");
}

/// A scanner opens a file without sharing it. On Unix that blocks nothing.
#[test]
fn a_file_that_a_scanner_holds_for_a_moment_is_renamed_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let (from, to) = (dir.path().join("from"), dir.path().join("to"));
    File::create(&from).unwrap();
    let scan = |path| {
        let mut options = File::options();
        #[cfg(windows)]
        std::os::windows::fs::OpenOptionsExt::share_mode(&mut options, 0);
        SCANNER.set(Some(options.read(true).open(path).unwrap()));
    };
    scan(&from);
    RealVfs.rename(&from, &to).unwrap();
    assert_eq!(SCANNER.take().is_none(), cfg!(windows), "whether the rename was retried");
    scan(&to);
    RealVfs.remove(&to).unwrap();
    assert_eq!(SCANNER.take().is_none(), cfg!(windows), "whether the removal was retried");
    assert_eq!(RealVfs.list(dir.path()).unwrap(), [""; 0]);
}
