//! What a leader refuses when its Store is the limit, and when it stops refusing.

use super::callers::Arrival::{Burst, Closed, Open};
use super::callers::Load;
use super::{import, measured};

#[test]
fn r69_a_slow_store_is_named_as_the_cause_although_commits_take_time() {
    let mut c = measured(3);
    c.network.round_trip = 0.05;
    c.start(Open { rate: 300., lasts: 7. }.into());
    c.run(5.);
    // An entry waits for its commit at only some of the ticks.
    for _ in 0..20 {
        c.run(0.1);
        assert!(c.health().contains("[store-overloaded 1]"), "{}", c.health());
    }
}

#[test]
fn r69_the_refusals_after_one_pause_end_although_callers_use_most_of_their_time() {
    let mut c = measured(1);
    let workers = c.start(Load { timeout: 1., ..Closed { workers: 65, lasts: 20. }.into() });
    c.run(3.);
    c.start(Load { cost: 0.6, ..Burst(1).into() });
    c.run(17.);

    let workers = c.report(workers);
    assert!(workers.refused > 0 && workers.last_failure < 11., "{workers:?}");
    assert!(c.health().starts_with("healthy"), "{}", c.health());
}

#[test]
fn r69_a_store_that_is_briefly_a_little_slower_causes_no_refusal() {
    let mut c = measured(1);
    // At this speed the burst would take 5.4 s. It takes 4.8 s.
    c.store(1).per_command = 0.0015;
    let burst = c.start(Burst(470).into());
    c.run(0.6);
    c.store(1).per_command = 0.;
    c.run(5.);
    assert_eq!(c.report(burst).succeeded, 470, "{:?}", c.report(burst));
}

#[test]
fn r69_an_overloaded_store_whose_speed_varies_replies_in_time() {
    let mut c = measured(1);
    c.store(1).noise = 0.4;
    let calls = c.start(Open { rate: 200., lasts: 20. }.into());
    c.run(25.);
    let calls = c.report(calls);
    assert!(calls.succeeded > 2000 && calls.late < 50, "{calls:?}");
}

#[test]
fn r69_long_lists_fail_whole_under_overload() {
    let mut c = measured(1);
    let lists = c.start(Load { length: 50, ..Open { rate: 6., lasts: 12. }.into() });
    c.run(17.);
    let lists = c.report(lists);
    assert!(lists.succeeded > 25 && lists.refused > 30, "{lists:?}");
    assert!(lists.cut <= 5 && lists.late == 0, "{lists:?}");
}

#[test]
fn r69_short_lists_do_not_starve_beside_too_many_single_commands() {
    let mut c = measured(1);
    c.start(Open { rate: 200., lasts: 21. }.into());
    c.run(6.);
    let lists = c.start(Load { length: 4, ..Open { rate: 8., lasts: 10. }.into() });
    c.run(15.);
    let lists = c.report(lists);
    assert!(lists.succeeded > lists.sent / 6, "{lists:?}");
}

#[test]
fn r69_a_forecast_alone_refuses_no_list() {
    let mut c = measured(1);
    c.start(Burst(250).into());
    // At the measured cost, these would take 10 s.
    let singles = c.start(Load { cost: 100e-6, ..Burst(500).into() });
    let list = c.start(Load { cost: 100e-6, length: 500, ..Burst(1).into() });
    c.run(1.);
    assert!(c.health().contains("[store-overloaded 1]"), "{}", c.health());
    c.run(4.);
    assert_eq!((c.report(singles).succeeded, c.report(list).succeeded), (500, 1));
}

#[test]
fn r69_an_import_that_looks_hopeless_begins_and_is_only_cut() {
    // Either import seems to need 20 s, and has about 8 s left when it is next.
    for (cost, expected) in [(0.01, 600..=1000), (0.001, 2000..=2000)] {
        let mut c = measured(1);
        c.start(Open { rate: 200., lasts: 8. }.into());
        c.run(6.);
        let list = c.start(Load { cost, timeout: 15., ..import(2000) });
        c.run(16.);

        let applied = c.applied_of(list);
        assert!(expected.contains(&applied), "{applied} commands of {cost} s");
        assert_eq!(c.report(list).late, 0);
    }
}
