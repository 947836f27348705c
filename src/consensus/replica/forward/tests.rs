#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::Duration;

use super::*;
use crate::base::pb::refused::Code;
use crate::call::reply::{Waiter, reply};
use crate::consensus::node::event::{Applied, Change};
use crate::types::deadline::Deadline;
use crate::types::sessions::{Sender, SessionId};

const MESSAGE_SIZE: u64 = 1 << 20;

fn leader() -> Leader {
    Leader { id: 2, addr: "n2:1".to_owned() }
}

fn proposal(size: usize, again: Again) -> (Proposal, Waiter<Applied>) {
    let (reply, waiter) = reply(None);
    (Proposal::new(vec![0; size].into(), reply, again, Deadline::UNKNOWN), waiter)
}

fn numbered() -> Again {
    let session = SessionId { origin: 1, start: 2, token: 3 };
    Again::Of(Arc::new(Sender { session, settled: 5 }), 7)
}

fn forwarding(work: Forward) -> Forwarding {
    let [one] = Forwarding::plan(&leader(), work, MESSAGE_SIZE).try_into().unwrap();
    one
}

fn proposed(answers: impl IntoIterator<Item = Result<Applied>>) -> Result<Answer> {
    let outcomes = answers.into_iter().map(|answer| outcomes::outcome(answer, None)).collect();
    Ok(Answer::Proposed(pb::Proposed { outcomes }))
}

fn applied(index: u64) -> Result<Applied> {
    Ok(Applied { index, data: vec![7] })
}

fn refused(code: Code) -> Result<Answer> {
    Ok(Answer::Refused(pb::Refused { code: code.into(), ..pb::Refused::default() }))
}

fn lost() -> Result<Answer> {
    response(&leader(), Err(TransportError::Lost { addr: String::new(), reason: String::new() }))
}

/// Sends one request for each response. Returns the events to retry.
fn run(work: Forward, responses: impl IntoIterator<Item = Result<Answer>>) -> Vec<Event> {
    let mut next = Next::Send(forwarding(work));
    for response in responses {
        let Next::Send(mut forwarding) = next else { panic!("no further request: {next:?}") };
        assert!(forwarding.request().is_some());
        next = forwarding.finish(response, None, 100);
    }
    match next {
        Next::Done => Vec::new(),
        Next::Retry(retry) => retry.events,
        Next::Send(more) => panic!("one more request: {more:?}"),
    }
}

fn propose(proposal: Proposal, response: Result<Answer>) -> Option<Proposal> {
    match run(Forward::Propose(vec![proposal]), [response]).pop()? {
        Event::Propose(proposal) => Some(proposal),
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_command_of_a_request_gets_its_own_outcome() {
    let (all, mut waiters): (_, Vec<_>) = (1..=3).map(|n| proposal(n, Again::Allowed)).unzip();
    let response = proposed([applied(5), Err(Error::rejected("no")), Err(Error::NoLeader)]);
    let retried = run(Forward::Propose(all), [response]);
    assert_eq!(waiters[0].answer().unwrap().unwrap().index, 5);
    assert!(matches!(waiters[1].answer(), Some(Err(Error::Rejected(_)))));
    assert!(waiters[2].answer().is_none());
    assert!(matches!(&retried[..], [Event::Propose(p)] if p.data.len() == 3));
}

#[test]
fn what_was_lost_after_sending_is_unknown_and_never_sent_again() {
    for response in [lost(), proposed([]), response(&leader(), Ok(pb::Response { kind: None }))] {
        let (proposal, mut waiter) = proposal(1, Again::Allowed);
        assert!(propose(proposal, response).is_none());
        assert!(waiter.answer().unwrap().unwrap_err().outcome_unknown());
    }
}

#[test]
fn what_was_never_sent_is_retried_unless_its_caller_gives_up() {
    let unreachable = TransportError::Unreachable { addr: String::new(), reason: String::new() };
    let (proposal, waiter) = proposal(1, Again::Allowed);
    let proposal = propose(proposal, response(&leader(), Err(unreachable))).unwrap();
    assert!(matches!(waiter.give_up(Duration::ZERO), Err(Error::Timeout)));
    assert!(forwarding(Forward::Propose(vec![proposal])).request().is_none());
}

/// R23: every replica recognises such a command, so it is sent again until its outcome is known.
#[test]
fn a_command_with_a_number_comes_back_when_its_outcome_is_in_doubt() {
    let (mut command, mut waiter) = proposal(1, numbered());
    for response in [lost(), proposed([Err(Error::Overloaded { what: "x", bound: 1 })])] {
        command = propose(command, response).unwrap();
        assert!(command.reply.is_in_doubt());
    }
    assert!(propose(command, proposed([applied(9)])).is_none());
    assert_eq!(waiter.answer().unwrap().unwrap().index, 9);

    // The leader has applied it before, and only the local Store knows the reply.
    let (mut command, mut waiter) = proposal(1, numbered());
    let twin = command.reply.twin();
    assert!(propose(command, proposed([Err(Error::reply_lost())])).is_none());
    twin.send(applied(4));
    assert_eq!(waiter.answer().unwrap().unwrap().index, 4);
}

#[test]
fn the_leader_unpacks_numbers_and_keys_as_they_were_packed() {
    let (mut keyed, _waiter) = proposal(0, numbered());
    (keyed.data, keyed.keyed) =
        (crate::consensus::node::envelope::with_key(b"k", Default::default(), b"c").unwrap(), true);
    let sent = [proposal(1, Again::Never).0, proposal(5000, Again::Never).0, keyed];
    let (received, _) = commands::unpack(
        commands::pack(&sent),
        std::iter::repeat(Deadline::UNKNOWN),
        |_, _| Ok(()),
    );
    let facts = |p: &Proposal| (p.data.clone(), p.keyed, p.again.clone());
    assert!(received.iter().map(facts).eq(sent.iter().map(facts)));
}

#[test]
fn a_definite_refusal_of_the_leader_reaches_the_caller() {
    let (proposal, mut waiter) = proposal(1, Again::Allowed);
    assert!(propose(proposal, refused(Code::Overloaded)).is_none());
    assert!(matches!(waiter.answer(), Some(Err(Error::Overloaded { .. }))));
}

#[test]
fn changes_and_transfers_are_retried_if_the_node_does_not_lead() {
    let (answer, _waiter) = reply(None);
    let change = Forward::Change { change: Box::new(Change::Remove { node_id: 3 }), reply: answer };
    let retried = run(change, [refused(Code::NotLeader)]);
    assert!(matches!(retried[..], [Event::Change { change: Change::Remove { node_id: 3 }, .. }]));
    let transfer =
        |reply| run(Forward::Transfer { to: Some(3), reply }, [refused(Code::NotLeader)]);
    let (answer, _waiter) = reply(None);
    assert!(matches!(transfer(answer)[..], [Event::Transfer { to: Some(3), .. }]));
    let (without_caller, _) = reply(None);
    assert!(transfer(without_caller).is_empty());
}

#[test]
fn requests_stay_below_the_message_size_and_a_single_command_passes() {
    let sizes = |message_size| {
        let proposals = (0..5).map(|_| proposal(84, Again::Never).0).collect();
        commands::split(proposals, message_size).iter().map(Vec::len).collect::<Vec<_>>()
    };
    assert_eq!(sizes(1024 + 250), [2, 2, 1]);
    assert_eq!(sizes(10), [1, 1, 1, 1, 1]);
    assert_eq!(sizes(1024 + 1000), [5]);
}

#[test]
fn no_command_is_sent_or_sent_again_once_that_could_change_the_order() {
    use Outcome::{Applied, NotApplied, Unknown};
    // Three commands. Returns their outcomes, and how many are retried.
    let in_order = |size: u64, responses: Vec<Result<Answer>>| {
        let (all, waiters): (_, Vec<_>) =
            (0..3).map(|_| proposal(size as usize, Again::Never)).unzip();
        let retried = run(Forward::Propose(all), responses);
        let outcome =
            |mut w: Waiter<_>| Some(w.answer()?.map_or_else(|e| e.outcome(), |_| Applied));
        let count =
            if let [Event::ProposeAll(all)] = &retried[..] { all.len() } else { retried.len() };
        (waiters.into_iter().map(outcome).collect::<Vec<_>>(), count)
    };
    let not_leader = || Err(Error::NotLeader { leader: None });
    let one_each = MESSAGE_SIZE / 2;
    let refusal = vec![proposed([applied(5)]), proposed([not_leader()])];
    assert_eq!(in_order(one_each, refusal), (vec![Some(Applied), None, None], 2));
    let expected = vec![Some(Unknown), Some(NotApplied), Some(NotApplied)];
    assert_eq!(in_order(one_each, vec![lost()]), (expected, 0));
    let doubtful = vec![proposed([applied(5), Err(Error::unknown("lost")), not_leader()])];
    assert_eq!(in_order(1, doubtful), (vec![Some(Applied), Some(Unknown), Some(NotApplied)], 0));
    let overtaken = vec![proposed([not_leader(), applied(5), not_leader()])];
    assert_eq!(in_order(1, overtaken), (vec![Some(NotApplied), Some(Applied), None], 1));
}

#[test]
fn a_timeout_of_the_leader_does_not_end_the_call() {
    for again in [numbered(), Again::Allowed, Again::Never] {
        let (command, mut waiter) = proposal(1, again);
        let retried = run(Forward::Propose(vec![command]), [proposed([Err(Error::Timeout)])]);
        assert!(retried.len() == 1 && waiter.answer().is_none());
    }
    let (reply, _waiter) = reply(None);
    let change = Forward::Change { change: Box::new(Change::Remove { node_id: 3 }), reply };
    assert_eq!(run(change, [refused(Code::Timeout)]).len(), 1);
}

#[test]
fn r69_the_later_requests_of_a_list_are_not_sent_once_a_command_is_shed() {
    let size = MESSAGE_SIZE as usize / 3;
    let (list, mut waiters): (_, Vec<_>) = (0..5).map(|_| proposal(size, Again::Never)).unzip();
    let mut first = forwarding(Forward::Propose(list));
    assert!(first.request().is_some());
    let next = first.finish(proposed([applied(5), Err(Error::shed())]), None, 100);
    let Next::Send(mut rest) = next else { panic!("{next:?}") };
    assert!(rest.request().is_none());
    let is_shed = |waiter: &mut Waiter<_>| waiter.answer().unwrap().is_err_and(|e| e.is_shed());
    assert_eq!(Vec::from_iter(waiters.iter_mut().map(is_shed)), [false, true, true, true, true]);
}

/// The commands of a resumable list, with sizes from 1 on.
fn resumable(count: usize) -> (Vec<Proposal>, Vec<Waiter<Applied>>) {
    let command = |size| {
        let (proposal, waiter) = proposal(size, numbered());
        (Proposal { is_resumable: true, ..proposal }, waiter)
    };
    (1..=count).map(command).unzip()
}

#[test]
fn r14_a_list_is_sent_again_from_its_first_command_without_an_outcome() {
    let unknown = || Err(Error::unknown("the leader has gone"));
    for (response, expected) in [
        (lost(), vec![1, 2, 3]),
        (proposed([applied(5), unknown(), Err(Error::NoLeader)]), vec![2, 3]),
        (proposed([Err(Error::shed()), Err(Error::Dropped), Err(Error::NoLeader)]), vec![2, 3]),
        (proposed([Err(Error::Dropped), applied(5), unknown()]), vec![3]),
    ] {
        let (list, _waiters) = resumable(3);
        let events = run(Forward::Propose(list), [response]);
        let [Event::ProposeAll(again)] = &events[..] else { panic!("{events:?}") };
        assert_eq!(Vec::from_iter(again.iter().map(|p| p.data.len())), expected);
    }
}

#[test]
fn r14_a_leader_appends_nothing_behind_a_command_that_may_come_again() {
    for error in [Error::TooLarge { size: 2, limit: 1 }, Error::not_ready("held")] {
        let (list, _waiters) = resumable(3);
        let request = commands::pack(&list);
        let mut error = Some(error);
        let admit = |data: &[u8], _| error.take_if(|_| data.len() == 2).map_or(Ok(()), Err);
        let (admitted, _waiter) =
            commands::unpack(request, std::iter::repeat(Deadline::UNKNOWN), admit);
        assert_eq!(Vec::from_iter(admitted.iter().map(|p| p.reply.begin())), [true, false]);
    }
}
