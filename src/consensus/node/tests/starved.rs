//! R72: a leader that has no snapshot for its quorum steps down, if the others can do without it.

use super::cluster::{Cluster, Load};
use super::comparison::compare;
use crate::call::reply::reply;
use crate::consensus::node::disk_space::Resources;
use crate::consensus::node::event::{DiskEvent, Event, Purpose, SnapshotEvent};
use crate::storage::log::FreeSpace;
use crate::types::NodeId;

/// Node 1 leads durable Stores that keep no snapshot file. The nodes in `behind` need a snapshot,
/// and are still isolated.
fn with_stragglers(nodes: u64, behind: &[NodeId]) -> Cluster {
    leave_behind(Cluster::compacting(4).led_with_syncs(nodes), behind)
}

fn leave_behind(mut c: Cluster, behind: &[NodeId]) -> Cluster {
    c.tick_all(4);
    behind.iter().for_each(|id| c.isolate(*id));
    c.write(10);
    c.tick_all(30);
    for id in behind {
        assert!(c.core(*id).last_index() < c.core(1).compacted());
    }
    c
}

/// Heals all links, except those between node 1 and these nodes.
fn cut_leader_from(c: &mut Cluster, others: &[NodeId]) {
    c.cut = others.iter().flat_map(|id| [(1, *id), (*id, 1)]).collect();
}

/// Hangs the Store of node 1, cuts that node off from node 2, and leaves a write uncommitted.
fn starve(mut c: Cluster) -> Cluster {
    c.at(1).store_held = true;
    cut_leader_from(&mut c, &[2]);
    c.append("stuck");
    c
}

/// The same, while node 3 needs a snapshot.
fn starved() -> Cluster {
    starve(with_stragglers(3, &[3]))
}

fn fill_disk(c: &mut Cluster, id: NodeId) {
    let space = FreeSpace { free: 0, reserve: 1_000_000 };
    c.event(id, Event::Disk(DiskEvent::FreeSpace(space)));
}

/// Whether a write is committed, and reaches this node.
fn replicates_to(c: &mut Cluster, id: NodeId) -> bool {
    let Some(leader) = c.leader() else { return false };
    let before = c.core(leader).last_index();
    c.persist(leader, "new");
    c.drive(leader);
    c.tick_all(4);
    c.core(id).commit() > before
}

fn assert_stays(mut c: Cluster) {
    let term = c.core(1).term();
    for tick in 0..400 {
        c.tick_all(1);
        assert_eq!((c.leader(), c.core(1).term()), (Some(1), term), "at tick {tick}");
    }
}

#[test]
fn r72_the_others_take_over_from_a_leader_whose_snapshot_hangs_or_fails() {
    let cuts: [&[(NodeId, NodeId)]; 3] = [&[(1, 2), (2, 1)], &[(1, 2)], &[(2, 1)]];
    for (hangs, cut) in [true, false].into_iter().flat_map(|hangs| cuts.map(|cut| (hangs, cut))) {
        let mut c = with_stragglers(3, &[3]);
        c.at(1).store_held = hangs;
        c.at(1).store.captures_fail = !hangs;
        c.cut = cut.iter().copied().collect();
        c.append("stuck");
        c.tick_all(100);
        assert_eq!(c.leader(), Some(1), "hangs: {hangs}, cut: {cut:?}");
        c.tick_all(100);
        assert!(replicates_to(&mut c, 3), "hangs: {hangs}, cut: {cut:?}");
    }
}

#[test]
fn r72_a_starved_quorum_of_five_is_served() {
    let mut cut = starve(with_stragglers(5, &[4, 5]));
    cut.crash(3);

    // No link is broken, but node 3 only answers heartbeats.
    let mut stalled = with_stragglers(5, &[4, 5]);
    stalled.at(1).store.captures_fail = true;
    fill_disk(&mut stalled, 3);
    stalled.cut.clear();
    stalled.append("stuck");

    for mut c in [cut, stalled] {
        c.tick_all(200);
        assert!(replicates_to(&mut c, 5));
    }
}

#[test]
fn r72_an_unreadable_file_does_not_keep_a_leader_whose_snapshots_fail() {
    let mut c = leave_behind(Cluster::compacting(4).led(3), &[3]);
    c.rot(1);
    c.at(1).store.captures_fail = true;
    cut_leader_from(&mut c, &[2]);
    c.append("stuck");
    c.tick_all(250);
    assert!(replicates_to(&mut c, 3));
}

#[test]
fn r72_a_snapshot_may_take_any_time_if_the_others_are_no_quorum() {
    let mut down = starved();
    down.crash(2);
    assert_stays(down);

    let mut apart = starved();
    apart.cut.insert((2, 3));
    assert_stays(apart);

    let mut full = starved();
    fill_disk(&mut full, 3);
    assert_stays(full);
}

#[test]
fn r72_a_leader_does_not_give_way_to_a_voter_that_differs() {
    let mut c = Cluster::compacting(4).led_with_syncs(3);
    c.at(2).store.state.push("wrong".to_owned());
    assert_eq!(compare(&mut c, |c| c.tick_all(1)).groups, [vec![1, 3], vec![2]]);
    assert_stays(starve(leave_behind(c, &[3])));
}

#[test]
fn r72_the_leader_of_a_hosted_group_waits_for_its_snapshot() {
    let mut c = starved();
    c.core(1).hosting.order = Some((1, 0));
    assert_stays(c);
}

#[test]
fn r72_a_voter_that_returns_during_a_long_snapshot_costs_no_election() {
    let mut c = with_stragglers(3, &[3]);
    let term = c.core(1).term();
    c.at(1).store.captures_fail = true;
    for _ in 0..4 {
        c.cut.clear();
        c.isolate(2);
        c.append("stuck");
        c.tick_all(150);
        // It connects to node 3 first.
        cut_leader_from(&mut c, &[2]);
        c.tick_all(40);
        c.cut.clear();
        c.tick_all(10);
        assert!(replicates_to(&mut c, 2));
        assert_eq!((c.leader(), c.core(1).term()), (Some(1), term));
    }
}

#[test]
fn r72_lost_probes_do_not_restart_the_wait() {
    let mut c = starved();
    for _ in 0..4 {
        c.cut.insert((2, 3));
        c.tick_all(20);
        c.cut.remove(&(2, 3));
        c.tick_all(60);
    }
    assert!(replicates_to(&mut c, 3));
}

#[test]
fn r72_a_leader_that_differs_gives_way_although_it_has_a_snapshot() {
    let out_of_files = |c: &mut Cluster, out_of_files| {
        for id in [2, 3] {
            let resources = Resources { out_of_files, ..Resources::default() };
            c.event(id, Event::Disk(DiskEvent::Resources(resources)));
        }
    };
    let mut c = Cluster::compacting(4).led(3);
    c.at(1).store.state.push("wrong".to_owned());
    // So it has no successor yet.
    out_of_files(&mut c, true);
    c.tick_all(4);
    assert_eq!(compare(&mut c, |c| c.tick_all(1)).groups, [vec![2, 3], vec![1]]);
    let mut c = leave_behind(c, &[3]);
    // It hears that node 2 has recovered, and loses the link before it can hand over.
    out_of_files(&mut c, false);
    c.core(1).raw.ping();
    c.drive(1);
    c.stabilize();
    assert!(!c.core(1).peers[2].disk_low);
    cut_leader_from(&mut c, &[2]);
    c.append("stuck");
    assert_eq!(c.leader(), Some(1));
    c.tick_all(250);
    assert!(replicates_to(&mut c, 3));
}

#[test]
fn r72_a_snapshot_may_take_any_time_if_the_quorum_does_not_need_it() {
    let mut c = with_stragglers(3, &[3]);
    c.at(1).store_held = true;
    c.cut.clear();
    assert_stays(c);
}

#[test]
fn r72_a_leader_stays_while_its_snapshot_is_on_its_way() {
    let mut c = with_stragglers(3, &[3]);
    cut_leader_from(&mut c, &[2]);
    let mut held = Vec::new();
    for _ in 0..400 {
        c.up().into_iter().for_each(|id| c.tick(id));
        held.extend(c.stabilize_except(|p| matches!(p.load, Load::Snapshot(..))));
        assert_eq!(c.leader(), Some(1));
    }
    assert_eq!(held.len(), 1);
}

#[test]
fn r72_a_slow_snapshot_is_not_taken_again_in_the_next_term() {
    let mut c = starved();
    c.at(2).store_held = true;
    c.tick_all(130);
    assert!(!c.node(1).is_leader());
    // The snapshot ends long before the next term of node 1. A further one would never end.
    c.at(1).store_held = false;
    c.drive(1);
    c.tick_all(80);
    assert_eq!(c.leader(), Some(2));
    c.at(1).store_held = true;
    c.tick_all(80);
    assert!(c.core(3).last_index() > c.core(1).compacted());

    (1..=2).for_each(|id| c.at(id).store_held = false);
    c.cut.clear();
    c.tick_all(200);
    assert!(c.at(1).disk.files.is_empty(), "the file goes after the next commit");
}

#[test]
fn r41_a_leader_waits_for_no_successor_if_its_quorum_needs_the_snapshot() {
    for has_caller in [false, true] {
        let mut c = with_stragglers(3, &[3]);
        c.at(1).store.is_slow = true;
        c.core(1).store.syncs = false;
        c.crash(2);
        c.cut.clear();
        let (reply, _waiter) = reply(None);
        if has_caller {
            c.event(1, Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Backup, reply }));
        }
        c.tick_all(30);
        assert!(replicates_to(&mut c, 3), "{has_caller}");
    }
}

#[test]
fn r41_a_new_leader_takes_no_slow_snapshot_only_because_the_straggler_answers_first() {
    let mut c = with_stragglers(3, &[3]);
    c.at(2).store.is_slow = true;
    c.core(2).store.syncs = false;
    c.cut.remove(&(2, 3));
    c.cut.remove(&(3, 2));
    c.at(1).disk_held = true;
    c.transfer(1, Some(2), "");
    c.stabilize();
    c.tick_all(3);
    assert_eq!(c.leader(), Some(2));
    assert!(c.core(2).store.slow_snapshot && c.at(2).disk.files.is_empty());
}
