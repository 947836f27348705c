//! The process of one cell: the load, the recovery, and the report as a line of JSON.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raftline::testing::rng::Rng;
use tokio::time::{sleep, sleep_until};

use super::calls::{Calls, Operation};
use super::cell::{Arrivals, Cell, micros};
use super::cluster::Cluster;
use super::figures::{CALM, Record};
use super::report::{Nodes, Report};
use super::stores::Caller;

/// The load of the recovery, as a share of the capacity.
const RECOVERY_LOAD: f64 = 0.5;
const SAMPLE: Duration = Duration::from_millis(100);

#[derive(clap::Args)]
pub(crate) struct CellArgs {
    #[arg(long)]
    dir: PathBuf,
    #[arg(long)]
    seed: u64,
    #[command(flatten)]
    cell: Cell,
}

pub(crate) fn run(args: &CellArgs) {
    let report = crate::ceilings::runtime(true).block_on(measure(args));
    println!("{}", serde_json::to_string(&report).unwrap());
}

async fn measure(CellArgs { dir, seed, cell }: &CellArgs) -> Report {
    let cluster = Cluster::start(*cell, dir).await;
    let callers = cluster.callers(cell).await;
    let query_capacity = match cell.query_load > 0.0 {
        true => Some(calibrate_queries(cell, &cluster, &callers).await),
        false => None,
    };

    let calls = Calls::new(*cell, callers);
    let start = Instant::now();
    let load = start..start + Duration::from_secs(cell.seconds);
    let mut seeds = Rng::new(*seed);
    let [write_rng, read_rng] = [(); 2].map(|()| Rng::new(seeds.next_u64()));
    let read_rate = |at| match query_capacity {
        Some(capacity) => capacity * multiple(cell.query_load, &load, at),
        None => cell.reads,
    };
    let (stopped, (), nodes, throttled_mb_s, transfer) = tokio::join!(
        write(cell, &calls, write_rng, &load),
        calls.poisson(Operation::Read, read_rng, read_rate),
        observe(&cluster, &load),
        measure_throttle(&cluster, &load),
        transfer(cell, &cluster, &load),
    );

    cluster.drain().await;
    let nodes = Nodes { throttled_mb_s, ..nodes };
    let (attempts, ledger) = (calls.take_attempts(), &*cluster.ledger);
    Record { cell, attempts, ledger, query_capacity, load, stopped }.report(nodes, transfer)
}

/// The multiple of the capacity that is offered at a time.
fn multiple(wanted: f64, load: &Range<Instant>, at: Instant) -> f64 {
    if at < load.end { wanted } else { wanted.min(RECOVERY_LOAD) }
}

/// Makes the writes, and then stops all calls. Returns when it has stopped them.
async fn write(cell: &Cell, calls: &Arc<Calls>, rng: Rng, load: &Range<Instant>) -> Instant {
    let stop = || {
        calls.stop();
        Instant::now()
    };
    let end = match cell.arrivals {
        Arrivals::Closed => load.end,
        Arrivals::Burst => load.start,
        Arrivals::Poisson => {
            let rate = |at| cell.capacity() * multiple(cell.load, load, at);
            let recovery = async {
                await_recovery(cell, calls, load.end).await;
                stop()
            };
            return tokio::join!(calls.poisson(Operation::Write, rng, rate), recovery).1;
        }
    };
    let count = cell.share * cell.timeout().as_secs_f64() * cell.capacity();
    calls.closed(Operation::Write, rng, count.round() as usize, end).await;
    stop()
}

/// Waits until all calls that began within [`CALM`] of the last failure have succeeded, or for the
/// limit of the recovery.
async fn await_recovery(cell: &Cell, calls: &Calls, from: Instant) {
    sleep_until(from.into()).await;
    while from.elapsed().as_secs() < cell.recovery_s {
        let calm_since = calls.last_failure().map_or(from, |at| at.max(from));
        if calm_since.elapsed() > CALM + cell.timeout() {
            return;
        }
        sleep(SAMPLE).await;
    }
}

/// Measures the queries a second that the Stores run for waiting callers. The cost alone does not
/// give that, because a database runs several at once.
async fn calibrate_queries(cell: &Cell, cluster: &Cluster, callers: &[Arc<dyn Caller>]) -> f64 {
    const CALLERS: usize = 64;
    let start = Instant::now() + Duration::from_secs(1);
    // Queries end in waves, so the time is a multiple of their cost.
    let cost = Duration::from_micros(micros(cell.query_ms));
    let time = cost * (3e3 / cell.query_ms).ceil() as u32;
    let calls = Calls::new(*cell, callers.to_vec());
    calls.closed(Operation::Read, Rng::new(0), CALLERS, start + time).await;
    assert!(calls.last_failure().is_none(), "{CALLERS} queries do not fit into the timeout");
    let queries = cluster.ledger.queries.lock().unwrap();
    queries.iter().filter(|&at| (start..start + time).contains(at)).count() as f64
        / time.as_secs_f64()
}

/// Watches the nodes during the load.
async fn observe(cluster: &Cluster, load: &Range<Instant>) -> Nodes {
    let first = &cluster.nodes[0].replica;
    let term = first.status().await.unwrap().term;
    let mut nodes = Nodes::default();
    let mut sampled = load.start;
    while sampled < load.end {
        sleep(SAMPLE).await;
        let since = std::mem::replace(&mut sampled, Instant::now());
        for (node, unready_s) in cluster.nodes.iter().zip(&mut nodes.unready_s) {
            if let Err(error) = node.mailbox.ready() {
                *unready_s += (sampled - since).as_secs_f64();
                nodes.unready_reason = Some(error.to_string());
            }
        }
    }
    let status = first.status().await.unwrap();
    Nodes { elections: status.term - term, health: status.health, ..nodes }
}

/// The megabytes a second that pass the link, or the first leader's disk, in the second half of the
/// load.
async fn measure_throttle(cluster: &Cluster, load: &Range<Instant>) -> Option<f64> {
    let throttle = cluster.nodes[0].throttle.as_ref()?;
    sleep_until((load.start + (load.end - load.start) / 2).into()).await;
    let began = Instant::now();
    let before = throttle.passed();

    sleep_until(load.end.into()).await;
    Some((throttle.passed() - before) as f64 / 1e6 / began.elapsed().as_secs_f64())
}

/// Transfers leadership in the middle of the load, and describes the result.
async fn transfer(cell: &Cell, cluster: &Cluster, load: &Range<Instant>) -> Option<String> {
    if !cell.transfer {
        return None;
    }
    sleep_until((load.start + (load.end - load.start) / 2).into()).await;
    let began = Instant::now();
    let result = cluster.nodes[0].replica.transfer_leadership(cluster.nodes[1].id).await;
    let outcome = result.map_or_else(|error| error.to_string(), |()| "done".into());
    Some(format!("after {} ms: {outcome}", began.elapsed().as_millis()))
}
