//! The model at the size that the manual states as the limit: 50 nodes in three zones.

use std::time::Instant;

use prost::Message as _;

use super::Model;
use crate::consensus::multi_raft::planner::{Condition, MAX_MOVES};
use crate::types::RaftId;

const NODES: usize = 50;

/// Creates this many groups, loses a node and a zone, and adds a node. Calls `print` with a line for
/// each event.
///
/// # Panics
/// If the planner breaks one of its promises.
pub fn large(groups: u64, mut print: impl FnMut(String)) {
    let (mut model, began) = (Model::new(3, MAX_MOVES), Instant::now());
    (0..NODES).for_each(|_| model.add_node());
    (0..groups).for_each(|_| model.create("tenant"));
    let each = began.elapsed().as_micros() / u128::from(groups.max(1));
    let size = model.catalogue.to_state().encoded_len() as f64 / 1e6;
    print(format!(
        "{groups} groups on {NODES} nodes: {each} µs to place one; a catalogue of {size:.1} MB"
    ));
    let in_zone = |zone| (1..=NODES as RaftId).filter(|node| node % 3 == zone).collect::<Vec<_>>();
    let events = [
        ("at rest", Vec::new(), Condition::Steady),
        ("a node is lost", vec![1], Condition::Lost),
        ("it is back", vec![1], Condition::Steady),
        ("a zone of 17 nodes is lost", in_zone(1), Condition::Lost),
        ("it is back", in_zone(1), Condition::Steady),
        ("a zone of 16 nodes is lost", in_zone(0), Condition::Lost),
        ("it is back", in_zone(0), Condition::Steady),
    ];
    for (event, nodes, condition) in events {
        model.situation.nodes.extend(nodes.into_iter().map(|node| (node, condition)));
        print(settle(&mut model, event));
    }
    model.add_node();
    print(settle(&mut model, "a node is added"));
}

fn settle(model: &mut Model, event: &str) -> String {
    (model.counts, model.left, model.slowest_plan) = Default::default();
    model.settle();
    let up = || model.catalogue.active().filter(|node| model.situation.hears(*node));
    let loads: Vec<_> = up().map(|node| model.catalogue.loads().of(None, node)).collect();
    let range = |counts: Vec<u64>| {
        format!("{} to {}", counts.iter().min().unwrap_or(&0), counts.iter().max().unwrap_or(&0))
    };
    let [moves, leaders, plans] = ["moves", "changed leaders", "plans"].map(|n| model.counts.of(n));
    format!(
        "{event}: {moves} moves and {leaders} changed leaders in {plans} plans, the slowest {} ms; \
         a node has {} replicas and {} leaders",
        model.slowest_plan.as_millis(),
        range(loads.iter().map(|load| load.replicas).collect()),
        range(loads.iter().map(|load| load.leaders).collect()),
    )
}
