//! Connections to other nodes: resolve and connect.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};

use super::socket::Once;
use super::state::{Observed, State};
use super::status::chain;
use super::{GrpcOptions, names};
use crate::config::LONGEST_TIMEOUT;
use crate::pb::raft_client::RaftClient;
use crate::tasks;
use crate::types::NodeId;

/// How often a name is looked up again while nobody answers where it led.
const LOOK_AGAIN: Duration = Duration::from_millis(300);

/// What a connection that times out means.
const UNANSWERED: &str =
    "connecting timed out; is the node down, or does a firewall drop the packets?";

/// How much longer than [`GrpcOptions::keepalive_timeout`] an end that sends much waits for a sign of
/// life. On a slow link that sign comes behind what was sent before.
const PATIENCE: u32 = 5;

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Traffic {
    /// Little at a time, and an end that falls silent is to be noticed soon.
    Light,
    /// Whole logs and snapshots.
    Bulk,
}

impl Traffic {
    /// How long the far end may be silent before a ping, and after it.
    pub(super) fn keepalive(self, o: &GrpcOptions) -> (Duration, Duration) {
        let after =
            o.keepalive_timeout.saturating_mul(if self == Self::Bulk { PATIENCE } else { 1 });
        (o.keepalive_interval.min(LONGEST_TIMEOUT), after.min(LONGEST_TIMEOUT))
    }
}

/// To whom a connection is made, and what for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Target<'a> {
    pub(super) addr: &'a str,
    /// Who is expected there; None: whoever it is.
    pub(super) node: Option<NodeId>,
    pub(super) traffic: Traffic,
}

/// A connection that was made.
#[derive(Clone, Debug)]
pub(super) struct Dialled {
    pub(super) channel: Channel,
    /// Which of the machines behind the address it leads to.
    pub(super) at: SocketAddr,
    pub(super) state: Arc<State>,
}

/// How far an attempt to connect has come.
#[derive(Debug, Default)]
pub(super) struct Progress {
    resolved: AtomicBool,
}

impl Progress {
    /// Why there is no connection after this time.
    pub(super) fn timed_out(&self, after: Duration) -> String {
        if !self.resolved.load(Ordering::Relaxed) {
            return format!("the name does not resolve (DNS has timed out after {after:.1?})");
        }
        format!("no connection within {after:.1?}: {UNANSWERED}")
    }
}

/// Connects. Nothing has been sent when this fails.
///
/// # Errors
/// In words: does not resolve, refused, timed out.
pub(super) async fn connect(to: Target<'_>, options: &GrpcOptions) -> Result<Dialled, String> {
    connect_with(to, options, &Progress::default()).await
}

/// The same, for callers that may give up earlier and need the reason then.
pub(super) async fn connect_with(
    to: Target<'_>,
    options: &GrpcOptions,
    progress: &Progress,
) -> Result<Dialled, String> {
    let attempt = async {
        loop {
            let targets = names::resolve(to.addr).await?;
            progress.resolved.store(true, Ordering::Relaxed);
            tokio::select! {
                made = first_of(&targets, to, options) => return made,
                // A node that starts again at another IP leaves nobody at the old one who could refuse.
                () = leads_elsewhere(to.addr, &targets) => {}
            }
        }
    };
    match timeout(options.connect_timeout, attempt).await {
        Ok(result) => result,
        Err(_) => Err(progress.timed_out(options.connect_timeout)),
    }
}

/// Waits until a name does not lead to any of these machines any more.
async fn leads_elsewhere(addr: &str, targets: &[SocketAddr]) {
    loop {
        sleep(LOOK_AGAIN).await;
        if !leads_to(addr, targets).await {
            return;
        }
    }
}

/// Whether a name leads to one of these machines, or to none: a DNS server that fails says nothing about a
/// node.
pub(super) async fn leads_to(addr: &str, targets: &[SocketAddr]) -> bool {
    let now = names::resolve(addr).await.unwrap_or_default();
    now.is_empty() || now.iter().any(|at| targets.contains(at))
}

/// The first of these addresses that takes a connection. Each gets its share of the time that is
/// left: a host may have an address that answers nothing (IPv6, often) before one that works.
async fn first_of(
    targets: &[SocketAddr],
    to: Target<'_>,
    options: &GrpcOptions,
) -> Result<Dialled, String> {
    let until = Instant::now() + options.connect_timeout.min(LONGEST_TIMEOUT);
    let mut failure = "it resolves to no address".to_owned();
    for (target, left) in targets.iter().zip((1..=targets.len()).rev()) {
        let time = until.saturating_duration_since(Instant::now());
        let share = time / u32::try_from(left).unwrap_or(u32::MAX);
        let endpoint = endpoint(*target, options, to.traffic)?;
        let attempt = async {
            let io = options.security.dial(*target, to.addr, to.node).await?;
            let (io, state) = Observed::new(io);
            // `Endpoint::connect_with_connector` would make the compiler build the whole client twice.
            let made = Channel::connect(Once::new(io), endpoint).await;
            let reason = |error| state.failure().map_or_else(|| chain(&error), str::to_owned);
            Ok(Dialled { channel: made.map_err(reason)?, at: *target, state })
        };
        failure = match timeout(share, attempt).await {
            Ok(Ok(dialled)) => return Ok(dialled),
            Ok(Err(reason)) => reason,
            Err(_) => format!("no connection to {target} within {share:.1?}: {UNANSWERED}"),
        };
    }
    Err(failure)
}

/// A client on a channel, with our limits.
pub(super) fn client(channel: Channel, options: &GrpcOptions) -> RaftClient<Channel> {
    RaftClient::new(channel)
        .max_decoding_message_size(options.message_size)
        .max_encoding_message_size(options.message_size)
}

fn endpoint(target: SocketAddr, o: &GrpcOptions, traffic: Traffic) -> Result<Endpoint, String> {
    let (before_ping, after_ping) = traffic.keepalive(o);
    let endpoint =
        Endpoint::from_shared(format!("http://{target}")).map_err(|error| chain(&error))?;
    Ok(endpoint
        .executor(Nearby)
        .initial_stream_window_size(super::STREAM_WINDOW)
        .initial_connection_window_size(super::CONNECTION_WINDOW)
        .max_frame_size(super::MAX_FRAME)
        .http2_max_header_list_size(super::MAX_HEADERS)
        .http2_keep_alive_interval(before_ping)
        .keep_alive_timeout(after_ping)
        .keep_alive_while_idle(true))
}

/// Runs the tasks of a connection in the group of the task that makes it.
struct Nearby;

impl hyper::rt::Executor<tasks::Task> for Nearby {
    fn execute(&self, task: tasks::Task) {
        tasks::spawn(task);
    }
}

#[cfg(all(test, target_os = "linux"))]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::net::TcpStream;

    use socket2::{Domain, Socket, Type};

    use super::*;

    const LIGHT: Target<'_> = Target { addr: "localhost:1", node: None, traffic: Traffic::Light };

    /// An address that answers nothing at all: the kernel drops what comes once the queue of a
    /// listener is full.
    fn black_hole() -> (Socket, TcpStream, SocketAddr) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&"127.0.0.1:0".parse::<SocketAddr>().unwrap().into()).unwrap();
        socket.listen(0).unwrap();
        let addr = socket.local_addr().unwrap().as_socket().unwrap();
        let filling = TcpStream::connect(addr).unwrap();
        (socket, filling, addr)
    }

    #[tokio::test]
    async fn an_address_that_answers_nothing_leaves_time_for_the_next() {
        let (_socket, _filling, hole) = black_hole();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let open = listener.local_addr().unwrap();
        let connect_timeout = Duration::from_millis(600);
        let options = GrpcOptions { connect_timeout, ..GrpcOptions::default() };
        first_of(&[open], LIGHT, &options).await.unwrap();
        let targets = [hole, open];
        let both = timeout(connect_timeout, first_of(&targets, LIGHT, &options));
        both.await.unwrap().unwrap();
        assert!(first_of(&[hole], LIGHT, &options).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_that_leads_elsewhere_is_noticed_while_nobody_answers() {
        for (at, elsewhere) in [("127.0.0.1:1", false), ("127.0.0.9:1", true)] {
            let targets = [at.parse().unwrap()];
            let noticed = timeout(LOOK_AGAIN * 9, leads_elsewhere("localhost:1", &targets)).await;
            assert_eq!(noticed.is_ok(), elsewhere);
        }
    }
}
