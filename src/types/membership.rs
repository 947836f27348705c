//! The members of a cluster, their roles, and the replicated record of both.

use bytes::Bytes;

use super::{ClusterId, Incarnation, Index, NodeId, RaftId, eraftpb};
use crate::base::{pb, protocol};

/// Whether a member votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MemberRole {
    /// Votes and counts towards the quorum.
    Voter,
    /// Receives the log but does not vote.
    Learner,
}

/// One member, as recorded in the replicated membership.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// The user's name for the machine.
    pub node_id: NodeId,
    /// The raft id of its data directory.
    pub raft_id: RaftId,
    /// The random id of its data directory. 0 until the directory has joined.
    pub incarnation: Incarnation,
    /// The address at which its peers reach it, `host:port`.
    pub addr: String,
    /// Any bytes that the user wants to store with the member.
    pub metadata: Bytes,
    /// Whether the member stays a learner after it has caught up, until a call promotes it.
    pub learner_only: bool,
}

/// Voters and learners by raft id (raft-rs `ConfState`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfState {
    /// Members that vote.
    pub voters: Vec<RaftId>,
    /// Members that do not vote.
    pub learners: Vec<RaftId>,
    /// The old voters of a joint configuration.
    pub voters_outgoing: Vec<RaftId>,
    /// Voters that become learners when the joint configuration is left.
    pub learners_next: Vec<RaftId>,
    /// Whether raft leaves the joint configuration by itself. This crate never sets it.
    pub auto_leave: bool,
}

impl ConfState {
    /// Whether `id` is in any of the lists.
    pub fn contains(&self, id: RaftId) -> bool {
        self.voters.contains(&id)
            || self.learners.contains(&id)
            || self.voters_outgoing.contains(&id)
            || self.learners_next.contains(&id)
    }
}

impl From<&eraftpb::ConfState> for ConfState {
    /// The lists are sorted, because the order in the engine depends on the order in which members
    /// joined. A replica that started from a snapshot does not know that order.
    fn from(c: &eraftpb::ConfState) -> Self {
        let sorted = |ids: &[RaftId]| {
            let mut ids = ids.to_vec();
            ids.sort_unstable();
            ids
        };
        Self {
            voters: sorted(&c.voters),
            learners: sorted(&c.learners),
            voters_outgoing: sorted(&c.voters_outgoing),
            learners_next: sorted(&c.learners_next),
            auto_leave: c.auto_leave,
        }
    }
}

impl From<&ConfState> for eraftpb::ConfState {
    fn from(c: &ConfState) -> Self {
        let ConfState { voters, learners, voters_outgoing, learners_next, auto_leave } = c.clone();
        Self { voters, learners, voters_outgoing, learners_next, auto_leave, ..Self::default() }
    }
}

/// The replicated membership: the members, their addresses, and which raft ids have been used.
///
/// It is stored in the log as a record, and in every snapshot. There is no other address book.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The id of the cluster.
    pub cluster_id: ClusterId,
    /// The log index of the last membership change.
    pub index: Index,
    /// The voters and learners by which raft counts votes.
    pub conf_state: ConfState,
    /// The members, ordered by node id, then by raft id.
    pub members: Vec<Member>,
    /// The next raft id to assign. A lower id that belongs to no member was removed.
    pub next_raft_id: RaftId,
    /// The protocol version that the cluster uses. Every member can read it. It never decreases.
    pub protocol: u32,
}

impl Membership {
    /// The member with this node id. While its data directory is being replaced there are two, and
    /// this returns the new one.
    pub fn by_node(&self, id: NodeId) -> Option<&Member> {
        self.members.iter().rfind(|m| m.node_id == id)
    }

    /// The member with this node id and this data directory.
    pub fn by_incarnation(&self, id: NodeId, incarnation: Incarnation) -> Option<&Member> {
        self.members.iter().find(|m| (m.node_id, m.incarnation) == (id, incarnation))
    }

    /// Whether the cluster is in a joint configuration, between two sets of voters (Raft thesis,
    /// 4.3).
    #[doc(alias = "joint_consensus")]
    pub fn is_joint(&self) -> bool {
        !self.conf_state.voters_outgoing.is_empty()
    }

    /// The member with this raft id.
    pub fn by_raft(&self, id: RaftId) -> Option<&Member> {
        self.members.iter().find(|m| m.raft_id == id)
    }

    /// The voter, if any, that keeps the leader from promoting this learner automatically (R17): a
    /// voter with another node id and the same address. The promotion would count one machine
    /// twice, and enlarge the quorum. The leader does not remove that voter either, because it may
    /// return at another address with its data.
    pub(crate) fn voter_blocking(&self, learner: &Member) -> Option<&Member> {
        let voters = &self.conf_state.voters;
        let awaits_vote = !learner.learner_only && !voters.contains(&learner.raft_id);
        // From an even number of voters, one more needs the same quorum: 3 of 4, and 3 of 5.
        let keeps_quorum_size = voters.len().is_multiple_of(2);
        if !awaits_vote || keeps_quorum_size {
            return None;
        }
        let mut voters = voters.iter().filter_map(|id| self.by_raft(*id));
        voters.find(|voter| voter.addr == learner.addr && voter.node_id != learner.node_id)
    }

    /// Whether this raft id belonged to a member that was removed.
    pub fn was_removed(&self, id: RaftId) -> bool {
        id < self.next_raft_id && self.by_raft(id).is_none()
    }

    /// The role of a member. A voter that is being removed stays a voter until the joint
    /// configuration is left.
    pub fn role(&self, id: RaftId) -> Option<MemberRole> {
        self.by_raft(id)?;
        let c = &self.conf_state;
        let votes = c.voters.contains(&id) || c.voters_outgoing.contains(&id);
        Some(if votes { MemberRole::Voter } else { MemberRole::Learner })
    }

    /// The protobuf form, as it is sent and stored.
    pub(crate) fn to_pb(&self) -> pb::Membership {
        let c = &self.conf_state;
        pb::Membership {
            cluster_id: Bytes::copy_from_slice(&self.cluster_id.to_bytes()),
            index: self.index,
            conf_state: Some(pb::ConfState {
                voters: c.voters.clone(),
                learners: c.learners.clone(),
                voters_outgoing: c.voters_outgoing.clone(),
                learners_next: c.learners_next.clone(),
                auto_leave: c.auto_leave,
            }),
            members: self.members.iter().map(Member::to_pb).collect(),
            next_raft_id: self.next_raft_id,
            // A record of version 1 has 0 in this field.
            protocol: if self.protocol == protocol::OLDEST { 0 } else { self.protocol },
            sessions: Vec::new(),
        }
    }

    /// Converts from the protobuf form.
    ///
    /// # Errors
    /// A description of the invalid field.
    pub(crate) fn from_pb(p: pb::Membership) -> Result<Self, String> {
        let cluster_id =
            ClusterId::from_slice(&p.cluster_id).ok_or("cluster id is not 16 bytes long")?;
        let c = p.conf_state.unwrap_or_default();
        let conf_state = ConfState {
            voters: c.voters,
            learners: c.learners,
            voters_outgoing: c.voters_outgoing,
            learners_next: c.learners_next,
            auto_leave: c.auto_leave,
        };
        let members = p.members.into_iter().map(Member::from_pb).collect::<Result<Vec<_>, _>>()?;
        Ok(Self {
            cluster_id,
            index: p.index,
            conf_state,
            members,
            next_raft_id: p.next_raft_id,
            protocol: protocol::or_oldest(p.protocol),
        })
    }

    /// The bytes of the protobuf form.
    pub fn encode(&self) -> Bytes {
        prost::Message::encode_to_vec(&self.to_pb()).into()
    }

    /// Decodes the bytes of [`Membership::encode`].
    ///
    /// # Errors
    /// A description of what is malformed.
    pub fn decode(bytes: Bytes) -> Result<Self, String> {
        let p: pb::Membership =
            prost::Message::decode(bytes).map_err(|e| format!("membership record: {e}"))?;
        Self::from_pb(p)
    }
}

#[cfg(test)]
impl Member {
    /// A member whose node id, raft id, incarnation and address are derived from this number.
    pub(crate) fn numbered(n: u64) -> Self {
        Self {
            node_id: n,
            raft_id: n,
            incarnation: Incarnation::from_u128(u128::from(n)),
            addr: format!("n{n}:1"),
            metadata: Bytes::new(),
            learner_only: false,
        }
    }
}

impl Member {
    /// The prefix of the metadata line that holds the leader weight.
    pub(crate) const WEIGHT: &str = "leader-weight=";

    /// The number in the line `leader-weight=N` of its metadata, or 0. Leadership moves to the
    /// voter with the highest weight, once that voter keeps up with the log.
    #[doc(alias = "priority")]
    pub fn leader_weight(&self) -> u32 {
        Self::weight_in(&self.metadata).unwrap_or(0)
    }

    /// The leader weight in this metadata, if it has one.
    pub(crate) fn weight_in(metadata: &[u8]) -> Option<u32> {
        let mut lines = std::str::from_utf8(metadata).ok()?.lines();
        lines.find_map(|line| line.strip_prefix(Self::WEIGHT)?.trim().parse().ok())
    }

    /// Whether this member has joined. One that was added but has not joined only reserves a raft
    /// id.
    pub fn has_joined(&self) -> bool {
        self.incarnation != Incarnation::from_u128(0)
    }

    /// The protobuf form, as it is sent and stored.
    pub(crate) fn to_pb(&self) -> pb::Member {
        pb::Member {
            node_id: self.node_id,
            raft_id: self.raft_id,
            incarnation: Bytes::copy_from_slice(&self.incarnation.to_bytes()),
            addr: self.addr.clone(),
            metadata: self.metadata.clone(),
            learner_only: self.learner_only,
        }
    }

    /// Converts from the protobuf form.
    ///
    /// # Errors
    /// A description of the invalid field.
    pub(crate) fn from_pb(p: pb::Member) -> Result<Self, String> {
        let incarnation = Incarnation::from_slice(&p.incarnation)
            .ok_or_else(|| format!("incarnation of node {} is not 16 bytes long", p.node_id))?;
        if p.node_id == 0 || p.raft_id == 0 {
            return Err("a member's id is 0".to_owned());
        }
        Ok(Self {
            node_id: p.node_id,
            raft_id: p.raft_id,
            incarnation,
            addr: p.addr,
            metadata: p.metadata,
            learner_only: p.learner_only,
        })
    }
}

/// The progress of a node that must join or catch up before a membership change takes effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The node was added, but its data directory has not joined yet.
    Expected,
    /// The node is a learner and has the log up to `matched` of `last`.
    CatchingUp {
        /// The last entry that the node is known to have; 0: unknown.
        matched: Index,
        /// The last entry of the leader's log.
        last: Index,
    },
    /// The change is in effect.
    Done,
}
