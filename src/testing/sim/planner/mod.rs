//! Runs the real planner and the real catalogue on a model of a cluster, in which a move ends as soon
//! as its nodes are heard. That reaches sizes that whole nodes cannot.
//!
//! | | what must hold |
//! | --- | --- |
//! | P1 | a cluster comes to rest, and then no move is left that could not end |
//! | P2 | at rest, groups have their replicas, on no lost or drained node, and spread over the zones |
//! | P3 | at rest, replicas and preferred leaders are within 5 % of even, as far as the zones allow |
//! | P4 | between two events, no group returns to a node that it was moved off |
//! | P5 | nothing is repaired in an outage, or balanced while a node is silent; no pinned group is balanced |
//! | P6 | the moves are bounded, and the plan of a deposed planner changes nothing |
//! | P7 | a new node causes at most 1.2 times the moves that balance needs |

mod large;
mod model;

use std::collections::BTreeMap;
use std::ops::Range;

use crate::base::rng::Rng;
use crate::consensus::multi_raft::catalogue::records::{Command, Count, Duty, Order, Pin, SetDuty};
use crate::consensus::multi_raft::node_of;
use crate::consensus::multi_raft::planner::Condition;
use crate::testing::contain::contained;
use crate::testing::crash_states::{Outcome, Report, run_cases};
use crate::types::RaftId;
pub use large::large;
use model::Model;

const KINDS: [&str; 3] = ["a", "b", "c"];

/// Runs these seeds on `jobs` threads, until one fails.
pub fn check(seeds: Range<u64>, jobs: usize) -> Report {
    run_cases(jobs, seeds, u64::MAX, |seed| {
        let mut run = Run::new(seed);
        let failure = contained(|| run.play()).err().map(|panicked| panicked.text);
        let failure = failure.map(|text| format!("{text}\nafter {}", run.events.join(", ")));
        Outcome { counts: run.model.counts, failure, ..Outcome::default() }
    })
}

struct Run {
    rng: Rng,
    model: Model,
    kinds: &'static [&'static str],
    events: Vec<String>,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let model = Model::new(rng.pick(&[1, 1, 2, 3, 3]), rng.pick(&[8, 64]));
        Self { kinds: &KINDS[..rng.pick(&[1, 1, 3])], rng, model, events: Vec::new() }
    }

    fn play(&mut self) {
        (0..self.rng.pick(&[1, 3, 3, 6, 9])).for_each(|_| self.model.add_node());
        self.create();
        self.rest();
        if self.model.zones == 1 && self.model.members.len() >= 3 {
            let before = self.model.counts.of("moves");
            self.model.add_node();
            self.rest();
            let least: u64 = self.kinds.iter().map(|kind| self.share_of(kind)).sum();
            let moves = self.model.counts.of("moves") - before;
            assert!(5 * moves <= 6 * least + 5, "P7: {moves} moves where {least} are enough");
        }
        for _ in 0..12 {
            self.event();
            for _ in 0..self.rng.below(4) {
                let rng = &mut self.rng;
                self.model.round(|| rng.one_in(2));
            }
            if self.rng.one_in(3) {
                self.rest();
            }
        }
    }

    /// The replicas of this kind for each node. It rounds up, because a node that gives one away to
    /// balance the kind may need one of another kind to balance the sum.
    fn share_of(&self, kind: &str) -> u64 {
        let of_kind = self.model.catalogue.entries().filter(|entry| entry.kind == kind);
        let replicas: usize = of_kind.map(|entry| entry.replicas.len()).sum();
        replicas.div_ceil(self.model.members.len()) as u64
    }

    fn create(&mut self) {
        for _ in 0..self.rng.pick(&[1, 10, 100, 300]) {
            self.model.create(self.rng.pick(self.kinds));
        }
    }

    fn event(&mut self) {
        let nodes: Vec<RaftId> = self.model.members.keys().copied().collect();
        let (node, choice, model) = (self.rng.pick(&nodes), self.rng.below(13), &mut self.model);
        self.events.push(format!("event {choice} on {node}"));
        model.left.clear();
        let duty = |duty: Duty| Command::Duty(SetDuty { node, duty: duty.into() });
        match choice {
            0 | 1 => model.add_node(),
            2 => _ = model.apply(duty(Duty::Draining)),
            3 => _ = model.apply(duty(Duty::Active)),
            4 | 5 => _ = model.situation.nodes.insert(node, Condition::Lost),
            6 => _ = model.situation.nodes.insert(node, Condition::Silent),
            7 => model.situation.nodes.values_mut().for_each(|node| *node = Condition::Steady),
            8 => model.wipe(node),
            9 => {
                let (kind, count) =
                    (self.rng.pick(self.kinds).into(), self.rng.pick(&[1, 2, 3, 5]));
                _ = model.apply(Command::Replicas(Count { kind, count }));
            }
            10 => self.create(),
            11 => model.poisoned.extend((1..=model.catalogue.last_group()).step_by(2).take(20)),
            _ => {
                let group = 1 + self.rng.below(model.catalogue.last_group());
                let from = model.catalogue.group(group).map_or(0, |entry| entry.leader);
                let order = Order { group, from, to: node };
                _ = model.apply(Command::Pin(Pin { order, leader: 0 }));
            }
        }
    }

    /// Lets silent nodes come back or be lost, waits for the rest, and checks P1 to P3.
    fn rest(&mut self) {
        self.events.push("rest".to_owned());
        let silent = self.model.situation.nodes.values_mut().filter(|n| **n == Condition::Silent);
        silent.for_each(|node| *node = self.rng.pick(&[Condition::Steady, Condition::Lost]));
        self.model.left.clear();
        self.model.settle();
        self.model.counts.add("rests", 1);
        let Model { catalogue, situation, .. } = &self.model;
        let up: Vec<RaftId> = catalogue.active().filter(|node| situation.hears(*node)).collect();
        let is_stuck = |id: &RaftId| !up.contains(&node_of(*id));
        let is_whole = catalogue.entries().all(|e| !e.replicas.iter().any(is_stuck));
        if self.model.is_outage() || up.is_empty() {
            return;
        }
        let mut zones: BTreeMap<RaftId, Vec<RaftId>> = BTreeMap::new();
        up.iter().for_each(|node| zones.entry(self.model.zone_of(*node)).or_default().push(*node));
        for entry in catalogue.entries().filter(|entry| self.model.has_quorum(entry)) {
            let (wanted, count) = (entry.wanted as usize, entry.replicas.len());
            let stuck = entry.replicas.iter().filter(|id| is_stuck(id)).count();
            let is_placed = count - stuck == wanted.min(up.len()) && count <= wanted;
            // A pair with one lost replica has no quorum for a change.
            assert!(is_placed || stuck > 0 && count > wanted, "P2: {entry:?} on {up:?}");
            let held = |nodes: &Vec<RaftId>| {
                nodes.iter().filter(|n| entry.replica_on(**n).is_some()).count()
            };
            let most = zones.values().map(held).max().unwrap_or(0);
            let is_spread =
                zones.values().all(|nodes| held(nodes) + 1 >= most || held(nodes) == nodes.len());
            assert!(is_spread || entry.is_pinned || stuck > 0, "P2: {entry:?} in {zones:?}");
        }
        if is_whole
            && self.model.poisoned.is_empty()
            && catalogue.entries().all(|entry| !entry.is_pinned && entry.moving.is_none())
        {
            self.check_balance(&zones.into_values().collect::<Vec<_>>());
        }
    }

    fn check_balance(&self, zones: &[Vec<RaftId>]) {
        let is_regular = zones.iter().all(|zone| zone.len() == zones[0].len());
        let all = zones.concat();
        for kind in self.kinds.iter().map(|kind| Some(*kind)).chain([None]) {
            let load = |node: &RaftId| self.model.catalogue.loads().of(kind, *node);
            for nodes in zones.iter().chain(is_regular.then_some(&all)) {
                let replicas: Vec<u64> = nodes.iter().map(|node| load(node).replicas).collect();
                assert!(is_even(&replicas), "P3: replicas {replicas:?} of {kind:?} on {nodes:?}");
            }
            let leaders: Vec<u64> = all.iter().map(|node| load(node).leaders).collect();
            assert!(!is_regular || is_even(&leaders), "P3: leaders {leaders:?} of {kind:?}");
        }
    }
}

/// Whether each count is within 5 % of the mean. Small counts may be off by two.
fn is_even(counts: &[u64]) -> bool {
    let mean = counts.iter().sum::<u64>() as f64 / counts.len() as f64;
    counts.iter().all(|count| (*count as f64 - mean).abs() <= (mean / 20.0).max(2.0))
}

#[test]
fn the_planner_keeps_its_promises_on_small_clusters() {
    let report = check(0..10, 1);
    assert!(report.failure.is_none(), "{:?}", report.failure);
    assert!(report.counts.of("moves") > 0 && report.counts.of("refused plans") > 0);
}

/// Two nodes have too many replicas of one kind, and three others too many in all. So it takes five
/// moves to give the new node three replicas.
#[test]
fn a_kind_and_the_sum_may_need_moves_off_different_nodes() {
    Run::new(2_450_435_470_198).play();
}

#[test]
fn replicas_become_even_after_their_number_was_lowered_during_a_silence() {
    let mut run = Run { model: Model::new(1, 64), ..Run::new(0) };
    (0..3).for_each(|_| run.model.add_node());
    (0..30).for_each(|_| run.model.create(KINDS[0]));
    run.model.situation.nodes.insert(3, Condition::Silent);
    run.model.apply(Command::Replicas(Count { kind: KINDS[0].into(), count: 2 }));
    run.model.settle();
    assert_eq!(run.model.catalogue.loads().of(None, 3).replicas, 0);
    run.model.situation.nodes.insert(3, Condition::Steady);
    run.rest();
}
