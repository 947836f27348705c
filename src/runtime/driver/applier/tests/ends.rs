//! How the task ends, how it warns, and all of it on many threads.

use std::time::Instant;

use super::*;

#[tokio::test(start_paused = true)]
async fn finishing_does_what_was_pushed_before_and_drops_the_rest() {
    let (rig, store) = scripted();
    let (slow, more) = (rig.apply(2, &["gated"]), rig.apply(3, &["b"]));
    tokio::task::yield_now().await;
    rig.applier.finish();
    let late = rig.apply(4, &["c"]);
    store.gate.notify_one();
    assert_eq!(answers(slow).await, [(2, "gated=1".into())]);
    assert_eq!(answers(more).await, [(3, "b=2".into())]);
    assert_unknown(late).await;
    assert!(!rig.sink().is_reported());
    assert_eq!(rig.task.await.unwrap().unwrap().state, ["gated", "b"]);
}

#[test]
fn the_end_of_the_users_runtime_is_told() {
    let users = users_runtime();
    let rig = users.block_on(async { Rig::new(Scripted::default()) });
    let waiters = rig.apply(2, &["gated"]);
    users.block_on(tokio::task::yield_now());
    assert!(!rig.sink().is_reported());
    drop(users);
    let mut own = tokio::runtime::Builder::new_current_thread();
    let own = own.enable_time().start_paused(true).build().unwrap();
    own.block_on(async {
        let told = tokio::time::timeout(LONG, rig.sink().wait());
        let error = told.await.unwrap();
        assert!(error.to_string().contains("runtime"), "{error}");
        assert_unknown(waiters.into_iter().chain(rig.apply(3, &["late"]))).await;
    });
}

/// Counts warnings by message.
#[derive(Clone, Debug, Default)]
pub(super) struct Warnings(pub(super) Arc<Mutex<Vec<String>>>);

impl Drain for Warnings {
    type Ok = ();
    type Err = slog::Never;

    fn log(&self, record: &slog::Record<'_>, _: &slog::OwnedKVList) -> Result<(), slog::Never> {
        self.0.lock().unwrap().push(record.msg().to_string());
        Ok(())
    }
}

pub(super) fn logged_replica(config: Config) -> (Arc<ReplicaHandle>, Warnings) {
    let warnings = Warnings::default();
    let host = crate::runtime::host::Host::new(config, Logger::root(warnings.clone(), o!()));
    (Arc::new(ReplicaHandle::new(host, |_| Ok(()))), warnings)
}

fn logged(config: Config) -> (Rig, Warnings) {
    let (replica, warnings) = logged_replica(config);
    (Rig::from(origin(1, &new_notes()), Scripted::default(), replica), warnings)
}

#[tokio::test(start_paused = true)]
async fn a_slow_store_is_warned_about_but_not_over_and_over() {
    let (rig, warnings) = logged(Config::default());
    assert_eq!(answers(rig.apply(2, &["quick"])).await.len(), 1);
    assert!(warnings.0.lock().unwrap().is_empty());
    let slow = rig.apply(3, &["slow"]);
    // Somebody else looks: a Store that blocks its thread can say nothing itself.
    for _ in 0..390 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        rig.applier.check_progress();
    }
    assert_eq!(answers(slow).await.len(), 1);
    // At 1 s, 16 s and 32 s; those at 2 s, 4 s and 8 s are too many. And at its end.
    let warnings = warnings.0.lock().unwrap();
    let (last, busy) = warnings.split_last().unwrap();
    assert_eq!(busy.len(), 3, "{warnings:?}");
    assert!(busy.iter().all(|w| w.contains("still busy with one call")), "{warnings:?}");
    assert!(last.contains("was slow"), "{warnings:?}");
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_free_space_is_not_blamed_on_the_runtime() {
    let (replica, warnings) = logged_replica(Config::default());
    let (disk, snapshots) = FakeDisk::with_snapshots();
    disk.set_capacity(Some(0));
    let store = Scripted { applied: Some(1), ..Scripted::default() };
    let watched = StoreDisk::of(&store, &snapshots, 1 << 20);
    let applier = Applier::new(replica, snapshots, watched);
    let task = applier.start(store, origin(1, &new_notes()), mpsc::channel().0);
    let rig = Rig { applier, task, disk, events: Vec::new() };
    let _first = rig.apply(2, &["a"]);
    rig.begun().await;
    let second = rig.apply(3, &["b"]);
    tokio::time::sleep(LONG).await;
    rig.applier.check_progress();
    assert_eq!(*warnings.0.lock().unwrap(), ["this node is unavailable"]);
    rig.disk.set_capacity(None);
    assert_eq!(answers(second).await, [(3, "b=2".into())]);
    assert_eq!(*rig.applier.replica.failures.wait.lock().unwrap(), None);
}

/// Nobody polls the apply task: its runtime is blocked.
#[test]
fn a_runtime_that_does_not_get_to_the_store_is_warned_about() {
    let users = users_runtime();
    let config = Config { slow_apply: Duration::from_millis(1), ..Config::default() };
    let (rig, warnings) = users.block_on(async { logged(config) });
    rig.applier.check_progress();
    assert!(warnings.0.lock().unwrap().is_empty(), "nothing waits");
    let _waiters = rig.apply(2, &["a"]);
    let began = Instant::now();
    while warnings.0.lock().unwrap().is_empty() {
        assert!(began.elapsed() < LONG);
        rig.applier.check_progress();
    }
    let said = warnings.0.lock().unwrap().join("");
    assert!(said.contains("is blocked, so the Store cannot run"), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_never_go_back_on_a_multi_thread_runtime() {
    let rig = Rig::new(Scripted::default());
    let mut waiters = Vec::new();
    let mut writes = Vec::new();
    for index in 2..500 {
        writes.extend(rig.apply(index, &["a", "b"]));
        waiters.push(rig.query(None));
        for _ in 0..2 {
            waiters.push(rig.query(Some("meet")));
        }
        tokio::task::yield_now().await;
    }
    // Later writes may pass a read, so it sees at least the write before it.
    let mut last = 0;
    for (written, waiter) in (2..).flat_map(|index| [index; 3]).zip(waiters) {
        let index = waiter.wait(LONG).await.unwrap().index;
        assert!(index >= last.max(written), "{index} after {last} and the write at {written}");
        last = index;
    }
    assert!(answers(writes).await.is_sorted_by_key(|(index, _)| *index));
    assert_eq!(rig.finish().await.unwrap().state.len(), 2 * 498);
}

#[tokio::test(start_paused = true)]
async fn a_restore_waits_for_a_free_file_descriptor() {
    let mut rig = Rig::new(Scripted::default());
    let meta = rig.snapshot(9, b"state");
    rig.disk.fail(Some(Failing::Descriptor));
    rig.applier.push([Job::Install { meta: Box::new(meta) }]);
    let ended = tokio::time::timeout(Duration::from_secs(5), rig.sink().wait()).await;
    assert!(ended.is_err(), "{ended:?}");
    rig.disk.fail(None);
    tokio::time::advance(crate::runtime::driver::resources::RETRY).await;
    assert!(matches!(rig.event().await, Event::Installed { index: 9 }));
}
