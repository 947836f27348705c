//! When nodes take snapshots, and which one a leader sends.

use std::collections::BTreeSet;

use super::calls::join;
use super::cluster::Cluster;
use crate::call::reply::reply;
use crate::config::Config;
use crate::consensus::node::disk_space::Resources;
use crate::consensus::node::effect::Job;
use crate::consensus::node::event::{Change, DiskEvent, Event, Purpose, SnapshotEvent};
use crate::consensus::node::snapshots::{RESUME_WITHIN, pins};
use crate::storage::log::FreeSpace;
use crate::testing::stepped::disk::{addr, incarnation};
use crate::types::{Index, NodeId, SnapshotMeta};

/// A cluster of this size, led by node 1. The nodes keep no entries below a snapshot.
fn led(nodes: u64, adjust: impl FnOnce(&mut Config)) -> Cluster {
    let mut c = Cluster::new(1);
    c.config.snapshot_trailing_entries = 0;
    adjust(&mut c.config);
    c.led(nodes)
}

fn newest(c: &mut Cluster, id: NodeId) -> Index {
    c.node(id).snapshots.newest()
}

/// The indices at which each of three nodes takes snapshots during 100 writes.
fn periodic(adjust: impl FnOnce(&mut Config)) -> [Vec<Index>; 3] {
    let mut c = led(3, adjust);
    let mut taken = [const { BTreeSet::new() }; 3];
    for _ in 0..100 {
        c.write(1);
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
    let taken = periodic(|config| config.snapshot_bytes = 1500);
    assert!(taken.iter().all(|taken| taken.len() >= 2), "{taken:?}");
    for number in 0..2 {
        assert_eq!(BTreeSet::from_iter(taken.iter().map(|t| t[number])).len(), 3, "{taken:?}");
    }
}

#[test]
fn the_records_between_the_entries_count_towards_the_limits_of_the_log() {
    let mut c = led(1, |config| {
        config.snapshot_bytes = 400_000;
        config.snapshot_trailing_entries = 10_000;
        config.snapshot_trailing_bytes = 100_000;
        // The sessions are saved, and the log can begin, at every 16th entry.
        config.snapshot_entries = 1024;
    });
    let record = c.core(1).record(&[1]).expect("a membership").len() as u64;
    for _ in 0..1000 {
        c.write(1);
        (0..1000 / record + 1).for_each(|_| c.core(1).persist_record());
        c.drive(1);
        // Each entry comes with more than 1,000 bytes of records, and has less than 50 itself.
        assert!(c.core(1).last_index() - c.core(1).compacted() < 550);
    }
}

fn snapshot_now(c: &mut Cluster) -> Index {
    let (reply, _waiter) = reply(None);
    c.event(1, Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Backup, reply }));
    newest(c, 1)
}

/// Node 3 is cut off after it has received half of a snapshot of 2000 bytes. Returns the
/// index of the snapshot.
fn broken_off() -> (Cluster, Index) {
    let mut c = led(3, |c| (c.snapshot_entries, c.snapshot_trailing_entries) = (6, 1));
    c.isolate(3);
    c.write(6);
    let meta = c.core(1).cache().snapshot_meta().cloned().expect("a snapshot");
    c.core(1).raw.mut_store().set_snapshot(SnapshotMeta { size: 2000, ..meta });
    let (index, packet) = c.next_snapshot();
    c.event(1, Event::Snapshot(SnapshotEvent::Progress { to: 3, percent: 50 }));
    c.isolate(3);
    c.lose(packet);
    (c, index)
}

#[test]
fn r24_a_peer_is_sent_the_snapshot_that_it_has_begun_although_there_is_a_newer_one() {
    let (mut c, begun) = broken_off();
    c.write(3);
    assert!(snapshot_now(&mut c) > begun);
    let (index, packet) = c.next_snapshot();
    assert_eq!(index, begun);
    c.deliver(packet);
    c.tick_all(4);
    assert_eq!((c.at(3).store.state.len(), newest(&mut c, 3)), (9, begun), "the log did the rest");
    assert!(!files(&mut c).contains(&begun), "the leader keeps it no longer");
}

#[test]
fn a_leader_stays_for_a_transfer_unless_that_ends_at_its_first_chunk() {
    let (mut c, begun) = broken_off();
    assert!(pins::must_keep_leading(c.core(1)));
    pins::pin(c.core(1), 3, begun, 0);
    assert!(!pins::must_keep_leading(c.core(1)));
}

#[test]
fn r24_a_periodic_snapshot_waits_until_the_peer_has_caught_up() {
    let (mut c, begun) = broken_off();
    c.write(10);
    let (_, packet) = c.next_snapshot();
    c.deliver(packet);
    c.drive(3);
    // The leader learns that the snapshot has arrived, but its appends are lost.
    c.cut.insert((1, 3));
    c.tick_all(2);
    assert_eq!(newest(&mut c, 1), begun);
    c.cut.clear();
    c.tick_all(6);
    assert!(c.core(1).cache().compacted().index > begun);
    assert!(!files(&mut c).contains(&begun));
}

#[test]
fn r24_a_leader_keeps_a_snapshot_for_a_peer_only_within_bounds() {
    let ends: [fn(&mut Cluster); 6] = [
        |c| {
            c.core(1).config.max_apply_lag = 500;
            c.write(16);
        },
        |c| c.write(70),
        |c| c.tick_all(c.config.ticks(RESUME_WITHIN) as usize),
        |c| c.event(1, Event::Disk(DiskEvent::FreeSpace(FreeSpace { free: 2900, reserve: 1000 }))),
        |c| c.change(1, Change::Remove { node_id: 3 }, "remove"),
        |c| c.transfer(1, Some(2), "transfer"),
    ];
    for (n, end) in ends.into_iter().enumerate() {
        let (mut c, begun) = broken_off();
        c.tick_all(30);
        assert_eq!(pins::files(c.core(1)).min(), Some(begun));
        end(&mut c);
        c.tick_all(3);
        assert_eq!(pins::files(c.core(1)).min(), None, "case {n}");
    }
}

#[test]
fn r24_an_older_snapshot_that_is_unreadable_gives_way_to_the_newest() {
    let (mut c, _) = broken_off();
    c.rot(1);
    c.write(3);
    let newer = snapshot_now(&mut c);
    let taken = c.node(1).snapshots.generation();
    assert_eq!(c.next_snapshot().0, newer);
    assert_eq!(c.node(1).snapshots.generation(), taken);
}

#[test]
fn several_receivers_cost_one_capture() {
    let mut c = led(3, |_| {});
    for node_id in 4..=6 {
        c.change(1, Change::AddLearner { node_id, addr: addr(node_id) }, "add");
        c.write(1);
    }
    // The log grows between the starts of the three.
    for node_id in 4..=6 {
        c.change(1, join(node_id, false), "join");
        c.write(1);
        c.add(node_id, node_id, incarnation(node_id, 0), false);
        c.tick_all(12);
        c.write(2);
    }
    c.tick_all(4);
    assert_eq!(c.node(1).snapshots.generation(), 1);
    assert_eq!([4, 5, 6].map(|id| newest(&mut c, id)), [newest(&mut c, 1); 3]);
    assert_eq!([4, 5, 6].map(|id| c.at(id).store.state.len()), [12; 3]);
}

/// Three nodes whose Stores sync. Node 3 needs a snapshot.
fn synced_with_one_behind() -> Cluster {
    let mut c = Cluster::compacting(4).led_with_syncs(3);
    c.tick_leader(3);
    c.isolate(3);
    c.write(10);
    assert!(c.core(1).cache().compacted().index > 8 && c.at(1).disk.files.is_empty());
    c.cut.clear();
    c
}

/// The engine asks for a snapshot with each append, even while the record of the last one is being
/// written.
#[test]
fn a_leader_under_load_takes_one_snapshot_for_a_peer() {
    let mut c = synced_with_one_behind();
    c.at(1).store_held = true;
    c.tick_leader(2);
    c.write(10);
    c.at(1).disk_held = true;
    c.run_store(1, usize::MAX);
    c.write(1);
    c.at(1).sync(usize::MAX);
    c.drive(1);
    assert!(c.core(1).cache().snapshot_meta().is_some());
    assert_eq!(captures(&mut c), 0);
}

#[test]
fn no_periodic_snapshot_begins_just_before_the_transfer_of_the_last_one() {
    let mut c = led(3, |c| c.snapshot_entries = 8);
    c.change(1, Change::AddLearner { node_id: 4, addr: addr(4) }, "add");
    c.write(1);
    c.change(1, join(4, false), "join");
    c.write(1);
    c.add(4, 4, incarnation(4, 0), false);
    c.at(1).store_held = true;
    c.tick_leader(2);
    c.write(10);
    assert_eq!(captures(&mut c), 1);
    c.run_store(1, usize::MAX);
    c.drive(1);
    assert_eq!(captures(&mut c), 0);
    // The transfer never starts.
    c.cut.extend([(1, 4), (4, 1)]);
    c.tick_leader(10);
    assert_eq!(captures(&mut c), 1);
}

/// How many snapshots the Store of node 1 has yet to take.
fn captures(c: &mut Cluster) -> usize {
    c.at(1).jobs.iter().filter(|effect| matches!(effect, Job::Capture { .. })).count()
}

#[test]
fn r26_a_copy_stays_while_it_is_sent_and_then_both_ends_remove_it() {
    let mut c = synced_with_one_behind();
    let (index, packet) = c.next_snapshot();
    c.tick_leader(100);
    c.write(10);
    assert!(files(&mut c).contains(&index));
    c.net.push_back(packet);
    c.tick_leader(100);
    assert_eq!(c.at(3).store.state.len(), 20);
    assert!((1..=3).all(|id| c.at(id).disk.files.is_empty()));
}

#[test]
fn the_log_of_a_store_that_syncs_is_compacted_although_its_captures_fail() {
    let mut c = synced_with_one_behind();
    c.at(1).store.captures_fail = true;
    c.tick_leader(5);
    c.write(10);
    c.tick_leader(60);
    let status = c.node(1).status();
    assert_eq!((status.snapshot, &*status.snapshot_failure), (status.commit, "injected failure"));
}

fn files(c: &mut Cluster) -> Vec<Index> {
    c.at(1).disk.files.keys().map(|(index, _)| *index).collect()
}

/// Takes snapshots with one write before each, and returns their indices.
fn back_up(c: &mut Cluster, count: usize) -> Vec<Index> {
    let one = |_| {
        c.write(1);
        snapshot_now(c)
    };
    let taken = (0..count).map(one).collect();
    c.tick_leader(1);
    taken
}

/// One node whose log is too short to be compacted.
fn uncompacted() -> Cluster {
    led(1, |config| config.snapshot_trailing_entries = 1000)
}

#[test]
fn at_most_two_snapshots_exist_although_the_log_is_not_compacted() {
    let mut c = uncompacted();
    let taken = back_up(&mut c, 6);
    assert_eq!(files(&mut c), taken[4..]);
    c.write(1);
    c.at(1).store_held = true;
    snapshot_now(&mut c);
    assert_eq!(files(&mut c), taken[5..], "the next one takes the place of the older");
}

#[test]
fn the_older_snapshot_is_removed_when_free_space_is_short() {
    let mut c = uncompacted();
    let taken = back_up(&mut c, 2);
    c.event(
        1,
        Event::Disk(DiskEvent::Resources(Resources { disk_free: Some(3), ..Resources::default() })),
    );
    c.tick_leader(1);
    assert_eq!(files(&mut c), taken[1..]);
}

#[test]
fn a_start_removes_the_snapshots_that_have_piled_up() {
    let mut c = uncompacted();
    c.write(9);
    let newest = snapshot_now(&mut c);
    c.crash(1);
    let (&(_, term), file) = c.at(1).disk.files.last_key_value().expect("a snapshot");
    let file = file.clone();
    c.at(1).disk.files.extend((2..newest).map(|index| ((index, term), file.clone())));
    c.start(1).expect("a start");
    c.tick_leader(1);
    assert_eq!(files(&mut c), [newest - 1, newest]);
}

#[test]
fn r24_snapshots_do_not_pile_up_above_one_that_is_kept_for_a_peer() {
    let (mut c, begun) = broken_off();
    let taken = back_up(&mut c, 4);
    assert_eq!(files(&mut c), [begun, taken[3]]);
}

#[test]
fn the_log_is_compacted_through_a_skipped_entry_at_once() {
    for syncs in [false, true] {
        let mut c = Cluster::new(1);
        c.config.skip_apply = vec![4];
        let mut c = c.bootstrap(1, syncs);
        c.at(1).store.syncs = syncs;
        c.tick_leader(1);
        c.write(1);
        let log = &c.at(1).disk.durable;
        assert_eq!((log.last_index(), log.compacted.index), (3, 1));
        c.write(3);
        assert_eq!(c.at(1).disk.durable.compacted.index, 4, "syncs: {syncs}");
    }
}

/// The Store of a node has this many bytes free. The reserve is 1000 bytes, and the log has plenty.
fn leave_to_store(c: &mut Cluster, id: NodeId, free: u64) {
    c.event(id, Event::Disk(DiskEvent::FreeSpace(FreeSpace { free: 1 << 30, reserve: 1000 })));
    let store = Some(FreeSpace { free, reserve: 1000 });
    c.event(id, Event::Disk(DiskEvent::Resources(Resources { store, ..Resources::default() })));
}

#[test]
fn r19_a_leader_counts_what_its_store_has_yet_to_write() {
    let mut c = led(1, |_| {});
    leave_to_store(&mut c, 1, 5000);
    let before = c.at(1).disk.durable.last_index();
    (0..5).for_each(|_| c.append(&"a".repeat(500)));
    assert_eq!(c.at(1).disk.durable.last_index(), before + 2);
    assert_eq!(c.node(1).status().disk_lacks, 500);
    leave_to_store(&mut c, 1, 2000);
    assert_eq!(c.node(1).status().disk_lacks, 500, "it would fit into a log, but not a database");
    leave_to_store(&mut c, 1, 5000);
    assert_eq!(c.node(1).status().disk_lacks, 0);
}

#[test]
fn r19_a_follower_takes_no_entries_that_its_store_has_no_space_for() {
    let mut c = led(3, |_| {});
    leave_to_store(&mut c, 2, 1500);
    c.append(&"a".repeat(500));
    c.tick_leader(4);
    assert_eq!([1, 2, 3].map(|id| c.at(id).store.state.len()), [1, 0, 1]);
    assert!(c.node(2).status().disk_lacks > 500);
    leave_to_store(&mut c, 2, 5000);
    c.tick_leader(6);
    assert_eq!(c.at(2).store.state.len(), 1);
}

#[test]
fn a_store_on_a_full_disk_is_not_asked_to_write() {
    let mut c = led(1, |_| {});
    c.write(3);
    leave_to_store(&mut c, 1, 0);
    assert_eq!(snapshot_now(&mut c), 0);
}

#[test]
fn a_leader_without_file_descriptors_refuses_proposals_until_it_has_some() {
    let mut c = led(1, |_| {});
    for (out_of_files, applied) in [(true, 0), (false, 1)] {
        c.event(
            1,
            Event::Disk(DiskEvent::Resources(Resources { out_of_files, ..Resources::default() })),
        );
        c.write(1);
        assert_eq!(c.at(1).store.state.len(), applied);
    }
}

#[test]
fn a_failed_snapshot_is_retried_although_none_is_due() {
    let mut c = uncompacted();
    c.write(1);
    c.at(1).store.captures_fail = true;
    snapshot_now(&mut c);
    c.tick_leader(100);
    assert_eq!(c.node(1).status().snapshot_failure, "injected failure");
    c.at(1).store.captures_fail = false;
    c.tick_leader(600);
    let status = c.node(1).status();
    assert_eq!((status.snapshot, &*status.snapshot_failure), (status.commit, ""));
}

#[test]
fn r30_a_slow_first_snapshot_is_no_broken_link() {
    let mut c = Cluster::compacting(4).led(3);
    c.tick_all(5);
    c.write(8);
    c.change(1, join(4, true), "join");
    c.drive(1);
    c.add(4, 4, incarnation(4, 0), false);
    let (term, _in_transit) = (c.core(1).term(), c.next_snapshot());
    c.tick_all(60);
    assert_eq!((c.leader(), c.core(1).term()), (Some(1), term));
}
