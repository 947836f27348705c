//! Safety: no interleaving creates two clusters. Liveness: there is one after the faults end.
//!
//! A failure names its seed: `RAFTLINE_SEED=7 cargo test bootstrap`. `RAFTLINE_BOOTSTRAPS=100`
//! tries a hundred times as many.

use std::collections::{HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::model::{Broken, Event, World};
use crate::base::rng::Rng;

/// A cluster configuration and its budget of faults.
#[derive(Clone, Copy)]
struct Kind {
    nodes: u64,
    /// Initial members and seeds; None: all are listed.
    expect: Option<(usize, u64)>,
    crashes: usize,
    wipes: usize,
    steps: usize,
}

const THREE: Kind = Kind { nodes: 3, expect: None, crashes: 6, wipes: 3, steps: 220 };
const FIVE: Kind = Kind { nodes: 5, expect: None, crashes: 6, wipes: 4, steps: 700 };
/// Five nodes of which any three bootstrap, with four seeds. Only one disk may be lost: a second
/// cluster is possible after the loss of a majority of the initial members' disks.
const SEEDS: Kind = Kind { nodes: 5, expect: Some((3, 4)), crashes: 6, wipes: 1, steps: 500 };
/// Four nodes behind one name, of which two bootstrap: enough for two disjoint groups.
const COMMON: Kind = Kind { nodes: 4, expect: Some((2, 0)), crashes: 6, wipes: 1, steps: 300 };

/// One order of events, drawn by a seed. Returns whether it bootstrapped before the faults ended.
fn walk(seed: u64, kind: Kind, broken: Broken) -> Result<bool, String> {
    let mut rng = Rng::new(seed);
    let mut world = World::new(kind.nodes, kind.expect, broken);
    let mut history = Vec::new();
    // Faults come late or early, often or never.
    let calm = rng.next_u64() % 24 + 1;
    for _ in 0..kind.steps {
        let faults = rng.next_u64().is_multiple_of(calm);
        let (crashes, wipes) = if faults { (kind.crashes, kind.wipes) } else { (0, 0) };
        let mut events = world.events(crashes, wipes, faults);
        // Usually a node decides only after the messages in flight have arrived.
        let in_flight = events.iter().any(|e| matches!(e, Event::Deliver(_)));
        if !rng.one_in(8) && in_flight {
            events.retain(|e| !matches!(e, Event::Decide(_)));
        }
        if events.is_empty() {
            break;
        }
        let event = rng.pick(&events);
        history.push(event);
        world.happen(event);
        if world.clusters().len() > 1 {
            return Err(format!("seed {seed}: two clusters after {history:?}: {world:?}"));
        }
    }
    let bootstrapped = world.bootstraps > 0;
    if !world.settles() && broken == Broken::Nothing {
        return Err(format!("seed {seed}: no cluster after {history:?}: {world:?}"));
    }
    match world.clusters().len() {
        0 | 1 => Ok(bootstrapped),
        _ => Err(format!("seed {seed}: two clusters in the end, after {history:?}: {world:?}")),
    }
}

/// Runs seeds until one fails. Returns how many bootstrapped before the faults ended.
fn walks(seeds: u64, kind: Kind, broken: Broken) -> Result<usize, String> {
    let number = |name| std::env::var(name).ok().and_then(|s| s.parse::<u64>().ok());
    let more = number("RAFTLINE_BOOTSTRAPS").unwrap_or(1);
    let range = number("RAFTLINE_SEED").map_or(0..seeds * more, |seed| seed..seed + 1);
    range.map(|seed| walk(seed, kind, broken).map(usize::from)).sum()
}

fn assert_one_cluster(seeds: u64, kind: Kind) {
    let bootstrapped = walks(seeds, kind, Broken::Nothing).unwrap_or_else(|e| panic!("{e}"));
    assert!(bootstrapped > 10, "{bootstrapped}");
}

#[test]
fn three_listed_nodes_bootstrap_one_cluster_whatever_happens() {
    assert_one_cluster(300, THREE);
}

#[test]
fn five_listed_nodes_bootstrap_one_cluster_whatever_happens() {
    assert_one_cluster(40, FIVE);
}

#[test]
fn three_of_five_nodes_bootstrap_one_cluster_whatever_happens() {
    assert_one_cluster(200, SEEDS);
}

#[test]
fn nodes_behind_a_common_name_bootstrap_one_cluster_whatever_happens() {
    let larger = Kind { nodes: 6, expect: Some((3, 0)), wipes: 2, steps: 700, ..COMMON };
    assert_one_cluster(200, COMMON);
    assert_one_cluster(40, larger);
}

#[test]
fn every_broken_rule_is_seen() {
    for (broken, kind) in [
        (Broken::OneMissing, THREE),
        (Broken::Unagreed, THREE),
        (Broken::OldAnswers, THREE),
        (Broken::AnyGroup, SEEDS),
    ] {
        let seen = walks(20_000, kind, broken).err().unwrap_or_default();
        assert!(seen.contains("two clusters"), "{broken:?} was not seen: {seen}");
    }
}

/// Every order of events of two nodes, with one crash and one lost disk, two messages on their way
/// at a time, and as many records as that leads to.
#[test]
fn every_order_of_two_nodes_bootstraps_one_cluster_at_most() {
    let (states, seen) = explore(Broken::Nothing);
    assert!(seen.is_none(), "{seen:?}");
    assert!(states > 1000, "{states} states");
    let (_, seen) = explore(Broken::OneMissing);
    assert!(seen.is_some(), "two nodes bootstrap one cluster each, and it was not seen");
}

/// States seen, and an order that leads to two clusters.
fn explore(broken: Broken) -> (usize, Option<Vec<Event>>) {
    let key = |world: &World| {
        let mut hasher = DefaultHasher::new();
        format!("{world:?}").hash(&mut hasher);
        hasher.finish()
    };
    let first = World::new(2, None, broken);
    let mut seen = HashSet::from([key(&first)]);
    let mut open = VecDeque::from([(first, Vec::new())]);
    while let Some((world, path)) = open.pop_front() {
        for event in
            world.events(1, 1, false).into_iter().filter(|e| !matches!(e, Event::Rename(_)))
        {
            let mut next = world.clone();
            next.happen(event);
            let mut path = path.clone();
            path.push(event);
            if next.clusters().len() > 1 {
                return (seen.len(), Some(path));
            }
            let bounded = next.given <= 1003 && next.in_flight() <= 2;
            if bounded && seen.insert(key(&next)) {
                open.push_back((next, path));
            }
        }
    }
    (seen.len(), None)
}
