//! An attempt lasts until the deadline of its call, unless its node fails.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use futures::future::BoxFuture;
use raftline::transport::TransportError;
use raftline::{ClientOperation, Status, StoreState, pb};
use tokio::sync::watch;

use super::*;

/// Options that hold each command until the client has probed the node three times, and count it.
fn slow_commands(attempts: Arc<AtomicUsize>) -> ServeOptions {
    let probes = Arc::new(watch::Sender::new(0));
    ServeOptions::default().authorize(move |call| {
        let attempts = attempts.clone();
        let probes = probes.clone();
        async move {
            if call.operation == ClientOperation::Describe {
                probes.send_modify(|count| *count += 1);
            } else {
                attempts.fetch_add(1, Ordering::SeqCst);
                let before = *probes.borrow();
                probes.subscribe().wait_for(|count| *count >= before + 3).await.unwrap();
            }
            Ok(())
        }
    })
}

/// Two voters, of which the first leads.
async fn pair(config: &Config, options: impl Fn() -> ServeOptions) -> [Node; 2] {
    let network = MemoryNetwork::new(1);
    let nodes = [1, 2].map(|id| Node::start(&network, id, 1, config.clone(), options()));
    one_cluster(nodes.iter().map(|node| &node.running), 2).await;
    nodes
}

#[real(sockets)]
async fn r39_a_slow_command_is_sent_once_while_its_node_responds() {
    let attempts = Arc::new(AtomicUsize::new(0));
    // With a long election timeout, the client hardly calls `Describe` except to probe.
    let config = Config { election_tick: 1000, ..volatile() };
    // Both nodes stand still, so neither is better.
    let nodes = pair(&config, || slow_commands(attempts.clone())).await;
    let client = new_client(nodes.each_ref());
    // A busy machine can keep a node silent for a probe, and then a retry is right.
    for _ in 0..3 {
        let (alone, chain) = tokio::join!(client.propose(1), client.propose_many([2, 3]));
        assert!(alone.is_ok() && chain.iter().all(Result::is_ok), "{alone:?} {chain:?}");
        if attempts.swap(0, Ordering::SeqCst) == 3 {
            return;
        }
    }
    panic!("the client has repeated commands on a responsive node");
}

#[real(sockets, multi_thread)]
async fn r39_only_writes_leave_a_node_that_stands_still_while_another_advances() {
    let probes = watch::Sender::new(0);
    let counting = || {
        let probes = probes.clone();
        ServeOptions::default().authorize(move |call| {
            probes.send_modify(|n| *n += usize::from(call.operation == ClientOperation::Describe));
            async { Ok(()) }
        })
    };
    // With this election timeout, the Store never counts as hanging.
    let nodes = pair(&Config { election_tick: 100_000, ..volatile() }, counting).await;
    let (began, reading) = tokio::sync::oneshot::channel();
    let (_release, released) = std::sync::mpsc::channel::<()>();
    let handle = nodes[0].handle.clone();
    let read = move |_: &List| {
        began.send(()).unwrap();
        tokio::task::block_in_place(|| released.recv().is_ok())
    };
    tokio::spawn(async move { handle.read(read).await });
    reading.await.unwrap();
    nodes[1].handle.propose(1).await.unwrap();

    let query_stays = async || {
        let client = new_client(nodes.each_ref());
        let mut probed = probes.subscribe();
        // One to connect, and one more than a write needs to leave.
        let enough = *probed.borrow() + 5;
        tokio::select! {
            _ = client.query(Query::All) => false,
            _ = probed.wait_for(|count| *count >= enough) => true,
        }
    };
    // A busy machine can keep a node silent for a probe, and then a retry is right.
    assert!(query_stays().await || query_stays().await || query_stays().await);

    let clients = [(); 2].map(|()| new_client(nodes.each_ref()));
    let (alone, chain) = tokio::join!(clients[0].propose(2), clients[1].propose_many([3, 4]));
    assert!(alone.is_ok() && chain.iter().all(Result::is_ok), "{alone:?} {chain:?}");
    assert_eq!(nodes[1].list().await.len(), 4);
}

#[real(sockets)]
async fn r39_a_command_leaves_a_partitioned_leader_for_a_node_with_a_quorum() {
    let network = MemoryNetwork::new(1);
    let nodes = Node::trio(&network).await;
    let client = client_of(&nodes[0].addr);
    until_members(&client, &[1, 2, 3]).await;
    network.cut(&addr(1), &addr(2));
    network.cut(&addr(1), &addr(3));
    assert_eq!(client.propose(7).await.unwrap(), 1);
    network.heal();
    assert_eq!(client.query(Query::All).await.unwrap(), [7]);
}

#[real(sockets)]
async fn r39_without_any_leader_a_command_ends_as_not_applied() {
    let network = MemoryNetwork::new(1);
    let nodes = [1, 2].map(|id| Node::member(&network, id, 1));
    one_cluster(nodes.iter().map(|node| &node.running), 2).await;
    let client = client_of(&nodes[0].addr);
    until_members(&client, &[1, 2]).await;
    network.cut(&addr(1), &addr(2));
    for node in &nodes {
        node.running.until(|status| !status.has_leader()).await;
    }
    let client = impatient(&client);
    // On a busy machine, the error of the node can arrive after the deadline.
    for _ in 0..10 {
        let (alone, mut results) = tokio::join!(client.propose(1), client.propose_many([2, 3]));
        results.push(alone);
        if results.into_iter().all(|result| result.unwrap_err().outcome() == Outcome::NotApplied) {
            return;
        }
    }
    panic!("the client has abandoned commands that no other node could take");
}

/// As behind a proxy that passes some requests of a busy connection to a frozen node.
#[real(sockets)]
async fn r39_a_command_is_retried_if_a_probe_is_lost_among_other_responses() {
    let lost = AtomicUsize::new(0);
    let options = ServeOptions::default().authorize(move |call| {
        let to_lose = [ClientOperation::Propose, ClientOperation::Describe];
        let is_lost = to_lose.get(lost.load(Ordering::SeqCst)) == Some(&call.operation);
        lost.fetch_add(usize::from(is_lost), Ordering::SeqCst);
        async move { if is_lost { std::future::pending().await } else { Ok(()) } }
    });
    let node = Node::alone(Config { election_tick: 1000, ..volatile() }, options).await;
    let client = client_of(&node.addr);
    let traffic = async { while client.query(Query::Zeros(4096)).await.is_ok() {} };
    tokio::select! {
        reply = client.propose(7) => assert_eq!(reply.unwrap(), 1),
        () = traffic => panic!("a query has failed"),
    }
}

static HOLDS: AtomicBool = AtomicBool::new(false);
static RELEASE: OnceLock<()> = OnceLock::new();

pub(super) fn await_release() {
    if HOLDS.load(Ordering::SeqCst) {
        tokio::task::block_in_place(|| RELEASE.wait());
    }
}

/// Lets the held command go on, also if the test fails. Otherwise its runtime would never end.
struct Release;

impl Drop for Release {
    fn drop(&mut self) {
        RELEASE.get_or_init(|| ());
    }
}

async fn describe(node: &Node) -> wire::DescribeResponse {
    let mut raw = limits::connect(&node.addr).await;
    raw.describe(wire::DescribeRequest {}).await.unwrap().into_inner()
}

/// A client that has called no node yet, and tries these in their order.
fn new_client(nodes: [&Node; 2]) -> Client<List> {
    let addrs = nodes.map(|node| node.addr.as_str());
    Client::new(addrs, None).unwrap().with_timeout(Duration::from_secs(60))
}

#[real(sockets, multi_thread)]
async fn r39_a_new_client_leaves_a_node_that_replays_its_log() {
    let network = MemoryNetwork::new(1);
    let dir = tempfile::tempdir().unwrap();
    // With this election timeout, the Store never counts as hanging.
    let config = |base| Config { election_tick: 100_000, auto_promote: false, ..base };
    let leading = Config { auto_promote: true, ..config(volatile()) };
    let leader = Node::start(&network, 1, 1, leading, ServeOptions::default());
    let start = || Node::start(&network, 2, 1, config(on_disk(&dir)), ServeOptions::default());
    let learner = start();
    assert!(learner.list().await.is_empty());
    let (_, held) = leader.handle.propose_indexed(HELD).await.unwrap();
    assert_eq!(learner.list().await, [HELD]);
    // Unlike a crash, a stop records the commit index, so that the command belongs to the replay.
    learner.running.stop().await;
    let lone_dir = tempfile::tempdir().unwrap();
    let start_alone = || {
        let config = Config { auto_promote: true, ..config(on_disk(&lone_dir)) };
        Node::start(&MemoryNetwork::new(2), 1, 1, config, ServeOptions::default())
    };
    let lone = start_alone();
    lone.handle.propose(HELD).await.unwrap();
    lone.running.stop().await;

    HOLDS.store(true, Ordering::SeqCst);
    let _release = Release;
    let learner = start();
    let replays = |s: &Status| s.store == StoreState::Replaying && s.commit >= held;
    learner.running.until(|status| replays(status) && status.has_leader()).await;
    let described = describe(&learner).await;
    assert_eq!(described.leader_id, 0);
    assert!(described.index >= held, "a retry would be older than forgotten keys");
    assert_eq!(new_client([&learner, &leader]).propose(7).await.unwrap(), 2);

    let lone = start_alone();
    lone.running.until(|status| status.store == StoreState::Replaying && status.is_leader()).await;
    assert_eq!(describe(&lone).await.leader_id, 0, "a leader that replays is no better");
}

/// Lets Raft messages pass, but no forwarded write.
#[derive(Debug)]
struct Firewall;

impl Hooks for Firewall {
    fn before_call<'a>(
        &'a self,
        to: &'a str,
        request: &'a pb::Request,
    ) -> BoxFuture<'a, Result<(), TransportError>> {
        Box::pin(async move {
            if !matches!(request.kind, Some(pb::request::Kind::Propose(_))) {
                return Ok(());
            }
            Err(TransportError::Unreachable { addr: to.to_owned(), reason: "filtered".to_owned() })
        })
    }
}

#[real(sockets)]
async fn r39_a_client_leaves_a_node_that_hears_the_leader_but_cannot_call_it() {
    let network = MemoryNetwork::new(1);
    let leader = Node::start(&network, 1, 1, steady(volatile()), ServeOptions::default());
    let request_timeout = Duration::from_secs(2);
    let config = Config { auto_promote: false, request_timeout, ..steady(volatile()) };
    let learner = Node::over(hooked(&network, 2, Firewall), 2, 1, config, ServeOptions::default());
    learner.running.with_timeout(DEADLINE).until(Status::has_leader).await;
    assert_eq!(new_client([&learner, &leader]).propose(7).await.unwrap(), 1);
}
