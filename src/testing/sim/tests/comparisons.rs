//! Tests of idempotency keys and digests with a user's Store, and of typed state machines.

use crate::testing::flawed::{Flaw, Journal, Picks, Waiters};
use crate::testing::sim::{Mark, Plan, Subject, run_with};

/// Nodes crash, and start from snapshots. The plan asks for no keys.
const CRASHES: &str = "seed=1 seconds=8 think_ms=100 kill=1500 snapshot_entries=8 trailing=0";

fn plan(more: &str) -> Plan {
    format!("{CRASHES} {more}").parse().expect("a plan")
}

fn journal(flaw: Flaw) -> Subject {
    Subject::durable(Journal::opener(flaw), Journal::command, |_| Vec::new())
}

#[test]
fn only_a_store_that_remembers_answers_gets_keys() {
    for (flaw, more, repeats) in [(Flaw::None, "", true), (Flaw::TakesNoKeys, "keyed=80", false)] {
        let report = run_with(&plan(more), journal(flaw)).unwrap_or_else(|f| panic!("{f}"));
        assert_eq!(report.marks.count(Mark::KeyAgain) > 0, repeats, "{flaw:?}");
    }
}

#[test]
fn forgotten_keys_and_hidden_differences_are_found() {
    for (flaw, text) in [
        (Flaw::IgnoresKeys, "the Store ignores idempotency keys: it answers a repeat"),
        (Flaw::IgnoresKeysSilently, "repeated commands change the state"),
        (Flaw::KeysNotInSnapshot, "out of its snapshots: it answers a repeat"),
        (Flaw::KeysInMemory, "\" with the key \"key-"),
        (Flaw::Order, "after applying commands differs from that of node"),
        (Flaw::LinesInMemory, "after a start differs from"),
        (Flaw::LinesNotInSnapshot, "after restoring a snapshot differs from"),
    ] {
        let Err(failure) = run_with(&plan(""), journal(flaw)) else { panic!("{flaw:?} passes") };
        assert!(failure.reason.contains(text), "{flaw:?}: {failure}");
    }
    let alone = "seed=1 seconds=3 nodes=1".parse().expect("a plan");
    let failure = run_with(&alone, journal(Flaw::Order)).expect_err("a flaw");
    assert!(failure.reason.contains("differs from a Store that applies the log"), "{failure}");
}

#[test]
fn a_state_machine_is_compared_by_its_values() {
    let run = |picks| {
        run_with(&plan("keyed=30"), Subject::typed(move || Waiters::new(picks), Waiters::command))
    };
    let report = run(Picks::Lowest).unwrap_or_else(|f| panic!("{f}"));
    assert!(report.marks.count(Mark::KeyAgain) > 0 && report.marks.count(Mark::ReadOnLeader) > 0);
    for (picks, text) in
        [(Picks::FirstAsHolder, ".holder = "), (Picks::FirstAsReply, "{\"Wait\":{\"id\":")]
    {
        let failure = run(picks).expect_err("a flaw");
        assert!(failure.reason.contains(text), "{failure}");
    }
}
