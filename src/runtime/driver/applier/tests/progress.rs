//! What the task reports while a batch or a replay takes long.

use super::applies::Plain;
use super::ends::logged_replica;
use super::*;
use crate::consensus::node::event::StoreEvent;

/// Lets ticks of 100 ms pass, and returns at how many the Store was reported as busy.
async fn busy_ticks(applier: &Arc<Applier>, ticks: usize) -> usize {
    for _ in 0..ticks {
        tokio::time::sleep(Duration::from_millis(100)).await;
        applier.check_progress();
    }
    let posted = applier.replica.posted().completions;
    posted.iter().filter(|event| matches!(event, Event::Store(StoreEvent::Busy))).count()
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_busy_for_as_long_as_its_commands_return() {
    let (replica, lines) = logged_replica(Config::default());
    let rig = Rig::from(origin(1, &new_notes()), Plain, replica);
    let waiters = rig.apply(2, &["30"; 101]);
    assert_eq!(busy_ticks(&rig.applier, 30).await, 30);
    answers(waiters).await;
    assert!(lines.0.lock().unwrap().is_empty());

    let _waiters = rig.apply(3, &["60000"; 101]);
    assert_eq!(busy_ticks(&rig.applier, 30).await, 0);
    assert!(lines.0.lock().unwrap().concat().contains("still busy with one call"));
}

#[tokio::test(start_paused = true)]
async fn a_store_that_takes_whole_batches_is_allowed_time_for_each_command() {
    for (commands, ticks) in [(1, 0), (206, 20)] {
        let (rig, _) = scripted();
        let _waiters = rig.apply(2, &vec!["gated"; commands]);
        assert_eq!(busy_ticks(&rig.applier, 30).await, ticks);
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_replay_reports_each_percent_and_logs_at_intervals() {
    let (replica, lines) = logged_replica(Config { slow_apply: LONG, ..Config::default() });
    let rig = Rig::from(Origin { last: 10_001, ..origin(1, &new_notes()) }, Plain, replica);
    let waiters = (2..402).flat_map(|index| rig.apply(index, &["30"])).collect();
    answers(waiters).await;
    let posted = rig.applier.replica.posted().completions;
    assert_eq!(Vec::from_iter(posted.into_iter().map(applied)), [101, 201, 301, 401]);
    assert_eq!(*lines.0.lock().unwrap(), ["replaying the log"]);
}

#[tokio::test(start_paused = true)]
async fn the_wait_after_an_interrupted_replay_is_no_hang_and_advises_no_skip() {
    let (replica, lines) = logged_replica(Config::default());
    let replica = Arc::into_inner(replica).unwrap().joined(membership(1, &[1, 2, 3]));
    let notes = new_notes();
    notes.add(Note::Applying { first: 2, last: 2 }).unwrap();
    let rig = Rig::from(Origin { last: 3, ..origin(1, &notes) }, Plain, replica);
    let _interrupted = rig.apply(2, &["a"]);
    rig.begun().await;
    let queued = rig.apply(3, &["b"]);
    assert_eq!(busy_ticks(&rig.applier, 20).await, 20);
    answers(queued).await;
    assert_eq!(busy_ticks(&rig.applier, 1).await, 0);
    let said = lines.0.lock().unwrap().concat();
    assert!(said.contains("continues by itself"), "{said}");
    assert!(!said.contains("skip") && !said.contains("is blocked"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn a_short_replay_is_divided_by_its_commands() {
    let origin = Origin { last: 100, ..origin(1, &new_notes()) };
    let rig = Rig::from(origin, Plain, replica(Config::default()));
    answers((2..7).flat_map(|index| rig.apply(index, &["a"; 40])).collect()).await;
    let posted = rig.applier.replica.posted().completions;
    assert_eq!(Vec::from_iter(posted.into_iter().map(applied)), [3, 5, 6]);
}
