//! Loads whose limit is the network. Their Stores are fast.

use std::time::Duration;

use super::callers::Arrival::{self, Burst, Closed, Open};
use super::callers::Load;
use super::cluster::TimedCluster;
use crate::config::Config;

fn linked(round_trip: f64, bandwidth: Option<f64>) -> TimedCluster {
    let mut c = TimedCluster::new(3);
    c.network.round_trip = round_trip;
    c.network.bandwidth = bandwidth;
    c
}

fn writes(bytes: usize, arrival: Arrival) -> Load {
    Load { bytes, cost: 100e-6, ..arrival.into() }
}

#[test]
fn r69_an_overloaded_link_stays_useful_and_recovers() {
    // The link carries 20 writes a second, which is a third of the load. It has 20 s for them.
    let mut c = linked(0.002, Some(2e6));
    let flood = c.start(writes(100_000, Open { rate: 60., lasts: 15. }));
    c.run(15.);
    assert!(c.health().contains("[log-overloaded 1]"), "{}", c.health());
    c.run(5.);
    let flood = c.report(flood);
    assert!(flood.succeeded >= 20 * 20 * 8 / 10 && flood.late < 10, "{flood:?}");

    let later = c.start(writes(100_000, Open { rate: 10., lasts: 2. }));
    c.run(5.);
    let later = c.report(later);
    assert!(later.succeeded == 20 && later.longest_wait < 0.5, "{later:?}");
    assert!(c.health().starts_with("healthy"), "{}", c.health());
}

#[test]
fn r69_a_distant_quorum_keeps_its_throughput() {
    // With 3 MB in flight, a window that stays at its least size would triple the wait.
    let mut c = linked(0.2, None);
    let calls = c.start(writes(50_000, Closed { workers: 60, lasts: 3. }));
    c.run(4.);
    let calls = c.report(calls);
    assert!(calls.succeeded == calls.sent && calls.mean_wait() < 0.3, "{calls:?}");
}

#[test]
fn r69_the_commit_of_a_small_entry_does_not_delay_a_moderate_burst() {
    let mut c = linked(0.2, None);
    c.start(writes(0, Burst(1)));
    c.run(1.);
    let burst = c.start(writes(40_000, Burst(20)));
    c.run(0.3);
    assert_eq!(c.report(burst).succeeded, 20, "one round trip is enough");
}

#[test]
fn r69_one_large_entry_on_a_narrow_link_causes_no_refusal() {
    let mut c = linked(0.002, Some(2e6));
    let small = c.start(writes(0, Open { rate: 20., lasts: 6. }));
    c.run(1.);
    let large = c.start(writes(6_000_000, Burst(1)));
    c.run(6.);
    assert_eq!((c.report(small).succeeded, c.report(large).succeeded), (120, 1));
}

#[test]
fn r69_a_first_burst_takes_two_commits_however_long_those_are() {
    for (round_trip, count) in [(0.2, 500), (1.5, 100), (1.5, 500)] {
        let mut c =
            TimedCluster::with_config(3, Config { election_tick: 150, ..Config::default() });
        c.network.round_trip = round_trip;
        c.start(writes(0, Burst(1)));
        c.run(2. * round_trip);
        let burst = c.start(writes(100_000, Burst(count)));
        // The Store needs a moment, too. Reports that travel for over 500 ms delay the timestamp (R29).
        c.run(2. * round_trip + 0.15 + (round_trip / 2. - 0.4).max(0.));
        assert_eq!(c.report(burst).succeeded, count, "{round_trip}: {:?}", c.report(burst));
    }
}

#[test]
fn r69_a_burst_takes_two_commits_although_the_quorum_was_near_before() {
    for (round_trip, timeout) in [(0.2, 5), (0.3, 2), (0.3, 1)] {
        let config = Config { request_timeout: Duration::from_secs(timeout), ..Config::default() };
        let mut c = TimedCluster::with_config(3, config);
        c.network.round_trip = 0.002;
        let small = c.start(writes(100, Open { rate: 20., lasts: 3. }));
        c.run(0.5);
        c.network.round_trip = round_trip;
        c.run(1.);

        let burst = c.start(Load { timeout: 60., ..writes(100_000, Burst(200)) });
        c.run(2. * round_trip + 0.1);
        assert_eq!(c.report(burst).succeeded, 200, "{timeout}: {:?}", c.report(burst));
        c.run(2.);
        assert_eq!(c.report(small).succeeded, 60, "{timeout}: {:?}", c.report(small));
    }
}

#[test]
fn r69_one_slow_commit_refuses_no_burst() {
    // The first megabyte takes three seconds, and the rest no time.
    let mut c = linked(0.002, Some(0.33e6));
    let burst = c.start(writes(100_000, Burst(100)));
    c.run(2.9);
    c.network.bandwidth = None;
    c.run(1.5);
    assert_eq!(c.report(burst).succeeded, 100, "{:?}", c.report(burst));
}
