//! Reads mixed with writes, from callers at all three nodes, for raftline and etcd.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::builder::RangedU64ValueParser;
use peers::Result;
use peers::machine::Machine;
use peers::results::{Measured, Op};

use crate::cluster::{Cluster, Layout, NODES};
use crate::kv::FEW_KEYS;
use crate::load::Load;
use crate::variants::Variant;
use crate::{median, report, run};

/// The options of `mixed`.
#[derive(Clone, Debug, clap::Args)]
pub struct MixedArgs {
    /// The percentages of calls that are reads.
    #[arg(long, value_delimiter = ',', default_value = "50,95")]
    #[arg(value_parser = clap::value_parser!(u8).range(0..=100))]
    read_percent: Vec<u8>,
    /// The numbers of callers, at all three nodes together.
    #[arg(long, value_delimiter = ',', default_value = "3,256")]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(NODES..))]
    clients: Vec<usize>,
    /// Measured seconds of each row.
    #[arg(long, default_value_t = 3.0, value_parser = run::seconds)]
    seconds: f64,
    /// Repeats each measurement on a new cluster, and prints the medians.
    #[arg(long, default_value = "1")]
    runs: NonZeroUsize,
}

/// One measurement of one row.
struct Sample {
    /// The first three columns, which identify the row.
    label: String,
    /// The results of the callers at each node. The leader comes first.
    nodes: Vec<Measured>,
    elected: bool,
}

/// Prints a Markdown table. In each run, every system is measured once.
pub fn run(args: &MixedArgs) -> Result<()> {
    println!("{}\n", Machine::look());
    let mut systems = vec![
        (Variant::RaftlineTyped, "raftline, in the nodes' processes"),
        (Variant::RaftlineClient, "raftline, a `Client` at each node"),
    ];
    if report::announce_etcd() {
        systems.push((Variant::Etcd, "etcd, a client at each node"));
    }
    println!("latencies are p50 / p99 in ms, of reads and writes together; runs: {}\n", args.runs);

    let mut samples = Vec::new();
    for _ in 0..args.runs.get() {
        for &(variant, name) in &systems {
            samples.extend(measure(args, variant, name)?);
        }
    }

    println!(
        "| system | load | callers | calls/s | of them at the leader | latency at the leader | \
         at the slower follower |\n| --- | --- | --- | --- | --- | --- | --- |"
    );
    for runs in median::grouped(&samples, |sample| &sample.label) {
        println!("{}", row(&runs));
    }
    Ok(())
}

/// Measures every load on a new cluster.
fn measure(args: &MixedArgs, variant: Variant, name: &str) -> Result<Vec<Sample>> {
    let mut cluster = Cluster::start(variant, Layout::default())?;
    // A read of a missing key would be cheaper, and a slower system would have more of those.
    let fill = Load { clients: 256, keys: FEW_KEYS, ..Load::default() };
    cluster.load(variant.caller(), &fill)?;

    let warmup = Duration::from_millis(500);
    let window = Duration::from_secs_f64(args.seconds);
    let mut samples = Vec::new();
    for &read_percent in &args.read_percent {
        for &clients in &args.clients {
            let op = Op::Mixed { read_percent };
            let load = Load { op, clients, warmup, window, ..fill.clone() };
            let (nodes, elected) = cluster.load_everywhere(&load)?;
            samples.push(Sample { label: format!("{name} | {op} | {clients}"), nodes, elected });
        }
    }
    Ok(samples)
}

impl Sample {
    fn ops_s(&self) -> f64 {
        self.nodes.iter().map(|node| node.ops_s).sum()
    }

    fn leader(&self) -> &Measured {
        &self.nodes[0]
    }

    fn slower_follower(&self) -> &Measured {
        let slower = self.nodes[1..].iter().min_by(|a, b| a.ops_s.total_cmp(&b.ops_s));
        slower.expect("invariant: a cluster has followers")
    }
}

/// The medians of the runs of one row, with the warnings of every run and node.
fn row(runs: &[&Sample]) -> String {
    let rate = report::rate(median::of(runs.iter().map(|run| run.ops_s()).collect()));
    let share = median::of(runs.iter().map(|run| run.leader().ops_s / run.ops_s()).collect());
    let latency = |node: fn(&Sample) -> &Measured| {
        report::latency(&median::of_runs(&Vec::from_iter(runs.iter().map(|run| node(run)))))
    };

    let all = median::of_runs(&Vec::from_iter(runs.iter().flat_map(|run| &run.nodes)));
    let mut rate = vec![rate];
    rate.extend(report::remarks(&all, runs.iter().any(|run| run.elected)));

    format!(
        "| {} | {} | {:.0} % | {} | {} |",
        runs[0].label,
        rate.join("; "),
        share * 100.0,
        latency(Sample::leader),
        latency(Sample::slower_follower),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(rates: [u64; 3]) -> Sample {
        let node = |rate: u64| {
            let p50_us = 1_200_000 / rate;
            Measured { ops_s: rate as f64, p50_us, p99_us: 10 * p50_us, ..Measured::default() }
        };
        Sample { label: "row".to_owned(), nodes: rates.map(node).to_vec(), elected: false }
    }

    #[test]
    fn a_row_adds_the_rates_of_the_nodes_and_shows_the_slower_follower() {
        let runs = [sample([30, 20, 10]), sample([300, 100, 200]), sample([3000, 2000, 1000])];
        assert_eq!(row(&runs.each_ref()), "| row | 600 | 50 % | 4.0 / 40 | 12 / 120 |");
    }

    #[test]
    fn a_row_shows_errors_at_the_faster_follower() {
        let mut run = sample([300, 200, 100]);
        run.nodes[1].errors = 1;
        assert!(row(&[&run]).contains("ERRORS: 1"));
    }
}
