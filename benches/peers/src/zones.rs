//! The latencies of raftline and etcd in one zone, three zones and three regions.

use std::num::NonZeroUsize;
use std::time::Duration;

use peers::Result;
use peers::machine::Machine;
use peers::results::{Measured, Op};

use crate::cluster::{Caller, Cluster, Layout};
use crate::distance::{Distance, millis};
use crate::kv::FEW_KEYS;
use crate::load::Load;
use crate::variants::Variant;
use crate::{median, report};

const RAFTLINE: &[(Caller, &str)] = &[
    (Caller::Leader, "on the leader"),
    (Caller::Follower, "on a follower"),
    (Caller::ClientOfLeader, "`Client` at the leader"),
    (Caller::ClientOfFollower, "`Client` at a follower"),
];
const ETCD: &[(Caller, &str)] = &[
    (Caller::ClientOfLeader, "etcd's client at the leader"),
    (Caller::ClientOfFollower, "etcd's client at a follower"),
];

/// The options of `zones`.
#[derive(Clone, Debug, clap::Args)]
pub struct ZonesArgs {
    /// Milliseconds added to each round trip between two nodes, one cluster each.
    #[arg(long, value_delimiter = ',', default_value = "0.2,2,80", value_parser = millis)]
    rtt_ms: Vec<Duration>,
    /// Milliseconds added to each sync.
    #[arg(long, default_value = "1", value_parser = millis)]
    sync_ms: Duration,
    /// Calls that arrive each second, at random times.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Measured seconds of each cell.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Repeats each measurement on a new cluster, and prints the medians.
    #[arg(long, default_value = "1")]
    runs: NonZeroUsize,
}

/// One measurement of one row. Each result comes with whether an election happened meanwhile.
struct Sample {
    caller: &'static str,
    write: (Measured, bool),
    read: (Measured, bool),
}

/// Prints a Markdown table. Both programs run at one distance before the next, close in time.
pub fn run(args: &ZonesArgs) -> Result<()> {
    println!("{}\n", Machine::look());
    let mut variants = vec![(Variant::RaftlineClient, RAFTLINE)];
    if report::announce_etcd() {
        variants.push((Variant::Etcd, ETCD));
    }
    let ZonesArgs { rate, sync_ms, runs, .. } = args;
    println!("p50 / p99 in ms, at {rate} calls/s; a sync takes {sync_ms:?} more; runs: {runs}\n");
    println!("| round trip | caller | write | read |\n| --- | --- | --- | --- |");

    for &rtt in &args.rtt_ms {
        let mut samples = Vec::new();
        for _ in 0..runs.get() {
            for &(variant, callers) in &variants {
                samples.extend(measure(args, rtt, variant, callers)?);
            }
        }
        for runs in median::grouped(&samples, |sample| sample.caller) {
            let write = cell(runs.iter().map(|run| &run.write));
            let read = cell(runs.iter().map(|run| &run.read));
            println!("| {rtt:?} | {} | {write} | {read} |", runs[0].caller);
        }
    }
    Ok(())
}

/// Measures every caller on a new cluster.
fn measure(
    args: &ZonesArgs,
    rtt: Duration,
    variant: Variant,
    callers: &[(Caller, &'static str)],
) -> Result<Vec<Sample>> {
    let distance = Distance { rtt, sync: args.sync_ms };
    let mut cluster = Cluster::start(variant, Layout { distance, ..Layout::default() })?;
    let warmup = Duration::from_millis(500);
    let window = Duration::from_secs(args.seconds);
    let writes = Load { rate: args.rate, keys: FEW_KEYS, warmup, window, ..Load::default() };
    let reads = Load { op: Op::Get, ..writes.clone() };

    let mut samples = Vec::new();
    for &(caller, name) in callers {
        let write = cluster.load(caller, &writes)?;
        let read = cluster.load(caller, &reads)?;
        samples.push(Sample { caller: name, write, read });
    }
    Ok(samples)
}

/// The median latencies of the runs, with the warnings of all of them.
fn cell<'a>(runs: impl Iterator<Item = &'a (Measured, bool)>) -> String {
    let (runs, elections): (Vec<_>, Vec<bool>) = runs.map(|(run, elected)| (run, *elected)).unzip();
    let measured = median::of_runs(&runs);
    let mut parts = vec![report::latency(&measured)];
    parts.extend(report::remarks(&measured, elections.contains(&true)));
    parts.join("; ")
}
