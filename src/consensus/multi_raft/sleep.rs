//! When a replica falls asleep, and how it tells its peers (R43).
//!
//! A sleeping replica gets no ticks and sends nothing. That cannot break safety, because no read
//! relies on a lease (R15). For liveness:
//! - A follower sleeps only on the offer of its leader, and only while the leader's node is heard.
//! - A leader sleeps only after a quorum has accepted, and every other member is silent or absent.
//! - A follower that is awake and misses heartbeats wakes its leader.
//! - A replica without a leader sleeps only while no quorum of the nodes is heard.
//!
//! `Slot` calls `Sleep::decide` at the end of each step. A leader with nothing to do sends an
//! *offer* with the end of its log. A follower whose log ends there *accepts*, and sleeps. A member
//! is *silent* if its node sends no pulses, and *absent* if its node runs no replica of the group.

use super::bundle::Signal;
use super::node_of;
use super::pulses::Pulses;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::Node;
use crate::types::{Position, RaftId};

/// A leader offers sleep once it has been quiet for this many heartbeats. By then the followers
/// know the commit index, and have reported their replies.
const QUIET_HEARTBEATS: u64 = 2;
/// A follower wakes its leader after this many heartbeat intervals without a message.
const MISSED_HEARTBEATS: u64 = 2;

/// What a replica knows at the end of a step.
pub(super) struct Facts<'a> {
    pub(super) node: &'a Node,
    pub(super) pulses: &'a Pulses,
    /// Requests or jobs wait outside of the node, or its log is about to be trimmed.
    pub(super) has_work: bool,
    pub(super) ticked: bool,
    pub(super) heartbeat_tick: u64,
    pub(super) election_tick: u64,
}

/// One replica's side of the protocol.
#[derive(Debug, Default)]
pub(super) struct Sleep {
    /// The tick up to which a sleeping replica has counted the time. None while it is awake.
    pub(super) since: Option<u64>,
    /// Something has happened in this step that ends a sleep.
    is_roused: bool,
    /// For how many ticks the replica has been quiet.
    quiet_ticks: u64,
    /// The offer that has arrived in this step, and the node that has sent it.
    offer: Option<(RaftId, Position)>,
    /// The nodes that have answered this leader's offer: the position they accept, or None if they
    /// run no replica.
    answers: Vec<(RaftId, Option<Position>)>,
}

impl Sleep {
    /// Keeps the replica awake in the next step, and withdraws its offer.
    pub(super) fn rouse(&mut self) {
        self.is_roused = true;
    }

    pub(super) fn is_roused(&self) -> bool {
        self.is_roused
    }

    pub(super) fn on_offer(&mut self, from: RaftId, at: Position) {
        self.offer = Some((from, at));
    }

    /// The replica on this node has ended, so its offer must not be accepted any more.
    pub(super) fn drop_offer_of(&mut self, node: RaftId) {
        self.offer.take_if(|(from, _)| *from == node);
    }

    pub(super) fn on_answer(&mut self, from: RaftId, accepted: Option<Position>) {
        self.answers.retain(|(node, _)| *node != from);
        self.answers.push((from, accepted));
    }

    /// Whether the group is about to sleep, so that this is the time to trim its log.
    pub(super) fn is_near(&self, heartbeat_tick: u64, ticked: bool) -> bool {
        let quiet_ticks = self.quiet_ticks + u64::from(ticked);
        self.offer.is_some() || quiet_ticks >= QUIET_HEARTBEATS * heartbeat_tick
    }

    /// Decides whether the replica sleeps after this step. Calls `send` with a raft id and a signal
    /// for its node.
    pub(super) fn decide(&mut self, facts: &Facts<'_>, send: impl FnMut(RaftId, Signal)) -> bool {
        let is_roused = std::mem::take(&mut self.is_roused);
        let offer = self.offer.take();
        if facts.node.is_leader() {
            return self.lead(facts, is_roused, send);
        }

        self.quiet_ticks = 0;
        self.answers.clear();
        let stays = self.since.is_some() && !is_roused;
        match facts.node.leader_raft_id() {
            0 => await_leader(facts, send),
            leader => follow(facts, leader, offer, stays, send),
        }
    }

    /// Decides for a leader, and offers sleep to the followers on each tick once that is due.
    fn lead(
        &mut self,
        facts: &Facts<'_>,
        is_roused: bool,
        mut send: impl FnMut(RaftId, Signal),
    ) -> bool {
        let &Facts { node, pulses, .. } = facts;
        // Followers that it cannot hear would accept an offer, and not notice that it is deposed.
        let has_quorum = node.is_quorum_with(|id| pulses.hears(id) || zoo::has(Bug::MinorityLeads));
        if is_roused || !has_quorum || !node.is_quiet() {
            self.quiet_ticks = 0;
            self.answers.clear();
            return false;
        }
        if self.since.is_some() {
            return true;
        }

        self.quiet_ticks += u64::from(facts.ticked);
        // The replies of a member that runs another program may never be compared.
        let is_compared = node.has_compared_replies() || self.quiet_ticks >= facts.election_tick;
        let is_due = self.quiet_ticks >= QUIET_HEARTBEATS * facts.heartbeat_tick;
        if facts.has_work || !is_due || !is_compared {
            return false;
        }

        let at = node.position();
        let answered = |id, answer| self.answers.contains(&(node_of(id), answer));
        let accepts = |id| pulses.hears(id) && answered(id, Some(at));
        // The status stays as it is during the sleep, so it must show the silence by then.
        let is_silent =
            |id| !pulses.hears(id) && !node.is_active(id) && !zoo::has(Bug::SilentAwaited);
        let is_absent = |id| answered(id, None) && !node.is_active(id);
        let is_settled = |id| accepts(id) || is_absent(id) || is_silent(id);
        if node.is_quorum_with(accepts) && node.others().all(is_settled) {
            return true;
        }

        if facts.ticked {
            node.others().for_each(|id| send(id, Signal::Offer(at)));
        }
        false
    }
}

/// Decides for a follower. `stays`: the follower was asleep, and nothing has roused it.
fn follow(
    facts: &Facts<'_>,
    leader: RaftId,
    offer: Option<(RaftId, Position)>,
    stays: bool,
    mut send: impl FnMut(RaftId, Signal),
) -> bool {
    let node = facts.node;
    let is_offered = offer == Some((node_of(leader), node.position()));
    if (is_offered || stays) && !facts.has_work && facts.pulses.hears(leader) && node.is_quiet() {
        if is_offered {
            send(leader, Signal::Accept(node.position()));
        }
        return true;
    }
    if facts.ticked && node.leader_silence() > MISSED_HEARTBEATS * facts.heartbeat_tick {
        send(leader, Signal::Wake);
    }
    false
}

/// Decides for a replica that knows no leader.
fn await_leader(facts: &Facts<'_>, mut send: impl FnMut(RaftId, Signal)) -> bool {
    let &Facts { node, pulses, .. } = facts;
    if node.is_voter() {
        return !node.is_quorum_with(|id| pulses.hears(id)) && !facts.has_work && node.is_idle();
    }
    // A voter wakes the others when it campaigns. A learner never does.
    if facts.ticked && node.ticks().is_multiple_of(facts.election_tick) {
        node.others().for_each(|id| send(id, Signal::Wake));
    }
    false
}
