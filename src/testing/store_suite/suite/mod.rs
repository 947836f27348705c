//! The scenarios of the Store suite. Each is compared with a reference run of the first Store.

mod crashes;
mod keys;
mod late;
mod losses;
mod states;

use std::cell::Cell;
use std::rc::Rc;

use super::super::canonical::{Canonical, is_typed};
use super::super::text::{Answer, note_state_machine, shown};
use super::super::watch::Calls;
use super::files::{Files, reads};
use super::replica::{Fault, Progress, Replica, View};
use super::script::{Entry, Script, draw};
use super::timetable::shown_entry;
use super::{Broken, Law};
use crate::base::rng::Rng;
use crate::store::Store;
use crate::types::{Incarnation, Index};

/// At how many random points per seed a snapshot is restored, in addition to the last one.
const RESTORES: u64 = 3;

/// The most common reason why a new Store is not empty.
const KEPT: &str = "If it keeps its state on disk, it must implement applied, and is checked by \
                    check_durable";

/// How often the calls of the first Store are repeated after a failure, to rule out chance.
const RETRIES: usize = 8;

/// Adds the usual causes to a determinism failure.
fn nondeterminism((law, text): Fault) -> Fault {
    let hint = if law == Law::Deterministic {
        ". Does it depend on the order of a HashMap or HashSet, the clock or random numbers? apply \
         must not. Use a BTreeMap, and the agreed time in Context::time"
    } else {
        ""
    };
    (law, text + hint)
}

/// Prints the state of a Store with `{:#?}`.
pub(super) type Describe<S> = fn(&S) -> String;

/// Checks a Store with every seed.
pub(super) fn run<S: Store>(
    mut open: impl FnMut(usize) -> S,
    durable: bool,
    describe: Option<Describe<S>>,
    mut command: impl FnMut(&mut Rng) -> Vec<u8>,
    mut query: impl FnMut(&mut Rng) -> Vec<u8>,
    seeds: impl IntoIterator<Item = u64>,
    calls: &Calls,
) -> Result<(), Broken> {
    // The clock advances only when the suite moves it. So timers take no real time, and a seed
    // gives the same run on every machine.
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    let total = |seed, detail| Broken { law: Law::Total, seed, step: 0, detail };
    let runtime = runtime.map_err(|e| total(0, format!("no runtime could be made: {e}")))?;
    let mut opened = 0;
    for seed in seeds {
        let mut rng = Rng::new(seed);
        let script = {
            let _under = calls.enter((seed, 0), "drawing commands and queries", []);
            draw::<S>(&mut rng, seed, &mut command, &mut query)?
        };
        let (step, canonical) = (Cell::new(0), Canonical::default());
        let progress = Rc::new(Progress { calls: calls.clone(), seed, step, canonical });
        let open = &mut open;
        let (files, trace) = Default::default();
        let mut suite = Suite { open, durable, opened, script, rng, progress, files, trace };
        let done = runtime.block_on(suite.all(describe));
        opened = suite.opened;
        let step = suite.progress.step.get();
        done.map_err(|(law, detail)| Broken { law, seed, step, detail })?;
    }
    Ok(())
}

/// The results of the first Store, with which all others are compared.
#[derive(Default)]
struct Trace {
    empty: View,
    /// The answers to each entry.
    answers: Vec<Vec<Answer>>,
    /// The state after each entry.
    views: Vec<View>,
    /// The digest of the empty state, and of the state after each entry.
    digests: Vec<Option<u64>>,
    remembers_answers: bool,
}

impl Trace {
    /// The state after this number of entries.
    fn view(&self, entries: usize) -> &View {
        entries.checked_sub(1).and_then(|n| self.views.get(n)).unwrap_or(&self.empty)
    }

    fn digest(&self, entries: usize) -> Option<u64> {
        self.digests.get(entries).copied().flatten()
    }

    fn answers(&self, from: usize, to: usize) -> Vec<Answer> {
        self.answers.iter().take(to).skip(from).flatten().cloned().collect()
    }

    /// Keeps the results of this number of entries.
    fn truncate(&mut self, entries: usize) {
        self.answers.truncate(entries);
        self.views.truncate(entries);
        self.digests.truncate(entries + 1);
    }
}

struct Suite<'a, F> {
    open: &'a mut F,
    durable: bool,
    /// How many replicas have been opened.
    opened: usize,
    script: Script,
    rng: Rng,
    progress: Rc<Progress>,
    files: Files,
    /// The results of the first Store. Empty until `first_life` has run.
    trace: Trace,
}

/// The first difference between two lists of answers: its index, and a text.
fn difference(expected: &[Answer], found: &[Answer]) -> Option<(usize, String)> {
    let longest = expected.len().max(found.len());
    let at = (0..longest).find(|&n| expected.get(n) != found.get(n))?;
    let (expected, found) = match (expected.get(at), found.get(at)) {
        (Some(expected), Some(found)) => expected.pair(found),
        (expected, found) => {
            let shown =
                |a: Option<&Answer>| a.map_or_else(|| "nothing".to_owned(), Answer::to_string);
            (shown(expected), shown(found))
        }
    };
    Some((at, format!("gives {found} instead of {expected}")))
}

impl<S: Store, F: FnMut(usize) -> S> Suite<'_, F> {
    async fn all(&mut self, describe: Option<Describe<S>>) -> Result<(), Fault> {
        self.trace = self.first_life().await?;
        states::let_the_clock_advance();
        self.twin().await.map_err(nondeterminism)?;
        let done = self.scenarios().await;
        if done.as_ref().is_err_and(|(law, _)| *law != Law::Total) {
            // A Store that is not deterministic may pass `twin` by chance, and break any law.
            let step = self.step();
            for _ in 0..RETRIES {
                if let Err(fault @ (Law::Deterministic, _)) = self.twin().await {
                    return Err(nondeterminism(fault));
                }
            }
            self.at(step);
        }
        done.map_err(nondeterminism)?;
        if let Some(describe) = describe {
            self.loses_nothing(describe).await?;
        }
        // A Store in memory never gets a key.
        if self.durable && self.trace.remembers_answers { self.keys().await } else { Ok(()) }
    }

    async fn scenarios(&mut self) -> Result<(), Fault> {
        if !self.durable {
            self.twin_state().await?;
        }
        self.left_alone().await?;
        self.asked_much().await?;
        self.in_batches().await?;
        let snapshots = self.snapshots().await?;
        let last = self.script.entries.len();
        for n in 0..=RESTORES {
            let cut = match n {
                RESTORES => last,
                _ => self.rng.below(last as u64 + 1) as usize,
            };
            let Some(snapshot) = snapshots.get(cut) else { continue };
            self.restored(snapshot, cut).await?;
            self.replaced(snapshot, cut).await?;
            self.written_late(cut).await?;
        }
        if self.trace.digest(last).is_none() {
            self.same_snapshots(&snapshots).await?;
        }
        if self.durable {
            self.crashes_durable().await?;
        } else {
            self.crashes_in_memory(&snapshots).await?;
            self.files.verdict().map_or(Ok(()), |text| Err((Law::AppliedIsTrue, text)))?;
        }
        self.late().await
    }

    async fn fresh(&mut self) -> Result<Replica<S>, Fault> {
        self.opened += 1;
        self.at(0);
        self.open_store(0, 0).await
    }

    /// A new Store that has restored the snapshot of this number of entries.
    async fn restore_new(&mut self, snapshot: &[u8], cut: usize) -> Result<Replica<S>, Fault> {
        let mut store = self.fresh().await?;
        self.at(cut);
        store.restore(snapshot, self.index(cut)).await?;
        Ok(store)
    }

    async fn open_store(&mut self, claimed: Index, given: Index) -> Result<Replica<S>, Fault> {
        let Self { opened, progress, files, .. } = self;
        let place = (progress.seed, progress.step.get() as u64);
        let store = {
            let _under = progress.calls.enter(place, "the closure that makes the store", []);
            files.making(|| (self.open)(*opened))
        };
        if is_typed(&store) {
            note_state_machine();
        }
        let mut replica = Replica::new(store, self.durable, claimed, given, progress, *opened)?;
        replica.belong(Incarnation::from_u128(*opened as u128)).await?;
        Ok(replica)
    }

    /// Records how many entries have been applied.
    fn at(&self, step: usize) {
        self.progress.step.set(step);
    }

    fn step(&self) -> usize {
        self.progress.step.get()
    }

    /// Checks that these answers to the queries are equal.
    fn same_view(&self, law: Law, expected: &[Answer], found: &[Answer]) -> Result<(), Fault> {
        let Some((at, text)) = difference(expected, found) else { return Ok(()) };
        let query = self.script.queries.get(at).map_or_else(String::new, |q| shown(q));
        Err((law, format!("the query {query} {text}")))
    }

    /// Checks that a Store has the state that the first one had after this number of entries.
    async fn same_state(&self, law: Law, store: &Replica<S>, entries: usize) -> Result<(), Fault> {
        self.same_view(law, self.trace.view(entries), &store.view(&self.script.queries).await?)?;
        self.same_digest(law, self.trace.digest(entries), store.digest().await?)
    }

    fn same_digest(&self, law: Law, first: Option<u64>, found: Option<u64>) -> Result<(), Fault> {
        self.progress.canonical.difference(first, found).map_or(Ok(()), |text| Err((law, text)))
    }

    /// Checks that the answers to the entries in this range equal those of the first Store.
    fn same_answers(&self, law: Law, range: (usize, usize), found: &[Answer]) -> Result<(), Fault> {
        let (from, to) = range;
        let Some((at, text)) = difference(&self.trace.answers(from, to), found) else {
            return Ok(());
        };
        let command = self.slice(from, to).iter().flat_map(Entry::committed).nth(at);
        let command = command.map(|c| format!("{} at {}", shown_entry(&c), c.context.index));
        Err((law, format!("{} {text}", command.as_deref().unwrap_or("a command"))))
    }

    /// The index of the state after this number of entries.
    fn index(&self, entries: usize) -> Index {
        let entry = entries.checked_sub(1).and_then(|n| self.script.entries.get(n));
        entry.map_or(0, |entry| entry.index)
    }

    fn slice(&self, from: usize, to: usize) -> &[Entry] {
        self.script.entries.get(from..to).unwrap_or_default()
    }

    async fn first_life(&mut self) -> Result<Trace, Fault> {
        let mut store = self.fresh().await?;
        let empty = store.view(&self.script.queries).await?;
        let mut trace = Trace { empty, digests: vec![store.digest().await?], ..Trace::default() };
        for (n, entry) in self.script.entries.iter().enumerate() {
            self.at(n + 1);
            trace.answers.push(store.one_by_one(entry).await?);
            let before = reads();
            trace.views.push(store.view(&self.script.queries).await?);
            self.files.viewed(before, reads());
            let digest = store.digest().await?;
            self.same_digest(Law::DigestIsStable, digest, store.digest().await?)?;
            trace.digests.push(digest);
            if trace.view(n + 1) != trace.view(0) || digest != trace.digest(0) {
                store.check_reports_data().await?;
            }
        }
        // Ask now: the default is true for a durable Store whose `applied` is None while it is empty.
        trace.remembers_answers = store.store.remembers_answers();
        Ok(trace)
    }

    /// Repeats the calls of the first Store exactly.
    async fn twin(&mut self) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        let empty = store.view(&self.script.queries).await?;
        let empty = self.same_view(Law::StartsEmpty, &self.trace.empty, &empty);
        empty.map_err(|(law, text)| (law, format!("{text}. {KEPT}")))?;
        self.same_digest(Law::StartsEmpty, self.trace.digest(0), store.digest().await?)?;
        let claim = match store.store.replies_are_comparable() && !is_typed(&store.store) {
            true => ", although replies_are_comparable is true",
            false => "",
        };
        for (n, entry) in self.script.entries.iter().enumerate() {
            self.at(n + 1);
            let answers = store.one_by_one(entry).await?;
            let same = self.same_answers(Law::Deterministic, (n, n + 1), &answers);
            same.map_err(|(law, text)| (law, text + claim))?;
            self.same_state(Law::Deterministic, &store, n + 1).await?;
        }
        Ok(())
    }

    /// Asks no queries before the end.
    async fn left_alone(&mut self) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        for (n, entry) in self.script.entries.iter().enumerate() {
            self.at(n + 1);
            let answers = store.one_by_one(entry).await?;
            self.same_answers(Law::QueryIsPure, (n, n + 1), &answers)?;
        }
        self.same_state(Law::QueryIsPure, &store, self.step()).await
    }

    /// Asks each query twice, and all queries at the same time.
    async fn asked_much(&mut self) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        for (n, entry) in self.script.entries.iter().enumerate() {
            self.at(n + 1);
            let answers = store.one_by_one(entry).await?;
            self.same_answers(Law::QueryIsPure, (n, n + 1), &answers)?;
            for _ in 0..2 {
                self.same_state(Law::QueryIsPure, &store, n + 1).await?;
            }
            let view = store.view_together(&self.script.queries).await?;
            self.same_view(Law::QueriesRunTogether, self.trace.view(n + 1), &view)?;
        }
        Ok(())
    }

    /// Applies entries in batches, with the log split in different ways.
    async fn in_batches(&mut self) -> Result<(), Fault> {
        for longest in [1, 5, self.script.entries.len() as u64] {
            let mut store = self.fresh().await?;
            while self.step() < self.script.entries.len() {
                let from = self.step();
                let to = from + 1 + self.rng.below(longest) as usize;
                self.at(to.min(self.script.entries.len()));
                let answers = store.batch(self.slice(from, self.step())).await?;
                self.same_answers(Law::BatchIsOneByOne, (from, self.step()), &answers)?;
                self.same_state(Law::BatchIsOneByOne, &store, self.step()).await?;
            }
        }
        Ok(())
    }

    /// Takes a snapshot of the empty Store and after every entry, and returns them.
    async fn snapshots(&mut self) -> Result<Vec<Vec<u8>>, Fault> {
        let mut store = self.fresh().await?;
        let mut snapshots = vec![store.snapshot().await?];
        for (n, entry) in self.script.entries.iter().enumerate() {
            self.at(n + 1);
            let answers = store.one_by_one(entry).await?;
            self.same_answers(Law::SnapshotIsPure, (n, n + 1), &answers)?;
            snapshots.push(store.snapshot().await?);
            self.same_state(Law::SnapshotIsPure, &store, n + 1).await?;
        }
        Ok(snapshots)
    }

    /// A new Store restores a snapshot, and another one restores a snapshot of that Store. Both
    /// then apply the rest.
    async fn restored(&mut self, snapshot: &[u8], cut: usize) -> Result<(), Fault> {
        let mut store = self.restore_new(snapshot, cut).await?;
        self.same_state(Law::RestoreIsExact, &store, cut).await?;
        let again = store.snapshot().await?;
        let mut second = self.restore_new(&again, cut).await?;
        self.same_state(Law::SnapshotAgain, &second, cut).await?;
        self.go_on(&mut store, cut, Law::RestoredGoesOn).await?;
        self.go_on(&mut second, cut, Law::SnapshotAgain).await
    }

    /// Captures the state at `cut`, but serializes it only after the remaining entries are applied.
    async fn written_late(&mut self, cut: usize) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        store.batch(self.slice(0, cut)).await?;
        self.at(cut);
        let (capture, view) = (store.capture().await?, store.digest_view().await?);
        self.go_on(&mut store, cut, Law::SnapshotIsPure).await?;
        let late = store.compute(view).await?;
        if late.zip(self.trace.digest(cut)).is_some_and(|(late, first)| late != first) {
            let text = "later commands have changed the view that digest has returned".to_owned();
            return Err((Law::ViewStaysAsItIs, text));
        }
        let snapshot = store.write(capture).await?;
        let second = self.restore_new(&snapshot, cut).await?;
        self.same_state(Law::ViewStaysAsItIs, &second, cut).await
    }

    /// A Store with another history restores a snapshot.
    async fn replaced(&mut self, snapshot: &[u8], cut: usize) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        let index = self.index(cut);
        for entry in self.script.others.iter().filter(|entry| entry.index < index || !self.durable)
        {
            store.one_by_one(entry).await?;
        }
        self.at(cut);
        store.restore(snapshot, index).await?;
        self.same_state(Law::RestoreReplaces, &store, cut).await?;
        if self.durable {
            // The disk must hold the snapshot, too, or `applied` must show that it does not.
            store = self.crash(store, index).await?;
            if store.claimed < index {
                store.restore(snapshot, index).await?;
            }
            self.same_state(Law::CrashRecovers, &store, cut).await?;
        }
        self.go_on(&mut store, cut, Law::RestoreReplaces).await
    }

    /// Applies the remaining entries.
    async fn go_on(&mut self, store: &mut Replica<S>, cut: usize, law: Law) -> Result<(), Fault> {
        let last = self.script.entries.len();
        for n in cut..last {
            self.at(n + 1);
            let answers = store.batch(self.slice(n, n + 1)).await?;
            self.same_answers(law, (n, n + 1), &answers)?;
        }
        self.at(last);
        self.same_state(law, store, last).await
    }
}
