//! R41: a slow snapshot is taken on a follower.

use super::calls::{Answer, join};
use super::cluster::Cluster;
use crate::call::reply::reply;
use crate::consensus::node::effect::Job;
use crate::consensus::node::event::{DiskEvent, Event, Purpose, ResyncStep, SnapshotEvent};
use crate::storage::log::FreeSpace;
use crate::types::{Index, NodeId};

const ENTRIES: u64 = 20;

/// A cluster led by node 1. Only the `due` nodes take periodic snapshots, which are slow.
fn led(nodes: u64, due: &[NodeId]) -> Cluster {
    let mut c = Cluster::new(1).led(nodes);
    c.tick_all(5);
    for id in due {
        c.at(*id).store.is_slow = true;
        c.core(*id).config.snapshot_entries = ENTRIES;
    }
    c
}

fn write(c: &mut Cluster, count: u64) {
    for _ in 0..count {
        let leader = c.leader().expect("a leader");
        c.persist(leader, "a");
        c.drive(leader);
        c.stabilize();
    }
}

fn newest(c: &mut Cluster, id: NodeId) -> Index {
    c.node(id).snapshots.newest()
}

/// Ticks until a node has another snapshot. Returns the ticks, and the leader at that time.
fn await_snapshot(c: &mut Cluster, id: NodeId) -> (usize, Option<NodeId>) {
    let before = newest(c, id);
    let ticks = (1..1000).find(|_| {
        c.tick_all(1);
        newest(c, id) > before
    });
    (ticks.expect("a snapshot"), c.leader())
}

/// Lets a follower begin its snapshot, and leaves its Store busy with it.
fn hold_in_snapshot(c: &mut Cluster, id: NodeId) {
    c.at(id).store_held = true;
    c.tick_all(7);
    assert!(c.at(id).jobs.iter().any(|job| matches!(job, Job::Capture { may_decline: false, .. })));
}

fn fill_disks(c: &mut Cluster, ids: &[NodeId]) {
    for id in ids {
        c.event(
            *id,
            Event::Disk(DiskEvent::FreeSpace(FreeSpace { free: 900_000, reserve: 1_000_000 })),
        );
    }
    c.tick_all(5);
}

#[test]
fn r41_a_leader_transfers_leadership_before_a_slow_snapshot() {
    let mut c = led(3, &[1]);
    let term = c.core(1).term();
    write(&mut c, ENTRIES);
    assert_eq!(newest(&mut c, 1), 0);
    let (ticks, leader) = await_snapshot(&mut c, 1);
    assert!(ticks < 10, "{ticks}");
    assert_eq!((leader, c.core(1).term()), (Some(2), term + 1));
}

#[test]
fn r41_a_leader_that_may_have_to_remove_a_silent_voter_stays() {
    let mut c = led(3, &[1]);
    c.core(1).limits.remove_dead_after = Some(1000);
    c.crash(3);
    c.tick_all(12);
    write(&mut c, ENTRIES);
    c.tick_all(10);
    assert_eq!((c.leader(), newest(&mut c, 1) > 0), (Some(1), true));
}

#[test]
fn r41_a_quick_snapshot_and_a_sole_voter_wait_for_nothing() {
    let mut quick = led(3, &[1]);
    quick.at(1).store.is_slow = false;
    for mut c in [quick, led(1, &[1])] {
        write(&mut c, ENTRIES);
        assert!(newest(&mut c, 1) > 0);
        c.tick_all(20);
        assert_eq!(c.leader(), Some(1));
    }
}

#[test]
fn r41_no_transfer_goes_to_a_voter_that_takes_a_slow_snapshot() {
    let mut c = led(3, &[2]);
    c.set_weight(2, 2);
    write(&mut c, ENTRIES);
    hold_in_snapshot(&mut c, 2);
    c.at(1).store.is_slow = true;
    c.core(1).config.snapshot_entries = ENTRIES;
    assert_eq!(await_snapshot(&mut c, 1).1, Some(3));
}

#[test]
fn r41_if_all_are_due_at_once_the_leader_waits_for_a_follower_to_finish() {
    let mut c = led(3, &[1, 2, 3]);
    let term = c.core(1).term();
    c.core(1).config.snapshot_entries = 2 * ENTRIES;
    write(&mut c, ENTRIES);
    c.tick_all(2);
    c.core(1).config.snapshot_entries = ENTRIES;
    hold_in_snapshot(&mut c, 2);
    assert_eq!(await_snapshot(&mut c, 1).1, Some(3));
    assert_eq!(c.core(1).term(), term + 1);
}

#[test]
fn r41_followers_that_are_always_due_leave_a_gap_for_a_transfer() {
    let mut c = led(3, &[1, 2, 3]);
    (1..=3).for_each(|id| c.core(id).config.snapshot_entries = 1);
    for _ in 0..50 {
        write(&mut c, 3);
        c.tick_all(1);
    }
    assert!(newest(&mut c, 1) > 0);
}

#[test]
fn r41_the_voter_with_the_newest_snapshot_takes_over() {
    let mut c = led(3, &[1, 3]);
    c.core(1).config.snapshot_entries = 2 * ENTRIES;
    write(&mut c, ENTRIES + 5);
    await_snapshot(&mut c, 3);
    c.tick_all(5);
    write(&mut c, ENTRIES - 5);
    assert_eq!(await_snapshot(&mut c, 1).1, Some(3));
}

#[test]
fn r41_without_a_successor_the_delay_is_bounded_in_time_and_in_bytes() {
    let mut c = led(3, &[1]);
    fill_disks(&mut c, &[2, 3]);
    write(&mut c, ENTRIES);
    assert_eq!(await_snapshot(&mut c, 1), (300, Some(1)));
    c.tick_all(30);
    let first = newest(&mut c, 1);
    write(&mut c, ENTRIES);
    c.core(1).config.snapshot_bytes = c.core(1).bytes_emitted_after(first);
    write(&mut c, ENTRIES - 2);
    assert_eq!(newest(&mut c, 1), first);
    write(&mut c, 4);
    assert!(newest(&mut c, 1) > first);
}

#[test]
fn r41_a_transfer_that_fails_is_not_repeated() {
    let mut c = led(3, &[1]);
    write(&mut c, ENTRIES);
    c.isolate(2);
    let (ticks, leader) = await_snapshot(&mut c, 1);
    assert!((10..15).contains(&ticks), "{ticks}");
    assert_eq!(leader, Some(1));
}

#[test]
fn r41_the_source_of_a_resync_hands_over_but_never_to_the_target() {
    for (is_third_down, expected) in [(false, 3), (true, 1)] {
        let mut c = led(3, &[1]);
        if is_third_down {
            c.crash(3);
        }
        let (outcome, mut decided) = reply(None);
        let (paused, _index) = reply(None);
        c.event(2, Event::Resync(ResyncStep::Pause { ticket: 7, outcome, reply: paused }));
        write(&mut c, 1);
        let (taken, _waiter) = reply(None);
        c.event(1, Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Resync, reply: taken }));
        let (ticks, leader) = await_snapshot(&mut c, 1);
        assert!(ticks < 40, "{ticks}");
        assert_eq!(leader, Some(expected));
        assert!(decided.answer().is_none(), "the target still waits for the snapshot");
    }
}

#[test]
fn r41_the_heaviest_voter_leads_again_equally_soon_after_each_snapshot() {
    let mut c = led(3, &[1]);
    c.set_weight(1, 2);
    for round in 0..4 {
        write(&mut c, ENTRIES);
        assert_eq!(await_snapshot(&mut c, 1).1, Some(2));
        c.tick_all(75);
        assert_eq!(c.leader(), Some(1), "round {round}");
    }
}

#[test]
fn r41_a_leader_of_three_takes_the_snapshot_of_a_caller_as_a_follower() {
    for (nodes, leader) in [(3, 2), (2, 1)] {
        let mut c = led(nodes, &[1]);
        write(&mut c, 1);
        let (reply, mut waiter) = reply(None);
        c.event(1, Event::Snapshot(SnapshotEvent::Take { purpose: Purpose::Backup, reply }));
        assert_eq!(newest(&mut c, 1) > 0, leader == 1);
        c.tick_all(10);
        assert!(matches!(waiter.answer(), Some(Ok(_))));
        assert_eq!(c.leader(), Some(leader));
    }
}

#[test]
fn r41_the_snapshot_for_a_new_member_is_taken_by_one_follower() {
    let mut c = led(3, &[1, 2, 3]);
    let term = c.core(1).term();
    c.change(1, join(4, false), "join");
    c.tick_all(3);
    let Some((call, Ok(Answer::Members(membership, _)))) = c.answers().pop() else { panic!() };
    c.start_joiner(&call, &membership, false);
    assert_eq!(await_snapshot(&mut c, 1).1, Some(2));
    assert_eq!(await_snapshot(&mut c, 4).1, Some(1));
    c.tick_all(10);
    assert_eq!([2, 3].map(|id| newest(&mut c, id)), [0, 0]);
    assert_eq!(c.core(1).term(), term + 2);
}
