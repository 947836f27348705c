//! The check against the log of committed commands: every operation has a position in the log, its
//! answer equals that of the model at that position, and the positions agree with real time.
//!
//! This needs no search, so it always reaches a verdict. If several calls can match the same
//! command, because equal commands share an index or have unknown outcomes, the check picks the
//! assignment that makes the history legal, if there is one.

use std::collections::HashMap;
use std::fmt::Debug;

use serde::{Deserialize, Serialize};

use super::history::OpId;
use super::indices::{reversed, reversed_indices};
use super::order::{Placed, lines, real_time};
use super::{Call, HistoryOf, Model, OperationOf, Rule, Verdict, Violation};
use crate::types::Index;

/// How many commands are shown next to a wrong answer.
const SHOWN: usize = 4;

/// A committed command, in the order of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogEntry<W> {
    /// The index of its entry. Several commands can share one entry.
    pub index: Index,
    /// The command.
    pub write: W,
}

/// Checks a history in which every answer has an index, against the log. The log must contain all
/// committed commands from the first one on, and no commands that are not in the history.
pub fn check_log<M: Model>(
    model: &M,
    history: &HistoryOf<M>,
    log: &[LogEntry<M::Write>],
) -> Verdict {
    if let Some(fault) = history.fault(true) {
        return Verdict::Malformed(fault);
    }
    if let Some(pair) = log.windows(2).find(|pair| pair[0].index > pair[1].index) {
        let (first, second) = (pair[0].index, pair[1].index);
        return Verdict::Malformed(format!("the log has index {second} behind {first}"));
    }
    let mut check = Check { model, history, log, answers: Vec::new(), placed: Vec::new() };
    match check.run() {
        Ok(()) => Verdict::Linearizable,
        Err(violation) => Verdict::Illegal(violation),
    }
}

struct Check<'a, M: Model> {
    model: &'a M,
    history: &'a HistoryOf<M>,
    log: &'a [LogEntry<M::Write>],
    /// The model's answer to each command of the log.
    answers: Vec<M::Answer>,
    placed: Vec<Placed>,
}

impl<'a, M: Model> Check<'a, M> {
    fn run(&mut self) -> Result<(), Violation> {
        self.replay()?;
        let left = self.place_answered()?;
        self.place_unknown(&left)?;
        match real_time(&self.placed).reversed {
            None => reversed_indices::<M>(self.history).map_or(Ok(()), Err),
            Some((before, behind)) => Err(reversed::<M>(self.history, before, behind)),
        }
    }

    fn operations(&self) -> impl Iterator<Item = (OpId, &'a OperationOf<M>)> + use<'a, M> {
        self.history.operations().iter().enumerate().map(|(n, op)| (OpId(n), op))
    }

    fn op(&self, id: OpId) -> &'a OperationOf<M> {
        &self.history.operations()[id.0]
    }

    /// Applies the log and checks every read at its index.
    fn replay(&mut self) -> Result<(), Violation> {
        let mut reads: Vec<(Index, OpId)> =
            self.operations().filter_map(|(id, op)| Some((op.index()?, id))).collect();
        reads.sort_unstable();
        let mut reads = reads.into_iter().peekable();
        let mut state = self.model.initial();
        for n in 0..=self.log.len() {
            let next = self.log.get(n);
            while let Some((_, id)) =
                reads.next_if(|(index, _)| next.is_none_or(|entry| *index < entry.index))
            {
                self.check_read(id, n, &state)?;
            }
            if let Some(entry) = next {
                self.answers.push(self.model.apply(&mut state, &entry.write));
            }
        }
        Ok(())
    }

    fn check_read(&mut self, id: OpId, seen: usize, state: &M::State) -> Result<(), Violation> {
        let op = self.op(id);
        let (Call::Read(read), Some(answer)) = (&op.call, op.answer()) else { return Ok(()) };
        let right = self.model.query(state, read);
        if !self.model.agrees(answer, &right) {
            return Err(self.wrong_read(id, seen, &right));
        }
        let place = 2 * seen as u64 + 1;
        self.place(id, place, place);
        Ok(())
    }

    fn place(&mut self, id: OpId, lowest: u64, highest: u64) {
        let op = self.op(id);
        let (returned, highest) = (op.answer().and(op.returned), Some(highest));
        self.placed.push(Placed { op: id, invoked: op.invoked, returned, lowest, highest });
    }

    /// Finds the command of each acknowledged write. Returns the commands that are left.
    fn place_answered(&mut self) -> Result<Vec<usize>, Violation> {
        let mut at: HashMap<(Index, &M::Write), Vec<usize>> = HashMap::new();
        for (n, entry) in self.log.iter().enumerate() {
            at.entry((entry.index, &entry.write)).or_default().push(n);
        }
        let mut calls: HashMap<(Index, &M::Write), Vec<OpId>> = HashMap::new();
        let mut order = Vec::new();
        for (id, op) in self.operations() {
            let (Call::Write(write), Some(index)) = (&op.call, op.index()) else { continue };
            let group = calls.entry((index, write)).or_default();
            if group.is_empty() {
                order.push((index, write));
            }
            group.push(id);
        }
        let mut taken = vec![false; self.log.len()];
        for key in order {
            let (Some(ops), found) = (calls.get(&key), at.get(&key)) else { continue };
            let Some(found) = found else { return Err(self.lost(ops[0], key)) };
            self.match_group(ops, found, &mut taken)?;
        }
        Ok((0..self.log.len()).filter(|&n| !taken[n]).collect())
    }

    /// Matches each call in `ops` to a distinct command in `found` with the same answer. All of
    /// these calls have equal commands and the same index.
    fn match_group(
        &mut self,
        ops: &[OpId],
        found: &[usize],
        taken: &mut [bool],
    ) -> Result<(), Violation> {
        let mut choices: Vec<(Vec<usize>, OpId)> = Vec::new();
        for &id in ops {
            let seen = self.op(id).answer();
            let agrees = |&n: &usize| seen.is_some_and(|s| self.model.agrees(s, &self.answers[n]));
            let agreeing: Vec<usize> = found.iter().copied().filter(agrees).collect();
            let (Some(&lowest), Some(&highest)) = (agreeing.first(), agreeing.last()) else {
                return Err(self.wrong_write(id, found));
            };
            let place = |n: usize| 2 * (n as u64 + 1);
            self.place(id, place(lowest), place(highest));
            choices.push((agreeing, id));
        }
        let mut owner: HashMap<usize, usize> = HashMap::new();
        for call in 0..choices.len() {
            if !find_own(call, &choices, &mut owner, &mut Vec::new()) {
                return Err(self.shared(ops, found.len()));
            }
        }
        owner.keys().for_each(|&n| taken[n] = true);
        Ok(())
    }

    /// Finds a call of unknown outcome for each command that belongs to no acknowledged write.
    ///
    /// The commands are taken in the order of the log, and the calls in the order in which they
    /// were made. A command that comes later in the log leaves more time for its call, so if this
    /// finds no assignment, there is none.
    fn place_unknown(&mut self, left: &[usize]) -> Result<(), Violation> {
        let mut unknown: HashMap<&M::Write, Vec<(u64, OpId)>> = HashMap::new();
        for (id, op) in self.operations().filter(|(_, op)| op.counts() && op.answer().is_none()) {
            if let Call::Write(write) = &op.call {
                unknown.entry(write).or_default().push((op.invoked, id));
            }
        }
        unknown.values_mut().for_each(|calls| calls.sort_unstable_by(|a, b| b.cmp(a)));
        for &n in left {
            let Some(entry) = self.log.get(n) else { continue };
            let call = unknown.get_mut(&entry.write).and_then(Vec::pop);
            let Some((_, id)) = call else { return Err(self.unexplained(entry)) };
            // If an entry holds several equal commands, any of them may belong to this call.
            let last = self.log.partition_point(|e| e.index <= entry.index);
            self.place(id, 2 * (n as u64 + 1), 2 * last as u64);
        }
        Ok(())
    }

    fn violation(&self, rule: Rule, operations: Vec<OpId>, text: String) -> Violation {
        let key = operations.first().and_then(|id| self.model.partition(&self.op(*id).call));
        let explanation = text + &lines::<M>(self.history, &operations);
        Violation { rule, key, operations, explanation }
    }

    fn lost(&self, id: OpId, (index, write): (Index, &M::Write)) -> Violation {
        let copies = self.log.iter().filter(|entry| entry.write == *write);
        let elsewhere: Vec<String> = copies.map(|entry| entry.index.to_string()).collect();
        let text = match elsewhere.join(", ").as_str() {
            "" => format!("the command of {id} is nowhere in the log"),
            others => format!("the command of {id} is not at index {index}, but at {others}"),
        };
        self.violation(Rule::LostWrite, vec![id], text)
    }

    fn shared(&self, ops: &[OpId], found: usize) -> Violation {
        let text = format!(
            "{} acknowledged writes with one command and index, which the log holds {found} times \
             with answers that agree",
            ops.len()
        );
        self.violation(Rule::LostWrite, ops.to_vec(), text)
    }

    fn unexplained(&self, entry: &LogEntry<M::Write>) -> Violation {
        let calls: Vec<(OpId, &OperationOf<M>)> = self
            .operations()
            .filter(|(_, op)| matches!(&op.call, Call::Write(write) if *write == entry.write))
            .collect();
        let refused = calls.iter().any(|(_, op)| !op.counts());
        let why = match (calls.is_empty(), refused) {
            (true, _) => "nobody called it",
            (false, true) => "its call was said not to be applied",
            (false, false) => "it is there more often than it was called",
        };
        let text = format!("{:?} at index {}: {why}", entry.write, entry.index);
        let operations = calls.into_iter().map(|(id, _)| id).collect();
        let mut violation = self.violation(Rule::UnexplainedCommand, operations, text);
        violation.key = self.model.partition(&Call::Write(entry.write.clone()));
        violation
    }

    fn wrong_write(&self, id: OpId, found: &[usize]) -> Violation {
        let right: Vec<String> =
            found.iter().filter_map(|&n| Some(format!("{:?}", self.answers.get(n)?))).collect();
        let mut text = format!("at its place in the log, {id} is answered {}", right.join(" or "));
        text.push_str(&self.before(id, found.first().copied().unwrap_or(0)));
        self.violation(Rule::WrongAnswer, vec![id], text)
    }

    fn wrong_read(&self, id: OpId, seen: usize, right: &M::Answer) -> Violation {
        let mut text = format!("the state that {id} was served from answers {right:?}");
        if let Some(index) = self.right_at(id, seen) {
            text.push_str(&format!("; the answer it got was right at index {index}"));
        }
        text.push_str(&self.before(id, seen));
        self.violation(Rule::WrongAnswer, vec![id], text)
    }

    /// The index nearest to `seen` at which the answer of a read would be right.
    fn right_at(&self, id: OpId, seen: usize) -> Option<Index> {
        let op = self.op(id);
        let (Call::Read(read), Some(answer)) = (&op.call, op.answer()) else { return None };
        let mut state = self.model.initial();
        let mut best =
            self.model.agrees(answer, &self.model.query(&state, read)).then_some((seen, 0));
        for (n, entry) in (1..).zip(self.log) {
            self.model.apply(&mut state, &entry.write);
            let distance = seen.abs_diff(n);
            if best.is_none_or(|(least, _)| distance < least)
                && self.model.agrees(answer, &self.model.query(&state, read))
            {
                best = Some((distance, entry.index));
            }
        }
        best.map(|(_, index)| index)
    }

    /// Formats the last commands before log position `n` that the operation could have seen.
    fn before(&self, id: OpId, n: usize) -> String {
        let key = self.model.partition(&self.op(id).call);
        let of_key = |entry: &&LogEntry<M::Write>| {
            let other = self.model.partition(&Call::Write(entry.write.clone()));
            key.is_none() || other.is_none() || other == key
        };
        let before = self.log.get(..n).unwrap_or_default();
        let mut shown: Vec<_> = before.iter().rev().filter(of_key).take(SHOWN).collect();
        shown.reverse();
        let line =
            |entry: &LogEntry<M::Write>| format!("\n  log {}: {:?}", entry.index, entry.write);
        match shown.is_empty() {
            true => "; nothing was written before".to_owned(),
            false => shown.into_iter().map(line).collect(),
        }
    }
}

/// Kuhn's augmenting path: gives the call a command of its own, and moves other calls to other
/// commands if necessary.
fn find_own(
    call: usize,
    choices: &[(Vec<usize>, OpId)],
    owner: &mut HashMap<usize, usize>,
    visited: &mut Vec<usize>,
) -> bool {
    let Some((agreeing, _)) = choices.get(call) else { return false };
    for &n in agreeing {
        if visited.contains(&n) {
            continue;
        }
        visited.push(n);
        if owner.get(&n).copied().is_none_or(|other| find_own(other, choices, owner, visited)) {
            owner.insert(n, call);
            return true;
        }
    }
    false
}
