//! Starts an election without waiting for the election timeout, when the transport has shown that
//! there is no leader (R40): its process has ended, or a peer has started and no leader is known.
//!
//! Such a term is a *vacancy*. The voters campaign in a fixed order, so that they do not split the
//! vote. This module never disables pre-vote: a voter that still hears the leader ignores the
//! campaign, so a false report to a minority changes no term. Invariants:
//! - The election timeout keeps running.
//! - A vacancy ends when the term changes, a leader is known, or an election timeout has passed.
//! - Of two voters in a vacancy that may both campaign, only one grants the other's pre-vote.

use std::cmp::Reverse;

use raft_rs::StateRole;

use crate::base::zoo::{self, Bug};
use crate::consensus::node::core::Core;
use crate::types::digest::mix;
use crate::types::{Member, Message, MessageType, RaftId, Term};

/// Ticks between the campaigns of two voters. The first tick may come at once, so this leaves a
/// voter at least one heartbeat interval to win.
const TICKS_PER_VOTER: u64 = 2;

#[derive(Debug, Default)]
pub(in crate::consensus::node) struct Failover {
    vacancy: Option<Vacancy>,
    /// The last pre-vote request that arrived while this node had a leader, with its tick and sender.
    /// The engine has ignored the request, but the sender may only have been first to see the
    /// leader's exit.
    ignored: Option<(u64, RaftId, Box<Message>)>,
    /// The last term that this node has seen. 0 before the first.
    term: Term,
    /// Until this tick, the election that has begun the current term may still be running.
    electing_until: u64,
}

/// A term that is known to have no leader.
#[derive(Debug)]
struct Vacancy {
    /// The former leader, which is left out of the order. 0: none.
    gone: RaftId,
    /// The tick at which this node campaigns next. None if it does not vote.
    due: Option<u64>,
    /// The tick from which only the election timeout decides.
    ends: u64,
}

impl Failover {
    /// The process of a peer has exited. If it was the leader, returns a recent pre-vote request
    /// that the node must handle again.
    pub(in crate::consensus::node) fn on_exited(
        &mut self,
        core: &mut Core,
        peer: RaftId,
    ) -> Option<(RaftId, Message)> {
        let raft = &mut core.raw.raft;
        if raft.state != StateRole::Follower || raft.leader_id != peer || peer == 0 {
            return None;
        }

        // This ends the lease, in which the engine ignores requests for votes.
        if !zoo::has(Bug::LeaseOutlivesLeader) {
            raft.leader_id = 0;
        }
        slog::info!(core.logger, "the leader's process has exited"; "leader" => core.node_of(peer));
        self.vacancy = Some(Vacancy::new(core, peer));

        let (tick, from, request) = self.ignored.take()?;
        let is_recent = core.tick - tick <= TICKS_PER_VOTER;
        (is_recent && !zoo::has(Bug::EarlyPreVoteLost)).then_some((from, *request))
    }

    /// A new process of a peer has connected. It may complete a quorum.
    pub(in crate::consensus::node) fn on_started(&mut self, core: &Core) {
        if core.raw.raft.leader_id == 0 && core.tick >= self.electing_until {
            let vacancy = self.vacancy.get_or_insert_with(|| Vacancy::new(core, 0));
            vacancy.advance(campaign_tick(core, &[vacancy.gone]));
        }
    }

    /// Must see each valid message before the engine does. Returns whether the engine may get it.
    pub(in crate::consensus::node) fn admits(
        &mut self,
        core: &Core,
        from: RaftId,
        message: &Message,
    ) -> bool {
        let m = &message.inner;
        let raft = &core.raw.raft;
        if m.get_msg_type() != MessageType::MsgRequestPreVote {
            return true;
        }
        if raft.leader_id != 0 {
            self.ignored = Some((core.tick, from, Box::new(message.clone())));
            return true;
        }

        let Some(vacancy) = &mut self.vacancy else { return true };
        let log = &raft.raft_log;
        if m.term <= raft.term || !log.is_up_to_date(m.index, m.log_term) {
            // This node rejects the candidate, so the order continues without it.
            vacancy.advance(campaign_tick(core, &[vacancy.gone, from]));
            return true;
        }

        // With equal logs, the candidate would vote for this node, too. If both won a pre-vote,
        // they could split the vote, so the one that is ahead in the order campaigns instead of
        // answering. A pre-vote carries the candidate's next term, hence the `- 1`.
        let is_equal =
            (m.term - 1, m.log_term, m.index) == (raft.term, log.last_term(), log.last_index());
        let is_ahead = rank(core, core.raft_id()) < rank(core, from);
        let precedes = is_equal && is_ahead && may_campaign(core);
        vacancy.advance(precedes.then_some(core.tick + 1));
        !precedes
    }

    /// Must be called when the term, the role or the leader has changed.
    pub(in crate::consensus::node) fn on_role_change(&mut self, core: &Core) {
        let before = std::mem::replace(&mut self.term, core.term());
        let is_new_term = before != 0 && before != self.term;
        if is_new_term {
            self.electing_until = core.tick + core.limits.election_tick;
        }
        if is_new_term || core.raw.raft.leader_id != 0 {
            self.vacancy = None;
        }
    }

    /// Campaigns if this node's tick has come. Returns whether it has called the engine.
    pub(in crate::consensus::node) fn poll(&mut self, core: &mut Core) -> bool {
        self.vacancy.take_if(|vacancy| vacancy.ends <= core.tick);
        let Some(due) = self.vacancy.as_mut().and_then(|v| v.due.as_mut()) else { return false };
        if core.tick < *due || !may_campaign(core) {
            return false;
        }

        // The requests may be lost or ignored, so the order repeats after the last voter.
        *due = core.tick + core.incoming_voters().len() as u64 * TICKS_PER_VOTER;
        core.raw.raft.pre_vote &= !zoo::has(Bug::FailoverWithoutPreVote);
        if let Err(error) = core.raw.campaign() {
            slog::warn!(core.logger, "cannot campaign yet"; "reason" => %error);
        }
        true
    }
}

impl Vacancy {
    fn new(core: &Core, gone: RaftId) -> Self {
        Self {
            gone,
            due: campaign_tick(core, &[gone]),
            ends: core.tick + core.limits.election_tick,
        }
    }

    /// Moves the campaign forward to this tick, unless it is due earlier. None changes nothing.
    fn advance(&mut self, due: Option<u64>) {
        self.due = self.due.into_iter().chain(due).min();
    }
}

fn may_campaign(core: &Core) -> bool {
    let raft = &core.raw.raft;
    let is_idle = matches!(raft.state, StateRole::Follower | StateRole::PreCandidate);
    // A sole voter wins at once, and the engine then requires a durable log (H6b).
    let is_durable = !core.is_sole_voter() || raft.raft_log.persisted == raft.raft_log.last_index();
    // An unfit node would hand over again, so it leaves the campaign to the others.
    let is_unfit = core.stopping
        || core.store.slow_snapshot
        || core.disk.refuses_commands()
        || !core.may_lead(core.raft_id());
    is_idle && raft.promotable() && core.may_tick() && is_durable && !is_unfit
}

/// The position of a member in the order: by falling leader weight, then by raft id. Among many
/// groups, each has an order of its own, so that their leaders spread over the nodes.
fn rank(core: &Core, raft_id: RaftId) -> impl Ord + use<> {
    let member = core.members().iter().find(|m| m.raft_id == raft_id);
    // The lowest tuple campaigns first. False sorts before true, so `first` precedes the others.
    let place = core.hosting.order.map(|(first, seed)| (raft_id != first, mix(seed, raft_id)));
    (Reverse(member.map(Member::leader_weight)), place, raft_id)
}

/// The tick at which this node campaigns if the order begins now. None if it does not vote.
fn campaign_tick(core: &Core, without: &[RaftId]) -> Option<u64> {
    let own = core.raft_id();
    let voters = core.incoming_voters();
    let is_ahead =
        |voter: &&RaftId| !without.contains(voter) && rank(core, **voter) < rank(core, own);
    let ahead = voters.iter().filter(is_ahead).count() as u64;
    let wait = if zoo::has(Bug::AllCampaignAtOnce) { 0 } else { ahead * TICKS_PER_VOTER };
    voters.contains(&own).then_some(core.tick + wait)
}
