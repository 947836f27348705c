//! Clients outside the cluster, on loopback. The members use a network in memory.

mod batches;
mod deadlines;
mod events;
mod grpc;
mod keys;
pub(crate) mod limits;
mod migrations;
pub(crate) mod proxy;
pub(crate) mod short_keys;
mod tls;
mod wrapped;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{Stream, StreamExt};
use raftline::testing::cluster::addr;
use raftline::transport::Transport;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Change, Handle, Machine};
use raftline::{
    ChangesError, Client, Config, Consistency, Context, Cursor, Error, Outcome, Queries, Raft,
    ServeOptions, StateMachine,
};
use serde::{Deserialize, Serialize};

use crate::support::*;
use proxy::{Mode, Proxy};

#[allow(
    dead_code,
    missing_docs,
    unreachable_pub,
    unnameable_types,
    unused_qualifications,
    clippy::all
)]
pub(crate) mod wire {
    include!("../../proto/raftline.client.v1.rs");
}

/// A list of numbers. A command appends one, and the reply is the new length.
#[derive(Debug, Default, Serialize, Deserialize)]
struct List(Vec<u64>);

/// A command that needs version 2 of the program.
const NEW: u64 = u64::MAX;
/// A command that a test can hold up in `apply`.
const HELD: u64 = u64::MAX - 1;

#[derive(Serialize, Deserialize)]
enum Query {
    All,
    Zeros(usize),
    Panic,
    Slow,
}

impl StateMachine for List {
    type Command = u64;
    type Reply = usize;

    fn apply(&mut self, number: u64, _: &Context) -> usize {
        if number == HELD {
            deadlines::await_release();
        }
        self.0.push(number);
        self.0.len()
    }

    fn needs(number: &u64) -> u32 {
        if *number == NEW { 2 } else { 0 }
    }

    fn view(&self) -> Option<Self> {
        Some(Self(self.0.clone()))
    }
}

impl Queries for List {
    type Query = Query;
    type Answer = Vec<u64>;

    fn runs_on_view(query: &Query) -> bool {
        matches!(query, Query::Slow)
    }

    fn query(&self, query: Query) -> Vec<u64> {
        match query {
            Query::All => self.0.clone(),
            Query::Zeros(count) => vec![0; count],
            Query::Slow => {
                let first = grpc::SLOW.lock().unwrap().take();
                first.into_iter().for_each(|meanwhile| meanwhile());
                self.0.clone()
            }
            Query::Panic => panic!("as asked"),
        }
    }
}

/// A running node, and its address for clients.
struct Node {
    running: Running,
    handle: Handle<List>,
    addr: String,
}

impl Node {
    fn start(on: &MemoryNetwork, id: u64, via: u64, config: Config, options: ServeOptions) -> Self {
        Self::over(Arc::new(on.endpoint(addr(id))), id, via, config, options)
    }

    fn over(
        transport: Arc<dyn Transport>,
        id: u64,
        via: u64,
        config: Config,
        options: ServeOptions,
    ) -> Self {
        let machine = Machine::new(List::default());
        let raft = Raft::with_transport(transport, addr(id), machine.clone(), logger(), config);
        let raft = raft.unwrap();
        let handle = machine.handle(raft.mailbox());
        let served = handle.serve_clients(ANY_PORT, options).unwrap().to_string();
        let running = if via == id { raft.spawn_lead(id) } else { raft.spawn_join(id, &addr(via)) };
        Self { running, handle, addr: served }
    }

    async fn alone(config: Config, options: ServeOptions) -> Self {
        let node = Self::start(&MemoryNetwork::new(1), 1, 1, config, options);
        node.running.voters(1).await;
        node
    }

    fn member(on: &MemoryNetwork, id: u64, via: u64) -> Self {
        Self::start(on, id, via, volatile(), trusting())
    }

    async fn trio(on: &MemoryNetwork) -> Vec<Self> {
        let nodes = Vec::from([1, 2, 3].map(|id| Self::member(on, id, 1)));
        one_cluster(nodes.iter().map(|node| &node.running), 3).await;
        nodes
    }

    async fn list(&self) -> Vec<u64> {
        self.handle.query(Query::All).await.unwrap()
    }
}

/// Options for a node that clients reach only through this proxy.
fn behind(proxy: &Proxy) -> ServeOptions {
    let mut options = trusting();
    options.advertise_addr = Some(proxy.addr.clone());
    options
}

fn client_of(addr: &str) -> Client<List> {
    Client::new([addr], None).unwrap().with_timeout(Duration::from_secs(60))
}

/// The same client for a call that is expected to reach its deadline.
fn impatient(client: &Client<List>) -> Client<List> {
    client.with_timeout(Duration::from_millis(1500))
}

/// Runs `calls` on another thread while this one blocks. Of a node without a thread of its own,
/// only the service for clients runs meanwhile.
fn while_frozen<T: Send>(calls: impl Future<Output = T> + Send) -> T {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    std::thread::scope(|scope| scope.spawn(|| runtime().block_on(calls)).join().unwrap())
}

async fn until_members(client: &Client<List>, ids: &[u64]) {
    let ids_of = |members: Vec<(u64, String)>| members.into_iter().map(|(id, _)| id);
    within_limit(async { while !ids_of(client.members().await.unwrap()).eq(ids.to_vec()) {} }).await
}

async fn commands(
    changes: impl Stream<Item = Result<Change<List>, ChangesError>>,
    count: usize,
) -> Vec<u64> {
    within_limit(changes.take(count).map(|change| change.unwrap().command.unwrap()).collect()).await
}

#[real(sockets)]
async fn r39_each_append_is_applied_and_watched_once_while_all_nodes_are_replaced() {
    let network = MemoryNetwork::new(1);
    let mut nodes = Node::trio(&network).await;
    let client = client_of(&nodes[0].addr);
    let (_, start) = client.query_with(Query::All, Consistency::Linearizable).await.unwrap();
    let watched = tokio::spawn(commands(client.changes(start), 3 * 40));
    let mut replies = BTreeSet::new();
    for id in 1..=3 {
        until_members(&client, &[id, id + 1, id + 2]).await;
        let old = nodes.remove(0);
        let writer = |first: u64| {
            let client = client.clone();
            tokio::spawn(async move {
                let mut replies = Vec::new();
                for number in first..first + 10 {
                    replies.push(client.propose(number).await.unwrap());
                }
                replies
            })
        };
        let writers: Vec<_> = (0..4).map(|n| writer(id * 100 + n * 10)).collect();
        let applied = old.running.watch().borrow().applied;
        old.running.until(|status| status.applied > applied).await;
        old.running.crash().await;
        replies.extend(join_all(writers).await.into_iter().flat_map(Result::unwrap));
        let survivor = &nodes[0].running;
        within_limit(async { while survivor.remove(id).await.is_err() {} }).await;
        nodes.push(Node::member(&network, id + 3, id + 1));
        nodes[2].running.until(|s| s.members.iter().any(|m| m.id == id + 3 && m.voter)).await;
    }
    until_members(&client, &[4, 5, 6]).await;
    let own = Consistency::AtLeast(client.last_index());
    let (mut list, _) = client.query_with(Query::All, own).await.unwrap();
    assert_eq!(watched.await.unwrap(), list);
    list.sort_unstable();
    assert_eq!(list, (100..140).chain(200..240).chain(300..340).collect::<Vec<_>>());
    assert_eq!(replies, (1..=120).collect());
}

#[real(sockets)]
async fn r39_a_call_and_a_watcher_leave_a_node_that_falls_silent() {
    let (network, proxy) = (MemoryNetwork::new(1), Proxy::new().await);
    let first = Node::start(&network, 1, 1, volatile(), behind(&proxy));
    proxy.lead_to(&first.addr);
    let second = Node::member(&network, 2, 1);
    one_cluster([&first.running, &second.running], 2).await;
    let client = client_of(&proxy.addr);
    until_members(&client, &[1, 2]).await;
    assert_eq!(client.propose_once("key", 7).await.unwrap(), 1);
    let mut changes = client.changes(0);
    let seen = changes.next().await.unwrap().unwrap();
    assert_eq!((seen.command, seen.reply), (Some(7), Ok(1)));
    assert_eq!(seen.key.as_deref(), Some(&b"key"[..]));
    let local = first.handle.changes(0).next().await.unwrap().unwrap();
    assert_eq!((seen.context.token(), seen.position), (local.context.token(), local.position));
    assert_eq!(seen.context.time, local.context.time);

    proxy.set(Mode::LosesResponses);
    let (reply, watched) = tokio::join!(client.propose(8), commands(&mut changes, 1));
    assert_eq!((reply.unwrap(), watched), (2, vec![8]));
    assert_eq!(client.propose_once("key", 7).await.unwrap(), 1);
    assert_eq!(client.propose(9).await.unwrap(), 3);
    assert_eq!(commands(changes, 1).await, [9]);
    assert_eq!(commands(client.changes(seen.position), 2).await, [8, 9]);
}

/// Proposes 7, and loses the response once the node has applied it. Then the proxy refuses.
#[expect(clippy::async_yields_async, reason = "the caller awaits the call later")]
async fn lose_a_reply(
    client: &Client<List>,
    node: &Node,
    proxy: &Proxy,
) -> tokio::task::JoinHandle<raftline::Result<usize>> {
    let mut changes = node.handle.changes(0);
    // On a busy machine, a call with a short timeout may end before the command is applied.
    within_limit(async {
        loop {
            proxy.set(Mode::Passes);
            client.with_timeout(Duration::from_secs(60)).query(Query::All).await.unwrap();
            proxy.set(Mode::LosesResponses);
            let client = client.clone();
            let mut call = tokio::spawn(async move { client.propose_once("key", 7).await });
            tokio::select! {
                biased;
                _ = changes.next() => {
                    proxy.set(Mode::Refuses);
                    return call;
                }
                _ = &mut call => {}
            }
        }
    })
    .await
}

#[real(sockets)]
async fn r39_an_unknown_outcome_stays_unknown() {
    let proxy = Proxy::new().await;
    let node = Node::alone(volatile(), behind(&proxy)).await;
    proxy.lead_to(&node.addr);
    let client = impatient(&client_of(&proxy.addr));
    let lost = lose_a_reply(&client, &node, &proxy).await;
    let (lost, unsent) = (lost.await.unwrap().unwrap_err(), client.propose(8).await.unwrap_err());
    assert_eq!(lost.outcome(), Outcome::Unknown, "{lost}");
    assert_eq!(unsent.outcome(), Outcome::NotApplied, "{unsent}");
    assert_eq!(node.list().await, [7]);
}

#[real(sockets)]
async fn r39_a_retry_gets_its_reply_from_a_node_that_has_restored_a_snapshot() {
    let (dir, proxy) = (tempfile::tempdir().unwrap(), Proxy::new().await);
    let node = Node::alone(on_disk(&dir), behind(&proxy)).await;
    proxy.lead_to(&node.addr);
    let client = client_of(&proxy.addr);
    let lost = lose_a_reply(&client, &node, &proxy).await;
    for number in 10..40 {
        node.handle.propose(number).await.unwrap();
    }
    node.running.snapshot_now().await.unwrap();
    node.running.stop().await;
    let node = Node::alone(on_disk(&dir), behind(&proxy)).await;
    proxy.lead_to(&node.addr);
    proxy.set(Mode::Passes);
    let snapshot = node.running.until(|s| s.snapshot > 0 && s.applied >= s.snapshot).await.snapshot;
    assert!(client.query_with(Query::All, Consistency::Stale).await.unwrap().1 >= snapshot);
    assert_eq!(within_limit(lost).await.unwrap().unwrap(), 1);
    assert_eq!(client.propose(8).await.unwrap(), 32);
    let mut changes = client.changes(0);
    assert_err!(changes.next().await.unwrap(), ChangesError::Missed(_));
    assert!(changes.next().await.is_none());
}

#[real(sockets)]
async fn a_watcher_asks_every_member_before_it_reports_a_gap() {
    let (network, dir) = (MemoryNetwork::new(1), tempfile::tempdir().unwrap());
    let start = || Node::start(&network, 1, 1, on_disk(&dir), trusting());
    let (first, second) = (start(), Node::member(&network, 2, 1));
    second.running.voters(2).await;
    let (_, index) = second.handle.read_indexed(|_| ()).await.unwrap();
    assert_eq!(client_of(&first.addr).propose(7).await.unwrap(), 1);
    first.list().await;
    first.running.snapshot_now().await.unwrap();
    first.running.stop().await;
    let first = start();
    first.running.until(|status| status.has_leader() && status.applied > 0).await;
    assert!(first.handle.changes(index).next().await.unwrap().is_err());
    let client = Client::<List>::new([&first.addr, &second.addr], None).unwrap();
    assert_eq!(commands(client.changes(index), 1).await, [7]);
}

#[real(sockets)]
async fn a_watcher_gets_no_position_beyond_a_gap() {
    let dir = tempfile::tempdir().unwrap();
    let start = || Node::alone(Config { own_thread: false, ..on_disk(&dir) }, trusting());
    let node = start().await;
    node.handle.propose(7).await.unwrap();
    node.running.snapshot_now().await.unwrap();
    node.running.stop().await;
    let node = start().await;
    // The frozen node cannot answer whether the gap before its snapshot has commands.
    let first = || async {
        let mut raw = limits::connect(&node.addr).await;
        raw.watch(limits::watch(0)).await?.into_inner().message().await
    };
    let response = within_limit(async {
        loop {
            // The service counts the node as current for a while after a query.
            client_of(&node.addr).query(Query::All).await.unwrap();
            if let Ok(response) = while_frozen(first()) {
                return response.unwrap();
            }
        }
    });
    assert_eq!(response.await.position, Cursor::from(0).to_string());
    assert_err!(client_of(&node.addr).changes(0).next().await.unwrap(), ChangesError::Missed(_));
}

#[real(sockets)]
async fn an_idle_watcher_moves_past_entries_without_changes() {
    let dir = tempfile::tempdir().unwrap();
    let start = || Node::alone(on_disk(&dir), trusting());
    let node = start().await;
    node.handle.propose_once("key", 7).await.unwrap();
    let index = node.running.read_index().await.unwrap();
    node.running.stop().await;
    // The snapshot is at the entry of the new term, so the feed begins after a gap.
    let node = start().await;
    node.running.read_index().await.unwrap();
    node.running.snapshot_now().await.unwrap();
    node.running.stop().await;
    let node = start().await;
    let applied = Cursor::from(node.running.read_index().await.unwrap());
    let watch = limits::connect(&node.addr).await.watch(limits::watch(index)).await;
    let mut responses = watch.unwrap().into_inner();
    let mut position = async || responses.message().await.unwrap().unwrap().position;
    within_limit(async { while position().await.parse::<Cursor>().unwrap() < applied {} }).await;
}

#[real(sockets)]
async fn a_client_finds_the_members_from_one_name() {
    let mut nodes = Node::trio(&MemoryNetwork::new(1)).await;
    let client = client_of(&nodes[0].addr.replace("127.0.0.1", "localhost"));
    until_members(&client, &[1, 2, 3]).await;
    let addrs: Vec<_> = (1..).zip(nodes.iter().map(|node| node.addr.clone())).collect();
    assert_eq!(client.members().await.unwrap(), addrs);
    nodes.remove(0).running.crash().await;
    assert_eq!(client.propose(7).await.unwrap(), 1);
}

#[real(sockets)]
async fn an_address_of_another_cluster_gets_no_command() {
    let ours = Node::alone(volatile(), trusting()).await;
    let theirs = Node::alone(volatile(), trusting()).await;
    let id = ours.running.status().await.unwrap().cluster_id;
    let both = Client::<List>::new([&theirs.addr, &ours.addr], None).unwrap().for_cluster(id);
    assert_eq!(both.propose(7).await.unwrap(), 1);
    ours.running.stop().await;
    // If the closed connection is noticed only by this call, the outcome is unknown.
    let error = impatient(&both).propose(8).await.unwrap_err();
    assert_contains(error, &["wrong cluster", &theirs.addr]);
    assert_eq!(theirs.list().await, [0; 0]);
}

#[real(sockets)]
async fn a_command_waits_for_its_version_whatever_the_client_claims() {
    let node = Node::alone(volatile(), trusting()).await;
    let (client, mut raw) = (client_of(&node.addr), limits::connect(&node.addr).await);
    assert_eq!(client.propose(7).await.unwrap(), 1);
    let understated = limits::append(NEW);
    let ahead = wire::ProposeRequest { required_version: 2, ..limits::append(8) };
    for mut request in [understated, ahead] {
        // A starved node may reach the deadline before it has looked at the version.
        request.timeout_ms = 20;
        let status = loop {
            let status = raw.propose(request.clone()).await.unwrap_err();
            request.timeout_ms *= 2;
            if status.message().contains("needs version") || request.timeout_ms > 60_000 {
                break status;
            }
        };
        assert_eq!(status.code(), tonic::Code::Unavailable);
        assert_contains(status.message(), &["needs version 2 of the program"]);
    }
    assert_eq!(node.list().await, [7]);
}
