//! Sends the concurrent commands, or the concurrent queries, of one connection together, without a
//! timer.
//!
//! A gRPC call costs much more than one more request inside a call. So each connection has a
//! `Batcher` for commands, one for queries, and one for the chains of `propose_many`. A *batch* is
//! one gRPC call with many requests, whose outcomes stream back one by one. The node *confirms* a
//! batch by sending the headers of that stream.
//!
//! A request goes through these steps:
//! 1. `Batcher::call` sends it alone if no other call is in progress, and otherwise queues it.
//! 2. The first queued request starts a `Flush` task. That task lets more requests gather, and
//!    waits until fewer than `MAX_UNCONFIRMED` batches are unconfirmed.
//! 3. `Batcher::send` sends each batch in a task of its own, which passes the outcomes to the
//!    callers.
//!
//! The module `chain` builds its batches itself, and uses only step 3.
//!
//! Invariants:
//! - A call never waits for the outcome of another one. A lone one is a plain `Propose` or `Query`.
//! - A call whose caller has given up is not sent.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use prost::Message;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstCodec;

use super::error_pages::ErrorPages;
use super::failure::{Failure, status_of};
use super::metadata::Channel;
use super::wire::{self, cluster_client::ClusterClient, query_outcome};
use crate::base::lock::lock;
use crate::store::cursor::Date;
use crate::types::Index;

/// While this many batches are sent but not confirmed, further calls wait in the queue.
const MAX_UNCONFIRMED: usize = 4;
/// A batch counts towards `MAX_UNCONFIRMED` for at most this long. So a link with a long round trip
/// can carry more batches, and a batch that a proxy has passed to a frozen node blocks no others.
const CONFIRMATION: Duration = Duration::from_millis(5);
/// A batch yields to other callers at most this often before it is sent.
const MAX_YIELDS: usize = 5;
/// After a node or a proxy has refused the method of a batch, calls are sent alone for this long.
const PAUSE: Duration = Duration::from_secs(60);
/// The most bytes of requests in a batch. A larger request is sent alone.
const MAX_BYTES: usize = 256 << 10;
/// The most bytes of requests in a chain. It is more than for a batch, because a call of
/// `propose_many` has only one chain in flight.
pub(super) const MAX_CHAIN_BYTES: usize = 1 << 20;
/// An upper bound for the bytes of a length and a tag.
const FRAMING: usize = 16;
/// How long a stream may stay open after all its callers have gone. Dropping it earlier would reset
/// it, and proxies limit the number of resets.
const LINGER: Duration = Duration::from_secs(1);

/// A reply or an answer, as a node has sent it.
#[derive(Debug)]
pub(super) struct Answered {
    pub(super) data: Vec<u8>,
    pub(super) index: Index,
    pub(super) date: Date,
}

/// What the caller of a queued request gets. None if the node has not taken the request, so that
/// the caller must send it alone.
pub(super) type Outcome = Option<Result<Answered, Status>>;

/// A method that takes many requests. All of them have the same messages on the wire.
#[derive(Clone, Copy, Debug)]
pub(super) enum Method {
    Commands,
    Chain,
    Queries,
}

impl Method {
    fn path(self) -> PathAndQuery {
        PathAndQuery::from_static(match self {
            Self::Commands => "/raftline.client.v1.Cluster/ProposeBatch",
            Self::Chain => "/raftline.client.v1.Cluster/ProposeChain",
            Self::Queries => "/raftline.client.v1.Cluster/QueryBatch",
        })
    }
}

/// A request without the id of the cluster, which a batch names once.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Command(wire::ProposeRequest),
    Query(wire::QueryRequest),
}

impl Request {
    /// An upper bound for its bytes in a batch.
    fn size(&self) -> usize {
        match self {
            Self::Command(request) => request.encoded_len() + FRAMING,
            Self::Query(request) => request.encoded_len() + FRAMING,
        }
    }

    /// Subtracts the time in the queue from the timeout that the node gets. At least 1 ms remains,
    /// because the node would replace 0 by its default timeout.
    fn shorten_timeout(&mut self, waited: Duration) {
        let timeout_ms = match self {
            Self::Command(request) => &mut request.timeout_ms,
            Self::Query(request) => &mut request.timeout_ms,
        };
        *timeout_ms = timeout_ms.saturating_sub(waited.as_millis() as u64).max(1);
    }
}

/// A request that waits for its batch.
#[derive(Debug)]
struct Queued {
    request: Request,
    /// When the request was queued.
    since: Instant,
    caller: oneshot::Sender<Outcome>,
}

/// Encoded requests, and their callers in the same order.
#[derive(Default)]
pub(super) struct Batch {
    requests: Vec<u8>,
    callers: Vec<Option<oneshot::Sender<Outcome>>>,
}

impl Batch {
    pub(super) fn add(&mut self, request: &Request, caller: oneshot::Sender<Outcome>) {
        let encoded = match request {
            Request::Command(request) => request.encode_length_delimited(&mut self.requests),
            Request::Query(request) => request.encode_length_delimited(&mut self.requests),
        };
        if encoded.is_ok() {
            self.callers.push(Some(caller));
        }
    }
}

/// When the [`PAUSE`] of one method ends. All connections of a client share it.
pub(super) type Pause = Arc<Mutex<Option<Instant>>>;

/// Sends the requests of one method on one connection.
#[derive(Debug)]
pub(super) struct Batcher {
    /// The runtime of the connection. A caller's runtime may stop once that caller has its outcome.
    pub(super) runtime: Handle,
    method: Method,
    pause: Pause,
    channel: ErrorPages<Channel>,
    cluster_id: String,
    /// The most bytes of encoded requests in one batch.
    max_bytes: usize,
    /// The most requests in one batch. 0 if the node lacks the method.
    max_requests: usize,
    /// Counts the calls in progress: each holds a clone.
    calls: Arc<()>,
    /// A permit for each batch that may be on its way to the node ([`MAX_UNCONFIRMED`]).
    unconfirmed: Arc<Semaphore>,
    /// The calls that wait for a batch. None unless a [`Flush`] task is about to send them.
    queue: Mutex<Option<VecDeque<Queued>>>,
}

impl Batcher {
    pub(super) fn new(
        method: Method,
        channel: Channel,
        node: &wire::DescribeResponse,
        pause: Pause,
    ) -> Arc<Self> {
        let (max_requests, max_bytes) = match method {
            Method::Commands => (node.max_batch, MAX_BYTES),
            // The caller applies `max_chain`.
            Method::Chain => (node.max_batch, MAX_CHAIN_BYTES),
            Method::Queries => (node.max_query_batch, MAX_BYTES),
        };
        let limit = node.max_message_size.min(max_bytes as u64) as usize;
        Arc::new(Self {
            runtime: Handle::current(),
            method,
            pause,
            channel: ErrorPages(channel),
            cluster_id: node.cluster_id.clone(),
            max_bytes: limit.saturating_sub(node.cluster_id.len() + FRAMING),
            max_requests: max_requests as usize,
            calls: Arc::default(),
            unconfirmed: Semaphore::new(MAX_UNCONFIRMED).into(),
            queue: Mutex::default(),
        })
    }

    /// Whether the node takes batches of this method, and none was refused within the last `PAUSE`.
    pub(super) fn is_supported(&self) -> bool {
        self.max_requests > 0 && lock(&self.pause).is_none_or(|end| end <= Instant::now())
    }

    /// Whether a call is in progress.
    pub(super) fn is_busy(&self) -> bool {
        Arc::strong_count(&self.calls) > 1
    }

    pub(super) fn fits(&self, batch: &Batch, request: &Request) -> bool {
        batch.callers.len() < self.max_requests
            && batch.requests.len() + request.size() <= self.max_bytes
    }

    /// Sends a request, in a batch if other calls are in progress.
    pub(super) async fn call(self: &Arc<Self>, request: Request) -> Result<Answered, Status> {
        // This is read before the next line counts this call as well.
        let is_concurrent = self.is_busy();
        let _in_progress = self.calls.clone();
        if is_concurrent
            && self.is_supported()
            && request.size() <= self.max_bytes
            && let Some(result) = outcome(self.push(request.clone())).await
        {
            return result;
        }
        // Boxed, so that it does not enlarge the future of every call.
        Box::pin(self.call_alone(request)).await
    }

    async fn call_alone(&self, request: Request) -> Result<Answered, Status> {
        let cluster_id = self.cluster_id.clone();
        let mut service =
            ClusterClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        match request {
            Request::Command(request) => {
                let request = wire::ProposeRequest { cluster_id, ..request };
                let response = service.propose(request).await?.into_inner();
                Ok(Answered {
                    data: response.reply.into(),
                    index: response.index,
                    date: Date(response.date),
                })
            }
            Request::Query(request) => {
                let request = wire::QueryRequest { cluster_id, ..request };
                let response = service.query(request).await?.into_inner();
                Ok(Answered {
                    data: response.answer.into(),
                    index: response.index,
                    date: Date(response.date),
                })
            }
        }
    }

    /// Queues a request, and starts a `Flush` task unless one is waiting already.
    fn push(self: &Arc<Self>, request: Request) -> oneshot::Receiver<Outcome> {
        let (caller, outcome) = oneshot::channel();
        let since = Instant::now();
        let mut queue = lock(&self.queue);
        let is_first = queue.is_none();
        queue.get_or_insert_default().push_back(Queued { request, since, caller });
        drop(queue);

        if is_first {
            self.runtime.spawn(Flush(Some(self.clone())).run());
        }
        outcome
    }

    /// Yields while other callers keep adding requests. One response wakes many of them, and a
    /// batch for the first few would cost as much as one for all.
    async fn gather(&self) {
        let mut seen = 0;
        for _ in 0..MAX_YIELDS {
            tokio::task::yield_now().await;
            let queued = lock(&self.queue).as_ref().map_or(0, VecDeque::len);
            if queued == seen || queued >= self.max_requests {
                return;
            }
            seen = queued;
        }
    }

    /// Takes a batch from the front of `queue`, and drops the requests whose callers have gone.
    fn next_batch(&self, queue: &mut VecDeque<Queued>) -> Batch {
        let now = Instant::now();
        let expected = queue.front().map_or(0, |first| first.request.size()) * queue.len();
        let mut batch = Batch {
            requests: Vec::with_capacity(expected.min(self.max_bytes)),
            callers: Vec::with_capacity(queue.len()),
        };

        while queue.front().is_some_and(|next| self.fits(&batch, &next.request))
            && let Some(Queued { mut request, since, caller }) = queue.pop_front()
        {
            if !caller.is_closed() {
                request.shorten_timeout(now.saturating_duration_since(since));
                batch.add(&request, caller);
            }
        }
        batch
    }

    /// Sends a batch in a task, which holds `permit` until the node has confirmed it.
    pub(super) fn send(self: &Arc<Self>, batch: Batch, permit: Option<OwnedSemaphorePermit>) {
        let Batch { requests, mut callers } = batch;
        let this = self.clone();
        self.runtime.spawn(async move {
            // Only a failure of the whole stream has to be passed on. After a normal end, a caller
            // without an outcome gets an error because its sender is dropped.
            let Some(Err(status)) = this.exchange(requests, &mut callers, permit).await else {
                return;
            };

            // A proxy may refuse the method or the size of the batch. A status without our trailer
            // (`Failure::of`) does not come from the service.
            let is_unknown_method = status.code() == Code::Unimplemented
                || (matches!(status.code(), Code::PermissionDenied | Code::OutOfRange)
                    && Failure::of(&status).is_none());
            if is_unknown_method {
                *lock(&this.pause) = Some(Instant::now() + PAUSE);
            }

            for caller in callers.into_iter().flatten() {
                let outcome = if is_unknown_method { None } else { Some(Err(status.clone())) };
                // The caller may have gone.
                let _ = caller.send(outcome);
            }
        });
    }

    /// Starts the gRPC call of a batch, and returns once the node has confirmed it. The messages
    /// for queries serve all three methods, because they have the same bytes on the wire.
    async fn open(&self, requests: Vec<u8>) -> Result<Streaming<wire::QueryBatchResponse>, Status> {
        let cluster_id = self.cluster_id.clone();
        let request = wire::QueryBatchRequest { requests: requests.into(), cluster_id };
        let mut grpc = Grpc::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        grpc.ready().await.map_err(|error| Status::unknown(error.to_string()))?;
        let codec = ProstCodec::<wire::QueryBatchRequest, wire::QueryBatchResponse>::default();
        let opened = grpc.server_streaming(tonic::Request::new(request), self.method.path(), codec);
        Ok(opened.await?.into_inner())
    }

    /// Sends a batch, and passes each outcome to its caller. Returns how the stream has ended, or
    /// None if all callers have given up before that.
    async fn exchange(
        &self,
        requests: Vec<u8>,
        callers: &mut Callers,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Option<Result<(), Status>> {
        let confirmed = async {
            let mut confirmed = pin!(self.open(requests));
            // The permit is released at the confirmation, or after `CONFIRMATION` at the latest.
            let early = timeout(CONFIRMATION, &mut confirmed).await;
            drop(permit);
            if let Ok(response) = early { response } else { confirmed.await }
        };
        let mut responses = match while_wanted(callers, confirmed).await? {
            Ok(responses) => responses,
            Err(status) => return Some(Err(status)),
        };

        let mut parts = BTreeMap::new();
        loop {
            let outcomes = match while_wanted(callers, responses.message()).await? {
                Ok(Some(response)) => response.outcomes,
                end => return Some(end.map(drop)),
            };
            for outcome in outcomes {
                deliver(outcome, callers, &mut parts);
            }
        }
    }
}

/// Waits for the outcome of one request of a batch.
pub(super) async fn outcome(receiver: oneshot::Receiver<Outcome>) -> Outcome {
    let lost = |_| Some(Err(Status::unavailable("the batch has ended without an outcome")));
    receiver.await.unwrap_or_else(lost)
}

/// The callers of a batch. None stands for one that has its outcome.
type Callers = [Option<oneshot::Sender<Outcome>>];

/// Passes one outcome to the caller at its position. A large answer arrives in several parts, and
/// `parts` holds the bytes that have arrived so far for each position.
fn deliver(outcome: wire::QueryOutcome, callers: &mut Callers, parts: &mut BTreeMap<u32, Vec<u8>>) {
    let wire::QueryOutcome { position, result } = outcome;
    let Some(caller) = callers.get_mut(position as usize) else { return };
    let mut data = parts.remove(&position).unwrap_or_default();
    let result = match result {
        Some(query_outcome::Result::Part(part)) => {
            data.extend_from_slice(&part);
            parts.insert(position, data);
            return;
        }
        Some(query_outcome::Result::Response(response)) => {
            data.extend_from_slice(&response.answer);
            Ok(Answered { data, index: response.index, date: Date(response.date) })
        }
        Some(query_outcome::Result::Refusal(refusal)) => Err(status_of(refusal)),
        None => Err(Status::unavailable("the node has sent an outcome of an unknown sort")),
    };
    if let Some(caller) = caller.take() {
        // The caller may have gone.
        let _ = caller.send(Some(result));
    }
}

/// Awaits `future`. None once no caller has been waiting for [`LINGER`].
async fn while_wanted<F: Future>(callers: &mut Callers, future: F) -> Option<F::Output> {
    let abandoned = async {
        for caller in callers.iter_mut().flatten() {
            caller.closed().await;
        }
        tokio::time::sleep(LINGER).await;
    };
    tokio::select! {
        biased;
        output = future => Some(output),
        () = abandoned => None,
    }
}

/// The task that sends the queue of a batcher. It holds None once it has taken the queue.
struct Flush(Option<Arc<Batcher>>);

impl Flush {
    /// Sends the whole queue. The result has no meaning: it only allows the use of `?`.
    async fn run(mut self) -> Option<()> {
        self.0.as_ref()?.gather().await;
        let mut permit = self.0.as_ref()?.unconfirmed.clone().acquire_owned().await.ok()?;

        // From here on, `drop` leaves the batcher alone, and the next request starts a new task.
        let batcher = self.0.take()?;
        let mut queue = lock(&batcher.queue).take()?;
        loop {
            batcher.send(batcher.next_batch(&mut queue), Some(permit));
            if queue.is_empty() {
                return None;
            }
            permit = batcher.unconfirmed.clone().acquire_owned().await.ok()?;
        }
    }
}

/// If the runtime of the task ends first, callers in other runtimes send their requests themselves.
impl Drop for Flush {
    fn drop(&mut self) {
        let queue = self.0.take().and_then(|batcher| lock(&batcher.queue).take());
        for queued in queue.into_iter().flatten() {
            let _ = queued.caller.send(None);
        }
    }
}
