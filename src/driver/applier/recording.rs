//! Writes the [`Notes`] of the apply task: a skip before it takes effect, and a failure after it.

use slog::warn;

use super::Task;
use super::notes::{Note, Notes};
use crate::driver::resources;
use crate::error::{Error, Result, StorageError};
use crate::replica::suspects::{Cause, Failure};
use crate::store::Store;
use crate::tasks;
use crate::types::Index;

/// With less free space than this, or than `Config::disk_reserve`, a full disk is the likely cause
/// of any failure.
pub(super) const LOW_SPACE: u64 = 1 << 20;

impl<S: Store> Task<S> {
    /// Warns if the last run ended inside a call of the Store: an abort leaves no other trace.
    pub(super) fn report_interrupted(&self) {
        for note in &self.suspects.notes {
            if let Note::Applying { first, last } = *note {
                warn!(self.parts.logger, "the last run ended while the Store applied these entries; they are applied \
                    one at a time. If the process aborts at the same entry at each start, fix the Store";
                    "first" => first, "last" => last);
            }
        }
    }

    /// Records the notes that must exist before the Store is called with these entries.
    ///
    /// # Errors
    /// `Storage` if a skip cannot be made durable. The entry is not skipped then.
    pub(super) async fn note_call(&mut self, first: Index, last: Index) -> Result<()> {
        while let Some(index) = self.unrecorded.range(first..=last).next().copied() {
            let record =
                move |notes: &Notes| notes.add(Note::Skipped(index)).and_then(|()| notes.sync());
            match self.on_disk(record).await {
                Err(Error::Storage(error))
                    if error.is_out_of_files() && !self.queue.is_closed() =>
                {
                    tokio::time::sleep(resources::RETRY).await;
                    continue;
                }
                recorded => recorded?,
            }
            self.unrecorded.remove(&index);
            warn!(self.parts.logger, "an entry is skipped by Config::skip_apply, now and at every later start";
                "index" => index);
        }
        if let Some(wanted) = self.suspects.during(first, last) {
            self.replace_notes(wanted).await;
        }
        Ok(())
    }

    /// Removes the notes that are obsolete after successful calls of the Store.
    pub(super) async fn note_success(&mut self) {
        if self.suspects.is_cleared_at(self.applied) {
            self.replace_notes(Vec::new()).await;
        }
    }

    /// Records a failure for the next run. Returns the remedy, or None if the entry may be skipped.
    pub(super) async fn note_failure(&mut self, mut failure: Failure) -> Option<&'static str> {
        let free = self.on_disk(|notes| Ok(notes.free_space())).await;
        if matches!(free, Ok(Some(free)) if free < self.low_space) {
            failure.cause = Cause::Resource;
        }
        let (note, remedy) = self.suspects.failed(failure, self.is_durable);
        self.replace_notes(vec![note]).await;
        remedy
    }

    /// Replaces the notes in the data directory by `wanted`. A failure is only logged, because
    /// these notes merely improve an error message.
    async fn replace_notes(&mut self, wanted: Vec<Note>) {
        let old = std::mem::replace(&mut self.suspects.notes, wanted.clone());
        let written = self.on_disk(move |notes| {
            old.iter().try_for_each(|note| notes.remove(*note))?;
            let added = wanted.iter().try_for_each(|note| notes.add(*note));
            // A `Failed` note claims that an entry was never applied. A power loss must not bring
            // back an outdated one.
            if old.iter().chain(&wanted).any(|note| matches!(note, Note::Failed { .. })) {
                notes.sync()?;
            }
            added
        });
        if let Err(error) = written.await
            && self.note_warnings.admit().is_some()
        {
            warn!(self.parts.logger, "cannot record which entries the Store applies"; "error" => %error);
        }
    }

    fn on_disk<T: Send + 'static, F>(
        &self,
        work: F,
    ) -> impl Future<Output = Result<T>> + use<S, T, F>
    where
        F: FnOnce(&Notes) -> Result<T, StorageError> + Send + 'static,
    {
        let notes = self.notes.clone();
        let done = tasks::blocking(move || work(&notes));
        async { Ok(done.await.map_err(|reason| Error::Internal { part: "applier", reason })??) }
    }
}
