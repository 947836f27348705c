//! Ordinary life raises no alarm. Three programs go through it side by side, with default settings:
//! `hash_store`, which starts as the README does, the service `kv`, and `tenants` with its groups.
//! Beside them, a volatile and a durable cluster of `kv` go through `replacements`.
//!
//! `judge` has the rules. A finding does not end the run, so that one run shows them all.

mod judge;
mod replacements;
mod site;

use std::path::Path;
use std::time::Duration;

use futures::future::{join, join_all, try_join_all};
use raftline::testing::rng::Rng;

use crate::Failure;
use judge::Step;
use replacements::REPLACEMENTS;
use site::{Example, NODES, Site};

/// How long a node stays down: long enough for its peers to notice.
const DOWNTIME: Duration = Duration::from_secs(2);
/// How long the first node of a restarted cluster stays alone: long enough to miss its quorum.
const HEAD_START: Duration = Duration::from_millis(4500);
const MAX_GAP_MILLIS: u64 = 3000;
/// The clients of the burst. With groups, each has a tenant of its own.
const CLIENTS: usize = 16;
const WRITES_PER_CLIENT: usize = if cfg!(debug_assertions) { 60 } else { 2000 };

/// Runs the examples in the directory of `kv`.
pub(crate) async fn run(kv: &Path, dir: &Path, seed: u64) -> Result<String, Failure> {
    let mut sites = Vec::new();
    for example in [Example::HashStore, Example::Kv, Example::Tenants] {
        sites.push(Site::new(example, kv.with_file_name(example.name()), dir)?);
    }
    let mut rng = Rng::new(seed);
    let lives = join_all(sites.iter_mut().map(|site| live(site, Rng::new(rng.next_u64()))));
    let emptied = ["volatile", "fsync"].map(|mode| replace(kv, dir, mode, rng.next_u64()));
    let (ends, emptied) = join(lives, try_join_all(emptied)).await;
    let mut findings = emptied?.concat();
    let mut interrupted = 0;
    for (mut site, end) in sites.into_iter().zip(ends) {
        match end {
            Ok(replays) => interrupted += replays,
            Err(error) => site.judge.report("the run ends here", &error.to_string()),
        }
        let name = site.example.name();
        findings.extend(site.judge.findings.iter().map(|finding| format!("{name}, {finding}")));
    }
    if !findings.is_empty() {
        return Err(format!("{} findings\n{}", findings.len(), findings.join("\n")).into());
    }
    Ok(format!(
        "three programs were quiet; {interrupted} nodes reported a replay when killed; \
         {REPLACEMENTS} volatile and {REPLACEMENTS} wiped nodes were replaced without a loss"
    ))
}

/// Runs the replacements on a cluster with this durability, and returns the findings.
async fn replace(kv: &Path, dir: &Path, mode: &str, seed: u64) -> Result<Vec<String>, Failure> {
    let mut site = Site::new(Example::Kv, kv.to_owned(), &dir.join(mode))?;
    site.variables.push(format!("RAFTLINE_NODE_DURABILITY={mode}"));
    if let Err(error) = replacements::run(&mut site, Rng::new(seed)).await {
        site.judge.report("the run ends here", &error.to_string());
    }
    Ok(site.judge.findings.iter().map(|finding| format!("kv ({mode}), {finding}")).collect())
}

/// Returns how many replays were interrupted.
async fn live(site: &mut Site, mut rng: Rng) -> Result<usize, Failure> {
    for id in shuffled(NODES - 1, &mut rng) {
        site.start(id)?;
        site.watch(Duration::from_millis(rng.below(MAX_GAP_MILLIS))).await?;
    }
    site.settle().await?;

    site.judge.step = Step::Join;
    site.start(NODES)?;
    site.settle().await?;

    site.judge.step = Step::Burst;
    let clients = (0..CLIENTS).map(|n| site.writes(1 + n % NODES, n, WRITES_PER_CLIENT));
    let burst = try_join_all(clients);
    site.during(burst).await??;
    site.settle().await?;

    site.judge.step = Step::RollingRestart;
    for id in shuffled(NODES, &mut rng) {
        site.stop(&[id]).await?;
        site.watch(DOWNTIME).await?;
        site.start(id)?;
        site.settle().await?;
    }

    site.judge.step = Step::Kills;
    (1..=NODES).try_for_each(|id| site.kill(id))?;
    let mut interrupted = 0;
    for id in 1..=NODES {
        interrupted += usize::from(site.start_and_kill_in_replay(id).await?);
    }
    start_all(site, &shuffled(NODES, &mut rng)).await?;

    site.judge.step = Step::ReplacedDisk;
    let replaced = 1 + rng.below(NODES as u64) as usize;
    site.kill(replaced)?;
    std::fs::remove_dir_all(site.data_dir(replaced))?;
    site.watch(DOWNTIME).await?;
    site.start(replaced)?;
    site.settle().await?;

    site.judge.step = Step::Restore;
    restore(site, replaced).await?;

    site.judge.step = Step::RestartAfterRestore;
    let all = shuffled(NODES, &mut rng);
    site.stop(&all).await?;
    start_all(site, &all).await?;
    Ok(interrupted)
}

async fn start_all(site: &mut Site, order: &[usize]) -> Result<(), Failure> {
    site.start(order[0])?;
    site.watch(HEAD_START).await?;
    order[1..].iter().try_for_each(|id| site.start(*id))?;
    site.settle().await
}

async fn restore(site: &mut Site, with_snapshot: usize) -> Result<(), Failure> {
    let line = match site.example {
        Example::HashStore => return restore_offline(site, with_snapshot).await,
        Example::Kv => "restore backup --yes",
        Example::Tenants => "restore backup --yes --replace",
    };
    site.raftctl("backup backup").await?;
    site.raftctl(line).await?;
    site.settle().await
}

/// The plain program takes no orders from raftctl, so a new cluster begins with a snapshot file.
async fn restore_offline(site: &mut Site, with_snapshot: usize) -> Result<(), Failure> {
    let all = Vec::from_iter(1..=NODES);
    site.stop(&all).await?;
    let files = site.data_dir(with_snapshot).join("snapshots").read_dir()?.flatten();
    let paths = files.map(|file| file.path());
    let newest = paths.filter(|path| path.extension().is_some_and(|end| end == "snap")).max();
    let backup = site.data_dir(1).with_file_name("backup");
    std::fs::copy(newest.ok_or("there is no snapshot")?, &backup)?;
    all.iter().try_for_each(|id| std::fs::remove_dir_all(site.data_dir(*id)))?;
    raftline::offline::restore_backup(&backup, site.data_dir(1), 1, &site.raft[0])?;
    start_all(site, &all).await
}

/// The ids from 1 to `count`.
fn shuffled(count: usize, rng: &mut Rng) -> Vec<usize> {
    let mut ids = Vec::from_iter(1..=count);
    ids.sort_by_cached_key(|_| rng.next_u64());
    ids
}
