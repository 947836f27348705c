//! Whole nodes whose Stores take time, on a paused clock.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use raftline::testing::cluster::Cluster;
use raftline::{Config, Error, Mailbox, Result, Store, StoreState, async_trait};
use tokio::time::sleep;

use crate::support::{Calls, cluster_of, volatile};

/// The time of a command, so the Stores apply 50 in a second, and 250 within a timeout.
const COST: Duration = Duration::from_millis(20);

/// The commands that any Store has applied.
type Applied = Arc<Mutex<BTreeSet<u32>>>;

struct Costly {
    cost: Duration,
    applied: Applied,
}

#[async_trait]
impl Store for Costly {
    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        sleep(self.cost).await;
        self.applied.lock().unwrap().insert(u32::from_le_bytes(command.try_into().unwrap()));
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

fn command(number: u32) -> Vec<u8> {
    number.to_le_bytes().into()
}

fn default_times() -> Config {
    let Config { heartbeat, request_timeout, .. } = Config::default();
    Config { own_thread: false, heartbeat, request_timeout, ..volatile() }
}

/// Three nodes that have measured their Stores. Node 1 leads, and the Store of node 3 takes
/// `slowness` times as long as the others.
async fn measured(config: Config, slowness: u32) -> (Cluster<Costly>, [Mailbox; 3], Applied) {
    let applied = Applied::default();
    let shared = applied.clone();
    let cost = move |id| if id == 3 { slowness * COST } else { COST };
    let store = move |id| Costly { cost: cost(id), applied: shared.clone() };
    let cluster = cluster_of(3, config, store).await;
    let nodes = [1, 2, 3].map(|id| cluster.mailbox(id).unwrap());
    assert_eq!(cluster.leader().await.unwrap(), 1);
    for count in [1, 8] {
        let outcomes = nodes[0].propose_many(vec![command(0); count]).await;
        assert!(outcomes.iter().all(Result::is_ok));
    }
    (cluster, nodes, applied)
}

/// Proposes each number from 1 to `count`, and drops the future at once.
fn fire_and_forget(node: &Mailbox, count: u32) {
    for number in 1..=count {
        let call = tokio::task::unconstrained(node.propose(command(number)));
        assert!(call.now_or_never().is_none());
    }
}

/// Starts a call for each number from 1 to `count`, one in each `interval`.
async fn offer<T>(count: u32, interval: Duration, call: impl AsyncFn(u32) -> T) -> Vec<T> {
    let delayed = async |number| {
        sleep(number * interval).await;
        call(number).await
    };
    join_all((1..=count).map(delayed)).await
}

#[simulated(only)]
async fn r69_at_twice_its_capacity_a_cluster_serves_reads_and_refuses_writes_cleanly() {
    let (_cluster, nodes, applied) = measured(default_times(), 1).await;
    let writes = offer(1500, COST / 2, async |n| nodes[n as usize % 3].propose(command(n)).await);
    let reads = offer(60, COST * 12, async |n| {
        let node = &nodes[n as usize % 3];
        node.ready().and(node.query(Vec::new()).await)
    });
    let (writes, reads) = tokio::join!(writes, reads);
    assert!(reads.iter().all(Result::is_ok), "{reads:?}");

    let served = writes.iter().filter(|write| write.is_ok()).count();
    assert!((750..1100).contains(&served), "{served}");
    for (number, write) in (1..).zip(&writes) {
        assert!(matches!(write, Ok(_) | Err(Error::Overloaded { .. })), "{number}: {write:?}");
        assert_eq!(applied.lock().unwrap().contains(&number), write.is_ok());
    }
}

#[simulated(only)]
async fn r69_callers_that_always_need_nearly_their_whole_timeout_are_served() {
    // The Stores have seen a lone command, so the first batches are too large. The followers are a
    // little faster than the leader, so its own backlog grows.
    let cost = |id| if id == 1 { COST } else { COST * 19 / 20 };
    let store = move |id| Costly { cost: cost(id), applied: Applied::default() };
    let cluster = cluster_of(3, default_times(), store).await;
    let leader = cluster.mailbox(1).unwrap();
    leader.propose(command(0)).await.unwrap();
    let caller = async |number| {
        for _ in 0..4 {
            leader.propose(command(number)).await.unwrap();
        }
    };
    join_all((0..235).map(caller)).await;
}

#[simulated(only)]
async fn r69_a_list_of_several_parts_that_is_shed_has_no_hole() {
    let config = Config { max_pending_requests: 4 * 300, ..default_times() };
    let (_cluster, nodes, applied) = measured(config, 1).await;
    let outcomes = nodes[1].propose_many((1..=700).map(command)).await;
    let served = outcomes.iter().take_while(|outcome| outcome.is_ok()).count();
    assert!((150..250).contains(&served), "{served}");
    let is_refused = |outcome: &Result<_>| matches!(outcome, Err(Error::Overloaded { .. }));
    assert!(outcomes[served..].iter().all(is_refused), "{:?}", &outcomes[served..]);
    assert_eq!(applied.lock().unwrap().last(), Some(&(served as u32)));
}

#[simulated(only)]
async fn r69_a_leader_that_stops_loses_no_held_command_whose_future_was_dropped() {
    let (mut cluster, nodes, applied) = measured(default_times(), 1).await;
    fire_and_forget(&nodes[0], 150);
    sleep(COST).await;
    cluster.stop(1).await.unwrap();
    nodes[1].propose(command(0)).await.unwrap();
    assert_eq!(*applied.lock().unwrap(), BTreeSet::from_iter(0..=150));
}

#[simulated(only)]
async fn r69_a_transfer_loses_no_held_command_whose_future_was_dropped_on_a_follower() {
    let (_cluster, nodes, applied) = measured(default_times(), 1).await;
    fire_and_forget(&nodes[2], 150);
    sleep(COST * 15).await;
    nodes[0].transfer_leadership(2).await.unwrap();
    nodes[1].propose(command(0)).await.unwrap();
    assert_eq!(*applied.lock().unwrap(), BTreeSet::from_iter(0..=150));
}

#[simulated(only)]
async fn r69_reads_do_not_wait_for_an_import_after_a_request_to_transfer() {
    for target in [1, 2] {
        let (_cluster, nodes, _) = measured(default_times(), 1).await;
        let patient = nodes[0].with_timeout(Duration::from_secs(60));
        let import = patient.propose_many((1..=600).map(command));
        let read = async {
            sleep(COST * 15).await;
            nodes[0].transfer_leadership(target).await.unwrap();
            nodes[2].query(Vec::new()).await
        };
        let (outcomes, read) = tokio::join!(import, read);
        read.unwrap();
        assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    }
}

#[simulated(only)]
async fn r69_a_follower_stays_ready_while_its_callers_leave_their_commands_in_a_long_queue() {
    let (_cluster, nodes, _) = measured(default_times(), 1).await;
    let patient = nodes[1].with_timeout(Duration::from_secs(60));
    let backlog = nodes[0].with_timeout(Duration::from_secs(60));
    let burst = join_all((0..1200).map(|_| backlog.propose(command(0))));
    let forget = offer(40, COST * 25, async |number| {
        drop(patient.propose(command(number)).now_or_never());
        patient.ready()
    });
    let (_, readiness) = tokio::join!(burst, forget);
    assert!(readiness.iter().all(Result::is_ok), "{readiness:?}");
}

#[simulated(only)]
async fn a_slower_follower_is_unready_only_while_its_reads_time_out() {
    let (_cluster, [leader, _, slow], _) = measured(default_times(), 4).await;
    let writes = offer(600, COST * 2, async |n| leader.propose(command(n)).await);
    let reads = offer(60, COST * 25, async |_| (slow.ready(), slow.query(Vec::new()).await));
    let (writes, reads) = tokio::join!(writes, reads);
    assert!(writes.iter().all(Result::is_ok));
    let first_failure = reads.iter().position(|(_, read)| read.is_err());
    let first_unready = reads.iter().position(|(ready, _)| ready.is_err());
    assert!(first_failure.is_some() && first_unready > first_failure, "{reads:?}");

    let patient = slow.with_timeout(Duration::from_secs(60));
    patient.until(|status| status.store == StoreState::Current).await;
    sleep(Duration::from_secs(3)).await;
    slow.ready().unwrap();
}
