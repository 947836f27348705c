//! The desired members after a change, and the steps that lead there from the current ones.

use std::collections::BTreeSet;

use crate::base::pb;
use crate::types::eraftpb::{ConfChangeSingle, ConfChangeType};
use crate::types::{ConfState, Member, Membership, RaftId};

/// The members after a change.
#[derive(Debug, Default)]
pub(super) struct Target {
    pub(super) voters: BTreeSet<RaftId>,
    learners: BTreeSet<RaftId>,
    /// The records to insert into the address book, or to replace there.
    pub(super) upsert: Vec<Member>,
    next_raft_id: RaftId,
}

impl Target {
    /// The current members.
    pub(super) fn of(m: &Membership) -> Self {
        Self {
            voters: m.conf_state.voters.iter().copied().collect(),
            learners: m.conf_state.learners.iter().copied().collect(),
            ..Self::default()
        }
    }

    pub(super) fn make_voter(&mut self, id: RaftId) {
        self.learners.remove(&id);
        self.voters.insert(id);
    }

    fn make_learner(&mut self, id: RaftId) {
        self.voters.remove(&id);
        self.learners.insert(id);
    }

    pub(super) fn remove(&mut self, id: RaftId) {
        self.voters.remove(&id);
        self.learners.remove(&id);
    }

    /// Adds a new member, as a learner.
    pub(super) fn admit(&mut self, member: Member) {
        self.make_learner(member.raft_id);
        self.next_raft_id = member.raft_id + 1;
        self.upsert.push(member);
    }

    /// Makes a member a voter, and clears its `learner_only` flag.
    pub(super) fn set_voter(&mut self, member: &Member) {
        self.make_voter(member.raft_id);
        if member.learner_only {
            self.upsert.push(Member { learner_only: false, ..member.clone() });
        }
    }

    /// Makes a member a learner that is not promoted automatically.
    pub(super) fn set_learner(&mut self, member: &Member) {
        self.make_learner(member.raft_id);
        if !member.learner_only {
            self.upsert.push(Member { learner_only: true, ..member.clone() });
        }
    }

    /// The steps that lead from the configuration `conf`, which must not be joint, to this one.
    pub(super) fn steps(&self, conf: &ConfState) -> Vec<ConfChangeSingle> {
        let step =
            |change_type, node_id| ConfChangeSingle { change_type, node_id, ..Default::default() };

        let voters = self.voters.iter().filter(|id| !conf.voters.contains(id));
        let learners = self.learners.iter().filter(|id| !conf.learners.contains(id));
        let stays = |id: &&RaftId| self.voters.contains(id) || self.learners.contains(id);
        let gone = conf.voters.iter().chain(&conf.learners).filter(|id| !stays(id));

        let voters = voters.map(|id| step(ConfChangeType::AddNode, *id));
        let learners = learners.map(|id| step(ConfChangeType::AddLearnerNode, *id));
        let gone = gone.map(|id| step(ConfChangeType::RemoveNode, *id));
        voters.chain(learners).chain(gone).collect()
    }

    /// The change of the address book, which becomes the context of the entry.
    pub(super) fn context(&self) -> pb::MembershipChange {
        pb::MembershipChange {
            upsert: self.upsert.iter().map(Member::to_pb).collect(),
            next_raft_id: self.next_raft_id,
        }
    }
}
