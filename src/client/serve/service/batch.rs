//! Serves `ProposeBatch`.
//!
//! Invariant: each command is authorized, counted against the limits and answered as if it had come
//! alone. So a slow or refused one affects no other.

use std::mem::take;
use std::sync::Arc;

use futures::stream::{self, FuturesUnordered, StreamExt};
use prost::Message;
use tokio::sync::mpsc;
use tokio::time::sleep_until;
use tonic::Request;
use tonic::codegen::BoxStream;
use tonic::metadata::MetadataMap;

use super::{Served, named};
use crate::client::failure::Failure;
use crate::client::serve::access::{ClientOperation, authorize, split};
use crate::client::serve::limits::Call;
use crate::client::serve::metrics::Method;
use crate::client::wire::{self, outcome};
use crate::error::{Error, Result};

/// A batch with more commands is refused, because it would keep the thread from other clients.
pub(super) const MAX_BATCH: usize = 256;
/// A response ends with the outcome that brings it to this many bytes.
const RESPONSE_BYTES: usize = 256 << 10;

type Admitted = (wire::ProposeRequest, Result<Call>);

/// Runs the commands in a task, so that they keep their share of the limits if the client cancels.
pub(super) fn start(
    served: Arc<Served>,
    request: Request<wire::ProposeBatchRequest>,
) -> Result<BoxStream<wire::ProposeBatchResponse>> {
    let (metadata, batch, call) = split(request)?;
    // The text names nothing, because the client is not authorized yet.
    served.check_cluster(&batch.cluster_id).map_err(|error| match error {
        Error::WrongCluster(_) => Error::WrongCluster("correct the address".to_owned()),
        _ => Error::NotReady { reason: "this node is no member of a cluster".to_owned() },
    })?;
    let (requests, (respond, mut responses)) =
        (decode(&batch.requests)?, mpsc::unbounded_channel());
    call.release();
    let admit = |(request, size)| (request, call.admit_part(size));
    let admitted: Vec<Admitted> = requests.into_iter().map(admit).collect();
    tokio::spawn(async move {
        let run = |(position, admitted)| propose(&served, &metadata, position, admitted);
        let commands: FuturesUnordered<_> = (0..).zip(admitted).map(run).collect();
        let (mut commands, mut in_doubt) = (commands.ready_chunks(MAX_BATCH), Vec::new());
        while let Some(ended) = commands.next().await {
            let (mut outcomes, mut size) = (Vec::with_capacity(ended.len()), 0);
            for (left, (outcome, doubted)) in (0..ended.len()).rev().zip(ended) {
                size += outcome.encoded_len();
                outcomes.push(outcome);
                in_doubt.extend(doubted);
                if left == 0 || size >= RESPONSE_BYTES {
                    let response = wire::ProposeBatchResponse { outcomes: take(&mut outcomes) };
                    // An error means that the client has cancelled the call.
                    let _ = respond.send((response, call.count_unread(take(&mut size))));
                }
            }
        }
        drop(respond);
        // As after a single command.
        if !in_doubt.is_empty() {
            sleep_until(call.terms.began + served.mailbox.timeout()).await;
        }
    });
    let outcomes = stream::poll_fn(move |cx| responses.poll_recv(cx)).map(|(response, _)| response);
    Ok(Box::pin(stream::iter([Default::default()]).chain(outcomes).map(Ok)))
}

/// Returns each request with its size. It is a copy, which does not keep the rest of the batch.
fn decode(mut bytes: &[u8]) -> Result<Vec<(wire::ProposeRequest, usize)>> {
    let mut requests = Vec::new();
    while !bytes.is_empty() {
        if requests.len() == MAX_BATCH {
            return Err(Error::Invalid(format!("a batch has at most {MAX_BATCH} commands")));
        }
        let before = bytes.len();
        let request = wire::ProposeRequest::decode_length_delimited(&mut bytes)
            .map_err(|error| Error::Invalid(format!("the batch is malformed: {error}")))?;
        requests.push((request, before - bytes.len()));
    }
    Ok(requests)
}

/// Also returns the call of a command whose outcome is unknown.
async fn propose(
    served: &Served,
    metadata: &MetadataMap,
    position: u32,
    (request, call): Admitted,
) -> (wire::Outcome, Option<Call>) {
    let mut in_doubt = None;
    let result = async {
        let (call, asked) = (call?, || (metadata.clone(), named(request.group.as_ref())));
        let run = || async {
            authorize(&call, ClientOperation::Propose, asked).await?;
            let result = served.propose(&request, &call).await;
            served.limits.metrics.ended(Method::Propose, result.is_err());
            result
        };
        let result = call.paced(1, run).await;
        in_doubt = matches!(result, Err(Failure::Error(Error::Unknown { .. }))).then_some(call);
        result
    };
    let result = Some(match result.await {
        Ok(response) => outcome::Result::Response(response),
        Err(failure) => outcome::Result::Refusal(failure.into()),
    });
    (wire::Outcome { position, result }, in_doubt)
}
