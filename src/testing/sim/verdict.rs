//! The end of a run: compares every answer that a client got with the log.
//!
//! - I10: an acknowledged write is in the log, and a write that was reported as not applied is not.
//!   A write of unknown outcome is there at most as often as it was requested.
//! - I11: a Store that gets every command of the log once, and every key once, gives the same answers.
//! - I12: the indices of writes and reads respect real time, and each answer is that of a replica
//!   that applies the log entry by entry.
//! - I5: every node answers queries like that replica, and has the same digests.

use std::collections::BTreeMap;
use std::io::Cursor;

use bytes::Bytes;

use super::clients::{ClientRequest, Clients, Ending, Record};
use super::keys::FirstAnswers;
use super::marks::Mark;
use super::plan::Knob;
use super::world::World;
use crate::consensus::node::event::Freshness;
use crate::store::stream::Snapshot;
use crate::store::{Command, Context, Store};
use crate::testing::text::{Answer, shown, shown_all};
use crate::types::{Index, NodeId};

/// How many queries every node gets at the end.
const FINAL_QUERIES: u64 = 24;

/// How often a command was requested, by the outcome that its callers got, and how often it is in
/// the log.
#[derive(Debug, Default)]
struct Tally {
    sure: u64,
    unknown: u64,
    never: u64,
    found: u64,
}

impl World {
    /// Returns the reference replica, which has applied the whole log.
    pub(super) fn verdict(&mut self) -> Box<dyn Store> {
        self.check_outcomes();
        self.check_order();
        self.check_pipelines();
        self.check_times();
        // A read can time out on a node whose Store is blocked in its snapshots.
        if self.plan.faults().is_empty() && self.plan.get(Knob::SlowCapture) == 0 {
            check_calm(self.clients.done.get(..self.clients.before_healing).unwrap_or_default());
        }
        check_real_time(&self.clients.done);
        if self.subject.mixed && !super::values::check(&self.clients.without_repeats()) {
            self.stats.undecided += 1;
        }
        let last = self.oracle.last_applied();
        for id in self.ids(|m| m.process().is_some_and(|r| r.applied >= last)) {
            self.compare_state(id, "at the end");
        }
        let mut replica = self.caller.make(&self.subject, 0, true);
        self.replay(&mut *replica);
        self.compare_nodes(&*replica);
        replica
    }

    /// I10: compares the outcomes of writes with the log.
    fn check_outcomes(&mut self) {
        let mut tallies: BTreeMap<&Bytes, Tally> = BTreeMap::new();
        for record in &self.clients.done {
            let ClientRequest::Write(command) = &record.ask else { continue };
            let tally = tallies.entry(command).or_default();
            match &record.ending {
                Ending::Ok(applied) => {
                    tally.sure += 1;
                    let (at, text) = (applied.index, || self.clients.shown(command));
                    let there = self.oracle.log.get(&at).is_some_and(|all| all.contains(command));
                    assert!(there, "I10: {} was acknowledged at {at}, where it is not", text());
                }
                Ending::Rejected(_) | Ending::ReplyLost => tally.sure += 1,
                Ending::Unknown(_) => tally.unknown += 1,
                Ending::NotApplied(_) => tally.never += 1,
            }
        }
        for command in self.oracle.log.values().flatten() {
            let unknown = || panic!("I10: {} was never proposed", self.clients.shown(command));
            tallies.get_mut(command).unwrap_or_else(unknown).found += 1;
        }
        for (command, t) in tallies {
            let text = || self.clients.shown(command);
            assert!(t.found >= t.sure, "I10: {} was acknowledged and is lost: {t:?}", text());
            assert!(t.found <= t.sure + t.unknown, "I10: {} was applied too often: {t:?}", text());
            if t.unknown > 0 {
                let happened = t.found > t.sure;
                self.marks.hit(if happened { Mark::UnknownHappened } else { Mark::UnknownNever });
            }
        }

        self.stats.succeeded = self.clients.done.iter().filter(|r| r.is_answered()).count() as u64;
    }

    /// Commands that were proposed together are in the log in their order, if they are there.
    fn check_order(&self) {
        let places: BTreeMap<&Bytes, usize> = self.oracle.log.values().flatten().zip(0..).collect();
        for commands in self.clients.ordered.iter().filter(|_| self.subject.mixed) {
            let found: Vec<_> = commands.iter().filter_map(|command| places.get(command)).collect();
            let in_order = found.is_sorted();
            assert!(in_order, "R14: commands that were proposed together are at {found:?}");
        }
    }

    /// I12, second half: the answers are those of one replica.
    fn replay<'a>(&'a self, replica: &mut dyn Store) {
        let mut writes: BTreeMap<Index, Vec<&Record>> = BTreeMap::new();
        let mut reads: BTreeMap<Index, Vec<&Record>> = BTreeMap::new();
        for record in &self.clients.done {
            if let Ending::Ok(applied) = &record.ending {
                let by_kind = match record.ask {
                    ClientRequest::Write(_) => &mut writes,
                    ClientRequest::Read { .. } => &mut reads,
                };
                by_kind.entry(applied.index).or_default().push(record);
            }
        }
        let mut reads = reads.into_iter().peekable();
        self.compare_with_reference(replica, 0);
        let mut firsts = FirstAnswers::default();
        let mut changes: Vec<&Index> =
            self.oracle.log.keys().chain(self.oracle.restores.keys()).collect();
        changes.sort();
        for index in changes {
            while let Some((_, asked)) = reads.next_if(|(at, _)| at < index) {
                asked.iter().for_each(|r| self.check_read(replica, r));
            }
            let Some(commands) = self.oracle.log.get(index) else {
                firsts = FirstAnswers::default();
                let body = self.oracle.backups[&self.oracle.restores[index]].clone();
                let mut backup = Snapshot::new(*index, body.len() as u64, Cursor::new(body));
                let restored =
                    self.caller.must(0, "restore", None, replica.restore_from(&mut backup));
                restored.expect("the nodes have restored it");
                self.compare_with_reference(replica, *index);
                continue;
            };
            let context = self.oracle.contexts.get(index).copied();
            let context = context.unwrap_or_else(|| Context::at(*index, 0, 0));
            let command = |(c, offset): (&'a Bytes, _)| {
                self.clients.command(c, Context { offset, ..context })
            };
            let mut batch: Vec<_> = commands.iter().zip(1..).map(command).collect();
            if batch.is_empty() {
                batch.push(Command { is_no_op: true, ..Command::new(&[], context) });
            }
            let answers = self.apply_batch(replica, *index, &batch);
            batch.iter().zip(&answers).for_each(|(command, answer)| firsts.check(command, answer));
            let asked = writes.remove(index).unwrap_or_default();
            check_writes(&self.clients, *index, commands.iter().zip(answers).collect(), &asked);
            self.compare_with_reference(replica, *index);
        }
        for (_, asked) in reads {
            asked.iter().for_each(|r| self.check_read(replica, r));
        }
    }

    /// Applies the entry at `index` to the reference replica.
    pub(super) fn apply_batch(
        &self,
        replica: &mut dyn Store,
        index: Index,
        batch: &[Command<'_>],
    ) -> Vec<Answer> {
        let data = || batch.iter().map(|c| c.data);
        let answers = self.caller.call(0, "apply_commands", data(), replica.apply_commands(batch));
        let answers = answers.unwrap_or_else(|panicked| {
            let commands = shown_all(data());
            panic!("the reference replica panics at {index}, applying {commands}: {panicked}")
        });
        let answers: Vec<_> = answers.iter().map(Answer::from).collect();
        if let Some(failed) = answers.iter().find(|a| matches!(a, Answer::Failed(_))) {
            let commands = shown_all(data());
            panic!("the reference replica fails at {index}, applying {commands}, with {failed}");
        }
        assert_eq!(answers.len(), batch.len(), "a Store answers every command");
        answers
    }

    fn check_read(&self, replica: &dyn Store, record: &Record) {
        let (ClientRequest::Read { query, freshness }, Ending::Ok(applied)) =
            (&record.ask, &record.ending)
        else {
            return;
        };
        if let Freshness::AtLeast(least) = freshness {
            assert!(applied.index >= *least, "a read at {} was to see {least}", applied.index);
        }
        let expected = self.answer(0, replica, query);
        let found = Answer::Ok(applied.data.clone());
        if found != expected {
            let (expected, found) = expected.pair(&found);
            panic!(
                "I12: client {} read {} at index {} and got {found}; a Store that applies the log \
                 up to there, one command after the other, answers {expected}",
                record.client,
                shown(query),
                applied.index
            );
        }
    }

    /// I5: compares the Stores of all nodes at the end.
    pub(super) fn compare_nodes(&mut self, replica: &dyn Store) {
        for n in 0..FINAL_QUERIES {
            let query = (self.subject.query)(&mut self.chance.client, n);
            let expected = self.answer(0, replica, &query);
            let last = self.oracle.last_applied();
            for m in self.machines.values() {
                let Some(r) = m.process().filter(|r| r.applied >= last) else { continue };
                let found = self.answer(m.id, &*r.store, &query);
                let refused = [&found, &expected].iter().all(|a| !matches!(a, Answer::Ok(_)));
                // NB: an error may contain something that only its node has.
                if found != expected && !refused {
                    let (expected, found) = expected.pair(&found);
                    panic!(
                        "I5: at the end the Store of node {} answers the query {} with {found}; a \
                         Store that applies the whole log, one command after the other, with \
                         {expected}",
                        m.id,
                        shown(&query)
                    );
                }
            }
        }
    }

    pub(super) fn answer(&self, id: NodeId, store: &dyn Store, query: &[u8]) -> Answer {
        Answer::from(&self.caller.must(id, "query", Some(query), store.query(query)))
    }
}

/// Without faults, no outcome is unknown, and every operation succeeds once there is a leader.
fn check_calm(done: &[Record]) {
    let led = |r: &&Record| r.is_answered() && is_linearizable(r);
    let first = done.iter().find(led).map_or(u64::MAX, |r| r.ended);
    for r in done.iter().filter(|r| !r.is_answered()) {
        let early = r.began < first;
        assert!(early, "I15: without any fault an operation has failed: {r:?}");
    }
}

/// Checks that each acknowledged write got the answer that the log gives it.
fn check_writes(
    clients: &Clients,
    index: Index,
    mut left: Vec<(&Bytes, Answer)>,
    asked: &[&Record],
) {
    for record in asked {
        let (ClientRequest::Write(command), Ending::Ok(applied)) = (&record.ask, &record.ending)
        else {
            continue;
        };
        let found = Answer::Ok(applied.data.clone());
        let place = left.iter().position(|(c, a)| *c == command && *a == found);
        let place = place.unwrap_or_else(|| {
            let given = left.iter().filter(|(c, _)| *c == command);
            let given: Vec<String> = given.map(|(_, answer)| answer.to_string()).collect();
            panic!(
                "I12: the write {} at index {index} was answered with {}; a Store that applies the \
                 log, one command after the other, answers {}",
                clients.shown(command),
                shown(&applied.data),
                given.join(" or ")
            )
        });
        left.swap_remove(place);
    }
}

/// Whether only a leader can answer this operation.
fn is_linearizable(r: &Record) -> bool {
    use ClientRequest::{Read, Write};
    matches!(r.ask, Read { freshness: Freshness::Linearizable, .. } | Write(_))
}

/// I12, first half: an operation sees everything that was answered before it began.
fn check_real_time(done: &[Record]) {
    let index = |r: &Record| match &r.ending {
        Ending::Ok(a) if is_linearizable(r) => Some(a.index),
        _ => None,
    };
    let sees: Vec<(&Record, Index)> = done.iter().filter_map(|r| Some((r, index(r)?))).collect();
    let mut ended: Vec<(u64, Index)> = sees.iter().map(|(r, i)| (r.ended, *i)).collect();
    ended.sort_unstable();
    let mut began = sees;
    began.sort_by_key(|(r, _)| r.began);
    let mut ended = ended.into_iter().peekable();
    let mut floor = 0;
    for (record, index) in began {
        while let Some((_, i)) = ended.next_if(|(at, _)| *at < record.began) {
            floor = floor.max(i);
        }
        let (holds, kind, verb) = match record.ask {
            ClientRequest::Write(_) => (index > floor, "write", "got index"),
            ClientRequest::Read { .. } => (index >= floor, "read", "saw"),
        };
        assert!(
            holds,
            "I12: a {kind} of client {} {verb} {index}, {floor} was answered before it began",
            record.client
        );
    }
}
