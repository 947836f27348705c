#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::config::Config;
use crate::consensus::node::event::DiskEvent;
use crate::runtime::driver::tests::replica;
use crate::storage::log::memory::MemoryLog;
use crate::storage::log::{LogBatch, MAX_WRITE_BYTES, Recovered, SnapshotRecord};
use crate::types::{Entry, Identity};

/// A log that records its calls in order.
#[derive(Debug)]
struct Told {
    log: MemoryLog,
    calls: Arc<Mutex<Vec<String>>>,
    room: Arc<AtomicU64>,
}

impl Told {
    fn tell(&self, call: String) {
        self.calls.lock().unwrap().push(call);
    }
}

impl LogStorage for Told {
    fn is_local(&self) -> bool {
        true
    }

    fn load(&mut self) -> Result<Recovered, StorageError> {
        self.log.load()
    }

    fn identify(&mut self, identity: &Identity) -> Result<(), StorageError> {
        self.log.identify(identity)
    }

    fn append(&mut self, batches: &[LogBatch]) -> Result<(), StorageError> {
        self.tell(format!("append {}", batches.len()));
        self.log.append(batches)
    }

    fn compact(&mut self, through: Position) -> Result<(), StorageError> {
        self.tell(format!("compact {}", through.index));
        self.log.compact(through)
    }

    fn room(&mut self) -> Result<Option<u64>, StorageError> {
        Ok(Some(self.room.load(Ordering::Relaxed)))
    }

    fn close(&mut self) -> Result<(), StorageError> {
        self.tell("close".to_owned());
        self.log.close()
    }
}

fn entry(index: u64) -> LogBatch {
    let entry = Entry { term: 1, index, ..Entry::default() };
    let position = Position { index, term: 1 };
    let snapshot = Some(SnapshotRecord { position, installing: false });
    LogBatch { entries: vec![entry], snapshot, ..LogBatch::default() }
}

struct World {
    queue: Arc<LogQueue>,
    calls: Arc<Mutex<Vec<String>>>,
    room: Arc<AtomicU64>,
}

impl World {
    /// With a reserve of 0, free space is not reported.
    fn new(disk_reserve: u64) -> (Self, Arc<LogQueue>) {
        let replica = replica(Config { disk_reserve, ..Config::default() });
        let (calls, room) = Default::default();
        let log =
            Told { log: MemoryLog::new(), calls: Arc::clone(&calls), room: Arc::clone(&room) };
        let queue = Arc::new(LogQueue::new(Box::new(log), replica, None));
        (Self { queue: queue.clone(), calls, room }, queue)
    }

    /// Closes the queue, and runs the log thread. Returns all calls, and [`World::persisted`].
    fn close(self, how: Close) -> (Vec<String>, Vec<u64>) {
        self.queue.close(how);
        spawn(self.queue.clone()).unwrap().join().unwrap();
        assert!(!self.queue.replica.fatal.is_reported());
        (self.calls.lock().unwrap().clone(), self.persisted())
    }

    /// The numbers that were reported since the last call. There must be no other event.
    fn persisted(&self) -> Vec<u64> {
        let number = |event| match event {
            Event::Persisted { number } => number,
            other => panic!("{other:?}"),
        };
        self.queue.replica.posted().completions.into_iter().map(number).collect()
    }
}

#[test]
fn what_is_queued_is_one_write_and_a_compaction_keeps_its_place() {
    let (world, queue) = World::new(0);
    queue.append(1, entry(1));
    queue.append(2, entry(2));
    queue.append(3, LogBatch::default());
    queue.compact(Position { index: 1, term: 1 });
    queue.append(4, entry(3));
    queue.close(Close::Seal);
    queue.append(5, entry(4));
    let (calls, told) = world.close(Close::Seal);
    assert_eq!(calls, ["append 2", "compact 1", "append 1", "close"]);
    assert_eq!(told, [3, 4]);
}

#[test]
fn what_is_much_is_written_and_told_in_groups() {
    let (world, queue) = World::new(0);
    for number in 1..=5 {
        let mut batch = entry(number);
        batch.entries[0].data = vec![0; MAX_WRITE_BYTES as usize / 2].into();
        queue.append(number, batch);
    }
    queue.append(6, LogBatch::default());
    let (calls, told) = world.close(Close::Seal);
    assert_eq!(calls, ["append 2", "append 2", "append 1", "close"]);
    assert_eq!(told, [2, 4, 6]);
}

#[test]
#[ignore = "real clock"]
fn the_loop_writes_itself_what_nothing_waits_for() {
    let (world, queue) = World::new(0);
    assert!(!queue.write_inline(true).unwrap(), "nothing is queued");
    queue.append(1, entry(1));
    assert!(!queue.write_inline(false).unwrap(), "the network waits for this thread");
    assert!(queue.write_inline(true).unwrap());
    assert_eq!(world.persisted(), [1]);
    assert!(!queue.is_asleep() && !queue.is_stuck_inline(Duration::ZERO));

    queue.lock().took = Duration::ZERO;
    queue.append(3, entry(2));
    assert!(queue.write_inline(false).unwrap(), "a log that never waits for a disk");
    assert_eq!(world.persisted(), [3]);

    queue.append(4, entry(3));
    queue.compact(Position { index: 1, term: 1 });
    assert!(!queue.write_inline(true).unwrap(), "files are to be removed");
    let (calls, told) = world.close(Close::Seal);
    assert_eq!(calls, ["append 1", "append 1", "append 1", "compact 1", "close"]);
    assert_eq!(told, [4]);
}

/// After a slow write, the log thread does all writes for a while. Jobs that it has taken are
/// written before any others.
#[test]
#[ignore = "real clock"]
fn the_loop_waits_for_no_slow_disk_and_overtakes_nobody() {
    let (world, queue) = World::new(0);
    queue.append(1, entry(1));
    let taken = queue.lock().take();
    queue.append(2, entry(2));
    assert!(!queue.write_inline(true).unwrap(), "the log thread is at it");
    queue.write(taken).unwrap();
    queue.lock().written(Some(SLOW * 2), Vec::new());
    assert!(!queue.write_inline(true).unwrap(), "the disk was slow a moment ago");
    for _ in 0..9 {
        queue.lock().written(Some(SLOW * 2), Vec::new());
    }
    assert_eq!(queue.lock().backoff, MAX_BACKOFF);
    queue.lock().slow_until = Instant::now().checked_sub(Duration::from_millis(1));
    assert!(queue.write_inline(true).unwrap());
    assert_eq!(world.persisted(), [1, 2]);

    let mut much = entry(3);
    much.entries[0].data = vec![0; MAX_INLINE_BYTES].into();
    queue.append(3, much);
    assert!(!queue.write_inline(true).unwrap(), "there is load");
    let (calls, told) = world.close(Close::Abandon);
    assert_eq!((calls.len(), told.len()), (2, 0));
}

#[test]
fn after_an_error_nothing_is_written_any_more() {
    let (world, queue) = World::new(0);
    queue.append(1, entry(5));
    queue.write_inline(true).unwrap_err();
    queue.append(2, entry(1));
    assert!(!queue.write_inline(true).unwrap());
    let (calls, told) = world.close(Close::Seal);
    assert_eq!(calls, ["append 1"]);
    assert!(told.is_empty(), "{told:?}");
}

#[test]
fn an_abandoned_log_is_neither_written_nor_sealed() {
    let (world, queue) = World::new(0);
    queue.append(1, entry(1));
    queue.close(Close::Abandon);
    let (calls, told) = world.close(Close::Seal);
    assert!(calls.is_empty() && told.is_empty(), "{calls:?} {told:?}");
}

/// Waits for a report of free space that satisfies the predicate.
fn wait_for_room(world: &World, wanted: impl Fn(FreeSpace) -> bool) {
    let start = Instant::now();
    let is_wanted =
        |event: &Event| matches!(event, Event::Disk(DiskEvent::FreeSpace(room)) if wanted(*room));
    while !world.queue.replica.posted().completions.iter().any(is_wanted) {
        assert!(start.elapsed() < Duration::from_secs(60), "it was not reported");
        std::thread::yield_now();
    }
}

/// Free space is polled without writes, so a leader that rejects proposals recovers by itself.
#[test]
fn an_idle_log_tells_of_the_room_on_its_disk() {
    let (world, queue) = World::new(100);
    world.room.store(99, Ordering::Relaxed);
    let thread = spawn(queue.clone()).unwrap();
    wait_for_room(&world, FreeSpace::is_low);
    world.room.store(100, Ordering::Relaxed);
    wait_for_room(&world, |room| !room.is_low());
    queue.close(Close::Seal);
    thread.join().unwrap();
}
