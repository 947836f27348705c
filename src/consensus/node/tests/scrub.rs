//! What a node does between the report of a damaged file and its repair (R36).

use super::cluster::Cluster;
use crate::call::reply::reply;
use crate::consensus::node::event::{Event, Purpose, SnapshotEvent};
use crate::consensus::node::scrub_io::{FileId, Report};
use crate::consensus::node::snapshots::readable;
use crate::testing::stepped::Machine;

#[test]
fn r36_a_damaged_snapshot_is_withheld_without_waiting_for_a_tick() {
    let mut c = Cluster::new(1).led(3);
    c.write(2);
    let (reply, _waiter) = reply(None);
    c.event(1, Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Backup, reply }));
    let file = FileId::Snapshot(readable(c.core(1)).expect("a snapshot").position);
    let damaged = Report::Damaged { file, missing: false, what: "a flipped bit".to_owned() };
    // A failed snapshot makes the node offer an unreadable one again, but not a damaged one.
    let failed = Event::Snapshot(SnapshotEvent::Failed { reason: "no space".to_owned() });
    for event in [Event::Scrub(damaged), failed] {
        c.push(1, event);
        c.step(1, Machine::step);
        assert!(readable(c.core(1)).is_none());
    }
}
