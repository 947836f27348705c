//! Compatibility with data stored since 0.5.0: format 4, imports, generated keys, the digests of
//! commands and replies, and an undo copy.

use std::fs;
use std::path::PathBuf;

use raftline::transport::PROTOCOL;

use super::notes::{self, Notes};
use super::seats::{self, COPIED, Rule, SOLD};
use super::third::{restore, small_segments};
use super::{Released, each, release};
use crate::support::{Calls, assert_contains, within_limit};

/// The releases before 0.5.0.
const EARLIER: &[&str] = &["0.1.0", "0.2.0", "0.3.0", "0.4.0"];

/// The node was bootstrapped from the import, so its rows have the tokens of a restored `Raft`.
#[simulated(multi_thread)]
async fn format_4_of_a_release_is_read_from_snapshot_log_and_import() {
    each(Released::without(EARLIER, notes::STATE), async |released| {
        let rows = released.rows(notes::STATE);
        let start = || notes::lead(released.root(), small_segments()).unwrap();
        let (node, handle) = start();
        assert_eq!(handle.read(Notes::rows).await.unwrap(), rows);
        assert_eq!(handle.propose(Some(None)).await.unwrap(), Some(None));
        let health = node.0.until(|status| status.protocol == PROTOCOL).await.health;
        assert!(!health.contains("replay-differs"), "{health}");
        node.crash().await.unwrap();

        released.bootstrap_from(released.backup_of(notes::STATE)).await;
        let (node, handle) = start();
        assert_eq!(handle.read(Notes::rows).await.unwrap(), rows[..1]);
        node.crash().await.unwrap();
    })
    .await;
}

/// The directory in which 0.5.0 has left an undo copy, and the path of that. No later release
/// writes one.
fn with_undo_copy() -> (Released, PathBuf) {
    let released = Released::copy(release("0.5.0"), seats::STATE);
    let copy = released.dirs[&1].join("snapshots").join("before-replay-23.snap");
    (released, copy)
}

#[simulated(multi_thread)]
async fn a_database_with_an_undo_copy_opens_and_leaves_the_copy_as_it_is() {
    let (released, copy) = with_undo_copy();
    let bytes = fs::read(&copy).unwrap();
    assert!(released.dirs[&1].join("reply-digests").exists());
    let (node, handle) = seats::lead(Rule::New, released.root(), small_segments()).unwrap();
    assert_eq!(handle.query(()).await.unwrap(), seats::after_replay());
    assert!(handle.propose(SOLD).await.unwrap());
    node.crash().await.unwrap();
    assert_eq!(fs::read(copy).unwrap(), bytes);
}

/// Release 0.5.0 was killed while it restored the copy.
#[simulated(multi_thread)]
async fn an_empty_database_is_restored_from_its_undo_copy() {
    let (released, copy) = with_undo_copy();
    fs::remove_dir_all(released.dirs[&1].join("redb")).unwrap();
    for _ in 0..2 {
        let (node, handle) = seats::lead(Rule::Old, released.root(), small_segments()).unwrap();
        assert_eq!(handle.query(()).await.unwrap(), Vec::from_iter(0..SOLD));
        node.crash().await.unwrap();
    }
    assert!(copy.exists());
}

#[simulated(multi_thread)]
async fn the_report_of_a_changed_replay_names_the_undo_copy_and_a_restore_goes_back_to_it() {
    let (released, copy) = with_undo_copy();
    let advice = ["before-replay-23.snap", "`raftctl restore FILE`", "after entry 23"];
    assert_contains(raftline::offline::inspect(&released.dirs[&1]).unwrap(), &advice);
    let (node, handle) = seats::lead(Rule::Old, released.root(), small_segments()).unwrap();
    assert_eq!(handle.query(()).await.unwrap(), seats::after_replay());
    let status = node.0.until(|status| status.protocol == PROTOCOL).await;
    assert_contains(&status.health, &["[replay-differs 1]"]);
    assert_contains(&status.health, &advice);

    within_limit(restore(&node.0, &copy)).await;
    assert_eq!(handle.query(()).await.unwrap(), Vec::from_iter(0..COPIED));
    node.0.until(|status| !status.health.contains("replay-differs")).await;
    node.crash().await.unwrap();
}
