//! How a node stops: by a clean shutdown, by a failure, or because its future is dropped.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use raftline::engine::{Identity, Position};
use raftline::log::{LogBatch, LogStorage, Recovered};
use raftline::testing::cluster::{Cluster, addr};
use raftline::testing::time_out_by_tokio_clock;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Error, Raft, Result, StorageError};
use tokio::sync::Semaphore;

use crate::support::{
    ANY_PORT, Calls, Faulty, Journal, Lines, Running, Spawn, alone, assert_err, assert_fails,
    cluster_of, config, journals, listen, listen_at, logger, on_disk, steady, volatile,
    within_limit,
};

/// One node with a [`Faulty`] Store, and the semaphore that lets the Store continue.
async fn faulty(config: Config) -> (Cluster<Faulty>, Arc<Semaphore>) {
    let go = Arc::new(Semaphore::new(0));
    let store = Faulty(go.clone());
    (cluster_of(1, config, move |_| store.clone()).await, go)
}

#[simulated(multi_thread)]
async fn a_store_that_fails_or_panics_ends_the_node_with_index_and_remedy() {
    for poison in ["fail", "panic"] {
        let (mut cluster, _) = faulty(config()).await;
        let mailbox = cluster.mailbox(1).unwrap();
        mailbox.propose("fine").await.unwrap();
        let error = mailbox.propose(poison).await.unwrap_err();
        assert!(error.outcome_unknown(), "{poison}: {error}");
        let error = cluster.ended(1).await.unwrap_err();
        assert!(matches!(error, Error::StoreFailed { .. }), "{poison}: {error}");
        assert!(error.to_string().contains("skip_apply"), "{poison}: {error}");
        let late = mailbox.propose("x").await.unwrap_err();
        assert!(matches!(late, Error::ShuttingDown), "{poison}: {late}");
    }
}

#[simulated(multi_thread)]
async fn a_store_that_hangs_fills_nothing_up_and_does_not_prevent_the_end() {
    let config = Config { max_pending_requests: 4, ..config() };
    let (mut cluster, go) = faulty(config).await;
    let mailbox = cluster.mailbox(1).unwrap().with_timeout(Duration::from_millis(300));
    let calls: Vec<_> = (0..8).map(|_| mailbox.propose("hang")).collect();
    let outcomes = futures::future::join_all(calls).await;
    let overloaded = outcomes.iter().filter(|o| matches!(o, Err(Error::Overloaded { .. }))).count();
    let unknown = outcomes.iter().filter(|o| o.as_ref().is_err_and(Error::outcome_unknown)).count();
    assert_eq!((overloaded, unknown), (4, 4), "{outcomes:?}");
    go.add_permits(100);
    cluster.stop(1).await.unwrap();
}

#[simulated(multi_thread)]
async fn shutdown_finishes_what_is_in_flight_and_refuses_the_rest() {
    let (mut cluster, go) = faulty(config()).await;
    let mailbox = cluster.mailbox(1).unwrap();
    let before = mailbox.status().await.unwrap().last_index;
    let waiting = mailbox.spawn_propose("hang");
    mailbox.until(|s| s.last_index > before).await;
    let stopping = tokio::spawn({
        let mailbox = mailbox.clone();
        async move { mailbox.shutdown().await }
    });
    // Poll until the shutdown begins. Earlier proposals time out behind the hanging one.
    let hurried = mailbox.with_timeout(Duration::from_millis(5));
    while !matches!(hurried.propose("x").await, Err(Error::ShuttingDown)) {}
    go.add_permits(1);
    waiting.await.unwrap().unwrap();
    stopping.await.unwrap().unwrap();
    cluster.ended(1).await.unwrap();
}

#[simulated(multi_thread)]
async fn shutdown_without_a_quorum_does_not_wait_for_a_call_that_was_cancelled() {
    let config = Config { request_timeout: Duration::from_secs(600), ..steady(config()) };
    let mut cluster = journals(3, config).await;
    let leader = cluster.leader().await.unwrap();
    let mailbox = cluster.mailbox(leader).unwrap();
    mailbox.propose("committed").await.unwrap();
    cluster.partition(&[&[1], &[2], &[3]]);
    let cancelled = mailbox.spawn_propose("only appended");
    mailbox.until(|s| s.leader_id != leader).await;
    cancelled.abort();
    within_limit(cluster.stop(leader)).await.unwrap();
}

#[simulated(multi_thread)]
async fn a_leader_that_shuts_down_hands_over_first() {
    // The election timeout is longer than the test, so only a transfer can give a new leader.
    let config = Config { election_tick: 6000, ..config() };
    let mut cluster = journals(3, config).await;
    let leader = cluster.leader().await.unwrap();
    cluster.stop(leader).await.unwrap();
    let next = cluster.leader().await.unwrap();
    cluster.mailbox(next).unwrap().propose("x").await.unwrap();
}

#[real(sockets, multi_thread)]
async fn dropping_the_future_frees_port_directory_and_callers() {
    let root = tempfile::tempdir().unwrap();
    let node = listen(on_disk(&root)).spawn_lead(1);
    node.propose("x").await.unwrap();
    let mailbox = node.mailbox.clone();
    let addr = node.crash().await;
    assert!(matches!(mailbox.propose("y").await, Err(Error::ShuttingDown)));
    let again = listen_at(&addr, on_disk(&root)).spawn_lead(1);
    again.propose("z").await.unwrap();
    again.stop().await;
}

#[real(sockets)]
fn port_and_directory_are_free_as_soon_as_the_runtime_is_dropped() {
    let root = tempfile::tempdir().unwrap();
    let mut addr = ANY_PORT.to_owned();
    for _ in 0..8 {
        let raft = listen_at(&addr, Config { own_thread: true, ..on_disk(&root) });
        addr = raft.listen_addr().unwrap().to_string();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let mailbox = raft.mailbox();
        runtime.spawn(raft.lead(1));
        runtime.block_on(mailbox.propose("x")).unwrap();
        drop(runtime);
        raftline::offline::inspect(&root).unwrap();
    }
}

#[real(sockets)]
async fn the_port_is_free_as_soon_as_a_start_has_failed_or_is_dropped() {
    for (own_thread, fails) in [(true, true), (true, false), (false, true), (false, false)] {
        let raft = listen(Config { own_thread, ..config() });
        let addr = raft.listen_addr().unwrap().to_string();
        raft.find_leader_info(Vec::new()).await.unwrap();
        match fails {
            true => drop(raft.lead(0).await.unwrap_err()),
            false => drop(raft.lead(1)),
        }
        std::net::TcpListener::bind(addr).unwrap();
    }
}

/// A durable Store must not be reopened while the old instance is still applying, or commands would
/// be applied twice.
#[simulated(multi_thread)]
async fn after_a_dropped_future_the_node_has_not_ended_before_its_store() {
    let root = tempfile::tempdir().unwrap();
    let go = Arc::new(Semaphore::new(0));
    let Running { mailbox, task, .. } = alone(root.path(), Faulty(go.clone()), config());
    let call = mailbox.spawn_propose("hang");
    mailbox.until(|s| s.commit > 2).await;
    task.abort();
    let _ = task.await;
    let mut end = std::pin::pin!(mailbox.shutdown());
    let early = tokio::time::timeout(Duration::from_millis(300), end.as_mut()).await;
    assert!(early.is_err(), "the node has ended before its store");
    go.add_permits(1);
    end.await.unwrap();
    assert_eq!(Arc::strong_count(&go), 1, "the store is gone");
    call.await.unwrap().unwrap();
}

#[simulated]
async fn calls_before_the_start_wait_and_those_of_a_dropped_node_are_refused() {
    let raft = listen(config());
    let mailbox = raft.mailbox();
    let early = mailbox.spawn_propose("early");
    tokio::task::yield_now().await;
    drop(raft);
    assert!(matches!(early.await.unwrap(), Err(Error::ShuttingDown)));
    assert!(matches!(mailbox.propose("late").await, Err(Error::ShuttingDown)));
    mailbox.shutdown().await.unwrap();
}

#[real(sockets)]
fn a_node_is_built_outside_a_runtime_and_bad_values_are_named() {
    let raft = listen(config());
    let busy = raft.listen_addr().unwrap().to_owned();
    let new = |addr: &str, config| Raft::new(addr, Journal::default(), logger(), config);
    assert_err!(new(&busy, config()), Error::Listen { .. });
    assert_err!(new("nowhere.invalid:1", config()), Error::Listen { .. });
    let bad = Config { heartbeat: Duration::ZERO, ..config() };
    assert_err!(new(ANY_PORT, bad), Error::Config { field: "heartbeat", .. });
    assert_fails(raft.lead(1).now_or_never().unwrap(), "tokio runtime");
}

#[simulated]
async fn an_empty_node_that_joins_through_itself_fails_at_once() {
    let root = tempfile::tempdir().unwrap();
    let raft = listen(on_disk(root.path().join("n")));
    let own = raft.listen_addr().unwrap().to_owned();
    let joining = raft.join(1, own.clone(), None, own.clone());
    let ended = tokio::time::timeout(config().request_timeout, joining).await.unwrap();
    let error = assert_err!(ended, Error::Config { field: "leader_addr", .. });
    assert!(error.to_string().contains(&own), "{error}");
}

#[simulated]
async fn a_failure_that_ends_a_node_is_logged() {
    let root = tempfile::tempdir().unwrap();
    std::fs::write(root.path().join("notes.txt"), "mine").unwrap();
    let lines = Lines::default();
    let config = on_disk(&root);
    let raft = Raft::new(ANY_PORT, Journal::default(), lines.logger(), config).unwrap();
    assert_fails(raft.lead(1).await, "notes.txt");
    assert!(lines.has(slog::Level::Error, "ended by a failure"), "{lines:?}");
}

#[real(sockets)]
async fn an_address_without_a_port_is_not_blamed_on_its_name() {
    for addr in ["localhost", "127.0.0.1", "localhost:70000"] {
        let error = Raft::new(addr, Journal::default(), logger(), config()).err().unwrap();
        let text = error.to_string();
        assert!(text.contains("Write it as host:port") && !text.contains("resolve"), "{text}");
    }
}

#[real(sockets)]
async fn a_wildcard_address_needs_an_advertised_one() {
    let raft = listen_at("0.0.0.0:0", config());
    assert_err!(raft.lead(1).await, Error::Config { field: "advertise_addr", .. });
}

#[simulated]
async fn a_call_on_a_node_whose_start_has_failed_points_to_the_cause() {
    let raft = listen(config());
    let mailbox = raft.mailbox();
    let (call, _) = tokio::join!(mailbox.read_index(), raft.lead(0));
    assert_fails(call, "see the result of its start, lead or join");
}

/// A lone node for a test with a paused clock.
fn paused(store: Faulty, lines: &Lines) -> Raft<Faulty> {
    let transport = Arc::new(MemoryNetwork::new(1).endpoint(addr(1)));
    let heartbeat = Duration::from_secs(1);
    let config = Config { own_thread: false, heartbeat, ..volatile() };
    Raft::with_transport(transport, addr(1), store, lines.logger(), config).unwrap()
}

#[simulated(only)]
async fn shutdown_beside_a_future_that_is_not_polled_warns_and_stays_requested() {
    let lines = Lines::default();
    let raft = paused(Faulty(Arc::new(Semaphore::new(0))), &lines);
    let mailbox = raft.mailbox();
    let mut node = std::pin::pin!(raft.lead(1));
    tokio::select! {
        ended = &mut node => panic!("{ended:?}"),
        read = mailbox.read_index() => read.unwrap(),
    };
    within_limit(mailbox.shutdown()).await.unwrap();
    assert!(lines.has(slog::Level::Warning, "is not polled"), "{lines:?}");
    within_limit(node).await.unwrap();
}

#[real(threads, paused)]
async fn shutdown_waits_for_the_store_however_long_if_the_future_is_polled_or_dropped() {
    let _clock = time_out_by_tokio_clock();
    for is_dropped in [false, true] {
        let (lines, go) = (Lines::default(), Arc::new(Semaphore::new(0)));
        let raft = paused(Faulty(go.clone()), &lines);
        let (mailbox, task) = (raft.mailbox(), tokio::spawn(raft.lead(1)));
        assert!(mailbox.propose("hang").await.unwrap_err().outcome_unknown());
        if is_dropped {
            task.abort();
        }
        let mut end = std::pin::pin!(mailbox.shutdown());
        // That is past the limit for a future that is not polled.
        let early = tokio::time::timeout(config().request_timeout * 3 / 2, end.as_mut()).await;
        assert!(early.is_err(), "the node has ended before its Store");
        go.add_permits(1);
        end.await.unwrap();
        assert!(!lines.has(slog::Level::Warning, "is not polled"), "{lines:?}");
    }
}

/// A log whose `load` reports that it has begun, and waits for the test.
#[derive(Debug)]
struct SlowLog {
    begun: Arc<Semaphore>,
    go: std::sync::mpsc::Receiver<()>,
}

impl LogStorage for SlowLog {
    fn load(&mut self) -> Result<Recovered, StorageError> {
        self.begun.add_permits(1);
        self.go.recv().unwrap();
        Ok(Recovered::default())
    }

    fn identify(&mut self, _: &Identity) -> Result<(), StorageError> {
        Ok(())
    }

    fn append(&mut self, _: &[LogBatch]) -> Result<(), StorageError> {
        Ok(())
    }

    fn close(&mut self) -> Result<(), StorageError> {
        Ok(())
    }

    fn compact(&mut self, _: Position) -> Result<(), StorageError> {
        Ok(())
    }
}

#[real(threads, multi_thread)]
async fn shutdown_waits_for_the_log_that_a_dropped_start_was_reading() {
    let (begun, (release, go)) = (Arc::new(Semaphore::new(0)), std::sync::mpsc::channel());
    let log = Box::new(SlowLog { begun: begun.clone(), go });
    let raft = listen(config());
    let raft = raft.with_log(log, Arc::new(raftline::vfs::MemVfs::default()));
    let (mailbox, task) = (raft.mailbox(), tokio::spawn(raft.lead(1)));
    drop(begun.acquire().await);
    task.abort();
    assert!(task.await.unwrap_err().is_cancelled());
    let early = mailbox.shutdown().now_or_never();
    release.send(()).unwrap();
    assert!(early.is_none(), "the log is still open");
    mailbox.shutdown().await.unwrap();
    assert_eq!(Arc::strong_count(&begun), 1, "the log is gone");
}
