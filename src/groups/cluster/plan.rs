//! The result of [`Cluster::plan`](super::Cluster::plan). `raftctl --json` prints these types.

use serde::Serialize;

use crate::types::NodeId;

/// What the planner would do now, without its limit on concurrent moves. It has one step for each
/// group, and more may follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Plan {
    /// The moves that have begun.
    pub moving: Vec<Step>,
    /// The next steps, the most urgent first.
    pub steps: Vec<Step>,
    /// For each reason why steps are not taken, a sentence.
    pub waiting: Vec<String>,
}

/// One step for one group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Step {
    /// The kind and name of the group.
    pub group: String,
    /// The node that loses the replica or the leadership. None if a replica is only added.
    pub from: Option<NodeId>,
    /// The node that gets it. None if a replica is only removed.
    pub to: Option<NodeId>,
    /// Why, in a few words.
    pub reason: &'static str,
}
