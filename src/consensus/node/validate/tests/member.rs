//! Rules 6 and 7: votes, responses, reads.

use super::*;

/// A response to [`Engine::leader`] that rejects the append after `index`.
fn rejection(from: RaftId, index: Index) -> Message {
    Message { reject: true, reject_hint: 6, log_term: 2, ..ack(from, index) }
}

#[test]
fn rule_6_refuses_malformed_votes() {
    let future = is!(Reject::FutureTerm { .. });
    for kind in [T::MsgRequestVote, T::MsgRequestPreVote] {
        let valid = Valid::new(Engine::follower(), vote(kind));
        valid.rejects("commit beyond the log", |m| m.commit = 7, is!(Reject::Beyond { .. }));
        valid.rejects("log of the campaign", |m| m.log_term = 3, future);
        valid.rejects("commit of the future", |m| m.commit_term = 4, future);
        valid.rejects(
            "term 0",
            |m| m.log_term = 0,
            is!(Reject::Position { index: 6, log_term: 0 }),
        );
    }
    assert_eq!(Engine::follower().check(message(T::MsgRequestVote, 3, 3)), Ok(()));
    let response = message(T::MsgRequestVoteResponse, 3, 3);
    let refusal = Message { reject: true, commit: 5, commit_term: 2, ..response };
    Valid::new(Engine::candidate(), refusal).rejects("future", |m| m.commit_term = 4, future);
}

#[test]
fn rule_6_refuses_votes_that_were_not_asked_for() {
    let pre_vote = |term| message(T::MsgRequestPreVoteResponse, 2, term);
    let mut e = Engine::writing();
    e.node.campaign().unwrap();
    for term in [3, 2] {
        assert_eq!(e.check(pre_vote(term)), Err(Reject::VoteNotAsked));
    }
    assert_eq!(
        Reject::VoteNotAsked.severity(),
        Severity::Stale,
        "it may be for an earlier campaign"
    );
    e.sync();
    assert_eq!(e.check(pre_vote(3)), Ok(()));
    e.node.step(pre_vote(3)).unwrap();
    assert_eq!(e.node.raft.state, StateRole::Candidate);
    assert_eq!(e.check(message(T::MsgRequestVoteResponse, 2, 3)), Ok(()));
}

#[test]
fn rule_6_refuses_impossible_answers() {
    let beyond = is!(Reject::Beyond { .. });
    let valid = Valid::new(Engine::leader(), Message { commit: 7, ..ack(2, 8) });
    valid.rejects("index", |m| m.index = 9, beyond);
    valid.rejects("commit", |m| m.commit = 9, beyond);
    let valid = Valid::new(Engine::leader(), rejection(3, 8));
    valid.rejects("hint", |m| m.reject_hint = 9, beyond);
    valid.rejects("term of the hint", |m| m.log_term = 4, is!(Reject::FutureTerm { .. }));
    let beat = |term, commit| Message { commit, ..message(T::MsgHeartbeatResponse, 2, term) };
    Valid::new(Engine::leader(), beat(3, 7)).rejects("commit", |m| m.commit = 9, beyond);
    // Only the leader of the message's own term checks a response against its log. In another term,
    // the response is about another log.
    assert_eq!(Engine::leader().check(Message { term: 2, commit: 7, ..ack(2, 50) }), Ok(()));
    for (e, term) in [(Engine::leader(), 2), (Engine::leader(), 4), (Engine::follower(), 2)] {
        assert_eq!(e.check(beat(term, 50)), Ok(()));
    }
}

#[test]
fn rule_6_drops_stale_rejections() {
    for index in [7, 6, 8] {
        let reject = Engine::leader().check(rejection(2, index)).unwrap_err();
        assert_eq!(reject, Reject::StaleRejection { index, matched: 7 });
        assert_eq!(reject.severity(), Severity::Stale);
    }
}

#[test]
fn rule_7_refuses_foreign_contexts_and_features() {
    let (foreign, priority) = (is!(Reject::Context { .. }), is!(Reject::Priority));
    let beat = Message { context: context(3, 1), ..message(T::MsgHeartbeat, 2, 2) };
    Valid::new(Engine::follower(), beat).rejects("beat", |m| m.context = "odd".into(), foreign);
    let answer = Message { context: context(1, NONCE), ..message(T::MsgHeartbeatResponse, 2, 3) };
    Valid::new(Engine::leader(), answer).rejects("answer", |m| m.context = "odd".into(), foreign);
    let forced = Message { context: raft_rs::CAMPAIGN_TRANSFER.into(), ..vote(T::MsgRequestVote) };
    let valid = Valid::new(Engine::follower(), forced);
    valid.rejects("vote", |m| m.context = "odd".into(), foreign);
    valid.rejects("request snapshot", |m| m.request_snapshot = 1, is!(Reject::RequestsSnapshot));
    valid.rejects("priority", |m| m.priority = -1, priority);
    valid.rejects("old priority", |m| m.deprecated_priority = 1, priority);
    valid.rejects("pre-election", |m| m.context = raft_rs::CAMPAIGN_PRE_ELECTION.into(), foreign);
}

#[test]
fn rule_7_refuses_malformed_reads() {
    let malformed = is!(Reject::ReadContext { .. });
    let request = Valid::new(Engine::leader(), read(T::MsgReadIndex, 2, 0));
    let response = Valid::new(Engine::follower(), read(T::MsgReadIndexResp, 1, 2));
    for valid in [&request, &response] {
        valid.rejects("no entry", |m| m.clear_entries(), malformed);
        valid.rejects("two entries", |m| m.entries.push(entry(0, 0, &[1; 24])), malformed);
        valid.rejects("short", |m| m.entries[0].data.truncate(23), malformed);
        valid.rejects("index", |m| m.entries[0].index = 1, malformed);
        valid.rejects(
            "type",
            |m| m.entries[0].entry_type = EntryType::EntryConfChangeV2,
            malformed,
        );
        let foreign = is!(Reject::ForeignRead { named: 3, .. });
        valid.rejects("of another", |m| m.entries[0].data = context(3, NONCE), foreign);
    }
    let earlier = is!(Reject::EarlierStart);
    response.rejects("earlier run", |m| m.entries[0].data = context(1, NONCE + 1), earlier);
    let Valid(leader, mut request) = request;
    assert_eq!(Engine::follower().check(request.clone()), Err(Reject::ReadNotLeader));
    let full = GateView { pending_reads: MAX_PENDING_READS, ..leader.view(2) };
    let refused = Reject::TooManyReads { pending: MAX_PENDING_READS };
    assert_eq!(admit(&mut request, 2, &full), Err(refused));
}
