//! R41: a state that is slow to hash is compared in two rounds.

use super::cluster::Cluster;
use super::comparison::compare;
use crate::consensus::node::disk_space::Resources;
use crate::consensus::node::event::{Event, Links};
use crate::status::comparison::{Comparison, LeftOut};

fn led(nodes: u64) -> Cluster {
    let mut c = Cluster::new(1).led(nodes);
    c.machines.values_mut().for_each(|machine| machine.store.is_slow = true);
    c.tick_all(5);
    c.write(1);
    c
}

fn write_and_tick(c: &mut Cluster) {
    c.persist(2, "a");
    c.tick_all(1);
}

/// How often a leader has hashed its state.
fn pauses(c: &Cluster) -> u32 {
    c.machines.values().map(|machine| machine.store.hashed_as_leader).sum()
}

#[test]
fn r41_all_replicas_are_compared_with_one_transfer_and_no_pause() {
    for nodes in [3, 5] {
        let mut c = led(nodes);
        let term = c.core(1).term();
        let comparison = compare(&mut c, write_and_tick);
        assert_eq!(comparison.groups, [Vec::from_iter(1..=nodes)]);
        assert!(comparison.all_agree());
        c.tick_all(400);
        assert_eq!((pauses(&c), c.core(1).term()), (0, term + 1));
    }
}

#[test]
fn r41_a_rolling_restart_is_compared_without_a_pause_at_any_pace() {
    for ticks in (20..70).step_by(3) {
        let mut c = led(3);
        for id in [3, 2, 1] {
            c.crash(id);
            c.tick_all(ticks);
            c.start(id).expect("it starts");
            c.tick_all(ticks);
        }
        c.tick_all(400);
        assert_eq!(pauses(&c), 0, "{ticks}");
        assert!(c.core(1).soundness.verdict.agreed_at > 0, "{ticks}");
    }
}

#[test]
fn r41_a_replica_that_differs_is_found_in_any_role_and_never_takes_over() {
    for (nodes, wrong) in [(3, 1), (3, 2), (3, 3), (5, 1), (5, 2)] {
        let mut c = led(nodes);
        c.at(wrong).store.state.push("wrong".to_owned());
        let Comparison { groups, .. } = compare(&mut c, write_and_tick);
        assert_eq!(groups, [Vec::from_iter((1..=nodes).filter(|id| *id != wrong)), vec![wrong]]);
        let term = c.core(1).term();
        c.tick_all(200);
        assert!(c.core(1).is_in_minority(wrong));
        assert_ne!(c.leader(), Some(wrong));
        assert_eq!(c.core(1).term(), term);

        c.restart(wrong);
        c.tick_all(100);
        assert!(!c.core(1).soundness.has_difference());
        assert_eq!(pauses(&c), u32::from(nodes == 3), "a quorum of followers needs no leader");
    }
}

#[test]
fn r41_a_leader_that_differs_is_found_beside_a_follower_that_does() {
    let mut c = led(5);
    // Both must have applied the same commands before they go wrong.
    c.tick_all(5);
    for wrong in [1, 2] {
        c.at(wrong).store.state.push("wrong".to_owned());
    }
    assert_eq!(compare(&mut c, write_and_tick).groups, [vec![3, 4, 5], vec![1, 2]]);
    assert!(c.leader() > Some(2));
}

#[test]
fn r41_a_caller_gets_a_result_if_the_leader_has_only_one_follower() {
    let mut c = led(2);
    assert!(compare(&mut c, write_and_tick).all_agree());
    let mut c = led(3);
    c.crash(3);
    let Comparison { groups, left_out, .. } = compare(&mut c, write_and_tick);
    assert_eq!((groups, left_out), (vec![vec![1, 2]], vec![(3, LeftOut::Unreachable)]));
    assert_eq!(c.leader(), Some(1));
}

#[test]
fn r41_a_leader_without_a_successor_pauses_only_for_a_caller_or_when_overdue() {
    for is_link_broken in [true, false] {
        let mut c = led(3);
        c.restart(3);
        for (id, other) in [(2, 3), (3, 2)] {
            let obstacle = match is_link_broken {
                true => Event::Links(Links { unreached: vec![other], ..Links::default() }),
                false => Event::Resources(Resources { out_of_files: true, ..Resources::default() }),
            };
            c.event(id, obstacle);
        }
        c.tick_all(400);
        assert_eq!((pauses(&c), c.leader()), (0, Some(1)), "broken link: {is_link_broken}");
        assert!(compare(&mut c, |c| c.tick_all(1)).all_agree());
        assert_eq!(pauses(&c), 1);

        c.core(1).checks.compare_every = Some(c.config.heartbeat * 10);
        c.tick_all(400);
        assert!(pauses(&c) > 1, "broken link: {is_link_broken}");
    }
}

#[test]
fn r41_a_difference_causes_no_further_pause_while_its_other_side_is_away() {
    let mut c = led(3);
    c.at(3).store.state.push("wrong".to_owned());
    assert_eq!(compare(&mut c, write_and_tick).groups, [vec![1, 2], vec![3]]);
    c.isolate(3);
    c.tick_all(30);
    c.restart(2);
    c.tick_all(100);
    assert!(c.core(1).is_in_minority(3));
    c.at(3).store.state.retain(|command| command != "wrong");
    c.cut.clear();
    c.tick_all(100);
    assert!(!c.core(1).soundness.has_difference());
    assert_eq!(pauses(&c), 1);
}
