//! Snapshot files are complete or absent, and damage is always detected.
#![expect(clippy::unwrap_used, reason = "tests")]

mod crash;
mod scrub;

use std::path::Path;

use super::dir::SnapshotDir;
use super::fake_disk::{Failing, FakeDisk};
use crate::error::StorageError;
use crate::storage::vfs::Vfs as _;
use crate::testing::vfs::disk::Op;
use crate::types::{ClusterId, Incarnation, Index, Member, Membership, Position, SnapshotMeta};

fn membership(index: Index) -> Membership {
    let (incarnation, cluster_id) = (Incarnation::from_u128(8), ClusterId::from_u128(7));
    let members = vec![Member { incarnation, addr: "a:1".to_owned(), ..Member::numbered(1) }];
    Membership { cluster_id, members, ..crate::runtime::driver::tests::membership(index, &[1]) }
}

fn at(index: Index) -> Position {
    Position { index, term: 3 }
}

fn write(dir: &SnapshotDir, index: Index, body: &[u8]) -> SnapshotMeta {
    dir.put(at(index), membership(1), body)
}

fn latest(dir: &SnapshotDir) -> Option<SnapshotMeta> {
    dir.metas().unwrap().into_iter().find_map(Result::ok)
}

/// The metadata of the snapshot at index 9 with this body.
fn meta_of(body: &[u8]) -> SnapshotMeta {
    let (size, crc32) = (body.len() as u64, crc32fast::hash(body));
    SnapshotMeta { position: at(9), membership: membership(1), size, crc32 }
}

const NAME_9: &str = "snapshot-00000000000000000009-3.snap";

#[test]
fn what_is_written_is_read_back_in_chunks_and_whole() {
    let (disk, dir) = FakeDisk::with_snapshots();
    let body: Vec<u8> = (0..10_000u32).map(|i| (i * 7) as u8).collect();
    let mut writer = dir.create(at(9), membership(5)).unwrap();
    for part in body.chunks(777) {
        writer.write(part).unwrap();
    }
    let meta = writer.finish().unwrap();
    assert_eq!((meta.size, meta.crc32), (10_000, crc32fast::hash(&body)));
    assert_eq!(meta.membership, membership(5));
    assert_eq!(disk.names(), [NAME_9]);

    let dir = disk.snapshots();
    assert_eq!(dir.meta(at(9)).unwrap(), meta);
    assert_eq!(latest(&dir), Some(meta.clone()));
    let mut reader = dir.open_snapshot(at(9)).unwrap();
    assert_eq!(reader.meta(), &meta);
    reader.verify().unwrap();
    let mut found = Vec::new();
    while let Some(chunk) = reader.next_chunk(4096).unwrap() {
        assert!(chunk.len() <= 4096);
        found.extend_from_slice(&chunk);
    }
    assert_eq!(found, body);
    assert_eq!(reader.next_chunk(1).unwrap(), None, "the end stays the end");
    assert_eq!(dir.body(at(9)), body);
}

/// A single sync at the end of a large snapshot would block the log, which is on the same disk, for
/// too long.
#[test]
fn a_large_state_is_synced_on_its_way() {
    let body = vec![7; 5 << 20];
    for part in [body.len(), 256 << 10, 3 << 20] {
        let disk = FakeDisk::recording(Default::default());
        let mut writer = disk.snapshots().create(at(9), membership(5)).unwrap();
        for part in body.chunks(part) {
            writer.write(part).unwrap();
        }
        let meta = writer.finish().unwrap();
        assert_eq!((meta.size, meta.crc32), (5 << 20, crc32fast::hash(&body)));
        let head = 1 << 10;
        for ops in disk.take_ops().split(|op| matches!(op, Op::Sync(_))) {
            let written = |op: &Op| if let Op::Write(_, _, data) = op { data.len() } else { 0 };
            let unsynced: usize = ops.iter().map(written).sum();
            assert!(unsynced <= (1 << 20) + head, "{unsynced} at once");
        }
        disk.snapshots().open_snapshot(at(9)).unwrap().verify().unwrap();
    }
}

#[test]
fn only_the_beginning_of_an_own_snapshot_is_synced_in_small_steps() {
    let body = vec![7; 36 << 20];
    for (received, expected) in [(false, 32 * 4 + 4), (true, 36)] {
        let disk = FakeDisk::recording(Default::default());
        let dir = disk.snapshots();
        let writer =
            if received { dir.receive(meta_of(&body)) } else { dir.create(at(9), membership(1)) };
        let mut writer = writer.unwrap();
        writer.write(&body).unwrap();
        writer.finish().unwrap();
        let syncs = disk.take_ops().iter().filter(|op| matches!(op, Op::Sync(_))).count();
        assert_eq!(syncs, expected, "received: {received}");
    }
}

#[test]
fn a_large_file_leaves_the_cache_behind_its_writer_and_its_reader() {
    let ((disk, _), piece) = (FakeDisk::with_snapshots(), vec![7; 1 << 20]);
    let mut writer = disk.snapshots().create(at(9), membership(5)).unwrap();
    (0..265).for_each(|_| writer.write(&piece).unwrap());
    writer.finish().unwrap();
    assert_eq!(disk.state().evicted, 4 << 20);
    let mut reader = disk.snapshots().open_snapshot(at(9)).unwrap();
    reader.skip(263 << 20, 0);
    reader.next_chunk(1 << 20).unwrap();
    assert_eq!(disk.state().evicted, 8 << 20);
}

#[test]
fn an_empty_state_is_a_snapshot_too() {
    let (_, dir) = FakeDisk::with_snapshots();
    assert_eq!(write(&dir, 2, b"").size, 0);
    assert!(dir.body(at(2)).is_empty());
}

/// The format of release 1. These bytes must stay readable for ever.
#[test]
fn the_format_is_fixed() {
    let (disk, _) = FakeDisk::with_snapshots();
    write(&disk.snapshots(), 9, b"hello");
    let mut expected = b"RAFTSNAP".to_vec();
    expected.extend_from_slice(&[1, 0, 0, 0, 103, 0, 0, 0, 70, 0, 0, 0]);
    expected.extend_from_slice(&[8, 9, 16, 3, 26, 56]);
    expected.extend_from_slice(&[10, 16, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7]);
    expected.extend_from_slice(&[16, 1, 26, 3, 10, 1, 1, 34, 27, 8, 1, 16, 1, 26, 16]);
    expected.extend_from_slice(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 8]);
    expected.extend_from_slice(&[34, 3, 97, 58, 49, 40, 2]);
    expected.extend_from_slice(&[32, 5, 40, 134, 205, 194, 176, 3]);
    expected.extend_from_slice(&[0; 9]);
    expected.extend_from_slice(&[112, 209, 81, 77]);
    expected.extend_from_slice(b"hello");
    let found = disk.bytes(NAME_9);
    assert_eq!(found, expected, "{found:?}");
}

#[test]
fn every_flipped_bit_every_cut_and_every_added_byte_is_detected() {
    let (disk, dir) = FakeDisk::with_snapshots();
    write(&dir, 9, b"some state");
    let path = format!("/snap/{NAME_9}");
    let image = disk.bytes(NAME_9);
    let read = || dir.open_snapshot(at(9)).and_then(|mut r| r.verify());
    read().unwrap();
    let whole = || dir.open_snapshot(at(9)).and_then(super::SnapshotReader::read_all);
    for bit in 0..image.len() * 8 {
        let mut damaged = image.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        disk.put(&path, damaged);
        for error in [read().unwrap_err(), whole().unwrap_err()] {
            assert!(matches!(error, StorageError::Corrupt { .. }), "bit {bit}: {error}");
        }
    }
    for len in 0..image.len() {
        disk.put(&path, image[..len].to_vec());
        assert!(matches!(read().unwrap_err(), StorageError::Corrupt { .. }), "cut at {len}");
    }
    disk.put(&path, [&image[..], b"x"].concat());
    assert!(matches!(read().unwrap_err(), StorageError::Corrupt { .. }));
}

#[test]
fn a_header_of_countless_empty_members_is_refused_before_it_is_decoded() {
    let members = [0x22, 0].repeat(1 << 20);
    let mut header = vec![0x1a];
    prost::encoding::encode_varint(members.len() as u64, &mut header);
    header.extend(members);

    let lengths = [super::PREFIX + header.len() + super::CRC, header.len()].map(|len| len as u32);
    let numbers = [1, lengths[0], lengths[1]].map(u32::to_le_bytes);
    let mut head = [&super::MAGIC[..], numbers.as_flattened(), &header[..]].concat();
    head.extend(crc32fast::hash(&head).to_le_bytes());

    let error = super::sequential::BackupReader::new(&head[..], Path::new("b")).unwrap_err();
    assert!(error.to_string().contains("bytes in memory"), "{error}");
}

#[test]
fn a_newer_format_is_refused_in_words() {
    let (disk, dir) = FakeDisk::with_snapshots();
    write(&dir, 9, b"some state");
    let mut image = disk.bytes(NAME_9);
    image[8] = 10;
    let end = image.len() - b"some state".len() - 4;
    let crc = crc32fast::hash(&image[..end]);
    image[end..end + 4].copy_from_slice(&crc.to_le_bytes());
    disk.put(format!("/snap/{NAME_9}"), image);
    let error = dir.meta(at(9)).unwrap_err();
    assert!(matches!(error, StorageError::Foreign { .. }), "{error}");
    assert!(error.to_string().contains("protocol version 10"), "{error}");
}

#[test]
fn snapshots_are_listed_newest_first_and_damage_is_told() {
    let (disk, dir) = FakeDisk::with_snapshots();
    for index in [5, 20, 9] {
        write(&dir, index, b"state");
    }
    disk.put("/snap/snapshot-00000000000000000020-3.snap", b"garbage".to_vec());
    disk.put("/snap/snapshot-9-3.snap", b"odd name".to_vec());
    disk.put("/snap/notes.txt", b"a person's".to_vec());
    let metas = dir.metas().unwrap();
    let found: Vec<_> =
        metas.iter().map(|m| m.as_ref().map(|m| m.position.index).map_err(drop)).collect();
    assert_eq!(found, [Err(()), Ok(9), Ok(5), Err(())]);
    assert_eq!(latest(&dir).map(|m| m.position), Some(at(9)));
    let error = dir.open_snapshot(at(20)).unwrap_err();
    assert!(error.to_string().contains("snapshot-00000000000000000020-3.snap"), "{error}");
}

#[test]
fn a_file_under_another_ones_name_is_refused() {
    let (disk, dir) = FakeDisk::with_snapshots();
    write(&dir, 9, b"state");
    disk.put("/snap/snapshot-00000000000000000010-3.snap", disk.bytes(NAME_9));
    assert!(matches!(dir.meta(at(10)).unwrap_err(), StorageError::Foreign { .. }));
    assert!(matches!(dir.open_snapshot(at(11)), Err(StorageError::Io { .. })), "none there");
}

#[test]
fn a_received_snapshot_must_be_what_was_announced() {
    let (disk, dir) = FakeDisk::with_snapshots();
    let meta = meta_of(b"hello");
    let mut long = dir.receive(meta.clone()).unwrap();
    long.write(b"hell").unwrap();
    assert!(matches!(long.write(b"oo").unwrap_err(), StorageError::Corrupt { .. }));
    assert!(matches!(long.write(b"o").unwrap_err(), StorageError::Contract(_)));
    drop(long);
    for wrong in [&b"hell"[..], b"hellO"] {
        let mut writer = dir.receive(meta.clone()).unwrap();
        writer.write(wrong).unwrap();
        let error = writer.finish().unwrap_err();
        assert!(error.to_string().contains("not what was announced"), "{error}");
    }
    assert!(disk.names().is_empty(), "a mismatch leaves nothing behind");
    let mut right = dir.receive(meta.clone()).unwrap();
    right.write(b"hello").unwrap();
    assert_eq!(right.finish().unwrap(), meta);
    assert_eq!(dir.metas().unwrap().len(), 1);
}

/// The log is on the same disk: it needs space to continue. If there is less than its reserve, a
/// snapshot may take half of it, because the log is compacted after it.
#[test]
fn a_snapshot_leaves_the_log_its_reserve_or_half_of_what_is_there() {
    for (reserve, left) in [(20_000, 20_000), (80_000, 50_000)] {
        let (disk, _) = FakeDisk::with_snapshots();
        disk.set_capacity(Some(100_000));
        let dir = disk.snapshots().with_reserve(reserve);
        let mut writer = dir.create(at(9), membership(1)).unwrap();
        let error = loop {
            if let Err(error) = writer.write(&[7; 1000]) {
                break error.to_string();
            }
        };
        assert!(error.contains(&format!("of which the log keeps {left}")), "{error}");
        let free = disk.free_space(Path::new("/snap")).unwrap();
        assert!((left - 1000..left + 1000).contains(&free), "{free} bytes are free");
        assert!(matches!(writer.write(b"x").unwrap_err(), StorageError::Contract(_)));
        drop(writer);
        let mut known = dir.create(at(9), membership(1)).unwrap();
        known.require_space(100_000).unwrap();
        known.write(&[7; 90_000]).unwrap();
        assert!(known.require_space(10_001).unwrap_err().to_string().contains("free some space"));
    }
}

#[test]
fn a_chunk_is_written_only_at_the_offset_where_the_body_ends() {
    let mut writer = FakeDisk::with_snapshots().1.receive(meta_of(b"hello")).unwrap();
    for (offset, chunk) in [(0, "he"), (0, "he"), (4, "o"), (2, "ll"), (4, "o")] {
        writer.write_chunk(offset, chunk.as_bytes()).unwrap();
    }
    assert_eq!(writer.finish().unwrap(), meta_of(b"hello"));
}

#[test]
fn a_membership_from_after_the_snapshot_is_refused() {
    let (disk, _) = FakeDisk::with_snapshots();
    let error = disk.snapshots().create(at(9), membership(10)).unwrap_err();
    assert!(matches!(error, StorageError::Contract(_)), "{error}");
    assert!(disk.names().is_empty());
}

/// For a fault at each kind of file operation: the error names the file, and nothing is left
/// behind.
#[test]
fn a_failing_disk_leaves_nothing_and_says_where() {
    for failing in [Failing::Open, Failing::Write, Failing::Sync, Failing::Rename] {
        let (disk, dir) = FakeDisk::with_snapshots();
        write(&dir, 5, b"older");
        disk.fail(Some(failing));
        let result = dir.create(at(9), membership(1)).and_then(|mut w| {
            w.write(b"state")?;
            w.finish()
        });
        let error = result.unwrap_err();
        assert!(matches!(error, StorageError::Io { .. }), "{failing:?}: {error}");
        assert!(error.to_string().contains("snapshot-00000000000000000009-3"), "{error}");
        disk.fail(None);
        assert_eq!(latest(&dir).map(|m| m.position), Some(at(5)), "{failing:?}");
        assert_eq!(disk.names().len(), 1, "{failing:?} left something: {:?}", disk.names());
    }
    let (disk, dir) = FakeDisk::with_snapshots();
    disk.fail(Some(Failing::SyncDir));
    let result = dir.create(at(9), membership(1)).and_then(super::dir::SnapshotWriter::finish);
    assert!(matches!(result.unwrap_err(), StorageError::Io { .. }));
}

#[test]
fn an_unfinished_file_is_removed_by_its_writer_or_at_the_next_open() {
    let (disk, dir) = FakeDisk::with_snapshots();
    let mut writer = dir.create(at(9), membership(1)).unwrap();
    writer.write(b"half").unwrap();
    assert_eq!(disk.names().len(), 1);
    drop(writer);
    assert!(disk.names().is_empty());
    disk.put("/snap/snapshot-00000000000000000009-3.snap.0.snap.tmp", b"crashed".to_vec());
    disk.put("/snap/notes.txt", b"kept".to_vec());
    disk.snapshots();
    assert_eq!(disk.names(), ["notes.txt"]);
}

#[test]
fn retain_removes_older_ones_but_for_those_in_use() {
    let (_, dir) = FakeDisk::with_snapshots();
    for index in [5, 9, 20, 30] {
        write(&dir, index, b"state");
    }
    assert_eq!(dir.retain(20, |index| index == 5).unwrap(), 1);
    assert_eq!(dir.indices(), [30, 20, 5]);
    assert_eq!(dir.retain(20, |_| false).unwrap(), 1);
    assert_eq!(dir.retain(20, |_| false).unwrap(), 0);
}

#[test]
fn on_windows_an_open_snapshot_is_kept_in_place_of_a_new_one_unless_it_is_damaged() {
    let disk = FakeDisk::windows();
    let dir = disk.snapshots();
    let first = write(&dir, 9, b"a, b");
    let reader = dir.open_snapshot(at(9)).unwrap();
    assert_eq!((write(&dir, 9, b"b, a"), disk.names()), (first, vec![NAME_9.to_owned()]));
    let finish = |index| dir.create(at(9), membership(index)).unwrap().finish().map(|m| m.size);
    assert!(matches!(finish(2), Err(StorageError::Io { op: "rename to", .. })), "another state");
    disk.damage(&dir.path(at(9)), None);
    assert!(matches!(finish(1), Err(StorageError::Io { op: "rename to", .. })));
    drop(reader);
    assert_eq!(finish(1).unwrap(), 0);
}

#[test]
fn on_windows_a_removed_snapshot_that_is_still_open_does_not_keep_older_ones() {
    let dir = FakeDisk::windows().snapshots();
    for index in [5, 9, 20] {
        write(&dir, index, b"state");
    }
    let reader = dir.open_snapshot(at(9)).unwrap();
    assert_eq!(dir.retain(20, |index| index == 5).unwrap(), 1);
    dir.retain(20, |_| false).unwrap_err();
    assert_eq!(dir.positions().unwrap(), [at(20), at(9)]);
    assert_eq!(reader.read_all().unwrap(), b"state");
    assert_eq!(dir.positions().unwrap(), [at(20)]);
}

#[test]
fn a_retry_finds_a_deleted_directory_again_unless_all_data_is_gone() {
    let data = tempfile::tempdir().unwrap();
    let vfs = std::sync::Arc::new(crate::storage::vfs::RealVfs);
    let dir = SnapshotDir::peek(vfs, data.path().join(SnapshotDir::NAME));
    let works = || dir.create(at(9), membership(5)).is_ok();
    assert_eq!([works(), works()], [false, false]);
    std::fs::write(data.path().join("identity"), "").unwrap();
    assert_eq!([works(), works()], [false, true]);
}
