//! The methods of `proto/client.proto`, as calls of the node's `Mailbox`.
//!
//! Each method first asks the program whether to admit the call (`admit`), and then does its work
//! on `Served`. A `Call` is the request's share of the limits, and is released when it is dropped.
//! A request that names a group goes to `Kinds`; any other goes to the node's only state.
//!
//! Invariants (R39):
//! - The log gets a command as this node encodes it, never the bytes of a client, and only once
//!   every member runs the versions that it needs.
//! - A command with `since` carries it into the log: only the replicas can decide, as they apply
//!   it, whether its key may be forgotten.

mod batch;
mod query;
mod together;

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use async_trait::async_trait;
use futures::TryStreamExt;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::access::{ClientOperation as Operation, Named, admit, while_admitted};
use super::addresses::Addresses;
use super::barrier::Barrier;
use super::callbacks;
use super::limits::{Call, Limits};
use super::metrics::Method;
use super::state::{Kinds, State};
use super::watch::source::Local;
use super::watch::{self, Audiences, Watched};
use crate::client::deadline::ready_by;
use crate::client::failure::Failure;
use crate::client::wire::find_group_request::Find;
use crate::client::wire::{self, cluster_server::Cluster, watch_request::After};
use crate::error::{Error, Outcome, Result};
use crate::mailbox::{Answer, Consistency, Mailbox};
use crate::runtime::driver::reachability::failure_period;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::driver::replica_handle::outcomes::Path;
use crate::state::typed::remote;
use crate::status::StoreState;
use crate::status::gate;
use crate::store::cursor::{Cursor, Date};
use crate::store::idempotency::horizon::KEY_FORGOTTEN;
use crate::types::Index;
use batch::Sequencing;

pub(super) struct Service(Arc<Served>);

/// What all calls of the service share.
struct Served {
    mailbox: Mailbox,
    state: State,
    limits: Arc<Limits>,
    addresses: Arc<Addresses>,
    barrier: Arc<Barrier>,
    audiences: Audiences,
    /// Hashes the kind and the name of a group to the key under which its calls are counted.
    names: RandomState,
}

impl Service {
    pub(super) fn new(mailbox: Mailbox, state: State, limits: Arc<Limits>) -> Self {
        Self(Arc::new(Served {
            mailbox,
            state,
            limits,
            addresses: Arc::default(),
            barrier: Arc::default(),
            audiences: Audiences::default(),
            names: RandomState::new(),
        }))
    }

    pub(super) fn addresses(&self) -> Arc<Addresses> {
        self.0.addresses.clone()
    }

    /// Opens a stream of changes or of events.
    async fn open_watch(
        &self,
        request: Request<wire::WatchRequest>,
        operation: Operation,
    ) -> Result<Response<BoxStream<wire::WatchResponse>>, Status> {
        let admitted = admit(request, operation, |r| named(r.group.as_ref())).await;
        let (request, call) = admitted.map_err(Failure::from)?;
        let stream = self.0.watch(request, operation, &call).await;
        self.0.limits.metrics.ended(Method::Watch, stream.is_err());
        Ok(Response::new(stream.map_err(Failure::from)?))
    }

    /// Runs a call in a task, so that it keeps its share of the limits if the client cancels it.
    async fn run<R, T, F>(
        &self,
        method: Method,
        admitted: Result<(R, Arc<Call>)>,
        work: impl FnOnce(Arc<Served>, R, Arc<Call>) -> F + Send + 'static,
    ) -> Result<Response<T>, Status>
    where
        R: Send + 'static,
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let (request, call) = admitted.map_err(Failure::from)?;
        let served = self.0.clone();
        let (mut respond, response) = oneshot::channel();

        tokio::spawn(async move {
            call.give_way().await;
            let result = tokio::select! {
                biased;
                result = work(served.clone(), request, call.clone()) => result,
                // A query whose client has gone must not keep its permit from others.
                () = respond.closed(), if matches!(method, Method::Query) => {
                    Err(Error::Timeout.into())
                }
            };

            served.limits.metrics.ended(method, result.is_err());
            let is_unknown = result.as_ref().is_err_and(Failure::is_in_doubt);
            // An error means that the client has cancelled the call.
            let _ = respond.send(result);

            // A command of unknown outcome may still be in the leader's log, so its call keeps
            // counting until the node's own timeout. Otherwise a client with short timeouts could
            // fill that log.
            if is_unknown {
                sleep_until(call.terms.began + served.mailbox.timeout()).await;
            }
            drop(call);
        });

        let lost = |_| Failure::from(Error::unknown("the call panicked on the node"));
        Ok(Response::new(response.await.map_err(lost)??))
    }
}

impl Served {
    /// Fails unless this node belongs to the `expected` cluster, or to any if that is empty.
    fn check_cluster(&self, expected: &str) -> Result<()> {
        let status = self.mailbox.replica.status.borrow();
        if status.cluster_id.is_empty() || status.removed {
            return Err(Error::not_ready(status.health.clone()));
        }
        if !expected.is_empty() && expected != status.cluster_id {
            return Err(Error::WrongCluster(format!(
                "this node belongs to cluster {}; correct the address",
                status.cluster_id
            )));
        }
        Ok(())
    }

    /// The mailbox, with a timeout that ends at this deadline.
    fn until(&self, deadline: Instant) -> Mailbox {
        self.mailbox.with_timeout(deadline.saturating_duration_since(Instant::now()))
    }

    async fn read_index(&self, deadline: Instant) -> Result<Index> {
        // Boxed, so that it does not enlarge the future of every command.
        Box::pin(self.barrier.read_index(&self.until(deadline))).await
    }

    /// Waits until the migrations of the state are applied. An error of a migration says nothing
    /// about the client's command, which was not proposed. So the returned error always means "not
    /// applied".
    async fn migrate(&self, deadline: Instant) -> Result<()> {
        let migrated = ready_by(deadline, self.state.one()?.migrate()).await;
        self.mailbox.explain(migrated.unwrap_or(Err(Error::Timeout))).map_err(|error| {
            match error.outcome() {
                Outcome::NotApplied => error,
                Outcome::Applied | Outcome::Unknown => Error::not_ready(error.to_string()),
            }
        })
    }

    async fn propose(
        &self,
        request: &wire::ProposeRequest,
        call: &Call,
    ) -> Result<wire::ProposeResponse, Failure> {
        let deadline = self.begin(call, &request.cluster_id, request.timeout_ms)?;
        let format = self.state.format(call, request.group.as_ref());
        if let Some(group) = &request.group {
            let kinds = self.kinds_for(group, call)?;
            let Answer { data, index } = kinds.propose(group, request, call, deadline).await?;
            let Date(date) = kinds.date(group);
            return Ok(wire::ProposeResponse { reply: format(data.into()), index, date });
        }

        let typed = self.state.one()?;
        self.mailbox.replica.admit(gate::Call::Source)?;
        // Until every member runs the client's version, this node may misread the command.
        if request.required_version != 0 {
            self.until(deadline).await_program(request.required_version).await?;
        }
        let command =
            callbacks::command(call, &typed.types(), &request.command, typed.lists_defaults())?;
        if command.program != 0 {
            self.until(deadline).await_program(command.program).await?;
        }
        // This comes after the wait for the versions, so that a command follows the migration that
        // it needs.
        self.migrate(deadline).await?;

        // The client of a paused process may have given up long ago.
        let mailbox = self.until(deadline);
        if mailbox.timeout().is_zero() {
            return Err(Error::Timeout.into());
        }
        let used = super::access::key_use(call, request);
        match mailbox.propose_keyed(&request.key, used, typed.checked(command)?).await {
            Ok(Answer { data, index }) => {
                let Date(date) = self.mailbox.date();
                Ok(wire::ProposeResponse { reply: format(data.into()), index, date })
            }
            // The `since` of the command is too old. The client needs a current index to retry.
            Err(Error::Rejected(reason)) if reason == KEY_FORGOTTEN => {
                Err(Failure::KeyExpired(self.read_index(deadline).await?))
            }
            // The error is the command's outcome. It carries no index, so a read index supplies one
            // that is not below that of the command.
            Err(error) if error.outcome() == Outcome::Applied => {
                let unconfirmed = |e| Error::unknown(format!("the result is unconfirmed: {e}"));
                Err(Failure::Applied(error, self.read_index(deadline).await.map_err(unconfirmed)?))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Counts a call against the share of its group, and returns the kinds that serve it.
    fn kinds_for(&self, group: &wire::Group, call: &Call) -> Result<&dyn Kinds> {
        let kinds = self.state.many()?;
        // The call is counted by name, because the program has authorized the name, and the id that
        // the client has sent is not verified yet.
        call.assign(self.names.hash_one((&group.kind, &group.name))).map(|()| kinds)
    }

    /// Begins a call, and returns its deadline.
    fn begin(&self, call: &Call, cluster_id: &str, timeout_ms: u64) -> Result<Instant> {
        self.check_cluster(cluster_id)?;
        let deadline = call.deadline(timeout_ms);
        if Instant::now() >= deadline {
            return Err(Error::Timeout);
        }
        Ok(deadline)
    }

    async fn watch(
        &self,
        request: wire::WatchRequest,
        operation: Operation,
        call: &Call,
    ) -> Result<BoxStream<wire::WatchResponse>> {
        self.check_cluster(&request.cluster_id)?;
        if operation == Operation::WatchEvents && !self.limits.options.makes_events() {
            let reason = "this node makes no events: set ServeOptions::map_changes on every node";
            return Err(Error::Invalid(reason.to_owned()));
        }
        let types = self.state.types(request.group.as_ref())?;
        let after = match request.after {
            Some(After::Index(index)) => Cursor::in_group(0, index, Date(request.date)),
            Some(After::Position(position)) => position.parse()?,
            None => return Err(Error::Invalid("a watch needs an index or a position".to_owned())),
        };

        let source = match &request.group {
            Some(group) => {
                // This deadline only sets the timeout for each poll of the group. The stream itself
                // lasts until the gRPC deadline.
                let deadline = call.deadline(self.mailbox.timeout().as_millis() as u64);
                self.state.many()?.changes(group, after, deadline).await?
            }
            None => Box::new(Local::new(self.mailbox.clone(), self.barrier.clone())),
        };
        let state = request.group.as_ref().map(|group| group.id);
        let watched = Watched { state, types, source };
        let responses = while_admitted(call, watch::start(call, watched, after, &self.audiences)?);

        let format = self.state.format(call, request.group.as_ref());
        let wants_plain = call.terms.wants_plain;
        Ok(call.bound(Box::pin(responses.map_ok(move |mut response| {
            for change in &mut response.changes {
                change.command = change.command.take().map(format);
                if let Some(wire::change::Result::Reply(reply)) = &mut change.result {
                    *reply = format(std::mem::take(reply));
                }
            }
            for event in response.events.iter_mut().filter(|_| wants_plain) {
                event.value = remote::plain(std::mem::take(&mut event.value));
            }
            response
        }))))
    }
}

/// Whether calls would wait on this node although other nodes may serve them: its Store is loading
/// or hangs, or it cannot forward commands to the leader. `Describe` then reports no leader,
/// because a new client has seen no higher index by which it could notice the problem.
fn is_stuck(replica: &ReplicaHandle) -> bool {
    let cannot_forward = replica.calls.probe_fails(Path::Forward, failure_period(&replica.host));
    let status = replica.status.borrow();
    // Loading counts on a leader too, because the Store of a follower could answer the caller.
    let is_loading = matches!(status.store, StoreState::Restoring | StoreState::Replaying);
    is_loading || hangs(&status) || (cannot_forward && !status.is_leader())
}

/// Whether the Store of this node hangs while another node leads.
fn hangs(status: &crate::status::Status) -> bool {
    status.store == StoreState::Hanging && status.has_leader() && !status.is_leader()
}

fn named(group: Option<&wire::Group>) -> Named {
    group.map(|group| (group.kind.clone(), group.name.clone())).unzip()
}

/// The kind and the name of the group that this request looks for.
fn sought(request: &wire::FindGroupRequest) -> Named {
    let name = match &request.find {
        Some(Find::Get(name) | Find::Open(name) | Find::ToDelete(name)) => Some(name.clone()),
        #[cfg(feature = "groups")]
        Some(Find::Shard(shard)) => {
            Some(crate::groups::served::shard_name(shard.number, shard.count))
        }
        #[cfg(not(feature = "groups"))]
        Some(Find::Shard(_)) => None,
        None => None,
    };
    (Some(request.kind.clone()), name)
}

pub(super) fn required<T>(field: Option<T>, name: &str) -> Result<T> {
    field.ok_or_else(|| Error::Invalid(format!("the request lacks its field `{name}`")))
}

#[async_trait]
impl Cluster for Service {
    type ProposeBatchStream = BoxStream<wire::ProposeBatchResponse>;
    type ProposeChainStream = BoxStream<wire::ProposeBatchResponse>;
    type QueryBatchStream = BoxStream<wire::QueryBatchResponse>;
    type WatchStream = BoxStream<wire::WatchResponse>;
    type WatchEventsStream = BoxStream<wire::WatchResponse>;

    async fn describe(
        &self,
        request: Request<wire::DescribeRequest>,
    ) -> Result<Response<wire::DescribeResponse>, Status> {
        admit(request, Operation::Describe, |_| (None, None)).await.map_err(Failure::from)?;
        let Served { mailbox, limits, addresses, .. } = &*self.0;
        self.0.check_cluster("").map_err(Failure::from)?;

        let replica = &mailbox.replica;
        let is_stuck = is_stuck(replica);
        let (cluster_id, leader_id, index) = {
            let status = replica.status.borrow();
            // The id 0 means no leader. Clients leave such a node as soon as they find a better
            // one.
            let leader_id = if is_stuck { 0 } else { status.leader_id };
            // The index becomes the `since` of a new client. If that were as old as the state of a
            // restoring Store, the next node would refuse the retry, and its outcome be unknown.
            let index = if leader_id == 0 { status.commit } else { status.applied };
            (status.cluster_id.clone(), leader_id, index)
        };

        Ok(Response::new(wire::DescribeResponse {
            cluster_id,
            leader_id,
            members: addresses.members(replica),
            index,
            max_message_size: limits.options.max_message_size as u64,
            max_batch: batch::MAX_BATCH as u32,
            max_query_batch: batch::MAX_BATCH as u32,
            max_chain: batch::MAX_BATCH as u32,
            takes_short_keys: true,
            max_request_bytes: limits.max_request_bytes() as u64,
            interval_ms: replica.config.election_timeout().as_millis() as u64,
            spared_intervals: limits.spared_intervals(),
        }))
    }

    async fn propose(
        &self,
        request: Request<wire::ProposeRequest>,
    ) -> Result<Response<wire::ProposeResponse>, Status> {
        let work = |served: Arc<Served>, request, call: Arc<Call>| async move {
            served.propose(&request, &call).await
        };
        let admitted = admit(request, Operation::Propose, |r| named(r.group.as_ref())).await;
        self.run(Method::Propose, admitted, work).await
    }

    async fn propose_batch(
        &self,
        request: Request<wire::ProposeBatchRequest>,
    ) -> Result<Response<Self::ProposeBatchStream>, Status> {
        batch::propose(self.0.clone(), request, Sequencing::Any).map(Response::new)
    }

    async fn propose_chain(
        &self,
        request: Request<wire::ProposeBatchRequest>,
    ) -> Result<Response<Self::ProposeChainStream>, Status> {
        batch::propose(self.0.clone(), request, Sequencing::Chain).map(Response::new)
    }

    async fn query_batch(
        &self,
        request: Request<wire::QueryBatchRequest>,
    ) -> Result<Response<Self::QueryBatchStream>, Status> {
        Ok(Response::new(batch::query(self.0.clone(), request).map_err(Failure::from)?))
    }

    async fn query(
        &self,
        request: Request<wire::QueryRequest>,
    ) -> Result<Response<wire::QueryResponse>, Status> {
        let work = |served: Arc<Served>, request, call: Arc<Call>| async move {
            served.query(request, &call, None).await
        };
        let admitted = admit(request, Operation::Query, |r| named(r.group.as_ref())).await;
        self.run(Method::Query, admitted, work).await
    }

    async fn watch(
        &self,
        request: Request<wire::WatchRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        self.open_watch(request, Operation::Watch).await
    }

    async fn watch_events(
        &self,
        request: Request<wire::WatchRequest>,
    ) -> Result<Response<Self::WatchEventsStream>, Status> {
        self.open_watch(request, Operation::WatchEvents).await
    }

    async fn find_group(
        &self,
        request: Request<wire::FindGroupRequest>,
    ) -> Result<Response<wire::Group>, Status> {
        let work = |served: Arc<Served>, request: wire::FindGroupRequest, call: Arc<Call>| async move {
            let deadline = served.begin(&call, &request.cluster_id, request.timeout_ms)?;
            Ok(served.state.many()?.find(request, deadline).await?)
        };
        let operation = match request.get_ref().find {
            Some(Find::Open(_) | Find::Shard(_)) => Operation::OpenGroup,
            Some(Find::Get(_) | Find::ToDelete(_)) | None => Operation::FindGroup,
        };
        let admitted = admit(request, operation, sought).await;
        self.run(Method::Groups, admitted, work).await
    }

    async fn list_groups(
        &self,
        request: Request<wire::ListGroupsRequest>,
    ) -> Result<Response<wire::ListGroupsResponse>, Status> {
        let work = |served: Arc<Served>, request: wire::ListGroupsRequest, call: Arc<Call>| async move {
            let deadline = served.begin(&call, &request.cluster_id, request.timeout_ms)?;
            let names = served.state.many()?.list(&request.kind, deadline).await?;
            call.check_room(names.iter().map(String::len).sum())?;
            Ok(wire::ListGroupsResponse { names })
        };
        let admitted =
            admit(request, Operation::ListGroups, |r| (Some(r.kind.clone()), None)).await;
        self.run(Method::Groups, admitted, work).await
    }

    async fn delete_group(
        &self,
        request: Request<wire::GroupRequest>,
    ) -> Result<Response<wire::DeleteGroupResponse>, Status> {
        let work = |served: Arc<Served>, request: wire::GroupRequest, call: Arc<Call>| async move {
            let deadline = served.begin(&call, &request.cluster_id, request.timeout_ms)?;
            let group = required(request.group, "group")?;
            served.state.many()?.delete(&group, deadline).await?;
            Ok(wire::DeleteGroupResponse {})
        };
        let admitted = admit(request, Operation::DeleteGroup, |r| named(r.group.as_ref())).await;
        self.run(Method::Groups, admitted, work).await
    }

    async fn read_index(
        &self,
        request: Request<wire::GroupRequest>,
    ) -> Result<Response<wire::ReadIndexResponse>, Status> {
        let work = |served: Arc<Served>, request: wire::GroupRequest, call: Arc<Call>| async move {
            let deadline = served.begin(&call, &request.cluster_id, request.timeout_ms)?;
            let group = required(request.group, "group")?;
            let consistency =
                if request.stale { Consistency::Stale } else { Consistency::Linearizable };
            let kinds = served.kinds_for(&group, &call)?;
            let index = kinds.read_index(&group, consistency, deadline).await?;
            Ok(wire::ReadIndexResponse { index })
        };
        let admitted = admit(request, Operation::FindGroup, |r| named(r.group.as_ref())).await;
        self.run(Method::Groups, admitted, work).await
    }
}
