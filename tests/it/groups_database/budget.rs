//! The databases of a node's groups share its descriptors, caches and threads.

use futures::future::join_all;
use raftline::transport::memory::MemoryNetwork;

use super::workers::{Node, Query, find};
use crate::support::{Calls, eventually, on_disk, within_limit};

/// Only an open database has this file.
const WAL_INDEX: &str = "state.db-shm";

#[real(sockets)]
async fn only_the_last_used_databases_stay_open() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path(), 4);
    for count in 1..=3 {
        for group in 0..8 {
            node.add(group, count).await;
        }
        assert!(find(dir.path(), WAL_INDEX).len() <= 4);
    }
    node.stop().await;
}

#[real(sockets)]
async fn a_quiet_group_keeps_no_wal() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&MemoryNetwork::new(1), (1, 1), on_disk(&dir), 256);
    node.add(0, 1).await;
    eventually(|| find(dir.path(), WAL_INDEX).is_empty()).await;
    let wals = find(dir.path(), "state.db-wal");
    eventually(|| wals.iter().all(|wal| wal.metadata().unwrap().len() == 0)).await;
    assert_eq!(wals.len(), 1);
    node.add(0, 2).await;
    node.stop().await;
}

#[real(sockets)]
async fn a_database_that_is_lost_while_it_is_closed_fails_its_replica() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path(), 1);
    node.add(0, 1).await;
    eventually(|| find(dir.path(), WAL_INDEX).is_empty()).await;
    std::fs::remove_file(&find(dir.path(), "state.db")[0]).unwrap();
    let group = node.sqlite.open("0").await.unwrap();
    assert!(group.local().unwrap().peek(|_| Ok(())).await.is_err());
    node.mailbox.reports("holds another state").await;
    node.stop().await;
}

#[real(threads)]
fn slow_reads_leave_threads_for_the_program_and_for_a_quiet_group() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().max_blocking_threads(140).build().unwrap().block_on(async {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::alone(dir.path(), 256);
        node.probe.hold("query");
        let mut reads = Vec::new();
        for name in 1..=20 {
            let group = node.redb.open(&name.to_string()).await.unwrap();
            let burst = async move { join_all((0..16).map(|_| group.query(Query::Held))).await };
            reads.push(tokio::spawn(burst));
        }
        node.probe.until(|seen| seen.count("query") >= 20 + 64).await;
        within_limit(tokio::task::spawn_blocking(|| ())).await.unwrap();
        node.add(0, 1).await;
        node.probe.release("query");
        for burst in reads {
            assert!(burst.await.unwrap().iter().all(Result::is_ok));
        }
        node.stop().await;
    });
}

/// The limit belongs to the process, so the test runs itself in another one. There, a variable has
/// the number of groups of each kind.
#[cfg(unix)]
#[real(processes)]
async fn groups_work_with_few_descriptors_and_outlast_a_lack_of_them() {
    use rustix::process::{Resource, Rlimit, setrlimit};
    const GROUPS: &str = "RAFTLINE_GROUPS_PER_KIND";
    let Ok(groups) = std::env::var(GROUPS).map(|count| count.parse().unwrap()) else {
        let mut own = std::process::Command::new(std::env::current_exe().unwrap());
        let run = own
            .args(["groups_work_with_few_descriptors", "--ignored"])
            .env(GROUPS, "60")
            .output()
            .unwrap();
        return crate::support::assert_contains(
            String::from_utf8_lossy(&run.stdout),
            &["1 passed"],
        );
    };
    setrlimit(Resource::Nofile, Rlimit { current: Some(256), maximum: Some(256) }).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path(), 256);
    join_all((0..groups).map(|group| node.add(group, 1))).await;
    node.stop().await;

    let node = Node::alone(dir.path(), 256);
    join_all((0..groups).map(|group| node.add(group, 2))).await;
    let views = async |name: usize| {
        let group = node.sqlite.open(&name.to_string()).await.unwrap();
        let answers = join_all((0..8).map(|_| group.query(Query::Quick))).await;
        answers.into_iter().for_each(|count| assert_eq!(count.unwrap(), 2));
        group.mailbox().unwrap().backup(std::io::sink()).await.unwrap();
        group.mailbox().unwrap().compare().await.unwrap();
    };
    join_all((0..groups).map(views)).await;
    node.stop().await;

    // Only databases in redb stay open, and closing one frees too few descriptors for SQLite.
    let dir = tempfile::tempdir().unwrap();
    let node = Node::alone(dir.path(), 8);
    node.add(0, 1).await;
    let closed = node.sqlite.open("0").await.unwrap();
    for name in 1..=8 {
        node.redb.open(&name.to_string()).await.unwrap().propose(0).await.unwrap();
    }
    let taken = Vec::from_iter(std::iter::from_fn(|| std::fs::File::open("/dev/null").ok()));
    assert_eq!(closed.query(Query::Quick).await.unwrap(), 1);
    drop(taken);
    node.stop().await;
}
