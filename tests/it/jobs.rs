//! The Store of `examples/jobs`, which users copy.

#[path = "../../examples/jobs/once.rs"]
mod once;
#[path = "../../examples/jobs/queue.rs"]
mod queue;
#[path = "../../examples/jobs/shrinking.rs"]
mod shrinking;
#[path = "../../examples/jobs/smooth.rs"]
mod smooth;
#[path = "../../examples/jobs/store.rs"]
pub(crate) mod store;
mod upgrade;

use std::io::Cursor;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, SystemTime};

use raftline::testing::rng::Rng;
use raftline::testing::store_suite;
use raftline::{BoxError, Context, Durable, Incarnation, Index, Snapshot, Store};
use redb::{ReadableTable, ReadableTableMetadata, Table, TableDefinition, WriteTransaction};

use queue::Command;
use smooth::{Smooth, swap_in};
use store::Jobs;

const ROWS: TableDefinition<u64, u64> = TableDefinition::new("rows");
#[cfg(unix)]
const LARGE: TableDefinition<u64, &[u8]> = TableDefinition::new("large");

#[test]
fn the_queue_keeps_the_laws_of_a_durable_store() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().to_owned();
    let open = move |replica: usize| Jobs::open(&root.join(replica.to_string())).unwrap();
    let command = |rng: &mut Rng| {
        let command = match rng.below(4) {
            0 => Command::Take { seconds: rng.below(3) },
            1 => Command::Finish { id: rng.below(9), lease: rng.below(2) },
            _ => Command::Enqueue { text: rng.below(1000).to_string() },
        };
        serde_json::to_vec(&command).unwrap()
    };
    store_suite::check_durable(open, command, |rng| rng.below(9).to_string().into(), 0..2);
}

async fn open(dir: &Path) -> Durable<Jobs> {
    let mut jobs = Jobs::open(dir).unwrap();
    jobs.belongs_to(Incarnation::from_u128(1)).await.unwrap();
    jobs
}

async fn capture(jobs: &Durable<Jobs>) -> Vec<u8> {
    let mut bytes = Vec::new();
    jobs.capture().await.unwrap().write_to(&mut bytes).unwrap();
    bytes
}

fn snapshot(index: Index, bytes: &[u8]) -> Snapshot {
    Snapshot::new(index, bytes.len() as u64, Cursor::new(bytes.to_vec()))
}

/// Enqueues a job under its text as the key, and returns the answer.
async fn enqueue(jobs: &mut Durable<Jobs>, index: Index, text: &str) -> Vec<u8> {
    let data = serde_json::to_vec(&Command::Enqueue { text: text.to_owned() }).unwrap();
    let command = raftline::Command::new(&data, Context::new(index, SystemTime::UNIX_EPOCH));
    jobs.apply_commands(&[command.with_key(text.as_bytes())]).await.remove(0).unwrap()
}

#[tokio::test]
async fn the_digest_covers_the_jobs_and_not_the_mark() {
    let dir = tempfile::tempdir().unwrap();
    let (mut a, mut b) = (open(&dir.path().join("a")).await, open(&dir.path().join("b")).await);
    let digest =
        async |jobs: &Durable<Jobs>| jobs.digest().await.unwrap().unwrap().compute().unwrap();
    enqueue(&mut a, 2, "mail").await;
    assert_ne!(digest(&a).await, digest(&b).await);
    b.restore_from(&mut snapshot(9, &capture(&a).await)).await.unwrap();
    assert_eq!(digest(&a).await, digest(&b).await);
}

#[tokio::test]
async fn a_resync_repairs_a_replica_that_has_handed_out_more_ids() {
    let dir = tempfile::tempdir().unwrap();
    let (mut wrong, mut right) =
        (open(&dir.path().join("a")).await, open(&dir.path().join("b")).await);
    let upgrade = serde_json::to_vec(&Command::Upgrade).unwrap();
    for jobs in [&mut wrong, &mut right] {
        let command = raftline::Command::new(&upgrade, Context::new(2, SystemTime::UNIX_EPOCH));
        jobs.apply_commands(&[command]).await.remove(0).unwrap();
    }
    enqueue(&mut wrong, 3, "only here").await;
    let state = capture(&right).await;
    wrong.restore_from(&mut snapshot(9, &state).of_replica()).await.unwrap();
    assert_eq!(capture(&wrong).await, state);
}

#[tokio::test]
async fn a_restore_changes_jobs_answers_and_mark_together_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let (mut from, mut to) = (open(&dir.path().join("a")).await, open(&dir.path().join("b")).await);
    let (old, new) = (enqueue(&mut to, 2, "old").await, enqueue(&mut from, 7, "new").await);
    let bytes = capture(&from).await;

    let before = to.query(b"0").await.unwrap();
    to.restore_from(&mut snapshot(7, &bytes[..bytes.len() - 1])).await.unwrap_err();
    drop(to);
    let mut to = open(&dir.path().join("b")).await;
    assert_eq!(to.applied(), Some(2));
    assert_eq!(enqueue(&mut to, 3, "old").await, old);
    assert_eq!(to.query(b"0").await.unwrap(), before);

    to.restore_from(&mut snapshot(7, &bytes)).await.unwrap();
    assert_eq!(to.applied(), Some(7));
    assert_eq!(enqueue(&mut to, 8, "new").await, new);
    assert_eq!(to.query(b"0").await.unwrap(), from.query(b"0").await.unwrap());
}

#[test]
fn expired_answers_count_no_more_and_go_a_few_at_a_time() {
    let (_dir, db) = database();
    let tx = db.begin_write().unwrap();
    let mut answers = tx.open_table(once::ANSWERS).unwrap();
    // Returns the day on which the command ran, and the number of answers.
    let mut call = |day: u8, key: u8| {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(u64::from(day) * 24 * 3600);
        let key = [key];
        let command = raftline::Command::new(&[], Context::new(1, time)).with_key(&key);
        let answer = once::once(&mut answers, &command, || Ok(Ok(vec![day]))).unwrap();
        (answer.unwrap()[0], answers.len().unwrap())
    };
    (0..10).for_each(|key| assert_eq!(call(0, key).0, 0));
    assert_eq!([call(1, 9), call(1, 10)], [(0, 10), (1, 11)]);
    assert_eq!([call(2, 9), call(2, 8), call(2, 7), call(2, 10)], [(2, 8), (2, 5), (2, 4), (1, 4)]);
}

/// A new database, and the directory that holds its file `db`.
fn database() -> (tempfile::TempDir, Smooth) {
    let dir = tempfile::tempdir().unwrap();
    let db = Smooth::open(&dir.path().join("db"), 1 << 20).unwrap();
    (dir, db)
}

/// The value of row 0 in the database at `path`.
fn first_row(path: &Path) -> u64 {
    let db = Smooth::open(path, 1 << 20).unwrap();
    db.begin_read().unwrap().open_table(ROWS).unwrap().get_owned(0).unwrap().unwrap().value()
}

/// Stages rows that count as a mebibyte each, so that they need several transactions.
fn stage(db: &mut Smooth, mut keys: Range<u64>) {
    let add = |rows: &mut Table<'_, u64, u64>| {
        let Some(key) = keys.next() else { return Ok(None) };
        rows.insert(key, 0)?;
        Ok(Some(1 << 20))
    };
    db.stage(ROWS, add).unwrap();
}

#[test]
fn rows_of_a_restore_that_broke_off_are_no_part_of_the_next_one() {
    let (_dir, mut db) = database();
    stage(&mut db, 1..5);
    stage(&mut db, 10..15);
    let tx = db.begin_write().unwrap();
    swap_in(&tx, ROWS).unwrap();
    let rows = tx.open_table(ROWS).unwrap();
    let keys: Vec<u64> = rows.iter().unwrap().map(|row| row.unwrap().0.value()).collect();
    assert_eq!(keys, [10, 11, 12, 13, 14]);
}

#[test]
fn a_start_removes_the_rows_of_a_restore_that_broke_off() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Smooth::open(&dir.path().join("db"), 1 << 20).unwrap();
    stage(&mut open(), 1..5);
    assert_eq!(open().begin_read().unwrap().list_tables().unwrap().count(), 0);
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
    let view = db.capture(|_, _| Ok(())).unwrap();
    // A comparison begins and ends while the snapshot is written.
    drop(db.capture(|_, _| Ok(())).unwrap());
    let kept = (0..160).map(|_| replace(&mut db, Smooth::sync)).max().unwrap();
    view.write_to(&mut Vec::new()).unwrap();
    let _next = db.capture(|_, _| Ok(())).unwrap();
    let pages: Vec<u64> = (0..25).map(|_| replace(&mut db, Smooth::sync)).collect();
    assert!(pages[2] > kept / 2 && pages[24] < kept / 4, "{kept}, then {pages:?}");
}

#[test]
fn a_view_keeps_no_pages_of_the_commits_between_two_syncs() {
    let (_dir, mut db) = database();
    let before = (0..600).map(|_| replace(&mut db, Smooth::commit)).max().unwrap();
    let _view = db.capture(|_, _| Ok(())).unwrap();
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
    let mut db = Smooth::open(&path, cache).unwrap();
    let undone = (1..).zip(sizes).map(|(count, size)| {
        let tx = db.begin_write().unwrap();
        tx.open_table(LARGE).unwrap().insert(count, vec![7; *size].as_slice()).unwrap();
        db.commit(tx).unwrap();
        std::fs::copy(&path, &copy).unwrap();
        let found = Smooth::open(&copy, 1 << 20).unwrap();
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

/// Like [`undone`], it copies an open database.
#[tokio::test]
#[cfg(unix)]
async fn a_kill_undoes_jobs_with_their_mark_and_nothing_that_was_synced() {
    let dir = tempfile::tempdir().unwrap();
    let (live, copy) = (dir.path().join("live"), dir.path().join("copy"));
    let after_a_kill = async || {
        std::fs::create_dir_all(&copy).unwrap();
        std::fs::copy(live.join("jobs.redb"), copy.join("jobs.redb")).unwrap();
        let found = open(&copy).await;
        let jobs: Vec<queue::Job> =
            serde_json::from_slice(&found.query(b"0").await.unwrap()).unwrap();
        assert_eq!(found.applied(), Some(jobs.len() as u64));
        jobs.len()
    };
    let mut jobs = open(&live).await;
    for index in 1..=20 {
        enqueue(&mut jobs, index, &index.to_string()).await;
    }
    assert!(after_a_kill().await < 20);
    assert!(jobs.sync_through(20).await.unwrap());
    assert_eq!(after_a_kill().await, 20);

    let mut other = open(&dir.path().join("other")).await;
    enqueue(&mut other, 1, "only").await;
    jobs.restore_from(&mut snapshot(1, &capture(&other).await)).await.unwrap();
    assert_eq!(after_a_kill().await, 1);
}

#[test]
fn a_database_that_is_open_cannot_be_opened_again() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Smooth::open(&dir.path().join("db"), 1 << 20);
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
    std::fs::write(&path, []).unwrap();
    // The length of the file, and where its zeros begin.
    let on_disk = || {
        let bytes = std::fs::read(&path).unwrap();
        [bytes.len(), bytes.partition_point(|byte| *byte != 0)].map(|offset| offset as u64 / MIB)
    };
    let file = shrinking::Shrinking::open(&path, Default::default()).unwrap();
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
    let mut db = Smooth::open(&path, 1 << 20).unwrap();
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
        std::fs::copy(&path, &copy).unwrap();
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
    let mut db = Smooth::open(&path, 1 << 20).unwrap();
    let tx = db.begin_write().unwrap();
    tx.open_table(ROWS).unwrap().insert(0, 7).unwrap();
    db.sync(tx).unwrap();
    drop(db);
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    file.set_len(file.metadata().unwrap().len() + (8 << 20)).unwrap();

    assert_eq!(first_row(&path), 7);
}

#[test]
fn a_database_whose_creation_broke_off_is_created_again() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("db.new"), [0; 4096]).unwrap();
    Smooth::open(&dir.path().join("db"), 1 << 20).unwrap();
    let names: Vec<_> =
        dir.path().read_dir().unwrap().map(|file| file.unwrap().file_name()).collect();
    assert_eq!(names, ["db"]);
}

#[test]
#[cfg(unix)]
fn a_database_is_for_its_owner_only() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    Smooth::open(&dir.path().join("db"), 1 << 20).unwrap();
    assert_eq!(dir.path().join("db").metadata().unwrap().permissions().mode() & 0o777, 0o600);
}
