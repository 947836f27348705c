//! A database in a process without free file descriptors.

use std::sync::Arc;
use std::time::Duration;

use raftline::Error;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::cluster::{Node, read, write};
use super::rollouts::Site;
use super::run;
use crate::support::{Calls, assert_contains, assert_err, within_limit};

const FILL: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 180) \
    INSERT INTO audit SELECT zeroblob(100000) FROM n";
/// The journal of its savepoint outgrows the memory, and needs a file.
const UPDATE: &str = "no descriptors; ignore UPDATE audit SET name = zeroblob(length(name) + 1)";
const LENGTHS: &str = "SELECT DISTINCT length(name) FROM audit";

pub(super) fn set_limit(files: u64) {
    setrlimit(Resource::Nofile, Rlimit { current: Some(files), ..getrlimit(Resource::Nofile) })
        .unwrap();
}

/// The limit and the working directory belong to the process, so a test that changes them runs
/// itself in another one.
pub(super) fn is_alone(test: &str) -> bool {
    const ALONE: &str = "RAFTLINE_TEST_IS_ALONE";
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let mut own = std::process::Command::new(std::env::current_exe().unwrap());
    let output = own.args([test, "--ignored"]).env(ALONE, "1").output().unwrap();
    assert_contains(String::from_utf8_lossy(&output.stdout), &["1 passed"]);
    false
}

/// Returns once a command has waited for longer than one that counts as hung.
async fn starve(node: &Node<1>) {
    let handle = node.1.with_timeout(Duration::from_secs(3));
    assert_err!(handle.propose(UPDATE.to_owned()).await, Error::Unknown { .. });
    let health = node.0.reports("out-of-files").await.health;
    assert!(!health.contains("command-hangs"), "{health}");
}

#[real(processes, multi_thread)]
async fn a_command_waits_for_a_descriptor_until_its_node_stops() {
    if !is_alone("a_command_waits_for_a_descriptor") {
        return;
    }
    let site = Site::new(1);
    let node = site.raft::<1>(1, 1);
    write(&node, FILL).await;
    starve(&node).await;
    set_limit(256);
    assert_eq!(read(&node, LENGTHS).await, "1: 100001");
    node.0.until(|status| !status.health.contains("out-of-files")).await;

    starve(&node).await;
    node.0.stop().await;
    set_limit(256);
    let db = super::outside(&site.dir.path().join("1/sqlite"));
    assert_eq!(db.query_row(LENGTHS, [], |row| row.get::<_, u32>(0)).unwrap(), 100_001);
}

#[real(processes, multi_thread)]
async fn a_read_without_a_descriptor_can_be_retried_and_gives_no_partial_answer() {
    if !is_alone("a_read_without_a_descriptor") {
        return;
    }
    let site = Site::new(1);
    let node = site.raft::<1>(1, 1);
    write(&node, FILL).await;
    let sort = "no descriptors; discard SELECT name FROM audit ORDER BY name";
    assert_err!(node.1.peek(move |tx| run(tx, sort)).await, Error::NotReady { .. });

    // Each of these reads keeps its connection, so one of them needs a new one.
    let gate = Arc::new(tokio::sync::RwLock::new(()));
    let closed = gate.write().await;
    let reads = (0..8).map(|_| {
        let gate = gate.clone();
        node.1.peek(move |_| {
            drop(gate.blocking_read());
            Ok(())
        })
    });
    assert_err!(within_limit(futures::future::try_join_all(reads)).await, Error::NotReady { .. });
    drop(closed);
    set_limit(256);
    assert_eq!(read(&node, LENGTHS).await, "1: 100000");
    node.0.stop().await;
}
