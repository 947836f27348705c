#![expect(clippy::unwrap_used, reason = "tests")]

use super::forward::{Forwarding, Next};
use super::*;
use crate::error::Error;
use crate::node::Boot;
use crate::node::event::{Again, Applied, Proposal};
use crate::reply::{Waiter, reply};
use crate::types::eraftpb::{self, MessageType};
use crate::types::{
    ClusterId, ConfState, HardState, Identity, Incarnation, Member, Membership, Message, NodeId,
    Position,
};

/// Node 1 of three, which cannot connect to any leader.
struct Follower {
    replica: Replica,
    input: Input,
    uptime: Uptime,
}

impl Follower {
    /// It follows node 2, and has failed once to forward a command.
    fn with_retry() -> (Self, Waiter<Applied>) {
        let config = Config::default();
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let replica = Replica::new(Node::new(&config, boot(), 7, &logger).unwrap(), &config);
        let mut follower = Self { replica, input: Input::default(), uptime: Uptime::ZERO };
        follower.hear(2, 1);
        let (reply, waiter) = reply(None);
        let proposal = Proposal { data: "a".into(), keyed: false, reply, again: Again::Allowed };
        follower.input.requests.push(Event::Propose(proposal));
        assert_eq!(follower.step(), [2]);
        (follower, waiter)
    }

    fn hear(&mut self, from: NodeId, term: u64) {
        let mut heartbeat = eraftpb::Message { from, to: 1, term, ..Default::default() };
        heartbeat.set_msg_type(MessageType::MsgHeartbeat);
        assert!(self.input.deliver(from, vec![Message::new(heartbeat)], usize::MAX));
    }

    /// Returns the leaders to which it has tried to forward.
    fn step(&mut self) -> Vec<NodeId> {
        let (mut effects, mut tried) = (Vec::new(), Vec::new());
        let now = Now { uptime: self.uptime, wall_millis: 0 };
        self.replica.step(now, &mut self.input, &mut effects);
        for effect in effects {
            let Effect::Forward { leader, work } = effect else { continue };
            for forwarding in Forwarding::plan(&leader, work, u64::MAX) {
                let next = forwarding.finish(Err(Error::NoLeader), None, 0);
                let Next::Retry(retry) = next else { panic!("{next:?}") };
                self.input.retries.push(retry);
                tried.push(leader.id);
            }
        }
        tried
    }

    fn step_at_tick(&mut self) -> Vec<NodeId> {
        self.uptime += 5 * Config::default().heartbeat / 2;
        self.step()
    }
}

fn boot() -> Boot {
    let cluster_id = ClusterId::from_u128(9);
    let member = |id: NodeId| Member {
        node_id: id,
        raft_id: id,
        incarnation: Incarnation::from_u128(id.into()),
        addr: format!("n{id}:1"),
        metadata: Default::default(),
        learner_only: false,
    };
    let incarnation = member(1).incarnation;
    Boot {
        identity: Identity { node_id: 1, incarnation, cluster: Some((cluster_id, 1)), boot: 1 },
        hard_state: HardState { term: 1, vote: 0, commit: 1 },
        compacted: Position { index: 1, term: 1 },
        entries: Vec::new(),
        membership: Some(Membership {
            cluster_id,
            index: 1,
            conf_state: ConfState { voters: vec![1, 2, 3], ..ConfState::default() },
            members: [1, 2, 3].map(member).into(),
            next_raft_id: 4,
            protocol: crate::protocol::NEWEST,
        }),
        snapshot: None,
        snapshot_lost: false,
        store_applied: None,
        dropped_tail: None,
        sessions: Default::default(),
        speaks: crate::protocol::NEWEST,
        token: 7,
    }
}

#[test]
fn a_retry_waits_for_the_next_tick_or_the_next_leader() {
    let (mut follower, _waiter) = Follower::with_retry();
    assert_eq!(follower.step(), [0; 0]);
    assert_eq!(follower.step_at_tick(), [2]);
    follower.hear(3, 2);
    assert_eq!(follower.step().last(), Some(&3));
}

#[test]
fn a_request_whose_caller_has_given_up_is_not_retried() {
    let (mut follower, waiter) = Follower::with_retry();
    assert!(matches!(waiter.give_up(Duration::ZERO), Err(Error::Timeout)));
    assert_eq!(follower.step_at_tick(), [0; 0]);
}

#[test]
fn a_graceful_stop_answers_the_callers_of_retries_at_once() {
    let (mut follower, mut waiter) = Follower::with_retry();
    follower.input.stop = Some(Stop::Drain);
    assert_eq!(follower.step(), [0; 0]);
    assert!(matches!(waiter.answer(), Some(Err(Error::ShuttingDown))));
}
