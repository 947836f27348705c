//! The health of a node with the cause of each problem as a value. [`Health`] and the text in
//! [`Status::health`] are made from it.

use std::fmt;

use serde::Serialize;

use super::{Alarm, AlarmKind, Health, Level, Problem, Status};
use crate::types::NodeId;

/// The health of a cluster, as far as one node knows: see [`Mailbox::health`](crate::Mailbox::health).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct HealthReport {
    /// The overall level.
    pub level: Level,
    /// As [`Health::spare`].
    pub spare: Option<usize>,
    /// A summary in one sentence.
    pub summary: String,
    /// What is wrong. At [`Level::Healthy`] these are only suggestions.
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
    /// Suggested action. Empty if waiting is enough.
    pub remedy: String,
}

/// The kind of a [`Finding`].
///
/// The level is *unavailable* for a missing quorum or leader, `calls-fail`, `store-disk-full`,
/// `out-of-files`, `restored-alone`, `member-elsewhere`, `copy-runs`, `isolated` and `no-schema`.
/// It is *at risk* while replicas or a replay differ, and stays *healthy* with `peers-silent`,
/// `contents-kept`, `former-history` and `older-sqlite`. For a problem of a member or a Store, it
/// depends on how many voters are left. Most others are *degraded*.
///
/// An idle node probes its leader every three election timeouts, so `calls-fail` needs no traffic.
/// It appears once calls have failed for `Config::request_timeout`, or for ten seconds if that is
/// less.
///
/// `command-hangs` appears after an election timeout, and at least a second. `former-history` ends
/// with a restore, or once the cluster has writes and is a day old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Cause {
    /// Too few voters answer.
    NoQuorum,
    /// No leader is known, although a quorum may be running.
    NoLeader,
    /// The cluster has shrunk to fewer than three voters.
    FewVoters,
    /// A member does not answer.
    MemberSilent,
    /// A member refuses connections from this node.
    MemberRejects,
    /// A member was added, or has a new data directory, and has not joined yet.
    MemberJoining,
    /// A member lacks entries, or does not acknowledge them.
    MemberBehind,
    /// Two members run at one address.
    SharedAddress,
    /// A Store restores, replays, lags or hangs.
    StoreBehind,
    /// The disk of this node is nearly full.
    DiskFull,
    /// The disk of this node does not finish a write.
    DiskStalled,
    /// This node cannot take a snapshot.
    SnapshotFailed,
    /// The certificate of this node must be renewed, or it still accepts connections without TLS.
    Tls,
    /// This node has found a second cluster.
    SecondCluster,
    /// This node was removed from its cluster.
    Removed,
    /// A problem that no field of [`Status`] shows.
    #[serde(untagged)]
    Alarm(AlarmKind),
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

impl From<HealthReport> for Health {
    fn from(HealthReport { level, spare, summary, problems, .. }: HealthReport) -> Self {
        let problem = |Finding { node, what, remedy, .. }| Problem { node, what, remedy };
        Self { level, spare, summary, problems: problems.into_iter().map(problem).collect() }
    }
}

impl fmt::Display for HealthReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Health::from(self.clone()).fmt(f)
    }
}

/// What the pure core knows about itself. The driver adds the rest, and makes the public status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    /// Without the health text.
    pub(crate) facts: Status,
    pub(crate) alarms: Vec<Alarm>,
}

impl Condition {
    /// The status of a node without a driver.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn into_status(mut self) -> Status {
        self.facts.describe(&self.alarms);
        self.facts
    }
}
