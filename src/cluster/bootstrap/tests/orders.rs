//! One cluster at most in every order of events that is tried, and one once all are well.
//!
//! A failure names its seed: `RAFTLINE_SEED=7 cargo test initial`. `RAFTLINE_FOUNDINGS=100` tries a
//! hundred times as many.

use std::collections::{HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use super::model::{Broken, Event, World};
use crate::rng::Rng;

/// A kind of world, and how much goes wrong in it.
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
/// Five nodes of which any three found, with four seeds. One disk in three may be lost: a second
/// cluster takes the loss of a majority of the initial members' disks.
const SEEDS: Kind = Kind { nodes: 5, expect: Some((3, 4)), crashes: 6, wipes: 1, steps: 500 };
/// Four nodes behind one name, of which two found: enough for two groups that never hear of each
/// other.
const COMMON: Kind = Kind { nodes: 4, expect: Some((2, 0)), crashes: 6, wipes: 1, steps: 300 };

/// One order of events, drawn by a seed. Whether a cluster was founded before everything healed.
fn walk(seed: u64, kind: Kind, broken: Broken) -> Result<bool, String> {
    let mut rng = Rng::new(seed);
    let mut world = World::new(kind.nodes, kind.expect, broken);
    let mut told = Vec::new();
    // Faults come late or early, often or never.
    let calm = rng.next_u64() % 24 + 1;
    for _ in 0..kind.steps {
        let faults = rng.next_u64().is_multiple_of(calm);
        let (crashes, wipes) = if faults { (kind.crashes, kind.wipes) } else { (0, 0) };
        let mut events = world.events(crashes, wipes, faults);
        // Answers overtake each other, but few decisions are made without any.
        if !rng.next_u64().is_multiple_of(8) {
            let on_its_way = |e: &Event| matches!(e, Event::Deliver(_));
            if events.iter().any(on_its_way) {
                events.retain(|e| !matches!(e, Event::Decide(_)));
            }
        }
        if events.is_empty() {
            break;
        }
        let event = events[(rng.next_u64() % events.len() as u64) as usize];
        told.push(event);
        world.happen(event);
        if world.clusters().len() > 1 {
            return Err(format!("seed {seed}: two clusters after {told:?}: {world:?}"));
        }
    }
    let founded = world.founded > 0;
    if !world.settles() && broken == Broken::Nothing {
        return Err(format!("seed {seed}: no cluster after {told:?}: {world:?}"));
    }
    match world.clusters().len() {
        0 | 1 => Ok(founded),
        _ => Err(format!("seed {seed}: two clusters in the end, after {told:?}: {world:?}")),
    }
}

/// Walks until one fails; how many founded before everything healed.
fn walks(seeds: u64, kind: Kind, broken: Broken) -> Result<usize, String> {
    let number = |name| std::env::var(name).ok().and_then(|s| s.parse::<u64>().ok());
    let more = number("RAFTLINE_FOUNDINGS").unwrap_or(1);
    let range = number("RAFTLINE_SEED").map_or(0..seeds * more, |seed| seed..seed + 1);
    let mut founded = 0;
    for seed in range {
        founded += usize::from(walk(seed, kind, broken)?);
    }
    Ok(founded)
}

#[test]
fn three_listed_nodes_found_one_cluster_whatever_happens() {
    let founded = walks(300, THREE, Broken::Nothing).unwrap_or_else(|e| panic!("{e}"));
    assert!(founded > 10, "{founded}");
}

#[test]
fn five_listed_nodes_found_one_cluster_whatever_happens() {
    let founded = walks(40, FIVE, Broken::Nothing).unwrap_or_else(|e| panic!("{e}"));
    assert!(founded > 10, "{founded}");
}

#[test]
fn three_of_five_nodes_found_one_cluster_whatever_happens() {
    let founded = walks(200, SEEDS, Broken::Nothing).unwrap_or_else(|e| panic!("{e}"));
    assert!(founded > 10, "{founded}");
}

#[test]
fn nodes_behind_a_common_name_found_one_cluster_whatever_happens() {
    let larger = Kind { nodes: 6, expect: Some((3, 0)), wipes: 2, steps: 700, ..COMMON };
    for (seeds, kind) in [(200, COMMON), (40, larger)] {
        let founded = walks(seeds, kind, Broken::Nothing).unwrap_or_else(|e| panic!("{e}"));
        assert!(founded > 10, "{founded}");
    }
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
fn every_order_of_two_nodes_founds_one_cluster_at_most() {
    let (states, seen) = explore(Broken::Nothing);
    assert!(seen.is_none(), "{seen:?}");
    assert!(states > 1000, "{states} states");
    let (_, seen) = explore(Broken::OneMissing);
    assert!(seen.is_some(), "two nodes found one cluster each, and it was not seen");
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
            let bounded = next.given <= 1003 && next.on_its_way() <= 2;
            if bounded && seen.insert(key(&next)) {
                open.push_back((next, path));
            }
        }
    }
    (seen.len(), None)
}
