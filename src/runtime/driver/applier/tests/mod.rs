//! The apply task against Stores that are slow, broken, hanging or wrong: the Store that does what
//! its commands say, and the rig around it.
#![expect(clippy::unwrap_used, reason = "tests")]

mod applies;
mod ends;
mod failures;
mod progress;
mod reads;
mod replaced;
mod views;

use std::panic::AssertUnwindSafe;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use slog::{Drain, Logger, o};
use tokio::sync::{Barrier, Notify, RwLock};

use super::*;
use crate::base::pb;
use crate::call::reply::{Reply, Waiter, reply};
use crate::config::Config;
use crate::consensus::node::effect::Replies;
use crate::consensus::node::envelope::{Envelope, Packer, open};
use crate::consensus::node::event::{Applied, Read};
use crate::consensus::node::event::{Event, Freshness};
use crate::consensus::replica::batch::MAX_BATCH;
use crate::consensus::replica::transfer::tests::at;
use crate::error::StorageError;
use crate::runtime::driver::tests::{membership, replica};
use crate::runtime::driver::wait_for::wait_for;
use crate::runtime::host::fatal::FatalSink;
use crate::storage::snapshot::fake_disk::{Failing, FakeDisk};
use crate::storage::vfs::{MemVfs, Vfs as _};
use crate::store::Command as Proposal;
use crate::store::stream::Snapshot;
use crate::types::SnapshotMeta;

const LONG: Duration = Duration::from_secs(3600);

/// What a Store's `apply_commands` does with the answers it has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Batching {
    #[default]
    Right,
    OneShort,
    OneMore,
    Panic,
}

/// A Store that does what its commands say.
#[derive(Clone, Debug, Default)]
struct Scripted {
    state: Vec<String>,
    batching: Batching,
    /// The indices of each batch.
    batches: Arc<Mutex<Vec<Vec<Index>>>>,
    /// Where two queries "meet".
    barrier: Arc<OnceLock<Barrier>>,
    /// `apply` of "gated" waits for it.
    gate: Arc<Notify>,
    snapshot: Option<&'static str>,
    /// Each query holds a read lock.
    running: Arc<RwLock<()>>,
    applied: Option<Index>,
}

#[async_trait]
impl Store for Scripted {
    fn applied(&self) -> Option<Index> {
        self.applied
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn allows_split_entries(&self) -> bool {
        true
    }

    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        assert!(self.running.try_write().is_ok(), "a query ran beside an apply");
        let text = String::from_utf8_lossy(message).into_owned();
        match text.as_str() {
            "reject" => return Err("no".into()),
            "fatal" => return Err(Error::fatal("disk on fire")),
            "panic" => panic!("poison"),
            // Of the test's own clock, which is paused.
            "slow" => tokio::time::sleep(Duration::from_secs(40)).await,
            "gated" => self.gate.notified().await,
            _ => {}
        }
        self.state.push(text.clone());
        Ok(format!("{text}={}", self.state.len()).into_bytes())
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        let _running = self.running.try_read().unwrap();
        match query {
            b"meet" => _ = self.barrier.get_or_init(|| Barrier::new(2)).wait().await,
            b"hang" => std::future::pending().await,
            b"panic" => panic!("bad query"),
            b"late panic" => {
                tokio::task::yield_now().await;
                panic!("bad query");
            }
            b"refuse" => return Err("unknown key".into()),
            _ => {}
        }
        Ok(self.state.join(",").into_bytes())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        match self.snapshot {
            Some("panic") => panic!("no snapshot"),
            Some(reason) => Err(Error::fatal(reason)),
            None => Ok(self.state.join(",").into_bytes()),
        }
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        match &*String::from_utf8_lossy(snapshot) {
            "panic" => panic!("poisoned state"),
            "error" => return Err("not mine".into()),
            text => self.state = text.split(',').map(str::to_owned).collect(),
        }
        Ok(())
    }

    async fn apply_commands(&mut self, batch: &[Proposal<'_>]) -> Vec<Result<Vec<u8>>> {
        self.batches.lock().unwrap().push(batch.iter().map(|p| p.context.index).collect());
        // Unlike the default, this does not report the start of each command.
        let mut answers = Vec::new();
        for proposal in batch {
            let call = AssertUnwindSafe(self.apply(proposal.data)).catch_unwind().await;
            let answer = call.unwrap_or_else(|panic| Err(crate::store::Panicked::error(&*panic)));
            let stop = !matches!(answer, Ok(_) | Err(Error::Rejected(_)));
            answers.push(answer);
            if stop {
                return answers;
            }
        }
        match self.batching {
            Batching::Right => {}
            Batching::OneShort => drop(answers.pop()),
            Batching::OneMore => answers.push(Ok(Vec::new())),
            Batching::Panic => panic!("batch"),
        }
        answers
    }
}

struct Rig<S = Scripted> {
    applier: Arc<Applier>,
    task: JoinHandle<Option<Box<S>>>,
    disk: FakeDisk,
    events: Vec<Event>,
}

impl<S: Store> Rig<S> {
    fn new(store: S) -> Self {
        Self::with(store, Config::default())
    }

    fn with(store: S, config: Config) -> Self {
        Self::from(origin(1, &new_notes()), store, replica(config))
    }

    fn from(origin: Origin, store: S, replica: Arc<ReplicaHandle>) -> Self {
        let (disk, snapshots) = FakeDisk::with_snapshots();
        let applier = Applier::new(replica, snapshots, StoreDisk::default());
        let task = applier.start(store, origin, mpsc::channel().0);
        Self { applier, task, disk, events: Vec::new() }
    }

    fn sink(&self) -> &FatalSink {
        &self.applier.replica.fatal
    }

    /// Waits until the task has taken all jobs.
    async fn begun(&self) {
        while self.applier.queue.waits_since().is_some() {
            tokio::task::yield_now().await;
        }
    }

    /// Pushes one entry; the waiters of its proposals.
    fn apply(&self, index: Index, commands: &[&str]) -> Vec<Waiter<Applied>> {
        let (entry, waiters) = entry(index, commands);
        self.applier.push([Job::Apply(vec![entry])]);
        waiters
    }

    fn query(&self, query: Option<&str>) -> Waiter<Applied> {
        let (reply, waiter) = reply(None);
        let query = query.map(|q| q.as_bytes().to_vec());
        let read = Read::new(query, Freshness::QUEUED, reply);
        self.applier.push([Job::Query(vec![read])]);
        waiter
    }

    fn capture(&self, index: Index) {
        self.applier.push([Job::Capture {
            position: at(index),
            membership: Box::new(membership(1, &[1])),
            may_decline: true,
        }]);
    }

    /// A snapshot that came from a peer.
    fn snapshot(&self, index: Index, body: &[u8]) -> SnapshotMeta {
        self.applier.snapshots.put(at(index), membership(1, &[1]), body)
    }

    fn install(&self, index: Index, body: &[u8]) {
        self.applier.push([Job::Install { meta: Box::new(self.snapshot(index, body)) }]);
    }

    /// The next completion, in order.
    async fn event(&mut self) -> Event {
        if self.events.is_empty() {
            let posted =
                || Some(self.applier.replica.posted().completions).filter(|c| !c.is_empty());
            self.events = wait_for("a completion", posted).await;
        }
        self.events.remove(0)
    }

    async fn finish(self) -> Option<S> {
        self.applier.finish();
        self.task.await.unwrap().map(|store| *store)
    }

    /// The node's end: the error, and that nobody gets the Store any more.
    async fn fatal(self) -> Error {
        let error = tokio::time::timeout(LONG, self.sink().wait()).await.unwrap();
        assert!(self.task.await.unwrap().is_none());
        let (entry, waiters) = entry(99, &["late"]);
        self.applier.push([Job::Apply(vec![entry])]);
        assert_unknown(waiters).await;
        error
    }
}

pub(crate) fn new_notes() -> Notes {
    let vfs = MemVfs::default();
    vfs.create_dir_all("/data".as_ref()).unwrap();
    Notes::new(Arc::new(vfs), "/data".into())
}

/// A start with nothing to replay.
pub(crate) fn origin(applied: Index, notes: &Notes) -> Origin {
    let held = Held { floor: applied, seen: 0, last: applied, protocol: 3 };
    Origin {
        applied,
        last: applied,
        notes: notes.clone(),
        found: notes.read().unwrap(),
        held,
        undo_copy: None,
        stopped: None,
    }
}

fn body(commands: &[&str]) -> Bytes {
    let mut packer = Packer::new(crate::base::protocol::NEWEST, 0);
    for command in commands {
        packer.push(command.as_bytes(), false);
    }
    let data = packer.finish(&pb::Notes::default());
    let Ok(Envelope::Commands(body, _)) = open(&data) else { panic!("not commands") };
    body
}

fn entry(index: Index, commands: &[&str]) -> (Committed, Vec<Waiter<Applied>>) {
    let (replies, waiters): (Replies, _) = commands.iter().map(|_| reply(None)).unzip();
    assert!(replies.iter().all(Reply::begin));
    (
        Committed {
            index,
            term: 1,
            time: 0,
            protocol: 3,
            entropy: None,
            is_suspect: false,
            estimate: Default::default(),
            program: 0,
            data: body(commands),
            replies,
        },
        waiters,
    )
}

async fn answers(waiters: Vec<Waiter<Applied>>) -> Vec<(Index, String)> {
    futures::future::join_all(waiters.into_iter().map(reply_of)).await
}

async fn reply_of(waiter: Waiter<Applied>) -> (Index, String) {
    let applied = waiter.wait(LONG).await.unwrap();
    (applied.index, String::from_utf8(applied.data).unwrap())
}

async fn assert_unknown(waiters: impl IntoIterator<Item = Waiter<Applied>>) {
    for waiter in waiters {
        let error = waiter.wait(LONG).await.unwrap_err();
        assert!(error.outcome_unknown(), "{error}");
    }
}

/// A rig, and a clone of its Store, which shares the batches and the gate.
fn scripted() -> (Rig, Scripted) {
    let store = Scripted::default();
    (Rig::new(store.clone()), store)
}

/// A runtime for the Store, which runs only while a test blocks on it.
fn users_runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap()
}

fn applied(event: Event) -> Index {
    let Event::Applied { index, .. } = event else { panic!("{event:?} is not Applied") };
    index
}
