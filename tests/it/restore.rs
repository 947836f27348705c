//! A backup replaces the state of a running cluster.

mod every_node;
mod numbers;
mod passes;
mod sources;

use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use raftline::testing::cluster::Cluster;
use raftline::{Config, Error, Mailbox, Outcome, Store};
use tempfile::NamedTempFile;

use crate::durable::{ByHand, Disk};
use crate::support::{
    Calls, DEADLINE, Journal, alone, assert_contains, assert_fails, cluster_of, config, number,
    power_cycle,
};
use crate::synced::files_are;

async fn running<S: Store>(
    nodes: u64,
    store: impl Fn(u64) -> S + Send + Sync + 'static,
) -> (Cluster<S>, Mailbox) {
    // A restore retries an unreachable member for this long.
    let config = Config { request_timeout: Duration::from_secs(10), ..config() };
    let cluster = cluster_of(nodes, config, store).await;
    let last = cluster.mailbox(nodes).unwrap().with_timeout(DEADLINE);
    (cluster, last)
}

async fn back_up(mailbox: &Mailbox) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    mailbox.backup(file.reopen().unwrap()).await.unwrap();
    file
}

/// Restores a backup. Retries if the leader changes, as it may on a busy machine.
async fn restore(mailbox: &Mailbox, backup: &Path) {
    for _ in 0..5 {
        match mailbox.restore(backup).await {
            Err(Error::Dropped | Error::Unknown { .. }) => {}
            ended => return assert!(ended.unwrap() > 0),
        }
    }
    panic!("no restore has ended");
}

/// Restores a backup of several chunks. Checks the state after a crash of all nodes, and on a new
/// member.
async fn goes_back<S: Store>(store: impl Fn(u64) -> S + Send + Sync + 'static) {
    let (mut cluster, mailbox) = running(3, store).await;
    let before = number(&mailbox.put(vec![7; 600_000]).await);
    let backup = back_up(&mailbox).await;
    mailbox.put("undone").await;
    let mut changes = mailbox.changes(mailbox.read_index().await.unwrap());
    restore(&mailbox, backup.path()).await;
    assert_eq!(number(&mailbox.put("a").await), before + 1);
    assert!(changes.next().await.unwrap().is_err(), "a cache must be filled anew");
    let mut all = power_cycle(&mut cluster).await;
    all.push(cluster.add(4).unwrap());
    for mailbox in &all {
        assert_eq!(mailbox.count().await, before + 1);
    }
}

#[simulated(multi_thread)]
async fn r27_every_member_goes_back_also_after_a_crash_and_a_later_one_too() {
    goes_back(|_| Journal::default()).await;
    let disks: [Disk; 5] = std::array::from_fn(|_| Disk::syncing());
    goes_back(move |id| disks[id as usize].open()).await;
}

#[simulated(multi_thread)]
async fn a_backup_that_cannot_be_restored_changes_nothing() {
    let (mut cluster, mailbox) = running(3, |_| Journal::default()).await;
    let backup = back_up(&mailbox).await;
    mailbox.put("stays").await;
    let refused = async |path: &Path, why: &str| {
        let error = mailbox.restore(path).await.unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
        assert_eq!((error.outcome(), mailbox.count().await), (Outcome::NotApplied, 1));
    };
    let (bytes, bad) = (fs::read(&backup).unwrap(), NamedTempFile::new().unwrap());
    let (last, head) = bytes.split_last().unwrap();
    for end in [&[][..], &[last ^ 1], &[*last, 0]] {
        fs::write(&bad, [head, end].concat()).unwrap();
        refused(bad.path(), "cannot be read").await;
    }
    let (_other, stranger) = running(1, |_| Journal::default()).await;
    refused(back_up(&stranger).await.path(), "restore_foreign").await;
    cluster.stop(2).await.unwrap();
    refused(backup.path(), "node 2 did not take it").await;
    mailbox.add_learner(9, "absent:1").await.unwrap();
    refused(backup.path(), "node 9 has not joined").await;
}

#[simulated(multi_thread)]
async fn a_store_with_an_index_of_its_own_refuses_a_backup() {
    let (_cluster, mailbox) = running(1, |_| ByHand::default()).await;
    assert_fails(mailbox.restore(back_up(&mailbox).await).await, "restores_at_any_index");
}

#[simulated(multi_thread)]
async fn the_old_state_outlives_a_backup_that_the_store_cannot_read() {
    let (_other, stranger) = running(1, |_| ByHand::default()).await;
    stranger.put("a").await;
    let dir = tempfile::tempdir().unwrap();
    let node = alone(dir.path(), Journal::default(), config());
    node.put("stays").await;
    let error = node.restore_foreign(back_up(&stranger).await).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
    let Err(Error::StoreFailed { index, remedy, .. }) = node.task.await.unwrap() else { panic!() };
    assert_contains(remedy, &["skip_apply"]);
    node.mailbox.shutdown().await.unwrap();
    let skips = Config { skip_apply: vec![index], ..config() };
    let node = alone(dir.path(), Journal::default(), skips);
    assert_eq!(node.count().await, 1);
    files_are(&node.mailbox, dir.path(), |name| !name.starts_with("backup")).await;
    node.stop().await;
}
