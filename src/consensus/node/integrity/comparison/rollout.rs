//! Decides whether a changed replay stops a rollout (R57, step 5).
//!
//! `replays` defines reports and witnesses, and `hold` what a held replica refuses. A report is
//! *opposed* while a quorum of the voters can witness against it. Every member computes that from
//! the verdict, in which a voter that is down keeps its last answer. A report is *settled* once a
//! comparison has found all members equal.
//!
//! A *rollout* restarts the nodes one by one with a new program, and waits for each to be ready. So
//! a node stops it by not becoming ready. With many groups, the *catalogue* (group 0) decides that
//! for all replicas of its node.
//!
//! Invariants:
//! - A witness has no opposed report, so only a minority of the voters has one.
//! - With many groups, only a minority of the nodes turns unready. The other groups keep serving.
//! - A report that neither holds nor is opposed stops nothing. Its member acknowledges new writes.

use crate::base::internal::ChangedReplay;
use crate::consensus::node::core::Core;
use crate::status::comparison::ReplayHold;
use crate::types::RaftId;

impl ChangedReplay {
    /// Whether this report is left from an earlier deploy than `other`, so that its member can
    /// witness against that one.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        let is_other_program = (self.replayed_by, self.build) != (other.replayed_by, other.build);
        self.is_settled && !other.is_settled && is_other_program
    }
}

impl Core {
    /// Whether a quorum of the voters can witness against a report.
    #[cold]
    pub(super) fn is_opposed(&self, report: &ChangedReplay) -> bool {
        let verdict = &self.soundness.verdict;
        // Even the same build replays to other replies if they contain a duration or a local id. So
        // a report of the same build counts only if a comparison has confirmed that the state
        // differs from the majority. That shows that a setting has changed a rule.
        let is_deploy =
            !report.is_same_build || (verdict.outvotes(report.id) && !verdict.is_unconfirmed);
        let can_witness = |id| {
            id != report.id
                && !report.abstainers.contains(&id)
                && verdict.replay_of(id).is_none_or(|own| own.precedes(report))
        };
        is_deploy && !report.is_settled && self.is_quorum(can_witness)
    }

    pub(super) fn opposed_replays(&self) -> impl Iterator<Item = &ChangedReplay> {
        self.soundness.verdict.open_replays().filter(|report| self.is_opposed(report))
    }

    pub(super) fn has_opposed_replay(&self, id: RaftId) -> bool {
        self.soundness.verdict.replay_of(id).is_some_and(|report| self.is_opposed(report))
    }

    /// Whether a report keeps the node of its member from being ready.
    pub(super) fn stops_rollout(&self, report: &ChangedReplay) -> bool {
        (report.holds || self.is_opposed(report)) && !self.hosting.has_many_opposed_nodes
    }

    /// Whether the snapshot and the log must stay as they are, for the old program. The caller must
    /// then record no new snapshot.
    #[inline]
    pub(in crate::consensus::node) fn keeps_history(&self) -> bool {
        self.soundness.replies.current().is_some()
            && (self.is_held(self.raft_id())
                || self.own_replay().is_some_and(|report| self.stops_rollout(report)))
    }

    /// What the replay of this replica asks of its node, whatever the other groups report.
    pub(in crate::consensus::node) fn own_hold(&self) -> Option<ReplayHold> {
        if self.is_held(self.raft_id()) {
            return Some(ReplayHold::Opposed);
        }
        if self.soundness.replies.is_checking() {
            return Some(ReplayHold::Checking);
        }
        self.own_replay().filter(|report| self.is_opposed(report)).map(|_| ReplayHold::Opposed)
    }

    /// Why a replay keeps this node from being ready, if one does.
    pub(in crate::consensus::node) fn replay_hold(&self) -> Option<ReplayHold> {
        if !self.hosting.is_catalogue {
            return self.own_hold();
        }
        // `Checking` is left out here. The node waits for the checks of its replicas together with
        // their logs, and that wait is bounded.
        let applies = |hold: &_| *hold == ReplayHold::Opposed && !self.has_many_opposed_nodes();
        self.hosting.replays.filter(applies)
    }

    /// In the catalogue: whether at least half of the nodes have a held or opposed replica. All
    /// nodes then stay ready, because only a minority of them may turn unready.
    pub(in crate::consensus::node) fn has_many_opposed_nodes(&self) -> bool {
        let known = &self.soundness.verdict.opposed_nodes;
        let is_new = self.has_opposed_replica() == Some(true) && !known.contains(&self.raft_id());
        let opposed = known.len() + usize::from(is_new);
        opposed > 0 && 2 * opposed >= self.members().iter().filter(|m| m.has_joined()).count()
    }

    /// In the catalogue: whether this node has a replica with an opposed report. None while that
    /// is unknown, and in any other group.
    pub(super) fn has_opposed_replica(&self) -> Option<bool> {
        match self.hosting.replays {
            Some(ReplayHold::Checking) => None,
            Some(ReplayHold::Opposed) => Some(true),
            None => self.hosting.is_catalogue.then_some(false),
        }
    }
}
