//! The client of a cluster with many groups. All its handles share one connection.
//!
//! A `ClientKind` finds a group by its name, and returns a `ClientGroup`. That wraps a `Client`
//! whose requests name the group. `since` is the index by which the replicas can tell whether they
//! may have forgotten the key of a command.
//!
//! Invariants (R39):
//! - A handle names its group by id, so no retry reaches a later group with the same name.
//! - The `since` of a command is a recent index of its own group.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, TryStreamExt};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::key::Key;
use super::retries::{Attempt, Effect};
use super::wire::{self, find_group_request::Find};
use super::{Calls, Client};
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::groups::{Groups, Raw, names};
use crate::mailbox::{Answer, Consistency};
use crate::state::typed::calls::own_methods;
use crate::state::typed::remote::Encoded;
use crate::state::typed::{Change, Locator, Queryable, TypedHandle};
use crate::store::cursor::Cursor;
use crate::store::feed::{self, ChangesError};
use crate::store::idempotency::generated::new_key;
use crate::types::Index;

impl Client<Groups> {
    /// The groups of a kind that the nodes pass to [`Groups::serve_clients`]. `T` is as in their
    /// [`Kind`](crate::groups::Kind). It contacts no node.
    ///
    /// ```no_run
    /// # use raftline::{Client, Groups, Queries, Result};
    /// # async fn pay<Account>() -> Result<()>
    /// # where Account: Queries<Command = u64, Reply = u64, Query = (), Answer = u64> {
    /// let cluster = Client::<Groups>::new(["bank.example:6000"], None)?;
    /// let shop = cluster.kind::<Account>("account").open("shop-17").await?;
    /// let total = shop.propose(5).await?;
    /// assert!(shop.query(()).await? >= total);
    /// # Ok(())
    /// # }
    /// ```
    pub fn kind<T>(&self, name: &str) -> ClientKind<T> {
        let kind = KindCalls { calls: self.calls.clone(), name: name.into() };
        ClientKind { kind, state: PhantomData }
    }
}

/// A [`Kind`](crate::groups::Kind) for a program outside the cluster: see [`Client::kind`]. Cheap
/// to clone.
///
/// Its calls retry on other nodes until the timeout of the client. They fail at once with
/// [`Error::Invalid`] for a bad name, or a kind that the node does not serve.
pub struct ClientKind<T> {
    kind: KindCalls,
    state: PhantomData<fn() -> T>,
}

impl<T> Clone for ClientKind<T> {
    fn clone(&self) -> Self {
        Self { kind: self.kind.clone(), state: PhantomData }
    }
}

impl<T> fmt::Debug for ClientKind<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClientKind").field(&self.kind.name).finish()
    }
}

impl<T> ClientKind<T> {
    /// As [`Kind::open`](crate::groups::Kind::open). It takes one request. For a known group, the
    /// node answers that without contacting another one.
    ///
    /// # Errors
    /// `Invalid` also if a node would exceed its number of replicas. It is always safe to call it
    /// again.
    pub async fn open(&self, name: &str) -> Result<ClientGroup<T>> {
        self.kind.find(Find::Open(name.to_owned())).await.map(ClientGroup::new)
    }

    /// The group with this name, or None if there is none. It creates nothing.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn get(&self, name: &str) -> Result<Option<ClientGroup<T>>> {
        match self.kind.find(Find::Get(name.to_owned())).await {
            Err(Error::NoSuchGroup { .. }) => Ok(None),
            found => found.map(ClientGroup::new).map(Some),
        }
    }

    /// The names of all groups of this kind, in order. Those of shards begin with `#`.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn list(&self) -> Result<Vec<String>> {
        self.kind.list().await
    }

    /// As [`Kind::delete`](crate::groups::Kind::delete). A retry never deletes a group that was
    /// created under the same name meanwhile.
    ///
    /// # Errors
    /// `NoSuchGroup`; `Invalid` for a shard; otherwise as [`Client::propose`].
    pub async fn delete(&self, name: &str) -> Result<()> {
        self.kind.delete(name).await
    }

    /// As [`Kind::shards`](crate::groups::Kind::shards). The result and its clones ask for each
    /// shard only once.
    pub fn shards(&self, count: u32) -> ClientShards<T> {
        ClientShards { kind: self.clone(), count, known: Arc::default() }
    }
}

/// [`Shards`](crate::groups::Shards) for a program outside the cluster. Cheap to clone.
pub struct ClientShards<T> {
    kind: ClientKind<T>,
    count: u32,
    /// The shards that were opened, by number. No shard is ever deleted, so the entries stay valid.
    known: Arc<Mutex<BTreeMap<u32, Calls>>>,
}

impl<T> Clone for ClientShards<T> {
    fn clone(&self) -> Self {
        Self { kind: self.kind.clone(), count: self.count, known: self.known.clone() }
    }
}

impl<T> fmt::Debug for ClientShards<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shards = f.debug_struct("ClientShards");
        shards.field("kind", &self.kind).field("count", &self.count).finish_non_exhaustive()
    }
}

impl<T> ClientShards<T> {
    /// The shard of this key. It is the same one as on the nodes.
    ///
    /// # Errors
    /// As [`ClientShards::shard`].
    pub async fn of(&self, key: impl AsRef<[u8]>) -> Result<ClientGroup<T>> {
        self.shard(names::shard_of(key.as_ref(), self.count)).await
    }

    /// The shard with this number, which counts from 0. It is created when it is first opened.
    ///
    /// # Errors
    /// As [`ClientKind::open`]; `Invalid` if there is no such shard, or the kind has another number
    /// of shards.
    pub async fn shard(&self, number: u32) -> Result<ClientGroup<T>> {
        if let Some(known) = lock(&self.known).get(&number) {
            return Ok(ClientGroup::new(known.clone()));
        }
        let shard = wire::Shard { number, count: self.count };
        let found = self.kind.kind.find(Find::Shard(shard)).await?;
        Ok(ClientGroup::new(lock(&self.known).entry(number).or_insert(found).clone()))
    }
}

/// A [`Group`](crate::groups::Group) for a program outside the cluster. Cheap to clone.
///
/// After the group is deleted, every call fails with [`Error::NoSuchGroup`], even if the name is
/// used again. As for a `Group`, the exception is a handle from a node that had not heard of the
/// deletion: its first call repeats the `open`.
pub struct ClientGroup<T> {
    client: Client<T>,
}

impl<T> Clone for ClientGroup<T> {
    fn clone(&self) -> Self {
        Self { client: self.client.clone() }
    }
}

impl<T> fmt::Debug for ClientGroup<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientGroup").field("name", &self.name()).field("id", &self.id()).finish()
    }
}

impl<T> ClientGroup<T> {
    fn new(calls: Calls) -> Self {
        Self { client: Client { calls, types: PhantomData } }
    }

    /// The name of the group.
    pub fn name(&self) -> &str {
        self.client.calls.group.as_ref().map_or("", |group| &group.name)
    }

    /// The id of the group, which is never used again in this cluster.
    pub fn id(&self) -> u64 {
        self.client.calls.current().group_id().unwrap_or(0)
    }

    /// As [`Group::cursor`](crate::groups::Group::cursor).
    pub fn cursor(&self, index: Index) -> Cursor {
        self.client.calls.cursor(index)
    }

    /// As [`Client::events`].
    pub fn events<E: DeserializeOwned + 'static>(
        &self,
        after: impl Into<Cursor>,
    ) -> BoxStream<'static, Result<(E, Cursor), ChangesError>> {
        self.client.calls.events(after.into())
    }

    /// The same handle with another timeout than that of the client.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { client: self.client.with_timeout(timeout) }
    }
}

impl<M: Queryable> ClientGroup<M> {
    /// Replicates a command exactly once, as [`Client::propose`] does.
    ///
    /// # Errors
    /// As [`Client::propose`]; `NoSuchGroup`.
    pub async fn propose(&self, command: M::Command) -> Result<M::Reply> {
        self.client.propose(command).await
    }

    /// As [`Client::propose_once`]. Each group remembers its own keys.
    ///
    /// # Errors
    /// As [`Client::propose_once`]; `NoSuchGroup`.
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: M::Command,
    ) -> Result<M::Reply> {
        self.client.propose_once(key, command).await
    }

    /// As [`Client::propose_indexed`]. Each group has its own log indices.
    ///
    /// # Errors
    /// As `propose`.
    pub async fn propose_indexed(&self, command: M::Command) -> Result<(M::Reply, Index)> {
        self.client.propose_indexed(command).await
    }

    /// As [`Client::propose_many`].
    pub async fn propose_many(
        &self,
        commands: impl IntoIterator<Item = M::Command>,
    ) -> Vec<Result<M::Reply>> {
        self.client.propose_many(commands).await
    }

    /// Answers a query linearizably: it sees every write that was acknowledged before the call.
    ///
    /// # Errors
    /// As [`Client::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: M::Query) -> Result<M::Answer> {
        self.client.query(query).await
    }

    /// As [`Client::query_with`].
    ///
    /// # Errors
    /// As `query`.
    pub async fn query_with(
        &self,
        query: M::Query,
        consistency: Consistency,
    ) -> Result<(M::Answer, Index)> {
        self.client.query_with(query, consistency).await
    }

    /// As [`Client::changes`].
    #[doc(alias = "watch", alias = "subscribe")]
    pub fn changes<P: Into<Cursor>>(
        &self,
        after: P,
    ) -> impl Stream<Item = Result<Change<M>, ChangesError>> + Send + Unpin + use<M, P> {
        self.client.changes(after)
    }
}

impl<M: Queryable<Command: Send, Reply: Send>> TypedHandle for ClientGroup<M> {
    own_methods!();

    fn cursor(&self, index: Index) -> Cursor {
        Self::cursor(self, index)
    }
}

impl<M: Queryable<Command: Send, Reply: Send>> Locator for ClientKind<M> {
    type Handle = ClientGroup<M>;

    async fn open(&self, name: &str) -> Result<ClientGroup<M>> {
        Self::open(self, name).await
    }

    async fn get(&self, name: &str) -> Result<Option<ClientGroup<M>>> {
        Self::get(self, name).await
    }
}

impl<M: Queryable<Command: Send, Reply: Send>> Locator for ClientShards<M> {
    type Handle = ClientGroup<M>;

    async fn open(&self, name: &str) -> Result<ClientGroup<M>> {
        self.of(name).await
    }
}

impl ClientGroup<Raw> {
    /// Replicates a command exactly once, and returns the reply of `Store::apply`.
    ///
    /// # Errors
    /// As [`Client::propose`]; `NoSuchGroup`; `Invalid` if the Store is durable by itself and
    /// [remembers no answers](crate::Store::remembers_answers).
    pub async fn propose(&self, command: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        Ok(self.propose_indexed(command).await?.data)
    }

    /// As `propose`, with your own key: see [`Client::propose_once`].
    ///
    /// # Errors
    /// As `propose`. An earlier call with the key may have applied the command anyway.
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: impl Into<Vec<u8>>,
    ) -> Result<Vec<u8>> {
        let key = Key::given(key.as_ref());
        Ok(self.client.calls.propose(&key, &Encoded::plain(command)).await?.data)
    }

    /// As `propose`, and also returns an index at which a query sees the command.
    ///
    /// # Errors
    /// As `propose`.
    pub async fn propose_indexed(&self, command: impl Into<Vec<u8>>) -> Result<Answer> {
        self.client.calls.propose(&Key::generated(&new_key()?), &Encoded::plain(command)).await
    }

    /// As [`Client::propose_many`], but each command takes a round trip.
    pub async fn propose_many(
        &self,
        commands: impl IntoIterator<Item = impl Into<Vec<u8>>>,
    ) -> Vec<Result<Vec<u8>>> {
        let commands = commands.into_iter().map(Encoded::plain).collect();
        self.client.calls.propose_many(commands).await
    }

    /// Returns the answer of `Store::query`, linearizably.
    ///
    /// # Errors
    /// As [`Client::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        Ok(self.query_with(query, Consistency::Linearizable).await?.data)
    }

    /// Returns the answer of `Store::query` with this consistency, and its index.
    ///
    /// # Errors
    /// As `query`.
    pub async fn query_with(
        &self,
        query: impl Into<Vec<u8>>,
        consistency: Consistency,
    ) -> Result<Answer> {
        self.client.calls.query(query.into().into(), consistency).await
    }

    /// The commands that the group applies after a position: see [`Client::changes`].
    pub fn changes<P: Into<Cursor>>(
        &self,
        after: P,
    ) -> impl Stream<Item = Result<feed::Change, ChangesError>> + Send + Unpin + use<P> {
        self.client.calls.records(after.into()).map_ok(|record| record.change)
    }
}

/// The calls of a kind, which are compiled once for all types.
#[derive(Clone)]
struct KindCalls {
    calls: Calls,
    name: Arc<str>,
}

impl KindCalls {
    async fn find(&self, find: Find) -> Result<Calls> {
        self.calls.find(&self.name, find, None).await
    }

    async fn list(&self) -> Result<Vec<String>> {
        let send = |Attempt { node, timeout_ms, .. }| async move {
            let kind = self.name.to_string();
            let cluster_id = node.cluster_id.clone();
            let request = wire::ListGroupsRequest { kind, cluster_id, timeout_ms };
            node.service().list_groups(request).await.map_err(|status| node.failure(&status))
        };
        Ok(self.calls.call(Effect::Reads, send).await?.into_inner().names)
    }

    async fn delete(&self, name: &str) -> Result<()> {
        let began = Instant::now();
        // The id is looked up once, so that no retry deletes a newer group of the same name.
        let group = &self.find(Find::ToDelete(name.to_owned())).await?;
        let send = |attempt: Attempt| async move {
            let request = group.group_request(&attempt);
            let node = attempt.node;
            node.service().delete_group(request).await.map_err(|status| node.failure(&status))
        };
        group.rest(began).call(Effect::Writes, send).await.map(drop)
    }
}
