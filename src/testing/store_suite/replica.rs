//! One Store under test. Catches the panics of its calls, and makes its answers comparable.

use std::cell::Cell;
use std::io::Cursor;
use std::rc::Rc;
use std::time::Duration;

use super::super::canonical::Canonical;
use super::super::contain::{contained_future, last_place};
use super::super::text::{Answer, shown, shown_all};
use super::super::watch::Calls;
use super::Law;
use super::script::Entry;
use super::timetable::shown_entry;
use crate::base::tasks::join_all;
use crate::store::digest::{DigestView, of_last_batch};
use crate::store::stream::{Capture, Snapshot};
use crate::store::{Command, Store, wake};
use crate::types::{Incarnation, Index};

/// A broken law, before the seed and the step are added.
pub(super) type Fault = (Law, String);

/// The progress of a seed, and the record of its calls.
#[derive(Debug)]
pub(super) struct Progress {
    pub(super) calls: Calls,
    pub(super) seed: u64,
    /// How many entries have been applied since the current Store was created.
    pub(super) step: Cell<usize>,
    pub(super) canonical: Canonical,
}

/// The answers to all queries. They are the state as clients see it.
pub(super) type View = Vec<Answer>;

/// A Store, and whether it is durable.
pub(super) struct Replica<S> {
    pub(super) store: S,
    pub(super) durable: bool,
    /// The last result of `applied`.
    pub(super) claimed: Index,
    progress: Rc<Progress>,
    /// How much the clock advances before each call. It differs between replicas.
    pace: Duration,
}

impl<S: Store> Replica<S> {
    /// Wraps a new or reopened Store. `claimed` is what `applied` returned before it was reopened,
    /// and `given` is the highest index that it has received.
    pub(super) fn new(
        store: S,
        durable: bool,
        claimed: Index,
        given: Index,
        progress: &Rc<Progress>,
        number: usize,
    ) -> Result<Self, Fault> {
        let pace = Duration::from_micros(number as u64 * 1700);
        let mut replica = Self { store, durable, claimed, progress: progress.clone(), pace };
        replica.watch_applied(given)?;
        Ok(replica)
    }

    /// Checks that `applied` never decreases and is never above what the Store was given.
    fn watch_applied(&mut self, given: Index) -> Result<(), Fault> {
        let applied = match (self.store.applied(), self.durable) {
            (None, false) => return Ok(()),
            (Some(_), false) => {
                let text = "applied is Some: this store is durable, use check_durable".to_owned();
                return Err((Law::AppliedIsTrue, text));
            }
            (applied, true) => applied.unwrap_or(0),
        };
        if applied < self.claimed {
            let text = format!("applied was {}, and then {applied}", self.claimed);
            return Err((Law::AppliedIsTrue, text));
        }
        if applied > given {
            let text = format!("applied is {applied}, but the store was given {given} at most");
            return Err((Law::AppliedIsTrue, text));
        }
        self.claimed = applied;
        Ok(())
    }

    /// Applies complete entries with one call of `apply_commands`.
    pub(super) async fn batch(&mut self, entries: &[Entry]) -> Result<Vec<Answer>, Fault> {
        let batch: Vec<Command<'_>> = entries.iter().flat_map(Entry::committed).collect();
        self.apply(&batch).await
    }

    /// Applies these commands with one call.
    pub(super) async fn apply(&mut self, batch: &[Command<'_>]) -> Result<Vec<Answer>, Fault> {
        let Some(last) = batch.last().map(|c| c.context.index) else { return Ok(Vec::new()) };
        let commands = || batch.iter().map(|c| c.data);
        let call = self.progress.canonical.apply(&mut self.store, batch);
        let answers =
            contained(&self.progress, self.pace, "apply_commands", commands(), call).await?;
        let (given, asked) = (answers.len(), batch.len());
        let mut answers: Vec<Answer> = answers.iter().map(Answer::from).collect();
        for (answer, command) in answers.iter_mut().zip(batch) {
            check_answer(answer, command)?;
            if command.is_no_op {
                *answer = self.reply_of_wake(command.context.index);
            }
        }
        if given != asked {
            let batch = shown_all(commands());
            let text = format!("apply_commands gave {given} answers to {asked} commands: {batch}");
            return Err((Law::BatchIsOneByOne, text));
        }
        self.watch_applied(last)?;
        Ok(answers)
    }

    /// Stands for the reply of the wake at this index in the last batch. Its no-op has none.
    fn reply_of_wake(&self, index: Index) -> Answer {
        let digest = of_last_batch(&self.store).iter().find(|(at, _)| *at == index);
        let digest = digest.map_or(0, |(_, digest)| digest.to_bits());
        Answer::Ok(format!("a reply with the digest {digest:016x}").into_bytes())
    }

    /// The deadline of a typed state that has applied the log up to `index`.
    pub(super) fn deadline(&self, index: Index) -> Result<Option<u64>, Fault> {
        let place = (self.progress.seed, self.progress.step.get() as u64);
        let _under = self.progress.calls.enter(place, "next_wake", []);
        wake::deadline(&self.store, index).map_err(|e| (Law::Total, e.to_string()))
    }

    /// Applies an entry command by command if the Store is in memory. A durable Store gets the
    /// whole entry, because it remembers indices.
    pub(super) async fn one_by_one(&mut self, entry: &Entry) -> Result<Vec<Answer>, Fault> {
        if self.durable || entry.is_wake {
            return self.batch(std::slice::from_ref(entry)).await;
        }
        let mut answers = Vec::with_capacity(entry.commands.len());
        for command in entry.committed() {
            let call =
                self.progress.canonical.apply(&mut self.store, std::slice::from_ref(&command));
            let applied =
                contained(&self.progress, self.pace, "apply", [command.data], call).await?;
            let answer = applied.first().map(Answer::from);
            let answer = answer.unwrap_or_else(|| Answer::Failed("it gives no answer".to_owned()));
            check_answer(&answer, &command)?;
            answers.push(answer);
        }
        Ok(answers)
    }

    /// The answers to the queries, one after the other.
    pub(super) async fn view(&self, queries: &[Vec<u8>]) -> Result<View, Fault> {
        let mut view = Vec::with_capacity(queries.len());
        for query in queries {
            let call = self.store.query(query);
            let answer =
                contained(&self.progress, self.pace, "query", [query.as_slice()], call).await?;
            view.push(Answer::from(&answer));
        }
        Ok(view)
    }

    /// The answers to the queries, all running at the same time.
    pub(super) async fn view_together(&self, queries: &[Vec<u8>]) -> Result<View, Fault> {
        let calls = join_all(queries.iter().map(|query| self.store.query(query)));
        let all = queries.iter().map(Vec::as_slice);
        let name = "query (several at once)";
        let answers = contained(&self.progress, self.pace, name, all, calls).await?;
        Ok(answers.iter().map(Answer::from).collect())
    }

    /// The digest of the state, if the Store has one.
    pub(super) async fn digest(&self) -> Result<Option<u64>, Fault> {
        let call = self.progress.canonical.digest(&self.store);
        let digest = contained(&self.progress, self.pace, "digest", [], call).await?;
        digest.map_err(|e| (Law::Total, format!("digest failed: {e}")))
    }

    /// Checks that a Store whose state differs from that of a new one does not claim to be empty.
    pub(super) async fn check_reports_data(&self) -> Result<(), Fault> {
        let call = self.store.holds_no_data();
        let is_empty = contained(&self.progress, Duration::ZERO, "holds_no_data", [], call).await?;
        if is_empty.map_err(|e| (Law::Total, format!("holds_no_data failed: {e}")))? {
            let text = "holds_no_data is true, but the state differs from that of a new store";
            return Err((Law::DataIsReported, text.to_owned()));
        }
        Ok(())
    }

    /// A view for a digest, to be computed later by [`Self::compute`].
    pub(super) async fn digest_view(&self) -> Result<Option<DigestView>, Fault> {
        let view = contained(&self.progress, self.pace, "digest", [], self.store.digest()).await?;
        view.map_err(|e| (Law::Total, format!("digest failed: {e}")))
    }

    pub(super) async fn compute(&self, view: Option<DigestView>) -> Result<Option<u64>, Fault> {
        let compute = async { view.map(DigestView::compute).transpose() };
        let name = "the view that digest has returned";
        let digest = contained(&self.progress, self.pace, name, [], compute).await?;
        digest.map_err(|e| (Law::Total, format!("{name} failed: {e}")))
    }

    pub(super) async fn snapshot(&self) -> Result<Vec<u8>, Fault> {
        let capture = self.capture().await?;
        self.write(capture).await
    }

    /// Captures the state, to be serialized later by [`Self::write`].
    pub(super) async fn capture(&self) -> Result<Capture, Fault> {
        let call = self.store.capture();
        let capture = contained(&self.progress, self.pace, "capture", [], call).await?;
        capture.map_err(|e| (Law::Total, format!("capture failed: {e}")))
    }

    /// Serializes a captured state.
    pub(super) async fn write(&self, capture: Capture) -> Result<Vec<u8>, Fault> {
        let write = async {
            let mut bytes = Vec::new();
            capture.write_to(&mut bytes).map(|()| bytes)
        };
        let name = "the view that capture has returned";
        let written = contained(&self.progress, self.pace, name, [], write).await?;
        written.map_err(|e| (Law::Total, format!("writing what capture has returned failed: {e}")))
    }

    /// Asks a durable Store to sync at this index, up to which it was given every command.
    pub(super) async fn sync(&mut self, index: Index) -> Result<(), Fault> {
        let call = self.store.sync_through(index);
        let synced = contained(&self.progress, self.pace, "sync_through", [], call).await?;
        let synced = synced.map_err(|e| (Law::Total, format!("sync_through failed: {e}")))?;
        self.watch_applied(index)?;
        if synced && self.claimed != index {
            let text = format!(
                "sync_through returned true at {index}, but has not written its mark or index"
            );
            return Err((Law::AppliedIsTrue, text));
        }
        Ok(())
    }

    /// Tells a durable Store which data directory it belongs to.
    pub(super) async fn belong(&mut self, directory: Incarnation) -> Result<(), Fault> {
        let call = self.store.belongs_to(directory);
        let taken = contained(&self.progress, self.pace, "belongs_to", [], call).await?;
        taken.map_err(|e| (Law::KeepsItsDirectory, format!("its own is refused: {e}")))
    }

    /// Restores a snapshot that was taken at this index.
    pub(super) async fn restore(&mut self, snapshot: &[u8], index: Index) -> Result<(), Fault> {
        let mut stream =
            Snapshot::new(index, snapshot.len() as u64, Cursor::new(snapshot.to_vec()))
                .of_replica();
        let call = self.store.restore_from(&mut stream);
        let restored = contained(&self.progress, self.pace, "restore", [snapshot], call).await?;
        restored
            .map_err(|e| (Law::Total, format!("restore of {} failed: {e}", shown(snapshot))))?;
        self.watch_applied(index)
    }
}

/// Advances the clock, then runs a Store call under the hang watchdog and catches its panic.
async fn contained<'a, T>(
    progress: &Progress,
    pace: Duration,
    name: &'static str,
    arguments: impl IntoIterator<Item = &'a [u8]> + Clone,
    call: impl Future<Output = T>,
) -> Result<T, Fault> {
    tokio::time::advance(pace).await;
    let place = (progress.seed, progress.step.get() as u64);
    let _under = progress.calls.enter(place, name, arguments.clone());
    contained_future(call).await.map_err(|panicked| {
        let of = shown_all(arguments);
        let of = if of.is_empty() { of } else { format!(" of {of}") };
        (Law::Total, format!("{name}{of} panicked: {panicked}"))
    })
}

/// Fails on any error except a rejection, because such an error would stop the node.
fn check_answer(answer: &Answer, command: &Command<'_>) -> Result<(), Fault> {
    let Answer::Failed(reason) = answer else { return Ok(()) };
    // The default `apply_commands` has caught the panic.
    let place = last_place().map(|place| format!(" (at {place})")).unwrap_or_default();
    let command = shown_entry(command);
    Err((Law::Total, format!("{command} makes the store fail: {reason}{place}")))
}
