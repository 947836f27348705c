//! Clients outside the cluster, and the gRPC service that nodes offer them (R39).
//!
//! The service only calls the `Mailbox` of its node, from a thread and a listener of its own.

mod changes;
mod failure;
#[cfg(feature = "groups")]
pub(crate) mod groups;
mod nodes;
mod retries;
mod serve;

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, Stream};
use prost::Message;

use crate::base::client_wire as wire;
use crate::base::system;
use crate::config::{LONGEST_TIMEOUT, Tls};
use crate::error::{Error, Result};
use crate::mailbox::Consistency;
use crate::state::typed::remote::{self, Encoded};
use crate::state::typed::{Change, Codec, MessagePack, Queryable, Replicated};
use crate::store::cursor::Cursor;
use crate::transport::grpc::outside::{self, Dialer};
use crate::types::{Index, NodeId};
pub use changes::ChangesError;
use changes::Follower;
use failure::Failure;
use nodes::{Node, Nodes};
use retries::{Attempt, Effect};
pub use serve::ServeOptions;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Calls a cluster from a program that is not a member. The nodes must call
/// [`Handle::serve_clients`](crate::typed::Handle::serve_clients). See `docs/clients.md`.
/// For nodes with many groups, use a `Client<Groups>`, and its method `kind`.
///
/// It finds the members, follows their changes, and retries on another node until the timeout of a
/// call has passed. Clones are cheap, and share one connection. Calls need a tokio runtime.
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
        self.propose_once(random_key()?, command).await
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
        let reply = self.calls.propose(Bytes::copy_from_slice(key.as_ref()), command).await?;
        remote::decode_reply::<M, C>(&reply)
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
        let follower = Follower::new(self.calls.nodes.clone(), self.calls.timeout, after.into());
        Box::pin(stream::unfold(Some(follower), |follower| async move {
            let mut follower = follower?;
            let record = follower.next().await;
            let change = record.and_then(|record| {
                let undecodable = |e| Error::Invalid(format!("a change cannot be decoded: {e}"));
                Ok(Change::decode::<C>(record).map_err(undecodable)?)
            });
            let follower = change.is_ok().then_some(follower);
            Some((change, follower))
        }))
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
        Ok((remote::decode_value::<_, C>("answer", &response.answer)?, response.index))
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
}

impl Calls {
    fn new(addrs: Vec<String>, tls: Option<Tls>) -> Result<Self> {
        let invalid = |reason| Error::Config { field: "addrs", reason };
        if addrs.is_empty() {
            return Err(invalid("a client needs the address of at least one node".to_owned()));
        }
        let seeds: Result<_, _> = addrs.iter().map(|addr| outside::normalize(addr)).collect();
        let nodes = Arc::new(Nodes::new(seeds.map_err(invalid)?, Dialer::new(tls)?));
        Ok(Self { nodes, timeout: DEFAULT_TIMEOUT, group: None, last_index: Arc::default() })
    }

    fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(LONGEST_TIMEOUT), ..self.clone() }
    }

    fn group(&self) -> Option<wire::Group> {
        self.group.as_deref().cloned()
    }

    async fn propose(&self, key: Bytes, command: Encoded) -> Result<Bytes> {
        let (required_version, command) = (command.program, Bytes::from(command.bytes));
        let send = |Attempt { node, timeout_ms, since }| {
            let request = wire::ProposeRequest {
                command: command.clone(),
                key: key.clone(),
                // 0 would turn the check off.
                since: since.max(1),
                required_version,
                cluster_id: node.cluster_id.clone(),
                timeout_ms,
                group: self.group(),
            };
            async move {
                check_size(&node, &request)?;
                node.service().propose(request).await.map_err(|status| node.failure(&status))
            }
        };
        let response = self.call(Effect::Writes, send).await?.into_inner();
        self.saw(response.index);
        Ok(response.reply)
    }

    async fn query(&self, query: Bytes, consistency: Consistency) -> Result<wire::QueryResponse> {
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
        let response = self.call(Effect::Reads, send).await?.into_inner();
        self.saw(response.index);
        Ok(response)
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

fn random_key() -> Result<Vec<u8>> {
    let random = || system::random().map_err(|e| Error::NotReady { reason: e.to_string() });
    Ok([random()?.to_le_bytes(), random()?.to_le_bytes()].concat())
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
