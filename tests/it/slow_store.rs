//! How nodes report a Store that is slow or hangs.

use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use raftline::testing::cluster::Cluster;
use raftline::{Config, Level, Result, Store, StoreState, async_trait};
use tokio::sync::Semaphore;

use crate::support::{Gated, Lines, Put, config, logger};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_store_hangs_leads_no_more_and_is_not_healthy() {
    let gates: Vec<_> = (0..3).map(|_| Arc::new(Semaphore::new(1))).collect();
    let stores = gates.clone();
    let store = move |id| Gated(stores[id as usize - 1].clone());
    let mut cluster = Cluster::new(7, config(), store).with_logger(logger());
    cluster.start(3).await.unwrap();
    let hung = cluster.leader().await.unwrap();
    let mailbox = cluster.mailbox(hung).unwrap();
    mailbox.put("works").await;
    let closed = gates[hung as usize - 1].acquire().await.unwrap();
    let waits = mailbox.clone();
    let waits = tokio::spawn(async move { waits.propose("hangs").await });
    let status = mailbox.wait_for(|s| s.store == StoreState::Hanging).await.unwrap();
    assert_eq!(status.health().level, Level::Unavailable, "{}", status.health);
    assert!(status.health.contains("its Store hangs"), "{}", status.health);
    let other = cluster.mailbox(hung % 3 + 1).unwrap();
    other.wait_for(|s| s.leader_id != 0 && s.leader_id != hung).await.unwrap();
    drop(closed);
    mailbox.wait_for(|s| s.health().level == Level::Healthy).await.unwrap();
    waits.abort();
}

/// Its `apply` blocks the thread that it runs on.
#[derive(Clone, Debug)]
struct Blocking(Arc<Mutex<mpsc::Receiver<()>>>);

#[async_trait]
impl Store for Blocking {
    async fn apply(&mut self, _message: &[u8]) -> Result<Vec<u8>> {
        // An error means that the test dropped the sender to unblock this call.
        let _ = self.0.lock().unwrap().recv();
        Ok(Vec::new())
    }

    async fn query(&self, _query: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _snapshot: &[u8]) -> Result<()> {
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_store_that_blocks_its_thread_is_warned_about_while_it_does() {
    let (release, held) = mpsc::channel();
    let store = Blocking(Arc::new(Mutex::new(held)));
    let lines = Lines::default();
    let config = Config { slow_apply: Duration::from_millis(1), ..config() };
    let logger = slog::Logger::root(lines.clone(), slog::o!());
    let mut cluster = Cluster::new(7, config, move |_| store.clone()).with_logger(logger);
    cluster.start(1).await.unwrap();
    let mailbox = cluster.mailbox(1).unwrap();
    let proposer = mailbox.clone();
    let waits = tokio::spawn(async move { proposer.propose("blocks").await });
    mailbox.wait_for(|s| s.store == StoreState::Hanging).await.unwrap();
    assert!(lines.has(slog::Level::Warning, "still busy with one call"));
    drop(release);
    waits.await.unwrap().unwrap();
}
