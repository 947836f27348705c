//! Serves `ProposeBatch`.
//!
//! Invariant: each command is authorized, counted against the limits and answered as if it had come
//! alone. So a slow or refused one affects no other.

use std::sync::Arc;

use bytes::Bytes;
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

type Admitted = (wire::ProposeRequest, Result<Call>);

/// Runs the commands in a task, so that they keep their share of the limits if the client cancels.
pub(super) fn start(
    served: Arc<Served>,
    request: Request<wire::ProposeBatchRequest>,
) -> Result<BoxStream<wire::ProposeBatchResponse>> {
    let (metadata, batch, call) = split(request)?;
    let (requests, (respond, mut responses)) = (decode(batch.requests)?, mpsc::unbounded_channel());
    call.release();
    let admit = |(request, size)| (request, call.admit_part(size));
    let admitted: Vec<Admitted> = requests.into_iter().map(admit).collect();
    tokio::spawn(async move {
        let run = |(position, admitted)| {
            propose(&served, (&metadata, &batch.cluster_id), position, admitted)
        };
        let commands: FuturesUnordered<_> = (0..).zip(admitted).map(run).collect();
        let (mut commands, mut in_doubt) = (commands.ready_chunks(MAX_BATCH), Vec::new());
        while let Some(ended) = commands.next().await {
            let mut outcomes = Vec::with_capacity(ended.len());
            for (outcome, call) in ended {
                outcomes.push(outcome);
                in_doubt.extend(call);
            }
            let response = wire::ProposeBatchResponse { outcomes };
            let unread = call.count_unread(response.encoded_len());
            // An error means that the client has cancelled the call.
            let _ = respond.send((response, unread));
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

/// Returns each request with its size.
fn decode(mut bytes: Bytes) -> Result<Vec<(wire::ProposeRequest, usize)>> {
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
    (metadata, cluster_id): (&MetadataMap, &str),
    position: u32,
    (request, call): Admitted,
) -> (wire::Outcome, Option<Call>) {
    let mut in_doubt = None;
    let result = async {
        let (call, asked) = (call?, || (metadata.clone(), named(request.group.as_ref())));
        authorize(&call, ClientOperation::Propose, asked).await?;
        let cluster_id = if cluster_id.is_empty() { &request.cluster_id } else { cluster_id };
        let result = served.propose(&request, cluster_id, &call).await;
        served.limits.metrics.ended(Method::Propose, result.is_err());
        in_doubt = matches!(result, Err(Failure::Error(Error::Unknown { .. }))).then_some(call);
        result
    };
    let result = Some(match result.await {
        Ok(response) => outcome::Result::Response(response),
        Err(failure) => outcome::Result::Refusal(failure.into()),
    });
    (wire::Outcome { position, result }, in_doubt)
}
