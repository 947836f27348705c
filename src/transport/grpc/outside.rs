//! Both ends of the connections of clients outside the cluster: sockets, TLS and HTTP/2.
//!
//! The service for clients runs a `Listener`, and a `Client` opens each `Link` with a `Dialer`.
//! This file knows nothing about the methods of that service, which it calls as a `Responder`.
//!
//! The listener shares no socket, connection slot or trusted CA with that of the members (R39).

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use slog::Logger;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Semaphore, watch};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, http};
use tonic::transport::Channel;
use tonic::transport::server::Connected;

use super::accept::{self, Busy, Connection};
use super::closing::Closing;
use super::dial::{self, Target, Traffic};
use super::lookup::IfSlow;
use super::state::State;
use super::tls::Security;
use super::{GrpcOptions, MAX_HEADERS, names, status};
use crate::base::logger::Throttle;
use crate::base::tasks;
use crate::config::Tls;
use crate::error::{Error, Result};
use crate::transport::TransportError;
use crate::types::srv_name;

/// The most bytes that a client may send on one connection before the service reads them. It is so
/// large that TCP, whose window grows with the link, sets the pace. It reserves no memory: the
/// service reads each request as it arrives, and counts it against its limits.
const WINDOW: u32 = 8 << 20;
/// A connection yields after it has read this many bytes, so that the service counts them first.
const MAX_UNCOUNTED: usize = 256 << 10;
/// The concurrent calls that one connection may have beside its watches. The client queues further
/// ones.
const CALL_STREAMS: u32 = 768;
/// A connection is closed if it is silent for this long, and then ignores a ping for as long.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// The names in the certificate of a client, which the node has verified with `Tls::client_ca`.
/// The name in the secret of a client is its only common name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientIdentity {
    /// The common names of the subject, usually one.
    pub common_names: Vec<String>,
    /// The DNS names among its alternative names.
    pub dns_names: Vec<String>,
    /// The IP addresses among them.
    pub ip_addresses: Vec<String>,
    /// The URIs among them, such as a SPIFFE ID.
    pub uris: Vec<String>,
}

/// Answers the requests of clients.
pub(crate) trait Responder: Send + Sync + 'static {
    /// The state of one connection.
    type Peer: Send + Sync;

    /// Creates the state of a new connection. `identity` is None without TLS.
    fn connect(&self, identity: Option<ClientIdentity>) -> Self::Peer;

    /// The most watches that it serves at once.
    fn max_watchers(&self) -> usize;

    /// Answers one request. The connection counts as in use until `in_use` is dropped.
    fn respond(
        &self,
        peer: &Self::Peer,
        request: http::Request<Body>,
        in_use: InUse,
    ) -> BoxFuture<http::Response<Body>, Infallible>;
}

/// Keeps a connection from counting as idle.
#[derive(Debug)]
pub(crate) struct InUse(Busy);

impl InUse {
    /// Closes the connection, with all calls on it.
    pub(crate) fn close(&self) {
        self.0.abort();
    }
}

/// A bound socket for clients.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: std::net::TcpListener,
    options: Arc<GrpcOptions>,
}

impl Listener {
    /// Binds `addr`. Of `options` it uses TLS, the logger, `reuseaddr`, and the handshake and idle
    /// timeouts. Needs no runtime.
    ///
    /// # Errors
    /// `Listen`, or `Config` if the TLS settings do not allow clients.
    pub(crate) fn bind(addr: SocketAddr, options: GrpcOptions) -> Result<Self> {
        if options.tls.as_ref().is_some_and(|tls| tls.client_ca.is_none() && !tls.has_secret()) {
            let reason = "a node with TLS serves clients only with a CA for their certificates: \
                set client_ca to a root CA that is not in ca";
            return Err(Error::Config { field: "tls", reason: reason.to_owned() });
        }

        let security = Security::for_client_port(options.tls.clone(), options.logger.clone());
        security.check()?;
        let options = GrpcOptions { security: Arc::new(security), reuseport: false, ..options };
        Ok(Self { socket: accept::bind(addr, &options)?, options: Arc::new(options) })
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Serves until `stopping` is ready. Then it closes the socket, sends GOAWAY, and returns when
    /// the accepted calls have ended. Dropping the future closes all connections.
    ///
    /// Each connection takes one of `slots`. Without a free slot it is closed at once, so that the
    /// client tries another node, and `refused` is called.
    ///
    /// # Errors
    /// If the runtime cannot take the socket.
    pub(crate) async fn serve(
        self,
        responder: impl Responder,
        slots: Arc<Semaphore>,
        mut refused: impl FnMut(),
        stopping: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let Self { socket, options } = self;
        let responder = Arc::new(responder);
        let socket = tokio::net::TcpListener::from_std(socket)?;
        // Dropping `closer` closes all connections. Dropping `drainer` lets their calls end first.
        let closer = watch::Sender::new(false);
        let drainer = watch::Sender::new(false);
        if !options.security.is_off() {
            tokio::spawn(options.security.clone().watch());
        }

        let accepting = async {
            let mut throttle = Throttle::default();
            loop {
                let io =
                    accept::accept(|cx| socket.poll_accept(cx), &options.logger, &mut throttle)
                        .await;
                let Ok(slot) = slots.clone().try_acquire_owned() else {
                    refused();
                    continue;
                };

                let options = options.clone();
                let responder = responder.clone();
                let closing = Closing(closer.subscribe());
                let draining = Closing(drainer.subscribe());
                tokio::spawn(async move {
                    if let Some(connection) = Connection::open(io, &options, closing, slot).await {
                        serve_client(connection, options.security.clone(), responder, draining)
                            .await;
                    }
                });
            }
        };

        tokio::select! {
            biased;
            () = stopping => {}
            () = accepting => {}
        }

        drop(socket);
        drop(drainer);
        // Each connection holds a receiver of `closer` until it ends.
        closer.closed().await;
        Ok(())
    }
}

/// Serves one connection with hyper, because tonic's server would answer an expired deadline with
/// `CANCELLED`.
async fn serve_client(
    connection: Connection,
    security: Arc<Security>,
    responder: Arc<impl Responder>,
    draining: Closing,
) {
    let activity = connection.connect_info();
    let identity = activity.shown.names().map(|[common_names, dns_names, ip_addresses, uris]| {
        ClientIdentity { common_names, dns_names, ip_addresses, uris }
    });
    let peer = responder.connect(identity);
    // A watch keeps its stream. A client queues a call that finds no free one, and would wait for ever.
    let watches = u32::try_from(responder.max_watchers()).unwrap_or(u32::MAX);
    let streams = CALL_STREAMS.saturating_add(watches);

    let service = service_fn(move |request: http::Request<Incoming>| {
        if security.admit(&activity.shown, None).is_ok() {
            return responder.respond(
                &peer,
                request.map(Body::new),
                InUse(activity.clone().begin()),
            );
        }
        let refusal = Status::unauthenticated("this node requires TLS with a client certificate");
        Box::pin(std::future::ready(Ok(refusal.into_http())))
    });

    let read = Arc::new(AtomicUsize::new(0));
    let mut io = Rationed { io: connection, read: read.clone() };
    let serving = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(WINDOW)
        .max_frame_size(super::MAX_FRAME)
        .max_concurrent_streams(streams)
        .max_header_list_size(MAX_HEADERS)
        .keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .serve_connection(TokioIo::new(&mut io), service);
    let mut serving = Box::pin(serving);

    if draining.interrupt(with_rationed_reads(serving.as_mut(), &read)).await.is_none() {
        serving.as_mut().graceful_shutdown();
        // An error of a connection concerns only its client.
        if with_rationed_reads(serving.as_mut(), &read).await.is_ok() {
            drop(serving);
            // Wait for the client to close. A closed socket would answer its next ping with a
            // reset, and the client would discard the responses that it has not read yet.
            let _ = tokio::io::copy(&mut io.io, &mut tokio::io::sink()).await;
        }
    }
}

/// Runs a connection, and resets the byte count of its [`Rationed`] socket at each poll of its task.
/// The future is a trait object, because with a type parameter the compiler cannot prove that the
/// task is `Send`.
async fn with_rationed_reads(
    mut serving: Pin<&mut (dyn Future<Output = hyper::Result<()>> + Send)>,
    read: &AtomicUsize,
) -> hyper::Result<()> {
    poll_fn(|cx| {
        read.store(0, Ordering::Relaxed);
        serving.as_mut().poll(cx)
    })
    .await
}

/// A socket that reads about [`MAX_UNCOUNTED`] bytes in one poll of its task. Otherwise each
/// connection could buffer a whole window before any of its calls runs.
struct Rationed {
    io: Connection,
    /// The bytes that were read since `with_rationed_reads` last reset this count.
    read: Arc<AtomicUsize>,
}

impl AsyncRead for Rationed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.read.load(Ordering::Relaxed) >= MAX_UNCOUNTED {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.io).poll_read(cx, buf);
        self.read.fetch_add(buf.filled().len() - before, Ordering::Relaxed);
        polled
    }
}

impl AsyncWrite for Rationed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

/// Connects to the client ports of nodes.
#[derive(Clone, Debug)]
pub(crate) struct Dialer {
    tls: Option<Tls>,
}

impl Dialer {
    /// # Errors
    /// `Config` if the TLS files cannot be used.
    pub(crate) fn new(tls: Option<Tls>) -> Result<Self> {
        let dialer = Self { tls };
        dialer.options().security.check_files()?;
        Ok(dialer)
    }

    /// Reads the TLS files, so that each new connection uses the current ones.
    fn options(&self) -> GrpcOptions {
        let logger = Logger::root(slog::Discard, slog::o!());
        // A ping waits behind an upload, and the calls notice a silent node by themselves.
        let keepalive_timeout = KEEPALIVE;
        GrpcOptions { tls: self.tls.clone(), logger, keepalive_timeout, ..GrpcOptions::default() }
            .secured(false)
    }

    /// Opens a connection, which never reconnects.
    ///
    /// # Errors
    /// Why there is no connection.
    pub(crate) async fn connect(&self, addr: &str) -> Result<Link, String> {
        let dialer = self.clone();
        let options = tasks::blocking(move || dialer.options()).await?;
        let to = Target { addr, node: None, traffic: Traffic::Bulk };
        let dialled = dial::connect(to, &options).await?;
        Ok(Link { addr: addr.to_owned(), channel: dialled.channel, state: dialled.state })
    }
}

/// An open connection to the client port of a node.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) addr: String,
    pub(crate) channel: Channel,
    state: Arc<State>,
}

impl Link {
    /// Whether it is open, and none of its certificates is about to expire.
    pub(crate) fn is_usable(&self) -> bool {
        self.state.is_usable(Duration::MAX)
    }

    /// How many bytes it has received.
    pub(crate) fn received(&self) -> u64 {
        self.state.received.load(Ordering::Relaxed)
    }

    /// The error for a status that does not come from the service: `Unreachable` if the node has
    /// certainly not processed the request, otherwise `Unknown`.
    pub(crate) fn failure(&self, status: &Status) -> Error {
        let unreachable = |reason| Error::Unreachable { addr: self.addr.clone(), reason };
        match status.code() {
            tonic::Code::Unimplemented if status.message().is_empty() => {
                return unreachable("it is not the client port of a raftline node".to_owned());
            }
            tonic::Code::Unimplemented => {
                return unreachable(format!(
                    "the call has not reached the client port of a raftline node: {}",
                    status.message()
                ));
            }
            // A proxy has refused the request for its size. A local error would have a source.
            tonic::Code::OutOfRange if std::error::Error::source(status).is_none() => {
                return Error::Invalid(format!(
                    "{}; raise its limit on the size of requests",
                    status.message()
                ));
            }
            tonic::Code::Unauthenticated => return unreachable(status.message().to_owned()),
            _ => {}
        }

        match self.state.explain(status::failure(&self.addr, status)) {
            TransportError::Unreachable { reason, .. } => unreachable(reason),
            TransportError::Refused(_) => {
                unreachable("it is the port for members, not the one for clients".to_owned())
            }
            lost @ TransportError::Lost { .. } => Error::unknown(lost.to_string()),
        }
    }
}

/// Returns an address in its canonical form. It may be an `srv:` name.
///
/// # Errors
/// The reason why it can never be dialled.
pub(crate) fn normalize(addr: &str) -> Result<String, String> {
    if srv_name(addr).is_some() { Ok(addr.to_owned()) } else { names::normalize(addr) }
}

/// Resolves a name to one address for each machine.
pub(crate) async fn places(addr: &str) -> Vec<String> {
    names::places(addr, None, IfSlow::UsePrevious).await
}

/// Whether two addresses lead to the same port.
pub(crate) async fn is_same_place(one: &str, other: &str) -> bool {
    let resolve = async |addr| names::resolve(addr, IfSlow::UsePrevious).await.unwrap_or_default();
    if one == other {
        return true;
    }
    let one = resolve(one).await;
    let other = resolve(other).await;
    one.iter().any(|place| other.contains(place))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio::sync::Notify;

    use super::*;

    const PREFACE_AND_SETTINGS: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    const ACK: u8 = 1;

    struct NoCalls;

    impl Responder for NoCalls {
        type Peer = ();

        fn connect(&self, _: Option<ClientIdentity>) {}

        fn max_watchers(&self) -> usize {
            0
        }

        fn respond(
            &self,
            (): &(),
            _: http::Request<Body>,
            _: InUse,
        ) -> BoxFuture<http::Response<Body>, Infallible> {
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_shutdown_does_not_reset_a_client_that_still_sends() -> io::Result<()> {
        let listener =
            Listener::bind(([127, 0, 0, 1], 0).into(), GrpcOptions::default()).expect("a port");
        let addr = listener.local_addr()?;
        let stop = Notify::new();
        let client = async {
            let mut socket = TcpStream::connect(addr).await?;
            socket.write_all(PREFACE_AND_SETTINGS).await?;
            let mut header = [0; 9];
            while socket.read_exact(&mut header).await.is_ok() {
                let [_, _, length, kind, flags, ..] = header;
                let mut payload = vec![0; length.into()];
                socket.read_exact(&mut payload).await?;
                if kind == SETTINGS && flags == ACK {
                    stop.notify_one();
                } else if kind == PING {
                    socket.write_all(&[0, 0, length, PING, ACK, 0, 0, 0, 0]).await?;
                    socket.write_all(&payload).await?;
                }
            }
            // More than the kernel buffers, so that a reset cannot go unnoticed.
            socket.write_all(&vec![0; 16 << 20]).await
        };
        let server = listener.serve(NoCalls, Arc::new(Semaphore::new(1)), || {}, stop.notified());
        tokio::try_join!(client, server).map(drop)
    }
}
