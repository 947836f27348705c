//! Filtered watches of a scripted log, in simulated time. The first byte of a command names the
//! watcher that may see it.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::cell::Cell;
use std::sync::Mutex;
use std::time::UNIX_EPOCH;

use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::*;
use crate::base::lock::lock;
use crate::client::serve::limits::Peer;
use crate::client::{ClientOperation, ServeOptions};
use crate::config::Config;
use crate::mailbox::Mailbox;
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::store::Context;
use crate::store::feed::{Change, Missed, Record};
use crate::types::RaftId;

const ALL: u8 = 255;
const NOBODY: u8 = 254;
/// The callback panics at this command, for watcher 0.
const PANIC: u8 = 253;
const STEP: Duration = Duration::from_millis(10);
/// The default election timeout.
const INTERVAL: Duration = Duration::from_secs(1);

thread_local!(static DECODED: Cell<usize> = const { Cell::new(0) });

#[derive(Default)]
struct Log {
    records: Vec<Record>,
    hangs: bool,
    retracted: Option<RaftId>,
}

/// Reads the log as the replica on `node`.
#[derive(Clone)]
struct Scripted {
    log: Arc<Mutex<Log>>,
    node: RaftId,
    origins: Vec<RaftId>,
}

impl Source for Scripted {
    fn poll(&mut self, after: Cursor) -> BoxFuture<'_, Result<Batch, Failure>> {
        let began = Instant::now();
        Box::pin(async move {
            loop {
                sleep(STEP).await;
                let log = lock(&self.log);
                if log.retracted.is_some_and(|node| self.origins.contains(&node)) {
                    return Err(Failure::Missed(Missed { through: after.index() }));
                }
                let next = Vec::from_iter(log.records.iter().skip(after.index() as usize).take(50));
                if log.hangs || (next.is_empty() && began.elapsed() < INTERVAL) {
                    continue;
                }

                if !next.is_empty() && !self.origins.contains(&self.node) {
                    self.origins.push(self.node);
                }
                let end = next.last().map_or(after, |record| record.position);
                return Ok(Batch::of(next.into_iter().cloned().map(Into::into).collect(), end));
            }
        })
    }

    fn fork(&self) -> Box<dyn Source> {
        Box::new(self.clone())
    }

    fn origins(&mut self) -> &mut Vec<RaftId> {
        &mut self.origins
    }
}

struct Node {
    log: Arc<Mutex<Log>>,
    limits: Arc<Limits>,
    audiences: Audiences,
}

impl Node {
    /// Its log begins with one change that all watchers see.
    fn new() -> Self {
        let options = ServeOptions::default().filter_changes(|call, change: &Change| {
            let own: u8 = call.group.as_ref().unwrap().parse().unwrap();
            assert!((change.command[0], own) != (PANIC, 0), "as asked");
            [ALL, own].contains(&change.command[0])
        });
        let mailbox = Mailbox::new(ReplicaHandle::for_tests(Config::default()).into());
        let limits = Arc::new(Limits::new(options, mailbox, 1));
        let node = Self { log: Arc::default(), limits, audiences: Audiences::default() };
        node.apply(ALL, 1);
        node
    }

    fn apply(&self, to: u8, size: usize) {
        let records = &mut lock(&self.log).records;
        let index = records.len() as u64 + 1;
        let context = Context::new(index, UNIX_EPOCH);
        let change = Change { command: vec![to; size], answer: Ok(Vec::new()), context, key: None };
        records.push(Record { change, is_wake: false, position: index.into() });
    }

    /// Opens a watch at the start of the log, and takes its first response.
    async fn watch(&self, watcher: u8, node: RaftId) -> BoxStream<Batch> {
        let call = self.limits.admit_call(Peer::new(None).into(), &Default::default(), false);
        let call = call.unwrap();
        let caller = ClientCall {
            identity: None,
            metadata: Default::default(),
            operation: ClientOperation::Watch,
            kind: None,
            group: Some(watcher.to_string()),
        };
        call.caller.set(caller.into()).unwrap();

        let mut types = ValueTypes::bytes();
        types.inspect_change = |record, observe| {
            DECODED.set(DECODED.get() + 1);
            (ValueTypes::bytes().inspect_change)(record, observe)
        };
        let source = Box::new(Scripted { log: self.log.clone(), node, origins: Vec::new() });
        let watched = Watched { state: None, types, source };
        let mut watch = start(&call, watched, 0.into(), &self.audiences).unwrap();
        assert_eq!(indices(&[watch.next().await.unwrap().unwrap()])[0], 1);
        watch
    }
}

fn index(position: &str) -> u64 {
    position.parse::<Cursor>().unwrap().index()
}

fn indices(responses: &[Batch]) -> Vec<u64> {
    responses.iter().flat_map(|batch| &batch.changes).map(|c| index(&c.position)).collect()
}

/// Collects the responses of the next five intervals.
fn read(watch: BoxStream<Batch>) -> JoinHandle<Vec<Batch>> {
    tokio::spawn(watch.take_until(sleep(INTERVAL * 5)).map(Result::unwrap).collect())
}

#[tokio::test(start_paused = true)]
async fn r90_a_hidden_change_is_decoded_once_and_causes_no_response() {
    let node = Node::new();
    let mut watches = Vec::new();
    for watcher in 0..20 {
        watches.push(node.watch(watcher, 1).await);
    }
    let readers = Vec::from_iter(watches.into_iter().map(read));

    DECODED.set(0);
    for to in (0..20).chain([NOBODY; 80]) {
        node.apply(to, 1);
        sleep(STEP * 3).await;
    }
    for (own, reader) in (2..).zip(readers) {
        let responses = reader.await.unwrap();
        assert_eq!(indices(&responses), [own]);
        assert!((4..=7).contains(&responses.len()), "{} responses", responses.len());
        assert_eq!(index(&responses.last().unwrap().position), 101);
    }
    assert_eq!(DECODED.get(), 100);
}

#[tokio::test(start_paused = true)]
async fn r90_a_watcher_that_falls_behind_delays_no_other_and_returns_without_a_gap() {
    let node = Node::new();
    let mut slow = node.watch(0, 1).await;
    let quick = read(node.watch(1, 1).await);
    for size in [1000; 200].into_iter().chain([100_000, 1]) {
        node.apply(ALL, size);
        sleep(STEP).await;
    }
    let all = Vec::from_iter(2..=203);
    assert_eq!(indices(&quick.await.unwrap()), all);

    let mut responses = Vec::new();
    while indices(&responses).len() < all.len() {
        responses.push(timeout(INTERVAL * 2, slow.next()).await.unwrap().unwrap().unwrap());
    }
    assert_eq!(indices(&responses), all);
    let held = prost::Message::encoded_len(&responses[0]);
    assert!(held < 17 << 10, "{held} bytes have waited for it");

    // A watcher that begins far behind joins the same audience.
    let readers = [read(slow), read(node.watch(2, 1).await)];
    sleep(INTERVAL).await;
    DECODED.set(0);
    node.apply(ALL, 1);
    for reader in readers {
        assert_eq!(indices(&reader.await.unwrap()).last(), Some(&204));
    }
    assert_eq!(DECODED.get(), 1);
}

#[tokio::test(start_paused = true)]
async fn r90_a_watch_is_silent_while_its_source_hangs() {
    let node = Node::new();
    let mut watch = node.watch(0, 1).await;
    lock(&node.log).hangs = true;
    // The progress before the hang allows one more response.
    watch.next().await.unwrap().unwrap();
    assert!(timeout(INTERVAL * 10, watch.next()).await.is_err());
    lock(&node.log).hangs = false;
    timeout(STEP * 2, watch.next()).await.unwrap().unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn r90_the_reader_ends_with_its_last_watcher() {
    let node = Node::new();
    drop(node.watch(0, 1).await);
    sleep(INTERVAL * 2).await;
    assert_eq!(Arc::strong_count(&node.log), 1);
}

#[tokio::test(start_paused = true)]
async fn r49_a_retraction_reaches_a_watcher_inside_and_outside_of_the_audience() {
    // The second watcher reads from node 2 alone, and from node 1 in the audience.
    for (retracted, size) in [(2, 1), (1, 100_000)] {
        let node = Node::new();
        let _founder = node.watch(0, 1).await;
        let watch = node.watch(1, 2).await;
        node.apply(1, size);
        sleep(INTERVAL * 2).await;
        lock(&node.log).retracted = Some(retracted);
        sleep(INTERVAL).await;

        let responses: Vec<_> = watch.take(2).collect().await;
        assert!(responses.iter().any(Result::is_err), "node {retracted}");
    }
}

#[tokio::test(start_paused = true)]
async fn r66_a_panic_of_a_callback_ends_only_its_watch_after_the_earlier_changes() {
    let node = Node::new();
    let mut failing = node.watch(0, 1).await;
    let other = read(node.watch(1, 1).await);
    for to in [ALL, PANIC, ALL] {
        node.apply(to, 1);
    }
    assert_eq!(indices(&other.await.unwrap()), [2, 4]);

    let last = failing.next().await.unwrap().unwrap();
    assert_eq!((index(&last.position), indices(&[last])), (2, vec![2]));
    let end = failing.next().now_or_never().flatten().unwrap().unwrap_err();
    assert_eq!(end.code(), tonic::Code::PermissionDenied);
}

#[tokio::test(start_paused = true)]
async fn r90_watchers_that_began_apart_show_signs_of_life_together() {
    let node = Node::new();
    let mut readers = Vec::new();
    for watcher in 0..40 {
        let times = node.watch(watcher, 1).await.map(|_| Instant::now());
        readers.push(tokio::spawn(times.take(3).collect::<Vec<_>>()));
    }
    let mut times = std::collections::BTreeSet::new();
    tokio::spawn(async move {
        loop {
            node.apply(NOBODY, 1);
            sleep(STEP).await;
        }
    });
    for reader in readers {
        let own = reader.await.unwrap();
        assert!(own[2] - own[1] <= INTERVAL);
        times.insert(own[2]);
    }
    assert!(times.len() <= 5, "the thread has woken {} times", times.len());
}
