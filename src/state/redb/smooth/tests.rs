use std::fs;

#[cfg(unix)]
use redb::ReadableTableMetadata;
use redb::TableDefinition;

use super::*;

const ROWS: TableDefinition<u64, u64> = TableDefinition::new("rows");
#[cfg(unix)]
const LARGE: TableDefinition<u64, &[u8]> = TableDefinition::new("large");

/// A new database, and the directory that holds its file `db`.
fn database() -> (tempfile::TempDir, Smooth) {
    let dir = tempfile::tempdir().unwrap();
    let db = Smooth::open(&dir.path().join("db"), 1 << 20, Arc::default()).unwrap();
    (dir, db)
}

/// The value of row 0 in the database at `path`.
fn first_row(path: &Path) -> u64 {
    let db = Smooth::open(path, 1 << 20, Arc::default()).unwrap();
    db.begin_read().unwrap().open_table(ROWS).unwrap().get_owned(0).unwrap().unwrap().value()
}

/// Commits a transaction that replaces one row, with or without a sync. Returns how many pages were
/// in use before.
fn replace(db: &mut Smooth, end: fn(&mut Smooth, WriteTransaction) -> Result<(), BoxError>) -> u64 {
    let tx = db.begin_write().unwrap();
    let pages = tx.stats().unwrap().allocated_pages();
    tx.open_table(ROWS).unwrap().insert(1, 1).unwrap();
    end(db, tx).unwrap();
    pages
}

#[test]
fn the_pages_that_a_view_has_kept_are_freed_in_steps_also_during_the_next_view() {
    let (_dir, mut db) = database();
    let view = db.freeze().unwrap();
    // A comparison begins and ends while the snapshot is written.
    drop(db.freeze().unwrap());
    let kept = (0..160).map(|_| replace(&mut db, Smooth::sync)).max().unwrap();
    drop(view);
    let _next = db.freeze().unwrap();
    let pages: Vec<u64> = (0..25).map(|_| replace(&mut db, Smooth::sync)).collect();
    assert!(pages[2] > kept / 2 && pages[24] < kept / 4, "{kept}, then {pages:?}");
}

#[test]
fn a_view_keeps_no_pages_of_the_commits_between_two_syncs() {
    let (_dir, mut db) = database();
    let before = (0..600).map(|_| replace(&mut db, Smooth::commit)).max().unwrap();
    let _view = db.freeze().unwrap();
    let during = (0..300).map(|_| replace(&mut db, Smooth::commit)).max().unwrap();
    assert!(during < before + 30, "{before} pages before the view, {during} during it");
}

/// Commits one row of each size, each in its own transaction. Returns, for each commit, how many
/// rows a kill at that point would lose.
///
/// It copies an open database. Windows forbids that, because its locks are mandatory.
#[cfg(unix)]
fn undone(cache: usize, sizes: &[usize]) -> Vec<u64> {
    let dir = tempfile::tempdir().unwrap();
    let (path, copy) = (dir.path().join("db"), dir.path().join("copy"));
    let mut db = Smooth::open(&path, cache, Arc::default()).unwrap();
    let undone = (1..).zip(sizes).map(|(count, size)| {
        let tx = db.begin_write().unwrap();
        tx.open_table(LARGE).unwrap().insert(count, vec![7; *size].as_slice()).unwrap();
        db.commit(tx).unwrap();
        fs::copy(&path, &copy).unwrap();
        let found = Smooth::open(&copy, 1 << 20, Arc::default()).unwrap();
        let kept = found.begin_read().unwrap().open_table(LARGE).unwrap().len().unwrap();
        count - kept
    });
    undone.collect()
}

#[test]
#[cfg(unix)]
fn small_commits_share_a_sync_and_large_ones_do_not() {
    assert_eq!(undone(16 << 20, &[8; 7]), [0, 1, 0, 1, 2, 3, 0]);
    assert_eq!(undone(16 << 20, &[1_500_000; 3]), [0; 3]);
    let growing = undone(1 << 20, &[[8; 7].as_slice(), &[1_500_000; 4]].concat());
    assert!(growing[7..].contains(&0), "{growing:?}");
}

#[test]
fn a_database_that_is_open_cannot_be_opened_again() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Smooth::open(&dir.path().join("db"), 1 << 20, Arc::default());
    let first = open().unwrap();
    assert!(open().is_err());
    drop(first);
    open().unwrap();
}

#[test]
#[cfg(target_os = "linux")]
fn the_file_frees_its_space_in_steps_and_grows_with_zeros() {
    use redb::StorageBackend;
    const MIB: u64 = 1 << 20;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    fs::write(&path, []).unwrap();
    // The length of the file, and where its zeros begin.
    let on_disk = || {
        let bytes = fs::read(&path).unwrap();
        [bytes.len(), bytes.partition_point(|byte| *byte != 0)].map(|offset| offset as u64 / MIB)
    };
    let file = Shrinking::open(&path, Default::default()).unwrap();
    let fill_and_cut = || {
        file.set_len(14 * MIB).unwrap();
        file.write(0, &vec![7; 14 * MIB as usize]).unwrap();
        file.set_len(3 * MIB).unwrap();
    };
    fill_and_cut();
    assert_eq!(file.len().unwrap(), 3 * MIB);
    let steps = [(); 3].map(|()| file.sync_data().map(|()| on_disk()).unwrap());
    assert_eq!(steps, [[14, 10], [14, 6], [3, 3]]);

    fill_and_cut();
    file.set_len(4 * MIB).unwrap();
    assert_eq!(on_disk(), [4, 3]);

    fill_and_cut();
    file.close().unwrap();
    assert_eq!(on_disk(), [3, 3]);
}

#[test]
#[cfg(target_os = "linux")]
fn a_database_opens_after_a_kill_or_a_close_while_its_file_shrinks() {
    let dir = tempfile::tempdir().unwrap();
    let (path, copy) = (dir.path().join("db"), dir.path().join("copy"));
    let len = || path.metadata().unwrap().len();
    let mut db = Smooth::open(&path, 1 << 20, Arc::default()).unwrap();
    let tx = db.begin_write().unwrap();
    for key in 0..60 {
        tx.open_table(LARGE).unwrap().insert(key, vec![7; 1_000_000].as_slice()).unwrap();
    }
    db.sync(tx).unwrap();
    let full = len();
    for count in 1..=6 {
        let tx = db.begin_write().unwrap();
        tx.delete_table(LARGE).unwrap();
        tx.open_table(ROWS).unwrap().insert(0, count).unwrap();
        db.sync(tx).unwrap();
        fs::copy(&path, &copy).unwrap();
        assert_eq!(first_row(&copy), count);
    }
    assert_eq!(len(), full, "the cut is complete already");
    drop(db);
    assert!(len() < full / 2, "{} of {full} bytes are left", len());
    assert_eq!(first_row(&path), 6);
}

#[test]
fn a_database_opens_if_it_is_marked_as_clean_and_its_file_was_not_cut() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("db");
    let mut db = Smooth::open(&path, 1 << 20, Arc::default()).unwrap();
    let tx = db.begin_write().unwrap();
    tx.open_table(ROWS).unwrap().insert(0, 7).unwrap();
    db.sync(tx).unwrap();
    drop(db);
    let file = fs::File::options().write(true).open(&path).unwrap();
    file.set_len(file.metadata().unwrap().len() + (8 << 20)).unwrap();

    assert_eq!(first_row(&path), 7);
}

#[test]
fn a_database_whose_creation_broke_off_is_created_again() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("db.new"), [0; 4096]).unwrap();
    Smooth::open(&dir.path().join("db"), 1 << 20, Arc::default()).unwrap();
    let names: Vec<_> =
        dir.path().read_dir().unwrap().map(|file| file.unwrap().file_name()).collect();
    assert_eq!(names, ["db"]);
}

#[test]
#[cfg(unix)]
fn a_database_is_for_its_owner_only() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    Smooth::open(&dir.path().join("db"), 1 << 20, Arc::default()).unwrap();
    assert_eq!(dir.path().join("db").metadata().unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn the_next_doubling_is_needed_once_the_last_one_is_used() {
    use redb::StorageBackend;
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("db"), [0; 100]).unwrap();
    let usage = Arc::new(Usage { growth: Some(Arc::default()), ..Usage::default() });
    let file = Shrinking::open(&dir.path().join("db"), usage.clone()).unwrap();
    let usable = || usage.growth.as_ref().unwrap().usable(150);
    assert_eq!(usable(), 50);
    file.set_len(200).unwrap();
    file.write(0, &[7; 100]).unwrap();
    assert_eq!(usable(), 100);
    file.write(100, &[7; 90]).unwrap();
    assert_eq!(usable(), 10);
}
