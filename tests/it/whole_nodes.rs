//! The first seed of each simulator of whole nodes, and seeds that once failed. `prove` runs
//! thousands of others.
//!
//! As unit tests, these would compile nearly the whole library a second time.

use std::ops::Range;

use ::support::seed_count;
use raftline::testing::crash_states::Report;
use raftline::testing::sim::lifecycle::groups::tenants::{archive, verdict};
use raftline::testing::sim::lifecycle::groups::{flawed, tenants};
use raftline::testing::sim::lifecycle::{self, deploys, failures, groups, leaders, plain};

type Check = fn(Range<u64>, usize, bool) -> Report;

/// A seed with its simulator, and the events that it must reach. The newest come last.
const REGRESSIONS: &[(Check, u64, &[&str])] = &[
    // In these two, a replica with an older catalogue gets the leadership by a transfer.
    (tenants::check, 9_100_711, &[]),
    (tenants::check, 9_602_768, &[]),
    // A group is created on a full disk, and falls asleep before it raises its version (R51).
    (tenants::check, 9_102_271, &[]),
    // A restored group is deleted before its founder learns that it was published (R52).
    (tenants::check, 9_402_329, &[]),
    // A late write has the name of a part of a base (R55).
    (archive::check, 5040, &[]),
    // Restores run at the same time, and their order must repeat.
    (archive::check, 3_596_022_448_048, &[]),
    // An undo meets a group whose replacement was neither reported nor archived (R60).
    (archive::check, 170, &["undone behind a gap"]),
    // One group lags into the gap of another, which a restore extends (R59).
    (archive::check, 1_607_750_339_094, &[]),
    // A node with contents is killed between receiving its first snapshot and restoring it (R48).
    (plain::check, 43, &["contents kept twice"]),
    // An injected IO error hits a read of the scrub (R36).
    (lifecycle::check, 7_027_230_300_003_000, &["disk faults"]),
    // A node that only joins sees a claim. The claimant bootstraps, and is killed at once (R47).
    (lifecycle::check, 7_027_230_300_001_953, &["bootstraps"]),
    // The apply task of a killed node still applies entries while the next run opens the database.
    (failures::check, 1026, &["kills"]),
];

/// Runs each seed twice, and asserts that both runs are equal and keep all promises.
fn assert_holds(check: Check, seeds: Range<u64>, events: &[&str]) {
    let report = check(seeds.clone(), 1, true);
    assert!(report.failure.is_none(), "{:?}", report.failure);
    for event in events {
        assert!(report.counts.of(event) > 0, "seeds {seeds:?} reach no {event}");
    }
}

fn first_seeds() -> Range<u64> {
    0..seed_count(1)
}

#[test]
fn regressions_hold() {
    for (check, seed, events) in REGRESSIONS.iter().rev().take(seed_count(1) as usize) {
        assert_holds(*check, *seed..seed + 1, events);
    }
}

#[test]
fn whole_nodes_keep_their_promises_and_a_seed_repeats_its_run() {
    assert_holds(lifecycle::check, first_seeds(), &["acknowledged writes", "kills"]);
}

#[test]
fn the_plain_program_keeps_its_promises_and_a_seed_repeats_its_run() {
    assert_holds(plain::check, 0..seed_count(4), &["acknowledged writes", "first starts"]);
}

#[test]
fn skips_and_refusals_are_the_same_on_all_nodes_and_a_seed_repeats_its_run() {
    assert_holds(failures::check, 0..seed_count(2), &["skips", "refusals"]);
}

#[test]
fn many_groups_keep_their_promises_and_a_seed_repeats_its_run() {
    assert_holds(groups::check, first_seeds(), &["acknowledged writes", "rests"]);
}

#[test]
fn the_right_copies_survive_and_a_seed_repeats_its_run() {
    assert_holds(flawed::check, first_seeds(), &["resyncs"]);
}

#[test]
fn a_group_skips_a_command_and_a_seed_repeats_its_run() {
    assert_holds(flawed::skips::check, first_seeds(), &["replicas restarted with a skip"]);
}

#[test]
fn names_keep_their_promises_and_a_seed_repeats_its_run() {
    assert_holds(tenants::check, first_seeds(), &["acknowledged writes", "deletes"]);
}

#[test]
fn r55_past_states_are_right_and_a_seed_repeats_its_run() {
    assert_holds(archive::check, first_seeds(), &["opened points"]);
}

#[test]
fn forged_histories_are_refused() {
    let legal = "write 1 1/1/1; delete; miss; write 2 2/2/2; restore 2 1/1/1; read 2 1/1/1";
    assert_eq!(verdict(legal), "");
    for (script, expected) in [
        ("read 1; miss", "without a delete"),
        ("read 1; delete; read 2; read 3", "without a delete"),
        ("read 1; delete; miss; read 1", "and answers"),
        ("write 1 1/1/1; read 1", "no order"),
        ("write 1 1/1/1; delete; read 2 1/1/1", "another group"),
        ("write 1 1/1/1; delete; read 2 1/2/2", "T2: write 1"),
        ("write 1 1/1/1; restore 1; read 1 1/1/1", "T3"),
        ("write 1 1/1/2; delete; write 2 2/2/1", "T4: a gives"),
        ("write 1 1/1/1; elsewhere; write 2 2/2/1", "repeats"),
        ("read 1 wake-1/1/1 wake-1/1/2", "T5: wake-1"),
        ("read 1 wake/1/1", "no timer is due"),
        ("read 1 overdue/1/1", "overdue"),
        ("write 1 1/1/1/0; read 1 1/1/1/1", "T11: another replica"),
        ("write 2 1/2/1/0", "T11: a group begins"),
    ] {
        assert!(verdict(script).contains(expected), "{script}: {}", verdict(script));
    }
}

#[test]
fn r78_no_plan_of_a_deposed_leader_is_applied_late_and_a_seed_repeats_its_run() {
    assert_holds(leaders::check, 4..4 + seed_count(2), &["plans"]);
}

#[test]
fn r77_no_deploy_loses_an_acknowledged_order() {
    assert_holds(deploys::check, 1000..1000 + seed_count(6), &["refused reads"]);
}
