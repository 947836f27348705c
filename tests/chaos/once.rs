//! Exactly once: clients append numbers while the leader is killed or paused every few seconds.
//!
//! Half of the clients use idempotency keys, and retry unanswered requests on a random node. The
//! others retry only requests that were not applied, so that no key can hide a command that their
//! node sent twice. In the end, every acknowledged number must be present once and in order, and no
//! number may occur twice.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use raftline::testing::rng::Rng;
use support::client::Client;
use support::deadline::Deadline;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::{Cluster, TIMEOUT};
use crate::places::{self, Program};
use crate::replicas;

const NODES: u64 = 3;
/// The nodes' request timeout. A node must not answer "unknown" before it expires.
const DEADLINE: Duration = Duration::from_secs(8);
const SETTINGS: &str = r#"{
    "heartbeat": "50ms", "election_tick": 8, "request_timeout": "8s",
    "snapshot_entries": 2000, "snapshot_trailing_entries": 200
}"#;
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
struct Counts {
    applied: AtomicU64,
    repeated: AtomicU64,
    stop: AtomicBool,
}

/// What one client has appended: the numbers below `count`.
#[derive(Debug, Default)]
struct Appended {
    client: u64,
    count: u64,
    /// Numbers sent without an idempotency key that got no answer. They may be missing or late.
    unanswered: BTreeSet<u64>,
}

impl Appended {
    fn check(&self, value: &str) -> Result<(), Failure> {
        let found = value.split_whitespace().map(str::parse).collect::<Result<Vec<u64>, _>>()?;
        let answered = |number: &u64| !self.unanswered.contains(number);
        let in_order = found.iter().copied().filter(answered).eq((0..self.count).filter(answered));
        if in_order && found.iter().collect::<BTreeSet<_>>().len() == found.len() {
            return Ok(());
        }
        Err(format!("{self:?}, but its value is {value}").into())
    }
}

/// Reads a client's value, with retries because a restarted node may not be ready yet.
async fn read(node: &mut Client, client: u64) -> Result<String, Failure> {
    let deadline = Deadline::new(TIMEOUT);
    loop {
        let answer = node.request("GET", &format!("/kv/{client}"), b"").await?;
        match answer.status {
            200 => return Ok(String::from_utf8(answer.body)?),
            503 | 504 if !deadline.is_over() => sleep(PAUSE).await,
            _ => return Err(answer.text().into()),
        }
    }
}

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If a number is missing or duplicated, or a node answers "unknown" before its deadline.
pub(crate) async fn run(
    (clients, seconds): (u64, u64),
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let mut cluster = places::with_settings(NODES, program, dir, SETTINGS)?;
    cluster.bootstrap().await?;
    let http_addrs: Vec<String> = cluster.http_addrs().into_iter().map(|(_, http)| http).collect();
    let counts = Arc::new(Counts::default());
    let mut tasks = JoinSet::new();
    for number in 0..clients {
        tasks.spawn(append(number, http_addrs.clone(), counts.clone(), Rng::new(seed ^ number)));
    }
    let killed = tokio::select! {
        killed = kill_leaders(&mut cluster, seconds, Rng::new(seed)) => killed?,
        ended = tasks.join_next() => {
            ended.ok_or("no client")???;
            return Err("a client has ended early".into());
        }
    };
    counts.stop.store(true, Ordering::Relaxed);
    let mut appended = Vec::new();
    while let Some(ended) = tasks.join_next().await {
        appended.push(ended??);
    }
    cluster.wait_for_voters().await?;
    for http in &http_addrs {
        let mut client = Client::new(http);
        for appended in &appended {
            appended.check(&read(&mut client, appended.client).await?)?;
        }
    }
    replicas::agree(&mut cluster).await?;
    Ok(format!(
        "{clients} clients, {} appends, each there once on every node; {killed} leaders killed, {} calls repeated, no \
         outcome unknown before its deadline",
        counts.applied.load(Ordering::Relaxed),
        counts.repeated.load(Ordering::Relaxed),
    ))
}

async fn kill_leaders(cluster: &mut Cluster, seconds: u64, mut rng: Rng) -> Result<u64, Failure> {
    let (began, mut killed) = (Instant::now(), 0);
    while began.elapsed() < Duration::from_secs(seconds) {
        sleep(Duration::from_millis(1000 + rng.below(3000))).await;
        let leader = cluster.wait_for_leader(TIMEOUT).await?;
        if rng.one_in(4) {
            cluster.pause(leader)?;
        } else {
            cluster.kill(leader)?;
            killed += 1;
        }
        sleep(Duration::from_millis(rng.below(1500))).await;
        cluster.heal()?;
    }
    Ok(killed)
}

/// Appends 0, 1, 2 and so on to this client's own key.
async fn append(
    number: u64,
    nodes: Vec<String>,
    counts: Arc<Counts>,
    mut rng: Rng,
) -> Result<Appended, Failure> {
    let mut clients: Vec<Client> = nodes.into_iter().map(Client::new).collect();
    let path = format!("/kv/{number}");
    let (has_keys, mut unanswered) = (number.is_multiple_of(2), BTreeSet::new());
    for next in 0.. {
        if counts.stop.load(Ordering::Relaxed) {
            return Ok(Appended { client: number, count: next, unanswered });
        }
        let (key, value) = (format!("{number}-{next}"), format!("{next} "));
        loop {
            let at = usize::try_from(rng.below(NODES))?;
            let client = clients.get_mut(at).ok_or("no such node")?;
            let asked = Instant::now();
            client.key = has_keys.then(|| key.clone());
            match client.request("POST", &path, value.as_bytes()).await {
                Ok(answer) if answer.status == 200 || !has_keys && answer.outcome == "applied" => {
                    counts.applied.fetch_add(1, Ordering::Relaxed);
                    break;
                }
                Ok(answer) if answer.outcome == "unknown" && asked.elapsed() < DEADLINE => {
                    let after = asked.elapsed();
                    return Err(format!("unknown after {after:?}: {}", answer.text()).into());
                }
                answer
                    if !has_keys && !answer.as_ref().is_ok_and(|a| a.outcome == "not-applied") =>
                {
                    unanswered.insert(next);
                    sleep(PAUSE).await;
                    break;
                }
                // The node is down, or could not answer.
                Ok(_) | Err(_) => {
                    counts.repeated.fetch_add(1, Ordering::Relaxed);
                    sleep(PAUSE).await;
                }
            }
        }
    }
    Err("there is no end of numbers".into())
}
