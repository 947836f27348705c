//! A single group in a database, with a member that falls behind while the disks fill.
#![expect(clippy::unwrap_used, reason = "tests")]

use super::cluster::Cluster;
use crate::consensus::node::disk_space::StoreWait;
use crate::consensus::node::event::{DiskEvent, Event, Freshness, SnapshotEvent, StoreEvent};
use crate::storage::log::FreeSpace;
use crate::types::NodeId;

const RESERVE: u64 = 100_000;
/// A follower still takes commands, and a leader does not.
const LOW: u64 = RESERVE - 1;

/// The fallback window holds three commands of [`write`].
fn databases(mut c: Cluster) -> Cluster {
    c.config.disk_reserve = 7000;
    c.config.snapshot_entries = 2;
    let mut c = c.led_with_syncs(3);
    c.tick_all(4);
    c
}

fn set_free(c: &mut Cluster, ids: &[NodeId], free: u64) {
    for id in ids {
        c.event(*id, Event::Disk(DiskEvent::FreeSpace(FreeSpace { free, reserve: RESERVE })));
    }
}

fn write(c: &mut Cluster, count: usize) {
    for _ in 0..count {
        c.append(&"a".repeat(1000));
        c.stabilize();
    }
}

#[track_caller]
fn assert_read_at_3_fails(c: &mut Cluster, cause: &str) {
    c.answers();
    c.read(3, Freshness::Linearizable, "read");
    c.tick_all(3);
    let error = c.answers().pop().expect("the read waits").1.unwrap_err().to_string();
    assert!(error.contains(cause), "{error}");
}

#[test]
fn r19_nearly_full_disks_keep_what_a_member_lacks_and_then_free_it() {
    let mut c = databases(Cluster::new(1));
    set_free(&mut c, &[3], 0);
    set_free(&mut c, &[2], LOW);
    write(&mut c, 10);
    set_free(&mut c, &[1], LOW);
    c.tick_all(30);
    let end = c.core(3).last_index();
    assert!([1, 2].into_iter().all(|id| c.core(id).compacted() <= end));
    assert_read_at_3_fails(&mut c, "the disk of node 3 is full");
    set_free(&mut c, &[3], LOW);
    c.tick_all(30);
    assert_eq!(c.at(3).store.state.len(), 10);
    assert!((1..=3).all(|id| c.node(id).log_bytes() < 1000));
}

#[test]
fn r19_a_member_that_stays_full_does_not_take_the_space_for_deletes() {
    let mut c = databases(Cluster::new(1));
    set_free(&mut c, &[3], 0);
    write(&mut c, 10);
    for id in [2, 1] {
        set_free(&mut c, &[id], RESERVE / 8 * 5);
        c.tick_all(30);
        assert!(c.node(id).log_bytes() > 10_000);
        c.tick_all(80);
        assert!(c.node(id).log_bytes() < 1000);
    }
}

#[test]
fn r19_a_member_that_stays_down_keeps_half_of_the_reserve() {
    for (missed, is_kept) in [(2, true), (10, false)] {
        let mut c = databases(Cluster::new(1));
        let end = c.core(3).last_index();
        c.crash(3);
        write(&mut c, missed);
        set_free(&mut c, &[1, 2], LOW);
        c.tick_all(620);
        assert_eq!([1, 2].map(|id| c.core(id).compacted() <= end), [is_kept; 2]);
    }
}

#[test]
fn r19_reads_name_the_end_at_which_a_snapshot_does_not_fit() {
    let mut c = databases(Cluster::compacting(2));
    let end = c.core(3).last_index();
    c.crash(3);
    c.at(1).store.captures_fail = true;
    write(&mut c, 10);
    assert!(c.core(1).compacted() > end);
    c.start(3).unwrap();
    c.tick_all(10);
    assert_read_at_3_fails(&mut c, "the leader cannot write to its disk; ask another node");
    c.event(3, Event::Snapshot(SnapshotEvent::LacksSpace));
    assert_read_at_3_fails(&mut c, "the disk of node 3 is full");
    c.at(1).store.captures_fail = false;
    c.tick_all(70);
    c.read(3, Freshness::Linearizable, "read");
    c.tick_all(3);
    c.answers().pop().unwrap().1.unwrap();
}

#[test]
fn r58_reads_name_the_disk_of_a_store_whose_backlog_stops_appends() {
    let mut c = databases(Cluster::new(1));
    c.core(3).config.max_apply_lag = 1500;
    c.at(3).store_held = true;
    write(&mut c, 6);
    c.event(
        3,
        Event::Store(StoreEvent::Waits(StoreWait { has_reported: false, is_overdue: true })),
    );
    assert_read_at_3_fails(&mut c, "the disk of node 3 is full");
}
