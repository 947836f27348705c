//! The methods of `proto/client.proto`, as calls of the node's `Mailbox`.
//!
//! Invariants (R39):
//! - The log gets a command as this node encodes it, never the bytes of a client, and only once
//!   every member runs the versions that it needs.
//! - A command with `since` carries it into the log: only the replicas can decide, as they apply
//!   it, whether its key may be forgotten.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::addresses::Addresses;
use super::barrier::Barrier;
use super::limits::{Call, Limits};
use super::metrics::Method;
use super::watch;
use crate::client::failure::Failure;
use crate::client::wire::find_group_request::Find;
use crate::client::wire::{self, cluster_server::Cluster, watch_request::After};
use crate::error::{Error, Outcome, Result};
use crate::mailbox::{Answer, Consistency, Mailbox};
use crate::state::typed::remote::{self, Encoded};
use crate::state::typed::{Codec, Handle, Queryable};
use crate::store::cursor::Cursor;
use crate::store::idempotency::horizon::KEY_FORGOTTEN;
use crate::store::panic_text;
use crate::types::Index;

/// A longer timeout of a client is reduced to this, or to `Config::request_timeout` if that is more.
const MAX_TIMEOUT: Duration = Duration::from_secs(60);
/// The most queries of clients that run at once; the others wait. A database has twice as many
/// readers, so that the program's own reads find one.
const MAX_QUERIES: usize = 8;

/// The operations that depend on the types of the state.
pub(super) trait Typed: Send + Sync {
    /// Decodes the command of a client, and encodes it for the log.
    fn transcode(&self, command: &[u8]) -> Result<Encoded>;

    fn migrate(&self) -> BoxFuture<'_, Result<()>>;

    /// Answers from the state of this node as it is.
    fn answer<'a>(&'a self, query: &'a [u8]) -> BoxFuture<'a, Result<(Vec<u8>, Index)>>;
}

impl<M: Queryable, C: Codec> Typed for Handle<M, C> {
    fn transcode(&self, command: &[u8]) -> Result<Encoded> {
        remote::transcode::<M, C>(command)
    }

    fn migrate(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(M::migrate(self))
    }

    fn answer<'a>(&'a self, query: &'a [u8]) -> BoxFuture<'a, Result<(Vec<u8>, Index)>> {
        Box::pin(async move {
            let query = remote::decode_value::<M::Query, C>("query", query)?;
            let (answer, index) = M::answer_locally(self, query).await?;
            Ok((remote::encode_value::<_, C>("answer", answer)?, index))
        })
    }
}

/// The calls of a node with many groups. Each ends by its deadline.
#[async_trait]
pub(super) trait Kinds: Send + Sync {
    async fn find(&self, kind: String, find: Find, deadline: Instant) -> Result<wire::Group>;

    async fn list(&self, kind: &str, deadline: Instant) -> Result<Vec<String>>;

    async fn delete(&self, group: &wire::Group, deadline: Instant) -> Result<()>;

    async fn read_index(&self, group: &wire::Group, deadline: Instant) -> Result<Index>;

    async fn propose(
        &self,
        group: &wire::Group,
        request: &wire::ProposeRequest,
        call: &Call,
        deadline: Instant,
    ) -> Result<Answer, Failure>;

    async fn query(
        &self,
        group: &wire::Group,
        query: (Bytes, Consistency),
        deadline: Instant,
    ) -> Result<Answer>;

    async fn watch(
        &self,
        group: &wire::Group,
        after: Cursor,
        limits: Arc<Limits>,
        deadline: Instant,
    ) -> Result<BoxStream<wire::WatchResponse>>;
}

/// What the node runs.
pub(super) enum State {
    One(Box<dyn Typed>),
    #[cfg_attr(not(feature = "groups"), expect(dead_code, reason = "only Groups builds it"))]
    Many(Box<dyn Kinds>),
}

const ONE_GROUP: &str = "this cluster runs one group, and no kinds of groups: call it with the \
    Client of its state";
const MANY_GROUPS: &str = "this cluster runs many groups, and serves only calls that name \
    one: use Client::<Groups> and open a group";

impl State {
    fn one(&self) -> Result<&dyn Typed> {
        match self {
            Self::One(typed) => Ok(&**typed),
            Self::Many(_) => Err(Error::Invalid(MANY_GROUPS.to_owned())),
        }
    }

    fn many(&self) -> Result<&dyn Kinds> {
        match self {
            Self::One(_) => Err(Error::Invalid(ONE_GROUP.to_owned())),
            Self::Many(kinds) => Ok(&**kinds),
        }
    }
}

pub(super) struct Service(Arc<Served>);

struct Served {
    mailbox: Mailbox,
    state: State,
    limits: Arc<Limits>,
    addresses: Arc<Addresses>,
    barrier: Arc<Barrier>,
    queries: Semaphore,
}

impl Service {
    pub(super) fn new(mailbox: Mailbox, state: State, limits: Arc<Limits>) -> Self {
        let (addresses, barrier) = Default::default();
        let queries = Semaphore::new(MAX_QUERIES);
        Self(Arc::new(Served { mailbox, state, limits, addresses, barrier, queries }))
    }

    pub(super) fn addresses(&self) -> Arc<Addresses> {
        self.0.addresses.clone()
    }

    /// Runs a call in a task, so that it keeps its share of the limits if the client cancels it.
    async fn run<R, T, F>(
        &self,
        method: Method,
        request: Request<R>,
        work: impl FnOnce(Arc<Served>, R, Arc<Call>) -> F,
    ) -> Result<Response<T>, Status>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let call = request.extensions().get::<Arc<Call>>().cloned();
        let call = call.ok_or_else(|| Status::internal("invariant: a request was admitted"))?;
        let began = Instant::now();
        let (served, (respond, response)) = (self.0.clone(), oneshot::channel());
        let work = work(served.clone(), request.into_inner(), call.clone());
        tokio::spawn(async move {
            let result = work.await;
            served.limits.metrics.ended(method, result.is_err());
            let is_unknown = matches!(result, Err(Failure::Error(Error::Unknown { .. })));
            // An error means that the client has cancelled the call.
            let _ = respond.send(result);
            // The command may still be in the leader's log. Without this wait, a client with short
            // timeouts could fill that.
            if is_unknown {
                sleep_until(began + served.mailbox.timeout()).await;
            }
            drop(call);
        });
        let lost = |_| Failure::from(Error::unknown("the call panicked on the node"));
        Ok(Response::new(response.await.map_err(lost)??))
    }
}

impl Served {
    /// Returns the id of this node's cluster, if it is the `expected` one or that is empty.
    fn cluster(&self, expected: &str) -> Result<String> {
        let status = self.mailbox.group.status.borrow();
        if status.cluster_id.is_empty() || status.removed {
            return Err(Error::NotReady { reason: status.health.clone() });
        }
        if !expected.is_empty() && expected != status.cluster_id {
            return Err(Error::WrongCluster(format!(
                "this node belongs to cluster {}; correct the address",
                status.cluster_id
            )));
        }
        Ok(status.cluster_id.clone())
    }

    fn deadline(&self, timeout_ms: u64) -> Instant {
        let default = self.mailbox.timeout();
        let asked = Duration::from_millis(timeout_ms).min(MAX_TIMEOUT.max(default));
        Instant::now() + if timeout_ms == 0 { default } else { asked }
    }

    fn until(&self, deadline: Instant) -> Mailbox {
        self.mailbox.with_timeout(deadline.saturating_duration_since(Instant::now()))
    }

    async fn read_index(&self, deadline: Instant) -> Result<Index> {
        self.barrier.read_index(&self.until(deadline)).await
    }

    /// An error of a migration says nothing about the client's command, which was not proposed.
    async fn migrate(&self, deadline: Instant) -> Result<()> {
        let migrated = timeout_at(deadline, self.state.one()?.migrate()).await;
        migrated.map_err(|_| Error::Timeout)?.map_err(|error| match error.outcome() {
            Outcome::NotApplied => error,
            Outcome::Applied | Outcome::Unknown => Error::NotReady { reason: error.to_string() },
        })
    }

    async fn propose(
        &self,
        request: wire::ProposeRequest,
        call: &Call,
    ) -> Result<wire::ProposeResponse, Failure> {
        self.cluster(&request.cluster_id)?;
        let deadline = self.deadline(request.timeout_ms);
        if let Some(group) = &request.group {
            let proposed = self.kinds_for(group, call)?.propose(group, &request, call, deadline);
            let Answer { data, index } = proposed.await?;
            return Ok(wire::ProposeResponse { reply: data.into(), index });
        }
        let typed = self.state.one()?;
        self.mailbox.group.check_sound()?;
        // Until every member runs the client's version, this node may misread the command.
        self.until(deadline).await_versions(0, request.required_version).await?;
        let command = transcode(&request.command, call, |command| typed.transcode(command))?;
        self.until(deadline).await_versions(command.protocol, command.program).await?;
        // After the gate, so that a command follows the migration that it needs.
        self.migrate(deadline).await?;
        // The client of a paused process may have given up long ago.
        if Instant::now() >= deadline {
            return Err(Error::Timeout.into());
        }
        let mailbox = self.until(deadline);
        match mailbox.propose_since(&request.key, request.since, command.bytes.into()).await {
            Ok(Answer { data, index }) => Ok(wire::ProposeResponse { reply: data.into(), index }),
            Err(Error::Rejected(reason)) if reason == KEY_FORGOTTEN => {
                Err(Failure::KeyExpired(self.read_index(deadline).await?))
            }
            Err(error) if error.outcome() == Outcome::Applied => {
                let unconfirmed = |e| Error::unknown(format!("the result is unconfirmed: {e}"));
                Err(Failure::Applied(error, self.read_index(deadline).await.map_err(unconfirmed)?))
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn query(
        &self,
        request: wire::QueryRequest,
        call: &Call,
    ) -> Result<wire::QueryResponse, Failure> {
        self.cluster(&request.cluster_id)?;
        let deadline = self.deadline(request.timeout_ms);
        let consistency = match request.at_least {
            None => Consistency::Linearizable,
            Some(0) => Consistency::Stale,
            Some(index) => Consistency::AtLeast(index),
        };
        if let Some(group) = &request.group {
            let query = (request.query, consistency);
            let answered = self.kinds_for(group, call)?.query(group, query, deadline);
            let Answer { data, index } = answered.await?;
            self.limits.check_responses()?;
            return Ok(wire::QueryResponse {
                answer: self.limits.unsent(data.into(), None),
                index,
            });
        }
        let typed = self.state.one()?;
        self.mailbox.group.check_sound()?;
        let least = if consistency == Consistency::Linearizable {
            let index = self.read_index(deadline).await?;
            self.migrate(deadline).await?;
            index
        } else {
            self.until(deadline).read(None, consistency.into()).await?.index
        };
        let turn = timeout_at(deadline, self.queries.acquire()).await;
        let _turn = turn.map_err(|_| Error::Timeout)?.map_err(|_| Error::ShuttingDown)?;
        // A state in memory knows only the index of its last command, not that of a snapshot.
        let least = least.max(self.mailbox.group.status.borrow().applied);
        self.limits.check_responses()?;
        let answering = AssertUnwindSafe(typed.answer(&request.query)).catch_unwind();
        let answered = timeout_at(deadline, answering).await.map_err(|_| Error::Timeout)?;
        let (answer, index) =
            answered.map_err(|panic| panicked("query", &*panic))?.map_err(|error| {
                match error.outcome() {
                    Outcome::Applied => Failure::Applied(error, least),
                    Outcome::NotApplied | Outcome::Unknown => Failure::Error(error),
                }
            })?;
        Ok(wire::QueryResponse {
            answer: self.limits.unsent(answer.into(), None),
            index: index.max(least),
        })
    }

    /// Counts a call for its group.
    fn kinds_for(&self, group: &wire::Group, call: &Call) -> Result<&dyn Kinds> {
        let kinds = self.state.many()?;
        call.assign(group.id).map(|()| kinds)
    }

    /// Begins a call about groups, and returns its deadline.
    fn begin(&self, cluster_id: &str, timeout_ms: u64) -> Result<Instant> {
        self.cluster(cluster_id).map(|_| self.deadline(timeout_ms))
    }

    async fn watch(&self, request: wire::WatchRequest) -> Result<BoxStream<wire::WatchResponse>> {
        self.cluster(&request.cluster_id)?;
        if request.group.is_none() {
            self.state.one()?;
        }
        let after = match request.after {
            Some(After::Index(index)) => index.into(),
            Some(After::Position(position)) => position.parse()?,
            None => return Err(Error::Invalid("a watch needs an index or a position".to_owned())),
        };
        if let Some(group) = &request.group {
            let (kinds, limits) = (self.state.many()?, self.limits.clone());
            return kinds.watch(group, after, limits, self.deadline(0)).await;
        }
        watch::start(self.mailbox.clone(), self.limits.clone(), self.barrier.clone(), after)
    }
}

/// Encodes the command of a client for the log, and counts the bytes that it gains.
pub(super) fn transcode(
    sent: &[u8],
    call: &Call,
    encode: impl FnOnce(&[u8]) -> Result<Encoded>,
) -> Result<Encoded> {
    let encoded = catch_unwind(AssertUnwindSafe(|| encode(sent)));
    let command = encoded.map_err(|panic| panicked("command", &*panic))??;
    call.charge(command.bytes.len().saturating_sub(sent.len())).map(|()| command)
}

fn required<T>(field: Option<T>, name: &str) -> Result<T> {
    field.ok_or_else(|| Error::Invalid(format!("the request lacks its field `{name}`")))
}

fn panicked(what: &str, panic: &(dyn std::any::Any + Send)) -> Error {
    Error::Invalid(format!("the program panicked at the {what}: {}", panic_text(panic)))
}

#[async_trait]
impl Cluster for Service {
    type WatchStream = BoxStream<wire::WatchResponse>;

    async fn describe(
        &self,
        _: Request<wire::DescribeRequest>,
    ) -> Result<Response<wire::DescribeResponse>, Status> {
        let Served { mailbox, limits, addresses, .. } = &*self.0;
        let cluster_id = self.0.cluster("").map_err(Failure::from)?;
        let (replica, status) = (&mailbox.group, &mailbox.group.status);
        let (leader_id, index) = {
            let status = status.borrow();
            (status.leader_id, status.applied)
        };
        Ok(Response::new(wire::DescribeResponse {
            cluster_id,
            leader_id,
            members: addresses.members(replica),
            index,
            max_message_size: limits.options.max_message_size as u64,
            interval_ms: replica.config.election_timeout().as_millis() as u64,
        }))
    }

    async fn propose(
        &self,
        request: Request<wire::ProposeRequest>,
    ) -> Result<Response<wire::ProposeResponse>, Status> {
        let work = |served: Arc<Served>, request, call: Arc<Call>| async move {
            served.propose(request, &call).await
        };
        self.run(Method::Propose, request, work).await
    }

    async fn query(
        &self,
        request: Request<wire::QueryRequest>,
    ) -> Result<Response<wire::QueryResponse>, Status> {
        let work = |served: Arc<Served>, request, call: Arc<Call>| async move {
            served.query(request, &call).await
        };
        self.run(Method::Query, request, work).await
    }

    async fn watch(
        &self,
        request: Request<wire::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let stream = self.0.watch(request.into_inner()).await;
        self.0.limits.metrics.ended(Method::Watch, stream.is_err());
        Ok(Response::new(stream.map_err(Failure::from)?))
    }

    async fn find_group(
        &self,
        request: Request<wire::FindGroupRequest>,
    ) -> Result<Response<wire::Group>, Status> {
        let work = |served: Arc<Served>, request: wire::FindGroupRequest, _| async move {
            let deadline = served.begin(&request.cluster_id, request.timeout_ms)?;
            let find = required(request.find, "find")?;
            Ok(served.state.many()?.find(request.kind, find, deadline).await?)
        };
        self.run(Method::Groups, request, work).await
    }

    async fn list_groups(
        &self,
        request: Request<wire::ListGroupsRequest>,
    ) -> Result<Response<wire::ListGroupsResponse>, Status> {
        let work = |served: Arc<Served>, request: wire::ListGroupsRequest, _| async move {
            let deadline = served.begin(&request.cluster_id, request.timeout_ms)?;
            let names = served.state.many()?.list(&request.kind, deadline).await?;
            served.limits.check_responses()?;
            Ok(wire::ListGroupsResponse { names })
        };
        self.run(Method::Groups, request, work).await
    }

    async fn delete_group(
        &self,
        request: Request<wire::GroupRequest>,
    ) -> Result<Response<wire::DeleteGroupResponse>, Status> {
        let work = |served: Arc<Served>, request: wire::GroupRequest, _| async move {
            let deadline = served.begin(&request.cluster_id, request.timeout_ms)?;
            let group = required(request.group, "group")?;
            served.state.many()?.delete(&group, deadline).await?;
            Ok(wire::DeleteGroupResponse {})
        };
        self.run(Method::Groups, request, work).await
    }

    async fn read_index(
        &self,
        request: Request<wire::GroupRequest>,
    ) -> Result<Response<wire::ReadIndexResponse>, Status> {
        let work = |served: Arc<Served>, request: wire::GroupRequest, call: Arc<Call>| async move {
            let deadline = served.begin(&request.cluster_id, request.timeout_ms)?;
            let group = required(request.group, "group")?;
            let index = served.kinds_for(&group, &call)?.read_index(&group, deadline).await?;
            Ok(wire::ReadIndexResponse { index })
        };
        self.run(Method::Groups, request, work).await
    }
}
