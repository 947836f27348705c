//! Applied entries leave memory, and a leader reads them from its disk for a peer that lacks them.

use super::calls::join;
use super::cluster::Cluster;
use crate::consensus::node::event::{Event, SnapshotEvent};
use crate::consensus::node::snapshots::pins;
use crate::testing::stepped::disk::incarnation;
use crate::types::{Index, NodeId};

const WINDOW: u64 = 300;
/// Commands before the learner joins, and while it restores.
const WRITES: (usize, usize) = (30, 40);

fn write(c: &mut Cluster, command: &str, count: usize) {
    for _ in 0..count {
        c.append(command);
        c.stabilize();
        c.tick_all(1);
    }
}

fn in_memory(c: &mut Cluster, id: NodeId) -> u64 {
    let cache = c.core(id).cache();
    cache.bytes_between(cache.unloaded_through(), cache.last())
}

/// The Store of node 4 restores the snapshot at the returned index, and the log has grown
/// meanwhile.
fn restoring() -> (Cluster, Index) {
    let mut c = Cluster::compacting(4);
    (c.config.max_size_per_msg, c.window) = (100, Some(WINDOW));
    let mut c = c.led_with_syncs(3);
    c.tick_all(3);
    write(&mut c, &"a".repeat(1000), WRITES.0);
    c.change(1, join(4, true), "join");
    c.tick_all(2);
    c.add(4, 4, incarnation(4, 0), true);
    c.at(4).store_held = true;
    let (index, packet) = c.next_snapshot();
    c.event(1, Event::Snapshot(SnapshotEvent::Progress { to: 4, percent: 50 }));
    c.net.push_back(packet);
    write(&mut c, "b", WRITES.1);
    (c, index)
}

/// Runs the learner under load. Returns the index of the last snapshot that it has installed.
fn catch_up(c: &mut Cluster) -> Index {
    c.at(4).store_held = false;
    c.core(4).config.snapshot_entries = u64::MAX;
    write(c, "c", 30);
    c.tick_all(200);
    assert_eq!(c.at(4).store.state.len(), WRITES.0 + WRITES.1 + 30);
    assert!(c.core(1).incoming_voters().contains(&4) && pins::log_start(c.core(1)).is_none());
    assert_eq!(c.core(1).cache().reloaded(), []);
    c.core(4).store.floor
}

#[test]
fn r28_a_learner_catches_up_from_the_leaders_disk() {
    let (mut c, index) = restoring();
    assert!(c.node(1).log_bytes() > 5 * WINDOW);
    let kept = [1, 4].map(|id| in_memory(&mut c, id));
    assert!(kept.iter().all(|bytes| *bytes < 2 * WINDOW), "{kept:?}");
    assert!(c.node(4).apply_lag() < 2 * WINDOW);
    assert_eq!(catch_up(&mut c), index, "one snapshot is enough");
}

#[test]
fn r28_entries_that_come_back_wrong_are_replaced_by_a_snapshot() {
    let (mut c, index) = restoring();
    c.at(1).disk.durable.entries.iter_mut().for_each(|entry| entry.data.truncate(9));
    assert!(catch_up(&mut c) > index);
}

#[test]
fn r28_a_read_that_fails_is_repeated_for_a_while() {
    for (failures, needs_another) in [(20, false), (usize::MAX, true)] {
        let (mut c, index) = restoring();
        c.at(1).failing_reads = failures;
        assert_eq!(catch_up(&mut c) > index, needs_another);
    }
}

#[test]
fn r28_a_learner_catches_up_under_the_next_leader() {
    let (mut c, _) = restoring();
    c.core(1).raw.transfer_leader(2);
    c.tick_all(3);
    assert_eq!(c.leader(), Some(2));
    catch_up(&mut c);
}

/// Three nodes with their states in memory. Node 3 has missed many windows of entries.
fn lagging(window: Option<u64>) -> Cluster {
    let mut c = Cluster::new(1);
    c.window = window;
    let mut c = c.led(3);
    c.crash(3);
    write(&mut c, "a", WRITES.1);
    c
}

/// Starts node 3. Returns whether it needed a snapshot to catch up.
fn returns_by_snapshot(c: &mut Cluster) -> bool {
    c.restart(3);
    c.tick_all(200);
    assert_eq!(c.at(3).store.state.len(), WRITES.1);
    c.core(3).store.floor > 1
}

#[test]
fn r28_only_a_leader_with_a_lagging_peer_keeps_the_whole_window() {
    let mut c = lagging(Some(WINDOW));
    c.tick_all(3);
    assert!((WINDOW / 2..=WINDOW).contains(&in_memory(&mut c, 1)));
    assert!(in_memory(&mut c, 2) <= WINDOW / 4);
    assert!(!returns_by_snapshot(&mut c));
    assert!((1..=3).all(|id| in_memory(&mut c, id) <= WINDOW / 4));
}

#[test]
fn r28_a_state_in_memory_is_sent_if_the_log_is_damaged_or_gone() {
    let mut damaged = lagging(Some(WINDOW));
    damaged.at(1).disk.durable.entries.iter_mut().for_each(|entry| entry.data.clear());
    assert!(returns_by_snapshot(&mut damaged));
    let mut gone = lagging(Some(WINDOW));
    gone.at(1).failing_reads = usize::MAX;
    assert!(returns_by_snapshot(&mut gone));
}

#[test]
fn r28_a_log_that_cannot_read_back_stays_in_memory() {
    let mut c = lagging(None);
    c.at(1).failing_reads = usize::MAX;
    assert!(!returns_by_snapshot(&mut c));
}

#[test]
fn r28_a_burst_is_evicted_before_the_next_tick() {
    let mut c = lagging(Some(WINDOW));
    for _ in 0..40 {
        c.append(&"a".repeat(100_000));
        c.stabilize();
    }
    assert!((1..=2).all(|id| in_memory(&mut c, id) < 2 << 20));
}
