//! What a replica that differs may still answer, and what becomes of its state (R49).

mod bytes;
mod partial;
mod replays;
mod stored;

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::{FutureExt, StreamExt};
use raftline::transport::memory::MemoryNetwork;
use raftline::typed::{Handle, Machine};
use raftline::{
    ChangesError, Checks, Client, Config, Context, Error, Level, Mailbox, Queries, StateMachine,
};
use serde::{Deserialize, Serialize};

use crate::support::{
    ANY_PORT, Calls, DEADLINE, Spawn, addrs, assert_err, in_memory, steady, trusting, volatile,
    within_limit,
};

/// Counts its commands. A test changes one replica through `peek`.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Tally {
    count: AtomicU64,
    /// Added to the next reply. It is no part of the state.
    #[serde(skip)]
    error: AtomicU64,
}

impl StateMachine for Tally {
    type Command = ();
    type Reply = u64;

    fn apply(&mut self, (): (), _: &Context) -> u64 {
        self.count.fetch_add(1, Relaxed) + 1 + self.error.swap(0, Relaxed)
    }
}

impl Queries for Tally {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.count.load(Relaxed)
    }
}

/// Three nodes that have applied one command, with node 1 as leader.
async fn tallies(checks: Checks) -> [Handle<Tally>; 3] {
    let network = MemoryNetwork::new(1);
    let config = Config { own_thread: false, ..steady(volatile()) };
    let nodes = [1, 2, 3].map(|id| {
        let machine = Machine::new(Tally::default());
        let node = in_memory(&network, id, machine.clone(), config.clone()).with_checks(checks);
        node.mailbox().keep_changes();
        machine.handle(node.spawn_start(id, &addrs(3)).mailbox)
    });
    for node in &nodes {
        node.mailbox().voters(3).await;
        until_level(node.mailbox(), Level::Healthy).await;
    }
    nodes[0].mailbox().transfer_leadership(1).await.unwrap();
    nodes[0].propose(()).await.unwrap();
    for node in &nodes {
        assert_eq!(node.query(()).await.unwrap(), 1);
    }
    nodes
}

async fn until_level(node: &Mailbox, level: Level) {
    node.until(|status| status.health().level == level).await;
}

/// Compares the states until this node knows that it differs. On a busy machine, a member can miss
/// a comparison.
pub(crate) async fn until_outvoted(node: &Mailbox) {
    within_limit(async { while !node.compare().await.unwrap().left_out.is_empty() {} }).await;
    node.until(|status| node.difference().is_some_and(|d| d.is_in_minority(status.id))).await;
}

#[simulated]
async fn r49_an_isolated_replica_gives_no_reply_peek_or_change() {
    let [leader, _, wrong] = tallies(Checks::default().isolate_minority(true)).await;
    wrong.peek(|tally| tally.count.store(100, Relaxed)).unwrap();
    until_outvoted(wrong.mailbox()).await;
    let mut changes = wrong.changes(leader.mailbox().read_index().await.unwrap());
    for count in 2..20 {
        match wrong.propose(()).await {
            Ok(reply) => assert_eq!(reply, count),
            Err(error) => assert!(matches!(error, Error::ReplyLost { .. }), "{error}"),
        }
    }
    let last = leader.mailbox().read_index().await.unwrap();
    wrong.mailbox().until(|status| status.applied >= last).await;
    assert_err!(wrong.peek(|_| ()), Error::NotReady { .. });
    assert!(changes.next().now_or_never().is_none());

    leader.mailbox().resync(3).await.unwrap();
    assert!(within_limit(changes.next()).await.unwrap().is_err());
    until_level(wrong.mailbox(), Level::Healthy).await;
    assert_eq!(wrong.peek(|tally| tally.query(())).unwrap(), 19);
}

#[simulated(only)]
async fn r49_an_isolation_ends_by_itself_if_only_the_replies_have_differed() {
    let checks = Checks::default().isolate_minority(true).compare_every(None);
    let [leader, _, odd] = tallies(checks).await;
    odd.peek(|tally| tally.error.store(100, Relaxed)).unwrap();
    leader.propose(()).await.unwrap();
    let node = odd.mailbox().with_timeout(Duration::from_secs(10));
    until_level(&node, Level::Unavailable).await;
    assert!(node.difference().unwrap().in_replies);
    until_level(&node, Level::Healthy).await;
    assert_eq!((node.difference(), odd.query(()).await.unwrap()), (None, 2));
}

#[real(sockets)]
async fn r49_a_client_leaves_a_node_that_differs_and_its_watcher_gets_a_gap() {
    let nodes = tallies(Checks::default()).await;
    let served = nodes.each_ref().map(|n| n.serve_clients(ANY_PORT, trusting()).unwrap());
    let [leader, _, wrong] = &nodes;
    let client = || Client::<Tally>::new([served[2].to_string()], None).unwrap();
    let caller = client().with_timeout(DEADLINE);
    within_limit(async { while caller.members().await.unwrap().len() < 3 {} }).await;
    let mut changes = client().changes(0);
    assert_eq!(within_limit(changes.next()).await.unwrap().unwrap().reply, Ok(1));

    wrong.peek(|tally| tally.count.store(100, Relaxed)).unwrap();
    until_outvoted(wrong.mailbox()).await;
    wrong.mailbox().reports("isolated").await;
    assert_err!(wrong.query(()).await, Error::NotReady { .. });
    assert_eq!(caller.query(()).await.unwrap(), 1);
    assert_eq!(client().with_timeout(DEADLINE).query(()).await.unwrap(), 1);
    leader.propose(()).await.unwrap();
    assert_err!(within_limit(changes.next()).await.unwrap().map(drop), ChangesError::Missed(_));
}
