//! The open requests of a port. A request is open from its headers until its response is written.
//!
//! The middleware `track` records each request, for two purposes. A socket must not be closed while
//! it has an open request. And when the service stops, the log names the requests that are *cut*,
//! which means that they were still open. A *stream* is a response without a known end, such as
//! server-sent events or a WebSocket.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use axum::extract::{ConnectInfo, Request};
use axum::http::{HeaderValue, Method, StatusCode, Uri, Version, header};
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use slab::Slab;
use slog::{Logger, info, warn};
use tokio::sync::watch;

use crate::base::lock::lock;

/// How many cut requests the log names, and how many streams. Each line has their total.
const MAX_LOGGED: usize = 100;

/// What a connection is doing. Its socket watches this to decide whether it may be closed.
#[derive(Clone, Copy)]
pub(super) struct Activity {
    pub(super) open_requests: usize,
    /// The connection is new or a request has begun to arrive, so the timeout for headers runs.
    pub(super) awaits_headers: bool,
    /// In HTTP/2, input between requests may be a ping, and so starts no timeout.
    pub(super) is_http2: bool,
}

/// What a request knows about its connection.
#[derive(Clone)]
pub(in crate::service) struct Peer {
    pub(super) addr: SocketAddr,
    /// The channel closes with the connection, whose socket holds the receiver.
    pub(super) activity: watch::Sender<Activity>,
    pub(super) requests: Arc<Requests>,
}

/// The open requests of all connections of one port.
#[derive(Default)]
pub(in crate::service) struct Requests {
    open: Mutex<Slab<Entry>>,
    /// A new connection waits for a slot.
    pub(super) is_crowded: AtomicBool,
    /// The process has got the signal to stop.
    pub(in crate::service) is_stopping: AtomicBool,
}

#[derive(Clone)]
struct Entry {
    method: Method,
    uri: Uri,
    from: SocketAddr,
    /// The response has begun, and has no known end.
    is_stream: bool,
}

impl Requests {
    /// Logs the open requests without their queries, which may hold credentials. Every stop ends
    /// the streams, so they cause no warning.
    pub(in crate::service) fn log_as_cut(&self, logger: &Logger) {
        let (streams, others): (Vec<Entry>, Vec<Entry>) = lock(&self.open)
            .iter()
            .map(|(_, entry)| entry.clone())
            .partition(|entry| entry.is_stream);

        for Entry { method, uri, from, .. } in streams.iter().take(MAX_LOGGED) {
            info!(logger, "the stop cuts a stream"; "total" => streams.len(),
                "from" => %from, "path" => uri.path(), "method" => %method);
        }
        for Entry { method, uri, from, .. } in others.iter().take(MAX_LOGGED) {
            warn!(logger, "the stop cuts a request; see drain_timeout"; "total" => others.len(),
                "from" => %from, "path" => uri.path(), "method" => %method);
        }
    }

    /// Whether responses should carry `Connection: close`. A client that gets this header loses no
    /// request, unlike a client whose connection closes between two requests.
    fn ends_connections(&self) -> bool {
        self.is_crowded.load(Ordering::Relaxed) || self.is_stopping.load(Ordering::Relaxed)
    }
}

/// The middleware around all routes.
pub(super) async fn track(
    ConnectInfo(peer): ConnectInfo<Peer>,
    mut request: Request,
    next: Next,
) -> Response {
    request.extensions_mut().insert(ConnectInfo(peer.addr));
    let is_http1 = request.version() < Version::HTTP_2;
    let is_connect = request.method() == Method::CONNECT;

    let open = Arc::new(Open::new(peer, &request));
    let mut response = next.run(request).await;

    let code = response.status();
    if code == StatusCode::SWITCHING_PROTOCOLS || (is_connect && code.is_success()) {
        open.mark_as_stream();
        // An upgraded request stays open as long as its connection: this task owns `open` until the
        // connection has closed.
        tokio::spawn(async move { open.peer.activity.closed().await });
        return response;
    }

    let has_length = response.headers().contains_key(header::CONTENT_LENGTH);
    if !has_length && response.body().size_hint().exact().is_none() {
        open.mark_as_stream();
    }
    if is_http1 && open.peer.requests.ends_connections() {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response.map(|part| Body::new(Unsent { part, open }))
}

/// Counts a request as open until it is dropped.
struct Open {
    peer: Peer,
    /// The place of the request in `Requests::open`.
    key: usize,
}

impl Open {
    fn new(peer: Peer, request: &Request) -> Self {
        peer.activity.send_modify(|now| {
            now.open_requests += 1;
            now.awaits_headers = false;
            now.is_http2 = request.version() == Version::HTTP_2;
        });
        let key = lock(&peer.requests.open).insert(Entry {
            method: request.method().clone(),
            uri: request.uri().clone(),
            from: peer.addr,
            is_stream: false,
        });
        Self { peer, key }
    }

    fn mark_as_stream(&self) {
        lock(&self.peer.requests.open)[self.key].is_stream = true;
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        lock(&self.peer.requests.open).remove(self.key);
        self.peer.activity.send_modify(|now| now.open_requests -= 1);
    }
}

/// A response body, or a chunk of it, that keeps its request open until it is dropped. Wrapping
/// only the body would not be enough: hyper drops a body as soon as it has taken the last chunk,
/// but drops a chunk only when it has written it.
struct Unsent<T> {
    part: T,
    open: Arc<Open>,
}

impl AsRef<[u8]> for Unsent<Bytes> {
    fn as_ref(&self) -> &[u8] {
        &self.part
    }
}

impl HttpBody for Unsent<Body> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.part).poll_frame(cx);
        let hold = |part: Bytes| Bytes::from_owner(Unsent { part, open: self.open.clone() });
        polled.map_ok(|frame| frame.map_data(hold))
    }

    fn is_end_stream(&self) -> bool {
        self.part.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.part.size_hint()
    }
}
