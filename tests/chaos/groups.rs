//! The faults of the main scenario, and wiped disks, against nodes with many groups.
//!
//! The clients move on from group to group, so most groups sleep when a fault begins, and calls
//! wake them during it. With more than three nodes, calls also go through nodes without a replica.
//! Each group has its own log indices, so its history is checked by itself.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use raftline::testing::rng::Rng;
use raftline::{NodeId, Term};
use serde_json::Value;
use support::client::Client;
use support::deadline::Deadline;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::Failure;
use crate::clients::Workload;
use crate::cluster::{Cluster, TIMEOUT};
use crate::faults::{Kind, Timeline, deal};
use crate::group_node::{Replicas, group_of, names};
use crate::history::{Outcome, Record, save};
use crate::replicas::check_log;
use crate::resources::watch;
use crate::run::{
    RECOUNT, again, ended, finish, half_answered, planned_time, recover, within_limits,
    write_timeline,
};
use crate::verdict::verify;

/// The replicas of each group.
const REPLICAS: usize = 3;
/// The average time between two calls of a client.
const THINK: Duration = Duration::from_millis(20);
/// The clients move on by one group after this time. A group falls asleep within 200 ms.
const STAY: Duration = Duration::from_millis(250);
/// A node is wiped once in this many faults.
const FAULTS_PER_WIPE: usize = 8;
/// A slower node is paused or busy, and the next sample tries again.
const STATUS: Duration = Duration::from_millis(300);
const PAUSE: Duration = Duration::from_millis(100);

/// The faults are dealt from these in turn, so that a short run has some of each.
const FAMILIES: [&[Kind]; 4] = [
    &[Kind::KillLeader, Kind::KillFollower, Kind::KillMajority, Kind::KillAll, Kind::StopLeader],
    Kind::CUTS,
    &[Kind::PauseLeader, Kind::PauseFollower, Kind::PauseMajority, Kind::PauseAll],
    &[Kind::Delay, Kind::Throttle, Kind::Reset, Kind::Reorder],
];

/// The replicas of each node that has answered.
type Sample = BTreeMap<NodeId, Replicas>;

/// What the samples have shown while the clients ran.
#[derive(Debug, Default)]
struct Seen {
    replicas: u64,
    asleep: u64,
    /// The leaders that any replica has named, for each group and term.
    leaders: BTreeMap<String, BTreeMap<Term, BTreeSet<NodeId>>>,
}

/// Runs the scenario on a cluster that is not started yet. Saves the history and the timeline even
/// if it fails.
///
/// # Errors
/// If a guarantee is violated, or the run has tested too little.
pub(crate) async fn run(
    faults: usize,
    cluster: &mut Cluster,
    dir: &Path,
    seed: u64,
) -> Result<String, Failure> {
    cluster.bootstrap().await?;
    let work = Arc::new(Workload::new(THINK).with_keyed_retries(true).moving_on_after(STAY));
    let (stop, stopped) = oneshot::channel();
    let places = cluster.nodes.iter().map(|node| node.place.clone()).collect();
    let (program, pids) = (cluster.program.path.clone(), cluster.pids.clone());
    let watching = tokio::spawn(watch(places, program, pids, Arc::default(), stopped));

    let (mut timeline, seen, nodes) =
        (Timeline::default(), RefCell::default(), Sampler::new(cluster));
    let done = async {
        tokio::select! {
            done = inject_faults(faults, cluster, &work, &mut timeline, &seen, seed) => done?,
            () = Seen::follow(&seen, nodes) => {}
        }
        elect_without_calls(cluster, &work, &mut timeline).await?;
        recover(cluster, &work).await?;
        compare(cluster).await
    };
    let done = done.await;
    drop(stop);
    let (used, records) = (watching.await?, work.history.records());
    save(&records, &dir.join("history.jsonl"))?;
    write_timeline(&timeline, &dir.join("timeline.txt"))?;
    let verdicts = verify_each(&records).map_err(|found| with_cause(found, done.as_ref().err()))?;
    done?;
    within_limits(&used, cluster)?;
    let seen = seen.into_inner();
    let changes = seen.leader_changes()?;
    let ok = worth_it(&records, &seen)?;
    let counts: Vec<_> = timeline.counts.iter().map(|(kind, n)| format!("{kind} {n}")).collect();
    Ok(format!(
        "{} operations checked, {ok} ok; faults: {}, wipe {}; {changes} leader changes; {} % of the \
         sampled replicas slept; peak {}; {verdicts}",
        records.len(),
        counts.join(", "),
        faults / FAULTS_PER_WIPE,
        100 * seen.asleep / seen.replicas,
        used.peak,
    ))
}

async fn inject_faults(
    faults: usize,
    cluster: &mut Cluster,
    work: &Arc<Workload>,
    timeline: &mut Timeline,
    seen: &RefCell<Seen>,
    seed: u64,
) -> Result<(), Failure> {
    let (mut rng, planned) = (Rng::new(seed), planned_time(faults));
    let mut clients = work.spawn(&cluster.http_addrs(), &mut rng);
    let decks = FAMILIES.map(|kinds| deal(kinds, faults.div_ceil(FAMILIES.len()), &mut rng));
    for n in 0..faults {
        let kind = decks[n % decks.len()][n / decks.len()];
        timeline.inflict(kind, cluster, &mut rng, || work.history.now()).await?;
        // Sometimes skip the wait, so that the next fault hits a cluster that is still recovering.
        if !rng.one_in(4) {
            again(cluster, work).await?;
        }
        sleep(Duration::from_millis(rng.below(1_000))).await;
        ended(&mut clients)?;
        if (n + 1).is_multiple_of(FAULTS_PER_WIPE) {
            let id = 1 + rng.below(cluster.nodes.len() as u64);
            wipe(cluster, id, work, timeline).await?;
        }
    }
    let is_enough = |seen: &Seen| worth_it(&work.history.records(), seen).is_ok();
    while !planned.is_over() && !is_enough(&seen.borrow()) {
        cluster.alive()?;
        sleep(RECOUNT).await;
    }
    work.stop();
    finish(clients).await
}

/// Empties the data directory of a node, and waits until it has its replicas back.
async fn wipe(
    cluster: &mut Cluster,
    id: NodeId,
    work: &Workload,
    timeline: &mut Timeline,
) -> Result<(), Failure> {
    wait_for(cluster, "every group has its voters", is_whole).await?;
    cluster.kill(id)?;
    std::fs::remove_dir_all(&cluster.node(id)?.place.data)?;
    timeline.entries.push((work.history.now(), format!("wipe: [{id}]")));
    cluster.heal()?;
    wait_for(cluster, "the wiped node has its replicas back", is_whole).await?;
    timeline.entries.push((work.history.now(), "repaired".to_owned()));
    cluster.wait_for_voters().await
}

/// Whether every group has a leader, and all its replicas run and vote.
fn is_whole(sample: &Sample) -> bool {
    names().all(|name| {
        let replicas = sample.values().filter_map(|node| node.groups.get(&name));
        replicas.filter(|replica| replica.leader != 0 && replica.voters == REPLICAS).count()
            == REPLICAS
    })
}

/// Without clients, all groups must fall asleep, and replace the leaders of a node that is killed.
/// A call would hide a missed wake-up.
async fn elect_without_calls(
    cluster: &mut Cluster,
    work: &Workload,
    timeline: &mut Timeline,
) -> Result<(), Failure> {
    let sleeps = |sample: &Sample| sample.values().all(|node| node.awake == 0);
    let before = wait_for(cluster, "all groups sleep", |s| is_whole(s) && sleeps(s)).await?;
    let mut replicas = before.values().flat_map(|node| node.groups.values());
    let victim = replicas.find(|replica| replica.leader != 0).ok_or("no group")?.leader;
    cluster.kill(victim)?;
    timeline.entries.push((work.history.now(), format!("kill, without calls: [{victim}]")));
    let is_replaced = |sample: &Sample| {
        let mut replicas = sample.values().flat_map(|node| node.groups.values());
        replicas.all(|replica| ![0, victim].contains(&replica.leader)) && sleeps(sample)
    };
    wait_for(cluster, "all groups sleep under a living leader", is_replaced).await.map(drop)
}

/// Waits until all running nodes answer, and their replicas are as `wanted`.
async fn wait_for(
    cluster: &mut Cluster,
    what: &str,
    wanted: impl Fn(&Sample) -> bool,
) -> Result<Sample, Failure> {
    let (deadline, mut nodes) = (Deadline::new(TIMEOUT), Sampler::new(cluster));
    loop {
        cluster.alive()?;
        let last = nodes.sample().await;
        if last.len() == cluster.up().len() && wanted(&last) {
            return Ok(last);
        }
        deadline.check(format_args!("not in time: {what}: {last:?}"))?;
        sleep(PAUSE).await;
    }
}

/// A connection to each node. They are kept, because each closed one lingers in `/proc/net/tcp`,
/// which the proxies must read.
struct Sampler(Vec<(NodeId, Client)>);

impl Sampler {
    fn new(cluster: &Cluster) -> Self {
        Self(cluster.http_addrs().into_iter().map(|(id, addr)| (id, Client::new(addr))).collect())
    }

    async fn sample(&mut self) -> Sample {
        let asked = self.0.iter_mut().map(|(id, client)| async move {
            let response = timeout(STATUS, client.request("GET", "/replicas", b"")).await;
            Some((*id, serde_json::from_slice(&response.ok()?.ok()?.body).ok()?))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}

impl Seen {
    /// Samples the nodes until it is dropped.
    async fn follow(seen: &RefCell<Self>, mut nodes: Sampler) {
        loop {
            for node in nodes.sample().await.into_values() {
                let mut seen = seen.borrow_mut();
                seen.replicas += node.running;
                seen.asleep += node.running.saturating_sub(node.awake);
                for (name, replica) in node.groups.into_iter().filter(|(_, r)| r.leader != 0) {
                    let terms = seen.leaders.entry(name).or_default();
                    terms.entry(replica.term).or_default().insert(replica.leader);
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// How often a group's leadership went to another node. Fails if a term had two leaders.
    fn leader_changes(&self) -> Result<usize, Failure> {
        let mut changes = 0;
        for (name, terms) in &self.leaders {
            if let Some((term, rivals)) = terms.iter().find(|(_, leaders)| leaders.len() > 1) {
                return Err(format!("{rivals:?} all lead term {term} of group {name}").into());
            }
            changes += terms.values().zip(terms.values().skip(1)).filter(|(a, b)| a != b).count();
        }
        Ok(changes)
    }
}

/// Compares the digests of each group until all its replicas take part. No node may ever have
/// reported a difference.
async fn compare(cluster: &mut Cluster) -> Result<(), Failure> {
    for name in names() {
        let deadline = Deadline::new(TIMEOUT);
        // Nodes without a replica refuse.
        for (_, addr) in cluster.http_addrs().iter().cycle() {
            cluster.alive()?;
            let path = format!("/compare/{name}");
            let last = Client::new(addr.as_str()).request("POST", &path, b"").await?;
            let found: Value = serde_json::from_slice(&last.body)?;
            match found["groups"].as_array().map(Vec::as_slice) {
                Some([_, _, ..]) => return Err(format!("{name}: replicas differ: {found}").into()),
                Some([all]) if all.as_array().is_some_and(|all| all.len() == REPLICAS) => break,
                _ => deadline.check(format_args!("{name} was not compared in time: {found}"))?,
            }
            sleep(PAUSE).await;
        }
    }
    cluster.nodes.iter().try_for_each(|node| check_log(node.log()))
}

/// A violation may explain why a run has failed. But it may also be a false one, because the calls
/// in flight at the failure are missing from the history. So both are reported.
pub(crate) fn with_cause(violation: Failure, cause: Option<&Failure>) -> Failure {
    match cause {
        Some(cause) => format!("{cause}; the history, which may lack calls: {violation}").into(),
        None => violation,
    }
}

/// Checks the history of each group, and returns how many have which verdict.
pub(crate) fn verify_each(records: &[Record]) -> Result<String, Failure> {
    let mut histories: BTreeMap<&str, Vec<Record>> = BTreeMap::new();
    for record in records {
        histories.entry(group_of(&record.key)).or_default().push(record.clone());
    }
    let mut verdicts: BTreeMap<String, usize> = BTreeMap::new();
    for (name, history) in histories {
        let verdict = verify(&history).map_err(|e| format!("group {name}: {e}"))?;
        *verdicts.entry(verdict).or_default() += 1;
    }
    let lines: Vec<_> =
        verdicts.iter().map(|(verdict, n)| format!("{n} groups {verdict}")).collect();
    Ok(lines.join(", "))
}

/// Fails a run that tested too little. Returns the number of operations that were answered.
fn worth_it(records: &[Record], seen: &Seen) -> Result<usize, Failure> {
    let is_written = |r: &&Record| matches!(r.outcome, Outcome::Written { .. });
    let written: BTreeSet<_> =
        records.iter().filter(is_written).map(|r| group_of(&r.key)).collect();
    let idle: Vec<_> = names().filter(|name| !written.contains(name.as_str())).collect();
    let vain = [
        (!idle.is_empty(), format!("no write to the groups {idle:?}")),
        (seen.leader_changes()? == 0, "no group has changed its leader".to_owned()),
        (10 * seen.asleep <= seen.replicas, "hardly a group has slept between calls".to_owned()),
    ];
    match vain.into_iter().find(|(vain, _)| *vain) {
        Some((_, why)) => Err(format!("the run proves nothing: {why}").into()),
        None => half_answered(records),
    }
}
