//! Compatibility with data stored since 0.6.0: short-lived keys, the agreed program version, migrations
//! that cascade only where their tool does, and a changed replay without an undo copy.

use raftline::transport::PROTOCOL;
use raftline::{Checks, Config, Raft};

use super::seats::{self, Rule};
use super::third::small_segments;
use super::{Released, books, each, posts, release};
use crate::support::{Calls, Spawn};

/// The releases before 0.6.0.
const EARLIER: &[&str] = &["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"];

/// The releases since then that commit a changed replay. Later ones hold the node instead.
const COMMITTING: [&str; 3] = ["0.6.0", "0.7.0", "0.8.0"];

/// The log repeats each key before and after its 15 minutes, so another lifetime gives other rows.
#[simulated(multi_thread)]
async fn short_lived_keys_of_a_release_expire_at_the_same_entries_in_a_replay() {
    for kind in ["format-2", "sqlite", "redb"] {
        each(Released::without(EARLIER, &format!("short-keys-{kind}")), async |released| {
            let (node, book) = books::lead(kind, released.root(), small_segments()).unwrap();
            assert_eq!(book.rows().await.unwrap(), released.rows(kind), "{kind}");
            node.crash().await.unwrap();
        })
        .await;
    }
}

#[simulated(multi_thread)]
async fn a_replay_has_the_program_versions_of_a_release_and_its_rebuild_keeps_the_rows() {
    each(Released::without(EARLIER, posts::STATE), async |released| {
        let (node, handle) = posts::lead::<2>(released.root(), small_segments()).unwrap();
        assert_eq!(handle.query(()).await.unwrap(), released.rows(posts::STATE));
        node.crash().await.unwrap();
    })
    .await;
}

#[simulated(multi_thread)]
async fn a_changed_replay_that_a_release_has_committed_is_still_reported() {
    let copy = |name| Released::copy(release(name), seats::STATE);
    each(COMMITTING.map(copy), async |released| {
        let root = released.root();
        let (node, handle) = seats::lead(Rule::New, root, small_segments()).unwrap();
        assert_eq!(handle.query(()).await.unwrap(), seats::after_replay());
        node.0.until(|s| s.protocol == PROTOCOL && s.health.contains("[replay-differs 1]")).await;
        node.crash().await.unwrap();
    })
    .await;
}

#[simulated(multi_thread)]
async fn a_node_that_a_release_has_held_stays_held_until_the_replay_is_accepted() {
    let earlier = [EARLIER, &COMMITTING].concat();
    each(Released::without(&earlier, seats::STATE), async |released| {
        let (node, handle) = seats::lead(Rule::New, released.root(), small_segments()).unwrap();
        node.0.until(|status| status.health.contains("[replay-differs 1]")).await;
        assert!(handle.query(()).await.is_err());
        node.crash().await.unwrap();

        let data_dir = Some(released.root().join("1"));
        let config = Config { data_dir, program_version: Rule::New as u32, ..small_segments() };
        let (raft, handle) = Raft::redb("127.0.0.1:0", Rule::New, books::logger(), config).unwrap();
        let node = raft.with_checks(Checks::default().accept_changed_replay(2)).spawn_lead(1);
        node.until(|status| status.is_leader()).await;
        assert_eq!(handle.query(()).await.unwrap(), seats::after_replay());
        node.stop().await;
    })
    .await;
}
