//! The health report: a level, and each problem with its cause and its remedy.

use std::fmt;

use serde::Serialize;

use super::{Alarm, Cause, Level, Status};
use crate::types::NodeId;

/// The health of a cluster, as far as one node knows. [`Mailbox::health`](crate::Mailbox::health) and
/// [`Status::health()`] return it. Its `Display` is the field `Status::health`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct HealthReport {
    /// The overall level.
    pub level: Level,
    /// How many more voters, any of them, may fail without losing the quorum. During joint
    /// consensus, it is the lower number of the two configurations. A voter that is silent, has not
    /// caught up, differs, lacks disk space or does not reach the others counts as failed. With many
    /// groups, it is at most what the weakest one tolerates. None unless this node is the leader.
    #[doc(alias = "quorum", alias = "fault_tolerance")]
    pub spare: Option<usize>,
    /// A summary in one sentence.
    pub summary: String,
    /// The problems of the cluster, then those of its members. At [`Level::Healthy`] these are only
    /// suggestions.
    pub problems: Vec<Finding>,
    /// With an archive, the newest time that it can restore, in milliseconds since 1970. In an idle
    /// cluster it is up to 15 minutes old, and has the same state as the present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_until_ms: Option<u64>,
}

/// One thing that is wrong. Match on its cause: the texts may change in any release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The kind of problem.
    #[serde(rename = "code")]
    pub cause: Cause,
    /// The node that it is about; 0: the cluster, or the reporting node.
    pub node: NodeId,
    /// What is wrong, and since when.
    pub what: String,
    /// Suggested action, with the API call if there is one. Empty if waiting is enough.
    pub remedy: String,
}

impl HealthReport {
    /// Replaces the level and the summary, if `level` is worse than the current one.
    pub(crate) fn worsen(&mut self, level: Level, summary: &str) {
        if self.level < level {
            self.level = level;
            summary.clone_into(&mut self.summary);
        }
    }

    pub(super) fn with(mut self, problems: impl IntoIterator<Item = Finding>) -> Self {
        self.problems.extend(problems);
        self
    }
}

impl Finding {
    pub(super) fn new(
        cause: Cause,
        node: NodeId,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self { cause, node, what: what.into(), remedy: remedy.into() }
    }
}

impl fmt::Display for HealthReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.level, self.summary)?;
        self.problems.iter().try_for_each(|problem| write!(f, "; {problem}"))
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        if self.remedy.is_empty() { Ok(()) } else { write!(f, " ({})", self.remedy) }
    }
}

/// What the pure core knows about itself. The driver adds the rest, and makes the public status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    /// Without the health text, the alarms and the caveats.
    pub(crate) facts: Status,
    pub(crate) alarms: Vec<Alarm>,
}

impl Condition {
    /// The status of a node without a driver.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn into_status(mut self) -> Status {
        self.facts.describe(self.alarms, super::Caveats::default());
        self.facts
    }
}
