//! The slowest write and the slowest read beside the periodic snapshots of a `StateMachine`, with
//! and without a view.
//!
//! Three durable nodes share this process and its runtime, and talk over TCP. Each node has one
//! caller that writes and one that reads. Periodic comparisons are off, so that they do not count.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use raftline::typed::Handle;
use raftline::{Checks, Config, Context, Raft, StateMachine};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

const VALUE_BYTES: usize = 100;
/// One command of the initial fill adds this many values.
pub(crate) const FILL: u64 = 10_000;
const SHARDS: usize = 4096;
const WRITE_EVERY: Duration = Duration::from_millis(1);
const READ_EVERY: Duration = Duration::from_millis(20);

#[derive(clap::Args)]
pub(crate) struct SnapshotArgs {
    /// Values of 100 bytes in the map.
    #[arg(long, default_value_t = 2_000_000)]
    values: u64,
    /// Log entries between two snapshots.
    #[arg(long, default_value_t = 15_000)]
    entries: u64,
    /// Snapshots that each node takes.
    #[arg(long, default_value_t = 2)]
    rounds: usize,
    /// Measures only the state with a view, or only the one without.
    #[arg(long)]
    view: Option<bool>,
}

/// Sets `count` values, from this key on.
#[derive(Serialize, Deserialize)]
pub(crate) struct Set {
    key: u64,
    count: u64,
    value: String,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Plain(HashMap<u64, String>);

impl StateMachine for Plain {
    type Command = Set;
    type Reply = ();

    fn apply(&mut self, Set { key, count, value }: Set, _: &Context) {
        self.0.extend((key..key + count).map(|key| (key, value.clone())));
    }
}

/// While a view exists, a write copies one shard and not the whole map.
#[derive(Clone, Serialize, Deserialize)]
struct Sharded(Vec<Shard>);

#[derive(Clone, Default)]
struct Shard(Arc<HashMap<u64, String>>);

// serde derives these for an `Arc` only with its feature `rc`.
impl Serialize for Shard {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (*self.0).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Shard {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        HashMap::deserialize(deserializer).map(|values| Self(Arc::new(values)))
    }
}

impl Default for Sharded {
    fn default() -> Self {
        Self(vec![Shard::default(); SHARDS])
    }
}

impl StateMachine for Sharded {
    type Command = Set;
    type Reply = ();

    fn apply(&mut self, Set { key, count, value }: Set, _: &Context) {
        for key in key..key + count {
            Arc::make_mut(&mut self.0[key as usize % SHARDS].0).insert(key, value.clone());
        }
    }

    fn view(&self) -> Option<Self> {
        Some(self.clone())
    }
}

pub(crate) fn run(args: &SnapshotArgs) {
    let SnapshotArgs { values, entries, rounds, view } = *args;
    println!(
        "{values} values of {VALUE_BYTES} bytes, {rounds} snapshots a node, {entries} entries"
    );
    println!("state    writes  p50 ms  p99.9 ms  slowest ms  slowest read ms  elections");
    if view != Some(true) {
        measure::<Plain>("plain", args);
    }
    if view != Some(false) {
        measure::<Sharded>("view", args);
    }
}

#[tokio::main]
async fn measure<M>(name: &str, args: &SnapshotArgs)
where
    M: StateMachine<Command = Set, Reply = ()> + Default,
{
    let dir = tempfile::tempdir().unwrap();
    let handles = start::<M>(dir.path(), args.entries).await;
    for key in (0..args.values).step_by(FILL as usize) {
        handles[0].propose(set(key, FILL)).await.unwrap();
    }
    for handle in &handles {
        handle.read(|_| ()).await.unwrap();
    }
    let term = async || handles[0].mailbox().status().await.unwrap().term;
    let (first_term, done) = (term().await, Arc::new(AtomicBool::new(false)));
    let (mut writers, mut readers) = (Vec::new(), Vec::new());
    for handle in &handles {
        let (writer, reader, values) = (handle.clone(), handle.clone(), args.values);
        writers.push(tokio::spawn(latencies(done.clone(), WRITE_EVERY, move |n| {
            let writer = writer.clone();
            async move { writer.propose(set(n * 7919 % values, 1)).await.unwrap() }
        })));
        readers.push(tokio::spawn(latencies(done.clone(), READ_EVERY, move |_| {
            let reader = reader.clone();
            async move { reader.read(|_| ()).await.unwrap() }
        })));
    }
    futures::future::join_all(handles.iter().map(|h| await_snapshots(h, args.rounds))).await;
    done.store(true, Ordering::Relaxed);
    let (writes, reads) = (sorted(writers).await, sorted(readers).await);
    let at = |all: &[f64], share: f64| all[((all.len() - 1) as f64 * share) as usize];
    println!(
        "{name:<6} {:>8} {:>7.1} {:>9.1} {:>11.1} {:>16.1} {:>10}",
        writes.len(),
        at(&writes, 0.5),
        at(&writes, 0.999),
        at(&writes, 1.0),
        at(&reads, 1.0),
        term().await - first_term
    );
    for handle in &handles {
        handle.mailbox().shutdown().await.unwrap();
    }
}

pub(crate) fn set(key: u64, count: u64) -> Set {
    Set { key, count, value: "v".repeat(VALUE_BYTES) }
}

/// Repeats a call until `done`, and returns each latency in milliseconds. It counts from the time
/// at which the call was due, so that a blocked runtime shows.
async fn latencies<F: Future<Output = ()>>(
    done: Arc<AtomicBool>,
    pause: Duration,
    call: impl Fn(u64) -> F,
) -> Vec<f64> {
    let mut all = Vec::new();
    while !done.load(Ordering::Relaxed) {
        let due = Instant::now() + pause;
        tokio::time::sleep_until(due.into()).await;
        call(all.len() as u64).await;
        all.push(due.elapsed().as_secs_f64() * 1000.0);
    }
    all
}

async fn sorted(callers: Vec<tokio::task::JoinHandle<Vec<f64>>>) -> Vec<f64> {
    let mut all = futures::future::try_join_all(callers).await.unwrap().concat();
    all.sort_by(f64::total_cmp);
    all
}

async fn await_snapshots<M: StateMachine>(handle: &Handle<M>, count: usize) {
    let mailbox = handle.mailbox().with_timeout(Duration::from_secs(3600));
    for _ in 0..count {
        let before = mailbox.status().await.unwrap().snapshot;
        mailbox.wait_for(|status| status.snapshot > before).await.unwrap();
    }
}

async fn start<M: StateMachine + Default>(dir: &std::path::Path, entries: u64) -> Vec<Handle<M>> {
    let node = |id| {
        let config = Config {
            data_dir: Some(dir.join(format!("{id}"))),
            snapshot_entries: entries,
            request_timeout: Duration::from_secs(60),
            ..Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        Raft::typed("127.0.0.1:0", M::default(), logger, config).unwrap()
    };
    let (nodes, handles): (Vec<_>, Vec<_>) = (1..=3).map(node).unzip();
    let addrs = Vec::from_iter(nodes.iter().map(|node| node.listen_addr().unwrap().to_owned()));
    for (id, node) in (1..).zip(nodes) {
        let checks = Checks::default().compare_every(None).scrub_every(None);
        tokio::spawn(node.with_checks(checks).start(id, addrs.clone()));
    }
    handles[0].mailbox().wait_for(|s| s.has_leader() && s.members.len() == 3).await.unwrap();
    handles
}
