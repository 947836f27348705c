//! A `Client` behind a load balancer. A script plays the balancer and its nodes, in paused time.

mod requests;
mod routed;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use h2::server::SendResponse;
use prost::Message;
use raftline::{ChangesError, Client, Context, Cursor, Error, Queries, StateMachine};
use tokio::net::TcpListener;
use tokio::time::sleep;
use tonic::codegen::http;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::client::wire::{self, failure::Kind};
use crate::support::{ANY_PORT, assert_contains, assert_err};

const TIMEOUT: Duration = Duration::from_secs(10);
const NEVER: u64 = 3600;
/// The bytes of a response that arrive in half a second.
const PIECE: usize = 2048;
/// The number 7 in MessagePack.
const SEVEN: &[u8] = &[7];

#[derive(serde::Serialize, serde::Deserialize)]
struct Seven;

impl StateMachine for Seven {
    type Command = u8;
    type Reply = u8;
    fn apply(&mut self, _: u8, _: &Context) -> u8 {
        7
    }
}

impl Queries for Seven {
    type Query = ();
    type Answer = u8;
    fn query(&self, (): ()) -> u8 {
        7
    }
}

/// How a node responds to a request.
#[derive(Clone, Copy)]
enum Act {
    /// Succeeds after this many seconds.
    After(u64),
    /// Succeeds with a large response, which takes this many seconds to arrive.
    Trickles(usize),
    /// With this message.
    Sends(fn() -> Vec<u8>),
    /// With a leader and an applied index.
    Describes(u64, u64),
    Fails(Kind, Code),
    /// With this HTTP status.
    ErrorPage(u16),
    /// With a status that does not come from the service.
    Refuses(Code),
}

/// Gets the method, the number of the connection, and that of the request on it.
type Script = fn(&str, usize, usize) -> Act;

struct Balancer {
    addr: String,
    /// The addresses of the members, at which nothing responds.
    members: [std::net::TcpListener; 5],
    requests: Mutex<Vec<http::Uri>>,
    /// The bytes of all requests.
    bodies: Mutex<Vec<Vec<u8>>>,
    script: Script,
}

impl Balancer {
    async fn start(script: Script) -> (Arc<Self>, Client<Seven>) {
        // Paused time jumps to the next timer, so small steps let the sockets keep up.
        tokio::spawn(async {
            loop {
                sleep(Duration::from_millis(1)).await;
            }
        });
        let listener = TcpListener::bind(ANY_PORT).await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let client = Client::new([&addr], None).unwrap().with_timeout(TIMEOUT);
        let members = [(); 5].map(|()| std::net::TcpListener::bind(ANY_PORT).unwrap());
        let balancer = Arc::new(Self {
            addr,
            members,
            requests: Mutex::default(),
            bodies: Mutex::default(),
            script,
        });
        let serving = balancer.clone();
        tokio::spawn(async move {
            for number in 0..usize::MAX {
                tokio::spawn(serving.clone().serve(listener.accept().await.unwrap().0, number));
            }
        });
        (balancer, client)
    }

    async fn serve(self: Arc<Self>, io: tokio::net::TcpStream, number: usize) -> Option<()> {
        io.set_nodelay(true).ok()?;
        let (mut connection, mut count) = (h2::server::handshake(io).await.ok()?, 0);
        loop {
            let (request, send) = connection.accept().await?.ok()?;
            self.requests.lock().unwrap().push(request.uri().clone());
            let this = self.clone();
            tokio::spawn(async move {
                let (head, mut body) = request.into_parts();
                let mut bytes = Vec::new();
                while let Some(data) = body.data().await.transpose().ok()? {
                    bytes.extend_from_slice(&data);
                    body.flow_control().release_capacity(data.len()).ok()?;
                }
                this.bodies.lock().unwrap().push(bytes);
                let method = head.uri.path().rsplit('/').next()?;
                this.respond(method, (this.script)(method, number, count), send).await
            });
            count += 1;
        }
    }

    async fn respond(&self, method: &str, act: Act, mut send: SendResponse<Bytes>) -> Option<()> {
        let message = match act {
            Act::After(seconds) => {
                sleep(Duration::from_secs(seconds)).await;
                self.success(method, 1, 9)
            }
            Act::Trickles(seconds) => {
                // Field 15 with the value 0, which no message knows.
                let padding = [15 << 3, 0].repeat(seconds * PIECE);
                [self.success(method, 1, 9), padding].concat()
            }
            Act::Sends(message) => message(),
            Act::Describes(leader, index) => self.success(method, leader, index),
            Act::Fails(kind, code) => {
                let failure = wire::Failure { kind: kind.into(), ..Default::default() };
                let mut status = Status::new(code, "the store failed: as asked");
                let trailer = MetadataValue::from_bytes(&failure.encode_to_vec());
                status.metadata_mut().insert_bin("raftline-failure-bin", trailer);
                return send.send_response(status.into_http(), true).ok().map(drop);
            }
            Act::Refuses(code) => {
                return send.send_response(Status::new(code, "").into_http(), true).ok().map(drop);
            }
            Act::ErrorPage(status) => {
                let head = http::Response::builder().status(status).body(()).unwrap();
                return send.send_response(head, false).ok()?.send_data("<html>".into(), true).ok();
            }
        };
        let mut body = send.send_response(http::Response::new(()), false).ok()?;
        let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        for piece in frame.chunks(PIECE) {
            body.send_data(Bytes::copy_from_slice(piece), false).ok()?;
            if piece.len() == PIECE {
                sleep(Duration::from_millis(500)).await;
            }
        }
        if method == "Watch" {
            sleep(Duration::from_secs(NEVER)).await;
        }
        body.send_trailers(Status::ok("").into_http::<()>().headers().clone()).ok()
    }

    fn success(&self, method: &str, leader_id: u64, index: u64) -> Vec<u8> {
        match method {
            "Describe" => {
                let addrs = self.members.iter().map(|at| at.local_addr().unwrap().to_string());
                let members =
                    (1..).zip(addrs).map(|(id, addr)| wire::Member { id, addr }).collect();
                let mut all =
                    wire::DescribeResponse { leader_id, index, members, ..Default::default() };
                (all.max_message_size, all.interval_ms, all.max_batch) = (1 << 20, 10_000, 256);
                all.max_query_batch = 256;
                all.max_chain = 3;
                all.encode_to_vec()
            }
            "Watch" => {
                let position = Cursor::from(index).to_string();
                let change = wire::Change {
                    result: Some(wire::change::Result::Reply(SEVEN.into())),
                    token: Context::new(index, std::time::UNIX_EPOCH).token().to_string(),
                    position: position.clone(),
                    ..Default::default()
                };
                wire::WatchResponse { changes: vec![change], position, events: Vec::new() }
                    .encode_to_vec()
            }
            _ => wire::QueryResponse { answer: SEVEN.into(), index, date: 0 }.encode_to_vec(),
        }
    }

    fn count(&self, method: &str) -> usize {
        self.requests.lock().unwrap().iter().filter(|uri| uri.path().ends_with(method)).count()
    }
}

#[real(sockets)]
async fn the_authority_is_the_name_that_was_given() {
    let (balancer, _) = Balancer::start(|_, _, _| Act::After(0)).await;
    let name = balancer.addr.replace("127.0.0.1", "localhost");
    Client::<Seven>::new([&name], None).unwrap().query(()).await.unwrap();
    assert_eq!(balancer.requests.lock().unwrap()[0].authority().unwrap().as_str(), name);
}

#[real(sockets, paused)]
async fn the_error_page_of_a_proxy_is_named() {
    let (_, client) = Balancer::start(|_, _, _| Act::ErrorPage(404)).await;
    assert_contains(client.query(()).await.unwrap_err(), &["routes this host name", "404"]);
}

#[real(sockets, paused)]
async fn r39_a_slow_query_runs_once() {
    let script: Script = |method, _, _| Act::After(if method == "Query" { 8 } else { 0 });
    let (balancer, client) = Balancer::start(script).await;
    assert_eq!((client.query(()).await.unwrap(), balancer.count("Query")), (7, 1));
    assert_err!(client.with_timeout(TIMEOUT / 2).query(()).await, Error::Timeout);
}

#[real(sockets, paused)]
async fn r39_a_query_leaves_a_node_that_is_silent_or_has_no_leader_or_is_behind() {
    let script: Script = |method, connection, request| match (method, connection, request) {
        (_, 0, 1..) | ("Query", 1 | 2, _) => Act::After(NEVER),
        (_, 1, _) => Act::Describes(0, 9),
        (_, 2, _) => Act::Describes(1, 8),
        _ => Act::After(0),
    };
    let (_, client) = Balancer::start(script).await;
    assert_eq!(client.with_timeout(3 * TIMEOUT).query(()).await.unwrap(), 7);
}

#[real(sockets, paused)]
async fn an_error_of_the_store_ends_a_query_and_leaves_a_command_unknown() {
    let script: Script = |method, _, _| match method {
        "Describe" => Act::After(0),
        _ => Act::Fails(Kind::Unknown, Code::Internal),
    };
    let (balancer, client) = Balancer::start(script).await;
    assert_eq!(client.query(()).await.unwrap_err().to_string(), "the store failed: as asked");
    assert_eq!(balancer.count("Query"), 3);
    assert_err!(client.with_timeout(TIMEOUT / 10).propose(1).await, Error::Unknown { .. });
}

#[real(sockets, paused)]
async fn unreachable_members_do_not_delay_the_balancer() {
    let script: Script = |method, connection, _| match (method, connection) {
        ("Query", 0) | (_, 1) => Act::Fails(Kind::NotReady, Code::Unavailable),
        _ => Act::After(0),
    };
    let (_, client) = Balancer::start(script).await;
    assert_eq!(client.with_timeout(TIMEOUT / 10).query(()).await.unwrap(), 7);
}

#[real(sockets, paused)]
async fn a_watcher_asks_a_balancer_again_before_it_reports_a_gap() {
    let script: Script = |method, connection, _| match (method, connection) {
        ("Describe", _) | (_, 6) => Act::After(0),
        _ => Act::Fails(Kind::Missed, Code::DataLoss),
    };
    let (_, client) = Balancer::start(script).await;
    assert_eq!(client.changes(0).next().await.unwrap().unwrap().reply, Ok(7));
    assert_err!(client.changes(0).next().await.unwrap().map(drop), ChangesError::Missed(_));
}

#[real(sockets, paused)]
async fn a_suspended_watcher_tries_again() {
    let (_, client) = Balancer::start(|_, _, _| Act::After(0)).await;
    let mut changes = client.changes(0);
    // First while it connects, then while it waits on a stream.
    for _ in 0..2 {
        assert!(changes.next().now_or_never().is_none());
        sleep(4 * TIMEOUT).await;
        assert_eq!(changes.next().await.unwrap().unwrap().reply, Ok(7));
    }
}

#[real(sockets, paused)]
async fn concurrent_commands_share_a_request_unless_its_method_is_unknown() {
    fn batches_get(act: Act, method: &str) -> Act {
        if method == "ProposeBatch" { act } else { Act::After(0) }
    }
    let scripts: [Script; 5] = [
        |method, _, _| batches_get(Act::Refuses(Code::Unimplemented), method),
        |method, _, _| batches_get(Act::Refuses(Code::PermissionDenied), method),
        |method, _, _| batches_get(Act::ErrorPage(413), method),
        |method, _, _| batches_get(Act::ErrorPage(404), method),
        |method, _, _| batches_get(Act::ErrorPage(502), method),
    ];
    for (script, tries_again) in scripts.into_iter().zip([false, false, false, false, true]) {
        let (balancer, client) = Balancer::start(script).await;
        client.propose(0).await.unwrap();
        for _ in 0..2 {
            let replies = futures::future::try_join_all((0..3).map(|n| client.propose(n))).await;
            assert_eq!(replies.unwrap(), [7; 3]);
        }
        assert_eq!(balancer.count("ProposeBatch").min(2), 1 + usize::from(tries_again));
    }
}

#[real(sockets, paused)]
async fn a_client_skips_as_many_refreshes_as_a_busy_node_asks_for() {
    async fn refreshes(script: Script) -> usize {
        let (balancer, client) = Balancer::start(script).await;
        client.query(()).await.unwrap();
        sleep(Duration::from_secs(53)).await;
        balancer.count("Describe") - 1
    }
    fn sparing<const INTERVALS: u32>(method: &str, _: usize, _: usize) -> Act {
        let described = || {
            wire::DescribeResponse {
                leader_id: 1,
                max_message_size: 1 << 20,
                interval_ms: 5_000,
                spared_intervals: INTERVALS,
                ..Default::default()
            }
            .encode_to_vec()
        };
        if method == "Describe" { Act::Sends(described) } else { Act::After(0) }
    }
    assert_eq!(refreshes(sparing::<0>).await, 10);
    assert_eq!(refreshes(sparing::<2>).await, 3);
    assert_eq!(refreshes(sparing::<1000>).await, 2);
}
