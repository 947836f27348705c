//! The programs of the states in which `Config::max_protocol` has held a cluster at an old protocol
//! version. `states_held.rs` writes directories with them, and the tests read those. Their types and
//! migrations must not change.

use std::path::Path;
use std::sync::Arc;

use raftline::groups::Kind;
use raftline::sqlite::{self, Sqlite, Transaction};
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Machine;
use raftline::{Config, Context, Groups, Handle, Queries, Raft, Result, StateMachine, Token};
use serde::{Deserialize, Serialize};

use super::books::{Task, logger};
use super::generator::addr;

/// The voters of the states `voters-*` and `groups-*`.
pub(crate) const VOTERS: [u64; 3] = [1, 2, 3];

/// Keeps each command with its token.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Stamps(Vec<(usize, Token)>);

impl StateMachine for Stamps {
    type Command = usize;
    type Reply = Token;

    fn apply(&mut self, n: usize, context: &Context) -> Token {
        self.0.push((n, context.token()));
        context.token()
    }
}

impl Queries for Stamps {
    type Query = ();
    type Answer = Vec<(usize, Token)>;

    fn query(&self, (): ()) -> Self::Answer {
        self.0.clone()
    }
}

pub(crate) fn rows(stamps: &[(usize, Token)]) -> Vec<String> {
    stamps.iter().map(|(n, token)| format!("{n} {token}")).collect()
}

fn in_folder(root: &Path, id: u64, config: Config) -> Config {
    Config { data_dir: Some(root.join(id.to_string())), ..config }
}

/// Starts one of the [`VOTERS`] of a single `Raft`.
pub(crate) fn voter(
    network: &MemoryNetwork,
    root: &Path,
    id: u64,
    config: Config,
) -> Result<(Task, Handle<Stamps>)> {
    let store = Machine::<Stamps>::new(Stamps::default());
    let transport = Arc::new(network.endpoint(addr(id)));
    let config = in_folder(root, id, config);
    let raft = Raft::with_transport(transport, addr(id), store.clone(), logger(), config)?;
    let mailbox = raft.mailbox();
    let task = Task(mailbox.clone(), tokio::spawn(raft.start(id, VOTERS.map(addr))));
    Ok((task, store.handle(mailbox)))
}

/// Starts one of the [`VOTERS`] with many groups, each of which has a replica on all of them.
pub(crate) fn host<T>(
    network: &MemoryNetwork,
    root: &Path,
    id: u64,
    config: Config,
    add_kind: impl FnOnce(&mut Groups) -> Kind<T>,
) -> Result<(Task, Kind<T>)> {
    let transport = Arc::new(network.endpoint(addr(id)));
    let config = in_folder(root, id, config);
    let mut node = Groups::with_transport(transport, addr(id), logger(), config)?.replicas(3);
    let kind = add_kind(&mut node);
    Ok((Task(node.mailbox(), tokio::spawn(node.start(id, VOTERS.map(addr)))), kind))
}

pub(crate) fn stamps(node: &mut Groups) -> Kind<Stamps> {
    node.typed("stamps", |_| Stamps::default())
}

/// A program in SQLite with the migrations of one of the [`SCHEMAS`]. Commands and queries are SQL.
pub(crate) struct Script<const SCHEMA: usize>;

pub(crate) const DAYS: usize = 0;
/// Its second migration fails while a day is there twice.
pub(crate) const UNIQUE_DAYS: usize = 1;
/// Its second migration has the header of a file of dbmate, which ignores the pragma. Under protocol
/// version 5, the rebuild deletes the posts all the same.
pub(crate) const POSTS: usize = 2;

const CREATE_DAYS: (u32, &str) = (1, "CREATE TABLE days(day)");
const SCHEMAS: [&[(u32, &str)]; 3] = [
    &[CREATE_DAYS],
    &[CREATE_DAYS, (2, "CREATE UNIQUE INDEX once ON days(day)")],
    &[
        (
            1,
            "CREATE TABLE users(id INTEGER PRIMARY KEY); INSERT INTO users VALUES(1); \
             CREATE TABLE posts(user REFERENCES users ON DELETE CASCADE); \
             INSERT INTO posts VALUES(1)",
        ),
        (
            2,
            "/* raftline: 2_rebuild.sql, in a transaction */PRAGMA foreign_keys = ON; \
             CREATE TABLE wider(id INTEGER PRIMARY KEY, name TEXT); \
             INSERT INTO wider SELECT id, '' FROM users; \
             DROP TABLE users; ALTER TABLE wider RENAME TO users",
        ),
    ],
];

impl<const SCHEMA: usize> sqlite::StateMachine for Script<SCHEMA> {
    type Command = String;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = SCHEMAS[SCHEMA];

    fn apply(&self, tx: &Transaction<'_>, sql: String, _: &Context) -> Result<()> {
        Ok(tx.execute_batch(&sql)?)
    }
}

impl<const SCHEMA: usize> sqlite::Queries for Script<SCHEMA> {
    type Query = String;
    type Answer = i64;

    fn query(&self, tx: &Transaction<'_>, sql: String) -> Result<i64> {
        Ok(tx.query_row(&sql, [], |row| row.get(0))?)
    }
}

/// Starts a cluster of one node in SQLite on `root/1`. Each migration is a version of the program.
pub(crate) fn lead<M: sqlite::StateMachine>(
    machine: M,
    root: &Path,
    config: Config,
) -> Result<(Task, Handle<Sqlite<M>>)> {
    let program_version = M::MIGRATIONS.len() as u32;
    let config = Config { program_version, ..in_folder(root, 1, config) };
    let (raft, handle) = Raft::sqlite("127.0.0.1:0", machine, logger(), config)?;
    Ok((Task(raft.mailbox(), tokio::spawn(raft.lead(1))), handle))
}
