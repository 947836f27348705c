//! Timers that are pending after the last command.

use std::fs;

use super::super::file::{Recorded, read};
use super::{Checked, Recording, Version, assert_says, compatible, new_path};
use crate::testing::store_suite::timed::{CORRECT, DIFFERING, PANICKING, Rule, Timed};

fn version(rule: Rule) -> Version {
    Version::new(move || Recording::typed(0, move || Timed::new(rule)), || vec![0, 1, 2, 0])
}

fn record(rule: Rule) -> Checked {
    (version(rule).record)(&new_path().1, 0)
}

#[test]
fn long_leases_a_look_back_and_a_periodic_timer_pass() {
    for rule in CORRECT {
        compatible(&version(rule), &version(rule));
    }
}

#[test]
fn a_wake_that_panics_at_a_late_deadline_is_caught() {
    for rule in PANICKING {
        let Err(error) = record(rule) else { panic!("{rule:?} passes") };
        assert_says(&error, &["wake panicked: a bug in wake"]);
    }
}

#[test]
fn a_wake_that_differs_at_a_late_deadline_is_caught() {
    for rule in DIFFERING {
        let Err(error) = record(rule) else { panic!("{rule:?} passes") };
        assert_says(&error, &["does not reproduce its own recording", "the wake"]);
    }
}

#[test]
fn a_snapshot_that_rounds_to_whole_seconds_is_caught() {
    assert_says(&record(Rule::Rounds).unwrap_err(), &["only after restoring the snapshot"]);
}

#[test]
fn the_wakes_are_in_the_file_where_earlier_releases_ignore_them() {
    let (_dir, path) = version(Rule::Expires(900)).recorded();
    let wakes = read(&path).unwrap().logs.remove(0).wakes.unwrap();
    assert_eq!(wakes.entries.len(), 3);

    // This is how they read the body.
    let mut earlier: Recorded = bincode::deserialize(&fs::read(path).unwrap()[26..]).unwrap();
    assert_eq!(earlier.logs.remove(0).entries.len(), 4);
}
