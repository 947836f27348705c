//! How a node copes with its host application: runtimes, loggers, connections.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::executor::block_on;
use futures::future::BoxFuture;
use raftline::transport::memory::MemoryNetwork;
use raftline::{Config, Consistency, Error, Mailbox, Raft, Result};
use slog::{Drain, Level, Logger, o};
use tokio::runtime::{Builder, Runtime};

use crate::support::{
    ANY_PORT, Calls, Journal, Lines, Spawn, assert_contains, config, listen, logger, number,
    on_disk, volatile,
};

fn single(logger: Logger) -> Raft<Journal> {
    let transport = Arc::new(MemoryNetwork::new(1).endpoint("n1:1"));
    Raft::with_transport(transport, "n1:1", Journal::default(), logger, volatile()).unwrap()
}

fn without_timers() -> Runtime {
    Builder::new_current_thread().build().unwrap()
}

/// Exercises the `Mailbox` calls that do not stop the node.
async fn every_call(mailbox: &Mailbox) {
    mailbox.propose("a").await.unwrap();
    for outcome in mailbox.propose_many(["b", "c"]).await {
        outcome.unwrap();
    }
    mailbox.query(Vec::new()).await.unwrap();
    mailbox.query_with(Vec::new(), Consistency::Stale).await.unwrap();
    mailbox.status().await.unwrap();
    mailbox.members().await.unwrap();
    mailbox.until(|s| s.leader_id == 1).await;
    mailbox.update_member(1, None, Some("here".into())).await.unwrap();
    mailbox.resign().await.unwrap_err();
    mailbox.transfer_leadership(9).await.unwrap_err();
    mailbox.leave().await.unwrap_err();
    let soon = mailbox.with_timeout(Duration::from_millis(1));
    assert!(matches!(soon.wait_for(|_| false).await, Err(Error::Timeout)), "deadlines hold");
    soon.add_voter(2, "n2:1").await.unwrap_err();
}

#[real(threads)]
fn a_mailbox_works_outside_of_tokio_and_without_timers() {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let ways: [fn(BoxFuture<'_, ()>); 2] =
        [|calls| block_on(calls), |calls| without_timers().block_on(calls)];
    for elsewhere in ways {
        let raft = single(logger());
        let mailbox = raft.mailbox();
        let node = runtime.spawn(raft.lead(1));
        elsewhere(Box::pin(every_call(&mailbox)));
        elsewhere(Box::pin(async { mailbox.shutdown().await.unwrap() }));
        runtime.block_on(node).unwrap().unwrap();
    }
}

#[real(threads)]
fn a_node_that_is_started_without_timers_explains_how_to_build_the_runtime() {
    type Start = fn(Raft<Journal>) -> BoxFuture<'static, Result<()>>;
    let starts: [Start; 3] = [
        |raft| Box::pin(raft.start(1, Vec::<String>::new())),
        |raft| Box::pin(raft.lead(1)),
        |raft| Box::pin(raft.join(1, "n1:1".to_owned(), None, "n2:1".to_owned())),
    ];
    for start in starts {
        let bare = || without_timers().block_on(start(single(logger())));
        for error in [bare().unwrap_err(), block_on(start(single(logger()))).unwrap_err()] {
            assert_contains(&error, &["enable_all()"]);
        }
    }
    let raft = Raft::new(ANY_PORT, (), logger(), Config::default()).unwrap();
    let found = without_timers()
        .block_on(raft.find_leader_info(vec![raft.listen_addr().unwrap().to_owned()]));
    assert_eq!(found.unwrap(), None, "this one works everywhere");
}

#[real(sockets)]
fn a_node_listens_at_the_first_address_that_it_can_have() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let addrs = [taken.local_addr().unwrap(), "127.0.0.1:0".parse().unwrap()];
    let bind = |at: &[std::net::SocketAddr]| {
        Raft::new(at, Journal::default(), logger(), volatile()).map(|_| ())
    };
    bind(&addrs).unwrap();
    let error = bind(&addrs[..1]).unwrap_err().to_string();
    assert!(error.contains(&addrs[0].to_string()), "{error}");
}

/// `ShuttingDown` must not be retryable, or a retry loop would outlive its node.
#[real(sockets)]
fn a_node_that_ends_is_not_asked_again() {
    let mailbox = single(logger()).mailbox();
    let error = block_on(mailbox.propose("a")).unwrap_err();
    assert!(matches!(error, Error::ShuttingDown) && !error.is_retryable(), "{error}");
}

/// A log file whose disk becomes full.
struct Disk(Arc<AtomicBool>);

impl io::Write for Disk {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let full = self.0.load(Ordering::Relaxed);
        if full { Err(io::ErrorKind::StorageFull.into()) } else { Ok(bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[real(threads, multi_thread)]
async fn a_log_that_cannot_be_written_costs_lines_and_never_the_node() {
    for from_the_start in [true, false] {
        let full = Arc::new(AtomicBool::new(from_the_start));
        let file = slog_term::PlainSyncDecorator::new(Disk(full.clone()));
        let log = Logger::root(slog_term::FullFormat::new(file).build().fuse(), o!());
        assert!(
            !from_the_start || catch_unwind(AssertUnwindSafe(|| slog::info!(log, "x"))).is_err(),
            "the logger alone panics"
        );
        let node = single(log).spawn_lead(1);
        node.propose("a").await.unwrap();
        full.store(true, Ordering::Relaxed);
        // Adding a member writes a log line.
        node.add_learner(2, "n2:1").await.unwrap();
        node.propose("b").await.unwrap();
        node.stop().await;
    }
}

#[real(sockets, multi_thread)]
async fn a_peer_that_is_lost_is_in_the_users_log() {
    let lines = Lines::default();
    let one = Raft::new(ANY_PORT, Journal::default(), lines.logger(), volatile()).unwrap();
    let two = listen(volatile());
    let addrs = [&one, &two].map(|raft| raft.listen_addr().unwrap().to_owned());
    let (first, second) = (one.spawn_start(1, &addrs), two.spawn_start(2, &addrs));
    first.propose("a").await.unwrap();
    second.crash().await;
    lines.until(Level::Info, "unreachable").await;
    first.crash().await;
}

fn without_own_thread(dir: &std::path::Path, logger: Logger) -> Raft<Journal> {
    let config = Config { own_thread: false, ..on_disk(dir) };
    Raft::new(ANY_PORT, Journal::default(), logger, config).unwrap()
}

#[real(threads)]
async fn a_node_warns_if_the_callers_runtime_is_blocked_and_leaves_no_task_in_it() {
    let (dir, lines) = (tempfile::tempdir().unwrap(), Lines::default());
    let node = without_own_thread(dir.path(), lines.logger()).spawn_lead(1);
    node.add_learner(2, "127.0.0.1:1").await.unwrap();
    // This blocks the only thread that could answer.
    let blocked = block_on(node.with_timeout(5 * config().heartbeat).status());
    assert!(matches!(blocked, Err(Error::Timeout)), "{blocked:?}");
    lines.until(Level::Warning, "the runtime was blocked").await;
    node.propose("a").await.unwrap();
    node.stop().await;
    assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), 0);
}

#[real(threads)]
fn a_runtime_that_is_dropped_under_its_node_frees_the_directory_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    for count in 1..=3 {
        let runtime = Runtime::new().unwrap();
        let raft = without_own_thread(dir.path(), logger());
        let mailbox = raft.mailbox();
        runtime.spawn(raft.lead(1));
        assert_eq!(number(&block_on(mailbox.propose("a")).unwrap()), count);
        drop(runtime);
        block_on(mailbox.shutdown()).unwrap();
    }
}

#[real(sockets)]
fn a_node_refuses_to_share_a_runtime_without_sockets() {
    let dir = tempfile::tempdir().unwrap();
    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    let error = runtime.block_on(without_own_thread(dir.path(), logger()).lead(1)).unwrap_err();
    assert_contains(&error, &["enable_all()"]);
}
