//! When nodes take snapshots, and which one a leader sends.

use std::collections::BTreeSet;

use super::cluster::Cluster;
use crate::config::Config;
use crate::types::{Index, NodeId};

/// So many nodes, led by node 1. They keep no entries below a snapshot.
fn led(nodes: u64, adjust: impl FnOnce(&mut Config)) -> Cluster {
    let mut c = Cluster::new(1);
    c.config.snapshot_trailing_entries = 0;
    adjust(&mut c.config);
    c.found(nodes, false);
    let _ = c.node(1).raw.campaign();
    c.drive(1);
    c.stabilize();
    c
}

fn write(c: &mut Cluster, count: usize) {
    for _ in 0..count {
        c.propose(1, "a");
        c.drive(1);
        c.stabilize();
    }
}

fn newest(c: &mut Cluster, id: NodeId) -> Index {
    c.node(id).snapshots.newest()
}

/// The indices at which each of three nodes takes snapshots during 100 writes.
fn periodic(adjust: impl FnOnce(&mut Config)) -> [Vec<Index>; 3] {
    let mut c = led(3, adjust);
    let mut taken = [const { BTreeSet::new() }; 3];
    for _ in 0..100 {
        write(&mut c, 1);
        for (id, taken) in (1..).zip(&mut taken) {
            taken.insert(newest(&mut c, id));
        }
    }
    taken.map(|taken| taken.into_iter().filter(|index| *index > 0).collect())
}

#[test]
fn members_take_snapshots_after_different_numbers_of_entries() {
    let taken = periodic(|config| config.snapshot_entries = 30);
    assert_eq!(taken, [[31, 61, 91], [29, 57, 85], [27, 53, 79]]);
}

#[test]
fn members_take_snapshots_after_different_numbers_of_bytes() {
    let taken = periodic(|config| config.snapshot_bytes = 1500).concat();
    assert!(taken.len() >= 6, "{taken:?}");
    assert_eq!(BTreeSet::from_iter(&taken).len(), taken.len(), "{taken:?}");
}
