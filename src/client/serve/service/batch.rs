//! Serves `ProposeBatch`, `ProposeChain` and `QueryBatch`.
//!
//! A *batch* is one gRPC request with many commands or queries, each of which is a *call*. A
//! *chain* is a batch of commands that the replicas apply only in order (R68). A task runs the
//! calls, and streams their outcomes back as they become known, each with its position in the
//! batch. The stream begins with an empty response, which is sent before any outcome is known.
//!
//! Invariant: each call is authorized, counted against the limits and answered as if it had come
//! alone. So a slow or refused one affects no other, except in a chain.

use std::mem::{replace, take};
use std::sync::Arc;
use std::task::Poll;

use futures::future::join_all;
use futures::stream::{self, StreamExt};
use prost::Message;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::sleep_until;
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use super::query::Shared;
use super::{Served, named};
use crate::client::failure::Failure;
use crate::client::serve::access::{ClientOperation, authorize, split};
use crate::client::serve::limits::Call;
use crate::client::serve::limits::responses::{PART, SMALL_RESPONSE, Unread};
use crate::client::serve::metrics::Method;
use crate::client::wire::{self, outcome, query_outcome};
use crate::error::{Error, Result};

/// A batch with more calls is refused, because it would keep the thread from other clients.
pub(super) const MAX_BATCH: usize = 256;
/// A response ends with the outcome that brings it to this many bytes.
const RESPONSE_BYTES: usize = 256 << 10;

/// A request of a batch, and its call unless that was refused.
type Admitted<R> = (R, Result<Call>);

/// The order in which the commands of a batch are proposed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sequencing {
    Any,
    /// The order of their positions. The replicas enforce it; keeping it here only saves retries.
    Chain,
}

/// What the calls of one batch share. `O` is the type of their outcomes.
struct Batch<O> {
    served: Arc<Served>,
    metadata: MetadataMap,
    /// The call of the whole request.
    call: Arc<Call>,
    /// The queue of responses for the client. Each counts against the limit on unread responses
    /// until the stream takes it.
    responses: UnboundedSender<(Vec<O>, Unread)>,
}

/// Runs the commands in a task, so that they keep their share of the limits if the client cancels.
pub(super) fn propose(
    served: Arc<Served>,
    request: Request<wire::ProposeBatchRequest>,
    order: Sequencing,
) -> Result<BoxStream<wire::ProposeBatchResponse>, Status> {
    let (metadata, request, call) = split(request).map_err(Failure::from)?;
    let (responses, mut unread) = unbounded_channel();
    let batch = Batch::<wire::Outcome> { served, metadata, call, responses };
    let commands: Vec<Admitted<wire::ProposeRequest>> =
        batch.admit(&request.cluster_id, &request.requests).map_err(Failure::from)?;
    if order == Sequencing::Chain && !batch.are_chains_enforced(&commands) {
        return Err(Status::unimplemented("a chain needs a typed state"));
    }
    tokio::spawn(async move {
        let in_doubt = batch.propose_all(commands, order).await;
        let expiry = batch.call.terms.began + batch.served.mailbox.timeout();
        drop(batch);
        // Commands of unknown outcome may still be in the leader's log, so they keep their share of
        // the limits for a while, as in `Service::run`.
        if !in_doubt.is_empty() {
            sleep_until(expiry).await;
        }
    });

    let responses = stream::poll_fn(move |cx| unread.poll_recv(cx))
        .map(|(outcomes, _)| wire::ProposeBatchResponse { outcomes });
    Ok(Box::pin(stream::iter([wire::ProposeBatchResponse::default()]).chain(responses).map(Ok)))
}

/// Runs the queries in a task, so that they do not keep their permits while the stream is paused.
pub(super) fn query(
    served: Arc<Served>,
    request: Request<wire::QueryBatchRequest>,
) -> Result<BoxStream<wire::QueryBatchResponse>> {
    let (metadata, request, call) = split(request)?;
    let (responses, mut unread) = unbounded_channel();
    let (parts, mut unread_parts) = unbounded_channel();
    let batch = Batch::<wire::QueryOutcome> { served, metadata, call, responses };
    let queries = batch.admit(&request.cluster_id, &request.requests)?;
    tokio::spawn(async move {
        tokio::select! {
            biased;
            // The client has cancelled the batch.
            () = parts.closed() => {}
            () = batch.answer_all(queries, &parts) => {}
        }
    });

    // Small outcomes overtake the parts of large ones.
    let outcomes = stream::poll_fn(move |cx| match unread.poll_recv(cx) {
        Poll::Ready(Some((outcomes, _))) => Poll::Ready(Some(outcomes)),
        Poll::Ready(None) => unread_parts.poll_recv(cx).map(|part| part.map(|part| vec![part])),
        Poll::Pending => match unread_parts.poll_recv(cx) {
            Poll::Ready(Some(part)) => Poll::Ready(Some(vec![part])),
            Poll::Ready(None) | Poll::Pending => Poll::Pending,
        },
    });
    let responses = outcomes.map(|outcomes| wire::QueryBatchResponse { outcomes });
    Ok(Box::pin(stream::iter([wire::QueryBatchResponse::default()]).chain(responses).map(Ok)))
}

impl<O: Message> Batch<O> {
    /// Decodes the requests of the batch, and counts each against the limits as a call of its own.
    /// The batch as a whole then stops counting.
    fn admit<R: Message + Default>(
        &self,
        cluster_id: &str,
        requests: &[u8],
    ) -> Result<Vec<Admitted<R>>> {
        // The text names nothing, because the client is not authorized yet.
        self.served.check_cluster(cluster_id).map_err(|error| match error {
            Error::WrongCluster(_) => Error::WrongCluster("correct the address".to_owned()),
            _ => Error::not_ready("this node is no member of a cluster"),
        })?;

        let requests = decode::<R>(requests)?;
        self.call.release();
        Ok(requests
            .into_iter()
            .map(|(request, size)| (request, self.call.admit_part(size)))
            .collect())
    }

    /// Replaces a call by its refusal, unless the program admits it.
    async fn authorize(
        &self,
        call: &mut Result<Call>,
        operation: ClientOperation,
        group: Option<&wire::Group>,
    ) {
        let Ok(admitted) = &*call else { return };
        let verdict =
            authorize(admitted, operation, || (self.metadata.clone(), named(group))).await;
        if let Err(refusal) = verdict {
            *call = Err(refusal);
        }
    }

    /// Queues these outcomes for the client, in responses of about [`RESPONSE_BYTES`] at most.
    fn respond(&self, ended: Vec<O>) {
        let mut outcomes = Vec::with_capacity(ended.len());
        let mut size = 0;
        for (left, outcome) in (0..ended.len()).rev().zip(ended) {
            size += outcome.encoded_len();
            outcomes.push(outcome);
            if left == 0 || size >= RESPONSE_BYTES {
                let unread = self.call.count_unread(take(&mut size));
                // An error means that the client has cancelled the call.
                let _ = self.responses.send((take(&mut outcomes), unread));
            }
        }
    }
}

impl Batch<wire::Outcome> {
    /// Whether the replicas would keep the order of these commands. That needs typed states: a
    /// Store of bytes may keep its keys itself, and then knows no chains (R65).
    fn are_chains_enforced(&self, commands: &[Admitted<wire::ProposeRequest>]) -> bool {
        let Served { state, .. } = &*self.served;
        let mut groups = commands.iter().filter_map(|(request, _)| request.group.as_ref());
        // Every typed kind uses MessagePack, so a kind without it is a Store of bytes.
        let has_bytes =
            groups.any(|group| state.types(Some(group)).is_ok_and(|types| !types.is_message_pack));
        !has_bytes
    }

    /// Proposes the commands, and queues their outcomes for the client. Returns the calls whose
    /// outcome is unknown.
    async fn propose_all(
        &self,
        mut commands: Vec<Admitted<wire::ProposeRequest>>,
        order: Sequencing,
    ) -> Vec<Call> {
        // The program's check may take a different time for each command. So a chain is authorized
        // as a whole first, and its commands are then proposed in order.
        if order == Sequencing::Chain {
            let mut checks = Vec::with_capacity(commands.len());
            for (request, call) in &mut commands {
                checks.push(self.authorize(call, ClientOperation::Propose, request.group.as_ref()));
            }
            join_all(checks).await;
        }
        // Boxed, because these futures are large, and would be copied at each move.
        let calls: Vec<_> = (0..)
            .zip(&mut commands)
            .map(|(position, command)| Box::pin(self.propose_one(position, command, order)))
            .collect();
        let mut running = self.call.peer.passes.begin(calls).await;

        let mut in_doubt = Vec::new();
        while let Some(ended) = running.next_outcomes().await {
            let mut outcomes = Vec::with_capacity(ended.len());
            for (outcome, doubted) in ended {
                outcomes.push(outcome);
                in_doubt.extend(doubted.map(|call| *call));
            }
            self.respond(outcomes);
        }
        in_doubt
    }

    /// Proposes one command. Returns its outcome, and also its call if that outcome is unknown.
    ///
    /// It borrows the command and empties it at the end, because a future that owned the command
    /// would hold it twice.
    async fn propose_one(
        &self,
        position: u32,
        (request, call): &mut Admitted<wire::ProposeRequest>,
        order: Sequencing,
    ) -> (wire::Outcome, Option<Box<Call>>) {
        if order == Sequencing::Any {
            self.authorize(call, ClientOperation::Propose, request.group.as_ref()).await;
        }
        let result = match &mut *call {
            Ok(call) => {
                let result = self.served.propose(request, call).await;
                self.served.limits.metrics.ended(Method::Propose, result.is_err());
                result
            }
            // Here and below, `Error::Dropped` only fills the place of the value that is moved out.
            Err(refusal) => Err(Failure::from(replace(refusal, Error::Dropped))),
        };

        *request = wire::ProposeRequest::default();
        let is_unknown = result.as_ref().is_err_and(Failure::is_in_doubt);
        let in_doubt = replace(call, Err(Error::Dropped)).ok().filter(|_| is_unknown).map(Box::new);

        let result = Some(match result {
            Ok(response) => outcome::Result::Response(response),
            Err(failure) => outcome::Result::Refusal(failure.into()),
        });
        (wire::Outcome { position, result }, in_doubt)
    }
}

impl Batch<wire::QueryOutcome> {
    async fn answer_all(
        &self,
        queries: Vec<Admitted<wire::QueryRequest>>,
        parts: &UnboundedSender<wire::QueryOutcome>,
    ) {
        let shared = Shared::default();
        let calls: Vec<_> = (0..)
            .zip(queries)
            .map(|(position, query)| Box::pin(self.answer_one(position, query, &shared, parts)))
            .collect();
        let answering = async {
            let mut running = self.call.peer.passes.begin(calls).await;
            while let Some(ended) = running.next_outcomes().await {
                self.respond(ended.into_iter().flatten().collect());
            }
        };
        tokio::select! {
            biased;
            () = answering => {}
            never = shared.together.run(&self.served, &self.call) => match never {},
        }
    }

    /// Answers one query, and returns its outcome. Returns None for a large answer, which goes to
    /// `parts` in pieces, so that it does not delay the small ones.
    async fn answer_one(
        &self,
        position: u32,
        (request, mut call): Admitted<wire::QueryRequest>,
        shared: &Shared,
        parts: &UnboundedSender<wire::QueryOutcome>,
    ) -> Option<wire::QueryOutcome> {
        self.authorize(&mut call, ClientOperation::Query, request.group.as_ref()).await;
        let result = match call {
            Ok(call) => {
                let result = self.served.query(request, &call, Some(shared)).await;
                self.served.limits.metrics.ended(Method::Query, result.is_err());
                result
            }
            Err(error) => Err(Failure::from(error)),
        };

        let outcome = |result| wire::QueryOutcome { position, result: Some(result) };
        match result {
            // `Call::answer` has already counted a large answer as unread, until its last part is
            // dropped.
            Ok(mut response) if response.answer.len() > SMALL_RESPONSE => {
                while response.answer.len() > PART {
                    let part = response.answer.split_to(PART);
                    parts.send(outcome(query_outcome::Result::Part(part))).ok()?;
                }
                parts.send(outcome(query_outcome::Result::Response(response))).ok()?;
                None
            }
            Ok(response) => Some(outcome(query_outcome::Result::Response(response))),
            Err(failure) => Some(outcome(query_outcome::Result::Refusal(failure.into()))),
        }
    }
}

/// Decodes the requests of a batch, and returns each with its encoded size. The requests are
/// copies, so a slow one does not keep the bytes of the whole batch in memory.
fn decode<R: Message + Default>(mut bytes: &[u8]) -> Result<Vec<(R, usize)>> {
    let mut requests = Vec::new();
    while !bytes.is_empty() {
        if requests.len() == MAX_BATCH {
            return Err(Error::Invalid(format!("a batch has at most {MAX_BATCH} calls")));
        }
        let before = bytes.len();
        let request = R::decode_length_delimited(&mut bytes)
            .map_err(|error| Error::Invalid(format!("the batch is malformed: {error}")))?;
        requests.push((request, before - bytes.len()));
    }
    Ok(requests)
}
