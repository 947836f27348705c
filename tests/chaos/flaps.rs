//! Flapping links: the proxies reset open and new connections, and no election may follow (R40).

use std::path::Path;
use std::time::Duration;

use raftline::testing::rng::Rng;
use support::client::Client;
use tokio::time::sleep;

use crate::Failure;
use crate::clients::put;
use crate::cluster::TIMEOUT;
use crate::link::Mode;
use crate::places::{self, Program};

const ROUNDS: u64 = 30;
/// The election timeout is ten minutes, so that a busy machine causes no election.
const SETTINGS: &str = r#"{ "heartbeat": "50ms", "election_tick": 12000 }"#;

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If a flap raises the term, or a restart of the leader does not.
pub(crate) async fn run(program: &Program, dir: &Path, seed: u64) -> Result<String, Failure> {
    let mut cluster = places::behind_proxies(3, program, dir, seed, SETTINGS).await?;
    cluster.bootstrap().await?;
    let leader = cluster.wait_for_leader(TIMEOUT).await?;
    let mut client = Client::new(&cluster.node(leader)?.place.http);
    put(&mut client, "/kv/flaps", b"before").await?;
    let (before, mut rng) = (cluster.term().await?, Rng::new(seed));
    for round in 0..ROUNDS {
        for (from, to) in cluster.network.links() {
            // Every third round breaks all links at once.
            match if round % 3 == 0 { round % 2 } else { rng.below(4) } {
                0 => cluster.network.reset(from, to),
                1 => cluster.network.set(from, to, Mode::Refuse)?,
                _ => {}
            }
        }
        sleep(Duration::from_millis(rng.below(300))).await;
        cluster.heal()?;
        put(&mut client, "/kv/flaps", b"between").await?;
        let now = cluster.term().await?;
        if now != before {
            return Err(format!("round {round} has raised the term from {before} to {now}").into());
        }
    }
    // A proxy accepts connections for a dead process, so only its new start shows the exit.
    cluster.kill(leader)?;
    cluster.heal()?;
    cluster.wait_until(leader, "in a new term", |s| s["term"].as_u64() > Some(before)).await?;
    Ok(format!("no election in {ROUNDS} rounds of resets, one after a restart"))
}
