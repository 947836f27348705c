//! Sends the concurrent commands of one connection together, without a timer.
//!
//! Invariants:
//! - A command never waits for the outcome of another one. A lone one is a plain `Propose`.
//! - A command whose caller has given up is not sent.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use prost::Message;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Instant, timeout};
use tonic::{Code, Status};

use super::error_pages::ErrorPages;
use super::failure::{Failure, status_of};
use super::metadata::Channel;
use super::wire::{self, cluster_client::ClusterClient, outcome};
use crate::base::lock::lock;

/// While this many batches are on their way to the node, commands wait for the next one.
const MAX_UNCONFIRMED: usize = 4;
/// A batch counts among those for at most this long. A proxy may have passed it to a frozen node.
const CONFIRMATION: Duration = Duration::from_millis(50);
/// For this long after a proxy has not routed a batch, commands go alone.
const PAUSE: Duration = Duration::from_secs(60);
/// The most bytes of commands in a batch. A larger command is sent alone.
const MAX_BYTES: usize = 256 << 10;
/// An upper bound for the bytes of a length and a tag.
const FRAMING: usize = 16;
/// How long a stream without callers is left to end. Proxies limit the number of resets.
const LINGER: Duration = Duration::from_secs(1);

/// None if the command was not sent, and must go alone.
type Outcome = Option<Result<wire::ProposeResponse, Status>>;

#[derive(Debug)]
struct Queued {
    request: wire::ProposeRequest,
    since: Instant,
    caller: oneshot::Sender<Outcome>,
}

/// The end of that pause, for all connections of a client.
pub(super) type Pause = Arc<Mutex<Option<Instant>>>;

#[derive(Debug)]
pub(super) struct Batcher {
    /// That of the connection. The runtime of a caller may stop once that caller has its outcome.
    pub(super) runtime: Handle,
    pause: Pause,
    service: ClusterClient<ErrorPages<Channel>>,
    cluster_id: String,
    max_bytes: usize,
    /// 0 if the node takes no batches.
    max_commands: usize,
    /// Each command in progress holds a clone.
    commands: Arc<()>,
    unconfirmed: Arc<Semaphore>,
    /// None unless a task is about to send it.
    queue: Mutex<Option<VecDeque<Queued>>>,
}

impl Batcher {
    pub(super) fn new(channel: Channel, node: &wire::DescribeResponse, pause: Pause) -> Arc<Self> {
        let limit = node.max_message_size.min(MAX_BYTES as u64) as usize;
        Arc::new(Self {
            runtime: Handle::current(),
            pause,
            service: ClusterClient::new(ErrorPages(channel)).max_decoding_message_size(usize::MAX),
            cluster_id: node.cluster_id.clone(),
            max_bytes: limit.saturating_sub(node.cluster_id.len() + FRAMING),
            max_commands: node.max_batch as usize,
            commands: Arc::default(),
            unconfirmed: Semaphore::new(MAX_UNCONFIRMED).into(),
            queue: Mutex::default(),
        })
    }

    pub(super) fn is_supported(&self) -> bool {
        self.max_commands > 0 && lock(&self.pause).is_none_or(|end| end <= Instant::now())
    }

    /// Whether a command is in progress.
    pub(super) fn is_busy(&self) -> bool {
        Arc::strong_count(&self.commands) > 1
    }

    /// Adds the id of the cluster to a request, and sends it.
    pub(super) async fn propose(
        self: &Arc<Self>,
        request: wire::ProposeRequest,
    ) -> Result<wire::ProposeResponse, Status> {
        let (is_concurrent, _in_progress) = (self.is_busy(), self.commands.clone());
        if is_concurrent && self.is_supported() && request.encoded_len() + FRAMING <= self.max_bytes
        {
            let lost = |_| Some(Err(Status::unavailable("the batch has ended without an outcome")));
            if let Some(outcome) = self.push(request.clone()).await.unwrap_or_else(lost) {
                return outcome;
            }
        }
        let request = wire::ProposeRequest { cluster_id: self.cluster_id.clone(), ..request };
        // Boxed, so that it does not enlarge the future of every call.
        Ok(Box::pin(self.service.clone().propose(request)).await?.into_inner())
    }

    fn push(self: &Arc<Self>, request: wire::ProposeRequest) -> oneshot::Receiver<Outcome> {
        let ((caller, outcome), since) = (oneshot::channel(), Instant::now());
        let mut queue = lock(&self.queue);
        let is_first = queue.is_none();
        queue.get_or_insert_default().push_back(Queued { request, since, caller });
        drop(queue);
        if is_first {
            self.runtime.spawn(Flush(Some(self.clone())).run());
        }
        outcome
    }

    /// Sends a batch from the front of `queue`, in a task.
    fn send(self: &Arc<Self>, queue: &mut VecDeque<Queued>, permit: OwnedSemaphorePermit) {
        let now = Instant::now();
        let size = |queued: &Queued| queued.request.encoded_len() + FRAMING;
        let expected = queue.front().map_or(0, size) * queue.len();
        let mut requests = Vec::with_capacity(expected.min(self.max_bytes));
        let mut callers = Vec::with_capacity(queue.len());
        while callers.len() < self.max_commands
            && queue.front().is_some_and(|next| requests.len() + size(next) <= self.max_bytes)
            && let Some(Queued { mut request, since, caller }) = queue.pop_front()
        {
            let waited = now.saturating_duration_since(since).as_millis() as u64;
            request.timeout_ms = request.timeout_ms.saturating_sub(waited).max(1);
            if !caller.is_closed() && request.encode_length_delimited(&mut requests).is_ok() {
                callers.push(Some(caller));
            }
        }
        let (this, cluster_id) = (self.clone(), self.cluster_id.clone());
        tokio::spawn(async move {
            let request = wire::ProposeBatchRequest { requests: requests.into(), cluster_id };
            let Some(Err(status)) = this.exchange(request, &mut callers, permit).await else {
                return;
            };
            // A proxy may have chosen a node of an earlier release, or may refuse the method.
            let is_unknown_method = status.code() == Code::Unimplemented
                || (matches!(status.code(), Code::PermissionDenied | Code::OutOfRange)
                    && Failure::of(&status).is_none());
            if is_unknown_method {
                *lock(&this.pause) = Some(Instant::now() + PAUSE);
            }
            for caller in callers.into_iter().flatten() {
                // The caller may have gone.
                drop(caller.send((!is_unknown_method).then(|| Err(status.clone()))));
            }
        });
    }

    /// Passes each outcome to its caller. None if all callers have given up.
    async fn exchange(
        &self,
        request: wire::ProposeBatchRequest,
        callers: &mut Callers,
        permit: OwnedSemaphorePermit,
    ) -> Option<Result<(), Status>> {
        let mut service = self.service.clone();
        let confirmed = async {
            let mut confirmed = pin!(service.propose_batch(request));
            let early = timeout(CONFIRMATION, &mut confirmed).await;
            drop(permit);
            if let Ok(response) = early { response } else { confirmed.await }
        };
        let mut responses = match while_wanted(callers, confirmed).await? {
            Ok(responses) => responses.into_inner(),
            Err(status) => return Some(Err(status)),
        };
        loop {
            let outcomes = match while_wanted(callers, responses.message()).await? {
                Ok(Some(response)) => response.outcomes,
                end => return Some(end.map(drop)),
            };
            for wire::Outcome { position, result } in outcomes {
                let caller = callers.get_mut(position as usize).and_then(Option::take);
                let Some((caller, result)) = caller.zip(result) else { continue };
                drop(caller.send(Some(match result {
                    outcome::Result::Response(response) => Ok(response),
                    outcome::Result::Refusal(refusal) => Err(status_of(refusal)),
                })));
            }
        }
    }
}

/// The callers of a batch. None stands for one that has its outcome.
type Callers = [Option<oneshot::Sender<Outcome>>];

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

/// The task that sends the queue. None once it has taken that.
struct Flush(Option<Arc<Batcher>>);

impl Flush {
    async fn run(mut self) -> Option<()> {
        // The other callers that are ready to run add their commands first.
        tokio::task::yield_now().await;
        let mut permit = self.0.as_ref()?.unconfirmed.clone().acquire_owned().await.ok()?;
        let batcher = self.0.take()?;
        let mut queue = lock(&batcher.queue).take()?;
        loop {
            batcher.send(&mut queue, permit);
            queue.front()?;
            permit = batcher.unconfirmed.clone().acquire_owned().await.ok()?;
        }
    }
}

/// If the runtime of the task ends first, callers in other runtimes send their commands themselves.
impl Drop for Flush {
    fn drop(&mut self) {
        let queue = self.0.take().and_then(|batcher| lock(&batcher.queue).take());
        queue.into_iter().flatten().for_each(|queued| drop(queued.caller.send(None)));
    }
}
