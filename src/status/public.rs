//! Takes the texts of the program's errors and panics out of what is shown without a login, because
//! they may quote a caller's data.
//!
//! Invariant: the library puts such a text only into the fields and the kinds of alarms that are
//! named here, and there only behind words of its own.

use super::Status;
use super::alarm::{Alarm, Kind};

const ELSEWHERE: &str = "`raftctl status` shows the reason";

/// What the library says before it quotes a reason: the node, the problem, and the index at which a
/// Store has failed. This also holds for the texts of members that run release 0.9.
pub(crate) fn without_reason(text: &str) -> String {
    let is_numbered =
        |part: &str, words| part.strip_prefix(words).is_some_and(|n| n.parse::<u64>().is_ok());
    let mut parts = text.split(": ").peekable();
    let node = parts.next_if(|part| is_numbered(part, "node "));
    let problem = parts.next().unwrap_or_default();
    // An alarm begins with its code in brackets, and its detail follows without a colon.
    let own_words = match problem.find(']').filter(|_| problem.starts_with('[')) {
        Some(end) => problem.get(..=end),
        None => problem.split(" (").next(),
    };
    let is_whole = own_words == Some(problem);
    let index = parts.next_if(|part| is_whole && is_numbered(part, "the store failed at index "));

    let kept = Vec::from_iter([node, own_words, index].into_iter().flatten()).join(": ");
    if kept == text { kept } else { format!("{kept}: {ELSEWHERE}") }
}

impl Status {
    /// Replaces the alarms of this status by these, and removes the program's texts. `of_groups` has
    /// the public detail of an alarm about the groups.
    pub(crate) fn into_public(
        mut self,
        mut alarms: Vec<Alarm>,
        of_groups: impl Fn(Kind) -> Option<String>,
    ) -> Self {
        use Kind as K;
        for Alarm { kind, detail, .. } in &mut alarms {
            *detail = match kind {
                K::DigestFails | K::WakeRefused => ELSEWHERE.to_owned(),
                K::MigrationFailed | K::ArchiveFails | K::RestoreUnfinished => {
                    without_reason(detail)
                }
                K::GroupsDegraded | K::GroupsAtRisk | K::GroupsUnavailable => {
                    of_groups(*kind).unwrap_or_else(|| ELSEWHERE.to_owned())
                }
                _ => continue,
            };
        }
        if !self.snapshot_failure.is_empty() {
            ELSEWHERE.clone_into(&mut self.snapshot_failure);
        }
        self.describe(alarms, self.caveats);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::Role;

    #[test]
    fn only_the_words_of_the_library_stay() {
        let stopped = "node 2: its replica on this node has stopped: the store failed at index 7";
        for (text, kept) in [
            (&*format!("{stopped}: apply panicked: secret: more"), stopped),
            (
                "node 2: [wake-refused 2] secret: the store failed at index 4711",
                "node 2: [wake-refused 2]",
            ),
            ("it starts once its disk has space (secret)", "it starts once its disk has space"),
            (
                "migration 3 failed, and changed nothing: secret",
                "migration 3 failed, and changed nothing",
            ),
        ] {
            assert_eq!(without_reason(text), format!("{kept}: {ELSEWHERE}"));
        }
        assert_eq!(without_reason("node 2: no leader is known"), "node 2: no leader is known");
    }

    #[test]
    fn no_field_of_a_public_status_has_the_text() {
        let alarm = |kind| Alarm { kind, node: 1, detail: "failed: secret".to_owned() };
        let alarms =
            [Kind::DigestFails, Kind::WakeRefused, Kind::MigrationFailed, Kind::GroupsAtRisk];
        let snapshot_failure = "secret".to_owned();
        let status = Status {
            id: 1,
            role: Role::Follower,
            leader_id: 2,
            snapshot_failure,
            ..Status::default()
        };
        let public = format!("{:?}", status.into_public(alarms.map(alarm).into(), |_| None));
        assert!(!public.contains("secret") && public.contains("[wake-refused 1]"), "{public}");
    }
}
