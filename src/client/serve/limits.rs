//! Enforces the limits of [`ServeOptions`] on requests and responses (R39).
//!
//! Invariants:
//! - A request counts from its headers on, and its bytes as they arrive, before they are decoded.
//! - It counts until the node has finished with it, even if the client has cancelled it.
//! - A response counts until the connection has written it.
//! - Nothing waits for a limit: what exceeds one is refused.
//! - The calls of one group among many hold no more than is still free, so half at most. A group
//!   that is hot or hangs then refuses only its own callers.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use hyper::body::Frame;
use slog::warn;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{Sleep, sleep};
use tonic::body::Body;
use tonic::codegen::{Body as HttpBody, BoxFuture, Service, http};
use tonic::{Code, Status};

use super::ServeOptions;
use super::metrics::{Limit, Metrics};
use crate::base::lock::lock;
use crate::base::logger::Throttle;
use crate::client::failure::Failure;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::storage::vfs::max_open_files;
use crate::transport::grpc::outside::InUse;
use crate::types::NodeId;

/// The bytes that gRPC puts before a message.
const GRPC_PREFIX: usize = 5;
/// A smaller part of a response counts as this many bytes, for its stream and its buffer.
const SMALL_RESPONSE: usize = 16 << 10;
/// How often the gauges are updated.
const GAUGE_INTERVAL: Duration = Duration::from_secs(1);

/// What the clients of a node use now.
#[derive(Debug)]
pub(super) struct Limits {
    pub(super) options: ServeOptions,
    pub(super) metrics: Metrics,
    pub(super) connections: Arc<Semaphore>,
    watchers: Arc<Semaphore>,
    calls: AtomicUsize,
    request_bytes: AtomicUsize,
    response_bytes: AtomicUsize,
    /// The calls and the bytes of each group that has any.
    groups: Mutex<BTreeMap<u64, [usize; 2]>>,
    mailbox: Mailbox,
    throttle: Mutex<Throttle>,
}

impl Limits {
    pub(super) fn new(mut options: ServeOptions, mailbox: Mailbox, node: NodeId) -> Self {
        options.max_connections = options.max_connections.min(max_open_files() / 2);
        Self {
            metrics: Metrics::register(node),
            connections: Arc::new(Semaphore::new(options.max_connections)),
            watchers: Arc::new(Semaphore::new(options.max_watchers)),
            calls: AtomicUsize::new(0),
            request_bytes: AtomicUsize::new(0),
            response_bytes: AtomicUsize::new(0),
            groups: Mutex::default(),
            options,
            mailbox,
            throttle: Mutex::default(),
        }
    }

    fn share(&self, limit: u64) -> usize {
        usize::try_from(self.mailbox.share_of(limit)).unwrap_or(usize::MAX)
    }

    fn max_calls(&self) -> usize {
        self.options.max_calls.min(self.share(self.mailbox.group.config.max_pending_requests))
    }

    fn max_request_bytes(&self) -> usize {
        let share = self.share(self.mailbox.group.config.max_uncommitted_size);
        self.options.max_request_bytes.min(share)
    }

    fn note(&self, limit: Limit, bound: usize) {
        self.metrics.refused(limit);
        let Some(suppressed) = lock(&self.throttle).admit() else { return };
        warn!(self.mailbox.group.logger, "refusing clients at a limit of ServeOptions";
            "limit" => limit.name(), "bound" => bound, "left_out_before" => suppressed);
    }

    fn overloaded(&self, limit: Limit, bound: usize) -> Error {
        self.note(limit, bound);
        Error::Overloaded { what: limit.name(), bound: bound as u64 }
    }

    fn too_large(&self) -> Error {
        let limit = self.options.max_message_size;
        self.note(Limit::MessageSize, limit);
        Error::Invalid(format!("the request is over the limit of {limit} bytes (max_message_size)"))
    }

    pub(super) fn refuse_connection(&self) {
        self.note(Limit::Connections, self.options.max_connections);
    }

    pub(super) fn admit_watcher(&self) -> Result<OwnedSemaphorePermit> {
        let permit = self.watchers.clone().try_acquire_owned();
        permit.map_err(|_| self.overloaded(Limit::Watchers, self.options.max_watchers))
    }

    /// Fails while too many bytes wait for clients to read them.
    pub(super) fn check_responses(&self) -> Result<()> {
        let bound = self.options.max_response_bytes;
        if self.response_bytes.load(Relaxed) >= bound {
            return Err(self.overloaded(Limit::ResponseBytes, bound));
        }
        Ok(())
    }

    /// Counts these bytes until they are dropped. If they are many, and that takes longer than the
    /// idle timeout, it closes the connection, so that one slow reader cannot block all clients.
    pub(super) fn unsent(self: &Arc<Self>, bytes: Bytes, connection: Option<&InUse>) -> Bytes {
        let counted = bytes.len().max(SMALL_RESPONSE);
        self.response_bytes.fetch_add(counted, Relaxed);
        let timer = connection.filter(|_| counted > SMALL_RESPONSE).cloned().map(|connection| {
            let timeout = sleep(self.options.idle_timeout);
            tokio::spawn(timeout.map(move |()| connection.close()))
        });
        Bytes::from_owner(Unsent { bytes, counted, timer, limits: self.clone() })
    }

    fn admit_call(self: &Arc<Self>) -> Result<Arc<Call>> {
        self.check_responses()?;
        let bound = self.max_calls();
        let call =
            Call { limits: self.clone(), bytes: AtomicUsize::new(0), group: OnceLock::new() };
        if self.calls.fetch_add(1, Relaxed) >= bound {
            return Err(self.overloaded(Limit::Calls, bound));
        }
        Ok(Arc::new(call))
    }

    /// Keeps the gauges current.
    pub(super) async fn publish(&self) -> Infallible {
        let (options, metrics) = (&self.options, &self.metrics);
        loop {
            let connections = options.max_connections - self.connections.available_permits();
            metrics.connections.set(connections as f64);
            metrics.watchers.set((options.max_watchers - self.watchers.available_permits()) as f64);
            metrics.calls.set(self.calls.load(Relaxed) as f64);
            sleep(GAUGE_INTERVAL).await;
        }
    }
}

/// An extension of each request, which counts against the limits until it is dropped.
#[derive(Debug)]
pub(super) struct Call {
    limits: Arc<Limits>,
    bytes: AtomicUsize,
    /// The group that it counts for, and with how many bytes.
    group: OnceLock<(u64, usize)>,
}

impl Call {
    fn receive(&self, bytes: usize) -> Result<()> {
        if self.bytes.load(Relaxed) + bytes > self.limits.options.max_message_size + GRPC_PREFIX {
            return Err(self.limits.too_large());
        }
        self.charge(bytes)
    }

    /// Counts more bytes for this request, such as those that a command gains when it is encoded.
    pub(super) fn charge(&self, bytes: usize) -> Result<()> {
        let own = self.bytes.fetch_add(bytes, Relaxed) + bytes;
        let all = self.limits.request_bytes.fetch_add(bytes, Relaxed) + bytes;
        let bound = self.limits.max_request_bytes();
        if all > bound && all > own {
            return Err(self.limits.overloaded(Limit::RequestBytes, bound));
        }
        Ok(())
    }

    /// Counts this request for a group. One request of a group always fits.
    pub(super) fn assign(&self, group: u64) -> Result<()> {
        let (limits, own) = (&self.limits, self.bytes.load(Relaxed));
        let mut groups = lock(&limits.groups);
        let [calls, bytes] = groups.get(&group).map_or([1, own], |[c, b]| [c + 1, b + own]);
        for (limit, held, all, bound) in [
            (Limit::Calls, calls, &limits.calls, limits.max_calls()),
            (Limit::RequestBytes, bytes, &limits.request_bytes, limits.max_request_bytes()),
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
            if let Some([calls @ (2..), bytes]) = groups.remove(&group) {
                groups.insert(group, [calls - 1, bytes - own]);
            }
        }
        self.limits.calls.fetch_sub(1, Relaxed);
        self.limits.request_bytes.fetch_sub(*self.bytes.get_mut(), Relaxed);
    }
}

/// Applies the limits to a service.
#[derive(Clone, Debug)]
pub(super) struct Limited<S> {
    service: S,
    limits: Arc<Limits>,
}

impl<S> Limited<S> {
    pub(super) fn new(service: S, limits: Arc<Limits>) -> Self {
        Self { service, limits }
    }
}

impl<S> Service<http::Request<Body>> for Limited<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.service.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let limits = self.limits.clone();
        let call = match limits.admit_call() {
            Ok(call) => call,
            Err(error) => return Box::pin(std::future::ready(Ok(status(error).into_http()))),
        };
        let in_use = request.extensions_mut().remove::<InUse>();
        request.extensions_mut().insert(call.clone());
        let timer = Box::pin(sleep(limits.options.handshake_timeout));
        let request = request.map(|body| Body::new(RequestBody { body, call, timer }));
        let response = self.service.call(request);
        Box::pin(async move {
            let response = response.await?;
            // tonic refuses a message by its announced length, before its bytes have arrived.
            let refusal = Status::from_header_map(response.headers());
            if refusal.is_some_and(|status| status.code() == Code::OutOfRange) {
                return Ok(status(limits.too_large()).into_http());
            }
            Ok(response.map(|body| Body::new(ResponseBody { body, limits, in_use })))
        })
    }
}

fn status(error: Error) -> Status {
    Failure::from(error).into()
}

struct RequestBody {
    body: Body,
    call: Arc<Call>,
    timer: Pin<Box<Sleep>>,
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) else {
            ready!(self.timer.as_mut().poll(cx));
            return Poll::Ready(Some(Err(status(Error::Timeout))));
        };
        Poll::Ready(frame.map(|frame| {
            let frame = frame?;
            self.call.receive(frame.data_ref().map_or(0, Bytes::len)).map_err(status)?;
            Ok(frame)
        }))
    }
}

struct ResponseBody {
    body: Body,
    limits: Arc<Limits>,
    in_use: Option<InUse>,
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let count = |bytes| self.limits.unsent(bytes, self.in_use.as_ref());
        Poll::Ready(frame.map(|frame| Ok(frame?.map_data(count))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

/// A part of a response. The HTTP stack drops it once it is written, or its stream has ended.
struct Unsent {
    bytes: Bytes,
    counted: usize,
    timer: Option<JoinHandle<()>>,
    limits: Arc<Limits>,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.limits.response_bytes.fetch_sub(self.counted, Relaxed);
        self.timer.iter().for_each(JoinHandle::abort);
    }
}
