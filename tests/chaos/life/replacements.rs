//! Replaces the nodes of `kv` by empty ones under load, each as soon as the last is ready. A node
//! that is ready before it votes would lose the quorum for good at the next stop.

use std::collections::BTreeSet;
use std::time::Duration;

use raftline::testing::rng::Rng;
use support::client::Client;
use tokio::time::sleep;

use super::judge::Step;
use super::shuffled;
use super::site::{NODES, Site};
use crate::Failure;

pub(super) const REPLACEMENTS: usize = 30;
/// With three voters, the stop of a second one ends the quorum.
const VOTERS: usize = NODES - 1;
const PATH: &str = "/kv/numbers";
const WRITE_PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn run(site: &mut Site, mut rng: Rng) -> Result<(), Failure> {
    site.judge.step = Step::Replacements;
    (1..=VOTERS).try_for_each(|id| site.start(id))?;
    site.settle().await?;

    let mut clients = Vec::from_iter((1..=VOTERS).map(|id| site.client(id)));
    let mut acknowledged = BTreeSet::new();
    tokio::select! {
        replaced = replace(site, &mut rng) => replaced?,
        () = append(&mut clients, &mut acknowledged) => {}
    }
    site.settle().await?;

    if acknowledged.len() < REPLACEMENTS {
        return Err(format!("only {} writes were acknowledged", acknowledged.len()).into());
    }
    for id in 1..=VOTERS {
        let answer = site.client(id).request("GET", PATH, b"").await?;
        let text = String::from_utf8_lossy(&answer.body);
        let found = BTreeSet::from_iter(text.lines().flat_map(str::parse::<usize>));
        if let Some(lost) = acknowledged.difference(&found).next() {
            return Err(format!("node {id} lacks write {lost}: HTTP {}", answer.status).into());
        }
    }
    Ok(())
}

async fn replace(site: &mut Site, rng: &mut Rng) -> Result<(), Failure> {
    let order = shuffled(VOTERS, rng).into_iter().cycle();
    for (count, id) in (1..=REPLACEMENTS).zip(order) {
        site.stop(&[id]).await?;
        // A volatile node may have no directory.
        if site.data_dir(id).exists() {
            std::fs::remove_dir_all(site.data_dir(id))?;
        }
        site.start(id)?;
        site.await_ready(id).await.map_err(|e| format!("replacement {count}: {e}"))?;
    }
    Ok(())
}

/// Appends numbers through the nodes in turn. Writes fail while their node is being replaced.
async fn append(clients: &mut [Client], acknowledged: &mut BTreeSet<usize>) {
    for number in 0.. {
        let line = format!("{number}\n");
        let answer = clients[number % VOTERS].request("POST", PATH, line.as_bytes()).await;
        if answer.is_ok_and(|answer| answer.status == 200) {
            acknowledged.insert(number);
        }
        sleep(WRITE_PAUSE).await;
    }
}
