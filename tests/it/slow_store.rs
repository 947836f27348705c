//! How nodes report a Store that is slow or hangs.

use std::sync::Arc;
use std::time::Duration;

use raftline::testing::cluster::Cluster;
use raftline::{Config, Level, StoreState};
use tokio::sync::Semaphore;

use crate::support::{Calls, Faulty, Lines, cluster_of, config, steady};

#[tokio::test(flavor = "multi_thread")]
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

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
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
