//! The slow-link scenario: a node must receive a snapshot in one attempt, at the speed of the link.

use std::path::Path;
use std::time::Duration;

use support::client::Client;
use tokio::time::Instant;

use crate::Failure;
use crate::clients::put;
use crate::cluster::TIMEOUT;
use crate::link::Mode;
use crate::places::{self, Program};
use crate::replicas;

/// Link speed in bytes per second: 2 Mbit/s.
const RATE: u64 = 250_000;
/// Number of values written. This is more than the log retains, and transferring them takes nearly
/// half of [`TIMEOUT`]. A transfer that is aborted and restarted therefore times out.
const VALUES: usize = 330;
const SIZE: usize = 20 << 10;

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If the node does not catch up in time, or catches up too fast to have used the slow link.
pub(crate) async fn run(program: &Program, dir: &Path, seed: u64) -> Result<String, Failure> {
    let mut cluster = places::on_loopback(3, program, dir, seed).await?;
    cluster.bootstrap().await?;
    let late = 3;
    cluster.stop(late).await?;
    let leader = cluster.wait_for_leader(TIMEOUT).await?;
    let mut client = Client::new(&cluster.node(leader)?.place.http);
    let value = vec![b'x'; SIZE];
    for n in 0..VALUES {
        put(&mut client, &format!("/kv/{n}"), &value).await?;
    }
    for other in [1, 2] {
        cluster.network.set(other, late, Mode::Throttle(RATE))?;
    }
    let begun = Instant::now();
    cluster.start(late)?;
    cluster.wait_for_catch_up(late).await?;
    let took = begun.elapsed();
    let least = Duration::from_secs_f64((VALUES * SIZE) as f64 / RATE as f64);
    if took < least / 2 {
        return Err(format!("it took {took:.1?} only: no snapshot went over the link").into());
    }
    replicas::agree(&mut cluster).await?;
    Ok(format!(
        "a snapshot of {} MB in {took:.1?}, the link takes {least:.1?}",
        VALUES * SIZE / 1_000_000
    ))
}
