//! Tests of late timers, and of the time at which a log begins.

use crate::testing::store_suite::timed::{CORRECT, DIFFERING, PANICKING, Rule, Timed};
use crate::testing::store_suite::{Broken, Law, find_typed};

fn found(rule: Rule) -> Result<(), Broken> {
    find_typed(move || Timed::new(rule), Timed::command, 0..1)
}

#[test]
fn long_leases_a_look_back_and_a_periodic_timer_pass() {
    for rule in CORRECT {
        found(rule).unwrap_or_else(|broken| panic!("{rule:?}: {broken}"));
    }
}

#[test]
fn a_wake_that_panics_at_a_late_deadline_is_caught() {
    for rule in PANICKING {
        let Err(broken) = found(rule) else { panic!("{rule:?} passes") };
        assert!(broken.law == Law::Total && broken.detail.contains("a bug in wake"), "{broken}");
    }
}

#[test]
fn a_wake_that_differs_at_a_late_deadline_is_caught() {
    for rule in DIFFERING {
        let Err(broken) = found(rule) else { panic!("{rule:?} passes") };
        assert_eq!(broken.law, Law::Deterministic, "{broken}");
    }
}

#[test]
fn a_snapshot_that_rounds_to_whole_seconds_is_caught() {
    assert_eq!(found(Rule::Rounds).unwrap_err().law, Law::RestoredGoesOn);
}
