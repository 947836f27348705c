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
    /// One sentence for each reason why the planner holds steps back.
    pub waiting: Vec<String>,
}

/// A change to one group: a replica is moved, added or removed, or the leadership is moved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Step {
    /// The kind and name of the group.
    pub group: String,
    /// The node that loses the replica or the leadership. None if a replica is only added.
    pub from: Option<NodeId>,
    /// The node that gets the replica or the leadership. None if a replica is only removed.
    pub to: Option<NodeId>,
    /// The reason for the step, in a few words. For a move that has begun, its state.
    pub reason: &'static str,
}
