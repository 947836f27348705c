//! The conformance tests that every file layer must pass.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::io::ErrorKind;
use std::path::Path;

use super::{OpenMode, Vfs, VfsFile, read_full};

/// Runs all tests. Returns whether the file layer behaves like Windows in each of three points: a
/// removed open file keeps its name, an open file is not replaced, a locked file is not read.
pub(crate) fn run(vfs: &dyn Vfs, dir: &Path) -> [bool; 3] {
    directories(vfs, dir);
    contents(vfs, &dir.join("one"));
    names(vfs, dir);
    uncached(vfs, &dir.join("uncached"));
    threads(vfs, &dir.join("shared"));
    [remove_while_open(vfs, dir), replace_while_open(vfs, dir), locks(vfs, &dir.join("LOCK"))]
}

fn create(vfs: &dyn Vfs, path: &Path, bytes: &[u8]) -> Box<dyn VfsFile> {
    let mut file = vfs.open(path, OpenMode::Create).unwrap();
    file.write_all_at(bytes, 0).unwrap();
    file
}

fn read(file: &dyn VfsFile) -> Vec<u8> {
    let mut bytes = vec![0; file.len().unwrap() as usize];
    assert_eq!(read_full(file, &mut bytes, 0).unwrap(), bytes.len());
    bytes
}

/// An uncached read takes any range, although the disk delivers whole blocks.
fn uncached(vfs: &dyn Vfs, path: &Path) {
    let bytes: Vec<u8> = (0..10_000u32).map(|n| (n % 251) as u8).collect();
    drop(create(vfs, path, &bytes));
    for (offset, count) in [(0, 0), (0, 4096), (4095, 2), (7, 20_000), (10_000, 1), (50_000, 9)] {
        let expected = &bytes[offset.min(10_000)..(offset + count).min(10_000)];
        assert_eq!(vfs.read_uncached(path, offset as u64, count).unwrap(), expected);
    }
    vfs.remove(path).unwrap();
    assert_eq!(vfs.read_uncached(path, 0, 1).unwrap_err().kind(), ErrorKind::NotFound);
}

/// Handles of one file do not disturb each other's offsets.
fn threads(vfs: &dyn Vfs, path: &Path) {
    let first = create(vfs, path, &[9; 256]);
    std::thread::scope(|scope| {
        for thread in 0..4 {
            let mut file = vfs.open(path, OpenMode::Write).unwrap();
            scope.spawn(move || {
                for at in (thread..=255u8).step_by(4).rev() {
                    let mut found = [0];
                    file.write_all_at(&[at], at.into()).unwrap();
                    assert_eq!((file.read_at(&mut found, at.into()).unwrap(), found), (1, [at]));
                }
            });
        }
    });
    assert_eq!(read(&*first), Vec::from_iter(0..=255));
}

fn remove_while_open(vfs: &dyn Vfs, dir: &Path) -> bool {
    let path = dir.join("removed");
    let is_listed = || vfs.list(dir).unwrap().iter().any(|name| name == "removed");
    drop(create(vfs, &path, b"old"));
    let reader = vfs.open(&path, OpenMode::Read).unwrap();
    vfs.remove(&path).unwrap();
    let lingers = is_listed();
    assert_eq!(vfs.open(&path, OpenMode::Create).is_err(), lingers);
    assert_eq!(read(&*reader), b"old");
    drop(reader);
    assert_eq!(is_listed(), !lingers, "only a new file has the name");
    lingers
}

fn replace_while_open(vfs: &dyn Vfs, dir: &Path) -> bool {
    let (from, to) = (dir.join("from"), dir.join("to"));
    let named = |path| read(&*vfs.open(path, OpenMode::Read).unwrap());
    let (new, old) = (create(vfs, &from, b"new"), create(vfs, &to, b"old"));
    let renamed = vfs.rename(&from, &to);
    assert_eq!(read(&*old), b"old");
    drop(old);
    if let Err(error) = &renamed {
        assert_eq!(error.kind(), ErrorKind::PermissionDenied);
        assert_eq!([named(&from), named(&to)], [b"new", b"old"]);
        vfs.rename(&from, &to).unwrap();
    }
    assert_eq!([named(&to), read(&*new)], [b"new", b"new"]);
    renamed.is_err()
}

fn directories(vfs: &dyn Vfs, dir: &Path) {
    assert_eq!(vfs.list(dir).unwrap_err().kind(), ErrorKind::NotFound);
    let orphan = vfs.open(&dir.join("f"), OpenMode::Create).unwrap_err();
    assert_eq!(orphan.kind(), ErrorKind::NotFound);
    vfs.create_dir_all(dir).unwrap();
    vfs.create_dir_all(dir).unwrap();
    assert!(vfs.list(dir).unwrap().is_empty());
    vfs.sync_dir(dir).unwrap();
}

fn contents(vfs: &dyn Vfs, path: &Path) {
    assert_eq!(vfs.open(path, OpenMode::Read).unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(vfs.open(path, OpenMode::Write).unwrap_err().kind(), ErrorKind::NotFound);
    let mut file = vfs.open(path, OpenMode::Create).unwrap();
    assert_eq!(vfs.open(path, OpenMode::Create).unwrap_err().kind(), ErrorKind::AlreadyExists);
    file.write_all_at(b"world", 3).unwrap();
    file.sync_data().unwrap();
    assert_eq!(file.len().unwrap(), 8);
    let mut buf = [9; 10];
    assert_eq!(read_full(&*file, &mut buf, 0).unwrap(), 8);
    assert_eq!(&buf, b"\0\0\0world\x09\x09");
    assert_eq!(read_full(&*file, &mut buf, 100).unwrap(), 0);
    file.set_len(4).unwrap();
    file.set_len(6).unwrap();
    let mut reader = vfs.open(path, OpenMode::Read).unwrap();
    assert_eq!(read_full(&*reader, &mut buf, 2).unwrap(), 4);
    assert_eq!(&buf[..4], b"\0w\0\0");
    assert!(reader.write_all_at(b"x", 0).is_err());
}

fn names(vfs: &dyn Vfs, dir: &Path) {
    let (one, two) = (dir.join("one"), dir.join("two"));
    vfs.open(&two, OpenMode::Create).unwrap();
    vfs.create_dir_all(&dir.join("inner")).unwrap();
    let mut names = vfs.list(dir).unwrap();
    names.sort();
    assert_eq!(names, ["one", "two"]);
    vfs.rename(&one, &two).unwrap();
    assert_eq!(vfs.list(dir).unwrap(), ["two"]);
    assert_eq!(vfs.open(&two, OpenMode::Read).unwrap().len().unwrap(), 6);
    vfs.open(&one, OpenMode::Create).unwrap();
    let exchanged = vfs.exchange(&one, &two).map_err(|e| e.kind());
    let length = |path| vfs.open(path, OpenMode::Read).unwrap().len().unwrap();
    let lengths = (length(&one), length(&two));
    vfs.remove(&one).unwrap();
    if exchanged == Err(ErrorKind::Unsupported) {
        assert_eq!(lengths, (0, 6));
    } else {
        assert_eq!((exchanged, lengths), (Ok(()), (6, 0)));
        assert_eq!(vfs.exchange(&two, &one).unwrap_err().kind(), ErrorKind::NotFound);
    }
    vfs.remove(&two).unwrap();
    assert_eq!(vfs.remove(&two).unwrap_err().kind(), ErrorKind::NotFound);
    assert!(vfs.list(dir).unwrap().is_empty());
    vfs.remove_dir(dir).unwrap_err();
    vfs.remove_dir(&dir.join("inner")).unwrap();
    assert_eq!(vfs.list(&dir.join("inner")).unwrap_err().kind(), ErrorKind::NotFound);
}

fn locks(vfs: &dyn Vfs, path: &Path) -> bool {
    let held = vfs.lock(path).unwrap().unwrap();
    assert!(vfs.lock(path).unwrap().is_none());
    let is_mandatory = vfs.open(path, OpenMode::Read).unwrap().read_at(&mut [0], 0).is_err();
    drop(held);
    let held = vfs.lock(path).unwrap().unwrap();
    vfs.remove(path).unwrap();
    drop(held);
    assert!(vfs.lock(path).unwrap().is_some());
    is_mandatory
}
