//! Nodes with a continuous archive, and two programs that use what protocol version 4 added.
//! `states_4.rs` writes directories with them, and the tests read those. The names and the formats
//! must not change.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raftline::transport::memory::MemoryNetwork;
use raftline::typed::Machine;
use raftline::{
    Archive, Config, Context, Group, Groups, Handle, Mailbox, Queries, Raft, Result, StateMachine,
    async_trait, sqlite,
};
use serde::{Deserialize, Serialize};

use super::books::{Book, Task, logger, own, row};
use super::generator::addr;
use super::shelves::{self, Shelves};

pub(crate) const STATES: [&str; 2] = ["archived", "archived-groups"];
/// The destination of the archive, beside the directory of the node.
const FOLDER: &str = "history";
/// The file with a list of [`Seen`].
pub(crate) const POINTS: &str = "points.json";
/// No test will see the stored history expire.
const KEEP: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// The rows of some groups, by `KIND/NAME`. The name of a single Raft is empty.
pub(crate) type Rows = BTreeMap<String, Vec<String>>;

/// What the live states of the release held at a point of the history.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Seen {
    pub(crate) point: String,
    /// The only group for which the point is meant.
    pub(crate) group: Option<String>,
    pub(crate) rows: Rows,
}

/// A command that is long enough to be packed.
pub(crate) fn bytes(n: usize) -> Vec<u8> {
    (n..n + 64).map(|at| (at * 5) as u8).collect()
}

fn line(bytes: &[u8], context: &Context) -> String {
    let sum: u64 = (1..).zip(bytes).map(|(at, byte)| at * u64::from(*byte)).sum();
    let probe = context.next_probe(context.time + Duration::from_secs(60));
    let probe = probe.and_then(|probe| probe.duration_since(context.time).ok());
    row(&format!("{sum} {} {}", context.group(), probe.unwrap_or_default().as_millis()), context)
}

/// A state in memory whose commands and snapshots have packed lists of bytes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Packed {
    text: Vec<u8>,
}

impl StateMachine for Packed {
    type Command = Vec<u8>;
    type Reply = String;

    fn apply(&mut self, bytes: Vec<u8>, context: &Context) -> String {
        let line = line(&bytes, context);
        self.text.extend(line.bytes().chain([b'\n']));
        line
    }
}

impl Queries for Packed {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, (): ()) -> Vec<String> {
        String::from_utf8_lossy(&self.text).lines().map(str::to_owned).collect()
    }
}

/// A state in SQLite with a stored generated column, whose values only format 2 has.
pub(crate) struct Generated;

impl sqlite::StateMachine for Generated {
    type Command = Vec<u8>;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = &[(
        1,
        "CREATE TABLE lines(line TEXT, number INTEGER DEFAULT (random()), \
         whole TEXT AS (line || ' ' || number) STORED)",
    )];

    fn apply(&self, tx: &sqlite::Transaction<'_>, bytes: Vec<u8>, at: &Context) -> Result<String> {
        let insert = "INSERT INTO lines(line) VALUES(?) RETURNING whole";
        Ok(tx.query_row(insert, [line(&bytes, at)], |row| row.get(0))?)
    }
}

impl sqlite::Queries for Generated {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, tx: &sqlite::Transaction<'_>, (): ()) -> Result<Vec<String>> {
        let mut select = tx.prepare("SELECT whole FROM lines ORDER BY rowid")?;
        Ok(select.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
    }
}

macro_rules! books {
    ($($type:ty: $replica:expr;)*) => {$(
        #[async_trait(?Send)]
        impl Book for $type {
            async fn write(&self, n: usize) -> Result<()> {
                self.propose(bytes(n)).await.map(drop)
            }

            async fn rows(&self) -> Result<Vec<String>> {
                self.query(()).await
            }

            fn replica(&self) -> Result<Mailbox> {
                $replica(self)
            }

            fn is_typed(&self) -> bool {
                false
            }
        }
    )*};
}

books! {
    Handle<Packed>: own;
    Group<Packed>: Group::mailbox;
    Group<sqlite::Sqlite<Generated>>: Group::mailbox;
}

pub(crate) fn archive(root: &Path) -> Result<Archive> {
    let archive = Archive::new(root.join(FOLDER).to_string_lossy(), KEEP)?;
    Ok(archive.interval(Duration::from_millis(100)))
}

/// The state of a node.
pub(crate) enum Books {
    One(Handle<Packed>),
    Many(Shelves),
}

impl Books {
    /// The names of the groups that get all commands.
    pub(crate) fn names(&self) -> Vec<String> {
        match self {
            Self::One(_) => vec![String::new()],
            Self::Many(kinds) => kinds.keys().map(|kind| format!("{kind}/main")).collect(),
        }
    }

    pub(crate) async fn open(&self, name: &str) -> Result<Box<dyn Book>> {
        let (kind, name) = name.split_once('/').unwrap_or_default();
        match self {
            Self::One(handle) => Ok(Box::new(handle.clone())),
            Self::Many(kinds) => kinds[kind].open(name).await,
        }
    }

    pub(crate) async fn rows(&self, names: impl IntoIterator<Item = &String>) -> Result<Rows> {
        let mut rows = Rows::new();
        for name in names {
            rows.insert(name.clone(), self.open(name).await?.rows().await?);
        }
        Ok(rows)
    }
}

/// Starts a cluster of one node on `root/1`.
pub(crate) async fn start(
    state: &str,
    root: &Path,
    archive: Archive,
    config: Config,
) -> Result<(Task, Books)> {
    if state == "archived-groups" {
        let extend = |mut node: Groups, kinds: &mut Shelves| {
            kinds.insert("packed", Box::new(node.typed("packed", |_| Packed::default())));
            kinds.insert("generated", Box::new(node.sqlite("generated", |_| Generated)));
            node.with_archive(archive.clone())
        };
        let node = shelves::start_with(root, 1, &config, extend).await?.remove(0);
        return Ok((node.task, Books::Many(node.kinds)));
    }
    let config = Config { data_dir: Some(root.join("1")), ..config };
    let transport = Arc::new(MemoryNetwork::new(1).endpoint(addr(1)));
    let machine = Machine::<Packed>::new(Packed::default());
    let raft = Raft::with_transport(transport, addr(1), machine.clone(), logger(), config)?;
    let raft = raft.with_archive(archive, |_| Ok(Machine::new(Packed::default())));
    let task = Task(raft.mailbox(), tokio::spawn(raft.lead(1)));
    task.0.wait_for(|status| status.has_leader()).await?;
    let handle = machine.handle(task.0.clone());
    Ok((task, Books::One(handle)))
}
