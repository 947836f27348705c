//! Health problems for which [`Status`](super::Status) has no field.
//!
//! Programs build `Status` by literal, so it cannot get new fields, and the public `Status::health`
//! must compute the alarms from the fields alone. An alarm is therefore stored in the field
//! `health`, as the problem `[code node] detail (remedy)`, and parsed from there. Only the code and
//! this punctuation are matched, so summaries and remedies can be reworded freely. Code that has
//! the alarms at hand passes them to `Status::health_for` instead.
//!
//! Invariants:
//! - No other text of a `Health` contains [`START`], so a message of a Store or of a peer never
//!   becomes an alarm.
//! - Alarms are the last problems, and their remedies contain no parenthesis.

use super::{Audience, Health, Level, Problem};
use crate::types::NodeId;

/// What precedes the code of an alarm in the text of a `Health`.
const START: &str = "; [";

/// The cause of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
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
    /// This node was restored from a backup, is the only member of its cluster, and has found
    /// another cluster.
    RestoredAlone,
    /// The Store has no free disk space.
    StoreDiskFull,
    /// A node with `Durability::Volatile` lacks a quorum.
    VolatileNoQuorum,
}

/// The code, level and texts with which the health report shows one kind of alarm.
struct Wording {
    code: &'static str,
    level: Level,
    summary: &'static str,
    remedy: &'static str,
}

impl Kind {
    const ALL: [Self; 8] = [
        Self::CallsFail,
        Self::MemberCallsFail,
        Self::ClockSkew,
        Self::TimeAhead,
        Self::OutOfFiles,
        Self::RestoredAlone,
        Self::StoreDiskFull,
        Self::VolatileNoQuorum,
    ];

    fn wording(self, audience: Audience) -> Wording {
        match self {
            Self::CallsFail => Wording {
                code: "calls-fail",
                level: Level::Unavailable,
                summary: "calls through this node fail",
                remedy: "send calls to another node; if no other problem explains it, check \
                    firewalls, certificates and DNS between this node and the leader",
            },
            Self::MemberCallsFail => Wording {
                code: "member-calls-fail",
                level: Level::Degraded,
                summary: "calls through a member fail",
                remedy: "see the health of that node for the reason",
            },
            Self::ClockSkew => Wording {
                code: "clock-skew",
                level: Level::Degraded,
                summary: "the clocks of the members differ",
                remedy: "synchronize the clocks of all machines, for example with NTP",
            },
            Self::TimeAhead => Wording {
                code: "time-ahead",
                level: Level::Degraded,
                summary: "the agreed time is ahead of the clocks, and does not advance",
                remedy: match audience {
                    Audience::Program => "if the clocks are correct, call Mailbox::reset_time",
                    Audience::Operator => "if the clocks are correct, run raftctl reset-time",
                },
            },
            Self::OutOfFiles => Wording {
                code: "out-of-files",
                level: Level::Unavailable,
                summary: "this process has no free file descriptors",
                remedy: "close connections, or raise the limit of open files, see ulimit -n; the \
                    node recovers by itself",
            },
            Self::RestoredAlone => Wording {
                code: "restored-alone",
                level: Level::Unavailable,
                summary: "this node was restored from a backup and has found another cluster",
                remedy: "restore on one node only, and start the others with empty data \
                    directories; keep the node that has taken writes, if there is one: \
                    docs/recovery.md",
            },
            Self::StoreDiskFull => Wording {
                code: "store-disk-full",
                level: Level::Unavailable,
                summary: "the disk of the Store is full",
                remedy: "free some space on that disk, or enlarge it",
            },
            Self::VolatileNoQuorum => Wording {
                code: "volatile-no-quorum",
                level: Level::Unavailable,
                summary: "no quorum is reachable",
                remedy: "if the missing voters have stopped or restarted, stop all nodes, then \
                    start them again; the new cluster is empty",
            },
        }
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
        let kind =
            Kind::ALL.into_iter().find(|kind| kind.wording(Audience::Program).code == code)?;
        let (detail, _remedy) = rest.rsplit_once(" (")?;
        Some(Alarm { kind, node: node.parse().ok()?, detail: detail.to_owned() })
    };
    health.split(START).skip(1).filter_map(alarm).collect()
}

/// Adds the alarms to `health`, which was computed from the fields of a status.
pub(super) fn add(alarms: &[Alarm], audience: Audience, health: &mut Health) {
    escape(&mut health.summary);
    for problem in &mut health.problems {
        escape(&mut problem.what);
        escape(&mut problem.remedy);
    }
    for Alarm { kind, node, detail } in alarms {
        let Wording { code, level, summary, remedy } = kind.wording(audience);
        let mut detail = detail.clone();
        escape(&mut detail);
        let what = format!("[{code} {node}] {detail}");
        health.problems.push(Problem { node: *node, what, remedy: remedy.to_owned() });
        health.worsen(level, summary);
    }
}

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
        for kind in Kind::ALL {
            let alarms = vec![Alarm { kind, node: 3, detail: "a (b); c".to_owned() }];
            let mut status = follower();
            status.set_alarms(&alarms);
            status.snapshot_failure = "no space".to_owned();
            status.update_health();
            assert_eq!(status.alarms(), alarms);
            assert_eq!(status.health().level, kind.wording(Audience::Program).level);
            assert_eq!(status.health().to_string(), status.health);
            status.set_alarms(&[]);
            assert_eq!(status.alarms(), []);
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
        real.set_alarms(&[Alarm { kind: Kind::CallsFail, node: 1, detail: String::new() }]);
        let start = real.health.find('[').expect("it has an alarm");
        let mut status = follower();
        status.snapshot_failure = real.health.clone();
        status.certificate = real.health[start..].to_owned();
        status.update_health();
        assert_eq!((status.alarms(), status.health().level), (vec![], Level::Degraded));
    }
}
