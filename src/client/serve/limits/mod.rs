//! Enforces the limits of [`ServeOptions`] on requests (R39).
//!
//! `Limits` counts what all clients of the node use, and a `Peer` what one connection uses.
//! `routes` creates a `Call` for each request, which adds to both until it is dropped. A *watcher*
//! is an open stream of changes. A query also needs a permit, because only a few queries
//! run at the same time. The submodule `order` spreads the calls of a busy connection over
//! *passes* of the thread, and `responses` bounds the responses that clients have not read.
//!
//! Invariants:
//! - A request counts from its headers on, and its bytes as they arrive, before they are decoded.
//! - It counts until the node has finished with it, even if the client has cancelled it. Only a
//!   query ends with its cancellation.
//! - One connection holds at most three times what is still free, so it leaves room for others.
//! - A request that exceeds a limit is refused. It waits only for the permit of a query, and
//!   for its pass.
//! - The calls of one group among many hold no more than is still free, so half at most. A group
//!   that is hot or hangs then refuses only its own callers.

pub(super) mod order;
pub(super) mod responses;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use futures::{StreamExt, stream};
use slog::warn;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::codegen::{BoxStream, http::HeaderMap};
use tonic::{Code, Status};

use super::metrics::{Limit, Metrics};
use super::{ClientCall, ServeOptions, headers};
use crate::base::lock::lock;
use crate::base::logger::Throttle;
use crate::client::failure::Failure;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::host::Phase;
use crate::storage::vfs::max_open_files;
use crate::transport::grpc::outside::ClientIdentity;
use crate::types::NodeId;
use responses::Responses;

/// The bytes that gRPC puts before a message.
const GRPC_PREFIX: usize = 5;
/// A longer timeout of a client is reduced to this, or to `Config::request_timeout` if that is more.
const MAX_TIMEOUT: Duration = Duration::from_secs(60);
/// For each this many connections, the clients wait one more interval between two `Describe`s.
const CONNECTIONS_PER_INTERVAL: usize = 128;
/// The most queries of clients that run at once; the others wait. A database has twice as many
/// readers, so that the program's own reads find one.
const MAX_QUERIES: usize = 8;
/// The same for one connection.
const MAX_PEER_QUERIES: usize = 6;
/// The most streams of the health service on one connection. Further ones are refused.
const MAX_HEALTH_STREAMS: usize = 16;
/// A connection may hold this many times what is still free of a limit. More is refused.
const PEER_SHARE: usize = 3;
/// Commands leave one in this many of `max_calls` free, because they can wait for an overloaded
/// Store, and would then shut out all queries (R69).
const CALLS_PER_SPARE: usize = 32;

/// Whether a connection that holds `own` of `all` has more than its share of `bound`. With a bound
/// of 1024 and no other connection, it may hold 768, which is three times the 256 that remain free.
fn exceeds_share(own: usize, all: usize, bound: usize) -> bool {
    own > PEER_SHARE * bound.saturating_sub(all)
}

/// What one connection uses now.
#[derive(Debug)]
pub(super) struct Peer {
    pub(super) identity: Option<Arc<ClientIdentity>>,
    calls: AtomicUsize,
    request_bytes: AtomicUsize,
    /// How many of its responses are not written yet. The next field has their size.
    responses: AtomicUsize,
    response_bytes: AtomicUsize,
    /// When the connection has last written a full part of a large response, as the value of
    /// `Responses::sweeps`, which counts seconds.
    read_at: AtomicU64,
    pub(super) passes: order::Passes,
    queries: Arc<Semaphore>,
    pub(super) health_streams: Arc<Semaphore>,
    /// Each of its watchers holds a clone.
    watchers: Arc<()>,
}

impl Peer {
    pub(super) fn new(identity: Option<ClientIdentity>) -> Self {
        Self {
            identity: identity.map(Arc::new),
            calls: AtomicUsize::new(0),
            request_bytes: AtomicUsize::new(0),
            responses: AtomicUsize::new(0),
            response_bytes: AtomicUsize::new(0),
            read_at: AtomicU64::new(0),
            passes: order::Passes::default(),
            queries: Semaphore::new(MAX_PEER_QUERIES).into(),
            health_streams: Semaphore::new(MAX_HEALTH_STREAMS).into(),
            watchers: Arc::default(),
        }
    }
}

/// The place of a watcher on its node. The two references count it for its connection and for its
/// client.
pub(super) type WatchPermit = (OwnedSemaphorePermit, [Arc<()>; 2]);
/// The permit of a query, on its connection and on its node.
pub(super) type QueryPermit = [OwnedSemaphorePermit; 2];

/// What the clients of a node use now.
#[derive(Debug)]
pub(super) struct Limits {
    pub(super) options: ServeOptions,
    pub(super) metrics: Metrics,
    pub(super) connections: Arc<Semaphore>,
    watchers: Arc<Semaphore>,
    /// Counts the watchers of each client, by the id in its header: each holds a strong reference.
    /// A `Client` opens a connection for each watcher, so the count of a connection would not limit
    /// it.
    clients: Mutex<BTreeMap<u64, Weak<()>>>,
    calls: AtomicUsize,
    request_bytes: AtomicUsize,
    responses: Responses,
    queries: Arc<Semaphore>,
    /// The number of calls and their bytes, for each group that has calls. The key is a hash of its
    /// kind and name.
    groups: Mutex<BTreeMap<u64, [usize; 2]>>,
    pub(super) mailbox: Mailbox,
    pub(super) began: Instant,
    throttle: Mutex<Throttle>,
}

impl Limits {
    pub(super) fn new(mut options: ServeOptions, mailbox: Mailbox, node: NodeId) -> Self {
        options.max_connections = options.max_connections.min(max_open_files() / 2);
        Self {
            metrics: Metrics::register(node),
            connections: Arc::new(Semaphore::new(options.max_connections)),
            watchers: Arc::new(Semaphore::new(options.max_watchers)),
            clients: Mutex::default(),
            calls: AtomicUsize::new(0),
            request_bytes: AtomicUsize::new(0),
            responses: Responses::default(),
            queries: Arc::new(Semaphore::new(MAX_QUERIES)),
            groups: Mutex::default(),
            options,
            mailbox,
            began: Instant::now(),
            throttle: Mutex::default(),
        }
    }

    /// The part of a limit of `Config` that the clients of this node may use: half of the limit,
    /// divided by the number of members.
    fn share(&self, limit: u64) -> usize {
        usize::try_from(self.mailbox.share_of(limit)).unwrap_or(usize::MAX)
    }

    fn max_calls(&self) -> usize {
        self.options.max_calls.min(self.share(self.mailbox.replica.config.max_pending_requests))
    }

    pub(super) fn max_request_bytes(&self) -> usize {
        let share = self.share(self.mailbox.replica.config.max_uncommitted_size);
        self.options.max_request_bytes.min(share)
    }

    /// Counts a refusal at this limit, and logs it unless the log is throttled.
    fn note(&self, limit: Limit, bound: usize) {
        self.metrics.refused(limit);
        let Some(suppressed) = lock(&self.throttle).admit() else { return };
        warn!(self.mailbox.replica.logger, "refusing clients at a limit of ServeOptions";
            "limit" => limit.name(), "bound" => bound, "left_out_before" => suppressed);
    }

    fn overloaded(&self, limit: Limit, bound: usize) -> Error {
        self.note(limit, bound);
        Error::Overloaded { what: limit.name(), bound: bound as u64 }
    }

    pub(super) fn too_large(&self) -> Error {
        let limit = self.options.max_message_size;
        self.note(Limit::MessageSize, limit);
        Error::Invalid(format!("the request is over the limit of {limit} bytes (max_message_size)"))
    }

    pub(super) fn refuse_connection(&self) {
        self.note(Limit::Connections, self.options.max_connections);
    }

    /// Admits a request whose headers have arrived. Fails if there are too many calls, or if its
    /// connection has too many unread responses.
    pub(super) fn admit_call(
        self: &Arc<Self>,
        peer: Arc<Peer>,
        headers: &HeaderMap,
        is_command: bool,
    ) -> Result<Arc<Call>> {
        let began = Instant::now();
        let max_calls = self.max_calls();
        let spare_calls = if is_command { max_calls / CALLS_PER_SPARE } else { 0 };
        let terms = Terms {
            began,
            grpc_deadline: headers::timeout(headers).map(|timeout| began + timeout),
            wants_plain: headers::wants_plain(headers),
            watcher: headers::watcher(headers),
            max_calls: max_calls - spare_calls,
            max_bytes: self.max_request_bytes(),
        };
        self.admit(peer, terms).map(Arc::new)
    }

    fn admit(self: &Arc<Self>, peer: Arc<Peer>, terms: Terms) -> Result<Call> {
        // Both are the counts before this call.
        let own = peer.calls.fetch_add(1, Relaxed);
        let all = self.calls.fetch_add(1, Relaxed);
        // If the call is refused, dropping it takes both counts back.
        let call = Call {
            limits: self.clone(),
            peer,
            terms,
            caller: OnceLock::new(),
            count: AtomicUsize::new(1),
            bytes: AtomicUsize::new(0),
            group: OnceLock::new(),
        };

        if all >= terms.max_calls || exceeds_share(own, all, terms.max_calls) {
            return Err(self.overloaded(Limit::Calls, terms.max_calls));
        }
        call.check_room(0).map(|()| call)
    }

    fn open_connections(&self) -> usize {
        self.options.max_connections - self.connections.available_permits()
    }

    /// How many refreshes of the members a client should skip. Those of a large fleet would cost
    /// the node more than its commands.
    pub(super) fn spared_intervals(&self) -> u32 {
        // A connection that is closed as idle would cost more than its refreshes.
        let interval = self.mailbox.replica.config.election_timeout();
        let most = (self.options.idle_timeout / 2).div_duration_f64(interval) as usize;
        (self.open_connections() / CONNECTIONS_PER_INTERVAL).min(most.saturating_sub(1)) as u32
    }

    /// Keeps the gauges current, and closes the connections that do not read.
    pub(super) async fn maintain(&self) -> Infallible {
        let Self { options, metrics, .. } = self;
        loop {
            metrics.connections.set(self.open_connections() as f64);
            metrics.watchers.set((options.max_watchers - self.watchers.available_permits()) as f64);
            metrics.calls.set(self.calls.load(Relaxed) as f64);
            self.sweep();
            lock(&self.clients).retain(|_, watchers| watchers.strong_count() > 0);
            sleep(Duration::from_secs(1)).await;
        }
    }
}

/// What is fixed when the headers of a request arrive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    pub(super) began: Instant,
    pub(super) grpc_deadline: Option<Instant>,
    /// Whether the client reads values as plain MessagePack.
    pub(super) wants_plain: bool,
    /// The id of the client, if it has sent one with a watch.
    watcher: Option<u64>,
    /// The limits on all calls of the node, and on their bytes, by which this request is judged.
    max_calls: usize,
    max_bytes: usize,
}

/// An extension of each request, which counts against the limits until it is dropped.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) limits: Arc<Limits>,
    pub(super) peer: Arc<Peer>,
    pub(super) terms: Terms,
    /// Set when the call is authorized, if the program has any callback.
    pub(super) caller: OnceLock<Arc<ClientCall>>,
    /// 1 while it counts as a call, then 0.
    count: AtomicUsize,
    /// The bytes that are counted for this request.
    bytes: AtomicUsize,
    /// The group that it counts for, and with how many bytes.
    group: OnceLock<(u64, usize)>,
}

impl Call {
    /// Admits one request of a batch, as a call with this many bytes.
    pub(super) fn admit_part(&self, bytes: usize) -> Result<Self> {
        let part = self.limits.admit(self.peer.clone(), self.terms)?;
        part.charge(bytes).map(|()| part)
    }

    /// The caller, for a callback of the program.
    pub(super) fn authorized(&self) -> Result<&Arc<ClientCall>> {
        self.caller.get().ok_or_else(|| super::internal("invariant: the call is authorized"))
    }

    /// Stops counting this request and its bytes.
    pub(super) fn release(&self) {
        let count = self.count.swap(0, Relaxed);
        let bytes = self.bytes.swap(0, Relaxed);

        self.peer.calls.fetch_sub(count, Relaxed);
        self.peer.request_bytes.fetch_sub(bytes, Relaxed);
        self.limits.calls.fetch_sub(count, Relaxed);
        self.limits.request_bytes.fetch_sub(bytes, Relaxed);
    }

    /// The deadline of the call: its gRPC deadline or the end of `timeout_ms`, whichever is
    /// earlier. A `timeout_ms` of 0 is not set. If neither is set, the timeout of the node's
    /// mailbox applies. A call never gets more than that timeout or `MAX_TIMEOUT`, whichever is
    /// longer.
    pub(super) fn deadline(&self, timeout_ms: u64) -> Instant {
        let default = self.limits.mailbox.timeout();
        let asked = (timeout_ms != 0).then(|| Duration::from_millis(timeout_ms));
        let asked =
            asked.into_iter().chain(self.terms.grpc_deadline.map(|at| at - self.terms.began)).min();
        self.terms.began + asked.unwrap_or(default).min(MAX_TIMEOUT.max(default))
    }

    /// Ends a stream at the gRPC deadline, or when the node begins to shut down.
    pub(super) fn bound<T: Send + 'static>(&self, responses: BoxStream<T>) -> BoxStream<T> {
        let replica = self.limits.mailbox.replica.clone();
        let deadline = self.terms.grpc_deadline;
        let mut responses = responses.take_until(Box::pin(async move {
            let stopping = replica.reached(Phase::Stopping);
            match deadline {
                None => stopping.await,
                Some(deadline) => {
                    if timeout_at(deadline, stopping).await.is_err() {
                        let cause = Status::from(Failure::from(Error::Timeout));
                        let text = cause.message();
                        let trailers = cause.metadata().clone();
                        return Status::with_metadata(Code::DeadlineExceeded, text, trailers);
                    }
                }
            }
            Failure::from(Error::ShuttingDown).into()
        }));

        // If the future above has ended the stream, its status follows as the last item.
        Box::pin(stream::poll_fn(move |cx| {
            responses
                .poll_next_unpin(cx)
                .map(|next| next.or_else(|| responses.take_result().map(Err)))
        }))
    }

    /// Admits a stream of changes, unless the node is full, or its connection or its client has
    /// more than its share of `max_watchers`.
    pub(super) fn admit_watcher(&self) -> Result<WatchPermit> {
        let free = &self.limits.watchers;
        let bound = self.limits.options.max_watchers;
        let id = self.terms.watcher;
        let mut clients = lock(&self.limits.clients);
        let client = id.and_then(|id| clients.get(&id)?.upgrade()).unwrap_or_default();

        // Each watcher holds a reference to the counters of its connection and its client. Each
        // counter has one more reference: the field of `Peer`, and the variable `client`.
        let own = Arc::strong_count(&self.peer.watchers).max(Arc::strong_count(&client)) - 1;
        let fits = !exceeds_share(own, bound - free.available_permits(), bound);
        let permit = free.clone().try_acquire_owned().ok().filter(|_| fits);
        let permit = permit.ok_or_else(|| self.limits.overloaded(Limit::Watchers, bound))?;

        if let Some(id) = id {
            clients.insert(id, Arc::downgrade(&client));
        }
        Ok((permit, [self.peer.watchers.clone(), client]))
    }

    /// Waits until a query may run.
    pub(super) async fn query_permit(&self) -> Result<QueryPermit> {
        let closed = |_| Error::ShuttingDown;
        let own = self.peer.queries.clone().acquire_owned().await.map_err(closed)?;
        Ok([own, self.limits.queries.clone().acquire_owned().await.map_err(closed)?])
    }

    /// Counts bytes of the request as they arrive. Fails if they exceed a limit.
    pub(super) fn receive(&self, bytes: usize) -> Result<()> {
        if self.bytes.load(Relaxed) + bytes > self.limits.options.max_message_size + GRPC_PREFIX {
            return Err(self.limits.too_large());
        }
        self.charge(bytes)
    }

    /// Counts more bytes for this request, such as those that a command gains when it is encoded.
    pub(super) fn charge(&self, bytes: usize) -> Result<()> {
        let own = self.bytes.fetch_add(bytes, Relaxed) + bytes;
        let all = self.limits.request_bytes.fetch_add(bytes, Relaxed) + bytes;
        let bound = self.terms.max_bytes;
        let held = self.peer.request_bytes.fetch_add(bytes, Relaxed) + bytes;

        // `own` is this request, `held` its connection, and `all` the node. One request always fits.
        if (all > bound && all > own) || (held > own && exceeds_share(held, all, bound)) {
            return Err(self.limits.overloaded(Limit::RequestBytes, bound));
        }
        Ok(())
    }

    /// Counts this request for a group, unless the group would then hold more calls or bytes than
    /// are still free in the node. The first request of a group always fits.
    pub(super) fn assign(&self, group: u64) -> Result<()> {
        let limits = &self.limits;
        let own = self.bytes.load(Relaxed);
        let mut groups = lock(&limits.groups);
        let [calls, bytes] = groups.get(&group).map_or([1, own], |[c, b]| [c + 1, b + own]);

        for (limit, held, all, bound) in [
            (Limit::Calls, calls, &limits.calls, self.terms.max_calls),
            (Limit::RequestBytes, bytes, &limits.request_bytes, self.terms.max_bytes),
        ] {
            if calls > 1 && held > bound.saturating_sub(all.load(Relaxed)) {
                return Err(limits.overloaded(limit, bound));
            }
        }

        if self.group.set((group, own)).is_ok() {
            groups.insert(group, [calls, bytes]);
        }
        Ok(())
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if let Some(&(group, own)) = self.group.get() {
            let mut groups = lock(&self.limits.groups);
            // The entry of the group is put back only if it has other calls.
            if let Some([calls @ (2..), bytes]) = groups.remove(&group) {
                groups.insert(group, [calls - 1, bytes - own]);
            }
        }
        self.release();
    }
}
