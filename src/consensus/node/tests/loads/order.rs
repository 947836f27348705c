//! The order of the queue, and the commands whose futures were dropped.

use super::callers::Arrival::{Burst, Open};
use super::callers::Load;
use super::{import, measured};

#[test]
fn r69_pipelined_lists_with_one_timeout_keep_their_order() {
    for node in [1, 2] {
        let mut c = measured(3);
        let arrival = Open { rate: 100., lasts: 0.06 };
        let lists = c.start(Load { arrival, node, ..import(100) });
        let renewals = c.start(Open { rate: 5., lasts: 5. }.into());
        c.run(7.);

        assert_eq!(c.report(lists).succeeded, 6);
        assert!(c.report(renewals).longest_wait < 1., "{:?}", c.report(renewals));
        let applied = c.applied().iter().filter(|command| command.load == lists);
        assert!(applied.is_sorted_by_key(|command| command.call), "from node {node}");
    }
}

#[test]
fn r69_renewals_pass_an_import_and_a_patient_write_that_stays_behind_it() {
    // The renewals come from node 2.
    for node in [1, 2, 3] {
        let mut c = measured(3);
        c.start(import(800));
        c.run(0.5);
        let write = c.start(Load { node, timeout: 60., ..Burst(1).into() });
        c.run(0.1);
        let renewals = c.start(Load { node: 2, ..Open { rate: 5., lasts: 4. }.into() });
        c.run(9.);

        let renewals = c.report(renewals);
        assert!(renewals.succeeded == 20 && renewals.longest_wait < 1., "{renewals:?}");
        assert_eq!(c.report(write).succeeded, 1);
        assert_eq!(c.applied().last().map(|command| command.load), Some(write), "node {node}");
    }
}

#[test]
fn r69_a_deadline_that_is_only_a_moment_earlier_passes_no_list() {
    for (timeout, passes) in [(59.95, false), (59.5, true)] {
        let mut c = measured(1);
        let list = c.start(import(200));
        c.start(Load { timeout, ..Burst(1).into() });
        c.run(3.);
        let last = c.applied().last().map(|command| command.load);
        assert_eq!(last == Some(list), passes, "{timeout}");
    }
}

#[test]
fn r69_no_command_passes_a_run_of_single_commands() {
    let mut c = measured(1);
    let patient = c.start(Load { timeout: 60., ..Burst(800).into() });
    c.run(0.5);
    let others = c.start(Open { rate: 10., lasts: 6. }.into());
    c.run(9.);

    assert_eq!(c.report(patient).succeeded, 800);
    let others = c.report(others);
    assert!(others.refused > 10 && others.succeeded > 10, "{others:?}");
    assert!(c.applied().is_sorted_by_key(|command| (command.load, command.call)));
}

#[test]
fn r69_the_dropped_commands_of_a_follower_survive_a_transfer_until_their_deadline() {
    // The old leader holds too much work to append it before it hands over.
    for (timeout, expected) in [(60., 800..=800), (4., 350..=450)] {
        let mut c = measured(3);
        let dropped = c.start(Load { node: 3, timeout, is_dropped: true, ..Burst(800).into() });
        c.run(1.);
        c.transfer(2);
        c.run(9.);

        assert!(c.leads(2));
        let applied = c.applied_of(dropped);
        assert!(expected.contains(&applied), "{applied} with a timeout of {timeout} s");
    }
}

#[test]
fn r69_an_overloaded_leader_that_stops_appends_what_can_be_in_time_only_for_a_dropped_command() {
    // At the stop, about 120 of the awaited commands are in the log.
    for (is_dropped, awaited_range, patient_count) in [(true, 300..500, 10), (false, 100..150, 0)] {
        let mut c = measured(1);
        let awaited = c.start(Burst(1000).into());
        let patient = c.start(Load { timeout: 60., is_dropped, ..Burst(10).into() });
        c.run(1.);
        assert!(c.health().contains("[store-overloaded 1]"), "{}", c.health());
        c.stop();
        c.run(11.);

        assert_eq!(c.applied_of(patient), patient_count);
        let report = c.report(awaited);
        assert!(awaited_range.contains(&report.succeeded), "{report:?}");
        assert_eq!((c.applied_of(awaited), report.late), (report.succeeded, 0));
    }
}
