//! A component that fails or panics stops its node with the cause, and does not affect the process.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use raftline::engine::{Identity, Position};
use raftline::log::memory::MemoryLog;
use raftline::log::{LogBatch, LogStorage, Recovered};
use raftline::transport::memory::MemoryNetwork;
use raftline::vfs::MemVfs;
use raftline::{ClusterId, Config, Error, Incarnation, Result, StorageError};
use tokio::runtime::Handle;

use crate::support::{
    Calls, Hooks, Journal, Running, Spawn, assert_contains, assert_err, config, eventually, hooked,
    in_memory, listen, over, volatile,
};

const WORK: u8 = 0;
const FAIL: u8 = 1;
const PANIC: u8 = 2;
const HANG: u8 = 3;
const PANIC_IN_A_RUNTIME: u8 = 4;

#[derive(Clone, Debug, Default)]
struct Switch(Arc<AtomicU8>);

impl Switch {
    fn set(&self, to: u8) {
        self.0.store(to, Ordering::Release);
    }

    fn is(&self, what: u8) -> bool {
        self.0.load(Ordering::Acquire) == what
    }
}

/// A log whose next write fails or panics.
#[derive(Debug)]
struct BadLog {
    log: MemoryLog,
    switch: Switch,
    /// Whether the event loop may write to this log directly.
    local: bool,
}

impl LogStorage for BadLog {
    fn is_local(&self) -> bool {
        self.local
    }

    fn load(&mut self) -> Result<Recovered, StorageError> {
        self.log.load()
    }

    fn identify(&mut self, identity: &Identity) -> Result<(), StorageError> {
        self.log.identify(identity)
    }

    fn append(&mut self, batches: &[LogBatch]) -> Result<(), StorageError> {
        assert!(!self.switch.is(PANIC), "the log panics as asked");
        if self.switch.is(PANIC_IN_A_RUNTIME) {
            assert!(Handle::try_current().is_err(), "a runtime waits for the log");
        }
        while self.switch.is(HANG) {
            std::thread::yield_now();
        }
        if self.switch.is(FAIL) {
            return Err(StorageError::Io {
                op: "write",
                path: "log".into(),
                source: std::io::Error::from(std::io::ErrorKind::StorageFull),
            });
        }
        self.log.append(batches)
    }

    fn compact(&mut self, through: Position) -> Result<(), StorageError> {
        self.log.compact(through)
    }

    fn close(&mut self) -> Result<(), StorageError> {
        self.log.close()
    }
}

/// Makes a transport panic in the event loop.
impl Hooks for Switch {
    fn before_set_peers(&self) {
        assert!(!self.is(PANIC), "the transport panics as asked");
    }
}

/// The values of `BadLog::local`: writes happen on the log thread, or on the event loop.
const EVERYWHERE: [bool; 2] = [false, true];

fn start(log: &Switch, local: bool, transport: Switch, config: Config) -> Running {
    let log = BadLog { log: MemoryLog::new(), switch: log.clone(), local };
    let raft = over(hooked(&MemoryNetwork::new(1), 1, transport), 1, config);
    raft.with_log(Box::new(log), Arc::new(MemVfs::default())).spawn_lead(1)
}

/// A node that has committed one command, and whose log then gets this fault.
async fn with_fault(fault: u8, local: bool, config: Config) -> (Running, Switch) {
    let log = Switch::default();
    let node = start(&log, local, Switch::default(), config);
    node.propose("durable").await.unwrap();
    log.set(fault);
    (node, log)
}

#[simulated(multi_thread)]
async fn a_log_that_fails_ends_the_node_and_acknowledges_nothing() {
    for local in EVERYWHERE {
        let (node, _) = with_fault(FAIL, local, config()).await;
        let mailbox = node.mailbox.clone();
        let error = node.propose("lost").await.unwrap_err();
        assert!(error.outcome_unknown(), "{error}");
        let error = node.error().await;
        assert!(matches!(error, Error::Storage(StorageError::Io { op: "write", .. })), "{error}");
        assert!(matches!(mailbox.propose("late").await, Err(Error::ShuttingDown)));
    }
}

#[simulated(multi_thread)]
async fn a_panic_of_the_log_is_contained_and_named() {
    for local in EVERYWHERE {
        let (node, _) = with_fault(PANIC, local, config()).await;
        assert!(node.propose("lost").await.unwrap_err().outcome_unknown());
        let error = node.error().await;
        assert!(matches!(error, Error::Internal { part: "log writer", .. }), "{error}");
        assert_contains(&error, &["as asked"]);
    }
}

#[real(threads, multi_thread)]
async fn a_log_that_hangs_is_reported_on_whichever_thread_it_is_written() {
    for local in EVERYWHERE {
        let (node, log) = with_fault(HANG, local, config()).await;
        let waiting = node.spawn_propose("late");
        let status = node.until(|s| s.disk_stalled).await;
        assert!(status.health.contains("the disk has not finished a write"), "{}", status.health);
        log.set(WORK);
        node.until(|s| !s.disk_stalled).await;
        waiting.await.unwrap().unwrap();
        node.stop().await;
    }
}

#[real(threads, multi_thread)]
async fn a_follower_whose_log_hangs_is_not_ready_on_whichever_thread_it_is_written() {
    for local in EVERYWHERE {
        // The calls of the gRPC transport run on the thread of the node.
        let leader = listen(volatile()).spawn_lead(1);
        let other = listen(volatile()).spawn_via(2, Some(&leader));
        let switch = Switch::default();
        let log = BadLog { log: MemoryLog::new(), switch: switch.clone(), local };
        // Calls must fail for this long before the node is not ready.
        let impatient = Config { request_timeout: Duration::from_secs(1), ..config() };
        let follower = listen(impatient).with_log(Box::new(log), Arc::new(MemVfs::default()));
        let follower = follower.spawn_via(3, Some(&leader));
        let nodes = [leader, other, follower];
        nodes[0].voters(3).await;
        // The event loop takes the writes over once it has seen that they are quick.
        for _ in 0..50 {
            nodes[0].put("quick").await;
        }

        eventually(|| nodes[2].mailbox.ready().is_ok()).await;
        switch.set(HANG);
        nodes[0].put("late").await;
        eventually(|| nodes[2].mailbox.ready().is_err()).await;
        switch.set(WORK);
        eventually(|| nodes[2].mailbox.ready().is_ok()).await;
        for node in nodes {
            node.stop().await;
        }
    }
}

#[real(threads)]
async fn the_callers_runtime_writes_no_durable_log_however_quick_it_is() {
    let config = Config { own_thread: false, ..config() };
    let (node, _) = with_fault(PANIC_IN_A_RUNTIME, true, config).await;
    for _ in 0..200 {
        node.propose("next").await.unwrap();
    }
    node.stop().await;
}

#[simulated(multi_thread)]
async fn a_panic_of_the_event_loop_is_contained_and_named() {
    let transport = Switch::default();
    transport.set(PANIC);
    let node = start(&Switch::default(), false, transport, config());
    assert_err!(node.propose("never").await, Error::ShuttingDown);
    let error = node.error().await;
    assert!(matches!(error, Error::Internal { part: "event loop", .. }), "{error}");
    assert_contains(&error, &["as asked"]);
}

/// The node joined, but crashed before it received its first snapshot.
#[simulated(multi_thread)]
async fn a_directory_that_has_joined_and_holds_nothing_reports_which_peers_it_needs() {
    let cluster = ClusterId::from_u128(9);
    let joined = |known: &str| {
        let mut log = MemoryLog::new();
        let incarnation = Incarnation::from_u128(4);
        let cluster = Some((cluster, 4));
        log.identify(&Identity { node_id: 4, incarnation, cluster, boot: 1 }).unwrap();
        let raft = in_memory(&MemoryNetwork::new(1), 4, Journal::default(), config());
        raft.with_log(Box::new(log), Arc::new(MemVfs::default())).spawn_start(4, &[known.into()])
    };
    let remedy = "has received no data from it yet; start it with start or join";
    assert_contains(joined("n4:1").error().await, &[remedy]);
    let node = joined("n1:1");
    let status = node.reports("no member of that cluster answers at n1:1").await;
    assert!(status.health.contains("has joined cluster 00000000000000000000000000000009"));
    node.stop().await;
}
