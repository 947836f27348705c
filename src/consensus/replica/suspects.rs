//! Narrows down, over several runs, the command at which a Store fails, and chooses the advice for
//! the operator.
//!
//! It does no IO: the apply task writes the notes. A Store that has failed is not called again in
//! that run, so the entries of a failed batch are applied one at a time after the next start,
//! and the commands of a failed entry after the start that follows. A process abort cannot write a
//! note, so a replay records each call beforehand, and applies the end of the log one entry at a
//! time.
//!
//! Invariant: `Config::skip_apply` is advised only if the failure cannot be narrowed further, for
//! an entry that this node has never applied, and if nothing points to an exhausted resource.
//!
//! Example: the Store panics in a batch of the entries 10 to 20. The next run applies those one at
//! a time, and fails at entry 14. If that entry has several commands and the failure names none,
//! the third run *splits* it: each command gets a call of its own. A *note* is a record in the data
//! directory that carries such a finding to the next run.

use std::ops::RangeInclusive;

use crate::base::internal::Lack;
use crate::consensus::node::effect::Committed;
use crate::store::skipping::SkippedKey;
use crate::types::Index;

/// This many entries at the end of the log are replayed one at a time. If an earlier entry aborts
/// the process, it takes one more start to find it.
const TAIL: u64 = 64;

pub(crate) const RESOURCE_REMEDY: &str = "The disk or another resource has failed or is used up; the entry is not the cause. Free \
    some space or fix the resource, then restart: the log still holds the entry";
const BATCH_REMEDY: &str = "Any entry of the batch may be the cause. Restart: the node then applies them one at a \
    time, and names the entry if the Store fails again. Naming the command may take one more restart";
const ENTRY_REMEDY: &str = "Any command of the entry may be the cause. Restart: if the Store allows split \
    entries, the node then applies them one at a time, and names the command if the Store fails again";
const REPLAY_REMEDY: &str = "This node may have applied the entry in an earlier run, or its \
    disk failed at that entry. Check that this is the right program \
    and version and that its disk works, or fix the Store; then \
    restart";
const DATABASE_REMEDY: &str =
    "Check the database and its disk, then restart: the log still holds the entry";

/// A note that a node writes to its data directory, so that after a restart it knows which entries
/// were skipped, or made the Store fail or crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Note {
    /// This entry was skipped whole, and its keys are not remembered. The note is never removed.
    Skipped(Index),
    /// This command was skipped, or with `skip::ALL` each one. The note is never removed.
    SkippedCommand { index: Index, position: u32 },
    /// This command fitted on no replica. The note stays as long as its entry is in the log.
    Refused { index: Index, position: u32 },
    /// The last attempt at this entry has lacked space.
    NoSpace { index: Index, lack: Lack },
    /// A retry with this key is skipped too. The note is never removed.
    SkippedKey(SkippedKey),
    /// `Config::skip_apply` listed this entry before the state included it.
    Listed(Index),
    /// A run has failed in a call with these entries, so the members may have skipped one. It
    /// outlasts the note of that failure, until the Store has applied `last`.
    Unsettled { first: Index, last: Index },
    /// The Store is applying these entries during log replay. If a later run finds this note, the
    /// process ended during that call.
    Applying { first: Index, last: Index },
    /// The Store failed at one of these entries. This node has never applied an entry from
    /// `unapplied` on; 0: unknown.
    Failed { first: Index, last: Index, unapplied: Index, culprit: Culprit },
}

/// What is known about the command at which the Store has failed. Positions count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Culprit {
    Unknown,
    /// Unknown, so the next run splits the entry.
    Sought,
    /// The Store's results name it.
    Command(u32),
    /// It failed in a call of its own.
    Isolated(u32),
    /// It has not returned in time, which it may have on a faster member.
    Hung(u32),
    /// Unknown, and the entry cannot be split.
    Entry,
}

/// What is known about the cause of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// An error of the disk or of another resource.
    Resource,
    /// A panic, or a broken contract.
    Bug,
    /// Any other error.
    Other,
}

/// A failed call of the Store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failure {
    /// The Store failed at one of the entries from `first` to `last`.
    pub(crate) first: Index,
    pub(crate) last: Index,
    pub(crate) cause: Cause,
    pub(crate) culprit: Culprit,
}

impl Failure {
    /// The remedy, if the failure itself shows that skipping an entry is wrong: a resource failed,
    /// or the failing entry of the batch is unknown.
    fn own_remedy(self) -> Option<&'static str> {
        match self.cause {
            Cause::Resource => Some(RESOURCE_REMEDY),
            Cause::Bug | Cause::Other => (self.first < self.last).then_some(BATCH_REMEDY),
        }
    }
}

/// What earlier runs recorded about the entries at which the Store may fail.
#[derive(Debug)]
pub(crate) struct Suspects {
    /// The last index of the log at the start. Entries up to it may have been applied in an earlier
    /// run.
    replay_end: Index,
    /// This node has never applied an entry from this index on.
    unapplied: Index,
    /// The entries that the Store was applying when the last run failed or was aborted.
    earlier: Option<RangeInclusive<Index>>,
    /// The entry whose commands are applied one at a time.
    split: Option<Index>,
    /// The notes in the directory, apart from those about skips.
    pub(crate) notes: Vec<Note>,
}

impl Suspects {
    pub(crate) fn new(found: &[Note], replay_end: Index) -> Self {
        let mut new = Self {
            replay_end,
            unapplied: replay_end + 1,
            earlier: None,
            split: None,
            notes: Vec::new(),
        };
        for note in found {
            match *note {
                Note::Skipped(_)
                | Note::SkippedCommand { .. }
                | Note::SkippedKey(_)
                | Note::Listed(_)
                | Note::Refused { .. }
                | Note::NoSpace { .. }
                | Note::Unsettled { .. } => continue,
                Note::Applying { first, last } => new.earlier = Some(first..=last),
                Note::Failed { first, last, unapplied, culprit } => {
                    new.earlier = Some(first..=last);
                    new.split = match culprit {
                        Culprit::Sought | Culprit::Isolated(_) | Culprit::Entry => Some(first),
                        Culprit::Unknown | Culprit::Command(_) | Culprit::Hung(_) => None,
                    };
                    if unapplied > 0 {
                        new.unapplied = new.unapplied.min(unapplied);
                    }
                }
            }
            new.notes.push(*note);
        }
        new
    }

    /// How many of these entries, from the first on, may be in one batch.
    pub(crate) fn batch_len(&self, entries: &[Committed]) -> usize {
        let end = entries.first().map_or(0, |first| self.batch_end(first.index));
        let count = entries.partition_point(|entry| entry.index <= end);
        entries.iter().take(count).position(|entry| entry.is_suspect).map_or(count, |at| at.max(1))
    }

    /// Whether the commands of this entry are applied one at a time. It is a batch of its own.
    pub(crate) fn splits(&self, index: Index) -> bool {
        self.split == Some(index)
    }

    /// Writes no notes during the replay, and applies it in whole batches. A failure that the Store
    /// reports is still recorded, but an abort of the process is not traced to an entry.
    pub(crate) fn without_replay_notes(self) -> Self {
        Self { replay_end: 0, ..self }
    }

    /// The last index that may be in one batch with the entry at `first`.
    fn batch_end(&self, first: Index) -> Index {
        let tail = self.replay_end.saturating_sub(TAIL - 1)..=self.replay_end;
        // The entries in `single` are applied one at a time. A batch that begins before them ends
        // just before them, and one that begins after them has no limit.
        let end = |single: &RangeInclusive<Index>| {
            if first > *single.end() {
                Index::MAX
            } else {
                first.max(single.start().saturating_sub(1))
            }
        };
        self.earlier.as_ref().map_or(Index::MAX, end).min(end(&tail))
    }

    /// The notes to write to the data directory before the Store applies these entries, so that a
    /// crash can be traced to them. None: leave the notes unchanged.
    pub(crate) fn during(&self, first: Index, last: Index) -> Option<Vec<Note>> {
        if self.is_ahead(last) {
            return None;
        }
        let wanted = (first <= self.replay_end).then_some(Note::Applying { first, last });
        (wanted.is_some() || !self.notes.is_empty()).then(|| wanted.into_iter().collect())
    }

    /// Whether the notes are obsolete once everything up to this index is applied.
    pub(crate) fn is_cleared_at(&self, applied: Index) -> bool {
        !self.notes.is_empty() && !self.is_ahead(applied)
    }

    /// Whether the entries at which the last run failed are all above this index.
    fn is_ahead(&self, index: Index) -> bool {
        self.earlier.as_ref().is_some_and(|earlier| index < *earlier.start())
    }

    /// Handles a failure of the Store. Returns the note for the next run, and the remedy for the
    /// operator (None: the entry may be skipped). The errors of a database (`is_durable`) often
    /// hide that its disk is the cause, so an entry is blamed only if the error recurs in a second
    /// run.
    pub(crate) fn failed(
        &self,
        failure: Failure,
        is_durable: bool,
    ) -> (Note, Option<&'static str>) {
        let Failure { first, last, cause, mut culprit } = failure;
        let is_repeated = self.earlier.as_ref().is_some_and(|earlier| earlier.contains(&first));
        let may_be_disk = cause == Cause::Other && is_durable && !is_repeated;
        if culprit == Culprit::Unknown && failure.own_remedy().is_none() && !may_be_disk {
            culprit = Culprit::Sought;
        }

        let advice = if culprit == Culprit::Sought {
            Some(ENTRY_REMEDY)
        } else if first < self.unapplied {
            Some(REPLAY_REMEDY)
        } else {
            may_be_disk.then_some(DATABASE_REMEDY)
        };
        let remedy = failure.own_remedy().or(advice);

        // After a disk error, a database may fail at the next start with an error that hides this
        // cause. Record 0 (unknown), so that the next run does not advise skipping the entry.
        let unapplied = if cause == Cause::Resource { 0 } else { self.unapplied.max(first) };
        (Note::Failed { first, last, unapplied, culprit }, remedy)
    }
}
