//! One counter as each sort of state, and every kind of call through each of its handles.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{BoxFuture, LocalBoxFuture};
use raftline::archive::Archive;
use raftline::redb::{self, AnyTable, ReadableTable as _, TableDefinition};
use raftline::typed::{Codec as _, Machine, MessagePack};
use raftline::{
    Checks, Client, Config, Consistency, Context, Error, Mailbox, Queries, Raft, Result,
    ServeOptions, StateMachine, sqlite,
};
use serde::{Deserialize, Serialize};

use crate::support::{ANY_PORT, DEADLINE, Running, Spawn as _, logger};

/// A call that waits has failed after this time.
pub(super) const PATIENCE: Duration = Duration::from_millis(1_500);

/// Adds `FACTOR` times each command.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Total<const FACTOR: u32>(AtomicU32);

impl<const FACTOR: u32> Total<FACTOR> {
    /// Changes the state without a command.
    pub(super) fn spoil(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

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
struct Rows {
    factor: Arc<AtomicU32>,
    stall: Option<Arc<Mutex<Receiver<()>>>>,
}

impl Rows {
    fn new(launch: &mut Launch) -> Self {
        let factor = Arc::new(AtomicU32::new(1 + u32::from(launch.doubles)));
        let stall = launch.stall.take().map(|stall| Arc::new(Mutex::new(stall)));
        Self { factor, stall }
    }

    /// Every command asks for it, so this is also where commands stall.
    fn factor(&self) -> u32 {
        if let Some(stall) = &self.stall {
            _ = stall.lock().unwrap().recv();
        }
        self.factor.load(Ordering::Relaxed)
    }

    fn spoil(&self) {
        self.factor.store(2, Ordering::Relaxed);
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
    pub(super) checks: Checks,
    /// A database applies no command until the sender is dropped.
    pub(super) stall: Option<Receiver<()>>,
}

/// A handle, a column of the table or `stale` for a stale read, and the result of that call.
pub(super) type Cell = (&'static str, &'static str, Result<()>);

/// The ways to call one replica.
pub(super) struct Handles {
    pub(super) replica: Mailbox,
    /// Answers for readiness and health: the replica, or its node of many groups.
    pub(super) probed: Mailbox,
    /// Makes every call that has a result.
    pub(super) call_all: Box<dyn Fn() -> LocalBoxFuture<'static, Vec<Cell>>>,
}

impl Handles {
    pub(super) fn new(
        replica: Mailbox,
        call_all: Box<dyn Fn() -> LocalBoxFuture<'static, Vec<Cell>>>,
    ) -> Self {
        Self { probed: replica.clone(), replica, call_all }
    }
}

pub(super) struct Node {
    pub(super) running: Running,
    add: Box<dyn Fn(u32) -> BoxFuture<'static, Result<u32>>>,
    /// Makes this replica give other replies than the others from now on.
    pub(super) spoil: Box<dyn Fn()>,
    pub(super) handles: Handles,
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
pub(super) async fn call_mailbox(mailbox: &Mailbox) -> Vec<Cell> {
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
        cell("Mailbox", "stale", reached(stale.map(drop))),
        cell("Mailbox", "read", index),
        cell("Mailbox", "backup", backup),
    ]
}

/// Starts a node. `$open` makes its Store in a directory, and `$reader` gets the source of handles.
macro_rules! start {
    ($launch:ident, $state:ty, $open:expr, $reader:ident, |$handle:ident| $peek:expr, $spoil:expr) => {{
        let Launch { id, listen, peers, config, database, archive, checks, .. } = $launch;
        let open = $open;
        let store = open(&database).unwrap();
        let reader = store.$reader();
        let mut raft = Raft::new(listen, store, logger(), config).unwrap().with_checks(checks);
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
        let call_all = move || -> LocalBoxFuture<'static, _> {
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
                    cell("Handle", "stale", stale),
                    cell("Handle", "`peek`", peek),
                    cell("Client", "write", remote.0),
                    cell("Client", "read", remote.1),
                    cell("Client", "stale", remote.2),
                ]);
                cells
            })
        };
        let running = raft.spawn_start(id, &peers);
        let handles = Handles::new(running.mailbox.clone(), Box::new(call_all));
        Node { running, add: Box::new(add), spoil: Box::new(spoil), handles }
    }};
}

fn in_memory<const FACTOR: u32>(launch: Launch) -> Node {
    let open = |_: &Path| -> Result<_> { Ok(Machine::<Total<FACTOR>>::new(Total::default())) };
    start!(launch, Total<FACTOR>, open, clone, |handle| handle.peek(|_| ()), {
        handle.peek(Total::spoil).unwrap()
    })
}

fn typed(launch: Launch) -> Node {
    if launch.doubles { in_memory::<2>(launch) } else { in_memory::<1>(launch) }
}

fn in_sqlite(mut launch: Launch) -> Node {
    let rows = Rows::new(&mut launch);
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

fn in_redb(mut launch: Launch) -> Node {
    let rows = Rows::new(&mut launch);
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
