//! The nodes that take part in a bootstrap, and their answers to each other.

use litemap::LiteMap;

use super::config::BootstrapConfig;
use crate::runtime::host::standing::InitialState;
use crate::types::{ClusterId, Incarnation, Member, Membership, NodeId};

/// A node without a cluster that was started with `Raft::start`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BootstrapPeer {
    pub(crate) node_id: NodeId,
    /// The random id of the node's data directory.
    pub(crate) incarnation: Incarnation,
    /// The address that the node advertises.
    pub(crate) addr: String,
    pub(crate) config: BootstrapConfig,
    /// The highest protocol version that the node allows for the new cluster.
    pub(crate) protocol: u32,
    /// The bootstrap record that the node has durably agreed to.
    pub(crate) agreed: Option<Membership>,
    /// Addresses of further peers that the node has learned of.
    pub(crate) heard: Vec<String>,
    /// A fingerprint of the state with which the node's Store begins. None if the Store cannot take
    /// a snapshot.
    pub(crate) state: Option<InitialState>,
    /// Whether its Store keeps that state across restarts.
    pub(crate) is_durable: bool,
    /// Whether the node is meant not to vote (`Config::auto_promote`).
    pub(crate) is_learner: bool,
}

/// What one address answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The node belongs to a cluster.
    Member { node_id: NodeId, cluster: ClusterId, membership: Option<Membership> },
    /// The node has no data, and takes part in a bootstrap.
    Empty(BootstrapPeer),
    /// The node belongs to no cluster, and takes no part in a bootstrap.
    Other,
}

/// The answers of one round, by address. An address that did not answer is missing.
pub(crate) type Answers = LiteMap<String, Answer>;

/// The proposer of a record: the voter with the lowest node id.
pub(crate) fn proposer(record: &Membership) -> Option<&Member> {
    let voters = record.members.iter().filter(|m| record.conf_state.voters.contains(&m.raft_id));
    voters.min_by_key(|m| m.node_id)
}

/// The peers that answered and take part in a bootstrap.
pub(crate) fn peers(answers: &Answers) -> impl Iterator<Item = &BootstrapPeer> {
    answers.values().filter_map(|answer| match answer {
        Answer::Empty(c) => Some(c),
        Answer::Member { .. } | Answer::Other => None,
    })
}
