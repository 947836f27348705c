//! The late timers of a user's Store (I5). After the verdict, the Stores of the nodes and the
//! reference replica get the entries of a [`Timetable`], and must stay equal.
//!
//! These entries never pass through the cluster. So they change nothing in the run before them, no
//! guard against a wrong clock holds them back (R29), and a year takes no heartbeats.

use async_trait::async_trait;

use super::applier::state_of;
use super::caller::{Caller, store_name};
use super::world::World;
use crate::base::protocol::NEWEST;
use crate::error::Result;
use crate::store::digest::{DigestView, Internals, of_last_batch};
use crate::store::stream::{Capture, Snapshot};
use crate::store::{Command, Context, Store, wake};
use crate::testing::store_suite::timetable::{Timetable, shown_entry};
use crate::testing::text::Answer;
use crate::types::NodeId;

const WHEN: &str = "after the agreed time has jumped ahead";

impl World {
    /// `replica` is the reference replica, which has applied the whole log.
    pub(super) fn run_late_timers(&mut self, replica: &mut dyn Store) {
        let last = self.oracle.contexts.values().next_back().filter(|_| !self.subject.is_own);
        let Some(&last) = last else { return };

        let end = self.oracle.last_applied();
        let ids = self.ids(|m| m.process().is_some_and(|r| r.applied >= end));
        let applied = self.machines.values().filter_map(|m| Some(m.process()?.applied));
        let mut index = applied.fold(end, u64::max);

        let mut timetable = Timetable::after(last.millis());
        loop {
            let deadline = wake::deadline(replica, index);
            let deadline = deadline.unwrap_or_else(|e| panic!("{} {WHEN}: {e}", store_name(0)));
            let Some(late) = timetable.next(deadline) else { break };

            index += 1;
            let time = Context::at(index, last.term, late.millis).time;
            // The last entry may have a protocol version without wakes.
            let context = Context { index, time, protocol: NEWEST, offset: 1, ..last };
            let data = match late.is_wake {
                true => Vec::new(),
                false => (self.subject.command)(&mut self.chance.client, index),
            };
            let command = Command { is_no_op: late.is_wake, ..Command::new(&data, context) };
            self.note(|| format!("all Stores get {} at {index}, {WHEN}", shown_entry(&command)));
            self.apply_everywhere(replica, &ids, &command);

            if late.is_jump {
                let state = self.caller.must(0, "capture", None, state_of(replica));
                let state = state.unwrap_or_else(|e| panic!("capture fails {WHEN}: {e}"));
                timetable.weigh(state.len());
            }
        }

        self.compare_nodes(replica);
    }

    /// Applies a late entry to the reference replica and to these nodes, and compares them.
    fn apply_everywhere(&mut self, replica: &mut dyn Store, ids: &[NodeId], command: &Command<'_>) {
        let expected = apply(&self.caller, 0, replica, command);
        let digest = self.digest_of(0, replica);
        let differs = |id, text: String| {
            let entry = shown_entry(command);
            panic!("I5: {WHEN}, node {id} differs from the reference replica at {entry}: {text}")
        };

        for &id in ids {
            let Some(r) = self.machines.get_mut(&id).and_then(|m| m.running()) else { continue };
            let found = apply(&self.caller, id, &mut *r.store, command);
            if command.is_no_op && of_last_batch(&*r.store) != of_last_batch(replica) {
                differs(id, "the reply of wake differs".to_owned());
            }
            // The text of a rejection may contain something that only its node has.
            let both_reject = [&found, &expected].iter().all(|a| matches!(a, Answer::Rejected(_)));
            if found != expected && !both_reject {
                let (expected, found) = expected.pair(&found);
                differs(id, format!("it answers {found} instead of {expected}"));
            }

            let found = self.machines[&id].process().and_then(|r| self.digest_of(id, &*r.store));
            if let Some(text) = self.subject.canonical.difference(digest, found) {
                differs(id, text);
            }
        }
    }
}

/// Applies a late entry. A failure of the Store ends the run.
fn apply(caller: &Caller, id: NodeId, store: &mut dyn Store, command: &Command<'_>) -> Answer {
    let call = store.apply_commands(std::slice::from_ref(command));
    let answers = caller.must(id, "apply_commands", Some(command.data), call);
    let answer = answers.first().map(Answer::from);
    match answer.unwrap_or_else(|| Answer::Failed("it gives no answer".to_owned())) {
        Answer::Failed(reason) => {
            panic!("{WHEN}, {} fails at {}: {reason}", store_name(id), shown_entry(command))
        }
        answer => answer,
    }
}

/// The adapter of a `StateMachine`, which answers a no-op with the digest of the reply of its
/// wake. The simulator compares a state machine's replies by their bytes, and a no-op has none.
pub(super) struct WakeReplies(pub(super) Box<dyn Store>);

#[async_trait]
impl Store for WakeReplies {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let mut replies = self.0.apply_commands(batch).await;
        for (command, reply) in batch.iter().zip(&mut replies).filter(|(c, _)| c.is_no_op) {
            let digests = of_last_batch(&*self.0);
            let digest = digests.iter().find(|(index, _)| *index == command.context.index);
            if let (Ok(bytes), Some((_, digest))) = (reply, digest) {
                *bytes = format!("a wake with the digest {:08x}", digest.content).into_bytes();
            }
        }
        replies
    }

    fn internals(&self) -> Option<&dyn Internals> {
        self.0.internals()
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.0.query(query).await
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        self.0.snapshot().await
    }

    async fn capture(&self) -> Result<Capture> {
        self.0.capture().await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.0.restore_from(snapshot).await
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        self.0.digest().await
    }

    fn replies_are_comparable(&self) -> bool {
        self.0.replies_are_comparable()
    }

    fn repeats_are_equal(&self) -> bool {
        self.0.repeats_are_equal()
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::sim::{Failure, Report, Subject, run_with};
    use crate::testing::store_suite::timed::{CORRECT, DIFFERING, PANICKING, Rule, Timed};

    fn run(rule: Rule, knobs: &str) -> Result<Report, Box<Failure>> {
        let plan = format!("seed=1 seconds=3 {knobs}").parse().expect("a plan");
        run_with(&plan, Subject::typed(move || Timed::new(rule), Timed::command))
    }

    #[test]
    fn long_leases_a_look_back_and_a_periodic_timer_pass_also_with_early_releases() {
        for rule in CORRECT {
            run(rule, "old=100 oldest=1 upgrade=1000").unwrap_or_else(|f| panic!("{rule:?}: {f}"));
        }
    }

    #[test]
    fn a_wake_that_panics_at_a_late_deadline_is_caught() {
        for rule in PANICKING {
            let Err(failure) = run(rule, "nodes=1") else { panic!("{rule:?} passes") };
            assert!(failure.reason.contains("wake panicked: a bug in wake"), "{failure}");
        }
    }

    #[test]
    fn a_wake_that_differs_at_a_late_deadline_is_caught() {
        for rule in DIFFERING {
            let Err(failure) = run(rule, "nodes=1") else { panic!("{rule:?} passes") };
            assert!(failure.reason.starts_with("I5: after the agreed time has"), "{failure}");
        }
    }

    #[test]
    fn a_snapshot_that_rounds_to_whole_seconds_is_caught() {
        let crashes = "seconds=8 think_ms=100 kill=1500 snapshot_entries=8 trailing=0";
        let failure = run(Rule::Rounds, crashes).expect_err("a flaw");
        assert!(["I5:", "I12:", "R33:"].iter().any(|i| failure.reason.starts_with(i)), "{failure}");
    }
}
