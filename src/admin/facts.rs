//! What `groups::Cluster` shows about nodes and groups. `raftctl --json` prints these types. They are
//! defined here because raftctl is also built without the feature `groups`.

use serde::Serialize;

use crate::status::Level;
pub use crate::types::selection::Selection;
use crate::types::{Index, NodeId};

/// One node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct NodeStatus {
    /// Its node id.
    pub id: NodeId,
    /// Its Raft address.
    pub addr: String,
    /// Empty if it has none.
    pub zone: String,
    /// Whether it has answered. The counts of leaders and of replicas that are awake are 0 if not.
    pub is_heard: bool,
    /// Whether it is being drained, or has been.
    pub is_draining: bool,
    /// Whether it gets no replicas, because its disk is nearly full or recently was.
    pub is_full: bool,
    /// The replicas that the catalogue lists on it, with those that are coming or leaving.
    pub replicas: u64,
    /// How many of them are awake.
    pub awake: u64,
    /// The groups that it leads now.
    pub leaders: u64,
}

/// One group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct GroupStatus {
    /// Its kind and name, as in `account/shop-17`.
    pub name: String,
    /// Its id, which is never used again.
    pub id: u64,
    /// The worst level that a replica reports.
    pub level: Level,
    /// What is wrong. Empty if it is healthy.
    pub cause: String,
    /// How to fix it. Empty if waiting is enough.
    pub remedy: String,
    /// The node that leads it.
    pub leader: Option<NodeId>,
    /// The node that should lead it.
    pub preferred: NodeId,
    /// Whether it was placed by hand.
    pub is_pinned: bool,
    /// Log entries per second, if it is among the busiest of its leader's node. Otherwise 0. One
    /// entry can hold many commands.
    pub rate: u64,
    /// The log index at which the states of its replicas were last compared; 0: not compared.
    pub compared_at: Index,
    /// Whether that comparison has left out a replica, or a part of the state.
    pub is_partly_compared: bool,
    /// Whether a comparison has found that its Store gives no digest.
    pub is_never_compared: bool,
    /// The log index at which a backup has last replaced the state; 0 if none is known.
    pub restored_at: Index,
    /// Whether its replicas differ, and no quorum agrees.
    pub is_disputed: bool,
    /// Whether its deletion has begun, and is not complete.
    pub is_deleting: bool,
    /// By node id.
    pub replicas: Vec<ReplicaStatus>,
}

/// One replica of a group. Its indices may be an election timeout old while it is awake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct ReplicaStatus {
    /// Its node.
    pub node: NodeId,
    /// What it does.
    pub state: ReplicaState,
    /// Whether its state differs from that of the majority.
    pub differs: bool,
    /// The last entry that its Store has applied. 0 unless it runs.
    pub applied: Index,
    /// The last entry of its log. 0 unless it runs.
    pub last_index: Index,
}

/// What a replica does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize))]
pub enum ReplicaState {
    /// It runs, and votes.
    Voter,
    /// It is new, and does not vote yet.
    Joining,
    /// A move removes it.
    Leaving,
    /// Its node is loading it.
    Starting,
    /// It has stopped with an error.
    Failed,
    /// Its node does not answer.
    Silent,
    /// What raftctl reads for a state that a later release has added.
    #[cfg(feature = "cli")]
    #[doc(hidden)]
    #[default]
    #[serde(other)]
    Unknown,
}
