//! A rolling upgrade under load, from the last release to the current build, back, and forward again.
//! Then the cluster raises its protocol version, after which a release with an older one must refuse
//! to start.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use raftline::testing::rng::Rng;
use raftline::transport::PROTOCOL;
use serde_json::Value;
use support::deadline::Deadline;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::Failure;
use crate::clients::Workload;
use crate::cluster::{Cluster, SETTINGS, TIMEOUT};
use crate::history::{longest_gap, save};
use crate::places::{self, Program};
use crate::process::Recipe;
use crate::replicas;
use crate::run::{ended, finish, recover};
use crate::verdict::verify;

const NODES: u64 = 3;
/// Think time between two operations of a client.
const THINK: Duration = Duration::from_millis(10);
/// Minimum number of acknowledged writes between two steps.
const WRITES: usize = 100;
/// Maximum time without an acknowledged write: two of the longest election timeouts, plus one lost
/// request.
const ELECTION: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);
/// The advice in the error about a newer log.
const REMEDY: &str = "start this node with raftline";
/// The protocol version that a rolling upgrade needs.
const FLOOR: u64 = 8;

/// Runs the scenario and returns a summary. With `held`, the old cluster uses that protocol version.
///
/// # Errors
/// If writes stall, a write is lost, or the earlier release starts on data that it cannot read.
pub(crate) async fn run(
    (old, new): (&Path, &Path),
    held: Option<u32>,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let mut cluster = places::with_settings(NODES, &Program::example(old), dir, SETTINGS)?;
    let limit = held.map(|version| format!("--max-protocol={version}"));
    for id in cluster.ids() {
        cluster.equip(id, old, limit.as_deref().as_slice())?;
    }
    cluster.bootstrap().await?;
    let mut rng = Rng::new(seed);
    let work = Arc::new(Workload::new(THINK));
    let mut clients = work.spawn(&cluster.http_addrs(), &mut rng);
    if held.is_some() {
        tokio::select! {
            () = write(&work) => restart_all(&mut cluster, new).await?,
            stopped = never_stops(&work, &mut clients) => return Err(stopped),
        }
    }
    let replaced = tokio::select! {
        replaced = replace_all(&mut cluster, &work, (old, new), &mut rng) => replaced,
        stopped = never_stops(&work, &mut clients) => Err(stopped),
    };
    work.stop();
    let finished = match replaced {
        Ok(has_risen) => finish(clients).await.map(|()| has_risen),
        Err(e) => Err(e),
    };
    let unavailable = longest_gap(&work.history.records());
    let recovered = match finished {
        Ok(has_risen) => recover(&mut cluster, &work).await.map(|_| has_risen),
        Err(e) => Err(e),
    };
    let records = work.history.records();
    save(&records, &dir.join("history.jsonl"))?;
    let has_risen = recovered?;
    let verdict = verify(&records)?;
    let end = match has_risen {
        true => go_back(&mut cluster, old, dir).await.map(|()| "does not start on newer data")?,
        false => "has the current protocol version",
    };
    Ok(format!(
        "{} operations, {} writes acknowledged, none for {:.1} s at most; {verdict}; {} {end}",
        records.len(),
        work.acknowledged.load(Ordering::Relaxed),
        unavailable.as_secs_f64(),
        old.display(),
    ))
}

/// Returns a failure once writes stall for too long, or a client gets an invalid response.
async fn never_stops(work: &Workload, clients: &mut JoinSet<Result<(), Failure>>) -> Failure {
    let (mut deadline, mut before) = (Deadline::new(ELECTION), 0);
    loop {
        if let Err(e) = ended(clients) {
            return e;
        }
        let now = work.acknowledged.load(Ordering::Relaxed);
        if now != before {
            deadline = Deadline::new(ELECTION);
            before = now;
        } else if deadline.is_over() {
            return format!("no write was acknowledged for {ELECTION:?}, after {now}").into();
        }
        sleep(PAUSE).await;
    }
}

/// Upgrades a cluster whose protocol version is too old for a rolling upgrade.
async fn restart_all(cluster: &mut Cluster, new: &Path) -> Result<(), Failure> {
    cluster.ids().into_iter().try_for_each(|id| cluster.kill(id))?;
    for id in cluster.ids() {
        cluster.equip(id, new, &[&format!("--max-protocol={FLOOR}")])?;
        cluster.start(id)?;
    }
    for id in cluster.ids() {
        cluster.wait_until(id, "past the rise", |status| status["protocol"] == FLOOR).await?;
    }
    Ok(())
}

/// Returns whether the protocol version has risen above that of the last release.
async fn replace_all(
    cluster: &mut Cluster,
    work: &Workload,
    (old, new): (&Path, &Path),
    rng: &mut Rng,
) -> Result<bool, Failure> {
    if std::fs::read(old)? == std::fs::read(new)? {
        return Err(format!("{} is the current build", old.display()).into());
    }
    let ids = cluster.ids();
    write(work).await;
    let status = cluster.wait_until(ids[0], "answering", |_| true).await?;
    let version = status["protocol"].as_u64().ok_or("no protocol version")?;

    // The way back to a release with the same version must need no setting.
    let limit = (version < PROTOCOL.into()).then(|| format!("--max-protocol={version}"));
    let flags = [&replicas::FLAGS[..], limit.as_deref().as_slice()].concat();
    for program in [new, old, new] {
        roll_to(cluster, work, rng, (program, &flags)).await?;
    }
    if limit.is_none() {
        return Ok(false);
    }

    for id in &ids {
        // The version must not rise while any member still has `--max-protocol`.
        for member in &ids {
            let is_held = |s: &Value| s["protocol"] == version;
            cluster.wait_until(*member, "at the earlier protocol version", is_held).await?;
        }
        replace(cluster, work, rng, *id, (new, &replicas::FLAGS)).await?;
    }
    for id in ids {
        let newest = |s: &Value| s["protocol"] == PROTOCOL;
        cluster.wait_until(id, "at the newest protocol version", newest).await?;
    }
    write(work).await;
    Ok(true)
}

/// Replaces every node by a program, and compares the replicas after each.
/// Returns when all have written a snapshot, so that the next program must read it.
async fn roll_to(
    cluster: &mut Cluster,
    work: &Workload,
    rng: &mut Rng,
    program: (&Path, &[&str]),
) -> Result<(), Failure> {
    let mut ids = cluster.ids();
    ids.rotate_left(usize::try_from(rng.below(NODES))?);
    for id in &ids {
        replace(cluster, work, rng, *id, program).await?;
        replicas::agree(cluster).await?;
    }

    let status = cluster.wait_until(ids[0], "answering", |_| true).await?;
    let applied = status["applied"].as_u64().ok_or("no applied index")?;
    for id in ids {
        let is_newer = |s: &Value| s["snapshot"].as_u64().is_some_and(|at| at > applied);
        cluster.wait_until(id, "past a new snapshot", is_newer).await?;
    }
    Ok(())
}

/// Waits for [`WRITES`] more acknowledged writes. [`never_stops`] provides the timeout.
async fn write(work: &Workload) {
    let before = work.acknowledged.load(Ordering::Relaxed);
    while work.acknowledged.load(Ordering::Relaxed) < before + WRITES {
        sleep(PAUSE).await;
    }
}

/// Stops or sometimes kills a node, and restarts it with another binary. Returns when it has caught
/// up.
async fn replace(
    cluster: &mut Cluster,
    work: &Workload,
    rng: &mut Rng,
    id: u64,
    (program, flags): (&Path, &[&str]),
) -> Result<(), Failure> {
    match rng.one_in(3) {
        true => cluster.kill(id)?,
        false => cluster.stop(id).await?,
    }
    cluster.equip(id, program, flags)?;
    cluster.start(id)?;
    cluster.wait_for_catch_up(id).await?;
    write(work).await;
    Ok(())
}

/// Checks that the earlier release refuses an upgraded data directory and a copy of it, whether the
/// node was stopped or killed. It must print advice and change no file. The current build must then
/// start on that directory again.
async fn go_back(cluster: &mut Cluster, old: &Path, dir: &Path) -> Result<(), Failure> {
    for (id, is_killed) in [(1, true), (2, false)] {
        match is_killed {
            true => cluster.kill(id)?,
            false => cluster.stop(id).await?,
        }
        let data = cluster.node(id)?.place.data.clone();
        let copy = dir.join(format!("copy-{id}"));
        for (path, bytes) in contents(&data)? {
            let to = copy.join(path.strip_prefix(&data)?);
            std::fs::create_dir_all(to.parent().ok_or("a file without a directory")?)?;
            std::fs::write(to, bytes)?;
        }
        for data in [copy, data] {
            let before = contents(&data)?;
            let error = start_in_vain(old, id, &data, dir).await?;
            if !error.contains(REMEDY) {
                return Err(format!("on newer data it does not say {REMEDY:?}: {error}").into());
            }
            if contents(&data)? != before {
                return Err(format!("it changed {} before it refused it", data.display()).into());
            }
        }
        cluster.start(id)?;
        cluster.wait_until(id, "following a leader again", |s| s["leader_id"] != 0).await?;
    }
    Ok(())
}

/// Every file below a directory, with its bytes.
fn contents(dir: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>, Failure> {
    let mut found = BTreeMap::new();
    for entry in dir.read_dir()? {
        let path = entry?.path();
        if path.is_dir() {
            found.append(&mut contents(&path)?);
        } else {
            let bytes = std::fs::read(&path)?;
            found.insert(path, bytes);
        }
    }
    Ok(found)
}

/// Starts a node that must exit with an error. Returns the last error line of its log.
async fn start_in_vain(old: &Path, id: u64, data: &Path, dir: &Path) -> Result<String, Failure> {
    let args = ["node", "--raft-addr", "127.0.0.1:0", "--http-addr", "127.0.0.1:0"];
    let mut args: Vec<String> = args.map(str::to_owned).into();
    args.extend(["--id".to_owned(), id.to_string()]);
    args.extend(["--data-dir".to_owned(), data.display().to_string()]);
    let log = dir.join(format!("in-vain-{id}.log"));
    let (prefix, flags, program) = (Vec::new(), Vec::new(), old.to_owned());
    let mut process = Recipe { prefix, program, args, flags, log: log.clone() }.start()?;
    let status = process.wait(TIMEOUT).await?;
    if status.ok_or_else(|| format!("{} runs on {}", old.display(), data.display()))?.success() {
        return Err(format!("{} ended as if nothing were wrong", old.display()).into());
    }
    let log = std::fs::read_to_string(log)?;
    Ok(log.lines().rfind(|line| line.contains("error: ")).unwrap_or_default().to_owned())
}
