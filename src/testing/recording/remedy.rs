//! What to write instead, for each way in which a check can fail. docs/changing.md has the reasons.

use super::program::Part;

/// Which program reads which.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// A program reads what it has just recorded.
    Own,
    /// A program reads a file of its own or of an older version.
    Upgrade,
    /// A program reads a file of this newer version.
    Downgrade(u32),
}

const RENAME: &str = "give a renamed field or variant #[serde(rename = \"old name\")]";
const NONDETERMINISTIC: &str = "apply must not depend on the order of a HashMap, a clock or random \
    numbers, and a snapshot must hold all that apply depends on";

impl Direction {
    /// For bytes that do not decode, and for a Store that fails on them.
    pub(super) fn unreadable(self, part: Part, is_typed: bool) -> String {
        match (self, part, is_typed) {
            (Self::Own, ..) => NONDETERMINISTIC.to_owned(),
            (Self::Upgrade, _, true) => format!(
                "a new field needs #[serde(default)]; {RENAME}; keep a variant as long as a log or \
                 a snapshot may hold it"
            ),
            (Self::Upgrade, _, false) => "keep reading the old format".to_owned(),
            (Self::Downgrade(newer), _, true) => format!(
                "a new variant of a command must return {newer} from StateMachine::needs, and one \
                 of the state or a reply belongs behind `if context.program_version() >= {newer}`; \
                 {RENAME}, because an alias does not help old nodes; remove a \
                 field only after a release in which it has #[serde(default)]"
            ),
            (Self::Downgrade(newer), Part::Command | Part::Reply, false) => {
                format!("propose this command only when Status::program_version is {newer}")
            }
            (Self::Downgrade(_), Part::State, false) => {
                "write the old format until every node runs a program that reads the new one".into()
            }
        }
    }

    /// For a part that has another name or value after decoding, or is gone.
    pub(super) fn changed_type(self, field: &str) -> String {
        let rename = format!(
            "{RENAME}: a default alone loses the value, and with an alias old nodes cannot read \
             the new name. If it was removed on purpose, declare it as IgnoredAny, or nodes are \
             held at old data, and add .ignore({field:?})"
        );
        match self {
            Self::Own => "its type must decode to the value that was encoded".to_owned(),
            Self::Upgrade => format!(
                "{rename}. If the recording is of a newer program, that needs a higher version"
            ),
            Self::Downgrade(_) => rename,
        }
    }

    /// For another reply or state after the same commands.
    pub(super) fn changed_apply(self) -> String {
        match self {
            Self::Own => NONDETERMINISTIC.to_owned(),
            Self::Upgrade => {
                "a command that a log may hold must keep its effect and its reply: put \
                the new behaviour behind `if context.program_version() >= N`, where N is above the \
                version of the recording, and give the program that version"
                    .to_owned()
            }
            Self::Downgrade(newer) => format!(
                "put new behaviour behind `if context.program_version() >= {newer}`; a command that \
                 uses a new field or variant must need program version {newer} (StateMachine::needs)"
            ),
        }
    }
}

/// For a new field of the state that depends on commands which old nodes apply, too.
pub(super) const FILLED_EARLY: &str = "old nodes drop this new field, so the replicas would \
    differ. It must keep its #[serde(default)], also in the initial state, until the version \
    rises: fill it behind `if context.program_version() >= N`, where N is the new version";

/// For a Store whose snapshot gives other answers than the Store that wrote it.
pub(super) const LOSSY_RESTORE: &str = "restore must keep all that the snapshot holds, and a query \
    must keep its answer. If the answer has changed on purpose, leave this query out";

/// For a reply whose digest differs, although the comparison of the values lets it pass.
pub(super) const OTHER_FORM: &str = "a new field of a reply must be zero, empty or None until the \
    version rises, so make it an Option, or give it #[serde(skip_serializing_if)] for its default, \
    which it always needs beside flatten. For any other change of a reply, raise Checks::reply_format, and pass the same number to \
    Recording::reply_format";

/// For a field that is gone, and that only the recording ignores.
pub(super) const UNDECLARED: &str = "declare the removed field as `#[serde(default, \
    skip_serializing)] name: serde::de::IgnoredAny`";
