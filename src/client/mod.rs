//! Clients outside the cluster, and the gRPC service that nodes offer them (R39).
//!
//! A client reaches the cluster over a network that may lose any response, so it must be able to
//! repeat a command. Each command therefore carries an idempotency key (`key`), by which the
//! replicas recognise a repeat. It also carries `since` (`indices`), a log index from before its
//! first attempt, by which the replicas can tell whether they may have forgotten the key.
//!
//! A [`Client`] encodes its values, and passes the bytes to `Calls` (`calls`, or `chain` for
//! `propose_many`). `retries` makes the *attempts* of a call: each takes a permit (`permits`) and a
//! connection (`nodes`), and may travel in a batch (`batcher`). `supervision` abandons an attempt
//! whose node fails.
//!
//! The service (`serve`) only calls the `Mailbox` of its node, from a thread and a listener of its
//! own.

mod batcher;
mod calls;
mod chain;
mod changes;
mod deadline;
mod error_pages;
mod failure;
#[cfg(feature = "groups")]
pub(crate) mod groups;
mod indices;
mod key;
mod lookup;
mod metadata;
mod nodes;
mod permits;
mod retries;
mod serve;
mod supervision;

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use futures::stream::BoxStream;
use serde::de::DeserializeOwned;

use crate::base::client_wire as wire;
use crate::config::Tls;
use crate::error::Result;
use crate::mailbox::Consistency;
use crate::state::typed::calls::own_methods;
use crate::state::typed::changes::{decoded, foreign};
use crate::state::typed::remote;
use crate::state::typed::{
    Change, Codec, Locator, MessagePack, Queryable, Replicated, TypedHandle,
};
use crate::store::cursor::Cursor;
use crate::store::feed::{ChangesError, batch};
use crate::store::idempotency::generated::new_key;
use crate::transport::grpc::require_sockets;
use crate::types::{Index, NodeId};
use changes::Items;
use indices::KnownIndex;
use key::Key;
use lookup::Lookup;
use nodes::Nodes;
pub use serve::{ClientCall, ClientOperation, ServeOptions};

/// Calls a cluster from a program that is not a member. The nodes must call
/// [`Handle::serve_clients`](crate::typed::Handle::serve_clients). See [`manual::clients`](crate::manual::clients).
/// For nodes with many groups, use a `Client<Groups>`, and its method `kind`.
///
/// It finds the members, follows their changes, and retries on another node until the timeout of a
/// call has passed. Clones are cheap, and share their connections. Calls need a tokio runtime.
///
/// ```no_run
/// # use raftline::{Client, Queries, Result};
/// # async fn add<Counter>() -> Result<()>
/// # where Counter: Queries<Command = u64, Reply = u64, Query = (), Answer = u64> {
/// let counter = Client::<Counter>::new(["counter.example:6000"], None)?;
/// let total = counter.propose(5).await?;
/// assert!(counter.query(()).await? >= total);
/// # Ok(())
/// # }
/// ```
pub struct Client<M, C = MessagePack> {
    calls: Calls,
    types: PhantomData<fn() -> (M, C)>,
}

impl<M, C> Clone for Client<M, C> {
    fn clone(&self) -> Self {
        Self { calls: self.calls.clone(), types: PhantomData }
    }
}

impl<M, C> fmt::Debug for Client<M, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("timeout", &self.calls.timeout).finish_non_exhaustive()
    }
}

impl<M, C> Client<M, C> {
    /// Creates a client, which connects at its first call. An address is the `host:port` at which a
    /// node serves clients, a name with an address record for each node, or `srv:name`. One that
    /// works is enough.
    ///
    /// `tls` has the certificate and key of the client, and as `ca` the CA of the nodes. The files
    /// are read again for each connection.
    ///
    /// # Errors
    /// `Config` if there is no address, an address is malformed, or a file cannot be used.
    pub fn new<A: Into<String>>(
        addrs: impl IntoIterator<Item = A>,
        tls: Option<Tls>,
    ) -> Result<Self> {
        require_sockets("a Client")?;
        let calls = Calls::new(addrs.into_iter().map(Into::into).collect(), tls)?;
        Ok(Self { calls, types: PhantomData })
    }

    /// The same client with another timeout for each call, including its retries. Default: 30 s.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { calls: self.calls.with_timeout(timeout), types: PhantomData }
    }

    /// A new client that calls only the cluster with this
    /// [`Status::cluster_id`](crate::Status::cluster_id). Without it, a client stays with the
    /// cluster of the first node that answers.
    #[must_use]
    pub fn for_cluster(&self, id: impl Into<String>) -> Self {
        let nodes = Arc::new(self.calls.nodes.for_cluster(id.into()));
        let calls = Calls { nodes, index: Arc::default(), ..self.calls.clone() };
        Self { calls, types: PhantomData }
    }

    /// The members whose address for clients is known, with that address, as one node lists them.
    ///
    /// # Errors
    /// `Unreachable` or `WrongCluster`, at the timeout.
    pub async fn members(&self) -> Result<Vec<(NodeId, String)>> {
        self.calls.members().await
    }
}

impl<M: Replicated, C: Codec> Client<M, C> {
    /// Replicates a command exactly once, and returns its reply. All attempts carry the same random
    /// idempotency key. It lasts 15 minutes, or 24 hours if the timeout is above 10 minutes.
    ///
    /// # Errors
    /// [`Error::outcome`](crate::Error::outcome) covers all attempts of this call.
    /// `Invalid`, `TooLarge`, `Rejected` and `ReplyLost` come at once. So does `Unknown` if the
    /// cluster may have forgotten the key between two attempts. Every other error comes at the
    /// timeout.
    ///
    /// # Cancel safety
    /// Dropping the future abandons the reply; the command may still be applied.
    pub async fn propose(&self, command: M::Command) -> Result<M::Reply> {
        Ok(self.propose_indexed(command).await?.0)
    }

    /// Like [`Client::propose`], and also returns an index at which a query sees the command.
    ///
    /// # Errors
    /// As [`Client::propose`].
    pub async fn propose_indexed(&self, command: M::Command) -> Result<(M::Reply, Index)> {
        let command = remote::encode_command::<M, C>(command, true)?;
        let answer = self.calls.propose(&Key::generated(&new_key()?), &command).await?;
        Ok((remote::decode_reply::<M, C>(&answer.data)?, answer.index))
    }

    /// Replicates many commands in order, each exactly once and with an outcome of its own. Up to
    /// 256 commands and 1 MiB share a round trip.
    ///
    /// The timeout holds for all together. After an unknown outcome, those of the commands that were
    /// sent with it may be unknown too, and the rest fail with `Dropped`. The order still holds.
    pub async fn propose_many(
        &self,
        commands: impl IntoIterator<Item = M::Command>,
    ) -> Vec<Result<M::Reply>> {
        remote::propose_many::<M, C, _>(commands, true, |all| self.calls.propose_many(all)).await
    }

    /// Like [`Client::propose`], with your own key of 1 to 1024 bytes, so that you can repeat the
    /// call after an error or a restart. The cluster remembers a key until 500,000 newer keys evict
    /// it, and for at most 24 hours. A later call with a forgotten key applies the command again.
    ///
    /// # Errors
    /// As [`Client::propose`]. An earlier call with the key may have applied the command anyway.
    #[doc(alias = "idempotency")]
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: M::Command,
    ) -> Result<M::Reply> {
        let command = remote::encode_command::<M, C>(command, true)?;
        let answer = self.calls.propose(&Key::given(key.as_ref()), &command).await?;
        remote::decode_reply::<M, C>(&answer.data)
    }

    /// The highest log index of a reply or an answer to this client or its clones. A query with
    /// `Consistency::AtLeast(client.last_index())` sees their writes, and nothing older than what
    /// they have read.
    pub fn last_index(&self) -> Index {
        self.calls.index.last()
    }

    /// The position after the entry with this index, which a call of this client or of a clone has
    /// just returned. Store this and not the index: see [`Mailbox::cursor`](crate::Mailbox::cursor).
    pub fn cursor(&self, index: Index) -> Cursor {
        self.calls.cursor(index)
    }

    /// Returns what the cluster applies after a position: each change once and in order, whichever
    /// nodes fail. `after` is the [`Change::position`] of the last change that you have handled, or
    /// the index that [`Client::query_with`] has returned. The stream ends only after an error.
    #[doc(alias = "watch", alias = "subscribe")]
    pub fn changes<P: Into<Cursor>>(
        &self,
        after: P,
    ) -> impl Stream<Item = Result<Change<M>, ChangesError>> + Send + Unpin + use<M, C, P> {
        decoded::<M, C, _, _>(self.calls.records(after.into()), foreign)
    }

    /// As [`Client::changes`], but returns the events that [`ServeOptions::map_changes`] makes for
    /// this client, each with the position after it. `E` must decode what that callback returns.
    /// See [`manual::watching`](crate::manual::watching#events-for-each-watcher).
    pub fn events<E: DeserializeOwned + 'static>(
        &self,
        after: impl Into<Cursor>,
    ) -> BoxStream<'static, Result<(E, Cursor), ChangesError>> {
        self.calls.events(after.into())
    }
}

impl<M: Queryable, C: Codec> Client<M, C> {
    /// Answers a query linearizably: it sees every write that was acknowledged before the call.
    ///
    /// # Errors
    /// `Invalid`, `TooLarge` and `Rejected` come at once, every other error at the timeout.
    pub async fn query(&self, query: M::Query) -> Result<M::Answer> {
        Ok(self.query_with(query, Consistency::Linearizable).await?.0)
    }

    /// Answers a query with this consistency. Also returns the log index of the state that the
    /// answer shows, at which [`Client::changes`] can begin.
    ///
    /// # Errors
    /// As [`Client::query`].
    pub async fn query_with(
        &self,
        query: M::Query,
        consistency: Consistency,
    ) -> Result<(M::Answer, Index)> {
        let query = remote::encode_query::<_, C>(query)?;
        let response = self.calls.query(query.into(), consistency).await?;
        Ok((remote::decode_answer::<_, C>(&response.data)?, response.index))
    }
}

impl<M: Queryable<Command: Send, Reply: Send>, C: Codec> TypedHandle for Client<M, C> {
    own_methods!();

    fn cursor(&self, index: Index) -> Cursor {
        Self::cursor(self, index)
    }
}

impl<M: Queryable<Command: Send, Reply: Send>, C: Codec> Locator for Client<M, C> {
    type Handle = Self;

    async fn open(&self, _: &str) -> Result<Self> {
        Ok(self.clone())
    }
}

/// The calls of a [`Client`] in bytes, which are compiled once for all types. The modules `calls`,
/// `chain` and `lookup` implement its methods.
#[derive(Clone, Debug)]
struct Calls {
    /// The connections and the known members, which all clones and groups of a client share.
    nodes: Arc<Nodes>,
    /// The time for one call, including its retries.
    timeout: Duration,
    /// The group that commands and queries go to, if the nodes run many.
    group: Option<Arc<wire::Group>>,
    /// Set if a node has found `group` in its own catalogue, which may be stale. The handle may
    /// then switch once to a newer group of the same name: see [`Calls::current`].
    lookup: Option<Arc<Lookup>>,
    /// The highest known log index of `group`. Without a group, it is the highest index of a reply
    /// or an answer, and `Nodes::index` supplies the `since` of commands.
    index: Arc<KnownIndex>,
}

impl Calls {
    /// Streams the events after this position, from one node after the other.
    fn events<E: DeserializeOwned + 'static>(
        &self,
        after: Cursor,
    ) -> BoxStream<'static, Result<(E, Cursor), ChangesError>> {
        let decode =
            |event: wire::Event| Ok((remote::decode_event(&event.value)?, event.position.parse()?));
        let follower = self.follower(Items::Events);
        Box::pin(batch::follow_items(follower, after, |batch| batch.events, decode))
    }
}

#[cfg(test)]
mod released;
