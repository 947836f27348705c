//! An old node applies exactly the values that survive their way through its types, wherever they
//! come from and whatever holds its state. A caller learns of a field that is never written (R77).
//!
//! The unit tests of the codec judge all pairs of types.

#[path = "../../src/state/typed/fields/tests/pairs.rs"]
#[allow(dead_code, reason = "only the usual pairs are used here")]
mod pairs;

use std::fmt::Debug;
use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;

use raftline::groups::Kind;
use raftline::testing::cluster::addr;
use raftline::testing::rng::Rng;
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Codec, Handle, Machine, MessagePack, Replicated};
use raftline::{
    Cause, Client, Config, Context, Error, Groups, Mailbox, Queries, Raft, Result, ServeOptions,
    StateMachine, redb, sqlite,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::support::{
    ANY_PORT, Calls as _, DEADLINE, Running, Spawn as _, addrs, assert_fails, crash_all, harness,
    in_memory, logger, on_disk, pause, steady,
};
use pairs::{USUAL, new, old};

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Call<T> {
    Usual(T),
    /// Its type is also the response of an API.
    User {
        #[serde(skip_serializing)]
        hash: Option<u64>,
    },
}

/// What a client in another language can send for a `Call`.
#[derive(Serialize, Deserialize)]
enum Plain {
    User { hash: u64 },
}

/// Takes the calls `C`, as any kind of state.
#[derive(Serialize, Deserialize)]
struct Program<C>(#[serde(skip)] PhantomData<C>);

type Old = Program<Call<old::Usual>>;
type New = Program<Call<new::Usual>>;

const OLD: Old = Program(PhantomData);
const NEW: New = Program(PhantomData);

trait Value: Serialize + DeserializeOwned + Send + Sync + 'static {}
impl<C: Serialize + DeserializeOwned + Send + Sync + 'static> Value for C {}

impl<C: Value> StateMachine for Program<C> {
    type Command = C;
    type Reply = ();

    fn apply(&mut self, _: C, _: &Context) {}
}

impl<C: Value> Queries for Program<C> {
    type Query = C;
    type Answer = ();

    fn query(&self, _: C) {}
}

impl<C: Value> sqlite::StateMachine for Program<C> {
    type Command = C;
    type Reply = ();
    const MIGRATIONS: &[(u32, &str)] = &[(1, "CREATE TABLE unused(id INTEGER)")];

    fn apply(&self, _: &sqlite::Transaction, _: C, _: &Context) -> Result<()> {
        Ok(())
    }
}

impl<C: Value> redb::StateMachine for Program<C> {
    type Command = C;
    type Reply = ();
    const TABLES: &[&dyn redb::AnyTable] = &[];

    fn apply(&self, _: &redb::Transaction, _: C, _: &Context) -> Result<()> {
        Ok(())
    }
}

type Calls = Vec<Call<new::Usual>>;

/// The values that survive, and one that does not for each pair.
fn values() -> (Calls, Calls) {
    let values = pairs::values::<new::Usual>(USUAL, 12, harness::seed());
    let (whole, mut lossy): (Vec<_>, Vec<_>) =
        values.into_iter().partition(|(_, value)| pairs::survives::<old::Usual, _>(value));
    lossy.sort_by_key(|(pair, _)| *pair);
    lossy.dedup_by_key(|(pair, _)| *pair);
    assert!(whole.len() > 20 && lossy.len() > 3);
    let calls = |values: Vec<_>| values.into_iter().map(|(_, value)| Call::Usual(value)).collect();
    (calls(whole), calls(lossy))
}

fn assert_invalid(result: Result<impl Debug>, part: &str) {
    assert!(matches!(&result, Err(Error::Invalid(text)) if text.contains(part)), "{result:?}");
}

const HASH: Call<new::Usual> = Call::User { hash: Some(7) };
const UNWRITTEN: &str = "`User` reads a field that it never writes";
const UNKNOWN: &str = "does not know";

/// Node 1 runs the old program, and node 2 the new one.
fn config(id: u64, dir: &Path) -> Config {
    steady(Config { program_version: id as u32, ..on_disk(dir.join(id.to_string())) })
}

async fn until_held(old: &Mailbox) {
    old.until(|status| status.health().problems.iter().any(|p| p.cause == Cause::Held)).await;
}

/// Proposes all values that survive, and then one that does not. That holds the old node, so each
/// of those needs another cluster.
async fn roll_out<M: Replicated<Command = Call<new::Usual>, Reply = ()>>(
    clusters: usize,
    start: impl Fn(&MemoryNetwork, &Path) -> ([Running; 2], Handle<M>),
) {
    let (mut whole, lossy) = values();
    for lossy in lossy.into_iter().rev().take(clusters) {
        let dir = tempfile::tempdir().unwrap();
        let (nodes, new) = start(&MemoryNetwork::new(1), dir.path());
        nodes[1].voters(2).await;

        assert_invalid(new.propose(HASH).await, UNWRITTEN);
        assert_invalid(new.propose_once("key", HASH).await, UNWRITTEN);
        assert_invalid(new.propose_many([HASH]).await.remove(0), UNWRITTEN);
        for reply in new.propose_many(std::mem::take(&mut whole)).await {
            reply.unwrap();
        }
        nodes[0].read_index().await.unwrap();

        // If the old node leads, its hold may take the reply away.
        let proposed = tokio::spawn(async move { new.propose(lossy).await });
        until_held(&nodes[0]).await;
        proposed.abort();
        crash_all(nodes).await;
    }
}

#[simulated]
async fn r77_a_rollout_holds_an_old_node_only_at_a_value_that_it_would_lose() {
    roll_out(usize::MAX, |network, dir| {
        let machine = Machine::<New>::new(NEW);
        let old = in_memory(network, 1, Machine::<Old>::new(OLD), config(1, dir));
        let new = in_memory(network, 2, machine.clone(), config(2, dir));
        let handle = machine.handle(new.mailbox());
        ([old.spawn_start(1, &addrs(2)), new.spawn_start(2, &addrs(2))], handle)
    })
    .await;
}

macro_rules! databases {
    ($($test:ident $module:ident)*) => {$(
        #[simulated(multi_thread)]
        async fn $test() {
            roll_out(2, |network, dir| {
                let store = $module::open(dir.join("new"), NEW).unwrap();
                let reader = store.reader();
                let old = in_memory(network, 1, $module::open(dir.join("old"), OLD).unwrap(), config(1, dir));
                let new = in_memory(network, 2, store, config(2, dir));
                let handle = reader.handle(new.mailbox());
                ([old.spawn_start(1, &addrs(2)), new.spawn_start(2, &addrs(2))], handle)
            })
            .await;
        }
    )*};
}

databases! {
    r77_a_rollout_holds_sqlite_only_at_a_value_that_it_would_lose sqlite
    r77_a_rollout_holds_redb_only_at_a_value_that_it_would_lose redb
}

#[simulated]
async fn r77_a_rollout_holds_only_the_groups_that_would_lose_a_value() {
    let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
    let node = |id| {
        let transport = Arc::new(network.endpoint(addr(id)));
        Groups::with_transport(transport, addr(id), logger(), config(id, dir.path())).unwrap()
    };
    let (mut first, mut second) = (node(1).replicas(2), node(2).replicas(2));
    let old: Kind<Old> = first.typed("kind", |_| OLD);
    let new: Kind<New> = second.typed("kind", |_| NEW);
    let root = second.mailbox();
    let nodes = [tokio::spawn(first.start(1, addrs(2))), tokio::spawn(second.start(2, addrs(2)))];
    root.voters(2).await;

    let replica = async |name: &str| loop {
        if let Ok(mailbox) = old.open(name).await.unwrap().mailbox() {
            return mailbox;
        }
        pause().await;
    };

    let (whole, lossy) = values();
    let group = new.open("whole").await.unwrap();
    assert_invalid(group.propose(HASH).await, UNWRITTEN);
    for value in whole {
        group.propose(value).await.unwrap();
    }
    for (name, value) in lossy.into_iter().enumerate() {
        let group = new.open(&name.to_string()).await.unwrap();
        let replica = replica(&name.to_string()).await;
        replica.read_index().await.unwrap();
        let proposed = tokio::spawn(async move { group.propose(value).await });
        until_held(&replica).await;
        proposed.abort();
    }
    replica("whole").await.read_index().await.unwrap();
    nodes.iter().for_each(tokio::task::JoinHandle::abort);
}

#[real(sockets, multi_thread)]
async fn r77_an_old_node_refuses_a_client_only_a_value_that_it_would_lose() {
    let dir = tempfile::tempdir().unwrap();
    let (raft, old) = Raft::typed(ANY_PORT, OLD, logger(), on_disk(&dir)).unwrap();
    let options = ServeOptions::default().authorize_queries(|_, _: &mut Call<old::Usual>| Ok(()));
    let addr = old.serve_clients(ANY_PORT, options).unwrap().to_string();
    let node = raft.spawn_lead(1);
    let client = Client::<New>::new([&addr], None).unwrap().with_timeout(DEADLINE);

    let (whole, lossy) = values();
    for value in whole {
        client.propose(value.clone()).await.unwrap();
        client.query(value).await.unwrap();
    }
    for value in lossy {
        assert_invalid(client.propose(value.clone()).await, UNKNOWN);
        assert_invalid(client.query(value).await, UNKNOWN);
    }
    assert_invalid(client.propose(HASH).await, UNWRITTEN);
    assert_invalid(client.query(HASH).await, UNWRITTEN);

    // The node encodes these calls itself: after a callback, for the log, and to compare a retry.
    let plain = Client::<Program<Plain>>::new([&addr], None).unwrap().with_timeout(DEADLINE);
    plain.query(Plain::User { hash: 7 }).await.unwrap();
    plain.propose_once("key", Plain::User { hash: 7 }).await.unwrap();
    let other = Call::Usual(pairs::values(USUAL, 1, 0).remove(0).1);
    assert_fails(old.propose_once("key", other).await, "another command");
    node.stop().await;
}

#[simulated]
async fn r77_only_an_entry_of_protocol_9_is_held_for_a_field_under_an_alias() {
    let is_lossy = |value: &_| !pairs::survives::<old::Usual, new::Usual>(value);
    let mut values = pairs::values(USUAL, 24, 0).into_iter();
    let (_, value) = values.find(|(pair, it)| *pair == "UnderAlias" && is_lossy(it)).unwrap();
    let bytes = MessagePack::encode(&Call::Usual(value)).unwrap();
    for (protocol, is_applied) in [(8, true), (9, false)] {
        let (dir, network) = (tempfile::tempdir().unwrap(), MemoryNetwork::new(1));
        let config = Config { max_protocol: Some(protocol), ..on_disk(&dir) };
        let node = in_memory(&network, 1, Machine::<New>::new(NEW), config.clone()).spawn_lead(1);
        node.until(|status| status.protocol == protocol && status.has_leader()).await;
        node.put(bytes.clone()).await;
        node.stop().await;

        let config = Config { max_protocol: None, ..config };
        let node =
            in_memory(&MemoryNetwork::new(1), 1, Machine::<Old>::new(OLD), config).spawn_lead(1);
        if is_applied {
            node.read_index().await.unwrap();
        } else {
            until_held(&node).await;
        }
        node.stop().await;
    }
}
