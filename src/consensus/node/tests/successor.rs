//! R30: which voter takes over, and what a new leader knows of the others.

use super::cluster::Cluster;
use crate::call::reply::reply;
use crate::consensus::node::event::{DiskEvent, Event, Links, StoreEvent};
use crate::status::StoreState;
use crate::storage::log::FreeSpace;
use crate::types::{NodeId, RaftId};

fn led_by_one(nodes: u64) -> Cluster {
    let mut c = Cluster::new(1).led(nodes);
    c.tick_all(5);
    c
}

fn fill_disk(c: &mut Cluster, id: NodeId) {
    c.event(id, Event::Disk(DiskEvent::FreeSpace(FreeSpace { free: 900_000, reserve: 1_000_000 })));
    c.tick_all(5);
}

fn report(c: &mut Cluster, id: NodeId, calls_fail: bool, unreached: &[RaftId]) {
    c.event(
        id,
        Event::Links(Links { calls_fail, unreached: unreached.to_vec(), ..Links::default() }),
    );
    c.tick_all(5);
}

/// Why the only call was refused.
fn refusal(c: &mut Cluster) -> String {
    c.tick_all(12);
    let (_, answer) = c.answers().pop().expect("an answer");
    answer.expect_err("a refusal").to_string()
}

#[test]
fn r30_no_call_hands_leadership_to_a_voter_with_a_full_disk() {
    let mut c = led_by_one(3);
    fill_disk(&mut c, 2);
    fill_disk(&mut c, 3);
    for to in [Some(2), None] {
        c.transfer(1, to, "");
        assert!(refusal(&mut c).contains("is nearly full"), "{to:?}");
    }
    c.resign(1, "");
    assert!(refusal(&mut c).contains("is nearly full"));
    assert_eq!(c.leader(), Some(1));
}

#[test]
fn r30_a_leader_that_ends_prefers_a_fit_voter_and_takes_any() {
    for (full, next) in [(&[2][..], &[3][..]), (&[3], &[2]), (&[2, 3], &[2, 3])] {
        let mut c = led_by_one(3);
        full.iter().for_each(|id| fill_disk(&mut c, *id));
        let (reply, _waiter) = reply(None);
        c.event(1, Event::HandOver { reply });
        c.stabilize();
        assert!(c.leader().is_some_and(|id| next.contains(&id)), "{full:?}");
    }
}

/// The successor of node 1 when it ends. It has the same weight as `heavy`, and the third has none.
fn successor_by_weight(heavy: NodeId, before: fn(&mut Cluster)) -> Option<NodeId> {
    let mut c = led_by_one(3);
    for id in [1, heavy] {
        c.set_weight(id, 10);
        c.tick_all(5);
    }
    before(&mut c);
    let (reply, _waiter) = reply(None);
    c.event(1, Event::HandOver { reply });
    c.stabilize();
    c.leader()
}

#[test]
fn r30_a_leader_that_ends_prefers_a_heavier_voter_that_is_fit_and_has_just_been_heard() {
    assert_eq!(successor_by_weight(2, |_| ()), Some(2));
    assert_eq!(successor_by_weight(3, |_| ()), Some(3));
    assert_eq!(successor_by_weight(2, |c| fill_disk(c, 2)), Some(3));
    assert_eq!(successor_by_weight(2, |c| report(c, 2, true, &[])), Some(3));
    let freeze = |c: &mut Cluster| {
        c.isolate(2);
        c.tick_all(7);
    };
    assert_eq!(successor_by_weight(2, freeze), Some(3));
}

#[test]
fn r30_a_voter_that_reaches_no_quorum_does_not_take_over() {
    let mut c = led_by_one(5);
    report(&mut c, 2, false, &[3, 4, 5]);
    c.transfer(1, Some(2), "");
    assert!(refusal(&mut c).contains("cannot reach a quorum"));
}

#[test]
fn r30_a_weight_does_not_cost_a_member_its_leader() {
    let mut c = led_by_one(3);
    report(&mut c, 3, false, &[2]);
    c.set_weight(2, 2);
    c.tick_all(100);
    assert_eq!(c.leader(), Some(1));
    report(&mut c, 3, false, &[]);
    c.tick_all(100);
    assert_eq!(c.leader(), Some(2));
}

#[test]
fn r30_a_leader_steps_down_if_the_calls_of_a_majority_fail() {
    let mut c = led_by_one(3);
    report(&mut c, 2, true, &[]);
    c.tick_all(100);
    assert_eq!(c.leader(), Some(1), "one follower is not enough");
    let health = c.node(1).status().health;
    assert!(health.contains("node 2 at node-2:1 cannot forward calls"), "{health}");
    report(&mut c, 3, true, &[]);
    assert_ne!(c.leader(), Some(1));
}

#[test]
fn a_dead_member_does_not_lag_by_the_whole_log_under_a_new_leader() {
    let mut c = led_by_one(3);
    for _ in 0..20 {
        c.persist(1, "a");
        c.tick_all(1);
    }
    c.crash(3);
    c.transfer(1, Some(2), "");
    c.tick_all(15);
    c.persist(2, "b");
    c.tick_all(1);
    let dead = c.node(2).status().members.swap_remove(2);
    assert_eq!((dead.id, dead.matched, dead.lag), (3, None, Some(2)));
}

#[test]
fn r30_leadership_does_not_go_round_if_no_node_can_be_called() {
    let mut c = led_by_one(3);
    c.set_weight(1, 2);
    let first = c.core(1).term();
    (1..=3).for_each(|id| report(&mut c, id, true, &[]));
    c.tick_all(500);
    assert_eq!(c.core(1).term(), first + 2, "each of the others has one try");
    (1..=3).for_each(|id| report(&mut c, id, false, &[]));
    c.tick_all(500);
    assert_ne!(c.leader(), Some(1), "its weight waits, too");
    c.tick_all(2500);
    assert_eq!(c.leader(), Some(1));
}

#[test]
fn r30_leadership_leaves_a_broken_link_once_and_returns_when_it_works() {
    for cut in [&[(1, 2), (2, 1)][..], &[(1, 2)], &[(2, 1)]] {
        for preferred in [1, 2] {
            let mut c = led_by_one(3);
            c.set_weight(preferred, 2);
            c.tick_all(5);
            let term = c.core(1).term();
            c.cut.extend(cut);
            c.tick_all(45);
            assert_eq!(c.core(2).raw.raft.leader_id, 3, "{cut:?}");
            c.tick_all(500);
            assert_eq!((c.leader(), c.core(3).term()), (Some(3), term + 1), "{cut:?}");
            c.cut.clear();
            c.tick_all(100);
            assert_eq!(c.leader(), Some(preferred), "{cut:?}");
        }
    }
}

#[test]
fn r30_leadership_stays_unless_a_voter_reaches_more_members() {
    let deaf = (3, &[(1, 2), (3, 2)][..]);
    let each_lacks_one = (4, &[(1, 2), (2, 1), (3, 4), (4, 3)][..]);
    for (nodes, cut) in [deaf, each_lacks_one] {
        let mut c = led_by_one(nodes);
        let term = c.core(1).term();
        c.cut.extend(cut);
        c.tick_all(300);
        assert_eq!((c.leader(), c.core(1).term()), (Some(1), term), "{cut:?}");
    }
}

#[test]
fn r39_a_leader_keeps_leading_while_its_store_waits_for_a_query() {
    let mut c = led_by_one(3);
    c.at(1).store_held = true;
    c.propose(1, "a");
    for _ in 0..150 {
        c.event(1, Event::Store(StoreEvent::Lent));
        c.tick_all(1);
    }
    assert_eq!(c.leader(), Some(1));
    c.tick_all(50);
    assert_ne!(c.leader(), Some(1));
}

#[test]
fn a_busy_store_is_behind_and_hangs_only_once_it_stops() {
    let mut c = led_by_one(3);
    c.at(1).store_held = true;
    c.propose(1, "a");
    for _ in 0..150 {
        c.event(1, Event::Store(StoreEvent::Busy));
        c.tick_all(1);
    }
    assert_eq!(c.node(1).status().store, StoreState::Behind);
    assert_ne!(c.leader(), Some(1), "a voter that keeps up takes over");
    c.tick_all(30);
    assert_eq!(c.node(1).status().store, StoreState::Hanging);
}
