//! Folders of migrations, and clusters that have run their files whole.

use std::path::Path;
use std::time::SystemTime;

use raftline::sqlite::{self, StateMachine, Transaction, migrations};
use raftline::typed::{Codec, MessagePack};
use raftline::{Command, Context, Incarnation, Raft, Result, Store};

use super::{outside, run};
use crate::support::{ANY_PORT, Spawn, assert_fails, logger, on_disk};

const USERS: &str = include_str!("goose/1_users.sql");
const POSTS: &str = include_str!("goose/2_posts.sql");
const TABLES: &str = "SELECT name FROM sqlite_master WHERE name IN ('users', 'posts')";

macro_rules! program {
    ($name:ident, $migrations:expr) => {
        struct $name;

        impl StateMachine for $name {
            type Command = String;
            type Reply = String;
            const MIGRATIONS: &[(u32, &str)] = $migrations;

            fn apply(&self, tx: &Transaction, script: String, _: &Context) -> Result<String> {
                run(tx, &script)
            }

            fn needs(_: &String) -> u32 {
                Self::MIGRATIONS.len() as u32
            }
        }
    };
}

program!(Sqlx, migrations!("it/sqlite/folders/sqlx", sqlx));
program!(Goose, migrations!("it/sqlite/folders/goose", goose));
program!(Dbmate, migrations!("it/sqlite/folders/dbmate", dbmate));

fn entry(migrations: &[(u32, &str)]) -> Vec<u8> {
    let list = MessagePack::encode(&migrations).unwrap();
    [b"\xc1\x00raftline.database:".as_slice(), &list].concat()
}

/// Runs a command after all migrations. The log first gets `old`, as release 0.4 proposed it.
async fn after<M>(old: &[(u32, &str)], machine: M, dir: &Path, script: &str) -> String
where
    M: StateMachine<Command = String, Reply = String>,
{
    let (raft, handle) = Raft::sqlite(ANY_PORT, machine, logger(), on_disk(dir)).unwrap();
    let node = raft.spawn_start(1, &[]);
    if !old.is_empty()
        && let Err(error) = handle.mailbox().propose(entry(old)).await
    {
        assert!(error.to_string().contains("FOREIGN KEY"), "{error}");
    }
    let reply = handle.propose(script.to_owned()).await.unwrap();
    node.stop().await;
    reply
}

#[simulated(multi_thread)]
async fn the_files_of_sqlx_cascade_also_after_an_attempt_without_foreign_keys() {
    let old = [(1, include_str!("sqlx/9_users.sql")), (2, include_str!("sqlx/10_prune.up.sql"))];
    for count in 0..=2 {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(after(&old[..count], Sqlx, dir.path(), "SELECT * FROM posts").await, "1");
    }
}

#[simulated(multi_thread)]
async fn a_down_part_runs_neither_from_a_list_nor_from_a_folder() {
    program!(List, &[(1, USERS)]);
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(after(&[], List, dir.path(), TABLES).await, "users");
    assert_eq!(after(&[], Goose, dir.path(), TABLES).await, "users posts");
}

#[simulated(multi_thread)]
async fn r53_a_down_part_in_the_log_keeps_its_effect_and_later_migrations_run() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(after(&[(1, USERS)], Goose, dir.path(), TABLES).await, "posts");
    assert_eq!(after(&[], Goose, dir.path(), TABLES).await, "posts");
}

#[test]
fn a_file_before_one_that_has_run_is_refused_with_the_remedy() {
    program!(Earlier, &[(1, POSTS)]);
    let dir = tempfile::tempdir().unwrap();
    drop(sqlite::open_migrated(dir.path(), Earlier).unwrap());
    for part in ["migration 2 (2_posts.sql)", "migration 1 (1_users.sql)", "Rename"] {
        assert_fails(sqlite::open(dir.path(), Goose), part);
    }
}

#[test]
fn an_import_minds_neither_line_ends_nor_down_parts() {
    const SQL: &str = "CREATE TABLE t(a DEFAULT (1 +\r\n2), b DEFAULT '\r\n' CHECK (b != 'x\r\n'))";
    program!(Windows, &[(1, SQL), (2, USERS)]);
    for sql in [SQL, &SQL.replace('\r', "")] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path();
        outside(path).execute_batch(&format!("{sql}; CREATE TABLE users(id)")).unwrap();
        sqlite::import::<Windows>(path.join("state.db"), 2, path.join("backup")).unwrap();
    }
}

#[simulated(multi_thread)]
async fn a_rebuild_that_saves_the_rows_from_the_cascade_of_sqlx_does_not_double_them() {
    program!(Rebuild, migrations!("it/sqlite/folders/rebuild", sqlx));
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(after(&[], Rebuild, dir.path(), "SELECT * FROM posts").await, "1 2");
}

#[simulated(multi_thread)]
async fn r53_a_rebuild_of_sqlx_cascades_only_in_an_entry_below_version_8() {
    const CAREFUL: &str = "PRAGMA foreign_keys = ON; BEGIN; /* raftline: f */
        PRAGMA foreign_keys = OFF;
        CREATE TABLE wider(id INTEGER PRIMARY KEY, name TEXT);
        INSERT INTO wider SELECT id, '' FROM users;
        DROP TABLE users;
        ALTER TABLE wider RENAME TO users";
    program!(First, &[Dbmate::MIGRATIONS[0]]);
    program!(Second, &[Dbmate::MIGRATIONS[0], (2, CAREFUL)]);
    for (protocol, posts) in [(7, 0), (8, 2)] {
        let dir = tempfile::tempdir().unwrap();
        drop(sqlite::open_migrated(dir.path(), First).unwrap());
        let mut store = sqlite::open(dir.path(), Second).unwrap();
        store.belongs_to(Incarnation::from_u128(1)).await.unwrap();
        let context = Context::new(2, SystemTime::UNIX_EPOCH).with_protocol(protocol);
        let data = entry(Second::MIGRATIONS);
        let result = store.apply_commands(&[Command::new(&data, context)]).await.remove(0);
        if protocol == 8 {
            assert_fails(result, "the file rebuilds users with foreign keys on");
        }
        drop(store);
        let count =
            outside(dir.path()).query_row("SELECT count(*) FROM posts", [], |row| row.get(0));
        assert_eq!(count, Ok(posts));
    }
}

#[simulated(multi_thread)]
async fn a_rebuild_keeps_the_rows_if_its_tool_ignores_the_pragma() {
    for count in 0..=1 {
        let dir = tempfile::tempdir().unwrap();
        let old = &Dbmate::MIGRATIONS[..count];
        assert_eq!(after(old, Dbmate, dir.path(), "SELECT * FROM posts").await, "1 2");
    }
}

#[test]
fn a_folder_that_relies_on_a_cascade_of_protocol_5_still_builds_a_new_database() {
    const PRUNE: &str = "/* raftline: f, in a transaction */PRAGMA foreign_keys = ON;
        DELETE FROM users WHERE id = 2";
    program!(Pruned, &[Dbmate::MIGRATIONS[0], (2, PRUNE)]);
    let dir = tempfile::tempdir().unwrap();
    drop(sqlite::open_migrated(dir.path(), Pruned).unwrap());
    let posts = outside(dir.path()).query_row("SELECT count(*) FROM posts", [], |row| row.get(0));
    assert_eq!(posts, Ok(1));
}
