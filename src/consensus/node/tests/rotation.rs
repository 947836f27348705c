//! R41: when a leader hashes a state that is slow to hash.

use super::cluster::Cluster;
use super::comparison::compare;
use crate::base::rng::sized;
use crate::config::Checks;
use crate::status::comparison::{Comparison, LeftOut};

/// The ticks between two routine comparisons.
const PERIOD: usize = 100;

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

/// Sets [`PERIOD`], and returns between the first comparison and the second.
fn compare_routinely(c: &mut Cluster) {
    for id in c.ids() {
        c.core(id).checks.compare_every = Some(c.config.heartbeat * PERIOD as u32);
    }
    c.tick_all(PERIOD + 10);
}

/// Lets the others elect a successor of node 1, while that is cut off.
fn depose(c: &mut Cluster) {
    c.isolate(1);
    c.tick_all(50);
    c.cut.clear();
    c.tick_all(5);
    assert!(c.leader() > Some(1));
}

#[test]
fn r41_routine_comparisons_move_no_leader_and_every_third_includes_it() {
    for nodes in [3, 5] {
        let mut c = led(nodes);
        let term = c.core(1).term();
        compare_routinely(&mut c);
        for round in 1..=6 {
            assert_eq!(pauses(&c), round / 3);
            assert_eq!(c.core(1).soundness.verdict().is_partial, round % 3 != 0);
            c.tick_all(PERIOD);
        }
        assert_eq!(c.core(1).term(), term);
    }
}

#[test]
fn r41_a_wrong_leader_is_found_as_a_follower_or_when_it_is_overdue() {
    for is_deposed in [true, false] {
        let mut c = led(3);
        c.at(1).store.state.push("wrong".to_owned());
        compare_routinely(&mut c);
        match is_deposed {
            true => depose(&mut c),
            false => c.tick_all(PERIOD),
        }
        assert!(!c.core(2).soundness.has_difference());
        c.tick_all(PERIOD);
        assert!(c.core(2).is_in_minority(1), "deposed: {is_deposed}");
    }
}

/// A cluster that has applied "delete", and whose nodes restart with the next version.
fn before_deploy() -> Cluster {
    let mut c = led(3);
    for id in 1..=3 {
        c.at(id).store.checks = Some(Checks::default());
        c.restart(id);
    }
    c.elect(1);
    c.tick_all(5);
    c.append("delete");
    c.tick_all(PERIOD);
    c.config.program_version = 1;
    c
}

#[test]
fn r41_the_changed_replays_of_all_members_are_settled_with_one_pause() {
    let mut c = before_deploy();
    for id in 1..=3 {
        c.at(id).store.reworded = "delete";
        c.restart(id);
    }
    c.elect(1);
    c.tick_all(PERIOD);
    let reports = c.core(1).soundness.verdict().changed_replays.iter();
    assert_eq!(reports.filter(|report| report.is_settled).count(), 3);
    assert_eq!(pauses(&c), 1);
}

#[test]
fn r41_a_changed_replay_is_cleared_at_once_whichever_member_leads() {
    for reporters in [&[3][..], &[2, 3], &[1, 2]] {
        let mut c = before_deploy();
        let leader_reports = reporters[0] == 1;
        if leader_reports {
            // Node 2 keeps its report.
            c.at(2).store.refused = "delete";
            c.restart(2);
            c.tick_all(30);
        }
        for id in reporters {
            c.at(*id).store.reworded = "delete";
            c.restart(*id);
            assert!(c.core(*id).soundness.reports_changed_replay());
        }
        if leader_reports {
            c.elect(1);
        }
        c.tick_all(30);
        let reports = [1, 2, 3].map(|id| c.core(id).soundness.reports_changed_replay());
        assert_eq!(reports, [false, leader_reports, false], "{reporters:?}");
    }
}

#[test]
fn r41_a_rolling_restart_is_compared_without_a_pause_at_any_pace() {
    for ticks in (20..70).step_by(sized(15, 3)) {
        let mut c = led(3);
        for id in [3, 2, 1] {
            c.crash(id);
            c.tick_all(ticks);
            c.start(id).expect("it starts");
            c.tick_all(ticks);
        }
        c.tick_all(400);
        assert_eq!(pauses(&c), 0, "{ticks}");
        assert!(c.core(1).soundness.verdict().compared_at > 0, "{ticks}");
    }
}

#[test]
fn r41_a_replica_that_differs_is_found_in_any_role_and_never_takes_over() {
    for (nodes, wrong) in [(3, 1), (3, 2), (3, 3), (5, 1), (5, 2)] {
        let mut c = led(nodes);
        c.at(wrong).store.state.push("wrong".to_owned());
        let Comparison { groups, .. } = compare(&mut c, write_and_tick);
        assert_eq!(groups, [Vec::from_iter((1..=nodes).filter(|id| *id != wrong)), vec![wrong]]);
        c.tick_all(200);
        assert!(c.core(1).is_in_minority(wrong));
        assert_ne!(c.leader(), Some(wrong));
        assert_eq!(c.leader() == Some(1), wrong != 1);

        c.restart(wrong);
        c.tick_all(100);
        assert!(!c.core(1).soundness.has_difference());
        assert_eq!(pauses(&c), 1, "the followers alone clear the difference");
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
    compare_routinely(&mut c);
    assert_eq!([1, 2, 3].map(|id| c.core(3).is_in_minority(id)), [true, true, false]);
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
