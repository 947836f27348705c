//! The basic scenarios: load, failover, idle, join and an oversized proposal.

use std::time::{Duration, Instant};

use raftline::Config;

use crate::ceilings;
use crate::control::{Cluster, TLS, free_addr};
use crate::distance::Distance;
use crate::load::{Cell, Outcome};
use crate::node::Command;

#[derive(clap::Args)]
pub(crate) struct LoadArgs {
    /// Bytes per command.
    #[arg(long, default_value_t = 128)]
    payload: usize,
    /// Numbers of clients, one row each.
    #[arg(long, value_delimiter = ',', default_value = "1,64,256,1024")]
    clients: Vec<usize>,
    /// Only linearizable reads.
    #[arg(long)]
    reads: bool,
    /// Percent of reads among the calls.
    #[arg(long, default_value_t = 0)]
    mixed: u64,
    /// Proposals per call.
    #[arg(long, default_value_t = 1)]
    batch: usize,
    /// Starts this many calls per second (open loop), instead of using closed-loop clients.
    #[arg(long, default_value_t = 0, conflicts_with_all = ["clients", "batch"])]
    rate: u64,
    #[command(flatten)]
    distance: Distance,
    /// Number of nodes, all voters.
    #[arg(long, default_value_t = 3)]
    nodes: u64,
    /// Measured seconds per row.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Keeps the log in memory.
    #[arg(long)]
    memory: bool,
    /// Uses TLS between the nodes.
    #[arg(long)]
    tls: bool,
    /// Uses a Store that discards all writes, to measure the library alone.
    #[arg(long)]
    no_store: bool,
    /// Runs a metrics exporter in each node.
    #[arg(long)]
    metrics: bool,
    /// Clients and Store on a current-thread runtime.
    #[arg(long)]
    single_thread: bool,
    /// Runs each node on the application's runtime instead of its own thread.
    #[arg(long)]
    shared_runtime: bool,
    /// Raft messages go over gRPC, not in bare frames.
    #[arg(long)]
    grpc_lanes: bool,
    /// The node that the clients call.
    #[arg(long, value_parser = ["leader", "follower"], default_value = "leader")]
    on: String,
}

impl LoadArgs {
    /// The flags for the nodes.
    fn flags(&self) -> Vec<&'static str> {
        chosen(&[
            (true, "--default-timeout"),
            (self.memory, "--memory"),
            (self.tls, TLS),
            (self.metrics, "--metrics"),
            (self.no_store, "--no-store"),
            (self.single_thread, "--single-thread"),
            (self.shared_runtime, "--shared-runtime"),
            (self.grpc_lanes, "--grpc-lanes"),
        ])
    }
}

fn chosen(flags: &[(bool, &'static str)]) -> Vec<&'static str> {
    flags.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| *flag).collect()
}

pub(crate) fn load(args: &LoadArgs) {
    let bare_syncs @ [sync, _] = if args.memory { [0; 2] } else { ceilings::fdatasync_us() };
    let rtt = ceilings::stream_rtt_us(args.single_thread);
    let bare = ceilings::stream_rtt_us(true);
    println!(
        "ceilings: fdatasync p50 {sync} us (three files at once); stream round trip p50 {rtt} us \
         in the clients' kind of runtime, {bare} us on bare current-thread runtimes"
    );
    let mut cluster = Cluster::of(args.nodes, &args.flags(), args.distance);
    let leader = cluster.leader();
    let asked = if args.on == "leader" { leader } else { (leader + 1) % cluster.nodes.len() };
    println!(
        "clients      ops/s    p50us    p99us  p99.9us    maxus errors  cpu us/op (asked, others)  peak MiB"
    );
    let rows = if args.rate > 0 { vec![0] } else { args.clients.clone() };
    for clients in rows {
        let cell = Cell {
            clients,
            payload: args.payload.max(8),
            reads: if args.reads { 100 } else { args.mixed },
            batch: args.batch,
            rate: args.rate,
            warm_ms: 1000,
            run_ms: args.seconds * 1000,
        };
        let before: Vec<f64> = cluster.nodes.iter().map(|n| n.cpu()).collect();
        let answer = cluster.nodes[asked].ask(&Command::Load(cell.clone()));
        let spent: Vec<f64> =
            cluster.nodes.iter().zip(before).map(|(n, before)| n.cpu() - before).collect();
        let o: Outcome = serde_json::from_value(answer).unwrap();
        // CPU time includes the warm-up, so assume the same throughput during it.
        let total = o.ops_s * (cell.warm_ms + cell.run_ms) as f64 / 1e3;
        let per_op: Vec<String> =
            order(asked, spent.len()).map(|i| format!("{:.1}", spent[i] * 1e6 / total)).collect();
        let peak = cluster.nodes.iter().map(|n| n.peak_mib()).fold(0.0, f64::max);
        print_row(&cell, &o, &per_op.join(" "), peak);
        if !args.memory && !args.reads {
            let (own, bare) = (tail([o.p50_us, o.p99_us]), tail(bare_syncs));
            println!("        tail: cluster {own}; bare loop of syncs {bare}");
        }
        if clients == 1 && !args.reads && args.mixed == 0 {
            let added = args.distance.rtt + args.distance.sync;
            let floor = f64::from(sync + rtt) + added.as_secs_f64() * 1e6;
            println!(
                "        one client: p50 is {:.2} x (fsync + round trip)",
                f64::from(o.p50_us) / floor
            );
        }
    }
}

fn print_row(cell: &Cell, o: &Outcome, cpu_per_op: &str, peak_mib: f64) {
    println!(
        "{:>7} {:>10.0} {:>8} {:>8} {:>8} {:>8} {:>6}  {cpu_per_op}  {peak_mib:.0}",
        cell.clients, o.ops_s, o.p50_us, o.p99_us, o.p999_us, o.max_us, o.errors
    );
    if cell.rate > 0 {
        println!(
            "        offered {:.0}/s, refused {} with p99 {} us",
            o.offered_s, o.refusals, o.refusal_p99_us
        );
    }
    if !o.first_error.is_empty() {
        println!("        first error: {}", o.first_error);
    }
}

fn tail([p50, p99]: [u32; 2]) -> String {
    format!("p99 {p99} us = {:.2} x p50 {p50} us", f64::from(p99) / f64::from(p50))
}

fn order(first: usize, of: usize) -> impl Iterator<Item = usize> {
    (0..of).map(move |i| (first + i) % of)
}

pub(crate) fn failover(kills: usize) {
    let timeout = Config::default().election_timeout().as_secs_f64() * 1e3;
    let mut cluster = Cluster::start(&["--default-timeout"]);
    let mut times = Vec::new();
    for n in 1..=kills {
        let leader = cluster.leader();
        cluster.wait("everybody is up to date", |s| s["applied"] == s["last_index"]);
        let survivor = (leader + 1) % 3;
        let via = cluster.nodes[survivor].addr.clone();
        let begin = Instant::now();
        cluster.nodes[leader].process.kill().unwrap();
        cluster.nodes[survivor].ask(&Command::Probe);
        let ms = begin.elapsed().as_secs_f64() * 1e3;
        println!(
            "kill {n:>2}: first write after {ms:>6.0} ms = {:.2} election timeouts",
            ms / timeout
        );
        times.push(ms / timeout);
        let (id, addr) = (cluster.nodes[leader].id, cluster.nodes[leader].addr.clone());
        let again = cluster.spawn(id, addr, Some(via));
        cluster.nodes[leader] = again;
    }
    times.sort_by(f64::total_cmp);
    println!(
        "election timeouts to the first write: median {:.2}, worst {:.2}, over {kills} kills",
        times[times.len() / 2],
        times.last().unwrap()
    );
}

pub(crate) fn idle(seconds: u64, tls: bool, shared_runtime: bool) {
    let flags = chosen(&[(tls, TLS), (shared_runtime, "--shared-runtime")]);
    let mut cluster = Cluster::start(&flags);
    cluster.leader();
    std::thread::sleep(Duration::from_secs(2));
    let cpu = |c: &Cluster| c.nodes.iter().map(|n| n.cpu()).collect::<Vec<_>>();
    let (before, begin) = (cpu(&cluster), Instant::now());
    std::thread::sleep(Duration::from_secs(seconds));
    let spent: Vec<f64> = cpu(&cluster).iter().zip(before).map(|(a, b)| a - b).collect();
    let percent = spent.iter().sum::<f64>() / begin.elapsed().as_secs_f64() * 100.0;
    println!(
        "idle for {seconds} s: {percent:.2} % of a core for all three nodes ({spent:?} s each)"
    );
}

pub(crate) fn join() {
    for (what, count, size, batch) in
        [("100 MB of state", 100, 1 << 20, 10), ("1,000,000 small entries", 1_000_000, 16, 10_000)]
    {
        let mut cluster = Cluster::start(&[]);
        let leader = cluster.leader();
        let filled = cluster.nodes[leader].ask(&Command::Fill { count, size, batch });
        println!("{what}: written in {:.1} s", filled["seconds"].as_f64().unwrap());
        let goal = cluster.nodes[leader].status()["commit"].as_u64().unwrap();
        let begin = Instant::now();
        let via = cluster.nodes[leader].addr.clone();
        let mut joiner = cluster.spawn(4, free_addr(), Some(via));
        joiner.wait("never caught up", begin + Duration::from_secs(120), |s| {
            s["applied"].as_u64().is_some_and(|a| a >= goal) && s["role"] == "follower"
        });
        println!(
            "{what}: an empty node holds it and votes after {:.2} s",
            begin.elapsed().as_secs_f64()
        );
    }
}

pub(crate) fn big_proposal() {
    let mut cluster = Cluster::start(&[]);
    let leader = cluster.leader();
    for at in [leader, (leader + 1) % 3] {
        let answer = cluster.nodes[at].ask(&Command::Big { size: 64 << 20 });
        println!("64 MiB on node {}: {}", cluster.nodes[at].id, answer["outcome"]);
        let after = cluster.nodes[at].ask(&Command::Probe);
        println!("the next write took {:.1} ms", after["ms"].as_f64().unwrap());
    }
}
