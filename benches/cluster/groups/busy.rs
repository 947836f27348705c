//! The rows about groups under load. Their Stores discard all writes, and clients run in the
//! process that leads the group which they call, as those of `load --no-store` do.

use std::fs::Metadata;
use std::path::Path;
use std::time::Duration;

use super::cluster::Cluster;
use super::node::{Command, Load, Outcome};
use super::{FEWER, Goal, GroupsArgs, PATIENCE, PAYLOAD, Table, worst};
use crate::{control, load, node};

const WARM_UP: Duration = Duration::from_secs(2);
/// The clients of the row `hang`, and the size of their commands.
const HANG_CLIENTS: u64 = 64;
const HANG_PAYLOAD: usize = 16_000;
/// The time between two samples of the log's size.
const SAMPLE: Duration = Duration::from_millis(100);

pub(super) fn rates(args: &GroupsArgs, table: &mut Table) {
    let (groups, time) = (args.groups / FEWER, Duration::from_secs(args.seconds));
    let cells = [(args.clients, 0.2), (16 * args.clients, 0.5)];
    let alone = cells.map(|(clients, _)| rate_of_one_group(clients, time));
    let mut cluster = Cluster::start(groups, args.flags(true));
    cluster.await_balance();
    println!("busy: {groups} groups, {PAYLOAD} bytes a write");
    for ((clients, share), alone) in cells.into_iter().zip(alone) {
        cluster.settle();
        let load = Load { clients, payload: PAYLOAD, time, writes: u64::MAX };
        run(&mut cluster, Load { time: WARM_UP, ..load });
        let before = cluster.syncs();
        let Outcome { writes, seconds, .. } = run(&mut cluster, load);
        let syncs =
            worst(cluster.syncs().iter().zip(before).map(|(now, then)| (now - then) as f64));
        assert!(syncs > 0.0 || writes == 0, "syncs.c has not seen the syncs of the nodes");
        let what = format!("{clients} clients: syncs of a process for each write");
        table.figure(&what, syncs / writes as f64, 4, Goal::Under(0.05));
        let rate = writes as f64 / seconds;
        let what = format!("{clients} clients: {rate:.0} writes/s against {alone:.0} of one group");
        table.figure(&what, rate / alone, 2, Goal::AtLeast(share));
    }
}

/// The writes per second of three nodes that are each a `Raft`.
fn rate_of_one_group(clients: u64, time: Duration) -> f64 {
    let mut cluster = control::Cluster::start(&["--no-store"]);
    let cell = load::Cell {
        clients: clients as usize,
        payload: PAYLOAD,
        batch: 1,
        warm_ms: WARM_UP.as_millis() as u64,
        run_ms: time.as_millis() as u64,
        ..load::Cell::default()
    };
    let leader = cluster.leader();
    let outcome = cluster.nodes[leader].ask(&node::Command::Load(cell));
    let outcome: load::Outcome = serde_json::from_value(outcome).unwrap();
    assert_eq!(outcome.errors, 0, "{}", outcome.first_error);
    outcome.ops_s
}

pub(super) fn hang(args: &GroupsArgs, table: &mut Table) {
    let (groups, mb) = (args.groups / FEWER, args.mb);
    let mut cluster = Cluster::start(groups, args.flags(true));
    let writes = mb * 1_000_000 / HANG_PAYLOAD as u64;
    let load = Load { clients: HANG_CLIENTS, payload: HANG_PAYLOAD, time: 10 * PATIENCE, writes };
    cluster.await_balance();
    cluster.settle();
    let (before, log_before) = run_beside_samples(&mut cluster, load);
    cluster.settle();
    cluster.ask::<()>(&Command::Hang { payload: HANG_PAYLOAD });
    assert!(cluster.wait("a Store hangs", |state| state.hangs));
    let (beside, log) = run_beside_samples(&mut cluster, load);
    assert!(before.writes.min(beside.writes) >= writes, "{mb} MB were not written in time");

    println!("hang: one group's Store hangs on every node while {mb} MB go to {groups} others");
    let what = format!("largest log in MB; {:.0} without the hang", log_before / 1e6);
    table.figure(&what, log / 1e6, 0, Goal::Under(1000.0));
    let [before, beside] = [before, beside].map(|outcome| f64::from(outcome.p99_us) / 1e3);
    let what = format!("their p99, {beside:.1} ms against {before:.1} without the hang");
    table.figure(&what, beside / before, 2, Goal::AtMost(2.0));
}

/// Runs a load, and adds up the outcomes of the nodes.
fn run(cluster: &mut Cluster, load: Load) -> Outcome {
    let add = |a: Outcome, b: Outcome| Outcome {
        writes: a.writes + b.writes,
        seconds: a.seconds.max(b.seconds),
        p99_us: a.p99_us.max(b.p99_us),
        errors: a.errors + b.errors,
        error: a.error.or(b.error),
    };
    let all = cluster.ask(&Command::Load(load)).into_iter().fold(Outcome::default(), add);
    if let Some(error) = &all.error {
        println!("  ({} calls FAILED, such as: {error})", all.errors);
    }
    all
}

/// Also returns the largest size that the files of a node's log have had, in bytes.
fn run_beside_samples(cluster: &mut Cluster, load: Load) -> (Outcome, f64) {
    let (dirs, mut largest) = (cluster.dirs(), 0.0);
    std::thread::scope(|scope| {
        let running = scope.spawn(|| run(cluster, load));
        while !running.is_finished() {
            std::thread::sleep(SAMPLE);
            largest = worst(dirs.iter().map(|dir| log_size(dir) as f64)).max(largest);
        }
        (running.join().unwrap(), largest)
    })
}

/// The size of all files at the top of a data directory, where the segments of the log are. Skips
/// those that vanish during the scan.
fn log_size(dir: &Path) -> u64 {
    let found = dir.read_dir().unwrap().filter_map(|entry| entry.ok()?.metadata().ok());
    found.filter(Metadata::is_file).map(|file| file.len()).sum()
}
