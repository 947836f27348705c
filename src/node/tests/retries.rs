//! Things that a node must not repeat: taking a snapshot that already exists, and sending one that
//! does not get through.

use raft_rs::Storage as _;

use super::cluster::{Cluster, Load};
use crate::node::Node;
use crate::node::effect::Job;
use crate::node::event::Event;

/// Three nodes, led by node 1. It takes a snapshot every four entries and keeps no entries below
/// it.
fn led() -> Cluster {
    let mut c = Cluster::new(1);
    (c.config.snapshot_entries, c.config.snapshot_trailing_entries) = (4, 0);
    c.found(3, false);
    let _ = c.node(1).core.raw.campaign();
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

/// The engine asks for a snapshot while the last one is being written. That one is enough.
#[test]
fn a_snapshot_of_the_same_entry_is_not_taken_twice() {
    let mut c = led();
    let fresh = |node: &Node| node.snapshots.newest() == node.core.store.emitted;
    while !fresh(c.node(1)) {
        write(&mut c, 1);
    }
    let beyond = c.node(1).core.store.emitted + 1;
    assert!(c.node(1).core.raw.store().snapshot(beyond, 3).is_err());
    c.at(1).store_held = true;
    c.tick_all(3);
    let asked = |effect: &Job| matches!(effect, Job::Capture { .. });
    assert!(!c.at(1).fifo.iter().any(asked), "the Store has given it");
}

/// If a peer refuses snapshots, because it is busy or has no disk space, the retries come at
/// growing intervals. Each try writes a line to two logs.
#[test]
fn a_snapshot_that_does_not_get_through_is_sent_more_and_more_rarely() {
    let mut c = led();
    c.cut.extend([(1, 3), (3, 1), (2, 3), (3, 2)]);
    write(&mut c, 9);
    c.cut.clear();
    let mut sent = 0;
    for _ in 0..100 {
        for id in 1..=3 {
            c.event(id, Event::Tick);
        }
        while let Some(packet) = c.net.pop_front() {
            let (from, to) = (packet.from, packet.to);
            if matches!(packet.load, Load::Snapshot(..)) {
                sent += 1;
                c.lose(packet);
            } else {
                c.deliver(packet);
            }
            c.drive(to);
            c.drive(from);
        }
    }
    assert!((4..=8).contains(&sent), "{sent} in ten election timeouts");
    c.tick_all(60);
    let emitted = [1, 3].map(|id| c.node(id).core.store.emitted);
    assert_eq!(emitted[0], emitted[1], "it is sent again");
}

/// A node that starts waits a moment for the snapshot that its leader may send, before its Store
/// restores the local one.
#[test]
fn a_snapshot_is_expected_until_the_logs_are_known_to_meet() {
    let mut c = led();
    write(&mut c, 9);
    assert!(!c.node(1).may_get_snapshot(), "it leads");
    c.crash(3);
    c.start(3).expect("it starts");
    assert!(c.node(3).may_get_snapshot(), "nobody was heard yet");
    write(&mut c, 1);
    c.tick_all(3);
    assert!(!c.node(3).may_get_snapshot(), "an append went on from its log");
    c.crash(3);
    c.start(3).expect("it starts");
    for _ in 0..21 {
        c.event(3, Event::Tick);
    }
    assert!(!c.node(3).may_get_snapshot(), "nobody leads");
}
