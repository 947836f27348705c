//! Concurrent clients, a few per node, that share a small set of keys. Keys are rotated, so that
//! the history of each stays short enough for the linearizability checker.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use raftline::testing::rng::Rng;
use support::client::{Client, Response};
use support::deadline::Deadline;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::Failure;
use crate::history::{History, Op, Outcome, Record};

/// Number of keys in use at a time.
pub(crate) const KEYS: u64 = 8;
/// Number of operations on a key before it is replaced by a new one.
const PER_KEY: usize = 100;
/// Number of clients per node.
pub(crate) const PER_NODE: usize = 4;
/// Client timeout. It is longer than the node's own request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2_500);
/// Total time for which a read or a write is retried.
const RETRY_LIMIT: Duration = Duration::from_secs(60);
/// Delay before retrying an unavailable node.
const PAUSE: Duration = Duration::from_millis(50);

/// A key in use. `seen` is its last observed value, which the next compare-and-set expects.
#[derive(Clone, Debug, Default)]
struct Slot {
    generation: usize,
    operations: usize,
    seen: Option<String>,
}

/// State shared by all clients of a run.
#[derive(Debug)]
pub(crate) struct Workload {
    pub(crate) history: History,
    slots: Mutex<Vec<Slot>>,
    keys: Mutex<Vec<String>>,
    values: AtomicU64,
    /// Number of completed operations.
    pub(crate) done: AtomicUsize,
    /// Number of acknowledged writes.
    pub(crate) acknowledged: AtomicUsize,
    stop: AtomicBool,
    /// Average think time between two operations of a client, in microseconds.
    think_us: AtomicU64,
    has_keyed_retries: bool,
    /// If set, only two slots are in use at a time, and the next takes over after this time.
    stay: Option<Duration>,
}

impl Workload {
    pub(crate) fn new(think: Duration) -> Self {
        Self {
            history: History::new(),
            slots: Mutex::new(vec![Slot::default(); KEYS as usize]),
            keys: Mutex::default(),
            values: AtomicU64::new(0),
            done: AtomicUsize::new(0),
            acknowledged: AtomicUsize::new(0),
            stop: AtomicBool::new(false),
            think_us: AtomicU64::new(crate::history::micros(think)),
            has_keyed_retries: false,
            stay: None,
        }
    }

    /// Whether half of the writes get an idempotency key, and are retried until they are answered.
    /// The answer to a retry must have the index of the first attempt that was applied.
    pub(crate) fn with_keyed_retries(self, has_keyed_retries: bool) -> Self {
        Self { has_keyed_retries, ..self }
    }

    /// Makes the clients use two slots at a time, and move on by one slot after each `stay`. The
    /// others get no call meanwhile.
    pub(crate) fn moving_on_after(self, stay: Duration) -> Self {
        Self { stay: Some(stay), ..self }
    }

    /// Makes the clients use this many slots instead of [`KEYS`].
    pub(crate) fn with_slots(self, count: usize) -> Self {
        Self { slots: Mutex::new(vec![Slot::default(); count]), ..self }
    }

    /// Sets the average think time.
    pub(crate) fn think(&self, think: Duration) {
        self.think_us.store(crate::history::micros(think), Ordering::Relaxed);
    }

    /// Stops the clients after their current operation.
    pub(crate) fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// Every key ever used.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Starts [`PER_NODE`] clients for every node.
    pub(crate) fn spawn(
        self: &Arc<Self>,
        nodes: &[(u64, String)],
        rng: &mut Rng,
    ) -> JoinSet<Result<(), Failure>> {
        let mut clients = JoinSet::new();
        for n in 0..nodes.len() * PER_NODE {
            let (node, addr) = nodes[n % nodes.len()].clone();
            let rng = Rng::new(rng.next_u64());
            // Half of a node's clients only read. Writers soon block on a partitioned leader, so
            // only readers can catch it serving stale reads. They read more often, because such a
            // leader soon steps down.
            let reader = (n / nodes.len()).is_multiple_of(2);
            let (reads, pace) = if reader { (100, 0.625) } else { (20, 2.5) };
            let client = Numbered { number: n, node, reads, pace, client: Client::new(addr) };
            clients.spawn(run(Arc::clone(self), client, rng));
        }
        clients
    }

    /// Picks a random key. Returns its slot, its name and its last observed value.
    fn pick(&self, rng: &mut Rng) -> (usize, String, Option<String>) {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let count = slots.len() as u64;
        let slot = match self.stay {
            Some(stay) => (self.history.now().div_duration_f64(stay) as u64 + rng.below(2)) % count,
            None => rng.below(count),
        };
        let slot = usize::try_from(slot).unwrap_or(0);
        let s = &mut slots[slot];
        if s.operations == PER_KEY {
            *s = Slot { generation: s.generation + 1, ..Slot::default() };
        }
        let key = format!("k{slot}-{}", s.generation);
        if s.operations == 0 {
            self.keys.lock().unwrap_or_else(PoisonError::into_inner).push(key.clone());
        }
        s.operations += 1;
        (slot, key, s.seen.clone())
    }

    fn saw(&self, slot: usize, key: &str, value: Option<String>) {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let s = &mut slots[slot];
        if key == format!("k{slot}-{}", s.generation) {
            s.seen = value;
        }
    }

    fn fresh(&self) -> String {
        format!("v{}.", self.values.fetch_add(1, Ordering::Relaxed))
    }

    fn draw(&self, rng: &mut Rng, reads: u64, seen: Option<String>) -> Op {
        if rng.below(100) < reads {
            return Op::Get;
        }
        match rng.below(100) {
            0..35 => Op::Put { value: self.fresh() },
            35..45 => Op::Delete,
            45..65 => Op::Append { value: self.fresh() },
            _ => Op::CompareAndSet { expected: seen, value: self.fresh() },
        }
    }
}

/// A client and its workload parameters.
struct Numbered {
    number: usize,
    node: u64,
    /// Percentage of operations that are reads.
    reads: u64,
    /// This client's think time, as a multiple of the average.
    pace: f64,
    client: Client,
}

async fn run(work: Arc<Workload>, client: Numbered, mut rng: Rng) -> Result<(), Failure> {
    let Numbered { number, node, reads, pace, mut client } = client;
    let mut life = 0;
    while !work.stop.load(Ordering::Relaxed) {
        // Connect first: a request that cannot be sent does not belong in the history.
        if !matches!(timeout(REQUEST_TIMEOUT, client.open()).await, Ok(Ok(()))) {
            sleep(PAUSE).await;
            continue;
        }
        let (slot, key, seen) = work.pick(&mut rng);
        let op = work.draw(&mut rng, reads, seen);
        let name = number + life * 1000;
        client.key =
            (work.has_keyed_retries && op != Op::Get && rng.one_in(2)).then(|| work.fresh());
        let outcome = perform(&work.history, &mut client, name, node, &key, op.clone()).await?;
        if matches!(outcome, Outcome::Written { .. }) {
            work.acknowledged.fetch_add(1, Ordering::Relaxed);
        }
        match (&outcome, op) {
            (Outcome::Read { value, .. }, _) => work.saw(slot, &key, value.clone()),
            (Outcome::Written { changed: true, .. }, Op::Put { value })
            | (Outcome::Written { changed: true, .. }, Op::CompareAndSet { value, .. }) => {
                work.saw(slot, &key, Some(value));
            }
            (Outcome::Written { changed: true, .. }, Op::Delete) => work.saw(slot, &key, None),
            (Outcome::Unknown, _) => life += 1,
            (Outcome::NotApplied, _) => sleep(PAUSE).await,
            (Outcome::Written { .. }, _) => {}
        }
        work.done.fetch_add(1, Ordering::Relaxed);
        let think = work.think_us.load(Ordering::Relaxed);
        let think = Duration::from_micros(think / 2 + rng.below(think.max(1)));
        sleep(think.mul_f64(pace)).await;
    }
    Ok(())
}

/// Does a linearizable read, and retries until it succeeds, because even a healthy node can time
/// out on a busy machine. Each attempt is recorded under a new client number.
///
/// # Errors
/// If the read never succeeds, or the response is invalid.
pub(crate) async fn read(
    history: &History,
    client: &mut Client,
    number: &mut usize,
    node: u64,
    key: &str,
) -> Result<Option<String>, Failure> {
    let deadline = Deadline::new(RETRY_LIMIT);
    loop {
        *number -= 1;
        let last = match client.open().await {
            Ok(()) => match perform(history, client, *number, node, key, Op::Get).await? {
                Outcome::Read { value, .. } => return Ok(value),
                failed => format!("{failed:?}"),
            },
            Err(e) => e.to_string(),
        };
        deadline.check(format_args!("node {node} does not return {key} in time: {last}"))?;
        sleep(PAUSE).await;
    }
}

/// Writes a value, and retries until that succeeds. This is not recorded in the history.
///
/// # Errors
/// If the node accepts no write in time.
pub(crate) async fn put(client: &mut Client, path: &str, value: &[u8]) -> Result<(), Failure> {
    let deadline = Deadline::new(RETRY_LIMIT);
    while !client.request("PUT", path, value).await.is_ok_and(|r| r.status == 200) {
        deadline.check(format_args!("no write of {path} succeeds"))?;
    }
    Ok(())
}

/// Reads a key from the node's local state (a stale read). This is not recorded in the history.
///
/// # Errors
/// If the node does not answer in time.
pub(crate) async fn read_own(
    client: &mut Client,
    node: u64,
    key: &str,
) -> Result<Option<String>, Failure> {
    let deadline = Deadline::new(RETRY_LIMIT);
    loop {
        let last = match client.request("GET", &format!("/kv/{key}?stale"), b"").await {
            Ok(response) if response.status == 200 => {
                return Ok(Some(String::from_utf8(response.body)?));
            }
            Ok(response) if response.status == 404 => return Ok(None),
            Ok(response) => response.text(),
            Err(e) => e.to_string(),
        };
        deadline.check(format_args!("node {node} does not return its {key}: {last}"))?;
        sleep(PAUSE).await;
    }
}

/// Performs one operation and records it in the history. A write with an idempotency key is retried
/// until it is answered, and counts as one operation.
///
/// # Errors
/// If the response is invalid, or the retries take too long.
pub(crate) async fn perform(
    history: &History,
    client: &mut Client,
    number: usize,
    node: u64,
    key: &str,
    op: Op,
) -> Result<Outcome, Failure> {
    let (method, query, body) = match &op {
        Op::Get => ("GET", String::new(), ""),
        Op::Put { value } => ("PUT", String::new(), value.as_str()),
        Op::Delete => ("DELETE", String::new(), ""),
        Op::Append { value } => ("POST", String::new(), value.as_str()),
        Op::CompareAndSet { expected: Some(old), value } => {
            ("PUT", format!("?if={old}"), value.as_str())
        }
        Op::CompareAndSet { expected: None, value } => {
            ("PUT", "?if-absent".to_owned(), value.as_str())
        }
    };
    let path = format!("/kv/{key}{query}");
    let invoked = history.now();
    let deadline = Deadline::new(RETRY_LIMIT);
    let outcome = loop {
        let answer = timeout(REQUEST_TIMEOUT, client.request(method, &path, body.as_bytes())).await;
        let outcome = match answer {
            // The request or the response was lost, or timed out.
            Ok(Err(_)) | Err(_) => Outcome::Unknown,
            Ok(Ok(response)) => understand(&op, &response)
                .map_err(|e| format!("{method} {path} on node {node}: {e}"))?,
        };
        if client.key.is_none() || op == Op::Get || matches!(outcome, Outcome::Written { .. }) {
            break outcome;
        }
        deadline.check(format_args!("node {node} does not answer {method} {path}: {outcome:?}"))?;
        sleep(PAUSE).await;
    };
    let returned = history.now();
    let (key, result) = (key.to_owned(), outcome.clone());
    history.push(Record { client: number, node, key, op, invoked, returned, outcome });
    Ok(result)
}

fn understand(op: &Op, response: &Response) -> Result<Outcome, Failure> {
    let nonsense = || -> Failure { response.text().into() };
    if *op == Op::Get {
        return match response.status {
            200 | 404 if response.index == 0 => Err(nonsense()),
            200 => {
                let value = Some(String::from_utf8(response.body.clone())?);
                Ok(Outcome::Read { index: response.index, value })
            }
            404 => Ok(Outcome::Read { index: response.index, value: None }),
            // A failed read returned no value, so it does not constrain the history.
            429 | 503 | 504 => Ok(Outcome::NotApplied),
            _ => Err(nonsense()),
        };
    }
    match (response.outcome.as_str(), response.status) {
        ("applied", 200 | 412) if response.index > 0 => {
            let body: serde_json::Value = serde_json::from_slice(&response.body)?;
            let flag = |name: &str| body[name].as_bool().ok_or_else(nonsense);
            let (existed, changed) = (flag("existed")?, flag("changed")?);
            Ok(Outcome::Written { index: response.index, existed, changed })
        }
        ("not-applied", 429 | 503 | 504) => Ok(Outcome::NotApplied),
        // Without the reply, the log index of the write is unknown.
        ("applied", 500) if response.text().contains("reply is lost") => Ok(Outcome::Unknown),
        ("unknown", 504) => Ok(Outcome::Unknown),
        _ => Err(nonsense()),
    }
}
