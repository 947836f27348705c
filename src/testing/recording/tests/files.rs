//! Files that are missing, damaged or in the way.

use std::fs;
use std::path::Path;

use super::super::file::{create, frame, read};
use super::super::value::Value;
use super::{RecordingError, assert_says, base, new_path};

/// A recording of `base` in format 1. Never replace it: users have committed such files.
fn format_1() -> Vec<u8> {
    let path = "src/testing/recording/tests/format-1.rec";
    fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

fn check(bytes: &[u8]) -> Result<(), RecordingError> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("program.rec");
    fs::write(&path, bytes).unwrap();
    (base::version().check)(&path, None, 0)
}

#[track_caller]
fn is_unreadable(bytes: &[u8], reason: &str) {
    let error = check(bytes).unwrap_err();
    assert!(matches!(error, RecordingError::Unreadable { .. }), "{error}");
    assert_says(&error, &["program.rec", reason]);
}

#[test]
fn format_1_is_written_and_read() {
    let (_dir, path) = base::version().recorded();
    // Earlier releases wrote no log at a version that no command needs.
    let mut recorded = read(&path).unwrap();
    assert_eq!(recorded.logs.pop().unwrap().needs, 1);
    let path = path.with_extension("first");
    create(&path, &recorded).unwrap();
    // Behind the checksum and the length, a new file only has more at its end.
    assert!(fs::read(path).unwrap()[22..].starts_with(&format_1()[22..]));
    check(&format_1()).unwrap();
}

#[test]
fn the_kinds_of_value_keep_their_numbers_in_format_1() {
    let kinds = [
        Value::Null,
        Value::Scalar(String::new()),
        Value::Text(String::new()),
        Value::List(Vec::new()),
        Value::Set(Vec::new()),
        Value::Map(Vec::new()),
        Value::Struct(Vec::new()),
        Value::Variant(String::new(), Box::new(Value::Null)),
        Value::Skipped,
        Value::Tuple(Vec::new()),
    ];
    let numbers = kinds.map(|kind| bincode::serialize(&kind).unwrap()[0]);
    assert_eq!(numbers, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
}

#[test]
fn an_existing_file_is_never_overwritten() {
    let (_dir, path) = base::version().recorded();
    fs::write(&path, "mine").unwrap();
    let error = (base::version().record)(&path, 0).unwrap_err();
    assert!(matches!(error, RecordingError::Exists { .. }), "{error}");
    assert_eq!(fs::read_to_string(path).unwrap(), "mine");
}

#[test]
fn a_missing_file_and_a_directory_are_errors() {
    let (dir, path) = new_path();
    let error = (base::version().check)(&path, None, 0).unwrap_err();
    assert!(matches!(error, RecordingError::Missing { .. }), "{error}");
    let error = (base::version().check)(dir.path(), None, 0).unwrap_err();
    assert!(matches!(error, RecordingError::Io { .. }), "{error}");
}

#[test]
fn a_truncated_or_damaged_file_is_named_as_such() {
    let whole = format_1();
    for length in (0..30).chain([whole.len() - 1]) {
        is_unreadable(&whole[..length], "is truncated");
    }
    // The checksum, the format, and the body.
    for at in [10, 22, whole.len() - 1] {
        let mut bytes = whole.clone();
        bytes[at] ^= 2;
        is_unreadable(&bytes, "wrong checksum");
    }
    is_unreadable(&[&whole[..], b"\n"].concat(), "wrong checksum");
}

#[test]
fn a_foreign_or_newer_file_is_named_as_such() {
    is_unreadable(b"{\"total\": 3}\n", "is not a recording");
    is_unreadable(&frame(2, b"later"), "has format 2");
    is_unreadable(&frame(1, &[0xff; 20]), "is malformed");
}

#[test]
fn converted_line_endings_are_named_as_such() {
    let whole = format_1();
    let (mut unix, mut windows) = (Vec::new(), Vec::new());
    for (at, byte) in whole.iter().enumerate() {
        if !whole[at..].starts_with(b"\r\n") {
            unix.push(*byte);
        }
        if *byte == b'\n' && windows.last() != Some(&b'\r') {
            windows.push(b'\r');
        }
        windows.push(*byte);
    }
    is_unreadable(&unix, ".gitattributes");
    is_unreadable(&windows, ".gitattributes");
}
