//! What a fleet of data nodes costs its control plane, in packets and CPU time, beside etcd.
//!
//! Each *member* of the fleet has a client of its own, sends heartbeats, and watches its own
//! assignments. All members run in this process, and the three servers in one process each.

mod etcd;
pub mod raftline;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use peers::Result;
use peers::machine::Machine;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval_at, sleep, timeout};

use crate::cluster::{Killed, NODES, data_dir};
use crate::ports::free_addrs;
use crate::procfs;

const HEARTBEAT: Duration = Duration::from_secs(3);
/// Each member gets an assignment this often.
const ASSIGNMENT: Duration = Duration::from_secs(30);
/// The time for the servers to start, and for an assignment to arrive.
const PATIENCE: Duration = Duration::from_secs(30);
/// How many members connect at a time.
const CONNECTING: usize = 32;
/// The packets may grow this many times as fast as the fleet.
const PACKETS_GOAL: f64 = 1.2;
/// The share of etcd's CPU time that the nodes should stay below.
const CPU_GOAL: f64 = 0.5;

/// The options of `fleet`.
#[derive(Clone, Debug, clap::Args)]
pub struct FleetArgs {
    /// The sizes of the fleet. This process needs three open files for each member.
    #[arg(long, value_delimiter = ',', default_value = "100,1000",
        value_parser = clap::value_parser!(u32).range(1..))]
    watchers: Vec<u32>,
    /// Measured seconds of each row.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(3..))]
    seconds: u64,
    /// Kills one server before the fleet connects.
    #[arg(long)]
    one_down: bool,
}

/// The client of one member.
trait Member: Clone + Send + Sync + Sized + 'static {
    const SYSTEM: &str;

    /// Starts a server. `addrs` are the addresses of all for their peers, and `clients` for clients.
    fn server(
        id: u64,
        addrs: &[String],
        clients: &[String],
        dir: &std::path::Path,
    ) -> Result<Killed>;

    /// Connects to the first of these servers.
    fn connect(number: u32, addrs: Vec<String>) -> impl Future<Output = Result<Self>> + Send;

    /// Yields the number of the member for which each later assignment is meant.
    fn watch(&self) -> impl Future<Output = Result<BoxStream<'static, Result<u32>>>> + Send;

    fn beat(&self) -> impl Future<Output = Result<()>> + Send;

    fn assign(&self, to: u32) -> impl Future<Output = Result<()>> + Send;
}

#[derive(Default)]
struct Counts {
    beats: AtomicU64,
    assigned: AtomicU64,
    received: AtomicU64,
}

/// The rates of one run, for each second.
struct Row {
    packets: f64,
    /// The CPU seconds of all servers.
    cpu: f64,
    fleet_cpu: f64,
    beats: f64,
    received: f64,
}

pub fn run(args: &FleetArgs) -> Result<()> {
    println!("{}\n", Machine::look());
    let etcd = crate::variants::etcd::version();
    match &etcd {
        Ok(version) => println!("etcd {version}"),
        Err(reason) => println!("etcd is SKIPPED: {reason}"),
    }
    println!(
        "system    watchers  packets/s  servers' cores  fleet's cores  beats/s  assignments/s"
    );

    let mut first = None;
    for &size in &args.watchers {
        let own = row::<raftline::Member>(args, size)?;
        if etcd.is_ok() {
            let ratio = own.cpu / row::<etcd::Member>(args, size)?.cpu;
            println!("  CPU time: {ratio:.2} of etcd's; the goal is {CPU_GOAL}");
        }

        let (first_size, first_packets) = *first.get_or_insert((size, own.packets));
        if size > first_size {
            let growth = f64::from(size) / f64::from(first_size);
            let packets = own.packets / first_packets;
            let limit = growth * PACKETS_GOAL;
            println!(
                "  {growth:.1} times the fleet: {packets:.1} times the packets, of {limit:.1}"
            );
            if packets > limit {
                return Err("the packets have grown faster than the fleet".into());
            }
        }
    }
    Ok(())
}

/// Measures one fleet on new servers, and prints the result.
fn row<M: Member>(args: &FleetArgs, size: u32) -> Result<Row> {
    let dir = data_dir()?;
    let mut addrs = free_addrs(2 * NODES as usize)?;
    let mut clients = addrs.split_off(NODES as usize);
    let servers = (1..=NODES).map(|id| M::server(id, &addrs, &clients, dir.path()));
    let mut servers = servers.collect::<Result<Vec<_>>>()?;

    // The runtime ends with the row, and with it every task of its clients.
    let row = tokio::runtime::Runtime::new()?.block_on(async {
        until_served::<M>(&clients).await?;
        if args.one_down {
            drop((servers.pop(), clients.pop()));
            until_served::<M>(&clients).await?;
        }
        measure::<M>(size, &clients, &servers, Duration::from_secs(args.seconds)).await
    })?;

    let Row { packets, cpu, fleet_cpu, beats, received } = row;
    println!(
        "{:<8}  {size:>8}  {packets:>9.0}  {cpu:>14.3}  {fleet_cpu:>13.3}  {beats:>7.1}  {received:>13.1}",
        M::SYSTEM
    );
    Ok(row)
}

/// Waits until each server has taken a write.
async fn until_served<M: Member>(addrs: &[String]) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    for addr in addrs {
        let write = async || M::connect(0, vec![addr.clone()]).await?.beat().await;
        while let Err(error) = write().await {
            if Instant::now() > deadline {
                return Err(error);
            }
            sleep(Duration::from_millis(200)).await;
        }
    }
    Ok(())
}

async fn measure<M: Member>(
    size: u32,
    addrs: &[String],
    servers: &[Killed],
    window: Duration,
) -> Result<Row> {
    let connect = |number: u32| async move {
        let mut addrs = addrs.to_vec();
        let first = number as usize % addrs.len();
        addrs.rotate_left(first);
        let member = M::connect(number, addrs).await?;
        Result::Ok((member.watch().await?, member))
    };
    let fleet: Vec<_> =
        stream::iter(0..size).map(connect).buffered(CONNECTING).try_collect().await?;

    let counts = Arc::new(Counts::default());
    let mut tasks = JoinSet::new();
    for (number, (assignments, member)) in (0..).zip(fleet) {
        tasks.spawn(receive(number, assignments, counts.clone()));
        tasks.spawn(beat(member, HEARTBEAT * number / size, counts.clone()));
    }
    tasks.spawn(assign(M::connect(size, addrs.to_vec()).await?, size, counts.clone()));

    let sample = || {
        Result::Ok([
            loopback_packets()? as f64,
            servers.iter().map(|server| procfs::cpu_seconds(server.0.id())).sum(),
            procfs::cpu_seconds(std::process::id()),
            counts.beats.load(Relaxed) as f64,
            counts.received.load(Relaxed) as f64,
        ])
    };
    let measured = async {
        sleep(HEARTBEAT * 2).await;
        let began = Instant::now();
        let before = sample()?;
        sleep(window).await;
        let after = sample()?;
        let seconds = began.elapsed().as_secs_f64();
        let [packets, cpu, fleet_cpu, beats, received] =
            std::array::from_fn(|at| (after[at] - before[at]) / seconds);

        let assigned = counts.assigned.load(Relaxed);
        let delivered = async {
            while counts.received.load(Relaxed) < assigned {
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(PATIENCE, delivered).await.map_err(|_| "an assignment has not arrived")?;
        if beats < 0.9 * f64::from(size) / HEARTBEAT.as_secs_f64() {
            return Err(format!("{} has taken only {beats:.1} beats a second", M::SYSTEM).into());
        }
        Ok(Row { packets, cpu, fleet_cpu, beats, received })
    };
    tokio::select! {
        row = measured => row,
        Some(ended) = tasks.join_next() => Err(ended?.err().unwrap_or("a watch has ended".into())),
    }
}

/// The packets that have passed the loopback interface, from all processes.
fn loopback_packets() -> Result<u64> {
    let table = std::fs::read_to_string("/proc/net/dev")?;
    let line = table.lines().find_map(|line| line.trim().strip_prefix("lo:"));
    Ok(line.and_then(|line| line.split_whitespace().nth(1)).ok_or("no interface lo")?.parse()?)
}

async fn receive(
    number: u32,
    mut assignments: BoxStream<'static, Result<u32>>,
    counts: Arc<Counts>,
) -> Result<()> {
    while let Some(to) = assignments.try_next().await? {
        if to != number {
            return Err(format!("member {number} has got an assignment of member {to}").into());
        }
        counts.received.fetch_add(1, Relaxed);
    }
    Ok(())
}

async fn beat(member: impl Member, delay: Duration, counts: Arc<Counts>) -> Result<()> {
    let mut ticks = interval_at(Instant::now() + delay, HEARTBEAT);
    loop {
        ticks.tick().await;
        member.beat().await?;
        counts.beats.fetch_add(1, Relaxed);
    }
}

/// Gives the members an assignment each, in turn.
async fn assign(controller: impl Member, size: u32, counts: Arc<Counts>) -> Result<()> {
    let mut ticks = interval_at(Instant::now(), ASSIGNMENT / size);
    for to in (0..size).cycle() {
        ticks.tick().await;
        controller.assign(to).await?;
        counts.assigned.fetch_add(1, Relaxed);
    }
    Ok(())
}
