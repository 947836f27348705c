//! Tests of idempotency keys, digests, hidden order and typed state machines.

use crate::base::rng::sized;
use crate::testing::flawed::{Flaw, Journal, Picks, Waiters};
use crate::testing::store_suite::{Broken, Law, find_durable, find_typed};

fn found(flaw: Flaw) -> Result<(), Broken> {
    found_within(5, flaw)
}

fn found_within(seeds: u64, flaw: Flaw) -> Result<(), Broken> {
    let open = Journal::opener(flaw);
    find_durable(move |n| open(n as u64, false), Journal::command, |_| Vec::new(), 0..seeds)
}

#[track_caller]
fn assert_caught(cases: &[(Flaw, Law, &str)]) {
    for (flaw, law, text) in cases {
        let Err(broken) = found(*flaw) else { panic!("{flaw:?} is not found") };
        assert!(broken.law == *law && broken.detail.contains(text), "{flaw:?}: {broken}");
    }
}

#[test]
fn correct_stores_pass_whatever_order_they_write() {
    use Flaw::{EncodedMaps, EncodedMapsInJson, NoDigest, TakesNoKeys, UnsortedSnapshots};
    let unordered = [UnsortedSnapshots, EncodedMaps, EncodedMapsInJson];
    for flaw in [Flaw::None, TakesNoKeys, NoDigest].into_iter().chain(unordered) {
        found_within(sized(1, 5), flaw).unwrap_or_else(|broken| panic!("{flaw:?}: {broken}"));
    }
}

#[test]
fn forgotten_keys_are_caught_with_their_cause() {
    let law = Law::KeysAreRemembered;
    assert_caught(&[
        (Flaw::IgnoresKeys, law, "ignores the key"),
        (Flaw::IgnoresKeys, law, "\" with the key \"key-"),
        (Flaw::IgnoresKeysSilently, law, "ignores the key"),
        (Flaw::ForgetsRejections, law, "instead of the rejection \"not now\""),
        (Flaw::KeysInMemory, law, "forgets keys in a restart"),
        (Flaw::KeysNotInSnapshot, law, "answers into the snapshot"),
        (Flaw::KeysSurviveRestore, law, "keeps its old keys"),
        (Flaw::AcceptsReusedKeys, law, "reports success for another command"),
    ]);
}

#[test]
fn differences_that_no_query_shows_are_caught() {
    assert_caught(&[
        (Flaw::Order, Law::Deterministic, "the digest of the state"),
        (Flaw::OrderWithoutDigest, Law::Deterministic, "order of a HashMap"),
        (Flaw::LinesNotInSnapshot, Law::RestoreIsExact, "the digest of the state"),
        (Flaw::LinesInMemory, Law::CrashRecovers, "the digest of the state"),
    ]);
}

#[test]
fn causes_of_false_alarms_are_caught() {
    assert_caught(&[
        (Flaw::DigestCounts, Law::DigestIsStable, "false alarms"),
        (Flaw::DigestOfMark, Law::Deterministic, "such as the mark"),
        (Flaw::DigestIsLive, Law::ViewStaysAsItIs, "the view that digest has returned"),
        (Flaw::UnsortedReplies, Law::Deterministic, "although replies_are_comparable is true"),
    ]);
}

#[test]
fn a_state_machine_is_compared_by_its_values() {
    let found = |picks| find_typed(move || Waiters::new(picks), Waiters::command, 0..3);
    found(Picks::Lowest).unwrap();
    for (picks, texts) in [
        (Picks::FirstAsHolder, ["the state has .holder = ", " instead of .holder = "]),
        (Picks::FirstAsReply, ["the command {\"Wait\":{\"id\":", " gives [1] = "]),
    ] {
        let broken = found(picks).unwrap_err();
        assert_eq!(broken.law, Law::Deterministic, "{broken}");
        assert!(texts.iter().all(|text| broken.detail.contains(text)), "{broken}");
    }
}
