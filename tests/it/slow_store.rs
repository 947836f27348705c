//! How nodes report a Store that is slow or hangs, and how calls wait for it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raftline::testing::cluster::Cluster;
use raftline::{Config, Level, StoreState};
use tokio::sync::Semaphore;

use crate::support::{Calls, Faulty, Lines, cluster_of, config, steady, volatile};

#[simulated(multi_thread)]
async fn a_leader_whose_store_hangs_leads_no_more_and_is_not_healthy() {
    let gates: Vec<_> = (0..3).map(|_| Arc::new(Semaphore::new(1))).collect();
    let stores = gates.clone();
    let store = move |id| Faulty(stores[id as usize - 1].clone());
    let cluster = cluster_of(3, steady(config()), store).await;
    let hung = cluster.leader().await.unwrap();
    let mailbox = cluster.mailbox(hung).unwrap();
    mailbox.put("works").await;
    let closed = gates[hung as usize - 1].acquire().await.unwrap();
    let waits = mailbox.spawn_propose("hang");
    let status = mailbox.until(|s| s.store == StoreState::Hanging).await;
    assert_eq!(status.health().level, Level::Unavailable, "{}", status.health);
    assert!(status.health.contains("its Store hangs"), "{}", status.health);
    let other = cluster.mailbox(hung % 3 + 1).unwrap();
    other.until(|s| s.leader_id != 0 && s.leader_id != hung).await;
    drop(closed);
    mailbox.until(|s| s.health().level == Level::Healthy).await;
    waits.abort();
}

#[real(threads, multi_thread)]
async fn a_store_that_blocks_its_thread_is_warned_about_while_it_does() {
    let go = Arc::new(Semaphore::new(0));
    let store = Faulty(go.clone());
    let lines = Lines::default();
    let config = Config { slow_apply: Duration::from_millis(1), ..config() };
    let mut cluster = Cluster::new(7, config, move |_| store.clone()).with_logger(lines.logger());
    cluster.start(1).await.unwrap();
    let mailbox = cluster.mailbox(1).unwrap();
    let waits = mailbox.spawn_propose("block");
    mailbox.until(|s| s.store == StoreState::Hanging).await;
    assert!(lines.has(slog::Level::Warning, "still busy with one call"));
    go.add_permits(1);
    waits.await.unwrap().unwrap();
}

#[simulated(only)]
async fn writes_that_take_most_of_their_timeout_succeed_on_every_node() {
    let release = Arc::new(Semaphore::new(0));
    let store = Faulty(release.clone());
    let Config { heartbeat, request_timeout, .. } = Config::default();
    let config = Config { own_thread: false, heartbeat, request_timeout, ..volatile() };
    let cluster = cluster_of(3, config, move |_| store.clone()).await;
    let nodes = [1, 2, 3].map(|id| cluster.mailbox(id).unwrap().with_timeout(10 * request_timeout));
    for node in &nodes {
        node.propose_once("first", "").await.unwrap();
    }
    let before = nodes[0].read_index().await.unwrap();
    let calls = nodes
        .iter()
        .map(async |node| tokio::join!(node.propose("hang"), node.propose_many(["hang"; 2])));
    let work = async {
        tokio::time::sleep(8 * request_timeout).await;
        release.close();
    };
    let (results, ()) = tokio::join!(join_all(calls), work);
    for (one, many) in &results {
        assert!(many.iter().chain([one]).all(Result::is_ok), "{results:?}");
    }
    let entries = nodes[0].read_index().await.unwrap() - before;
    assert!(entries <= 6, "six calls have taken {entries} entries");
}
