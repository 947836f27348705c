//! Stores of any size: what they write out while they go on, what they read back, and where they may block.

use std::io::{self, Read as _, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use super::*;
use crate::consensus::node::event::SnapshotEvent;
use crate::store::stream::{BoxError, Capture};

/// What a view does when it is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Writing {
    #[default]
    Right,
    /// Fails after a part.
    Fails,
    /// Takes an error of the disk for none.
    IgnoresErrors,
    Panics,
}

/// Keeps its state behind an `Arc`, and so hands out views of it.
#[derive(Debug, Default)]
pub(super) struct Viewed {
    state: Arc<Vec<u8>>,
    writing: Writing,
    /// For its first view.
    gate: Arc<Mutex<Option<Gate>>>,
    blocks: bool,
    /// Restore goes on after an error of the stream.
    careless: bool,
    places: Places,
}

/// Where a view hangs, and where a test waits for it.
#[derive(Debug)]
struct Gate {
    reached: mpsc::Sender<()>,
    /// Open once its other end is gone.
    closed: mpsc::Receiver<()>,
}

/// Where its calls ran, and whether it was dropped.
#[derive(Debug, Default)]
struct Places {
    /// The names of the threads.
    threads: Arc<Mutex<Vec<String>>>,
    dropped: Arc<AtomicBool>,
}

impl Viewed {
    /// Its first view hangs until the sender is dropped. The receiver hears when it does.
    fn hanging() -> (Self, mpsc::Receiver<()>, mpsc::Sender<()>) {
        let ((reached, hangs), (open, closed)) = (mpsc::channel(), mpsc::channel());
        let gate = Arc::new(Mutex::new(Some(Gate { reached, closed })));
        (Self { gate, ..Self::default() }, hangs, open)
    }
}

impl Places {
    fn here(&self) {
        let name = thread::current().name().unwrap_or_default().to_owned();
        self.threads.lock().unwrap().push(name);
    }
}

impl Drop for Places {
    fn drop(&mut self) {
        self.dropped.store(true, Ordering::SeqCst);
        self.here();
    }
}

#[async_trait]
impl Store for Viewed {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        self.places.here();
        Arc::make_mut(&mut self.state).extend(message);
        Ok(Vec::new())
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        if query == b"later" {
            tokio::task::yield_now().await;
        }
        self.places.here();
        Ok(self.state.to_vec())
    }

    async fn capture(&self) -> Result<Capture> {
        self.places.here();
        let (view, writing) = (self.state.clone(), self.writing);
        let gate = self.gate.lock().unwrap().take();
        Ok(Capture::new(move |out| {
            if let Some(gate) = gate {
                gate.reached.send(())?;
                // NB: nothing is ever sent.
                let _ = gate.closed.recv();
            }
            write(&view, writing, out)
        }))
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.places.here();
        let mut state = snapshot.index().to_string().into_bytes();
        match snapshot.read_to_end(&mut state) {
            Err(e) if !self.careless => return Err(e.into()),
            _ => self.state = Arc::new(state),
        }
        Ok(())
    }

    fn blocks(&self) -> bool {
        self.blocks
    }
}

fn write(view: &[u8], writing: Writing, out: &mut dyn Write) -> Result<(), BoxError> {
    for part in view.chunks(1000) {
        match writing {
            // NB: that is its flaw.
            Writing::IgnoresErrors => drop(out.write_all(part)),
            Writing::Panics => panic!("no view"),
            Writing::Right | Writing::Fails => out.write_all(part)?,
        }
    }
    if writing == Writing::Fails { Err("the table is gone".into()) } else { Ok(()) }
}

pub(super) fn reason(event: Event) -> String {
    let Event::Snapshot(SnapshotEvent::Failed { reason }) = event else {
        panic!("{event:?} is no failure")
    };
    reason
}

fn large(byte: u8) -> String {
    String::from_utf8(vec![byte; 700 << 10]).unwrap()
}

#[tokio::test(start_paused = true)]
async fn r20_a_view_is_written_as_it_was_while_the_store_goes_on() {
    let (store, _hangs, open) = Viewed::hanging();
    let mut rig = Rig::new(store);
    drop(rig.apply(2, &[&large(b'a')]));
    rig.capture(2);
    // NB: the clock stands still while a view hangs, so nothing here may wait for it.
    assert_eq!(answers(rig.apply(3, &["later"])).await.len(), 1);
    assert_eq!((applied(rig.event().await), applied(rig.event().await)), (2, 3));
    drop(open);
    let Event::Snapshot(SnapshotEvent::Built { meta }) = rig.event().await else {
        panic!("not built")
    };
    assert_eq!(rig.applier.snapshots.body(meta.position), large(b'a').into_bytes());
}

#[tokio::test(start_paused = true)]
async fn a_view_rests_by_the_capture_rate_while_the_store_goes_on_and_until_the_node_ends() {
    // At this rate, the view would take 100 seconds.
    let config = Config { capture_rate: 10, ..Config::default() };
    let store = Viewed { state: Arc::new(vec![7; 1000]), ..Viewed::default() };
    let (replica, lines) = ends::logged_replica(config);
    let mut rig = Rig::from(origin(1, &new_notes()), store, replica);
    rig.capture(1);
    while !rig.applier.slot.is_throttled() {
        assert!(rig.applier.snapshots.positions().unwrap().is_empty(), "it has not rested");
        tokio::task::yield_now().await;
    }
    assert_eq!(answers(rig.apply(2, &["later"])).await.len(), 1);
    assert_eq!(applied(rig.event().await), 2);
    rig.applier.finish();
    assert!((&mut rig.task).await.unwrap().is_some());
    assert!(rig.applier.slot.is_throttled(), "the end has waited for the view's rest");
    assert_eq!(reason(rig.event().await), "the node ends");
    assert!(rig.disk.names().is_empty(), "{:?}", rig.disk.names());
    let lines = lines.0.lock().unwrap();
    assert_eq!(lines[1..], ["an unfinished snapshot is dropped, because the replica stops"]);
}

#[tokio::test(start_paused = true)]
async fn r20_a_view_that_fails_leaves_no_snapshot_and_says_why() {
    for (writing, said) in
        [(Writing::Fails, "the table is gone"), (Writing::Panics, "view panicked: no view")]
    {
        let mut rig = Rig::new(Viewed { writing, ..Viewed::default() });
        drop(rig.apply(2, &[&large(b'a')]));
        assert_eq!(applied(rig.event().await), 2);
        rig.capture(2);
        let reason = reason(rig.event().await);
        assert!(reason.contains(said), "{reason}");
        assert!(rig.disk.names().is_empty(), "{:?}", rig.disk.names());
        assert!(!rig.sink().is_reported());
    }
}

/// A disk that is too full for the state is noticed on the way, in time for the log; also if the Store does
/// not look at errors.
#[tokio::test(start_paused = true)]
async fn a_view_never_takes_the_room_that_the_log_keeps() {
    for writing in [Writing::Right, Writing::IgnoresErrors] {
        let mut rig = Rig::new(Viewed { writing, ..Viewed::default() });
        drop(rig.apply(2, &[&large(b'a'), &large(b'b')]));
        assert_eq!(applied(rig.event().await), 2);
        rig.disk.set_capacity(Some(1 << 20));
        rig.capture(2);
        let reason = reason(rig.event().await);
        assert!(reason.contains("free some space"), "{reason}");
        assert!(rig.disk.names().is_empty());
        rig.disk.set_capacity(Some(2 << 20));
        rig.capture(2);
        assert!(matches!(rig.event().await, Event::Snapshot(SnapshotEvent::Built { .. })));
    }
}

#[tokio::test(start_paused = true)]
async fn a_view_that_hangs_is_given_up_and_is_the_only_one() {
    let (store, hangs, open) = Viewed::hanging();
    let mut rig = Rig::new(store);
    rig.capture(2);
    assert_eq!(answers(rig.apply(3, &["a"])).await.len(), 1);
    // NB: a view that was given up before its thread began would hold up nothing.
    hangs.recv().unwrap();
    assert_eq!(applied(rig.event().await), 3);
    tokio::time::advance(Duration::from_secs(599)).await;
    rig.applier.check_progress();
    tokio::time::advance(Duration::from_secs(2)).await;
    rig.applier.check_progress();
    rig.applier.check_progress();
    let first = reason(rig.event().await);
    assert!(first.contains("has written nothing for 600s"), "{first}");
    rig.capture(3);
    rig.query(None).wait(LONG).await.unwrap();
    let second = reason(rig.event().await);
    assert!(second.contains("previous snapshot is still being written"), "{second}");
    drop(open);
    // What the first writes now comes too late. Its thread may need a moment to end.
    let meta = loop {
        rig.capture(3);
        match rig.event().await {
            Event::Snapshot(SnapshotEvent::Built { meta }) => break meta,
            Event::Snapshot(SnapshotEvent::Failed { .. }) => tokio::task::yield_now().await,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!((meta.position.index, meta.size), (3, 1));
    assert_eq!(rig.disk.names().len(), 1, "{:?}", rig.disk.names());
}

#[tokio::test(start_paused = true)]
async fn a_store_reads_a_snapshot_of_any_size_and_its_index() {
    let mut rig = Rig::new(Viewed::default());
    rig.install(9, large(b'x').as_bytes());
    assert!(matches!(rig.event().await, Event::Installed { index: 9 }));
    let expected = ["9", &large(b'x')].concat().into_bytes();
    assert_eq!(*rig.finish().await.unwrap().state, expected);
}

#[tokio::test(start_paused = true)]
async fn an_error_of_the_stream_is_remembered_whatever_the_store_makes_of_it() {
    let gone = || {
        crate::storage::snapshot::concat([Err(io::Error::other("the disk is gone"))].into_iter())
    };
    let mut snapshot = Snapshot::new(9, 3, gone());
    let mut store = Viewed { careless: true, ..Viewed::default() };
    store.restore_from(&mut snapshot).await.unwrap();
    assert_eq!(snapshot.failure(), Some("the disk is gone"));
    let mut snapshot = Snapshot::new(9, 3, gone());
    assert!(snapshot.read_all().await.is_err());
    assert_eq!(snapshot.failure(), Some("the disk is gone"));
}

#[tokio::test]
async fn a_store_that_blocks_has_a_thread_for_all_its_calls_and_its_end() {
    let store = Viewed { blocks: true, ..Viewed::default() };
    let (threads, dropped) = (store.places.threads.clone(), store.places.dropped.clone());
    let mut rig = Rig::new(store);
    rig.install(9, b"x");
    assert_eq!(rig.apply(10, &["a"]).remove(0).wait(LONG).await.unwrap().index, 10);
    assert_eq!(reply_of(rig.query(Some("state"))).await, (10, "9xa".into()));
    rig.capture(10);
    while !matches!(rig.event().await, Event::Snapshot(SnapshotEvent::Built { .. })) {}
    assert!(rig.finish().await.is_none(), "it ends where it ran");
    assert!(dropped.load(Ordering::SeqCst), "the task is not over before the Store is gone");
    let threads = threads.lock().unwrap();
    assert_eq!(threads.len(), 5);
    assert!(threads.iter().all(|name| name == "raftline-store"), "{threads:?}");
}

/// Such as one that waits for a lock: it is asked on a thread for blocking calls, never on the runtime's.
#[tokio::test]
async fn a_query_that_is_not_answered_at_once_may_block_as_well() {
    let store = Viewed { blocks: true, ..Viewed::default() };
    let threads = store.places.threads.clone();
    let rig = Rig::new(store);
    let here = thread::current().name().map(str::to_owned);
    rig.query(Some("later")).wait(LONG).await.unwrap();
    assert_ne!(threads.lock().unwrap().first().cloned(), here);
}

/// The runtime may be dropped at any time. The Store ends on its own, and says so.
#[test]
fn a_store_that_blocks_outlives_no_node_whose_runtime_was_dropped() {
    let users = users_runtime();
    let store = Viewed { blocks: true, ..Viewed::default() };
    let dropped = store.places.dropped.clone();
    let (holds, gone) = mpsc::channel();
    let (replica, (_, snapshots)) = (replica(Config::default()), FakeDisk::with_snapshots());
    let applier = Applier::new(replica, snapshots, StoreDisk::default());
    let task = {
        let _inside = users.enter();
        applier.start(store, origin(1, &new_notes()), holds)
    };
    drop((users, task));
    assert!(!dropped.load(Ordering::SeqCst));
    // As the end of the event loop does.
    applier.finish();
    assert!(gone.recv().is_err(), "nothing is ever sent");
    assert!(dropped.load(Ordering::SeqCst));
}
