//! A node with a kind in SQLite and one in redb, whose queries can be slow.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raftline::groups::Kind;
use raftline::redb::{AnyTable, ReadTransaction, ReadableTable, Redb, TableDefinition};
use raftline::sqlite::Sqlite;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Context, Groups, Mailbox, Result, redb, sqlite};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

use super::lists::Probe;
use crate::support::{ANY_PORT, addrs, logger, on_disk, steady, trusting, within_limit};

const COUNT: TableDefinition<(), u32> = TableDefinition::new("count");

/// Counts its commands. In SQLite, each also writes as many bytes as it names. In redb, 1 is refused
/// with an abort, and 2 waits while the probe holds `apply`.
#[derive(Clone, Default)]
pub(super) struct Worker(pub(super) Probe);

/// Each is answered with the count. The slow ones enter `query` and `ended` at the probe.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Query {
    Quick,
    Held,
    EndlessStatement,
    EndlessCachedStatements,
    EndlessNewStatements,
}

impl Worker {
    fn watch(&self, query: Query, answer: impl FnOnce() -> Result<u32>) -> Result<u32> {
        if query == Query::Quick {
            return answer();
        }
        self.0.enter("query");
        let answer = answer();
        self.0.enter("ended");
        answer
    }
}

impl sqlite::StateMachine for Worker {
    type Command = u32;
    type Reply = u32;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE blobs(bytes)")];

    fn apply(&self, tx: &sqlite::Transaction, bytes: u32, _: &Context) -> Result<u32> {
        tx.execute("INSERT INTO blobs VALUES(zeroblob(?))", [bytes])?;
        sqlite::Queries::query(self, tx, Query::Quick)
    }
}

impl sqlite::Queries for Worker {
    type Query = Query;
    type Answer = u32;

    fn query(&self, tx: &sqlite::Transaction, query: Query) -> Result<u32> {
        let number = |sql| Ok(tx.query_row(sql, [], |row| row.get(0))?);
        self.watch(query, || match query {
            Query::Quick | Query::Held => number("SELECT count(*) FROM blobs"),
            Query::EndlessStatement => {
                number("WITH up(n) AS (SELECT 1 UNION ALL SELECT n FROM up) SELECT max(n) FROM up")
            }
            Query::EndlessCachedStatements => loop {
                number("SELECT 1")?;
            },
            Query::EndlessNewStatements => loop {
                tx.prepare("SELECT 1")?.exists([])?;
            },
        })
    }
}

impl redb::StateMachine for Worker {
    type Command = u32;
    type Reply = u32;
    const TABLES: &[&dyn AnyTable] = &[&COUNT];

    fn apply(&self, tx: &redb::Transaction, command: u32, _: &Context) -> Result<u32> {
        let mut table = tx.open_table(COUNT)?;
        let count = table.pop_first()?.map_or(0, |(_, count)| count.value()) + 1;
        match command {
            1 => return Err("refused".into()),
            2 => self.0.enter("apply"),
            _ => {}
        }
        table.insert((), count)?;
        Ok(count)
    }
}

impl redb::Queries for Worker {
    type Query = Query;
    type Answer = u32;

    fn query(&self, tx: &ReadTransaction, query: Query) -> Result<u32> {
        self.watch(query, || Ok(tx.open_table(COUNT)?.get(())?.map_or(0, |count| count.value())))
    }
}

pub(super) struct Node {
    pub(super) sqlite: Kind<Sqlite<Worker>>,
    pub(super) redb: Kind<Redb<Worker>>,
    pub(super) probe: Probe,
    pub(super) mailbox: Mailbox,
    pub(super) for_clients: String,
    task: JoinHandle<Result<()>>,
}

impl Node {
    pub(super) fn alone(dir: &Path, max_open: usize) -> Self {
        Self::start(&MemoryNetwork::new(1), (1, 1), steady(on_disk(dir)), max_open)
    }

    pub(super) fn start(
        on: &MemoryNetwork,
        (id, of): (u64, u64),
        config: Config,
        max_open: usize,
    ) -> Self {
        let transport = Arc::new(on.endpoint(addr(id)));
        let node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
        let (mut node, probe) = (node.replicas(1).max_open_databases(max_open), Probe::default());
        let worker = Worker(probe.clone());
        let worker = move |_: &str| worker.clone();
        let (sqlite, redb) = (node.sqlite("sqlite", worker.clone()), node.redb("redb", worker));
        let for_clients = node.serve_clients(ANY_PORT, ["sqlite"], trusting()).unwrap().to_string();
        let (mailbox, task) = (node.mailbox(), tokio::spawn(node.start(id, addrs(of))));
        Self { sqlite, redb, probe, mailbox, for_clients, task }
    }

    /// Writes to the group with this number in each kind, and expects this count.
    pub(super) async fn add(&self, group: usize, count: u32) {
        let sqlite = self.sqlite.open(&group.to_string()).await.unwrap();
        let redb = self.redb.open(&group.to_string()).await.unwrap();
        assert_eq!(
            [sqlite.propose(0).await, redb.propose(0).await].map(Result::unwrap),
            [count; 2]
        );
        let answers = [sqlite.query(Query::Quick).await, redb.query(Query::Quick).await];
        assert_eq!(answers.map(Result::unwrap), [count; 2]);
    }

    pub(super) async fn stop(self) {
        self.mailbox.shutdown().await.unwrap();
        within_limit(self.task).await.unwrap().unwrap();
    }
}

/// The files with this name below a directory.
pub(super) fn find(dir: &Path, name: &str) -> Vec<PathBuf> {
    let paths = dir.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    paths
        .flat_map(|path| if path.ends_with(name) { vec![path] } else { find(&path, name) })
        .collect()
}
