//! The leader's task, which gives every shard an owner, and evens out the load.
#![expect(clippy::print_stderr, reason = "it reports a failure")]

use std::collections::BTreeMap;
use std::time::Duration;

use raftline::{Handle, Result, Token};

use super::state::{Command, Plane, SHARDS};

/// Call it on every node, before the node starts.
pub(crate) fn spawn(plane: Handle<Plane>) {
    tokio::spawn(async move { plane.mailbox().while_leading(|_| rebalance(&plane)).await });
}

async fn rebalance(plane: &Handle<Plane>) {
    let mut newest = None;
    loop {
        newest = round(plane, newest).await.unwrap_or_else(|error| {
            // The command may have been applied, so the last token is unknown.
            eprintln!("a round of the rebalancer has failed: {error}");
            None
        });
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Takes and returns the last token that this task knows of.
async fn round(plane: &Handle<Plane>, newest: Option<Token>) -> Result<Option<Token>> {
    let read = |state: &Plane| (plan(state), state.newest, state.owners.is_empty());
    let (shards, stored, is_idle) = plane.read(read).await?;
    if shards.is_empty() && (stored == newest || is_idle) {
        return Ok(newest);
    }
    let moves = plane.propose(Command::Assign { shards, newest }).await?;
    // It never falls, or a second restore could go unnoticed.
    Ok(moves.iter().find_map(|moved| moved.token).or(stored).max(newest))
}

fn plan(state: &Plane) -> Vec<(u32, String)> {
    // Only the youngest process of each name gets shards. Its boot id sorts last.
    let by_name = state.leases.keys().map(|node| (node.split('/').next(), node));
    let youngest = by_name.collect::<BTreeMap<_, _>>().into_values();
    let mut loads: BTreeMap<&String, u32> = youngest.map(|node| (node, 0)).collect();
    for (node, _) in state.owners.values() {
        loads.entry(node).and_modify(|load| *load += 1);
    }

    let mut shards = Vec::new();
    for shard in 0..SHARDS {
        let Some((&idlest, &least)) = loads.iter().min_by_key(|(_, load)| **load) else { break };
        match state.owners.get(&shard).and_then(|(node, _)| loads.get_mut(node)) {
            Some(load) if *load <= least + 1 => continue,
            Some(load) => *load -= 1,
            None => {}
        }
        loads.insert(idlest, least + 1);
        shards.push((shard, idlest.clone()));
    }
    shards
}
