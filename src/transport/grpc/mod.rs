//! The default transport: gRPC over HTTP/2, with tonic.
//!
//! ```text
//! send -> Link (peer) -> Lane (bulk, fast) -> Outbox -> Exchange ==> RaftService -> Handler
//! ```
//!
//! A *lane* is an ordered stream of Raft messages, and a *link* is the pair of lanes to one peer.
//! `Exchange` is the gRPC method that carries a lane. If both ends support it, a lane switches from
//! `Exchange` to *bare frames*, which omit HTTP/2, on the same port.
//!
//! Single requests use the cached connections of `channels`, and each snapshot gets a new
//! connection.
//!
//! Invariants:
//! - Each peer and lane has one ordered stream on its own connection. So a large append never
//!   delays a heartbeat, neither in a queue nor through flow control.
//! - A message on an idle lane is sent in the same turn of the runtime, without a batching timer.
//! - Every queue, stream, connection, message and wait has a limit ([`GrpcOptions`]).
//! - No message is sent before the peer's welcome, or accepted before its hello.

mod accept;
mod answers;
mod channels;
mod client;
mod closing;
pub(crate) mod codec;
mod dial;
mod exit;
mod frames;
mod headers;
mod lookup;
mod names;
mod options;
mod outbox;
#[cfg(feature = "client")]
pub(crate) mod outside;
mod peer_status;
mod server;
pub(crate) mod snapshot;
mod snapshot_resume;
mod socket;
mod srv;
mod state;
pub(crate) mod status;
#[cfg(feature = "tls")]
pub(crate) mod tls;
#[cfg(not(feature = "tls"))]
#[path = "no_tls.rs"]
mod tls;

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::AbortHandle;
use futures::{FutureExt, StreamExt, stream};
use litemap::LiteMap;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};
use tonic::Code;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;

use answers::{DialError, HttpStatus};
use channels::Channels;
use client::Link;
use closing::Closing;
use dial::Dialled;
pub use options::GrpcOptions;
pub use server::RaftService;
use tls::Security;

use crate::base::lock::lock;
use crate::base::logger;
use crate::base::pb;
use crate::base::pb::raft_server::RaftServer;
use crate::base::{system, tasks};
use crate::config::LONGEST_TIMEOUT;
use crate::error::Error;
use crate::transport::{
    Handler, Heard, Held, Peer, Peers, SnapshotStream, Transport, TransportError, is_probe,
};
use crate::types::{Message, RaftId};

// The flow control windows of HTTP/2, in bytes.
const STREAM_WINDOW: u32 = 8 << 20;
const CONNECTION_WINDOW: u32 = 16 << 20;
/// Maximum size of an HTTP/2 frame. A ping has to wait for the end of the current frame.
const MAX_FRAME: u32 = 64 << 10;
/// Maximum size of the headers of one request, in bytes.
const MAX_HEADERS: u32 = 16 << 10;
/// Maximum attempts for a request. It is retried only if the peer is known not to have processed
/// it.
const MAX_ATTEMPTS: u32 = 3;
/// Multiplies the keep-alive interval of accepted connections. A dead one only occupies a
/// connection slot, and snapshots have their own timeout.
const ACCEPTED_KEEPALIVE: u32 = 3;
/// How long `close` waits for a graceful shutdown of the connections.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

impl GrpcOptions {
    /// Wraps the logger so that it cannot panic, and loads the TLS files. `listens` says whether
    /// this end accepts connections itself.
    fn secured(self, listens: bool) -> Self {
        let logger = logger::harmless(self.logger.clone());
        let security = Arc::new(Security::new(self.tls.clone(), listens, logger.clone()));
        Self { logger, security, ..self }
    }

    /// The keep-alive interval and timeout of an accepted connection.
    fn accepted_keepalive(&self) -> (Duration, Duration) {
        let ping_interval = self.keepalive_interval.saturating_mul(ACCEPTED_KEEPALIVE);
        (ping_interval.min(LONGEST_TIMEOUT), self.keepalive_timeout.min(LONGEST_TIMEOUT))
    }
}

/// A [`Transport`] over gRPC, with a listener of its own or mounted in the user's server.
pub struct GrpcTransport {
    options: Arc<GrpcOptions>,
    /// The bound socket, until the start. None if the transport is mounted.
    listener: Mutex<Option<std::net::TcpListener>>,
    /// The listener after the start. The accept loop owns it.
    port: Mutex<Weak<accept::Port>>,
    local_addr: Option<SocketAddr>,
    service: RaftService,
    links: Arc<Mutex<Links>>,
    channels: Channels,
    /// Sends the signal that [`Closing`] receives.
    closer: watch::Sender<bool>,
    /// The task that accepts and serves connections, and the notice that it has ended.
    serving: Mutex<Option<(AbortHandle, oneshot::Receiver<()>)>>,
}

/// The outgoing links. None exists until both the peers and the handler are set.
#[derive(Default)]
struct Links {
    peers: Option<Peers>,
    handler: Option<Arc<dyn Handler>>,
    by_raft: LiteMap<RaftId, Link>,
}

impl fmt::Debug for GrpcTransport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GrpcTransport")
            .field("local_addr", &self.local_addr)
            .field("peers", &lock(&self.links).peers)
            .finish_non_exhaustive()
    }
}

impl GrpcTransport {
    /// Binds `addr` at once. Connections wait in the backlog until [`Transport::start`]. Needs no
    /// runtime.
    ///
    /// # Errors
    /// [`Error::Listen`] with a remedy, or `Config` if the TLS files cannot be used.
    pub fn bind(addr: SocketAddr, options: GrpcOptions) -> Result<Self, Error> {
        let options = options.secured(true);
        options.security.check()?;
        let listener = accept::bind(addr, &options)?;
        let local = listener.local_addr().map_err(|source| Error::Listen {
            addr: addr.to_string(),
            hint: "Check the limits of the system",
            source,
        })?;
        Ok(Self::new(options, Some((listener, local))))
    }

    /// Creates a transport without a listener. Add its [`GrpcTransport::service`] to your own tonic
    /// server, and set the limits on connections, streams and keep-alive there.
    pub fn mounted(options: GrpcOptions) -> Self {
        Self::new(options.secured(false), None)
    }

    /// Checks that the files of [`GrpcOptions::tls`] can be used.
    ///
    /// # Errors
    /// `Config`, naming the invalid file.
    pub(crate) fn check_tls(&self) -> Result<(), Error> {
        self.options.security.check()
    }

    fn new(options: GrpcOptions, listener: Option<(std::net::TcpListener, SocketAddr)>) -> Self {
        // Transports that were built from clones of the same options must not share tokens.
        let options = Arc::new(GrpcOptions { headers: headers::PeerHeaders::default(), ..options });
        let closer = watch::Sender::new(false);
        let links = Arc::<Mutex<Links>>::default();

        let weak_links = Arc::downgrade(&links);
        let on_admitted: server::OnAdmitted = Arc::new(move |hello| {
            if let Some(links) = weak_links.upgrade()
                && let Some(link) = lock(&links).by_raft.get(&hello.from)
            {
                link.on_admitted(hello.from_boot);
            }
        });
        let service = RaftService::new(options.clone(), Closing(closer.subscribe()), on_admitted);

        let (listener, local_addr) = listener.unzip();
        Self {
            options,
            listener: Mutex::new(listener),
            port: Mutex::default(),
            local_addr,
            service,
            links,
            channels: Channels::default(),
            closer,
            serving: Mutex::default(),
        }
    }

    fn closing(&self) -> Closing {
        Closing(self.closer.subscribe())
    }

    /// The address of the listener, or `None` if the transport is mounted.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.local_addr
    }

    /// The service to add to a tonic `Router`. Before the node starts and after it stops, the
    /// service responds with `Refusal::Busy`.
    pub fn service(&self) -> RaftServer<RaftService> {
        RaftServer::new(self.service.clone())
            .max_decoding_message_size(self.options.message_size)
            .max_encoding_message_size(self.options.message_size)
    }

    /// Spawns the accept loop, and the gRPC server to which it passes connections.
    fn serve(&self, listener: std::net::TcpListener) -> std::io::Result<()> {
        let options = &self.options;
        let (ping_interval, ping_timeout) = options.accepted_keepalive();
        let port = Arc::new(Mutex::new(Some(tokio::net::TcpListener::from_std(listener)?)));
        *lock(&self.port) = Arc::downgrade(&port);

        let (for_grpc, mut grpc_connections) = mpsc::unbounded_channel();
        let service = self.service.clone();
        let dispatch = move |socket, permit| {
            tasks::spawn(service.clone().dispatch(socket, permit, for_grpc.clone()));
        };
        let accepting = accept::accept_all(port, options.clone(), self.closing(), dispatch);

        let connections =
            stream::poll_fn(move |cx| grpc_connections.poll_recv(cx)).map(std::io::Result::Ok);
        let service_for_checks = self.service.clone();
        let server = Server::builder()
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_frame_size(MAX_FRAME)
            .max_concurrent_streams(options.max_streams)
            .http2_max_header_list_size(MAX_HEADERS)
            .http2_keepalive_interval(Some(ping_interval))
            .http2_keepalive_timeout(Some(ping_timeout))
            .serve_with_incoming_shutdown(
                InterceptedService::new(self.service(), move |asked| {
                    service_for_checks.intercept(asked)
                }),
                connections,
                self.closing().closed(),
            );

        // Both loops end only when the transport closes, and return no error.
        let (serving, ended) =
            tasks::with_result(async move { drop(tokio::join!(accepting, server)) });
        *lock(&self.serving) = Some((tasks::spawn(serving), ended));
        Ok(())
    }

    /// Returns a connection for requests, and its number. On an error, nothing has been sent.
    async fn channel(&self, addr: &str, until: Instant) -> Result<(Dialled, u64), DialError> {
        self.channels.get(addr, &self.options, until).await
    }

    /// Returns a member, and the hello for it.
    fn member(&self, id: RaftId) -> Result<(Peer, pb::Hello), TransportError> {
        let found = lock(&self.links).by_raft.get(&id).map(|l| (l.peer().clone(), l.hello()));
        found.ok_or_else(|| TransportError::unreachable("a former member", "it is not a member"))
    }
}

impl Links {
    /// Creates and drops links to match the peers. Returns the peers whose links were replaced,
    /// because their messages in transit are lost.
    fn adjust(&mut self, options: &Arc<GrpcOptions>, service: &RaftService) -> Vec<RaftId> {
        let (Some(peers), Some(handler)) = (&self.peers, &self.handler) else { return Vec::new() };
        let mut old = std::mem::take(&mut self.by_raft);
        let mut replaced = Vec::new();
        for peer in &peers.others {
            let hello = handler.hello(peers, peer);
            let link = match old.remove(&peer.raft_id) {
                Some(link) if link.peer() == peer && link.adopt(&hello) => link,
                before => {
                    replaced.extend(before.map(|_| peer.raft_id));
                    Link::new(peer.clone(), hello, options, handler.clone(), service.clone())
                }
            };
            self.by_raft.insert(peer.raft_id, link);
        }
        replaced
    }
}

#[async_trait]
impl Transport for GrpcTransport {
    fn start(&self, handler: Arc<dyn Handler>) -> std::io::Result<()> {
        self.service.set_handler(Some(handler.clone()));
        let mut links = lock(&self.links);
        links.handler = Some(handler);
        links.adjust(&self.options, &self.service);
        drop(links);

        if !self.options.security.is_off() {
            let reloading = self.closing().interrupt(self.options.security.clone().watch());
            tasks::spawn(reloading.map(drop));
        }

        let listener = lock(&self.listener).take();
        match listener {
            Some(listener) => self.serve(listener),
            None if self.local_addr.is_none() => Ok(()),
            None => Err(std::io::Error::other("this transport was already started")),
        }
    }

    fn set_peers(&self, peers: Peers) {
        self.options.security.set_member(peers.identity.node_id, &peers.addr);
        let mut links = lock(&self.links);
        links.peers = Some(peers);
        let replaced = links.adjust(&self.options, &self.service);
        report_unreachable(links, replaced);
        self.service.recheck_streams();
    }

    fn send(&self, mut messages: Vec<Message>) {
        self.send_drained(&mut messages);
    }

    fn send_drained(&self, messages: &mut Vec<Message>) {
        let mut lost = Vec::new();
        let links = lock(&self.links);
        for message in messages.drain(..) {
            let to = message.to();
            // A snapshot needs its body, so it must go through `send_snapshot`.
            let link = links.by_raft.get(&to).filter(|_| message.snapshot.is_none());
            // `Link::send` returns false only for the first dropped message of a burst.
            let must_report = !link.is_some_and(|link| link.send(message));
            if must_report && !lost.contains(&to) {
                lost.push(to);
            }
        }
        if !lost.is_empty() {
            report_unreachable(links, lost);
        }
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        let (peer, hello) = self.member(message.to())?;
        let sent = snapshot::send(&peer, hello, message, body, &self.options);
        self.closing().interrupt(sent).await.ok_or_else(|| closed(&peer.addr))?
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        let (peer, hello) = self.member(to)?;
        let held = snapshot_resume::ask(&peer, hello, file, &self.options);
        self.closing().interrupt(held).await.ok_or_else(|| closed(&peer.addr))?
    }

    fn set_peer_header(&self, name: &str, value: &str) -> Result<(), String> {
        self.options.headers.set(name, value)
    }

    fn check_addr(&self, addr: &str) -> Result<String, String> {
        names::normalize(addr)
    }

    async fn places(&self, addr: &str) -> Vec<String> {
        names::places(addr, self.local_addr, lookup::IfSlow::Wait).await
    }

    fn has_common_names(&self) -> bool {
        true
    }

    async fn reach(&self, addr: &str, limit: Duration) -> Result<(), TransportError> {
        let channel = self.channel(addr, Instant::now() + limit.min(LONGEST_TIMEOUT)).await;
        channel.map(drop).map_err(|error| TransportError::unreachable(addr, error.reason))
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        limit: Duration,
    ) -> Result<pb::Response, TransportError> {
        let until = Instant::now() + limit.min(LONGEST_TIMEOUT);
        let is_probe = is_probe(&request);
        let unconnected = |DialError { reason, heard }| {
            let error = TransportError::unreachable(addr, reason);
            if is_probe { error.of_probe(heard) } else { error }
        };

        let mut attempts = 0;
        loop {
            let (Dialled { mut client, state, .. }, number) =
                self.channel(addr, until).await.map_err(unconnected)?;

            let left = until.saturating_duration_since(Instant::now());
            let mut request = tonic::Request::new(request.clone());
            request.set_timeout(left);
            // Only a probe has to distinguish an answer from silence.
            let http = is_probe.then(HttpStatus::default);
            if let Some(http) = &http {
                request.extensions_mut().insert(http.clone());
            }
            // Of the HTTP response and the bytes on the socket, the stronger evidence counts.
            let heard = |code| {
                http.as_ref().map_or(Heard::Silence, |http| http.heard(code).max(state.answer()))
            };

            let status = match self.closing().interrupt(timeout(left, client.call(request))).await {
                Some(Ok(Ok(response))) => return Ok(response.into_inner()),
                Some(Ok(Err(status))) => status,
                Some(Err(_)) => {
                    let error = TransportError::unanswered(addr, limit);
                    return Err(error.of_probe(heard(Code::DeadlineExceeded)));
                }
                None => return Err(closed(addr)),
            };

            let error = state.explain(status::failure(addr, &status));
            // If the peer refused only this stream, keep the connection: it now knows the peer's
            // stream limit, and a new one would exceed that limit again.
            if !matches!(error, TransportError::Refused(_)) && !status::is_refused_stream(&status) {
                self.channels.forget(addr, number);
            }

            let error = error.of_probe(heard(status.code()));
            attempts += 1;
            if !matches!(error, TransportError::Unreachable { .. }) || attempts >= MAX_ATTEMPTS {
                return Err(error);
            }
        }
    }

    fn notice(&self) -> Option<String> {
        self.options.security.notice()
    }

    fn plain_is_unneeded(&self) -> bool {
        let links = lock(&self.links);
        let members = links.by_raft.values().map(|link| link.peer().node_id);
        links.peers.is_some() && self.options.security.plain_is_unneeded(members)
    }

    fn stop_listening(&self) {
        if let Some(port) = lock(&self.port).upgrade() {
            drop(lock(&port).take());
        }
    }

    async fn close(&self) {
        self.closer.send_replace(true);
        self.service.set_handler(None);
        drop(std::mem::take(&mut *lock(&self.links)));
        self.channels.clear();
        drop(lock(&self.listener).take());
        let serving = lock(&self.serving).take();
        if let Some((serving, ended)) = serving
            && timeout(CLOSE_TIMEOUT, ended).await.is_err()
        {
            serving.abort();
        }
    }
}

fn closed(addr: &str) -> TransportError {
    TransportError::lost(addr, "this node is shutting down")
}

/// Reports these peers to the handler as unreachable, after releasing the lock.
fn report_unreachable(links: MutexGuard<'_, Links>, peers: Vec<RaftId>) {
    let Some(handler) = links.handler.clone() else { return };
    drop(links);
    peers.into_iter().for_each(|peer| handler.unreachable(peer));
}

/// Fails in a simulation, whose clock would not wait for a socket. `user` is what needs one.
pub(crate) fn require_sockets(user: &str) -> Result<(), Error> {
    if !system::is_simulated() {
        return Ok(());
    }
    Err(Error::Invalid(format!(
        "{user} needs sockets, and a simulation has none: call the nodes through the handles of a \
         testing::cluster::Cluster, or run this test in real time"
    )))
}
