//! R29: wrong clocks and the agreed time.

use super::cluster::Cluster;
use crate::call::reply::reply;
use crate::consensus::node::event::{Applied, Event, TimeEvent};
use crate::error::Result;
use crate::status::Level;
use crate::types::NodeId;

const NOW: u64 = 1_800_000_000_000;
const YEAR: u64 = 365 * 86_400_000;

/// A cluster with these clocks, in which node 1 has just been elected.
fn elected(clocks: &[u64]) -> Cluster {
    let mut c = Cluster::new(1).bootstrap(clocks.len() as u64, false);
    set_clocks(&mut c, clocks);
    c.elect(1);
    c
}

fn set_clocks(c: &mut Cluster, clocks: &[u64]) {
    (1..).zip(clocks).for_each(|(id, clock)| c.at(id).now.wall_millis = *clock);
}

/// The agreed time after one more command.
fn time_after_a_command(c: &mut Cluster) -> u64 {
    c.persist(1, "a");
    c.drive(1);
    c.stabilize();
    // A leader whose clock is ahead first asks for new reports.
    c.tick_all(2);
    assert!(matches!(c.answers()[..], [(_, Ok(_))]), "the command waits");
    c.core(1).sessions.current.time()
}

/// Resets the agreed time through node 1.
fn reset_time(c: &mut Cluster) -> Result<Applied> {
    let (reply, mut waiter) = reply(None);
    c.event(1, Event::Time(TimeEvent::Reset { reply }));
    c.tick_all(5);
    waiter.answer().expect("an answer")
}

fn health(c: &mut Cluster, id: NodeId) -> (Level, String) {
    let status = c.node(id).status();
    (status.health().level, status.health)
}

#[test]
fn r29_one_wrong_clock_neither_moves_nor_stops_the_agreed_time() {
    for (clocks, stamp) in [
        ([NOW + 7, NOW, NOW], NOW + 7),
        ([NOW + YEAR, NOW, NOW], NOW + 250),
        ([NOW - YEAR, NOW, NOW], NOW),
        ([NOW, NOW + YEAR, NOW], NOW),
        ([NOW, NOW, NOW - YEAR], NOW),
    ] {
        assert_eq!(time_after_a_command(&mut elected(&clocks)), stamp, "{clocks:?}");
    }
}

#[test]
fn r29_a_jump_of_the_leaders_clock_between_two_reports_does_not_carry_over() {
    let mut c = elected(&[NOW; 3]);
    c.at(1).now.wall_millis = NOW + YEAR;
    // The estimates advance with the two ticks for which the command waits.
    assert_eq!(time_after_a_command(&mut c), NOW + 250 + 200);
}

#[test]
fn r29_reports_that_have_waited_through_a_stall_backdate_no_command() {
    let mut c = elected(&[NOW; 3]);
    (0..c.core(1).config.heartbeat_tick)
        .for_each(|_| [3, 2, 1].into_iter().for_each(|id| c.tick(id)));
    let waiting = c.stabilize_except(|packet| packet.to == 1);
    assert_eq!(waiting.len(), 2);
    set_clocks(&mut c, &[NOW + 6000; 3]);
    let last = c.core(1).last_index();
    c.persist(1, "a");
    c.drive(1);
    waiting.into_iter().for_each(|packet| c.deliver(packet));
    c.drive(1);
    assert_eq!(c.core(1).last_index(), last, "the command waits");

    // It needs a round trip and no tick, and so does a command after a second stall.
    c.stabilize();
    assert!(matches!(c.answers()[..], [(_, Ok(_))]));
    assert_eq!(c.core(1).sessions.current.time(), NOW + 6000);
    set_clocks(&mut c, &[NOW + 12_000; 3]);
    c.persist(1, "b");
    c.drive(1);
    c.stabilize();
    assert_eq!(c.core(1).sessions.current.time(), NOW + 12_000);
}

#[test]
fn r29_a_leader_whose_clock_is_proven_to_be_ahead_delays_no_further_command() {
    let mut c = elected(&[NOW + YEAR, NOW, NOW]);
    time_after_a_command(&mut c);
    let last = c.core(1).last_index();
    c.append("b");
    assert_eq!(c.core(1).last_index(), last + 1);
}

#[test]
fn r29_every_member_names_the_wrong_clock_until_it_is_corrected() {
    let mut c = elected(&[NOW, NOW, NOW + YEAR]);
    c.tick_all(5);
    for id in 1..=3 {
        let (level, text) = health(&mut c, id);
        assert_eq!(level, Level::Degraded, "{text}");
        assert!(text.contains("the clock of node 3 is 365 days ahead of that of node 2"), "{text}");
    }
    set_clocks(&mut c, &[NOW; 3]);
    c.tick_all(5);
    assert_eq!([1, 2, 3].map(|id| health(&mut c, id).0), [Level::Healthy; 3]);
}

#[test]
fn r29_a_time_that_has_jumped_is_reported_and_can_be_set_back() {
    let mut c = elected(&[NOW + YEAR; 3]);
    assert_eq!(time_after_a_command(&mut c), NOW + YEAR);
    set_clocks(&mut c, &[NOW; 3]);
    c.tick_all(5);
    assert!(health(&mut c, 2).1.contains("the agreed time is 365 days ahead"));
    assert!(reset_time(&mut c).is_ok());
    c.restart(3);
    c.tick_all(5);
    assert_eq!([1, 2, 3].map(|id| c.core(id).sessions.current.time()), [NOW; 3]);
    assert_eq!(health(&mut c, 2).0, Level::Healthy);
}

#[test]
fn r29_the_time_is_not_set_back_to_a_clock_that_no_quorum_shares() {
    let mut c = elected(&[NOW; 2]);
    assert_eq!(time_after_a_command(&mut c), NOW);
    set_clocks(&mut c, &[NOW, NOW - YEAR]);
    c.tick_all(5);
    assert!(reset_time(&mut c).is_err_and(|e| e.to_string().contains("correct the clocks")));
    assert_eq!(c.core(1).sessions.current.time(), NOW);
}
