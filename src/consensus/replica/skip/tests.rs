//! The verdicts of node 1 of three voters on entry 7.

use super::*;

const HELD: Held = Held { floor: 1, seen: 0, last: 7, protocol: 3 };

fn failed(culprit: Culprit) -> Note {
    Note::Failed { first: 7, last: 7, unapplied: 7, culprit }
}

fn skipped(position: u32) -> Note {
    Note::SkippedCommand { index: 7, position }
}

fn listed(notes: &[Note]) -> Skips {
    Skips::new(&[7], notes, HELD)
}

fn failed_at(position: u32) -> Skips {
    listed(&[failed(Culprit::Command(position))])
}

/// `others` are the nodes from 2 on, each with the index that its Store has reached.
fn verdict(own: &Skips, is_whole: bool, others: &[(&Skips, Index)]) -> String {
    let answers = (2..).zip(others.iter().map(|(skips, at)| skips.standing(7, *at))).collect();
    let poll = Poll { own: 1, voters: vec![1, 2, 3], answers, ..Poll::default() };
    match own.decide(7, is_whole, &poll) {
        Ok(Verdict::Skip(positions)) => format!("{positions:?}"),
        Ok(Verdict::Wait(reason)) => format!("wait: {reason}"),
        Err(error) => error.to_string().split(['.', ',']).nth(1).unwrap().trim().to_owned(),
    }
}

#[test]
fn r35_a_command_is_skipped_once_a_quorum_has_failed_at_its_entry() {
    let (exact, fresh) = (failed_at(2), listed(&[]));
    let vague =
        listed(&[Note::Failed { first: 6, last: 9, unapplied: 6, culprit: Culprit::Unknown }]);
    let full = listed(&[Note::Failed { first: 7, last: 7, unapplied: 0, culprit: Culprit::Entry }]);
    assert_eq!(verdict(&exact, false, &[(&vague, 5)]), "{2}");
    assert_eq!(verdict(&fresh, false, &[(&exact, 6), (&exact, 6)]), "{2}");
    for other in [&fresh, &full] {
        assert!(verdict(&exact, false, &[(other, 6)]).starts_with("wait: too few voters"));
    }
    // Node 4 is a learner.
    assert!(verdict(&exact, false, &[(&fresh, 6), (&fresh, 6), (&exact, 6)]).starts_with("wait"));
    // These nodes try the entry, which adds what is missing.
    assert_eq!(verdict(&fresh, false, &[(&exact, 6)]), "{}");
    assert_eq!(verdict(&vague, false, &[(&vague, 5)]), "{}");
    let aborted = listed(&[Note::Applying { first: 7, last: 7 }]);
    assert_eq!(verdict(&aborted, false, &[(&aborted, 6)]), format!("{{{ALL}}}"));
    assert_eq!(verdict(&aborted, false, &[(&exact, 6)]), "{2}");
    assert!(verdict(&exact, false, &[(&failed_at(3), 6)]).starts_with("because node 2 has failed"));
}

#[test]
fn r35_nothing_is_skipped_that_a_member_has_applied_or_may_apply() {
    let own = failed_at(2);
    let unlisted = Skips::new(&[], &[], HELD);
    let durable = Skips::new(&[], &[], Held { floor: 7, ..HELD });
    let replaying = Skips::new(&[7], &[], Held { seen: 7, ..HELD });
    let applied = "because node 3 has applied it";
    for (third, expected) in [
        ((&unlisted, 7), applied),
        ((&durable, 0), applied),
        ((&listed(&[skipped(3)]), 7), applied),
        ((&unlisted, 6), "wait: node 3 may still apply it"),
        ((&replaying, 6), "wait: node 3 may still apply it"),
    ] {
        assert_eq!(verdict(&own, false, &[(&own, 6), third]), expected);
    }
    assert_eq!(verdict(&replaying, false, &[(&own, 6), (&own, 6)]), "{}");
    let answers = vec![(2, own.standing(7, 6))];
    let poll = Poll { own: 1, voters: vec![1, 2, 3], answers, silent: vec![3], awaited: Some(3) };
    assert!(matches!(own.decide(7, false, &poll), Ok(Verdict::Wait(_))));
}

#[test]
fn r35_a_replica_follows_recorded_skips_and_a_second_command_needs_its_own_quorum() {
    let (done, from_snapshot) =
        (listed(&[skipped(2)]), Skips::new(&[], &[], Held { floor: 9, ..HELD }));
    let fixed = Skips::new(&[], &[failed(Culprit::Command(2))], HELD);
    assert!(fixed.concerns(7));
    for own in [&listed(&[]), &failed_at(2), &fixed] {
        assert_eq!(verdict(own, false, &[(&done, 9), (&from_snapshot, 9)]), "{2}");
    }
    let again = listed(&[skipped(2), failed(Culprit::Isolated(4))]);
    assert_eq!((done.settled(7), again.settled(7)), (Some([2].into()), None));
    assert!(verdict(&again, false, &[(&failed_at(2), 6)]).starts_with("wait"));
    assert_eq!(verdict(&again, false, &[(&again, 6)]), "{2, 4}");
}

#[test]
fn r35_a_start_refuses_an_entry_that_the_node_has_applied() {
    let past = Held { floor: 7, ..HELD };
    let later = Note::Failed { first: 8, last: 8, unapplied: 8, culprit: Culprit::Unknown };
    for skips in [Skips::new(&[7], &[], past), listed(&[later])] {
        assert!(matches!(skips.admit(), Err(Error::Config { field: "skip_apply", .. })));
    }
    for note in [Note::Skipped(7), skipped(2), Note::Listed(7)] {
        assert_eq!(Skips::new(&[7], &[note], past).admit().unwrap(), (vec![], vec![]));
    }
    let changed = Skips::new(&[8], &[Note::Listed(7)], HELD).admit().unwrap();
    assert_eq!(changed, (vec![Note::Listed(8)], vec![Note::Listed(7)]));
}

#[test]
fn r35_the_skips_of_release_0_2_stay_whole() {
    let old = Held { floor: 7, seen: 7, last: 7, protocol: 2 };
    assert_eq!(Skips::new(&[7], &[], old).admit().unwrap().0, [Note::Listed(7)]);
    let (own, upgraded) =
        (Skips::new(&[7], &[], Held { floor: 1, ..old }), Skips::new(&[], &[], old));
    assert_eq!(verdict(&own, true, &[(&upgraded, 9), (&own, 6)]), format!("{{{ALL}}}"));
    let unlisted = Skips::new(&[], &[], Held { floor: 1, ..old });
    assert_eq!(verdict(&own, true, &[(&unlisted, 7)]), "because node 2 has applied it");
}

#[test]
fn r35_a_node_that_has_failed_in_a_batch_waits_for_the_members_and_follows_them() {
    let batch = Note::Failed { first: 5, last: 9, unapplied: 5, culprit: Culprit::Unknown };
    let mut own = Skips::new(&[], &[batch], HELD);
    let concerned = |own: &Skips| Vec::from_iter((4..=10).filter(|index| own.concerns(*index)));
    assert_eq!(concerned(&own), [5, 6, 7, 8, 9]);
    let mut poll = Poll { own: 1, voters: vec![1, 2, 3], awaited: Some(2), ..Poll::default() };
    assert!(matches!(own.decide(5, false, &poll), Ok(Verdict::Wait(_))));
    let done = listed(&[skipped(2)]);
    (poll.answers, poll.awaited) = (vec![(2, done.standing(5, 9))], None);
    own.learn(5, &poll);
    assert_eq!(concerned(&own), [7, 8, 9]);
    assert_eq!(verdict(&own, false, &[(&done, 9)]), "{2}");
    poll.answers = vec![(2, done.standing(7, 9))];
    own.learn(7, &poll);
    assert!(!own.concerns(8));
}

#[test]
fn r35_a_failed_batch_is_remembered_until_its_last_entry_is_applied() {
    let batch = Note::Failed { first: 5, last: 9, unapplied: 5, culprit: Culprit::Unknown };
    let (kept, _) = Skips::new(&[], &[batch], HELD).admit().unwrap();
    let mut next = Skips::new(&[], &kept, HELD);
    assert_eq!(Vec::from_iter((4..=10).filter(|index| next.concerns(*index))), [5, 6, 7, 8, 9]);
    // It may have applied the entry since, so it does not count as failed.
    assert_eq!(next.standing(7, 0).failed, None);
    assert_eq!((next.take_settled(8), next.take_settled(9)), (vec![], kept));
}

#[test]
fn r35_a_silent_member_is_asked_about_each_entry_of_a_failed_batch_but_awaited_once() {
    let batch = Note::Failed { first: 5, last: 9, unapplied: 5, culprit: Culprit::Unknown };
    let mut own = Skips::new(&[9], &[batch], HELD);
    let silent = |silent, awaited| Poll { silent, awaited, ..Poll::default() };
    own.learn(5, &silent(vec![2, 3], Some(3)));
    assert!(own.concerns(6) && own.awaits(6, 2));
    own.learn(6, &silent(vec![2, 3], None));
    assert!(own.concerns(7) && !own.awaits(7, 2) && own.awaits(9, 2));
    own.learn(7, &silent(vec![3], None));
    assert!(own.concerns(8) && own.awaits(8, 2) && !own.awaits(8, 3));
}

#[test]
fn r54_a_command_that_has_hung_is_skipped_only_if_every_member_answers() {
    let hung = listed(&[failed(Culprit::Hung(2))]);
    assert_eq!(verdict(&hung, false, &[(&hung, 6), (&hung, 6)]), "{2}");
    for (own, other) in [(&hung, &failed_at(2)), (&failed_at(2), &hung)] {
        let (voters, answers) = (vec![1, 2, 3], vec![(2, other.standing(7, 6))]);
        let poll = Poll { own: 1, voters, answers, silent: vec![3], awaited: None };
        assert!(matches!(own.decide(7, false, &poll), Ok(Verdict::Wait(_))));
    }
}
