//! Reads the answers of a node. Most of their types are those of the library.
//!
//! A node answers in JSON, and may run an older or a newer release than raftctl. So the types here
//! accept missing and unknown fields. They stand in for the public types of the library that cannot
//! be deserialized, or that lack a field which raftctl needs.

use raftline::admin_wire::{self as wire, Summary};
use raftline::{Level, NodeId};
use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, Error, IgnoredAny};
use serde_json::{Map, Value};

/// The status and the health that one node reports. `IgnoredAny` skips the samples for the charts
/// of the status page.
pub(crate) type View = wire::View<Health, IgnoredAny>;
/// The views of a node, of its leader, and of the other members that have a problem.
pub(crate) type Overview = wire::Overview<View, Summary>;

/// An answer, and its JSON object for `--json`, which also has the fields of later releases.
#[derive(Default)]
pub(crate) struct Reply<T> {
    pub(crate) answer: T,
    pub(crate) facts: Value,
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Reply<T> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        let facts = Value::Object(Map::deserialize(json)?);
        let answer = T::deserialize(&facts).map_err(D::Error::custom)?;
        Ok(Self { answer, facts })
    }
}

/// The health that a node reports. `HealthReport` cannot hold the code of a problem that this
/// release does not know.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Health {
    pub(crate) level: Level,
    pub(crate) summary: String,
    pub(crate) problems: Vec<Problem>,
    pub(crate) restorable_until_ms: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Problem {
    pub(crate) node: NodeId,
    pub(crate) what: String,
    pub(crate) remedy: String,
    /// The kind of the problem, such as `snapshot-withheld`.
    code: Option<String>,
}

impl Problem {
    pub(crate) fn is_withheld_snapshot(&self) -> bool {
        self.code.as_deref() == Some("snapshot-withheld")
    }

    pub(crate) fn is_unfinished_restore(&self) -> bool {
        self.code.as_deref() == Some("restore-unfinished")
    }

    /// Whether the problem sums up the unhealthy groups of a node, as `groups-degraded` does.
    pub(crate) fn is_of_groups(&self) -> bool {
        self.code.as_deref().is_some_and(|code| code.starts_with("groups-"))
    }
}

/// The moves of replicas between nodes, as `raftctl plan` shows them. The public `Plan` cannot be
/// deserialized, because the reasons of its steps are static strings.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Plan {
    /// The moves that are in progress.
    pub(crate) moving: Vec<Step>,
    /// The moves that would come next.
    pub(crate) steps: Vec<Step>,
    /// What the planner waits for, in words.
    pub(crate) waiting: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Step {
    pub(crate) group: String,
    pub(crate) from: Option<NodeId>,
    pub(crate) to: Option<NodeId>,
    pub(crate) reason: String,
}
