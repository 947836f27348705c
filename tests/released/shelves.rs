//! Nodes with many groups, which have a kind for each state of `books.rs`, and one in a shared
//! database. The names and the formats must not change.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raftline::groups::{Batch, Cluster, Group, Kind, Replies, SharedDatabase};
use raftline::transport::memory::MemoryNetwork;
use raftline::{
    BoxError, Capture, Config, DigestView, Groups, Mark, Result, Snapshot, async_trait,
};
use rusqlite::{Connection, OptionalExtension};

use super::books::{Book, Ledger, Sql, Tables, Task, logger, row};
use super::generator::addr;

/// The states with groups: their names, how many nodes they have, and the kinds that they use.
pub(crate) const STATES: [(&str, u64, &[&str]); 2] =
    [("groups", 3, &["typed", "shared"]), ("databases", 1, &["sqlite", "redb", "shared"])];

/// A shared database that has the rows of each group as one text.
struct Texts(Mutex<Connection>);

impl Texts {
    fn open(path: &Path) -> Result<Self> {
        let db = Connection::open(path)?;
        db.execute_batch("CREATE TABLE IF NOT EXISTS texts(id INTEGER PRIMARY KEY, mark, text)")?;
        Ok(Self(Mutex::new(db)))
    }

    fn db(&self) -> MutexGuard<'_, Connection> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The mark and the text of a group.
type Stored = (Vec<u8>, Vec<u8>);

fn load(db: &Connection, group: u64) -> Result<Option<Stored>, BoxError> {
    let sql = "SELECT mark, text FROM texts WHERE id = ?";
    Ok(db.query_row(sql, [group as i64], |row| Ok((row.get(0)?, row.get(1)?))).optional()?)
}

fn save(db: &Connection, group: u64, mark: Mark, text: &[u8]) -> Result<(), BoxError> {
    db.execute("REPLACE INTO texts VALUES(?, ?, ?)", (group as i64, &mark.to_bytes()[..], text))?;
    Ok(())
}

impl SharedDatabase for Texts {
    fn mark(&self, group: u64) -> Result<Option<Mark>, BoxError> {
        load(&self.db(), group)?.map(|(mark, _)| Mark::from_bytes(&mark)).transpose()
    }

    fn apply(&self, batches: &[Batch<'_>]) -> Result<Vec<Replies>, BoxError> {
        let mut db = self.db();
        let tx = db.transaction()?;
        for batch in batches {
            let (_, mut text) = load(&tx, batch.group)?.unwrap_or_default();
            for command in batch.commands {
                text.extend(row(std::str::from_utf8(command.data)?, &command.context).bytes());
                text.push(b'\n');
            }
            save(&tx, batch.group, batch.mark, &text)?;
        }
        tx.commit()?;
        Ok(batches.iter().map(|batch| vec![Ok(Vec::new()); batch.commands.len()]).collect())
    }

    /// Each commit is synced.
    fn sync(&self) -> Result<(), BoxError> {
        Ok(())
    }

    fn query(&self, group: u64, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(load(&self.db(), group)?.unwrap_or_default().1)
    }

    fn capture(&self, group: u64) -> Result<Capture, BoxError> {
        Ok(self.query(group, &[])?.into())
    }

    fn digest(&self, group: u64) -> Result<Option<DigestView>, BoxError> {
        Ok(Some(self.capture(group)?.into()))
    }

    fn restore(&self, group: u64, snapshot: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        let mut text = Vec::new();
        snapshot.read_to_end(&mut text)?;
        save(&self.db(), group, mark, &text)
    }

    fn remove(&self, group: u64) -> Result<(), BoxError> {
        self.db().execute("DELETE FROM texts WHERE id = ?", [group as i64])?;
        Ok(())
    }
}

/// A kind, whichever state its groups have.
#[async_trait(?Send)]
pub(crate) trait Shelf {
    async fn open(&self, name: &str) -> Result<Box<dyn Book>>;

    async fn shard(&self, key: &str) -> Result<Box<dyn Book>>;

    async fn create_from(&self, name: &str, backup: &Path) -> Result<Box<dyn Book>>;

    async fn list(&self) -> Result<Vec<String>>;

    async fn delete(&self, name: &str) -> Result<()>;
}

#[async_trait(?Send)]
impl<T: 'static> Shelf for Kind<T>
where
    Group<T>: Book,
{
    async fn open(&self, name: &str) -> Result<Box<dyn Book>> {
        Ok(Box::new(Kind::open(self, name).await?))
    }

    async fn shard(&self, key: &str) -> Result<Box<dyn Book>> {
        Ok(Box::new(self.shards(4).of(key).await?))
    }

    async fn create_from(&self, name: &str, backup: &Path) -> Result<Box<dyn Book>> {
        Ok(Box::new(Kind::create_from(self, name, backup).await?))
    }

    async fn list(&self) -> Result<Vec<String>> {
        Kind::list(self).await
    }

    async fn delete(&self, name: &str) -> Result<()> {
        Kind::delete(self, name).await
    }
}

pub(crate) type Shelves = BTreeMap<&'static str, Box<dyn Shelf>>;

pub(crate) struct Node {
    pub(crate) task: Task,
    pub(crate) cluster: Cluster,
    pub(crate) kinds: Shelves,
}

/// Starts the nodes 1 to `count` on the directories below `root`, and waits until all of them vote.
pub(crate) async fn start(root: &Path, count: u64, config: &Config) -> Result<Vec<Node>> {
    start_with(root, count, config, |node, _| node).await
}

/// As [`start`]. `extend` adds the settings and the kinds of a later release to each node.
pub(crate) async fn start_with(
    root: &Path,
    count: u64,
    config: &Config,
    extend: impl Fn(Groups, &mut Shelves) -> Groups,
) -> Result<Vec<Node>> {
    let (network, mut nodes) = (MemoryNetwork::new(1), Vec::new());
    for id in 1..=count {
        let config = Config { data_dir: Some(root.join(id.to_string())), ..config.clone() };
        let transport = Arc::new(network.endpoint(addr(id)));
        let node = Groups::with_transport(transport, addr(id), logger(), config)?;
        let mut node = node.replicas(2).zone(&format!("zone-{id}"));
        let shared = Texts::open(&root.join(format!("shared-{id}.db")))?;
        let kinds: [(_, Box<dyn Shelf>); 4] = [
            ("typed", Box::new(node.typed("typed", |_| Ledger::default()))),
            ("sqlite", Box::new(node.sqlite("sqlite", |_| Sql::<2>))),
            ("redb", Box::new(node.redb("redb", |_| Tables))),
            ("shared", Box::new(node.database("shared", shared))),
        ];
        let mut kinds = kinds.into();
        let node = extend(node, &mut kinds);
        let (mailbox, cluster) = (node.mailbox(), node.cluster());
        let task = Task(mailbox, tokio::spawn(node.start(id, (1..=count).map(addr))));
        nodes.push(Node { task, cluster, kinds });
    }
    for node in &nodes {
        let voters = |s: &raftline::Status| s.members.iter().filter(|m| m.voter).count() as u64;
        node.task.0.wait_for(|s| s.has_leader() && voters(s) == count).await?;
    }
    Ok(nodes)
}
