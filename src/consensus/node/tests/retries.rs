//! Things that a node must not repeat: taking a snapshot that already exists, and sending one that
//! does not get through.

use raft_rs::Storage as _;

use super::cluster::{Cluster, Load};
use crate::consensus::node::Node;
use crate::consensus::node::effect::Job;
use crate::consensus::node::event::{Event, SnapshotEvent};

/// The engine asks for a snapshot while the last one is being written. That one is enough.
#[test]
fn a_snapshot_of_the_same_entry_is_not_taken_twice() {
    let mut c = Cluster::compacting(4).led(3);
    let fresh = |node: &Node| node.snapshots.newest() == node.core.store.emitted;
    while !fresh(c.node(1)) {
        c.write(1);
    }
    let beyond = c.core(1).store.emitted + 1;
    assert!(c.core(1).raw.store().snapshot(beyond, 3).is_err());
    c.at(1).store_held = true;
    c.tick_all(3);
    let asked = |effect: &Job| matches!(effect, Job::Capture { .. });
    assert!(!c.at(1).jobs.iter().any(asked), "the Store is asked for it again");
}

/// If a peer refuses snapshots, because it is busy or has no disk space, the retries come at
/// growing intervals. Each attempt writes a line to two logs.
#[test]
fn a_snapshot_that_does_not_get_through_is_sent_more_and_more_rarely() {
    let mut c = Cluster::compacting(4).led(3);
    c.isolate(3);
    c.write(9);
    c.cut.clear();
    let mut sent = 0;
    for _ in 0..100 {
        (1..=3).for_each(|id| c.tick(id));
        for packet in c.stabilize_except(|packet| matches!(packet.load, Load::Snapshot(..))) {
            sent += 1;
            c.transmit(packet, Cluster::lose);
        }
    }
    assert!((4..=8).contains(&sent), "{sent} in ten election timeouts");
    c.tick_all(60);
    let emitted = [1, 3].map(|id| c.core(id).store.emitted);
    assert_eq!(emitted[0], emitted[1], "it is sent again");
}

/// A node that starts waits a moment for the snapshot that its leader may send, before its Store
/// restores the local one.
#[test]
fn a_snapshot_is_expected_until_the_logs_are_known_to_meet() {
    let mut c = Cluster::compacting(4).led(3);
    c.write(9);
    assert!(!c.node(1).may_get_snapshot(), "it leads");
    c.restart(3);
    assert!(c.node(3).may_get_snapshot(), "no leader has been heard yet");
    c.write(1);
    c.tick_all(3);
    assert!(!c.node(3).may_get_snapshot(), "an append has continued its log");
    c.restart(3);
    (0..21).for_each(|_| c.tick(3));
    assert!(!c.node(3).may_get_snapshot(), "nobody leads");
}

#[test]
fn a_heartbeat_ends_the_wait_for_a_snapshot_unless_the_log_is_behind() {
    for missed in [0, 9] {
        let mut c = Cluster::compacting(4).led(3);
        c.write(9);
        c.tick_all(30);
        c.isolate(3);
        c.write(missed);
        c.tick_all(30);
        c.restart(3);
        c.cut.clear();
        while c.core(3).raw.raft.leader_id == 0 {
            c.tick(1);
            c.stabilize_except(|packet| matches!(packet.load, Load::Snapshot(..)));
        }
        assert_eq!(c.node(3).may_get_snapshot(), missed > 0, "{missed}");
    }
}

#[test]
fn a_snapshot_that_has_waited_for_a_permit_is_taken_although_none_is_due_any_more() {
    let mut c = Cluster::new(1).led(3);
    c.write(2);
    c.event(1, Event::Snapshot(SnapshotEvent::CapturePermit));
    let newest = c.core(1).cache().snapshot_meta().map(|meta| meta.position.index);
    assert_eq!(newest, Some(c.core(1).store.emitted));
}
