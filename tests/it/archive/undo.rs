//! A restore can be undone, or is refused.

use std::sync::atomic::Ordering::Relaxed;

use raftline::testing::advance_wall_clock;

use super::*;

#[simulated]
async fn an_undo_keeps_the_writes_to_groups_that_were_replaced_later() {
    let site = Site::new();
    let (node, kind) = site.groups("1");
    let (_, late) = (kind.open("early").await.unwrap(), kind.open("late").await.unwrap());
    let empty = flush(&node).await;
    let first = node.history().group("words/early").restore(empty).await.unwrap();
    late.propose("meanwhile".into()).await.unwrap();
    node.history().group("words/late").restore(empty).await.unwrap();
    kind.open("untouched").await.unwrap();
    let undone = node.history().restore(first.undo.unwrap()).await.unwrap();
    assert_eq!((undone.states.len(), undone.left_out.len()), (2, 0));
    assert_eq!(late.query(()).await.unwrap(), "meanwhile");
}

#[simulated]
async fn r60_a_replay_that_fails_is_found_before_any_group_is_replaced() {
    let site = Site::new();
    let (old, kind) = site.groups("1");
    for word in ["fine", "poison"] {
        let group = kind.open(word).await.unwrap();
        flush(&old).await;
        group.propose(word.into()).await.unwrap();
    }
    flush(&old).await;
    old.shutdown().await.unwrap();
    let mut node =
        Groups::new(ANY_PORT, logger(), site.config("2")).unwrap().with_archive(site.archive(DAY));
    let (history, kind) =
        (node.mailbox().history(), node.typed("words", |_| Words::<true>::default()));
    tokio::spawn(node.start(1, [""; 0]));
    history.abandon().await.unwrap();
    let group = kind.open("fine").await.unwrap();
    group.propose("live".into()).await.unwrap();
    history.flush().await.unwrap();
    assert_fails(history.clone().foreign().restore(Point::Latest).await, "1 of 2 groups");
    assert_eq!(group.query(()).await.unwrap(), "live");
    let forced = history.clone().foreign().force().restore(Point::Latest).await.unwrap();
    assert_eq!(forced.left_out, ["words/poison"]);
    assert_eq!(group.query(()).await.unwrap(), "fine");
    history.restore(forced.undo.unwrap()).await.unwrap();
    assert_eq!(group.query(()).await.unwrap(), "live");
}

#[simulated]
async fn r55_a_state_without_a_base_is_replaced_only_with_consent() {
    let (site, store) = (Site::new(), Counter::default());
    let node = site.counter(1, &store, None);
    let empty = flush(&node).await;
    node.history().restore(empty).await.unwrap();
    node.propose("").await.unwrap();
    store.1.store(1, Relaxed);
    site.folder("bases").iter().max().map(|newest| fs::write(newest, "rot")).unwrap().unwrap();
    assert_contains(node.history().verify().await.unwrap(), &["the base of the state"]);
    let restore = async |limit| node.with_timeout(limit).history().restore(empty).await;
    assert_times_out(Duration::from_millis(200), restore, "undone: the state waits for a base")
        .await;
    assert_eq!(node.history().ranges().await.unwrap().len(), 2);
    node.history().force().restore(empty).await.unwrap();
    assert_eq!(node.history().ranges().await.unwrap().len(), 3);
}

#[simulated]
async fn r55_an_undo_does_not_rely_on_the_base_before_a_damaged_one() {
    let (site, store) = (Site::new(), Counter::default());
    let config = Config { own_thread: false, ..site.config("1") };
    let raft = Raft::new(ANY_PORT, store.clone(), logger(), config).unwrap();
    let node = raft.with_archive(site.archive(DAY), |_| Ok(Counter::default())).spawn_lead(1);
    let empty = flush(&node).await;
    let first = site.folder("bases").remove(0);
    node.propose("").await.unwrap();
    flush(&node).await;
    advance_wall_clock(DAY / 2);
    until(|| site.folder("bases").len() > 1).await;
    node.propose("").await.unwrap();
    store.1.store(1, Relaxed);
    // The ledger lists a base a moment after its upload.
    while node.history().verify().await.unwrap().problems.is_empty() {
        let second = site.folder("bases").into_iter().filter(|base| *base != first);
        second.for_each(|base| fs::write(base, "rot").unwrap());
    }
    let restore = async |limit| node.with_timeout(limit).history().restore(empty).await;
    assert_times_out(Duration::from_millis(200), restore, "undone: the state waits for a base")
        .await;
}

#[simulated]
async fn r55_a_state_after_a_lost_segment_is_not_replaced_until_it_has_a_base() {
    for is_latest in [false, true] {
        let site = Site::new();
        let (node, words) = site.words("1").await;
        let early = add(&words, "early").await;
        add(&words, "late").await;
        fs::remove_file(&site.holding("late")[0]).unwrap();
        match is_latest {
            false => assert_fails(node.history().restore(early).await, "could not be undone"),
            true => assert_fails(node.history().restore(Point::Latest).await, "Put it back"),
        }
        flush(&node).await;
        let undo = node.history().restore(early).await.unwrap().undo.unwrap();
        let past = node.history().open::<Words>(undo).await.unwrap();
        assert_eq!(past.query(()).await.unwrap(), "early late");
    }
}
