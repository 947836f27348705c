//! The bootstrap scenario: empty nodes start concurrently and are killed during bootstrap. They
//! must form exactly one cluster, which must accept writes.

use std::path::Path;
use std::time::Duration;

use raftline::testing::rng::Rng;
use support::client::Client;
use support::deadline::Deadline;
use tokio::time::{Instant, sleep_until};

use crate::Failure;
use crate::clients::put;
use crate::cluster::Cluster;
use crate::places::{self, Program};
use crate::replicas;

/// An election timeout of 200 ms.
const SETTINGS: &str =
    r#"{ "heartbeat": "20ms", "election_tick": 10, "request_timeout": "1500ms" }"#;
/// Every node first starts within this many milliseconds, in any order.
const STARTS: u64 = 400;
/// All kills happen within this many milliseconds of the start of the run.
const KILLS: u64 = 900;
/// A killed node restarts within this many milliseconds.
const AGAIN: u64 = 250;
/// Total time for which a write or a read is retried.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Statistics over all bootstrap runs.
#[derive(Debug, Default)]
struct Stats {
    clusters: usize,
    kills: usize,
    /// Kills of nodes that did not belong to a cluster yet.
    before: usize,
    /// The longest time from the last start until all nodes were voters.
    longest: Duration,
}

/// A scheduled start or kill of the node with this id.
#[derive(Clone, Copy, Debug)]
enum Happening {
    Start(u64),
    Kill(u64),
}

/// A random schedule of starts and kills, sorted by time in milliseconds. It leaves every node
/// running.
fn deal(rng: &mut Rng, nodes: u64) -> Vec<(u64, Happening)> {
    let mut all = Vec::new();
    for id in 1..=nodes {
        let mut at = rng.below(STARTS);
        all.push((at, Happening::Start(id)));
        // Zero or more rounds of kill and restart.
        while rng.below(5) < 2 {
            at += 1 + rng.below(KILLS / 2);
            if at > KILLS {
                break;
            }
            all.push((at, Happening::Kill(id)));
            at += rng.below(AGAIN);
            all.push((at, Happening::Start(id)));
        }
    }
    all.sort_by_key(|(at, _)| *at);
    all
}

/// Bootstraps clusters of three and five nodes, `times` times each. Removes the directories of
/// successful runs.
pub(crate) async fn run(
    times: usize,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let (mut rng, mut stats) = (Rng::new(seed), Stats::default());
    for round in 0..times {
        for nodes in [3, 5] {
            let dir = dir.join(format!("{round}-{nodes}"));
            let done = run_one(nodes, program, &dir, &mut rng, &mut stats).await;
            done.map_err(|e| format!("round {round} of {nodes} nodes: {e}; {}", dir.display()))?;
            std::fs::remove_dir_all(&dir)?;
        }
    }
    Ok(format!(
        "{} times one cluster; {} kills, {} of them before the node belonged to it; all together \
         {:.1} s after the last start at most",
        stats.clusters,
        stats.kills,
        stats.before,
        stats.longest.as_secs_f64(),
    ))
}

/// Bootstraps one cluster of `nodes` nodes.
///
/// # Errors
/// If no cluster forms, more than one forms, or a write is lost.
async fn run_one(
    nodes: u64,
    program: &Program,
    dir: &Path,
    rng: &mut Rng,
    stats: &mut Stats,
) -> Result<(), Failure> {
    std::fs::create_dir_all(dir)?;
    let mut cluster = places::with_settings(nodes, program, dir, SETTINGS)?;
    let begun = Instant::now();
    for (at, what) in deal(rng, nodes) {
        sleep_until(begun + Duration::from_millis(at)).await;
        match what {
            Happening::Start(id) => cluster.start(id)?,
            Happening::Kill(id) => {
                cluster.kill(id)?;
                stats.kills += 1;
                stats.before += usize::from(!belongs(&cluster, id));
            }
        }
    }
    let started = Instant::now();
    cluster.wait_for_voters().await?;
    stats.longest = stats.longest.max(started.elapsed());
    let mut ids = Vec::new();
    for id in cluster.ids() {
        let status = cluster.wait_until(id, "following a leader", |s| s["leader_id"] != 0).await?;
        ids.push(status["cluster_id"].as_str().unwrap_or_default().to_owned());
    }
    if ids.iter().any(|id| *id != ids[0] || id.is_empty()) {
        return Err(format!("there is more than one cluster: {ids:?}").into());
    }
    write_and_read(&cluster).await?;
    replicas::agree(&mut cluster).await?;
    stats.clusters += 1;
    Ok(())
}

/// Whether the node's identity file records that it belongs to a cluster (docs/internals/wal-format.md).
fn belongs(cluster: &Cluster, id: u64) -> bool {
    let node = cluster.nodes.iter().find(|n| n.place.id == id);
    let bytes = node.and_then(|n| std::fs::read(n.place.data.join("identity")).ok());
    bytes.and_then(|b| b.get(12).copied()).is_some_and(|flags| flags & 1 == 1)
}

/// Writes a value through each node, and reads it back from all nodes.
async fn write_and_read(cluster: &Cluster) -> Result<(), Failure> {
    for (writer, http) in cluster.http_addrs() {
        let (path, value) = (format!("/kv/from-{writer}"), format!("value {writer}"));
        put(&mut Client::new(http), &path, value.as_bytes()).await?;
        for (reader, http) in cluster.http_addrs() {
            let mut client = Client::new(http);
            let deadline = Deadline::new(TIMEOUT);
            loop {
                match client.request("GET", &path, b"").await {
                    Ok(read) if read.status == 200 && read.body == value.as_bytes() => break,
                    Ok(read) if read.status == 200 || read.status == 404 => {
                        let lost = format!("node {reader} does not have what {writer} wrote");
                        return Err(lost.into());
                    }
                    last => deadline.check(format_args!("node {reader} fails reads: {last:?}"))?,
                }
            }
        }
    }
    Ok(())
}
