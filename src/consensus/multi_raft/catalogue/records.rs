//! The commands and the snapshots of the catalogue. `proto/internal_groups.proto` describes them.

pub(crate) use crate::base::internal::groups::{
    Choice, Count, Create, Draft, Duty, Entry, Leap, Move, Moved, NodeRecord, Nodes, Order, Pin,
    Plan, Program, Programs, Proposal, Recover, Recovery, Refill, Refusal, SetDuty, State, Stopped,
    Voting, Zone, proposal::Command,
};
use crate::types::RaftId;

impl NodeRecord {
    /// Whether it is a member that may get further replicas.
    pub(crate) fn is_active(&self) -> bool {
        !self.is_removed && self.duty() == Duty::Active
    }
}

impl Create {
    /// Whether the proposer did not hear this node.
    pub(super) fn is_silent(&self, node: RaftId) -> bool {
        self.silent.contains(&node) || self.unknown_from.is_some_and(|first| node >= first)
    }
}
