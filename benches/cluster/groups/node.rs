//! One node with many groups in a process of its own, driven by JSON lines on stdin.

use std::io::Write;
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures::future::join_all;
use raftline::groups::{Group, Kind, Leadership, Raw, Replica, Stats, StoreFactory};
use raftline::testing::rng::Rng;
use raftline::{
    Config, Consistency, Context, Groups, Mailbox, NodeId, Queries, Result, StateMachine, Status,
    Store, async_trait,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use slog::Drain;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::watch;
use tokio::time::sleep;

use super::{NODES, PATIENCE, PAYLOAD};
use crate::histogram::Histogram;

/// The calls that a node has in flight while it creates or fills groups.
const IN_FLIGHT: usize = 1024 / NODES as usize;
const PAUSE: Duration = Duration::from_millis(10);
/// A Store never returns from a command that begins with this byte.
const HANG: u8 = b'!';

/// Whether a Store of this process hangs.
static HANGS: AtomicBool = AtomicBool::new(false);

#[derive(clap::Args)]
pub(crate) struct NodeArgs {
    #[arg(long)]
    id: NodeId,
    #[arg(long, value_delimiter = ',')]
    addrs: Vec<String>,
    #[arg(long)]
    dir: PathBuf,
    #[arg(long)]
    groups: u64,
    /// The groups have Stores of bytes, instead of typed states.
    #[arg(long)]
    raw: bool,
    #[arg(long)]
    log: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Command {
    /// Returns a [`State`]. It wakes no group.
    State,
    /// Writes this often to each of this node's third of the groups, which it creates if they are
    /// new. Returns the number of retries.
    Fill { times: u64 },
    /// Subscribes to the status of every group.
    Watch,
    /// Runs a task on each leader, which reads the state after every change, as an outbox does.
    Lead,
    /// Subscribes to the changes of this node's third of the groups, and drops the streams. All
    /// replicas keep their changes from then on.
    Subscribe,
    /// Waits until every group has another leader than this node. Returns how many have none.
    AwaitLeaders { without: NodeId },
    /// Starts one write, so that the log has something to sync.
    Touch,
    /// Makes the Store of a further group hang, and goes on sending it commands.
    Hang { payload: usize },
    /// Returns an [`Outcome`].
    Load(Load),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) voters: u64,
    pub(super) replicas: u64,
    pub(super) awake: u64,
    /// How many watched groups this node leads, and for how many it knows a leader.
    pub(super) leads: u64,
    pub(super) led: u64,
    pub(super) waiting_tasks: u64,
    pub(super) hangs: bool,
    pub(super) health: String,
}

impl State {
    /// The comparisons wake the groups in turn, so of thousands a few are always awake.
    pub(super) fn sleeps(&self) -> bool {
        self.awake <= self.replicas / 200
    }
}

/// Closed-loop clients, which write to random groups among those that their node leads. The counts
/// are those of the cluster: each node takes the share of the groups that it leads.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Load {
    pub(super) clients: u64,
    pub(super) payload: usize,
    /// It ends at the first of these two limits.
    pub(super) time: Duration,
    pub(super) writes: u64,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) writes: u64,
    pub(super) seconds: f64,
    pub(super) p99_us: u32,
    pub(super) errors: u64,
    pub(super) error: Option<String>,
}

/// The number of bytes that a group has been sent.
#[derive(Default, Serialize, Deserialize)]
struct Counter(u64);

impl StateMachine for Counter {
    type Command = String;
    type Reply = ();

    fn apply(&mut self, text: String, _: &Context) {
        self.0 += text.len() as u64;
    }
}

impl Queries for Counter {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

/// A Store that discards all writes, and its own factory.
struct Sink;

#[async_trait]
impl Store for Sink {
    async fn apply(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        if message.first() == Some(&HANG) {
            HANGS.store(true, Relaxed);
            std::future::pending::<()>().await;
        }
        Ok(Vec::new())
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        Ok(Vec::new())
    }

    async fn restore(&mut self, _: &[u8]) -> Result<()> {
        Ok(())
    }
}

#[async_trait]
impl StoreFactory for Sink {
    type Store = Self;

    async fn open(&self, _: &Replica) -> Result<Self> {
        Ok(Self)
    }
}

#[derive(Clone)]
struct Kinds {
    counters: Kind<Counter>,
    sinks: Kind<Raw>,
    is_raw: bool,
}

impl Kinds {
    async fn write(&self, group: u64) -> Result<()> {
        let (name, text) = (group.to_string(), "x".repeat(PAYLOAD));
        match self.is_raw {
            true => self.sinks.open(&name).await?.propose(text).await.map(drop),
            false => self.counters.open(&name).await?.propose(text).await,
        }
    }

    async fn mailbox(&self, group: u64) -> Result<Mailbox> {
        match self.is_raw {
            true => self.sinks.open(&group.to_string()).await?.mailbox(),
            false => self.counters.open(&group.to_string()).await?.mailbox(),
        }
    }
}

struct Node {
    id: NodeId,
    groups: u64,
    kinds: Kinds,
    root: Mailbox,
    stats: Stats,
    /// By the number of the group.
    watched: Vec<watch::Receiver<Status>>,
    /// Each task of a leader holds a clone while it waits for a change.
    waiting: Arc<()>,
}

pub(crate) fn run(args: NodeArgs) {
    crate::ceilings::runtime(false).block_on(serve(args));
}

async fn serve(NodeArgs { id, addrs, dir, groups, raw, log }: NodeArgs) {
    let request_timeout = Duration::from_secs(30);
    let config = Config { data_dir: Some(dir), request_timeout, ..Config::default() };
    let lines = slog_term::FullFormat::new(slog_term::PlainSyncDecorator::new(std::io::stderr()));
    let logger = match log {
        true => {
            let drain = lines.build().filter_level(slog::Level::Info).fuse();
            slog::Logger::root(drain, slog::o!("node" => id))
        }
        false => slog::Logger::root(slog::Discard, slog::o!()),
    };
    let node = Groups::new(addrs[id as usize - 1].as_str(), logger, config).unwrap();
    let mut node = node.max_replicas(groups as usize + 1);
    let counters = node.typed("counter", |_| Counter::default());
    let kinds = Kinds { counters, sinks: node.stores("sink", Sink), is_raw: raw };
    let (root, stats, running) = (node.mailbox(), node.stats(), node.start(id, addrs));
    tokio::spawn(async move {
        let how = running.await;
        let _ = writeln!(std::io::stderr(), "node {id} ended: {how:?}");
        std::process::exit(1);
    });
    let mut node =
        Node { id, groups, kinds, root, stats, watched: Vec::new(), waiting: Arc::default() };
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let answer = node.obey(serde_json::from_str(&line).unwrap()).await;
        let mut out = std::io::stdout().lock();
        writeln!(out, "{answer}").and_then(|()| out.flush()).unwrap();
    }
}

/// Repeats a call until it succeeds, and counts the retries.
async fn insist<T, F: Future<Output = Result<T>>>(call: impl Fn() -> F) -> (T, u64) {
    let (begin, mut retries) = (Instant::now(), 0);
    loop {
        match call().await {
            Ok(value) => return (value, retries),
            Err(e) => assert!(begin.elapsed() < PATIENCE, "a call keeps failing: {e}"),
        }
        retries += 1;
        sleep(PAUSE).await;
    }
}

async fn follow(leadership: Leadership<Counter>, waiting: &Weak<()>) {
    loop {
        match leadership.group().query_with((), Consistency::Linearizable).await {
            Ok((_, index)) => {
                let _waits = waiting.upgrade();
                leadership.changed(index).await;
            }
            Err(_) => sleep(PAUSE).await,
        }
    }
}

impl Node {
    async fn obey(&mut self, command: Command) -> Value {
        match command {
            Command::State => return json!(self.state()),
            Command::Fill { times } => return json!(self.fill(times).await),
            Command::AwaitLeaders { without } => return json!(self.await_leaders(without).await),
            Command::Load(load) => return json!(self.load(load).await),
            Command::Watch => {
                self.watched.clear();
                for group in 0..self.groups {
                    let (mailbox, _) = insist(|| self.kinds.mailbox(group)).await;
                    self.watched.push(mailbox.watch());
                }
            }
            Command::Lead => {
                let (kind, waiting) = (self.kinds.counters.clone(), Arc::downgrade(&self.waiting));
                tokio::spawn(async move { kind.while_leading(|led| follow(led, &waiting)).await });
            }
            Command::Subscribe => {
                for group in (self.id - 1..self.groups).step_by(NODES as usize) {
                    let name = group.to_string();
                    drop(insist(|| self.kinds.counters.open(&name)).await.0.changes(0));
                }
            }
            Command::Touch => {
                let kinds = self.kinds.clone();
                tokio::spawn(async move { kinds.write(0).await });
            }
            Command::Hang { payload } => {
                let (group, _) = insist(|| self.kinds.sinks.open("hanging")).await;
                // Its callers give up and try again, so its entries are all over the log.
                let group = group.with_timeout(10 * PAUSE);
                tokio::spawn(async move {
                    loop {
                        drop(group.propose(vec![HANG; payload]).await);
                        sleep(PAUSE).await;
                    }
                });
            }
        }
        Value::Null
    }

    fn leaders(&self) -> impl Iterator<Item = NodeId> {
        self.watched.iter().map(|status| status.borrow().leader_id)
    }

    fn state(&self) -> State {
        let status = self.root.watch().borrow().clone();
        State {
            voters: status.members.iter().filter(|member| member.voter).count() as u64,
            replicas: self.stats.replicas(),
            awake: self.stats.awake(),
            leads: self.leaders().filter(|leader| *leader == self.id).count() as u64,
            led: self.leaders().filter(|leader| *leader != 0).count() as u64,
            waiting_tasks: Arc::strong_count(&self.waiting) as u64 - 1,
            hangs: HANGS.load(Relaxed),
            health: status.health,
        }
    }

    /// Writes to its groups in turn, so each of them is written all through the run.
    async fn fill(&self, times: u64) -> u64 {
        let own: Arc<[u64]> = (self.id - 1..self.groups).step_by(NODES as usize).collect();
        let next = Arc::new(AtomicU64::new(0));
        let clients = (0..IN_FLIGHT).map(|_| {
            let (kinds, own, next) = (self.kinds.clone(), own.clone(), next.clone());
            tokio::spawn(async move {
                let mut retries = 0;
                loop {
                    let n = next.fetch_add(1, Relaxed);
                    if n >= times * own.len() as u64 {
                        return retries;
                    }
                    let group = own[n as usize % own.len()];
                    retries += insist(|| kinds.write(group)).await.1;
                }
            })
        });
        join_all(clients).await.into_iter().map(|retries| retries.unwrap()).sum()
    }

    async fn await_leaders(&self, without: NodeId) -> usize {
        let (begin, is_missing) = (Instant::now(), |leader: &NodeId| [0, without].contains(leader));
        while self.leaders().any(|leader| is_missing(&leader)) && begin.elapsed() < PATIENCE {
            sleep(PAUSE).await;
        }
        let missing = self.watched.iter().enumerate();
        let missing = Vec::from_iter(missing.filter(|(_, s)| is_missing(&s.borrow().leader_id)));
        for (group, status) in missing.iter().take(3) {
            let (status, node) = (status.borrow().clone(), self.state());
            let _ = writeln!(std::io::stderr(), "group {group} has no leader: {status:?} {node:?}");
        }
        missing.len()
    }

    async fn load(&self, load: Load) -> Outcome {
        let mut own = Vec::new();
        for (group, _) in self.leaders().enumerate().filter(|(_, leader)| *leader == self.id) {
            own.push(self.kinds.sinks.open(&group.to_string()).await.unwrap());
        }
        let share = |all: u64| all.saturating_mul(own.len() as u64).div_ceil(self.groups);
        let (clients, left) = (share(load.clients), AtomicU64::new(share(load.writes)));
        let (begin, latencies) = (Instant::now(), Histogram::default());
        let run = Arc::new(Run { groups: own, load, begin, left, latencies });
        let clients = (0..clients).map(|n| tokio::spawn(run.clone().client(Rng::new(n))));
        let mut all = Outcome::default();
        for outcome in join_all(clients).await {
            let Outcome { writes, errors, error, .. } = outcome.unwrap();
            (all.writes, all.errors) = (all.writes + writes, all.errors + errors);
            all.error = all.error.or(error);
        }
        let (seconds, p99_us) = (begin.elapsed().as_secs_f64(), run.latencies.quantile(0.99));
        Outcome { seconds, p99_us, ..all }
    }
}

/// What the clients of one [`Load`] share.
struct Run {
    groups: Vec<Group<Raw>>,
    load: Load,
    begin: Instant,
    /// The writes that may still begin.
    left: AtomicU64,
    latencies: Histogram,
}

impl Run {
    async fn client(self: Arc<Self>, mut rng: Rng) -> Outcome {
        let (mut outcome, mut before) = (Outcome::default(), Instant::now());
        while before - self.begin < self.load.time
            && self.left.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok()
        {
            let group = &self.groups[rng.below(self.groups.len() as u64) as usize];
            match group.propose(vec![b'x'; self.load.payload]).await {
                Ok(_) => outcome.writes += 1,
                Err(e) => {
                    outcome.errors += 1;
                    outcome.error.get_or_insert_with(|| e.to_string());
                    self.left.fetch_add(1, Relaxed);
                    sleep(PAUSE).await;
                }
            }
            let after = Instant::now();
            self.latencies.add((after - before).as_micros() as u64);
            before = after;
        }
        outcome
    }
}
