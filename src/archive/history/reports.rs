//! The results of the calls of a history. Each has a text for people, and serializes its times as
//! those of RFC 3339.

use std::fmt;
use std::time::SystemTime;

use serde::{Serialize, Serializer};

use crate::admin::wire::quoted;
use crate::archive::point::Point;
use crate::types::Index;

fn as_text<S: Serializer>(time: &SystemTime, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&Point::Time(*time).to_string())
}

fn maybe_as_text<S: Serializer>(point: &Option<Point>, serializer: S) -> Result<S::Ok, S::Error> {
    point.map(|point| point.to_string()).serialize(serializer)
}

pub(super) fn heading(group: Option<&String>) -> String {
    group.map(|name| format!("{}: ", name.escape_debug())).unwrap_or_default()
}

/// Times and indices that can all be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Range {
    /// With many groups, `KIND/NAME`.
    pub group: Option<String>,
    /// The first time.
    #[serde(serialize_with = "as_text")]
    pub from: SystemTime,
    /// The last time. If it is before `from`, only the indices can be restored.
    #[serde(serialize_with = "as_text")]
    pub to: SystemTime,
    /// The first index.
    pub first_index: Index,
    /// The last index.
    pub last_index: Index,
    /// What follows it.
    pub end: RangeEnd,
    /// Whether an object that it may need was found to be missing, damaged or wrong.
    pub is_suspect: bool,
    /// If a restore follows it, the point that undoes it in this group. For several, take the earliest.
    #[serde(serialize_with = "maybe_as_text")]
    pub undo: Option<Point>,
}

/// What follows a [`Range`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RangeEnd {
    /// Nothing yet.
    Open,
    /// Commands that were not archived.
    Gap,
    /// A restore.
    Restore,
    /// The deletion of its group.
    Deletion,
}

impl Range {
    fn extent(&self) -> String {
        let indices = format!("index {} to {}", self.first_index, self.last_index);
        if self.from <= self.to {
            format!("{} to {}, {indices}", Point::Time(self.from), Point::Time(self.to))
        } else {
            indices
        }
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = match self.end {
            RangeEnd::Open => "",
            RangeEnd::Gap => ", then a GAP",
            RangeEnd::Restore => ", then a restore",
            RangeEnd::Deletion => ", then deleted",
        };
        let doubt = if self.is_suspect { " (may be damaged: run `raftctl verify`)" } else { "" };
        write!(f, "{}{}{doubt}{end}", heading(self.group.as_ref()), self.extent())?;
        self.undo.map_or(Ok(()), |undo| write!(f, " (for this state: {undo})"))
    }
}

/// Times that cannot be restored, because commands were not archived or no base was finished yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Gap {
    /// With many groups, `KIND/NAME`.
    pub group: Option<String>,
    /// The first time.
    #[serde(serialize_with = "as_text")]
    pub from: SystemTime,
    /// The last time.
    #[serde(serialize_with = "as_text")]
    pub to: SystemTime,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let group = heading(self.group.as_ref());
        write!(f, "{group}GAP from {} to {}", Point::Time(self.from), Point::Time(self.to))
    }
}

/// A command in the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct ArchivedCommand {
    /// The index of its log entry. The commands of one entry are restored together.
    pub index: Index,
    /// Its agreed time.
    #[serde(serialize_with = "as_text")]
    pub time: SystemTime,
    /// Whether a restore to the point that was asked for would undo it.
    pub is_after: bool,
    /// Whether an operator has skipped it.
    pub is_skipped: bool,
    /// Its first 256 bytes or so, as JSON, text or hexadecimal digits. None for a timer.
    pub text: Option<String>,
}

impl fmt::Display for ArchivedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = if self.is_after { "after " } else { "before" };
        let skipped = if self.is_skipped { "(skipped) " } else { "" };
        let time = Point::Time(self.time);
        let text = self.text.as_deref().unwrap_or("(timer)");
        write!(f, "{side}  {time}  index {}  {skipped}{text}", self.index)
    }
}

/// What [`History::restore`](super::History::restore) has done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Restored {
    /// One for each group.
    pub states: Vec<RestoredState>,
    /// The groups that existed then, but whose history lacks that time or is damaged, or that have a
    /// replica which cannot take a backup. They were not restored.
    pub left_out: Vec<String>,
    /// The point that undoes this restore, with all writes up to it. Groups that it has created stay.
    /// None if it has replaced no state that the archive has, or the archive lacks the restore so far.
    #[serde(serialize_with = "maybe_as_text")]
    pub undo: Option<Point>,
    /// Whether the archive already has the restored states. A large one takes longer.
    pub is_archived: bool,
    /// Whether this restore has taken over from an unfinished one. Its undo point then also covers
    /// the groups that the earlier one has replaced.
    #[serde(skip)]
    pub(super) is_sequel: bool,
    /// The groups that a resume or an undo has left, because they were restored already.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) kept: Vec<String>,
}

/// A state that was restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RestoredState {
    /// With many groups, `KIND/NAME`.
    pub group: Option<String>,
    /// The log index that it had in the history.
    pub index: Index,
    /// The time of its last command, or else of its base.
    #[serde(serialize_with = "as_text")]
    pub time: SystemTime,
    /// The index that undoes the restore of this group, with all writes up to it.
    pub undo: Option<Index>,
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for RestoredState { group, index, time, .. } in &self.states {
            writeln!(
                f,
                "{}Restored the state of {}, unchanged since index {index}.",
                heading(group.as_ref()),
                Point::Time(*time)
            )?;
        }
        for group in &self.left_out {
            writeln!(
                f,
                "{}NOT restored, because its history lacks that time or is damaged, or a replica \
                 cannot take it. A restore with --group names the cause.",
                heading(Some(group))
            )?;
        }
        for group in &self.kept {
            writeln!(
                f,
                "{}Left as it is, because it was restored already: alone, or before the stop.",
                heading(Some(group))
            )?;
        }

        if !self.is_archived {
            writeln!(f, "The archive does not have the restored state yet: see `raftctl status`.")?;
        }
        let Some(undo) = self.undo else {
            return f.write_str(if self.is_archived {
                "Done. It has replaced no archived state, so there is no undo point."
            } else {
                "Done. Once it has, `raftctl history` shows any undo point."
            });
        };

        for state in self.states.iter().filter(|state| self.is_archived && state.undo.is_none()) {
            writeln!(
                f,
                "{}It has no earlier state, so an undo leaves it.",
                heading(state.group.as_ref())
            )?;
        }

        // The advice names a group only if the undo concerns exactly that one.
        let only = self.states.first().filter(|_| self.states.len() == 1 && !self.is_sequel);
        let group = only
            .and_then(|state| state.group.as_deref())
            .map(|name| format!(" --group {}", quoted(name)));
        write!(f, "To undo this: raftctl restore{} --to {undo}", group.unwrap_or_default())
    }
}

/// What a check of the history of one cluster has found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Verified {
    /// The id of the cluster.
    pub cluster: String,
    /// The newest time that is in a range of every group that existed then, and at which no restore
    /// was unfinished. `UNIX_EPOCH` if no time is restorable, as before the first base.
    #[serde(serialize_with = "as_text")]
    pub newest: SystemTime,
    /// How much was read.
    pub bytes: u64,
    /// How often commands were lost before they were archived. That is no damage.
    pub gaps: u64,
    /// As [`History::gaps`](super::History::gaps): also those after a creation or a restore.
    pub all_gaps: Vec<Gap>,
    /// Up to 100 objects that are missing or damaged. Empty if the history is intact.
    pub problems: Vec<String>,
}

impl fmt::Display for Verified {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, newest, bytes, gaps, all_gaps, problems } = self;
        let state = if problems.is_empty() { "intact" } else { "DAMAGED" };
        let reach = if *newest == SystemTime::UNIX_EPOCH {
            "without a time that all groups have".to_owned()
        } else {
            format!("up to {}", Point::Time(*newest))
        };
        write!(
            f,
            "The archive of cluster {cluster} is {state}: {bytes} bytes {reach}, recorded gaps: {}, \
             losses of commands: {gaps}.",
            all_gaps.len()
        )?;

        problems.iter().try_for_each(|problem| write!(f, "\n  - {problem}"))?;
        let remedy = "\nPut these objects back if you can. See docs/archive.md#damage";
        f.write_str(if problems.is_empty() { "" } else { remedy })
    }
}

#[test]
fn an_undo_is_ruled_out_only_once_the_restore_is_archived() {
    let time = SystemTime::UNIX_EPOCH;
    for (undo, claim) in [(None, "no undo point"), (Some(Point::Undo(time)), "an undo leaves it")] {
        for is_archived in [false, true] {
            let states = vec![RestoredState { group: None, index: 1, time, undo: None }];
            let text = Restored {
                states,
                left_out: Vec::new(),
                undo,
                is_archived,
                is_sequel: false,
                kept: Vec::new(),
            }
            .to_string();
            assert_eq!(text.contains(claim), is_archived, "{text}");
        }
    }
}
