//! The nodes that found a cluster together, and what they answer each other.

use litemap::LiteMap;

use super::config::BootstrapConfig;
use crate::types::{ClusterId, Incarnation, Member, Membership, NodeId};

/// A node without a cluster that was started to found one with others, or to find it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BootstrapPeer {
    pub(crate) node_id: NodeId,
    pub(crate) incarnation: Incarnation,
    /// Where it says that it is reached.
    pub(crate) addr: String,
    pub(crate) config: BootstrapConfig,
    /// The newest protocol version with which it founds.
    pub(crate) protocol: u32,
    /// The record that it has agreed to, on its disk.
    pub(crate) agreed: Option<Membership>,
    /// Further addresses that it knows of.
    pub(crate) heard: Vec<String>,
}

/// What one address answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// It belongs to a cluster.
    Member { node_id: NodeId, cluster: ClusterId, membership: Option<Membership> },
    /// It founds together with others.
    Empty(BootstrapPeer),
    /// It belongs to no cluster, and does not found together with others either.
    Other,
}

/// The answers of one round, by address. An address that did not answer is missing.
pub(crate) type Answers = LiteMap<String, Answer>;

/// Who proposed a record: the founding member with the lowest node id.
pub(crate) fn proposer(record: &Membership) -> Option<&Member> {
    record.members.iter().min_by_key(|m| m.node_id)
}

/// The nodes that have answered that they found together with others.
pub(crate) fn peers(answers: &Answers) -> impl Iterator<Item = &BootstrapPeer> {
    answers.values().filter_map(|answer| match answer {
        Answer::Empty(c) => Some(c),
        Answer::Member { .. } | Answer::Other => None,
    })
}
