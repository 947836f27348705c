//! The commands of `raftctl` and the answers of a node. This module is public only for raftctl: it
//! is unstable, and may change in any release.
//!
//! The bytes are stable, because raftctl and a node may be of different releases. So a command
//! keeps its text, and a reader of an answer accepts missing fields, unknown fields and unknown
//! values of an enum.

mod answers;
mod commands;
#[cfg(test)]
mod tests;

pub use super::facts::{GroupStatus, NodeStatus, ReplicaState, ReplicaStatus, Selection};
pub use answers::{Absent, Compared, Overview, Page, Replicas, Summary, View};
pub use commands::{Action, Command, NOT_UNDERSTOOD, Name, OnGroups, OnState};
