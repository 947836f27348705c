//! The latencies of raftline and etcd in one zone, three zones and three regions.

use std::time::Duration;

use peers::Result;
use peers::machine::Machine;
use peers::results::Op;

use crate::cluster::{Caller, Cluster, Layout};
use crate::distance::{Distance, millis};
use crate::kv::FEW_KEYS;
use crate::load::Load;
use crate::variants::Variant;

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
}

/// Prints a Markdown table. Both programs run at one distance before the next, close in time.
pub fn run(args: &ZonesArgs) -> Result<()> {
    println!("{}\n", Machine::look());
    let mut variants = vec![(Variant::RaftlineClient, RAFTLINE)];
    match Variant::Etcd.title() {
        Ok(title) => {
            println!("beside {title}");
            variants.push((Variant::Etcd, ETCD));
        }
        Err(why) => println!("SKIPPED: etcd: {why}"),
    }
    println!("p50 / p99 in ms, at {} calls/s; a sync takes {:?} more\n", args.rate, args.sync_ms);
    println!("| round trip | caller | write | read |\n| --- | --- | --- | --- |");
    for &rtt in &args.rtt_ms {
        for &(variant, callers) in &variants {
            let distance = Distance { rtt, sync: args.sync_ms };
            let mut cluster = Cluster::start(variant, Layout { distance, ..Layout::default() })?;
            for &(caller, name) in callers {
                let write = cell(args, &mut cluster, caller, Op::Put)?;
                let read = cell(args, &mut cluster, caller, Op::Get)?;
                println!("| {rtt:?} | {name} | {write} | {read} |");
            }
        }
    }
    Ok(())
}

fn cell(args: &ZonesArgs, cluster: &mut Cluster, caller: Caller, op: Op) -> Result<String> {
    let warmup = Duration::from_millis(500);
    let window = Duration::from_secs(args.seconds);
    let load = Load { op, rate: args.rate, keys: FEW_KEYS, warmup, window, ..Load::default() };
    let (measured, elected) = cluster.load(caller, &load)?;
    let ms = |us: u64| format!("{:.*}", usize::from(us < 10_000), us as f64 / 1e3);
    let mut parts = vec![format!("{} / {}", ms(measured.p50_us), ms(measured.p99_us))];
    parts.extend(crate::report::remarks(&measured, elected));
    Ok(parts.join("; "))
}
