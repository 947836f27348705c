//! Simulates the members of a cluster at one entry whose commands stop the Store (R35).
//!
//! It runs the real [`Skips`] and [`Suspects`], and models the apply task around them. A seed draws
//! the members, the kind of Store and the failing commands. It then draws the order of steps, lost
//! answers, and restarts with or without the setting and with or without a fixed program. There is
//! no log: the entry is committed from the start.

use std::ops::Range;

use crate::base::protocol::SKIPS_BY_COMMAND;
use crate::base::rng::Rng;
use crate::consensus::replica::skip::{Held, Poll, Positions, Skips, Verdict};
use crate::consensus::replica::suspects::{Cause, Culprit, Failure, Note, Suspects};
use crate::types::{Index, NodeId};

/// The entry with the failing commands.
const ENTRY: Index = 7;
/// The random steps of a seed, for each member.
const STEPS: usize = 30;
/// With the setting on every member, all must be past the entry after this many rounds.
const ROUNDS: usize = 40;

/// What is wrong, if a rule is broken.
type Checked = Result<(), String>;

/// Runs these seeds. Returns in how many of them a command was skipped during the random steps.
///
/// # Errors
/// The first seed that breaks a rule, and how.
pub fn check(seeds: Range<u64>) -> Result<u64, (u64, String)> {
    seeds.map(|seed| World::new(seed).run().map(u64::from).map_err(|why| (seed, why))).sum()
}

#[derive(Default)]
struct Member {
    notes: Vec<Note>,
    /// The commands without which its database has applied the entry.
    stored: Option<Positions>,
    /// Whether an earlier run has reached the entry.
    has_seen: bool,
    has_failed: bool,
    /// Whether it has failed, and has not applied the entry since.
    must_ask: bool,
    run: Option<Run>,
}

struct Run {
    skips: Skips,
    suspects: Suspects,
    is_fixed: bool,
    phase: Phase,
    /// The commands that the members had skipped at the last poll that led to a verdict. A poll
    /// about the entry before counts only if all have answered.
    heard: Option<Positions>,
}

#[derive(Clone, PartialEq)]
enum Phase {
    /// It needs a verdict on this entry, which is [`ENTRY`] or the harmless one before it.
    Deciding(Index),
    Applying,
    /// It has applied the entry without these commands.
    Applied(Positions),
}

struct World {
    rng: Rng,
    /// The members up to `voters` vote. The node id is the position.
    members: Vec<Member>,
    voters: usize,
    is_durable: bool,
    /// Whether the results of the Store name the failing command without a split.
    names_command: bool,
    poison: Positions,
    loses_answers: bool,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let voters = rng.pick(&[1, 2, 3, 3, 3, 4, 5]);
        let members = (0..voters + rng.pick(&[0, 0, 1])).map(|_| Member::default()).collect();
        let poison = [rng.pick(&[1, 2]), rng.pick(&[2, 3])].into();
        let [is_durable, names_command, loses_answers] = [2, 2, 2].map(|n| rng.one_in(n));
        Self { rng, members, voters, is_durable, names_command, poison, loses_answers }
    }

    fn run(mut self) -> Result<bool, String> {
        let (count, has_fixes) = (self.members.len(), self.rng.one_in(2));
        for _ in 0..STEPS * count {
            let at = self.rng.below(count as u64) as usize;
            if self.members[at].run.is_none() {
                let (is_listed, is_fixed) = (!self.rng.one_in(3), has_fixes && self.rng.one_in(4));
                self.start(at, is_listed, is_fixed);
            } else if self.rng.one_in(12) {
                self.members[at].run = None;
            } else {
                self.step(at)?;
            }
        }
        let has_skipped = self.members.iter().any(|member| !member.skipped().is_empty());
        // A fixed program may have applied the entry, and then the setting is rightly refused.
        if !has_fixes {
            self.converge()?;
        }
        Ok(has_skipped)
    }

    /// Follows the manual: every member gets the setting, and is restarted whenever it stops.
    fn converge(&mut self) -> Checked {
        self.loses_answers = false;
        self.members.iter_mut().for_each(|member| member.run = None);
        for at in (0..self.members.len()).cycle().take(ROUNDS * self.members.len()) {
            match self.members[at].run {
                None => self.start(at, true, false),
                Some(_) => self.step(at)?,
            }
        }
        let wanted = Phase::Applied(self.poison.clone());
        let is_stuck = |m: &Member| m.run.as_ref().is_none_or(|run| run.phase != wanted);
        match self.members.iter().position(is_stuck) {
            Some(at) => Err(format!("R35: node {at} is stuck with {:?}", self.members[at].notes)),
            None => Ok(()),
        }
    }

    fn start(&mut self, at: usize, is_listed: bool, is_fixed: bool) {
        let member = &mut self.members[at];
        let held = Held {
            floor: if member.stored.is_some() { ENTRY } else { ENTRY - 2 },
            seen: if member.has_seen && !self.is_durable { ENTRY } else { 0 },
            last: ENTRY,
            protocol: SKIPS_BY_COMMAND,
        };
        let skips = Skips::new(is_listed.then_some(ENTRY).as_slice(), &member.notes, held);
        let Ok((add, remove)) = skips.admit() else { return };
        let suspects = Suspects::new(&member.notes, if member.has_seen { ENTRY + 1 } else { 0 });
        member.notes.retain(|note| !remove.contains(note));
        member.notes.extend(add);
        let phase = member.stored.clone().map_or(Phase::Deciding(ENTRY - 1), Phase::Applied);
        member.run = Some(Run { skips, suspects, is_fixed, phase, heard: None });
    }

    /// A member whose run is not put back has stopped.
    fn step(&mut self, at: usize) -> Checked {
        let Some(run) = self.members[at].run.take() else { return Ok(()) };
        self.members[at].run = match run.phase {
            Phase::Deciding(index) => self.decide(at, run, index)?,
            Phase::Applying => self.apply(at, run)?,
            Phase::Applied(_) => Some(run),
        };
        Ok(())
    }

    fn poll(&mut self, own: usize, skips: &Skips, index: Index) -> Poll {
        let is_patient = self.rng.one_in(2);
        let voters = (0..self.voters as NodeId).collect();
        let mut poll = Poll { own: own as NodeId, voters, ..Poll::default() };
        for (node, member) in (0..).zip(&self.members).filter(|(node, _)| *node != own as NodeId) {
            match member.run.as_ref().filter(|_| !(self.loses_answers && self.rng.one_in(4))) {
                Some(run) => poll.answers.push((node, run.skips.standing(index, run.applied()))),
                None => poll.silent.push(node),
            }
        }
        poll.awaited = poll.silent.iter().copied().find(|n| is_patient && skips.awaits(index, *n));
        poll
    }

    fn decide(&mut self, at: usize, mut run: Run, index: Index) -> Result<Option<Run>, String> {
        self.members[at].has_seen = true;
        if run.skips.concerns(index) && run.skips.settled(index).is_none() {
            let poll = self.poll(at, &run.skips, index);
            let positions = match run.skips.decide(index, false, &poll) {
                Ok(Verdict::Skip(positions)) => positions,
                Ok(Verdict::Wait(_)) => return Ok(Some(run)),
                Err(_) => return Ok(None),
            };
            run.skips.learn(index, &poll);
            let heard = self.answering(&poll).flat_map(|(member, _)| member.skipped()).collect();
            if index == ENTRY {
                self.check_verdict(at, &run, &poll, &heard, &positions)?;
            }
            run.heard = (index == ENTRY || poll.silent.is_empty()).then_some(heard);
            if positions.is_empty() && run.skips.is_listed(index) {
                run.skips.begin_trial(index);
                self.members[at].notes.retain(|note| *note != Note::Listed(index));
            }
            for position in &positions - &run.skips.recorded(index) {
                self.members[at].notes.push(Note::SkippedCommand { index, position });
                run.skips.record(Note::SkippedCommand { index, position });
            }
        }
        if index < ENTRY {
            self.members[at].note_success(&mut run, index);
        }
        run.phase = if index == ENTRY { Phase::Applying } else { Phase::Deciding(ENTRY) };
        Ok(Some(run))
    }

    fn answering<'a>(&'a self, poll: &'a Poll) -> impl Iterator<Item = (&'a Member, &'a Run)> {
        let members = poll.answers.iter().map(|(node, _)| &self.members[*node as usize]);
        members.filter_map(|member| Some((member, member.run.as_ref()?)))
    }

    /// Compares a verdict with what has really happened on the members.
    fn check_verdict(
        &self,
        at: usize,
        run: &Run,
        poll: &Poll,
        heard: &Positions,
        positions: &Positions,
    ) -> Checked {
        let require = |holds: bool, what: &str| match holds {
            true => Ok(()),
            false => Err(format!("R35: node {at} skips {positions:?}, although {what}")),
        };
        let (known, is_patient) = (heard | &run.skips.recorded(ENTRY), poll.awaited.is_some());
        require(positions.is_subset(&self.poison), "one of them stops no Store")?;
        require(positions.is_superset(&known), "more is skipped already")?;
        let is_hasty = is_patient && positions.is_empty() && !run.skips.is_listed(ENTRY);
        require(!is_hasty, "it has failed, and a member that may have skipped is awaited")?;
        let Some(new) = positions.difference(&known).next() else { return Ok(()) };
        let failed = self.members.iter().take(self.voters).filter(|m| m.has_failed).count();
        require(failed > self.voters / 2, "no quorum has failed")?;
        require(!is_patient, "a member is awaited")?;
        self.answering(poll).try_for_each(|(_, other)| match &other.phase {
            // After an earlier skip, a state without a record of it may come from a snapshot.
            Phase::Applied(without) if without.is_empty() && !known.is_empty() => Ok(()),
            Phase::Applied(without) => require(without.contains(new), "a member has applied it"),
            Phase::Deciding(_) | Phase::Applying => {
                require(other.skips.is_listed(ENTRY), "a member without the setting may apply it")
            }
        })
    }

    fn apply(&mut self, at: usize, mut run: Run) -> Result<Option<Run>, String> {
        let (member, skipped) = (&mut self.members[at], run.skips.recorded(ENTRY));
        if member.must_ask && skipped.is_empty() && run.heard != Some(Positions::new()) {
            return Err(format!("R35: node {at} has failed, and ignores the skips of the members"));
        }
        member.notes.retain(|note| !matches!(note, Note::Failed { .. }));
        let is_trial = run.skips.is_on_trial(ENTRY);
        let Some(&position) = self.poison.difference(&skipped).next().filter(|_| !run.is_fixed)
        else {
            member.stored = self.is_durable.then(|| skipped.clone());
            member.must_ask = false;
            member.note_success(&mut run, ENTRY);
            run.phase = Phase::Applied(skipped);
            return Ok((!is_trial).then_some(run));
        };
        let is_batch = !member.must_ask && !run.skips.concerns(ENTRY) && self.rng.one_in(2);
        let culprit = match () {
            () if is_batch => Culprit::Unknown,
            () if is_trial || run.suspects.splits(ENTRY) => Culprit::Isolated(position),
            () if self.names_command => Culprit::Command(position),
            () => Culprit::Unknown,
        };
        let (first, last) = if is_batch { (ENTRY - 1, ENTRY + 1) } else { (ENTRY, ENTRY) };
        let failure = Failure { first, last, cause: Cause::Bug, culprit };
        member.notes.push(run.suspects.failed(failure, self.is_durable).0);
        (member.has_failed, member.must_ask) = (true, true);
        Ok(None)
    }
}

impl Member {
    /// Removes the notes that are obsolete once its Store has applied this entry.
    fn note_success(&mut self, run: &mut Run, applied: Index) {
        let mut obsolete = run.skips.take_settled(applied);
        if run.suspects.is_cleared_at(applied) {
            obsolete.append(&mut run.suspects.notes);
        }
        self.notes.retain(|note| !obsolete.contains(note));
    }

    fn skipped(&self) -> Positions {
        Skips::new(&[], &self.notes, Held::default()).recorded(ENTRY)
    }
}

impl Run {
    fn applied(&self) -> Index {
        match self.phase {
            Phase::Deciding(index) => index - 1,
            Phase::Applying => ENTRY - 1,
            Phase::Applied(_) => ENTRY,
        }
    }
}
