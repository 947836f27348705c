//! Alarms: the health problems that do not follow from the public fields of a status.
//!
//! The node and the driver raise alarms, the status holds them, and `add` turns them into problems
//! of a health report. `wording.rs` has the code, the level and the texts of each kind.

mod wording;

use serde::Serialize;

use super::{Audience, Finding, HealthReport, Level};
use crate::types::NodeId;
pub(crate) use crate::types::cause::Kind;
use wording::{WORDINGS, Wording};

impl Kind {
    pub(crate) fn level(self) -> Level {
        self.wording().level
    }

    pub(crate) fn summary(self) -> &'static str {
        self.wording().summary
    }

    pub(crate) fn remedy(self) -> &'static str {
        self.wording().remedy
    }

    /// Whether this alarm reports a lost quorum for which the usual advice, to recover from a data
    /// directory, does not apply. The health then omits that advice, and the alarm has its own.
    pub(super) fn replaces_recovery(self) -> bool {
        matches!(self, Self::VolatileNoQuorum | Self::CatalogueNoQuorum | Self::GroupNoQuorum)
    }

    fn wording(self) -> &'static Wording {
        let wording = &WORDINGS[self as usize];
        debug_assert_eq!(wording.kind, self, "the rows are in the order of the variants");
        wording
    }
}

/// A health problem that the node or the driver has raised, such as clock skew.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "cli", derive(serde::Deserialize))]
pub(crate) struct Alarm {
    #[serde(rename = "code")]
    pub(crate) kind: Kind,
    /// The node that it is about; 0: the cluster.
    pub(crate) node: NodeId,
    pub(crate) detail: String,
}

/// Adds the alarms to `health`, which was computed from the fields of a status.
pub(super) fn add(alarms: &[Alarm], audience: Audience, health: &mut HealthReport) {
    for Alarm { kind, node, detail } in alarms {
        let &Wording { code, level, summary, remedy, command, .. } = kind.wording();
        // An operator gets the remedy with `raftctl` commands, if the kind has one.
        let remedy = command.filter(|_| audience != Audience::Program).unwrap_or(remedy);
        let what = format!("[{code} {node}] {detail}");
        health.problems.push(Finding::new(kind.cause(), *node, what, remedy));
        health.worsen(level, summary);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::{Caveats, Role, Status};

    fn follower_with(alarms: Vec<Alarm>) -> Status {
        let mut status = Status { id: 1, role: Role::Follower, leader_id: 2, ..Status::default() };
        status.describe(alarms, Caveats::default());
        status
    }

    #[test]
    fn an_alarm_sets_the_level_and_the_cause() {
        for &Wording { kind, code, level, .. } in &WORDINGS {
            let status = follower_with(vec![Alarm { kind, node: 3, detail: "a".to_owned() }]);
            let health = status.health();
            assert_eq!(health.level, level);
            assert_eq!(serde_json::to_value(health.problems[0].cause).expect("a string"), code);
            assert_eq!(health.problems[0].what, format!("[{code} 3] a"));
            assert_eq!(health.to_string(), status.health);
        }
    }

    #[test]
    fn the_text_of_a_status_raises_no_alarm() {
        let alarm = Alarm { kind: Kind::CallsFail, node: 1, detail: String::new() };
        let status = Status { health: follower_with(vec![alarm]).health, ..follower_with(vec![]) };
        assert_eq!(status.health().level, Level::Healthy);
    }
}
