//! A program in SQLite that uses what protocol version 6 added. `states_6.rs` writes a directory with
//! it, and the tests read that. Its types and migrations must not change.

use std::path::Path;

use raftline::sqlite::{self, Sqlite, Transaction};
use raftline::{Config, Context, Handle, Raft, Result};

use super::books::{Task, logger, row};

pub(crate) const STATE: &str = "rebuilt";

/// The comment is the header that `sqlite::migrations!` gives a file of dbmate. That tool ignores
/// the pragma, so the rebuild keeps the posts. Protocol version 5 would delete them.
const MIGRATIONS: &[(u32, &str)] = &[
    (
        1,
        "CREATE TABLE users(id INTEGER PRIMARY KEY); INSERT INTO users VALUES(1); \
         CREATE TABLE posts(user REFERENCES users ON DELETE CASCADE, line TEXT)",
    ),
    (
        2,
        "/* raftline: 2_rebuild.sql, in a transaction */PRAGMA foreign_keys = ON; \
         CREATE TABLE wider(id INTEGER PRIMARY KEY, name TEXT); \
         INSERT INTO wider SELECT id, '' FROM users; \
         DROP TABLE users; ALTER TABLE wider RENAME TO users",
    ),
];

/// The program with this version, and as many migrations. Each post has the agreed version.
pub(crate) struct Posts<const VERSION: usize>;

impl<const VERSION: usize> sqlite::StateMachine for Posts<VERSION> {
    type Command = usize;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = MIGRATIONS.split_at(VERSION).0;

    fn apply(&self, tx: &Transaction<'_>, n: usize, at: &Context) -> Result<()> {
        let line = row(&format!("{n} version-{}", at.program_version()), at);
        tx.execute("INSERT INTO posts VALUES(1, ?)", [line])?;
        Ok(())
    }

    fn needs(_: &usize) -> u32 {
        VERSION as u32
    }
}

impl<const VERSION: usize> sqlite::Queries for Posts<VERSION> {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, tx: &Transaction<'_>, (): ()) -> Result<Vec<String>> {
        let mut select = tx.prepare("SELECT line FROM posts ORDER BY rowid")?;
        Ok(select.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
    }
}

/// Starts a cluster of one node on `root/1`.
pub(crate) fn lead<const VERSION: usize>(
    root: &Path,
    config: Config,
) -> Result<(Task, Handle<Sqlite<Posts<VERSION>>>)> {
    let config =
        Config { data_dir: Some(root.join("1")), program_version: VERSION as u32, ..config };
    let (raft, handle) = Raft::sqlite("127.0.0.1:0", Posts, logger(), config)?;
    Ok((Task(raft.mailbox(), tokio::spawn(raft.lead(1))), handle))
}
