//! A database on a full disk.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::{Duration, Instant};

use redb::TableDefinition;
use serde::{Deserialize, Serialize};

use super::*;
use crate::runtime::driver::resources::FREE_SPACE;
use crate::state::redb::AnyTable;
use crate::state::typed::database::{Transaction as _, View as _, Writer as _};
use crate::store::space::OutOfSpace;

const ROWS: TableDefinition<u64, &[u8]> = TableDefinition::new("rows");
/// It takes 16 KiB.
const ROW: &[u8] = &[7; 16_000];
const KIB: u64 = 1 << 10;
const KEPT: u64 = 256 * KIB;
const ROOMY: u64 = 1 << 30;

struct Rows;

#[derive(Serialize, Deserialize)]
enum Change {
    Insert(Range<u64>),
    /// These three write until they fail.
    Refuse,
    Unwrap,
    Untracked,
    DeleteEven,
    Delete(Range<u64>),
}

impl StateMachine for Rows {
    type Command = Change;
    type Reply = ();
    const TABLES: &[&dyn AnyTable] = &[&ROWS];
    const CACHE_BYTES: usize = 512 << 10;

    fn apply(&self, tx: &Transaction, change: Change, _: &Context) -> Result<()> {
        let mut rows = tx.open_table(ROWS)?;
        let mut all = 0..u64::MAX;
        match change {
            Change::Insert(mut keys) => keys.try_for_each(|key| rows.insert(key, ROW).map(drop))?,
            Change::Refuse => {
                all.try_for_each(|key| rows.insert(key, ROW).map(drop).or(Err("no")))?
            }
            Change::Unwrap => all.for_each(|key| drop(rows.insert(key, ROW).unwrap())),
            Change::Untracked => all.for_each(|key| drop((*rows).insert(key, ROW))),
            Change::DeleteEven => rows.retain(|key, _| key % 2 == 1)?,
            Change::Delete(mut keys) => keys.try_for_each(|key| rows.remove(key).map(drop))?,
        }
        Ok(())
    }

    fn frees_space(change: &Change) -> bool {
        matches!(change, Change::DeleteEven | Change::Delete(_))
    }
}

struct Fixture {
    shared: OpenDatabase<Rows>,
    writer: Writer<Rows>,
    dir: tempfile::TempDir,
}

impl Fixture {
    /// A database with this many rows, of which the last is not synced.
    fn new(rows: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (shared, mut writer) = open(&dir.path().join("db"), Rows).unwrap();
        writer.keep_free(KEPT, KEPT);
        let mut db = Self { shared, writer, dir };
        db.apply(Change::Insert(0..rows - 1)).unwrap();
        let mut batch = db.writer.begin().unwrap();
        batch.apply(Change::Insert(rows - 1..rows), &context()).unwrap();
        batch.commit_part(mark(1)).unwrap();
        db
    }

    fn set_free(&self, bytes: u64) {
        set_free(self.dir.path(), bytes);
    }

    fn apply(&mut self, change: Change) -> Result<()> {
        let mut batch = self.writer.begin()?;
        batch.apply(change, &context())?;
        batch.commit(mark(1), false)
    }

    /// A database of 200 rows, with this much space above its reserve.
    fn tight(headroom: u64) -> Self {
        let mut db = Self::new(200);
        db.shared.set_reserve(2 * KEPT);
        db.set_free(2 * KEPT + headroom);
        db.writer.db.sweep().unwrap();
        db
    }

    /// Whether `work` reads as much as half of the database.
    fn scans(&mut self, work: impl FnOnce(&mut Self)) -> bool {
        let read = || -> u64 {
            let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
            counters.split_whitespace().nth(1).unwrap().parse().unwrap()
        };
        let before = read();
        work(self);
        read() - before > self.occupied() / 2
    }

    fn occupied(&self) -> u64 {
        self.shared.path.metadata().unwrap().blocks() * 512
    }

    fn rows(&self) -> u64 {
        count(&self.shared.view().unwrap())
    }

    fn rows_after_a_kill(&self) -> u64 {
        let dir = tempfile::tempdir().unwrap();
        let copy = dir.path().join("db");
        fs::copy(&self.shared.path, &copy).unwrap();
        let (shared, _writer) = open(&copy, Rows).unwrap();
        count(&shared.view().unwrap())
    }
}

fn set_free(directory: &Path, bytes: u64) {
    lock(&FREE_SPACE).insert(directory.to_owned(), bytes);
}

fn context() -> Context {
    Context::new(1, SystemTime::UNIX_EPOCH)
}

fn mark(byte: u8) -> Mark {
    Mark::from_bytes(&[byte; Mark::SIZE]).unwrap()
}

/// Counts the rows that are intact.
fn count(view: &View<Rows>) -> u64 {
    let rows = view.tx.open_table(ROWS).unwrap();
    rows.iter().unwrap().map(|row| u64::from(row.unwrap().1.value() == ROW)).sum()
}

#[track_caller]
fn needed(result: Result<()>) -> u64 {
    let error = result.unwrap_err();
    OutOfSpace::find(&error).ok_or(&error).unwrap().needed
}

#[test]
fn a_command_that_does_not_fit_leaves_nothing_whatever_it_makes_of_the_error() {
    let mut db = Fixture::new(4);
    let read = db.shared.view().unwrap();
    db.set_free(2 * KEPT);
    db.apply(Change::Insert(4..5)).unwrap();
    let before = db.occupied();
    for change in [Change::Insert(0..99), Change::Refuse, Change::Unwrap, Change::Untracked] {
        let began = db.occupied();
        assert!(needed(db.apply(change)) > 2 * KEPT);
        assert!(db.occupied() <= began + KEPT + 8 * KIB);
        db.writer.recover().unwrap();
        assert!(db.occupied() < before + KEPT / 2, "{before}, then {}", db.occupied());
        assert_eq!([count(&read), db.rows()], [4, 5]);
    }
    db.apply(Change::Insert(5..6)).unwrap();
    assert_eq!(db.rows_after_a_kill(), 6);
}

#[test]
fn pages_that_are_still_in_the_cache_must_fit_too() {
    let mut db = Fixture::new(2);
    db.set_free(KEPT + 160 * KIB);
    let mut batch = db.writer.begin().unwrap();
    batch.apply(Change::Insert(2..3), &context()).unwrap();
    batch.check_space().unwrap();
    batch.apply(Change::Insert(3..15), &context()).unwrap();
    needed(batch.check_space());
    needed(batch.commit(mark(2), false));
    db.writer.recover().unwrap();
    assert_eq!(db.rows(), 2);
}

#[test]
fn unsynced_commits_survive_a_disk_that_fills_during_a_command() {
    let mut db = Fixture::new(4);
    let mut batch = db.writer.begin().unwrap();
    set_free(db.dir.path(), 0);
    needed(batch.apply(Change::Refuse, &context()));
    drop(batch);
    db.writer.recover().unwrap();
    assert_eq!(db.rows(), 4);
    db.set_free(ROOMY);
    assert!(db.writer.prepare_close());
    assert_eq!(db.rows_after_a_kill(), 4);
}

#[test]
fn a_sync_that_does_not_fit_keeps_the_old_mark_and_the_database_open() {
    let mut db = Fixture::new(4);
    let batch = db.writer.begin().unwrap();
    set_free(db.dir.path(), 0);
    needed(batch.commit(mark(2), true));
    db.writer.recover().unwrap();
    assert_eq!(db.writer.freeze().unwrap().mark().unwrap(), Some(mark(1)));
    db.writer.begin().unwrap().next_wake().unwrap();
    assert!(!db.writer.prepare_close());
    assert!(db.rows_after_a_kill() < db.rows());
    db.set_free(ROOMY);
    db.writer.begin().unwrap().commit(mark(2), true).unwrap();
    assert_eq!(db.rows_after_a_kill(), 4);
}

#[test]
fn a_marked_delete_returns_its_space_once_no_read_needs_it() {
    let mut db = Fixture::new(40);
    let view = db.writer.freeze().unwrap();
    let before = db.occupied();
    db.set_free(2 * KEPT);
    db.apply(Change::DeleteEven).unwrap();
    assert_eq!(count(&view), 40);
    drop(view);
    db.apply(Change::DeleteEven).unwrap();
    assert!(db.occupied() < before - 300 * KIB, "{before}, then {}", db.occupied());
    assert_eq!(db.rows_after_a_kill(), 20);
}

#[test]
fn a_restore_that_does_not_fit_leaves_nothing_and_can_be_repeated() {
    let mut bytes = Vec::new();
    Fixture::new(170).shared.view().unwrap().write_snapshot(&mut bytes).unwrap();
    let snapshot = || Snapshot::new(2, bytes.len() as u64, std::io::Cursor::new(bytes.clone()));
    let mut db = Fixture::new(2);
    db.set_free(KEPT + 2400 * KIB);
    needed(db.writer.restore(&mut snapshot(), mark(2)).map_err(Error::fatal));
    db.writer.recover().unwrap();
    assert!(db.occupied() < KEPT, "{}", db.occupied());
    assert_eq!(db.rows(), 2);
    db.set_free(ROOMY);
    db.writer.restore(&mut snapshot(), mark(2)).unwrap();
    assert_eq!(db.rows(), 170);
}

#[test]
fn a_file_that_is_not_sparse_and_cannot_double_is_reused_after_a_delete() {
    let Fixture { mut shared, writer, dir } = Fixture::new(40);
    shared.close();
    drop(writer);
    shared.usage = Arc::new(Usage { growth: Some(Arc::default()), ..Usage::default() });
    let mut db = Fixture { writer: Redb::reopen(&shared).unwrap(), shared, dir };
    db.writer.keep_free(KEPT, KEPT);
    db.apply(Change::Insert(40..60)).unwrap();
    db.set_free(4 * KEPT);
    let view = db.writer.freeze().unwrap();
    needed(db.apply(Change::Refuse));
    db.writer.recover().unwrap();
    assert!(!db.writer.db.space.file.is_behind());
    assert_eq!(count(&view), 60);
    drop(view);
    let growth = db.shared.growth().unwrap();
    let unused = || growth.unused.load(Relaxed);
    let before = unused();
    db.apply(Change::DeleteEven).unwrap();
    assert!(unused() > before + 400 * KIB, "{before}, then {}", unused());
    db.apply(Change::Insert(60..80)).unwrap();
    assert_eq!(db.rows_after_a_kill(), 50);
}

#[test]
fn deletes_scan_the_file_only_once_they_add_noticeably_to_the_free_space() {
    let mut db = Fixture::tight(4096 * KIB);
    let before = db.occupied();
    for key in 0..30 {
        assert!(!db.scans(|db| db.apply(Change::Delete(key..key + 1)).unwrap()), "row {key}");
    }
    assert!(!db.scans(|db| db.writer.trim().unwrap()));
    assert!(db.scans(|db| db.apply(Change::Delete(30..40)).unwrap()));
    assert!(db.occupied() < before - 500 * KIB, "{before}, then {}", db.occupied());
    assert!(db.writer.db.space.deleted == 0 && db.rows_after_a_kill() == 160);
}

#[test]
fn the_pages_of_a_small_delete_return_when_the_disk_fills_later() {
    let occasions: [fn(&mut Writer<Rows>); 4] = [
        |writer| writer.trim().unwrap(),
        |writer| drop(writer.begin().unwrap()),
        |writer| writer.recover().unwrap(),
        |writer| assert!(writer.prepare_close()),
    ];
    for occasion in occasions {
        let mut db = Fixture::tight(4096 * KIB);
        db.apply(Change::Delete(0..20)).unwrap();
        let before = db.occupied();
        assert!(db.writer.can_trim());
        db.set_free(2 * KEPT);
        occasion(&mut db.writer);
        assert!(db.occupied() < before - 250 * KIB, "{before}, then {}", db.occupied());
        assert!(!db.writer.can_trim());
    }
}

#[test]
fn a_series_of_deletes_on_a_full_disk_shares_a_scan() {
    let mut db = Fixture::tight(0);
    let began = Instant::now();
    assert!(db.scans(|db| db.apply(Change::Delete(0..1)).unwrap()));
    assert!(db.writer.db.space.pause_end > began);
    db.writer.db.space.pause_end += Duration::from_secs(3600);
    for key in 1..4 {
        assert!(!db.scans(|db| db.apply(Change::Delete(key..key + 1)).unwrap()));
    }
    assert!(db.scans(|db| db.writer.trim().unwrap()));
    db.writer.db.space.pause_end += Duration::from_secs(3600);
    db.apply(Change::Delete(4..44)).unwrap();
    assert!(!db.writer.can_trim(), "a large delete ends the pause");
}

#[test]
fn a_file_with_another_layout_gets_no_holes() {
    // The magic number, the size of a page, and the version in each commit slot.
    for offset in [0, 13, 64, 192] {
        let mut db = Fixture::tight(4096 * KIB);
        db.apply(Change::Delete(0..20)).unwrap();
        needed(db.apply(Change::Insert(200..999)));
        let file = fs::File::options().write(true).open(&db.shared.path).unwrap();
        file.write_all_at(&[4], offset).unwrap();
        let before = db.occupied();
        db.writer.recover().unwrap();
        db.writer.db.sweep().unwrap();
        assert!(db.occupied() >= before, "{before}, then {}", db.occupied());
        assert_eq!(db.rows(), 180);
    }
}
