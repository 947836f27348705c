//! Both ends of the connections of clients outside the cluster: sockets, TLS and HTTP/2.
//!
//! The listener shares no socket, connection slot or trusted CA with that of the members (R39).

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::stream;
use slog::Logger;
use tokio::sync::{Semaphore, mpsc, watch};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Server};

use super::accept::{self, Activity, Busy, Connection};
use super::closing::Closing;
use super::dial::{self, Target, Traffic};
use super::state::State;
use super::tls::Security;
use super::{GrpcOptions, MAX_HEADERS, names, status};
use crate::base::logger::Throttle;
use crate::base::tasks;
use crate::config::Tls;
use crate::error::{Error, Result};
use crate::transport::TransportError;
use crate::types::srv_name;

/// The most bytes that a client may send on one connection before the service reads them.
const WINDOW: u32 = 256 << 10;
/// The most concurrent calls on one connection. The client queues further ones.
const MAX_STREAMS: u32 = 1024;
/// A connection is closed if it is silent for this long, and then ignores a ping for as long.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// An extension of each request. Its connection does not count as idle while a clone exists.
#[derive(Clone, Debug)]
pub(crate) struct InUse(Arc<Busy>);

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
        if options.tls.as_ref().is_some_and(|tls| tls.client_ca.is_none()) {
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

    /// Serves until the future is dropped. Each connection takes one of `slots`. Without a free
    /// slot it is closed at once, so that the client tries another node, and `refused` is called.
    ///
    /// # Errors
    /// If the runtime cannot take the socket.
    pub(crate) async fn serve<S>(
        self,
        service: S,
        slots: Arc<Semaphore>,
        mut refused: impl FnMut(),
    ) -> io::Result<()>
    where
        S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
        S: Clone + Send + 'static,
        S::Future: Send,
    {
        let Self { socket, options } = self;
        let socket = tokio::net::TcpListener::from_std(socket)?;
        let closer = watch::Sender::new(false);
        let (opened, mut connections) = mpsc::unbounded_channel();
        let accepting = async {
            let mut throttle = Throttle::default();
            loop {
                let io = accept::accept(&socket, &options.logger, &mut throttle).await;
                let Ok(slot) = slots.clone().try_acquire_owned() else {
                    refused();
                    continue;
                };
                let (options, opened) = (options.clone(), opened.clone());
                let closing = Closing(closer.subscribe());
                tokio::spawn(async move {
                    if let Some(connection) = Connection::open(io, &options, closing, slot).await {
                        // An error means that the server has ended.
                        let _ = opened.send(connection);
                    }
                });
            }
        };
        let security = options.security.clone();
        let server = Server::builder()
            .initial_stream_window_size(WINDOW)
            .initial_connection_window_size(WINDOW)
            .max_concurrent_streams(MAX_STREAMS)
            .http2_max_header_list_size(MAX_HEADERS)
            .http2_keepalive_interval(Some(KEEPALIVE))
            .http2_keepalive_timeout(Some(KEEPALIVE))
            .serve_with_incoming(
                InterceptedService::new(service, move |request| admit(&security, request)),
                stream::poll_fn(move |cx| connections.poll_recv(cx).map(|c| c.map(io::Result::Ok))),
            );
        if !options.security.is_off() {
            tokio::spawn(options.security.clone().watch());
        }
        tokio::select! {
            biased;
            ended = server => ended.map_err(io::Error::other),
            never = accepting => never,
        }
    }
}

/// Refuses a request without TLS, if that is required, before its body is read.
fn admit(
    security: &Security,
    mut request: tonic::Request<()>,
) -> Result<tonic::Request<()>, Status> {
    let Some(activity) = request.extensions_mut().remove::<Activity>() else {
        return Err(Status::internal("invariant: a request has a connection"));
    };
    if security.admit(&activity.shown, None).is_err() {
        return Err(Status::unauthenticated("this node requires TLS with a client certificate"));
    }
    request.extensions_mut().insert(InUse(Arc::new(activity.begin())));
    Ok(request)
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
        GrpcOptions { tls: self.tls.clone(), logger, ..GrpcOptions::default() }.secured(false)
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

    /// The error for a status that does not come from the service: `Unreachable` if the node has
    /// certainly not processed the request, otherwise `Unknown`.
    pub(crate) fn failure(&self, status: &Status) -> Error {
        let unreachable = |reason| Error::Unreachable { addr: self.addr.clone(), reason };
        match status.code() {
            tonic::Code::Unimplemented => {
                return unreachable("it is not the client port of a raftline node".to_owned());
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
    names::places(addr, None).await
}
