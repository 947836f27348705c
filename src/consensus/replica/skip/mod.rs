//! Decides which commands of an entry in `Config::skip_apply` are skipped, or that the setting is
//! refused (R32, R35).
//!
//! It does no IO. The apply task asks the members for their [`SkipVote`], which is what each knows
//! about the entry, and writes the [`Note`]s to the data directory.
//!
//! The setting names an entry, and the failures of the Stores name the command. A deterministic
//! Store fails at the same commands everywhere, so all replicas find the same ones. A panic, an
//! error, a hang and a lack of space all count as failures, of a command, a migration or a wake. Only
//! for the last one, the members need no operator: see [`refusal`].
//!
//! Invariants:
//! - A command is skipped only if a quorum of the voters has failed at its entry, or another
//!   member has skipped it. A replica that never failed follows the others.
//! - No skip is decided while a member that answers has applied the command, or is about to try it.
//! - A node that has failed in a call asks the members about its entries, in every run, until it
//!   has applied the last one. Only the answers of all members show that an entry is not skipped.
//! - An entry below protocol version 3 is skipped whole and without a failure.
//!
//! Terms:
//! - An entry is *listed* if it is in `Config::skip_apply`, and *covered* if the state includes it
//!   from an earlier run or from a snapshot.
//! - A *position* is the number of a command in its entry, from 1. The position 0 means that the
//!   command is unknown, and `ALL` stands for the whole entry.
//! - In a *trial*, the Store is given a listed entry, to find out whether and where it fails.
//!
//! Example: the Stores of all three voters panic at command 2 of entry 70. The operator lists 70,
//! and restarts them. Each member finds its note of the failure, and asks the others. A quorum has
//! failed at position 2 and no member has applied the entry, so `Skips::decide` returns
//! `Verdict::Skip` with that position, and the other commands of the entry are applied.

pub(crate) mod refusal;

use std::collections::{BTreeMap, BTreeSet};

use super::suspects::{Culprit, Note};
pub(crate) use crate::base::internal::SkipVote;
use crate::base::protocol::SKIPS_BY_COMMAND;
use crate::base::zoo::{self, Bug};
use crate::consensus::node::effect::Committed;
use crate::error::{Error, Result};
use crate::store::skipping::command_at;
use crate::types::{Index, NodeId};
use refusal::Refusals;

/// In place of a position: every command of the entry.
pub(crate) const ALL: u32 = u32::MAX;

/// The positions of commands in an entry, from 1.
pub(crate) type Positions = BTreeSet<u32>;

impl SkipVote {
    /// Whether the member has applied the entry, or has a state that includes it.
    fn is_past(&self) -> bool {
        self.has_applied || self.is_covered
    }

    /// The position at which the member has failed, unless one of these skipped commands may explain
    /// the failure. The position is 0 if the command is unknown.
    fn failure_beyond(&self, skipped: &Positions) -> Option<u32> {
        self.failed.filter(|at| match *at {
            0 | ALL => skipped.is_empty(),
            at => !skipped.contains(&at) && !skipped.contains(&ALL),
        })
    }
}

/// The answers of the members about one entry.
#[derive(Debug, Default)]
pub(crate) struct Poll {
    pub(crate) own: NodeId,
    pub(crate) voters: Vec<NodeId>,
    /// The other members that have answered.
    pub(crate) answers: Vec<(NodeId, SkipVote)>,
    /// The other members that have not.
    pub(crate) silent: Vec<NodeId>,
    /// A member that has not answered, while it is still worth waiting for.
    pub(crate) awaited: Option<NodeId>,
}

impl Poll {
    fn find(&self, wanted: impl Fn(&SkipVote) -> bool) -> Option<NodeId> {
        self.answers.iter().find(|(_, vote)| wanted(vote)).map(|(node, _)| *node)
    }
}

/// What to do with an entry.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Skip these commands, and apply the others.
    Skip(Positions),
    /// Ask again, for this reason.
    Wait(String),
}

/// What the data directory and the Store hold at a start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Held {
    /// The state includes every entry up to this index.
    pub(crate) floor: Index,
    /// A Store in memory may have applied the entries up to this index in an earlier run.
    pub(crate) seen: Index,
    /// The last index of the log.
    pub(crate) last: Index,
    /// The protocol version of the cluster, as the directory records it.
    pub(crate) protocol: u32,
}

/// The setting, and what this node has recorded about skips and failures.
#[derive(Clone, Debug, Default)]
pub(crate) struct Skips {
    /// The entries in `Config::skip_apply`.
    listed: BTreeSet<Index>,
    /// The entries with a [`Note::Listed`].
    accepted: BTreeSet<Index>,
    /// The skips that are durable in the data directory.
    recorded: BTreeMap<Index, Positions>,
    /// The entries with a [`Note::Skipped`], which never become a part of a batch.
    pub(crate) whole: BTreeSet<Index>,
    /// The first and last entry of the call in which the last run failed, and the position of the
    /// command: 0 if it is unknown, or [`ALL`].
    failure: Option<(Index, Index, u32)>,
    /// Whether that call has only taken too long or lacked space, which it may not have elsewhere.
    has_hung: bool,
    /// The first and last entry of that call, and of each [`Note::Unsettled`]. These entries are
    /// *unsettled*: the other members may have skipped one of them.
    unsettled: BTreeSet<(Index, Index)>,
    /// No member has skipped an unsettled entry below this index, so the members need not be asked
    /// about each of them.
    unskipped_below: Index,
    /// The members that have not answered since the wait for them ended at an unsettled entry.
    overdue: Vec<NodeId>,
    held: Held,
    /// The listed entry that the Store is given although nothing of it is skipped.
    trial: Option<Index>,
    pub(crate) refusals: Refusals,
}

impl Skips {
    /// `listed` is `Config::skip_apply`, and `found` are the notes in the data directory.
    pub(crate) fn new(listed: &[Index], found: &[Note], held: Held) -> Self {
        // The entries up to index 1 hold no commands.
        let listed = listed.iter().copied().filter(|index| *index > 1).collect();
        let refusals = Refusals::new(found, held.floor, held.last);
        let mut new = Self { listed, held, refusals, ..Self::default() };

        for note in found {
            match *note {
                Note::Skipped(_) | Note::SkippedCommand { .. } => new.record(*note),
                Note::Listed(index) => {
                    new.accepted.insert(index);
                }
                Note::Unsettled { first, last } => {
                    new.unsettled.insert((first, last));
                }
                Note::Applying { first, last } => {
                    // A command that hangs in this call has a more exact note.
                    new.failure.get_or_insert((first, last, if first == last { ALL } else { 0 }));
                }
                Note::NoSpace { .. } | Note::Refused { .. } => {}
                // An `unapplied` of 0 marks a failure of the disk or of another resource, for which
                // no command is skipped.
                Note::Failed { unapplied: 0, .. } | Note::SkippedKey(_) => {}
                Note::Failed { first, last, culprit, .. } => {
                    let position = match culprit {
                        Culprit::Unknown | Culprit::Sought => 0,
                        Culprit::Command(position)
                        | Culprit::Isolated(position)
                        | Culprit::Hung(position) => position,
                        Culprit::Entry => ALL,
                    };
                    new.failure = Some((first, last, position));
                    new.has_hung = matches!(culprit, Culprit::Hung(_));
                }
            }
        }

        // A lack of space counts as a failure, so the operator can skip that command (R58).
        if let Some((index, lack)) = new.refusals.last_lack().filter(|(_, lack)| lack.position > 0)
        {
            new.unsettled.extend(new.failure.map(|(first, last, _)| (first, last)));
            // Unequal disks fill at different commands, so the members agree only on the entry.
            let position = if lack.done == 0 { ALL } else { command_at(lack.position) };
            new.failure = Some((index, index, position));
            new.has_hung = true;
        }
        new.unsettled.extend(new.failure.map(|(first, last, _)| (first, last)));
        new
    }

    /// Checks the setting at a start. Returns the notes to add, and the notes to remove. If the
    /// directory is below protocol version 3, a listed entry is accepted although the state
    /// includes it: such a directory has no record of its skips, so the entry may have been
    /// skipped.
    ///
    /// # Errors
    /// `Config` if this node has applied a listed entry.
    pub(crate) fn admit(&self) -> Result<(Vec<Note>, Vec<Note>)> {
        let is_new = |index: &&Index| !self.recorded.contains_key(index);
        let new: Vec<Index> =
            self.listed.difference(&self.accepted).filter(is_new).copied().collect();
        if let Some(index) = new.iter().find(|index| self.is_covered(**index))
            && self.held.protocol >= SKIPS_BY_COMMAND
        {
            return Err(refusal(*index, "the state of this node includes it"));
        }

        let unlisted = self.accepted.difference(&self.listed).copied();
        let stale = unlisted.filter(|index| *index > self.held.floor);
        // The note of the failure is replaced as soon as the Store is given its first entry.
        let unsettled = self.failure.map(|(first, last, _)| Note::Unsettled { first, last });
        let add = new.into_iter().map(Note::Listed).chain(unsettled);
        Ok((add.collect(), stale.map(Note::Listed).collect()))
    }

    /// Whether the state includes this entry, or did when the Store failed at a later one.
    fn is_covered(&self, index: Index) -> bool {
        index <= self.held.floor || self.failure.is_some_and(|(first, ..)| index < first)
    }

    /// Takes note of a skip. The caller must have made the note durable.
    pub(crate) fn record(&mut self, note: Note) {
        let (index, position) = match note {
            Note::Skipped(index) => {
                self.whole.insert(index);
                (index, ALL)
            }
            Note::SkippedCommand { index, position } => (index, position),
            Note::SkippedKey(_)
            | Note::Listed(_)
            | Note::Unsettled { .. }
            | Note::Applying { .. }
            | Note::NoSpace { .. }
            | Note::Refused { .. }
            | Note::Failed { .. } => return,
        };
        self.recorded.entry(index).or_default().insert(position);
    }

    pub(crate) fn recorded(&self, index: Index) -> Positions {
        self.recorded.get(&index).cloned().unwrap_or_default()
    }

    pub(crate) fn is_listed(&self, index: Index) -> bool {
        self.listed.contains(&index)
    }

    /// The Store restores a snapshot at this index.
    pub(crate) fn restore(&mut self, index: Index) {
        self.held.floor = self.held.floor.max(index);
    }

    /// The Store is given all of this listed entry, to find out whether and where it fails.
    pub(crate) fn begin_trial(&mut self, index: Index) {
        self.trial = Some(index);
    }

    pub(crate) fn is_on_trial(&self, index: Index) -> bool {
        self.trial == Some(index)
    }

    /// Whether this entry is a batch of its own, and needs a [`Verdict`]. After a failure, that is
    /// so even without the setting: a fixed Store must not apply what the others have skipped.
    pub(crate) fn concerns(&self, index: Index) -> bool {
        self.is_listed(index)
            || self.recorded.contains_key(&index)
            || (index >= self.unskipped_below && self.is_unsettled(index))
    }

    fn is_unsettled(&self, index: Index) -> bool {
        self.unsettled.iter().any(|(first, last)| (*first..=*last).contains(&index))
    }

    /// Returns the notes that are obsolete once the Store has reached the index `applied`.
    pub(crate) fn take_settled(&mut self, applied: Index) -> Vec<Note> {
        let is_settled = |(_, last): &(Index, Index)| *last <= applied;
        let settled = self.unsettled.iter().copied().filter(is_settled);
        let notes = settled.map(|(first, last)| Note::Unsettled { first, last }).collect();
        self.unsettled.retain(|range| !is_settled(range));
        notes
    }

    /// Whether the verdict on this entry waits for this member. The unsettled entries share one
    /// wait, but each listed entry has its own.
    pub(crate) fn awaits(&self, index: Index, node: NodeId) -> bool {
        self.is_listed(index) || !self.is_unsettled(index) || !self.overdue.contains(&node)
    }

    /// Takes note of the answers that have led to the verdict on an entry.
    pub(crate) fn learn(&mut self, index: Index, poll: &Poll) {
        if !self.is_unsettled(index) {
            return;
        }
        match poll.awaited {
            Some(_) => self.overdue.retain(|node| poll.silent.contains(node)),
            None => self.overdue.clone_from(&poll.silent),
        }
        if poll.silent.is_empty() {
            let skips = poll.answers.iter().filter_map(|(_, vote)| vote.next_skip);
            self.unskipped_below = skips.min().unwrap_or(Index::MAX);
        }
    }

    /// How many of these entries, from the first on, may be in one batch.
    pub(crate) fn batch_len(&self, entries: &[Committed]) -> usize {
        let is_alone = |index| self.concerns(index) || self.refusals.concerns(index);
        let concerned = entries.iter().position(|entry| is_alone(entry.index));
        concerned.map_or(entries.len(), |at| at.max(1))
    }

    /// What this node knows about an entry, if its Store has reached the index `applied`.
    pub(crate) fn standing(&self, index: Index, applied: Index) -> SkipVote {
        let is_covered = self.is_covered(index);
        let has_applied = !is_covered && index <= applied;
        let failure = self.failure.filter(|(first, last, _)| (*first..=*last).contains(&index));
        let may_have_applied = index <= self.held.seen && self.failure.is_none();

        SkipVote {
            skipped: self.recorded(index).into_iter().collect(),
            has_applied,
            is_covered,
            is_listed: self.is_listed(index) || (is_covered && self.accepted.contains(&index)),
            is_unsure: may_have_applied || self.is_on_trial(index),
            failed: failure.filter(|_| !has_applied && !is_covered).map(|(.., at)| at),
            has_hung: self.has_hung && failure.is_some(),
            lack: self.refusals.lack(index),
            next_skip: self.recorded.keys().copied().find(|skipped| *skipped > index),
        }
    }

    /// The verdict on the next entry, if it needs no answers: this node has skipped it before, and
    /// has not failed at another of its commands since.
    pub(crate) fn settled(&self, index: Index) -> Option<Positions> {
        let recorded = self.recorded.get(&index)?;
        self.standing(index, 0).failure_beyond(recorded).is_none().then(|| recorded.clone())
    }

    /// The verdict on the next entry. `is_whole`: it cannot be skipped in part.
    ///
    /// # Errors
    /// `Config` if a member has applied what this node would skip.
    pub(crate) fn decide(&self, index: Index, is_whole: bool, poll: &Poll) -> Result<Verdict> {
        // This run has not applied the entry yet, so 0 can stand in for the applied index.
        let own = self.standing(index, 0);
        let all = || poll.answers.iter().map(|(_, vote)| vote).chain([&own]);
        let skipped: Positions = all().flat_map(|s| &s.skipped).copied().collect();

        // Without the setting, this node only follows the skips of the others.
        if !self.is_listed(index) {
            let waits = skipped.is_empty() && !zoo::has(Bug::FailedAppliesAtOnce);
            return Ok(match poll.awaited.filter(|_| waits) {
                Some(node) => Verdict::Wait(format!("node {node} has not answered")),
                None => Verdict::Skip(skipped),
            });
        }

        // Refuse the setting if a member has applied what this node would skip. A state that covers
        // the entry proves that only if no member has skipped anything of it, and the cluster
        // records skips: neither a snapshot nor a state below protocol version 3 shows a skip.
        let trusts_state = skipped.is_empty() && self.held.protocol >= SKIPS_BY_COMMAND;
        let has_applied = |vote: &SkipVote| {
            if vote.skipped.is_empty() {
                return vote.has_applied || (vote.is_covered && !vote.is_listed && trusts_state);
            }
            // The member has skipped some commands. It has applied the others, so its skips must
            // include those of this node, and the command at which this node has failed.
            let theirs: Positions = vote.skipped.iter().copied().collect();
            let ours = own.skipped.iter().copied().chain(own.failure_beyond(&theirs));
            vote.is_past() && !theirs.contains(&ALL) && !theirs.is_superset(&ours.collect())
        };
        if let Some(node) = poll.find(has_applied).filter(|_| !zoo::has(Bug::AppliedSkipped)) {
            return Err(refusal(index, &format!("node {node} has applied it")));
        }

        // This node needs no quorum to follow the skips of others, or to try the entry itself.
        let failure = own.failure_beyond(&skipped);
        let is_unsure = |s: &SkipVote| s.is_unsure && !is_whole && skipped.is_empty();
        if (!skipped.is_empty() && failure.is_none()) || is_unsure(&own) {
            return Ok(Verdict::Skip(skipped));
        }

        if let Some(node) = poll.awaited {
            return Ok(Verdict::Wait(format!("node {node} has not answered")));
        }
        if let Some(node) = poll.silent.first().filter(|_| all().any(|s| s.has_hung)) {
            let why = format!("node {node} may have finished the command: start it, or remove it");
            return Ok(Verdict::Wait(why));
        }

        // A further command is skipped only if no member that answers may still apply it.
        let culprit = if is_whole { Some(ALL) } else { culprit(index, &own, &skipped, poll)? };
        let tries = poll.find(|s| !s.is_past() && (!s.is_listed || is_unsure(s)));
        Ok(match (culprit, tries) {
            (Some(_), Some(node)) => Verdict::Wait(format!("node {node} may still apply it")),
            (Some(position), None) => Verdict::Skip(&skipped | &Positions::from([position])),
            (None, _) if failure.is_some_and(|at| at > 0) => {
                Verdict::Wait("too few voters report that their Store has failed at it".to_owned())
            }
            (None, _) => Verdict::Skip(skipped),
        })
    }
}

/// The next command to skip, if a quorum of the voters has failed and the command is known. One
/// member that knows the position is enough. If none does, the whole entry is skipped only if a
/// quorum has failed at it as a whole. Fails if two members name different commands.
fn culprit(index: Index, own: &SkipVote, skipped: &Positions, poll: &Poll) -> Result<Option<u32>> {
    let all = poll.answers.iter().map(|(node, vote)| (*node, vote)).chain([(poll.own, own)]);
    let failures: Vec<(NodeId, u32)> =
        all.filter_map(|(node, s)| Some((node, s.failure_beyond(skipped)?))).collect();
    let has_quorum = |counts: fn(u32) -> bool| {
        let votes = failures.iter().filter(|(node, at)| poll.voters.contains(node) && counts(*at));
        votes.count() > poll.voters.len() / 2 || zoo::has(Bug::SkipWithoutQuorum)
    };

    let mut exact = failures.iter().filter(|(_, at)| !matches!(*at, 0 | ALL));
    let Some((one, position)) = exact.next() else {
        return Ok(has_quorum(|at| at == ALL).then_some(ALL));
    };
    if let Some((other, at)) = exact.find(|(_, at)| at != position) {
        let why = format!(
            "node {one} has failed at its command {position}, and node {other} at command {at}"
        );
        return Err(refusal(index, &why));
    }
    Ok(has_quorum(|_| true).then_some(*position))
}

/// The error that stops a node whose Store has passed the trial of a listed entry.
pub(crate) fn needless(index: Index) -> Error {
    refusal(index, "the Store of this node has applied it without a failure")
}

fn refusal(index: Index, why: &str) -> Error {
    let reason = format!(
        "entry {index} must not be skipped, because {why}. A skip could lose an acknowledged write, \
         or make the replicas differ. Remove {index} from the setting on every node, and start each \
         node whose Store fails with a program that can apply the entry"
    );
    Error::Config { field: "skip_apply", reason }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;

#[cfg(test)]
mod released;
