//! What a follower, a `Client` and distance cost, as ratios beside their goals.
//!
//! A machine's speed drifts, so each figure is the median over pairs of runs that follow each
//! other. The order within a pair alternates.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::ValueEnum;
use peers::Result;
use peers::machine::Machine;
use peers::results::{Measured, Op};

use crate::cluster::{Caller, Cluster, Layout};
use crate::distance::Distance;
use crate::kv::FEW_KEYS;
use crate::load::Load;
use crate::median;
use crate::variants::Variant;

/// The options of `ratios`.
#[derive(Clone, Debug, clap::Args)]
pub struct RatiosArgs {
    /// Only these comparisons.
    #[arg(long, value_delimiter = ',', value_enum)]
    only: Vec<Comparison>,
    /// Pairs of runs for each figure.
    #[arg(long, default_value = "5")]
    pairs: NonZeroUsize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Comparison {
    /// Single writes on a follower in another region.
    Forward,
    /// A watcher on a follower.
    Watch,
    /// The write rate of each path.
    Writes,
    /// The CPU time of a `Client`'s read.
    Reads,
    /// Large writes of a distant `Client`.
    Upload,
    /// The bytes that a `Client`'s idempotency keys add to SQLite's writes.
    Keys,
    /// A busy and a light `Client` on one node.
    Sharing,
}

#[derive(Clone, Copy)]
enum Goal {
    AtLeast(f64),
    AtMost(f64),
}

/// A run, and the one that it is compared with.
type Pair<T> = (T, T);

/// Prints each figure. A missed goal is no error, because a busy machine can cause it.
pub fn run(args: &RatiosArgs) -> Result<()> {
    println!("{}\n", Machine::look());
    let chosen = if args.only.is_empty() { Comparison::value_variants() } else { &args.only[..] };
    let count = args.pairs.get();
    let mut outcome: Result<()> = Ok(());
    for comparison in chosen {
        let compared = match comparison {
            Comparison::Forward => forward(count),
            Comparison::Watch => watch(count),
            Comparison::Writes => writes(count),
            Comparison::Reads => reads(count),
            Comparison::Upload => upload(count),
            Comparison::Keys => keys(count),
            Comparison::Sharing => sharing(count),
        };
        if let Err(why) = compared {
            println!("FAILED: {comparison:?}: {why}");
            outcome = Err("some figures are missing".into());
        }
    }
    outcome
}

fn lone() -> Load {
    Load { keys: FEW_KEYS, ..Load::default() }
}

fn busy() -> Load {
    Load { clients: 256, ..lone() }
}

fn forward(count: usize) -> Result<()> {
    let distance = Distance { rtt: Duration::from_millis(80), sync: Duration::from_millis(2) };
    let layout = Layout { distance, ..Layout::default() };
    let mut cluster = Cluster::start(Variant::RaftlineTyped, layout)?;
    let arriving = Load { rate: 5000, window: Duration::from_secs(5), ..lone() };
    let pairs = paired(count, |is_base| match is_base {
        true => Ok(measure(&mut cluster, Caller::Follower, &lone())?.p50_us),
        false => Ok(measure(&mut cluster, Caller::Follower, &arriving)?.p99_us),
    })?;
    let what = "80 ms, 5,000 writes/s on a follower, no errors: p99, to a lone write there";
    print_ratio(what, Goal::AtMost(1.6), &pairs, "ms", |us| *us as f64 / 1e3);
    Ok(())
}

/// Here a pair is one change, as two watchers see it.
fn watch(count: usize) -> Result<()> {
    let mut cluster = Cluster::start(Variant::RaftlineTyped, Layout::default())?;
    // The next write would announce the commit, so the pause is longer than a heartbeat interval.
    let pause = Duration::from_millis(137);
    let load = Load { pause, window: Duration::from_secs(count as u64), ..lone() };
    let lags = cluster.watcher_lags_ms(&load)?;
    print_figure("a watcher on a follower, ms behind one on the leader", Goal::AtMost(5.0), lags);
    Ok(())
}

fn writes(count: usize) -> Result<()> {
    for (what, variant, share) in [
        ("writes of a StateMachine", Variant::RaftlineTyped, 0.8),
        ("writes through a follower", Variant::RaftlineFollower, 0.6),
        ("writes through a Client", Variant::RaftlineClient, 0.35),
    ] {
        // Both clusters are new, so that neither begins with a longer log.
        let mut bytes = Cluster::start(Variant::RaftlineDurable, Layout::default())?;
        let mut typed = Cluster::start(variant, Layout::default())?;
        let pairs = paired(count, |is_base| match is_base {
            true => measure(&mut bytes, Caller::Leader, &busy()),
            false => measure(&mut typed, variant.caller(), &busy()),
        })?;
        let what = format!("{what}, to a Store of bytes");
        print_ratio(&what, Goal::AtLeast(share), &pairs, "writes/s", |run| run.ops_s);
    }
    Ok(())
}

fn reads(count: usize) -> Result<()> {
    let mut cluster = Cluster::start(Variant::RaftlineClient, Layout::default())?;
    measure(&mut cluster, Caller::Leader, &busy())?;
    let load = Load { op: Op::Get, ..busy() };
    let pairs = paired(count, |is_base| {
        let caller = if is_base { Caller::Leader } else { Caller::ClientOfLeader };
        measure(&mut cluster, caller, &load)
    })?;
    let what = "CPU of a Client's read, to a read in the process";
    print_ratio(what, Goal::AtMost(8.0), &pairs, "us", |run| run.cpu_us_per_op.iter().sum());
    Ok(())
}

fn upload(count: usize) -> Result<()> {
    const BURST: usize = 600;
    const PAYLOAD: usize = 64 << 10;
    if let Err(why) = Variant::Etcd.title() {
        println!("SKIPPED: a Client's upload: {why}");
        return Ok(());
    }
    let client_rtt = Duration::from_millis(50);
    let layout = Layout { client_rtt, flags: &["--etcd-connections=1"], ..Layout::default() };
    let mut ours = Cluster::start(Variant::RaftlineClient, layout)?;
    let mut etcd = Cluster::start(Variant::Etcd, layout)?;
    let mut compare = |load: &Load| {
        paired(count, |is_base| {
            measure(if is_base { &mut etcd } else { &mut ours }, Caller::ClientOfLeader, load)
        })
    };
    let large = Load { keys: 50, payload: PAYLOAD, ..lone() };

    let pairs = compare(&Load { clients: BURST, is_burst: true, ..large.clone() })?;
    let what = "a Client's upload at 50 ms, to etcd's: 600 values at once";
    let bytes = (BURST * PAYLOAD) as f64;
    print_ratio(what, Goal::AtLeast(2.0), &pairs, "MB/s", |run| bytes / run.max_us as f64);

    let pairs = compare(&Load { clients: 128, window: Duration::from_millis(1500), ..large })?;
    let what = "the same, sustained with 128 values in flight";
    print_ratio(what, Goal::AtLeast(2.0), &pairs, "MB/s", |run| run.ops_s * PAYLOAD as f64 / 1e6);
    Ok(())
}

fn keys(count: usize) -> Result<()> {
    let layout = Layout { flags: &["--serve-clients"], ..Layout::default() };
    let mut keyed = Cluster::start(Variant::RaftlineSqlite, layout)?;
    let mut plain = Cluster::start(Variant::RaftlineSqlite, layout)?;
    let fill = Load { warmup: Duration::ZERO, ..busy() };
    let mut calls = 0.0;
    while calls < 100_000.0 {
        let run = measure(&mut keyed, Caller::ClientOfLeader, &fill)?;
        calls += run.ops_s * fill.window.as_secs_f64();
    }
    let pairs = paired(count, |is_base| match is_base {
        true => measure(&mut plain, Caller::Leader, &busy()),
        false => measure(&mut keyed, Caller::ClientOfLeader, &busy()),
    })?;
    let what = "bytes written for a SQLite write after 100,000 keys of a Client, to none";
    // A follower's count includes almost no writes to sockets.
    print_ratio(what, Goal::AtMost(2.0), &pairs, "bytes", |run| run.written_bytes_per_op[1]);
    Ok(())
}

fn sharing(count: usize) -> Result<()> {
    let mut cluster = Cluster::start(Variant::RaftlineClient, Layout::default())?;
    let window = Duration::from_millis(2500);
    let busy = Load { window, ..busy() };
    // With fewer calls, the p99 would be the slowest one.
    let light = Load { rate: 50, window, ..lone() };
    let idle = Load { clients: 0, ..lone() };
    let pairs = paired(count, |is_base| {
        let (of_busy, of_light) = if is_base {
            let of_busy = measure(&mut cluster, Caller::ClientOfLeader, &busy)?;
            (of_busy, cluster.load_beside(&idle, &light)?.1)
        } else {
            cluster.load_beside(&busy, &light)?
        };
        Ok((checked(of_busy)?.ops_s, checked(of_light)?.p99_us as f64 / 1e3))
    })?;
    let what = "a busy Client beside a light one, to alone";
    print_ratio(what, Goal::AtLeast(0.8), &pairs, "writes/s", |(rate, _)| *rate);
    let what = "the light one's p99 meanwhile, to alone";
    print_ratio(what, Goal::AtMost(6.0), &pairs, "ms", |(_, p99)| *p99);
    Ok(())
}

fn measure(cluster: &mut Cluster, caller: Caller, load: &Load) -> Result<Measured> {
    let (measured, elected) = cluster.load(caller, load)?;
    if elected {
        println!("ELECTED: leader or term changed in a run of the next figure");
    }
    checked(measured)
}

fn checked(run: Measured) -> Result<Measured> {
    if run.errors > 0 {
        return Err(format!("{} errors, the first: {}", run.errors, run.first_error).into());
    }
    Ok(run)
}

/// `run` gets true for the base of a pair.
fn paired<T>(count: usize, mut run: impl FnMut(bool) -> Result<T>) -> Result<Vec<Pair<T>>> {
    let mut pairs = Vec::new();
    for base_is_first in [true, false].into_iter().cycle().take(count) {
        let first = run(base_is_first)?;
        let second = run(!base_is_first)?;
        pairs.push(if base_is_first { (second, first) } else { (first, second) });
    }
    Ok(pairs)
}

fn print_ratio<T>(what: &str, goal: Goal, pairs: &[Pair<T>], unit: &str, of: impl Fn(&T) -> f64) {
    print_figure(what, goal, pairs.iter().map(|(run, base)| of(run) / of(base)).collect());
    let run = median::of(pairs.iter().map(|(run, _)| of(run)).collect());
    let base = median::of(pairs.iter().map(|(_, base)| of(base)).collect());
    println!("    medians: {run:.1} and {base:.1} {unit}");
}

fn print_figure(what: &str, goal: Goal, values: Vec<f64>) {
    let count = values.len();
    let least = values.iter().copied().fold(f64::NAN, f64::min);
    let most = values.iter().copied().fold(f64::NAN, f64::max);
    let figure = median::of(values);
    let (goal, is_met) = match goal {
        Goal::AtLeast(bound) => (format!("at least {bound}"), figure >= bound),
        Goal::AtMost(bound) => (format!("at most {bound}"), figure <= bound),
    };
    let verdict = if is_met { "ok" } else { "MISSED" };
    println!("{what}\n    {figure:.2} ({least:.2} to {most:.2}, {count} pairs); {goal}: {verdict}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_a_pair_alternates_and_its_base_stays_second() -> Result<()> {
        let mut turn = 0;
        let pairs = paired(2, |is_base| {
            turn += 1;
            Ok((turn, is_base))
        })?;
        assert_eq!(pairs, [((2, false), (1, true)), ((3, false), (4, true))]);
        Ok(())
    }
}
