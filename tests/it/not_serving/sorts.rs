//! One counter as each sort of state, and every kind of call through each of its handles.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use raftline::archive::Archive;
use raftline::redb::{self, AnyTable, ReadableTable as _, TableDefinition};
use raftline::typed::{Codec as _, Machine, MessagePack};
use raftline::{
    Client, Config, Consistency, Context, Error, Mailbox, Queries, Raft, Result, ServeOptions,
    StateMachine, sqlite,
};
use serde::{Deserialize, Serialize};

use crate::support::{ANY_PORT, DEADLINE, Running, Spawn as _, logger};

/// A call that waits has failed after this time.
pub(super) const PATIENCE: Duration = Duration::from_millis(1_500);

/// Adds `FACTOR` times each command.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Total<const FACTOR: u32>(AtomicU32);

impl<const FACTOR: u32> StateMachine for Total<FACTOR> {
    type Command = u32;
    type Reply = u32;

    fn apply(&mut self, amount: u32, _: &Context) -> u32 {
        *self.0.get_mut() += amount * FACTOR;
        self.query(())
    }
}

impl<const FACTOR: u32> Queries for Total<FACTOR> {
    type Query = ();
    type Answer = u32;

    fn query(&self, (): ()) -> u32 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The same in a database, with this factor.
#[derive(Clone)]
struct Rows(Arc<AtomicU32>);

impl Rows {
    fn new(doubles: bool) -> Self {
        Self(Arc::new(AtomicU32::new(1 + u32::from(doubles))))
    }

    fn factor(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }

    fn spoil(&self) {
        self.0.store(2, Ordering::Relaxed);
    }
}

impl sqlite::StateMachine for Rows {
    type Command = u32;
    type Reply = u32;
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE sums(amount INTEGER)")];

    fn apply(&self, tx: &sqlite::Transaction, amount: u32, _: &Context) -> Result<u32> {
        tx.execute("INSERT INTO sums VALUES(?1)", [amount * self.factor()])?;
        sqlite::Queries::query(self, tx, ())
    }
}

impl sqlite::Queries for Rows {
    type Query = ();
    type Answer = u32;

    fn query(&self, tx: &sqlite::Transaction, (): ()) -> Result<u32> {
        Ok(tx.query_row("SELECT coalesce(sum(amount), 0) FROM sums", [], |row| row.get(0))?)
    }
}

const TOTAL: TableDefinition<(), u32> = TableDefinition::new("total");

impl redb::StateMachine for Rows {
    type Command = u32;
    type Reply = u32;
    const TABLES: &[&dyn AnyTable] = &[&TOTAL];

    fn apply(&self, tx: &redb::Transaction, amount: u32, _: &Context) -> Result<u32> {
        let mut table = tx.open_table(TOTAL)?;
        let total = table.get(())?.map_or(0, |total| total.value()) + amount * self.factor();
        table.insert((), total)?;
        Ok(total)
    }
}

impl redb::Queries for Rows {
    type Query = ();
    type Answer = u32;

    fn query(&self, tx: &redb::ReadTransaction, (): ()) -> Result<u32> {
        Ok(tx.open_table(TOTAL)?.get(())?.map_or(0, |total| total.value()))
    }
}

/// How a node starts.
pub(super) struct Launch {
    pub(super) id: u64,
    pub(super) listen: String,
    pub(super) peers: Vec<String>,
    pub(super) config: Config,
    pub(super) database: PathBuf,
    /// Whether the program doubles each command.
    pub(super) doubles: bool,
    pub(super) archive: Option<Archive>,
}

/// A handle, a column of the table, and the result of that call.
pub(super) type Cell = (&'static str, &'static str, Result<()>);

pub(super) struct Node {
    pub(super) running: Running,
    add: Box<dyn Fn(u32) -> BoxFuture<'static, Result<u32>>>,
    /// Makes this replica give other replies than the others from now on.
    pub(super) spoil: Box<dyn Fn()>,
    /// Makes every call that has a result.
    pub(super) call_all: Box<dyn Fn() -> BoxFuture<'static, Vec<Cell>>>,
}

impl Node {
    pub(super) async fn add(&self, amount: u32) -> u32 {
        (self.add)(amount).await.unwrap()
    }
}

pub(super) fn cell<T>(handle: &'static str, column: &'static str, result: Result<T>) -> Cell {
    (handle, column, result.map(drop))
}

/// Whether the feed gives one of the changes that the node has kept.
pub(super) async fn is_fed(mailbox: &Mailbox) -> bool {
    let mut after = 0;
    loop {
        match tokio::time::timeout(PATIENCE, mailbox.changes(after).next()).await {
            Ok(Some(Ok(_))) => return true,
            Ok(Some(Err(missed))) if missed.through > after => after = missed.through,
            _ => return false,
        }
    }
}

/// The calls that need no types.
async fn call_mailbox(mailbox: &Mailbox) -> Vec<Cell> {
    let query = || MessagePack::encode(&()).unwrap();
    let (write, read, stale, index, backup) = tokio::join!(
        mailbox.propose(MessagePack::encode(&0).unwrap()),
        mailbox.query(query()),
        mailbox.query_with(query(), Consistency::Stale),
        mailbox.read_index(),
        mailbox.backup(std::io::sink()),
    );
    // A database rejects a query of bytes, so that one has reached it.
    let reached = |read| match read {
        Err(Error::Rejected(_)) => Ok(()),
        read => read,
    };
    vec![
        cell("Mailbox", "write", write),
        cell("Mailbox", "read", reached(read.map(drop))),
        cell("Mailbox", "read", reached(stale.map(drop))),
        cell("Mailbox", "read", index),
        cell("Mailbox", "backup", backup),
        cell("Mailbox", "ready", mailbox.ready()),
    ]
}

/// Starts a node. `$open` makes its Store in a directory, and `$reader` gets the source of handles.
macro_rules! start {
    ($launch:ident, $state:ty, $open:expr, $reader:ident, |$handle:ident| $peek:expr, $spoil:expr) => {{
        let Launch { id, listen, peers, config, database, archive, .. } = $launch;
        let open = $open;
        let store = open(&database).unwrap();
        let reader = store.$reader();
        let mut raft = Raft::new(listen, store, logger(), config).unwrap();
        if let Some(archive) = archive {
            raft = raft.with_archive(archive, open);
        }
        let handle = reader.handle(raft.mailbox()).with_timeout(PATIENCE);
        handle.mailbox().keep_changes();
        let served = handle.serve_clients(ANY_PORT, ServeOptions::default()).unwrap().to_string();
        let client = Client::<$state>::new([served], None).unwrap().with_timeout(PATIENCE);
        let spoil = {
            let $handle = handle.clone();
            move || {
                let _used = &$handle;
                $spoil;
            }
        };
        let patient = handle.with_timeout(DEADLINE);
        let add = move |amount| -> BoxFuture<'static, _> {
            let handle = patient.clone();
            Box::pin(async move { handle.propose(amount).await })
        };
        let call_all = move || -> BoxFuture<'static, _> {
            let ($handle, client) = (handle.clone(), client.clone());
            Box::pin(async move {
                let (mut cells, write, read, stale, peek, remote) = tokio::join!(
                    call_mailbox($handle.mailbox()),
                    $handle.propose(0),
                    $handle.query(()),
                    $handle.query_with((), Consistency::Stale),
                    async { $peek },
                    async {
                        let stale = client.query_with((), Consistency::Stale);
                        tokio::join!(client.propose(0), client.query(()), stale)
                    },
                );
                cells.extend([
                    cell("Handle", "write", write),
                    cell("Handle", "read", read),
                    cell("Handle", "read", stale),
                    cell("Handle", "`peek`", peek),
                    cell("Client", "write", remote.0),
                    cell("Client", "read", remote.1),
                    cell("Client", "read", remote.2),
                ]);
                cells
            })
        };
        let running = raft.spawn_start(id, &peers);
        Node { running, add: Box::new(add), spoil: Box::new(spoil), call_all: Box::new(call_all) }
    }};
}

fn in_memory<const FACTOR: u32>(launch: Launch) -> Node {
    let open = |_: &Path| -> Result<_> { Ok(Machine::<Total<FACTOR>>::new(Total::default())) };
    start!(launch, Total<FACTOR>, open, clone, |handle| handle.peek(|_| ()), {
        handle.peek(|total| total.0.fetch_add(1, Ordering::Relaxed)).unwrap()
    })
}

fn typed(launch: Launch) -> Node {
    if launch.doubles { in_memory::<2>(launch) } else { in_memory::<1>(launch) }
}

fn in_sqlite(launch: Launch) -> Node {
    let rows = Rows::new(launch.doubles);
    let live = rows.clone();
    let open = move |dir: &Path| sqlite::open(dir, rows.clone());
    start!(
        launch,
        sqlite::Sqlite<Rows>,
        open,
        reader,
        |handle| handle.peek(|_| Ok(())).await,
        live.spoil()
    )
}

fn in_redb(launch: Launch) -> Node {
    let rows = Rows::new(launch.doubles);
    let live = rows.clone();
    let open = move |dir: &Path| redb::open(dir, rows.clone());
    start!(
        launch,
        redb::Redb<Rows>,
        open,
        reader,
        |handle| handle.peek(|_| Ok(())).await,
        live.spoil()
    )
}

pub(super) type Sort = fn(Launch) -> Node;

pub(super) const SORTS: [(&str, Sort); 3] =
    [("typed", typed), ("SQLite", in_sqlite), ("redb", in_redb)];
