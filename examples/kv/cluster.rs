//! A crash test with three processes. It writes a text, kills the leader halfway, then kills all
//! nodes, and verifies every acknowledged line on every node.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::Value;
use tokio::task::JoinHandle;

use crate::common::Failure;
use crate::common::client::Client;
use crate::common::deadline::Deadline;
use crate::common::process::{Place, Process, places, start_all};
use crate::load::{self, Progress};
use crate::text::Text;
use crate::verify::{Found, read_back};

const NODES: u64 = 3;
/// An unoptimised build is many times slower.
const LINES: usize = if cfg!(debug_assertions) { 3_000 } else { 60_000 };
/// The polling interval.
const PAUSE: Duration = Duration::from_millis(5);
/// A cluster that accepts no write for this long after losing its leader has failed.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// A text to load instead of a generated one.
    #[arg(long)]
    file: Option<PathBuf>,
    /// Lines of the generated text. The default is 60,000 in an optimised build (--release), and
    /// 3,000 otherwise.
    #[arg(long, default_value_t = LINES)]
    lines: usize,
    /// Where the nodes keep their data and logs; must be empty. Default: a temporary directory.
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// The number of concurrent clients.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..))]
    clients: u16,
}

/// Runs the crash test.
///
/// # Errors
/// When a line is missing or different, or a node does not reach the expected state.
pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let temporary = tempfile::tempdir()?;
    let dir = flags.data_dir.clone().unwrap_or_else(|| temporary.path().to_owned());
    std::fs::create_dir_all(&dir)?;
    if std::fs::read_dir(&dir)?.next().is_some() {
        return Err(format!("{} is not empty", dir.display()).into());
    }
    let done = drill(&flags, &dir).await;
    if done.is_err() && flags.data_dir.is_none() {
        let kept = temporary.keep();
        eprintln!("data and logs of the nodes are kept in {}", kept.display());
    }
    done
}

async fn drill(flags: &Flags, dir: &std::path::Path) -> Result<(), Failure> {
    let text = match &flags.file {
        Some(file) => Text::read(file)?,
        None => generated(flags.lines, dir)?,
    };
    println!("a text of {} lines, three nodes on 127.0.0.1, data in {}", text.len(), dir.display());
    let places = places(NODES, dir)?;
    let started = Instant::now();
    let nodes = start_all(&places).await?;
    println!("the cluster is ready after {}", seconds(started.elapsed()));

    let (nodes, progress) = load_and_kill(&text, &places, nodes, flags.clients).await?;

    let nodes = kill_all(nodes).await?;
    check(&text, &nodes, flags.clients).await?;
    let acknowledged = progress.acknowledged.load(Ordering::Relaxed);
    println!("done: {acknowledged} lines acknowledged, lost = 0, on each of {NODES} nodes");
    Ok(())
}

/// Writes the generated text to a file and reads it back: the lines come from a real file.
fn generated(lines: usize, dir: &std::path::Path) -> Result<Text, Failure> {
    let path = dir.join("text.txt");
    std::fs::write(&path, Text::generate(lines).join())?;
    Text::read(&path)
}

/// Loads the text; in the middle of it the leader is killed, and started again.
async fn load_and_kill(
    text: &Text,
    places: &[Place],
    mut nodes: Vec<Process>,
    clients: u16,
) -> Result<(Vec<Process>, Arc<Progress>), Failure> {
    let progress = Arc::new(Progress::default());
    // A short load could otherwise end while the leader is looked up.
    progress.held_back.store(text.len().div_ceil(4), Ordering::Relaxed);
    let load = {
        let (text, progress) = (text.clone(), progress.clone());
        let addrs: Vec<_> = places.iter().map(|p| p.http.clone()).collect();
        tokio::spawn(async move { load::write(&text, &addrs, clients, &progress).await })
    };
    reach(&progress, text.len() / 2, &load).await?;

    let victim = leader(&mut nodes).await?;
    let before = progress.acknowledged.load(Ordering::Relaxed);
    let place = nodes.remove(victim).kill()?;
    let killed = Instant::now();
    progress.held_back.store(0, Ordering::Relaxed);
    println!("killed the leader, node {}, after {before} acknowledged lines", place.id);
    first_write(&nodes).await?;
    println!("the others accepted the first write {} after the kill", seconds(killed.elapsed()));

    let started = Instant::now();
    let mut node = Process::start(&place)?;
    let commit = nodes[0].wait_until("running", |_| true).await?["commit"].as_u64().unwrap_or(0);
    node.wait_until("caught up", |s| s["applied"].as_u64() >= Some(commit)).await?;
    println!("node {} had caught up {} after its restart", place.id, seconds(started.elapsed()));
    nodes.insert(victim, node);

    let took = load.await??;
    println!("{}", load::summary(text, &progress, took));
    Ok((nodes, progress))
}

/// Waits until this many lines are acknowledged.
async fn reach<T>(progress: &Progress, lines: usize, load: &JoinHandle<T>) -> Result<(), Failure> {
    while progress.acknowledged.load(Ordering::Relaxed) < lines {
        if load.is_finished() {
            return Err("the load ended before the middle".into());
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// Position of the leader among the nodes.
async fn leader(nodes: &mut [Process]) -> Result<usize, Failure> {
    let knows = |s: &Value| s["leader_id"].as_u64().is_some_and(|id| id != 0);
    let status = nodes[0].wait_until("in touch with a leader", knows).await?;
    let leader = nodes.iter().position(|n| status["leader_id"] == n.place.id);
    Ok(leader.ok_or("the leader is not one of the nodes")?)
}

/// Writes through the nodes in turn until one of them acknowledges.
async fn first_write(nodes: &[Process]) -> Result<(), Failure> {
    let deadline = Deadline::new(TIMEOUT);
    let mut clients: Vec<_> = nodes.iter().map(|n| Client::new(n.place.http.as_str())).collect();
    while !deadline.is_over() {
        for client in &mut clients {
            if client.request("PUT", "/kv/probe", b"p").await.is_ok_and(|r| r.status == 200) {
                return Ok(());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
    Err(format!("no write was accepted within {TIMEOUT:?} after the kill").into())
}

/// Kills all nodes at once and starts them again, from their disks alone.
async fn kill_all(nodes: Vec<Process>) -> Result<Vec<Process>, Failure> {
    let mut places = Vec::new();
    for node in nodes {
        places.push(node.kill()?);
    }
    println!("killed all {NODES} nodes");
    let started = Instant::now();
    let mut nodes = places.iter().map(Process::start).collect::<Result<Vec<_>, _>>()?;
    for node in &mut nodes {
        node.wait_until("running", |_| true).await?;
    }
    first_write(&nodes).await?;
    println!("started them again: first write {} later", seconds(started.elapsed()));
    Ok(nodes)
}

/// Reads every line from every node: first with linearizable reads, then with stale ones.
async fn check(text: &Text, nodes: &[Process], clients: u16) -> Result<(), Failure> {
    let intact = Found { intact: text.len(), ..Found::default() };
    for node in nodes {
        let id = node.place.id;
        // The linearizable reads bring the node up to date, so that the stale ones must see all.
        for (stale, how) in [(false, "linearizable"), (true, "its own copy")] {
            let (found, took) = read_back(text, &node.place.http, stale, clients).await?;
            let rate = text.len() as f64 / took.as_secs_f64();
            println!("node {id}, {how}: {} lines intact, {rate:.0} reads/s", found.intact);
            if found != intact {
                let (missing, different) = (found.missing, found.different);
                return Err(format!(
                    "node {id} ({how}) lost acknowledged lines: {missing} missing, {different} \
                     different"
                )
                .into());
            }
        }
    }
    Ok(())
}

fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}
