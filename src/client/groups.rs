//! The client of a cluster with many groups. All its handles share one connection.
//!
//! Invariants (R39):
//! - A handle names its group by id, so no retry reaches a later group with the same name.
//! - The `since` of a command is a recent index of its own group.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::retries::{Attempt, Effect};
use super::wire::{self, find_group_request::Find};
use super::{Calls, Client, check_size, random_key};
use crate::base::lock::lock;
use crate::error::{Error, Result};
use crate::groups::{Groups, Raw, names};
use crate::mailbox::Consistency;
use crate::state::typed::remote::{self, Encoded};
use crate::state::typed::{MessagePack, Queryable};

/// A command first asks for the index of its group, unless the handle has learned one within this
/// time. With an older one, the group may have forgotten keys since, and would refuse a retry.
const MAX_INDEX_AGE: Duration = Duration::from_secs(1);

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
    /// As [`Kind::open`](crate::groups::Kind::open). It takes one request, so keep the handle of a
    /// group that you call often.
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
    /// No shard is ever deleted, so they stay valid.
    known: Arc<Mutex<BTreeMap<u32, GroupCalls>>>,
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
/// used again.
pub struct ClientGroup<T> {
    group: GroupCalls,
    state: PhantomData<fn() -> T>,
}

impl<T> Clone for ClientGroup<T> {
    fn clone(&self) -> Self {
        Self::new(self.group.clone())
    }
}

impl<T> fmt::Debug for ClientGroup<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientGroup").field("name", &self.name()).field("id", &self.id()).finish()
    }
}

impl<T> ClientGroup<T> {
    fn new(group: GroupCalls) -> Self {
        Self { group, state: PhantomData }
    }

    /// The name of the group.
    pub fn name(&self) -> &str {
        self.group.calls.group.as_ref().map_or("", |group| &group.name)
    }

    /// The id of the group, which is never used again in this cluster.
    pub fn id(&self) -> u64 {
        self.group.calls.group.as_ref().map_or(0, |group| group.id)
    }

    /// The same handle with another timeout than that of the client.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        let (calls, learned) = (self.group.calls.with_timeout(timeout), self.group.learned.clone());
        Self::new(GroupCalls { calls, learned })
    }
}

impl<M: Queryable> ClientGroup<M> {
    /// Replicates a command exactly once, as [`Client::propose`] does.
    ///
    /// # Errors
    /// As [`Client::propose`]; `NoSuchGroup`.
    pub async fn propose(&self, command: M::Command) -> Result<M::Reply> {
        self.propose_once(random_key()?, command).await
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
        let command = remote::encode_command::<M, MessagePack>(command)?;
        remote::decode_reply::<M, MessagePack>(&self.group.propose(key.as_ref(), command).await?)
    }

    /// Answers a query linearizably: it sees every write that was acknowledged before the call.
    ///
    /// # Errors
    /// As [`Client::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: M::Query) -> Result<M::Answer> {
        let query = remote::encode_value::<_, MessagePack>("query", query)?;
        remote::decode_value::<_, MessagePack>("answer", &self.group.query(query).await?)
    }
}

impl ClientGroup<Raw> {
    /// Replicates a command exactly once, and returns the reply of `Store::apply`.
    ///
    /// # Errors
    /// As [`Client::propose`]; `NoSuchGroup`; `Invalid` if the Store is durable by itself and
    /// [remembers no answers](crate::Store::remembers_answers).
    pub async fn propose(&self, command: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        self.propose_once(random_key()?, command).await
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
        let command = Encoded { bytes: command.into(), protocol: 0, program: 0 };
        Ok(self.group.propose(key.as_ref(), command).await?.into())
    }

    /// Returns the answer of `Store::query`, linearizably.
    ///
    /// # Errors
    /// As [`Client::query`]; `NoSuchGroup`.
    pub async fn query(&self, query: impl Into<Vec<u8>>) -> Result<Vec<u8>> {
        Ok(self.group.query(query.into()).await?.into())
    }
}

/// The calls of a kind, which are compiled once for all types.
#[derive(Clone)]
struct KindCalls {
    calls: Calls,
    name: Arc<str>,
}

impl KindCalls {
    async fn find(&self, find: Find) -> Result<GroupCalls> {
        let effect = match find {
            Find::Open(_) | Find::Shard(_) => Effect::Writes,
            Find::Get(_) | Find::ToDelete(_) => Effect::Reads,
        };
        let send = |Attempt { node, timeout_ms, .. }| {
            let (kind, cluster_id) = (self.name.to_string(), node.cluster_id.clone());
            let find = Some(find.clone());
            let request = wire::FindGroupRequest { kind, find, cluster_id, timeout_ms };
            async move {
                check_size(&node, &request)?;
                node.service().find_group(request).await.map_err(|status| node.failure(&status))
            }
        };
        let group = Some(Arc::new(self.calls.call(effect, send).await?.into_inner()));
        let calls = Calls { group, last_index: Arc::default(), ..self.calls.clone() };
        Ok(GroupCalls { calls, learned: Arc::default() })
    }

    async fn list(&self) -> Result<Vec<String>> {
        let send = |Attempt { node, timeout_ms, .. }| async move {
            let (kind, cluster_id) = (self.name.to_string(), node.cluster_id.clone());
            let request = wire::ListGroupsRequest { kind, cluster_id, timeout_ms };
            node.service().list_groups(request).await.map_err(|status| node.failure(&status))
        };
        Ok(self.calls.call(Effect::Reads, send).await?.into_inner().names)
    }

    async fn delete(&self, name: &str) -> Result<()> {
        let began = Instant::now();
        let group = &self.find(Find::ToDelete(name.to_owned())).await?;
        let send = |attempt: Attempt| async move {
            let (request, node) = (group.request(&attempt), attempt.node);
            node.service().delete_group(request).await.map_err(|status| node.failure(&status))
        };
        group.rest(began).call(Effect::Writes, send).await.map(drop)
    }
}

/// The calls of a group, which are compiled once for all types.
#[derive(Clone)]
struct GroupCalls {
    calls: Calls,
    /// When the last response with an index of the group arrived.
    learned: Arc<Mutex<Option<Instant>>>,
}

impl GroupCalls {
    async fn propose(&self, key: &[u8], command: Encoded) -> Result<Bytes> {
        let began = Instant::now();
        if lock(&self.learned).is_none_or(|at| at.elapsed() > MAX_INDEX_AGE) {
            self.read_index().await?;
        }
        let reply = self.rest(began).propose(Bytes::copy_from_slice(key), command).await?;
        self.note_index();
        Ok(reply)
    }

    async fn query(&self, query: Vec<u8>) -> Result<Bytes> {
        let response = self.calls.query(query.into(), Consistency::Linearizable).await?;
        self.note_index();
        Ok(response.answer)
    }

    async fn read_index(&self) -> Result<()> {
        let send = |attempt: Attempt| async move {
            let (request, node) = (self.request(&attempt), attempt.node);
            node.service().read_index(request).await.map_err(|status| node.failure(&status))
        };
        self.calls.saw(self.calls.call(Effect::Reads, send).await?.into_inner().index);
        self.note_index();
        Ok(())
    }

    fn note_index(&self) {
        *lock(&self.learned) = Some(Instant::now());
    }

    fn request(&self, attempt: &Attempt) -> wire::GroupRequest {
        let (cluster_id, timeout_ms) = (attempt.node.cluster_id.clone(), attempt.timeout_ms);
        wire::GroupRequest { group: self.calls.group(), cluster_id, timeout_ms }
    }

    /// The calls with what is left of a timeout that began then.
    fn rest(&self, began: Instant) -> Calls {
        self.calls.with_timeout(self.calls.timeout.saturating_sub(began.elapsed()))
    }
}
