#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::config::Config;
use crate::driver::group::Group;
use crate::log::memory::MemoryLog;
use crate::log::{MAX_WRITE_BYTES, Recovered, SnapshotRecord};
use crate::replica::input::Input;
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
    LogBatch {
        entries: vec![entry],
        snapshot: Some(SnapshotRecord { position, installing: false }),
        ..LogBatch::default()
    }
}

struct World {
    queue: Arc<LogQueue>,
    group: Arc<Group>,
    calls: Arc<Mutex<Vec<String>>>,
    room: Arc<AtomicU64>,
}

impl World {
    fn new() -> Self {
        let group = Arc::new(Group::for_tests(Config::default()));
        let calls = Arc::default();
        let room: Arc<AtomicU64> = Arc::default();
        let log = Told { log: MemoryLog::new(), calls: Arc::clone(&calls), room: room.clone() };
        let queue = Arc::new(LogQueue::new(Box::new(log), group.inbox.clone()));
        Self { queue, group, calls, room }
    }

    fn run_to_the_end(self) -> (Vec<String>, Vec<Event>) {
        spawn(self.queue, self.group.host.fatal.clone()).unwrap().join().unwrap();
        assert!(!self.group.host.fatal.is_reported());
        let mut classes = Input::default();
        self.group.inbox.take(&mut classes);
        let calls = self.calls.lock().unwrap().clone();
        (calls, classes.completions)
    }
}

#[test]
fn what_is_queued_is_one_write_and_a_compaction_keeps_its_place() {
    let world = World::new();
    let queue = &world.queue;
    queue.append(1, entry(1));
    queue.append(2, entry(2));
    queue.append(3, LogBatch::default());
    queue.compact(Position { index: 1, term: 1 });
    queue.append(4, entry(3));
    queue.close(Close::Seal);
    queue.append(5, entry(4));
    let (calls, told) = world.run_to_the_end();
    assert_eq!(calls, ["append 2", "compact 1", "append 1", "close"]);
    assert!(matches!(told[..], [Event::Persisted { number: 3 }, Event::Persisted { number: 4 }]));
}

#[test]
fn what_is_much_is_written_and_told_in_groups() {
    let world = World::new();
    let queue = &world.queue;
    for number in 1..=5 {
        let mut batch = entry(number);
        batch.entries[0].data = vec![0; MAX_WRITE_BYTES as usize / 2].into();
        queue.append(number, batch);
    }
    queue.append(6, LogBatch::default());
    queue.close(Close::Seal);
    let (calls, told) = world.run_to_the_end();
    assert_eq!(calls, ["append 2", "append 2", "append 1", "close"]);
    let last = |event: &Event| matches!(event, Event::Persisted { number: 6 });
    assert!(told.len() == 3 && told.last().is_some_and(last), "{told:?}");
}

fn told(world: &World) -> Vec<u64> {
    let mut classes = Input::default();
    world.group.inbox.take(&mut classes);
    let numbers = classes.completions.into_iter().map(|event| match event {
        Event::Persisted { number } => number,
        other => panic!("{other:?}"),
    });
    numbers.collect()
}

#[test]
fn the_loop_writes_itself_what_nothing_waits_for() {
    let world = World::new();
    let queue = &world.queue;
    assert!(!queue.write_inline(true).unwrap(), "nothing is queued");
    queue.append(1, entry(1));
    assert!(!queue.write_inline(false).unwrap(), "the network waits for this thread");
    assert!(queue.write_inline(true).unwrap());
    assert_eq!(told(&world), [1]);
    assert!(!queue.is_asleep() && !queue.is_stuck_inline(Duration::ZERO));

    queue.lock().took = Duration::ZERO;
    queue.append(3, entry(2));
    assert!(queue.write_inline(false).unwrap(), "a log that never waits for a disk");
    assert_eq!(told(&world), [3]);

    queue.append(4, entry(3));
    queue.compact(Position { index: 1, term: 1 });
    assert!(!queue.write_inline(true).unwrap(), "files are to be removed");
    queue.close(Close::Seal);
    let (calls, told) = world.run_to_the_end();
    assert_eq!(calls, ["append 1", "append 1", "append 1", "compact 1", "close"]);
    assert!(matches!(told[..], [Event::Persisted { number: 4 }]));
}

/// After a slow write, the log thread does all writes for a while. Jobs that it has taken are
/// written before any others.
#[test]
fn the_loop_waits_for_no_slow_disk_and_overtakes_nobody() {
    let world = World::new();
    let queue = &world.queue;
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
    assert_eq!(told(&world), [1, 2]);

    let mut much = entry(3);
    much.entries[0].data = vec![0; MAX_INLINE_BYTES].into();
    queue.append(3, much);
    assert!(!queue.write_inline(true).unwrap(), "there is load");
    queue.close(Close::Abandon);
    let (calls, told) = world.run_to_the_end();
    assert_eq!((calls.len(), told.len()), (2, 0));
}

#[test]
fn after_an_error_nothing_is_written_any_more() {
    let world = World::new();
    let queue = &world.queue;
    queue.append(1, entry(5));
    queue.write_inline(true).unwrap_err();
    queue.append(2, entry(1));
    assert!(!queue.write_inline(true).unwrap());
    queue.close(Close::Seal);
    let (calls, told) = world.run_to_the_end();
    assert_eq!(calls, ["append 1"]);
    assert!(told.is_empty(), "{told:?}");
}

#[test]
fn an_abandoned_log_is_neither_written_nor_sealed() {
    let world = World::new();
    let queue = &world.queue;
    queue.append(1, entry(1));
    queue.close(Close::Abandon);
    queue.close(Close::Seal);
    let (calls, told) = world.run_to_the_end();
    assert!(calls.is_empty() && told.is_empty(), "{calls:?} {told:?}");
}

/// Waits for a report of free space that satisfies the predicate.
fn wait_for_room(world: &World, wanted: impl Fn(FreeSpace) -> bool) {
    let mut classes = Input::default();
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(60) {
        classes.completions.clear();
        world.group.inbox.take(&mut classes);
        let told = classes.completions.iter();
        if told
            .filter_map(|e| if let Event::FreeSpace(room) = e { Some(*room) } else { None })
            .any(&wanted)
        {
            return;
        }
        std::thread::yield_now();
    }
    panic!("the node was told nothing of it");
}

/// Free space is polled without writes, so a leader that rejects proposals recovers by itself.
#[test]
fn an_idle_log_tells_of_the_room_on_its_disk() {
    let mut world = World::new();
    world.queue = Arc::new(Arc::into_inner(world.queue).unwrap().with_reserve(100));
    world.room.store(99, Ordering::Relaxed);
    let thread = spawn(world.queue.clone(), world.group.host.fatal.clone()).unwrap();
    wait_for_room(&world, FreeSpace::is_low);
    world.room.store(100, Ordering::Relaxed);
    wait_for_room(&world, |room| !room.is_low());
    world.queue.close(Close::Seal);
    thread.join().unwrap();
}
