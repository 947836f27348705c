//! The writer on a disk with little space.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::io::Cursor;
use std::path::Path;
use std::time::UNIX_EPOCH;

use rusqlite::ffi;

use super::{WalIndex, Writer, check_snapshot};
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::runtime::driver::resources::FREE_SPACE;
use crate::state::sqlite::batch::Batch;
use crate::state::sqlite::machine::Machine;
use crate::state::sqlite::space::Role;
use crate::state::sqlite::{Sqlite, StateMachine, Transaction, migrate, modules, open_writer};
use crate::state::typed::database::{self, Readers as _, Transaction as _, View as _, Writer as _};
use crate::store::durable::Mark;
use crate::store::space::OutOfSpace;
use crate::store::stream::Snapshot;
use crate::store::{Command, Context};

const MIB: u64 = 1 << 20;
const RESERVE: u64 = 8 * MIB;
const KEEP: u64 = RESERVE / 4 * 3;

/// Another value of the size that [`insert`] stores.
const FILLED: &str = "printf('%.100000c', char(65 + rowid % 26))";

/// Runs SQL. A comment at its end selects what happens to an error.
struct Sql;

impl StateMachine for Sql {
    type Command = String;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE t(a)")];

    fn apply(&self, tx: &Transaction<'_>, sql: String, _: &Context) -> Result<()> {
        let result = tx.db.execute_batch(&sql);
        match sql.rsplit("-- ").next() {
            Some("swallow") => {}
            Some("rewrap") => result.map_err(|_| Error::rejected("no"))?,
            Some("unwrap") => result.unwrap(),
            _ => result?,
        }
        Ok(())
    }
}

fn context() -> Context {
    Context::new(1, UNIX_EPOCH)
}

fn mark() -> Mark {
    Mark::from_bytes(&[1; Mark::SIZE]).unwrap()
}

/// Ten rows take a little less than a MiB.
fn insert(rows: u32) -> String {
    format!(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows})
         INSERT INTO t SELECT zeroblob(100000) FROM n"
    )
}

/// The writer as the layer above sees it. A `Writer` alone does not name its state machine.
fn typed(writer: &mut Writer) -> &mut impl database::Writer<Sqlite<Sql>> {
    writer
}

fn open(directory: &Path) -> Writer {
    let mut writer = open_writer(directory, Machine::new(Sql)).unwrap();
    let mut batch = Batch::begin(&mut writer).unwrap();
    batch.migrate(&migrate::up_to(Sql::MIGRATIONS, 1), &context()).unwrap();
    batch.finish(Some(mark()), true).unwrap();
    typed(&mut writer).keep_free(KEEP, RESERVE);
    writer
}

fn apply(writer: &mut Writer, sql: &str) -> Result<()> {
    let mut batch = typed(writer).begin()?;
    batch.begin_entry(&Command::new(&[], context()))?;
    batch.apply(sql.to_owned(), &context())?;
    batch.commit(mark(), false)
}

fn rows(writer: &Writer) -> u32 {
    let view = writer.shared.view().unwrap();
    view.read(|tx| Ok(tx.db.query_row("SELECT count(*) FROM t", [], |row| row.get(0))?)).unwrap()
}

fn set_free(directory: &Path, bytes: u64) {
    lock(&FREE_SPACE).insert(directory.to_owned(), bytes);
}

fn length(directory: &Path, file: &str) -> u64 {
    directory.join(file).metadata().unwrap().len()
}

#[track_caller]
fn needed(result: Result<(), impl Into<Error>>) -> u64 {
    let error: Error = result.unwrap_err().into();
    assert!(OutOfSpace::find(&error).is_some(), "{error}");
    OutOfSpace::find(&error).unwrap().needed
}

#[test]
fn a_commit_needs_room_for_its_checkpoint_and_a_failed_one_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    set_free(dir.path(), KEEP + 3 * MIB);
    let view = typed(&mut writer).freeze().unwrap();
    let bytes = needed(apply(&mut writer, &insert(20)));
    assert!((KEEP + 3 * MIB..KEEP + 4 * MIB).contains(&bytes), "{bytes}");
    typed(&mut writer).recover().unwrap();
    assert!(length(dir.path(), "state.db-wal") < MIB / 8);
    assert_eq!(rows(&writer), 0);
    drop(view);
    set_free(dir.path(), KEEP + 4 * MIB);
    apply(&mut writer, &insert(20)).unwrap();
    assert_eq!((rows(&writer), length(dir.path(), "state.db-wal")), (20, 0));
}

#[test]
fn a_program_cannot_hide_a_lack_of_space() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    apply(&mut writer, &insert(190)).unwrap();
    typed(&mut writer).trim().unwrap();
    set_free(dir.path(), KEEP + MIB / 4);
    for protocol in [3, context().protocol] {
        for way in ["return", "swallow", "rewrap", "unwrap"] {
            let context = Context { protocol, ..context() };
            let mut batch = typed(&mut writer).begin().unwrap();
            batch.begin_entry(&Command::new(&[], context)).unwrap();
            // The journal of the savepoint does not fit.
            needed(batch.apply(format!("UPDATE t SET a = {FILLED} -- {way}"), &context));
            drop(batch);
            typed(&mut writer).recover().unwrap();
        }
    }
    apply(&mut writer, "INSERT INTO t VALUES(1)").unwrap();
    assert_eq!(rows(&writer), 191);
}

#[test]
fn the_journal_of_a_command_of_a_thousand_pages_takes_no_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    apply(&mut writer, &insert(41)).unwrap();
    set_free(dir.path(), KEEP);
    let mut batch = typed(&mut writer).begin().unwrap();
    batch.apply(format!("UPDATE t SET a = {FILLED}"), &context()).unwrap();
}

#[test]
fn the_journal_of_a_command_of_many_statements_takes_no_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    let schema = "CREATE TABLE u(key UNIQUE, a, b); CREATE INDEX a ON u(a); CREATE INDEX b ON u(b);
        CREATE TRIGGER audit AFTER INSERT ON u BEGIN INSERT INTO t VALUES(new.key); END";
    writer.db.execute_batch(schema).unwrap();
    // Both commands draw the same random values, so the length of a key tells them apart.
    let row = |bytes| format!("hex(randomblob({bytes})), random(), random()");
    let fill = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000)";
    apply(&mut writer, &format!("{fill} INSERT INTO u SELECT {} FROM n", row(16))).unwrap();
    set_free(dir.path(), KEEP);
    let mut batch = typed(&mut writer).begin().unwrap();
    batch.apply(format!("INSERT INTO u VALUES({});", row(17)).repeat(500), &context()).unwrap();
}

#[test]
fn a_refused_command_is_undone_from_a_journal_in_memory_and_from_its_file() {
    for count in [10, 190] {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = open(dir.path());
        apply(&mut writer, &insert(count)).unwrap();

        // Only the journal has the pages of the first command.
        let mut batch = typed(&mut writer).begin().unwrap();
        batch.apply(format!("UPDATE t SET a = {FILLED}"), &context()).unwrap();
        let refused = batch.apply("UPDATE t SET a = 0; SELECT missing".to_owned(), &context());
        assert!(matches!(refused, Err(Error::Rejected(_))), "{refused:?}");
        batch.commit(mark(), false).unwrap();

        let sql = format!("SELECT count(*) FROM t WHERE a = {FILLED}");
        assert_eq!(writer.db.query_row(&sql, [], |row| row.get::<_, u32>(0)).unwrap(), count);
        modules::check_integrity(&writer.db, None).unwrap();
    }
}

#[test]
fn the_sort_of_a_restore_counts_against_the_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    // Only a sort that exceeds the cache writes a file.
    writer.db.execute_batch("CREATE INDEX i ON t(a)").unwrap();
    apply(&mut writer, &insert(200)).unwrap();
    typed(&mut writer).trim().unwrap();
    let mut bytes = Vec::new();
    typed(&mut writer).freeze().unwrap().write_snapshot(&mut bytes).unwrap();
    let snapshot = || Snapshot::new(1, bytes.len() as u64, Cursor::new(bytes.clone()));

    // The WAL fits, and the file does not grow.
    set_free(dir.path(), KEEP + 41 * MIB);
    needed(typed(&mut writer).restore(&mut snapshot(), mark()));
    typed(&mut writer).recover().unwrap();
    set_free(dir.path(), KEEP + 100 * MIB);
    typed(&mut writer).restore(&mut snapshot(), mark()).unwrap();
    assert_eq!(rows(&writer), 200);
}

#[test]
fn a_copy_after_the_close_replaces_the_wal_of_an_earlier_copy() {
    let [dir, moved] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let copy = || {
        // Windows refuses to read the index of an open WAL.
        for name in ["state.db", "state.db-wal"].iter().filter(|n| dir.path().join(n).exists()) {
            std::fs::copy(dir.path().join(name), moved.path().join(name)).unwrap();
        }
    };
    let mut writer = open(dir.path());
    apply(&mut writer, &insert(1)).unwrap();
    copy();
    apply(&mut writer, &insert(2)).unwrap();
    drop(writer);
    copy();
    assert_eq!(rows(&open(moved.path())), 3);
}

#[test]
fn check_space_names_the_command_that_does_not_fit() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    set_free(dir.path(), KEEP + 3 * MIB);
    let mut batch = typed(&mut writer).begin().unwrap();
    batch.apply(insert(10), &context()).unwrap();
    batch.check_space().unwrap();
    batch.apply(insert(10), &context()).unwrap();
    needed(batch.check_space());
}

#[test]
fn a_temporary_table_lacks_space_before_the_commit_frame() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    set_free(dir.path(), KEEP + MIB);
    // As in a migration. Most of the table stays in the cache until the commit.
    let mut batch = Batch::begin(&mut writer).unwrap();
    let sql = "INSERT INTO t VALUES(1)".to_owned();
    database::Transaction::<Sqlite<Sql>>::apply(&mut batch, sql, &context()).unwrap();
    batch.writer.is_stale = true;
    batch.writer.db.execute_batch("CREATE TEMP TABLE x AS SELECT zeroblob(2400000)").unwrap();
    needed(batch.finish(Some(mark()), false));
    typed(&mut writer).recover().unwrap();
    assert_eq!(rows(&writer), 0);
}

#[test]
fn a_failed_sync_is_never_a_lack_of_space() {
    let dir = tempfile::tempdir().unwrap();
    let space = open(dir.path()).shared.space.clone();
    space.on_failure(Role::Wal, ffi::SQLITE_IOERR_FSYNC);
    space.on_failure(Role::Wal, ffi::SQLITE_FULL);
    assert!(OutOfSpace::find(&space.check().unwrap_err()).is_none());
}

#[test]
fn the_growth_in_the_wal_is_owed_until_the_database_is_trimmed() {
    let dir = tempfile::tempdir().unwrap();
    set_free(dir.path(), 1000 * MIB);
    let mut writer = open(dir.path());
    let growth = writer.shared.growth().unwrap();
    apply(&mut writer, &insert(11)).unwrap();
    assert!(growth.owed.total() > MIB && typed(&mut writer).can_trim());
    // A checkpoint that cannot end does not begin.
    set_free(dir.path(), MIB / 2);
    typed(&mut writer).trim().unwrap();
    assert!(length(dir.path(), "state.db") < MIB / 8);
    set_free(dir.path(), 2 * MIB);
    typed(&mut writer).trim().unwrap();
    assert_eq!((growth.owed.total(), typed(&mut writer).can_trim(), rows(&writer)), (0, false, 11));
}

#[test]
fn a_small_delete_on_a_tight_disk_shrinks_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    apply(&mut writer, &insert(20)).unwrap();
    typed(&mut writer).trim().unwrap();
    let before = length(dir.path(), "state.db");
    set_free(dir.path(), 4 * MIB);
    typed(&mut writer).keep_free(RESERVE / 4, RESERVE);
    apply(&mut writer, "DELETE FROM t WHERE rowid <= 3").unwrap();
    assert!(length(dir.path(), "state.db") + length(dir.path(), "state.db-wal") < before - MIB / 4);
}

#[test]
fn a_restore_and_its_trial_report_a_lack_of_space() {
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(&dir.path().join("source"));
    // Only a trial that exceeds its cache writes a file.
    apply(&mut writer, &insert(180)).unwrap();
    let mut bytes = Vec::new();
    typed(&mut writer).freeze().unwrap().write_snapshot(&mut bytes).unwrap();
    let snapshot = || Snapshot::new(1, bytes.len() as u64, Cursor::new(bytes.clone()));
    let mut writer = open(dir.path());
    set_free(dir.path(), MIB);
    needed(check_snapshot::<Sql>(&mut snapshot().beside(&dir.path().join("backup"))));
    needed(typed(&mut writer).restore(&mut snapshot(), mark()));
    typed(&mut writer).recover().unwrap();
    assert_eq!(rows(&writer), 0);
    set_free(dir.path(), 50 * MIB);
    typed(&mut writer).restore(&mut snapshot(), mark()).unwrap();
    assert_eq!(rows(&writer), 180);
}

#[test]
fn a_database_works_with_the_index_of_its_wal_in_memory() {
    let dir = tempfile::tempdir().unwrap();
    let shared = open(dir.path()).shared.clone();
    let mut writer = Writer::open_with(shared, WalIndex::Memory).unwrap();
    for count in 1..=2 {
        apply(&mut writer, &insert(1)).unwrap();
        assert_eq!(rows(&writer), count);
        typed(&mut writer).recover().unwrap();
    }
    assert_eq!(dir.path().join("state.db-shm").exists(), cfg!(windows));
}

/// The limit belongs to the process, so the test runs itself in another one.
#[cfg(unix)]
#[test]
#[ignore = "real processes"]
fn a_new_connection_a_restore_and_a_sync_wait_for_a_descriptor() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    const ALONE: &str = "RAFTLINE_TEST_IS_ALONE";
    if std::env::var_os(ALONE).is_none() {
        let mut own = std::process::Command::new(std::env::current_exe().unwrap());
        let output = own
            .args(["a_sync_wait_for_a_descriptor", "--ignored"])
            .env(ALONE, "1")
            .output()
            .unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("1 passed"), "{report}");
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut writer = open(dir.path());
    apply(&mut writer, &insert(2)).unwrap();
    let mut bytes = Vec::new();
    typed(&mut writer).freeze().unwrap().write_snapshot(&mut bytes).unwrap();
    let mut snapshot = Snapshot::new(1, bytes.len() as u64, Cursor::new(bytes));
    // SQLite keeps the descriptor of this reader, and would give it to a writer.
    writer.shared.close();
    // This takes the one that it has kept of the writer's first connection.
    let _other = rusqlite::Connection::open(dir.path().join("state.db")).unwrap();
    let calls = writer.shared.progress.calls.clone();
    let starved = |work: &mut (dyn FnMut() + Send)| {
        let limit = getrlimit(Resource::Nofile);
        let _call = calls.begin(None);
        let before = calls.running();
        setrlimit(Resource::Nofile, Rlimit { current: Some(0), ..limit }).unwrap();
        std::thread::scope(|scope| {
            let worker = scope.spawn(work);
            while calls.running() == before {
                assert!(!worker.is_finished(), "it has not waited");
                std::thread::yield_now();
            }
            setrlimit(Resource::Nofile, limit).unwrap();
        });
    };
    writer.is_stale = true;
    starved(&mut || apply(&mut writer, &insert(1)).unwrap());
    assert_eq!(rows(&writer), 3);
    starved(&mut || typed(&mut writer).restore(&mut snapshot, mark()).unwrap());
    assert_eq!(rows(&writer), 2);
    starved(&mut || writer.shared.space.open_wal().unwrap().sync_all().unwrap());
}
