//! Decides which voter may take over leadership ([R30](../../docs/rules.md#r30)).
//!
//! [`Node::unfit`] is the only rule. It holds for transfers that a caller asks for, for weights, and for a leader that
//! steps down by itself. Only a leader that must go in any case falls back to a voter that fails the rule.

use raft_rs::ProgressState;

use super::Node;
use crate::error::Error;
use crate::types::RaftId;

/// The reason why leadership cannot be handed over.
const NOBODY: &str = "no other voter is reachable to lead; start one, or add one with add_voter";

/// The reason why a voter cannot take over.
pub(super) struct Unfit {
    /// Whether the reason may disappear soon.
    pub(super) may_pass: bool,
    reason: String,
}

impl Unfit {
    pub(super) fn refusal(self) -> Error {
        Error::Membership(format!("leadership stays where it is: {}", self.reason))
    }
}

impl Node {
    /// The voters that remain after a change of members that is under way.
    pub(super) fn lasting_voters(&self) -> &[RaftId] {
        self.membership.as_ref().map_or(&[], |m| &m.conf_state.voters)
    }

    /// The best of these voters to take over: one that is fit if there is any, then one that reaches every member,
    /// then the one with the longest log. Only voters that are heard from count.
    pub(super) fn best_voter(&self, voters: &[RaftId]) -> Result<RaftId, Error> {
        let matched = |id| self.raw.raft.prs().get(id).map_or(0, |p| p.matched);
        let others = voters.iter().copied().filter(|id| *id != self.raft_id && self.is_heard(*id));
        others
            .max_by_key(|id| (self.unfit(*id).is_none(), self.reaches_all(*id), matched(*id)))
            .ok_or_else(|| Error::Membership(NOBODY.to_owned()))
    }

    /// Whether a voter is linked to every member that this leader hears. Otherwise one of them would be left without
    /// a leader.
    pub(super) fn reaches_all(&self, id: RaftId) -> bool {
        let mut members = self.membership.iter().flat_map(|m| &m.members).map(|m| m.raft_id);
        members.all(|other| {
            other == id
                || other == self.raft_id
                || !self.is_heard(other)
                || self.are_linked(id, other)
        })
    }

    /// Whether the voters for which this holds form a quorum.
    pub(super) fn is_quorum(&self, holds: impl Fn(RaftId) -> bool) -> bool {
        let Some(m) = &self.membership else { return false };
        let halves = [&m.conf_state.voters, &m.conf_state.voters_outgoing];
        let majority =
            |half: &[RaftId]| half.iter().filter(|id| holds(**id)).count() > half.len() / 2;
        halves.into_iter().all(|half| half.is_empty() || majority(half))
    }

    /// The reason why a voter cannot take over now. None if it can.
    pub(super) fn unfit(&self, id: RaftId) -> Option<Unfit> {
        if id == self.raft_id {
            return None;
        }
        let node = self.node_of(id);
        let progress = self.raw.raft.prs().get(id);
        let reached =
            |other| self.is_heard(other) && (other == self.raft_id || self.are_linked(id, other));
        let (may_pass, reason) = if !self.is_heard(id) {
            let silent = self.tick - self.last_sign(id).min(self.tick);
            let remedy = "start it again, or choose a node that runs";
            (
                silent <= self.limits.election_tick,
                format!("node {node} is not heard from: {remedy}"),
            )
        } else if progress.is_some_and(|p| p.state == ProgressState::Snapshot) {
            let remedy = "choose another node, or try again when it has it";
            (false, format!("node {node} is behind the log and receives a snapshot: {remedy}"))
        } else if self.disk_is_short(id) {
            let remedy = "free some space or descriptors there, or choose another node";
            let what = "is nearly full, or its process has no free file descriptors";
            (true, format!("the disk of node {node} {what}: {remedy}"))
        } else if !self.acknowledges(id) {
            let behind = self.last_index().saturating_sub(progress.map_or(0, |p| p.matched));
            let what = format!("does not acknowledge new entries, and is {behind} behind");
            (
                true,
                format!(
                    "node {node} {what}: look at its disk and its Store, or choose another node"
                ),
            )
        } else if self.store_lags(id) {
            let remedy = "choose another node, or try again when it has caught up";
            (
                true,
                format!(
                    "the Store of node {node} does not keep up with what is committed: {remedy}"
                ),
            )
        } else if !self.is_quorum(reached) {
            let remedy = "fix the network to the other voters, or choose another node";
            (true, format!("node {node} does not reach a quorum: {remedy}"))
        } else {
            return None;
        };
        Some(Unfit { may_pass, reason })
    }
}
