//! After a restore, no index and no term of the old cluster is used again.

use futures::StreamExt;
use raftline::offline::{self, RecoverOptions};

use super::{back_up, running};
use crate::support::{Calls, Journal, alone, config};

#[simulated(multi_thread)]
async fn each_cluster_from_a_backup_begins_above_all_earlier_ones() {
    let root = tempfile::tempdir().unwrap();
    let (_cluster, old) = running(1, |_| Journal::default()).await;
    old.put("a").await;
    let mut backups = vec![back_up(&old).await];
    let mut index = old.propose_indexed("lost").await.unwrap().index;
    let mut term = old.status().await.unwrap().term;
    // The first backup twice, then one of a restored cluster twice.
    for (round, backup) in [0, 0, 1, 1].into_iter().enumerate() {
        let dir = root.path().join(round.to_string());
        offline::restore_backup(&backups[backup], &dir, 1, "a:1").unwrap();
        let node = alone(&dir, Journal::default(), config());
        let first = node.propose_indexed("new").await.unwrap().index;
        assert!(index < first && first < 1 << 53, "round {round}: index {first} after {index}");
        let missed = node.changes(index).next().await.unwrap().unwrap_err();
        assert!(missed.through > index, "{missed}");
        let now = node.status().await.unwrap().term;
        assert!(now > term, "round {round}: term {now} after {term}");
        backups.push(back_up(&node.mailbox).await);
        (index, term) = (node.propose_indexed("lost").await.unwrap().index, now);
        node.stop().await;
    }
}

#[simulated(multi_thread)]
async fn a_foreign_backup_raises_the_term_above_that_of_its_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let node = alone(dir.path(), Journal::default(), config());
    node.put("a").await;
    node.stop().await;
    let force = RecoverOptions { force: true, ..RecoverOptions::default() };
    offline::recover(dir.path(), &force).unwrap();
    let old = alone(dir.path(), Journal::default(), config());
    let backup = back_up(&old.mailbox).await;
    let term = old.status().await.unwrap().term;
    old.stop().await;
    for nodes in [1, 3] {
        let (_cluster, new) = running(nodes, |_| Journal::default()).await;
        new.restore_foreign(&backup).await.unwrap();
        assert!(new.status().await.unwrap().term > term);
        assert_eq!(new.count().await, 1);
    }
}

#[simulated(multi_thread)]
async fn a_feed_from_an_index_that_the_cluster_has_not_reached_has_missed() {
    let (_cluster, mailbox) = running(3, |_| Journal::default()).await;
    let reached = mailbox.propose_indexed("a").await.unwrap().index;
    let (mut own, mut foreign) = (mailbox.changes(reached), mailbox.changes(reached + 20));
    mailbox.read_index().await.unwrap();
    for _ in 0..30 {
        mailbox.put("b").await;
    }
    assert!(foreign.next().await.unwrap().unwrap_err().through < reached + 20);
    assert!(foreign.next().await.is_none());
    assert_eq!(own.next().await.unwrap().unwrap().command, b"b");
}
