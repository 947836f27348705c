//! Resolves addresses and connects to other nodes.
//!
//! Lanes, requests, snapshots and clients all get their gRPC connections here. Such a connection
//! never reconnects by itself: its owner dials again.

use std::future::{Ready, ready};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hyper_util::rt::TokioIo;
use tokio::time::{sleep, timeout};
use tonic::ConnectError;
use tonic::codegen::Service;
use tonic::transport::{Channel, Endpoint, Uri};

use super::answers::{DialError, RecordingChannel};
use super::lookup::IfSlow;
use super::state::{Observed, State};
use super::{GrpcOptions, names};
use crate::base::lock::lock;
use crate::base::pb::raft_client::RaftClient;
use crate::base::tasks;
use crate::config::LONGEST_TIMEOUT;
use crate::error::causes::with_causes;
use crate::transport::{Peer, TransportError};
use crate::types::NodeId;

/// How often a name is resolved again while an attempt to connect is pending.
const RESOLVE_INTERVAL: Duration = Duration::from_millis(300);

/// Delay before the next address of a host is tried in parallel, as in RFC 8305.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);

/// The likely causes of a connect timeout.
const TIMEOUT_HINT: &str =
    "connecting timed out; is the node down, or does a firewall drop the packets?";

/// Multiplies [`GrpcOptions::keepalive_timeout`] for bulk connections with gRPC. On a slow link, a
/// ping waits behind the data that was sent before it.
const BULK_TIMEOUT_FACTOR: u32 = 5;

/// What a connection is for. The value is the number of its lane on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    /// Small messages. A dead peer must be detected quickly.
    Light = 2,
    /// Log entries and snapshots.
    Bulk = 1,
}

impl Traffic {
    /// The keep-alive interval and timeout.
    pub(super) fn keepalive(self, options: &GrpcOptions) -> (Duration, Duration) {
        let factor = if self == Self::Bulk { BULK_TIMEOUT_FACTOR } else { 1 };
        let ping_timeout = options.keepalive_timeout.saturating_mul(factor);
        (options.keepalive_interval.min(LONGEST_TIMEOUT), ping_timeout.min(LONGEST_TIMEOUT))
    }
}

/// The destination and purpose of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target<'a> {
    pub(super) addr: &'a str,
    /// The expected node, or `None` if any node is acceptable.
    pub(super) node: Option<NodeId>,
    pub(super) traffic: Traffic,
}

/// An established connection.
#[derive(Clone, Debug)]
pub(super) struct Dialled {
    pub(super) client: RaftClient<RecordingChannel>,
    /// The connection of `client`, for other services.
    #[cfg(feature = "client")]
    pub(super) channel: Channel,
    /// The resolved address.
    pub(super) at: SocketAddr,
    pub(super) state: Arc<State>,
}

/// How far an attempt to connect has come.
#[derive(Debug, Default)]
pub(super) struct Progress {
    resolved: AtomicBool,
    /// The error of the last address that answered, or else of the last that failed.
    failure: Mutex<Option<DialError>>,
}

impl Progress {
    /// The error for an attempt to connect to `addr` that has timed out after this time.
    pub(super) fn timed_out(&self, addr: &str, after: Duration) -> DialError {
        // The deadline of a caller may pass before the attempt has begun.
        if !self.resolved.load(Ordering::Relaxed) && names::literal(addr).is_none() {
            let reason = format!("the name does not resolve (DNS has timed out after {after:.1?})");
            return DialError::silent(reason);
        }
        let failure = lock(&self.failure).clone();
        failure.unwrap_or_else(|| {
            DialError::silent(format!("no connection within {after:.1?}: {TIMEOUT_HINT}"))
        })
    }

    /// Keeps this error unless an earlier one shows more of what is at the address. `Heard` is
    /// ordered from silence to a rejection.
    fn record(&self, error: DialError) {
        let mut failure = lock(&self.failure);
        if failure.as_ref().is_none_or(|earlier| error.heard >= earlier.heard) {
            *failure = Some(error);
        }
    }
}

/// Connects. If this fails, nothing has been sent.
///
/// # Errors
/// A description: the name does not resolve, or the connection was refused or timed out.
pub(super) async fn connect(to: Target<'_>, options: &GrpcOptions) -> Result<Dialled, String> {
    connect_with(to, options, &Progress::default()).await.map_err(|error| error.reason)
}

/// Like [`connect`], but records its progress for callers that time out earlier.
pub(super) async fn connect_with(
    to: Target<'_>,
    options: &GrpcOptions,
    progress: &Progress,
) -> Result<Dialled, DialError> {
    // The first look-up does not count towards `connect_timeout`. The system's resolver has time
    // limits of its own, which may be far above ours.
    let resolve = || names::resolve(to.addr, IfSlow::UsePrevious);
    let mut targets = resolve().await.map_err(DialError::silent)?;
    progress.resolved.store(true, Ordering::Relaxed);

    let attempt = async {
        loop {
            tokio::select! {
                made = first_of(&targets, to, options, progress) => return made,
                // If the node has restarted at another IP address, the old one may never respond.
                () = address_changed(to.addr, &targets) => {}
            }
            targets = resolve().await.map_err(DialError::silent)?;
        }
    };

    let limit = options.connect_timeout;
    timeout(limit, attempt).await.map_err(|_| progress.timed_out(to.addr, limit))?
}

/// Waits until the name no longer resolves to any of these addresses.
async fn address_changed(addr: &str, targets: &[SocketAddr]) {
    loop {
        sleep(RESOLVE_INTERVAL).await;
        if !resolves_to(addr, targets).await {
            return;
        }
    }
}

/// Whether the name resolves to one of these addresses. A DNS failure counts as yes, because it
/// does not show that the node has moved.
pub(super) async fn resolves_to(addr: &str, targets: &[SocketAddr]) -> bool {
    let current = names::resolve(addr, IfSlow::UsePrevious).await.unwrap_or_default();
    current.is_empty() || current.iter().any(|at| targets.contains(at))
}

/// Returns the first connection to any of these addresses. The attempts overlap, because an address
/// can be slow to fail: a firewall may drop IPv6, and Windows takes 2 s to report a closed port.
async fn first_of(
    targets: &[SocketAddr],
    to: Target<'_>,
    options: &GrpcOptions,
    progress: &Progress,
) -> Result<Dialled, DialError> {
    let mut targets = targets.iter();
    let mut attempts = FuturesUnordered::new();
    loop {
        attempts.extend(targets.next().map(|at| connect_to(*at, to, options)));
        match timeout(NEXT_ADDRESS_DELAY, attempts.next()).await {
            Ok(Some(Ok(dialled))) => return Ok(dialled),
            Ok(Some(Err(error))) => progress.record(error),
            // Every address has failed.
            Ok(None) => {
                let failure = lock(&progress.failure).clone();
                let none = || DialError::silent("the name resolves to no address");
                return Err(failure.unwrap_or_else(none));
            }
            // The running attempts are slow. They continue beside that of the next address.
            Err(_) => {}
        }
    }
}

/// Connects to one IP address: TCP, then TLS if it is configured, then HTTP/2.
async fn connect_to(
    at: SocketAddr,
    to: Target<'_>,
    options: &GrpcOptions,
) -> Result<Dialled, DialError> {
    let endpoint = endpoint(at, to, options).map_err(DialError::silent)?;
    let (io, state) = Observed::new(options.security.dial(at, to.addr, to.node).await?);

    // `Endpoint::connect_with_connector` would make the compiler build the whole client twice.
    let made = Channel::connect(SingleUseConnector(Some(io)), endpoint).await;
    let channel = made.map_err(|error| DialError {
        reason: state.failure().map_or_else(|| with_causes(&error), str::to_owned),
        heard: state.answer(),
    })?;

    let client = RaftClient::new(RecordingChannel {
        channel: channel.clone(),
        headers: options.headers.clone(),
    })
    .max_decoding_message_size(options.message_size)
    .max_encoding_message_size(options.message_size);
    Ok(Dialled {
        client,
        #[cfg(feature = "client")]
        channel,
        at,
        state,
    })
}

/// Opens a connection for one snapshot call.
///
/// # Errors
/// `Unreachable`.
pub(super) async fn bulk_client(
    peer: &Peer,
    options: &GrpcOptions,
) -> Result<RaftClient<RecordingChannel>, TransportError> {
    let addr = &peer.addr;
    let to = Target { addr, node: Some(peer.node_id), traffic: Traffic::Bulk };
    let dialled = connect(to, options).await;
    Ok(dialled.map_err(|reason| TransportError::unreachable(addr, reason))?.client)
}

/// The HTTP/2 settings of a connection.
fn endpoint(at: SocketAddr, to: Target<'_>, options: &GrpcOptions) -> Result<Endpoint, String> {
    let (ping_interval, ping_timeout) = to.traffic.keepalive(options);
    // This becomes `:authority`, by which proxies route. An IPv6 address needs its brackets, and a
    // resolver may know names that no URI can hold.
    let name = Some(names::host(to.addr)).filter(|host| !host.contains(':'));
    let named = name.and_then(|name| format!("http://{name}:{}", at.port()).parse::<Uri>().ok());
    let endpoint = match named {
        Some(uri) => Endpoint::from(uri),
        None => {
            Endpoint::from_shared(format!("http://{at}")).map_err(|error| with_causes(&error))?
        }
    };

    Ok(endpoint
        .executor(TaskGroupExecutor)
        .initial_stream_window_size(super::STREAM_WINDOW)
        .initial_connection_window_size(super::CONNECTION_WINDOW)
        .max_frame_size(super::MAX_FRAME)
        .http2_max_header_list_size(super::MAX_HEADERS)
        .http2_keep_alive_interval(ping_interval)
        .keep_alive_timeout(ping_timeout)
        .keep_alive_while_idle(true))
}

/// Runs the tasks of a connection in the task group of its creator.
struct TaskGroupExecutor;

impl hyper::rt::Executor<tasks::Task> for TaskGroupExecutor {
    fn execute(&self, task: tasks::Task) {
        tasks::spawn(task);
    }
}

/// A connector that returns its connection once, and fails afterwards. Otherwise the HTTP stack
/// would reconnect in the middle of a request, and it would be unknown whether the request was
/// sent.
struct SingleUseConnector(Option<Observed>);

impl Service<Uri> for SingleUseConnector {
    type Response = TokioIo<Observed>;
    /// `status::failure` concludes from this type that the request was not sent.
    type Error = ConnectError;
    type Future = Ready<Result<Self::Response, ConnectError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let lost = || ConnectError("the connection was lost before the request was sent".into());
        ready(self.0.take().map(TokioIo::new).ok_or_else(lost))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::transport::Heard;

    /// Linux drops connections while the backlog of a listener is full.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_silent_address_does_not_delay_the_next() {
        let full =
            socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        full.bind(&"127.0.0.1:0".parse::<SocketAddr>().unwrap().into()).unwrap();
        full.listen(0).unwrap();
        let silent = full.local_addr().unwrap().as_socket().unwrap();
        let _backlog = std::net::TcpStream::connect(silent).unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let targets = [silent, listener.local_addr().unwrap()];
        let options = GrpcOptions { connect_timeout: LONGEST_TIMEOUT, ..GrpcOptions::default() };
        let to = Target { addr: "localhost:1", node: None, traffic: Traffic::Light };
        let progress = Progress::default();
        let first = timeout(Duration::from_secs(30), first_of(&targets, to, &options, &progress));
        assert_eq!(first.await.unwrap().unwrap().at, targets[1]);
    }

    /// A name may have an IPv6 address at which the node does not listen.
    #[test]
    fn a_silent_address_does_not_hide_the_answer_of_another() {
        let progress = Progress { resolved: true.into(), ..Progress::default() };
        progress.record(DialError { reason: "an alert".to_owned(), heard: Heard::Rejection });
        progress.record(DialError::silent("a closed port"));
        assert_eq!(progress.timed_out("kv:1", Duration::ZERO).heard, Heard::Rejection);
    }

    #[test]
    fn a_timeout_before_the_attempt_blames_dns_only_for_a_name() {
        let reason = |addr| Progress::default().timed_out(addr, Duration::ZERO).reason;
        assert!(reason("kv:1").contains("does not resolve"));
        for addr in ["127.0.0.1:1", "[::1]:1", "kv@127.0.0.1:1"] {
            assert!(reason(addr).starts_with("no connection within"), "{}", reason(addr));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_that_leads_elsewhere_is_noticed_while_nobody_answers() {
        for (at, elsewhere) in [("127.0.0.1:1", false), ("127.0.0.9:1", true)] {
            let targets = [at.parse().unwrap()];
            let noticed =
                timeout(RESOLVE_INTERVAL * 9, address_changed("kv@127.0.0.1:1", &targets)).await;
            assert_eq!(noticed.is_ok(), elsewhere);
        }
    }
}
