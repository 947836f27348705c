//! What the test kit reports: failed nodes, replicas that differ, passing time, and typed queries.

use std::collections::{BTreeMap, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, SystemTime};

use raftline::groups::{Groups, Kind};
use raftline::testing::cluster::Cluster;
use raftline::testing::rng::Rng;
use raftline::testing::{sim, store_suite, wall_clock};
use raftline::typed::Machine;
use raftline::{Config, Context, Error, Handle, Queries, StateMachine};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::support::{assert_contains, assert_err, assert_fails, config, journals};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// Leases that survive an outage, with flaws on demand.
#[derive(Default, Serialize, Deserialize)]
struct Fleet {
    ends: BTreeMap<u64, SystemTime>,
    probe: Option<SystemTime>,
    /// The time that the leases were given back.
    outages: Duration,
    panics_in_wake: bool,
    copied: u64,
    /// Differs between the nodes.
    #[serde(skip)]
    local: u64,
    /// A snapshot loses it.
    #[serde(skip)]
    grants: u64,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Grant(u64, Duration),
    PanicInWake,
    Diverge,
}

impl Fleet {
    fn on(node: u64) -> Self {
        Self { local: node, ..Self::default() }
    }

    fn schedule_probe(&mut self, context: &Context) {
        self.probe = self.ends.values().min().and_then(|end| context.next_probe(*end));
    }
}

impl StateMachine for Fleet {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, command: Command, context: &Context) {
        match command {
            Command::Grant(holder, time) => {
                self.ends.insert(holder, context.time + time);
                self.grants += 1;
            }
            Command::PanicInWake => self.panics_in_wake = true,
            Command::Diverge => self.copied = self.local,
        }
        self.schedule_probe(context);
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.ends.values().copied().chain(self.probe).min()
    }

    fn wake(&mut self, context: &Context) -> Option<()> {
        assert!(!self.panics_in_wake, "no live data node");
        let outage = self.probe.map_or(Duration::ZERO, |probe| context.outage_since(probe));
        self.outages += outage;
        self.ends.values_mut().for_each(|end| *end += outage);
        self.ends.retain(|_, end| *end > context.time);
        self.schedule_probe(context);
        None
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Query {
    Holders,
    Grants,
    Panic,
}

impl Queries for Fleet {
    type Query = Query;
    type Answer = HashMap<u64, Duration>;

    fn query(&self, query: Query) -> Self::Answer {
        match query {
            Query::Holders => self.ends.keys().map(|holder| (*holder, self.outages)).collect(),
            Query::Grants => [(self.grants, Duration::ZERO)].into(),
            Query::Panic => panic!("a bad query"),
        }
    }
}

async fn fleet() -> (Cluster<Machine<Fleet>, Handle<Fleet>>, Handle<Fleet>) {
    let mut cluster = Cluster::typed(1, Config::default(), Fleet::on);
    cluster.start(3).await.unwrap();
    let node = cluster.handle(1).unwrap();
    (cluster, node)
}

async fn fleets() -> Cluster<Groups, Kind<Fleet>> {
    let mut cluster = Cluster::groups(1, Config::default(), |id, mut node| {
        let fleets = node.typed("fleet", move |_| Fleet::on(id));
        (node, fleets)
    });
    cluster.start(4).await.unwrap();
    cluster
}

/// The text with which `call` panics.
fn panic_of(call: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(call)).unwrap_err().downcast().unwrap()
}

#[simulated(only)]
async fn a_failed_node_does_not_run_and_fails_the_test_unless_its_error_is_taken() {
    let (mut cluster, node) = fleet().await;
    node.propose(Command::Grant(1, MINUTE)).await.unwrap();
    node.propose(Command::PanicInWake).await.unwrap();

    assert_fails(cluster.advance(DAY).await, "no live data node");
    assert_fails(cluster.pass_time(DAY).await, "no live data node");
    assert_fails(cluster.check().await, "no live data node");
    sleep(10 * SECOND).await;
    assert_eq!(cluster.running(), [0; 0]);
    assert_fails(cluster.mailbox(1), "node 1 has failed");
    assert_fails(cluster.crash(1).await, "Cluster::ended(1)");
    assert_fails(cluster.restart(1), "Cluster::ended(1)");

    assert_err!(cluster.ended(1).await, Error::StoreFailed { .. });
    assert_contains(panic_of(|| drop(cluster)), &["node 2 has failed", "no live data node"]);
}

#[simulated(only)]
async fn a_removed_node_does_not_run_and_is_no_failure() {
    let (cluster, node) = fleet().await;
    node.mailbox().remove(3).await.unwrap();
    sleep(10 * SECOND).await;
    assert_eq!(cluster.running(), [1, 2]);
    cluster.check().await.unwrap();
}

#[simulated(only)]
async fn check_compares_every_running_node() {
    let (mut cluster, node) = fleet().await;
    cluster.crash(3).await.unwrap();
    node.propose(Command::Grant(1, DAY)).await.unwrap();
    cluster.check().await.unwrap();

    cluster.partition(&[&[1, 2], &[3]]);
    cluster.restart(3).unwrap();
    assert_fails(cluster.check().await, "node 3 is left out");
    cluster.heal();
    cluster.check().await.unwrap();

    node.propose(Command::Diverge).await.unwrap();
    assert_fails(cluster.check().await, "the replicas of the cluster differ");
}

#[simulated]
async fn check_refuses_a_store_without_a_digest() {
    assert_fails(journals(3, config()).await.check().await, "implement Store::digest");
}

#[simulated(only)]
async fn check_finds_a_group_that_differs_or_has_failed() {
    let mut cluster = fleets().await;
    let kind = cluster.handle(1).unwrap();
    let (a, b) = (kind.open("a").await.unwrap(), kind.open("b").await.unwrap());
    cluster.check().await.unwrap();
    cluster.crash(2).await.unwrap();
    cluster.check().await.unwrap();
    cluster.restart(2).unwrap();
    cluster.check().await.unwrap();

    b.propose(Command::Diverge).await.unwrap();
    assert_fails(cluster.check().await, "the replicas of the group fleet/b differ");

    a.propose(Command::Grant(1, SECOND)).await.unwrap();
    a.propose(Command::PanicInWake).await.unwrap();
    sleep(5 * SECOND).await;
    assert_fails(cluster.check().await, "the group fleet/a has failed");
}

#[simulated(only)]
async fn a_lease_with_probes_ends_on_time_and_most_of_that_time_is_skipped() {
    let (mut cluster, node) = fleet().await;
    let holders = async || node.query(Query::Holders).await.unwrap();
    for time in [15 * MINUTE, DAY] {
        node.propose(Command::Grant(7, time)).await.unwrap();
        let (granted, began) = (wall_clock(), Instant::now());
        cluster.pass_time(time - SECOND).await.unwrap();
        assert_eq!(holders().await, [(7, Duration::ZERO)].into(), "no outage");

        let now = cluster.pass_time(SECOND).await.unwrap();
        assert_eq!(holders().await, [].into());
        assert!((granted + time..granted + time + SECOND).contains(&now));
        assert!(began.elapsed() < 2 * MINUTE, "the nodes have run for {:?}", began.elapsed());
    }

    // A node that is cut off keeps a deadline in the past, and another one is down.
    node.propose(Command::Grant(8, DAY)).await.unwrap();
    cluster.add(4).unwrap();
    cluster.add(5).unwrap();
    sleep(10 * SECOND).await;
    cluster.partition(&[&[1, 2, 4], &[3]]);
    cluster.crash(5).await.unwrap();
    let began = Instant::now();
    cluster.pass_time(DAY).await.unwrap();
    assert_eq!(holders().await, [].into());
    assert!(began.elapsed() < 3 * MINUTE, "the nodes have run for {:?}", began.elapsed());
}

#[simulated(only)]
async fn no_time_is_skipped_while_a_task_renews_its_lease() {
    let (cluster, node) = fleet().await;
    let renewing = node.clone();
    tokio::spawn(async move {
        while renewing.propose(Command::Grant(1, 30 * SECOND)).await.is_ok() {
            sleep(3 * SECOND).await;
        }
    });
    node.propose(Command::Grant(2, 30 * SECOND)).await.unwrap();

    let began = Instant::now();
    cluster.pass_time(MINUTE).await.unwrap();
    assert!(began.elapsed() >= MINUTE);
    assert_eq!(node.query(Query::Holders).await.unwrap(), [(1, Duration::ZERO)].into());
}

#[simulated(only)]
async fn the_leases_of_sleeping_groups_end_on_time() {
    let cluster = fleets().await;
    let kind = cluster.handle(1).unwrap();
    let (short, long) = (kind.open("short").await.unwrap(), kind.open("long").await.unwrap());
    long.propose(Command::Grant(7, DAY)).await.unwrap();
    short.propose(Command::Grant(7, 15 * MINUTE)).await.unwrap();

    let began = Instant::now();
    cluster.pass_time(15 * MINUTE).await.unwrap();
    assert_eq!(short.query(Query::Holders).await.unwrap(), [].into());
    cluster.pass_time(DAY - 16 * MINUTE).await.unwrap();
    assert_eq!(long.query(Query::Holders).await.unwrap(), [(7, Duration::ZERO)].into());
    assert!(began.elapsed() < 4 * MINUTE, "the nodes have run for {:?}", began.elapsed());
    cluster.check().await.unwrap();
}

fn grant(rng: &mut Rng) -> Command {
    Command::Grant(rng.below(9), MINUTE)
}

#[test]
fn the_suite_asks_typed_queries() {
    let check =
        |query| store_suite::check_typed_queries(Fleet::default, grant, move |_| query, 0..1);
    // The order of the `HashMap` in the answer is no difference.
    check(Query::Holders);
    assert_contains(panic_of(|| check(Query::Grants)), &["RestoreIsExact", "Grants"]);
    assert_contains(panic_of(|| check(Query::Panic)), &["a bad query"]);
}

#[test]
fn the_simulator_asks_typed_queries() {
    let run = |query| {
        let plan = "seed=1 seconds=10 snapshot_entries=4 trailing=0 kill=1000".parse().unwrap();
        sim::run_with(&plan, sim::Subject::typed_queries(Fleet::default, grant, move |_| query))
    };
    run(Query::Holders).unwrap_or_else(|failure| panic!("{failure}"));
    assert_fails(run(Query::Grants), "Grants");
    assert_fails(run(Query::Panic), "a bad query");
}
