//! The answers of a node to raftctl and the status page, as far as they are neither a plain number
//! nor a public type of the crate. They travel as JSON.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::admin::facts::{GroupStatus, NodeStatus};
use crate::status::Status;
use crate::status::comparison::{Difference, LeftOut};
use crate::types::{Index, NodeId};

/// The last restore of many groups. All fields have their defaults if no restore is recorded.
#[derive(Debug, Default, Serialize)]
#[cfg_attr(feature = "cli", derive(serde::Deserialize), serde(default))]
pub struct LastRestore {
    pub id: u64,
    /// The point in the archive, or what identifies the backup.
    pub source: String,
    /// How many groups it has not done.
    pub left: u64,
    pub is_running: bool,
    /// The text of its alarm.
    pub text: String,
}

/// What `raftctl` and the status page show. `V` is a [`View`] and `S` a [`Summary`], or their JSON:
/// a node passes on what it receives without reading it.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct Overview<V, S> {
    /// None if no leader answers.
    pub leader: Option<V>,
    /// Each other member that has a problem.
    pub others: Vec<V>,
    pub node: V,
    /// The (text, replacement) pairs that the page applies to what it displays.
    pub words: Vec<(String, String)>,
    /// None for a single Raft.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<S>,
}

/// What one node knows.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct View<Health, History> {
    pub status: Status,
    pub health: Health,
    /// The leader weights, by node id.
    pub weights: BTreeMap<String, u32>,
    /// The samples for the charts of the status page.
    pub history: Option<History>,
    /// What the node knows about the replicas.
    pub replicas: Option<Replicas>,
}

/// What a node knows about the replicas.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct Replicas {
    pub difference: Option<Difference>,
    pub compared_at: Index,
    /// That comparison has left out a member, or a part of the state.
    pub is_partial: bool,
    /// By node id.
    pub releases: BTreeMap<String, String>,
    /// The log index at which a backup has last replaced the state; 0 if none is known.
    pub restored_at: Index,
}

/// The nodes of a cluster with many groups, and the groups that need attention.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct Summary {
    pub nodes: Vec<NodeStatus>,
    pub groups: usize,
    pub unhealthy: Page,
    pub moving: Page,
    pub busiest: Page,
}

/// The first groups of a selection, and how many it has.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct Page<Group = GroupStatus> {
    pub count: usize,
    pub groups: Vec<Group>,
}

/// A [`Comparison`](crate::Comparison).
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct Compared {
    pub index: Index,
    pub groups: Vec<Vec<NodeId>>,
    pub left_out: Vec<Absent>,
    pub is_partial: bool,
    /// None if the replicas agree.
    pub majority: Option<Vec<NodeId>>,
}

/// A member that was left out of a comparison.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "cli", derive(Default, serde::Deserialize), serde(default))]
pub struct Absent {
    pub id: NodeId,
    /// None if a later release has added it.
    #[cfg_attr(feature = "cli", serde(deserialize_with = "crate::base::known::value"))]
    pub reason: Option<LeftOut>,
    /// The reason in words, so that raftctl can show every reason.
    pub why: String,
}
