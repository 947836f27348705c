//! The life of a cluster with many groups, under load: three nodes grow to six in three zones, one is
//! drained, one is wiped, a zone is cut off and comes back, and all are upgraded. The operator uses
//! only `raftctl`, and starts and stops processes.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use raftline::NodeId;
use raftline::testing::rng::Rng;
use serde_json::Value;
use support::client::Client;
use support::deadline::Deadline;
use support::programs::raftctl;
use tokio::time::sleep;

use crate::Failure;
use crate::clients::{Workload, put, read};
use crate::cluster::Cluster;
use crate::groups::{verify_each, with_cause};
use crate::history::{Outcome, save};
use crate::link::Mode;
use crate::places::{Program, behind_proxies};
use crate::replicas::check_log;
use crate::run::{ended, finish};

const SETTINGS: &str =
    r#"{ "request_timeout": "2s", "admin_without_tls": true, "log_segment_size": "1MiB" }"#;
const NODES: NodeId = 6;
const ZONES: NodeId = 3;
const REPAIR_AFTER: &str = "8";
/// The average time between two calls of a client.
const THINK: Duration = Duration::from_millis(60);
/// How long the cluster may take to come to rest.
const LIMIT: Duration = Duration::from_secs(240);
const PAUSE: Duration = Duration::from_millis(300);

struct Life {
    cluster: Cluster,
    work: Arc<Workload>,
    groups: usize,
    /// What each step took.
    steps: Vec<String>,
    began: Instant,
}

/// `rest`: for how many seconds nothing may move at the end.
///
/// # Errors
/// If a guarantee is violated, or the placement is not as promised.
pub(crate) async fn run(
    (groups, rest): (usize, u64),
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    let cluster = behind_proxies(NODES, program, dir, seed, SETTINGS).await?.with_founders(3);
    let work = Arc::new(Workload::new(THINK).with_keyed_retries(true).with_slots(groups));
    let mut life = Life { cluster, work, groups, steps: Vec::new(), began: Instant::now() };
    let done = life.live(Rng::new(seed), Duration::from_secs(rest)).await;
    let records = life.work.history.records();
    save(&records, &dir.join("history.jsonl"))?;
    let verdicts = verify_each(&records).map_err(|found| with_cause(found, done.as_ref().err()))?;
    let balance = done.map_err(|e| format!("{e}; after {}", life.steps.join(", ")))?;
    life.cluster.nodes.iter().try_for_each(|node| check_log(node.log()))?;
    let count = |is: fn(&Outcome) -> bool| records.iter().filter(|r| is(&r.outcome)).count();
    let written = count(|outcome| matches!(outcome, Outcome::Written { .. }));
    let unknown = count(|outcome| matches!(outcome, Outcome::Unknown));
    if written < groups {
        return Err(format!("the run proves nothing: only {written} writes").into());
    }
    let (total, steps) = (records.len(), life.steps.join(", "));
    Ok(format!(
        "{total} operations, {written} writes, {unknown} unknown; {steps}; {balance}; {verdicts}"
    ))
}

impl Life {
    async fn live(&mut self, mut rng: Rng, rest: Duration) -> Result<String, Failure> {
        (1..=3).try_for_each(|id| self.start(id, "0"))?;
        self.fill().await?;
        self.settle("created", 3).await?;
        let mut clients = self.work.spawn(&self.cluster.http_addrs(), &mut rng);

        (4..=NODES).try_for_each(|id| self.start(id, "0"))?;
        self.settle("grown", NODES).await?;
        self.check_balance().await?;

        let (drained, wiped) = (1 + rng.below(NODES), 1 + rng.below(NODES));
        self.order(&format!("drain {drained}")).await?;
        self.settle("drained", NODES).await?;
        self.check_disks().await?;
        self.order(&format!("undrain {drained}")).await?;
        self.settle("undrained", NODES).await?;

        self.cluster.kill(wiped)?;
        std::fs::remove_dir_all(&self.cluster.node(wiped)?.place.data)?;
        self.cluster.start(wiped)?;
        self.await_health().await?;
        self.settle("wiped", NODES).await?;

        self.cut_off(rng.below(ZONES)).await?;
        self.settle("zone back", NODES).await?;

        for id in 1..=NODES {
            self.cluster.stop(id).await?;
            self.start(id, "1")?;
            self.await_health().await?;
        }
        self.settle("upgraded", NODES).await?;
        ended(&mut clients)?;
        self.work.stop();
        finish(clients).await?;
        self.read_back().await?;
        self.check_disks().await?;
        self.check_rest(rest).await?;
        self.check_balance().await
    }

    fn start(&mut self, id: NodeId, version: &str) -> Result<(), Failure> {
        let (program, zone) = (self.cluster.program.path.clone(), format!("z{}", id % ZONES));
        let flags =
            ["--zone", &zone, "--repair-after-seconds", REPAIR_AFTER, "--program-version", version];
        self.cluster.equip(id, &program, &[&flags[..], &["--compare-every", "10s"]].concat())?;
        self.cluster.start(id)
    }

    /// Runs raftctl against this node, and returns its exit code and its output.
    async fn raftctl(&self, id: NodeId, line: &str) -> Result<(Option<i32>, Value), Failure> {
        let at = &self.cluster.nodes[id as usize - 1].place.listen;
        let output = raftctl(support::raftctl!(), at, &format!("--json {line}")).output().await?;
        Ok((output.status.code(), serde_json::from_slice(&output.stdout)?))
    }

    async fn order(&self, line: &str) -> Result<Value, Failure> {
        match self.raftctl(1, line).await? {
            (Some(0), output) => Ok(output),
            (code, output) => Err(format!("raftctl {line} ended with {code:?}: {output}").into()),
        }
    }

    /// Creates the groups, and one more that is deleted again.
    async fn fill(&mut self) -> Result<(), Failure> {
        for id in 1..=3 {
            self.cluster.wait_until(id, "led", |status| status["leader_id"] != 0).await?;
        }
        let (addrs, groups) = (self.cluster.http_addrs(), self.groups);
        let creator = async |first: usize| {
            let mut client = Client::new(addrs[first % 3].1.as_str());
            for group in (first..groups).step_by(24) {
                put(&mut client, &format!("/kv/k{group}-first"), b"1").await?;
            }
            put(&mut client, "/kv/gone07-first", b"1").await
        };
        try_join_all((0..24).map(creator)).await?;
        self.order("snapshot --group pairs/gone07").await?;
        self.order("delete --group pairs/gone07 --yes").await.map(drop)
    }

    /// Waits until every node says that it is healthy, as a rolling restart does.
    async fn await_health(&mut self) -> Result<(), Failure> {
        let is_healthy =
            |s: &Value| s["health"].as_str().is_some_and(|text| text.starts_with("healthy"));
        for id in self.cluster.up() {
            self.cluster.wait_until(id, "healthy", is_healthy).await?;
        }
        Ok(())
    }

    /// Waits until this many nodes are healthy, nothing is left to move, and the preferred leaders lead.
    async fn settle(&mut self, step: &str, nodes: NodeId) -> Result<(), Failure> {
        let deadline = Deadline::new(LIMIT);
        while let Some(unrest) = self.unrest(nodes).await? {
            self.cluster.alive()?;
            deadline.check(format_args!("{step}: no rest in time: {unrest:.2000}"))?;
            sleep(PAUSE).await;
        }
        self.note(step);
        Ok(())
    }

    fn note(&mut self, step: &str) {
        let took = std::mem::replace(&mut self.began, Instant::now()).elapsed().as_secs();
        println!("{step} after {took} s");
        self.steps.push(format!("{step} {took} s"));
    }

    async fn unrest(&self, nodes: NodeId) -> Result<Option<String>, Failure> {
        let (code, status) = self.raftctl(1, "status").await?;
        if code != Some(0) || list(&status["groups"]["nodes"]).len() != nodes as usize {
            return Ok(Some(format!("{} {}", status["groups"], status["leader"]["health"])));
        }
        let plan = self.order("plan").await?;
        if ["moving", "steps", "waiting"].iter().any(|key| !list(&plan[key]).is_empty()) {
            return Ok(Some(plan.to_string()));
        }
        let all = self.all_groups(1).await?;
        let is_restless = |g: &&Value| g["leader"] != g["preferred"] || g["level"] != "healthy";
        Ok(all.iter().find(is_restless).map(Value::to_string))
    }

    async fn all_groups(&self, at: NodeId) -> Result<Vec<Value>, Failure> {
        let groups = list(&self.raftctl(at, "groups --limit 1000000").await?.1["groups"]).to_vec();
        match groups.len() == self.groups {
            true => Ok(groups),
            false => Err(format!("node {at} lists {} groups", groups.len()).into()),
        }
    }

    /// Cuts a zone off until the planner has replaced all its replicas.
    async fn cut_off(&mut self, zone: NodeId) -> Result<(), Failure> {
        for (from, to) in self.cluster.network.links() {
            if (from % ZONES == zone) != (to % ZONES == zone) {
                self.cluster.network.set(from, to, Mode::Hold)?;
            }
        }
        let (outside, deadline) = (1 + zone % ZONES, Deadline::new(LIMIT));
        let is_in_zone =
            |replica: &Value| replica["node"].as_u64().is_some_and(|id| id % ZONES == zone);
        let needs_it = |group: &&Value| list(&group["replicas"]).iter().any(is_in_zone);
        while let Some(group) = self.all_groups(outside).await?.iter().find(needs_it) {
            self.cluster.alive()?;
            deadline.check(format_args!("not repaired in time: {group}"))?;
            sleep(PAUSE * 3).await;
        }
        self.note("zone repaired");
        self.cluster.network.heal()
    }

    /// Reads every key once more, so that a lost write shows in its history.
    async fn read_back(&self) -> Result<(), Failure> {
        let (keys, addrs) = (self.work.keys(), self.cluster.http_addrs());
        let reader = async |(at, (id, addr)): (usize, &(NodeId, String))| {
            let (mut client, mut number) = (Client::new(addr.as_str()), usize::MAX - (at << 32));
            for key in keys.iter().skip(at).step_by(addrs.len()) {
                read(&self.work.history, &mut client, &mut number, *id, key).await?;
            }
            Ok::<(), Failure>(())
        };
        try_join_all(addrs.iter().enumerate().map(reader)).await.map(drop)
    }

    /// Every group has one replica in each zone, and every node is within 5 % of the mean.
    async fn check_balance(&self) -> Result<String, Failure> {
        let groups = self.all_groups(1).await?;
        let zones = |g: &Value| holders(g).map(|id| id % ZONES).collect::<BTreeSet<_>>().len();
        if let Some(group) = groups.iter().find(|g| zones(g) != 3 || holders(g).count() != 3) {
            return Err(format!("a group is not in all zones: {group}").into());
        }
        let count = |has: &dyn Fn(&Value, NodeId) -> bool| -> Vec<usize> {
            (1..=NODES).map(|id| groups.iter().filter(|group| has(group, id)).count()).collect()
        };
        let replicas = count(&|group, id| holders(group).any(|holder| holder == id));
        let leaders = count(&|group, id| group["leader"] == id);
        let is_even = |counts: &[usize]| {
            let mean = counts.iter().sum::<usize>() as f64 / counts.len() as f64;
            counts.iter().all(|count| (*count as f64 - mean).abs() <= (mean / 20.0).max(1.0))
        };
        let balance = format!("replicas {replicas:?}, leaders {leaders:?}");
        if is_even(&replicas) && is_even(&leaders) { Ok(balance) } else { Err(balance.into()) }
    }

    /// No node runs a replica that it does not have, or keeps its directory.
    async fn check_disks(&mut self) -> Result<(), Failure> {
        let (groups, deadline) =
            (self.all_groups(1).await?, Deadline::new(Duration::from_secs(30)));
        for (id, http) in self.cluster.http_addrs() {
            let own = groups.iter().filter(|group| holders(group).any(|holder| holder == id));
            let own: BTreeSet<String> = own.map(|group| group["id"].to_string()).collect();
            let dir = self.cluster.node(id)?.place.data.join("groups");
            loop {
                let names = dir.read_dir().into_iter().flatten().flatten().map(|e| e.file_name());
                let mut left: Vec<String> =
                    names.map(|name| name.to_string_lossy().into()).collect();
                left.retain(|name| {
                    name.split_once('-').is_none_or(|(group, _)| !own.contains(group))
                });
                let answer = Client::new(http.as_str()).request("GET", "/replicas", b"").await?;
                let running = serde_json::from_slice::<Value>(&answer.body)?["running"].clone();
                if left.is_empty() && running == own.len() {
                    break;
                }
                deadline
                    .check(format_args!("node {id} runs {running} replicas, and keeps {left:?}"))?;
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// Each move would be an entry of the catalogue.
    async fn check_rest(&mut self, rest: Duration) -> Result<(), Failure> {
        let before = self.cluster.wait_until(1, "upgraded", |s| s["program_version"] == 1).await?;
        sleep(rest).await;
        let after = self.cluster.wait_until(1, "answering", |_| true).await?;
        let entries = |status: &Value| status["commit"].as_u64().zip(status["term"].as_u64());
        match entries(&before).zip(entries(&after)) {
            // Each new leader appends an empty entry.
            Some((old, new)) if new.0 - old.0 <= new.1 - old.1 => Ok(()),
            changed => Err(format!("the catalogue has changed at rest: {changed:?}").into()),
        }
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn holders(group: &Value) -> impl Iterator<Item = NodeId> {
    list(&group["replicas"]).iter().filter_map(|replica| replica["node"].as_u64())
}
