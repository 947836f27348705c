//! One node: proposals, queries, outcomes.

use raftline::{Config, Error, Role};

use crate::support::{Spawn, assert_err, config, listen, number, on_disk, volatile};

#[simulated]
async fn a_single_node_leads_applies_answers_and_stops() {
    let dir = tempfile::tempdir().unwrap();
    let node = listen(on_disk(dir.path().join("d"))).spawn_lead(1);
    let mailbox = node.mailbox.clone();
    assert_eq!(number(&mailbox.propose(b"a".to_vec()).await.unwrap()), 1);
    let many = mailbox.propose_many([b"b".to_vec(), b"reject".to_vec(), b"".to_vec()]).await;
    assert_eq!(number(many[0].as_ref().unwrap()), 2);
    assert!(matches!(&many[1], Err(Error::Rejected(r)) if r.contains("as asked")));
    assert_eq!(number(many[2].as_ref().unwrap()), 3);
    assert_eq!(mailbox.query(b"1".to_vec()).await.unwrap(), b"b");
    let status = mailbox.status().await.unwrap();
    assert_eq!((status.role, status.leader_id), (Role::Leader, 1));
    node.stop().await;
    assert!(matches!(mailbox.propose(b"x".to_vec()).await, Err(Error::ShuttingDown)));
}

/// The future must be boxed. An `async fn` would inline the whole startup code, which every build
/// of an application would then compile again.
#[test]
fn the_future_of_a_node_is_a_pointer() {
    let raft = listen(config());
    assert_eq!(size_of_val(&raft.lead(1)), 2 * size_of::<usize>());
}

#[simulated]
async fn a_volatile_node_works_and_leaves_nothing_behind() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("d");
    let node = listen(Config { data_dir: Some(dir.clone()), ..volatile() }).spawn_lead(1);
    assert_eq!(number(&node.propose("a").await.unwrap()), 1);
    node.stop().await;
    assert!(!dir.exists());
}

#[simulated]
async fn what_the_store_does_not_accept_never_enters_the_log() {
    let root = tempfile::tempdir().unwrap();
    let node = listen(on_disk(root.path().join("d"))).spawn_lead(1);
    assert_eq!(number(&node.propose("valid").await.unwrap()), 1);
    let before = node.status().await.unwrap().last_index;
    let refused = assert_err!(node.propose("invalid").await, Error::Invalid(_));
    assert_eq!(refused.outcome(), raftline::Outcome::NotApplied);
    assert_eq!(node.status().await.unwrap().last_index, before);
    node.stop().await;
}
