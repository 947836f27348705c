//! The main scenario: injects faults while clients use every node. Afterwards, the cluster must
//! recover fully and still hold every acknowledged write.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use raftline::testing::rng::Rng;
use support::client::Client;
use support::deadline::Deadline;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::Failure;
use crate::clients::{PER_NODE, Workload, perform, read, read_own};
use crate::cluster::Cluster;
use crate::faults::{Kind, Timeline, deal};
use crate::history::{Op, Outcome, Record, longest_gap, save};
use crate::replicas;
use crate::resources::{Seen, limits, watch};
use crate::verdict::verify;

/// Approximate duration of a fault plus the pause after it. Used to pace the clients.
const FAULT: Duration = Duration::from_millis(3_000);
/// Timeout for electing a leader after the final restart: almost forty times the longest election
/// timeout.
const LEADER: Duration = Duration::from_secs(30);
/// Timeout for the first acknowledged write after each fault. A node that has just come back may
/// still be in its first election.
const AGAIN: Duration = Duration::from_secs(30);
/// Timeout for a new write through every node after the final restart.
const WRITE: Duration = Duration::from_secs(60);
/// Maximum number of extra leader kills, used if the planned faults caused no leader change.
const MORE: usize = 10;
const PAUSE: Duration = Duration::from_millis(20);
/// The time between two checks of whether a run has tested enough.
pub(crate) const RECOUNT: Duration = Duration::from_secs(1);

/// The parameters of a run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) ops: usize,
    pub(crate) faults: usize,
    pub(crate) kinds: Vec<Kind>,
    pub(crate) seed: u64,
    /// The directory for histories, data and logs.
    pub(crate) dir: PathBuf,
}

/// The results of a run.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    pub(crate) nodes: usize,
    pub(crate) operations: usize,
    pub(crate) ok: usize,
    pub(crate) not_applied: usize,
    pub(crate) unknown: usize,
    pub(crate) faults: BTreeMap<Kind, usize>,
    pub(crate) leader_changes: usize,
    pub(crate) unavailable: Duration,
    /// The longest time from healing a fault to the next acknowledged write.
    pub(crate) again: Duration,
    /// The time from restarting all nodes until each has accepted a new write.
    pub(crate) recovery: Duration,
    /// The number of chunks that were delivered out of order.
    pub(crate) late: usize,
    pub(crate) peak: crate::resources::Peak,
    pub(crate) verdict: String,
}

/// Runs a plan on a cluster that is not started yet. Saves the history and the timeline even if the
/// run fails.
///
/// # Errors
/// If a guarantee is violated.
pub(crate) async fn run(plan: &Plan, cluster: &mut Cluster) -> Result<Summary, Failure> {
    cluster.bootstrap().await?;
    let mut rng = Rng::new(plan.seed);
    let clients = cluster.nodes.len() * PER_NODE;
    let length = FAULT * u32::try_from(plan.faults).unwrap_or(u32::MAX);
    let think = length * u32::try_from(clients).unwrap_or(u32::MAX)
        / u32::try_from(plan.ops.max(1)).unwrap_or(u32::MAX);
    let work =
        Arc::new(Workload::new(think).with_keyed_retries(cluster.program.database.is_some()));
    let tasks = work.spawn(&cluster.http_addrs(), &mut rng);
    let (stop, stopped) = oneshot::channel();
    let changes = Arc::<AtomicUsize>::default();
    let places = cluster.nodes.iter().map(|node| node.place.clone()).collect();
    let (program, pids) = (cluster.program.path.clone(), cluster.pids.clone());
    let watching = tokio::spawn(watch(places, program, pids, Arc::clone(&changes), stopped));

    let mut timeline = Timeline::default();
    let injected =
        inject_faults(plan, cluster, &work, &mut timeline, &mut rng, (&changes, tasks)).await;
    let recovered = match injected {
        Ok(again) => recover(cluster, &work).await.map(|recovery| (again, recovery)),
        Err(e) => Err(e),
    };
    drop(stop);
    let seen = watching.await?;
    let records = work.history.records();
    save(&records, &plan.dir.join("history.jsonl"))?;
    write_timeline(&timeline, &plan.dir.join("timeline.txt"))?;
    let recovery = recovered?;
    within_limits(&seen, cluster)?;
    let verdict = verify(&records)?;
    let summary = summary(cluster, &records, &timeline, &seen, recovery, verdict);
    worth_it(plan, cluster, &records, &summary)?;
    Ok(summary)
}

/// The first phase: injects faults one after another while the clients run. Returns the longest
/// time from healing to the next acknowledged write.
async fn inject_faults(
    plan: &Plan,
    cluster: &mut Cluster,
    work: &Arc<Workload>,
    timeline: &mut Timeline,
    rng: &mut Rng,
    (leader_changes, mut clients): (&AtomicUsize, JoinSet<Result<(), Failure>>),
) -> Result<Duration, Failure> {
    let (mut longest, planned) = (Duration::ZERO, planned_time(plan.faults));
    let mut faults = deal(&plan.kinds, plan.faults, rng);
    faults.reverse();
    let mut more = 0;
    while let Some(kind) = faults.pop().or_else(|| {
        // On a slow machine, short faults may cause no leader change. Add leader kills then.
        let vain = plan.faults >= 5 && leader_changes.load(Ordering::Relaxed) == 0;
        more += usize::from(vain);
        (vain && more <= MORE).then_some(Kind::KillLeader)
    }) {
        timeline.inflict(kind, cluster, rng, || work.history.now()).await?;
        // Sometimes skip the wait, so that the next fault hits a cluster that is still recovering.
        if !rng.one_in(4) {
            longest = longest.max(again(cluster, work).await?);
        }
        sleep(Duration::from_millis(rng.below(1_600))).await;
        ended(&mut clients)?;
    }
    work.think(Duration::ZERO);
    while work.done.load(Ordering::Relaxed) < plan.ops {
        cluster.alive()?;
        ended(&mut clients)?;
        sleep(PAUSE).await;
    }
    while !planned.is_over() && enough_answers(cluster, &work.history.records()).is_err() {
        cluster.alive()?;
        sleep(RECOUNT).await;
    }
    work.stop();
    finish(clients).await?;
    Ok(longest)
}

/// Expires before this many faults have ended, unless the machine is short of processors. Then the
/// clients may use the rest to get the answers that the run needs.
pub(crate) fn planned_time(faults: usize) -> Deadline {
    Deadline::new(FAULT / 2 * u32::try_from(faults).unwrap_or(u32::MAX))
}

/// Waits for the next acknowledged write, and returns how long that took.
pub(crate) async fn again(cluster: &mut Cluster, work: &Workload) -> Result<Duration, Failure> {
    let deadline = Deadline::new(AGAIN);
    let (healed, before) = (Instant::now(), work.acknowledged.load(Ordering::Relaxed));
    while work.acknowledged.load(Ordering::Relaxed) == before {
        cluster.alive()?;
        deadline.check(format_args!("no write was acknowledged within {AGAIN:?} of healing"))?;
        sleep(PAUSE).await;
    }
    Ok(healed.elapsed())
}

/// Waits for the clients to finish their last operations.
pub(crate) async fn finish(mut clients: JoinSet<Result<(), Failure>>) -> Result<(), Failure> {
    while let Some(done) = clients.join_next().await {
        done??;
    }
    Ok(())
}

/// Fails if a client has exited early, which it does after an invalid response.
pub(crate) fn ended(clients: &mut JoinSet<Result<(), Failure>>) -> Result<(), Failure> {
    let Some(done) = clients.try_join_next() else { return Ok(()) };
    done??;
    Err("a client ended by itself".into())
}

/// The second phase: kills and restarts all nodes. They must elect a leader, accept writes and
/// converge to the same state.
pub(crate) async fn recover(cluster: &mut Cluster, work: &Workload) -> Result<Duration, Failure> {
    for id in cluster.up() {
        cluster.kill(id)?;
    }
    let (started, deadline) = (Instant::now(), Deadline::new(WRITE));
    cluster.heal()?;
    cluster.wait_for_leader(LEADER).await?;
    let nodes = cluster.http_addrs();
    let mut clients: Vec<_> = nodes.iter().map(|(_, addr)| Client::new(addr.as_str())).collect();
    let mut number = usize::MAX;
    for ((node, _), client) in nodes.iter().zip(&mut clients) {
        loop {
            let op = Op::Put { value: format!("fresh{number}.") };
            let key = format!("fresh-{node}");
            number -= 1;
            // Each attempt gets a new client number, because an earlier write may still be pending.
            cluster.alive()?;
            if client.open().await.is_ok() {
                let done = perform(&work.history, client, number, *node, &key, op).await?;
                if matches!(done, Outcome::Written { .. }) {
                    break;
                }
            }
            deadline.check(format_args!("node {node} took no fresh write within {WRITE:?}"))?;
            sleep(PAUSE).await;
        }
    }
    let recovery = started.elapsed();
    converged(cluster, work, &mut clients, number).await?;
    // The catalogue of a node with many groups has no digest. Its scenario compares the groups.
    if !cluster.program.has_groups {
        replicas::agree(cluster).await?;
    }
    Ok(recovery)
}

/// Checks that the local state of every node matches linearizable reads of all keys. Those reads
/// become part of the history.
async fn converged(
    cluster: &mut Cluster,
    work: &Workload,
    clients: &mut [Client],
    mut number: usize,
) -> Result<(), Failure> {
    let keys = work.keys();
    let ids = cluster.ids();
    let mut contents: BTreeMap<&str, Option<String>> = BTreeMap::new();
    let mut own: Vec<BTreeMap<&str, Option<String>>> = Vec::new();
    for (n, (client, node)) in clients.iter_mut().zip(&ids).enumerate() {
        let mut held = BTreeMap::new();
        for key in &keys {
            // One linearizable read brings a node up to date. The first node reads every key that
            // way, to get the expected values.
            if n == 0 || held.is_empty() {
                let value = read(&work.history, client, &mut number, *node, key).await?;
                if n == 0 {
                    contents.insert(key, value);
                }
            }
            held.insert(key.as_str(), read_own(client, *node, key).await?);
        }
        own.push(held);
    }
    for (held, node) in own.iter().zip(&ids) {
        if let Some((key, own)) = held.iter().find(|(key, own)| contents.get(*key) != Some(own)) {
            let read = contents.get(key);
            return Err(format!("node {node} diverges: its {key} is {own:?}, not {read:?}").into());
        }
    }
    Ok(())
}

/// Fails unless half of the operations were answered, with a write through each node.
fn enough_answers(cluster: &Cluster, records: &[Record]) -> Result<(), Failure> {
    let is_written = |r: &&Record| matches!(r.outcome, Outcome::Written { .. });
    let mut idle = cluster.ids();
    idle.retain(|id| !records.iter().filter(is_written).any(|r| r.node == *id));
    if !idle.is_empty() {
        return Err(format!("the run proves nothing: no write through nodes {idle:?}").into());
    }
    half_answered(records).map(drop)
}

/// Returns the number of operations that were answered, and fails if that is less than half.
pub(crate) fn half_answered(records: &[Record]) -> Result<usize, Failure> {
    let is_ok = |r: &&Record| !matches!(r.outcome, Outcome::NotApplied | Outcome::Unknown);
    let (ok, all) = (records.iter().filter(is_ok).count(), records.len());
    if ok < all / 2 {
        return Err(format!("the run proves nothing: only {ok} of {all} operations ok").into());
    }
    Ok(ok)
}

/// Fails a run that tested too little: too few faults or operations, or faults without effect.
fn worth_it(
    plan: &Plan,
    cluster: &Cluster,
    records: &[Record],
    summary: &Summary,
) -> Result<(), Failure> {
    enough_answers(cluster, records)?;
    let faults: usize = summary.faults.values().sum();
    let unused = cluster.network.unused();
    let vain = [
        (faults < plan.faults, format!("only {faults} faults")),
        (summary.operations < plan.ops, format!("only {} operations", summary.operations)),
        (!unused.is_empty(), format!("no connection on the links {unused:?}")),
        (faults >= 5 && summary.leader_changes == 0, "one leader all the time".to_owned()),
        (
            summary.faults.contains_key(&Kind::Reorder) && summary.late == 0,
            "nothing was reordered".to_owned(),
        ),
    ];
    match vain.into_iter().find(|(vain, _)| *vain) {
        Some((_, why)) => Err(format!("the run proves nothing: {why}").into()),
        None => Ok(()),
    }
}

pub(crate) fn within_limits(seen: &Seen, cluster: &Cluster) -> Result<(), Failure> {
    if let Some(wrong) = seen.rivals.first().or(seen.difference.as_ref()) {
        return Err(wrong.clone().into());
    }
    if seen.samples == 0 {
        return Err("no node was ever sampled".into());
    }
    let (peak, limits) = (seen.peak, limits(cluster.nodes.len(), cluster.program.database));
    if peak.is_within(limits) {
        Ok(())
    } else {
        Err(format!("a node used {peak}; the limit is {limits}").into())
    }
}

fn summary(
    cluster: &Cluster,
    records: &[Record],
    timeline: &Timeline,
    seen: &Seen,
    (again, recovery): (Duration, Duration),
    verdict: String,
) -> Summary {
    let count = |outcome: &Outcome| records.iter().filter(|r| r.outcome == *outcome).count();
    let (not_applied, unknown) = (count(&Outcome::NotApplied), count(&Outcome::Unknown));
    Summary {
        nodes: cluster.nodes.len(),
        operations: records.len(),
        ok: records.len() - not_applied - unknown,
        not_applied,
        unknown,
        faults: timeline.counts.clone(),
        leader_changes: seen.leader_changes(),
        unavailable: longest_gap(records),
        again,
        recovery,
        late: cluster.network.late(),
        peak: seen.peak,
        verdict,
    }
}

pub(crate) fn write_timeline(timeline: &Timeline, path: &Path) -> Result<(), Failure> {
    let line = |(at, text): &(Duration, String)| format!("{:9.3} s  {text}\n", at.as_secs_f64());
    Ok(std::fs::write(path, timeline.entries.iter().map(line).collect::<String>())?)
}

/// Formats the summary of a run as one line.
pub(crate) fn describe(s: &Summary) -> String {
    let faults: Vec<_> = s.faults.iter().map(|(kind, n)| format!("{kind} {n}")).collect();
    format!(
        "{} nodes, {} operations checked: {} ok, {} not applied, {} unknown; {} faults ({}); {} \
         leader changes, {} chunks reordered; longest time without an acknowledged write {:.1} s, \
         {:.1} s after healing; whole again {:.1} s after a restart of all; peak {}; {}",
        s.nodes,
        s.operations,
        s.ok,
        s.not_applied,
        s.unknown,
        s.faults.values().sum::<usize>(),
        faults.join(", "),
        s.leader_changes,
        s.late,
        s.unavailable.as_secs_f64(),
        s.again.as_secs_f64(),
        s.recovery.as_secs_f64(),
        s.peak,
        s.verdict,
    )
}
