//! Behaviour that programs ported from other Raft libraries rely on, and their typical mistakes.

use std::sync::{Arc, OnceLock};

use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Handle, Machine};
use raftline::{
    Config, Consistency, Context, Error, Mailbox, Raft, Result, StateMachine, Status, Store,
    async_trait,
};

use crate::support::{
    ANY_PORT, Calls, Journal, Lines, Running, Spawn, in_memory, listen, logger, number, stop_all,
    volatile,
};

/// Starts a volatile node that knows the addresses of these peers.
fn start(network: &MemoryNetwork, id: u64, store: impl Store, peers: &[u64]) -> Running {
    let peers: Vec<String> = peers.iter().map(|id| addr(*id)).collect();
    in_memory(network, id, store, volatile()).spawn_start(id, &peers)
}

/// Compiles only if handles can be shared between threads, and their futures spawned.
#[expect(dead_code, reason = "the compiler checks it")]
fn thread_safe<S: Store, M>(raft: Raft<S>, m: Mailbox, h: Handle<M>, c: M::Command)
where
    M: StateMachine<Command: Send>,
{
    use raftline::*;
    fn shared<T: Send + Sync>() {}
    fn spawnable(_: impl Send) {}
    shared::<(Raft<S>, Mailbox, Handle<M>, Machine<M>, StatusPage, Members<'_>)>();
    shared::<(Error, Config, Status, HealthReport, Change, Missed, Answer, offline::Backup)>();
    shared::<(transport::grpc::GrpcTransport, transport::grpc::RaftService, MemoryNetwork)>();
    spawnable((m.propose("x"), m.propose_once("k", "x"), m.propose_many(["x"]), m.query(vec![])));
    spawnable((m.status(), m.wait_for(Status::has_leader), m.leader_changes(), m.changes(0)));
    spawnable((m.add_voter(2, "a:1"), m.remove(2), m.leave(), m.set_leader_weight(1, 1)));
    spawnable((m.members().with_versions(), m.transfer_leadership(2), m.resign(), m.shutdown()));
    spawnable((m.backup(Vec::new()), m.restore("file"), m.restore_from(&[][..]), m.reset_time()));
    spawnable((h.propose(c), h.read(|_| ())));
    spawnable(raft.start_with(1, ["a:1"], async { Ok(()) }));
}

#[simulated(multi_thread)]
async fn a_spawned_task_finds_the_leader_and_joins() {
    let network = MemoryNetwork::new(1);
    let one = start(&network, 1, (), &[]);
    assert!(one.voters(1).await.is_leader());
    let raft = in_memory(&network, 2, (), Config { auto_promote: false, ..volatile() });
    let two = raft.mailbox();
    assert!(!two.status().await.unwrap().has_leader());
    tokio::spawn(async move {
        let (id, at) = raft.find_leader_info(vec![addr(1)]).await?.unwrap();
        raft.join(2, addr(2), Some(id), at).await
    });
    let status = two.until(Status::has_leader).await;
    assert_eq!((status.leader_id, status.is_leader()), (1, false));
}

#[simulated(multi_thread)]
async fn a_cluster_runs_with_the_special_values_of_raft_rs() {
    for size in [0, u64::MAX] {
        let config = Config {
            max_size_per_msg: size,
            max_uncommitted_size: size,
            max_committed_size_per_ready: size,
            max_inflight_msgs: usize::MAX,
            ..volatile()
        };
        let one = listen(config.clone()).spawn_start(1, &[]);
        // During its bootstrap, node 1 would refuse a node with another list.
        one.voters(1).await;
        let two = listen(config).spawn_start(2, std::slice::from_ref(&one.addr));
        two.voters(2).await;
        for node in [&one, &two, &two] {
            node.put(vec![7; 100_000]).await;
        }
        assert_eq!(two.count().await, 3);
    }
}

/// A Store that calls the Mailbox of its own node or of another. The command or query selects the
/// call.
#[derive(Clone)]
struct Calling {
    own: Arc<OnceLock<Mailbox>>,
    other: Mailbox,
    blocks: bool,
}

impl Calling {
    async fn call(&self, name: &[u8]) -> Result<Vec<u8>> {
        // A query continues in another task after its first poll.
        tokio::task::yield_now().await;
        let own = self.own.get().unwrap().clone();
        let result = match name {
            b"propose" => own.propose("").await.map(drop),
            b"once" => own.propose_once("key", "").await.map(drop),
            b"many" => own.propose_many([""]).await.remove(0).map(drop),
            b"block_on" => futures::executor::block_on(own.propose("")).map(drop),
            b"snapshot" => own.snapshot_now().await.map(drop),
            b"backup" => own.backup(Vec::new()).await.map(drop),
            b"restore" => own.restore("file").await.map(drop),
            b"read" => own.query_with(Vec::new(), Consistency::Stale).await.map(drop),
            b"members" => own.members().await.map(drop),
            b"status" => own.status().await.map(drop),
            b"change" => own.add_learner(9, addr(9)).await,
            b"other" => self.other.propose("x").await.map(drop),
            b"shutdown" => own.shutdown().await,
            b"spawn" => {
                let other = self.other.clone();
                tokio::spawn(async move { other.put(own.put("").await).await });
                Ok(())
            }
            _ => Ok(()),
        };
        Ok(match result {
            Ok(()) => "ok".into(),
            Err(Error::Reentrant) => "reentrant".into(),
            Err(other) => other.to_string().into(),
        })
    }
}

#[async_trait]
impl Store for Calling {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        self.call(message).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.call(query).await
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _snapshot: &[u8]) -> Result<()> {
        Ok(())
    }

    fn blocks(&self) -> bool {
        self.blocks
    }
}

#[simulated(multi_thread)]
async fn a_call_that_would_wait_for_the_calling_store_fails_and_others_work() {
    for blocks in [false, true] {
        let network = MemoryNetwork::new(1);
        let other = start(&network, 2, Journal::default(), &[]);
        let store = Calling { own: Arc::default(), other: other.mailbox.clone(), blocks };
        let own = start(&network, 1, store.clone(), &[]);
        store.own.set(own.mailbox.clone()).unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        for (names, expected) in [
            ("propose once many block_on snapshot backup restore read members", "reentrant"),
            ("status change other", "ok"),
        ] {
            for name in names.split(' ') {
                assert_eq!(text(own.put(name).await), expected, "{name}");
                assert_eq!(text(own.query(name.into()).await.unwrap()), expected, "{name}");
            }
        }
        let mut applied = other.changes(other.read_index().await.unwrap());
        own.put("spawn").await;
        futures::StreamExt::next(&mut applied).await.unwrap().unwrap();
        assert_eq!(other.query("2".into()).await.unwrap(), b"ok");
        assert_eq!(text(own.put("shutdown").await), "ok");
        own.task.await.unwrap().unwrap();
    }
}

#[real(threads, multi_thread)]
async fn a_state_machine_that_blocks_on_its_own_handle_gets_an_error() {
    static OWN: OnceLock<Handle<Nested>> = OnceLock::new();
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Nested;
    impl StateMachine for Nested {
        type Command = bool;
        type Reply = bool;

        fn apply(&mut self, nests: bool, _: &Context) -> bool {
            let inner = || futures::executor::block_on(OWN.get().unwrap().propose(false));
            let peeked = OWN.get().unwrap().peek(|_| ());
            nests && matches!((inner(), peeked), (Err(Error::Reentrant), Err(Error::Reentrant)))
        }
    }
    let (raft, handle) = Raft::typed(ANY_PORT, Nested, logger(), volatile()).unwrap();
    OWN.set(handle.clone()).unwrap();
    let _running = raft.spawn_start(1, &[]);
    assert!(handle.propose(true).await.unwrap());
}

#[simulated(multi_thread)]
async fn after_two_of_three_restart_empty_every_node_has_the_remedy() {
    let network = MemoryNetwork::new(1);
    let run = |id| start(&network, id, Journal::default(), &[1, 2, 3]);
    let [one, two, three] = [1, 2, 3].map(run);
    for node in [&one, &two, &three] {
        node.put("x").await;
    }
    two.crash().await;
    three.crash().await;
    one.until(|s| !s.has_leader()).await;
    let nodes = [one, run(2), run(3)];
    for node in &nodes {
        node.reports("stop all nodes, then start them again; the new cluster is empty").await;
        let status = node.status().await.unwrap();
        assert!(!status.health.contains("offline::"), "{}", status.health);
        assert_eq!(status.health().to_string(), status.health);
    }
    nodes[1].reports("This node was a voter and has lost its state").await;
    stop_all(nodes).await;
    let nodes = [1, 2, 3].map(run);
    assert_eq!(number(&nodes[0].put("x").await), 1);
}

#[simulated(multi_thread)]
async fn a_node_that_joins_through_an_empty_one_has_the_remedy() {
    let network = MemoryNetwork::new(1);
    let _waiting = start(&network, 1, (), &[1, 3]);
    let two = in_memory(&network, 2, (), volatile()).spawn_join(2, &addr(1));
    two.reports("not in a cluster either. If no node is, stop all nodes").await;
}

#[simulated(only)]
async fn a_node_that_the_leader_cannot_reach_has_the_remedy() {
    let (network, lines) = (MemoryNetwork::new(1), Lines::default());
    let config = Config { own_thread: false, ..volatile() };
    let _one = in_memory(&network, 1, (), config.clone()).spawn_start(1, &[]);
    let config = Config { advertise_addr: Some(addr(9)), ..config };
    let transport = Arc::new(network.endpoint(addr(2)));
    let raft = Raft::with_transport(transport, addr(2), (), lines.logger(), config).unwrap();
    let two = raft.spawn(2, |raft| raft.join(2, addr(9), None, addr(1)));
    two.reports("check that the leader can connect to the address of this node").await;
    lines.until(slog::Level::Warning, "no snapshot has arrived").await;
    let impatient = two.with_timeout(10 * volatile().election_timeout());
    assert!(matches!(impatient.wait_for(Status::has_leader).await, Err(Error::Timeout)));
}

/// To raftline, an rmqtt-raft node is a gRPC server without its service.
#[real(sockets, multi_thread)]
async fn a_peer_that_is_another_program_is_reported_with_the_cause() {
    let incoming = tonic::transport::server::TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let peer = incoming.local_addr().unwrap().to_string();
    let mut server = tonic::transport::Server::builder();
    tokio::spawn(
        server.add_routes(tonic::service::Routes::default()).serve_with_incoming(incoming),
    );
    let raft = || Raft::election(ANY_PORT, logger(), volatile()).unwrap();
    for node in [raft().spawn_start(1, std::slice::from_ref(&peer)), raft().spawn_join(2, &peer)] {
        node.reports("Nodes of another library, such as rmqtt-raft, cannot be in the same").await;
        node.reports(&peer).await;
    }
}

#[real(sockets, multi_thread)]
async fn a_peer_that_has_not_started_is_not_taken_for_another_program() {
    let peers = support::ports::free_addrs(1).unwrap();
    let raft = Raft::election(ANY_PORT, logger(), volatile()).unwrap();
    let node = raft.spawn_start(1, &peers);
    let health = node.reports("Check that a raftline node is running there").await.health;
    assert!(!health.contains("rmqtt"), "{health}");
}
