//! R72: a leader whose entries keep getting lost steps down, if the others can do without it.

use super::cluster::{Cluster, Load, Packet};
use crate::consensus::node::event::{Event, Links};

/// The ticks after which the transport gives up a connection that hangs.
const HANG: usize = 70;

/// Ticks all nodes for `periods` times [`HANG`], during which no entry of node 1 arrives. With
/// `reports`, the transport reports that after each period.
fn lose_entries(c: &mut Cluster, periods: usize, reports: bool) {
    let has_entries =
        |p: &Packet| p.from == 1 && matches!(&p.load, Load::Raft(m) if !m.inner.entries.is_empty());
    for _ in 0..periods {
        for _ in 0..HANG {
            c.up().into_iter().for_each(|id| c.tick(id));
            c.stabilize_except(has_entries);
        }
        if reports {
            [2, 3].into_iter().for_each(|peer| c.event(1, Event::Unreachable { peer }));
        }
    }
}

fn with_large_entry() -> Cluster {
    let mut c = Cluster::new(1).led(3);
    c.tick_all(4);
    c.append("large");
    c
}

#[test]
fn r72_the_others_take_over_from_a_leader_whose_entries_get_lost() {
    let mut c = with_large_entry();
    let term = c.core(1).term();
    lose_entries(&mut c, 2, true);
    assert_eq!(c.leader(), Some(1), "one loss is no reason");

    lose_entries(&mut c, 1, true);
    let leader = c.leader().expect("a leader");
    assert_ne!(leader, 1);
    assert!(c.core(leader).is_established_leader());
    lose_entries(&mut c, 5, true);
    assert_eq!((c.leader(), c.core(leader).term()), (Some(leader), term + 1));
}

#[test]
fn r72_entries_that_only_take_long_depose_no_leader() {
    let mut c = with_large_entry();
    lose_entries(&mut c, 5, false);
    assert_eq!(c.leader(), Some(1));
}

#[test]
fn r72_a_leader_stays_if_the_others_are_no_quorum() {
    let mut c = with_large_entry();
    c.crash(3);
    lose_entries(&mut c, 5, true);
    assert_eq!(c.leader(), Some(1));
}

#[test]
fn r72_losses_between_which_the_voters_catch_up_depose_no_leader() {
    let mut c = with_large_entry();
    for _ in 0..4 {
        lose_entries(&mut c, 1, true);
        c.tick_all(10);
        c.append("next");
    }
    assert_eq!(c.leader(), Some(1));
}

/// A cluster in which node 2 is about to report that its calls do not reach node 1.
fn with_failing_calls(prepare: fn(&mut Cluster)) -> Cluster {
    let mut c = Cluster::new(1).led(3);
    c.tick_all(4);
    prepare(&mut c);
    c.event(2, Event::Links(Links { calls_fail: true, ..Links::default() }));
    c
}

#[test]
fn r72_a_leader_that_gets_no_large_command_finds_out_that_its_entries_get_lost() {
    let mut c = with_failing_calls(|_| {});
    lose_entries(&mut c, 3, true);
    assert!(c.leader().is_some_and(|leader| leader != 1));
}

#[test]
fn r72_a_leader_with_sound_links_stays_and_its_tests_change_no_state() {
    let mut c = with_failing_calls(|_| {});
    let term = c.core(1).term();
    let last = c.core(1).last_index();
    c.tick_all(150);
    assert_eq!((c.leader(), c.core(1).term()), (Some(1), term));
    assert_eq!(c.core(1).commit(), last + 2, "one test in ten election timeouts");
    assert!(c.node(1).entry_at(last + 1).is_some_and(|(_, data)| data.len() > 9000));
    for id in 1..=3 {
        assert_eq!((c.at(id).store.applied, c.at(id).store.state.len()), (last + 2, 0));
    }
}

#[test]
fn r72_a_leader_tests_no_link_that_its_quorum_needs() {
    let mut c = with_failing_calls(|c| {
        c.crash(3);
        c.tick_all(15);
    });
    let last = c.core(1).last_index();
    c.tick_all(20);
    assert!(c.node(1).entry_at(last + 1).is_none_or(|(_, data)| data.is_empty()));
}
