//! What `import` and the restore of a backup accept.

use std::path::Path;

use raftline::{Raft, Result, sqlite};

use super::{FIRST, Program, Replica, SECOND, outside};
use crate::support::{ANY_PORT, Spawn, assert_fails, logger, on_disk};

/// Leaves two equal values under a unique index.
const DUPLICATE: &str = "INSERT INTO audit(name) VALUES(1), (1); CREATE INDEX i ON audit(name);
    PRAGMA writable_schema = ON;
    UPDATE sqlite_master SET sql = 'CREATE UNIQUE INDEX i ON audit(name)' WHERE name = 'i'";

fn import(dir: &Path, version: u32) -> Result<()> {
    sqlite::import::<Program<2>>(dir.join("state.db"), version, dir.join("backup"))
}

#[test]
fn a_file_needs_the_schema_of_its_version_and_its_integrity() {
    for (scripts, version, fault) in [
        (&[][..], 1, Some("it lacks the")),
        (
            &[FIRST.1],
            2,
            Some("its table audit has [name] in place of [name, at, check ( at is not 0 )]"),
        ),
        (&[FIRST.1, SECOND.1], 1, Some("its table audit")),
        (&[FIRST.1, SECOND.1, "CREATE VIEW names AS SELECT 1"], 2, Some("a migration drops")),
        (&[FIRST.1, "CREATE TABLE rebuilt(a)"], 1, Some("migration 2 would fail")),
        (&[FIRST.1, DUPLICATE], 1, Some("the index i of audit: UNIQUE constraint failed")),
        (&[FIRST.1, "CREATE TABLE _sqlx_migrations(a); ANALYZE; VACUUM"], 1, None),
    ] {
        let dir = tempfile::tempdir().unwrap();
        outside(dir.path()).execute_batch(&scripts.join(";")).unwrap();
        match fault {
            Some(part) => assert_fails(import(dir.path(), version), part),
            None => import(dir.path(), version).unwrap(),
        }
        assert_eq!(dir.path().join("backup").exists(), fault.is_none());
    }
}

#[simulated(multi_thread)]
async fn a_cluster_takes_the_database_of_a_node_and_refuses_rows_that_it_cannot_restore() {
    let [old, dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    Replica::<2>::open(old.path()).await.apply("INSERT INTO days VALUES(7)").await.unwrap();
    assert_fails(import(old.path(), 1), "the schema of version 2");
    import(old.path(), 2).unwrap();

    let (raft, db) = Raft::sqlite(ANY_PORT, Program::<2>, logger(), on_disk(dir.path())).unwrap();
    let (node, mailbox) = (raft.spawn_start(1, &[]), db.mailbox());
    db.propose("SELECT 1".to_owned()).await.unwrap();
    assert_fails(mailbox.restore_foreign(old.path().join("state.db")).await, "sqlite::import");
    mailbox.restore_foreign(old.path().join("backup")).await.unwrap();
    assert_eq!(db.propose("SELECT * FROM days".to_owned()).await.unwrap(), "7");

    outside(&dir.path().join("sqlite")).execute_batch(DUPLICATE).unwrap();
    let bad = old.path().join("bad");
    mailbox.backup(std::fs::File::create(&bad).unwrap()).await.unwrap();
    assert_fails(mailbox.restore_foreign(&bad).await, "UNIQUE");
    assert_eq!(db.propose("SELECT * FROM days".to_owned()).await.unwrap(), "7");
    node.stop().await;
}
