//! Decides what becomes of an entry for which the Store has no space (R58).
//!
//! It is a skip that needs no operator. The members exchange the same [`SkipVote`], and record the
//! result in the same way. But a lack of space can pass, so a member must be able to take its failure
//! back. The log orders that against the refusal.
//!
//! 1. A member whose Store has no space records a [`Lack`], and asks the others for theirs.
//! 2. Once all lack space, it *reports*: it gives its lack the number of the next *ballot*.
//! 3. If all have reported in that ballot, a member proposes to refuse the command. If a member has
//!    room again before that, it proposes another attempt.
//! 4. The first [`Decision`] for that ballot in the log counts, and every member follows it.
//!
//! Invariants:
//! - A member reports only if it has never applied the entry. The report is durable before another
//!   member sees it, and binds it until the log has decided that ballot.
//! - A refusal needs the reports of all that were members at the entry. A later member begins with a
//!   snapshot that covers it.
//! - A member reports only once all lack space. So one full disk, or a member that is down, causes
//!   no decision.

use std::collections::BTreeMap;

use super::super::suspects::Note;
use super::{ALL, Positions, SkipVote};
pub(crate) use crate::base::internal::Lack;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::envelope::Decision;
use crate::store::skipping::{WAKE, command_at};
use crate::types::{Index, NodeId};

/// The decisions in the committed log, by entry and ballot.
#[derive(Debug, Default)]
pub(crate) struct Decisions(BTreeMap<(Index, u32), Decision>);

impl Decisions {
    /// Call it in the order of the log, because the first decision of a ballot counts.
    pub(crate) fn record(&mut self, decision: Decision) {
        self.0.entry((decision.index, decision.ballot)).or_insert(decision);
    }

    pub(crate) fn of(&self, index: Index, ballot: u32) -> Option<Decision> {
        self.0.get(&(index, ballot)).copied()
    }

    pub(crate) fn forget_through(&mut self, compacted: Index) {
        self.0.retain(|(index, _), _| *index > compacted);
    }

    fn next_ballot(&self, index: Index) -> u32 {
        (0..u32::MAX).find(|ballot| self.of(index, *ballot).is_none()).unwrap_or(u32::MAX)
    }
}

/// What a member knows when it takes a step.
#[derive(Debug, Default)]
pub(crate) struct Situation {
    /// The other members, and the answers of those that gave one.
    pub(crate) others: Vec<(NodeId, Option<SkipVote>)>,
    /// Whether those are known to be the members at the entry.
    pub(crate) knows_members: bool,
    /// Whether another attempt may succeed.
    pub(crate) has_room: bool,
    /// Whether the entry is below protocol version 5, in which refusals begin.
    pub(crate) is_old: bool,
}

impl Situation {
    /// Whether the entry can never be refused, as when a member has applied it or may have.
    pub(crate) fn is_obligatory(&self, own: Option<Lack>) -> bool {
        let is_unsure = |lack: Option<Lack>| lack.is_some_and(|lack| !lack.is_unapplied);
        let mut answers = self.others.iter().filter_map(|(_, answer)| answer.as_ref());
        self.is_old || is_unsure(own) || answers.any(|s| s.is_past() || is_unsure(s.lack))
    }

    /// The lacks of all members, or why nothing can be refused now.
    fn lacks(&self, own: Lack) -> Result<Vec<Lack>, String> {
        if self.is_old {
            return Err("its protocol version is below 5".to_owned());
        }

        let check = |lack: Lack| match lack {
            Lack { is_unapplied: false, .. } => Err("may have applied it before a restart"),
            Lack { position: 0, .. } => Err("only has to write its mark"),
            _ => Ok(lack),
        };
        let mut all = vec![check(own).map_err(|why| format!("this node {why}"))?];
        for (node, answer) in &self.others {
            let lack = match answer {
                None if zoo::has(Bug::RefusedWithoutAll) => continue,
                None => Err("does not answer or was removed, and may have applied it"),
                Some(standing) if standing.is_past() => Err("has applied it"),
                Some(standing) => standing.lack.ok_or("may still apply it").and_then(check),
            };
            all.push(lack.map_err(|why| format!("node {node} {why}"))?);
        }
        Ok(all)
    }
}

/// What a member does next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Make this report durable, and then pass it to [`Refusals::set_lack`].
    Report(Lack),
    /// Ask the leader to append this, and wait.
    Propose(Decision),
    /// Wait. The entry is not refused, for this reason.
    Wait(String),
    /// Make the refusal of this command durable, if any. Then call [`Refusals::resume`].
    Resume(Option<u32>),
}

/// The lacks of space of one member, and the refusals that it has recorded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals {
    /// A lack stays during further attempts, so that the others do not withdraw their reports.
    lacks: BTreeMap<Index, Lack>,
    /// The notes about lacks that may be in the directory.
    notes: Vec<Note>,
    refused: BTreeMap<Index, Positions>,
    /// No earlier run has applied an entry from this index on.
    unapplied: Index,
}

impl Refusals {
    /// The state includes the entries up to `floor`, and the log ends at `last`.
    pub(crate) fn new(found: &[Note], floor: Index, last: Index) -> Self {
        // Any entry in the log may have been applied in an earlier run, even above `floor`: a crash
        // may undo the last commits of a database, after their callers were answered.
        let unapplied = if zoo::has(Bug::ReplayRefused) { floor } else { last } + 1;
        let mut new = Self { unapplied, ..Self::default() };
        for note in found {
            if let Note::Refused { index, position } = *note {
                new.resume(index, Some(position));
            }
        }

        for note in found {
            let Note::NoSpace { index, lack } = *note else { continue };
            new.notes.push(*note);
            if index > floor && new.lack(index).is_none_or(|known| known.ballot < lack.ballot) {
                new.set_lack(index, lack);
                if lack.is_unapplied {
                    new.unapplied = new.unapplied.min(index);
                }
            }
        }
        new
    }

    /// Whether this entry is a batch of its own.
    pub(super) fn concerns(&self, index: Index) -> bool {
        self.lacks.contains_key(&index) || self.refused.contains_key(&index)
    }

    pub(crate) fn lack(&self, index: Index) -> Option<Lack> {
        self.lacks.get(&index).copied()
    }

    pub(super) fn last_lack(&self) -> Option<(Index, Lack)> {
        self.lacks.last_key_value().map(|(index, lack)| (*index, *lack))
    }

    pub(crate) fn refused(&self, index: Index) -> Positions {
        self.refused.get(&index).cloned().unwrap_or_default()
    }

    /// The lack of an attempt that has just failed.
    pub(crate) fn failed(&self, index: Index, position: u32, done: u32) -> Lack {
        Lack { position, done, is_unapplied: index >= self.unapplied, ballot: None }
    }

    /// Returns the note to write for a lack.
    pub(crate) fn note(&mut self, index: Index, lack: Lack) -> Note {
        let note = Note::NoSpace { index, lack };
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
        note
    }

    pub(crate) fn set_lack(&mut self, index: Index, lack: Lack) {
        self.lacks.insert(index, lack);
    }

    /// The next step of this member for the entry at `index`. The caller must do what the variant of
    /// [`Step`] documents, and ask again after a wait.
    pub(crate) fn step(&self, index: Index, situation: &Situation, decided: &Decisions) -> Step {
        let Some(own) = self.lack(index) else { return Step::Resume(None) };
        let all = situation.lacks(own);

        // Without a report, this member is free to try again.
        let Some(ballot) = own.ballot else {
            return match all {
                _ if situation.has_room => Step::Resume(None),
                Ok(_) => Step::Report(Lack { ballot: Some(decided.next_ballot(index)), ..own }),
                Err(why) => Step::Wait(why),
            };
        };

        // The report binds this member until the log has decided its ballot.
        if let Some(decision) = decided.of(index, ballot) {
            return Step::Resume(decision.refused);
        }

        // `decide(None)` proposes another attempt, which frees the members from their reports.
        let decide = |refused| Step::Propose(Decision { index, ballot, refused });
        match all {
            _ if situation.has_room && zoo::has(Bug::ReportNotBinding) => Step::Resume(None),
            Ok(all)
                if situation.knows_members && all.iter().all(|lack| lack.ballot == own.ballot) =>
            {
                decide(all.iter().map(|lack| lack.position).max_by_key(|at| progress(*at)))
            }
            Ok(_) if situation.has_room => decide(None),
            Ok(_) if situation.knows_members => Step::Wait("a report is missing".to_owned()),
            Ok(_) => Step::Wait("the members have changed since".to_owned()),
            Err(_) => decide(None),
        }
    }

    /// Ends the report on this entry.
    pub(crate) fn resume(&mut self, index: Index, refused: Option<u32>) {
        self.lacks.entry(index).and_modify(|lack| lack.ballot = None);
        if let Some(position) = refused {
            self.refused.entry(index).or_default().insert(position);
        }
    }

    /// Returns the notes that must be removed durably before an attempt at this entry, because they
    /// say that it was never applied.
    pub(crate) fn take_outdated(&mut self, entry: Index) -> Vec<Note> {
        self.lacks.retain(|index, _| *index >= entry);
        let is_outdated =
            |note: &mut Note| matches!(*note, Note::NoSpace { index, .. } if index <= entry);
        self.notes.extract_if(.., is_outdated).collect()
    }

    /// Returns the notes of the refused commands that the log no longer has.
    pub(crate) fn take_compacted(&mut self, compacted: Index) -> Vec<Note> {
        let kept = self.refused.split_off(&(compacted + 1));
        let notes = |(index, positions): (Index, Positions)| {
            positions.into_iter().map(move |position| Note::Refused { index, position })
        };
        std::mem::replace(&mut self.refused, kept).into_iter().flat_map(notes).collect()
    }
}

/// Ranks how far an attempt at an entry has come: None for the entry as a whole is lowest, then the
/// wake before its commands, then each command by its position.
///
/// The members may run out of space at different commands, and the furthest one is refused. An
/// earlier command has fitted on some member, which may have committed it.
fn progress(position: u32) -> Option<u32> {
    match position {
        ALL => None,
        WAKE => Some(0),
        command => Some(command_at(command)),
    }
}
