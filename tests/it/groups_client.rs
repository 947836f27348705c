//! Clients of nodes with many groups, on loopback. The members use a network in memory.

mod keys;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use raftline::groups::{Kind, Raw, Replica, StoreFactory};
use raftline::testing::advance_wall_clock;
use raftline::testing::cluster::addr;
use raftline::transport::memory::MemoryNetwork;
use raftline::{
    Client, ClientKind, Config, Context, Error, Groups, Outcome, Queries, Raft, Result,
    ServeOptions, StateMachine, Store, async_trait,
};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::sync::Semaphore;

use crate::client::limits::{append, connect, kind};
use crate::client::proxy::{Mode, Proxy};
use crate::client::wire::{self, failure};
use crate::support::*;

/// A list of numbers. A command appends one, and the reply is the new length.
#[derive(Debug, Default, Serialize, Deserialize)]
struct List(Vec<u64>);

/// A command that needs version 2 of the program.
const NEW: u64 = u64::MAX;

impl StateMachine for List {
    type Command = u64;
    type Reply = usize;

    fn apply(&mut self, number: u64, _: &Context) -> usize {
        self.0.push(number);
        self.0.len()
    }

    fn needs(number: &u64) -> u32 {
        if *number == NEW { 2 } else { 0 }
    }
}

impl Queries for List {
    type Query = ();
    type Answer = Vec<u64>;

    fn query(&self, (): ()) -> Vec<u64> {
        self.0.clone()
    }
}

/// Gives each replica a clone of this Store.
pub(crate) struct Clones<S>(pub(crate) S);

#[async_trait]
impl<S: Store + Clone> StoreFactory for Clones<S> {
    type Store = S;

    async fn open(&self, _: &Replica) -> Result<S> {
        Ok(self.0.clone())
    }
}

struct Node {
    running: Running,
    lists: Kind<List>,
    secrets: Kind<List>,
    /// Its address for clients.
    addr: String,
    /// Ends the command `hang` of the kind "faulty".
    gate: Arc<Semaphore>,
    _dir: TempDir,
}

struct Setup {
    nodes: u64,
    replicas: usize,
    config: Config,
    options: ServeOptions,
}

impl Setup {
    fn of(nodes: u64, replicas: usize) -> Self {
        Self { nodes, replicas, config: config(), options: trusting() }
    }

    /// Clients reach the nodes only through this proxy.
    fn behind(mut self, proxy: &Proxy) -> Self {
        self.options.advertise_addr = Some(proxy.addr.clone());
        self
    }

    /// The event loops run on the thread of the test, so that it can advance their clocks.
    fn on_this_thread(mut self) -> Self {
        self.config.own_thread = false;
        self
    }

    async fn start(self) -> Vec<Node> {
        let network = MemoryNetwork::new(1);
        let nodes: Vec<Node> = (1..=self.nodes).map(|id| self.node(&network, id)).collect();
        one_cluster(nodes.iter().map(|node| &node.running), nodes.len()).await;
        nodes
    }

    fn node(&self, network: &MemoryNetwork, id: u64) -> Node {
        let (dir, gate) = (tempfile::tempdir().unwrap(), Arc::new(Semaphore::new(0)));
        let config = Config { data_dir: Some(dir.path().into()), ..self.config.clone() };
        let transport = Arc::new(network.endpoint(addr(id)));
        let node = Groups::with_transport(transport, addr(id), logger(), config).unwrap();
        let mut node = node.replicas(self.replicas);
        let [lists, secrets] = ["list", "secret"].map(|k| node.typed(k, |_| List::default()));
        node.stores("journal", Clones(Journal::default()));
        node.stores("faulty", Clones(Faulty(gate.clone())));
        assert_fails(node.serve_clients(ANY_PORT, ["lsit"], <_>::default()), "is not registered");
        let kinds = ["list", "journal", "faulty"];
        let served = node.serve_clients(ANY_PORT, kinds, self.options.clone()).unwrap();
        let (mailbox, task) = (node.mailbox(), tokio::spawn(node.start(id, addrs(self.nodes))));
        let running = Running { id, addr: addr(id), mailbox, task };
        Node { running, lists, secrets, addr: served.to_string(), gate, _dir: dir }
    }
}

fn client_of(addr: &str) -> Client<Groups> {
    Client::new([addr], None).unwrap().with_timeout(Duration::from_secs(60))
}

fn named(kind: &str, name: &str, id: u64) -> wire::Group {
    wire::Group { kind: kind.into(), name: name.into(), id, lookup: None }
}

fn lists_at(addr: &str) -> ClientKind<List> {
    client_of(addr).kind("list")
}

/// Of two nodes, the one that has the only replica of this list, and the other one.
async fn with_and_without<'a>(nodes: &'a [Node], name: &str) -> [&'a Node; 2] {
    let has_it = nodes[0].lists.open(name).await.unwrap().mailbox().is_ok();
    if has_it { [&nodes[0], &nodes[1]] } else { [&nodes[1], &nodes[0]] }
}

async fn until_list(node: &Node, name: &str, wanted: &[u64]) {
    let list = node.lists.open(name).await.unwrap();
    within_limit(async { while list.query(()).await.unwrap() != wanted {} }).await;
}

#[real(sockets)]
async fn a_client_calls_groups_with_and_without_a_replica_over_one_connection() {
    let mut setup = Setup::of(3, 1);
    setup.options.max_connections = 1;
    let nodes = setup.start().await;
    let client = client_of(&nodes[0].addr);
    let (lists, journals) = (client.kind::<List>("list"), client.kind::<Raw>("journal"));
    let names: Vec<String> = (0..sized(4, 9)).map(|n| n.to_string()).collect();
    for (number, name) in (0..).zip(&names) {
        assert!(lists.get(name).await.unwrap().is_none());
        let list = lists.open(name).await.unwrap();
        assert_eq!(list.propose(number).await.unwrap(), 1);
        for _ in 0..2 {
            assert_eq!(list.propose_once("the same in each group", 70).await.unwrap(), 2);
        }
        let found = lists.get(name).await.unwrap().unwrap();
        assert_eq!((found.name(), found.id()), (&name[..], list.id()));
        assert_eq!(found.query(()).await.unwrap(), [number, 70]);
    }
    for name in &names {
        let journal = journals.open(name).await.unwrap();
        assert_err!(journal.propose("invalid").await, Error::Invalid(_));
        assert_err!(journal.propose("reject").await, Error::Rejected(_));
        assert_err!(journal.query("no number").await, Error::Rejected(_));
        journal.propose(&name[..]).await.unwrap();
        assert_eq!(journal.query("0").await.unwrap(), name.as_bytes());
    }
    assert_eq!(lists.list().await.unwrap(), names);
    let groups = join_all(names.iter().map(|name| nodes[0].lists.open(name))).await;
    let local = groups.iter().flatten().filter(|group| group.mailbox().is_ok()).count();
    assert!((1..names.len()).contains(&local), "both ways are covered: {local}");
}

#[real(sockets)]
async fn a_client_finds_the_shards_that_the_nodes_find() {
    let nodes = Setup::of(1, 1).start().await;
    let lists = lists_at(&nodes[0].addr);
    assert_fails(lists.shards(4).shard(0).await, "call Kind::shards(4)");
    let inside = Vec::from_iter(nodes.iter().map(|node| node.lists.shards(4))).remove(0);
    let outside = lists.shards(4);
    for key in 0..20_u64 {
        outside.of(key.to_be_bytes()).await.unwrap().propose(key).await.unwrap();
        let shard = inside.of(key.to_be_bytes()).await.unwrap();
        assert_eq!(shard.query(()).await.unwrap().last(), Some(&key));
    }
    assert_fails(outside.shard(4).await, "no shard 4");
    assert_fails(lists.shards(0).of("a").await, "correct the number of shards");
    assert_err!(lists.shards(5).shard(0).await, Error::Invalid(_));
    assert_fails(lists.delete("#0-of-4").await, "a shard, which cannot be deleted");
    assert_err!(lists.open("").await, Error::Invalid(_));
}

#[real(sockets)]
async fn r39_neither_a_handle_nor_a_repeated_deletion_reaches_a_later_group() {
    let nodes = Setup::of(1, 1).start().await;
    let lists = lists_at(&nodes[0].addr);
    let old = lists.open("a").await.unwrap();
    let unused = lists.open("a").await.unwrap();
    let cursor = old.cursor(old.propose_indexed(1).await.unwrap().1);
    lists.delete("a").await.unwrap();
    assert_err!(lists.delete("a").await, Error::NoSuchGroup { .. });
    let new = lists.open("a").await.unwrap();
    assert_err!(unused.propose(2).await, Error::NoSuchGroup { .. });
    assert_err!(old.propose(2).await, Error::NoSuchGroup { .. });
    assert_fails(old.query(()).await, "there is no group \"list/a\"");
    let group = Some(named("list", "a", old.id()));
    let repeated = wire::GroupRequest { group, ..Default::default() };
    connect(&nodes[0].addr).await.delete_group(repeated).await.unwrap();
    assert_eq!(new.propose(3).await.unwrap(), 1);
    while new.propose_indexed(4).await.unwrap().1 <= cursor.index() {}
    let next = within_limit(new.changes(cursor).next()).await;
    assert!(matches!(next, Some(Err(raftline::ChangesError::Missed(_)))));
}

#[real(sockets)]
async fn r39_a_kind_that_is_not_served_is_out_of_reach() {
    let nodes = Setup::of(1, 1).start().await;
    let secret = nodes[0].secrets.open("a").await.unwrap();
    let secrets = client_of(&nodes[0].addr).kind::<List>("secret");
    assert_fails(secrets.open("a").await, "does not serve \"secret\"");
    assert_err!(secrets.get("a").await, Error::Invalid(_));
    assert_err!(secrets.list().await, Error::Invalid(_));
    assert_err!(secrets.delete("a").await, Error::Invalid(_));

    nodes[0].lists.open("a").await.unwrap();
    let mut raw = connect(&nodes[0].addr).await;
    for (name, refusal) in
        [("secret", failure::Kind::Invalid), ("list", failure::Kind::NoSuchGroup)]
    {
        let group = Some(named(name, "a", secret.id()));
        let command = wire::ProposeRequest { group: group.clone(), ..append(1) };
        assert_eq!(kind(&raw.propose(command).await.unwrap_err()), refusal);
        let query = wire::QueryRequest { group: group.clone(), ..Default::default() };
        assert_eq!(kind(&raw.query(query).await.unwrap_err()), refusal);
        drop(raw.delete_group(wire::GroupRequest { group, ..Default::default() }).await);
    }
    assert_eq!(secret.query(()).await.unwrap(), [0; 0]);
}

#[real(sockets)]
async fn a_client_of_the_other_sort_of_cluster_is_refused_at_once() {
    let nodes = Setup::of(1, 1).start().await;
    let of_one = Client::<List>::new([&nodes[0].addr], None).unwrap();
    assert_fails(of_one.propose(1).await, "runs many groups");
    assert_fails(of_one.query(()).await, "runs many groups");
    let watch = connect(&nodes[0].addr).await.watch(wire::WatchRequest::default()).await;
    assert_contains(watch.unwrap_err().message(), &["runs many groups"]);

    let (raft, handle) = Raft::typed(ANY_PORT, List::default(), logger(), volatile()).unwrap();
    let served = handle.serve_clients(ANY_PORT, ServeOptions::default()).unwrap();
    let _running = raft.spawn_lead(1);
    assert_fails(lists_at(&served.to_string()).open("a").await, "runs one group");
}

#[real(sockets)]
async fn r39_the_log_of_a_group_gets_no_command_that_its_members_cannot_read() {
    let nodes = Setup::of(2, 1).start().await;
    for node in with_and_without(&nodes, "a").await {
        let list = lists_at(&node.addr).open("a").await.unwrap();
        let group = Some(named("list", "a", list.id()));
        let of = |request| wire::ProposeRequest { group: group.clone(), ..request };
        let mut raw = connect(&node.addr).await;
        let garbage = of(wire::ProposeRequest { command: vec![0xc1].into(), ..append(1) });
        assert_eq!(kind(&raw.propose(garbage).await.unwrap_err()), failure::Kind::Invalid);
        let ahead = of(wire::ProposeRequest { required_version: 2, ..append(1) });
        assert_eq!(kind(&raw.propose(ahead).await.unwrap_err()), failure::Kind::NotReady);
        raw.propose(of(wire::ProposeRequest { timeout_ms: 200, ..append(NEW) })).await.unwrap_err();
        assert_eq!(list.query(()).await.unwrap(), [0; 0]);
    }
}

#[real(sockets, multi_thread)]
async fn r39_each_command_is_applied_once_while_the_node_of_the_client_fails() {
    let mut nodes = Setup::of(4, 3).start().await;
    let client = Client::<Groups>::new(nodes.iter().map(|node| &node.addr), None).unwrap();
    let lists = client.with_timeout(Duration::from_secs(60)).kind::<List>("list");
    let (first, lists) = (nodes.remove(0), &lists);
    let fill = |n: u64| async move {
        let list = lists.open(&n.to_string()).await.unwrap();
        for number in 0..20 {
            assert_eq!(list.propose(number).await.unwrap() as u64, number + 1);
        }
        assert_eq!(list.query(()).await.unwrap(), Vec::from_iter(0..20));
    };
    let crash = async {
        let watched = nodes[0].lists.open("0").await.unwrap();
        within_limit(async { while watched.query(()).await.unwrap().len() < 5 {} }).await;
        first.running.crash().await;
    };
    tokio::join!(join_all((0..sized(3, 8)).map(fill)), crash);
}

#[real(sockets)]
async fn r39_a_lost_reply_is_recovered_unless_the_group_is_gone() {
    let proxy = Proxy::new().await;
    let nodes = Setup::of(2, 1).behind(&proxy).start().await;
    let [_, node] = with_and_without(&nodes, "a").await;
    proxy.lead_to(&node.addr);
    let client = client_of(&proxy.addr).with_timeout(Duration::MAX);
    let list = client.kind::<List>("list").open("a").await.unwrap();
    let (local, mut applied) = (node.lists.open("a").await.unwrap(), Vec::new());
    for (number, deletes) in [(7, false), (8, true)] {
        applied.push(number);
        let call = loop {
            proxy.set(Mode::Passes);
            list.query(()).await.unwrap();
            proxy.set(Mode::LosesResponses);
            let list = list.clone();
            let call = tokio::spawn(async move { list.propose_once([number as u8], number).await });
            // On a busy machine, the call may ask for an index first, and never get it.
            let arrived = until_list(node, "a", &applied);
            match tokio::time::timeout(Duration::from_secs(5), arrived).await {
                Ok(()) => break call,
                Err(_) => call.abort(),
            }
        };
        proxy.set(Mode::Refuses);
        list.with_timeout(Duration::from_millis(500)).query(()).await.unwrap_err();
        assert_eq!(local.query(()).await.unwrap(), applied);
        if deletes {
            node.lists.delete("a").await.unwrap();
        }
        proxy.set(Mode::Passes);
        let result = within_limit(call).await.unwrap().map_err(|error| error.outcome());
        assert_eq!(result, if deletes { Err(Outcome::Unknown) } else { Ok(1) });
    }
}

#[real(sockets)]
async fn r39_a_group_refuses_an_attempt_whose_key_it_may_have_forgotten() {
    let nodes = Setup::of(2, 1).on_this_thread().start().await;
    let [with, without] = with_and_without(&nodes, "a").await;
    let local = with.lists.open("a").await.unwrap();
    let (mailbox, id) = (local.mailbox().unwrap(), local.id());
    let group = Some(named("list", "a", id));
    let request =
        wire::ProposeRequest { since: mailbox.read_index().await.unwrap(), group, ..append(7) };
    connect(&without.addr).await.propose(request.clone()).await.unwrap();
    advance_wall_clock(Duration::from_secs(25 * 3600));
    for node in [without, with] {
        let mut raw = connect(&node.addr).await;
        let refusal = within_limit(async {
            loop {
                if let Err(status) = raw.propose(request.clone()).await {
                    break kind(&status);
                }
            }
        });
        assert_eq!(refusal.await, failure::Kind::KeyExpired);
    }
    // The first attempt of a new handle is not refused. If it were lost, no retry would be either.
    for node in [without, with] {
        let before = mailbox.read_index().await.unwrap();
        lists_at(&node.addr).open("a").await.unwrap().propose(8).await.unwrap();
        assert_eq!(mailbox.read_index().await.unwrap(), before + 1);
    }
    assert_eq!(local.query(()).await.unwrap(), [7, 8, 8]);
}

#[real(sockets)]
async fn r39_a_hanging_group_leaves_half_of_the_calls_to_the_others() {
    let mut setup = Setup::of(1, 1);
    setup.options.max_calls = 16;
    let nodes = setup.start().await;
    let mut raw = connect(&nodes[0].addr).await;
    let find = Some(wire::find_group_request::Find::Open("a".into()));
    let open = wire::FindGroupRequest { kind: "faulty".into(), find, ..Default::default() };
    let group = Some(raw.find_group(open).await.unwrap().into_inner());
    let hang =
        |key| wire::ProposeRequest { command: "hang".into(), group: group.clone(), ..append(key) };
    // A command of unknown outcome keeps its place after its timeout.
    let mut held = 0;
    for key in 0..32 {
        let status = raw.propose(wire::ProposeRequest { timeout_ms: 50, ..hang(key) }).await;
        held += usize::from(kind(&status.unwrap_err()) == failure::Kind::Unknown);
    }
    assert!((1..=8).contains(&held), "{held}");
    assert_eq!(lists_at(&nodes[0].addr).open("b").await.unwrap().propose(1).await.unwrap(), 1);
    nodes[0].gate.add_permits(1);
}

#[real(sockets)]
async fn the_program_keeps_a_client_from_the_groups_of_others() {
    let mut setup = Setup::of(1, 1);
    setup.options = setup.options.authorize(|call| async move {
        let is_allowed = call.kind.is_none() || call.group.as_deref() == Some("own");
        let text = format!("{:?} {}", call.operation, call.group.unwrap_or_default());
        if is_allowed { Ok(()) } else { Err(text) }
    });
    let nodes = setup.start().await;
    let (lists, mut raw) = (lists_at(&nodes[0].addr), connect(&nodes[0].addr).await);
    let other = nodes[0].lists.open("other").await.unwrap();
    assert_eq!(lists.open("own").await.unwrap().propose(1).await.unwrap(), 1);
    assert_fails(lists.open("new").await, "permission denied: OpenGroup new");
    assert_fails(lists.list().await, "permission denied: ListGroups");
    assert_fails(lists.delete("other").await, "permission denied: FindGroup other");
    // The id of another group gives no access under a permitted name.
    for (name, code) in [("other", tonic::Code::PermissionDenied), ("own", tonic::Code::NotFound)] {
        let group = || Some(named("list", name, other.id()));
        let request = wire::GroupRequest { group: group(), ..Default::default() };
        let after = Some(wire::watch_request::After::Index(0));
        for refusal in [
            raw.propose(wire::ProposeRequest { group: group(), ..append(1) }).await.err(),
            raw.query(wire::QueryRequest { group: group(), ..Default::default() }).await.err(),
            raw.watch(wire::WatchRequest { group: group(), after, ..Default::default() })
                .await
                .err(),
            raw.read_index(request.clone()).await.err(),
        ] {
            assert_eq!(refusal.unwrap().code(), code);
        }
        assert_eq!(raw.delete_group(request).await.is_err(), name == "other");
    }
    assert_eq!(nodes[0].lists.list().await.unwrap(), ["other", "own"]);
}

#[real(sockets)]
async fn r50_only_the_node_of_a_recent_lookup_repeats_it() {
    let nodes = Setup::of(1, 1).start().await;
    nodes[0].lists.open("a").await.unwrap();
    let mut raw = connect(&nodes[0].addr).await;
    let mut open = wire::FindGroupRequest { kind: "list".into(), ..Default::default() };
    open.find = Some(wire::find_group_request::Find::Open("a".to_owned()));
    open.unconfirmed = true;
    let group = raw.find_group(open.clone()).await.unwrap().into_inner();
    for (lookup, age_ms, refusal) in [
        (group.lookup, 0, None),
        (group.lookup, u64::MAX, Some(failure::Kind::NoSuchGroup)),
        (Some(wire::Lookup::default()), 0, Some(failure::Kind::NotReady)),
    ] {
        open.gone = Some(wire::Gone { id: group.id, lookup, age_ms });
        assert_eq!(raw.find_group(open.clone()).await.err().as_ref().map(kind), refusal);
    }
}

#[real(sockets)]
async fn r66_without_a_callback_clients_only_open_and_call_groups_on_loopback() {
    let setup = Setup { options: ServeOptions::default(), ..Setup::of(1, 1) };
    let nodes = setup.start().await;
    let lists = lists_at(&nodes[0].addr);
    let list = lists.open("a").await.unwrap();
    assert_eq!((list.propose(1).await.unwrap(), list.query(()).await.unwrap()), (1, vec![1]));
    assert_err!(lists.list().await, Error::PermissionDenied(_));
    assert_err!(lists.delete("a").await, Error::PermissionDenied(_));
    assert_fails(list.changes(0).next().await.unwrap(), "authorize or filter_changes");
    assert!(nodes[0].lists.get("a").await.unwrap().is_some());

    let (_raft, handle) = Raft::typed(ANY_PORT, List::default(), logger(), volatile()).unwrap();
    let filtered =
        ServeOptions::default().filter_changes(|_, _: &raftline::typed::Change<List>| true);
    for options in [ServeOptions::default(), filtered] {
        assert_fails(handle.serve_clients("0.0.0.0:0", options), "Set ServeOptions::authorize");
    }
    handle.serve_clients("localhost:0", ServeOptions::default()).unwrap();
}

#[real(sockets)]
async fn r66_each_kind_has_the_callbacks_for_its_types() {
    let mut setup = Setup::of(1, 1);
    setup.options = ServeOptions::default()
        .authorize_commands(|_, _: &mut u64| Err("no numbers".to_owned()))
        .authorize_queries(|_, _: &mut ()| Err("no lists".to_owned()))
        .authorize_commands(|call, command: &mut Vec<u8>| {
            command.extend(call.group.as_ref().unwrap().bytes());
            Ok(())
        })
        .authorize_queries(|_, _: &mut Vec<u8>| Ok(()))
        .filter_changes(|_, _: &raftline::typed::Change<List>| true)
        .filter_changes(|_, change: &raftline::Change| change.command.starts_with(b"shown"));
    let nodes = setup.start().await;
    let client = client_of(&nodes[0].addr);
    let list = client.kind::<List>("list").open("a").await.unwrap();
    assert_fails(list.propose(1).await, "permission denied: no numbers");
    assert_fails(list.query(()).await, "permission denied: no lists");
    assert_fails(client.kind::<List>("list").delete("a").await, "with ServeOptions::authorize");

    let journal = client.kind::<Raw>("journal").open("b").await.unwrap();
    journal.propose("first in ").await.unwrap();
    let start = journal.query_with("0", raftline::Consistency::Linearizable).await.unwrap().index;
    for command in ["hidden in ", "shown in "] {
        journal.propose_once(command, command).await.unwrap();
    }
    assert_eq!(journal.query("0").await.unwrap(), b"first in b");
    let change = within_limit(journal.changes(start).next()).await.unwrap().unwrap();
    assert_eq!((change.command, change.key), (b"shown in b".to_vec(), None));
}

#[real(sockets)]
async fn the_watchers_of_a_group_get_its_events_on_any_node_until_it_is_deleted() {
    let mut setup = Setup::of(2, 1);
    setup.options = trusting()
        .map_changes(|call, change: &raftline::typed::Change<List>| {
            Some((call.group.clone()?, change.command.filter(|number| number % 2 == 1)?))
        })
        .map_changes(|_, change: &raftline::Change| Some(change.command.len()));
    let nodes = setup.start().await;
    let mut watchers = Vec::new();
    for name in ["a", "b"] {
        for node in [0, 0, 1, 1] {
            let list = lists_at(&nodes[node].addr).open(name).await.unwrap();
            let (_, start) =
                list.query_with((), raftline::Consistency::Linearizable).await.unwrap();
            watchers.push((name, list.events::<(String, u64)>(start)));
        }
    }

    let lists = lists_at(&nodes[0].addr);
    for odd in [1, 3, 5] {
        for (name, number) in [("a", odd - 1), ("a", odd), ("b", odd)] {
            lists.open(name).await.unwrap().propose(number).await.unwrap();
        }
        for (name, events) in &mut watchers {
            let (event, _) = within_limit(events.next()).await.unwrap().unwrap();
            assert_eq!(event, ((*name).to_owned(), odd));
        }
    }
    lists.delete("a").await.unwrap();
    for (_, events) in &mut watchers[..4] {
        let end = within_limit(events.next()).await.unwrap();
        assert_err!(end, raftline::ChangesError::Failed(Error::NoSuchGroup { .. }));
    }

    let journal = client_of(&nodes[0].addr).kind::<Raw>("journal").open("c").await.unwrap();
    let start = journal.propose_indexed("first").await.unwrap().index;
    journal.propose("second").await.unwrap();
    assert_eq!(within_limit(journal.events::<usize>(start).next()).await.unwrap().unwrap().0, 6);
}

#[real(sockets)]
async fn a_lookup_without_a_quorum_ends_at_its_deadline_with_the_cause() {
    let mut nodes = Setup::of(2, 2).start().await;
    nodes[0].lists.open("a").await.unwrap();
    nodes.remove(1).running.crash().await;
    nodes[0].running.until(|status| !status.has_leader()).await;
    let find = Some(wire::find_group_request::Find::Get("a".to_owned()));
    let request =
        wire::FindGroupRequest { kind: "list".into(), find, timeout_ms: 200, ..<_>::default() };
    let mut raw = connect(&nodes[0].addr).await;
    // On a busy machine, the deadline may pass before the call begins.
    within_limit(async {
        while !raw
            .find_group(request.clone())
            .await
            .unwrap_err()
            .message()
            .contains("may lack a quorum")
        {}
    })
    .await;
}
