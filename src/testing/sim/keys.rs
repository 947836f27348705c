//! Idempotency keys for a user's Store (I11): whether it gets any, and whether it remembers them.
//!
//! A Store that ignores keys does so on every replica, so comparing replicas does not find it.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::time::SystemTime;

use super::applier::state_of;
use super::plan::Knob;
use super::world::World;
use crate::base::rng::Rng;
use crate::store::stream::Snapshot;
use crate::store::{Command, Context, Store};
use crate::testing::MIN_KEY_LIFETIME;
use crate::testing::text::{Answer, shown_command};
use crate::types::Index;

/// The least percentage of writes with a key, for a Store that remembers the answers itself.
const MIN_KEYED: u64 = 30;
/// How many commands and queries the check before the run uses.
const SAMPLES: u64 = 12;
/// The index of its commands. Their repeats are in the next entry.
const FIRST: Index = 2;

const IGNORES: &str = "ignores idempotency keys";
const LEAVES_OUT: &str = "leaves the answers for idempotency keys out of its snapshots";

/// The answer to the first command with each key, and its agreed time.
#[derive(Default)]
pub(super) struct FirstAnswers(BTreeMap<Vec<u8>, (SystemTime, Answer)>);

impl FirstAnswers {
    /// Records the answer to a new key, or checks the answer to a repeat.
    pub(super) fn check(&mut self, command: &Command<'_>, answer: &Answer) {
        self.check_or_blame(command, answer, IGNORES);
    }

    fn check_or_blame(&mut self, command: &Command<'_>, answer: &Answer, flaw: &str) {
        let (Some(key), now) = (command.key, command.context.time) else { return };
        let (time, first) = self.0.entry(key.to_vec()).or_insert_with(|| (now, answer.clone()));
        if first != answer && now < *time + MIN_KEY_LIFETIME {
            let (first, answer) = first.pair(answer);
            panic!(
                "I11: remembers_answers is true, but the Store {flaw}: it answers a repeat of {} \
                 with {answer} instead of {first}",
                shown_command(command)
            );
        }
    }
}

impl World {
    /// Decides how many writes get a key. Checks a Store that remembers the answers itself.
    pub(super) fn prepare_keys(&mut self) {
        self.clients.keyed_percent = self.plan.get(Knob::Keyed);
        if self.subject.mixed {
            return;
        }
        let store = self.caller.make(&self.subject, 0, true);
        let is_durable = store.applied().is_some();
        // Some durable Stores look like Stores in memory while they are empty.
        if !store.remembers_answers() || !(is_durable || self.subject.in_memory) {
            self.clients.keyed_percent = 0;
        } else if is_durable {
            self.clients.keyed_percent = self.clients.keyed_percent.max(MIN_KEYED);
            self.check_repeats(store);
        }
    }

    /// Repeats commands on a new Store, and on Stores that have restored its snapshot. Few plans
    /// would send a snapshot to a Store that syncs.
    fn check_repeats(&mut self, mut store: Box<dyn Store>) {
        let mut rng = Rng::new(self.plan.seed);
        let draw = |n| (format!("key-{n}"), (self.subject.command)(&mut rng, n));
        let commands: Vec<_> = (0..SAMPLES).map(draw).collect();
        let queries: Vec<_> = (0..SAMPLES).map(|n| (self.subject.query)(&mut rng, n)).collect();
        let mut firsts = FirstAnswers::default();
        let mut apply = |store: &mut dyn Store, index, count: u64, flaw| {
            let context = Context::at(index, 1, self.true_time());
            let keyed = commands.iter().take(count as usize);
            let batch: Vec<_> = keyed
                .zip(1..)
                .map(|((key, data), offset)| {
                    Command::new(data, Context { offset, ..context }).with_key(key.as_bytes())
                })
                .collect();
            for (command, answer) in batch.iter().zip(self.apply_batch(store, index, &batch)) {
                firsts.check_or_blame(command, &answer, flaw);
            }
        };
        apply(&mut *store, FIRST, SAMPLES, IGNORES);
        let snapshot = self.caller.must(0, "capture", None, state_of(&*store));
        let snapshot = snapshot.unwrap_or_else(|e| panic!("capture fails in the Store: {e}"));
        apply(&mut *store, FIRST + 1, SAMPLES, IGNORES);
        drop(store);

        // The replies may not show that a command ran twice. One repeat and many must leave the
        // same state.
        let observe = |store: &dyn Store| {
            let answers: Vec<_> = queries.iter().map(|q| self.answer(0, store, q)).collect();
            (answers, self.digest_of(0, store))
        };
        let [one, many] = [1, SAMPLES].map(|count| {
            let mut store = self.caller.make(&self.subject, 0, true);
            let mut body =
                Snapshot::new(FIRST, snapshot.len() as u64, Cursor::new(snapshot.clone()));
            let restored = self.caller.must(0, "restore", None, store.restore_from(&mut body));
            restored.unwrap_or_else(|e| panic!("the Store cannot restore its own snapshot: {e}"));
            let before = observe(&*store);
            apply(&mut *store, FIRST + 1, count, LEAVES_OUT);
            (before, observe(&*store))
        });
        assert!(
            one.0 != many.0 || one.1 == many.1,
            "I11: remembers_answers is true, but repeated commands change the state: the Store \
             {IGNORES}, or {LEAVES_OUT}"
        );
    }
}
