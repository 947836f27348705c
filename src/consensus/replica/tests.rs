#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use super::forward::Forwarding;
use crate::call::reply::{Waiter, reply};
use crate::config::Config;
use crate::consensus::node::effect::Effect;
use crate::consensus::node::event::{Again, Applied, Event, Proposal};
use crate::error::Error;
use crate::testing::stepped::Machine;
use crate::testing::stepped::disk::{Disk, membership, voters};
use crate::types::deadline::Deadline;
use crate::types::eraftpb::{self, MessageType};
use crate::types::{Message, NodeId};

/// Node 1 of three. It follows node 2, and has failed once to forward a command.
fn with_retry() -> (Machine, Waiter<Applied>) {
    let disk = Disk::bootstrapped(1, &membership(1, voters(&[1, 2, 3]), 4));
    let mut follower = Machine::new(disk, false);
    follower.start(&Config::default(), 7, None).unwrap();
    follower.push(heartbeat(2, 1));
    let (reply, waiter) = reply(None);
    let proposal = Proposal::new("a".into(), reply, Again::Allowed, Deadline::UNKNOWN);
    follower.push(Event::Propose(proposal));
    assert_eq!(tried(&mut follower, Machine::step), [2]);
    (follower, waiter)
}

fn heartbeat(from: NodeId, term: u64) -> Event {
    let mut heartbeat = eraftpb::Message { from, to: 1, term, ..Default::default() };
    heartbeat.set_msg_type(MessageType::MsgHeartbeat);
    Event::Message { from, message: Box::new(Message::new(heartbeat)) }
}

/// Runs a step in which no leader is reachable. Returns those to which it has tried to forward.
fn tried(follower: &mut Machine, step: fn(&mut Machine) -> Vec<Effect>) -> Vec<NodeId> {
    let mut tried = Vec::new();
    for effect in step(follower) {
        let Effect::Forward { leader, work } = effect else { continue };
        for forwarding in Forwarding::plan(&leader, work, u64::MAX) {
            assert!(follower.finish(forwarding, Err(Error::NoLeader), None).is_none());
            tried.push(leader.id);
        }
    }
    tried
}

#[test]
fn a_retry_waits_for_the_next_tick_or_the_next_leader() {
    let (mut follower, _waiter) = with_retry();
    assert_eq!(tried(&mut follower, Machine::step), [0; 0]);
    assert_eq!(tried(&mut follower, Machine::tick), [2]);
    follower.push(heartbeat(3, 2));
    assert_eq!(tried(&mut follower, Machine::step).last(), Some(&3));
}

#[test]
fn a_request_whose_caller_has_given_up_is_not_retried() {
    let (mut follower, waiter) = with_retry();
    assert!(matches!(waiter.give_up(Duration::ZERO), Err(Error::Timeout)));
    assert_eq!(tried(&mut follower, Machine::tick), [0; 0]);
}

#[test]
fn a_graceful_stop_answers_the_callers_of_retries_at_once() {
    let (mut follower, mut waiter) = with_retry();
    let (reply, mut transfer) = reply(None);
    follower.push(Event::Transfer { to: None, reply });
    assert_eq!(tried(&mut follower, Machine::step), [2]);
    follower.push(Event::Stop);
    assert_eq!(tried(&mut follower, Machine::step), [0; 0]);
    assert!(matches!(waiter.answer(), Some(Err(Error::ShuttingDown))));
    assert!(matches!(transfer.answer(), Some(Err(Error::ShuttingDown))));
}
