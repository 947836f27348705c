//! A Store that fails, over several runs: which entry is named, what is advised, and what stays skipped.

use std::io;

use super::*;
use crate::store::durable::{Durable, DurableStore, Mark};
use crate::store::feed::Feed;
use crate::store::idempotency::{IdempotentStore, snapshot_check};
use crate::store::skipping::Handling;
use crate::store::stream::{BoxError, Capture};
use crate::store::{Command, Context};
use crate::testing::vfs::{CrashStyle, FaultyVfs};
use crate::types::Incarnation;

/// A database that fails as its commands say, and records each call.
#[derive(Clone, Debug, Default)]
struct Database {
    calls: Arc<Mutex<Vec<String>>>,
    /// Its notes at each `apply`.
    seen: Arc<Mutex<Vec<Vec<Note>>>>,
    notes: Option<Notes>,
    last_mark: Arc<Mutex<Option<Mark>>>,
}

impl DurableStore for Database {
    fn allows_split_entries(&self) -> bool {
        true
    }

    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        self.calls.lock().unwrap().push("mark".to_owned());
        Ok(None)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        *self.last_mark.lock().unwrap() = Some(mark);
        let words: Vec<_> = batch.iter().map(|c| String::from_utf8_lossy(c.data)).collect();
        self.calls.lock().unwrap().push(words.join(" "));
        self.seen.lock().unwrap().extend(self.notes.iter().map(|notes| notes.read().unwrap()));
        for word in &words {
            match &**word {
                "error" => return Err("no cause is given".into()),
                "full" => return Err(io::Error::from(io::ErrorKind::StorageFull).into()),
                "panic" => panic!("poison"),
                _ => {}
            }
        }
        Ok(batch.iter().map(|_| Ok(Vec::new())).collect())
    }

    fn query(&self, _: &[u8]) -> Result<Vec<u8>, BoxError> {
        self.calls.lock().unwrap().push("query".to_owned());
        Ok(Vec::new())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        self.calls.lock().unwrap().push("capture".to_owned());
        Ok(b"state".to_vec().into())
    }

    fn restore(&mut self, _: &mut Snapshot, _: Mark) -> Result<(), BoxError> {
        Ok(())
    }

    fn check_snapshot(snapshot: &mut Snapshot) -> Result<(), BoxError> {
        Err(format!("no use for {}", io::read_to_string(snapshot)?).into())
    }
}

/// What one run of a node has done.
struct Run {
    /// The index of the failure, and whether the error advises to skip it.
    failure: Option<(Index, bool)>,
    calls: Vec<String>,
    seen: Vec<Vec<Note>>,
}

/// Applies these entries, from index 2 on. Spaces separate the commands of one entry.
/// The log ended at `last` when the node started.
async fn run(notes: &Notes, last: Index, skip_apply: &[Index], commands: &[&str]) -> Run {
    let database = Database { notes: Some(notes.clone()), ..Database::default() };
    let store = Box::new(Durable::new(database.clone()).unwrap());
    let store = IdempotentStore::new(store, Arc::default());
    let config = Config { skip_apply: skip_apply.to_vec(), ..Config::default() };
    let rig = Rig::from(Origin { last, ..origin(1, notes) }, store, replica(config));
    let entries = commands
        .iter()
        .zip(2..)
        .map(|(words, index)| entry(index, &Vec::from_iter(words.split(' '))).0);
    rig.applier.push([Job::Apply(entries.collect())]);
    let fatal = rig.sink().clone();
    rig.finish().await;
    let failure = fatal.wait().now_or_never().map(|error| match error {
        Error::StoreFailed { index, .. } => (index, error.to_string().contains("skip_apply")),
        other => panic!("{other}"),
    });
    let calls = database.calls.lock().unwrap().split_off(1);
    Run { failure, calls, seen: database.seen.lock().unwrap().clone() }
}

#[tokio::test(flavor = "multi_thread")]
async fn r3_a_failed_batch_is_not_repeated_and_the_next_start_names_its_entry() {
    for bad in ["error", "panic"] {
        let (notes, log) = (new_notes(), ["a", bad, "c"]);
        let first = run(&notes, 1, &[], &log).await;
        assert_eq!((first.failure, first.calls), (Some((2, false)), vec![log.join(" ")]));
        // The batch is far from the end of the log.
        for _ in 0..2 {
            let next = run(&notes, 1000, &[], &log).await;
            assert_eq!(next.failure, Some((3, true)), "{bad}");
            assert_eq!(next.calls, ["a", bad]);
        }
        assert_eq!(run(&notes, 1000, &[], &["a", "b", "c"]).await.failure, None);
        assert_eq!(notes.read().unwrap(), []);
    }
}

#[tokio::test]
async fn r3_a_database_that_failed_gets_no_further_call() {
    let database = Database::default();
    let mut store = Durable::new(database.clone()).unwrap();
    let batch = [Command::new(b"error", Context::at(2, 1, 0))];
    for _ in 0..2 {
        assert!(matches!(store.apply_commands(&batch).await[..], [Err(Error::Fatal(_))]));
    }
    assert!(store.query(b"").await.is_err() && store.capture().await.is_err());
    assert!(store.sync_through(2).await.is_err());
    assert_eq!(*database.calls.lock().unwrap(), ["mark", "error"]);
}

/// The notes during a call are what an abort in that call leaves behind.
#[tokio::test(flavor = "multi_thread")]
async fn a_replay_notes_each_call_so_that_an_abort_names_its_entry() {
    let applying = |first, last| vec![Note::Applying { first, last }];
    let singly = [applying(2, 2), applying(3, 3)];
    let notes = new_notes();
    assert_eq!(run(&notes, 3, &[], &["a", "b"]).await.seen, singly);
    assert_eq!(run(&notes, 1000, &[], &["a", "b"]).await.seen, [applying(2, 3)]);
    notes.add(Note::Applying { first: 2, last: 3 }).unwrap();
    assert_eq!(run(&notes, 1000, &[], &["a", "b"]).await.seen, singly);
    assert_eq!(run(&notes, 1, &[], &["a", "b"]).await.seen, [[]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn skipping_is_not_advised_after_an_error_of_the_disk_or_its_consequence() {
    let notes = new_notes();
    assert_eq!(run(&notes, 1, &[], &["full"]).await.failure, Some((2, false)));
    for later in ["full", "error", "error"] {
        assert_eq!(run(&notes, 2, &[], &[later]).await.failure, Some((2, false)));
    }
    assert_eq!(run(&new_notes(), 1, &[], &["error"]).await.failure, Some((2, false)));
}

#[tokio::test(flavor = "multi_thread")]
async fn skipping_is_not_advised_for_an_entry_that_was_applied_before() {
    let notes = new_notes();
    assert_eq!(run(&notes, 1, &[], &["panic"]).await.failure, Some((2, true)));
    assert_eq!(run(&notes, 2, &[], &["fixed"]).await.failure, None);
    for _ in 0..2 {
        assert_eq!(run(&notes, 2, &[], &["panic"]).await.failure, Some((2, false)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_skipped_command_stays_skipped_and_an_index_that_was_not_reached_does_not() {
    let notes = new_notes();
    assert_eq!(run(&notes, 1, &[3], &["a", "panic", "c"]).await.failure, Some((3, true)));
    let skipping = run(&notes, 4, &[3, 5], &["a", "panic", "c"]).await;
    assert_eq!((skipping.failure, skipping.calls.join(" ")), (None, "a c".to_owned()));
    assert_eq!(notes.read().unwrap(), [Note::SkippedCommand { index: 3, position: 1 }]);
    assert_eq!(run(&notes, 1, &[], &["a", "b", "c", "d"]).await.calls, ["a", "c d"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn r35_each_failing_command_of_an_entry_is_named_and_then_skipped() {
    let (notes, entry) = (new_notes(), ["a panic c error e"]);
    assert_eq!(run(&notes, 1, &[], &entry).await.failure, Some((2, false)));
    for (skip_apply, calls, failure) in [
        (vec![], vec!["a", "panic"], Some((2, true))),
        (vec![2], vec!["a", "c", "error"], Some((2, true))),
        (vec![2], vec!["a", "c", "e"], None),
        (vec![], vec!["a c e"], None),
    ] {
        let next = run(&notes, 2, &skip_apply, &entry).await;
        assert_eq!(next.calls, calls);
        assert_eq!(next.failure, failure);
    }
}

/// The mark counts the applied commands of the entry in its directory id.
#[tokio::test]
async fn r35_a_database_with_a_part_of_an_entry_is_not_captured_and_applies_no_command_twice() {
    let (database, directory) = (Database::default(), Incarnation::from_u128(8));
    let mut store = Durable::new(database.clone()).unwrap();
    store.belongs_to(directory).await.unwrap();
    let command = Command::new(b"a", Context::at(5, 1, 0));
    store
        .apply_commands(&[Command { handling: Handling::Unfinished, position: 2, ..command }])
        .await;
    let mark = database.last_mark.lock().unwrap().unwrap();
    assert_ne!(mark.to_bytes()[..16], directory.to_bytes());
    assert_eq!((mark.index(), store.applied(), store.applied_commands()), (4, Some(4), Some(2)));
    assert!(store.capture().await.is_err());
    assert!(matches!(store.apply_commands(&[command]).await[..], [Err(Error::Fatal(_))]));
    assert_eq!(*database.calls.lock().unwrap(), ["mark", "a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn r20_a_snapshot_that_the_store_cannot_read_leaves_no_file() {
    let store = Durable::new(Database::default()).unwrap();
    let mut replica = ReplicaHandle::for_tests(Config::default());
    replica.check_snapshot = snapshot_check(&store);
    let mut rig = Rig::from(origin(1, &new_notes()), store, Arc::new(replica));
    rig.capture(1);
    let reason = views::reason(rig.event().await);
    assert!(reason.ends_with("no use for state"), "{reason}");
    assert_eq!(rig.applier.snapshots.positions().unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn the_feed_shows_no_command_of_an_entry_that_failed() {
    use futures::StreamExt as _;
    let feed = Arc::new(Feed::default());
    let changes = feed.follow(0);
    let rig = Rig::new(IdempotentStore::new(Box::new(Scripted::default()), feed));
    drop((rig.apply(2, &["a"]), rig.apply(3, &["b", "fatal"])));
    rig.fatal().await;
    let commands: Vec<_> = changes.map(|change| change.unwrap().command).collect().await;
    assert_eq!(commands, [b"a"]);
}

fn notes_on(vfs: &FaultyVfs) -> Notes {
    vfs.create_dir_all("/data".as_ref()).unwrap();
    Notes::new(Arc::new(vfs.clone()), "/data".into())
}

#[tokio::test(flavor = "multi_thread")]
async fn skipping_is_not_advised_on_a_full_disk_whatever_the_store_reports() {
    let vfs = FaultyVfs::new();
    let notes = notes_on(&vfs);
    vfs.leave_room(Some(4096));
    assert_eq!(run(&notes, 1, &[], &["panic"]).await.failure, Some((2, false)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_skip_survives_a_loss_of_power() {
    let vfs = FaultyVfs::new();
    let notes = notes_on(&vfs);
    notes.add(Note::Applying { first: 2, last: 2 }).unwrap();
    run(&notes, 1, &[2], &["a", "b"]).await;
    let notes = notes_on(&vfs.crash(CrashStyle::LoseAll));
    assert_eq!(run(&notes, 3, &[], &["a", "b"]).await.calls, ["b"]);
}
