//! The rate limit for sending snapshots. All times are those of the paused clock.

use tokio::time::Instant;

use super::*;

#[tokio::test(start_paused = true)]
async fn the_rate_holds_for_all_receivers_together_and_is_not_saved_up() {
    let mut rig = Rig::with(FakeTransport::default(), 100_000);
    let meta = rig.write(9, &vec![7; 100_000]);
    for _ in 0..2 {
        let begin = Instant::now();
        (3..6).for_each(|to| rig.snapshotter.send(to, message(meta.clone()), false));
        for _ in 3..6 {
            assert_eq!(rig.outcome().await.1, Transferred::Arrived);
        }
        assert!((2950..3100).contains(&begin.elapsed().as_millis()), "{:?}", begin.elapsed());
        tokio::time::advance(Duration::from_secs(3600)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_lowest_rate_is_not_taken_for_a_stall() {
    let mut rig = Rig::with(FakeTransport::default(), 1024);
    let meta = rig.write(9, &vec![7; 1024 * (2 * STALL.as_secs() as usize + 1)]);
    assert_eq!(rig.send(meta).await, Transferred::Arrived);
    let largest = rig.chunks().iter().map(Vec::len).max();
    assert_eq!(largest, Some(32), "the timers of the transport see 32 chunks a second");
}
