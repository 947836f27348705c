//! `cluster::simulate`, as the test of a program calls it.

use std::collections::BTreeMap;
use std::panic::catch_unwind;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use futures::StreamExt;
use futures::future::join_all;
use raftline::testing::cluster::{Cluster, simulate};
use raftline::testing::wall_clock;
use raftline::transport::memory::Faults;
use raftline::{Client, Config, Context, Error, Queries, Raft, ServeOptions, StateMachine, Token};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::support::harness::{seed, with_limit};
use crate::support::{ANY_PORT, Calls, Journal, assert_err, assert_fails, logger, sized};

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The ends of leases, by holder.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Leases(BTreeMap<u64, SystemTime>);

impl StateMachine for Leases {
    type Command = (u64, Duration);
    type Reply = (SystemTime, Token, u64);

    fn apply(&mut self, (holder, time): (u64, Duration), context: &Context) -> Self::Reply {
        self.0.insert(holder, context.time + time);
        (context.time, context.token(), context.seed())
    }

    fn next_wake(&self) -> Option<SystemTime> {
        self.0.values().min().copied()
    }

    fn wake(&mut self, context: &Context) -> Option<Self::Reply> {
        self.0.retain(|_, end| *end > context.time);
        None
    }
}

impl Queries for Leases {
    type Query = ();
    type Answer = Vec<u64>;

    fn query(&self, (): ()) -> Vec<u64> {
        self.0.keys().copied().collect()
    }
}

/// Every result of six callers in tasks of their own, with its time, while the network loses
/// messages and each node crashes once.
async fn history<S, H, F>(mut cluster: Cluster<S, H>, call: fn(H, u64) -> F) -> Vec<String>
where
    H: Clone + Send + 'static,
    F: Future<Output = String> + Send + 'static,
{
    let began = Instant::now();
    cluster.start(3).await.unwrap();
    let max_delay = Duration::from_millis(20);
    cluster.network().set_faults(Faults { max_delay, drop_percent: 5, ..Faults::default() });

    let lines = Arc::new(Mutex::new(Vec::new()));
    for victim in 1..=3 {
        let callers = (0..6).map(|caller| {
            let (handle, lines) = (cluster.handle(1 + caller % 3).unwrap(), lines.clone());
            tokio::spawn(async move {
                for _ in 0..8 {
                    let result = call(handle.clone(), caller).await;
                    lines.lock().unwrap().push(format!("{:?} {caller} {result}", began.elapsed()));
                }
            })
        });
        let callers: Vec<_> = callers.collect();

        sleep(SECOND / 10).await;
        cluster.crash(victim).await.unwrap();
        join_all(callers).await.into_iter().for_each(Result::unwrap);
        cluster.restart(victim).unwrap();
    }
    lines.lock().unwrap().clone()
}

fn assert_repeats(run: fn(u64) -> Vec<String>) {
    with_limit(move || {
        let first = run(seed());
        assert!(first.iter().any(|line| line.contains(" Ok(")), "{first:#?}");
        for _ in 0..3 {
            assert_eq!(run(seed()), first, "seed {}", seed());
        }
        assert_ne!(run(seed() + 1), first, "seed {}", seed());
    });
}

#[test]
fn a_seed_repeats_the_history_of_a_store() {
    assert_repeats(|seed| {
        let config = Config { snapshot_entries: 10, ..Config::default() };
        let cluster = Cluster::new(seed, config, |_| Journal::default());
        let call = |node: raftline::Mailbox, caller: u64| async move {
            format!(
                "{:?} {:?}",
                node.propose(caller.to_string()).await,
                node.query(Vec::new()).await
            )
        };
        simulate(seed, history(cluster, call))
    });
}

#[test]
fn a_seed_repeats_the_history_of_a_state_machine() {
    assert_repeats(|seed| {
        let config = Config { snapshot_entries: 10, ..Config::default() };
        let cluster = Cluster::typed(seed, config, |_| Leases::default());
        let call = |node: raftline::Handle<Leases>, caller| async move {
            format!("{:?} {:?}", node.propose((caller, SECOND / 5)).await, node.query(()).await)
        };
        simulate(seed, history(cluster, call))
    });
}

#[test]
fn a_seed_repeats_the_order_in_which_waiting_tasks_wake() {
    async fn wakes(seed: u64) -> Vec<String> {
        let mut cluster = Cluster::typed(seed, Config::default(), |_| Leases::default());
        cluster.start(3).await.unwrap();
        let node = cluster.handle(cluster.leader().await.unwrap()).unwrap();
        let term = node.mailbox().status().await.unwrap().term;
        let ((), index) = node.read_indexed(|_| ()).await.unwrap();

        let (began, lines) = (Instant::now(), Arc::new(Mutex::new(Vec::new())));
        for task in 0..32 {
            let (node, lines) = (node.clone(), lines.clone());
            tokio::spawn(async move {
                let note =
                    || lines.lock().unwrap().push(format!("{task} Ok({:?})", began.elapsed()));
                let mailbox = node.mailbox();
                match task % 4 {
                    0 => node.changes(index).for_each(async |_| note()).await,
                    1 => mailbox.leader_changes().for_each(async |_| note()).await,
                    2 => mailbox.while_leading(async |_| note()).await,
                    _ => drop(mailbox.wait_for(|status| status.term > term).await.unwrap()),
                }
                note();
            });
        }

        sleep(SECOND).await;
        node.propose((seed, DAY)).await.unwrap();
        node.mailbox().resign().await.unwrap();
        let id = node.mailbox().status().await.unwrap().id;
        sleep(SECOND * (1 + seed as u32 % 2)).await;
        node.mailbox().transfer_leadership(id).await.unwrap();
        cluster.stop(id).await.unwrap();
        sleep(SECOND).await;
        lines.lock().unwrap().clone()
    }
    assert_repeats(|seed| simulate(seed, wakes(seed)));
}

#[simulated(only)]
async fn a_lease_of_a_day_expires_in_a_jump_and_not_before() {
    let mut cluster = Cluster::typed(1, Config::default(), |_| Leases::default());
    cluster.start(3).await.unwrap();
    let (granted, ..) = cluster.handle(1).unwrap().propose((7, DAY)).await.unwrap();
    let began = Instant::now();

    cluster.advance(DAY - 60 * SECOND).await.unwrap();
    let leader = cluster.leader().await.unwrap();
    cluster.crash(leader).await.unwrap();
    let leases = cluster.handle(cluster.running()[0]).unwrap();
    assert_eq!(leases.query(()).await.unwrap(), [7]);

    let now = cluster.advance(60 * SECOND).await.unwrap();
    assert_eq!(leases.query(()).await.unwrap(), [0; 0]);
    assert!(now >= granted + DAY && began.elapsed() < 10 * SECOND);
    assert!(leases.propose((8, DAY)).await.unwrap().0 >= now, "commands have the new time");
    assert_fails(cluster.advance(Duration::MAX).await, "year 9999");
}

#[simulated(only)]
async fn a_jump_runs_the_timers_of_many_groups() {
    let mut cluster = Cluster::groups(1, Config::default(), |_, mut node| {
        let leases = node.typed("leases", |_| Leases::default());
        (node, leases)
    });
    cluster.start(3).await.unwrap();
    let kind = cluster.handle(1).unwrap();
    let grant = async |name: u64| {
        let group = kind.open(&name.to_string()).await.unwrap();
        group.propose((name, DAY)).await.unwrap();
        group
    };
    let groups = join_all((0..sized(50, 500)).map(grant)).await;

    sleep(20 * SECOND).await;
    cluster.advance(DAY).await.unwrap();
    for group in groups {
        assert_eq!(group.query(()).await.unwrap(), [0; 0]);
    }
}

#[simulated(only)]
async fn time_passes_while_a_caller_writes_without_a_pause() {
    let mut cluster = Cluster::new(1, Config::default(), |_| Journal::default());
    cluster.start(3).await.unwrap();
    let node = cluster.mailbox(1).unwrap();

    let writes = async {
        for _ in 0..10_000 {
            node.put("command").await;
        }
    };
    tokio::select! {
        () = writes => panic!("the clock stands still"),
        () = sleep(SECOND / 10) => {}
    }
}

#[test]
fn a_simulation_ends_with_its_test_even_after_a_panic() {
    with_limit(|| {
        let state = Arc::new(());
        let held = state.clone();
        let test = async move {
            let mut cluster = Cluster::typed(1, Config::default(), |_| Leases::default()).on_disk();
            cluster.start(3).await.unwrap();
            cluster.advance(10_000 * DAY).await.unwrap();
            tokio::spawn(async move { (sleep(DAY).await, held) });
            std::panic::panic_any(cluster.dir(1).unwrap());
        };
        let panic = catch_unwind(std::panic::AssertUnwindSafe(|| simulate(1, test))).unwrap_err();
        assert!(!panic.downcast::<std::path::PathBuf>().unwrap().exists());
        assert_eq!(Arc::strong_count(&state), 1, "its tasks are gone");

        // The next test on this thread has the real clock and real sockets.
        let (before, clock, after) = (SystemTime::now(), wall_clock(), SystemTime::now());
        assert!(before - DAY < clock && clock < after + DAY);
        Raft::new(ANY_PORT, Journal::default(), logger(), Config::default()).unwrap();
        let cluster = Cluster::typed(1, Config::default(), |_| Leases::default());
        assert_fails(futures::executor::block_on(cluster.advance(DAY)), "cluster::simulate");
    });
}

#[test]
fn what_needs_sockets_is_refused() {
    simulate(1, async {
        let node = Raft::new(ANY_PORT, Journal::default(), logger(), Config::default());
        assert_fails(node, "a simulation has none");
        assert_err!(Client::<Leases>::new(["127.0.0.1:1"], None), Error::Invalid(_));

        let cluster = Cluster::typed(1, Config::default(), |_| Leases::default());
        let mut cluster = cluster
            .with_setup(|_, node| node.serve_clients(ANY_PORT, ServeOptions::default()).map(drop));
        assert_fails(cluster.add(1), "serve_clients needs sockets");
    });
}

#[simulated(only)]
#[should_panic = "not from #[tokio::test]"]
async fn a_simulation_inside_a_runtime_is_refused() {
    simulate(1, async {});
}
