//! raftline as its README shows it: a `StateMachine`, through its `Handle`.

use std::collections::HashMap;

use futures::StreamExt;
use futures::stream::BoxStream;
use peers::Result;
use raftline::typed::Handle;
use raftline::{Context, Queries, Raft, StateMachine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::kv;
use crate::node::{Peer, Setup, View};
use crate::variants::Variant;

/// The type of the values.
pub trait Value:
    Serialize + DeserializeOwned + AsRef<[u8]> + Clone + Send + Sync + 'static
{
    fn of(bytes: &[u8]) -> Self;
}

impl Value for Vec<u8> {
    fn of(bytes: &[u8]) -> Self {
        bytes.to_vec()
    }
}

impl Value for String {
    fn of(bytes: &[u8]) -> Self {
        str::from_utf8(bytes).expect("invariant: `kv::put` writes ASCII").to_owned()
    }
}

#[derive(Serialize, Deserialize)]
pub struct Map<V>(HashMap<u64, V>);

#[derive(Serialize, Deserialize)]
pub struct Put<V> {
    key: u64,
    value: V,
}

impl<V: Value> Put<V> {
    pub fn new(command: Vec<u8>) -> Self {
        let (key, value) = kv::parts(&command);
        Self { key, value: V::of(value) }
    }
}

impl<V: Value> StateMachine for Map<V> {
    type Command = Put<V>;
    type Reply = ();

    fn apply(&mut self, put: Put<V>, _: &Context) {
        self.0.insert(put.key, put.value);
    }
}

impl<V: Value> Queries for Map<V> {
    type Query = u64;
    type Answer = Option<V>;

    fn query(&self, key: u64) -> Option<V> {
        self.0.get(&key).cloned()
    }
}

#[derive(Clone)]
pub struct Node<V>(Handle<Map<V>>);

pub fn start<V: Value>(setup: &Setup) -> Result<Node<V>> {
    let (raft, map) =
        Raft::typed(setup.addr(), Map(HashMap::new()), super::logger(), super::config(setup))?;
    if setup.variant == Variant::RaftlineClient {
        map.serve_clients(setup.own(&setup.api_addrs), super::serve_options(setup))?;
    }
    super::spawn(setup, raft);
    Ok(Node(map))
}

impl<V: Value> Peer for Node<V> {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        Ok(self.0.propose(Put::new(command)).await?)
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        let value = self.0.read(|map| map.0.get(&key).map(|value| value.as_ref().to_vec()));
        Ok(value.await?.unwrap_or_default())
    }

    async fn watch(&self) -> Result<BoxStream<'static, ()>> {
        self.0.mailbox().keep_changes();
        let index = self.0.mailbox().read_index().await?;
        Ok(self.0.changes(index).map(drop).boxed())
    }

    async fn view(&self) -> Result<View> {
        super::view(self.0.mailbox()).await
    }
}
