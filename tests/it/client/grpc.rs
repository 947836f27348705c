//! What users of gRPC expect: deadlines, a graceful shutdown, health, reflection and permissions.

use std::net::IpAddr;
use std::sync::Mutex;

use bytes::Bytes;
use raftline::ClientOperation as Operation;
use raftline::typed::{Codec, MessagePack};
use tokio::sync::Semaphore;
use tonic::Code;
use tonic::codegen::http;

use super::limits::{append, ask, connect, framed, watch};
use super::*;

const HEALTH: &str = "grpc.health.v1.Health/Check";
/// `Query::Slow` runs this while it reads the state.
pub(super) static SLOW: Mutex<Option<Box<dyn FnOnce() + Send>>> = Mutex::new(None);

/// Calls a method without a gRPC library. Returns the status, and the bytes after the first prefix.
async fn call(
    addr: &str,
    path: &str,
    timeout: &str,
    message: impl prost::Message,
) -> (Code, Vec<u8>) {
    let socket = tokio::net::TcpStream::connect(addr).await.unwrap();
    let (mut sender, connection) = h2::client::handshake(socket).await.unwrap();
    tokio::spawn(connection);
    let request =
        http::Request::post(format!("http://node/{path}")).header("grpc-timeout", timeout);
    let (response, mut body) = sender.send_request(request.body(()).unwrap(), false).unwrap();
    body.send_data(framed(message.encoded_len(), &message.encode_to_vec()).into(), true).unwrap();
    within_limit(async {
        let ((head, mut body), mut bytes) = (response.await.unwrap().into_parts(), Vec::new());
        if let Some(code) = head.headers.get("grpc-status") {
            return (Code::from_bytes(code.as_bytes()), bytes);
        }
        while let Some(data) = body.data().await {
            bytes.extend(data.unwrap());
        }
        let trailers = body.trailers().await.unwrap().unwrap();
        (Code::from_bytes(trailers["grpc-status"].as_bytes()), bytes.into_iter().skip(5).collect())
    })
    .await
}

fn method(name: &str) -> String {
    format!("raftline.client.v1.Cluster/{name}")
}

#[real(sockets)]
async fn a_call_ends_at_its_grpc_deadline_and_proposes_nothing_later() {
    let node = Node::alone(volatile(), trusting()).await;
    let ahead = wire::QueryRequest { at_least: Some(999), ..ask(&Query::All) };
    let expired = Code::DeadlineExceeded;
    assert_eq!(call(&node.addr, &method("Propose"), "0n", append(1)).await.0, expired);
    assert_eq!(call(&node.addr, &method("Query"), "50m", ahead).await.0, expired);
    assert_eq!(call(&node.addr, &method("Watch"), "50m", watch(0)).await.0, expired);
    for odd in ["", "S", "-1S", "99999999H"] {
        assert_eq!(call(&node.addr, &method("Propose"), odd, append(2)).await.0, Code::Ok);
    }
    assert_eq!(node.list().await, [2]);
}

#[real(sockets)]
async fn health_follows_the_readiness_of_the_node() {
    let network = MemoryNetwork::new(1);
    let [node, other] = [1, 2].map(|id| Node::member(&network, id, 1));
    one_cluster([&node.running, &other.running], 2).await;
    let check = || call(&node.addr, HEALTH, "1H", ());
    within_limit(async { while check().await.1 != [8, 1] {} }).await;
    assert_eq!(call(&node.addr, HEALTH, "1H", "other".to_owned()).await.0, Code::NotFound);
    other.running.crash().await;
    within_limit(async { while check().await.1 != [8, 2] {} }).await;
    let watch = || call(&node.addr, "grpc.health.v1.Health/Watch", "50m", ());
    within_limit(async { while watch().await.1 != [8, 2] {} }).await;
}

#[real(sockets)]
async fn reflection_returns_the_definition_of_the_service() {
    #[derive(prost::Message)]
    struct Symbol(#[prost(string, tag = "4")] String);

    let node = Node::alone(volatile(), ServeOptions::default()).await;
    for version in ["v1", "v1alpha"] {
        let path = format!("grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
        let symbol = Symbol("raftline.client.v1.Cluster".into());
        let (_, response) = call(&node.addr, &path, "1H", symbol).await;
        assert!(response.ends_with(include_bytes!("../../../proto/client.binpb")));
    }
}

#[real(sockets)]
async fn r39_other_calls_are_answered_during_a_slow_query() {
    let node = Node::alone(volatile(), ServeOptions::default()).await;
    node.handle.propose(1).await.unwrap();
    let other = client_of(&node.addr);
    *SLOW.lock().unwrap() = Some(Box::new(move || {
        while_frozen(async {
            other.propose(2).await.unwrap();
            assert_eq!(other.query(Query::All).await.unwrap(), [1, 2]);
        });
    }));
    let slow = wire::QueryRequest { timeout_ms: 60_000, ..ask(&Query::Slow) };
    let answer = connect(&node.addr).await.query(slow).await.unwrap().into_inner().answer;
    assert_eq!(answer, [0x91, 1][..]);
    assert_eq!(node.list().await, [1, 2]);

    // That also holds for the queries before and behind it in a batch, which share a job.
    let (resume, resumed) = std::sync::mpsc::channel();
    *SLOW.lock().unwrap() = Some(Box::new(move || resumed.recv().unwrap()));
    let requests = [Query::All, Query::Slow, Query::All]
        .map(|query| wire::QueryRequest { timeout_ms: 60_000, ..ask(&query) });
    let requests =
        requests.iter().flat_map(prost::Message::encode_length_delimited_to_vec).collect();
    let batch = wire::QueryBatchRequest { requests, ..Default::default() };
    let responses = connect(&node.addr).await.query_batch(batch).await.unwrap().into_inner();
    let outcomes = responses.flat_map(|response| futures::stream::iter(response.unwrap().outcomes));
    let mut positions = outcomes.map(|outcome| outcome.position);
    let mut first: Vec<_> = within_limit(positions.by_ref().take(2).collect()).await;
    first.sort_unstable();
    assert_eq!(first, [0, 2]);
    resume.send(()).unwrap();
    assert_eq!(within_limit(positions.next()).await, Some(1));
}

#[real(sockets)]
async fn a_shutdown_ends_streams_and_answers_accepted_calls() {
    static ACCEPTED: Semaphore = Semaphore::const_new(0);
    static RESUME: Semaphore = Semaphore::const_new(0);
    let options = ServeOptions::default().authorize(|call| async move {
        if call.operation == Operation::Describe {
            ACCEPTED.add_permits(1);
            RESUME.acquire().await.unwrap().forget();
        }
        Ok(())
    });
    let config = Config { request_timeout: Duration::from_secs(600), ..volatile() };
    let node = Node::alone(config, options).await;
    // The node cannot end while it is frozen.
    while_frozen(within_limit(async {
        let mut raw = connect(&node.addr).await;
        let mut changes = raw.watch(watch(0)).await.unwrap().into_inner();
        let accepted = tokio::spawn(async move { raw.describe(wire::DescribeRequest {}).await });
        ACCEPTED.acquire().await.unwrap().forget();
        futures::FutureExt::now_or_never(node.handle.mailbox().shutdown());
        let end = loop {
            if let Err(end) = changes.next().await.unwrap() {
                break end;
            }
        };
        assert!(end.metadata().get_bin("raftline-failure-bin").is_some(), "{end}");
        RESUME.add_permits(1);
        accepted.await.unwrap().unwrap();
    }));
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Tagged {
    Host { addr: IpAddr },
}

#[derive(Serialize, Deserialize)]
struct Echo;

impl StateMachine for Echo {
    type Command = IpAddr;
    type Reply = (IpAddr, Tagged);

    fn apply(&mut self, addr: IpAddr, _: &Context) -> Self::Reply {
        self.query(addr)
    }
}

impl Queries for Echo {
    type Query = IpAddr;
    type Answer = (IpAddr, Tagged);

    fn query(&self, addr: IpAddr) -> Self::Answer {
        (addr, Tagged::Host { addr })
    }
}

#[real(sockets)]
async fn only_rust_clients_get_the_prefix_of_format_2() {
    let (raft, handle) = Raft::typed(ANY_PORT, Echo, logger(), volatile()).unwrap();
    let port = handle.serve_clients(ANY_PORT, trusting()).unwrap().to_string();
    let (_node, ip) = (raft.spawn_lead(1), IpAddr::from([10, 0, 0, 1]));
    let client = Client::<Echo>::new([&port], None).unwrap();
    assert_eq!(client.propose(ip).await.unwrap(), Echo.query(ip));

    let command = Bytes::from(MessagePack::encode(&"10.0.0.1").unwrap());
    let query = wire::QueryRequest { query: command.clone(), ..Default::default() };
    let propose = wire::ProposeRequest { command, ..append(1) };
    // This sends the headers of a `Client` of release 0.3.0.
    let mut released = connect(&port).await;
    let reply = released.propose(propose.clone()).await.unwrap().into_inner().reply;
    let plain = reply.strip_prefix(&[0xc1, 2]).unwrap();
    let first_field =
        |(_, bytes): (_, Vec<u8>)| <Bytes as prost::Message>::decode(&*bytes).unwrap();
    assert_eq!(first_field(call(&port, &method("Propose"), "1H", propose).await), plain);
    assert_eq!(first_field(call(&port, &method("Query"), "1H", query).await), plain);
    let mut request = tonic::Request::new(watch(0));
    request.metadata_mut().insert("raftline-format", "plain".parse().unwrap());
    let responses = released.watch(request).await.unwrap().into_inner();
    let change = responses.flat_map(|r| futures::stream::iter(r.unwrap().changes)).next().await;
    assert_eq!(change.unwrap().result, Some(wire::change::Result::Reply(reply.slice(2..))));
}

#[real(sockets)]
async fn r39_each_query_of_a_batch_has_its_own_outcome_and_a_large_one_comes_in_parts() {
    use wire::query_outcome::Result::{Part, Refusal, Response};

    let node = Node::alone(volatile(), ServeOptions::default()).await;
    let waiting =
        wire::QueryRequest { at_least: Some(1 << 40), timeout_ms: 60_000, ..ask(&Query::All) };
    let requests = [waiting, ask(&Query::Zeros(100_000)), ask(&Query::Panic), ask(&Query::All)];
    let requests =
        requests.iter().flat_map(prost::Message::encode_length_delimited_to_vec).collect();
    let batch = wire::QueryBatchRequest { requests, ..Default::default() };
    let responses = connect(&node.addr).await.query_batch(batch).await.unwrap().into_inner();
    let all = responses.flat_map(|response| futures::stream::iter(response.unwrap().outcomes));
    let all = all.map(|outcome| (outcome.position, outcome.result.unwrap()));
    let mut first: Vec<_> = within_limit(all.take(4).collect()).await;
    first.sort_by_key(|(position, _)| *position);
    assert!(matches!(
        first[..],
        [(1, Part(_)), (1, Response(_)), (2, Refusal(_)), (3, Response(_))]
    ));
}

#[real(sockets)]
async fn r68_the_commands_after_a_refused_link_of_a_chain_are_applied_once_and_in_order() {
    static SEEN: Mutex<Vec<u64>> = Mutex::new(Vec::new());
    let options = ServeOptions::default().authorize_commands(|_, number: &mut u64| {
        SEEN.lock().unwrap().push(*number);
        if *number == 2 { Err("no".to_owned()) } else { Ok(()) }
    });
    let node = Node::alone(volatile(), options).await;
    node.running.until(|status| status.protocol >= 5).await;
    let client = client_of(&node.addr);
    client.propose(0).await.unwrap();
    let replies = client.propose_many([1, 2, 3, 4]).await;
    assert!(matches!(replies[..], [Ok(2), Err(Error::PermissionDenied(_)), Ok(3), Ok(4)]));
    assert_eq!(node.list().await, [0, 1, 3, 4]);
    let attempts = SEEN.lock().unwrap().iter().filter(|number| **number == 3).count();
    assert!(attempts > 1, "the replica has refused the rest of the first chain");
}

#[real(sockets)]
async fn r66_an_open_watch_ends_after_its_caller_is_revoked() {
    static IS_REVOKED: Mutex<bool> = Mutex::new(false);
    let options = ServeOptions::default().authorize(|call| async move {
        // Only a callback can advance the clock of the thread for clients.
        if call.operation == Operation::Describe {
            *IS_REVOKED.lock().unwrap() = true;
            tokio::time::pause();
            futures::FutureExt::now_or_never(tokio::time::advance(Duration::from_secs(10)));
            tokio::time::resume();
        }
        if *IS_REVOKED.lock().unwrap() { Err("revoked".to_owned()) } else { Ok(()) }
    });
    let node = Node::alone(volatile(), options).await;
    let mut raw = connect(&node.addr).await;
    let changes = raw.watch(watch(0)).await.unwrap().into_inner();
    raw.describe(wire::DescribeRequest {}).await.unwrap_err();
    let mut errors = changes.filter(|response| std::future::ready(response.is_err()));
    assert_fails(within_limit(errors.next()).await.unwrap(), "revoked");
}

#[real(sockets)]
async fn r66_the_program_sees_the_caller_with_each_command_query_and_change() {
    fn user(call: &raftline::ClientCall) -> u64 {
        call.metadata.get("user").unwrap().to_str().unwrap().parse().unwrap()
    }
    let options = ServeOptions::default()
        .authorize_commands(|call, number: &mut u64| {
            *number += user(call);
            if *number < 100 { Ok(()) } else { Err("too large".to_owned()) }
        })
        .authorize_queries(|call, query: &mut Query| {
            *query = Query::Zeros(user(call) as usize);
            Ok(())
        })
        .filter_changes(|call, change: &Change<List>| change.command.unwrap() % 10 == user(call));
    let node = Node::alone(volatile(), options).await;
    let client = client_of(&node.addr);
    // Without the metadata, the callback panics.
    assert_err!(client.propose(10).await, Error::PermissionDenied(_));

    client.set_metadata("user", "1").unwrap();
    let (_, start) = client.query_with(Query::All, Consistency::Linearizable).await.unwrap();
    let replies = join_all([100, 100, 10].map(|number| client.propose(number))).await;
    assert!(matches!(replies[..], [Err(_), Err(Error::PermissionDenied(_)), Ok(1)]));
    client.set_metadata("user", "2").unwrap();
    for _ in 0..2 {
        assert_eq!(client.propose_once("key", 20).await.unwrap(), 2);
    }
    assert_eq!(node.list().await, [11, 22]);
    for answer in join_all((0..100).map(|_| client.query(Query::All))).await {
        assert_eq!(answer.unwrap(), [0, 0]);
    }
    let change = within_limit(client.changes(start).next()).await.unwrap().unwrap();
    assert_eq!((change.command, change.key), (Some(22), None));

    let mistaken = ServeOptions::default().authorize_commands(|_, _: &mut Query| Ok(()));
    assert_fails(node.handle.serve_clients(ANY_PORT, mistaken), "would never run");
}

#[real(sockets)]
async fn a_refused_call_changes_nothing_and_is_not_retried() {
    static ASKED: Mutex<Vec<Operation>> = Mutex::new(Vec::new());
    let options = ServeOptions::default().authorize(|call| async move {
        let token = call.metadata.get("token").ok_or("send a token")?;
        if call.operation == Operation::Describe || token == "right" {
            return Ok(());
        }
        ASKED.lock().unwrap().push(call.operation);
        assert!(token != "panic", "as asked");
        Err("wrong token".to_owned())
    });
    let node = Node::alone(volatile(), options).await;
    let client = client_of(&node.addr);
    for token in ["wrong", "panic", "right"] {
        assert_err!(client.propose(1).await, Error::PermissionDenied(_));
        assert_err!(client.query(Query::All).await, Error::PermissionDenied(_));
        let change = client.changes(0).next().await.unwrap();
        assert!(matches!(change, Err(ChangesError::Failed(Error::PermissionDenied(_)))));
        client.set_metadata("token", token).unwrap();
    }
    // A watch whose node is silent for a moment is opened again, before its refusal has arrived.
    ASKED.lock().unwrap().dedup_by(|a, b| *a == Operation::Watch && a == b);
    let each = [Operation::Propose, Operation::Query, Operation::Watch];
    assert_eq!(*ASKED.lock().unwrap(), each.repeat(2));
    assert_eq!(client.propose(2).await.unwrap(), 1);
    assert_eq!(call(&node.addr, HEALTH, "1H", ()).await.0, Code::PermissionDenied);
    for (name, value) in [("a b", ""), ("grpc-timeout", ""), ("a", "\n"), ("a", &"x".repeat(8000))]
    {
        assert_err!(client.set_metadata(name, value), Error::Config { .. });
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Blob(Vec<u8>);

impl StateMachine for Blob {
    type Command = Vec<u8>;
    type Reply = Vec<u8>;

    fn apply(&mut self, bytes: Vec<u8>, _: &Context) -> Vec<u8> {
        self.0.clone_from(&bytes);
        bytes
    }
}

impl Queries for Blob {
    type Query = ();
    type Answer = Vec<u8>;

    fn query(&self, (): ()) -> Vec<u8> {
        self.0.clone()
    }
}

#[real(sockets)]
async fn replies_and_answers_are_packed_except_for_other_languages() {
    let bytes = vec![200_u8; 100];
    let plain = Bytes::from(MessagePack::encode(&bytes).unwrap());
    let packed = Bytes::from([&[0xc4, 100][..], &bytes, &[0xc1, 3]].concat());
    let (raft, handle) = Raft::typed(ANY_PORT, Blob::default(), logger(), volatile()).unwrap();
    let port = handle.serve_clients(ANY_PORT, trusting()).unwrap().to_string();
    let (node, client) = (raft.spawn_lead(1), Client::<Blob>::new([&port], None).unwrap());
    node.until(|status| status.protocol >= 8).await;
    assert_eq!(client.propose(bytes.clone()).await.unwrap(), bytes);
    assert_eq!(client.query(()).await.unwrap(), bytes);

    for (format, expected) in [("plain", plain.clone()), ("2", packed)] {
        let command = plain.clone();
        let key = format.into();
        let propose = wire::ProposeRequest { command, key, ..Default::default() };
        let mut propose = tonic::Request::new(propose);
        propose.metadata_mut().insert("raftline-format", format.parse().unwrap());
        let query = wire::QueryRequest { query: vec![0xc0].into(), ..Default::default() };
        let mut query = tonic::Request::new(query);
        query.metadata_mut().insert("raftline-format", format.parse().unwrap());

        let mut stub = connect(&port).await;
        assert_eq!(stub.propose(propose).await.unwrap().into_inner().reply, expected);
        assert_eq!(stub.query(query).await.unwrap().into_inner().answer, expected);
    }
}

#[real(sockets)]
async fn the_log_packs_bytes_and_other_languages_never_see_that() {
    let bytes = vec![200_u8; 100];
    let plain = Bytes::from(MessagePack::encode(&bytes).unwrap());
    let (raft, handle) = Raft::typed(ANY_PORT, Blob::default(), logger(), volatile()).unwrap();
    let port = handle.serve_clients(ANY_PORT, trusting()).unwrap().to_string();
    let (node, client) = (raft.spawn_lead(1), Client::<Blob>::new([&port], None).unwrap());
    assert_eq!(client.propose(bytes.clone()).await.unwrap(), bytes);
    assert_eq!(node.changes(0).next().await.unwrap().unwrap().command.len(), 104);
    assert_eq!(client.changes(0).next().await.unwrap().unwrap().command, Some(bytes.clone()));
    let mut request = tonic::Request::new(watch(0));
    request.metadata_mut().insert("raftline-format", "plain".parse().unwrap());
    let responses = connect(&port).await.watch(request).await.unwrap().into_inner();
    let change = responses.flat_map(|r| futures::stream::iter(r.unwrap().changes)).next().await;
    assert_eq!(change.unwrap().command, Some(plain.clone()));
}
