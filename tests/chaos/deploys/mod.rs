//! Deploys six releases of a program under load: a rebuild, a reworded reply, a new field, a changed
//! rule, the release that undoes that rule, and a new command.
//!
//! A cell is one sort of state, and one order in which the nodes are replaced. In each of them:
//! - A rolling deploy waits for `ready`, fails no call, and ends healthy. The new field and
//!   the undone rule also wait for `may_restart`, which must not refuse them.
//! - No node is ever held or isolated.
//! - After each deploy the cluster reaches the version of the release, and snapshots go on.
//! - Every replica has the sales that callers were told of, and a retry gets the first result.
//! - Times from before and after the changed rule restore to what callers saw.
//!
//! The cells of [`capped`] deploy a single release instead, under `Config::max_program_version`.

pub(crate) mod calls;
mod capped;
mod forgotten;
mod load;
pub(crate) mod seats;

use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use clap::ValueEnum;
use serde_json::Value;
use support::deadline::Deadline;
use tokio::time::sleep;

use self::calls::{Admin, Call};
use self::load::{Load, PAUSE};
use self::seats::{Command, Outcome, Receipt, Release};
use crate::cluster::{Cluster, TIMEOUT};
use crate::machine::Database;
use crate::places::{self, Program};
use crate::{Failure, replicas};

/// How many cells run at the same time.
pub(crate) const JOBS: usize = 3;
const NODES: u64 = 3;
const SETTINGS: &str = r#"{ "request_timeout": "10s", "snapshot_entries": 120 }"#;
/// A deploy begins when its first node has this many entries above its snapshot. The digests of
/// some of their replies are then on disk, and the next snapshot is not yet due.
const REPLAYED: Range<u64> = 58..86;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Order {
    /// Node by node, each as soon as the last one is ready.
    Rolling,
    /// All at once: by SIGTERM in every third deploy, and otherwise by SIGKILL.
    Together,
    /// Node by node under a cap of the version: there, back, there again, and then without the cap.
    Capped,
}

/// The cells to run.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Cells {
    /// Runs one cell, in memory unless `--state` is given.
    #[arg(long)]
    pub(crate) order: Option<Order>,
    /// Changes the rule without a test of the version. A cell then passes only if that ends in a
    /// refusal.
    #[arg(long)]
    forget_if: bool,
    /// The state is in a group. Only with `--order capped`.
    #[arg(long, requires = "order")]
    pub(crate) groups: bool,
}

impl Cells {
    /// The command line of each cell.
    pub(crate) fn lines(self, only: Option<Database>) -> Vec<String> {
        let states = [None, Some(Database::Sqlite), Some(Database::Redb)];
        let mistake = if self.forget_if { " --forget-if" } else { "" };
        let lines = |state: Option<Database>| {
            let mut orders = vec!["rolling", "together"];
            if !self.forget_if && state != Some(Database::Redb) {
                orders.extend(["capped", "capped --groups"]);
            }

            let state = state.map(|one| format!(" --state {}", one.name())).unwrap_or_default();
            orders.into_iter().map(move |order| format!("deploys --order {order}{state}{mistake}"))
        };
        states
            .into_iter()
            .filter(|state| only.is_none() || *state == only)
            .flat_map(lines)
            .collect()
    }

    /// The name of a single cell, without its sort of state.
    pub(crate) fn name(self) -> &'static str {
        match self.order {
            Some(Order::Rolling) => "rolling deploys",
            Some(Order::Capped) if self.groups => "capped deploys with groups",
            Some(Order::Capped) => "capped deploys",
            Some(Order::Together) | None => "deploys at once",
        }
    }
}

struct Cell<'a> {
    cluster: Cluster,
    load: &'a Load,
    is_rolling: bool,
    forgets_if: bool,
    seed: u64,
    executables: tempfile::TempDir,
    /// The release that is being deployed.
    release: Release,
    /// `Config::max_program_version` of the nodes that start from now on.
    cap: Option<u32>,
}

/// Runs one cell, and returns a summary.
///
/// # Errors
/// If a guarantee is violated.
pub(crate) async fn run(
    cells: Cells,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let is_capped = cells.order == Some(Order::Capped);
    if cells.groups && (!is_capped || program.database == Some(Database::Redb)) {
        return Err("--groups needs --order capped, and a state in memory or in SQLite".into());
    }
    if cells.forget_if && is_capped {
        return Err("--forget-if needs --order rolling or --order together".into());
    }

    std::fs::create_dir_all(dir.join("archive"))?;
    let cluster = places::with_settings(NODES, program, dir, SETTINGS)?;
    let load = Load::new(cluster.http_addrs());
    let mut cell = Cell {
        cluster,
        load: &load,
        is_rolling: cells.order != Some(Order::Together),
        forgets_if: cells.forget_if,
        seed,
        executables: tempfile::tempdir_in(dir)?,
        release: if is_capped { capped::OLD } else { Release::First },
        cap: None,
    };
    cell.bootstrap().await?;
    let deploys = async { if is_capped { cell.run_capped().await } else { cell.run().await } };
    let result = tokio::select! {
        result = deploys => result,
        Err(e) = load.run() => Err(e),
    };
    result.map_err(|e| format!("{:?}: {e}", cell.release).into())
}

fn number(status: &Value, field: &str) -> u64 {
    status[field].as_u64().unwrap_or(0)
}

fn is_healthy(status: &Value) -> bool {
    status["health"].as_str().is_some_and(|health| health.starts_with("healthy"))
}

fn has_price(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Sold(sale) if sale.price.is_some())
}

impl Cell<'_> {
    fn http(&self, id: u64) -> &str {
        &self.load.backend(id).http
    }

    async fn bootstrap(&mut self) -> Result<(), Failure> {
        self.build().await?;
        self.start_all().await?;
        self.cluster.wait_for_voters().await?;
        if !self.cluster.program.has_groups {
            return self.flush().await.map(drop);
        }

        // The first question for its status creates the group.
        for id in 1..=NODES {
            self.await_status(id, "in the group", |s| number(s, "applied") > 0).await?;
        }
        Ok(())
    }

    async fn run(&mut self) -> Result<String, Failure> {
        let mut times = Vec::new();
        for release in Release::value_variants().iter().copied().skip(1) {
            let previous = std::mem::replace(&mut self.release, release);
            self.build().await?;
            if matches!(previous, Release::Rebuild | Release::NewField | Release::ChangedRule) {
                times.push((previous, self.flush().await?));
            }
            let variation = (self.seed % NODES + release as u64) % NODES;
            let mut ids = self.cluster.ids();
            ids.rotate_left(variation as usize);
            self.await_entries_to_replay(ids[0]).await?;
            if let Some((_, before)) = times.last()
                && self.forgets_if
                && release == Release::ChangedRule
            {
                return self.forget_if(&ids, variation > 0, *before).await;
            }
            match self.is_rolling {
                true => self.roll(&ids).await?,
                false => self.replace_all(variation > 0).await?,
            }
            self.check_deploy().await?;
        }
        let _paused = self.load.running.write().await;
        self.compare().await?;
        for (release, time) in times.into_iter().rev() {
            self.restore(release, time).await?;
        }
        self.compare().await?;
        self.summary()
    }

    /// The releases take turns in three files, because a copy is large. With two, the releases of a
    /// capped rollout would share one.
    fn executable(&self, release: Release) -> PathBuf {
        self.executables.path().join(format!("seats-{}", release as u8 % 3))
    }

    /// Makes an executable that differs from those of all earlier releases.
    async fn build(&self) -> Result<(), Failure> {
        let path = self.executable(self.release);
        if !path.exists() {
            tokio::fs::copy(&self.cluster.program.path, &path).await?;
        }
        let mut file = std::fs::OpenOptions::new().append(true).open(path)?;
        Ok(file.write_all(&vec![0; 1 << self.release as u8])?)
    }

    fn start(&mut self, id: u64, release: Release) -> Result<(), Failure> {
        let name = format!("--seats={release:?}");
        let cap = self.cap.map(|cap| format!("--max-program-version={cap}"));
        let mut flags = vec![name.as_str()];
        flags.extend(cap.as_deref());
        flags.extend(self.forgets_if.then_some("--forget-if"));
        self.cluster.equip(id, &self.executable(release), &flags)?;
        self.cluster.start(id)
    }

    async fn start_all(&mut self) -> Result<(), Failure> {
        (1..=NODES).try_for_each(|id| self.start(id, self.release))?;
        for id in 1..=NODES {
            self.await_ready(id).await?;
        }
        Ok(())
    }

    async fn await_ready(&mut self, id: u64) -> Result<(), Failure> {
        let deadline = Deadline::new(TIMEOUT);
        while let Err(e) = Admin::Ready.send::<()>(self.http(id)).await {
            self.cluster.alive()?;
            deadline.check(format_args!("node {id} does not become ready: {e}"))?;
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// As [`Cluster::wait_until`], at a slower pace, because a cell spends most of its time here.
    /// With groups, the indexes and the version are those of the group. The health stays that of
    /// the node, which covers its groups.
    async fn await_status(
        &mut self,
        id: u64,
        what: &str,
        condition: impl Fn(&Value) -> bool,
    ) -> Result<Value, Failure> {
        let deadline = Deadline::new(TIMEOUT);
        loop {
            let mut status = self.cluster.wait_until(id, "answering", |_| true).await?;
            if self.cluster.program.has_groups {
                let group = Admin::Status.send::<Value>(self.http(id)).await.unwrap_or_default();
                for field in ["applied", "snapshot", "program_version"] {
                    status[field] = group[field].clone();
                }
            }

            if condition(&status) {
                return Ok(status);
            }
            deadline.check(format_args!("node {id} is not {what} in time: {status}"))?;
            sleep(4 * PAUSE).await;
        }
    }

    async fn await_entries_to_replay(&mut self, id: u64) -> Result<(), Failure> {
        let above = |s: &Value| number(s, "applied").saturating_sub(number(s, "snapshot"));
        self.await_status(id, "between two snapshots", |s| REPLAYED.contains(&above(s)))
            .await
            .map(drop)
    }

    /// Waits until the callers have this many receipts in all.
    async fn await_calls(&self, total: usize) {
        while self.load.count(|_| true) < total {
            sleep(PAUSE).await;
        }
    }

    async fn replace(&mut self, id: u64, release: Release) -> Result<(), Failure> {
        let _drained = self.load.backend(id).in_use.write().await;
        self.cluster.stop(id).await?;
        self.start(id, release)
    }

    async fn roll(&mut self, ids: &[u64]) -> Result<(), Failure> {
        for id in ids.iter().copied() {
            if matches!(self.release, Release::NewField | Release::UndoneRule) && id != ids[0] {
                self.await_may_restart(id).await?;
            }
            self.replace(id, self.release).await?;
            self.await_ready(id).await?;
            if self.release == Release::NewCommand && id == ids[0] {
                let early = Call::ProposeGated(Command::Refund(0));
                if early.send::<Receipt>(self.http(id)).await.is_ok() {
                    return Err("the new command was applied beside old nodes".into());
                }
            }
        }
        Ok(())
    }

    /// Asks after a comparison between old and new nodes, whose digests may differ for equal states.
    async fn await_may_restart(&self, id: u64) -> Result<(), Failure> {
        Admin::Compare.send::<Value>(self.http(id)).await?;
        let deadline = Deadline::new(TIMEOUT);
        while let Err(e) = Admin::MayRestart(id).send::<()>(self.http(id)).await {
            deadline.check(format_args!("the rollout is stopped at node {id}: {e}"))?;
            sleep(4 * PAUSE).await;
        }
        Ok(())
    }

    async fn stop_all(&mut self, kills: bool) -> Result<(), Failure> {
        for id in 1..=NODES {
            match kills {
                true => self.cluster.kill(id)?,
                false => self.cluster.stop(id).await?,
            }
        }
        Ok(())
    }

    async fn replace_all(&mut self, kills: bool) -> Result<(), Failure> {
        self.load.may_refuse.set(true);
        self.stop_all(kills).await?;
        self.start_all().await?;
        self.load.may_refuse.set(false);
        Ok(())
    }

    async fn check_deploy(&mut self) -> Result<(), Failure> {
        let version = self.cap.unwrap_or(self.release.version());
        let has_version = |s: &Value| s["program_version"] == version;
        let status = self.await_status(1, &format!("at version {version}"), has_version).await?;
        let has_snapshot = |s: &Value| number(s, "snapshot") > number(&status, "applied");
        // A few rows of each caller under the new version.
        let end = self.load.count(|_| true) + 40;
        for id in 1..=NODES {
            self.await_status(id, "taking snapshots", has_snapshot).await?;
            if self.is_rolling {
                self.await_status(id, "healthy", is_healthy).await?;
            }
        }
        self.await_calls(end).await;
        self.load.audit().await
    }

    /// A node that is still busy with a restore may miss a comparison.
    async fn compare(&self) -> Result<(), Failure> {
        let deadline = Deadline::new(TIMEOUT);
        loop {
            let groups: Vec<Vec<u64>> = Admin::Compare.send(self.http(1)).await?;
            match &groups[..] {
                [all] if *all == self.cluster.ids() => return Ok(()),
                [_, _, ..] => return Err(format!("the replicas differ: {groups:?}").into()),
                _ => deadline.check(format_args!("only {groups:?} are compared"))?,
            }
            sleep(PAUSE).await;
        }
    }

    async fn flush(&self) -> Result<SystemTime, Failure> {
        Admin::Flush.send(self.http(1)).await
    }

    /// Restores a time at which this release ran.
    async fn restore(&self, release: Release, to: SystemTime) -> Result<(), Failure> {
        let restore = |accepts_changed_replies| Admin::Restore { to, accepts_changed_replies };
        self.flush().await?;
        // After an outage, the archive may have a base just before that time.
        let replays_old_words = self.is_rolling && release < Release::RewordedReply;
        match restore(false).send::<()>(self.http(1)).await {
            Ok(()) if replays_old_words => {
                return Err("a restore across reworded replies has needed no consent".into());
            }
            Err(e) if e.to_string().contains("get other replies") => {
                restore(true).send::<()>(self.http(1)).await?;
            }
            restored => restored?,
        }
        self.load.check_sales(Some(to)).await
    }

    /// Checks that no node has ever been held or isolated, or has reported a difference.
    fn check_logs(&self) -> Result<(), Failure> {
        for node in &self.cluster.nodes {
            replicas::check_log(node.log())?;
            let log = std::fs::read_to_string(node.log())?;
            if let Some(line) = log.lines().find(|line| line.contains("this node refuses calls")) {
                return Err(format!("a correct release was refused: {line}").into());
            }
        }
        Ok(())
    }

    /// Also checks that each change has had an effect, so that the run proves something.
    fn summary(&self) -> Result<String, Failure> {
        self.check_logs()?;
        let calls = self.load.count(|_| true);
        let priced = self.load.count(has_price);
        let limited = self.load.count(|o| o == Outcome::TooMany);
        let refunds = self.load.count(|o| o == Outcome::Refunded);
        let summary = format!(
            "{calls} calls, {priced} sales with the new field, {limited} \
             refusals by the new rule, {refunds} new commands"
        );
        if [priced, limited, refunds].contains(&0) {
            return Err(format!("a change has had no effect: {summary}").into());
        }
        Ok(summary)
    }
}
