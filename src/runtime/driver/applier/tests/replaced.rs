//! What becomes of work that waits for the Store when a newer snapshot comes from a peer.

use super::*;
use crate::consensus::node::event::SnapshotEvent;

fn job(rig: &Rig, index: Index) -> Job {
    Job::Install { meta: Box::new(rig.snapshot(index, b"s")) }
}

/// The Store hangs in an apply; whatever waits behind it is answered and gone at once.
#[tokio::test(start_paused = true)]
async fn a_newer_snapshot_takes_the_place_of_what_the_store_has_not_begun() {
    let (mut rig, store) = scripted();
    let begun = rig.apply(2, &["gated"]);
    rig.begun().await;
    let large = "x".repeat(1 << 20);
    let waiting = [rig.apply(3, &[&large]), rig.apply(4, &["b", "c"])];
    rig.capture(4);
    let read = rig.query(Some("state"));
    assert_eq!(rig.applier.push([job(&rig, 9)]), None, "no other snapshot waited");
    assert_reply_lost(waiting.into_iter().flatten()).await;
    let above = rig.apply(10, &["d"]);
    assert_eq!(rig.applier.push([job(&rig, 12)]), Some(12), "it takes the place of the one at 9");
    assert_reply_lost(above).await;
    assert!(matches!(rig.event().await, Event::Snapshot(SnapshotEvent::CaptureReplaced)));
    store.gate.notify_one();
    assert_eq!(answers(begun).await, [(2, "gated=1".into())], "what was begun is not cancelled");
    assert_eq!(applied(rig.event().await), 2);
    assert!(matches!(rig.event().await, Event::Installed { index: 12 }));
    assert_eq!(reply_of(read).await, (12, "s".into()), "from the newer state");
    assert_eq!(rig.finish().await.unwrap().state, ["s"]);
}

/// Entries that were taken together with those that the Store is at are replaced as well.
#[tokio::test(start_paused = true)]
async fn a_snapshot_covers_the_rest_of_what_was_taken_at_once() {
    let (rig, store) = scripted();
    let many = ["x"; MAX_BATCH];
    let (first, rest) = (rig.apply(2, &["gated"]), [rig.apply(3, &many), rig.apply(4, &["b"])]);
    rig.begun().await;
    rig.applier.push([job(&rig, 9)]);
    store.gate.notify_one();
    assert_eq!(answers(first).await.len(), 1);
    let [begun, covered] = rest;
    assert_eq!(answers(begun).await.len(), many.len());
    assert_reply_lost(covered).await;
    assert_eq!(rig.finish().await.unwrap().state, ["s"]);
    assert_eq!(store.batches.lock().unwrap().len(), 1);
}

/// The file of a snapshot goes when a newer one is to be restored; the Store may be about to read it.
#[test]
fn a_snapshot_whose_file_went_for_a_newer_one_is_passed_over() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).max_blocking_threads(1).build().unwrap();
    runtime.block_on(async {
        let mut rig = Rig::new(Scripted::default());
        // Nothing is read from the disk before this ends.
        let (release, held) = mpsc::channel::<()>();
        let holds = tokio::task::spawn_blocking(move || held.recv());
        let (old, new) = (job(&rig, 9), job(&rig, 12));
        rig.applier.snapshots.retain(12, |_| false).unwrap();
        assert_eq!(rig.applier.push([old]), None);
        rig.begun().await;
        assert_eq!(rig.applier.push([new]), None, "the other was begun");
        drop(release);
        assert!(holds.await.unwrap().is_err());
        assert!(matches!(rig.event().await, Event::Installed { index: 12 }));
        assert!(!rig.sink().is_reported());
    });
}

/// What was kept from the Store for a moment reaches it as one: it restores once.
#[tokio::test(start_paused = true)]
async fn of_several_snapshots_at_once_the_newest_is_restored() {
    let mut rig = Rig::new(Scripted::default());
    let (between, waiters) = entry(10, &["a"]);
    let jobs = [job(&rig, 9), Job::Apply(vec![between]), job(&rig, 12)];
    assert_eq!(rig.applier.push(jobs), Some(12));
    assert_reply_lost(waiters).await;
    assert!(matches!(rig.event().await, Event::Installed { index: 12 }));
}

/// The snapshot holds the effect of the command.
async fn assert_reply_lost(waiters: impl IntoIterator<Item = Waiter<Applied>>) {
    for waiter in waiters {
        let answer = waiter.wait(LONG).await;
        assert!(matches!(answer, Err(Error::ReplyLost { .. })), "{answer:?}");
    }
}
