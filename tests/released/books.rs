//! One program in each kind of state that release 0.3.0 added. `states_3.rs` writes directories with
//! it, and the tests read those directories. Its types and formats must not change.
//!
//! Each command and each wake adds a row with its token, its seed and its time. So a release that
//! replays the log in another way finds other rows than the release that wrote it.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use raftline::groups::{Group, Raw};
use raftline::redb::{
    self, AnyTable, MultimapTableDefinition, ReadableTable, ReadableTableMetadata, TableDefinition,
};
use raftline::typed::Handle;
use raftline::{
    Config, Context, Mailbox, Queries, Raft, Result, StateMachine, async_trait, sqlite,
};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

/// The first word of the row of a wake.
pub(crate) const WAKE: &str = "wake";

pub(crate) fn logger() -> slog::Logger {
    slog::Logger::root(slog::Discard, slog::o!())
}

/// The key of a command. Every second one has the greatest length.
pub(crate) fn key(n: usize) -> String {
    if n.is_multiple_of(2) { format!("{n:>1024}") } else { n.to_string() }
}

/// Whether this command sets a timer, which is due at once.
pub(crate) fn sets_timer(n: usize) -> bool {
    n % 10 == 5
}

/// An address under a tag needs format 2.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "order")]
pub(crate) enum Order {
    Write { n: usize, addr: IpAddr },
    Refuse,
}

impl Order {
    pub(crate) fn write(n: usize) -> Self {
        Self::Write { n, addr: IpAddr::from([10, 0, 0, n as u8]) }
    }
}

fn millis(context: &Context) -> u64 {
    context.time.duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64)
}

fn time(millis: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_millis(millis)
}

pub(crate) fn row(what: &str, context: &Context) -> String {
    format!("{what} {} {} {}", context.token(), context.seed(), millis(context))
}

/// The state in memory. Its snapshot needs format 2.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Ledger {
    rows: Vec<String>,
    last: Option<Order>,
    due: Option<SystemTime>,
}

impl StateMachine for Ledger {
    type Command = Order;
    type Reply = String;

    fn apply(&mut self, order: Order, context: &Context) -> String {
        let Order::Write { n, addr } = order else { return String::new() };
        let row = row(&format!("{n} {addr}"), context);
        self.rows.push(row.clone());
        self.last = Some(order);
        self.due = self.due.or(sets_timer(n).then_some(context.time));
        row
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.due
    }

    fn wake(&mut self, context: &Context) -> Option<String> {
        self.rows.push(row(WAKE, context));
        self.due = None;
        None
    }
}

impl Queries for Ledger {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, (): ()) -> Vec<String> {
        self.rows.clone()
    }
}

/// The state in SQLite, in a program with this many migrations.
pub(crate) struct Sql<const VERSION: usize>;

const MIGRATIONS: &[(u32, &str)] = &[
    (
        1,
        "CREATE TABLE lines(id INTEGER PRIMARY KEY AUTOINCREMENT, line TEXT, \
         number INTEGER DEFAULT (random()), bytes BLOB DEFAULT (randomblob(11)), \
         at TEXT DEFAULT CURRENT_TIMESTAMP); \
         CREATE TABLE timers(due INTEGER PRIMARY KEY) WITHOUT ROWID",
    ),
    (
        2,
        "ALTER TABLE lines ADD COLUMN share REAL; CREATE INDEX by_share ON lines(share); \
         CREATE TRIGGER shares AFTER INSERT ON lines BEGIN \
         UPDATE lines SET share = (random() % 1000) / 8.0 WHERE id = new.id; END",
    ),
];

/// The rows, with the values that SQLite has added.
fn select(tx: &sqlite::Transaction<'_>) -> Result<Vec<String>> {
    let share = if tx.schema_version() > 1 { "|| ifnull(' ' || share, '')" } else { "" };
    let columns = "line || ' ' || number || ' ' || hex(bytes) || ' ' || at";
    let mut select = tx.prepare(&format!("SELECT {columns} {share} FROM lines ORDER BY id"))?;
    Ok(select.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
}

impl<const VERSION: usize> sqlite::StateMachine for Sql<VERSION> {
    type Command = Order;
    type Reply = String;
    const MIGRATIONS: &[(u32, &str)] = MIGRATIONS.split_at(VERSION).0;

    fn apply(&self, tx: &sqlite::Transaction<'_>, order: Order, at: &Context) -> Result<String> {
        let Order::Write { n, addr } = order else { return Err("refused".into()) };
        tx.execute("INSERT INTO lines(line) VALUES(?)", [row(&format!("{n} {addr}"), at)])?;
        if sets_timer(n) {
            tx.execute("REPLACE INTO timers VALUES(?)", [millis(at) as i64])?;
        }
        Ok(select(tx)?.pop().unwrap_or_default())
    }

    fn next_wake(&self, tx: &sqlite::Transaction<'_>) -> Result<Option<SystemTime>> {
        let due: Option<i64> = tx.query_row("SELECT min(due) FROM timers", [], |row| row.get(0))?;
        Ok(due.map(|due| time(due as u64)))
    }

    fn wake(&self, tx: &sqlite::Transaction<'_>, at: &Context) -> Result<Option<String>> {
        tx.execute("INSERT INTO lines(line) VALUES(?)", [row(WAKE, at)])?;
        tx.execute("DELETE FROM timers", [])?;
        Ok(None)
    }
}

impl<const VERSION: usize> sqlite::Queries for Sql<VERSION> {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, tx: &sqlite::Transaction<'_>, (): ()) -> Result<Vec<String>> {
        select(tx)
    }
}

/// The state in redb.
pub(crate) struct Tables;

const LINES: TableDefinition<u64, &str> = TableDefinition::new("lines");
const DUE: TableDefinition<(), u64> = TableDefinition::new("due");
const BY_PARITY: MultimapTableDefinition<bool, u64> = MultimapTableDefinition::new("by_parity");

fn append(tx: &redb::Transaction, row: String) -> Result<String> {
    let mut lines = tx.open_table(LINES)?;
    let next = lines.len()?;
    lines.insert(next, row.as_str())?;
    Ok(row)
}

impl redb::StateMachine for Tables {
    type Command = Order;
    type Reply = String;
    const TABLES: &[&dyn AnyTable] = &[&LINES, &DUE, &BY_PARITY];

    fn apply(&self, tx: &redb::Transaction, order: Order, at: &Context) -> Result<String> {
        let Order::Write { n, addr } = order else { return Err("refused".into()) };
        tx.open_multimap_table(BY_PARITY)?.insert(n.is_multiple_of(2), n as u64)?;
        if sets_timer(n) {
            tx.open_table(DUE)?.insert((), millis(at))?;
        }
        append(tx, row(&format!("{n} {addr}"), at))
    }

    fn next_wake(&self, tx: &redb::Transaction) -> Result<Option<SystemTime>> {
        Ok(tx.open_table(DUE)?.get(())?.map(|due| time(due.value())))
    }

    fn wake(&self, tx: &redb::Transaction, at: &Context) -> Result<Option<String>> {
        tx.open_table(DUE)?.remove(())?;
        append(tx, row(WAKE, at)).map(|_| None)
    }
}

impl redb::Queries for Tables {
    type Query = ();
    type Answer = Vec<String>;

    fn query(&self, tx: &redb::ReadTransaction, (): ()) -> Result<Vec<String>> {
        tx.open_table(LINES)?.iter()?.map(|line| Ok(line?.1.value().to_owned())).collect()
    }
}

/// The calls of the program, whichever state it has.
#[async_trait(?Send)]
pub(crate) trait Book {
    async fn write(&self, n: usize) -> Result<()>;

    async fn rows(&self) -> Result<Vec<String>>;

    /// Fails on a node without a replica.
    fn replica(&self) -> Result<Mailbox>;

    /// Whether it has idempotency keys and timers.
    fn is_typed(&self) -> bool {
        true
    }
}

macro_rules! books {
    ($($type:ty: $replica:expr;)*) => {$(
        #[async_trait(?Send)]
        impl Book for $type {
            async fn write(&self, n: usize) -> Result<()> {
                self.propose_once(key(n), Order::write(n)).await.map(drop)
            }

            async fn rows(&self) -> Result<Vec<String>> {
                self.query(()).await
            }

            fn replica(&self) -> Result<Mailbox> {
                $replica(self)
            }
        }
    )*};
}

pub(crate) fn own<M: raftline::typed::Replicated>(handle: &Handle<M>) -> Result<Mailbox> {
    Ok(handle.mailbox().clone())
}

books! {
    Handle<Ledger>: own;
    Handle<sqlite::Sqlite<Sql<1>>>: own;
    Handle<sqlite::Sqlite<Sql<2>>>: own;
    Handle<redb::Redb<Tables>>: own;
    Group<Ledger>: Group::mailbox;
    Group<sqlite::Sqlite<Sql<2>>>: Group::mailbox;
    Group<redb::Redb<Tables>>: Group::mailbox;
}

#[async_trait(?Send)]
impl Book for Group<Raw> {
    async fn write(&self, n: usize) -> Result<()> {
        self.propose(n.to_string()).await.map(drop)
    }

    async fn rows(&self) -> Result<Vec<String>> {
        Ok(String::from_utf8_lossy(&self.query("").await?).lines().map(str::to_owned).collect())
    }

    fn replica(&self) -> Result<Mailbox> {
        self.mailbox()
    }

    fn is_typed(&self) -> bool {
        false
    }
}

/// A node in a task.
pub(crate) struct Task(pub(crate) Mailbox, pub(crate) JoinHandle<Result<()>>);

impl Task {
    /// Drops the future of the node, and waits until its directory is free.
    pub(crate) async fn crash(self) -> Result<()> {
        self.1.abort();
        drop(self.1.await);
        self.0.shutdown().await
    }
}

/// Starts a cluster of one node with the state of this name, on `root/1`.
pub(crate) fn lead(state: &str, root: &Path, config: Config) -> Result<(Task, Box<dyn Book>)> {
    let config = Config { data_dir: Some(root.join("1")), ..config };
    macro_rules! lead {
        ($constructor:ident, $machine:expr) => {{
            let (raft, handle) = Raft::$constructor("127.0.0.1:0", $machine, logger(), config)?;
            Ok((Task(raft.mailbox(), tokio::spawn(raft.lead(1))), Box::new(handle)))
        }};
    }
    match state {
        "sqlite" => lead!(sqlite, Sql::<2>),
        "redb" => lead!(redb, Tables),
        _ => lead!(typed, Ledger::default()),
    }
}
