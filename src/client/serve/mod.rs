//! Serves clients on a listener and a thread of their own, so that they never delay the event loop
//! or take a connection from a member (R39).
//!
//! The program calls `serve_clients`, which binds the port and starts the thread. A request then
//! passes through `routes`, which counts it against the `limits`, to its method in `service`. That
//! asks the program whether to admit it (`access`, `callbacks`), and calls the node (`state`,
//! `groups`, `watch`).

mod access;
mod addresses;
mod barrier;
mod callbacks;
#[cfg(feature = "groups")]
mod groups;
mod headers;
mod limits;
mod metrics;
mod routes;
mod service;
mod standard;
mod state;
mod watch;

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use slog::{info, warn};

use crate::base::tasks;
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::runtime::driver::shutdown_timeout;
use crate::runtime::host::Phase;
use crate::state::typed::served::ValueTypes;
use crate::state::typed::{Codec, Handle, Queryable};
use crate::store::panic_text;
use crate::transport::grpc::GrpcOptions;
use crate::transport::grpc::outside::{self, Listener};
use crate::transport::grpc::require_sockets;
pub use access::{ClientCall, ClientOperation};
use limits::Limits;
use routes::Routes;
use service::Service;
use state::State;

/// The upper end of every count and size in [`ServeOptions`].
const MAX_LIMIT: usize = 1 << 28;
/// The lower end of [`ServeOptions::max_message_size`].
const MIN_MESSAGE_SIZE: usize = 1 << 10;

/// The limits of [`Handle::serve_clients`], for all clients of a node together. One connection
/// gets about three quarters of each. Begin with the default, and change its fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServeOptions {
    /// The `host:port` at which clients reach this node. Default: the address that it listens on.
    /// If that is every interface, the host is that of the node's address for members.
    pub advertise_addr: Option<String>,
    /// Further connections are closed at once. At most half of the process's limit of open files,
    /// whose soft limit `serve_clients` raises to twice this value if it can. Default 4096.
    pub max_connections: usize,
    /// Further calls fail with `Overloaded`. The clients of all members together also get at most
    /// half of `Config::max_pending_requests`. Commands leave one call in 32 to the other requests.
    /// Default 4096.
    pub max_calls: usize,
    /// Has no effect: the node serves connections with few calls first, and slows none down.
    pub max_paced_calls: usize,
    /// Further streams of changes or events fail with `Overloaded`. Default 2048.
    pub max_watchers: usize,
    /// A larger request is refused, in bytes. Default 1 MiB.
    pub max_message_size: usize,
    /// The size of all requests in progress, in bytes; further ones fail with `Overloaded`. The
    /// clients of all members together also get at most half of `Config::max_uncommitted_size`. One
    /// request always fits. Default 16 MiB.
    pub max_request_bytes: usize,
    /// While this many bytes wait for clients to read them, large answers fail with `Overloaded`.
    /// From half of it on, large changes wait. Either closes the connections that have stopped
    /// reading. Default 64 MiB.
    pub max_response_bytes: usize,
    /// The time from a new connection to its first request, and from the headers of a request to
    /// its last byte, unless it keeps arriving at 32 KiB/s. Default 5 s.
    pub handshake_timeout: Duration,
    /// A connection without calls is closed after one to two times this duration. So is one that
    /// leaves a large response unread for this long. Default 60 s.
    pub idle_timeout: Duration,
    authorizer: Option<access::Callback<access::Authorize>>,
    callbacks: Vec<callbacks::TypedCallback>,
}

impl Default for ServeOptions {
    fn default() -> Self {
        Self {
            advertise_addr: None,
            // One node admits a fleet of 1,000 clients, each with two watchers (R91).
            max_connections: 4096,
            max_calls: 4096,
            max_paced_calls: 16,
            max_watchers: 2048,
            max_message_size: 1 << 20,
            max_request_bytes: 16 << 20,
            max_response_bytes: 64 << 20,
            handshake_timeout: Duration::from_secs(5),
            idle_timeout: Duration::from_secs(60),
            authorizer: None,
            callbacks: Vec::new(),
        }
    }
}

impl ServeOptions {
    fn validate(&self) -> Result<()> {
        let millis = |time: Duration| usize::try_from(time.as_millis()).unwrap_or(usize::MAX);
        for (field, value, least, unit) in [
            ("max_connections", self.max_connections, 1, ""),
            ("max_calls", self.max_calls, 1, ""),
            ("max_watchers", self.max_watchers, 0, ""),
            ("max_message_size", self.max_message_size, MIN_MESSAGE_SIZE, " bytes"),
            ("max_request_bytes", self.max_request_bytes, 1, " bytes"),
            ("max_response_bytes", self.max_response_bytes, 1, " bytes"),
            ("handshake_timeout", millis(self.handshake_timeout), 1, " ms"),
            ("idle_timeout", millis(self.idle_timeout), 1, " ms"),
        ] {
            if !(least..=MAX_LIMIT).contains(&value) {
                let reason =
                    format!("in ServeOptions it must be from {least} to {MAX_LIMIT}{unit}");
                return Err(Error::Config { field, reason });
            }
        }
        Ok(())
    }
}

impl<M: Queryable, C: Codec> Handle<M, C> {
    /// Serves [`Client`](crate::Client)s, and other users of `proto/client.proto`, at this
    /// `host:port` until the node shuts down. Returns the address that was bound. Call it once on
    /// every node, before the start. Needs no runtime.
    ///
    /// Clients can make every call that [`ServeOptions::authorize`] admits. Without that callback,
    /// the address must be on loopback, and clients cannot watch. With `Config::tls`
    /// they need a secret for clients, or a certificate from
    /// [`Tls::client_ca`](crate::Tls::client_ca).
    /// See [`manual::clients`](crate::manual::clients).
    ///
    /// # Errors
    /// `Listen` if the address cannot be bound. `Config` if an option is out of range, the address
    /// is not on loopback and `authorize` is not set, the node has
    /// TLS with neither a secret nor `client_ca`, a callback takes a type that the state does not
    /// have, or the node serves clients already.
    pub fn serve_clients(
        &self,
        listen: impl ToString,
        options: ServeOptions,
    ) -> Result<SocketAddr> {
        options.check_callbacks(&[ValueTypes::of::<M, C>()])?;
        let handle = self.for_clients();
        start(handle.mailbox().clone(), State::One(Box::new(handle)), &listen.to_string(), options)
    }
}

/// Binds the listener, and starts the thread for clients. Returns the address that was bound.
fn start(
    mailbox: Mailbox,
    state: State,
    listen: &str,
    options: ServeOptions,
) -> Result<SocketAddr> {
    options.validate()?;
    require_sockets("serve_clients")?;
    let replica = mailbox.replica.clone();
    let advertised = options.advertise_addr.as_deref().map(outside::normalize).transpose();
    let advertised =
        advertised.map_err(|reason| Error::Config { field: "advertise_addr", reason })?;

    let mut grpc = GrpcOptions::from(&*replica.config);
    grpc.logger = replica.logger.clone();
    grpc.handshake_timeout = options.handshake_timeout;
    grpc.idle_timeout = options.idle_timeout;
    let (listener, bound) = bind(listen, &grpc, options.authorizer.is_some())?;

    // On every interface, the default is `:port`, which stands for the host of the node's address.
    let name = listen.rsplit_once(':').filter(|_| !bound.ip().is_unspecified());
    let default = || format!("{}:{}", name.map_or("", |(name, _)| name), bound.port());
    if replica.client_port.set(advertised.unwrap_or_else(default)).is_err() {
        let reason = "this node serves clients already: call it once".to_owned();
        return Err(Error::Config { field: "serve_clients", reason });
    }

    // Many systems start a process with a soft limit of 1,024 (R91).
    #[cfg(unix)]
    crate::storage::vfs::raise_open_files(options.max_connections as u64 * 2);
    // A watcher that fails over to this node needs the changes from before it arrived.
    mailbox.keep_changes();
    let work = async move {
        // A node that has silently stopped serving its clients would look healthy.
        match AssertUnwindSafe(run(mailbox, state, listener, options)).catch_unwind().await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => replica.fatal.report(internal(error)),
            Err(panic) => replica.fatal.report(internal(panic_text(&*panic))),
        }
    };
    tasks::relay::start("raftline-clients", work.boxed()).map_err(internal)?;
    Ok(bound)
}

fn internal(reason: impl ToString) -> Error {
    Error::Internal { part: "thread for clients", reason: reason.to_string() }
}

/// Binds the first address of `listen` that can be bound. Unless the program `checks_calls`, all of
/// them must be on loopback (R66).
fn bind(listen: &str, options: &GrpcOptions, checks_calls: bool) -> Result<(Listener, SocketAddr)> {
    let invalid = |source: io::Error| {
        let hint = match source.kind() {
            io::ErrorKind::InvalidInput => "Give the address for clients as host:port",
            _ => "Its host name does not resolve here; give a host:port that this machine has",
        };
        Error::Listen { addr: listen.to_owned(), hint, source }
    };
    let addrs = Vec::from_iter(listen.to_socket_addrs().map_err(invalid)?);
    if !checks_calls && addrs.iter().any(|addr| !addr.ip().to_canonical().is_loopback()) {
        let reason = format!(
            "{listen} is not on loopback, and no callback decides what its clients may do. Set \
             ServeOptions::authorize. If every client that can connect is trusted, use \
             `.authorize(|_| async {{ Ok(()) }})`. See docs/clients.md#permissions"
        );
        return Err(Error::Config { field: "serve_clients", reason });
    }

    let mut listener = Err(invalid(io::ErrorKind::AddrNotAvailable.into()));
    for addr in addrs {
        listener = listener.or_else(|_| Listener::bind(addr, options.clone()));
    }
    let listener = listener?;
    let bound = listener.local_addr().map_err(invalid)?;
    Ok((listener, bound))
}

/// Serves from the start of the node until it shuts down, and finishes the accepted calls.
async fn run(
    mailbox: Mailbox,
    state: State,
    listener: Listener,
    options: ServeOptions,
) -> io::Result<()> {
    let replica = mailbox.replica.clone();
    let mut status = mailbox.watch();
    // The status has the id 0 until the node has started.
    let id = tokio::select! {
        biased;
        () = replica.reached(Phase::Stopping) => return Ok(()),
        started = status.wait_for(|status| status.id != 0) => started.map_err(io::Error::other)?.id,
    };

    // While this receiver exists, the node's shutdown knows that calls of clients may still be
    // open.
    let _serving = replica.serving.subscribe();
    let wanted = options.max_connections;
    let limits = Arc::new(Limits::new(options, mailbox.clone(), id));
    if limits.options.max_connections < wanted {
        warn!(replica.logger, "max_connections of the port for clients is lowered to leave file \
            descriptors for the node; raise the hard limit of open files";
            "limit" => limits.options.max_connections);
    }
    info!(replica.logger, "serving clients"; "addr" => replica.client_addr(),
        "max_connections" => limits.options.max_connections);
    let service = Service::new(mailbox, state, limits.clone());
    let addresses = service.addresses();
    let routes = Routes::new(service, limits.clone());

    let refused = || limits.refuse_connection();
    // The two background loops run until the node begins to stop.
    let stopping = async {
        tokio::select! {
            biased;
            () = replica.reached(Phase::Stopping) => {}
            never = addresses.follow(&replica) => match never {},
            never = limits.maintain() => match never {},
        }
    };
    let ended = async {
        replica.reached(Phase::Stopping).await;
        // A node whose disk hangs never reaches `Ended`, so the wait has a limit.
        tokio::time::timeout(shutdown_timeout(&replica.host), replica.reached(Phase::Ended)).await
    };
    tokio::select! {
        biased;
        drained = listener.serve(routes, limits.connections.clone(), refused, stopping) => drained,
        _ = ended => Ok(()),
    }
}
