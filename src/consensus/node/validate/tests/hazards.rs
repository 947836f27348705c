//! What hostile messages do to the bare engine (H9-H11), and that the gate refuses them.
//!
//! If a case no longer panics in the bare engine, raft-rs has changed: reconsider the rule.

use super::*;

/// Checks that the gate refuses the message for the expected reason. Then steps the engine with it
/// anyway. Returns the engine, or None if it has panicked.
#[track_caller]
fn bypass(mut engine: Engine, m: Message, expected: Expected) -> Option<Engine> {
    let reject = engine.check(m.clone()).expect_err("the gate admits it");
    assert!(expected(&reject), "{reject:?}");
    catch_unwind(AssertUnwindSafe(|| drop(engine.node.step(m)))).ok().map(|()| engine)
}

/// Like [`bypass`]. Returns whether the engine panics, at once or within 40 ticks.
#[track_caller]
fn panics(engine: Engine, m: Message, expected: Expected) -> bool {
    let Some(mut engine) = bypass(engine, m, expected) else { return true };
    let run = || {
        engine.sync();
        for _ in 0..40 {
            engine.node.tick();
            engine.sync();
        }
    };
    catch_unwind(AssertUnwindSafe(run)).is_err()
}

#[test]
fn twelve_messages_panic_the_bare_engine_and_the_gate_refuses_each() {
    let (follower, leader) = (Engine::follower, Engine::leader);
    let (term, range) = (is!(Reject::Term { .. }), is!(Reject::OutOfRange { .. }));
    let commits_too_much = Message { commit: 9, ..message(T::MsgHeartbeat, 2, 2) };
    assert!(panics(follower(), commits_too_much, is!(Reject::LostLog { .. })));
    // A node that was never in a term answers a vote request without a term in term 0.
    for kind in [T::MsgRequestVote, T::MsgRequestPreVote] {
        let without_term = Message { index: 99, log_term: 9, ..message(kind, 2, 0) };
        assert!(panics(Engine::unborn(), without_term, term), "{kind:?}");
    }
    // A proposal without entries, and a read without a context.
    assert!(panics(leader(), message(T::MsgPropose, 2, 0), is!(Reject::LocalType { .. })));
    assert!(panics(leader(), message(T::MsgReadIndex, 2, 0), is!(Reject::ReadContext { .. })));
    // An append beyond the log, and one with a hole.
    assert!(panics(follower(), append(2, 2, (50, 0), &[2]), is!(Reject::Position { .. })));
    let hole = Message { index: 6, ..append(2, 2, (12, 2), &[2]) };
    assert!(panics(follower(), hole, is!(Reject::Gap { .. })));
    // A snapshot in which this node is both voter and learner, and one without voters.
    for voters in [vec![1, 2], vec![]] {
        let mut m = snapshot(2, 2, (10, 2));
        meta(&mut m).set_conf_state((voters, vec![1]).into());
        assert!(panics(follower(), m, is!(Reject::ConfState { .. })));
    }
    // The largest numbers overflow silently in builds without overflow checks.
    let is_silent = !cfg!(debug_assertions);
    assert!(panics(follower(), snapshot(2, 2, (u64::MAX, 2)), range) || is_silent);
    assert!(panics(follower(), append(2, u64::MAX, (0, 0), &[]), term) || is_silent);
    assert!(panics(leader(), ack(2, u64::MAX), range) || is_silent);
}

#[test]
fn four_messages_harm_the_bare_engine_and_the_gate_refuses_each() {
    let harm = |engine, m, expected: Expected| {
        let mut engine = bypass(engine, m, expected).expect("no panic");
        engine.write();
        engine.sync_once();
        engine
    };
    let e = harm(Engine::follower(), append(2, 2, (1000, 0), &[]), is!(Reject::Position { .. }));
    assert!(e.sent.iter().any(|m| m.index == 1000 && !m.reject), "a phantom acknowledgement");
    let e = harm(Engine::follower(), append(2, 0, (6, 2), &[2]), is!(Reject::Term { .. }));
    assert_eq!(e.last(), 7, "an append of term 0 is accepted");
    let order = message(T::MsgTimeoutNow, 99, 2);
    let e = harm(Engine::follower(), order, is!(Reject::CampaignNotWanted { .. }));
    assert_eq!(e.node.raft.state, StateRole::Candidate, "a stranger starts a campaign");
    let beat = message(T::MsgHeartbeat, 5, 1003);
    let e = harm(Engine::leader(), beat, is!(Reject::RemovedSender { .. }));
    assert_eq!(e.node.raft.leader_id, 5, "a removed member leads");
}

#[test]
fn a_campaign_in_the_middle_of_an_install_panics_the_bare_engine_and_is_refused() {
    let order = message(T::MsgTimeoutNow, 2, 2);
    assert!(bypass(Engine::installing(), order, is!(Reject::CampaignTooEarly)).is_none());
}

#[test]
fn a_vote_before_the_log_is_durable_panics_the_bare_engine_and_is_refused() {
    let mut engine = Engine::writing();
    engine.node.step(message(T::MsgTimeoutNow, 2, 2)).unwrap();
    assert_eq!(engine.node.raft.state, StateRole::Candidate);
    let grant = message(T::MsgRequestVoteResponse, 2, 3);
    assert!(bypass(engine, grant, is!(Reject::VoteNotAsked)).is_none());
}
