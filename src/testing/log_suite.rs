//! The conformance suite for [`LogStorage`]. Any log for a node must pass it.
//!
//! After each call the suite opens the log again, sometimes after a clean `close` and sometimes
//! after only dropping it (as after `kill -9`), and compares it with a plain `Vec` model. It cannot
//! check a power loss from outside. A log with its own files needs separate tests for that.

use bytes::Bytes;

use crate::base::rng::Rng;
use crate::error::StorageError;
use crate::storage::log::{LogBatch, LogStorage, Recovered, SnapshotRecord};
use crate::types::{
    ClusterId, Entry, EntryKind, HardState, Identity, Incarnation, Index, Position, Term,
};

/// How thorough [`run_with`] is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The seed of the random steps. It is printed if the suite fails.
    pub seed: u64,
    /// The number of random steps.
    pub steps: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self { seed: 1, steps: 300 }
    }
}

/// Runs the suite with default options. Each call of `open` must open the same storage, which must
/// be empty at the first call.
///
/// ```
/// use raftline::log::memory::MemoryLog;
///
/// let log = MemoryLog::new();
/// raftline::testing::log_suite::run(|| Box::new(log.clone()));
/// ```
///
/// # Panics
/// If the log breaks its contract. The message describes the violation and includes the seed.
pub fn run(open: impl FnMut() -> Box<dyn LogStorage>) {
    run_with(Options::default(), open);
}

/// Runs the suite with these options. See [`run`].
///
/// # Panics
/// If the log breaks its contract. The message describes the violation and includes the seed.
pub fn run_with(options: Options, open: impl FnMut() -> Box<dyn LogStorage>) {
    let mut suite = Suite { open, log: None, model: Recovered::default(), step: String::new() };
    suite.reopen(false);
    suite.starts_empty();
    suite.keeps_records();
    suite.replaces_a_conflicting_suffix();
    suite.refuses_gaps();
    suite.takes_several_batches_at_once();
    suite.compacts();
    suite.resets();
    suite.walks(options);
}

/// The batches of one random call of `append`.
pub(crate) fn random_batches(rng: &mut Rng, model: &Recovered, largest: u64) -> Vec<LogBatch> {
    let mut after = model.clone();
    let batches = (0..=rng.below(3)).map(|_| {
        let batch = random_batch(rng, &after, largest);
        apply(&mut after, &batch);
        batch
    });
    batches.collect()
}

/// A random batch that a node might write. It fits the log that `model` describes.
pub(crate) fn random_batch(rng: &mut Rng, model: &Recovered, largest: u64) -> LogBatch {
    let mut batch = LogBatch::default();
    let mut compacted = model.compacted;
    let mut last = compacted.index + model.entries.len() as u64;
    let term = model.hard_state.term.max(1);
    if rng.one_in(12) {
        let position = Position { index: compacted.index + rng.below(20), term };
        batch = record(position, true);
        compacted = position;
        last = position.index;
    }
    if !rng.one_in(5) {
        let first = match rng.one_in(4) {
            true => compacted.index + 1 + rng.below(last - compacted.index + 1),
            false => last + 1,
        };
        batch.entries =
            (0..1 + rng.below(4)).map(|i| random_entry(rng, first + i, term, largest)).collect();
        last = first - 1 + batch.entries.len() as u64;
    }
    if rng.one_in(3) {
        let term = term + rng.below(2);
        batch.hard_state = Some(HardState { term, vote: rng.below(4), commit: last });
    }
    if rng.one_in(6) {
        let length = rng.below(64) as usize;
        batch.membership = Some(Bytes::from(vec![rng.next_u64() as u8; length]));
    }
    if batch.reset.is_none() && rng.one_in(6) && last > compacted.index {
        let index = compacted.index + 1 + rng.below(last - compacted.index);
        let position = Position { index, term };
        batch.snapshot = Some(SnapshotRecord { position, installing: false });
    }
    batch
}

fn random_entry(rng: &mut Rng, index: Index, term: Term, largest: u64) -> Entry {
    let kind = match rng.below(5) {
        0 => EntryKind::ConfChangeV2,
        1 => EntryKind::ConfChange,
        _ => EntryKind::Normal,
    };
    let length = if rng.one_in(10) { rng.below(largest) } else { rng.below(40) } as usize;
    let data = (0..length).map(|i| (index as u8).wrapping_add(i as u8)).collect::<Vec<_>>();
    let context = if rng.one_in(4) { Bytes::from_static(b"context") } else { Bytes::new() };
    Entry { term, index, kind, data: data.into(), context }
}

/// Updates the model for a batch.
pub(crate) fn apply(model: &mut Recovered, batch: &LogBatch) {
    if let Some(position) = batch.reset {
        model.compacted = position;
        model.entries.clear();
    }
    if let Some(first) = batch.entries.first() {
        model.entries.retain(|e| e.index < first.index);
        model.entries.extend(batch.entries.iter().cloned());
    }
    model.hard_state = batch.hard_state.unwrap_or(model.hard_state);
    model.membership = batch.membership.clone().or(model.membership.take());
    model.snapshot = batch.snapshot.or(model.snapshot);
}

/// Updates the model for a compaction.
pub(crate) fn apply_compaction(model: &mut Recovered, through: Position) {
    if through.index > model.compacted.index {
        model.compacted = through;
        model.entries.retain(|e| e.index > through.index);
    }
}

/// The record of a snapshot. The record of a received snapshot also drops the log below it.
pub(crate) fn record(position: Position, received: bool) -> LogBatch {
    let snapshot = Some(SnapshotRecord { position, installing: received });
    LogBatch { reset: received.then_some(position), snapshot, ..LogBatch::default() }
}

fn entries(from: Index, to: Index, term: Term) -> LogBatch {
    let entry = |index| Entry { index, term, data: "entry".into(), ..Entry::default() };
    LogBatch { entries: (from..=to).map(entry).collect(), ..LogBatch::default() }
}

struct Suite<F> {
    open: F,
    log: Option<Box<dyn LogStorage>>,
    model: Recovered,
    step: String,
}

#[expect(clippy::expect_used, clippy::panic, reason = "a suite tells what failed by panicking")]
impl<F: FnMut() -> Box<dyn LogStorage>> Suite<F> {
    fn log(&mut self) -> &mut dyn LogStorage {
        self.log.as_deref_mut().expect("the suite holds an open log")
    }

    /// Closes or drops the log, opens it again, and compares it with the model.
    fn reopen(&mut self, close: bool) {
        if let (true, Some(log)) = (close, &mut self.log) {
            log.close().unwrap_or_else(|e| panic!("{}: close failed: {e}", self.step));
        }
        self.log = None;
        let mut log = (self.open)();
        let found = log.load().unwrap_or_else(|e| panic!("{}: load failed: {e}", self.step));
        assert_eq!(found, self.model, "{}: the log differs, reopened", self.step);
        self.log = Some(log);
    }

    fn reopen_both_ways(&mut self, step: &str) {
        self.step = step.to_owned();
        self.reopen(false);
        self.reopen(true);
    }

    fn append(&mut self, batches: &[LogBatch]) {
        let result = self.log().append(batches);
        result.unwrap_or_else(|e| panic!("{}: append failed: {e}", self.step));
        for batch in batches {
            apply(&mut self.model, batch);
        }
    }

    fn compact(&mut self, through: Position) {
        let result = self.log().compact(through);
        result.unwrap_or_else(|e| panic!("{}: compact failed: {e}", self.step));
        apply_compaction(&mut self.model, through);
    }

    fn identify(&mut self, identity: Identity) {
        let result = self.log().identify(&identity);
        result.unwrap_or_else(|e| panic!("{}: identify failed: {e}", self.step));
        self.model.identity = Some(identity);
    }

    fn refuses(&mut self, what: &str, call: impl FnOnce(&mut dyn LogStorage) -> Refusal) {
        let result = call(self.log());
        assert!(
            matches!(result, Err(StorageError::Contract(_))),
            "{what} must be refused as against the contract: {result:?}"
        );
        self.reopen_both_ways(what);
    }

    /// An identity is kept, and so is the one that replaces it.
    fn starts_empty(&mut self) {
        let incarnation = Incarnation::from_u128(77);
        let mut identity = Identity { node_id: 3, incarnation, cluster: None, boot: 1 };
        self.identify(identity);
        self.reopen_both_ways("identify");
        identity.cluster = Some((ClusterId::from_u128(5), 9));
        identity.boot = 2;
        self.identify(identity);
        self.reopen_both_ways("identify again");
    }

    /// Each kind of record can be written alone, and persists until it is replaced.
    fn keeps_records(&mut self) {
        let hard_state = HardState { term: 1, vote: 2, commit: 0 };
        self.append(&[LogBatch { hard_state: Some(hard_state), ..LogBatch::default() }]);
        self.reopen_both_ways("hard state");
        let membership = Some(Bytes::from_static(b"members"));
        self.append(&[LogBatch { membership, ..LogBatch::default() }]);
        self.reopen_both_ways("membership");
        self.append(&[entries(1, 3, 1)]);
        self.reopen_both_ways("entries");
        self.append(&[record(Position { index: 2, term: 1 }, false)]);
        self.reopen_both_ways("snapshot");
        self.append(&[LogBatch { membership: Some(Bytes::new()), ..LogBatch::default() }]);
        self.reopen_both_ways("empty membership");
        self.append(&[LogBatch::default()]);
        self.append(&[]);
        self.reopen_both_ways("nothing");
    }

    /// Entries at and above the first index of a batch are replaced (Raft paper, section 5.3).
    fn replaces_a_conflicting_suffix(&mut self) {
        self.append(&[entries(4, 9, 1)]);
        self.append(&[entries(6, 7, 2)]);
        self.reopen_both_ways("shorter suffix");
        self.append(&[entries(8, 8, 2)]);
        self.append(&[entries(8, 12, 3)]);
        self.reopen_both_ways("longer suffix");
    }

    /// A gap is refused, and the log can still be used.
    fn refuses_gaps(&mut self) {
        self.refuses("a gap", |log| log.append(&[entries(14, 14, 3)]));
        let mut holed = entries(13, 14, 3);
        holed.entries[1].index = 15;
        self.refuses("a gap inside a batch", |log| log.append(&[holed]));
        let second = [entries(13, 13, 3), entries(15, 15, 3)];
        self.refuses("a gap in a second batch", |log| log.append(&second));
        self.append(&[entries(13, 13, 3)]);
        self.reopen_both_ways("after refusals");
    }

    /// The batches of one call take effect in order.
    fn takes_several_batches_at_once(&mut self) {
        let mut first = entries(14, 16, 3);
        first.hard_state = Some(HardState { term: 4, vote: 1, commit: 10 });
        let mut second = entries(15, 20, 4);
        second.hard_state = Some(HardState { term: 4, vote: 3, commit: 14 });
        second.membership = Some(Bytes::from_static(b"more members"));
        self.append(&[first, LogBatch::default(), second, entries(18, 18, 4)]);
        self.reopen_both_ways("several batches");
    }

    /// Compacted entries do not come back. The log cannot be compacted above the snapshot.
    fn compacts(&mut self) {
        self.refuses("above the snapshot", |log| log.compact(Position { index: 5, term: 1 }));
        let position = Position { index: 17, term: 4 };
        self.append(&[record(position, false)]);
        self.compact(Position { index: 5, term: 1 });
        self.reopen_both_ways("compact");
        self.compact(Position { index: 5, term: 1 });
        self.compact(Position { index: 3, term: 1 });
        self.reopen_both_ways("compact below");
        self.refuses("compacted entries", |log| log.append(&[entries(5, 5, 4)]));
        self.compact(position);
        self.append(&[entries(18, 30, 4)]);
        self.reopen_both_ways("compact to the snapshot");
    }

    /// A reset drops everything. The log continues above its position.
    fn resets(&mut self) {
        let position = Position { index: 100, term: 5 };
        self.append(&[LogBatch {
            entries: entries(101, 104, 5).entries,
            ..record(position, true)
        }]);
        self.reopen_both_ways("reset");
        self.append(&[record(position, false)]);
        self.append(&[LogBatch { reset: Some(position), ..LogBatch::default() }]);
        self.reopen_both_ways("reset below the last entry");
        let low = LogBatch { reset: Some(Position { index: 1, term: 1 }), ..LogBatch::default() };
        self.refuses("a reset below", |log| log.append(&[low]));
    }

    /// Random calls that a node may make, in any order.
    fn walks(&mut self, options: Options) {
        let mut rng = Rng::new(options.seed);
        for step in 0..options.steps {
            self.step = format!("log_suite seed {} step {step}", options.seed);
            match self.model.snapshot {
                Some(s) if rng.one_in(6) && s.position.index <= self.last() => {
                    let below = s.position.index.saturating_sub(rng.below(4));
                    self.compact(Position { index: below, term: s.position.term });
                }
                Some(_) | None => self.append(&random_batches(&mut rng, &self.model, 3000)),
            }
            if rng.one_in(3) {
                let close = rng.one_in(2);
                self.reopen(close);
            }
        }
        self.reopen(true);
    }

    fn last(&self) -> Index {
        self.model.compacted.index + self.model.entries.len() as u64
    }
}

type Refusal = Result<(), StorageError>;
