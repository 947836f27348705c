//! Clients outside the cluster, and the gRPC service that nodes offer them (R39).
//!
//! The service only calls the `Mailbox` of its node, from a thread and a listener of its own.

mod batcher;
mod changes;
mod error_pages;
mod failure;
#[cfg(feature = "groups")]
pub(crate) mod groups;
mod metadata;
mod nodes;
mod permits;
mod retries;
mod serve;

use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use prost::Message;
use tokio::time::{Instant, timeout};

use crate::base::client_wire as wire;
use crate::base::lock::lock;
use crate::config::{LONGEST_TIMEOUT, Tls};
use crate::error::{Error, Result};
use crate::mailbox::{Answer, Consistency};
use crate::state::typed::calls::own_methods;
use crate::state::typed::changes::{decoded, foreign};
use crate::state::typed::remote::{self, Encoded, Replies};
use crate::state::typed::{
    Change, Codec, Locator, MessagePack, Queryable, Replicated, TypedHandle,
};
use crate::store::cursor::Cursor;
use crate::store::feed::{ChangesError, batch};
use crate::store::idempotency::GENERATED_KEY;
use crate::transport::grpc::outside::{self, Dialer};
use crate::types::{Index, NodeId};
use changes::Follower;
use failure::Failure;
use nodes::{Node, Nodes};
use retries::{Attempt, Effect};
pub use serve::{ClientCall, ClientOperation, ServeOptions};

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// A command for one of many groups first asks for the index of that group, unless the handle has
/// learned one within this time. With an older one, the group may have forgotten keys since, and
/// would refuse a retry (R39).
const MAX_INDEX_AGE: Duration = Duration::from_secs(1);

/// Calls a cluster from a program that is not a member. The nodes must call
/// [`Handle::serve_clients`](crate::typed::Handle::serve_clients). See `docs/clients.md`.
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
        let calls = Calls { nodes, last_index: Arc::default(), ..self.calls.clone() };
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
    /// idempotency key.
    ///
    /// # Errors
    /// [`Error::outcome`] covers all attempts of this call. `Invalid`, `TooLarge`, `Rejected` and
    /// `ReplyLost` come at once. So does `Unknown` if the cluster may have forgotten the key between
    /// two attempts. Every other error comes at the timeout.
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
        let command = remote::encode_command::<M, C>(command)?;
        let answer = self.calls.propose(&random_key()?, command).await?;
        Ok((remote::decode_reply::<M, C>(&answer.data)?, answer.index))
    }

    /// Replicates many commands in order, each exactly once and with an outcome of its own. Each
    /// takes a round trip, and the timeout holds for all together. After an unknown outcome, the
    /// rest fail with `Dropped`.
    pub async fn propose_many(
        &self,
        commands: impl IntoIterator<Item = M::Command>,
    ) -> Vec<Result<M::Reply>> {
        remote::propose_many::<M, C, _>(commands, |all| self.calls.propose_many(all)).await
    }

    /// Like [`Client::propose`], with your own key of 1 to 1024 bytes, so that you can repeat the
    /// call after an error or a restart. The cluster remembers a key for 24 hours, unless 500,000
    /// newer keys evict it. A later call with a forgotten key applies the command again.
    ///
    /// # Errors
    /// As [`Client::propose`]. An earlier call with the key may have applied the command anyway.
    #[doc(alias = "idempotency")]
    pub async fn propose_once(
        &self,
        key: impl AsRef<[u8]>,
        command: M::Command,
    ) -> Result<M::Reply> {
        let command = remote::encode_command::<M, C>(command)?;
        remote::decode_reply::<M, C>(&self.calls.propose(key.as_ref(), command).await?.data)
    }

    /// The highest log index of a reply or an answer to this client or its clones. A query with
    /// `Consistency::AtLeast(client.last_index())` sees their writes, and nothing older than what
    /// they have read.
    pub fn last_index(&self) -> Index {
        self.calls.last_index.load(Ordering::Acquire)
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
        let query = remote::encode_value::<_, C>("query", query)?;
        let response = self.calls.query(query.into(), consistency).await?;
        Ok((remote::decode_value::<_, C>("answer", &response.data)?, response.index))
    }
}

impl<M: Queryable<Command: Send, Reply: Send>, C: Codec> TypedHandle for Client<M, C> {
    own_methods!();
}

impl<M: Queryable<Command: Send, Reply: Send>, C: Codec> Locator for Client<M, C> {
    type Handle = Self;

    async fn open(&self, _: &str) -> Result<Self> {
        Ok(self.clone())
    }
}

/// The calls of a [`Client`] in bytes, which are compiled once for all types.
#[derive(Clone, Debug)]
struct Calls {
    nodes: Arc<Nodes>,
    timeout: Duration,
    /// The group that commands and queries go to, if the nodes run many.
    group: Option<Arc<wire::Group>>,
    /// An index of that group, or of the only one.
    last_index: Arc<AtomicU64>,
    learned: Arc<Learned>,
}

#[derive(Debug, Default)]
struct Learned {
    /// When the last response with an index of the group arrived.
    at: Mutex<Option<Instant>>,
    /// Held by the command that asks for one.
    turn: tokio::sync::Mutex<()>,
}

impl Calls {
    fn new(addrs: Vec<String>, tls: Option<Tls>) -> Result<Self> {
        let invalid = |reason| Error::Config { field: "addrs", reason };
        if addrs.is_empty() {
            return Err(invalid("a client needs the address of at least one node".to_owned()));
        }
        let seeds: Result<_, _> = addrs.iter().map(|addr| outside::normalize(addr)).collect();
        let nodes = Arc::new(Nodes::new(seeds.map_err(invalid)?, Dialer::new(tls)?));
        let (group, last_index, learned) = Default::default();
        Ok(Self { nodes, timeout: DEFAULT_TIMEOUT, group, last_index, learned })
    }

    fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(LONGEST_TIMEOUT), ..self.clone() }
    }

    fn group(&self) -> Option<wire::Group> {
        self.group.as_deref().cloned()
    }

    /// The calls with what is left of a timeout that began then.
    fn rest(&self, began: Instant) -> Self {
        self.with_timeout(self.timeout.saturating_sub(began.elapsed()))
    }

    fn group_request(&self, attempt: &Attempt) -> wire::GroupRequest {
        let (cluster_id, timeout_ms) = (attempt.node.cluster_id.clone(), attempt.timeout_ms);
        wire::GroupRequest { group: self.group(), cluster_id, timeout_ms }
    }

    fn records(&self, after: Cursor) -> batch::Records {
        batch::follow(Follower::new(self.nodes.clone(), self.timeout, self.group()), after)
    }

    async fn propose_many(&self, commands: Vec<Encoded>) -> Replies {
        let (began, mut replies, mut in_doubt) = (Instant::now(), Vec::new(), false);
        for command in commands {
            let reply = match self.rest(began) {
                // That command may still be applied, and must not follow a later one.
                _ if in_doubt => Err(Error::Dropped),
                rest if rest.timeout.is_zero() => Err(Error::Timeout),
                rest => async { Ok(rest.propose(&random_key()?, command).await?.data) }.await,
            };
            in_doubt |= reply.as_ref().is_err_and(Error::outcome_unknown);
            replies.push(reply);
        }
        replies
    }

    async fn propose(&self, key: &[u8], command: Encoded) -> Result<Answer> {
        let (began, key) = (Instant::now(), Bytes::copy_from_slice(key));
        let is_current = || lock(&self.learned.at).is_some_and(|at| at.elapsed() <= MAX_INDEX_AGE);
        if self.group.is_none() || is_current() {
            return self.send_command(key, command).await;
        }
        // Concurrent commands share one request, unless that takes long.
        let turn = timeout(MAX_INDEX_AGE.min(self.timeout / 3), self.learned.turn.lock()).await;
        let send = |attempt: Attempt| async move {
            let (request, node) = (self.group_request(&attempt), attempt.node);
            node.service().read_index(request).await.map_err(|status| node.failure(&status))
        };
        if !is_current() {
            // Boxed, so that it does not enlarge the future of every command.
            self.learn(
                Box::pin(self.rest(began).call(Effect::Reads, send)).await?.into_inner().index,
            );
        }
        drop(turn);
        self.rest(began).send_command(key, command).await
    }

    async fn send_command(&self, key: Bytes, command: Encoded) -> Result<Answer> {
        let send = |Attempt { node, timeout_ms, since }| {
            let request = wire::ProposeRequest {
                // A node that takes no batches does not know packed lists either.
                command: if node.batcher.is_supported() {
                    command.bytes.clone()
                } else {
                    command.unpacked()
                },
                key: key.clone(),
                // 0 would turn the check off.
                since: since.max(1),
                required_version: command.program,
                cluster_id: String::new(),
                timeout_ms,
                group: self.group(),
            };
            async move {
                check_size(&node, &request)?;
                node.batcher.propose(request).await.map_err(|status| node.failure(&status))
            }
        };
        let response = self.call(Effect::Writes, send).await?;
        self.learn(response.index);
        Ok(Answer { data: response.reply.into(), index: response.index })
    }

    async fn query(&self, query: Bytes, consistency: Consistency) -> Result<Answer> {
        let at_least = match consistency {
            Consistency::Linearizable => None,
            Consistency::AtLeast(index) => Some(index),
            Consistency::Stale => Some(0),
        };
        let send = |Attempt { node, timeout_ms, .. }| {
            let (query, cluster_id, group) = (query.clone(), node.cluster_id.clone(), self.group());
            let request = wire::QueryRequest { query, at_least, cluster_id, timeout_ms, group };
            async move {
                check_size(&node, &request)?;
                node.service().query(request).await.map_err(|status| node.failure(&status))
            }
        };
        let response = self.call(Effect::Queries, send).await?.into_inner();
        match consistency {
            Consistency::Linearizable => self.learn(response.index),
            Consistency::AtLeast(_) | Consistency::Stale => self.saw(response.index),
        }
        Ok(Answer { data: response.answer.into(), index: response.index })
    }

    async fn members(&self) -> Result<Vec<(NodeId, String)>> {
        let nodes = &self.nodes;
        let send = |attempt: Attempt| async move { Ok(nodes.refresh(&attempt.node).await?) };
        self.call(Effect::Reads, send).await?;
        let known = nodes.members().into_iter().filter(|member| !member.addr.is_empty());
        Ok(known.map(|member| (member.id, member.addr)).collect())
    }

    async fn call<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        effect: Effect,
        send: impl Fn(Attempt) -> F,
    ) -> Result<T> {
        let result = retries::call(self, effect, send).await;
        if let Err(Failure::Applied(_, index)) = &result {
            self.saw(*index);
        }
        Ok(result?)
    }

    /// Notes an index that was current a moment ago.
    fn learn(&self, index: Index) {
        self.saw(index);
        if self.group.is_some() {
            *lock(&self.learned.at) = Some(Instant::now());
        }
    }

    fn saw(&self, index: Index) {
        self.last_index.fetch_max(index, Ordering::AcqRel);
        self.saw_committed(index);
    }

    /// An index that is committed. Those that the nodes describe are the catalogue's, if they run
    /// many groups, and say nothing about any other group.
    fn committed(&self) -> Index {
        match self.group {
            Some(_) => self.last_index.load(Ordering::Acquire),
            None => self.nodes.index(),
        }
    }

    fn saw_committed(&self, index: Index) {
        match self.group {
            Some(_) => _ = self.last_index.fetch_max(index, Ordering::AcqRel),
            None => self.nodes.saw_index(index),
        }
    }
}

fn random_key() -> Result<[u8; 16]> {
    let mut key = [0; 16];
    let failed = |e| Error::NotReady { reason: format!("random generator: {e}") };
    getrandom::fill(&mut key).map_err(failed)?;
    key[..GENERATED_KEY.len()].copy_from_slice(&GENERATED_KEY);
    Ok(key)
}

fn check_size(node: &Node, request: &impl Message) -> Result<()> {
    let (size, limit) = (request.encoded_len() as u64, node.max_message_size);
    if size > limit {
        return Err(Error::Invalid(format!(
            "a request of {size} bytes is over the limit of {limit} bytes at {}; split it, or \
             raise ServeOptions::max_message_size on every node",
            node.addr()
        )));
    }
    Ok(())
}

#[cfg(test)]
mod released;
