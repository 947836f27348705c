//! Fills the disks of all three nodes: by the cluster's own writes, and then by another program.
//!
//! A cell is one size of disk and one database, alone or in groups. In each of them:
//! - No process and no replica ends, also after a restart on the full disk.
//! - Stale reads continue. Linearizable ones do too, or name the disk as the cause.
//! - The cluster's own inserts leave half of the reserve, and deletes make room for new ones.
//! - A command that fits on no disk is refused, also in a replay on larger disks.
//! - When the space is back, all replicas become healthy, and have the rows that callers expect.

pub(crate) mod calls;
pub(crate) mod load;
pub(crate) mod rows;

use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use raftline::Config;
use raftline::testing::rng::Rng;
use serde_json::{Value, json};
use support::client::Client;
use support::deadline::Deadline;
use tokio::time::sleep;

use self::calls::{Call, Failed, Reply};
use self::load::{Load, PAUSE};
use crate::cluster::{Cluster, TIMEOUT};
use crate::disk::Small;
use crate::machine::Database;
use crate::places::{self, Program};
use crate::{Failure, replicas};

/// How many cells run at the same time. They mostly wait for the nodes to measure their disks.
pub(crate) const JOBS: usize = 6;
const NODES: u64 = 3;
/// The steps are uneven, so that the disks fill at different points between two checkpoints, log
/// segments or doublings of a file.
const SIZES_MIB: [u64; 10] = [28, 31, 34, 38, 43, 48, 54, 61, 69, 80];
/// A log segment of the default size would leave little room for rows on a smaller disk.
const DEFAULT_SEGMENTS_FROM_MIB: u64 = 54;
/// How long the load continues on full disks. A node measures its disk every second.
const FULL_FOR: Duration = Duration::from_millis(1200);
const LOG_TAIL_LINES: usize = 12;

/// The cells to run. `--state` selects the database.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Cells {
    /// The sizes of the disks, in MiB.
    #[arg(long, value_delimiter = ',', default_values_t = SIZES_MIB)]
    #[arg(value_parser = clap::value_parser!(u64).range(SIZES_MIB[0]..=1024))]
    pub(crate) mib: Vec<u64>,
    /// Whether a node has one database, or groups with one each.
    #[arg(long, value_delimiter = ',', default_value = "groups,alone")]
    #[arg(value_parser = ["alone", "groups"])]
    pub(crate) layout: Vec<String>,
}

impl Cells {
    /// The command line of each cell.
    pub(crate) fn lines(&self, only: Option<Database>) -> Vec<String> {
        let databases = only.map_or(vec![Database::Sqlite, Database::Redb], |one| vec![one]);
        let mut lines = Vec::new();
        for mib in &self.mib {
            for layout in &self.layout {
                let line =
                    |state| format!("full-disks --mib {mib} --layout {layout} --state {state}");
                lines.extend(databases.iter().map(|database| line(database.name())));
            }
        }
        lines
    }
}

struct Cell {
    cluster: Cluster,
    disks: Vec<Small>,
    mib: u64,
    load: Load,
    rng: Rng,
    /// What the cell is doing, for the report of a failure.
    step: &'static str,
}

/// Runs one cell, and returns a summary.
///
/// # Errors
/// If a guarantee is violated. The error has the health and the last log lines of each node.
pub(crate) async fn run(
    mib: u64,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let cluster = places::with_settings(NODES, program, dir, &settings(mib))?;
    let cluster = cluster.with_mixed_runtimes().with_flag("--rows");
    let disks = match cluster.nodes.iter().map(|n| Small::mount(&n.place.data, mib)).collect() {
        Ok(disks) => disks,
        Err(e) => return Ok(format!("SKIPPED, full disks were NOT tested: {e}")),
    };
    let load = Load::new(cluster.http_addrs(), program.has_groups);
    let mut cell = Cell { cluster, disks, mib, load, rng: Rng::new(seed ^ mib), step: "bootstrap" };
    match cell.run().await {
        Ok(summary) => Ok(summary),
        Err(e) => {
            let ended = cell.check_alive().err().map(|e| format!("\n  {e}")).unwrap_or_default();
            let nodes = cell.describe().await.unwrap_or_else(|e| e.to_string());
            Err(format!("{}: {e}{ended}\n{nodes}", cell.step).into())
        }
    }
}

fn settings(mib: u64) -> String {
    let mut settings = json!({ "heartbeat": "50ms", "election_tick": 8, "request_timeout": "1s" });
    if mib < DEFAULT_SEGMENTS_FROM_MIB {
        settings["log_segment_size"] = "1MiB".into();
    }
    settings.to_string()
}

impl Cell {
    async fn run(&mut self) -> Result<String, Failure> {
        self.cluster.bootstrap().await?;
        self.recover().await?;
        self.begin("a command that fits nowhere")?;
        self.write_too_much().await?;

        self.begin("filling by inserts")?;
        let free_kib = self.fill_by_inserts().await? >> 10;
        let stored_mib = self.load.stored_bytes() >> 20;
        let readers = self.load.read_everywhere().await?;
        self.begin("a restart on a disk full of rows")?;
        let node = self.any_node();
        self.restart(&[node]).await?;
        self.begin("deletes on full disks")?;
        let node = self.any_node();
        self.load.delete_most(node).await?;
        self.begin("after the deletes")?;
        self.recover().await?;

        self.begin("filling by another program")?;
        self.fill_by_ballast().await?;
        self.load.read_everywhere().await?;
        self.begin("a restart on a disk that another program has filled")?;
        let node = self.any_node();
        self.restart(&[node]).await?;
        self.begin("after the other program has freed the space")?;
        self.disks.iter().try_for_each(Small::free)?;
        self.recover().await?;

        // The first one may have been compacted away, and would not be replayed.
        self.begin("a second command that fits nowhere")?;
        self.write_too_much().await?;
        self.begin("a replay on larger disks")?;
        self.disks.iter().try_for_each(|disk| disk.resize(8 * self.mib))?;
        self.restart(&self.cluster.ids()).await?;
        self.recover().await?;
        replicas::agree(&mut self.cluster).await?;
        self.check_alive()?;
        let all = self.load.replicas().count();
        Ok(format!(
            "full at {stored_mib} MiB of rows, with {free_kib} KiB free and linearizable reads at \
             {readers} of {all} replicas"
        ))
    }

    fn begin(&mut self, step: &'static str) -> Result<(), Failure> {
        self.check_alive()?;
        self.step = step;
        Ok(())
    }

    /// Only the log shows a replica that has ended and was started again.
    fn check_alive(&mut self) -> Result<(), Failure> {
        self.cluster.alive()?;
        for node in &self.cluster.nodes {
            let log = std::fs::read_to_string(node.log())?;
            let is_fatal = |line: &&str| line.contains(" ERRO ") || line.contains("panicked");
            if let Some(line) = log.lines().find(is_fatal) {
                return Err(format!("node {} has logged: {line}", node.place.id).into());
            }
        }
        Ok(())
    }

    fn any_node(&mut self) -> u64 {
        1 + self.rng.below(NODES)
    }

    async fn write_too_much(&mut self) -> Result<(), Failure> {
        let node = self.any_node();
        self.load.write_too_much(node, self.mib << 20).await?;
        self.load.await_writes().await?;
        self.load.audit().await
    }

    /// Waits until writes succeed and everything is healthy, and checks the rows.
    async fn recover(&mut self) -> Result<(), Failure> {
        self.load.await_writes().await?;
        self.load.await_all(&Call::Health).await?;
        let is_healthy = |s: &Value| s["health"].as_str().is_some_and(|h| h.starts_with("healthy"));
        for id in self.cluster.ids() {
            self.cluster.wait_until(id, "healthy", is_healthy).await?;
        }
        self.load.audit().await
    }

    /// Inserts until the refusals last: the first ones may end with a compaction of the log.
    /// Returns the free bytes of the fullest disk.
    async fn fill_by_inserts(&mut self) -> Result<u64, Failure> {
        let deadline = Deadline::new(TIMEOUT);
        let mut last_write = Instant::now();
        loop {
            let replies = self.load.burst().await?;
            let is_refused = replies.iter().all(|reply| matches!(reply, Err(Failed::DiskFull(_))));
            if replies.iter().any(Reply::is_ok) {
                last_write = Instant::now();
            } else if is_refused && last_write.elapsed() > FULL_FOR {
                break;
            } else {
                sleep(PAUSE).await;
            }
            deadline.check(format_args!("the inserts do not end in DiskFull: {replies:?}"))?;
        }
        let free = self.disks.iter().map(Small::free_bytes).collect::<Result<Vec<_>, _>>()?;
        let least = free.iter().copied().min().unwrap_or(0);
        if least < Config::default().disk_reserve / 2 {
            return Err(format!("less than half of the reserve is free: {free:?} bytes").into());
        }
        Ok(least)
    }

    /// Fills the disks during each burst, which also takes the space that the nodes release.
    async fn fill_by_ballast(&mut self) -> Result<(), Failure> {
        let mut full_since = None;
        loop {
            let fill = try_join_all(self.disks.iter().map(Small::fill));
            tokio::try_join!(fill, self.load.burst())?;
            if full_since.get_or_insert_with(Instant::now).elapsed() > FULL_FOR {
                return Ok(());
            }
            // Few rows, so that they alone do not fill the disks again.
            sleep(2 * PAUSE).await;
        }
    }

    /// Kills these nodes, starts them, and reads everywhere.
    async fn restart(&mut self, ids: &[u64]) -> Result<(), Failure> {
        ids.iter().try_for_each(|id| self.cluster.kill(*id))?;
        ids.iter().try_for_each(|id| self.cluster.start(*id))?;
        for id in ids {
            self.cluster.wait_until(*id, "answering", |_| true).await?;
        }
        self.load.await_all(&Call::ReadStale(0..0)).await?;
        self.load.read_everywhere().await.map(drop)
    }

    /// The free space, the health, the files and the last log lines of each node.
    async fn describe(&self) -> Result<String, Failure> {
        let mut lines = Vec::new();
        for (node, disk) in self.cluster.nodes.iter().zip(&self.disks) {
            let id = node.place.id;
            let status = Client::new(&node.place.http).status().await;
            let health = status.map_or_else(|e| e.to_string(), |s| s["health"].to_string());
            lines.push(format!("  node {id}, {} KiB free: {health}", disk.free_bytes()? >> 10));
            let has_groups = self.cluster.program.has_groups;
            for (_, group) in self.load.replicas().filter(|(at, _)| has_groups && *at == id) {
                if let Ok(Err(e)) = self.load.call(id, group, &Call::Health).await {
                    lines.push(format!("    group {group}: {e:?}"));
                }
            }
            lines.push(format!("    KiB in use: {}", disk.usage()?));
            let log = std::fs::read_to_string(node.log())?;
            let skipped = log.lines().count().saturating_sub(LOG_TAIL_LINES);
            lines.extend(log.lines().skip(skipped).map(|line| format!("    | {line}")));
        }
        Ok(lines.join("\n"))
    }
}
