//! A Store of each kind that only has [`Costs`], and one way to call them all.

use std::sync::Arc;

use futures::FutureExt;
use raftline::typed::Queryable;
use raftline::{
    BoxError, Capture, Command, Consistency, Context, DurableStore, Mailbox, Mark, Queries, Result,
    Snapshot, StateMachine, Store, TypedHandle, async_trait, sqlite,
};
use serde::{Deserialize, Serialize};

use super::costs::{Costs, Put, Wait};

#[derive(Serialize, Deserialize)]
pub(super) struct Costly {
    #[serde(skip)]
    costs: Option<Arc<Costs>>,
    #[serde(skip)]
    mark: Option<Mark>,
}

impl Costly {
    pub(super) fn new(costs: Arc<Costs>) -> Self {
        Self { costs: Some(costs), mark: None }
    }

    fn costs(&self) -> &Costs {
        self.costs.as_ref().expect("invariant: the nodes take no snapshots, so none is restored")
    }

    fn block_for_command(&self, put: Put) {
        self.costs().command(put, Wait::Block).now_or_never().unwrap();
    }

    fn block_for_query(&self, cost_us: u64) {
        self.costs().query(cost_us, Wait::Block).now_or_never().unwrap();
    }
}

#[async_trait]
impl Store for Costly {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        self.costs().batch(Wait::Await).await;
        for command in batch {
            self.costs().command(bincode::deserialize(command.data).unwrap(), Wait::Await).await;
        }
        batch.iter().map(|_| Ok(Vec::new())).collect()
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.costs().query(bincode::deserialize(query)?, Wait::Await).await;
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

impl DurableStore for Costly {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        for command in batch {
            self.block_for_command(bincode::deserialize(command.data)?);
        }
        self.costs().batch(Wait::Block).now_or_never().unwrap();
        self.mark = Some(mark);
        Ok(vec![Ok(Vec::new()); batch.len()])
    }

    fn query(&self, query: &[u8]) -> Result<Vec<u8>, BoxError> {
        self.block_for_query(bincode::deserialize(query)?);
        Ok(Vec::new())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        Ok(Vec::new().into())
    }

    fn restore(&mut self, _: &mut Snapshot, mark: Mark) -> Result<(), BoxError> {
        self.mark = Some(mark);
        Ok(())
    }
}

impl StateMachine for Costly {
    type Command = Put;
    type Reply = ();

    fn apply(&mut self, put: Put, _: &Context) {
        self.block_for_command(put);
    }
}

impl Queries for Costly {
    type Query = u64;
    type Answer = ();

    fn query(&self, cost_us: u64) {
        self.block_for_query(cost_us);
    }
}

impl sqlite::StateMachine for Costly {
    type Command = Put;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE last(key INTEGER PRIMARY KEY, id)")];

    fn apply(&self, tx: &sqlite::Transaction<'_>, put: Put, _: &Context) -> Result<()> {
        tx.prepare_cached("REPLACE INTO last VALUES(1, ?)")?.execute([put.id as i64])?;
        self.block_for_command(put);
        Ok(())
    }
}

impl sqlite::Queries for Costly {
    type Query = u64;
    type Answer = ();

    fn query(&self, _: &sqlite::Transaction<'_>, cost_us: u64) -> Result<()> {
        self.block_for_query(cost_us);
        Ok(())
    }
}

/// A handle of a [`Costly`].
#[async_trait]
pub(super) trait Caller: Send + Sync {
    async fn write(&self, put: Put, key: Option<String>) -> Result<()>;

    async fn read(&self, cost_us: u64, consistency: Consistency) -> Result<()>;
}

/// Pads each command to a size. The Store ignores the padding.
pub(super) struct Padded {
    pub(super) mailbox: Mailbox,
    pub(super) bytes: usize,
}

#[async_trait]
impl Caller for Padded {
    async fn write(&self, put: Put, key: Option<String>) -> Result<()> {
        let mut command = bincode::serialize(&put)?;
        command.resize(self.bytes.max(command.len()), 0);
        match key {
            Some(key) => self.mailbox.propose_once(key, command).await.map(drop),
            None => self.mailbox.propose(command).await.map(drop),
        }
    }

    async fn read(&self, cost_us: u64, consistency: Consistency) -> Result<()> {
        self.mailbox.query_with(bincode::serialize(&cost_us)?, consistency).await.map(drop)
    }
}

/// A typed [`Costly`], in memory or in SQLite.
pub(super) trait State:
    Queryable<Command = Put, Reply = (), Query = u64, Answer = ()>
{
}

impl State for Costly {}
impl State for sqlite::Sqlite<Costly> {}

pub(super) struct Typed<H>(pub(super) H);

#[async_trait]
impl<H: TypedHandle<State: State>> Caller for Typed<H> {
    async fn write(&self, put: Put, key: Option<String>) -> Result<()> {
        match key {
            Some(key) => self.0.propose_once(key, put).await,
            None => self.0.propose(put).await,
        }
    }

    async fn read(&self, cost_us: u64, consistency: Consistency) -> Result<()> {
        self.0.query_with(cost_us, consistency).await.map(drop)
    }
}
