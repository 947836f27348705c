//! How much work a leader gives to its Store at once.

use super::callers::Arrival::{Burst, Closed, Open};
use super::callers::{Load, Report};
use super::cluster::TimedCluster;
use super::{import, measure, seconds};
use crate::config::Config;

/// The longest wait of the calls that pass an import.
fn wait_beside_import(request_timeout: f64) -> f64 {
    let config = Config { request_timeout: seconds(request_timeout), ..Config::default() };
    let mut c = TimedCluster::with_config(1, config);
    measure(&mut c);
    c.start(import(600));
    c.run(1.);
    let calls = c.start(Load { timeout: 1., ..Open { rate: 5., lasts: 3. }.into() });
    c.run(6.);
    assert_eq!(c.report(calls).succeeded, 15, "{:?}", c.report(calls));
    c.report(calls).longest_wait
}

/// Offers 200 commands a second for 20 s, to a Store whose batches have this fixed time.
fn overload_with_syncs(per_batch: f64) -> Report {
    let mut c = TimedCluster::new(1);
    c.store(1).per_batch = per_batch;
    for (count, time) in [(1, 1.), (8, 1.), (30, 2.)] {
        c.start(Burst(count).into());
        c.run(time);
    }
    let calls = c.start(Open { rate: 200., lasts: 20. }.into());
    c.run(25.);
    *c.report(calls)
}

#[test]
fn r69_a_store_that_was_never_measured_gets_a_burst_in_parts() {
    let mut c = TimedCluster::new(1);
    let burst = c.start(Load { cost: 400e-6, ..Burst(8000).into() });
    c.run(1.6);
    assert!(c.report(burst).succeeded > 0, "the whole burst is one batch of 3.2 s");
}

#[test]
fn r69_a_store_that_has_had_only_lone_commands_does_not_get_a_whole_import() {
    let mut c = TimedCluster::new(1);
    c.start(Closed { workers: 1, lasts: 1. }.into());
    c.run(1.1);
    c.start(import(1000));
    c.run(0.5);
    let calls = c.start(Open { rate: 5., lasts: 3. }.into());
    c.run(8.);
    assert_eq!(c.report(calls).succeeded, 15, "{:?}", c.report(calls));
}

#[test]
fn r69_batches_of_a_few_commands_grow_quickly_once_syncs_have_become_slow() {
    let mut c = TimedCluster::new(1);
    for (per_batch, lasts) in [(0.002, 0.1), (0.3, 8.)] {
        c.store(1).per_batch = per_batch;
        c.start(Load { cost: 0., ..Closed { workers: 3, lasts }.into() });
        c.run(lasts + 1.);
    }
    let burst = c.start(Load { cost: 0., ..Burst(100).into() });
    c.run(5.);
    let burst = c.report(burst);
    assert!(burst.succeeded == 100 && burst.longest_wait < 1.5, "{burst:?}");
}

#[test]
fn r69_a_long_request_timeout_does_not_lengthen_the_wait_beside_an_import() {
    let wait = wait_beside_import(60.);
    assert!(wait < 0.7, "{wait}");
}

#[test]
fn r69_a_short_request_timeout_shortens_the_wait_beside_an_import() {
    let wait = wait_beside_import(1.);
    assert!(wait < 0.3, "{wait}");
}

#[test]
fn r69_an_overloaded_store_with_syncs_spends_most_of_its_time_on_commands() {
    let calls = overload_with_syncs(0.1);
    assert!(calls.succeeded > 1750, "{calls:?}");
}

#[test]
fn r69_the_batches_of_a_store_with_slow_syncs_end_in_time_for_most_callers() {
    let calls = overload_with_syncs(0.3);
    assert!(calls.succeeded > 3 * calls.late, "{calls:?}");
}

#[test]
fn r69_the_forecast_of_a_reply_includes_slow_syncs() {
    let calls = overload_with_syncs(0.8);
    assert!(calls.succeeded > calls.late, "{calls:?}");
}
