//! One small state, as a `Store` of bytes, a `StateMachine`, in SQLite and in redb.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use raftline::groups::{Replica, StoreFactory};
use raftline::redb::{AnyTable, ReadTransaction, ReadableTable, Redb, TableDefinition};
use raftline::sqlite::Sqlite;
use raftline::typed::Queryable;
use raftline::{
    BoxError, Context, DigestView, Error, Queries, Result, StateHasher, StateMachine, Store,
    async_trait, redb, sqlite,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::hooks::{self, Point};

pub(crate) const REFUSAL: &str = "the model refuses this";
/// The item of a wake.
pub(crate) const WOKE: u32 = 1_000_001;
/// The item of [`Command::Diverge`] on the replica that differs. On the others it is 0.
pub(crate) const WRONG: u32 = 1_000_002;
/// The item of [`Command::Version`] at version 0.
pub(crate) const VERSION: u32 = 2_000_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Command {
    Push(u32),
    /// Pushes the item, and keeps the text to make the state larger.
    Padded(u32, String),
    /// Pushes the version of the program that it needs.
    Needs(u32),
    Refuse,
    WakeIn(Duration),
    /// Has another effect on the second replica that applies it. The number must be unique.
    Diverge(u64),
    /// Names the hooks of queries and digests.
    Hook(Option<u64>),
    /// Pushes 0, unless the hook of this rule is set.
    Ruled(u64),
    /// Sets the length of the padding. A database keeps it apart, so that other writes stay small.
    Resize(usize),
    /// Is refused if the state has this note already.
    Note(Option<Option<u32>>),
    /// Pushes [`VERSION`] plus the agreed version of the program.
    Version,
    /// Has a wake do that, as soon as possible.
    VersionAtWake,
    /// Pushes 0, and replies with this count.
    Count(usize),
}

/// A [`Count`] that cannot be encoded, and one that cannot be decoded.
pub(crate) const UNENCODABLE: usize = 3_000_001;
pub(crate) const UNDECODABLE: usize = 3_000_002;

/// The number of items after the command.
#[derive(Debug)]
pub(crate) struct Count(pub(crate) usize);

impl Serialize for Count {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            UNENCODABLE => Err(serde::ser::Error::custom("no such count")),
            count => count.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Count {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match usize::deserialize(deserializer)? {
            UNDECODABLE => Err(serde::de::Error::custom("no such count")),
            count => Ok(Self(count)),
        }
    }
}

pub(crate) type Reply = Result<Count, String>;

/// The typed states of the model.
pub(crate) trait Typed:
    Queryable<Command = Command, Reply = Reply, Query = (), Answer = Vec<u32>>
{
}

impl Typed for Model {}
impl<const V: usize> Typed for Sqlite<InSqlite<V>> {}
impl Typed for Redb<InRedb> {}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Model {
    items: Vec<u32>,
    padding: String,
    wake_at: Option<SystemTime>,
    wakes_with_version: bool,
    hook: Option<u64>,
    /// Equals `hook`, unless the state was replaced by a copy since.
    #[serde(skip)]
    live_hook: Option<u64>,
    note: Option<Option<u32>>,
}

impl Model {
    fn answer(&self) -> Vec<u32> {
        hooks::pass(Point::Query, self.hook);
        self.items.clone()
    }

    fn execute(&mut self, command: Command, context: &Context) -> Reply {
        static APPLIES: Mutex<BTreeMap<u64, u32>> = Mutex::new(BTreeMap::new());
        match command {
            Command::Push(item) | Command::Needs(item) => self.items.push(item),
            Command::Padded(item, text) => {
                self.items.push(item);
                self.padding += &text;
            }
            Command::Refuse => return Err(REFUSAL.to_owned()),
            Command::WakeIn(delay) => self.wake_at = Some(context.time + delay),
            Command::Version => self.items.push(VERSION + context.program_version()),
            Command::VersionAtWake => {
                self.wake_at = Some(context.time);
                self.wakes_with_version = true;
            }
            Command::Hook(number) => {
                self.hook = number;
                self.live_hook = number;
            }
            Command::Ruled(number) if hooks::is_set(Point::Rule, Some(number)) => {}
            Command::Ruled(_) => self.items.push(0),
            Command::Resize(bytes) => self.padding = "x".repeat(bytes),
            Command::Note(note) if note == self.note => return Err(REFUSAL.to_owned()),
            Command::Note(note) => self.note = note,
            Command::Count(count) => {
                self.items.push(0);
                return Ok(Count(count));
            }
            Command::Diverge(number) => {
                let mut applies = APPLIES.lock().unwrap();
                let count = applies.entry(number).or_default();
                *count += 1;
                self.items.push(if *count == 2 { WRONG } else { 0 });
            }
        }
        Ok(Count(self.items.len()))
    }
}

impl StateMachine for Model {
    type Command = Command;
    type Reply = Reply;

    fn apply(&mut self, command: Command, context: &Context) -> Reply {
        self.execute(command, context)
    }

    fn needs(command: &Command) -> u32 {
        if let Command::Needs(version) = command { *version } else { 0 }
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.wake_at
    }

    fn wake(&mut self, context: &Context) -> Option<Reply> {
        self.wake_at = None;
        let has_version = std::mem::take(&mut self.wakes_with_version);
        let command = if has_version { Command::Version } else { Command::Push(WOKE) };
        Some(self.execute(command, context))
    }

    fn feed_digest(&self, hasher: &mut StateHasher<'_>) -> Result<(), BoxError> {
        hooks::pass(Point::Digest, self.hook);
        hasher.serialize(self)
    }
}

impl Queries for Model {
    type Query = ();
    type Answer = Vec<u32>;

    fn query(&self, (): ()) -> Vec<u32> {
        if self.live_hook == self.hook { self.answer() } else { Vec::new() }
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    bincode::serialize(value).unwrap()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    bincode::deserialize(bytes).unwrap()
}

/// The model as a `Store`, and the factory of such Stores.
#[derive(Default)]
pub(crate) struct InBytes(Model);

#[async_trait]
impl Store for InBytes {
    async fn apply_commands(&mut self, batch: &[raftline::Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let counts = batch.iter().map(|c| self.0.execute(decode(c.data), &c.context));
        counts.map(|count| Ok(encode(&count.map_err(Error::Rejected)?))).collect()
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        let hook = self.0.hook;
        if hooks::is_set(Point::Query, hook) {
            tokio::task::spawn_blocking(move || hooks::pass(Point::Query, hook)).await.unwrap();
        }
        Ok(encode(&self.0.items))
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(encode(&self.0))
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.0 = decode(snapshot);
        Ok(())
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        let bytes = encode(&self.0);
        let hook = self.0.hook;
        Ok(Some(DigestView::new(move |hasher| {
            hooks::pass(Point::Digest, hook);
            Ok(hasher.write_all(&bytes)?)
        })))
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }
}

#[async_trait]
impl StoreFactory for InBytes {
    type Store = Self;

    async fn open(&self, _: &Replica) -> Result<Self> {
        Ok(Self::default())
    }
}

/// The methods of a state machine whose database has the model in one row.
macro_rules! in_one_row {
    ($tx:ty) => {
        type Command = Command;
        type Reply = Reply;

        fn apply(&self, tx: &$tx, command: Command, context: &Context) -> Result<Reply> {
            if let Command::Resize(bytes) = command {
                Self::pad(tx, &vec![0; bytes])?;
                return Ok(Ok(Count(Self::load(tx)?.items.len())));
            }
            let count = Self::change(tx, |model| model.execute(command, context))?;
            Ok(Ok(count.map_err(Error::Rejected)?))
        }

        fn needs(command: &Command) -> u32 {
            Model::needs(command)
        }

        fn next_wake(&self, tx: &$tx) -> Result<Option<SystemTime>> {
            Ok(Self::load(tx)?.wake_at)
        }

        fn wake(&self, tx: &$tx, context: &Context) -> Result<Option<Reply>> {
            Self::change(tx, |model| model.wake(context))
        }
    };
}

const SCHEMA: &str =
    "CREATE TABLE model(id INTEGER PRIMARY KEY, bytes BLOB); INSERT INTO model VALUES(1, NULL)";

/// Has `V` migrations. The second one empties the model.
pub(crate) struct InSqlite<const V: usize>;

impl<const V: usize> InSqlite<V> {
    fn load(tx: &sqlite::Transaction<'_>) -> Result<Model> {
        let row: Option<Vec<u8>> =
            tx.query_row("SELECT bytes FROM model WHERE id = 1", [], |row| row.get(0))?;
        Ok(row.map(|bytes| decode(&bytes)).unwrap_or_default())
    }

    fn change<T>(tx: &sqlite::Transaction<'_>, edit: impl FnOnce(&mut Model) -> T) -> Result<T> {
        let mut model = Self::load(tx)?;
        let result = edit(&mut model);
        tx.execute("UPDATE model SET bytes = ? WHERE id = 1", [encode(&model)])?;
        Ok(result)
    }

    fn pad(tx: &sqlite::Transaction<'_>, padding: &[u8]) -> Result<()> {
        tx.execute("REPLACE INTO model VALUES(2, ?)", [padding])?;
        Ok(())
    }
}

impl<const V: usize> sqlite::StateMachine for InSqlite<V> {
    const MIGRATIONS: &[(u32, &str)] =
        [(1, SCHEMA), (2, "UPDATE model SET bytes = NULL")].split_at(V).0;

    in_one_row!(sqlite::Transaction<'_>);
}

impl<const V: usize> sqlite::Queries for InSqlite<V> {
    type Query = ();
    type Answer = Vec<u32>;

    fn query(&self, tx: &sqlite::Transaction<'_>, (): ()) -> Result<Vec<u32>> {
        Ok(Self::load(tx)?.answer())
    }
}

const MODEL: TableDefinition<u8, &[u8]> = TableDefinition::new("model");
const PADDING: TableDefinition<u8, &[u8]> = TableDefinition::new("padding");

pub(crate) struct InRedb;

impl InRedb {
    fn load(tx: &redb::Transaction) -> Result<Model> {
        let table = tx.open_table(MODEL)?;
        Ok(table.get(0)?.map(|row| decode(row.value())).unwrap_or_default())
    }

    fn change<T>(tx: &redb::Transaction, edit: impl FnOnce(&mut Model) -> T) -> Result<T> {
        let mut model = Self::load(tx)?;
        let result = edit(&mut model);
        tx.open_table(MODEL)?.insert(0, &*encode(&model))?;
        Ok(result)
    }

    fn pad(tx: &redb::Transaction, padding: &[u8]) -> Result<()> {
        tx.open_table(PADDING)?.insert(0, padding)?;
        Ok(())
    }
}

impl redb::StateMachine for InRedb {
    const TABLES: &[&dyn AnyTable] = &[&MODEL, &PADDING];

    in_one_row!(redb::Transaction);
}

impl redb::Queries for InRedb {
    type Query = ();
    type Answer = Vec<u32>;

    fn query(&self, tx: &ReadTransaction, (): ()) -> Result<Vec<u32>> {
        let table = tx.open_table(MODEL)?;
        let row = table.get(0)?;
        Ok(row.map(|row| decode::<Model>(row.value()).answer()).unwrap_or_default())
    }
}
