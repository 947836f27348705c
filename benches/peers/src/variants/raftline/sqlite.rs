//! raftline with its state in SQLite: each command is one upsert.

use peers::Result;
use raftline::sqlite::{Queries, Sqlite, StateMachine, Transaction};
use raftline::typed::Handle;
use raftline::{Client, Context, Raft};
use rusqlite::{OptionalExtension, Row};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::kv;
use crate::node::{Peer, Setup, View};
use crate::table::{self, Audit, Ledger, Sums};

pub struct Table;

#[derive(Serialize, Deserialize)]
pub struct Put {
    key: i64,
    value: ByteBuf,
}

impl StateMachine for Table {
    type Command = Put;
    /// The number of changed rows, which hiqlite returns too.
    type Reply = usize;
    const MIGRATIONS: &[(u32, &str)] = &[(1, table::CREATE)];

    fn apply(&self, tx: &Transaction<'_>, put: Put, _: &Context) -> raftline::Result<usize> {
        Ok(tx.execute(table::UPSERT, (put.key, put.value.as_slice()))?)
    }
}

impl Queries for Table {
    type Query = i64;
    type Answer = ByteBuf;

    fn query(&self, tx: &Transaction<'_>, key: i64) -> raftline::Result<ByteBuf> {
        Ok(ByteBuf::from(select(tx, key)?))
    }
}

fn select(tx: &Transaction<'_>, key: i64) -> raftline::Result<Vec<u8>> {
    let mut select = tx.prepare_cached(table::SELECT)?;
    let value: Option<Vec<u8>> = select.query_row([key], |row| row.get(0)).optional()?;
    Ok(value.unwrap_or_default())
}

#[derive(Clone)]
pub struct Node {
    handle: Handle<Sqlite<Table>>,
    ledger: Ledger,
}

pub fn start(setup: &Setup) -> Result<Node> {
    let (raft, handle) = Raft::sqlite(setup.addr(), Table, super::logger(), super::config(setup))?;
    if setup.serve_clients {
        handle.serve_clients(setup.own(&setup.api_addrs), super::serve_options(setup))?;
    }
    super::spawn(setup, raft);
    Ok(Node { handle, ledger: Ledger::default() })
}

fn sums(row: &Row<'_>) -> rusqlite::Result<Sums> {
    Ok(Sums { writes: row.get("writes")?, keys: row.get("keys")?, bytes: row.get("bytes")? })
}

impl Peer for Node {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        let (key, value) = kv::parts(&command);
        let key = i64::try_from(key)?;
        let write = self.handle.propose(Put { key, value: ByteBuf::from(value) });
        self.ledger.count(key, value.len(), write).await?;
        Ok(())
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        let key = i64::try_from(key)?;
        Ok(self.handle.read(move |tx| select(tx, key)).await?)
    }

    async fn view(&self) -> Result<View> {
        super::view(self.handle.mailbox()).await
    }

    async fn audit(&self) -> Result<Audit> {
        let stored = self.handle.peek(|tx| Ok(tx.query_row(table::SUMS, [], sums)?)).await?;
        Ok(self.ledger.audit(stored))
    }
}

pub fn client(setup: &Setup) -> Result<Client<Sqlite<Table>>> {
    Ok(Client::new(super::client_addrs(setup), None)?)
}

impl Peer for Client<Sqlite<Table>> {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        let (key, value) = kv::parts(&command);
        let put = Put { key: i64::try_from(key)?, value: ByteBuf::from(value) };
        self.propose(put).await?;
        Ok(())
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        let key = i64::try_from(key)?;
        Ok(self.query(key).await?.into_vec())
    }

    async fn view(&self) -> Result<View> {
        Err("a client has no view: ask a node".into())
    }
}
