//! The transport over gRPC: HTTP/2 streams on TCP, by tonic.
//!
//! ```text
//! send -> Link (peer) -> Lane (bulk, fast) -> Outbox -> Exchange ==> RaftService -> Handler
//! ```
//!
//! If both ends can, a lane changes from `Exchange` to bare frames on the same port.
//!
//! It moves messages and never looks into them. Invariants:
//! - per peer and lane one ordered stream, on a connection of its own: a large append never
//!   delays a heartbeat, neither in a queue of ours nor in the window of a connection;
//! - a message that finds its lane idle goes out in the same turn of the runtime: nothing waits
//!   for a timer;
//! - every queue, stream, connection, message and wait has a bound ([`GrpcOptions`]);
//! - nothing is sent before the peer's welcome, nothing is accepted before its hello.

mod accept;
mod channels;
mod client;
mod closing;
pub(crate) mod codec;
mod dial;
mod frames;
mod names;
mod options;
mod outbox;
mod peer_status;
mod server;
pub(crate) mod snapshot;
mod snapshot_resume;
mod socket;
mod srv;
mod state;
pub(crate) mod status;
#[cfg(feature = "tls")]
mod tls;
#[cfg(not(feature = "tls"))]
#[path = "no_tls.rs"]
mod tls;

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::AbortHandle;
use futures::{StreamExt, stream};
use litemap::LiteMap;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;

use channels::Channels;
use client::Link;
use closing::{Closer, Closing, closing};
use dial::Dialled;
pub use options::GrpcOptions;
pub use server::RaftService;
use tls::Security;

use crate::config::LONGEST_TIMEOUT;
use crate::error::Error;
use crate::lock::lock;
use crate::logger;
use crate::pb;
use crate::pb::raft_server::RaftServer;
use crate::tasks;
use crate::transport::{Handler, Held, Peer, Peers, SnapshotStream, Transport, TransportError};
use crate::types::{Message, RaftId, srv_name};

const STREAM_WINDOW: u32 = 8 << 20;
const CONNECTION_WINDOW: u32 = 16 << 20;
/// What else a connection has to say, such as a sign of life, waits for the end of a frame.
const MAX_FRAME: u32 = 64 << 10;
/// Bytes of the headers of one request.
const MAX_HEADERS: u32 = 16 << 10;
/// How often a request is sent at most, while it is certain that the peer did nothing with it.
const MAX_ATTEMPTS: u32 = 3;
/// Room in a batch for what is not messages.
const BATCH_SLACK: usize = 4 << 10;
/// How much longer the end that accepted a connection waits before it asks for a sign of life:
/// nothing but a place among the connections depends on it. Snapshots have a timer of their own.
const ACCEPTED_KEEPALIVE: u32 = 3;
/// How long `close` waits for connections to end by themselves.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

impl GrpcOptions {
    /// The same with a logger that cannot fail, and the files of `tls` read.
    fn secured(self, listens: bool) -> Self {
        let logger = logger::harmless(self.logger.clone());
        let security = Arc::new(Security::new(self.tls.clone(), listens, logger.clone()));
        Self { logger, security, ..self }
    }

    /// How long the far end of an accepted connection may be silent before a ping, and after it.
    fn accepted_keepalive(&self) -> (Duration, Duration) {
        let before = self.keepalive_interval.saturating_mul(ACCEPTED_KEEPALIVE);
        (before.min(LONGEST_TIMEOUT), self.keepalive_timeout.min(LONGEST_TIMEOUT))
    }

    /// How many bytes of messages go into a batch: several together, and one alone.
    fn batch_limits(&self) -> (usize, usize) {
        let most = self.message_size.saturating_sub(BATCH_SLACK);
        (self.batch_size.saturating_sub(BATCH_SLACK).min(most), most)
    }
}

/// A [`Transport`] over gRPC, with a listener of its own or mounted in the user's server.
pub struct GrpcTransport {
    options: Arc<GrpcOptions>,
    listener: Mutex<Option<std::net::TcpListener>>,
    local_addr: Option<SocketAddr>,
    service: RaftService,
    links: Arc<Mutex<Links>>,
    channels: Channels,
    closer: Closer,
    closing: Closing,
    serving: Mutex<Option<(AbortHandle, oneshot::Receiver<()>)>>,
}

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
            .field("peers", &self.links().peers)
            .finish_non_exhaustive()
    }
}

impl GrpcTransport {
    /// A transport that listens on `addr` from now on, and serves from [`Transport::start`] on;
    /// in between, connections wait. Needs no runtime.
    ///
    /// # Errors
    /// [`Error::Listen`], with what to do about it; `Config` when the files of `tls` cannot be used.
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

    /// A transport without a listener: the user's own tonic server carries its
    /// [`GrpcTransport::service`]. The limits on connections, streams and keepalive are then
    /// those of that server; set them.
    pub fn mounted(options: GrpcOptions) -> Self {
        Self::new(options.secured(false), None)
    }

    /// Whether the files of [`GrpcOptions::tls`] can be used.
    ///
    /// # Errors
    /// `Config` with the file that cannot.
    pub(crate) fn check_tls(&self) -> Result<(), Error> {
        self.options.security.check()
    }

    fn new(options: GrpcOptions, listener: Option<(std::net::TcpListener, SocketAddr)>) -> Self {
        let options = Arc::new(options);
        let (closer, closing) = closing();
        let links = Arc::<Mutex<Links>>::default();
        let on_admitted = Arc::downgrade(&links);
        let on_admitted: server::OnAdmitted = Arc::new(move |hello| {
            if let Some(links) = on_admitted.upgrade()
                && let Some(link) = lock(&links).by_raft.get(&hello.from)
            {
                link.on_admitted(hello.from_boot);
            }
        });
        let service = RaftService::new(options.clone(), closing.clone(), on_admitted);
        let (listener, local_addr) = listener.unzip();
        Self {
            options,
            listener: Mutex::new(listener),
            local_addr,
            service,
            links,
            channels: Channels::default(),
            closer,
            closing,
            serving: Mutex::default(),
        }
    }

    /// Where it listens; None when mounted.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.local_addr
    }

    /// The service to add to a tonic `Router`. It answers `not now` until the node has started
    /// and after it has stopped.
    pub fn service(&self) -> RaftServer<RaftService> {
        RaftServer::new(self.service.clone())
            .max_decoding_message_size(self.options.message_size)
            .max_encoding_message_size(self.options.message_size)
    }

    fn serve(&self, listener: std::net::TcpListener) -> std::io::Result<()> {
        let o = &self.options;
        let (before_ping, after_ping) = o.accepted_keepalive();
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let (for_grpc, mut grpc_connections) = mpsc::unbounded_channel();
        let service = self.service.clone();
        let dispatch = move |connection| {
            drop(tasks::spawn(service.clone().dispatch(connection, for_grpc.clone())))
        };
        let accepting = accept::accept_all(listener, o.clone(), self.closing.clone(), dispatch);
        let connections =
            stream::poll_fn(move |cx| grpc_connections.poll_recv(cx)).map(std::io::Result::Ok);
        let service_for_checks = self.service.clone();
        let server = Server::builder()
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_frame_size(MAX_FRAME)
            .max_concurrent_streams(o.max_streams)
            .http2_max_header_list_size(MAX_HEADERS)
            .http2_keepalive_interval(Some(before_ping))
            .http2_keepalive_timeout(Some(after_ping))
            .serve_with_incoming_shutdown(
                InterceptedService::new(self.service(), move |asked| {
                    service_for_checks.intercept(asked)
                }),
                connections,
                self.closing.clone().closed(),
            );
        // The loop ends when the transport closes; it has no other end, and no error.
        let (serving, ended) =
            tasks::with_result(async move { drop(tokio::join!(accepting, server)) });
        *lock(&self.serving) = Some((tasks::spawn(serving), ended));
        Ok(())
    }

    /// A connection for requests, and its number. Nothing has been sent when there is none.
    async fn channel(&self, addr: &str, until: Instant) -> Result<(Dialled, u64), TransportError> {
        let kept = self.channels.get(addr, &self.options, until).await;
        kept.map_err(|reason| TransportError::Unreachable { addr: addr.to_owned(), reason })
    }

    /// A member, and the hello that this node says to it.
    fn member(&self, id: RaftId) -> Result<(Peer, pb::Hello), TransportError> {
        let found = self.links().by_raft.get(&id).map(|l| (l.peer.clone(), l.hello()));
        found.ok_or_else(|| TransportError::Unreachable {
            addr: "a former member".to_owned(),
            reason: "it is no member".to_owned(),
        })
    }

    fn links(&self) -> MutexGuard<'_, Links> {
        lock(&self.links)
    }
}

impl Links {
    /// Makes the links those of the peers. Returns the peers whose links were made anew, because
    /// what was on its way to them is lost.
    fn adjust(&mut self, options: &Arc<GrpcOptions>) -> Vec<RaftId> {
        let (Some(peers), Some(handler)) = (&self.peers, &self.handler) else { return Vec::new() };
        let mut old = std::mem::take(&mut self.by_raft);
        let mut replaced = Vec::new();
        for peer in &peers.others {
            let hello = handler.hello(peers, peer);
            let link = match old.remove(&peer.raft_id) {
                Some(link) if link.peer == *peer && link.adopt(&hello) => link,
                before => {
                    replaced.extend(before.map(|_| peer.raft_id));
                    Link::new(peer.clone(), hello, options, handler.clone())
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
        let mut links = self.links();
        links.handler = Some(handler);
        links.adjust(&self.options);
        drop(links);
        if !self.options.security.is_off() {
            let (watch, closed) = (self.options.security.clone().watch(), self.closing.clone());
            tasks::spawn(async move {
                tokio::select! { () = watch => {}, () = closed.closed() => {} }
            });
        }
        let listener = lock(&self.listener).take();
        match listener {
            Some(listener) => self.serve(listener),
            None if self.local_addr.is_none() => Ok(()),
            None => Err(std::io::Error::other("this transport has been started before")),
        }
    }

    fn set_peers(&self, peers: Peers) {
        self.options.security.set_member(peers.identity.node_id, &peers.addr);
        let mut links = self.links();
        links.peers = Some(peers);
        let replaced = links.adjust(&self.options);
        let handler = links.handler.clone();
        drop(links);
        if let Some(handler) = handler {
            replaced.into_iter().for_each(|peer| handler.unreachable(peer));
        }
        self.service.recheck_streams();
    }

    fn send(&self, messages: Vec<Message>) {
        let mut lost = Vec::new();
        let links = self.links();
        for message in messages {
            let to = message.to();
            // NB: a snapshot without its body would be lost on the way; see `send_snapshot`.
            let link = links.by_raft.get(&to).filter(|_| message.snapshot.is_none());
            if !link.is_some_and(|link| link.send(message)) && !lost.contains(&to) {
                lost.push(to);
            }
        }
        let handler = links.handler.clone();
        drop(links);
        if let Some(handler) = handler {
            lost.into_iter().for_each(|peer| handler.unreachable(peer));
        }
    }

    async fn send_snapshot(
        &self,
        message: Message,
        body: SnapshotStream,
    ) -> Result<(), TransportError> {
        let (peer, hello) = self.member(message.to())?;
        tokio::select! {
            result = snapshot::send(&peer, hello, message, body, &self.options) => result,
            () = self.closing.clone().closed() => Err(closed(&peer.addr)),
        }
    }

    async fn snapshot_held(&self, to: RaftId, file: u64) -> Result<Held, TransportError> {
        let (peer, hello) = self.member(to)?;
        tokio::select! {
            result = snapshot_resume::ask(&peer, hello, file, &self.options) => result,
            () = self.closing.clone().closed() => Err(closed(&peer.addr)),
        }
    }

    fn check_addr(&self, addr: &str) -> Result<String, String> {
        names::normalize(addr)
    }

    async fn places(&self, addr: &str) -> Vec<String> {
        // An SRV look-up has the time limits of the system's resolver.
        let limit = srv_name(addr).map_or(self.options.connect_timeout, |_| LONGEST_TIMEOUT);
        match timeout(limit, names::places(addr, self.local_addr)).await {
            Ok(places) => places,
            // Whoever connects finds out why.
            Err(_) => vec![addr.to_owned()],
        }
    }

    fn has_common_names(&self) -> bool {
        true
    }

    async fn reach(&self, addr: &str, limit: Duration) -> Result<(), TransportError> {
        self.channel(addr, Instant::now() + limit.min(LONGEST_TIMEOUT)).await.map(drop)
    }

    async fn call(
        &self,
        addr: &str,
        request: pb::Request,
        limit: Duration,
    ) -> Result<pb::Response, TransportError> {
        let until = Instant::now() + limit.min(LONGEST_TIMEOUT);
        let mut attempts = 0;
        loop {
            let (Dialled { channel, state, .. }, number) = self.channel(addr, until).await?;
            let left = until.saturating_duration_since(Instant::now());
            let mut client = dial::client(channel, &self.options);
            let answer = client.call(client::deadline(request.clone(), left));
            let status = tokio::select! {
                answer = timeout(left, answer) => match answer {
                    Ok(Ok(response)) => return Ok(response.into_inner()),
                    Ok(Err(status)) => status,
                    Err(_) => return Err(TransportError::Lost {
                        addr: addr.to_owned(),
                        reason: format!("no answer within {limit:?}"),
                    }),
                },
                () = self.closing.clone().closed() => return Err(closed(addr)),
            };
            let error = state.explain(status::failure(addr, &status));
            // NB: where the peer refused one stream of many, the connection lives, and now knows how
            // many it may have; a new one would begin with too many again.
            if !matches!(error, TransportError::Refused(_)) && !status::is_refused_stream(&status) {
                self.channels.forget(addr, number);
            }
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
        let links = self.links();
        let members = links.by_raft.values().map(|link| link.peer.node_id);
        links.peers.is_some() && self.options.security.plain_is_unneeded(members)
    }

    async fn close(&self) {
        self.closer.close();
        self.service.set_handler(None);
        drop(std::mem::take(&mut *self.links()));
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
    TransportError::Lost { addr: addr.to_owned(), reason: "this node is shutting down".to_owned() }
}
