//! The archive of members that differ, restart, read slowly, or have wrong clocks.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Mutex, mpsc};
use std::time::SystemTime;

use raftline::testing::advance_wall_clock;
use tokio::runtime::{Builder, Runtime};

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

async fn count_at(node: &Mailbox, point: Point) -> Result<u64> {
    Ok(number(&node.history().open_store(point).await?.query([]).await?))
}

#[simulated]
async fn r55_the_base_of_an_idle_replica_that_differs_is_replaced() {
    // Of two replicas, neither is the minority.
    for size in [3, 2] {
        let (site, odd) = (Site::new(), Counter::default());
        let mut nodes = vec![site.counter(1, &odd, None)];
        let early = flush(&nodes[0]).await;
        for id in 2..=size {
            nodes.push(site.counter(id, &Counter::default(), nodes.first()));
        }
        one_cluster(&nodes, nodes.len()).await;
        let sound = &nodes[1];
        within_limit(async { while sound.transfer_leadership(Some(2)).await.is_err() {} }).await;
        flush(sound).await;
        odd.spoil();
        within_limit(async { while !sound.compare().await.unwrap().left_out.is_empty() {} }).await;
        until(|| nodes[0].difference().is_some()).await;
        if size == 2 {
            sound.resync_from(1, 2).await.unwrap();
        }
        within_limit(async { while count_at(sound, early).await.is_ok() {} }).await;
        assert_eq!(count_at(sound, flush(sound).await).await.unwrap(), 0);
        assert_fails(count_at(sound, early).await, "node 1 has differed");
        sound.history().force().open_store(early).await.unwrap();
    }
}

#[simulated]
async fn r55_the_next_archiver_knows_of_damage() {
    let (site, store) = (Site::new(), Counter::default());
    let node = site.counter(1, &store, None);
    flush(&node).await;
    node.propose("").await.unwrap();
    store.1.store(1, Relaxed);
    fs::write(&site.folder("bases")[0], "rot").unwrap();
    node.history().verify().await.unwrap();
    until(|| store.1.load(Relaxed) > 1).await;
    node.crash().await;
    let node = site.counter(1, &Counter::default(), None);
    assert_eq!(count_at(&node, flush(&node).await).await.unwrap(), 1);
}

fn with_clock(ahead: Duration) -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).on_thread_start(move || advance_wall_clock(ahead));
    builder.enable_all().build().unwrap()
}

#[real(threads)]
fn r55_a_fast_and_a_slow_clock_move_no_command_across_a_point() {
    let (site, mut nodes) = (Site::new(), Vec::new());
    let runtimes = [HOUR, Duration::ZERO, 2 * HOUR].map(with_clock);
    for (id, runtime) in (1..).zip(&runtimes) {
        let _entered = runtime.enter();
        let config = steady(Config { own_thread: false, ..site.config(&id.to_string()) });
        let raft = listen(config);
        let raft = raft.with_archive(site.archive(DAY), |_| Ok(Journal::default()));
        nodes.push(raft.spawn_via(id, nodes.first()));
    }
    runtimes[0].block_on(async {
        one_cluster(&nodes, nodes.len()).await;
        for leader in &nodes {
            within_limit(async {
                while leader.transfer_leadership(Some(leader.id)).await.is_err() {}
            })
            .await;
            leader.propose("good").await.unwrap();
            let time = leader.history().flush().await.unwrap();
            assert!(time <= SystemTime::now() + HOUR + DEADLINE, "through node {}", leader.id);
            // The agreed time follows the reports of the clocks, which may be late.
            let count = loop {
                let before = number(&leader.put("mistake").await) - 1;
                let around = leader.history().commands(Point::Time(time), 1).await.unwrap();
                if around.last().unwrap().is_after {
                    break before;
                }
            };
            let undo = leader.history().restore(Point::Time(time)).await.unwrap().undo.unwrap();
            assert_eq!(
                (leader.count().await, count_at(leader, undo).await.unwrap()),
                (count, count + 1)
            );
        }
    });
}

#[real(threads)]
async fn r55_a_reader_that_hangs_keeps_history_for_a_day() {
    let (site, (_hold, held)) = (Site::new(), mpsc::channel::<()>());
    let (held, config) = (Mutex::new(held), Config { own_thread: false, ..site.config("1") });
    let (raft, words) = Raft::typed(ANY_PORT, <Words>::default(), logger(), config).unwrap();
    let hang = move |_: &Path| Err(format!("{:?}", held.lock().unwrap().recv()).into());
    let node = raft.with_archive(site.archive(Duration::from_secs(1)), hang).spawn_lead(1);
    let reader = node.history();
    flush(&node).await;
    let progress = reader.clone();
    // A history this short can expire before a starved reader has begun.
    tokio::spawn(async move { while reader.open::<Words>(Point::Latest).await.is_err() {} });
    until(|| progress.progress().starts_with("loading")).await;
    let first = site.folder("bases").remove(0);
    words.propose("word".into()).await.unwrap();
    until(|| site.folder("bases").len() > 1).await;
    flush(&node).await;
    advance_wall_clock(HOUR);
    for _ in 0..2 {
        let ledgers = site.folder("ledgers");
        until(|| !ledgers.iter().any(|ledger| ledger.exists())).await;
    }
    assert!(first.exists());
    advance_wall_clock(DAY);
    until(|| !first.exists()).await;
}
