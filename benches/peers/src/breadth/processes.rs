//! The rows that use the clusters of `run`, with a process for each node: etcd, and slow links.

use std::time::Duration;

use peers::Result;
use peers::results::{Measured, Op};

use super::cell::{Cell, Missing};
use super::ensure;
use super::meter::Cost;
use crate::cluster::{Caller, Cluster, Layout};
use crate::distance::Distance;
use crate::kv::FEW_KEYS;
use crate::load::Load;
use crate::variants::{Variant, etcd};

/// Starts a cluster, and runs the load in a client of its leader.
fn run(variant: Variant, layout: Layout, load: &Load) -> Result<Measured> {
    if variant == Variant::Etcd {
        etcd::version().map_err(|why| Missing(why.to_string()))?;
    }
    let mut cluster = Cluster::start(variant, layout)?;
    let mut run = |load: &Load| -> Result<Measured> {
        let (measured, has_elected) = cluster.load(Caller::ClientOfLeader, load)?;
        ensure(measured.errors == 0, &format!("a call has failed: {}", measured.first_error))?;
        ensure(measured.ops_s > 0.0, "no call has ended in time")?;
        ensure(!has_elected, "there was an election")?;
        Ok(measured)
    };
    // This opens the connection, and writes the value that the reads return.
    run(&Load { op: Op::Put, is_burst: true, ..load.clone() })?;
    run(load)
}

fn cpu_seconds_per_call(measured: &Measured) -> f64 {
    measured.cpu_us_per_op.iter().sum::<f64>() / 1e6
}

/// One call of a lone client of etcd, with a value of the cell's size.
pub async fn etcd_call(cell: &Cell, op: Op) -> Result<Cost> {
    let load = Load { op, keys: 1, payload: cell.size as usize, ..Load::default() };
    let measured = run(Variant::Etcd, Layout::default(), &load)?;
    Ok(Cost { cpu_seconds: cpu_seconds_per_call(&measured), ..Cost::default() })
}

/// As many small writes as the cell's size, from 64 callers.
pub async fn etcd_writes(cell: &Cell) -> Result<Cost> {
    let measured = run(Variant::Etcd, Layout::default(), &Load { clients: 64, ..Load::default() })?;
    Ok(Cost { cpu_seconds: cpu_seconds_per_call(&measured) * cell.size as f64, ..Cost::default() })
}

/// What crosses a slow link.
#[derive(Clone, Copy)]
pub enum Traffic {
    Write,
    Read,
    /// 32 writes of 64 kB at a time.
    Upload,
}

/// The median time of a call, if the cell's size in milliseconds is the round trip between any two
/// nodes, and between the client and the leader.
pub async fn slow_link(cell: &Cell, variant: Variant, traffic: Traffic) -> Result<Cost> {
    let rtt = Duration::from_millis(cell.size);
    let distance = Distance { rtt, ..Distance::default() };
    let lone = Load { keys: 1, ..Load::default() };
    let load = match traffic {
        Traffic::Write => lone,
        Traffic::Read => Load { op: Op::Get, ..lone },
        Traffic::Upload => Load { clients: 32, payload: 64_000, keys: FEW_KEYS / 10, ..lone },
    };
    let measured = run(variant, Layout { distance, client_rtt: rtt, ..Layout::default() }, &load)?;
    Ok(Cost { elapsed_seconds: measured.p50_us as f64 / 1e6, ..Cost::default() })
}
