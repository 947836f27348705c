//! Health problems for which [`Status`](super::Status) has no field.
//!
//! Inside the library an alarm is a value. The released `Status::health` must compute the health
//! from the fields alone, so the text in `health` lists each alarm as `[code node] detail (remedy)`,
//! and that method parses it. Nothing else does.
//!
//! Invariants:
//! - No other text of a `Health` contains [`START`], so a message of a Store or of a peer never
//!   becomes an alarm.
//! - Alarms are the last problems, and their remedies contain no parenthesis.
//!
//! For example, the text `degraded: ...; [clock-skew 3] ... (synchronize the clocks ...)` has an
//! alarm of the kind `ClockSkew` about node 3. The node and the driver raise alarms, `add` turns
//! them into problems of a health report, and `wording.rs` has the code, the level and the texts of
//! each kind.

mod wording;

use serde::Serialize;

use super::{Audience, Cause, Finding, HealthReport, Level};
use crate::types::NodeId;
use wording::{WORDINGS, Wording};

/// What precedes the code of an alarm in the text of a `Health`.
const START: &str = "; [";

/// A health problem that no field of [`Status`](crate::Status) shows. It serializes as its code in
/// the health text, such as `clock-skew`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Kind {
    /// Writes or reads through this node do not reach the leader.
    CallsFail,
    /// A member reports that its calls do not reach this leader.
    MemberCallsFail,
    /// The clock of a member differs from that of the quorum.
    ClockSkew,
    /// The agreed time is ahead of the clocks of the quorum.
    TimeAhead,
    /// The process has no free file descriptors.
    OutOfFiles,
    /// This node was restored or recovered, is the only member of its cluster, and has found
    /// another cluster.
    RestoredAlone,
    /// This node is the only member of its cluster, and a listed peer does not answer.
    PeersSilent,
    /// The Store has no free disk space.
    StoreDiskFull,
    /// A disk that the Stores of many groups write to has less free space than the reserve.
    StoreDiskLow,
    /// A node with `Durability::Volatile` lacks a quorum.
    VolatileNoQuorum,
    /// The catalogue of many groups lacks a quorum.
    CatalogueNoQuorum,
    /// One of many groups lacks a quorum.
    GroupNoQuorum,
    /// Some replicas differ from a quorum.
    ReplicaDiffers,
    /// Replicas differ, and no quorum of them agrees.
    NoQuorumAgrees,
    /// This node answers nothing from its state, because it differs from a quorum.
    Isolated,
    /// The Store has failed to compute the digest of its state.
    DigestFails,
    /// The program has dropped fields of a snapshot.
    FieldsDropped,
    /// The deadline of a typed state has passed, and stays due.
    TimerOverdue,
    /// The last `wake` of a state in a database was refused, and its deadline stays due.
    WakeRefused,
    /// A migration of the SQLite schema has failed, so the commands that need it are refused.
    MigrationFailed,
    /// Some of the many groups of this node are degraded.
    GroupsDegraded,
    /// Some of them are at risk.
    GroupsAtRisk,
    /// Some of them are unavailable.
    GroupsUnavailable,
    /// A file in the data directory is damaged, and is not replaced yet.
    FileDamaged,
    /// The first migrations of a SQLite database have failed, so this node refuses calls.
    NoSchema,
    /// A member runs an older SQLite than another one.
    OlderSqlite,
    /// A command, a migration or a wake of a state in SQLite has not returned.
    CommandHangs,
    /// The archive is behind, has just got a gap, or lacks an object.
    ArchiveFails,
    /// A restore of many groups is running, or has stopped before its last group.
    RestoreUnfinished,
    /// The cluster has begun empty, and its archive has the history of a former one.
    FormerHistory,
    /// The state of the cluster has replaced the contents of the Store, which are kept as a backup.
    ContentsKept,
    /// The same, and they were larger than the initial contents of the cluster.
    ContentsReplaced,
    /// Two voters reach the leader, but not each other.
    LinkBroken,
    /// A member needs a snapshot, and the leader sends none because its own state differs.
    SnapshotWithheld,
    /// A member that differs needs a snapshot, and has not written the backup of its state yet.
    SnapshotRefused,
    /// This node has bootstrapped a cluster alone, and has then found one that has it as a member.
    MemberElsewhere,
    /// This node is the only voter, and a copy of its data directory runs at a listed address.
    CopyRuns,
    /// A member has replayed its log to other replies than it gave before its restart.
    ReplayDiffers,
    /// More commands or queries arrive than the Store can take, so some are refused.
    StoreOverloaded,
    /// The leader refuses commands, because the network or the disks cannot commit them in time.
    LogOverloaded,
}

impl Kind {
    /// The number of kinds. `LogOverloaded` must be the last variant.
    const COUNT: usize = Self::LogOverloaded as usize + 1;

    pub(crate) fn level(self) -> Level {
        self.wording().level
    }

    pub(crate) fn summary(self) -> &'static str {
        self.wording().summary
    }

    /// Whether this alarm reports a lost quorum for which the usual advice, to recover from a data
    /// directory, does not apply. The health then omits that advice, and the alarm has its own.
    pub(super) fn replaces_recovery(self) -> bool {
        matches!(self, Self::VolatileNoQuorum | Self::CatalogueNoQuorum | Self::GroupNoQuorum)
    }

    fn wording(self) -> &'static Wording {
        &WORDINGS[self as usize]
    }
}

/// A health problem that no field of `Status` shows, such as clock skew.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Alarm {
    pub(crate) kind: Kind,
    /// The node that it is about; 0: the cluster.
    pub(crate) node: NodeId,
    pub(crate) detail: String,
}

/// Parses the alarms back out of a health text.
pub(super) fn parse(health: &str) -> Vec<Alarm> {
    let alarm = |text: &str| {
        let (head, rest) = text.split_once("] ")?;
        let (code, node) = head.split_once(' ')?;
        let kind = WORDINGS.iter().find(|wording| wording.code == code)?.kind;
        let (detail, _remedy) = rest.rsplit_once(" (")?;
        Some(Alarm { kind, node: node.parse().ok()?, detail: detail.to_owned() })
    };
    health.split(START).skip(1).filter_map(alarm).collect()
}

/// Adds the alarms to `health`, which was computed from the fields of a status.
pub(super) fn add(alarms: &[Alarm], audience: Audience, health: &mut HealthReport) {
    escape(&mut health.summary);
    for problem in &mut health.problems {
        escape(&mut problem.what);
        escape(&mut problem.remedy);
    }

    for Alarm { kind, node, detail } in alarms {
        let &Wording { code, level, summary, remedy, command, .. } = kind.wording();
        // An operator gets the remedy with `raftctl` commands, if the kind has one.
        let remedy = command.filter(|_| audience != Audience::Program).unwrap_or(remedy);
        let mut detail = detail.clone();
        escape(&mut detail);
        let what = format!("[{code} {node}] {detail}");
        health.problems.push(Finding::new(Cause::Alarm(*kind), *node, what, remedy));
        health.worsen(level, summary);
    }
}

/// Keeps a foreign text from being parsed as an alarm. A leading `[` would complete [`START`],
/// because each problem follows a semicolon.
fn escape(text: &mut String) {
    if text.contains(START) {
        *text = text.replace(START, ", [");
    }
    if text.starts_with('[') {
        text.insert(0, ' ');
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{Role, Status};

    fn follower() -> Status {
        Status { id: 1, role: Role::Follower, leader_id: 2, ..Status::default() }
    }

    #[test]
    fn an_alarm_sets_the_level_and_survives_other_changes() {
        for &Wording { kind, code, level, .. } in &WORDINGS {
            assert_eq!(kind.wording().code, code, "the rows are in the order of the variants");
            let alarms = vec![Alarm { kind, node: 3, detail: "a (b); c".to_owned() }];
            let mut status = follower();
            status.describe(&alarms);
            assert_eq!(status.health().level, level);
            status.snapshot_failure = "no space".to_owned();
            assert_eq!(parse(&status.health), alarms);
            status.describe(&alarms);
            let cause = serde_json::to_value(Cause::Alarm(kind)).expect("a string");
            assert_eq!(cause, code);
            assert_eq!(status.health().level, level.max(Level::Degraded));
            assert_eq!(status.health().to_string(), status.health);
            status.describe(&[]);
            assert_eq!(parse(&status.health), []);
        }
    }

    #[test]
    fn an_alarm_is_recognised_by_its_code_whatever_the_remedy() {
        let alarm = Alarm { kind: Kind::ClockSkew, node: 3, detail: "a (b)".to_owned() };
        assert_eq!(parse("degraded: x; [clock-skew 3] a (b) (other words)"), [alarm]);
    }

    #[test]
    fn the_text_of_a_store_is_no_alarm() {
        let mut real = follower();
        real.describe(&[Alarm { kind: Kind::CallsFail, node: 1, detail: String::new() }]);
        let start = real.health.find('[').expect("it has an alarm");
        let mut status = follower();
        status.snapshot_failure = real.health.clone();
        status.certificate = real.health[start..].to_owned();
        status.describe(&[]);
        assert_eq!((parse(&status.health), status.health().level), (vec![], Level::Degraded));
    }
}
