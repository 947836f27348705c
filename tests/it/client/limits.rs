//! The limits on clients, and malformed input.

use bytes::Bytes;
use futures::FutureExt;
use prost::Message;
use raftline::typed::{Codec, MessagePack};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::{JoinHandle, JoinSet};
use tonic::Status;
use tonic::codegen::http;
use tonic::transport::Channel;

use super::*;
use wire::cluster_client::ClusterClient;
use wire::failure::Kind;

pub(crate) async fn connect(addr: &str) -> ClusterClient<Channel> {
    let endpoint = Channel::from_shared(format!("http://{addr}")).unwrap();
    ClusterClient::new(endpoint.connect().await.unwrap())
}

pub(crate) fn append(number: u64) -> wire::ProposeRequest {
    let (command, key) = (MessagePack::encode(&number).unwrap().into(), number.to_string().into());
    wire::ProposeRequest { command, key, ..Default::default() }
}

pub(super) fn watch(index: u64) -> wire::WatchRequest {
    let after = Some(wire::watch_request::After::Index(index));
    wire::WatchRequest { after, ..Default::default() }
}

pub(super) fn ask(query: &Query) -> wire::QueryRequest {
    wire::QueryRequest { query: MessagePack::encode(query).unwrap().into(), ..Default::default() }
}

pub(crate) fn kind(status: &Status) -> Kind {
    let trailer =
        status.metadata().get_bin("raftline-failure-bin").unwrap_or_else(|| panic!("{status}"));
    wire::Failure::decode(trailer.to_bytes().unwrap()).unwrap().kind()
}

async fn limited(change: impl FnOnce(&mut ServeOptions)) -> Node {
    let mut options = trusting();
    options.handshake_timeout = Duration::from_secs(600);
    change(&mut options);
    Node::alone(volatile(), options).await
}

/// Waits until the node closes the connection. Returns how many bytes it has sent.
async fn closed(mut socket: TcpStream) -> usize {
    let mut bytes = Vec::new();
    // A reset also closes it.
    let _ = within_limit(socket.read_to_end(&mut bytes)).await;
    bytes.len()
}

/// Repeats a query until it is refused at this limit, or with None until it is answered.
async fn until_refused(raw: &mut ClusterClient<Channel>, limit: Option<&str>) {
    within_limit(async {
        loop {
            match (raw.query(ask(&Query::All)).await, limit) {
                (Ok(_), None) => return,
                (Err(status), Some(limit)) => {
                    assert_contains(status.message(), &[limit]);
                    return assert_eq!(kind(&status), Kind::Overloaded);
                }
                (Ok(_), Some(_)) | (Err(_), None) => {}
            }
        }
    })
    .await;
}

/// Sends these bytes of a request on a new connection, and never reads the response. Returns the
/// task of the connection, and a value whose drop cancels the request.
async fn stall(
    addr: &str,
    method: &str,
    bytes: Vec<u8>,
    is_complete: bool,
) -> (JoinHandle<bool>, (h2::client::ResponseFuture, h2::SendStream<Bytes>)) {
    let socket = TcpStream::connect(addr).await.unwrap();
    let (sender, connection) = h2::client::handshake(socket).await.unwrap();
    let connection = tokio::spawn(async { connection.await.is_ok() });
    let request = http::Request::post(format!("http://node/raftline.client.v1.Cluster/{method}"));
    let request = request.header("content-type", "application/grpc").body(()).unwrap();
    let (response, mut body) = sender.ready().await.unwrap().send_request(request, false).unwrap();
    body.send_data(bytes.into(), is_complete).unwrap();
    (connection, (response, body))
}

/// The gRPC prefix of a message of this length, and then these bytes.
pub(super) fn framed(length: usize, bytes: &[u8]) -> Vec<u8> {
    [&[0][..], &(length as u32).to_be_bytes(), bytes].concat()
}

#[real(sockets)]
async fn malformed_and_oversized_requests_are_refused_and_change_nothing() {
    let node = limited(|options| options.max_message_size = 4096).await;
    let mut raw = connect(&node.addr).await;
    let with = |command: Vec<u8>| wire::ProposeRequest { command: command.into(), ..append(1) };
    let keyless = wire::ProposeRequest { key: Bytes::new(), ..append(1) };
    for request in [with(vec![]), with(vec![0xc1]), with(vec![0x91; 4000]), keyless] {
        assert_eq!(kind(&raw.propose(request).await.unwrap_err()), Kind::Invalid);
    }
    for size in [5000, 5_000_000] {
        let status = raw.propose(with(vec![0; size])).await.unwrap_err();
        assert_eq!(kind(&status), Kind::Invalid);
        assert_contains(status.message(), &["over the limit of 4096 bytes"]);
    }
    let foreign = wire::ProposeRequest { cluster_id: "another".to_owned(), ..append(1) };
    assert_eq!(kind(&raw.propose(foreign).await.unwrap_err()), Kind::WrongCluster);
    assert_eq!(kind(&raw.query(wire::QueryRequest::default()).await.unwrap_err()), Kind::Invalid);
    assert_eq!(kind(&raw.watch(wire::WatchRequest::default()).await.unwrap_err()), Kind::Invalid);
    let mut socket = TcpStream::connect(&node.addr).await.unwrap();
    socket.write_all(b"GET / HTTP/1.1\r\nhost: node\r\n\r\n").await.unwrap();
    closed(socket).await;

    let client = client_of(&node.addr);
    assert_err!(client.query(Query::Panic).await, Error::Invalid(_));
    assert_fails(client.propose_once([0; 5000], 1).await, "max_message_size");
    assert_eq!(client.propose(7).await.unwrap(), 1);

    assert_fails(node.handle.serve_clients(ANY_PORT, trusting()), "already");
    assert_fails(Client::<List>::new(["no-port"], None), "does not end in a port");
    assert_fails(Client::<List>::new([""; 0], None), "at least one node");
}

#[real(sockets)]
async fn r39_connections_and_watchers_over_the_limit_are_refused() {
    let node = limited(|options| (options.max_connections, options.max_watchers) = (2, 1)).await;
    let mut raw = connect(&node.addr).await;
    let _first = raw.watch(watch(0)).await.unwrap();
    assert_eq!(kind(&raw.watch(watch(0)).await.unwrap_err()), Kind::Overloaded);
    let _idle = TcpStream::connect(&node.addr).await.unwrap();
    assert_eq!(closed(TcpStream::connect(&node.addr).await.unwrap()).await, 0);
    assert_eq!(raw.propose(append(7)).await.unwrap().into_inner().reply, [1][..]);
}

#[real(sockets)]
async fn a_silent_connection_is_closed() {
    let node = limited(|options| options.handshake_timeout = Duration::from_millis(50)).await;
    closed(TcpStream::connect(&node.addr).await.unwrap()).await;
}

#[real(sockets)]
async fn r39_clients_get_only_a_share_of_the_calls_of_a_node() {
    let mut options = trusting();
    options.handshake_timeout = Duration::from_secs(600);
    let node = Node::alone(Config { max_pending_requests: 8, ..volatile() }, options).await;
    let mut raw = connect(&node.addr).await;
    let (mut stalled, mut is_refused) = (Vec::new(), false);
    while !is_refused {
        assert!(stalled.len() < 100, "no call was refused");
        stalled.push(stall(&node.addr, "Propose", Vec::new(), false).await);
        is_refused = raw.query(ask(&Query::All)).await.is_err_and(|status| {
            assert_contains(status.message(), &["max_calls has reached its limit of 4"]);
            true
        });
    }
    drop(stalled);
    until_refused(&mut raw, None).await;
}

#[real(sockets)]
async fn r69_the_commands_of_many_clients_leave_room_for_a_query() {
    let node = limited(|options| options.max_calls = 64).await;
    let mut raw = connect(&node.addr).await;
    let mut stalled = Vec::new();
    // A stalled call is refused if the probe holds the last slot, so their number is not fixed.
    let refusal = within_limit(async {
        loop {
            stalled.push(stall(&node.addr, "Propose", Vec::new(), false).await);
            if let Err(status) = raw.propose(append(7)).await {
                return status;
            }
        }
    });
    assert_contains(refusal.await.message(), &["max_calls has reached its limit of 62"]);
    until_refused(&mut raw, None).await;
}

/// Repeats a call on a node that has no leader, and handles no request meanwhile. Then half of its
/// slots and of its bytes must be free.
async fn leaves_half<F: Future<Output = ()> + Send>(
    call: impl Fn(ClusterClient<Channel>) -> F + Sync,
    max_pending_requests: u64,
) {
    const BYTES: usize = 16 << 10;
    let config = Config {
        own_thread: false,
        max_pending_requests,
        max_entry_size: BYTES as u64 / 2,
        max_uncommitted_size: BYTES as u64,
        ..volatile()
    };
    let network = MemoryNetwork::new(1);
    let node = Node::start(&network, 1, 1, config.clone(), trusting());
    let other = Node::start(&network, 2, 1, config, trusting());
    one_cluster([&node.running, &other.running], 2).await;
    other.running.crash().await;
    node.running.until(|status| !status.has_leader()).await;
    while_frozen(async {
        let raw = connect(&node.addr).await;
        for _ in 0..20 {
            call(raw.clone()).await;
        }
    });
    for _ in 0..4 {
        let own = node.running.query(vec![0; BYTES / 8]).now_or_never();
        assert!(own.is_none(), "a call of the program was refused: {own:?}");
    }
}

#[real(sockets)]
async fn r39_queries_that_have_timed_out_stay_within_the_share() {
    let query = |mut raw: ClusterClient<Channel>| async move {
        raw.query(wire::QueryRequest { timeout_ms: 1, ..ask(&Query::All) }).await.unwrap_err();
    };
    leaves_half(query, 8).await;
}

#[real(sockets)]
async fn r39_commands_that_have_timed_out_stay_within_the_share() {
    let propose = |mut raw: ClusterClient<Channel>| async move {
        let key = vec![7; 1000].into();
        raw.propose(wire::ProposeRequest { timeout_ms: 20, key, ..append(1) }).await.unwrap_err();
    };
    leaves_half(propose, 1000).await;
}

#[real(sockets)]
async fn r39_watchers_stay_within_the_share() {
    // The node checks with a read barrier whether the cluster has reached the position.
    let watch = |mut raw: ClusterClient<Channel>| async move { drop(raw.watch(watch(999)).await) };
    leaves_half(watch, 8).await;
}

#[real(sockets)]
async fn r39_bytes_count_while_they_arrive() {
    let node = limited(|o| o.max_request_bytes = 1000).await;
    let mut raw = connect(&node.addr).await;
    // A partial request is refused itself if its bytes arrive during a query, so send several.
    let mut partials = Vec::new();
    while raw.query(ask(&Query::All)).await.is_ok() {
        assert!(partials.len() < 100, "no call was refused");
        partials.push(stall(&node.addr, "Propose", framed(5000, &[0; 2000]), false).await);
    }
    until_refused(&mut raw, Some("max_request_bytes")).await;
    drop(partials);
    until_refused(&mut raw, None).await;
}

#[real(sockets)]
async fn r39_an_unread_answer_refuses_only_large_ones_and_costs_its_connection() {
    let day = Duration::from_secs(86_400);
    let node = limited(|o| (o.max_response_bytes, o.idle_timeout) = (100_000, day)).await;
    let (mut raw, large) = (connect(&node.addr).await, ask(&Query::Zeros(200_000)));
    let bytes = framed(large.encoded_len(), &large.encode_to_vec());
    let (connection, (response, _request)) = stall(&node.addr, "Query", bytes, true).await;
    let _unread = response.await.unwrap();
    raw.propose(append(1)).await.unwrap();
    raw.query(ask(&Query::All)).await.unwrap();
    assert_contains(raw.query(large.clone()).await.unwrap_err().message(), &["max_response_bytes"]);
    within_limit(async { while raw.query(large.clone()).await.is_err() {} }).await;
    within_limit(connection).await.unwrap();
}

#[real(sockets)]
async fn r39_a_watcher_gets_every_change_beside_a_stalled_one() {
    let day = Duration::from_secs(86_400);
    let node = limited(|o| (o.max_response_bytes, o.idle_timeout) = (1000, day)).await;
    for number in 0..200_u8 {
        node.handle.propose_once([number; 1000], number.into()).await.unwrap();
    }
    let bytes = framed(watch(0).encoded_len(), &watch(0).encode_to_vec());
    let (_, (response, _request)) = stall(&node.addr, "Watch", bytes, true).await;
    let mut stalled = response.await.unwrap().into_body();
    stalled.data().await.unwrap().unwrap();
    // A `Client` would subscribe again during the wait, and hide a skipped change.
    let responses = connect(&node.addr).await.watch(watch(0)).await.unwrap().into_inner();
    let mut changes = responses.flat_map(|r| futures::stream::iter(r.unwrap().changes));
    for number in 0..200_u64 {
        assert_eq!(
            within_limit(changes.next()).await.unwrap().command,
            Some(append(number).command)
        );
    }
}

/// An HTTP/2 client queues a stream above the limit of the connection, and the node never sees it.
#[real(sockets)]
async fn r39_each_watch_of_one_connection_is_served_or_refused_and_calls_still_pass() {
    let node = limited(|options| options.max_watchers = 1200).await;
    let mut raw = connect(&node.addr).await;
    let mut watches = JoinSet::new();
    let refusal = loop {
        match within_limit(raw.watch(watch(0))).await {
            // h2 closes a connection that holds too many unread frames, such as reports of progress.
            Ok(served) => _ = watches.spawn(served.into_inner().count()),
            Err(status) => break status,
        }
    };
    assert_eq!((kind(&refusal), watches.len() > 800), (Kind::Overloaded, true), "{refusal}");
    within_limit(raw.propose(append(1))).await.unwrap();
}

#[real(sockets)]
async fn r39_one_client_leaves_watchers_to_the_others() {
    let node = limited(|options| options.max_watchers = 8).await;
    node.handle.propose(7).await.unwrap();
    let (greedy, mut watchers) = (client_of(&node.addr), Vec::new());
    for _ in 0..7 {
        let mut changes = greedy.changes(0);
        changes.next().await.unwrap().unwrap();
        watchers.push(changes);
    }
    assert!(impatient(&greedy).changes(0).next().await.unwrap().is_err());
    assert_eq!(commands(client_of(&node.addr).changes(0), 1).await, [7]);
}

#[real(sockets)]
async fn r39_one_connection_leaves_calls_and_watchers_to_the_others() {
    let node = limited(|o| (o.max_calls, o.max_watchers) = (16, 16)).await;
    let (mut flooding, mut other) = (connect(&node.addr).await, connect(&node.addr).await);
    let mut watchers = Vec::new();
    while let Ok(watcher) = flooding.watch(watch(0)).await {
        watchers.push(watcher);
    }
    other.watch(watch(0)).await.unwrap();
    let ahead = wire::QueryRequest { at_least: Some(999), timeout_ms: 60_000, ..ask(&Query::All) };
    let wait = |_| Box::pin(async { flooding.clone().query(ahead.clone()).await });
    let (refused, _, _waiting) = futures::future::select_all((0..32).map(wait)).await;
    assert_eq!(kind(&refused.unwrap_err()), Kind::Overloaded);
    other.propose(append(1)).await.unwrap();
}

#[real(sockets)]
async fn a_watcher_that_does_not_read_is_disconnected() {
    let node = limited(|options| options.idle_timeout = Duration::from_millis(50)).await;
    let propose = |number: u8| node.handle.propose_once([number; 1000], number.into());
    futures::future::try_join_all((0..200).map(propose)).await.unwrap();
    let watch = watch(0).encode_to_vec();
    let (connection, _request) =
        stall(&node.addr, "Watch", framed(watch.len(), &watch), true).await;
    within_limit(connection).await.unwrap();
}

#[real(sockets)]
async fn r91_one_node_admits_a_fleet_of_a_thousand_by_default() {
    let node = limited(|_| {}).await;
    // As with a `Client`, the watcher has a connection of its own. The call stays open, as a
    // heartbeat does during an election, and so does a probe of every tenth client.
    let join = async |number: u32| {
        let watcher = connect(&node.addr).await.watch(watch(0)).await.unwrap();
        let mut calls = vec![stall(&node.addr, "Propose", Vec::new(), false).await];
        if number.is_multiple_of(10) {
            calls.push(stall(&node.addr, "Describe", Vec::new(), false).await);
        }
        (watcher, calls)
    };
    let mut fleet: Vec<_> = futures::stream::iter(0..1000).map(join).buffered(250).collect().await;

    connect(&node.addr).await.propose(append(7)).await.unwrap();
    for (watcher, calls) in &mut fleet {
        while within_limit(watcher.get_mut().message()).await.unwrap().unwrap().changes.is_empty() {
        }
        for (connection, (response, _)) in calls {
            assert!(!connection.is_finished() && response.now_or_never().is_none());
        }
    }
}
