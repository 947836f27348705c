//! R17: a change that takes a vote away counts only the voters that answer after it was asked for.

use super::calls::{Answer, join};
use super::cluster::Cluster;
use crate::consensus::node::event::Change;
use crate::consensus::node::hosting::Placement;
use crate::error::Result;
use crate::testing::stepped::disk::incarnation;

/// A quiet cluster that node 1 leads.
fn quiet(nodes: u64) -> Cluster {
    let mut c = Cluster::new(1).led(nodes);
    c.tick_all(20);
    c
}

fn only_answer(c: &mut Cluster) -> Result<Answer> {
    let mut answers = c.answers();
    assert_eq!(answers.len(), 1);
    answers.remove(0).1
}

fn assert_refused(c: &mut Cluster) {
    let error = only_answer(c).expect_err("the change is refused").to_string();
    assert!(error.contains("this would lose the quorum"), "{error}");
}

#[test]
fn r17_no_vote_is_taken_away_just_after_a_crash() {
    let changes = [
        Change::Remove { node_id: 2 },
        Change::Remove { node_id: 1 },
        Change::Demote { node_id: 2 },
        Change::Leave { node_id: 2, incarnation: incarnation(2, 0) },
        Change::Replace { old: 2, new: 3 },
        Change::SetMembers { voters: vec![1, 3], learners: vec![2] },
    ];
    for change in changes {
        let mut c = quiet(3);
        c.crash(3);
        c.change(2, change.clone(), "");
        c.tick_all(15);
        assert_refused(&mut c);

        c.propose(1, "a");
        c.drive(1);
        c.stabilize();
        assert!(only_answer(&mut c).is_ok(), "{change:?}");
    }
}

#[test]
fn r17_a_response_from_before_the_request_answers_no_roll_call() {
    let mut c = quiet(3);
    // Node 3 answers the roll call of another request, and its response is delayed.
    c.change(1, Change::Remove { node_id: 2 }, "");
    c.drive(1);
    let delayed = c.stabilize_except(|packet| packet.from == 3);
    assert!(!delayed.is_empty());
    c.calls.clear();
    c.crash(3);
    c.tick(1);

    c.change(1, Change::Demote { node_id: 2 }, "");
    c.drive(1);
    c.net.extend(delayed);
    c.tick_all(15);
    assert_refused(&mut c);
}

#[test]
fn r17_a_roll_call_takes_one_round_trip_and_needs_only_a_quorum() {
    let mut c = quiet(5);
    c.crash(5);
    c.change(1, Change::Remove { node_id: 2 }, "");
    c.drive(1);
    c.stabilize();
    assert_eq!(c.core(1).incoming_voters(), [1, 3, 4, 5]);
}

#[test]
fn r17_a_lost_roll_call_is_repeated_and_later_changes_wait_for_it() {
    let mut c = quiet(3);
    c.change(1, Change::Remove { node_id: 2 }, "remove");
    c.change(1, join(4, false), "join");
    c.drive(1);
    c.net.clear();
    c.tick_all(4);
    let answers = c.answers();
    let done = answers.iter().filter(|(_, answer)| answer.is_ok()).map(|(call, _)| &call.name);
    assert_eq!(Vec::from_iter(done), ["remove", "join"]);
    assert!(matches!(&answers[0].1, Ok(Answer::Members(m, _)) if m.by_node(4).is_none()));
}

#[test]
fn r17_a_voter_that_is_heard_but_answers_no_roll_call_does_not_count() {
    let mut c = quiet(3);
    c.cut.insert((1, 3));
    c.change(1, Change::Remove { node_id: 2 }, "");
    for _ in 0..15 {
        let core = c.core(1);
        core.peers.entry(3).heard = Some(core.tick);
        c.tick_leader(1);
    }
    assert_refused(&mut c);
}

#[test]
fn r17_a_group_gives_up_no_replica_just_after_a_crash() {
    let mut c = quiet(3);
    c.crash(3);
    let mut members = c.core(1).members().to_vec();
    members.retain(|member| member.raft_id != 2);
    c.core(1).hosting.placement = Placement { members, next_raft_id: 4, ..Placement::default() };
    c.tick_all(30);
    assert_eq!(c.core(1).incoming_voters(), [1, 2, 3]);

    c.restart(3);
    c.tick_all(10);
    assert_eq!(c.core(1).incoming_voters(), [1, 3]);
}

#[test]
fn r17_a_dead_voter_is_not_removed_just_after_another_crash() {
    let mut c = quiet(3);
    c.crash(2);
    c.tick_all(20);
    let last = c.core(1).last_index();
    c.crash(3);
    c.core(1).limits.remove_dead_after = Some(15);
    c.tick_all(5);
    assert_eq!(c.core(1).last_index(), last, "node 2 would commit its removal when it returns");
}
