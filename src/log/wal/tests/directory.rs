//! Which processes may use a directory, and which errors the others get (R18).

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::*;
use crate::log::wal::examine;
use crate::log::wal::frame::MAX_NUMBER;
use crate::log::wal::newer::with_unknown_record;
use crate::log::wal::record::{Compaction, Frame};
use crate::log::wal::segment::{Link, SEGMENT_HEADER, SegmentHeader, Start};
use crate::protocol;
use crate::testing::vfs::{CrashStyle, Fault};
use crate::vfs::{OpenMode, RealVfs, VfsFile, VfsLock};

fn with_log() -> FaultyVfs {
    let vfs = FaultyVfs::new();
    let (mut wal, ..) = load(&vfs).unwrap();
    wal.identify(&identity(1)).unwrap();
    wal.append(&[vote(1, 1), entries(1, 3, 1, 900)]).unwrap();
    wal.append(&[entries(4, 6, 1, 500)]).unwrap();
    wal.append(&[entries(7, 9, 1, 500)]).unwrap();
    vfs
}

fn refusal(vfs: &FaultyVfs) -> String {
    let error = load(vfs).unwrap_err();
    assert!(
        matches!(error, StorageError::Foreign { .. } | StorageError::Corrupt { .. }),
        "{error:?}"
    );
    error.to_string()
}

fn first_segment(vfs: &FaultyVfs) -> PathBuf {
    let mut names = vfs.list(dir()).unwrap();
    names.retain(|name| name.starts_with("wal-"));
    names.sort();
    dir().join(&names[0])
}

#[test]
fn a_second_opener_is_told_that_the_directory_is_locked() {
    let tmp = tempfile::tempdir().unwrap();
    let wal = Wal::open(Arc::new(RealVfs), tmp.path(), options(SEGMENT)).unwrap();
    let error = Wal::open(Arc::new(RealVfs), tmp.path(), options(SEGMENT)).unwrap_err();
    assert!(matches!(error, StorageError::Locked(_)), "{error:?}");
    assert!(error.to_string().contains("another process"), "{error}");
    drop(wal);
    Wal::open(Arc::new(RealVfs), tmp.path(), options(SEGMENT)).unwrap();
    Wal::open(Arc::new(RealVfs), &tmp.path().join("new/dir"), options(SEGMENT)).unwrap();
    assert_eq!(std::fs::read_dir(tmp.path()).unwrap().count(), 0, "an unused log leaves nothing");
}

#[test]
fn on_windows_segments_that_are_being_read_are_freed_and_the_log_continues() {
    let vfs = FaultyVfs::windows();
    let (mut wal, ..) = load(&vfs).unwrap();
    wal.identify(&identity(1)).unwrap();
    (1..=9).for_each(|i| wal.append(&[entries(i, i, 1, 1200)]).unwrap());
    let segments = || vfs.list(dir()).unwrap().into_iter().filter(|name| name.ends_with(".seg"));
    let readers: Vec<_> = segments().map(|n| vfs.open(&dir().join(n), OpenMode::Read)).collect();
    wal.append(&[snapshot(at(8, 1), false)]).unwrap();
    wal.compact(at(8, 1)).unwrap();
    (10..=15).for_each(|i| wal.append(&[entries(i, i, 1, 1200)]).unwrap());
    let crashed = vfs.crash(CrashStyle::LoseAll);
    assert_eq!((segments().count(), load(&crashed).unwrap().1.entries.len()), (11, 7));
    drop(readers);
    assert_eq!(segments().count(), 7);
}

#[test]
fn a_directory_with_files_of_others_is_refused_and_left_alone() {
    let vfs = FaultyVfs::new();
    vfs.create_dir_all(dir()).unwrap();
    vfs.open(&dir().join("thesis.txt"), OpenMode::Create).unwrap();
    let error = refusal(&vfs);
    assert!(error.contains("thesis.txt") && error.contains("empty data directory"), "{error}");
    assert_eq!(vfs.list(dir()).unwrap(), ["thesis.txt"]);
}

#[test]
fn files_of_others_beside_an_identity_do_no_harm() {
    let vfs = with_log();
    vfs.open(&dir().join("notes.txt"), OpenMode::Create).unwrap();
    assert_eq!(load(&vfs).unwrap().1.entries.len(), 9);
}

#[test]
fn a_log_without_identity_is_refused() {
    let vfs = with_log();
    vfs.remove(&dir().join("identity")).unwrap();
    let error = refusal(&vfs);
    assert!(error.contains("identity file is missing") && error.contains("join again"), "{error}");
}

#[test]
fn an_identity_without_its_log_is_refused() {
    let vfs = with_log();
    for name in vfs.list(dir()).unwrap().iter().filter(|name| name.starts_with("wal-")) {
        vfs.remove(&dir().join(name)).unwrap();
    }
    let error = refusal(&vfs);
    assert!(error.contains("files of the log are missing") && error.contains("join"), "{error}");
}

#[test]
fn a_missing_segment_is_refused() {
    let vfs = with_log();
    vfs.remove(&first_segment(&vfs)).unwrap();
    let error = refusal(&vfs);
    assert!(error.contains("missing") && error.contains("offset 56"), "{error}");
}

#[test]
fn a_cut_segment_is_refused() {
    let vfs = with_log();
    let path = first_segment(&vfs);
    vfs.open(&path, OpenMode::Write).unwrap().set_len(700).unwrap();
    let error = refusal(&vfs);
    assert!(error.contains("wal-") && error.contains("acknowledged"), "{error}");
}

#[test]
fn a_copied_segment_is_refused() {
    let vfs = with_log();
    let bytes = vfs.contents(&first_segment(&vfs)).unwrap();
    vfs.set_contents(&dir().join("wal-00000099.seg"), bytes);
    assert!(refusal(&vfs).contains("the same place in the log"));
}

#[test]
fn a_segment_of_another_directory_is_refused() {
    let vfs = with_log();
    let header = SegmentHeader {
        protocol: 1,
        incarnation: Incarnation::from_u128(1),
        generation: 50,
        write: 90,
        oldest: 50,
        previous: Link::default(),
    };
    vfs.set_contents(&dir().join("wal-00000099.seg"), header.encode().0.to_vec());
    let error = refusal(&vfs);
    assert!(error.contains("another data directory"), "{error}");
}

#[test]
fn what_a_newer_release_wrote_is_refused_with_both_versions() {
    let vfs = with_log();
    let path = dir().join("identity");
    let mut bytes = vfs.contents(&path).unwrap();
    bytes[8] = 2;
    vfs.set_contents(&path, bytes);
    let error = refusal(&vfs);
    assert!(error.contains("version 2") && error.contains("up to 1"), "{error}");

    let vfs = with_log();
    let path = first_segment(&vfs);
    let mut bytes = vfs.contents(&path).unwrap();
    bytes[8] = 9;
    let checksum = crc32fast::hash(&bytes[..76]);
    bytes[76..80].copy_from_slice(&checksum.to_le_bytes());
    vfs.set_contents(&path, bytes);
    let error = refusal(&vfs);
    assert!(error.contains("version 9") && error.contains("up to 3"), "{error}");
}

#[test]
fn a_record_of_an_unknown_kind_is_refused_and_not_taken_for_the_end() {
    let vfs = with_log();
    let path = first_segment(&vfs);
    let changed = with_unknown_record(&vfs.contents(&path).unwrap()).unwrap();
    vfs.set_contents(&path, changed);
    let error = refusal(&vfs);
    assert!(error.contains("a kind that this release does not know"), "{error}");
}

/// A program that reads only the oldest version opens the log until it may contain newer records.
/// Then it is refused, and changes nothing.
#[test]
fn an_older_program_is_refused_once_the_log_may_hold_something_newer() {
    let vfs = with_log();
    let older = || {
        let wal = Wal::open(Arc::new(vfs.clone()), dir(), options(SEGMENT)).unwrap();
        wal.speaking(protocol::OLDEST).load()
    };
    assert_eq!(older().unwrap().entries.len(), 9);
    let (mut wal, ..) = load(&vfs).unwrap();
    wal.use_protocol(protocol::NEWEST);
    drop(wal);
    assert_eq!(older().unwrap().entries.len(), 9, "nothing was written");
    let (mut wal, ..) = load(&vfs).unwrap();
    wal.use_protocol(protocol::NEWEST);
    wal.append(&[entries(10, 10, 1, 5)]).unwrap();
    drop(wal);
    let files = || -> Vec<_> {
        let names = vfs.list(dir()).unwrap().into_iter().filter(|name| name != "LOCK");
        names.map(|name| vfs.contents(&dir().join(name))).collect()
    };
    let before = files();
    let error = older().unwrap_err();
    assert!(matches!(&error, StorageError::Foreign { .. }), "{error:?}");
    assert!(error.to_string().contains("start this node with raftline 0.3.0 or newer"), "{error}");
    assert_eq!(files(), before);
    let (mut wal, ..) = load(&vfs).unwrap();
    wal.append(&[entries(11, 11, 1, 5)]).unwrap();
    drop(wal);
    assert!(older().is_err(), "the version never falls");
}

#[test]
fn a_directory_that_cannot_be_made_says_what_to_do() {
    let tmp = tempfile::tempdir().unwrap();
    let file = tmp.path().join("file");
    std::fs::write(&file, "x").unwrap();
    for path in [file.clone(), file.join("below")] {
        let error = Wal::open(Arc::new(RealVfs), &path, options(SEGMENT)).unwrap_err();
        let text = error.to_string();
        assert!(text.contains(path.to_str().unwrap()), "{text}");
        assert!(text.contains("must be a directory"), "{text}");
    }
}

/// File modes do not restrict root, so the file layer returns the error.
#[test]
fn an_unwritable_directory_says_what_to_do() {
    for kind in [ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem] {
        let text = super::super::explain(kind.into()).to_string();
        assert!(text.contains("make the data directory writable"), "{text}");
    }
    let vfs = FaultyVfs::new();
    // After reading the directory and those above it.
    vfs.fail_at(4, Fault::Full);
    let text = open(&vfs).unwrap_err().to_string();
    assert!(text.contains("create data directory /data/log"), "{text}");
    assert!(text.contains("free some space"), "{text}");
}

#[test]
fn the_identity_can_be_read_without_opening() {
    let vfs = FaultyVfs::new();
    assert_eq!(Wal::peek(&vfs, dir()).unwrap(), None);
    let (mut wal, ..) = load(&vfs).unwrap();
    assert_eq!(wal.identity(), None);
    wal.identify(&identity(4)).unwrap();
    assert_eq!(wal.identity(), Some(identity(4)));
    assert_eq!(Wal::peek(&vfs, dir()).unwrap(), Some(identity(4)));
}

/// A log with another segment, whose first write was interrupted by a power loss. The checksum of
/// its header is correct.
fn with_segment(generation: u64) -> FaultyVfs {
    let vfs = with_log();
    let incarnation = identity(1).incarnation;
    let (write, oldest, previous) = (1, 1, Link::default());
    let header = SegmentHeader { protocol: 1, incarnation, generation, write, oldest, previous };
    let mut file = vfs.open(&dir().join("wal-00000077.seg"), OpenMode::Create).unwrap();
    file.write_all_at(&header.encode().0, 0).unwrap();
    vfs
}

#[test]
fn numbers_that_leave_no_room_to_count_on_are_refused() {
    let error = refusal(&with_segment(MAX_NUMBER / 2));
    assert!(error.contains("implausibly high"), "{error}");
    // With a lower number, later appends can be read again.
    let vfs = with_segment(MAX_NUMBER / 2 - 9);
    let (mut wal, found, _) = load(&vfs).unwrap();
    wal.append(&[entries(10, 12, 1, 900)]).unwrap();
    drop(wal);
    let (_, again, _) = load(&vfs).unwrap();
    assert_eq!((found.entries.len(), again.entries.len()), (9, 12));
}

/// The header has a correct checksum but contradicts itself. The next segment would repeat that,
/// and the segments that are really needed would be removed.
#[test]
fn a_segment_that_needs_what_is_no_older_is_refused() {
    let changed = |change: fn(&mut SegmentHeader)| {
        let vfs = with_log();
        let path = first_segment(&vfs);
        let mut bytes = vfs.contents(&path).unwrap();
        let Start::Header(mut header) = SegmentHeader::parse(&bytes) else { panic!("a header") };
        change(&mut header);
        bytes[..SEGMENT_HEADER].copy_from_slice(&header.encode().0);
        vfs.set_contents(&path, bytes);
        refusal(&vfs)
    };
    for (error, offset) in [
        (changed(|header| header.oldest = header.generation + 1), "offset 48"),
        (changed(|header| header.previous.generation = header.generation), "offset 56"),
    ] {
        assert!(error.contains(offset) && error.contains("no older than itself"), "{error}");
    }
}

#[test]
fn a_compaction_that_drops_its_own_segment_is_refused() {
    for (ahead, refused) in [(0, false), (1, true)] {
        let vfs = with_log();
        let (mut wal, ..) = load(&vfs).unwrap();
        let compaction =
            Compaction { through: Position::default(), oldest: newest_generation(&vfs) + ahead };
        wal.writer().unwrap().write(&[Frame::Compact(compaction)], 0).unwrap();
        drop(wal);
        // The other case is refused, too, because entries are missing that were never compacted.
        let error = refusal(&vfs);
        assert_eq!(error.contains("not even its own segment is needed"), refused, "{error}");
    }
}

/// The highest generation of all segments.
fn newest_generation(vfs: &FaultyVfs) -> u64 {
    let files = vfs.list(dir()).unwrap();
    let generations = files.iter().filter_map(|name| {
        match SegmentHeader::parse(&vfs.contents(&dir().join(name))?) {
            Start::Header(header) => Some(header.generation),
            Start::Nothing | Start::Newer(..) => None,
        }
    });
    generations.max().unwrap()
}

/// Files of another user, which may be read but not locked.
#[derive(Debug)]
struct Foreign(FaultyVfs, ErrorKind);

impl Vfs for Foreign {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.0.create_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.0.list(dir)
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Box<dyn VfsFile>> {
        self.0.open(path, mode)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.0.remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.0.sync_dir(dir)
    }

    fn lock(&self, _: &Path) -> io::Result<Option<Box<dyn VfsLock>>> {
        Err(self.1.into())
    }
}

#[test]
fn files_of_somebody_else_are_not_looked_at_without_their_lock() {
    let forbidden = Foreign(with_log(), ErrorKind::PermissionDenied);
    let text = examine::lock(&forbidden, dir()).map(|_| ()).unwrap_err().to_string();
    assert!(text.contains(dir().join("LOCK").to_str().unwrap()), "{text}");
    assert!(text.contains("run this as the user that runs the node"), "{text}");
    // On a read-only file system no node can be running.
    let read_only = Foreign(with_log(), ErrorKind::ReadOnlyFilesystem);
    assert!(examine::lock(&read_only, dir()).unwrap().is_none());
}
