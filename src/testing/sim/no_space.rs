//! Simulates the members of a cluster at one entry that may not fit on their disks (R58).
//!
//! It runs the real [`Skips`], and models the apply task and the log around them. A seed draws the
//! members, their unequal disks and the sizes of the commands. It then draws the order of steps, lost
//! and late messages, disks that grow and shrink, kills that lose the last commit, and a member that
//! stays down.

use std::ops::Range;

use crate::base::protocol::NEWEST;
use crate::base::rng::Rng;
use crate::consensus::node::envelope::Decision;
use crate::consensus::replica::skip::refusal::{Decisions, Situation, Step};
use crate::consensus::replica::skip::{Held, Positions, Skips};
use crate::consensus::replica::suspects::Note;
use crate::types::{Index, NodeId};

const ENTRY: Index = 7;
/// The random steps of a seed, for each member.
const STEPS: usize = 80;
/// Without faults, the members must have come to rest after this many rounds.
const ROUNDS: usize = 60;

/// What is wrong, if a rule is broken.
type Checked = Result<(), String>;

/// Runs these seeds. Returns in how many of them a command was refused.
///
/// # Errors
/// The first seed that breaks a rule, and how.
pub fn check(seeds: Range<u64>) -> Result<u64, (u64, String)> {
    seeds.map(|seed| World::new(seed).run().map(u64::from).map_err(|why| (seed, why))).sum()
}

#[derive(Default)]
struct Member {
    free: u64,
    notes: Vec<Note>,
    /// Whether its log has the entry, and its database.
    has_logged: bool,
    has_applied: bool,
    /// How many commands of the entry its database has committed.
    done: u32,
    run: Option<Run>,
}

#[derive(Default)]
struct Run {
    skips: Skips,
    decisions: Decisions,
    /// How many decisions of the log it has seen.
    seen: usize,
    /// The answers for its next step, which may be outdated by then.
    polled: Option<Situation>,
    may_attempt: bool,
    /// The free space at the last attempt of this run.
    failed_with: Option<u64>,
}

struct World {
    rng: Rng,
    members: Vec<Member>,
    /// What each command of the entry writes.
    sizes: [u64; 3],
    /// The command that ends its transaction, if there is one at this position.
    split: u32,
    /// The decisions on their way to the leader, and the committed ones.
    proposed: Vec<Decision>,
    log: Vec<Decision>,
    /// The commands without which the entry was first applied. Their callers know that.
    outcome: Option<Positions>,
    loses_answers: bool,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let count = rng.pick(&[1, 2, 3, 3, 4, 5]);
        let members =
            (0..count).map(|_| Member { free: 5 + rng.below(8), ..Member::default() }).collect();
        let sizes = [(); 3].map(|()| rng.pick(&[1, 1, 10, 30]));
        let loses_answers = rng.one_in(2);
        Self {
            split: rng.pick(&[0, 1, 2]),
            rng,
            members,
            sizes,
            proposed: Vec::new(),
            log: Vec::new(),
            outcome: None,
            loses_answers,
        }
    }

    fn run(mut self) -> Result<bool, String> {
        let count = self.members.len();
        let stays_down = self.rng.one_in(3).then_some(0);
        let calm = self.rng.pick(&[10, 40, 200]);
        self.members.iter_mut().for_each(Member::start);
        for _ in 0..STEPS * count {
            let at = self.rng.below(count as u64) as usize;
            let member = &mut self.members[at];
            match self.rng.below(calm) {
                _ if member.run.is_none() && stays_down != Some(at) => member.start(),
                0 => {
                    member.run = None;
                    member.has_applied &= self.rng.one_in(2);
                    member.done = self.rng.pick(&[0, member.done]);
                }
                1 => member.free = self.rng.pick(&[0, 5, 12, 100]),
                _ => self.step(at)?,
            }
            if !self.proposed.is_empty() && self.rng.one_in(3) {
                let late = self.rng.below(self.proposed.len() as u64) as usize;
                self.log.push(self.proposed.swap_remove(late));
            }
        }
        self.converge()?;
        Ok(self.outcome.is_some_and(|refused| !refused.is_empty()))
    }

    /// With all members up, they wait only for a reason. With enough space, all get past the entry.
    fn converge(&mut self) -> Checked {
        self.loses_answers = false;
        self.members.iter_mut().filter(|member| member.run.is_none()).for_each(Member::start);
        self.come_to_rest()?;
        let is_sure = |member: &Member| {
            let lack = member.run.as_ref().and_then(|run| run.skips.refusals.lack(ENTRY));
            !member.has_applied && lack.is_some_and(|lack| lack.is_unapplied)
        };
        if self.members.iter().all(is_sure) {
            return Err("R58: the entry fits nowhere, and is not refused".to_owned());
        }
        self.members.iter_mut().for_each(|member| member.free = u64::MAX);
        self.come_to_rest()?;
        match self.members.iter().position(|member| !member.has_applied) {
            Some(at) => Err(format!("R58: node {at} is stuck with {:?}", self.members[at].notes)),
            None => Ok(()),
        }
    }

    fn come_to_rest(&mut self) -> Checked {
        for at in (0..self.members.len()).cycle().take(ROUNDS * self.members.len()) {
            self.log.append(&mut self.proposed);
            self.step(at)?;
        }
        Ok(())
    }

    fn step(&mut self, at: usize) -> Checked {
        let member = &mut self.members[at];
        let Some(mut run) = member.run.take_if(|_| !member.has_applied) else { return Ok(()) };
        member.has_logged = true;
        while let Some(decision) = self.log.get(run.seen)
            && !(self.loses_answers && self.rng.one_in(2))
        {
            run.decisions.record(*decision);
            run.seen += 1;
        }
        if std::mem::take(&mut run.may_attempt) {
            self.attempt(at, &mut run)?;
        } else if let Some(situation) = run.polled.take() {
            self.decide(at, &mut run, &situation);
        } else {
            run.polled = Some(self.poll(at, &run));
        }
        self.members[at].run = Some(run);
        Ok(())
    }

    fn poll(&mut self, own: usize, run: &Run) -> Situation {
        let mut others = Vec::new();
        for (at, member) in self.members.iter().enumerate().filter(|(at, _)| *at != own) {
            let applied = if member.has_applied { ENTRY } else { ENTRY - 1 };
            let reached =
                member.run.as_ref().filter(|_| !(self.loses_answers && self.rng.one_in(8)));
            others.push((at as NodeId, reached.map(|run| run.skips.standing(ENTRY, applied))));
        }
        let has_room = run.failed_with < Some(self.members[own].free);
        Situation { others, knows_members: true, has_room, is_old: false }
    }

    fn decide(&mut self, at: usize, run: &mut Run, situation: &Situation) {
        let notes = &mut self.members[at].notes;
        let refusals = &mut run.skips.refusals;
        match refusals.step(ENTRY, situation, &run.decisions) {
            Step::Report(lack) => {
                notes.push(refusals.note(ENTRY, lack));
                refusals.set_lack(ENTRY, lack);
            }
            Step::Propose(decision) => self.proposed.push(decision),
            Step::Wait(_) => {}
            Step::Resume(refused) => {
                notes.extend(refused.map(|position| Note::Refused { index: ENTRY, position }));
                refusals.resume(ENTRY, refused);
                run.may_attempt = true;
            }
        }
    }

    fn attempt(&mut self, at: usize, run: &mut Run) -> Checked {
        let member = &mut self.members[at];
        let refusals = &mut run.skips.refusals;
        let outdated = refusals.take_outdated(ENTRY);
        member.notes.retain(|note| !outdated.contains(note));
        let refused = refusals.refused(ENTRY);
        if refused.contains(&member.done) {
            return Err(format!("R58: node {at} has committed a command of {refused:?}"));
        }
        let mut written = 0;
        let due = (1..).zip(self.sizes).skip(member.done as usize);
        for (position, size) in due.filter(|(at, _)| !refused.contains(at)) {
            written += size;
            if written > member.free {
                let lack = refusals.failed(ENTRY, position, member.done);
                member.notes.push(refusals.note(ENTRY, lack));
                refusals.set_lack(ENTRY, lack);
                run.failed_with = Some(member.free);
                return Ok(());
            }
            if position == self.split {
                member.done = position;
            }
        }
        member.has_applied = true;
        match self.outcome.get_or_insert_with(|| refused.clone()) {
            first if *first == refused => Ok(()),
            first => {
                Err(format!("R58: node {at} refuses {refused:?}, and callers were told {first:?}"))
            }
        }
    }
}

impl Member {
    fn start(&mut self) {
        let index = |holds_it| if holds_it { ENTRY } else { ENTRY - 1 };
        let held = Held {
            floor: index(self.has_applied),
            seen: 0,
            last: index(self.has_logged),
            protocol: NEWEST,
        };
        self.run = Some(Run { skips: Skips::new(&[], &self.notes, held), ..Run::default() });
    }
}
