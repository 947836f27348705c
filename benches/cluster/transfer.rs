//! A node with a large database loses its disk, and is sent a snapshot over a connection that
//! breaks twice. Clients write on the leader all the while.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::control::{Cluster, Proc, free_addr, proc_field};
use crate::load::Outcome;
use crate::node::Command;
use crate::relay::Relay;

const CUTS: u64 = 2;
/// The size of the jobs that fill the queue, in bytes.
const JOB: usize = 1000;
/// How often the statuses are read.
const POLL: Duration = Duration::from_millis(20);
/// Timeout of each phase.
const TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(clap::Args)]
pub(crate) struct TransferArgs {
    /// GB of state. The disk needs up to seven times as much.
    #[arg(long, default_value_t = 1.0)]
    gb: f64,
    /// The state is in SQLite instead of redb.
    #[arg(long, conflicts_with = "jobs")]
    sqlite: bool,
    /// The Store is the queue of `examples/jobs`, and each write adds a job.
    #[arg(long)]
    jobs: bool,
    /// Clients that write.
    #[arg(long, default_value_t = 64)]
    clients: u64,
    /// `Config::snapshot_rate` and `Config::capture_rate` in MiB per second; 0: no limit.
    #[arg(long, default_value_t = 0)]
    rate_mib: u64,
    /// Leaves only this many GiB of memory available during the run, so that the OS cannot cache
    /// the state. Do not use it on a machine with swap, or in a container with a memory limit.
    #[arg(long)]
    memory_gib: Option<u64>,
    /// Seconds that are measured before and after the transfer.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
}

/// The state of a run. The first node is the leader and runs the clients. The last one is wiped.
struct Run {
    cluster: Cluster,
    lap_began: Instant,
    /// The memory of each node with a full database and working clients, in MiB.
    baseline: Vec<f64>,
    /// The highest memory usage of each node in any phase, in MiB.
    peaks: Vec<f64>,
    slowest_us: u32,
    /// The indices of the snapshots that the leader has begun to write.
    copies: BTreeSet<String>,
}

pub(crate) fn run(args: &TransferArgs) {
    let mb = ((args.gb * 1e3) as u64).max(1);
    let _ballast = args.memory_gib.map(take_memory_but);
    let mut run = Run::start(args, mb);
    let term = run.cluster.nodes[0].status()["term"].as_u64().unwrap();
    println!(
        "phase        seconds  writes/s   p99 ms  slowest ms in apply  errors  MiB above the baseline"
    );
    let end = Instant::now() + Duration::from_secs(args.seconds);
    let before = run.phase("before", |_| Instant::now() >= end);

    let (addr, via) = (free_addr(), run.cluster.nodes[0].addr.clone());
    let relay = Relay::start(addr.clone(), CUTS, mb * 1_000_000 / (CUTS + 1));
    let id = run.cluster.wipe_last();
    let empty = run.cluster.spawn_with(id, addr, Some(via), &["--advertise", &relay.addr]);
    run.cluster.nodes.push(empty);
    let has_it = |all: &[Value]| all[2]["snapshot"].as_u64() > Some(0);
    let slowest_before = std::mem::take(&mut run.slowest_us);
    run.phase("taking", |all| all[2]["receives_percent"].is_u64() || has_it(all));
    let sending = run.phase("sending", has_it);
    run.phase("restoring", |all| all[2]["role"] == "follower" && all[2]["store"] == "current");
    let dirs = [1, 2, 3].map(|id| run.cluster.dir.path().join(format!("{id}/snapshots")));
    run.phase("removing", |_| !has_snapshot(&dirs));
    // An unlinked file may still be freeing its blocks, so this phase counts as part of the
    // transfer.
    let end = Instant::now() + Duration::from_secs(args.seconds);
    run.phase("after", |_| Instant::now() >= end);

    let cuts = CUTS - relay.cuts_left.load(Relaxed);
    let carried = relay.carried.load(Relaxed) as f64 / 1e6;
    let elections = run.cluster.nodes[0].status()["term"].as_u64().unwrap() - term;
    println!("node {id} votes again: {cuts} cuts, {carried:.0} MB sent for {mb} MB of state");
    let [calm, slowest] = [slowest_before, run.slowest_us].map(ms);
    println!("slowest write: {calm:.1} ms before, {slowest:.1} ms since; elections: {elections}");
    println!("p99: {before:.1} ms before, {sending:.1} ms while sending");
    for (name, n) in [("sender", 0), ("receiver", 2), ("other follower", 1)] {
        let (baseline, peak) = (run.baseline[n], run.peaks[n]);
        let added = peak - baseline;
        println!("memory of the {name}: {baseline:.0} MiB before, peak {peak:.0}, {added:+.0}");
    }
    assert_eq!(cuts, CUTS, "the transfer was not cut");
    assert_eq!(run.copies.len(), 1, "the leader has written these snapshots: {:?}", run.copies);
}

/// Allocates all available memory except `gib` GiB.
fn take_memory_but(gib: u64) -> Vec<u8> {
    let info = std::fs::read_to_string("/proc/meminfo").unwrap();
    let kib = proc_field(&info, "MemAvailable:");
    std::hint::black_box(vec![1; (kib << 10).saturating_sub(gib << 30) as usize])
}

/// The index of each snapshot in a directory, and whether it is complete.
fn snapshots(dir: &Path) -> impl Iterator<Item = (String, bool)> {
    std::fs::read_dir(dir).unwrap().filter_map(|file| {
        let name = file.unwrap().file_name().into_string().unwrap();
        let (index, _) = name.strip_prefix("snapshot-")?.split_once('-')?;
        Some((index.to_owned(), name.ends_with(".snap")))
    })
}

fn has_snapshot(dirs: &[PathBuf]) -> bool {
    dirs.iter().flat_map(|dir| snapshots(dir)).any(|(_, done)| done)
}

fn ms(micros: u32) -> f64 {
    f64::from(micros) / 1e3
}

impl Run {
    fn start(args: &TransferArgs, mb: u64) -> Self {
        let rate = (args.rate_mib << 20).to_string();
        let (store, fill) = match args.jobs {
            true => (
                "--jobs",
                Command::Fill { count: mb * 1_000_000 / JOB as u64, size: JOB, batch: 64 },
            ),
            false => (
                if args.sqlite { "--sqlite" } else { "--redb" },
                Command::Fill { count: mb, size: 8, batch: 4 },
            ),
        };
        let mut cluster = Cluster::start(&[store, "--snapshot-rate", &rate]);
        let filled = cluster.nodes[0].ask(&fill);
        let commit = cluster.nodes[0].status()["commit"].as_u64();
        cluster.wait("every database is filled", |s| s["applied"].as_u64() >= commit);
        let leader = cluster.leader();
        cluster.nodes.swap(0, leader);
        // After a short fill, the snapshots for the joining nodes are still there.
        let dirs = [1, 2, 3].map(|id| cluster.dir.path().join(format!("{id}/snapshots")));
        cluster.wait("no snapshot is left", |_| !has_snapshot(&dirs));
        cluster.nodes[0].ask(&Command::Write { clients: args.clients });
        std::thread::sleep(Duration::from_secs(2));
        cluster.nodes[0].ask(&Command::Lap);
        cluster.nodes[0].ask(&Command::SlowestApply);
        let baseline: Vec<f64> = cluster.nodes.iter().map(Proc::resident_mib).collect();
        let [seconds, slowest] = ["seconds", "slowest_ms"].map(|key| filled[key].as_f64().unwrap());
        println!("filled {mb} MB in {seconds:.0} s; slowest call: {slowest:.1} ms");
        println!("baseline of the leader, the follower and the node to wipe: {baseline:.0?} MiB");
        cluster.nodes.iter().for_each(Proc::reset_peak);
        let (copies, peaks) = (BTreeSet::new(), baseline.clone());
        Self { cluster, lap_began: Instant::now(), baseline, peaks, slowest_us: 0, copies }
    }

    /// Measures until `over` accepts the statuses of the nodes, and prints a row. Returns the p99
    /// in ms.
    fn phase(&mut self, name: &str, over: impl Fn(&[Value]) -> bool) -> f64 {
        let nodes = &mut self.cluster.nodes;
        let leaders = self.cluster.dir.path().join(format!("{}/snapshots", nodes[0].id));
        loop {
            self.copies.extend(snapshots(&leaders).map(|(index, _)| index));
            let all: Vec<Value> = nodes.iter_mut().map(Proc::status).collect();
            if over(&all) {
                break;
            }
            assert!(self.lap_began.elapsed() < TIMEOUT, "{name}: {all:?}");
            std::thread::sleep(POLL);
        }
        let mut above = Vec::new();
        for ((node, baseline), highest) in nodes.iter().zip(&self.baseline).zip(&mut self.peaks) {
            let peak = node.peak_mib();
            node.reset_peak();
            above.push(peak - baseline);
            *highest = highest.max(peak);
        }
        let lap: Outcome = serde_json::from_value(nodes[0].ask(&Command::Lap)).unwrap();
        let seconds =
            std::mem::replace(&mut self.lap_began, Instant::now()).elapsed().as_secs_f64();
        let (rate, p99, slowest) = (lap.ops as f64 / seconds, ms(lap.p99_us), ms(lap.max_us));
        let (errors, apply) = (lap.errors, nodes[0].ask(&Command::SlowestApply));
        let apply = apply.as_str().unwrap();
        println!(
            "{name:<10}{seconds:>10.1}{rate:>10.0}{p99:>9.1}{slowest:>12.1}{apply:>9}{errors:>8}  {above:.0?}"
        );
        self.slowest_us = self.slowest_us.max(lap.max_us);
        p99
    }
}
